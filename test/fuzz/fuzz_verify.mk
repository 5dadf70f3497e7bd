FUZZ_TARGETS += fuzz_verify
fuzz_verify_EXTRA := test/fuzz/member_files.o test/fuzz/pieces.o
fuzz_verify_OPTIONS := -max_len=131072
fuzz_verify_RUNS := 1200

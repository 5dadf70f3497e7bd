FUZZ_TARGETS += fuzz_salvage
fuzz_salvage_EXTRA := test/fuzz/member_files.o test/fuzz/pieces.o
fuzz_salvage_OPTIONS := -max_len=131072
fuzz_salvage_RUNS := 500

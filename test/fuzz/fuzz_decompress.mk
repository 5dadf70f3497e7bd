FUZZ_TARGETS += fuzz_decompress
fuzz_decompress_EXTRA := fe/src/bin/rusdctl/decompress.o
fuzz_decompress_OPTIONS := -max_len=2048
fuzz_decompress_RUNS := 3000

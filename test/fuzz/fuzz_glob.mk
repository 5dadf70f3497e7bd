FUZZ_TARGETS += fuzz_glob
fuzz_glob_OPTIONS := -max_len=32
fuzz_glob_RUNS := 100000

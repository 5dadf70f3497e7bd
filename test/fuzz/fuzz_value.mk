FUZZ_TARGETS += fuzz_value
fuzz_value_OPTIONS := -max_len=8192
fuzz_value_RUNS := 20000

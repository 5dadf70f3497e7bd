FUZZ_TARGETS += fuzz_tracing
fuzz_tracing_OPTIONS := -max_len=2048
fuzz_tracing_RUNS := 20000

FUZZ_TARGETS += fuzz_probe
fuzz_probe_OPTIONS := -max_len=40000
fuzz_probe_RUNS := 100000

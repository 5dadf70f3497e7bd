FUZZ_TARGETS += fuzz_transfer
fuzz_transfer_OPTIONS := -max_len=65536
fuzz_transfer_RUNS := 15000

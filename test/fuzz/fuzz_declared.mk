FUZZ_TARGETS += fuzz_declared
fuzz_declared_OPTIONS := -max_len=16384

FUZZ_TARGETS += fuzz_witness
fuzz_witness_RUNS := 200000

FUZZ_TARGETS += fuzz_timeline
fuzz_timeline_EXTRA := test/fuzz/one_file.o
fuzz_timeline_OPTIONS := -max_len=800
fuzz_timeline_RUNS := 10000

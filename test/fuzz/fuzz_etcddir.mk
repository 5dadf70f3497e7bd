FUZZ_TARGETS += fuzz_etcddir
fuzz_etcddir_EXTRA := test/fuzz/pieces.o
fuzz_etcddir_OPTIONS := -max_len=8192
fuzz_etcddir_RUNS := 4000

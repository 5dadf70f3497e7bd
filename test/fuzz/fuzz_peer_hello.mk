FUZZ_TARGETS += fuzz_peer_hello
fuzz_peer_hello_OPTIONS := -max_len=4096
fuzz_peer_hello_RUNS := 100000

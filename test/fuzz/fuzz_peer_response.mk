FUZZ_TARGETS += fuzz_peer_response
fuzz_peer_response_OPTIONS := -max_len=4096
fuzz_peer_response_RUNS := 100000

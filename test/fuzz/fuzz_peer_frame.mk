FUZZ_TARGETS += fuzz_peer_frame
fuzz_peer_frame_OPTIONS := -max_len=4096
fuzz_peer_frame_RUNS := 200000

FUZZ_TARGETS += fuzz_jwt
fuzz_jwt_OPTIONS := -max_len=16384
fuzz_jwt_RUNS := 20000

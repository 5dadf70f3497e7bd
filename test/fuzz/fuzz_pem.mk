FUZZ_TARGETS += fuzz_pem
fuzz_pem_OBJS := src/backend/network/tls/pem.o
fuzz_pem_EXTRA := test/unit/fixtures/check_failed.o
fuzz_pem_LIBS := -lcrypto
fuzz_pem_OPTIONS := -max_len=2048

FUZZ_TARGETS += fuzz_grpc
fuzz_grpc_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/network/net/*.c)) src/backend/base/utils/arena.o \
	src/backend/base/utils/status.o src/backend/base/port/clock.o test/fuzz/fuzz_net.o test/unit/fixtures/check_failed.o
fuzz_grpc_LIBS := -lnghttp2 -lz -lcrypto
fuzz_grpc_OPTIONS := -max_len=16384
fuzz_grpc_RUNS := 4000

FUZZ_TARGETS += fuzz_http2
fuzz_http2_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/network/net/*.c)) src/backend/base/utils/arena.o \
	src/backend/base/utils/status.o src/backend/base/port/clock.o test/fuzz/fuzz_net.o test/unit/fixtures/check_failed.o
fuzz_http2_LIBS := -lnghttp2 -lz -lcrypto
fuzz_http2_OPTIONS := -max_len=16384
fuzz_http2_RUNS := 8000

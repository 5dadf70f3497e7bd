FUZZ_TARGETS += fuzz_http1
fuzz_http1_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/network/net/*.c)) src/backend/base/utils/arena.o \
	src/backend/base/utils/status.o src/backend/base/port/clock.o test/fuzz/fuzz_net.o test/unit/fixtures/check_failed.o
fuzz_http1_LIBS := -lnghttp2 -lz -lcrypto
fuzz_http1_OPTIONS := -max_len=16384
fuzz_http1_RUNS := 25000

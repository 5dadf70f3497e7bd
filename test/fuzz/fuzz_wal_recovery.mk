FUZZ_TARGETS += fuzz_wal_recovery
fuzz_wal_recovery_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/replication/raft/*.c src/backend/storage/wal/*.c src/backend/base/format/*.c \
	src/backend/base/ipc/*.c src/backend/base/utils/*.c src/backend/base/port/*.c)) test/sim/simdisk.o
fuzz_wal_recovery_LIBS := $(UTILS_LIBS)
fuzz_wal_recovery_OPTIONS := -max_len=131073
fuzz_wal_recovery_RUNS := 2500

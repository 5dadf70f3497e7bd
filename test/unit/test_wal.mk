UNIT_TESTS += test_wal test_wal_corruption test_wal_recovery test_wal_segments
test_wal_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/raft/*.c src/backend/wal/*.c src/backend/format/*.c \
	src/backend/ipc/*.c src/backend/utils/*.c src/backend/port/*.c))
test_wal_EXTRA := test/sim/simdisk.o test/unit/wal_fixture.o
test_wal_recovery_OBJS := $(test_wal_OBJS)
test_wal_recovery_EXTRA := $(test_wal_EXTRA)
test_wal_segments_OBJS := $(test_wal_OBJS)
test_wal_segments_EXTRA := $(test_wal_EXTRA)
test_wal_corruption_OBJS := $(test_wal_OBJS)
test_wal_corruption_EXTRA := $(test_wal_EXTRA)

FUZZ_TARGETS += fuzz_part
fuzz_part_OBJS := src/backend/base/format/entry.o src/backend/base/format/follow.o src/backend/base/format/ops.o src/backend/base/format/part.o \
	src/backend/base/format/walformat.o src/backend/base/port/crc32c.o src/backend/base/utils/status.o \
	test/unit/fixtures/check_failed.o
fuzz_part_RUNS := 200000

FUZZ_TARGETS += fuzz_entry
fuzz_entry_OBJS := src/backend/base/format/entry.o src/backend/base/format/follow.o src/backend/base/format/ops.o test/unit/fixtures/check_failed.o

FUZZ_TARGETS += fuzz_instant
fuzz_instant_OBJS := src/backend/base/utils/instant.o src/backend/base/utils/units.o test/unit/fixtures/check_failed.o
fuzz_instant_OPTIONS := -max_len=128

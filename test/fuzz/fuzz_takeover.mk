FUZZ_TARGETS += fuzz_takeover
fuzz_takeover_OBJS := src/backend/backup/takeover/copies.o src/backend/backup/takeover/decision.o src/backend/replication/membership/decide.o $(ADVICE_OBJS) src/backend/etcdformat/etcddir/members.o src/backend/etcdformat/etcddir/v2keys.o src/backend/etcdformat/bolt/record.o src/backend/base/port/crc32c.o test/unit/fixtures/check_failed.o
fuzz_takeover_LIBS := -ljansson
fuzz_takeover_OPTIONS := -max_len=16384

FUZZ_TARGETS += fuzz_etcdlog
fuzz_etcdlog_OBJS := src/backend/etcdformat/etcdlog/etcdlog.o src/backend/etcdformat/bolt/record.o src/backend/base/port/crc32c.o test/unit/fixtures/check_failed.o
fuzz_etcdlog_OPTIONS := -max_len=16384

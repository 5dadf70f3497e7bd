FUZZ_TARGETS += fuzz_bolt
fuzz_bolt_OBJS := src/backend/etcdformat/bolt/read.o src/backend/etcdformat/bolt/record.o src/backend/etcdformat/bolt/schema.o test/unit/fixtures/check_failed.o
fuzz_bolt_OPTIONS := -max_len=16384

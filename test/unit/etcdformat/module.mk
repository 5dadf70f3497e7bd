UNIT_TESTS += test_bolt_read
test_bolt_read_OBJS := src/backend/etcdformat/bolt/read.o
test_bolt_read_EXTRA := test/unit/fixtures/bolt_fixture.o
UNIT_TESTS += test_bolt_write
test_bolt_write_OBJS := src/backend/etcdformat/bolt/read.o src/backend/etcdformat/bolt/write.o src/backend/base/utils/arena.o \
	test/unit/fixtures/check_failed.o
UNIT_TESTS += test_etcdlog
test_etcdlog_OBJS := src/backend/etcdformat/etcdlog/etcdlog.o src/backend/etcdformat/bolt/record.o src/backend/base/port/crc32c.o test/unit/fixtures/check_failed.o
UNIT_TESTS += test_export
test_export_EXTRA := test/unit/fixtures/auth_fixture.o $(STORE_FIXTURE)
UNIT_TESTS += test_schema
test_schema_OBJS := src/backend/etcdformat/bolt/read.o src/backend/etcdformat/bolt/schema.o
UNIT_TESTS += test_ids

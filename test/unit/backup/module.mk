UNIT_TESTS += test_archive
test_archive_EXTRA := test/unit/fixtures/bolt_fixture.o test/unit/fixtures/part_fixture.o
UNIT_TESTS += test_lineage
test_lineage_EXTRA := test/unit/fixtures/part_fixture.o
UNIT_TESTS += test_archiver
test_archiver_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_import
test_import_EXTRA := $(STORE_FIXTURE)
UNIT_TESTS += test_place
test_place_EXTRA := test/unit/fixtures/part_fixture.o
test_place_LIBS := -Wl,--wrap=fs_each
UNIT_TESTS += test_restrictions
test_restrictions_EXTRA := test/unit/fixtures/auth_fixture.o $(STORE_FIXTURE)
UNIT_TESTS += test_role
test_role_OBJS := src/backend/etcdformat/bolt/record.o src/backend/backup/restore/role.o

UNIT_TESTS += test_takeover
test_takeover_OBJS := src/backend/backup/takeover/copies.o src/backend/backup/takeover/decision.o src/backend/replication/membership/decide.o $(ADVICE_OBJS) src/backend/etcdformat/etcddir/members.o src/backend/etcdformat/etcddir/v2keys.o src/backend/etcdformat/bolt/record.o src/backend/base/port/crc32c.o test/unit/fixtures/check_failed.o

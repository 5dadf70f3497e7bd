UNIT_TESTS += test_classify
UNIT_TESTS += test_force
test_force_EXTRA := test/sim/simdisk.o
UNIT_TESTS += test_sizing
UNIT_TESTS += test_wal_repair
test_wal_repair_EXTRA := test/sim/simdisk.o test/unit/fixtures/wal_fixture.o

UNIT_TESTS += test_pager
test_pager_EXTRA := test/sim/simdisk.o test/unit/node_fixture.o

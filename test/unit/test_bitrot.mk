UNIT_TESTS += test_bitrot
test_bitrot_EXTRA := test/sim/simdisk.o test/unit/node_fixture.o

UNIT_TESTS += test_replay
test_replay_EXTRA := test/sim/simdisk.o test/unit/node_fixture.o

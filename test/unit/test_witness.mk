UNIT_TESTS += test_witness
UNIT_TESTS += test_fence
test_fence_EXTRA := test/sim/simdisk.o

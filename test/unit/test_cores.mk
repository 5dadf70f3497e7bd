UNIT_TESTS += test_cores

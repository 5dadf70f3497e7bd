UNIT_TESTS += test_condition

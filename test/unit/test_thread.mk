UNIT_TESTS += test_thread

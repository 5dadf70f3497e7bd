UNIT_TESTS += test_follow
test_follow_EXTRA := $(STORE_FIXTURE)

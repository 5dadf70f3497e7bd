UNIT_TESTS += test_rpc_activity
test_rpc_activity_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

UNIT_TESTS += test_rpc_usage
test_rpc_usage_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

UNIT_TESTS += test_rpc_long
test_rpc_long_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

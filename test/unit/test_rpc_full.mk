UNIT_TESTS += test_rpc_full
test_rpc_full_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

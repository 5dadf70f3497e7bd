UNIT_TESTS += test_rpc_inner
test_rpc_inner_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

UNIT_TESTS += test_rpc_lock
test_rpc_lock_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

UNIT_TESTS += test_rpc_watch
test_rpc_watch_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

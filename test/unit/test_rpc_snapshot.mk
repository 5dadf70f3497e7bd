UNIT_TESTS += test_rpc_snapshot
test_rpc_snapshot_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

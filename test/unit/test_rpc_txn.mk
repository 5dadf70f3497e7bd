UNIT_TESTS += test_rpc_txn
test_rpc_txn_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

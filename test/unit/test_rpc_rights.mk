UNIT_TESTS += test_rpc_rights
test_rpc_rights_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

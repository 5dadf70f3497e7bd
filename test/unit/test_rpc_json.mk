UNIT_TESTS += test_rpc_json
test_rpc_json_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

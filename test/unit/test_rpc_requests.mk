UNIT_TESTS += test_rpc_requests
test_rpc_requests_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

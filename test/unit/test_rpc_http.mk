UNIT_TESTS += test_rpc_http
test_rpc_http_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

UNIT_TESTS += test_rpc_auth
test_rpc_auth_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE) test/unit/auth_fixture.o

UNIT_TESTS += test_rpc_audit
test_rpc_audit_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE) test/unit/auth_fixture.o

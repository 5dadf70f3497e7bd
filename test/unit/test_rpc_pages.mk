UNIT_TESTS += test_rpc_pages
test_rpc_pages_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

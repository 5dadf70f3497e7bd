UNIT_TESTS += test_rpc_budgets
test_rpc_budgets_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

UNIT_TESTS += test_rpc_learner
test_rpc_learner_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

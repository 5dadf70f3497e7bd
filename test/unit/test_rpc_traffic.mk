UNIT_TESTS += test_rpc_traffic
test_rpc_traffic_EXTRA := test/unit/rpc_fixture.o $(STORE_FIXTURE)

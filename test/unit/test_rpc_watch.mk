UNIT_TESTS += test_rpc_watch
test_rpc_watch_EXTRA := test/unit/rpc_fixture.o test/unit/tree_work.o $(STORE_FIXTURE)
test_rpc_watch_LIBS = $(TREE_WORK_LIBS)

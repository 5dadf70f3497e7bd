# The store's tests share a fixture, a model and the modules below the store.
STORE_TESTS := test_store test_range test_txn test_compact test_changeover test_packed test_events test_hash test_history test_system test_level test_lease test_detach \
	test_usage test_users test_budgets test_verdict test_full test_searches test_scans test_estimate
UNIT_TESTS += $(STORE_TESTS)
STORE_TEST_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/store/*.c src/backend/btree/*.c \
	src/backend/pagecache/*.c src/backend/ipc/*.c src/backend/utils/*.c src/backend/port/*.c \
	src/backend/format/*.c))
$(foreach test,$(STORE_TESTS),$(eval $(test)_OBJS := $(STORE_TEST_OBJS)) \
	$(eval $(test)_EXTRA := $(STORE_FIXTURE)))
test_users_EXTRA += test/unit/auth_fixture.o
test_verdict_EXTRA += test/unit/auth_fixture.o
test_budgets_EXTRA += test/unit/auth_fixture.o
test_searches_LIBS := -Wl,--wrap=tree_seek,--wrap=tree_next
TREE_WORK_LIBS := -Wl,--wrap=tree_seek,--wrap=tree_seek_before,--wrap=tree_next,--wrap=tree_previous
test_scans_EXTRA += test/unit/tree_work.o
test_scans_LIBS := $(TREE_WORK_LIBS)
# Reads events as clients do.
test_events_EXTRA += gen/proto/auth.pb-c.o gen/proto/kv.pb-c.o gen/proto/rpc.pb-c.o

# Not a test: what it costs.  make build/gcc/test/unit/bench_store
$(BUILD)/test/unit/bench_store: $(BUILD)/test/unit/bench_store.o \
	$(addprefix $(BUILD)/,$(STORE_TEST_OBJS) $(STORE_FIXTURE))
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(SERVER_LIBS) $(TEST_LIBS)

UNIT_TESTS += test_applier
test_applier_OBJS := $(patsubst %.c,%.o,$(filter-out %/appliermain.c,$(wildcard src/backend/storage/applier/*.c src/backend/storage/store/*.c src/backend/storage/store/*/*.c \
	src/backend/storage/btree/*.c src/backend/storage/pagecache/*.c src/backend/base/ipc/*.c src/backend/base/utils/*.c src/backend/base/port/*.c \
	src/backend/base/format/*.c src/backend/storage/wal/*.c src/backend/storage/transfer/*.c)))
UNIT_TESTS += test_bitrot
test_bitrot_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_btree
test_btree_EXTRA := test/unit/fixtures/pages_fixture.o test/unit/fixtures/tree_check.o
test_btree_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/storage/btree/*.c src/backend/storage/pagecache/*.c \
	src/backend/base/ipc/*.c src/backend/base/utils/*.c src/backend/base/port/*.c))
UNIT_TESTS += test_checkpoint
test_checkpoint_EXTRA := test/unit/fixtures/checkpoint_fixture.o test/unit/fixtures/pages_fixture.o test/unit/fixtures/tree_check.o test/unit/fixtures/memory_files.o
test_checkpoint_OBJS = $(test_btree_OBJS)
UNIT_TESTS += test_checkpoint_damage
test_checkpoint_damage_EXTRA = $(test_checkpoint_EXTRA)
test_checkpoint_damage_OBJS = $(test_btree_OBJS)
UNIT_TESTS += test_checkpoint_pace
test_checkpoint_pace_EXTRA = $(test_checkpoint_EXTRA)
test_checkpoint_pace_OBJS = $(test_btree_OBJS)
UNIT_TESTS += test_clearings
test_clearings_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_erasure
test_erasure_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_follow
test_follow_EXTRA := $(STORE_FIXTURE)
UNIT_TESTS += test_frames
test_frames_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_halves
test_halves_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_layout
test_layout_EXTRA := test/unit/fixtures/check_failed.o
UNIT_TESTS += test_locktable
test_locktable_EXTRA := $(STORE_FIXTURE)
UNIT_TESTS += test_node_crash
test_node_crash_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_pager
test_pager_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_records
test_records_EXTRA := test/unit/fixtures/pages_fixture.o test/unit/fixtures/tree_check.o
test_records_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/storage/btree/*.c src/backend/storage/pagecache/*.c \
	src/backend/base/ipc/*.c src/backend/base/utils/*.c src/backend/base/port/*.c))
UNIT_TESTS += test_release
test_release_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_replay
test_replay_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_size
test_size_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_space
test_space_EXTRA := test/unit/fixtures/pages_fixture.o
test_space_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/storage/btree/*.c src/backend/storage/pagecache/*.c \
	src/backend/base/ipc/*.c src/backend/base/utils/*.c src/backend/base/port/*.c))
# The store's tests share a fixture, a model and the modules below the store.
STORE_TESTS := test_store test_range test_txn test_compact test_stored test_packed test_compress test_events test_hash test_history test_system test_level test_lease test_detach \
	test_leaseindex \
	test_usage test_users test_budgets test_verdict test_full test_searches test_scans test_estimate
UNIT_TESTS += $(STORE_TESTS)
STORE_TEST_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/storage/store/*.c src/backend/storage/store/*/*.c src/backend/storage/btree/*.c \
	src/backend/storage/pagecache/*.c src/backend/base/ipc/*.c src/backend/base/utils/*.c src/backend/base/port/*.c \
	src/backend/base/format/*.c))
$(foreach test,$(STORE_TESTS),$(eval $(test)_OBJS := $(STORE_TEST_OBJS)) \
	$(eval $(test)_EXTRA := $(STORE_FIXTURE)))
test_users_EXTRA += test/unit/fixtures/auth_fixture.o
test_verdict_EXTRA += test/unit/fixtures/auth_fixture.o
test_budgets_EXTRA += test/unit/fixtures/auth_fixture.o
test_searches_LIBS := -Wl,--wrap=tree_seek,--wrap=tree_next
TREE_WORK_LIBS := -Wl,--wrap=tree_seek,--wrap=tree_seek_before,--wrap=tree_next,--wrap=tree_previous
test_scans_EXTRA += test/unit/fixtures/tree_work.o
test_scans_LIBS := $(TREE_WORK_LIBS)
# Reads events as clients do.
test_events_EXTRA += gen/proto/auth.pb-c.o gen/proto/kv.pb-c.o gen/proto/rpc.pb-c.o

# Not a test: what it costs.  make build/gcc/test/unit/bench_store
$(BUILD)/test/unit/bench_store: $(BUILD)/test/unit/storage/bench_store.o \
	$(addprefix $(BUILD)/,$(STORE_TEST_OBJS) $(STORE_FIXTURE))
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(SERVER_LIBS) $(TEST_LIBS)
UNIT_TESTS += test_tables
UNIT_TESTS += test_take
test_take_EXTRA := test/unit/fixtures/pages_fixture.o test/unit/fixtures/tree_check.o
test_take_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/storage/btree/*.c src/backend/storage/pagecache/*.c \
	src/backend/base/ipc/*.c src/backend/base/utils/*.c src/backend/base/port/*.c))
UNIT_TESTS += test_scrub
test_scrub_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_transfer
test_transfer_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
UNIT_TESTS += test_wal test_wal_corruption test_wal_recovery test_wal_scanner test_wal_segments
test_wal_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/storage/wal/*.c src/backend/base/format/*.c \
	src/backend/base/ipc/*.c src/backend/base/utils/*.c src/backend/base/port/*.c))
test_wal_EXTRA := test/sim/simdisk.o test/unit/fixtures/wal_fixture.o
test_wal_recovery_OBJS := $(test_wal_OBJS)
test_wal_recovery_EXTRA := $(test_wal_EXTRA)
test_wal_scanner_OBJS := $(test_wal_OBJS)
test_wal_scanner_EXTRA := $(test_wal_EXTRA)
test_wal_segments_OBJS := $(test_wal_OBJS)
test_wal_segments_EXTRA := $(test_wal_EXTRA)
test_wal_corruption_OBJS := $(test_wal_OBJS)
test_wal_corruption_EXTRA := $(test_wal_EXTRA)

UNIT_TESTS += test_timeline
test_timeline_EXTRA := test/unit/fixtures/memory_files.o test/unit/fixtures/pages_fixture.o

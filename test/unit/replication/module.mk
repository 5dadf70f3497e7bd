UNIT_TESTS += test_write_backpressure
test_write_backpressure_OBJS := src/backend/replication/consensus/backpressure.o $(patsubst %.c,%.o,$(wildcard src/backend/base/ipc/*.c src/backend/base/utils/*.c src/backend/base/port/*.c))
UNIT_TESTS += test_ask
test_ask_OBJS := src/backend/replication/peer/request.o src/backend/network/outbound/outbound.o src/backend/network/net/link.o $(RESOLVE_OBJS) src/backend/base/utils/config_urls.o
test_ask_EXTRA := test/unit/fixtures/check_failed.o
UNIT_TESTS += test_compare
UNIT_TESTS += test_consensus test_consensus_full
test_consensus_LIBS := -Wl,--wrap=entry_level
test_consensus_EXTRA := test/unit/fixtures/consensus_fixture.o test/unit/fixtures/ipc_fixture.o
test_consensus_full_EXTRA = $(test_consensus_EXTRA)
UNIT_TESTS += test_blackhole
test_blackhole_EXTRA := test/unit/fixtures/raft_fixture.o test/unit/fixtures/ipc_fixture.o
UNIT_TESTS += test_identity
test_identity_EXTRA := test/unit/fixtures/members_fixture.o test/unit/fixtures/ipc_fixture.o
UNIT_TESTS += test_link
test_link_EXTRA := test/unit/fixtures/ipc_fixture.o
# Process raft of several members.
MEMBERS_TESTS := test_members test_members_compaction test_members_fairqueue test_members_forward test_members_handover test_members_input test_members_leases test_members_liveness test_members_repair
UNIT_TESTS += $(MEMBERS_TESTS)
$(foreach test,$(MEMBERS_TESTS),$(eval $(test)_EXTRA := test/unit/fixtures/members_fixture.o test/unit/fixtures/ipc_fixture.o))
UNIT_TESTS += test_no_majority
test_no_majority_EXTRA := test/sim/simdisk.o test/unit/fixtures/node_fixture.o
RAFT_TESTS := test_raft test_raft_rounds test_raft_changes test_raft_witness test_raft_forks test_raft_floor test_raft_handover
UNIT_TESTS += $(RAFT_TESTS)
$(foreach test,$(RAFT_TESTS),$(eval $(test)_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/replication/raft/*.c src/backend/base/format/membership.c))) \
	$(eval $(test)_EXTRA := test/unit/fixtures/check_failed.o test/unit/fixtures/raft_fixture.o))
UNIT_TESTS += test_reserve
test_reserve_OBJS := src/backend/replication/consensus/reserve.o src/backend/base/port/crc32c.o
UNIT_TESTS += test_route
test_route_OBJS := src/backend/replication/peer/route.o $(ADVICE_OBJS) src/backend/base/ipc/condition.o src/backend/base/port/crc32c.o
test_route_EXTRA := test/unit/fixtures/check_failed.o
UNIT_TESTS += test_wire
UNIT_TESTS += test_witness
UNIT_TESTS += test_fence
test_fence_EXTRA := test/sim/simdisk.o
UNIT_TESTS += test_decide
UNIT_TESTS += test_peer_key
test_peer_key_EXTRA := $(STORE_FIXTURE)
UNIT_TESTS += test_reconcile
test_reconcile_EXTRA := $(STORE_FIXTURE)

UNIT_TESTS += test_membership
test_membership_EXTRA := test/sim/simdisk.o

UNIT_TESTS += test_lateness
test_lateness_OBJS := src/backend/replication/consensus/lateness.o

/*
 * test_members_repair.c
 *	  The decisions of consensus/repair.c.  The test plays the applier and the transfer process.
 *
 * test/unit/replication/test_members_repair.c
 */
#include "rusd.h"

#include <unistd.h>

#include "../fixtures/cmocka_all.h"
#include "../fixtures/members_fixture.h"
#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "storage/wal/recovery.h"

#define TICKS_PER_SECOND 10

static void
corrupt(Node *node)
{
	atomic_store(&node->shm->requests->corrupt_generation, 1);
	/* The walwriter counts the repair at once. */
	atomic_store(&node->shm->segments->data_repair_counted, 1);
	settle(node->net);
}

static bool
has_condition(const Node *node, Condition condition)
{
	Conditions conditions;

	conditions_read(node->shm, node->net->now_ns, &conditions);
	return conditions.is_raised[condition];
}

/* Returns the source that raft then asks, or 0 if it has begun no attempt. */
static uint64_t
pause_applier(Node *node)
{
	uint64_t wanted = atomic_load(&node->shm->requests->pause_wanted);

	node->applier_stands = wanted != 0;
	node->wanted_from = 0;
	atomic_store(&node->shm->requests->pause_done, wanted);
	settle(node->net);
	return node->wanted_from;
}

static void
report(Node *node, Status status, uint64_t index)
{
	node->repair = (RepairReport){atomic_load(&node->shm->requests->repair_attempt), status, index,
								  control(node).last_term};
	assert_int_not_equal(node->repair.attempt, 0);
	settle(node->net);
}

static InstallOrder
last_order(const Node *node)
{
	InstallOrder order;

	shm_install_read(node->shm, &order);
	return order;
}

static void
rounds_back_off_up_to_ten_minutes(void **state)
{
	Net *net = begin_ready();
	Node *node = follower(net);

	(void) state;
	corrupt(node);
	for (int seconds = 1, rounds_at_limit = 0; rounds_at_limit < 2; seconds = Min(2 * seconds, 600))
	{
		assert_int_equal(pause_applier(node), leader(net)->id);
		report(node, RUSD_DAMAGED, 0);
		assert_int_equal(pause_applier(node), 1 + 2 + 3 - node->id - leader(net)->id);
		report(node, RUSD_CONNECTION_LOST, 0);
		assert_int_equal(pause_applier(node), 0);
		assert_true(has_condition(node, CONDITION_REPAIR_NO_SOURCE));
		ticks(net, seconds * TICKS_PER_SECOND - 1);
		assert_int_equal(pause_applier(node), 0);
		ticks(net, 1);
		rounds_at_limit += seconds == 600;
	}
	end_net(net);
}

static void
a_full_disk_ends_the_round(void **state)
{
	Net *net = begin_ready();
	Node *node = follower(net);

	(void) state;
	corrupt(node);
	assert_int_not_equal(pause_applier(node), 0);
	report(node, RUSD_NO_ROOM, 0);
	assert_int_equal(pause_applier(node), 0);
	assert_true(has_condition(node, CONDITION_REPAIR_NO_SPACE));
	ticks(net, TICKS_PER_SECOND);
	assert_int_not_equal(pause_applier(node), 0);
	assert_true(has_condition(node, CONDITION_REPAIRING_DATA));
	end_net(net);
}

/* [consensus-22] */
static void
only_a_committed_and_flushed_index_is_installed(void **state)
{
	Net *net = begin_ready();
	Node *node = follower(net);
	Backend writer = begin_backend(leader(net));
	uint64_t index;

	(void) state;
	index = control(node).commit_index;
	corrupt(node);
	assert_int_not_equal(pause_applier(node), 0);
	assert_int_equal(node->wanted_index, index);
	report(node, RUSD_OK, index - 1);
	assert_int_not_equal(pause_applier(node), 0);
	report(node, RUSD_OK, index + 1);
	assert_int_equal(last_order(node).count, 0);
	node->disk_stands = true;
	(void) propose(&writer, 10);
	(void) propose(&writer, 10);
	ticks(net, 2);
	assert_int_equal(control(node).commit_index, index + 2);
	assert_int_equal(last_order(node).count, 0);
	node->disk_stands = false;
	settle(net);
	assert_int_equal(last_order(node).index, index + 1);
	assert_int_equal(last_order(node).keeps_log, 1);
	assert_int_equal(control(node).last_index, index + 2);
	end_net(net);
}

/* The Raft log of a restored cluster may never reach the index of an old member's snapshot. */
static void
a_snapshot_of_another_history_is_abandoned(void **state)
{
	(void) state;
	for (uint64_t i = 0; i < 3; i++)
	{
		Net *net = begin_ready();
		Node *node = follower(net);
		Backend writer = begin_backend(leader(net));
		uint64_t term;

		/* Terms are tagged once all members are connected. */
		for (uint32_t member = 0; member < MEMBERS; member++)
			net->level[member] = RUSD_LEVEL;
		(void) propose(&writer, 10);
		ticks(net, 2);
		/* An earlier term, the same one with another tag, and a later one. */
		term = term_tagged(control(node).term - 1 + i, (uint32_t) control(node).last_term ^ 1);
		corrupt(node);
		assert_int_equal(pause_applier(node), leader(net)->id);
		node->repair =
			(RepairReport){atomic_load(&node->shm->requests->repair_attempt), RUSD_OK, 1000, term};
		settle(net);
		assert_int_equal(pause_applier(node), 1 + 2 + 3 - node->id - leader(net)->id);
		assert_int_equal(last_order(node).count, 0);
		end_net(net);
	}
}

/* [consensus-11] The applier never sees an entry that comes with the snapshot. */
static void
a_skipped_proposal_gets_a_reply(void **state)
{
	Net *net = begin_ready();
	Node *node = follower(net);
	Backend writer = begin_backend(node);
	uint64_t skipped;
	RootState root;
	Reply reply;

	(void) state;
	node->applier_stands = true;
	skipped = propose(&writer, 10);
	ticks(net, 2);
	corrupt(node);
	assert_int_not_equal(pause_applier(node), 0);
	/* This one must wait in its ring. */
	(void) propose(&writer, 10);
	shm_root_read(node->shm, &root);
	report(node, RUSD_OK, ++root.applied_index);
	assert_int_equal(control(leader(net)).last_index, root.applied_index);
	assert_int_equal(answer(&writer).sequence, 0);
	shm_root_write(node->shm, &root);
	atomic_store(&node->shm->root->data_generation, 1);
	atomic_store(&node->shm->requests->install_done, last_order(node).count);
	settle(net);
	reply = answer(&writer);
	assert_int_equal(reply.sequence, skipped);
	assert_int_equal(reply.status, RUSD_TIMEOUT_CONNECTION_LOST);
	assert_int_equal(control(leader(net)).last_index, root.applied_index + 1);
	assert_false(has_condition(node, CONDITION_REPAIRING_DATA));
	assert_int_equal(atomic_load(&node->shm->repairs->repaired[REPAIR_DATA]), 1);
	end_net(net);
}

static void
a_snapshot_of_the_leader_takes_precedence(void **state)
{
	Net *net = begin_ready();
	Node *node = follower(net);
	PeerMessage offer = {.kind = PEER_RAFT,
						 .raft = {.kind = MESSAGE_SNAPSHOT,
								  .from = leader(net)->id,
								  .to = node->id,
								  .term = control(node).term,
								  .index = 1000,
								  .log_term = control(node).last_term}};

	(void) state;
	corrupt(node);
	assert_int_not_equal(pause_applier(node), 0);
	put_parcel(node, &offer);
	ticks(net, 1);
	assert_int_equal(atomic_load(&node->shm->requests->repair_attempt), 0);
	assert_int_equal(atomic_load(&node->shm->requests->pause_wanted), 0);
	assert_int_equal(node->wanted_index, 1000);
	end_net(net);
}

/* [consensus-23] */
static void
no_write_is_refused_while_another_member_can_lead(void **state)
{
	Net *net = begin_ready();
	Node *old_leader = leader(net);
	Node *node = follower(net);
	Backend writer = begin_backend(node);
	uint64_t sequence = propose(&writer, 10);
	Reply reply;

	(void) state;
	corrupt(old_leader);
	assert_ptr_not_equal(leader(net), old_leader);
	ticks(net, 2);
	reply = answer(&writer);
	assert_true(times_applied(node, &writer, sequence) == 1 || reply.status == RUSD_LEADER_CHANGED);
	end_net(net);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(rounds_back_off_up_to_ten_minutes),
		cmocka_unit_test(a_full_disk_ends_the_round),
		cmocka_unit_test(only_a_committed_and_flushed_index_is_installed),
		cmocka_unit_test(a_snapshot_of_another_history_is_abandoned),
		cmocka_unit_test(a_skipped_proposal_gets_a_reply),
		cmocka_unit_test(a_snapshot_of_the_leader_takes_precedence),
		cmocka_unit_test(no_write_is_refused_while_another_member_can_lead),
	};

	alarm(120);
	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_identity.c
 *	  When a cluster gets its history id, and which members refuse each other.
 *
 * test/unit/replication/test_identity.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/members_fixture.h"
#include "replication/history/identity.h"
#include "storage/wal/recovery.h"

#define TAGGED term_tagged(2, 7)
#define MEMBER(origin, id, log_term) (&(HistoryIdentity){{origin, id, 0, 0}, log_term, true})
#define PROVISIONAL(id) (&(HistoryIdentity){{.provisional = (id)}, 2, true})

static void
different_histories_conflict(void **state)
{
	(void) state;
	assert_true(identity_conflicts(MEMBER(0, 5, TAGGED), MEMBER(0, 6, TAGGED)));
	/* Restores of different snapshots; a restore and an empty member. */
	assert_true(identity_conflicts(MEMBER(8, 0, BOOTSTRAP_TERM), MEMBER(9, 0, BOOTSTRAP_TERM)));
	assert_true(identity_conflicts(MEMBER(8, 5, TAGGED), MEMBER(0, 0, BOOTSTRAP_TERM)));
	/* A second bootstrap without one of its members. */
	assert_true(identity_conflicts(MEMBER(0, 0, 2), MEMBER(0, 5, TAGGED)));
	assert_true(identity_conflicts(PROVISIONAL(3), PROVISIONAL(4)));
	/* A member that waits for the data of a takeover, and an empty cluster. */
	assert_true(identity_conflicts(&(HistoryIdentity){.history.origin = 8}, MEMBER(0, 0, 1)));
}

static void
states_of_one_history_do_not_conflict(void **state)
{
	HistoryIdentity joiner = {.history.id = 4, .log_term = 2};

	(void) state;
	assert_false(identity_conflicts(MEMBER(0, 0, 2), MEMBER(0, 0, TAGGED)));
	assert_false(identity_conflicts(MEMBER(0, 0, TAGGED), MEMBER(0, 5, TAGGED)));
	assert_false(identity_conflicts(MEMBER(8, 0, BOOTSTRAP_TERM), MEMBER(8, 5, TAGGED)));
	assert_false(identity_conflicts(MEMBER(8, 5, TAGGED), MEMBER(8, 5, TAGGED)));
	assert_false(identity_conflicts(&joiner, MEMBER(8, 5, TAGGED)));
	assert_false(identity_conflicts(PROVISIONAL(3), PROVISIONAL(3)));
	assert_false(identity_conflicts(PROVISIONAL(3), PROVISIONAL(0)));
	/* A hello from before the upgrade. */
	assert_false(identity_excludes(MEMBER(0, 0, 2), MEMBER(0, 5, TAGGED)));
}

static void
a_removal_concerns_only_earlier_states(void **state)
{
	HistoryIdentity forced = {{.id = 6, .parent = 5}, TAGGED, true};

	(void) state;
	assert_true(identity_may_precede(MEMBER(0, 5, TAGGED), &forced));
	assert_true(identity_may_precede(MEMBER(0, 0, 2), &forced));
	assert_false(identity_may_precede(MEMBER(0, 7, TAGGED), &forced));
	assert_false(identity_may_precede(MEMBER(8, 0, BOOTSTRAP_TERM), &forced));
}

static void
enable_history(Net *net, uint64_t origin)
{
	for (int i = 0; i < MEMBERS; i++)
	{
		shm_history_write(net->nodes[i].shm, &(RootHistory){.origin = origin});
		net->level[i] = RUSD_LEVEL;
	}
}

/* Returns the index of the only applied entry of this kind, or 0 if there is none. */
static uint64_t
applied_at(const Node *node, uint32_t kind)
{
	uint64_t index = 0;

	for (uint32_t i = 0; i < node->seen_count; i++)
		if (node->seen[i].header.kind == kind)
		{
			assert_int_equal(index, 0);
			index = node->seen[i].header.index;
		}
	return index;
}

/* [consensus-20] The absent member may have the data of an earlier cluster. */
static void
tags_wait_for_an_absent_member(void **state)
{
	Net *net = begin_ready();
	Node *absent = follower(net);
	Backend backend = begin_backend(leader(net));

	(void) state;
	enable_history(net, 0);
	net->level[absent->id - 1] = 0;
	(void) propose(&backend, 10);
	ticks(net, ELECTION / 2);
	assert_int_not_equal(applied_at(leader(net), ENTRY_PUT), 0);
	assert_false(term_is_tagged(control(leader(net)).last_term));
	net->level[absent->id - 1] = RUSD_LEVEL;
	ticks(net, ELECTION / 2);
	assert_true(term_is_tagged(control(leader(net)).last_term));
	end_net(net);
}

/* [consensus-20] Writes do not wait for the id. */
static void
the_id_waits_until_all_members_have_tags(void **state)
{
	Net *net = begin_ready();
	Node *absent = follower(net);
	Backend backend = begin_backend(leader(net));

	(void) state;
	isolate(net, absent, true);
	enable_history(net, 0);
	(void) propose(&backend, 10);
	ticks(net, ELECTION / 2);
	assert_int_not_equal(applied_at(leader(net), ENTRY_PUT), 0);
	assert_int_equal(applied_at(leader(net), ENTRY_HISTORY), 0);
	isolate(net, absent, false);
	ticks(net, ELECTION);
	assert_int_not_equal(applied_at(absent, ENTRY_HISTORY), 0);
	end_net(net);
}

/* [consensus-20] The followers commit without the leader, which could then restart without tags. */
static void
the_id_waits_for_the_disk_of_the_leader(void **state)
{
	Net *net = begin_ready();
	Node *node = leader(net);

	(void) state;
	node->disk_stands = true;
	enable_history(net, 0);
	ticks(net, ELECTION / 2);
	assert_int_equal(applied_at(follower(net), ENTRY_HISTORY), 0);
	node->disk_stands = false;
	ticks(net, ELECTION / 2);
	assert_int_not_equal(applied_at(follower(net), ENTRY_HISTORY), 0);
	end_net(net);
}

static void
a_restored_cluster_gets_its_id_before_any_write(void **state)
{
	Net *net = begin_ready();
	Node *node = leader(net);
	Backend backend = begin_backend(node);

	(void) state;
	isolate(net, follower(net), true);
	/* The absent follower lacks the skip, for which the id must not wait. */
	atomic_store(&node->shm->root->skip_due_above, 7);
	enable_history(net, 8);
	(void) propose(&backend, 10);
	ticks(net, 2);
	assert_in_range(applied_at(node, ENTRY_HISTORY), 1, applied_at(node, ENTRY_PUT));
	end_net(net);
}

/* [consensus-32] The leader's applier is slow to open the store, and a follower forwards a write. */
static void
a_restored_cluster_skips_before_any_write(void **state)
{
	for (int is_forwarded = 0; is_forwarded < 2; is_forwarded++)
	{
		Net *net = begin_ready();
		Node *node = leader(net);
		Backend backend = begin_backend(is_forwarded ? follower(net) : node);

		atomic_store(&node->shm->root->level, 0);
		(void) propose(&backend, 10);
		ticks(net, 2);
		atomic_store(&node->shm->root->skip_due_above, 7);
		atomic_store(&node->shm->root->level, RUSD_LEVEL);
		ticks(net, 3);
		assert_in_range(applied_at(node, ENTRY_SKIP), 1, applied_at(node, ENTRY_PUT));
		end_net(net);
	}
	(void) state;
}

/* The next leader may draw another id. */
static void
an_uncommitted_id_does_not_count(void **state)
{
	Net *net = begin_ready();
	Node *node = leader(net);
	RootHistory history;

	(void) state;
	isolate(net, node, true);
	enable_history(net, 8);
	ticks(net, 2);
	assert_int_equal(control(node).last_index, control(node).commit_index + 1);
	assert_true(shm_history_read(node->shm, &history));
	assert_int_equal(history.id, 0);
	end_net(net);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(different_histories_conflict),
		cmocka_unit_test(states_of_one_history_do_not_conflict),
		cmocka_unit_test(a_removal_concerns_only_earlier_states),
		cmocka_unit_test(tags_wait_for_an_absent_member),
		cmocka_unit_test(the_id_waits_until_all_members_have_tags),
		cmocka_unit_test(the_id_waits_for_the_disk_of_the_leader),
		cmocka_unit_test(a_restored_cluster_gets_its_id_before_any_write),
		cmocka_unit_test(a_restored_cluster_skips_before_any_write),
		cmocka_unit_test(an_uncommitted_id_does_not_count),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

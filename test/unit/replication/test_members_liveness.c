/*
 * test_members_liveness.c
 *	  Several members of a cluster: progress on slow disks and bad network paths.
 *
 * test/unit/replication/test_members_liveness.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/members_fixture.h"
#include "base/ipc/condition.h"

static Node *
next_node(const Node *node)
{
	return &node->net->nodes[(node - node->net->nodes + 1) % MEMBERS];
}

static void
stall_all_disks(Net *net, bool is_stalled)
{
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].disk_stands = is_stalled;
}

static void
assert_leader_stays(Net *net, int count)
{
	Node *leads = leader(net);

	for (int i = 0; i < count; i++)
	{
		ticks(net, 1);
		assert_int_equal(control(leads).role, ROLE_LEADER);
		assert_int_equal(control(next_node(leads)).leader_id, leads->id);
	}
}

static void
assert_writes(Node *node)
{
	Backend backend = begin_backend(node);
	uint64_t sequence = propose(&backend, 10);

	ticks(node->net, 2);
	assert_int_equal(times_applied(node, &backend, sequence), 1);
}

/* [raft-25] The candidate's disk is fast, so nothing tells it how long to wait. */
static void
a_slow_voter_costs_no_second_term(void **state)
{
	Net *net = begin_ready();
	Node *old = leader(net), *fast = next_node(old), *slow = next_node(fast);
	uint64_t term = control(old).term;

	(void) state;
	ticks(net, ELECTION);
	old->paused = slow->paused = true;
	ticks(net, 2 * ELECTION);
	slow->paused = false;
	slow->disk_stands = net->deserted[slow - net->nodes] = true;
	ticks(net, 60 * ELECTION);
	assert_int_equal(control(fast).term, term + 1);
	assert_true(control(fast).is_electing);
	assert_false(control(slow).is_electing);
	slow->disk_stands = net->deserted[slow - net->nodes] = false;
	ticks(net, 1);
	assert_ptr_equal(leader(net), fast);
	assert_int_equal(control(fast).term, term + 1);
	assert_false(control(fast).is_electing);
	assert_writes(fast);
	end_net(net);
}

/* [raft-26] */
static void
a_pause_of_all_disks_causes_no_election(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Backend backend = begin_backend(leads);

	(void) state;
	stall_all_disks(net, true);
	(void) propose(&backend, 10);
	assert_leader_stays(net, 60 * ELECTION);
	/* The disks do not resume at the same moment. */
	stall_all_disks(net, false);
	leads->disk_stands = true;
	assert_leader_stays(net, 3);
	leads->disk_stands = false;
	assert_leader_stays(net, 5 * ELECTION);
	assert_writes(leads);
	end_net(net);
}

/* [raft-26] The successor would need the vote and the disk of this leader. */
static void
a_stalled_leader_stays_without_another_majority(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net), *third = next_node(next_node(leads));
	Backend backend = begin_backend(leads);

	(void) state;
	leads->disk_stands = third->disk_stands = true;
	(void) propose(&backend, 10);
	assert_leader_stays(net, 30 * ELECTION);
	third->disk_stands = false;
	/* The stall timeout counts from when the followers could have done better. */
	for (int i = 0; i < 2 * ELECTION + ELECTION / 2; i++)
	{
		(void) propose(&backend, 10);
		ticks(net, 1);
	}
	assert_ptr_not_equal(leader(net), leads);
	end_net(net);
}

/* [raft-26] */
static void
a_leader_resigns_behind_a_black_hole_but_not_a_thin_link(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Backend backend = begin_backend(leads);

	(void) state;
	leads->is_behind_black_hole = net->is_trickling = true;
	(void) propose(&backend, 10);
	assert_leader_stays(net, 60 * ELECTION);
	net->is_trickling = false;
	ticks(net, 4 * ELECTION);
	assert_ptr_not_equal(leader(net), leads);
	assert_writes(leader(net));
	assert_leader_stays(net, 60 * ELECTION);
	end_net(net);
}

/* [raft-26] The leader has nothing to commit, so it relies on the followers' reports. */
static void
a_leader_resigns_if_a_majority_cannot_forward(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Backend first = begin_backend(next_node(leads)), second = begin_backend(next_node(first.node));
	uint64_t sequence;
	Conditions conditions;

	(void) state;
	leads->is_behind_black_hole = true;
	sequence = propose(&first, 10);
	assert_leader_stays(net, 10 * ELECTION);
	conditions_read(first.node->shm, net->now_ns, &conditions);
	assert_true(conditions.is_raised[CONDITION_NOT_REPLICATING]);
	(void) propose(&second, 10);
	ticks(net, 4 * ELECTION);
	assert_ptr_not_equal(leader(net), leads);
	assert_int_equal(answer(&first).sequence, sequence);
	assert_writes(first.node);
	end_net(net);
}

/* [raft-26] A successor could not even commit its first entry. */
static void
a_leader_stays_if_all_paths_are_bad(void **state)
{
	Net *net = begin_ready();
	Backend backend = begin_backend(leader(net));

	(void) state;
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].is_behind_black_hole = true;
	(void) propose(&backend, 10);
	assert_leader_stays(net, 60 * ELECTION);
	end_net(net);
}

/* [raft-26] Without a backoff, there would be an election every three timeouts. */
static void
resignations_back_off_if_they_do_not_help(void **state)
{
	Net *net = begin_ready();
	Backend backend = begin_backend(leader(net));
	uint64_t term = control(backend.node).term;

	(void) state;
	net->lose_entries = true;
	(void) propose(&backend, 10);
	ticks(net, 200 * ELECTION);
	assert_in_range(control(backend.node).term - term, 1, 5 * MEMBERS);
	net->lose_entries = false;
	ticks(net, 10 * ELECTION);
	assert_writes(leader(net));
	end_net(net);
}

/* Returns the former leader, which is still behind its black hole. */
static Node *
make_leader_resign(Net *net)
{
	Node *old = leader(net);
	Backend backend = begin_backend(old);

	old->is_behind_black_hole = true;
	(void) propose(&backend, 10);
	ticks(net, 5 * ELECTION);
	assert_ptr_not_equal(leader(net), old);
	return old;
}

/* A leader refuses a target that reports itself as unhealthy. */
static bool
may_lead(Node *node)
{
	Node *leads = leader(node->net);
	Backend backend = begin_backend(leads);

	ticks(node->net, 10 * ELECTION);
	(void) question_put(&backend.writer, QUESTION_TRANSFER, node->id);
	ticks(node->net, 2);
	return leader(node->net) == node;
}

/* [raft-33] */
static void
a_resigned_leader_returns_when_its_probes_pass(void **state)
{
	Net *net = begin_ready();
	Node *old = make_leader_resign(net);

	(void) state;
	assert_false(may_lead(old));
	old->is_behind_black_hole = false;
	assert_true(may_lead(old));
	end_net(net);
}

/* [raft-33] It gets the leader's small entries, but could not take a large proposal. */
static void
probes_test_both_directions(void **state)
{
	Net *net = begin_ready();
	Node *old = make_leader_resign(net);

	(void) state;
	old->is_behind_black_hole = false;
	old->gets_no_padding = true;
	assert_false(may_lead(old));
	end_net(net);
}

/* [raft-33] With the leader it is a majority. */
static void
a_resigned_leader_needs_no_third_member(void **state)
{
	Net *net = begin_ready();
	Node *old = make_leader_resign(net);
	Node *third = next_node(old) == leader(net) ? next_node(leader(net)) : next_node(old);

	(void) state;
	third->paused = true;
	old->is_behind_black_hole = false;
	assert_true(may_lead(old));
	end_net(net);
}

/* Lets one sync of two election timeouts pass on all disks. */
static void
sync_slowly(Net *net)
{
	stall_all_disks(net, true);
	ticks(net, 2 * ELECTION);
	stall_all_disks(net, false);
	settle(net);
	stall_all_disks(net, true);
}

static void
leadership_can_be_moved_to_a_slow_disk(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net), *target = next_node(leads);
	Backend backend = begin_backend(leads);

	(void) state;
	(void) propose(&backend, 10);
	sync_slowly(net);
	(void) propose(&backend, 10);
	ticks(net, 2 * ELECTION);
	(void) question_put(&backend.writer, QUESTION_TRANSFER, target->id);
	sync_slowly(net);
	assert_ptr_equal(leader(net), target);
	end_net(net);
}

/* [raft-27] */
static void
entries_are_sent_again_only_after_a_rejection(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net), *far = next_node(leads);
	Backend backend = begin_backend(leads);
	uint64_t sequence = propose(&backend, 1000);
	uint32_t copies = 0;

	(void) state;
	far->has_slow_entries = true;
	ticks(net, 10 * ELECTION);
	for (uint32_t i = 0; i < far->inbox_count; i++)
		copies += far->inbox[i].message.entries.length > 1000;
	assert_int_equal(copies, 1);
	lose_all(far);
	far->has_slow_entries = false;
	ticks(net, ELECTION / 2);
	assert_int_equal(times_applied(far, &backend, sequence), 1);
	end_net(net);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_resigned_leader_returns_when_its_probes_pass),
		cmocka_unit_test(probes_test_both_directions),
		cmocka_unit_test(a_resigned_leader_needs_no_third_member),
		cmocka_unit_test(a_slow_voter_costs_no_second_term),
		cmocka_unit_test(a_pause_of_all_disks_causes_no_election),
		cmocka_unit_test(a_stalled_leader_stays_without_another_majority),
		cmocka_unit_test(a_leader_resigns_behind_a_black_hole_but_not_a_thin_link),
		cmocka_unit_test(a_leader_resigns_if_a_majority_cannot_forward),
		cmocka_unit_test(resignations_back_off_if_they_do_not_help),
		cmocka_unit_test(leadership_can_be_moved_to_a_slow_disk),
		cmocka_unit_test(a_leader_stays_if_all_paths_are_bad),
		cmocka_unit_test(entries_are_sent_again_only_after_a_rejection),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_members_forward.c
 *	  Several members of a cluster: requests of a follower's clients, and what became of them.
 *
 * test/unit/replication/test_members_forward.c
 */
#include "rusd.h"

#include <unistd.h>

#include "../fixtures/cmocka_all.h"
#include "../fixtures/members_fixture.h"
#include "base/ipc/positions.h"
#include "base/ipc/ring.h"

/* [consensus-11] */
static void
a_proposal_is_forwarded_once(void **state)
{
	Net *net = begin_ready();
	Node *follows = follower(net);
	Backend backend = begin_backend(follows);
	uint64_t first, second;

	(void) state;
	net->double_proposals = true;
	first = propose(&backend, 10);
	second = propose(&backend, 5000);
	settle(net);
	ticks(net, 30);
	for (uint32_t i = 0; i < MEMBERS; i++)
	{
		assert_int_equal(times_applied(&net->nodes[i], &backend, first), 1);
		assert_int_equal(times_applied(&net->nodes[i], &backend, second), 1);
	}
	/* This member's own applier answers the backend, so raft does not. */
	assert_int_equal(answer(&backend).sequence, 0);
	check_same(net);
	end_net(net);
}

/*
 * Such a request goes through the log of this member to its own applier.  It has no index, and no
 * other member gets it.
 */
static void
a_follower_takes_local_requests(void **state)
{
	Net *net = begin_ready();
	Node *follows = follower(net);
	Backend backend = begin_backend(follows);
	alignas(8) uint8_t payload[sizeof(EntryHeader)] = {0};
	uint32_t sent = net->sent[PEER_PROPOSE];
	uint64_t sequence;

	(void) state;
	sequence = put_into_ring(&backend, ENTRY_DEFRAGMENT, payload, sizeof(payload));
	settle(net);
	assert_int_equal(times_applied(follows, &backend, sequence), 1);
	assert_int_equal(times_applied(leader(net), &backend, sequence), 0);
	assert_int_equal(net->sent[PEER_PROPOSE], sent);
	end_net(net);
}

static void
what_a_leader_refuses_is_told(void **state)
{
	Net *net = begin_ready();
	Node *follows = follower(net);
	Backend backend = begin_backend(follows);
	Reply reply;

	(void) state;
	/*
	 * No member has room for entries, so nobody can lead instead.  The leader knows that some time
	 * after it has asked the last one.
	 */
	for (uint32_t i = 0; i < MEMBERS; i++)
		atomic_store(&net->nodes[i].shm->segments->no_room, 1);
	ticks(net, 30);
	(void) propose(&backend, 10);
	settle(net);
	reply = answer(&backend);
	assert_int_equal(reply.sequence, 1);
	assert_int_equal(reply.status, RUSD_NOSPACE);
	for (uint32_t i = 0; i < MEMBERS; i++)
		atomic_store(&net->nodes[i].shm->segments->no_room, 0);
	ticks(net, 2);
	/* A follower forwards the proposal even if its own disk is full. */
	follows = follower(net);
	backend = begin_backend(follows);
	atomic_store(&follows->shm->segments->no_room, 1);
	(void) propose(&backend, 10);
	settle(net);
	assert_int_equal(times_applied(follows, &backend, 1), 1);
	end_net(net);
}

/*
 * [consensus-13]: the leader and the followers refuse an entry for which the log of any member has
 * no room.  That member could never take it, nor any entry behind it.
 */
static void
what_one_log_has_no_room_for_is_refused(void **state)
{
	Net *net = begin_ready();
	Node *asked[] = {leader(net), follower(net)};

	(void) state;
	for (size_t i = 0; i < lengthof(asked); i++)
	{
		Backend backend = begin_backend(asked[i]);
		Reply reply;

		/* Sets the limit of the third member.  The ids are 1 to 3. */
		net->request_max[6 - asked[0]->id - asked[1]->id - 1] = 18000;
		(void) propose(&backend, 19000);
		settle(net);
		reply = answer(&backend);
		assert_int_equal(reply.sequence, 1);
		assert_int_equal(reply.status, RUSD_REQUEST_TOO_LARGE);
		(void) propose(&backend, 17000);
		settle(net);
		assert_int_equal(times_applied(asked[i], &backend, 2), 1);
		memset(net->request_max, 0, sizeof(net->request_max));
		(void) propose(&backend, 19000);
		settle(net);
		assert_int_equal(times_applied(asked[i], &backend, 3), 1);
	}
	end_net(net);
}

static void
what_is_lost_on_the_way_is_found_out(void **state)
{
	Net *net = begin_ready();
	Node *follows = follower(net);
	Backend backend = begin_backend(follows);
	Reply reply;

	(void) state;
	net->lose_proposals = true;
	(void) propose(&backend, 10);
	settle(net);
	net->lose_proposals = false;
	(void) propose(&backend, 10);
	settle(net);
	assert_int_equal(answer(&backend).sequence, 0);
	ticks(net, 25);
	reply = answer(&backend);
	assert_int_equal(reply.sequence, 1);
	assert_int_equal(reply.status, RUSD_LEADER_CHANGED);
	assert_int_equal(answer(&backend).sequence, 0);
	assert_int_equal(times_applied(follows, &backend, 1), 0);
	assert_int_equal(times_applied(follows, &backend, 2), 1);
	end_net(net);
}

static void
without_a_leader_proposals_wait_in_their_rings(void **state)
{
	Net *net = begin_ready();
	Node *follows = follower(net);
	Backend backend = begin_backend(follows);
	uint32_t sent;

	(void) state;
	isolate(net, follows, true);
	ticks(net, 25);
	assert_int_equal(control(follows).leader_id, 0);
	sent = net->sent[PEER_PROPOSE];
	(void) propose(&backend, 10);
	/* The client of the second one gives it up before there is a leader, and may write anew. */
	backend.deadline_ns = net->now_ns + 1;
	(void) propose(&backend, 10);
	ticks(net, 10);
	assert_int_equal(net->sent[PEER_PROPOSE], sent);
	assert_int_equal(answer(&backend).sequence, 0);
	isolate(net, follows, false);
	ticks(net, 40);
	assert_int_equal(answer(&backend).status, RUSD_TIMEOUT);
	assert_int_equal(times_applied(follows, &backend, 1), 1);
	assert_int_equal(times_applied(follows, &backend, 2), 0);
	check_same(net);
	end_net(net);
}

/*
 * [consensus-11] A leader is cut off.  The next leader's entries replace those that it has
 * appended.
 */
static void
what_a_later_term_leaves_behind_was_not_appended(void **state)
{
	Net *net = begin_ready();
	Node *deposed = leader(net);
	Node *follows = follower(net);
	Backend there = begin_backend(deposed);
	Backend here = begin_backend(follows);
	Backend winner;
	uint64_t term = control(deposed).term;
	Reply reply;

	(void) state;
	/* The old leader appends entries that nobody else gets, and does not hear of the new one. */
	isolate(net, deposed, true);
	(void) propose(&there, 10);
	(void) propose(&there, 10);
	(void) propose(&here, 10);
	settle(net);
	assert_int_equal(answer(&there).sequence, 0);
	ticks(net, 40);
	assert_true(control(leader(net)).term > term);
	assert_ptr_not_equal(leader(net), deposed);
	/* The follower has applied an entry of the later term.  So it knows what became of its own. */
	reply = answer(&here);
	assert_int_equal(reply.sequence, 1);
	assert_int_equal(reply.status, RUSD_LEADER_CHANGED);
	winner = begin_backend(leader(net));
	for (int i = 0; i < 5; i++)
		(void) propose(&winner, 20);
	settle(net);
	assert_int_equal(answer(&there).sequence, 0); /* its applier has not heard of it yet */
	isolate(net, deposed, false);
	ticks(net, 40);
	assert_int_equal(answer(&there).status, RUSD_LEADER_CHANGED);
	assert_int_equal(answer(&there).status, RUSD_LEADER_CHANGED);
	assert_int_equal(answer(&there).sequence, 0);
	assert_int_equal(answer(&here).sequence, 0);
	assert_int_equal(times_applied(deposed, &there, 1), 0);
	assert_int_equal(times_applied(deposed, &here, 1), 0);
	assert_int_equal(times_applied(deposed, &winner, 5), 1);
	check_same(net);
	end_net(net);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_proposal_is_forwarded_once),
		cmocka_unit_test(a_follower_takes_local_requests),
		cmocka_unit_test(what_a_leader_refuses_is_told),
		cmocka_unit_test(what_one_log_has_no_room_for_is_refused),
		cmocka_unit_test(what_is_lost_on_the_way_is_found_out),
		cmocka_unit_test(without_a_leader_proposals_wait_in_their_rings),
		cmocka_unit_test(what_a_later_term_leaves_behind_was_not_appended),
	};

	alarm(120);
	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_members_handover.c
 *	  Several members of a cluster: leaders that hand over, since they are ill, told to, or about to stop.
 *
 * test/unit/replication/test_members_handover.c
 */
#include "rusd.h"

#include <unistd.h>

#include "../../../src/backend/replication/consensus/consensus_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/members_fixture.h"
#include "base/ipc/area.h"
#include "base/ipc/control.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/ring.h"
#include "base/ipc/slot.h"

static uint64_t
ask_for_transfer(Backend *backend, uint64_t target)
{
	return question_put(&backend->writer, QUESTION_TRANSFER, target);
}

static Node *
other_than(Net *net, const Node *first, const Node *second)
{
	for (uint32_t i = 0; i < MEMBERS; i++)
		if (&net->nodes[i] != first && &net->nodes[i] != second)
			return &net->nodes[i];
	return NULL;
}

/*
 * Checks that the leader hands over because of this illness, but not too early, and that it
 * publishes the illness until it is over.
 */
static void
hands_over_when(Net *net, uint64_t ill)
{
	Node *leads = leader(net);
	Backend backend = begin_backend(leads);

	leads->disk_stands = ill == ILL_FLUSH;
	leads->applier_stands = ill == ILL_APPLY;
	if (ill == ILL_PAGES)
		marks_set(leads->shm->page_marks, PROC_BACKEND); /* no pager takes the request */
	(void) propose(&backend, 10);
	ticks(net, 2 * ELECTION - 1);
	assert_ptr_equal(leader(net), leads);
	assert_int_equal(control(leads).ills, 0);
	ticks(net, 3);
	assert_ptr_not_equal(leader(net), leads);
	ticks(net, 4 * ELECTION);
	assert_ptr_not_equal(leader(net), leads);
	assert_int_equal(control(leads).ills, ill);
	for (uint32_t i = 0; i < MEMBERS; i++)
		assert_true(&net->nodes[i] == leads || control(&net->nodes[i]).ills == 0);
	leads->disk_stands = leads->applier_stands = false;
	atomic_store(&leads->shm->page_marks->some[0], 0);
	ticks(net, 2);
	assert_int_equal(control(leads).ills, 0);
}

static void
a_leader_that_does_not_get_on_hands_over(void **state)
{
	Net *net = begin_ready();

	(void) state;
	hands_over_when(net, ILL_FLUSH);
	hands_over_when(net, ILL_APPLY);
	hands_over_when(net, ILL_PAGES);
	end_net(net);
}

/* Returns with the leader's disk still paused, after the others have worked for `head_start` ticks. */
static void
pause_all_disks(Net *net, Backend *backend, uint32_t head_start)
{
	Node *leads = leader(net);

	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].disk_stands = true;
	(void) propose(backend, 10);
	ticks(net, 8 * ELECTION);
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].disk_stands = &net->nodes[i] == leads;
	for (uint32_t i = 0; i < head_start; i++)
	{
		(void) propose(backend, 10);
		ticks(net, 1);
	}
}

/* [raft-26] */
static void
a_pause_of_all_disks_does_not_count_against_the_leader(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Backend backend = begin_backend(leads);

	(void) state;
	pause_all_disks(net, &backend, ELECTION);
	leads->disk_stands = false;
	ticks(net, 4 * ELECTION);
	assert_ptr_equal(leader(net), leads);
	pause_all_disks(net, &backend, ELECTION);
	ticks(net, 2 * ELECTION);
	assert_ptr_not_equal(leader(net), leads);
	end_net(net);
}

/*
 * [consensus-12] The applier may need long for one entry, or may wait for many pages, one after the
 * other.
 */
static void
who_gets_on_slowly_is_not_ill(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	ShmPositions *positions = leads->shm->positions;
	Backend backend = begin_backend(leads);

	(void) state;
	leads->applier_stands = true;
	(void) propose(&backend, 10);
	for (int i = 0; i < 4 * ELECTION; i++)
	{
		atomic_fetch_add(&positions->pages_taken, 1);
		ticks(net, ELECTION);
		assert_ptr_equal(leader(net), leads);
	}
	atomic_store(&leads->shm->areas[PROC_APPLIER]->page_wanted, 7);
	for (int i = 0; i < 4 * ELECTION; i++)
	{
		atomic_fetch_add(&positions->page_service, 2);
		ticks(net, ELECTION);
		assert_ptr_equal(leader(net), leads);
	}
	assert_int_equal(control(leads).ills, 0);
	/* The pager has begun a read that does not end. */
	atomic_fetch_add(&positions->page_service, 1);
	ticks(net, 2 * ELECTION + 3);
	assert_int_equal(control(leads).ills, ILL_APPLY | ILL_PAGES);
	end_net(net);
}

static char postmaster_state;
static int postmaster_probes;

static char
probe_postmaster(void)
{
	postmaster_probes++;
	return postmaster_state;
}

/* A postmaster in this state may go without progress for so many stall timeouts, and no longer. */
static void
postmaster_has_timeouts(Net *net, char state, int timeouts)
{
	Node *leads = leader(net);
	_Atomic uint32_t *progress = &leads->shm->requests->postmaster_progress;

	leads->consensus->options.probe_postmaster = probe_postmaster;
	postmaster_state = state;
	postmaster_probes = 0;
	for (int round = 1; round <= 2; round++)
	{
		atomic_fetch_add(progress, 1);
		ticks(net, ELECTION);
		assert_int_equal(postmaster_probes, 0); /* an idle postmaster is rarely woken */
		ticks(net, timeouts * 2 * ELECTION - 1);
		assert_ptr_equal(leader(net), leads);
		assert_int_equal(control(leads).ills, 0);
		postmaster_probes = 0;
	}
	ticks(net, 3);
	assert_ptr_not_equal(leader(net), leads);
	assert_int_equal(control(leads).ills, ILL_POSTMASTER);
	atomic_fetch_add(progress, 1);
	ticks(net, 1);
	assert_int_equal(control(leads).ills, 0);
	leads->consensus->options.probe_postmaster = NULL;
}

static void
a_stalled_postmaster_ends_leadership_but_a_slow_one_does_not(void **state)
{
	Net *net = begin_ready();

	(void) state;
	postmaster_has_timeouts(net, 'T', 1);
	postmaster_has_timeouts(net, 'D', 5);
	postmaster_has_timeouts(net, '?', 5);
	postmaster_has_timeouts(net, 'R', 30);
	end_net(net);
}

/* The whole machine stood still for a while.  That is no illness of the leader. */
static void
a_pause_is_no_illness(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Backend backend = begin_backend(leads);

	(void) state;
	leads->applier_stands = true;
	(void) propose(&backend, 10);
	ticks(net, 1);
	net->now_ns += 10 * 1000 * MS;
	leads->applier_stands = false;
	settle(net);
	assert_int_equal(control(leads).ills, 0);
	end_net(net);
}

/*
 * [consensus-24] As under CPU throttling, all processes run only now and then, and the walwriter
 * less often than raft.  The time in between counts for no timeout.
 */
static void
repeated_pauses_cause_no_election(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Backend backend = begin_backend(leads);
	uint64_t term = control(leads).term;

	(void) state;
	for (uint64_t pause = 0; pause < 60; pause++)
	{
		(void) propose(&backend, 10);
		for (uint32_t i = 0; i < MEMBERS; i++)
			net->nodes[i].disk_stands = pause % 4 != 0;
		net->now_ns += (500 + 30 * pause) * MS;
		settle(net);
		for (uint32_t i = 0; i < MEMBERS; i++)
		{
			assert_int_equal(control(&net->nodes[i]).leader_id, leads->id);
			assert_int_equal(control(&net->nodes[i]).term, term);
			assert_int_equal(control(&net->nodes[i]).ills, 0);
		}
	}
	end_net(net);
}

/*
 * If the leader dies, its connections end at once, so the others need not wait for an election
 * timeout.  But one member alone may have lost only its own connection.
 */
static void
a_leader_that_has_died_is_replaced_at_once(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Node *follows = follower(net);
	Node *third = other_than(net, leads, follows);
	uint64_t term = control(leads).term;

	(void) state;
	net->deserted[follows - net->nodes] = true;
	ticks(net, 2 * ELECTION);
	assert_ptr_equal(leader(net), leads);
	assert_int_equal(control(leads).term, term);
	assert_int_equal(control(follows).leader_id, leads->id);

	net->deserted[follows - net->nodes] = false;
	ticks(net, 1);
	isolate(net, leads, true);
	net->deserted[follows - net->nodes] = true;
	ticks(net, 1);
	assert_int_equal(control(follows).leader_id, leads->id);
	net->deserted[third - net->nodes] = true;
	ticks(net, 1);
	assert_int_equal(control(follows).role, ROLE_LEADER);
	assert_int_equal(control(third).leader_id, follows->id);
	end_net(net);
}

/* MAINT-40 to MAINT-42 */
static void
a_leader_hands_over_to_whom_it_is_told(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Node *follows = follower(net);
	Backend there = begin_backend(leads);
	Backend here = begin_backend(follows);
	uint64_t term = control(leads).term;

	(void) state;
	(void) ask_for_transfer(&here, follows->id);
	(void) ask_for_transfer(&there, 99);
	(void) ask_for_transfer(&there, leads->id);
	settle(net);
	assert_int_equal(answer(&here).status, RUSD_NOT_LEADER);
	assert_int_equal(answer(&there).status, RUSD_BAD_TRANSFEREE);
	assert_int_equal(answer(&there).status, RUSD_OK);
	assert_ptr_equal(leader(net), leads);
	(void) ask_for_transfer(&there, follows->id);
	settle(net);
	assert_int_equal(answer(&there).status, RUSD_OK);
	ticks(net, 2);
	assert_ptr_equal(leader(net), follows);
	assert_int_equal(control(leads).leader_id, follows->id);
	assert_int_equal(control(leads).term, term + 1);
	/* Not to a learner. */
	(void) propose_change(&here, 9, MEMBER_ADD, true, 0);
	settle(net);
	ticks(net, 2);
	(void) ask_for_transfer(&here, 9);
	settle(net);
	assert_int_equal(answer(&here).status, RUSD_BAD_TRANSFEREE);
	end_net(net);
}

/*
 * While the leader hands over, the proposals of its own backends stay in their rings.  A forwarded
 * proposal goes back to its member, and waits there together with later ones.
 */
static void
proposals_wait_for_who_takes_over(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Node *takes = follower(net);
	Node *third = other_than(net, leads, takes);
	Backend there = begin_backend(leads), here = begin_backend(third), asks = begin_backend(leads);
	uint64_t last_index = control(leads).last_index, sequence;
	uint32_t sent;

	(void) state;
	takes->paused = true;
	(void) ask_for_transfer(&asks, takes->id);
	settle(net);
	assert_int_equal(answer(&asks).status, RUSD_OK);
	sequence = propose(&there, 10);
	(void) propose(&here, 10);
	settle(net);
	assert_int_equal(control(leads).last_index, last_index);
	assert_int_equal(answer(&there).sequence, 0);
	assert_int_equal(answer(&here).status, RUSD_LEADER_CHANGED);
	sent = net->sent[PEER_PROPOSE];
	(void) propose(&here, 10);
	settle(net);
	assert_int_equal(net->sent[PEER_PROPOSE], sent);
	takes->paused = false;
	settle(net);
	assert_ptr_equal(leader(net), takes);
	assert_int_equal(times_applied(leads, &there, sequence), 1);
	assert_int_equal(times_applied(third, &here, 1), 0);
	assert_int_equal(times_applied(third, &here, 2), 1);
	assert_int_equal(answer(&there).sequence, 0); /* by its applier */
	check_same(net);
	end_net(net);
}

/*
 * The leader should hand over to a member that does not answer.  It goes on leading, and clients
 * notice only a delay.
 */
static void
a_transfer_in_vain_costs_time_only(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Node *takes = follower(net);
	Node *third = other_than(net, leads, takes);
	Backend there = begin_backend(leads), here = begin_backend(third), asks = begin_backend(leads);
	uint64_t first, second;

	(void) state;
	takes->paused = true;
	(void) ask_for_transfer(&asks, takes->id);
	settle(net);
	first = propose(&there, 10);
	(void) propose(&here, 10);
	settle(net);
	assert_int_equal(answer(&here).status, RUSD_LEADER_CHANGED);
	second = propose(&here, 10);
	ticks(net, 9);
	assert_int_equal(times_applied(leads, &there, first), 0);
	/* The member asks again at each heartbeat, and not more often. */
	assert_true(net->sent[PEER_PROPOSE] <= 11);
	while (answer(&here).sequence != 0)
		second = propose(&here, 10);
	ticks(net, 3);
	assert_ptr_equal(leader(net), leads);
	assert_int_equal(times_applied(leads, &there, first), 1);
	assert_int_equal(times_applied(third, &here, second), 1);
	end_net(net);
}

/* RAFT-33: the leader tries to hand over again and again, without success. */
static void
after_an_election_timeout_of_transfers_proposals_are_dropped(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Node *takes = follower(net);
	Node *third = other_than(net, leads, takes);
	Backend there = begin_backend(leads), asks = begin_backend(leads);
	uint64_t sequence;

	(void) state;
	takes->disk_stands = third->disk_stands = true;
	(void) propose(&there, 10); /* the other members do not acknowledge it */
	settle(net);
	(void) ask_for_transfer(&asks, takes->id);
	settle(net);
	sequence = propose(&there, 10);
	ticks(net, 6);
	assert_int_equal(answer(&there).sequence, 0);
	(void) ask_for_transfer(&asks, third->id);
	ticks(net, 5);
	{
		Reply reply = answer(&there);

		assert_int_equal(reply.sequence, sequence);
		assert_int_equal(reply.status, RUSD_PROPOSAL_DROPPED);
	}
	takes->disk_stands = third->disk_stands = false;
	settle(net);
	assert_int_equal(times_applied(leads, &there, sequence), 0);
	end_net(net);
}

/*
 * If the leader's disk is full, a member that has room takes over, and no client is refused.  If no
 * member has room, one of them leads and refuses writes.
 */
static void
a_leader_whose_disk_is_full_hands_over(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Node *next;
	Backend own = begin_backend(leads);
	Backend other = begin_backend(follower(net));
	uint64_t term;

	(void) state;
	atomic_store(&leads->shm->segments->no_room, 1);
	(void) propose(&own, 10);
	(void) propose(&other, 10);
	ticks(net, 2);
	next = leader(net);
	assert_ptr_not_equal(next, leads);
	assert_int_equal(times_applied(next, &own, 1), 1);
	if (answer(&other).status == RUSD_LEADER_CHANGED)
		(void) propose(&other, 10);
	settle(net);
	assert_int_equal(times_applied(next, &other, 1) + times_applied(next, &other, 2), 1);
	for (uint32_t i = 0; i < MEMBERS; i++)
		atomic_store(&net->nodes[i].shm->segments->no_room, 1);
	ticks(net, 2);
	next = leader(net);
	term = control(next).term;
	ticks(net, 30 * ELECTION);
	assert_ptr_equal(leader(net), next);
	assert_int_equal(control(next).term, term);
	own = begin_backend(next);
	(void) propose(&own, 10);
	settle(net);
	assert_int_equal(answer(&own).status, RUSD_NOSPACE);
	end_net(net);
}

/*
 * A member with a full disk was elected, because nobody else could be.  It refuses nothing until it
 * knows whether another member has room.
 */
static void
who_is_elected_with_a_full_disk_looks_for_another(void **state)
{
	Net *net = begin_ready();
	Node *dead = leader(net);
	Node *full = follower(net);
	Node *third = other_than(net, dead, full);
	Backend backend = begin_backend(full);
	Backend busy = begin_backend(dead);

	(void) state;
	atomic_store(&full->shm->segments->no_room, 1);
	third->applier_stands = true;
	(void) propose(&busy, 10);
	ticks(net, 3 * ELECTION);
	assert_int_equal(control(third).ills, ILL_APPLY);
	dead->paused = true;
	for (int i = 0; i < 10 * ELECTION && leader(net) != full; i++)
		ticks(net, 1);
	assert_ptr_equal(leader(net), full);
	(void) propose(&backend, 10);
	ticks(net, 1);
	assert_int_equal(answer(&backend).sequence, 0);
	third->applier_stands = false;
	ticks(net, 5);
	assert_ptr_equal(leader(net), third);
	assert_int_equal(answer(&backend).sequence, 0);
	assert_int_equal(times_applied(third, &backend, 1), 1);
	end_net(net);
}

/*
 * A leader that is about to stop hands over first.  Until it ends, it passes on what its clients
 * still ask.
 */
static void
who_stops_hands_over(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Backend backend = begin_backend(leads);

	(void) state;
	atomic_store(&leads->shm->requests->stop_wanted, 1);
	(void) propose(&backend, 10);
	settle(net);
	assert_ptr_not_equal(leader(net), leads);
	assert_int_equal(times_applied(leads, &backend, 1), 1);
	(void) propose(&backend, 10);
	settle(net);
	assert_int_equal(times_applied(leads, &backend, 2), 1);
	atomic_store(&leads->shm->requests->stop_wanted, 2);
	(void) propose(&backend, 10);
	settle(net);
	assert_int_equal(answer(&backend).status, RUSD_STOPPED);
	settle(net);
	assert_true(consensus_is_finished(leads->consensus));
	/* If it cannot hand over to anybody, it waits no longer than an election takes. */
	leads = leader(net);
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].paused = &net->nodes[i] != leads;
	atomic_store(&leads->shm->requests->stop_wanted, 2);
	settle(net);
	assert_int_equal(control(leads).role, ROLE_LEADER);
	assert_false(consensus_is_finished(leads->consensus));
	ticks(net, 11);
	assert_true(consensus_is_finished(leads->consensus));
	end_net(net);
}

/* All members stop at once.  The last one has nobody to hand over to. */
static void
who_is_left_alone_does_not_wait(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);

	(void) state;
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].paused = &net->nodes[i] != leads;
	atomic_store(&leads->shm->requests->stop_wanted, 2);
	settle(net);
	assert_false(consensus_is_finished(leads->consensus));
	net->deserted[leads - net->nodes] = true;
	assert_true(consensus_is_finished(leads->consensus));
	end_net(net);
}

/* Otherwise the end of its log might never be flushed, while the other members are busy. */
static void
who_stops_takes_no_more_entries(void **state)
{
	Net *net = begin_ready();
	Node *stops = follower(net);
	Backend backend = begin_backend(leader(net));
	uint64_t last;

	(void) state;
	stops->disk_stands = true;
	(void) propose(&backend, 10);
	settle(net);
	atomic_store(&stops->shm->requests->stop_wanted, 2);
	settle(net);
	last = control(stops).last_index;
	(void) propose(&backend, 10);
	settle(net);
	assert_int_equal(control(leader(net)).last_index, last + 1);
	assert_int_equal(control(stops).last_index, last);
	assert_false(consensus_is_finished(stops->consensus));
	stops->disk_stands = false;
	settle(net);
	assert_true(consensus_is_finished(stops->consensus));
	end_net(net);
}

static void
approach_process_limit(Node *node)
{
	node->consensus->options.lowered_quota = 100 * SHM_FRAME_BYTES;
	atomic_store(&node->shm->positions->size_pages, 90);
}

static void
a_leader_near_its_process_limit_hands_over(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);

	(void) state;
	approach_process_limit(leads);
	ticks(net, 2);
	assert_ptr_not_equal(leader(net), leads);
	end_net(net);
}

/* No follower gets the leader's last entry, so each transfer fails after an election timeout. */
static Net *
begin_without_successor(void)
{
	Net *net = begin_ready();
	Backend backend = begin_backend(leader(net));

	net->lose_entries = net->is_trickling = true;
	(void) propose(&backend, 10);
	settle(net);
	return net;
}

static uint32_t
percent_in_transfers(Net *net)
{
	Node *leads = leader(net);
	uint32_t count = 0;

	for (int i = 0; i < 30 * ELECTION; i++)
	{
		ticks(net, 1);
		count += leads->consensus->raft.transfer_to != 0;
	}
	return 100 * count / (30 * ELECTION);
}

static void
a_full_leader_serves_between_attempts(void **state)
{
	Net *net = begin_without_successor();

	(void) state;
	atomic_store(&leader(net)->shm->segments->no_room, 1);
	assert_in_range(percent_in_transfers(net), 30, 35);
	end_net(net);
}

static void
a_limited_leader_serves_between_attempts(void **state)
{
	Net *net = begin_without_successor();

	(void) state;
	approach_process_limit(leader(net));
	assert_in_range(percent_in_transfers(net), 8, 12);
	end_net(net);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_leader_near_its_process_limit_hands_over),
		cmocka_unit_test(a_full_leader_serves_between_attempts),
		cmocka_unit_test(a_limited_leader_serves_between_attempts),
		cmocka_unit_test(a_leader_that_does_not_get_on_hands_over),
		cmocka_unit_test(a_pause_of_all_disks_does_not_count_against_the_leader),
		cmocka_unit_test(who_gets_on_slowly_is_not_ill),
		cmocka_unit_test(a_stalled_postmaster_ends_leadership_but_a_slow_one_does_not),
		cmocka_unit_test(a_pause_is_no_illness),
		cmocka_unit_test(repeated_pauses_cause_no_election),
		cmocka_unit_test(a_leader_that_has_died_is_replaced_at_once),
		cmocka_unit_test(a_leader_hands_over_to_whom_it_is_told),
		cmocka_unit_test(proposals_wait_for_who_takes_over),
		cmocka_unit_test(a_transfer_in_vain_costs_time_only),
		cmocka_unit_test(after_an_election_timeout_of_transfers_proposals_are_dropped),
		cmocka_unit_test(a_leader_whose_disk_is_full_hands_over),
		cmocka_unit_test(who_is_elected_with_a_full_disk_looks_for_another),
		cmocka_unit_test(who_stops_hands_over),
		cmocka_unit_test(who_is_left_alone_does_not_wait),
		cmocka_unit_test(who_stops_takes_no_more_entries),
	};

	alarm(120);
	return cmocka_run_group_tests(tests, NULL, NULL);
}

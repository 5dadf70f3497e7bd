/*
 * test_members.c
 *	  Several members of a cluster: what they commit, read and change together.
 *
 * test/unit/replication/test_members.c
 */
#include "rusd.h"

#include <unistd.h>

#include "../fixtures/cmocka_all.h"
#include "../fixtures/members_fixture.h"
#include "base/ipc/positions.h"
#include "base/ipc/ring.h"

static uint64_t
ask_for_read(Backend *backend)
{
	return question_put(&backend->writer, QUESTION_READ_INDEX, 0);
}

/* [raft-28] Whichever follower was being asked, a read waits at most a millisecond for it. */
static void
a_stalled_follower_delays_one_read_briefly(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Backend backend = begin_backend(leads);
	int delayed = 0;

	(void) state;
	for (Node *stalled = net->nodes; stalled < net->nodes + MEMBERS; stalled++)
	{
		for (int i = 0; stalled != leads && i < 5; i++)
		{
			uint64_t sequence = ask_for_read(&backend), sleep_ns;

			stalled->paused = i >= 2;
			settle(net);
			if (answer(&backend).sequence == sequence)
				continue;
			assert_int_equal(i, 2);
			assert_int_equal(consensus_step(leads->consensus, &sleep_ns), RUSD_AGAIN);
			assert_int_equal(sleep_ns, MS);
			net->now_ns += sleep_ns;
			settle(net);
			assert_int_equal(answer(&backend).sequence, sequence);
			delayed++;
		}
		stalled->paused = false;
	}
	assert_true(delayed > 0);
	end_net(net);
}

static void
three_elect_one_and_hold_the_same(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Backend backend = begin_backend(leads);
	uint64_t sequence = 0;

	(void) state;
	for (int i = 0; i < 200; i++)
	{
		sequence = propose(&backend, 100);
		if (i % 7 == 0)
			settle(net);
		if (!proposal_may_begin(&backend.writer))
			backend.writer.outstanding = 0;
	}
	settle(net);
	ticks(net, 2);
	check_same(net);
	for (uint32_t i = 0; i < MEMBERS; i++)
	{
		assert_int_equal(times_applied(&net->nodes[i], &backend, sequence), 1);
		assert_int_equal(control(&net->nodes[i]).leader_id, leads->id);
		assert_int_equal(control(&net->nodes[i]).reads_are_local, 0);
		assert_int_equal(control(&net->nodes[i]).voters_count, MEMBERS);
	}
	end_net(net);
}

/* The disks of the two followers are a majority. */
static void
a_leader_commits_without_its_own_disk(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Backend backend = begin_backend(leads);
	uint64_t sequence;

	(void) state;
	leads->disk_stands = true;
	sequence = propose(&backend, 10);
	settle(net);
	assert_int_equal(times_applied(leads, &backend, sequence), 1);
	assert_true(atomic_load(&leads->shm->positions->committed_by_peers) >
				atomic_load(&leads->shm->positions->flushed));
	end_net(net);
}

static void
nothing_is_acknowledged_before_it_is_flushed(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Backend backend = begin_backend(leads);
	uint64_t sequence;

	(void) state;
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].disk_stands = &net->nodes[i] != leads;
	sequence = propose(&backend, 10);
	ticks(net, 3);
	assert_int_equal(times_applied(leads, &backend, sequence), 0);
	follower(net)->disk_stands = false;
	settle(net);
	assert_int_equal(times_applied(leads, &backend, sequence), 1);
	end_net(net);
}

static void
reads_are_confirmed_by_a_majority(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Node *follows = follower(net);
	Backend there = begin_backend(leads);
	Backend here = begin_backend(follows);
	uint64_t committed;
	Reply reply;

	(void) state;
	(void) propose(&there, 10);
	settle(net);
	(void) ask_for_read(&there);
	(void) ask_for_read(&here);
	(void) ask_for_read(&here);
	settle(net);
	for (int i = 0; i < 3; i++)
	{
		reply = answer(i == 0 ? &there : &here);
		assert_int_equal(reply.status, RUSD_OK);
		assert_int_equal(reply.value, control(leads).commit_index);
	}
	/* The leader is cut off and does not know it. */
	committed = control(leads).commit_index;
	isolate(net, leads, true);
	(void) ask_for_read(&there);
	(void) ask_for_read(&here);
	settle(net);
	assert_int_equal(answer(&there).sequence, 0);
	assert_int_equal(answer(&here).sequence, 0);
	ticks(net, 40);
	assert_int_equal(answer(&there).sequence, 0);
	/*
	 * The others have elected another leader, and ask that one.  It answers only when it has committed
	 * an entry of its own term, behind all that the old leader has committed.
	 */
	reply = answer(&here);
	assert_int_equal(reply.status, RUSD_OK);
	assert_in_range(reply.value, committed + 1, control(leader(net)).commit_index);
	isolate(net, leads, false);
	ticks(net, 40);
	reply = answer(&there);
	assert_int_equal(reply.status, RUSD_OK);
	assert_true(reply.value >= control(leader(net)).commit_index - 1);
	end_net(net);
}

/* Returns the question for a read index that is on its way to a member; kind 0: there is none. */
static RaftMessage
question_under_way(const Node *node)
{
	RaftMessage none = {0};

	for (uint32_t i = 0; i < node->inbox_count; i++)
		if (node->inbox[i].message.raft.kind == MESSAGE_READ)
			return node->inbox[i].message.raft;
	return none;
}

/*
 * A member asks for a read index, and asks again for a later reader.  Between the two questions a
 * client has written.  The answer to the first question is too old for the second reader.
 */
static void
an_answer_belongs_to_its_question(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Node *asked = follower(net);
	Backend writer = begin_backend(leads);
	Backend first = begin_backend(asked);
	Backend second = begin_backend(asked);
	PeerMessage late = {.kind = PEER_RAFT};
	Reply reply;

	(void) state;
	leads->paused = true;
	(void) ask_for_read(&first);
	settle(net);
	late.raft = question_under_way(leads);
	assert_int_equal(late.raft.kind, MESSAGE_READ);
	late.raft.kind = MESSAGE_READ_ANSWER;
	late.raft.from = leads->id;
	late.raft.to = asked->id;
	late.raft.index = control(leads).commit_index;
	lose_all(leads);

	leads->paused = false;
	(void) propose(&writer, 10);
	settle(net);
	assert_true(control(leads).commit_index > late.raft.index);
	leads->paused = true;
	(void) ask_for_read(&second);
	for (int i = 0; i < ELECTION && question_under_way(leads).kind != MESSAGE_READ; i++)
		ticks(net, 1);
	assert_int_equal(question_under_way(leads).kind, MESSAGE_READ);
	put_parcel(asked, &late);
	settle(net);
	assert_int_equal(answer(&second).sequence, 0);

	leads->paused = false;
	settle(net);
	reply = answer(&second);
	assert_int_equal(reply.status, RUSD_OK);
	assert_true(reply.value > late.raft.index);
	end_net(net);
}

/* Each attempt is repeated before its response arrives, while new readers keep coming. */
static void
reads_finish_despite_slow_round_trips(void **state)
{
	(void) state;
	for (int way = 0; way < 2; way++)
	{
		Net *net = begin_ready();
		Backend reader = begin_backend(way == 0 ? leader(net) : follower(net));
		uint64_t first = 0;

		slow_down(net, 600 * MS);
		for (uint64_t tick = 0, answered = 0; tick < 5 * ELECTION; tick++)
		{
			uint64_t sequence = ask_for_read(&reader);

			first = tick == 0 ? sequence : first;
			ticks(net, 1);
			for (Reply reply; (reply = answer(&reader)).sequence != 0; answered++)
			{
				assert_int_equal(reply.status, RUSD_OK);
				assert_int_equal(reply.sequence, first + answered);
				/* A whole round trip lies between a request and its read index. */
				assert_true(tick >= answered + 12);
			}
			assert_true(tick <= answered + 12 + ELECTION / 2);
		}
		end_net(net);
	}
}

/*
 * By a flush the walwriter can commit an entry while raft is still in the middle of a turn.  The
 * applier answers the client at once.  The client may then read at another member, which asks this
 * raft before its turn has ended.  The read index must include the entry.
 */
static void
a_read_index_has_what_a_flush_has_committed_meanwhile(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Node *asked = follower(net);
	Backend writer = begin_backend(leads);
	Backend reader = begin_backend(asked);
	uint64_t sequence, index;
	Reply reply;

	(void) state;
	leads->disk_stands = asked->disk_stands = true;
	sequence = propose(&writer, 10);
	settle(net);
	index = control(leads).last_index;
	assert_int_equal(times_applied(leads, &writer, sequence), 0);

	leads->flushes_at_read = true;
	(void) ask_for_read(&reader);
	settle(net);
	assert_int_equal(times_applied(leads, &writer, sequence), 1);
	reply = answer(&reader);
	assert_int_equal(reply.status, RUSD_OK);
	assert_true(reply.value >= index);
	end_net(net);
}

/*
 * Does the member's log end with an idle mark which tells that this index is committed?  Without it, a
 * member that starts alone would not know which voters it can ask.
 */
static bool
log_tells_commit(const Node *node, uint64_t index)
{
	const WalBatchHeader *last =
		(const void *) (node->shm->wal_buffers + atomic_load(&node->shm->positions->appended) -
						WAL_SECTOR);

	return last->magic == WAL_BATCH_MAGIC && last->record_count == 0 && last->commit_index >= index;
}

static void
members_change_one_by_one(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Node *follows = follower(net);
	Backend there = begin_backend(leads);
	Backend here = begin_backend(follows);
	uint64_t index;

	(void) state;
	assert_int_equal(control(follows).configuration_index, 0);
	(void) propose_change(&there, 9, MEMBER_ADD, true, 77);
	(void) propose_change(&there, leads->id, MEMBER_ADD, false, 0);
	(void) propose_change(&there, 8, MEMBER_REMOVE, false, 0);
	(void) propose_change(&there, 2, MEMBER_PROMOTE, false, 0);
	settle(net);
	assert_int_equal(answer(&there).status, RUSD_AGAIN);
	assert_int_equal(answer(&there).status, RUSD_MEMBER_EXISTS);
	assert_int_equal(answer(&there).status, RUSD_MEMBER_NOT_FOUND);
	assert_int_equal(answer(&there).status, RUSD_MEMBER_NOT_LEARNER);
	/*
	 * The second change was checked against the members before the first one.  When it comes to the
	 * leader, it is refused.
	 */
	(void) propose_change(&there, 9, MEMBER_ADD, true, 0);
	(void) propose_change(&there, 8, MEMBER_ADD, true, 0);
	settle(net);
	assert_int_equal(answer(&there).status, RUSD_AGAIN);
	ticks(net, 2);
	index = control(leads).configuration_index;
	assert_true(index != 0);
	for (uint32_t i = 0; i < MEMBERS; i++)
	{
		assert_int_equal(control(&net->nodes[i]).configuration_index, index);
		assert_int_equal(control(&net->nodes[i]).voters_count, MEMBERS);
		assert_true(log_tells_commit(&net->nodes[i], index));
	}
	/* The same through a follower. */
	(void) propose_change(&here, 8, MEMBER_ADD, true, index);
	(void) propose_change(&here, 9, MEMBER_PROMOTE, false, index);
	settle(net);
	assert_int_equal(answer(&here).status, RUSD_TOO_MANY_LEARNERS);
	assert_int_equal(answer(&here).status, RUSD_LEARNER_NOT_READY);
	(void) propose_change(&here, 9, MEMBER_REMOVE, false, index);
	settle(net);
	ticks(net, 2);
	assert_int_equal(answer(&here).sequence, 0);
	assert_true(control(follows).configuration_index > index);
	/* The leader is to be removed: it hands over at once, and the next one removes it. */
	index = control(leads).configuration_index;
	(void) propose_change(&there, leads->id, MEMBER_REMOVE, false, index);
	settle(net);
	assert_ptr_not_equal(leader(net), leads);
	assert_int_equal(answer(&there).status, RUSD_AGAIN);
	(void) propose_change(&there, leads->id, MEMBER_REMOVE, false, index);
	ticks(net, 40);
	assert_ptr_not_equal(leader(net), leads);
	assert_int_equal(control(leader(net)).voters_count, MEMBERS - 1);
	end_net(net);
}

/*
 * The disk of a follower stands still until its WAL buffers are full.  Entries wait, but votes and
 * heartbeats do not.
 */
static void
a_full_log_leaves_entries_where_they_are(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Node *follows = follower(net);
	Backend backend = begin_backend(leads);
	uint64_t limit = follows->shm->layout.wal_buffer_bytes;
	uint64_t sequence = 0;

	(void) state;
	/* One segment is enough, because nothing in the WAL buffers is overwritten here. */
	atomic_store(&follows->shm->segments->ready_end, 0);
	for (int i = 0; i < 20; i++)
	{
		follows->paused = true;
		sequence = propose(&backend, 8000);
		settle(net);
		follows->paused = false;
		{
			uint64_t sleep_ns;

			assert_int_equal(consensus_step(follows->consensus, &sleep_ns), RUSD_OK);
		}
	}
	assert_true(net->put_back > 0);
	assert_true(atomic_load(&follows->shm->positions->appended) < limit);
	assert_int_equal(times_applied(leads, &backend, sequence), 1);
	assert_int_equal(times_applied(follows, &backend, sequence), 0);
	assert_int_equal(control(follows).leader_id, leads->id);
	ticks(net, 3);
	assert_int_equal(times_applied(follows, &backend, sequence), 1);
	check_same(net);
	end_net(net);
}

/*
 * A member is cut off, while the others remove the log that it lacks.  It gets their state, and
 * goes on behind it.
 */
static void
a_state_takes_the_place_of_the_log(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	Node *follows = follower(net);
	Backend there = begin_backend(leads);
	Backend here = begin_backend(follows);
	uint64_t open, sequence = 0;
	Reply reply;

	(void) state;
	follows->installs = false;
	/*
	 * This proposal is part of the state that the member will get, so its own applier never sees
	 * the entry.
	 */
	open = propose(&here, 10);
	net->cut[leads - net->nodes][follows - net->nodes] = true;
	settle(net);
	assert_int_equal(times_applied(leads, &here, open), 1);
	for (int i = 0; i < 20; i++)
		(void) propose(&there, 100);
	settle(net);
	atomic_store(&leads->shm->segments->compacted, control(leads).commit_index);
	net->cut[leads - net->nodes][follows - net->nodes] = false;
	lose_all(follows);
	ticks(net, 5);
	assert_int_equal(follows->wanted_from, leads->id);
	assert_true(follows->wanted_index <= control(leads).commit_index);
	/*
	 * raft has told the applier to install the state, and waits.  Meanwhile it appends nothing, but
	 * follows and votes.
	 */
	follows->fetched = leads;
	sequence = propose(&there, 100);
	ticks(net, 15);
	assert_int_equal(control(follows).leader_id, leads->id);
	assert_true(control(follows).last_index < control(leads).last_index - 20);
	assert_int_equal(answer(&here).sequence, 0);
	follows->installs = true;
	leads->sent_to = follows->id;
	settle(net);
	assert_true(follows->installed != 0);
	ticks(net, 5);
	assert_int_equal(control(follows).last_index, control(leads).last_index);
	assert_int_equal(times_applied(follows, &there, sequence), 1);
	assert_int_equal(times_applied(follows, &here, open), 0);
	/* Nobody here knows what became of the open proposal.  Its backend is told so. */
	ticks(net, 25);
	reply = answer(&here);
	assert_int_equal(reply.sequence, open);
	assert_int_equal(reply.status, RUSD_TIMEOUT_CONNECTION_LOST);
	sequence = propose(&here, 10);
	settle(net);
	assert_int_equal(times_applied(follows, &here, sequence), 1);
	/* A state that is not needed any more is not installed. */
	follows->installed = 0;
	follows->fetched = leads;
	ticks(net, 3);
	assert_int_equal(follows->installed, 0);
	end_net(net);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_stalled_follower_delays_one_read_briefly),
		cmocka_unit_test(three_elect_one_and_hold_the_same),
		cmocka_unit_test(a_leader_commits_without_its_own_disk),
		cmocka_unit_test(nothing_is_acknowledged_before_it_is_flushed),
		cmocka_unit_test(reads_are_confirmed_by_a_majority),
		cmocka_unit_test(an_answer_belongs_to_its_question),
		cmocka_unit_test(reads_finish_despite_slow_round_trips),
		cmocka_unit_test(a_read_index_has_what_a_flush_has_committed_meanwhile),
		cmocka_unit_test(members_change_one_by_one),
		cmocka_unit_test(a_full_log_leaves_entries_where_they_are),
		cmocka_unit_test(a_state_takes_the_place_of_the_log),
	};

	alarm(120);
	return cmocka_run_group_tests(tests, NULL, NULL);
}

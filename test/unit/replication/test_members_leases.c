/*
 * test_members_leases.c
 *	  Several members of a cluster: the time of leases, which the leader counts.
 *
 * test/unit/replication/test_members_leases.c
 */
#include "rusd.h"

#include <unistd.h>

#include "../../../src/backend/replication/consensus/consensus_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/members_fixture.h"
#include "base/ipc/area.h"
#include "base/ipc/leases.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"

#define TTL 5
#define SECOND 10 /* ticks */
/*
 * How late a lease may end, in ticks.  The leader looks each half second and asks for a
 * confirmation.  Each step may wait for one tick more.
 */
#define LATE 8

/* All members know leases. */
static Net *
begin_new(void)
{
	Net *net = begin_ready();

	for (uint32_t i = 0; i < MEMBERS; i++)
	{
		net->level[i] = RUSD_LEVEL;
		atomic_store(&net->nodes[i].shm->root->level, RUSD_LEVEL);
	}
	return net;
}

static void
grant(Net *net, Backend *backend, int64_t id, int64_t ttl)
{
	struct
	{
		EntryHeader header;
		EntryLeaseGrant grant;
	} entry = {.grant = {.id = id, .ttl = ttl, .granted = ttl}};
	LeaseState lease;
	uint32_t place;

	(void) put_into_ring(backend, ENTRY_LEASE_GRANT, (uint8_t *) &entry, sizeof(entry));
	settle(net);
	ticks(net, 1);
	assert_int_equal(leases_find(backend->node->shm, id, &place, &lease), RUSD_OK);
}

static bool
is_there(const Node *node, int64_t id)
{
	LeaseState lease;
	uint32_t place;

	return leases_find(node->shm, id, &place, &lease) == RUSD_OK;
}

static Reply
ask(Net *net, Backend *backend, QuestionKind kind, int64_t id)
{
	uint64_t sequence = question_put(&backend->writer, kind, (uint64_t) id);
	Reply reply;

	settle(net);
	reply = answer(backend);
	assert_true(reply.sequence == sequence || reply.sequence == 0);
	return reply;
}

static void
renew(Net *net, Backend *backend, int64_t id, int64_t ttl)
{
	Reply reply = ask(net, backend, QUESTION_KEEP_ALIVE, id);

	assert_true(reply.sequence != 0);
	assert_int_equal(reply.status, RUSD_OK);
	assert_int_equal(reply.lease.granted, ttl);
}

static void
lead(Net *net, const Node *node)
{
	Backend backend;

	if (leader(net) == node)
		return;
	backend = begin_backend(leader(net));
	(void) question_put(&backend.writer, QUESTION_TRANSFER, node->id);
	ticks(net, 2);
	assert_ptr_equal(leader(net), node);
}

/* Checks that the lease lives for this many ticks, and is gone soon after. */
static void
lives_for(Net *net, const Node *node, int64_t id, int count)
{
	for (int i = 0; i < count; i++)
	{
		assert_true(is_there(node, id));
		ticks(net, 1);
	}
	for (int i = 0; i < LATE && is_there(node, id); i++)
		ticks(net, 1);
	assert_false(is_there(node, id));
}

/* [consensus-14] */
static void
a_lease_lives_while_it_is_renewed(void **state)
{
	Net *net = begin_new();
	Backend near = begin_backend(leader(net)), far = begin_backend(follower(net));

	(void) state;
	grant(net, &near, 7, TTL);
	grant(net, &near, 8, TTL);
	for (int i = 0; i < 4; i++)
	{
		ticks(net, 4 * SECOND);
		renew(net, i % 2 == 0 ? &near : &far, 7, TTL);
	}
	assert_false(is_there(far.node, 8));
	lives_for(net, near.node, 7, TTL * SECOND - 1);
	ticks(net, 2);
	check_same(net);
	end_net(net);
}

static void
what_is_left_is_told_and_not_renewed(void **state)
{
	Net *net = begin_new();
	Backend near = begin_backend(leader(net)), far = begin_backend(follower(net));
	Reply reply;

	(void) state;
	grant(net, &far, -7, TTL);
	ticks(net, 2 * SECOND);
	reply = ask(net, &far, QUESTION_TIME_TO_LIVE, -7);
	assert_int_equal(reply.lease.granted, TTL);
	assert_int_equal(reply.lease.remaining, TTL - 3);
	assert_true(reply.lease.index != 0);
	reply = ask(net, &near, QUESTION_TIME_TO_LIVE, -7);
	assert_int_equal(reply.lease.remaining, TTL - 3);
	lives_for(net, far.node, -7, (TTL - 2) * SECOND - 2);
	end_net(net);
}

/*
 * [consensus-15] The grant may still be on its way through the log.  So a member says that there
 * is no such lease only after it has applied everything that was committed.
 */
static void
no_such_lease_is_said_of_what_is_applied(void **state)
{
	Net *net = begin_new();
	Backend near = begin_backend(leader(net)), far = begin_backend(follower(net));
	struct
	{
		EntryHeader header;
		EntryLeaseGrant grant;
	} entry = {.grant = {.id = 7, .ttl = TTL, .granted = TTL}};
	Reply reply = ask(net, &near, QUESTION_KEEP_ALIVE, 7);

	(void) state;
	assert_int_equal(reply.status, RUSD_OK);
	assert_int_equal(reply.lease.granted, 0);
	reply = ask(net, &far, QUESTION_TIME_TO_LIVE, 7);
	assert_true(reply.sequence != 0);
	assert_int_equal(reply.lease.granted, 0);

	near.node->applier_stands = true;
	(void) put_into_ring(&far, ENTRY_LEASE_GRANT, (uint8_t *) &entry, sizeof(entry));
	settle(net);
	reply = ask(net, &near, QUESTION_KEEP_ALIVE, 7);
	assert_int_equal(reply.sequence, 0);
	near.node->applier_stands = false;
	settle(net);
	reply = answer(&near);
	assert_true(reply.sequence != 0);
	assert_int_equal(reply.lease.granted, TTL);
	end_net(net);
}

/* LEASE-34 */
static void
a_renewal_that_comes_too_late_waits_for_the_end(void **state)
{
	Net *net = begin_new();
	Backend near = begin_backend(leader(net));
	RootState root;
	Reply reply;

	(void) state;
	grant(net, &near, 7, TTL);
	near.node->alarms = 2; /* the alarm CORRUPT: no lease runs out */
	ticks(net, (TTL + 1) * SECOND);
	shm_root_read(near.node->shm, &root);
	assert_true(is_there(near.node, 7));
	reply = ask(net, &near, QUESTION_KEEP_ALIVE, 7);
	assert_int_equal(reply.sequence, 0);
	/* The backend is told to ask again, because nothing waits in raft for long. */
	ticks(net, ELECTION);
	assert_int_equal(answer(&near).status, RUSD_AGAIN);
	assert_true(ask(net, &near, QUESTION_TIME_TO_LIVE, 7).lease.remaining < 0);
	near.node->alarms = 0;
	reply = ask(net, &near, QUESTION_KEEP_ALIVE, 7);
	for (int i = 0; i < LATE && reply.sequence == 0; i++)
	{
		ticks(net, 1);
		reply = answer(&near);
	}
	assert_int_equal(reply.status, RUSD_OK);
	assert_int_equal(reply.lease.granted, 0);
	assert_false(is_there(near.node, 7));
	end_net(net);
}

/* [consensus-14] A renewal counts from the time when it arrived, not from when raft has read it. */
/*
 * Raft stands still between the beginning of a turn and a renewal.  Another member may lead by now,
 * so this one asks a quorum first.
 */
static void
a_standstill_within_a_turn_renews_nothing(void **state)
{
	Net *net = begin_new();
	Backend near = begin_backend(leader(net));
	Reply reply;

	(void) state;
	grant(net, &near, 7, TTL);
	renew(net, &near, 7, TTL);
	net->standstill_ns = 1000 * MS;
	reply = ask(net, &near, QUESTION_KEEP_ALIVE, 7);
	assert_int_equal(reply.sequence, 0);
	net->standstill_ns = 0;
	for (int i = 0; i < ELECTION && reply.sequence == 0; i++)
	{
		ticks(net, 1);
		reply = answer(&near);
	}
	assert_int_equal(reply.lease.granted, TTL);
	end_net(net);
}

static void
a_pause_lets_nothing_run_out(void **state)
{
	Net *net = begin_new();
	Backend near = begin_backend(leader(net));
	Reply reply;

	(void) state;
	grant(net, &near, 7, TTL);
	grant(net, &near, 8, TTL);
	ticks(net, (TTL - 1) * SECOND);
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].paused = true;
	ticks(net, SECOND / 2);
	(void) question_put(&near.writer, QUESTION_KEEP_ALIVE, 7);
	ticks(net, 10 * TTL * SECOND);
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].paused = false;
	settle(net);
	assert_true(is_there(near.node, 8));
	/* All members stood still, and one of them leads again. */
	ticks(net, 3 * ELECTION);
	assert_true(is_there(leader(net), 7));
	reply = answer(&near);
	assert_true(reply.sequence != 0);
	end_net(net);
}

/*
 * A leader is stopped for longer than a lease lives.  Meanwhile the lease was renewed at the next
 * leader.
 */
static void
a_deposed_leader_revokes_nothing(void **state)
{
	Net *net = begin_new();
	Node *first = leader(net);
	Backend near = begin_backend(first), other;
	uint32_t revokes = 0;

	(void) state;
	grant(net, &near, 7, TTL);
	ticks(net, TTL * SECOND - 5);
	first->paused = true;
	ticks(net, 4 * ELECTION);
	other = begin_backend(leader(net));
	assert_ptr_not_equal(other.node, first);
	for (int i = 0; i < 4; i++)
	{
		renew(net, &other, 7, TTL);
		ticks(net, 2 * SECOND);
	}
	isolate(net, first, true);
	first->paused = false;
	ticks(net, SECOND);
	isolate(net, first, false);
	ticks(net, SECOND);
	assert_true(is_there(other.node, 7));
	for (uint32_t i = 0; i < other.node->seen_count; i++)
		revokes += other.node->seen[i].header.kind == ENTRY_LEASE_REVOKE;
	assert_int_equal(revokes, 0);
	end_net(net);
}

/*
 * [consensus-14] A leader finds that a lease has run out.  Before a majority has confirmed that it
 * leads, another one is elected.  Later it leads again, and must not use the old finding.
 */
static void
what_was_decided_before_another_led_is_void(void **state)
{
	Net *net = begin_new();
	Node *first = leader(net), *second = follower(net);
	Backend near = begin_backend(first), other = begin_backend(second);

	(void) state;
	grant(net, &near, 7, TTL);
	ticks(net, TTL * SECOND - 4);
	isolate(net, first, true);
	ticks(net, 8);
	assert_true(is_there(first, 7));
	assert_int_equal(control(first).role, ROLE_LEADER);
	ticks(net, 3 * ELECTION);
	assert_ptr_not_equal(leader(net), first);
	isolate(net, first, false);
	ticks(net, ELECTION);
	lead(net, second);
	renew(net, &other, 7, TTL);
	lead(net, first);
	ticks(net, 2 * SECOND);
	assert_true(is_there(first, 7));
	end_net(net);
}

/* LEASE-25: a new leader gives each lease its full time and an election timeout more. */
static void
a_new_leader_gives_all_of_it_and_an_election_timeout(void **state)
{
	Net *net = begin_new();
	Node *first = leader(net);
	Backend near = begin_backend(first), other;
	Reply reply;

	(void) state;
	grant(net, &near, 7, TTL);
	ticks(net, 4 * SECOND);
	other = begin_backend(follower(net));
	(void) question_put(&near.writer, QUESTION_TRANSFER, other.node->id);
	ticks(net, 2);
	assert_ptr_equal(leader(net), other.node);
	assert_int_equal(answer(&near).status, RUSD_OK);
	reply = ask(net, &near, QUESTION_TIME_TO_LIVE, 7);
	assert_int_equal(reply.lease.remaining, TTL);
	lives_for(net, other.node, 7, TTL * SECOND + ELECTION - 2);
	end_net(net);
}

/* Adds leases as if the entry at this index had granted them. */
static void
put_many(const Net *net, int64_t count, uint64_t granted_at)
{
	for (int64_t id = 1; id <= count; id++)
		for (uint32_t i = 0; i < MEMBERS; i++)
			leases_put(net->nodes[i].shm, &(LeaseState){.id = id,
														.ttl = TTL,
														.granted_at = granted_at,
														.applied_ns = net->now_ns});
}

/* Like a backend, repeats the request when raft says so.  Returns how many ticks it has taken. */
static int
renew_slowly(Net *net, Backend *backend, int64_t id)
{
	Reply reply = ask(net, backend, QUESTION_KEEP_ALIVE, id);
	int count = 0;

	while (reply.status == RUSD_AGAIN)
	{
		assert_true(++count < TTL * SECOND);
		ticks(net, 1);
		reply = reply.sequence == 0 ? answer(backend) : ask(net, backend, QUESTION_KEEP_ALIVE, id);
	}
	assert_int_equal(reply.status, RUSD_OK);
	assert_int_equal(reply.lease.granted, TTL);
	return count;
}

/* Overloaded members respond late but steadily, so the leader stays and could revoke leases. */
static void
renewals_finish_despite_slow_round_trips(void **state)
{
	(void) state;
	for (uint64_t way = 0; way < 4; way++)
	{
		Net *net = begin_new();
		Backend backend = begin_backend(way % 2 == 0 ? leader(net) : follower(net));
		uint64_t term = control(leader(net)).term;

		slow_down(net, (way < 2 ? 300 : 600) * MS);
		put_many(net, 2, 1000000);
		for (int passed = 0; passed < 3 * TTL * SECOND; passed += SECOND)
		{
			passed += renew_slowly(net, &backend, 1);
			ticks(net, SECOND);
		}
		assert_true(is_there(leader(net), 1));
		assert_false(is_there(leader(net), 2));
		assert_int_equal(control(leader(net)).term, term);
		end_net(net);
	}
}

/* [consensus-14] The lease would expire while a quorum confirms the leader. */
static void
a_renewal_counts_from_its_arrival(void **state)
{
	Net *net = begin_new();
	Backend near = begin_backend(leader(net));

	(void) state;
	slow_down(net, 200 * MS);
	put_many(net, 1, 1000000);
	ticks(net, TTL * SECOND - 2);
	assert_true(renew_slowly(net, &near, 1) > 2);
	end_net(net);
}

/* The backend hears nothing meanwhile, but in the end it gets to check its deadline. */
static void
a_lost_renewal_is_sent_again(void **state)
{
	Net *net = begin_new();
	Node *leads = leader(net);
	Backend far = begin_backend(follower(net));
	Reply reply;

	(void) state;
	grant(net, &far, 7, TTL);
	leads->paused = true;
	assert_int_equal(ask(net, &far, QUESTION_KEEP_ALIVE, 7).sequence, 0);
	lose_all(leads);
	leads->paused = false;
	ticks(net, ELECTION / 2);
	assert_int_equal(answer(&far).lease.granted, TTL);

	net->cut[far.node - net->nodes][leads - net->nodes] = true;
	assert_int_equal(ask(net, &far, QUESTION_KEEP_ALIVE, 7).sequence, 0);
	ticks(net, 4 * ELECTION);
	reply = answer(&far);
	assert_true(reply.sequence != 0 && reply.status == RUSD_AGAIN);
	end_net(net);
}

/* LEASE-23 */
static void
many_run_out_in_portions(void **state)
{
	Net *net = begin_new();
	Backend near = begin_backend(leader(net));
	uint64_t before;

	(void) state;
	put_many(net, 1200, 1000000);
	ticks(net, TTL * SECOND - 1);
	assert_int_equal(leases_count(near.node->shm), 1200);
	before = near.node->consensus->raft.last_index;
	near.node->applier_stands = true;
	ticks(net, LATE);
	assert_int_equal(near.node->consensus->raft.last_index, before + 500);
	/* The last ones may be somebody else's, so they follow without a pause. */
	near.node->applier_stands = false;
	settle(net);
	assert_int_equal(leases_count(near.node->shm), 0);
	end_net(net);
}

/* A client's write stands behind no more than these.  The next ones follow without a pause. */
static void
few_keys_are_deleted_at_once(void **state)
{
	Net *net = begin_new();
	Node *node = leader(net);
	uint64_t before = node->consensus->raft.last_index;

	(void) state;
	for (int64_t id = 1; id <= 20; id++)
		for (uint32_t i = 0; i < MEMBERS; i++)
			leases_put(net->nodes[i].shm, &(LeaseState){.id = id,
														.ttl = TTL,
														.granted_at = 1000000,
														.applied_ns = net->now_ns,
														.keys = 500});
	ticks(net, TTL * SECOND - 1);
	node->applier_stands = true;
	ticks(net, LATE);
	assert_int_equal(node->consensus->raft.last_index, before + 4);
	assert_int_equal(atomic_load(&node->shm->areas[PROC_RAFT]->applied_wanted), before + 4);
	node->applier_stands = false;
	settle(net);
	assert_int_equal(leases_count(node->shm), 0);
	end_net(net);
}

/* The disk has room for one revocation at a time.  The next one does not wait for the next search. */
static void
leases_end_on_a_tight_disk(void **state)
{
	Net *net = begin_new();
	Node *node = leader(net);
	const Consensus *c = node->consensus;
	uint64_t before = c->raft.last_index;
	uint64_t all = node->shm->layout.frame_count;

	(void) state;
	for (int64_t id = 1; id <= 20; id++)
		for (uint32_t i = 0; i < MEMBERS; i++)
			leases_put(net->nodes[i].shm,
					   &(LeaseState){
						   .id = id, .ttl = TTL, .granted_at = 1000000, .applied_ns = net->now_ns});
	ticks(net, TTL * SECOND - 1);
	atomic_store(&node->shm->requests->data_most, all - Min(c->pages.free, all) + 129);
	node->applier_stands = true;
	ticks(net, LATE);
	assert_int_equal(c->raft.last_index, before + 1);
	node->applier_stands = false;
	settle(net);
	assert_int_equal(leases_count(node->shm), 0);
	end_net(net);
}

static void
a_large_table_is_searched_in_several_turns(void **state)
{
	Net *net = begin_new();
	Node *node = leader(net);
	uint64_t sleep_ns;

	(void) state;
	for (int64_t id = 1; id <= 40000; id++)
		leases_put(node->shm, &(LeaseState){.id = id,
											.ttl = id < 40000 ? 1000 : TTL,
											.granted_at = 1000000,
											.applied_ns = net->now_ns});
	node->consensus->lessor.over_looked_ns = 0;
	(void) consensus_step(node->consensus, &sleep_ns);
	assert_in_range(node->consensus->lessor.search.place, 1, 20000);
	assert_int_equal(sleep_ns, 0);
	lives_for(net, node, 40000, TTL * SECOND - 1);
	assert_int_equal(leases_count(node->shm), 39999);
	end_net(net);
}

/*
 * The revocations of a leader reach nobody, and the next leader's entries take their place in the log.
 * When the first one leads again, it must not wait until the log is as long as it was.
 */
static void
revocations_that_were_lost_hold_up_no_others(void **state)
{
	Net *net = begin_new();
	Node *first = leader(net);

	(void) state;
	put_many(net, 100, 1);
	ticks(net, TTL * SECOND);
	net->lose_entries = true;
	ticks(net, ELECTION + LATE);
	isolate(net, first, true);
	net->lose_entries = false;
	ticks(net, 3 * ELECTION);
	assert_ptr_not_equal(leader(net), first);
	isolate(net, first, false);
	ticks(net, ELECTION);
	lead(net, first);
	assert_int_equal(leases_count(first->shm), 100);
	ticks(net, TTL * SECOND + ELECTION + LATE);
	assert_int_equal(leases_count(first->shm), 0);
	end_net(net);
}

/* LEASE-26: a member that takes over leases gives them time. */
static void
what_is_taken_over_does_not_run_out_at_once(void **state)
{
	Net *net = begin_new();
	const Node *next = follower(net);
	const uint32_t count = 2000;

	(void) state;
	put_many(net, count, 1);
	lead(net, next);
	ticks(net, TTL * SECOND + ELECTION - 3);
	for (uint32_t second = 0; second < 4; second++)
	{
		assert_true(count - leases_count(next->shm) <= second * 750);
		ticks(net, SECOND);
	}
	assert_int_equal(leases_count(next->shm), 0);
	end_net(net);
}

/* LEASE-60, LEASE-61 */
static void
what_long_leases_have_left_outlasts_a_leader(void **state)
{
	Net *net = begin_new();
	Node *first = leader(net), *second = follower(net);
	Backend near = begin_backend(first), far = begin_backend(second);
	Reply reply;

	(void) state;
	grant(net, &near, 7, 1000);
	grant(net, &near, 8, 1000);
	grant(net, &near, 9, 500);
	ticks(net, 400 * SECOND);
	reply = ask(net, &near, QUESTION_KEEP_ALIVE, 8);
	if (reply.sequence == 0)
	{
		ticks(net, 1);
		reply = answer(&near);
	}
	assert_int_equal(reply.lease.granted, 1000);
	lead(net, second);
	reply = ask(net, &far, QUESTION_TIME_TO_LIVE, 7);
	assert_in_range(reply.lease.remaining, 600, 700);
	reply = ask(net, &far, QUESTION_TIME_TO_LIVE, 8);
	assert_int_equal(reply.lease.remaining, 1000);
	reply = ask(net, &far, QUESTION_TIME_TO_LIVE, 9);
	assert_in_range(reply.lease.remaining, 100, 200);
	end_net(net);
}

/*
 * The entry with a lease's remaining time is on its way through the log, and the lease is renewed.
 * The next leader must not go by the old value.
 */
static void
a_renewal_is_not_overtaken_by_what_was_left(void **state)
{
	Net *net = begin_new();
	Node *first = leader(net), *second = follower(net);
	Backend near = begin_backend(first), far = begin_backend(second);
	uint64_t seen;
	Reply reply;

	(void) state;
	grant(net, &near, 7, 1000);
	ticks(net, 290 * SECOND);
	first->applier_stands = true;
	seen = first->shm->positions->flushed;
	for (int i = 0; i < 70 * SECOND && first->shm->positions->flushed == seen; i++)
		ticks(net, 1);
	assert_true(first->shm->positions->flushed != seen);
	reply = ask(net, &near, QUESTION_KEEP_ALIVE, 7);
	first->applier_stands = false;
	for (int i = 0; i < SECOND && reply.sequence == 0; i++)
	{
		ticks(net, 1);
		reply = answer(&near);
	}
	assert_int_equal(reply.lease.granted, 1000);
	ticks(net, 1);
	lead(net, second);
	reply = ask(net, &far, QUESTION_TIME_TO_LIVE, 7);
	assert_int_equal(reply.lease.remaining, 1000);
	end_net(net);
}

/* [consensus-14] A renewal counts although the entry that clears the checkpoint is not applied. */
static void
a_checkpoint_does_not_delay_a_renewal(void **state)
{
	Net *net = begin_new();
	Node *first = leader(net);
	Backend near = begin_backend(first), other = begin_backend(first);

	(void) state;
	grant(net, &near, 7, 400);
	ticks(net, 390 * SECOND);
	first->applier_stands = true;
	assert_int_equal(ask(net, &near, QUESTION_KEEP_ALIVE, 7).sequence, 0);
	ticks(net, SECOND);
	first->applier_stands = false;
	ticks(net, 20 * SECOND);
	assert_in_range(ask(net, &other, QUESTION_TIME_TO_LIVE, 7).lease.remaining, 370, 400);
	end_net(net);
}

/* The time of the turn is that of the clock: raft does not stand still. */
typedef struct TurnClock
{
	ClockOps ops;
	const Consensus *consensus;
} TurnClock;

static uint64_t
time_of_turn(const ClockOps *self)
{
	return ((const TurnClock *) (const void *) self)->consensus->now_ns;
}

/*
 * If members are far apart or busy, the confirmation of a majority is old when it comes.  The
 * leader still renews leases by it.
 */
static void
a_quorum_may_take_its_time(void **state)
{
	Consensus *c = calloc(1, sizeof(*c));
	TurnClock clock = {.ops = {.monotonic_ns = time_of_turn}, .consensus = c};
	RaftUpdate update = {.read_count = 1, .reads = {{.read_id = 7, .index = 1}}};

	(void) state;
	assert_non_null(c);
	c->options = (ConsensusOptions){.heartbeat_ns = 100 * MS, .clock = &clock.ops};
	c->election_ns = 1000 * MS;
	c->now_ns = 5000 * MS;
	assert_false(confirm_is_fresh(c, 0));
	assert_true(confirm_is_due(c));
	confirm_begun(c, 7);
	c->now_ns += 500 * MS;
	confirm_take(c, &update);
	assert_true(confirm_is_fresh(c, 0));
	/* After that another member may lead, which gives leases only an election timeout more. */
	c->now_ns += 500 * MS;
	assert_false(confirm_is_fresh(c, 0));
	/* It stays valid for the requests that preceded its round, and only for those. */
	assert_true(confirm_is_fresh(c, 1));
	assert_false(confirm_is_fresh(c, 2));
	free(c);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_lease_lives_while_it_is_renewed),
		cmocka_unit_test(what_is_left_is_told_and_not_renewed),
		cmocka_unit_test(no_such_lease_is_said_of_what_is_applied),
		cmocka_unit_test(a_renewal_that_comes_too_late_waits_for_the_end),
		cmocka_unit_test(a_standstill_within_a_turn_renews_nothing),
		cmocka_unit_test(renewals_finish_despite_slow_round_trips),
		cmocka_unit_test(a_renewal_counts_from_its_arrival),
		cmocka_unit_test(a_lost_renewal_is_sent_again),
		cmocka_unit_test(a_pause_lets_nothing_run_out),
		cmocka_unit_test(a_deposed_leader_revokes_nothing),
		cmocka_unit_test(what_was_decided_before_another_led_is_void),
		cmocka_unit_test(a_new_leader_gives_all_of_it_and_an_election_timeout),
		cmocka_unit_test(many_run_out_in_portions),
		cmocka_unit_test(few_keys_are_deleted_at_once),
		cmocka_unit_test(leases_end_on_a_tight_disk),
		cmocka_unit_test(a_large_table_is_searched_in_several_turns),
		cmocka_unit_test(revocations_that_were_lost_hold_up_no_others),
		cmocka_unit_test(what_is_taken_over_does_not_run_out_at_once),
		cmocka_unit_test(what_long_leases_have_left_outlasts_a_leader),
		cmocka_unit_test(a_renewal_is_not_overtaken_by_what_was_left),
		cmocka_unit_test(a_checkpoint_does_not_delay_a_renewal),
		cmocka_unit_test(a_quorum_may_take_its_time),
	};

	alarm(60);
	return cmocka_run_group_tests(tests, NULL, NULL);
}

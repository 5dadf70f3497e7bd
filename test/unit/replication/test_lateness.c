/*
 * test_lateness.c
 *	  Which commits a member marks as late, given the messages that it receives.
 *
 * test/unit/replication/test_lateness.c
 */
#include "rusd.h"

#include "../../../src/backend/replication/consensus/consensus_int.h"
#include "../fixtures/cmocka_all.h"
#include "base/ipc/timeline.h"

#define MS UINT64_C(1000000)
#define PEER 2

static int
set_up(void **state)
{
	Consensus *c = calloc(1, sizeof(*c));

	assert_non_null(c);
	c->shm = calloc(1, sizeof(*c->shm));
	assert_non_null(c->shm);
	c->shm->timeline = aligned_alloc(alignof(Timeline), sizeof(Timeline));
	assert_non_null(c->shm->timeline);
	atomic_store(&c->shm->timeline->late_index, 0);
	atomic_store(&c->shm->timeline->late_after_ns, 0);
	c->options.heartbeat_ns = 100 * MS;
	c->now_ns = 5000 * MS;
	c->raft.role = ROLE_FOLLOWER;
	c->raft.leader_id = PEER;
	*state = c;
	return 0;
}

static int
tear_down(void **state)
{
	Consensus *c = *state;

	free(c->shm->timeline);
	free(c->shm);
	free(c);
	return 0;
}

/* After `ms`, a message names the commit index `theirs`, and this member commits `own`. */
static uint64_t
receive(Consensus *c, uint64_t ms, uint64_t theirs, uint64_t own)
{
	RaftMessage message = {.kind =
							   c->raft.role == ROLE_LEADER ? MESSAGE_APPEND_ANSWER : MESSAGE_APPEND,
						   .from = PEER,
						   .commit_index = theirs};

	c->now_ns += ms * MS;
	c->raft.applied_index = c->raft.commit_index;
	c->raft.commit_index = own;
	lateness_step(c, &(RaftEvent){.kind = RAFT_RECEIVE, .message = &message}, c->raft.role);
	return atomic_load(&c->shm->timeline->late_index);
}

static void
catch_up_is_late(void **state)
{
	Consensus *c = *state;

	assert_int_equal(receive(c, 0, 100, 50), 50);
	assert_int_equal(receive(c, 100, 101, 101), 101);
	assert_int_equal(atomic_load(&c->shm->timeline->late_after_ns), 0);
	for (uint64_t index = 102; index < 150; index++)
		assert_int_equal(receive(c, 100, index + 1, index), 101);
}

static void
slow_follower_is_late(void **state)
{
	Consensus *c = *state;

	(void) receive(c, 0, 1, 1);
	for (uint64_t index = 2; index < 13; index++)
		assert_int_equal(receive(c, 100, 1000, index), 1);
	assert_int_equal(receive(c, 100, 1000, 13), 13);
}

static void
buffered_messages_are_late(void **state)
{
	Consensus *c = *state;
	uint64_t cut_ns = c->now_ns;

	(void) receive(c, 0, 1, 1);
	assert_int_equal(receive(c, 60000, 2, 2), 2);
	assert_int_equal(receive(c, 1, 3, 3), 3);
	assert_int_equal(receive(c, 200, 4, 4), 4);
	assert_int_equal(atomic_load(&c->shm->timeline->late_after_ns), cut_ns);
	(void) receive(c, 900, 4, 4);
	assert_int_equal(receive(c, 100, 5, 5), 4);
}

static void
leader_doubts_only_older_entries(void **state)
{
	Consensus *c = *state;

	(void) receive(c, 0, 1, 1);
	c->raft.role = ROLE_LEADER;
	c->raft.last_index = 5;
	lateness_step(c, &(RaftEvent){.kind = RAFT_TICK}, ROLE_CANDIDATE);
	c->raft.last_index = 8;
	assert_int_equal(receive(c, 10, 0, 7), 5);
	/* It was paused. */
	assert_int_equal(receive(c, 60000, 0, 8), 8);
	c->raft.last_index = 9;
	assert_int_equal(receive(c, 10, 0, 9), 8);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(catch_up_is_late),
		TEST(slow_follower_is_late),
		TEST(buffered_messages_are_late),
		TEST(leader_doubts_only_older_entries),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

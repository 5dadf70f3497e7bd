/*
 * test_blackhole.c
 *	  When a leader concludes from its followers' reports that it cannot write with a majority.
 *
 * test/unit/replication/test_blackhole.c
 */
#include "rusd.h"

#include "../../../src/backend/replication/consensus/consensus_int.h"
#include "../fixtures/raft_fixture.h"

#define NEVER (100 * ELECTION)

static uint64_t
receives_nothing(PeerOps *self, uint64_t from)
{
	(void) self;
	(void) from;
	return 0;
}

/* A leader of three, whose first entry no follower has acknowledged. */
static int
set_up(void **state)
{
	static PeerOps peers = {.receiving_ns = receives_nothing};
	static World world;
	Consensus *c = calloc(1, sizeof(*c));

	assert_non_null(c);
	lead_three(&world);
	c->raft = world.raft;
	c->options.peers = &peers;
	c->turn = 1;
	c->index_limit = UINT64_MAX;
	*state = c;
	return 0;
}

static int
tear_down(void **state)
{
	free(*state);
	return 0;
}

static uint32_t
ticks_until_paths_are_tested(Consensus *c)
{
	uint32_t ticks = 0;

	for (; ticks < NEVER && (c->blackhole.flags & HEALTH_TEST_PATHS) == 0; ticks++)
		blackhole_tick(c);
	return ticks;
}

/* Followers that do not ask for entries may be waiting for their disks. */
static void
both_ends_must_agree(void **state)
{
	Consensus *c = *state;

	assert_int_equal(ticks_until_paths_are_tested(c), NEVER);
	c->raft.progress[1].health.flags = c->raft.progress[2].health.flags = HEALTH_STARVED;
	assert_int_equal(ticks_until_paths_are_tested(c), 1);
}

static void
an_unhealthy_follower_is_written_off(void **state)
{
	Consensus *c = *state;

	c->raft.progress[1].health.flags = HEALTH_STARVED;
	c->raft.progress[2].is_ill = true;
	assert_int_equal(ticks_until_paths_are_tested(c), 20 * ELECTION);
}

/* A follower's reports pause whenever it has a new connection, so those of two need not overlap. */
static void
a_report_is_remembered(void **state)
{
	Consensus *c = *state;

	c->raft.progress[1].health.flags = HEALTH_CANNOT_FORWARD;
	for (int i = 0; i < 3 * ELECTION; i++)
		blackhole_tick(c);
	c->raft.progress[1].health.flags = 0;
	c->raft.progress[2].health.flags = HEALTH_CANNOT_FORWARD;
	for (int i = 1; i < 15 * ELECTION; i++)
	{
		blackhole_tick(c);
		assert_int_equal(c->blackhole.flags, HEALTH_TEST_PATHS);
	}
	blackhole_tick(c);
	assert_int_equal(c->blackhole.flags, 0);
}

/* If the leader resigned while its request is in flight, the witness would refuse the successor. */
static void
a_leader_waits_for_the_witness(void **state)
{
	Consensus *c = *state;

	c->raft.configuration.members[2].is_learner = MEMBER_WITNESS;
	c->raft.witness =
		(RaftWitness){.id = B, .place = 2, .votes = true, .has_answered = true, .still_ticks = 1};
	c->raft.progress[1].health.flags = HEALTH_STARVED;
	assert_int_equal(ticks_until_paths_are_tested(c), NEVER);
	c->raft.progress[2].silent_ticks = NEVER;
	assert_int_equal(ticks_until_paths_are_tested(c), 1);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(both_ends_must_agree, set_up, tear_down),
		cmocka_unit_test_setup_teardown(an_unhealthy_follower_is_written_off, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_report_is_remembered, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_leader_waits_for_the_witness, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

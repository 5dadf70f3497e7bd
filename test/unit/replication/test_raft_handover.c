/*
 * test_raft_handover.c
 *	  When a leader gives way, and when it may campaign again [raft-26].
 *
 * test/unit/replication/test_raft_handover.c
 */
#include "rusd.h"

#include "../fixtures/raft_fixture.h"

#define STALL_TIMEOUT (2 * ELECTION)
#define NEVER (100 * ELECTION)

static void
report(World *world, uint64_t from, RaftHealth health)
{
	receive(world, (RaftMessage){.kind = MESSAGE_HEARTBEAT_ANSWER,
								 .from = from,
								 .term = 4,
								 .index = world->raft.last_index,
								 .health = health});
}

/* Entry 12 waits for the leader's disk.  Both followers have flushed up to `flushed_index`. */
static void
stall_leader(World *world, uint64_t flushed_index)
{
	*world = (World){0};
	lead_three(world);
	step(world, PROPOSE);
	step(world, APPENDED(12, 7000));
	acknowledge(world, A, flushed_index);
	acknowledge(world, B, flushed_index);
	step(world, TICK);
}

/* The followers report these flush latencies. */
static uint32_t
ticks_until_transfer(World *world, uint32_t of_a, uint32_t of_b, bool is_wal_full)
{
	uint32_t ticks = 0;

	for (; ticks < NEVER && world->raft.transfer_to == 0; ticks++)
	{
		report(world, A, (RaftHealth){.flush_ticks = of_a});
		report(world, B, (RaftHealth){.flush_ticks = of_b});
		step(world, (RaftEvent){.kind = RAFT_TICK, .is_wal_full = is_wal_full});
		assert_int_equal(world->raft.role, ROLE_LEADER);
	}
	return ticks;
}

static void
an_idle_disk_proves_nothing(void **state)
{
	World world;

	(void) state;
	stall_leader(&world, 11);
	assert_int_equal(ticks_until_transfer(&world, 0, 0, false), NEVER);
	stall_leader(&world, 12);
	assert_int_equal(ticks_until_transfer(&world, 0, 0, false), STALL_TIMEOUT);
}

/* The followers can get no entry with which they could prove their disks. */
static void
a_full_wal_needs_no_proof(void **state)
{
	World world;

	(void) state;
	stall_leader(&world, 11);
	assert_int_equal(ticks_until_transfer(&world, 0, 0, true), STALL_TIMEOUT);
}

static void
a_majority_must_be_eight_times_faster(void **state)
{
	World world;

	(void) state;
	stall_leader(&world, 12);
	assert_int_equal(ticks_until_transfer(&world, 0, 7, false), 8 * 7);
	stall_leader(&world, 12);
	assert_int_equal(ticks_until_transfer(&world, 0, NEVER, false), NEVER);
}

static void
resign(World *world)
{
	*world = (World){0};
	lead_three(world);
	step(world, TICK);
	report(world, A, (RaftHealth){0});
	report(world, B, (RaftHealth){.flags = HEALTH_PATHS_WORK});
	step(world, (RaftEvent){.kind = RAFT_RESIGN});
	assert_int_equal(world->raft.role, ROLE_FOLLOWER);
	assert_non_null(said(world, MESSAGE_TIMEOUT_NOW, B));
}

static uint32_t
ticks_until_campaign(World *world)
{
	uint32_t ticks = 0;

	for (; ticks < NEVER && world->raft.role == ROLE_FOLLOWER; ticks++)
		step(world, TICK);
	return ticks;
}

static bool
reports_unhealthy(World *world)
{
	receive(world, (RaftMessage){.kind = MESSAGE_HEARTBEAT, .from = B, .term = 5});
	return said(world, MESSAGE_HEARTBEAT_ANSWER, B)->is_ill;
}

/* [raft-33] */
static void
only_a_probe_releases_a_resigned_leader(void **state)
{
	World world;

	(void) state;
	resign(&world);
	for (int i = 0; i < NEVER; i++)
	{
		assert_true(reports_unhealthy(&world));
		step(&world, TICK);
	}
	step(&world, (RaftEvent){.kind = RAFT_TICK, .paths_work = true});
	assert_false(reports_unhealthy(&world));
	assert_in_range(ticks_until_campaign(&world), ELECTION, 2 * ELECTION);
}

/* [raft-33] */
static void
a_resigned_leader_is_the_last_resort(void **state)
{
	World world;

	(void) state;
	resign(&world);
	assert_int_equal(ticks_until_campaign(&world), 40 * ELECTION);
}

static void
a_leader_without_a_majority_steps_down(void **state)
{
	World world = {0};

	(void) state;
	lead_three(&world);
	for (int i = 0; i < 2 * ELECTION; i++)
		step(&world, TICK);
	assert_int_not_equal(world.raft.role, ROLE_LEADER);
}

/* A slow flush extends the candidate's timeout, which a lost request must not use up. */
static void
a_slow_candidate_repeats_its_requests(void **state)
{
	World world = {0};

	(void) state;
	start_three(&world, (HardState){.term = 3}, 10, 3);
	tick_until_it_asks(&world);
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = A, .term = 4});
	step(&world, HARD_STATE_APPENDED(10, 5000));
	for (int i = 0; i < 3 * ELECTION; i++)
		step(&world, TICK);
	step(&world, FLUSHED(5000));
	for (int i = 0; i < 2 * ELECTION; i++)
		step(&world, TICK);
	assert_non_null(said(&world, MESSAGE_VOTE, A));
	assert_int_equal(world.raft.hard_state.term, 4);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_a_probe_releases_a_resigned_leader),
		cmocka_unit_test(a_resigned_leader_is_the_last_resort),
		cmocka_unit_test(an_idle_disk_proves_nothing),
		cmocka_unit_test(a_full_wal_needs_no_proof),
		cmocka_unit_test(a_majority_must_be_eight_times_faster),
		cmocka_unit_test(a_leader_without_a_majority_steps_down),
		cmocka_unit_test(a_slow_candidate_repeats_its_requests),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

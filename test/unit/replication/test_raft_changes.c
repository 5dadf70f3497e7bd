/*
 * test_raft_changes.c
 *	  The consensus core, event by event: members come and go, and a leader hands over.
 *
 * test/unit/replication/test_raft_changes.c
 */
#include "rusd.h"

#include "../fixtures/raft_fixture.h"

/* [raft-7] */
static void
a_change_is_in_use_when_it_is_committed(void **state)
{
	World world = {0};
	RaftEvent add = {.kind = RAFT_PROPOSE,
					 .changes[0] = {.kind = CHANGE_ADD_LEARNER, .member_id = 0x44},
					 .change_count = 1};

	(void) state;
	lead_three(&world);
	/* No entry of this term is committed yet. */
	assert_int_equal(step(&world, add)->propose_status, RUSD_AGAIN);
	acknowledge(&world, A, 11);
	assert_int_equal(step(&world, add)->propose_status, RUSD_OK);
	assert_int_equal(world.update.propose_index, 12);
	assert_int_equal(world.raft.configuration.member_count, 3);
	assert_int_equal(step(&world, add)->propose_status, RUSD_AGAIN);
	step(&world, APPENDED(12, 7000));
	step(&world, FLUSHED(7000));
	acknowledge(&world, B, 12);
	assert_true(world.update.configured);
	assert_int_equal(world.raft.configuration.member_count, 4);
	assert_int_equal(world.raft.configuration.index, 12);
	assert_int_equal(world.raft.voters_count, 3);
	/* It was checked against a configuration that is not in use any more. */
	assert_int_equal(step(&world, add)->propose_status, RUSD_INVALID);
}

/*
 * [raft-3] Behind a change of members another majority may count.  So the walwriter must not publish a
 * commit position behind it by the old majority, or a read index could be too low.
 */
static void
the_ceiling_stops_at_a_change(void **state)
{
	World world = {0};
	RaftEvent add = {.kind = RAFT_PROPOSE,
					 .changes[0] = {.kind = CHANGE_ADD_VOTER, .member_id = 0x44},
					 .change_count = 1};

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	assert_int_equal(step(&world, add)->propose_status, RUSD_OK);
	step(&world, APPENDED(12, 7000));
	step(&world, PROPOSE);
	step(&world, APPENDED(13, 8000));
	acknowledge(&world, A, 13);
	assert_int_equal(world.raft.ceiling, 7000);
	step(&world, FLUSHED(7000));
	assert_int_equal(world.raft.configuration.member_count, 4);
	/* Two of four members are no majority. */
	step(&world, FLUSHED(8000));
	assert_int_equal(world.raft.commit_index, 12);
	assert_int_equal(world.raft.ceiling, 7000);
	acknowledge(&world, B, 13);
	assert_int_equal(world.raft.commit_index, 13);
	assert_int_equal(world.raft.ceiling, 8000);
}

/* [raft-7] The answer of A commits the removal.  B, which is removed, is told all the same. */
static void
who_is_removed_is_told_that_it_is(void **state)
{
	World world = {0};
	RaftEvent remove = {.kind = RAFT_PROPOSE,
						.changes[0] = {.kind = CHANGE_REMOVE, .member_id = B},
						.change_count = 1};
	const RaftMessage *message;

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	acknowledge(&world, B, 11);
	assert_int_equal(step(&world, remove)->propose_status, RUSD_OK);
	step(&world, APPENDED(12, 7000));
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	assert_int_equal(said(&world, MESSAGE_APPEND, B)->commit_index, 11);
	step(&world, FLUSHED(7000));
	acknowledge(&world, A, 12);
	assert_int_equal(world.raft.configuration.member_count, 2);
	message = said(&world, MESSAGE_APPEND, B);
	assert_non_null(message);
	assert_int_equal(message->commit_index, 12);
	assert_int_equal(message->last_index, 12);
	assert_int_equal(message->depends_on, 0);
	step(&world, TICK);
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	assert_null(said(&world, MESSAGE_HEARTBEAT, B));
	assert_null(said(&world, MESSAGE_APPEND, B));
}

/* If A does not take over within an election timeout, this leader commits its own removal. */
static void
a_leader_hands_over_before_it_is_removed(void **state)
{
	static const RaftEvent turn = {.kind = RAFT_TURN};
	World world = {0};
	RaftEvent remove = {.kind = RAFT_PROPOSE, .change_count = 1};

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	remove.changes[0] = (RaftChange){.kind = CHANGE_REMOVE, .member_id = world.raft.member_id};
	assert_int_equal(step(&world, remove)->propose_status, RUSD_AGAIN);
	assert_non_null(said(&world, MESSAGE_TIMEOUT_NOW, A));
	assert_int_equal(step(&world, remove)->propose_status, RUSD_AGAIN);
	for (int i = 0; i < ELECTION; i++)
	{
		receive(&world,
				(RaftMessage){.kind = MESSAGE_HEARTBEAT_ANSWER, .from = A, .term = 4, .index = 11});
		step(&world, TICK);
	}
	assert_int_equal(step(&world, remove)->propose_status, RUSD_OK);
	step(&world, APPENDED(12, 7000));
	step(&world, turn);
	step(&world, FLUSHED(7000));
	acknowledge(&world, A, 12);
	acknowledge(&world, B, 12);
	assert_int_equal(world.raft.role, ROLE_FOLLOWER);
	assert_int_equal(world.raft.configuration.member_count, 2);
}

/*
 * [raft-12] The last other voter is removed while its answer to a round of heartbeats is awaited.  It never
 * comes, so the removal itself has to end the wait.
 */
static void
a_removal_confirms_what_waits_for_the_removed(void **state)
{
	World world = {0};
	RaftEvent remove = {.kind = RAFT_PROPOSE,
						.changes[0] = {.kind = CHANGE_REMOVE, .member_id = B, .judged_at = 0},
						.change_count = 1};
	uint64_t id;

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	step(&world, remove);
	step(&world, APPENDED(12, 7000));
	step(&world, FLUSHED(7000));
	acknowledge(&world, A, 12);
	remove.changes[0].member_id = A;
	remove.changes[0].judged_at = 12;
	assert_int_equal(step(&world, remove)->propose_status, RUSD_OK);
	step(&world, APPENDED(13, 8000));
	id = step(&world, (RaftEvent){.kind = RAFT_CONFIRM})->read_id;
	acknowledge(&world, A, 13);
	assert_int_equal(world.update.read_count, 0);
	step(&world, FLUSHED(8000));
	assert_int_equal(world.raft.voters_count, 1);
	assert_int_equal(world.update.read_count, 1);
	assert_int_equal(world.update.reads[0].read_id, id);
	assert_int_equal(world.update.reads[0].index, 12);
}

/*
 * The answer of B completes its log and commits the removal of A.  Then the other members have new places in
 * the configuration, and B must be told to take over all the same.
 */
static void
a_handover_survives_the_removal_of_another_member(void **state)
{
	World world = {0};
	RaftEvent add = {.kind = RAFT_PROPOSE,
					 .changes[0] = {.kind = CHANGE_ADD_LEARNER, .member_id = 0x44},
					 .change_count = 1};
	RaftEvent remove = {.kind = RAFT_PROPOSE,
						.changes[0] = {.kind = CHANGE_REMOVE, .member_id = A, .judged_at = 12},
						.change_count = 1};

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	step(&world, add);
	step(&world, APPENDED(12, 7000));
	step(&world, FLUSHED(7000));
	acknowledge(&world, B, 12);
	assert_int_equal(step(&world, remove)->propose_status, RUSD_OK);
	step(&world, APPENDED(13, 8000));
	step(&world, FLUSHED(8000));
	step(&world, (RaftEvent){.kind = RAFT_TRANSFER, .member = B});
	assert_null(said(&world, MESSAGE_TIMEOUT_NOW, B));
	acknowledge(&world, B, 13);
	assert_int_equal(world.raft.configuration.member_count, 3);
	assert_non_null(said(&world, MESSAGE_TIMEOUT_NOW, B));
}

/* ---- from two voters to one [raft-29] ---- */

static RaftEvent
removal_of(const World *world, uint64_t member)
{
	return (RaftEvent){.kind = RAFT_PROPOSE,
					   .changes[0] = {.kind = CHANGE_REMOVE,
									  .member_id = member,
									  .judged_at = world->raft.configuration.index},
					   .change_count = 1};
}

/* Entry 12 has removed B, and ends at position 7000. */
static void
lead_two(World *world)
{
	lead_three(world);
	acknowledge(world, A, 11);
	step(world, removal_of(world, B));
	step(world, APPENDED(12, 7000));
	step(world, FLUSHED(7000));
	acknowledge(world, A, 12);
}

static void
the_last_voter_records_the_commit_first(void **state)
{
	World world = {0};

	(void) state;
	lead_two(&world);
	step(&world, removal_of(&world, A));
	step(&world, APPENDED(13, 8000));
	acknowledge(&world, A, 13);
	step(&world, FLUSHED(8000));
	assert_int_equal(world.update.records[0].hard_state.commit_index, 13);
	assert_int_equal(said(&world, MESSAGE_APPEND, A)->depends_on, RAFT_AFTER_TURN);
	step(&world, HARD_STATE_APPENDED(13, 9000));
	assert_int_equal(world.raft.ceiling, 7000);
	assert_int_equal(world.raft.commit_position, 7000);
	step(&world, FLUSHED(9000));
	assert_int_equal(world.raft.commit_position, 9000);
}

static void
an_unhealthy_last_voter_still_leads(void **state)
{
	World world = {0};

	(void) state;
	lead_two(&world);
	step(&world, removal_of(&world, A));
	step(&world, APPENDED(13, 8000));
	step(&world, (RaftEvent){.kind = RAFT_TICK, .is_ill = true});
	assert_int_equal(world.raft.transfer_to, 0);
	receive(&world, (RaftMessage){.kind = MESSAGE_TIMEOUT_NOW, .from = A, .term = 5});
	assert_int_equal(world.raft.role, ROLE_CANDIDATE);
}

static void
one_of_two_voters_never_commits_its_removal(void **state)
{
	World world = {0};
	RaftMessage append = {.kind = MESSAGE_APPEND,
						  .from = A,
						  .term = 5,
						  .index = 12,
						  .log_term = 4,
						  .last_index = 13,
						  .runs = {{13, 5}},
						  .run_count = 1};
	RaftEvent event;

	(void) state;
	lead_two(&world);
	receive(
		&world,
		(RaftMessage){
			.kind = MESSAGE_HEARTBEAT_ANSWER, .from = A, .term = 4, .index = 12, .is_ill = true});
	event = removal_of(&world, ME);
	assert_int_equal(step(&world, event)->propose_status, RUSD_UNHEALTHY);
	/* A leads and appends the removal, but this member wins the next election. */
	event.kind = RAFT_RECEIVE;
	event.message = &append;
	event.changes[0].index = 13;
	step(&world, event);
	receive(&world, (RaftMessage){.kind = MESSAGE_TIMEOUT_NOW, .from = A, .term = 5});
	step(&world, HARD_STATE_APPENDED(13, 8000));
	step(&world, FLUSHED(8000));
	receive(&world, (RaftMessage){.kind = MESSAGE_VOTE_ANSWER, .from = A, .term = 6});
	step(&world, APPENDED(14, 9000));
	step(&world, FLUSHED(9000));
	receive(&world,
			(RaftMessage){.kind = MESSAGE_APPEND_ANSWER, .from = A, .term = 6, .index = 14});
	assert_int_equal(world.raft.commit_index, 12);
	assert_int_equal(world.raft.ceiling, 0);
	step(&world, TICK);
	assert_non_null(said(&world, MESSAGE_TIMEOUT_NOW, A));
}

/* ---- the best target of a handover ---- */

#define GONE_A UINT64_C(2)
#define GONE_B UINT64_C(4)

/* Leads, and A and B have the same log. */
static void
lead_equals(World *world)
{
	lead_three(world);
	acknowledge(world, A, 11);
	acknowledge(world, B, 11);
	assert_int_equal(world->raft.progress[1].id, A);
	assert_int_equal(world->raft.progress[2].id, B);
}

static void
answer_with_log(World *world, uint64_t from, uint64_t last)
{
	receive(world, (RaftMessage){.kind = MESSAGE_HEARTBEAT_ANSWER,
								 .from = from,
								 .term = 4,
								 .index = last,
								 .round = world->raft.round});
}

/* Returns the member that is told to take over, or 0. */
static uint64_t
told_by(World *world, RaftEvent event)
{
	step(world, event);
	assert_true(said(world, MESSAGE_TIMEOUT_NOW, A) == NULL ||
				said(world, MESSAGE_TIMEOUT_NOW, B) == NULL);
	if (said(world, MESSAGE_TIMEOUT_NOW, A) != NULL)
		return A;
	return said(world, MESSAGE_TIMEOUT_NOW, B) != NULL ? B : 0;
}

static void
who_has_just_stopped_does_not_take_over(void **state)
{
	World world = {0};

	(void) state;
	lead_equals(&world);
	assert_int_equal(told_by(&world, (RaftEvent){.kind = RAFT_TRANSFER}), A);
	/* The connections of A have ended. */
	lead_equals(&world);
	assert_int_equal(told_by(&world, (RaftEvent){.kind = RAFT_TRANSFER, .gone = GONE_A}), B);
	/* A is silent, and its connections look open.  Its log is longer than that of B. */
	lead_three(&world);
	acknowledge(&world, A, 11);
	acknowledge(&world, B, 10);
	for (int i = 0; i < 4; i++)
	{
		step(&world, TICK);
		answer_with_log(&world, B, 10);
	}
	assert_int_equal(told_by(&world, (RaftEvent){.kind = RAFT_TRANSFER}), 0);
	assert_int_equal(world.raft.transfer_to, B);
	acknowledge(&world, B, 11);
	assert_non_null(said(&world, MESSAGE_TIMEOUT_NOW, B));
	/* If nobody is better, A is tried all the same. */
	lead_equals(&world);
	assert_int_equal(told_by(&world, (RaftEvent){.kind = RAFT_TRANSFER, .gone = GONE_A | GONE_B}),
					 A);
}

static void
if_one_does_not_take_over_the_next_one_is_told(void **state)
{
	World world = {0};

	(void) state;
	lead_equals(&world);
	assert_int_equal(told_by(&world, (RaftEvent){.kind = RAFT_TRANSFER}), A);
	assert_int_equal(told_by(&world, TICK), 0);
	/* Another reason to hand over changes nothing. */
	assert_int_equal(told_by(&world, (RaftEvent){.kind = RAFT_TRANSFER}), 0);
	assert_int_equal(told_by(&world, TICK), 0);
	assert_int_equal(told_by(&world, TICK), B);
	/* When all were tried, it begins again.  After an election timeout the leader goes on. */
	for (int i = 4; i <= ELECTION; i++)
	{
		answer_with_log(&world, A, 11);
		answer_with_log(&world, B, 11);
		assert_int_equal(told_by(&world, TICK), i == ELECTION || i % 3 != 0 ? 0
												: i % 2 == 0                ? A
																			: B);
	}
	assert_int_equal(world.raft.transfer_to, 0);
	assert_int_equal(told_by(&world, (RaftEvent){.kind = RAFT_TRANSFER}), A);
	/* It is known at once that A has stopped. */
	assert_int_equal(told_by(&world, (RaftEvent){.kind = RAFT_TICK, .gone = GONE_A}), B);
}

/* The disk of A is slow, and B has just died. */
static void
who_answers_gets_time_to_complete_its_log(void **state)
{
	World world = {0};

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 10);
	acknowledge(&world, B, 10);
	assert_int_equal(told_by(&world, (RaftEvent){.kind = RAFT_TRANSFER}), 0);
	for (int i = 0; i < ELECTION - 2; i++)
	{
		assert_int_equal(world.raft.transfer_to, A);
		answer_with_log(&world, A, 10);
		assert_int_equal(told_by(&world, TICK), 0);
	}
	acknowledge(&world, A, 11);
	assert_non_null(said(&world, MESSAGE_TIMEOUT_NOW, A));
}

/* MAINT-40: whoever names a member wants this one and no other. */
static void
a_target_that_was_named_is_the_only_one(void **state)
{
	World world = {0};

	(void) state;
	lead_equals(&world);
	assert_int_equal(told_by(&world, (RaftEvent){.kind = RAFT_TRANSFER, .member = A}), A);
	for (int i = 0; i < ELECTION; i++)
	{
		assert_int_equal(world.raft.transfer_to, A);
		answer_with_log(&world, B, 11);
		assert_int_equal(told_by(&world, (RaftEvent){.kind = RAFT_TICK, .gone = GONE_A}), 0);
	}
	assert_int_equal(world.raft.transfer_to, 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_last_voter_records_the_commit_first),
		cmocka_unit_test(an_unhealthy_last_voter_still_leads),
		cmocka_unit_test(one_of_two_voters_never_commits_its_removal),
		cmocka_unit_test(a_change_is_in_use_when_it_is_committed),
		cmocka_unit_test(the_ceiling_stops_at_a_change),
		cmocka_unit_test(who_is_removed_is_told_that_it_is),
		cmocka_unit_test(a_leader_hands_over_before_it_is_removed),
		cmocka_unit_test(a_removal_confirms_what_waits_for_the_removed),
		cmocka_unit_test(a_handover_survives_the_removal_of_another_member),
		cmocka_unit_test(who_has_just_stopped_does_not_take_over),
		cmocka_unit_test(if_one_does_not_take_over_the_next_one_is_told),
		cmocka_unit_test(who_answers_gets_time_to_complete_its_log),
		cmocka_unit_test(a_target_that_was_named_is_the_only_one),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

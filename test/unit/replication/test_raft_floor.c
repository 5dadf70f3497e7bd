/*
 * test_raft_floor.c
 *	  The vote floor: how a member votes after it has lost entries, and how a leader repairs it.
 *
 * test/unit/replication/test_raft_floor.c
 */
#include "../fixtures/raft_fixture.h"

#define WITNESS 0x77
#define INCARNATION_OF_A 0x1234
#define TURN ((RaftEvent){.kind = RAFT_TURN})

/* The member has voted for A in term 4, and has lost everything after entry 10 of term 3. */
static void
start_with_floor(World *world, uint64_t index)
{
	world->vote_floor = (VoteFloor){4, index};
	start_three(world, (HardState){.term = 4, .vote = A, .commit_index = 10, .commit_term = 3}, 10,
				3);
}

static bool
grants(World *world, RaftMessageKind kind, uint64_t from, uint64_t log_term, uint64_t index)
{
	receive(world, (RaftMessage){.kind = kind,
								 .from = from,
								 .term = world->raft.hard_state.term + 1,
								 .log_term = log_term,
								 .index = index});
	return !said(world, kind == MESSAGE_VOTE ? MESSAGE_VOTE_ANSWER : MESSAGE_PRE_VOTE_ANSWER, from)
				->reject;
}

/* A, the leader of `term`, sends the entries 11 to `last`. */
static void
append_from_a(World *world, uint64_t term, uint64_t last)
{
	receive(world, (RaftMessage){.kind = MESSAGE_APPEND,
								 .from = A,
								 .term = term,
								 .index = 10,
								 .log_term = 3,
								 .last_index = last,
								 .run_count = 1,
								 .runs = {{11, term_tagged(term, 7)}}});
}

static void
answer_round(World *world, uint64_t from, uint64_t last, uint64_t floor_id)
{
	receive(world, (RaftMessage){.kind = MESSAGE_HEARTBEAT_ANSWER,
								 .from = from,
								 .term = 4,
								 .index = last,
								 .round = world->raft.round,
								 .read_id = floor_id,
								 .is_ill = floor_id != 0});
}

static Status
propose_removal(World *world, uint64_t member)
{
	RaftEvent event = {.kind = RAFT_PROPOSE, .change_count = 1};

	event.changes[0] = (RaftChange){.kind = CHANGE_REMOVE, .member_id = member};
	return step(world, event)->propose_status;
}

/* ---- the member that has lost entries ------------------------------------------------------- */

/* [raft-22] */
static void
a_candidate_must_reach_the_floor(void **state)
{
	static const RaftMessageKind kinds[] = {MESSAGE_PRE_VOTE, MESSAGE_VOTE};

	(void) state;
	for (size_t i = 0; i < lengthof(kinds); i++)
	{
		World exact = {0}, infinite = {0};

		start_with_floor(&exact, 15);
		assert_false(grants(&exact, kinds[i], B, 3, 99));
		assert_false(grants(&exact, kinds[i], B, 4, 14));
		/* A has led in that term, but may have crashed before its own flush. */
		assert_false(grants(&exact, kinds[i], A, 4, 14));
		assert_true(grants(&exact, kinds[i], B, 4, 15));

		start_with_floor(&infinite, VOTE_FLOOR_INFINITE);
		assert_false(grants(&infinite, kinds[i], B, 4, 1000000));
		assert_true(grants(&infinite, kinds[i], B, 5, 11));
	}
}

/* [raft-22] Not even as the only voter, which its old configuration may say that it is. */
static void
a_floor_holder_never_campaigns(void **state)
{
	World world = {0}, alone = {.vote_floor = {4, 15}};

	(void) state;
	start_with_floor(&world, 15);
	start_with(&alone, (HardState){.term = 4, .commit_index = 10, .commit_term = 3}, 10, 3);
	receive(&world, (RaftMessage){.kind = MESSAGE_TIMEOUT_NOW, .from = A, .term = 4});
	assert_int_equal(raft_blocking_floor(&world.raft), 0);
	for (int i = 0; i < 20 * ELECTION; i++)
	{
		assert_int_equal(step(&world, TICK)->message_count, 0);
		step(&alone, TICK);
		assert_int_equal(world.raft.role, ROLE_FOLLOWER);
		assert_int_equal(alone.raft.role, ROLE_FOLLOWER);
	}
	assert_int_equal(raft_blocking_floor(&world.raft), ME);
}

/* [raft-23] */
static void
the_floor_ends_with_the_flush(void **state)
{
	World world = {0};

	(void) state;
	start_with_floor(&world, 15);
	append_from_a(&world, 4, 14);
	step(&world, APPENDED(14, 5000));
	assert_int_equal(said(&world, MESSAGE_APPEND_ANSWER, A)->index, 14);
	append_from_a(&world, 4, 15);
	step(&world, APPENDED(15, 6000));
	assert_false(step(&world, FLUSHED(5000))->vote_floor_changed);
	assert_true(step(&world, FLUSHED(6000))->vote_floor_changed);
	assert_false(raft_has_vote_floor(&world.raft));
	tick_until_it_asks(&world);
}

static void
a_later_term_a_snapshot_or_the_own_log_ends_the_floor(void **state)
{
	World later = {0}, snapshot = {0}, reached = {.vote_floor = {3, 10}};
	RaftEvent install = {.kind = RAFT_SNAPSHOT_INSTALLING,
						 .index = 15,
						 .log_term = term_tagged(4, 7),
						 .configuration = &snapshot.configuration};

	(void) state;
	start_with_floor(&later, VOTE_FLOOR_INFINITE);
	append_from_a(&later, 5, 11);
	step(&later, HARD_STATE_APPENDED(11, 5000));
	assert_true(step(&later, FLUSHED(5000))->vote_floor_changed);
	assert_false(raft_has_vote_floor(&later.raft));

	start_with_floor(&snapshot, 15);
	assert_false(step(&snapshot, install)->vote_floor_changed);
	install.kind = RAFT_SNAPSHOT_INSTALLED;
	assert_true(step(&snapshot, install)->vote_floor_changed);
	assert_false(raft_has_vote_floor(&snapshot.raft));

	start_three(&reached, (HardState){.term = 4}, 10, term_tagged(3, 7));
	assert_false(raft_has_vote_floor(&reached.raft));
}

/* [raft-23] */
static void
only_a_fresh_echo_lowers_infinity(void **state)
{
	World world = {0};
	RaftMessage heartbeat = {.kind = MESSAGE_HEARTBEAT,
							 .from = A,
							 .term = 4,
							 .commit_index = 12,
							 .commit_term = 4,
							 .last_index = 13,
							 .read_id = 0xdead};

	(void) state;
	start_with_floor(&world, VOTE_FLOOR_INFINITE);
	assert_false(receive(&world, heartbeat)->vote_floor_changed);
	assert_true(said(&world, MESSAGE_HEARTBEAT_ANSWER, A)->is_ill);
	heartbeat.read_id = said(&world, MESSAGE_HEARTBEAT_ANSWER, A)->read_id;
	heartbeat.last_index = 20;
	assert_true(receive(&world, heartbeat)->vote_floor_changed);
	assert_int_equal(world.raft.vote_floor.index, 20);
	/* The floor must not follow the leader's log, or it would never end under load. */
	heartbeat.last_index = 30;
	assert_false(receive(&world, heartbeat)->vote_floor_changed);

	/* A later leader knows nothing of what was acknowledged in term 4. */
	start_with_floor(&world, VOTE_FLOOR_INFINITE);
	heartbeat.term = 5;
	assert_false(receive(&world, heartbeat)->vote_floor_changed);
}

static void
a_heartbeat_only_raises_a_finite_floor(void **state)
{
	World world = {0};
	RaftMessage heartbeat = {.kind = MESSAGE_HEARTBEAT, .from = A, .term = 4, .index = 15};

	(void) state;
	start_three(&world, (HardState){.term = 3}, 10, 3);
	assert_true(receive(&world, heartbeat)->vote_floor_changed);
	assert_int_equal(world.raft.vote_floor.term, 4);
	heartbeat.index = 12;
	assert_false(receive(&world, heartbeat)->vote_floor_changed);
	assert_int_equal(world.raft.vote_floor.index, 15);
	append_from_a(&world, 4, 15);
	step(&world, HARD_STATE_APPENDED(15, 5000));
	step(&world, FLUSHED(5000));
	/* The leader repeats the floor for the rest of its term. */
	heartbeat.index = 15;
	assert_false(receive(&world, heartbeat)->vote_floor_changed);
	assert_int_equal(said(&world, MESSAGE_HEARTBEAT_ANSWER, A)->read_id, 0);
}

/* ---- the other members ---------------------------------------------------------------------- */

/* A has acknowledged entry 11 of 12, and then answers that its log ends with entry 5. */
static void
lose_log_of_a(World *world)
{
	acknowledge(world, A, 11);
	step(world, PROPOSE);
	step(world, APPENDED(12, 7000));
	step(world, FLUSHED(7000));
	step(world, TICK);
	assert_int_equal(said(world, MESSAGE_HEARTBEAT, A)->index, 0);
	answer_round(world, A, 5, 0);
	assert_int_equal(world->update.member_lost_log, A);
}

/* [raft-10] */
static void
a_leader_repairs_a_lost_log(void **state)
{
	World world = {0};

	(void) state;
	lead_three(&world);
	lose_log_of_a(&world);
	step(&world, TICK);
	assert_int_equal(said(&world, MESSAGE_HEARTBEAT, A)->index, 12);
	assert_int_equal(said(&world, MESSAGE_HEARTBEAT, B)->index, 0);

	/* An acknowledgement from before the loss arrives late, and is found out again. */
	acknowledge(&world, A, 11);
	step(&world, TICK);
	answer_round(&world, A, 5, INCARNATION_OF_A);
	assert_int_equal(world.update.member_lost_log, A);
	step(&world, TICK);
	assert_int_equal(said(&world, MESSAGE_HEARTBEAT, A)->read_id, INCARNATION_OF_A);
	assert_int_equal(said(&world, MESSAGE_HEARTBEAT, A)->last_index, 12);

	step(&world, TURN);
	receive(&world, (RaftMessage){.kind = MESSAGE_APPEND_ANSWER,
								  .from = A,
								  .term = 4,
								  .reject = true,
								  .refused_at = said(&world, MESSAGE_APPEND, A)->index,
								  .round = said(&world, MESSAGE_APPEND, A)->round,
								  .index = 5,
								  .log_term = 3});
	step(&world, TURN);
	assert_int_equal(said(&world, MESSAGE_APPEND, A)->index, 5);
	acknowledge(&world, A, 12);
	assert_int_equal(world.raft.commit_index, 12);
}

/* [raft-24] */
static void
a_leader_does_not_rely_on_a_floor_holder(void **state)
{
	World world = {0};

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	acknowledge(&world, B, 11);
	answer_round(&world, A, 11, INCARNATION_OF_A);
	assert_int_equal(step(&world, (RaftEvent){.kind = RAFT_TRANSFER, .member = A})->propose_status,
					 RUSD_NOT_FOUND);
	assert_false(raft_learner_is_ready(&world.raft, A));
	assert_int_equal(propose_removal(&world, B), RUSD_UNHEALTHY);
	assert_int_equal(propose_removal(&world, ME), RUSD_UNHEALTHY);
	answer_round(&world, A, 11, 0);
	assert_true(raft_learner_is_ready(&world.raft, A));
	answer_round(&world, A, 11, INCARNATION_OF_A);
	assert_int_equal(propose_removal(&world, A), RUSD_OK);
}

static void
refuse_with_floor(World *world)
{
	receive(world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER,
								 .from = A,
								 .term = 3,
								 .reject = true,
								 .is_ill = true,
								 .read_id = INCARNATION_OF_A});
}

static void
a_refused_candidate_names_the_floor(void **state)
{
	World world = {0};

	(void) state;
	start_three(&world, (HardState){.term = 3}, 10, 3);
	tick_until_it_asks(&world);
	refuse_with_floor(&world);
	assert_int_equal(raft_blocking_floor(&world.raft), 0);
	for (int i = 0; i < 3 * ELECTION; i++)
		step(&world, TICK);
	assert_int_equal(raft_blocking_floor(&world.raft), A);
	receive(&world, (RaftMessage){.kind = MESSAGE_HEARTBEAT, .from = B, .term = 4});
	assert_int_equal(raft_blocking_floor(&world.raft), 0);
}

static void
the_witness_outvotes_a_floor(void **state)
{
	World world = {.configuration = {.member_count = 3,
									 .members = {{ME, 0}, {A, 0}, {WITNESS, MEMBER_WITNESS}}}};

	(void) state;
	start_with(&world, (HardState){.term = 3}, 10, 3);
	tick_until_it_asks(&world);
	refuse_with_floor(&world);
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = WITNESS, .term = 4});
	step(&world, TICK);
	assert_non_null(said(&world, MESSAGE_VOTE, WITNESS));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_candidate_must_reach_the_floor),
		cmocka_unit_test(a_floor_holder_never_campaigns),
		cmocka_unit_test(the_floor_ends_with_the_flush),
		cmocka_unit_test(a_later_term_a_snapshot_or_the_own_log_ends_the_floor),
		cmocka_unit_test(only_a_fresh_echo_lowers_infinity),
		cmocka_unit_test(a_heartbeat_only_raises_a_finite_floor),
		cmocka_unit_test(a_leader_repairs_a_lost_log),
		cmocka_unit_test(a_leader_does_not_rely_on_a_floor_holder),
		cmocka_unit_test(a_refused_candidate_names_the_floor),
		cmocka_unit_test(the_witness_outvotes_a_floor),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

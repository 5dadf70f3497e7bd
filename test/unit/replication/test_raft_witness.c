/*
 * test_raft_witness.c
 *	  The core with a witness: when it asks, what the vote is worth, and how it does without it again.
 *
 * test/unit/replication/test_raft_witness.c
 */
#include "../fixtures/raft_fixture.h"

#define WITNESS 0x77
/* A member may be silent for so many ticks. */
#define SILENCE (ELECTION - 1)
/* A candidate waits so many ticks for the votes of the members. */
#define VOTE_WAIT (ELECTION / 2)

/* ---- two members and a witness ----------------------------------------------------------------- */

static void
start_pair(World *world)
{
	world->configuration = (RaftConfiguration){
		.member_count = 3, .members = {{ME, 0}, {A, 0}, {WITNESS, MEMBER_WITNESS}}};
	start_with(world, (HardState){.term = 3, .commit_index = 9, .commit_term = 3}, 10, 3);
}

/*
 * Makes the member the leader of term 4 by the vote of A.  Entry 11 is the first of the term, and both
 * have it.
 */
static void
lead_pair(World *world)
{
	start_pair(world);
	tick_until_it_asks(world);
	receive(world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = A, .term = 4});
	assert_null(said(world, MESSAGE_VOTE, WITNESS));
	step(world, HARD_STATE_APPENDED(10, 5000));
	step(world, FLUSHED(5000));
	receive(world, (RaftMessage){.kind = MESSAGE_VOTE_ANSWER, .from = A, .term = 4});
	step(world, APPENDED(11, 6000));
	step(world, FLUSHED(6000));
	step(world, (RaftEvent){.kind = RAFT_TURN});
	acknowledge(world, A, 11);
	assert_int_equal(world->raft.commit_index, 11);
}

static void
hear_vote(World *world)
{
	receive(world, (RaftMessage){.kind = MESSAGE_VOTE_ANSWER, .from = WITNESS, .term = 4});
}

/* The leader has lost A, and has asked the witness for its vote. */
static void
lose_other(World *world)
{
	lead_pair(world);
	for (int i = 0; i < SILENCE; i++)
	{
		step(world, TICK);
		assert_null(said(world, MESSAGE_VOTE, WITNESS));
	}
	step(world, TICK);
	assert_non_null(said(world, MESSAGE_VOTE, WITNESS));
}

/* A has answered the newest heartbeat, and has all of the log that it was sent. */
static void
answer(World *world, uint64_t index)
{
	receive(world, (RaftMessage){.kind = MESSAGE_HEARTBEAT_ANSWER,
								 .from = A,
								 .term = 4,
								 .round = world->raft.round,
								 .index = index});
	acknowledge(world, A, index);
}

static void
write_entry(World *world, uint64_t index, uint64_t end)
{
	assert_int_equal(step(world, PROPOSE)->propose_status, RUSD_OK);
	assert_int_equal(world->update.propose_index, index);
	step(world, APPENDED(index, end));
}

/* ---- alone ------------------------------------------------------------------------------------- */

static void
a_leader_that_is_left_alone_goes_on(void **state)
{
	World world = {0};
	const RaftMessage *question;

	(void) state;
	lose_other(&world);
	question = said(&world, MESSAGE_VOTE, WITNESS);
	assert_int_equal(question->term, 4);
	assert_int_equal(question->log_term, 4);
	assert_true(question->depends_on == RAFT_AFTER_TURN);
	write_entry(&world, 12, 7000);
	step(&world, FLUSHED(7000));
	assert_int_equal(world.raft.commit_index, 11);
	hear_vote(&world);
	assert_true(raft_holds_witness(&world.raft));
	assert_int_equal(world.raft.commit_index, 12);
	/* It needs no further message, for reads and for its leadership. */
	step(&world, (RaftEvent){.kind = RAFT_READ});
	assert_int_equal(world.update.read_count, 1);
	assert_int_equal(world.update.reads[0].index, 12);
	for (int i = 0; i < 5 * ELECTION; i++)
	{
		step(&world, TICK);
		assert_int_equal(world.update.message_count, 1);
		assert_non_null(said(&world, MESSAGE_HEARTBEAT, A));
	}
	assert_int_equal(world.raft.role, ROLE_LEADER);
}

/* A member whose connections were closed has probably died. */
static void
a_member_without_a_connection_is_missed_sooner(void **state)
{
	World world = {0};
	int ticks = 1;

	(void) state;
	lead_pair(&world);
	for (; said(&world, MESSAGE_VOTE, WITNESS) == NULL && ticks < ELECTION; ticks++)
		step(&world, (RaftEvent){.kind = RAFT_TICK, .gone = 1 << 1});
	assert_int_equal(ticks - 1, 3);
}

/* The witness has what this disk has.  What A has on its disk does not replace that. */
static void
who_holds_the_witness_waits_for_its_own_disk(void **state)
{
	World world = {0};

	(void) state;
	lose_other(&world);
	hear_vote(&world);
	write_entry(&world, 12, 7000);
	assert_int_equal(world.raft.ceiling, 7000);
	assert_int_equal(world.raft.commit_index, 11);
	acknowledge(&world, A, 12);
	assert_int_equal(world.raft.commit_index, 11);
	step(&world, FLUSHED(7000));
	assert_int_equal(world.raft.commit_index, 12);
}

static void
without_an_answer_the_leader_steps_down(void **state)
{
	World world = {0};

	(void) state;
	lose_other(&world);
	/* An answer to an earlier question proves nothing, and neither does a no. */
	receive(&world, (RaftMessage){.kind = MESSAGE_VOTE_ANSWER, .from = WITNESS, .term = 3});
	receive(&world,
			(RaftMessage){.kind = MESSAGE_VOTE_ANSWER, .from = WITNESS, .term = 4, .reject = true});
	assert_false(raft_holds_witness(&world.raft));
	for (int silent = SILENCE + 1; silent < 2 * ELECTION; silent++)
		step(&world, TICK);
	assert_int_equal(world.raft.role, ROLE_FOLLOWER);
}

/* The leader counts who it hears once in an election timeout.  The other member may go at any time between. */
static void
a_vote_that_comes_late_needs_no_election(void **state)
{
	(void) state;
	for (int together = 0; together < ELECTION; together++)
	{
		World world = {0};

		lead_pair(&world);
		for (int i = 0; i < together; i++)
		{
			step(&world, TICK);
			answer(&world, 11);
		}
		for (int silent = 0; silent < 2 * ELECTION - 1; silent++)
			step(&world, TICK);
		hear_vote(&world);
		step(&world, TICK);
		assert_true(raft_holds_witness(&world.raft));
		assert_int_equal(world.raft.hard_state.term, 4);
	}
}

/* The disk of A stands still, but it answers heartbeats. */
static void
entries_that_wait_too_long_are_a_reason_to_ask(void **state)
{
	World world = {0};
	int ticks = 0;

	(void) state;
	lead_pair(&world);
	write_entry(&world, 12, 7000);
	step(&world, FLUSHED(7000));
	do
	{
		step(&world, TICK);
		ticks++;
		if (said(&world, MESSAGE_VOTE, WITNESS) != NULL)
			break;
		answer(&world, 11);
	} while (ticks < 5 * ELECTION);
	/* The first tick sees what is committed. */
	assert_int_equal(ticks, 2 * ELECTION + 1);
}

static void
a_slow_member_is_no_reason_to_ask(void **state)
{
	World world = {0};
	uint64_t index = 12;

	(void) state;
	lead_pair(&world);
	for (int i = 0; i < 9 * ELECTION; i++)
	{
		/* It is always an entry behind. */
		write_entry(&world, index, 6000 + (index - 11) * 512);
		step(&world, FLUSHED(6000 + (index - 11) * 512));
		step(&world, (RaftEvent){.kind = RAFT_TURN});
		step(&world, TICK);
		assert_null(said(&world, MESSAGE_VOTE, WITNESS));
		answer(&world, index - 1);
		index++;
	}
}

/* The record stays in an earlier term, so the witness would still elect A. */
static void
a_late_member_can_still_take_over(void **state)
{
	World world = {0};

	(void) state;
	lead_pair(&world);
	for (int round = 0; round < ELECTION; round++)
	{
		for (int silent = 1; silent < ELECTION; silent++)
			step(&world, TICK);
		answer(&world, 11);
	}
	assert_int_equal(world.raft.role, ROLE_LEADER);
	assert_int_equal(world.raft.witness.asked_term, 0);
}

/* ---- together ---------------------------------------------------------------------------------- */

/* It only learns now and then whether the witness is there. */
static void
the_witness_hears_little_while_the_members_are_together(void **state)
{
	World world = {0};
	int questions = 0;

	(void) state;
	lead_pair(&world);
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = WITNESS, .term = 5});
	for (int i = 0; i < 100 * ELECTION; i++)
	{
		step(&world, TICK);
		for (uint32_t m = 0; m < world.update.message_count; m++)
			if (world.update.messages[m].to == WITNESS)
			{
				assert_int_equal(world.update.messages[m].kind, MESSAGE_PRE_VOTE);
				questions++;
				receive(&world,
						(RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = WITNESS, .term = 5});
			}
		answer(&world, 11);
	}
	assert_int_equal(world.raft.role, ROLE_LEADER);
	assert_int_equal(world.raft.hard_state.term, 4);
	assert_true(questions >= 9 && questions <= 10);
}

/* Returns the ticks until the leader takes no proposals any more; A answers all the time. */
static int
ticks_until_it_returns(World *world, uint64_t index)
{
	int ticks = 0;

	for (; !world->raft.witness.is_returning && world->raft.role == ROLE_LEADER; ticks++)
	{
		assert_true(ticks < 100 * ELECTION);
		answer(world, index);
		step(world, TICK);
	}
	return ticks;
}

/*
 * A has all but the last entry.  The leader waits for it with that, takes nothing new, and then begins
 * a term with the vote of A alone.
 */
static void
a_leader_goes_back_to_the_members(void **state)
{
	World world = {0};

	(void) state;
	lose_other(&world);
	hear_vote(&world);
	write_entry(&world, 12, 7000);
	step(&world, FLUSHED(7000));
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	assert_int_equal(ticks_until_it_returns(&world, 11), 2 * ELECTION);
	assert_int_equal(world.raft.role, ROLE_LEADER);
	assert_int_equal(step(&world, PROPOSE)->propose_status, RUSD_AGAIN);
	assert_false(raft_may_change(&world.raft));
	acknowledge(&world, A, 12);
	assert_int_equal(world.raft.role, ROLE_CANDIDATE);
	assert_int_equal(world.raft.hard_state.term, 5);
	assert_non_null(said(&world, MESSAGE_VOTE, A));
	assert_null(said(&world, MESSAGE_VOTE, WITNESS));
	step(&world, HARD_STATE_APPENDED(12, 8000));
	step(&world, FLUSHED(8000));
	receive(&world, (RaftMessage){.kind = MESSAGE_VOTE_ANSWER, .from = A, .term = 5});
	assert_int_equal(world.raft.role, ROLE_LEADER);
	/* It has not asked in this term, and so it stays. */
	assert_false(raft_holds_witness(&world.raft));
	assert_int_not_equal(world.raft.witness.asked_term, 5);
}

/* Asking the witness before the slow vote arrives would require yet another term. */
static void
test_return_waits_for_slow_member(void **state)
{
	World world = {0};

	(void) state;
	lose_other(&world);
	hear_vote(&world);
	write_entry(&world, 12, 7000);
	step(&world, FLUSHED(7000));
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	(void) ticks_until_it_returns(&world, 11);
	receive(&world, (RaftMessage){.kind = MESSAGE_HEARTBEAT_ANSWER,
								  .from = A,
								  .term = 4,
								  .round = world.raft.round,
								  .index = 11,
								  .health.flush_ticks = ELECTION});
	acknowledge(&world, A, 12);
	step(&world, HARD_STATE_APPENDED(12, 8000));
	step(&world, FLUSHED(8000));
	for (int i = 0; i < 3 * ELECTION; i++)
	{
		step(&world, TICK);
		assert_null(said(&world, MESSAGE_VOTE, WITNESS));
	}
	receive(&world, (RaftMessage){.kind = MESSAGE_VOTE_ANSWER, .from = A, .term = 5});
	assert_int_equal(world.raft.role, ROLE_LEADER);
}

/* Even without an answer: the record may name this term. */
static void
who_has_asked_wants_a_new_term(void **state)
{
	World world = {0};

	(void) state;
	lose_other(&world);
	assert_int_equal(ticks_until_it_returns(&world, 11), 2 * ELECTION);
	assert_int_equal(world.raft.role, ROLE_CANDIDATE);
}

/* Proposals must not wait for a member that does not get the rest of the log. */
static void
a_return_that_takes_too_long_is_given_up(void **state)
{
	World world = {0};

	(void) state;
	lose_other(&world);
	hear_vote(&world);
	write_entry(&world, 12, 7000);
	step(&world, FLUSHED(7000));
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	(void) ticks_until_it_returns(&world, 11);
	for (int i = 0; i < ELECTION; i++)
	{
		answer(&world, 11);
		step(&world, TICK);
	}
	assert_int_equal(step(&world, PROPOSE)->propose_status, RUSD_OK);
	assert_int_equal(world.raft.hard_state.term, 4);
}

/*
 * A is away for a moment, and then in each `period` ticks again.  Returns the ticks until the leader has
 * begun a term with the vote of A.
 */
static int
ticks_until_a_new_term(World *world, int period)
{
	uint64_t term = world->raft.hard_state.term;
	uint64_t index = world->raft.last_index;
	int ticks = 0;

	for (; world->raft.role == ROLE_LEADER; ticks++)
	{
		if (ticks % period > SILENCE)
			receive(world, (RaftMessage){.kind = MESSAGE_APPEND_ANSWER,
										 .from = A,
										 .term = term,
										 .round = world->raft.round,
										 .index = index});
		step(world, TICK);
	}
	assert_int_equal(world->raft.witness.asked_term, term);
	step(world, HARD_STATE_APPENDED(index, world->raft.appended + 512));
	step(world, FLUSHED(world->raft.appended));
	receive(world, (RaftMessage){.kind = MESSAGE_VOTE_ANSWER, .from = A, .term = term + 1});
	step(world, APPENDED(index + 1, world->raft.appended + 512));
	step(world, FLUSHED(world->raft.appended));
	step(world, (RaftEvent){.kind = RAFT_TURN});
	return ticks;
}

static void
a_line_that_comes_and_goes_costs_few_elections(void **state)
{
	static const int expected[] = {4, 8, 16, 30, 30};
	World world = {0};

	(void) state;
	lead_pair(&world);
	/* A must have been there for two election timeouts. */
	for (int i = 0; i < 2; i++)
		assert_int_equal(ticks_until_a_new_term(&world, INT32_MAX), SILENCE + 1 + 2 * ELECTION);
	for (size_t i = 0; i < lengthof(expected); i++)
		assert_int_equal(ticks_until_a_new_term(&world, INT32_MAX), expected[i] * ELECTION);
	/* The time may have interruptions. */
	assert_in_range(ticks_until_a_new_term(&world, 4 * ELECTION), 30 * ELECTION, 34 * ELECTION);
}

/* ---- elections --------------------------------------------------------------------------------- */

/* The other member has died.  It is given a tick to say that it has not. */
static void
a_follower_takes_over_with_the_witness(void **state)
{
	World world = {0};

	(void) state;
	start_pair(&world);
	receive(&world, (RaftMessage){.kind = MESSAGE_HEARTBEAT, .from = A, .term = 3});
	for (int i = 0; i < ELECTION * 4 / 5; i++)
	{
		assert_int_equal(world.raft.role, ROLE_FOLLOWER);
		step(&world, TICK);
	}
	assert_int_equal(said(&world, MESSAGE_PRE_VOTE, WITNESS)->log_term, 3);
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = WITNESS, .term = 4});
	assert_int_equal(world.raft.role, ROLE_PRE_CANDIDATE);
	step(&world, TICK);
	assert_int_equal(world.raft.role, ROLE_CANDIDATE);
	assert_non_null(said(&world, MESSAGE_VOTE, A));
	assert_true(said(&world, MESSAGE_VOTE, WITNESS)->depends_on == RAFT_AFTER_TURN);
	step(&world, HARD_STATE_APPENDED(10, 5000));
	step(&world, FLUSHED(5000));
	hear_vote(&world);
	assert_int_equal(world.raft.role, ROLE_LEADER);
	assert_true(raft_holds_witness(&world.raft));
	step(&world, APPENDED(11, 6000));
	step(&world, FLUSHED(6000));
	assert_int_equal(world.raft.commit_index, 11);
}

/* Returns true if the member stands for election when the witness says yes and A says no. */
static bool
stands_against(bool is_ill)
{
	World world = {0};

	start_pair(&world);
	tick_until_it_asks(&world);
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER,
								  .from = A,
								  .term = 3,
								  .reject = true,
								  .is_ill = is_ill});
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = WITNESS, .term = 4});
	step(&world, TICK);
	return world.raft.role == ROLE_CANDIDATE;
}

static void
nobody_stands_against_a_member_that_is_well(void **state)
{
	World world = {0};

	(void) state;
	assert_false(stands_against(false));
	assert_true(stands_against(true));
	/* So who leads, or hears a leader, must say no instead of nothing. */
	lead_pair(&world);
	receive(
		&world,
		(RaftMessage){.kind = MESSAGE_PRE_VOTE, .from = A, .term = 8, .index = 11, .log_term = 4});
	assert_true(said(&world, MESSAGE_PRE_VOTE_ANSWER, A)->reject);
	assert_int_equal(said(&world, MESSAGE_PRE_VOTE_ANSWER, A)->term, 7);
	assert_int_equal(world.raft.hard_state.term, 4);
}

/*
 * Both disks are slow.  Whoever asks the witness leads alone, so the other member gets half an election
 * timeout from the moment when it is asked.
 */
static void
the_members_are_asked_first(void **state)
{
	World world = {0};

	(void) state;
	start_pair(&world);
	tick_until_it_asks(&world);
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = A, .term = 4});
	assert_non_null(said(&world, MESSAGE_VOTE, A));
	assert_null(said(&world, MESSAGE_VOTE, WITNESS));
	for (int i = 0; i < VOTE_WAIT; i++)
	{
		step(&world, TICK);
		assert_null(said(&world, MESSAGE_VOTE, WITNESS));
	}
	step(&world, HARD_STATE_APPENDED(10, 5000));
	step(&world, FLUSHED(5000));
	for (int i = 1; i < VOTE_WAIT; i++)
	{
		step(&world, TICK);
		assert_null(said(&world, MESSAGE_VOTE, WITNESS));
	}
	step(&world, TICK);
	assert_non_null(said(&world, MESSAGE_VOTE, WITNESS));
	/* The witness has a whole timeout for its answer. */
	assert_int_equal(world.raft.elapsed, 0);
}

static void
who_takes_over_from_an_ill_leader_asks_at_once(void **state)
{
	(void) state;
	for (int is_ill = 0; is_ill <= 1; is_ill++)
	{
		World world = {0};

		start_pair(&world);
		receive(&world,
				(RaftMessage){.kind = MESSAGE_TIMEOUT_NOW, .from = A, .term = 3, .is_ill = is_ill});
		assert_non_null(said(&world, MESSAGE_VOTE, A));
		assert_int_equal(said(&world, MESSAGE_VOTE, WITNESS) != NULL, is_ill);
	}
}

/* The other one has raised the term, and may be unable to win. */
static void
a_leader_that_meets_a_higher_term_stands_at_once(void **state)
{
	World world = {0};

	(void) state;
	lead_pair(&world);
	receive(&world, (RaftMessage){.kind = MESSAGE_HEARTBEAT_ANSWER, .from = A, .term = 5});
	assert_int_equal(world.raft.role, ROLE_FOLLOWER);
	step(&world, TICK);
	assert_int_equal(world.raft.role, ROLE_PRE_CANDIDATE);
}

/* ---- changes of members ------------------------------------------------------------------------ */

static Status
change(World *world, RaftChangeKind kind, uint64_t member_id)
{
	RaftChange wanted = {
		.kind = kind, .member_id = member_id, .judged_at = world->raft.configuration.index};

	return step(world, (RaftEvent){.kind = RAFT_PROPOSE, .changes = {wanted}, .change_count = 1})
		->propose_status;
}

static void
a_configuration_has_one_witness_beside_two_members(void **state)
{
	RaftConfiguration configuration = {.member_count = 1, .members[0].id = ME};
	const RaftChange add = {.kind = CHANGE_ADD_WITNESS, .member_id = WITNESS, .index = 1};

	(void) state;
	assert_int_equal(raft_configuration_change(&configuration, &add), RUSD_OK);
	assert_int_equal(configuration.members[1].is_learner, MEMBER_WITNESS | MEMBER_LEARNER);
	assert_int_equal(raft_configuration_change(&configuration, &(RaftChange){.kind = CHANGE_PROMOTE,
																			 .member_id = WITNESS,
																			 .judged_at = 1}),
					 RUSD_INVALID);
	assert_int_equal(
		raft_configuration_change(
			&configuration,
			&(RaftChange){.kind = CHANGE_ADD_VOTER, .member_id = A, .judged_at = 1, .index = 2}),
		RUSD_OK);
	assert_int_equal(raft_configuration_change(&configuration, &(RaftChange){.kind = CHANGE_PROMOTE,
																			 .member_id = WITNESS,
																			 .judged_at = 2,
																			 .index = 3}),
					 RUSD_OK);
	assert_int_equal(configuration.members[1].is_learner, MEMBER_WITNESS);
	assert_int_equal(
		raft_configuration_change(
			&configuration,
			&(RaftChange){.kind = CHANGE_ADD_WITNESS, .member_id = WITNESS + 1, .judged_at = 3}),
		RUSD_INVALID);
	/* A dead member may go, but the last one with a log stays. */
	assert_int_equal(
		raft_configuration_change(
			&configuration,
			&(RaftChange){.kind = CHANGE_REMOVE, .member_id = A, .judged_at = 3, .index = 4}),
		RUSD_OK);
	assert_int_equal(
		raft_configuration_change(
			&configuration, &(RaftChange){.kind = CHANGE_REMOVE, .member_id = ME, .judged_at = 4}),
		RUSD_INVALID);
}

static void
a_change_needs_voters_that_can_be_reached(void **state)
{
	World world = {0};

	(void) state;
	lose_other(&world);
	/* Without the witness nothing can be committed, and without A the witness cannot go. */
	assert_int_equal(change(&world, CHANGE_REMOVE, A), RUSD_UNHEALTHY);
	hear_vote(&world);
	assert_int_equal(change(&world, CHANGE_REMOVE, WITNESS), RUSD_UNHEALTHY);
	assert_int_equal(change(&world, CHANGE_REMOVE, A), RUSD_OK);
	step(&world, APPENDED(12, 7000));
	step(&world, FLUSHED(7000));
	assert_int_equal(world.raft.configuration.member_count, 2);
	assert_int_equal(change(&world, CHANGE_REMOVE, WITNESS), RUSD_OK);
	step(&world, APPENDED(13, 8000));
	step(&world, FLUSHED(8000));
	assert_int_equal(world.raft.voters_count, 1);
	assert_int_equal(world.raft.commit_index, 13);
}

/*
 * With the vote it could commit its removal alone.  Then A would lack its last entries, and the witness
 * would refuse A for ever.
 */
static void
who_is_to_be_removed_does_not_use_the_witness(void **state)
{
	World world = {0};

	(void) state;
	lose_other(&world);
	hear_vote(&world);
	answer(&world, 11);
	world.raft.left_in_term = 4; /* nobody has taken over */
	assert_int_equal(change(&world, CHANGE_REMOVE, ME), RUSD_UNHEALTHY);

	/* The removal may be in the log already, from another leader. */
	memset(&world, 0, sizeof(world));
	lead_pair(&world);
	world.raft.changes[world.raft.change_count++] =
		(RaftChange){.kind = CHANGE_REMOVE, .member_id = ME, .index = 12};
	for (int i = 0; i < 5 * ELECTION; i++)
	{
		step(&world, TICK);
		assert_null(said(&world, MESSAGE_VOTE, WITNESS));
		assert_null(said(&world, MESSAGE_PRE_VOTE, WITNESS));
	}
}

/* Two members are together, and one is to go.  The other will need the witness for everything. */
static void
a_leader_asks_before_it_removes_the_other_member(void **state)
{
	World world = {0};

	(void) state;
	lead_pair(&world);
	assert_int_equal(change(&world, CHANGE_REMOVE, A), RUSD_UNHEALTHY);
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = WITNESS, .term = 5});
	assert_int_equal(change(&world, CHANGE_REMOVE, A), RUSD_AGAIN);
	assert_non_null(said(&world, MESSAGE_VOTE, WITNESS));
	assert_int_equal(change(&world, CHANGE_REMOVE, A), RUSD_AGAIN);
	assert_null(said(&world, MESSAGE_VOTE, WITNESS));
	hear_vote(&world);
	assert_int_equal(change(&world, CHANGE_REMOVE, A), RUSD_OK);
}

static void
a_witness_gets_its_vote_when_it_has_answered(void **state)
{
	World world = {0};

	(void) state;
	lead_pair(&world);
	world.raft.configuration.members[2].is_learner |= MEMBER_LEARNER;
	world.raft.witness.votes = false;
	assert_false(raft_learner_is_ready(&world.raft, WITNESS));
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = WITNESS, .term = 5});
	assert_true(raft_learner_is_ready(&world.raft, WITNESS));
	for (int i = 0; i < 21 * ELECTION; i++)
	{
		answer(&world, 11);
		step(&world, TICK);
	}
	assert_false(raft_learner_is_ready(&world.raft, WITNESS));
}

/* Ticks until the leader asks the witness.  A has the entries up to `index`. */
static const RaftMessage *
next_pre_vote(World *world, uint64_t witness, uint64_t index)
{
	const RaftMessage *question = NULL;

	for (int i = 0; i < ELECTION && question == NULL; i++)
	{
		answer(world, index);
		step(world, TICK);
		question = said(world, MESSAGE_PRE_VOTE, witness);
	}
	assert_non_null(question);
	assert_true(question->to_learner);
	return question;
}

static void
commit_change(World *world, RaftChangeKind kind, uint64_t id, uint64_t index)
{
	RaftEvent event = {.kind = RAFT_PROPOSE,
					   .change_count = 1,
					   .changes = {{kind, id, world->raft.configuration.index, 0}}};

	assert_int_equal(step(world, event)->propose_status, RUSD_OK);
	step(world, APPENDED(index, index * 1000));
	step(world, FLUSHED(index * 1000));
	step(world, (RaftEvent){.kind = RAFT_TURN});
	acknowledge(world, A, index);
	assert_int_equal(world->raft.configuration.index, index);
}

/* [witness-2] */
static void
only_the_adding_leader_may_create(void **state)
{
	World world = {0};

	(void) state;
	lead_pair(&world);
	world.raft.configuration.members[2].is_learner |= MEMBER_LEARNER;
	world.raft.witness.votes = false;
	assert_false(next_pre_vote(&world, WITNESS, 11)->may_create);
	commit_change(&world, CHANGE_REMOVE, WITNESS, 12);
	commit_change(&world, CHANGE_ADD_WITNESS, WITNESS + 1, 13);
	assert_true(next_pre_vote(&world, WITNESS + 1, 13)->may_create);
}

/* This member appends the addition of a witness as entry 13, and loses leadership to A. */
static void
add_and_lose_leadership(World *world)
{
	lead_pair(world);
	commit_change(world, CHANGE_REMOVE, WITNESS, 12);
	assert_int_equal(change(world, CHANGE_ADD_WITNESS, WITNESS + 1), RUSD_OK);
	step(world, APPENDED(13, 13000));
	step(world, FLUSHED(13000));
	receive(world, (RaftMessage){.kind = MESSAGE_HEARTBEAT, .from = A, .term = 5});
	step(world, HARD_STATE_APPENDED(13, 14000));
	step(world, FLUSHED(14000));
}

/* A leads term 5, and has committed entry 13 of `commit_term`.  May this member create the record? */
static bool
follower_may_create(World *world, uint64_t commit_term)
{
	bool may_create = false;

	for (int i = 0; i < ELECTION; i++)
	{
		const RaftMessage *question;

		receive(world, (RaftMessage){.kind = MESSAGE_HEARTBEAT,
									 .from = A,
									 .term = 5,
									 .commit_index = 13,
									 .commit_term = commit_term});
		step(world, TICK);
		question = said(world, MESSAGE_PRE_VOTE, WITNESS + 1);
		may_create |= question != NULL && question->may_create;
	}
	assert_int_equal(world->raft.role, ROLE_FOLLOWER);
	assert_int_equal(world->raft.witness.id, WITNESS + 1);
	return may_create;
}

static void
the_record_is_created_after_an_election(void **state)
{
	World world = {0};

	(void) state;
	add_and_lose_leadership(&world);
	assert_true(follower_may_create(&world, 4));
}

/* [witness-2] A backend has retried the proposal, so A has added the same id and creates the record. */
static void
a_voided_addition_creates_no_record(void **state)
{
	const RaftChange addition = {
		.kind = CHANGE_ADD_WITNESS, .member_id = WITNESS + 1, .judged_at = 12, .index = 13};
	const RaftMessage append = {.kind = MESSAGE_APPEND,
								.from = A,
								.to = ME,
								.term = 5,
								.index = 12,
								.log_term = 4,
								.last_index = 13,
								.run_count = 1,
								.runs = {{.first_index = 13, .term = 5}}};
	World replaced = {0}, restored = {0};
	RaftEvent install = {.kind = RAFT_SNAPSHOT_INSTALLING,
						 .index = 13,
						 .log_term = 5,
						 .configuration = &replaced.raft.configuration};

	(void) state;
	add_and_lose_leadership(&replaced);
	step(&replaced,
		 (RaftEvent){
			 .kind = RAFT_RECEIVE, .message = &append, .changes = {addition}, .change_count = 1});
	step(&replaced, APPENDED(13, 15000));
	assert_false(follower_may_create(&replaced, 5));

	add_and_lose_leadership(&restored);
	receive(
		&restored,
		(RaftMessage){.kind = MESSAGE_SNAPSHOT, .from = A, .term = 5, .index = 13, .log_term = 5});
	assert_int_equal(step(&restored, install)->propose_status, RUSD_OK);
	install.kind = RAFT_SNAPSHOT_INSTALLED;
	step(&restored, install);
	assert_false(follower_may_create(&restored, 5));
}

static void
a_removed_member_never_campaigns(void **state)
{
	World world = {0};

	(void) state;
	lose_other(&world);
	hear_vote(&world);
	for (int i = 0; i < 20 * ELECTION; i++)
	{
		step(&world, (RaftEvent){.kind = RAFT_TICK, .is_removed = true});
		assert_int_equal(world.raft.role, ROLE_FOLLOWER);
		assert_int_equal(world.update.message_count, 0);
	}
	receive(&world, (RaftMessage){.kind = MESSAGE_TIMEOUT_NOW, .from = A, .term = 4});
	assert_int_equal(world.raft.role, ROLE_FOLLOWER);
}

/* [raft-31] A pre-vote binds nobody: the endorser may still commit more with the witness. */
static void
only_a_vote_endorses_a_vote(void **state)
{
	World world = {
		.configuration = {.member_count = 4,
						  .members = {{ME, 0}, {A, 0}, {B, 0}, {WITNESS, MEMBER_WITNESS}}}};
	RaftMessage denial = {
		.kind = MESSAGE_PRE_VOTE_ANSWER, .from = WITNESS, .term = 3, .reject = true, .endorser = A};

	(void) state;
	start_with(&world, (HardState){.term = 3, .commit_index = 9, .commit_term = 3}, 10, 3);
	tick_until_it_asks(&world);
	step(&world, TICK);
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = A, .term = 4});
	receive(&world, denial);
	/* A could win by itself, until its request shows a shorter log. */
	assert_null(said(&world, MESSAGE_PRE_VOTE, WITNESS));
	receive(&world, (RaftMessage){
						.kind = MESSAGE_PRE_VOTE, .from = A, .term = 4, .index = 9, .log_term = 3});
	step(&world, TICK);
	assert_int_equal(said(&world, MESSAGE_PRE_VOTE, WITNESS)->endorser, A);
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = WITNESS, .term = 4});
	assert_int_equal(said(&world, MESSAGE_VOTE, WITNESS)->endorser, 0);
	step(&world, HARD_STATE_APPENDED(10, 5000));
	step(&world, FLUSHED(5000));
	denial.kind = MESSAGE_VOTE_ANSWER;
	denial.term = 4;
	receive(&world, denial);
	assert_null(said(&world, MESSAGE_VOTE, WITNESS));
	receive(&world, (RaftMessage){.kind = MESSAGE_VOTE_ANSWER, .from = A, .term = 4});
	assert_int_equal(said(&world, MESSAGE_VOTE, WITNESS)->endorser, A);
	assert_int_equal(world.raft.role, ROLE_CANDIDATE);
	hear_vote(&world);
	assert_true(raft_holds_witness(&world.raft));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_leader_that_is_left_alone_goes_on),
		cmocka_unit_test(a_member_without_a_connection_is_missed_sooner),
		cmocka_unit_test(who_holds_the_witness_waits_for_its_own_disk),
		cmocka_unit_test(without_an_answer_the_leader_steps_down),
		cmocka_unit_test(a_vote_that_comes_late_needs_no_election),
		cmocka_unit_test(entries_that_wait_too_long_are_a_reason_to_ask),
		cmocka_unit_test(a_slow_member_is_no_reason_to_ask),
		cmocka_unit_test(a_late_member_can_still_take_over),
		cmocka_unit_test(the_witness_hears_little_while_the_members_are_together),
		cmocka_unit_test(a_leader_goes_back_to_the_members),
		cmocka_unit_test(test_return_waits_for_slow_member),
		cmocka_unit_test(who_has_asked_wants_a_new_term),
		cmocka_unit_test(a_return_that_takes_too_long_is_given_up),
		cmocka_unit_test(a_line_that_comes_and_goes_costs_few_elections),
		cmocka_unit_test(a_follower_takes_over_with_the_witness),
		cmocka_unit_test(nobody_stands_against_a_member_that_is_well),
		cmocka_unit_test(the_members_are_asked_first),
		cmocka_unit_test(who_takes_over_from_an_ill_leader_asks_at_once),
		cmocka_unit_test(a_leader_that_meets_a_higher_term_stands_at_once),
		cmocka_unit_test(a_configuration_has_one_witness_beside_two_members),
		cmocka_unit_test(a_change_needs_voters_that_can_be_reached),
		cmocka_unit_test(who_is_to_be_removed_does_not_use_the_witness),
		cmocka_unit_test(a_leader_asks_before_it_removes_the_other_member),
		cmocka_unit_test(a_witness_gets_its_vote_when_it_has_answered),
		cmocka_unit_test(only_the_adding_leader_may_create),
		cmocka_unit_test(the_record_is_created_after_an_election),
		cmocka_unit_test(a_voided_addition_creates_no_record),
		cmocka_unit_test(a_removed_member_never_campaigns),
		cmocka_unit_test(only_a_vote_endorses_a_vote),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

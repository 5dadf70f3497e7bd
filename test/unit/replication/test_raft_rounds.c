/*
 * test_raft_rounds.c
 *	  The consensus core, event by event: a leader has its leadership confirmed, and tells what is committed.
 *
 * test/unit/replication/test_raft_rounds.c
 */
#include "rusd.h"

#include "../fixtures/raft_fixture.h"

/* [raft-12] */
static void
a_read_waits_for_a_round_of_its_own(void **state)
{
	World world = {0};
	uint64_t id, round;

	(void) state;
	lead_three(&world);
	/* raft answers no read before an entry of its own term is committed. */
	step(&world, (RaftEvent){.kind = RAFT_READ});
	assert_int_equal(world.update.read_count, 1);
	assert_int_equal(world.update.reads[0].index, 0);
	acknowledge(&world, A, 11);
	assert_int_equal(world.raft.commit_index, 11);
	step(&world, TICK);
	round = said(&world, MESSAGE_HEARTBEAT, A)->round;
	id = step(&world, (RaftEvent){.kind = RAFT_READ})->read_id;
	/* An answer to an earlier round does not confirm this one. */
	receive(
		&world,
		(RaftMessage){
			.kind = MESSAGE_HEARTBEAT_ANSWER, .from = A, .term = 4, .round = round, .index = 11});
	assert_int_equal(world.update.read_count, 0);
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	assert_int_equal(said(&world, MESSAGE_HEARTBEAT, A)->round, round + 1);
	receive(&world, (RaftMessage){.kind = MESSAGE_HEARTBEAT_ANSWER,
								  .from = A,
								  .term = 4,
								  .round = round + 1,
								  .index = 11});
	assert_int_equal(world.update.read_count, 1);
	assert_int_equal(world.update.reads[0].read_id, id);
	assert_int_equal(world.update.reads[0].index, 11);
}

/*
 * [raft-12] If a voter asks for a read index, it follows this leader.  Together with the leader that is a
 * majority of three.  A learner does not count, nor does a member that may have forgotten its vote.
 */
static void
a_voter_that_asks_for_a_read_index_confirms_it(void **state)
{
	World world = {0};
	RaftMessage question = {.kind = MESSAGE_READ, .from = A, .term = 4, .read_id = 7};

	(void) state;
	lead_three(&world);
	/* No entry of this term is committed yet.  The member is told so, and asks again. */
	receive(&world, question);
	assert_int_equal(said(&world, MESSAGE_READ_ANSWER, A)->read_id, 7);
	assert_int_equal(said(&world, MESSAGE_READ_ANSWER, A)->index, 0);
	acknowledge(&world, A, 11);
	receive(&world, question);
	assert_int_equal(said(&world, MESSAGE_READ_ANSWER, A)->read_id, 7);
	assert_int_equal(said(&world, MESSAGE_READ_ANSWER, A)->index, 11);
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	assert_null(said(&world, MESSAGE_HEARTBEAT, A));
	world.raft.configuration.members[1].is_learner = true;
	receive(&world, question);
	assert_int_equal(world.update.message_count, 0);
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	assert_non_null(said(&world, MESSAGE_HEARTBEAT, B));
}

#define ASKED_A 1U
#define ASKED_B 2U

/* Returns the members to which the turn sends a heartbeat. */
static unsigned
asked_in_turn(World *world, bool is_prompt)
{
	step(world, (RaftEvent){.kind = RAFT_TURN, .is_prompt = is_prompt});
	return (said(world, MESSAGE_HEARTBEAT, A) != NULL ? ASKED_A : 0) |
		   (said(world, MESSAGE_HEARTBEAT, B) != NULL ? ASKED_B : 0);
}

static unsigned
asked_for_read(World *world)
{
	assert_int_equal(step(world, (RaftEvent){.kind = RAFT_READ})->read_count, 0);
	return asked_in_turn(world, true);
}

/* Returns the number of reads that the response confirms. */
static uint32_t
respond_to_round(World *world, uint64_t member)
{
	receive(world, (RaftMessage){.kind = MESSAGE_HEARTBEAT_ANSWER,
								 .from = member,
								 .term = 4,
								 .round = world->raft.round,
								 .index = 11});
	return world->update.read_count;
}

/* [raft-28] */
static void
rounds_for_reads_are_hedged(void **state)
{
	const unsigned all = ASKED_A | ASKED_B;
	World world = {0};

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	assert_int_equal(asked_for_read(&world), all);
	assert_int_equal(respond_to_round(&world, B), 1);
	assert_int_equal(respond_to_round(&world, A), 0);
	step(&world, TICK);
	assert_non_null(said(&world, MESSAGE_HEARTBEAT, A));
	assert_int_equal(asked_for_read(&world), ASKED_B);

	/* B stalls.  All are asked, once. */
	assert_int_equal(asked_in_turn(&world, true), 0);
	assert_int_equal(asked_in_turn(&world, false), all);
	assert_int_equal(asked_in_turn(&world, false), 0);
	assert_int_equal(respond_to_round(&world, A), 1);
	assert_int_equal(asked_in_turn(&world, false), 0);

	/* A late round selects nobody. */
	assert_int_equal(asked_for_read(&world), all);
	assert_int_equal(respond_to_round(&world, A), 1);
	assert_int_equal(asked_for_read(&world), ASKED_A);

	/* New reads restart the timer, so they must not wait for the same member. */
	assert_int_equal(asked_for_read(&world), all);
	assert_int_equal(respond_to_round(&world, B), 2);
}

/* [raft-11] LEASE-23, LEASE-33: a majority must confirm the leader before it answers about leases. */
static void
a_leader_confirms_before_it_speaks_of_leases(void **state)
{
	World world = {0};
	uint64_t id;

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	id = step(&world, (RaftEvent){.kind = RAFT_CONFIRM})->read_id;
	assert_int_equal(world.update.read_count, 0);
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	receive(&world, (RaftMessage){.kind = MESSAGE_HEARTBEAT_ANSWER,
								  .from = A,
								  .term = 4,
								  .round = world.raft.round,
								  .index = 11});
	assert_int_equal(world.update.read_count, 1);
	assert_int_equal(world.update.reads[0].read_id, id);
	assert_int_equal(world.update.reads[0].index, 11);
	/* Another member becomes the leader before the confirmation comes. */
	id = step(&world, (RaftEvent){.kind = RAFT_CONFIRM})->read_id;
	receive(&world, (RaftMessage){.kind = MESSAGE_HEARTBEAT, .from = A, .term = 5});
	assert_int_equal(world.update.read_count, 1);
	assert_int_equal(world.update.reads[0].read_id, id);
	assert_int_equal(world.update.reads[0].index, 0);
	/* A follower asks nobody, because only its leader could confirm. */
	step(&world, (RaftEvent){.kind = RAFT_CONFIRM});
	assert_int_equal(world.update.reads[0].index, 0);
	assert_int_equal(world.update.message_count, 0);
}

/* [raft-11] */
static void
what_a_leader_decided_gets_an_index_in_its_term_or_none(void **state)
{
	World world = {0};

	(void) state;
	lead_three(&world);
	step(&world, (RaftEvent){.kind = RAFT_PROPOSE, .term = 3});
	assert_int_equal(world.update.propose_status, RUSD_NO_LEADER);
	assert_int_equal(world.raft.last_index, 11);
	step(&world, (RaftEvent){.kind = RAFT_PROPOSE, .term = 4});
	assert_int_equal(world.update.propose_status, RUSD_OK);
	assert_int_equal(world.update.propose_index, 12);
}

/* A member that has all entries is told what is committed.  It sends no answer. */
static void
news_of_a_commit_are_not_answered(void **state)
{
	World world = {0};
	RaftMessage news;

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	news = *said(&world, MESSAGE_APPEND, A);
	assert_true(news.is_news);
	assert_int_equal(news.commit_index, 11);
	assert_false(said(&world, MESSAGE_APPEND, B)->is_news);

	world = (World){0};
	start_three(&world, (HardState){.term = 4, .commit_index = 9, .commit_term = 3}, 11, 4);
	news.from = B;
	receive(&world, news);
	assert_int_equal(world.raft.commit_index, 11);
	assert_int_equal(world.update.message_count, 0);
	receive(&world, news);
	assert_int_equal(world.update.message_count, 0);
	/* If it has lost the entries, it answers that. */
	world = (World){0};
	start_three(&world, (HardState){.term = 4, .commit_index = 9, .commit_term = 3}, 10, 3);
	receive(&world, news);
	assert_true(said(&world, MESSAGE_APPEND_ANSWER, B)->reject);
}

/* The news go with the next entries, if these come in time. */
static void
news_of_a_commit_can_wait_for_entries(void **state)
{
	const RaftEvent holding = {.kind = RAFT_TURN, .holds_news = true};
	World world = {0};

	(void) state;
	lead_three(&world);
	assert_false(raft_owes_news(&world.raft));
	acknowledge(&world, A, 11);
	assert_true(raft_owes_news(&world.raft));
	step(&world, holding);
	assert_null(said(&world, MESSAGE_APPEND, A));
	assert_non_null(said(&world, MESSAGE_APPEND, B)); /* it lacks the entry itself */
	assert_true(raft_owes_news(&world.raft));
	step(&world, PROPOSE);
	step(&world, APPENDED(12, 7000));
	step(&world, holding);
	assert_false(said(&world, MESSAGE_APPEND, A)->is_news);
	assert_int_equal(said(&world, MESSAGE_APPEND, A)->commit_index, 11);
	assert_false(raft_owes_news(&world.raft));
	/* If no entries come, they are sent alone. */
	acknowledge(&world, A, 12);
	step(&world, FLUSHED(7000));
	step(&world, holding);
	assert_null(said(&world, MESSAGE_APPEND, A));
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	assert_true(said(&world, MESSAGE_APPEND, A)->is_news);
	assert_false(raft_owes_news(&world.raft));
}

static void
a_leader_is_settled_if_no_answer_changes_anything(void **state)
{
	World world = {0};

	(void) state;
	lead_three(&world);
	assert_false(raft_is_settled(&world.raft));
	acknowledge(&world, A, 11);
	assert_int_equal(world.raft.commit_index, 11);
	assert_false(raft_is_settled(&world.raft)); /* B has not said what its log holds */
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	acknowledge(&world, B, 11);
	assert_true(raft_is_settled(&world.raft));
	step(&world, PROPOSE);
	assert_false(raft_is_settled(&world.raft));
	step(&world, APPENDED(12, 7000));
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	assert_false(raft_is_settled(&world.raft));
	/* The disk of this member completes the majority, whatever B says. */
	acknowledge(&world, A, 12);
	assert_int_equal(world.raft.commit_index, 11);
	assert_true(raft_is_settled(&world.raft));
	step(&world, FLUSHED(7000));
	assert_int_equal(world.raft.commit_index, 12);
	assert_true(raft_is_settled(&world.raft));
	/* A read waits for the word of a quorum. */
	step(&world, (RaftEvent){.kind = RAFT_READ});
	assert_false(raft_is_settled(&world.raft));
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	receive(&world, (RaftMessage){.kind = MESSAGE_HEARTBEAT_ANSWER,
								  .from = A,
								  .term = 4,
								  .index = 12,
								  .round = world.raft.round});
	assert_true(raft_is_settled(&world.raft));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_read_waits_for_a_round_of_its_own),
		cmocka_unit_test(a_voter_that_asks_for_a_read_index_confirms_it),
		cmocka_unit_test(rounds_for_reads_are_hedged),
		cmocka_unit_test(a_leader_confirms_before_it_speaks_of_leases),
		cmocka_unit_test(what_a_leader_decided_gets_an_index_in_its_term_or_none),
		cmocka_unit_test(news_of_a_commit_are_not_answered),
		cmocka_unit_test(news_of_a_commit_can_wait_for_entries),
		cmocka_unit_test(a_leader_is_settled_if_no_answer_changes_anything),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_raft_forks.c
 *	  Tagged terms, and messages that contradict committed entries.
 *
 * test/unit/replication/test_raft_forks.c
 */
#include "../fixtures/raft_fixture.h"

#define TAG_TERMS ((RaftEvent){.kind = RAFT_TAG_TERMS})
/* Two leaders of election term 3. */
#define OURS term_tagged(3, 500)
#define THEIRS term_tagged(3, 400)

/* A follower in term 3 that has committed all its 10 entries. */
static void
start_follower(World *world, uint64_t entry_term)
{
	*world = (World){0};
	start_three(world, (HardState){.term = 3, .commit_index = 10, .commit_term = entry_term}, 10,
				entry_term);
}

static RaftMessage
append_of(uint64_t term, uint64_t after, uint64_t last_index, uint64_t commit_index)
{
	return (RaftMessage){.kind = MESSAGE_APPEND,
						 .from = A,
						 .term = term_untagged(term),
						 .index = after,
						 .log_term = term,
						 .last_index = last_index,
						 .commit_index = commit_index,
						 .commit_term = commit_index == 0 ? 0 : term,
						 .runs = {{after + 1, term}},
						 .run_count = last_index > after};
}

static void
expect_conflict(World *world, RaftMessage message, RaftConflictKind kind)
{
	const RaftUpdate *update = receive(world, message);

	assert_int_equal(update->conflict.kind, kind);
	assert_int_equal(update->conflict.member, A);
	assert_int_equal(update->message_count + update->read_count + update->append_count, 0);
	assert_false(update->snapshot_wanted);
	assert_int_equal(world->raft.last_index, 10);
}

/* [raft-20] */
static void
each_leader_draws_its_own_tag(void **state)
{
	uint64_t terms[2];

	(void) state;
	for (uint64_t i = 0; i < lengthof(terms); i++)
	{
		World world = {0};

		lead_three(&world);
		assert_int_equal(step(&world, PROPOSE)->propose_term, 4);
		step(&world, (RaftEvent){.kind = RAFT_TICK, .random = i << 40});
		step(&world, TAG_TERMS);
		terms[i] = step(&world, PROPOSE)->propose_term;
		assert_true(term_is_tagged(terms[i]));
		assert_int_equal(term_untagged(terms[i]), 4);
		assert_int_equal(world.raft.hard_state.term, 4);
		step(&world, (RaftEvent){.kind = RAFT_TICK, .random = UINT64_MAX});
		assert_int_equal(step(&world, PROPOSE)->propose_term, terms[i]);
	}
	assert_int_not_equal(terms[0], terms[1]);
}

/* [raft-20] The new leader may not have applied the level yet. */
static void
tags_continue_after_a_restart(void **state)
{
	World world = {0};

	(void) state;
	start_with(&world, (HardState){.term = 3}, 10, OURS);
	step(&world, TICK);
	step(&world, HARD_STATE_APPENDED(10, 5000));
	step(&world, FLUSHED(5000));
	assert_int_equal(world.raft.role, ROLE_LEADER);
	assert_true(term_is_tagged(world.update.records[0].term));
	assert_int_equal(term_untagged(world.update.records[0].term), 4);
}

static void
votes_ignore_tags(void **state)
{
	RaftMessage vote = {.kind = MESSAGE_VOTE, .from = A, .term = 5, .index = 9, .log_term = 3};
	World world = {0};

	(void) state;
	start_three(&world, (HardState){.term = 3}, 10, OURS);
	tick_until_it_asks(&world);
	assert_int_equal(said(&world, MESSAGE_PRE_VOTE, A)->log_term, 3);
	assert_true(receive(&world, vote)->messages[0].reject);
	vote.log_term = 4;
	assert_false(receive(&world, vote)->messages[0].reject);
}

/* [raft-21] Wherever the message lies, with or without entries, tags or a compacted Raft log. */
static void
contradicting_appends_are_not_acknowledged(void **state)
{
	const uint64_t terms[][2] = {{OURS, THEIRS}, {THEIRS, OURS}, {OURS, term_tagged(4, 1)}, {3, 4}};
	World world;

	(void) state;
	for (size_t i = 0; i < 2 * lengthof(terms); i++)
		for (uint64_t after = 7; after <= 10; after++)
			for (uint64_t last = after; last <= 12; last++)
			{
				uint64_t ours = terms[i / 2][0], theirs = terms[i / 2][1];

				start_follower(&world, ours);
				step(&world, (RaftEvent){.kind = RAFT_COMPACTED, .index = i % 2 * 10});
				assert_int_equal(
					receive(&world, append_of(ours, after, after, after))->conflict.kind,
					CONFLICT_NONE);
				expect_conflict(&world, append_of(theirs, after, last, 0), CONFLICT_APPEND);
				expect_conflict(&world, append_of(theirs, after, last, 20), CONFLICT_LEADER);
			}
}

/* [raft-21] Otherwise the member would serve its own branch as a linearizable read. */
static void
read_indexes_and_snapshots_of_a_fork_are_refused(void **state)
{
	static const RaftMessageKind kinds[] = {MESSAGE_READ_ANSWER, MESSAGE_SNAPSHOT};
	World world;

	(void) state;
	for (size_t i = 0; i < lengthof(kinds); i++)
	{
		start_follower(&world, OURS);
		expect_conflict(&world,
						(RaftMessage){.kind = kinds[i],
									  .from = A,
									  .term = 4,
									  .index = 9,
									  .log_term = term_tagged(4, 1),
									  .commit_index = 20,
									  .commit_term = term_tagged(4, 1)},
						CONFLICT_LEADER);
	}
}

static void
a_candidate_of_a_fork_changes_nothing(void **state)
{
	World world;

	(void) state;
	start_follower(&world, OURS);
	expect_conflict(&world,
					(RaftMessage){.kind = MESSAGE_VOTE,
								  .from = A,
								  .term = 9,
								  .index = 30,
								  .log_term = 3,
								  .commit_index = 30,
								  .commit_term = THEIRS},
					CONFLICT_PEER);
	assert_int_equal(world.raft.hard_state.term, 3);
	assert_int_equal(world.raft.hard_state.vote, 0);
}

static void
a_second_leader_of_the_term_is_reported(void **state)
{
	World world = {0};

	(void) state;
	lead_three(&world);
	receive(&world, (RaftMessage){.kind = MESSAGE_HEARTBEAT, .from = A, .term = 4});
	assert_int_equal(world.update.conflict.kind, CONFLICT_ELECTION);
	assert_int_equal(world.raft.role, ROLE_FOLLOWER);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_leader_draws_its_own_tag),
		cmocka_unit_test(tags_continue_after_a_restart),
		cmocka_unit_test(votes_ignore_tags),
		cmocka_unit_test(contradicting_appends_are_not_acknowledged),
		cmocka_unit_test(read_indexes_and_snapshots_of_a_fork_are_refused),
		cmocka_unit_test(a_candidate_of_a_fork_changes_nothing),
		cmocka_unit_test(a_second_leader_of_the_term_is_reported),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

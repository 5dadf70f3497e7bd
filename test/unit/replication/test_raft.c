/*
 * test_raft.c
 *	  The consensus core, event by event: one voter, and what members say to each other.
 *
 * test/unit/replication/test_raft.c
 */
#include "rusd.h"

#include "../fixtures/raft_fixture.h"

/*
 * Makes the member the leader of term 4.  Entry 11 is the first of the term and ends at position
 * 6000.
 */
static void
lead(World *world)
{
	start_with(world, (HardState){.term = 3, .vote = ME, .commit_index = 9, .commit_term = 3}, 10,
			   3);
	step(world, TICK);
	step(world, HARD_STATE_APPENDED(10, 5000));
	step(world, FLUSHED(5000));
	step(world, APPENDED(11, 6000));
	assert_int_equal(world->raft.role, ROLE_LEADER);
}

static void
the_only_voter_elects_itself_at_the_first_tick(void **state)
{
	World world = {0};
	RaftUpdate *update;

	(void) state;
	start_with(&world, (HardState){.term = 3, .vote = 0, .commit_index = 9, .commit_term = 3}, 10,
			   3);
	assert_int_equal(world.raft.role, ROLE_FOLLOWER);
	update = step(&world, TICK);
	assert_true(update->role_changed);
	assert_int_equal(world.raft.role, ROLE_CANDIDATE);
	assert_int_equal(update->record_count, 1);
	assert_int_equal(update->records[0].kind, RAFT_RECORD_HARD_STATE);
	assert_int_equal(update->records[0].hard_state.term, 4);
	assert_int_equal(update->records[0].hard_state.vote, ME);
	assert_int_equal(update->records[0].hard_state.commit_index, 9);
	/* It does not campaign again while it waits for its disk. */
	assert_int_equal(step(&world, TICK)->record_count, 0);
	assert_int_equal(world.raft.hard_state.term, 4);
}

static uint32_t
ticks_until_it_campaigns(uint32_t elapsed)
{
	World world = {.elapsed = elapsed};
	uint32_t ticks = 0;

	world.configuration =
		(RaftConfiguration){.member_count = 3, .members = {{ME, 0}, {0x12, 0}, {0x13, 0}}};
	start_with(&world, (HardState){.term = 3, .commit_index = 9, .commit_term = 3}, 10, 3);
	for (; world.raft.role == ROLE_FOLLOWER && ticks < 3 * ELECTION; ticks++)
		step(&world, TICK);
	assert_int_equal(world.raft.role, ROLE_PRE_CANDIDATE);
	return ticks;
}

/* BOOT-26: ticks that count as passed before the start shorten the first timeout. */
static void
the_first_timeout_may_be_short(void **state)
{
	(void) state;
	assert_true(ticks_until_it_campaigns(0) >= ELECTION);
	assert_int_equal(ticks_until_it_campaigns(0),
					 ticks_until_it_campaigns(ELECTION - 3) + ELECTION - 3);
}

/* [raft-1] */
static void
its_vote_counts_only_when_it_is_durable(void **state)
{
	World world = {0};
	RaftUpdate *update;

	(void) state;
	start_with(&world, (HardState){.term = 3, .commit_index = 10, .commit_term = 3}, 10, 3);
	step(&world, TICK);
	/* Entries are appended and flushed, but the hard state with the vote is not. */
	step(&world, APPENDED(10, 4608));
	step(&world, FLUSHED(4608));
	assert_int_equal(world.raft.role, ROLE_CANDIDATE);
	step(&world, HARD_STATE_APPENDED(10, 5000));
	assert_int_equal(world.raft.role, ROLE_CANDIDATE);
	step(&world, FLUSHED(4999));
	assert_int_equal(world.raft.role, ROLE_CANDIDATE);
	update = step(&world, FLUSHED(5000));
	assert_int_equal(world.raft.role, ROLE_LEADER);
	assert_int_equal(world.raft.leader_id, ME);
	assert_int_equal(update->record_count, 1);
	assert_int_equal(update->records[0].kind, RAFT_RECORD_EMPTY);
	assert_int_equal(update->records[0].index, 11);
	assert_int_equal(update->records[0].term, 4);
}

/* [raft-3] */
static void
nothing_is_committed_below_the_terms_first_entry(void **state)
{
	World world = {0};
	RaftUpdate *update;

	(void) state;
	start_with(&world, (HardState){.term = 3, .commit_index = 7, .commit_term = 2}, 10, 3);
	step(&world, TICK);
	step(&world, HARD_STATE_APPENDED(10, 5000));
	update = step(&world, FLUSHED(5000));
	/* A majority has entries 8 to 10 of an old term on disk.  That alone does not commit them. */
	assert_false(update->committed);
	assert_int_equal(world.raft.commit_index, 7);
	assert_int_equal(world.raft.ceiling, 0);
	assert_int_equal(world.raft.floor, 0);

	update = step(&world, APPENDED(11, 6000));
	assert_true(update->bounds_changed);
	assert_int_equal(world.raft.ceiling, 6000);
	assert_int_equal(world.raft.floor, 6000);
	step(&world, FLUSHED(5999));
	assert_int_equal(world.raft.commit_index, 7);
	update = step(&world, FLUSHED(6000));
	assert_true(update->committed);
	assert_int_equal(world.raft.commit_index, 11);
	assert_int_equal(world.raft.commit_term, 4);
	assert_int_equal(world.raft.commit_position, 6000);
}

/* [raft-8] */
static void
entries_are_committed_by_batches(void **state)
{
	World world = {0};
	RaftUpdate *update;

	(void) state;
	lead(&world);
	for (uint64_t n = 12; n <= 20; n++)
	{
		update = step(&world, PROPOSE);
		assert_int_equal(update->propose_status, RUSD_OK);
		assert_int_equal(update->propose_index, n);
		assert_int_equal(update->propose_term, 4);
	}
	step(&world, APPENDED(15, 7000));
	step(&world, APPENDED(20, 8000));
	assert_int_equal(world.raft.ceiling, 8000);
	assert_int_equal(world.raft.floor, 6000);
	step(&world, FLUSHED(7500));
	assert_int_equal(world.raft.commit_index, 15);
	assert_int_equal(world.raft.commit_position, 7000);
	step(&world, FLUSHED(8000));
	assert_int_equal(world.raft.commit_index, 20);
	/* An idle mark moves the positions, but has no index. */
	step(&world, APPENDED(20, 8512));
	update = step(&world, FLUSHED(8512));
	assert_int_equal(world.raft.commit_index, 20);
	assert_int_equal(world.raft.commit_position, 8512);
	/* A position below an earlier one is ignored. */
	update = step(&world, FLUSHED(8000));
	assert_false(update->committed);
	assert_int_equal(world.raft.flushed, 8512);
}

static void
a_flush_may_be_known_before_the_append_was_told(void **state)
{
	World world = {0};

	(void) state;
	lead(&world);
	step(&world, PROPOSE);
	step(&world, FLUSHED(7000)); /* the walwriter has published a later position meanwhile */
	assert_int_equal(world.raft.commit_position, 6000);
	step(&world, APPENDED(12, 7000));
	assert_int_equal(world.raft.commit_index, 12);
	assert_int_equal(world.raft.commit_position, 7000);
}

/* [raft-5] */
static void
only_a_leader_gives_out_indexes(void **state)
{
	World world = {0};

	(void) state;
	start_with(&world, (HardState){.term = 3, .commit_index = 10, .commit_term = 3}, 10, 3);
	assert_int_equal(step(&world, PROPOSE)->propose_status, RUSD_NO_LEADER);
	step(&world, TICK);
	assert_int_equal(step(&world, PROPOSE)->propose_status, RUSD_NO_LEADER);
	assert_int_equal(world.raft.last_index, 10);
}

static void
too_many_batches_wait_for_a_flush(void **state)
{
	World world = {0};
	uint64_t index = 11, position = 6000;

	(void) state;
	lead(&world);
	while (step(&world, PROPOSE)->propose_status == RUSD_OK)
		step(&world, APPENDED(++index, position += 512));
	assert_int_equal(world.update.propose_status, RUSD_AGAIN);
	assert_int_equal(world.raft.span_count, SPANS);
	/* One place is taken by what was recovered, another by the first entry of the term. */
	assert_int_equal(index, 11 + SPANS - 2);
	/* Fills the ring several times. */
	for (int i = 0; i < 3 * SPANS; i++)
	{
		step(&world, FLUSHED(position - (SPANS - 2) * 512));
		assert_int_equal(step(&world, PROPOSE)->propose_status, RUSD_OK);
		step(&world, APPENDED(++index, position += 512));
		assert_true(world.raft.commit_index < index);
	}
	step(&world, FLUSHED(position));
	assert_int_equal(world.raft.commit_index, index);
}

static void
reads_are_local_once_the_first_entry_is_applied(void **state)
{
	World world = {0};

	(void) state;
	lead(&world);
	assert_false(raft_reads_are_local(&world.raft));
	step(&world, FLUSHED(6000));
	step(&world, APPLIED(10));
	assert_false(raft_reads_are_local(&world.raft));
	step(&world, APPLIED(11));
	assert_true(raft_reads_are_local(&world.raft));
	step(&world, APPLIED(9)); /* never back */
	assert_true(raft_reads_are_local(&world.raft));
	/* The entry that made this member the only voter is not applied yet. */
	world.raft.configuration.index = 12;
	assert_false(raft_reads_are_local(&world.raft));
}

static void
starts_that_contradict_themselves_are_refused(void **state)
{
	RaftConfiguration configuration = {.member_count = 1, .members[0].id = ME};
	RaftSpan spans[1];
	RaftRun runs[2];
	RaftRun known = {1, 1};
	const RaftStart good = {.member_id = ME,
							.options.election_ticks = ELECTION,
							.configuration = &configuration,
							.hard_state = {.term = 1, .commit_index = 4, .commit_term = 1},
							.last_index = 4,
							.last_term = 1,
							.known_runs = &known,
							.known_run_count = 1,
							.log_end = 5000,
							.commit_position = 5000,
							.spans = spans,
							.span_capacity = 1,
							.runs = runs,
							.run_capacity = 2};
	RaftStart bad;
	Raft raft;

	(void) state;
	assert_int_equal(raft_init(&raft, &good), RUSD_OK);
	bad = good;
	bad.hard_state.commit_index = 5;
	assert_int_equal(raft_init(&raft, &bad), RUSD_INVALID);
	bad = good;
	bad.commit_position = 5001;
	assert_int_equal(raft_init(&raft, &bad), RUSD_INVALID);
	bad = good;
	bad.last_term = 2;
	assert_int_equal(raft_init(&raft, &bad), RUSD_INVALID);
	bad = good;
	bad.known_run_count = 0;
	assert_int_equal(raft_init(&raft, &bad), RUSD_INVALID);
	bad = good;
	bad.options.election_ticks = 0;
	assert_int_equal(raft_init(&raft, &bad), RUSD_INVALID);
}

/* ---- three voters --------------------------------------------------------------------------- */
/* A leader that was restarted asks for votes at once, and whoever has followed it does not ignore it. */
static void
a_leader_that_was_restarted_is_elected_at_once(void **state)
{
	World follows = {0};
	World leads = {0};
	RaftMessage question = {
		.kind = MESSAGE_PRE_VOTE, .from = A, .term = 4, .index = 10, .log_term = 3};

	(void) state;
	start_three(&follows, (HardState){.term = 3, .commit_index = 9, .commit_term = 3}, 10, 3);
	receive(&follows, (RaftMessage){.kind = MESSAGE_HEARTBEAT, .from = A, .term = 3});
	assert_int_equal(follows.raft.leader_id, A);
	question.from = B;
	receive(&follows, question);
	assert_null(said(&follows, MESSAGE_PRE_VOTE_ANSWER, B));
	question.from = A;
	receive(&follows, question);
	assert_false(said(&follows, MESSAGE_PRE_VOTE_ANSWER, A)->reject);

	start_three(&leads, (HardState){.term = 3, .vote = ME, .commit_index = 9, .commit_term = 3}, 10,
				3);
	assert_int_equal(leads.raft.timeout, leads.raft.options.election_ticks);
}

static void
a_pre_vote_changes_no_term(void **state)
{
	World world = {0};
	const RaftMessage *message;

	(void) state;
	start_three(&world, (HardState){.term = 3, .commit_index = 9, .commit_term = 3}, 10, 3);
	tick_until_it_asks(&world);
	assert_int_equal(world.update.record_count, 0);
	assert_int_equal(world.raft.hard_state.term, 3);
	message = said(&world, MESSAGE_PRE_VOTE, B);
	assert_non_null(message);
	assert_int_equal(message->term, 4);
	assert_int_equal(message->index, 10);
	assert_int_equal(message->log_term, 3);
	assert_int_equal(message->commit_index, 9);
	assert_int_equal(message->depends_on, 0);
	/* A majority has granted the pre-vote.  The requests wait for no flush [raft-30]. */
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = B, .term = 4});
	assert_int_equal(world.raft.role, ROLE_CANDIDATE);
	assert_int_equal(world.update.records[0].hard_state.vote, ME);
	assert_int_equal(said(&world, MESSAGE_VOTE, A)->depends_on, 0);
}

/*
 * The member asks for pre-votes, and another one asks it.  Returns true if it goes on with its own
 * election.
 */
static bool
goes_on_beside(uint64_t from, uint64_t index)
{
	World world = {0};

	start_three(&world, (HardState){.term = 3}, 10, 3);
	tick_until_it_asks(&world);
	receive(&world,
			(RaftMessage){
				.kind = MESSAGE_PRE_VOTE, .from = from, .term = 4, .index = index, .log_term = 3});
	assert_int_equal(said(&world, MESSAGE_PRE_VOTE_ANSWER, from)->reject, index < 10);
	return world.raft.role == ROLE_PRE_CANDIDATE;
}

static void
of_two_who_ask_at_once_one_gives_way(void **state)
{
	(void) state;
	assert_false(goes_on_beside(ME + 1, 10));
	assert_true(goes_on_beside(ME - 1, 10));
	assert_true(goes_on_beside(ME + 1, 9));
	assert_false(goes_on_beside(ME - 1, 11));
}

/* Votes for A in term 4, with a flush that lasts this many whole ticks. */
static void
vote_slowly(World *world, uint32_t ticks)
{
	*world = (World){0};
	start_three(world, (HardState){.term = 3}, 10, 3);
	receive(world,
			(RaftMessage){.kind = MESSAGE_VOTE, .from = A, .term = 4, .index = 10, .log_term = 3});
	step(world, HARD_STATE_APPENDED(10, 5000));
	for (uint32_t i = 0; i <= ticks; i++)
		step(world, TICK);
	step(world, FLUSHED(5000));
}

static bool
grants_pre_vote(World *world, uint64_t from)
{
	RaftMessage request = {
		.kind = MESSAGE_PRE_VOTE, .from = from, .term = 5, .index = 10, .log_term = 3};

	step(world, (RaftEvent){.kind = RAFT_RECEIVE, .message = &request, .is_deserted = true});
	return !said(world, MESSAGE_PRE_VOTE_ANSWER, from)->reject;
}

static uint32_t
ticks_until_rival_is_granted(uint32_t flush_ticks)
{
	World world;
	uint32_t ticks = 0;

	vote_slowly(&world, flush_ticks);
	for (; !grants_pre_vote(&world, B) && ticks < 20 * ELECTION; ticks++)
		step(&world, TICK);
	return ticks;
}

/* [raft-32] */
static void
a_slow_voter_gives_its_candidate_time_to_win(void **state)
{
	World world;

	(void) state;
	assert_int_equal(ticks_until_rival_is_granted(0), 0);
	assert_int_equal(ticks_until_rival_is_granted(3 * ELECTION), 3 * ELECTION);
	assert_int_equal(ticks_until_rival_is_granted(10 * ELECTION), 4 * ELECTION);

	vote_slowly(&world, ELECTION / 2);
	assert_true(grants_pre_vote(&world, A));
	assert_false(grants_pre_vote(&world, B));
	/* A wins and then disconnects, and the failover does not wait. */
	receive(&world, (RaftMessage){.kind = MESSAGE_HEARTBEAT, .from = A, .term = 4});
	assert_true(grants_pre_vote(&world, B));
}

static void
who_hears_a_leader_gives_no_vote(void **state)
{
	World world = {0};

	(void) state;
	start_three(&world, (HardState){.term = 3}, 10, 3);
	receive(&world, (RaftMessage){.kind = MESSAGE_HEARTBEAT, .from = A, .term = 3});
	assert_int_equal(world.raft.leader_id, A);
	receive(&world,
			(RaftMessage){.kind = MESSAGE_VOTE, .from = B, .term = 9, .index = 99, .log_term = 8});
	assert_int_equal(world.update.message_count, 0);
	assert_int_equal(world.raft.hard_state.term, 3);
	/* It grants this vote, because the leader itself has asked that member to take over. */
	receive(&world, (RaftMessage){.kind = MESSAGE_VOTE,
								  .from = B,
								  .term = 4,
								  .index = 99,
								  .log_term = 3,
								  .transfer = true});
	assert_false(said(&world, MESSAGE_VOTE_ANSWER, B)->reject);
	assert_true(said(&world, MESSAGE_VOTE_ANSWER, B)->depends_on == RAFT_AFTER_TURN);
	/* One vote a term. */
	receive(&world,
			(RaftMessage){.kind = MESSAGE_VOTE, .from = A, .term = 4, .index = 99, .log_term = 3});
	assert_true(said(&world, MESSAGE_VOTE_ANSWER, A)->reject);
}

static void
a_majority_of_others_commits_without_this_disk(void **state)
{
	World world = {0};

	(void) state;
	lead_three(&world);
	step(&world, PROPOSE);
	step(&world, APPENDED(12, 7000));
	assert_int_equal(world.raft.ceiling, 0); /* no other member has the first entry of the term */
	acknowledge(&world, A, 12);
	/* One more disk, here or at another member, makes a majority. */
	assert_int_equal(world.raft.ceiling, 7000);
	assert_int_equal(world.raft.commit_index, 11);
	acknowledge(&world, B, 12);
	assert_int_equal(world.raft.commit_index, 12);
	assert_int_equal(world.raft.commit_position, 7000);
	assert_int_equal(world.raft.flushed, 6000);
}

/* The answer comes so late that raft has forgotten the batches of the acknowledged entries. */
static void
a_window_opens_when_all_in_it_is_acknowledged(void **state)
{
	World world = {0};
	const RaftMessage *message;
	uint64_t last;

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	acknowledge(&world, B, 11);
	/* Appends more than the window, and more batches than raft remembers.  B keeps up. */
	for (uint64_t i = 12; i < 12 + 2 * SPANS; i++)
	{
		step(&world, PROPOSE);
		step(&world, APPENDED(i, 6000 + (i - 11) * 1000));
		step(&world, FLUSHED(6000 + (i - 11) * 1000));
		step(&world, (RaftEvent){.kind = RAFT_TURN});
		acknowledge(&world, B, i);
	}
	last = world.raft.progress[1].next - 1;
	assert_true(world.raft.progress[1].id == A && last < 20);
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	assert_null(said(&world, MESSAGE_APPEND, A));
	acknowledge(&world, A, last);
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	message = said(&world, MESSAGE_APPEND, A);
	assert_non_null(message);
	assert_int_equal(message->index, last);
	assert_true(message->last_index > last);
}

/*
 * raft has forgotten the batches of these entries, so the carrier cuts the messages as it likes.
 * Each answer must bring the next message, without a tick.
 */
static void
who_is_far_behind_is_not_kept_waiting_for_a_tick(void **state)
{
	World world = {0};
	uint64_t has = 11;
	uint64_t last = 12 + 4 * SPANS;

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, has);
	for (uint64_t i = 12; i <= last; i++)
	{
		step(&world, PROPOSE);
		step(&world, APPENDED(i, 6000 + (i - 11) * 1000));
		step(&world, FLUSHED(6000 + (i - 11) * 1000));
		step(&world, (RaftEvent){.kind = RAFT_TURN});
		acknowledge(&world, B, i);
	}
	has = world.raft.progress[1].next - 1;
	acknowledge(&world, A, has);
	while (has < last - SPANS)
	{
		const RaftMessage *message;

		step(&world, (RaftEvent){.kind = RAFT_TURN});
		message = said(&world, MESSAGE_APPEND, A);
		assert_non_null(message);
		assert_true(message->may_be_cut);
		assert_int_equal(message->index, has);
		has = Min(has + 3, message->last_index);
		acknowledge(&world, A, has);
	}
}

/*
 * [raft-6] A follower takes more small batches than it can remember, and no majority commits them.
 * Then it becomes the leader, which appends one entry more.
 */
static void
batches_that_find_no_place_are_joined(void **state)
{
	World world = {0};
	uint64_t last = 10;
	const RaftMessage *message;

	(void) state;
	start_three(&world, (HardState){.term = 3, .commit_index = 9, .commit_term = 3}, 10, 3);
	for (; last < 10 + 2 * SPANS; last++)
	{
		receive(&world, (RaftMessage){.kind = MESSAGE_APPEND,
									  .from = A,
									  .term = 3,
									  .index = last,
									  .log_term = 3,
									  .last_index = last + 1,
									  .runs = {{last + 1, 3}},
									  .run_count = 1});
		step(&world, APPENDED(last + 1, 4096 + (last - 9) * 512));
		/* Each entry is acknowledged as soon as its own batch is flushed. */
		assert_int_equal(said(&world, MESSAGE_APPEND_ANSWER, A)->index, last + 1);
		assert_int_equal(said(&world, MESSAGE_APPEND_ANSWER, A)->depends_on, world.raft.appended);
	}
	step(&world, FLUSHED(world.raft.appended));
	tick_until_it_asks(&world);
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = A, .term = 4});
	step(&world, HARD_STATE_APPENDED(last, 30000));
	step(&world, FLUSHED(30000));
	receive(&world, (RaftMessage){.kind = MESSAGE_VOTE_ANSWER, .from = A, .term = 4});
	assert_int_equal(world.raft.role, ROLE_LEADER);
	step(&world, APPENDED(last + 1, 30512));
	step(&world, FLUSHED(30512));
	assert_int_equal(step(&world, PROPOSE)->propose_status, RUSD_AGAIN);
	/* A lacks joined batches, which may be long.  So the carrier cuts the message. */
	acknowledge(&world, A, last - 2);
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	message = said(&world, MESSAGE_APPEND, A);
	assert_int_equal(message->index, last - 2);
	assert_int_equal(message->last_index, last + 1);
	assert_true(message->may_be_cut);
	acknowledge(&world, A, last + 1);
	assert_int_equal(world.raft.commit_index, last + 1);
	assert_int_equal(world.raft.commit_position, 30512);
	/* From here on there is a place for each batch again. */
	assert_int_equal(step(&world, PROPOSE)->propose_status, RUSD_OK);
	step(&world, APPENDED(last + 2, 31024));
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	assert_false(said(&world, MESSAGE_APPEND, A)->may_be_cut);
	assert_int_equal(said(&world, MESSAGE_APPEND, A)->last_index, last + 2);
}

/* [raft-2] */
static void
a_conflict_is_void_and_what_replaces_it_is_acknowledged_by_position(void **state)
{
	World world = {0};
	RaftMessage append = {.kind = MESSAGE_APPEND,
						  .from = A,
						  .term = 5,
						  .index = 8,
						  .log_term = 3,
						  .last_index = 9,
						  .runs = {{9, 5}},
						  .run_count = 1,
						  .commit_index = 8,
						  .commit_term = 3};

	(void) state;
	start_three(&world, (HardState){.term = 3, .commit_index = 7, .commit_term = 3}, 10, 3);
	receive(&world, append);
	assert_int_equal(world.update.append_first, 9);
	assert_int_equal(world.update.append_count, 1);
	assert_int_equal(world.raft.last_index, 9);
	assert_int_equal(world.raft.last_term, 5);
	assert_int_equal(world.raft.commit_index, 8);
	assert_null(said(&world, MESSAGE_APPEND_ANSWER, A));
	step(&world, HARD_STATE_APPENDED(9, 4608));
	assert_int_equal(said(&world, MESSAGE_APPEND_ANSWER, A)->index, 9);
	assert_int_equal(said(&world, MESSAGE_APPEND_ANSWER, A)->depends_on, 4608);
	/*
	 * The same message again: nothing is written twice, and the answer waits for the same position.
	 */
	receive(&world, append);
	assert_int_equal(world.update.append_count, 0);
	assert_int_equal(said(&world, MESSAGE_APPEND_ANSWER, A)->depends_on, 4608);
	/* Its own entry 10 was durable, and the one that has this index now is not. */
	append.index = 9;
	append.log_term = 5;
	append.last_index = 10;
	append.runs[0].first_index = 10;
	receive(&world, append);
	step(&world, APPENDED(10, 5120));
	assert_int_equal(said(&world, MESSAGE_APPEND_ANSWER, A)->index, 10);
	assert_int_equal(said(&world, MESSAGE_APPEND_ANSWER, A)->depends_on, 5120);
	/* An entry that does not fit is refused.  The answer tells where the earlier term ends. */
	append.index = 20;
	append.last_index = 20;
	append.log_term = 5;
	receive(&world, append);
	assert_true(said(&world, MESSAGE_APPEND_ANSWER, A)->reject);
	assert_int_equal(said(&world, MESSAGE_APPEND_ANSWER, A)->index, 10);
	assert_int_equal(said(&world, MESSAGE_APPEND_ANSWER, A)->refused_at, 20);
}

static void
a_conflict_with_the_first_term_that_is_known_needs_the_state(void **state)
{
	World world = {0};

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	step(&world, APPLIED(11));
	step(&world, (RaftEvent){.kind = RAFT_COMPACTED, .index = 10});
	/* B has an entry 10 of term 2.  So the logs differ from there on, or earlier. */
	receive(&world, (RaftMessage){.kind = MESSAGE_APPEND_ANSWER,
								  .from = B,
								  .term = 4,
								  .reject = true,
								  .refused_at = 10,
								  .index = 10,
								  .log_term = 2});
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	assert_null(said(&world, MESSAGE_APPEND, B));
	assert_int_equal(said(&world, MESSAGE_SNAPSHOT, B)->index, 11);
}

static void
answer_heartbeat(World *world, uint64_t from)
{
	receive(world, (RaftMessage){.kind = MESSAGE_HEARTBEAT_ANSWER,
								 .from = from,
								 .term = 4,
								 .round = world->raft.round});
	step(world, (RaftEvent){.kind = RAFT_TURN});
}

/* What is offered to a dead member is lost.  So its first sign of life brings the next offer. */
static void
a_state_is_offered_again_when_the_member_is_back(void **state)
{
	World world = {0};

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	step(&world, APPLIED(11));
	step(&world, (RaftEvent){.kind = RAFT_COMPACTED, .index = 11});
	answer_heartbeat(&world, B);
	assert_non_null(said(&world, MESSAGE_SNAPSHOT, B));
	/* It died while it fetched. */
	step(&world, (RaftEvent){.kind = RAFT_SNAPSHOT_SENT, .member = B, .failed = true});
	step(&world, (RaftEvent){.kind = RAFT_TURN});
	assert_null(said(&world, MESSAGE_SNAPSHOT, B));
	answer_heartbeat(&world, B);
	assert_null(said(&world, MESSAGE_SNAPSHOT, B));
	step(&world, (RaftEvent){.kind = RAFT_TICK});
	answer_heartbeat(&world, B);
	assert_non_null(said(&world, MESSAGE_SNAPSHOT, B));
	/* The link was down for a while.  Nobody reports whether the offer has arrived. */
	for (int tick = 0; tick < 3; tick++)
	{
		answer_heartbeat(&world, A);
		step(&world, (RaftEvent){.kind = RAFT_TICK});
	}
	answer_heartbeat(&world, B);
	assert_null(said(&world, MESSAGE_SNAPSHOT, B));
	step(&world, (RaftEvent){.kind = RAFT_TICK});
	answer_heartbeat(&world, B);
	assert_non_null(said(&world, MESSAGE_SNAPSHOT, B));
}

/* [raft-9] What the leader sends meanwhile, entries and news of commits, is taken when the state is there. */
static void
a_log_that_is_about_to_be_replaced_does_not_change(void **state)
{
	World world = {0};
	RaftMessage append = {.kind = MESSAGE_APPEND,
						  .from = A,
						  .term = 3,
						  .index = 10,
						  .log_term = 3,
						  .last_index = 11,
						  .runs = {{11, 3}},
						  .run_count = 1,
						  .commit_index = 10,
						  .commit_term = 3};
	RaftMessage heartbeat = {
		.kind = MESSAGE_HEARTBEAT, .from = A, .term = 3, .commit_index = 10, .commit_term = 3};
	RaftEvent state_fetched = {.kind = RAFT_SNAPSHOT_INSTALLING, .index = 20, .log_term = 3};

	(void) state;
	start_three(&world, (HardState){.term = 3, .commit_index = 7, .commit_term = 3}, 10, 3);
	receive(
		&world,
		(RaftMessage){.kind = MESSAGE_SNAPSHOT, .from = A, .term = 3, .index = 20, .log_term = 3});
	assert_true(world.update.snapshot_wanted);
	assert_int_equal(step(&world, state_fetched)->propose_status, RUSD_OK);
	receive(&world, append);
	assert_int_equal(world.update.append_count, 0);
	receive(&world, heartbeat);
	assert_int_equal(world.raft.last_index, 10);
	assert_int_equal(world.raft.commit_index, 7);
	/* It could not be installed: the log goes on. */
	step(&world, (RaftEvent){.kind = RAFT_SNAPSHOT_INSTALLED, .failed = true});
	receive(&world, append);
	assert_int_equal(world.update.append_count, 1);
	assert_int_equal(world.raft.commit_index, 10);
}

/*
 * [raft-9] A member that asks for votes gets a state.  The answers are about its old log, and would be
 * counted by the members of the state.
 */
static void
who_installs_a_state_gives_up_its_election(void **state)
{
	World world = {0};

	(void) state;
	start_three(&world, (HardState){.term = 3, .commit_index = 7, .commit_term = 3}, 10, 3);
	tick_until_it_asks(&world);
	step(&world, (RaftEvent){.kind = RAFT_SNAPSHOT_INSTALLING, .index = 20, .log_term = 3});
	assert_int_equal(world.update.propose_status, RUSD_OK);
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = A, .term = 4});
	assert_int_equal(world.raft.role, ROLE_FOLLOWER);
	assert_int_equal(world.raft.hard_state.term, 3);
}

/* [raft-9] Nobody else has to agree, so its first tick would commit what the state is about to replace. */
static void
the_only_voter_is_not_elected_while_it_installs_a_state(void **state)
{
	World world = {0};

	(void) state;
	start_with(&world, (HardState){.term = 3, .commit_index = 9, .commit_term = 3}, 10, 3);
	step(&world, (RaftEvent){.kind = RAFT_SNAPSHOT_INSTALLING, .index = 20, .log_term = 3});
	assert_int_equal(world.update.propose_status, RUSD_OK);
	step(&world, TICK);
	assert_int_equal(world.raft.role, ROLE_FOLLOWER);
	step(&world, (RaftEvent){.kind = RAFT_SNAPSHOT_INSTALLED, .failed = true});
	step(&world, TICK);
	assert_int_equal(world.raft.role, ROLE_CANDIDATE);
}

static void
who_is_ill_does_not_stand_for_election(void **state)
{
	static const RaftEvent ill_tick = {.kind = RAFT_TICK, .is_ill = true};
	World world = {0};

	(void) state;
	lead_three(&world);
	receive(&world, (RaftMessage){.kind = MESSAGE_HEARTBEAT, .from = A, .term = 5});
	for (int i = 0; i < 3 * ELECTION; i++)
		step(&world, ill_tick);
	assert_int_equal(world.raft.role, ROLE_FOLLOWER);
	receive(&world, (RaftMessage){.kind = MESSAGE_TIMEOUT_NOW, .from = A, .term = 5});
	assert_int_equal(world.raft.role, ROLE_FOLLOWER);
	step(&world, TICK);
	assert_int_equal(world.raft.role, ROLE_PRE_CANDIDATE);
}

/* If only an ill member has the newest entry, it leads until another one has the entry, too. */
static void
who_is_ill_leads_as_a_last_resort(void **state)
{
	static const RaftEvent ill_tick = {.kind = RAFT_TICK, .is_ill = true};
	World world = {0};

	(void) state;
	start_three(&world, (HardState){.term = 3, .commit_index = 9, .commit_term = 3}, 10, 3);
	for (int i = 0; i < 8 * ELECTION - 1; i++)
		step(&world, ill_tick);
	assert_int_equal(world.raft.role, ROLE_FOLLOWER);
	step(&world, ill_tick);
	assert_int_equal(world.raft.role, ROLE_PRE_CANDIDATE);
	receive(&world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = A, .term = 4});
	step(&world, HARD_STATE_APPENDED(10, 5000));
	step(&world, FLUSHED(5000));
	receive(&world, (RaftMessage){.kind = MESSAGE_VOTE_ANSWER, .from = A, .term = 4});
	step(&world, APPENDED(11, 6000));
	step(&world, FLUSHED(6000));
	step(&world, ill_tick);
	assert_int_equal(world.raft.role, ROLE_LEADER);
	assert_null(said(&world, MESSAGE_TIMEOUT_NOW, A));
	acknowledge(&world, A, 11);
	step(&world, ill_tick);
	assert_non_null(said(&world, MESSAGE_TIMEOUT_NOW, A));
}

/* [raft-10] */
static void
a_member_that_lost_its_log_is_told_from_an_old_answer(void **state)
{
	World world = {0};
	RaftMessage answer = {.kind = MESSAGE_HEARTBEAT_ANSWER, .from = A, .term = 4, .index = 10};

	(void) state;
	lead_three(&world);
	step(&world, TICK);
	answer.round = world.raft.round;
	acknowledge(&world, A, 11);
	/* This refusal was sent before the acknowledgement, but arrives after it. */
	receive(&world, answer);
	assert_int_equal(world.update.member_lost_log, 0);
	step(&world, TICK);
	answer.round = world.raft.round;
	receive(&world, answer);
	assert_int_equal(world.update.member_lost_log, A);
	/* Its earlier acknowledgement no longer counts, and it gets a vote floor. */
	assert_int_equal(world.raft.progress[1].match, 0);
	step(&world, TICK);
	assert_int_equal(said(&world, MESSAGE_HEARTBEAT, A)->index, 11);
}

/*
 * [raft-10] The same for an entry in the middle of the log: the member refuses an entry that it had
 * acknowledged.
 */
static void
a_member_that_refuses_what_it_had_has_lost_its_log(void **state)
{
	World world = {0};
	RaftMessage refusal = {.kind = MESSAGE_APPEND_ANSWER,
						   .from = A,
						   .term = 4,
						   .reject = true,
						   .refused_at = 11,
						   .index = 9,
						   .log_term = 3};

	(void) state;
	lead_three(&world);
	acknowledge(&world, A, 11);
	receive(&world, refusal);
	assert_int_equal(world.update.member_lost_log, 0);
	step(&world, TICK);
	refusal.round = world.raft.round;
	receive(&world, refusal);
	assert_int_equal(world.update.member_lost_log, A);
}

static void
the_same_events_give_the_same_state(void **state)
{
	World a, b;

	(void) state;
	memset(&a, 0, sizeof(a));
	memset(&b, 0, sizeof(b));
	lead(&a);
	lead(&b);
	a.raft.spans = b.raft.spans = NULL;
	a.raft.runs = b.raft.runs = NULL;
	assert_memory_equal(&a.raft, &b.raft, sizeof(a.raft));
	assert_memory_equal(a.spans, b.spans, sizeof(a.spans));
}

/* [raft-30] Only A answers the pre-vote.  Entry 11 is not flushed. */
static void
a_vote_is_bound_to_the_incarnation(void **state)
{
	World world = {0};
	RaftMessage answer = {.kind = MESSAGE_PRE_VOTE_ANSWER, .from = A, .term = 4};

	(void) state;
	start_three(&world, (HardState){.term = 3, .commit_index = 10, .commit_term = 3}, 10, 3);
	receive(&world, (RaftMessage){.kind = MESSAGE_APPEND,
								  .from = B,
								  .term = 3,
								  .index = 10,
								  .log_term = 3,
								  .last_index = 11,
								  .runs = {{11, 3}},
								  .run_count = 1});
	step(&world, APPENDED(11, 5000));
	while (world.raft.role == ROLE_FOLLOWER)
		step(&world, (RaftEvent){.kind = RAFT_TICK, .is_deserted = true});
	answer.round = said(&world, MESSAGE_PRE_VOTE, A)->round;
	receive(&world, answer);
	assert_int_equal(said(&world, MESSAGE_VOTE, A)->depends_on, 0);
	assert_int_equal(said(&world, MESSAGE_VOTE, B)->depends_on, 0);
	step(&world, HARD_STATE_APPENDED(11, 6000));
	step(&world, FLUSHED(6000));
	answer.kind = MESSAGE_VOTE_ANSWER;
	answer.round++;
	receive(&world, answer);
	assert_int_equal(world.raft.role, ROLE_CANDIDATE);
	answer.round--;
	receive(&world, answer);
	assert_int_equal(world.raft.role, ROLE_LEADER);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_vote_is_bound_to_the_incarnation),
		cmocka_unit_test(the_only_voter_elects_itself_at_the_first_tick),
		cmocka_unit_test(the_first_timeout_may_be_short),
		cmocka_unit_test(its_vote_counts_only_when_it_is_durable),
		cmocka_unit_test(nothing_is_committed_below_the_terms_first_entry),
		cmocka_unit_test(entries_are_committed_by_batches),
		cmocka_unit_test(a_flush_may_be_known_before_the_append_was_told),
		cmocka_unit_test(only_a_leader_gives_out_indexes),
		cmocka_unit_test(too_many_batches_wait_for_a_flush),
		cmocka_unit_test(reads_are_local_once_the_first_entry_is_applied),
		cmocka_unit_test(starts_that_contradict_themselves_are_refused),
		cmocka_unit_test(a_pre_vote_changes_no_term),
		cmocka_unit_test(of_two_who_ask_at_once_one_gives_way),
		cmocka_unit_test(a_slow_voter_gives_its_candidate_time_to_win),
		cmocka_unit_test(who_hears_a_leader_gives_no_vote),
		cmocka_unit_test(a_majority_of_others_commits_without_this_disk),
		cmocka_unit_test(a_window_opens_when_all_in_it_is_acknowledged),
		cmocka_unit_test(who_is_far_behind_is_not_kept_waiting_for_a_tick),
		cmocka_unit_test(batches_that_find_no_place_are_joined),
		cmocka_unit_test(a_conflict_is_void_and_what_replaces_it_is_acknowledged_by_position),
		cmocka_unit_test(a_conflict_with_the_first_term_that_is_known_needs_the_state),
		cmocka_unit_test(a_state_is_offered_again_when_the_member_is_back),
		cmocka_unit_test(a_log_that_is_about_to_be_replaced_does_not_change),
		cmocka_unit_test(who_installs_a_state_gives_up_its_election),
		cmocka_unit_test(the_only_voter_is_not_elected_while_it_installs_a_state),
		cmocka_unit_test(who_is_ill_does_not_stand_for_election),
		cmocka_unit_test(who_is_ill_leads_as_a_last_resort),
		cmocka_unit_test(a_leader_that_was_restarted_is_elected_at_once),
		cmocka_unit_test(a_member_that_lost_its_log_is_told_from_an_old_answer),
		cmocka_unit_test(a_member_that_refuses_what_it_had_has_lost_its_log),
		cmocka_unit_test(the_same_events_give_the_same_state),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

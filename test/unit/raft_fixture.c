/*
 * raft_fixture.c
 *	  One core, and what the tests say to it.
 *
 * test/unit/raft_fixture.c
 */
#include "raft_fixture.h"

void
start_with(World *world, HardState hard_state, uint64_t last_index, uint64_t last_term)
{
	RaftRun known = {.first_index = 1, .term = last_term};
	RaftStart start = {.member_id = ME,
					   .options = {.election_ticks = ELECTION,
								   .ill_ticks = 2 * ELECTION,
								   .window_bytes = 4096,
								   .message_bytes = 2048},
					   .configuration = &world->configuration,
					   .changes = NULL,
					   .hard_state = hard_state,
					   .last_index = last_index,
					   .last_term = last_term,
					   .known_runs = &known,
					   .known_run_count = last_index > 0,
					   .log_end = 4096,
					   .commit_position = 4096,
					   .applied_index = hard_state.commit_index,
					   .elapsed = world->elapsed,
					   .spans = world->spans,
					   .span_capacity = SPANS,
					   .runs = world->runs,
					   .run_capacity = RUNS};

	if (world->configuration.member_count == 0)
		world->configuration =
			(RaftConfiguration){.index = 1, .member_count = 1, .members[0].id = ME};
	assert_int_equal(raft_init(&world->raft, &start), RUSD_OK);
}

void
start_three(World *world, HardState hard_state, uint64_t last_index, uint64_t last_term)
{
	world->configuration =
		(RaftConfiguration){.member_count = 3, .members = {{ME, 0}, {A, 0}, {B, 0}}};
	start_with(world, hard_state, last_index, last_term);
}

/* [raft-4] Whatever happens, these three never go back. */
RaftUpdate *
step(World *world, RaftEvent event)
{
	uint64_t commit_index = world->raft.commit_index;
	uint64_t commit_position = world->raft.commit_position;
	uint64_t applied_index = world->raft.applied_index;

	raft_update_reset(&world->update);
	raft_step(&world->raft, &event, &world->update);
	assert_true(world->raft.commit_index >= commit_index);
	assert_true(world->raft.commit_position >= commit_position);
	assert_true(world->raft.applied_index >= applied_index);
	return &world->update;
}

RaftUpdate *
receive(World *world, RaftMessage message)
{
	message.to = ME;
	return step(world, (RaftEvent){.kind = RAFT_RECEIVE, .message = &message});
}

void
acknowledge(World *world, uint64_t from, uint64_t index)
{
	receive(world,
			(RaftMessage){.kind = MESSAGE_APPEND_ANSWER, .from = from, .term = 4, .index = index});
}

const RaftMessage *
said(const World *world, RaftMessageKind kind, uint64_t to)
{
	for (uint32_t i = 0; i < world->update.message_count; i++)
		if (world->update.messages[i].kind == kind && world->update.messages[i].to == to)
			return &world->update.messages[i];
	return NULL;
}

void
tick_until_it_asks(World *world)
{
	for (int i = 0; i < 2 * ELECTION && world->raft.role == ROLE_FOLLOWER; i++)
		step(world, TICK);
	assert_int_equal(world->raft.role, ROLE_PRE_CANDIDATE);
}

void
lead_three(World *world)
{
	start_three(world, (HardState){.term = 3, .commit_index = 9, .commit_term = 3}, 10, 3);
	tick_until_it_asks(world);
	receive(world, (RaftMessage){.kind = MESSAGE_PRE_VOTE_ANSWER, .from = A, .term = 4});
	step(world, HARD_STATE_APPENDED(10, 5000));
	step(world, FLUSHED(5000));
	receive(world, (RaftMessage){.kind = MESSAGE_VOTE_ANSWER, .from = A, .term = 4});
	assert_int_equal(world->raft.role, ROLE_LEADER);
	step(world, APPENDED(11, 6000));
	step(world, FLUSHED(6000));
}

/*
 * test_consensus.c
 *	  The turn of process raft over real rings and the real log in memory; walwriter, applier and
 * clock are the test's.
 *
 * test/unit/replication/test_consensus.c
 */
#include "rusd.h"

#include <unistd.h>

#include "base/ipc/latch.h"
#include "base/ipc/marks.h"
#include "base/ipc/question.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/consensus_fixture.h"
#include "../fixtures/ipc_fixture.h"

/* ---- start and stop ---- */

static void
it_elects_itself_and_becomes_ready(void **state)
{
	static const uint32_t kinds[] = {ENTRY_EMPTY, ENTRY_MEMBER_ATTRIBUTES, ENTRY_CLUSTER_VERSION};
	World *world = begin_world();
	Backend backend;

	(void) state;
	begin_backend(world, &backend);
	turn(world);
	assert_int_equal(control(world).role, ROLE_CANDIDATE);
	assert_int_equal(control(world).term, 2);
	assert_int_equal(control(world).leader_id, 0);
	assert_false(peer_message_can_wait(world->shm, MESSAGE_HEARTBEAT_ANSWER, 2, false));
	/* raft has asked the walwriter to wake it.  It does not lead before its vote is durable. */
	assert_int_equal(atomic_load(&world->shm->positions->flush_wanted),
					 atomic_load(&world->shm->positions->appended));
	turn(world);
	assert_int_equal(control(world).role, ROLE_CANDIDATE);
	(void) fixture_flush(world->shm, true);
	turn(world);
	assert_int_equal(control(world).role, ROLE_LEADER);
	assert_int_equal(control(world).leader_id, ME);
	assert_int_equal(control(world).ready, 0);
	assert_int_equal(positions_committed(world->shm->positions), WAL_HEADER_BYTES);
	settle(world);
	assert_int_equal(world->seen_count, 3);
	for (uint32_t i = 0; i < 3; i++)
	{
		assert_int_equal(world->seen[i].header.kind, kinds[i]);
		assert_int_equal(world->seen[i].header.index, i + 1);
		/* Only a leader knows that all members are connected, and tags from then on. */
		assert_int_equal(term_is_tagged(world->seen[i].header.term), i > 0);
		assert_int_equal(term_untagged(world->seen[i].header.term), 2);
		/* Only raft itself waits for these entries. */
		assert_int_equal(world->seen[i].entry.id.slot, PROC_RAFT);
	}
	assert_int_equal(world->seen[2].hash, fixture_hash((const uint8_t *) "3.7.0", 5));
	assert_int_equal(control(world).ready, 1);
	assert_int_equal(control(world).reads_are_local, 1);
	assert_int_equal(control(world).commit_index, 3);
	assert_int_equal(control(world).last_index, 3);
	/* The backend that waited was woken, and raft needs no more wakes itself. */
	assert_int_equal(atomic_load(&world->shm->latches[backend.slot].word), 1);
	assert_int_equal(atomic_load(&world->shm->positions->flush_wanted), 0);
	assert_int_equal(atomic_load(&world->shm->areas[PROC_RAFT]->applied_wanted), 0);
	assert_true(shm_control_is_fresh(world->shm, world->now_ns, MS));
	/* Answers of other members would change nothing.  All other messages wake raft. */
	assert_true(peer_message_can_wait(world->shm, MESSAGE_APPEND_ANSWER, 2, false));
	assert_true(peer_message_can_wait(world->shm, MESSAGE_HEARTBEAT_ANSWER, 2, false));
	assert_false(peer_message_can_wait(world->shm, MESSAGE_HEARTBEAT_ANSWER, 2, true));
	assert_false(peer_message_can_wait(world->shm, MESSAGE_HEARTBEAT_ANSWER, 3, false));
	assert_false(peer_message_can_wait(world->shm, MESSAGE_READ, 2, false));
	end_world(world);
}

static void
an_idle_log_is_marked_once(void **state)
{
	World *world = begin_ready();
	uint64_t end = atomic_load(&world->shm->positions->appended);

	(void) state;
	for (int i = 0; i < 11; i++)
	{
		tick(world);
		settle(world);
	}
	assert_int_equal(atomic_load(&world->shm->positions->appended), end + WAL_SECTOR);
	for (int i = 0; i < 30; i++)
	{
		tick(world);
		settle(world);
	}
	assert_int_equal(atomic_load(&world->shm->positions->appended), end + WAL_SECTOR);
	end_world(world);
}

static void
a_stop_refuses_then_marks_and_finishes(void **state)
{
	World *world = begin_ready();
	Backend backend;

	(void) state;
	begin_backend(world, &backend);
	propose(&backend, ENTRY_PUT, 10, 1, 0);
	settle(world);
	assert_int_equal(world->seen_count, 1);
	atomic_store(&world->shm->requests->stop_wanted, 2);
	propose(&backend, ENTRY_PUT, 10, 1, 0);
	propose(&backend, ENTRY_DELETE_RANGE, 0, 1, PROPOSAL_FREES_SPACE);
	turn(world);
	assert_int_equal(control(world).draining, 1);
	assert_int_equal(answer(&backend), RUSD_STOPPED);
	assert_int_equal(answer(&backend), RUSD_STOPPED);
	assert_false(consensus_is_finished(world->consensus)); /* the mark is not durable */
	assert_true(atomic_load(&world->shm->positions->flush_wanted) != 0);
	settle(world);
	assert_true(consensus_is_finished(world->consensus));
	assert_int_equal(world->seen_count, 1);
	end_world(world);
}

/* ---- proposals ---- */

static void
what_waits_becomes_one_batch_with_trusted_ids(void **state)
{
	World *world = begin_ready();
	Backend backends[BACKENDS];
	uint32_t perfect = 0;

	(void) state;
	world->pages_free = UINT32_MAX;
	publish_root(world, control(world).last_index);
	for (uint32_t i = 0; i < BACKENDS; i++)
	{
		begin_backend(world, &backends[i]);
		for (uint32_t n = 0; n < 5; n++)
			assert_true(propose(&backends[i], ENTRY_PUT, 100 + i, 1, 0));
	}
	latch_reset(&world->shm->latches[PROC_WALWRITER]);
	assert_true(turn(world));
	assert_int_equal(atomic_load(&world->shm->latches[PROC_WALWRITER].word), 1);
	assert_false(turn(world));
	/* [consensus-7] A flush commits these entries, and raft need not see it at once. */
	assert_int_equal(atomic_load(&world->shm->positions->flush_wanted), 0);
	settle(world);
	assert_int_equal(world->seen_count, 5 * BACKENDS);
	for (uint32_t i = 0; i < world->seen_count; i++)
	{
		const Seen *seen = &world->seen[i];
		uint32_t who = seen->entry.id.slot - PROC_ESSENTIAL_COUNT;

		assert_int_equal(seen->end, world->seen[0].end); /* [consensus-1] */
		assert_int_equal(seen->header.kind, ENTRY_PUT);
		/* [consensus-2] The payload names another member and another slot. */
		assert_int_equal(seen->entry.id.member_id, ME);
		assert_int_equal(seen->entry.id.incarnation, world->shm->incarnation);
		assert_int_equal(seen->entry.id.generation, 1);
		assert_int_equal(seen->entry.flags, ENTRY_WANTS_PIN);
		assert_true(who < BACKENDS);
		assert_int_equal(seen->hash, hash_of_put(100 + who));
		if (seen->entry.id.sequence == i % 5 + 1)
			perfect++;
	}
	assert_int_equal(perfect, 5 * BACKENDS); /* the entries of each ring are in its order */
	/* raft does not wait for a flush here, so nobody need wake it. */
	assert_int_equal(atomic_load(&world->shm->positions->flush_wanted), 0);
	end_world(world);
}

static void
a_lost_mark_costs_a_tick(void **state)
{
	World *world = begin_ready();
	Backend backend;
	uint32_t word = 0;
	uint64_t bits;

	(void) state;
	begin_backend(world, &backend);
	propose(&backend, ENTRY_PUT, 10, 1, 0);
	assert_true(marks_take(world->shm->proposal_marks, &word, &bits));
	assert_false(turn(world));
	tick(world);
	assert_true(turn(world));
	settle(world);
	assert_int_equal(world->seen_count, 1);
	end_world(world);
}

/* [consensus-2] */
static void
pieces_are_collected_before_a_byte_is_logged(void **state)
{
	World *world = begin_ready();
	Backend large[2], small;
	uint64_t before = atomic_load(&world->shm->positions->appended);

	(void) state;
	begin_backend(world, &large[0]);
	begin_backend(world, &large[1]);
	begin_backend(world, &small);
	propose_first_piece(&large[0], 200000, 30);
	propose_first_piece(&large[1], 150000, 30);
	turn(world);
	assert_int_equal(atomic_load(&world->shm->positions->appended), before);
	/* A small request that comes later is not held up. */
	propose(&small, ENTRY_PUT, 10, 1, 0);
	turn(world);
	settle(world);
	assert_int_equal(world->seen_count, 1);
	assert_true(put_pieces(&large[0]) && put_pieces(&large[1]));
	settle(world);
	assert_int_equal(world->seen_count, 3);
	for (uint32_t i = 1; i < 3; i++)
		assert_int_equal(
			world->seen[i].hash,
			hash_of_put(world->seen[i].entry.id.slot == large[0].slot ? 200000 : 150000));
	end_world(world);
}

static void
a_local_request_has_no_index(void **state)
{
	World *world = begin_ready();
	Backend backend;
	EntryHeader header = {0};
	ProposalPiece head = {.total_length = sizeof(header), .kind = ENTRY_DEFRAGMENT, .sequence = 1};
	uint32_t offset = 0;
	uint64_t last = control(world).last_index;

	(void) state;
	begin_backend(world, &backend);
	assert_true(proposal_put(&backend.writer, &head, (const uint8_t *) &header, &offset));
	settle(world);
	assert_int_equal(world->seen_count, 1);
	assert_int_equal(world->seen[0].header.index, 0);
	assert_int_equal(world->seen[0].entry.id.slot, backend.slot);
	assert_int_equal(control(world).last_index, last);
	end_world(world);
}

static void
a_request_that_is_too_large_is_refused(void **state)
{
	World *world = begin_ready();
	Backend backend;
	bool whole;

	(void) state;
	begin_backend(world, &backend);
	whole = propose(&backend, ENTRY_PUT, consensus_request_max(&world->shm->layout), 1, 0);
	while (!whole)
	{
		turn(world);
		whole = put_pieces(&backend);
	}
	settle(world);
	assert_int_equal(answer(&backend), RUSD_REQUEST_TOO_LARGE);
	/* Later proposals of the same backend are taken. */
	propose(&backend, ENTRY_PUT, 10, 1, 0);
	settle(world);
	assert_int_equal(world->seen_count, 1);
	end_world(world);
}

/* ---- refusals ---- */

static void
an_applier_far_behind_stops_proposals(void **state)
{
	World *world = begin_ready();
	Backend backend;
	uint32_t accepted = 0;
	bool is_refused = false;
	Reply reply;

	(void) state;
	begin_backend(world, &backend);
	while (!is_refused && accepted < 6000)
	{
		if (!proposal_may_begin(&backend.writer))
			backend.writer.outstanding = 0; /* answers are not what is tested */
		/* One user would be held back before he has so many entries under way. */
		backend.user = accepted;
		assert_true(propose(&backend, ENTRY_PUT, 1, 0, 0));
		world->pages_free = UINT32_MAX;
		publish_root(world, atomic_load(&world->shm->positions->applied_index));
		turn(world);
		(void) fixture_flush(world->shm, true);
		turn(world);
		is_refused = reply_take(&backend.writer, &reply);
		if (!is_refused)
			accepted++;
		/*
		 * The applier has read all entries, so the WAL buffers are free.  But it has not applied
		 * them.
		 */
		atomic_store(&world->shm->positions->applied_position,
					 atomic_load(&world->shm->positions->flushed));
	}
	assert_int_equal(accepted, 5001); /* RAFT-40: more than 5000 */
	assert_int_equal(reply.status, RUSD_AGAIN);
	atomic_store(&world->shm->positions->applied_index, control(world).commit_index);
	propose(&backend, ENTRY_PUT, 1, 0, 0);
	turn(world);
	assert_false(reply_take(&backend.writer, &reply));
	end_world(world);
}

/*
 * A backend that is refused in the middle of a large proposal need not put the rest of it.  raft
 * takes its next proposal.
 */
static void
a_refused_proposal_need_not_be_completed(void **state)
{
	World *world = begin_ready();
	Backend backend;

	(void) state;
	begin_backend(world, &backend);
	atomic_store(&world->shm->segments->no_room, 1);
	propose_first_piece(&backend, 200000, 30);
	settle(world);
	assert_int_equal(answer(&backend), RUSD_NOSPACE);
	free(backend.payload);
	atomic_store(&world->shm->segments->no_room, 0);
	assert_true(propose(&backend, ENTRY_PUT, 10, 1, 0));
	settle(world);
	assert_int_equal(world->seen_count, 1);
	assert_int_equal(world->seen[0].hash, hash_of_put(10));
	end_world(world);
}

/* [consensus-3] */
static void
pages_are_reserved_until_applied(void **state)
{
	World *world = begin_ready();
	Backend backend, large;

	(void) state;
	begin_backend(world, &backend);
	begin_backend(world, &large);
	/* 1024 free, 32 kept back, and 64 for compactions. */
	propose(&backend, ENTRY_PUT, 10, 600, 0);
	propose(&large, ENTRY_PUT, 10, 929, 0);
	turn(world);
	assert_int_equal(answer(&large), RUSD_TOO_MANY_REQUESTS);
	assert_int_equal(atomic_load(&world->shm->requests->pages_wanted), FRAMES);
	/* nothing can free more than the cache has, so this is not asked for */
	assert_true(600 + 96 + 929 > FRAMES);
	assert_int_equal(atomic_load(&world->shm->latches[PROC_APPLIER].word), 1);
	/* This one needs only pages that other entries have reserved.  So it waits for them. */
	propose(&large, ENTRY_PUT, 20, 329, 0);
	turn(world);
	assert_int_equal(answer(&large), RUSD_AGAIN);
	propose(&backend, ENTRY_PUT, 10, 328, 0);
	/* An entry that frees space may use the frames that are kept back. */
	propose(&backend, ENTRY_DELETE_RANGE, 0, 32, PROPOSAL_FREES_SPACE);
	turn(world);
	assert_int_equal(answer(&backend), RUSD_AGAIN);
	/* A committed entry still has its frames reserved, until it is applied. */
	(void) fixture_flush(world->shm, true);
	turn(world);
	assert_int_equal(world->seen_count, 0);
	/* The entries were applied.  They had reserved more than the 100 pages that they took. */
	world->pages_free = 924;
	settle(world);
	assert_int_equal(world->seen_count, 4);
	assert_int_equal(world->seen[3].hash, hash_of_put(20));
	propose(&backend, ENTRY_PUT, 10, 924 - 96, 0);
	settle(world);
	assert_int_equal(world->seen_count, 5);
	/* Nobody was refused lately, so raft asks for no more frames. */
	tick(world);
	turn(world);
	tick(world);
	turn(world);
	assert_int_equal(atomic_load(&world->shm->requests->pages_wanted), 0);
	/* Sums that would overflow are refused like other large numbers. */
	propose(&backend, ENTRY_PUT, 10, UINT64_MAX, 0);
	turn(world);
	assert_int_equal(answer(&backend), RUSD_TOO_MANY_REQUESTS);
	end_world(world);
}

/*
 * raft believes a backend that its proposal takes no pages.  It publishes how many frames it has
 * promised to all entries.
 */
static void
promises_are_published(void **state)
{
	World *world = begin_ready();
	_Atomic uint64_t *promised = &world->shm->requests->pages_promised;
	Backend backend;

	(void) state;
	begin_backend(world, &backend);
	assert_int_equal(atomic_load(promised), 0);
	propose(&backend, ENTRY_PUT, 10, 600, 0);
	turn(world);
	assert_int_equal(atomic_load(promised), 600);
	propose(&backend, ENTRY_PUT, 10, 0, 0);
	turn(world);
	assert_int_equal(atomic_load(promised), 600 + 11);
	settle(world);
	assert_int_equal(atomic_load(promised), 0);
	propose(&backend, ENTRY_PUT, 3 * 8192, 0, 0);
	turn(world);
	while (backend.payload != NULL)
	{
		put_pieces(&backend);
		turn(world);
	}
	assert_int_equal(atomic_load(promised), 11 + 3);
	end_world(world);
}

/*
 * A sixteenth of the memory for new pages is left.  So entries may take as many frames as come back, which
 * are ten in a millisecond.  What waits in a ring is taken as a whole, and then the next ring has its
 * turn.
 */
static void
entries_wait_while_memory_is_short(void **state)
{
	World *world = begin_ready();
	ShmLayout *layout = &world->shm->layout;
	ShmPositions *positions = world->shm->positions;
	Backend backends[8];

	(void) state;
	layout->buffer_count = 1000;
	layout->entry_count = 200;
	atomic_store(&positions->write_speed, 10000);
	atomic_store(&positions->frames_given, 750);
	for (uint32_t i = 0; i < 8; i++)
	{
		begin_backend(world, &backends[i]);
		for (int n = 0; n < 20; n++)
			propose(&backends[i], ENTRY_PUT, 10, 1, 0);
	}
	for (uint32_t ms = 0; ms < 14; ms++)
	{
		settle(world);
		assert_in_range(world->seen_count, 10 * ms, 10 * ms + 20);
		assert_int_equal(world->seen_count % 20, 0);
		/* raft looks again by itself. */
		assert_in_range(world->sleep_ns, 1, MS);
		world->now_ns += MS;
	}
	world->now_ns += 10 * MS;
	settle(world);
	assert_int_equal(world->seen_count, 160);
	for (uint32_t i = 0; i < 160; i++)
		assert_int_equal(world->seen[i].entry.id.slot, backends[i / 20].slot);
	end_world(world);
}

/* [consensus-4] */
static void
a_full_log_waits_and_loses_nothing(void **state)
{
	World *world = begin_ready();
	Backend backends[8];
	uint64_t end, asked;
	uint32_t proposed = 0;
	Reply reply;

	(void) state;
	for (uint32_t i = 0; i < 8; i++)
		begin_backend(world, &backends[i]);
	/* Nothing is flushed, so 1 MiB of buffers fills up. */
	do
	{
		end = atomic_load(&world->shm->positions->appended);
		for (uint32_t i = 0; i < 8; i++)
		{
			if (backends[i].payload != NULL && put_pieces(&backends[i]))
				proposed++;
			while (backends[i].payload == NULL)
				if (propose(&backends[i], ENTRY_PUT, 15000, 0, 0))
					proposed++;
		}
		turn(world);
	} while (atomic_load(&world->shm->positions->appended) != end);
	assert_true(end > WAL_HEADER_BYTES + world->shm->layout.wal_buffer_bytes / 2);
	assert_true(world->sleep_ns > 0); /* it does not spin meanwhile */
	/* A backend whose proposal waits can still ask a question. */
	assert_non_null(backends[0].payload);
	asked = question_put(&backends[0].writer, QUESTION_READ_INDEX, 0);
	turn(world);
	assert_true(reply_take(&backends[0].writer, &reply));
	assert_int_equal(reply.sequence, asked);
	assert_int_equal(reply.status, RUSD_OK);
	assert_int_equal(reply.value, control(world).commit_index);
	assert_true(atomic_load(&world->shm->positions->flush_wanted) != 0);
	assert_true(atomic_load(&world->shm->areas[PROC_RAFT]->applied_wanted) != 0);
	for (uint32_t i = 0; i < 8; i++)
		while (backends[i].payload != NULL)
		{
			settle(world);
			if (put_pieces(&backends[i]))
				proposed++;
		}
	settle(world);
	assert_int_equal(world->seen_count, proposed);
	assert_int_equal(atomic_load(&world->shm->positions->flush_wanted), 0);
	end_world(world);
}

/* An entry with the time is due once a minute, but just then the log has no room. */
static void
the_time_comes_when_there_is_room(void **state)
{
	World *world = begin_ready();
	Backend backend;
	uint32_t times = 0;

	(void) state;
	begin_backend(world, &backend);
	propose(&backend, ENTRY_PUT, 10, 0, 0);
	settle(world);
	world->now_ns += 61000 * MS;
	atomic_store(&world->shm->segments->ready_end, 0);
	turn(world);
	settle(world);
	for (uint32_t i = 0; i < world->seen_count; i++)
		times += world->seen[i].header.kind == ENTRY_TIME;
	assert_int_equal(times, 1);
	end_world(world);
}

/* After an upgrade, what only the new program knows is used after a delay, or when somebody asks. */
static void
a_higher_level_waits(void **state)
{
	World *world = begin_world_at(LEVEL_OLDEST, LEVEL_OLDEST, 10000 * MS);
	const ShmControl *told = world->shm->control;
	Backend backend;

	(void) state;
	settle(world);
	assert_int_equal(world->level, LEVEL_OLDEST);
	assert_int_equal(atomic_load(&told->level_rises_ns), world->now_ns + 10000 * MS);
	world->now_ns += 9900 * MS;
	settle(world);
	assert_int_equal(world->level, LEVEL_OLDEST);
	tick(world);
	settle(world);
	assert_int_equal(world->level, RUSD_LEVEL);
	assert_int_equal(atomic_load(&told->level_rises_ns), 0);
	end_world(world);

	world = begin_world_at(LEVEL_OLDEST, LEVEL_OLDEST, 10000 * MS);
	settle(world);
	begin_backend(world, &backend);
	(void) question_put(&backend.writer, QUESTION_RAISE_LEVEL, 0);
	proposal_wake(&backend.writer);
	settle(world);
	tick(world);
	settle(world);
	assert_int_equal(world->level, RUSD_LEVEL);
	end_world(world);
}

/* The linker diverts entry_level() here, so that the test has a gate in releases without one. */
extern uint32_t __real_entry_level(uint32_t kind);
extern uint32_t __wrap_entry_level(uint32_t kind);
static bool put_has_gate;

uint32_t
__wrap_entry_level(uint32_t kind)
{
	return put_has_gate && kind == ENTRY_PUT ? RUSD_LEVEL : __real_entry_level(kind);
}

static void
a_kind_waits_for_its_gate(void **state)
{
	World *world = begin_world_at(LEVEL_OLDEST, LEVEL_OLDEST, 10000 * MS);
	Backend backend;

	(void) state;
	put_has_gate = true;
	settle(world);
	begin_backend(world, &backend);
	world->seen_count = 0;
	propose(&backend, ENTRY_PUT, 10, 1, 0);
	settle(world);
	assert_int_equal(answer(&backend), RUSD_LEVEL_TOO_LOW);
	assert_int_equal(world->seen_count, 0);

	world->now_ns += 10000 * MS;
	tick(world);
	settle(world);
	assert_int_equal(world->level, RUSD_LEVEL);
	world->seen_count = 0;
	propose(&backend, ENTRY_PUT, 10, 1, 0);
	settle(world);
	assert_int_equal(world->seen[0].header.kind, ENTRY_PUT);
	put_has_gate = false;
	end_world(world);
}

/* A directory of a new cluster says from the start that no older program can open it. */
static void
a_new_cluster_has_the_newest_level(void **state)
{
	World *world = begin_world_at(1, RUSD_LEVEL, 10000 * MS);

	(void) state;
	settle(world);
	assert_int_equal(world->level, RUSD_LEVEL);
	end_world(world);
}

/* Stored data of any level gets that of the previous release at once, and serves only then. */
static void
an_old_level_rises_before_clients_are_served(void **state)
{
	(void) state;
	for (uint32_t level = 1; level < LEVEL_OLDEST; level++)
	{
		World *world = begin_world_at(level, level, 10000 * MS);
		uint32_t i = 0;

		settle(world);
		assert_int_equal(world->level, LEVEL_OLDEST);
		assert_int_equal(control(world).ready, 1);
		for (; world->seen[i].header.kind != ENTRY_LEVEL; i++)
			assert_int_not_equal(world->seen[i].header.kind, ENTRY_MEMBER_ATTRIBUTES);
		end_world(world);
	}
}

/* [consensus-4] All rings are full all the time, and each turn finds room for some of them only. */
static void
a_full_log_takes_from_each_backend_in_turn(void **state)
{
	World *world = begin_ready();
	Backend backends[BACKENDS];
	uint32_t taken[MAX_SLOTS] = {0};
	uint32_t least = UINT32_MAX, most = 0;

	(void) state;
	for (uint32_t i = 0; i < BACKENDS; i++)
		begin_backend(world, &backends[i]);
	for (int n = 0; n < 40; n++)
	{
		for (uint32_t i = 0; i < BACKENDS; i++)
			while (backends[i].payload == NULL || put_pieces(&backends[i]))
				(void) propose(&backends[i], ENTRY_PUT, 15000, 0, 0);
		turn(world);
		(void) fixture_flush(world->shm, true);
		apply_all(world);
	}
	for (uint32_t i = 0; i < world->seen_count; i++)
		taken[world->seen[i].entry.id.slot]++;
	for (uint32_t i = 0; i < BACKENDS; i++)
	{
		least = Min(least, taken[backends[i].slot]);
		most = Max(most, taken[backends[i].slot]);
		free(backends[i].payload);
	}
	assert_true(least > 0);
	assert_true(most <= 2 * least);
	end_world(world);
}

/* [consensus-4] Another member forwards more proposals than the log takes. */
static void
a_full_log_takes_from_each_member_in_turn(void **state)
{
	World *world = begin_ready();
	Backend backends[BACKENDS];
	uint32_t own = 0;

	(void) state;
	world->is_flooded = true;
	for (uint32_t i = 0; i < BACKENDS; i++)
		begin_backend(world, &backends[i]);
	for (int n = 0; n < 40; n++)
	{
		for (uint32_t i = 0; i < BACKENDS; i++)
			while (backends[i].payload == NULL || put_pieces(&backends[i]))
				(void) propose(&backends[i], ENTRY_PUT, 15000, 0, 0);
		turn(world);
		(void) fixture_flush(world->shm, true);
		apply_all(world);
	}
	for (uint32_t i = 0; i < world->seen_count; i++)
		own += world->seen[i].entry.id.member_id == ME;
	assert_in_range(own, world->seen_count / 3, 2 * world->seen_count / 3);
	for (uint32_t i = 0; i < BACKENDS; i++)
		free(backends[i].payload);
	end_world(world);
}

/* ---- backends that die, stall, lie ---- */

static void
a_backend_that_dies_leaves_nothing(void **state)
{
	World *world = begin_ready();
	Backend backend, successor;

	(void) state;
	for (int life = 0; life < 20; life++)
	{
		begin_backend(world, &backend);
		propose_first_piece(&backend, 200000, 1); /* dies in the middle of it */
		turn(world);
		free(backend.payload);
		slot_mark_dead(world->shm, backend.slot);
		settle(world);
		assert_int_equal(slot_free_dead(world->shm), 1);
	}
	begin_backend(world, &successor);
	assert_int_equal(successor.slot, backend.slot);
	propose(&successor, ENTRY_PUT, 10, 1, 0);
	settle(world);
	assert_int_equal(world->seen_count, 1);
	assert_int_equal(world->seen[0].entry.id.generation, 21);
	assert_int_equal(world->seen[0].hash, hash_of_put(10));
	end_world(world);
}

/* [consensus-5] */
static void
who_sits_on_memory_loses_it(void **state)
{
	World *world = begin_ready();
	Backend sitting[8], waiting;

	(void) state;
	/* The memory is four times the largest request. */
	for (int i = 0; i < 5; i++)
	{
		begin_backend(world, &sitting[i]);
		propose_first_piece(&sitting[i], 210000, 1);
	}
	turn(world);
	begin_backend(world, &waiting);
	assert_true(propose(&waiting, ENTRY_PUT, 215000, 1, 0));
	settle(world);
	assert_int_equal(world->seen_count, 0);
	for (int i = 0; i < 30 && world->seen_count == 0; i++)
	{
		tick(world);
		settle(world);
	}
	assert_int_equal(world->seen_count, 1);
	assert_int_equal(world->seen[0].entry.id.slot, waiting.slot);
	/* raft has told the backends whose proposals it gave up.  Their next proposals are taken. */
	assert_int_equal(answer(&sitting[0]), RUSD_TOO_MANY_REQUESTS);
	while (!put_pieces(&sitting[0]))
		settle(world);
	propose(&sitting[0], ENTRY_PUT, 77, 1, 0);
	settle(world);
	assert_int_equal(world->seen_count, 2);
	assert_int_equal(world->seen[1].hash, hash_of_put(77));
	for (int i = 1; i < 5; i++)
		free(sitting[i].payload);
	end_world(world);
}

static bool
is_question(uint32_t kind)
{
	switch (kind)
	{
#define RUSD_QUESTION(number, symbol, function, what) case number:
#include "base/ipc/questionlist.h"
#undef RUSD_QUESTION
		return true;
		default:
			return false;
	}
}

/* [consensus-2] */
static void
lies_are_dropped_without_an_answer(void **state)
{
	static const uint16_t kinds[] = {
		0, ENTRY_EMPTY, ENTRY_HARD_STATE, ENTRY_MEMBER_ATTRIBUTES, ENTRY_CLUSTER_VERSION, 63, 999};
	World *world = begin_ready();
	Backend liar, honest;
	uint64_t last = control(world).last_index;
	uint8_t payload[256] = {0};

	(void) state;
	begin_backend(world, &liar);
	begin_backend(world, &honest);
	for (size_t i = 0; i < lengthof(kinds); i++)
	{
		ProposalPiece head = {.sequence = i + 1, .total_length = 40, .kind = kinds[i]};
		uint32_t offset = 0;

		assert_true(proposal_put(&liar.writer, &head, payload, &offset));
		turn(world);
	}
	for (uint32_t length = 1; length < 120; length++)
	{
		/* A put that cannot be decoded, and an entry that is shorter than its header. */
		ProposalPiece head = {.sequence = length, .total_length = length, .kind = ENTRY_PUT};
		uint32_t offset = 0;

		assert_true(proposal_put(&liar.writer, &head, payload, &offset));
		turn(world);
	}
	for (uint32_t kind = 0; kind < 100; kind++)
		if (!is_question(kind))
		{
			(void) question_put(&liar.writer, (QuestionKind) kind, 0);
			turn(world);
		}
	assert_int_equal(answer(&liar), RUSD_AGAIN);
	assert_int_equal(control(world).last_index, last);
	propose(&honest, ENTRY_PUT, 10, 1, 0);
	settle(world);
	assert_int_equal(world->seen_count, 1);
	end_world(world);
}

/* Fills everything that a backend can write with random data.  Some of it is nearly right. */
static void
spoil_area(Shm *shm, uint32_t slot, uint64_t *seed)
{
	BackendArea *area = shm->areas[slot];
	uint8_t *bytes = (uint8_t *) area;
	uint64_t dice = fixture_random(seed);

	for (int n = 0; n < 200; n++)
		bytes[fixture_random(seed) % sizeof(*area)] = (uint8_t) fixture_random(seed);
	/* Pieces that are nearly right. */
	for (int n = 0; n < 20; n++)
	{
		ProposalPiece piece = {.sequence = 1 + fixture_random(seed) % 3,
							   .total_length = (uint32_t) (fixture_random(seed) % 90000),
							   .kind = (uint16_t) (fixture_random(seed) % 12),
							   .flags = (uint16_t) (fixture_random(seed) % 2)};

		piece.offset = fixture_random(seed) % 3 == 0 ? 0 : (uint32_t) fixture_random(seed) % 90000;
		piece.length = (uint32_t) (1 + fixture_random(seed) % PROPOSAL_PIECE_MAX);
		if (fixture_random(seed) % 2)
			piece.total_length = piece.length;
		memcpy(area->proposals + fixture_random(seed) % (PROPOSAL_RING_BYTES / 8 - 4) * 8, &piece,
			   sizeof(piece));
	}
	/* Only a few kinds of questions, and sometimes more than the ring has room for. */
	for (int n = 0; n < 20; n++)
		area->questions[fixture_random(seed) % QUESTION_PLACES] =
			(Question){.sequence = fixture_random(seed) % 3,
					   .value = fixture_random(seed) % 2 == 0 ? ME : 1,
					   .kind = (uint32_t) (fixture_random(seed) % 4)};
	atomic_store(&area->question_head, atomic_load(&shm->ring_tails[slot].questions) +
										   fixture_random(seed) % (QUESTION_PLACES + 20));
	atomic_store(&area->proposal_head,
				 dice % 8 == 0 ? fixture_random(seed)
							   : atomic_load(&shm->ring_tails[slot].proposals) +
									 fixture_random(seed) % (PROPOSAL_RING_BYTES / 8 + 8) * 8);
}

/* A backend writes nonsense again and again.  raft goes on serving the others. */
static void
random_areas_disturb_nobody(void **state)
{
	World *world = begin_ready();
	Backend hostile[4], honest;
	uint64_t seed = 20241124;
	uint32_t expected = 0, honest_seen = 0;

	(void) state;
	begin_backend(world, &honest);
	for (int i = 0; i < 4; i++)
		begin_backend(world, &hostile[i]);
	for (int round = 0; round < 3000; round++)
	{
		for (int i = 0; i < 4; i++)
			spoil_area(world->shm, hostile[i].slot, &seed);
		for (int n = 0; n < 20; n++)
			marks_set(world->shm->proposal_marks, (uint32_t) (fixture_random(&seed) % MAX_SLOTS));
		for (uint32_t slot = 0; slot < world->shm->layout.slot_count; slot++)
			if (fixture_random(&seed) % 4 == 0)
			{
				atomic_store(&world->shm->latches[slot].sleeping,
							 (uint32_t) fixture_random(&seed) % 2);
				atomic_store(&world->shm->latches[slot].word, (uint32_t) fixture_random(&seed));
			}
		if (!proposal_may_begin(&honest.writer))
			honest.writer.outstanding = 0;
		propose(&honest, ENTRY_PUT, 20, 1, 0);
		expected++;
		if (round % 10 == 0)
			tick(world);
		world->seen_count = 0;
		settle(world);
		for (uint32_t i = 0; i < world->seen_count; i++)
		{
			/* apply_all has checked that each decodes. */
			assert_int_equal(world->seen[i].entry.id.member_id, ME);
			if (world->seen[i].entry.id.slot == honest.slot)
				honest_seen++;
		}
	}
	assert_int_equal(honest_seen, expected);
	end_world(world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(it_elects_itself_and_becomes_ready),
		cmocka_unit_test(an_idle_log_is_marked_once),
		cmocka_unit_test(a_stop_refuses_then_marks_and_finishes),
		cmocka_unit_test(what_waits_becomes_one_batch_with_trusted_ids),
		cmocka_unit_test(a_lost_mark_costs_a_tick),
		cmocka_unit_test(pieces_are_collected_before_a_byte_is_logged),
		cmocka_unit_test(a_local_request_has_no_index),
		cmocka_unit_test(a_request_that_is_too_large_is_refused),
		cmocka_unit_test(an_applier_far_behind_stops_proposals),
		cmocka_unit_test(a_refused_proposal_need_not_be_completed),
		cmocka_unit_test(pages_are_reserved_until_applied),
		cmocka_unit_test(promises_are_published),
		cmocka_unit_test(entries_wait_while_memory_is_short),
		cmocka_unit_test(a_full_log_waits_and_loses_nothing),
		cmocka_unit_test(the_time_comes_when_there_is_room),
		cmocka_unit_test(a_higher_level_waits),
		cmocka_unit_test(a_kind_waits_for_its_gate),
		cmocka_unit_test(an_old_level_rises_before_clients_are_served),
		cmocka_unit_test(a_new_cluster_has_the_newest_level),
		cmocka_unit_test(a_full_log_takes_from_each_backend_in_turn),
		cmocka_unit_test(a_full_log_takes_from_each_member_in_turn),
		cmocka_unit_test(a_backend_that_dies_leaves_nothing),
		cmocka_unit_test(who_sits_on_memory_loses_it),
		cmocka_unit_test(lies_are_dropped_without_an_answer),
		cmocka_unit_test(random_areas_disturb_nobody),
	};

	alarm(120);
	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_consensus_full.c
 *	  Process raft while the quota or the disk is full.
 *
 * test/unit/replication/test_consensus_full.c
 */
#include "rusd.h"

#include <unistd.h>

#include "base/ipc/requests.h"
#include "base/ipc/timeline.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/consensus_fixture.h"
#include "../fixtures/ipc_fixture.h"

static void
a_full_disk_refuses_all_but_what_frees(void **state)
{
	World *world = begin_ready();
	Backend backend;

	(void) state;
	begin_backend(world, &backend);
	atomic_store(&world->shm->segments->no_room, 1);
	propose(&backend, ENTRY_PUT, 10, 1, 0);
	/* raft does not believe this of a put */
	propose(&backend, ENTRY_PUT, 10, 1, PROPOSAL_FREES_SPACE);
	propose(&backend, ENTRY_DELETE_RANGE, 0, 1, PROPOSAL_FREES_SPACE);
	settle(world);
	assert_int_equal(answer(&backend), RUSD_NOSPACE);
	assert_int_equal(answer(&backend), RUSD_NOSPACE);
	assert_int_equal(world->seen_count, 1);
	assert_int_equal(world->seen[0].header.kind, ENTRY_DELETE_RANGE);
	atomic_store(&world->shm->segments->no_room, 0);
	propose(&backend, ENTRY_PUT, 10, 1, 0);
	settle(world);
	assert_int_equal(world->seen_count, 2);
	/* The same if the data file has no room. */
	atomic_store(&world->shm->requests->data_limit, 100);
	propose(&backend, ENTRY_PUT, 10, 1, 0);
	propose(&backend, ENTRY_DELETE_RANGE, 0, 1, PROPOSAL_FREES_SPACE);
	settle(world);
	assert_int_equal(answer(&backend), RUSD_NOSPACE);
	assert_int_equal(world->seen_count, 3);
	atomic_store(&world->shm->requests->data_limit, 0);
	propose(&backend, ENTRY_PUT, 10, 1, 0);
	settle(world);
	assert_int_equal(world->seen_count, 4);
	end_world(world);
}

/* The store has so many pages in use.  Returns what the member has said then, or FULL_STATE_END if nothing. */
static FullState
use_pages(World *world, uint64_t pages)
{
	uint32_t before = world->seen_count;

	world->root.pages_used = pages;
	publish_root(world, atomic_load(&world->shm->positions->applied_index));
	settle(world);
	if (world->seen_count == before)
		return FULL_STATE_END;
	assert_int_equal(world->seen_count, before + 1);
	assert_int_equal(world->seen[before].header.kind, ENTRY_FULL);
	return (FullState) atomic_load(&world->shm->root->full);
}

/* A quota of 160 pages. */
static void
it_says_how_full_it_is(void **state)
{
	World *world = begin_ready_of(160 * SHM_FRAME_BYTES);

	(void) state;
	world->level = RUSD_LEVEL;
	assert_int_equal(use_pages(world, 159), FULL_STATE_END);
	assert_int_equal(use_pages(world, 160), FULL_SERVES);
	assert_int_equal(use_pages(world, 199), FULL_STATE_END);
	assert_int_equal(use_pages(world, 200), FULL_STOPS);
	assert_int_equal(use_pages(world, 189), FULL_SERVES);
	assert_int_equal(use_pages(world, 150), FULL_STATE_END);
	assert_int_equal(use_pages(world, 149), FULL_NOT);
	assert_int_equal(use_pages(world, 149), FULL_STATE_END);
	/* It leaves the alarm of a client alone. */
	atomic_store(&world->shm->root->full, FULL_BY_CLIENT);
	assert_int_equal(use_pages(world, 200), FULL_STATE_END);
	assert_int_equal(use_pages(world, 10), FULL_STATE_END);
	end_world(world);
	/* With --quota-mode=etcd it says nothing, but takes back what it has said before. */
	world = begin_ready();
	world->level = RUSD_LEVEL;
	assert_int_equal(use_pages(world, 200), FULL_STATE_END);
	atomic_store(&world->shm->root->full, FULL_STOPS);
	assert_int_equal(use_pages(world, 200), FULL_NOT);
	end_world(world);
}

/* Proposes a put.  Returns why it was refused, or RUSD_OK if it is in the log. */
static Status
verdict_of_put(World *world, Backend *backend, uint16_t flags)
{
	Reply reply;

	propose(backend, ENTRY_PUT, 10, 1, flags);
	settle(world);
	return reply_take(&backend->writer, &reply) ? (Status) reply.status : RUSD_OK;
}

static void
wait_ticks(World *world, int count)
{
	for (int i = 0; i < count; i++)
	{
		tick(world);
		settle(world);
	}
}

/* On a full disk new keys are refused, and what exists goes on.  It ends some time after the disk has room. */
static void
a_full_disk_lets_go_on_what_exists(void **state)
{
	World *world = begin_ready_of(UINT64_MAX);
	_Atomic uint64_t *limit = &world->shm->requests->data_limit;
	Backend backend;

	(void) state;
	begin_backend(world, &backend);
	world->level = RUSD_LEVEL;
	atomic_store(&world->shm->segments->no_room, 1);
	settle(world);
	assert_int_equal(world->seen_count, 0);
	/* Nobody is full yet, so no backend can tell what exists.  It asks again when the log says it. */
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GOES_ON), RUSD_AGAIN);
	assert_int_equal(world->seen_count, 1);
	assert_int_equal(atomic_load(&world->shm->root->full), FULL_SERVES);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GOES_ON), RUSD_OK);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GROWS), RUSD_NOSPACE);
	/* This backend is behind, and has not seen it yet. */
	assert_int_equal(verdict_of_put(world, &backend, 0), RUSD_AGAIN);
	assert_int_equal(world->seen_count, 2);
	assert_int_equal(world->seen[1].header.kind, ENTRY_PUT);
	/* The last blocks of the data file are for deletions.  Some may come back when the applier has taken back pages. */
	world->pages_free = FRAMES - 300;
	atomic_store(limit, 300);
	settle(world);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GOES_ON), RUSD_AGAIN);
	/* A checkpoint gives them back.  Readers are ended only if that has not helped. */
	assert_int_equal(atomic_load(&world->shm->requests->pages_wanted), 0);
	wait_ticks(world, 30);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GOES_ON), RUSD_AGAIN);
	assert_true(atomic_load(&world->shm->requests->pages_wanted) > FRAMES - 300);
	wait_ticks(world, 100);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GOES_ON), RUSD_NOSPACE);
	atomic_store(limit, 301);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GOES_ON), RUSD_OK);
	atomic_store(limit, 0);
	wait_ticks(world, 100);
	atomic_store(&world->shm->segments->no_room, 0);
	for (int i = 0; i < 28; i++)
	{
		wait_ticks(world, 1);
		assert_int_equal(atomic_load(&world->shm->root->full), FULL_SERVES);
	}
	wait_ticks(world, 5);
	assert_int_equal(atomic_load(&world->shm->root->full), FULL_NOT);
	end_world(world);
}

/* When the disk is nearly full, writes that need space wait until the checkpointer has looked for more. */
static void
writes_wait_for_room_on_the_disk(void **state)
{
	World *world = begin_ready();
	_Atomic uint64_t *room = &world->shm->requests->data_room;
	Backend backend;

	(void) state;
	begin_backend(world, &backend);
	world->pages_free = FRAMES - 300;
	atomic_store(room, 300);
	settle(world);
	assert_int_equal(verdict_of_put(world, &backend, 0), RUSD_AGAIN);
	propose(&backend, ENTRY_DELETE_RANGE, 0, 1, PROPOSAL_FREES_SPACE);
	settle(world);
	assert_int_equal(world->seen_count, 1);
	atomic_store(room, 301);
	assert_int_equal(verdict_of_put(world, &backend, 0), RUSD_OK);
	assert_int_equal(world->seen_count, 2);
	end_world(world);
}

/* Returns why a proposal that frees space was refused, or RUSD_OK if it is in the log. */
static Status
verdict_of_freeing(World *world, Backend *backend, EntryKind kind, uint32_t pages)
{
	Reply reply;

	propose(backend, kind, 0, pages, PROPOSAL_FREES_SPACE);
	settle(world);
	return reply_take(&backend->writer, &reply) ? (Status) reply.status : RUSD_OK;
}

/* Deletions take pages.  They leave the last ones that the disk has room for to the compaction. */
static void
deletions_leave_room_for_a_compaction(void **state)
{
	World *world = begin_ready();
	ShmRequests *requests = world->shm->requests;
	Backend backend;

	(void) state;
	begin_backend(world, &backend);
	world->pages_free = FRAMES - 300;
	world->root.pages_used = 300;
	atomic_store(&requests->data_for_deletions, 50);
	/* The deletion counts as 11 pages, and 128 are for the compaction. */
	atomic_store(&requests->data_most, 440);
	assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_DELETE_RANGE, 1), RUSD_OK);
	atomic_store(&requests->data_most, 439);
	/* The checkpointer has not looked for more room yet. */
	for (int i = 0; i < 2; i++)
	{
		assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_DELETE_RANGE, 1), RUSD_AGAIN);
		wait_ticks(world, 100);
	}
	atomic_store(&requests->data_limit, 200);
	assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_DELETE_RANGE, 1), RUSD_AGAIN);
	wait_ticks(world, 100);
	assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_DELETE_RANGE, 1), RUSD_NOSPACE);
	assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_LEASE_REVOKE, 1), RUSD_NOSPACE);
	/* A small one that fits does not make a large one wait anew. */
	atomic_store(&requests->data_most, 440);
	assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_DELETE_RANGE, 200), RUSD_AGAIN);
	wait_ticks(world, 100);
	assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_DELETE_RANGE, 1), RUSD_OK);
	assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_DELETE_RANGE, 200), RUSD_NOSPACE);
	/* No reader holds any of the pages, so none is ended. */
	assert_int_equal(atomic_load(&requests->pages_wanted), 0);
	/* Who wants to compact may have to log in. */
	assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_TOKEN, 1), RUSD_OK);
	assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_COMPACT, 1), RUSD_OK);
	/* Much later a checkpoint may help again. */
	wait_ticks(world, 700);
	atomic_store(&requests->data_most, 478);
	assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_LEASE_REVOKE, 200), RUSD_AGAIN);
	atomic_store(&requests->data_most, 479);
	assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_LEASE_REVOKE, 200), RUSD_OK);
	end_world(world);
}

/*
 * A disk at its limit has room again after each checkpoint, and is soon full again.  Nobody has waited
 * meanwhile.  So the first who finds no room is neither refused for good, nor is a reader ended for him.
 */
static void
a_disk_that_had_room_makes_all_wait_anew(void **state)
{
	World *world = begin_ready_of(UINT64_MAX);
	ShmRequests *requests = world->shm->requests;
	Backend backend;

	(void) state;
	begin_backend(world, &backend);
	world->level = RUSD_LEVEL;
	world->pages_free = FRAMES - 300;
	atomic_store(&requests->data_most, 300);
	atomic_store(&requests->data_for_deletions, 50);
	for (int turn = 0; turn < 3; turn++)
	{
		atomic_store(&requests->data_limit, 300);
		/* The second put finds the member full. */
		for (int i = 0; i < 2; i++)
			assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GOES_ON), RUSD_AGAIN);
		assert_int_equal(atomic_load(&world->shm->root->full), FULL_SERVES);
		assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_DELETE_RANGE, 1), RUSD_AGAIN);
		assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_DELETE_RANGE, 200), RUSD_AGAIN);
		assert_int_equal(atomic_load(&requests->pages_wanted), 0);
		atomic_store(&requests->data_limit, 0);
		wait_ticks(world, 28);
	}
	end_world(world);
}

/* Returns a world whose disk has just become full, with so many of its 300 pages in the newest root. */
static World *
begin_full_disk(Backend *backend, uint64_t pages_used)
{
	World *world = begin_ready_of(UINT64_MAX);
	ShmRequests *requests = world->shm->requests;

	begin_backend(world, backend);
	world->level = RUSD_LEVEL;
	world->pages_free = FRAMES - 300;
	(void) use_pages(world, pages_used);
	atomic_store(&requests->data_for_deletions, 10);
	atomic_store(&requests->data_room, 300);
	atomic_store(&requests->data_limit, 310);
	assert_int_equal(verdict_of_put(world, backend, 0), RUSD_AGAIN);
	return world;
}

static void
old_snapshots_give_way_to_new_data(void **state)
{
	Backend backend;
	World *world = begin_full_disk(&backend, 100);
	ShmRequests *requests = world->shm->requests;

	(void) state;
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GROWS), RUSD_AGAIN);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GOES_ON), RUSD_OK);
	/* A checkpoint may help without ending a backup. */
	wait_ticks(world, 20);
	assert_int_equal(atomic_load(&requests->pages_wanted), 0);
	wait_ticks(world, 10);
	assert_int_equal(atomic_load(&requests->pages_wanted), FRAMES - 200);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GROWS), RUSD_AGAIN);
	world->pages_free = FRAMES - 200;
	(void) use_pages(world, 100);
	atomic_store(&requests->data_limit, 0);
	wait_ticks(world, 2);
	assert_int_equal(atomic_load(&world->shm->root->full), FULL_NOT);
	assert_int_equal(verdict_of_put(world, &backend, 0), RUSD_OK);
	end_world(world);
}

static void
new_data_waits_only_while_that_can_help(void **state)
{
	Backend backend;
	World *world = begin_full_disk(&backend, 100);

	(void) state;
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GROWS), RUSD_AGAIN);
	wait_ticks(world, 51);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GROWS), RUSD_NOSPACE);
	end_world(world);

	world = begin_full_disk(&backend, 290);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GROWS), RUSD_NOSPACE);
	wait_ticks(world, 30);
	assert_int_equal(atomic_load(&world->shm->requests->pages_wanted), 0);
	end_world(world);
}

/* Revision n is that of second n.  Compactions for room keep a minute. */
static void
it_compacts_when_room_is_short(void **state)
{
	World *world = begin_ready_of(160 * SHM_FRAME_BYTES);
	uint32_t compactions = 0;

	(void) state;
	world->level = RUSD_LEVEL;
	for (uint32_t second = 1; second < 400; second++)
	{
		uint32_t before = world->seen_count;

		world->root.revision = second;
		world->root.pages_used = second < 200 ? 139 : 140;
		for (int i = 0; i < 10; i++)
		{
			tick(world);
			settle(world);
		}
		for (uint32_t i = before; i < world->seen_count; i++)
			compactions += world->seen[i].header.kind == ENTRY_COMPACT;
		if (second < 200)
			assert_int_equal(compactions, 0);
	}
	assert_in_range(compactions, 30, 40);
	/* The same if another member has no room, but not for the alarm of a client. */
	for (int by_member = 0; by_member < 2; by_member++)
	{
		uint32_t before = world->seen_count;

		world->root.pages_used = 10;
		world->root.alarms = ROOT_ALARM_NOSPACE | (by_member ? ROOT_FULL : 0);
		for (int i = 0; i < 200; i++)
		{
			tick(world);
			settle(world);
		}
		assert_int_equal(world->seen_count > before, by_member);
	}
	end_world(world);
}

static uint32_t
peers_level(PeerOps *self, uint64_t to)
{
	(void) to;
	return world_of(self)->peer_level;
}

/* Returns how many entries say how full a member is, after so much more time. */
static uint32_t
count_full_after(World *world, uint64_t seconds)
{
	uint32_t before = world->seen_count;
	uint32_t count = 0;

	wait_ticks(world, 2);
	world->now_ns += seconds * 1000 * MS;
	wait_ticks(world, 2);
	for (uint32_t i = before; i < world->seen_count; i++)
		count += world->seen[i].header.kind == ENTRY_FULL;
	return count;
}

/* A member that is away cannot say that it has room again. */
static void
who_is_away_is_not_full_for_long(void **state)
{
	World *world = begin_ready();

	(void) state;
	world->level = RUSD_LEVEL;
	world->peers.level = peers_level;
	world->peer_level = RUSD_LEVEL;
	atomic_store(&world->shm->root->full_other, AWAY);
	assert_int_equal(count_full_after(world, 100), 0);
	world->peer_level = 0;
	assert_int_equal(count_full_after(world, 50), 0);
	assert_int_equal(count_full_after(world, 20), 1);
	end_world(world);
}

/* What exists goes on, but not without end. */
static void
a_writer_has_a_share_of_the_reserve(void **state)
{
	const uint16_t creates = PROPOSAL_GOES_ON | PROPOSAL_CREATES;
	World *world = begin_ready_of(160 * SHM_FRAME_BYTES);
	Backend backend;

	(void) state;
	begin_backend(world, &backend);
	world->level = RUSD_LEVEL;
	assert_int_equal(use_pages(world, 160), FULL_SERVES);
	/* The reserve is 40 pages, and new keys may come in the first 30. */
	assert_int_equal(use_pages(world, 190), FULL_STATE_END);
	assert_int_equal(verdict_of_put(world, &backend, creates), RUSD_OK);
	assert_int_equal(use_pages(world, 191), FULL_STATE_END);
	assert_int_equal(verdict_of_put(world, &backend, creates), RUSD_NOSPACE);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GOES_ON), RUSD_OK);
	assert_int_equal(use_pages(world, 160), FULL_STATE_END);
	/* A full disk has a reserve of 40 pages, too. */
	atomic_store(&world->shm->requests->data_room, 129);
	atomic_store(&world->shm->requests->data_limit, 169);
	settle(world);
	assert_int_equal(verdict_of_put(world, &backend, creates), RUSD_NOSPACE);
	atomic_store(&world->shm->requests->data_room, 130);
	atomic_store(&world->shm->requests->data_limit, 170);
	assert_int_equal(verdict_of_put(world, &backend, creates), RUSD_OK);
	atomic_store(&world->shm->requests->data_limit, 0);
	atomic_store(&world->shm->requests->data_room, 0);
	settle(world);
	/* Four accounts may hold twice the reserve. */
	for (int i = 0; i < 18; i++)
	{
		propose(&backend, ENTRY_PUT, SHM_FRAME_BYTES, 2, PROPOSAL_GOES_ON);
		settle(world);
		assert_int_equal(answer(&backend), RUSD_AGAIN);
	}
	propose(&backend, ENTRY_PUT, SHM_FRAME_BYTES, 2, PROPOSAL_GOES_ON);
	settle(world);
	assert_int_equal(answer(&backend), RUSD_NOSPACE);
	/* The reserve of a smaller member is used up. */
	atomic_store(&world->shm->root->full_quota_pages, 120);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GOES_ON), RUSD_NOSPACE);
	atomic_store(&world->shm->root->full_quota_pages, 0);
	/* A full disk has room for 4 pages. */
	atomic_store(&world->shm->requests->data_limit, 164);
	settle(world);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GOES_ON), RUSD_NOSPACE);
	atomic_store(&world->shm->requests->data_limit, 0);
	assert_int_equal(verdict_of_put(world, &backend, PROPOSAL_GOES_ON), RUSD_OK);
	/* A put that is refused when it is applied takes nothing. */
	propose(&backend, ENTRY_PUT, 3 * SHM_FRAME_BYTES, 4, 0);
	settle(world);
	assert_int_equal(answer(&backend), RUSD_AGAIN);
	end_world(world);
}

/* A lease ends whatever its estimate.  A hopeless range delete is rejected, but cancels no backup. */
static void
estimates_above_the_data_file_limit(void **state)
{
	struct
	{
		EntryHeader header;
		EntryLeaseRevoke revoke;
	} entry = {.revoke = {.id = 1}};
	ProposalPiece head = {.kind = ENTRY_LEASE_REVOKE,
						  .flags = PROPOSAL_FREES_SPACE,
						  .total_length = sizeof(entry),
						  .pages_needed = 2 * FRAMES};
	uint32_t offset = 0;
	World *world = begin_ready();
	Backend backend;

	(void) state;
	begin_backend(world, &backend);
	head.sequence = proposal_begin(&backend.writer);
	assert_true(proposal_put(&backend.writer, &head, (const uint8_t *) &entry, &offset));
	settle(world);
	assert_int_equal(verdict_of_freeing(world, &backend, ENTRY_DELETE_RANGE, 2 * FRAMES),
					 RUSD_TOO_MANY_REQUESTS);
	assert_int_equal(world->seen_count, 1);
	assert_int_equal(atomic_load(&world->shm->requests->pages_wanted), 0);
	end_world(world);
}

static void
a_put_larger_than_the_reserve_must_fit_on_disk(void **state)
{
	static const struct
	{
		uint64_t half_reserve;
		uint64_t disk;
		Status answer; /* RUSD_AGAIN: appended */
	} cases[] = {
		{1, 102, RUSD_NOSPACE}, {1, 103, RUSD_AGAIN}, {2, 102, RUSD_AGAIN}, {1, 0, RUSD_AGAIN}};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		World *world = begin_ready();
		Backend backend;

		begin_backend(world, &backend);
		(void) use_pages(world, 100);
		atomic_store(&world->shm->requests->data_for_deletions, cases[i].half_reserve);
		atomic_store(&world->shm->requests->data_most, cases[i].disk);
		propose(&backend, ENTRY_PUT, 3 * SHM_FRAME_BYTES, 4, PROPOSAL_GROWS);
		settle(world);
		assert_int_equal(answer(&backend), cases[i].answer);
		assert_int_equal(world->seen_count, cases[i].answer == RUSD_AGAIN);
		end_world(world);
	}
}

/* Returns the number of compactions that follow one at a bulk delete, in a store at revision 20. */
static uint32_t
compactions_after(World *world, int64_t revision)
{
	uint32_t before = world->seen_count;
	uint32_t count = 0;

	world->root.revision = 20;
	world->root.compacted = revision;
	atomic_store(&world->shm->root->compact_past, revision);
	wait_ticks(world, 3);
	for (uint32_t i = before; i < world->seen_count; i++)
		count += world->seen[i].header.kind == ENTRY_COMPACT;
	return count;
}

static void
it_compacts_past_one_bulk_delete(void **state)
{
	World *world = begin_world_with(UINT64_MAX, RUSD_LEVEL, RUSD_LEVEL, 0);

	(void) state;
	settle(world);
	assert_int_equal(compactions_after(world, 10), 1);
	assert_int_equal(compactions_after(world, 11), 0);
	assert_int_equal(compactions_after(world, 20), 1);
	end_world(world);
}

/* [consensus-33] */
static void
a_retention_limits_the_step_past_a_bulk_delete(void **state)
{
	static const struct
	{
		int64_t deleted_at;
		uint32_t compactions;
	} cases[] = {{14, 1}, {15, 0}, {19, 0}, {20, 1}};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		World *world = begin_world_retaining(UINT64_MAX, 0, 5);

		settle(world);
		assert_int_equal(compactions_after(world, cases[i].deleted_at), cases[i].compactions);
		end_world(world);
	}
}

/* Revision n is that of second n.  Returns the number of compactions until revision `end`. */
static uint32_t
compactions_until(World *world, int64_t end)
{
	uint32_t before = world->seen_count;
	uint32_t count = 0;

	while (world->root.revision < end)
	{
		world->root.revision++;
		wait_ticks(world, 10);
	}
	for (uint32_t i = before; i < world->seen_count; i++)
		count += world->seen[i].header.kind == ENTRY_COMPACT;
	return count;
}

/* [consensus-33] Compactions for room alone would begin after a minute. */
static void
a_retention_limits_compactions_for_room(void **state)
{
	World *world = begin_world_retaining(160 * SHM_FRAME_BYTES, 200000 * MS, 0);

	(void) state;
	world->root.pages_used = 140;
	assert_int_equal(compactions_until(world, 195), 0);
	assert_true(compactions_until(world, 280) > 5);
	end_world(world);
	/* After a start, the applier knows what is old.  Nothing later is compacted. */
	world = begin_world_retaining(160 * SHM_FRAME_BYTES, 200000 * MS, 0);
	world->root.pages_used = 140;
	atomic_store(&world->shm->timeline->expired, 10);
	assert_true(compactions_until(world, 90) > 0);
	world->root.compacted = 10;
	assert_int_equal(compactions_until(world, 195), 0);
	end_world(world);
	world = begin_world_retaining(160 * SHM_FRAME_BYTES, 0, 150);
	world->root.pages_used = 140;
	assert_int_equal(compactions_until(world, 150), 0);
	assert_true(compactions_until(world, 170) > 0);
	world->root.compacted = 40;
	assert_int_equal(compactions_until(world, 190), 0);
	end_world(world);
}

/* Until the retention lets its versions go, a writer that had its share gets no second one. */
static void
a_share_of_the_reserve_lasts_for_the_retention(void **state)
{
	static const struct
	{
		uint64_t period_ns, revisions;
		int64_t compacted;
		Status verdict;
	} cases[] = {{0, 0, 0, RUSD_AGAIN},
				 {259200000 * MS, 0, 0, RUSD_NOSPACE},
				 {0, 100000, 0, RUSD_NOSPACE},
				 {259200000 * MS, 0, 130, RUSD_AGAIN}};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		World *world =
			begin_world_retaining(160 * SHM_FRAME_BYTES, cases[i].period_ns, cases[i].revisions);
		Backend backend;

		settle(world);
		begin_backend(world, &backend);
		assert_int_equal(use_pages(world, 160), FULL_SERVES);
		do
		{
			propose(&backend, ENTRY_PUT, SHM_FRAME_BYTES, 2, PROPOSAL_GOES_ON);
			settle(world);
		} while (answer(&backend) == RUSD_AGAIN);
		(void) compactions_until(world, 130);
		world->root.compacted = cases[i].compacted;
		(void) compactions_until(world, 140);
		propose(&backend, ENTRY_PUT, SHM_FRAME_BYTES, 2, PROPOSAL_GOES_ON);
		settle(world);
		assert_int_equal(answer(&backend), cases[i].verdict);
		end_world(world);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_full_disk_refuses_all_but_what_frees),
		cmocka_unit_test(it_says_how_full_it_is),
		cmocka_unit_test(a_full_disk_lets_go_on_what_exists),
		cmocka_unit_test(writes_wait_for_room_on_the_disk),
		cmocka_unit_test(deletions_leave_room_for_a_compaction),
		cmocka_unit_test(a_disk_that_had_room_makes_all_wait_anew),
		cmocka_unit_test(old_snapshots_give_way_to_new_data),
		cmocka_unit_test(new_data_waits_only_while_that_can_help),
		cmocka_unit_test(it_compacts_when_room_is_short),
		cmocka_unit_test(who_is_away_is_not_full_for_long),
		cmocka_unit_test(a_writer_has_a_share_of_the_reserve),
		cmocka_unit_test(estimates_above_the_data_file_limit),
		cmocka_unit_test(a_put_larger_than_the_reserve_must_fit_on_disk),
		cmocka_unit_test(it_compacts_past_one_bulk_delete),
		cmocka_unit_test(a_retention_limits_the_step_past_a_bulk_delete),
		cmocka_unit_test(a_retention_limits_compactions_for_room),
		cmocka_unit_test(a_share_of_the_reserve_lasts_for_the_retention),
	};

	alarm(120);
	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_write_backpressure.c
 *	  Entries of clients are slowed down smoothly before the memory for new pages is used up.
 *
 * A model takes the place of clients, applier and checkpointer.  Its clock is simulated, in steps of a
 * millisecond.  Each entry takes one frame, which comes back when the disk has the page.
 *
 * test/unit/replication/test_write_backpressure.c
 */
#include "rusd.h"

#include "../../../src/backend/replication/consensus/backpressure.h"
#include "../fixtures/cmocka_all.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"

#define MS UINT64_C(1000000)
#define FRAMES 100000 /* that entries may use */
#define ENTRY 1000
#define APPLIES 64 /* entries that the applier can apply within a millisecond */

typedef struct World
{
	Shm shm;
	ShmPositions positions;
	ShmRequests requests;
	BackpressureState allowance;
	uint64_t now;
	uint64_t under_way; /* entries that clients have under way at any time */
	uint64_t disk;      /* pages that the disk takes within a millisecond */
	uint64_t unwritten;
	uint64_t held; /* frames that readers hold */
	uint64_t applied;
	uint64_t last;
} World;

/* What has happened in some time. */
typedef struct Seen
{
	uint64_t applied;
	uint64_t longest_stop; /* steps in a row in which nothing was applied */
	uint64_t least_left;
} Seen;

static void
world_begin(World *world, uint64_t under_way, uint64_t disk, uint64_t held)
{
	memset(world, 0, sizeof(*world));
	world->shm.positions = &world->positions;
	world->shm.requests = &world->requests;
	world->shm.layout.frame_count = 100 * FRAMES;
	world->shm.layout.buffer_count = FRAMES + ENTRY;
	world->shm.layout.entry_count = ENTRY;
	world->now = 1000 * MS;
	world->under_way = under_way;
	world->disk = disk;
	world->held = held;
	atomic_store(&world->positions.frames_held, held);
	atomic_store(&world->positions.write_speed, disk * 1000);
}

static uint64_t
limit(World *world)
{
	return backpressure_index_limit(&world->allowance, &world->shm, world->now, world->applied);
}

static void
step(World *world)
{
	uint64_t applies;
	uint64_t needed;

	world->now += MS;
	world->last = Max(world->last, Min(world->applied + world->under_way, limit(world)));
	applies = Min(APPLIES, world->last - world->applied);
	applies = Min(applies, frames_left(&world->shm));
	world->applied += applies;
	world->unwritten += applies;
	world->unwritten -= Min(world->unwritten, world->disk);
	/* The checkpointer takes back only as much as it has to. */
	needed = Max(world->unwritten + world->held, FRAMES - FRAMES / FRAMES_RESERVE);
	atomic_store(&world->positions.pages_taken, world->applied);
	atomic_store(&world->positions.frames_given, needed);
}

static Seen
run(World *world, int steps)
{
	uint64_t before = world->applied;
	Seen seen = {.least_left = UINT64_MAX};
	uint64_t stop = 0;

	for (int i = 0; i < steps; i++)
	{
		uint64_t applied = world->applied;

		step(world);
		stop = world->applied == applied ? stop + 1 : 0;
		seen.longest_stop = Max(seen.longest_stop, stop);
		seen.least_left = Min(seen.least_left, frames_left(&world->shm));
	}
	seen.applied = world->applied - before;
	return seen;
}

static void
a_fast_disk_slows_nobody(void **state)
{
	World world;
	Seen seen;

	(void) state;
	world_begin(&world, 1000, APPLIES + 1, 0);
	seen = run(&world, 10000);
	assert_int_equal(seen.applied, 10000 * APPLIES);
}

/* Entries come as fast as the disk takes pages, without stops, and some frames stay in reserve. */
static void
assert_keeps_pace(uint64_t under_way, uint64_t disk, uint64_t held)
{
	uint64_t reserve = (FRAMES - held) / BACKPRESSURE_RESERVE_DIVISOR;
	World world;
	Seen seen;

	world_begin(&world, under_way, disk, held);
	/* Until the frames are used up that are not in reserve. */
	(void) run(&world, 20000);
	seen = run(&world, 10000);
	assert_in_range(seen.applied, 10000 * disk / 100 * 97, 10000 * disk / 100 * 103);
	assert_in_range(seen.least_left, reserve / 4, reserve);
	assert_int_equal(seen.longest_stop, 0);
}

static void
entries_keep_the_pace_of_the_disk(void **state)
{
	(void) state;
	assert_keeps_pace(1000, 40, 0);
	assert_keeps_pace(1000, 10, 0);
	assert_keeps_pace(100, 10, 0);
	assert_keeps_pace(10000, 40, 0);
}

/* Readers hold nine tenths of the memory.  The rest is used like smaller buffers. */
static void
readers_leave_the_pace_alone(void **state)
{
	(void) state;
	assert_keeps_pace(1000, 40, FRAMES / 10 * 9);
}

/* One entry takes many frames, which nobody has known before.  Those behind it wait for them. */
static void
a_large_entry_delays_those_behind_it(void **state)
{
	World world;
	int waits = 0;

	(void) state;
	world_begin(&world, 100, 40, 0);
	(void) run(&world, 30000);
	atomic_fetch_add(&world.positions.pages_taken, 4000);
	for (; limit(&world) <= world.applied; waits++)
		world.now += MS;
	assert_in_range(waits, 30, 100);
}

/* A compaction takes all frames that come back, and more. */
static void
entries_go_on_beside_a_compaction(void **state)
{
	World world;
	uint64_t applied;

	(void) state;
	world_begin(&world, 1000, 40, 0);
	(void) run(&world, 30000);
	applied = world.applied;
	for (int i = 0; i < 1000; i++, world.now += MS)
	{
		atomic_fetch_add(&world.positions.pages_taken, 100);
		world.applied = Max(world.applied, Min(limit(&world), world.applied + 1));
	}
	assert_in_range(world.applied - applied, 15, 100);
}

/* Before the first checkpoint nobody knows how fast the disk is.  Then only full memory makes wait. */
static void
an_unknown_disk_slows_nobody(void **state)
{
	World world;

	(void) state;
	world_begin(&world, 1000, 40, 0);
	atomic_store(&world.positions.write_speed, 0);
	atomic_store(&world.positions.frames_given, FRAMES - 1);
	for (int i = 0; i < 100; i++, world.now += MS)
		assert_int_equal(limit(&world), BACKPRESSURE_UNLIMITED);
}

/* Readers hold all memory.  Only further entries make the applier end them. */
static void
nobody_waits_where_it_does_not_help(void **state)
{
	World world;

	(void) state;
	world_begin(&world, 1000, 40, 0);
	atomic_store(&world.positions.frames_given, FRAMES);
	assert_int_equal(limit(&world), world.applied);
	atomic_store(&world.requests.frames_stuck, STUCK_BY_READERS);
	assert_int_equal(limit(&world), BACKPRESSURE_UNLIMITED);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_fast_disk_slows_nobody),
		cmocka_unit_test(entries_keep_the_pace_of_the_disk),
		cmocka_unit_test(readers_leave_the_pace_alone),
		cmocka_unit_test(a_large_entry_delays_those_behind_it),
		cmocka_unit_test(entries_go_on_beside_a_compaction),
		cmocka_unit_test(nobody_waits_where_it_does_not_help),
		cmocka_unit_test(an_unknown_disk_slows_nobody),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_level.c
 *	  What the leader tells the store of its own accord: the level of the cluster, and the time.
 *
 * test/unit/storage/test_level.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/ipc/root.h"
#include "storage/store/system.h"

static void
set_level(Fixture *fixture, uint32_t level)
{
	EntryLevel entry = {.level = level};

	(void) fixture_entry(fixture, ENTRY_LEVEL, &entry, sizeof(entry));
}

/* Members of a lower level could not read what is stored at this one. */
static void
it_never_falls(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);

	(void) state;
	assert_int_equal(store_level(fixture->store), 1);
	set_level(fixture, 2);
	set_level(fixture, 1);
	assert_int_equal(store_level(fixture->store), 2);
	fixture_restart(fixture);
	assert_int_equal(store_level(fixture->store), 2);
	assert_int_equal(atomic_load(&fixture->shm->root->level), 2);
	fixture_destroy(fixture);
}

/*
 * Before a root with a new level is published, the file RUSD_VERSION gets that level.  Raft must not use it
 * earlier.
 */
static void
others_learn_it_with_the_next_root(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	const _Atomic uint32_t *told = &fixture->shm->root->level;

	(void) state;
	set_level(fixture, LEVEL_OLDEST);
	assert_int_equal(atomic_load(told), 1);
	(void) store_publish(fixture->store);
	assert_int_equal(atomic_load(told), LEVEL_OLDEST);
	fixture_destroy(fixture);
}

/* The Hash RPC covers the record, and members of both releases apply the same raises. */
static void
its_record_is_that_of_every_release(void **state)
{
	static const uint32_t lengths[][2] = {{2, 48}, {20, 48}, {21, 48}, {22, 56}};
	Fixture *fixture = fixture_create(1000, -1);

	(void) state;
	for (size_t i = 0; i < lengthof(lengths); i++)
	{
		Snapshot snapshot;
		TreeCell cell;

		set_level(fixture, lengths[i][0]);
		store_building(fixture->store, &snapshot);
		assert_int_equal(system_find(&snapshot, "level", (Bytes){0}, &cell), RUSD_OK);
		assert_int_equal(cell.value_length, lengths[i][1]);
	}
	fixture_destroy(fixture);
}

static uint32_t
count_times(Fixture *fixture, uint64_t *oldest_ms)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	RecordWalk walk;
	Status status;
	uint32_t count = 0;

	for (status = system_first(&walk, &snapshot, "time", (Bytes){0}); status == RUSD_OK;
		 status = system_next(&walk), count++)
	{
		assert_int_equal(walk.cursor.cell.value_length, sizeof(EntryTime));
		if (count == 0)
			memcpy(oldest_ms, inline_value(&walk.cursor.cell).data, sizeof(*oldest_ms));
	}
	assert_int_equal(status, RUSD_END);
	snapshot_unpin(&snapshot);
	return count;
}

/* One record tells the time of the compacted revision.  Older ones are removed. */
static void
times_go_with_their_revisions(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	uint64_t oldest_ms = 0;

	(void) state;
	for (uint64_t i = 0; i < 10; i++)
	{
		EntryTime entry = {.wall_ms = 1000 + i};

		(void) fixture_put(fixture, "a", "1");
		(void) fixture_entry(fixture, ENTRY_TIME, &entry, sizeof(entry));
	}
	assert_int_equal(count_times(fixture, &oldest_ms), 10);
	assert_int_equal(oldest_ms, 1000);
	/* The first put made revision 2, so the store had revision 7 at time 1005. */
	(void) fixture_compact(fixture, 7, true);
	(void) fixture_entry(fixture, ENTRY_TIME, &(EntryTime){.wall_ms = 2000}, sizeof(EntryTime));
	assert_int_equal(count_times(fixture, &oldest_ms), 5);
	assert_int_equal(oldest_ms, 1005);
	fixture_destroy(fixture);
}

static void
history_entries_set_the_identity(void **state)
{
	static const struct
	{
		EntryHistory entry;
		RootHistory result;
	} steps[] = {{{8, HISTORY_RESTORE, 0}, {8, 0, 0, 0}},
				 {{5, HISTORY_START, 0}, {8, 5, 0, 0}},
				 {{6, HISTORY_START, 0}, {8, 5, 0, 0}},
				 {{7, HISTORY_FORK, 0}, {8, 7, 5, 0}}};
	Fixture *fixture = fixture_create(1000, -1);
	RootHistory history;

	(void) state;
	for (size_t i = 0; i < lengthof(steps); i++)
	{
		(void) fixture_entry(fixture, ENTRY_HISTORY, &steps[i].entry, sizeof(EntryHistory));
		fixture_restart(fixture);
		assert_true(shm_history_read(fixture->shm, &history));
		assert_memory_equal(&history, &steps[i].result, sizeof(history));
	}
	fixture_destroy(fixture);
}

/* The previous release would stop at a kind that it does not know. */
static void
only_new_kinds_have_a_gate(void **state)
{
	const uint32_t last_released = ENTRY_SKIP;

	(void) state;
#define RUSD_ENTRY(number, ...)                                                                    \
	assert_int_equal(entry_level(number), (number) <= last_released ? LEVEL_ANY : RUSD_LEVEL);
#include "base/format/entrylist.h"
#undef RUSD_ENTRY
	assert_int_equal(entry_level(0), UINT32_MAX);
	assert_int_equal(entry_level(ENTRY_KIND_END), UINT32_MAX);
}

static int64_t
skip_by(Fixture *fixture, int64_t clock, SkipReason reason)
{
	EntrySkip entry = {.revision = clock, .reason = reason};

	return fixture_entry(fixture, ENTRY_SKIP, &entry, sizeof(entry)).revision;
}

/* [store-18] */
static void
a_skip_keeps_the_history(void **state)
{
	static const int64_t readable[] = {1, 2, 3, 5000, 5001, 1000005001};
	static const int64_t skipped[] = {4, 4999, 5002, 1000005000};
	Fixture *fixture = fixture_create(1000, -1);
	Snapshot snapshot;

	(void) state;
	(void) numbered_put(fixture, 1, 5);
	(void) numbered_put(fixture, 1, 5);
	assert_int_equal(skip_by(fixture, 4000, SKIP_RESTORED), 3);
	assert_int_equal(store_import_skip(fixture->store, (SkipRecord){.due_above = 3}), RUSD_OK);
	assert_int_equal(skip_by(fixture, 5000, SKIP_RESTORED), 5000);
	assert_int_equal(skip_by(fixture, 6000, SKIP_RESTORED), 5000);
	assert_int_equal(fixture->store->auth.revision, 5000);
	(void) numbered_put(fixture, 1, 5);
	/* The clock is behind. */
	assert_int_equal(skip_by(fixture, 5001, SKIP_FORCED), 1000005001);
	(void) store_publish(fixture->store);
	atomic_store(&fixture->shm->root->watch_floor, 0);
	fixture_restart(fixture);
	assert_int_equal(skip_floor(fixture->shm), 1000005001);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(snapshot.root.compacted, -1);
	for (size_t i = 0; i < lengthof(readable); i++)
		assert_int_equal(skip_check_read(&snapshot, readable[i]), RUSD_OK);
	for (size_t i = 0; i < lengthof(skipped); i++)
		assert_int_equal(skip_check_read(&snapshot, skipped[i]), RUSD_COMPACTED);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* [store-18] */
static void
a_distance_sets_only_the_revision(void **state)
{
	static const struct
	{
		int64_t clock;
		uint32_t distance;
		int64_t floor, epoch;
	} steps[] = {{5000, 100, 101, 5000},
				 {4000, 100, 201, 1000005000}, /* the clock is behind the epoch */
				 {6000, 0, 6000, 2000005000},  /* but not behind the revision */
				 {3000000000, 0, 3000000000, 3000000000},
				 {4000000000, UINT32_MAX, 7294967295, 4000000000}};
	Fixture *fixture = fixture_create(1000, -1);

	(void) state;
	for (size_t i = 0; i < lengthof(steps); i++)
	{
		EntrySkip entry = {steps[i].clock, SKIP_FORCED, steps[i].distance};

		assert_int_equal(fixture_entry(fixture, ENTRY_SKIP, &entry, sizeof(entry)).revision,
						 steps[i].floor);
		(void) store_publish(fixture->store);
		atomic_store(&fixture->shm->root->skip_epoch, 0);
		fixture_restart(fixture);
		assert_int_equal(skip_floor(fixture->shm), steps[i].floor);
		assert_int_equal(skip_epoch(fixture->shm), steps[i].epoch);
		assert_int_equal(fixture->store->auth.revision, steps[i].epoch);
		/* The previous release reads only the short record. */
		assert_int_equal(skip_encode(&fixture->store->skip).length,
						 steps[i].floor == steps[i].epoch ? 16 : 24);
	}
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(it_never_falls),
		cmocka_unit_test(a_skip_keeps_the_history),
		cmocka_unit_test(a_distance_sets_only_the_revision),
		cmocka_unit_test(others_learn_it_with_the_next_root),
		cmocka_unit_test(times_go_with_their_revisions),
		cmocka_unit_test(history_entries_set_the_identity),
		cmocka_unit_test(only_new_kinds_have_a_gate),
		cmocka_unit_test(its_record_is_that_of_every_release),
	};

	return cmocka_run_group_tests_name("level", tests, NULL, NULL);
}

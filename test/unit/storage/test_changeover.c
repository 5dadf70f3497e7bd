/*
 * test_changeover.c
 *	  A store with history gets LEVEL_LINKED, and compactions remove what it has written before.
 *
 * test/unit/storage/test_changeover.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"

static void
link_from_now_on(Fixture *fixture)
{
	EntryLevel level = {.level = LEVEL_LINKED};

	(void) fixture_entry(fixture, ENTRY_LEVEL, &level, sizeof(level));
	fixture->links = true;
}

/* The cluster gets LEVEL_LINKED while a compaction hashes, while it removes, or after it. */
static void
test_links_from_now_on(void **state)
{
	(void) state;
	for (uint32_t slices = 0; slices < 24; slices++)
	{
		Fixture *fixture = fixture_create(8000, -1);
		Model *model = &fixture->model;
		int64_t revision;

		fixture_history(fixture, 400);
		revision = model->revision - (int64_t) slices;
		(void) fixture_compact(fixture, revision, false);
		for (uint32_t i = 0; i < slices && store_has_background(fixture->store); i++)
		{
			assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
			(void) store_publish(fixture->store);
		}
		link_from_now_on(fixture);
		fixture_history(fixture, 30);
		if (slices % 3 == 0)
			fixture_restart(fixture);
		fixture_finish_background(fixture);
		fixture_check_reads(fixture, revision);
		fixture_check(fixture);
		/* The first compaction above that revision removes what is not linked. */
		(void) fixture_compact(fixture, model->revision - 5, false);
		fixture_finish_background(fixture);
		fixture_check_reads(fixture, model->compacted);
		fixture_check(fixture);
		fixture_destroy(fixture);
	}
}

static uint32_t
count_cells(Fixture *fixture)
{
	TreeCursor cursor;
	uint32_t count = 0;

	for (Status status = tree_seek(&cursor, &fixture->reader, store_root(fixture->store)->keys,
								   &(TreeKey){.hi = 0});
		 status == RUSD_OK; status = tree_next(&cursor))
		count++;
	return count;
}

/* A store that is full has no later revision.  So what is compacted there has to go at once. */
static void
test_compacted_where_the_level_rose(void **state)
{
	Fixture *fixture = fixture_create(8000, -1);
	char key[16];

	(void) state;
	for (int i = 0; i < 300; i++)
	{
		(void) snprintf(key, sizeof(key), "key%d", i % 50);
		(void) fixture_put(fixture, key, "1");
	}
	(void) fixture_delete(fixture, "key7", NULL);
	link_from_now_on(fixture);
	(void) fixture_compact(fixture, fixture->model.revision, false);
	fixture_finish_background(fixture);
	/* The deletion stays for a watch that begins there. */
	assert_int_equal(count_cells(fixture), 50);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* After a restart, takes the steps of the removal until one has written something.  Returns false at its end. */
static bool
remove_one(Fixture *fixture)
{
	Store *store = fixture->store;
	uint64_t birth = space_root(store->space);
	Status status;

	do
		status = cut_next(store, &fixture->applier, fixture->model.compacted);
	while (status == RUSD_OK && store->keys.root.birth != birth &&
		   store->revisions.root.birth != birth);
	assert_true(status == RUSD_OK || status == RUSD_END);
	return status == RUSD_OK;
}

static void
assert_deleted_keys_are_gone(Fixture *fixture)
{
	const Model *model = &fixture->model;
	Snapshot snapshot = fixture_snapshot(fixture);

	for (size_t i = 0; i < model->count; i++)
	{
		Bytes key = model->versions[i].key;
		RangeItem item;

		if (!model->versions[i].tombstone)
			continue;
		for (int64_t view = model->compacted + 1; view <= model->revision + 1; view++)
			if (model_get(model, key, view, 0) == NULL)
				assert_int_equal(range_get(&snapshot, key, view, 0, &item), RUSD_NOT_FOUND);
	}
	snapshot_unpin(&snapshot);
}

/* A checkpoint may have any step of the removal.  Old versions behind a tombstone must not outlive it. */
static void
test_restart_at_each_step(void **state)
{
	(void) state;
	for (uint64_t seed = 1; seed <= 3; seed++)
	{
		Fixture *fixture = fixture_create(2000, -1);
		uint32_t restarts = 0;
		uint32_t cells;

		fixture->seed = seed;
		fixture_history(fixture, 150);
		link_from_now_on(fixture);
		fixture_history(fixture, 15 * (uint32_t) (seed - 1));
		(void) fixture_compact(fixture, fixture->model.revision - (int64_t) (seed - 1), false);
		fixture_restart(fixture);
		cells = count_cells(fixture);
		for (; remove_one(fixture); restarts++)
		{
			fixture_restart(fixture);
			assert_deleted_keys_are_gone(fixture);
			fixture_check_reads(fixture, fixture->model.compacted);
			fixture_check(fixture);
		}
		fixture_finish_background(fixture);
		assert_in_range(cells - count_cells(fixture), 50, restarts);
		fixture_check(fixture);
		fixture_destroy(fixture);
	}
}

/* An operator takes a figure that stays the same for a compaction that stands still. */
static void
test_progress_is_told(void **state)
{
	Fixture *fixture = fixture_create(8000, -1);
	uint64_t done, all;
	uint64_t steps = 0;
	uint64_t revisions = 0;
	uint64_t last_steps = 0;
	char key[600];

	(void) state;
	for (int i = 0; i < 3000; i++)
	{
		(void) snprintf(key, sizeof(key), "%0500d", i % 50);
		(void) fixture_put(fixture, key, "1");
	}
	link_from_now_on(fixture);
	for (int i = 0; i < 500; i++)
	{
		(void) snprintf(key, sizeof(key), "k%d", i);
		(void) fixture_put(fixture, key, "1");
	}
	(void) fixture_delete(fixture, "k", "l");
	(void) fixture_compact(fixture, fixture->model.revision, false);
	while (store_background(fixture->store, 0) == RUSD_OK &&
		   store_compaction_progress(fixture->store, &done, &all))
	{
		(void) store_publish(fixture->store);
		steps++;
		if (all == 0)
		{
			assert_int_equal(done, steps);
			last_steps += revisions > 0;
			continue;
		}
		assert_int_equal(all, fixture->model.revision);
		assert_in_range(done, revisions, all);
		revisions = done;
	}
	assert_int_equal(store_compaction_finished(fixture->store), fixture->model.revision);
	assert_true(steps > 10 && revisions > 0 && last_steps > 1);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_links_from_now_on),
		cmocka_unit_test(test_compacted_where_the_level_rose),
		cmocka_unit_test(test_restart_at_each_step),
		cmocka_unit_test(test_progress_is_told),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

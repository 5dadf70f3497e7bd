/*
 * test_stored.c
 *	  Stores in the unlinked and fixed layouts open whole, take writes, and are compacted.
 *
 * The tests that call fixture_run_stored() compare the other readers with the model.
 *
 * test/unit/storage/test_stored.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"

#define FRAMES 8000

static void
compact_and_check(Fixture *fixture, int64_t revision)
{
	assert_int_equal(fixture_compact(fixture, revision, false).status, RUSD_OK);
	fixture_finish_background(fixture);
	fixture_check_reads(fixture, revision);
	fixture_check(fixture);
}

static uint32_t
count_cells(Fixture *fixture)
{
	TreeCursor cursor;
	uint32_t count = 0;

	for (Status status = tree_seek(&cursor, &fixture->reader, store_root(fixture->store)->keys,
								   &(TreeKey){.bytes = FIRST_KEY});
		 status == RUSD_OK; status = tree_next(&cursor))
		count++;
	return count;
}

static void
contents_and_hash_are_as_stored(void **state)
{
	Fixture *fixture = fixture_create(FRAMES, -1);
	Snapshot snapshot = fixture_snapshot(fixture);
	int64_t compacted, revision;
	HashKv *hash;
	uint32_t value;
	Status status;

	(void) state;
	assert_true(store_level(fixture->store) < 17 && fixture->model.count > 100);
	assert_int_equal(hash_kv_begin(&snapshot, 0, true, &hash), RUSD_OK);
	while ((status = hash_kv_step(hash, &value, &compacted, &revision)) == RUSD_AGAIN)
		;
	assert_int_equal(status, RUSD_OK);
	assert_int_equal(value, fixture->stored_hash);
	hash_kv_end(hash);
	snapshot_unpin(&snapshot);
	fixture_check_reads(fixture, fixture->model.compacted);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* Any stored cell fits into a history record. */
static void
every_version_can_be_replaced(void **state)
{
	Fixture *fixture = fixture_create(FRAMES, -1);
	const Model *model = &fixture->model;

	(void) state;
	for (size_t i = 0, count = model->count; i < count; i++)
		(void) fixture_op(fixture, &(TestOp){.kind = i % 5 == 0 ? OP_DELETE : OP_PUT,
											 .key = model->versions[i].key,
											 .value = bytes_of(i % 5 == 0 ? "" : "new")});
	fixture_check_reads(fixture, model->compacted);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* The level may rise late, and each restart before that finds no record of the first linked version. */
static void
writes_restarts_and_compactions_keep_the_model(void **state)
{
	(void) state;
	for (uint64_t seed = 1; seed <= 6; seed++)
	{
		Fixture *fixture = fixture_create(FRAMES, -1);
		const Model *model = &fixture->model;
		int64_t opened = model->revision;

		fixture->seed = seed;
		for (uint64_t round = 0; round < 4; round++)
		{
			if (round == seed % 5)
				(void) fixture_entry(fixture, ENTRY_LEVEL, &(EntryLevel){.level = RUSD_LEVEL},
									 sizeof(EntryLevel));
			fixture_history(fixture, 30);
			if (random_below(fixture, 2) == 0)
				fixture_restart(fixture);
			compact_and_check(fixture, round == 0 ? opened - (int64_t) seed : model->revision - 5);
		}
		fixture_destroy(fixture);
	}
}

/* A full store has no later revision, so a compaction at the stored one must free the space. */
static void
a_compaction_at_the_stored_revision_leaves_a_cell_per_key(void **state)
{
	Fixture *fixture = fixture_create(FRAMES, -1);
	const Model *model = &fixture->model;
	uint32_t kept = 0;

	(void) state;
	compact_and_check(fixture, model->revision);
	for (size_t i = 0; i < model->count; i++)
	{
		const ModelVersion *version = &model->versions[i];

		kept += model_newest(model, version->key, INT64_MAX, 0) == version &&
				(!version->tombstone || version->main == model->revision);
	}
	assert_int_equal(count_cells(fixture), kept);
	fixture_destroy(fixture);
}

/* Takes the steps of the removal until one has written something.  Returns false at its end. */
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
a_restart_at_each_step_revives_no_key(void **state)
{
	(void) state;
	for (uint32_t later = 0; later < 2; later++)
	{
		Fixture *fixture = fixture_create(1000, -1);
		bool is_unlinked = store_level(fixture->store) == 1;
		uint32_t restarts = 0;

		fixture_finish_background(fixture);
		(void) fixture_entry(fixture, ENTRY_LEVEL, &(EntryLevel){.level = RUSD_LEVEL},
							 sizeof(EntryLevel));
		fixture_history(fixture, 15 * later);
		(void) fixture_compact(fixture, fixture->model.revision - later, false);
		fixture_restart(fixture);
		for (; remove_one(fixture); restarts++)
		{
			fixture_restart(fixture);
			assert_deleted_keys_are_gone(fixture);
			fixture_check_reads(fixture, fixture->model.compacted);
			fixture_check(fixture);
		}
		fixture_finish_background(fixture);
		assert_true(restarts >= (is_unlinked ? 50 : 1));
		fixture_check(fixture);
		fixture_destroy(fixture);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(contents_and_hash_are_as_stored),
		cmocka_unit_test(every_version_can_be_replaced),
		cmocka_unit_test(writes_restarts_and_compactions_keep_the_model),
		cmocka_unit_test(a_compaction_at_the_stored_revision_leaves_a_cell_per_key),
		cmocka_unit_test(a_restart_at_each_step_revives_no_key),
	};

	return fixture_run_stored(tests, lengthof(tests),
							  "unlinked unlinked-compacting fixed fixed-limits mixed");
}

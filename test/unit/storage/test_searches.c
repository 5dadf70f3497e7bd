/*
 * test_searches.c
 *	  What reads and hashes cost, counted in searches and steps in the trees.
 *
 * test/unit/storage/test_searches.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"

#define KEYS 30
#define ROUNDS 8

extern Status __real_tree_seek(TreeCursor *cursor, PageAccess *access, TreeRoot root,
							   const TreeKey *key);
extern Status __wrap_tree_seek(TreeCursor *cursor, PageAccess *access, TreeRoot root,
							   const TreeKey *key);
extern Status __real_tree_next(TreeCursor *cursor);
extern Status __wrap_tree_next(TreeCursor *cursor);

static uint64_t searches;
static uint64_t steps;

Status
__wrap_tree_seek(TreeCursor *cursor, PageAccess *access, TreeRoot root, const TreeKey *key)
{
	searches++;
	return __real_tree_seek(cursor, access, root, key);
}

Status
__wrap_tree_next(TreeCursor *cursor)
{
	steps++;
	return __real_tree_next(cursor);
}

static void
put_keys(Fixture *fixture, uint32_t keys, uint32_t rounds)
{
	char key[16];

	for (uint32_t i = 0; i < keys * rounds; i++)
	{
		(void) snprintf(key, sizeof(key), "key%u", i % keys);
		(void) fixture_put(fixture, key, "value");
	}
}

/* Where versions are linked, this holds for the newest ones. */
static void
a_get_is_one_search(void **state)
{
	Fixture *fixture = fixture_create(4000, -1);
	const Model *model = &fixture->model;
	Snapshot snapshot;

	(void) state;
	put_keys(fixture, KEYS, ROUNDS);
	snapshot = fixture_snapshot(fixture);
	for (size_t i = 0; i < model->count; i++)
	{
		RangeItem item;

		searches = 0;
		assert_int_equal(
			range_get(&snapshot, model->versions[i].key, model->versions[i].main + 1, 0, &item),
			RUSD_OK);
		assert_int_equal(item.mod_revision, model->versions[i].main);
		if (i >= model->count - KEYS)
			assert_int_equal(searches, 1);
	}
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* Skip pointers must also work across deletions, and for a watch that lags behind a compaction. */
static void
an_event_of_a_hot_key_takes_a_search_per_digit(void **state)
{
	Fixture *fixture;
	Snapshot snapshot;
	ChangeWalk walk;
	uint32_t events = 0;
	Status status;

	(void) state;
	fixture = fixture_create(4000, -1);
	for (uint32_t i = 0; i < 6000; i++)
	{
		(void) (i % 3 == 2 ? fixture_delete(fixture, "k", "") : fixture_put(fixture, "k", "v"));
		if (i == 5000)
			assert_int_equal(fixture_compact(fixture, 4500, false).status, RUSD_OK);
	}
	snapshot = fixture_snapshot(fixture);
	for (status = changes_first(&walk, &snapshot, 0); status == RUSD_OK;
		 status = changes_next(&walk))
	{
		VersionSource source;
		TreeCell version;

		searches = 0;
		assert_int_equal(change_version(&source, &snapshot, &walk.change, &version), RUSD_OK);
		assert_int_equal(~version.hi, 2 + events++);
		/* The key index, the restart at the compaction, and four digits. */
		assert_in_range(searches, 0, 6);
	}
	assert_int_equal(events, 6000);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* Each page of a list has the number of all keys that follow.  The changes are too many to be counted. */
static void
a_page_of_the_past_searches_only_for_its_keys(void **state)
{
	Fixture *fixture = fixture_create(4000, -1);
	RangeSpec spec = {
		.key = bytes_of("key"), .range_end = bytes_of("kez"), .limit = 5, .field_tag = 0x12};
	RangeReader *reader;
	Snapshot snapshot;
	uint64_t bytes;
	int64_t count;
	bool more;

	(void) state;
	put_keys(fixture, 300, 1);
	spec.view_main = fixture->model.revision + 1;
	put_keys(fixture, 400, 2);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(range_open(&snapshot, &spec, &reader), RUSD_OK);
	searches = 0;
	assert_int_equal(range_measure(reader, &count, &bytes, &more), RUSD_OK);
	assert_int_equal(count, 300);
	/* The hundred keys that are younger may have had an earlier life. */
	assert_in_range(searches, 1, 250);
	range_close(reader);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

static uint32_t
hash_in_steps(const Snapshot *snapshot, uint32_t records, uint32_t *of_keys)
{
	HashJob job;
	uint32_t count = 0;
	Status status = RUSD_AGAIN;

	hash_job_begin(&job, snapshot->root.revision, snapshot->root.compacted, true);
	*of_keys = 0;
	for (; status == RUSD_AGAIN; count++)
	{
		*of_keys += job.linked.stage == HASH_LIVING;
		status = hash_linked_step(&job, snapshot, records);
	}
	assert_int_equal(status, RUSD_OK);
	hash_linked_end(&job);
	return count;
}

/* A step that looks at more keys than it was told to would hold up the applier. */
static void
a_hash_of_old_versions_keeps_to_its_steps(void **state)
{
	Fixture *fixture = fixture_create(4000, -1);
	Snapshot snapshot;
	uint32_t of_keys;

	(void) state;
	put_keys(fixture, 300, 1);
	(void) fixture_compact(fixture, fixture->model.revision, false);
	fixture_finish_background(fixture);
	snapshot = fixture_snapshot(fixture);
	(void) hash_in_steps(&snapshot, 10, &of_keys);
	assert_in_range(of_keys, 30, 32);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* A step of a hash goes on in the middle of a revision without a walk over its beginning. */
static void
many_changes_of_one_revision_are_read_once(void **state)
{
	Fixture *fixture = fixture_create(8000, -1);
	Snapshot snapshot;
	uint32_t of_keys;

	(void) state;
	put_keys(fixture, 600, 1);
	(void) fixture_delete(fixture, "key", "kez");
	snapshot = fixture_snapshot(fixture);
	steps = 0;
	(void) hash_in_steps(&snapshot, 10, &of_keys);
	assert_in_range(steps, 1100, 1300);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_get_is_one_search),
		cmocka_unit_test(an_event_of_a_hot_key_takes_a_search_per_digit),
		cmocka_unit_test(a_page_of_the_past_searches_only_for_its_keys),
		cmocka_unit_test(a_hash_of_old_versions_keeps_to_its_steps),
		cmocka_unit_test(many_changes_of_one_revision_are_read_once),
	};

	return cmocka_run_group_tests_name("searches", tests, NULL, NULL);
}

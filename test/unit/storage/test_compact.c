/*
 * test_compact.c
 *	  Compaction: what survives, reads before, during and after removal, restarts in the middle,
 * physical answers.
 *
 * test/unit/storage/test_compact.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/ipc/area.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "storage/store/events.h"

/* COMPACT-2, COMPACT-3, KV-33 */
static void
test_points(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);

	(void) state;
	assert_int_equal(fixture_compact(fixture, -1, false).status, RUSD_COMPACTED);
	assert_int_equal(fixture_compact(fixture, 0, false).status, RUSD_OK);
	assert_int_equal(fixture_compact(fixture, 0, false).status, RUSD_COMPACTED);
	assert_int_equal(fixture_compact(fixture, 2, false).status, RUSD_FUTURE_REV);
	assert_int_equal(fixture_compact(fixture, 1, false).status, RUSD_OK);
	(void) fixture_put(fixture, "a", "1");
	(void) fixture_put(fixture, "a", "2");
	assert_int_equal(fixture_compact(fixture, 3, false).status, RUSD_OK);
	assert_int_equal(store_root(fixture->store)->compacted, 3);
	/* From this moment on, even if the versions were not removed yet. */
	assert_int_equal(store_check_revision(store_root(fixture->store), 2), RUSD_COMPACTED);
	assert_int_equal(store_check_revision(store_root(fixture->store), 3), RUSD_OK);
	assert_int_equal(store_root(fixture->store)->revision, 3);
	fixture_finish_background(fixture);
	assert_int_equal(store_root(fixture->store)->compaction_done, 3);
	model_compact(&fixture->model, 3);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/*
 * COMPACT-6: a tombstone at exactly the compacted revision stays.  The next compaction
 * above it removes it.
 */
static void
test_tombstones(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);

	(void) state;
	(void) fixture_put(fixture, "a", "1");
	(void) fixture_delete(fixture, "a", NULL);
	assert_int_equal(fixture_compact(fixture, 3, false).status, RUSD_OK);
	fixture_finish_background(fixture);
	assert_int_equal(fixture->model.count, 2);
	model_compact(&fixture->model, 3);
	assert_int_equal(fixture->model.count, 1);
	fixture_check(fixture);
	(void) fixture_put(fixture, "b", "1");
	assert_int_equal(fixture_compact(fixture, 4, false).status, RUSD_OK);
	fixture_finish_background(fixture);
	model_compact(&fixture->model, 4);
	assert_int_equal(fixture->model.count, 1);
	fixture_check(fixture);
	/* KV-10: compacting the newest tombstone away does not lower the revision. */
	(void) fixture_delete(fixture, "b", NULL);
	(void) fixture_delete(fixture, "b", NULL);
	assert_int_equal(fixture_compact(fixture, 5, false).status, RUSD_OK);
	fixture_finish_background(fixture);
	fixture_restart(fixture);
	assert_int_equal(store_root(fixture->store)->revision, 5);
	fixture_destroy(fixture);
}

/* Random histories; compactions in slices, with writes and other compactions between, and restarts
 * in the middle. */
static void
test_random_compactions(void **state)
{
	(void) state;
	for (uint64_t seed = 1; seed <= 8; seed++)
	{
		Fixture *fixture = fixture_create(30000, -1);

		fixture->seed = seed * 1000;
		for (int round = 0; round < 5; round++)
		{
			Model *model = &fixture->model;
			int64_t revision;

			fixture_history(fixture, 250);
			revision = model->revision - (int64_t) random_below(fixture, 30);
			revision = Max(revision, model->compacted + 1);
			assert_int_equal(fixture_compact(fixture, revision, false).status, RUSD_OK);
			for (int slice = 0; store_has_background(fixture->store); slice++)
			{
				assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
				(void) store_publish(fixture->store);
				fixture_check_reads(fixture, revision);
				if (slice < 4)
					fixture_history(fixture, 10);
				if (slice == 2 && round % 2 == 0 && model->revision > model->compacted)
				{
					revision = model->compacted + 1;
					assert_int_equal(fixture_compact(fixture, revision, false).status, RUSD_OK);
				}
				if (slice == 3 && round % 3 == 1)
					fixture_restart(fixture);
			}
			assert_int_equal(store_root(fixture->store)->compaction_done, model->compacted);
			model_compact(model, model->compacted);
			fixture_check(fixture);
		}
		fixture_destroy(fixture);
	}
}

/* Whoever is at one place for long waits for the disk, and clients wait meanwhile. */
static void
test_hash_gets_on(void **state)
{
	Fixture *fixture = fixture_create(8000, -1);
	char key[16];

	(void) state;
	for (int round = 0; round < 2; round++)
	{
		for (int i = 0; i < 1500; i++)
		{
			(void) snprintf(key, sizeof(key), "key%d", i);
			if (round == 0 || i < 10)
				(void) fixture_put(fixture, key, "1");
		}
		(void) fixture_compact(fixture, fixture->model.revision, false);
		while (store_has_background(fixture->store))
		{
			assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
			assert_in_range(fixture->store->compaction.tries, 0, 1);
			(void) store_publish(fixture->store);
		}
	}
	fixture_destroy(fixture);
}

/* [store-7] A compaction near the quota may create a revision that has no record. */
static void
test_restart_keeps_an_empty_revision(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	EntryCompact compact = {.revision = fixture_put(fixture, "key", "1").revision + 1,
							.for_room = 1};

	(void) state;
	assert_int_equal(fixture_entry(fixture, ENTRY_COMPACT, &compact, sizeof(compact)).status,
					 RUSD_OK);
	fixture_restart(fixture);
	assert_int_equal(store_root(fixture->store)->revision, compact.revision);
	fixture_destroy(fixture);
}

/* Keys that came after the compacted revision are many to look at, too. */
static void
test_hash_passes_new_keys(void **state)
{
	Fixture *fixture = fixture_create(8000, -1);
	uint32_t slices = 0;
	int64_t revision;
	char key[16];

	(void) state;
	(void) fixture_put(fixture, "key", "1");
	(void) fixture_compact(fixture, fixture->model.revision, false);
	fixture_finish_background(fixture);
	revision = fixture_put(fixture, "key", "2").revision;
	for (int i = 0; i < 3000; i++)
	{
		(void) snprintf(key, sizeof(key), "new%d", i);
		(void) fixture_put(fixture, key, "1");
	}
	(void) fixture_compact(fixture, revision, false);
	for (; store_has_background(fixture->store); slices++)
		assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
	assert_true(slices > 10);
	(void) store_publish(fixture->store);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* The pager brings the page at once. */
static Status
read_now(PageAccess *access)
{
	uint64_t wanted = atomic_load(&access->area->page_wanted);

	assert_int_not_equal(wanted, 0);
	atomic_store(&page_meta_of(access->shm, wanted - 1)->state, PAGE_RESIDENT);
	return RUSD_OK;
}

/* With more data than memory, the end of a long key may be missing whenever a slice needs it. */
static void
test_missing_pages(void **state)
{
	(void) state;
	for (uint64_t seed = 1; seed <= 6; seed++)
	{
		Fixture *fixture = fixture_create(20000, -1);
		Model *model = &fixture->model;
		uint8_t key[1300];

		fixture->seed = seed;
		fixture->applier.wait = read_now;
		fixture_restart(fixture);
		for (uint32_t i = 0; i < 900; i++)
		{
			TestOp op = {.kind = i % 3 == 2 ? OP_DELETE : OP_PUT,
						 .key = {key, sizeof(key)},
						 .value = bytes_of("1")};

			memset(key, 'k', sizeof(key));
			(void) snprintf((char *) key + sizeof(key) - 8, 8, "%07u",
							(uint32_t) random_below(fixture, 400));
			(void) fixture_op(fixture, &op);
		}
		(void) fixture_compact(fixture, model->revision - 10, false);
		while (store_has_background(fixture->store))
		{
			if (random_below(fixture, 4) != 0)
				fixture_change_overflow(fixture, PAGE_RESIDENT, PAGE_ABSENT);
			assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
			fixture_change_overflow(fixture, PAGE_ABSENT, PAGE_RESIDENT);
			(void) store_publish(fixture->store);
		}
		fixture_check_reads(fixture, model->compacted);
		model_compact(model, model->compacted);
		fixture_check(fixture);
		fixture_destroy(fixture);
	}
}

/* Changes the state of the pages that a clearing had at the beginning. */
static void
change_pages(Fixture *fixture, const PageHeader *pages, uint32_t count, uint32_t from, uint32_t to)
{
	for (uint32_t i = 0; i < count; i++)
	{
		PageMeta *meta = page_meta_of(fixture->shm, pages[i].number);

		if (atomic_load(&meta->state) == from && atomic_load(&meta->birth) == pages[i].birth)
			atomic_store(&meta->state, to);
	}
}

/* Nobody has read the leaves of a big deletion.  The removal of their values never waits for one. */
static void
test_values_of_absent_leaves(void **state)
{
	Fixture *fixture = fixture_create(4000, -1);
	TestOp delete = {.kind = OP_DELETE, .key = bytes_of("k"), .range_end = bytes_of("l")};
	TreeWalk walk = {.access = &fixture->reader};
	PageHeader pages[200];
	uint32_t count = 0;
	uint32_t turn = 0;
	const PageHeader *page;
	Snapshot snapshot;
	Status status;

	(void) state;
	for (uint32_t i = 0; i < 1000; i++)
	{
		char key[16];
		char value[400];

		(void) snprintf(key, sizeof(key), "k%04u", i);
		(void) snprintf(value, sizeof(value), "%0399u", i);
		(void) fixture_put(fixture, key, value);
	}
	(void) fixture_op(fixture, &delete);
	snapshot = fixture_snapshot(fixture);
	status = store_tree(&snapshot, STORE_TREES, &walk.root);
	assert_int_equal(status, RUSD_OK);
	while (status == RUSD_OK && (status = tree_walk_next(&walk, &page)) == RUSD_OK)
	{
		assert_true(count < lengthof(pages));
		pages[count++] = *page;
	}
	assert_int_equal(status, RUSD_END);
	snapshot_unpin(&snapshot);
	(void) fixture_compact(fixture, fixture->model.revision, false);
	for (; store_has_background(fixture->store); turn++)
	{
		if (turn % 4 != 0)
			change_pages(fixture, pages, count, PAGE_RESIDENT, PAGE_ABSENT);
		assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
		change_pages(fixture, pages, count, PAGE_ABSENT, PAGE_RESIDENT);
		(void) store_publish(fixture->store);
	}
	model_compact(&fixture->model, fixture->model.compacted);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* COMPACT-5 */
static void
test_physical(void **state)
{
	Fixture *fixture = fixture_create(2000, -1);
	ApplyResult result;

	(void) state;
	for (int i = 0; i < 1000; i++)
		(void) fixture_put(fixture, "a", "1");
	result = fixture_compact(fixture, 900, true);
	assert_int_equal(result.status, RUSD_OK);
	assert_true(result.deferred);
	assert_int_equal(result.value, 900);
	assert_true(store_compaction_finished(fixture->store) < 900);
	/*
	 * This revision is compacted already, but the removal still runs.  The answer comes when it has
	 * finished.
	 */
	result = fixture_compact(fixture, 800, true);
	assert_int_equal(result.status, RUSD_COMPACTED);
	assert_true(result.deferred);
	assert_int_equal(result.value, 900);
	fixture_finish_background(fixture);
	assert_int_equal(store_compaction_finished(fixture->store), 900);
	result = fixture_compact(fixture, 900, true);
	assert_int_equal(result.status, RUSD_COMPACTED);
	assert_false(result.deferred);
	result = fixture_compact(fixture, 5000, true);
	assert_int_equal(result.status, RUSD_FUTURE_REV);
	assert_false(result.deferred);
	fixture_destroy(fixture);
}

/*
 * Only some waiting compactions are remembered one by one.  The applier does the others together.
 */
static void
test_many_waiting(void **state)
{
	Fixture *fixture = fixture_create(2000, -1);

	(void) state;
	for (int i = 0; i < 60; i++)
		(void) fixture_put(fixture, i % 2 ? "a" : "b", "1");
	for (int64_t revision = 10; revision < 50; revision++)
		assert_int_equal(fixture_compact(fixture, revision, false).status, RUSD_OK);
	fixture_finish_background(fixture);
	assert_int_equal(store_root(fixture->store)->compaction_done, 49);
	model_compact(&fixture->model, 49);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* The removal pauses while too few frames are free. */
static void
test_few_frames(void **state)
{
	Fixture *fixture = fixture_create(80, -1);
	Snapshot snapshots[SNAPSHOT_PINS];
	char value[128] = "";
	int pinned = 0;

	(void) state;
	memset(value, 'v', sizeof(value) - 1);
	for (; pinned < SNAPSHOT_PINS && store_root(fixture->store)->pages_free > 24; pinned++)
	{
		for (int i = 0; i < 40; i++)
			(void) fixture_put(fixture, i % 2 ? "a" : "b", value);
		snapshots[pinned] = fixture_snapshot(fixture);
	}
	assert_int_equal(fixture_compact(fixture, 40, false).status, RUSD_OK);
	while (store_background(fixture->store, 0) == RUSD_OK)
		(void) store_publish(fixture->store);
	assert_int_equal(store_background(fixture->store, 0), RUSD_AGAIN);
	assert_true(store_has_background(fixture->store));
	for (int i = 0; i < pinned; i++)
		snapshot_unpin(&snapshots[i]);
	(void) store_publish(fixture->store);
	atomic_store(&fixture->shm->positions->durable_root, store_root(fixture->store)->number);
	(void) store_make_room(fixture->store, 0);
	fixture_finish_background(fixture);
	model_compact(&fixture->model, 40);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/*
 * The cache is full of live data but for a few frames, and all free frames are promised to entries.
 * The removal still goes on as long as checkpoints give back the frames that it used.  If more
 * frames are free, it leaves the promised ones alone.
 */
static void
test_full_cache(void **state)
{
	static char value[7000];
	Fixture *fixture = fixture_create(400, -1);
	ShmPositions *positions = fixture->shm->positions;
	uint64_t free_before;
	int slices = 0;
	int64_t revision;

	(void) state;
	memset(value, 'v', sizeof(value) - 1);
	while (store_root(fixture->store)->pages_free > 60)
	{
		(void) fixture_put(fixture, "a", value);
		(void) store_publish(fixture->store);
		atomic_store(&positions->durable_root, store_root(fixture->store)->number);
		(void) store_make_room(fixture->store, 0);
	}
	revision = store_root(fixture->store)->revision;
	assert_int_equal(fixture_compact(fixture, revision, true).status, RUSD_OK);
	for (; store_has_background(fixture->store); slices++)
	{
		assert_in_range(slices, 0, 1000);
		assert_int_equal(store_background(fixture->store, 1000), RUSD_OK);
		(void) store_publish(fixture->store);
		atomic_store(&positions->durable_root, store_root(fixture->store)->number);
		(void) store_make_room(fixture->store, 0);
		store_publish_counts(fixture->store);
	}
	assert_true(store_root(fixture->store)->pages_free > 300);
	for (int i = 0; i < 40; i++)
		(void) fixture_put(fixture, "a", "small");
	(void) store_publish(fixture->store);
	revision = store_root(fixture->store)->revision;
	free_before = store_root(fixture->store)->pages_free;
	assert_int_equal(fixture_compact(fixture, revision, true).status, RUSD_OK);
	for (slices = 0; store_has_background(fixture->store); slices++)
	{
		assert_int_equal(store_background(fixture->store, free_before / 2), RUSD_OK);
		(void) store_publish(fixture->store);
		assert_true(store_root(fixture->store)->pages_free > free_before / 2 - 20);
	}
	assert_in_range(slices, 1, 30);
	fixture_destroy(fixture);
}

#define PATIENCE 10

/* Does everything that comes before the removal. */
static void
finish_hash(Fixture *fixture, int64_t unread, uint64_t now)
{
	while (!store_removal_waits(fixture->store, unread, now, PATIENCE))
	{
		assert_true(store_has_background(fixture->store));
		assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
		(void) store_publish(fixture->store);
	}
}

static int64_t
begin_of_changes(Fixture *fixture)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	int64_t begin = changes_begin(&snapshot);

	snapshot_unpin(&snapshot);
	return begin;
}

/*
 * The removal waits until all watches have read what it would remove.  A reader with an older root
 * still has all of it.
 */
static void
test_readers(void **state)
{
	Fixture *fixture = fixture_create(2000, -1);
	Snapshot before;

	(void) state;
	for (int i = 0; i < 600; i++)
		(void) fixture_put(fixture, i % 2 ? "a" : "b", "1");
	assert_int_equal(fixture_compact(fixture, 400, false).status, RUSD_OK);
	finish_hash(fixture, 400, 1);
	fixture_check(fixture);
	assert_int_equal(begin_of_changes(fixture), 1);
	/* The compaction point does not wait. */
	assert_int_equal(store_root(fixture->store)->compacted, 400);
	before = fixture_snapshot(fixture);
	assert_false(store_removal_waits(fixture->store, 401, 1, PATIENCE));
	assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
	assert_int_equal(begin_of_changes(fixture), 400);
	/* A removal that has begun does not stop for a watch that comes later. */
	assert_false(store_removal_waits(fixture->store, 2, 1, PATIENCE));
	fixture_finish_background(fixture);
	assert_int_equal(begin_of_changes(fixture), 400);
	assert_int_equal(fixture_compact(fixture, 500, false).status, RUSD_OK);
	finish_hash(fixture, 500, 1);
	assert_int_equal(begin_of_changes(fixture), 400);
	/* That root was published before the second removal began. */
	fixture_finish_background(fixture);
	assert_int_equal(changes_begin(&before), 400);
	snapshot_unpin(&before);
	model_compact(&fixture->model, 500);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* Nobody is patient any more when somebody has asked for a compaction, too. */
static void
test_compaction_for_room(void **state)
{
	EntryCompact compact = {.for_room = 1};
	Fixture *fixture = fixture_create(2000, -1);

	(void) state;
	for (int i = 0; i < 100; i++)
		(void) fixture_put(fixture, i % 2 ? "a" : "b", "1");
	assert_false(store_removal_is_patient(fixture->store));
	for (compact.revision = 10; compact.revision <= 30; compact.revision += 10)
	{
		assert_int_equal(fixture_entry(fixture, ENTRY_COMPACT, &compact, sizeof(compact)).status,
						 RUSD_OK);
		assert_true(store_removal_is_patient(fixture->store));
	}
	assert_int_equal(fixture_compact(fixture, 40, false).status, RUSD_OK);
	assert_false(store_removal_is_patient(fixture->store));
	/* The queue is full, and each further compaction takes the place of the last one. */
	for (compact.revision = 50; compact.revision <= 90; compact.revision += 10)
		assert_int_equal(fixture_entry(fixture, ENTRY_COMPACT, &compact, sizeof(compact)).status,
						 RUSD_OK);
	assert_false(store_removal_is_patient(fixture->store));
	fixture_finish_background(fixture);
	assert_false(store_removal_is_patient(fixture->store));
	fixture_destroy(fixture);
}

/*
 * A client that does not read delays a compaction for at most this time, counted from that
 * compaction.  Several compactions do not add up.
 */
static void
test_patience(void **state)
{
	Fixture *fixture = fixture_create(2000, -1);

	(void) state;
	for (int i = 0; i < 100; i++)
		(void) fixture_put(fixture, i % 2 ? "a" : "b", "1");
	assert_int_equal(fixture_compact(fixture, 40, false).status, RUSD_OK);
	finish_hash(fixture, 2, 100);
	assert_int_equal(fixture_compact(fixture, 60, false).status, RUSD_OK);
	assert_true(store_removal_waits(fixture->store, 2, 105, PATIENCE));
	assert_true(store_removal_waits(fixture->store, 2, 109, PATIENCE));
	assert_false(store_removal_waits(fixture->store, 2, 109, PATIENCE - 1));
	assert_false(store_removal_waits(fixture->store, 2, 110, PATIENCE));
	while (store_compaction_finished(fixture->store) < 40)
		assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
	finish_hash(fixture, 2, 114);
	assert_false(store_removal_waits(fixture->store, 2, 115, PATIENCE));
	/*
	 * After a restart nobody knows how much was removed.  So the removal goes on at once, and no
	 * reader relies on the old versions.
	 */
	fixture_restart(fixture);
	assert_int_equal(begin_of_changes(fixture), 60);
	assert_false(store_removal_waits(fixture->store, 2, 115, PATIENCE));
	fixture_finish_background(fixture);
	assert_int_equal(store_root(fixture->store)->compaction_done, 60);
	model_compact(&fixture->model, 60);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* A defragmentation moves nothing before the old versions are gone, and the compaction hurries. */
static void
test_defragment_waits(void **state)
{
	Fixture *fixture = fixture_create(2000, -1);
	bool done;

	(void) state;
	for (int i = 0; i < 1000; i++)
		(void) fixture_put(fixture, "a", "1");
	assert_int_equal(fixture_compact(fixture, 900, false).status, RUSD_OK);
	while (store_has_background(fixture->store))
	{
		assert_int_equal(store_defragment_step(fixture->store, 0, &done), RUSD_AGAIN);
		assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
		(void) store_publish(fixture->store);
	}
	for (done = false; !done; (void) store_publish(fixture->store))
		assert_int_equal(store_defragment_step(fixture->store, 0, &done), RUSD_OK);
	model_compact(&fixture->model, 900);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* Fills a string with bytes from 1 to `symbols`.  With 255, compression saves no page. */
static void
fill_random(char *text, size_t length, uint64_t symbols)
{
	uint64_t state = 1;

	for (size_t i = 0; i < length; i++)
	{
		state = state * UINT64_C(6364136223846793005) + 1;
		text[i] = (char) (1 + (state >> 33) % symbols);
	}
}

/*
 * After a compaction that frees most of the file, pages are moved away from its end, as soon as a
 * checkpoint has given back the free ones.  If little is free, nothing is moved.
 */
static void
test_shrinking(void **state)
{
	static char value[8100];
	Fixture *fixture = fixture_create(6000, -1);
	_Atomic uint64_t *durable = &fixture->shm->positions->durable_root;
	const RootState *root = store_root(fixture->store);

	(void) state;
	fill_random(value, sizeof(value) - 1, 255);
	for (int i = 0; i < 4000; i++)
	{
		char key[16];

		snprintf(key, sizeof(key), "key%d", i % 100);
		(void) fixture_put(fixture, key, value);
	}
	for (int64_t revision = 2000; revision <= 4001; revision += 2001)
	{
		uint64_t end = root->pages_end;

		assert_int_equal(fixture_compact(fixture, revision, false).status, RUSD_OK);
		fixture_finish_background(fixture);
		assert_false(store_has_background(fixture->store));
		assert_true(root->pages_end >= end);
		for (int checkpoints = 0; checkpoints < 3; checkpoints++)
		{
			atomic_store(durable, root->number);
			fixture_finish_background(fixture);
		}
		atomic_store(durable, root->number);
		(void) store_make_room(fixture->store, 0);
		(void) store_publish(fixture->store);
		assert_in_range(root->pages_end, revision == 2000 ? 3900 : 100,
						revision == 2000 ? 4400 : 250);
	}
	model_compact(&fixture->model, 4001);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* Half of the file is free, which is too little for a disk with room.  On a full one the pages move. */
static void
test_shrinking_on_a_full_disk(void **state)
{
	static char value[8100];

	(void) state;
	fill_random(value, sizeof(value) - 1, 255);
	for (int is_full = 0; is_full < 2; is_full++)
	{
		Fixture *fixture = fixture_create(6000, -1);
		const RootState *root = store_root(fixture->store);

		for (int i = 0; i < 1000; i++)
			(void) fixture_put(fixture, "key", value);
		atomic_store(&fixture->shm->requests->data_limit, is_full ? 900 : 0);
		(void) fixture_compact(fixture, 500, false);
		for (int checkpoints = 0; checkpoints < 5; checkpoints++)
		{
			fixture_finish_background(fixture);
			atomic_store(&fixture->shm->positions->durable_root, root->number);
		}
		assert_int_equal(root->pages_end < 800, is_full);
		fixture_destroy(fixture);
	}
}

/* Nothing moves while clients are filling the gaps.  When they have stopped, the file gets shorter. */
static void
test_no_shrinking_in_a_storm(void **state)
{
	static char value[8100];
	Fixture *fixture = fixture_create(8000, -1);
	_Atomic uint64_t *durable = &fixture->shm->positions->durable_root;
	const RootState *root = store_root(fixture->store);
	uint64_t end;

	(void) state;
	fill_random(value, sizeof(value) - 1, 255);
	for (int i = 0; i < 5000; i++)
		(void) fixture_put(fixture, "key", value);
	(void) fixture_put(fixture, "last", value);
	(void) fixture_compact(fixture, fixture->model.revision, false);
	fixture_finish_background(fixture);
	end = root->pages_end;
	for (int checkpoints = 0; checkpoints < 6; checkpoints++)
	{
		for (int i = 0; checkpoints < 2 && i < 400; i++)
			(void) fixture_put(fixture, "key", value);
		atomic_store(durable, root->number);
		fixture_finish_background(fixture);
		if (checkpoints < 2)
			assert_true(root->pages_end >= end - 10 && fixture->store->shrink.end == UINT64_MAX);
	}
	assert_in_range(root->pages_end, 800, 1200);
	fixture_destroy(fixture);
}

/* All values of a leaf together are longer than what one step copies, and still move in one pass. */
static void
test_shrinking_moves_large_values(void **state)
{
	static char value[500000];
	Fixture *fixture = fixture_create(6000, -1);
	const RootState *root = store_root(fixture->store);

	(void) state;
	/* The first frame saves just enough for the value to be compressed. */
	fill_random(value, sizeof(value) - 1, 255);
	fill_random(value, FRAME_BYTES, 100);
	for (int i = 0; i < 70; i++)
	{
		char key[16];

		snprintf(key, sizeof(key), "key%d", i % 10);
		(void) fixture_put(fixture, key, value);
	}
	assert_int_equal(fixture_compact(fixture, 71, false).status, RUSD_OK);
	for (int checkpoints = 0; checkpoints < 2; checkpoints++)
	{
		fixture_finish_background(fixture);
		atomic_store(&fixture->shm->positions->durable_root, root->number);
	}
	(void) store_make_room(fixture->store, 0);
	(void) store_publish(fixture->store);
	assert_in_range(root->pages_used, 610, 660);
	assert_in_range(root->pages_end, root->pages_used, 800);
	model_compact(&fixture->model, 71);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* While clients write, a compaction gets a quarter of the time, and otherwise all of it. */
static void
test_pace(void **state)
{
	Pace pace = {.looked_ns = 0};
	uint64_t slice = 300000;
	uint64_t worked = 0;
	uint64_t now = UINT64_C(1000000000000);
	uint64_t end = now + UINT64_C(10000000000);

	(void) state;
	(void) pace_is_throttled(&pace, now, 1, 4);
	for (uint64_t applied = 2; now < end; applied++)
	{
		if (pace_is_throttled(&pace, now, applied, 4))
		{
			now += 50000;
			continue;
		}
		pace_spend(&pace, slice);
		worked += slice;
		now += slice;
	}
	/* It begins with 20 ms that it has saved up. */
	assert_in_range(worked, UINT64_C(2490000000), UINT64_C(2530000000));
	/* The last entry was applied 100 ms ago. */
	now += 100000000;
	for (int i = 0; i < 1000; i++)
	{
		assert_false(pace_is_throttled(&pace, now, pace.applied_index, 4));
		pace_spend(&pace, slice);
		now += slice;
	}
	assert_true(pace_is_throttled(&pace, now, pace.applied_index + 1, 4));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_points),
		cmocka_unit_test(test_tombstones),
		cmocka_unit_test(test_random_compactions),
		cmocka_unit_test(test_hash_gets_on),
		cmocka_unit_test(test_hash_passes_new_keys),
		cmocka_unit_test(test_restart_keeps_an_empty_revision),
		cmocka_unit_test(test_missing_pages),
		cmocka_unit_test(test_physical),
		cmocka_unit_test(test_many_waiting),
		cmocka_unit_test(test_few_frames),
		cmocka_unit_test(test_full_cache),
		cmocka_unit_test(test_readers),
		cmocka_unit_test(test_compaction_for_room),
		cmocka_unit_test(test_patience),
		cmocka_unit_test(test_pace),
		cmocka_unit_test(test_values_of_absent_leaves),
		cmocka_unit_test(test_shrinking),
		cmocka_unit_test(test_shrinking_on_a_full_disk),
		cmocka_unit_test(test_no_shrinking_in_a_storm),
		cmocka_unit_test(test_shrinking_moves_large_values),
		cmocka_unit_test(test_defragment_waits),
	};
	const struct CMUnitTest from_stored[] = {
		cmocka_unit_test(test_random_compactions),
	};
	int failed = cmocka_run_group_tests_name("compact", tests, NULL, NULL);

	failed += fixture_run_stored(from_stored, lengthof(from_stored), "unlinked fixed mixed");
	return failed + fixture_run_compressed("compact", tests, lengthof(tests));
}

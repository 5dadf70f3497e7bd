/*
 * test_scans.c
 *	  Reads of the past agree with the model, and their work grows no faster than their input.
 *
 * Work is the number of cursor movements in the trees.
 *
 * test/unit/storage/test_scans.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "../fixtures/tree_work.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/port/crc32c.h"
#include "storage/store/changed.h"
#include "storage/store/history.h"

#define FRAMES 30000
#define REVISIONS_MAX 2000

static const Bytes no_end = {(const uint8_t *) "", 1};

/* Measures in slices of the given size. */
static int64_t
count_of(Fixture *fixture, const RangeSpec *spec, uint64_t slice)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	RangeReader *reader;
	uint64_t left;
	uint64_t bytes;
	int64_t count;
	bool more;
	Status status;

	assert_int_equal(range_open(&snapshot, spec, &reader), RUSD_OK);
	range_limit(reader, &left);
	do
	{
		left = slice;
		status = range_measure(reader, &count, &bytes, &more);
	} while (status == RUSD_AGAIN);
	assert_int_equal(status, RUSD_OK);
	assert_int_equal(more, spec->limit > 0 && count > spec->limit);
	range_close(reader);
	snapshot_unpin(&snapshot);
	return count;
}

/* ---- against the model ---- */

static int64_t
random_revision(Fixture *fixture)
{
	int64_t first = Max(fixture->model.compacted, 1);

	return first +
		   (int64_t) random_below(fixture, (uint64_t) (fixture->model.revision - first + 1));
}

static void
compact_somewhere(Fixture *fixture, int64_t limit)
{
	int64_t revision = random_revision(fixture);

	(void) fixture_compact(fixture, Min(revision, limit), false);
	fixture_finish_background(fixture);
}

/* Consecutive requests share one bound, as pages do, but may also widen, repeat or be empty. */
static void
cached_counts_match_the_model(void **state)
{
	Fixture *fixture = fixture_create(FRAMES, -1);

	(void) state;
	for (int list = 0; list < 40; list++)
	{
		RangeSpec spec = {.key = FIRST_KEY, .range_end = no_end, .limit = 1, .field_tag = 0x12};

		fixture_history(fixture, 10);
		spec.view_main = random_revision(fixture) + 1;
		for (int page = 0; page < 40; page++)
		{
			const ModelVersion **found;
			size_t count =
				model_range(&fixture->model, spec.key, spec.range_end, spec.view_main, 0, &found);
			bool widens = random_below(fixture, 3) == 0;

			free(found);
			assert_int_equal(count_of(fixture, &spec, 1 + random_below(fixture, 40)), count);
			if (random_below(fixture, 2) == 0)
				spec.key = widens ? FIRST_KEY : random_key(fixture);
			else
				spec.range_end = widens ? no_end : random_key(fixture);
			fixture_history(fixture, page % 8 == 0);
			if (page == 20 && list % 5 == 4)
				compact_somewhere(fixture, spec.view_main - 1);
		}
	}
	fixture_destroy(fixture);
}

static bool reported[REVISIONS_MAX];

/* The store changes between the steps, and is sometimes compacted up to the first wanted revision. */
static void
scan_in_small_steps(Fixture *fixture, ChangedScan *scan)
{
	Status status = RUSD_AGAIN;

	memset(reported, 0, sizeof(reported));
	while (status == RUSD_AGAIN)
	{
		Snapshot snapshot = fixture_snapshot(fixture);
		int64_t credit = (int64_t) random_below(fixture, 80);
		ChangedRevisions found;

		/* With this much credit, a step ends because its result is full. */
		if (credit == 1)
			credit = INT32_MAX;
		status = changed_step(scan, &snapshot, &credit, &found);
		for (uint32_t i = 0; i < found.count; i++)
		{
			assert_in_range(found.revisions[i], 1, REVISIONS_MAX - 1);
			reported[found.revisions[i]] = true;
		}
		snapshot_unpin(&snapshot);
		fixture_history(fixture, random_below(fixture, 20) == 0);
		scan->from += scan->from < scan->until && random_below(fixture, 20) == 0;
		if (random_below(fixture, 500) == 0)
			compact_somewhere(fixture, scan->from);
	}
	assert_int_equal(status, RUSD_OK);
	changed_end(scan);
}

static void
changed_revisions_match_the_model(void **state)
{
	Fixture *fixture = fixture_create(FRAMES, -1);
	const Model *model = &fixture->model;
	uint32_t events = 0;

	(void) state;
	for (int round = 0; round < 500; round++)
	{
		ChangedScan scan = {.key = random_key(fixture)};
		bool expected[REVISIONS_MAX] = {false};

		fixture_history(fixture, 1);
		scan.range_end = random_end(fixture);
		scan.from = random_revision(fixture);
		scan.until = model->revision;
		scan_in_small_steps(fixture, &scan);
		assert_true(model->revision < REVISIONS_MAX && scan.until >= scan.from);
		for (size_t i = 0; i < model->count; i++)
			expected[model->versions[i].main] |=
				in_interval(model->versions[i].key, scan.key, scan.range_end);
		for (int64_t revision = scan.from; revision <= scan.until; revision++)
		{
			/* A bulk delete ends the result, and is reported even if it found no key in the range. */
			if (revision < scan.until || expected[revision])
				assert_int_equal(reported[revision], expected[revision]);
			events += expected[revision];
		}
	}
	assert_true(events > 500);
	fixture_destroy(fixture);
}

/* The process has one index of clearings, but snapshots of different ages and stores. */
static void
the_clearing_index_follows_the_snapshot(void **state)
{
	Fixture *fixtures[2] = {fixture_create(FRAMES, -1), fixture_create(FRAMES, -1)};

	(void) state;
	fixtures[1]->seed++;
	for (int round = 0; round < 12; round++)
	{
		Fixture *fixture = fixtures[round / 2 % 2];
		Snapshot snapshots[2];

		fixture_history(fixture, 40);
		snapshots[0] = fixture_snapshot(fixture);
		fixture_history(fixture, 40);
		snapshots[1] = fixture_snapshot(fixture);
		for (int i = 0; i < 400; i++)
		{
			const Snapshot *snapshot = &snapshots[random_below(fixture, 2)];
			int64_t revision = random_revision(fixture);
			int64_t view = Min(revision, snapshot->root.revision) + 1;
			Bytes key = random_key(fixture);
			const ModelVersion *version = model_get(&fixture->model, key, view, 0);
			bool exists = version != NULL && !version->tombstone;
			RangeItem item;

			assert_int_equal(range_get(snapshot, key, view, 0, &item),
							 exists ? RUSD_OK : RUSD_NOT_FOUND);
			if (exists)
				assert_int_equal(item.mod_revision, version->main);
			if (i % 50 == 25)
				store_drop_clearing_index();
		}
		snapshot_unpin(&snapshots[0]);
		snapshot_unpin(&snapshots[1]);
		compact_somewhere(fixture, INT64_MAX);
	}
	fixture_destroy(fixtures[0]);
	fixture_destroy(fixtures[1]);
}

/* ---- work ---- */

typedef char NumberedKey[16];

static Bytes
numbered_key(NumberedKey buffer, uint32_t number)
{
	(void) snprintf(buffer, sizeof(NumberedKey), "key/%08u", number);
	return bytes_of(buffer);
}

static void
numbered_delete(Fixture *fixture, uint32_t first, uint32_t end)
{
	uint64_t body[32];
	NumberedKey bounds[2];
	uint32_t length =
		op_encode((uint8_t *) body, &(OpHeader){.kind = OP_DELETE}, numbered_key(bounds[0], first),
				  numbered_key(bounds[1], end), (Bytes){0});

	assert_int_equal(fixture_entry(fixture, ENTRY_DELETE_RANGE, body, length).status, RUSD_OK);
}

static void
consecutive_pages_read_each_key_once(void **state)
{
	Fixture *fixture = fixture_create(FRAMES, -1);
	RangeSpec spec = {
		.key = bytes_of("key/"), .range_end = bytes_of("key0"), .limit = 50, .view_main = 502};
	NumberedKey bound;

	(void) state;
	for (uint32_t i = 0; i < 1000; i++)
		(void) numbered_put(fixture, i < 500 ? 2 * i : 2 * (i - 500) + 1, 1);
	for (uint32_t done = 0; done < 450; done += 50)
	{
		uint64_t first;

		tree_work = 0;
		assert_int_equal(count_of(fixture, &spec, 20), 500 - done);
		first = tree_work;
		/* A repetition finds its count in the cache. */
		tree_work = 0;
		assert_int_equal(count_of(fixture, &spec, 20), 500 - done);
		if (done > 0)
			assert_int_equal(first, tree_work);
		spec.key = numbered_key(bound, 2 * (done + 49));
		spec.key.length++;
	}
	fixture_destroy(fixture);
}

/* Two lists run at once, in opposite directions.  Other members serve two pages of every three. */
static void
a_paged_list_after_churn_is_linear(void **state)
{
	const uint32_t keys = 4000;
	const uint32_t page = 10;
	Fixture *fixture = fixture_create(FRAMES, -1);
	RangeSpec up = {.key = bytes_of("key/"),
					.range_end = bytes_of("key0"),
					.limit = page,
					.view_main = keys + 2};
	RangeSpec down = up;
	NumberedKey bound;

	(void) state;
	down.order = SORT_DESCEND;
	for (uint32_t i = 0; i < keys; i++)
		(void) numbered_put(fixture, 2 * i, 1);
	for (uint32_t i = 0; i < keys; i++)
	{
		(void) numbered_put(fixture, 2 * i + 1, 1);
		numbered_delete(fixture, 2 * i, 2 * i + 1);
	}
	tree_work = 0;
	for (uint32_t done = 0; done < keys; done += 3 * page)
	{
		up.key = numbered_key(bound, 2 * done);
		assert_int_equal(count_of(fixture, &up, 1000), keys - done);
		down.range_end = numbered_key(bound, 2 * (keys - done));
		assert_int_equal(count_of(fixture, &down, 1000), keys - done);
	}
	assert_in_range(tree_work, keys, 20 * keys);
	fixture_destroy(fixture);
}

static uint64_t
work_of_hash(const Snapshot *snapshot, MemoryBudget *budget, uint32_t *value)
{
	int64_t compacted;
	int64_t revision;
	HashKv *hash;
	Status status;

	tree_work = 0;
	assert_int_equal(hash_kv_begin(snapshot, 0, false, &hash), RUSD_OK);
	hash_kv_use_spare(hash, budget);
	do
		status = hash_kv_step(hash, value, &compacted, &revision);
	while (status == RUSD_AGAIN);
	assert_int_equal(status, RUSD_OK);
	hash_kv_end(hash);
	return tree_work;
}

static uint64_t
work_of_copy(const Snapshot *snapshot, MemoryBudget *budget, uint64_t expected)
{
	HistoryReader *reader;
	HistoryRecord record;
	uint64_t records = 0;
	int64_t last = 0;
	Arena arena;
	Status status;

	tree_work = 0;
	arena_init(&arena, budget);
	assert_int_equal(history_open(snapshot, &arena, &reader), RUSD_OK);
	while ((status = history_next(reader, &record)) != RUSD_END)
	{
		if (status == RUSD_AGAIN)
			continue;
		assert_int_equal(status, RUSD_OK);
		assert_true(record.main >= last);
		last = record.main;
		records++;
	}
	assert_int_equal(records, expected);
	history_close(reader);
	arena_destroy(&arena);
	return tree_work;
}

/* The keys are created across all ranges, and the ranges are deleted out of order. */
static void
full_reads_do_not_visit_every_clearing_per_key(void **state)
{
	const uint32_t ranges = 40;
	const uint32_t keys = ranges * 20;
	Fixture *fixture = fixture_create(FRAMES, -1);
	Snapshot snapshot;
	TreeRoot tree;
	uint32_t hash;

	(void) state;
	for (uint32_t i = 0; i < keys; i++)
		(void) numbered_put(fixture, i % ranges * 100 + i / ranges, 1);
	for (uint32_t i = 0; i < ranges; i++)
		numbered_delete(fixture, i * 7 % ranges * 100, i * 7 % ranges * 100 + 50);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(store_tree(&snapshot, STORE_TREES + 31, &tree), RUSD_OK);
	assert_in_range(work_of_hash(&snapshot, NULL, &hash), keys, 8 * keys);
	assert_in_range(work_of_copy(&snapshot, NULL, 2 * keys), keys, 8 * keys);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

static size_t taken_bytes;
static uint32_t spare_requests;
static uint32_t refused_request; /* the only spare request that fails, counted from 1 */

static bool
take_memory(MemoryBudget *budget, size_t bytes)
{
	(void) budget;
	taken_bytes += bytes;
	return true;
}

static bool
take_spare_memory(MemoryBudget *budget, size_t bytes)
{
	return ++spare_requests != refused_request && take_memory(budget, bytes);
}

static void
give_memory(MemoryBudget *budget, size_t bytes)
{
	(void) budget;
	taken_bytes -= bytes;
}

static uint64_t
work_of_list(const Snapshot *snapshot, const RangeSpec *spec, MemoryBudget *budget, uint32_t *crc)
{
	uint8_t buffer[4096];
	RangeReader *reader;
	uint64_t bytes;
	int64_t count;
	size_t got;
	bool more;

	tree_work = 0;
	assert_int_equal(range_open(snapshot, spec, &reader), RUSD_OK);
	range_use_spare(reader, budget);
	assert_int_equal(range_measure(reader, &count, &bytes, &more), RUSD_OK);
	for (*crc = 0; bytes > 0; bytes -= got)
	{
		assert_int_equal(range_pull(reader, buffer, sizeof(buffer), &got), RUSD_OK);
		*crc = crc32c(*crc, buffer, got);
	}
	range_close(reader);
	return tree_work;
}

static MemoryBudget *
budget_refusing(uint32_t request)
{
	static MemoryBudget budget = {
		.take = take_memory, .give = give_memory, .take_spare = take_spare_memory};

	spare_requests = 0;
	refused_request = request;
	return &budget;
}

/* test_range.c compares the walked pages with the model. */
static void
bookmarked_pages_match_walked_pages(void **state)
{
	Fixture *fixture = fixture_create(FRAMES, -1);
	uint64_t walked = 0;
	uint64_t bookmarked = 0;

	(void) state;
	for (int round = 0; round < 400; round++)
	{
		RangeSpec spec = {.key = random_key(fixture), .limit = 1 + round % 11, .field_tag = 0x12};
		Snapshot snapshot;
		uint32_t expected;
		uint32_t found;

		fixture_history(fixture, 1);
		spec.range_end = random_end(fixture);
		spec.view_main = random_revision(fixture) + 1;
		spec.min_mod = round % 3 == 0 ? spec.view_main - 10 : 0;
		spec.order = round % 2 == 0 ? SORT_DESCEND : SORT_NONE;
		snapshot = fixture_snapshot(fixture);
		(void) work_of_list(&snapshot, &spec, NULL, &expected); /* caches the count */
		walked += work_of_list(&snapshot, &spec, NULL, &expected);
		bookmarked += work_of_list(&snapshot, &spec, budget_refusing(0), &found);
		assert_int_equal(found, expected);
		snapshot_unpin(&snapshot);
	}
	assert_true(bookmarked < walked);
	assert_int_equal(taken_bytes, 0);
	fixture_destroy(fixture);
}

/* Memory that becomes available in the middle of a pass must not change the result. */
static void
spare_memory_saves_sorting_passes(void **state)
{
	const uint32_t keys = SORTED_MOST + 1000;
	Fixture *fixture = fixture_create(FRAMES, -1);
	RangeSpec spec = {.key = FIRST_KEY,
					  .range_end = no_end,
					  .view_main = keys + 2,
					  .target = SORT_MOD,
					  .field_tag = 0x12};
	Snapshot snapshot;
	uint32_t expected;
	uint32_t found;
	uint32_t slot;
	Shm *shm;

	(void) state;
	for (uint32_t i = 0; i < keys; i++)
		fixture->model.revision = numbered_put(fixture, i % 10 * keys + i, 1).revision;
	assert_int_equal(fixture_compact(fixture, keys + 1, false).status, RUSD_OK);
	snapshot = fixture_snapshot(fixture);
	shm = snapshot.access->shm;
	slot = snapshot.access->slot;
	assert_true(work_of_list(&snapshot, &spec, budget_refusing(2), &expected) >= 2 * keys);
	assert_in_range(work_of_list(&snapshot, &spec, budget_refusing(0), &found), keys, keys + 1000);
	assert_int_equal(found, expected);
	assert_true(work_of_hash(&snapshot, budget_refusing(1), &expected) >= 2 * keys);
	assert_in_range(work_of_hash(&snapshot, budget_refusing(0), &found), keys, keys + 1000);
	assert_int_equal(found, expected);
	assert_true(work_of_copy(&snapshot, budget_refusing(1), keys) >= 2 * keys);
	assert_in_range(work_of_copy(&snapshot, budget_refusing(0), keys), keys, keys + 1000);
	/* Concurrent jobs share what the buffers lend.  This fixture's slot is not live by default. */
	atomic_fetch_or(&shm->live_slots[slot / 64], UINT64_C(1) << slot % 64);
	atomic_store(&shm->requests->lendable_bytes, SORTED_MOST * sizeof(OldVersion));
	assert_in_range(work_of_copy(&snapshot, NULL, keys), keys, keys + 1000);
	assert_in_range(work_of_hash(&snapshot, NULL, &found), keys, keys + 1000);
	assert_int_equal(found, expected);
	assert_int_equal(slots_borrowed(shm), 0);
	atomic_store(&shm->claims[slot].borrowed, 1);
	assert_true(work_of_copy(&snapshot, NULL, keys) >= 2 * keys);
	assert_int_equal(taken_bytes, 0);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* Some versions are replaced at once, and others much later or never. */
static void
full_reads_do_not_search_for_replaced_versions(void **state)
{
	const uint32_t puts = 150000;
	Fixture *fixture = fixture_create(FRAMES, -1);
	Snapshot snapshot;
	uint32_t expected;
	uint32_t found;

	(void) state;
	for (uint32_t i = 0; i < puts; i++)
		(void) numbered_put(fixture, i % 100 == 0 ? i % 50000 : i % 100, 1);
	snapshot = fixture_snapshot(fixture);
	assert_in_range(work_of_hash(&snapshot, budget_refusing(1), &expected), puts, puts + puts / 10);
	assert_in_range(work_of_copy(&snapshot, budget_refusing(1), puts), puts, puts + puts / 10);
	snapshot_unpin(&snapshot);
	/* With old versions a hash has a smaller window, which these changes outgrow. */
	fixture->model.revision = puts + 1;
	assert_int_equal(fixture_compact(fixture, 2, false).status, RUSD_OK);
	snapshot = fixture_snapshot(fixture);
	assert_in_range(work_of_hash(&snapshot, budget_refusing(1), &expected), puts, puts + puts / 10);
	assert_in_range(work_of_hash(&snapshot, budget_refusing(0), &found), puts, puts + puts / 10);
	assert_int_equal(spare_requests, 1);
	assert_int_equal(found, expected);
	assert_int_equal(taken_bytes, 0);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest results[] = {
		cmocka_unit_test(cached_counts_match_the_model),
		cmocka_unit_test(changed_revisions_match_the_model),
		cmocka_unit_test(the_clearing_index_follows_the_snapshot),
		cmocka_unit_test(bookmarked_pages_match_walked_pages),
	};
	const struct CMUnitTest work[] = {
		cmocka_unit_test(a_paged_list_after_churn_is_linear),
		cmocka_unit_test(consecutive_pages_read_each_key_once),
		cmocka_unit_test(full_reads_do_not_visit_every_clearing_per_key),
		cmocka_unit_test(spare_memory_saves_sorting_passes),
		cmocka_unit_test(full_reads_do_not_search_for_replaced_versions),
	};
	const struct CMUnitTest from_stored[] = {
		cmocka_unit_test(cached_counts_match_the_model),
		cmocka_unit_test(bookmarked_pages_match_walked_pages),
	};
	int failed = cmocka_run_group_tests_name("scans", results, NULL, NULL);

	clear_keys_min = 2; /* fixture_op() has left an arbitrary value */
	failed += fixture_run_stored(from_stored, lengthof(from_stored), "unlinked fixed mixed");
	return failed + cmocka_run_group_tests(work, NULL, NULL);
}

/*
 * test_history.c
 *	  Copies of the whole store have each version that the model keeps, in the order of revisions.
 *
 * test/unit/storage/test_history.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "storage/store/history.h"

static HistorySize
measure(HistoryReader *reader)
{
	HistorySize size = {0};
	Status status;

	while ((status = history_measure(reader, 7, &size)) == RUSD_OK)
		continue;
	assert_int_equal(status, RUSD_END);
	return size;
}

static void
check_record(const Snapshot *snapshot, HistoryRecord *record, const ModelVersion *version)
{
	uint8_t *bytes = malloc(record->length + 1);
	Text right = {0};

	assert_int_equal(record->main, version->main);
	assert_int_equal(record->sub, version->sub);
	assert_int_equal(record->is_delete, version->tombstone);
	assert_int_equal(history_read(&record->encoder, snapshot, bytes, record->length), RUSD_OK);
	if (!version->tombstone)
	{
		model_encode(version, true, true, &right);
		assert_int_equal(record->length, right.length);
		assert_memory_equal(bytes, right.data, right.length);
	}
	text_free(&right);
	free(bytes);
}

/* It takes one scan, several, or so many that the reader searches instead. */
static void
check_copy(Fixture *fixture)
{
	const Model *model = &fixture->model;
	Snapshot snapshot = fixture_snapshot(fixture);
	Arena arena = {0};
	HistoryReader *reader;
	HistoryRecord record;
	HistorySize size;
	uint64_t bytes = 0;
	size_t count = 0;
	Status status;

	assert_int_equal(history_open(&snapshot, &arena, &reader), RUSD_OK);
	history_limit(reader, (uint32_t) (model->count / (1 + random_below(fixture, 3) * 12) + 1));
	size = measure(reader);
	while ((status = history_next(reader, &record)) == RUSD_OK || status == RUSD_AGAIN)
	{
		if (status == RUSD_AGAIN)
			continue;
		assert_true(count < model->count);
		check_record(&snapshot, &record, &model->versions[count++]);
		bytes += record.length;
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(count, model->count);
	assert_int_equal(size.records, count);
	assert_int_equal(size.bytes, bytes);
	history_close(reader);
	arena_destroy(&arena);
	snapshot_unpin(&snapshot);
}

static void
compact(Fixture *fixture, int64_t revision)
{
	assert_int_equal(fixture_compact(fixture, revision, false).status, RUSD_OK);
	model_compact(&fixture->model, revision);
	while (store_has_background(fixture->store))
	{
		assert_int_equal(store_background(fixture->store, UINT64_MAX), RUSD_OK);
		if (random_below(fixture, 4) == 0)
			check_copy(fixture);
	}
}

static void
test_random_copies(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);

	(void) state;
	for (int64_t round = 0; round < 30; round++)
	{
		fixture_history(fixture, 60);
		check_copy(fixture);
		compact(fixture, fixture->model.revision - round % 4 * 5);
		check_copy(fixture);
	}
	fixture_destroy(fixture);
}

/* One transaction deletes a key alone, and then others around it together. */
static void
test_deletion_before_others(void **state)
{
	TestOp deletes[] = {{.kind = OP_DELETE, .key = bytes_of("b")},
						{.kind = OP_DELETE, .key = bytes_of("a"), .range_end = bytes_of("z")}};
	TestOp txn = {.kind = OP_TXN, .then_ops = deletes, .then_count = lengthof(deletes)};
	Fixture *fixture = fixture_create(1000, -1);

	(void) state;
	/* fixture_op() deletes keys one by one after each third entry. */
	for (char name[] = "a"; name[0] < 'g' || fixture->index % 3 == 0; name[0]++)
		(void) fixture_put(fixture, name, "");
	(void) fixture_op(fixture, &txn);
	compact(fixture, fixture->model.revision);
	check_copy(fixture);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_random_copies),
		cmocka_unit_test(test_deletion_before_others),
	};
	const struct CMUnitTest from_stored[] = {
		cmocka_unit_test(test_random_copies),
	};

	int failed = cmocka_run_group_tests_name("history", tests, NULL, NULL);

	failed += fixture_run_stored(from_stored, lengthof(from_stored), "unlinked fixed mixed");
	return failed + fixture_run_compressed("history", tests, lengthof(tests));
}

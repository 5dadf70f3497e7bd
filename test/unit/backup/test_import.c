/*
 * test_import.c
 *	  Versions with the revisions of another store: what is newest is live and attached, what comes later goes on from there.
 *
 * test/unit/backup/test_import.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "backup/restore/sort.h"
#include "base/ipc/leases.h"
#include "storage/store/import.h"
#include "storage/store/range.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"

static void
import(Fixture *fixture, int64_t main, const char *key, const char *value, int64_t lease)
{
	ImportedVersion version = {.main = main,
							   .is_tombstone = value == NULL,
							   .key = bytes_of(key),
							   .record = {.create_revision = 2, .version = main, .lease = lease},
							   .value = bytes_of(value)};

	assert_int_equal(store_import_version(fixture->store, &version), RUSD_OK);
}

static uint64_t
keys_of_lease(const Fixture *fixture, int64_t id)
{
	LeaseState lease;
	uint32_t place;

	assert_int_equal(leases_find(fixture->shm, id, &place, &lease), RUSD_OK);
	return lease.keys;
}

static RangeItem
get(Fixture *fixture, const char *key)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	RangeItem item;

	assert_int_equal(range_get(&snapshot, bytes_of(key), INT64_MAX, 0, &item), RUSD_OK);
	snapshot_unpin(&snapshot);
	return item;
}

/* Puts over a key, keeping its lease. */
static void
put_again(Fixture *fixture, const char *key)
{
	OpHeader header = {.kind = OP_PUT, .flags = OP_IGNORE_LEASE};
	uint64_t buffer[32] = {0};
	uint32_t length =
		op_encode((uint8_t *) buffer, &header, bytes_of(key), (Bytes){0}, bytes_of("again"));

	assert_int_equal(fixture_entry(fixture, ENTRY_PUT, buffer, length).status, RUSD_OK);
}

static void
the_newest_version_tells_the_lease(void **state)
{
	Fixture *fixture = fixture_create(1024, -1);
	uint64_t lost;

	(void) state;
	(void) fixture_grant(fixture, 1);
	(void) fixture_grant(fixture, 2);
	import(fixture, 2, "moved", "a", 1);
	import(fixture, 3, "revoked", "a", 77);
	import(fixture, 4, "moved", "b", 2);
	import(fixture, 5, "revoked", NULL, 0);
	import(fixture, 6, "kept", "a", 1);
	assert_int_equal(store_import_attachments(fixture->store, &lost), RUSD_OK);
	assert_int_equal(lost, 0);
	assert_int_equal(keys_of_lease(fixture, 1), 1);
	assert_int_equal(keys_of_lease(fixture, 2), 1);
	assert_int_equal(store_root(fixture->store)->revision, 6);
	assert_int_equal(get(fixture, "moved").mod_revision, 4);
	fixture_destroy(fixture);
}

/* What a copy of the store tells of the lease at that revision. */
static int64_t
lease_in_history(Fixture *fixture, int64_t revision)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	ChangeWalk walk;
	VersionSource source;
	TreeCell version;
	RangeItem item;

	assert_int_equal(changes_first(&walk, &snapshot, revision), RUSD_OK);
	assert_int_equal(change_version(&source, &snapshot, &walk.change, &version), RUSD_OK);
	assert_int_equal(item_from_cell(&version, &item), RUSD_OK);
	snapshot_unpin(&snapshot);
	return item.lease;
}

/* If the key kept a lease that does not exist, no later put could attach or detach it. */
static void
a_lease_that_is_not_there_is_taken_from_the_key(void **state)
{
	Fixture *fixture = fixture_create(1024, -1);
	uint64_t lost;
	RangeItem item;

	(void) state;
	(void) fixture_grant(fixture, 1);
	import(fixture, 2, "a", "value", 99);
	import(fixture, 3, "b", "value", 1);
	assert_int_equal(lease_in_history(fixture, 2), 99);
	assert_int_equal(store_import_attachments(fixture->store, &lost), RUSD_OK);
	assert_int_equal(lost, 1);
	item = get(fixture, "a");
	assert_int_equal(item.lease, 0);
	assert_int_equal(lease_in_history(fixture, 2), 0);
	assert_int_equal(lease_in_history(fixture, 3), 1);
	assert_int_equal(item.version, 2);
	assert_int_equal(item.value_length, strlen("value"));
	put_again(fixture, "a");
	put_again(fixture, "b");
	assert_int_equal(get(fixture, "a").mod_revision, 4);
	assert_int_equal(get(fixture, "b").lease, 1);
	assert_int_equal(keys_of_lease(fixture, 1), 1);
	fixture_destroy(fixture);
}

static void
too_many_versions_are_refused(void **state)
{
	Fixture *fixture = fixture_create(64, -1);
	static const uint8_t large[8000];
	Status status = RUSD_OK;

	(void) state;
	for (int64_t main = 2; main < 100 && status == RUSD_OK; main++)
	{
		ImportedVersion version = {
			.main = main, .key = bytes_of("key"), .value = {large, sizeof(large)}};

		status = store_import_version(fixture->store, &version);
	}
	assert_int_equal(status, RUSD_NO_MEMORY);
	fixture_destroy(fixture);
}

static void
compacted_versions_get_no_history(void **state)
{
	Fixture *fixture = fixture_create(1024, -1);
	uint64_t lost;
	TreeCursor cursor;

	(void) state;
	fixture->store->state.compacted = fixture->store->state.compaction_done = 5;
	(void) fixture_grant(fixture, 1);
	import(fixture, 3, "a", "old", 1);
	import(fixture, 2, "b", "old", 99);
	import(fixture, 5, "a", "new", 1);
	assert_int_equal(store_import_attachments(fixture->store, &lost), RUSD_OK);
	assert_int_equal(get(fixture, "b").lease, 0);
	assert_int_equal(lease_in_history(fixture, 5), 1);
	assert_int_equal(tree_seek(&cursor, &fixture->store->access, fixture->store->revisions.root,
							   &(TreeKey){.hi = 0}),
					 RUSD_OK);
	assert_int_equal(cursor.cell.hi, 5);
	fixture_destroy(fixture);
}

#define SORT_KEYS 251

static uint8_t sort_source[8192];

/* Some values are empty, and some larger than a run. */
static Bytes
sort_value(size_t number)
{
	return (Bytes){sort_source + number, number % 13 * 401};
}

static TreeKey
sort_key(size_t number)
{
	return (TreeKey){.bytes = {sort_source + number * 97 % SORT_KEYS, 1}};
}

/* Adds each key once, in scrambled order. */
static void
add_sort_round(Sort *sort, size_t round, uint64_t rank)
{
	for (size_t number = round * SORT_KEYS; number < (round + 1) * SORT_KEYS; number++)
	{
		const Bytes parts[] = {{(const uint8_t *) &number, sizeof(number)}, sort_value(number)};
		TreeKey key = sort_key(number);

		assert_int_equal(sort_add(sort, &key, rank, parts, lengthof(parts)), RUSD_OK);
	}
}

/* From the key `first` on, each key must come once, from this round. */
static void
check_sorted(Sort *sort, size_t first, size_t round)
{
	const SortItem *item = sort_seek(sort, &(TreeKey){.bytes = {sort_source + first, 1}});

	for (; item != NULL; item = sort_next(sort))
	{
		size_t number = *(const size_t *) item->value.data;
		Bytes rest = {item->value.data + sizeof(number), item->value.length - sizeof(number)};

		assert_int_equal(item->key.bytes.data[0], first++);
		assert_int_equal(item->key.bytes.data[0], sort_key(number).bytes.data[0]);
		assert_int_equal(number / SORT_KEYS, round);
		assert_int_equal(compare_bytes(rest, sort_value(number)), 0);
	}
	assert_int_equal(first, SORT_KEYS);
}

static void
sort_yields_the_first_of_the_highest_rank(void **state)
{
	(void) state;
	for (size_t i = 0; i < sizeof(sort_source); i++)
		sort_source[i] = (uint8_t) i;
	for (size_t run_bytes = 1; run_bytes <= 10000000; run_bytes *= 10)
	{
		Sort *sort = sort_create(NULL, run_bytes);
		uint64_t bytes;

		assert_int_equal(sort_finish(sort), RUSD_OK);
		assert_null(sort_seek(sort, &(TreeKey){0}));
		add_sort_round(sort, 0, 1);
		add_sort_round(sort, 1, 2);
		add_sort_round(sort, 2, 2);
		add_sort_round(sort, 3, 0);
		assert_int_equal(sort_finish(sort), RUSD_OK);
		check_sorted(sort, 0, 1);
		/* Seeks in both directions, and beyond the end. */
		for (size_t i = 0; i < 20; i++)
		{
			TreeKey key = sort_key(i);

			assert_int_equal(sort_seek(sort, &key)->key.bytes.data[0], key.bytes.data[0]);
		}
		check_sorted(sort, SORT_KEYS, 1);
		check_sorted(sort, 100, 1);
		bytes = sort_bytes(sort);
		assert_int_equal(sort_compact(&sort), RUSD_OK);
		assert_true(sort_bytes(sort) < bytes / 3);
		add_sort_round(sort, 4, 2);
		assert_int_equal(sort_finish(sort), RUSD_OK);
		check_sorted(sort, 0, 1);
		add_sort_round(sort, 5, 3);
		assert_int_equal(sort_finish(sort), RUSD_OK);
		check_sorted(sort, 0, 5);
		sort_destroy(sort);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_newest_version_tells_the_lease),
		cmocka_unit_test(a_lease_that_is_not_there_is_taken_from_the_key),
		cmocka_unit_test(too_many_versions_are_refused),
		cmocka_unit_test(compacted_versions_get_no_history),
		cmocka_unit_test(sort_yields_the_first_of_the_highest_rank),
	};

	int failed = cmocka_run_group_tests_name("import", tests, NULL, NULL);

	return failed + fixture_run_compressed("import", tests, lengthof(tests));
}

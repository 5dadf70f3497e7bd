/*
 * test_system.c
 *	  Records of the system tree: the interface, and the names that are on disks.
 *
 * test/unit/storage/test_system.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "storage/store/system.h"

static void
put(Fixture *fixture, const char *table, const char *key, const char *value)
{
	assert_int_equal(system_put(fixture->store, table, bytes_of(key), bytes_of(value)), RUSD_OK);
}

static void
expect_key(const RecordWalk *walk, const char *key)
{
	assert_int_equal(walk->key.length, strlen(key));
	assert_memory_equal(walk->key.data, key, strlen(key));
}

/* Records of one table are never found in another one, whatever the names of the tables are. */
static void
test_tables(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	Snapshot snapshot;
	RecordWalk walk;
	TreeCell cell;

	(void) state;
	put(fixture, "user", "b", "1");
	put(fixture, "user", "a/x", "2");
	put(fixture, "user", "c", "3");
	put(fixture, "user", "", "alone");
	put(fixture, "user-role", "b", "4");
	put(fixture, "use", "r", "5");
	put(fixture, "user", "b", "new");
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(system_first(&walk, &snapshot, "user", bytes_of("")), RUSD_OK);
	expect_key(&walk, "a/x");
	assert_int_equal(system_next(&walk), RUSD_OK);
	expect_key(&walk, "b");
	assert_memory_equal(inline_value(&walk.cursor.cell).data, "new", 3);
	assert_int_equal(system_next(&walk), RUSD_OK);
	expect_key(&walk, "c");
	assert_int_equal(system_next(&walk), RUSD_END);
	assert_int_equal(system_first(&walk, &snapshot, "user", bytes_of("b0")), RUSD_OK);
	expect_key(&walk, "c");
	assert_int_equal(system_first(&walk, &snapshot, "user", bytes_of("d")), RUSD_END);
	assert_int_equal(system_first(&walk, &snapshot, "users", bytes_of("")), RUSD_END);
	assert_int_equal(system_find(&snapshot, "user", bytes_of(""), &cell), RUSD_OK);
	assert_int_equal(cell.value_length, 5);
	assert_int_equal(system_find(&snapshot, "user", bytes_of("a"), &cell), RUSD_NOT_FOUND);
	assert_int_equal(system_find(&snapshot, "zzz", bytes_of(""), &cell), RUSD_NOT_FOUND);
	snapshot_unpin(&snapshot);
	assert_int_equal(system_remove(fixture->store, "user", bytes_of("b")), RUSD_OK);
	assert_int_equal(system_remove(fixture->store, "user", bytes_of("b")), RUSD_NOT_FOUND);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(system_find(&snapshot, "user", bytes_of("b"), &cell), RUSD_NOT_FOUND);
	assert_int_equal(system_find(&snapshot, "user-role", bytes_of("b"), &cell), RUSD_OK);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* A record's key may contain a client's key, which may have any length. */
static void
test_long_keys(void **state)
{
	static uint8_t bytes[20000];
	static const size_t lengths[] = {250, 251, 252, 1000, 1020, 9000, sizeof(bytes)};
	Fixture *fixture = fixture_create(1000, -1);
	Snapshot snapshot;
	RecordWalk walk;
	TreeCell cell;
	Status status;
	size_t found = 0;

	(void) state;
	memset(bytes, 'k', sizeof(bytes));
	for (size_t i = 0; i < lengthof(lengths); i++)
		assert_int_equal(
			system_put(fixture->store, "lease", (Bytes){bytes, lengths[i]}, (Bytes){0}), RUSD_OK);
	snapshot = fixture_snapshot(fixture);
	for (status = system_first(&walk, &snapshot, "lease", (Bytes){0}); status == RUSD_OK;
		 status = system_next(&walk))
		assert_int_equal(walk.cursor.cell.key_length, 6 + lengths[found++]);
	assert_int_equal(status, RUSD_END);
	assert_int_equal(found, lengthof(lengths));
	for (size_t i = 0; i < lengthof(lengths); i++)
	{
		Bytes key = {bytes, lengths[i]};

		assert_int_equal(system_find(&snapshot, "lease", key, &cell), RUSD_OK);
		key.length--;
		assert_int_equal(system_find(&snapshot, "lease", key, &cell),
						 i > 0 && lengths[i - 1] == key.length ? RUSD_OK : RUSD_NOT_FOUND);
		assert_int_equal(system_remove(fixture->store, "lease", (Bytes){bytes, lengths[i]}),
						 RUSD_OK);
	}
	snapshot_unpin(&snapshot);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(system_first(&walk, &snapshot, "lease", (Bytes){0}), RUSD_END);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* doc/internals/formats/pages.md: what entries leave in the tree is a disk format. */
static void
test_names_on_disk(void **state)
{
	static const char *const names[] = {"alarm/000000000000abcd/1", "cluster-version", "compaction",
										"member/00000000000000a1", "removed/00000000000000a2"};
	struct
	{
		EntryMember head;
		uint32_t name_length;
	} member = {.head = {.action = MEMBER_ADD, .member_id = 0xa1}};
	Fixture *fixture = fixture_create(1000, -1);
	EntryAlarm alarm = {.action = 1, .alarm = 1, .member_id = 0xabcd};
	int64_t compacted;
	Snapshot snapshot;
	TreeCursor cursor;
	Status status;
	size_t found = 0;

	(void) state;
	(void) fixture_put(fixture, "a", "1");
	(void) fixture_compact(fixture, 2, false);
	(void) fixture_entry(fixture, ENTRY_MEMBER, &member, sizeof(EntryMember) + 4);
	member.head.member_id = 0xa2;
	(void) fixture_entry(fixture, ENTRY_MEMBER, &member, sizeof(EntryMember) + 4);
	member.head.action = MEMBER_REMOVE;
	(void) fixture_entry(fixture, ENTRY_MEMBER, &member, sizeof(EntryMember) + 4);
	(void) fixture_entry(fixture, ENTRY_CLUSTER_VERSION, "3.7.0", 5);
	(void) fixture_entry(fixture, ENTRY_ALARM, &alarm, sizeof(alarm));
	snapshot = fixture_snapshot(fixture);
	for (status = tree_seek(&cursor, snapshot.access, snapshot.root.system, &(TreeKey){.hi = 0});
		 status == RUSD_OK; status = tree_next(&cursor), found++)
	{
		const TreeCell *cell = &cursor.cell;

		assert_true(found < lengthof(names));
		assert_int_equal(cell->key_length, strlen(names[found]));
		assert_memory_equal(inline_key(cell).data, names[found], cell->key_length);
		assert_true(cell->hi == 0 && cell->lo == 0 && cell->flags == 0);
		if (found == 2)
		{
			assert_int_equal(cell->value_length, sizeof(compacted));
			memcpy(&compacted, inline_value(cell).data, sizeof(compacted));
			assert_int_equal(compacted, 2);
		}
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(found, lengthof(names));
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_tables),
		cmocka_unit_test(test_long_keys),
		cmocka_unit_test(test_names_on_disk),
	};

	return cmocka_run_group_tests_name("system", tests, NULL, NULL);
}

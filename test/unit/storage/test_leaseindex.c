/*
 * test_leaseindex.c
 *	  The lease index: its upgrade, keys that share long prefixes, and the space that it takes.
 *
 * test/unit/storage/test_leaseindex.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/ipc/leases.h"
#include "storage/store/import.h"
#include "storage/store/lease.h"

#define KEY_BYTES_MAX 4200

static void
grant(Fixture *fixture, int64_t id)
{
	EntryLeaseGrant body = {.id = id, .ttl = 3600, .granted = 3600};

	assert_int_equal(fixture_entry(fixture, ENTRY_LEASE_GRANT, &body, sizeof(body)).status,
					 RUSD_OK);
}

static void
apply_op(Fixture *fixture, OpKind kind, Bytes key, Bytes end, int64_t lease)
{
	static uint64_t body[KEY_BYTES_MAX / 2];
	uint32_t length = op_encode((uint8_t *) body, &(OpHeader){.kind = kind, .number = lease}, key,
								end, (Bytes){0});

	assert_int_equal(
		fixture_entry(fixture, kind == OP_PUT ? ENTRY_PUT : ENTRY_DELETE_RANGE, body, length)
			.status,
		RUSD_OK);
}

static bool
has_table(Fixture *fixture, const char *table)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	RecordWalk walk;
	Status status = system_first(&walk, &snapshot, table, (Bytes){0});

	snapshot_unpin(&snapshot);
	return status == RUSD_OK;
}

/* ==== the upgrade ==== */

static void
the_model_holds_across_restarts(void **state)
{
	(void) state;
	for (uint64_t round = 0; round < 6; round++)
	{
		Fixture *fixture = fixture_create(16384, -1);

		fixture->seed += round;
		fixture_history(fixture, 150);
		for (int step = 0; step < 6; step++)
		{
			fixture_history(fixture, 60);
			fixture_check(fixture);
			fixture_restart(fixture);
		}
		fixture_destroy(fixture);
	}
}

static void
a_stored_lease_keeps_its_table_until_that_is_empty(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	const Bytes all = {(const uint8_t *) "", 1};
	int64_t lease = 0;

	(void) state;
	for (size_t i = 0; i < fixture->model.count; i++)
	{
		const ModelVersion *version = &fixture->model.versions[i];

		if (version->lease != 0 &&
			model_get(&fixture->model, version->key, INT64_MAX, 0) == version)
			lease = version->lease;
	}
	assert_true(lease != 0 && has_table(fixture, "lease-key"));
	apply_op(fixture, OP_PUT, bytes_of("b"), (Bytes){0}, lease);
	assert_false(has_table(fixture, "lease-block"));
	apply_op(fixture, OP_DELETE, all, all, 0);
	apply_op(fixture, OP_PUT, bytes_of("b"), (Bytes){0}, lease);
	assert_true(has_table(fixture, "lease-block"));
	assert_false(has_table(fixture, "lease-key"));
	fixture_destroy(fixture);
}

#define ASSERT_RECORD(snapshot, table, key, value)                                                 \
	assert_record(snapshot, table, (Bytes){(const uint8_t *) (key), sizeof(key) - 1},              \
				  (Bytes){(const uint8_t *) (value), sizeof(value) - 1})

static void
assert_record(const Snapshot *snapshot, const char *table, Bytes key, Bytes value)
{
	TreeCell cell;

	assert_int_equal(system_find(snapshot, table, key, &cell), RUSD_OK);
	assert_int_equal(cell.value_length, value.length);
	assert_memory_equal(inline_value(&cell).data, value.data, value.length);
}

static void
records_have_the_documented_format(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	EntryLeaseRemaining left[] = {{.id = 5, .granted_at = 1, .remaining = 3},
								  {.id = 7, .granted_at = 2, .remaining = 1 << 14}};
	Snapshot snapshot;

	(void) state;
	grant(fixture, 5);
	grant(fixture, 7);
	apply_op(fixture, OP_PUT, bytes_of("node/a/name"), (Bytes){0}, 5);
	apply_op(fixture, OP_PUT, bytes_of("node/b/name"), (Bytes){0}, 7);
	(void) fixture_entry(fixture, ENTRY_LEASE_REMAINING, left, sizeof(left));
	snapshot = fixture_snapshot(fixture);
	ASSERT_RECORD(&snapshot, "lease", "0000000000000005", "\x90\x1c\x83\0\1");
	ASSERT_RECORD(&snapshot, "lease", "0000000000000007", "\x90\x1c\x80\x80\1\2");
	ASSERT_RECORD(&snapshot, "lease-block", "\0\0\0\0\0\0\0\1\0", "\2\4\0\3\10nod\2\3\5\3e/b/n");
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* ==== random changes of keys that share prefixes ==== */

#define POOL 2500
#define LEASES 40
#define ABSENT (-1)

/* Both stores get the same entries, but only the first deletes ranges as a whole. */
typedef struct World
{
	Fixture *stores[2];
	uint32_t count;
	Bytes keys[POOL];       /* ascending */
	int32_t lease_of[POOL]; /* 0: none */
} World;

/* They include -1, which is the highest. */
static int64_t
id_of(int32_t lease)
{
	return lease <= LEASES / 2 ? lease : lease - LEASES - 1;
}

static uint32_t
pick(World *world, uint32_t bound)
{
	return (uint32_t) random_below(world->stores[0], bound);
}

static int
compare_keys(const void *a, const void *b)
{
	return compare_bytes(*(const Bytes *) a, *(const Bytes *) b);
}

/* Stems around each limit of a block, then a few bytes that differ, then maybe an end to omit. */
static void
fill_pool(World *world)
{
	static const size_t stems[] = {0, 0, 0, 0, 30, 30, 30, 300, 700, 1500, 3994, 4100};
	static const uint8_t symbols[] = {0, 'a', 0xff};

	for (uint32_t i = 0; i < POOL; i++)
	{
		size_t length = stems[pick(world, lengthof(stems))];
		size_t end = length + 1 + pick(world, 12);
		uint8_t *key = malloc(end + 40);

		assert_non_null(key);
		memset(key, 'b' + (int) (length % 7), end + 40);
		while (length < end)
			key[length++] = symbols[pick(world, lengthof(symbols))];
		world->keys[i] = (Bytes){key, length + (size_t) 40 * pick(world, 2)};
		world->lease_of[i] = ABSENT;
	}
	qsort(world->keys, POOL, sizeof(Bytes), compare_keys);
	for (uint32_t i = 0; i < POOL; i++)
		if (world->count > 0 && compare_bytes(world->keys[world->count - 1], world->keys[i]) == 0)
			free((void *) (uintptr_t) world->keys[i].data);
		else
			world->keys[world->count++] = world->keys[i];
}

/* Live migration and restore create keys without a put. */
static void
import_key(Fixture *fixture, Bytes key)
{
	int64_t main = store_root(fixture->store)->revision + 1;
	ImportedVersion version = {
		.main = main, .key = key, .record = {.create_revision = main, .version = 1}};

	assert_int_equal(store_import_version(fixture->store, &version), RUSD_OK);
}

static void
put_run(World *world)
{
	static const uint32_t strides[] = {1, 3, 997};
	uint32_t stride = strides[pick(world, lengthof(strides))];
	uint32_t at = pick(world, world->count);
	uint32_t first = pick(world, LEASES + 1);
	uint32_t spread = pick(world, 3) == 0 ? LEASES : 1 + pick(world, 2);

	if (pick(world, 2) == 0)
		stride = world->count - stride;
	for (uint32_t left = pick(world, 500); left > 0; left--, at = (at + stride) % world->count)
	{
		int32_t lease = (int32_t) ((first + pick(world, spread)) % (LEASES + 1));
		bool imports = world->lease_of[at] == ABSENT && pick(world, 20) == 0;

		for (size_t s = 0; s < lengthof(world->stores); s++)
			if (imports)
				import_key(world->stores[s], world->keys[at]);
			else
				apply_op(world->stores[s], OP_PUT, world->keys[at], (Bytes){0}, id_of(lease));
		world->lease_of[at] = imports ? 0 : lease;
	}
}

static Bytes
pick_bound(World *world, uint32_t at)
{
	Bytes bound = world->keys[Min(at, world->count - 1)];

	return (Bytes){bound.data, Min(bound.length, 2 + pick(world, 60))};
}

static void
delete_some(World *world)
{
	uint32_t at = pick(world, world->count);
	Bytes from = pick_bound(world, at);
	Bytes end = pick_bound(world, at + pick(world, 900));
	int32_t lease = pick(world, 2) == 0 ? world->lease_of[at] : 0;
	EntryLeaseRevoke revoke = {.id = id_of(lease)};

	for (size_t s = 0; s < lengthof(world->stores); s++)
	{
		clear_keys_min = s == 0 ? 2 : UINT64_MAX;
		if (lease <= 0)
		{
			apply_op(world->stores[s], OP_DELETE, from, end, 0);
			continue;
		}
		(void) fixture_entry(world->stores[s], ENTRY_LEASE_REVOKE, &revoke, sizeof(revoke));
		grant(world->stores[s], revoke.id);
	}
	for (uint32_t i = 0; i < world->count; i++)
		if (lease > 0 ? world->lease_of[i] == lease : in_interval(world->keys[i], from, end))
			world->lease_of[i] = ABSENT;
}

/* [store-17] */
static void
check_keys_from(World *world, const Snapshot *snapshot, int32_t lease, Bytes from)
{
	static uint8_t buffer[KEY_BYTES_MAX];
	LeaseState counted = {.keys = 0};
	LeaseState state;
	LeaseKeys keys;
	uint32_t place;
	Status status = lease_keys_from(&keys, snapshot, id_of(lease), from);

	for (uint32_t i = 0; i < world->count; i++)
	{
		if (world->lease_of[i] != lease)
			continue;
		counted.keys++;
		counted.key_bytes += world->keys[i].length;
		if (compare_bytes(world->keys[i], from) < 0)
			continue;
		assert_int_equal(status, RUSD_OK);
		assert_int_equal(keys.key_length, world->keys[i].length);
		assert_int_equal(lease_keys_read(&keys, buffer), RUSD_OK);
		assert_true(memcmp(buffer, world->keys[i].data, keys.key_length) == 0);
		status = lease_keys_next(&keys);
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(leases_find(world->stores[0]->shm, id_of(lease), &place, &state), RUSD_OK);
	assert_int_equal(state.keys, counted.keys);
	assert_int_equal(state.key_bytes, counted.key_bytes);
}

/* Members choose locally how to delete a range, and the simulator compares their system trees. */
static void
check_same_records(const Snapshot *a, const Snapshot *b)
{
	TreeCursor left;
	TreeCursor right;
	Status status = tree_seek(&left, a->access, a->root.system, &(TreeKey){.hi = 0});

	assert_int_equal(tree_seek(&right, b->access, b->root.system, &(TreeKey){.hi = 0}), status);
	while (status == RUSD_OK)
	{
		assert_int_equal(compare_bytes(inline_key(&left.cell), inline_key(&right.cell)), 0);
		assert_int_equal(compare_bytes(inline_value(&left.cell), inline_value(&right.cell)), 0);
		status = tree_next(&left);
		assert_int_equal(tree_next(&right), status);
	}
	assert_int_equal(status, RUSD_END);
}

static void
check_world(World *world)
{
	Snapshot snapshot = fixture_snapshot(world->stores[0]);
	Snapshot other = fixture_snapshot(world->stores[1]);

	for (int32_t lease = 1; lease <= LEASES; lease++)
	{
		check_keys_from(world, &snapshot, lease, (Bytes){0});
		check_keys_from(world, &snapshot, lease, world->keys[pick(world, world->count)]);
	}
	check_same_records(&snapshot, &other);
	fixture_check_pages(world->stores[0], &snapshot);
	snapshot_unpin(&snapshot);
	snapshot_unpin(&other);
	for (size_t s = 0; s < lengthof(world->stores); s++)
		(void) store_make_room(world->stores[s]->store, 0);
}

static void
random_changes_of_similar_keys(void **state)
{
	World *world = calloc(1, sizeof(*world));

	(void) state;
	assert_non_null(world);
	for (size_t s = 0; s < lengthof(world->stores); s++)
	{
		world->stores[s] = fixture_create(65536, -1);
		for (int32_t lease = 1; lease <= LEASES; lease++)
			grant(world->stores[s], id_of(lease));
	}
	fill_pool(world);
	for (uint32_t step = 0; step < 60; step++)
	{
		put_run(world);
		delete_some(world);
		if (step % 16 == 15)
			fixture_restart(world->stores[0]);
		check_world(world);
	}
	for (uint32_t i = 0; i < world->count; i++)
		free((void *) (uintptr_t) world->keys[i].data);
	fixture_destroy(world->stores[0]);
	fixture_destroy(world->stores[1]);
	free(world);
}

/* An import replaces the key without detaching it.  The entry of the short key is complete. */
static void
revocation_refuses_a_key_without_the_lease(void **state)
{
	static const char *const keys[] = {"a", "a key whose end is omitted"};
	struct
	{
		EntryHeader header;
		EntryLeaseRevoke revoke;
	} entry = {.revoke.id = 1};

	(void) state;
	for (size_t i = 0; i < lengthof(keys); i++)
	{
		Fixture *fixture = fixture_create(1000, -1);

		grant(fixture, 1);
		apply_op(fixture, OP_PUT, bytes_of(keys[i]), (Bytes){0}, 1);
		import_key(fixture, bytes_of(keys[i]));
		assert_int_equal(store_apply(fixture->store, ENTRY_LEASE_REVOKE, ++fixture->index, 1,
									 (const uint8_t *) &entry, sizeof(entry), &(ApplyResult){0}),
						 RUSD_DAMAGED);
		fixture_destroy(fixture);
	}
}

/* ==== space ==== */

typedef struct Shape
{
	uint32_t length; /* of the keys */
	uint32_t shared; /* leading bytes that all have in common */
	int32_t order;   /* 1: ascending; -1: descending; 0: random */
	uint32_t keys_per_lease;
} Shape;

#define SHAPE_KEYS 3000

static uint64_t
system_tree_bytes(Fixture *fixture)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	TreeWalk walk = {.access = snapshot.access, .root = snapshot.root.system};
	const PageHeader *page;
	uint64_t bytes = 0;

	while (tree_walk_next(&walk, &page) == RUSD_OK)
		bytes += page_is_half(page->number) ? HALF_BYTES : PAGE_BYTES;
	snapshot_unpin(&snapshot);
	return bytes;
}

static uint64_t
bytes_per_key(Shape shape)
{
	static uint8_t key[KEY_BYTES_MAX];
	Fixture *fixture = fixture_create(16384, -1);
	int64_t lease = 0;
	uint64_t bytes;

	memset(key, 'k', sizeof(key));
	for (int32_t i = 0; i < SHAPE_KEYS; i++)
	{
		uint64_t number = shape.order == 0 ? random_below(fixture, UINT64_MAX)
										   : (uint64_t) (SHAPE_KEYS + shape.order * i);

		if ((uint32_t) i % shape.keys_per_lease == 0)
		{
			lease = 1 + (int64_t) random_below(fixture, INT64_MAX);
			grant(fixture, lease);
		}
		(void) record_id((char *) key + shape.shared, number);
		apply_op(fixture, OP_PUT, (Bytes){key, shape.length}, (Bytes){0}, lease);
	}
	bytes = system_tree_bytes(fixture);
	fixture_destroy(fixture);
	return bytes / SHAPE_KEYS;
}

/*
 * etcd's overhead per key is 34 bytes more than that of the key index, and a lease takes 74.  To fit
 * 90% as many keys, the lease index may also take 1/9 of a key.
 */
static void
leases_take_no_more_than_etcd_has_to_spare(void **state)
{
	static const Shape shapes[] = {{20, 0, 0, SHAPE_KEYS}, {60, 30, 0, 1000}, {60, 30, 1, 10},
								   {60, 30, 0, 1},         {300, 0, 0, 1000}, {300, 280, 0, 1},
								   {1000, 980, -1, 1000},  {1000, 980, 0, 1}, {2000, 0, 0, 1},
								   {2000, 1980, 0, 1000},  {2000, 1980, 1, 1}};

	(void) state;
	for (const Shape *shape = shapes; shape < shapes + lengthof(shapes); shape++)
	{
		uint64_t bytes = bytes_per_key(*shape);

		print_message("keys of %u bytes, %u shared, %u per lease: %" PRIu64 " bytes each\n",
					  shape->length, shape->shared, shape->keys_per_lease, bytes);
		assert_in_range(bytes, 1, 34 + shape->shared / 9 + 74 / shape->keys_per_lease);
	}
}

/* Each new key of the first lease lands before the entries of the second, or behind them. */
static void
interleaved_leases_fill_their_blocks(void **state)
{
	(void) state;
	for (int32_t variant = 0; variant < 4; variant++)
	{
		Fixture *fixture = fixture_create(16384, -1);
		int32_t order = variant % 2 == 0 ? 1 : -1;
		int64_t busy = 1 + variant / 2;

		grant(fixture, 1);
		grant(fixture, 2);
		for (int32_t i = 0; i < SHAPE_KEYS; i++)
		{
			char digits[RECORD_ID_BYTES];

			apply_op(fixture, OP_PUT, record_id(digits, (uint64_t) (SHAPE_KEYS + order * i)),
					 (Bytes){0}, i < LEASE_BLOCK_ENTRIES - 1 ? 3 - busy : busy);
		}
		assert_in_range(system_tree_bytes(fixture) / SHAPE_KEYS, 1, 20);
		fixture_destroy(fixture);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_model_holds_across_restarts),
		cmocka_unit_test(records_have_the_documented_format),
		cmocka_unit_test(random_changes_of_similar_keys),
		cmocka_unit_test(revocation_refuses_a_key_without_the_lease),
		cmocka_unit_test(leases_take_no_more_than_etcd_has_to_spare),
		cmocka_unit_test(interleaved_leases_fill_their_blocks),
	};
	const struct CMUnitTest from_stored[] = {
		cmocka_unit_test(a_stored_lease_keeps_its_table_until_that_is_empty),
		cmocka_unit_test(the_model_holds_across_restarts),
	};
	int failed = cmocka_run_group_tests(tests, NULL, NULL);

	return failed + fixture_run_stored(from_stored, lengthof(from_stored), "fixed mixed");
}

/*
 * test_detach.c
 *	  Many keys with leases are deleted at once, by a range or by the end of their lease.
 *
 * The model of the other tests is too slow for so many keys and leases.  Here it is an array with the lease of
 * each key.
 *
 * test/unit/storage/test_detach.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/ipc/leases.h"
#include "storage/store/events.h"
#include "storage/store/lease.h"

#define KEYS 40000
#define LEASES_MOST 2500
/* Keys of these leases are so long that their records have overflow pages. */
#define LONG_EACH 50
#define LONG_BYTES 1010
#define DELETED (-1)
#define NUMBER_BYTES 12

typedef struct World
{
	Fixture *fixture;
	int32_t leases;         /* their numbers begin with 1 */
	int32_t lease_of[KEYS]; /* 0: the key has none */
	bool is_long[KEYS];
	uint64_t told; /* the pages that a backend has estimated for the last entry */
	uint64_t used; /* and those that it has taken */
} World;

/* The second run uses the lease index, from the start or mixed with older tables. */

/* Half of the ids are negative.  The tables have the order of the numbers all the same. */
static int64_t
id_of(int32_t lease)
{
	return (int64_t) ((uint64_t) lease * (UINT64_MAX / (LEASES_MOST + 1)));
}

static Bytes
key_of(char *buffer, uint32_t key, bool is_long)
{
	(void) snprintf(buffer, NUMBER_BYTES + 1, "key/%08u", key % 100000000);
	if (is_long)
		memset(buffer + NUMBER_BYTES, '-', LONG_BYTES - NUMBER_BYTES);
	return (Bytes){(const uint8_t *) buffer, is_long ? LONG_BYTES : NUMBER_BYTES};
}

static World *
world_create(int32_t leases, uint64_t seed)
{
	World *world = calloc(1, sizeof(*world));

	assert_non_null(world);
	world->fixture = fixture_create(65536, -1);
	world->fixture->seed += seed;
	world->leases = leases;
	clear_keys_min = 1000;
	for (int32_t lease = 1; lease <= leases; lease++)
	{
		EntryLeaseGrant grant = {.id = id_of(lease), .ttl = 5, .granted = 5};

		(void) fixture_entry(world->fixture, ENTRY_LEASE_GRANT, &grant, sizeof(grant));
	}
	return world;
}

static void
world_destroy(World *world)
{
	fixture_destroy(world->fixture);
	free(world);
}

static void
put(World *world, uint32_t key, int32_t lease, bool is_long)
{
	OpHeader header = {.kind = OP_PUT, .number = id_of(lease)};
	char buffer[LONG_BYTES];
	uint64_t body[LONG_BYTES / 4];
	uint32_t length = op_encode((uint8_t *) body, &header, key_of(buffer, key, is_long), (Bytes){0},
								bytes_of("value"));

	assert_int_equal(fixture_entry(world->fixture, ENTRY_PUT, body, length).status, RUSD_OK);
	if (key % 500 == 0)
		(void) store_publish(world->fixture->store);
	world->lease_of[key] = lease;
	world->is_long[key] = is_long;
}

/* [store-9] */
static void
check_leases(World *world, const Snapshot *snapshot)
{
	static LeaseKeys tables[LEASES_MOST + 1];
	static Status next[LEASES_MOST + 1];
	static LeaseState left[LEASES_MOST + 1];

	for (int32_t lease = 1; lease <= world->leases; lease++)
	{
		uint32_t place;

		if (leases_find(world->fixture->shm, id_of(lease), &place, &left[lease]) != RUSD_OK)
			left[lease] = (LeaseState){.keys = 0};
		next[lease] = lease_keys_first(&tables[lease], snapshot, id_of(lease));
	}
	for (uint32_t key = 0; key < KEYS; key++)
	{
		int32_t lease = world->lease_of[key];
		char buffer[LONG_BYTES];
		uint8_t found[LONG_BYTES];
		Bytes expected = key_of(buffer, key, world->is_long[key]);

		if (lease <= 0)
			continue;
		assert_int_equal(next[lease], RUSD_OK);
		assert_int_equal(tables[lease].key_length, expected.length);
		assert_int_equal(lease_keys_read(&tables[lease], found), RUSD_OK);
		assert_memory_equal(found, expected.data, expected.length);
		next[lease] = lease_keys_next(&tables[lease]);
		left[lease].keys--;
		left[lease].key_bytes -= expected.length;
	}
	for (int32_t lease = 1; lease <= world->leases; lease++)
	{
		assert_int_equal(next[lease], RUSD_END);
		assert_int_equal(left[lease].keys, 0);
		assert_int_equal(left[lease].key_bytes, 0);
	}
}

/* Applies an entry that must delete the keys in [from, end) that have this lease, or all if it is DELETED. */
static void
apply_deletion(World *world, uint32_t kind, const void *body, size_t length, uint32_t from,
			   uint32_t end, int32_t lease)
{
	Fixture *fixture = world->fixture;
	Snapshot snapshot = fixture_snapshot(fixture); /* it keeps all pages that are replaced */
	int64_t revision = snapshot.root.revision + 1;
	Text entry = {0};
	EntryNeeds needs;
	ChangeWalk walk;
	uint64_t sub = 0;
	Status status;

	text_add(&entry, &(EntryHeader){.judged = 0}, sizeof(EntryHeader));
	text_add(&entry, body, length);
	assert_int_equal(
		store_estimate(&snapshot, kind, entry.data, entry.length, &(EntryLimits){0}, &needs),
		RUSD_OK);
	text_free(&entry);
	world->told = needs.pages;
	world->used = store_pages_free(fixture->store);
	(void) fixture_entry(fixture, kind, body, length);
	world->used -= store_pages_free(fixture->store);
	assert_in_range(world->used, 0, world->told);
	snapshot_unpin(&snapshot);

	/* KV-3, LEASE-21: one revision, in the order of keys. */
	snapshot = fixture_snapshot(fixture);
	status = changes_first(&walk, &snapshot, revision);
	for (uint32_t key = from; key < end; key++)
	{
		char buffer[LONG_BYTES];

		if (world->lease_of[key] == DELETED || (lease != DELETED && world->lease_of[key] != lease))
			continue;
		world->lease_of[key] = DELETED;
		assert_int_equal(status, RUSD_OK);
		assert_true(walk.change.is_delete);
		assert_int_equal(walk.change.main, revision);
		assert_int_equal(walk.change.sub, sub++);
		assert_memory_equal(inline_key(&walk.change.cell).data, key_of(buffer, key, false).data,
							NUMBER_BYTES);
		status = changes_next(&walk);
	}
	assert_int_equal(status, RUSD_END);
	check_leases(world, &snapshot);
	fixture_check_pages(fixture, &snapshot);
	snapshot_unpin(&snapshot);
}

static void
delete_range(World *world, uint32_t from, uint32_t end)
{
	OpHeader header = {.kind = OP_DELETE};
	char first[LONG_BYTES];
	char behind[LONG_BYTES];
	uint64_t body[16];
	uint32_t length = op_encode((uint8_t *) body, &header, key_of(first, from, false),
								key_of(behind, end, false), (Bytes){0});

	apply_deletion(world, ENTRY_DELETE_RANGE, body, length, from, end, DELETED);
}

static void
end_lease(World *world, int32_t lease)
{
	EntryLeaseRevoke revoke = {.id = id_of(lease)};

	apply_deletion(world, ENTRY_LEASE_REVOKE, &revoke, sizeof(revoke), 0, KEYS, lease);
}

/* Stretches of keys have one lease, leases at random, or none.  So leases lose all keys, some, or none. */
static void
random_deletions(void **state)
{
	static const int32_t leases[] = {1, 3, 40, 400, LEASES_MOST};

	(void) state;
	for (uint32_t round = 0; round < 2 * lengthof(leases); round++)
	{
		World *world = world_create(leases[round / 2], round);
		Fixture *fixture = world->fixture;

		for (uint32_t key = 0; key < KEYS;)
		{
			uint32_t end = key + 1 + (uint32_t) random_below(fixture, 4000);
			uint64_t first = random_below(fixture, (uint64_t) world->leases + 1);
			uint64_t spread = random_below(fixture, 2) == 0 ? 1 : 1 + (uint64_t) world->leases / 8;

			for (; key < Min(end, KEYS); key++)
			{
				int32_t lease = (int32_t) ((first + random_below(fixture, spread)) %
										   ((uint64_t) world->leases + 1));

				put(world, key, lease,
					round % 2 == 1 && lease % LONG_EACH == 1 && random_below(fixture, 20) == 0);
			}
		}
		for (uint32_t step = 0; step < 8; step++)
		{
			uint32_t from = (uint32_t) random_below(fixture, KEYS);
			uint32_t end = from + (uint32_t) random_below(fixture, KEYS / 3);

			/* Then the table of leases is filled from the trees. */
			if (step == 2)
				fixture_restart(fixture);
			if (step % 2 == 0 && world->lease_of[from] > 0 && round >= 2)
				end_lease(world, world->lease_of[from]);
			else
				delete_range(world, from, Min(end, KEYS));
		}
		delete_range(world, 0, KEYS);
		world_destroy(world);
	}
}

/* As the events of Kubernetes have them.  One by one the deletion would write each leaf. */
static void
keys_of_many_leases_take_few_pages(void **state)
{
	World *world = world_create(LEASES_MOST, 0);

	(void) state;
	put(world, 0, LEASES_MOST / 2, false);
	for (uint32_t i = 1; i < KEYS; i++)
		put(world, i * 7919 % KEYS, 1 + (int32_t) (i * LEASES_MOST / KEYS), false);
	delete_range(world, 1, KEYS);
	assert_in_range(world->used, 1, 20);
	assert_in_range(world->told, 1, 100);
	world_destroy(world);
}

static void
a_lease_in_some_pieces_takes_few_pages(void **state)
{
	World *world = world_create(1, 0);

	(void) state;
	for (uint32_t key = 0; key < KEYS; key++)
		put(world, key, key % 10000 != 5000, false);
	end_lease(world, 1);
	assert_in_range(world->used, 1, 40);
	world_destroy(world);
}

/* The estimates rely on that.  Each of these leases had some leaves, and keeps two keys. */
static void
tables_stay_dense(void **state)
{
	World *world = world_create(100, 0);
	Snapshot snapshot;
	uint64_t leaves;

	(void) state;
	for (uint32_t key = 0; key < KEYS; key++)
		put(world, key, 1 + (int32_t) key % 100, false);
	delete_range(world, 200, KEYS);
	snapshot = fixture_snapshot(world->fixture);
	assert_int_equal(tree_count_leaves(snapshot.access, snapshot.root.system, NULL, NULL, &leaves),
					 RUSD_OK);
	assert_in_range(leaves, 1, 10);
	snapshot_unpin(&snapshot);
	world_destroy(world);
}

static void
a_lease_in_many_pieces_makes_few_clearings(void **state)
{
	World *world = world_create(1, 0);
	Snapshot snapshot;
	TreeRoot tree;

	(void) state;
	for (uint32_t key = 0; key < KEYS; key++)
		put(world, key, key % 1300 != 0, false);
	end_lease(world, 1);
	snapshot = fixture_snapshot(world->fixture);
	assert_int_equal(store_tree(&snapshot, STORE_TREES + 16, &tree), RUSD_END);
	snapshot_unpin(&snapshot);
	world_destroy(world);
}

/* Each lease has keys all over the store: the first one half of them, the next one a quarter, and the last one a single key. */
static void
scattered_leases_of_any_size_end(void **state)
{
	World *world = world_create(16, 0);

	(void) state;
	for (uint32_t key = 0; key < KEYS; key++)
		put(world, key, __builtin_ffs((int) key), key % 97 == 0 || key % (3 * 512) == 0);
	for (int32_t i = 0; i < world->leases; i++)
		end_lease(world, 1 + i * 7 % world->leases);
	world_destroy(world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(random_deletions),
		cmocka_unit_test(keys_of_many_leases_take_few_pages),
		cmocka_unit_test(scattered_leases_of_any_size_end),
		cmocka_unit_test(tables_stay_dense),
		cmocka_unit_test(a_lease_in_some_pieces_takes_few_pages),
		cmocka_unit_test(a_lease_in_many_pieces_makes_few_clearings),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

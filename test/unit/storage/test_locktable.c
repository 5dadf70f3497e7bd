/*
 * test_locktable.c
 *	  The lock table against the model of the store: its entries, and which slots a deletion wakes.
 *
 * test/unit/storage/test_locktable.c
 */
#include "rusd.h"

#include "../fixtures/store_fixture.h"
#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/locks.h"
#include "base/ipc/slot.h"

#include "../fixtures/cmocka_all.h"

#define SEEDS 6
#define STEPS 400
#define WAITERS 2
#define KEY_BYTES 64

static const char *const names[] = {"", "a", "a/b", "ab"};

static ApplyResult
join(Fixture *fixture, const char *key, int64_t lease)
{
	/* Compares the version with 0, which also holds just if the key is absent. */
	TestOp absent = {.kind = OP_COMPARE, .key = bytes_of(key)};
	TestOp put = {.kind = OP_PUT, .key = bytes_of(key), .value = bytes_of(""), .number = lease};

	return fixture_op(fixture, &(TestOp){.kind = OP_TXN,
										 .compares = &absent,
										 .compare_count = 1,
										 .then_ops = &put,
										 .then_count = 1});
}

static void
test_key_form(void **state)
{
	(void) state;
	assert_int_equal(lock_key_prefix(bytes_of("n/1a"), 0x1a), 2);
	assert_int_equal(lock_key_prefix(bytes_of("/1a"), 0x1a), 1);
	assert_int_equal(lock_key_prefix(bytes_of("n/-1a"), -0x1a), 2);
	assert_int_equal(lock_key_prefix(bytes_of("n/-8000000000000000"), INT64_MIN), 2);
	assert_int_equal(lock_key_prefix(bytes_of("1a"), 0x1a), 0);
	assert_int_equal(lock_key_prefix(bytes_of("a"), 0x1a), 0);
	assert_int_equal(lock_key_prefix(bytes_of("n/01a"), 0x1a), 0);
	assert_int_equal(lock_key_prefix(bytes_of("n/1b"), 0x1a), 0);
	assert_int_equal(lock_key_prefix(bytes_of("n/0"), 0), 0);
}

/* ---- the model ---- */

typedef struct World
{
	Fixture *fixture;
	/* By create revision: the lock key that was created then.  The lease is 0 if there was none. */
	struct
	{
		size_t name;
		int64_t lease;
	} joined[STEPS + 2];
	uint32_t slots[WAITERS];
	int64_t awaited[WAITERS];
} World;

/* Sets is_live[r] if a key with create revision r exists. */
static void
find_live(const Model *model, bool is_live[static STEPS + 2])
{
	static const uint8_t zero;
	const ModelVersion **keys;
	size_t count =
		model_range(model, (Bytes){&zero, 1}, (Bytes){&zero, 1}, model->revision + 1, 0, &keys);

	memset(is_live, 0, STEPS + 2);
	for (size_t i = 0; i < count; i++)
		is_live[keys[i]->create] = true;
	free(keys);
}

/* [ipc-10] */
static void
check_entries(const World *world, const bool *is_live)
{
	const Shm *shm = world->fixture->shm;
	LockEntry first[lengthof(names)] = {{0}}, last[lengthof(names)] = {{0}};
	uint64_t lengths[lengthof(names)] = {0};

	for (int64_t revision = 1; revision < STEPS + 2; revision++)
	{
		size_t name = world->joined[revision].name;
		bool is_lock = is_live[revision] && world->joined[revision].lease != 0;
		LockEntry entry;

		if (locks_find(shm, revision, &entry) == LOCK_NO_INDEX)
		{
			assert_true(!is_lock || revision <= atomic_load(&shm->locks->complete_after));
			continue;
		}
		assert_true(is_lock);
		assert_int_equal(entry.lease, world->joined[revision].lease);
		assert_int_equal(entry.ahead_revision, last[name].revision);
		assert_int_equal(entry.ahead_lease, last[name].lease);
		if (lengths[name]++ == 0)
			first[name] = entry;
		last[name] = entry;
	}
	for (size_t name = 0; name < lengthof(names); name++)
	{
		assert_int_equal(first[name].length, lengths[name]);
		assert_true(first[name].changed_at >= last[name].revision);
	}
}

/* A key with an entry waits while any older key has its prefix, whether that has an entry or not. */
static void
check_waiters(const World *world, const bool *is_live)
{
	const Model *model = &world->fixture->model;
	const Shm *shm = world->fixture->shm;
	int64_t waiters = 0;

	for (size_t name = 0; name < lengthof(names); name++)
	{
		char from[KEY_BYTES], end[KEY_BYTES];
		const ModelVersion **keys;
		int64_t oldest = INT64_MAX;
		LockEntry entry;
		size_t count;

		snprintf(from, sizeof(from), "%s/", names[name]);
		snprintf(end, sizeof(end), "%s0", names[name]);
		count = model_range(model, bytes_of(from), bytes_of(end), model->revision + 1, 0, &keys);
		for (size_t i = 0; i < count; i++)
			oldest = Min(oldest, keys[i]->create);
		free(keys);
		for (int64_t revision = model->revision; revision > oldest; revision--)
			waiters += is_live[revision] && world->joined[revision].name == name &&
					   locks_find(shm, revision, &entry) != LOCK_NO_INDEX;
	}
	assert_int_equal(atomic_load(&shm->areas[PROC_APPLIER]->gauges[GAUGE_LOCK_WAITERS]), waiters);
}

/* Returns true if the change deletes at most one key, and not in bulk. */
static bool
change_at_random(World *world)
{
	Fixture *fixture = world->fixture;
	size_t name = random_below(fixture, lengthof(names));
	int64_t lease = 1 + (int64_t) random_below(fixture, MODEL_LEASES);
	uint64_t choice = random_below(fixture, 100);
	char key[KEY_BYTES], end[KEY_BYTES];

	snprintf(key, sizeof(key), "%s/%" PRIx64, names[name], (uint64_t) lease);
	if (fixture->model.leases[lease] == 0)
		fixture_grant(fixture, lease);
	if (choice < 55)
	{
		if (join(fixture, key, lease).changed)
		{
			world->joined[fixture->model.revision].name = name;
			world->joined[fixture->model.revision].lease = lease;
		}
	}
	else if (choice < 65)
		fixture_op(fixture, &(TestOp){.kind = OP_PUT,
									  .key = bytes_of(key),
									  .value = bytes_of("v"),
									  .number = choice % 2 == 0 ? lease : 0});
	else if (choice < 92)
		fixture_delete(fixture, key, "");
	else if (choice < 95)
		fixture_revoke(fixture, lease, 0);
	else if (choice < 99)
	{
		snprintf(end, sizeof(end), choice % 2 == 0 ? "%s0" : "%s/5", names[name]);
		if (choice < 97)
			key[strlen(key) - 1] = '\0';
		fixture_delete(fixture, key, end);
	}
	else
		fixture_restart(fixture);
	return choice < 92;
}

static void
await_at_random(World *world, size_t waiter, const bool *is_live)
{
	Fixture *fixture = world->fixture;
	int64_t revision = (int64_t) random_below(fixture, (uint64_t) fixture->model.revision + 1);

	locks_forget_slot(fixture->shm, world->slots[waiter]);
	while (revision <= fixture->model.revision && !is_live[revision])
		revision++;
	world->awaited[waiter] = revision <= fixture->model.revision ? revision : 0;
	locks_await(fixture->shm, world->slots[waiter], lock_bucket(revision), world->awaited[waiter]);
	latch_reset(&fixture->shm->latches[world->slots[waiter]]);
}

static void
run_seed(uint64_t seed)
{
	World world = {.fixture = fixture_create(8192, -1)};
	Shm *shm = world.fixture->shm;
	bool is_live[STEPS + 2];

	world.fixture->seed = seed;
	world.fixture->requester = (RequestId){.member_id = 1, .incarnation = shm->incarnation};
	for (size_t i = 0; i < WAITERS; i++)
		assert_true(slot_allocate(shm, &world.slots[i]));
	for (int step = 0; step < STEPS; step++)
	{
		bool is_exact = change_at_random(&world);

		(void) store_publish(world.fixture->store);
		find_live(&world.fixture->model, is_live);
		check_entries(&world, is_live);
		check_waiters(&world, is_live);
		for (size_t i = 0; i < WAITERS; i++)
		{
			bool is_released = world.awaited[i] != 0 && !is_live[world.awaited[i]];

			/* [ipc-11] */
			if (is_exact || is_released)
				assert_int_equal(latch_is_set(&shm->latches[world.slots[i]]), is_released);
			await_at_random(&world, i, is_live);
		}
	}
	for (size_t i = 0; i < WAITERS; i++)
		locks_forget_slot(shm, world.slots[i]);
	for (uint32_t word = 0; word < LOCK_BUCKETS * locks_bitmap_words(&shm->layout); word++)
		assert_int_equal(atomic_load(&shm->lock_waiters->bits[word]), 0);
	fixture_destroy(world.fixture);
}

static void
test_model(void **state)
{
	(void) state;
	for (uint64_t seed = 1; seed <= SEEDS; seed++)
		run_seed(seed);
}

/* ---- limits ---- */

static void
test_full_table(void **state)
{
	Fixture *fixture = fixture_create(8192, -1);
	char key[KEY_BYTES];
	LockEntry entry;
	int64_t revision = 0;

	(void) state;
	fixture_grant(fixture, 1);
	for (uint32_t i = 0; i <= locks_capacity(&fixture->shm->layout); i++)
	{
		snprintf(key, sizeof(key), "%" PRIu32 "/1", i);
		revision = join(fixture, key, 1).revision;
	}
	assert_int_not_equal(locks_find(fixture->shm, revision - 1, &entry), LOCK_NO_INDEX);
	assert_int_equal(locks_find(fixture->shm, revision, &entry), LOCK_NO_INDEX);
	assert_int_equal(atomic_load(&fixture->shm->locks->complete_after), revision);
	fixture_delete(fixture, "0/1", "");
	revision = join(fixture, "again/1", 1).revision;
	assert_int_equal(locks_find(fixture->shm, revision, &entry), 0);
	fixture_destroy(fixture);
}

/* [ipc-2] */
static void
test_garbage_in_bitmaps(void **state)
{
	Fixture *fixture = fixture_create(8192, -1);
	Shm *shm = fixture->shm;

	(void) state;
	atomic_store(&shm->lock_waiters->is_used, 1);
	for (uint32_t word = 0; word < LOCK_BUCKETS * locks_bitmap_words(&shm->layout); word++)
		atomic_store(&shm->lock_waiters->bits[word], UINT64_MAX);
	fixture_restart(fixture);
	assert_false(latch_is_set(&shm->latches[fixture->slot]));
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_key_form),
		cmocka_unit_test(test_model),
		cmocka_unit_test(test_full_table),
		cmocka_unit_test(test_garbage_in_bitmaps),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

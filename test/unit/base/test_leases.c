/*
 * test_leases.c
 *	  The table of leases: against a model, and read while it changes.
 *
 * Also run under the thread sanitizer (make check-tsan).
 *
 * test/unit/base/test_leases.c
 */
#include "rusd.h"

#include <pthread.h>

#include "base/ipc/leases.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/ipc_fixture.h"

#define IDS 3000
#define STEPS 60000
#define CHANGES (UNDER_TSAN ? 20000 : 1000000)
/* Leases that stay while others come and go. */
#define KEPT 500

static LeaseState
make_lease(int64_t id, uint64_t granted_at)
{
	return (LeaseState){.id = id,
						.ttl = id * 3 + 1,
						.granted_at = granted_at,
						.keys = granted_at % 7,
						.key_bytes = granted_at % 7 * 10};
}

/* Checks that the table has exactly the leases of the model, each once. */
static void
compare_all(const Shm *shm, const uint64_t *granted, uint32_t live)
{
	uint32_t found = 0;
	uint64_t keys = 0;
	uint64_t with_keys = 0;

	for (uint32_t place = 0; place < leases_end(shm); place++)
	{
		LeaseState lease;
		Status status = leases_read(shm, place, &lease);

		if (status == RUSD_NOT_FOUND)
			continue;
		assert_int_equal(status, RUSD_OK);
		assert_in_range(lease.id, 0, IDS - 1);
		assert_int_equal(lease.granted_at, granted[lease.id]);
		keys += lease.keys;
		with_keys += lease.keys > 0;
		found++;
	}
	assert_int_equal(found, live);
	assert_int_equal(leases_count(shm), live);
	assert_int_equal(atomic_load(&shm->leases->keys), keys);
	assert_int_equal(atomic_load(&shm->leases->key_bytes), keys * 10);
	assert_int_equal(atomic_load(&shm->leases->with_keys), with_keys);
}

static void
it_has_what_was_put(void **state)
{
	Shm *shm = fixture_shm(1, false);
	uint64_t seed = 7;
	uint64_t *granted = calloc(IDS, sizeof(*granted));
	uint32_t live = 0;

	(void) state;
	for (uint64_t step = 1; step <= STEPS; step++)
	{
		int64_t id = (int64_t) (fixture_random(&seed) % IDS);
		/* The table fills up, and then becomes nearly empty. */
		bool removes = fixture_random(&seed) % 8 < (step % (STEPS / 3) < STEPS / 6 ? 1 : 7);
		LeaseState lease = make_lease(id, step);
		LeaseState seen;
		uint32_t place;

		assert_int_equal(leases_find(shm, id, &place, &seen),
						 granted[id] == 0 ? RUSD_NOT_FOUND : RUSD_OK);
		if (removes)
			leases_remove(shm, id);
		else
			leases_put(shm, &lease);
		live += (uint32_t) !removes - (granted[id] != 0);
		granted[id] = removes ? 0 : step;
		if (!removes)
		{
			assert_int_equal(leases_find(shm, id, &place, &seen), RUSD_OK);
			assert_memory_equal(&seen, &lease, sizeof(lease));
			assert_in_range(place, 0, leases_end(shm) - 1);
		}
		if (step % 1000 == 0)
			compare_all(shm, granted, live);
	}
	leases_clear(shm);
	memset(granted, 0, IDS * sizeof(*granted));
	compare_all(shm, granted, 0);
	assert_int_equal(leases_end(shm), 0);
	free(granted);
	shm_destroy(shm);
}

static void
the_lowest_place_is_used_first(void **state)
{
	Shm *shm = fixture_shm(1, false);
	LeaseState lease;
	uint32_t place;

	(void) state;
	for (int64_t id = 1; id <= 200; id++)
	{
		lease = make_lease(id, 1);
		leases_put(shm, &lease);
	}
	assert_int_equal(leases_end(shm), 200);
	leases_remove(shm, 151);
	leases_remove(shm, 11);
	lease = make_lease(1000, 2);
	leases_put(shm, &lease);
	assert_int_equal(leases_find(shm, 1000, &place, &lease), RUSD_OK);
	assert_int_equal(place, 10);
	for (int64_t id = 100; id <= 200; id++)
		leases_remove(shm, id);
	assert_int_equal(leases_end(shm), 99);
	shm_destroy(shm);
}

/* ---- a reader beside the applier ---- */

static _Atomic bool over;
static const char *_Atomic wrong;

static bool
is_whole(const LeaseState *lease)
{
	LeaseState expected = make_lease(lease->id, lease->granted_at);

	return memcmp(&expected, lease, sizeof(expected)) == 0;
}

static void *
read_table(void *arg)
{
	const Shm *shm = arg;
	uint64_t seed = 3;

	while (!atomic_load_explicit(&over, memory_order_relaxed))
	{
		int64_t id = (int64_t) (fixture_random(&seed) % (4 * KEPT));
		LeaseState lease;
		uint32_t place;
		Status status = leases_find(shm, id, &place, &lease);

		if (status == RUSD_NOT_FOUND && id < KEPT)
			atomic_store(&wrong, "a lease that is there was not found");
		if (status == RUSD_OK && (lease.id != id || !is_whole(&lease)))
			atomic_store(&wrong, "a lease was found that never was");
		place = (uint32_t) (fixture_random(&seed) % (4 * KEPT));
		if (leases_read(shm, place, &lease) == RUSD_OK && !is_whole(&lease))
			atomic_store(&wrong, "half of a change was read");
	}
	return NULL;
}

static void
readers_find_what_stays(void **state)
{
	Shm *shm = fixture_shm(1, false);
	uint64_t seed = 5;
	pthread_t reader;

	(void) state;
	for (int64_t id = 0; id < KEPT; id++)
	{
		LeaseState lease = make_lease(id, 1);

		leases_put(shm, &lease);
	}
	assert_int_equal(pthread_create(&reader, NULL, read_table, shm), 0);
	for (uint64_t change = 1; change <= CHANGES; change++)
	{
		int64_t id = (int64_t) (fixture_random(&seed) % (4 * KEPT));
		LeaseState lease = make_lease(id, change);

		if (id < KEPT || fixture_random(&seed) % 2 == 0)
			leases_put(shm, &lease);
		else
			leases_remove(shm, id);
	}
	atomic_store(&over, true);
	pthread_join(reader, NULL);
	if (atomic_load(&wrong) != NULL)
		fail_msg("%s", atomic_load(&wrong));
	shm_destroy(shm);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(it_has_what_was_put),
		cmocka_unit_test(the_lowest_place_is_used_first),
		cmocka_unit_test(readers_find_what_stays),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

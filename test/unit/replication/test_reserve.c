/*
 * test_reserve.c
 *	  How full a member says that it is, how much history stays, and who may use the reserve.
 *
 * test/unit/replication/test_reserve.c
 */
#include "rusd.h"

#include "../../../src/backend/replication/consensus/reserve.h"
#include "../fixtures/cmocka_all.h"
#include "base/ipc/root.h"

#define SECOND UINT64_C(1000000000)
#define MINUTE (60 * SECOND)
#define QUOTA UINT64_C(1600000)

static void
a_state_ends_with_distance(void **state)
{
	(void) state;
	assert_int_equal(reserve_state(QUOTA, QUOTA - 1, FULL_NOT), FULL_NOT);
	assert_int_equal(reserve_state(QUOTA, QUOTA, FULL_NOT), FULL_SERVES);
	/* A sixteenth must be free before new keys are accepted again. */
	assert_int_equal(reserve_state(QUOTA, QUOTA - 100000, FULL_SERVES), FULL_SERVES);
	assert_int_equal(reserve_state(QUOTA, QUOTA - 100001, FULL_SERVES), FULL_NOT);
	/* The reserve is a quarter. */
	assert_int_equal(reserve_state(QUOTA, 1999999, FULL_SERVES), FULL_SERVES);
	assert_int_equal(reserve_state(QUOTA, 2000000, FULL_SERVES), FULL_STOPS);
	assert_int_equal(reserve_state(QUOTA, 1900000, FULL_STOPS), FULL_STOPS);
	assert_int_equal(reserve_state(QUOTA, 1899999, FULL_STOPS), FULL_SERVES);
	assert_int_equal(reserve_state(UINT64_MAX, UINT64_MAX - 1, FULL_NOT), FULL_NOT);
	/* Whoever says it hears it: at the same size the next state is the same again. */
	for (uint64_t used = 0; used < 2 * QUOTA; used += 1000)
		for (FullState told = FULL_NOT; told < FULL_STATE_END; told++)
		{
			FullState now = reserve_state(QUOTA, used, told);

			assert_int_equal(reserve_state(QUOTA, used, now), now);
			assert_true(reserve_state(QUOTA, used + 1000, told) >= now);
		}
}

/* The revision of a moment is that of its second, so the age of what a compaction would remove is known. */
static void
the_last_minutes_stay(void **state)
{
	Reserve reserve = {.history_ns = 10 * MINUTE};
	uint32_t found = 0;

	(void) state;
	for (uint64_t now = 1; now < 7200; now += 1 + now % 7)
	{
		int64_t oldest = reserve_sample_revision(&reserve, now * SECOND, (int64_t) now);

		found += oldest != 0;
		if (oldest != 0)
			assert_in_range((int64_t) now - oldest, 600, 700);
	}
	assert_in_range(found, 90, 120);
	/* After a restart, one of before is known, and serves until the notes are old enough. */
	reserve = (Reserve){.history_ns = 10 * MINUTE, .old_revision = 7};
	for (uint64_t now = 1; now < 600; now += 60)
		assert_int_equal(reserve_sample_revision(&reserve, now * SECOND, (int64_t) now + 1000), 7);
	assert_int_equal(reserve_sample_revision(&reserve, 601 * SECOND, 2000), 1001);
}

/* A heavy writer.  Its keys are prefix, number and suffix. */
typedef struct Heavy
{
	const char *prefix;
	uint32_t keys;
	const char *suffix;
	ReserveWrite write;
} Heavy;

#define RESERVE (UINT64_C(32) << 20)
#define NODE_LEASES "/registry/leases/kube-node-lease/"

static bool
admit(Reserve *reserve, uint64_t now, ReserveWrite write, const char *key, uint64_t *left)
{
	write.key = (Bytes){(const uint8_t *) key, strlen(key)};
	if (!reserve_admit(reserve, now, &write, *left))
		return false;
	assert_true(*left >= write.bytes);
	*left -= write.bytes;
	return true;
}

/* Each writer differs from the heartbeats of ten nodes in just one respect. */
static void
heartbeats_outlast_a_heavy_writer(void **state)
{
	static const Heavy writers[] = {
		{NODE_LEASES, 3000, "", {.user = 1, .bytes = 600}},
		{NODE_LEASES, 3000, "", {.connection = 1, .bytes = 600}},
		{NODE_LEASES, 3000, "", {.bytes = 100000}},
		{NODE_LEASES, 3000, "", {.bytes = 300}},
		{NODE_LEASES, 1, "", {.bytes = 600}},
		{"/registry/configmaps/", 3000, "/a", {.bytes = 600}},
		{"/sensors/", 3000, "/value", {.bytes = 600}},
		{"/", 100000, "/value", {.bytes = 1200}},
		{"flat", 100000, "", {.connection = 1, .bytes = 600}},
	};
	static Reserve reserve;

	(void) state;
	for (const Heavy *heavy = writers; heavy < writers + lengthof(writers); heavy++)
	{
		uint64_t left = RESERVE;
		uint32_t count = 0;
		char key[64];

		reserve = (Reserve){.history_ns = 10 * MINUTE};
		for (uint64_t now = 0; now < 11 * MINUTE; now += SECOND)
		{
			do
				snprintf(key, sizeof(key), "%s%u%s", heavy->prefix, count++ % heavy->keys,
						 heavy->suffix);
			while (admit(&reserve, now, heavy->write, key, &left));
			snprintf(key, sizeof(key), NODE_LEASES "node%" PRIu64, now / SECOND % 10);
			assert_true(admit(&reserve, now, (ReserveWrite){.bytes = 600}, key, &left));
		}
		/* The writer got a useful share, and locks can still be created. */
		assert_in_range(left, RESERVE / 4, RESERVE / 4 * 3);
	}
}

static void
charges_expire_with_the_history(void **state)
{
	static Reserve reserve = {.history_ns = 10 * MINUTE};
	const ReserveWrite write = {.bytes = 1000000};
	uint64_t left = RESERVE;

	(void) state;
	while (admit(&reserve, 0, write, "a", &left))
		continue;
	assert_false(admit(&reserve, SECOND, write, "a", &left));
	assert_true(admit(&reserve, 10 * MINUTE, write, "a", &left));
	left = write.bytes;
	assert_false(admit(&reserve, 20 * MINUTE, write, "a", &left));
}

static void
what_is_left(void **state)
{
	(void) state;
	assert_int_equal(reserve_left(QUOTA, 0), QUOTA / 4);
	assert_int_equal(reserve_left(QUOTA, QUOTA), QUOTA / 4);
	assert_int_equal(reserve_left(QUOTA, QUOTA + 1), QUOTA / 4 - 1);
	assert_int_equal(reserve_left(QUOTA, 2 * QUOTA), 0);
	/* New keys may not take the last quarter. */
	assert_true(reserve_allows_new_keys(400, 100));
	assert_false(reserve_allows_new_keys(400, 99));
	assert_false(quota_is_near(QUOTA, QUOTA / 8 * 7 - 1));
	assert_true(quota_is_near(QUOTA, QUOTA / 8 * 7));
	assert_false(quota_is_near(UINT64_MAX, UINT64_C(1) << 60));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_state_ends_with_distance),
		cmocka_unit_test(the_last_minutes_stay),
		cmocka_unit_test(heartbeats_outlast_a_heavy_writer),
		cmocka_unit_test(charges_expire_with_the_history),
		cmocka_unit_test(what_is_left),
	};

	return cmocka_run_group_tests_name("reserve", tests, NULL, NULL);
}

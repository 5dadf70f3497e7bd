/*
 * test_reserve.c
 *	  How full a member says that it is, how much history stays, and who may use the reserve.
 *
 * test/unit/test_reserve.c
 */
#include "rusd.h"

#include "../../src/backend/consensus/reserve.h"
#include "cmocka_all.h"

#define SECOND UINT64_C(1000000000)
#define MINUTE (60 * SECOND)
#define QUOTA UINT64_C(1600000)

/* User 0 is nobody who can be told apart. */
static const Taker *
by(uint32_t user, const char *key)
{
	static Taker taker;

	taker = (Taker){.key = {(const uint8_t *) key, strlen(key)}, .user = user, .has_others = true};
	return &taker;
}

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
		int64_t oldest = reserve_note(&reserve, now * SECOND, (int64_t) now);

		found += oldest != 0;
		if (oldest != 0)
			assert_in_range((int64_t) now - oldest, 600, 700);
	}
	assert_in_range(found, 90, 120);
	/* After a restart, one of before is known, and serves until the notes are old enough. */
	reserve = (Reserve){.history_ns = 10 * MINUTE, .old_revision = 7};
	for (uint64_t now = 1; now < 600; now += 60)
		assert_int_equal(reserve_note(&reserve, now * SECOND, (int64_t) now + 1000), 7);
	assert_int_equal(reserve_note(&reserve, 601 * SECOND, 2000), 1001);
}

/* One directory writes without end.  The others go on with what they write. */
static void
nobody_uses_up_the_reserve(void **state)
{
	static Reserve reserve;
	uint64_t left = 128 << 20;
	uint64_t greedy = 0;

	(void) state;
	reserve = (Reserve){.history_ns = 10 * MINUTE};
	for (uint64_t now = MINUTE; now < 11 * MINUTE; now += SECOND / 10)
	{
		while (reserve_ration(&reserve, now, by(0, "/configmaps/bad/a"), 100000, left - greedy))
			greedy += 100000;
		assert_true(reserve_ration(&reserve, now, by(0, "/leases/nodes/1"), 500, left - greedy));
		assert_true(reserve_ration(&reserve, now, by(0, "leader"), 500, left - greedy));
	}
	/* In the time after which history may go, more than half of the reserve is left. */
	assert_in_range(greedy, left / 8, left / 2);
	/* All keys of a directory share a ration. */
	assert_false(
		reserve_ration(&reserve, 11 * MINUTE, by(0, "/configmaps/bad/b"), 100000, left - greedy));
	assert_true(
		reserve_ration(&reserve, 11 * MINUTE, by(0, "/configmaps/good/b"), 100000, left - greedy));
	/* It comes back with time, and a long entry fits then, too. */
	assert_true(reserve_ration(&reserve, 21 * MINUTE, by(0, "/configmaps/bad/b"), left, left));
	assert_false(reserve_ration(&reserve, 21 * MINUTE, by(0, "/configmaps/bad/b"), 1, left));
}

/* One user writes without end into ever new directories. */
static void
no_user_does_either(void **state)
{
	static Reserve reserve;
	uint64_t left = 128 << 20;
	uint64_t greedy = 0;
	Taker alone;

	(void) state;
	reserve = (Reserve){.history_ns = 10 * MINUTE};
	for (int i = 0; i < 10000; i++)
	{
		char key[32];

		snprintf(key, sizeof(key), "/tenants/a/%d/state", i);
		if (reserve_ration(&reserve, MINUTE, by(1, key), 100000, left - greedy))
			greedy += 100000;
		assert_true(
			reserve_ration(&reserve, MINUTE, by(2, "/tenants/b/leader"), 500, left - greedy));
	}
	assert_in_range(greedy, left / 4, left / 2);
	/* Nobody needs the rest while others write nothing. */
	alone = *by(1, "/tenants/a/1/state");
	alone.has_others = false;
	assert_true(reserve_ration(&reserve, MINUTE, &alone, 100000, left - greedy));
}

static void
what_is_left(void **state)
{
	(void) state;
	assert_int_equal(reserve_left(QUOTA, 0), QUOTA / 4);
	assert_int_equal(reserve_left(QUOTA, QUOTA), QUOTA / 4);
	assert_int_equal(reserve_left(QUOTA, QUOTA + 1), QUOTA / 4 - 1);
	assert_int_equal(reserve_left(QUOTA, 2 * QUOTA), 0);
	/* New keys may take a quarter of it. */
	assert_true(reserve_takes_new(400, 300));
	assert_false(reserve_takes_new(400, 299));
	assert_false(reserve_is_near(QUOTA, QUOTA / 8 * 7 - 1));
	assert_true(reserve_is_near(QUOTA, QUOTA / 8 * 7));
	assert_false(reserve_is_near(UINT64_MAX, UINT64_C(1) << 60));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_state_ends_with_distance),
		cmocka_unit_test(the_last_minutes_stay),
		cmocka_unit_test(nobody_uses_up_the_reserve),
		cmocka_unit_test(no_user_does_either),
		cmocka_unit_test(what_is_left),
	};

	return cmocka_run_group_tests_name("reserve", tests, NULL, NULL);
}

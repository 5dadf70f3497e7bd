/*
 * test_tokens.c
 *	  The table of simple tokens: found, idle, full, whatever backends write into it, and read while it changes.
 *
 * Also run under the thread sanitizer (make check-tsan).
 *
 * test/unit/base/test_tokens.c
 */
#include "rusd.h"

#include <pthread.h>

#include "../fixtures/cmocka_all.h"
#include "../fixtures/ipc_fixture.h"
#include "base/ipc/tokens.h"

#define TTL 6400
#define CHANGES (UNDER_TSAN ? 2000 : 20000)

/* Makes a token.  Half of all tokens fall into few chains of the table. */
static TokenState
token_of(uint64_t number)
{
	TokenState token = {.index = number + 1, .user = number % 7};
	uint32_t head = number % 2 == 0 ? (uint32_t) (number % 64) : (uint32_t) (number * 2654435761);

	memcpy(token.digest, &head, sizeof(head));
	memcpy(token.digest + 8, &number, sizeof(number));
	return token;
}

static Status
use(Shm *shm, uint64_t number, uint64_t now)
{
	TokenState expected = token_of(number);
	TokenState token;
	Status status = tokens_use(shm, expected.digest, now, TTL, &token);

	if (status == RUSD_OK)
		assert_memory_equal(&token, &expected, sizeof(token));
	return status;
}

static void
put(Shm *shm, uint64_t number, uint64_t now)
{
	TokenState token = token_of(number);

	tokens_put(shm, &token, now);
}

/* AUTH-33 */
static void
a_token_lives_by_its_uses(void **state)
{
	Shm *shm = *state;
	uint64_t now = 1000;

	assert_int_equal(use(shm, 1, now), RUSD_NOT_FOUND);
	put(shm, 1, now);
	put(shm, 2, now);
	for (int i = 0; i < 10; i++)
	{
		now += TTL;
		assert_int_equal(use(shm, 1, now), RUSD_OK);
		/* so soon after the last use this one is not written down */
		assert_int_equal(use(shm, 1, now + 1), RUSD_OK);
		/* Another process has looked at the clock a moment earlier. */
		assert_int_equal(use(shm, 1, now - 1), RUSD_OK);
	}
	assert_int_equal(use(shm, 2, now), RUSD_NOT_FOUND);
	assert_int_equal(use(shm, 1, now + 2 * TTL), RUSD_NOT_FOUND);
}

/*
 * A plain list tells which tokens must be there: all but those that were unused for the longest
 * time.
 */
static void
the_longest_unused_goes(void **state)
{
	Shm *shm = *state;
	uint64_t now = UINT64_C(1) << 40;
	uint64_t old = shm->tokens->count;

	for (uint64_t i = 0; i < TOKENS_MAX; i++)
		put(shm, 100 + i, now + i / 1000);
	now += TTL / 2;
	for (uint64_t i = 0; i < 50; i++)
		assert_int_equal(use(shm, 100 + i, now), RUSD_OK);
	for (uint64_t i = 0; i < 100; i++)
		put(shm, 100000 + i, now);
	for (uint64_t i = 0; i < TOKENS_MAX; i++)
	{
		bool gone = i >= 50 && i < 150;

		assert_int_equal(use(shm, 100 + i, now), gone ? RUSD_NOT_FOUND : RUSD_OK);
	}
	for (uint64_t i = 0; i < 100; i++)
		assert_int_equal(use(shm, 100000 + i, now), RUSD_OK);
	assert_true(old < 10);
}

/* A backend that an attacker controls can end tokens or keep them alive, but nothing else. */
static void
any_times_may_stand_there(void **state)
{
	Shm *shm = *state;
	uint64_t now = UINT64_C(1) << 41;

	for (uint32_t place = 0; place < TOKENS_MAX; place++)
		atomic_store(&shm->token_uses->used_ns[place], place % 2 == 0 ? UINT64_MAX : 0);
	for (uint64_t i = 0; i < 100; i++)
	{
		put(shm, 200000 + i, now);
		assert_int_equal(use(shm, 200000 + i, now), RUSD_OK);
	}
	for (uint32_t place = 0; place < TOKENS_MAX; place++)
		atomic_store(&shm->token_uses->used_ns[place], UINT64_MAX);
	put(shm, 300000, now);
	assert_int_equal(use(shm, 300000, now), RUSD_OK);
}

typedef struct Reader
{
	Shm *shm;
	_Atomic bool stop;
	uint64_t wrong;
} Reader;

/*
 * Reads tokens that are used all the time.  They must stay, while others come and go in the same
 * chains.
 */
static void *
read_on(void *arg)
{
	Reader *reader = arg;

	while (!atomic_load(&reader->stop))
	{
		for (uint64_t i = 0; i < 64; i++)
		{
			TokenState expected = token_of(400000 + i);
			TokenState token;

			if (tokens_use(reader->shm, expected.digest, UINT64_MAX / 2, TTL, &token) != RUSD_OK ||
				memcmp(&token, &expected, sizeof(token)) != 0)
				reader->wrong++;
		}
	}
	return NULL;
}

static void
readers_meet_changes(void **state)
{
	Reader reader = {.shm = *state};
	pthread_t thread;

	for (uint64_t i = 0; i < 64; i++)
		put(reader.shm, 400000 + i, UINT64_MAX / 2);
	assert_int_equal(pthread_create(&thread, NULL, read_on, &reader), 0);
	for (uint64_t i = 0; i < CHANGES; i++)
		put(reader.shm, 500000 + i, i);
	atomic_store(&reader.stop, true);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_int_equal(reader.wrong, 0);
}

static int
set_up(void **state)
{
	*state = fixture_shm(1, false);
	return 0;
}

static int
tear_down(void **state)
{
	shm_destroy(*state);
	return 0;
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_token_lives_by_its_uses),
		cmocka_unit_test(the_longest_unused_goes),
		cmocka_unit_test(readers_meet_changes),
		cmocka_unit_test(any_times_may_stand_there),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}

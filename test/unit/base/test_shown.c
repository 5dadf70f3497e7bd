/*
 * test_shown.c
 *	  What a backend shows of its client: never half of one request and half of another; nonsense does no harm.
 *
 * Also run under the thread sanitizer (make check-tsan).
 *
 * test/unit/base/test_shown.c
 */
#include "rusd.h"

#include <pthread.h>
#include <sched.h>

#include "base/ipc/published.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/ipc_fixture.h"

#define WRITES (UNDER_TSAN ? 20000 : 2000000)

static PublishedCall place;
static PublishedClient client;
static _Atomic bool is_over;
static _Atomic bool has_failed;
static _Atomic uint64_t last_read; /* the number of a request */

/* Fills all that is shown of request n, so that each part follows from n. */
static void
show_request(uint64_t n)
{
	uint8_t key[PUBLISHED_KEY_BYTES];
	size_t length = n % (sizeof(key) + 1);

	memset(key, (int) (n & 0xff), sizeof(key));
	published_call_begin(&place, n, n * 3, (uint32_t) n * 5);
	if (length > 0)
		published_call_set_key(&place, key, length, SCOPE_PREFIX);
}

static bool
is_whole(const CallDetails *facts)
{
	uint64_t n = facts->number;

	if (facts->begun_ns != n * 3 || facts->method != (uint32_t) n * 5)
		return false;
	/* The key comes after the rest. */
	if (facts->key_length == 0)
		return true;
	if (facts->key_length != n % (PUBLISHED_KEY_BYTES + 1) || facts->scope != SCOPE_PREFIX)
		return false;
	for (uint32_t i = 0; i < facts->key_length; i++)
		if (facts->key[i] != (n & 0xff))
			return false;
	return true;
}

static void *
read_calls(void *arg)
{
	CallDetails facts;

	while (!atomic_load(&is_over))
		if (published_call_read(&place, &facts))
		{
			if (!is_whole(&facts))
				atomic_store(&has_failed, true);
			atomic_store(&last_read, facts.number);
		}
	return arg;
}

static void
no_request_is_torn(void **state)
{
	pthread_t reader;

	(void) state;
	assert_int_equal(pthread_create(&reader, NULL, read_calls, NULL), 0);
	for (uint64_t n = 1; n <= WRITES; n++)
	{
		show_request(n);
		published_call_end(&place);
	}
	/* The last request stays until the reader has seen it, or has failed. */
	show_request(WRITES + 1);
	while (atomic_load(&last_read) != WRITES + 1 && !atomic_load(&has_failed))
		sched_yield();
	atomic_store(&is_over, true);
	assert_int_equal(pthread_join(reader, NULL), 0);
	assert_false(atomic_load(&has_failed));
}

static void
a_key_is_shown_to_its_end(void **state)
{
	CallDetails facts;
	uint8_t key[PUBLISHED_KEY_BYTES + 10];

	(void) state;
	memset(key, 'k', sizeof(key));
	published_call_begin(&place, 7, 1, 2);
	assert_true(published_call_read(&place, &facts));
	assert_int_equal(facts.key_length, 0);
	published_call_set_key(&place, key, sizeof(key), SCOPE_RANGE);
	assert_true(published_call_read(&place, &facts));
	assert_int_equal(facts.key_length, sizeof(key));
	assert_int_equal(facts.scope, SCOPE_RANGE);
	assert_memory_equal(facts.key, key, PUBLISHED_KEY_BYTES);
	published_call_end(&place);
	assert_false(published_call_read(&place, &facts));
}

/* A backend died between two words, or never stops changing them: a reader gives up. */
static void
half_a_client_is_none(void **state)
{
	ClientDetails facts = {.address = "127.0.0.1:4711", .agent = "program", .user = "somebody"};

	(void) state;
	published_client_write(&client, &facts);
	memset(&facts, 0xff, sizeof(facts));
	assert_true(published_client_read(&client, &facts));
	assert_string_equal(facts.address, "127.0.0.1:4711");
	assert_string_equal(facts.user, "somebody");
	atomic_fetch_add(&client.change_count, 1);
	assert_false(published_client_read(&client, &facts));
	assert_string_equal(facts.address, "");
	assert_string_equal(facts.user, "");
}

/* Whatever a hostile backend writes, texts end and lengths fit. */
static void
nonsense_stays_within_bounds(void **state)
{
	ClientDetails facts;
	CallDetails call;

	(void) state;
	memset(&client, 0xfe, sizeof(client));
	assert_true(published_client_read(&client, &facts));
	assert_int_equal(strnlen(facts.address, sizeof(facts.address)), sizeof(facts.address) - 1);
	assert_int_equal(strnlen(facts.protocol, sizeof(facts.protocol)), sizeof(facts.protocol) - 1);
	assert_int_equal(strnlen(facts.agent, sizeof(facts.agent)), sizeof(facts.agent) - 1);
	assert_int_equal(strnlen(facts.user, sizeof(facts.user)), sizeof(facts.user) - 1);
	memset(&place, 0xff, sizeof(place));
	assert_true(published_call_read(&place, &call));
	assert_int_equal(call.scope, SCOPE_RANGE);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_request_is_torn),
		cmocka_unit_test(a_key_is_shown_to_its_end),
		cmocka_unit_test(half_a_client_is_none),
		cmocka_unit_test(nonsense_stays_within_bounds),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

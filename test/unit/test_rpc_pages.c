/*
 * test_rpc_pages.c
 *	  Gets whose pages have to be read from the disk.  The test plays the pager.
 *
 * test/unit/test_rpc_pages.c
 */
#include "rusd.h"

#include "activity/metrics.h"

#include "rpc_fixture.h"

#include "cmocka_all.h"

#define KEYS 400
#define OLD_LENGTH 1000

static uint32_t waits;
static PageState state_read; /* what the pager makes of a page */

static void
change_state(uint64_t number, uint32_t from, PageState to)
{
	(void) atomic_compare_exchange_strong(&page_meta_of(fixture->shm, number)->state, &from, to);
}

static void
change_all(PageState from, PageState to)
{
	for (uint64_t page = 0; page < fixture->shm->layout.frame_count; page++)
	{
		change_state(page, from, to);
		change_state(PAGE_HALF + 2 * page, from, to);
		change_state(PAGE_HALF + 2 * page + 1, from, to);
	}
}

static Status
read_named_pages(PageAccess *access)
{
	const BackendArea *area = access->area;

	waits++;
	change_state(area->page_wanted - 1, PAGE_ABSENT, state_read);
	for (uint32_t i = 0; i < PAGES_NEXT && area->pages_next[i] != 0; i++)
		change_state(area->pages_next[i] - 1, PAGE_ABSENT, state_read);
	return RUSD_OK;
}

static const char *
key_of(size_t number)
{
	static char key[16];

	(void) snprintf(key, sizeof(key), "k%04zu", number);
	return key;
}

/* Puts each key twice.  The value of key n then has length + n bytes.  No page stays in memory. */
static void
begin_cold(size_t length)
{
	for (size_t i = 0; i < 2 * KEYS; i++)
		put_now(key_of(i % KEYS), (i < KEYS ? OLD_LENGTH : length) + i % KEYS);
	change_all(PAGE_RESIDENT, PAGE_ABSENT);
	fixture->reader.wait = read_named_pages;
	state_read = PAGE_RESIDENT;
	waits = 0;
}

static Client *
begin_get(size_t number, int64_t revision)
{
	Etcdserverpb__RangeRequest get = ETCDSERVERPB__RANGE_REQUEST__INIT;

	get.key = data_of(bytes_of(key_of(number)));
	get.revision = revision;
	return call_begin("/etcdserverpb.KV/Range", &get);
}

static void
expect_length(Client *get, size_t length)
{
	Etcdserverpb__RangeResponse *response;

	serve_until(get);
	response = range_response(get);
	assert_int_equal(response->n_kvs, 1);
	assert_int_equal(response->kvs[0]->value.len, length);
	etcdserverpb__range_response__free_unpacked(response, NULL);
	call_end(get);
}

/* Asks for more keys than the pager hears of at once, and each has a leaf of its own. */
static void
expect_few_waits(int64_t revision, size_t length)
{
	Client *gets[KEYS / 8];

	for (size_t i = 0; i < lengthof(gets); i++)
		gets[i] = begin_get(8 * i, revision);
	for (size_t i = 0; i < lengthof(gets); i++)
		expect_length(gets[i], length + 8 * i);
	assert_in_range(waits, 2, lengthof(gets) / 4);
	assert_int_equal(rpc->area->counters[COUNTER_RANGES], lengthof(gets));
}

static void
gets_fetch_their_leaves_together(void **state)
{
	(void) state;
	begin_cold(1200);
	expect_few_waits(0, 1200);
}

static void
gets_fetch_the_history_together(void **state)
{
	(void) state;
	begin_cold(1200);
	expect_few_waits(1 + KEYS, OLD_LENGTH);
}

static void
gets_fetch_pods_together(void **state)
{
	(void) state;
	begin_cold(4280);
	expect_few_waits(0, 4280);
}

static void
a_get_ends_although_its_pages_leave_again(void **state)
{
	Client *get;

	(void) state;
	begin_cold(1200);
	get = begin_get(0, 0);
	for (int i = 0; i < 100 && !get->answered; i++)
	{
		change_all(PAGE_RESIDENT, PAGE_ABSENT);
		turn();
	}
	assert_true(get->answered);
	expect_length(get, 1200);
}

static void
a_damaged_leaf_fails_only_its_get(void **state)
{
	Client *failing, *other;

	(void) state;
	begin_cold(1200);
	expect_length(begin_get(0, 0), 1200);
	state_read = PAGE_BROKEN;
	failing = begin_get(100, 0);
	other = begin_get(0, 0);
	assert_true(other->answered && !failing->answered);
	expect_length(other, 1200);
	serve_until(failing);
	expect_failure(failing, RUSD_DAMAGED);
}

static void
the_client_goes_before_the_page_comes(void **state)
{
	(void) state;
	begin_cold(1200);
	call_end(begin_get(0, 0));
	turn();
	assert_int_equal(rpc->area->counters[COUNTER_RANGES], 0);
	expect_length(begin_get(1, 0), 1201);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(gets_fetch_their_leaves_together),  TEST(gets_fetch_the_history_together),
		TEST(gets_fetch_pods_together),          TEST(a_get_ends_although_its_pages_leave_again),
		TEST(a_damaged_leaf_fails_only_its_get), TEST(the_client_goes_before_the_page_comes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_rpc_pages.c
 *	  Gets whose pages have to be read from the disk.  The test plays the pager.
 *
 * test/unit/api/test_rpc_pages.c
 */
#include "rusd.h"

#include "base/activity/metrics.h"

#include "../fixtures/rpc_fixture.h"

#include "../fixtures/cmocka_all.h"

#define KEYS 400
#define GETS (KEYS / 8)
#define OLD_LENGTH 1000

static uint32_t waits;
static uint64_t damaged;    /* a page; UINT64_MAX: none */
static uint32_t read_ahead; /* how many of the named pages the pager reads with the wanted one */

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
	change_state(area->page_wanted - 1, PAGE_ABSENT,
				 area->page_wanted - 1 == damaged ? PAGE_BROKEN : PAGE_RESIDENT);
	/* Damage is reported only to whoever wants that very page. */
	for (uint32_t i = 0; i < read_ahead && area->pages_next[i] != 0; i++)
		if (area->pages_next[i] - 1 != damaged)
			change_state(area->pages_next[i] - 1, PAGE_ABSENT, PAGE_RESIDENT);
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
	damaged = UINT64_MAX;
	read_ahead = PAGES_NEXT;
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
get_many(int64_t revision, size_t length)
{
	Client *gets[GETS];

	for (size_t i = 0; i < lengthof(gets); i++)
		gets[i] = begin_get(8 * i, revision);
	for (size_t i = 0; i < lengthof(gets); i++)
		expect_length(gets[i], length + 8 * i);
	assert_int_equal(rpc->area->counters[COUNTER_RANGES], lengthof(gets));
}

static void
gets_fetch_their_leaves_together(void **state)
{
	(void) state;
	begin_cold(1200);
	get_many(0, 1200);
	assert_in_range(waits, 2, GETS / 4);
}

static void
gets_fetch_the_history_together(void **state)
{
	(void) state;
	begin_cold(1200);
	get_many(1 + KEYS, OLD_LENGTH);
	assert_in_range(waits, 2, GETS / 4);
}

static void
gets_fetch_pods_together(void **state)
{
	(void) state;
	begin_cold(4280);
	get_many(0, 4280);
	assert_in_range(waits, 2, GETS / 4);
}

static void
the_pager_may_bring_one_page_at_a_time(void **state)
{
	(void) state;
	begin_cold(1200);
	read_ahead = 0;
	get_many(0, 1200);
}

static void
values_of_several_pages_arrive(void **state)
{
	(void) state;
	begin_cold(PAGE_BYTES + 1000);
	get_many(0, PAGE_BYTES + 1000);
}

static void
a_slow_disk_is_no_timeout(void **state)
{
	Client *get;

	(void) state;
	begin_cold(1200);
	get = begin_get(0, 0);
	later(60 * SECOND);
	assert_false(get->answered);
	expect_length(get, 1200);
}

static void
a_follower_needs_one_read_index(void **state)
{
	Client *get;

	(void) state;
	begin_cold(1200);
	control.reads_are_local = 0;
	set_control();
	get = begin_get(0, 0);
	pass();
	assert_true(answer_read_index(RUSD_OK, 0));
	for (int i = 0; i < 100 && !get->answered; i++)
	{
		pass();
		assert_false(answer_read_index(RUSD_OK, 0));
	}
	assert_true(get->answered);
	expect_length(get, 1200);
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
	Client *before, *failing, *after, *warm;

	(void) state;
	begin_cold(1200);
	expect_length(begin_get(0, 0), 1200);
	before = begin_get(50, 0);
	failing = begin_get(100, 0);
	after = begin_get(150, 0);
	warm = begin_get(0, 0);
	assert_true(warm->answered && rpc->missed.count == 3);
	damaged = rpc->missed.numbers[1];
	expect_length(warm, 1200);
	expect_length(before, 1250);
	expect_length(after, 1350);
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
	assert_int_equal(waits, 0);
	assert_int_equal(rpc->area->counters[COUNTER_RANGES], 0);
	expect_length(begin_get(1, 0), 1201);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(gets_fetch_their_leaves_together),
		TEST(gets_fetch_the_history_together),
		TEST(gets_fetch_pods_together),
		TEST(a_get_ends_although_its_pages_leave_again),
		TEST(a_damaged_leaf_fails_only_its_get),
		TEST(the_client_goes_before_the_page_comes),
		TEST(the_pager_may_bring_one_page_at_a_time),
		TEST(values_of_several_pages_arrive),
		TEST(a_slow_disk_is_no_timeout),
		TEST(a_follower_needs_one_read_index),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_rpc_memory.c
 *	  Reads wait for request memory [rpc-30].
 *
 * test/unit/api/test_rpc_memory.c
 */
#include "rusd.h"

#include "../fixtures/rpc_fixture.h"

#include "../fixtures/cmocka_all.h"

#define BURST 500
#define VALUE_BYTES 12000
/* Unsent responses may take 1/32 of this. */
#define MEMORY_BYTES (8 << 20)

static int
setup_keys(void **state)
{
	(void) setup(state);
	fixture->shm->layout.backend_memory = MEMORY_BYTES;
	put_now("large", VALUE_BYTES);
	put_now("small", 10);
	return 0;
}

static Client *
begin_txn(void)
{
	Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
	Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT, *ops[] = {&op};
	Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;

	range.key = data_of(bytes_of("large"));
	op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
	op.request_range = &range;
	txn.n_success = 1;
	txn.success = ops;
	return call_begin_until("/etcdserverpb.KV/Txn", &txn, now_ns + 1000 * SECOND);
}

/* Gets, lists and transactions in turn. */
static Client *
begin_read(uint32_t number)
{
	return number % 3 == 2 ? begin_txn() : begin_range("large", number % 3 == 0 ? "" : "m", false);
}

static void
a_burst_is_served_as_fast_as_it_is_sent(void **state)
{
	static Client *reads[BURST];
	Client *small;

	(void) state;
	for (uint32_t i = 0; i < BURST; i++)
		reads[i] = begin_read(i);
	small = begin_range("small", "", false);
	assert_true(small->answered);
	call_end(small);
	/* A slow client is no reason to fail its calls, or to poll. */
	later(2 * rpc->request_limit_ns);
	assert_true(front_next_due(rpc) > now_ns + SECOND);
	for (uint32_t i = 0; i < BURST; i++)
	{
		uint32_t ahead = i + MEMORY_BYTES / 32 / VALUE_BYTES + 1;

		assert_true(reads[i]->answered && reads[i]->code == 0);
		assert_true(reads[i]->reply.length > VALUE_BYTES);
		assert_true(ahead >= BURST || !reads[ahead]->answered);
		call_end(reads[i]);
		turn();
	}
	assert_int_equal(rpc->unsent_bytes, 0);
	assert_int_equal(rpc->limiters[LIMITER_READS].running, 0);
	assert_int_equal(rpc->limiters[LIMITER_WRITES].running, 0);
}

static void
waiting_reads_can_be_cancelled(void **state)
{
	static Client *reads[BURST];

	(void) state;
	for (uint32_t i = 0; i < BURST; i++)
		reads[i] = begin_read(i);
	assert_false(reads[BURST - 1]->answered);
	for (uint32_t i = BURST; i > 0; i--)
		call_end(reads[i - 1]);
	assert_int_equal(rpc->unsent_bytes, 0);
	assert_null(rpc->lists[LIST_EXCESS_READS].first);
}

static Client *
begin_sorted_list(void)
{
	Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;

	range.key = data_of(bytes_of("a"));
	range.range_end = data_of(bytes_of("z"));
	range.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
	range.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD;
	return call_begin("/etcdserverpb.KV/Range", &range);
}

static void
a_list_waits_for_memory_that_others_hold(void **state)
{
	Client *list;

	(void) state;
	budget.limit = budget.taken + 1024 * 1024;
	list = begin_sorted_list();
	later(9 * SECOND);
	assert_false(list->answered);
	assert_true(front_next_due(rpc) <= now_ns + RETRY_NS);
	budget.limit = SIZE_MAX;
	later(RETRY_NS);
	assert_true(list->answered && list->code == 0);
	call_end(list);

	budget.limit = budget.taken + 1024 * 1024;
	list = begin_sorted_list();
	later(10 * SECOND);
	expect_failure(list, RUSD_MEMORY_EXCEEDED);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_burst_is_served_as_fast_as_it_is_sent, setup_keys,
										teardown),
		cmocka_unit_test_setup_teardown(waiting_reads_can_be_cancelled, setup_keys, teardown),
		cmocka_unit_test_setup_teardown(a_list_waits_for_memory_that_others_hold, setup_keys,
										teardown)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

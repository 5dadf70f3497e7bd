/*
 * test_tracing.c
 *	  The trace ring with concurrent, dead and late writers; sampling rates; full batches.
 *
 * test/unit/monitoring/test_tracing.c
 */
#include "rusd.h"

#include <pthread.h>

#include "monitoring/tracing/otlp.h"

#include "../fixtures/cmocka_all.h"

#define WRITERS 3
#define RECORDS 20000

static TraceRing ring;
static _Atomic int started, finished;

static void
put(int64_t writer, int64_t number)
{
	trace_ring_put(&ring, &(TraceRecord){.operation = TRACE_PUT, .numbers = {writer, number}});
}

static void *
write_records(void *arg)
{
	int writer = started++;

	for (int i = 1; i <= RECORDS; i++)
		put(writer, i);
	finished++;
	return arg;
}

static void
records_arrive_in_order_or_are_counted(void **state)
{
	pthread_t threads[WRITERS];
	int64_t latest[WRITERS] = {0};
	uint64_t taken = 0;
	TraceRecord record;

	(void) state;
	memset(&ring, 0, sizeof(ring));
	for (int i = 0; i < WRITERS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, write_records, NULL), 0);
	while (finished < WRITERS || ring.tail != ring.head)
		for (; trace_ring_take(&ring, 0, &record); taken++)
		{
			assert_true(record.numbers[1] > latest[record.numbers[0]]);
			latest[record.numbers[0]] = record.numbers[1];
		}
	for (int i = 0; i < WRITERS; i++)
		pthread_join(threads[i], NULL);
	assert_true(taken == ring.head && taken >= TRACE_RING_RECORDS);
	assert_int_equal(taken + ring.spans_dropped, WRITERS * RECORDS);
}

/* [tracing-1] */
static void
dead_and_late_writers_cost_one_record(void **state)
{
	TraceRecord record;

	(void) state;
	memset(&ring, 0, sizeof(ring));
	ring.head++;
	put(0, 1);
	put(0, 2);
	ring.cells[1].record.keys[1].length = 1;
	assert_false(trace_ring_take(&ring, 0, &record));
	assert_int_equal(ring.spans_dropped, 0);
	assert_true(trace_ring_take(&ring, 1, &record));
	assert_int_equal(record.numbers[1], 2);
	assert_int_equal(ring.spans_dropped, 2);
}

static int
sampled_of(int calls, int64_t rate)
{
	TraceContext context;
	int sampled = 0;

	for (int i = 0; i < calls; i++)
		sampled += trace_sample((Bytes){NULL, 0}, rate, &context);
	return sampled;
}

static void
calls_are_sampled_per_million(void **state)
{
	(void) state;
	assert_int_equal(sampled_of(1000, 0) + sampled_of(1000, -1), 0);
	assert_int_equal(sampled_of(1000, TRACE_RATE_MAX), 1000);
	/* Ten standard deviations. */
	assert_in_range(sampled_of(100000, TRACE_RATE_MAX / 10), 9050, 10950);
}

static void
the_largest_records_fit(void **state)
{
	static OtlpBatch batch;
	TraceRecord record = {.context = {{1, 2}, 3, 4}, .method = "a/b", .operation = TRACE_TXN};
	char name[1000] = "";

	(void) state;
	memset(record.keys, 0xff, sizeof(record.keys));
	memset(name, 0xff, sizeof(name) - 1);
	otlp_begin(&batch, 0);
	while (!otlp_is_full(&batch))
		assert_true(otlp_add(&batch, &record));
	assert_in_range(otlp_finish(&batch, name, name).length, OTLP_SCOPE_BYTES - OTLP_HEADROOM,
					sizeof(batch.request));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(records_arrive_in_order_or_are_counted),
		cmocka_unit_test(dead_and_late_writers_cost_one_record),
		cmocka_unit_test(calls_are_sampled_per_million),
		cmocka_unit_test(the_largest_records_fit),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

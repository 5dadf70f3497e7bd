/*
 * test_rpc_limiter.c
 *	  Goodput when writes arrive faster than they are applied, on a simulated clock [rpc-27].
 *
 * test/unit/api/test_rpc_limiter.c
 */
#include "rusd.h"

#include "../fixtures/rpc_fixture.h"
#include "base/ipc/ring.h"

#include "../fixtures/cmocka_all.h"

#define MS (SECOND / 1000)
/* The applier takes this long per put, and clients wait for 1 s. */
#define SERVICE_NS (20 * MS)
#define SERVICES_PER_SECOND 50
#define WAITING_MAX 1024

static Client *waiting[WAITING_MAX];
static uint32_t waiting_count;

static Client *
put_until(uint64_t deadline_ns)
{
	Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;

	put.key = data_of(bytes_of("key"));
	return call_begin_until("/etcdserverpb.KV/Put", &put, deadline_ns);
}

/* Ends the calls that are answered or have expired.  Returns how many have succeeded in time. */
static uint32_t
end_calls(void)
{
	uint32_t good = 0, kept = 0;

	for (uint32_t i = 0; i < waiting_count; i++)
	{
		Client *client = waiting[i];
		bool is_late = now_ns >= client->call.deadline_ns;

		good += client->answered && client->code == 0 && !is_late;
		if (client->answered || is_late)
			call_end(client);
		else
			waiting[kept++] = client;
	}
	waiting_count = kept;
	return good;
}

/* Offers a multiple of the capacity.  Returns the number of puts that succeeded. */
static uint32_t
offer(uint32_t multiple, uint32_t seconds)
{
	uint32_t good = 0;

	for (uint32_t step = 0; step < seconds * SERVICES_PER_SECOND; step++)
	{
		uint64_t payload[PROPOSAL_PIECE_MAX / sizeof(uint64_t) + 1];
		ProposalPiece piece;

		for (uint32_t i = 0; i < multiple; i++)
		{
			assert_true(waiting_count < WAITING_MAX);
			waiting[waiting_count++] = put_until(now_ns + SECOND);
		}
		if (proposal_take(fixture->shm, fixture->slot, &piece, (uint8_t *) payload) == RUSD_OK)
			rpc_apply(&piece, (const uint8_t *) payload);
		later(SERVICE_NS);
		good += end_calls();
		turn();
	}
	return good;
}

static void
drain(void)
{
	later(SECOND);
	(void) end_calls();
	(void) serve();
	turn();
}

static void
goodput_survives_overload(void **state)
{
	(void) state;
	assert_int_equal(offer(1, 2), 2 * SERVICES_PER_SECOND);
	assert_int_equal(rpc->limiters[LIMITER_WRITES].limit, 0);
	(void) offer(3, 4);
	assert_true(offer(3, 4) >= 4 * SERVICES_PER_SECOND * 9 / 10);
	assert_true(offer(10, 4) >= 4 * SERVICES_PER_SECOND * 9 / 10);
	drain();
	assert_int_equal(offer(1, 2), 2 * SERVICES_PER_SECOND);
}

static void
stalled_writes_block_nothing_for_long(void **state)
{
	Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
	const Limiter *writes = &rpc->limiters[LIMITER_WRITES];
	Client *get, *put;
	uint32_t running;

	(void) state;
	(void) offer(3, 4);
	later(SECOND);
	(void) end_calls();
	while (limiter_due(rpc, writes) <= now_ns)
		waiting[waiting_count++] = put_until(now_ns + SECOND);
	running = writes->running;
	put = put_until(now_ns + 5 * SECOND);
	assert_int_equal(writes->running, running);

	range.key = data_of(bytes_of("key"));
	range.serializable = true;
	get = call_begin_until("/etcdserverpb.KV/Range", &range, now_ns + SECOND);
	assert_true(get->answered && get->code == 0);
	call_end(get);

	assert_true(front_next_due(rpc) <= now_ns + SECOND / 2);
	later(SECOND / 2);
	assert_int_equal(writes->running, running + 1);
	serve_until(put);
	assert_int_equal(put->code, 0);
	call_end(put);
	drain();
}

int
main(void)
{
	const struct CMUnitTest tests[] = {TEST(goodput_survives_overload),
									   TEST(stalled_writes_block_nothing_for_long)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_session_memory.c
 *	  The share of --backend-memory: claims of several backends at once.
 *
 * test/unit/api/test_session_memory.c
 */
#include "rusd.h"

#include <pthread.h>

#include "api/session/memory.h"
#include "base/ipc/latch.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"

#include "../fixtures/cmocka_all.h"

#define MIB (1024 * 1024)
#define BACKENDS 8
#define THREADS 4
#define SLOTS (PROC_ESSENTIAL_COUNT + BACKENDS)

static Shm shm;
static _Atomic uint64_t live[MARK_WORDS];
static _Atomic uint64_t claimers[MARK_WORDS];
static SlotClaim claims[SLOTS];
static Latch latches[SLOTS];
static bool woken[SLOTS];
static _Atomic uint32_t is_tight;
static ShmRequests requests;
static uint64_t now_ns;

void
latch_set(Latch *latch)
{
	woken[latch - latches] = true;
}

static int
set_up(void **state)
{
	(void) state;
	shm = (Shm){.layout.slot_count = SLOTS,
				.live_slots = live,
				.claimers = claimers,
				.claims = claims,
				.latches = latches,
				.memory_is_tight = &is_tight,
				.requests = &requests};
	memset(woken, 0, sizeof(woken));
	memset(claims, 0, sizeof(claims));
	memset(claimers, 0, sizeof(claimers));
	for (int i = 0; i < SLOTS; i++)
	{
		atomic_fetch_or(&live[i / 64], UINT64_C(1) << i % 64);
		atomic_store(&claims[i].source, (uint32_t) i);
	}
	return 0;
}

static uint64_t
claimed_by_all(void)
{
	uint64_t total = 0;

	for (int i = 0; i < SLOTS; i++)
		total += atomic_load(&claims[i].memory_taken);
	return total;
}

static SessionMemory
backend(uint32_t number, uint64_t limit, uint64_t largest)
{
	SessionMemory memory;

	session_memory_init(&memory, &shm, PROC_ESSENTIAL_COUNT + number, limit, largest);
	return memory;
}

static bool
take(SessionMemory *memory, size_t bytes)
{
	return memory->budget.take(&memory->budget, bytes);
}

static void
give(SessionMemory *memory, size_t bytes)
{
	memory->budget.give(&memory->budget, bytes);
}

static void
what_is_taken_is_shown(void **state)
{
	SessionMemory one = backend(0, 64 * MIB, MIB);

	(void) state;
	assert_true(take(&one, MEMORY_FREE));
	assert_int_equal(atomic_load(&claims[PROC_ESSENTIAL_COUNT].memory_taken), 0);
	assert_true(take(&one, 1000));
	assert_int_equal(atomic_load(&claims[PROC_ESSENTIAL_COUNT].memory_taken), MEMORY_CHUNK);
	assert_true(take(&one, 3 * MIB));
	assert_true(atomic_load(&claims[PROC_ESSENTIAL_COUNT].memory_taken) >= 3 * MIB + 1000);
	give(&one, 3 * MIB);
	give(&one, 1000);
	/* An idle connection has no claim, whatever it has needed before. */
	assert_int_equal(atomic_load(&claims[PROC_ESSENTIAL_COUNT].memory_taken), 0);
	give(&one, MEMORY_FREE);
	assert_int_equal(one.used, 0);
}

/* A connection with small requests is served, however much the others have taken. */
static void
small_ones_need_nobody(void **state)
{
	SessionMemory large = backend(0, 2 * MIB, 2 * MIB);
	SessionMemory small = backend(1, 2 * MIB, 2 * MIB);

	(void) state;
	assert_true(take(&large, MEMORY_FREE));
	assert_true(take(&large, 2 * MIB));
	assert_true(take(&small, MEMORY_FREE));
	assert_false(take(&small, 1));
}

/* [session-3] */
static void
one_may_not_take_all(void **state)
{
	SessionMemory one = backend(0, 64 * MIB, MIB);

	(void) state;
	assert_true(take(&one, MEMORY_FREE));
	assert_true(take(&one, 56 * MIB));
	assert_false(take(&one, 1));
	assert_int_equal(one.refused, 1);
	give(&one, 1000);
	assert_true(take(&one, 1000));
	give(&one, 56 * MIB);
}

/* Returns how much all have claimed when this backend's new work is first refused. */
static uint64_t
fill_with(SessionMemory *memory, NewWork work)
{
	while (budget_admits(&memory->budget, work))
		assert_true(take(memory, MEMORY_CHUNK));
	return claimed_by_all() / MIB;
}

/* [session-14] */
static void
long_lived_calls_are_refused_first(void **state)
{
	SessionMemory one = backend(0, 64 * MIB, MIB), same = backend(1, 64 * MIB, MIB);
	SessionMemory other = backend(2, 64 * MIB, MIB), idle = backend(3, 64 * MIB, MIB);

	(void) state;
	atomic_store(&claims[same.slot].source, one.slot);
	assert_int_equal(fill_with(&one, NEW_LONG_LIVED), 44);
	assert_int_equal(fill_with(&one, NEW_KEEPALIVE), 54);
	assert_int_equal(fill_with(&one, NEW_CALL), 55);
	give(&one, 8 * MIB);
	assert_int_equal(fill_with(&same, NEW_LONG_LIVED), 52);
	assert_int_equal(fill_with(&same, NEW_KEEPALIVE), 54);
	assert_int_equal(fill_with(&same, NEW_CALL), 55);
	assert_int_equal(fill_with(&other, NEW_LONG_LIVED), 60);
	assert_int_equal(fill_with(&other, NEW_KEEPALIVE), 62);
	assert_int_equal(fill_with(&other, NEW_CALL), 63);
	assert_true(budget_admits(&idle.budget, NEW_LONG_LIVED));
}

static void
one_source_leaves_an_eighth(void **state)
{
	SessionMemory other = backend(BACKENDS - 1, 64 * MIB, MIB);

	(void) state;
	for (uint32_t i = 0; i < BACKENDS - 1; i++)
	{
		SessionMemory greedy = backend(i, 64 * MIB, MIB);

		atomic_store(&claims[greedy.slot].source, UINT32_MAX);
		while (take(&greedy, MEMORY_CHUNK / 2))
			;
	}
	assert_int_equal(claimed_by_all(), 56 * MIB);
	assert_true(take(&other, MEMORY_FREE + 8 * MIB));
	assert_false(take(&other, 1));
}

/* What keeps a connection alive may take 1/8 more than all memory, and one connection half of that. */
static void
requests_leave_the_reserve(void **state)
{
	SessionMemory one = backend(0, 64 * MIB, MIB), large = backend(1, 8 * MIB, 8 * MIB);
	MemoryBudget *reserve = &one.reserve;

	(void) state;
	assert_true(take(&one, MEMORY_FREE) && take(&one, 56 * MIB));
	assert_false(take(&one, 1));
	assert_true(reserve->take(reserve, 4 * MIB));
	assert_int_equal(session_memory_left(&one), 0);
	assert_false(reserve->take(reserve, 1));
	reserve->give(reserve, 4 * MIB - 1);
	assert_false(take(&one, 1));
	reserve->give(reserve, 1);
	assert_int_equal(session_memory_left(&one), 4 * MIB);
	give(&one, MEMORY_FREE + 56 * MIB);
	atomic_store(&claims[PROC_ESSENTIAL_COUNT].memory_taken, 0);

	assert_true(take(&large, MEMORY_FREE) && take(&large, 8 * MIB));
	one = backend(0, 8 * MIB, 8 * MIB);
	assert_true(take(&one, MEMORY_FREE));
	assert_false(take(&one, 1));
	assert_true(reserve->take(reserve, MIB));
	assert_false(reserve->take(reserve, 1));
}

/* [session-3] */
static void
one_request_always_fits(void **state)
{
	SessionMemory one = backend(0, 16 * MIB, 12 * MIB);
	SessionMemory two = backend(1, 16 * MIB, 100 * MIB);

	(void) state;
	assert_true(take(&one, 12 * MIB));
	give(&one, 12 * MIB);
	/* But never more than there is. */
	assert_false(take(&two, 17 * MIB));
	assert_true(take(&two, 15 * MIB));
	give(&two, 15 * MIB);
}

static void
all_together_keep_to_the_limit(void **state)
{
	SessionMemory all[BACKENDS];
	size_t taken = 0;

	(void) state;
	for (uint32_t i = 0; i < BACKENDS; i++)
		all[i] = backend(i, 4 * MIB, 2 * MIB);
	for (int round = 0; round < 1000; round++)
	{
		if (take(&all[round % BACKENDS], 10000))
			taken += 10000;
		assert_true(claimed_by_all() <= 4 * MIB); /* [session-2] */
	}
	/* Less is left than one request needs. */
	assert_true(taken > 4 * MIB - 20000 - BACKENDS * (size_t) MEMORY_CHUNK);
	/* A dead one's share is free at once. */
	assert_false(take(&all[1], 500000));
	atomic_fetch_and(&live[0], ~(UINT64_C(1) << PROC_ESSENTIAL_COUNT));
	assert_true(take(&all[1], 400000));
}

/* [session-3]: if a backend writes nonsense, it counts as one that has taken its full share, not more. */
static void
nonsense_hurts_little(void **state)
{
	SessionMemory one = backend(0, 64 * MIB, MIB);

	(void) state;
	atomic_store(&claims[PROC_ESSENTIAL_COUNT + 1].memory_taken, UINT64_MAX / 2);
	for (int i = 0; i < MARK_WORDS; i++)
		atomic_store(&claimers[i], UINT64_MAX);
	assert_true(take(&one, 4 * MIB));
	give(&one, 4 * MIB);
}

/*
 * Threads take and give back memory as fast as they can.  Each checks the sum of what all have
 * taken.
 */
static _Atomic uint64_t used_by_all;
static _Atomic bool too_much;

static void *
hammer(void *arg)
{
	SessionMemory *memory = arg;
	unsigned random = memory->slot * 7919;

	for (int i = 0; i < 20000; i++)
	{
		size_t bytes;

		random = random * 1103515245 + 12345;
		bytes = 1000 + (random >> 8) % 600000;
		if (!take(memory, bytes))
			continue;
		if (atomic_fetch_add(&used_by_all, bytes) + bytes > 2 * MIB + THREADS * MEMORY_FREE)
			atomic_store(&too_much, true);
		atomic_fetch_sub(&used_by_all, bytes);
		give(memory, bytes);
	}
	return NULL;
}

static void
claims_at_once_keep_to_the_limit(void **state)
{
	SessionMemory all[THREADS];
	pthread_t threads[THREADS];

	(void) state;
	for (uint32_t i = 0; i < THREADS; i++)
		all[i] = backend(i, 2 * MIB, MIB);
	for (int i = 0; i < THREADS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, hammer, &all[i]), 0);
	for (int i = 0; i < THREADS; i++)
		pthread_join(threads[i], NULL);
	assert_false(atomic_load(&too_much)); /* [session-2] */
	for (int i = 0; i < THREADS; i++)
		assert_int_equal(all[i].used, 0);
}

static bool
reserve(SessionMemory *memory, uint64_t held, uint64_t wanted)
{
	return memory->gate.reserve(&memory->gate, held, wanted, ++now_ns);
}

/* Only one request of 15 MiB fits into this source's reservations. */
static SessionMemory
sibling(uint32_t number)
{
	atomic_store(&claims[PROC_ESSENTIAL_COUNT + number].source, UINT32_MAX);
	return backend(number, 64 * MIB, MIB);
}

static void
waiters_are_served_in_order(void **state)
{
	SessionMemory a = sibling(0), b = sibling(1), c = sibling(2), other = backend(3, 64 * MIB, MIB);

	(void) state;
	assert_true(reserve(&a, 0, 15 * MIB));
	assert_false(reserve(&c, 0, 15 * MIB));
	assert_false(reserve(&b, 0, 15 * MIB));
	/* Another source does not queue behind them. */
	assert_true(reserve(&other, 0, 15 * MIB));
	/* The next request of `a` goes to the end of the queue. */
	assert_false(reserve(&a, 0, 15 * MIB));
	assert_true(woken[c.slot] && !woken[b.slot]);
	assert_false(reserve(&b, 0, 15 * MIB));
	assert_true(reserve(&c, 0, 15 * MIB));
	assert_true(woken[b.slot]);
}

/* [session-2] */
static void
connections_borrow_request_memory(void **state)
{
	SessionMemory one = backend(0, 64 * MIB, 64 * MIB);

	(void) state;
	shm.layout = (ShmLayout){
		.backend_memory = 64 * MIB, .own_slots = 100, .slot_loan = MIB, .request_loan = 24 * MIB};
	atomic_store(&requests.slots_live, 100);
	assert_true(take(&one, MEMORY_FREE) && take(&one, 64 * MIB));
	assert_false(session_memory_is_overdrawn(&shm));
	atomic_store(&requests.slots_live, 110);
	assert_true(session_memory_is_overdrawn(&shm));
	give(&one, 64 * MIB);
	assert_true(take(&one, 54 * MIB));
	assert_false(take(&one, 1) || session_memory_is_overdrawn(&shm));
	give(&one, 54 * MIB);
	atomic_store(&requests.slots_live, 1000);
	assert_true(take(&one, 40 * MIB));
	assert_false(take(&one, 1));
	atomic_store(&requests.slots_live, 0);
}

static void
sums_skip_idle_connections(void **state)
{
	SessionMemory idle = sibling(0), busy = sibling(1);

	(void) state;
	assert_true(take(&idle, MEMORY_FREE) && take(&busy, MIB));
	assert_false(take(&idle, 64 * MIB));
	assert_int_equal(session_memory_next_claimer(&shm, 0), busy.slot);
	assert_true(reserve(&busy, 0, MIB));
	give(&busy, MIB);
	assert_int_equal(session_memory_next_claimer(&shm, 0), busy.slot);
	(void) reserve(&busy, 0, 0);
	assert_int_equal(session_memory_next_claimer(&shm, 0), MAX_SLOTS);
}

static void
stopped_backends_do_not_block_the_queue(void **state)
{
	SessionMemory holder = sibling(0), waiter = sibling(1), last = sibling(2);

	(void) state;
	assert_true(reserve(&holder, 0, 15 * MIB));
	assert_false(reserve(&waiter, 0, 15 * MIB));
	assert_false(reserve(&last, 0, 15 * MIB));
	now_ns += NET_RESERVATION_NS;
	assert_true(reserve(&last, 0, 15 * MIB));
}

static void
waiting_for_held_memory_ends(void **state)
{
	SessionMemory one = backend(0, 64 * MIB, MIB);

	(void) state;
	assert_true(take(&one, 55 * MIB));
	assert_false(reserve(&one, 0, 3 * MIB));
	now_ns += MEMORY_WAIT_NS;
	assert_true(reserve(&one, 0, 3 * MIB));
}

/* [session-16] */
static void
only_waiting_calls_pause_input(void **state)
{
	SessionMemory idle = backend(0, 64 * MIB, MIB), one = backend(1, 64 * MIB, MIB);
	SessionMemory other = backend(2, 64 * MIB, MIB);
	uint32_t fitting;

	(void) state;
	assert_true(take(&idle, 44 * MIB) && take(&one, MIB) && take(&other, MIB));
	assert_false(session_memory_pauses_input(&one, 2000));
	assert_true(one.gate.is_tight);
	fitting = (uint32_t) (one.gate.spare / (NET_SMALL_CALL_BYTES / 2));
	assert_false(session_memory_pauses_input(&one, fitting - 1));
	/* The waiting calls of all connections count, but a few are always read. */
	assert_true(session_memory_pauses_input(&other, 100));
	assert_false(session_memory_pauses_input(&other, 7));
	assert_false(session_memory_pauses_input(&one, 0));
	assert_false(session_memory_pauses_input(&other, 100));
}

static void
idle_connections_notice_tight_memory(void **state)
{
	SessionMemory busy = backend(0, 8 * MIB, 8 * MIB), idle = backend(1, 8 * MIB, 8 * MIB);

	(void) state;
	assert_true(take(&busy, 6 * MIB));
	assert_in_range(session_memory_before_read(&idle), 8192, 16384);
	assert_true(take(&busy, 2 * MIB));
	assert_int_equal(session_memory_before_read(&idle), 1024);
	give(&busy, 8 * MIB);
	assert_true(session_memory_before_read(&idle) >= 65536);
	assert_false(idle.gate.is_tight);
}

#define TEST(name) cmocka_unit_test_setup(name, set_up)

static void
spare_memory_leaves_room_for_requests(void **state)
{
	SessionMemory first;
	SessionMemory second;

	(void) state;
	session_memory_init(&first, &shm, PROC_ESSENTIAL_COUNT, 256 * MIB, MIB);
	session_memory_init(&second, &shm, PROC_ESSENTIAL_COUNT + 1, 256 * MIB, MIB);
	assert_true(budget_take_spare(&first.budget, 48 * MIB));
	assert_false(budget_take_spare(&first.budget, MIB));
	assert_true(budget_take_spare(&second.budget, 16 * MIB));
	assert_false(budget_take_spare(&second.budget, 2 * MIB));
	assert_true(first.budget.take(&first.budget, 16 * MIB));
	assert_int_equal(first.refused + second.refused, 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(what_is_taken_is_shown),
		TEST(small_ones_need_nobody),
		TEST(one_may_not_take_all),
		TEST(long_lived_calls_are_refused_first),
		TEST(one_source_leaves_an_eighth),
		TEST(requests_leave_the_reserve),
		TEST(spare_memory_leaves_room_for_requests),
		TEST(one_request_always_fits),
		TEST(all_together_keep_to_the_limit),
		TEST(nonsense_hurts_little),
		TEST(waiters_are_served_in_order),
		TEST(connections_borrow_request_memory),
		TEST(sums_skip_idle_connections),
		TEST(stopped_backends_do_not_block_the_queue),
		TEST(waiting_for_held_memory_ends),
		TEST(only_waiting_calls_pause_input),
		TEST(idle_connections_notice_tight_memory),
		TEST(claims_at_once_keep_to_the_limit),
	};

	return cmocka_run_group_tests_name("session_memory", tests, NULL, NULL);
}

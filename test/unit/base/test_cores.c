/*
 * test_cores.c
 *	  The accounts of the cores, with a model of backends and of a kernel that treats all processes alike.
 *
 * test/unit/base/test_cores.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "base/ipc/cputhrottle.h"

#define MS UINT64_C(1000000)
#define SECOND (1000 * MS)
#define STEP_NS (MS / 20)
#define GREEDY 7
#define OTHER 8

typedef struct Backend
{
	uint32_t user;
	uint64_t turn_ns; /* processor time that each of its turns needs */
	uint64_t idle_ns; /* it waits for its client so long after each turn */
	ClientCpuUsage use;
	uint64_t left_ns; /* of the present turn */
	uint64_t wakes_ns;
	uint64_t ran_ns;
	uint64_t longest_pause_ns;
} Backend;

typedef struct Machine
{
	uint32_t cores;
	uint64_t now_ns;
	CpuAccounts accounts;
	Backend backends[256];
	uint32_t count;
} Machine;

static Machine machine;

static void
begin_machine(uint32_t cores)
{
	machine = (Machine){.cores = cores, .now_ns = SECOND};
}

/* Returns the first of them. */
static Backend *
add_backends(uint32_t count, uint32_t user, uint64_t turn_ns, uint64_t idle_ns)
{
	for (uint32_t i = 0; i < count; i++)
		machine.backends[machine.count++] =
			(Backend){.user = user, .turn_ns = turn_ns, .idle_ns = idle_ns, .left_ns = turn_ns};
	return &machine.backends[machine.count - count];
}

static void
work(Backend *backend, uint64_t gets_ns)
{
	uint64_t pause_ns;

	backend->ran_ns += gets_ns;
	backend->use.worked_ns += STEP_NS;
	backend->left_ns -= Min(backend->left_ns, gets_ns);
	if (backend->left_ns > 0)
		return;
	backend->use.has_asked = true;
	pause_ns = cpu_throttle_charge(&machine.accounts, &backend->use, backend->user,
								   cpu_share_cores(machine.cores), machine.now_ns);
	backend->longest_pause_ns = Max(backend->longest_pause_ns, pause_ns);
	backend->wakes_ns = machine.now_ns + Max(pause_ns, backend->idle_ns);
	backend->left_ns = backend->turn_ns;
}

/* What was measured before is forgotten. */
static void
run(uint64_t for_ns)
{
	for (uint32_t i = 0; i < machine.count; i++)
		machine.backends[i].ran_ns = machine.backends[i].longest_pause_ns = 0;
	for (uint64_t end_ns = machine.now_ns + for_ns; machine.now_ns < end_ns;)
	{
		uint64_t step_began_ns = machine.now_ns;
		uint32_t ready = 0;

		for (uint32_t i = 0; i < machine.count; i++)
			ready += machine.backends[i].wakes_ns <= step_began_ns;
		machine.now_ns += STEP_NS;
		for (uint32_t i = 0; i < machine.count; i++)
			if (machine.backends[i].wakes_ns <= step_began_ns)
				work(&machine.backends[i], STEP_NS * Min(ready, machine.cores) / ready);
	}
}

/* Returns how many hundredths of a core the user gets. */
static uint64_t
measure(uint32_t user)
{
	uint64_t sum = 0;

	run(SECOND);
	run(10 * SECOND);
	for (uint32_t i = 0; i < machine.count; i++)
		sum += machine.backends[i].user == user ? machine.backends[i].ran_ns : 0;
	return sum * 100 / (10 * SECOND);
}

static void
a_user_who_is_alone_has_all_cores(void **state)
{
	const Backend *first;

	(void) state;
	begin_machine(4);
	first = add_backends(12, GREEDY, 3 * MS, 0);
	assert_in_range(measure(GREEDY), 399, 400);
	assert_int_equal(first->longest_pause_ns, 0);
}

static void
more_connections_get_no_more(void **state)
{
	static const uint32_t cores[] = {2, 4, 16}, expected[] = {100, 200, 1200};

	(void) state;
	for (size_t i = 0; i < lengthof(cores); i++)
	{
		const Backend *other;

		begin_machine(cores[i]);
		(void) add_backends(30, GREEDY, 3 * MS, 0);
		other = add_backends(1, OTHER, STEP_NS, 0);
		assert_in_range(measure(GREEDY), expected[i] * 7 / 10, expected[i] * 101 / 100);
		assert_in_range(measure(OTHER), 60, 100);
		assert_int_equal(other->longest_pause_ns, 0);
	}
}

/* No core stands still for the sake of fairness. */
static void
busy_users_share_all_cores(void **state)
{
	(void) state;
	begin_machine(2);
	for (uint32_t user = 1; user <= 4; user++)
		(void) add_backends(1U << user, user, 2 * MS, 0);
	for (uint32_t user = 1; user <= 4; user++)
		assert_in_range(measure(user), 40, 60);
}

static void
who_does_little_never_pauses(void **state)
{
	const Backend *busy, *keeps_alive, *lists_seldom;

	(void) state;
	begin_machine(2);
	busy = add_backends(20, GREEDY, 3 * MS, 0);
	keeps_alive = add_backends(1, GREEDY, STEP_NS, 20 * MS);
	lists_seldom = add_backends(1, GREEDY, 5 * MS, SECOND);
	(void) add_backends(1, OTHER, STEP_NS, 500 * MS);
	(void) measure(GREEDY);
	assert_true(busy->longest_pause_ns > 0);
	assert_int_equal(keeps_alive->longest_pause_ns, 0);
	assert_int_equal(lists_seldom->longest_pause_ns, 0);
}

static void
others_count_only_for_a_while(void **state)
{
	const Backend *first;

	(void) state;
	begin_machine(2);
	first = add_backends(12, GREEDY, 3 * MS, 0);
	run(SECOND);
	contention_note(&machine.accounts.contention, CLIENT_UNKNOWN, machine.now_ns);
	run(CPU_CONTENTION_WINDOW_NS);
	assert_true(first->longest_pause_ns > 0);
	run(SECOND);
	assert_int_equal(first->longest_pause_ns, 0);
}

/* A backend may have been stopped in the middle of a turn, and a broken one may write anything. */
static void
no_pause_is_long(void **state)
{
	Backend *first;

	(void) state;
	begin_machine(2);
	first = add_backends(12, GREEDY, 30 * MS, 0);
	(void) add_backends(1, OTHER, STEP_NS, 10 * MS);
	first->use.worked_ns = 3600 * SECOND;
	for (uint64_t below = 0; below <= SECOND; below += SECOND)
	{
		machine.accounts.buckets[GREEDY].empty_at = UINT64_MAX - below;
		run(SECOND);
		for (uint32_t i = 0; i < 12; i++)
			assert_in_range(first[i].longest_pause_ns, 1, CPU_THROTTLE_MAX_NS);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_user_who_is_alone_has_all_cores),
		cmocka_unit_test(more_connections_get_no_more),
		cmocka_unit_test(busy_users_share_all_cores),
		cmocka_unit_test(who_does_little_never_pauses),
		cmocka_unit_test(others_count_only_for_a_while),
		cmocka_unit_test(no_pause_is_long),
	};

	return cmocka_run_group_tests_name("cores", tests, NULL, NULL);
}

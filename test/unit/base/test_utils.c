/*
 * test_utils.c
 *	  Arenas and their budget, statuses, durations, sizes, Min and Max.
 *
 * test/unit/base/test_utils.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "base/utils/arena.h"
#include "base/utils/units.h"

/* ---- malloc that fails at call n ---- */

extern void *__real_malloc(size_t size);
extern void *__wrap_malloc(size_t size);

static int malloc_fails_at = -1;

void *
__wrap_malloc(size_t size)
{
	if (malloc_fails_at >= 0 && malloc_fails_at-- == 0)
		return NULL;
	return __real_malloc(size);
}

/* ---- arenas ---- */

typedef struct TestBudget
{
	MemoryBudget budget; /* first */
	size_t limit;
	size_t taken;
	int fails_at; /* -1: never */
} TestBudget;

static bool
test_take(MemoryBudget *budget, size_t bytes)
{
	TestBudget *test = (TestBudget *) budget;

	if (test->fails_at >= 0 && test->fails_at-- == 0)
		return false;
	if (bytes > test->limit - test->taken)
		return false;
	test->taken += bytes;
	return true;
}

static void
test_give(MemoryBudget *budget, size_t bytes)
{
	TestBudget *test = (TestBudget *) budget;

	assert_true(bytes <= test->taken);
	test->taken -= bytes;
}

static TestBudget
budget_of(size_t limit)
{
	return (TestBudget){
		.budget = {.take = test_take, .give = test_give}, .limit = limit, .fails_at = -1};
}

static uint64_t seed = 88172645463325252u;

static uint32_t
next_random(uint32_t below)
{
	seed ^= seed << 13;
	seed ^= seed >> 7;
	seed ^= seed << 17;
	return (uint32_t) (seed >> 33) % below;
}

/* Sizes from 0 to 64 KiB, most of them small; each block keeps what was written into it. */
static void
arena_blocks_do_not_overlap(void **state)
{
	enum
	{
		BLOCKS = 600
	};
	uint8_t *block[BLOCKS];
	size_t size[BLOCKS];
	TestBudget budget = budget_of(SIZE_MAX);
	Arena arena;

	(void) state;
	arena_init(&arena, &budget.budget);
	for (int round = 0; round < 20; round++)
	{
		for (int i = 0; i < BLOCKS; i++)
		{
			size[i] = next_random(1u << next_random(17));
			block[i] = i % 3 == 0 ? arena_zalloc(&arena, size[i]) : arena_alloc(&arena, size[i]);
			assert_non_null(block[i]);
			assert_int_equal((uintptr_t) block[i] % 16, 0);
			for (size_t k = 0; i % 3 == 0 && k < size[i]; k++)
				assert_int_equal(block[i][k], 0);
			memset(block[i], i, size[i]);
		}
		for (int i = 0; i < BLOCKS; i++)
		{
			for (size_t k = 0; k < size[i]; k++)
				assert_int_equal(block[i][k], (uint8_t) i);
		}
		assert_int_equal(arena.taken, budget.taken);
		arena_reset(&arena);
		assert_in_range(budget.taken, 0, 8192);
	}
	arena_destroy(&arena);
	assert_int_equal(budget.taken, 0);
}

static void
arena_rewinds_to_a_mark(void **state)
{
	TestBudget budget = budget_of(SIZE_MAX);
	Arena arena;

	(void) state;
	arena_init(&arena, &budget.budget);
	for (int round = 0; round < 500; round++)
	{
		size_t size = next_random(1u << next_random(17)), taken = budget.taken;
		ArenaMark mark = arena_mark(&arena);

		for (int i = next_random(8); i > 0; i--)
			assert_non_null(arena_zalloc(&arena, next_random(1u << next_random(17))));
		arena_rewind(&arena, &mark);
		assert_int_equal(budget.taken, taken);
		assert_ptr_equal(arena.next, mark.arena.next);
		assert_non_null(arena_zalloc(&arena, size));
		if (round % 10 == 9)
			arena_destroy(&arena);
	}
	assert_int_equal(budget.taken, 0);
}

static void
arena_of_nothing_has_distinct_addresses(void **state)
{
	Arena arena = {0};
	void *first = arena_alloc(&arena, 0);
	void *second = arena_alloc(&arena, 0);

	(void) state;
	assert_non_null(first);
	assert_non_null(second);
	assert_ptr_not_equal(first, second);
	assert_null(arena_alloc(&arena, SIZE_MAX));
	assert_null(arena_alloc(&arena, SIZE_MAX - 15));
	arena_destroy(&arena);
	arena_destroy(&arena);
	assert_non_null(arena_alloc(&arena, 1));
	arena_destroy(&arena);
}

/* A watch stream and the name of its user. */
static void
arena_does_not_double_a_dedicated_chunk(void **state)
{
	Arena arena = {.first = ARENA_LEAST};
	size_t taken;

	(void) state;
	assert_non_null(arena_alloc(&arena, 3 * ARENA_LEAST));
	taken = arena.taken;
	assert_non_null(arena_alloc(&arena, 4));
	assert_int_equal(arena.taken - taken, ARENA_LEAST);
	arena_destroy(&arena);
}

static void
arena_keeps_within_its_budget(void **state)
{
	TestBudget budget = budget_of(100000);
	Arena arena;
	size_t granted = 0;

	(void) state;
	arena_init(&arena, &budget.budget);
	while (arena_alloc(&arena, 1000) != NULL)
	{
		granted += 1000;
		assert_true(budget.taken <= budget.limit); /* [utils-5] */
	}
	/* Little of the budget may be lost to chunks. */
	assert_in_range(granted, 90000, 100000);
	assert_null(arena_alloc(&arena, 200000));
	arena_reset(&arena);
	assert_non_null(arena_alloc(&arena, 80000));
	arena_destroy(&arena);
	assert_int_equal(budget.taken, 0);
}

/* After a reset a small request needs neither malloc() nor the budget. */
static void
arena_reset_keeps_a_small_chunk(void **state)
{
	TestBudget budget = budget_of(SIZE_MAX);
	Arena arena;

	(void) state;
	arena_init(&arena, &budget.budget);
	assert_non_null(arena_alloc(&arena, 100));
	for (int i = 0; i < 100; i++)
		assert_non_null(arena_alloc(&arena, 3000));
	arena_reset(&arena);
	budget.fails_at = 0;
	malloc_fails_at = 0;
	for (int i = 0; i < 100; i++)
	{
		assert_non_null(arena_alloc(&arena, 1000));
		assert_non_null(arena_alloc(&arena, 2000));
		arena_reset(&arena);
	}
	malloc_fails_at = -1;
	arena_destroy(&arena);
}

/*
 * The budget or malloc() fails at call n, for each n.  The arena returns NULL, loses nothing, and
 * can still be used.
 */
static void
arena_survives_failure_at_each_call(void **state)
{
	bool failed = true;

	(void) state;
	for (int n = 0; failed; n++)
	{
		for (int what = 0; what < 2; what++)
		{
			TestBudget budget = budget_of(SIZE_MAX);
			Arena arena;

			arena_init(&arena, &budget.budget);
			if (what == 0)
				budget.fails_at = n;
			else
				malloc_fails_at = n;
			failed = false;
			for (int i = 0; i < 60; i++)
			{
				size_t size = (size_t) i * 211 % 5000;
				uint8_t *block = arena_alloc(&arena, size);

				if (block != NULL)
					memset(block, 0xaa, size);
				else
					failed = true;
				assert_int_equal(arena.taken, budget.taken);
			}
			malloc_fails_at = -1;
			budget.fails_at = -1;
			assert_non_null(arena_alloc(&arena, 100000));
			arena_destroy(&arena);
			assert_int_equal(budget.taken, 0);
		}
		assert_in_range(n, 0, 100);
	}
}

/* ---- statuses ---- */

static void
statuses_have_text_code_and_name(void **state)
{
	(void) state;
	assert_string_equal(status_text(RUSD_COMPACTED),
						"etcdserver: mvcc: required revision has been compacted");
	assert_int_equal(status_grpc_code(RUSD_COMPACTED), 11);
	assert_string_equal(status_name(RUSD_COMPACTED), "COMPACTED");
	assert_int_equal(status_grpc_code(RUSD_OK), 0);
	for (int i = 0; i < RUSD_STATUS_COUNT; i++)
	{
		assert_in_range(status_grpc_code((Status) i), 0, 16);
		assert_true(*status_text((Status) i) != '\0');
		assert_true(*status_name((Status) i) != '\0');
	}
	/* Any number may come from shared memory. */
	for (int64_t i = RUSD_STATUS_COUNT; i < INT32_MAX; i = i * 3 + 1)
	{
		assert_int_equal(status_grpc_code((Status) i), 2);
		assert_non_null(status_text((Status) -i));
		assert_non_null(status_name((Status) -i));
	}
}

/* ---- durations and sizes ---- */

static void
durations_are_read_as_go_reads_them(void **state)
{
	static const struct
	{
		const char *text;
		int64_t ns;
	} good[] = {
		{"0", 0},
		{"+0", 0},
		{"5s", 5000000000},
		{"100ms", 100000000},
		{"1h30m", 5400000000000},
		{"1.5s", 1500000000},
		{".5s", 500000000},
		{"1.s", 1000000000},
		{"-3m", -180000000000},
		{"2us", 2000},
		{"2\302\265s", 2000},
		{"2\316\274s", 2000},
		{"7ns", 7},
		{"1d12h", 129600000000000},
		{"0.1ns", 0},
		{"0.3333333333333333333h", 1200000000000},
		{"1h0m0.25s", 3600250000000},
		{"9223372036854775807ns", INT64_MAX},
		{"-9223372036854775808ns", INT64_MIN},
	};
	static const char *const bad[] = {"",
									  "5",
									  "s",
									  ".s",
									  "-",
									  "5 s",
									  "5s ",
									  "1w",
									  "5.5",
									  "--5s",
									  "1e3s",
									  "3000000h",
									  "9223372036854775808ns",
									  "-9223372036854775809ns",
									  "99999999999999999999s",
									  "5S"};

	(void) state;
	for (size_t i = 0; i < lengthof(good); i++)
	{
		int64_t ns = -1;

		assert_true(duration_parse(good[i].text, &ns));
		assert_int_equal(ns, good[i].ns);
	}
	for (size_t i = 0; i < lengthof(bad); i++)
	{
		int64_t ns;

		if (duration_parse(bad[i], &ns))
			fail_msg("\"%s\" was taken for a duration", bad[i]);
	}
}

static void
durations_are_written_as_go_writes_them(void **state)
{
	char buffer[UNITS_TEXT_SIZE];

	(void) state;
	assert_string_equal(duration_format(buffer, 0), "0s");
	assert_string_equal(duration_format(buffer, 7), "7ns");
	assert_string_equal(duration_format(buffer, 1100), "1.1\302\265s");
	assert_string_equal(duration_format(buffer, 2200000), "2.2ms");
	assert_string_equal(duration_format(buffer, 1500000000), "1.5s");
	assert_string_equal(duration_format(buffer, 1000000001), "1.000000001s");
	assert_string_equal(duration_format(buffer, 60000000000), "1m0s");
	assert_string_equal(duration_format(buffer, 7200000000000), "2h0m0s");
	assert_string_equal(duration_format(buffer, -5400000000000), "-1h30m0s");
	assert_string_equal(duration_format(buffer, INT64_MAX), "2562047h47m16.854775807s");
	assert_string_equal(duration_format(buffer, INT64_MIN), "-2562047h47m16.854775808s");
	for (int i = 0; i < 20000; i++)
	{
		int64_t ns = (int64_t) (((uint64_t) next_random(UINT32_MAX) << 31) >> next_random(62));
		int64_t again;

		assert_true(duration_parse(duration_format(buffer, ns), &again));
		/*
		 * A fraction goes through a double, as in Go.  That loses less than a microsecond in 100
		 * days.
		 */
		assert_in_range(again - ns + 1, 0, 2);
	}
}

static void
sizes_are_read_and_written(void **state)
{
	char buffer[UNITS_TEXT_SIZE];
	int64_t bytes;

	(void) state;
	assert_true(size_parse("1572864", &bytes) && bytes == 1572864);
	assert_true(size_parse("16MiB", &bytes) && bytes == 16 << 20);
	assert_true(size_parse("3KiB", &bytes) && bytes == 3072);
	assert_true(size_parse("2GiB", &bytes) && bytes == (int64_t) 2 << 30);
	assert_true(size_parse("0", &bytes) && bytes == 0);
	assert_false(size_parse("", &bytes));
	assert_false(size_parse("MiB", &bytes));
	assert_false(size_parse("-1", &bytes));
	assert_false(size_parse("1 MiB", &bytes));
	assert_false(size_parse("1MB", &bytes));
	assert_false(size_parse("9223372036854775808", &bytes));
	assert_false(size_parse("9007199254740992KiB", &bytes));
	assert_string_equal(size_format(buffer, 16 << 20), "16MiB");
	assert_string_equal(size_format(buffer, 1572865), "1572865");
	assert_string_equal(size_format(buffer, 0), "0");
}

/* ---- arithmetic ---- */

static uint64_t
next_tick(uint64_t *clock)
{
	return (*clock)++;
}

/* A second reading of this clock would pass the bound that the first was compared with. */
static void
min_and_max_evaluate_each_argument_once(void **state)
{
	uint64_t clock = 9;

	(void) state;
	assert_int_equal(Min(next_tick(&clock), 10), 9);
	assert_int_equal(Min(11, next_tick(&clock)), 10);
	assert_int_equal(Max(next_tick(&clock), 5), 11);
	assert_int_equal(Max(5, Min(next_tick(&clock), 100)), 12);
	assert_int_equal(clock, 13);
}

static void
min_and_max_use_the_common_type(void **state)
{
	uint8_t small = 200;
	uint64_t large = UINT64_MAX;
	int64_t negative = -1;

	(void) state;
	assert_true(Max(small, large) == UINT64_MAX);
	assert_true(Min(small, negative) == -1);
	assert_true(Max(small, 200.5) == 200.5);
	assert_int_equal(sizeof(char[ConstMax(3, 4)]), 4);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(arena_blocks_do_not_overlap),
		cmocka_unit_test(arena_rewinds_to_a_mark),
		cmocka_unit_test(arena_of_nothing_has_distinct_addresses),
		cmocka_unit_test(arena_does_not_double_a_dedicated_chunk),
		cmocka_unit_test(arena_keeps_within_its_budget),
		cmocka_unit_test(arena_reset_keeps_a_small_chunk),
		cmocka_unit_test(arena_survives_failure_at_each_call),
		cmocka_unit_test(statuses_have_text_code_and_name),
		cmocka_unit_test(durations_are_read_as_go_reads_them),
		cmocka_unit_test(durations_are_written_as_go_writes_them),
		cmocka_unit_test(sizes_are_read_and_written),
		cmocka_unit_test(min_and_max_evaluate_each_argument_once),
		cmocka_unit_test(min_and_max_use_the_common_type),
	};

	return cmocka_run_group_tests_name("utils", tests, NULL, NULL);
}

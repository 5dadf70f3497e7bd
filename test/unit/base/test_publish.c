/*
 * test_publish.c
 *	  States under a change count, between threads: a reader never sees half of one.  Times of the log.
 *
 * Also run under the thread sanitizer (make check-tsan).
 *
 * test/unit/base/test_publish.c
 */
#include "rusd.h"

#include <pthread.h>

#include "base/ipc/control.h"
#include "base/ipc/logtimes.h"
#include "base/ipc/positions.h"
#include "base/ipc/root.h"
#include "base/ipc/shmem.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/ipc_fixture.h"

#define WRITES (UNDER_TSAN ? 20000 : 2000000)
#define READERS 2

static _Atomic bool failed;
static _Atomic uint64_t reads;

/* Fills the state so that each word follows from n.  Words of two writes never fit together. */
static void
fill(void *state, size_t bytes, uint64_t n)
{
	uint64_t *words = state;

	for (size_t i = 0; i < bytes / 8; i++)
		words[i] = n * 1000 + i;
}

static bool
is_whole(const void *state, size_t bytes, uint64_t *last)
{
	const uint64_t *words = state;
	uint64_t n = words[0] / 1000;

	if (words[0] == 0 && words[1] == 0)
		return *last == 0; /* nothing was written yet */
	for (size_t i = 0; i < bytes / 8; i++)
		if (words[i] != n * 1000 + i)
			return false;
	if (n < *last)
		return false; /* it never goes back */
	*last = n;
	return true;
}

static void *
read_all(void *arg)
{
	Shm *shm = arg;
	uint64_t last_control = 0, last_root = 0, last_floor = 0;

	while (last_control < WRITES || last_root < WRITES || last_floor < WRITES)
	{
		ControlState control;
		RootState root;
		uint64_t ceiling, floor;

		shm_control_read(shm, &control);
		shm_root_read(shm, &root);
		if (!shm_bounds_read(shm, &ceiling, &floor))
			continue;
		if (!is_whole(&control, sizeof(control), &last_control) ||
			!is_whole(&root, sizeof(root), &last_root) || ceiling != floor * 7 ||
			floor < last_floor)
		{
			atomic_store(&failed, true);
			return NULL;
		}
		last_floor = floor;
		if (shm_control_try_read(shm, &control) &&
			!is_whole(&control, sizeof(control), &last_control))
			atomic_store(&failed, true);
		atomic_fetch_add_explicit(&reads, 1, memory_order_relaxed);
	}
	return NULL;
}

static void *
write_control(void *arg)
{
	ControlState control;

	for (uint64_t n = 1; n <= WRITES; n++)
	{
		fill(&control, sizeof(control), n);
		shm_control_write(arg, &control);
		shm_bounds_write(arg, n * 7, n);
	}
	return NULL;
}

static void *
write_root(void *arg)
{
	RootState root;

	for (uint64_t n = 1; n <= WRITES; n++)
	{
		fill(&root, sizeof(root), n);
		shm_root_write(arg, &root);
	}
	return NULL;
}

/* [ipc-5] */
static void
readers_see_whole_states_in_order(void **state)
{
	Shm *shm = fixture_shm(1, false);
	pthread_t threads[READERS + 2];

	(void) state;
	for (int i = 0; i < READERS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, read_all, shm), 0);
	assert_int_equal(pthread_create(&threads[READERS], NULL, write_control, shm), 0);
	assert_int_equal(pthread_create(&threads[READERS + 1], NULL, write_root, shm), 0);
	for (int i = 0; i < READERS + 2; i++)
		pthread_join(threads[i], NULL);
	assert_false(atomic_load(&failed));
	assert_true(atomic_load(&reads) > 0);
	shm_destroy(shm);
}

static void
a_write_cut_off_in_the_middle_is_not_read(void **state)
{
	Shm *shm = fixture_shm(1, false);
	ControlState control = {.term = 3, .leader_id = 9}, seen;

	(void) state;
	shm_control_write(shm, &control);
	assert_true(shm_control_try_read(shm, &seen));
	assert_int_equal(seen.term, 3);
	/* Leaves the state as if raft had been killed behind the first store of a write. */
	atomic_fetch_add(&shm->control->change_count, 1);
	assert_false(shm_control_try_read(shm, &seen));
	shm_destroy(shm);
}

static void
freshness_is_judged_by_the_stamp(void **state)
{
	Shm *shm = fixture_shm(1, false);

	(void) state;
	assert_false(shm_control_is_fresh(shm, 1000, 500)); /* never stamped */
	atomic_store(&shm->control->loop_ns, 1000);
	assert_true(shm_control_is_fresh(shm, 1000, 500));
	assert_true(shm_control_is_fresh(shm, 1500, 500));
	assert_false(shm_control_is_fresh(shm, 1501, 500));
	assert_true(
		shm_control_is_fresh(shm, 900, 500)); /* stamped after the caller looked at the clock */
	shm_destroy(shm);
}

/* Each time is right to a step, also where positions pass 32 bits and places are used again. */
static void
log_times_are_found_by_position(void **state)
{
	Shm *shm = fixture_shm(1, false);
	LogTimes *times = shm->log_times;
	const uint64_t first = UINT32_MAX - UINT64_C(100000);
	const uint64_t steps = 3 * LOG_TIME_ENTRIES;
	uint64_t seed = 7;

	(void) state;
	assert_int_equal(log_time_find(times, (uint32_t) first), UINT64_MAX);
	/* Four notes in the time of one place, each 512 bytes further. */
	for (uint64_t i = 1; i <= 4 * steps; i++)
		log_time_record(times, first + i * 512, i * LOG_TIME_STEP_NS / 4);
	for (int i = 0; i < 1000; i++)
	{
		uint64_t wanted = 4 * steps - fixture_random(&seed) % (3 * LOG_TIME_ENTRIES);
		uint64_t found = log_time_find(times, (uint32_t) (first + wanted * 512));

		assert_in_range(found, wanted * LOG_TIME_STEP_NS / 4, (wanted + 4) * LOG_TIME_STEP_NS / 4);
	}
	assert_int_equal(log_time_find(times, (uint32_t) (first + 4 * steps * 512 + 1)), UINT64_MAX);
	/* What is too old has the oldest time that is known. */
	assert_in_range(log_time_find(times, (uint32_t) first),
					(steps - LOG_TIME_ENTRIES) * LOG_TIME_STEP_NS,
					(steps - LOG_TIME_ENTRIES + 2) * LOG_TIME_STEP_NS);
	shm_destroy(shm);
}

#define NOTES (UNDER_TSAN ? 200000 : 5000000)

/* Notes position n at time n, each in a place of its own. */
static void *
note_times(void *times)
{
	for (uint64_t n = 1; n <= NOTES; n++)
		log_time_record(times, n * 8, n * LOG_TIME_STEP_NS);
	return NULL;
}

/* The oldest places are used again while a reader looks there: it never takes a new time for an old one. */
static void
old_log_times_are_not_mixed_with_new_ones(void **state)
{
	Shm *shm = fixture_shm(1, false);
	LogTimes *times = shm->log_times;
	uint64_t newest;
	pthread_t writer;

	(void) state;
	assert_int_equal(pthread_create(&writer, NULL, note_times, times), 0);
	do
	{
		uint64_t wanted, found;

		newest = atomic_load(&times->last);
		wanted = newest - Min(newest, LOG_TIME_ENTRIES - 4);
		found = log_time_find(times, (uint32_t) (wanted * 8));
		newest = atomic_load(&times->last);
		if (found != UINT64_MAX || wanted > 0)
			assert_in_range(found / LOG_TIME_STEP_NS, wanted,
							Max(wanted + 1, newest - Min(newest, LOG_TIME_ENTRIES - 2)));
	} while (newest < NOTES);
	pthread_join(writer, NULL);
	shm_destroy(shm);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(readers_see_whole_states_in_order),
		cmocka_unit_test(a_write_cut_off_in_the_middle_is_not_read),
		cmocka_unit_test(freshness_is_judged_by_the_stamp),
		cmocka_unit_test(log_times_are_found_by_position),
		cmocka_unit_test(old_log_times_are_not_mixed_with_new_ones),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_condition.c
 *	  Whose conditions count, and for how long.
 *
 * test/unit/base/test_condition.c
 */
#include "rusd.h"

#include "base/ipc/condition.h"
#include "base/ipc/slot.h"

#include "../fixtures/cmocka_all.h"

#define NOW 1000

static int
set_up(void **state)
{
	ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + LINK_SLOTS + 2,
						.link_slots = LINK_SLOTS,
						.wal_buffer_bytes = 1 << 20,
						.wal_segment_bytes = 4 << 20,
						.frame_count = 1024};
	Shm *shm;

	assert_int_equal(shm_create(&layout, false, &shm), RUSD_OK);
	*state = shm;
	return 0;
}

static int
tear_down(void **state)
{
	shm_destroy(*state);
	return 0;
}

static void
end_process(Shm *shm, uint32_t slot)
{
	uint32_t generation = atomic_load(&shm->heads[slot].generation);

	slot_mark_dead(shm, slot);
	atomic_store(&shm->raft_acks[slot].generation, generation);
	atomic_store(&shm->applier_acks[slot].generation, generation);
	assert_true(slot_try_free(shm, slot));
}

static void
each_process_clears_only_its_own(void **state)
{
	Shm *shm = *state;

	assert_true(condition_raise(shm->areas[PROC_PAGER], CONDITION_DATA_CORRUPT, 7));
	assert_false(condition_raise(shm->areas[PROC_PAGER], CONDITION_DATA_CORRUPT, 8));
	assert_false(condition_clear(shm->areas[PROC_RAFT], CONDITION_DATA_CORRUPT));
	assert_non_null(conditions_find(shm, NOW, EFFECT_CORRUPT));
	assert_true(condition_clear(shm->areas[PROC_PAGER], CONDITION_DATA_CORRUPT));
	assert_null(conditions_find(shm, NOW, EFFECT_CORRUPT));
}

static void
only_reports_outlive_their_process(void **state)
{
	Shm *shm = *state;
	Conditions seen;
	uint32_t slot;

	assert_true(slot_allocate_link(shm, LINK_ACCEPTED, 0, &slot));
	condition_raise(shm->areas[slot], CONDITION_HISTORY_MISMATCH, 1);
	condition_report(shm->areas[slot], CONDITION_PEER_REFUSED, 2, NOW);
	end_process(shm, slot);
	conditions_read(shm, NOW + CONDITION_REPORT_NS - 1, &seen);
	assert_false(seen.is_raised[CONDITION_HISTORY_MISMATCH]);
	assert_true(seen.is_raised[CONDITION_PEER_REFUSED]);
	assert_int_equal(seen.details[CONDITION_PEER_REFUSED], 2);
	assert_null(conditions_find(shm, NOW + CONDITION_REPORT_NS, EFFECT_WARNING));
}

static void
backends_are_ignored(void **state)
{
	Shm *shm = *state;
	uint32_t slot;

	assert_true(slot_allocate(shm, &slot));
	condition_report(shm->areas[slot], CONDITION_DATA_CORRUPT, 1, NOW);
	assert_null(conditions_find(shm, NOW, EFFECT_CORRUPT));
	end_process(shm, slot);
	assert_null(conditions_find(shm, NOW, EFFECT_CORRUPT));
}

static void
no_text_is_truncated(void **state)
{
	char text[CONDITION_TEXT_BYTES];

	(void) state;
	for (Condition i = 0; i < CONDITION_COUNT; i++)
	{
		condition_describe(i, UINT64_MAX - 1, text);
		assert_true(strlen(text) < sizeof(text) - 1);
	}
}

static void
advice_follows_the_detail(void **state)
{
	static const char start[] = "the data file is corrupt: see the server log (page 17); a cluster";
	char text[CONDITION_TEXT_BYTES];

	(void) state;
	condition_describe(CONDITION_DATA_CORRUPT, 17, text);
	assert_memory_equal(text, start, strlen(start));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(each_process_clears_only_its_own, set_up, tear_down),
		cmocka_unit_test_setup_teardown(only_reports_outlive_their_process, set_up, tear_down),
		cmocka_unit_test_setup_teardown(backends_are_ignored, set_up, tear_down),
		cmocka_unit_test(no_text_is_truncated),
		cmocka_unit_test(advice_follows_the_detail),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

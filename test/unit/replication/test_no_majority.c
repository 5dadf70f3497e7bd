/*
 * test_no_majority.c
 *	  What is written to a log and never committed.
 *
 * test/unit/replication/test_no_majority.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/ipc/positions.h"
#include "base/utils/log.h"

#define PUTS 40
#define UNCOMMITTED 1000

/*
 * A leader is cut off while its clients write more than the WAL buffers hold.  The entries of the
 * next leader replace these.  The buffers must have room for them, and only they are applied.
 */
static void
what_is_not_committed_does_not_fill_the_buffers(void **state)
{
	Pair *pair = *state;
	Node *left_alone = &pair->source;
	Node *other = &pair->target;
	uint64_t last;

	assert_int_equal(node_begin(left_alone, pair->disks[0], 1), RUSD_OK);
	assert_int_equal(node_begin(other, pair->disks[1], 1), RUSD_OK);
	assert_int_equal(put_many(left_alone, 0, PUTS, 0), RUSD_OK);
	assert_int_equal(commit(left_alone), RUSD_OK);
	last = left_alone->index;

	assert_int_equal(put_many(left_alone, PUTS, PUTS + UNCOMMITTED, 1), RUSD_OK);
	assert_true(atomic_load(&left_alone->shm->positions->appended) -
					atomic_load(&left_alone->shm->positions->applied_position) >
				left_alone->shm->layout.wal_buffer_bytes);

	left_alone->index = last;
	assert_int_equal(put_many(left_alone, PUTS, 2 * PUTS, 2), RUSD_OK);
	assert_int_equal(commit(left_alone), RUSD_OK);
	assert_int_equal(atomic_load(&left_alone->shm->positions->applied_index), last + PUTS);

	assert_int_equal(put_many(other, 0, PUTS, 0), RUSD_OK);
	assert_int_equal(put_many(other, PUTS, 2 * PUTS, 2), RUSD_OK);
	assert_int_equal(commit(other), RUSD_OK);
	assert_same_state(left_alone, other);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(what_is_not_committed_does_not_fill_the_buffers,
										pair_set_up, pair_tear_down),
	};

	(void) log_open("fatal", "json", "stderr");
	return cmocka_run_group_tests(tests, NULL, NULL);
}

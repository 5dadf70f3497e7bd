/*
 * test_size.c
 *	  How long the data file is: after a start, a compaction and a defragmentation.
 *
 * test/unit/storage/test_size.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/utils/log.h"
#include "bootstrap/startup/startup.h"

#define FEW_FRAMES 2048
#define MANY_FRAMES (4 * FEW_FRAMES)
#define KEYS 600

static int
set_up(void **state)
{
	Pair *pair;
	int result = pair_set_up(state);

	pair = *state;
	assert_int_equal(node_start_frames(&pair->source, pair->disks[0], 1, FEW_FRAMES), RUSD_OK);
	pair->source.shm->layout.buffer_count = FEW_FRAMES;
	return result;
}

static void
put_all(Node *node, uint64_t keys)
{
	for (uint64_t key = 0; key < keys; key++)
	{
		assert_int_equal(put(node, key, key, 7000), RUSD_OK);
		if (key % 50 == 49)
			assert_int_equal(commit(node), RUSD_OK);
	}
}

/*
 * The file has as many pages as before, but the node may now have more.  The checkpointer may look at
 * the numbers before the applier has published its first root.
 */
static void
a_start_with_more_frames_counts_them_as_free(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	ShmLayout layout = node->shm->layout;
	char message[256] = "";
	RootState root;
	Shm *shm;

	put_all(node, KEYS);
	assert_int_equal(checkpoint(node), RUSD_OK);
	node_stop(node);
	layout.frame_count = MANY_FRAMES;
	assert_int_equal(shm_create(&layout, false, &shm), RUSD_OK);
	shm->fs = &pair->disks[0]->ops;
	assert_int_equal(node_start(shm, shm->fs, NULL, message, sizeof(message)), RUSD_OK);
	shm_root_read(shm, &root);
	shm_destroy(shm);
	assert_in_range(root.pages_used, KEYS, FEW_FRAMES);
	assert_int_equal(root.pages_free, MANY_FRAMES - root.pages_used);
}

/*
 * The defragmentation comes while the compaction has hardly begun.  The gaps are at the beginning of the
 * file, and the newest value is at its end.
 */
static void
a_defragmentation_fills_the_gaps_of_a_compaction(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	RootState root;

	put_all(node, KEYS);
	put_all(node, KEYS / 2);
	assert_int_equal(compact(node, 1 + KEYS + KEYS / 2), RUSD_OK);
	assert_int_equal(defragment(node), RUSD_OK);
	for (int turns = 0; turns < 100; turns++)
	{
		assert_int_equal(commit(node), RUSD_OK);
		node->now_ns += SECOND;
	}
	shm_root_read(node->shm, &root);
	assert_int_equal(root.compaction_done, root.compacted);
	assert_in_range(root.pages_end, root.pages_used, root.pages_used + root.pages_used / 8);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_start_with_more_frames_counts_them_as_free, set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(a_defragmentation_fills_the_gaps_of_a_compaction, set_up,
										pair_tear_down),
	};

	(void) log_open("fatal", "json", "stderr");
	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_replay.c
 *	  What keeps a replay short: it seldom waits for the pager, and changes are counted.
 *
 * test/unit/storage/test_replay.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/ipc/positions.h"
#include "base/ipc/slot.h"
#include "storage/wal/recovery.h"

/* A delete looks for its key before it changes the tree, as a compare does. */
static void
a_replay_asks_for_many_leaves_at_once(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;

	for (int deletes = 0; deletes < 2; deletes++)
	{
		/* A root for each put, so that neighbours in the tree are none in the file. */
		for (uint64_t i = 0; i < 400; i++)
		{
			assert_int_equal(put(node, i * 37 % 400, i, 900), RUSD_OK);
			assert_int_equal(commit(node), RUSD_OK);
		}
		assert_int_equal(checkpoint(node), RUSD_OK);
		for (uint64_t key = 0; key < 400; key += 7)
			assert_int_equal(deletes ? delete_key(node, key) : put(node, key, 0, 900), RUSD_OK);
		assert_int_equal(settle(node), RUSD_OK);
		restart(node, 1);
		node->shm->recovered->hard_state.commit_index = node->index;
		node->shm->layout.cached_count = 0;
		assert_int_equal(commit(node), RUSD_OK);
		/* Each of the 58 entries needs another leaf. */
		assert_in_range(node->waits, 1, 35);
	}
}

/* Starts as if the log had so many committed entries and bytes behind the checkpoint, and reads so many keys. */
static uint64_t
pages_checked_for(Node *node, uint64_t entries, uint64_t bytes, uint64_t keys)
{
	uint64_t checked = 0;
	PageAccess access;
	RootState root;

	restart(node, 1);
	shm_root_read(node->shm, &root);
	node->shm->recovered->hard_state.commit_index = root.applied_index + entries;
	node->shm->recovered->commit_position = node->shm->recovered->replay_position + bytes;
	node->shm->layout.cached_count = 0;
	access = node->reader;
	access.slot = PROC_APPLIER;
	access.area = node->shm->areas[PROC_APPLIER];
	applier_destroy(node->applier);
	assert_int_equal(applier_create(node->shm, node->fs, &node->clock, access, -1, &node->applier),
					 RUSD_OK);
	for (uint64_t key = 0; key < keys; key++)
		assert_int_equal(
			tree_seek_weight(&(TreeCursor){.depth = 0}, &access, root.keys, store_weigh_keys, key),
			RUSD_OK);
	while (pager_step(node->pager) == RUSD_OK)
		continue;
	for (uint64_t page = 0; page < root.pages_end; page++)
		checked += atomic_load(&node->shm->page_meta[page].state) == PAGE_STORED;
	return checked;
}

/* Nobody has to ask for them.  A short replay would not want most of them, nor one that changes few keys. */
static void
the_leaves_of_a_long_replay_are_checked_ahead(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	uint64_t leaves, asked, inner;
	uint32_t hash;
	RootState root;

	for (uint64_t i = 0; i < 1000; i++)
		assert_int_equal(put(node, i * 37 % 1000, i, 900), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	hash = state_hash(node, &root);
	assert_int_equal(tree_count_leaves(&node->reader, root.keys, NULL, NULL, &leaves), RUSD_OK);
	/* Without any replay, the pager checks what is asked for, and its neighbours in the file. */
	asked = pages_checked_for(node, 0, 0, 100);
	inner = pages_checked_for(node, leaves, 0, 0);
	assert_in_range(asked + inner, 0, leaves - 1);
	assert_in_range(pages_checked_for(node, leaves - 1, 0, 100), 0, asked + inner);
	assert_in_range(pages_checked_for(node, leaves, 0, 100), leaves, root.pages_used);
	assert_in_range(pages_checked_for(node, 1, leaves * 100, 100), 0, asked + inner);
	/* One large transaction may change a key in each leaf. */
	assert_in_range(pages_checked_for(node, 1, leaves * 900, 100), leaves, root.pages_used);
	assert_int_equal(state_hash(node, &root), hash);
}

/* Checkpoints keep a replay short by this count. */
static void
puts_and_deletes_count_as_changes(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	uint64_t before = atomic_load(&node->shm->positions->keys_changed);

	for (uint64_t key = 0; key < 10; key++)
		assert_int_equal(put(node, key, 0, 10), RUSD_OK);
	/* Only three of these exist. */
	for (uint64_t key = 7; key < 20; key++)
		assert_int_equal(delete_key(node, key), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	assert_int_equal(node->shm->checkpoint_root->keys_changed, before + 13);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_replay_asks_for_many_leaves_at_once, source_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(the_leaves_of_a_long_replay_are_checked_ahead,
										source_set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(puts_and_deletes_count_as_changes, source_set_up,
										pair_tear_down),
	};

	return node_run(tests, lengthof(tests));
}

/*
 * test_halves.c
 *	  Pages that are split, in a whole node: they leave the memory, come back, and are sent to others.
 *
 * The node has memory for an eighth of its frames.  The test plays raft and the backends.
 *
 * test/unit/storage/test_halves.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/pagecache/checkpoint_int.h"
#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/ipc/positions.h"

#define BUFFERS (FRAMES / 8)
#define KEYS 200

static int
set_up(void **state)
{
	Pair *pair;
	int result = pair_set_up(state);

	pair = *state;
	assert_int_equal(node_begin(&pair->source, pair->disks[0], 1), RUSD_OK);
	add_member(&pair->source, 1, 0);
	assert_int_equal(raise_level(&pair->source, RUSD_LEVEL), RUSD_OK);
	return result;
}

/* Writes every `step`th key, with a checkpoint now and then. */
static void
write_keys(Node *node, uint64_t seed, uint64_t step)
{
	for (uint64_t key = 0; key < KEYS; key += step)
	{
		assert_int_equal(put(node, key, key + seed, HALF_VALUE), RUSD_OK);
		if (key % 20 != 0)
			continue;
		assert_int_equal(commit(node), RUSD_OK);
		assert_int_equal(checkpoint(node), RUSD_OK);
	}
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
}

static uint64_t
count_halves(const Node *node, PageState state)
{
	uint64_t count = 0;

	for (uint64_t half = 0; half < 2 * node->shm->layout.frame_count; half++)
		count += atomic_load(&node->shm->half_meta[half].state) == state;
	return count;
}

static void
halves_leave_the_memory(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	RootState root;
	uint32_t hash;

	write_keys(node, 1, 1);
	write_keys(node, 2, 3);
	hash = state_hash(node, &root);
	/* For a while the frames stay warm. */
	for (int i = 0; i < 900; i++)
	{
		bool did = false;

		node->now_ns += SECOND / 10;
		assert_int_equal(node_turn(node, &did), RUSD_OK);
	}
	assert_true(root.pages_used > BUFFERS / 2);
	assert_in_range(frames_with_memory(node->shm), 0, BUFFERS / 2);
	assert_in_range(count_halves(node, PAGE_STORED) + count_halves(node, PAGE_ABSENT), KEYS / 2,
					2 * KEYS);
	assert_int_equal(state_hash(node, &root), hash);
	/* Places whose other half is in the file only are used again. */
	write_keys(node, 3, 2);
	hash = state_hash(node, &root);
	/* The same after a start, when all pages are in the file only. */
	restart(node, 1);
	assert_int_equal(state_hash(node, &root), hash);
	assert_int_equal(frames_with_memory(node->shm), 0);
	write_keys(node, 4, 3);
}

/* Whole pages and halves take turns in the file.  Each kind alone would need a write for every page. */
static void
halves_are_written_with_their_neighbours(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	RootState root;
	uint64_t writes;
	uint32_t hash;

	node->shm->layout.buffer_count = node->shm->layout.frame_count;
	for (uint64_t key = 0; key < KEYS; key++)
		assert_int_equal(put(node, key, key, key % 3 == 0 ? 7000 : HALF_VALUE), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	hash = state_hash(node, &root);
	writes = pair->disks[0]->writes;
	assert_int_equal(checkpoint(node), RUSD_OK);
	assert_in_range(pair->disks[0]->writes - writes, root.pages_used / RUN_PAGES,
					root.pages_used / 4);
	restart(node, 1);
	assert_int_equal(state_hash(node, &root), hash);
}

static void
halves_are_sent(void **state)
{
	Pair *pair = *state;
	Node *source = &pair->source;
	Node *target = &pair->target;

	write_keys(source, 1, 1);
	for (uint64_t key = 0; key < KEYS; key += 3)
		assert_int_equal(delete_key(source, key), RUSD_OK);
	assert_int_equal(commit(source), RUSD_OK);
	make_target(target, pair->disks[1], 0);
	assert_int_equal(receive_and_install(source, target), RUSD_OK);
	assert_same_state(source, target);
	assert_true(count_halves(target, PAGE_ABSENT) + count_halves(target, PAGE_STORED) > KEYS / 3);
	/* What was installed is a store like any other. */
	restart(target, 2);
	assert_same_state(source, target);
	write_keys(target, 5, 2);
}

/*
 * All keys that share their page with another one lose that.  A defragmentation lets those that stay share
 * pages again, and cuts the file.
 */
static void
halves_are_joined(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	uint64_t frames = node->shm->layout.frame_count;
	RootState before;
	RootState after;
	uint32_t hash;

	/* If memory were short, no page would move. */
	node->shm->layout.buffer_count = node->shm->layout.frame_count;
	write_keys(node, 1, 1);
	for (uint64_t key = 0; key < KEYS; key += 2)
		assert_int_equal(delete_key(node, key), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	shm_root_read(node->shm, &before);
	assert_int_equal(compact(node, before.revision), RUSD_OK);
	finish_compaction(node);
	assert_int_equal(checkpoint(node), RUSD_OK);
	hash = state_hash(node, &before);
	/* Two halves count as one page, wherever they are.  So there is room for new keys at once. */
	assert_in_range(before.pages_used, KEYS / 4, KEYS / 3);
	assert_true(frames - before.pages_free > KEYS / 2);
	assert_int_equal(defragment(node), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(state_hash(node, &after), hash);
	assert_in_range(after.pages_used, KEYS / 4, KEYS / 3);
	assert_in_range(after.pages_end, KEYS / 4, before.pages_end / 2);
	restart(node, 1);
	assert_int_equal(state_hash(node, &after), hash);
}

/*
 * A restored file has nothing behind its last half.  It is whole, and on a full disk nothing of it is cut
 * off.
 */
static void
a_file_may_end_with_half_a_page(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	uint64_t end, key = 0;
	RootState root;
	SimInode *file;
	uint32_t hash;

	do
	{
		assert_int_equal(put(node, key, key, HALF_VALUE), RUSD_OK);
		key++;
		assert_int_equal(commit(node), RUSD_OK);
		assert_int_equal(checkpoint(node), RUSD_OK);
		hash = state_hash(node, &root);
		end = root.pages_end;
	} while (atomic_load(&node->shm->page_meta[end - 1].state) != PAGE_SPLIT ||
			 atomic_load(&node->shm->half_meta[2 * end - 1].state) == PAGE_RESIDENT);
	for (int turn = 0; turn < 2; turn++)
	{
		node_stop(node);
		sim_disk_kill(node->disk);
		file = sim_disk_inode(node->disk, "data.0");
		file->live_size = file->durable_size = end * PAGE_BYTES - HALF_BYTES;
		assert_int_equal(node_begin(node, node->disk, 1), RUSD_OK);
		assert_int_equal(blocks_give_back(node->checkpointer), RUSD_OK);
		assert_int_equal(file->live_size, end * PAGE_BYTES - HALF_BYTES);
		assert_int_equal(state_hash(node, &root), hash);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(halves_leave_the_memory, set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(halves_are_written_with_their_neighbours, set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(halves_are_sent, set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(halves_are_joined, set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(a_file_may_end_with_half_a_page, set_up, pair_tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

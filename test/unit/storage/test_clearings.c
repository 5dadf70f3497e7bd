/*
 * test_clearings.c
 *	  Keys that were deleted at once, in a whole node: they are on the disk, move there, go, and are sent to others.
 *
 * The second node deletes the same keys one by one.
 *
 * test/unit/storage/test_clearings.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"

static void
begin(Node *node, SimDisk *disk, uint64_t member)
{
	assert_int_equal(node_begin(node, disk, member), RUSD_OK);
	add_member(node, 1, 0);
	assert_int_equal(raise_level(node, RUSD_LEVEL), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
}

/* The hash of all that clients can read at this revision and above the compaction point. */
static uint32_t
hash_at(Node *node, int64_t revision)
{
	Snapshot snapshot;
	int64_t compacted;
	int64_t hashed;
	uint32_t value;
	HashKv *hash;
	Status status;

	assert_int_equal(snapshot_pin(&node->reader, &snapshot), RUSD_OK);
	assert_int_equal(hash_kv_begin(&snapshot, revision, true, &hash), RUSD_OK);
	while ((status = hash_kv_step(hash, &value, &compacted, &hashed)) == RUSD_AGAIN)
		continue;
	assert_int_equal(status, RUSD_OK);
	hash_kv_end(hash);
	snapshot_unpin(&snapshot);
	return value;
}

static RootState
root_of(const Node *node)
{
	RootState root;

	shm_root_read(node->shm, &root);
	return root;
}

/* The hash of the compacted revision itself is another one if its compaction was broken off. */
static void
assert_same_history(Node *a, Node *b)
{
	RootState root = root_of(a);

	assert_int_equal(root.revision, root_of(b).revision);
	assert_true(root.revision > root.compacted);
	for (int64_t revision = Max(root.compacted, 0) + 1; revision < root.revision; revision += 7)
		assert_int_equal(hash_at(a, revision), hash_at(b, revision));
	assert_int_equal(hash_at(a, root.revision), hash_at(b, root.revision));
}

static uint32_t
count_clearings_of(Node *node)
{
	Snapshot snapshot;
	TreeRoot root;
	uint32_t count = 0;

	assert_int_equal(snapshot_pin(&node->reader, &snapshot), RUSD_OK);
	while (store_tree(&snapshot, STORE_TREES + count, &root) == RUSD_OK)
		count++;
	snapshot_unpin(&snapshot);
	return count;
}

/* Puts some keys and deletes them, as a whole or one by one. */
static void
put_and_delete(Node *node, uint64_t seed, bool clears)
{
	clear_keys_min = clears ? 1 : UINT64_MAX;
	assert_int_equal(put_many(node, 0, 70, seed), RUSD_OK);
	assert_int_equal(delete_all(node), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
}

static void
they_are_stored_and_sent(void **state)
{
	Pair *pair = *state;
	Node *source = &pair->source;
	Node *target = &pair->target;

	begin(source, pair->disks[0], 1);
	begin(target, pair->disks[1], 1);
	for (uint64_t round = 0; round < 3; round++)
	{
		put_and_delete(source, round, true);
		put_and_delete(target, round, false);
	}
	assert_int_equal(count_clearings_of(source), 3);
	assert_int_equal(count_clearings_of(target), 0);
	assert_same_history(source, target);
	assert_int_equal(checkpoint(source), RUSD_OK);
	restart(source, 1);
	assert_same_history(source, target);
	assert_int_equal(defragment(source), RUSD_OK);
	assert_int_equal(commit(source), RUSD_OK);
	assert_same_history(source, target);
	assert_int_equal(count_clearings_of(source), 3);

	/* The other member gets them, and goes on with them. */
	put_and_delete(source, 4, true);
	assert_int_equal(receive_and_install(source, target), RUSD_OK);
	assert_int_equal(count_clearings_of(target), 4);
	assert_same_history(source, target);
	restart(target, 1);
	assert_same_history(source, target);
}

/* The power fails while a compaction removes them. */
static void
a_removal_goes_on_after_a_crash(void **state)
{
	Pair *pair = *state;
	Node *source = &pair->source;
	Node *target = &pair->target;
	uint64_t used = 0;
	int64_t revision;

	begin(source, pair->disks[0], 1);
	begin(target, pair->disks[1], 1);
	for (uint64_t round = 0; round < 12; round++)
	{
		put_and_delete(source, round, true);
		put_and_delete(target, round, false);
		/* Now at the deletion, now above it. */
		for (uint64_t i = 0; i < round % 2; i++)
		{
			assert_int_equal(put(source, 1, i, 10), RUSD_OK);
			assert_int_equal(put(target, 1, i, 10), RUSD_OK);
		}
		assert_int_equal(commit(source), RUSD_OK);
		assert_int_equal(commit(target), RUSD_OK);
		revision = root_of(source).revision;
		assert_int_equal(compact(source, revision), RUSD_OK);
		assert_int_equal(compact(target, revision), RUSD_OK);
		atomic_store(&source->shm->positions->committed_by_peers,
					 atomic_load(&source->shm->positions->appended));
		for (uint64_t turn = 0; turn < 3 * round; turn++)
		{
			bool did = false;

			source->now_ns += SECOND / 100;
			atomic_fetch_add(&source->shm->requests->checkpoint_wanted, 1);
			assert_int_equal(node_turn(source, &did), RUSD_OK);
		}
		clear_keys_min = 1;
		restart(source, 1);
		/* The log may not have had the entry yet. */
		assert_int_equal(compact(source, revision), RUSD_OK);
		assert_int_equal(commit(source), RUSD_OK);
		finish_compaction(source);
		finish_compaction(target);
		assert_int_equal(put(source, 2, round, 7000), RUSD_OK);
		assert_int_equal(put(target, 2, round, 7000), RUSD_OK);
		assert_int_equal(commit(source), RUSD_OK);
		assert_int_equal(commit(target), RUSD_OK);
		assert_same_history(source, target);
		assert_int_equal(count_clearings_of(source), round % 2 == 0);
		/* No page is lost. */
		if (round == 3)
			used = root_of(source).pages_used;
		if (round % 2 == 1 && round > 3)
			assert_in_range(root_of(source).pages_used, 1, used + 2);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(they_are_stored_and_sent, pair_set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(a_removal_goes_on_after_a_crash, pair_set_up,
										pair_tear_down),
	};

	return node_run(tests, lengthof(tests));
}

/*
 * test_node_crash.c
 *	  A node loses its power in each call that changes its disk, and is started again: what the simulator
 *	  would meet too seldom.
 *
 * test/unit/storage/test_node_crash.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/format/entry.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "bootstrap/startup/startup.h"
#include "replication/history/identity.h"
#include "storage/wal/recovery.h"

#define PUTS 40

static int64_t
revision_of(const Node *node)
{
	RootState root;

	shm_root_read(node->shm, &root);
	return root.revision;
}

/* The newest revision is a deletion.  A compaction at it removes its record too. */
static void
make_deleted(Node *node, SimDisk *disk)
{
	assert_int_equal(node_begin(node, disk, 1), RUSD_OK);
	add_member(node, 1, 0);
	assert_int_equal(put_many(node, 0, PUTS, 0), RUSD_OK);
	assert_int_equal(delete_key(node, PUTS - 1), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
}

/*
 * [store-7] etcd's "revision going back": a crash in a compaction that had removed the newest
 * record, a tombstone, made the next start take the revision before it for the newest (KV-2,
 * COMPACT-6).
 */
static void
a_crash_in_compaction_takes_no_revision_back(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	bool finished = false;
	int64_t revision;

	make_deleted(node, pair->disks[0]);
	revision = revision_of(node);
	assert_int_equal(revision, 1 + PUTS + 1);
	node_stop(node);
	sim_disk_kill(pair->disks[0]);
	for (uint64_t calls = 0; !finished; calls++)
	{
		SimDisk *disk = sim_disk_copy(pair->disks[0], calls + 1);

		assert_true(calls < 2000);
		assert_int_equal(node_begin(node, disk, 1), RUSD_OK);
		disk->power_left = calls;
		finished = compact(node, revision) == RUSD_OK && commit(node) == RUSD_OK &&
				   checkpoint(node) == RUSD_OK;
		assert_true(finished || disk->is_cut);
		restart(node, 1);
		assert_int_equal(revision_of(node), revision);
		assert_int_equal(put(node, 1, 1, 10), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
		assert_int_equal(revision_of(node), revision + 1);
		node_stop(node);
		sim_disk_destroy(disk);
	}
}

/*
 * After a restart a member connects to the members that recovery has found, because the applier has
 * not caught up yet.
 */
static void
members_are_known_before_the_log_is_applied_again(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	RaftConfiguration configuration;
	HardState committed;

	assert_int_equal(node_begin(node, pair->disks[0], 1), RUSD_OK);
	add_member(node, 1, 0);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	add_member(node, 2, 1);
	committed = (HardState){.term = TERM, .commit_index = node->index, .commit_term = TERM};
	assert_int_equal(append(node, ENTRY_HARD_STATE, 0, &committed, sizeof(committed)), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	restart(node, 1);
	assert_true(node_members(node->shm, &configuration));
	assert_int_equal(configuration.member_count, 2);
	assert_int_equal(settle(node), RUSD_OK);
	assert_true(node_members(node->shm, &configuration));
	assert_int_equal(configuration.member_count, 2);
}

/* What is in the log is committed as soon as it is flushed. */
static void
commit_soon(Node *node)
{
	atomic_store(&node->shm->positions->committed_by_peers,
				 atomic_load(&node->shm->positions->appended));
}

/*
 * Every fourth long value stays, and the others are compacted.  So the pages that move do not follow
 * each other, and the pager does not read them together.
 */
static void
write_long_values(Node *node, uint64_t round)
{
	for (uint64_t i = 0; i < 100; i++)
		assert_int_equal(put(node, i % 4 == 0 ? i : 1, round + i, 12000), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(compact(node, revision_of(node)), RUSD_OK);
	finish_compaction(node);
	assert_int_equal(checkpoint(node), RUSD_OK);
}

/* Clients write meanwhile, and one checkpoint follows the other. */
static void
defragment_some_turns(Pair *pair, uint64_t turns)
{
	Node *node = &pair->source;

	forget_pages(node);
	/* If memory were short, no page would move. */
	node->shm->layout.buffer_count = node->shm->layout.frame_count;
	assert_int_equal(defragment(node), RUSD_OK);
	commit_soon(node);
	for (uint64_t turn = 0; turn < turns; turn++)
	{
		bool did = false;

		if (turn % 3 == 0)
		{
			assert_int_equal(put(node, 2, turn, 10), RUSD_OK);
			assert_int_equal(put(&pair->target, 2, turn, 10), RUSD_OK);
			commit_soon(node);
		}
		atomic_fetch_add(&node->shm->requests->checkpoint_wanted, 1);
		assert_int_equal(node_turn(node, &did), RUSD_OK);
	}
}

/*
 * The power fails while a defragmentation moves some pages and waits for others.  The second node does
 * not defragment, and its power stays on.
 */
static void
a_crash_while_pages_move_loses_nothing(void **state)
{
	Pair *pair = *state;

	assert_int_equal(node_begin(&pair->source, pair->disks[0], 1), RUSD_OK);
	assert_int_equal(node_begin(&pair->target, pair->disks[1], 1), RUSD_OK);
	for (uint64_t round = 0; round < 20; round++)
	{
		write_long_values(&pair->source, round);
		write_long_values(&pair->target, round);
		defragment_some_turns(pair, 12 + 3 * round);
		restart(&pair->source, 1);
		finish_compaction(&pair->source);
		finish_compaction(&pair->target);
		assert_same_state(&pair->source, &pair->target);
	}
}

#define ROUNDS 2
#define PUTS_A_ROUND 140

static Status
put_in_round(Node *node, uint64_t round, uint64_t key)
{
	return put(node, key, 100 * round + key, 7000);
}

/* What a node holds after each of the puts, if nothing happens to it. */
static void
note_states(Node *node, uint32_t *hashes)
{
	RootState root;

	for (uint64_t i = 0; i < ROUNDS * PUTS_A_ROUND; i++)
	{
		hashes[i] = state_hash(node, &root);
		assert_int_equal(put_in_round(node, i / PUTS_A_ROUND, i % PUTS_A_ROUND), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
	}
	hashes[ROUNDS * PUTS_A_ROUND] = state_hash(node, &root);
}

/*
 * Twice the disk gets full in the middle of a checkpoint, of which some pages are only in the file.  The
 * third one has room.
 */
static Status
live_through_a_full_disk(Node *node)
{
	Status status = RUSD_OK;

	for (uint64_t round = 0; round < ROUNDS && status == RUSD_OK; round++)
	{
		for (uint64_t key = 0; key < PUTS_A_ROUND && status == RUSD_OK; key++)
			status = put_in_round(node, round, key);
		if (status == RUSD_OK)
			status = settle(node);
		if (status == RUSD_OK)
			status = checkpoint_until_early(node);
		if (status == RUSD_OK)
			status = checkpoint_is_given_up(node);
		if (status == RUSD_OK)
			status = commit(node);
		node->now_ns += 10 * SECOND;
	}
	return status == RUSD_OK ? checkpoint(node) : status;
}

static void
a_crash_around_a_full_disk_loses_nothing(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	uint32_t hashes[ROUNDS * PUTS_A_ROUND + 1];
	bool finished = false;
	int64_t first;
	SimDisk *disk;

	assert_int_equal(node_begin(node, pair->disks[0], 1), RUSD_OK);
	assert_int_equal(put_many(node, 0, PUTS, 0), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	first = revision_of(node);
	node_stop(node);
	sim_disk_kill(pair->disks[0]);
	disk = sim_disk_copy(pair->disks[0], 1);
	assert_int_equal(node_begin(node, disk, 1), RUSD_OK);
	note_states(node, hashes);
	node_stop(node);
	sim_disk_destroy(disk);
	for (uint64_t calls = 0; !finished; calls++)
	{
		RootState root;
		uint32_t hash;

		assert_true(calls < 5000);
		disk = sim_disk_copy(pair->disks[0], calls + 1);
		/* A checkpoint has more pages than are written in one turn. */
		assert_int_equal(node_start_frames(node, disk, 1, 2 * FRAMES), RUSD_OK);
		node->shm->layout.entry_count = 8;
		disk->power_left = calls;
		finished = live_through_a_full_disk(node) == RUSD_OK;
		assert_true(finished || disk->is_cut);
		restart(node, 1);
		assert_int_equal(commit(node), RUSD_OK);
		hash = state_hash(node, &root);
		assert_in_range(root.revision, first, first + ROUNDS * PUTS_A_ROUND);
		assert_int_equal(hash, hashes[root.revision - first]);
		assert_int_equal(checkpoint(node), RUSD_OK);
		assert_int_equal(state_hash(node, &root), hash);
		node_stop(node);
		sim_disk_destroy(disk);
	}
}

static uint32_t
version_of(Node *node)
{
	uint32_t version;

	assert_int_equal(version_file_read(node->fs, &version), RUSD_OK);
	return version;
}

/* Programs before the previous release may misread the cells, whatever level the store has. */
static void
new_cells_lock_out_older_programs(void **state)
{
	Pair *pair = *state;

	assert_int_equal(node_begin(&pair->source, pair->disks[0], 1), RUSD_OK);
	assert_int_equal(put_many(&pair->source, 0, 10, 0), RUSD_OK);
	assert_int_equal(commit(&pair->source), RUSD_OK);
	assert_int_equal(version_of(&pair->source), LEVEL_OLDEST);
	assert_int_equal(checkpoint(&pair->source), RUSD_OK);
	assert_int_equal(version_of(&pair->source), LEVEL_OLDEST);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(members_are_known_before_the_log_is_applied_again,
										pair_set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(a_crash_in_compaction_takes_no_revision_back, pair_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(a_crash_around_a_full_disk_loses_nothing, pair_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(a_crash_while_pages_move_loses_nothing, pair_set_up,
										pair_tear_down),
	};
	const struct CMUnitTest from_level_1[] = {
		cmocka_unit_test_setup_teardown(new_cells_lock_out_older_programs, pair_set_up,
										pair_tear_down),
	};
	int failed;

	(void) log_open("fatal", "json", "stderr");
	failed = cmocka_run_group_tests(from_level_1, NULL, NULL);
	return failed + node_run(tests, lengthof(tests));
}

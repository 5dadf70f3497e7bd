/*
 * test_release.c
 *	  Frames whose memory is taken back: when, and who can still read them.
 *
 * The node has memory for an eighth of its frames.  The test plays raft and the backends.
 *
 * test/unit/storage/test_release.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "storage/store/snapshot.h"
#include "storage/store/store.h"
#include "storage/wal/recovery.h"

#define BUFFERS (FRAMES / 8)

/* Writes more pages than a quarter of the buffers, and a checkpoint of them. */
static void
write_much(Node *node, uint64_t seed)
{
	for (uint64_t i = 0; i < 60; i += 12)
	{
		for (uint64_t key = i; key < i + 12; key++)
			assert_int_equal(put(node, key, key + seed, 7000), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
		assert_int_equal(checkpoint(node), RUSD_OK);
	}
}

/* Many turns, with time between them: the checkpointer waits for readers, but not for ever. */
static void
let_time_pass(Node *node)
{
	for (int i = 0; i < 100; i++)
	{
		bool did = false;

		node->now_ns += SECOND / 10;
		assert_int_equal(node_turn(node, &did), RUSD_OK);
	}
}

static uint32_t
state_of(const Node *node, const PageHeader *page)
{
	return atomic_load(&node->shm->page_meta[page->number].state);
}

static void
memory_comes_back(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	RootState root;
	uint32_t hash;

	write_much(node, 1);
	hash = state_hash(node, &root);
	assert_true(root.pages_used > BUFFERS / 2);
	let_time_pass(node);
	assert_true(frames_with_pages(node->shm) <= BUFFERS / 2);
	assert_false(frames_are_many(node->shm));
	/* For a while the frames stay warm. */
	for (int i = 0; i < 8; i++)
		let_time_pass(node);
	assert_true(frames_with_memory(node->shm) <= BUFFERS / 2);
	assert_int_equal(state_hash(node, &root), hash);
	/* The same after a start, when all pages are in the file only. */
	restart(node, 1);
	assert_int_equal(state_hash(node, &root), hash);
	assert_int_equal(frames_with_memory(node->shm), 0);
}

/* [pagecache-12] */
static void
a_reader_keeps_what_it_sees(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	Snapshot snapshot;
	const PageHeader *page;
	uint8_t copy[PAGE_BYTES];

	assert_int_equal(put_many(node, 0, 12, 1), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(snapshot_pin(&node->reader, &snapshot), RUSD_OK);
	assert_int_equal(
		page_get(&node->reader, snapshot.root.keys.page, snapshot.root.keys.birth, &page), RUSD_OK);
	assert_int_equal(state_of(node, page), PAGE_RESIDENT);
	memcpy(copy, page, PAGE_BYTES);

	write_much(node, 100);
	let_time_pass(node);
	assert_memory_equal(copy, page, PAGE_BYTES);
	/* It keeps nothing that is newer than its root. */
	assert_true(frames_with_pages(node->shm) <= BUFFERS / 2);
	for (int i = 0; i < 8; i++)
		let_time_pass(node);
	assert_true(frames_with_memory(node->shm) <= BUFFERS / 2);
	assert_memory_equal(copy, page, PAGE_BYTES);

	snapshot_unpin(&snapshot);
	write_much(node, 200);
	let_time_pass(node);
	assert_int_not_equal(state_of(node, (const PageHeader *) (const void *) copy), PAGE_LEAVING);
}

/*
 * A reader that is in the middle of its work when a frame begins to leave.  It finds its page there
 * until it is done, and the next one finds it in the file.
 */
static void
a_frame_waits_for_its_reader(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	Snapshot snapshot;
	const PageHeader *frame;
	const PageHeader *again;
	uint64_t number;
	uint64_t birth;

	write_much(node, 1);
	assert_int_equal(put_many(node, 0, 30, 50), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(snapshot_pin(&node->reader, &snapshot), RUSD_OK);
	number = snapshot.root.keys.page;
	birth = snapshot.root.keys.birth;
	assert_int_equal(page_get(&node->reader, number, birth, &frame), RUSD_OK);
	assert_ptr_equal(frame, page_in_frame(node->shm, number));
	assert_int_equal(checkpoint(node), RUSD_OK);
	for (int i = 0; i < 20; i++)
	{
		bool did = false;

		assert_int_equal(node_turn(node, &did), RUSD_OK);
		assert_int_equal(frame->number, number);
	}
	snapshot_unpin(&snapshot);
	write_much(node, 300);
	let_time_pass(node);
	assert_int_equal(snapshot_pin(&node->reader, &snapshot), RUSD_OK);
	assert_int_equal(
		page_get(&node->reader, snapshot.root.keys.page, snapshot.root.keys.birth, &again),
		RUSD_OK);
	assert_int_equal(again->birth, snapshot.root.keys.birth);
	snapshot_unpin(&snapshot);
}

/*
 * There is always a reader, though each one takes only 200 ms.  Together they must not hold up the
 * writes.
 */
static void
readers_that_overlap_hold_nothing_up(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	PageAccess *const readers[] = {&node->reader, &node->transfer};
	Snapshot snapshots[2] = {{.pin = -1}, {.pin = -1}};
	ShmPositions *positions = node->shm->positions;

	for (uint64_t i = 0; i < 400; i++)
	{
		Snapshot *snapshot = &snapshots[i % 2];
		bool did = false;

		snapshot_unpin(snapshot);
		assert_int_equal(snapshot_pin(readers[i % 2], snapshot), RUSD_OK);
		if (i % 2 == 0 && i < 300)
			assert_int_equal(put(node, i / 2, i, 7000), RUSD_OK);
		for (int turns = 0; turns < 20; turns++)
			assert_int_equal(node_turn(node, &did), RUSD_OK);
		atomic_store(&positions->committed_by_peers, atomic_load(&positions->appended));
		node->now_ns += SECOND / 10;
	}
	assert_int_equal(atomic_load(&positions->applied_position), atomic_load(&positions->appended));
	snapshot_unpin(&snapshots[0]);
	snapshot_unpin(&snapshots[1]);
}

/*
 * Nothing is applied while only the reserved half of the buffers is left, unless waiting does not
 * help.
 */
static void
writes_wait_for_memory(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	uint64_t most = 0;

	for (uint64_t i = 0; i < 40; i++)
	{
		assert_int_equal(put(node, i % 60, i, 7000), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
		most = Max(most, frames_with_memory(node->shm));
	}
	assert_in_range(most, BUFFERS / 4, BUFFERS);
	assert_int_equal(atomic_load(&node->shm->positions->applied_position),
					 atomic_load(&node->shm->positions->appended));
}

/* A page that was written to the wrong place, after the pager has seen the right one. */
static void
a_misdirected_write_shows(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	Snapshot snapshot;
	const PageHeader *page;
	SimInode *inode;

	write_much(node, 1);
	restart(node, 1);
	assert_int_equal(snapshot_pin(&node->reader, &snapshot), RUSD_OK);
	assert_int_equal(
		page_get(&node->reader, snapshot.root.keys.page, snapshot.root.keys.birth, &page), RUSD_OK);
	assert_int_equal(state_of(node, page), PAGE_STORED);
	inode = sim_disk_inode(pair->disks[0], "data.0");
	assert_non_null(inode);
	((PageHeader *) (inode->live + snapshot.root.keys.page * PAGE_BYTES))->number++;
	assert_int_equal(page->number, snapshot.root.keys.page);
	page_drop_copies(node->shm);
	assert_int_equal(
		page_get(&node->reader, snapshot.root.keys.page, snapshot.root.keys.birth, &page),
		RUSD_DAMAGED);
	snapshot_unpin(&snapshot);
}

/* The pager notes how chains go on, so that the applier can free them without reading them. */
static void
the_way_of_a_chain_is_known(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	const PageMeta *meta;
	const PageHeader *page;
	TreeCursor cursor;
	Snapshot snapshot;

	assert_int_equal(put(node, 1, 1, 14000), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	restart(node, 1);
	assert_int_equal(snapshot_pin(&node->reader, &snapshot), RUSD_OK);
	assert_int_equal(tree_seek(&cursor, &node->reader, snapshot.root.keys, &(TreeKey){.hi = 0}),
					 RUSD_OK);
	meta = page_meta_of(node->shm, cursor.cell.value_overflow_page);
	assert_int_equal(page_get(&node->reader, cursor.cell.value_overflow_page,
							  cursor.cell.value_overflow_birth, &page),
					 RUSD_OK);
	assert_int_equal(page->kind, PAGE_OVERFLOW);
	assert_int_equal(atomic_load(&meta->to_next), 1);
	meta = page_meta_of(node->shm, page_whole(cursor.cell.value_overflow_page) + 1);
	assert_int_equal(atomic_load(&meta->to_next), 0);
	snapshot_unpin(&snapshot);
}

static uint64_t
file_pages(const Pair *pair)
{
	return sim_disk_inode(pair->disks[0], "data.0")->live_size / PAGE_BYTES;
}

/*
 * When pages at the end become free after a checkpoint, the file is longer than it needs to be.  It is
 * cut when nothing is written, without another checkpoint.
 */
static void
the_file_is_cut_in_quiet_times(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	Checkpointer *fresh;
	uint64_t needed, taken;
	int file;

	write_much(node, 1);
	let_time_pass(node);
	taken = atomic_load(&node->shm->positions->pages_taken);
	needed = file_pages(pair);
	file = node->fs->open(node->fs, "data.0", O_RDWR);
	assert_int_equal(node->fs->truncate(node->fs, file, (needed + 200) * PAGE_BYTES), 0);
	node->fs->close(node->fs, file);
	/* A checkpointer that has just begun waits, too.  And in a replay the applier takes pages, but publishes nothing. */
	atomic_store(&node->shm->positions->pages_taken, 0);
	assert_int_equal(
		checkpointer_create(node->shm, node->fs, &node->clock, 60 * SECOND, UINT64_MAX, &fresh),
		RUSD_OK);
	checkpointer_reserve(fresh, 16);
	for (int i = 0; i < 2; i++)
	{
		(void) checkpointer_step(fresh);
		assert_int_equal(file_pages(pair), needed + 200);
		atomic_store(&node->shm->positions->pages_taken, taken);
		node->now_ns += 2 * SECOND;
	}
	checkpointer_destroy(fresh);
	let_time_pass(node);
	assert_in_range(file_pages(pair), needed, needed + 100);
}

/*
 * After a restart all pages are on the disk.  A compaction asks for them and comes back later, so no
 * entry waits for it.  It finds the same hash as on a member that was not restarted.
 */
static void
a_compaction_does_not_sleep(void **state)
{
	Pair *pair = *state;
	Node *const nodes[] = {&pair->source, &pair->target};
	KeptHash kept[2][HASHES_KEPT];

	assert_int_equal(node_begin(&pair->target, pair->disks[1], 2), RUSD_OK);
	for (size_t i = 0; i < lengthof(nodes); i++)
	{
		Node *node = nodes[i];

		for (uint64_t key = 0; key < 80; key++)
			assert_int_equal(put(node, key % 30, key, key % 4 == 0 ? 14000 : 1500), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
		assert_int_equal(checkpoint(node), RUSD_OK);
		if (i == 0)
			restart(node, 1);
		assert_int_equal(compact(node, 60), RUSD_OK);
		node->waits = 0;
		assert_int_equal(commit(node), RUSD_OK);
		finish_compaction(node);
		assert_int_equal(hashes_kept(node->shm->hashes_kept, kept[i]), 1);
		/* The entry itself needs the roots of the trees at once, and the page of a record. */
		assert_in_range(node->waits, 0, 2);
	}
	assert_int_equal(kept[0][0].revision, 60);
	assert_int_equal(kept[0][0].hash, kept[1][0].hash);
}

/* The same for a compaction that gets no hash, so that nothing has read the long values before. */
static void
a_removal_does_not_sleep(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;

	for (uint64_t key = 0; key < 80; key++)
		assert_int_equal(put(node, key % 30, key, 14000), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	restart(node, 1);
	/* More than are remembered one by one. */
	for (int64_t revision = 2; revision < 30; revision++)
		assert_int_equal(compact(node, revision), RUSD_OK);
	assert_int_equal(compact(node, 80), RUSD_OK);
	node->waits = 0;
	finish_compaction(node);
	/* For the roots of the trees, and where pages are merged; none for the 50 values. */
	assert_in_range(node->waits, 0, 10);
}

/* ---- pages that leave before their checkpoint ends ---- */

/* A checkpoint of so many values is written in several turns. */
#define MANY_VALUES 140

/* Memory for more pages than that. */
static int
set_up_larger(void **state)
{
	Pair *pair;
	int result = pair_set_up(state);

	pair = *state;
	assert_int_equal(node_start_frames(&pair->source, pair->disks[0], 1, 2 * FRAMES), RUSD_OK);
	pair->source.shm->layout.entry_count = 8;
	assert_int_equal(node_begin(&pair->target, pair->disks[1], 1), RUSD_OK);
	return result;
}

/*
 * Both nodes apply the same.  The source takes a checkpoint, of which some pages are only in the file
 * when this returns.
 */
static void
begin_early(Pair *pair)
{
	write_much(&pair->source, 1);
	write_much(&pair->target, 1);
	let_time_pass(&pair->source);
	for (uint64_t key = 0; key < MANY_VALUES; key++)
	{
		assert_int_equal(put(&pair->source, key, key + 500, 7000), RUSD_OK);
		assert_int_equal(put(&pair->target, key, key + 500, 7000), RUSD_OK);
	}
	assert_int_equal(commit(&pair->target), RUSD_OK);
	assert_int_equal(checkpoint_until_early(&pair->source), RUSD_OK);
	assert_int_not_equal(atomic_load(&pair->source.shm->positions->durable_root),
						 pair->source.shm->checkpoint_root->root.number);
}

/* The source has room again, takes a checkpoint, and begins again from there. */
static void
assert_nothing_is_lost(Pair *pair)
{
	uint64_t durable = atomic_load(&pair->source.shm->positions->durable_root);

	pair->source.now_ns += 10 * SECOND;
	finish_compaction(&pair->source);
	finish_compaction(&pair->target);
	assert_int_equal(checkpoint(&pair->source), RUSD_OK);
	assert_true(atomic_load(&pair->source.shm->positions->durable_root) > durable);
	assert_int_equal(early_pages(&pair->source), 0);
	assert_same_state(&pair->source, &pair->target);
	restart(&pair->source, 1);
	assert_int_equal(commit(&pair->source), RUSD_OK);
	assert_same_state(&pair->source, &pair->target);
}

/* Readers find them in the file, and those of an older root find theirs. */
static void
pages_leave_while_others_are_written(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	Snapshot old;
	RootState root;
	uint32_t hash;

	write_much(node, 1000);
	assert_int_equal(snapshot_pin(&node->transfer, &old), RUSD_OK);
	hash = snapshot_hash(&old);
	write_much(&pair->target, 1000);
	begin_early(pair);
	assert_int_equal(snapshot_hash(&old), hash);
	(void) state_hash(node, &root);
	assert_true(root.number > old.root.number);
	snapshot_unpin(&old);
	assert_nothing_is_lost(pair);
}

/*
 * Each page of the last checkpoint was replaced, and the next checkpoint is not durable, because the log
 * is not flushed.  Nobody needs the memory of either, though only the file has the old pages.
 */
static void
replaced_pages_leave_before_the_next_checkpoint_ends(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	ShmLayout *layout = &node->shm->layout;
	uint64_t buffers = layout->buffer_count;
	bool did = false;
	uint64_t durable;

	/* Meanwhile no frame loses its memory. */
	layout->buffer_count = layout->frame_count;
	for (uint64_t round = 0; round < 2; round++)
	{
		for (uint64_t key = 0; key < MANY_VALUES; key++)
		{
			assert_int_equal(put(node, key, key + round, 7000), RUSD_OK);
			assert_int_equal(put(&pair->target, key, key + round, 7000), RUSD_OK);
		}
		if (round == 0)
			assert_int_equal(checkpoint(node), RUSD_OK);
	}
	durable = atomic_load(&node->shm->positions->durable_root);
	node->flushes = false;
	assert_int_equal(put(node, 0, 0, 10), RUSD_OK);
	assert_int_equal(put(&pair->target, 0, 0, 10), RUSD_OK);
	atomic_store(&node->shm->positions->committed_by_peers,
				 atomic_load(&node->shm->positions->appended));
	assert_int_equal(node_turn(node, &did), RUSD_OK);
	atomic_fetch_add(&node->shm->requests->checkpoint_wanted, 1);
	let_time_pass(node);
	assert_true(frames_with_memory(node->shm) >= 2 * MANY_VALUES);
	layout->buffer_count = buffers;
	let_time_pass(node);
	assert_int_equal(atomic_load(&node->shm->positions->durable_root), durable);
	assert_true(node->shm->checkpoint_root->root.number > durable);
	assert_true(frames_with_memory(node->shm) < MANY_VALUES);
	node->flushes = true;
	assert_nothing_is_lost(pair);
}

static int
cannot_wait(FileOps *self, int file, uint64_t offset, uint64_t length)
{
	(void) self;
	(void) file;
	(void) offset;
	(void) length;
	return 1;
}

static int
fail_to_write(FileOps *self, int file, uint64_t offset, uint64_t length)
{
	(void) cannot_wait(self, file, offset, length);
	return -EIO;
}

/* What was only written may still get lost.  Here only the sync at the end tells that the disk has it. */
static void
no_page_leaves_before_the_disk_has_it(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	bool did = false;
	uint64_t wanted;

	node->fs->write_back = cannot_wait;
	write_much(node, 1);
	for (uint64_t key = 0; key < 40; key++)
		assert_int_equal(put(node, key, key + 500, 7000), RUSD_OK);
	atomic_store(&node->shm->positions->committed_by_peers,
				 atomic_load(&node->shm->positions->appended));
	wanted = atomic_fetch_add(&node->shm->requests->checkpoint_wanted, 1) + 1;
	while (atomic_load(&node->shm->requests->checkpoint_done) != wanted)
	{
		node->now_ns += SECOND;
		assert_int_equal(node_turn(node, &did), RUSD_OK);
		assert_int_equal(early_pages(node), 0);
	}
	let_time_pass(node);
	assert_false(frames_are_many(node->shm));
}

/* The kernel reports such an error only once.  So the node stops, and the log repeats the rest. */
static void
a_failed_write_ends_the_node(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	RootState root;
	uint32_t hash;
	Status status = RUSD_OK;

	write_much(node, 1);
	/* More than the 128 KiB after which the disk is waited for, and no checkpoint takes them before. */
	node->shm->layout.buffer_count = node->shm->layout.frame_count;
	assert_int_equal(put_many(node, 0, 300, 50), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	node->shm->layout.buffer_count = BUFFERS;
	hash = state_hash(node, &root);
	node->fs->write_back = fail_to_write;
	atomic_fetch_add(&node->shm->requests->checkpoint_wanted, 1);
	while (status == RUSD_OK)
	{
		bool did = false;

		status = node_turn(node, &did);
		assert_int_equal(early_pages(node), 0);
	}
	assert_int_equal(status, RUSD_IO);
	node->fs->write_back = cannot_wait;
	restart(node, 1);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(state_hash(node, &root), hash);
}

static void
a_full_disk_ends_a_checkpoint(void **state)
{
	Pair *pair = *state;

	begin_early(pair);
	assert_int_equal(checkpoint_is_given_up(&pair->source), RUSD_OK);
	assert_true(early_pages(&pair->source) > 0);
	assert_same_state(&pair->source, &pair->target);
	assert_nothing_is_lost(pair);
}

/* Then some of these pages die.  Their places get other pages, and the disk is full again. */
static void
pages_without_a_checkpoint_die(void **state)
{
	Pair *pair = *state;
	Node *const nodes[] = {&pair->source, &pair->target};

	for (uint64_t round = 0; round < 5; round++)
	{
		begin_early(pair);
		assert_int_equal(checkpoint_is_given_up(&pair->source), RUSD_OK);
		for (size_t i = 0; i < lengthof(nodes); i++)
		{
			RootState root;

			for (uint64_t key = 0; key < 40; key += 2)
				assert_int_equal(delete_key(nodes[i], key), RUSD_OK);
			shm_root_read(nodes[1]->shm, &root);
			nodes[i]->now_ns += 10 * SECOND;
			assert_int_equal(compact(nodes[i], root.revision), RUSD_OK);
			assert_int_equal(put_many(nodes[i], 0, 40, round), RUSD_OK);
		}
		assert_int_equal(commit(&pair->target), RUSD_OK);
		assert_int_equal(checkpoint_until_early(&pair->source), RUSD_OK);
		if (round % 2 == 0)
			assert_int_equal(checkpoint_is_given_up(&pair->source), RUSD_OK);
		assert_nothing_is_lost(pair);
	}
}

/* New pages that are leaving, but that a reader still holds. */
static uint64_t
held_pages(const Node *node)
{
	uint64_t durable = atomic_load(&node->shm->positions->durable_root);
	uint64_t count = 0;

	for (uint64_t page = 0; page < node->shm->layout.frame_count; page++)
		count += atomic_load(&node->shm->page_meta[page].state) == PAGE_LEAVING &&
				 atomic_load(&node->shm->page_meta[page].birth) > durable;
	return count;
}

/*
 * The checkpoint is given up while a reader holds pages that are leaving.  They stay, because the next
 * root may not need them, and then the applier reuses them.
 */
static void
pages_stay_when_their_checkpoint_is_given_up(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	Snapshot snapshot;
	const PageHeader *page;
	uint64_t last = node->shm->layout.frame_count - 1;
	bool did = false;

	for (uint64_t key = 0; key < MANY_VALUES; key++)
	{
		assert_int_equal(put(node, key, key, 7000), RUSD_OK);
		assert_int_equal(put(&pair->target, key, key, 7000), RUSD_OK);
	}
	assert_int_equal(settle(node), RUSD_OK);
	atomic_store(&node->shm->positions->committed_by_peers,
				 atomic_load(&node->shm->positions->appended));
	assert_int_equal(applier_step(node->applier), RUSD_OK);
	assert_int_equal(snapshot_pin(&node->reader, &snapshot), RUSD_OK);
	atomic_fetch_add(&node->shm->requests->checkpoint_wanted, 1);
	while (held_pages(node) == 0)
		assert_int_equal(node_turn(node, &did), RUSD_OK);
	while (atomic_load(&node->shm->page_meta[last].state) != PAGE_LEAVING)
		last--;
	assert_int_equal(
		page_get(&node->reader, last, atomic_load(&node->shm->page_meta[last].birth), &page),
		RUSD_OK);
	assert_int_equal(checkpoint_is_given_up(node), RUSD_OK);
	/* The reader has got this page from the file, so the file must not be cut before it. */
	assert_true(sim_disk_inode(node->disk, "data.0")->live_size >= (last + 1) * PAGE_BYTES);
	page = (const PageHeader *) (node->shm->file_pages + last * PAGE_BYTES);
	assert_int_equal(page->number, last);
	for (int turns = 0; turns < 10; turns++)
	{
		assert_int_equal(held_pages(node), 0);
		(void) checkpointer_step(node->checkpointer);
	}
	snapshot_unpin(&snapshot);
	for (uint64_t key = 0; key < MANY_VALUES; key++)
	{
		assert_int_equal(delete_key(node, key), RUSD_OK);
		assert_int_equal(delete_key(&pair->target, key), RUSD_OK);
	}
	assert_int_equal(compact(node, 2 * MANY_VALUES), RUSD_OK);
	assert_int_equal(compact(&pair->target, 2 * MANY_VALUES), RUSD_OK);
	assert_nothing_is_lost(pair);
}

static void
the_pager_checks_pages_without_a_checkpoint(void **state)
{
	Pair *pair = *state;

	begin_early(pair);
	assert_int_equal(checkpoint_is_given_up(&pair->source), RUSD_OK);
	forget_pages(&pair->source);
	pair->source.waits = 0;
	assert_same_state(&pair->source, &pair->target);
	assert_true(pair->source.waits > 0);
	/* Some are still to be checked when the next checkpoint leaves them out. */
	forget_pages(&pair->source);
	assert_nothing_is_lost(pair);
}

/* Makes the disk give something else than was written, and checks that the log repeats it. */
static void
lose_an_early_page(Pair *pair, void (*lose)(PageHeader *page, uint64_t durable))
{
	Node *node = &pair->source;
	const SimInode *inode;
	const PageHeader *page;
	uint64_t number = 0;
	uint64_t durable;

	begin_early(pair);
	durable = atomic_load(&node->shm->positions->durable_root);
	while (atomic_load(&node->shm->page_meta[number].state) != PAGE_STORED ||
		   atomic_load(&node->shm->page_meta[number].birth) <= durable)
		number++;
	inode = sim_disk_inode(pair->disks[0], "data.0");
	assert_non_null(inode);
	lose((PageHeader *) (void *) (inode->live + number * PAGE_BYTES), durable);
	forget_pages(node);
	atomic_store(&node->reader.area->page_wanted, number + 1);
	marks_set(node->shm->page_marks, node->reader.slot);
	assert_int_equal(pager_step(node->pager), RUSD_DAMAGED);
	assert_int_equal(
		page_get(&node->reader, number, atomic_load(&node->shm->page_meta[number].birth), &page),
		RUSD_DAMAGED);
	restart(node, 1);
	assert_nothing_is_lost(pair);
}

static void
flip_a_bit(PageHeader *page, uint64_t durable)
{
	(void) durable;
	((uint8_t *) page)[100] ^= 1;
}

/* The disk has lost the write, and has the page that was there before. */
static void
bring_back_an_older_page(PageHeader *page, uint64_t durable)
{
	page->birth = durable;
	page->crc = page_checksum(page);
}

/* No checkpoint may have a page that is known to be damaged, while the log can still repeat it. */
static void
a_damaged_page_without_a_checkpoint_comes_back(void **state)
{
	lose_an_early_page(*state, flip_a_bit);
}

static void
a_lost_page_without_a_checkpoint_comes_back(void **state)
{
	lose_an_early_page(*state, bring_back_an_older_page);
}

static void
pages_without_a_checkpoint_are_sent(void **state)
{
	Pair *pair = *state;

	begin_early(pair);
	assert_int_equal(checkpoint_is_given_up(&pair->source), RUSD_OK);
	assert_same_state(&pair->source, &pair->target);
	node_stop(&pair->target);
	sim_disk_destroy(pair->disks[1]);
	pair->disks[1] = sim_disk_create(77);
	assert_int_equal(node_begin(&pair->target, pair->disks[1], 2), RUSD_OK);
	assert_int_equal(receive_and_install(&pair->source, &pair->target), RUSD_OK);
	assert_same_state(&pair->source, &pair->target);
	assert_nothing_is_lost(pair);
}

static void
pages_without_a_checkpoint_are_moved(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	RootState root;

	begin_early(pair);
	assert_int_equal(checkpoint_is_given_up(node), RUSD_OK);
	shm_root_read(node->shm, &root);
	for (size_t i = 0; i < 2; i++)
	{
		Node *each = i == 0 ? &pair->target : node;

		each->now_ns += 10 * SECOND;
		for (uint64_t key = 0; key < 40; key++)
			assert_int_equal(delete_key(each, key), RUSD_OK);
		assert_int_equal(compact(each, root.revision), RUSD_OK);
		if (i == 0)
			assert_int_equal(commit(each), RUSD_OK);
	}
	/* If memory were short, no page would move. */
	node->shm->layout.buffer_count = node->shm->layout.frame_count;
	assert_int_equal(defragment(node), RUSD_OK);
	assert_nothing_is_lost(pair);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(memory_comes_back, source_set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(a_reader_keeps_what_it_sees, source_set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(a_frame_waits_for_its_reader, source_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(readers_that_overlap_hold_nothing_up, source_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(writes_wait_for_memory, source_set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(a_misdirected_write_shows, source_set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(the_way_of_a_chain_is_known, source_set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(the_file_is_cut_in_quiet_times, source_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(a_compaction_does_not_sleep, source_set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(a_removal_does_not_sleep, source_set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(pages_leave_while_others_are_written, set_up_larger,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(replaced_pages_leave_before_the_next_checkpoint_ends,
										set_up_larger, pair_tear_down),
		cmocka_unit_test_setup_teardown(no_page_leaves_before_the_disk_has_it, source_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(a_failed_write_ends_the_node, source_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(a_full_disk_ends_a_checkpoint, set_up_larger,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(pages_without_a_checkpoint_die, set_up_larger,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(pages_stay_when_their_checkpoint_is_given_up, set_up_larger,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(the_pager_checks_pages_without_a_checkpoint, set_up_larger,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(a_damaged_page_without_a_checkpoint_comes_back,
										set_up_larger, pair_tear_down),
		cmocka_unit_test_setup_teardown(a_lost_page_without_a_checkpoint_comes_back, set_up_larger,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(pages_without_a_checkpoint_are_sent, set_up_larger,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(pages_without_a_checkpoint_are_moved, set_up_larger,
										pair_tear_down),
	};

	return node_run(tests, lengthof(tests));
}

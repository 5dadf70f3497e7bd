/*
 * test_erasure.c
 *	  A defragmentation erases removed values from all files, and loses nothing to a crash, a full disk
 *	  or an I/O error.  What a reader, a peer or the archiver needs stays until it is released.
 *
 * test/unit/storage/test_erasure.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/format/entry.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/ring.h"
#include "base/utils/config.h"
#include "base/utils/log.h"

#define MARK "<secret>"
#define MARK_BYTES (sizeof(MARK) - 1)
#define KEYS 24
#define TURN_NS (SECOND / 50)

static void
fill_with_marks(uint8_t *bytes, size_t length)
{
	for (size_t i = 0; i < length; i++)
		bytes[i] = (uint8_t) MARK[i % MARK_BYTES];
}

static bool
has_mark(const uint8_t *bytes, size_t length)
{
	return length > 0 && memmem(bytes, length, MARK, MARK_BYTES) != NULL;
}

/* Looks at what reads see, and at what a power cut may leave, in the files with this prefix. */
static bool
files_have_mark(SimDisk *disk, const char *prefix)
{
	const SimNames *lists[] = {&disk->live, &disk->durable};
	bool found = false;

	for (size_t i = 0; i < lengthof(lists); i++)
		for (const SimName *name = lists[i]->names; name < lists[i]->names + lists[i]->count;
			 name++)
		{
			const SimInode *file = &disk->inodes[Max(name->inode, 0)];

			if (name->inode >= 0 && strncmp(name->name, prefix, strlen(prefix)) == 0)
				found |= has_mark(file->live, Min(file->stored, file->live_size)) ||
						 has_mark(file->durable, Min(file->stored, file->durable_size));
		}
	return found;
}

static size_t
length_of(uint64_t key)
{
	static const size_t lengths[] = {40, 900, HALF_VALUE, 7000, 12000, 300};

	return lengths[key % lengthof(lengths)];
}

static void
put_secret(Node *node, uint64_t key)
{
	static uint64_t payload[2048];
	static uint8_t value[12000];
	char name[32];
	Bytes text = {(const uint8_t *) name,
				  (size_t) snprintf(name, sizeof(name), "key/%" PRIu64, key)};
	uint32_t length;

	fill_with_marks(value, length_of(key));
	length = op_encode((uint8_t *) payload + sizeof(EntryHeader), &(OpHeader){.kind = OP_PUT}, text,
					   (Bytes){0}, (Bytes){value, length_of(key)});
	assert_int_equal(append(node, ENTRY_PUT, ++node->index, payload, length + sizeof(EntryHeader)),
					 RUSD_OK);
}

static void
start(Node *node, SimDisk *disk)
{
	assert_int_equal(node_begin(node, disk, 1), RUSD_OK);
	/* If memory were short, no page would move. */
	node->shm->layout.buffer_count = node->shm->layout.frame_count;
	atomic_store(&node->shm->positions->log_needed, UINT64_MAX);
}

static void
restart_after(Node *node, bool is_kill)
{
	node_stop(node);
	(is_kill ? sim_disk_kill : sim_disk_power_cut)(node->disk);
	start(node, node->disk);
}

static void
write_secrets(Node *node)
{
	for (uint64_t key = 0; key < KEYS; key++)
	{
		assert_int_equal(put(node, 100 + key, key, length_of(key)), RUSD_OK);
		put_secret(node, 17 * key);
	}
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
}

static void
remove_secrets(Node *node)
{
	RootState root;

	for (uint64_t key = 0; key < KEYS; key++)
		assert_int_equal(key % 5 == 0 ? delete_key(node, 17 * key) : put(node, 17 * key, key, 30),
						 RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	shm_root_read(node->shm, &root);
	assert_int_equal(compact(node, root.revision), RUSD_OK);
	finish_compaction(node);
}

/* Fills the unused bytes of each page with marks, as releases up to 0.21.0 may have left them. */
static void
unseal_pages(SimDisk *disk)
{
	SimInode *file = sim_disk_inode(disk, "data.0");

	for (uint64_t at = 0; at < file->live_size; at += HALF_BYTES)
	{
		PageHeader *page = (PageHeader *) (void *) (file->live + at);
		const TreePage *tree = (const TreePage *) page;
		bool is_chain = page->kind == PAGE_OVERFLOW;
		size_t head = is_chain ? sizeof(OverflowPage) + page->used
							   : sizeof(TreePage) + page->used * sizeof(TreeSlot);

		if (page->birth == 0 || page_offset(page->number) != at ||
			page_defect(page, page->number, NULL) != NULL)
			continue;
		fill_with_marks(file->live + at + head,
						(is_chain ? page_length(page->number) : tree->bottom) - head);
		page->crc = page_checksum(page);
	}
	memcpy(file->durable, file->live, file->live_size);
}

/* The secrets are compacted, and remain in free and unsealed pages and in every file of the WAL. */
static uint32_t
make_leftovers(Node *node, SimDisk *disk)
{
	RootState root;

	start(node, disk);
	write_secrets(node);
	restart_after(node, false);
	remove_secrets(node);
	assert_int_equal(checkpoint(node), RUSD_OK);
	unseal_pages(disk);
	restart_after(node, false);
	assert_int_equal(commit(node), RUSD_OK);
	assert_true(files_have_mark(disk, "data.") && files_have_mark(disk, "wal/"));
	return state_hash(node, &root);
}

static uint64_t full_turns; /* in which the member has found its disk full */

/* Like raft, appends an idle mark to leave a segment, and commits at once. */
static Status
play_turn(Node *node)
{
	bool did = false;

	if (wal_must_switch(&node->appender))
		assert_int_equal(wal_append_mark(&node->appender, 0, 0), RUSD_OK);
	atomic_store(&node->shm->positions->committed_by_peers, node->shm->positions->flushed);
	node->now_ns += TURN_NS;
	full_turns += shm_disk_is_full(node->shm);
	return node_turn(node, &did);
}

static void
play_for(Node *node, uint64_t ns)
{
	for (uint64_t end = node->now_ns + ns; node->now_ns < end;)
		assert_int_equal(play_turn(node), RUSD_OK);
}

/* Returns the status of the response, or RUSD_STOPPED if a process has failed. */
static Status
defragment_and_wait(Node *node)
{
	ProposalWriter backend;
	Reply reply;

	proposal_writer_init(&backend, node->shm, node->reader.slot);
	if (defragment(node) != RUSD_OK)
		return RUSD_STOPPED;
	for (int turns = 0; !reply_take(&backend, &reply); turns++)
	{
		assert_true(turns < 2000);
		if (play_turn(node) != RUSD_OK)
			return RUSD_STOPPED;
	}
	return (Status) reply.status;
}

static void
assert_erased(Node *node, uint32_t hash)
{
	RootState root;

	assert_false(files_have_mark(node->disk, ""));
	assert_false(has_file(node->disk, ERASE_FILE));
	assert_int_equal(state_hash(node, &root), hash);
}

/* [pagecache-20] Not even a page of an earlier release takes its unused bytes to another member. */
static void
a_snapshot_has_no_unused_bytes(void **state)
{
	Pair *pair = *state;

	(void) make_leftovers(&pair->source, pair->disks[0]);
	/* These pages are sent from frames. */
	write_secrets(&pair->source);
	remove_secrets(&pair->source);
	assert_int_equal(node_begin(&pair->target, pair->disks[1], 2), RUSD_OK);
	assert_int_equal(receive_and_install(&pair->source, &pair->target), RUSD_OK);
	assert_same_state(&pair->source, &pair->target);
	assert_false(files_have_mark(pair->disks[1], ""));
}

/* [pagecache-21] [wal-15] The power fails, or the processes die, in each call that changes the disk. */
static void
a_crash_in_an_erasure_loses_nothing(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	uint32_t hash = make_leftovers(node, pair->disks[0]);
	Status status = RUSD_STOPPED;

	node_stop(node);
	sim_disk_kill(pair->disks[0]);
	for (uint64_t calls = 0; status != RUSD_OK; calls++)
	{
		SimDisk *disk = sim_disk_copy(pair->disks[0], calls + 1);
		RootState root;

		assert_true(calls < 2000);
		start(node, disk);
		disk->power_left = calls;
		disk->cut_is_kill = calls % 3 == 2;
		status = defragment_and_wait(node);
		assert_true(status == RUSD_OK || disk->is_cut);
		restart_after(node, disk->cut_is_kill);
		assert_int_equal(commit(node), RUSD_OK);
		assert_int_equal(state_hash(node, &root), hash);
		if (status != RUSD_OK)
			assert_int_equal(defragment_and_wait(node), RUSD_OK);
		assert_erased(node, hash);
		node_stop(node);
		sim_disk_destroy(disk);
	}
}

/* New pages take the places of removed ones, and are written or evicted while the erasure runs. */
static void
writes_continue_during_an_erasure(void **state)
{
	Pair *pair = *state;
	Node *nodes[] = {&pair->source, &pair->target};

	for (size_t i = 0; i < lengthof(nodes); i++)
		(void) make_leftovers(nodes[i], pair->disks[i]);
	assert_int_equal(defragment(nodes[0]), RUSD_OK);
	for (uint64_t turn = 0; turn < 400; turn++)
	{
		for (size_t i = 0; i < lengthof(nodes); i++)
		{
			if (turn % 4 == 0)
				assert_int_equal(put(nodes[i], 200 + turn % 7, turn, length_of(turn / 4)), RUSD_OK);
			if (turn % 29 == 0)
				atomic_fetch_add(&nodes[i]->shm->requests->checkpoint_wanted, 1);
			assert_int_equal(play_turn(nodes[i]), RUSD_OK);
		}
	}
	assert_false(files_have_mark(pair->disks[0], ""));
	for (size_t i = 0; i < lengthof(nodes); i++)
	{
		restart_after(nodes[i], false);
		assert_int_equal(commit(nodes[i]), RUSD_OK);
	}
	assert_same_state(nodes[0], nodes[1]);
}

/* [applier-12] The erasure ends when the reader does, or after the restart that ends the reader. */
static void
a_reader_keeps_its_pages(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;

	start(node, pair->disks[0]);
	for (int restarts = 0; restarts < 2; restarts++)
	{
		Snapshot snapshot;
		RootState root;
		uint32_t old, hash;

		write_secrets(node);
		restart_after(node, false);
		assert_int_equal(commit(node), RUSD_OK);
		assert_int_equal(snapshot_pin(&node->transfer, &snapshot), RUSD_OK);
		old = snapshot_hash(&snapshot);
		remove_secrets(node);
		hash = state_hash(node, &root);
		assert_int_equal(defragment_and_wait(node), RUSD_OK);
		assert_true(has_file(node->disk, ERASE_FILE) && files_have_mark(node->disk, "data."));
		page_drop_copies(node->shm);
		assert_int_equal(snapshot_hash(&snapshot), old);
		if (restarts)
			restart_after(node, false);
		else
			snapshot_unpin(&snapshot);
		play_for(node, 5 * SECOND);
		assert_erased(node, hash);
	}
}

static void
hold_wal(Node *node, bool is_archiver, uint64_t index)
{
	ShmPositions *positions = node->shm->positions;

	if (is_archiver)
		atomic_store(&positions->archive_needed, index);
	else
	{
		/* A member that lags less is served from the WAL, and raft always asks for a reserve. */
		atomic_store(&positions->size_pages, 1000 * FRAMES);
		atomic_store(&positions->log_needed, 1);
		atomic_store(&positions->log_lacked, index);
	}
}

/* [wal-15] */
static void
needed_wal_stays_until_it_is_released(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;

	start(node, pair->disks[0]);
	for (int round = 0; round < 4; round++)
	{
		bool is_archiver = round % 2 == 0, restarts = round >= 2;
		uint64_t first = node->index + 1;
		RootState root;
		uint32_t hash;

		hold_wal(node, true, first);
		write_secrets(node);
		remove_secrets(node);
		hash = state_hash(node, &root);
		hold_wal(node, true, 0);
		/* The secrets of the last segment. */
		first = is_archiver ? first : node->index;
		hold_wal(node, is_archiver, first);
		assert_int_equal(defragment_and_wait(node), RUSD_OK);
		if (restarts)
		{
			restart_after(node, false);
			hold_wal(node, is_archiver, first);
		}
		play_for(node, 5 * SECOND);
		assert_true(has_file(node->disk, ERASE_FILE));
		assert_true(node->shm->segments->compacted < first);
		assert_false(files_have_mark(node->disk, "data."));
		hold_wal(node, is_archiver, node->index + 1);
		play_for(node, SECOND);
		assert_erased(node, hash);
	}
}

/* [pagecache-22] The second erasure is deferred, and lasts beyond another checkpoint. */
static void
either_control_copy_suffices(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;

	start(node, pair->disks[0]);
	for (uint64_t round = 0; round < 4; round++)
	{
		SimInode *control;
		RootState root;
		uint32_t hash;

		write_secrets(node);
		remove_secrets(node);
		hold_wal(node, true, round < 2 ? 0 : node->index);
		assert_int_equal(defragment_and_wait(node), RUSD_OK);
		if (round >= 2)
		{
			assert_int_equal(put(node, 1, round, 30), RUSD_OK);
			assert_int_equal(commit(node), RUSD_OK);
			assert_int_equal(checkpoint(node), RUSD_OK);
			hold_wal(node, true, 0);
			play_for(node, SECOND);
		}
		hash = state_hash(node, &root);
		control = sim_disk_inode(node->disk, CONTROL_FILE);
		assert_memory_equal(control->durable, control->durable + CONTROL_COPY_BYTES,
							CONTROL_COPY_BYTES);
		control->live[round % 2 * CONTROL_COPY_BYTES] ^= 1;
		control->durable[round % 2 * CONTROL_COPY_BYTES] ^= 1;
		restart_after(node, false);
		assert_int_equal(commit(node), RUSD_OK);
		assert_erased(node, hash);
	}
}

/* [wal-15] After a full disk, any segment that raft leaves may be removed. */
static void
a_full_disk_costs_the_archive_nothing(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	uint64_t first;

	start(node, pair->disks[0]);
	atomic_store(&node->shm->requests->room_wanted, 1);
	assert_int_equal(put(node, 1, 1, 30), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	atomic_store(&node->shm->requests->room_wanted, 0);
	hold_wal(node, true, first = node->index);
	assert_int_equal(defragment_and_wait(node), RUSD_OK);
	play_for(node, 5 * SECOND);
	assert_true(node->shm->segments->compacted < first && has_file(node->disk, ERASE_FILE));
	hold_wal(node, true, node->index + 1);
	node->now_ns += 600 * SECOND;
	play_for(node, 5 * SECOND);
	assert_true(node->shm->segments->compacted >= first && !has_file(node->disk, ERASE_FILE));
}

/* Preparing segments for new writes is no progress of an erasure that waits. */
static void
steady_writes_do_not_delay_the_response(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;

	start(node, pair->disks[0]);
	hold_wal(node, true, 1);
	assert_int_equal(defragment(node), RUSD_OK);
	for (uint64_t turn = 0; !has_file(node->disk, ERASE_FILE); turn++)
	{
		assert_true(turn < 500);
		assert_int_equal(put(node, 1, turn, 12000), RUSD_OK);
		assert_int_equal(play_turn(node), RUSD_OK);
	}
}

/* With any amount of free space, the member survives, and reports success only for an erasure. */
static void
a_full_disk_does_not_stop_the_member(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	uint32_t hash = make_leftovers(node, pair->disks[0]);

	node_stop(node);
	sim_disk_kill(pair->disks[0]);
	full_turns = 0;
	for (uint64_t pages = 0; pages < 40; pages += 3)
	{
		SimDisk *disk = sim_disk_copy(pair->disks[0], pages + 1);
		Status status;

		start(node, disk);
		assert_int_equal(commit(node), RUSD_OK);
		disk->room = sim_disk_used(disk) + pages * PAGE_BYTES;
		status = defragment_and_wait(node);
		assert_true(status == RUSD_OK || status == RUSD_NOSPACE);
		disk->room = UINT64_MAX;
		play_for(node, 5 * SECOND);
		if (status != RUSD_OK)
			assert_int_equal(defragment_and_wait(node), RUSD_OK);
		assert_erased(node, hash);
		node_stop(node);
		sim_disk_destroy(disk);
	}
	assert_true(full_turns > 0);
}

static ssize_t (*real_pwrite)(FileOps *, int, const void *, size_t, uint64_t);
static int zeroing_error;

static ssize_t
fail_to_zero_pages(FileOps *fs, int file, const void *bytes, size_t length, uint64_t offset)
{
	static const uint8_t zeros[PAGE_BYTES];

	return length == PAGE_BYTES && memcmp(bytes, zeros, length) == 0
			   ? zeroing_error
			   : real_pwrite(fs, file, bytes, length, offset);
}

/* A failed write reaches the client.  A failed sync stops the member, as everywhere. */
static void
errors_are_not_swallowed(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	uint32_t hash = make_leftovers(node, pair->disks[0]);
	Status status = RUSD_STOPPED;

	node_stop(node);
	sim_disk_kill(pair->disks[0]);
	for (uint64_t syncs = 0; status != RUSD_OK; syncs++)
	{
		SimDisk *disk = sim_disk_copy(pair->disks[0], syncs + 1);

		start(node, disk);
		disk->syncs_left = syncs;
		status = defragment_and_wait(node);
		if (status == RUSD_OK)
			assert_erased(node, hash);
		node_stop(node);
		sim_disk_destroy(disk);
	}
	start(node, pair->disks[0]);
	real_pwrite = node->fs->pwrite;
	node->fs->pwrite = fail_to_zero_pages;
	zeroing_error = -EIO;
	assert_int_equal(defragment_and_wait(node), RUSD_IO);
	zeroing_error = -ENOSPC;
	assert_int_equal(defragment_and_wait(node), RUSD_NOSPACE);
	node->fs->pwrite = real_pwrite;
	assert_int_equal(defragment_and_wait(node), RUSD_OK);
	assert_erased(node, hash);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_snapshot_has_no_unused_bytes, pair_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(a_crash_in_an_erasure_loses_nothing, pair_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(writes_continue_during_an_erasure, pair_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(a_reader_keeps_its_pages, pair_set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(needed_wal_stays_until_it_is_released, pair_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(either_control_copy_suffices, pair_set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(a_full_disk_costs_the_archive_nothing, pair_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(steady_writes_do_not_delay_the_response, pair_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(a_full_disk_does_not_stop_the_member, pair_set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(errors_are_not_swallowed, pair_set_up, pair_tear_down),
	};

	(void) log_open("fatal", "json", "stderr");
	config.value_compression = false; /* it would hide the marks */
	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_archiver.c
 *	  Parts are made of a node's log, whatever is killed.
 *
 * test/unit/backup/test_archiver.c
 */
#include "rusd.h"

#include <sys/wait.h>

#include "../../../src/backend/backup/archiver/lanes_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/format/entry.h"
#include "base/format/part.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/utils/config.h"
#include "bootstrap/datadir/datadir.h"

static Status
end_part(Node *node)
{
	alignas(8) uint8_t payload[sizeof(EntryHeader) + sizeof(EntryPoint)] = {0};
	EntryPoint point = {.wall_ms = node->index + 1, .ends_part = 1};

	memcpy(payload + sizeof(EntryHeader), &point, sizeof(point));
	return append(node, ENTRY_POINT, ++node->index, payload, sizeof(payload));
}

/* Everything that is committed; an error if the disk is cut. */
static Status
make_all(Node *node, Parts *parts)
{
	bool finished;
	Status status;

	while ((status = parts_step(parts, &finished)) == RUSD_OK)
		continue;
	assert_true(status == RUSD_AGAIN || node->disk->is_cut);
	return status == RUSD_AGAIN ? RUSD_OK : status;
}

typedef struct Found
{
	SimDisk *disk;
	uint64_t next; /* what the next part has to begin with */
} Found;

/* Checks the file; the names come in any order. */
static void
look_at(void *arg, const char *name)
{
	Found *found = arg;
	uint64_t first;
	uint64_t last;
	char path[64];
	const SimInode *inode;

	if (!part_parse(name, &first, &last))
		return;
	(void) snprintf(path, sizeof(path), ARCHIVE_FOLDER "/%s", name);
	inode = sim_disk_inode(found->disk, path);
	assert_non_null(inode);
	assert_null(part_validate((Bytes){inode->live, inode->live_size}));
	if (first == found->next)
		found->next = last + 1;
}

/* All parts are sound, and together they have the entries from 1 up to, but without, the result. */
static uint64_t
end_of_parts(SimDisk *disk)
{
	Found found = {.disk = disk, .next = 1};
	uint64_t before;

	do
	{
		before = found.next;
		assert_int_equal(disk->ops.list(&disk->ops, ARCHIVE_FOLDER, look_at, &found), 0);
	} while (found.next != before);
	return found.next;
}

static void
begin_parts(Node *node, Parts **parts)
{
	ArchiveQueue waiting;

	assert_int_equal(archive_queue_open(node->fs), RUSD_OK);
	assert_int_equal(archive_queue_scan(node->fs, &waiting), RUSD_OK);
	assert_int_equal(parts_create(node->shm, node->fs, waiting.next_index, parts), RUSD_OK);
}

/* Only what is committed, and only where a point ends a part. */
static void
parts_hold_what_is_committed(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	Parts *parts;

	assert_int_equal(node_begin(node, pair->disks[0], 1), RUSD_OK);
	begin_parts(node, &parts);
	assert_int_equal(put_many(node, 0, 30, 0), RUSD_OK);
	assert_int_equal(end_part(node), RUSD_OK);
	assert_int_equal(settle(node), RUSD_OK);
	assert_int_equal(make_all(node, parts), RUSD_OK);
	assert_int_equal(end_of_parts(pair->disks[0]), 1);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(make_all(node, parts), RUSD_OK);
	assert_int_equal(end_of_parts(pair->disks[0]), 32);
	assert_int_equal(put(node, 1, 1, 10), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(make_all(node, parts), RUSD_OK);
	assert_int_equal(end_of_parts(pair->disks[0]), 32);
	assert_int_equal(atomic_load(&node->shm->positions->archive_needed), 32);
	parts_destroy(parts);
}

/* More than the buffers and than a segment: the log must wait. */
static Status
write_and_archive(Node *node, Parts *parts, uint64_t rounds)
{
	Status status = RUSD_OK;

	for (uint64_t i = 0; i < rounds && status == RUSD_OK; i++)
	{
		status = put_many(node, 0, 50, i);
		if (status == RUSD_OK)
			status = end_part(node);
		if (status == RUSD_OK)
			status = commit(node);
		if (status == RUSD_OK && i % 3 == 2)
			status = checkpoint(node);
		if (status == RUSD_OK && i % 4 == 3)
			status = make_all(node, parts);
	}
	return status == RUSD_OK ? make_all(node, parts) : status;
}

/* The power fails in each call that changes the disk, and both begin again. */
static void
no_entry_is_lost_by_a_crash(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	bool finished = false;

	assert_int_equal(node_begin(node, pair->disks[0], 1), RUSD_OK);
	assert_int_equal(archive_queue_open(node->fs), RUSD_OK);
	node_stop(node);
	sim_disk_kill(pair->disks[0]);
	for (uint64_t calls = 0; !finished; calls += 5)
	{
		SimDisk *disk = sim_disk_copy(pair->disks[0], calls + 1);
		Parts *parts;

		assert_true(calls < 20000);
		assert_int_equal(node_begin(node, disk, 1), RUSD_OK);
		atomic_store(&node->shm->positions->archive_needed, 1);
		begin_parts(node, &parts);
		disk->power_left = calls;
		finished = write_and_archive(node, parts, 8) == RUSD_OK;
		parts_destroy(parts);
		restart(node, 1);
		atomic_store(&node->shm->positions->archive_needed, 1);
		begin_parts(node, &parts);
		assert_int_equal(end_part(node), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
		assert_int_equal(make_all(node, parts), RUSD_OK);
		assert_int_equal(end_of_parts(disk), node->index + 1);
		parts_destroy(parts);
		node_stop(node);
		sim_disk_destroy(disk);
	}
}

/* What was copied goes, and the next part is known all the same. */
static void
what_was_copied_is_removed(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	ArchiveQueue waiting;
	Parts *parts;

	assert_int_equal(node_begin(node, pair->disks[0], 1), RUSD_OK);
	atomic_store(&node->shm->positions->archive_needed, 1);
	begin_parts(node, &parts);
	assert_int_equal(write_and_archive(node, parts, 3), RUSD_OK);
	for (uint32_t left = 3; left > 0; left--)
	{
		assert_int_equal(archive_queue_scan(node->fs, &waiting), RUSD_OK);
		assert_int_equal(waiting.files, left);
		assert_int_equal(waiting.next_index, node->index + 1);
		assert_int_equal(archive_queue_remove(node->fs, waiting.oldest), RUSD_OK);
	}
	assert_int_equal(archive_queue_scan(node->fs, &waiting), RUSD_OK);
	assert_int_equal(waiting.files, 0);
	assert_int_equal(waiting.bytes, 0);
	assert_int_equal(waiting.next_index, node->index + 1);
	parts_destroy(parts);
}

/* A stop does not wait for the leader's point. */
static void
a_stop_ends_the_part(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	Parts *parts;

	assert_int_equal(node_begin(node, pair->disks[0], 1), RUSD_OK);
	begin_parts(node, &parts);
	assert_int_equal(put_many(node, 0, 30, 0), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(make_all(node, parts), RUSD_OK);
	assert_int_equal(end_of_parts(pair->disks[0]), 1);
	assert_int_equal(parts_finish(parts), RUSD_OK);
	assert_int_equal(end_of_parts(pair->disks[0]), node->index + 1);
	parts_destroy(parts);
}

static void
small_parts_are_coalesced(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	ArchiveQueue waiting;
	Parts *parts;

	assert_int_equal(node_begin(node, pair->disks[0], 1), RUSD_OK);
	begin_parts(node, &parts);
	parts_coalesce(parts, true);
	assert_int_equal(write_and_archive(node, parts, 2), RUSD_OK);
	assert_int_equal(end_of_parts(pair->disks[0]), 1);
	parts_coalesce(parts, false);
	assert_int_equal(make_all(node, parts), RUSD_OK);
	assert_int_equal(end_of_parts(pair->disks[0]), node->index + 1);
	assert_int_equal(archive_queue_scan(node->fs, &waiting), RUSD_OK);
	assert_int_equal(waiting.files, 1);
	parts_destroy(parts);
}

#define OF_A_MEMBER .has_identity = true, .identity = {.history.id = 1, .is_member = true}

/* 64 MB may take ten minutes and 640 s. */
static void
a_copy_that_hangs_is_given_up(void **state)
{
	Archiver archiver = {
		.settings = {.kind = &archive_kinds[ARCHIVE_BY_COMMAND], .keep_bytes = UINT64_MAX},
		.facts = {OF_A_MEMBER, .queue = {.oldest = "part", .part_count = 1, .bytes = 64000000}}};
	const Job *job = &archiver.lanes[LANE_MAIN];
	ArchiveView view;
	int ended;
	pid_t pid;

	(void) state;
	my_folder = "/proc"; /* where the command runs */
	config.archive_command = "exec sleep 1000";
	assert_int_equal(lanes_next(&archiver).kind, ACTION_START);
	pid = sending_begin(job, lanes_describe(&archiver, LANE_MAIN, &view));
	assert_int_equal(sending_poll(pid, job, &(bool){false}), SEND_RUNNING);
	archiver.facts.now_ns = 1239 * NS_PER_S;
	assert_int_equal(lanes_next(&archiver).kind, ACTION_WAIT);
	archiver.facts.now_ns = 1241 * NS_PER_S;
	assert_int_equal(lanes_next(&archiver).kind, ACTION_TIMEOUT);
	sending_stop(pid);
	lanes_finish(&archiver, LANE_MAIN, SEND_FAILED, NULL);
	assert_int_equal(job->failures, 1);
	assert_false(job->is_running);
	assert_int_equal(waitpid(pid, &ended, 0), pid);
	assert_true(WIFSIGNALED(ended));
}

static void
a_slow_copy_is_not_discarded(void **state)
{
	Archiver archiver = {
		.settings = {.kind = &archive_kinds[ARCHIVE_BY_COMMAND], .keep_bytes = 100},
		.facts = {OF_A_MEMBER, .free_bytes = -1,
				  .queue = {.oldest = "part",
							.part_count = 2,
							.parts = {{.first_index = 1, .last_index = 2},
									  {.first_index = 3, .last_index = 4}}}}};
	ArchiveAction action;

	(void) state;
	assert_int_equal(lanes_next(&archiver).kind, ACTION_START);
	archiver.facts.queue.part_bytes = 101;
	action = lanes_next(&archiver);
	assert_int_equal(action.kind, ACTION_DISCARD);
	assert_string_equal(action.name, "0000000000000003-0000000000000004.part");
	assert_true(schedule_is_pending(&archiver.schedule));
}

/* A member that has just joined has copied no part that would show the gap. */
static void
a_deleted_first_part_is_replaced(void **state)
{
	(void) state;
	for (uint64_t first = 11; first <= 12; first++)
	{
		Archiver archiver = {
			.settings = {.kind = &archive_kinds[ARCHIVE_BY_COMMAND], .keep_bytes = UINT64_MAX},
			.facts = {OF_A_MEMBER, .free_bytes = -1,
					  .queue = {.oldest = "backup",
								.backup = "backup",
								.has_backup = true,
								.backup_index = 10,
								.part_count = 1,
								.parts = {{.first_index = first, .last_index = 20}}}}};

		assert_int_equal(lanes_next(&archiver).kind, ACTION_START);
		assert_int_equal(schedule_is_pending(&archiver.schedule), first == 12);
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, pair_set_up, pair_tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(parts_hold_what_is_committed),  TEST(no_entry_is_lost_by_a_crash),
		TEST(what_was_copied_is_removed),    TEST(a_stop_ends_the_part),
		TEST(a_copy_that_hangs_is_given_up), TEST(small_parts_are_coalesced),
		TEST(a_slow_copy_is_not_discarded),  TEST(a_deleted_first_part_is_replaced),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

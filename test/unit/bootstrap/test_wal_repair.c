/*
 * test_wal_repair.c
 *	  Replacing a corrupt WAL [wal-13]: the vote floor, crashes at every step, and the repair limit.
 *
 * test/unit/bootstrap/test_wal_repair.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "../fixtures/wal_fixture.h"
#include "base/format/entry.h"
#include "base/ipc/repairs.h"
#include "base/ipc/root.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/lineagefile.h"
#include "bootstrap/startup/startup.h"
#include "bootstrap/startup/walrepair.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/repair.h"

#define TERM 7
#define VOTE 33
#define ENTRIES 20
#define NOW 1000000
/* For continue_after_snapshot().  Earlier versions write no hard state. */
#define WITH_HARD_STATE 1u
#define WITH_ENTRY 2u

static const RaftConfiguration three = {
	.index = 1, .member_count = 3, .members = {{.id = 22}, {.id = VOTE}, {.id = 44}}};
/* Where each entry's batch begins.  They span two segments. */
static uint64_t positions[ENTRIES + 1];
static char message[768];

static WalState
stored_state(SimDisk *disk)
{
	WalState state;

	assert_int_equal(wal_state_read(&disk->ops, 11, 22, &state), 0);
	return state;
}

/* A running member at `level` that has voted, and has flushed ENTRIES entries of an older term. */
static void
run_member(Fixture *f, uint32_t level, const RaftConfiguration *configuration)
{
	HardState vote = {.term = TERM, .vote = VOTE};

	end(f);
	assert_int_equal(version_file_write(&f->disk->ops, level), RUSD_OK);
	assert_int_equal(node_start(f->shm, &f->disk->ops, NULL, message, sizeof(message)), RUSD_OK);
	begin(f, true);
	atomic_store(&f->shm->root->level, level);
	shm_configuration_write(f->shm, configuration);
	assert_int_equal(wal_batch_begin(&f->appender, wal_record_bytes(sizeof(vote))), RUSD_OK);
	memcpy(wal_batch_add(&f->appender, ENTRY_HARD_STATE, 0, 0, sizeof(vote)), &vote, sizeof(vote));
	(void) wal_batch_end(&f->appender, 0, 0);
	for (uint64_t index = 1; index <= ENTRIES; index++)
	{
		settle(f);
		atomic_store(&f->shm->positions->applied_position, flushed(f));
		assert_int_equal(append_entry(f, index, term_tagged(TERM - 1, 5), 900, 0), RUSD_OK);
		positions[index] = f->appender.batch_position;
	}
	settle(f);
	settle(f);
}

static void
corrupt_entry(Fixture *f, uint64_t index)
{
	SimInode *inode = inode_of(f, positions[index]);
	uint64_t offset = positions[index] % SEGMENT + WAL_SECTOR;

	inode->durable[offset] = inode->live[offset] ^= 1;
}

static Status
restart(Fixture *f, SimDisk *disk, int64_t now, int64_t reset)
{
	return node_recover(f->shm, &disk->ops, &(RepairPolicy){.now = now, .reset = reset}, message,
						sizeof(message));
}

static void
expect_floor(const Fixture *f, uint64_t term, uint64_t index)
{
	const NodeRecovered *found = f->shm->recovered;

	assert_int_equal(found->state.floor.term, term);
	assert_int_equal(found->state.floor.index, index);
	assert_int_equal(found->hard_state.term, TERM);
	assert_int_equal(found->hard_state.vote, VOTE);
}

static void
floor_bounds_the_lost_entries(void **state)
{
	Fixture *f = *state;

	run_member(f, LEVEL_REPAIR, &three);
	end(f);
	for (uint64_t index = 1; index <= ENTRIES; index++)
	{
		SimDisk *copy;

		corrupt_entry(f, index);
		copy = sim_disk_copy(f->disk, index);
		corrupt_entry(f, index);
		assert_int_equal(restart(f, copy, NOW, 0), RUSD_OK);
		assert_int_equal(f->shm->recovered->last_index, 0);
		if (index < ENTRIES)
			expect_floor(f, TERM - 1, ENTRIES);
		else
			expect_floor(f, TERM, VOTE_FLOOR_INFINITE);
		sim_disk_destroy(copy);
	}
}

/* After a crash, wal/state may lag.  Only the checkpoint then proves that the last entry existed. */
static void
checkpoint_beyond_the_state_file_proves_a_loss(void **state)
{
	Fixture *f = *state;
	FileOps *fs = &f->disk->ops;
	ControlRecord control;
	WalState lagging;

	run_member(f, LEVEL_REPAIR, &three);
	end(f);
	lagging = stored_state(f->disk);
	assert_int_equal(wal_state_write_both(fs, &lagging, positions[ENTRIES]), 0);
	assert_int_equal(control_read(fs, &control), RUSD_OK);
	control.root.applied_index = ENTRIES;
	control.root.applied_term = term_tagged(TERM - 1, 5);
	assert_int_equal(control_write(fs, &control), RUSD_OK);
	corrupt_entry(f, ENTRIES);
	assert_int_equal(restart(f, f->disk, NOW, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, ENTRIES);
	expect_floor(f, TERM, VOTE_FLOOR_INFINITE);
}

/* Appends what raft writes after it has installed a snapshot, of which `control` knows nothing. */
static void
continue_after_snapshot(Fixture *f, uint64_t index, unsigned what)
{
	uint64_t term = term_tagged(TERM, 5);
	HardState stored = {TERM, VOTE, index, term};

	wal_appender_begin_behind(&f->appender, index);
	assert_int_equal(wal_batch_begin(&f->appender, wal_record_bytes(sizeof(stored)) +
													   wal_record_bytes(sizeof(EntryHeader))),
					 RUSD_OK);
	if (what & WITH_HARD_STATE)
		memcpy(wal_batch_add(&f->appender, ENTRY_HARD_STATE, 0, 0, sizeof(stored)), &stored,
			   sizeof(stored));
	if (what & WITH_ENTRY)
		memset(wal_batch_add(&f->appender, ENTRY_EMPTY, index + 1, term, sizeof(EntryHeader)), 0,
			   sizeof(EntryHeader));
	(void) wal_batch_end(&f->appender, index + ((what & WITH_ENTRY) != 0), term);
	settle(f);
	end(f);
}

static void
entries_after_an_unknown_snapshot_are_repaired(void **state)
{
	Fixture *f = *state;

	run_member(f, LEVEL_REPAIR, &three);
	continue_after_snapshot(f, 100, WITH_HARD_STATE | WITH_ENTRY);
	assert_int_equal(restart(f, f->disk, NOW, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, 0);
	expect_floor(f, TERM, 101);
}

static void
floor_covers_an_unknown_snapshot(void **state)
{
	Fixture *f = *state;

	run_member(f, LEVEL_REPAIR, &three);
	continue_after_snapshot(f, 100, WITH_HARD_STATE);
	assert_int_equal(restart(f, f->disk, NOW, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, 0);
	expect_floor(f, TERM, VOTE_FLOOR_INFINITE);
}

/* The snapshot conflicts with the last entries, so the WAL has no gap.  The old store is intact. */
static void
void_entries_are_not_replayed(void **state)
{
	Fixture *f = *state;
	FileOps *fs = &f->disk->ops;

	run_member(f, LEVEL_REPAIR, &three);
	continue_after_snapshot(f, ENTRIES - 1, WITH_HARD_STATE | WITH_ENTRY);
	fs->close(fs, fs->open(fs, "data.1", O_RDWR | O_CREAT));
	assert_int_equal(
		node_recover(f->shm, fs, &(RepairPolicy){.is_disabled = true}, message, sizeof(message)),
		RUSD_DAMAGED);
	assert_non_null(strstr(message, "follows a snapshot at index 19"));
	assert_non_null(sim_disk_inode(f->disk, "data.1"));
	assert_int_equal(restart(f, f->disk, NOW, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, 0);
	expect_floor(f, TERM, ENTRIES);
}

/* The same in the WAL of an earlier version, where only the data files show the snapshot. */
static void
outdated_control_never_revives_void_entries(void **state)
{
	Fixture *f = *state;
	FileOps *fs = &f->disk->ops;
	ControlRecord control;

	run_member(f, LEVEL_REPAIR, &three);
	continue_after_snapshot(f, ENTRIES - 1, WITH_ENTRY);
	assert_int_equal(control_read(fs, &control), RUSD_OK);
	control.configuration = three;
	control.root.applied_index = 1;
	control.root.applied_term = term_tagged(TERM - 1, 5);
	assert_int_equal(control_write(fs, &control), RUSD_OK);
	assert_true(control_copies_are_valid(fs));
	assert_int_equal(fs->rename(fs, "data.0", "data.1"), 0);
	for (int start = 0; start < 2; start++)
	{
		assert_int_equal(restart(f, f->disk, NOW, 0), RUSD_OK);
		assert_true(f->shm->recovered->control_is_lost);
		assert_int_equal(f->shm->recovered->last_index, ENTRIES);
		assert_int_equal(atomic_load(&f->shm->segments->compacted), ENTRIES);
		assert_non_null(sim_disk_inode(f->disk, "data.1"));
	}
}

/* The old segments, under either name. */
static size_t
count_old_segments(SimDisk *disk, SimDisk *original)
{
	WalName *names = NULL;
	size_t count = 0, found = 0;

	assert_int_equal(wal_list_segments(&original->ops, &names, &count), RUSD_OK);
	for (size_t i = 0; i < count; i++)
	{
		char name[WAL_NAME_BYTES], aside[2 * WAL_NAME_BYTES];
		const SimInode *kept;

		wal_segment_name(name, names[i].sequence, names[i].first_index);
		(void) snprintf(aside, sizeof(aside), "wal/" WAL_SET_ASIDE_PREFIX "%s", name + 4);
		kept = sim_disk_inode(disk, aside) != NULL ? sim_disk_inode(disk, aside)
												   : sim_disk_inode(disk, name);
		found += names[i].sequence <= wal_segment_of(positions[ENTRIES], SEGMENT) && kept != NULL &&
				 memcmp(kept->live, sim_disk_inode(original, name)->live, SEGMENT) == 0;
	}
	free(names);
	return found;
}

/* Interrupts the repair after `calls` changes to a full disk.  Returns false if it ended earlier. */
static bool
interrupt_and_resume(Fixture *f, uint64_t calls, uint64_t seed)
{
	SimDisk *disk = sim_disk_copy(f->disk, seed);
	bool is_cut;
	Status status;

	disk->room = sim_disk_used(disk);
	disk->power_left = calls;
	disk->cut_is_kill = seed == 0;
	status = restart(f, disk, NOW, 0);
	is_cut = disk->is_cut;
	assert_true(is_cut || status == RUSD_OK);
	if (seed == 0)
		sim_disk_kill(disk);
	else
		sim_disk_power_cut(disk);
	disk->power_left = UINT64_MAX;
	status = restart(f, disk, NOW, 0);
	/* The interruption may have cost the file that recovery copies into. */
	disk->room = UINT64_MAX;
	if (status == RUSD_NO_ROOM)
		status = restart(f, disk, NOW, 0);
	assert_int_equal(status, RUSD_OK);
	expect_floor(f, TERM, VOTE_FLOOR_INFINITE);
	assert_int_equal(repair_limit_recent(&f->shm->recovered->state, 0, NOW), 1);
	assert_int_equal(count_old_segments(disk, f->disk), 2);
	sim_disk_destroy(disk);
	return is_cut;
}

static void
crash_at_every_step_loses_nothing(void **state)
{
	Fixture *f = *state;

	run_member(f, LEVEL_REPAIR, &three);
	end(f);
	corrupt_entry(f, ENTRIES);
	for (uint64_t seed = 0; seed < 4; seed++)
	{
		uint64_t calls = 0;

		while (interrupt_and_resume(f, calls, seed))
			calls++;
		assert_true(calls > 20);
	}
}

static void
expect_no_repair(Fixture *f, const char *reason)
{
	uint64_t sequence;

	end(f);
	corrupt_entry(f, 1);
	sequence = stored_state(f->disk).sequence;
	assert_int_equal(restart(f, f->disk, NOW, 0), RUSD_DAMAGED);
	assert_non_null(strstr(message, reason));
	assert_non_null(strstr(message, "rusdctl salvage"));
	assert_int_equal(stored_state(f->disk).sequence, sequence);
	assert_false(wal_has_set_aside(&f->disk->ops));
}

static void
only_voter_keeps_its_wal(void **state)
{
	const RaftConfiguration with_learner = {
		.index = 1, .member_count = 2, .members = {{.id = 22}, {33, MEMBER_LEARNER}}};

	run_member(*state, LEVEL_REPAIR, &with_learner);
	expect_no_repair(*state, "no other voter");
}

static void
test_wal_is_kept_until_a_checkpoint_follows_forcing(void **state)
{
	Fixture *f = *state;
	FileOps *fs = &f->disk->ops;
	ControlRecord control;

	run_member(f, LEVEL_REPAIR, &three);
	assert_true(lineage_file_save(fs, lineage_forced((Lineage){0}, 5, (LogPosition){TERM - 2, 9})));
	expect_no_repair(f, "a new cluster was forced");
	assert_int_equal(control_read(fs, &control), RUSD_OK);
	control.root.applied_index = 10;
	control.root.applied_term = term_tagged(TERM - 1, 5);
	assert_int_equal(control_write(fs, &control), RUSD_OK);
	corrupt_entry(f, ENTRIES);
	assert_int_equal(restart(f, f->disk, NOW, 0), RUSD_OK);
	assert_true(wal_has_set_aside(fs));
}

/* Recovery then starts from a segment header, which may precede the forcing too. */
static void
test_forced_wal_is_kept_without_a_control_record(void **state)
{
	Fixture *f = *state;
	FileOps *fs = &f->disk->ops;

	run_member(f, LEVEL_REPAIR, &three);
	assert_true(lineage_file_save(fs, lineage_forced((Lineage){0}, 5, (LogPosition){TERM - 2, 9})));
	assert_int_equal(fs->rename(fs, "control", "lost"), 0);
	expect_no_repair(f, "a new cluster was forced");
}

static void
lower_level_keeps_its_wal(void **state)
{
	run_member(*state, LEVEL_REPAIR - 1, &three);
	expect_no_repair(*state, "feature level");
}

static void
lost_vote_stops_the_member(void **state)
{
	Fixture *f = *state;
	StartupOrders orders = {0};

	run_member(f, LEVEL_REPAIR, &three);
	sim_disk_lose_file(f->disk, WAL_STATE_NAME);
	expect_no_repair(f, "vote");
	assert_true(node_has_lost_vote(f->shm, &f->disk->ops, &orders));
	assert_int_equal(orders.cluster_id, 11);
}

/* No later update of wal/state has repeated the vote. */
static void
latest_vote_survives_one_bad_copy(void **state)
{
	Fixture *f = *state;
	HardState vote = {.term = TERM + 1, .vote = VOTE + 1};

	run_member(f, LEVEL_REPAIR, &three);
	assert_int_equal(wal_batch_begin(&f->appender, wal_record_bytes(sizeof(vote))), RUSD_OK);
	memcpy(wal_batch_add(&f->appender, ENTRY_HARD_STATE, 0, 0, sizeof(vote)), &vote, sizeof(vote));
	(void) wal_batch_end(&f->appender, 0, 0);
	assert_int_equal(wal_writer_step(f->writer), RUSD_OK);
	assert_int_equal(flushed(f), f->appender.position);
	end(f);
	corrupt_entry(f, 1);
	for (uint64_t bad = 0; bad < WAL_STATE_COPIES; bad++)
	{
		SimDisk *copy = sim_disk_copy(f->disk, bad);
		FileOps *fs = &copy->ops;
		int file = fs->open(fs, WAL_STATE_NAME, O_RDWR);

		assert_int_equal(fs->pwrite(fs, file, "junk", 4, bad * sizeof(WalStateCopy) + 1000), 4);
		fs->close(fs, file);
		assert_int_equal(restart(f, copy, NOW, 0), RUSD_OK);
		assert_int_equal(f->shm->recovered->hard_state.term, vote.term);
		assert_int_equal(f->shm->recovered->hard_state.vote, vote.vote);
		assert_int_equal(f->shm->recovered->state.floor.term, vote.term);
		sim_disk_destroy(copy);
	}
}

/* A vote updates the file at once, before the periodic check can see the fault. */
static void
update_reports_the_fault_that_it_overwrites(void **state)
{
	Fixture *f = *state;

	run_member(f, LEVEL_REPAIR, &three);
	for (uint64_t fault = 0; fault <= WAL_STATE_COPIES; fault++)
	{
		HardState vote = {.term = TERM + 1 + fault, .vote = VOTE};

		if (fault < WAL_STATE_COPIES)
			sim_disk_inode(f->disk, WAL_STATE_NAME)->live[fault * WAL_STATE_COPY_BYTES] ^= 1;
		else
			sim_disk_lose_file(f->disk, WAL_STATE_NAME);
		assert_int_equal(wal_batch_begin(&f->appender, wal_record_bytes(sizeof(vote))), RUSD_OK);
		memcpy(wal_batch_add(&f->appender, ENTRY_HARD_STATE, 0, 0, sizeof(vote)), &vote,
			   sizeof(vote));
		(void) wal_batch_end(&f->appender, 0, 0);
		settle(f);
		assert_int_equal(atomic_load(&f->shm->repairs->found[REPAIR_WAL_STATE]), fault + 1);
		assert_int_equal(atomic_load(&f->shm->repairs->repaired[REPAIR_WAL_STATE]), fault + 1);
		assert_int_equal(stored_state(f->disk).valid_copies, WAL_STATE_COPIES);
	}
}

static void
old_segments_stay_until_the_floor_ends(void **state)
{
	Fixture *f = *state;

	run_member(f, LEVEL_REPAIR, &three);
	end(f);
	corrupt_entry(f, ENTRIES);
	assert_int_equal(restart(f, f->disk, NOW, 0), RUSD_OK);
	for (size_t copy = 0; copy < WAL_STATE_COPIES; copy++)
	{
		sim_disk_inode(f->disk, WAL_STATE_NAME)->live[copy * WAL_STATE_COPY_BYTES] ^= 1;
		assert_int_equal(restart(f, f->disk, NOW, 0), RUSD_OK);
		expect_floor(f, TERM, VOTE_FLOOR_INFINITE);
	}
	/* The checkpoint shows a single member, but the old segments prove that it had peers. */
	sim_disk_lose_file(f->disk, WAL_STATE_NAME);
	assert_int_equal(restart(f, f->disk, NOW, 0), RUSD_OK);
	expect_floor(f, TERM, VOTE_FLOOR_INFINITE);
	begin(f, false);
	shm_vote_floor_write(f->shm, (VoteFloor){TERM, 50});
	settle(f);
	assert_int_equal(stored_state(f->disk).body.floor.index, 50);
	assert_true(wal_has_set_aside(&f->disk->ops));
	shm_vote_floor_write(f->shm, (VoteFloor){0});
	settle(f);
	assert_int_equal(stored_state(f->disk).body.floor.term, 0);
	assert_false(wal_has_set_aside(&f->disk->ops));
}

static void
scrubber_report_needs_no_confirmation(void **state)
{
	Fixture *f = *state;

	run_member(f, LEVEL_REPAIR, &three);
	wal_writer_limit_repairs(f->writer, 0);
	atomic_store(&f->shm->positions->applied_index, ENTRIES);
	atomic_store(&f->shm->positions->durable_index, ENTRIES);
	wal_report_corrupt(f->shm, positions[1]);
	settle(f);
	assert_int_equal(atomic_load(&f->shm->segments->corrupt), 1);
	assert_int_equal(atomic_load(&f->shm->repairs->repaired[REPAIR_WAL]), 1);
	assert_int_equal(atomic_load(&f->shm->repairs->recent), 1);
}

static void
fourth_repair_stops_until_the_reset(void **state)
{
	Fixture *f = *state;
	int64_t latest;

	run_member(f, LEVEL_REPAIR, &three);
	wal_writer_limit_repairs(f->writer, 0);
	for (int i = 0; i < REPAIR_LIMIT; i++)
	{
		assert_false(data_repair_begin(f->shm));
		settle(f);
		assert_true(data_repair_begin(f->shm));
		data_repair_end(f->shm);
		settle(f);
	}
	assert_false(data_repair_begin(f->shm));
	assert_int_equal(wal_writer_step(f->writer), RUSD_DAMAGED);
	assert_non_null(wal_writer_over_limit(f->writer));
	assert_false(data_repair_begin(f->shm));
	end(f);
	sim_disk_power_cut(f->disk);
	latest = stored_state(f->disk).body.repaired_at[0];
	assert_int_equal(restart(f, f->disk, latest + 10 * (int64_t) REPAIR_WINDOW_S, 0), RUSD_DAMAGED);
	assert_non_null(strstr(message, "--repair-count-reset="));
	assert_int_equal(restart(f, f->disk, latest, latest), RUSD_OK);
	/* The repair resumes, and is not counted again. */
	begin(f, false);
	assert_true(atomic_load(&f->shm->segments->data_repair_wanted) != 0);
	assert_true(data_repair_begin(f->shm));
	settle(f);
	assert_int_equal(stored_state(f->disk).body.repaired_at[0], latest);
}

static void
limit_counts_a_sliding_day(void **state)
{
	WalStateBody body = {0};

	(void) state;
	for (int64_t i = 0; i < 10; i++)
	{
		repair_limit_count(&body, NOW + i * REPAIR_WINDOW_S / REPAIR_LIMIT);
		assert_false(repair_limit_is_exceeded(&body, 0, message, sizeof(message)));
	}
	repair_limit_count(&body, body.repaired_at[0] - 1);
	assert_true(repair_limit_is_exceeded(&body, NOW, message, sizeof(message)));
}

static void
version_file_survives_any_flipped_bit(void **state)
{
	Fixture *f = *state;
	FileOps *fs = &f->disk->ops;
	uint32_t version = 0;

	run_member(f, RUSD_LEVEL, &three);
	end(f);
	assert_false(version_file_repair(fs));
	for (int bit = 0; bit < 3 * 8; bit++)
	{
		sim_disk_inode(f->disk, VERSION_FILE_NAME)->live[bit / 8] ^= (uint8_t) (1 << bit % 8);
		assert_true(version_file_repair(fs));
		assert_int_equal(version_file_read(fs, &version), RUSD_OK);
		assert_int_equal(version, RUSD_LEVEL);
	}
	assert_int_equal(version_file_write(fs, 10 * RUSD_LEVEL), RUSD_OK);
	assert_false(version_file_repair(fs));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WAL_TEST(floor_bounds_the_lost_entries),
		WAL_TEST(checkpoint_beyond_the_state_file_proves_a_loss),
		WAL_TEST(entries_after_an_unknown_snapshot_are_repaired),
		WAL_TEST(floor_covers_an_unknown_snapshot),
		WAL_TEST(void_entries_are_not_replayed),
		WAL_TEST(outdated_control_never_revives_void_entries),
		WAL_TEST(crash_at_every_step_loses_nothing),
		WAL_TEST(only_voter_keeps_its_wal),
		WAL_TEST(test_wal_is_kept_until_a_checkpoint_follows_forcing),
		WAL_TEST(test_forced_wal_is_kept_without_a_control_record),
		WAL_TEST(lower_level_keeps_its_wal),
		WAL_TEST(lost_vote_stops_the_member),
		WAL_TEST(latest_vote_survives_one_bad_copy),
		WAL_TEST(update_reports_the_fault_that_it_overwrites),
		WAL_TEST(old_segments_stay_until_the_floor_ends),
		WAL_TEST(scrubber_report_needs_no_confirmation),
		WAL_TEST(fourth_repair_stops_until_the_reset),
		cmocka_unit_test(limit_counts_a_sliding_day),
		WAL_TEST(version_file_survives_any_flipped_bit),
	};

	return cmocka_run_group_tests_name("wal_repair", tests, NULL, NULL);
}

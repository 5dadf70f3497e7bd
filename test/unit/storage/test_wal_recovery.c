/*
 * test_wal_recovery.c
 *	  What recovery finds in a log, case by case; test/sim/test_wal_crash tries every combination.
 *
 * test/unit/storage/test_wal_recovery.c
 */
#include "rusd.h"

#include "../fixtures/wal_fixture.h"
#include "base/format/entry.h"
#include "base/ipc/positions.h"

/*
 * Any number of bytes is missing at the end of the last batch.  If nothing proves that the batch
 * was flushed, the log ends before it.
 */
static void
torn_tail_is_cut(void **state)
{
	Fixture *f = *state;
	uint64_t position;
	SimDisk *whole;

	assert_int_equal(append(f, 100), RUSD_OK);
	settle(f);
	position = f->appender.position;
	assert_int_equal(append(f, 1000), RUSD_OK);
	/* No time passes, so wal/state does not cover this batch. */
	assert_int_equal(wal_writer_step(f->writer), RUSD_OK);
	end(f);
	whole = f->disk;
	for (uint64_t kept = 0; kept < sizeof(WalBatchHeader) + wal_record_bytes(1000); kept++)
	{
		SimInode *inode;

		f->disk = sim_disk_copy(whole, kept);
		inode = inode_of(f, position);
		memset(inode->live + position % SEGMENT + kept, 0, 2048 - kept);
		/* Only bytes of the padding are missing.  They would be zero too. */
		assert_int_equal(recover(f, 0), RUSD_OK);
		assert_int_equal(f->shm->recovered->last_index, 1);
		assert_int_equal(f->shm->recovered->log_end, position + WAL_SECTOR); /* the mark */
		sim_disk_destroy(f->disk);
	}
	f->disk = whole;
}

/*
 * A later batch or an idle mark proves that the batch was flushed.  Then recovery refuses the log,
 * whichever byte is damaged.
 */
static void
damage_is_refused(void **state)
{
	Fixture *f = *state;
	uint64_t position = f->appender.position;
	uint64_t length = sizeof(WalBatchHeader) + wal_record_bytes(200);
	SimDisk *whole;

	assert_int_equal(append(f, 200), RUSD_OK);
	settle(f);
	assert_true(wal_mark_is_due(&f->appender));
	assert_int_equal(wal_append_mark(&f->appender, 0, 0), RUSD_OK);
	assert_false(wal_mark_is_due(&f->appender));
	settle(f);
	assert_false(wal_mark_is_due(&f->appender));
	end(f);
	whole = f->disk;
	for (uint64_t byte = 0; byte < length; byte++)
	{
		f->disk = sim_disk_copy(whole, byte);
		inode_of(f, position)->live[position % SEGMENT + byte] ^= 1;
		assert_int_equal(recover(f, 0), RUSD_DAMAGED);
		assert_non_null(strstr(f->message, "proves that it had been flushed"));
		sim_disk_destroy(f->disk);
	}
	/* Both headers of the segment. */
	for (uint64_t byte = 0; byte < WAL_HEADER_BYTES; byte++)
	{
		if (byte % WAL_OPENING_OFFSET >= sizeof(WalSegmentHeader))
			continue;
		f->disk = sim_disk_copy(whole, byte);
		inode_of(f, position)->live[byte] ^= 1;
		assert_int_equal(recover(f, 0), RUSD_DAMAGED);
		sim_disk_destroy(f->disk);
	}
	f->disk = whole;
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, 1);
}

/*
 * Behind a damaged batch there are good ones.  If none proves that the damaged one was flushed, the
 * log ends before it.
 */
static void
gap_in_one_write_is_cut(void **state)
{
	Fixture *f = *state;
	uint64_t position = f->appender.position;

	for (int i = 0; i < 5; i++)
		assert_int_equal(append(f, 200), RUSD_OK);
	settle(f);
	end(f);
	memset(inode_of(f, position)->live + position % SEGMENT + 512, 0, 512);
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, 1);
	/* The batches behind it must be gone for good. */
	for (uint64_t at = f->shm->recovered->log_end; at < 2 * SEGMENT; at += 8)
		assert_int_equal(*(uint64_t *) (void *) (inode_of(f, position)->live + at % SEGMENT), 0);
}

/* A record of index i voids every earlier record of index i or above. */
static void
void_by_index(void **state)
{
	Fixture *f = *state;
	uint64_t from = f->appender.position;
	uint64_t before;

	for (uint64_t i = 1; i <= 6; i++)
		assert_int_equal(append_entry(f, i, 1, 64, (uint8_t) (i < 4 ? i : 0xee)), RUSD_OK);
	before = f->appender.position;
	assert_int_equal(atomic_load(&f->shm->positions->last_void), 0);
	for (uint64_t i = 4; i <= 8; i++)
		assert_int_equal(append_entry(f, i, 2, 64, (uint8_t) (i < 7 ? i : 0xee)), RUSD_OK);
	for (uint64_t i = 7; i <= 9; i++)
		assert_int_equal(append_entry(f, i, 3, 64, (uint8_t) i), RUSD_OK);
	/* Reads entries from the WAL buffers that are not flushed, without a file. */
	assert_int_equal(read_to(f, NULL, from, f->appender.position), 9);
	settle(f);
	end(f);
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, 9);
	assert_int_equal(f->shm->recovered->last_term, 3);
	assert_true(f->shm->recovered->last_regression > before);
	assert_int_equal(
		read_to(f, &f->disk->ops, f->shm->recovered->replay_position, f->shm->recovered->log_end),
		9);
}

static void
append_hard_state(Fixture *f, uint64_t term)
{
	HardState hard_state = {.term = term, .vote = 77};

	assert_int_equal(wal_batch_begin(&f->appender, wal_record_bytes(sizeof(hard_state))), RUSD_OK);
	memcpy(wal_batch_add(&f->appender, ENTRY_HARD_STATE, 0, 0, sizeof(hard_state)), &hard_state,
		   sizeof(hard_state));
	(void) wal_batch_end(&f->appender, 0, 0);
}

/* [wal-9]: installs a snapshot.  Its index may be above all entries of the log, or among them. */
static void
begin_behind(Fixture *f, uint64_t index)
{
	const NodeRecovered *found = f->shm->recovered;
	size_t before;

	for (int i = 0; i < 30; i++)
	{
		assert_int_equal(append_entry(f, f->index + 1, 1, 1500, 0xee), RUSD_OK);
		settle(f);
		atomic_store(&f->shm->positions->applied_position, f->appender.position);
	}
	append_hard_state(f, 6);
	f->log_begin = (LogBegin){.position = f->appender.position, .index = index, .term = 1};
	/* Segments that are opened before the installation has ended still name the old index. */
	for (int i = 0; i < 40; i++)
	{
		append_hard_state(f, 7 + (uint64_t) i);
		settle(f);
		atomic_store(&f->shm->positions->applied_position, f->appender.position);
	}
	end(f);
	assert_int_equal(recover(f, index), RUSD_OK);
	assert_int_equal(found->last_index, index);
	assert_int_equal(found->last_term, 1);
	assert_int_equal(found->hard_state.term, 46);
	assert_int_equal(found->hard_state.commit_index, index);
	assert_int_equal(found->replay_position, found->log_end);
	assert_true(found->commit_position >= f->log_begin.position);
	assert_int_equal(found->run_count, 1);
	assert_int_equal(found->runs[0].first_index, index);
	begin(f, false);
	/* A reader finds nothing, wherever it begins. */
	assert_int_equal(read_to(f, &f->disk->ops, WAL_HEADER_BYTES, found->log_end), 0);
	before = segments_there(f);
	settle(f);
	/*
	 * Segments before that position are removed, whatever they hold.  Their indexes say nothing
	 * about later segments.
	 */
	assert_true(segments_there(f) < before);
	assert_true(atomic_load(&f->shm->segments->compacted) <= index);
	wal_appender_begin_behind(&f->appender, index);
	f->index = index;
	for (int i = 0; i < 5; i++)
		assert_int_equal(append(f, 100), RUSD_OK);
	settle(f);
	end(f);
	assert_int_equal(recover(f, index), RUSD_OK);
	assert_int_equal(found->last_index, index + 5);
	begin(f, false);
	assert_int_equal(read_to(f, &f->disk->ops, found->replay_position, found->log_end), index + 5);
}

static void
a_log_begins_behind_a_snapshot(void **state)
{
	Fixture *f = *state;

	begin_behind(f, 100);
	begin_behind(f, 120);
	end(f);
	/* The log must reach the position where it begins. */
	f->log_begin.position = f->shm->recovered->log_end + SEGMENT;
	assert_int_equal(recover(f, 120), RUSD_DAMAGED);
	assert_non_null(strstr(f->message, "where a snapshot was installed"));
}

/*
 * If a batch also has entries behind the commit index, its end must not be published as committed.
 */
static void
commit_position_is_safe(void **state)
{
	Fixture *f = *state;
	uint64_t first;

	assert_int_equal(append(f, 100), RUSD_OK);
	first = f->appender.position;
	assert_int_equal(wal_batch_begin(&f->appender, 2 * wal_record_bytes(8)), RUSD_OK);
	memset(wal_batch_add(&f->appender, ENTRY_PUT, 2, 1, 8), 2, 8);
	memset(wal_batch_add(&f->appender, ENTRY_PUT, 3, 1, 8), 3, 8);
	(void) wal_batch_end(&f->appender, 1, 1);
	assert_int_equal(wal_append_mark(&f->appender, 2, 1), RUSD_OK);
	settle(f);
	end(f);
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->hard_state.commit_index, 2);
	assert_int_equal(f->shm->recovered->commit_position, first);
	assert_int_equal(read_to(f, &f->disk->ops, f->shm->recovered->replay_position, first), 1);
}

static void
hard_state_is_carried_over_segments(void **state)
{
	Fixture *f = *state;

	append_hard_state(f, 5);
	for (int i = 0; i < 60; i++)
	{
		assert_int_equal(append(f, 1500), RUSD_OK);
		settle(f);
		atomic_store(&f->shm->positions->applied_position, f->appender.position);
	}
	end(f);
	/* Only the newest segments are read. */
	assert_int_equal(recover(f, 58), RUSD_OK);
	assert_int_equal(f->shm->recovered->hard_state.term, 5);
	assert_int_equal(f->shm->recovered->hard_state.vote, 77);
}

/* Appends a change of members in the shortest encoding. */
static void
append_change(Fixture *f, uint64_t index, uint64_t term, uint64_t member, uint64_t judged_at)
{
	EntryMember change = {.member_id = member, .action = MEMBER_ADD, .judged_at = judged_at};
	uint32_t length = sizeof(EntryHeader) + sizeof(change) + 4;
	uint8_t *place;

	assert_int_equal(wal_batch_begin(&f->appender, wal_record_bytes(length)), RUSD_OK);
	place = wal_batch_add(&f->appender, ENTRY_MEMBER, index, term, length);
	memset(place, 0, length);
	memcpy(place + sizeof(EntryHeader), &change, sizeof(change));
	(void) wal_batch_end(&f->appender, f->appender.hard_state.commit_index, 1);
	f->index = index;
}

/*
 * Recovery finds the members as of the commit index, later changes, and the terms, without the
 * entries that were voided.
 */
static void
recovery_tells_members_and_terms(void **state)
{
	Fixture *f = *state;
	const NodeRecovered *found = f->shm->recovered;

	append_change(f, 1, 1, 33, 0);
	append_change(f, 2, 1, 44, 1);
	/* it was checked against a configuration that is not in use: refused */
	append_change(f, 3, 1, 55, 0);
	append_change(f, 4, 1, 66, 2); /* voided */
	assert_int_equal(append_entry(f, 5, 1, 8, 5), RUSD_OK);
	assert_int_equal(append_entry(f, 4, 3, 8, 4), RUSD_OK);
	assert_int_equal(append_entry(f, 5, 3, 8, 5), RUSD_OK);
	append_change(f, 6, 4, 77, 2);
	assert_int_equal(wal_append_mark(&f->appender, 5, 3), RUSD_OK);
	settle(f);
	end(f);
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(found->applied_configuration.index, 0);
	assert_int_equal(found->applied_configuration.member_count, 1);
	assert_int_equal(found->configuration.index, 2);
	assert_int_equal(found->configuration.member_count, 3);
	assert_int_equal(found->configuration.members[0].id, 22);
	assert_int_equal(found->configuration.members[1].id, 33);
	assert_int_equal(found->configuration.members[2].id, 44);
	assert_int_equal(found->change_count, 1);
	assert_int_equal(found->changes[0].index, 6);
	assert_int_equal(found->changes[0].member_id, 77);
	assert_int_equal(found->changes[0].kind, CHANGE_ADD_VOTER);
	assert_int_equal(found->changes[0].judged_at, 2);
	assert_int_equal(found->run_count, 3);
	assert_true(found->runs[0].first_index == 1 && found->runs[0].term == 1);
	assert_true(found->runs[1].first_index == 4 && found->runs[1].term == 3);
	assert_true(found->runs[2].first_index == 6 && found->runs[2].term == 4);
	/* Recovers from a checkpoint.  Entries that the checkpoint contains are not looked at again. */
	f->applied_configuration = found->configuration;
	assert_int_equal(recover(f, 3), RUSD_OK);
	assert_int_equal(found->configuration.index, 2);
	assert_int_equal(found->configuration.member_count, 3);
	assert_int_equal(found->change_count, 1);
}

/*
 * For each n, recovery is killed or loses its power at its n-th call that changes the disk.  The
 * next recovery must find the same.
 */
static void
recovery_can_be_cut_anywhere(void **state)
{
	Fixture *f = *state;
	SimDisk *whole;
	bool finished = false;

	for (int i = 0; i < 12; i++)
		assert_int_equal(append(f, 900), RUSD_OK);
	settle(f);
	end(f);
	whole = f->disk;
	for (uint64_t calls = 0; !finished; calls++)
	{
		for (int power = 0; power < 2; power++)
		{
			f->disk = sim_disk_copy(whole, calls);
			f->disk->power_left = calls;
			finished = recover(f, 0) == RUSD_OK;
			assert_true(finished || f->disk->is_cut);
			power == 0 ? sim_disk_kill(f->disk) : sim_disk_power_cut(f->disk);
			assert_int_equal(recover(f, 0), RUSD_OK);
			assert_int_equal(f->shm->recovered->last_index, 12);
			sim_disk_destroy(f->disk);
		}
	}
	f->disk = whole;
}

static void
beginning_can_be_cut_anywhere(void **state)
{
	Fixture *f = *state;
	RaftConfiguration configuration = {.member_count = 1, .members = {{.id = 22}}};
	SimDisk *mine = f->disk;
	bool finished = false;

	end(f);
	for (uint64_t calls = 0; !finished; calls++)
	{
		Status status;

		f->disk = sim_disk_create(calls);
		f->disk->power_left = calls;
		finished = wal_initialize(&f->disk->ops, SEGMENT, 11, 22, BOOTSTRAP_TERM, &configuration,
								  NULL, 0) == RUSD_OK;
		sim_disk_power_cut(f->disk);
		status = recover(f, 0);
		/*
		 * The log is whole or does not exist.  After wal_initialize() has returned success, it must
		 * exist.
		 */
		assert_true(status == RUSD_OK || (status == RUSD_NOT_FOUND && !finished));
		if (status == RUSD_NOT_FOUND)
			assert_int_equal(wal_initialize(&f->disk->ops, SEGMENT, 11, 22, BOOTSTRAP_TERM,
											&configuration, NULL, 0),
							 RUSD_OK);
		assert_int_equal(recover(f, 0), RUSD_OK);
		sim_disk_destroy(f->disk);
	}
	f->disk = mine;
}

/*
 * BOOT-37: entries are added to a log that was recovered.  Whenever the power fails, they are there
 * completely or not at all, and the rest of the log stays.
 */
static void
a_log_is_extended(void **state)
{
	Fixture *f = *state;
	alignas(8) uint8_t payload[sizeof(EntryHeader)] = {0};
	InitialEntry entries[] = {{ENTRY_EMPTY, {payload, sizeof(payload)}},
							  {ENTRY_EMPTY, {payload, sizeof(payload)}}};
	const NodeRecovered *found = f->shm->recovered;
	SimDisk *mine = f->disk;
	uint64_t last = found->last_index;
	bool finished = false;

	end(f);
	for (uint64_t calls = 0; !finished; calls++)
	{
		HardState hard_state = {.term = 9, .vote = 22};
		NodeRecovered before;
		Status status;

		f->disk = sim_disk_copy(mine, calls);
		assert_int_equal(recover(f, 0), RUSD_OK);
		before = *found;
		f->disk->power_left = calls;
		status = wal_extend(&f->disk->ops, &before, &hard_state, entries, lengthof(entries));
		finished = status == RUSD_OK;
		sim_disk_power_cut(f->disk);
		assert_int_equal(recover(f, 0), RUSD_OK);
		if (found->last_index != last || finished)
		{
			assert_int_equal(found->last_index, last + lengthof(entries));
			assert_int_equal(found->last_term, 9);
			assert_int_equal(found->hard_state.term, 9);
			assert_int_equal(found->hard_state.vote, 22);
			assert_int_equal(found->hard_state.commit_index, found->last_index);
			assert_int_equal(found->next_sequence, before.next_sequence + 1);
		}
		/* The log goes on behind the added entries. */
		begin(f, false);
		settle(f);
		end(f);
		assert_int_equal(recover(f, 0), RUSD_OK);
		sim_disk_destroy(f->disk);
	}
	f->disk = mine;
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WAL_TEST(torn_tail_is_cut),
		WAL_TEST(damage_is_refused),
		WAL_TEST(gap_in_one_write_is_cut),
		WAL_TEST(void_by_index),
		WAL_TEST(a_log_begins_behind_a_snapshot),
		WAL_TEST(commit_position_is_safe),
		WAL_TEST(hard_state_is_carried_over_segments),
		WAL_TEST(recovery_tells_members_and_terms),
		WAL_TEST(recovery_can_be_cut_anywhere),
		WAL_TEST(beginning_can_be_cut_anywhere),
		WAL_TEST(a_log_is_extended),
	};

	return cmocka_run_group_tests_name("wal_recovery", tests, NULL, NULL);
}

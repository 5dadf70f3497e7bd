/*
 * test_wal_scanner.c
 *	  Recovery, scrubbing and the tools agree on what is corrupt [wal-7].
 *
 * test/unit/storage/test_wal_scanner.c
 */
#include "rusd.h"

#include "../fixtures/wal_fixture.h"
#include "base/format/entry.h"
#include "base/ipc/positions.h"
#include "storage/wal/scanner.h"

#define FIRST_POSITION (SEGMENT + WAL_HEADER_BYTES)

/* Each flush is proved by the next batch, and the last one by an idle mark. */
static void
append_until(Fixture *f, uint64_t position)
{
	while (flushed(f) < position)
	{
		assert_int_equal(append(f, 2000), RUSD_OK);
		settle(f);
		atomic_store(&f->shm->positions->applied_position, flushed(f));
	}
	assert_int_equal(wal_append_mark(&f->appender, 0, 0), RUSD_OK);
	settle(f);
}

static void
count_fault(WalScanner *scanner, const WalFault *fault)
{
	(void) fault;
	++*(int *) scanner->arg;
}

/* Reads as verify does.  Returns the number of faults, and the last one in *fault. */
static int
verify_faults(Fixture *f, WalFault *fault)
{
	int faults = 0;
	WalScanner verify = {.fs = &f->disk->ops,
						 .resumes = true,
						 .has_checkpoint = true,
						 .arg = &faults,
						 .on_fault = count_fault};

	assert_int_equal(wal_scanner_open(&verify), RUSD_OK);
	assert_int_equal(wal_scanner_run(&verify, UINT64_MAX), RUSD_OK);
	assert_int_equal(wal_scanner_finish(&verify), RUSD_OK);
	wal_scanner_close(&verify);
	*fault = verify.fault;
	return faults;
}

/* Reads as verify does, as rusd_waldump does, and last, because it writes, as recovery does. */
static bool
is_corrupt_for_all(Fixture *f)
{
	int faults = 0;
	WalScanner verify = {.fs = &f->disk->ops,
						 .resumes = true,
						 .has_checkpoint = true,
						 .arg = &faults,
						 .on_fault = count_fault};
	WalScanner dump = {.fs = &f->disk->ops};
	Status status = wal_scanner_read(&dump, UINT64_MAX);

	wal_scanner_close(&dump);
	assert_int_equal(wal_scanner_open(&verify), RUSD_OK);
	assert_int_equal(wal_scanner_run(&verify, UINT64_MAX), RUSD_OK);
	assert_int_equal(wal_scanner_finish(&verify), RUSD_OK);
	wal_scanner_close(&verify);
	assert_int_equal(status, faults > 0 ? RUSD_DAMAGED : RUSD_OK);
	assert_int_equal(recover(f, 0), status);
	if (status == RUSD_OK)
	{
		assert_int_equal(dump.last_index, f->shm->recovered->last_index);
		assert_int_equal(verify.last_index, f->shm->recovered->last_index);
	}
	return faults > 0;
}

/* Flips a bit in each sector, with and without wal/state.  No entry may vanish unnoticed. */
static void
readers_agree_on_every_sector(void **state)
{
	Fixture *f = *state;
	SimDisk *whole = f->disk;
	uint64_t log_end;

	append_until(f, 3 * SEGMENT + SEGMENT / 2);
	log_end = flushed(f);
	end(f);
	for (uint64_t at = SEGMENT; at < 4 * SEGMENT; at += WAL_SECTOR)
	{
		for (int has_state = 0; has_state < 2; has_state++)
		{
			WalScanner scrub = {.position = FIRST_POSITION, .flushed = log_end};
			bool is_last_mark = at == log_end - WAL_SECTOR;
			Status scrubbed;

			f->disk = sim_disk_copy(whole, at);
			scrub.fs = &f->disk->ops;
			inode_of(f, at + 1)->live[at % SEGMENT + 20] ^= 1;
			if (!has_state)
				sim_disk_lose_file(f->disk, WAL_STATE_NAME);
			scrubbed = wal_scanner_check_chain(&scrub, SEGMENT, log_end);
			if (is_corrupt_for_all(f))
			{
				assert_int_equal(scrubbed, RUSD_DAMAGED);
				assert_int_equal(scrub.fault.sequence, at / SEGMENT);
			}
			else
			{
				assert_int_equal(scrubbed, is_last_mark && !has_state ? RUSD_DAMAGED : RUSD_OK);
				assert_int_equal(f->shm->recovered->last_index, f->index);
			}
			sim_disk_destroy(f->disk);
		}
	}
	f->disk = whole;
}

/* Recovery may copy the last segment into a prepared one, so that must be its own. */
static void
foreign_prepared_segment_is_refused(void **state)
{
	Fixture *f = *state;
	WalSegmentHeader *header = (void *) inode_of(f, 2 * SEGMENT + 1)->live;

	end(f);
	header->member_id++;
	wal_header_seal(header);
	assert_true(is_corrupt_for_all(f));
	assert_non_null(strstr(f->message, "belongs to another WAL"));
	assert_string_equal(f->shm->recovered->corruption, "");
}

/* Nothing in it was acknowledged, so the member need not stop. */
static void
foreign_prepared_segment_beyond_state_is_discarded(void **state)
{
	Fixture *f = *state;
	WalSegmentHeader *header = (void *) inode_of(f, 2 * SEGMENT + 1)->live;
	WalState stored;

	append_until(f, flushed(f) + 1);
	end(f);
	assert_int_equal(wal_state_read(&f->disk->ops, 0, 0, &stored), 0);
	stored.body.cluster_level = stored.body.directory_version = LEVEL_REPAIR;
	stored.body.segment_bytes = SEGMENT;
	assert_int_equal(wal_state_write_both(&f->disk->ops, &stored, stored.flushed), 0);
	header->member_id++;
	wal_header_seal(header);
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_true(f->shm->recovered->replaced_segment);
	assert_int_equal(f->shm->recovered->last_index, f->index);
	assert_false(is_corrupt_for_all(f));
}

static void
segment_of_another_size_is_foreign(void **state)
{
	Fixture *f = *state;
	WalFault fault;
	SimInode *inode;

	append_until(f, 2 * SEGMENT + SEGMENT / 2);
	end(f);
	assert_int_equal(verify_faults(f, &fault), 0);
	inode = inode_of(f, 3 * SEGMENT + 1);
	((WalSegmentHeader *) (void *) inode->live)->segment_bytes = 2 * SEGMENT;
	wal_header_seal((void *) inode->live);
	/* The file is also too short for that size. */
	assert_int_equal(verify_faults(f, &fault), 2);
	assert_int_equal(fault.kind, WAL_FAULT_FOREIGN);
	assert_int_equal(fault.sequence, 3);
	assert_true(is_corrupt_for_all(f));
}

/* Only the record has that commit index, not its batch. */
static void
hard_state_must_not_commit_beyond_the_end(void **state)
{
	Fixture *f = *state;
	HardState stored = {.term = 1, .commit_term = 1};
	WalFault fault;

	append_until(f, flushed(f) + 1);
	assert_int_equal(verify_faults(f, &fault), 0);
	stored.commit_index = f->index + 1;
	assert_int_equal(wal_batch_begin(&f->appender, wal_record_bytes(sizeof(stored))), RUSD_OK);
	memcpy(wal_batch_add(&f->appender, ENTRY_HARD_STATE, 0, 0, sizeof(stored)), &stored,
		   sizeof(stored));
	(void) wal_batch_end(&f->appender, 0, 0);
	settle(f);
	end(f);
	assert_int_equal(verify_faults(f, &fault), 1);
	assert_non_null(strstr(fault.text, "is committed"));
	assert_int_equal(recover(f, 0), RUSD_DAMAGED);
	assert_non_null(strstr(f->message, fault.text));
}

/* [wal-14] The snapshot conflicts with an entry that is more terms back than Raft is told. */
static void
unknown_snapshot_is_found_after_many_terms(void **state)
{
	Fixture *f = *state;
	HardState installed = {.term = 1000, .commit_index = 1, .commit_term = 999};

	for (uint64_t index = 1; index <= RECOVERED_RUNS + 1; index++)
	{
		assert_int_equal(append_entry(f, index, index, 8, 0), RUSD_OK);
		settle(f);
		atomic_store(&f->shm->positions->applied_position, flushed(f));
	}
	end(f);
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->run_count, RECOVERED_RUNS);
	assert_int_equal(f->shm->recovered->runs[0].first_index, 2);
	assert_int_equal(f->shm->recovered->runs[RECOVERED_RUNS - 1].term, RECOVERED_RUNS + 1);
	begin(f, true);
	settle(f);
	atomic_store(&f->shm->positions->applied_position, flushed(f));
	assert_int_equal(wal_batch_begin(&f->appender, wal_record_bytes(sizeof(installed))), RUSD_OK);
	memcpy(wal_batch_add(&f->appender, ENTRY_HARD_STATE, 0, 0, sizeof(installed)), &installed,
		   sizeof(installed));
	(void) wal_batch_end(&f->appender, 1, 999);
	settle(f);
	end(f);
	assert_int_equal(recover(f, 0), RUSD_DAMAGED);
	assert_non_null(strstr(f->message, "follows a snapshot at index 1"));
}

static void
write_into_next_segment(WalScanner *scanner, uint64_t index, uint64_t term)
{
	(void) index;
	(void) term;
	/* The scanner has now read the rest of its segment ahead. */
	if (scanner->position > FIRST_POSITION && flushed(scanner->arg) < 2 * SEGMENT)
		append_until(scanner->arg, 2 * SEGMENT + SEGMENT / 2);
}

static void
concurrent_writes_are_not_corruption(void **state)
{
	Fixture *f = *state;
	WalScanner scanner = {.fs = &f->disk->ops, .arg = f, .on_commit = write_into_next_segment};

	append_until(f, flushed(f) + 1);
	assert_int_equal(wal_scanner_read(&scanner, UINT64_MAX), RUSD_OK);
	wal_scanner_close(&scanner);
	assert_true(flushed(f) > 2 * SEGMENT);
	assert_in_range(scanner.last_index, 1, f->index - 1);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WAL_TEST(readers_agree_on_every_sector),
		WAL_TEST(foreign_prepared_segment_is_refused),
		WAL_TEST(foreign_prepared_segment_beyond_state_is_discarded),
		WAL_TEST(segment_of_another_size_is_foreign),
		WAL_TEST(hard_state_must_not_commit_beyond_the_end),
		WAL_TEST(unknown_snapshot_is_found_after_many_terms),
		WAL_TEST(concurrent_writes_are_not_corruption),
	};

	return cmocka_run_group_tests_name("wal_scanner", tests, NULL, NULL);
}

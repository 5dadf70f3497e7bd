/*
 * test_wal_corruption.c
 *	  Detection of WAL corruption by wal/state [wal-10] and by readers [wal-11].
 *
 * test/unit/storage/test_wal_corruption.c
 */
#include "rusd.h"

#include "../fixtures/wal_fixture.h"
#include "base/format/entry.h"
#include "base/ipc/condition.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "storage/wal/state.h"

#define SEGMENT_1 "wal/0000000000000001-0000000000000001"
#define SEGMENT_2 "wal/0000000000000002-0000000000000001"

static uint64_t
recorded(Fixture *f)
{
	WalState state;

	assert_int_equal(wal_state_read(&f->disk->ops, 11, 22, &state), 0);
	return state.flushed;
}

/* Flushes one entry without letting time pass.  Returns the previous end of the WAL. */
static uint64_t
flush_entry(Fixture *f)
{
	uint64_t position = f->appender.position;

	assert_int_equal(append(f, 900), RUSD_OK);
	assert_int_equal(wal_writer_step(f->writer), RUSD_OK);
	return position;
}

static void
apply_all(Fixture *f)
{
	shm_root_write(f->shm, &(RootState){.applied_index = f->index});
	atomic_store(&f->shm->positions->applied_position, flushed(f));
	atomic_store(&f->shm->positions->applied_index, f->index);
}

static void
enter_second_segment(Fixture *f)
{
	while (flushed(f) <= 2 * SEGMENT)
	{
		(void) flush_entry(f);
		apply_all(f);
	}
}

static void
zero_sector(Fixture *f, uint64_t position)
{
	memset(inode_of(f, position)->live + position % SEGMENT, 0, WAL_SECTOR);
}

static void
expect_refusal(Fixture *f, const char *file)
{
	uint64_t writes = f->disk->writes;

	end(f);
	assert_int_equal(recover(f, 0), RUSD_DAMAGED);
	assert_non_null(strstr(f->message, file));
	assert_non_null(strstr(f->message, "`rusdctl verify"));
	assert_non_null(strstr(f->message, "`rusdctl salvage NEW_FILE"));
	assert_int_equal(f->disk->writes, writes);
}

/* ---- wal/state ---- */

static void
corrupt_tail_is_refused(void **state)
{
	Fixture *f = *state;
	uint64_t position = flush_entry(f);

	settle(f);
	zero_sector(f, position);
	expect_refusal(f, SEGMENT_1);
}

static void
append_vote(Fixture *f)
{
	HardState vote = {.term = BOOTSTRAP_TERM, .vote = 77};

	assert_int_equal(wal_batch_begin(&f->appender, wal_record_bytes(sizeof(vote))), RUSD_OK);
	memcpy(wal_batch_add(&f->appender, ENTRY_HARD_STATE, 0, 0, sizeof(vote)), &vote, sizeof(vote));
	(void) wal_batch_end(&f->appender, 0, 0);
}

static void
loss_of_a_published_vote_is_detected(void **state)
{
	Fixture *f = *state;
	uint64_t position = f->appender.position;

	append_vote(f);
	assert_int_equal(wal_writer_step(f->writer), RUSD_OK);
	zero_sector(f, position);
	expect_refusal(f, SEGMENT_1);
}

/* Cuts the power at each write and sync of the step. */
static void
a_vote_is_recorded_before_it_is_published(void **state)
{
	Fixture *f = *state;
	SimDisk *original = f->disk;
	int published_count = 0;

	end(f);
	for (uint64_t seed = 0; seed < 64; seed++)
	{
		uint64_t position;
		bool is_published, is_recorded;

		f->disk = sim_disk_copy(original, seed);
		assert_int_equal(recover(f, 0), RUSD_OK);
		begin(f, false);
		position = f->appender.position;
		append_vote(f);
		f->disk->power_left = seed % 8;
		(void) wal_writer_step(f->writer);
		is_published = flushed(f) > position;
		end(f);
		sim_disk_power_cut(f->disk);
		is_recorded = recorded(f) > position;
		sim_disk_destroy(f->disk);
		f->disk = original;
		assert_true(is_recorded || !is_published);
		published_count += is_published;
	}
	assert_in_range(published_count, 1, 63);
}

static void
loss_of_a_published_segment_is_detected(void **state)
{
	Fixture *f = *state;

	enter_second_segment(f);
	assert_int_equal(f->disk->ops.unlink(&f->disk->ops, SEGMENT_2), 0);
	expect_refusal(f, "wal/0000000000000002-*");
}

static void
power_loss_is_never_corruption(void **state)
{
	Fixture *f = *state;
	SimDisk *original = f->disk;

	end(f);
	for (uint64_t seed = 0; seed < 64; seed++)
	{
		uint64_t published;
		Status status;

		f->disk = sim_disk_copy(original, seed);
		assert_int_equal(recover(f, 0), RUSD_OK);
		begin(f, false);
		assert_int_equal(append(f, 3000), RUSD_OK);
		f->disk->power_left = seed % 5;
		if (wal_writer_step(f->writer) == RUSD_OK)
			(void) wal_writer_finish(f->writer);
		published = flushed(f);
		end(f);
		sim_disk_power_cut(f->disk);
		status = recover(f, 0);
		sim_disk_destroy(f->disk);
		f->disk = original;
		assert_int_equal(status, RUSD_OK);
		assert_true(f->shm->recovered->log_end >= published);
	}
}

static void
state_is_updated_only_when_due(void **state)
{
	Fixture *f = *state;
	uint64_t syncs = f->disk->syncs;
	uint64_t writes;

	for (int i = 0; i < 5; i++)
		(void) flush_entry(f);
	assert_int_equal(f->disk->syncs, syncs + 5);
	assert_int_equal(wal_append_mark(&f->appender, 0, 0), RUSD_OK);
	assert_int_equal(wal_writer_step(f->writer), RUSD_OK);
	assert_int_equal(recorded(f), flushed(f));
	writes = f->disk->writes;
	for (int i = 0; i < 100; i++)
		settle(f);
	assert_int_equal(f->disk->writes, writes);
	/* Continuous writes do not postpone the update. */
	for (int i = 0; i < 3; i++)
	{
		f->disk->now_ns += 600 * NS_PER_MS;
		(void) flush_entry(f);
	}
	assert_int_equal(recorded(f), flushed(f));
	(void) flush_entry(f);
	assert_int_equal(wal_writer_finish(f->writer), RUSD_OK);
	assert_int_equal(recorded(f), flushed(f));
}

static void
upgrade_on_a_full_disk_starts(void **state)
{
	Fixture *f = *state;

	end(f);
	assert_int_equal(f->disk->ops.unlink(&f->disk->ops, WAL_STATE_NAME), 0);
	f->disk->room = sim_disk_used(f->disk);
	assert_int_equal(recover(f, 0), RUSD_OK);
	begin(f, false);
	(void) flush_entry(f);
	settle(f);
	assert_int_equal(recorded(f), 0);
	f->disk->room = UINT64_MAX;
	settle(f);
	assert_int_equal(recorded(f), flushed(f));
}

static void
state_of_an_earlier_wal_is_discarded(void **state)
{
	Fixture *f = *state;
	FileOps *fs = &f->disk->ops;
	WalState foreign = {.cluster_id = 12, .member_id = 22};

	(void) flush_entry(f);
	end(f);
	assert_int_equal(wal_state_write(fs, &foreign, 9 * SEGMENT), 0);
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(recorded(f), f->shm->recovered->log_end);
	/* The same member is bootstrapped again. */
	assert_int_equal(fs->unlink(fs, SEGMENT_1), 0);
	assert_int_equal(fs->unlink(fs, SEGMENT_2), 0);
	assert_int_equal(
		wal_initialize(fs, SEGMENT, 11, 22, BOOTSTRAP_TERM, &f->applied_configuration, NULL, 0),
		RUSD_OK);
	assert_int_equal(recover(f, 0), RUSD_OK);
}

/* ---- readers ---- */

static Status
read_first(Fixture *f, uint64_t from)
{
	WalReader *reader = NULL;
	WalRecord record;
	Status status;

	assert_int_equal(wal_reader_create(f->shm, &f->disk->ops, from, &reader), RUSD_OK);
	status = wal_reader_next(reader, flushed(f), &record);
	wal_reader_destroy(reader);
	return status;
}

static bool
reports_corruption(Fixture *f)
{
	Conditions conditions;

	conditions_read(f->shm, f->disk->now_ns, &conditions);
	return conditions.is_raised[CONDITION_WAL_CORRUPT];
}

static void
applied_segment_is_retired(void **state)
{
	Fixture *f = *state;
	uint64_t position = flush_entry(f);

	enter_second_segment(f);
	atomic_store(&f->shm->positions->archive_needed, 1);
	zero_sector(f, position);
	/* A reader that starts at the corrupt batch must not skip to the next segment. */
	assert_int_equal(read_first(f, position), RUSD_DAMAGED);
	for (int i = 0; i < 20; i++)
		settle(f);
	assert_true(reports_corruption(f));
	assert_int_equal(atomic_load(&f->shm->segments->compacted), f->index - 1);
	assert_int_equal(atomic_load(&f->shm->requests->checkpoint_wanted), 1);
	assert_int_equal(read_to(f, &f->disk->ops, position, flushed(f)), f->index);
	assert_non_null(sim_disk_inode(f->disk, SEGMENT_1));
	atomic_store(&f->shm->positions->durable_index, f->index);
	settle(f);
	assert_null(sim_disk_inode(f->disk, SEGMENT_1));
	f->disk->now_ns += CONDITION_REPORT_NS;
	assert_false(reports_corruption(f));
	end(f);
	assert_int_equal(recover(f, f->index), RUSD_OK);
}

static void
search_reports_a_missing_segment(void **state)
{
	Fixture *f = *state;
	uint64_t position;

	enter_second_segment(f);
	assert_int_equal(f->disk->ops.unlink(&f->disk->ops, SEGMENT_1), 0);
	assert_int_equal(wal_find_index(f->shm, &f->disk->ops, 1, &position), RUSD_NOT_FOUND);
	settle(f);
	assert_true(reports_corruption(f));
}

/* Votes, and loses that batch while idle.  The rest of the segment is larger than the free buffers. */
static void
corrupt_current_segment(Fixture *f)
{
	HardState vote = {.term = 9, .vote = 77};
	uint64_t position;

	(void) flush_entry(f);
	position = f->appender.position;
	assert_int_equal(wal_batch_begin(&f->appender, wal_record_bytes(sizeof(vote))), RUSD_OK);
	memcpy(wal_batch_add(&f->appender, ENTRY_HARD_STATE, 0, 0, sizeof(vote)), &vote, sizeof(vote));
	(void) wal_batch_end(&f->appender, 0, 0);
	settle(f);
	assert_int_equal(wal_append_mark(&f->appender, 0, 0), RUSD_OK);
	settle(f);
	apply_all(f);
	assert_false(wal_mark_is_due(&f->appender));
	shm_bounds_write(f->shm, position, position);
	zero_sector(f, position);
	assert_int_equal(read_first(f, position), RUSD_DAMAGED);
	settle(f);
	assert_true(wal_mark_is_due(&f->appender));
	f->appender.keeps_bytes = BUFFERS / 2;
}

static void
switch_and_checkpoint_keep_the_vote(void **state)
{
	Fixture *f = *state;

	corrupt_current_segment(f);
	assert_int_equal(wal_append_mark(&f->appender, 0, 0), RUSD_OK);
	settle(f);
	assert_int_equal(flushed(f), 2 * SEGMENT + WAL_HEADER_BYTES + WAL_SECTOR);
	wal_buffers_let_go(f->shm);
	assert_int_equal(atomic_load(&f->shm->positions->buffers_let_go), 0);
	apply_all(f);
	(void) flush_entry(f);
	assert_int_equal(atomic_load(&f->shm->requests->checkpoint_wanted), 1);
	/* Recovery fails without the checkpoint.  With it, the corrupt file is ignored. */
	expect_refusal(f, SEGMENT_1);
	assert_non_null(sim_disk_inode(f->disk, SEGMENT_1));
	assert_int_equal(recover(f, f->index - 1), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, f->index);
	assert_int_equal(f->shm->recovered->hard_state.term, 9);
	assert_int_equal(f->shm->recovered->hard_state.vote, 77);
}

static void
nothing_is_appended_without_a_next_segment(void **state)
{
	Fixture *f = *state;

	corrupt_current_segment(f);
	atomic_store(&f->shm->segments->ready_end, 2);
	assert_int_equal(append(f, 8), RUSD_AGAIN);
	assert_int_equal(wal_append_mark(&f->appender, 0, 0), RUSD_AGAIN);
}

static void
current_segment_stops_a_former_leader(void **state)
{
	Fixture *f = *state;
	uint64_t position = flush_entry(f);
	int error;

	apply_all(f);
	shm_bounds_write(f->shm, position, position);
	zero_sector(f, position);
	assert_int_equal(read_first(f, position), RUSD_DAMAGED);
	for (int i = 0; i < 20; i++)
		settle(f);
	assert_true(reports_corruption(f));
	shm_bounds_write(f->shm, 0, 0);
	settle(f);
	f->disk->now_ns += 3000 * NS_PER_MS;
	assert_int_equal(wal_writer_step(f->writer), RUSD_DAMAGED);
	assert_string_equal(wal_writer_failure(f->writer, &error), SEGMENT_1);
	expect_refusal(f, SEGMENT_1);
}

static void
unapplied_entries_stop_even_a_leader(void **state)
{
	Fixture *f = *state;
	uint64_t position = flush_entry(f);

	shm_bounds_write(f->shm, position, position);
	atomic_store(&f->shm->positions->buffers_let_go, flushed(f));
	zero_sector(f, position);
	assert_int_equal(read_first(f, position), RUSD_DAMAGED);
	assert_int_equal(wal_writer_step(f->writer), RUSD_DAMAGED);
	expect_refusal(f, SEGMENT_1);
}

static void
false_reports_are_harmless(void **state)
{
	Fixture *f = *state;
	const uint64_t positions[] = {
		1, SEGMENT + 1, 2 * SEGMENT, 2 * SEGMENT + 7, 3 * SEGMENT + WAL_HEADER_BYTES, UINT64_MAX};

	enter_second_segment(f);
	for (size_t i = 0; i < lengthof(positions); i++)
	{
		atomic_store(f->shm->wal_unreadable, positions[i]);
		settle(f);
		assert_int_equal(atomic_load(f->shm->wal_unreadable), 0);
		assert_false(reports_corruption(f));
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WAL_TEST(corrupt_tail_is_refused),
		WAL_TEST(loss_of_a_published_vote_is_detected),
		WAL_TEST(a_vote_is_recorded_before_it_is_published),
		WAL_TEST(loss_of_a_published_segment_is_detected),
		WAL_TEST(power_loss_is_never_corruption),
		WAL_TEST(state_is_updated_only_when_due),
		WAL_TEST(upgrade_on_a_full_disk_starts),
		WAL_TEST(state_of_an_earlier_wal_is_discarded),
		WAL_TEST(applied_segment_is_retired),
		WAL_TEST(search_reports_a_missing_segment),
		WAL_TEST(switch_and_checkpoint_keep_the_vote),
		WAL_TEST(nothing_is_appended_without_a_next_segment),
		WAL_TEST(current_segment_stops_a_former_leader),
		WAL_TEST(unapplied_entries_stop_even_a_leader),
		WAL_TEST(false_reports_are_harmless),
	};

	return cmocka_run_group_tests_name("wal_corruption", tests, NULL, NULL);
}

/*
 * test_wal_segments.c
 *	  How segments of the log are prepared, kept and removed, also on a full disk.
 *
 * test/unit/storage/test_wal_segments.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "../fixtures/wal_fixture.h"
#include "base/format/entry.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "storage/wal/state.h"

#define STATE_BYTES (WAL_STATE_COPIES * WAL_STATE_COPY_BYTES)

#define LARGE_SEGMENT (2 * 1024 * 1024) /* it is filled in many slices */

static int
set_up_large(void **state)
{
	return set_up_with(state, LARGE_SEGMENT, 2 * LARGE_SEGMENT);
}

/* Writes without a pause, and returns the number of flushes.  If a segment is not ready in time, append() fails. */
static uint64_t
storm_up_to(Fixture *f, uint64_t position)
{
	uint64_t flushes = 0;

	for (; flushed(f) < position; flushes++)
	{
		assert_int_equal(append(f, 20000), RUSD_OK);
		assert_int_equal(wal_writer_step(f->writer), RUSD_OK);
		atomic_store(&f->shm->positions->applied_position, flushed(f));
	}
	return flushes;
}

/* Only the end of each preparation costs syncs besides those of the log. */
static void
a_busy_log_does_not_wait_for_zeros(void **state)
{
	Fixture *f = *state;
	uint64_t syncs = f->disk->syncs;
	uint64_t flushes = storm_up_to(f, flushed(f) + 3 * LARGE_SEGMENT);

	assert_in_range(f->disk->syncs - syncs, flushes, flushes + 3 * 3);
}

/* A follower would have to wait for it at the end of the segment [wal-8]. */
static void
a_busy_log_gets_its_spare_early(void **state)
{
	Fixture *f = *state;

	end(f);
	assert_int_equal(recover(f, 0), RUSD_OK);
	(void) f->disk->ops.unlink(&f->disk->ops, WAL_SPARE_NAME);
	begin(f, false);
	assert_false(atomic_load(&f->shm->segments->has_spare));
	(void) storm_up_to(f, flushed(f) + LARGE_SEGMENT / 4 * 3);
	assert_true(atomic_load(&f->shm->segments->has_spare));
}

static int
refuse_to_rename(FileOps *self, const char *from, const char *to)
{
	(void) self;
	(void) from;
	(void) to;
	return -EROFS;
}

/* If a segment cannot be made ready, the writer names the cause. */
static void
failed_preparation_stops(void **state)
{
	Fixture *f = *state;
	Status status = RUSD_OK;
	int error = 0;

	f->disk->ops.rename = refuse_to_rename;
	while (status == RUSD_OK || status == RUSD_AGAIN)
	{
		(void) append(f, 1500);
		atomic_store(&f->shm->positions->applied_position, f->appender.position);
		f->disk->now_ns += 1000000000;
		status = wal_writer_step(f->writer);
	}
	assert_int_equal(status, RUSD_IO);
	assert_string_equal(wal_writer_failure(f->writer, &error), "prepare");
	assert_int_equal(error, -EROFS);
}

static bool
spare_is_there(Fixture *f)
{
	FileOps *fs = &f->disk->ops;
	int file = fs->open(fs, WAL_SPARE_NAME, O_RDONLY);

	if (file >= 0)
		fs->close(fs, file);
	return file >= 0;
}

/*
 * If the disk is full, the walwriter tells raft and returns no error.  The prepared segments can
 * still be filled, and a restart works.  Then there is room again.
 */
static void
disk_full(void **state)
{
	Fixture *f = *state;
	uint64_t first;

	/* room for the present segment, the next one and the spare one, which settle() has made */
	f->disk->room = 3 * SEGMENT + STATE_BYTES;
	first = f->index;
	while (append(f, 1500) == RUSD_OK)
	{
		settle(f);
		atomic_store(&f->shm->positions->applied_position, f->appender.position);
	}
	assert_int_equal(atomic_load(&f->shm->segments->no_room), 1);
	assert_true(f->appender.position > 2 * SEGMENT + SEGMENT / 2);
	assert_true(f->index > first + 8);
	end(f);
	f->disk->room = 3 * SEGMENT + STATE_BYTES;
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, f->index);
	/* The next recovery needs one, too, and others may have taken all the room until then. */
	assert_true(spare_is_there(f));
	begin(f, false);
	settle(f);
	/* After a checkpoint the first segment is not needed.  It becomes the next one. */
	atomic_store(&f->shm->positions->applied_position, f->appender.position);
	atomic_store(&f->shm->positions->durable_index, f->index);
	f->disk->now_ns += 2000000000;
	settle(f);
	assert_int_equal(append(f, 1500), RUSD_OK);
	f->disk->room = UINT64_MAX;
	f->disk->now_ns += 2000000000;
	settle(f);
	assert_int_equal(atomic_load(&f->shm->segments->no_room), 0);
}

/*
 * If a checkpoint has no room, the spare segment is removed for it, unless a recovery would need
 * that.  It is made again before raft takes proposals.
 */
static void
spare_is_given_up(void **state)
{
	Fixture *f = *state;
	_Atomic uint32_t *no_room = &f->shm->segments->no_room;

	settle(f);
	assert_true(spare_is_there(f));
	f->disk->room = 3 * SEGMENT + STATE_BYTES;
	atomic_store(&f->shm->requests->spare_wanted, 1);
	settle(f);
	assert_false(spare_is_there(f));
	assert_int_equal(atomic_load(no_room), 1);
	/* The checkpoint uses the room and has not ended. */
	f->disk->room = 2 * SEGMENT + STATE_BYTES;
	settle(f);
	assert_int_equal(atomic_load(no_room), 1);
	while (append(f, 1500) == RUSD_OK)
	{
		settle(f);
		atomic_store(&f->shm->positions->applied_position, f->appender.position);
	}
	assert_int_equal(atomic_load(no_room), 1);
	/*
	 * The checkpoint has ended.  The first segment becomes the next one, and then there is room for
	 * a spare one.
	 */
	atomic_store(&f->shm->positions->durable_index, f->index);
	atomic_store(&f->shm->requests->spare_wanted, 0);
	f->disk->room = 3 * SEGMENT + STATE_BYTES;
	settle(f);
	settle(f);
	assert_true(spare_is_there(f));
	assert_int_equal(atomic_load(no_room), 0);
	assert_int_equal(append(f, 1500), RUSD_OK);
	/* The log has entered its last segment.  The spare one must stay for a recovery. */
	f->disk->room = 3 * SEGMENT + STATE_BYTES;
	while (append(f, 1500) == RUSD_OK)
	{
		settle(f);
		atomic_store(&f->shm->positions->applied_position, f->appender.position);
	}
	atomic_store(&f->shm->requests->spare_wanted, 1);
	settle(f);
	assert_true(spare_is_there(f));
}

/*
 * [wal-8]: a follower cannot refuse what its leader sends.  So it stops appending before a restart
 * would lack room.
 */
static void
a_follower_on_a_full_disk_can_be_started_again(void **state)
{
	Fixture *f = *state;

	settle(f);
	f->appender.keeps_spare = true;
	atomic_store(&f->shm->requests->spare_wanted, 1);
	settle(f);
	assert_false(spare_is_there(f));
	f->disk->room = 2 * SEGMENT + STATE_BYTES;
	while (append(f, 1500) == RUSD_OK)
	{
		settle(f);
		atomic_store(&f->shm->positions->applied_position, f->appender.position);
	}
	end(f);
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, f->index);
	begin(f, false);
	/* With a new spare segment it goes on. */
	atomic_store(&f->shm->requests->spare_wanted, 0);
	f->disk->room = UINT64_MAX;
	f->appender.keeps_spare = true;
	for (uint32_t i = 0; i < 3 * SEGMENT / 1500; i++)
	{
		atomic_store(&f->shm->positions->applied_position, f->appender.position);
		settle(f);
		assert_int_equal(append(f, 1500), RUSD_OK);
	}
}

/* [wal-6] */
static void
removal_keeps_what_is_needed(void **state)
{
	Fixture *f = *state;

	for (int keep = 0; keep < 2; keep++)
	{
		for (int i = 0; i < 60; i++)
		{
			assert_int_equal(append(f, 1500), RUSD_OK);
			settle(f);
			atomic_store(&f->shm->positions->applied_position, f->appender.position);
		}
		if (keep == 0)
		{
			size_t all = segments_there(f);

			/* Nothing is in a checkpoint yet, so all segments stay. */
			assert_true(all >= 7);
			end(f);
			assert_int_equal(recover(f, 0), RUSD_OK);
			begin(f, true);
			atomic_store(&f->shm->positions->applied_position, f->appender.position);
			atomic_store(&f->shm->positions->durable_index, f->index);
			settle(f);
			assert_true(segments_there(f) >= all); /* keep_all is set */
			end(f);
			assert_int_equal(recover(f, 30), RUSD_OK);
			begin(f, false);
		}
	}
	atomic_store(&f->shm->positions->durable_index, 60);
	settle(f);
	end(f);
	/* Entries up to 60 may be gone.  All from 61 on must be there. */
	assert_int_equal(recover(f, 60), RUSD_OK);
	assert_int_equal(
		read_to(f, &f->disk->ops, f->shm->recovered->replay_position, f->shm->recovered->log_end),
		f->index);
	assert_int_equal(recover(f, 20), RUSD_DAMAGED);
	assert_non_null(strstr(f->message, "the WAL begins at index"));
	assert_int_equal(recover(f, f->index + 1), RUSD_DAMAGED);
	assert_non_null(strstr(f->message, "the WAL ends at index"));
}

/* Appends entries that a checkpoint already contains. */
static void
append_checkpointed(Fixture *f, int count)
{
	for (int i = 0; i < count; i++)
	{
		assert_int_equal(append(f, 1500), RUSD_OK);
		settle(f);
		atomic_store(&f->shm->positions->applied_position, f->appender.position);
		atomic_store(&f->shm->positions->durable_index, f->index);
	}
	settle(f);
}

/*
 * Segments that another member still lacks are kept.  They are removed before any client is refused
 * for want of room.
 */
static void
log_is_kept_for_others(void **state)
{
	Fixture *f = *state;
	ShmPositions *positions = f->shm->positions;
	size_t few;

	atomic_store(&positions->log_needed, UINT64_MAX);
	append_checkpointed(f, 60);
	few = segments_there(f);
	atomic_store(&positions->log_needed, 61);
	append_checkpointed(f, 60);
	assert_true(segments_there(f) >= few + 5);
	assert_true(atomic_load(&f->shm->segments->compacted) <= 60);

	f->disk->room = 0;
	append_checkpointed(f, 60);
	assert_false(f->refuses);
	assert_int_equal(segments_there(f), few);
}

/* A checkpoint sets many segments free at once.  The log uses all of them again, and gives them back when it rests. */
static void
freed_segments_wait_for_the_log(void **state)
{
	Fixture *f = *state;
	size_t most = 0;

	end(f);
	assert_int_equal(recover(f, 0), RUSD_OK);
	f->keep_bytes = 64 * SEGMENT;
	begin(f, false);
	atomic_store(&f->shm->positions->log_needed, UINT64_MAX);
	for (int round = 0; round < 3; round++)
	{
		for (int i = 0; i < 60; i++)
		{
			assert_int_equal(append(f, 1500), RUSD_OK);
			settle(f);
			atomic_store(&f->shm->positions->applied_position, f->appender.position);
		}
		if (round == 0)
			most = segments_there(f);
		assert_in_range(segments_there(f), most, most + 1);
		atomic_store(&f->shm->positions->durable_index, f->index);
		settle(f);
		assert_in_range(segments_there(f), most, most + 1);
	}
	for (int i = 0; i < 2; i++)
	{
		f->disk->now_ns += UINT64_C(100000000000);
		settle(f);
	}
	assert_true(segments_there(f) <= 4);
}

/*
 * Log that no member is known to lack is kept up to the size of the data, and up to four segments if
 * the data are smaller.  But a given --wal-keep-size counts as it is.
 */
static void
kept_log_is_no_larger_than_the_data(void **state)
{
	static const struct
	{
		uint64_t keep_bytes;
		uint64_t data_pages;
		bool is_given;
		uint64_t kept;
	} cases[] = {{64 * SEGMENT, 1, false, 4 * SEGMENT},
				 {64 * SEGMENT, 16 * SEGMENT / SHM_FRAME_BYTES, false, 16 * SEGMENT},
				 {8 * SEGMENT, 1, true, 8 * SEGMENT},
				 {0, 16 * SEGMENT / SHM_FRAME_BYTES, true, 0}};
	Fixture *f = *state;
	size_t few;

	atomic_store(&f->shm->positions->log_needed, UINT64_MAX);
	append_checkpointed(f, 60);
	few = segments_there(f);
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		size_t kept = cases[i].kept / SEGMENT;

		end(f);
		assert_int_equal(recover(f, f->index), RUSD_OK);
		f->keep_bytes = cases[i].keep_bytes;
		begin(f, false);
		if (!cases[i].is_given)
			wal_writer_keep_as_data(f->writer);
		atomic_store(&f->shm->positions->size_pages, cases[i].data_pages);
		/* There are other members, and none of them lacks any entry. */
		atomic_store(&f->shm->positions->log_needed, UINT64_MAX - 1);
		append_checkpointed(f, 300);
		assert_in_range(segments_there(f), few + kept - Min(kept, 1), few + kept + 1);
	}
}

/*
 * The kept segments make room for the data file.  For a checkpoint they go before the spare segment
 * does.
 */
static void
what_is_kept_makes_room_for_data(void **state)
{
	Fixture *f = *state;
	ShmRequests *requests = f->shm->requests;
	_Atomic uint32_t *const wants[] = {&requests->room_wanted, &requests->spare_wanted};
	size_t few;

	atomic_store(&f->shm->positions->log_needed, UINT64_MAX);
	append_checkpointed(f, 60);
	few = segments_there(f);
	for (size_t i = 0; i < lengthof(wants); i++)
	{
		atomic_store(&f->shm->positions->log_needed, f->index + 1);
		append_checkpointed(f, 60);
		assert_true(segments_there(f) >= few + 5);
		atomic_store(wants[i], 1);
		settle(f);
		assert_true(segments_there(f) <= few);
		assert_true(spare_is_there(f));
		assert_int_equal(atomic_load(&f->shm->segments->no_room), 0);
		if (i == 0)
			atomic_store(wants[i], 0);
		f->disk->now_ns += UINT64_C(700000000000);
	}
	/* That was not enough. */
	settle(f);
	assert_false(spare_is_there(f));
	assert_int_equal(atomic_load(&f->shm->segments->no_room), 1);
}

/* The replacement is named after a later index, and recovery must never find both names. */
static void
power_fails_while_a_corrupt_segment_is_replaced(void **state)
{
	for (uint64_t seed = 0; seed < 200; seed++)
	{
		Fixture *f;
		SimInode *prepared;
		WalState stored;

		assert_int_equal(set_up(state), 0);
		f = *state;
		for (int i = 0; i < 3; i++)
			assert_int_equal(append(f, 100), RUSD_OK);
		f->shm->recovered->hard_state.commit_index = f->index;
		settle(f);
		prepared = inode_of(f, f->appender.position + SEGMENT);
		prepared->durable[0] = prepared->live[0] ^= 1;
		wal_writer_check_files(f->writer);
		f->disk->random = (SimRandom){seed};
		f->disk->power_left = seed % 10;
		f->disk->now_ns += 1000000000;
		while (wal_writer_step(f->writer) == RUSD_OK)
			continue;
		end(f);
		sim_disk_power_cut(f->disk);
		/* From this level on, recovery discards the corrupt file if it is still there. */
		assert_int_equal(wal_state_read(&f->disk->ops, 0, 0, &stored), 0);
		stored.body.cluster_level = stored.body.directory_version = LEVEL_REPAIR;
		stored.body.segment_bytes = SEGMENT;
		assert_int_equal(wal_state_write_both(&f->disk->ops, &stored, stored.flushed), 0);
		if (recover(f, 0) != RUSD_OK)
			fail_msg("seed %" PRIu64 ": %s", seed, f->message);
		assert_int_equal(f->shm->recovered->last_index, 3);
		assert_int_equal(tear_down(state), 0);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_busy_log_does_not_wait_for_zeros, set_up_large,
										tear_down),
		cmocka_unit_test_setup_teardown(a_busy_log_gets_its_spare_early, set_up_large, tear_down),
		WAL_TEST(failed_preparation_stops),
		cmocka_unit_test(power_fails_while_a_corrupt_segment_is_replaced),
		WAL_TEST(disk_full),
		WAL_TEST(spare_is_given_up),
		WAL_TEST(a_follower_on_a_full_disk_can_be_started_again),
		WAL_TEST(removal_keeps_what_is_needed),
		WAL_TEST(log_is_kept_for_others),
		WAL_TEST(freed_segments_wait_for_the_log),
		WAL_TEST(kept_log_is_no_larger_than_the_data),
		WAL_TEST(what_is_kept_makes_room_for_data),
	};

	return cmocka_run_group_tests_name("wal_segments", tests, NULL, NULL);
}

/*
 * test_wal.c
 *	  The log, case by case; test/sim/test_wal_crash tries them in every combination.
 *
 * On the simulated disk, which counts calls and fails where it is told to.
 *
 * test/unit/test_wal.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "../sim/simdisk.h"
#include "cmocka_all.h"
#include "format/entry.h"
#include "ipc/latch.h"
#include "ipc/positions.h"
#include "ipc/requests.h"
#include "ipc/slot.h"
#include "wal/recovery.h"
#include "wal/segment.h"
#include "wal/wal.h"

#define SEGMENT 16384
#define BUFFERS 16384
#define LARGE_SEGMENT (2 * 1024 * 1024) /* it is filled in many slices */

typedef struct Fixture
{
	Shm *shm;
	SimDisk *disk;
	WalAppender appender;
	WalWriter *writer;
	uint64_t index;
	RaftConfiguration applied_configuration;
	LogBegin log_begin;
	uint64_t keep_bytes; /* for other members */
	bool refuses;        /* the log has lacked room at some time */
	char message[400];
} Fixture;

static Status
recover(Fixture *f, uint64_t applied_index)
{
	memset(f->shm->positions, 0, sizeof(*f->shm->positions));
	atomic_store(&f->shm->positions->size_pages, 32);
	memset(f->shm->segments, 0, sizeof(*f->shm->segments));
	memset(f->shm->recovered, 0, sizeof(*f->shm->recovered));
	f->shm->recovered->applied_index = applied_index;
	f->shm->recovered->applied_term = applied_index > 0 ? 1 : 0;
	f->shm->recovered->applied_configuration = f->applied_configuration;
	f->shm->recovered->log_begin = f->log_begin;
	return wal_recover(&f->disk->ops, f->shm->recovered, f->message, sizeof(f->message));
}

static void
begin(Fixture *f, bool keep_all)
{
	const NodeRecovered *found = f->shm->recovered;

	assert_int_equal(wal_writer_create(f->shm, &f->disk->ops, &f->disk->clock, keep_all,
									   f->keep_bytes, &f->writer),
					 RUSD_OK);
	atomic_store(&f->shm->positions->applied_position, found->replay_position);
	atomic_store(&f->shm->positions->durable_index, found->applied_index);
	atomic_store(&f->shm->positions->log_begin, found->log_begin.position);
	wal_appender_init(&f->appender, f->shm, found->log_end, found->previous_crc);
	f->index = found->last_index;
}

static void
end(Fixture *f)
{
	wal_writer_destroy(f->writer);
	f->writer = NULL;
	sim_disk_kill(f->disk);
}

/* Does everything that there is to do, including the preparing of segments. */
static void
settle(Fixture *f)
{
	Status status;

	f->disk->now_ns += 1000000000;
	while ((status = wal_writer_step(f->writer)) == RUSD_OK)
		f->refuses |= atomic_load(&f->shm->segments->no_room) != 0;
	assert_int_equal(status, RUSD_AGAIN);
}

static int
set_up_with(void **state, uint64_t segment_bytes, uint64_t buffer_bytes, bool long_batches)
{
	const ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + 1,
							  .wal_buffer_bytes = buffer_bytes,
							  .wal_segment_bytes = segment_bytes,
							  .wal_long_batches = long_batches,
							  .frame_count = 64};
	RaftConfiguration configuration = {.member_count = 1, .members = {{.id = 22}}};
	Fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	assert_int_equal(shm_create(&layout, false, &f->shm), RUSD_OK);
	f->disk = sim_disk_create(7);
	assert_int_equal(wal_initialize(&f->disk->ops, segment_bytes, 11, 22, &configuration, NULL, 0),
					 RUSD_OK);
	assert_int_equal(recover(f, 0), RUSD_OK);
	begin(f, false);
	settle(f);
	*state = f;
	return 0;
}

static int
set_up(void **state)
{
	return set_up_with(state, SEGMENT, BUFFERS, false);
}

static int
set_up_long(void **state)
{
	return set_up_with(state, SEGMENT, 4 * SEGMENT, true);
}

static int
set_up_large(void **state)
{
	return set_up_with(state, LARGE_SEGMENT, 2 * LARGE_SEGMENT, false);
}

static int
tear_down(void **state)
{
	Fixture *f = *state;

	if (f->writer != NULL)
		wal_writer_destroy(f->writer);
	sim_disk_destroy(f->disk);
	shm_destroy(f->shm);
	free(f);
	return 0;
}

static Status
append_entry(Fixture *f, uint64_t index, uint64_t term, uint32_t length, uint8_t fill)
{
	Status status = wal_batch_begin(&f->appender, wal_record_bytes(length));

	if (status != RUSD_OK)
		return status;
	memset(wal_batch_add(&f->appender, ENTRY_PUT, index, term, length), fill, length);
	(void) wal_batch_end(&f->appender, f->appender.hard_state.commit_index, 1);
	f->index = index;
	return RUSD_OK;
}

static Status
append(Fixture *f, uint32_t length)
{
	return append_entry(f, f->index + 1, 1, length, (uint8_t) (f->index + 1));
}

static uint64_t
flushed(const Fixture *f)
{
	return atomic_load(&f->shm->positions->flushed);
}

/*
 * Reads entries from a position up to a limit.  Checks that they count from 1 on, with the right
 * content.  Returns the last index.
 */
static uint64_t
read_to(Fixture *f, FileOps *fs, uint64_t from, uint64_t limit)
{
	WalReader *reader = NULL;
	WalRecord record;
	uint64_t last = 0;
	Status status;

	assert_int_equal(wal_reader_create(f->shm, fs, from, &reader), RUSD_OK);
	while ((status = wal_reader_next(reader, limit, &record)) == RUSD_OK)
	{
		assert_true(last == 0 || record.header.index == last + 1);
		last = record.header.index;
		for (uint32_t i = 0; i < record.header.length; i++)
			assert_int_equal(record.payload[i], (uint8_t) last);
	}
	assert_int_equal(status, RUSD_END);
	wal_reader_destroy(reader);
	return last;
}

/* The segment that a position lies in, as bytes on the platter and in the cache. */
static SimInode *
inode_of(Fixture *f, uint64_t position)
{
	WalName *names = NULL;
	size_t count = 0;
	SimInode *inode = NULL;

	assert_int_equal(wal_list_segments(&f->disk->ops, &names, &count), RUSD_OK);
	for (size_t i = 0; i < count; i++)
	{
		char name[WAL_NAME_BYTES];

		wal_segment_name(name, names[i].sequence, names[i].first_index);
		if (names[i].sequence == wal_segment_of(position + 1, SEGMENT))
			inode = sim_disk_inode(f->disk, name);
	}
	free(names);
	assert_non_null(inode);
	return inode;
}

/* ---- tests
 * ---------------------------------------------------------------------------------------- */

/* [wal-4]: a put costs one write and one sync. */
static void
one_put_is_one_write_and_one_sync(void **state)
{
	Fixture *f = *state;

	for (int i = 0; i < 10; i++)
	{
		uint64_t writes = f->disk->writes;
		uint64_t syncs = f->disk->syncs;

		assert_int_equal(append(f, 300), RUSD_OK);
		assert_int_equal(flushed(f), f->appender.position - 512);
		assert_int_equal(wal_writer_step(f->writer), RUSD_OK);
		assert_int_equal(flushed(f), f->appender.position);
		assert_int_equal(f->disk->writes, writes + 1);
		assert_int_equal(f->disk->syncs, syncs + 1);
	}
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

static void
all_that_gathered_is_one_write(void **state)
{
	Fixture *f = *state;
	uint64_t writes = f->disk->writes;
	uint64_t syncs = f->disk->syncs;

	for (int i = 0; i < 10; i++)
		assert_int_equal(append(f, 100), RUSD_OK);
	assert_int_equal(wal_writer_step(f->writer), RUSD_OK);
	assert_int_equal(f->disk->writes, writes + 1);
	assert_int_equal(f->disk->syncs, syncs + 1);
}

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
	settle(f);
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

/* Users have raised --max-request-bytes since the segments were made, and lower it again. */
static void
long_batches_take_three_quarters_of_a_segment(void **state)
{
	Fixture *f = *state;
	uint32_t longest = (uint32_t) (wal_batch_bytes_max(&f->shm->layout) - wal_record_bytes(0));
	uint64_t position;

	assert_int_equal(longest, SEGMENT / 4 * 3 - sizeof(WalBatchHeader) - wal_record_bytes(0));
	assert_int_equal(append(f, longest + 1), RUSD_INVALID);
	assert_int_equal(append(f, 100), RUSD_OK);
	/* There is no room for it behind the first one. */
	assert_int_equal(append(f, longest), RUSD_OK);
	settle(f);
	position = f->appender.position;
	assert_int_equal(position % SEGMENT, 0);
	assert_int_equal(append(f, longest), RUSD_OK);
	settle(f);
	end(f);
	f->shm->layout.wal_long_batches = false;
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, 3);
	assert_int_equal(
		read_to(f, &f->disk->ops, f->shm->recovered->replay_position, f->shm->recovered->log_end),
		3);
	/* The last one was broken off. */
	memset(inode_of(f, position)->live + SEGMENT - 512, 0, 512);
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, 2);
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

/* If no entry was voided, a reader reads no more than it returns, however long the log is. */
static void
check_first_read(Fixture *f, uint64_t from)
{
	uint64_t reads = f->disk->reads;
	WalReader *reader = NULL;
	WalRecord record;

	assert_int_equal(wal_reader_create(f->shm, &f->disk->ops, from, &reader), RUSD_OK);
	assert_int_equal(wal_reader_next(reader, f->appender.position, &record), RUSD_OK);
	wal_reader_destroy(reader);
	assert_true(f->disk->reads - reads <= 8);
}

/* Over many segments; read from buffers, from files, and from both. */
static void
segments_follow_each_other(void **state)
{
	Fixture *f = *state;
	uint64_t from = f->appender.position;
	uint64_t middle = 0;

	for (int i = 0; i < 100; i++)
	{
		Status status = append(f, 1500);

		assert_int_equal(status, RUSD_OK);
		assert_int_equal(read_to(f, NULL, f->appender.position - 2048, f->appender.position),
						 f->index);
		settle(f);
		atomic_store(&f->shm->positions->applied_position, f->appender.position);
		if (i == 50)
			middle = f->appender.position;
	}
	assert_true(f->appender.position / SEGMENT > 8);
	assert_int_equal(read_to(f, &f->disk->ops, from, f->appender.position), 100);
	check_first_read(f, from);
	end(f);
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, 100);
	assert_int_equal(f->shm->recovered->replay_position, from);
	begin(f, false);
	settle(f);
	assert_int_equal(append(f, 1500), RUSD_OK);
	assert_int_equal(read_to(f, &f->disk->ops, from, f->appender.position), 101);
	assert_int_equal(read_to(f, &f->disk->ops, middle, f->appender.position), 101);
}

/* [wal-2] */
static void
buffers_wait_for_flush_and_apply(void **state)
{
	Fixture *f = *state;
	uint64_t from = f->appender.position;
	uint64_t count = 0;

	while (append(f, 1000) == RUSD_OK)
		count++;
	assert_true(count > 5);
	assert_true(f->appender.position - from <= BUFFERS);
	settle(f);
	/* The entries are flushed but not applied. */
	assert_int_equal(append(f, 1000), RUSD_AGAIN);
	assert_int_equal(read_to(f, NULL, from, f->appender.position), count);
	atomic_store(&f->shm->positions->applied_position, f->appender.position);
	assert_int_equal(append(f, 1000), RUSD_OK);
}

static void
batch_is_bounded(void **state)
{
	Fixture *f = *state;
	uint64_t most = wal_batch_bytes_max(&f->shm->layout);
	uint32_t length = (uint32_t) (most - sizeof(WalRecordHeader));

	assert_int_equal(wal_batch_begin(&f->appender, most + 8), RUSD_INVALID);
	assert_int_equal(wal_batch_begin(&f->appender, most), RUSD_OK);
	assert_null(wal_batch_add(&f->appender, ENTRY_PUT, 1, 1, length + 8));
	assert_non_null(wal_batch_add(&f->appender, ENTRY_PUT, 1, 1, length));
	assert_null(wal_batch_add(&f->appender, ENTRY_PUT, 2, 1, 0));
	(void) wal_batch_end(&f->appender, 0, 0);
	settle(f);
	end(f);
	assert_int_equal(recover(f, 0), RUSD_OK);
	assert_int_equal(f->shm->recovered->last_index, 1);
}

static void
publish(Fixture *f, uint64_t ceiling, uint64_t floor)
{
	ShmPositions *positions = f->shm->positions;

	atomic_fetch_add(&positions->bound_change_count, 1);
	atomic_store(&positions->ceiling, ceiling);
	atomic_store(&positions->floor, floor);
	atomic_fetch_add(&positions->bound_change_count, 1);
}

static void
commit_follows_ceiling_and_floor(void **state)
{
	Fixture *f = *state;
	ShmPositions *positions = f->shm->positions;
	uint64_t before = atomic_load(&positions->committed_by_flush);
	uint64_t first;
	uint64_t second;

	assert_int_equal(append(f, 100), RUSD_OK);
	first = f->appender.position;
	settle(f);
	assert_int_equal(atomic_load(&positions->committed_by_flush), before); /* does not lead */
	assert_int_equal(append(f, 100), RUSD_OK);
	second = f->appender.position;
	publish(f, second, second);
	assert_int_equal(wal_writer_step(f->writer) == RUSD_OK, true);
	assert_int_equal(atomic_load(&positions->committed_by_flush), second);
	/* Nothing below the floor is committed, whatever the ceiling is. */
	assert_int_equal(append(f, 100), RUSD_OK);
	publish(f, f->appender.position + 512, f->appender.position + 512);
	settle(f);
	assert_int_equal(atomic_load(&positions->committed_by_flush), second);
	/*
	 * The ceiling limits what the walwriter publishes.  When it rises, the walwriter publishes the
	 * rest.
	 */
	publish(f, second, first);
	settle(f);
	assert_int_equal(atomic_load(&positions->committed_by_flush), second);
	publish(f, f->appender.position, first);
	settle(f);
	assert_int_equal(atomic_load(&positions->committed_by_flush), f->appender.position);
	/* raft is just changing the bounds, so the walwriter publishes nothing by them. */
	assert_int_equal(append(f, 100), RUSD_OK);
	atomic_fetch_add(&positions->bound_change_count, 1);
	atomic_store(&positions->ceiling, f->appender.position);
	assert_int_equal(wal_writer_step(f->writer), RUSD_OK);
	assert_true(atomic_load(&positions->committed_by_flush) < f->appender.position);
	atomic_fetch_add(&positions->bound_change_count, 1);
	settle(f);
	assert_int_equal(atomic_load(&positions->committed_by_flush), f->appender.position);
}

static void
raft_is_woken_where_it_waits(void **state)
{
	Fixture *f = *state;
	Latch *raft = &f->shm->latches[PROC_RAFT];

	atomic_store(&raft->word, 0);
	assert_int_equal(append(f, 100), RUSD_OK);
	settle(f);
	assert_int_equal(atomic_load(&raft->word), 0);
	assert_int_equal(append(f, 100), RUSD_OK);
	atomic_store(&f->shm->positions->flush_wanted, f->appender.position);
	settle(f);
	assert_int_equal(atomic_load(&raft->word), 1);
	/* It is woken once for a flush, even if it has not looked yet when the walwriter goes on. */
	atomic_store(&raft->word, 0);
	settle(f);
	assert_int_equal(atomic_load(&raft->word), 0);
	assert_int_equal(append(f, 100), RUSD_OK);
	settle(f);
	assert_int_equal(atomic_load(&raft->word), 1);
}

/*
 * The walwriter wakes the applier for what its flush has committed, not for what was committed
 * before.
 */
static void
applier_is_woken_for_news(void **state)
{
	Fixture *f = *state;
	Latch *applier = &f->shm->latches[PROC_APPLIER];
	uint64_t first;

	assert_int_equal(append(f, 100), RUSD_OK);
	first = f->appender.position;
	settle(f);
	atomic_store(&f->shm->positions->committed_by_peers, first);
	assert_int_equal(append(f, 100), RUSD_OK);
	publish(f, first, first);
	atomic_store(&applier->word, 0);
	settle(f);
	assert_int_equal(atomic_load(&f->shm->positions->committed_by_flush), first);
	assert_int_equal(atomic_load(&applier->word), 0);
	publish(f, f->appender.position, first);
	settle(f);
	assert_int_equal(atomic_load(&f->shm->positions->committed_by_flush), f->appender.position);
	assert_int_equal(atomic_load(&applier->word), 1);
}

/* If a sync fails, nothing is published, and the writer returns the error. */
static void
failed_sync_stops(void **state)
{
	Fixture *f = *state;
	uint64_t before = flushed(f);
	int error = 0;

	assert_int_equal(append(f, 100), RUSD_OK);
	publish(f, f->appender.position, before);
	f->disk->syncs_left = 0;
	assert_int_equal(wal_writer_step(f->writer), RUSD_IO);
	assert_string_equal(wal_writer_failure(f->writer, &error), "sync");
	assert_int_equal(error, -EIO);
	assert_int_equal(flushed(f), before);
	assert_true(atomic_load(&f->shm->positions->committed_by_flush) <= before);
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
	f->disk->room = 3 * SEGMENT;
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
	f->disk->room = 3 * SEGMENT;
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
	f->disk->room = 3 * SEGMENT;
	atomic_store(&f->shm->requests->spare_wanted, 1);
	settle(f);
	assert_false(spare_is_there(f));
	assert_int_equal(atomic_load(no_room), 1);
	/* The checkpoint uses the room and has not ended. */
	f->disk->room = 2 * SEGMENT;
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
	f->disk->room = 3 * SEGMENT;
	settle(f);
	settle(f);
	assert_true(spare_is_there(f));
	assert_int_equal(atomic_load(no_room), 0);
	assert_int_equal(append(f, 1500), RUSD_OK);
	/* The log has entered its last segment.  The spare one must stay for a recovery. */
	f->disk->room = 3 * SEGMENT;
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
	f->disk->room = 2 * SEGMENT;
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

static size_t
segments_there(Fixture *f)
{
	WalName *names = NULL;
	size_t count = 0;

	assert_int_equal(wal_list_segments(&f->disk->ops, &names, &count), RUSD_OK);
	free(names);
	return count;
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
	assert_non_null(strstr(f->message, "the log begins at index"));
	assert_int_equal(recover(f, f->index + 1), RUSD_DAMAGED);
	assert_non_null(strstr(f->message, "the log ends at index"));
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
		finished =
			wal_initialize(&f->disk->ops, SEGMENT, 11, 22, &configuration, NULL, 0) == RUSD_OK;
		sim_disk_power_cut(f->disk);
		status = recover(f, 0);
		/*
		 * The log is whole or does not exist.  After wal_initialize() has returned success, it must
		 * exist.
		 */
		assert_true(status == RUSD_OK || (status == RUSD_NOT_FOUND && !finished));
		if (status == RUSD_NOT_FOUND)
			assert_int_equal(
				wal_initialize(&f->disk->ops, SEGMENT, 11, 22, &configuration, NULL, 0), RUSD_OK);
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

/* The log goes round the buffers several times, so that older batches lie behind the last one of a segment. */
static void
the_applier_peeks_up_to_its_limit_or_the_end_of_the_segment(void **state)
{
	Fixture *f = *state;
	WalReader *reader = NULL;
	uint32_t cut_short = 0;

	assert_int_equal(wal_reader_create(f->shm, NULL, f->appender.position, &reader), RUSD_OK);
	while (f->appender.position < 4 * f->shm->layout.wal_buffer_bytes)
	{
		const WalRecordHeader *next[5];
		uint64_t ends[5];
		uint32_t expected = 0;
		WalRecord record;

		for (size_t i = 0; i < lengthof(ends); i++)
		{
			settle(f);
			assert_int_equal(append(f, (uint32_t) (100 + f->index % 3 * 500)), RUSD_OK);
			ends[i] = f->appender.position;
		}
		while (expected < 3 && (ends[expected + 1] - 1) / SEGMENT == (ends[0] - 1) / SEGMENT)
			expected++;
		cut_short += expected < 3;
		assert_int_equal(wal_reader_next(reader, ends[3], &record), RUSD_OK);
		assert_int_equal(wal_reader_peek(reader, ends[3], next, 1), Min(expected, 1));
		assert_int_equal(wal_reader_peek(reader, ends[3], next, lengthof(next)), expected);
		for (uint32_t i = 0; i < 4; i++)
		{
			assert_int_equal(wal_reader_next(reader, ends[4], &record), RUSD_OK);
			assert_true(i >= expected || record.payload == (const uint8_t *) (next[i] + 1));
		}
		atomic_store(&f->shm->positions->applied_position, ends[4]);
	}
	assert_true(cut_short > 0);
	wal_reader_destroy(reader);
}

/*
 * A peer that has sent everything goes on reading in the WAL buffers.  The batch that it read last
 * may have been overwritten since.  It can go on behind that batch, but not within it.
 */
static void
a_reader_goes_on_behind_what_may_be_overwritten(void **state)
{
	Fixture *f = *state;
	WalReader *reader = NULL;
	WalRecord record;

	/* Without files a reader finds only what is in the WAL buffers. */
	assert_int_equal(wal_reader_create(f->shm, NULL, f->appender.position, &reader), RUSD_OK);
	assert_int_equal(append(f, 100), RUSD_OK);
	assert_int_equal(wal_reader_next(reader, f->appender.position, &record), RUSD_OK);
	assert_true(wal_reader_is_intact(reader));
	settle(f);
	atomic_store(&f->shm->positions->applied_position, f->appender.position);
	assert_false(wal_reader_is_intact(reader));
	assert_true(wal_reader_can_go_on(reader));

	assert_int_equal(wal_batch_begin(&f->appender, 2 * wal_record_bytes(100)), RUSD_OK);
	memset(wal_batch_add(&f->appender, ENTRY_PUT, 2, 1, 100), 2, 100);
	memset(wal_batch_add(&f->appender, ENTRY_PUT, 3, 1, 100), 3, 100);
	(void) wal_batch_end(&f->appender, 0, 1);
	assert_int_equal(wal_reader_next(reader, f->appender.position, &record), RUSD_OK);
	assert_int_equal(record.header.index, 2);
	assert_true(wal_reader_can_go_on(reader));
	settle(f);
	atomic_store(&f->shm->positions->applied_position, f->appender.position);
	assert_false(wal_reader_can_go_on(reader));
	wal_reader_destroy(reader);
}

/* Appends a batch of three records, the second of which is local.  Returns its header. */
static WalRecordHeader *
append_three(Fixture *f)
{
	uint8_t *payload;

	assert_int_equal(wal_batch_begin(&f->appender, 3 * wal_record_bytes(100)), RUSD_OK);
	memset(wal_batch_add(&f->appender, ENTRY_PUT, ++f->index, 1, 100), 1, 100);
	payload = wal_batch_add(&f->appender, ENTRY_PUT, 0, 1, 100);
	memset(payload, 2, 100);
	memset(wal_batch_add(&f->appender, ENTRY_PUT, ++f->index, 1, 100), 3, 100);
	(void) wal_batch_end(&f->appender, 0, 1);
	return (WalRecordHeader *) (void *) payload - 1;
}

/*
 * raft does not wait for a peer.  So the length by which the reader steps to the next record may
 * have been overwritten with anything.
 */
static void
a_reader_stays_within_a_batch_that_is_overwritten(void **state)
{
	Fixture *f = *state;
	WalReader *reader = NULL;
	WalRecordHeader *second;
	WalRecord record;

	assert_int_equal(wal_reader_create(f->shm, NULL, f->appender.position, &reader), RUSD_OK);
	second = append_three(f);
	assert_int_equal(wal_reader_next(reader, f->appender.position, &record), RUSD_OK);
	settle(f);
	atomic_store(&f->shm->positions->applied_position, f->appender.position);
	second->length = UINT32_MAX;
	assert_int_equal(wal_reader_next(reader, f->appender.position, &record), RUSD_AGAIN);

	/*
	 * The same when the reader looks ahead.  In this case nothing may have been overwritten, so it
	 * is damage.
	 */
	append_three(f)->length = UINT32_MAX;
	assert_int_equal(wal_reader_next(reader, f->appender.position, &record), RUSD_DAMAGED);
	wal_reader_destroy(reader);
}

int
main(void)
{
#define WAL_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		WAL_TEST(a_log_is_extended),
		WAL_TEST(one_put_is_one_write_and_one_sync),
		cmocka_unit_test_setup_teardown(a_busy_log_does_not_wait_for_zeros, set_up_large,
										tear_down),
		cmocka_unit_test_setup_teardown(a_busy_log_gets_its_spare_early, set_up_large, tear_down),
		WAL_TEST(all_that_gathered_is_one_write),
		WAL_TEST(torn_tail_is_cut),
		cmocka_unit_test_setup_teardown(long_batches_take_three_quarters_of_a_segment, set_up_long,
										tear_down),
		WAL_TEST(damage_is_refused),
		WAL_TEST(gap_in_one_write_is_cut),
		WAL_TEST(void_by_index),
		WAL_TEST(segments_follow_each_other),
		WAL_TEST(buffers_wait_for_flush_and_apply),
		WAL_TEST(a_reader_goes_on_behind_what_may_be_overwritten),
		WAL_TEST(a_reader_stays_within_a_batch_that_is_overwritten),
		WAL_TEST(the_applier_peeks_up_to_its_limit_or_the_end_of_the_segment),
		WAL_TEST(batch_is_bounded),
		WAL_TEST(commit_follows_ceiling_and_floor),
		WAL_TEST(raft_is_woken_where_it_waits),
		WAL_TEST(applier_is_woken_for_news),
		WAL_TEST(failed_sync_stops),
		WAL_TEST(failed_preparation_stops),
		WAL_TEST(disk_full),
		WAL_TEST(spare_is_given_up),
		WAL_TEST(a_follower_on_a_full_disk_can_be_started_again),
		WAL_TEST(removal_keeps_what_is_needed),
		WAL_TEST(freed_segments_wait_for_the_log),
		WAL_TEST(kept_log_is_no_larger_than_the_data),
		WAL_TEST(log_is_kept_for_others),
		WAL_TEST(what_is_kept_makes_room_for_data),
		WAL_TEST(a_log_begins_behind_a_snapshot),
		WAL_TEST(commit_position_is_safe),
		WAL_TEST(hard_state_is_carried_over_segments),
		WAL_TEST(recovery_tells_members_and_terms),
		WAL_TEST(recovery_can_be_cut_anywhere),
		WAL_TEST(beginning_can_be_cut_anywhere),
	};

	return cmocka_run_group_tests_name("wal", tests, NULL, NULL);
}

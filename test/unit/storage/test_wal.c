/*
 * test_wal.c
 *	  How entries are appended, flushed, committed and read.
 *
 * test/unit/storage/test_wal.c
 */
#include "rusd.h"

#include <sys/mman.h>

#include "../fixtures/wal_fixture.h"
#include "base/format/entry.h"
#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/slot.h"
#include "storage/wal/state.h"

static int
set_up_long(void **state)
{
	return set_up_with(state, SEGMENT, 4 * SEGMENT);
}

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

/* The first attempt asks for the segments. */
static void
append_largest(Fixture *f)
{
	uint32_t length = (uint32_t) (wal_batch_bytes_max(&f->shm->layout) - wal_record_bytes(0));

	assert_int_equal(append(f, length), RUSD_AGAIN);
	settle(f);
	assert_int_equal(append(f, length), RUSD_OK);
}

static void
fragments_are_read_as_one_batch(void **state)
{
	Fixture *f = *state;
	uint64_t from = f->appender.position;
	WalReader *reader;
	WalRecord record;
	uint64_t position;

	append_largest(f);
	assert_int_equal(wal_reader_create(f->shm, &f->disk->ops, from, &reader), RUSD_OK);
	/* The walwriter commits one segment at a time. */
	assert_int_equal(wal_reader_next(reader, 2 * SEGMENT - WAL_SECTOR, &record), RUSD_END);
	assert_int_equal(wal_reader_position(reader), from);
	settle(f);
	/* The rest comes from the files. */
	atomic_store(&f->shm->positions->applied_position, f->appender.position);
	assert_int_equal(wal_reader_next(reader, f->appender.position, &record), RUSD_OK);
	assert_int_equal(record.end, f->appender.position);
	wal_reader_destroy(reader);
	assert_int_equal(wal_find_index(f->shm, &f->disk->ops, 1, &position), RUSD_OK);
	assert_int_equal(read_to(f, &f->disk->ops, position, f->appender.position), 1);
}

static void
small_writes_resume_if_fragments_lack_space(void **state)
{
	Fixture *f = *state;

	f->disk->room = 0;
	assert_int_equal(wal_batch_begin(&f->appender, wal_batch_bytes_max(&f->shm->layout)),
					 RUSD_AGAIN);
	settle(f);
	assert_true(shm_disk_is_full(f->shm));
	f->disk->now_ns += UINT64_C(2000000000);
	settle(f);
	assert_false(shm_disk_is_full(f->shm));
	assert_int_equal(append(f, 100), RUSD_OK);
	f->disk->room = UINT64_MAX;
	append_largest(f);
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

static void
a_reader_does_not_skip_released_entries(void **state)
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
	assert_int_equal(append(f, 100), RUSD_OK);
	memset(second, 0, 2 * wal_record_bytes(100));
	assert_int_equal(wal_reader_next(reader, f->appender.position, &record), RUSD_AGAIN);
	wal_reader_destroy(reader);
}

#define RING_BYTES (2 * 1024 * 1024)

static int
set_up_ring(void **state)
{
	return set_up_with(state, RING_BYTES / 2, RING_BYTES);
}

static uint64_t
resident_bytes(const Shm *shm)
{
	unsigned char present[RING_BYTES / 4096];
	uint64_t bytes = 0;

	assert_int_equal(mincore(shm->wal_buffers, RING_BYTES, present), 0);
	for (uint64_t i = 0; i < RING_BYTES / shm_machine_page(); i++)
		bytes += (present[i] & 1u) * shm_machine_page();
	return bytes;
}

/* [wal-2] Bursts fill the ring at random offsets while its released part lags behind. */
static void
only_buffers_in_flight_keep_their_memory(void **state)
{
	Fixture *f = *state;
	SimRandom random = {1};

	for (int round = 0; round < 40; round++)
	{
		uint64_t applied = f->appender.position;
		uint64_t entries = sim_percent(&random, 50) ? 3 : 100;

		while (entries-- > 0 && append(f, (uint32_t) sim_below(&random, 60000)) == RUSD_OK)
			settle(f);
		for (uint64_t runs = sim_below(&random, 3); runs > 0; runs--)
			wal_release_buffers(&f->appender, f->disk->now_ns += 1000000000);
		assert_int_equal(read_to(f, NULL, applied, f->appender.position), f->index);
		atomic_store(&f->shm->positions->applied_position, f->appender.position);
		if (round % 8 != 7)
			continue;
		for (int runs = 0; runs < 3; runs++)
			wal_release_buffers(&f->appender, f->disk->now_ns += 1000000000);
		assert_in_range(resident_bytes(f->shm), 0, RING_BYTES / 16);
	}
	assert_true(f->appender.position > 10 * RING_BYTES);
}

static void
a_raised_ring_is_released_under_load(void **state)
{
	Fixture *f = *state;

	f->shm->layout.wal_kept_bytes = RING_BYTES / 8;
	while (f->appender.position < 3 * RING_BYTES)
	{
		for (int i = 0; i < 20; i++)
		{
			assert_int_equal(append(f, 60000), RUSD_OK);
			settle(f);
			atomic_store(&f->shm->positions->applied_position, f->appender.position);
		}
		wal_release_buffers(&f->appender, f->disk->now_ns += 1000000000);
		assert_in_range(resident_bytes(f->shm), RING_BYTES / 16, RING_BYTES / 8 + RING_BYTES / 16);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WAL_TEST(one_put_is_one_write_and_one_sync),
		WAL_TEST(all_that_gathered_is_one_write),
		cmocka_unit_test_setup_teardown(fragments_are_read_as_one_batch, set_up_long, tear_down),
		cmocka_unit_test_setup_teardown(small_writes_resume_if_fragments_lack_space, set_up_long,
										tear_down),
		WAL_TEST(segments_follow_each_other),
		WAL_TEST(buffers_wait_for_flush_and_apply),
		WAL_TEST(batch_is_bounded),
		WAL_TEST(commit_follows_ceiling_and_floor),
		WAL_TEST(raft_is_woken_where_it_waits),
		WAL_TEST(applier_is_woken_for_news),
		WAL_TEST(failed_sync_stops),
		WAL_TEST(a_reader_does_not_skip_released_entries),
		cmocka_unit_test_setup_teardown(only_buffers_in_flight_keep_their_memory, set_up_ring,
										tear_down),
		cmocka_unit_test_setup_teardown(a_raised_ring_is_released_under_load, set_up_ring,
										tear_down),
		WAL_TEST(the_applier_peeks_up_to_its_limit_or_the_end_of_the_segment),
		WAL_TEST(a_reader_goes_on_behind_what_may_be_overwritten),
		WAL_TEST(a_reader_stays_within_a_batch_that_is_overwritten),
	};

	return cmocka_run_group_tests_name("wal", tests, NULL, NULL);
}

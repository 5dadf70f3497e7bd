/*
 * wal_fixture.c
 *	  A log with its appender and its writer, for the tests of wal/.
 *
 * test/unit/wal_fixture.c
 */
#include "rusd.h"

#include "format/entry.h"
#include "ipc/positions.h"
#include "ipc/slot.h"
#include "wal_fixture.h"

Status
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

void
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

void
end(Fixture *f)
{
	wal_writer_destroy(f->writer);
	f->writer = NULL;
	sim_disk_kill(f->disk);
}

void
settle(Fixture *f)
{
	Status status;

	f->disk->now_ns += 1000000000;
	while ((status = wal_writer_step(f->writer)) == RUSD_OK)
		f->refuses |= atomic_load(&f->shm->segments->no_room) != 0;
	assert_int_equal(status, RUSD_AGAIN);
}

int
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

int
set_up(void **state)
{
	return set_up_with(state, SEGMENT, BUFFERS, false);
}

int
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

Status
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

Status
append(Fixture *f, uint32_t length)
{
	return append_entry(f, f->index + 1, 1, length, (uint8_t) (f->index + 1));
}

uint64_t
flushed(const Fixture *f)
{
	return atomic_load(&f->shm->positions->flushed);
}

uint64_t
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

SimInode *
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

size_t
segments_there(Fixture *f)
{
	WalName *names = NULL;
	size_t count = 0;

	assert_int_equal(wal_list_segments(&f->disk->ops, &names, &count), RUSD_OK);
	free(names);
	return count;
}

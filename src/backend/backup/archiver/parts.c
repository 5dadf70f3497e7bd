/*
 * parts.c
 *	  Stages WAL parts from the committed entries.
 *
 * src/backend/backup/archiver/parts.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "archiver_int.h"
#include "base/format/entry.h"
#include "base/format/part.h"
#include "base/ipc/positions.h"
#include "base/ipc/root.h"
#include "base/utils/array.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "storage/wal/recovery.h"
#include "storage/wal/segment.h"
#include "storage/wal/wal.h"

/*
 * raft does not wait for this reader, and may overwrite a record in the WAL buffers during the
 * copy.  So each record is validated after the copy.  If it was overwritten, a new reader finds it
 * in the segments.
 */

#define PART_TEMP_NAME "part"
#define WRITE_BYTES (1024 * 1024)
#define STEP_BYTES (4 * 1024 * 1024)
/* A part usually ends earlier, at a POINT, but a leader that does not archive proposes none. */
#define PART_BYTES_MAX (UINT64_C(64) * 1024 * 1024)
/* See parts_coalesce().  It is below the size at which the leader ends a part. */
#define COALESCED_BYTES (8 * 1024 * 1024)

struct Parts
{
	Shm *shm;
	FileOps *fs;
	WalReader *reader;   /* NULL if there is none */
	uint64_t next_index; /* of the next entry to read; 0: not known yet */
	int file;            /* of the unfinished part, or -1 if it has no file yet */
	uint32_t level;      /* the cluster's, after the last entry that was read; 0: not known */
	PartHeader header;
	uint8_t *buffer; /* records that are not in the file yet */
	size_t length;
	size_t capacity;
	uint64_t end;           /* of the file */
	uint64_t unmarked;      /* see parts_unmarked() */
	uint64_t unmarked_term; /* term of the entry with the index `unmarked` */
	/* Entries were skipped.  Cleared by parts_take_gap(). */
	bool has_gap;
	bool coalesces;
	bool is_overdue; /* the part has passed a point that ends it */
};

static void
begin_part(Parts *parts)
{
	part_begin(&parts->header, parts->shm->recovered->cluster_id);
	parts->length = 0;
	parts->is_overdue = false;
	parts->end = sizeof(PartHeader);
	if (parts->next_index != 0)
		atomic_store_explicit(&parts->shm->positions->archive_needed, parts->next_index,
							  memory_order_relaxed);
}

static void
close_reader(Parts *parts)
{
	if (parts->reader != NULL)
		wal_reader_destroy(parts->reader);
	parts->reader = NULL;
}

static void
close_part_file(Parts *parts)
{
	if (parts->file >= 0)
		parts->fs->close(parts->fs, parts->file);
	parts->file = -1;
}

Status
parts_create(Shm *shm, FileOps *fs, uint64_t next_index, Parts **result)
{
	Parts *parts = calloc(1, sizeof(*parts));

	if (parts == NULL)
		return RUSD_NO_MEMORY;
	parts->shm = shm;
	parts->fs = fs;
	parts->next_index = next_index;
	parts->file = -1;
	begin_part(parts);
	*result = parts;
	return RUSD_OK;
}

void
parts_destroy(Parts *parts)
{
	close_reader(parts);
	close_part_file(parts);
	free(parts->buffer);
	free(parts);
}

/* ---- writing ---- */

static Status
flush_buffer(Parts *parts)
{
	FileOps *fs = parts->fs;
	Status status;

	if (parts->file < 0)
		parts->file = fs->open(fs, ARCHIVE_FOLDER "/" PART_TEMP_NAME, O_RDWR | O_CREAT | O_TRUNC);
	if (parts->file < 0)
		return fs_status(parts->file);
	status = archive_queue_append(fs, parts->file, parts->buffer, parts->length, &parts->end);
	if (status == RUSD_OK)
		parts->length = 0;
	return status;
}

Status
parts_finish(Parts *parts)
{
	FileOps *fs = parts->fs;
	char name[PART_NAME_BYTES];
	ssize_t written;
	Status status;

	if (parts->header.first_index == 0)
		return RUSD_OK;
	if ((status = flush_buffer(parts)) != RUSD_OK)
		return status;
	part_seal(&parts->header);
	written = fs->pwrite(fs, parts->file, &parts->header, sizeof(parts->header), 0);
	if (written < 0)
		return fs_status(written);
	part_name(name, parts->header.first_index, parts->header.last_index);
	status = archive_queue_add(fs, parts->file, PART_TEMP_NAME, name);
	if (status != RUSD_OK)
		return status;
	close_part_file(parts);
	begin_part(parts);
	return RUSD_OK;
}

/* ---- reading ---- */

/*
 * Resumes at `index`, because earlier entries are missing from the WAL or were replaced by a
 * snapshot.  The current part ends before the gap.
 */
static Status
skip_to(Parts *parts, uint64_t index)
{
	Status status = parts_finish(parts);

	Assert(index > parts->next_index);
	if (status != RUSD_OK)
		return status;
	log_error("WAL entries are missing from this member's archive",
			  LOG_UNSIGNED("first-index", parts->next_index),
			  LOG_UNSIGNED("last-index", index - 1));
	parts->has_gap = true;
	parts->level = 0;
	parts->next_index = index;
	begin_part(parts);
	return RUSD_OK;
}

bool
parts_take_gap(Parts *parts)
{
	bool has_gap = parts->has_gap;

	parts->has_gap = false;
	return has_gap;
}

/* Finds the oldest batch in the WAL, and a lower bound for the indexes of its entries. */
static Status
find_oldest_batch(const Parts *parts, uint64_t *position, uint64_t *index)
{
	WalSegmentFile segment;
	WalName *names;
	size_t count;
	Status status = wal_list_segments(parts->fs, &names, &count);

	if (status != RUSD_OK)
		return status;
	wal_segment_init(&segment, parts->fs);
	status = count == 0 ? RUSD_NOT_FOUND : wal_segment_find(&segment, names[0].sequence);
	if (status == RUSD_OK)
	{
		*position = names[0].sequence * segment.segment_bytes + WAL_HEADER_BYTES;
		*index = segment.opening.first_index;
	}
	wal_segment_destroy(&segment);
	free(names);
	return status;
}

/*
 * Starts at the oldest entry if the next one has left the WAL.  consume_record() detects the gap.
 */
static Status
open_reader(Parts *parts)
{
	uint64_t position;
	uint64_t oldest;
	Status status = parts->next_index == 0
						? RUSD_NOT_FOUND
						: wal_find_index(parts->shm, parts->fs, parts->next_index, &position);

	if (status == RUSD_NOT_FOUND)
	{
		status = find_oldest_batch(parts, &position, &oldest);
		/* The entry was not removed: its segment has not reached the disk yet. */
		if (status == RUSD_OK && parts->next_index != 0 && oldest <= parts->next_index)
			status = RUSD_AGAIN;
	}
	return status == RUSD_OK ? wal_reader_create(parts->shm, parts->fs, position, &parts->reader)
							 : status;
}

/* Copies a record to the end of the buffer.  add_record() then adds it to the part. */
static Status
copy_record(Parts *parts, const WalRecord *record)
{
	size_t size;

	/* If raft has overwritten the record, even its length may be wrong. */
	if (!wal_reader_is_intact(parts->reader))
		return RUSD_AGAIN;
	size = wal_record_bytes(record->header.length);
	if (!array_reserve(parts->buffer, parts->capacity, parts->length + size))
		return RUSD_NO_MEMORY;
	memset(parts->buffer + parts->length + size - 8, 0, 8);
	memcpy(parts->buffer + parts->length, &record->header, sizeof(record->header));
	memcpy(parts->buffer + parts->length + sizeof(record->header), record->payload,
		   record->header.length);
	return wal_reader_is_intact(parts->reader) ? RUSD_OK : RUSD_AGAIN;
}

void
parts_coalesce(Parts *parts, bool coalesces)
{
	parts->coalesces = coalesces;
}

uint64_t
parts_unmarked(const Parts *parts)
{
	return parts->unmarked;
}

/*
 * [archive-19]  Returns the cluster's level before this entry, or 0 while the applier is too far
 * behind to know it.  The applier may also be several raises ahead, so its level alone would differ
 * between members.  Levels below LEVEL_IN_PARTS are not told apart.
 */
static uint32_t
level_before(Shm *shm, uint64_t index)
{
	RootState root;
	uint32_t level;

	shm_root_read(shm, &root);
	level = atomic_load(&shm->root->level);
	for (uint32_t each = LEVEL_IN_PARTS; each <= Min(level, RUSD_LEVEL); each++)
		if (index <= atomic_load(&shm->root->level_indexes[each - LEVEL_IN_PARTS]))
			return each - 1;
	return level == RUSD_LEVEL || root.applied_index + 1 >= index ? level : 0;
}

/* Adds the record that copy_record() has put into the buffer. */
static Status
add_record(Parts *parts, bool *ends)
{
	const WalRecordHeader *record =
		(const WalRecordHeader *) (const void *) (parts->buffer + parts->length);
	const uint8_t *payload = (const uint8_t *) (record + 1);

	if (parts->level == 0 && (parts->level = level_before(parts->shm, record->index)) == 0)
		return RUSD_AGAIN;
	if (record->kind == ENTRY_LEVEL)
		parts->level =
			Max(parts->level,
				((const EntryLevel *) (const void *) (payload + sizeof(EntryHeader)))->level);
	part_set_level(&parts->header, parts->level);
	/* [peerkey-5] A restore leaves these entries out. */
	if (record->kind == ENTRY_PEER_KEY)
		memset(parts->buffer + parts->length + sizeof(*record) + sizeof(EntryHeader) +
				   offsetof(EntryPeerKey, secret),
			   0, PEER_KEY_BYTES);
	part_add(&parts->header, record, payload);
	if (record->kind == ENTRY_POINT)
		parts->unmarked = 0;
	else if (parts->unmarked == 0 || parts->unmarked_term != record->term)
	{
		parts->unmarked = record->index;
		parts->unmarked_term = record->term;
	}
	parts->next_index = record->index + 1;
	*ends = parts->header.records_bytes >= PART_BYTES_MAX ||
			(record->kind == ENTRY_POINT &&
			 ((const EntryPoint *) (const void *) (payload + sizeof(EntryHeader)))->ends_part != 0);
	parts->is_overdue |= *ends;
	*ends &= !parts->coalesces || parts->header.records_bytes >= COALESCED_BYTES;
	parts->length += wal_record_bytes(record->length);
	return parts->length >= WRITE_BYTES ? flush_buffer(parts) : RUSD_OK;
}

static Status
consume_record(Parts *parts, uint64_t limit, uint64_t *consumed, bool *ends)
{
	WalRecord record;
	Status status = wal_reader_can_go_on(parts->reader)
						? wal_reader_next(parts->reader, limit, &record)
						: RUSD_AGAIN;

	if (status == RUSD_OK)
		status = copy_record(parts, &record);
	/* Skips records before the wanted entry, and records that concern only this member. */
	if (status != RUSD_OK || record.header.index < Max(parts->next_index, 1))
		return status;
	if (parts->next_index != 0 && record.header.index > parts->next_index)
	{
		status = skip_to(parts, record.header.index);
		if (status == RUSD_OK)
			status = copy_record(parts, &record);
		if (status != RUSD_OK)
			return status;
	}
	status = add_record(parts, ends);
	*consumed += status != RUSD_AGAIN ? record.header.length : 0;
	return status;
}

Status
parts_step(Parts *parts, bool *finished)
{
	uint64_t limit = positions_committed(parts->shm->positions);
	uint64_t compacted = atomic_load(&parts->shm->segments->compacted);
	uint64_t consumed = 0;
	bool ends = parts->is_overdue && !parts->coalesces;
	Status status;

	/* Installing a Raft snapshot invalidates the WAL before `log_begin`. */
	if (parts->reader != NULL &&
		wal_reader_position(parts->reader) <
			atomic_load_explicit(&parts->shm->positions->log_begin, memory_order_acquire))
		close_reader(parts);
	/* A backup must cover entries lost to corruption, even if no later entry reveals the gap. */
	if (parts->reader == NULL && atomic_load(&parts->shm->segments->corrupt) != 0 &&
		parts->next_index != 0 && parts->next_index <= compacted)
	{
		*finished = true;
		return skip_to(parts, compacted + 1);
	}
	status = parts->reader == NULL ? open_reader(parts) : RUSD_OK;

	while (status == RUSD_OK && !ends && consumed < STEP_BYTES)
		status = consume_record(parts, limit, &consumed, &ends);
	if (status == RUSD_OK && ends)
		status = parts_finish(parts);
	*finished = status == RUSD_OK && ends;
	if (status == RUSD_OK || status == RUSD_END)
		return consumed > 0 ? RUSD_OK : RUSD_AGAIN;
	close_reader(parts);
	/* Keep the entries read so far: the next reader starts after the corruption [wal-11]. */
	if (status == RUSD_DAMAGED)
		return status;
	/*
	 * RUSD_AGAIN and RUSD_NOT_FOUND are not errors here.  For example, raft may have overwritten
	 * the record in the WAL buffers, and the next call finds it in the segments.
	 */
	if (status != RUSD_AGAIN && status != RUSD_NOT_FOUND)
	{
		/* Restart the current part at the same first entry. */
		if (parts->header.first_index != 0)
			parts->next_index = parts->header.first_index;
		parts->level = 0;
		close_part_file(parts);
		/* Removes the unfinished file, because the disk may be full. */
		(void) parts->fs->unlink(parts->fs, ARCHIVE_FOLDER "/" PART_TEMP_NAME);
		begin_part(parts);
		return status;
	}
	return consumed > 0 ? RUSD_OK : RUSD_AGAIN;
}

/*
 * rebuild.c
 *	  Replaces a corrupt WAL by an empty one that begins at the checkpoint [wal-13].
 *
 * Runs in the startup process.  The new segment has a higher number than all old ones and holds the
 * checkpoint's index, so recovery reads nothing before it: one rename switches to the new WAL.  The
 * old segments are kept for "rusdctl salvage" until the member has caught up.
 *
 * src/backend/storage/wal/rebuild.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/ipc/inject.h"
#include "base/port/fault.h"
#include "storage/wal/repair.h"
#include "wal_int.h"

#define SET_ASIDE_PATH WAL_FOLDER "/" WAL_SET_ASIDE_PREFIX
#define SET_ASIDE_NAME_BYTES (WAL_NAME_BYTES + sizeof(WAL_SET_ASIDE_PREFIX))

/* ---- the vote floor ---- */

/* The last unbroken chain of valid batches. */
typedef struct TailChain
{
	uint64_t end;
	uint32_t crc;
	VoteFloor last_entry; /* term 0: the chain has no entry */
	WalAssembly assembly;
} TailChain;

static void
tail_break(TailChain *tail)
{
	tail->last_entry = (VoteFloor){0};
	wal_assembly_reset(&tail->assembly);
}

static Status
tail_add(TailChain *tail, const WalBatchHeader *stored, const LogBegin *log_begin)
{
	const WalBatchHeader *batch = stored;
	const WalRecordHeader *record;
	Status status;

	if (stored->previous_crc != tail->crc)
		tail_break(tail);
	tail->crc = stored->crc;
	tail->end = stored->position + wal_batch_sectors(stored->length);
	status = wal_assemble(&tail->assembly, stored, &batch);
	if (status == RUSD_NO_MEMORY)
		return status;
	if (status != RUSD_OK || (batch == stored && !wal_batch_well_formed(batch)))
	{
		tail_break(tail);
		return RUSD_OK;
	}
	if (batch == NULL || batch->position < log_begin->position)
		return RUSD_OK;
	record = wal_batch_first_record(batch);
	for (uint32_t i = 0; i < batch->record_count; i++, record = wal_record_next(record))
	{
		if (record->index != 0)
			tail->last_entry = (VoteFloor){term_untagged(record->term), record->index};
	}
	/* A snapshot that the control record does not know has taken the log beyond its last entry. */
	if (vote_floor_is_below(tail->last_entry,
							(VoteFloor){term_untagged(batch->commit_term), batch->commit_index}))
		tail->last_entry = (VoteFloor){0};
	return RUSD_OK;
}

/* Tries every sector.  What cannot be read shows as a break, or as a chain that ends too early. */
static Status
tail_scan(TailChain *tail, WalSegmentFile *segment, const LogBegin *log_begin)
{
	uint64_t begin = segment->sequence * segment->segment_bytes;
	uint64_t at = begin + WAL_HEADER_BYTES;

	while (at < begin + segment->segment_bytes)
	{
		const WalBatchHeader *batch = NULL;
		Status status = wal_segment_batch(segment, at, &batch);

		if (status == RUSD_OK)
			status = tail_add(tail, batch, log_begin);
		if (status == RUSD_NO_MEMORY)
			return status;
		/* A bad disk may take seconds for each failed read. */
		if (status == RUSD_IO)
		{
			tail_break(tail);
			break;
		}
		at = status == RUSD_OK ? tail->end : at + WAL_SECTOR;
	}
	return RUSD_OK;
}

Status
wal_raise_floor(FileOps *fs, WalState *state, const NodeRecovered *checkpoint)
{
	WalStateBody *body = &state->body;
	uint64_t newest = wal_segment_of(Max(state->flushed, 1), body->segment_bytes);
	VoteFloor floor = {body->term, VOTE_FLOOR_INFINITE};
	TailChain tail = {0};
	WalSegmentFile segment;
	Status status = RUSD_OK;

	/* No later segment was acknowledged [wal-10], and this one may hold only idle marks. */
	wal_segment_init(&segment, fs);
	for (uint64_t sequence = Max(newest, 1) - 1; sequence <= newest && status == RUSD_OK;
		 sequence++)
	{
		if (wal_segment_find(&segment, sequence) == RUSD_OK)
			status = tail_scan(&tail, &segment, &checkpoint->log_begin);
	}
	wal_segment_destroy(&segment);
	wal_assembly_reset(&tail.assembly);
	if (FAULT(floor_from_remaining_wal))
		floor.term = Max(term_untagged(checkpoint->applied_term), BOOTSTRAP_TERM);
	/* Only the last entry is an upper bound: a lost batch may have had any index, or a later term. */
	if (tail.last_entry.term != 0 && tail.end >= state->flushed &&
		tail.last_entry.index >= checkpoint->applied_index &&
		state->valid_copies == WAL_STATE_COPIES)
		floor = tail.last_entry;
	if (vote_floor_is_below(body->floor, floor))
		body->floor = floor;
	return status;
}

/* ---- the new WAL ---- */

/* A segment that was prepared but never opened has its disk blocks, and nothing to salvage. */
static bool
is_unopened(FileOps *fs, const WalState *state, const WalName *name)
{
	WalSegmentFile segment;
	bool result;

	wal_segment_init(&segment, fs);
	result = name->sequence * state->body.segment_bytes >= state->flushed &&
			 wal_segment_find(&segment, name->sequence) == RUSD_OK && !segment.is_opened;
	wal_segment_destroy(&segment);
	return result;
}

/* Without any old segment, node_may_stand_alone() would assume that the operator accepts the loss. */
static Status
set_aside_placeholder(FileOps *fs, uint64_t sequence)
{
	char name[WAL_NAME_BYTES], path[SET_ASIDE_NAME_BYTES];
	int file;

	wal_segment_name(name, sequence, 1);
	(void) snprintf(path, sizeof(path), SET_ASIDE_PATH "%s", name + sizeof(WAL_FOLDER));
	file = fs->open(fs, path, O_RDWR | O_CREAT);
	if (file < 0)
		return fs_status(file);
	fs->close(fs, file);
	return fs_status(fs->sync_dir(fs, WAL_FOLDER));
}

Status
wal_rebuild(FileOps *fs, const WalState *state, const NodeRecovered *checkpoint)
{
	const WalStateBody *body = &state->body;
	uint64_t end = Max(state->flushed, checkpoint->log_begin.position);
	WalSegmentHeader header = {
		.magic = WAL_SEGMENT_MAGIC,
		.version = WAL_VERSION,
		.salt = wal_new_salt(0),
		.sequence = end / body->segment_bytes + 1,
		.segment_bytes = body->segment_bytes,
		.first_index = checkpoint->applied_index + 1,
		.cluster_id = state->cluster_id,
		.member_id = state->member_id,
		.flags = WAL_HEADER_CHAIN_BEGINS,
		.hard_state = {body->term, body->vote, checkpoint->applied_index, checkpoint->applied_term},
		.configuration = checkpoint->applied_configuration,
	};
	const WalName *garbage = NULL;
	WalName *names = NULL;
	size_t count = 0;
	Status status = wal_list_segments(fs, &names, &count);

	if (status != RUSD_OK)
		return status;
	if (FAULT(vote_dropped_with_wal))
		header.hard_state.vote = 0;
	if (count > 0)
	{
		header.sequence = Max(header.sequence, names[count - 1].sequence + 1);
		if (is_unopened(fs, state, &names[count - 1]))
			garbage = &names[count - 1];
	}
	if (count == (garbage != NULL ? 1 : 0))
		status = set_aside_placeholder(fs, header.sequence - 1);
	if (status == RUSD_OK)
		status = wal_write_empty_segment(fs, &header, garbage);
	free(names);
	return status;
}

/* ---- the old segments ---- */

Status
wal_set_aside(FileOps *fs, const WalName *names, size_t count)
{
	for (size_t i = 0; i < count; i++)
	{
		char from[WAL_NAME_BYTES], to[SET_ASIDE_NAME_BYTES];
		int result;

		wal_segment_name(from, names[i].sequence, names[i].first_index);
		(void) snprintf(to, sizeof(to), SET_ASIDE_PATH "%s", from + sizeof(WAL_FOLDER));
		result = fs->rename(fs, from, to);
		if (result < 0)
			return fs_status(result);
		INJECT("wal-repair-set-aside");
	}
	return fs_status(fs->sync_dir(fs, WAL_FOLDER));
}

static void
note_set_aside(void *path, const char *entry)
{
	size_t prefix = strlen(WAL_SET_ASIDE_PREFIX);
	uint64_t sequence, first_index;

	if (strncmp(entry, WAL_SET_ASIDE_PREFIX, prefix) == 0 &&
		wal_segment_parse(entry + prefix, &sequence, &first_index))
		(void) snprintf(path, SET_ASIDE_NAME_BYTES, WAL_FOLDER "/%.41s", entry);
}

/* Finds any one segment that was set aside. */
static bool
find_set_aside(FileOps *fs, char path[SET_ASIDE_NAME_BYTES])
{
	path[0] = '\0';
	return fs->list(fs, WAL_FOLDER, note_set_aside, path) == 0 && path[0] != '\0';
}

bool
wal_has_set_aside(FileOps *fs)
{
	char path[SET_ASIDE_NAME_BYTES];

	return find_set_aside(fs, path);
}

int
wal_delete_set_aside(FileOps *fs)
{
	char path[SET_ASIDE_NAME_BYTES];

	if (!find_set_aside(fs, path))
		return -ENOENT;
	INJECT("wal-repair-before-delete");
	return fs->unlink(fs, path);
}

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
#include "storage/wal/repair.h"
#include "wal_int.h"

#define SET_ASIDE_PATH WAL_FOLDER "/" WAL_SET_ASIDE_PREFIX
#define SET_ASIDE_NAME_BYTES (WAL_NAME_BYTES + sizeof(WAL_SET_ASIDE_PREFIX))

/* ---- the vote floor ---- */

Status
wal_raise_floor(FileOps *fs, WalState *state, const NodeRecovered *checkpoint)
{
	WalStateBody *body = &state->body;
	/* No later segment was acknowledged [wal-10]. */
	uint64_t newest = Max(wal_segment_of(Max(state->flushed, 1), body->segment_bytes), 1);
	/* What looks like a torn write may have been acknowledged, so everything counts as flushed. */
	WalScanner scanner = {.fs = fs,
						  .resumes = true,
						  .log_begin = checkpoint->log_begin,
						  .flushed = UINT64_MAX,
						  .newest = {.sequence = newest,
									 .segment_bytes = body->segment_bytes,
									 .cluster_id = state->cluster_id,
									 .member_id = state->member_id}};
	const HardState *stored = &scanner.hard_state;
	VoteFloor floor = {body->term, VOTE_FLOOR_INFINITE};
	VoteFloor last, committed;
	Status status = RUSD_OK;

	/* The newest segment may hold only idle marks.  If it is truncated, its end is unknown. */
	if (wal_scanner_open_at(&scanner, newest - 1) == RUSD_OK &&
		wal_segment_find(&scanner.segment, newest) == RUSD_OK)
		status = wal_scanner_run(&scanner, UINT64_MAX);
	wal_scanner_close(&scanner);
	last = (VoteFloor){term_untagged(scanner.last_term), scanner.last_index};
	committed = (VoteFloor){term_untagged(stored->commit_term), stored->commit_index};
	/*
	 * Only the last entry of an unbroken chain is an upper bound: a lost batch may have had any
	 * index, or a later term.  A commit beyond it shows a snapshot that the checkpoint lacks.
	 */
	if (scanner.follows && last.term != 0 && scanner.position >= state->flushed &&
		last.index >= checkpoint->applied_index && !vote_floor_is_below(last, committed) &&
		state->valid_copies == WAL_STATE_COPIES)
		floor = last;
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

/*
 * state.c
 *	  Reads and updates wal/state, which has two alternating copies like the control file.
 *
 * The recorded position is only a lower bound, and the WAL only grows.  A stale file therefore
 * remains true, for example after a rollback to a version that does not update it.
 *
 * src/backend/storage/wal/state.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/format/entry.h"
#include "base/port/crc32c.h"
#include "storage/wal/segment.h"
#include "storage/wal/state.h"

static uint32_t
wal_state_checksum(const WalStateCopy *copy)
{
	return crc32c(0, (const uint8_t *) copy + sizeof(copy->crc), sizeof(*copy) - sizeof(copy->crc));
}

static const char *
wal_state_name(const WalState *state)
{
	return state->is_spare ? WAL_KEY_NAME : WAL_STATE_NAME;
}

static int
wal_state_load(FileOps *fs, WalState *state)
{
	uint64_t cluster_id = state->cluster_id, member_id = state->member_id;
	int file = fs->open(fs, wal_state_name(state), O_RDONLY);

	state->exists = file >= 0;
	if (file < 0)
		return file == -ENOENT ? 0 : file;
	for (uint32_t i = 0; i < WAL_STATE_COPIES; i++)
	{
		WalStateCopy copy;

		if (fs->pread(fs, file, &copy, sizeof(copy), i * sizeof(copy)) != (ssize_t) sizeof(copy) ||
			copy.magic != WAL_STATE_MAGIC || copy.crc != wal_state_checksum(&copy) ||
			(member_id != 0 && (copy.cluster_id != cluster_id || copy.member_id != member_id)))
			continue;
		state->valid_copies++;
		if (copy.flushed < state->flushed ||
			(copy.flushed == state->flushed && copy.sequence < state->sequence))
			continue;
		state->cluster_id = copy.cluster_id;
		state->member_id = copy.member_id;
		state->flushed = copy.flushed;
		state->sequence = copy.sequence;
		state->body = copy.body;
		state->next_copy = (i + 1) % WAL_STATE_COPIES;
	}
	fs->close(fs, file);
	return 0;
}

int
wal_state_read(FileOps *fs, uint64_t cluster_id, uint64_t member_id, WalState *state)
{
	*state = (WalState){.cluster_id = cluster_id, .member_id = member_id};
	return wal_state_load(fs, state);
}

WalState
wal_state_read_spare(FileOps *fs, const WalState *state)
{
	WalState spare = {
		.cluster_id = state->cluster_id, .member_id = state->member_id, .is_spare = true};

	(void) wal_state_load(fs, &spare);
	return spare;
}

int
wal_state_write(FileOps *fs, WalState *state, uint64_t flushed)
{
	WalStateCopy copy = {.magic = WAL_STATE_MAGIC,
						 .cluster_id = state->cluster_id,
						 .member_id = state->member_id,
						 .flushed = flushed,
						 .sequence = state->sequence + 1,
						 .body = state->body};
	/* Opening by name each time notices a file that was removed while the member runs. */
	int file = fs->open(fs, wal_state_name(state), O_RDWR);
	ssize_t result = 0;

	if (file == -ENOENT)
	{
		state->valid_copies = 0;
		file = fs->open(fs, wal_state_name(state), O_RDWR | O_CREAT);
	}
	if (file < 0)
		return file;
	copy.crc = wal_state_checksum(&copy);
	/* A new file gets both copies, so that later updates need no disk space. */
	for (uint32_t i = 0; i < WAL_STATE_COPIES && result >= 0; i++)
	{
		if (i == state->next_copy || state->valid_copies == 0)
			result = fs->pwrite(fs, file, &copy, sizeof(copy), i * sizeof(copy));
	}
	if (result >= 0)
		result = fs->sync(fs, file);
	fs->close(fs, file);
	if (result >= 0 && state->valid_copies == 0)
		result = fs->sync_dir(fs, WAL_FOLDER);
	if (result < 0)
		return (int) result;
	state->flushed = flushed;
	state->sequence = copy.sequence;
	state->exists = true;
	state->valid_copies = WAL_STATE_COPIES;
	state->next_copy = (state->next_copy + 1) % WAL_STATE_COPIES;
	return 0;
}

int
wal_state_write_both(FileOps *fs, WalState *state, uint64_t flushed)
{
	bool is_new = state->valid_copies == 0;
	int result = wal_state_write(fs, state, flushed);

	return result < 0 || is_new ? result : wal_state_write(fs, state, flushed);
}

bool
wal_state_allows_repair(const WalStateBody *body)
{
	return body->cluster_level >= LEVEL_REPAIR && body->directory_version >= LEVEL_REPAIR &&
		   body->segment_bytes > WAL_HEADER_BYTES;
}

void
wal_state_set_members(WalState *state, const RaftConfiguration *configuration)
{
	WalStateBody *body = &state->body;

	if (configuration->member_count == 0 || configuration->index < body->configuration_index)
		return;
	body->configuration_index = configuration->index;
	body->flags |= WAL_STATE_ALONE;
	for (uint32_t i = 0; i < configuration->member_count; i++)
	{
		if (configuration->members[i].id != state->member_id &&
			configuration->members[i].is_learner == 0)
			body->flags &= ~(uint32_t) WAL_STATE_ALONE;
	}
}

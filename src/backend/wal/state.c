/*
 * state.c
 *	  Reads and updates wal/state, which has two alternating copies like the control file.
 *
 * The recorded position is only a lower bound, and the WAL only grows.  A stale file therefore
 * remains true, for example after a rollback to a version that does not update it.
 *
 * src/backend/wal/state.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "port/crc32c.h"
#include "wal/segment.h"
#include "wal/state.h"

static uint32_t
wal_state_checksum(const WalStateCopy *copy)
{
	return crc32c(0, (const uint8_t *) copy + sizeof(copy->crc), sizeof(*copy) - sizeof(copy->crc));
}

int
wal_state_read(FileOps *fs, uint64_t cluster_id, uint64_t member_id, WalState *state)
{
	int file = fs->open(fs, WAL_STATE_NAME, O_RDONLY);

	*state = (WalState){.cluster_id = cluster_id, .member_id = member_id, .exists = file >= 0};
	if (file < 0)
		return file == -ENOENT ? 0 : file;
	for (uint32_t i = 0; i < WAL_STATE_COPIES; i++)
	{
		WalStateCopy copy;

		if (fs->pread(fs, file, &copy, sizeof(copy), i * sizeof(copy)) != (ssize_t) sizeof(copy) ||
			copy.magic != WAL_STATE_MAGIC || copy.crc != wal_state_checksum(&copy) ||
			copy.cluster_id != cluster_id || copy.member_id != member_id)
			continue;
		state->valid_copies++;
		if (copy.flushed >= state->flushed)
		{
			state->flushed = copy.flushed;
			state->next_copy = (i + 1) % WAL_STATE_COPIES;
		}
	}
	fs->close(fs, file);
	return 0;
}

int
wal_state_write(FileOps *fs, WalState *state, uint64_t flushed)
{
	WalStateCopy copy = {.magic = WAL_STATE_MAGIC,
						 .cluster_id = state->cluster_id,
						 .member_id = state->member_id,
						 .flushed = flushed};
	/* Opening by name each time notices a file that was removed while the member runs. */
	int file = fs->open(fs, WAL_STATE_NAME, O_RDWR);
	ssize_t result = 0;

	if (file == -ENOENT)
	{
		state->valid_copies = 0;
		file = fs->open(fs, WAL_STATE_NAME, O_RDWR | O_CREAT);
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
	state->exists = true;
	state->valid_copies = WAL_STATE_COPIES;
	state->next_copy = (state->next_copy + 1) % WAL_STATE_COPIES;
	return 0;
}

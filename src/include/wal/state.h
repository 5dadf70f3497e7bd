/*
 * state.h
 *	  The file wal/state, which records how far the WAL is known to have been synced.
 *
 * The WAL cannot prove its own length: a missing last segment or a corrupt last block looks like a
 * torn write.  A WAL that ends before the recorded position is corrupt [wal-10].
 *
 * src/include/wal/state.h
 */
#ifndef WAL_STATE_H
#define WAL_STATE_H

#include "port/fs.h"

#define WAL_STATE_NAME "wal/state"
#define WAL_STATE_MAGIC 0x54535752 /* "RWST" */
#define WAL_STATE_COPIES 2
/* Each copy has its own file system block, so a torn update cannot affect the other. */
#define WAL_STATE_COPY_BYTES 4096

typedef struct WalStateCopy
{
	uint32_t crc; /* of the rest of the block */
	uint32_t magic;
	uint64_t cluster_id;
	uint64_t member_id;
	uint64_t flushed;
	uint8_t reserved[WAL_STATE_COPY_BYTES - 32]; /* written as zeros, ignored by readers */
} WalStateCopy;

StaticAssert(sizeof(WalStateCopy) == WAL_STATE_COPY_BYTES, "disk format");

typedef struct WalState
{
	uint64_t cluster_id;
	uint64_t member_id;
	uint64_t flushed; /* the highest position in a valid copy, or 0 */
	bool exists;
	uint32_t valid_copies;
	uint32_t next_copy; /* the older or invalid copy, which the next update overwrites */
} WalState;

/*
 * Reads the file.  A copy is invalid if it is unreadable, corrupt or from another member.  Returns
 * -errno if the file exists but cannot be opened, and 0 otherwise.
 */
extern int wal_state_read(FileOps *fs, uint64_t cluster_id, uint64_t member_id, WalState *state);
/*
 * Durably records `flushed`, up to which the WAL must already be synced.  Creates the file if it is
 * missing.  Returns 0 or -errno.  A retry is safe, because it rewrites the same whole blocks.
 */
extern int wal_state_write(FileOps *fs, WalState *state, uint64_t flushed);

#endif /* WAL_STATE_H */

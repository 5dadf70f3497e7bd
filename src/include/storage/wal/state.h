/*
 * state.h
 *	  The file wal/state, which holds what must survive the loss of the WAL.
 *
 * The WAL cannot prove its own length: a missing last segment or a corrupt last block looks like a
 * torn write.  A WAL that ends before the recorded position is corrupt [wal-10].  The other fields
 * let the member replace such a WAL without forgetting a promise [wal-13].
 *
 * src/include/storage/wal/state.h
 */
#ifndef WAL_STATE_H
#define WAL_STATE_H

#include "base/format/peerkey.h"
#include "base/format/walformat.h"
#include "base/port/fs.h"

#define WAL_STATE_NAME "wal/state"
/* A spare in the same format, whose body has only the peer key. */
#define WAL_KEY_NAME "wal/key"
#define WAL_STATE_MAGIC 0x54535752 /* "RWST" */
#define WAL_STATE_COPIES 2
/* Each copy has its own file system block, so a torn update cannot affect the other. */
#define WAL_STATE_COPY_BYTES 4096

#define WAL_STATE_ALONE 1          /* no other voter has a Raft log */
#define WAL_STATE_REBUILDING 2     /* a WAL repair is counted, but its new WAL is not complete */
#define WAL_STATE_REPAIRING_DATA 4 /* a data repair is counted and has not ended */

/* A member stops when it needs more than this many repairs within REPAIR_WINDOW_S. */
#define REPAIR_LIMIT 3
#define REPAIR_WINDOW_S (24 * 60 * 60)

/*
 * Versions before 0.15.0 write zeros here and leave the other copy stale, so repair relies on these
 * fields only if wal_state_allows_repair().
 */
typedef struct WalStateBody
{
	uint64_t term;
	uint64_t vote;
	VoteFloor floor;
	uint64_t segment_bytes;
	uint64_t configuration_index; /* of the configuration that WAL_STATE_ALONE describes */
	uint32_t flags;
	uint32_t cluster_level;                /* the highest that this member has applied */
	uint32_t directory_version;            /* the content of RUSD_VERSION */
	uint32_t program_level;                /* RUSD_LEVEL of the program that started last */
	int64_t repaired_at[REPAIR_LIMIT + 1]; /* Unix times, the latest first; 0: none */
	PeerKey peer_key;                      /* a repair needs it before the store has it again */
} WalStateBody;

typedef struct WalStateCopy
{
	uint32_t crc; /* of the rest of the block */
	uint32_t magic;
	uint64_t cluster_id;
	uint64_t member_id;
	uint64_t flushed;
	uint64_t sequence; /* orders copies with the same position */
	WalStateBody body;
	/* Written as zeros, ignored by readers. */
	uint8_t reserved[WAL_STATE_COPY_BYTES - 136 - sizeof(PeerKey)];
} WalStateCopy;

StaticAssert(sizeof(WalStateCopy) == WAL_STATE_COPY_BYTES, "disk format");

/* The newest valid copy, or zeros. */
typedef struct WalState
{
	uint64_t cluster_id;
	uint64_t member_id;
	uint64_t flushed;
	uint64_t sequence;
	WalStateBody body;
	bool is_spare; /* of WAL_KEY_NAME */
	bool exists;
	uint32_t valid_copies;
	uint32_t next_copy; /* the older or invalid copy, which the next update overwrites */
} WalState;

/*
 * Reads the file.  A copy is invalid if it is unreadable, corrupt or from another member; a
 * `member_id` of 0 matches any.  Returns -errno if the file exists but cannot be opened, else 0.
 */
extern int wal_state_read(FileOps *fs, uint64_t cluster_id, uint64_t member_id, WalState *state);
/* The same for the spare of this state.  A file that cannot be opened has no valid copy. */
extern WalState wal_state_read_spare(FileOps *fs, const WalState *state);
/*
 * Durably records state->body and `flushed`, up to which the WAL must already be synced.  Creates
 * the file if it is missing.  Returns 0 or -errno.  A retry is safe, because it rewrites the same
 * whole blocks.
 */
extern int wal_state_write(FileOps *fs, WalState *state, uint64_t flushed);
/* Like wal_state_write(), but the update also survives the loss of either copy. */
extern int wal_state_write_both(FileOps *fs, WalState *state, uint64_t flushed);

/* True if the peers understand vote floors, and no older program can have run since the update. */
extern bool wal_state_allows_repair(const WalStateBody *body);
/* Updates WAL_STATE_ALONE, unless the configuration is empty or older than the recorded one. */
extern void wal_state_set_members(WalState *state, const RaftConfiguration *configuration);

#endif /* WAL_STATE_H */

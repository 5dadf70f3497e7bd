/*
 * wal_int.h
 *	  Declarations that only the files of this folder use: writing whole segments at start, and
 *	  preparing the next ones.
 *
 * src/backend/storage/wal/wal_int.h
 */
#ifndef WAL_INT_H
#define WAL_INT_H

#include "storage/wal/fragment.h"
#include "storage/wal/recovery.h"
#include "storage/wal/scanner.h"
#include "storage/wal/segment.h"
#include "storage/wal/state.h"
#include "storage/wal/wal.h"

/* Returns a random salt that is neither 0 nor `other`. */
extern uint32_t wal_new_salt(uint32_t other);

/*
 * Creates a file, and returns its handle or -errno.  An existing file is removed, not overwritten.
 * It may be a segment that was renamed to this name.  A crash can undo the renaming, and then the
 * segment must still have its contents.
 */
extern int wal_create_file(FileOps *fs, const char *name);

/* ---- build.c ---- */
/*
 * Replaces a segment by a copy of its batches up to `end`.  The copy has a new salt, and an idle
 * mark at its end.  `garbage` is a prepared segment whose file may be used for the copy, or NULL.
 * Sets log_end, previous_crc and segment_salt of *result.
 */
extern Status wal_rewrite_segment(WalSegmentFile *segment, const WalName *name, uint64_t end,
								  const WalName *garbage, NodeRecovered *result);

/* Adds a segment without batches.  It uses the spare file or `garbage` before new disk space. */
extern Status wal_write_empty_segment(FileOps *fs, const WalSegmentHeader *header,
									  const WalName *garbage);

/* ---- rebuild.c ---- */
extern Status wal_set_aside(FileOps *fs, const WalName *names, size_t count);
/* Deletes one segment that was set aside.  Returns 0, -ENOENT if none is left, or another -errno. */
extern int wal_delete_set_aside(FileOps *fs);

/* ---- keeper.c ---- */
typedef struct WalKeeper
{
	Shm *shm;
	FileOps *fs;
	const ClockOps *clock;
	WalState state;
	int64_t reset; /* --repair-count-reset */
	uint64_t configuration_changes;
	uint64_t peer_key_changes;
	uint64_t rewrites; /* the scrubber's requests that have been seen */
	uint64_t check_at_ns;
	bool is_dirty; /* both copies must be written */
	bool is_corrupt;
	bool is_unwritten; /* the last update failed, so the contents of the file are unknown */
	bool is_repairing; /* the WAL was corrupt, and the repair is not counted as finished yet */
	bool is_over_limit;
	char message[192]; /* if is_over_limit */
} WalKeeper;

extern Status wal_keeper_init(WalKeeper *keeper, Shm *shm, FileOps *fs, const ClockOps *clock);
/* Takes in what other processes have published.  Returns true if wal_keeper_write() is due. */
extern bool wal_keeper_collect(WalKeeper *keeper);
/* Like wal_state_write(). */
extern int wal_keeper_write(WalKeeper *keeper, uint64_t flushed);
/* Verifies the file, and finishes a WAL repair.  Returns true if it has more to do. */
extern bool wal_keeper_check(WalKeeper *keeper, uint64_t now_ns);
/* Counts a segment that was retired while running toward the repair limit. */
extern void wal_keeper_count_repair(WalKeeper *keeper);

/* ---- prepare.c: keeps segments ready for walwriter ---- */
typedef struct WalSupply WalSupply;

extern Status wal_supply_create(Shm *shm, FileOps *fs, const ClockOps *clock, bool keep_all,
								uint64_t keep_bytes, WalSupply **result);
extern void wal_supply_keep_as_data(WalSupply *supply);
extern void wal_supply_destroy(WalSupply *supply);
/*
 * The writer calls this when it enters a segment.  `first_index` is the first index in the opening
 * header.
 */
extern void wal_supply_enter(WalSupply *supply, uint64_t sequence, uint64_t first_index,
							 char name[WAL_NAME_BYTES]);
/*
 * Prepares a slice of the next segment, or removes an old segment.  If `busy` is true, does only
 * what is urgent.  Returns RUSD_AGAIN if there was nothing to do.  If it returns RUSD_IO, *what and
 * *error say what has failed.
 */
extern Status wal_supply_step(WalSupply *supply, bool busy, const char **what, int *error);
/* Returns true if wal_supply_step() must be called again soon, even if nobody wakes walwriter. */
extern bool wal_supply_is_hungry(const WalSupply *supply);
/* Returns the sequence number of the oldest retained segment. */
extern uint64_t wal_supply_oldest(const WalSupply *supply);
/* Returns an index that bounds the live entries up to this segment; UINT64_MAX while it is current. */
extern uint64_t wal_supply_last_index(const WalSupply *supply, uint64_t sequence);
extern void wal_supply_name(const WalSupply *supply, uint64_t sequence, char name[WAL_NAME_BYTES]);

/* ---- corruption.c ---- */
typedef struct WalCorruption
{
	Shm *shm;
	FileOps *fs;
	WalSupply *supply;
	WalKeeper *keeper;
	uint64_t verify_at_ns; /* earliest time to verify another report */
	bool is_pending;       /* recovery would still need segments->corrupt */
	bool checkpoint_requested;
	uint64_t stop_at_ns;
	uint64_t check_files_ns; /* when wal_corruption_check_files() is due */
	char file[WAL_NAME_BYTES];
} WalCorruption;

extern void wal_corruption_check_files(WalCorruption *corruption, uint64_t current,
									   int current_file, uint64_t now_ns);

/* Withdraws a prepared segment that is corrupt or missing, so that it is prepared again. */
extern void wal_supply_verify_next(WalSupply *supply);

/* Asks the walwriter to verify the WAL at `position`, where a reader has failed. */
extern void wal_report_unreadable(Shm *shm, uint64_t position);
/* Runs in the walwriter.  Returns RUSD_DAMAGED if the member must restart. */
extern Status wal_corruption_step(WalCorruption *corruption, uint64_t now_ns);

/* The place of a position in the buffers.  Behind the last batch of a segment there is none: wal_batch_is_at() tells. */
static inline const WalBatchHeader *
wal_batch_in_buffers(const Shm *shm, uint64_t position)
{
	return (const WalBatchHeader *) (const void *) (shm->wal_buffers +
													position % shm->layout.wal_buffer_bytes);
}

static inline bool
wal_batch_is_at(const WalBatchHeader *batch, uint64_t position)
{
	return batch->magic == WAL_BATCH_MAGIC && batch->position == position;
}

static inline bool
wal_is_in_corrupt_segment(const Shm *shm, uint64_t position)
{
	uint64_t corrupt = atomic_load_explicit(&shm->segments->corrupt, memory_order_relaxed);

	return unlikely(corrupt != 0) &&
		   wal_segment_of(position, shm->layout.wal_segment_bytes) == corrupt;
}

#endif /* WAL_INT_H */

/*
 * positions.h
 *	  Positions in the log, in bytes; what has been applied and checkpointed; and the log segments
 *	  that are ready.
 *
 * Each writer has cache lines of its own.  Positions never go back within an incarnation.
 *
 * src/include/base/ipc/positions.h
 */
#ifndef IPC_POSITIONS_H
#define IPC_POSITIONS_H

#include "base/format/walformat.h"
#include "base/ipc/shmem.h"

/* Whether a starting member may campaign, as far as --archive-remote is concerned [archive-15]. */
typedef enum ArchiveHold
{
	ARCHIVE_HOLD_NONE,
	ARCHIVE_HOLD_CHECKING,  /* raft waits for ARCHIVE_HOLD_NS at most */
	ARCHIVE_HOLD_COMPARING, /* with a descendant: for ARCHIVE_COMPARE_NS more */
	ARCHIVE_HOLD_SUPERSEDED
} ArchiveHold;

#define ARCHIVE_HOLD_NS UINT64_C(8000000000)
#define ARCHIVE_COMPARE_NS UINT64_C(52000000000)

typedef struct ShmPositions
{
	/* The next four fields are written by raft. */
	cache_aligned _Atomic uint64_t appended; /* end of the log in the WAL buffers */
	/* The segment that raft appends to, or will append to next. */
	_Atomic uint64_t entered;
	/*
	 * The latest batch that makes earlier entries void.  0: there was none since the start.  This
	 * is stored before `appended` passes that batch.
	 */
	_Atomic uint64_t last_void;
	/* End of the latest batch with a new term or vote.  Stored before `appended` reaches it. */
	_Atomic uint64_t vote_end;
	/*
	 * raft writes `ceiling` and `floor`.  They are positions in the log, or 0 while this member
	 * does not lead.  The log is committed up to `ceiling` as soon as this member has flushed it
	 * that far.  `floor` is the end of the first entry of this term.
	 */
	cache_aligned _Atomic uint64_t bound_change_count;
	/* To be read by shm_bounds_read(), because both words belong together. */
	_Atomic uint64_t ceiling;
	_Atomic uint64_t floor;
	/* The commit position that raft knows.  Readers call positions_committed() instead. */
	cache_aligned _Atomic uint64_t committed_by_peers;
	/*
	 * raft writes this position when it has to wait for a flush.  The walwriter sets raft's latch
	 * when `flushed` reaches this position.  0: raft does not wait.
	 *
	 * raft stores this, and then reads `flushed` before it sleeps.  The walwriter stores `flushed`,
	 * and then reads this.  All these accesses must be sequentially consistent.  Otherwise raft
	 * could miss the flush.
	 */
	_Atomic uint64_t flush_wanted;
	/*
	 * Written by raft.  This is the first index that other members may need.  UINT64_MAX: there are
	 * no other members.  0: not known.
	 */
	_Atomic uint64_t log_needed;
	_Atomic uint64_t log_lacked; /* likewise, but only what a reachable member lacks */
	/* Written by raft, for wal/state: see shm_vote_floor_write(). */
	cache_aligned _Atomic uint64_t vote_floor_change_count;
	_Atomic uint64_t vote_floor_words[sizeof(VoteFloor) / sizeof(uint64_t)];
	/*
	 * Written by the archiver.  This is the first index that is not archived yet.  It is 1 at the
	 * start, and 0 if the log is not archived.
	 */
	cache_aligned _Atomic uint64_t archive_needed;
	_Atomic uint32_t archive_hold; /* ArchiveHold; likewise */
	_Atomic uint32_t
		archive_requests; /* each change asks the leader for a further part; likewise */
	/* The next three fields are written by the walwriter. */
	cache_aligned _Atomic uint64_t written;
	_Atomic uint64_t flushed;
	_Atomic uint64_t committed_by_flush;
	/* The next five fields are written by the applier. */
	/* End of the applied log.  The applier does not need the WAL buffers before this position. */
	cache_aligned _Atomic uint64_t applied_position;
	/*
	 * The applier does not need the WAL buffers up to this position, even if it has not applied
	 * that part of the log (wal_buffers_let_go).
	 */
	_Atomic uint64_t buffers_let_go;
	/*
	 * The dbSize that clients see, in pages.  It is the size of the largest root since the replay
	 * or the last defragmentation.
	 */
	_Atomic uint64_t size_pages;
	_Atomic uint64_t applied_index;
	/* LogBegin.position: entries of batches before it are void. */
	_Atomic uint64_t log_begin;
	/*
	 * Written by the applier.  Counts all pages that it has ever taken for the trees that it
	 * builds.  While the applier applies a long entry, this number shows that it makes progress.
	 */
	cache_aligned _Atomic uint64_t pages_taken;
	/* Written by the applier.  Counts the keys that it has put or deleted one by one, since the start. */
	_Atomic uint64_t keys_changed;
	/*
	 * Written by the applier.  This number is odd while the applier may have pointers into frames.
	 * It becomes odd before the applier reads or writes a page.
	 */
	_Atomic uint64_t applier_turn;
	/* Written by the applier.  1 while it hibernates [applier-10]. */
	_Atomic uint64_t applier_hibernates;
	/* Written by the applier.  The number of frames that have memory. */
	_Atomic uint64_t frames_filled;
	/* Written by the applier.  Warm frames that share a kernel page with a frame in use. */
	_Atomic uint64_t frames_stranded;
	/* Written by the applier.  Less frames_vacated, this is the number of frames that pages need. */
	_Atomic uint64_t frames_given;
	/* Written by the applier.  The most frames in use since applier/memory.c has reset this. */
	_Atomic uint64_t frames_peak;
	/*
	 * Written by the applier.  The number of pages that the next checkpoint will have to write, and
	 * the last one that was begun does not.
	 */
	_Atomic uint64_t pages_fresh;
	/*
	 * Written by the applier when replay_pages is complete: how many bits are set, and where they end.  After
	 * the replay the end is 0 again.
	 */
	_Atomic uint64_t replay_pages_count;
	_Atomic uint64_t replay_pages_end;
	/* Written by the pager, which makes it odd while it reads pages. */
	cache_aligned _Atomic uint64_t page_service;
	/* The remaining fields are written by the checkpointer. */
	/* Number of the root that the latest finished checkpoint has written. */
	cache_aligned _Atomic uint64_t durable_root;
	/* Applied index of that root.  Recovery does not need the log up to this index. */
	_Atomic uint64_t durable_index;
	/* Rises by one for each bit that the checkpointer has set in Shm.vacated_pages. */
	_Atomic uint64_t frames_vacated;
	/*
	 * How many pages the checkpointer has written since the start.  This shows that it makes
	 * progress.
	 */
	_Atomic uint64_t pages_written;
	/* How many pages a second the checkpointer can write.  0: nobody knows yet. */
	_Atomic uint64_t write_speed;
	/*
	 * The number of frames whose memory cannot be taken back, although the data file has their pages,
	 * because of readers.
	 */
	_Atomic uint64_t frames_held;
	/* The length of the data file. */
	_Atomic uint64_t file_bytes;
} ShmPositions;

/* The commit position: the larger of the two that raft and walwriter publish. */
static inline uint64_t
positions_committed(const ShmPositions *positions)
{
	uint64_t by_peers = atomic_load_explicit(&positions->committed_by_peers, memory_order_acquire);
	uint64_t by_flush = atomic_load_explicit(&positions->committed_by_flush, memory_order_acquire);

	return Max(by_peers, by_flush);
}

/* Log segments that are ready to be appended to.  Written by the walwriter, read by raft. */
#define WAL_READY_SEGMENTS 2048

typedef struct ShmWalSegments
{
	/* All segments with a sequence number below this are ready. */
	cache_aligned _Atomic uint64_t ready_end;
	/*
	 * The salt of segment s is in salt[s % WAL_READY_SEGMENTS], until the salt of a newer segment
	 * overwrites it.
	 */
	_Atomic uint32_t salt[WAL_READY_SEGMENTS];
	/*
	 * 1: the disk has no room for the next segment, and only proposals that free space are
	 * accepted.
	 */
	_Atomic uint32_t no_room;
	/* 1: besides the segments that are ready, there is a spare file that has its disk blocks. */
	_Atomic uint32_t has_spare;
	_Atomic uint64_t count;
	_Atomic uint64_t oldest; /* the sequence number of the oldest retained segment */
	/* The log may lack entries up to this index, because their segments were removed. */
	_Atomic uint64_t compacted;
	/* The newest segment that was found to be corrupt, or 0 (wal/corruption.c). */
	_Atomic uint64_t corrupt;
	/* New readers skip the WAL before this position, which never exceeds applied_position. */
	_Atomic uint64_t readable_from;
	/* The ready_end that a fragmented batch waits for.  Set by raft; reset if the disk is full. */
	cache_aligned _Atomic uint64_t wanted_end;
	/* A position that wal_report_corrupt() has stored and the walwriter has not taken yet, or 0. */
	_Atomic uint64_t confirmed_corrupt;
	/* The request of data_repair_begin(), and the walwriter's response (wal/repair.h). */
	_Atomic uint32_t data_repair_wanted;
	_Atomic uint32_t data_repair_counted;
} ShmWalSegments;

/* Only raft may call this. */
extern void shm_bounds_write(Shm *shm, uint64_t ceiling, uint64_t floor);
/* Returns false if raft is in the middle of a change. */
extern bool shm_bounds_read(const Shm *shm, uint64_t *ceiling, uint64_t *floor);
/* Only raft may call this.  The walwriter then makes the floor durable. */
extern void shm_vote_floor_write(Shm *shm, VoteFloor floor);
/* Returns false if raft has published none yet, or is in the middle of a change. */
extern bool shm_vote_floor_read(const Shm *shm, VoteFloor *floor);

#endif /* IPC_POSITIONS_H */

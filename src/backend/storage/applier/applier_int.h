/*
 * applier_int.h
 *	  Declarations that the files of applier/ share.
 *
 * src/backend/storage/applier/applier_int.h
 */
#ifndef APPLIER_INT_H
#define APPLIER_INT_H

#include "base/format/entry.h"
#include "base/ipc/interest.h"
#include "base/ipc/published.h"
#include "base/ipc/replyqueue.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "base/ipc/sweep.h"
#include "base/ipc/timelinefile.h"
#include "base/utils/tokenbucket.h"
#include "storage/applier/applier.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/store.h"
#include "storage/transfer/transfer.h"
#include "storage/wal/recovery.h"
#include "storage/wal/wal.h"

/*
 * The largest size of a batch.  Larger batches would delay their answers.  Smaller batches would
 * need more publications.
 */
#define BATCH_ENTRIES 512
#define BATCH_BYTES (4 * 1024 * 1024)

/* An answer that is sent when the batch is published. */
typedef struct Answer
{
	uint32_t slot;
	Reply reply;
} Answer;

/* An answer that has to wait until a compaction or a defragmentation is done. */
typedef struct Later
{
	uint32_t slot;
	bool dropped; /* its slot has died */
	/*
	 * The answer waits for the compaction at this revision, or for the defragmentation if this is
	 * INT64_MAX.
	 */
	int64_t compaction;
	Reply reply;
} Later;

typedef enum DefragmentState
{
	DEFRAGMENT_NONE,
	DEFRAGMENT_DEFERRED, /* like DEFRAGMENT_ERASE, but the response has been sent */
	DEFRAGMENT_ERASE,
	DEFRAGMENT_CHECKPOINT_BEFORE, /* makes dead pages free */
	DEFRAGMENT_MOVE,
	DEFRAGMENT_CHECKPOINT_AFTER /* makes it possible to cut the end of the data file */
} DefragmentState;

typedef enum InstallPhase
{
	INSTALL_NONE,
	INSTALL_DISK,    /* until the checkpointer has made the state durable */
	INSTALL_READERS, /* until nobody reads the old state */
	INSTALL_PAGER    /* until no frame is being loaded */
} InstallPhase;

/* For times.c. */
typedef struct RevisionTimes
{
	TimelineOwner file_owner;
	uint64_t file_epoch;
	uint64_t epochs;    /* how many this process has drawn */
	bool has_begun;     /* the replay is over, and the timeline matches the store */
	int64_t revision;   /* the newest one that is recorded */
	uint64_t opened_ms; /* of the newest span; 0: it must not grow */
	bool is_wide;       /* its bounds were SPAN_MS or more apart even then */
	uint64_t latest_ms; /* its upper bound, unless it is wide; saves a cache miss per batch */
	TokenBucket spans;
	/* The first entry of this batch that has changed the revision; 0: none. */
	uint64_t first_index;
	uint64_t first_position;
	bool has_copies; /* the batch has revisions of another cluster */
	/* For times_find_expired(). */
	uint64_t retention_ns; /* the period of --auto-compaction-retention, or 0 */
	uint64_t started_ns;   /* monotonic */
	uint64_t started_ms;   /* by the wall clock */
	uint64_t next_find_ns;
} RevisionTimes;

/* For deletes.c. */
#define BURSTS_MAX 32
/* This many connections can end while a delete of an earlier one is being committed. */
#define DEPARTED_MAX 64

/* The small deletes of one user from one host. */
typedef struct Burst
{
	uint64_t began_ns;
	uint64_t latest_ns; /* 0: unused */
	bool is_continued;  /* it follows a recorded part, so it is recorded whatever its size */
	uint32_t user_number;
	LargeDelete record;
} Burst;

typedef struct Departed
{
	uint32_t slot;
	uint32_t generation;
	ClientDetails client;
} Departed;

typedef struct DeleteLog
{
	uint32_t burst_count; /* later elements are unused */
	uint32_t departed_count;
	TokenBucket rate;
	LargeDelete held; /* the largest record that waits for the rate limit, or DELETE_NONE */
	Burst bursts[BURSTS_MAX];
	Departed departed[DEPARTED_MAX];
} DeleteLog;

/* The lowest BackendArea.held_revision that a compaction must wait for, as last seen. */
typedef struct OldestHold
{
	int64_t revision;
	int64_t compacted; /* at that time */
	uint32_t slot;     /* 0: no backend holds a compacted revision */
} OldestHold;

struct Applier
{
	Shm *shm;
	FileOps *fs;
	const ClockOps *clock;
	PageAccess access;
	int64_t quota;
	uint32_t version;          /* the level in the file RUSD_VERSION */
	uint64_t version_rewrites; /* the last ShmRepairs.rewrite_wanted that was served */
	bool version_is_late;      /* the disk was full when that file had to be written */
	Interests *interests;      /* finds the backends whose watches a changed key concerns */
	Store *store;
	WalReader *reader;
	uint64_t log_position; /* the end of the batch that holds the last applied entry */
	LogBegin log_begin;
	RaftConfiguration configuration; /* as of the applied index */
	/* Members have changed, and it is not known yet whether this member was removed. */
	bool removal_unknown;
	/*
	 * For memory.c.  When old readers hold too much memory, a new root is published.  `held_root`
	 * is the number of this root, and `held_since_ns` is the time of its publication.  `held_root`
	 * is 0 if readers do not hold too much memory.
	 */
	uint64_t held_root;
	uint64_t held_since_ns;
	/* ShmPositions.frames_peak of the previous period, and when the current one began. */
	uint64_t previous_peak;
	uint64_t peak_since_ns;
	bool told_many; /* the checkpointer was woken because many frames have memory */
	/* A warning was logged that other members archive the log, and this one does not. */
	bool warned_archive;
	uint32_t deaths_seen;
	uint64_t looked_ns; /* when the periodic work was last done */
	Sweep sweep;        /* finds waiters whose mark was lost */
	uint64_t worked_ns; /* when a step last found work */
	/* For room.c: an entry that was read and cannot be applied because there are too few frames. */
	WalRecord held;
	bool has_held;
	bool has_replayed;
	bool is_in_background; /* compacting or defragmenting, or failed while doing so */
	bool wal_is_unreadable;
	/* The compaction point when the log of before the start was applied, or 0 before that. */
	int64_t replay_compacted;
	/* No more frames can be taken back, so the entry is applied with the frames that are free. */
	bool forced;
	bool warned_short;
	OldestHold oldest_hold;
	/*
	 * The entry in `held` is tried again when this number of frames is free.  0 if no entry waits.
	 */
	uint64_t lacking;
	/* For install.c. */
	struct
	{
		InstallPhase phase;
		InstallOrder order;
		TransferIncoming *incoming;
		RootState root; /* the root that the checkpointer makes durable */
		uint64_t readers_since_ns;
	} install;
	/* For holders.c.  The state of the roots at two earlier times. */
	struct
	{
		uint64_t ns;
		uint64_t allowed; /* the value of oldest_allowed_root at that time */
	} past, recent;
	uint64_t holders_looked_ns;
	/*
	 * The value of ShmRequests.checkpoint_wanted after the applier's last request, or 0 if there
	 * was none.
	 */
	uint64_t checkpoint_asked;
	/*
	 * The number of the durable root when room_take_back() most recently freed pages because the
	 * disk was full.
	 */
	uint64_t given_back;
	DefragmentState defragment;
	uint32_t defragment_passes;
	uint32_t defragment_failures; /* the number of checkpoints that had no room */
	uint64_t defragment_end;      /* the value of pages_end when the pass began */
	uint64_t defragment_free;     /* the same of pages_free */
	uint64_t defragment_unsealed; /* ShmErasure.unsealed of the previous round, or 0 */
	void (*log_unerased)(void);   /* may be NULL */
	RevisionTimes times;
	DeleteLog deletes;
	uint64_t batch_began_ns;
	Answer answers[BATCH_ENTRIES];
	uint32_t answer_count;
	ReplyQueues replies;
	Later *later;
	uint32_t later_count;
	uint32_t later_capacity;
};

/*
 * In version.c.  Writes a new level of the store to the file RUSD_VERSION.  To be called before a
 * root that needs this level is published or becomes a checkpoint.  If the disk is full, returns
 * RUSD_OK, and the next call tries again.
 */
extern Status version_keep(Applier *applier);
/* Rewrites that file if the scrubber has found it to be corrupt. */
extern void version_repair(Applier *applier);

/* The following functions are in answers.c. */
extern void answer_add(Applier *applier, const EntryHeader *header, const ApplyResult *result,
					   uint64_t took_ns, uint64_t examined_bytes);
/* Sends the answers of the batch.  To be called after the batch is published. */
extern void answers_send(Applier *applier);
/*
 * Sends the answers that wait for compactions up to the revision `done`.  If `done` is INT64_MAX,
 * sends the answers that wait for the defragmentation.
 */
extern void later_send(Applier *applier, int64_t done);
/* Is there an answer that later_send() will send? */
extern bool later_waits(const Applier *applier);
/*
 * To be called when the defragmentation has failed.  Sets the status that later_send() will send.
 */
extern void later_fail(Applier *applier, Status status);
extern void later_add(Applier *applier, uint32_t slot, const Reply *reply, int64_t compaction);
/*
 * Wakes the processes that wait for an index that is applied by now.  If `sweeps` is set, also
 * checks some unmarked slots (sweep.h).
 */
extern void waiters_wake(Applier *applier, bool sweeps);
/* Forgets everything that is kept for slots that have died, and acknowledges their death. */
extern void slots_forget_dead(Applier *applier);
/* Does the request belong to a living backend of this incarnation? */
extern bool request_is_ours(const Applier *applier, const RequestId *id);

/* The following functions are in checkpoints.c. */
/* Asks for a checkpoint if that can free pages. */
extern void checkpoint_ask(Applier *applier);
/*
 * Asks for a new checkpoint even if a checkpoint is under way.  The checkpoint that is under way
 * may write an older root.
 */
extern void checkpoint_ask_another(Applier *applier);
extern bool checkpoint_is_done(const Applier *applier);
/* Has the checkpoint failed?  The checkpointer will try again. */
extern bool checkpoint_has_failed(const Applier *applier);
extern Status checkpointer_serve(Applier *applier, bool *did);
/*
 * Tells the checkpointer that shm->checkpoint_root now holds the root that it has requested.
 * `wanted` is the value of root_wanted that belongs to this request.
 */
extern void root_give(Applier *applier, uint64_t wanted);
/* Returns the hard state for a checkpoint with this root. */
extern HardState hard_state(const Applier *applier, const RootState *root);

/* In room.c.  Does a slice of a compaction, if enough frames are free. */
extern Status compaction_step(Applier *applier, uint64_t promised, bool *did);

/* The following functions are in room.c. */
/* Returns true if there are too few free frames for the waiting proposals or for the next entry. */
extern bool pages_are_short(const Applier *applier);
/*
 * Takes back pages if proposals were refused for lack of them, or if the disk is full.  Returns
 * whether the published counts have changed.
 */
extern bool room_take_back(Applier *applier);
/*
 * If the entry does not fit, puts it into applier->held, and the number of frames that it needs
 * into applier->lacking.
 */
extern Status room_for(Applier *applier, const WalRecord *record, bool *fits);
/* Ends the replay, if it is over (ShmRoot.is_replaying). */
extern void replay_look(Applier *applier);
/* Takes one step to free frames for the entry in applier->held. */
extern Status room_step(Applier *applier, bool *did);

/* The following functions are in memory.c. */
/* Do readers keep the checkpointer from taking back the memory of frames? */
extern bool memory_is_held(const Applier *applier);
/*
 * To be called in each turn.  If the frames use much memory, frees the memory of unused frames, and
 * ends old snapshots.  Returns true if it has freed some, and should soon be called again.
 */
extern bool memory_step(Applier *applier);
/* Is much of the replay left behind this index, and is there memory for it? */
extern bool replay_is_long(const Shm *shm, uint64_t applied_index);

/*
 * In warming.c.  To be called between two turns.  Starts the thread if it is of use, and tidies up when it has
 * ended.
 */
extern void warming_step(Shm *shm, uint64_t now);

/* The following functions are in defragment.c. */
extern void defragment_begin(Applier *applier, const EntryHeader *header);
/* Fails a running defragmentation with this status. */
extern void defragment_cancel(Applier *applier, Status status);
extern Status defragment_step(Applier *applier, uint64_t promised, bool *did);

/* The following functions are in install.c.  They install a received snapshot. */
extern Status install_step(Applier *applier, bool *did);
/* While this is true, nothing else may change the store. */
extern bool install_is_under_way(const Applier *applier);
/*
 * Returns true if the installation has waited for readers for longer than `patience_ns`.  In this
 * case every pin counts as overdue.
 */
extern bool install_waits_for_readers(const Applier *applier, uint64_t now, uint64_t patience_ns);

/* The following functions are in times.c. */
/* Reads the timeline's file.  Call it before the first step. */
extern void applier_load_times(Applier *applier);
/*
 * Call it before anything is applied that the WAL lacked at the start.  Keeps only those times from
 * the file that belong to the store's revisions.  Later calls do nothing.
 */
extern void times_begin(Applier *applier, uint64_t began_ns);
/* Records that the store's newest revisions happened at unknown times before `began_ns`. */
extern void times_skip(Applier *applier, uint64_t began_ns);
/* Updates Timeline.expired, if that is due. */
extern void times_find_expired(Applier *applier, uint64_t now_ns);
/* For an entry that has changed the revision. */
extern void times_note_entry(Applier *applier, const WalRecord *record);
/* Call it before the batch is published.  Its entries were committed by `began_ns`. */
extern void times_end_batch(Applier *applier, uint64_t began_ns);
/* Returns a monotonic time before which the entry was not committed, or 0 if none is known. */
extern uint64_t times_earliest_ns(const Applier *applier, uint64_t index, uint64_t position);
/* Converts a monotonic time. */
extern uint64_t times_wall_ms(const Applier *applier, uint64_t then_ns);

/* The following functions are in deletes.c. */
/* For an entry that has just changed the revision, in a batch that began at `began_ns`. */
extern void deletes_note_entry(Applier *applier, const WalRecord *entry, const EntryHeader *header,
							   uint64_t began_ns, uint64_t now_ns);
/* Remembers the client of a dead slot, whose requests may still be committed. */
extern void deletes_forget_slot(Applier *applier, uint32_t slot);
/* Records bursts that have ended and what the rate limit has delayed, or all if `is_final`. */
extern void deletes_flush(Applier *applier, uint64_t now_ns, bool is_final);

/* In holders.c.  Finds backends that hold pages which others need. */
extern void holders_step(Applier *applier, uint64_t now);

#endif /* APPLIER_INT_H */

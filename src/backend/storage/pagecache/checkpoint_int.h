/*
 * checkpoint_int.h
 *	  The checkpointer's state, and what the files that work on it share.
 *
 * checkpoint.c    one checkpoint, from its beginning to the control record
 * pace.c          when a checkpoint is due, and how fast its pages are written
 * newpages.c      writes the new pages of a root into the data file
 * blocks.c        gives the data file room before it is needed
 * release.c       lets pages that are in the file leave their frames
 * scrub.c         verifies the last checkpoint on disk, and erases free pages
 * generation.c    puts the file of a received snapshot in the place of the data file
 *
 * src/backend/storage/pagecache/checkpoint_int.h
 */
#ifndef CHECKPOINT_INT_H
#define CHECKPOINT_INT_H

#include "base/ipc/root.h"
#include "pagecache_int.h"
#include "storage/pagecache/checkpoint.h"

#define RUN_PAGES 16 /* one write of at most 128 KiB */
#define RUN_BYTES (RUN_PAGES * PAGE_BYTES)
/* If the disk had no room for a checkpoint, the next attempt comes after this time. */
#define RETRY_NS UINT64_C(1000000000)
/*
 * After the first failure, the next attempt comes after this shorter time.  It is long enough for
 * the walwriter to remove segments that it can spare.
 */
#define RETRY_SOON_NS UINT64_C(100000000)

typedef enum CheckpointPhase
{
	PHASE_IDLE,
	PHASE_ROOT,  /* waits for the root that the applier was asked for */
	PHASE_COUNT, /* counts the pages to write */
	PHASE_WRITE,
	PHASE_SYNC, /* the map and the data file */
	/*
	 * Replaces COUNT, WRITE and SYNC if the root was received from another member.  Writes the map,
	 * and renames the received file.
	 */
	PHASE_INCOMING,
	PHASE_FLUSH,   /* waits until the log is flushed far enough */
	PHASE_CONTROL, /* writes the control record, then publishes the new checkpoint */
} CheckpointPhase;

/* A pin that some process had when the pages of a window became LEAVING. */
typedef struct Holder
{
	uint32_t slot;
	uint32_t pin; /* index in snapshot_pins */
	uint64_t root;
} Holder;

/* The state of release.c, which lets pages leave their frames. */
typedef struct Release
{
	/*
	 * The fields from here on are about the window: the pages from `begin` to `end` - 1.  `leaving`
	 * is the number of them that are PAGE_LEAVING.
	 */
	uint64_t begin;
	uint64_t end;
	uint64_t leaving;
	uint64_t since_ns;     /* when they became LEAVING */
	uint64_t newest;       /* the highest number that a root had at that time */
	uint64_t applier_turn; /* the value of ShmPositions.applier_turn at that time */
	Holder *holders;       /* the pins that may still need them */
	uint32_t holder_count;
	uint32_t holder_capacity;
	Holder slowest; /* the holder that keeps most pages */
	Holder slow;    /* a reader that did not release its pin in time */
	/*
	 * Pages that were LEAVING, but have stayed in their frames, lie before `stayed_end`, and none is younger than
	 * `stayed_birth`.  A reader may still have got them from the file.
	 */
	uint64_t stayed_end;
	uint64_t stayed_birth;
	/* The fields from here on are about the round, which goes through all windows. */
	uint64_t freed;    /* pages and halves that have left in this round */
	bool nothing_left; /* the last round has found no page that may leave */
	uint64_t received; /* rises when the disk has received more pages */
	uint64_t begun_at; /* the value of `received` when this round began */
	uint64_t round_at; /* the same of the last round */
	uint64_t written;  /* ShmPositions.pages_written when this round began */
	uint64_t round_ns; /* when the last round ended */
	uint64_t taken;    /* CheckpointRoot.pages_taken of the last root that was handed over */
	uint64_t held;     /* frames that readers keep, as far as this round has seen */
	bool was_full;     /* frames_are_full() was true */
} Release;

/* How far the applier was when it handed over a root. */
typedef struct Applied
{
	uint64_t position; /* in the log */
	uint64_t index;
	uint64_t keys_changed;
} Applied;

/* The state of pace.c. */
typedef struct DiskPace
{
	/* Pages that were written, and the time that it took.  Both are halved from time to time. */
	uint64_t written;
	uint64_t written_ns;
} DiskPace;

struct Checkpointer
{
	Shm *shm;
	FileOps *fs;
	const ClockOps *clock;
	int file; /* the data file of record.generation */
	/*
	 * The file of a received snapshot, while it is being installed as the new data file.  At other
	 * times this is -1.
	 */
	int incoming_file;
	uint64_t interval_ns;
	uint64_t log_bytes;

	CheckpointPhase phase;
	/* The newest durable record.  The next one is made from it. */
	ControlRecord record;
	uint64_t begun_ns;       /* when the last checkpoint began */
	uint64_t retry_ns;       /* after a lack of room, no checkpoint begins before this time */
	Applied durable_applied; /* of the last checkpoint's root */
	uint32_t failures;       /* how often in a row the disk had no room */
	/*
	 * The file must have blocks for the pages in use, and for this number of further pages.  0 if
	 * no blocks are allocated in advance.
	 */
	uint64_t reserve;
	uint64_t grown; /* the number of pages for which the file has blocks */
	/* After a lack of room, the file does not grow before this time. */
	uint64_t grow_at_ns;
	/* ShmPositions.pages_taken when blocks_keep() last looked, and since when it has that value. */
	uint64_t quiet_taken;
	uint64_t quiet_ns;
	/* The end of the pages that the newest durable checkpoint uses, or somewhat more. */
	uint64_t durable_end;
	/* The pages that the newest durable checkpoint uses: a bit for each, as in checkpoint_bitmap. */
	uint64_t *durable_bitmap;
	uint64_t durable_bits;
	/* The files of this generation are removed when nobody reads their pages any more. */
	uint64_t old_generation;
	bool has_old;
	uint64_t check_file_ns;                         /* when checkpointer_check_file() is due */
	uint64_t erase_request, erase_root, erase_next; /* ShmErasure.wanted; the durable root then */

	/* The fields from here on are about the checkpoint that is under way. */
	uint64_t wanted; /* the value of checkpoint_wanted when it began */
	RootState root;
	Applied root_applied;
	uint64_t bits;
	uint64_t next;     /* the next page to look at */
	uint64_t used_end; /* the last page in use that was seen so far, + 1 */
	uint64_t to_write; /* number of pages */
	uint64_t written;
	uint64_t unsynced; /* pages written since the last sync */
	/* The disk has received all pages of this checkpoint before this offset: they may leave the memory. */
	uint64_t received_end;
	/* Bytes written since the last wait for the disk, and the offset of the first one. */
	uint64_t sent;
	uint64_t sent_begin;
	uint64_t portion; /* the next wait comes when `sent` has reached this */
	ControlRecord new_record;
	uint8_t *run;       /* room for RUN_BYTES of copies of pages, with their checksums */
	uint64_t run_begin; /* the offset of the first one */
	uint32_t run_count;
	uint32_t run_bytes;

	Release release;
	DiskPace pace;
};

/* ---- blocks.c: to be called only between checkpoints [pagecache-9] ---- */
extern Status blocks_keep(Checkpointer *checkpointer);
extern bool blocks_are_short(const Checkpointer *checkpointer);
/*
 * Cuts off the end of the data file.  Keeps the pages of the newest checkpoint, and those of older
 * roots that still have readers, because the pager may not have loaded them yet.
 */
extern Status blocks_cut(Checkpointer *checkpointer);
/*
 * The disk got full, and the checkpoint was given up.  Cuts off what it has written behind the last
 * one, as far as the memory still has it.  The next checkpoint may need less, and in other places:
 * what was deleted since keeps its pages until there is one.
 */
extern Status blocks_give_back(Checkpointer *checkpointer);

/* ---- pace.c ---- */
extern bool pace_is_due(const Checkpointer *checkpointer, uint64_t now);
/* Returns how many bytes the disk gets at once. */
extern uint64_t pace_batch_bytes(const Checkpointer *checkpointer);
/* Notes that writing so many pages took so long, and tells others how fast it goes. */
extern void pace_record_write(Checkpointer *checkpointer, uint64_t pages, uint64_t took_ns);

/* ---- newpages.c: one step each of the phases COUNT, WRITE and SYNC ---- */
extern Status newpages_count(Checkpointer *checkpointer);
extern Status newpages_write(Checkpointer *checkpointer);
extern Status newpages_sync(Checkpointer *checkpointer);

/* ---- scrub.c: RUSD_AGAIN if it is idle or waits, and RUSD_IO after a failed sync ---- */
extern Status scrub_erase_step(Checkpointer *checkpointer);

/* ---- release.c ---- */
/* Sets the number of the page, or those of its halves if it is split, and returns their count. */
extern uint32_t release_parts(const Checkpointer *checkpointer, uint64_t page, uint64_t numbers[2]);
/* Notes that the disk has received the pages of this checkpoint before this offset of the file. */
extern void release_received(Checkpointer *checkpointer, uint64_t end);
/* Do many frames have pages that can leave only after another checkpoint? */
extern bool release_needs_checkpoint(const Checkpointer *checkpointer);
/* Does the next step.  Returns false if there is nothing to do, or if it waits for readers. */
extern bool release_step(Checkpointer *checkpointer);
/*
 * Makes all LEAVING pages RESIDENT again.  To be called before a checkpoint ends: before its control
 * record is written, and when it is given up.  After that the applier may reuse pages, and a reused
 * page must not be LEAVING.  Returns how many frames they have.
 */
extern uint64_t release_end_window(Checkpointer *checkpointer);

/* ---- generation.c ---- */
/* Has the applier received a snapshot that must be installed? */
extern bool generation_is_wanted(const Checkpointer *checkpointer);
/* Makes the received file the next data file, and writes its map (PHASE_INCOMING). */
extern Status generation_take(Checkpointer *checkpointer);
/* To be called when the control record on disk names the new generation. */
extern void generation_change(Checkpointer *checkpointer);
/*
 * Removes the files of the previous generation when the applier has said that nobody reads them any
 * more.
 */
extern Status generation_remove_old(Checkpointer *checkpointer);

#endif /* CHECKPOINT_INT_H */

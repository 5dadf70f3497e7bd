/*
 * checkpoint.h
 *	  The control record, which recovery begins with, and the checkpointer, which writes it.
 *
 * A checkpoint takes these steps:
 *
 * 1. It writes the new pages of one root: those born after the root of the previous checkpoint.  It
 *    uses only places that the previous checkpoint does not need.
 * 2. It writes a map of the pages in use.  Of the two map files it takes the one that the previous
 *    checkpoint does not need.  Then it syncs the data file and the map file.
 * 3. It waits until the log is flushed up to the last entry that the root has applied.
 * 4. It writes the control record over the older of its two copies, and syncs it.
 * 5. It advances durable_root and durable_index, and cuts the end of the data file.
 *
 * src/include/storage/pagecache/checkpoint.h
 */
#ifndef PAGECACHE_CHECKPOINT_H
#define PAGECACHE_CHECKPOINT_H

#include "base/format/walformat.h"
#include "base/ipc/root.h"
#include "base/port/clock.h"
#include "base/port/fs.h"
#include "storage/pagecache/page.h"

#define CONTROL_FILE "control"
#define FORCE_FILE "force-new-cluster"    /* replication/membership/force.h */
#define FORCE_FLAG_FILE "force-flag-used" /* the previous start had --force-new-cluster */
#define BOOTSTRAP_FILE "bootstrap"        /* the order of "rusdctl bootstrap": startup/signs.h */
#define SIGN_FILE "earlier-cluster"       /* an empty member has seen one: startup/signs.h */
#define ORIGINAL_FILE "original"          /* names the control file: peer/original.c */
#define DAMAGED_FILE "damaged"            /* a link to a data file that differs: compare/README */
#define CORRUPT_FILE "corrupt-pages"      /* pagecache/corrupt.c */
#define SCRUB_FILE "scrub"                /* checkpointer/scrubber.c */
#define ERASE_FILE "erasing"              /* applier/defragment.c */
#define CONTROL_MAGIC 0x4c525443          /* "CTRL" */
#define CONTROL_VERSION 2
#define CONTROL_COPY_BYTES 4096 /* the file has two copies, at 0 and at 4096 */

typedef struct ControlRecord
{
	uint32_t crc; /* checksum of the rest of the record */
	uint32_t magic;
	uint32_t version;
	uint32_t page_bytes;
	uint64_t sequence; /* the newer copy has the higher number */
	uint64_t cluster_id;
	uint64_t member_id;
	HardState hard_state;
	RaftConfiguration configuration;
	RootState root;    /* includes index and term of the last applied entry */
	uint32_t map_file; /* 0 or 1: the map file that says which pages are in use */
	uint32_t map_crc;  /* checksum of that whole map file, header included */
	/* How many pages the map file covers.  0: no page is in use, and that file may be missing. */
	uint64_t map_bits;
	/*
	 * The generation of the data file and the map files.  Each installed snapshot raises it by one.
	 */
	uint64_t generation;
	LogBegin log_begin;
} ControlRecord;

StaticAssert(sizeof(ControlRecord) <= CONTROL_COPY_BYTES, "a control record is one copy");
StaticAssert(sizeof(ControlRecord) == 1288, "disk format");
StaticAssert(offsetof(ControlRecord, root) == 1112, "disk format");
StaticAssert(offsetof(ControlRecord, map_file) == 1240, "disk format");
StaticAssert(offsetof(ControlRecord, generation) == 1256, "disk format");

/* Returns RUSD_NOT_FOUND if there is no file, and RUSD_DAMAGED if neither copy is valid. */
extern Status control_read(FileOps *fs, ControlRecord *record);
/*
 * Like control_read(), but also makes the record durable.  A process that was killed may have
 * written the record without a sync.  A power failure would then bring back the older copy.  So
 * call this before the node reuses anything that the older copy refers to.
 */
extern Status control_recover(FileOps *fs, ControlRecord *record);
/* Like control_read(), but describes the empty placeholder if this member has no store. */
extern Status control_read_current(const Shm *shm, FileOps *fs, ControlRecord *record);
/* False also before the second record is written. */
extern bool control_copies_are_valid(FileOps *fs);
/* Fills in the checksum and the next sequence number, replaces the older copy, and syncs it. */
extern Status control_write(FileOps *fs, ControlRecord *record);

/* ---- version.c: the file RUSD_VERSION, which an older program reads before anything else ---- */
#define VERSION_FILE_NAME "RUSD_VERSION"
/* Returns RUSD_NOT_FOUND if there is no file, and RUSD_INVALID if it does not hold a number. */
extern Status version_file_read(FileOps *fs, uint32_t *version);
/* After a crash the file has either the new contents or the old ones. */
extern Status version_file_write(FileOps *fs, uint32_t version);
/*
 * All that a node stores lies in this folder of its data directory, as with etcd.  Versions until
 * main aea5702 stored it in the directory itself.  Such directories stay as they are.
 */
#define MEMBER_FOLDER "member"

/* ---- files.c: the names of the data file and of both map files contain a generation ---- */
#define DATA_NAME_BYTES 40
extern void data_file_name(char name[DATA_NAME_BYTES], uint64_t generation);
extern void map_file_name(char name[DATA_NAME_BYTES], uint64_t generation, uint32_t which);
/* Is this a name that one of these two makes?  No other file is ever removed. */
extern bool data_file_parse(const char *name, uint64_t *generation);
/* Sets *generation to the highest one that has a file, or to 0. */
extern Status data_files_find_newest(FileOps *fs, uint64_t *generation);
extern Status data_files_remove_others(FileOps *fs, uint64_t generation);

/*
 * The folder for a received snapshot, and the file with its pages (transfer/transfer.h).  The pages
 * have the same places as in a data file.
 */
#define INCOMING_FOLDER "incoming"
#define INCOMING_DATA_NAME "incoming/data"

/*
 * The applier fills in all other fields before it sets root_given.
 *
 * If `generation` is the same as in the latest checkpoint, the frames hold all pages that are newer
 * than that checkpoint.  If `generation` is higher by one, the root is that of a received snapshot.
 * In that case all its pages are durable in INCOMING_DATA_NAME, and that file becomes the data
 * file.
 */
typedef struct CheckpointRoot
{
	/* A copy of ShmRequests.root_wanted: the request that this root answers. */
	cache_aligned _Atomic uint64_t root_given;
	RootState root;
	uint64_t log_position; /* the checkpoint waits until the log is flushed up to this position */
	HardState hard_state;
	RaftConfiguration configuration;
	uint64_t bitmap_bits;  /* how many pages shm->checkpoint_bitmap is for */
	uint64_t pages_taken;  /* ShmPositions.pages_taken when the root was published */
	uint64_t keys_changed; /* and ShmPositions.keys_changed */
	uint64_t generation;
	LogBegin log_begin;
} CheckpointRoot;

StaticAssert(sizeof(CheckpointRoot) <= SHM_CHECKPOINT_ROOT_BYTES,
			 "a CheckpointRoot fits into its region of shared memory");

/*
 * The head of a map file.  Words of 64 bits follow: page n is bit n % 64 of word n / 64.  If any page is
 * split, there are also the words for halves (space.h), and the version tells that.
 */
#define MAP_MAGIC 0x50414d52 /* "RMAP" */
#define MAP_VERSION 1
#define MAP_VERSION_HALVES 2
typedef struct MapHeader
{
	uint32_t magic;
	uint32_t version;
	uint64_t root; /* number of the root that the checkpoint wrote */
	uint64_t bits;
} MapHeader;

StaticAssert(sizeof(MapHeader) == 24, "disk format");

typedef struct Checkpointer Checkpointer;

/*
 * A checkpoint is due after so many entries, however short they are.  The time of a replay follows their
 * number more than their length, because each of them has to find its leaf.
 */
#define CHECKPOINT_ENTRIES 320000
/* Or after so many changes of keys.  A transaction makes many, and so does the end of a lease. */
#define CHECKPOINT_CHANGES (2 * CHECKPOINT_ENTRIES)

/* Publishes durable_root and durable_index from the control record, which must exist. */
extern Status checkpointer_create(Shm *shm, FileOps *fs, const ClockOps *clock,
								  uint64_t interval_ns, uint64_t log_bytes, Checkpointer **result);
/*
 * Raises CONDITION_DATA_CORRUPT if the data file has been deleted, replaced or truncated, which
 * writes through the open descriptor do not reveal.  Checks at most once a second.
 */
extern void checkpointer_check_file(Checkpointer *checkpointer);
/* From now on a checkpoint is due after so many bytes of log. */
extern void checkpointer_limit_log(Checkpointer *checkpointer, uint64_t log_bytes);
/*
 * Allocates disk blocks for all pages in use and `pages` more, so that no checkpoint fails on a
 * full disk.  If there is too little room for them, sets ShmRequests.data_limit.
 */
extern void checkpointer_reserve(Checkpointer *checkpointer, uint64_t pages);
/*
 * Returns how many pages a data file of this size can have for the next checkpoint, whatever the log takes of
 * the disk meanwhile.  Returns 0 if the free room is not known.
 */
extern uint64_t blocks_within_reach(const Shm *shm, FileOps *fs, int64_t file_bytes);
/*
 * Writes fewer than 100 pages.  Returns RUSD_AGAIN if there is nothing to do, or if the checkpoint
 * waits for the applier or the log.  After RUSD_NO_ROOM the previous checkpoint stays valid, and a
 * later step tries again.  After RUSD_IO the node must stop.
 */
extern Status checkpointer_step(Checkpointer *checkpointer);
/*
 * Returns true if nobody waits for the checkpoint, and if it has already written more pages than
 * necessary to finish in time.  The caller should then make a pause, because writing without pauses
 * slows down every sync of the log.
 */
extern bool checkpointer_may_sleep(const Checkpointer *checkpointer);
/*
 * Returns true if readers still hold frames.  They wake nobody when they are done, so the caller
 * must call checkpointer_step() again soon.
 */
extern bool checkpointer_waits_for_readers(const Checkpointer *checkpointer);
/* No checkpoint is running or waiting for a retry. */
extern bool checkpointer_is_idle(const Checkpointer *checkpointer);
/*
 * Returns how many pages the present checkpoint has already written.  Sets *all to the number of
 * pages that it must write in total, or to 0 if no checkpoint is writing pages now.
 */
extern uint64_t checkpointer_written(const Checkpointer *checkpointer, uint64_t *all);
/* While it writes pages: those before this one have been copied from their frames. */
extern uint64_t checkpointer_next_page(const Checkpointer *checkpointer);
extern void checkpointer_destroy(Checkpointer *checkpointer);

/* Reads the map of *bits pages.  The caller must free *bitmap, which is NULL if *bits is 0. */
extern Status checkpoint_read_used(FileOps *fs, const ControlRecord *record, uint64_t **bitmap,
								   uint64_t *bits);
/* Publishes the corruption that was known before this start.  Startup process only. */
extern void corrupt_pages_recover(Shm *shm, FileOps *fs);
/* Makes the pages of the checkpoint readable before the applier runs.  Startup process only. */
extern Status checkpoint_mark_stored(Shm *shm, FileOps *fs);
/* PageAccess.wait where no pager process runs.  access->arg is a Pager. */
extern Status pager_wait_inline(PageAccess *access);
/* Does checkpoint_mark_stored(), for such an access.  Even after a failure, destroy access->arg. */
extern Status pager_open_checkpoint(Shm *shm, FileOps *fs, PageIsSane is_sane, PageAccess *access);

#endif /* PAGECACHE_CHECKPOINT_H */

/*
 * pagecache_int.h
 *	  What the files of pagecache/ share.
 *
 * src/backend/storage/pagecache/pagecache_int.h
 */
#ifndef PAGECACHE_INT_H
#define PAGECACHE_INT_H

#include "storage/pagecache/checkpoint.h"
#include "storage/pagecache/page.h"
#include "storage/pagecache/space.h"

/* ---- bitmap.c: a set of page numbers whose lowest member is found in a few steps ---- */
#define BITMAP_LEVELS 6 /* 64^6 pages are more than any store has */

/*
 * Bit n of level 0 is set if n is a member.  Bit n of level k + 1 is set if word n of level k is
 * not 0.
 */
typedef struct Bitmap
{
	uint64_t *levels[BITMAP_LEVELS];
	int level_count;
	uint64_t size;
	uint64_t members;
} Bitmap;

extern Status bitmap_create(Bitmap *bitmap, uint64_t size);
extern void bitmap_destroy(Bitmap *bitmap);
extern void bitmap_add(Bitmap *bitmap, uint64_t member);
extern void bitmap_remove(Bitmap *bitmap, uint64_t member);
/* Returns the lowest member, or PAGE_NONE if the set is empty. */
extern uint64_t bitmap_lowest(const Bitmap *bitmap);

static inline bool
bitmap_has(const Bitmap *bitmap, uint64_t member)
{
	return (bitmap->levels[0][member / 64] >> (member % 64) & 1) != 0;
}

/* Numbers that lie near each other: the bits of one word of a set. */
typedef struct Neighbours
{
	uint64_t word;
	uint64_t bits;
} Neighbours;

/* Takes the lowest member out of the set, and all others of its word.  The set must not be empty. */
extern Neighbours bitmap_take_neighbours(Bitmap *bitmap);

/* Takes out the lowest one. */
static inline uint64_t
neighbours_take(Neighbours *neighbours)
{
	uint64_t bits = neighbours->bits;

	Assert(bits != 0);
	neighbours->bits &= bits - 1;
	return neighbours->word * 64 + (uint64_t) __builtin_ctzll(bits);
}

/* ---- frames.c: which frame a page has.  Both halves of a page share one. ---- */
typedef struct FramePool
{
	Shm *shm;
	/* A frame below `end` has a page, or is in one of these three.  All others are cold. */
	Bitmap warm;
	Bitmap cold;
	Neighbours held; /* for pages that are to lie together */
	uint64_t end;
	uint64_t in_use;
	uint64_t filled;       /* ShmPositions.frames_filled */
	uint64_t stranded;     /* ShmPositions.frames_stranded */
	uint64_t collected;    /* bits that were taken out of Shm.vacated_pages */
	uint64_t vacated_word; /* where pool_collect() goes on */
	uint64_t pages_end;    /* no page from here on has a frame, or a bit in Shm.vacated_pages */
	uint64_t hand;         /* where pool_shrink() goes on */
} FramePool;

/* Takes over the frames as they are: after a received state was installed, they still have memory. */
extern Status pool_create(FramePool *pool, Shm *shm, uint64_t pages_end);
extern void pool_destroy(FramePool *pool);
/* Gives the page a frame, unless it has one.  `together` is as in space_allocate_together(). */
extern void pool_allocate_frame(FramePool *pool, uint64_t page, bool together);
/* Takes back the frame of the page, unless its state, or that of a half, says that it is needed. */
extern void pool_reclaim_frame(FramePool *pool, uint64_t page);
/* Does that for the pages that the checkpointer has named. */
extern void pool_collect(FramePool *pool);
/* See space_give_back(). */
extern bool pool_shrink(FramePool *pool);
/* For the checkpointer, after it has made the page, or one of its halves, PAGE_STORED. */
extern void frame_vacate(Shm *shm, uint64_t page);

/* ---- pinset.c: the roots that a process may be reading ---- */
typedef struct PinSet
{
	uint64_t *roots; /* ascending, no duplicates */
	uint32_t count;
	uint32_t capacity;
	/* How many slots were in use.  The more there are, the longer it takes to read all pins. */
	uint32_t slots_seen;
} PinSet;

extern Status pinset_create(PinSet *set, const Shm *shm);
extern void pinset_destroy(PinSet *set);
/* Reads the pins of all slots.  The caller must have executed a memory fence before. */
extern void pinset_read(PinSet *set, const Shm *shm);
extern void pinset_add(PinSet *set, uint64_t root);
/* Sorts the roots.  Call it before pinset_holder() and pinset_has(). */
extern void pinset_sort(PinSet *set);
/*
 * Returns the highest pinned root below `death`, or 0 if there is none.  Root 0 is never in the
 * set, because it has no pages.
 */
extern uint64_t pinset_holder(const PinSet *set, uint64_t death);
extern bool pinset_has(const PinSet *set, uint64_t root);

/* ---- copies.c ---- */
/*
 * Gets a verified copy of a page that is in the data file.  `is_sane` is for a page that the pager has
 * not validated.  A defect then returns RUSD_AGAIN, and is left to the pager.
 */
extern Status page_copy(PageAccess *access, uint32_t set, uint64_t number, uint64_t birth,
						PageIsSane is_sane, const PageHeader **page);

/* ---- corrupt.c ---- */
#define DEFECT_STALE "stale page: a write was lost"
/* No page has this birth.  It marks the report of page_report_value(), which names no page. */
#define REPORT_OF_VALUE UINT64_MAX

typedef struct PageReport
{
	uint64_t number;
	uint64_t birth; /* that the reader expected, or REPORT_OF_VALUE */
	uint64_t seal;
} PageReport;

/* Asks the pager to confirm, and returns RUSD_DAMAGED.  `defect` is NULL if it is already logged. */
extern Status corrupt_report(PageAccess *access, uint64_t number, uint64_t birth,
							 const char *defect);
/* Both return false unless there is a valid report about the current use of a page. */
extern bool corrupt_report_read(const Shm *shm, uint32_t slot, PageReport *report);
extern bool corrupt_report_holds(const Shm *shm, const PageReport *report);

typedef struct CorruptPage
{
	uint64_t generation;
	uint64_t number;
	uint64_t stale_birth; /* if the page is intact but stale, the birth in its header; else 0 */
} CorruptPage;

StaticAssert(sizeof(CorruptPage) == 24, "disk format");

/* A page that does not fit is listed later, when there is space and a reader reports it again. */
typedef struct CorruptList
{
	CorruptPage pages[128];
	uint32_t count;
	bool has_changed; /* since it was published */
} CorruptList;

extern void corrupt_list_load(CorruptList *list, Shm *shm, FileOps *fs);
extern void corrupt_list_add(CorruptList *list, CorruptPage page);
/* Moves the last page to `index`. */
extern void corrupt_list_remove(CorruptList *list, uint32_t index);
/* Saves the list, then raises or clears CONDITION_DATA_CORRUPT. */
extern void corrupt_list_publish(CorruptList *list, Shm *shm, FileOps *fs);

/* ---- control.c, map.c, files.c ---- */
#define CONTROL_NEW_FILE CONTROL_FILE ".new"

/* Is `record` the newest one in the file, and is the other copy valid too? */
extern bool control_matches(FileOps *fs, const ControlRecord *record);
/* Writes a record that is already sealed over both copies, and creates the file if it is missing. */
extern Status control_rewrite(FileOps *fs, const ControlRecord *record);
/* Reads and verifies the map of a record.  Without a bitmap, it checks only header and length. */
extern Status map_read(FileOps *fs, const ControlRecord *record, uint64_t *bitmap);
/* Writes and syncs one of the two map files. */
extern Status map_write(FileOps *fs, uint64_t generation, uint32_t which, uint64_t root,
						const uint64_t *bitmap, uint64_t bits, uint32_t *crc);
/* Opens a file, or makes it.  Its name is durable afterwards.  Returns -errno if that fails. */
extern int file_create(FileOps *fs, const char *name);
/* Makes both map files long enough for this many pages.  Returns 0 or -errno. */
extern int64_t map_reserve(FileOps *fs, uint64_t generation, uint64_t bits);
/* Removes the files of this generation, which must not be the one in use.  Returns 0 or -errno. */
extern int data_files_remove(FileOps *fs, uint64_t generation);

#endif /* PAGECACHE_INT_H */

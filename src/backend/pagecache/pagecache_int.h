/*
 * pagecache_int.h
 *	  What the files of pagecache/ share.
 *
 * src/backend/pagecache/pagecache_int.h
 */
#ifndef PAGECACHE_INT_H
#define PAGECACHE_INT_H

#include "pagecache/checkpoint.h"
#include "pagecache/page.h"
#include "pagecache/space.h"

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

/* ---- pinset.c: the roots that a process may be reading ---- */
typedef struct PinSet
{
	uint64_t *roots; /* ascending, no duplicates */
	uint32_t count;
	uint32_t capacity;
	/* How many slots were in use.  The more there are, the longer it takes to read all pins. */
	uint32_t slots_seen;
	/* The lowest root that has a result pin.  Pages that died after this root may not be reused. */
	uint64_t results_floor;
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

/* ---- dead.c: pages that only older roots reach ---- */
typedef struct DeadPage
{
	uint64_t page; /* its number, or that of a half */
	uint64_t birth;
	uint64_t death;
} DeadPage;

typedef struct DeadList
{
	DeadPage *pages;
	uint64_t first; /* index of the first page that is still to be handled */
	uint64_t count;
	uint64_t capacity;
} DeadList;

typedef struct DeadBucket DeadBucket;

/* In an empty one, all but `shm` is zero. */
typedef struct DeadPages
{
	const Shm *shm;
	uint64_t count;
	DeadList queue;      /* in the order of their deaths */
	DeadBucket *buckets; /* in ascending order of root */
	uint32_t bucket_count;
	uint32_t bucket_capacity;
} DeadPages;

/* Returns false if the page has to stay dead for now. */
typedef bool (*MakeFree)(PageSpace *space, uint64_t number);

extern void dead_add(DeadPages *dead, DeadPage page);
/* Calls make_free() for each page that no reader can see.  `root` is the one being built. */
extern void dead_settle(DeadPages *dead, const PinSet *pins, uint64_t root, MakeFree make_free,
						PageSpace *space);
extern void dead_destroy(DeadPages *dead);

/* ---- map.c, files.c ---- */
#define CONTROL_NEW_FILE CONTROL_FILE ".new"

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

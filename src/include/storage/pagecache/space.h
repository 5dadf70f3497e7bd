/*
 * space.h
 *	  Allocates and frees pages, and decides when a dead page may be reused.
 *
 * Applier only.  Let b be the root in which a page was born, and d the first root that does not
 * reach it any more.  So the roots from b to d - 1 need the page.  It is reused when none of them
 * is pinned by a reader or belongs to a checkpoint.  A slow reader, or a long checkpoint, thus
 * holds only the pages that it can see, and not everything that died since it began.
 *
 * src/include/storage/pagecache/space.h
 */
#ifndef PAGECACHE_SPACE_H
#define PAGECACHE_SPACE_H

#include "storage/pagecache/page.h"

typedef struct PageSpace PageSpace;

/*
 * The pages that a root reaches: a bit for each page, and behind the last word of these a bit for each half.
 * The page of a half has no bit.  These functions count the words for `pages` pages: those with their
 * bits, and all.
 */
static inline uint64_t
map_page_words(uint64_t pages)
{
	return (pages + 63) / 64;
}

static inline uint64_t
map_words(uint64_t pages)
{
	return map_page_words(pages) + map_page_words(2 * pages);
}

static inline bool
map_has(const uint64_t *map, uint64_t page)
{
	return (map[page / 64] >> (page % 64) & 1) != 0;
}

/* Returns two bits: which halves of the page are used.  The map is for `pages` pages. */
static inline uint32_t
map_halves(const uint64_t *map, uint64_t pages, uint64_t page)
{
	return (uint32_t) (map[map_page_words(pages) + page / 32] >> (page % 32 * 2) & 3);
}

/* Does the map, which is for `pages` pages, have this page or half? */
static inline bool
map_reaches(const uint64_t *map, uint64_t pages, uint64_t number)
{
	if (page_whole(number) >= pages)
		return false;
	return page_is_half(number) ? map_has(map + map_page_words(pages), number - PAGE_HALF)
								: map_has(map, number);
}

/*
 * `root` is the number of the recovered root, or 0 for a new store.  `used` is the map of its
 * pages, for `end` pages, or NULL.  Returns RUSD_NO_MEMORY if there are fewer frames than pages, or
 * if there is no memory.
 */
extern Status space_create(Shm *shm, uint64_t root, const uint64_t *used, uint64_t end,
						   PageSpace **result);
extern void space_destroy(PageSpace *space);

/*
 * Takes the lowest free page, and a frame for it.  There must be a
 * free page (store_pages_needed).
 */
extern PageHeader *space_allocate(PageSpace *space, PageKind kind);
/* The same for half a page.  That needs a free page only if no half of a page that is split is free. */
extern PageHeader *space_allocate_half(PageSpace *space, PageKind kind);
/*
 * The same for a tree that is only appended.  Its pages lie beside each other, not among those of other
 * trees.  A list of many keys takes an eighth longer if every other page belongs to the history.
 */
extern PageHeader *space_allocate_together(PageSpace *space, PageKind kind);
/* To be called when the root that is being built does not reach this page, or this half, any more. */
extern void space_free(PageSpace *space, uint64_t number, uint64_t birth);
/* The number of the root being built. */
extern uint64_t space_root(const PageSpace *space);
/* To be called after shm_root_write().  Begins the next root, and may reclaim pages. */
extern void space_published(PageSpace *space);
/* Frees the dead pages that nobody can read any more.  To be called when free frames run short. */
extern void space_reclaim(PageSpace *space);

extern bool space_is_pinned(PageSpace *space);
/*
 * To be called before a received snapshot replaces the store, while no process has a root pinned or
 * can pin one.  Returns false if some pages are busy.  The caller must then call this again.
 */
extern bool space_empty_frames(PageSpace *space);
/* Takes back the frames that pages have left.  To be called in each turn: until then frames_left() may be too high. */
extern void space_collect_frames(PageSpace *space);
/*
 * Gives the memory of some neighbouring free frames back to the kernel.
 * Returns false if no memory was given back.
 */
extern bool space_give_back(PageSpace *space);

/* The highest page that is not free, or is kept for space_allocate_together(), + 1. */
extern uint64_t space_pages_end(const PageSpace *space);
/* Pages that the root being built reaches.  Two halves count as one, wherever they are. */
extern uint64_t space_pages_used(const PageSpace *space);
extern uint64_t space_pages_free(const PageSpace *space);
/* Pages that are dead but not free yet, because of readers or the last checkpoint. */
extern uint64_t space_pages_dead(const PageSpace *space);
/* Would a copy of this page, or half, lie below `limit`, which the page itself does not? */
extern bool space_can_lower(const PageSpace *space, uint64_t number, uint64_t limit);
/* Is this half among those that move, so that pages become free? */
extern bool space_can_join(const PageSpace *space, uint64_t number);
/*
 * To be called before pages from `end` on are moved to free ones below it.  From then on a new half
 * lies below it if it can, and space_can_join() tells which halves move.
 */
extern void space_pack(PageSpace *space, uint64_t end);
/*
 * Fills the map of the pages that the last published root reaches, for the checkpointer.  Returns for
 * how many pages it is.  To be called right after space_published(), before anything is allocated or
 * freed.
 */
extern uint64_t space_copy_used(PageSpace *space, uint64_t *bitmap);

/*
 * Is it worth to move pages away from the end of the data file?  Puts need many free pages, because
 * each checkpoint keeps the old copy of what has changed.  So more than half of the file has to be
 * free, and at least 16 MiB.
 */
static inline bool
file_is_loose(uint64_t pages_end, uint64_t pages_used)
{
	return pages_end > 2 * pages_used + 2048;
}

#endif /* PAGECACHE_SPACE_H */

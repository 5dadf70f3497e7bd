/*
 * space.c
 *	  Decides which pages are free: allocation, death and reuse.
 *
 * Applier only.  A page is free, used or dead.  The root being built reaches the used ones.  It
 * does not reach the dead ones, but a reader's older root may.  All pages from `end` on are free, and
 * so are those in the set `free`, which are below `end`.
 *
 * A page may be split into two halves, for what does not need a whole one.  They live and die like pages.
 * The set `halves` has the free ones of pages that are split.  When both halves are free, the page is
 * whole again.
 *
 * See README for the invariants [pagecache-1] to [pagecache-4].
 *
 * src/backend/storage/pagecache/space.c
 */
#include "rusd.h"

#include "base/ipc/positions.h"
#include "base/ipc/shmem.h"
#include "base/utils/array.h"
#include "base/utils/log.h"
#include "pagecache_int.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/pagecache/space.h"

/* ---- dead pages ---- */

/*
 * Keeps dead pages until nobody can read them any more [pagecache-2].
 *
 * Applier only, in private memory.
 *
 * Dead pages wait in a queue until the root of their death is published.  Then each is looked at
 * once.  If no pinned root can see it, it becomes free.  Otherwise it goes into the bucket of the
 * highest pinned root that can see it.  When that root is not pinned any more, the pages of its
 * bucket are looked at again.  So a page costs one look when it dies and one for each pin that held
 * it.  Nothing ever searches all dead pages, so a snapshot that is held for an hour does not make
 * puts slower.
 *
 * While its root stays pinned, a bucket need not be looked at again.  New readers pin the newest
 * published root, and that root does not reach the dead pages.
 */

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

#define DEAD_AHEAD 16

/* The dead pages that the reader of one root can see. */
struct DeadBucket
{
	uint64_t root;
	DeadList list;
};

static void
list_push(DeadList *list, DeadPage page)
{
	if (list->count == list->capacity && list->first > list->capacity / 2)
	{
		memmove(list->pages, list->pages + list->first,
				(list->count - list->first) * sizeof(DeadPage));
		list->count -= list->first;
		list->first = 0;
	}
	/* A page that is not listed would never become free, but the recovery frees it. */
	Check(array_reserve(list->pages, list->capacity, list->count + 1));
	list->pages[list->count++] = page;
}

static void
dead_add(DeadPages *dead, DeadPage page)
{
	list_push(&dead->queue, page);
	dead->count++;
}

static void
dead_destroy(DeadPages *dead)
{
	for (uint32_t i = 0; i < dead->bucket_count; i++)
		free(dead->buckets[i].list.pages);
	free(dead->buckets);
	free(dead->queue.pages);
}

/* Returns the bucket of a root, and makes one if there is none. */
static DeadBucket *
bucket_of(DeadPages *dead, uint64_t root)
{
	uint32_t place = dead->bucket_count;

	/* The place is nearly always at the end. */
	while (place > 0 && dead->buckets[place - 1].root > root)
		place--;
	if (place > 0 && dead->buckets[place - 1].root == root)
		return &dead->buckets[place - 1];
	Check(array_reserve(dead->buckets, dead->bucket_capacity, dead->bucket_count + 1));
	memmove(&dead->buckets[place + 1], &dead->buckets[place],
			(dead->bucket_count - place) * sizeof(DeadBucket));
	dead->bucket_count++;
	memset(&dead->buckets[place], 0, sizeof(DeadBucket));
	dead->buckets[place].root = root;
	return &dead->buckets[place];
}

/* Removes the buckets of all roots that are not pinned any more, and returns their pages. */
static DeadList
take_unpinned(DeadPages *dead, const PinSet *pins)
{
	uint32_t kept = 0;
	DeadList loose = {0};

	for (uint32_t i = 0; i < dead->bucket_count; i++)
	{
		DeadBucket *bucket = &dead->buckets[i];

		if (pinset_has(pins, bucket->root))
		{
			dead->buckets[kept++] = *bucket;
			continue;
		}
		for (uint64_t j = 0; j < bucket->list.count; j++)
			list_push(&loose, bucket->list.pages[j]);
		free(bucket->list.pages);
	}
	dead->bucket_count = kept;
	return loose;
}

/* ---- the space ---- */

struct PageSpace
{
	Shm *shm;
	uint64_t root; /* number of the root being built */
	/* The root that the recovery has found.  It is durable, even if durable_root is still lower. */
	uint64_t recovered_root;
	Bitmap free;
	Neighbours held; /* free pages that are kept for space_allocate_together() */
	/* Set by space_pack(): new halves lie below packed_end if they can, and halves from join_from on move. */
	uint64_t packed_end;
	uint64_t join_from;
	uint64_t *used; /* bitmap of the used pages that are not split */
	uint64_t used_count;
	Bitmap halves;         /* the free ones, without PAGE_HALF */
	uint64_t *used_halves; /* behind `used` */
	uint64_t halves_used;
	uint64_t taken;   /* pages allocated since the start */
	uint64_t end;     /* the highest page that is not free, or is in `held`, + 1 */
	uint64_t reached; /* the highest value that `end` ever had */
	uint64_t fresh;   /* ShmPositions.pages_fresh */
	/* The last root that was handed to the checkpointer, or that recovery has found. */
	uint64_t handed_root;
	FramePool pool;
	DeadPages dead;
	uint64_t deaths; /* pages that died since the last reclaim */
	uint64_t reclaim_at;
	PinSet pins;
};

#define RECLAIM_DEATHS 32
#define RECLAIM_DEATHS_PER_SLOT 4
#define RECLAIM_FEW_SLOTS 16
#define RECLAIM_SLOTS_PER_DEATH 4

/*
 * A reclaim reads the pins of all slots in use, so it waits for a number of dead pages that grows
 * with them.  That bounds its cost per page.  But each waiting page holds a frame, so beyond a few
 * slots the number grows slowly: reading four slots costs far less than copying a page.
 */
static uint64_t
reclaim_threshold(uint32_t slots)
{
	return RECLAIM_DEATHS + Max(RECLAIM_DEATHS_PER_SLOT * Min(slots, RECLAIM_FEW_SLOTS),
								slots / RECLAIM_SLOTS_PER_DEATH);
}

static void
tell_fresh(PageSpace *space, uint64_t fresh)
{
	space->fresh = fresh;
	atomic_store_explicit(&space->shm->positions->pages_fresh, fresh, memory_order_relaxed);
}

/* Halves are counted here and in remove_half() only. */
static void
use_half(PageSpace *space, uint64_t half)
{
	space->halves_used++;
	space->used_halves[half / 64] |= UINT64_C(1) << (half % 64);
}

/* The recovered checkpoint has these halves of the page. */
static void
recover_halves(PageSpace *space, uint64_t page, uint32_t which)
{
	for (uint64_t half = 2 * page; half < 2 * page + 2; half++, which >>= 1)
	{
		if ((which & 1) != 0)
			use_half(space, half);
		else
			bitmap_add(&space->halves, half);
	}
}

Status
space_create(Shm *shm, uint64_t root, const uint64_t *used, uint64_t end, PageSpace **result)
{
	PageSpace *space;
	uint64_t frames = shm->layout.frame_count;
	uint64_t pages = end;
	Status status;

	if (used == NULL)
		end = 0;
	while (end > 0 && !map_has(used, end - 1) && map_halves(used, pages, end - 1) == 0)
		end--;
	if (end > frames)
		return RUSD_NO_MEMORY;
	space = calloc(1, sizeof(*space));
	if (space == NULL)
		return RUSD_NO_MEMORY;
	space->shm = shm;
	space->dead.shm = shm;
	space->root = root + 1;
	space->recovered_root = space->handed_root = root;
	space->end = space->reached = end;
	space->reclaim_at = RECLAIM_DEATHS;
	space->used = calloc(map_words(frames), sizeof(uint64_t));
	status = space->used == NULL ? RUSD_NO_MEMORY : bitmap_create(&space->free, frames);
	if (status == RUSD_OK)
		space->used_halves = space->used + map_page_words(frames);
	if (status == RUSD_OK)
		status = pool_create(&space->pool, shm, Min(pages, frames));
	if (status == RUSD_OK)
		status = bitmap_create(&space->halves, 2 * frames);
	if (status == RUSD_OK)
		status = pinset_create(&space->pins, shm);
	if (status != RUSD_OK)
	{
		space_destroy(space);
		return status;
	}
	if (end > 0)
		pages_mark_stored(shm, used, pages);
	for (uint64_t page = 0; page < end; page++)
	{
		if (map_has(used, page))
		{
			space->used[page / 64] |= UINT64_C(1) << (page % 64);
			space->used_count++;
		}
		else if (map_halves(used, pages, page) != 0)
			recover_halves(space, page, map_halves(used, pages, page));
		else
			bitmap_add(&space->free, page);
	}
	tell_fresh(space, 0);
	*result = space;
	return RUSD_OK;
}

void
space_destroy(PageSpace *space)
{
	if (space == NULL)
		return;
	dead_destroy(&space->dead);
	pinset_destroy(&space->pins);
	bitmap_destroy(&space->free);
	pool_destroy(&space->pool);
	bitmap_destroy(&space->halves);
	free(space->used);
	free(space);
}

/* PAGE_NONE if there is none. */
static uint64_t
lowest_free(const PageSpace *space)
{
	uint64_t page = bitmap_lowest(&space->free);

	if (page == PAGE_NONE && space->end < space->shm->layout.frame_count)
		page = space->end;
	return page;
}

static PageState
state_of(const PageSpace *space, uint64_t number)
{
	return (PageState) atomic_load_explicit(&page_meta_of(space->shm, number)->state,
											memory_order_relaxed);
}

bool
space_can_lower(const PageSpace *space, uint64_t number, uint64_t limit)
{
	uint64_t free_half = bitmap_lowest(&space->halves);

	return page_whole(number) >= limit &&
		   (lowest_free(space) < limit ||
			(page_is_half(number) && free_half != PAGE_NONE && free_half / 2 < limit));
}

bool
space_can_join(const PageSpace *space, uint64_t number)
{
	return page_is_half(number) && page_whole(number) < space->shm->layout.frame_count &&
		   page_whole(number) >= space->join_from &&
		   bitmap_has(&space->halves, (number - PAGE_HALF) ^ 1) &&
		   bitmap_lowest(&space->halves) / 2 < space->join_from;
}

/*
 * Returns the page of the middle one of the free halves.  The halves behind it fit into the free ones before
 * it.  If each half moved to the next gap below, hardly a page would become free.
 */
static uint64_t
middle_free_half(const PageSpace *space)
{
	uint64_t left = space->halves.members / 2;
	uint64_t word = 0;

	if (space->halves.members == 0)
		return PAGE_NONE;
	for (;; word++)
	{
		uint64_t count = (uint64_t) __builtin_popcountll(space->halves.levels[0][word]);

		if (count > left)
			return word * 64 / 2;
		left -= count;
	}
}

/* Free pages at the end are not in the set. */
static void
lower_end(PageSpace *space)
{
	while (space->end > 0 && bitmap_has(&space->free, space->end - 1))
		bitmap_remove(&space->free, --space->end);
}

static void
let_go_of_held(PageSpace *space)
{
	while (space->held.bits != 0)
		bitmap_add(&space->free, neighbours_take(&space->held));
	lower_end(space);
}

void
space_pack(PageSpace *space, uint64_t end)
{
	let_go_of_held(space);
	space->packed_end = end;
	space->join_from = middle_free_half(space);
}

/* Returns the set of free pages.  If it is empty, the end first rises to the next multiple of `step`. */
static Bitmap *
free_pages(PageSpace *space, uint64_t step)
{
	if (unlikely(space->free.members == 0 && space->end == space->shm->layout.frame_count))
	{
		space_reclaim(space);
		let_go_of_held(space);
	}
	if (space->free.members == 0)
	{
		uint64_t end = Min(AlignUp(space->end + 1, step), space->shm->layout.frame_count);

		/* [pagecache-4] A committed entry is applied even if pages_free is too low for it. */
		if (space->end >= end)
			log_stop("the data file has reached its size limit: raise --quota-backend-bytes, or "
					 "ulimit -v and -f",
					 LOG_UNSIGNED("limit-bytes", end * PAGE_BYTES));
		while (space->end < end)
			bitmap_add(&space->free, space->end++);
		space->reached = Max(space->reached, end);
	}
	return &space->free;
}

static uint64_t
take_lowest(PageSpace *space)
{
	uint64_t page = bitmap_lowest(free_pages(space, 1));

	bitmap_remove(&space->free, page);
	return page;
}

/* Begins the life of a page, or of a half. */
static PageHeader *
begin_life(PageSpace *space, uint64_t number, PageKind kind)
{
	PageMeta *meta = page_meta_of(space->shm, number);
	PageHeader *header = page_in_frame(space->shm, number);

	tell_fresh(space, space->fresh + 1);
	space->taken++;
	atomic_store_explicit(&space->shm->positions->pages_taken, space->taken, memory_order_relaxed);
	header->crc = 0;
	header->kind = (uint16_t) kind;
	header->used = 0;
	header->number = number;
	header->birth = space->root;
	atomic_store_explicit(&meta->birth, space->root, memory_order_relaxed);
	atomic_store_explicit(&meta->to_next, 0, memory_order_relaxed);
	/* Readers find the empty page only through the root, which is published later. */
	atomic_store_explicit(&meta->state, PAGE_RESIDENT, memory_order_release);
	return header;
}

/* Makes an empty page of one that was taken. */
static PageHeader *
use_page(PageSpace *space, uint64_t page, PageKind kind, bool together)
{
	pool_allocate_frame(&space->pool, page, together);
	space->used[page / 64] |= UINT64_C(1) << (page % 64);
	space->used_count++;
	return begin_life(space, page, kind);
}

PageHeader *
space_allocate(PageSpace *space, PageKind kind)
{
	PageHeader *page = use_page(space, take_lowest(space), kind, false);
	uint64_t next = bitmap_lowest(&space->free);

	if (next != PAGE_NONE)
	{
		prefetch(&space->shm->page_meta[next]);
		prefetch(&space->shm->page_frames[next]);
	}
	return page;
}

PageHeader *
space_allocate_together(PageSpace *space, PageKind kind)
{
	if (space->held.bits == 0)
		space->held = bitmap_take_neighbours(free_pages(space, 64));
	return use_page(space, neighbours_take(&space->held), kind, true);
}

static void
set_state(PageSpace *space, uint64_t number, PageState state)
{
	atomic_store_explicit(&page_meta_of(space->shm, number)->state, state, memory_order_release);
}

PageHeader *
space_allocate_half(PageSpace *space, PageKind kind)
{
	uint64_t half = bitmap_lowest(&space->halves);

	/* While pages are moved to the beginning of the file, a whole page there is better than a half behind it. */
	if (half == PAGE_NONE ||
		(half >= 2 * space->packed_end && lowest_free(space) < space->packed_end))
	{
		half = 2 * take_lowest(space);
		set_state(space, half / 2, PAGE_SPLIT);
		bitmap_add(&space->halves, half + 1);
	}
	else
		bitmap_remove(&space->halves, half);
	use_half(space, half);
	pool_allocate_frame(&space->pool, half / 2, false);
	return begin_life(space, PAGE_HALF + half, kind);
}

/*
 * Returns false if the pager is checking the page at this moment.  That happens if it reads ahead,
 * or if a process has asked for a page that no root reaches.
 */
static bool
forget_page(PageSpace *space, uint64_t number)
{
	_Atomic uint32_t *place = &page_meta_of(space->shm, number)->state;
	uint32_t state = atomic_load_explicit(place, memory_order_acquire);

	/* Pairs with claim_run() and invalidate_pages() of the pager. */
	while (state == PAGE_ABSENT || state == PAGE_STORED)
	{
		if (atomic_compare_exchange_strong(place, &state, PAGE_FREE))
			return true;
	}
	if (state == PAGE_BUSY)
		return false;
	/*
	 * Nobody frees a page in the state PAGE_LEAVING, because the checkpointer ends this state
	 * before it completes its next checkpoint.
	 */
	Check(state != PAGE_LEAVING);
	atomic_store_explicit(place, PAGE_FREE, memory_order_release);
	return true;
}

/* Makes a page or a half free.  If that cannot be done now, returns false: it must stay dead. */
static bool
make_free(PageSpace *space, uint64_t number)
{
	uint64_t page = page_whole(number);

	if (!forget_page(space, number))
		return false;
	pool_reclaim_frame(&space->pool, page);
	if (page_is_half(number))
	{
		uint64_t half = number - PAGE_HALF;

		if (!bitmap_has(&space->halves, half ^ 1))
		{
			bitmap_add(&space->halves, half);
			return true;
		}
		bitmap_remove(&space->halves, half ^ 1);
		set_state(space, page, PAGE_FREE);
	}
	bitmap_add(&space->free, page);
	lower_end(space);
	return true;
}

/* Makes the first page of the list free, or puts it into the bucket of the root that can still see it. */
static void
settle_first(DeadPages *dead, DeadList *list, const PinSet *pins, PageSpace *space)
{
	DeadPage page = list->pages[list->first++];
	uint64_t holder = pinset_holder(pins, page.death);

	/* The states of dead pages lie far apart.  So the processor fetches a later one meanwhile. */
	if (list->first + DEAD_AHEAD < list->count)
		prefetch(page_meta_of(dead->shm, list->pages[list->first + DEAD_AHEAD].page));
	if (holder != 0 && holder >= page.birth)
		list_push(&bucket_of(dead, holder)->list, page);
	else if (make_free(space, page.page))
		dead->count--;
	else /* Nobody pins root 0, so the page is tried again next time. */
		list_push(&bucket_of(dead, 0)->list, page);
}

/* Frees each page that no reader can see.  `root` is the one being built. */
static void
dead_settle(DeadPages *dead, const PinSet *pins, uint64_t root, PageSpace *space)
{
	DeadList loose = take_unpinned(dead, pins);
	DeadList *queue = &dead->queue;
	/* Until the first root without a page is published, new readers can still reach the page. */
	uint64_t last_death = root - 1;

	while (loose.first < loose.count)
		settle_first(dead, &loose, pins, space);
	free(loose.pages);
	while (queue->first < queue->count && queue->pages[queue->first].death <= last_death)
		settle_first(dead, queue, pins, space);
	if (queue->first == queue->count)
		queue->first = queue->count = 0;
}

/* The root being built does not reach it any more.  Only a used page, or half, can die [pagecache-1]. */
static void
remove_used(uint64_t *used, uint64_t place)
{
	Check(map_has(used, place));
	used[place / 64] &= ~(UINT64_C(1) << (place % 64));
}

static void
remove_half(PageSpace *space, uint64_t half)
{
	remove_used(space->used_halves, half);
	space->halves_used--;
}

void
space_free(PageSpace *space, uint64_t number, uint64_t birth)
{
	DeadPage dead = {.page = number, .birth = birth, .death = space->root};

	Check(page_whole(number) < space->shm->layout.frame_count);
	if (page_is_half(number))
		remove_half(space, number - PAGE_HALF);
	else
	{
		remove_used(space->used, number);
		space->used_count--;
	}
	if (birth > space->handed_root)
		tell_fresh(space, space->fresh - 1);
	if (birth == space->root)
	{
		bool done = make_free(space, number);

		Check(done); /* it was never on disk, so the pager cannot be reading it */
		return;
	}
	Check(birth < space->root);
	atomic_store_explicit(&page_meta_of(space->shm, number)->death, space->root,
						  memory_order_release);
	dead_add(&space->dead, dead);
	space->deaths++;
}

uint64_t
space_root(const PageSpace *space)
{
	return space->root;
}

void
space_published(PageSpace *space)
{
	space->root++;
	if (space->deaths >= space->reclaim_at)
		space_reclaim(space);
}

void
space_reclaim(PageSpace *space)
{
	const ShmPositions *positions = space->shm->positions;
	const CheckpointRoot *handed = space->shm->checkpoint_root;
	PinSet *pins = &space->pins;
	uint64_t durable;

	space->deaths = 0;
	/*
	 * Pairs with the fence in snapshot_pin(): this process sees the pin, or the reader sees the
	 * newly published root and does not use the older one [pagecache-2].
	 */
	atomic_thread_fence(memory_order_seq_cst);
	pinset_read(pins, space->shm);
	/*
	 * The root of the last checkpoint counts as pinned, and so does the root of a checkpoint that
	 * is under way [pagecache-3].
	 */
	durable = atomic_load_explicit(&positions->durable_root, memory_order_acquire);
	pinset_add(pins, Max(durable, space->recovered_root));
	if (atomic_load_explicit(&handed->root_given, memory_order_relaxed) != 0)
		pinset_add(pins, handed->root.number);
	pinset_sort(pins);
	space->reclaim_at = reclaim_threshold(pins->slots_seen);
	dead_settle(&space->dead, pins, space->root, space);
}

bool
space_is_pinned(PageSpace *space)
{
	/* Pairs with the fence in snapshot_pin, as in space_reclaim. */
	atomic_thread_fence(memory_order_seq_cst);
	pinset_read(&space->pins, space->shm);
	return space->pins.count > 0;
}

bool
space_empty_frames(PageSpace *space)
{
	bool done = true;

	pool_collect(&space->pool);
	for (uint64_t page = 0; page < space->reached; page++)
	{
		bool is_whole =
			state_of(space, page) != PAGE_SPLIT || (forget_page(space, PAGE_HALF + 2 * page) &&
													forget_page(space, PAGE_HALF + 2 * page + 1));

		done &= is_whole && forget_page(space, page);
		pool_reclaim_frame(&space->pool, page);
	}
	return done;
}

void
space_collect_frames(PageSpace *space)
{
	pool_collect(&space->pool);
}

bool
space_give_back(PageSpace *space)
{
	return pool_shrink(&space->pool);
}

uint64_t
space_pages_end(const PageSpace *space)
{
	return space->end;
}

uint64_t
space_pages_used(const PageSpace *space)
{
	return space->used_count + (space->halves_used + 1) / 2;
}

uint64_t
space_pages_free(const PageSpace *space)
{
	return space->free.members + (uint64_t) __builtin_popcountll(space->held.bits) +
		   space->shm->layout.frame_count - space->end;
}

uint64_t
space_pages_dead(const PageSpace *space)
{
	return space->dead.count;
}

uint64_t
space_copy_used(PageSpace *space, uint64_t *bitmap)
{
	uint64_t words = map_page_words(space->end);

	space->handed_root = space->root - 1;
	tell_fresh(space, 0);
	memcpy(bitmap, space->used, words * sizeof(uint64_t));
	memcpy(bitmap + words, space->used_halves, (map_words(space->end) - words) * sizeof(uint64_t));
	return space->end;
}

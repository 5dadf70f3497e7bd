/*
 * space.c
 *	  Decides which pages are free: allocation, death and reuse.
 *
 * Applier only.  A page is free, used or dead.  The root being built reaches the used ones.  It
 * does not reach the dead ones, but a reader's older root may (dead.c).  All pages from `end` on are free, and
 * so are those in the set `free`, which are below `end`.
 *
 * A page may be split into two halves, for what does not need a whole one.  They live and die like pages.
 * The set `halves` has the free ones of pages that are split.  When both halves are free, the page is
 * whole again.
 *
 * See README for the invariants [pagecache-1] to [pagecache-4].
 *
 * src/backend/pagecache/space.c
 */
#include "rusd.h"

#include "ipc/positions.h"
#include "ipc/shmem.h"
#include "pagecache/checkpoint.h"
#include "pagecache/space.h"
#include "pagecache_int.h"

struct PageSpace
{
	Shm *shm;
	uint64_t root; /* number of the root being built */
	/* The root that the recovery has found.  It is durable, even if durable_root is still lower. */
	uint64_t recovered_root;
	Bitmap free;
	Bitmap warm; /* those pages of `free` whose frames have memory (PAGE_SPARE) */
	/* Free pages that are kept for space_allocate_together(): bits of the word `held_word` of `free`. */
	uint64_t held;
	uint64_t held_word;
	/* Set by space_pack(): free pages below packed_end are taken first, and halves from join_from on move. */
	uint64_t packed_end;
	uint64_t join_from;
	uint64_t *used; /* bitmap of the used pages that are not split */
	uint64_t used_count;
	Bitmap halves;         /* the free ones, without PAGE_HALF */
	uint64_t *used_halves; /* behind `used` */
	uint64_t halves_used;
	uint64_t halves_filled; /* ShmPositions.halves_filled */
	uint64_t halves_spare;  /* free halves of split pages that have memory */
	uint64_t half_hand;     /* the half at which the next give_halves_back() begins */
	uint64_t taken;         /* pages allocated since the start */
	uint64_t end;           /* the highest page that is not free, or is in `held`, + 1 */
	uint64_t reached;       /* the highest value that `end` ever had */
	uint64_t filled;        /* ShmPositions.frames_filled */
	uint64_t spare;         /* ShmPositions.frames_spare */
	uint64_t fresh;         /* ShmPositions.pages_fresh */
	/* The last root that was handed to the checkpointer, or that recovery has found. */
	uint64_t handed_root;
	uint64_t hand; /* the page at which the next space_give_back() begins */
	DeadPages dead;
	uint64_t deaths; /* pages that died since the last reclaim */
	uint64_t reclaim_at;
	PinSet pins;
};

/*
 * A reclaim looks at all slots, so it waits until many pages have died.  The number of these pages
 * is RECLAIM_DEATHS, and RECLAIM_DEATHS_PER_SLOT more for each slot in use.
 */
#define RECLAIM_DEATHS 128
#define RECLAIM_DEATHS_PER_SLOT 16
/* The most frames that lose their memory by one call of the kernel. */
#define RUN_MOST 65536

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
	space->filled = atomic_load_explicit(&shm->positions->frames_filled, memory_order_relaxed);
	space->reclaim_at = RECLAIM_DEATHS;
	space->halves_filled =
		atomic_load_explicit(&shm->positions->halves_filled, memory_order_relaxed);
	space->used = calloc(map_words(frames), sizeof(uint64_t));
	status = space->used == NULL ? RUSD_NO_MEMORY : bitmap_create(&space->free, frames);
	if (status == RUSD_OK)
		space->used_halves = space->used + map_page_words(frames);
	if (status == RUSD_OK)
		status = bitmap_create(&space->warm, frames);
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
		pages_are_stored(shm, used, pages);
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
	bitmap_destroy(&space->warm);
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

/* Adds a page to the sets of free pages. */
static void
add_free(PageSpace *space, uint64_t page)
{
	bitmap_add(&space->free, page);
	if (state_of(space, page) == PAGE_SPARE)
		bitmap_add(&space->warm, page);
}

/* Removes a page from the sets of free pages. */
static void
remove_free(PageSpace *space, uint64_t page)
{
	bitmap_remove(&space->free, page);
	if (bitmap_has(&space->warm, page))
		bitmap_remove(&space->warm, page);
}

/* Free pages at the end are not in the sets. */
static void
lower_end(PageSpace *space)
{
	while (space->end > 0 && bitmap_has(&space->free, space->end - 1))
		remove_free(space, --space->end);
}

static void
let_go_of_held(PageSpace *space)
{
	for (; space->held != 0; space->held &= space->held - 1)
		add_free(space, space->held_word * 64 + (uint64_t) __builtin_ctzll(space->held));
	lower_end(space);
}

void
space_pack(PageSpace *space, uint64_t end)
{
	let_go_of_held(space);
	space->packed_end = end;
	space->join_from = middle_free_half(space);
}

/*
 * Returns the page that is taken next.  The kernel fills a frame with zeros when it gets memory, which
 * costs as much as half a put.  So frames that still have memory come first.  While pages are moved to
 * the beginning of the file, places there come first, whether their frames have memory or not.
 */
static uint64_t
next_page(const PageSpace *space)
{
	uint64_t warm = bitmap_lowest(&space->warm);
	uint64_t lowest;

	if (likely(warm != PAGE_NONE && (space->packed_end == 0 || warm < space->packed_end)))
		return warm;
	lowest = lowest_free(space);
	return warm == PAGE_NONE || lowest < space->packed_end ? lowest : warm;
}

/* The page is not free any more. */
static void
take(PageSpace *space, uint64_t page)
{
	if (page < space->end)
	{
		remove_free(space, page);
		return;
	}
	Check(page == space->end);
	space->end++;
	space->reached = Max(space->reached, space->end);
}

static void
tell_memory(const PageSpace *space)
{
	ShmPositions *positions = space->shm->positions;

	atomic_store_explicit(&positions->frames_spare, space->spare + space->halves_spare / 2,
						  memory_order_relaxed);
	atomic_store_explicit(&positions->frames_filled, space->filled, memory_order_relaxed);
	atomic_store_explicit(&positions->halves_filled, space->halves_filled, memory_order_relaxed);
}

/* Takes a page out of the sets of free ones. */
static uint64_t
take_next(PageSpace *space)
{
	uint64_t page = next_page(space);

	if (unlikely(page == PAGE_NONE))
	{
		space_reclaim(space);
		let_go_of_held(space);
		page = next_page(space);
		/* there are as many free pages as frames_free says [pagecache-4] */
		Check(page != PAGE_NONE);
	}
	take(space, page);
	return page;
}

/* Begins the life of a page, or of a half. */
static PageHeader *
begin_life(PageSpace *space, uint64_t number, PageKind kind)
{
	PageMeta *meta = page_meta_of(space->shm, number);
	PageHeader *header = (PageHeader *) (space->shm->frames + page_offset(number));

	tell_fresh(space, space->fresh + 1);
	space->taken++;
	atomic_store_explicit(&space->shm->positions->pages_taken, space->taken, memory_order_relaxed);
	tell_memory(space);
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
use_page(PageSpace *space, uint64_t page, PageKind kind)
{
	space->used[page / 64] |= UINT64_C(1) << (page % 64);
	space->used_count++;
	if (state_of(space, page) == PAGE_SPARE)
		space->spare--;
	else
		space->filled++;
	return begin_life(space, page, kind);
}

PageHeader *
space_allocate(PageSpace *space, PageKind kind)
{
	PageHeader *page = use_page(space, take_next(space), kind);
	uint64_t next = bitmap_lowest(&space->warm);

	/* The processor finds the next frame while the caller fills this one. */
	if (next != PAGE_NONE)
	{
		prefetch(&space->shm->page_meta[next]);
		prefetch(space->shm->frames + next * PAGE_BYTES);
		prefetch(space->shm->frames + next * PAGE_BYTES + HALF_BYTES);
	}
	return page;
}

/* Keeps the next free page, and its neighbours if they are free, too. */
static void
hold_pages(PageSpace *space)
{
	uint64_t page = next_page(space);
	const Bitmap *from =
		page < space->end && bitmap_has(&space->warm, page) ? &space->warm : &space->free;
	uint64_t bits;

	if (page == PAGE_NONE)
		return;
	space->held_word = page / 64;
	bits = page < space->end ? from->levels[0][space->held_word] : UINT64_MAX << (page % 64);
	for (; bits != 0; bits &= bits - 1)
	{
		uint64_t place = (uint64_t) __builtin_ctzll(bits);

		if (space->held_word * 64 + place == space->shm->layout.frame_count)
			break;
		take(space, space->held_word * 64 + place);
		space->held |= UINT64_C(1) << place;
	}
}

PageHeader *
space_allocate_together(PageSpace *space, PageKind kind)
{
	uint64_t page;

	if (space->held == 0)
		hold_pages(space);
	if (space->held == 0)
		return space_allocate(space, kind);
	page = space->held_word * 64 + (uint64_t) __builtin_ctzll(space->held);
	space->held &= space->held - 1;
	return use_page(space, page, kind);
}

static void
set_state(PageSpace *space, uint64_t number, PageState state)
{
	atomic_store_explicit(&page_meta_of(space->shm, number)->state, state, memory_order_release);
}

/* From now on the memory of the frame is counted for each half. */
static void
split_page(PageSpace *space, uint64_t page)
{
	PageState memory = state_of(space, page);

	if (memory == PAGE_SPARE)
	{
		space->spare--;
		space->filled--;
		space->halves_filled += 2;
		space->halves_spare += 2;
	}
	set_state(space, page, PAGE_SPLIT);
	for (uint64_t half = 2 * page; half < 2 * page + 2; half++)
	{
		set_state(space, PAGE_HALF + half, memory);
		bitmap_add(&space->halves, half);
	}
}

PageHeader *
space_allocate_half(PageSpace *space, PageKind kind)
{
	uint64_t half = bitmap_lowest(&space->halves);

	/* While pages are moved to the beginning of the file, a whole page there is better than a half behind it. */
	if (half == PAGE_NONE ||
		(half >= 2 * space->packed_end && lowest_free(space) < space->packed_end))
	{
		uint64_t page = take_next(space);

		split_page(space, page);
		half = 2 * page;
	}
	bitmap_remove(&space->halves, half);
	use_half(space, half);
	if (state_of(space, PAGE_HALF + half) == PAGE_SPARE)
		space->halves_spare--;
	else
		space->halves_filled++;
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

	/* Pairs with claim_run() and forget_checks() of the pager. */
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
	atomic_store_explicit(place, state == PAGE_RESIDENT ? PAGE_SPARE : PAGE_FREE,
						  memory_order_release);
	return true;
}

/* A page is free from now on. */
static void
free_page(PageSpace *space, uint64_t page)
{
	space->spare += state_of(space, page) == PAGE_SPARE;
	tell_memory(space);
	add_free(space, page);
	lower_end(space);
}

/* Both halves are free, so the page is whole again.  Its frame may have memory for one half only. */
static void
join_page(PageSpace *space, uint64_t page)
{
	uint64_t filled = 0;

	for (uint64_t half = 2 * page; half < 2 * page + 2; half++)
	{
		filled += state_of(space, PAGE_HALF + half) == PAGE_SPARE;
		set_state(space, PAGE_HALF + half, PAGE_FREE);
		bitmap_remove(&space->halves, half);
	}
	space->halves_filled -= filled;
	space->halves_spare -= filled;
	space->filled += filled > 0;
	set_state(space, page, filled > 0 ? PAGE_SPARE : PAGE_FREE);
	free_page(space, page);
}

/* Makes a page or a half free.  If that cannot be done now, returns false: it must stay dead. */
static bool
make_free(PageSpace *space, uint64_t number)
{
	if (!forget_page(space, number))
		return false;
	if (!page_is_half(number))
		free_page(space, number);
	else
	{
		bitmap_add(&space->halves, number - PAGE_HALF);
		space->halves_spare += state_of(space, number) == PAGE_SPARE;
		tell_memory(space);
		if (bitmap_has(&space->halves, (number - PAGE_HALF) ^ 1))
			join_page(space, page_whole(number));
	}
	return true;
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
	space->reclaim_at = RECLAIM_DEATHS + (uint64_t) RECLAIM_DEATHS_PER_SLOT * pins->slots_seen;
	dead_settle(&space->dead, pins, space->root, make_free, space);
}

bool
space_is_pinned(PageSpace *space)
{
	/* Pairs with the fence in snapshot_pin, as in space_reclaim. */
	atomic_thread_fence(memory_order_seq_cst);
	pinset_read(&space->pins, space->shm);
	return space->pins.count > 0 || space->pins.results_floor != UINT64_MAX;
}

/* Returns false if the pager is checking the page, or the half. */
static bool
end_life(PageMeta *meta)
{
	_Atomic uint32_t *place = &meta->state;
	uint32_t state = atomic_load_explicit(place, memory_order_acquire);

	while ((state == PAGE_ABSENT || state == PAGE_STORED) &&
		   !atomic_compare_exchange_strong(place, &state, PAGE_FREE))
		continue;
	if (state == PAGE_RESIDENT)
		atomic_store_explicit(place, PAGE_SPARE, memory_order_relaxed);
	else if (state == PAGE_BROKEN)
		atomic_store_explicit(place, PAGE_FREE, memory_order_relaxed);
	return state != PAGE_BUSY;
}

bool
space_empty_frames(PageSpace *space)
{
	Shm *shm = space->shm;
	bool done = true;

	for (uint64_t page = 0; page < space->reached; page++)
	{
		if (state_of(space, page) != PAGE_SPLIT)
			done &= end_life(&shm->page_meta[page]);
		else
			for (uint64_t half = 2 * page; half < 2 * page + 2; half++)
				done &= end_life(&shm->half_meta[half]);
	}
	if (!done)
		return false;
	/*
	 * Empties all frames by one call, because the kernel can free only whole pages of its own page
	 * size.  Such a page may be larger than a frame.
	 */
	Check(shm_frames_empty(shm, 0, shm->layout.frame_count * PAGE_BYTES));
	for (uint64_t page = 0; page < space->reached; page++)
	{
		if (state_of(space, page) == PAGE_SPLIT)
			for (uint64_t half = 2 * page; half < 2 * page + 2; half++)
				set_state(space, PAGE_HALF + half, PAGE_FREE);
		set_state(space, page, PAGE_FREE);
		if (bitmap_has(&space->warm, page))
			bitmap_remove(&space->warm, page);
	}
	space->halves_filled =
		atomic_load_explicit(&shm->positions->halves_emptied, memory_order_relaxed);
	tell_memory(space);
	space->filled -= frames_with_memory(shm);
	space->spare = space->halves_spare = 0;
	tell_memory(space);
	return true;
}

/*
 * Returns the end of the run of unused frames that begins at `page`.  Sets *count to the number of
 * frames in the run that have memory.  That number cannot change during the call, because only the
 * applier changes it, and the applier is the caller.
 */
static uint64_t
run_end(const PageSpace *space, uint64_t page, uint64_t *count)
{
	const PageMeta *meta = space->shm->page_meta;
	uint64_t most = Min(page + RUN_MOST, space->reached);

	for (*count = 0; page < most; page++)
	{
		uint32_t state = atomic_load_explicit(&meta[page].state, memory_order_acquire);

		if (state == PAGE_RESIDENT || state == PAGE_LEAVING || state == PAGE_SPLIT)
			break;
		*count += state == PAGE_SPARE;
	}
	return page;
}

/* A half that is free has memory of its own while the other half is in use.  Gives back at most `most`. */
static bool
give_halves_back(PageSpace *space, uint64_t most)
{
	uint64_t end = 2 * space->reached;
	bool did = false;

	for (uint64_t looked = 0; most > 0 && space->halves_spare > 0 && looked < end; looked++)
	{
		uint64_t half = space->half_hand < end ? space->half_hand : 0;

		space->half_hand = half + 1;
		/* Most words of a large set are empty. */
		if (space->halves.levels[0][half / 64] == 0)
		{
			space->half_hand = (half / 64 + 1) * 64;
			looked += 63;
			continue;
		}
		if (!bitmap_has(&space->halves, half) || state_of(space, PAGE_HALF + half) != PAGE_SPARE)
			continue;
		most--;
		if (!shm_frames_empty(space->shm, half * HALF_BYTES, HALF_BYTES))
			continue;
		set_state(space, PAGE_HALF + half, PAGE_FREE);
		space->halves_spare--;
		space->halves_filled--;
		did = true;
	}
	tell_memory(space);
	return did;
}

bool
space_give_back(PageSpace *space, uint64_t runs)
{
	PageMeta *meta = space->shm->page_meta;
	uint64_t spare = space->spare;

	for (uint64_t looked = 0; runs > 0 && space->spare > 0 && looked < space->reached; looked++)
	{
		uint64_t first = space->hand < space->reached ? space->hand : 0;
		uint64_t count;
		uint64_t end = run_end(space, first, &count);

		space->hand = Max(end, first + 1);
		if (count == 0)
			continue;
		runs--;
		if (!shm_frames_empty(space->shm, first * PAGE_BYTES, (end - first) * PAGE_BYTES))
			continue;
		for (uint64_t page = first; page < end; page++)
		{
			if (atomic_load_explicit(&meta[page].state, memory_order_relaxed) != PAGE_SPARE)
				continue;
			atomic_store_explicit(&meta[page].state, PAGE_FREE, memory_order_relaxed);
			if (bitmap_has(&space->warm, page))
				bitmap_remove(&space->warm, page);
		}
		space->spare -= count;
		space->filled -= count;
		tell_memory(space);
	}
	/* Whole runs come first, because one call of the kernel empties each. */
	return space->spare < spare || give_halves_back(space, runs);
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
space_frames_free(const PageSpace *space)
{
	return space->free.members + (uint64_t) __builtin_popcountll(space->held) +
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

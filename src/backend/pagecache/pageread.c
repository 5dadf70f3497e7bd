/*
 * pageread.c
 *	  Reads pages of the data file that processes want, and checks them before anybody uses them.
 *
 * Pager only.  It may block on the data file and on nothing else.  It reads a page into a buffer of
 * its own.  The page is then in the kernel's file cache, where the other processes find it through
 * their mapping of the file.  If the disk has an error, this read fails, and the pager reports it.
 * Otherwise the error would kill the process that first touches the page in its mapping.
 *
 * src/backend/pagecache/pageread.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "ipc/area.h"
#include "ipc/inject.h"
#include "ipc/latch.h"
#include "ipc/marks.h"
#include "ipc/positions.h"
#include "ipc/root.h"
#include "ipc/slot.h"
#include "pagecache/checkpoint.h"
#include "pagecache/page.h"
#include "pagecache/space.h"
#include "utils/log.h"

/* The most pages that are read together: the page that was asked for, and those that follow it. */
#define READ_AHEAD 16
/* So many pages of a replay are checked in one step.  The disk is told of so many more beforehand. */
#define REPLAY_STEP 256
#define REPLAY_AHEAD 1024
/* That begins when one in so many of them was read on request, because a replay may also change only a few keys. */
#define REPLAY_SAMPLE 16

struct Pager
{
	Shm *shm;
	FileOps *fs;
	PageIsSane is_sane;
	int file; /* -1: the file could not be opened */
	uint64_t generation;
	uint64_t hand; /* the page at which the next forget_checks() begins */
	bool has_lost; /* a page is damaged that no checkpoint has */
	/* The pages of a replay: below these numbers they are checked, and the disk knows of them. */
	uint64_t replay_checked;
	uint64_t replay_announced;
	int64_t replay_ahead; /* how many lie between the two */
	uint64_t requested;   /* pages that were read for other processes during the replay */

	alignas(8) uint8_t run[READ_AHEAD * PAGE_BYTES]; /* pages, whose headers are read in place */
};

static bool
has_frame(const Shm *shm, uint64_t number)
{
	return page_whole(number) < shm->layout.frame_count;
}

/*
 * Claims up to `most` absent pages that follow each other, or as many halves.  The first of them is
 * `first`.  While the pages are claimed, only this process changes them.
 */
static uint32_t
claim_run(Shm *shm, uint64_t first, uint32_t most)
{
	uint32_t count = 0;

	while (count < most && has_frame(shm, first + count))
	{
		uint32_t state = PAGE_ABSENT;

		if (!atomic_compare_exchange_strong(&page_meta_of(shm, first + count)->state, &state,
											PAGE_BUSY))
			break;
		count++;
	}
	return count;
}

static int
open_generation(Pager *pager, uint64_t generation)
{
	char name[DATA_NAME_BYTES];

	data_file_name(name, generation);
	pager->generation = generation;
	pager->file = pager->fs->open(pager->fs, name, O_RDWR | O_CREAT);
	return pager->file;
}

Status
pager_create(Shm *shm, FileOps *fs, PageIsSane is_sane, Pager **result)
{
	Pager *pager = calloc(1, sizeof(*pager));
	int file;

	if (pager == NULL)
		return RUSD_NO_MEMORY;
	pager->shm = shm;
	pager->fs = fs;
	pager->is_sane = is_sane;
	file = open_generation(pager, atomic_load(&shm->root->data_generation));
	if (file < 0)
	{
		free(pager);
		return fs_status(file);
	}
	*result = pager;
	return RUSD_OK;
}

void
pager_destroy(Pager *pager)
{
	if (pager == NULL)
		return;
	if (pager->file >= 0)
		pager->fs->close(pager->fs, pager->file);
	free(pager);
}

/*
 * The pages are PAGE_BUSY already.  The applier changes the generation only while no page is absent
 * or busy, so these pages belong to the generation that is read here [pagecache-11].
 */
static ssize_t
read_pages(Pager *pager, uint64_t first, uint32_t count)
{
	FileOps *fs = pager->fs;
	uint64_t generation =
		atomic_load_explicit(&pager->shm->root->data_generation, memory_order_acquire);

	if (generation != pager->generation || pager->file < 0)
	{
		if (pager->file >= 0)
			fs->close(fs, pager->file);
		if (open_generation(pager, generation) < 0)
			return pager->file;
	}
	return fs->pread(fs, pager->file, pager->run, count * page_length(first), page_offset(first));
}

/*
 * A page that no checkpoint has yet was written, but the disk may have lost that: then an older page is
 * in its place.  Only of such a page is the birth known for sure.
 */
static const char *
find_loss(const Shm *shm, const PageMeta *meta, const PageHeader *page)
{
	uint64_t known = atomic_load_explicit(&meta->birth, memory_order_relaxed);

	return known > atomic_load_explicit(&shm->positions->durable_root, memory_order_acquire) &&
				   known != page->birth
			   ? "an older page is in its place"
			   : NULL;
}

/* If `is_wanted` is set, a process has asked for the first page. */
static void
check_run(Pager *pager, uint64_t first, uint32_t count, bool is_wanted)
{
	Shm *shm = pager->shm;
	size_t length = page_length(first);
	ssize_t got = read_pages(pager, first, count);

	pager->requested += is_wanted ? count : 0;
	if (INJECT_ERROR("pager-read"))
		got = -EIO;
	for (uint32_t i = 0; i < count; i++)
	{
		PageMeta *meta = page_meta_of(shm, first + i);
		PageHeader *page = (PageHeader *) (pager->run + i * length);
		const char *defect = got >= (ssize_t) ((i + 1) * length)
								 ? page_defect(page, first + i, pager->is_sane)
								 : "it cannot be read";
		PageState state = PAGE_STORED;

		if (defect == NULL)
			defect = find_loss(shm, meta, page);
		if (defect == NULL)
		{
			atomic_store_explicit(&meta->birth, page->birth, memory_order_relaxed);
			if (page->kind == PAGE_OVERFLOW)
				page_note_next(meta, page_whole(first + i), ((const OverflowPage *) page)->next);
		}
		/* This page was only read ahead.  It is checked again when a process asks for it. */
		else if (i > 0 || !is_wanted)
			state = PAGE_ABSENT;
		else
		{
			state = PAGE_BROKEN;
			log_error("a page of the data file is damaged", LOG_UNSIGNED("page", page_whole(first)),
					  LOG_TEXT("defect", defect), LOG_INTEGER("read", got));
			pager->has_lost |=
				atomic_load_explicit(&meta->birth, memory_order_relaxed) >
				atomic_load_explicit(&shm->positions->durable_root, memory_order_acquire);
		}
		atomic_store_explicit(&meta->state, state, memory_order_release);
	}
}

/* Reads page_wanted only once, because a backend can write anything there at any time. */
static void
serve_slot(Pager *pager, uint32_t slot)
{
	Shm *shm = pager->shm;
	uint64_t wanted = atomic_load_explicit(&shm->areas[slot]->page_wanted, memory_order_acquire);

	if (wanted != 0 && has_frame(shm, wanted - 1))
	{
		uint32_t count = claim_run(shm, wanted - 1, READ_AHEAD);

		if (count > 0)
			check_run(pager, wanted - 1, count, true);
	}
	latch_set(&shm->latches[slot]);
}

/* Raises a counter that is odd while the pager reads pages.  Only the pager writes it. */
static void
count_service(Shm *shm)
{
	_Atomic uint64_t *service = &shm->positions->page_service;

	atomic_store_explicit(service, atomic_load_explicit(service, memory_order_relaxed) + 1,
						  memory_order_release);
}

/*
 * First informs the kernel about all pages that will be read.  So the disk can read them at the
 * same time.
 */
static void
check_next(Pager *pager, uint32_t slot)
{
	Shm *shm = pager->shm;
	FileOps *fs = pager->fs;
	uint64_t next[PAGES_NEXT];
	uint32_t count = 0;

	for (uint32_t i = 0; i < PAGES_NEXT; i++)
	{
		uint64_t number =
			atomic_load_explicit(&shm->areas[slot]->pages_next[i], memory_order_relaxed);

		if (number == 0 || !has_frame(shm, number - 1))
			break;
		if (atomic_load_explicit(&page_meta_of(shm, number - 1)->state, memory_order_relaxed) !=
			PAGE_ABSENT)
			continue;
		next[count++] = number - 1;
		if (fs->expect != NULL && pager->file >= 0)
			fs->expect(fs, pager->file, page_offset(number - 1), page_length(number - 1));
	}
	for (uint32_t i = 0; i < count; i++)
	{
		if (claim_run(shm, next[i], 1) > 0)
			check_run(pager, next[i], 1, true);
	}
}

/* Advances *first to the next page of the replay before `end`.  Returns how many follow each other there. */
static uint32_t
replay_run(const Shm *shm, uint64_t *first, uint64_t end)
{
	uint32_t count = 0;

	while (*first < end && !map_has(shm->replay_pages, *first))
		*first += shm->replay_pages[*first / 64] == 0 ? Min(64 - *first % 64, end - *first) : 1;
	while (count < Min(READ_AHEAD, end - *first) && map_has(shm->replay_pages, *first + count))
		count++;
	return count;
}

/* The disk reads these pages while the pager checks the ones before them. */
static void
announce_replay(Pager *pager, uint64_t end)
{
	FileOps *fs = pager->fs;

	while (pager->replay_ahead < REPLAY_AHEAD && pager->replay_announced < end)
	{
		uint32_t count = replay_run(pager->shm, &pager->replay_announced, end);

		count_service(pager->shm);
		if (count > 0 && fs->expect != NULL && pager->file >= 0)
			fs->expect(fs, pager->file, page_offset(pager->replay_announced), count * PAGE_BYTES);
		count_service(pager->shm);
		pager->replay_announced += count;
		pager->replay_ahead += count;
	}
}

/* Checks some of the pages that the applier has named for its replay.  Returns false if there is no need. */
static bool
check_replay(Pager *pager)
{
	Shm *shm = pager->shm;
	const ShmPositions *positions = shm->positions;
	uint64_t end = atomic_load_explicit(&positions->replay_pages_end, memory_order_acquire);

	if (end == 0)
		pager->requested = 0;
	if (pager->replay_checked >= end ||
		pager->requested * REPLAY_SAMPLE <
			atomic_load_explicit(&positions->replay_pages_count, memory_order_relaxed))
		return false;
	announce_replay(pager, end);
	for (uint32_t pages = 0; pages < REPLAY_STEP && pager->replay_checked < end;)
	{
		uint32_t count = replay_run(shm, &pager->replay_checked, end);
		uint32_t claimed = claim_run(shm, pager->replay_checked, count);

		count_service(shm);
		if (claimed > 0)
			check_run(pager, pager->replay_checked, claimed, false);
		else
			claimed = Min(count, 1); /* somebody has asked for it already */
		count_service(shm);
		pager->replay_checked += claimed;
		pager->replay_ahead -= claimed;
		pages += claimed;
	}
	return true;
}

static void
forget_check(PageMeta *meta)
{
	uint32_t state = PAGE_STORED;

	(void) atomic_compare_exchange_strong(&meta->state, &state, PAGE_ABSENT);
}

/*
 * The kernel may drop a checked page from its file cache, and later read other contents from the
 * disk.  So each call marks some pages as unchecked.  If the cache holds N pages, N calls mark the
 * whole file.
 */
static void
forget_checks(Pager *pager)
{
	Shm *shm = pager->shm;
	uint64_t cached = shm->layout.cached_count;
	RootState root;

	shm_root_read(shm, &root);
	if (cached == 0 || root.pages_end <= cached)
		return;
	for (uint64_t left = root.pages_end / cached + 1; left > 0; left--)
	{
		pager->hand = pager->hand + 1 < root.pages_end ? pager->hand + 1 : 0;
		if (atomic_load_explicit(&shm->page_meta[pager->hand].state, memory_order_relaxed) ==
			PAGE_SPLIT)
		{
			forget_check(&shm->half_meta[2 * pager->hand]);
			forget_check(&shm->half_meta[2 * pager->hand + 1]);
		}
		else
			forget_check(&shm->page_meta[pager->hand]);
	}
}

Status
pager_step(Pager *pager)
{
	Shm *shm = pager->shm;
	uint32_t word = 0;
	uint64_t bits;
	Status status = RUSD_AGAIN;

	while (marks_take(shm->page_marks, &word, &bits))
	{
		for (; bits != 0; bits &= bits - 1)
		{
			uint32_t slot = word * 64 + (uint32_t) __builtin_ctzll(bits);

			if (slot >= shm->layout.slot_count)
				continue;
			count_service(shm);
			serve_slot(pager, slot);
			check_next(pager, slot);
			forget_checks(pager);
			count_service(shm);
			status = RUSD_OK;
		}
		word++;
	}
	/* forget_checks() must also run while no process asks for a page. */
	if (status == RUSD_AGAIN)
		forget_checks(pager);
	if (check_replay(pager))
		status = RUSD_OK;
	return pager->has_lost ? RUSD_DAMAGED : status;
}

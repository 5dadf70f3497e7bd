/*
 * pageread.c
 *	  Reads pages of the data file that processes want, and checks them before anybody uses them.
 *
 * Pager only.  It may block on the data file and on nothing else.  It reads a page into a buffer of
 * its own.  The page is then in the kernel's file cache, where the other processes find it through
 * their mapping of the file.  Readers verify their own copies (copies.c).  The pager schedules the
 * disk reads, validates the structure of pages, and decides whether a page is corrupt.
 *
 * src/backend/storage/pagecache/pageread.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/ipc/area.h"
#include "base/ipc/inject.h"
#include "base/ipc/latch.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "pagecache_int.h"

/* The most pages that are read together. */
#define READ_AHEAD 16
/* So many pages of a replay are checked in one step.  The disk is told of so many more beforehand. */
#define REPLAY_STEP 256
#define REPLAY_AHEAD 1024
/* That begins when one in so many of them was read on request, because a replay may also change only a few keys. */
#define REPLAY_SAMPLE 16

/* Pages, or halves, that follow each other in the file. */
typedef struct Run
{
	uint64_t first;
	uint32_t count;
} Run;

/* What a process needs: first the page that it waits for, and then those that it has named. */
typedef struct Wish
{
	uint32_t slot;
	uint32_t count;
	Run runs[1 + PAGES_NEXT];
} Wish;

struct Pager
{
	Shm *shm;
	FileOps *fs;
	PageIsSane is_sane;
	int file; /* -1: the file could not be opened */
	uint64_t generation;
	uint64_t hand;      /* the page at which the next forget_checks() begins */
	uint64_t hand_rest; /* what its division has left over */
	uint64_t entered; /* pages that had come from the frames into the file cache at the last step */
	uint64_t displaced_rest; /* bytes that serve_and_count() has not counted yet */
	bool is_scarce;          /* page_cache_is_scarce(), as of this step */
	bool was_idle;           /* nobody had asked for a page in the last step */
	Wish wishes[64];         /* those of the word of marks that was served last */
	uint32_t wish_count;
	bool has_lost; /* a page is damaged that no checkpoint has */
	CorruptList corrupt;
	/* The pages of a replay: below these numbers they are checked, and the disk knows of them. */
	uint64_t replay_checked;
	uint64_t replay_announced;
	int64_t replay_ahead; /* how many lie between the two */
	uint64_t requested;   /* pages that were read for other processes during the replay */

	alignas(8) uint8_t run[READ_AHEAD * PAGE_BYTES]; /* pages, whose headers are read in place */
};

static bool
fits_file(const Shm *shm, uint64_t number)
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

	while (count < most && fits_file(shm, first + count))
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
	corrupt_list_load(&pager->corrupt, shm, fs);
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
	if (INJECT_ERROR("pager-read"))
		return -EIO;
	return fs->pread(fs, pager->file, pager->run, count * page_length(first), page_offset(first));
}

/* `got` is the number of bytes that were read at `page`, or -errno.  NULL: the page is intact. */
static const char *
read_defect(const Pager *pager, uint64_t number, const PageHeader *page, ssize_t got)
{
	if (got < 0)
		return strerror((int) -got);
	if ((size_t) got < page_length(number))
		return "the file is truncated";
	return page_defect(page, number, pager->is_sane);
}

static void
mark_broken(Pager *pager, uint64_t number, const char *defect, uint64_t stale_birth)
{
	char name[DATA_NAME_BYTES];

	data_file_name(name, pager->generation);
	log_error("a page of the data file is corrupt: check the disk", LOG_TEXT("file", name),
			  LOG_UNSIGNED("page", page_whole(number)), LOG_TEXT("defect", defect));
	corrupt_list_add(&pager->corrupt, (CorruptPage){pager->generation, number, stale_birth});
	atomic_store_explicit(&page_meta_of(pager->shm, number)->state, PAGE_BROKEN,
						  memory_order_release);
}

/* Makes a claimed page PAGE_STORED or PAGE_BROKEN.  `defect` comes from read_defect(). */
static void
finish_check(Pager *pager, uint64_t number, const PageHeader *page, const char *defect)
{
	PageMeta *meta = page_meta_of(pager->shm, number);
	/* The birth is known if the page has been written or read since the start. */
	uint64_t known = atomic_load_explicit(&meta->birth, memory_order_relaxed);

	if (defect != NULL || (known != 0 && known != page->birth))
	{
		pager->has_lost |= known > atomic_load(&pager->shm->positions->durable_root);
		mark_broken(pager, number, defect != NULL ? defect : DEFECT_STALE,
					defect != NULL ? 0 : page->birth);
		return;
	}
	atomic_store_explicit(&meta->birth, page->birth, memory_order_relaxed);
	if (page->kind == PAGE_OVERFLOW)
		page_note_next(meta, page_whole(number), ((const OverflowPage *) page)->next);
	atomic_store_explicit(&meta->state, PAGE_STORED, memory_order_release);
}

static void
check_run(Pager *pager, uint64_t first, uint32_t count)
{
	size_t length = page_length(first);
	ssize_t got = read_pages(pager, first, count);
	/* One bad sector fails the whole read, but must not condemn the other pages. */
	bool must_split = count > 1 && got < (ssize_t) (count * length);

	if (must_split && got < 0)
		log_warn("could not read several pages of the data file: retrying one at a time",
				 LOG_UNSIGNED("page", page_whole(first)), LOG_ERRNO((int) -got));
	for (uint32_t i = 0; i < count; i++)
	{
		const PageHeader *page = (const PageHeader *) (pager->run + i * length);

		if (must_split)
			check_run(pager, first + i, 1);
		else
			finish_check(pager, first + i, page, read_defect(pager, first + i, page, got));
	}
}

/* Raises a counter that is odd while the pager reads pages.  Only the pager writes it. */
static void
count_service(Shm *shm)
{
	_Atomic uint64_t *service = &shm->positions->page_service;

	atomic_store_explicit(service, atomic_load_explicit(service, memory_order_relaxed) + 1,
						  memory_order_release);
}

/* ---- corrupt pages ---- */

static bool
is_broken(const Shm *shm, uint64_t number)
{
	return atomic_load(&page_meta_of(shm, number)->state) == PAGE_BROKEN;
}

/* Claims a page that is only in the data file, even if it has been checked before. */
static bool
claim_again(Shm *shm, uint64_t number)
{
	uint32_t state = PAGE_STORED;

	return atomic_compare_exchange_strong(&page_meta_of(shm, number)->state, &state, PAGE_BUSY) ||
		   claim_run(shm, number, 1) == 1;
}

/* Checks a claimed page, which must have `birth` and must not have `stale_birth`.  0: unknown. */
static void
check_again(Pager *pager, uint64_t number, uint64_t birth, uint64_t stale_birth)
{
	const PageHeader *page = (const PageHeader *) pager->run;
	const char *defect;

	count_service(pager->shm);
	defect = read_defect(pager, number, page, read_pages(pager, number, 1));
	if (defect == NULL && (page->birth == stale_birth || (birth != 0 && page->birth != birth)))
		mark_broken(pager, number, DEFECT_STALE, page->birth);
	else
		finish_check(pager, number, page, defect);
	count_service(pager->shm);
}

static void
confirm_report(Pager *pager, uint32_t slot)
{
	Shm *shm = pager->shm;
	PageReport report;

	if (likely(!corrupt_report_read(shm, slot, &report)))
		return;
	if (is_broken(shm, report.number))
		corrupt_list_add(&pager->corrupt, (CorruptPage){pager->generation, report.number, 0});
	/* The page can be reused until it is claimed, so the report is validated again. */
	else if (claim_again(shm, report.number))
		check_again(pager, report.number, corrupt_report_holds(shm, &report) ? report.birth : 0, 0);
}

/* A listed page is not PAGE_BROKEN after a restart, or once it has been freed. */
static bool
is_still_corrupt(Pager *pager, CorruptPage page)
{
	Shm *shm = pager->shm;

	if (page.generation != atomic_load(&shm->root->data_generation) || !fits_file(shm, page.number))
		return false;
	if (claim_again(shm, page.number))
		check_again(pager, page.number, 0, page.stale_birth);
	return is_broken(shm, page.number);
}

static void
review_corrupt(Pager *pager)
{
	CorruptList *list = &pager->corrupt;

	/* Until the applier has opened the store, all pages appear to be free. */
	if (list->count > 0 && atomic_load(&pager->shm->positions->applier_turn) > 0 &&
		!shm_store_is_missing(pager->shm))
		for (uint32_t i = list->count; i-- > 0;)
			if (!is_still_corrupt(pager, list->pages[i]))
				corrupt_list_remove(list, i);
	if (likely(!list->has_changed))
		return;
	count_service(pager->shm);
	corrupt_list_publish(list, pager->shm, pager->fs);
	count_service(pager->shm);
}

/* ---- requests ---- */

/* The disk reads these pages while the pager checks others.  The call blocks if the disk's queue is full. */
static void
announce(Pager *pager, Run run)
{
	FileOps *fs = pager->fs;

	if (run.count == 0 || fs->expect == NULL || pager->file < 0)
		return;
	count_service(pager->shm);
	fs->expect(fs, pager->file, page_offset(run.first), run.count * page_length(run.first));
	count_service(pager->shm);
}

/*
 * Reads each word only once, because a backend can write anything there at any time.
 *
 * If the file cache can hold all data, somebody will need the neighbours of the page, too.  Otherwise they
 * would only displace other pages.
 */
static void
hear_wish(const Pager *pager, uint32_t slot, Wish *wish)
{
	const BackendArea *area = pager->shm->areas[slot];
	uint64_t wanted = atomic_load_explicit(&area->page_wanted, memory_order_acquire);
	uint32_t most = pager->is_scarce ? 1 : READ_AHEAD;
	Run *last = wish->runs;

	/* If no page is wanted, this is PAGE_NONE, which has no frame. */
	*last = (Run){.first = wanted - 1};
	while (last->count < most && page_is_absent(pager->shm, last->first + last->count))
		last->count++;
	for (uint32_t i = 0; i < PAGES_NEXT; i++)
	{
		uint64_t named = atomic_load_explicit(&area->pages_next[i], memory_order_relaxed);

		if (named-- == 0)
			break;
		if (!page_is_absent(pager->shm, named) || named - last->first < last->count)
			continue;
		if (named == last->first + last->count && last->count < READ_AHEAD)
			last->count++;
		else
			*++last = (Run){.first = named, .count = 1};
	}
	wish->slot = slot;
	wish->count = (uint32_t) (last - wish->runs) + 1;
}

/* Skips the pages that were read for another process meanwhile.  Returns how many bytes it has read. */
static uint64_t
serve_run(Pager *pager, Run run)
{
	uint32_t pages = 0;

	count_service(pager->shm);
	for (uint32_t at = 0; at < run.count;)
	{
		uint32_t count = claim_run(pager->shm, run.first + at, run.count - at);

		if (count > 0)
			check_run(pager, run.first + at, count);
		pages += count;
		at += Max(count, 1);
	}
	count_service(pager->shm);
	pager->requested += pages;
	return pages * page_length(run.first);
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

static void
announce_replay(Pager *pager, uint64_t end)
{
	while (pager->replay_ahead < REPLAY_AHEAD && pager->replay_announced < end)
	{
		uint32_t count = replay_run(pager->shm, &pager->replay_announced, end);

		announce(pager, (Run){pager->replay_announced, count});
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
			check_run(pager, pager->replay_checked, claimed);
		else
			claimed = Min(count, 1); /* somebody has asked for it already */
		count_service(shm);
		pager->replay_checked += claimed;
		pager->replay_ahead -= claimed;
		pages += claimed;
	}
	return true;
}

/* Was the page just read for a process that has not seen it yet? */
static bool
is_unseen(const Pager *pager, uint64_t number)
{
	for (const Wish *wish = pager->wishes; wish < pager->wishes + pager->wish_count; wish++)
		if (wish->runs[0].first == number &&
			atomic_load_explicit(&pager->shm->areas[wish->slot]->page_wanted,
								 memory_order_relaxed) == number + 1)
			return true;
	return false;
}

/* [pager-3] If one wish fills the cache, its reader would otherwise ask for ever. */
static void
forget_check(const Pager *pager, uint64_t number)
{
	uint32_t state = PAGE_STORED;

	if (!is_unseen(pager, number))
		(void) atomic_compare_exchange_strong(&page_meta_of(pager->shm, number)->state, &state,
											  PAGE_ABSENT);
}

/*
 * The kernel may drop a checked page from its file cache, and a reader would then wait for the disk
 * one page at a time.  So some pages become unchecked for each one that `comes` into the cache.  If the cache holds N
 * pages, the whole file is unchecked after N of them.
 */
static void
forget_checks(Pager *pager, uint64_t pages_end, uint64_t comes)
{
	Shm *shm = pager->shm;
	uint64_t cached = shm->layout.cached_count;
	uint64_t due = pager->hand_rest + Min(comes, cached) * pages_end;

	if (cached == 0 || pages_end <= cached)
		return;
	pager->hand_rest = due % cached;
	for (uint64_t left = due / cached; left > 0; left--)
	{
		pager->hand = pager->hand + 1 < pages_end ? pager->hand + 1 : 0;
		if (atomic_load_explicit(&shm->page_meta[pager->hand].state, memory_order_relaxed) ==
			PAGE_SPLIT)
		{
			forget_check(pager, PAGE_HALF + 2 * pager->hand);
			forget_check(pager, PAGE_HALF + 2 * pager->hand + 1);
		}
		else
			forget_check(pager, pager->hand);
	}
}

/*
 * Hears all of these slots first, so that the disk reads for them at the same time.  Returns how many
 * bytes it has checked.
 */
static uint64_t
serve_slots(Pager *pager, uint32_t word, uint64_t bits)
{
	Shm *shm = pager->shm;
	Wish *end = pager->wishes;
	uint64_t bytes = 0;

	for (; bits != 0; bits &= bits - 1)
	{
		uint32_t slot = word * 64 + (uint32_t) __builtin_ctzll(bits);

		if (slot < shm->layout.slot_count)
		{
			confirm_report(pager, slot);
			hear_wish(pager, slot, end++);
		}
	}
	pager->wish_count = (uint32_t) (end - pager->wishes);
	/*
	 * What is waited for comes first.  The run that is read first is not announced.  Only then does the kernel
	 * notice a reader who goes through the file in its order, and reads ahead of him.
	 */
	for (const Wish *wish = pager->wishes + 1; wish < end; wish++)
		announce(pager, wish->runs[0]);
	for (const Wish *wish = pager->wishes; wish < end; wish++)
		for (uint32_t i = 1; i < wish->count; i++)
			announce(pager, wish->runs[i]);
	for (const Wish *wish = pager->wishes; wish < end; wish++)
	{
		bytes += serve_run(pager, wish->runs[0]);
		latch_set(&shm->latches[wish->slot]);
	}
	for (const Wish *wish = pager->wishes; wish < end; wish++)
		for (uint32_t i = 1; i < wish->count; i++)
			bytes += serve_run(pager, wish->runs[i]);
	return bytes;
}

/*
 * Serves the slots, and returns how many pages that has displaced from the file cache: as many as the disk
 * has read.  If the data may fit, a wish displaces one at most.
 *
 * [pager-4] If a page that was in the cache counted in full, each check would undo another one.  But it must
 * count, because the pager does not see what the disk reads for backends.  It counts half, as cached_count is
 * half of the cache.  So checks go on for ever just if the pages that are read do not fit.
 */
static uint64_t
serve_and_count(Pager *pager, uint32_t word, uint64_t bits)
{
	FileOps *fs = pager->fs;
	uint64_t before = fs->fetched != NULL ? fs->fetched(fs) : 0;
	uint64_t checked = serve_slots(pager, word, bits);
	uint64_t fetched = fs->fetched != NULL ? fs->fetched(fs) - before : checked;
	uint64_t bytes = pager->displaced_rest + Max(fetched, checked / 2);

	pager->displaced_rest = bytes % PAGE_BYTES;
	return pager->is_scarce ? bytes / PAGE_BYTES : Min(bytes / PAGE_BYTES, pager->wish_count);
}

Status
pager_step(Pager *pager)
{
	Shm *shm = pager->shm;
	uint64_t entered = atomic_load_explicit(&shm->positions->frames_vacated, memory_order_relaxed);
	uint64_t comes;
	uint32_t word = 0;
	uint64_t bits;
	RootState root;
	Status status = RUSD_AGAIN;

	shm_root_read(shm, &root);
	pager->is_scarce = page_cache_is_scarce(shm, root.pages_end);
	comes = pager->is_scarce ? entered - pager->entered : 0;
	pager->entered = entered;
	for (; marks_take(shm->page_marks, &word, &bits); word++)
	{
		comes += serve_and_count(pager, word, bits);
		status = RUSD_OK;
	}
	/* Other programs fill the cache, too.  So the checks of a quiet node are forgotten in the end. */
	comes += status == RUSD_AGAIN && pager->was_idle;
	pager->was_idle = status == RUSD_AGAIN;
	forget_checks(pager, root.pages_end, comes);
	if (check_replay(pager))
		status = RUSD_OK;
	review_corrupt(pager);
	return pager->has_lost ? RUSD_DAMAGED : status;
}

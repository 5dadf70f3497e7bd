/*
 * pageread.c
 *	  Reads and validates the pages of the data file that other processes request.
 *
 * Pager only.  It may block on the data file and on nothing else.  It reads a page into a buffer of
 * its own.  The page is then in the OS page cache, where the other processes find it through their
 * mapping of the file.  Readers verify their own copies (copies.c).  The pager schedules the disk
 * reads, validates the structure of pages, and decides whether a page is corrupt.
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

/* The maximum number of pages per read. */
#define READ_AHEAD 16
/* Pages of a replay that one step validates, and that are prefetched beyond those. */
#define REPLAY_STEP 256
#define REPLAY_AHEAD 1024
/*
 * Prefetching starts once this fraction of them was requested, because a replay may change few
 * keys.
 */
#define REPLAY_SAMPLE 16

/* Consecutive pages, or half pages, of the file. */
typedef struct Run
{
	uint64_t first;
	uint32_t count;
} Run;

/* The page that a process waits for, followed by its prefetch hints. */
typedef struct ReadRequest
{
	uint32_t slot;
	uint32_t count;
	Run runs[1 + PAGES_NEXT];
} ReadRequest;

struct Pager
{
	Shm *shm;
	FileOps *fs;
	PageIsSane is_sane;
	int file; /* -1: the file could not be opened */
	uint64_t generation;
	uint64_t hand;           /* where invalidate_pages() resumes */
	uint64_t hand_remainder; /* of its division */
	uint64_t entered; /* frames_vacated at the last step: pages evicted to the OS page cache */
	uint64_t displaced_remainder; /* bytes that serve_and_count() has not counted yet */
	bool is_scarce;               /* page_cache_is_scarce(), as of this step */
	bool was_idle;                /* the last step had no requests */
	ReadRequest requests[64];     /* from the word of marks that was served last */
	uint32_t request_count;
	bool has_lost_page; /* a corrupt page is in no checkpoint */
	CorruptList corrupt;
	/* The pages of a replay below these numbers are validated and prefetched, respectively. */
	uint64_t replay_checked;
	uint64_t replay_prefetched;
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
 * Claims up to `max_pages` consecutive absent pages or half pages, starting at `first`.  Only this
 * process changes a claimed page.
 */
static uint32_t
claim_run(Shm *shm, uint64_t first, uint32_t max_pages)
{
	uint32_t count = 0;

	while (count < max_pages && fits_file(shm, first + count))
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
		pager->has_lost_page |= known > atomic_load(&pager->shm->positions->durable_root);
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
toggle_busy(Shm *shm)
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

	toggle_busy(pager->shm);
	defect = read_defect(pager, number, page, read_pages(pager, number, 1));
	if (defect == NULL && (page->birth == stale_birth || (birth != 0 && page->birth != birth)))
		mark_broken(pager, number, DEFECT_STALE, page->birth);
	else
		finish_check(pager, number, page, defect);
	toggle_busy(pager->shm);
}

static void
confirm_report(Pager *pager, uint32_t slot)
{
	Shm *shm = pager->shm;
	PageReport report;

	if (likely(!corrupt_report_read(shm, slot, &report)))
		return;
	if (report.birth == REPORT_OF_VALUE)
		(void) condition_raise(shm->areas[PROC_PAGER], CONDITION_VALUE_CORRUPT,
							   atomic_load(&shm->root->data_generation));
	else if (is_broken(shm, report.number))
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

/* The condition ends when a snapshot replaces the data file.  Its detail is the file's generation. */
static void
review_corrupt_value(Shm *shm)
{
	BackendArea *own = shm->areas[PROC_PAGER];
	const ConditionState *state = &own->conditions[CONDITION_VALUE_CORRUPT];

	if (unlikely(atomic_load(&state->until_ns) != 0) &&
		atomic_load(&state->detail) != atomic_load(&shm->root->data_generation))
		(void) condition_clear(own, CONDITION_VALUE_CORRUPT);
}

static void
review_corrupt(Pager *pager)
{
	CorruptList *list = &pager->corrupt;

	review_corrupt_value(pager->shm);
	/* Until the applier has opened the store, all pages appear to be free. */
	if (list->count > 0 && atomic_load(&pager->shm->positions->applier_turn) > 0 &&
		!shm_store_is_missing(pager->shm))
		for (uint32_t i = list->count; i-- > 0;)
			if (!is_still_corrupt(pager, list->pages[i]))
				corrupt_list_remove(list, i);
	if (likely(!list->has_changed))
		return;
	toggle_busy(pager->shm);
	corrupt_list_publish(list, pager->shm, pager->fs);
	toggle_busy(pager->shm);
}

/* ---- requests ---- */

/* Starts an asynchronous read.  Blocks if the disk's queue is full. */
static void
prefetch_run(Pager *pager, Run run)
{
	FileOps *fs = pager->fs;

	if (run.count == 0 || fs->expect == NULL || pager->file < 0)
		return;
	toggle_busy(pager->shm);
	fs->expect(fs, pager->file, page_offset(run.first), run.count * page_length(run.first));
	toggle_busy(pager->shm);
}

/*
 * Reads each word only once, because a backend can write anything there at any time.
 *
 * If the OS page cache can hold all data, the neighbours of the page will be needed too.  Otherwise
 * they would only displace other pages.
 */
static void
collect_request(const Pager *pager, uint32_t slot, ReadRequest *request)
{
	const BackendArea *area = pager->shm->areas[slot];
	uint64_t wanted = atomic_load_explicit(&area->page_wanted, memory_order_acquire);
	uint32_t max_pages = pager->is_scarce ? 1 : READ_AHEAD;
	Run *last = request->runs;

	/* If no page is wanted, this is PAGE_NONE, which has no frame. */
	*last = (Run){.first = wanted - 1};
	while (last->count < max_pages && page_is_absent(pager->shm, last->first + last->count))
		last->count++;
	for (uint32_t i = 0; i < PAGES_NEXT; i++)
	{
		uint64_t hint = atomic_load_explicit(&area->pages_next[i], memory_order_relaxed);

		if (hint-- == 0)
			break;
		if (!page_is_absent(pager->shm, hint) || hint - last->first < last->count)
			continue;
		if (hint == last->first + last->count && last->count < READ_AHEAD)
			last->count++;
		else
			*++last = (Run){.first = hint, .count = 1};
	}
	request->slot = slot;
	request->count = (uint32_t) (last - request->runs) + 1;
}

/* Skips pages that were read for another process meanwhile.  Returns the number of bytes read. */
static uint64_t
serve_run(Pager *pager, Run run)
{
	uint32_t pages = 0;

	toggle_busy(pager->shm);
	for (uint32_t at = 0; at < run.count;)
	{
		uint32_t count = claim_run(pager->shm, run.first + at, run.count - at);

		if (count > 0)
			check_run(pager, run.first + at, count);
		pages += count;
		at += Max(count, 1);
	}
	toggle_busy(pager->shm);
	pager->requested += pages;
	return pages * page_length(run.first);
}

/*
 * Advances *first to the next page of the replay before `end`, and returns the length of its run.
 */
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
prefetch_replay(Pager *pager, uint64_t end)
{
	while (pager->replay_ahead < REPLAY_AHEAD && pager->replay_prefetched < end)
	{
		uint32_t count = replay_run(pager->shm, &pager->replay_prefetched, end);

		prefetch_run(pager, (Run){pager->replay_prefetched, count});
		pager->replay_prefetched += count;
		pager->replay_ahead += count;
	}
}

/* Validates some of the pages that the applier listed for its replay.  Returns false if idle. */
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
	prefetch_replay(pager, end);
	for (uint32_t pages = 0; pages < REPLAY_STEP && pager->replay_checked < end;)
	{
		uint32_t count = replay_run(shm, &pager->replay_checked, end);
		uint32_t claimed = claim_run(shm, pager->replay_checked, count);

		toggle_busy(shm);
		if (claimed > 0)
			check_run(pager, pager->replay_checked, claimed);
		else
			claimed = Min(count, 1); /* already requested */
		toggle_busy(shm);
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
	for (const ReadRequest *request = pager->requests;
		 request < pager->requests + pager->request_count; request++)
		if (request->runs[0].first == number &&
			atomic_load_explicit(&pager->shm->areas[request->slot]->page_wanted,
								 memory_order_relaxed) == number + 1)
			return true;
	return false;
}

/* [pager-3] Spares unseen pages, or a request that fills the cache would be repeated forever. */
static void
invalidate_page(const Pager *pager, uint64_t number)
{
	uint32_t state = PAGE_STORED;

	if (!is_unseen(pager, number))
		(void) atomic_compare_exchange_strong(&page_meta_of(pager->shm, number)->state, &state,
											  PAGE_ABSENT);
}

/*
 * The kernel may evict a validated page from the OS page cache, and readers would then wait for the
 * disk one page at a time.  So each page `added` to the cache invalidates some pages, at a rate
 * that covers the whole file once per cache size.
 */
static void
invalidate_pages(Pager *pager, uint64_t pages_end, uint64_t added)
{
	Shm *shm = pager->shm;
	uint64_t cached = shm->layout.cached_count;
	uint64_t due = pager->hand_remainder + Min(added, cached) * pages_end;

	if (cached == 0 || pages_end <= cached)
		return;
	pager->hand_remainder = due % cached;
	for (uint64_t left = due / cached; left > 0; left--)
	{
		pager->hand = pager->hand + 1 < pages_end ? pager->hand + 1 : 0;
		if (atomic_load_explicit(&shm->page_meta[pager->hand].state, memory_order_relaxed) ==
			PAGE_SPLIT)
		{
			invalidate_page(pager, PAGE_HALF + 2 * pager->hand);
			invalidate_page(pager, PAGE_HALF + 2 * pager->hand + 1);
		}
		else
			invalidate_page(pager, pager->hand);
	}
}

/*
 * Collects the requests of all these slots first, so that their reads overlap.  Returns the number
 * of bytes validated.
 */
static uint64_t
serve_slots(Pager *pager, uint32_t word, uint64_t bits)
{
	Shm *shm = pager->shm;
	ReadRequest *end = pager->requests;
	uint64_t bytes = 0;

	for (; bits != 0; bits &= bits - 1)
	{
		uint32_t slot = word * 64 + (uint32_t) __builtin_ctzll(bits);

		if (slot < shm->layout.slot_count)
		{
			confirm_report(pager, slot);
			collect_request(pager, slot, end++);
		}
	}
	pager->request_count = (uint32_t) (end - pager->requests);
	/*
	 * Awaited pages come first.  The first run is not prefetched, because only then does the kernel
	 * detect a sequential reader and read ahead.
	 */
	for (const ReadRequest *request = pager->requests + 1; request < end; request++)
		prefetch_run(pager, request->runs[0]);
	for (const ReadRequest *request = pager->requests; request < end; request++)
		for (uint32_t i = 1; i < request->count; i++)
			prefetch_run(pager, request->runs[i]);
	for (const ReadRequest *request = pager->requests; request < end; request++)
	{
		bytes += serve_run(pager, request->runs[0]);
		latch_set(&shm->latches[request->slot]);
	}
	for (const ReadRequest *request = pager->requests; request < end; request++)
		for (uint32_t i = 1; i < request->count; i++)
			bytes += serve_run(pager, request->runs[i]);
	return bytes;
}

/*
 * Serves the slots, and returns the number of pages that this displaced from the OS page cache,
 * which is the number read from disk.  If the data may fit, a request displaces at most one.
 *
 * [pager-4] If a cache hit counted in full, each validation would undo another.  But it must count,
 * because the pager does not see the disk reads of backends.  It counts half, as cached_count is
 * half of the cache.  So validation continues indefinitely only if the working set does not fit.
 */
static uint64_t
serve_and_count(Pager *pager, uint32_t word, uint64_t bits)
{
	FileOps *fs = pager->fs;
	uint64_t before = fs->fetched != NULL ? fs->fetched(fs) : 0;
	uint64_t checked = serve_slots(pager, word, bits);
	uint64_t fetched = fs->fetched != NULL ? fs->fetched(fs) - before : checked;
	uint64_t bytes = pager->displaced_remainder + Max(fetched, checked / 2);

	pager->displaced_remainder = bytes % PAGE_BYTES;
	return pager->is_scarce ? bytes / PAGE_BYTES : Min(bytes / PAGE_BYTES, pager->request_count);
}

Status
pager_step(Pager *pager)
{
	Shm *shm = pager->shm;
	uint64_t entered = atomic_load_explicit(&shm->positions->frames_vacated, memory_order_relaxed);
	uint64_t added;
	uint32_t word = 0;
	uint64_t bits;
	RootState root;
	Status status = RUSD_AGAIN;

	shm_root_read(shm, &root);
	pager->is_scarce = page_cache_is_scarce(shm, root.pages_end);
	added = pager->is_scarce ? entered - pager->entered : 0;
	pager->entered = entered;
	for (; marks_take(shm->page_marks, &word, &bits); word++)
	{
		added += serve_and_count(pager, word, bits);
		status = RUSD_OK;
	}
	/* Other programs fill the cache too, so even an idle node eventually invalidates its pages. */
	added += status == RUSD_AGAIN && pager->was_idle;
	pager->was_idle = status == RUSD_AGAIN;
	invalidate_pages(pager, root.pages_end, added);
	if (check_replay(pager))
		status = RUSD_OK;
	review_corrupt(pager);
	return pager->has_lost_page ? RUSD_DAMAGED : status;
}

Status
pager_wait_inline(PageAccess *access)
{
	(void) pager_step(access->arg); /* the reader of the page gets any error */
	return RUSD_OK;
}

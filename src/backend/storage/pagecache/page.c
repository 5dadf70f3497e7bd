/*
 * page.c
 *	  The slow path of page_get().
 *
 * Runs in any process.  A page that has not been validated since startup is first validated by the
 * pager (pageread.c), while this process sleeps.
 *
 * src/backend/storage/pagecache/page.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/mman.h>

#include "base/ipc/area.h"
#include "base/ipc/inject.h"
#include "base/ipc/latch.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "base/ipc/shmem.h"
#include "base/ipc/slot.h"
#include "base/port/crc32c.h"
#include "base/utils/log.h"
#include "pagecache_int.h"

#define WAIT_TICK_MS 100
/* The pager reads this many in one call with the requested page. */
#define PREFETCH_PAGES 15

Status
page_wait_latch(PageAccess *access)
{
	Latch *latch = &access->shm->latches[access->slot];

	/* The caller checks again after a timeout too. */
	(void) latch_wait(latch, WAIT_TICK_MS, WAIT_EVENT_PAGE_WANTED);
	latch_reset(latch);
	return RUSD_OK;
}

/* A faulty backend may clear the mark, so page_fault() repeats the request until it is served. */
static void
request_page(PageAccess *access, uint64_t number)
{
	atomic_store_explicit(&access->area->page_wanted, number + 1, memory_order_relaxed);
	marks_set(access->shm->page_marks, access->slot);
	latch_set(&access->shm->latches[PROC_PAGER]);
}

void
page_drop_file(Shm *shm)
{
	/*
	 * If `fs` is NULL, this process cannot open files, and so keeps the old generation
	 * (see_other_file()).
	 */
	if (shm->fs != NULL)
	{
		if (shm->file_pages != NULL)
			shm->fs->unmap(shm->fs, shm->file_pages, shm->layout.frame_count * PAGE_BYTES);
		shm->file_generation =
			atomic_load_explicit(&shm->root->data_generation, memory_order_relaxed);
	}
	shm->file_pages = NULL;
	page_drop_copies(shm);
}

void
page_expect(PageAccess *access, const uint64_t *numbers, uint32_t count)
{
	_Atomic uint64_t *next = access->area == NULL ? NULL : access->area->pages_next;

	if (next == NULL)
		return;
	count = Min(count, PAGES_NEXT);
	for (uint32_t i = 0; i < count; i++)
		atomic_store_explicit(&next[i], numbers[i] + 1, memory_order_relaxed);
	if (count < PAGES_NEXT)
		atomic_store_explicit(&next[count], 0, memory_order_relaxed);
}

void
page_expect_run(PageAccess *access, uint64_t first, uint64_t count)
{
	uint64_t next[PREFETCH_PAGES];

	count = Min(count, PREFETCH_PAGES);
	for (uint64_t i = 0; i < count; i++)
		next[i] = first + i;
	page_expect(access, next, (uint32_t) count);
}

/* Does not wait.  Returns RUSD_AGAIN if the pager must validate the page first. */
static Status
find_page(PageAccess *access, uint32_t set, uint64_t number, uint64_t birth,
		  const PageHeader **page)
{
	const PageMeta *meta = page_meta_of(access->shm, number);
	uint32_t state = atomic_load_explicit(&meta->state, memory_order_acquire);

	if (state == PAGE_ABSENT && access->scan_check != NULL && birth != 0)
		return page_copy(access, set, number, birth, access->scan_check, page);
	if (state == PAGE_ABSENT || state == PAGE_BUSY)
		return RUSD_AGAIN;
	if (state == PAGE_BROKEN)
		return corrupt_report(access, number, birth, NULL);
	if (state == PAGE_FREE || state == PAGE_SPLIT || birth == 0)
		return corrupt_report(access, number, birth, "reference to an unused page");
	if (atomic_load_explicit(&meta->birth, memory_order_relaxed) != birth)
		return corrupt_report(access, number, birth, DEFECT_STALE);
	if (state != PAGE_RESIDENT)
		return page_copy(access, set, number, birth, NULL, page);
	*page = page_in_frame(access->shm, number);
	return RUSD_OK;
}

static void
clear_request(PageAccess *access)
{
	atomic_store_explicit(&access->area->page_wanted, 0, memory_order_relaxed);
	page_expect(access, NULL, 0);
}

Status
page_fault(PageAccess *access, uint32_t set, uint64_t number, uint64_t birth,
		   const PageHeader **page)
{
	bool requested = false;
	Status status;

	if (page_whole(number) >= access->shm->layout.frame_count)
		return corrupt_report(access, number, birth, "page number out of range");
	while ((status = find_page(access, set, number, birth, page)) == RUSD_AGAIN)
	{
		if (access->wait == NULL)
			return RUSD_DAMAGED;
		if (access->missed != NULL)
		{
			Check(access->missed->count < lengthof(access->missed->numbers));
			access->missed->numbers[access->missed->count++] = number;
			break;
		}
		request_page(access, number);
		requested = true;
		status = access->wait(access);
		if (status != RUSD_OK)
			break;
	}
	if (requested && status != RUSD_AGAIN)
		clear_request(access);
	return status;
}

static bool
needs_pager(const Shm *shm, uint64_t number)
{
	uint32_t state = atomic_load_explicit(&page_meta_of(shm, number)->state, memory_order_acquire);

	return state == PAGE_ABSENT || state == PAGE_BUSY;
}

void
page_fetch_missed(PageAccess *access, PagesMissed *missed)
{
	Status status = RUSD_OK;

	for (uint32_t i = 0; i < missed->count; i++)
	{
		while (status == RUSD_OK && needs_pager(access->shm, missed->numbers[i]))
		{
			page_expect(access, missed->numbers + i + 1, missed->count - i - 1);
			request_page(access, missed->numbers[i]);
			status = access->wait(access);
		}
	}
	clear_request(access);
	missed->count = 0;
}

/* The birth of an absent page is unknown until the pager has read it. */
Status
page_get_pinned(PageAccess *access, uint64_t number, const PageHeader **page)
{
	const _Atomic uint64_t *birth = &page_meta_of(access->shm, number)->birth;

	if (atomic_load(birth) == 0)
		page_fetch_missed(access, &(PagesMissed){.count = 1, .numbers = {number}});
	return page_get(access, number, atomic_load(birth), page);
}

bool
page_is_awaited(PageAccess *access)
{
	uint64_t wanted;

	if (access->area == NULL)
		return false;
	wanted = atomic_load_explicit(&access->area->page_wanted, memory_order_relaxed);
	if (wanted == 0)
		return false;
	if (needs_pager(access->shm, wanted - 1))
		return true;
	clear_request(access);
	return false;
}

/*
 * [pagecache-19] A page that the root does not reach may be reused meanwhile.  The order of the loads
 * ensures that the state or death of that later use comes with its birth, which is above `root`.
 */
bool
page_is_in_root(const Shm *shm, uint64_t number, uint64_t root)
{
	const PageMeta *meta = page_meta_of(shm, number);
	uint32_t state = atomic_load_explicit(&meta->state, memory_order_acquire);
	uint64_t death = atomic_load_explicit(&meta->death, memory_order_acquire);
	uint64_t birth = atomic_load_explicit(&meta->birth, memory_order_relaxed);

	return state != PAGE_FREE && state != PAGE_SPLIT && birth <= root &&
		   (death <= birth || death > root);
}

void
page_run_read(const Shm *shm, PageRun *run, uint64_t first, uint64_t count)
{
	char name[DATA_NAME_BYTES];
	ssize_t got = 0;
	RootState root;
	FileOps *fs;
	int file;

	Check(count <= PAGE_RUN_MAX);
	shm_root_read(shm, &root);
	fs = page_cache_is_scarce(shm, root.pages_end) ? fs_uncached(shm->fs) : shm->fs;
	data_file_name(name, atomic_load(&shm->root->data_generation));
	if ((file = fs->open(fs, name, O_RDONLY)) >= 0)
	{
		got = fs->pread(fs, file, run->bytes, count * PAGE_BYTES, first * PAGE_BYTES);
		fs->close(fs, file);
	}
	run->first = first;
	run->count = (uint64_t) Max(got, 0) / PAGE_BYTES;
}

/* A bad copy is no error yet: the page may have been written since, or be intact in the cache. */
Status
page_run_get(PageAccess *access, const PageRun *run, uint64_t number, PageIsSane is_sane,
			 const PageHeader **page)
{
	const PageMeta *meta = page_meta_of(access->shm, number);
	uint32_t state = atomic_load_explicit(&meta->state, memory_order_acquire);
	uint64_t birth = atomic_load_explicit(&meta->birth, memory_order_relaxed);

	if ((state == PAGE_ABSENT || state == PAGE_STORED) &&
		page_whole(number) - run->first < run->count)
	{
		*page = (const PageHeader *) (run->bytes + (page_offset(number) - run->first * PAGE_BYTES));
		if ((birth == 0 || (*page)->birth == birth) &&
			page_defect(*page, number, state == PAGE_ABSENT ? is_sane : NULL) == NULL)
			return RUSD_OK;
	}
	return page_get_pinned(access, number, page);
}

static void
mark_stored(Shm *shm, uint64_t number)
{
	PageMeta *meta = page_meta_of(shm, number);
	uint32_t state = PAGE_FREE;

	if (atomic_load_explicit(&meta->state, memory_order_relaxed) != PAGE_FREE)
		return;
	/*
	 * This page may come from another member.  The other fields may still describe the page
	 * that had this number before.
	 */
	atomic_store_explicit(&meta->death, 0, memory_order_relaxed);
	atomic_store_explicit(&meta->birth, 0, memory_order_relaxed);
	atomic_store_explicit(&meta->to_next, 0, memory_order_relaxed);
	(void) atomic_compare_exchange_strong(&meta->state, &state, PAGE_ABSENT);
}

void
pages_mark_stored(Shm *shm, const uint64_t *map, uint64_t pages)
{
	for (uint64_t page = 0; page < Min(pages, shm->layout.frame_count); page++)
	{
		uint32_t halves = map_halves(map, pages, page);

		if (map_has(map, page))
			mark_stored(shm, page);
		else if (halves != 0)
			atomic_store_explicit(&shm->page_meta[page].state, PAGE_SPLIT, memory_order_relaxed);
		for (uint64_t half = 0; half < 2; half++)
			if ((halves >> half & 1) != 0)
				mark_stored(shm, PAGE_HALF + 2 * page + half);
	}
}

Status
control_read_current(const Shm *shm, FileOps *fs, ControlRecord *record)
{
	if (!shm_store_is_missing(shm))
		return control_read(fs, record);
	*record = (ControlRecord){.generation = atomic_load(&shm->root->data_generation)};
	shm_root_read(shm, &record->root);
	return RUSD_OK;
}

Status
checkpoint_mark_stored(Shm *shm, FileOps *fs)
{
	ControlRecord record;
	uint64_t *used = NULL;
	uint64_t bits = 0;
	Status status = control_read_current(shm, fs, &record);

	if (status == RUSD_OK)
		status = checkpoint_read_used(fs, &record, &used, &bits);
	if (status == RUSD_OK)
		pages_mark_stored(shm, used, bits);
	free(used);
	return status;
}

Status
pager_open_checkpoint(Shm *shm, FileOps *fs, PageIsSane is_sane, PageAccess *access)
{
	Pager *pager = NULL;
	Status status = checkpoint_mark_stored(shm, fs);

	if (status == RUSD_OK)
		status = pager_create(shm, fs, is_sane, &pager);
	*access = (PageAccess){.shm = shm,
						   .area = shm->areas[PROC_PAGER],
						   .slot = PROC_PAGER,
						   .wait = pager_wait_inline,
						   .arg = pager};
	return status;
}

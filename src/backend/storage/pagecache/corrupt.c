/*
 * corrupt.c
 *	  Reports of corrupt pages, and the pager's list of those that it has confirmed.
 *
 * A reader that finds a bad page fails its request and reports the page.  Backends are untrusted,
 * so the pager reads the page itself before it declares the member corrupt [pagecache-16].
 *
 * The pager cannot confirm a bad value in valid pages.  Such a report only raises a warning, so that
 * a backend cannot start a repair.
 *
 * The list is also kept in a file, so that a restart does not hide known corruption.  The file needs
 * no checksum, because the pager verifies each listed page again.
 *
 * src/backend/storage/pagecache/corrupt.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/ipc/condition.h"
#include "base/ipc/latch.h"
#include "base/ipc/marks.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/port/crc32c.h"
#include "base/port/smallfile.h"
#include "base/utils/log.h"
#include "pagecache_int.h"
#include "storage/pagecache/checkpoint.h"

/*
 * Ties a report to the current use of the page.  The seal no longer matches if the report is torn or
 * overwritten, or if the page was reused after the reader released its pin.  It is never 0.
 */
static uint64_t
report_seal(const Shm *shm, uint64_t number, uint64_t birth)
{
	uint64_t use = birth == REPORT_OF_VALUE ? 0 : atomic_load(&page_meta_of(shm, number)->birth);
	uint64_t words[] = {number, birth, use, atomic_load(&shm->root->data_generation)};

	return (uint64_t) crc32c(0, words, sizeof(words)) + 1;
}

static void
report_send(PageAccess *access, uint64_t number, uint64_t birth)
{
	Shm *shm = access->shm;

	atomic_store(&access->area->bad_page, number);
	atomic_store(&access->area->bad_page_birth, birth);
	atomic_store(&access->area->bad_page_seal, report_seal(shm, number, birth));
	marks_set(shm->page_marks, access->slot);
	latch_set(&shm->latches[PROC_PAGER]);
}

void
page_report_value(PageAccess *access)
{
	report_send(access, 0, REPORT_OF_VALUE);
}

Status
corrupt_report(PageAccess *access, uint64_t number, uint64_t birth, const char *defect)
{
	Shm *shm = access->shm;
	char name[DATA_NAME_BYTES];

	shm->page_failures++;
	data_file_name(name, atomic_load(&shm->root->data_generation));
	if (defect != NULL)
		log_warn("a page of the data file failed verification", LOG_TEXT("file", name),
				 LOG_UNSIGNED("page", page_whole(number)), LOG_TEXT("defect", defect));
	if (access->area != NULL && page_whole(number) < shm->layout.frame_count)
		report_send(access, number, birth);
	return RUSD_DAMAGED;
}

bool
corrupt_report_read(const Shm *shm, uint32_t slot, PageReport *report)
{
	const BackendArea *area = shm->areas[slot];

	report->seal = atomic_load(&area->bad_page_seal);
	report->number = atomic_load(&area->bad_page);
	report->birth = atomic_load(&area->bad_page_birth);
	return report->seal != 0 && page_whole(report->number) < shm->layout.frame_count &&
		   corrupt_report_holds(shm, report);
}

bool
corrupt_report_holds(const Shm *shm, const PageReport *report)
{
	return report->seal == report_seal(shm, report->number, report->birth);
}

/* ---- the list ---- */

static void
corrupt_list_set_condition(const CorruptList *list, Shm *shm)
{
	BackendArea *own = shm->areas[PROC_PAGER];
	uint64_t newest = 0;

	for (uint32_t i = 0; i < list->count; i++)
		newest = Max(newest, list->pages[i].generation + 1);
	atomic_store(&shm->requests->corrupt_generation, newest);
	latch_set(&shm->latches[PROC_RAFT]);
	if (list->count > 0)
		(void) condition_raise(own, CONDITION_DATA_CORRUPT, page_whole(list->pages[0].number));
	else if (condition_clear(own, CONDITION_DATA_CORRUPT))
		log_info("the pages that were corrupt are valid again or no longer in use");
}

void
corrupt_list_load(CorruptList *list, Shm *shm, FileOps *fs)
{
	ssize_t got = fs_read_small(fs, CORRUPT_FILE, list->pages, sizeof(list->pages));

	if (got < 0 && got != -ENOENT)
		log_error("could not read the list of corrupt pages: the data file may be corrupt",
				  LOG_TEXT("file", CORRUPT_FILE), LOG_ERRNO((int) -got));
	list->count = (uint32_t) ((size_t) Max(got, 0) / sizeof(CorruptPage));
	corrupt_list_set_condition(list, shm);
}

void
corrupt_pages_recover(Shm *shm, FileOps *fs)
{
	CorruptList list = {0};

	corrupt_list_load(&list, shm, fs);
}

void
corrupt_list_add(CorruptList *list, CorruptPage page)
{
	for (uint32_t i = 0; i < list->count; i++)
		if (list->pages[i].number == page.number && list->pages[i].generation == page.generation)
			return;
	if (list->count == lengthof(list->pages))
		return;
	list->pages[list->count++] = page;
	list->has_changed = true;
}

void
corrupt_list_remove(CorruptList *list, uint32_t index)
{
	Assert(index < list->count);
	list->pages[index] = list->pages[--list->count];
	list->has_changed = true;
}

/* Returns -errno on failure. */
static int64_t
corrupt_list_write(const CorruptList *list, FileOps *fs)
{
	size_t bytes = list->count * sizeof(CorruptPage);
	int file = file_create(fs, CORRUPT_FILE);
	int64_t result;

	if (file < 0)
		return file;
	result = fs->pwrite(fs, file, list->pages, bytes, 0);
	if (result >= 0)
		result = (size_t) result == bytes ? fs->truncate(fs, file, bytes) : -ENOSPC;
	if (result >= 0)
		result = fs->sync(fs, file);
	fs->close(fs, file);
	return result;
}

void
corrupt_list_publish(CorruptList *list, Shm *shm, FileOps *fs)
{
	int64_t result = list->count > 0 ? corrupt_list_write(list, fs) : fs->unlink(fs, CORRUPT_FILE);

	if (result < 0 && result != -ENOENT)
		log_error("could not save the list of corrupt pages: after a restart, this member reports "
				  "them only when it reads them again",
				  LOG_TEXT("file", CORRUPT_FILE), LOG_ERRNO((int) -result));
	list->has_changed = false;
	corrupt_list_set_condition(list, shm);
}

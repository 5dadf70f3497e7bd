/*
 * scrub.c
 *	  Verifies the pages, map and control record of the last checkpoint, and erases free pages.
 *
 * Only the checkpointer writes these files, evicts pages and replaces the checkpoint, and it runs this
 * code between its own steps.  The checkpoint also pins its pages [pagecache-3].  So nothing that is
 * examined here can be freed, moved or rewritten meanwhile [pagecache-17].  A member without a
 * store has only a placeholder for a checkpoint, and its old files must stay as they are.
 *
 * src/backend/storage/pagecache/scrub.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/ipc/latch.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "checkpoint_int.h"
#include "storage/pagecache/scrub.h"

#define DATA_FILE_CHECK_NS UINT64_C(1000000000)

/* ---- the control record and the map ---- */

bool
checkpoint_control_is_intact(Checkpointer *checkpointer, bool from_disk)
{
	FileOps *fs = checkpointer->fs;

	return shm_store_is_missing(checkpointer->shm) ||
		   control_matches(from_disk ? fs_uncached(fs) : fs, &checkpointer->record);
}

Status
checkpoint_control_rewrite(Checkpointer *checkpointer)
{
	return control_rewrite(checkpointer->fs, &checkpointer->record);
}

/* Reads the map of the checkpoint.  Returns RUSD_NO_MEMORY, or sets *map, which the caller frees. */
static Status
scrub_read_map(const Checkpointer *checkpointer, FileOps *fs, uint64_t **map)
{
	uint64_t pages = Max(checkpointer->record.map_bits, checkpointer->shm->layout.frame_count);

	*map = calloc(map_words(pages), sizeof(uint64_t));
	return *map == NULL ? RUSD_NO_MEMORY : map_read(fs, &checkpointer->record, *map);
}

/* Until its first checkpoint, this process has the map only if it reads the file. */
static bool
scrub_has_map(Checkpointer *checkpointer)
{
	uint64_t *map;

	if (checkpointer->durable_bits == checkpointer->record.map_bits)
		return true;
	if (scrub_read_map(checkpointer, checkpointer->fs, &map) != RUSD_OK)
	{
		free(map);
		return false;
	}
	free(checkpointer->durable_bitmap);
	checkpointer->durable_bitmap = map;
	checkpointer->durable_bits = checkpointer->record.map_bits;
	return true;
}

bool
checkpoint_map_is_intact(Checkpointer *checkpointer, bool from_disk)
{
	uint64_t *map;
	Status status;

	if (checkpointer->record.map_bits == 0 || shm_store_is_missing(checkpointer->shm))
		return true;
	if (!scrub_has_map(checkpointer))
		return false;
	if (!from_disk)
		return map_read(checkpointer->fs, &checkpointer->record, NULL) == RUSD_OK;
	status = scrub_read_map(checkpointer, fs_uncached(checkpointer->fs), &map);
	free(map);
	return status == RUSD_OK || status == RUSD_NO_MEMORY;
}

Status
checkpoint_map_rewrite(Checkpointer *checkpointer)
{
	const ControlRecord *record = &checkpointer->record;
	uint32_t crc;

	if (!scrub_has_map(checkpointer))
		return RUSD_DAMAGED;
	return map_write(checkpointer->fs, record->generation, record->map_file, record->root.number,
					 checkpointer->durable_bitmap, record->map_bits, &crc);
}

/* ---- the data file ---- */

/* Returns how many parts of this page the checkpoint uses: the whole page, or its halves. */
static uint32_t
durable_parts(const Checkpointer *checkpointer, uint64_t page, uint64_t numbers[2])
{
	const uint64_t parts[] = {page, PAGE_HALF + 2 * page, PAGE_HALF + 2 * page + 1};
	uint32_t count = 0;

	for (size_t i = 0; i < lengthof(parts) && count < 2; i++)
		if (map_reaches(checkpointer->durable_bitmap, checkpointer->durable_bits, parts[i]))
			numbers[count++] = parts[i];
	return count;
}

static bool
is_durable_page(const Checkpointer *checkpointer, uint64_t page)
{
	uint64_t numbers[2];

	return durable_parts(checkpointer, page, numbers) > 0;
}

/* The condition lasts as long as the generation, because later writes can hide the fault. */
static void
mark_file_corrupt(Checkpointer *checkpointer, const char *defect)
{
	char name[DATA_NAME_BYTES];

	if (!condition_raise(checkpointer->shm->areas[PROC_CHECKPOINTER], CONDITION_DATA_CORRUPT,
						 CONDITION_NO_DETAIL))
		return;
	repairs_note_found(checkpointer->shm, REPAIR_DATA);
	latch_set(&checkpointer->shm->latches[PROC_RAFT]);
	data_file_name(name, checkpointer->record.generation);
	log_error("the data file is unusable, and a restart needs an intact member: if there is none, "
			  "save a snapshot now",
			  LOG_TEXT("file", name), LOG_TEXT("defect", defect));
}

static bool
file_is_marked_corrupt(const Checkpointer *checkpointer)
{
	const BackendArea *own = checkpointer->shm->areas[PROC_CHECKPOINTER];

	return atomic_load(&own->conditions[CONDITION_DATA_CORRUPT].until_ns) != 0;
}

static bool
file_is_truncated(const Checkpointer *checkpointer, uint64_t size)
{
	uint64_t pages = AlignUp(size, PAGE_BYTES) / PAGE_BYTES;

	if (pages < checkpointer->record.root.pages_used)
		return true;
	for (; pages < Min(checkpointer->durable_bits, checkpointer->durable_end); pages++)
		if (is_durable_page(checkpointer, pages))
			return true;
	return false;
}

static void
check_data_file(Checkpointer *checkpointer)
{
	FileOps *fs = checkpointer->fs;
	int64_t size = fs->size(fs, checkpointer->file);
	char name[DATA_NAME_BYTES];
	int is_named;

	data_file_name(name, checkpointer->record.generation);
	is_named = fs->is_named == NULL ? 1 : fs->is_named(fs, checkpointer->file, name);
	if (is_named == 0 || is_named == -ENOENT)
		mark_file_corrupt(checkpointer, "the file was deleted or replaced");
	else if (size >= 0 && file_is_truncated(checkpointer, (uint64_t) size))
		mark_file_corrupt(checkpointer, "the file is truncated");
}

void
checkpointer_check_file(Checkpointer *checkpointer)
{
	uint64_t now_ns = checkpointer->clock->monotonic_ns(checkpointer->clock);

	if (now_ns < checkpointer->check_file_ns || shm_store_is_missing(checkpointer->shm))
		return;
	checkpointer->check_file_ns = now_ns + DATA_FILE_CHECK_NS;
	check_data_file(checkpointer);
}

/* ---- pages ---- */

/* `got` is the number of bytes that were read at `page`, or -errno.  NULL: the page is intact. */
static const char *
scrub_defect(const Checkpointer *checkpointer, uint64_t number, const PageHeader *page, ssize_t got)
{
	uint64_t birth = atomic_load(&page_meta_of(checkpointer->shm, number)->birth);
	const char *defect;

	if (got < 0)
		return strerror((int) -got);
	if ((size_t) got < page_length(number))
		return "the file is truncated";
	defect = page_defect(page, number, NULL);
	/* The birth is known if the page has been written or read since the start. */
	if (defect == NULL && birth != 0 && page->birth != birth)
		return DEFECT_STALE;
	return defect;
}

static const char *
scrub_read_page(const Checkpointer *checkpointer, FileOps *fs, int file, uint64_t number,
				PageHeader *page)
{
	ssize_t got = fs->pread(fs, file, page, page_length(number), page_offset(number));

	return scrub_defect(checkpointer, number, page, got);
}

/* Takes the page from its frame, or else from the OS page cache. */
static bool
find_intact_copy(const Checkpointer *checkpointer, uint64_t number, PageHeader *page)
{
	uint32_t state = atomic_load(&page_meta_of(checkpointer->shm, number)->state);

	if (state != PAGE_RESIDENT && state != PAGE_LEAVING)
		return scrub_read_page(checkpointer, checkpointer->fs, checkpointer->file, number, page) ==
			   NULL;
	page_seal(page, page_in_frame(checkpointer->shm, number));
	Check(page->number == number && page->birth <= checkpointer->record.root.number);
	return true;
}

/* `file` is open for uncached reads. */
static Status
scrub_suspect(Checkpointer *checkpointer, int file, uint64_t number)
{
	Shm *shm = checkpointer->shm;
	FileOps *fs = checkpointer->fs;
	const PageMeta *meta = page_meta_of(shm, number);
	alignas(8) uint8_t bytes[PAGE_BYTES];
	PageHeader *page = (PageHeader *) bytes;
	/* One bad sector fails the read of a whole run. */
	const char *defect = scrub_read_page(checkpointer, fs_uncached(fs), file, number, page);
	ssize_t written;

	if (defect == NULL)
		return RUSD_OK;
	check_data_file(checkpointer);
	if (file_is_marked_corrupt(checkpointer))
		return RUSD_END;
	if (!find_intact_copy(checkpointer, number, page))
	{
		PageAccess access = {
			.shm = shm, .area = shm->areas[PROC_CHECKPOINTER], .slot = PROC_CHECKPOINTER};

		(void) corrupt_report(&access, number, atomic_load(&meta->birth),
							  atomic_load(&meta->state) == PAGE_BROKEN ? NULL : defect);
		return RUSD_OK;
	}
	written = fs->pwrite(fs, checkpointer->file, page, page_length(number), page_offset(number));
	/* A failed sync may also concern pages of the running checkpoint. */
	if (fs_status(written) == RUSD_IO || (written >= 0 && fs->sync(fs, checkpointer->file) < 0))
		return RUSD_IO;
	if (scrub_read_page(checkpointer, fs_uncached(fs), file, number, page) != NULL)
	{
		mark_file_corrupt(checkpointer, "a corrupt page could not be rewritten");
		return RUSD_END;
	}
	repairs_count_found(shm, REPAIR_DATA);
	repairs_count_repaired(shm, REPAIR_DATA);
	log_warn("rewrote a corrupt page of the data file from memory: check the disk",
			 LOG_UNSIGNED("page", page_whole(number)), LOG_TEXT("defect", defect));
	return RUSD_OK;
}

static Status
scrub_run(Checkpointer *checkpointer, int file, uint64_t first, uint64_t count)
{
	FileOps *disk = fs_uncached(checkpointer->fs);
	uint8_t *run = malloc(count * PAGE_BYTES);
	ssize_t got = run == NULL
					  ? -ENOMEM
					  : disk->pread(disk, file, run, count * PAGE_BYTES, first * PAGE_BYTES);
	Status status = got == -ENOMEM ? RUSD_AGAIN : RUSD_OK;

	for (uint64_t page = first; page < first + count && status == RUSD_OK; page++)
	{
		uint64_t numbers[2];
		uint32_t parts = durable_parts(checkpointer, page, numbers);

		for (uint32_t i = 0; i < parts && status == RUSD_OK; i++)
		{
			ssize_t at = (ssize_t) (page_offset(numbers[i]) - first * PAGE_BYTES);

			if (got <= at || scrub_defect(checkpointer, numbers[i], (const PageHeader *) (run + at),
										  got - at) != NULL)
				status = scrub_suspect(checkpointer, file, numbers[i]);
		}
	}
	free(run);
	return status;
}

uint64_t
checkpoint_scrub_bytes(const Checkpointer *checkpointer)
{
	return checkpointer->record.root.pages_used * PAGE_BYTES;
}

/*
 * While a snapshot is being installed, page_meta may describe the other generation.  The applier
 * switches only after the checkpointer has, so this cannot become false during a step.
 */
static bool
pages_are_described(const Checkpointer *checkpointer)
{
	return !checkpointer->has_old && !generation_is_wanted(checkpointer) &&
		   !shm_store_is_missing(checkpointer->shm);
}

Status
checkpoint_scrub_pages(Checkpointer *checkpointer, uint64_t *next, uint64_t *bytes)
{
	FileOps *disk = fs_uncached(checkpointer->fs);
	uint64_t end = Min(checkpointer->record.map_bits, checkpointer->shm->layout.frame_count);
	uint64_t count = 0;
	uint64_t used = 0;
	char name[DATA_NAME_BYTES];
	Status status;
	int file;

	if (!pages_are_described(checkpointer) || !scrub_has_map(checkpointer))
		return RUSD_AGAIN;
	while (*next < end && !is_durable_page(checkpointer, *next))
		++*next;
	if (*next >= end || file_is_marked_corrupt(checkpointer))
		return RUSD_END;
	for (uint64_t i = 0; i < RUN_PAGES && *next + i < end; i++)
	{
		if (!is_durable_page(checkpointer, *next + i))
			continue;
		count = i + 1;
		used++;
	}
	data_file_name(name, checkpointer->record.generation);
	file = disk->open(disk, name, O_RDONLY);
	if (file < 0)
		return RUSD_AGAIN; /* checkpointer_check_file() reports a missing file */
	status = scrub_run(checkpointer, file, *next, count);
	disk->close(disk, file);
	if (status == RUSD_OK)
	{
		*next += count;
		*bytes += used * PAGE_BYTES;
	}
	return status;
}

/*
 * [pagecache-21] Zeroes a page or half that has the bytes of an earlier use.  The applier may allocate
 * it meanwhile, but only this process writes it.  Returns RUSD_AGAIN while a reader holds it.
 */
static Status
erase_part(Checkpointer *checkpointer, ShmErasure *erasure, uint64_t number, bool *has_written)
{
	static const uint8_t zeros[PAGE_BYTES];
	FileOps *fs = checkpointer->fs;
	const PageMeta *meta = page_meta_of(checkpointer->shm, number);
	uint32_t state = meta->state;
	uint64_t death = meta->death, birth = meta->birth;
	alignas(8) uint8_t bytes[PAGE_BYTES] = {0}, sealed[PAGE_BYTES];
	PageHeader *page = (PageHeader *) bytes;
	ssize_t got = fs->pread(fs, checkpointer->file, page, page_length(number), page_offset(number));

	if (got <= 0 || memcmp(bytes, zeros, (size_t) got) == 0)
		return fs_status(Min(got, 0));
	if ((state == PAGE_FREE || (state == PAGE_RESIDENT && !page_is_still(page, number, birth))) &&
		!map_reaches(checkpointer->durable_bitmap, checkpointer->durable_bits, number))
	{
		*has_written = true;
		got = fs->pwrite(fs, checkpointer->file, zeros, (size_t) got, page_offset(number));
		return fs_status(Min(got, 0));
	}
	if ((birth < death && death <= checkpointer->erase_root) || state == PAGE_SPLIT)
		return RUSD_AGAIN; /* a page that was split just now is erased as halves */
	if (page_defect(page, number, NULL) != NULL)
		return RUSD_OK; /* the scrub reports it */
	/* Sealing a page in place could tear it, so the applier has to move it. */
	page_seal(sealed, page);
	if (memcmp(sealed, page, page_length(number)) == 0)
		return RUSD_OK;
	erasure->unsealed++;
	erasure->unsealed_birth = Max(erasure->unsealed_birth, page->birth);
	return RUSD_OK;
}

Status
scrub_erase_step(Checkpointer *checkpointer)
{
	Shm *shm = checkpointer->shm;
	FileOps *fs = checkpointer->fs;
	ShmErasure *erasure = &shm->requests->erasure;
	uint64_t wanted = erasure->wanted, *next = &checkpointer->erase_next, numbers[2];
	bool has_written = false;
	Status status = RUSD_OK;

	if (wanted == erasure->pages_done || !pages_are_described(checkpointer) ||
		shm->requests->stop_wanted)
		return RUSD_AGAIN;
	if (wanted != checkpointer->erase_request)
	{
		checkpointer->erase_request = wanted;
		checkpointer->erase_root = checkpointer->record.root.number;
		erasure->unsealed = erasure->unsealed_birth = *next = 0;
		if (checkpoint_control_rewrite(checkpointer) == RUSD_IO) /* [pagecache-22] */
			return RUSD_IO;
	}
	for (uint32_t i = 0; i < 4 * RUN_PAGES && status == RUSD_OK; i++, *next += status == RUSD_OK)
	{
		int64_t size = fs->size(fs, checkpointer->file);

		if (size <= (int64_t) (*next * PAGE_BYTES) || *next >= shm->layout.frame_count)
			status = size < 0 ? RUSD_IO : RUSD_END;
		else
			for (uint32_t n = release_parts(checkpointer, *next, numbers);
				 n-- > 0 && status == RUSD_OK;)
				status = erase_part(checkpointer, erasure, numbers[n], &has_written);
	}
	/* The last sync also covers truncations, and the writes of a process that was killed. */
	if ((has_written || status == RUSD_END) && fs->sync(fs, checkpointer->file) < 0)
		return RUSD_IO;
	if (status == RUSD_AGAIN)
		return status;
	erasure->deadline_ns =
		checkpointer->clock->monotonic_ns(checkpointer->clock) + ERASURE_TIMEOUT_NS;
	if (status != RUSD_OK)
	{
		erasure->status = status == RUSD_END ? RUSD_OK : status;
		erasure->pages_done = wanted;
		latch_set(&shm->latches[PROC_APPLIER]);
	}
	return RUSD_OK;
}

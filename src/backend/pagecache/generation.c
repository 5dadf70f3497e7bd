/*
 * generation.c
 *	  Installs a received snapshot: its file takes the place of the data file.
 *
 * Checkpointer only.  The files of the next generation count as soon as the control record names
 * it.  Those of the previous one are removed when nobody reads them any more [pagecache-10].
 *
 * src/backend/pagecache/generation.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "checkpoint_int.h"
#include "ipc/condition.h"
#include "ipc/positions.h"
#include "ipc/requests.h"
#include "ipc/slot.h"
#include "utils/log.h"

#define DATA_FILE_CHECK_NS UINT64_C(1000000000)

bool
generation_is_wanted(const Checkpointer *checkpointer)
{
	return atomic_load_explicit(&checkpointer->shm->requests->generation_wanted,
								memory_order_acquire) > checkpointer->record.generation;
}

/*
 * The received file is synced already.  Nothing uses the new generation until the control record
 * names it. So after a full disk or a crash, this function can simply run again.
 */
Status
generation_take(Checkpointer *checkpointer)
{
	FileOps *fs = checkpointer->fs;
	ControlRecord *record = &checkpointer->new_record;
	char name[DATA_NAME_BYTES];
	int64_t result;
	Status status;

	record->map_file = 0;
	status = map_write(fs, record->generation, record->map_file, checkpointer->root.number,
					   checkpointer->shm->checkpoint_bitmap, checkpointer->bits, &record->map_crc);
	if (status != RUSD_OK)
		return status;
	data_file_name(name, record->generation);
	result = fs->rename(fs, INCOMING_DATA_NAME, name);
	if (result == 0 || result == -ENOENT) /* an earlier attempt has renamed it */
		result = fs->open(fs, name, O_RDWR);
	if (result < 0)
		return RUSD_IO;
	if (checkpointer->incoming_file >= 0)
		fs->close(fs, checkpointer->incoming_file);
	checkpointer->incoming_file = (int) result;
	if (fs->sync_dir(fs, ".") < 0)
		return RUSD_IO;
	checkpointer->used_end = checkpointer->bits;
	checkpointer->phase = PHASE_FLUSH;
	return RUSD_OK;
}

void
generation_change(Checkpointer *checkpointer)
{
	checkpointer->fs->close(checkpointer->fs, checkpointer->file);
	checkpointer->file = checkpointer->incoming_file;
	checkpointer->incoming_file = -1;
	/* The received file has holes, so none of its pages counts as having blocks on the disk. */
	checkpointer->grown = 0;
	checkpointer->old_generation = checkpointer->record.generation;
	checkpointer->has_old = true;
	(void) condition_clear(checkpointer->shm->areas[PROC_CHECKPOINTER], CONDITION_DATA_CORRUPT);
}

/* The condition lasts as long as the generation, because later writes can hide a truncation. */
void
checkpointer_check_file(Checkpointer *checkpointer)
{
	FileOps *fs = checkpointer->fs;
	uint64_t now_ns = checkpointer->clock->monotonic_ns(checkpointer->clock);
	uint64_t needed = checkpointer->record.root.pages_used * PAGE_BYTES;
	char name[DATA_NAME_BYTES];
	int64_t size;
	int file;

	if (now_ns < checkpointer->check_file_ns)
		return;
	checkpointer->check_file_ns = now_ns + DATA_FILE_CHECK_NS;
	data_file_name(name, checkpointer->record.generation);
	file = fs->open(fs, name, O_RDONLY);
	size = file < 0 ? file : fs->size(fs, file);
	if (file >= 0)
		fs->close(fs, file);
	if ((size == -ENOENT || (size >= 0 && AlignUp((uint64_t) size, PAGE_BYTES) < needed)) &&
		condition_raise(checkpointer->shm->areas[PROC_CHECKPOINTER], CONDITION_DATA_CORRUPT,
						CONDITION_NO_DETAIL))
		log_error("the data file was deleted or truncated, and this member may be unable to "
				  "restart: save a snapshot now, then replace this member",
				  LOG_TEXT("file", name));
}

static int
empty_file(FileOps *fs, uint64_t generation)
{
	char name[DATA_NAME_BYTES];
	int file;
	int result;

	data_file_name(name, generation);
	file = fs->open(fs, name, O_RDWR);
	if (file < 0)
		return file == -ENOENT ? 0 : file;
	result = fs->truncate(fs, file, 0);
	fs->close(fs, file);
	return result;
}

Status
generation_remove_old(Checkpointer *checkpointer)
{
	uint64_t read =
		atomic_load_explicit(&checkpointer->shm->root->data_generation, memory_order_acquire);

	if (!checkpointer->has_old || read != checkpointer->record.generation)
		return RUSD_OK;
	checkpointer->has_old = false;
	/* A process may still have the file mapped, and would keep its blocks on the disk. */
	if (empty_file(checkpointer->fs, checkpointer->old_generation) < 0)
		return RUSD_IO;
	return fs_status(data_files_remove(checkpointer->fs, checkpointer->old_generation));
}

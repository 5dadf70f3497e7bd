/*
 * generation.c
 *	  Installs a received snapshot: its file takes the place of the data file.
 *
 * Checkpointer only.  The files of the next generation count as soon as the control record names
 * it.  Those of the previous one are removed when nobody reads them any more [pagecache-10].
 *
 * src/backend/storage/pagecache/generation.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/ipc/condition.h"
#include "base/ipc/control.h"
#include "base/ipc/inject.h"
#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/port/smallfile.h"
#include "checkpoint_int.h"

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

	/* The control record may be lost.  raft has ordered the installation, so it has published the IDs. */
	if (shm_store_is_missing(checkpointer->shm))
	{
		ControlState control;

		shm_control_read(checkpointer->shm, &control);
		record->cluster_id = control.cluster_id;
		record->member_id = control.member_id;
	}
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
	INJECT("install-before-control");
	checkpointer->used_end = checkpointer->bits;
	checkpointer->phase = PHASE_FLUSH;
	return RUSD_OK;
}

void
generation_change(Checkpointer *checkpointer)
{
	INJECT("install-after-control");
	checkpointer->fs->close(checkpointer->fs, checkpointer->file);
	checkpointer->file = checkpointer->incoming_file;
	checkpointer->incoming_file = -1;
	/* The received file has holes, so none of its pages counts as having blocks on the disk. */
	checkpointer->grown = 0;
	checkpointer->erase_request = 0; /* an erasure starts again in the new file */
	checkpointer->old_generation = checkpointer->record.generation;
	checkpointer->has_old = true;
	(void) condition_clear(checkpointer->shm->areas[PROC_CHECKPOINTER], CONDITION_DATA_CORRUPT);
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
	INJECT("install-before-removal");
	/*
	 * A process may still have the file mapped, and would keep its blocks on the disk.  But
	 * DAMAGED_FILE is a hard link, so emptying the old data file would empty it too.
	 */
	if (fs_probe(checkpointer->fs, DAMAGED_FILE) == -ENOENT &&
		empty_file(checkpointer->fs, checkpointer->old_generation) < 0)
		return RUSD_IO;
	return fs_status(data_files_remove(checkpointer->fs, checkpointer->old_generation));
}

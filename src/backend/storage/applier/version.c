/*
 * version.c
 *	  Keeps the file RUSD_VERSION at a level that locks out every program that would misread the data.
 *
 * src/backend/storage/applier/version.c
 */
#include "rusd.h"

#include "applier_int.h"
#include "base/ipc/latch.h"
#include "base/ipc/repairs.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "storage/pagecache/checkpoint.h"

Status
version_keep(Applier *applier)
{
	uint32_t level = Max(store_level(applier->store), LEVEL_OLDEST);
	Status status;

	if (likely(level <= applier->version))
		return RUSD_OK;
	status = version_file_write(applier->fs, level);
	if (status == RUSD_OK)
	{
		applier->version = level;
		atomic_store(&applier->shm->root->directory_version, level);
		latch_set(&applier->shm->latches[PROC_WALWRITER]);
	}
	if (status == RUSD_NO_ROOM && !applier->version_is_late)
		log_warn("no disk space to record the feature level in RUSD_VERSION: retrying");
	applier->version_is_late = status == RUSD_NO_ROOM;
	return status == RUSD_NO_ROOM ? RUSD_OK : status;
}

void
version_repair(Applier *applier)
{
	uint64_t wanted = atomic_load_explicit(&applier->shm->repairs->rewrite_wanted[REPAIR_VERSION],
										   memory_order_relaxed);

	if (likely(wanted == applier->version_rewrites))
		return;
	applier->version_rewrites = wanted;
	/* The scrubber verifies the result, reports a failure and asks again. */
	(void) version_file_write(applier->fs, applier->version);
}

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
#include "storage/wal/recovery.h"

/*
 * The previous release selects its layout by the level, and would misread the cells that this one
 * writes below LEVEL_DENSE.  A replay or a new member passes through such states in any cluster that
 * had keys before its level rose, so they count only if they are stored.  A directory of such a
 * level counts at once, so that the outcome does not depend on the time of a checkpoint.
 */
static uint32_t
version_needed(const Applier *applier, bool is_stored)
{
	const NodeRecovered *found = applier->shm->recovered;
	uint32_t level = store_level(applier->store);

	if (unlikely(level < LEVEL_DENSE) && store_root(applier->store)->revision > 1 &&
		(is_stored || (found->directory_version < LEVEL_DENSE && found->last_index > 0)))
		return RUSD_LEVEL;
	return Max(level, LEVEL_OLDEST);
}

Status
version_keep(Applier *applier, bool is_stored)
{
	uint32_t level = version_needed(applier, is_stored);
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

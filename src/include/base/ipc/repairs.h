/*
 * repairs.h
 *	  What this member has found to be corrupt, and what it has repaired.
 *
 * The present state of a repair is a condition (conditionlist.h).  This record is the history, which
 * must outlast the restarts that a repair causes: the postmaster carries it over into new shared
 * memory.  The counts only rise, so their writers cannot lose an update.
 *
 * src/include/base/ipc/repairs.h
 */
#ifndef IPC_REPAIRS_H
#define IPC_REPAIRS_H

#include "base/ipc/area.h"
#include "base/ipc/condition.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"

typedef enum RepairFile
{
	REPAIR_WAL,
	REPAIR_WAL_STATE,
	REPAIR_DATA,
	REPAIR_MAP,
	REPAIR_CONTROL,
	REPAIR_VERSION,
	REPAIR_FILE_COUNT
} RepairFile;

typedef struct ShmRepairs
{
	/* Written by the startup process, then by the essential process that owns the file. */
	_Atomic uint64_t found[REPAIR_FILE_COUNT];
	_Atomic uint64_t repaired[REPAIR_FILE_COUNT];
	/* Written by the startup process, then by the walwriter: repairs that count toward the limit. */
	_Atomic uint64_t recent;
	/* The remaining fields are written by the checkpointer. */
	_Atomic uint64_t scrubbed_bytes;
	_Atomic uint64_t scrubbed_at; /* Unix time at which the last complete scrub ended, or 0 */
	/* Rises when the scrubber asks the owner of a small file to write it again from memory. */
	_Atomic uint64_t rewrite_wanted[REPAIR_FILE_COUNT];
} ShmRepairs;

/* Call this once for each confirmed fault, where it is logged. */
static inline void
repairs_count_found(Shm *shm, RepairFile file)
{
	atomic_fetch_add(&shm->repairs->found[file], 1);
}

/* Call this once the member no longer depends on the corrupt data. */
static inline void
repairs_count_repaired(Shm *shm, RepairFile file)
{
	atomic_fetch_add(&shm->repairs->repaired[file], 1);
}

/* For faults that several processes or starts find, and that one snapshot repairs together. */
static inline void
repairs_note_found(Shm *shm, RepairFile file)
{
	if (atomic_load(&shm->repairs->found[file]) <= atomic_load(&shm->repairs->repaired[file]))
		repairs_count_found(shm, file);
}

static inline void
repairs_note_repaired(Shm *shm, RepairFile file)
{
	if (atomic_load(&shm->repairs->found[file]) > atomic_load(&shm->repairs->repaired[file]))
		repairs_count_repaired(shm, file);
}

static inline bool
shm_store_is_missing(const Shm *shm)
{
	return atomic_load_explicit(&shm->root->is_missing, memory_order_acquire) != 0;
}

/* Unlike CONDITION_DATA_CORRUPT, this ends at the moment at which a snapshot is installed. */
static inline bool
shm_data_is_corrupt(const Shm *shm)
{
	const ConditionState *file = &shm->areas[PROC_CHECKPOINTER]->conditions[CONDITION_DATA_CORRUPT];

	return shm_store_is_missing(shm) || atomic_load(&file->until_ns) != 0 ||
		   atomic_load(&shm->requests->corrupt_generation) >
			   atomic_load(&shm->root->data_generation);
}

/* The label in metrics.  It never changes once it is released. */
static inline const char *
repair_file_name(RepairFile file)
{
	static const char *const names[REPAIR_FILE_COUNT] = {"wal", "wal-state", "data",
														 "map", "control",   "version"};

	return names[file];
}

#endif /* IPC_REPAIRS_H */

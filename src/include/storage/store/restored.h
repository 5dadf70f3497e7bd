/*
 * restored.h
 *	  What a restored cluster knows about the cluster that it replaces.
 *
 * src/include/storage/store/restored.h
 */
#ifndef STORE_RESTORED_H
#define STORE_RESTORED_H

#include "base/format/restored.h"
#include "base/utils/arena.h"
#include "storage/store/store.h"

extern Status store_import_restored(Store *store, const RestoredRecord *record);
/* Zeroes *record if there is none, or on failure. */
extern Status store_read_restored(const Snapshot *snapshot, RestoredRecord *record);
/*
 * Finds the witness, or else the one that a restore has dropped, unless a third voter has replaced
 * it.  *id is 0 if there is neither.  Only a cluster of two voters misses a witness.
 */
extern Status store_find_witness(const Snapshot *snapshot, uint64_t *id, bool *is_missing);

/* The replication state of a standby (ROOT_FOLLOWS), for backups.  See store/write/follow.c. */
extern Status store_export_standby(const Snapshot *snapshot, Arena *arena, Bytes *record);
extern Status store_import_standby(Store *store, Bytes record);
/* The revision to which the promotion jumps if the standby was restored below level 21, or 0. */
extern Status store_read_standby_bump(const Snapshot *snapshot, int64_t *revision);
extern Status store_import_standby_bump(Store *store, int64_t revision);
/* Instead of the replication state, only enables authentication if the source had it. */
extern Status store_import_standby_auth(Store *store, Bytes record);

#endif /* STORE_RESTORED_H */

/*
 * skip.h
 *	  The revision skip, with which a history that may lack acknowledged writes begins.
 *
 * src/include/storage/store/skip.h
 */
#ifndef STORE_SKIP_H
#define STORE_SKIP_H

#include "base/port/clock.h"
#include "base/utils/config.h"
#include "storage/store/store.h"

/* What the commands say before a recovery.  Only the server knows its flag. */
#define SKIP_NOTICE                                                                                \
	"the revision will skip ahead to 13 digits, or by N if rusd runs with --revision-skip=N, "     \
	"which clients with 32-bit revisions need"

/* The record "skip" of the system tree.  Backups have it too, because a replay depends on it. */
typedef struct SkipRecord
{
	int64_t floor;     /* the watch floor: the revision after the last skip, or 0 */
	int64_t due_above; /* the highest revision known to a restore that has yet to skip, or 0 */
	int64_t epoch;     /* the clock at the last skip, even with --revision-skip=N: [store-18] */
	int64_t term;      /* above all that clients saw of a source with this cluster's ID, or 0 */
} SkipRecord;

StaticAssert(sizeof(SkipRecord) == 32, "disk format");

/* A term of 0 is left out, and then an epoch that equals the floor, as always below LEVEL_EPOCH. */
static inline Bytes
skip_encode(const SkipRecord *record)
{
	size_t fields = record->term != 0 ? 4 : record->epoch != record->floor ? 3 : 2;

	return (Bytes){(const uint8_t *) record, fields * sizeof(int64_t)};
}

/* Returns false if the record is malformed. */
extern bool skip_decode(Bytes stored, SkipRecord *record);

/*
 * Units of 10 us since 2025-01-01 allow 100,000 writes per second on average.  They stay below 10^14
 * until 2056; LuaJIT and lua-cjson round larger numbers.
 */
#define SKIP_EPOCH_NS UINT64_C(1735689600000000000)
#define SKIP_UNIT_NS 10000

/* The wall clock as a revision, at least 1. */
static inline int64_t
skip_clock(const ClockOps *clock)
{
	uint64_t now_ns = Max(clock->wall_ns(clock), SKIP_EPOCH_NS + SKIP_UNIT_NS);

	return (int64_t) ((now_ns - SKIP_EPOCH_NS) / SKIP_UNIT_NS);
}

/* The SkipRecord that the applier has reached.  It is valid once ShmRoot.level is. */
static inline int64_t
skip_floor(const Shm *shm)
{
	return atomic_load_explicit(&shm->root->watch_floor, memory_order_relaxed);
}

static inline int64_t
skip_due_above(const Shm *shm)
{
	return atomic_load_explicit(&shm->root->skip_due_above, memory_order_relaxed);
}

static inline int64_t
skip_epoch(const Shm *shm)
{
	return atomic_load_explicit(&shm->root->skip_epoch, memory_order_relaxed);
}

static inline bool
skip_has_epochs(const Shm *shm)
{
	return atomic_load_explicit(&shm->root->level, memory_order_acquire) >= LEVEL_EPOCH;
}

/* The revision for a skip that begins now, by this member's --revision-skip. */
extern int64_t skip_propose(const ClockOps *clock, int64_t highest);
/* The same as an entry for the running cluster, without its reason. */
extern EntrySkip skip_prepare(const Shm *shm, const ClockOps *clock);

/* After store_check_revision(): returns RUSD_COMPACTED if this history has skipped the revision. */
extern Status skip_check_read(const Snapshot *snapshot, int64_t revision);

/* Zeroes *record if there is none. */
extern Status store_read_skip(const Snapshot *snapshot, SkipRecord *record);
extern Status store_import_skip(Store *store, SkipRecord record);

#endif /* STORE_SKIP_H */

/*
 * skip.h
 *	  The revision skip, with which a history that may lack acknowledged writes begins.
 *
 * src/include/storage/store/skip.h
 */
#ifndef STORE_SKIP_H
#define STORE_SKIP_H

#include "base/port/clock.h"
#include "base/utils/log.h"
#include "storage/store/store.h"

/* Added to the highest known revision if the clock is not above it. */
#define SKIP_WITHOUT_CLOCK INT64_C(1000000000)

/* The record "skip" of the system tree.  Backups have it too, because a replay depends on it. */
typedef struct SkipRecord
{
	int64_t floor;     /* the watch floor: the revision after the last skip, or 0 */
	int64_t due_above; /* the highest revision known to a restore that has yet to skip, or 0 */
} SkipRecord;

StaticAssert(sizeof(SkipRecord) == 16, "disk format");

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

/*
 * This is not the maximum of both candidates: soon after a skip, two restores of one snapshot would
 * then get the same number.
 */
static inline int64_t
skip_target(int64_t clock, int64_t highest)
{
	if (clock > highest)
		return clock;
	/* Later writes need revisions too. */
	return highest < INT64_MAX - 2 * SKIP_WITHOUT_CLOCK ? highest + SKIP_WITHOUT_CLOCK : highest;
}

static inline void
skip_warn_if_behind(int64_t clock, int64_t highest)
{
	if (clock <= highest)
		log_warn("the clock is behind the revision, which therefore skips only 10^9: another "
				 "recovery from the same data may repeat revisions, so check the system time",
				 LOG_INTEGER("clock-revision", clock), LOG_INTEGER("revision", highest));
}

/* The revision for a skip that begins now. */
static inline int64_t
skip_propose(const ClockOps *clock, int64_t highest)
{
	int64_t now = skip_clock(clock);

	skip_warn_if_behind(now, highest);
	return skip_target(now, highest);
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

/* After store_check_revision(): returns RUSD_COMPACTED if this history has skipped the revision. */
extern Status skip_check_read(const Snapshot *snapshot, int64_t revision);

/* Zeroes *record if there is none. */
extern Status store_read_skip(const Snapshot *snapshot, SkipRecord *record);
extern Status store_import_skip(Store *store, SkipRecord record);

#endif /* STORE_SKIP_H */

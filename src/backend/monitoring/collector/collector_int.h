/*
 * collector_int.h
 *	  Functions that the files of collector/ share.
 *
 * src/backend/monitoring/collector/collector_int.h
 */
#ifndef COLLECTOR_INT_H
#define COLLECTOR_INT_H

#include "base/activity/figures.h"
#include "base/port/fs.h"

/* ---- collector.c ---- */
/*
 * Returns the record for `number`, in hours since 1970.  Clears its slot first if that holds
 * another hour.
 */
extern FiguresHour *figures_hour(Figures *figures, uint64_t number);
/* Adds the traffic of clients since the last call.  Returns false if there was none. */
extern bool collector_add_traffic(Shm *shm, FiguresHour *hour);
/* Counter values at the last sample, from which the next sample's deltas are computed. */
typedef struct Sampler
{
	bool has_begun;
	uint64_t syncs[16]; /* histogram of WAL sync durations */
	uint64_t latencies[REQUEST_BOUNDS + 1];
	uint64_t leader_changes;
} Sampler;

/* Adds the changes since the last call to the five-minute sample that contains `wall_ns`. */
extern void collector_take_sample(Sampler *sampler, const Shm *shm, uint64_t wall_ns,
								  const TrafficSum *traffic, FiguresHour *hour);
/* Grows with traffic, warnings and leader changes, but not with the samples of an idle node. */
extern uint64_t figures_activity(const FiguresHour *hour);

typedef struct FiguresFile
{
	FileOps *fs;
	int file; /* -1 if it is not open */
	/* The last error that was logged, or RUSD_OK if the last write has succeeded. */
	Status complaint;
} FiguresFile;

/*
 * Creates a new file if it is missing or corrupt, and converts one of format 1.  If that fails,
 * statistics stay in memory, and figures_save() retries.
 */
extern void figures_load(FiguresFile *file, Figures *figures);
/*
 * Writes the record alternately to its own slot and to the spare, so that one copy survives an
 * interrupted write.  `is_final` writes both, for the end of the hour or of the process, unless
 * the hour was never saved.  After a failed write, also rewrites all other hours.
 */
extern void figures_save(FiguresFile *file, Figures *figures, FiguresHour *hour, bool is_final);

/* ---- quota.c ---- */
#define QUOTA_PREFIXES 3
/* Hysteresis: a stage ends when usage is this many sixtieths of the quota below its start. */
#define QUOTA_HYSTERESIS 3

/*
 * Returns 1 if 75% of the quota is used, 2 for 90%, else 0.  `previous_stage` is the last result.
 */
extern uint32_t quota_stage(uint64_t quota, uint64_t used, uint32_t previous_stage);
/* Lists the prefixes with the most bytes written in this hour, in descending order. */
extern void quota_describe(const FiguresHour *hour, char *text, size_t size);
/*
 * Logs a warning when usage reaches a higher stage, and updates *previous_stage.  `previous_hour`
 * is the preceding hour's record, if there is one.
 */
extern void quota_warn_on_new_stage(uint32_t *previous_stage, const Shm *shm,
									const FiguresHour *previous_hour, const FiguresHour *hour);

#endif /* COLLECTOR_INT_H */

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
 * Returns the record of an hour.  `number` is the number of hours since 1970.  If the place of this
 * hour has the record of another hour, clears the place first.
 */
extern FiguresHour *figures_hour(Figures *figures, uint64_t number);
/* Adds the traffic of clients since the last call.  Returns false if there was none. */
extern bool take_traffic(Shm *shm, FiguresHour *hour);
/*
 * The values of the counters when the last sample was taken.  The next sample gets the difference.
 */
typedef struct Sampler
{
	bool has_begun;
	uint64_t syncs[16]; /* the histogram of syncs of the log */
	uint64_t leader_changes;
} Sampler;

/*
 * Finds out what has happened since the last call, and adds it to the sample of those five minutes
 * in which `wall_ns` lies.
 */
extern void sample_take(Sampler *sampler, const Shm *shm, uint64_t wall_ns,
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
 * If the file is missing or damaged, begins a new one.  If that fails, the figures are in memory
 * only, and figures_save() tries again.
 */
extern void figures_load(FiguresFile *file, Figures *figures);
/*
 * Writes the record alternately to its own place and to the spare one, so that one copy is whole if
 * a write is interrupted.  If `is_over` is set, writes both copies, because the hour or the process
 * ends.  After failed writes, also writes all other hours.
 */
extern void figures_save(FiguresFile *file, Figures *figures, FiguresHour *hour, bool is_over);

/* ---- quota.c ---- */
#define QUOTA_PREFIXES 3
/* A stage ends when so many sixtieths of the quota have become free. */
#define QUOTA_DISTANCE 3

/* Returns 1 if three quarters of the quota are used, 2 for nine tenths, else 0.  `told` is the last result. */
extern uint32_t quota_stage(uint64_t quota, uint64_t used, uint32_t told);
/* Writes the names of the prefixes below which most was written in this hour, the heaviest one first. */
extern void quota_describe(const FiguresHour *hour, char *text, size_t size);
/* Logs it when the quota comes to its next stage.  `before` is the record of the hour before, if there is one. */
extern void quota_tell(uint32_t *told, const Shm *shm, const FiguresHour *before,
					   const FiguresHour *hour);

#endif /* COLLECTOR_INT_H */

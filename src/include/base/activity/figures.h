/*
 * figures.h
 *	  A node's statistics for the last week, with one record per hour.
 *
 * The collector writes the records in shared memory, and saves them in FIGURES_FILE
 * (doc/internals/formats/figures.md).  Backends read them for admin requests.
 *
 * src/include/base/activity/figures.h
 */
#ifndef ACTIVITY_FIGURES_H
#define ACTIVITY_FIGURES_H

#include "base/activity/metrics.h"
#include "base/ipc/traffic.h"

#define FIGURES_FILE "figures"
#define FIGURES_HOURS 168 /* a week */

#define FIGURES_SAMPLES 12 /* samples per hour */
#define FIGURES_WARNINGS 16
#define FIGURES_SLOW 4 /* requests per sample */

/* Activity during five minutes, and the state at their end. */
typedef struct FiguresSample
{
	uint64_t wall_ms; /* when the sample ended; 0: the node did not run */
	TrafficSum traffic;
	uint64_t syncs; /* number of WAL syncs */
	/*
	 * An upper bound for the slowest sync, usually less than twice its duration.  A value above
	 * 8.192 s means only that the sync took longer than 8.192 s.
	 */
	uint64_t slowest_sync_ns;
	uint64_t leader_changes;
	uint64_t warnings; /* server log lines at levels warn and error */
	uint64_t leads;    /* 1: this member is the leader */
	uint64_t data_bytes;
	uint64_t used_bytes;
	uint64_t connections;
	uint64_t latencies[REQUEST_BOUNDS + 1]; /* see metrics_sum_latencies() */
	SlowRequest slowest[FIGURES_SLOW];
} FiguresSample;

typedef struct FiguresWarning
{
	uint64_t lines;   /* 0: unused entry */
	uint64_t wall_ms; /* when the latest of these lines was logged */
	char message[120];
} FiguresWarning;

/* The statistics of one hour. */
typedef struct FiguresHour
{
	uint64_t checksum; /* CRC-32C of everything after this field; used only in the file */
	uint64_t hour;     /* hours since 1970; 0: unused slot */
	uint64_t saved;    /* how often this hour was written to the file */
	uint64_t begun_ms; /* when the member began to count in this hour; 0: at its start */
	TrafficSum total;  /* includes the traffic of evicted rows */
	TRAFFIC_ARRAYS(96) prefixes;
	TRAFFIC_ARRAYS(48) clients;
	TRAFFIC_ARRAYS(96) both;
	FiguresSample samples[FIGURES_SAMPLES];
	FiguresWarning warnings[FIGURES_WARNINGS]; /* the first ones of the hour */
} FiguresHour;

/* The latest result of procinfo_publish().  It is not stored on disk. */
typedef struct ProcSample
{
	_Atomic uint64_t began_ns; /* written last */
	_Atomic uint64_t cpu_ms;
	_Atomic uint64_t resident_bytes;
	_Atomic uint64_t virtual_bytes;
	_Atomic uint64_t open_fds;
} ProcSample;

/*
 * An hour's slot is its number modulo FIGURES_HOURS.  If the clock is set back, a repeated hour
 * adds to its existing record.
 */
typedef struct Figures
{
	FiguresHour hours[FIGURES_HOURS];
	ProcSample processes;
} Figures;

StaticAssert(sizeof(Figures) <= SHM_FIGURES_BYTES, "figures fit into their region");

#endif /* ACTIVITY_FIGURES_H */

/*
 * figures.h
 *	  What a node knows of its own last days: a record for each hour.
 *
 * The collector writes the records in shared memory, and keeps them in the file FIGURES_FILE
 * (doc/formats/figures.md).  Backends read them to answer operators.
 *
 * src/include/base/activity/figures.h
 */
#ifndef ACTIVITY_FIGURES_H
#define ACTIVITY_FIGURES_H

#include "base/ipc/traffic.h"

#define FIGURES_FILE "figures"
#define FIGURES_HOURS 168 /* a week */
#define NS_PER_HOUR (UINT64_C(3600) * 1000000000)

#define FIGURES_SAMPLES 12 /* how many samples an hour has */
#define FIGURES_WARNINGS 16

/* What has happened in five minutes, and the state at the end of that time. */
typedef struct FiguresSample
{
	uint64_t wall_ms; /* when the sample ended; 0: the node did not run */
	TrafficSum traffic;
	uint64_t syncs; /* how often the log was synced */
	/*
	 * The slowest sync took at most this time, and usually more than half of it.  But a value above
	 * 8.192 s says only that the sync took longer than 8.192 s.
	 */
	uint64_t slowest_sync_ns;
	uint64_t leader_changes;
	uint64_t warnings; /* lines of the log of the levels warn and error */
	uint64_t leads;    /* 1: this member is the leader */
	uint64_t data_bytes;
	uint64_t used_bytes;
	uint64_t connections;
} FiguresSample;

typedef struct FiguresWarning
{
	uint64_t lines;   /* 0: the place is free */
	uint64_t wall_ms; /* when the latest of these lines was logged */
	char message[120];
} FiguresWarning;

/* What a node knows of one hour. */
typedef struct FiguresHour
{
	uint64_t checksum; /* CRC-32C of everything after this field; used only in the file */
	uint64_t hour;     /* hours since 1970; 0: this place is empty */
	uint64_t saved;    /* how often this hour was written to the file */
	TrafficSum total;  /* includes the traffic of names that have lost their rows */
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
 * The place of an hour is its number modulo FIGURES_HOURS.  If the clock is set back, an hour may
 * come a second time.  Its new figures are then added to the old ones.
 */
typedef struct Figures
{
	FiguresHour hours[FIGURES_HOURS];
	ProcSample processes;
} Figures;

StaticAssert(sizeof(Figures) <= SHM_FIGURES_BYTES, "figures fit into their region");

#endif /* ACTIVITY_FIGURES_H */

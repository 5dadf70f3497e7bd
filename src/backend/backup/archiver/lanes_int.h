/*
 * lanes_int.h
 *	  The state of the archiver process, which archiver.c and lanes.c share.
 *
 * src/backend/backup/archiver/lanes_int.h
 */
#ifndef LANES_INT_H
#define LANES_INT_H

#include "archiver_int.h"

/* Only --archive-remote uses all lanes, so that no upload or listing holds up parts or heartbeats. */
typedef enum Lane
{
	LANE_MAIN, /* its children alone update the view */
	LANE_BACKUP,
	LANE_HEARTBEAT,
	LANE_COUNT
} Lane;

/* Times are monotonic. */
typedef struct Archiver
{
	Parts *parts;
	ArchiveQueue queue;
	Schedule schedule;
	Sending lanes[LANE_COUNT];
	ArchiveView view;
	MemberPosition own;
	bool is_finishing;
	uint64_t step_ns;
	/* Each fails on its own, so that a part that is copied does not hide a backup that is not. */
	bool fails[SEND_JOB_COUNT];
	bool scan_fails;
	bool part_fails;
	bool is_foreign;         /* the archive was refused, and not accepted since */
	uint64_t reported_bytes; /* the current value of GAUGE_ARCHIVE_WAITING */
	uint64_t parts_at_ns;
	uint64_t discard_at_ns;
	uint64_t unmarked;    /* the last value of parts_unmarked() */
	uint64_t unmarked_ns; /* when `unmarked` last changed */
	bool warned_leader;
	uint64_t check_at_ns;
	uint64_t outdated_ns; /* when a backup was copied that no check has seen, or 0 */
	uint32_t gap_checks;  /* consecutive ones that found a gap */
	uint64_t repair_at_ns;
	uint64_t repair_pause_ns;
	uint64_t heartbeat_at_ns;
	uint64_t defer_until_ns;
	/* The parts that began before ripe_index may be sent at ripe_ns. */
	uint64_t ripe_index;
	uint64_t ripe_ns;
	/* The parts that began before backlog_index were waiting at backlog_ns. */
	uint64_t backlog_index;
	uint64_t backlog_ns;
	RecoveryPoint archived;
} Archiver;

extern bool archiver_is_remote(void);
extern bool archiver_is_held(void);
extern void lanes_scan_queue(Archiver *archiver);
extern void lanes_discard_excess(Archiver *archiver);
extern bool lanes_lack_first_backup(const Archiver *archiver);
extern bool lanes_await_backup(const Archiver *archiver);
extern bool lanes_defer(const Archiver *archiver);
extern bool lanes_are_busy(const Archiver *archiver);
/* Starts or polls the job of each lane.  Returns true if one has succeeded. */
extern bool lanes_run(Archiver *archiver);

#endif /* LANES_INT_H */

/*
 * lanes_int.h
 *	  The archiver's decisions, as a state machine without I/O, clocks, flags or shared memory.
 *
 * archiver.c supplies the facts and carries out the actions, and so does test/sim/archive.
 *
 * src/backend/backup/archiver/lanes_int.h
 */
#ifndef LANES_INT_H
#define LANES_INT_H

#include "archiver_int.h"
#include "base/ipc/condition.h"
#include "base/ipc/positions.h"

typedef struct ArchiveFacts
{
	uint64_t now_ns;
	uint64_t wall_ns;
	MemberPosition own;
	bool has_identity; /* false during replay */
	HistoryIdentity identity;
	bool is_stopping;
	bool disk_is_full;
	int64_t free_bytes; /* on the data volume; negative if unknown */
	ArchiveQueue queue;
	bool staging_fails;   /* reading the queue, writing a part, or refreshing member/snap/db */
	uint64_t unmarked_ns; /* since when entries have been waiting for a POINT, or 0 */
	char prefix[CATALOG_NAME_BYTES]; /* of the names that --archive-command gets, or "" */
	bool prefix_lacks_backup;
} ArchiveFacts;

/* Times are monotonic.  The caller sets the first four fields and view.lineage, and keeps the facts current. */
typedef struct Archiver
{
	ArchiveSettings settings;
	ArchiveFacts facts;
	ArchiveHold hold;
	Schedule schedule;

	Job lanes[LANE_COUNT];
	ArchiveView view;
	/* Each fails on its own, so that a part that is copied does not hide a backup that is not. */
	bool fails[SEND_JOB_COUNT];
	bool expiry_fails;
	bool is_foreign;   /* the archive was refused, and not accepted since */
	uint32_t requests; /* for positions->archive_requests */
	uint64_t discard_at_ns;
	uint64_t expire_at_ns;
	/* What the queue had, so that the deletion of a staged file is noticed. */
	struct
	{
		uint64_t next_index;
		uint64_t covered_index; /* by a backup that was staged or requested */
		bool has_backup;
	} staged;
	/* The state when the running check began. */
	struct
	{
		uint64_t reach, sent_index;
		uint32_t doubts;
		bool is_overtaken; /* by a copy of parts */
	} checked;
	uint64_t check_at_ns;
	uint32_t slow_check_s; /* three times the longest duration, less 1 s for each later check */
	uint64_t outdated_ns;  /* when a backup was copied that no check has seen, or 0 */
	uint32_t gap_checks;   /* consecutive ones that found a gap */
	uint64_t gap_reach;    /* the entry before it */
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

/* ---- lanes.c ---- */

typedef struct ArchiveAction
{
	enum
	{
		ACTION_WAIT,
		ACTION_START,   /* the job of the lane */
		ACTION_CANCEL,  /* kill its child */
		ACTION_TIMEOUT, /* the same, and finish the job as failed */
		ACTION_DISCARD
	} kind;
	Lane lane;
	char name[QUEUE_NAME_BYTES]; /* of the staged file to discard */
	uint32_t wait_ms;
} ArchiveAction;

/* The caller carries out each action, until it gets ACTION_WAIT. */
extern ArchiveAction lanes_next(Archiver *archiver);
/* Prepares the argument for destination_run(), with a copy of the view in *view. */
extern Destination lanes_describe(const Archiver *archiver, Lane lane, ArchiveView *view);
/* The result of a check waits for the end of a copy of parts.  Ask in the order of the lanes. */
extern bool lanes_await_result(const Archiver *archiver, Lane lane);
/* `view` is NULL if the child was killed.  After SEND_DONE, the caller dequeues the job's files. */
extern void lanes_finish(Archiver *archiver, Lane lane, SendResult result, const ArchiveView *view);
extern bool lanes_defer(const Archiver *archiver);
extern bool lanes_coalesce(const Archiver *archiver);
extern bool lanes_need_backup(const Archiver *archiver);
/* At shutdown, each lane gets one more attempt, for as long as lanes_can_drain() is true. */
extern void lanes_begin_drain(Archiver *archiver);
extern bool lanes_can_drain(const Archiver *archiver);

/* ---- schedule.c ---- */

/* If it returns true, the caller takes a backup, and passes the result to schedule_end_backup(). */
extern bool schedule_begin_backup(Archiver *archiver, bool is_urgent);
/* The space that this backup must leave free. */
extern uint64_t schedule_reserve_bytes(const Archiver *archiver);
extern void schedule_end_backup(Schedule *schedule, Status status, uint64_t now_ns);

/* ---- status.c ---- */

typedef struct ArchiveStatus
{
	bool is_stopped, is_failing, is_behind;
	uint64_t stopped_cause, failing_cause; /* an ArchiveCause, or CONDITION_NO_DETAIL */
	bool restores;
	RecoveryPoint archived; /* zeroed unless it restores */
} ArchiveStatus;

extern ArchiveStatus archiver_status(Archiver *archiver);

#endif /* LANES_INT_H */

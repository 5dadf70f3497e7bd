/*
 * archiver.c
 *	  The archiver: its main loop, its conditions and its shutdown.
 *
 * src/backend/backup/archiver/archiver.c
 */
#include "rusd.h"

#include <unistd.h>

#include "base/activity/metrics.h"
#include "base/format/entry.h"
#include "base/format/part.h"
#include "base/ipc/condition.h"
#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/ipc/repairs.h"
#include "base/ipc/root.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "lanes_int.h"
#include "storage/wal/recovery.h"

/* The longest sleep while a child copies a file, and otherwise. */
#define POLL_MS 50
#define IDLE_MS 1000
/* How long a stop waits for the last copies.  The postmaster kills processes after 10 s. */
#define STOP_LIMIT_NS (8 * NS_PER_S)
/* The WAL counts as drained after this many consecutive parts_step() calls without an entry. */
#define IDLE_STEPS_AT_END 3
/* The retry delay after a failure to write a part. */
#define PART_PAUSE_NS (5 * NS_PER_S)
/*
 * A leader that archives writes a POINT after each second with writes.  Entries without a POINT for
 * this long mean that it does not archive.
 */
#define POINT_LIMIT_NS (10 * NS_PER_S)
/* The archive is behind if a write waits this much longer than --archive-timeout. */
#define BEHIND_GRACE_NS (20 * NS_PER_S)
/* Parts wait while a backup is copied.  This allows for 10 MB/s. */
#define BEHIND_BYTE_NS 100

static Archiver the_archiver;

/* ---- parts ---- */

static bool
archiver_make_parts(Archiver *archiver)
{
	bool finished;
	Status status;

	/* Parts that could only wait must not take the space of a backup. */
	if (archiver_now_ns() < archiver->parts_at_ns ||
		(archiver->schedule.is_taking && archiver->queue.part_count > 0))
		return false;
	status = parts_step(archiver->parts, &finished);
	archiver->part_fails = status != RUSD_OK && status != RUSD_AGAIN;
	if (archiver->part_fails)
	{
		archiver->parts_at_ns = archiver_now_ns() + PART_PAUSE_NS;
		archiver_fail("could not prepare a WAL part for archiving: retrying later", status);
	}
	if (parts_take_gap(archiver->parts))
		schedule_request(&archiver->schedule);
	if (finished)
		lanes_scan_queue(archiver);
	if (status == RUSD_OK)
	{
		/* Warn once if the leader does not archive. */
		uint64_t unmarked = parts_unmarked(archiver->parts);

		if (unmarked != archiver->unmarked)
		{
			archiver->unmarked = unmarked;
			archiver->unmarked_ns = archiver_now_ns();
		}
		if (!archiver->warned_leader && unmarked != 0 &&
			archiver_now_ns() - archiver->unmarked_ns >= POINT_LIMIT_NS &&
			atomic_load_explicit(&my_shm->root->level, memory_order_relaxed) >=
				entry_level(ENTRY_POINT))
		{
			archiver->warned_leader = true;
			log_warn("--archive-timeout has no effect because the leader does not archive: set the "
					 "same --archive-dir or --archive-command on all members");
		}
	}
	return status == RUSD_OK;
}

static bool
has_lost_wal(void)
{
	return atomic_load(&my_shm->repairs->found[REPAIR_WAL]) != 0 ||
		   my_shm->recovered->state.floor.term != 0;
}

/* ---- conditions ---- */

/* Returns for how long a part has been waiting, at least.  The time is monotonic, unlike a file's. */
static uint64_t
backlog_age_ns(Archiver *archiver, uint64_t now_ns)
{
	if (archiver->queue.part_count == 0)
		return 0;
	if (archiver->queue.parts[0].first_index >= archiver->backlog_index ||
		(archiver->view.is_shared && archiver_is_remote() && now_ns < archiver->defer_until_ns))
	{
		archiver->backlog_index = archiver->queue.next_index;
		archiver->backlog_ns = now_ns;
	}
	return now_ns - archiver->backlog_ns;
}

static bool
awaits_predecessor(const Archiver *archiver)
{
	return archiver->view.watch.since_ns != 0 && !archiver->view.is_located;
}

static bool
is_behind(Archiver *archiver)
{
	uint64_t now_ns = archiver_now_ns();
	uint64_t limit_ns = (uint64_t) config.archive_timeout + BEHIND_GRACE_NS +
						(archiver->queue.has_backup ? archiver->queue.bytes * BEHIND_BYTE_NS : 0);
	const Sending *sending = &archiver->lanes[LANE_MAIN];

	return backlog_age_ns(archiver, now_ns) > limit_ns ||
		   schedule_is_pending(&archiver->schedule) || archiver->gap_checks > 1 ||
		   (archiver->own.is_leader && awaits_predecessor(archiver)) ||
		   (archiver->view.chain.has_gap && archiver->archived.index != 0) ||
		   (archiver->lanes[LANE_BACKUP].pid != 0 &&
			now_ns - archiver->lanes[LANE_BACKUP].began_ns > limit_ns) ||
		   (sending->pid != 0 && now_ns - sending->began_ns > limit_ns) ||
		   (archiver->unmarked != 0 && now_ns - archiver->unmarked_ns > limit_ns);
}

/* Returns true if this has raised the condition. */
static bool
set_condition(Condition condition, bool is_active)
{
	if (is_active)
		return condition_raise(my_area, condition, CONDITION_NO_DETAIL);
	(void) condition_clear(my_area, condition);
	return false;
}

static void
set_gauge(Gauge gauge, uint64_t value)
{
	atomic_store_explicit(&my_area->gauges[gauge], value, memory_order_relaxed);
}

/* [archive-13]  Timestamps instead of ages, so that an alert also fires if this process is stalled. */
static void
publish_archived(Archiver *archiver, bool is_healthy)
{
	const ArchiveView *view = &archiver->view;
	const Chain *chain = &view->chain;
	const MemberPosition *own = &archiver->own;
	RecoveryPoint *archived = &archiver->archived;
	uint64_t wall_ns = clock_os.wall_ns(&clock_os);
	bool restores = chain->is_own && chain->reach != 0 && !chain->has_gap && !view->is_superseded &&
					!view->was_refused;

	if (restores && own->has_leader && chain->base.last_index <= own->applied.index &&
		own->applied.index <= chain->reach)
		*archived = (RecoveryPoint){own->applied.index, own->revision, wall_ns / 1000000};
	else if (restores && chain->point.index > archived->index)
		*archived = chain->point;
	restores &= archived->index <= chain->reach;
	set_gauge(GAUGE_ARCHIVE_REVISION, restores ? (uint64_t) archived->revision : 0);
	set_gauge(GAUGE_ARCHIVE_REVISION_TIME, restores ? archived->wall_ms / 1000 : 0);
	if (is_healthy && restores && archiver_is_remote())
		set_gauge(GAUGE_ARCHIVE_CURRENT, wall_ns / NS_PER_S);
	set_gauge(GAUGE_REHEARSAL_TIME, view->rehearsal_ns / NS_PER_S);
	set_gauge(GAUGE_REHEARSAL_FAILED, view->rehearsal_failed);
}

/* [archive-8] */
static void
update_conditions(Archiver *archiver)
{
	const Schedule *schedule = &archiver->schedule;
	bool is_failing = (archiver->view.is_superseded && !archiver_is_held()) ||
					  archiver->view.was_refused || archiver->scan_fails || archiver->part_fails ||
					  schedule->backup_fails || schedule->snap_db_fails;
	bool is_late = !archiver->is_foreign && !archiver_is_held() && is_behind(archiver);

	/* A file that was discarded will not be copied any more. */
	archiver->fails[SEND_PARTS] &= archiver->queue.part_count > 0;
	archiver->fails[SEND_BACKUP] &= archiver->queue.has_backup;
	archiver->fails[SEND_HEARTBEAT] &= !lanes_defer(archiver);
	for (SendJob job = SEND_CHECK; job < SEND_JOB_COUNT; job++)
		is_failing |= archiver->fails[job];
	(void) set_condition(CONDITION_SUPERSEDED,
						 atomic_load(&my_shm->positions->archive_hold) == ARCHIVE_HOLD_SUPERSEDED);
	(void) set_condition(CONDITION_ARCHIVE_STOPPED, archiver->is_foreign);
	(void) set_condition(CONDITION_ARCHIVE_FAILING, is_failing);
	publish_archived(archiver, !is_failing && !is_late);
	if (set_condition(CONDITION_ARCHIVE_BEHIND, is_late))
		log_warn(
			"the archive is behind",
			LOG_BOOL("needs-backup", schedule_is_pending(schedule) || archiver->view.chain.has_gap),
			LOG_INTEGER("last-archived-revision", archiver->archived.revision),
			LOG_INTEGER("revision", archiver->own.revision),
			LOG_UNSIGNED("waiting-bytes", archiver->queue.bytes));
}

/* ---- shutdown ---- */

static Status
make_last_parts(const Archiver *archiver, uint64_t end_ns)
{
	int empty = 0;

	while (empty < IDLE_STEPS_AT_END && archiver_now_ns() < end_ns)
	{
		bool finished;
		Status status = parts_step(archiver->parts, &finished);

		if (status != RUSD_OK && status != RUSD_AGAIN)
			return status;
		empty = status == RUSD_AGAIN ? empty + 1 : 0;
	}
	return parts_finish(archiver->parts);
}

static bool
can_drain(const Archiver *archiver)
{
	const ArchiveQueue *queue = &archiver->queue;

	if (archiver_is_held() || archiver->lanes[LANE_MAIN].failures > 0 ||
		awaits_predecessor(archiver))
		return false;
	return (queue->has_backup && archiver->lanes[LANE_BACKUP].failures == 0) ||
		   (queue->part_count > 0 && (!lanes_await_backup(archiver) || archiver->outdated_ns != 0));
}

/* Drains the queue at shutdown.  Any remaining files are copied after the next start. */
static void
archiver_finish(Archiver *archiver)
{
	uint64_t end_ns = archiver_now_ns() + STOP_LIMIT_NS;
	Status status = make_last_parts(archiver, end_ns);

	if (status != RUSD_OK)
		archiver_fail("could not prepare the last WAL part for archiving", status);
	lanes_scan_queue(archiver);
	if (archiver->lanes[LANE_MAIN].job != SEND_PARTS)
		sending_stop(&archiver->lanes[LANE_MAIN]);
	for (Lane lane = LANE_MAIN; lane < LANE_COUNT; lane++)
	{
		archiver->lanes[lane].retry_ns = 0;
		archiver->lanes[lane].failures = 0;
	}
	while (can_drain(archiver) && archiver_now_ns() < end_ns)
	{
		latch_reset(my_latch);
		if (!lanes_run(archiver))
			(void) latch_wait(my_latch, POLL_MS, WAIT_EVENT_ARCHIVER_MAIN);
	}
	for (Lane lane = LANE_MAIN; lane < LANE_COUNT; lane++)
		sending_stop(&archiver->lanes[lane]);
	if (archiver->queue.files > 0)
		log_warn(
			"shutting down before all files are archived: archiving resumes at the next startup",
			LOG_UNSIGNED("files", archiver->queue.files),
			LOG_UNSIGNED("waiting-bytes", archiver->queue.bytes));
}

/* ---- the process ---- */

static Status
archiver_begin(Archiver *archiver)
{
	Status status = archive_queue_open(my_fs);

	if (status != RUSD_OK)
		return status;
	if (archiver_is_remote())
	{
		/* The member may have joined a cluster in the middle of a restore. */
		(void) staging_remove(my_folder, DATADIR_RECOVERING);
		set_gauge(GAUGE_ARCHIVE_CURRENT, clock_os.wall_ns(&clock_os) / NS_PER_S);
	}
	lanes_scan_queue(archiver);
	schedule_begin(&archiver->schedule);
	/* Without an earlier part, no index would reveal the gap. */
	if (archiver->queue.next_index == 0 && has_lost_wal())
		schedule_request(&archiver->schedule);
	return parts_create(my_shm, my_fs, archiver->queue.next_index, &archiver->parts);
}

/* Everything but taking backups. */
static bool
archiver_step(Archiver *archiver)
{
	bool made_progress;

	if (!config_archives())
	{
		(void) set_condition(CONDITION_ARCHIVE_FAILING, archiver->schedule.snap_db_fails);
		return false;
	}
	if (archiver->scan_fails)
		lanes_scan_queue(archiver);
	made_progress = archiver_make_parts(archiver);
	lanes_discard_excess(archiver);
	made_progress |= lanes_run(archiver);
	update_conditions(archiver);
	archiver->step_ns = archiver_now_ns();
	return made_progress;
}

/* Parts and heartbeats go on during a backup. */
static bool
archiver_pause(void)
{
	if (stop_requested)
		return the_archiver.is_finishing;
	if (archiver_now_ns() - the_archiver.step_ns >= POLL_MS * UINT64_C(1000000))
		(void) archiver_step(&the_archiver);
	return true;
}

static bool
backup_is_urgent(const Archiver *archiver)
{
	return archiver->outdated_ns == 0 &&
		   (lanes_lack_first_backup(archiver) ||
			((archiver_is_remote() || config.backup_interval != 0) && archiver->view.chain.is_own &&
			 !lanes_defer(archiver) && chain_is_long(&archiver->view.chain, config_quota())));
}

does_not_return void
archiver_main(void)
{
	Archiver *archiver = &the_archiver;
	Schedule *schedule = &archiver->schedule;
	Status status;

	/* At low priority, the archive of a busy member would fall behind its writes. */
	if (!config_archives())
		process_yields();
	schedule->access =
		(PageAccess){.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	schedule->pause = archiver_pause;
	status = config_archives() ? archiver_begin(archiver) : RUSD_OK;
	if (status != RUSD_OK)
	{
		archiver_fail("could not start the archiver", status);
		_exit(1);
	}
	while (!stop_requested)
	{
		latch_reset(my_latch);
		schedule_refresh_snap_db(schedule);
		if (config_archives() &&
			schedule_take_backup(schedule, &archiver->queue, backup_is_urgent(archiver)))
			lanes_scan_queue(archiver);
		if (!archiver_step(archiver) && !stop_requested)
			(void) latch_wait(my_latch,
							  lanes_are_busy(archiver) ||
									  atomic_load(&my_shm->positions->archive_hold) ==
										  ARCHIVE_HOLD_CHECKING
								  ? POLL_MS
								  : IDLE_MS,
							  WAIT_EVENT_ARCHIVER_MAIN);
	}
	if (config_archives())
		archiver_finish(archiver);
	/* Runbooks copy the file of a stopped member. */
	archiver->is_finishing = true;
	schedule->snap_db_at_ns = 0;
	schedule_refresh_snap_db(schedule);
	_exit(0);
}

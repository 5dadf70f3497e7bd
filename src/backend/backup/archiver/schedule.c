/*
 * schedule.c
 *	  Decides when to take a backup, and when to refresh member/snap/db.
 *
 * src/backend/backup/archiver/schedule.c
 */
#include "rusd.h"

#include "archiver_int.h"
#include "base/activity/metrics.h"
#include "base/ipc/control.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/snapdb.h"

/* Retry delays after one failure, and after repeated ones. */
#define FIRST_PAUSE_NS (5 * NS_PER_S)
#define BACKUP_PAUSE_NS (60 * NS_PER_S)
/* By then NTP has set a wrong clock, if there is NTP. */
#define NTP_NS (3600 * NS_PER_S)

void
archiver_fail(const char *message, Status status)
{
	count(my_area, COUNTER_ARCHIVE_FAILED, 1);
	log_warn(message, LOG_TEXT("error", status_text(status)));
}

void
schedule_begin(Schedule *schedule)
{
	schedule->backup_ns = backup_time_load(my_fs);
	schedule->since_ns = archiver_now_ns();
	schedule->is_wanted = schedule->backup_ns == BACKUP_IS_REQUESTED;
}

void
schedule_request(Schedule *schedule)
{
	schedule->copies_succeed = false;
	schedule->backup_ns = BACKUP_IS_REQUESTED;
	backup_time_save(my_fs, BACKUP_IS_REQUESTED);
}

bool
schedule_is_pending(const Schedule *schedule)
{
	return schedule->backup_ns == BACKUP_IS_REQUESTED || schedule->is_wanted;
}

/*
 * A requested backup closes the gap only once it is copied.  A newer request may stand for a newer
 * gap, and so may any request found after a restart.
 */
void
schedule_note_copied(Schedule *schedule)
{
	if (schedule->is_wanted && schedule->backup_ns != BACKUP_IS_REQUESTED)
		backup_time_save(my_fs, schedule->backup_ns);
	schedule->is_wanted = false;
}

static bool
backup_is_due(const Schedule *schedule, const ArchiveQueue *queue, bool is_urgent, uint64_t wall_ns)
{
	uint64_t last_ns = schedule->backup_ns;
	ControlState control;

	/* Before that the applier may not have opened the store. */
	shm_control_read(my_shm, &control);
	if (!control.ready)
		return false;
	/* A gap arises without an operator, so it is closed without one too. */
	if (config.backup_interval == 0 && last_ns != BACKUP_IS_REQUESTED && !is_urgent)
		return false;
	if (archiver_now_ns() < schedule->backup_at_ns || queue->has_backup ||
		atomic_load_explicit(&my_shm->positions->applied_index, memory_order_relaxed) == 0)
		return false;
	if (is_urgent)
		return true;
	if (last_ns == BACKUP_IS_REQUESTED)
		return queue->files == 0 || schedule->copies_succeed;
	/* A clock that is set forward must not bring a backup forward, which would expire another. */
	if (schedule->has_taken_backup &&
		archiver_now_ns() - schedule->since_ns < (uint64_t) config.backup_interval)
		return false;
	/*
	 * If the last backup lies in the future, its age is not known.  Often that is so only until NTP
	 * has set the clock.
	 */
	if (last_ns > wall_ns)
		return archiver_now_ns() - schedule->since_ns >=
			   Min((uint64_t) config.backup_interval, NTP_NS);
	return wall_ns - last_ns >= (uint64_t) config.backup_interval;
}

bool
schedule_take_backup(Schedule *schedule, const ArchiveQueue *queue, bool is_urgent)
{
	uint64_t wall_ns = clock_os.wall_ns(&clock_os);
	uint64_t began_ns = archiver_now_ns();
	uint64_t previous_ns = schedule->backup_ns;
	Status status;

	if (!backup_is_due(schedule, queue, is_urgent, wall_ns))
		return false;
	/* Set first, because a request that arrives during a pause needs a later backup. */
	schedule->is_wanted |= previous_ns == BACKUP_IS_REQUESTED;
	schedule->backup_ns = wall_ns;
	schedule->is_taking = true;
	status = backup_take(&schedule->access, my_fs, false, schedule->pause);
	schedule->is_taking = false;
	schedule->backup_failures = status == RUSD_OK ? 0 : schedule->backup_failures + 1;
	/* A Raft snapshot or a burst of writes may interrupt one backup of a healthy member. */
	schedule->backup_fails =
		schedule->backup_failures > (status == RUSD_SNAPSHOT_ENDED || status == RUSD_AGAIN ? 1 : 0);
	if (status != RUSD_OK)
	{
		if (schedule->backup_ns != BACKUP_IS_REQUESTED)
			schedule->backup_ns = previous_ns;
		schedule->backup_at_ns =
			archiver_now_ns() + (schedule->backup_failures == 1 ? FIRST_PAUSE_NS : BACKUP_PAUSE_NS);
		if (!stop_requested)
			archiver_fail("could not take a backup: retrying later", status);
		return false;
	}
	schedule->since_ns = began_ns;
	schedule->has_taken_backup = true;
	/* If the backup is lost before it is copied, another one is still wanted. */
	if (!schedule_is_pending(schedule))
		backup_time_save(my_fs, wall_ns);
	return true;
}

/*
 * [archive-9]  Until the member is ready, it may be replaying entries that the file already has, or
 * be waiting for its first snapshot.
 */
void
schedule_refresh_snap_db(Schedule *schedule)
{
	uint64_t interval_ns = (uint64_t) config.snap_db_interval;
	uint64_t written, pause_ns;
	ControlState control;
	RootState root;
	SnapDbKind kind;
	Status status;

	if (interval_ns == 0 || archiver_now_ns() < schedule->snap_db_at_ns)
		return;
	shm_control_read(my_shm, &control);
	shm_root_read(my_shm, &root);
	kind = snapdb_examine(my_fs, &written);
	if (kind == SNAPDB_OWN &&
		(root.applied_index == written || (root.applied_index < written && !control.ready)))
	{
		schedule->snap_db_fails = false;
		return;
	}
	status = kind == SNAPDB_FOREIGN ? RUSD_INVALID
									: backup_take(&schedule->access, my_fs, true, schedule->pause);
	schedule->snap_db_failures = status == RUSD_OK ? 0 : schedule->snap_db_failures + 1;
	schedule->snap_db_fails = schedule->snap_db_failures >
							  (status == RUSD_SNAPSHOT_ENDED || status == RUSD_AGAIN ? 1 : 0);
	if (status == RUSD_OK)
		pause_ns = control.ready ? interval_ns : FIRST_PAUSE_NS;
	else
		pause_ns = schedule->snap_db_failures == 1 ? FIRST_PAUSE_NS : BACKUP_PAUSE_NS;
	schedule->snap_db_at_ns = archiver_now_ns() + Min(pause_ns, interval_ns);
	if (kind == SNAPDB_FOREIGN)
		log_warn("cannot refresh member/snap/db, which rusd did not write: move it away while the "
				 "member runs");
	else if (status != RUSD_OK && status != RUSD_STOPPED && stop_requested)
		log_error("member/snap/db lacks the latest writes: do not copy it, but use rusdctl "
				  "snapshot save --data-dir",
				  LOG_TEXT("error", status_text(status)));
	else if (status != RUSD_OK && !stop_requested)
		archiver_fail("could not refresh member/snap/db: retrying later", status);
}

/*
 * archiver.c
 *	  The archiver: queues and copies WAL parts and backups, and discards some if copies fail.
 *
 * src/backend/backup/archiver/archiver.c
 */
#include "rusd.h"

#include <unistd.h>

#include "archiver_int.h"
#include "base/activity/metrics.h"
#include "base/format/entry.h"
#include "base/format/part.h"
#include "base/ipc/condition.h"
#include "base/ipc/control.h"
#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/ipc/repairs.h"
#include "base/ipc/root.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/snapdb.h"
#include "storage/wal/recovery.h"

#define NS_PER_S UINT64_C(1000000000)
/* The longest sleep while a child copies a file, and otherwise. */
#define POLL_MS 50
#define IDLE_MS 1000
/* How long a stop waits for the last copies.  The postmaster kills processes after 10 s. */
#define STOP_LIMIT_NS (8 * NS_PER_S)
/* The WAL counts as drained after this many consecutive parts_step() calls without an entry. */
#define IDLE_STEPS_AT_END 3
/* Retry delays after a failure to write a part, and after repeated backup failures. */
#define PART_PAUSE_NS (5 * NS_PER_S)
#define BACKUP_PAUSE_NS (60 * NS_PER_S)
/* After a file is discarded, the walwriter needs this long to notice the free space. */
#define DISCARD_PAUSE_NS (2 * NS_PER_S)
/* By then NTP has set a wrong clock, if there is NTP. */
#define NTP_NS (3600 * NS_PER_S)
/*
 * A leader that archives writes a POINT after each second with writes.  Entries without a POINT for
 * this long mean that it does not archive.
 */
#define POINT_LIMIT_NS (10 * NS_PER_S)
/* The longest time between two checks of the archive. */
#define CHECK_INTERVAL_MAX_NS (60 * NS_PER_S)
/* Requests cost money, so --archive-remote is checked only after this many --archive-timeouts. */
#define REMOTE_CHECK_TIMEOUTS 12
/* The archive is behind if a write waits this much longer than --archive-timeout. */
#define BEHIND_GRACE_NS (20 * NS_PER_S)
/* Parts wait while a backup is copied.  This allows for 10 MB/s. */
#define BEHIND_BYTE_NS 100

/* Each fails on its own, so that a part that is copied does not hide a backup that is not. */
typedef enum Task
{
	TASK_LIST,
	TASK_MAKE_PART,
	TASK_TAKE_BACKUP,
	TASK_COPY_PART,
	TASK_COPY_BACKUP,
	TASK_CHECK,
	TASK_SNAP_DB,
	TASK_COUNT
} Task;

typedef struct Archiver
{
	PageAccess access;
	Parts *parts;
	ArchiveQueue queue;
	Sending sending;
	uint64_t reported_bytes; /* the current value of GAUGE_ARCHIVE_WAITING */
	uint64_t backup_ns;      /* when the last backup was taken, by the wall clock */
	uint64_t since_ns;       /* the same by the monotonic clock, or when this process began */
	uint64_t parts_at_ns;    /* when to try to make parts again, by the monotonic clock */
	uint64_t backup_at_ns;
	uint64_t discard_at_ns;
	uint64_t unmarked;    /* the last value of parts_unmarked() */
	uint64_t unmarked_ns; /* when `unmarked` last changed */
	bool warned_leader;
	bool has_taken_backup;    /* since this process began */
	uint32_t backup_failures; /* consecutive */
	bool fails[TASK_COUNT];   /* the last attempt has failed */
	uint64_t check_at_ns;
	bool saw_gap; /* in the last check */
	/* The parts that began before backlog_index were waiting at backlog_ns. */
	uint64_t backlog_index;
	uint64_t backlog_ns;
	uint64_t snap_db_at_ns;    /* when member/snap/db may be written again */
	uint32_t snap_db_failures; /* consecutive */
} Archiver;

static uint64_t
archiver_now_ns(void)
{
	return clock_os.monotonic_ns(&clock_os);
}

/* A failure before the copy is counted like a failed copy, so that the same alert fires. */
static void
archiver_fail(const char *message, Status status)
{
	count(my_area, COUNTER_ARCHIVE_FAILED, 1);
	log_warn(message, LOG_TEXT("error", status_text(status)));
}

/* ---- the queue of files to copy ---- */

static void
scan_queue(Archiver *archiver)
{
	Status status = archive_queue_scan(my_fs, &archiver->queue);

	archiver->fails[TASK_LIST] = status != RUSD_OK;
	if (status != RUSD_OK)
		archiver_fail("could not read the archive staging directory", status);
	gauge_add(my_area, GAUGE_ARCHIVE_WAITING,
			  (int64_t) (archiver->queue.bytes - archiver->reported_bytes));
	archiver->reported_bytes = archiver->queue.bytes;
}

static bool
must_discard(const Archiver *archiver)
{
	/*
	 * Successful copies drain the queue, so files are discarded only while copies fail.  On a full
	 * disk, a very slow copy counts as a failure.
	 */
	bool is_full = shm_disk_is_full(my_shm) && archiver_now_ns() >= archiver->discard_at_ns;

	if (archiver->queue.files == 0)
		return false;
	if (archiver->sending.failures == 0)
		return is_full && sending_is_slow(&archiver->sending, archiver_now_ns());
	/* A backup can exceed any limit that suits the quota.  One failed copy must not cause a gap. */
	return is_full || archiver->queue.part_bytes > (uint64_t) config.archive_keep_size;
}

/*
 * Requests a backup because a restore from an older one would stop at a gap in the archive.  The
 * request is stored in a file, so it survives a restart.
 */
static void
request_backup(Archiver *archiver)
{
	archiver->backup_ns = BACKUP_IS_REQUESTED;
	backup_time_save(my_fs, BACKUP_IS_REQUESTED);
}

static void
discard_excess(Archiver *archiver)
{
	while (must_discard(archiver) && !stop_requested)
	{
		char name[QUEUE_NAME_BYTES];

		/* Without failures, only the slow copy blocks the queue. */
		(void) snprintf(name, sizeof(name), "%s",
						archiver->sending.failures == 0 && *archiver->sending.name != '\0'
							? archiver->sending.name
							: archiver->queue.oldest);
		if (strcmp(name, archiver->sending.name) == 0)
			sending_stop(&archiver->sending);
		log_error("discarding a file that was not archived: too many files are awaiting archiving",
				  LOG_TEXT("file", name), LOG_UNSIGNED("waiting-bytes", archiver->queue.bytes),
				  LOG_INTEGER("archive-keep-size", config.archive_keep_size));
		count(my_area, COUNTER_ARCHIVE_LOST, 1);
		archiver->discard_at_ns = archiver_now_ns() + DISCARD_PAUSE_NS;
		request_backup(archiver);
		if (archive_queue_remove(my_fs, name) != RUSD_OK)
			return;
		scan_queue(archiver);
	}
}

/* ---- copies ---- */

static bool
is_remote(void)
{
	return *config.archive_remote != '\0';
}

static bool
remote_is_checked(const Sending *sending)
{
	return sending->remote.history_id != 0 && sending->remote.history_id == sending->history_id;
}

static bool
lacks_first_backup(const Archiver *archiver)
{
	return remote_is_checked(&archiver->sending) && !archiver->sending.remote.has_backup;
}

/*
 * [archive-11]  Parts without a backup cannot be restored, and would prevent an automatic restore of
 * the previous history.  If the backup fails, that is what they should do.
 */
static bool
defers_parts(const Archiver *archiver)
{
	return lacks_first_backup(archiver) && !archiver->fails[TASK_TAKE_BACKUP] &&
		   !archiver->fails[TASK_COPY_BACKUP];
}

static bool
has_file_to_send(const Archiver *archiver)
{
	return defers_parts(archiver) ? archiver->queue.has_backup : archiver->queue.files > 0;
}

static void
on_copy_done(Archiver *archiver)
{
	uint64_t index;

	count(my_area, COUNTER_ARCHIVED, 1);
	if (backup_parse(archiver->sending.name, &index))
	{
		/*
		 * A requested backup closes the gap only once it is copied.  A newer request may stand for
		 * a newer gap, and so may any request found after a restart.
		 */
		if (archiver->sending.is_wanted && archiver->backup_ns != BACKUP_IS_REQUESTED)
			backup_time_save(my_fs, archiver->backup_ns);
		archiver->sending.is_wanted = false;
		archiver->backlog_index = 0;
	}
	if (*config.archive_dir != '\0' && !archive_claim_exists(my_fs, archiver->sending.history_id))
		archive_claim_save(my_fs, archiver->sending.history_id);
	if (archive_queue_remove(my_fs, archiver->sending.name) != RUSD_OK)
		log_warn("could not remove an archived file: it will be archived again",
				 LOG_TEXT("file", archiver->sending.name));
	scan_queue(archiver);
}

/*
 * Parts go before backups during shutdown, because a backup is slow, and after a failure, because
 * the destination may have space only for a part.
 */
static const char *
next_file(const Archiver *archiver)
{
	const ArchiveQueue *queue = &archiver->queue;
	bool parts_first = stop_requested || archiver->sending.failures > 0;

	if (defers_parts(archiver))
		return queue->backup;
	return parts_first && queue->oldest_part[0] != '\0' ? queue->oldest_part : queue->oldest;
}

static bool
needs_backup(const Archiver *archiver)
{
	return archiver->backup_ns == BACKUP_IS_REQUESTED || archiver->sending.is_wanted;
}

/* Another member may be about to fill a gap, so only one that two checks have seen counts. */
static void
on_check_done(Archiver *archiver, bool has_gap)
{
	uint64_t pause_ns =
		(uint64_t) config.archive_timeout * (is_remote() ? REMOTE_CHECK_TIMEOUTS : 1);

	if (has_gap && archiver->saw_gap && !needs_backup(archiver))
	{
		log_warn("the archive lacks a backup or WAL parts: taking a backup");
		request_backup(archiver);
	}
	archiver->saw_gap = has_gap && !needs_backup(archiver);
	archiver->check_at_ns = archiver_now_ns() + Min(pause_ns, CHECK_INTERVAL_MAX_NS);
}

/* The archive is also checked while no file waits, so that a fault shows before it is needed. */
static bool
begin_sending(Archiver *archiver)
{
	uint64_t now_ns = archiver_now_ns();

	if (now_ns < archiver->sending.retry_ns)
		return false;
	/* The upload of a part checks nothing, so a backlog must not postpone the check. */
	if (is_remote() && (!remote_is_checked(&archiver->sending) ||
						(now_ns >= archiver->check_at_ns && !stop_requested)))
		return sending_begin(&archiver->sending, "", now_ns, 0);
	if (has_file_to_send(archiver))
		return sending_begin(&archiver->sending, next_file(archiver), now_ns,
							 archiver->queue.bytes);
	return *config.archive_command == '\0' && now_ns >= archiver->check_at_ns &&
		   sending_begin(&archiver->sending, "", now_ns, 0);
}

static bool
send_files(Archiver *archiver)
{
	Sending *sending = &archiver->sending;
	uint64_t index;
	SendResult result;
	Task task;

	if (sending->pid == 0 && !begin_sending(archiver))
		return false;
	result = sending_poll(sending, archiver_now_ns());
	if (result == SEND_RUNNING || result == SEND_UNDECIDED)
		return false;
	task = *sending->name == '\0'                ? TASK_CHECK
		   : backup_parse(sending->name, &index) ? TASK_COPY_BACKUP
												 : TASK_COPY_PART;
	archiver->fails[task] = result == SEND_FAILED;
	if (result == SEND_FAILED || result == SEND_FOREIGN)
	{
		count(my_area, COUNTER_ARCHIVE_FAILED, 1);
		return false;
	}
	archiver->fails[TASK_CHECK] = false;
	if (task == TASK_CHECK)
		on_check_done(archiver, result == SEND_GAP);
	else
		on_copy_done(archiver);
	return true;
}

/* ---- parts and backups ---- */

static bool
archiver_make_parts(Archiver *archiver)
{
	bool finished;
	Status status;

	if (archiver_now_ns() < archiver->parts_at_ns)
		return false;
	status = parts_step(archiver->parts, &finished);
	archiver->fails[TASK_MAKE_PART] = status != RUSD_OK && status != RUSD_AGAIN;
	if (archiver->fails[TASK_MAKE_PART])
	{
		archiver->parts_at_ns = archiver_now_ns() + PART_PAUSE_NS;
		archiver_fail("could not prepare a WAL part for archiving: retrying later", status);
	}
	if (parts_take_gap(archiver->parts))
		request_backup(archiver);
	if (finished)
		scan_queue(archiver);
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

static bool
backup_is_due(const Archiver *archiver, uint64_t wall_ns)
{
	uint64_t last_ns = archiver->backup_ns;
	ControlState control;

	/* Before that the applier may not have opened the store. */
	shm_control_read(my_shm, &control);
	if (!control.ready)
		return false;
	/* A gap arises without an operator, so it is closed without one too. */
	if (config.backup_interval == 0 && last_ns != BACKUP_IS_REQUESTED &&
		!lacks_first_backup(archiver))
		return false;
	if (archiver_now_ns() < archiver->backup_at_ns || archiver->queue.has_backup ||
		atomic_load_explicit(&my_shm->positions->applied_index, memory_order_relaxed) == 0)
		return false;
	if (lacks_first_backup(archiver))
		return true;
	if (last_ns == BACKUP_IS_REQUESTED)
		return archiver->queue.files == 0;
	/* A clock that is set forward must not bring a backup forward, which would expire another. */
	if (archiver->has_taken_backup &&
		archiver_now_ns() - archiver->since_ns < (uint64_t) config.backup_interval)
		return false;
	/*
	 * If the last backup lies in the future, its age is not known.  Often that is so only until NTP
	 * has set the clock.
	 */
	if (last_ns > wall_ns)
		return archiver_now_ns() - archiver->since_ns >=
			   Min((uint64_t) config.backup_interval, NTP_NS);
	return wall_ns - last_ns >= (uint64_t) config.backup_interval;
}

static void
take_backup(Archiver *archiver)
{
	uint64_t wall_ns = clock_os.wall_ns(&clock_os);
	uint64_t began_ns = archiver_now_ns();
	Status status;

	if (!backup_is_due(archiver, wall_ns))
		return;
	status = backup_take(&archiver->access, my_fs, false);
	archiver->backup_failures = status == RUSD_OK ? 0 : archiver->backup_failures + 1;
	/* A Raft snapshot or a burst of writes may interrupt one backup of a healthy member. */
	archiver->fails[TASK_TAKE_BACKUP] =
		archiver->backup_failures > (status == RUSD_SNAPSHOT_ENDED || status == RUSD_AGAIN ? 1 : 0);
	if (status != RUSD_OK)
	{
		archiver->backup_at_ns =
			archiver_now_ns() + (archiver->backup_failures == 1 ? PART_PAUSE_NS : BACKUP_PAUSE_NS);
		if (!stop_requested)
			archiver_fail("could not take a backup: retrying later", status);
		return;
	}
	archiver->sending.is_wanted |= archiver->backup_ns == BACKUP_IS_REQUESTED;
	archiver->backup_ns = wall_ns;
	archiver->since_ns = began_ns;
	archiver->has_taken_backup = true;
	/* If the backup is lost before it is copied, another one is still wanted. */
	if (!archiver->sending.is_wanted)
		backup_time_save(my_fs, wall_ns);
	scan_queue(archiver);
}

/*
 * [archive-9]  Until the member is ready, it may be replaying entries that the file already has, or
 * be waiting for its first snapshot.
 */
static void
refresh_snap_db(Archiver *archiver)
{
	uint64_t interval_ns = (uint64_t) config.snap_db_interval;
	uint64_t written, pause_ns;
	ControlState control;
	RootState root;
	SnapDbKind kind;
	Status status;

	if (interval_ns == 0 || archiver_now_ns() < archiver->snap_db_at_ns)
		return;
	shm_control_read(my_shm, &control);
	shm_root_read(my_shm, &root);
	kind = snapdb_examine(my_fs, &written);
	if (kind == SNAPDB_OWN &&
		(root.applied_index == written || (root.applied_index < written && !control.ready)))
	{
		archiver->fails[TASK_SNAP_DB] = false;
		return;
	}
	status = kind == SNAPDB_FOREIGN ? RUSD_INVALID : backup_take(&archiver->access, my_fs, true);
	archiver->snap_db_failures = status == RUSD_OK ? 0 : archiver->snap_db_failures + 1;
	archiver->fails[TASK_SNAP_DB] = archiver->snap_db_failures >
									(status == RUSD_SNAPSHOT_ENDED || status == RUSD_AGAIN ? 1 : 0);
	if (status == RUSD_OK)
		pause_ns = control.ready ? interval_ns : PART_PAUSE_NS;
	else
		pause_ns = archiver->snap_db_failures == 1 ? PART_PAUSE_NS : BACKUP_PAUSE_NS;
	archiver->snap_db_at_ns = archiver_now_ns() + Min(pause_ns, interval_ns);
	if (kind == SNAPDB_FOREIGN)
		log_warn("cannot refresh member/snap/db, which rusd did not write: move it away while the "
				 "member runs");
	else if (status != RUSD_OK && !stop_requested)
		archiver_fail("could not refresh member/snap/db: retrying later", status);
}

/* ---- conditions ---- */

/* Returns for how long a part has been waiting, at least.  The time is monotonic, unlike a file's. */
static uint64_t
backlog_age_ns(Archiver *archiver, uint64_t now_ns)
{
	uint64_t first, last;

	if (!part_parse(archiver->queue.oldest_part, &first, &last))
		return 0;
	if (first >= archiver->backlog_index)
	{
		archiver->backlog_index = archiver->queue.next_index;
		archiver->backlog_ns = now_ns;
	}
	return now_ns - archiver->backlog_ns;
}

static bool
is_behind(Archiver *archiver)
{
	uint64_t now_ns = archiver_now_ns();
	uint64_t limit_ns = (uint64_t) config.archive_timeout + BEHIND_GRACE_NS +
						(archiver->queue.has_backup ? archiver->queue.bytes * BEHIND_BYTE_NS : 0);
	const Sending *sending = &archiver->sending;

	return backlog_age_ns(archiver, now_ns) > limit_ns || needs_backup(archiver) ||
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

/* Timestamps instead of ages, so that an alert also fires if this process is stalled. */
static void
publish_remote(const Archiver *archiver, bool is_healthy)
{
	const RemoteState *remote = &archiver->sending.remote;

	if (is_healthy && remote->has_backup)
		set_gauge(GAUGE_ARCHIVE_CURRENT, clock_os.wall_ns(&clock_os) / NS_PER_S);
	set_gauge(GAUGE_REHEARSAL_TIME, remote->rehearsal_ns / NS_PER_S);
	set_gauge(GAUGE_REHEARSAL_FAILED, remote->rehearsal_failed);
}

/* [archive-8] */
static void
update_conditions(Archiver *archiver)
{
	bool is_failing =
		archiver->sending.remote.is_superseded || archiver->sending.remote.was_refused;
	bool is_late = is_behind(archiver);

	/* A file that was discarded will not be copied any more. */
	archiver->fails[TASK_COPY_PART] &= archiver->queue.oldest_part[0] != '\0';
	archiver->fails[TASK_COPY_BACKUP] &= archiver->queue.has_backup;
	for (int task = 0; task < TASK_COUNT; task++)
		is_failing |= archiver->fails[task];
	(void) set_condition(CONDITION_ARCHIVE_STOPPED, archiver->sending.is_foreign);
	(void) set_condition(CONDITION_ARCHIVE_FAILING, is_failing);
	publish_remote(archiver, !is_failing && !is_late && !archiver->sending.is_foreign);
	if (set_condition(CONDITION_ARCHIVE_BEHIND, is_late))
		log_warn("the archive is behind", LOG_BOOL("needs-backup", needs_backup(archiver)),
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

/* Drains the queue at shutdown.  Any remaining files are copied after the next start. */
static void
archiver_finish(Archiver *archiver)
{
	uint64_t end_ns = archiver_now_ns() + STOP_LIMIT_NS;
	Sending *sending = &archiver->sending;
	Status status = make_last_parts(archiver, end_ns);
	uint64_t first, last;

	if (status != RUSD_OK)
		archiver_fail("could not prepare the last WAL part for archiving", status);
	scan_queue(archiver);
	if (!part_parse(sending->name, &first, &last))
		sending_stop(sending);
	sending->retry_ns = 0;
	sending->failures = 0;
	while (has_file_to_send(archiver) && sending->failures == 0 && archiver_now_ns() < end_ns)
	{
		latch_reset(my_latch);
		if (!send_files(archiver))
			(void) latch_wait(my_latch, POLL_MS, WAIT_EVENT_ARCHIVER_MAIN);
	}
	sending_stop(sending);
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
	if (is_remote())
	{
		/* The member may have joined a cluster in the middle of a restore. */
		(void) staging_remove(my_folder, DATADIR_RECOVERING);
		set_gauge(GAUGE_ARCHIVE_CURRENT, clock_os.wall_ns(&clock_os) / NS_PER_S);
	}
	scan_queue(archiver);
	archiver->backup_ns = backup_time_load(my_fs);
	archiver->since_ns = archiver_now_ns();
	archiver->sending.is_wanted = archiver->backup_ns == BACKUP_IS_REQUESTED;
	/* Without an earlier part, no index would reveal the gap. */
	if (archiver->queue.next_index == 0 && has_lost_wal())
		request_backup(archiver);
	return parts_create(my_shm, my_fs, archiver->queue.next_index, &archiver->parts);
}

/* The whole job of this process if there is no archive. */
does_not_return static void
keep_snap_db(Archiver *archiver)
{
	while (!stop_requested)
	{
		latch_reset(my_latch);
		refresh_snap_db(archiver);
		(void) set_condition(CONDITION_ARCHIVE_FAILING, archiver->fails[TASK_SNAP_DB]);
		if (!stop_requested)
			(void) latch_wait(my_latch, IDLE_MS, WAIT_EVENT_ARCHIVER_MAIN);
	}
	_exit(0);
}

does_not_return void
archiver_main(void)
{
	static Archiver archiver;
	Status status;

	/* rclone would inherit the low priority, and a busy machine would starve each upload. */
	if (!is_remote())
		process_yields();
	archiver.access =
		(PageAccess){.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	if (!config_archives())
		keep_snap_db(&archiver);
	status = archiver_begin(&archiver);
	if (status != RUSD_OK)
	{
		archiver_fail("could not start the archiver", status);
		_exit(1);
	}
	while (!stop_requested)
	{
		bool made_progress;

		latch_reset(my_latch);
		if (archiver.fails[TASK_LIST])
			scan_queue(&archiver);
		made_progress = archiver_make_parts(&archiver);
		refresh_snap_db(&archiver);
		take_backup(&archiver);
		discard_excess(&archiver);
		made_progress |= send_files(&archiver);
		update_conditions(&archiver);
		if (!made_progress && !stop_requested)
			(void) latch_wait(my_latch, archiver.sending.pid != 0 ? POLL_MS : IDLE_MS,
							  WAIT_EVENT_ARCHIVER_MAIN);
	}
	archiver_finish(&archiver);
	_exit(0);
}

/*
 * lanes.c
 *	  Decides what to copy or check next, acts on the results, and discards files if copies fail.
 *
 * src/backend/backup/archiver/lanes.c
 */
#include "rusd.h"

#include <sys/wait.h>

#include "base/activity/metrics.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "lanes_int.h"

/* After a file is discarded, the walwriter needs this long to notice the free space. */
#define DISCARD_PAUSE_NS (2 * NS_PER_S)
/* The longest time between two checks of the archive. */
#define CHECK_INTERVAL_MAX_NS (60 * NS_PER_S)
/* Requests cost money, so --archive-remote is checked only after this many --archive-timeouts. */
#define REMOTE_CHECK_TIMEOUTS 12
/* A follower lets the leader store a part first. */
#define FOLLOWER_DELAY_NS (2 * NS_PER_S)
/* A copy takes no further part beyond this size, and a follower defers no more. */
#define BATCH_BYTES (UINT64_C(64) << 20)
/* The pause between backups that replace lost files grows to these limits, or --backup-interval. */
#define FIRST_REPAIR_NS (60 * NS_PER_S)
#define REMOTE_REPAIR_NS (600 * NS_PER_S)
#define DIRECTORY_REPAIR_NS (24 * 3600 * NS_PER_S)
/* A member campaigns once the archive has failed this often [archive-15]. */
#define HOLD_FAILURES 3
#define HOLD_CHECK_NS (5 * NS_PER_S)
/* The longest wait for the check that confirms a gap. */
#define GAP_CHECK_NS (5 * NS_PER_S)

bool
archiver_is_remote(void)
{
	return *config.archive_remote != '\0';
}

static uint64_t
check_interval_ns(void)
{
	return Min((uint64_t) config.archive_timeout *
				   (archiver_is_remote() ? REMOTE_CHECK_TIMEOUTS : 1),
			   CHECK_INTERVAL_MAX_NS);
}

/* ---- the queue of files to copy ---- */

void
lanes_scan_queue(Archiver *archiver)
{
	Status status = archive_queue_scan(my_fs, &archiver->queue);

	archiver->scan_fails = status != RUSD_OK;
	if (status != RUSD_OK)
		archiver_fail("could not read the archive staging directory", status);
	gauge_add(my_area, GAUGE_ARCHIVE_WAITING,
			  (int64_t) (archiver->queue.bytes - archiver->reported_bytes));
	archiver->reported_bytes = archiver->queue.bytes;
}

/*
 * Returns the file to discard, or NULL.  Successful copies drain the queue, so files are discarded
 * only while copies fail.  On a full disk, a very slow copy counts as a failure.
 */
static const char *
find_excess(const Archiver *archiver)
{
	const ArchiveQueue *queue = &archiver->queue;
	uint64_t now_ns = archiver_now_ns();
	bool is_full = shm_disk_is_full(my_shm) && now_ns >= archiver->discard_at_ns;

	for (Lane lane = LANE_MAIN; lane <= LANE_BACKUP && queue->files > 0; lane++)
	{
		const Sending *sending = &archiver->lanes[lane];

		/* A backup can exceed any limit that suits the quota.  One failed copy must not cause a gap. */
		if (sending->failures > 0 && (lane == LANE_MAIN || queue->has_backup) &&
			(is_full || queue->part_bytes > (uint64_t) config.archive_keep_size))
			return lane == LANE_MAIN ? queue->oldest : queue->backup;
		if (is_full && sending->pid != 0 && now_ns >= sending->slow_ns)
			return *sending->name != '\0' ? sending->name : queue->oldest;
	}
	return NULL;
}

void
lanes_discard_excess(Archiver *archiver)
{
	const char *name;

	while (!stop_requested && (name = find_excess(archiver)) != NULL)
	{
		for (Lane lane = LANE_MAIN; lane < LANE_COUNT; lane++)
			if (strcmp(name, archiver->lanes[lane].name) == 0)
				sending_stop(&archiver->lanes[lane]);
		log_error("discarding a file that was not archived: too many files are awaiting archiving",
				  LOG_TEXT("file", name), LOG_UNSIGNED("waiting-bytes", archiver->queue.bytes),
				  LOG_INTEGER("archive-keep-size", config.archive_keep_size));
		count(my_area, COUNTER_ARCHIVE_LOST, 1);
		archiver->discard_at_ns = archiver_now_ns() + DISCARD_PAUSE_NS;
		schedule_request(&archiver->schedule);
		if (archive_queue_remove(my_fs, name) != RUSD_OK)
			return;
		lanes_scan_queue(archiver);
	}
}

/* ---- the hold at startup [archive-15] ---- */

bool
archiver_is_held(void)
{
	return atomic_load(&my_shm->positions->archive_hold) != ARCHIVE_HOLD_NONE;
}

static void
set_hold(Archiver *archiver, ArchiveHold hold)
{
	if (!archiver_is_held())
		return;
	atomic_store(&my_shm->positions->archive_hold, hold);
	archiver->check_at_ns = hold == ARCHIVE_HOLD_NONE ? 0 : archiver_now_ns() + HOLD_CHECK_NS;
}

/* ---- what to send ---- */

/* Returns false if this member is replaying or joining, and so does not know its history yet. */
static bool
read_history(Archiver *archiver, uint64_t *id)
{
	HistoryIdentity identity;

	*id = 0;
	if (*config.archive_command != '\0')
		return true;
	if (!identity_read(my_shm, &identity))
		return false;
	*id = identity.history.id;
	if (*id == 0)
		set_hold(archiver, ARCHIVE_HOLD_NONE);
	/* The ID names the directory in a bucket. */
	return identity.is_member && (*id != 0 || !archiver_is_remote());
}

bool
lanes_lack_first_backup(const Archiver *archiver)
{
	return archiver_is_remote() && archiver->view.chain.is_own && !archiver->view.chain.has_backup;
}

/*
 * [archive-11]  Parts without a backup cannot be restored, and would prevent an automatic restore of
 * the previous history.  If the backup fails, that is what they should do.
 */
bool
lanes_await_backup(const Archiver *archiver)
{
	return lanes_lack_first_backup(archiver) && !archiver->schedule.backup_fails &&
		   !archiver->fails[SEND_BACKUP];
}

static bool
is_remote_follower(const Archiver *archiver)
{
	return archiver_is_remote() && archiver->own.has_leader && !archiver->own.is_leader &&
		   !stop_requested;
}

/* [archive-16]  While another member stores the parts, a follower only verifies them, in batches. */
bool
lanes_defer(const Archiver *archiver)
{
	return is_remote_follower(archiver) && archiver->view.is_shared &&
		   !schedule_is_pending(&archiver->schedule);
}

static uint32_t
count_parts_to_send(Archiver *archiver, uint64_t now_ns)
{
	const ArchiveQueue *queue = &archiver->queue;
	uint64_t end = UINT64_MAX, bytes = 0;
	uint32_t count = 0;

	if (queue->part_count == 0 || lanes_await_backup(archiver))
		return 0;
	if (*config.archive_command != '\0')
		return 1;
	/* A requested backup waits for a successful copy. */
	if (is_remote_follower(archiver) && queue->part_bytes < BATCH_BYTES &&
		queue->part_count < BATCH_PARTS_MAX && !schedule_is_pending(&archiver->schedule))
	{
		if (lanes_defer(archiver) && now_ns < archiver->defer_until_ns)
			return 0;
		if (queue->parts[0].first_index >= archiver->ripe_index)
		{
			archiver->ripe_index = queue->next_index;
			archiver->ripe_ns = now_ns + FOLLOWER_DELAY_NS;
		}
		end = now_ns >= archiver->ripe_ns ? archiver->ripe_index : 0;
	}
	while (count < queue->part_count && queue->parts[count].first_index < end &&
		   bytes < BATCH_BYTES)
		bytes += queue->parts[count++].bytes;
	return count;
}

/* Sets the job of an idle lane, or returns false. */
static bool
choose_job(Archiver *archiver, Lane lane, uint64_t history_id, uint64_t now_ns)
{
	const ArchiveView *view = &archiver->view;
	const ArchiveQueue *queue = &archiver->queue;
	Sending *sending = &archiver->lanes[lane];
	bool is_located = view->is_located && view->history.id == history_id;
	bool is_ready = !archiver_is_remote() || (is_located && view->chain.is_own);

	sending->job = lane == LANE_MAIN     ? SEND_CHECK
				   : lane == LANE_BACKUP ? SEND_BACKUP
										 : SEND_HEARTBEAT;
	if (lane == LANE_HEARTBEAT)
		return is_located && !archiver->is_foreign && !stop_requested && !lanes_defer(archiver) &&
			   now_ns >= archiver->heartbeat_at_ns;
	if (lane == LANE_BACKUP)
		return archiver_is_remote() && is_ready && queue->has_backup;
	if (archiver_is_held())
		return now_ns >= archiver->check_at_ns;
	/* A backlog must not postpone the check, and a fault must show before the archive is needed. */
	if (*config.archive_command == '\0' && (!is_ready || archiver->outdated_ns != 0 ||
											(now_ns >= archiver->check_at_ns && !stop_requested)))
		return true;
	sending->part_count = count_parts_to_send(archiver, now_ns);
	sending->job = SEND_PARTS;
	if (archiver_is_remote() || !queue->has_backup)
		return sending->part_count > 0;
	/*
	 * Parts go before an older backup during shutdown, because a backup is slow, and after a failure,
	 * because the destination may have space only for a part.
	 */
	if (sending->part_count == 0 || (strcmp(queue->oldest, queue->backup) == 0 && !stop_requested &&
									 !archiver->fails[SEND_BACKUP]))
		sending->job = SEND_BACKUP;
	return true;
}

/* ---- what comes of it ---- */

/* A job that keeps moving files off site must not cause a backup each time. */
static void
delay_next_repair(Archiver *archiver, uint64_t now_ns)
{
	uint64_t limit_ns = archiver_is_remote() ? REMOTE_REPAIR_NS : DIRECTORY_REPAIR_NS;
	uint64_t pause_ns = Max(4 * archiver->repair_pause_ns, FIRST_REPAIR_NS);

	if (config.backup_interval != 0)
		limit_ns = Min(limit_ns, (uint64_t) config.backup_interval);
	if (now_ns - archiver->repair_at_ns > limit_ns)
		pause_ns = FIRST_REPAIR_NS;
	archiver->repair_pause_ns =
		archiver->view.chain.has_backup ? Min(pause_ns, limit_ns) : limit_ns;
	archiver->repair_at_ns = now_ns + archiver->repair_pause_ns;
}

/* Another member may be about to fill a gap, so only one that two checks have seen counts. */
static void
repair_gap(Archiver *archiver, uint64_t now_ns)
{
	Schedule *schedule = &archiver->schedule;

	if (!archiver->view.chain.has_gap)
		archiver->gap_checks = 0;
	if (!archiver->view.chain.has_gap || archiver->outdated_ns != 0 || archiver->queue.has_backup ||
		schedule->is_taking || schedule_is_pending(schedule))
		return;
	if (++archiver->gap_checks == 1)
		archiver->check_at_ns = now_ns + Min((uint64_t) config.archive_timeout, GAP_CHECK_NS);
	else if (now_ns >= archiver->repair_at_ns)
	{
		log_warn("the archive lacks a backup or WAL parts: taking a backup");
		schedule_request(schedule);
		delay_next_repair(archiver, now_ns);
	}
	else if (archiver->gap_checks == 2)
		log_warn("files have left the archive again: taking a backup later, or after a restart",
				 LOG_UNSIGNED("seconds", (archiver->repair_at_ns - now_ns) / NS_PER_S));
}

static void
on_check_done(Archiver *archiver, const Sending *sending, uint64_t now_ns)
{
	if (archiver_is_held())
		set_hold(archiver,
				 archiver->view.is_superseded ? ARCHIVE_HOLD_SUPERSEDED : ARCHIVE_HOLD_NONE);
	if (!archiver->view.chain.is_own)
		return;
	archiver->is_foreign = false;
	archiver->check_at_ns = now_ns + check_interval_ns();
	if (sending->began_ns >= archiver->outdated_ns)
		archiver->outdated_ns = 0;
	/* Before that, this member can take no backup. */
	if (archiver->own.has_leader)
		repair_gap(archiver, now_ns);
}

static void
dequeue(const char *name)
{
	count(my_area, COUNTER_ARCHIVED, 1);
	if (archive_queue_remove(my_fs, name) != RUSD_OK)
		log_warn("could not remove an archived file: it will be archived again",
				 LOG_TEXT("file", name));
}

static void
on_copy_done(Archiver *archiver, const Sending *sending, uint64_t now_ns)
{
	char name[PART_NAME_BYTES];
	uint64_t directory_id;

	if (*config.archive_command == '\0' &&
		(!archive_claim_load(my_fs, sending->history_id, &directory_id) ||
		 directory_id != sending->view->directory_id))
		archive_claim_save(my_fs, sending->history_id, sending->view->directory_id);
	if (sending->job == SEND_BACKUP)
	{
		schedule_note_copied(&archiver->schedule);
		archiver->backlog_index = 0;
		archiver->outdated_ns = *config.archive_command == '\0' ? now_ns : 0;
		dequeue(sending->name);
	}
	for (uint32_t i = 0; sending->job == SEND_PARTS && i < sending->part_count; i++)
		dequeue(archived_name(&sending->parts[i], name));
	lanes_scan_queue(archiver);
}

static void
on_done(Archiver *archiver, const Sending *sending, uint64_t now_ns)
{
	/* A new part shows life as well as a heartbeat does. */
	if (sending->job == SEND_HEARTBEAT ||
		(sending->job == SEND_PARTS && !archiver->view.is_shared && !archiver->view.is_superseded))
	{
		archiver->heartbeat_at_ns =
			now_ns + catalog_heartbeat_s((uint64_t) config.archive_timeout) * NS_PER_S;
		archiver->fails[SEND_HEARTBEAT] = false;
	}
	archiver->schedule.copies_succeed |= sending->job == SEND_PARTS;
	if (sending->job == SEND_PARTS)
		archiver->defer_until_ns = now_ns + check_interval_ns();
	if (sending->job == SEND_CHECK)
		on_check_done(archiver, sending, now_ns);
	else if (sending->job != SEND_HEARTBEAT)
		on_copy_done(archiver, sending, now_ns);
}

static bool
run_lane(Archiver *archiver, Lane lane)
{
	Sending *sending = &archiver->lanes[lane];
	uint64_t now_ns = archiver_now_ns();
	Destination place = {.view = &archiver->view,
						 .defers = lanes_defer(archiver),
						 .is_wanted = archiver->schedule.is_wanted};
	SendResult result;

	if (sending->pid == 0)
	{
		if (now_ns < sending->retry_ns || !read_history(archiver, &place.history_id) ||
			!choose_job(archiver, lane, place.history_id, now_ns))
			return false;
		place.is_held = archiver_is_held();
		if (archiver->outdated_ns != 0)
			archiver->view.checks_unlisted = 0;
		sending_begin(sending, place, &archiver->queue, now_ns);
	}
	result = sending_poll(sending, now_ns);
	if (lane == LANE_MAIN && sending->has_view)
		archiver->view = *sending->view;
	if (result == SEND_RUNNING || result == SEND_UNDECIDED)
		return false;
	archiver->fails[sending->job] = result == SEND_FAILED;
	if (result == SEND_DONE)
	{
		on_done(archiver, sending, now_ns);
		return true;
	}
	count(my_area, COUNTER_ARCHIVE_FAILED, 1);
	if (result == SEND_FOREIGN)
	{
		archiver->is_foreign = true;
		archiver->view.chain.is_own = false;
		archiver->check_at_ns = 0;
	}
	if (sending->failures >= HOLD_FAILURES && !archiver->view.is_superseded)
		set_hold(archiver, ARCHIVE_HOLD_NONE);
	return false;
}

bool
lanes_are_busy(const Archiver *archiver)
{
	for (Lane lane = LANE_MAIN; lane < LANE_COUNT; lane++)
		if (archiver->lanes[lane].pid != 0)
			return true;
	return false;
}

bool
lanes_run(Archiver *archiver)
{
	bool made_progress = false;

	/* Reaps the children that sending_stop() has killed. */
	while (!lanes_are_busy(archiver) && waitpid(-1, NULL, WNOHANG) > 0)
		continue;
	archiver_read_position(&archiver->own);
	if (archiver->own.has_leader)
		set_hold(archiver, ARCHIVE_HOLD_NONE);
	for (Lane lane = LANE_MAIN; lane < LANE_COUNT; lane++)
		made_progress |= run_lane(archiver, lane);
	return made_progress;
}

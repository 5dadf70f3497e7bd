/*
 * schedule.c
 *	  Decides when to take a backup.
 *
 * src/backend/backup/archiver/schedule.c
 */
#include "rusd.h"

#include "lanes_int.h"

/* Retry delays after one failure, and after repeated ones. */
#define FIRST_PAUSE_NS (5 * NS_PER_S)
#define BACKUP_PAUSE_NS (60 * NS_PER_S)
/* By then NTP has set a wrong clock, if there is NTP. */
#define NTP_NS (3600 * NS_PER_S)

void
attempts_note(Attempts *attempts, Status status, uint64_t now_ns)
{
	/* [archive-11]  A shutdown is no failure, so parts still wait for a first backup. */
	if (status == RUSD_STOPPED)
		return;
	attempts->status = status;
	attempts->failures = status == RUSD_OK ? 0 : attempts->failures + 1;
	/* A Raft snapshot or a burst of writes may interrupt one backup of a healthy member. */
	attempts->is_failing =
		attempts->failures > (status == RUSD_SNAPSHOT_ENDED || status == RUSD_AGAIN ? 1 : 0);
	attempts->next_ns = now_ns + (attempts->failures <= 1 ? FIRST_PAUSE_NS : BACKUP_PAUSE_NS);
}

Schedule
schedule_begin(uint64_t durable_ns, uint64_t now_ns)
{
	return (Schedule){.backup_ns = durable_ns,
					  .durable_ns = durable_ns,
					  .since_ns = now_ns,
					  .is_wanted = durable_ns == BACKUP_IS_REQUESTED};
}

void
schedule_request(Schedule *schedule)
{
	schedule->copies_succeed = false;
	schedule->backup_ns = schedule->durable_ns = BACKUP_IS_REQUESTED;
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
	if (schedule->is_wanted)
		schedule->durable_ns = schedule->backup_ns;
	schedule->is_wanted = false;
}

static bool
backup_is_due(const Archiver *archiver, bool is_urgent)
{
	const Schedule *schedule = &archiver->schedule;
	const ArchiveFacts *facts = &archiver->facts;
	uint64_t interval_ns = archiver->settings.interval_ns;
	uint64_t age_ns = facts->now_ns - schedule->since_ns;

	if (!facts->own.is_ready || facts->own.applied.index == 0 || facts->queue.has_backup ||
		(schedule->attempts.failures > 0 && facts->now_ns < schedule->attempts.next_ns))
		return false;
	/* [archive-11]  In a bucket, a check asks for the first backup. */
	if (is_urgent || (schedule->backup_ns == 0 && !archiver->settings.kind->has_histories))
		return true;
	/* A gap arises without an operator, so it is closed without one too. */
	if (schedule->backup_ns == BACKUP_IS_REQUESTED)
		return facts->queue.files == 0 || schedule->copies_succeed;
	/* A clock that is set forward must not bring a backup forward, which would expire another. */
	if (interval_ns == 0 || (schedule->has_taken_backup && age_ns < interval_ns))
		return false;
	/*
	 * If the last backup lies in the future, its age is not known.  Often that is so only until NTP
	 * has set the clock.
	 */
	if (schedule->backup_ns > facts->wall_ns)
		return age_ns >= Min(interval_ns, NTP_NS);
	return facts->wall_ns - schedule->backup_ns >= interval_ns;
}

bool
schedule_begin_backup(Archiver *archiver, bool is_urgent)
{
	Schedule *schedule = &archiver->schedule;

	if (!backup_is_due(archiver, is_urgent))
		return false;
	/* Set first, because a request that arrives meanwhile needs a later backup. */
	schedule->is_wanted |= schedule->backup_ns == BACKUP_IS_REQUESTED;
	schedule->previous_ns = schedule->backup_ns;
	schedule->backup_ns = archiver->facts.wall_ns;
	schedule->taking_ns = archiver->facts.now_ns;
	return true;
}

/* [archive-18]  The backup that closes a gap may take the space that parts were allowed. */
uint64_t
schedule_reserve_bytes(const Archiver *archiver)
{
	return Min(archiver->settings.reserve_bytes, archiver->schedule.is_wanted
													 ? (uint64_t) archiver->facts.free_bytes / 3 * 2
													 : UINT64_MAX);
}

void
schedule_end_backup(Schedule *schedule, Status status, uint64_t now_ns)
{
	attempts_note(&schedule->attempts, status, now_ns);
	if (status == RUSD_OK)
	{
		schedule->since_ns = schedule->taking_ns;
		schedule->has_taken_backup = true;
		/* If the backup is lost before it is copied, another one is still wanted. */
		if (!schedule_is_pending(schedule))
			schedule->durable_ns = schedule->backup_ns;
	}
	else if (schedule->backup_ns != BACKUP_IS_REQUESTED)
		schedule->backup_ns = schedule->previous_ns;
	schedule->taking_ns = 0;
}

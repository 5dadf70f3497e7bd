/*
 * status.c
 *	  Derives the archiver's conditions and the archived revision from its state.
 *
 * src/backend/backup/archiver/status.c
 */
#include "rusd.h"

#include "lanes_int.h"

/* The archive is behind if a write waits this much longer than --archive-timeout. */
#define BEHIND_GRACE_NS (20 * NS_PER_S)
/* Parts wait while a backup is copied.  This allows for 10 MB/s. */
#define BEHIND_BYTE_NS 100

/* Returns for how long a part has been waiting, at least.  The time is monotonic, unlike a file's. */
static uint64_t
backlog_age_ns(Archiver *archiver, uint64_t now_ns)
{
	if (archiver->facts.queue.part_count == 0)
		return 0;
	if (archiver->facts.queue.parts[0].first_index >= archiver->backlog_index ||
		(archiver->view.is_shared && archiver->settings.kind->saves_requests &&
		 now_ns < archiver->defer_until_ns))
	{
		archiver->backlog_index = archiver->facts.queue.next_index;
		archiver->backlog_ns = now_ns;
	}
	return now_ns - archiver->backlog_ns;
}

static bool
is_behind(Archiver *archiver)
{
	uint64_t now_ns = archiver->facts.now_ns;
	uint64_t limit_ns =
		archiver->settings.timeout_ns + BEHIND_GRACE_NS +
		(archiver->facts.queue.has_backup ? archiver->facts.queue.bytes * BEHIND_BYTE_NS : 0);
	const Job *job = &archiver->lanes[LANE_MAIN];

	return backlog_age_ns(archiver, now_ns) > limit_ns ||
		   schedule_is_pending(&archiver->schedule) || archiver->gap_checks > 1 ||
		   (archiver->view.chain.has_gap && archiver->archived.index != 0) ||
		   (archiver->lanes[LANE_BACKUP].is_running &&
			now_ns - archiver->lanes[LANE_BACKUP].began_ns > limit_ns) ||
		   (job->is_running && now_ns - job->began_ns > limit_ns) ||
		   (archiver->facts.unmarked_ns != 0 && now_ns - archiver->facts.unmarked_ns > limit_ns);
}

/* [archive-13]  Returns false if nothing restores. */
static bool
advance_archived(Archiver *archiver)
{
	const ArchiveView *view = &archiver->view;
	const Chain *chain = &view->chain;
	const MemberPosition *own = &archiver->facts.own;

	if (!chain->is_own || chain->reach == 0 || chain->has_gap ||
		(archiver->settings.kind->has_histories && view->standing != STANDING_CURRENT) ||
		view->was_refused ||
		(archiver->archived.index == 0 && schedule_is_pending(&archiver->schedule)))
		return false;
	if (own->has_leader && chain->base.last_index <= own->applied.index &&
		own->applied.index <= chain->reach)
		archiver->archived =
			(RecoveryPoint){own->applied.index, own->revision, archiver->facts.wall_ns / 1000000};
	else if (chain->point.index > archiver->archived.index)
		archiver->archived = chain->point;
	return archiver->archived.index <= chain->reach;
}

static uint64_t
conflict_cause(const ArchiveView *view)
{
	if (view->standing == STANDING_CONTESTED)
		return CAUSE_TWO_HISTORIES;
	if (view->was_refused)
		return CAUSE_OTHER_COPY;
	return view->is_apart ? CAUSE_LEADER_APART : CONDITION_NO_DETAIL;
}

/* [archive-8] */
ArchiveStatus
archiver_status(Archiver *archiver)
{
	const ArchiveFacts *facts = &archiver->facts;
	bool is_held = archiver->hold != ARCHIVE_HOLD_NONE;
	ArchiveStatus status = {
		.is_stopped = archiver->is_foreign || archiver->view.standing == STANDING_NEWCOMER,
		.stopped_cause = archiver->is_foreign ? CONDITION_NO_DETAIL : CAUSE_TWO_HISTORIES,
		.is_failing = facts->staging_fails || archiver->schedule.attempts.is_failing,
		.is_behind = !archiver->is_foreign && !is_held && is_behind(archiver)};

	/* A file that was discarded will not be copied any more. */
	archiver->fails[SEND_PARTS] &= facts->queue.part_count > 0;
	archiver->fails[SEND_BACKUP] &= facts->queue.has_backup;
	archiver->fails[SEND_HEARTBEAT] &= !lanes_defer(archiver);
	for (SendJob kind = SEND_CHECK; kind < SEND_JOB_COUNT; kind++)
		status.is_failing |= archiver->fails[kind];
	status.failing_cause =
		status.is_failing ? CONDITION_NO_DETAIL : conflict_cause(&archiver->view);
	status.is_failing |= status.failing_cause != CONDITION_NO_DETAIL;
	status.restores = advance_archived(archiver);
	if (status.restores)
		status.archived = archiver->archived;
	return status;
}

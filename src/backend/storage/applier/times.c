/*
 * times.c
 *	  Records when revisions happened (ipc/timeline.h).  Process applier.
 *
 * Entries carry no time, so a revision gets two bounds [applier-11].  The upper one is the start of
 * its batch.  The lower one is when this member learned of the commit, unless raft has marked the
 * entry as late.  Most batches only extend the newest span, which costs two clock reads.
 *
 * src/backend/storage/applier/times.c
 */
#include "rusd.h"

#include "applier_int.h"
#include "base/ipc/latch.h"
#include "base/ipc/logtimes.h"
#include "base/ipc/slot.h"

#define TIMES_NS_PER_MS UINT64_C(1000000)
/* log_time_find() is exact only this far back. */
#define LOG_TIMES_REACH_NS ((LOG_TIME_ENTRIES - 2) * LOG_TIME_STEP_NS)
/*
 * A pause between writes ends a span early, so that a quiet cluster tells single commands apart.
 * A token bucket, charged SPAN_MS for every span, keeps the average at one span per second.
 */
#define SPAN_PAUSE_MS 4
#define SPAN_BURST_MS (64 * SPAN_MS)
/* The store has at most one time record per minute. */
#define FIND_EXPIRED_EVERY_NS UINT64_C(60000000000)

/* Reads both clocks together, because a wait between the reads would shift the result. */
uint64_t
times_wall_ms(const Applier *applier, uint64_t then_ns)
{
	uint64_t now_ns = applier->clock->monotonic_ns(applier->clock);
	uint64_t wall_ns = applier->clock->wall_ns(applier->clock);

	return (wall_ns - Min(wall_ns, now_ns - Min(now_ns, then_ns))) / TIMES_NS_PER_MS;
}

uint64_t
times_earliest_ns(const Applier *applier, uint64_t index, uint64_t position)
{
	const Shm *shm = applier->shm;
	uint64_t committed_ns, now_ns;

	if (index <= atomic_load_explicit(&shm->timeline->late_index, memory_order_acquire))
		return atomic_load_explicit(&shm->timeline->late_after_ns, memory_order_relaxed);
	committed_ns =
		Min(log_time_find(&shm->log_times[LOG_STEP_COMMITTED_BY_PEERS], (uint32_t) position),
			log_time_find(&shm->log_times[LOG_STEP_COMMITTED_BY_FLUSH], (uint32_t) position));
	now_ns = applier->clock->monotonic_ns(applier->clock);
	/* A commit is published just before its time. */
	committed_ns = Min(committed_ns, now_ns);
	return now_ns - committed_ns < LOG_TIMES_REACH_NS ? committed_ns : 0;
}

/* ---- what the file and the store have in common ---- */

/* No file has this epoch yet, because the incarnation is random. */
static uint64_t
new_epoch(Applier *applier)
{
	return Max(applier->shm->incarnation + ++applier->times.epochs, 1);
}

static void
forget_after(Applier *applier, int64_t revision, uint64_t time_ms)
{
	Shm *shm = applier->shm;

	if (!timeline_truncate(shm->timeline, revision, time_ms, new_epoch(applier)))
		return;
	applier->times.opened_ms = 0;
	/* The file must forget them too, before their revision numbers are used again. */
	if (shm->layout.collector_slots != 0)
		latch_set(&shm->latches[shm_collector_slot(&shm->layout)]);
}

/* A forced cluster keeps the revisions that its member had applied. */
static bool
history_continues(const RootHistory *saved, const RootHistory *now)
{
	if (saved->origin != now->origin)
		return false;
	if (saved->id == 0)
		return saved->provisional == now->provisional;
	return saved->id == now->id || saved->id == now->parent;
}

/* Records the revisions that are new since the last call. */
static void
add_span(Applier *applier, uint64_t earliest_ms, uint64_t latest_ms)
{
	RevisionTimes *times = &applier->times;
	Timeline *timeline = applier->shm->timeline;
	RevisionSpan span = {.first = times->revision + 1,
						 .last = store_root(applier->store)->revision};
	RevisionSpan newest;

	times->revision = span.last;
	/* Times in the future show that the clock was wrong, or is. */
	if (timeline_newest(timeline, &newest) &&
		(newest.last > span.last || newest.latest_ms > latest_ms + SPAN_MS))
	{
		forget_after(applier, span.last, latest_ms + SPAN_MS);
		(void) timeline_newest(timeline, &newest);
	}
	if (span.last < span.first)
		return;
	span.earliest_ms = Max(Min(earliest_ms, latest_ms), newest.earliest_ms);
	span.latest_ms = Max(latest_ms, newest.latest_ms);
	/* The batches of a catch-up share one span per second, too. */
	if (times->is_wide && span.latest_ms - span.earliest_ms >= SPAN_MS &&
		span.latest_ms < times->opened_ms + SPAN_MS)
	{
		timeline_extend(timeline, span.last, span.latest_ms);
		return;
	}
	if (!timeline_append(timeline, &span))
		return;
	times->opened_ms = times->latest_ms = span.latest_ms;
	times->is_wide = span.latest_ms - span.earliest_ms >= SPAN_MS;
	bucket_take(&times->spans, span.latest_ms, SPAN_BURST_MS, SPAN_MS, 0);
}

void
applier_load_times(Applier *applier)
{
	RevisionTimes *times = &applier->times;

	times->file_epoch = timeline_load(applier->fs, applier->shm->timeline, &times->file_owner);
}

void
times_begin(Applier *applier, uint64_t began_ns)
{
	RevisionTimes *times = &applier->times;
	Timeline *timeline = applier->shm->timeline;
	int64_t revision = store_root(applier->store)->revision;
	RevisionSpan newest;

	if (times->has_begun)
		return;
	times->has_begun = true;
	if (times->file_owner.member_id == applier->shm->recovered->member_id &&
		history_continues(&times->file_owner.history, store_history(applier->store)))
		forget_after(applier, revision, UINT64_MAX);
	else
		forget_after(applier, 0, 0);
	if (atomic_load(&timeline->epoch) == 0)
		timeline_set_epoch(timeline,
						   times->file_epoch != 0 ? times->file_epoch : new_epoch(applier));
	/* Of the revisions that the file lacks, only an upper bound is known. */
	times->revision = timeline_newest(timeline, &newest) ? newest.last : 1;
	if (revision > times->revision)
		times_skip(applier, began_ns);
}

void
times_skip(Applier *applier, uint64_t began_ns)
{
	add_span(applier, 0, times_wall_ms(applier, began_ns));
}

/*
 * [consensus-33] Raft has no revision samples from before the start, and spans may cover only a day,
 * so this reads the store's time records.  A later step of the wall clock ages nothing.
 */
void
times_find_expired(Applier *applier, uint64_t now_ns)
{
	RevisionTimes *times = &applier->times;
	uint64_t age_ms;

	if (likely(times->retention_ns == 0) || now_ns < times->next_find_ns)
		return;
	if (times->next_find_ns == 0)
	{
		times->started_ns = now_ns;
		times->started_ms = times_wall_ms(applier, now_ns);
	}
	times->next_find_ns = now_ns + FIND_EXPIRED_EVERY_NS;
	age_ms = (times->retention_ns - Min(times->retention_ns, now_ns - times->started_ns)) /
			 TIMES_NS_PER_MS;
	atomic_store_explicit(&applier->shm->timeline->expired,
						  store_old_revision(applier->store, times->started_ms, age_ms),
						  memory_order_relaxed);
}

/* ---- batches ---- */

void
times_note_entry(Applier *applier, const WalRecord *record)
{
	RevisionTimes *times = &applier->times;

	if (times->first_index == 0)
	{
		times->first_index = record->header.index;
		times->first_position = record->end;
	}
	times->has_copies |= record->header.kind == ENTRY_FOLLOW;
}

/* Revisions are ordered, so the newest span's lower bound also holds for these. */
static bool
extend_span(Applier *applier, uint64_t latest_ms)
{
	RevisionTimes *times = &applier->times;
	int64_t revision = store_root(applier->store)->revision;

	if (times->opened_ms == 0 || times->is_wide || times->has_copies ||
		revision < times->revision || latest_ms + SPAN_MS < times->opened_ms ||
		latest_ms >= times->opened_ms + SPAN_MS)
		return false;
	if (latest_ms >= times->latest_ms + SPAN_PAUSE_MS &&
		bucket_level(&times->spans, latest_ms, SPAN_BURST_MS) >= SPAN_MS)
		return false;
	times->latest_ms = Max(latest_ms, times->latest_ms);
	timeline_extend(applier->shm->timeline, revision, times->latest_ms);
	times->revision = revision;
	return true;
}

void
times_end_batch(Applier *applier, uint64_t began_ns)
{
	RevisionTimes *times = &applier->times;
	uint64_t latest_ms;

	if (times->first_index == 0)
		return;
	latest_ms = times_wall_ms(applier, began_ns);
	if (!extend_span(applier, latest_ms))
	{
		/* A standby's revisions happened in its source cluster. */
		uint64_t earliest_ns = times->has_copies ? 0
												 : times_earliest_ns(applier, times->first_index,
																	 times->first_position);
		uint64_t age_ms = (began_ns - Min(began_ns, earliest_ns)) / TIMES_NS_PER_MS;

		add_span(applier, earliest_ns != 0 ? latest_ms - Min(latest_ms, age_ms) : 0, latest_ms);
	}
	times->first_index = 0;
	times->has_copies = false;
}

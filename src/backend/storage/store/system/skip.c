/*
 * skip.c
 *	  Moves the revision past all that a lost history may have issued.
 *
 * Nobody knows how far that history got, so the new revision comes from the wall clock, which rises
 * faster than a cluster writes.  Keys keep their revisions, and nothing is compacted.
 *
 * src/backend/storage/store/system/skip.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "base/utils/log.h"
#include "storage/store/events.h"
#include "storage/store/skip.h"

#define SKIP_RECORD "skip"

/* Added to the highest known revision if the clock is not above it. */
#define SKIP_WITHOUT_CLOCK INT64_C(1000000000)

/* Later writes need revisions too. */
static int64_t
skip_add(int64_t revision, int64_t distance)
{
	return revision < INT64_MAX - SKIP_WITHOUT_CLOCK - distance ? revision + distance : revision;
}

/*
 * This is not the maximum of both candidates: soon after a skip, two restores of one snapshot would
 * then get the same number.
 */
static int64_t
skip_target(int64_t clock, int64_t highest)
{
	return clock > highest ? clock : skip_add(highest, SKIP_WITHOUT_CLOCK);
}

static void
skip_warn_if_behind(int64_t clock, int64_t highest)
{
	if (clock <= highest)
		log_warn("the clock is behind the revision, which therefore skips only 10^9: another "
				 "recovery from the same data may repeat revisions, so check the system time",
				 LOG_INTEGER("clock-revision", clock), LOG_INTEGER("revision", highest));
}

int64_t
skip_propose(const ClockOps *clock, int64_t highest)
{
	int64_t now = skip_clock(clock), distance = config_revision_skip(&config);

	if (distance != 0)
		return skip_add(highest, distance);
	skip_warn_if_behind(now, highest);
	return skip_target(now, highest);
}

/* Below LEVEL_EPOCH, the epoch must follow the revision.  Beyond 32 bits, the clock costs nothing. */
EntrySkip
skip_prepare(const Shm *shm, const ClockOps *clock)
{
	int64_t now = skip_clock(clock), target;
	RootState root;

	shm_root_read(shm, &root);
	target = skip_propose(clock, Max(root.revision, skip_due_above(shm)));
	if (config_revision_skip(&config) == 0 || !skip_has_epochs(shm))
		return (EntrySkip){.revision = target};
	if (target - root.revision > UINT32_MAX)
		return (EntrySkip){.revision = Max(target, now)};
	return (EntrySkip){.revision = now, .distance = (uint32_t) (target - root.revision)};
}

/* ---- functions for every process that has a snapshot ---- */

bool
skip_decode(Bytes stored, SkipRecord *record)
{
	if (stored.length < offsetof(SkipRecord, epoch) || stored.length > sizeof(*record))
		return false;
	*record = (SkipRecord){0};
	memcpy(record, stored.data, stored.length);
	record->epoch = stored.length > offsetof(SkipRecord, epoch) ? record->epoch : record->floor;
	return stored.length % 8 == 0 &&
		   (record->floor | record->due_above | record->epoch | record->term) >= 0;
}

Status
store_read_skip(const Snapshot *snapshot, SkipRecord *record)
{
	Arena arena = {};
	Bytes stored;
	Status status = system_read(snapshot, SKIP_RECORD, (Bytes){0}, &arena, &stored);

	*record = (SkipRecord){0};
	if (status == RUSD_OK && !skip_decode(stored, record))
		status = RUSD_DAMAGED;
	arena_destroy(&arena);
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

/*
 * A revision that has existed has a change, or is the one before a change, as an earlier floor is.
 * A store that has never skipped has no floor, so older entries keep their effect.
 */
Status
skip_check_read(const Snapshot *snapshot, int64_t revision)
{
	ChangeWalk walk;
	Status status;

	if (revision <= 0 || revision >= snapshot->root.revision ||
		likely(revision >= skip_floor(snapshot->access->shm)))
		return RUSD_OK;
	status = changes_first(&walk, snapshot, revision);
	if (status == RUSD_END || (status == RUSD_OK && walk.change.main - 1 > revision))
		return RUSD_COMPACTED;
	return status;
}

/* ---- functions for the applier ---- */

/* Publishing the next root orders these stores. */
static void
skip_publish(const Store *store, SkipRecord record)
{
	ShmRoot *root = store->shm->root;

	atomic_store_explicit(&root->watch_floor, record.floor, memory_order_relaxed);
	atomic_store_explicit(&root->skip_due_above, record.due_above, memory_order_relaxed);
	atomic_store_explicit(&root->skip_epoch, record.epoch, memory_order_relaxed);
	atomic_store_explicit(&root->term_offset, (uint64_t) Max(record.epoch, record.term),
						  memory_order_relaxed);
}

Status
skip_load(Store *store)
{
	Snapshot snapshot;
	Status status;

	store_building(store, &snapshot);
	status = store_read_skip(&snapshot, &store->skip);
	if (status == RUSD_OK)
		skip_publish(store, store->skip);
	return status;
}

Status
store_import_skip(Store *store, SkipRecord record)
{
	store->skip = record;
	skip_publish(store, record);
	return system_put(store, SKIP_RECORD, (Bytes){0}, skip_encode(&record));
}

/* The auth revision skips to the epoch, which makes the JWT tokens of the lost history outdated. */
static Status
skip_to(Store *store, EntrySkip entry, int64_t due_above)
{
	int64_t from = store->state.revision;
	int64_t auth_revision = (int64_t) Min(store->auth.revision, INT64_MAX);
	int64_t floor = skip_target(entry.revision, from);
	int64_t epoch = skip_target(floor, store->skip.epoch);
	Status status;

	if (entry.distance != 0)
	{
		floor = skip_add(from, entry.distance);
		epoch = skip_target(entry.revision, Max(store->skip.epoch, auth_revision));
	}
	else /* also in a replay, which is where the entry of a forcing is first applied */
		skip_warn_if_behind(entry.revision, from);
	store->state.revision = floor;
	store->auth.revision = (uint64_t) skip_target(epoch, auth_revision);
	log_info("skipped the revisions that a lost history may have issued",
			 LOG_INTEGER("from-revision", from), LOG_INTEGER("revision", store->state.revision));
	status = auth_keep(store);
	return status == RUSD_OK ? store_import_skip(store, (SkipRecord){floor, due_above, epoch, 0})
							 : status;
}

Status
apply_skip(Store *store, const EntryBody *body, ApplyResult *result)
{
	EntrySkip entry = *(const EntrySkip *) (const void *) body->data;

	(void) result;
	/* A standby must keep its source's revisions, so it skips at its promotion. */
	if ((store->state.alarms & ROOT_FOLLOWS) != 0)
		return RUSD_OK;
	if (entry.reason == SKIP_FORCED)
		return skip_to(store, entry, store->skip.due_above);
	/* Successive leaders may each propose one.  The first committed one counts. */
	return store->skip.due_above != 0 ? skip_to(store, entry, 0) : RUSD_OK;
}

Status
skip_promote(Store *store, const EntryFollow *follow)
{
	const EntryFollowEnd *end = (const EntryFollowEnd *) (const void *) (follow + 1);
	EntrySkip entry = {(int64_t) follow->number, .distance = follow->distance};
	SkipRecord record = store->skip;

	if (entry.revision != 0)
		return skip_to(store, entry, 0);
	record.due_above = 0;
	if (follow->count != 0)
		record = (SkipRecord){Min(end->floor, store->state.revision), 0, end->epoch, end->term};
	return follow->count != 0 || store->skip.due_above != 0 ? store_import_skip(store, record)
															: RUSD_OK;
}

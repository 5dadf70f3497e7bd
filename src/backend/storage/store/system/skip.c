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

/* ---- functions for every process that has a snapshot ---- */

Status
store_read_skip(const Snapshot *snapshot, SkipRecord *record)
{
	Status status;

	*record = (SkipRecord){0};
	status = system_read_fixed(snapshot, SKIP_RECORD, record, sizeof(*record));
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
	return system_put(store, SKIP_RECORD, (Bytes){0},
					  (Bytes){(const uint8_t *) &record, sizeof(record)});
}

/* The auth revision skips at least as far, which makes the JWT tokens of the lost history outdated. */
static Status
skip_to(Store *store, int64_t clock, int64_t due_above)
{
	int64_t from = store->state.revision;
	Status status;

	store->state.revision = skip_target(clock, from);
	store->auth.revision = (uint64_t) skip_target(store->state.revision,
												  (int64_t) Min(store->auth.revision, INT64_MAX));
	/* Also in a replay, which is where the entry of a forcing is first applied. */
	skip_warn_if_behind(clock, from);
	log_info("skipped the revisions that a lost history may have issued",
			 LOG_INTEGER("from-revision", from), LOG_INTEGER("revision", store->state.revision));
	status = auth_keep(store);
	return status == RUSD_OK
			   ? store_import_skip(store, (SkipRecord){store->state.revision, due_above})
			   : status;
}

Status
apply_skip(Store *store, const EntryBody *body, ApplyResult *result)
{
	EntrySkip entry;

	(void) result;
	memcpy(&entry, body->data, sizeof(entry));
	/* A standby must keep its source's revisions, so it skips at its promotion. */
	if ((store->state.alarms & ROOT_FOLLOWS) != 0)
		return RUSD_OK;
	if (entry.reason == SKIP_FORCED)
		return skip_to(store, entry.revision, store->skip.due_above);
	/* Successive leaders may each propose one.  The first committed one counts. */
	return store->skip.due_above != 0 ? skip_to(store, entry.revision, 0) : RUSD_OK;
}

Status
skip_promote(Store *store, int64_t clock)
{
	if (clock != 0)
		return skip_to(store, clock, 0);
	return store->skip.due_above != 0
			   ? store_import_skip(store, (SkipRecord){.floor = store->skip.floor})
			   : RUSD_OK;
}

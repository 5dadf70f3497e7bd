/*
 * changes.c
 *	  Lists the key changes in a snapshot, or in a backup and the archived WAL after it.
 *
 * The WAL holds requests, such as conditions, ranges to delete and expired leases.  Only a store can
 * tell which keys they have changed.  So the WAL is replayed, and at each point the new changes are
 * read from the store's history.  Compactions wait until then [restore-16].
 *
 * src/backend/backup/restore/changes.c
 */
#include "rusd.h"

#include "backup/restore/changes.h"
#include "restore_int.h"
#include "storage/store/events.h"
#include "storage/store/import.h"

/* A leader writes a point at most this long after a write (consensus/announce.c). */
#define POINT_DELAY_MS 1000
/* A time with wider bounds is unknown. */
#define UNCERTAINTY_MAX_MS 2000
/* The next leader's clock may be behind, so that the WAL passes a time again [restore-6]. */
#define UNTIL_MARGIN_MS 15000

/* Field numbers of mvccpb.Event. */
#define EVENT_KV 2
#define EVENT_PREVIOUS 3

typedef struct Lister
{
	Restore restore; /* first, for observe_replay() */
	ChangeListing *listing;
	uint64_t term;
	uint64_t point_ms; /* of the previous point */
	/* Up to here, the leader was replaced before it wrote a point, so the next one may be far later. */
	int64_t unpointed_revision;
	bool has_ended;
} Lister;

static Status
decode_event(Bytes framed, KeyChange *change)
{
	RecordField event, fields[EVENT_PREVIOUS + 1];
	Status status = record_next(&framed, &event);

	if (status == RUSD_OK)
		status = record_fields(event.bytes, fields, lengthof(fields));
	if (status == RUSD_OK)
		status = record_key_value(fields[EVENT_KV].bytes, &change->kv);
	if (status == RUSD_OK)
		status = record_key_value(fields[EVENT_PREVIOUS].bytes, &change->previous);
	return status;
}

/* `point_ms` is the time of the first point after the revision, or 0 if there is none. */
static KeyChange
change_with_time(const Lister *lister, int64_t revision, uint64_t point_ms)
{
	ChangeTime bounds = {.latest_ms = point_ms};
	bool is_known;

	if (revision <= lister->listing->backup_revision)
		return (KeyChange){.revision = revision, .bounds = bounds};
	if (point_ms == 0 || revision <= lister->unpointed_revision)
		bounds.earliest_ms = lister->point_ms;
	else
		bounds.earliest_ms = point_ms - Min(point_ms, POINT_DELAY_MS);
	if (point_ms != 0)
		bounds.earliest_ms = Min(bounds.earliest_ms, point_ms);
	is_known = bounds.earliest_ms != 0 && point_ms <= bounds.earliest_ms + UNCERTAINTY_MAX_MS;
	return (KeyChange){.revision = revision, .wall_ms = is_known ? point_ms : 0, .bounds = bounds};
}

static Status
list_change(Lister *lister, const ChangeWalk *walk, uint64_t point_ms)
{
	const ChangeListing *listing = lister->listing;
	KeyChange change = change_with_time(lister, walk->change.main, point_ms);
	EventEncoder encoder;
	bool is_selected = false;
	uint64_t length;
	uint8_t *bytes;
	Status status = RUSD_OK;

	for (size_t i = 0; i < listing->range_count && status == RUSD_OK && !is_selected; i++)
		status =
			change_is_in(walk, listing->ranges[i].key, listing->ranges[i].range_end, &is_selected);
	if (status == RUSD_OK && is_selected)
		status =
			event_begin(&encoder, walk->snapshot, &walk->change, listing->wants_previous, &length);
	if (status != RUSD_OK || !is_selected)
		return status;
	bytes = malloc(length);
	if (bytes == NULL)
		return RUSD_NO_MEMORY;
	for (size_t done = 0, got = 0; done < length && status == RUSD_OK; done += got)
		status = event_pull(&encoder, bytes + done, length - done, &got);
	if (status == RUSD_OK)
		status = decode_event((Bytes){bytes, length}, &change);
	change.is_delete = walk->change.is_delete;
	if (status == RUSD_OK)
		lister->has_ended = !listing->take(listing, &change);
	free(bytes);
	return status;
}

static Status
list_new_changes(Lister *lister, uint64_t point_ms)
{
	ChangeListing *listing = lister->listing;
	int64_t listed = Max(Max(listing->after, listing->last_revision), listing->first_revision - 1);
	Snapshot snapshot;
	ChangeWalk walk;
	Status status = RUSD_END;

	store_import_snapshot(lister->restore.store, &snapshot);
	/* A compaction that waits has not removed any previous version yet. */
	snapshot.root.compacted = Min(snapshot.root.compacted, changes_begin(&snapshot));
	if (listed < snapshot.root.revision)
		status = changes_first(&walk, &snapshot, listed + 1);
	while (status == RUSD_OK && !lister->has_ended)
	{
		status = list_change(lister, &walk, point_ms);
		if (status == RUSD_OK)
			status = changes_next(&walk);
	}
	if (listing->first_latest_ms == 0)
		listing->first_latest_ms = point_ms;
	if (listing->last_revision != snapshot.root.revision)
		listing->last_ms = change_with_time(lister, snapshot.root.revision, point_ms).wall_ms;
	listing->last_revision = snapshot.root.revision;
	lister->point_ms = point_ms;
	return status == RUSD_END ? RUSD_OK : status;
}

/* The store has the content of the file, and nothing else yet. */
static Status
begin_listing(Lister *lister)
{
	const RestorePlan *plan = lister->restore.plan;
	ChangeListing *listing = lister->listing;
	int64_t listed = Max(listing->after, listing->last_revision);
	char warning[160];
	Snapshot snapshot;
	int64_t first;

	store_import_snapshot(lister->restore.store, &snapshot);
	first = changes_begin(&snapshot);
	listing->backup_revision = snapshot.root.revision;
	listing->cluster_id = backup_meta_number(plan->file, SCHEMA_META_CLUSTER, 0);
	if (listing->needs_all && first - 1 > listed)
		return restore_fail(
			&lister->restore, RUSD_COMPACTED,
			"the backup has changes only from revision %" PRId64 " on: use an older backup", first);
	if (listing->last_revision != 0 && first - 1 <= listed)
		return RUSD_OK;
	if (listing->last_revision != 0)
	{
		(void) snprintf(warning, sizeof(warning),
						"the changes of revisions %" PRId64 " to %" PRId64
						" are missing: continuing with a later backup",
						listed + 1, first - 1);
		plan->archive->warn(warning);
		listing->has_gap = true;
	}
	listing->first_revision = first;
	listing->first_latest_ms = 0;
	return RUSD_OK;
}

static Status
observe_replay(Restore *restore, const WalRecordHeader *record)
{
	Lister *lister = (Lister *) restore;
	RestoreTarget until = lister->listing->until;
	Archive *archive = restore->plan->archive;
	const EntryPoint *point;
	Status status;

	if (record == NULL)
		return begin_listing(lister);
	if (lister->term != 0 && lister->term != record->term)
		lister->unpointed_revision = archive->revision;
	lister->term = record->term;
	if (record->kind != ENTRY_POINT)
		return RUSD_OK;
	point = (const void *) ((const uint8_t *) (record + 1) + sizeof(EntryHeader));
	status = list_new_changes(lister, point->wall_ms);
	if (lister->has_ended || (until.revision != 0 && archive->revision >= until.revision) ||
		(until.wall_ms != 0 && point->wall_ms > until.wall_ms + UNTIL_MARGIN_MS))
		archive->target.revision = archive->revision;
	return status;
}

Status
restore_changes(const RestorePlan *plan, ChangeListing *listing, char *message, size_t message_size)
{
	Lister lister = {.restore = {.plan = plan,
								 .observe = observe_replay,
								 .message = message,
								 .message_size = message_size},
					 .listing = listing};
	Snapshot snapshot;
	Status status = restore_for_reading(&lister.restore, &snapshot);

	if (status == RUSD_OK && plan->archive == NULL)
		status = begin_listing(&lister);
	if (status == RUSD_OK)
		status = list_new_changes(&lister, 0);
	return restore_finish(&lister.restore, status);
}

/*
 * changes.c
 *	  Chooses the source of a stream of changes, filters it, and describes how far it reaches.
 *
 * src/bin/rusdctl/history/changes.c
 */
#include "rusd_fe.h"

#include "../ctl.h"
#include "../remotearchive.h"
#include "../snapshot.h"
#include "base/port/scratch.h"
#include "base/utils/instant.h"
#include "live.h"

/* Returns selection_count if none has the key. */
static size_t
first_selection_with(const ChangeQuery *query, Bytes key)
{
	size_t i = 0;

	while (i < query->selection_count && !selection_matches(&query->selections[i], key))
		i++;
	return i;
}

static bool
is_within_limits(const ChangeQuery *query, const KeyChange *change)
{
	/* An unknown time may be far from its bound. */
	uint64_t margin = change->wall_ms != 0 ? TIME_MARGIN_MS : 0;

	return !(change->is_delete ? query->puts_only : query->deletes_only) &&
		   (query->until_revision == 0 || change->revision <= query->until_revision) &&
		   (change->bounds.latest_ms == 0 ||
			change->bounds.latest_ms + margin >= query->since_ms) &&
		   (query->until_ms == 0 || change->bounds.earliest_ms <= query->until_ms + margin);
}

static void
offer_change(const ChangeQuery *query, size_t selection, const KeyChange *change)
{
	const void *mark = ctl_mark();

	if (is_within_limits(query, change) && first_selection_with(query, change->kv.key) == selection)
		query->take(query->arg, change);
	ctl_release(mark);
}

/* ---- a snapshot or an archive ---- */

static bool
take_stored_change(const ChangeListing *listing, const KeyChange *change)
{
	const ChangeQuery *query = listing->arg;
	size_t selection = first_selection_with(query, change->kv.key);

	if (selection < query->selection_count)
		offer_change(query, selection, change);
	return true;
}

static RestoreSource
open_stored_source(const ChangeQuery *query, bool has_archive)
{
	RestoreSource source =
		has_archive
			? archive_source(query->snapshot, query->archive, (RestoreTarget){.revision = 0},
							 PURPOSE_CHANGES)
			: (RestoreSource){.path = resolve_snapshot(query->snapshot, scratch_directory())};

	if (source.path != NULL)
		snapshot_check_digest(source.path, query->skips_digest);
	if (source.archive != NULL)
	{
		source.archive->skips_digest = query->skips_digest;
		source.archive->since = (RestoreTarget){query->after_revision, query->since_ms};
	}
	return source;
}

static ChangeReach
stored_changes(const ChangeQuery *query, bool has_archive)
{
	RestoreSource source = open_stored_source(query, has_archive);
	RestoreRange *ranges = ctl_alloc(query->selection_count * sizeof(*ranges));
	ChangeQuery copy = *query;
	ChangeListing listing = {.ranges = ranges,
							 .range_count = query->selection_count,
							 .after = query->after_revision,
							 .until = {query->until_revision, query->until_ms},
							 .wants_previous = query->wants_previous,
							 .take = take_stored_change,
							 .arg = &copy};
	bool precedes_since;

	for (size_t i = 0; i < query->selection_count; i++)
		ranges[i] = (RestoreRange){query->selections[i].key, query->selections[i].range_end};
	offline_begin("history", "info", NULL);
	if (!restore_list_changes(&source, &listing))
		leave(EXIT_ERROR);
	precedes_since = listing.first_latest_ms != 0 && listing.first_latest_ms < query->since_ms;
	return (ChangeReach){
		.source = source.archive != NULL ? SOURCE_ARCHIVE : SOURCE_SNAPSHOT,
		.cluster_id = listing.cluster_id,
		.first_revision = listing.first_revision,
		.first_latest_ms = listing.first_latest_ms,
		.last_revision = listing.last_revision,
		.last_ms = listing.last_ms,
		.is_truncated =
			listing.first_revision - 1 > Max(query->after_revision, 1) && !precedes_since,
		.has_gap = listing.has_gap,
		.has_older_backup = source.archive != NULL && source.archive->has_older_backup,
		.has_times = source.archive != NULL};
}

/* ---- all sources ---- */

bool
changes_try(const ChangeQuery *query, ChangeReach *reach, const char **error)
{
	return live_changes(query, offer_change, reach, error) == 0;
}

ChangeReach
changes_read(const ChangeQuery *query)
{
	bool has_archive = query->archive != NULL || remote_archive != NULL;
	ChangeReach reach;
	const char *error;
	int status;

	if (has_archive || query->snapshot != NULL)
		return stored_changes(query, has_archive);
	status = live_changes(query, offer_change, &reach, &error);
	if (status != 0)
		ctl_fail(status, "%s", error);
	return reach;
}

static const char *
revision_text(int64_t revision, const char *relation, uint64_t wall_ms)
{
	char when[INSTANT_TEXT_SIZE];

	if (wall_ms == 0)
		return ctl_printf("revision %" PRId64, revision);
	return ctl_printf("revision %" PRId64 " (%s%s)", revision, relation,
					  instant_format(when, wall_ms / 1000 * 1000));
}

const char *
changes_retention_text(const ChangeReach *reach)
{
	if (reach->first_revision <= 2)
		return "";
	if (reach->source == SOURCE_CLUSTER)
		return "  Older changes are compacted: read them with --archive, --archive-remote or "
			   "--snapshot.  The server's --auto-compaction-retention sets how much is kept, "
			   "unless a client or --quota-backend-bytes compacts earlier.";
	if (reach->source == SOURCE_SNAPSHOT)
		return "  Older changes were compacted: read them with --archive, --archive-remote or an "
			   "older --snapshot.";
	if (reach->has_older_backup)
		return "  It has older backups, which an earlier --since or --after-revision reads.";
	return "  Older changes need an older backup as --snapshot.  The server's --backup-keep and "
		   "--backup-interval set how much is kept.";
}

const char *
changes_start_text(const ChangeReach *reach)
{
	/* Rounded up, so that it stays a bound. */
	uint64_t latest_ms = reach->first_latest_ms != 0 ? reach->first_latest_ms + 1000 : 0;

	return reach->first_ms != 0 ? revision_text(reach->first_revision, "", reach->first_ms)
								: revision_text(reach->first_revision, "before ", latest_ms);
}

const char *
changes_reach_text(const ChangeReach *reach)
{
	static const char *const sources[] = {[SOURCE_CLUSTER] = "cluster's history",
										  [SOURCE_SNAPSHOT] = "snapshot",
										  [SOURCE_ARCHIVE] = "archive"};

	return ctl_printf(
		"The %s %s %s, and was read up to %s.", sources[reach->source],
		reach->has_older_backup && reach->first_revision > 2 ? "was opened at" : "reaches back to",
		reach->first_revision <= 2 ? "the cluster's first write" : changes_start_text(reach),
		revision_text(reach->last_revision, "", reach->last_ms));
}

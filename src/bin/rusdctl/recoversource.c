/*
 * recoversource.c
 *	  Reads the source of rusdctl recover: the state at one point, or the last values of deleted keys.
 *
 * src/bin/rusdctl/recoversource.c
 */
#include "rusd_fe.h"

#include "base/port/crc32c.h"
#include "base/port/scratch.h"
#include "changes.h"
#include "recover.h"
#include "remotearchive.h"
#include "snapshot.h"

bool
origin_has_archive(const Origin *origin)
{
	return origin->archive != NULL || remote_archive != NULL;
}

bool
origin_is_cluster(const Origin *origin)
{
	return origin->snapshot == NULL && !origin_has_archive(origin);
}

static const char *
keys_text(uint64_t count)
{
	return ctl_printf("%" PRIu64 " key%s", count, count == 1 ? "" : "s");
}

/* Closes the file, and returns its keys that exist and match.  Counts those that do not exist. */
static KeyFile
filter_keys(const Plan *plan, KeyFile *file, uint64_t *absent)
{
	KeyFile kept = keyfile_temporary();
	KeyState state;

	while (keyfile_read(file, &state))
		if (!key_exists(&state))
			++*absent;
		else if (plan_matches(plan, state.key))
			keyfile_write(&kept, &state);
	keyfile_close(file);
	keyfile_rewind(&kept);
	return kept;
}

static int64_t
revision_at(const Origin *origin, const Plan *plan)
{
	const char *why;
	int64_t revision = changes_revision_at(origin->wall_ms, &why);

	if (revision == 0)
		ctl_fail(EXIT_ERROR,
				 "the cluster's revision at that time is unknown (%s): use an archive, or find the "
				 "revision with rusdctl history and give %s",
				 why, plan->is_undelete ? "--deleted-after-revision" : "--to-revision");
	return revision;
}

/* ---- the state at one point ---- */

static KeyFile
read_history(const Origin *origin, Plan *plan)
{
	int64_t revision = origin->time != NULL ? revision_at(origin, plan) : origin->revision;

	if (origin->revision > plan->revision)
		ctl_fail(EXIT_ERROR,
				 "revision %" PRId64 " is a future revision: the cluster is at %" PRId64, revision,
				 plan->revision);
	plan->source_cluster_id = plan->cluster_id;
	plan->source_revision = revision;
	return cluster_copy(plan, revision, true);
}

static KeyFile
read_backup(const Origin *origin, Plan *plan)
{
	RestoreTarget target = {origin->revision, origin->wall_ms};
	RestoreSource source =
		origin_has_archive(origin)
			? archive_source(origin->snapshot, origin->archive, target, false)
			: (RestoreSource){.path = resolve_snapshot(origin->snapshot, scratch_directory())};
	KeyFile keys = keyfile_temporary();
	KeyExtract extract = {.ranges = plan->ranges,
						  .range_count = plan->range_count,
						  .output = keys.stream,
						  .revision = target.revision};

	if (source.path != NULL)
		snapshot_check_digest(source.path, origin->skips_digest);
	else
		source.archive->skips_digest = origin->skips_digest;
	offline_begin("recover", "info", NULL);
	if (!restore_extract_source(&source, &extract))
		leave(EXIT_ERROR);
	plan->source_cluster_id = extract.cluster_id;
	plan->source_revision = extract.revision;
	keyfile_rewind(&keys);
	return plan->pattern != NULL ? filter_keys(plan, &keys, &(uint64_t){0}) : keys;
}

/* ---- the last values of deleted keys ---- */

typedef struct Deletes
{
	KeySort *sort;
	uint64_t since_ms;     /* 0: the period begins at a revision */
	uint64_t undated;      /* deletes that may precede it */
	int64_t first_undated; /* revision */
} Deletes;

static ChangeQuery
query_for(const Plan *plan, int64_t after_revision)
{
	Selection *selections = ctl_alloc(plan->range_count * sizeof(*selections));

	for (size_t i = 0; i < plan->range_count; i++)
		selections[i] = (Selection){plan->ranges[i].key, plan->ranges[i].range_end, plan->pattern};
	return (ChangeQuery){.selections = selections,
						 .selection_count = plan->range_count,
						 .after_revision = after_revision};
}

static void
take_delete(void *arg, const KeyChange *change)
{
	Deletes *deletes = arg;

	if (change->wall_ms == 0 && change->bounds.earliest_ms < deletes->since_ms)
	{
		if (deletes->undated++ == 0 || change->revision < deletes->first_undated)
			deletes->first_undated = change->revision;
	}
	/* Even a compacted value must replace that of an earlier delete. */
	else
		keysort_add(deletes->sort, key_exists(&change->previous)
									   ? &change->previous
									   : &(KeyState){.key = change->kv.key});
}

static ChangeQuery
query_for_deletes(const Plan *plan, int64_t after_revision, Deletes *deletes)
{
	ChangeQuery query = query_for(plan, after_revision);

	query.deletes_only = query.wants_previous = true;
	query.since_ms = deletes->since_ms;
	query.take = take_delete;
	query.arg = deletes;
	deletes->sort = keysort_begin();
	return query;
}

static void
warn_of_missing(Plan *plan, const char *text)
{
	plan->lacks_deletes = true;
	defer_warning(text);
}

static KeyFile
finish_deletes(Plan *plan, Deletes *deletes, const ChangeReach *reach)
{
	KeyFile sorted = keysort_end(deletes->sort);
	uint64_t compacted = 0;
	KeyFile keys = filter_keys(plan, &sorted, &compacted);

	if (reach->is_truncated || reach->has_gap)
		warn_of_missing(plan, ctl_printf("the source does not cover the whole period, so deleted "
										 "keys may be missing.  %s",
										 changes_reach_text(reach)));
	if (compacted > 0)
		warn_of_missing(plan, ctl_printf("left out %s whose last value is compacted: use an "
										 "archive or an older snapshot",
										 keys_text(compacted)));
	if (deletes->undated > 0)
		warn_of_missing(plan,
						ctl_printf("left out deletes whose time is unknown (%" PRIu64
								   "): %sto include them, use --deleted-after-revision=%" PRId64,
								   deletes->undated,
								   reach->source == SOURCE_CLUSTER
									   ? "name all members in --endpoints, or, "
									   : "",
								   deletes->first_undated - 1));
	plan->source_cluster_id = reach->cluster_id;
	plan->source_revision = reach->last_revision;
	return keys;
}

static KeyFile
read_deletes(const Origin *origin, Plan *plan)
{
	/* If the revision at the start is known, later deletes need no times of their own. */
	int64_t after = origin->time != NULL && origin_is_cluster(origin)
						? changes_revision_at(origin->wall_ms, &(const char *){NULL})
						: origin->revision;
	Deletes deletes = {.since_ms = after == 0 ? origin->wall_ms : 0};
	ChangeQuery query = query_for_deletes(plan, after, &deletes);
	ChangeReach reach;

	query.snapshot = origin->snapshot;
	query.archive = origin->archive;
	query.skips_digest = origin->skips_digest;
	reach = changes_read(&query);
	if (after == 0 && !reach.has_times)
		ctl_fail(EXIT_ERROR, "the source has no times: find the revision with rusdctl history, and "
							 "give --deleted-after-revision");
	return finish_deletes(plan, &deletes, &reach);
}

bool
source_ends_early(const Plan *plan)
{
	return plan->is_undelete && plan->source_cluster_id == plan->cluster_id &&
		   plan->source_revision < plan->revision;
}

bool
add_later_deletes(Plan *plan, KeyFile *source, bool is_rerun, KeyFile *extended)
{
	bool lacked_deletes = plan->lacks_deletes;
	Deletes deletes = {.since_ms = 0};
	ChangeQuery query = query_for_deletes(plan, plan->source_revision, &deletes);
	ChangeReach reach;
	const char *error;
	KeyFile later;
	bool has_more = false;

	if (changes_try(&query, &reach, &error))
	{
		if (reach.is_truncated)
			defer_warning(ctl_printf("the %ssource ends at revision %" PRId64
									 ", and the cluster has compacted some later changes",
									 is_rerun ? "saved " : "", plan->source_revision));
		later = finish_deletes(plan, &deletes, &reach);
		has_more = later.unread > 0;
		if (has_more)
			*extended = keyfile_merge(source, &later);
	}
	else
	{
		later = keysort_end(deletes.sort);
		warn_of_missing(plan, ctl_printf("could not read the deletes after revision %" PRId64
										 " (%s): using only the earlier ones",
										 plan->source_revision, error));
	}
	keyfile_close(&later);
	/* A rerun owes only the period of the first run, whose own writes may have caused a compaction. */
	if (is_rerun)
	{
		plan->lacks_later_deletes = plan->lacks_deletes;
		plan->lacks_deletes = lacked_deletes;
	}
	return has_more;
}

KeyFile
origin_read(const Origin *origin, Plan *plan)
{
	/* A snapshot has no times, but the cluster that it came from may know them. */
	bool borrows_time =
		origin->time != NULL && origin->snapshot != NULL && !origin_has_archive(origin);
	Origin resolved = *origin;
	KeyFile keys;

	if (borrows_time)
	{
		resolved.revision = revision_at(origin, plan);
		resolved.time = NULL;
		resolved.wall_ms = 0;
	}
	keys = plan->is_undelete           ? read_deletes(&resolved, plan)
		   : origin_is_cluster(origin) ? read_history(&resolved, plan)
									   : read_backup(&resolved, plan);
	if (borrows_time && plan->source_cluster_id != 0 && plan->source_cluster_id != plan->cluster_id)
		ctl_fail(EXIT_ERROR,
				 "the snapshot has no times, and is from cluster %s, so those of cluster %s do not "
				 "apply: check --endpoints, or give a revision",
				 hex_id(plan->source_cluster_id), hex_id(plan->cluster_id));
	return keys;
}

/* ---- values that were replaced before their delete ---- */

/* A checksum stands in for the value, to save temporary space. */
static int64_t
value_checksum(Bytes value)
{
	return value.length > 0 ? crc32c(0, value.data, value.length) : 0;
}

static void
take_put(void *sort, const KeyChange *change)
{
	keysort_add(sort, &(KeyState){.key = change->kv.key,
								  .create_revision = value_checksum(change->kv.value),
								  .lease = change->kv.lease});
}

/* Compares the plan with the last put of each key after the source's revision. */
static void
compare_later_puts(Plan *plan, KeyFile *puts)
{
	const char *advice =
		plan->is_undelete ? "--deleted-since on the cluster's own history" : "--deleted-since";
	const char *example = NULL;
	uint64_t missed = 0;
	KeyState put;
	Step step;
	bool more;

	keyfile_rewind(&plan->steps);
	more = plan_next(plan, &step);
	while (keyfile_read(puts, &put))
	{
		while (more && compare_bytes(step.before.key, put.key) < 0)
			more = plan_next(plan, &step);
		if (!more || compare_bytes(step.before.key, put.key) != 0)
			missed += put.lease == 0 && !plan->is_undelete;
		else if (step.action == ACTION_CREATE &&
				 value_checksum(step.after.value) != put.create_revision && plan->stale_keys++ == 0)
			example = quoted(put.key.data, put.key.length);
	}
	if (example != NULL)
		defer_warning(ctl_printf("the plan has stale values for %s, such as %s, changed between "
								 "revision %" PRId64 " and the delete: for the last values, use %s",
								 keys_text(plan->stale_keys), example, plan->source_revision,
								 advice));
	if (missed > 0)
		defer_warning(ctl_printf("the plan lacks %s created after revision %" PRId64
								 " and deleted again: to include such keys, use %s",
								 keys_text(missed), plan->source_revision, advice));
}

void
check_stale_values(Plan *plan)
{
	ChangeQuery query = query_for(plan, plan->source_revision);
	const char *error = NULL;
	ChangeReach reach;
	KeyFile puts;
	bool was_read;

	/* The revisions of another cluster say nothing about this one. */
	if (plan->source_cluster_id != 0 && plan->source_cluster_id != plan->cluster_id)
		return;
	plan->is_stale_known = true;
	if (plan->source_revision >= plan->revision)
		return;
	query.until_revision = plan->revision;
	query.puts_only = true;
	query.take = take_put;
	query.arg = keysort_begin();
	was_read = changes_try(&query, &reach, &error);
	puts = keysort_end(query.arg);
	if (was_read)
		compare_later_puts(plan, &puts);
	keyfile_close(&puts);
	plan->is_stale_known = was_read && !reach.is_truncated && !reach.has_gap;
	if (!plan->is_stale_known && plan->stale_keys == 0 && !plan->is_undelete &&
		plan->totals[ACTION_CREATE] > 0)
		defer_warning(
			ctl_printf("values may be stale, because the cluster's changes after revision "
					   "%" PRId64 " could not be read (%s): --deleted-since returns the "
					   "last values from a source that has the deletes",
					   plan->source_revision, was_read ? "compacted" : error));
}

/*
 * source.c
 *	  Reads the source of rusdctl recover: the state at one point, or the last values of deleted keys.
 *
 * src/bin/rusdctl/recover/source.c
 */
#include "rusd_fe.h"

#include "../advise.h"
#include "../history/changes.h"
#include "../remotearchive.h"
#include "../snapshot.h"
#include "base/port/crc32c.h"
#include "base/port/scratch.h"
#include "recover.h"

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

static ChangeQuery
query_for(const Plan *plan, int64_t after_revision)
{
	return (ChangeQuery){.selections = plan_selections(plan),
						 .selection_count = plan->range_count,
						 .after_revision = after_revision};
}

does_not_return static void
fail_without_times(const Plan *plan, const char *cause)
{
	ctl_fail(EXIT_ERROR, "%s: find the revision with this command, and give %s%s", cause,
			 plan->is_undelete ? "--deleted-after-revision" : "--to-revision",
			 advise_history(plan, 0, !plan_reverts(plan)));
}

static RevisionBounds
revision_at(const Origin *origin, const Plan *plan)
{
	const char *why;
	RevisionBounds bounds = changes_revision_at(origin->wall_ms, &why);

	if (bounds.is_known)
		return bounds;
	if (plan->is_undelete)
		ctl_complain("%s", advise_state_of_source(plan));
	fail_without_times(plan,
					   ctl_printf("the cluster's revision at that time is unknown (%s)", why));
}

static void
note_approximate(Plan *plan, int64_t revision)
{
	if (plan->approximate_changes++ == 0 || revision < plan->first_approximate)
		plan->first_approximate = revision;
	plan->last_approximate = Max(plan->last_approximate, revision);
}

/* ---- the state at one point ---- */

typedef struct Blur
{
	Plan *plan;
	KeySort *deleted;
} Blur;

static void
take_blurred(void *arg, const KeyChange *change)
{
	Blur *blur = arg;

	note_approximate(blur->plan, change->revision);
	if (change->is_delete && key_exists(&change->previous) && !plan_reverts(blur->plan))
		keysort_add(blur->deleted, &change->previous);
}

/*
 * Under load, the revisions of a second share one time.  The state at that time then errs toward
 * including: it has their puts, and also the keys that they delete.  A plan that reverts changes
 * takes the state before them instead, because they may be the very mistake.
 */
static KeyFile
read_blurred(Plan *plan, RevisionBounds bounds)
{
	Blur blur = {plan, keysort_begin()};
	ChangeQuery query = query_for(plan, bounds.min);
	KeyFile state = cluster_copy(plan, plan->source_revision, true), deleted, keys;
	bool is_compacted;

	query.until_revision = bounds.max;
	query.wants_previous = true;
	query.take = take_blurred;
	query.arg = &blur;
	is_compacted = changes_read(&query).first_revision > bounds.min;
	plan->has_later_state = !plan_reverts(plan) && (is_compacted || plan->approximate_changes > 0);
	if (is_compacted)
		defer_warning(ctl_printf("keys that were deleted just after that time may be missing, "
								 "because revision %" PRId64 " is compacted",
								 bounds.min));
	deleted = keysort_end(blur.deleted);
	keys = keyfile_merge(&deleted, &state);
	keyfile_close(&deleted);
	keyfile_close(&state);
	return keys;
}

static KeyFile
read_history(const Origin *origin, Plan *plan)
{
	RevisionBounds bounds = origin->time != NULL
								? revision_at(origin, plan)
								: (RevisionBounds){origin->revision, origin->revision};

	if (origin->revision > plan->revision)
		ctl_fail(EXIT_ERROR,
				 "revision %" PRId64 " is a future revision: the cluster is at %" PRId64,
				 origin->revision, plan->revision);
	plan->source_cluster_id = plan->cluster_id;
	plan->source_revision = plan_reverts(plan) ? bounds.min : bounds.max;
	return bounds.min < bounds.max ? read_blurred(plan, bounds)
								   : cluster_copy(plan, bounds.max, true);
}

static KeyFile
read_backup(const Origin *origin, Plan *plan)
{
	RestoreTarget target = {origin->revision, origin->wall_ms};
	RestoreSource source =
		origin_has_archive(origin)
			? archive_source(origin->snapshot, origin->archive, target, PURPOSE_KEYS)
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
	Plan *plan;
	KeySort *sort;
	uint64_t since_ms;                   /* 0: the period begins at a revision */
	int64_t blurred_until;               /* revisions up to this one may just precede the period */
	uint64_t undated;                    /* deletes that may precede it by any time */
	int64_t first_undated, last_undated; /* revisions */
} Deletes;

static void
take_delete(void *arg, const KeyChange *change)
{
	Deletes *deletes = arg;
	bool may_precede = change->bounds.earliest_ms < deletes->since_ms;

	if (may_precede && change->wall_ms == 0)
	{
		if (deletes->undated++ == 0 || change->revision < deletes->first_undated)
			deletes->first_undated = change->revision;
		deletes->last_undated = Max(deletes->last_undated, change->revision);
		return;
	}
	if (may_precede || change->revision <= deletes->blurred_until)
		note_approximate(deletes->plan, change->revision);
	/* Even a compacted value must replace that of an earlier delete. */
	keysort_add(deletes->sort, key_exists(&change->previous) ? &change->previous
															 : &(KeyState){.key = change->kv.key});
}

static ChangeQuery
query_for_deletes(Plan *plan, int64_t after_revision, Deletes *deletes)
{
	ChangeQuery query = query_for(plan, after_revision);

	query.deletes_only = query.wants_previous = true;
	query.since_ms = deletes->since_ms;
	query.take = take_delete;
	query.arg = deletes;
	deletes->plan = plan;
	deletes->sort = keysort_begin();
	return query;
}

static void
warn_of_missing(Plan *plan, const char *unseen, const char *warning)
{
	plan->unseen = plan->unseen != NULL ? ctl_printf("%s and %s", plan->unseen, unseen) : unseen;
	plan->lacks_deletes = true;
	defer_warning(warning);
}

static void
warn_of_undated(Plan *plan, const Deletes *deletes)
{
	const char *point = ctl_printf("--deleted-after-revision=%" PRId64, deletes->first_undated - 1);

	plan->lacks_times = true;
	warn_of_missing(plan,
					ctl_printf("the deletes of revisions %" PRId64 " to %" PRId64
							   ", whose time is unknown",
							   deletes->first_undated, deletes->last_undated),
					ctl_printf("left out deletes whose time is unknown (%" PRIu64
							   ").  This includes them, although they may precede the period:%s",
							   deletes->undated, advise_source(plan, true, point)));
}

/* `after` is the end of a backup whose later deletes these are, or 0. */
static KeyFile
finish_deletes(Plan *plan, Deletes *deletes, const ChangeReach *reach, int64_t after)
{
	KeyFile sorted = keysort_end(deletes->sort);
	uint64_t compacted = 0;
	KeyFile keys = filter_keys(plan, &sorted, &compacted);
	const char *since = after != 0 ? ctl_printf("after revision %" PRId64 " and ", after) : "";

	if (reach->is_truncated || reach->has_gap || compacted > 0)
		warn_of_missing(
			plan,
			ctl_printf("the deletes %s%s %s", since, compacted > 0 ? "up to" : "before",
					   changes_start_text(reach)),
			ctl_printf(
				"the source does not cover the whole period, so deleted keys may be missing.  "
				"%s%s\n%s",
				changes_reach_text(reach),
				compacted > 0 ? ctl_printf("  Left out %s whose last value is compacted.",
										   keys_text(compacted))
							  : "",
				after != 0 && plan->saved_path == NULL
					? advise_state_of_source(plan)
					: advise_backups(plan, reach->source != SOURCE_ARCHIVE)));
	if (deletes->undated > 0)
		warn_of_undated(plan, deletes);
	plan->source_cluster_id = reach->cluster_id;
	plan->source_revision = reach->last_revision;
	return keys;
}

static KeyFile
read_deletes(const Origin *origin, Plan *plan, int64_t blurred_until)
{
	Deletes deletes = {.since_ms = origin->wall_ms, .blurred_until = blurred_until};
	ChangeQuery query = query_for_deletes(plan, origin->revision, &deletes);
	ChangeReach reach;

	query.snapshot = origin->snapshot;
	query.archive = origin->archive;
	query.skips_digest = origin->skips_digest;
	query.until_revision = origin->until_revision;
	reach = changes_read(&query);
	if (origin->time != NULL && !reach.has_times)
		fail_without_times(plan, "the source has no times");
	return finish_deletes(plan, &deletes, &reach, 0);
}

void
check_later_deletes(const Origin *origin, Plan *plan)
{
	Plan probe = *plan;
	Deletes deletes = {.since_ms = origin->wall_ms};
	ChangeQuery query =
		query_for_deletes(&probe, Max(origin->revision, plan->source_revision), &deletes);
	ChangeReach reach;
	bool was_read = changes_try(&query, &reach, &(const char *){NULL});
	KeyFile sorted = keysort_end(deletes.sort);
	uint64_t compacted = 0;
	KeyFile later = filter_keys(plan, &sorted, &compacted);
	bool is_covered = was_read && !reach.is_truncated && !reach.has_gap && compacted == 0;
	const char *text = ctl_printf("the source ends at revision %" PRId64, plan->source_revision);

	if (!is_covered)
		text = ctl_printf("%s, and the cluster cannot supply all later deletes.\n%s", text,
						  advise_state_of_source(plan));
	if (later.unread > 0 || deletes.undated > 0)
		text = ctl_printf("%s%s later deletes, read the cluster's own history:%s", text,
						  is_covered ? ": for" : "\nFor the remaining",
						  advise_source(plan, false, plan->point));
	if (!is_covered || later.unread > 0 || deletes.undated > 0)
		warn_of_missing(
			plan, ctl_printf("the deletes after revision %" PRId64, plan->source_revision), text);
	keyfile_close(&later);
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
	const char *unseen = plan->unseen;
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
		later = finish_deletes(plan, &deletes, &reach, plan->source_revision);
		has_more = later.unread > 0;
		if (has_more)
			*extended = keyfile_merge(source, &later);
	}
	else
	{
		later = keysort_end(deletes.sort);
		warn_of_missing(plan,
						ctl_printf("the deletes after revision %" PRId64, plan->source_revision),
						ctl_printf("could not read the deletes after revision %" PRId64
								   " (%s): using only the earlier ones",
								   plan->source_revision, error));
	}
	keyfile_close(&later);
	/* A rerun owes only the period of the first run, whose own writes may have caused a compaction. */
	if (is_rerun)
	{
		plan->lacks_later_deletes = plan->lacks_deletes;
		plan->lacks_deletes = lacked_deletes;
		plan->unseen = unseen;
	}
	return has_more;
}

/* Returns the revision of a snapshot that stands for the time.  It errs toward including keys. */
static int64_t
borrow_revision(const Origin *origin, const Plan *plan, RevisionBounds bounds)
{
	RevisionBounds early;

	if (!plan->is_undelete)
	{
		if (bounds.min < bounds.max)
			defer_warning(
				ctl_printf("times are approximate: the plan lacks the changes of revisions %" PRId64
						   " to %" PRId64 ", which may lie just before the given time",
						   bounds.min + 1, bounds.max));
		return bounds.min;
	}
	early = changes_revision_at(origin->wall_ms - Min(origin->wall_ms, TIME_MARGIN_MS),
								&(const char *){NULL});
	return early.is_known ? Min(early.min, bounds.min) : bounds.min;
}

KeyFile
origin_read(const Origin *origin, Plan *plan)
{
	/* A snapshot has no times, but the cluster that it came from may know them. */
	bool borrows_time =
		origin->time != NULL && origin->snapshot != NULL && !origin_has_archive(origin);
	RevisionBounds bounds = borrows_time ? revision_at(origin, plan) : (RevisionBounds){0};
	Origin resolved = *origin;
	KeyFile keys;

	if (borrows_time)
	{
		resolved.revision = borrow_revision(origin, plan, bounds);
		resolved.time = NULL;
		resolved.wall_ms = 0;
	}
	keys = plan->is_undelete           ? read_deletes(&resolved, plan, bounds.max)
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
compare_later_puts(Plan *plan, KeyFile *puts, bool will_apply)
{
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
	/* Both warnings below advise the last values, which Kubernetes may have marked for deletion. */
	if (plan->has_kubernetes)
	{
		if (example != NULL || missed > 0)
			defer_warning(
				ctl_printf("the plan omits the changes to %s between revision %" PRId64
						   " and the delete, which include any marks for deletion by Kubernetes",
						   keys_text(plan->stale_keys + missed), plan->source_revision));
		return;
	}
	if (example != NULL)
		defer_warning(ctl_printf(
			"the plan has stale values for %s, such as %s, changed between revision %" PRId64
			" and the delete: for the last values, use --deleted-since, or this%s:%s",
			keys_text(plan->stale_keys), example, plan->source_revision,
			will_apply ? ", which also reverts keys that were deleted and written again" : "",
			advise_last_values(plan, will_apply)));
	if (missed > 0)
		defer_warning(
			ctl_printf("the plan lacks %s created after revision %" PRId64 " and deleted again%s",
					   keys_text(missed), plan->source_revision,
					   example != NULL ? ", which that command includes"
									   : ctl_printf(": if that was a mistake too, use this:%s",
													advise_last_values(plan, false))));
}

void
check_stale_values(Plan *plan, bool will_apply)
{
	ChangeQuery query = query_for(plan, plan->source_revision);
	const char *error = NULL;
	ChangeReach reach;
	KeyFile puts;
	bool was_read;

	if (plan->is_undelete && plan->writes_kubernetes)
		defer_warning("the plan has the last values of deleted keys.  " KUBERNETES_ADVICE
					  ", unless the keys were deleted directly in the store");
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
		compare_later_puts(plan, &puts, will_apply);
	keyfile_close(&puts);
	plan->is_stale_known = was_read && !reach.is_truncated && !reach.has_gap;
	if (!plan->is_stale_known && plan->stale_keys == 0 && !plan->is_undelete &&
		plan->totals[ACTION_CREATE] > 0)
		defer_warning(ctl_printf(
			"values may be stale, because the cluster's changes after revision "
			"%" PRId64 " could not be read (%s)%s",
			plan->source_revision, was_read ? "compacted" : error,
			plan->has_kubernetes
				? ""
				: ": --deleted-since returns the last values from a source that has the deletes"));
}

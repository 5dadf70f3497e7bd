/*
 * recover.c
 *	  recover: copies keys from the history, a snapshot or an archive into a running cluster.
 *
 * This file checks the options and the source, and orders the steps.  All that can fail without the
 * cluster comes before the first write [ctl-11].
 *
 * src/bin/rusdctl/recover/recover.c
 */
#include "rusd_fe.h"

#include "../remotearchive.h"
#include "../selection.h"
#include "../timeoption.h"
#include "base/port/clock.h"
#include "base/utils/match.h"
#include "recover.h"

/*
 * A server's gRPC layer accepts 512 KiB more than its --max-request-bytes.  So a batch below this
 * size can be too large only with InvalidArgument, and ResourceExhausted means a quota.
 */
#define TRANSACTION_BYTES_MAX (500 << 10)
#define NO_REVISION INT64_MIN

static struct
{
	const char *match, *snapshot, *archive, *time, *since, *undo_file, *undo, *resume;
	int64_t revision, after, max_ops;
	bool prefix, all, apply, overwrite, delete_new;
	bool other_cluster, skip_hash_check, skip_quota_check;
} given = {.revision = NO_REVISION, .after = NO_REVISION, .max_ops = BATCH_DEFAULT_OPS};

Flag recover_flags[] = {
	{"prefix", FLAG_BOOL, &given.prefix, "treat each KEY as a prefix"},
	{"match", FLAG_TEXT, &given.match, "select keys by a glob pattern, in which * also matches /"},
	{"all", FLAG_BOOL, &given.all, "select all keys"},
	{"deleted-since", FLAG_TEXT, &given.since,
	 "recover the last value of each key deleted since this time, such as 20m or 09:12"},
	{"deleted-after-revision", FLAG_INT, &given.after,
	 "the same for deletes after this revision, where times are unknown"},
	{"to-revision", FLAG_INT, &given.revision, "recover the state at this revision",
	 "the newest in a snapshot or archive"},
	{"to-time", FLAG_TEXT, &given.time,
	 "recover the state at this time, such as 20m, 09:12 or 2026-12-21T13:03:20Z"},
	{"snapshot", FLAG_TEXT, &given.snapshot,
	 "snapshot file to read; with --archive, the base backup"},
	{"archive", FLAG_TEXT, &given.archive, "archive directory with backups and WAL parts"},
	REMOTE_ARCHIVE_FLAGS,
	ARCHIVE_TOKEN_FLAG,
	{"apply", FLAG_BOOL, &given.apply, "write the plan, instead of only printing it"},
	{"overwrite", FLAG_BOOL, &given.overwrite, "also revert keys that have another value now"},
	{"delete-new", FLAG_BOOL, &given.delete_new, "also delete keys that the source lacks"},
	{"undo-file", FLAG_TEXT, &given.undo_file,
	 "save the affected keys in this new file first; required to overwrite or delete"},
	{"undo", FLAG_TEXT, &given.undo, "revert the recovery that wrote this undo file"},
	{"resume", FLAG_TEXT, &given.resume,
	 "continue the recovery that saved its source in this file"},
	{"other-cluster", FLAG_BOOL, &given.other_cluster, "accept a source with another cluster ID"},
	{"skip-hash-check", FLAG_BOOL, &given.skip_hash_check,
	 "accept a snapshot without a checksum, such as a copy of etcd's database"},
	{"skip-quota-check", FLAG_BOOL, &given.skip_quota_check,
	 "write even if the keys do not seem to fit the quota"},
	{"max-txn-ops", FLAG_INT, &given.max_ops, "maximum keys per transaction", "128"},
	{0}};

static void
check_options(int argc)
{
	int points = (given.revision != NO_REVISION) + (given.time != NULL) +
				 (given.after != NO_REVISION) + (given.since != NULL);
	bool has_source =
		points > 0 || given.snapshot != NULL || given.archive != NULL || remote_archive != NULL;
	bool has_selection = argc > 0 || given.all || given.match != NULL;

	/* An unset shell variable must not select a default. */
	for (const Flag *flag = recover_flags; flag->name != NULL; flag++)
		if (flag->kind == FLAG_TEXT && flag->given && **(const char **) flag->value == '\0')
			ctl_fail(EXIT_BAD_ARGS, "--%s must not be empty", flag->name);
	if (ctl.format != OUTPUT_SIMPLE && ctl.format != OUTPUT_JSON)
		ctl_fail(EXIT_UNSUPPORTED, "recover supports only the output formats simple and json");
	if (points > 1)
		ctl_fail(EXIT_BAD_ARGS, "give only one of --deleted-since, --deleted-after-revision, "
								"--to-time and --to-revision");
	if (given.revision != NO_REVISION && given.revision < 1)
		ctl_fail(EXIT_BAD_ARGS, "--to-revision must be positive");
	if (given.after != NO_REVISION && given.after < 1)
		ctl_fail(EXIT_BAD_ARGS, "--deleted-after-revision must be positive");
	if (given.undo != NULL)
	{
		if (has_selection || given.prefix || has_source || given.resume != NULL ||
			given.overwrite || given.delete_new)
			ctl_fail(
				EXIT_BAD_ARGS,
				"--undo cannot be used with keys, another source, --overwrite or --delete-new");
	}
	else if (given.resume != NULL)
	{
		if (has_selection || given.prefix || has_source)
			ctl_fail(EXIT_BAD_ARGS,
					 "--resume cannot be used with keys or another source: the file has both");
	}
	else if (!has_selection)
		ctl_fail(EXIT_BAD_ARGS, "recover needs a key, a prefix, --match or --all");
	else if (!has_source)
		ctl_fail(EXIT_BAD_ARGS, "recover needs --to-revision, --to-time, --deleted-since, "
								"--snapshot, --archive or --archive-remote");
}

static Origin
given_origin(Plan *plan)
{
	Origin origin = {.snapshot = given.snapshot,
					 .archive = given.archive,
					 .skips_digest = given.skip_hash_check,
					 .revision = Max(Max(given.revision, given.after), 0),
					 .time = given.since != NULL ? given.since : given.time};
	const char *option = given.since != NULL ? "deleted-since" : "to-time";
	char absolute[INSTANT_TEXT_SIZE];
	Instant instant;

	if (origin.revision != 0)
		plan->point = ctl_printf("--%s=%" PRId64,
								 plan->is_undelete ? "deleted-after-revision" : "to-revision",
								 origin.revision);
	if (origin.time == NULL)
		return origin;
	instant = time_option(option, origin.time);
	/* 0 would mean no time. */
	origin.wall_ms = given.since != NULL ? Max(instant.first_ms, 1) : instant.last_ms;
	plan->point = ctl_printf("--%s=%s", option, instant_format(absolute, origin.wall_ms));
	/* The replay of an archive refuses such a target itself, and shows where the archive ends. */
	if (instant.first_ms > clock_os.wall_ns(&clock_os) / NS_PER_MS &&
		(given.since != NULL || !origin_has_archive(&origin)))
		ctl_fail(EXIT_BAD_ARGS, "--%s is in the future: check the time zone", option);
	return origin;
}

/* ---- the selection ---- */

static void
select_range(Plan *plan, char *argument)
{
	ProtobufCBinaryData key, end = {0, NULL};

	if (*argument == '\0' && !given.all)
		ctl_fail(EXIT_BAD_ARGS, "a key or prefix is empty: to select all keys, use --all");
	if (*argument != '\0' && given.all)
		ctl_fail(EXIT_BAD_ARGS, "--all cannot be used with a key or prefix");
	key_range(1, &argument, given.prefix || given.all, false, &key, &end);
	/* In sorted order, a duplicate or a longer prefix follows the range that contains it. */
	if (plan->range_count == 0 ||
		!selection_has(&plan->ranges[plan->range_count - 1], bytes_of_data(key)))
		plan->ranges[plan->range_count++] = (RestoreRange){bytes_of_data(key), bytes_of_data(end)};
}

static void
select_ranges(Plan *plan, size_t count, char **arguments)
{
	plan->ranges = ctl_alloc(Max(count, 1) * sizeof(*plan->ranges));
	qsort(arguments, count, sizeof(*arguments), compare_texts);
	for (size_t i = 0; i < count; i++)
		select_range(plan, arguments[i]);
	if (count == 0)
		select_range(plan, (char *) ctl_alloc(1));
}

static void
select_pattern(Plan *plan, int argc, char **argv)
{
	Selection selection = selection_of_arguments(argc, argv, given.prefix, given.match);

	if (given.all || option_count(recover_flags, "match") > 1)
		ctl_fail(EXIT_BAD_ARGS, "--match cannot be used with --all or another --match");
	/* Like an empty prefix, this is what an unset variable leaves of "$PREFIX*". */
	if (given.match[strspn(given.match, "*")] == '\0')
		ctl_fail(EXIT_BAD_ARGS, "the pattern matches every key: to select all keys, use --all");
	plan->ranges = ctl_alloc(sizeof(*plan->ranges));
	plan->ranges[plan->range_count++] = (RestoreRange){selection.key, selection.range_end};
	plan->pattern = given.match;
}

/* ---- checks of the source ---- */

static void
check_source_cluster(const Plan *plan)
{
	if (plan->source_cluster_id == 0)
		ctl_complain(
			"Warning: the source records no cluster ID: check that it is from this cluster");
	else if (plan->source_cluster_id != plan->cluster_id && !given.other_cluster)
	{
		const char *advice = advise_clusters(plan, saved_meant_cluster(plan));

		/* Its advice to continue would repeat this error. */
		saved_finish(plan, false);
		ctl_fail(EXIT_ERROR, "the source is from cluster %s, but the target is cluster %s\n%s",
				 hex_id(plan->source_cluster_id), hex_id(plan->cluster_id), advice);
	}
}

static const char *
range_text(const Plan *plan, const RestoreRange *range)
{
	Bytes name = selection_name(range);

	if (plan->pattern != NULL)
		return ctl_printf("that matches %s", quoted(plan->pattern, strlen(plan->pattern)));
	return ctl_printf("%s%s", range->range_end.length == 0 ? "" : "with the prefix ",
					  quoted(name.data, name.length));
}

does_not_return static void
fail_empty(const Plan *plan, size_t index)
{
	const RestoreRange *range = &plan->ranges[index];
	const char *which = range_text(plan, range);
	bool is_key = plan->pattern == NULL && range->range_end.length == 0;

	print_warnings();
	if (plan->lacks_times)
		ctl_fail(EXIT_ERROR, "nothing was recovered: the plan leaves out %s", plan->unseen);
	if (plan->lacks_deletes)
	{
		ctl_complain("Nothing was recovered: %s could not be seen, and the rest of the period has "
					 "no deleted key %s",
					 plan->unseen, which);
		leave(EXIT_ERROR);
	}
	if (plan->is_undelete)
		ctl_fail(EXIT_ERROR,
				 "the source has no key %s that was deleted in that period: check the spelling, "
				 "%sor begin earlier.  This lists its deletes:%s",
				 which, is_key ? "add --prefix, " : "", advise_history(plan, index, true));
	ctl_fail(EXIT_ERROR,
			 "the source has no key %s at revision %" PRId64
			 ": check the spelling, %sor choose a point before the delete.  This lists its "
			 "deletes:%s",
			 which, plan->source_revision, is_key ? "add --prefix, " : "",
			 advise_history(plan, index, true));
}

/* Each range counts by itself, or --delete-new would empty a mistyped one among several. */
static void
check_selection(Plan *plan, KeyFile *source, const Origin *origin)
{
	/* Where deletes could not be seen, an empty range is no sign of a typo. */
	bool is_excused = plan->lacks_deletes && source->unread > 0;
	KeyState state;
	bool more = keyfile_read(source, &state);

	for (size_t i = 0; i < plan->range_count; i++)
	{
		const RestoreRange *range = &plan->ranges[i];

		while (more && compare_bytes(state.key, range->key) < 0)
			more = keyfile_read(source, &state);
		if (more && selection_has(range, state.key))
			continue;
		if (is_excused)
		{
			defer_warning(ctl_printf("found no deleted key %s", range_text(plan, range)));
			continue;
		}
		if (!origin_is_cluster(origin) && source_ends_early(plan))
			check_later_deletes(origin, plan);
		else if (!origin_is_cluster(origin) && plan->is_undelete)
			defer_warning(ctl_printf("the source may end before the delete.\n%s",
									 advise_state_of_source(plan)));
		fail_empty(plan, i);
	}
	keyfile_rewind(source);
}

static void
check_undelete(const Plan *plan)
{
	if (plan->is_undelete && plan->deletes_new)
		ctl_fail(EXIT_BAD_ARGS, "--delete-new needs the state at one point, but this source has "
								"only deleted keys: use --to-time or --to-revision");
}

/* ---- the run ---- */

/* These return the source: `unsaved`, which the caller must close, or else the saved source. */

static KeyFile *
open_undo(Plan *plan, KeyFile *unsaved)
{
	*unsaved = undo_open(given.undo, plan);
	cluster_identify(plan);
	check_source_cluster(plan);
	return unsaved;
}

static KeyFile *
open_resumed(Plan *plan)
{
	KeyFile *source = saved_open(given.resume, plan, given.apply);

	check_undelete(plan);
	cluster_identify(plan);
	check_source_cluster(plan);
	return source;
}

static void
read_source(const Origin *origin, Plan *plan, KeyFile *keys)
{
	KeyFile extended;

	*keys = origin_read(origin, plan);
	cluster_identify(plan);
	check_source_cluster(plan);
	check_selection(plan, keys, origin);
	/* The source has deletes of the period, so all later ones belong to it too. */
	if (origin_is_cluster(origin) || !source_ends_early(plan))
		return;
	if (add_later_deletes(plan, keys, false, &extended))
	{
		keyfile_close(keys);
		*keys = extended;
	}
	cluster_identify(plan);
}

static KeyFile *
open_source(Plan *plan, KeyFile *unsaved, int argc, char **argv)
{
	Origin origin;
	KeyFile *saved;

	check_undelete(plan);
	if (given.match != NULL)
		select_pattern(plan, argc, argv);
	else
		select_ranges(plan, (size_t) argc, argv);
	origin = given_origin(plan);
	/* Report a wrong endpoint or password before a long download. */
	cluster_identify(plan);
	saved = saved_find(&origin, plan, given.apply);
	if (saved == NULL)
		read_source(&origin, plan, unsaved);
	else
	{
		if (!source_ends_early(plan) || !add_later_deletes(plan, saved, true, unsaved))
			unsaved = NULL;
		cluster_identify(plan);
		check_source_cluster(plan);
	}
	/* Save before anything else can fail, because a compaction may come at any time. */
	if (given.apply && (unsaved != NULL || saved_lacks_options(plan)))
		return saved_write(&origin, plan, unsaved != NULL ? unsaved : saved);
	return unsaved != NULL ? unsaved : saved;
}

int
run_recover(int argc, char **argv)
{
	Plan plan = {.is_undelete = given.since != NULL || given.after != NO_REVISION,
				 .overwrites = given.overwrite,
				 .deletes_new = given.delete_new,
				 .is_undo = given.undo != NULL,
				 .undo_path = given.undo_file,
				 .batch_limit = {batch_checked_ops(given.max_ops), TRANSACTION_BYTES_MAX}};
	KeyFile unsaved, current;
	KeyFile *source;

	check_options(argc);
	reserve_input(given.snapshot, "the snapshot");
	reserve_input(given.undo, "the undo file");
	reserve_input(given.resume, "the saved source");
	ctl_know_password(&ctl.access);
	source = plan.is_undo           ? open_undo(&plan, &unsaved)
			 : given.resume != NULL ? open_resumed(&plan)
									: open_source(&plan, &unsaved, argc, argv);
	current = cluster_copy(&plan, plan.revision, false);
	plan_build(&plan, source, &current);
	keyfile_close(&current);
	if (source == &unsaved)
		keyfile_close(&unsaved);

	/* An undo replaces only values that are in its own file. */
	if (given.apply && given.undo_file == NULL && !plan.is_undo &&
		plan.writes > plan.totals[ACTION_CREATE])
		ctl_fail(EXIT_BAD_ARGS,
				 "the plan overwrites or deletes keys: add --undo-file=FILE to save them first");
	if (!plan.is_undo)
		check_stale_values(&plan, given.apply);
	if (!given.skip_quota_check)
		quota_check(&plan, given.apply);
	if (given.apply && given.undo_file != NULL && plan.writes > 0)
		undo_save(given.undo_file, &plan);
	print_plan(&plan, given.apply);
	if (given.apply)
		plan_apply(&plan);
	saved_finish(&plan, given.apply);
	keyfile_close(&plan.steps);
	if (!given.apply || !plan.lacks_deletes)
		return 0;
	ctl_complain("Incomplete: all planned writes are done, but other keys may still be missing, "
				 "because the recovery could not see %s",
				 plan.unseen);
	return EXIT_ERROR;
}

/*
 * recover.c
 *	  recover: copies keys from the history, a snapshot or an archive into a running cluster.
 *
 * This file checks the options and the source.  All that can fail without the cluster comes before
 * the first write [ctl-11].
 *
 * src/bin/rusdctl/recover.c
 */
#include "rusd_fe.h"

#include "base/port/scratch.h"
#include "recover.h"
#include "remotearchive.h"
#include "snapshot.h"

/*
 * A server's gRPC layer accepts 512 KiB more than its --max-request-bytes.  So a batch below this
 * size can be too large only with InvalidArgument, and ResourceExhausted means a quota.
 */
#define TRANSACTION_BYTES_MAX (500 << 10)
#define NO_REVISION INT64_MIN

static struct
{
	const char *snapshot, *archive, *time, *undo_file, *undo;
	int64_t revision, max_ops;
	bool prefix, all, apply, overwrite, delete_new, other_cluster, skip_hash_check;
} given = {.revision = NO_REVISION, .max_ops = BATCH_DEFAULT_OPS};

Flag recover_flags[] = {
	{"prefix", FLAG_BOOL, &given.prefix, "treat each KEY as a prefix"},
	{"all", FLAG_BOOL, &given.all, "select all keys"},
	{"to-revision", FLAG_INT, &given.revision, "recover the state at this revision",
	 "the newest in a snapshot or archive"},
	{"to-time", FLAG_TEXT, &given.time,
	 "recover an archive's state at \"2026-12-21 14:03:20\" (local time) or 2026-12-21T13:03:20Z"},
	{"snapshot", FLAG_TEXT, &given.snapshot,
	 "snapshot file to read; with --archive, the base backup"},
	{"archive", FLAG_TEXT, &given.archive, "archive directory with backups and WAL parts"},
	REMOTE_ARCHIVE_FLAGS,
	{"apply", FLAG_BOOL, &given.apply, "write the plan, instead of only printing it"},
	{"overwrite", FLAG_BOOL, &given.overwrite, "also revert keys that have another value now"},
	{"delete-new", FLAG_BOOL, &given.delete_new, "also delete keys that the source lacks"},
	{"undo-file", FLAG_TEXT, &given.undo_file,
	 "save the affected keys in this new file first; required to overwrite or delete"},
	{"undo", FLAG_TEXT, &given.undo, "revert the recovery that wrote this undo file"},
	{"other-cluster", FLAG_BOOL, &given.other_cluster, "accept a source with another cluster ID"},
	{"skip-hash-check", FLAG_BOOL, &given.skip_hash_check,
	 "accept a snapshot without a checksum, such as a copy of etcd's database"},
	{"max-txn-ops", FLAG_INT, &given.max_ops, "maximum keys per transaction", "128"},
	{0}};

static bool
has_archive(void)
{
	return given.archive != NULL || remote_archive != NULL;
}

static void
check_options(int argc)
{
	bool has_revision = given.revision != NO_REVISION;
	bool has_source = has_revision || given.snapshot != NULL || has_archive();

	/* An unset shell variable must not select a default. */
	for (const Flag *flag = recover_flags; flag->name != NULL; flag++)
		if (flag->kind == FLAG_TEXT && flag->given && **(const char **) flag->value == '\0')
			ctl_fail(EXIT_BAD_ARGS, "--%s must not be empty", flag->name);
	if (ctl.format != OUTPUT_SIMPLE && ctl.format != OUTPUT_JSON)
		ctl_fail(EXIT_UNSUPPORTED, "recover supports only the output formats simple and json");
	if (has_revision && (given.revision < 1 || given.time != NULL))
		ctl_fail(EXIT_BAD_ARGS,
				 "--to-revision must be positive, and cannot be used with --to-time");
	if (given.time != NULL && !has_archive())
		ctl_fail(EXIT_BAD_ARGS, "--to-time needs --archive or --archive-remote");
	if (given.undo != NULL)
	{
		if (argc > 0 || given.all || given.prefix || has_source || given.overwrite ||
			given.delete_new)
			ctl_fail(
				EXIT_BAD_ARGS,
				"--undo cannot be used with keys, another source, --overwrite or --delete-new");
	}
	else if (argc == 0 && !given.all)
		ctl_fail(EXIT_BAD_ARGS, "recover needs a key, a prefix or --all");
	else if (!has_source)
		ctl_fail(EXIT_BAD_ARGS,
				 "recover needs --to-revision, --snapshot, --archive or --archive-remote");
}

static int
compare_arguments(const void *a, const void *b)
{
	return strcmp(*(char *const *) a, *(char *const *) b);
}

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
		!selection_has(&plan->ranges[plan->range_count - 1], as_bytes(key)))
		plan->ranges[plan->range_count++] = (RestoreRange){as_bytes(key), as_bytes(end)};
}

static void
select_ranges(Plan *plan, size_t count, char **arguments)
{
	plan->ranges = ctl_alloc(Max(count, 1) * sizeof(*plan->ranges));
	qsort(arguments, count, sizeof(*arguments), compare_arguments);
	for (size_t i = 0; i < count; i++)
		select_range(plan, arguments[i]);
	if (count == 0)
		select_range(plan, (char *) ctl_alloc(1));
}

static KeyFile
read_history(Plan *plan)
{
	if (given.revision > plan->revision)
		ctl_fail(EXIT_ERROR,
				 "revision %" PRId64 " is a future revision: the cluster is at %" PRId64,
				 given.revision, plan->revision);
	plan->source_cluster_id = plan->cluster_id;
	plan->source_revision = given.revision;
	return cluster_copy(plan, given.revision, true);
}

static void
check_digest(const char *path)
{
	BoltFile file;

	dbfile_open(&file, path);
	if (file.digest == NULL && !given.skip_hash_check)
		ctl_fail(EXIT_ERROR,
				 "%s has no checksum: it is truncated, or a copy of a member's database, which "
				 "needs --skip-hash-check",
				 path);
	bolt_close(&file);
}

static KeyFile
read_backup(Plan *plan, RestoreTarget target)
{
	RestoreSource source =
		has_archive()
			? archive_source(given.snapshot, given.archive, target, false)
			: (RestoreSource){.path = resolve_snapshot(given.snapshot, scratch_directory())};
	KeyFile keys = keyfile_temporary();
	KeyExtract extract = {.ranges = plan->ranges,
						  .range_count = plan->range_count,
						  .output = keys.stream,
						  .revision = target.revision};

	if (source.path != NULL)
		check_digest(source.path);
	else
		source.archive->skips_digest = given.skip_hash_check;
	offline_begin("recover", "info", NULL);
	if (!restore_extract_source(&source, &extract))
		leave(EXIT_ERROR);
	plan->source_cluster_id = extract.cluster_id;
	plan->source_revision = extract.revision;
	keyfile_rewind(&keys);
	return keys;
}

static void
check_source_cluster(const Plan *plan)
{
	if (plan->source_cluster_id == 0)
		ctl_complain(
			"Warning: the source records no cluster ID: check that it is from this cluster");
	else if (plan->source_cluster_id != plan->cluster_id && !given.other_cluster)
		ctl_fail(EXIT_ERROR,
				 "the source is from cluster %s, but the target is cluster %s: check --endpoints, "
				 "or add --other-cluster",
				 hex_id(plan->source_cluster_id), hex_id(plan->cluster_id));
}

/* Each range counts by itself, or --delete-new would empty a mistyped one among several. */
static void
check_selection(const Plan *plan, KeyFile *source)
{
	for (size_t i = 0; i < plan->range_count; i++)
	{
		Bytes name = selection_name(&plan->ranges[i]);
		bool is_prefix = plan->ranges[i].range_end.length > 0;
		KeyState state;

		do
		{
			if (!keyfile_read(source, &state))
				ctl_fail(EXIT_ERROR,
						 "the source has no key %s%s at revision %" PRId64
						 ": check the spelling, %sor choose a point before the delete",
						 is_prefix ? "with the prefix " : "", quoted(name.data, name.length),
						 plan->source_revision, is_prefix ? "" : "add --prefix, ");
		} while (!selection_has(&plan->ranges[i], state.key));
	}
	keyfile_rewind(source);
}

static KeyFile
read_source(Plan *plan, int argc, char **argv)
{
	RestoreTarget target = {.revision = Max(given.revision, 0),
							.wall_ms = given.time != NULL ? archive_time(given.time) : 0};

	if (plan->is_undo)
		return undo_open(given.undo, plan);
	select_ranges(plan, (size_t) argc, argv);
	/* Report a wrong endpoint or password before a long download. */
	cluster_identify(plan);
	return given.snapshot != NULL || has_archive() ? read_backup(plan, target) : read_history(plan);
}

int
run_recover(int argc, char **argv)
{
	Plan plan = {.overwrites = given.overwrite,
				 .deletes_new = given.delete_new,
				 .is_undo = given.undo != NULL,
				 .batch_limit = {batch_checked_ops(given.max_ops), TRANSACTION_BYTES_MAX}};
	KeyFile source, current;

	check_options(argc);
	ctl_know_password(&ctl.access);
	source = read_source(&plan, argc, argv);
	cluster_identify(&plan);
	check_source_cluster(&plan);
	if (!plan.is_undo)
		check_selection(&plan, &source);
	current = cluster_copy(&plan, plan.revision, false);
	plan_build(&plan, &source, &current);
	keyfile_close(&source);
	keyfile_close(&current);

	if (given.apply && given.undo_file != NULL && plan.writes > 0)
		undo_save(given.undo_file, &plan);
	/* An undo replaces only values that are in its own file. */
	else if (given.apply && !plan.is_undo && plan.writes > plan.totals[ACTION_CREATE])
		ctl_fail(EXIT_BAD_ARGS,
				 "the plan overwrites or deletes keys: add --undo-file=FILE to save them first");
	print_plan(&plan, given.apply);
	if (given.apply)
		plan_apply(&plan);
	keyfile_close(&plan.steps);
	return 0;
}

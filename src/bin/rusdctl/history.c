/*
 * history.c
 *	  history: lists the changes of keys, as lines or as one streamed JSON object.
 *
 * src/bin/rusdctl/history.c
 */
#include "rusd_fe.h"

#include "../common/jsontext.h"
#include "changes.h"
#include "ctl.h"
#include "remotearchive.h"
#include "timeoption.h"

/* So many deletes in a row are a burst. */
#define BURST_KEYS_MIN 20
/* A longer pause ends a burst.  Without times, the revisions between two deletes stand in for it. */
#define BURST_PAUSE_MS 5000
#define BURST_PAUSE_REVISIONS 100
#define BURST_PREFIX_BYTES_MAX 256
/* JSON summarizes this many of the last bursts, after the changes. */
#define BURSTS_KEPT 1000

static struct
{
	const char *pattern, *since, *until, *snapshot, *archive;
	int64_t after_revision, until_revision;
	bool prefix, all, values, deletes_only, expand, skip_hash_check;
} given;

Flag history_flags[] = {
	{"prefix", FLAG_BOOL, &given.prefix, "select all keys with the prefix KEY"},
	{"match", FLAG_TEXT, &given.pattern,
	 "select keys by a glob pattern, in which * also matches /"},
	{"all", FLAG_BOOL, &given.all, "select all keys"},
	{"since", FLAG_TEXT, &given.since,
	 "omit changes before this time, such as 20m, 09:12 or 2026-12-21T13:03:20Z"},
	{"until", FLAG_TEXT, &given.until, "omit changes after this time"},
	{"after-revision", FLAG_INT, &given.after_revision, "omit changes up to this revision"},
	{"until-revision", FLAG_INT, &given.until_revision, "omit changes after this revision"},
	{"deletes-only", FLAG_BOOL, &given.deletes_only, "omit puts"},
	{"values", FLAG_BOOL, &given.values, "show each new value, and the last one of a deleted key"},
	{"expand", FLAG_BOOL, &given.expand, "list each key of a burst of deletes"},
	{"snapshot", FLAG_TEXT, &given.snapshot,
	 "snapshot file to read instead of the cluster; with --archive, the base backup"},
	{"archive", FLAG_TEXT, &given.archive, "archive directory to read instead of the cluster"},
	REMOTE_ARCHIVE_FLAGS,
	ARCHIVE_TOKEN_FLAG,
	{"skip-hash-check", FLAG_BOOL, &given.skip_hash_check,
	 "accept a snapshot without a checksum, such as a copy of etcd's database"},
	{0}};

/* Deletes without a listed put or a pause between them. */
typedef struct Burst
{
	uint64_t keys;
	int64_t first_revision, last_revision;
	uint64_t first_ms, last_ms;
	size_t prefix_length;
	uint8_t prefix[BURST_PREFIX_BYTES_MAX]; /* common to all keys */
} Burst;

typedef struct History
{
	bool is_one_key;
	bool summarizes;
	uint64_t changes;
	uint64_t untimed_changes;
	Burst burst;
	char *held[BURST_KEYS_MIN]; /* its lines, while it may still end too short */
	Burst *bursts;              /* a ring of BURSTS_KEPT */
	uint64_t burst_count;
} History;

/* ---- lines ---- */

static const char *
second_text(uint64_t wall_ms)
{
	return wall_ms != 0 ? instant_format(ctl_alloc(INSTANT_TEXT_SIZE), wall_ms / 1000 * 1000)
						: "unknown";
}

static const char *
bytes_text(Bytes bytes)
{
	return ctl.hex ? table_bytes(
						 (ProtobufCBinaryData){bytes.length, (uint8_t *) (uintptr_t) bytes.data})
				   : quoted(bytes.data, bytes.length);
}

static const char *
line_start(uint64_t wall_ms, int64_t revision, bool is_delete)
{
	return ctl_printf("%-20s  %8" PRId64 "  %-6s  ", second_text(wall_ms), revision,
					  is_delete ? "DELETE" : "PUT");
}

static const char *
change_line(const History *history, const KeyChange *change)
{
	/* For one key, the earlier lines show all values but the one before the first change. */
	bool shows_previous = change->is_delete ||
						  (history->is_one_key && history->changes == 0 && change->kv.version > 1);
	const char *value = "", *previous = "";

	if (given.values && !change->is_delete)
		value = ctl_printf("  %s", bytes_text(change->kv.value));
	if (given.values && shows_previous)
		previous = ctl_printf("  was %s", change->previous.version != 0
											  ? bytes_text(change->previous.value)
											  : "unknown (compacted)");
	return ctl_printf("%s%s%s%s\n",
					  line_start(change->wall_ms, change->revision, change->is_delete),
					  bytes_text(change->kv.key), value, previous);
}

static void
print_burst_line(const Burst *burst)
{
	printf("%s%" PRIu64 " keys", line_start(burst->first_ms, burst->first_revision, true),
		   burst->keys);
	if (burst->prefix_length > 0)
		printf(" with the prefix %s", bytes_text((Bytes){burst->prefix, burst->prefix_length}));
	if (burst->last_revision != burst->first_revision)
		printf(", until revision %" PRId64, burst->last_revision);
	if (burst->last_revision != burst->first_revision && burst->last_ms != 0)
		printf(" at %s", second_text(burst->last_ms));
	putchar('\n');
}

/* ---- JSON ---- */

static void
print_json_time(const char *name, uint64_t wall_ms)
{
	printf(wall_ms != 0 ? ",\"%s\":\"%s\"" : ",\"%s\":null", name, second_text(wall_ms));
}

static void
print_json_bytes(const char *name, Bytes bytes)
{
	printf(",\"%s\":", name);
	json_print_base64(bytes.data, bytes.length);
}

static void
print_json_change(const History *history, const KeyChange *change)
{
	printf("%s\n{\"revision\":%" PRId64, history->changes == 0 ? "{\"changes\":[" : ",",
		   change->revision);
	print_json_time("time", change->wall_ms);
	printf(",\"operation\":\"%s\"", change->is_delete ? "DELETE" : "PUT");
	print_json_bytes("key", change->kv.key);
	if (!change->is_delete)
		printf(",\"version\":%" PRId64 ",\"lease\":%" PRId64, change->kv.version, change->kv.lease);
	if (given.values && !change->is_delete)
		print_json_bytes("value", change->kv.value);
	if (given.values && change->previous.version != 0)
		print_json_bytes("previous_value", change->previous.value);
	putchar('}');
}

static void
print_json_end(const History *history, const ChangeReach *reach)
{
	static const char *const sources[] = {
		[SOURCE_CLUSTER] = "cluster", [SOURCE_SNAPSHOT] = "snapshot", [SOURCE_ARCHIVE] = "archive"};
	uint64_t first = history->burst_count - Min(history->burst_count, BURSTS_KEPT);

	printf("%s],\"bursts\":[", history->changes == 0 ? "{\"changes\":[" : "\n");
	for (uint64_t i = first; i < history->burst_count; i++)
	{
		const Burst *burst = &history->bursts[i % BURSTS_KEPT];

		printf("%s{\"keys\":%" PRIu64 ",\"first_revision\":%" PRId64 ",\"last_revision\":%" PRId64,
			   i > first ? "," : "", burst->keys, burst->first_revision, burst->last_revision);
		print_json_time("first_time", burst->first_ms);
		print_json_time("last_time", burst->last_ms);
		print_json_bytes("prefix", (Bytes){burst->prefix, burst->prefix_length});
		putchar('}');
	}
	printf("],\"source\":{\"kind\":\"%s\",\"cluster_id\":%" PRIu64 ",\"first_revision\":%" PRId64
		   ",\"last_revision\":%" PRId64,
		   sources[reach->source], reach->cluster_id, reach->first_revision, reach->last_revision);
	print_json_time("first_time", reach->first_ms);
	print_json_time("last_time", reach->last_ms);
	printf(",\"truncated\":%s}}\n", yes_no(reach->is_truncated || reach->has_gap));
}

/* ---- bursts ---- */

static void
end_burst(History *history)
{
	bool is_long = history->burst.keys >= BURST_KEYS_MIN;

	for (size_t i = 0; i < BURST_KEYS_MIN && history->held[i] != NULL; i++)
	{
		if (!is_long)
			fputs(history->held[i], stdout);
		free(history->held[i]);
		history->held[i] = NULL;
	}
	if (is_long && history->summarizes)
		print_burst_line(&history->burst);
	if (is_long)
		history->bursts[history->burst_count++ % BURSTS_KEPT] = history->burst;
	history->burst.keys = 0;
}

static bool
continues_burst(const Burst *burst, const KeyChange *change)
{
	if (burst->last_ms == 0 || change->wall_ms == 0)
		return change->revision - burst->last_revision <= BURST_PAUSE_REVISIONS;
	return change->wall_ms <= burst->last_ms + BURST_PAUSE_MS;
}

static void
add_to_burst(Burst *burst, const KeyChange *change)
{
	Bytes key = change->kv.key;
	size_t common = 0;

	if (burst->keys++ == 0)
	{
		burst->first_revision = change->revision;
		burst->first_ms = change->wall_ms;
		burst->prefix_length = Min(key.length, sizeof(burst->prefix));
		memcpy(burst->prefix, key.data, burst->prefix_length);
	}
	while (common < Min(key.length, burst->prefix_length) &&
		   key.data[common] == burst->prefix[common])
		common++;
	burst->prefix_length = common;
	burst->last_revision = change->revision;
	burst->last_ms = change->wall_ms;
}

static void
take_change(void *arg, const KeyChange *change)
{
	History *history = arg;
	Burst *burst = &history->burst;

	if (burst->keys > 0 && (!change->is_delete || !continues_burst(burst, change)))
		end_burst(history);
	if (change->is_delete && !history->is_one_key)
		add_to_burst(burst, change);
	if (ctl.format == OUTPUT_JSON)
		print_json_change(history, change);
	else if (burst->keys == 0 || !history->summarizes)
		fputs(change_line(history, change), stdout);
	else if (burst->keys < BURST_KEYS_MIN &&
			 (history->held[burst->keys - 1] = strdup(change_line(history, change))) == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	history->changes++;
	history->untimed_changes += change->wall_ms == 0;
	if (ferror(stdout))
		leave(EXIT_IO);
}

/* ---- the command ---- */

static void
check_history_options(int argc)
{
	/* An unset shell variable must not select a default. */
	for (const Flag *flag = history_flags; flag->name != NULL; flag++)
		if (flag->kind == FLAG_TEXT && flag->given && **(const char **) flag->value == '\0')
			ctl_fail(EXIT_BAD_ARGS, "--%s must not be empty", flag->name);
	if (ctl.format != OUTPUT_SIMPLE && ctl.format != OUTPUT_JSON)
		ctl_fail(EXIT_UNSUPPORTED, "history supports only the output formats simple and json");
	if (given.all && (argc > 0 || given.pattern != NULL))
		ctl_fail(EXIT_BAD_ARGS, "--all cannot be used with a key or --match");
	if (argc == 0 && !given.all && given.pattern == NULL)
		ctl_fail(EXIT_BAD_ARGS, "history needs a key, a prefix, --match or --all");
	if (given.after_revision < 0)
		ctl_fail(EXIT_BAD_ARGS, "--after-revision must not be negative");
	if (option_count(history_flags, "until-revision") > 0 &&
		given.until_revision <= given.after_revision)
		ctl_fail(EXIT_BAD_ARGS, "--until-revision must be positive, and above --after-revision");
}

static void
print_notes(const History *history, const ChangeQuery *query, const ChangeReach *reach)
{
	const char *untimed = "";

	if (history->changes == 0)
		ctl_complain("No changes found%s.", history->is_one_key && given.pattern == NULL
												? ": for a prefix, add --prefix"
												: "");
	if (history->summarizes && history->burst_count > 0)
		ctl_complain(
			"--expand lists the keys of a burst.  To undo the last one, use recover --to-revision "
			"%" PRId64 ".",
			history->bursts[(history->burst_count - 1) % BURSTS_KEPT].first_revision - 1);
	ctl_complain("%s", changes_reach_text(reach));
	if (!reach->has_times)
		untimed = reach->source == SOURCE_SNAPSHOT ? ", because a snapshot has no times"
												   : ", because the server records no times";
	else if (reach->source == SOURCE_CLUSTER)
		untimed = ", except perhaps to members that are not in --endpoints";
	if (history->untimed_changes > 0 && (query->since_ms != 0 || query->until_ms != 0))
		ctl_complain("Warning: %" PRIu64 " of the changes may lie outside --since and --until: "
					 "their time is unknown%s",
					 history->untimed_changes, untimed);
	if (reach->is_truncated && (query->since_ms != 0 || query->after_revision != 0))
		ctl_complain("Warning: changes may be missing: the source is not known to reach back to %s",
					 query->since_ms != 0 ? "--since" : "--after-revision");
}

int
run_history(int argc, char **argv)
{
	static History history;
	Selection selection;
	ChangeReach reach;
	ChangeQuery query = {.selections = &selection,
						 .selection_count = 1,
						 .snapshot = given.snapshot,
						 .archive = given.archive,
						 .skips_digest = given.skip_hash_check,
						 .after_revision = given.after_revision,
						 .until_revision = given.until_revision,
						 .deletes_only = given.deletes_only,
						 .wants_previous = given.values,
						 .take = take_change,
						 .arg = &history};

	check_history_options(argc);
	selection = given.all ? selection_of_arguments(1, &(char *){ctl_alloc(1)}, true, NULL)
						  : selection_of_arguments(argc, argv, given.prefix, given.pattern);
	query.since_ms = given.since != NULL ? time_option("since", given.since).first_ms : 0;
	query.until_ms = given.until != NULL ? time_option("until", given.until).last_ms : 0;
	if (query.until_ms != 0 && query.until_ms < query.since_ms)
		ctl_fail(EXIT_BAD_ARGS, "--until is before --since");
	if (given.snapshot == NULL && given.archive == NULL && remote_archive == NULL)
		set_cluster();
	history.is_one_key = selection.range_end.length == 0;
	history.summarizes = ctl.format == OUTPUT_SIMPLE && !given.expand && !given.values;
	history.bursts = ctl_alloc(BURSTS_KEPT * sizeof(Burst));

	reach = changes_read(&query);
	end_burst(&history);
	if (ctl.format == OUTPUT_JSON)
		print_json_end(&history, &reach);
	print_notes(&history, &query, &reach);
	if (reach.has_gap)
		ctl_fail(EXIT_INTERRUPTED, "the list has a gap before revision %" PRId64,
				 reach.first_revision);
	return 0;
}

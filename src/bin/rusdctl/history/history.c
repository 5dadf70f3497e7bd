/*
 * history.c
 *	  history: lists the changes of keys, as lines or as one streamed JSON object.
 *
 * src/bin/rusdctl/history/history.c
 */
#include "rusd_fe.h"

#include "../../common/jsontext.h"
#include "../advise.h"
#include "../ctl.h"
#include "../decoder.h"
#include "../remotearchive.h"
#include "../timeoption.h"
#include "bursts.h"
#include "changes.h"

/* A run of deletes is held back until it ends, or reaches one of these. */
#define RUN_ITEMS_MAX 32768
#define RUN_BYTES_MAX (16 << 20)
/* Steady deletes that last longer may be routine. */
#define ROUTINE_MS 10000
/* JSON summarizes this many of the last bursts, after the changes. */
#define BURSTS_KEPT 1000
#define FILTER_OPTIONS                                                                             \
	"since until after-revision until-revision deletes-only values expand decoder diff"

static struct
{
	const char *pattern, *since, *until, *snapshot, *archive, *decoder;
	int64_t after_revision, until_revision;
	bool prefix, all, values, diff, deletes_only, expand, skip_hash_check;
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
	{"decoder", FLAG_TEXT, &given.decoder, DECODER_HELP},
	{"diff", FLAG_BOOL, &given.diff, "show each change as a unified diff of the values"},
	{"expand", FLAG_BOOL, &given.expand, "list each key of a burst of deletes"},
	{"snapshot", FLAG_TEXT, &given.snapshot,
	 "snapshot file to read instead of the cluster; with --archive, the base backup"},
	{"archive", FLAG_TEXT, &given.archive, "archive directory to read instead of the cluster"},
	REMOTE_ARCHIVE_FLAGS,
	ARCHIVE_TOKEN_FLAG,
	{"skip-hash-check", FLAG_BOOL, &given.skip_hash_check,
	 "accept a snapshot without a checksum, such as a copy of etcd's database"},
	{0}};

typedef struct HeldLine
{
	struct HeldLine *next;
	const Deletion *deletion; /* NULL: a put */
	char text[];
} HeldLine;

typedef struct History
{
	bool is_one_key;
	bool summarizes;
	char **decoder; /* NULL: none */
	uint64_t changes;
	uint64_t untimed_changes;

	Deletion *run; /* room for RUN_ITEMS_MAX */
	size_t run_length;
	HeldLine *held, **held_end;
	size_t held_bytes;
	Burst unfinished; /* if the previous run was cut in a burst; otherwise it has no keys */

	Burst *bursts; /* a ring of BURSTS_KEPT */
	uint64_t burst_count;
	Burst largest[BURST_KIND_COUNT];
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

/* Returns false if the decoder has failed.  The value then stays as it is stored. */
static bool
decode_version(const History *history, RecordKeyValue *kv)
{
	return history->decoder == NULL ||
		   decode(history->decoder, kv->key, kv->mod_revision, &kv->value);
}

/* A decoded value begins on a line of its own. */
static const char *
value_text(const History *history, RecordKeyValue kv, const char *lead)
{
	if (!decode_version(history, &kv) || history->decoder == NULL || ctl.hex)
		return ctl_printf("  %s%s%s", lead, *lead != '\0' ? " " : "", bytes_text(kv.value));
	return ctl_printf("%s%s\n%s", *lead != '\0' ? "  " : "", lead, printable_lines(kv.value));
}

/* Returns the lines of the diff without the final newline, or "" if the values are equal. */
static const char *
diff_text(const History *history, const KeyChange *change)
{
	RecordKeyValue before = change->previous, after = change->kv;
	const char *from = before.version != 0 ? ctl_printf("revision %" PRId64, before.mod_revision)
					   : change->is_delete || after.version > 1 ? "unknown (compacted)"
																: "/dev/null";
	Bytes hunks;

	/* A stored value cannot be compared with a decoded one. */
	if ((before.version != 0 && !decode_version(history, &before)) ||
		(!change->is_delete && !decode_version(history, &after)))
		before = change->previous;
	hunks = diff_hunks(after.key, change->revision, before.value, after.value);
	if (hunks.length == 0)
		return "";
	return ctl_printf("--- %s\n+++ %s\n%s", from,
					  change->is_delete ? "/dev/null"
										: ctl_printf("revision %" PRId64, change->revision),
					  printable_lines(hunks));
}

static const char *
change_line(const History *history, const KeyChange *change)
{
	/* For one key, the earlier lines show all values but the one before the first change. */
	bool shows_previous = change->is_delete ||
						  (history->is_one_key && history->changes == 0 && change->kv.version > 1);
	const char *value = "", *previous = "", *diff = given.diff ? diff_text(history, change) : "";

	if (given.values && !change->is_delete)
		value = value_text(history, change->kv, "");
	if (given.values && shows_previous)
		previous = change->previous.version != 0 ? value_text(history, change->previous, "was")
												 : "  was unknown (compacted)";
	return ctl_printf(
		"%s%s%s%s%s%s%s\n", line_start(change->wall_ms, change->revision, change->is_delete),
		bytes_text(change->kv.key), value, *value == '\n' && *previous != '\0' ? "\n" : "",
		previous, *diff != '\0' ? "\n" : "", diff);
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
print_json_value(const History *history, const char *name, RecordKeyValue kv)
{
	(void) decode_version(history, &kv);
	print_json_bytes(name, kv.value);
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
		print_json_value(history, "value", change->kv);
	if (given.values && change->previous.version != 0)
		print_json_value(history, "previous_value", change->previous);
	if (given.diff)
	{
		fputs(",\"diff\":", stdout);
		print_json_text(diff_text(history, change));
	}
	putchar('}');
}

/* A largest burst that has left the ring displaces the oldest one in it. */
static const Burst *
kept_burst(const History *history, uint64_t number, bool is_oldest)
{
	const Burst *burst = &history->bursts[number % BURSTS_KEPT], *dropped = NULL;

	for (const Burst *other = history->largest; other < history->largest + BURST_KIND_COUNT;
		 other++)
		if (other->first_revision < burst->first_revision &&
			other->keys > (dropped != NULL ? dropped->keys : 0))
			dropped = other;
	return is_oldest && dropped != NULL ? dropped : burst;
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
		const Burst *burst = kept_burst(history, i, i == first);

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
release_lines(History *history)
{
	const Deletion *previous = NULL;

	while (history->held != NULL)
	{
		HeldLine *line = history->held;
		const Deletion *deletion = line->deletion;
		const void *mark = ctl_mark();

		if (deletion == NULL || deletion->first == NULL)
			fputs(line->text, stdout);
		else if (deletion->first == deletion && deletion != previous)
			print_burst_line(&deletion->deletes);
		previous = deletion != NULL ? deletion : previous;
		history->held = line->next;
		free(line);
		ctl_release(mark);
	}
	history->held_end = &history->held;
	history->held_bytes = 0;
}

static void
end_run(History *history, bool is_cut)
{
	Deletion *run = history->run, *end = run + history->run_length;
	Burst earlier = history->unfinished;

	history->unfinished.keys = 0;
	if (run == end)
		return;
	bursts_find(run, history->run_length);
	release_lines(history);
	for (const Deletion *at = run; at < end; at++)
	{
		bool continues = at == run && earlier.keys > 0;
		const Burst *whole = continues ? &earlier : &at->deletes;

		if (at->first != at)
			continue;
		history->bursts[history->burst_count++ % BURSTS_KEPT] = at->deletes;
		if (continues)
			burst_extend(&earlier, &at->deletes);
		if (whole->keys >= history->largest[whole->kind].keys)
			history->largest[whole->kind] = *whole;
		if (is_cut && end[-1].first == at)
			history->unfinished = *whole;
	}
	history->run_length = 0;
}

/* Returns the deletion to which a delete belongs, or NULL for a put. */
static const Deletion *
add_to_run(History *history, const KeyChange *change)
{
	Deletion *last = history->run_length > 0 ? &history->run[history->run_length - 1] : NULL;
	bool is_new = last == NULL || last->deletes.last_revision != change->revision;
	uint64_t pause_ms =
		last != NULL ? burst_pause_ms(&last->deletes, change->revision, change->wall_ms) : 0;
	Burst key = {.keys = 1,
				 .first_revision = change->revision,
				 .last_revision = change->revision,
				 .first_ms = change->wall_ms,
				 .last_ms = change->wall_ms,
				 .has_kubernetes = is_kubernetes_object(change->kv.key, change->previous.value),
				 .prefix_length = Min(change->kv.key.length, BURST_PREFIX_BYTES_MAX)};

	if (last != NULL && is_new &&
		(pause_ms > BURST_PAUSE_MS || history->run_length == RUN_ITEMS_MAX ||
		 history->held_bytes > RUN_BYTES_MAX))
	{
		end_run(history, pause_ms <= BURST_PAUSE_MS);
		last = NULL;
	}
	if (!change->is_delete)
		return NULL;
	memcpy(key.prefix, change->kv.key.data, key.prefix_length);
	if (is_new)
		history->run[history->run_length++] =
			(Deletion){.deletes = key, .at_ms = last != NULL ? last->at_ms + pause_ms : 0};
	else
		burst_extend(&last->deletes, &key);
	return &history->run[history->run_length - 1];
}

static void
hold_line(History *history, const Deletion *deletion, const char *text)
{
	size_t size = sizeof(HeldLine) + strlen(text) + 1;
	HeldLine *line = malloc(size);

	if (line == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	*line = (HeldLine){.deletion = deletion};
	memcpy(line->text, text, size - sizeof(HeldLine));
	*history->held_end = line;
	history->held_end = &line->next;
	history->held_bytes += size;
}

static void
take_change(void *arg, const KeyChange *change)
{
	History *history = arg;
	const Deletion *deletion = history->is_one_key ? NULL : add_to_run(history, change);

	if (ctl.format == OUTPUT_JSON)
		print_json_change(history, change);
	else if (history->run_length == 0 || !history->summarizes)
		fputs(change_line(history, change), stdout);
	else if (deletion == NULL || deletion->deletes.keys < BURST_KEYS_MIN)
		hold_line(history, deletion, change_line(history, change));
	history->changes++;
	history->untimed_changes += change->wall_ms == 0;
	if (ferror(stdout))
		leave(EXIT_IO);
}

/* ---- advice ---- */

static const char *
command_line(const char *command, const Selection *selection, const char *kept, const char *added)
{
	return advised_line((Advised){command, selection, 1, history_flags, kept, added});
}

/* recover takes no range, and --all would also bring back what was deleted elsewhere. */
static Selection
undo_selection(const Selection *selection, const Burst *burst)
{
	char *prefix = ctl_printf("%.*s", (int) burst->prefix_length, burst->prefix);
	char *slash = strrchr(prefix, '/');

	if (given.pattern != NULL || (given.prefix && selection->key.data[0] != 0))
		return *selection;
	/* The first keys of a script may have preceded the burst. */
	if (slash != NULL)
		slash[1] = '\0';
	return selection_of_arguments(1, &prefix, true, NULL);
}

static void
advise_undo(const Selection *listed, const Burst *burst, const ChangeReach *reach,
			const char *doubt)
{
	Selection selection = undo_selection(listed, burst);
	bool is_one_revision = burst->first_revision == burst->last_revision;
	bool is_compacted = burst->last_revision <= reach->first_revision && !reach->has_gap;
	/* An archive is replayed from a backup on, so it has no state before that. */
	bool has_state = is_one_revision && (reach->source != SOURCE_ARCHIVE || burst->first_ms != 0);
	int64_t after = Max(burst->undo_after, 1);
	const char *point;

	if (reach->first_revision < burst->first_revision)
		after = Max(after, reach->first_revision);
	point =
		ctl_printf("--%s=%" PRId64, has_state ? "to-revision" : "deleted-after-revision", after);
	ctl_complain("%" PRIu64 " keys were deleted %s revision %" PRId64 "%s%s.", burst->keys,
				 is_one_revision ? "at" : "from", burst->first_revision,
				 is_one_revision ? "" : ctl_printf(" to %" PRId64, burst->last_revision), doubt);
	if (is_compacted)
		ctl_complain(
			"Their values are compacted.  Preview their recovery from an older snapshot:%s",
			command_line("recover", &selection, "", "--snapshot=FILE"));
	/* Kubernetes deletes one key per revision. */
	else if (burst->has_kubernetes && !is_one_revision)
		ctl_complain(KUBERNETES_ADVICE ".  It shows how to find a revision before the first mark.");
	else
		ctl_complain(
			"Preview their recovery, which also returns other keys that were deleted %s:%s",
			is_one_revision ? "since then" : "just before or since then",
			command_line("recover", &selection, SOURCE_OPTIONS, point));
}

/*
 * Names the largest burst first.  Routine deletes can outnumber a mistake, so a more distinct burst is
 * named too, and a long steady one comes last.
 */
static void
advise_on_bursts(const History *history, const Selection *selection, const ChangeReach *reach)
{
	const Burst *steady = &history->largest[BURST_STEADY], *named[BURST_KIND_COUNT];
	Burst start = {.last_revision = steady->first_revision, .last_ms = steady->first_ms};
	size_t count = 0;
	bool has_doubt;

	for (const Burst *burst = history->largest; burst <= steady; burst++)
		if (burst->keys > (count > 0 ? named[count - 1]->keys : 0))
			named[count++] = burst;
	has_doubt = count > 1 && named[count - 1] == steady &&
				burst_pause_ms(&start, steady->last_revision, steady->last_ms) > ROUTINE_MS;
	ctl_complain("--expand lists the keys of a burst.");
	for (count -= has_doubt; count > 0; count--)
		advise_undo(selection, named[count - 1], reach, "");
	if (has_doubt)
		advise_undo(selection, steady, reach, ", at a steady rate that may be routine");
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
	ctl_complain("%s%s", changes_reach_text(reach), changes_retention_text(reach));
	if (!reach->has_times)
		untimed = reach->source == SOURCE_SNAPSHOT ? ", because a snapshot has no times"
												   : ", because the server records no times";
	else if (reach->source == SOURCE_CLUSTER)
		untimed = " to all members that could be asked";
	if (history->untimed_changes > 0 && (query->since_ms != 0 || query->until_ms != 0))
		ctl_complain("Warning: %" PRIu64 " of the changes may lie outside --since and --until: "
					 "their time is unknown%s",
					 history->untimed_changes, untimed);
	if (reach->is_truncated && (query->since_ms != 0 || query->after_revision != 0))
		ctl_complain(
			"Warning: changes may be missing: the source is not known to reach back to %s%s",
			query->since_ms != 0 ? "--since" : "--after-revision",
			reach->source == SOURCE_ARCHIVE || history->burst_count > 0
				? ""
				: ctl_printf(
					  ".  If there is an archive, read that:%s",
					  command_line("history", query->selections, FILTER_OPTIONS, "--archive=DIR")));
	if (history->summarizes && history->burst_count > 0)
		advise_on_bursts(history, query->selections, reach);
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
						 .wants_previous = given.values || given.diff || given.decoder != NULL,
						 .shows_times = true,
						 .take = take_change,
						 .arg = &history};

	check_history_options(argc);
	history.decoder = decoder_of(given.decoder);
	given.values |= history.decoder != NULL && !given.diff;
	selection = given.all ? selection_of_arguments(1, &(char *){ctl_alloc(1)}, true, NULL)
						  : selection_of_arguments(argc, argv, given.prefix, given.pattern);
	query.since_ms = given.since != NULL ? time_option("since", given.since).first_ms : 0;
	query.until_ms = given.until != NULL ? time_option("until", given.until).last_ms : 0;
	if (query.until_ms != 0 && query.until_ms < query.since_ms)
		ctl_fail(EXIT_BAD_ARGS, "--until is before --since");
	if (given.snapshot == NULL && given.archive == NULL && remote_archive == NULL)
		set_cluster();
	history.is_one_key = selection.range_end.length == 0;
	history.summarizes = ctl.format == OUTPUT_SIMPLE && !given.expand && !query.wants_previous;
	history.bursts = ctl_alloc(BURSTS_KEPT * sizeof(Burst));
	history.run = ctl_alloc(RUN_ITEMS_MAX * sizeof(Deletion));
	history.held_end = &history.held;

	reach = changes_read(&query);
	end_run(&history, false);
	if (ctl.format == OUTPUT_JSON)
		print_json_end(&history, &reach);
	print_notes(&history, &query, &reach);
	if (reach.has_gap)
		ctl_fail(EXIT_INTERRUPTED, "the list has a gap before revision %" PRId64,
				 reach.first_revision);
	decoder_finish();
	return 0;
}

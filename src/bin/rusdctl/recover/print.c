/*
 * print.c
 *	  Prints the plan and outcome of rusdctl recover, as text or as one streamed JSON object.
 *
 * src/bin/rusdctl/recover/print.c
 */
#include "rusd_fe.h"

#include "../../common/jsontext.h"
#include "recover.h"

static const char *const action_names[ACTION_COUNT] = {
	[ACTION_CREATE] = "create",      [ACTION_OVERWRITE] = "overwrite",
	[ACTION_DELETE] = "delete",      [ACTION_KEEP_CHANGED] = "keep-changed",
	[ACTION_KEEP_NEW] = "keep-new",  [ACTION_SKIP_LEASED] = "skip-leased",
	[ACTION_UNCHANGED] = "unchanged"};

static bool list_has_items;
static List warnings;

static bool
is_json(void)
{
	return ctl.format == OUTPUT_JSON;
}

static void
begin_list(const char *json, const char *text)
{
	fputs(is_json() ? json : text, stdout);
	list_has_items = false;
}

/* In JSON, this opens an object whose first member is the key. */
static void
begin_item(const char *member, Bytes key)
{
	const void *mark = ctl_mark();

	if (is_json())
	{
		printf("%s{\"%s\":", list_has_items ? "," : "", member);
		json_print_base64(key.data, key.length);
	}
	else
		fputs(ctl.hex ? table_bytes(field_of(key)) : quoted(key.data, key.length), stdout);
	list_has_items = true;
	ctl_release(mark);
}

static void
print_key(const char *member, const char *label, Bytes key)
{
	if (!is_json())
		printf("%-13s", label);
	begin_item("key", key);
	if (is_json())
		printf(",\"%s\":\"%s\"}", member, label);
	else
		putchar('\n');
}

static void
print_totals(const uint64_t totals[ACTION_COUNT])
{
	const char *separator = "";

	fputs(is_json() ? ",\"totals\":{" : ":", stdout);
	for (int action = 0; action < ACTION_COUNT; action++)
	{
		if (is_json())
			printf("%s\"%s\":%" PRIu64, separator, action_names[action], totals[action]);
		else if (totals[action] > 0)
			printf("%s %" PRIu64 " %s", separator, totals[action], action_names[action]);
		else
			continue;
		separator = ",";
	}
	putchar(is_json() ? '}' : '\n');
}

/* ---- totals by path segment ---- */

typedef struct Segment
{
	Bytes name;
	bool has_keys;
	uint64_t totals[ACTION_COUNT];
} Segment;

static void
print_segment(const Segment *segment)
{
	if (!segment->has_keys)
		return;
	begin_item("prefix", segment->name);
	print_totals(segment->totals);
	if (is_json())
		putchar('}');
}

/*
 * A segment ends with the first slash after the selected prefix, so its keys are adjacent.  Keys
 * without such a slash are counted under the prefix itself.
 */
static void
print_segments(Plan *plan)
{
	const void *mark = ctl_mark();
	Step step;
	bool more;

	keyfile_rewind(&plan->steps);
	more = plan_next(plan, &step);
	for (size_t i = 0; i < plan->range_count && plan->ranges[i].range_end.length > 0; i++)
	{
		Segment direct = {.name = selection_name(&plan->ranges[i])};
		Segment nested = {.has_keys = false};

		for (; more && selection_has(&plan->ranges[i], step.before.key);
			 more = plan_next(plan, &step))
		{
			Bytes key = step.before.key;
			const uint8_t *slash =
				memchr(key.data + direct.name.length, '/', key.length - direct.name.length);
			Bytes name = {key.data, slash != NULL ? (size_t) (slash - key.data) + 1 : 0};
			Segment *segment = slash != NULL ? &nested : &direct;

			if (slash != NULL && compare_bytes(name, nested.name) != 0)
			{
				print_segment(&nested);
				ctl_release(mark);
				nested = (Segment){.name = copy_bytes(name)};
			}
			segment->has_keys = true;
			segment->totals[step.action]++;
		}
		print_segment(&nested);
		print_segment(&direct);
	}
}

/* ---- the plan and its outcome ---- */

void
defer_warning(const char *text)
{
	append(&warnings, ctl_printf("%s", text));
}

void
print_warnings(void)
{
	for (size_t i = 0; i < warnings.count; i++)
		ctl_complain("Warning: %s", (const char *) warnings.items[i]);
	warnings.count = 0;
}

static void
print_clusters(const Plan *plan)
{
	const char *source = hex_id(plan->source_cluster_id);
	bool is_known = plan->source_cluster_id != 0;

	if (is_json())
		printf("{\"source\":{\"cluster_id\":%s,\"revision\":%" PRId64 "},"
			   "\"target\":{\"cluster_id\":\"%s\",\"revision\":%" PRId64 "}",
			   is_known ? ctl_printf("\"%s\"", source) : "null", plan->source_revision,
			   hex_id(plan->cluster_id), plan->revision);
	else
		printf("Source: cluster %s, %s %" PRId64 "\nTarget: cluster %s, revision %" PRId64 "\n",
			   is_known ? source : "unknown",
			   plan->is_undelete ? "deletes up to revision" : "revision", plan->source_revision,
			   hex_id(plan->cluster_id), plan->revision);
}

static void
print_advice(const Plan *plan, bool will_apply)
{
	if (plan->approximate_changes > 0)
		printf("Times are approximate: the plan %s the changes of revisions %" PRId64 " to %" PRId64
			   ", which may lie just %s the given time.\n",
			   plan_reverts(plan) ? "excludes" : "includes", plan->first_approximate,
			   plan->last_approximate,
			   plan->is_undelete || plan_reverts(plan) ? "before" : "after");
	if (plan->totals[ACTION_KEEP_CHANGED] > 0 && !plan->is_undo)
		puts("Keys that have another value now are kept, unless you add --overwrite.");
	if (plan->totals[ACTION_KEEP_NEW] > 0)
		puts("Keys that the source lacks are kept, unless you add --delete-new.");
	if (plan->totals[ACTION_SKIP_LEASED] > 0)
		puts("Keys that had or have a lease are skipped: without it, a lock or registration would "
			 "never expire.\nTheir clients must write them again.");
	if (plan->transactions > 0 && will_apply && plan->saved_path != NULL)
		printf("The source values stay in %s until the recovery has succeeded.\n",
			   printable(plan->saved_path));
	if (plan->transactions == 0)
		puts("There is nothing to write.");
	else if (plan->transactions == 1)
		puts("The plan is atomic: it fits one transaction.");
	else
		printf("The plan is not atomic: it takes %" PRIu64 " transactions.\n", plan->transactions);
	if (plan->transactions > 0 && !will_apply)
		puts("This is a preview.  To write it, add --apply.");
}

static void
print_json_summary(const Plan *plan)
{
	const Field fields[] = {
		{NULL, NULL, "transactions", FIELD_NUMBER, plan->transactions},
		{NULL, NULL, "atomic", FIELD_BOOL, plan->transactions <= 1},
		{NULL, NULL, plan->is_stale_known ? "stale_keys" : NULL, FIELD_NUMBER, plan->stale_keys},
		{NULL, NULL, plan->approximate_changes > 0 ? "approximate_changes" : NULL, FIELD_NUMBER,
		 plan->approximate_changes},
		{NULL, NULL, plan->is_undelete ? "complete" : NULL, FIELD_BOOL,
		 !plan->lacks_deletes && !plan->lacks_later_deletes},
		{NULL, NULL, plan->saved_path != NULL ? "saved_source" : NULL, FIELD_TEXT,
		 .text = plan->saved_path}};

	putchar(',');
	print_json_fields(fields, lengthof(fields));
}

void
print_plan(Plan *plan, bool will_apply)
{
	Step step;

	print_clusters(plan);
	begin_list(",\"keys\":[", "\n");
	keyfile_rewind(&plan->steps);
	while (!ferror(stdout) && plan_next(plan, &step))
		if (is_json() || step.action != ACTION_UNCHANGED)
			print_key("action", action_names[step.action], step.before.key);
	begin_list("],\"segments\":[", list_has_items ? "\n" : "");
	print_segments(plan);
	fputs(is_json() ? "]" : "Total", stdout);
	print_totals(plan->totals);
	if (is_json())
		print_json_summary(plan);
	else
		print_advice(plan, will_apply);
	begin_list(will_apply ? ",\"result\":{\"failed\":[" : "}\n", "");
	/* Write nothing if the record of it is lost. */
	if (fflush(stdout) != 0 || ferror(stdout))
		leave(EXIT_IO);
	print_warnings();
	if (!will_apply && !is_json() && plan->writes > 0)
		ctl_complain("Nothing was written.  This command writes the plan:%s",
					 advise_again(plan, "--apply"));
}

void
print_failed_key(const char *reason, Bytes key)
{
	print_key("reason", reason, key);
}

void
print_outcome(const Plan *plan, const Outcome *outcome)
{
	const Field fields[] = {
		{"in conflict", NULL, "conflicts", FIELD_NUMBER, outcome->conflicts},
		{"too large", NULL, "too_large", FIELD_NUMBER, outcome->too_large},
		{"uncertain", NULL, "uncertain", FIELD_NUMBER, outcome->uncertain},
		{"remaining", NULL, "remaining", FIELD_NUMBER, outcome->remaining},
		{NULL, NULL, "done", FIELD_NUMBER, outcome->done},
		{NULL, NULL, "split", FIELD_BOOL, outcome->was_split},
		{NULL, NULL, outcome->error != NULL ? "error" : NULL, FIELD_TEXT, .text = outcome->error}};

	if (is_json())
	{
		fputs("],", stdout);
		print_json_fields(fields, lengthof(fields));
		puts("}}");
	}
	else if (plan->writes > 0)
	{
		printf("Writes: %" PRIu64 " of %" PRIu64 " done", outcome->done, plan->writes);
		for (size_t i = 0; i < lengthof(fields); i++)
			if (fields[i].column != NULL && fields[i].number > 0)
				printf(", %" PRIu64 " %s", fields[i].number, fields[i].column);
		putchar('\n');
	}
	if (outcome->was_split && plan->transactions == 1)
		ctl_complain("Warning: the recovery was not atomic, because the transaction exceeded the "
					 "server's --max-txn-ops or --max-request-bytes");
}

/*
 * usage.c
 *	  usage: tells what fills the disk, and who reads and writes most.
 *
 * src/bin/rusdctl/usage.c
 */
#include "rusd_fe.h"

#include <time.h>
#include <unistd.h>

#include "ctl.h"

/* ==== what fills the disk ==== */

/*
 * At a terminal the command first prints a table of the newest versions, which the server can count
 * quickly.  Old versions take longer.  When the server has counted them too, the complete table
 * replaces the first one.
 */

#define NS_PER_H (INT64_C(3600000) * NS_PER_MS)
/* After so many hours, the title of the column SINCE shows a date instead of a time. */
#define HOURS_SHOWN 20
/*
 * How long to wait if --command-timeout is not given.  Counting the keys of a large store takes
 * minutes.
 */
#define PATIENCE_NS NS_PER_H
/*
 * A percentage of the data file.  This program proposes to remove old versions or free pages only
 * if they take up more than this.  It proposes to disarm the alarm NOSPACE only if the file can
 * grow by more than this.  Otherwise the next large value would raise the alarm again.
 */
#define WORTH_PERCENT 10
/* A key is listed only if it takes more than 1/NO_PART of all data. */
#define NO_PART 1000
/*
 * show_meanwhile() prints a table that the final table later replaces.  That works only if the
 * screen has room for the whole table, so a table with more rows than this is not printed.
 */
#define ROWS_MEANWHILE_MAX 18

static struct
{
	int64_t depth, limit, since;
	const char *separator;
	bool is_live;
	bool writers;
} asked = {.depth = 1, .limit = 10, .since = NS_PER_H, .separator = "/"};

Flag usage_flags[] = {
	{"depth", FLAG_INT, &asked.depth, "number of key components after PREFIX to group by", "1"},
	{"limit", FLAG_INT, &asked.limit, "number of largest prefixes and keys to show", "10"},
	{"live", FLAG_BOOL, &asked.is_live, "count only current versions, which is immediate"},
	{"separator", FLAG_TEXT, &asked.separator,
	 "key component separator; empty: each byte is a component", "/"},
	{"since", FLAG_DURATION, &asked.since,
	 "also show data written in this period; 0: disabled.  With --writers: 24h by default, at most "
	 "a week",
	 "1h"},
	{"writers", FLAG_BOOL, &asked.writers,
	 "show the prefixes and clients with the most reads and writes"},
	{0}};

static int run_writers(const Rusdpb__UsageRequest *usage);

static Rusdpb__UsageRequest
make_request(const char *prefix)
{
	Rusdpb__UsageRequest request = RUSDPB__USAGE_REQUEST__INIT;
	struct timespec now;

	if (asked.depth < 0 || asked.depth > INT32_MAX)
		ctl_fail(EXIT_BAD_ARGS, "invalid --depth");
	if (asked.limit < 0 || asked.limit > INT32_MAX)
		ctl_fail(EXIT_BAD_ARGS, "invalid --limit");
	request.prefix = (ProtobufCBinaryData){strlen(prefix), (uint8_t *) (uintptr_t) prefix};
	request.separator =
		(ProtobufCBinaryData){strlen(asked.separator), (uint8_t *) (uintptr_t) asked.separator};
	request.depth = (uint32_t) asked.depth;
	request.limit = (uint32_t) asked.limit;
	if (!option_named("--since", strlen("--since"), NULL, usage_flags)->given)
		/* So a client that was busy last night is found without another flag. */
		asked.since = asked.writers ? 24 * NS_PER_H : NS_PER_H;
	if (asked.since > 0)
	{
		(void) clock_gettime(CLOCK_REALTIME, &now);
		request.since_ms = (uint64_t) Max(
			now.tv_sec * 1000 + now.tv_nsec / NS_PER_MS - asked.since / NS_PER_MS, INT64_C(1));
	}
	return request;
}

/* ---- the tables ---- */

#define COLUMNS_MAX 8

/* An answer of the server. */
typedef struct View
{
	const Rusdpb__UsageResponse *reply;
	bool is_whole;    /* the answer also counts old versions */
	bool has_budgets; /* the table shows the budgets of prefixes */
} View;

/* Has one of the prefixes a budget? */
static bool
has_budgets(const Rusdpb__UsageResponse *reply)
{
	for (size_t i = 0; i < reply->n_groups; i++)
		if (reply->groups[i]->budget_bytes != 0)
			return true;
	return false;
}

static uint64_t
usage_bytes_of(const Rusdpb__UsageSize *size)
{
	return size->live_bytes + size->old_bytes;
}

static const char *
name_of(const Rusdpb__UsageSize *size)
{
	if (*size->name != '\0' && !ctl.hex)
		return size->name;
	return size->prefix.len > 0 ? table_bytes(size->prefix) : "\"\"";
}

/* The names stand in the last column, because they may be long. */
static Table
begin_table(const View *view, const char *count, const char *name)
{
	const char **head = ctl_alloc(COLUMNS_MAX * sizeof(*head));
	size_t n = 0;

	head[n++] = "SIZE";
	head[n++] = "SHARE";
	head[n++] = count;
	if (view->is_whole)
		head[n++] = "OLD";
	if (view->is_whole && view->reply->since_ms != 0)
	{
		time_t then = (time_t) (view->reply->since_ms / 1000);
		bool is_old = time(NULL) - then > HOURS_SHOWN * 3600;
		char *text = ctl_alloc(32);
		struct tm local;

		(void) strftime(text, 32, is_old ? "SINCE %d %b" : "SINCE %H:%M",
						localtime_r(&then, &local));
		head[n++] = text;
	}
	if (view->has_budgets)
		head[n++] = "BUDGET";
	if (ctl.format == OUTPUT_TABLE)
		head[n++] = "BEGINS WITH";
	head[n++] = name;
	return table_begin(head, n);
}

static void
add_row(Table *table, const View *view, const Rusdpb__UsageSize *size, uint64_t count,
		const char *name)
{
	const char *cells[COLUMNS_MAX];
	uint64_t all = Max(usage_bytes_of(view->reply->total), 1);
	size_t n = 0;

	cells[n++] = human_bytes(usage_bytes_of(size));
	cells[n++] = ctl_printf("%" PRIu64 "%%", (usage_bytes_of(size) * 100 + all / 2) / all);
	cells[n++] = decimal(count);
	if (view->is_whole)
		cells[n++] = human_bytes(size->old_bytes);
	if (view->is_whole && view->reply->since_ms != 0)
		cells[n++] = human_bytes(size->new_bytes);
	if (view->has_budgets)
		cells[n++] = size->budget_bytes != 0 ? human_bytes(size->budget_bytes) : "";
	if (ctl.format == OUTPUT_TABLE)
		cells[n++] = table_bytes(size->prefix);
	cells[n++] = name;
	table_add(table, cells);
}

static void
take_off(uint64_t *from, uint64_t part)
{
	*from -= Min(*from, part);
}

/* What is in none of the groups; it may be too low, because keys change during the count. */
static Rusdpb__UsageSize
others(const Rusdpb__UsageResponse *r)
{
	Rusdpb__UsageSize rest = *r->total;

	rest.prefix.len = 0;
	for (size_t i = 0; i < r->n_groups; i++)
	{
		const Rusdpb__UsageSize *group = r->groups[i];

		take_off(&rest.keys, group->keys);
		take_off(&rest.live_bytes, group->live_bytes);
		take_off(&rest.old_bytes, group->old_bytes);
		take_off(&rest.new_bytes, group->new_bytes);
	}
	return rest;
}

static Table
table_of_groups(const View *view)
{
	const Rusdpb__UsageResponse *r = view->reply;
	Rusdpb__UsageSize rest = others(r);
	Table table = begin_table(view, "KEYS", "PREFIX");

	for (size_t i = 0; i < r->n_groups; i++)
		add_row(&table, view, r->groups[i], r->groups[i]->keys, name_of(r->groups[i]));
	if (usage_bytes_of(&rest) > 0)
		add_row(&table, view, &rest, rest.keys, "(others)");
	add_row(&table, view, r->total, r->total->keys, "(all)");
	return table;
}

static void
usage_print_fields(const char *what, const Rusdpb__UsageSize *size)
{
	const Field fields[] = {{NULL, what, NULL, FIELD_BYTES, .bytes = size->prefix},
							{NULL, "Name", NULL, FIELD_TEXT, .text = size->name},
							{NULL, "Keys", NULL, FIELD_NUMBER, size->keys},
							{NULL, "LiveBytes", NULL, FIELD_NUMBER, size->live_bytes},
							{NULL, "OldVersions", NULL, FIELD_NUMBER, size->old_versions},
							{NULL, "OldBytes", NULL, FIELD_NUMBER, size->old_bytes},
							{NULL, "NewVersions", NULL, FIELD_NUMBER, size->new_versions},
							{NULL, "NewBytes", NULL, FIELD_NUMBER, size->new_bytes},
							{NULL, "BudgetBytes", NULL, FIELD_NUMBER, size->budget_bytes}};

	print_fields(fields, lengthof(fields));
	putchar('\n');
}

static void
print_all_fields(const Rusdpb__UsageResponse *r)
{
	const Field fields[] = {
		{NULL, "Since", NULL, FIELD_NUMBER, r->since_ms},
		{NULL, "Groups", NULL, FIELD_NUMBER, r->group_count},
		{NULL, "GaveUp", NULL, FIELD_BOOL, r->gave_up != 0},
		{NULL, "CompactRevision", NULL, FIELD_SIGNED, (uint64_t) r->compact_revision}};

	print_header(r->header, (Field){0});
	print_fields(fields, lengthof(fields));
	usage_print_fields("All", r->total);
	for (size_t i = 0; i < r->n_groups; i++)
		usage_print_fields("Prefix", r->groups[i]);
	for (size_t i = 0; i < r->n_keys; i++)
		usage_print_fields("Key", r->keys[i]);
}

/* ---- what to do next ---- */

static bool
has_error(const Etcdserverpb__StatusResponse *status, const char *text)
{
	for (size_t i = 0; i < status->n_errors; i++)
		if (strstr(status->errors[i], text) != NULL)
			return true;
	return false;
}

/* Returns true if `bytes` are more than WORTH_PERCENT of the data file. */
static bool
is_worth(uint64_t bytes, const Etcdserverpb__StatusResponse *status)
{
	return bytes > (uint64_t) status->dbsize / 100 * WORTH_PERCENT;
}

/* Proposes one step, because each changes the numbers, or NULL if there is enough room. */
static const char *
next_step(const Etcdserverpb__StatusResponse *status, const Rusdpb__UsageResponse *usage)
{
	const char *own = ctl_printf("memberID:%" PRIu64 " alarm:NOSPACE", status->header->member_id);
	uint64_t size = (uint64_t) status->dbsize;
	uint64_t quota = (uint64_t) Max(status->dbsizequota, 0);
	uint64_t unused = size - Min((uint64_t) status->dbsizeinuse, size);
	/* Many keys that were deleted at once are not counted.  But they are in use until a compaction. */
	bool has_old = is_worth(usage->total->old_bytes, status) ||
				   (uint64_t) status->dbsizeinuse / 2 > usage_bytes_of(usage->total);
	bool is_refused = has_error(status, "alarm:NOSPACE");
	bool is_disk_full = has_error(status, "its disk is full");
	/* It compares with its quota what is in use, and takes the alarm back by itself. */
	bool comes_back = has_error(status, "full: ");

	if (!is_refused && !is_disk_full && (quota == 0 || size < quota / 4 * 3))
		return NULL;
	/* If it is already compacted at its newest revision, another compaction removes nothing. */
	if (has_old && usage->compact_revision < status->header->revision)
		return ctl_printf("%s compaction --physical %" PRId64 " removes old versions", ctl.name,
						  status->header->revision);
	if (is_worth(unused, status) && !comes_back)
		return ctl_printf("%s defrag --cluster releases %s", ctl.name, human_bytes(unused));
	if (is_disk_full)
		return "the disk of the data directory is full: free some space";
	if (is_refused && !has_error(status, own))
		return "another member is full: find it with \"endpoint status --cluster\" and query it";
	if (is_refused && !comes_back && size < quota && is_worth(quota - size, status))
		return ctl_printf("%s alarm disarm lets clients write again", ctl.name);
	return "delete keys, or start the members with a larger --quota-backend-bytes";
}

static void
print_state(const Etcdserverpb__StatusResponse *status)
{
	printf("Data file %s, in use %s", human_bytes((uint64_t) status->dbsize),
		   human_bytes((uint64_t) status->dbsizeinuse));
	if (status->dbsizequota > 0)
		printf(", quota %s", human_bytes((uint64_t) status->dbsizequota));
	if (has_error(status, "full: what exists goes on"))
		puts(".  New keys are refused until space is freed.\n");
	else
		puts(has_error(status, "alarm:NOSPACE") ? ".  Writes are refused: NOSPACE.\n" : ".\n");
}

/* ---- the command ---- */

/*
 * On a terminal, prints the state of the server and a table without old versions.  Returns the
 * number of lines of this table, or 0 if nothing was printed.  count_all() later moves the cursor
 * up by that number, so no row may wrap.  Escape codes turn wrapping off.
 */
static size_t
show_meanwhile(const Rusdpb__UsageRequest *request, const Etcdserverpb__StatusResponse *status)
{
	const char *terminal = getenv("TERM");
	const char *why;
	int code;
	View view = {.is_whole = false};
	Table table;

	if (ctl.format != OUTPUT_SIMPLE || !isatty(STDOUT_FILENO) || terminal == NULL ||
		strcmp(terminal, "dumb") == 0)
		return 0;
	/* An error is ignored here.  The call that counts everything will report it. */
	view.reply = ctl_attempt(&usage_method, &request->base, &code, &why);
	if (view.reply == NULL || view.reply->gave_up)
		return 0;
	view.has_budgets = has_budgets(view.reply);
	table = table_of_groups(&view);
	if (table.rows > ROWS_MEANWHILE_MAX)
		return 0;
	print_state(status);
	printf("\033[?7l");
	print_columns(&table);
	puts("counting old versions ...\033[?7h");
	fflush(stdout);
	return table.rows + 2;
}

/*
 * Counts all keys.  On a terminal, show_meanwhile() may already have shown the state of the server,
 * and a table without old versions.  In that case this function returns true, so that the caller
 * does not print the state again.
 */
static bool
count_all(View *view, Rusdpb__UsageRequest *request, const Etcdserverpb__StatusResponse *status)
{
	size_t lines = show_meanwhile(request, status);

	if (!is_given("command-timeout"))
		ctl.command_timeout = PATIENCE_NS;
	request->live_only = false;
	*view = (View){.reply = ctl_call(&usage_method, &request->base), .is_whole = true};
	if (lines > 0)
		printf("\033[%zuA\033[J", lines);
	return lines > 0;
}

int
run_usage(int argc, char **argv)
{
	Etcdserverpb__StatusRequest status_request = ETCDSERVERPB__STATUS_REQUEST__INIT;
	Rusdpb__UsageRequest request = make_request(argc > 0 ? argv[0] : "");
	const Etcdserverpb__StatusResponse *status;
	const char *next = NULL;
	View view = {.is_whole = false};
	bool has_state = false;
	const Rusdpb__UsageResponse *r;
	Table table;

	if (argc > 1)
		ctl_fail(EXIT_BAD_ARGS, "usage takes at most one prefix");
	if (asked.writers)
		return run_writers(&request);
	status = ctl_call(&status_method, &status_request.base);
	request.live_only = true;
	if (asked.is_live)
		view.reply = ctl_call(&usage_method, &request.base);
	else
		has_state = count_all(&view, &request, status);
	if (ctl.format == OUTPUT_SIMPLE && !has_state)
		print_state(status);
	r = view.reply;
	if (print_encoded(&r->base))
		return 0;
	if (ctl.format == OUTPUT_FIELDS)
	{
		print_all_fields(r);
		return 0;
	}
	view.has_budgets = has_budgets(view.reply);
	table = table_of_groups(&view);
	print_for_people(&table);
	if (r->gave_up)
		puts("\nToo many prefixes for an immediate count: run this command without --live.");
	view.has_budgets = false;
	table = begin_table(&view, "VERSIONS", "LARGEST KEYS");
	for (size_t i = 0;
		 i < r->n_keys && usage_bytes_of(r->keys[i]) > usage_bytes_of(r->total) / NO_PART; i++)
		add_row(&table, &view, r->keys[i], r->keys[i]->keys + r->keys[i]->old_versions,
				name_of(r->keys[i]));
	if (table.rows > 0)
	{
		putchar('\n');
		print_for_people(&table);
	}
	if (request.prefix.len == 0 && view.is_whole && ctl.format == OUTPUT_SIMPLE)
	{
		/*
		 * Counting may have taken minutes, so the program asks for the status again.  If another
		 * member answers, the status is about another data file, and cannot be used.
		 */
		status = ctl_call(&status_method, &status_request.base);
		if (status->header->member_id == view.reply->header->member_id)
			next = next_step(status, view.reply);
	}
	if (next != NULL)
		printf("\nNext: %s\n", next);
	return 0;
}

/* ==== usage --writers ==== */

/*
 * Each member counts the clients that are connected to it.  So the command adds up the answers of
 * all members.
 */

#define MS_PER_S 1000
/*
 * If there are several members, the program asks each one for this many names.  Short lists would
 * not be enough, because the name with the most traffic in the whole cluster need not be the first
 * on any member.
 */
#define ASKED_OF_EACH 1000

typedef const Rusdpb__TrafficSize Size;

/* ---- adding up the answers ---- */

static void
usage_add_size(Rusdpb__TrafficSize *to, Size *size)
{
	to->writes += size->writes;
	to->written_bytes += size->written_bytes;
	to->reads += size->reads;
	to->read_bytes += size->read_bytes;
	to->cost += size->cost;
}

static void
add_to_list(List *list, Rusdpb__TrafficSize *size)
{
	for (size_t i = 0; i < list->count; i++)
	{
		Size *other = list->items[i];

		if (other->prefix.len != size->prefix.len || strcmp(other->name, size->name) != 0 ||
			(size->prefix.len > 0 &&
			 memcmp(other->prefix.data, size->prefix.data, size->prefix.len) != 0))
			continue;
		usage_add_size(list->items[i], size);
		return;
	}
	append(list, size);
}

static int
compare_sizes(const void *a, const void *b)
{
	uint64_t of_a = (*(Size *const *) a)->cost, of_b = (*(Size *const *) b)->cost;

	return (of_a < of_b) - (of_a > of_b);
}

/* ---- the tables ---- */

static void
writers_add_row(Table *table, Size *size, Size *total, const char *name)
{
	uint64_t all = Max(total->written_bytes, 1);
	const char *const cells[] = {
		human_bytes(size->written_bytes),
		ctl_printf("%" PRIu64 "%%", (size->written_bytes * 100 + all / 2) / all),
		decimal(size->writes),
		human_bytes(size->read_bytes),
		decimal(size->reads),
		name};

	table_add(table, cells);
}

const char *
traffic_name(const Rusdpb__TrafficSize *size)
{
	/* With --hex a prefix is written as its bytes.  Clients have only a name. */
	if (*size->name != '\0' && (!ctl.hex || size->prefix.len == 0))
		return table_bytes(
			(ProtobufCBinaryData){strlen(size->name), (uint8_t *) (uintptr_t) size->name});
	return size->prefix.len > 0 ? table_bytes(size->prefix) : "\"\"";
}

static void
usage_print_sizes(const List *sizes, Size *total, size_t limit, const char *title)
{
	const char *const head[] = {"WRITTEN", "SHARE", "WRITES", "READ", "READS", title};
	Table table = table_begin(head, lengthof(head));
	Rusdpb__TrafficSize others = *total;

	for (size_t i = 0; i < Min(sizes->count, limit); i++)
	{
		Size *size = sizes->items[i];

		writers_add_row(&table, size, total, traffic_name(size));
		take_off(&others.writes, size->writes);
		take_off(&others.written_bytes, size->written_bytes);
		take_off(&others.reads, size->reads);
		take_off(&others.read_bytes, size->read_bytes);
	}
	if (others.writes + others.reads > 0)
		writers_add_row(&table, &others, total, "(others)");
	writers_add_row(&table, total, total, "(all)");
	print_for_people(&table);
}

static void
writers_print_fields(const char *what, const List *sizes)
{
	for (size_t i = 0; i < sizes->count; i++)
	{
		Size *size = sizes->items[i];

		print_fields(
			(const Field[]){{NULL, what, NULL, FIELD_BYTES, .bytes = size->prefix},
							{NULL, "Name", NULL, FIELD_TEXT, .text = size->name},
							{NULL, "Writes", NULL, FIELD_NUMBER, size->writes},
							{NULL, "WrittenBytes", NULL, FIELD_NUMBER, size->written_bytes},
							{NULL, "Reads", NULL, FIELD_NUMBER, size->reads},
							{NULL, "ReadBytes", NULL, FIELD_NUMBER, size->read_bytes}},
			6);
		putchar('\n');
	}
}

/* ---- the command ---- */

const char *
time_text(uint64_t ms)
{
	time_t then = (time_t) (ms / MS_PER_S);
	char text[32];
	struct tm local;

	(void) strftime(text, sizeof(text), "%d %b %H:%M", localtime_r(&then, &local));
	return ctl_printf("%s", text);
}

const Rusdpb__TrafficResponse *
add_traffic(const Answers *answers, Rusdpb__TrafficSize *total, List *groups, List *clients)
{
	const Rusdpb__TrafficResponse *first = NULL;

	for (size_t i = 0; i < answers->count; i++)
	{
		const Rusdpb__TrafficResponse *reply = (const void *) answers->replies[i];

		if (reply == NULL)
			continue;
		first = first == NULL ? reply : first;
		usage_add_size(total, reply->total);
		for (size_t k = 0; k < reply->n_groups; k++)
			add_to_list(groups, reply->groups[k]);
		for (size_t k = 0; k < reply->n_clients; k++)
			add_to_list(clients, reply->clients[k]);
	}
	if (groups->count > 0)
		qsort(groups->items, groups->count, sizeof(void *), compare_sizes);
	if (clients->count > 0)
		qsort(clients->items, clients->count, sizeof(void *), compare_sizes);
	return first;
}

Answers
ask_for_traffic(const Rusdpb__UsageRequest *usage)
{
	Rusdpb__TrafficRequest request = RUSDPB__TRAFFIC_REQUEST__INIT;
	size_t count;
	MemberLink *members = all_members(&count);
	Answers answers;

	request.prefix = usage->prefix;
	request.separator = usage->separator;
	request.depth = usage->depth;
	request.limit = count > 1 ? ASKED_OF_EACH : usage->limit;
	request.since_ms = usage->since_ms;
	answers = ask_members(members, count, &traffic_method, &request.base);
	close_members(members, count);
	complain_of_members(&answers);
	return answers;
}

/* Uses only the prefix, separator, depth, limit and time of `usage`.  Returns the exit status. */
static int
run_writers(const Rusdpb__UsageRequest *usage)
{
	Rusdpb__TrafficSize total = RUSDPB__TRAFFIC_SIZE__INIT;
	Answers answers = ask_for_traffic(usage);
	int status = answers.failed ? EXIT_ERROR : 0;
	List groups = {0}, clients = {0};
	const Rusdpb__TrafficResponse *first;

	if (print_answers_encoded(&answers, "Traffic"))
		return status;
	first = add_traffic(&answers, &total, &groups, &clients);
	if (first == NULL)
		return status;
	if (ctl.format == OUTPUT_FIELDS)
	{
		writers_print_fields("Prefix", &groups);
		writers_print_fields("Client", &clients);
		return status;
	}
	if (usage->prefix.len > 0 && total.reads + total.writes == 0)
	{
		puts("No statistics for this prefix.  Keys are grouped by their first two components,\n"
			 "such as a/b/, or by Kubernetes namespace: try a shorter prefix.");
		return status;
	}
	if (ctl.format == OUTPUT_SIMPLE)
		printf("Since %s:\n\n", time_text(first->since_ms));
	usage_print_sizes(&groups, &total, usage->limit, "PREFIX");
	putchar('\n');
	usage_print_sizes(&clients, &total, usage->limit, "CLIENT");
	return status;
}

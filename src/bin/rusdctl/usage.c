/*
 * usage.c
 *	  usage: shows disk usage by prefix, and the cost of clients and prefixes.
 *
 * src/bin/rusdctl/usage.c
 */
#include "rusd_fe.h"

#include <time.h>
#include <unistd.h>

#include "ctl.h"

/* ==== disk usage ==== */

/*
 * On a terminal, the command first previews the current versions, which the server counts quickly.
 * The full table replaces the preview once old versions have been counted too.
 */

/* Beyond this age, the SINCE column title shows a date instead of a time. */
#define TIME_OF_DAY_HOURS_MAX 20
/*
 * Compaction or defragmentation is suggested only if it would free more than this percentage of the
 * data file.  Disarming NOSPACE is suggested only if the file can grow by as much, or the next
 * large value would raise the alarm again.
 */
#define SIGNIFICANT_PERCENT 10
/* A key is listed only if it takes more than 1/LARGE_KEY_DIVISOR of all data. */
#define LARGE_KEY_DIVISOR 1000
/* The preview can be overwritten only if it fits on the screen, so a longer one is not printed. */
#define PREVIEW_ROWS_MAX 18
#define SORT_KEYS "written, writes, read, reads, examined, watched, events or time"

static struct
{
	int64_t depth, limit, since;
	const char *separator, *sort;
	bool is_live;
	bool writers;
} options = {.depth = 1, .limit = 10, .since = NS_PER_HOUR, .separator = "/"};

Flag usage_flags[] = {
	{"depth", FLAG_INT, &options.depth, "number of key components after PREFIX to group by", "1"},
	{"limit", FLAG_INT, &options.limit, "number of largest prefixes and keys to show", "10"},
	{"live", FLAG_BOOL, &options.is_live, "count only current versions, which is immediate"},
	{"separator", FLAG_TEXT, &options.separator,
	 "key component separator; empty: each byte is a component", "/"},
	{"since", FLAG_SINCE, &options.since,
	 "also show data written since this time, such as 20m or 09:12; 0: disabled.  With --writers: "
	 "24h by default, at most a week",
	 "1h"},
	{"sort", FLAG_TEXT, &options.sort, "like --writers, but sort by " SORT_KEYS},
	{"writers", FLAG_BOOL, &options.writers,
	 "show the prefixes and clients with the most writes, reads and watch events"},
	{0}};

static int run_writers(const Rusdpb__UsageRequest *usage);

static Rusdpb__UsageRequest
make_request(const char *prefix)
{
	Rusdpb__UsageRequest request = RUSDPB__USAGE_REQUEST__INIT;
	struct timespec now;

	options.writers |= options.sort != NULL;
	if (options.depth < 0 || options.depth > INT32_MAX)
		ctl_fail(EXIT_BAD_ARGS, "invalid --depth");
	if (options.limit < 0 || options.limit > INT32_MAX)
		ctl_fail(EXIT_BAD_ARGS, "invalid --limit");
	request.prefix = (ProtobufCBinaryData){strlen(prefix), (uint8_t *) (uintptr_t) prefix};
	request.separator =
		(ProtobufCBinaryData){strlen(options.separator), (uint8_t *) (uintptr_t) options.separator};
	request.depth = (uint32_t) options.depth;
	request.limit = (uint32_t) options.limit;
	if (!option_named("--since", strlen("--since"), NULL, usage_flags)->given)
		/* So a client that was busy last night is found without another flag. */
		options.since = options.writers ? 24 * NS_PER_HOUR : NS_PER_HOUR;
	if (options.since != 0)
	{
		/* As for history, -5m means 5m. */
		int64_t ago_ms = llabs(options.since / NS_PER_MS);

		(void) clock_gettime(CLOCK_REALTIME, &now);
		request.since_ms = (uint64_t) Max(now.tv_sec * 1000 + now.tv_nsec / NS_PER_MS - ago_ms, 1);
	}
	return request;
}

/* ---- the tables ---- */

#define COLUMNS_MAX 8

/* A response, and the columns to show for it. */
typedef struct View
{
	const Rusdpb__UsageResponse *reply;
	bool has_old_versions; /* old versions were counted */
	bool has_budgets;      /* the table shows the budgets of prefixes */
} View;

/* Does any prefix have a budget? */
static bool
has_budgets(const Rusdpb__UsageResponse *reply)
{
	for (size_t i = 0; i < reply->n_groups; i++)
		if (reply->groups[i]->budget_bytes != 0)
			return true;
	return false;
}

static uint64_t
total_bytes(const Rusdpb__UsageSize *size)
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

/* Names go in the last column, because they may be long. */
static Table
begin_table(const View *view, const char *count, const char *name)
{
	const char **head = ctl_alloc(COLUMNS_MAX * sizeof(*head));
	size_t n = 0;

	head[n++] = "SIZE";
	head[n++] = "SHARE";
	head[n++] = count;
	if (view->has_old_versions)
		head[n++] = "OLD";
	if (view->has_old_versions && view->reply->since_ms != 0)
	{
		time_t then = (time_t) (view->reply->since_ms / 1000);
		bool is_old = time(NULL) - then > TIME_OF_DAY_HOURS_MAX * 3600;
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
	uint64_t all = Max(total_bytes(view->reply->total), 1);
	size_t n = 0;

	cells[n++] = human_bytes(total_bytes(size));
	cells[n++] = ctl_printf("%" PRIu64 "%%", (total_bytes(size) * 100 + all / 2) / all);
	cells[n++] = decimal(count);
	if (view->has_old_versions)
		cells[n++] = human_bytes(size->old_bytes);
	if (view->has_old_versions && view->reply->since_ms != 0)
		cells[n++] = human_bytes(size->new_bytes);
	if (view->has_budgets)
		cells[n++] = size->budget_bytes != 0 ? human_bytes(size->budget_bytes) : "";
	if (ctl.format == OUTPUT_TABLE)
		cells[n++] = table_bytes(size->prefix);
	cells[n++] = name;
	table_add(table, cells);
}

static void
subtract_saturating(uint64_t *from, uint64_t part)
{
	*from -= Min(*from, part);
}

/* The remainder outside the listed groups.  May be too low, as keys change during the count. */
static Rusdpb__UsageSize
unlisted_size(const Rusdpb__UsageResponse *r)
{
	Rusdpb__UsageSize rest = *r->total;

	rest.prefix.len = 0;
	for (size_t i = 0; i < r->n_groups; i++)
	{
		const Rusdpb__UsageSize *group = r->groups[i];

		subtract_saturating(&rest.keys, group->keys);
		subtract_saturating(&rest.live_bytes, group->live_bytes);
		subtract_saturating(&rest.old_bytes, group->old_bytes);
		subtract_saturating(&rest.new_bytes, group->new_bytes);
	}
	return rest;
}

static Table
table_of_groups(const View *view)
{
	const Rusdpb__UsageResponse *r = view->reply;
	Rusdpb__UsageSize rest = unlisted_size(r);
	Table table = begin_table(view, "KEYS", "PREFIX");

	for (size_t i = 0; i < r->n_groups; i++)
		add_row(&table, view, r->groups[i], r->groups[i]->keys, name_of(r->groups[i]));
	if (total_bytes(&rest) > 0)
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

/* Returns true if `bytes` are more than SIGNIFICANT_PERCENT of the data file. */
static bool
is_significant(uint64_t bytes, const Etcdserverpb__StatusResponse *status)
{
	return bytes > (uint64_t) status->dbsize / 100 * SIGNIFICANT_PERCENT;
}

/* Suggests only one action, because each changes the numbers.  NULL if there is enough space. */
static const char *
suggest_action(const Etcdserverpb__StatusResponse *status, const Rusdpb__UsageResponse *usage)
{
	MemberErrors errors = member_errors(status);
	uint64_t size = (uint64_t) status->dbsize;
	uint64_t quota = (uint64_t) Max(status->dbsizequota, 0);
	uint64_t unused = size - Min((uint64_t) status->dbsizeinuse, size);
	/* Keys removed by a large range delete are not counted, but use space until a compaction. */
	bool has_old = is_significant(usage->total->old_bytes, status) ||
				   (uint64_t) status->dbsizeinuse / 2 > total_bytes(usage->total);

	if (!errors.has_nospace && !errors.is_disk_full && (quota == 0 || size < quota / 4 * 3))
		return NULL;
	/* If it is already compacted at its newest revision, another compaction removes nothing. */
	if (has_old && usage->compact_revision < status->header->revision)
		return ctl_printf("%s compaction --physical %" PRId64 " removes old versions", ctl.name,
						  status->header->revision);
	if (is_significant(unused, status) && !errors.is_full)
		return ctl_printf("%s defrag --cluster releases %s", ctl.name, human_bytes(unused));
	if (errors.is_disk_full)
		return "the disk of the data directory is full: free some space";
	if (errors.has_nospace && !errors.has_own_nospace)
		return "another member is full: find it with \"endpoint status --cluster\" and query it";
	if (errors.has_nospace && !errors.is_full && size < quota &&
		is_significant(quota - size, status))
		return ctl_printf("%s alarm disarm lets clients write again", ctl.name);
	return "delete keys, or start the members with a larger --quota-backend-bytes";
}

static void
print_state(const Etcdserverpb__StatusResponse *status)
{
	MemberErrors errors = member_errors(status);

	printf("Data file %s, in use %s", human_bytes((uint64_t) status->dbsize),
		   human_bytes((uint64_t) status->dbsizeinuse));
	if (status->dbsizequota > 0)
		printf(", quota %s", human_bytes((uint64_t) status->dbsizequota));
	if (errors.is_degraded)
		puts(".  New keys are refused until space is freed.\n");
	else
		puts(errors.has_nospace ? ".  Writes are refused: NOSPACE.\n" : ".\n");
}

/* ---- the command ---- */

/*
 * On a terminal, prints the server's state and a table without old versions.  Returns the table's
 * line count, or 0 if nothing was printed.  count_all() moves the cursor up by that count, so line
 * wrapping is turned off.
 */
static size_t
print_preview(const Rusdpb__UsageRequest *request, const Etcdserverpb__StatusResponse *status)
{
	const char *terminal = getenv("TERM");
	View view = {.has_old_versions = false};
	Table table;

	if (ctl.format != OUTPUT_SIMPLE || !isatty(STDOUT_FILENO) || terminal == NULL ||
		strcmp(terminal, "dumb") == 0)
		return 0;
	/* An error is ignored here.  The call that counts everything will report it. */
	view.reply = ctl_attempt(&usage_method, &request->base, &(CtlError){0});
	if (view.reply == NULL || view.reply->gave_up)
		return 0;
	view.has_budgets = has_budgets(view.reply);
	table = table_of_groups(&view);
	if (table.rows > PREVIEW_ROWS_MAX)
		return 0;
	print_state(status);
	printf("\033[?7l");
	print_columns(&table);
	puts("counting old versions ...\033[?7h");
	fflush(stdout);
	return table.rows + 2;
}

/* Counts all versions.  Returns true if print_preview() has already printed the server's state. */
static bool
count_all(View *view, Rusdpb__UsageRequest *request, const Etcdserverpb__StatusResponse *status)
{
	size_t lines = print_preview(request, status);

	request->live_only = false;
	*view = (View){.reply = ctl_call(&usage_method, &request->base), .has_old_versions = true};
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
	View view = {.has_old_versions = false};
	bool has_state = false;
	const Rusdpb__UsageResponse *r;
	Table table;

	if (argc > 1)
		ctl_fail(EXIT_BAD_ARGS, "usage takes at most one prefix");
	if (options.writers)
		return run_writers(&request);
	status = ctl_call(&status_method, &status_request.base);
	request.live_only = true;
	if (options.is_live)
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
		 i < r->n_keys && total_bytes(r->keys[i]) > total_bytes(r->total) / LARGE_KEY_DIVISOR; i++)
		add_row(&table, &view, r->keys[i], r->keys[i]->keys + r->keys[i]->old_versions,
				name_of(r->keys[i]));
	if (table.rows > 0)
	{
		putchar('\n');
		print_for_people(&table);
	}
	if (request.prefix.len == 0 && view.has_old_versions && ctl.format == OUTPUT_SIMPLE)
	{
		/*
		 * Counting may have taken minutes, so fetch the status again.  If another member responds,
		 * it describes another data file and cannot be used.
		 */
		status = ctl_call(&status_method, &status_request.base);
		if (status->header->member_id == view.reply->header->member_id)
			next = suggest_action(status, view.reply);
	}
	if (next != NULL)
		printf("\nNext: %s\n", next);
	return 0;
}

/* ==== usage --writers ==== */

/* Each member counts only its own clients, so the command sums the responses of all members. */

/*
 * Rows to request from each of several members.  Short lists would not do: the busiest name in the
 * cluster need not be the busiest on any member.
 */
#define ROWS_PER_MEMBER 1000

typedef const Rusdpb__TrafficSize Size;

typedef struct Measure
{
	const char *key; /* for --sort */
	const char *title;
	const char *field;
	size_t offset; /* of the uint64_t in Rusdpb__TrafficSize */
	const char *(*format)(uint64_t value);
} Measure;

#define SIZE_FIELD(name) offsetof(Rusdpb__TrafficSize, name)

static const Measure measures[] = {
	{"written", "WRITTEN", "WrittenBytes", SIZE_FIELD(written_bytes), human_bytes},
	{"writes", "WRITES", "Writes", SIZE_FIELD(writes), decimal},
	{"read", "READ", "ReadBytes", SIZE_FIELD(read_bytes), human_bytes},
	{"reads", "READS", "Reads", SIZE_FIELD(reads), decimal},
	{"examined", "EXAMINED", "ExaminedBytes", SIZE_FIELD(examined_bytes), human_bytes},
	{"watched", "WATCHED", "EventBytes", SIZE_FIELD(event_bytes), human_bytes},
	{"events", "EVENTS", "Events", SIZE_FIELD(events), decimal},
	{"time", "TIME", "TimeNs", SIZE_FIELD(time_ns), rounded_duration}};

static size_t sort_offset = SIZE_FIELD(cost);

static uint64_t *
size_field(Size *size, size_t offset)
{
	return (uint64_t *) ((uintptr_t) size + offset);
}

/* ---- merging the responses ---- */

static void
usage_add_size(Rusdpb__TrafficSize *to, Size *size)
{
	for (size_t i = 0; i < lengthof(measures); i++)
		*size_field(to, measures[i].offset) += *size_field(size, measures[i].offset);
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
	uint64_t cost_a = *size_field(*(Size *const *) a, sort_offset);
	uint64_t cost_b = *size_field(*(Size *const *) b, sort_offset);

	return (cost_a < cost_b) - (cost_a > cost_b);
}

static void
sort_sizes(void *sizes, size_t count)
{
	if (count > 0)
		qsort(sizes, count, sizeof(Size *), compare_sizes);
}

/* ---- the tables ---- */

/* The measures, SHARE after the first, and the name. */
#define WRITERS_COLUMNS (lengthof(measures) + 2)

const char *
rounded_duration(uint64_t ns)
{
	uint64_t unit = 1;

	while (ns / unit >= 1000 && unit < NS_PER_S)
		unit *= 10;
	return go_duration((int64_t) ((ns + unit / 2) / unit * unit));
}

static void
writers_add_row(Table *table, Size *size, Size *total, const char *name)
{
	uint64_t all = Max(total->written_bytes, 1);
	const char *cells[WRITERS_COLUMNS];

	for (size_t i = 0; i < lengthof(measures); i++)
		cells[i + (i > 0)] = measures[i].format(*size_field(size, measures[i].offset));
	cells[1] = ctl_printf("%" PRIu64 "%%", (size->written_bytes * 100 + all / 2) / all);
	cells[WRITERS_COLUMNS - 1] = name;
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
	const char *head[WRITERS_COLUMNS] = {[1] = "SHARE", [WRITERS_COLUMNS - 1] = title};
	Rusdpb__TrafficSize rest = *total;
	Table table;

	for (size_t i = 0; i < lengthof(measures); i++)
		head[i + (i > 0)] = measures[i].title;
	table = table_begin(head, lengthof(head));
	for (size_t i = 0; i < Min(sizes->count, limit); i++)
	{
		Size *size = sizes->items[i];

		writers_add_row(&table, size, total, traffic_name(size));
		for (size_t k = 0; k < lengthof(measures); k++)
			subtract_saturating(size_field(&rest, measures[k].offset),
								*size_field(size, measures[k].offset));
	}
	if (rest.writes + rest.reads + rest.events + rest.time_ns > 0)
		writers_add_row(&table, &rest, total, "(others)");
	writers_add_row(&table, total, total, "(all)");
	print_for_people(&table);
}

static void
writers_print_fields(const char *what, const List *sizes)
{
	for (size_t i = 0; i < sizes->count; i++)
	{
		Size *size = sizes->items[i];

		print_fields((const Field[]){{NULL, what, NULL, FIELD_BYTES, .bytes = size->prefix},
									 {NULL, "Name", NULL, FIELD_TEXT, .text = size->name}},
					 2);
		for (size_t k = 0; k < lengthof(measures); k++)
			print_fields(&(Field){NULL, measures[k].field, NULL, FIELD_NUMBER,
								  *size_field(size, measures[k].offset)},
						 1);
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

TrafficSums
add_traffic(const Answers *responses)
{
	TrafficSums sums = {.total = RUSDPB__TRAFFIC_SIZE__INIT, .since_ms = UINT64_MAX};

	for (size_t i = 0; i < responses->count; i++)
	{
		const Rusdpb__TrafficResponse *reply = (const void *) responses->replies[i];

		if (reply == NULL)
			continue;
		sums.since_ms = Min(sums.since_ms, reply->since_ms);
		usage_add_size(&sums.total, reply->total);
		for (size_t k = 0; k < reply->n_groups; k++)
			add_to_list(&sums.groups, reply->groups[k]);
		for (size_t k = 0; k < reply->n_clients; k++)
			add_to_list(&sums.clients, reply->clients[k]);
	}
	sort_sizes(sums.groups.items, sums.groups.count);
	sort_sizes(sums.clients.items, sums.clients.count);
	return sums;
}

Answers
fetch_traffic(const Rusdpb__UsageRequest *usage)
{
	Rusdpb__TrafficRequest request = RUSDPB__TRAFFIC_REQUEST__INIT;
	size_t count;
	MemberLink *members = all_members(&count);
	Answers responses;

	request.prefix = usage->prefix;
	request.separator = usage->separator;
	request.depth = usage->depth;
	request.limit = count > 1 || options.sort != NULL ? ROWS_PER_MEMBER : usage->limit;
	request.since_ms = usage->since_ms;
	responses = ask_members(members, count, &traffic_method, &request.base);
	close_members(members, count);
	complain_of_members(&responses);
	return responses;
}

static size_t
sort_key_offset(const char *key)
{
	for (size_t i = 0; i < lengthof(measures); i++)
		if (strcmp(key, measures[i].key) == 0)
			return measures[i].offset;
	ctl_fail(EXIT_BAD_ARGS, "invalid --sort: expected " SORT_KEYS);
}

/* Members sort only by cost.  JSON and protobuf show their responses, and not the sum. */
static void
sort_responses(const Answers *responses, size_t limit)
{
	for (size_t i = 0; i < responses->count; i++)
	{
		Rusdpb__TrafficResponse *reply = (void *) (uintptr_t) responses->replies[i];

		if (reply == NULL)
			continue;
		sort_sizes(reply->groups, reply->n_groups);
		sort_sizes(reply->clients, reply->n_clients);
		reply->n_groups = Min(reply->n_groups, limit);
		reply->n_clients = Min(reply->n_clients, limit);
	}
}

/* Uses only the prefix, separator, depth, limit and time of `usage`.  Returns the exit status. */
static int
run_writers(const Rusdpb__UsageRequest *usage)
{
	Answers responses;
	TrafficSums sums;
	int status;

	if (options.sort != NULL)
		sort_offset = sort_key_offset(options.sort);
	responses = fetch_traffic(usage);
	status = responses.failed ? EXIT_ERROR : 0;
	sort_responses(&responses, responses.count > 1 ? ROWS_PER_MEMBER : usage->limit);
	if (print_answers_encoded(&responses, "Traffic"))
		return status;
	sums = add_traffic(&responses);
	if (sums.since_ms == UINT64_MAX)
		return status;
	if (ctl.format == OUTPUT_FIELDS)
	{
		print_fields(&(Field){NULL, "Since", NULL, FIELD_NUMBER, sums.since_ms}, 1);
		writers_print_fields("Prefix", &sums.groups);
		writers_print_fields("Client", &sums.clients);
		return status;
	}
	printf("From %s to %s:\n\n", time_text(sums.since_ms),
		   time_text((uint64_t) time(NULL) * MS_PER_S));
	if (usage->prefix.len > 0 && sums.groups.count == 0 && sums.total.cost == 0)
	{
		puts("No statistics for this prefix.  Keys are grouped by their first two components,\n"
			 "such as a/b/, or by Kubernetes namespace: try a shorter prefix.");
		return status;
	}
	usage_print_sizes(&sums.groups, &sums.total, usage->limit, "PREFIX");
	putchar('\n');
	usage_print_sizes(&sums.clients, &sums.total, usage->limit, "CLIENT");
	return status;
}

/*
 * activity.c
 *	  The commands activity, cancel and terminate: list and end connections and requests.
 *
 * src/bin/rusdctl/activity.c
 */
#include "rusd_fe.h"

#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "admin.pb-c.h"
#include "advise.h"
#include "ctl.h"

/* Totals, until compute_rates() converts them to rates per second. */
typedef struct Counters
{
	uint64_t requests;
	uint64_t received; /* bytes */
	uint64_t sent;
	uint64_t held; /* ms */
} Counters;

typedef struct Line
{
	const char *member;
	const Rusdpb__ActivityConnection *connection;
	const Rusdpb__ActivityCall *call; /* NULL if no call is in progress */
	Counters counters;
	uint64_t watches, leases;
	size_t folded; /* further connections whose numbers it includes */
} Line;

typedef struct Lines
{
	Line *items;
	size_t count;
} Lines;

/* ==== rates ==== */

/* Connection IDs (rpc/connection.h) are shorter than this. */
#define ID_BYTES 64

typedef struct Sample
{
	char id[ID_BYTES];
	Counters counters;
} Sample;

/* The previous sample of each connection, sorted by ID.  ctl_release() does not free these. */
static Sample *samples;
static size_t sample_count;
static int64_t sampled_at;

static int
compare_ids(const void *a, const void *b)
{
	return strcmp(((const Sample *) a)->id, ((const Sample *) b)->id);
}

static uint64_t
rate(uint64_t now, uint64_t before, double seconds)
{
	return now > before ? (uint64_t) ((double) (now - before) / seconds + 0.5) : 0;
}

/* Replaces totals with rates per second since the previous call.  The first call yields 0. */
static void
compute_rates(Lines *lines)
{
	int64_t now = client_now();
	double seconds = (double) (now - sampled_at) / NS_PER_S;
	Sample *next = calloc(lines->count + 1, sizeof(*next));

	if (next == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	for (size_t i = 0; i < lines->count; i++)
	{
		Line *line = &lines->items[i];
		Counters before = {0};
		const Sample *found;

		(void) snprintf(next[i].id, sizeof(next[i].id), "%s", line->connection->id);
		next[i].counters = line->counters;
		found = sample_count > 0
					? bsearch(&next[i], samples, sample_count, sizeof(*samples), compare_ids)
					: NULL;
		/*
		 * A connection opened since the previous sample started at 0.  If an older one was missing
		 * from that sample, its rate is unknown and shown as 0.
		 */
		if (found != NULL)
			before = found->counters;
		else if (sampled_at == 0 || (double) line->connection->age_ms / 1000 > seconds)
			before = line->counters;
		line->counters = (Counters){rate(line->counters.requests, before.requests, seconds),
									rate(line->counters.received, before.received, seconds),
									rate(line->counters.sent, before.sent, seconds),
									rate(line->counters.held, before.held, seconds)};
	}
	qsort(next, lines->count, sizeof(*next), compare_ids);
	free(samples);
	samples = next;
	sample_count = lines->count;
	sampled_at = now;
}

/* ==== activity ==== */

#define REFRESH_MS 1000

static struct
{
	const char *sort;
	bool per_request;
	bool follow;
	bool all;
} options = {.sort = "age"};

Flag activity_flags[] = {
	{"all", FLAG_BOOL, &options.all, "show each connection that has only idle watches"},
	{"follow", FLAG_BOOL, &options.follow,
	 "refresh every second, showing requests and bytes per second"},
	{"requests", FLAG_BOOL, &options.per_request,
	 "show one line per request instead of per connection"},
	{"sort", FLAG_TEXT, &options.sort,
	 "sort by age (longest-running request), requests, received, sent, held, "
	 "watches, leases or client",
	 "age"},
	{0}};

/* ---- lines ---- */

/* Is the client waiting for a response?  An idle event stream, such as a watch, does not count. */
static bool
is_awaited(const Rusdpb__ActivityCall *call)
{
	return call != NULL && strcmp(call->waits_for, "news") != 0;
}

/* Makes a line for each connection, or with --requests for each request. */
static Lines
make_lines(const Answers *responses)
{
	Lines lines = {.count = 0};
	size_t capacity = 1;

	for (size_t i = 0; i < responses->count; i++)
	{
		const Rusdpb__ActivityResponse *reply = (const void *) responses->replies[i];

		for (size_t k = 0; reply != NULL && k < reply->n_connections; k++)
			capacity += Max(reply->connections[k]->n_calls, 1);
	}
	lines.items = ctl_alloc(capacity * sizeof(*lines.items));
	for (size_t i = 0; i < responses->count; i++)
	{
		const Rusdpb__ActivityResponse *reply = (const void *) responses->replies[i];

		for (size_t k = 0; reply != NULL && k < reply->n_connections; k++)
		{
			const Rusdpb__ActivityConnection *c = reply->connections[k];
			Line line = {.member = reply->member,
						 .connection = c,
						 .counters = {c->requests, c->received_bytes, c->sent_bytes, c->held_ms},
						 .watches = c->watches,
						 .leases = c->leases};
			size_t oldest = 0;

			for (size_t n = 0; options.per_request && n < c->n_calls; n++)
			{
				line.call = c->calls[n];
				lines.items[lines.count++] = line;
			}
			if (options.per_request)
				continue;
			/* Show the oldest request that awaits a response, or else the oldest event stream. */
			while (oldest < c->n_calls && !is_awaited(c->calls[oldest]))
				oldest++;
			if (c->n_calls > 0)
				line.call = c->calls[oldest < c->n_calls ? oldest : 0];
			lines.items[lines.count++] = line;
		}
	}
	return lines;
}

/* ---- idle watches: an API server has a connection for each resource ---- */

static int
host_length(const Rusdpb__ActivityConnection *c)
{
	const char *port = strrchr(c->address, ':');

	return (int) (port != NULL ? (size_t) (port - c->address) : strlen(c->address));
}

static bool
is_idle_watch(const Line *line)
{
	return line->watches > 0 && line->call != NULL && !is_awaited(line->call);
}

/* Lines that can be folded together are equal. */
static int
compare_clients(const void *a, const void *b)
{
	const Line *first = a, *second = b;
	const Rusdpb__ActivityConnection *one = first->connection, *other = second->connection;
	int orders[] = {is_idle_watch(first) - is_idle_watch(second),
					strcmp(first->member, second->member),
					strcmp(one->user, other->user),
					strcmp(one->program, other->program),
					host_length(one) - host_length(other),
					strncmp(one->address, other->address, (size_t) host_length(one))};
	size_t i = 0;

	while (i + 1 < lengthof(orders) && orders[i] == 0)
		i++;
	return orders[i];
}

static void
fold_idle_watches(Lines *lines)
{
	size_t count = 0;

	qsort(lines->items, lines->count, sizeof(*lines->items), compare_clients);
	for (const Line *line = lines->items; line < lines->items + lines->count; line++)
	{
		Line *last = &lines->items[Max(count, 1) - 1];

		if (count == 0 || !is_idle_watch(line) || compare_clients(last, line) != 0)
		{
			lines->items[count++] = *line;
			continue;
		}
		last->folded++;
		last->watches += line->watches;
		last->leases += line->leases;
		last->counters.requests += line->counters.requests;
		last->counters.received += line->counters.received;
		last->counters.sent += line->counters.sent;
		last->counters.held += line->counters.held;
		if (line->call->age_ms > last->call->age_ms)
			last->call = line->call;
	}
	lines->count = count;
}

/* ---- order ---- */

static const char *const sort_keys[] = {"age",  "requests", "received", "sent",
										"held", "watches",  "leases",   "client"};
static size_t sort_key;

static uint64_t
sort_weight(const Line *line)
{
	switch (sort_key)
	{
		case 0:
			/* Pending requests first, then event streams, then idle connections. */
			if (line->call == NULL)
				return 0;
			return line->call->age_ms + 1 + (is_awaited(line->call) ? UINT64_C(1) << 62 : 0);
		case 1:
			return line->counters.requests;
		case 2:
			return line->counters.received;
		case 3:
			return line->counters.sent;
		case 4:
			return line->counters.held;
		case 5:
			return line->watches;
		case 6:
			return line->leases;
		default:
			return 0;
	}
}

static int
compare_lines(const void *a, const void *b)
{
	const Line *first = a, *second = b;
	uint64_t one = sort_weight(first), other = sort_weight(second);

	if (one != other)
		return one > other ? -1 : 1;
	return strcmp(first->connection->address, second->connection->address);
}

/* ---- the table ---- */

static const char *
format_age(uint64_t ms)
{
	/* From 10 seconds on, omit fractions of a second. */
	return go_duration((int64_t) (ms < 10000 ? ms : ms / 1000 * 1000) * NS_PER_MS);
}

static const char *
format_keys(const Rusdpb__ActivityCall *call)
{
	const char *suffix = strcmp(call->scope, "prefix") == 0  ? " (prefix)"
						 : strcmp(call->scope, "range") == 0 ? " (and on)"
															 : "";
	size_t shown = strlen(call->key);

	/* The server writes some bytes as \xNN. */
	for (const char *at = call->key; (at = strchr(at, '\\')) != NULL; at++)
		shown -= Min(shown, 3);
	return ctl_printf("%s%s%s", call->key, call->key_bytes > shown ? "..." : "", suffix);
}

static void
print_lines(const Lines *lines)
{
	const char *const head[] = {"MEMBER",
								"CLIENT",
								"USER",
								"PROGRAM",
								"REQUEST",
								"SINCE",
								"WAITS FOR",
								options.follow ? "REQUESTS/S" : "REQUESTS",
								options.follow ? "RECEIVED/S" : "RECEIVED",
								options.follow ? "SENT/S" : "SENT",
								options.follow ? "HELD/S" : "HELD",
								"WATCHES",
								"LEASES",
								"ID",
								"KEY"};
	Table table = table_begin(head, lengthof(head));

	for (size_t i = 0; i < lines->count; i++)
	{
		const Line *line = &lines->items[i];
		const Rusdpb__ActivityConnection *c = line->connection;
		const Rusdpb__ActivityCall *call = line->call;
		const char *method = call != NULL ? call->method : "";
		const char *const row[] = {
			line->member,
			line->folded > 0
				? ctl_printf("%.*s (%zu connections)", host_length(c), c->address, line->folded + 1)
				: c->address,
			c->user,
			c->program,
			!options.per_request && line->folded == 0 && c->n_calls > 1
				? ctl_printf("%s +%zu", method, c->n_calls - 1)
				: method,
			format_age(call != NULL ? call->age_ms : c->wait_ms),
			call != NULL ? call->waits_for : c->wait_event,
			decimal(line->counters.requests),
			human_bytes(line->counters.received),
			human_bytes(line->counters.sent),
			format_age(line->counters.held),
			decimal(line->watches),
			decimal(line->leases),
			line->folded > 0 ? ""
			: call != NULL   ? call->id
							 : c->id,
			call != NULL && line->folded == 0 ? format_keys(call) : ""};

		table_add(&table, row);
	}
	print_for_people(&table);
}

static const char *
format_amount(const Rusdpb__ActivityWork *work, uint64_t number)
{
	if (strcmp(work->unit, "bytes") == 0)
		return human_bytes(number);
	return ctl_printf("%" PRIu64 " %s", number, work->unit);
}

/* Prints the progress of long-running tasks, if any. */
static void
print_tasks(const Answers *responses)
{
	static const char *const head[] = {"MEMBER", "WORK", "SINCE", "DONE", "OF", "PERCENT"};
	Table table = table_begin(head, lengthof(head));

	for (size_t i = 0; i < responses->count; i++)
	{
		const Rusdpb__ActivityResponse *reply = (const void *) responses->replies[i];

		for (size_t k = 0; reply != NULL && k < reply->n_works; k++)
		{
			const Rusdpb__ActivityWork *work = reply->works[k];
			uint64_t total = work->all;
			const char *const row[] = {
				reply->member,
				work->member_id != 0
					? ctl_printf("%s (member %s)", work->name, hex_id(work->member_id))
					: work->name,
				format_age(work->age_ms),
				format_amount(work, work->done),
				total > 0 ? format_amount(work, total) : "",
				total > 0
					? ctl_printf("%.0f%%", 100.0 * (double) Min(work->done, total) / (double) total)
					: ""};

			table_add(&table, row);
		}
	}
	if (table.rows == 0)
		return;
	putchar('\n');
	print_for_people(&table);
}

static void
activity_print_fields(const Lines *lines)
{
	for (size_t i = 0; i < lines->count; i++)
	{
		const Line *line = &lines->items[i];
		const Rusdpb__ActivityConnection *c = line->connection;
		const Rusdpb__ActivityCall *call = line->call;
		const Field fields[] = {
			{NULL, "Member", NULL, FIELD_TEXT, .text = line->member},
			{NULL, "Client", NULL, FIELD_TEXT, .text = c->address},
			{NULL, "User", NULL, FIELD_TEXT, .text = c->user},
			{NULL, "Program", NULL, FIELD_TEXT, .text = c->program},
			{NULL, call != NULL ? "Request" : NULL, NULL, FIELD_TEXT,
			 .text = call != NULL ? call->method : ""},
			{NULL, call != NULL ? "Key" : NULL, NULL, FIELD_TEXT,
			 .text = call != NULL ? call->key : ""},
			{NULL, call != NULL ? "Scope" : NULL, NULL, FIELD_TEXT,
			 .text = call != NULL ? call->scope : ""},
			{NULL, "WaitsFor", NULL, FIELD_TEXT,
			 .text = call != NULL ? call->waits_for : c->wait_event},
			{NULL, "ID", NULL, FIELD_TEXT, .text = call != NULL ? call->id : c->id},
			{NULL, "Milliseconds", NULL, FIELD_NUMBER, call != NULL ? call->age_ms : c->wait_ms},
			{NULL, "Requests", NULL, FIELD_NUMBER, c->requests},
			{NULL, "ReceivedBytes", NULL, FIELD_NUMBER, c->received_bytes},
			{NULL, "SentBytes", NULL, FIELD_NUMBER, c->sent_bytes},
			{NULL, "HeldMilliseconds", NULL, FIELD_NUMBER, c->held_ms},
			{NULL, "Watches", NULL, FIELD_NUMBER, c->watches},
			{NULL, "Leases", NULL, FIELD_NUMBER, c->leases}};

		print_fields(fields, lengthof(fields));
		putchar('\n');
	}
}

/* ---- the command ---- */

static void
activity_show(const Answers *responses)
{
	Lines lines;

	if (print_answers_encoded(responses, "Activity"))
		return;
	lines = make_lines(responses);
	if (options.follow)
		compute_rates(&lines);
	if (!options.all && !options.per_request && ctl.format != OUTPUT_FIELDS)
		fold_idle_watches(&lines);
	qsort(lines.items, lines.count, sizeof(*lines.items), compare_lines);
	if (ctl.format == OUTPUT_FIELDS)
	{
		activity_print_fields(&lines);
		return;
	}
	print_lines(&lines);
	print_tasks(responses);
}

/* Refreshes every second until interrupted. */
static void
activity_follow(MemberLink *members, size_t count)
{
	const Rusdpb__ActivityRequest request = RUSDPB__ACTIVITY_REQUEST__INIT;
	struct pollfd interrupt = {.fd = interrupt_fd(), .events = POLLIN};
	bool is_terminal = isatty(STDOUT_FILENO) && ctl.format != OUTPUT_JSON;

	while (poll(&interrupt, 1, REFRESH_MS) == 0)
	{
		const void *mark = ctl_mark();
		Answers responses = ask_members(members, count, &activity_method, &request.base);
		bool has_response = false;

		/* Clears the screen, and makes the terminal cut long lines at its edge. */
		fputs(is_terminal ? "\033[H\033[J\033[?7l" : "\n", stdout);
		activity_show(&responses);
		fputs(is_terminal ? "\033[?7h" : "", stdout);
		complain_of_members(&responses);
		if (fflush(stdout) != 0)
			return;
		for (size_t i = 0; i < responses.count; i++)
			has_response |= responses.replies[i] != NULL;
		if (!has_response)
			ctl_pause();
		ctl_release(mark);
	}
}

int
run_activity(int argc, char **argv)
{
	const Rusdpb__ActivityRequest request = RUSDPB__ACTIVITY_REQUEST__INIT;
	MemberLink *members;
	size_t count;
	Answers responses;

	(void) argv;
	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS, "activity takes no arguments");
	while (sort_key < lengthof(sort_keys) && strcmp(options.sort, sort_keys[sort_key]) != 0)
		sort_key++;
	if (sort_key == lengthof(sort_keys))
		ctl_fail(EXIT_BAD_ARGS, "invalid --sort: expected age, requests, received, sent, held, "
								"watches, leases or client");
	members = all_members(&count);
	responses = ask_members(members, count, &activity_method, &request.base);
	expect_reply(&responses);
	activity_show(&responses);
	complain_of_members(&responses);
	if (options.follow)
		activity_follow(members, count);
	close_members(members, count);
	return responses.failed ? EXIT_ERROR : 0;
}

/* ==== cancel ==== */

/* Tries each member in turn, because an ID does not identify its member. */
static int
end_by_ids(int argc, char **argv, const RpcMethod *method, const char *done)
{
	Rusdpb__EndRequest *requests;
	const char **reasons;
	Call *calls;
	MemberLink *members;
	size_t count, ids = (size_t) argc;
	bool has_failed = false;

	if (ids == 0)
		ctl_fail(EXIT_BAD_ARGS, "no ID given: `%s` shows the IDs",
				 advised_text((Advised){"activity"}));
	members = all_members(&count);
	requests = ctl_alloc(ids * sizeof(*requests));
	reasons = ctl_alloc(ids * sizeof(*reasons));
	calls = ctl_alloc(ids * sizeof(*calls));
	for (size_t i = 0; i < ids; i++)
	{
		rusdpb__end_request__init(&requests[i]);
		requests[i].id = argv[i];
		calls[i].request = &requests[i].base;
		reasons[i] =
			count > 0 ? "not found on any member: it may have ended" : "no member has a client URL";
	}
	for (size_t member = 0; member < count; member++)
	{
		ask_member_all(&members[member], method, calls, ids);
		/* NotFound only says that this member does not have the request. */
		for (size_t i = 0; i < ids; i++)
			if (calls[i].reply == NULL && calls[i].error.code != GRPC_NOT_FOUND)
				reasons[i] = calls[i].error.text;
	}
	for (size_t i = 0; i < ids; i++)
	{
		if (calls[i].reply == NULL)
			ctl_complain("Error: %s: %s", argv[i], reasons[i]);
		else
			printf("%s %s\n", argv[i], done);
		has_failed |= calls[i].reply == NULL;
	}
	close_members(members, count);
	return has_failed ? EXIT_ERROR : 0;
}

int
run_cancel(int argc, char **argv)
{
	return end_by_ids(argc, argv, &cancel_method, "cancelled");
}

int
run_terminate(int argc, char **argv)
{
	return end_by_ids(argc, argv, &terminate_method, "terminated");
}

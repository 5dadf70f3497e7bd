/*
 * activity.c
 *	  activity: shows what the processes and connections of a member do. cancel: ends one of them.
 *
 * src/bin/rusdctl/activity.c
 */
#include "rusd_fe.h"

#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "admin.pb-c.h"
#include "ctl.h"

/* Totals, until take_rates() replaces them by amounts per second. */
typedef struct Amounts
{
	uint64_t requests;
	uint64_t received; /* bytes */
	uint64_t sent;
	uint64_t held; /* ms */
} Amounts;

typedef struct Line
{
	const char *member;
	const Rusdpb__ActivityConnection *connection;
	const Rusdpb__ActivityCall *call; /* is NULL if the client waits for nothing */
	Amounts amounts;
} Line;

typedef struct Lines
{
	Line *items;
	size_t count;
} Lines;

/* ==== what connections had done a second ago ==== */

#define NS_PER_SECOND 1e9

/* The names of connections (rpc/connection.h) are shorter than this. */
#define ID_BYTES 64

typedef struct Seen
{
	char id[ID_BYTES];
	Amounts amounts;
} Seen;

/* The connections of the previous answers, sorted by id.  ctl_release() does not free them. */
static Seen *seen;
static size_t seen_count;
static int64_t seen_at;

static int
compare_ids(const void *a, const void *b)
{
	return strcmp(((const Seen *) a)->id, ((const Seen *) b)->id);
}

static uint64_t
rate(uint64_t now, uint64_t before, double seconds)
{
	return now > before ? (uint64_t) ((double) (now - before) / seconds + 0.5) : 0;
}

/* Replaces totals by amounts per second since the previous call.  They are 0 in the first call. */
static void
take_rates(Lines *lines)
{
	int64_t now = client_now();
	double seconds = (double) (now - seen_at) / NS_PER_SECOND;
	Seen *next = calloc(lines->count + 1, sizeof(*next));

	if (next == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	for (size_t i = 0; i < lines->count; i++)
	{
		Line *line = &lines->items[i];
		Amounts before = {0};
		const Seen *found;

		(void) snprintf(next[i].id, sizeof(next[i].id), "%s", line->connection->id);
		next[i].amounts = line->amounts;
		found =
			seen_count > 0 ? bsearch(&next[i], seen, seen_count, sizeof(*seen), compare_ids) : NULL;
		/*
		 * If a connection was opened after the previous answers, its amounts began at 0.  An older
		 * connection may have been missing in the previous answers.  Then its rate is not known, and
		 * is shown as 0.
		 */
		if (found != NULL)
			before = found->amounts;
		else if (seen_at == 0 || (double) line->connection->age_ms / 1000 > seconds)
			before = line->amounts;
		line->amounts = (Amounts){rate(line->amounts.requests, before.requests, seconds),
								  rate(line->amounts.received, before.received, seconds),
								  rate(line->amounts.sent, before.sent, seconds),
								  rate(line->amounts.held, before.held, seconds)};
	}
	qsort(next, lines->count, sizeof(*next), compare_ids);
	free(seen);
	seen = next;
	seen_count = lines->count;
	seen_at = now;
}

/* ==== activity ==== */

#define FOLLOW_MS 1000

static struct
{
	const char *sort;
	bool each_request;
	bool follow;
} asked = {.sort = "age"};

Flag activity_flags[] = {{"follow", FLAG_BOOL, &asked.follow,
						  "refresh every second, showing requests and bytes per second"},
						 {"requests", FLAG_BOOL, &asked.each_request,
						  "show one line per request instead of per connection"},
						 {"sort", FLAG_TEXT, &asked.sort,
						  "sort by age (longest-running request), requests, received, sent, held, "
						  "watches, leases or client",
						  "age"},
						 {0}};

/* ---- lines ---- */

/*
 * Returns true if the client waits for an answer.  A client that has a stream of news, such as a
 * watch, does not wait for an answer.
 */
static bool
is_awaited(const Rusdpb__ActivityCall *call)
{
	return call != NULL && strcmp(call->waits_for, "news") != 0;
}

/* Makes a line for each connection, or with --requests for each request. */
static Lines
make_lines(const Answers *answers)
{
	Lines lines = {.count = 0};
	size_t room = 1;

	for (size_t i = 0; i < answers->count; i++)
	{
		const Rusdpb__ActivityResponse *reply = (const void *) answers->replies[i];

		for (size_t k = 0; reply != NULL && k < reply->n_connections; k++)
			room += Max(reply->connections[k]->n_calls, 1);
	}
	lines.items = ctl_alloc(room * sizeof(*lines.items));
	for (size_t i = 0; i < answers->count; i++)
	{
		const Rusdpb__ActivityResponse *reply = (const void *) answers->replies[i];

		for (size_t k = 0; reply != NULL && k < reply->n_connections; k++)
		{
			const Rusdpb__ActivityConnection *c = reply->connections[k];
			Line line = {.member = reply->member,
						 .connection = c,
						 .amounts = {c->requests, c->received_bytes, c->sent_bytes, c->held_ms}};
			size_t oldest = 0;

			for (size_t n = 0; asked.each_request && n < c->n_calls; n++)
			{
				line.call = c->calls[n];
				lines.items[lines.count++] = line;
			}
			if (asked.each_request)
				continue;
			/*
			 * The most interesting request is the oldest one that waits for an answer, or else the
			 * oldest stream of news.
			 */
			while (oldest < c->n_calls && !is_awaited(c->calls[oldest]))
				oldest++;
			if (c->n_calls > 0)
				line.call = c->calls[oldest < c->n_calls ? oldest : 0];
			lines.items[lines.count++] = line;
		}
	}
	return lines;
}

/* ---- order ---- */

static const char *const orders[] = {"age",  "requests", "received", "sent",
									 "held", "watches",  "leases",   "client"};
static size_t order;

static uint64_t
weight(const Line *line)
{
	switch (order)
	{
		case 0:
			/*
			 * Requests that wait for an answer come first.  Streams of news follow, and then
			 * connections without a request.
			 */
			if (line->call == NULL)
				return 0;
			return line->call->age_ms + 1 + (is_awaited(line->call) ? UINT64_C(1) << 62 : 0);
		case 1:
			return line->amounts.requests;
		case 2:
			return line->amounts.received;
		case 3:
			return line->amounts.sent;
		case 4:
			return line->amounts.held;
		case 5:
			return line->connection->watches;
		case 6:
			return line->connection->leases;
		default:
			return 0;
	}
}

static int
compare_lines(const void *a, const void *b)
{
	const Line *first = a, *second = b;
	uint64_t one = weight(first), other = weight(second);

	if (one != other)
		return one > other ? -1 : 1;
	return strcmp(first->connection->address, second->connection->address);
}

/* ---- the table ---- */

static const char *
age(uint64_t ms)
{
	/* After 10 seconds, parts of a second do not matter any more. */
	return go_duration((int64_t) (ms < 10000 ? ms : ms / 1000 * 1000) * NS_PER_MS);
}

static const char *
keys_of(const Rusdpb__ActivityCall *call)
{
	const char *which = strcmp(call->scope, "prefix") == 0  ? " (prefix)"
						: strcmp(call->scope, "range") == 0 ? " (and on)"
															: "";
	size_t shown = strlen(call->key);

	/* The server writes some bytes as \xNN. */
	for (const char *at = call->key; (at = strchr(at, '\\')) != NULL; at++)
		shown -= Min(shown, 3);
	return ctl_printf("%s%s%s", call->key, call->key_bytes > shown ? "..." : "", which);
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
								asked.follow ? "REQUESTS/S" : "REQUESTS",
								asked.follow ? "RECEIVED/S" : "RECEIVED",
								asked.follow ? "SENT/S" : "SENT",
								asked.follow ? "HELD/S" : "HELD",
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
		const char *const row[] = {line->member,
								   c->address,
								   c->user,
								   c->program,
								   !asked.each_request && c->n_calls > 1
									   ? ctl_printf("%s +%zu", method, c->n_calls - 1)
									   : method,
								   age(call != NULL ? call->age_ms : c->wait_ms),
								   call != NULL ? call->waits_for : c->wait_event,
								   decimal(line->amounts.requests),
								   human_bytes(line->amounts.received),
								   human_bytes(line->amounts.sent),
								   age(line->amounts.held),
								   decimal(c->watches),
								   decimal(c->leases),
								   call != NULL ? call->id : c->id,
								   call != NULL ? keys_of(call) : ""};

		table_add(&table, row);
	}
	print_for_people(&table);
}

static const char *
amount(const Rusdpb__ActivityWork *work, uint64_t number)
{
	if (strcmp(work->unit, "bytes") == 0)
		return human_bytes(number);
	return ctl_printf("%" PRIu64 " %s", number, work->unit);
}

/* Prints the progress of work that takes long, if there is any. */
static void
print_works(const Answers *answers)
{
	static const char *const head[] = {"MEMBER", "WORK", "SINCE", "DONE", "OF", "PERCENT"};
	Table table = table_begin(head, lengthof(head));

	for (size_t i = 0; i < answers->count; i++)
	{
		const Rusdpb__ActivityResponse *reply = (const void *) answers->replies[i];

		for (size_t k = 0; reply != NULL && k < reply->n_works; k++)
		{
			const Rusdpb__ActivityWork *work = reply->works[k];
			uint64_t all = work->all;
			const char *const row[] = {
				reply->member,
				work->member_id != 0
					? ctl_printf("%s (member %s)", work->name, hex_id(work->member_id))
					: work->name,
				age(work->age_ms),
				amount(work, work->done),
				all > 0 ? amount(work, all) : "",
				all > 0 ? ctl_printf("%.0f%%", 100.0 * (double) Min(work->done, all) / (double) all)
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
activity_show(const Answers *answers)
{
	Lines lines;

	if (print_answers_encoded(answers, "Activity"))
		return;
	lines = make_lines(answers);
	if (asked.follow)
		take_rates(&lines);
	qsort(lines.items, lines.count, sizeof(*lines.items), compare_lines);
	if (ctl.format == OUTPUT_FIELDS)
	{
		activity_print_fields(&lines);
		return;
	}
	print_lines(&lines);
	print_works(answers);
}

/* Asks again each second, until an interrupt comes. */
static void
activity_follow(MemberLink *members, size_t count)
{
	const Rusdpb__ActivityRequest request = RUSDPB__ACTIVITY_REQUEST__INIT;
	struct pollfd interrupt = {.fd = interrupt_fd(), .events = POLLIN};
	bool is_screen = isatty(STDOUT_FILENO) && ctl.format != OUTPUT_JSON;

	while (poll(&interrupt, 1, FOLLOW_MS) == 0)
	{
		const void *mark = ctl_mark();
		Answers answers = ask_members(members, count, &activity_method, &request.base);

		/* Clears the screen, and makes the terminal cut long lines at its edge. */
		fputs(is_screen ? "\033[H\033[J\033[?7l" : "\n", stdout);
		activity_show(&answers);
		fputs(is_screen ? "\033[?7h" : "", stdout);
		complain_of_members(&answers);
		if (fflush(stdout) != 0)
			return;
		ctl_release(mark);
	}
}

int
run_activity(int argc, char **argv)
{
	const Rusdpb__ActivityRequest request = RUSDPB__ACTIVITY_REQUEST__INIT;
	MemberLink *members;
	size_t count;
	Answers answers;

	(void) argv;
	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS, "activity takes no arguments");
	while (order < lengthof(orders) && strcmp(asked.sort, orders[order]) != 0)
		order++;
	if (order == lengthof(orders))
		ctl_fail(EXIT_BAD_ARGS, "invalid --sort: expected age, requests, received, sent, held, "
								"watches, leases or client");
	members = all_members(&count);
	answers = ask_members(members, count, &activity_method, &request.base);
	expect_reply(&answers);
	activity_show(&answers);
	complain_of_members(&answers);
	if (asked.follow)
		activity_follow(members, count);
	close_members(members, count);
	return answers.failed ? EXIT_ERROR : 0;
}

/* ==== cancel ==== */

/* NotFound only says that one member does not have the request. */
static bool
is_not_found(const char *error)
{
	return strstr(error, "code = NotFound") != NULL;
}

/* Asks one member after the other, because an ID does not say which member has it. */
static int
end_all(int argc, char **argv, const RpcMethod *method, const char *done)
{
	Rusdpb__EndRequest *requests;
	const char **reasons;
	Call *calls;
	MemberLink *members;
	size_t count, ids = (size_t) argc;
	bool has_failed = false;

	if (ids == 0)
		ctl_fail(EXIT_BAD_ARGS, "no ID given: rusdctl activity shows the IDs");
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
		for (size_t i = 0; i < ids; i++)
			if (calls[i].reply == NULL && !is_not_found(calls[i].error))
				reasons[i] = calls[i].error;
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
	return end_all(argc, argv, &cancel_method, "cancelled");
}

int
run_terminate(int argc, char **argv)
{
	return end_all(argc, argv, &terminate_method, "terminated");
}

/*
 * locks.c
 *	  locks: shows who holds and who awaits each lock in the cluster, and possible deadlocks.
 *
 * Every member has all queues, but knows only its own clients.  The queues are taken from the member
 * with the newest revision, so that they show one moment.  The other members add their clients.
 *
 * src/bin/rusdctl/locks.c
 */
#include "rusd_fe.h"

#include <stdlib.h>

#include "base/utils/utf8.h"
#include "ctl.h"

#define UNKNOWN "unknown"
#define TTL_UNKNOWN INT64_MIN
#define COLUMN_NAME_BYTES 128

typedef struct Lease Lease;

/* A key in a queue. */
typedef struct Row
{
	const Rusdpb__Lock *lock;
	const Rusdpb__LockKey *key; /* from the member that knows most about it */
	size_t position;            /* 0: the oldest key */
	Lease *lease;               /* NULL only for a blocker without a lease */
	struct Row *next_wait;      /* of the same lease */
} Row;

/* A node of the wait-for graph.  Each waiting row is an edge to the lease of the row before it. */
struct Lease
{
	int64_t id;
	int64_t ttl;
	Row *waits; /* the edges that the search has not followed yet */
	bool is_visited;
	bool is_reported;
	size_t depth; /* + 1, while the lease is on the search path */
};

typedef struct Report
{
	const Answers *responses;
	int64_t revision;
	Row *rows;
	size_t row_count;
	Lease *leases; /* sorted by id */
	size_t lease_count;
	List deadlocks; /* each is a List of the waiting rows of a cycle */
} Report;

/* ==== merging the responses ==== */

static const Rusdpb__LocksResponse *
response_of(const Answers *responses, size_t i)
{
	const Rusdpb__LocksResponse *response = (const void *) responses->replies[i];

	return response != NULL && response->header != NULL ? response : NULL;
}

static int
compare_revisions(const void *left, const void *right)
{
	int64_t a = (*(const Rusdpb__LockKey *const *) left)->create_revision;
	int64_t b = (*(const Rusdpb__LockKey *const *) right)->create_revision;

	return (a > b) - (a < b);
}

/* Returns the keys that are in the member's lock table, sorted by their unique create revisions. */
static List
table_of(const Rusdpb__LocksResponse *response)
{
	List table = {.count = 0};

	for (size_t i = 0; response != NULL && i < response->n_locks; i++)
	{
		const Rusdpb__Lock *lock = response->locks[i];

		if (lock->blocker != NULL && lock->blocker->in_table)
			append(&table, lock->blocker);
		for (size_t k = 0; k < lock->n_queue; k++)
			if (lock->queue[k]->in_table)
				append(&table, lock->queue[k]);
	}
	if (table.count > 0)
		qsort(table.items, table.count, sizeof(void *), compare_revisions);
	return table;
}

/* Finds the best description of the key.  Returns false if a member knows that it is no lock key. */
static bool
describe(const Answers *responses, const List *tables, const Rusdpb__LockKey **key)
{
	int64_t revision = (*key)->create_revision;
	bool is_refuted = false;

	for (size_t i = 0; i < responses->count; i++)
	{
		const Rusdpb__LocksResponse *response = response_of(responses, i);
		const Rusdpb__LockKey *const *found =
			tables[i].count == 0
				? NULL
				: bsearch(key, tables[i].items, tables[i].count, sizeof(void *), compare_revisions);

		if (found != NULL && !(*key)->has_times)
			*key = *found;
		is_refuted |= response != NULL && response->complete_after < revision &&
					  revision <= response->header->revision;
	}
	return (*key)->in_table || !is_refuted;
}

static void
add_rows(Report *report, const List *tables, const Rusdpb__Lock *lock)
{
	Row *rows = report->rows + report->row_count;
	size_t first = lock->blocker != NULL ? 1 : 0;
	bool is_lock = false;

	for (size_t i = 0; i < first + lock->n_queue; i++)
	{
		rows[i] = (Row){lock, i < first ? lock->blocker : lock->queue[i - first], i};
		if (describe(report->responses, tables, &rows[i].key) && i >= first)
			is_lock = true;
	}
	if (is_lock)
		report->row_count += first + lock->n_queue;
}

static void
merge(Report *report)
{
	const Answers *responses = report->responses;
	const Rusdpb__LocksResponse *newest = NULL;
	List *tables = ctl_alloc(responses->count * sizeof(*tables));
	size_t keys = 0;

	for (size_t i = 0; i < responses->count; i++)
	{
		const Rusdpb__LocksResponse *response = response_of(responses, i);

		tables[i] = table_of(response);
		if (response != NULL &&
			(newest == NULL || response->header->revision > newest->header->revision))
			newest = response;
	}
	if (newest == NULL)
		ctl_fail(EXIT_ERROR, "the response has no header");
	report->revision = newest->header->revision;
	for (size_t i = 0; i < newest->n_locks; i++)
		keys += newest->locks[i]->n_queue + 1;
	report->rows = ctl_alloc((keys + 1) * sizeof(Row));
	for (size_t i = 0; i < newest->n_locks; i++)
		add_rows(report, tables, newest->locks[i]);
}

/* ==== leases and deadlocks ==== */

static int
compare_leases(const void *left, const void *right)
{
	int64_t a = ((const Lease *) left)->id, b = ((const Lease *) right)->id;

	return (a > b) - (a < b);
}

static void
build_graph(Report *report)
{
	Lease *leases = ctl_alloc((report->row_count + 1) * sizeof(Lease));
	size_t count = 0;

	for (size_t i = 0; i < report->row_count; i++)
		leases[i] = (Lease){.id = report->rows[i].key->lease, .ttl = TTL_UNKNOWN};
	qsort(leases, report->row_count, sizeof(Lease), compare_leases);
	for (size_t i = 0; i < report->row_count; i++)
		if (leases[i].id != 0 && (count == 0 || leases[i].id != leases[count - 1].id))
			leases[count++] = leases[i];
	for (Row *row = report->rows; row < report->rows + report->row_count; row++)
	{
		row->lease =
			bsearch(&(Lease){.id = row->key->lease}, leases, count, sizeof(Lease), compare_leases);
		if (row->position == 0 || row->lease == NULL || row[-1].lease == NULL)
			continue;
		row->next_wait = row->lease->waits;
		row->lease->waits = row;
	}
	report->leases = leases;
	report->lease_count = count;
}

/* Reports no lease twice, because dense graphs have very many overlapping cycles. */
static void
add_deadlock(Report *report, Row **waits, size_t count)
{
	List *cycle;

	for (size_t i = 0; i < count; i++)
		if (waits[i]->lease->is_reported)
			return;
	cycle = ctl_alloc(sizeof(*cycle));
	for (size_t i = 0; i < count; i++)
	{
		waits[i]->lease->is_reported = true;
		append(cycle, waits[i]);
	}
	append(&report->deadlocks, cycle);
}

/* Depth-first search: an edge back to a lease on the path closes a cycle. */
static void
find_deadlocks(Report *report)
{
	Row **path = ctl_alloc((report->lease_count + 1) * sizeof(Row *));

	for (size_t i = 0; i < report->lease_count; i++)
	{
		Lease *lease = report->leases[i].is_visited ? NULL : &report->leases[i];

		for (size_t depth = 0; lease != NULL;)
		{
			Row *wait = lease->waits;
			Lease *ahead;

			lease->is_visited = true;
			lease->depth = wait != NULL ? depth + 1 : 0;
			if (wait == NULL)
			{
				lease = depth > 0 ? path[--depth]->lease : NULL;
				continue;
			}
			lease->waits = wait->next_wait;
			path[depth] = wait;
			ahead = wait[-1].lease;
			if (ahead->depth > 0)
				add_deadlock(report, path + ahead->depth - 1, depth + 2 - ahead->depth);
			else if (!ahead->is_visited)
			{
				lease = ahead;
				depth++;
			}
		}
	}
}

/* Only the leader knows the remaining time, and a member may be cut off from it. */
static void
fetch_ttls(Report *report, MemberLink *members)
{
	size_t count = report->lease_count;
	Etcdserverpb__LeaseTimeToLiveRequest *requests = ctl_alloc((count + 1) * sizeof(*requests));
	Call *calls = ctl_alloc((count + 1) * sizeof(*calls));
	const char *error = NULL;

	for (size_t i = 0; i < count; i++)
	{
		etcdserverpb__lease_time_to_live_request__init(&requests[i]);
		requests[i].id = report->leases[i].id;
		calls[i] =
			(Call){.request = &requests[i].base, .error.text = "no voting member is reachable"};
	}
	for (size_t i = 0; i < report->responses->count; i++)
		if (report->responses->replies[i] != NULL && !members[i].endpoint.member->islearner)
			ask_member_all(&members[i], &lease_time_method, calls, count);
	for (size_t i = 0; i < count; i++)
	{
		const Etcdserverpb__LeaseTimeToLiveResponse *response = calls[i].reply;

		if (response != NULL)
			report->leases[i].ttl = Max(response->ttl, 0);
		else
			error = calls[i].error.text;
	}
	if (error != NULL)
		ctl_complain("could not get the remaining TTL of leases: %s", error);
}

/* ==== output ==== */

static const char *
escaped(ProtobufCBinaryData bytes)
{
	char *text = ctl_alloc(UTF8_SHOWN_BYTES(bytes.len));

	(void) utf8_show(bytes.data, bytes.len, text);
	return text;
}

/* A table cuts a long name, to which it would pad every row.  KEY has all of it. */
static const char *
name_of(const Row *row)
{
	ProtobufCBinaryData name = row->lock->name;

	if (name.len <= COLUMN_NAME_BYTES || ctl.format == OUTPUT_JSON || ctl.format == OUTPUT_FIELDS)
		return escaped(name);
	name.len = utf8_complete_length(name.data, COLUMN_NAME_BYTES);
	return ctl_printf("%s...", escaped(name));
}

static const char *
key_of(const Row *row)
{
	int64_t id = row->key->lease;

	if (row->position == 0 && row->lock->blocker != NULL)
		return escaped(row->lock->blocker_key);
	return ctl_printf("%s/%s%" PRIx64, escaped(row->lock->name), id < 0 ? "-" : "",
					  id < 0 ? -(uint64_t) id : (uint64_t) id);
}

static const char *
state_of(const Row *row)
{
	if (row->position > 0)
		return "waits";
	return row->lock->blocker != NULL ? "blocks" : "holds";
}

static const char *
member_name(const Answers *responses, uint64_t id)
{
	for (size_t i = 0; i < responses->count; i++)
		if (responses->endpoints[i].member->id == id)
			return responses->endpoints[i].member->name;
	return id != 0 ? hex_id(id) : NULL;
}

/* A value that may be unknown: `text` is NULL then. */
typedef struct Cell
{
	const char *column; /* NULL: not in the table */
	const char *name;   /* in the format fields */
	const char *json;
	const char *text;
	const char *number; /* if not NULL, replaces `text` in fields and JSON */
} Cell;

#define CELLS 12

static Cell
time_cell(const Row *row)
{
	uint64_t ms = row->position == 0 ? row->key->advanced_ms : row->key->queued_ms;
	Cell cell = {"TIME", "Milliseconds", "time_ms"};

	if (!row->key->has_times)
		return cell;
	cell.text = go_duration((int64_t) (ms < 10000 ? ms : ms / 1000 * 1000) * NS_PER_MS);
	cell.number = decimal(ms);
	return cell;
}

static Cell
ttl_cell(const Row *row)
{
	Cell cell = {"TTL", "TTL", "ttl"};

	if (row->lease == NULL || row->lease->ttl == TTL_UNKNOWN)
		return cell;
	cell.number = signed_decimal(row->lease->ttl);
	cell.text = ctl_printf("%ss", cell.number);
	return cell;
}

static void
fill_cells(const Report *report, const Row *row, Cell cells[static CELLS])
{
	const Rusdpb__LockKey *key = row->key;
	bool has_client = key->connection[0] != '\0';
	const char *revision = signed_decimal(key->create_revision);
	const Cell filled[CELLS] = {
		{"LOCK", "Lock", "lock", name_of(row)},
		{"POSITION", "Position", "position", decimal(row->position), decimal(row->position)},
		{"STATE", "State", "state", state_of(row)},
		time_cell(row),
		{"LEASE", "Lease", "lease", key->lease != 0 ? lease_id(key->lease) : ""},
		ttl_cell(row),
		{"USER", "User", "user", has_client && !key->user_unknown ? key->user : NULL},
		{"CLIENT", "Client", "client", has_client ? key->address : NULL},
		{"MEMBER", "Member", "member", member_name(report->responses, key->member_id)},
		{"KEY", "Key", "key", key_of(row)},
		{NULL, "CreateRevision", "create_revision", revision, revision},
		{NULL, "Connection", "connection", has_client ? key->connection : NULL}};

	memcpy(cells, filled, sizeof(filled));
}

static void
print_json_row(const Report *report, const Row *row)
{
	Cell cells[CELLS];

	fill_cells(report, row, cells);
	for (size_t i = 0; i < CELLS; i++)
	{
		printf("%c\"%s\":", i == 0 ? '{' : ',', cells[i].json);
		if (cells[i].text == NULL || cells[i].number != NULL)
			fputs(cells[i].text == NULL ? "null" : cells[i].number, stdout);
		else
			print_json_text(cells[i].text);
	}
	putchar('}');
}

static void
print_json_cycle(const List *cycle)
{
	for (size_t i = 0; i < cycle->count; i++)
	{
		const Row *wait = cycle->items[i];

		printf("%c{\"lease\":\"%s\",\"lock\":", i == 0 ? '[' : ',', lease_id(wait->lease->id));
		print_json_text(escaped(wait->lock->name));
		printf(",\"behind\":\"%s\"}", lease_id(wait[-1].lease->id));
	}
	putchar(']');
}

static void
print_json_report(const Report *report)
{
	const Answers *responses = report->responses;
	const char *comma = "";

	printf("{\"revision\":%" PRId64 ",\"locks\":[", report->revision);
	for (size_t i = 0; i < report->row_count; i++)
	{
		fputs(i > 0 ? "," : "", stdout);
		print_json_row(report, &report->rows[i]);
	}
	fputs("],\"deadlocks\":[", stdout);
	for (size_t i = 0; i < report->deadlocks.count; i++)
	{
		fputs(i > 0 ? "," : "", stdout);
		print_json_cycle(report->deadlocks.items[i]);
	}
	fputs("],\"missing_members\":[", stdout);
	for (size_t i = 0; i < responses->count; i++)
	{
		if (responses->replies[i] != NULL)
			continue;
		printf("%s{\"member\":", comma);
		print_json_text(responses->endpoints[i].member->name);
		fputs(",\"error\":", stdout);
		print_json_text(responses->errors[i]);
		putchar('}');
		comma = ",";
	}
	puts("]}");
}

static void
print_rows(const Report *report)
{
	Table table = {.columns = 0};

	for (size_t i = 0; i < report->row_count; i++)
	{
		Cell cells[CELLS];
		Field fields[CELLS];

		fill_cells(report, &report->rows[i], cells);
		for (size_t k = 0; k < CELLS; k++)
		{
			const Cell *cell = &cells[k];

			fields[k] = (Field){cell->column, cell->name, NULL, FIELD_TEXT, .text = cell->text};
			if (cell->text == NULL || (ctl.format == OUTPUT_FIELDS && cell->number != NULL))
			{
				fields[k].kind = FIELD_WORD;
				fields[k].text = cell->text == NULL ? UNKNOWN : cell->number;
			}
			else if (cell->text[0] == '\0' && ctl.format != OUTPUT_FIELDS)
				fields[k].text = "-";
		}
		if (i == 0)
			table = table_for(fields, CELLS);
		table_add_fields(&table, fields, CELLS);
	}
	if (report->row_count > 0 && ctl.format != OUTPUT_FIELDS)
		print_for_people(&table);
}

static void
print_deadlocks(const Report *report)
{
	for (size_t i = 0; i < report->deadlocks.count; i++)
	{
		const List *cycle = report->deadlocks.items[i];

		puts("\nPossible deadlock:");
		for (size_t k = 0; k < cycle->count; k++)
		{
			const Row *wait = cycle->items[k];

			printf("  lease %s waits for %s behind lease %s\n", lease_id(wait->lease->id),
				   quoted(wait->lock->name.data, wait->lock->name.len),
				   lease_id(wait[-1].lease->id));
		}
	}
}

/* ==== the command ==== */

static void
show_locks(const Answers *responses, MemberLink *members)
{
	Report report = {.responses = responses};

	merge(&report);
	build_graph(&report);
	find_deadlocks(&report);
	fetch_ttls(&report, members);
	if (ctl.format == OUTPUT_JSON)
	{
		print_json_report(&report);
		return;
	}
	print_rows(&report);
	print_deadlocks(&report);
}

int
run_locks(int argc, char **argv)
{
	Rusdpb__LocksRequest request = RUSDPB__LOCKS_REQUEST__INIT;
	MemberLink *members;
	size_t count;
	Answers responses;

	if (argc > 1)
		ctl_fail(EXIT_BAD_ARGS, "locks takes at most one argument, a prefix of lock names");
	if (argc == 1)
		request.prefix = (ProtobufCBinaryData){strlen(argv[0]), (uint8_t *) argv[0]};
	members = all_members(&count);
	responses = ask_members(members, count, &locks_method, &request.base);
	expect_reply(&responses);
	if (ctl.format == OUTPUT_PROTOBUF)
		(void) print_answers_encoded(&responses, "Locks");
	else
		show_locks(&responses, members);
	for (size_t i = 0; i < count; i++)
		if (responses.replies[i] == NULL)
			ctl_complain("the clients of member %s (%s) are unknown: %s",
						 quoted(responses.endpoints[i].member->name,
								strlen(responses.endpoints[i].member->name)),
						 responses.endpoints[i].address, responses.errors[i]);
	close_members(members, count);
	return responses.failed ? EXIT_ERROR : 0;
}

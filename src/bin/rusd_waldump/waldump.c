/*
 * waldump.c
 *	  rusd_waldump: prints what a data directory's log holds, in the order in which it was written.
 *
 * src/bin/rusd_waldump/waldump.c
 */
#include "rusd_fe.h"

#include <unistd.h>

#include "../common/jsontext.h"
#include "base/format/entry.h"
#include "base/format/follow.h"
#include "base/format/walformat.h"
#include "base/utils/array.h"
#include "bootstrap/datadir/classify.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/scanner.h"

/* What the first pass has found, for the second one. */
typedef struct LogSummary
{
	uint64_t cluster_id;
	uint64_t member_id;
	uint64_t segment_bytes;
	uint64_t begin_position; /* where the first batch begins */
	uint64_t end_position;   /* where the last batch ends */
	uint64_t first_index;    /* index of the first entry, or 0 if the log has no entry */
	uint64_t last_index;
	uint64_t commit_index; /* the highest commit index anywhere in the log */
	uint64_t records;
	/* from the control record: the place where the log begins after an installed snapshot */
	LogBegin log_begin;
} LogSummary;

typedef struct LogRecord
{
	uint64_t position; /* where the record's header begins */
	const WalRecordHeader *header;
	const uint8_t *payload;
	bool is_void;      /* a later record, or an installed snapshot, has replaced it */
	bool is_committed; /* this log proves that the record is committed */
} LogRecord;

/* ==== records as text and as JSON (doc/reference/waldump.md) ==== */

/* ---- the log as a whole ---- */

static void
print_summary(const LogSummary *s, bool json)
{
	printf(json ? "{\"log\":{\"cluster\":\"%" PRIx64 "\",\"member\":\"%" PRIx64
				  "\",\"segment_bytes\":%" PRIu64 ",\"begin\":%" PRIu64 ",\"end\":%" PRIu64
				  ",\"records\":%" PRIu64 ",\"first_index\":%" PRIu64 ",\"last_index\":%" PRIu64
				  ",\"commit_index\":%" PRIu64 ",\"snapshot\":{\"position\":%" PRIu64
				  ",\"index\":%" PRIu64 ",\"term\":%" PRIu64 "}}}\n"
				: "# cluster %" PRIx64 ", member %" PRIx64 ", segments of %" PRIu64
				  " bytes, positions %" PRIu64 " to %" PRIu64 ", %" PRIu64
				  " records, indexes %" PRIu64 " to %" PRIu64 ", committed %" PRIu64
				  "; snapshot at position %" PRIu64 ", index %" PRIu64 ", term %" PRIu64 "\n",
		   s->cluster_id, s->member_id, s->segment_bytes, s->begin_position, s->end_position,
		   s->records, s->first_index, s->last_index, s->commit_index, s->log_begin.position,
		   s->log_begin.index, term_untagged(s->log_begin.term));
}

/* ---- JSON: the content of entries ---- */

/* The entry may have any number here: entry_check() does not check it. */
static const char *
print_name_of(const char *const *names, size_t count, uint32_t number)
{
	return number < count && names[number] != NULL ? names[number] : "unknown";
}

static void
json_bytes(const char *name, Bytes bytes)
{
	printf(",\"%s\":", name);
	json_print_base64(bytes.data, bytes.length);
}

static void
json_op(const Op *op)
{
	static const char *const targets[] = {"version", "create", "mod", "value", "lease"};
	static const char *const results[] = {"=", ">", "<", "!="};
	const OpHeader *h = op->header;
	uint32_t target = h->target & 0xff;

	printf("{\"offset\":%u,\"op\":\"%s\"", op->offset, op_kind_name(h->kind));
	if (h->kind == OP_TXN)
		printf(",\"compares\":%u,\"else\":%" PRId64, h->target, h->number);
	else if (h->kind == OP_JUMP)
		printf(",\"to\":%" PRId64, h->number);
	else
	{
		json_bytes("key", op->key);
		if (op->range_end.length > 0)
			json_bytes("range_end", op->range_end);
	}
	if (h->kind == OP_COMPARE)
	{
		printf(",\"target\":\"%s\",\"result\":\"%s\"",
			   print_name_of(targets, lengthof(targets), target),
			   print_name_of(results, lengthof(results), h->target >> 8));
		if (target == 3)
			json_bytes("operand", op->value);
		else
			printf(",\"operand\":%" PRId64, h->number);
	}
	else if (h->kind == OP_RANGE)
		printf(",\"revision\":%" PRId64, h->number);
	else if (h->kind == OP_PUT)
	{
		if (h->flags & OP_IGNORE_VALUE)
			printf(",\"ignore_value\":true");
		else
			json_bytes("value", op->value);
		if (h->flags & OP_IGNORE_LEASE)
			printf(",\"ignore_lease\":true");
		else if (h->number != 0)
			printf(",\"lease\":\"%" PRIx64 "\"", (uint64_t) h->number);
	}
	putchar('}');
}

static void
json_ops(const EntryBody *body)
{
	Op op = {0};

	printf(",\"ops\":");
	for (uint32_t offset = 0; offset < body->length; offset = op.next)
	{
		op_at(body->data, offset, &op);
		putchar(offset == 0 ? '[' : ',');
		json_op(&op);
	}
	putchar(']');
}

/* Prints a string that is stored after its length, and moves *at to the end of the string. */
static void
json_string(const uint8_t **at)
{
	uint32_t length;

	memcpy(&length, *at, sizeof(length));
	json_print_text(*at + sizeof(length), length);
	*at += sizeof(length) + length;
}

static void
json_strings(const uint8_t **at, uint32_t count)
{
	putchar('[');
	for (uint32_t i = 0; i < count; i++)
	{
		fputs(i > 0 ? "," : "", stdout);
		json_string(at);
	}
	putchar(']');
}

static void
json_member(const EntryBody *body)
{
	static const char *const actions[] = {
		[MEMBER_ADD] = "add",
		[MEMBER_REMOVE] = "remove",
		[MEMBER_UPDATE] = "update",
		[MEMBER_PROMOTE] = "promote",
		[MEMBER_PUBLISH] = "publish",
		[MEMBER_DECLARE] = "declare",
		[MEMBER_DECLARE_FIRST] = "declare-first",
	};
	const EntryMember *m = (const EntryMember *) (const void *) body->data;
	const uint8_t *at = body->data + sizeof(*m);

	printf(",\"action\":\"%s\",\"id\":\"%" PRIx64 "\",\"learner\":%s,\"judged_at\":%" PRIu64
		   ",\"name\":",
		   print_name_of(actions, lengthof(actions), m->action), m->member_id,
		   (m->is_learner & MEMBER_LEARNER) != 0 ? "true" : "false", m->judged_at);
	json_string(&at);
	printf(",\"peer_urls\":");
	json_strings(&at, m->peer_url_count);
	printf(",\"client_urls\":");
	json_strings(&at, m->client_url_count);
}

static void
json_nothing(const EntryBody *body)
{
	(void) body;
}

static void
json_compact(const EntryBody *body)
{
	const EntryCompact *compact = (const EntryCompact *) (const void *) body->data;

	printf(",\"revision\":%" PRId64, compact->revision);
}

static void
json_alarm(const EntryBody *body)
{
	const EntryAlarm *alarm = (const EntryAlarm *) (const void *) body->data;

	printf(",\"action\":%u,\"alarm\":%u,\"id\":\"%" PRIx64 "\"", alarm->action, alarm->alarm,
		   alarm->member_id);
}

static void
json_full(const EntryBody *body)
{
	const EntryFull *full = (const EntryFull *) (const void *) body->data;

	printf(",\"id\":\"%" PRIx64 "\",\"state\":\"%s\"", full->member_id,
		   full_state_name(full->state));
}

static void
json_version(const EntryBody *body)
{
	printf(",\"version\":");
	json_print_text(body->data, body->length);
}

static void
json_level(const EntryBody *body)
{
	printf(",\"level\":%" PRIu32, ((const EntryLevel *) (const void *) body->data)->level);
}

static void
json_history(const EntryBody *body)
{
	const EntryHistory *entry = (const EntryHistory *) (const void *) body->data;

	printf(",\"action\":\"%s\",\"value\":\"%" PRIx64 "\"", history_action_name(entry->action),
		   entry->value);
}

static void
json_peer_key(const EntryBody *body)
{
	const EntryPeerKey *entry = (const EntryPeerKey *) (const void *) body->data;

	printf(",\"member\":\"%" PRIx64 "\"", entry->member_id);
}

static void
json_skip(const EntryBody *body)
{
	const EntrySkip *entry = (const EntrySkip *) (const void *) body->data;

	printf(",\"reason\":\"%s\",\"revision\":%" PRId64 ",\"distance\":%" PRIu32,
		   skip_reason_name(entry->reason), entry->revision, entry->distance);
}

static void
json_time(const EntryBody *body)
{
	printf(",\"wall_ms\":%" PRIu64, ((const EntryTime *) (const void *) body->data)->wall_ms);
}

static void
json_point(const EntryBody *body)
{
	const EntryPoint *point = (const EntryPoint *) (const void *) body->data;

	printf(",\"wall_ms\":%" PRIu64 ",\"revision\":%" PRId64 ",\"revision_index\":%" PRIu64
		   ",\"ends_part\":%s",
		   point->wall_ms, point->revision, point->index, point->ends_part != 0 ? "true" : "false");
}

static void
json_lease_grant(const EntryBody *body)
{
	const EntryLeaseGrant *grant = (const EntryLeaseGrant *) (const void *) body->data;

	printf(",\"lease\":\"%" PRIx64 "\",\"ttl\":%" PRId64 ",\"granted\":%" PRId64,
		   (uint64_t) grant->id, grant->ttl, grant->granted);
}

static void
json_lease_revoke(const EntryBody *body)
{
	const EntryLeaseRevoke *revoke = (const EntryLeaseRevoke *) (const void *) body->data;

	printf(",\"lease\":\"%" PRIx64 "\"", (uint64_t) revoke->id);
	if (revoke->granted_at != 0)
		printf(",\"granted_at\":%" PRIu64, revoke->granted_at);
}

static void
json_lease_remaining(const EntryBody *body)
{
	const EntryLeaseRemaining *leases = (const EntryLeaseRemaining *) (const void *) body->data;

	printf(",\"leases\":[");
	for (size_t i = 0; i < body->length / sizeof(leases[0]); i++)
		printf("%s{\"lease\":\"%" PRIx64 "\",\"granted_at\":%" PRIu64 ",\"remaining\":%" PRId64 "}",
			   i > 0 ? "," : "", (uint64_t) leases[i].id, leases[i].granted_at,
			   leases[i].remaining);
	putchar(']');
}

/* Hashes of passwords are left out: nobody who reads a dump needs them. */
static void
json_auth(const EntryBody *body)
{
	AuthEntry auth = entry_auth(body);

	printf(",\"action\":\"%s\"", auth_action_name(auth.action));
	if (auth.action > AUTH_DISABLE)
		json_bytes(auth.action < AUTH_ROLE_ADD ? "user" : "role", auth.name);
	if (auth.action == AUTH_USER_ADD)
		printf(",\"no_password\":%s", auth.option != 0 ? "true" : "false");
	if (auth.action == AUTH_USER_GRANT || auth.action == AUTH_USER_REVOKE)
		json_bytes("role", auth.second);
	if (auth.action == AUTH_ROLE_PERMIT)
		printf(",\"type\":%" PRId32, auth.option);
	if ((auth.flags & AUTH_REPLACES_ALL) != 0)
		printf(",\"replaces_all\":true");
	if ((auth.flags & AUTH_ALLOWS_PASSWORD) != 0)
		printf(",\"allows_password\":true");
	if ((auth.flags & AUTH_IF_UNCHANGED) != 0)
		printf(",\"if_unchanged\":true");
	if (auth.action == AUTH_ROLE_PERMIT || auth.action == AUTH_ROLE_FORBID)
	{
		json_bytes("key", auth.second);
		json_bytes("range_end", auth.third);
	}
}

static void
json_token(const EntryBody *body)
{
	printf(",\"user\":%" PRIu32, ((const EntryToken *) (const void *) body->data)->user);
}

static void
json_budget(const EntryBody *body)
{
	const EntryBudget *budget = (const EntryBudget *) (const void *) body->data;

	json_bytes(budget_of_name(budget->of), entry_budget_name(body));
	for (uint32_t i = 0; i < BUDGET_LIMITS; i++)
		if (budget->limits[i] == BUDGET_NONE)
			printf(",\"%s\":null", budget_limit_name(i));
		else if (budget->limits[i] != 0)
			printf(",\"%s\":%" PRIu64, budget_limit_name(i), budget->limits[i]);
}

/*
 * Prints an entry that a cluster writes while it follows another cluster.  If the entry has
 * versions of keys, prints them too.  Other items are only counted.
 */
static void
json_follow(const EntryBody *body)
{
	const EntryFollow *follow = (const EntryFollow *) (const void *) body->data;
	const EntryVersion *version = follow_versions(follow);

	printf(",\"action\":\"%s\",\"source\":\"%" PRIx64 "\",\"items\":%" PRIu32
		   ",\"number\":%" PRIu64,
		   follow_action_name(follow->action), follow->source, follow->count, follow->number);
	if (follow->action != FOLLOW_VERSIONS)
		return;
	printf(",\"versions\":[");
	for (uint32_t i = 0; i < follow->count; i++, version = version_next(version))
	{
		fputs(i > 0 ? "," : "", stdout);
		printf("{\"revision\":%" PRId64 ",\"sub\":%" PRIu64, version->main, version->sub);
		json_bytes("key", version_key(version));
		if (version->is_tombstone == 0)
		{
			json_bytes("value", version_value(version));
			printf(",\"create_revision\":%" PRId64 ",\"version\":%" PRId64 ",\"lease\":\"%" PRIx64
				   "\"",
				   version->create_revision, version->version, (uint64_t) version->lease);
		}
		putchar('}');
	}
	putchar(']');
}

static void
json_hard_state(const EntryBody *body)
{
	HardState state;

	memcpy(&state, body->data, sizeof(state));
	printf(",\"state\":{\"term\":%" PRIu64 ",\"vote\":\"%" PRIx64 "\",\"commit_index\":%" PRIu64
		   ",\"commit_term\":%" PRIu64 "}",
		   state.term, state.vote, state.commit_index, term_untagged(state.commit_term));
}

/* Call these functions only for entries that have passed entry_check(). */
static void (*const json_bodies[ENTRY_KIND_END])(const EntryBody *body) = {
#define RUSD_ENTRY(number, symbol, title, proposer, space, subject, payload, ...)                  \
	[number] = json_##payload,
#define RUSD_LOCAL_ENTRY(number, symbol, title, proposer, payload) [number] = json_##payload,
#include "base/format/entrylist.h"
#undef RUSD_ENTRY
};

/* ---- records ---- */

/*
 * Returns the id of the client request that waits for this entry.  If there is none, member_id is
 * 0.
 */
static RequestId
requester(const LogRecord *r)
{
	EntryHeader header = {.flags = 0};

	if (entry_header_bytes(r->header->kind) > 0)
		memcpy(&header, r->payload, sizeof(header));
	return header.id;
}

static void
json_record(const LogRecord *r, bool decodes)
{
	uint32_t kind = r->header->kind;

	printf("{\"position\":%" PRIu64 ",\"index\":%" PRIu64 ",\"term\":%" PRIu64 ",\"kind\":\"%s\"",
		   r->position, r->header->index, term_untagged(r->header->term), entry_kind_name(kind));
	if (term_is_tagged(r->header->term))
		printf(",\"term_tag\":\"%08" PRIx32 "\"", (uint32_t) r->header->term);
	if (r->header->index != 0)
		printf(",\"committed\":%s,\"void\":%s", r->is_committed ? "true" : "false",
			   r->is_void ? "true" : "false");
	if (!decodes)
	{
		printf(",\"undecodable\":");
		json_print_base64(r->payload, kind == ENTRY_PEER_KEY ? 0 : r->header->length);
	}
	else
	{
		EntryBody body = entry_body(kind, r->payload, r->header->length);
		RequestId id = requester(r);

		if (id.member_id != 0)
			printf(",\"request\":{\"member\":\"%" PRIx64 "\",\"incarnation\":\"%" PRIx64
				   "\",\"slot\":%u,\"generation\":%u,\"sequence\":%" PRIu64 "}",
				   id.member_id, id.incarnation, id.slot, id.generation, id.sequence);
		json_bodies[kind](&body);
	}
	puts("}");
}

static void
text_record(const LogRecord *r, bool decodes)
{
	const char *state = r->header->index == 0 ? "local"
						: r->is_void          ? "void"
						: r->is_committed     ? "committed"
											  : "open";
	char line[1024];

	printf("%-12" PRIu64 " %8" PRIu64 " term %-4" PRIu64 " %-9s ", r->position, r->header->index,
		   term_untagged(r->header->term), state);
	entry_describe(r->header->kind, r->payload, r->header->length, line, sizeof(line));
	fputs(line, stdout);
	if (decodes)
	{
		RequestId id = requester(r);

		if (id.member_id != 0)
			printf("  [request %" PRIx64 "/%" PRIx64 "/%u.%u/%" PRIu64 "]", id.member_id,
				   id.incarnation, id.slot, id.generation, id.sequence);
	}
	putchar('\n');
}

/* Returns false if the payload is not a valid entry of its kind.  The printed line says so too. */
static bool
waldump_print_record(const LogRecord *r, bool json)
{
	bool decodes = entry_check(r->header->kind, r->payload, r->header->length) == RUSD_OK;

	if (json)
		json_record(r, decodes);
	else
		text_record(r, decodes);
	return decodes;
}

/* ==== the program ==== */

/*
 * The program reads the log twice.  The first pass finds where the log ends, which entries are
 * committed, and which records were replaced by later ones.  The second pass prints the records.
 *
 * It writes nothing and locks nothing.  So it can be used on a stopped node, on a copy, and on a
 * running node, where it prints what has been written so far.
 */

#define EXIT_DAMAGED 1
#define EXIT_USAGE 2

typedef struct Options
{
	const char *directory;
	bool json;
	bool only_committed;
} Options;

/* For each record with an index: this index, and after survey() whether the record is void. */
typedef struct Indexes
{
	uint64_t *of;
	size_t count;
	size_t room;
} Indexes;

typedef struct Dump
{
	FileOps *fs;
	const Options *options;
	LogSummary summary;
	Indexes indexes;
	Status status; /* the result of the first pass, later of the whole program */
	char message[512];
	uint64_t undecodable;
	size_t printed;   /* entries that the second pass has seen */
	bool has_changed; /* the second pass does not begin where the first one did */
} Dump;

does_not_return static void
waldump_leave(int status)
{
	if (fflush(stdout) != 0 || ferror(stdout))
	{
		fprintf(stderr, "rusd_waldump: could not write to standard output: %s\n", strerror(errno));
		exit(EXIT_DAMAGED);
	}
	exit(status);
}

void
check_failed(const char *condition, const char *file, int line)
{
	fprintf(stderr, "rusd_waldump: check failed: %s (%s:%d)\n", condition, file, line);
	abort();
}

/* ---- first pass ---- */

static void
note_begin(WalScanner *scanner, uint64_t index)
{
	LogSummary *s = &((Dump *) scanner->arg)->summary;

	(void) index;
	s->cluster_id = scanner->opening.cluster_id;
	s->member_id = scanner->opening.member_id;
	s->segment_bytes = scanner->opening.segment_bytes;
	s->begin_position = s->end_position = scanner->position;
}

/* Adds one batch to the summary. */
static Status
note_batch(WalScanner *scanner, const WalBatchHeader *batch)
{
	Dump *d = scanner->arg;
	LogSummary *s = &d->summary;
	Indexes *known = &d->indexes;
	const WalRecordHeader *r = wal_batch_first_record(batch);

	s->end_position = scanner->position;
	for (uint32_t i = 0; i < batch->record_count; i++, r = wal_record_next(r))
	{
		s->records++;
		if (r->index == 0)
			continue;
		/* Records from before an installed snapshot are void.  UINT64_MAX marks them as such. */
		if (!array_reserve(known->of, known->room, known->count + 1))
			return RUSD_NO_MEMORY;
		known->of[known->count++] = batch->position < s->log_begin.position ? UINT64_MAX : r->index;
		if (s->first_index == 0)
			s->first_index = r->index;
		s->last_index = r->index;
	}
	return RUSD_OK;
}

static void
survey(Dump *d)
{
	uint64_t lowest = UINT64_MAX;
	WalScanner scanner = {.fs = d->fs, .arg = d, .on_resume = note_begin, .on_batch = note_batch};

	d->status = wal_scanner_read(&scanner, UINT64_MAX);
	wal_scanner_close(&scanner);
	d->summary.commit_index = Max(scanner.hard_state.commit_index, d->summary.log_begin.index);
	if (d->status == RUSD_NO_MEMORY)
		snprintf(d->message, sizeof(d->message), "out of memory");
	else if (d->status == RUSD_NOT_FOUND)
		snprintf(d->message, sizeof(d->message), "the directory contains no WAL");
	else
		snprintf(d->message, sizeof(d->message), "%s: %s", scanner.fault.file, scanner.fault.text);
	/* A record is void if a later one has the same or a lower index. */
	for (size_t k = d->indexes.count; k-- > 0;)
	{
		uint64_t index = d->indexes.of[k];

		d->indexes.of[k] = index >= lowest || index == UINT64_MAX;
		lowest = Min(lowest, index);
	}
}

/* ---- second pass ---- */

static void
check_begin(WalScanner *scanner, uint64_t index)
{
	Dump *d = scanner->arg;

	(void) index;
	d->has_changed |= scanner->position != d->summary.begin_position;
}

static Status
print_batch(WalScanner *scanner, const WalBatchHeader *batch)
{
	Dump *d = scanner->arg;
	const WalRecordHeader *r = wal_batch_first_record(batch);

	if (d->has_changed)
		return RUSD_AGAIN;
	for (uint32_t i = 0; i < batch->record_count; i++, r = wal_record_next(r))
	{
		LogRecord record = {.header = r, .payload = (const uint8_t *) (r + 1)};

		record.position =
			batch->position + (uint64_t) ((const uint8_t *) r - (const uint8_t *) batch);
		if (r->index != 0)
		{
			record.is_void = d->indexes.of[d->printed++] != 0;
			record.is_committed = !record.is_void && r->index <= d->summary.commit_index;
		}
		if (d->options->only_committed && !record.is_committed)
			continue;
		if (!waldump_print_record(&record, d->options->json))
			d->undecodable++;
	}
	return RUSD_OK;
}

/* Prints all records.  Returns false if the WAL has changed since the first pass began. */
static bool
print_all(Dump *d)
{
	WalScanner scanner = {.fs = d->fs, .arg = d, .on_resume = check_begin, .on_batch = print_batch};
	Status status = wal_scanner_read(&scanner, d->summary.end_position);

	wal_scanner_close(&scanner);
	return status == RUSD_OK && !d->has_changed && scanner.position == d->summary.end_position;
}

/* ---- the program ---- */

static int
dump(const Options *options)
{
	Dump d = {.options = options};
	ControlRecord control;
	DirFacts facts;

	(void) datadir_classify(options->directory, "", &facts);
	d.fs = fs_os_open(facts.data->path);
	if (d.fs == NULL)
	{
		fprintf(stderr, "rusd_waldump: %s: %s\n", options->directory, strerror(errno));
		return EXIT_DAMAGED;
	}
	/* An installed snapshot moves the beginning of the log: all records before it are void. */
	d.status = control_read(d.fs, &control);
	if (d.status == RUSD_OK)
		d.summary.log_begin = control.log_begin;
	if (d.status == RUSD_OK || d.status == RUSD_NOT_FOUND)
		survey(&d);
	else
		snprintf(d.message, sizeof(d.message), "the control record %s",
				 d.status == RUSD_DAMAGED ? "is damaged" : "cannot be read");
	if (d.summary.segment_bytes != 0)
	{
		print_summary(&d.summary, options->json);
		/* A segment that was recycled during the first pass has only looked corrupt. */
		if (!print_all(&d))
		{
			d.status = RUSD_AGAIN;
			snprintf(
				d.message, sizeof(d.message),
				"the running node changed the WAL while it was being read: run this command again");
		}
	}
	if (d.status == RUSD_OK && d.undecodable > 0)
	{
		d.status = RUSD_DAMAGED;
		snprintf(d.message, sizeof(d.message), "%" PRIu64 " entries do not decode", d.undecodable);
	}
	fflush(stdout);
	if (d.status != RUSD_OK)
		fprintf(stderr, "rusd_waldump: %s: %s\n", options->directory, d.message);
	free(d.indexes.of);
	fs_os_close(d.fs);
	return d.status == RUSD_OK ? 0 : EXIT_DAMAGED;
}

static bool
is_option(const char *argument, const char *letter, const char *name)
{
	return strcmp(argument, letter) == 0 || strcmp(argument, name) == 0;
}

static void
print_usage(FILE *to)
{
	fputs("rusd_waldump prints the WAL records of a data directory in the order they were "
		  "written.\n\n"
		  "Usage:\n"
		  "  rusd_waldump [OPTIONS] DATA-DIR\n\n"
		  "Options:\n"
		  "  -c, --committed  print only entries that are known to be committed\n"
		  "  -h, --help       show this help\n"
		  "  -j, --json       print one JSON object per line\n"
		  "  -V, --version    show the version\n\n"
		  "Exit status: 0 success, 1 missing or corrupt WAL (earlier records are printed), 2 usage "
		  "error.\n",
		  to);
}

int
main(int argc, char **argv)
{
	Options options = {0};

	for (int i = 1; i < argc; i++)
	{
		if (is_option(argv[i], "-h", "--help"))
		{
			print_usage(stdout);
			waldump_leave(0);
		}
		if (is_option(argv[i], "-V", "--version"))
		{
			puts("rusd_waldump " RUSD_VERSION_STRING);
			waldump_leave(0);
		}
		if (is_option(argv[i], "-j", "--json"))
			options.json = true;
		else if (is_option(argv[i], "-c", "--committed"))
			options.only_committed = true;
		else if (argv[i][0] != '-' && options.directory == NULL)
			options.directory = argv[i];
		else
		{
			fprintf(stderr, "rusd_waldump: %s \"%s\"\n",
					argv[i][0] == '-' ? "unknown option" : "one directory only, not also", argv[i]);
			return EXIT_USAGE;
		}
	}
	if (options.directory == NULL)
	{
		print_usage(stderr);
		return EXIT_USAGE;
	}
	waldump_leave(dump(&options));
}

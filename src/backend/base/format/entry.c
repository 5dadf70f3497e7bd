/*
 * entry.c
 *	  Checks and describes entries of every kind.
 *
 * The functions are pure.  Any process and the tools may call them.  The tables are made from
 * entrylist.h.  The operations of entries that change keys are in ops.c.
 *
 * src/backend/base/format/entry.c
 */
#include "rusd.h"

#include <stdarg.h>

#include "base/format/entry.h"
#include "base/format/follow.h"
#include "base/format/walformat.h"

/* Integers are written to disk and into messages in the byte order of memory. */
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "rusd needs a little-endian processor");

/* entry_describe() shows at most this many bytes of a key. */
#define SHOWN_BYTES 32

typedef struct Line
{
	char *next;
	size_t left; /* free bytes, one of them for the final NUL */
} Line;

/* ---- a line for people ---- */

static void line_add(Line *line, const char *format, ...) printf_like(2, 3);

static void
line_add(Line *line, const char *format, ...)
{
	va_list args;
	int written;

	va_start(args, format);
	written = vsnprintf(line->next, line->left, format, args);
	va_end(args);
	if (written < 0)
		return;
	if ((size_t) written >= line->left)
		written = (int) line->left - 1;
	line->next += written;
	line->left -= (size_t) written;
}

static void
line_add_bytes(Line *line, Bytes bytes)
{
	size_t shown = Min(bytes.length, (size_t) SHOWN_BYTES);

	line_add(line, "\"");
	for (size_t i = 0; i < shown; i++)
	{
		uint8_t c = bytes.data[i];

		if (c >= ' ' && c < 127 && c != '"' && c != '\\')
			line_add(line, "%c", c);
		else
			line_add(line, "\\x%02x", c);
	}
	line_add(line, shown < bytes.length ? "\"..." : "\"");
}

/* ---- entries without a body ---- */

static bool
check_nothing(const EntryBody *body)
{
	return body->length == 0;
}

static void
describe_nothing(Line *line, const EntryBody *body)
{
	(void) line;
	(void) body;
}

/* ---- entries whose body is one struct ---- */

#define STRUCT_ENTRY(payload, Type)                                                                \
	static bool check_##payload(const EntryBody *body)                                             \
	{                                                                                              \
		return body->length == sizeof(Type);                                                       \
	}

STRUCT_ENTRY(compact, EntryCompact)
STRUCT_ENTRY(alarm, EntryAlarm)
STRUCT_ENTRY(level, EntryLevel)
STRUCT_ENTRY(time, EntryTime)
STRUCT_ENTRY(point, EntryPoint)
STRUCT_ENTRY(token, EntryToken)
STRUCT_ENTRY(hard_state, HardState)

/* ---- ops ---- */

static bool
check_ops(const EntryBody *body)
{
	OpKind first = body->kind == ENTRY_PUT ? OP_PUT : body->kind == ENTRY_TXN ? OP_TXN : OP_DELETE;

	return ops_are_sound(body->data, (uint32_t) body->length, first);
}

const char *
op_kind_name(uint32_t kind)
{
	static const char *const names[] = {
		[OP_PUT] = "put", [OP_DELETE] = "delete",   [OP_RANGE] = "range",
		[OP_TXN] = "txn", [OP_COMPARE] = "compare", [OP_JUMP] = "jump"};

	return kind < lengthof(names) && names[kind] != NULL ? names[kind] : "unknown";
}

static void
describe_op(Line *line, const Op *op)
{
	const OpHeader *header = op->header;

	line_add(line, " %s(", op_kind_name(header->kind));
	if (header->kind == OP_JUMP)
		line_add(line, "to %" PRId64, header->number);
	else if (header->kind == OP_TXN)
		line_add(line, "%u compares, else at %" PRId64, header->target, header->number);
	else
		line_add_bytes(line, op->key);
	if (op->range_end.length > 0)
	{
		line_add(line, "..");
		line_add_bytes(line, op->range_end);
	}
	if (header->kind == OP_PUT)
		line_add(line, ", %u bytes", header->value_length);
	if (header->kind == OP_PUT && header->number != 0)
		line_add(line, ", lease %" PRIx64, (uint64_t) header->number);
	line_add(line, ")");
}

static void
describe_ops(Line *line, const EntryBody *body)
{
	uint32_t offset = 0;

	while (offset < body->length && line->left > 1)
	{
		Op op;

		op_at(body->data, offset, &op);
		describe_op(line, &op);
		offset = op.next;
	}
}

/* ---- compact ---- */

static void
describe_compact(Line *line, const EntryBody *body)
{
	const EntryCompact *compact = (const EntryCompact *) (const void *) body->data;

	line_add(line, " revision=%" PRId64 "%s%s", compact->revision,
			 compact->physical ? " physical" : "", compact->for_room ? " for room" : "");
}

/* ---- alarm ---- */

static void
describe_alarm(Line *line, const EntryBody *body)
{
	const EntryAlarm *alarm = (const EntryAlarm *) (const void *) body->data;

	line_add(line, " action=%u alarm=%u member=%" PRIx64, alarm->action, alarm->alarm,
			 alarm->member_id);
}

/* ---- full ---- */

static bool
check_full(const EntryBody *body)
{
	return body->length == sizeof(EntryFull) &&
		   ((const EntryFull *) (const void *) body->data)->state < FULL_STATE_END;
}

const char *
full_state_name(uint32_t state)
{
	static const char *const names[FULL_STATE_END] = {
		[FULL_NOT] = "has room", [FULL_SERVES] = "serves", [FULL_STOPS] = "stops"};

	return state < FULL_STATE_END ? names[state] : "unknown";
}

static void
describe_full(Line *line, const EntryBody *body)
{
	const EntryFull *full = (const EntryFull *) (const void *) body->data;

	line_add(line, " member=%" PRIx64 " %s", full->member_id, full_state_name(full->state));
}

/* ---- member ---- */

static bool
check_member(const EntryBody *body)
{
	const EntryMember *member = (const EntryMember *) (const void *) body->data;
	size_t offset = sizeof(*member);
	uint64_t strings;
	uint32_t string;

	if (body->length < sizeof(*member) || member->action < MEMBER_ADD ||
		member->action > MEMBER_DECLARE_FIRST ||
		(member->action == MEMBER_PUBLISH) != (body->kind == ENTRY_MEMBER_ATTRIBUTES))
		return false;
	strings = (uint64_t) 1 + member->peer_url_count + member->client_url_count;
	for (uint64_t i = 0; i < strings; i++)
	{
		if (body->length - offset < sizeof(string))
			return false;
		memcpy(&string, body->data + offset, sizeof(string));
		offset += sizeof(string);
		if (string > body->length - offset || (i == 0 && string != member->name_length))
			return false;
		offset += string;
	}
	return offset == body->length;
}

static void
describe_member(Line *line, const EntryBody *body)
{
	const EntryMember *member = (const EntryMember *) (const void *) body->data;

	line_add(line, " action=%u member=%" PRIx64 "%s%s name=", member->action, member->member_id,
			 (member->is_learner & MEMBER_LEARNER) != 0 ? " learner" : "",
			 (member->is_learner & MEMBER_WITNESS) != 0 ? " witness" : "");
	line_add_bytes(line, (Bytes){body->data + sizeof(*member) + 4, member->name_length});
}

/* ---- version ---- */

static bool
check_version(const EntryBody *body)
{
	return body->length > 0;
}

static void
describe_version(Line *line, const EntryBody *body)
{
	line_add(line, " ");
	line_add_bytes(line, (Bytes){body->data, body->length});
}

/* ---- level, time ---- */

static void
describe_level(Line *line, const EntryBody *body)
{
	line_add(line, " %" PRIu32, ((const EntryLevel *) (const void *) body->data)->level);
}

static void
describe_time(Line *line, const EntryBody *body)
{
	line_add(line, " %" PRIu64 " ms", ((const EntryTime *) (const void *) body->data)->wall_ms);
}

/* ---- history ---- */

const char *
history_action_name(uint32_t action)
{
	static const char *const names[] = {
		[HISTORY_START] = "start", [HISTORY_FORK] = "fork", [HISTORY_RESTORE] = "restore"};

	return action < lengthof(names) ? names[action] : NULL;
}

static bool
check_history(const EntryBody *body)
{
	const EntryHistory *entry = (const EntryHistory *) (const void *) body->data;

	return body->length == sizeof(*entry) && entry->value != 0 &&
		   history_action_name(entry->action) != NULL;
}

static void
describe_history(Line *line, const EntryBody *body)
{
	const EntryHistory *entry = (const EntryHistory *) (const void *) body->data;

	line_add(line, " %s %" PRIx64, history_action_name(entry->action), entry->value);
}

/* ---- peer key ---- */

static bool
check_peer_key(const EntryBody *body)
{
	return body->length == sizeof(EntryPeerKey);
}

static void
describe_peer_key(Line *line, const EntryBody *body)
{
	const EntryPeerKey *entry = (const EntryPeerKey *) (const void *) body->data;

	line_add(line, " member %" PRIx64, entry->member_id);
}

/* ---- skip ---- */

const char *
skip_reason_name(uint32_t reason)
{
	static const char *const names[] = {[SKIP_RESTORED] = "restored", [SKIP_FORCED] = "forced"};

	return reason < lengthof(names) ? names[reason] : NULL;
}

static bool
check_skip(const EntryBody *body)
{
	const EntrySkip *entry = (const EntrySkip *) (const void *) body->data;

	return body->length == sizeof(*entry) && entry->revision > 0 && entry->revision < INT64_MAX &&
		   skip_reason_name(entry->reason) != NULL;
}

static void
describe_skip(Line *line, const EntryBody *body)
{
	const EntrySkip *entry = (const EntrySkip *) (const void *) body->data;

	line_add(line, " %s revision=%" PRId64, skip_reason_name(entry->reason), entry->revision);
	if (entry->distance != 0)
		line_add(line, " distance=%" PRIu32, entry->distance);
}

/* ---- point ---- */

static void
describe_point(Line *line, const EntryBody *body)
{
	const EntryPoint *point = (const EntryPoint *) (const void *) body->data;

	line_add(line, " %" PRIu64 " ms, revision %" PRId64 " at index %" PRIu64 "%s", point->wall_ms,
			 point->revision, point->index, point->ends_part != 0 ? ", ends a part" : "");
}

/* ---- leases ---- */

static bool
check_lease_grant(const EntryBody *body)
{
	const EntryLeaseGrant *grant = (const EntryLeaseGrant *) (const void *) body->data;

	/* 0 is not a valid id.  The TTL must be above 0, because the leader relies on that. */
	return body->length == sizeof(*grant) && grant->id != 0 && grant->granted > 0 &&
		   grant->granted >= grant->ttl;
}

static void
describe_lease_grant(Line *line, const EntryBody *body)
{
	const EntryLeaseGrant *grant = (const EntryLeaseGrant *) (const void *) body->data;

	line_add(line, " %" PRIx64 " for %" PRId64 " s", (uint64_t) grant->id, grant->granted);
}

static bool
check_lease_revoke(const EntryBody *body)
{
	return body->length == sizeof(EntryLeaseRevoke) ||
		   body->length == sizeof(EntryLeaseRevoke) + sizeof(EntryLeaseJudged);
}

static void
describe_lease_revoke(Line *line, const EntryBody *body)
{
	const EntryLeaseRevoke *revoke = (const EntryLeaseRevoke *) (const void *) body->data;

	line_add(line, " %" PRIx64, (uint64_t) revoke->id);
	if (revoke->granted_at != 0)
		line_add(line, " granted at index %" PRIu64 ": expired", revoke->granted_at);
}

static bool
check_lease_remaining(const EntryBody *body)
{
	return body->length > 0 && body->length % sizeof(EntryLeaseRemaining) == 0;
}

static void
describe_lease_remaining(Line *line, const EntryBody *body)
{
	const EntryLeaseRemaining *leases = (const EntryLeaseRemaining *) (const void *) body->data;

	for (size_t i = 0; i < body->length / sizeof(leases[0]) && line->left > 1; i++)
		line_add(line, "%s %" PRIx64 " %" PRId64 " s", i > 0 ? "," : "", (uint64_t) leases[i].id,
				 leases[i].remaining);
}

/* ---- users, roles, tokens: hashes and digests are never shown ---- */

static bool
check_auth(const EntryBody *body)
{
	const EntryAuth *auth = (const EntryAuth *) (const void *) body->data;

	return body->length >= sizeof(*auth) && auth->action >= AUTH_ENABLE &&
		   auth->action < AUTH_ACTION_END &&
		   body->length - sizeof(*auth) ==
			   (uint64_t) auth->name_length + auth->second_length + auth->third_length;
}

const char *
auth_action_name(uint32_t action)
{
	static const char *const names[AUTH_ACTION_END] = {
		[AUTH_ENABLE] = "enable",
		[AUTH_DISABLE] = "disable",
		[AUTH_USER_ADD] = "user-add",
		[AUTH_USER_DELETE] = "user-delete",
		[AUTH_USER_PASSWORD] = "user-password",
		[AUTH_USER_GRANT] = "user-grant",
		[AUTH_USER_REVOKE] = "user-revoke",
		[AUTH_ROLE_ADD] = "role-add",
		[AUTH_ROLE_DELETE] = "role-delete",
		[AUTH_ROLE_PERMIT] = "role-permit",
		[AUTH_ROLE_FORBID] = "role-forbid",
	};

	return action < AUTH_ACTION_END && names[action] != NULL ? names[action] : "unknown";
}

static void
describe_auth(Line *line, const EntryBody *body)
{
	AuthEntry auth = entry_auth(body);

	line_add(line, " %s", auth_action_name(auth.action));
	if (auth.action > AUTH_DISABLE)
	{
		line_add(line, " ");
		line_add_bytes(line, auth.name);
	}
	if (auth.action >= AUTH_USER_GRANT && auth.second.length > 0)
	{
		line_add(line, " ");
		line_add_bytes(line, auth.second);
	}
	if (auth.third.length > 0)
	{
		line_add(line, "..");
		line_add_bytes(line, auth.third);
	}
}

static void
describe_token(Line *line, const EntryBody *body)
{
	line_add(line, " of user %" PRIu32, ((const EntryToken *) (const void *) body->data)->user);
}

/* ---- budgets ---- */

static bool
check_budget(const EntryBody *body)
{
	const EntryBudget *budget = (const EntryBudget *) (const void *) body->data;

	return body->length > sizeof(*budget) && budget->of > 0 && budget->of < BUDGET_OF_END &&
		   budget->name_length <= BUDGET_NAME_MAX &&
		   body->length - sizeof(*budget) == budget->name_length;
}

const char *
budget_of_name(uint32_t of)
{
	return of == BUDGET_OF_PREFIX ? "prefix" : "user";
}

const char *
budget_limit_name(uint32_t limit)
{
	static const char *const names[BUDGET_LIMITS] = {[BUDGET_BYTES] = "bytes",
													 [BUDGET_WRITES] = "writes",
													 [BUDGET_WATCHES] = "watches",
													 [BUDGET_CONNECTIONS] = "connections"};

	return limit < BUDGET_LIMITS ? names[limit] : "unknown";
}

static void
describe_budget(Line *line, const EntryBody *body)
{
	const EntryBudget *budget = (const EntryBudget *) (const void *) body->data;

	line_add(line, " of %s ", budget_of_name(budget->of));
	line_add_bytes(line, entry_budget_name(body));
	for (uint32_t i = 0; i < BUDGET_LIMITS; i++)
		if (budget->limits[i] == BUDGET_NONE)
			line_add(line, ", %s without limit", budget_limit_name(i));
		else if (budget->limits[i] != 0)
			line_add(line, ", %" PRIu64 " %s", budget->limits[i], budget_limit_name(i));
}

/* ---- data of another cluster ---- */

static bool
check_follow(const EntryBody *body)
{
	return follow_entry_is_valid(body->data, body->length);
}

static void
describe_follow(Line *line, const EntryBody *body)
{
	const EntryFollow *follow = (const EntryFollow *) (const void *) body->data;

	line_add(line, " %s of cluster %" PRIx64, follow_action_name(follow->action), follow->source);
	if (follow->count > 0)
		line_add(line, ", %" PRIu32 " items", follow->count);
	if (follow->number > 0)
		line_add(line, ", number %" PRIu64, follow->number);
}

/* ---- records of one member ---- */

static void
describe_hard_state(Line *line, const EntryBody *body)
{
	HardState state;

	memcpy(&state, body->data, sizeof(state));
	line_add(line, " term=%" PRIu64 " vote=%" PRIx64 " commit=%" PRIu64 " of term %" PRIu64,
			 state.term, state.vote, state.commit_index, term_untagged(state.commit_term));
}

/* ---- all kinds ---- */

typedef enum EntrySpace
{
	SPACE_TAKES,
	SPACE_FREES,
	SPACE_ALWAYS
} EntrySpace;

typedef struct Kind
{
	const char *name;
	bool (*check)(const EntryBody *body);
	void (*describe)(Line *line, const EntryBody *body);
	EntrySpace space;
	uint32_t level;
} Kind;

static const Kind kinds[ENTRY_KIND_END] = {
#define RUSD_ENTRY(number, symbol, title, proposer, room, subject, payload, takes, applied, since, \
				   rights)                                                                         \
	[number] = {.name = title,                                                                     \
				.check = check_##payload,                                                          \
				.describe = describe_##payload,                                                    \
				.space = SPACE_##room,                                                             \
				.level = LEVEL_##since},
#define RUSD_LOCAL_ENTRY(number, symbol, title, proposer, payload)                                 \
	[number] = {.name = title, .check = check_##payload, .describe = describe_##payload},
#include "base/format/entrylist.h"
#undef RUSD_ENTRY
};

#define RUSD_ENTRY(number, symbol, title, proposer, room, subject, payload, takes, applied, since, \
				   rights)                                                                         \
	StaticAssert(LEVEL_##since == LEVEL_ANY || LEVEL_##since > LEVEL_OLDEST,                       \
				 "ENTRY_" #symbol " names no gate");
#include "base/format/entrylist.h"
#undef RUSD_ENTRY

/* Returns NULL if the kind is not on the list. */
static const Kind *
find_kind(uint32_t kind)
{
	return kind < ENTRY_KIND_END && kinds[kind].name != NULL ? &kinds[kind] : NULL;
}

uint32_t
entry_level(uint32_t kind)
{
	const Kind *found = find_kind(kind);

	return found == NULL ? UINT32_MAX : found->level;
}

const char *
entry_kind_name(uint32_t kind)
{
	const Kind *found = find_kind(kind);

	return found == NULL ? "unknown" : found->name;
}

Status
entry_check(uint32_t kind, const uint8_t *payload, size_t length)
{
	const Kind *found = find_kind(kind);
	EntryBody body;

	if (found == NULL || length < entry_header_bytes(kind) || length > INT32_MAX)
		return RUSD_INVALID;
	body = entry_body(kind, payload, length);
	return found->check(&body) ? RUSD_OK : RUSD_INVALID;
}

bool
entry_frees_space(uint32_t kind, const uint8_t *payload, size_t length)
{
	const Kind *found = find_kind(kind);
	EntryBody body;

	if (found == NULL || found->space == SPACE_TAKES)
		return false;
	body = entry_body(kind, payload, length);
	return found->space == SPACE_ALWAYS || found->check != check_ops ||
		   !ops_have_put(body.data, (uint32_t) body.length);
}

void
entry_describe(uint32_t kind, const uint8_t *payload, size_t length, char *buffer, size_t size)
{
	Line line = {buffer, size};
	EntryBody body;

	if (size == 0)
		return;
	buffer[0] = '\0';
	line_add(&line, "%s", entry_kind_name(kind));
	if (entry_check(kind, payload, length) != RUSD_OK)
	{
		line_add(&line, " (%zu bytes that do not decode)", length);
		return;
	}
	body = entry_body(kind, payload, length);
	find_kind(kind)->describe(&line, &body);
}

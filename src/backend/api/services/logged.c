/*
 * logged.c
 *	  Translates requests from etcd's WAL into rusd's Raft log entries.
 *
 * An etcd entry records the requesting user and the auth revision at that time.  etcd checks
 * permissions at apply time: the entry has no effect if the user lacks permission or users or roles
 * have changed since.  This file applies the same rules (judge.c).
 *
 * Runs in the process that restores a backup.
 *
 * src/backend/api/services/logged.c
 */
#include "rusd.h"

#include "api/auth/password.h"
#include "api/rpc/decode.h"
#include "api/services/logged.h"
#include "api/services/services.h"
#include "base/ipc/leases.h"
#include "etcdformat/bolt/record.h"

/* Field numbers of etcd's message InternalRaftRequest. */
#define FIELD_V2_API 2
#define FIELD_TXN 6
#define FIELD_HEADER 100

/* A request from etcd's WAL, with the user that sent it. */
typedef struct EtcdRequest
{
	RecordField request; /* number is 0 if the request changes no data */
	uint64_t id;         /* etcd's unique request ID */
	Bytes user;
	uint64_t auth_revision;
} EtcdRequest;

typedef struct Translation
{
	const Snapshot *snapshot;
	const EtcdRequest *parsed;
	Arena *arena;
	TranslatedEntry *entry;
} Translation;

typedef Status Translate(const Translation *translation, const void *request);

/* Allocates a zeroed body of `length` bytes for the entry.  Returns NULL if out of memory. */
static uint8_t *
new_body(const Translation *translation, EntryKind kind, size_t length)
{
	uint8_t *body = arena_zalloc(translation->arena, length);

	if (body == NULL)
		return NULL;
	translation->entry->kind = kind;
	translation->entry->body = (Bytes){body, length};
	return body;
}

/* Sets the body of the entry to a copy of these bytes. */
static Status
set_body(const Translation *translation, EntryKind kind, const void *body, size_t length)
{
	uint8_t *copy = new_body(translation, kind, length);

	if (copy != NULL)
		memcpy(copy, body, length);
	return copy != NULL ? RUSD_OK : RUSD_NO_MEMORY;
}

/* ---- keys ---- */

static Status
set_op(const Translation *translation, EntryKind kind, const OpHeader *op, Bytes key,
	   Bytes range_end, Bytes value)
{
	uint8_t *body = new_body(translation, kind, op_encode(NULL, op, key, range_end, value));

	if (body != NULL)
		op_encode(body, op, key, range_end, value);
	return body != NULL ? RUSD_OK : RUSD_NO_MEMORY;
}

static Status
translate_put(const Translation *translation, const void *request)
{
	const Etcdserverpb__PutRequest *put = request;
	OpHeader op = put_op(put);

	if (put_check(put) != RUSD_OK)
		return RUSD_INVALID;
	return set_op(translation, ENTRY_PUT, &op, bytes_of_data(put->key), (Bytes){0},
				  bytes_of_data(put->value));
}

static Status
translate_delete(const Translation *translation, const void *request)
{
	const Etcdserverpb__DeleteRangeRequest *delete = request;
	OpHeader op = delete_op(delete);

	if (delete_check(delete) != RUSD_OK)
		return RUSD_INVALID;
	return set_op(translation, ENTRY_DELETE_RANGE, &op, bytes_of_data(delete->key),
				  bytes_of_data(delete->range_end), (Bytes){0});
}

/* Does not limit the number of operations, because the etcd member may have had a higher limit. */
static Status
translate_txn(const Translation *translation, const void *request)
{
	const Etcdserverpb__TxnRequest *txn = request;
	Status status = txn_check(txn, INT32_MAX, translation->arena);
	uint8_t *body;

	if (status != RUSD_OK)
		return status == RUSD_MEMORY_EXCEEDED ? RUSD_NO_MEMORY : RUSD_INVALID;
	body = new_body(translation, ENTRY_TXN, txn_encode(txn, NULL));
	if (body != NULL)
		txn_encode(txn, body);
	return body != NULL ? RUSD_OK : RUSD_NO_MEMORY;
}

static Status
translate_compact(const Translation *translation, const void *request)
{
	EntryCompact compact = {.revision =
								((const Etcdserverpb__CompactionRequest *) request)->revision};

	return set_body(translation, ENTRY_COMPACT, &compact, sizeof(compact));
}

/* ---- leases ---- */

static Status
translate_grant(const Translation *translation, const void *request)
{
	const Etcdserverpb__LeaseGrantRequest *grant = request;
	EntryLeaseGrant body = {
		.id = grant->id, .ttl = grant->ttl, .granted = Max(grant->ttl, lease_least_ttl())};

	return set_body(translation, ENTRY_LEASE_GRANT, &body, sizeof(body));
}

static Status
translate_revoke(const Translation *translation, const void *request)
{
	EntryLeaseRevoke body = {.id = ((const Etcdserverpb__LeaseRevokeRequest *) request)->id};

	return set_body(translation, ENTRY_LEASE_REVOKE, &body, sizeof(body));
}

static Status
translate_checkpoint(const Translation *translation, const void *request)
{
	const Etcdserverpb__LeaseCheckpointRequest *checkpoint = request;
	EntryLeaseRemaining *body =
		arena_alloc(translation->arena, checkpoint->n_checkpoints * sizeof(*body));
	size_t count = 0;

	if (body == NULL)
		return RUSD_NO_MEMORY;
	for (size_t i = 0; i < checkpoint->n_checkpoints; i++)
	{
		const Etcdserverpb__LeaseCheckpoint *item = checkpoint->checkpoints[i];
		LeaseState lease;
		uint32_t index;

		if (leases_find(translation->snapshot->access->shm, item->id, &index, &lease) == RUSD_OK)
			body[count++] = (EntryLeaseRemaining){
				.id = item->id, .granted_at = lease.granted_at, .remaining = item->remaining_ttl};
	}
	if (count == 0)
		return RUSD_OK;
	translation->entry->kind = ENTRY_LEASE_REMAINING;
	translation->entry->body = (Bytes){(const uint8_t *) body, count * sizeof(*body)};
	return RUSD_OK;
}

/* ---- alarms ---- */

static Status
translate_alarm(const Translation *translation, const void *request)
{
	const Etcdserverpb__AlarmRequest *alarm = request;
	EntryAlarm body = {.action = (uint32_t) alarm->action,
					   .alarm = (uint32_t) alarm->alarm,
					   .member_id = alarm->memberid};

	if (body.action == ALARM_GET)
		return RUSD_OK;
	return set_body(translation, ENTRY_ALARM, &body, sizeof(body));
}

/* ---- users and roles: the same mapping as for clients (auth.c) ---- */

static Status
translate_auth(const Translation *translation, const void *request)
{
	TranslatedEntry *entry = translation->entry;
	char salt[PASSWORD_SALT_BYTES] = "";
	AuthChange change;
	EntryAuth body;
	char *hash;

	/* A missing permission is valid here, and has no effect. */
	if (auth_change_of(request, &change) != RUSD_OK)
		return RUSD_OK;
	if (change.password != NULL)
	{
		Status status;

		hash = arena_alloc(translation->arena, PASSWORD_HASH_BYTES);
		if (hash == NULL)
			return RUSD_NO_MEMORY;
		memcpy(salt, &translation->parsed->id, sizeof(translation->parsed->id));
		status = password_of_log(change.password, change.hashed, salt, hash);
		if (status != RUSD_OK)
			return status;
		change.entry.second = bytes_of_text(hash);
	}
	body = auth_body_of(&change.entry);
	entry->strings[0] = change.entry.name;
	entry->strings[1] = change.entry.second;
	entry->strings[2] = change.entry.third;
	return set_body(translation, ENTRY_AUTH, &body, sizeof(body));
}

/* ---- request types ---- */

/* `field` is the number in InternalRaftRequest.  `rights` is what etcd checks at apply time. */
typedef struct RequestType
{
	uint32_t field;
	Rights rights;
	const ProtobufCMessageDescriptor *message;
	Translate *translate;
} RequestType;

#define REQUEST_TYPE(number, needs, name, function)                                                \
	{                                                                                              \
		.field = (number), .rights = RIGHTS_##needs,                                               \
		.message = &etcdserverpb__##name##__descriptor, .translate = function                      \
	}

static const RequestType request_types[] = {
	REQUEST_TYPE(4, KEYS, put_request, translate_put),
	REQUEST_TYPE(5, KEYS, delete_range_request, translate_delete),
	REQUEST_TYPE(FIELD_TXN, KEYS, txn_request, translate_txn),
	REQUEST_TYPE(7, NOBODY, compaction_request, translate_compact),
	REQUEST_TYPE(8, NOBODY, lease_grant_request, translate_grant),
	REQUEST_TYPE(9, KEYS, lease_revoke_request, translate_revoke),
	REQUEST_TYPE(10, NOBODY, alarm_request, translate_alarm),
	REQUEST_TYPE(11, NOBODY, lease_checkpoint_request, translate_checkpoint),
	REQUEST_TYPE(1000, ADMIN, auth_enable_request, translate_auth),
	REQUEST_TYPE(1011, ADMIN, auth_disable_request, translate_auth),
	REQUEST_TYPE(1100, ADMIN, auth_user_add_request, translate_auth),
	REQUEST_TYPE(1101, ADMIN, auth_user_delete_request, translate_auth),
	REQUEST_TYPE(1103, ADMIN, auth_user_change_password_request, translate_auth),
	REQUEST_TYPE(1104, ADMIN, auth_user_grant_role_request, translate_auth),
	REQUEST_TYPE(1105, ADMIN, auth_user_revoke_role_request, translate_auth),
	REQUEST_TYPE(1200, ADMIN, auth_role_add_request, translate_auth),
	REQUEST_TYPE(1201, ADMIN, auth_role_delete_request, translate_auth),
	REQUEST_TYPE(1203, ADMIN, auth_role_grant_permission_request, translate_auth),
	REQUEST_TYPE(1204, ADMIN, auth_role_revoke_permission_request, translate_auth),
};

/*
 * Ignored fields of InternalRaftRequest: reads, and requests about tokens, members and versions, of
 * which the new cluster has its own.
 *
 * In order: ID, the v2 API, Range, the header; Authenticate, AuthStatus, UserGet, UserList,
 * RoleList, RoleGet; cluster version, member attributes, downgrade; and a request that only etcd's
 * tests send.
 */
static const uint32_t ignored_fields[] = {1,    FIELD_V2_API, 3,    FIELD_HEADER, 1012, 1013, 1102,
										  1106, 1107,         1202, 1300,         1301, 1302, 9900};

/* Reads a RequestHeader.  Its fields are ID, username and auth_revision. */
static Status
read_header(Bytes header, EtcdRequest *parsed)
{
	RecordField field;
	Status status;

	while ((status = record_next(&header, &field)) == RUSD_OK)
	{
		if (field.number == 1)
			parsed->id = field.value;
		else if (field.number == 2)
			parsed->user = field.bytes;
		else if (field.number == 3)
			parsed->auth_revision = field.value;
	}
	return status;
}

static Status
read_request(Bytes request, EtcdRequest *parsed)
{
	RecordField field;
	Status status;

	*parsed = (EtcdRequest){.auth_revision = 0};
	while ((status = record_next(&request, &field)) == RUSD_OK)
	{
		bool is_ignored = false;

		/*
		 * Up to etcd 3.4, members publish their names through v2 API requests, whose field 2 is a
		 * method name such as "PUT".
		 */
		if (field.number == FIELD_V2_API && field.bytes.length >= 3 && field.bytes.data[0] >= 'A' &&
			field.bytes.data[0] <= 'Z')
			return RUSD_OK;
		for (size_t i = 0; i < lengthof(ignored_fields); i++)
			is_ignored |= ignored_fields[i] == field.number;
		if (field.number == FIELD_HEADER)
			status = read_header(field.bytes, parsed);
		else if (!is_ignored)
			parsed->request = field;
		if (status == RUSD_DAMAGED)
			break;
	}
	return status == RUSD_END ? RUSD_OK : RUSD_INVALID;
}

bool
etcd_request_changes_data(Bytes request)
{
	EtcdRequest parsed;

	return read_request(request, &parsed) != RUSD_OK || parsed.request.number != 0;
}

/* Fields 2 and 3 are the operations of the branches.  Field 4 of an operation is a transaction. */
static uint64_t
count_txn_operations(Bytes txn, uint32_t depth_left)
{
	uint64_t count = 0;
	RecordField operation;
	RecordField request;

	while (record_next(&txn, &operation) == RUSD_OK)
	{
		if (operation.number != 2 && operation.number != 3)
			continue;
		count++;
		while (depth_left > 0 && record_next(&operation.bytes, &request) == RUSD_OK)
		{
			if (request.number == 4)
				count += count_txn_operations(request.bytes, depth_left - 1);
		}
	}
	return count;
}

uint64_t
etcd_request_operations(Bytes request)
{
	EtcdRequest parsed;

	if (read_request(request, &parsed) != RUSD_OK || parsed.request.number != FIELD_TXN)
		return 1;
	/* The translation refuses transactions that are nested deeper. */
	return count_txn_operations(parsed.request.bytes, DECODE_DEPTH_MAX);
}

/* Decodes a request.  decode_message() may change the encoded bytes, so it gets a copy. */
static Status
decode_copy(const ProtobufCMessageDescriptor *descriptor, Bytes encoded, Arena *arena,
			ProtobufCMessage **request)
{
	const DecodeLimits limits = {.depth_max = DECODE_DEPTH_MAX, .memory_max = SIZE_MAX};
	uint8_t *copy = arena_alloc(arena, encoded.length + 1);
	DecodeFacts facts;
	Status status;

	if (copy == NULL)
		return RUSD_NO_MEMORY;
	if (encoded.length > 0)
		memcpy(copy, encoded.data, encoded.length);
	status =
		decode_message(descriptor, (Bytes){copy, encoded.length}, &limits, arena, request, &facts);
	return status == RUSD_OK || status == RUSD_NO_MEMORY ? status : RUSD_INVALID;
}

Status
etcd_request_translate(const Snapshot *snapshot, Bytes request, Arena *arena,
					   TranslatedEntry *entry, uint32_t *field)
{
	EtcdRequest parsed;
	Translation translation = {
		.snapshot = snapshot, .parsed = &parsed, .arena = arena, .entry = entry};
	ProtobufCMessage *message;
	const RequestType *kind = request_types;
	Status status = read_request(request, &parsed);

	*entry = (TranslatedEntry){.kind = ENTRY_EMPTY};
	*field = parsed.request.number;
	if (status != RUSD_OK || *field == 0)
		return status;
	while (kind < request_types + lengthof(request_types) && kind->field != *field)
		kind++;
	if (kind == request_types + lengthof(request_types))
		return RUSD_INVALID;
	status = decode_copy(kind->message, parsed.request.bytes, arena, &message);
	if (status == RUSD_OK)
		status = judge_user(snapshot, parsed.user, parsed.auth_revision, kind->rights, message);
	/* A request that etcd denied had no effect. */
	if (judge_is_refusal(status))
		return RUSD_OK;
	return status == RUSD_OK ? kind->translate(&translation, message) : status;
}

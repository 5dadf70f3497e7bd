/*
 * audit.c
 *	  Builds the audit log records of calls (--audit-log).
 *
 * front.c creates a call's records before its response is sent, and the session flushes them to the
 * audit log before it writes to its socket [audit-1].  A transaction has one record per operation
 * of the branch taken, or of both branches if it failed.
 *
 * Records contain names and keys, but never a value, password or token [audit-5].  To ensure that,
 * only explicitly listed fields are copied.
 *
 * src/backend/api/views/audit.c
 */
#include "rusd.h"

#include "api/services/services.h"
#include "api/views/views.h"
#include "base/ipc/requests.h"
#include "base/utils/config.h"
#include "monitoring/audit/audit.h"

#define CASE(name) ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_##name

/* Kinds of calls, as bits.  --audit-log-kinds has their names. */
typedef enum AuditKind
{
	KIND_NONE = 0,
	KIND_READ = 1,
	KIND_WRITE = 2,
	KIND_AUTH = 4,
	KIND_ADMIN = 8
} AuditKind;

static const uint8_t method_kinds[] = {
#define RUSD_METHOD(symbol, service, method, messages, request, handler, rights, audit)            \
	[METHOD_##symbol] = KIND_##audit,
#include "api/rpc/methodlist.h"
#undef RUSD_METHOD
};

/* Returns the kinds of records that the call may produce.  A transaction may produce several. */
static unsigned
call_kinds(const RpcCall *call)
{
	MethodNumber number = call->method->number;

	if (number == METHOD_TXN)
		return KIND_READ | KIND_WRITE;
	/* Listing alarms is a read, but disarming one lets the whole cluster write again. */
	if (number == METHOD_ALARM && ((const Etcdserverpb__AlarmRequest *) call->request)->action !=
									  ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET)
		return KIND_ADMIN;
	return method_kinds[number];
}

uint8_t
audit_kinds(void)
{
	static const char *const names[] = {"read", "write", "auth", "admin"};
	unsigned kinds = 0;

	if (*config.audit_log == '\0')
		return 0;
	for (unsigned i = 0; i < lengthof(names); i++)
		if (config_list_has(config.audit_log_kinds, names[i], strlen(names[i])))
			kinds |= 1U << i;
	return (uint8_t) kinds;
}

/* ---- which keys are recorded ---- */

/* Does the range contain a key with this prefix? */
static bool
range_overlaps_prefix(Bytes key, Bytes range_end, Bytes prefix)
{
	bool has_prefix =
		key.length >= prefix.length && memcmp(key.data, prefix.data, prefix.length) == 0;

	if (has_prefix || range_end.length == 0)
		return has_prefix;
	if (compare_bytes(key, prefix) > 0)
		return false;
	/* A range end of "\0" means that the range has no end. */
	return (range_end.length == 1 && *range_end.data == 0) || compare_bytes(range_end, prefix) > 0;
}

/* Does the record match --audit-log-prefixes?  A record without a key always does. */
static bool
matches_audit_prefixes(const Bytes texts[AUDIT_TEXTS])
{
	const char *prefix = config.audit_log_prefixes;

	if (*prefix == '\0' || texts[AUDIT_KEY].length == 0)
		return true;
	for (;; prefix++)
	{
		size_t length = strcspn(prefix, ",");

		if (range_overlaps_prefix(texts[AUDIT_KEY], texts[AUDIT_RANGE_END],
								  (Bytes){(const uint8_t *) prefix, length}))
			return true;
		prefix += length;
		if (*prefix == '\0')
			return false;
	}
}

/* ---- records ---- */

/* State shared by all records of a call. */
typedef struct RecordBuilder
{
	AuditRecord record;
	Bytes texts[AUDIT_TEXTS];
	char method[96];
	char id[20];           /* of a lease or a member */
	bool ignores_prefixes; /* ignore --audit-log-prefixes */
	unsigned kinds;        /* operations of other kinds are not recorded */
} RecordBuilder;

static void
emit_record(RecordBuilder *builder, const char *operation, Bytes key, Bytes range_end, int64_t keys)
{
	builder->texts[AUDIT_OPERATION] = bytes_of_text(operation);
	builder->texts[AUDIT_KEY] = key;
	builder->texts[AUDIT_RANGE_END] = range_end;
	builder->record.keys = keys;
	if (builder->ignores_prefixes || matches_audit_prefixes(builder->texts))
		audit_put(&builder->record, builder->texts);
}

static void
emit_range(RecordBuilder *builder, const Etcdserverpb__RangeRequest *range, int64_t keys)
{
	emit_record(builder, "read", bytes_of_data(range->key), bytes_of_data(range->range_end), keys);
}

static void
emit_put(RecordBuilder *builder, const Etcdserverpb__PutRequest *put)
{
	/* Lease expiry deletes the key, and only this record shows which keys were attached. */
	if (put->lease != 0)
	{
		(void) snprintf(builder->id, sizeof(builder->id), "%" PRIx64, (uint64_t) put->lease);
		builder->texts[AUDIT_NAME] = bytes_of_text(builder->id);
	}
	emit_record(builder, "put", bytes_of_data(put->key), (Bytes){NULL, 0}, -1);
	builder->texts[AUDIT_NAME] = (Bytes){NULL, 0};
}

static void
emit_delete(RecordBuilder *builder, const Etcdserverpb__DeleteRangeRequest *request, int64_t keys)
{
	emit_record(builder, "delete", bytes_of_data(request->key), bytes_of_data(request->range_end),
				keys);
}

/* Records one operation of a transaction, unless it is a nested transaction. */
static void
emit_operation(RecordBuilder *builder, const Etcdserverpb__RequestOp *op, int64_t keys)
{
	if ((builder->kinds & (op->request_case == CASE(RANGE) ? KIND_READ : KIND_WRITE)) == 0)
		return;
	if (op->request_case == CASE(RANGE))
		emit_range(builder, op->request_range, keys);
	else if (op->request_case == CASE(PUT))
		emit_put(builder, op->request_put);
	else if (op->request_case == CASE(DELETE_RANGE))
		emit_delete(builder, op->request_delete_range, keys);
}

/* Records the operations of both branches, recursively.  The decoder bounds the nesting depth. */
static void
emit_both_branches(RecordBuilder *builder, const Etcdserverpb__TxnRequest *txn)
{
	for (size_t i = 0; i < txn->n_success + txn->n_failure; i++)
	{
		const Etcdserverpb__RequestOp *op =
			i < txn->n_success ? txn->success[i] : txn->failure[i - txn->n_success];

		if (op->request_case == CASE(TXN) && op->request_txn != NULL)
			emit_both_branches(builder, op->request_txn);
		else
			emit_operation(builder, op, -1);
	}
}

/* ---- all other methods ---- */

/* Maps request fields, by name, to record fields.  No other request field is read. */
static const struct
{
	const char *name;
	AuditText text;
} audited_fields[] = {
	{"name", AUDIT_NAME},           {"user", AUDIT_NAME},
	{"role", AUDIT_ROLE},           {"key", AUDIT_KEY},
	{"range_end", AUDIT_RANGE_END}, {"ID", AUDIT_NAME},
	{"targetID", AUDIT_NAME},       {"id", AUDIT_NAME},
	{"memberID", AUDIT_NAME},       {"prefix", AUDIT_KEY},
};

/* Nested messages with their own key: an election's leader and a role's permission. */
static const char *const audited_messages[] = {"leader", "perm"};

static const void *
find_message_field(const ProtobufCMessage *message, const char *name, ProtobufCType *type)
{
	const ProtobufCFieldDescriptor *field =
		protobuf_c_message_descriptor_get_field_by_name(message->descriptor, name);

	if (field == NULL || field->label == PROTOBUF_C_LABEL_REPEATED)
		return NULL;
	*type = field->type;
	return (const char *) message + field->offset;
}

static void
copy_audited_fields(RecordBuilder *builder, const ProtobufCMessage *message)
{
	ProtobufCType type;

	for (size_t i = 0; i < lengthof(audited_fields); i++)
	{
		const void *field = find_message_field(message, audited_fields[i].name, &type);
		Bytes *text = &builder->texts[audited_fields[i].text];

		if (field == NULL)
			continue;
		if (type == PROTOBUF_C_TYPE_STRING)
			*text = bytes_of_text(*(char *const *) field);
		else if (type == PROTOBUF_C_TYPE_BYTES) /* the name of a lock or an election is a key */
			builder
				->texts[audited_fields[i].text == AUDIT_NAME ? AUDIT_KEY : audited_fields[i].text] =
				bytes_of_data(*(const ProtobufCBinaryData *) field);
		else
		{
			(void) snprintf(builder->id, sizeof(builder->id), "%" PRIx64,
							*(const uint64_t *) field);
			*text = bytes_of_text(builder->id);
		}
	}
	for (size_t i = 0; i < lengthof(audited_messages); i++)
	{
		const void *field = find_message_field(message, audited_messages[i], &type);

		if (field != NULL && type == PROTOBUF_C_TYPE_MESSAGE &&
			*(ProtobufCMessage *const *) field != NULL)
			copy_audited_fields(builder, *(ProtobufCMessage *const *) field);
	}
}

static void
emit_generic(RecordBuilder *builder, const RpcCall *call, unsigned kind)
{
	static const char *const operations[] = {
		[KIND_READ] = "read", [KIND_WRITE] = "write", [KIND_AUTH] = "auth", [KIND_ADMIN] = "admin"};

	Assert(kind < lengthof(operations) && operations[kind] != NULL);
	copy_audited_fields(builder, call->request);
	/*
	 * Here --audit-log-prefixes applies only to RangeStream.  Other methods are always recorded,
	 * because the record may lack the key that they access: a lock's key, for example, differs from
	 * its name.
	 */
	builder->ignores_prefixes = call->method->number != METHOD_RANGE_STREAM;
	builder->record.revision = 0;
	if (call->method->number == METHOD_COMPACT)
		builder->record.revision =
			((const Etcdserverpb__CompactionRequest *) call->request)->revision;
	emit_record(builder, operations[kind], builder->texts[AUDIT_KEY],
				builder->texts[AUDIT_RANGE_END], -1);
}

/* ---- calls ---- */

/* Initializes the builder for a call.  Returns false if its user is not audited. */
static bool
builder_init(const RpcCall *call, GrpcCode code, RecordBuilder *builder)
{
	const RpcMethod *method = call->method;
	size_t service = strlen(method->service);
	size_t length = strlen(method->method);
	char *path = builder->method;
	Bytes user = identity_name(call);
	Bytes caller = user;

	/* A login is attributed to the user that it names. */
	if (method->number == METHOD_AUTHENTICATE || method->number == METHOD_FOLLOW_LOGIN)
		caller = bytes_of_text(((const Etcdserverpb__AuthenticateRequest *) call->request)->name);
	if (*config.audit_log_users != '\0' &&
		!config_list_has(config.audit_log_users, (const char *) caller.data, caller.length))
		return false;
	*builder = (RecordBuilder){.record = {.wall_ns = clock_os.wall_ns(&clock_os),
										  .revision = code == 0 ? call->changes.revision : 0,
										  .code = (uint16_t) code}};
	builder->kinds = call->rpc->audited;
	builder->record.request = call->shown.number;
	builder->texts[AUDIT_USER] = user;
	builder->texts[AUDIT_AGENT] = bytes_of_text(call->rpc->client.agent);
	/* Writes "/service/method", without the cost of snprintf() for each call. */
	Check(service + length + 2 <= sizeof(builder->method));
	path[0] = path[service + 1] = '/';
	memcpy(path + 1, method->service, service);
	memcpy(path + service + 2, method->method, length);
	builder->texts[AUDIT_METHOD] = (Bytes){(const uint8_t *) path, service + length + 2};
	return true;
}

void
audit_call(const RpcCall *call, GrpcCode code)
{
	const Etcdserverpb__RequestOp *op;
	int64_t keys;
	RecordBuilder builder;
	unsigned kinds;

	if (call->method == NULL || call->request == NULL || call_has_requests(call))
		return;
	/* Records of calls rejected because the audit log is unwritable would only fill the pipe. */
	if (call->answer.status == RUSD_AUDIT_FAILS)
		return;
	kinds = call_kinds(call);
	if ((call->rpc->audited & kinds) == 0 || !builder_init(call, code, &builder))
		return;
	switch (call->method->number)
	{
		case METHOD_RANGE:
			emit_range(&builder, call->request, code == 0 ? call->found : -1);
			break;
		case METHOD_PUT:
			emit_put(&builder, call->request);
			break;
		case METHOD_DELETE_RANGE:
			emit_delete(&builder, call->request, code == 0 ? call->found : -1);
			break;
		case METHOD_TXN:
			if (code != 0)
				emit_both_branches(&builder, call->request);
			for (const void *step = call->changes.steps; step != NULL && code == 0;)
			{
				step = txn_next_step(step, &op, &keys);
				emit_operation(&builder, op, keys);
			}
			break;
		default:
			emit_generic(&builder, call, kinds);
			break;
	}
}

void
audit_watch(const RpcCall *call, Bytes key, Bytes range_end, GrpcCode code)
{
	RecordBuilder builder;

	if ((call->rpc->audited & KIND_READ) != 0 && builder_init(call, code, &builder))
		emit_record(&builder, "watch", key, range_end, -1);
}

Status
audit_allows(const RpcCall *call)
{
	const Rpc *rpc = call->rpc;

	if (likely(atomic_load_explicit(&rpc->shm->requests->audit_fails, memory_order_relaxed) == 0) ||
		(rpc->audited & call_kinds(call)) == 0)
		return RUSD_OK;
	return RUSD_AUDIT_FAILS;
}

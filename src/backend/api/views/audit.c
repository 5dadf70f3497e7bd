/*
 * audit.c
 *	  Tells the audit log who has changed or read what (--audit-log).
 *
 * front.c makes the records of a call before its answer is sent.  The session gives them to the
 * audit log before it writes to its socket [audit-1].  A transaction has a record for each
 * operation of the branch that was taken.  If the transaction has failed, there is a record for
 * each operation of both branches.
 *
 * Records have names and keys, never a value, a password or a token [audit-5].  To be sure of that,
 * this file copies only fields that it names one by one.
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

static const uint8_t kinds_of_methods[] = {
#define RUSD_METHOD(symbol, service, method, messages, request, handler, rights, audit)            \
	[METHOD_##symbol] = KIND_##audit,
#include "api/rpc/methodlist.h"
#undef RUSD_METHOD
};

/*
 * Returns the kinds of the records that the audit log may get for this call.  Each operation of a
 * transaction has a record of its own kind.
 */
static unsigned
kinds_of(const RpcCall *call)
{
	MethodNumber number = call->method->number;

	if (number == METHOD_TXN)
		return KIND_READ | KIND_WRITE;
	/*
	 * A request that only lists the alarms changes nothing.  A request that ends an alarm allows
	 * the whole cluster to write again.
	 */
	if (number == METHOD_ALARM && ((const Etcdserverpb__AlarmRequest *) call->request)->action !=
									  ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET)
		return KIND_ADMIN;
	return kinds_of_methods[number];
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

/* Does the range have a key that begins with this prefix? */
static bool
touches(Bytes key, Bytes range_end, Bytes prefix)
{
	bool begins = key.length >= prefix.length && memcmp(key.data, prefix.data, prefix.length) == 0;

	if (begins || range_end.length == 0)
		return begins;
	if (compare_bytes(key, prefix) > 0)
		return false;
	/* A range end of "\0" means that the range has no end. */
	return (range_end.length == 1 && *range_end.data == 0) || compare_bytes(range_end, prefix) > 0;
}

/* Is the record about one of --audit-log-prefixes?  A record without a key is about all of them. */
static bool
audit_is_wanted(const Bytes texts[AUDIT_TEXTS])
{
	const char *prefix = config.audit_log_prefixes;

	if (*prefix == '\0' || texts[AUDIT_KEY].length == 0)
		return true;
	for (;; prefix++)
	{
		size_t length = strcspn(prefix, ",");

		if (touches(texts[AUDIT_KEY], texts[AUDIT_RANGE_END],
					(Bytes){(const uint8_t *) prefix, length}))
			return true;
		prefix += length;
		if (*prefix == '\0')
			return false;
	}
}

/* ---- records ---- */

/* What all records of a call have in common. */
typedef struct Telling
{
	AuditRecord record;
	Bytes texts[AUDIT_TEXTS];
	char method[96];
	char id[20];       /* of a lease or a member */
	bool has_all_keys; /* the call is recorded whatever --audit-log-prefixes says */
	unsigned kinds;    /* operations of other kinds are not recorded */
} Telling;

static void
audit_tell(Telling *telling, const char *operation, Bytes key, Bytes range_end, int64_t keys)
{
	telling->texts[AUDIT_OPERATION] = bytes_of_text(operation);
	telling->texts[AUDIT_KEY] = key;
	telling->texts[AUDIT_RANGE_END] = range_end;
	telling->record.keys = keys;
	if (telling->has_all_keys || audit_is_wanted(telling->texts))
		audit_put(&telling->record, telling->texts);
}

static void
tell_range(Telling *telling, const Etcdserverpb__RangeRequest *range, int64_t keys)
{
	audit_tell(telling, "read", bytes_of_data(range->key), bytes_of_data(range->range_end), keys);
}

static void
tell_put(Telling *telling, const Etcdserverpb__PutRequest *put)
{
	/* When the lease ends, the key is deleted.  Only this record shows which keys had the lease. */
	if (put->lease != 0)
	{
		(void) snprintf(telling->id, sizeof(telling->id), "%" PRIx64, (uint64_t) put->lease);
		telling->texts[AUDIT_NAME] = bytes_of_text(telling->id);
	}
	audit_tell(telling, "put", bytes_of_data(put->key), (Bytes){NULL, 0}, -1);
	telling->texts[AUDIT_NAME] = (Bytes){NULL, 0};
}

static void
tell_delete(Telling *telling, const Etcdserverpb__DeleteRangeRequest *request, int64_t keys)
{
	audit_tell(telling, "delete", bytes_of_data(request->key), bytes_of_data(request->range_end),
			   keys);
}

/* Writes a record of one operation of a transaction.  Writes nothing for a nested transaction. */
static void
tell_op(Telling *telling, const Etcdserverpb__RequestOp *op, int64_t keys)
{
	if ((telling->kinds & (op->request_case == CASE(RANGE) ? KIND_READ : KIND_WRITE)) == 0)
		return;
	if (op->request_case == CASE(RANGE))
		tell_range(telling, op->request_range, keys);
	else if (op->request_case == CASE(PUT))
		tell_put(telling, op->request_put);
	else if (op->request_case == CASE(DELETE_RANGE))
		tell_delete(telling, op->request_delete_range, keys);
}

/*
 * Writes a record of each operation that the request has, also in nested transactions.  The decoder
 * limits how deep transactions nest.
 */
static void
tell_asked(Telling *telling, const Etcdserverpb__TxnRequest *txn)
{
	for (size_t i = 0; i < txn->n_success + txn->n_failure; i++)
	{
		const Etcdserverpb__RequestOp *op =
			i < txn->n_success ? txn->success[i] : txn->failure[i - txn->n_success];

		if (op->request_case == CASE(TXN) && op->request_txn != NULL)
			tell_asked(telling, op->request_txn);
		else
			tell_op(telling, op, -1);
	}
}

/* ---- all other methods ---- */

/*
 * The fields of a request that are copied into a record.  `name` is the name of the field in the
 * request, and `text` is its place in the record.  Fields with other names are never read.
 */
static const struct
{
	const char *name;
	AuditText text;
} told_fields[] = {
	{"name", AUDIT_NAME},           {"user", AUDIT_NAME},
	{"role", AUDIT_ROLE},           {"key", AUDIT_KEY},
	{"range_end", AUDIT_RANGE_END}, {"ID", AUDIT_NAME},
	{"targetID", AUDIT_NAME},       {"id", AUDIT_NAME},
	{"memberID", AUDIT_NAME},       {"prefix", AUDIT_KEY},
};

/* The leader of an election, and the permission of a role, are messages with a key of their own. */
static const char *const told_messages[] = {"leader", "perm"};

static const void *
audit_find_field(const ProtobufCMessage *message, const char *name, ProtobufCType *type)
{
	const ProtobufCFieldDescriptor *field =
		protobuf_c_message_descriptor_get_field_by_name(message->descriptor, name);

	if (field == NULL || field->label == PROTOBUF_C_LABEL_REPEATED)
		return NULL;
	*type = field->type;
	return (const char *) message + field->offset;
}

static void
take_fields(Telling *telling, const ProtobufCMessage *message)
{
	ProtobufCType type;

	for (size_t i = 0; i < lengthof(told_fields); i++)
	{
		const void *field = audit_find_field(message, told_fields[i].name, &type);
		Bytes *text = &telling->texts[told_fields[i].text];

		if (field == NULL)
			continue;
		if (type == PROTOBUF_C_TYPE_STRING)
			*text = bytes_of_text(*(char *const *) field);
		else if (type == PROTOBUF_C_TYPE_BYTES) /* the name of a lock or an election is a key */
			telling->texts[told_fields[i].text == AUDIT_NAME ? AUDIT_KEY : told_fields[i].text] =
				bytes_of_data(*(const ProtobufCBinaryData *) field);
		else
		{
			(void) snprintf(telling->id, sizeof(telling->id), "%" PRIx64,
							*(const uint64_t *) field);
			*text = bytes_of_text(telling->id);
		}
	}
	for (size_t i = 0; i < lengthof(told_messages); i++)
	{
		const void *field = audit_find_field(message, told_messages[i], &type);

		if (field != NULL && type == PROTOBUF_C_TYPE_MESSAGE &&
			*(ProtobufCMessage *const *) field != NULL)
			take_fields(telling, *(ProtobufCMessage *const *) field);
	}
}

static void
tell_other(Telling *telling, const RpcCall *call, unsigned kind)
{
	static const char *const operations[] = {
		[KIND_READ] = "read", [KIND_WRITE] = "write", [KIND_AUTH] = "auth", [KIND_ADMIN] = "admin"};

	take_fields(telling, call->request);
	/*
	 * Of the methods that this function handles, --audit-log-prefixes applies only to RangeStream.
	 * Calls of the other methods are always recorded, because their records may lack the key that
	 * the request reads or makes.  For example, a lock makes a key that is not equal to the name of
	 * the lock.
	 */
	telling->has_all_keys = call->method->number != METHOD_RANGE_STREAM;
	telling->record.revision = 0;
	if (call->method->number == METHOD_COMPACT)
		telling->record.revision =
			((const Etcdserverpb__CompactionRequest *) call->request)->revision;
	audit_tell(telling, operations[kind], telling->texts[AUDIT_KEY],
			   telling->texts[AUDIT_RANGE_END], -1);
}

/* ---- calls ---- */

/*
 * Fills in what all records of the call have in common.  Returns false if calls of this user are
 * not recorded.
 */
static bool
audit_begin(const RpcCall *call, int code, Telling *telling)
{
	const RpcMethod *method = call->method;
	size_t service = strlen(method->service);
	size_t length = strlen(method->method);
	char *path = telling->method;
	Bytes user = identity_name(call);
	Bytes caller = user;

	/* A login counts as a call of the user whom it names. */
	if (method->number == METHOD_AUTHENTICATE)
		caller = bytes_of_text(((const Etcdserverpb__AuthenticateRequest *) call->request)->name);
	if (*config.audit_log_users != '\0' &&
		!config_list_has(config.audit_log_users, (const char *) caller.data, caller.length))
		return false;
	*telling = (Telling){.record = {.wall_ns = clock_os.wall_ns(&clock_os),
									.revision = code == 0 ? call->changes.revision : 0,
									.code = (uint16_t) code}};
	telling->kinds = call->rpc->audited;
	telling->record.request = call->shown.number;
	telling->texts[AUDIT_USER] = user;
	telling->texts[AUDIT_AGENT] = bytes_of_text(call->rpc->client.agent);
	/* Writes "/service/method", without the cost of snprintf() for each call. */
	Check(service + length + 2 <= sizeof(telling->method));
	path[0] = path[service + 1] = '/';
	memcpy(path + 1, method->service, service);
	memcpy(path + service + 2, method->method, length);
	telling->texts[AUDIT_METHOD] = (Bytes){(const uint8_t *) path, service + length + 2};
	return true;
}

void
audit_call(const RpcCall *call, int code)
{
	const Etcdserverpb__RequestOp *op;
	int64_t keys;
	Telling telling;
	unsigned kinds;

	if (call->method == NULL || call->request == NULL || call_has_requests(call))
		return;
	/*
	 * The call was refused because the audit log cannot be written.  Lines about such calls would
	 * only fill the pipe.
	 */
	if (call->answer.status == RUSD_AUDIT_FAILS)
		return;
	kinds = kinds_of(call);
	if ((call->rpc->audited & kinds) == 0 || !audit_begin(call, code, &telling))
		return;
	switch (call->method->number)
	{
		case METHOD_RANGE:
			tell_range(&telling, call->request, code == 0 ? call->found : -1);
			break;
		case METHOD_PUT:
			tell_put(&telling, call->request);
			break;
		case METHOD_DELETE_RANGE:
			tell_delete(&telling, call->request, code == 0 ? call->found : -1);
			break;
		case METHOD_TXN:
			if (code != 0)
				tell_asked(&telling, call->request);
			for (const void *step = call->changes.steps; step != NULL && code == 0;)
			{
				step = txn_next_step(step, &op, &keys);
				tell_op(&telling, op, keys);
			}
			break;
		default:
			tell_other(&telling, call, kinds);
			break;
	}
}

void
audit_watch(const RpcCall *call, Bytes key, Bytes range_end, int code)
{
	Telling telling;

	if ((call->rpc->audited & KIND_READ) != 0 && audit_begin(call, code, &telling))
		audit_tell(&telling, "watch", key, range_end, -1);
}

Status
audit_allows(const RpcCall *call)
{
	const Rpc *rpc = call->rpc;

	if (likely(atomic_load_explicit(&rpc->shm->requests->audit_fails, memory_order_relaxed) == 0) ||
		(rpc->audited & kinds_of(call)) == 0)
		return RUSD_OK;
	return RUSD_AUDIT_FAILS;
}

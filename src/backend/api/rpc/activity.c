/*
 * activity.c
 *	  Publishes a connection's client and calls in shared memory, and counts its traffic and time.
 *
 * src/backend/api/rpc/activity.c
 */
#include "rusd.h"

#include <ctype.h>
#include <stdlib.h>

#include "api/rpc/connection.h"
#include "api/rpc/methods.h"
#include "api/rpc/rpc.h"
#include "base/ipc/area.h"
#include "base/ipc/published.h"
#include "base/ipc/slot.h"
#include "base/utils/utf8.h"
#include "rpc.pb-c.h"
#include "storage/store/usage.h"
#include "v3election.pb-c.h"
#include "v3lock.pb-c.h"

/* ==== names of connections and requests ==== */

bool
connection_id_of_slot(const Shm *shm, uint32_t slot, ConnectionId *name)
{
	const SlotHead *head = &shm->heads[slot];

	*name =
		(ConnectionId){.incarnation = (uint32_t) shm->incarnation,
					   .slot = slot,
					   .generation = atomic_load_explicit(&head->generation, memory_order_acquire)};
	return atomic_load_explicit(&head->state, memory_order_acquire) == SLOT_LIVE;
}

void
connection_id_format(const ConnectionId *name, uint64_t request,
					 char text[static CONNECTION_ID_BYTES])
{
	int length = snprintf(text, CONNECTION_ID_BYTES, "%08" PRIx32 ".%" PRIu32 ".%" PRIu32,
						  name->incarnation, name->slot, name->generation);

	if (request != 0)
		(void) snprintf(text + length, CONNECTION_ID_BYTES - (size_t) length, ".%" PRIu64, request);
}

/*
 * Parses a number that ends at a dot or the end of the text.  Returns the text after the dot, or
 * NULL if the number is invalid.
 */
static const char *
parse_id_component(const char *text, int base, uint64_t max, uint64_t *number)
{
	char *end;

	/* strtoull() would also accept whitespace and signs. */
	if (text == NULL || !isxdigit((unsigned char) *text))
		return NULL;
	errno = 0;
	*number = strtoull(text, &end, base);
	if (errno != 0 || *number > max || end == text || (*end != '\0' && *end != '.') ||
		(*end == '.' && end[1] == '\0'))
		return NULL;
	return *end == '.' ? end + 1 : end;
}

bool
connection_id_parse(const char *text, ConnectionId *name, uint64_t *request)
{
	uint64_t incarnation, slot, generation;

	text = parse_id_component(text, 16, UINT32_MAX, &incarnation);
	text = parse_id_component(text, 10, UINT32_MAX, &slot);
	text = parse_id_component(text, 10, UINT32_MAX, &generation);
	if (text == NULL)
		return false;
	*name = (ConnectionId){.incarnation = (uint32_t) incarnation,
						   .slot = (uint32_t) slot,
						   .generation = (uint32_t) generation};
	*request = 0;
	if (*text == '\0')
		return true;
	text = parse_id_component(text, 10, UINT64_MAX - 1, request);
	return text != NULL && *text == '\0' && *request != 0;
}

const char *
connection_describe_client(const Shm *shm, uint32_t slot, uint32_t generation,
						   char text[static CONNECTION_CLIENT_BYTES])
{
	char user[UTF8_SHOWN_BYTES(sizeof(((ClientDetails *) NULL)->user))];
	ClientDetails facts;

	(void) published_client_read(&shm->areas[slot]->client, &facts);
	/* Check after reading: if the slot has been reused, the data may describe another backend. */
	if (!slot_is_live(shm, slot, generation))
		(void) snprintf(text, CONNECTION_CLIENT_BYTES,
						"an administrator whose connection has ended");
	else
	{
		(void) utf8_show((const uint8_t *) facts.user,
						 utf8_complete_length((const uint8_t *) facts.user, strlen(facts.user)),
						 user);
		(void) snprintf(text, CONNECTION_CLIENT_BYTES, "%s at %s",
						*user != '\0' ? user : "an administrator", facts.address);
	}
	return text;
}

/* ==== the key range of a request ==== */

typedef struct RequestRange
{
	Bytes key; /* data is NULL if the request has no key */
	Bytes range_end;
} RequestRange;

static RequestRange
make_request_range(ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
	return (RequestRange){{key.data, key.len}, {range_end.data, range_end.len}};
}

static RequestRange request_range(MethodNumber method, const void *request);

/* Skips nested transactions, which may be deep. */
static RequestRange
operation_range(const Etcdserverpb__RequestOp *op)
{
	switch (op->request_case)
	{
		case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
			return request_range(METHOD_RANGE, op->request_range);
		case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
			return request_range(METHOD_PUT, op->request_put);
		case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
			return request_range(METHOD_DELETE_RANGE, op->request_delete_range);
		default:
			return (RequestRange){.key = {NULL, 0}};
	}
}

static RequestRange request_range(MethodNumber method, const void *request);

/*
 * Returns the request's key range.  For a transaction, that is the range of its first comparison
 * or, without one, its first operation.  `request` may be NULL.
 */
static RequestRange
request_range(MethodNumber method, const void *request)
{
	const ProtobufCBinaryData none = {0};
	const Etcdserverpb__RangeRequest *range = request;
	const Etcdserverpb__DeleteRangeRequest *delete = request;
	const Etcdserverpb__TxnRequest *txn = request;
	const Etcdserverpb__WatchRequest *watch = request;
	const V3electionpb__LeaderKey *leader = NULL;

	if (request == NULL)
		return (RequestRange){.key = {NULL, 0}};
	switch (method)
	{
		case METHOD_RANGE:
		case METHOD_RANGE_STREAM:
			return make_request_range(range->key, range->range_end);
		case METHOD_PUT:
			return make_request_range(((const Etcdserverpb__PutRequest *) request)->key, none);
		case METHOD_DELETE_RANGE:
			return make_request_range(delete->key, delete->range_end);
		case METHOD_TXN:
			if (txn->n_compare > 0)
				return make_request_range(txn->compare[0]->key, txn->compare[0]->range_end);
			if (txn->n_success > 0)
				return operation_range(txn->success[0]);
			return txn->n_failure > 0 ? operation_range(txn->failure[0])
									  : make_request_range(none, none);
		case METHOD_WATCH:
			if (watch->request_union_case !=
				ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST)
				return make_request_range(none, none);
			return make_request_range(watch->create_request->key, watch->create_request->range_end);
		case METHOD_LOCK:
			return make_request_range(((const V3lockpb__LockRequest *) request)->name, none);
		case METHOD_UNLOCK:
			return make_request_range(((const V3lockpb__UnlockRequest *) request)->key, none);
		case METHOD_CAMPAIGN:
			return make_request_range(((const V3electionpb__CampaignRequest *) request)->name,
									  none);
		case METHOD_LEADER:
		case METHOD_OBSERVE:
			return make_request_range(((const V3electionpb__LeaderRequest *) request)->name, none);
		case METHOD_PROCLAIM:
			leader = ((const V3electionpb__ProclaimRequest *) request)->leader;
			break;
		case METHOD_RESIGN:
			leader = ((const V3electionpb__ResignRequest *) request)->leader;
			break;
		default:
			break;
	}
	return make_request_range(leader != NULL ? leader->key : none, none);
}

/* The range of a prefix ends at the prefix with its last byte incremented. */
static KeyScope
range_scope(const RequestRange *range)
{
	Bytes key = range->key, end = range->range_end;

	if (likely(end.length == 0))
		return SCOPE_KEY;
	if (key.length == end.length && end.data[end.length - 1] == key.data[key.length - 1] + 1 &&
		memcmp(key.data, end.data, key.length - 1) == 0)
		return SCOPE_PREFIX;
	/* This includes open ranges (range_end "\0"), which cover all keys if they start at "\0". */
	return SCOPE_RANGE;
}

/* ==== per-prefix traffic ==== */

/*
 * Traffic is counted in one row per key prefix of at most this many components.  Two give each
 * namespace of a Kubernetes resource its own row.  The collector merges the tables of all backends
 * (collector/README).
 */
#define PREFIX_COMPONENTS 2
#define KEY_SEPARATOR '/'

/* `name` must be zeroed. */
static void
name_client(const char *address, Bytes user, char name[static TRAFFIC_CLIENT_BYTES])
{
	size_t capacity = TRAFFIC_CLIENT_BYTES - 1;
	size_t length = strlen(address);
	const char *port = strrchr(address, ':');

	/* Omit the port, which differs for each connection of a client. */
	if (port != NULL && port > address)
		length = (size_t) (port - address);
	length = Min(length, capacity);
	memcpy(name, address, length);
	if (user.length == 0 || length + 1 >= capacity)
		return;
	name[length++] = ' ';
	memcpy(name + length, user.data, Min(user.length, capacity - length));
}

void
traffic_set_client(Rpc *rpc)
{
	TrafficTable *table = &rpc->area->traffic;

	memset(table->client, 0, sizeof(table->client));
	name_client(rpc->client.address, bytes_of_text(rpc->client.user), table->client);
}

/*
 * The session reads the clock around each iteration anyway.  All its time counts for the row that
 * was chosen last, so only an iteration that works for several rows reads the clock again.
 */

void
traffic_start_clock(Rpc *rpc, uint64_t now_ns)
{
	rpc->traffic_since_ns = working_ns(rpc, now_ns);
	rpc->traffic_is_claimed = false;
	rpc->traffic_call = 0;
}

void
traffic_stop_clock(Rpc *rpc, uint64_t now_ns)
{
	uint64_t since_ns = rpc->traffic_since_ns, until_ns = Max(working_ns(rpc, now_ns), since_ns);

	traffic_count_running(rpc, &(TrafficSum){.examined_bytes = rpc->access->examined,
											 .time_ns = since_ns != 0 ? until_ns - since_ns : 0});
	rpc->access->examined = rpc->traffic_since_ns = 0;
}

static void
leave_row(Rpc *rpc)
{
	if (rpc->traffic_is_claimed && rpc->traffic_since_ns != 0)
	{
		uint64_t now_ns = clock_os.monotonic_ns(&clock_os);

		traffic_stop_clock(rpc, now_ns);
		traffic_start_clock(rpc, now_ns);
	}
	rpc->traffic_has_row = false;
}

void
traffic_run_key(Rpc *rpc, Bytes key)
{
	static const uint8_t separator = KEY_SEPARATOR;
	const Bytes delimiter = {&separator, 1};
	const Traffic prefixes = TRAFFIC_OF(&rpc->area->traffic.prefixes);
	uint32_t length = rpc->traffic_name;

	key.length = Min(key.length, TRAFFIC_PREFIX_BYTES);
	/*
	 * The key nearly always belongs to the most recently used row.  It does if it starts with the
	 * row's prefix, unless that has fewer than PREFIX_COMPONENTS components and the key has another
	 * one: the longer prefix has its own row.
	 */
	if (!rpc->traffic_has_row || length > key.length ||
		memcmp(prefixes.rows[rpc->traffic_row].name, key.data, length) != 0 ||
		(!rpc->traffic_is_whole &&
		 memchr(key.data + length, KEY_SEPARATOR, key.length - length) != NULL))
	{
		Bytes name = {key.data, group_name_length(key, 0, delimiter, PREFIX_COMPONENTS)};

		leave_row(rpc);
		rpc->traffic_row = traffic_row_of(&prefixes, name);
		rpc->traffic_name = (uint32_t) name.length;
		rpc->traffic_has_row = true;
		rpc->traffic_is_whole =
			name.length > group_name_length(key, 0, delimiter, PREFIX_COMPONENTS - 1);
	}
	rpc->traffic_is_claimed = true;
}

void
traffic_run_call(const RpcCall *call)
{
	Rpc *rpc = call->rpc;
	Bytes key;

	/* An inner call counts for its owner, and each watch of a stream chooses its own row. */
	if (call->shown.number == 0 || call->method->number == METHOD_WATCH || call->stage == CALL_LEFT)
		return;
	key = request_range(call->method->number, call->request).key;
	if (key.length > 0)
		traffic_run_key(rpc, key);
	else if (rpc->traffic_has_row)
		leave_row(rpc);
	rpc->traffic_is_claimed = true;
	rpc->traffic_call = call->shown.number;
}

void
traffic_count(Rpc *rpc, Bytes key, const TrafficSum *sum)
{
	traffic_run_key(rpc, key);
	traffic_count_running(rpc, sum);
}

void
traffic_count_read(Rpc *rpc, ProtobufCBinaryData key, uint64_t bytes)
{
	traffic_run_key(rpc, bytes_of_data(key));
	traffic_count_running(rpc, &(TrafficSum){.reads = 1, .read_bytes = bytes});
}

void
traffic_count_write(Rpc *rpc, ProtobufCBinaryData key, uint64_t bytes)
{
	traffic_run_key(rpc, bytes_of_data(key));
	traffic_count_running(rpc, &(TrafficSum){.writes = 1, .written_bytes = bytes});
}

void
traffic_offer_slow(const RpcCall *call, Bytes user, SlowRequest *request)
{
	const Rpc *rpc = call->rpc;
	SlowRequest *slowest = &rpc->area->traffic.slowest;
	RequestRange range = request_range(call->method->number, call->request);

	if (request->took_ns <= slowest->took_ns &&
		slowest->checksum != rpc->shm->taken_traffic->slots[rpc->slot].table.slowest.checksum)
		return;
	(void) snprintf(request->method, sizeof(request->method), "%s", call->method->method);
	name_client(rpc->client.address, user, request->client);
	request->key_length = (uint16_t) Min(range.key.length, UINT16_MAX);
	if (range.key.length > 0)
	{
		memcpy(request->key, range.key.data, Min(range.key.length, sizeof(request->key)));
		request->scope = (uint8_t) range_scope(&range);
	}
	request->checksum = slow_request_checksum(request);
	*slowest = *request;
}

/* ==== the client and its calls ==== */

/*
 * At most PUBLISHED_CALLS_PER_KIND unary calls and as many streams are published at a time.  Further calls
 * are served as usual, and the oldest gets the next free entry.  A stuck call therefore becomes
 * visible eventually, however many others come and go.
 *
 * Every request passes through here, so this code makes no system calls and reads no clock.
 */

/* ---- the client ---- */

/*
 * Publishes `text` in `field`, a member of rpc->client with `size` bytes.  It is usually unchanged,
 * because clients send the same text with every request.
 */
static void
publish_client_field(Rpc *rpc, char *field, size_t size, Bytes text)
{
	size_t length = Min(text.length, size - 1);

	if (likely(field[length] == '\0' && memcmp(field, text.data, length) == 0))
		return;
	if (field == rpc->client.user && field[0] != '\0')
		rpc->client.has_several_users = true;
	memset(field, 0, size);
	memcpy(field, text.data, length);
	published_client_write(&rpc->area->client, &rpc->client);
	traffic_set_client(rpc);
}

void
activity_set_agent(Rpc *rpc, Bytes agent)
{
	if (agent.length > 0)
		publish_client_field(rpc, rpc->client.agent, sizeof(rpc->client.agent), agent);
}

void
activity_set_user(Rpc *rpc, Bytes name)
{
	publish_client_field(rpc, rpc->client.user, sizeof(rpc->client.user), name);
}

void
activity_set_protocol(Rpc *rpc, const char *protocol)
{
	publish_client_field(rpc, rpc->client.protocol, sizeof(rpc->client.protocol),
						 bytes_of_text(protocol));
}

/* ---- its requests ---- */

static uint32_t
call_kind(const RpcCall *call)
{
	return call->method->messages == MESSAGES_UNARY ? 0 : 1;
}

void
activity_set_keys(const RpcCall *call)
{
	RequestRange range;

	if (call->shown.place == NULL ||
		atomic_load_explicit(&call->shown.place->key_form, memory_order_relaxed))
		return;
	range = request_range(call->method->number, call->request);
	if (range.key.data != NULL)
		published_call_set_key(call->shown.place, range.key.data, range.key.length,
							   range_scope(&range));
}

static void
publish_call(RpcCall *call, uint32_t entry)
{
	Rpc *rpc = call->rpc;

	Assert((rpc->free_places[call_kind(call)] & (UINT32_C(1) << entry)) != 0);
	rpc->free_places[call_kind(call)] &= ~(UINT32_C(1) << entry);
	call->shown.place = &rpc->area->calls[call_kind(call) * PUBLISHED_CALLS_PER_KIND + entry];
	published_call_begin(call->shown.place, call->shown.number, call->begun_ns,
						 call->method->number);
	activity_set_keys(call);
}

static void
dequeue_unpublished(RpcCall *call)
{
	CallQueue *queue = &call->rpc->unshown[call_kind(call)];

	Assert(call->shown.waits);
	if (call->shown.before != NULL)
		call->shown.before->shown.after = call->shown.after;
	else
		queue->first = call->shown.after;
	if (call->shown.after != NULL)
		call->shown.after->shown.before = call->shown.before;
	else
		queue->last = call->shown.before;
	call->shown.before = call->shown.after = NULL;
	call->shown.waits = false;
}

void
activity_call_responded(RpcCall *call)
{
	if (call->shown.waits)
		dequeue_unpublished(call);
}

void
activity_call_begin(RpcCall *call)
{
	Rpc *rpc = call->rpc;
	uint32_t free_entries = rpc->free_places[call_kind(call)];
	CallQueue *queue = &rpc->unshown[call_kind(call)];

	call->shown.number = ++rpc->begun_count;
	atomic_store_explicit(&rpc->area->requests, rpc->begun_count, memory_order_relaxed);
	if (likely(free_entries != 0))
	{
		publish_call(call, (uint32_t) __builtin_ctz(free_entries));
		return;
	}
	call->shown.before = queue->last;
	if (queue->last != NULL)
		queue->last->shown.after = call;
	else
		queue->first = call;
	queue->last = call;
	call->shown.waits = true;
}

void
activity_call_end(RpcCall *call)
{
	Rpc *rpc = call->rpc;
	uint32_t kind = call_kind(call);
	RpcCall *next = rpc->unshown[kind].first;
	uint32_t entry;

	if (call->shown.place == NULL)
	{
		activity_call_responded(call);
		return;
	}
	published_call_end(call->shown.place);
	entry = (uint32_t) (call->shown.place - rpc->area->calls) - kind * PUBLISHED_CALLS_PER_KIND;
	call->shown.place = NULL;
	rpc->free_places[kind] |= UINT32_C(1) << entry;
	if (likely(next == NULL))
		return;
	dequeue_unpublished(next);
	publish_call(next, entry);
	show_state(next);
}

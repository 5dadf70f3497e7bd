/*
 * showing.c
 *	  Shows other processes the client and its calls, and counts what it reads and writes.
 *
 * src/backend/api/rpc/showing.c
 */
#include "rusd.h"

#include <ctype.h>
#include <stdlib.h>

#include "api/rpc/connection.h"
#include "api/rpc/methods.h"
#include "api/rpc/rpc.h"
#include "base/ipc/area.h"
#include "base/ipc/shown.h"
#include "base/ipc/slot.h"
#include "base/utils/utf8.h"
#include "rpc.pb-c.h"
#include "storage/store/usage.h"
#include "v3election.pb-c.h"
#include "v3lock.pb-c.h"

/* ==== names of connections and requests ==== */

bool
connection_of_slot(const Shm *shm, uint32_t slot, ConnectionName *name)
{
	const SlotHead *head = &shm->heads[slot];

	*name = (ConnectionName){.incarnation = (uint32_t) shm->incarnation,
							 .slot = slot,
							 .generation =
								 atomic_load_explicit(&head->generation, memory_order_acquire)};
	return atomic_load_explicit(&head->state, memory_order_acquire) == SLOT_LIVE;
}

void
connection_name_write(const ConnectionName *name, uint64_t request,
					  char text[static CONNECTION_NAME_BYTES])
{
	int length = snprintf(text, CONNECTION_NAME_BYTES, "%08" PRIx32 ".%" PRIu32 ".%" PRIu32,
						  name->incarnation, name->slot, name->generation);

	if (request != 0)
		(void) snprintf(text + length, CONNECTION_NAME_BYTES - (size_t) length, ".%" PRIu64,
						request);
}

/*
 * Reads a number, which must be followed by a dot or by the end of the text.  Returns the text
 * after the number and the dot, or NULL if the number is not valid.
 */
static const char *
connection_take_number(const char *text, int base, uint64_t most, uint64_t *number)
{
	char *end;

	/* strtoull() would also take blanks and signs. */
	if (text == NULL || !isxdigit((unsigned char) *text))
		return NULL;
	errno = 0;
	*number = strtoull(text, &end, base);
	if (errno != 0 || *number > most || end == text || (*end != '\0' && *end != '.') ||
		(*end == '.' && end[1] == '\0'))
		return NULL;
	return *end == '.' ? end + 1 : end;
}

bool
connection_name_read(const char *text, ConnectionName *name, uint64_t *request)
{
	uint64_t incarnation, slot, generation;

	text = connection_take_number(text, 16, UINT32_MAX, &incarnation);
	text = connection_take_number(text, 10, UINT32_MAX, &slot);
	text = connection_take_number(text, 10, UINT32_MAX, &generation);
	if (text == NULL)
		return false;
	*name = (ConnectionName){.incarnation = (uint32_t) incarnation,
							 .slot = (uint32_t) slot,
							 .generation = (uint32_t) generation};
	*request = 0;
	if (*text == '\0')
		return true;
	text = connection_take_number(text, 10, UINT64_MAX - 1, request);
	return text != NULL && *text == '\0' && *request != 0;
}

const char *
connection_client(const Shm *shm, uint32_t slot, uint32_t generation,
				  char text[static CONNECTION_CLIENT_BYTES])
{
	char user[UTF8_SHOWN_BYTES(sizeof(((ClientFacts *) NULL)->user))];
	ClientFacts facts;

	(void) shown_client_read(&shm->areas[slot]->client, &facts);
	/*
	 * Check this only after the facts were read.  If the slot has another backend by now, the facts
	 * may be about that backend.
	 */
	if (!slot_is_live(shm, slot, generation))
		(void) snprintf(text, CONNECTION_CLIENT_BYTES,
						"an administrator whose connection has ended");
	else
	{
		(void) utf8_show((const uint8_t *) facts.user,
						 utf8_whole((const uint8_t *) facts.user, strlen(facts.user)), user);
		(void) snprintf(text, CONNECTION_CLIENT_BYTES, "%s at %s",
						*user != '\0' ? user : "an administrator", facts.address);
	}
	return text;
}

/* ==== the keys that a request is about ==== */

typedef struct Subject
{
	Bytes key; /* data is NULL if the request is about no key */
	Bytes range_end;
} Subject;

static Subject
of_range(ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
	return (Subject){{key.data, key.len}, {range_end.data, range_end.len}};
}

static Subject request_subject(MethodNumber method, const void *request);

/* A nested transaction is not searched, because it may be deep. */
static Subject
of_operation(const Etcdserverpb__RequestOp *op)
{
	switch (op->request_case)
	{
		case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
			return request_subject(METHOD_RANGE, op->request_range);
		case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
			return request_subject(METHOD_PUT, op->request_put);
		case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
			return request_subject(METHOD_DELETE_RANGE, op->request_delete_range);
		default:
			return (Subject){.key = {NULL, 0}};
	}
}

static Subject request_subject(MethodNumber method, const void *request);

/*
 * Returns the keys that the request names.  For a transaction, these are the keys of its first
 * comparison.  If it has no comparison, they are the keys of its first operation.  `request` may be
 * NULL.
 */
static Subject
request_subject(MethodNumber method, const void *request)
{
	const ProtobufCBinaryData none = {0};
	const Etcdserverpb__RangeRequest *range = request;
	const Etcdserverpb__DeleteRangeRequest *delete = request;
	const Etcdserverpb__TxnRequest *txn = request;
	const Etcdserverpb__WatchRequest *watch = request;
	const V3electionpb__LeaderKey *leader = NULL;

	if (request == NULL)
		return (Subject){.key = {NULL, 0}};
	switch (method)
	{
		case METHOD_RANGE:
		case METHOD_RANGE_STREAM:
			return of_range(range->key, range->range_end);
		case METHOD_PUT:
			return of_range(((const Etcdserverpb__PutRequest *) request)->key, none);
		case METHOD_DELETE_RANGE:
			return of_range(delete->key, delete->range_end);
		case METHOD_TXN:
			if (txn->n_compare > 0)
				return of_range(txn->compare[0]->key, txn->compare[0]->range_end);
			if (txn->n_success > 0)
				return of_operation(txn->success[0]);
			return txn->n_failure > 0 ? of_operation(txn->failure[0]) : of_range(none, none);
		case METHOD_WATCH:
			if (watch->request_union_case !=
				ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST)
				return of_range(none, none);
			return of_range(watch->create_request->key, watch->create_request->range_end);
		case METHOD_LOCK:
			return of_range(((const V3lockpb__LockRequest *) request)->name, none);
		case METHOD_UNLOCK:
			return of_range(((const V3lockpb__UnlockRequest *) request)->key, none);
		case METHOD_CAMPAIGN:
			return of_range(((const V3electionpb__CampaignRequest *) request)->name, none);
		case METHOD_LEADER:
		case METHOD_OBSERVE:
			return of_range(((const V3electionpb__LeaderRequest *) request)->name, none);
		case METHOD_PROCLAIM:
			leader = ((const V3electionpb__ProclaimRequest *) request)->leader;
			break;
		case METHOD_RESIGN:
			leader = ((const V3electionpb__ResignRequest *) request)->leader;
			break;
		default:
			break;
	}
	return of_range(leader != NULL ? leader->key : none, none);
}

/* If a range has all keys that begin with KEY, its end is KEY with the last byte raised by one. */
static KeyScope
subject_scope(const Subject *subject)
{
	Bytes key = subject->key, end = subject->range_end;

	if (likely(end.length == 0))
		return SCOPE_KEY;
	if (key.length == end.length && end.data[end.length - 1] == key.data[key.length - 1] + 1 &&
		memcmp(key.data, end.data, key.length - 1) == 0)
		return SCOPE_PREFIX;
	/*
	 * A range_end of "\0" means that the range has no end.  If such a range begins with the first
	 * key, which is "\0", it has all keys.
	 */
	return SCOPE_RANGE;
}

/* ==== traffic by prefixes ==== */

/*
 * The traffic is counted in one row for each group of keys.  The name of a row is the beginning of
 * its keys, with at most this many components.  Two are enough to have a row for each namespace of
 * a Kubernetes resource.  The collector adds up the tables of all backends (collector/README).
 */
#define COMPONENTS 2
#define SEPARATOR '/'

void
name_client(Rpc *rpc)
{
	const ClientFacts *client = &rpc->client;
	TrafficTable *table = &rpc->area->traffic;
	size_t room = sizeof(table->client) - 1;
	size_t length = strlen(client->address);
	const char *port = strrchr(client->address, ':');

	/* Leave out the port, because each new connection of a client has another one. */
	if (port != NULL && port > client->address)
		length = (size_t) (port - client->address);
	length = Min(length, room);
	memset(table->client, 0, sizeof(table->client));
	memcpy(table->client, client->address, length);
	if (client->user[0] == '\0' || length + 1 >= room)
		return;
	table->client[length++] = ' ';
	memcpy(table->client + length, client->user, strnlen(client->user, room - length));
}

static void
count_key(Rpc *rpc, ProtobufCBinaryData data, const TrafficSum *sum)
{
	static const uint8_t separator = SEPARATOR;
	const Bytes by = {&separator, 1};
	TrafficTable *table = &rpc->area->traffic;
	const Traffic prefixes = TRAFFIC_OF(&table->prefixes);
	Bytes key = {data.data, Min(data.len, TRAFFIC_PREFIX_BYTES)};
	uint32_t length = rpc->traffic_name;

	/*
	 * Nearly always the key belongs to the row that was used most recently.  It must begin with the
	 * row's name.  But if the name has fewer than COMPONENTS components, and the key has a further
	 * one, the key belongs to a smaller group, which has a row of its own.
	 */
	if (!rpc->traffic_has_row || length > key.length ||
		memcmp(prefixes.rows[rpc->traffic_row].name, key.data, length) != 0 ||
		(!rpc->traffic_is_whole &&
		 memchr(key.data + length, SEPARATOR, key.length - length) != NULL))
	{
		Bytes name = {key.data, group_name_length(key, 0, by, COMPONENTS)};

		rpc->traffic_row = traffic_row_of(&prefixes, name);
		rpc->traffic_name = (uint32_t) name.length;
		rpc->traffic_has_row = true;
		rpc->traffic_is_whole = name.length > group_name_length(key, 0, by, COMPONENTS - 1);
	}
	traffic_sum_add(&table->total, sum);
	traffic_add_to(&prefixes, rpc->traffic_row, sum);
}

void
traffic_read(Rpc *rpc, ProtobufCBinaryData key, uint64_t bytes)
{
	count_key(rpc, key, &(TrafficSum){.reads = 1, .read_bytes = bytes});
}

void
traffic_wrote(Rpc *rpc, ProtobufCBinaryData key, uint64_t bytes)
{
	count_key(rpc, key, &(TrafficSum){.writes = 1, .written_bytes = bytes});
}

/* ==== the client and its calls ==== */

/*
 * At most SHOWN_OF_A_KIND requests with one answer are shown at the same time, and as many streams.
 * If there are more, the others are served as usual, but not shown yet.  When a place becomes free,
 * the oldest of them gets it.  So a request that hangs is seen sooner or later, however many others
 * come and go.
 *
 * Each request passes through here, so this must be cheap: it costs no system call and no look at
 * the clock.
 */

/* ---- the client ---- */

/*
 * `shown` is the field of rpc->client for this text, and has `size` bytes.  Nearly always it has
 * the text already, because clients send the same text with each request.
 */
static void
show_text(Rpc *rpc, char *shown, size_t size, Bytes text)
{
	size_t length = Min(text.length, size - 1);

	if (likely(shown[length] == '\0' && memcmp(shown, text.data, length) == 0))
		return;
	if (shown == rpc->client.user && shown[0] != '\0')
		rpc->client.has_several_users = true;
	memset(shown, 0, size);
	memcpy(shown, text.data, length);
	shown_client_write(&rpc->area->client, &rpc->client);
	name_client(rpc);
}

void
show_agent(Rpc *rpc, Bytes agent)
{
	if (agent.length > 0)
		show_text(rpc, rpc->client.agent, sizeof(rpc->client.agent), agent);
}

void
show_user(Rpc *rpc, Bytes name)
{
	show_text(rpc, rpc->client.user, sizeof(rpc->client.user), name);
}

void
show_protocol(Rpc *rpc, const char *protocol)
{
	show_text(rpc, rpc->client.protocol, sizeof(rpc->client.protocol),
			  (Bytes){(const uint8_t *) protocol, strlen(protocol)});
}

/* ---- its requests ---- */

static uint32_t
showing_kind_of(const RpcCall *call)
{
	return call->method->messages == MESSAGES_UNARY ? 0 : 1;
}

void
show_keys(const RpcCall *call)
{
	Subject subject;

	if (call->shown.place == NULL ||
		atomic_load_explicit(&call->shown.place->key_form, memory_order_relaxed))
		return;
	subject = request_subject(call->method->number, call->request);
	if (subject.key.data != NULL)
		shown_call_key(call->shown.place, subject.key.data, subject.key.length,
					   subject_scope(&subject));
}

static void
showing_take_place(RpcCall *call, uint32_t place)
{
	Rpc *rpc = call->rpc;

	rpc->free_places[showing_kind_of(call)] &= ~(UINT32_C(1) << place);
	call->shown.place = &rpc->area->calls[showing_kind_of(call) * SHOWN_OF_A_KIND + place];
	shown_call_begin(call->shown.place, call->shown.number, call->begun_ns, call->method->number);
	show_keys(call);
}

static void
wait_no_more(RpcCall *call)
{
	CallQueue *queue = &call->rpc->unshown[showing_kind_of(call)];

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
show_answered(RpcCall *call)
{
	if (call->shown.waits)
		wait_no_more(call);
}

void
show_begin(RpcCall *call)
{
	Rpc *rpc = call->rpc;
	uint32_t free_places = rpc->free_places[showing_kind_of(call)];
	CallQueue *queue = &rpc->unshown[showing_kind_of(call)];

	call->shown.number = ++rpc->begun_count;
	atomic_store_explicit(&rpc->area->requests, rpc->begun_count, memory_order_relaxed);
	if (likely(free_places != 0))
	{
		showing_take_place(call, (uint32_t) __builtin_ctz(free_places));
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
show_end(RpcCall *call)
{
	Rpc *rpc = call->rpc;
	uint32_t kind = showing_kind_of(call);
	RpcCall *next = rpc->unshown[kind].first;
	uint32_t place;

	if (call->shown.place == NULL)
	{
		show_answered(call);
		return;
	}
	shown_call_end(call->shown.place);
	place = (uint32_t) (call->shown.place - rpc->area->calls) - kind * SHOWN_OF_A_KIND;
	call->shown.place = NULL;
	rpc->free_places[kind] |= UINT32_C(1) << place;
	if (likely(next == NULL))
		return;
	wait_no_more(next);
	showing_take_place(next, place);
	show_state(next);
}

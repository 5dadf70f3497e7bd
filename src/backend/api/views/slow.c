/*
 * slow.c
 *	  Counts the latency of calls.  Logs those that take long, and offers them for the report.
 *
 * src/backend/api/views/slow.c
 */
#include "rusd.h"

#include <protobuf-c/protobuf-c.h>
#include <stdarg.h>

#include "api/rpc/rpc.h"
#include "api/views/views.h"
#include "base/ipc/logtimes.h"
#include "base/ipc/requests.h"
#include "base/utils/log.h"

/* ==== requests as text ==== */

/* If the buffer is too small, the text is cut. */

typedef struct Text
{
	char *next;
	size_t left; /* bytes left for the text and a NUL */
} Text;

static void put_message(Text *text, const ProtobufCMessage *message);

printf_like(2, 3) static void put_format(Text *text, const char *format, ...)
{
	va_list args;
	int length;

	va_start(args, format);
	length = vsnprintf(text->next, text->left, format, args);
	va_end(args);
	length = Min(Max(length, 0), (int) text->left - 1);
	text->next += length;
	text->left -= (size_t) length;
}

static void
request_text_put_bytes(Text *text, const ProtobufCBinaryData *bytes)
{
	put_format(text, "\"");
	for (size_t i = 0; i < bytes->len && text->left > 1; i++)
	{
		uint8_t byte = bytes->data[i];

		if (byte == '"' || byte == '\\')
			put_format(text, "\\%c", byte);
		else if (byte < ' ' || byte > '~')
			put_format(text, "\\%03o", byte);
		else
			put_format(text, "%c", byte);
	}
	put_format(text, "\"");
}

/*
 * Writes the name of a field, its value and a blank.  Writes nothing if the value is the default.
 */
static void
put_value(Text *text, const ProtobufCFieldDescriptor *field, const void *value)
{
	const ProtobufCBinaryData *bytes = value;
	const ProtobufCEnumValue *name;

	switch (field->type)
	{
		case PROTOBUF_C_TYPE_MESSAGE:
			if (*(const ProtobufCMessage *const *) value == NULL)
				break;
			put_format(text, "%s:<", field->name);
			put_message(text, *(const ProtobufCMessage *const *) value);
			put_format(text, "> ");
			break;
		case PROTOBUF_C_TYPE_BYTES:
			if (bytes->len == 0)
				break;
			if (strcmp(field->name, "value") == 0)
				put_format(text, "value_size:%zu ", bytes->len);
			else
			{
				put_format(text, "%s:", field->name);
				request_text_put_bytes(text, bytes);
				put_format(text, " ");
			}
			break;
		case PROTOBUF_C_TYPE_ENUM:
			name = protobuf_c_enum_descriptor_get_value(field->descriptor, *(const int *) value);
			if (*(const int *) value != 0 && name != NULL)
				put_format(text, "%s:%s ", field->name, name->name);
			break;
		case PROTOBUF_C_TYPE_BOOL:
			if (*(const protobuf_c_boolean *) value)
				put_format(text, "%s:true ", field->name);
			break;
		case PROTOBUF_C_TYPE_INT64:
			if (*(const int64_t *) value != 0)
				put_format(text, "%s:%" PRId64 " ", field->name, *(const int64_t *) value);
			break;
		default: /* requests of KV have no other types */
			break;
	}
}

/*
 * Recursive, because messages can be nested.  decode.c limits the depth.
 *
 * protobuf-c stores a number at quantifier_offset in the message.  For a repeated field, this is
 * how many elements the field has.  For a field of a oneof, it is the id of the oneof's field that
 * is set.
 */
static void
put_message(Text *text, const ProtobufCMessage *message)
{
	for (unsigned i = 0; i < message->descriptor->n_fields && text->left > 1; i++)
	{
		const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
		const char *at = (const char *) message + field->offset;
		const void *quantifier = (const char *) message + field->quantifier_offset;

		if (field->label == PROTOBUF_C_LABEL_REPEATED)
		{
			const ProtobufCMessage *const *const *list = (const void *) at;

			Assert(field->type == PROTOBUF_C_TYPE_MESSAGE);
			for (size_t j = 0; j < *(const size_t *) quantifier && text->left > 1; j++)
				put_value(text, field, &(*list)[j]);
		}
		else if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0 ||
				 *(const uint32_t *) quantifier == field->id)
			put_value(text, field, at);
	}
}

/* ==== slow calls ==== */

/*
 * The line "apply request took too long" comes from here for slow reads, and from the applier for
 * slow writes.  The line "request stats" comes from here for any slow unary call.  Both count the
 * time from the arrival of the request.  After etcd's fields the second line also tells what the
 * call has waited for, and which user has made it.
 *
 * A fast call pays nothing for that.  raft and the walwriter note the times at which the log
 * reaches its positions (ipc/logtimes.h), and only a slow call looks them up.
 */

#define CONTENT_SIZE 2048 /* bytes for the text of the request; a whole line has LOG_LINE_SIZE */
#define USER_SIZE 256
/* The report lists slower calls, whatever the server log is configured to show. */
#define REPORTED_NS (100 * NS_PER_MS)

/*
 * How long a call has waited for each of these things, in ns.  The rest of the call's time was the
 * work of its own backend.
 */
typedef struct Waits
{
	/*
	 * until the change was in the log; the call may wait for a leader, or for room in log or memory
	 */
	uint64_t room;
	uint64_t log;    /* until the change was on this member's disk */
	uint64_t quorum; /* until a majority had the change, or until the leader allowed the read */
	uint64_t apply;  /* until this member had applied what the call needs */
	uint64_t pages;  /* for pages of the store that had to be read from the disk */
	uint64_t client; /* until the client had taken the answer */
} Waits;

/* Moves *at forward to the time `reached`, but not beyond `end`.  Returns by how much. */
static uint64_t
pass_until(uint64_t *at, uint64_t reached, uint64_t end)
{
	uint64_t from = *at;

	*at = Max(from, Min(reached, end));
	return *at - from;
}

/*
 * `answered` is the time when the call had its answer.  `now` is the time when the client had taken
 * it.
 */
static Waits
find_waits(const RpcCall *call, uint64_t answered, uint64_t now)
{
	const LogTimes *times = call->rpc->shm->log_times;
	Waits waits = {.pages = call->rpc->access->waited_ns - call->times.pages_then,
				   .client = now - answered};
	uint64_t at = call->begun_ns;

	if (call->times.position != 0)
	{
		uint64_t flushed = log_time_find(&times[LOG_STEP_FLUSHED], call->times.position);
		uint64_t committed =
			Min(log_time_find(&times[LOG_STEP_COMMITTED_BY_PEERS], call->times.position),
				log_time_find(&times[LOG_STEP_COMMITTED_BY_FLUSH], call->times.position));

		waits.room = pass_until(&at, log_time_find(&times[LOG_STEP_APPENDED], call->times.position),
								answered);
		/*
		 * If the other members are a majority, they may commit the change before it is on this
		 * member's disk.  The call no longer waits for the disk then.
		 */
		waits.log = pass_until(&at, Min(flushed, committed), answered);
		waits.quorum = pass_until(&at, committed, answered);
		waits.apply = answered - at;
	}
	else if (call->times.index_ns != 0)
	{
		waits.quorum = pass_until(&at, call->times.index_ns, answered);
		waits.apply =
			pass_until(&at, call->times.read_ns != 0 ? call->times.read_ns : answered, answered);
	}
	return waits;
}

static void
tell_read(const RpcCall *call, uint64_t took, uint64_t expected)
{
	bool is_range = call->method->number == METHOD_RANGE;
	const Etcdserverpb__RangeRequest *range = call->request;
	char content[CONTENT_SIZE] = "";
	char answer[80] = "";
	int64_t keys = 0;

	count(call->rpc->area, COUNTER_SLOW_APPLIES, 1);
	put_message(&(Text){.next = content, .left = sizeof(content)}, call->request);
	if (is_range && !range->count_only)
		keys = range->limit > 0 ? Min(range->limit, call->found) : call->found;
	if (call->answer.kind != ANSWER_FAILURE && is_range)
		(void) snprintf(answer, sizeof(answer), "range_response_count:%" PRId64 " size:%" PRIu64,
						keys, call->answer.length);
	else if (call->answer.kind != ANSWER_FAILURE)
		(void) snprintf(answer, sizeof(answer), "size:%" PRIu64, call->answer.length);
	log_warn("apply request took too long", LOG_TIME("took", took),
			 LOG_TIME("expected-duration", expected),
			 LOG_TEXT("prefix", is_range ? "read-only range " : "read-only txn "),
			 LOG_TEXT("request", content), LOG_TEXT("response", answer));
}

/*
 * Logs a slow call.  Like etcd, writes -1 for a number that is not known.  For services other than
 * KV, no number is known.
 */
static void
tell_call(const RpcCall *call, uint64_t answered)
{
	MethodNumber number = call->method->number;
	bool of_kv = number == METHOD_RANGE || number == METHOD_PUT || number == METHOD_DELETE_RANGE ||
				 number == METHOD_TXN;
	uint64_t took = call->rpc->now_ns - call->begun_ns;
	Waits waits = find_waits(call, answered, call->rpc->now_ns);
	char content[CONTENT_SIZE] = "";
	char path[96];
	Bytes name = identity_name(call);
	char user[USER_SIZE];

	if (of_kv)
		put_message(&(Text){.next = content, .left = sizeof(content)}, call->request);
	(void) snprintf(user, sizeof(user), "%.*s", (int) Min(name.length, sizeof(user)),
					name.length == 0 ? "" : (const char *) name.data);
	(void) snprintf(path, sizeof(path), "/%s/%s", call->method->service, call->method->method);
	log_warn(
		"request stats", LOG_WALL("start time", clock_os.wall_ns(&clock_os) - took),
		LOG_TIME("time spent", took), LOG_TEXT("remote", call->rpc->client.address),
		LOG_TEXT("response type", path),
		LOG_INTEGER("request count", !of_kv || number == METHOD_TXN ? -1 : number == METHOD_PUT),
		LOG_INTEGER("request size", of_kv ? (int64_t) call->length : -1),
		LOG_INTEGER("response count", of_kv ? call->found : -1),
		LOG_INTEGER("response size", of_kv ? (int64_t) call->answer.length : -1),
		LOG_TEXT("request content", content), LOG_TEXT("user", user),
		LOG_TEXT("user agent", call->rpc->client.agent), LOG_TIME("waited for room", waits.room),
		LOG_TIME("waited for log", waits.log), LOG_TIME("waited for quorum", waits.quorum),
		LOG_TIME("waited for apply", waits.apply), LOG_TIME("waited for pages", waits.pages),
		LOG_TIME("waited for client", waits.client));
}

static Operation
call_operation(const RpcCall *call)
{
	static const uint8_t operations[METHOD_COUNT] = {
#define RUSD_OPERATION(symbol, label) [METHOD_##symbol] = OPERATION_##symbol,
#define RUSD_OTHER_OPERATION(symbol, label)
#include "base/activity/operationlist.h"
	};

	if (call->method == NULL)
		return OPERATION_UNKNOWN;
	return call->times.only_reads ? OPERATION_READ_TXN : operations[call->method->number];
}

/* A call that has ended before its reply or its state came has no finer record of its waits. */
static const char *
remainder_name(const RpcCall *call)
{
	if (call->proposal.piece.kind != 0 && call->times.position == 0)
		return call->proposal.begun ? "commit" : "room";
	return call->read_round != 0 && call->times.index_ns == 0 ? "quorum" : "cpu";
}

static void
offer_to_report(const RpcCall *call, uint64_t answered, GrpcCode code)
{
	static const char *const names[] = {"room", "log", "quorum", "apply", "pages", "client"};
	uint64_t took = call->rpc->now_ns - call->begun_ns;
	Waits waits = find_waits(call, answered, call->rpc->now_ns);
	const uint64_t parts[] = {waits.room,  waits.log,   waits.quorum,
							  waits.apply, waits.pages, waits.client};
	SlowRequest request = {.code = (uint8_t) code,
						   .wall_ms = (clock_os.wall_ns(&clock_os) - took) / NS_PER_MS,
						   .took_ns = took,
						   .waited_ns = took};
	const char *name = remainder_name(call);

	for (size_t i = 0; i < lengthof(parts); i++)
		request.waited_ns -= Min(request.waited_ns, parts[i]);
	for (size_t i = 0; i < lengthof(parts); i++)
		if (parts[i] > request.waited_ns)
		{
			request.waited_ns = parts[i];
			name = names[i];
		}
	(void) snprintf(request.wait, sizeof(request.wait), "%s", name);
	traffic_offer_slow(call, identity_name(call), &request);
}

/* Locks and maintenance are slow by design, and would displace the requests that matter. */
static bool
is_reported(const RpcCall *call)
{
	return unlikely(call->rpc->now_ns - call->begun_ns > REPORTED_NS) && call->method != NULL &&
		   (call->method->number == METHOD_RANGE_STREAM ||
			(call_operation(call) != OPERATION_UNKNOWN &&
			 call_operation(call) < OPERATION_COMPACT));
}

static void
count_latency(const RpcCall *call, bool has_failed)
{
	Rpc *rpc = call->rpc;
	Operation operation = call_operation(call);
	uint64_t now_ns = rpc->now_ns;

	if (call->method == NULL)
		return;
	/* A read may begin and end within one iteration, during which now_ns does not advance. */
	if (call->times.read_ns != 0)
	{
		now_ns = rpc->timed_ns = Max(now_ns, clock_os.monotonic_ns(&clock_os));
		if (operation == OPERATION_RANGE || call->method->number == METHOD_RANGE_STREAM)
			observe_work(rpc->area, range_histogram(has_failed), now_ns - call->times.read_ns);
	}
	if (operation != OPERATION_UNKNOWN)
		observe_request(rpc->area, operation, has_failed, now_ns - call->begun_ns);
}

static bool
exceeds(uint64_t took, uint64_t limit)
{
	return took > limit && limit != 0;
}

static bool
can_be_told(const RpcCall *call)
{
	return call->method != NULL && call->method->messages == MESSAGES_UNARY &&
		   call->request != NULL;
}

void
slow_look(RpcCall *call)
{
	Rpc *rpc = call->rpc;
	const ShmRequests *requests = rpc->shm->requests;
	uint64_t read_ns = atomic_load_explicit(&requests->slow_apply_ns, memory_order_relaxed);
	uint64_t call_ns = atomic_load_explicit(&requests->slow_request_ns, memory_order_relaxed);
	uint64_t took;

	/*
	 * The turn may have waited for pages since it read the clock.  In that case, read the clock
	 * again.
	 */
	if (unlikely(rpc->access->waited_ns != call->times.pages_then))
		rpc->now_ns = Max(rpc->now_ns, clock_os.monotonic_ns(&clock_os));
	took = rpc->now_ns - call->begun_ns;
	count_latency(call, call->answer.kind == ANSWER_FAILURE);
	if (unlikely(call->answer.kind == ANSWER_SOURCE || call->answer.kind == ANSWER_STREAM))
		call->times.answer_ns = rpc->now_ns;
	else if (is_reported(call))
		offer_to_report(call, rpc->now_ns, call->answer.code);
	if (likely(!exceeds(took, read_ns) && !exceeds(took, call_ns)) || !can_be_told(call))
		return;
	if (exceeds(took, read_ns) && (call->method->number == METHOD_RANGE || call->times.only_reads))
		tell_read(call, took, read_ns);
	if (exceeds(took, call_ns) && call->times.answer_ns == 0)
		tell_call(call, rpc->now_ns);
}

void
slow_look_gone(const RpcCall *call, GrpcCode code)
{
	const Rpc *rpc = call->rpc;
	bool is_answered = call->times.answer_ns != 0;

	if (!is_answered)
		count_latency(call, true);
	if (is_reported(call))
		offer_to_report(call, is_answered ? call->times.answer_ns : rpc->now_ns,
						call_is_over(call) ? call->answer.code : code);
	if (is_answered &&
		exceeds(rpc->now_ns - call->begun_ns,
				atomic_load_explicit(&rpc->shm->requests->slow_request_ns, memory_order_relaxed)) &&
		can_be_told(call))
		tell_call(call, call->times.answer_ns);
}

/*
 * requests.c
 *	  Requests of clients: they are decoded, checked and given to the handler of their method.
 *
 * src/backend/api/front/requests.c
 */
#include "rusd.h"

#include "api/rpc/decode.h"
#include "api/rpc/trace.h"
#include "api/services/services.h"
#include "api/views/views.h"
#include "base/activity/metrics.h"
#include "base/ipc/control.h"
#include "base/utils/config.h"
#include "base/utils/utf8.h"
#include "front_int.h"

/* ==== checks and handlers ==== */

static const CallStep handlers[METHOD_COUNT] = {
#define RUSD_METHOD(symbol, service, method, messages, request, handler, rights, audit)            \
	[METHOD_##symbol] = handler,
#include "api/rpc/methodlist.h"
#undef RUSD_METHOD
};

StaticAssert(METHOD_COUNT <= METHODS_COUNTED, "each method has its counters");

Status
handle_method(RpcCall *call)
{
	MethodNumber number = call->method->number;
	SharedSnapshot *shared;
	Status status;

	/*
	 * This step may run more than once for the same call.  Only the first run calls activity_call_begin().
	 */
	if (likely(call->shown.number == 0))
		activity_call_begin(call);
	call->term = rpc_control(call->rpc)->term;
	status = intercept(call, rpc_control(call->rpc));
	if (status == RUSD_OK && unlikely(call->rpc->audited != 0))
		status = audit_allows(call);
	if (status != RUSD_OK)
		return status;
	call->rights = (uint8_t) method_rights(number, call->request);
	/* Rights on keys are checked later, when the handler reads the store or proposes the change. */
	if (call->rights != RIGHTS_KEYS && !method_is_judged_late(number))
	{
		if (method_is_judged_by_newest(number))
			status = snapshot_that_allows(call, false, &shared);
		else if ((status = snapshot_current(call->rpc, &shared)) == RUSD_OK)
			status = judge(call, &shared->snapshot);
	}
	return status == RUSD_OK ? call_go_on(call, handlers[number]) : status;
}

/* ==== messages ==== */

/* A decoded request may take this many bytes, and 8 more for each byte that the client has sent. */
#define DECODED_BASE (32 * 1024 * 1024)
/* gRPC's code INTERNAL. */
#define UNDECODABLE_CODE 13

Status
request_decode(RpcCall *call, Bytes encoded, Arena *arena, const char **error)
{
	/* A nested transaction is an operation of the outer one, and adds two levels of messages. */
	int64_t depth = Min(config.max_txn_ops, DECODE_DEPTH_MAX) * 2 + 1;
	DecodeLimits limits = {.depth_max = (uint32_t) Min(Max(depth, 4), DECODE_DEPTH_MAX),
						   .memory_max = DECODED_BASE + 8 * (uint64_t) encoded.length};
	ProtobufCMessage *message;
	DecodeFacts facts;
	Status status =
		decode_message(call->method->request, encoded, &limits, arena, &message, &facts);

	if (likely(status == RUSD_OK))
	{
		call->request = message;
		count(call->rpc->area, call_counter(call->method->number, CALLS_RECEIVED), 1);
	}
	if (status == RUSD_INVALID)
		*error = facts.error;
	if (status != RUSD_AGAIN)
		return status;
	/*
	 * A transaction with too many operations or levels gets the same error as from etcd.  Every
	 * other request that is refused gets an error of rusd's own.
	 */
	if (call->method->number == METHOD_TXN &&
		(facts.depth > limits.depth_max || facts.repeated_max > (uint64_t) config.max_txn_ops))
		return RUSD_TOO_MANY_OPS;
	return RUSD_MEMORY_EXCEEDED;
}

Status
request_begin(RpcCall *call, Bytes encoded, Arena *arena)
{
	char *text = (char *) call->rpc->scratch;
	const char *error;
	Status status = request_decode(call, encoded, arena, &error);

	if (likely(status == RUSD_OK))
		return call_go_on(call, handle_method);
	if (status != RUSD_INVALID)
		return status;
	snprintf(text, sizeof(rpc_scratch), "grpc: error unmarshalling request: proto: %s", error);
	return call_answer_failure(call, UNDECODABLE_CODE, text);
}

Arena *
request_next_arena(RpcCall *call)
{
	if (call->messages.budget == NULL)
	{
		arena_init(&call->messages, call->rpc->budget);
		call->messages.first = ARENA_LEAST;
	}
	arena_reset(&call->messages);
	return &call->messages;
}

/* ==== calls by gRPC ==== */

/* A short response to a write costs little more than the error that would replace it. */
static void
grpc_reply_bytes(NetCall *net, const Answer *answer)
{
	const RpcCall *call = net->user;
	uint8_t *copy = arena_alloc(&net->arena, answer->length);

	if (unlikely(copy == NULL) && call->is_applied && answer->length <= SHORT_RESPONSE)
		copy = arena_alloc_reserved(&net->arena, answer->length);
	if (unlikely(copy == NULL))
	{
		Status status = call_error(call, RUSD_MEMORY_EXCEEDED);

		net_call_fail(net, status_grpc_code(status), status_text(status));
		return;
	}
	if (answer->length > 0)
		memcpy(copy, answer->data, answer->length);
	net_call_reply_arena(net, copy, answer->length);
}

static bool
grpc_deliver(void *asker, const Answer *answer)
{
	NetCall *net = asker;

	net->is_applied = ((const RpcCall *) net->user)->is_applied;
	switch (answer->kind)
	{
		case ANSWER_BYTES:
			grpc_reply_bytes(net, answer);
			break;
		case ANSWER_SOURCE:
			net_call_reply(net, answer->length, answer->source);
			break;
		case ANSWER_STREAM:
			net_call_reply_stream(net, answer->source);
			break;
		default:
			net_call_fail(net, answer->code, answer->text);
			break;
	}
	/* False, because the call must live until net reports NET_CLOSED. */
	return false;
}

static void
grpc_go_on(void *asker, bool next)
{
	net_call_resume(asker);
	if (next)
		net_call_next_message(asker);
}

static void
grpc_cancel(void *asker, const char *text)
{
	net_call_cancel(asker, text);
}

static bool
grpc_is_blocked(const void *asker)
{
	return net_call_is_blocked(asker);
}

/* The decoded request points into the encoded message, so both lie in net->arena. */
static Status
grpc_begin_unary(RpcCall *call)
{
	NetCall *net = call->sink.asker;

	return request_begin(call, net->message, &net->arena);
}

Status
grpc_message(RpcCall *call, bool half_closed)
{
	const NetCall *net = call->sink.asker;
	const char *error;

	call->half_closed = half_closed;
	if (half_closed)
		return RUSD_OK;
	return request_decode(call, net->message, request_next_arena(call), &error);
}

RpcCall *
grpc_call(Rpc *rpc, NetCall *net)
{
	RpcCall *call = budget_admits(rpc->budget, method_work(net->method)) ? call_create(rpc) : NULL;

	net->user = call;
	if (unlikely(call == NULL))
	{
		net_call_fail(net, failure_code(net->method, RUSD_MEMORY_EXCEEDED),
					  status_text(RUSD_MEMORY_EXCEEDED));
		return NULL;
	}
	call->sink = (Sink){.deliver = grpc_deliver,
						.go_on = grpc_go_on,
						.cancel = grpc_cancel,
						.is_blocked = grpc_is_blocked,
						.asker = net};
	call->method = net->method;
	call->sent[0] = net->message;
	call->length = net->message.length;
	call->deadline_ns = net->deadline_ns;
	call->token = net->token;
	call->api_version = (uint8_t) api_version_of(net->client_api_version);
	call->bad_version =
		net->client_api_version.data != NULL &&
		!utf8_is_valid(net->client_api_version.data, net->client_api_version.length);
	call->ignores_floor = net->whole_history.length > 0;
	call->needs_leader = net->hasleader.length == 4 && memcmp(net->hasleader.data, "true", 4) == 0;
	call->step = grpc_begin_unary;
	if (unlikely(trace_ring != NULL))
		trace_begin(call, net->traceparent);
	if (unlikely(call_has_requests(call)))
	{
		call->bounded = false;
		call->step = handle_method;
	}
	return call;
}

/*
 * trace.c
 *	  Measures the waits of a sampled call, and writes its trace record (tracing/README).
 *
 * src/backend/api/rpc/trace.c
 */
#include "rusd.h"

#include "api/rpc/rpc.h"
#include "api/rpc/trace.h"
#include "base/ipc/logtimes.h"
#include "base/utils/config.h"

struct CallTrace
{
	TraceContext context;
	TraceTimes times;
	TraceWait latest; /* not yet in `times`; end_ns is 0 while it lasts */
};

/* Rpc.now_ns does not advance while a step runs. */
static uint64_t
trace_now(void)
{
	return clock_os.monotonic_ns(&clock_os);
}

void
trace_begin(RpcCall *call, Bytes traceparent)
{
	TraceContext context;

	if (!trace_sample(traceparent, config.distributed_tracing_sampling_rate, &context))
		return;
	/* Many calls need no other memory. */
	call->arena.first = ARENA_LEAST;
	call->trace = arena_alloc(&call->arena, sizeof(*call->trace));
	if (call->trace == NULL)
		atomic_fetch_add(&trace_ring->spans_dropped, 1);
	else
		*call->trace = (CallTrace){.context = context, .times.start_ns = call->begun_ns};
}

/* ---- waits ---- */

static TraceWaitKind
wait_kind(const RpcCall *call, CallList list)
{
	switch (list)
	{
		case LIST_NONE:
		case LIST_READY:
		case LIST_SLICE:
			return TRACE_NO_WAIT;
		case LIST_RETRY:
			if (call->read_round == 0)
				return TRACE_ADMISSION;
			return call->read_index == 0 ? TRACE_READ_INDEX : TRACE_APPLY;
		case LIST_CPU:
		case LIST_SHARE:
			return TRACE_FAIR_SCHEDULING;
		case LIST_REPLY:
		case LIST_INNER:
			return TRACE_COMMIT;
		case LIST_HASH:
			return TRACE_PASSWORD;
		case LIST_HELD:
			return TRACE_LOCK;
		default:
			return TRACE_ADMISSION;
	}
}

static uint64_t
wait_duration(const TraceWait *wait)
{
	return wait->end_ns - wait->start_ns;
}

/* Retries extend the previous wait.  If there are too many waits, the shortest one is removed. */
static void
add_wait(TraceTimes *times, TraceWait wait)
{
	TraceWait *end = times->waits + times->wait_count, *shortest = times->waits;

	if (wait.kind == TRACE_NO_WAIT)
		return;
	if (times->wait_count > 0 && end[-1].kind == wait.kind)
		end[-1].end_ns = wait.end_ns;
	else if (times->wait_count < TRACE_WAITS_MAX)
		times->waits[times->wait_count++] = wait;
	else
	{
		for (TraceWait *each = times->waits; each < end; each++)
			if (wait_duration(each) < wait_duration(shortest))
				shortest = each;
		memmove(shortest, shortest + 1, (size_t) (end - shortest - 1) * sizeof(*shortest));
		end[-1] = wait;
	}
}

void
trace_move(const RpcCall *call, CallStage stage, CallList list)
{
	CallTrace *trace = call->trace;
	uint64_t now_ns;

	if (call->stage != CALL_ASKED)
		return;
	now_ns = trace_now();
	if (trace->latest.end_ns == 0)
		trace->latest.end_ns = now_ns;
	/* trace_reply() may still refine the wait. */
	if (stage == CALL_ASKED && list == LIST_NONE)
		return;
	add_wait(&trace->times, trace->latest);
	trace->latest = (TraceWait){.kind = wait_kind(call, list), .start_ns = now_ns};
	if (stage == CALL_ANSWERED)
		trace->times.answered_ns = now_ns;
	if (list == LIST_REPLY && call->proposal.piece.kind != 0 && trace->times.proposed_ns == 0)
		trace->times.proposed_ns = now_ns;
}

/* Splits off the part of the latest wait that lies before `until_ns`. */
static void
split_wait(CallTrace *trace, TraceWaitKind kind, uint64_t until_ns)
{
	TraceWait *rest = &trace->latest;

	until_ns = Max(rest->start_ns, Min(until_ns, rest->end_ns));
	add_wait(&trace->times, (TraceWait){kind, rest->start_ns, until_ns});
	rest->start_ns = until_ns;
}

void
trace_reply(const RpcCall *call, const Reply *reply)
{
	const LogTimes *steps = call->rpc->shm->log_times;
	CallTrace *trace = call->trace;
	uint64_t by_peers, by_flush;

	if (call->stage != CALL_ASKED)
		return;
	if ((reply->flags & REPLY_ADMITTED) != 0)
	{
		trace->latest.kind = TRACE_FAIR_SCHEDULING;
		return;
	}
	trace->times.replied_ns = trace->latest.end_ns;
	if (reply->position == 0)
		return;
	by_peers = log_time_find(&steps[LOG_STEP_COMMITTED_BY_PEERS], reply->position);
	by_flush = log_time_find(&steps[LOG_STEP_COMMITTED_BY_FLUSH], reply->position);
	split_wait(trace, TRACE_ADMISSION, log_time_find(&steps[LOG_STEP_APPENDED], reply->position));
	split_wait(trace, TRACE_COMMIT, Min(by_peers, by_flush));
	trace->latest.kind = TRACE_APPLY;
}

/* ---- requests: the keys and numbers that tracing/otlp.c names [tracing-3] ---- */

static TraceOperation
txn_operation(const Etcdserverpb__RequestOp *op, Bytes *key)
{
	*key = (Bytes){NULL, 0};
	switch (op->request_case)
	{
		case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
			*key = bytes_of_data(op->request_range->key);
			return TRACE_RANGE;
		case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
			*key = bytes_of_data(op->request_put->key);
			return TRACE_PUT;
		case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
			*key = bytes_of_data(op->request_delete_range->key);
			return TRACE_DELETE_RANGE;
		case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
			return TRACE_TXN;
		default:
			return TRACE_NO_OPERATION;
	}
}

static void
describe_txn(const Etcdserverpb__TxnRequest *txn, TraceRecord *record)
{
	TraceOperation first_type = TRACE_NO_OPERATION;
	Bytes key, first_key = {NULL, 0};
	int64_t first_lease = -1;
	bool is_read_only = true;

	/* Backwards, so that the first of each kind remains. */
	for (size_t i = txn->n_success; i-- > 0;)
	{
		first_type = txn_operation(txn->success[i], &key);
		if (first_type == TRACE_PUT)
			first_lease = txn->success[i]->request_put->lease;
		if (key.length > 0)
			first_key = key;
		is_read_only &= first_type == TRACE_RANGE;
	}
	for (size_t i = 0; i < txn->n_failure; i++)
		is_read_only &= txn_operation(txn->failure[i], &key) == TRACE_RANGE;
	*record = (TraceRecord){.operation = TRACE_TXN,
							.numbers = {first_type, first_lease, (int64_t) txn->n_compare,
										(int64_t) txn->n_success, (int64_t) txn->n_failure,
										is_read_only}};
	if (txn->n_compare > 0)
		trace_key_set(&record->keys[0], bytes_of_data(txn->compare[0]->key));
	trace_key_set(&record->keys[1], first_key);
}

static void
describe_request(MethodNumber method, const void *request, TraceRecord *record)
{
	const Etcdserverpb__RangeRequest *range = request;
	const Etcdserverpb__PutRequest *put = request;
	const Etcdserverpb__DeleteRangeRequest *deletion = request;
	const Etcdserverpb__CompactionRequest *compact = request;
	const Etcdserverpb__LeaseGrantRequest *grant = request;
	const Etcdserverpb__LeaseRevokeRequest *revoke = request;

	switch (request != NULL ? method : METHOD_COUNT)
	{
		case METHOD_RANGE:
		case METHOD_RANGE_STREAM:
			*record = (TraceRecord){
				.operation = method == METHOD_RANGE ? TRACE_RANGE : TRACE_RANGE_STREAM,
				.numbers = {range->revision, range->limit, range->count_only, range->keys_only}};
			trace_key_set(&record->keys[0], bytes_of_data(range->key));
			trace_key_set(&record->keys[1], bytes_of_data(range->range_end));
			break;
		case METHOD_PUT:
			*record = (TraceRecord){.operation = TRACE_PUT};
			trace_key_set(&record->keys[0], bytes_of_data(put->key));
			break;
		case METHOD_DELETE_RANGE:
			*record = (TraceRecord){.operation = TRACE_DELETE_RANGE};
			trace_key_set(&record->keys[0], bytes_of_data(deletion->key));
			trace_key_set(&record->keys[1], bytes_of_data(deletion->range_end));
			break;
		case METHOD_TXN:
			describe_txn(request, record);
			break;
		case METHOD_COMPACT:
			*record = (TraceRecord){.operation = TRACE_COMPACT,
									.numbers = {compact->physical, compact->revision}};
			break;
		case METHOD_LEASE_GRANT:
			*record =
				(TraceRecord){.operation = TRACE_LEASE_GRANT, .numbers = {grant->id, grant->ttl}};
			break;
		case METHOD_LEASE_REVOKE:
			*record = (TraceRecord){.operation = TRACE_LEASE_REVOKE, .numbers = {revoke->id}};
			break;
		default:
			*record = (TraceRecord){.operation = TRACE_NO_OPERATION};
			break;
	}
}

/* ---- records ---- */

static const char method_names[METHOD_COUNT][sizeof(((TraceRecord *) NULL)->method)] = {
#define RUSD_METHOD(symbol, service, method, messages, request, handler, rights, audit)            \
	[METHOD_##symbol] = service "/" method,
#include "api/rpc/methodlist.h"
#undef RUSD_METHOD
};

/* etcd validates a request before it starts the operation's span. */
static bool
has_failed_validation(const RpcCall *call)
{
	return call->trace->times.proposed_ns == 0 &&
		   (call->answer.code == GRPC_INVALID_ARGUMENT || call->answer.code == GRPC_UNIMPLEMENTED);
}

void
trace_end(const RpcCall *call, GrpcCode code)
{
	TraceRecord record;

	trace_move(call, CALL_LEFT, LIST_NONE);
	describe_request(call->method->number, has_failed_validation(call) ? NULL : call->request,
					 &record);
	memcpy(record.method, method_names[call->method->number], sizeof(record.method));
	record.context = call->trace->context;
	record.server = call->rpc->server_address;
	record.times = call->trace->times;
	record.times.end_ns = trace_now();
	if (record.times.answered_ns == 0)
		record.times.answered_ns = record.times.end_ns;
	record.code = call_is_over(call) ? call->answer.code : (uint8_t) code;
	/* RUSD_INVALID stands for a free text, which may quote the request. */
	if (call->answer.status != RUSD_INVALID)
		record.status = (uint16_t) call->answer.status;
	if (!call_is_over(call) && code == status_grpc_code(RUSD_DEADLINE_EXCEEDED))
		record.status = RUSD_DEADLINE_EXCEEDED;
	trace_ring_put(trace_ring, &record);
}

void
trace_operation(const RpcCall *call, uint64_t start_ns, TraceRecord *record)
{
	record->context = call->trace->context;
	record->times.start_ns = start_ns;
	record->times.answered_ns = trace_now();
	trace_ring_put(trace_ring, record);
}

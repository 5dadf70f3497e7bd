/*
 * responses.c
 *	  The queue that produces a connection's responses, and the holds of its writes.
 *
 * A response holds memory until the client's window admits it, and costs far more than its waiting
 * request.  So a connection produces responses only as fast as it sends them [rpc-30].
 *
 * src/backend/api/rpc/responses.c
 */
#include "rusd.h"

#include "api/rpc/rpc.h"
#include "base/ipc/area.h"
#include "base/ipc/root.h"
#include "base/port/fault.h"

/* ==== the queue ==== */

/* Each sum of unsent responses may take this fraction of --backend-memory at most. */
#define UNSENT_DIVISOR 32
/* While memory is tight, the limit is divided by this. */
#define UNSENT_TIGHT_DIVISOR 8
/* Shorter responses may overtake the queue.  They have a sum of their own, so it still moves. */
#define SHORT_RESPONSE 4096

static bool
memory_is_tight(const Rpc *rpc)
{
	return atomic_load_explicit(rpc->shm->memory_is_tight, memory_order_relaxed) != 0 ||
		   (rpc->gate != NULL && rpc->gate->is_tight);
}

static uint64_t
unsent_limit(const Rpc *rpc)
{
	uint64_t limit = rpc->shm->layout.backend_memory / UNSENT_DIVISOR;

	/* The window is an equal share, so that the limits of many connections still fit together. */
	if (rpc->gate != NULL)
		limit = Min(limit, rpc->gate->window);
	return Max(memory_is_tight(rpc) ? limit / UNSENT_TIGHT_DIVISOR : limit, READ_MEMORY);
}

static bool
is_at_limit(const Rpc *rpc, UnsentKind kind)
{
	return rpc->unsent_bytes[kind] >= unsent_limit(rpc);
}

uint64_t
responses_due(const Rpc *rpc)
{
	if (FAULT(overtaking_stops_queue) && is_at_limit(rpc, UNSENT_OVERTAKING))
		return UINT64_MAX;
	return is_at_limit(rpc, UNSENT_IN_ORDER) ? UINT64_MAX : rpc->memory_retry_ns;
}

static bool
is_next(const RpcCall *call)
{
	const Rpc *rpc = call->rpc;

	return (rpc->lists[LIST_MEMORY].first == NULL || call->has_queued) &&
		   responses_due(rpc) <= rpc->now_ns;
}

bool
response_admit(RpcCall *call, uint64_t bytes)
{
	const Rpc *rpc = call->rpc;

	/* Inner calls and HTTP pages have short results. */
	if (call->method == NULL)
		return true;
	Assert(call->unsent_bytes == 0);
	call->is_in_order = bytes > SHORT_RESPONSE || is_at_limit(rpc, UNSENT_OVERTAKING);
	if (likely(!call->is_in_order))
		return true;
	if (!is_next(call))
		return false;
	/* Unread responses must leave memory for new calls. */
	if (unlikely(is_at_limit(rpc, UNSENT_BLOCKED)) && memory_is_tight(rpc))
		return false;
	/* A response that net cannot copy fails for good. */
	return likely(rpc->unsent_bytes[UNSENT_IN_ORDER] == 0 && !memory_is_tight(rpc)) ||
		   budget_has_space(rpc->budget, bytes);
}

Status
response_wait(RpcCall *call)
{
	Rpc *rpc = call->rpc;

	if (call->method == NULL)
		return RUSD_MEMORY_EXCEEDED;
	Assert(call->kept == NULL && call->unsent_bytes == 0);
	if (call->waits_ns == 0)
	{
		call->waits_ns = rpc->now_ns;
		count(rpc->area, COUNTER_MEMORY_WAITS, 1);
	}
	/* It was this call's turn, so memory is short.  Other connections signal nothing. */
	if (is_next(call))
	{
		if (rpc->unsent_bytes[UNSENT_IN_ORDER] == 0 &&
			rpc->now_ns >= Max(call->waits_ns, rpc->memory_progress_ns) + STALL_NS)
			return RUSD_MEMORY_EXCEEDED;
		rpc->memory_retry_ns = rpc->now_ns + RETRY_NS;
	}
	/* T_req is for what other members must do, and the call needs nothing more from them. */
	call->bounded = false;
	call_to_list(call, LIST_MEMORY);
	return RUSD_AGAIN;
}

void
response_count(RpcCall *call, uint64_t bytes)
{
	Rpc *rpc = call->rpc;
	UnsentKind kind = call->is_in_order ? UNSENT_IN_ORDER : UNSENT_OVERTAKING;

	bytes = Min(bytes, SMALL_ANSWER);
	rpc->unsent_bytes[call->blocked_ns != 0 ? UNSENT_BLOCKED : kind] += bytes - call->unsent_bytes;
	if (bytes < call->unsent_bytes)
		rpc->memory_retry_ns = 0;
	call->unsent_bytes = (uint32_t) bytes;
}

void
response_note_window(RpcCall *call, bool is_blocked)
{
	uint32_t bytes = call->unsent_bytes;

	if (FAULT(unread_streams_stop_queue))
		return;
	response_count(call, 0);
	call->blocked_ns = is_blocked ? Max(call->rpc->now_ns, 1) : 0;
	response_count(call, bytes);
}

void
response_is_ready(RpcCall *call)
{
	const Answer *answer = &call->answer;
	bool is_read = answer->kind != ANSWER_FAILURE && call->kept != NULL && !answer->is_endless;

	response_count(call, answer->kind == ANSWER_BYTES ? answer->length
						 : is_read                    ? READER_BYTES
													  : 0);
	if (unlikely(call->has_queued) && call->is_in_order && answer->kind != ANSWER_FAILURE)
		call->rpc->memory_progress_ns = call->rpc->now_ns;
	response_unhold(call);
}

/* ==== holds [rpc-31] ==== */

static void
publish_holds(Rpc *rpc, int change)
{
	const RpcCall *oldest = TAILQ_FIRST(&rpc->holding);
	_Atomic uint32_t *count = &rpc->area->hold_count;

	atomic_store_explicit(count,
						  atomic_load_explicit(count, memory_order_relaxed) + (uint32_t) change,
						  memory_order_relaxed);
	atomic_store_explicit(&rpc->area->held_revision, oldest != NULL ? oldest->held_revision : 0,
						  memory_order_release);
}

/*
 * A transaction may read any revision that is not compacted.  If a compaction is applied before the
 * hold is visible, it also precedes the write, which then reads nothing that it removes.
 */
void
response_hold(RpcCall *call)
{
	RootState root;

	if (call->held_revision != 0 || call_is_over(call))
		return;
	shm_root_read(call->rpc->shm, &root);
	call->held_revision = Max(root.compacted, 0) + 1;
	TAILQ_INSERT_TAIL(&call->rpc->holding, call, holding);
	if (!FAULT(hold_not_published))
		publish_holds(call->rpc, 1);
}

void
response_unhold(RpcCall *call)
{
	if (likely(call->held_revision == 0))
		return;
	call->held_revision = 0;
	TAILQ_REMOVE(&call->rpc->holding, call, holding);
	publish_holds(call->rpc, -1);
}

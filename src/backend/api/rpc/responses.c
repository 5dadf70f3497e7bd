/*
 * responses.c
 *	  The lanes that produce a connection's responses, and the holds of its writes.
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

/* ==== lanes ==== */

/*
 * The connections that have claims share this fraction of the spare memory for a lane's moving
 * responses.  It is small, because the first of them do not know how many will follow.
 */
#define MOVING_DIVISOR 16
#define SIZE_FACTOR 8

static uint64_t
spare_memory(const Rpc *rpc)
{
	return rpc->gate != NULL ? rpc->gate->spare : rpc->shm->layout.backend_memory / 2;
}

static bool
is_at_limit(const Rpc *rpc, const Lane *lane)
{
	uint64_t rivals = rpc->gate != NULL ? Max(rpc->gate->rivals, 1) : 1;

	return unlikely(lane->moving >= READ_MEMORY) &&
		   lane->moving >= spare_memory(rpc) / MOVING_DIVISOR / rivals;
}

static uint64_t
lane_opens_ns(const Rpc *rpc, const Lane *lane)
{
	return is_at_limit(rpc, lane) ? UINT64_MAX : lane->retry_ns;
}

uint64_t
responses_due(const Rpc *rpc, const Lane *lane)
{
	return lane->waiting.first != NULL ? lane_opens_ns(rpc, lane) : UINT64_MAX;
}

bool
responses_wait_for_client(const Rpc *rpc)
{
	for (int i = 0; i < LANE_SHORT; i++)
		if (is_at_limit(rpc, &rpc->lanes[i]))
			return true;
	return false;
}

static bool
is_next(const RpcCall *call)
{
	const Rpc *rpc = call->rpc;
	const Lane *lane = &rpc->lanes[call->lane];

	return (lane->waiting.first == NULL || call->has_queued) &&
		   lane_opens_ns(rpc, lane) <= rpc->now_ns;
}

bool
response_choose_lane(RpcCall *call, uint64_t length)
{
	uint8_t lane = 0;

	for (uint64_t most = SMALL_ANSWER; length > most && lane < SIZE_CLASSES - 1;
		 most *= SIZE_FACTOR)
		lane++;
	if (call->on_reply != NULL)
		lane += LANE_WRITES;
	if (lane == call->lane)
		return false;
	Assert(call->unsent_bytes == 0 && call->list != LIST_MEMORY);
	call->lane = lane;
	call->has_queued = false;
	call->waits_ns = 0;
	return true;
}

bool
response_admit(RpcCall *call, uint64_t bytes)
{
	const Rpc *rpc = call->rpc;
	const Lane *lane = &rpc->lanes[call->lane];

	/* Inner calls and HTTP pages have short results. */
	if (call->method == NULL)
		return true;
	Assert(call->unsent_bytes == 0);
	call->is_in_order = bytes > SHORT_RESPONSE || is_at_limit(rpc, &rpc->lanes[LANE_SHORT]);
	if (likely(!call->is_in_order))
		return true;
	if (!is_next(call))
		return false;
	/* Unread responses must leave memory for new calls. */
	if (unlikely(lane->blocked >= READ_MEMORY) && lane->blocked >= spare_memory(rpc))
		return false;
	/* A response that net cannot copy fails for good. */
	return likely(spare_memory(rpc) >= bytes) || budget_has_space(rpc->budget, bytes);
}

Status
response_wait(RpcCall *call)
{
	Rpc *rpc = call->rpc;
	Lane *lane = &rpc->lanes[call->lane];

	if (call->method == NULL)
		return RUSD_MEMORY_EXCEEDED;
	Assert((call->kept == NULL || call->on_reply != NULL) && call->unsent_bytes == 0);
	if (call->waits_ns == 0)
	{
		call->waits_ns = rpc->now_ns;
		count(rpc->area, COUNTER_MEMORY_WAITS, 1);
	}
	/* It was this call's turn, so memory is short.  Other connections signal nothing. */
	if (is_next(call))
	{
		if (lane->moving == 0 && rpc->now_ns >= Max(call->waits_ns, lane->progress_ns) + STALL_NS)
			return RUSD_MEMORY_EXCEEDED;
		lane->retry_ns = rpc->now_ns + RETRY_NS;
	}
	/* T_req is for what other members must do, and the call needs nothing more from them. */
	call->bounded = false;
	call_to_list(call, LIST_MEMORY);
	return RUSD_AGAIN;
}

Status
response_keep(RpcCall *call, SharedSnapshot *shared, uint64_t length)
{
	if (call->kept == NULL && response_choose_lane(call, length) &&
		!response_admit(call, READ_MEMORY))
		return response_wait(call);
	return snapshot_keep(call, shared);
}

void
response_count(RpcCall *call, uint64_t bytes)
{
	Lane *lane = &call->rpc->lanes[call->is_in_order ? call->lane : LANE_SHORT];

	bytes = Min(bytes, SMALL_ANSWER);
	*(call->blocked_ns != 0 ? &lane->blocked : &lane->moving) += bytes - call->unsent_bytes;
	if (bytes < call->unsent_bytes)
		lane->retry_ns = 0;
	call->unsent_bytes = (uint32_t) bytes;
}

void
response_note_window(RpcCall *call, bool is_blocked)
{
	uint32_t bytes = call->unsent_bytes;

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
		call->rpc->lanes[call->lane].progress_ns = call->rpc->now_ns;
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

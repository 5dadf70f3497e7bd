/*
 * readindex.c
 *	  Makes reads linearizable on a member that must ask others first (Raft dissertation, section 6.4).
 *
 * Before the session sleeps, it puts one question to raft for all reads that wait.  This is a
 * round.  A read belongs to the first round that begins after the read came in.  raft answers with
 * a read index.  The read may use any state that has applied this index (RAFT-20, RAFT-22).
 *
 * A read keeps the index of its own round.  Later rounds have higher indexes.  On a member that is
 * slow to apply entries, a read that waited for the index of the latest round might never end.
 *
 * One round is under way at a time.
 *
 * src/backend/api/rpc/readindex.c
 */
#include "rusd.h"

#include "api/rpc/rpc.h"
#include "base/activity/metrics.h"
#include "base/ipc/control.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/ring.h"

/* If raft's answer takes longer than this, it counts as slow in /metrics. */
#define SLOW_NS UINT64_C(500000000)

/*
 * Sets the index that this backend waits for.  It is 0 if the backend waits for none.
 *
 * The caller must then read the applied index once more.  The applier publishes a new index before
 * it looks for backends that wait, and may have looked before this function ran (waiters_wake).
 */
static void
want_applied(Rpc *rpc, uint64_t index)
{
	_Atomic uint64_t *wanted = &rpc->area->applied_wanted;

	if (atomic_load_explicit(wanted, memory_order_relaxed) == index)
		return;
	atomic_store_explicit(wanted, index, memory_order_seq_cst);
	if (index != 0)
		marks_set(rpc->shm->applied_marks, rpc->slot);
	atomic_thread_fence(memory_order_seq_cst);
}

static Status
read_round_reached(Rpc *rpc, uint64_t round, uint64_t *index)
{
	ReadRounds *rounds = &rpc->reads;

	if (*index == 0)
	{
		rounds->wanted = Max(rounds->wanted, round);
		if (rounds->answered < round)
			return RUSD_AGAIN;
		if (rounds->status != RUSD_OK)
			return rounds->status;
		*index = rounds->index;
	}
	return index_is_applied(rpc, *index) ? RUSD_OK : RUSD_AGAIN;
}

Status
read_index_reached(RpcCall *call)
{
	Rpc *rpc = call->rpc;
	bool had_index;
	Status status;

	if (call->read_round == 0)
		read_index_given(call, 0);
	had_index = call->read_index != 0;
	status = read_round_reached(rpc, call->read_round, &call->read_index);
	if (!had_index && call->read_index != 0)
		call->times.index_ns = rpc->now_ns;
	return status;
}

void
read_index_given(RpcCall *call, uint64_t index)
{
	call->read_round = call->rpc->reads.begun + 1;
	call->read_index = index;
}

/*
 * Returns true if the index is applied.  Otherwise the applier learns the lowest index that any
 * call of this backend waits for.
 */
bool
index_is_applied(Rpc *rpc, uint64_t index)
{
	_Atomic uint64_t *applied_index = &rpc->shm->positions->applied_index;
	uint64_t applied = atomic_load_explicit(applied_index, memory_order_acquire);
	uint64_t wanted = atomic_load_explicit(&rpc->area->applied_wanted, memory_order_relaxed);

	if (applied < index && (wanted <= applied || wanted > index))
	{
		wanted = index;
		want_applied(rpc, wanted);
		applied = atomic_load_explicit(applied_index, memory_order_seq_cst);
	}
	if (wanted <= applied)
		want_applied(rpc, 0);
	return applied >= index;
}

/*
 * Sends raft a question for a read index, if a call needs one.  While there is no leader, raft does
 * not answer the question, and logs that reads wait.
 */
void
read_index_begin(Rpc *rpc)
{
	ReadRounds *rounds = &rpc->reads;

	if (likely(rounds->wanted == 0))
		return;
	/* If LIST_RETRY is empty, the calls that wanted a read index have ended. */
	if (rpc->lists[LIST_RETRY].first == NULL && rounds->streams == 0)
	{
		want_applied(rpc, 0);
		return;
	}
	if (rounds->wanted <= rounds->begun || rounds->sequence != 0 ||
		!question_may_begin(&rpc->writer))
		return;
	rounds->sequence = question_put(&rpc->writer, QUESTION_READ_INDEX, 0);
	rounds->asked_ns = rpc->now_ns;
	rounds->begun++;
}

bool
read_index_replied(Rpc *rpc, const Reply *reply)
{
	ReadRounds *rounds = &rpc->reads;

	if (rounds->sequence == 0 || reply->sequence != rounds->sequence)
		return false;
	rounds->sequence = 0;
	rounds->answered = rounds->begun;
	rounds->status = reply->status < RUSD_STATUS_COUNT ? (Status) reply->status : RUSD_INVALID;
	rounds->index = reply->value;
	if (unlikely(rounds->status != RUSD_OK))
		count(rpc->area, COUNTER_FAILED_READ_INDEXES, 1);
	if (unlikely(rpc->now_ns - rounds->asked_ns > SLOW_NS))
		count(rpc->area, COUNTER_SLOW_READ_INDEXES, 1);
	return true;
}

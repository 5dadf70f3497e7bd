/*
 * lateness.c
 *	  Marks entries whose commit this member learns of late, so that they get no false time.
 *
 * Runs in raft.  A follower is current as of the time of a leader's message once it has committed
 * what that message names.  Whatever it commits next was committed after that time.  If that is
 * long ago, the applier can only record bounds (ipc/timeline.h).  This decides nothing else.
 *
 * src/backend/replication/consensus/lateness.c
 */
#include "rusd.h"

#include "base/ipc/timeline.h"
#include "consensus_int.h"

#define LATE_NS (UINT64_C(1000000) * SPAN_MS)

static bool
is_long_ago(const Consensus *c, uint64_t then_ns)
{
	return then_ns == 0 || c->now_ns - then_ns > LATE_NS + c->options.heartbeat_ns;
}

static void
mark_late(const Consensus *c, uint64_t index)
{
	Timeline *timeline = c->shm->timeline;
	uint64_t marked = atomic_load_explicit(&timeline->late_index, memory_order_relaxed);

	if (index <= marked)
		return;
	/* The new bound does not hold for entries that were marked earlier. */
	if (c->raft.applied_index >= marked)
		atomic_store_explicit(&timeline->late_after_ns, c->lateness.current_ns,
							  memory_order_relaxed);
	atomic_store_explicit(&timeline->late_index, index, memory_order_release);
}

static void
hear_member(Consensus *c, const RaftMessage *message)
{
	Lateness *lateness = &c->lateness;
	bool is_from_leader = message->from == c->raft.leader_id &&
						  (message->kind == MESSAGE_APPEND || message->kind == MESSAGE_HEARTBEAT);

	if (message->term != c->raft.hard_state.term ||
		(!is_from_leader && c->raft.role != ROLE_LEADER))
		return;
	/* After a partition or a pause, sockets first deliver old messages, which look current. */
	if (lateness->heard_ns != 0 && is_long_ago(c, lateness->heard_ns))
	{
		lateness->trusted_ns = c->now_ns + LATE_NS;
		/* A successor may have committed this leader's pending entries meanwhile. */
		if (c->raft.role == ROLE_LEADER)
			mark_late(c, c->raft.last_index);
	}
	lateness->heard_ns = c->now_ns;
	if (!is_from_leader || c->now_ns < lateness->trusted_ns || lateness->target_ns != 0)
		return;
	lateness->target_ns = c->now_ns;
	/* A heartbeat's commit index is limited to what this member has. */
	lateness->target_index =
		Max(message->commit_index, message->kind == MESSAGE_HEARTBEAT ? message->applied_index : 0);
}

void
lateness_step(Consensus *c, const RaftEvent *event, RaftRole role_before)
{
	Lateness *lateness = &c->lateness;
	const Raft *raft = &c->raft;
	bool has_committed = raft->commit_index > lateness->commit_index;

	if (event->kind == RAFT_RECEIVE)
		hear_member(c, event->message);
	lateness->commit_index = raft->commit_index;
	if (raft->role == ROLE_LEADER)
	{
		/* The previous leader may have committed the entries that this one inherits. */
		if (role_before != ROLE_LEADER)
			mark_late(c, raft->last_index);
		else if (has_committed && c->now_ns >= lateness->trusted_ns)
			lateness->current_ns = c->now_ns;
		lateness->target_ns = 0;
		return;
	}
	if (has_committed && is_long_ago(c, lateness->current_ns))
		mark_late(c, raft->commit_index);
	if (lateness->target_ns != 0 && raft->commit_index >= lateness->target_index)
	{
		lateness->current_ns = lateness->target_ns;
		lateness->target_ns = 0;
	}
}

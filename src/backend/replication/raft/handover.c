/*
 * handover.c
 *	  Leadership transfer, and when a leader gives way to another member.
 *
 * [raft-26] An election interrupts service.  So a leader with a slow disk or a bad network path gives
 * way only if the other voters are a majority without it, and are better off.
 *
 * src/backend/replication/raft/handover.c
 */
#include "rusd.h"

#include "raft_int.h"

/* A member that runs has answered within this many ticks. */
#define ANSWER_TICKS 2
/*
 * If a target is silent for this many ticks, or does not take over within them although its log is
 * complete, the leader tries another one.
 */
#define TARGET_TICKS 3
#define BACKOFF_STEPS_MAX 6

/* ==== handing leadership over ==== */

/*
 * Raft 3.10.  The target begins an election as soon as its log is complete and the leader has told
 * it to.  If the leader itself has chosen the target, and that one does not take over, the leader
 * tries the next one.  A member that has just stopped is the usual reason: its log may still be the
 * longest.  A member that answers, and only needs time to complete its log, is given that time.
 */

void
raft_note_gone(Raft *raft, uint64_t gone)
{
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
		raft->progress[i].is_gone = (gone >> i & 1) != 0;
}

static bool
could_lead(const Raft *raft, const RaftProgress *progress)
{
	uint32_t place = (uint32_t) (progress - raft->progress);

	return raft_is_voter(raft, place) && !raft_is_witness(raft, place) &&
		   progress->id != raft->member_id && !progress->is_ill &&
		   progress->silent_ticks < raft->options.election_ticks;
}

static bool
is_better_target(const RaftProgress *progress, const RaftProgress *than)
{
	bool answers = progress->silent_ticks < ANSWER_TICKS;

	if (progress->is_gone != than->is_gone)
		return than->is_gone;
	if (answers != (than->silent_ticks < ANSWER_TICKS))
		return answers;
	return progress->match > than->match;
}

/* Returns the best member that was not a target yet, or NULL. */
static RaftProgress *
choose_target(Raft *raft)
{
	RaftProgress *best = NULL;

	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
	{
		RaftProgress *progress = &raft->progress[i];

		/* A member that has acknowledged nothing in this term is perhaps not running. */
		if (could_lead(raft, progress) && progress->match > 0 && !progress->was_target &&
			(best == NULL || is_better_target(progress, best)))
			best = progress;
	}
	return best;
}

static void
forget_targets(Raft *raft)
{
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
		raft->progress[i].was_target = false;
}

void
raft_continue_transfer(Raft *raft, const RaftProgress *target, RaftUpdate *update)
{
	raft->target_ticks = 0;
	if (target->match == raft->last_index)
		raft_message(raft, update, MESSAGE_TIMEOUT_NOW, target->id);
}

static void
hand_to(Raft *raft, RaftProgress *target, RaftUpdate *update)
{
	target->was_target = true;
	raft->transfer_to = target->id;
	raft->target_vote_ticks = raft_vote_ticks(raft, target->health.flush_ticks);
	raft_continue_transfer(raft, target, update);
}

Status
raft_transfer(Raft *raft, uint64_t member, RaftUpdate *update)
{
	RaftProgress *target;

	if (raft->role != ROLE_LEADER)
		return RUSD_NO_LEADER;
	if (member == 0 && raft->transfer_to != 0)
	{
		raft->transfer_is_free = true;
		return RUSD_OK;
	}
	forget_targets(raft);
	target = member == 0 ? choose_target(raft) : raft_progress_of(raft, member);
	if (target == NULL || !could_lead(raft, target))
		return RUSD_NOT_FOUND;
	if (raft->transfer_to == target->id)
		return RUSD_OK;
	raft->transfer_is_free = member == 0;
	raft->transfer_ticks = 0;
	hand_to(raft, target, update);
	return RUSD_OK;
}

static void
transfer_tick(Raft *raft, RaftUpdate *update)
{
	const RaftProgress *target = raft_progress_of(raft, raft->transfer_to);
	RaftProgress *next;
	bool is_catching_up;

	if (raft->transfer_to == 0)
		return;
	/* New entries would make a target lose the election for which it is flushing its vote. */
	if (target->is_gone)
		raft->target_vote_ticks = 0;
	if (++raft->transfer_ticks >= raft->options.election_ticks + raft->target_vote_ticks)
	{
		raft->transfer_to = 0;
		return;
	}
	raft->target_ticks++;
	is_catching_up = target->match < raft->last_index && target->silent_ticks < TARGET_TICKS &&
					 could_lead(raft, target);
	if (!raft->transfer_is_free ||
		(!target->is_gone &&
		 (raft->target_ticks < TARGET_TICKS + raft->target_vote_ticks || is_catching_up)))
		return;
	next = choose_target(raft);
	if (next == NULL)
	{
		/* All were tried.  By now one of the first may be able to take over. */
		forget_targets(raft);
		next = choose_target(raft);
	}
	if (next != NULL)
		hand_to(raft, next, update);
}

/* ==== giving way ==== */

static bool
is_other_voter(const Raft *raft, uint32_t i)
{
	return raft_is_voter(raft, i) && !raft_is_witness(raft, i) &&
		   raft->progress[i].id != raft->member_id;
}

/*
 * Could the members in `fit` elect a leader without this one?  A disconnected member may still reach
 * them, so it counts if one of them is connected to a majority.  A connected but silent one is stuck.
 */
static bool
others_can_elect(const Raft *raft, uint64_t fit)
{
	uint32_t votes = raft->witness.votes && !raft_holds_witness(raft);
	bool is_connected = false;

	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
	{
		const RaftProgress *progress = &raft->progress[i];

		if (!is_other_voter(raft, i))
			continue;
		if (progress->silent_ticks >= raft->options.election_ticks)
			votes += progress->is_gone;
		else if ((fit >> i & 1) != 0)
		{
			votes++;
			is_connected |= (progress->health.flags & HEALTH_NO_QUORUM) == 0;
		}
	}
	return is_connected && votes >= raft_majority(raft);
}

/* Could the followers whose flush latency is at most `ticks` elect a leader? */
static bool
faster_disks_can_elect(const Raft *raft, uint32_t ticks)
{
	uint64_t faster = 0;

	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
		faster |= (uint64_t) (raft->progress[i].health.flush_ticks <= ticks) << i;
	return others_can_elect(raft, faster);
}

/*
 * Would the others do better right now?  Time in which they could not never counts against a leader.
 * An idle disk proves nothing, so a successor must have flushed an entry that still waits here.  It
 * cannot get one while the WAL is full.
 */
static bool
is_outpaced(const Raft *raft, bool is_wal_full)
{
	bool is_proven = is_wal_full;

	if (raft->stall_ticks == 0)
		return false;
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
		is_proven |= could_lead(raft, &raft->progress[i]) &&
					 raft->progress[i].match > raft_last_durable(raft);
	return is_proven &&
		   faster_disks_can_elect(raft, Max(raft->stall_ticks, raft->options.ill_ticks) / 2);
}

static bool
others_have_better_disks(const Raft *raft)
{
	return raft->options.ill_ticks != 0 && raft->outpaced_ticks >= raft->options.ill_ticks &&
		   faster_disks_can_elect(raft, raft->outpaced_ticks / RAFT_FLUSH_SPREAD);
}

/* [raft-29] Nothing can commit until the other voter leads, so its health does not matter. */
static void
hand_to_last_voter(Raft *raft, RaftUpdate *update)
{
	raft->transfer_is_free = false;
	raft->transfer_ticks = 0;
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
		if (is_other_voter(raft, i))
			hand_to(raft, &raft->progress[i], update);
}

void
raft_handover_tick(Raft *raft, const RaftEvent *tick, RaftUpdate *update)
{
	raft->outpaced_ticks = is_outpaced(raft, tick->is_wal_full) ? raft->outpaced_ticks + 1 : 0;
	transfer_tick(raft, update);
	if (raft->transfer_to != 0)
		return;
	if (raft_must_leave_commit(raft))
		hand_to_last_voter(raft, update);
	else if (raft_pending_shrink(raft) != NULL)
		return; /* the other voter would have to hand leadership back */
	else if (raft->is_ill || others_have_better_disks(raft))
		(void) raft_transfer(raft, 0, update);
}

/*
 * Resigning may fail to help after all, so it backs off exponentially: a member that has
 * resigned before must lead for this long first.
 */
static uint32_t
backoff_ticks(const Raft *raft)
{
	return RAFT_LAST_RESORT_TIMEOUTS * raft->options.election_ticks << raft->resignations;
}

void
raft_resignation_tick(Raft *raft)
{
	raft->tenure_ticks += raft->leader_id != 0;
	/* The current leader has outlasted its own backoff, which is about the same. */
	if (raft->tenure_ticks > 4 * backoff_ticks(raft))
		raft->resignations = 0;
}

/*
 * A transfer cannot work, because no successor can get the whole log.  The leader's longer log would
 * win the next election too, so it stays out until its own probes pass [raft-33].
 */
void
raft_resign(Raft *raft, RaftUpdate *update)
{
	const RaftProgress *successor = NULL;

	Check(raft->role == ROLE_LEADER);
	if (raft->resignations > 0 && raft->tenure_ticks < backoff_ticks(raft))
		return;
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
	{
		const RaftProgress *progress = &raft->progress[i];

		if (could_lead(raft, progress) && (progress->health.flags & HEALTH_PATHS_WORK) != 0 &&
			(successor == NULL || is_better_target(progress, successor)))
			successor = progress;
	}
	if (successor == NULL || !others_can_elect(raft, UINT64_MAX))
		return;
	raft_become_follower(raft, raft->hard_state.term, 0, update);
	raft->is_cut_off = true;
	raft->resignations = Min(raft->resignations + 1, BACKOFF_STEPS_MAX);
	raft_message(raft, update, MESSAGE_TIMEOUT_NOW, successor->id);
}

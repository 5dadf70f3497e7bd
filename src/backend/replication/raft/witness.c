/*
 * witness.c
 *	  What a leader asks the witness, and how it does without it again.
 *
 * A leader that has lost so many members that the others are no majority asks the witness for its
 * vote, in its own term and without an election.  From the answer on it holds the witness, counts it
 * as having whatever is on its own disk, and goes on without a further message.
 *
 * From then on only this member knows what was acknowledged, and the witness refuses the others.  This
 * ends with a term that the members begin without the witness.  So a leader that has asked wants a new
 * term as soon as the members are back.  README tells why this is safe.
 *
 * src/backend/replication/raft/witness.c
 */
#include "rusd.h"

#include "raft_int.h"

/*
 * If the leader goes back to the members again and again, it waits longer each time, up to PATIENCE_MAX
 * election timeouts.  After CALM_TIMEOUTS it begins anew.
 */
#define CALM_TIMEOUTS 60
#define PATIENCE_MAX 30
/* Entries have to wait for so many election timeouts before the leader asks because of them. */
#define STILL_TIMEOUTS 2
/* If a member has no connection to this one, it is away after so many ticks. */
#define GONE_TICKS 2

/* ---- who can be counted on ------------------------------------------------------------------- */

/*
 * Taking the vote rules out failover until the next term, so a member that is connected and merely late
 * gets a whole election timeout.  Any longer, and check-quorum could depose the leader before it asks.
 */
static bool
witness_is_there(const Raft *raft, const RaftProgress *progress)
{
	uint32_t limit = progress->is_gone ? GONE_TICKS : raft->options.election_ticks - 1;

	return progress->id == raft->member_id || progress->silent_ticks <= limit;
}

/*
 * Would the member have all of the log soon, if nothing was added to it?  It lacks less than a window,
 * and its disk gets on.
 */
static bool
is_near(const Raft *raft, const RaftProgress *progress)
{
	if (progress->id == raft->member_id)
		return true;
	return witness_is_there(raft, progress) &&
		   progress->silent_ticks <= raft->options.election_ticks / 2 &&
		   progress->state == PROGRESS_REPLICATE && !progress->has_lost_log &&
		   (progress->match == raft->last_index ||
			(raft->appended - progress->acked_end < raft->options.window_bytes &&
			 progress->waited_ticks <= raft->options.election_ticks / 2));
}

static bool
has_whole_log(const Raft *raft, const RaftProgress *progress)
{
	return progress->id == raft->member_id || progress->match == raft->last_index;
}

/* Is a majority of voters like that, without the witness? */
static bool
members_suffice(const Raft *raft, bool (*is_so)(const Raft *raft, const RaftProgress *progress))
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
		count +=
			raft_is_voter(raft, i) && !raft_is_witness(raft, i) && is_so(raft, &raft->progress[i]);
	return count >= raft_majority(raft);
}

/* ---- asking ---------------------------------------------------------------------------------- */

void
raft_hear_witness(Raft *raft, const RaftMessage *message, RaftUpdate *update)
{
	RaftWitness *witness = &raft->witness;

	if (witness->id == 0 || message->from != witness->id)
		return;
	raft->progress[witness->place].silent_ticks = 0;
	witness->has_answered = true;
	if (message->kind != MESSAGE_VOTE_ANSWER || message->reject || !witness->votes ||
		message->term != raft->hard_state.term || witness->is_held)
		return;
	witness->is_held = true;
	raft_count_commit(raft, update);
	/* That commit may have removed this member. */
	if (raft->role == ROLE_LEADER)
		raft_confirm_reads(raft, update);
}

/* A member that is only slow is no reason to ask: writes wait for it. */
static bool
witness_stands_still(Raft *raft)
{
	RaftWitness *witness = &raft->witness;
	bool waits =
		raft->commit_index == witness->seen_commit && raft_last_durable(raft) > raft->commit_index;

	witness->seen_commit = raft->commit_index;
	witness->still_ticks = waits ? witness->still_ticks + 1 : 0;
	return witness->still_ticks >= STILL_TIMEOUTS * raft->options.election_ticks;
}

/*
 * Even if the leader does not need the witness it asks now and then.  So it finds out that the witness
 * is away.  And if it holds the witness, and somebody has set the record back, this puts it right.
 */
static void
ask_now_and_then(Raft *raft, RaftUpdate *update)
{
	const RaftWitness *witness = &raft->witness;
	uint32_t pause =
		witness->has_answered ? raft_care_ticks(raft) : raft->options.election_ticks / 2;

	if (witness->asked_ticks >= pause)
		raft_ask_witness(raft, raft_holds_witness(raft) ? MESSAGE_VOTE : MESSAGE_PRE_VOTE, update);
}

/*
 * [witness-2] No other member may create the record, so the one that appended the addition does it even
 * after it has lost leadership.  The request carries the permission to its witness link.
 */
void
raft_witness_allow_creation(Raft *raft, RaftUpdate *update)
{
	const RaftWitness *witness = &raft->witness;

	if (witness->id != 0 && witness->id == raft->added_witness && !witness->votes &&
		witness->asked_ticks >= raft->options.election_ticks / 2)
		raft_ask_witness(raft, MESSAGE_PRE_VOTE, update);
}

/* ---- changes of members ---------------------------------------------------------------------- */

/*
 * A change that its new voters cannot commit would leave the cluster without a leader.  So a majority
 * of them must be near.  If the witness is needed for that, the leader must hold it before.
 *
 * That is no way for a leader to remove itself.  Whoever is left would lack its last entries, and the
 * witness would refuse them all for ever.
 */
Status
raft_judge_voters(Raft *raft, const RaftConfiguration *next, RaftUpdate *update)
{
	bool leaves = raft_configuration_find(next, raft->member_id) == next->member_count;
	bool may_ask = false;
	uint32_t voters = 0, reached = 0;

	if (leaves && raft->witness.asked_term == raft->hard_state.term)
		return RUSD_UNHEALTHY;
	for (uint32_t i = 0; i < next->member_count; i++)
	{
		uint32_t place = raft_configuration_find(&raft->configuration, next->members[i].id);

		if ((next->members[i].is_learner & MEMBER_LEARNER) != 0)
			continue;
		voters++;
		if (configuration_has_witness_at(next, i))
			may_ask = !leaves && raft->witness.votes;
		else if (place < raft->configuration.member_count)
			reached += is_near(raft, &raft->progress[place]);
	}
	if (reached >= voters / 2 + 1)
		return RUSD_OK;
	if (!may_ask || reached + 1 < voters / 2 + 1)
		return RUSD_UNHEALTHY;
	if (raft_holds_witness(raft))
		return RUSD_OK;
	if (!raft_witness_is_there(raft))
		return RUSD_UNHEALTHY;
	raft_need_witness(raft, update);
	return RUSD_AGAIN;
}

/* ---- going back to the members --------------------------------------------------------------- */

/*
 * The members get the leader's whole log first.  Then any of them may lead the new term.  The witness
 * is asked only if they do not answer.
 */
void
raft_go_back_to_members(Raft *raft, RaftUpdate *update)
{
	if (raft->role != ROLE_LEADER || !raft->witness.is_returning ||
		!members_suffice(raft, has_whole_log))
		return;
	raft_become_follower(raft, raft->hard_state.term, 0, update);
	raft_campaign(raft, false, false, update);
}

/*
 * If a line comes and goes, each return costs an election.  So the time between two of them grows.  That
 * time may have interruptions: else a member that is often late would never take part again.
 */
static void
look_for_members(Raft *raft, RaftUpdate *update)
{
	RaftWitness *witness = &raft->witness;
	uint32_t timeout = raft->options.election_ticks;
	uint32_t since_last = CALM_TIMEOUTS * timeout - witness->calm_ticks;

	if (witness->asked_term != raft->hard_state.term || raft->transfer_to != 0 ||
		!members_suffice(raft, is_near))
	{
		witness->together_ticks = 0;
		witness->is_returning = false;
		return;
	}
	witness->together_ticks++;
	if (witness->is_returning && since_last >= timeout)
	{
		/* They do not get the rest of the log.  Proposals must not wait any longer. */
		witness->together_ticks = 0;
		witness->is_returning = false;
	}
	else if (!witness->is_returning && witness->together_ticks >= RAFT_PATIENCE * timeout &&
			 since_last >= witness->patience * timeout)
	{
		witness->patience =
			witness->calm_ticks > 0 ? Min(2 * witness->patience, PATIENCE_MAX) : RAFT_PATIENCE;
		witness->calm_ticks = CALM_TIMEOUTS * timeout;
		witness->is_returning = true;
	}
	raft_go_back_to_members(raft, update);
}

/* ---- time ------------------------------------------------------------------------------------ */

void
raft_witness_tick(Raft *raft, RaftUpdate *update)
{
	RaftWitness *witness = &raft->witness;
	bool is_stuck = witness_stands_still(raft);

	if (witness->votes && !witness->is_held &&
		(is_stuck || !members_suffice(raft, witness_is_there)))
		raft_need_witness(raft, update);
	else
		ask_now_and_then(raft, update);
	look_for_members(raft, update);
}

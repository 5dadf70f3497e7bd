/*
 * witness.c
 *	  How a leader acquires the witness's vote, and how it returns to a quorum of data members.
 *
 * A leader whose reachable members are no majority requests the witness's vote, in its current term
 * and without an election.  Once granted, it holds the witness: it counts it as having everything
 * on its own disk, and needs no further messages.
 *
 * From then on only this member knows what was acknowledged, so the witness rejects all others.
 * That ends with a term that the members start without the witness.  So a leader that has requested
 * the vote starts a new term as soon as the members are back.  README explains why this is safe.
 *
 * src/backend/replication/raft/witness.c
 */
#include "rusd.h"

#include "raft_int.h"

/*
 * Repeated returns to the members back off exponentially, up to BACKOFF_MAX election timeouts.  The
 * backoff is reset after BACKOFF_RESET_TIMEOUTS.
 */
#define BACKOFF_RESET_TIMEOUTS 60
#define BACKOFF_MAX 30
/* The leader requests the vote if commits stall for this many election timeouts. */
#define STALL_TIMEOUTS 2
/* A disconnected member counts as unreachable after this many ticks. */
#define DISCONNECTED_TICKS 2

/* ---- member liveness ------------------------------------------------------------------------- */

/* Only followers that keep up count, so that a stalled disk cannot extend its own allowance. */
static void
note_usual_latency(Raft *raft)
{
	uint32_t slowest = 0;

	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
	{
		if (!raft_is_voter(raft, i) || raft->progress[i].match < raft->commit_index)
			continue;
		slowest = Max(slowest, raft->progress[i].health.flush_ticks);
		raft->witness.usual_ticks = slowest;
	}
}

/*
 * Taking the vote rules out failover until the next term, so a member that is connected and merely late
 * gets a whole election timeout.  Any longer, and check-quorum could depose the leader before it asks.
 */
static bool
is_reachable(const Raft *raft, const RaftProgress *progress)
{
	uint32_t limit = progress->is_gone ? DISCONNECTED_TICKS : raft->options.election_ticks - 1;

	return progress->id == raft->member_id || progress->silent_ticks <= limit;
}

/*
 * Would the member soon catch up if the Raft log stopped growing?  It must lag by less than a
 * window, and its disk must make progress.
 */
static bool
is_nearly_caught_up(const Raft *raft, const RaftProgress *progress)
{
	if (progress->id == raft->member_id)
		return true;
	return is_reachable(raft, progress) &&
		   progress->silent_ticks <= raft->options.election_ticks / 2 &&
		   progress->state == PROGRESS_REPLICATE &&
		   (progress->match == raft->last_index ||
			(raft->appended - progress->acked_end < raft->options.window_bytes &&
			 progress->waited_ticks <=
				 raft->options.election_ticks / 2 + raft_disk_allowance(raft)));
}

static bool
has_whole_log(const Raft *raft, const RaftProgress *progress)
{
	return progress->id == raft->member_id || progress->match == raft->last_index;
}

/* Do the data members that satisfy the predicate form a majority of the voters? */
static bool
data_majority_satisfies(const Raft *raft,
						bool (*predicate)(const Raft *raft, const RaftProgress *progress))
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
		count += raft_is_voter(raft, i) && !raft_is_witness(raft, i) &&
				 predicate(raft, &raft->progress[i]);
	return count >= raft_majority(raft);
}

/* ---- requesting the vote --------------------------------------------------------------------- */

void
raft_handle_witness_response(Raft *raft, const RaftMessage *message, RaftUpdate *update)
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

/* A slow member is no reason to request the vote: writes wait for it. */
static bool
commit_is_stalled(Raft *raft)
{
	RaftWitness *witness = &raft->witness;
	bool waits =
		raft->commit_index == witness->seen_commit && raft_last_durable(raft) > raft->commit_index;

	if (raft->commit_index != witness->seen_commit || raft_holds_witness(raft))
		note_usual_latency(raft);
	witness->seen_commit = raft->commit_index;
	witness->still_ticks = waits ? witness->still_ticks + 1 : 0;
	return witness->still_ticks >=
		   STALL_TIMEOUTS * raft->options.election_ticks + raft_disk_allowance(raft);
}

/*
 * Polling detects an unreachable witness before it is needed.  While the leader holds the witness,
 * it also repairs a record that was rolled back.
 */
static void
poll_witness(Raft *raft, RaftUpdate *update)
{
	const RaftWitness *witness = &raft->witness;
	uint32_t interval =
		witness->has_answered ? raft_care_ticks(raft) : raft->options.election_ticks / 2;

	if (witness->asked_ticks >= interval)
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

/* ---- membership changes ---------------------------------------------------------------------- */

/*
 * A change that its new voters cannot commit would leave the cluster without a leader, so a
 * majority of them must be nearly caught up.  If that takes the witness, the leader must hold it
 * first.
 *
 * A leader cannot remove itself that way.  The remaining members would lack its last entries, and
 * the witness would reject them forever.
 */
Status
raft_validate_voters(Raft *raft, const RaftConfiguration *next, RaftUpdate *update)
{
	bool leaves = raft_configuration_find(next, raft->member_id) == next->member_count;
	bool may_ask = false;
	uint32_t voters = 0, reached = 0;

	if (leaves && raft->witness.asked_term == raft->hard_state.term)
		return RUSD_UNHEALTHY;
	for (uint32_t i = 0; i < next->member_count; i++)
	{
		uint32_t index = raft_configuration_find(&raft->configuration, next->members[i].id);

		if ((next->members[i].is_learner & MEMBER_LEARNER) != 0)
			continue;
		voters++;
		if (configuration_has_witness_at(next, i))
			may_ask = !leaves && raft->witness.votes;
		else if (index < raft->configuration.member_count)
			reached += is_nearly_caught_up(raft, &raft->progress[index]);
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

/* ---- returning to the data members ----------------------------------------------------------- */

/*
 * The members first receive the leader's whole Raft log, so that any of them can lead the new term.
 * The witness is asked only if they do not respond.
 */
void
raft_return_to_members(Raft *raft, RaftUpdate *update)
{
	if (raft->role != ROLE_LEADER || !raft->witness.is_returning ||
		!data_majority_satisfies(raft, has_whole_log))
		return;
	/* The slowest member has only now caught up, and the election must wait for its vote. */
	note_usual_latency(raft);
	raft_become_follower(raft, raft->hard_state.term, 0, update);
	raft_campaign(raft, false, false, update);
}

/*
 * On a flapping network link each return costs an election, hence the backoff.  Interruptions do
 * not restart it, or a member that is often late would never take part again.
 */
static void
plan_return_to_members(Raft *raft, RaftUpdate *update)
{
	RaftWitness *witness = &raft->witness;
	uint32_t timeout = raft->options.election_ticks;
	uint32_t since_last = BACKOFF_RESET_TIMEOUTS * timeout - witness->calm_ticks;

	if (witness->asked_term != raft->hard_state.term || raft->transfer_to != 0 ||
		!data_majority_satisfies(raft, is_nearly_caught_up))
	{
		witness->together_ticks = 0;
		witness->is_returning = false;
		return;
	}
	witness->together_ticks++;
	if (witness->is_returning && since_last >= timeout + raft_disk_allowance(raft))
	{
		/* The members have not caught up, and proposals must not wait any longer. */
		witness->together_ticks = 0;
		witness->is_returning = false;
	}
	else if (!witness->is_returning && witness->together_ticks >= RAFT_PATIENCE * timeout &&
			 since_last >= witness->patience * timeout)
	{
		witness->patience =
			witness->calm_ticks > 0 ? Min(2 * witness->patience, BACKOFF_MAX) : RAFT_PATIENCE;
		witness->calm_ticks = BACKOFF_RESET_TIMEOUTS * timeout;
		witness->is_returning = true;
	}
	raft_return_to_members(raft, update);
}

/* ---- ticks ----------------------------------------------------------------------------------- */

void
raft_witness_tick(Raft *raft, RaftUpdate *update)
{
	RaftWitness *witness = &raft->witness;
	bool is_stuck = commit_is_stalled(raft);

	if (witness->votes && !witness->is_held &&
		(is_stuck || !data_majority_satisfies(raft, is_reachable)))
		raft_need_witness(raft, update);
	else
		poll_witness(raft, update);
	plan_return_to_members(raft, update);
}

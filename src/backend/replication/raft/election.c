/*
 * election.c
 *	  Roles, votes, and who may stand for election.
 *
 * This is Raft 3.4 with a pre-vote (9.6): a member first asks whether it would be elected.  So a
 * member that was cut off does not come back with a higher term.  A voter that hears from a leader
 * refuses both kinds of votes (4.2.3: "if a server receives a RequestVote request within the
 * minimum election timeout of hearing from a current leader, it does not update its term or grant
 * its vote").  There are two exceptions: the leader itself has asked for the election, or the
 * leader has no connection to that voter any more (raft.c).
 *
 * A member votes for any candidate, even for one that is not in its configuration (4.1: "servers
 * process incoming RPC requests without consulting their current configurations").  The voter's
 * log may not have the entry yet that adds the candidate.  A candidate counts only the votes of
 * voters in its own configuration.
 *
 * The witness has a vote, too, but is asked for it only if the members' votes make no majority.  It
 * may be far away, and whoever has its vote must lead a term without it later (witness.c).
 *
 * Waiting for a disk loses no election [raft-25].  While a member flushes its vote, its timer
 * stops and it denies pre-votes.  A candidate that times out thus cannot raise the term before its
 * voters have responded, and it still counts their votes.
 *
 * Departure from Raft: vote messages and their answers tell what the sender knows to be committed.
 * A change of members is in use when it is committed, not when it is appended.  So two members that
 * count votes must never be more than one change apart, and the newest commit index in these
 * messages makes sure of that.
 *
 * src/backend/replication/raft/election.c
 */
#include "rusd.h"

#include "base/format/logposition.h"
#include "raft_int.h"

static void count_votes(Raft *raft, RaftUpdate *update);

bool
raft_has_leader(const Raft *raft)
{
	return raft->leader_id != 0 &&
		   (raft->role == ROLE_LEADER || raft->elapsed < raft->options.election_ticks);
}

/* ---- roles ---------------------------------------------------------------------------------- */

/*
 * If two members have a witness and one of them has lost its leader, no third one can split the vote.
 * So the other one need not wait for a random time, and stands before the old leader could step down.
 * After an election that has failed, the time is random again.
 */
void
raft_new_timeout(Raft *raft)
{
	bool is_only_heir = raft->witness.id != 0 && raft->witness.votes && raft->voters_count == 3 &&
						raft->leader_id != 0;

	raft->random = raft->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
	raft->timeout = raft->options.election_ticks +
					(uint32_t) ((raft->random >> 33) % raft->options.election_ticks);
	if (is_only_heir)
		raft->timeout = Max(raft->options.election_ticks * 4 / 5, 1);
}

void
raft_become_follower(Raft *raft, uint64_t term, uint64_t leader, RaftUpdate *update)
{
	bool led = raft->role == ROLE_LEADER;

	update->role_changed |=
		raft->role != ROLE_FOLLOWER || raft->leader_id != leader || term != raft->hard_state.term;
	raft->role = ROLE_FOLLOWER;
	raft->leader_id = leader;
	raft->elapsed = 0;
	raft_new_timeout(raft);
	if (term > raft->hard_state.term || leader != 0)
	{
		raft->term_votes = 0;
		raft->vote_grace_ticks = 0;
	}
	if (term > raft->hard_state.term)
	{
		raft->tenure_ticks = 0;
		raft->hard_state.term = term;
		raft->hard_state.vote = 0;
		raft->owed_index = 0;
		raft_give_hard_state(raft, update);
		/*
		 * Somebody has raised the term, but nobody leads in it.  With a witness that is perhaps the
		 * member that has lost the race for its vote, and cannot be elected.
		 */
		if (led && leader == 0 && raft->witness.id != 0)
			raft->timeout = 1;
	}
	if (!led)
		return;
	raft->term_first_index = 0;
	raft->transfer_to = 0;
	update->bounds_changed |= raft->ceiling != 0 || raft->floor != 0;
	raft->ceiling = 0;
	raft->floor = 0;
	/* This member's own reads have to ask again.  Other members do that if no answer comes. */
	for (uint32_t i = 0; i < raft->read_count; i++)
		if (raft->reads[i].member == raft->member_id)
			raft_read_ready(update, raft->reads[i].read_id, 0);
	raft->read_count = 0;
	raft->round_wanted = false;
}

/* Returns the bit of the witness in granted and rejected, or 0 if there is none with a vote. */
static uint64_t
witness_bit(const Raft *raft)
{
	return raft->witness.id != 0 && raft->witness.votes ? UINT64_C(1) << raft->witness.place : 0;
}

/*
 * Raft 6.4 and 3.6.2: entries of earlier terms are committed only together with one of the new
 * term.  So a leader begins its term with an empty entry.
 */
static void
become_leader(Raft *raft, RaftUpdate *update)
{
	/* A term has one leader: each voter has one vote in it, and this member gave its own to itself. */
	Check(raft->role == ROLE_CANDIDATE && raft->hard_state.vote == raft->member_id &&
		  term_untagged(raft->last_term) < raft->hard_state.term);
	raft->role = ROLE_LEADER;
	raft->leader_id = raft->member_id;
	raft->term_votes = 0;
	raft->leader_elapsed = 0;
	raft->outpaced_ticks = 0;
	raft->round = 0;
	raft->round_wanted = false;
	raft->transfer_to = 0;
	raft->witness.is_held = (raft->granted & witness_bit(raft)) != 0;
	raft->witness.has_answered = raft->witness.is_held;
	raft->witness.is_returning = false;
	raft->witness.still_ticks = 0;
	raft->witness.together_ticks = 0;
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
		raft_progress_reset(raft, &raft->progress[i], raft->configuration.members[i].id);
	raft_log_create(raft);
	raft->term_first_index = raft->last_index;
	raft->floor = 0;
	raft->ceiling = 0;
	Check(update->record_count < RAFT_RECORDS_MAX);
	update->records[update->record_count++] = (RaftRecord){
		.kind = RAFT_RECORD_EMPTY, .index = raft->term_first_index, .term = raft->last_term};
	update->role_changed = true;
}

/* ---- candidates ----------------------------------------------------------------------------- */

/* Returns the bit for member_id in granted and rejected, or 0 if that member has no vote. */
static uint64_t
vote_bit(const Raft *raft, uint64_t member_id)
{
	uint32_t place = raft_configuration_find(&raft->configuration, member_id);

	if (place == raft->configuration.member_count || !raft_is_voter(raft, place))
		return 0;
	return UINT64_C(1) << place;
}

/*
 * [raft-31] Has the member that the witness stands for granted the current vote or pre-vote?  That is
 * used only if this member has refused its shorter log.  Otherwise the two would take the witness from
 * each other whenever one of them waits for a slow voter.
 */
static bool
is_endorsed(const Raft *raft)
{
	uint32_t place = raft_configuration_find(&raft->configuration, raft->witness.endorser);

	return (raft->role == ROLE_PRE_CANDIDATE || raft->role == ROLE_CANDIDATE) &&
		   (raft->granted & vote_bit(raft, raft->witness.endorser)) != 0 &&
		   raft->progress[place].behind_term == raft->last_term;
}

static RaftMessage *
ask_voter(Raft *raft, RaftMessageKind kind, uint64_t id, RaftUpdate *update)
{
	bool pre_vote = kind == MESSAGE_PRE_VOTE;
	RaftMessage *message = raft_message(raft, update, kind, id);

	message->term = raft->hard_state.term + (pre_vote ? 1 : 0);
	message->index = raft->last_index;
	message->log_term = term_untagged(raft->last_term);
	message->depends_on = pre_vote ? 0 : RAFT_AFTER_TURN;
	return message;
}

/*
 * The record of the witness will stand for this member's log, and a member that returns with less
 * than it had must not get the vote.  So a VOTE waits until the whole log is durable.
 *
 * A member that is to be removed does not ask.  With the vote it could commit its removal alone.  Then
 * nobody who is left would have its last entries, and the witness would refuse them all for ever.
 */
void
raft_ask_witness(Raft *raft, RaftMessageKind kind, RaftUpdate *update)
{
	RaftMessage *question;

	Check(raft->witness.id != 0);
	Check(kind == MESSAGE_PRE_VOTE || (raft->witness.votes && raft->role >= ROLE_CANDIDATE));
	if (raft_is_leaving(raft))
		return;
	question = ask_voter(raft, kind, raft->witness.id, update);
	question->endorser = is_endorsed(raft) ? raft->witness.endorser : 0;
	question->to_learner = !raft->witness.votes;
	question->may_create = question->to_learner && raft->added_witness == raft->witness.id;
	raft->witness.asked_ticks = 0;
	if (kind == MESSAGE_PRE_VOTE)
		return;
	/* A candidate that has waited for the members gives the witness a whole timeout, too. */
	if (raft->role == ROLE_CANDIDATE && raft->witness.asked_term != raft->hard_state.term)
		raft->elapsed = 0;
	raft->witness.asked_term = raft->hard_state.term;
}

void
raft_need_witness(Raft *raft, RaftUpdate *update)
{
	if (raft->witness.asked_term != raft->hard_state.term ||
		raft->witness.asked_ticks >= raft->options.election_ticks / 2)
		raft_ask_witness(raft, MESSAGE_VOTE, update);
}

/*
 * [raft-30] The voters flush their votes while the candidate flushes its own.  A crash may then make
 * it campaign in the same term again, with a shorter log.  The echo keeps it from counting the votes
 * for the longer one.
 */
static void
ask_member(Raft *raft, uint64_t id, RaftMessageKind kind, bool transfer, RaftUpdate *update)
{
	RaftMessage *request = ask_voter(raft, kind, id, update);

	request->transfer = transfer;
	request->round = raft->incarnation;
	request->depends_on = 0;
}

/* Asks the data members that have not responded yet. */
static void
ask_members(Raft *raft, RaftMessageKind kind, bool transfer, RaftUpdate *update)
{
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
		if (raft->progress[i].id != raft->member_id && raft_is_voter(raft, i) &&
			!raft_is_witness(raft, i) && ((raft->granted | raft->rejected) >> i & 1) == 0)
			ask_member(raft, raft->progress[i].id, kind, transfer, update);
}

/* Raft 3.8: the candidate leads only once its own vote is durable (raft_count_own_vote()). */
void
raft_campaign(Raft *raft, bool pre_vote, bool transfer, RaftUpdate *update)
{
	RaftMessageKind kind = pre_vote ? MESSAGE_PRE_VOTE : MESSAGE_VOTE;

	Check(raft->role != ROLE_LEADER && !raft_has_vote_floor(raft));
	raft->role = pre_vote ? ROLE_PRE_CANDIDATE : ROLE_CANDIDATE;
	raft->leader_id = 0;
	raft->elapsed = 0;
	raft_new_timeout(raft);
	raft->granted = pre_vote ? vote_bit(raft, raft->member_id) : 0;
	raft->rejected = 0;
	update->role_changed = true;
	if (!pre_vote)
	{
		raft->term_votes = 0;
		raft->vote_grace_ticks = 0;
		raft->tenure_ticks = 0;
		raft->hard_state.term++;
		raft->hard_state.vote = raft->member_id;
		raft->owed_index = 0;
		raft_give_hard_state(raft, update);
	}
	ask_members(raft, kind, transfer, update);
	if (pre_vote && witness_bit(raft) != 0)
		raft_ask_witness(raft, MESSAGE_PRE_VOTE, update);
	count_votes(raft, update);
}

/*
 * If the disk of the leader stands still, its vote will not come.  Then only the witness can give a
 * majority of two.
 */
void
raft_take_over(Raft *raft, const RaftMessage *timeout_now, RaftUpdate *update)
{
	raft_campaign(raft, false, true, update);
	if (timeout_now->is_ill && witness_bit(raft) != 0 && raft->voters_count == 3)
		raft_ask_witness(raft, MESSAGE_VOTE, update);
}

static uint32_t
count_bits(uint64_t votes)
{
	return (uint32_t) __builtin_popcountll(votes);
}

/*
 * Nobody may stand for election with the witness alone while another member leads or hears a leader.
 * So a pre-vote of the witness counts only when the members have had a tick to answer, and none of
 * them has refused.
 */
static void
count_votes(Raft *raft, RaftUpdate *update)
{
	uint64_t witness = witness_bit(raft);
	bool needs_witness = count_bits(raft->granted & ~witness) < raft_majority(raft);
	bool is_early = raft->role == ROLE_PRE_CANDIDATE && needs_witness &&
					(raft->elapsed == 0 || (raft->rejected & ~witness) != 0);

	if (raft->role == ROLE_CANDIDATE)
		raft->term_votes = raft->granted;
	if (count_bits(raft->granted) >= raft_majority(raft) && !is_early)
	{
		if (raft->role == ROLE_CANDIDATE)
		{
			if ((raft->granted & vote_bit(raft, raft->member_id)) != 0)
				become_leader(raft, update);
			return;
		}
		raft_campaign(raft, false, false, update);
		if (needs_witness)
			raft_ask_witness(raft, MESSAGE_VOTE, update);
	}
	else if ((raft->rejected & witness) != 0 && is_endorsed(raft))
	{
		raft->rejected &= ~witness;
		raft->witness.denied_term = 0;
		raft_ask_witness(raft, raft->role == ROLE_CANDIDATE ? MESSAGE_VOTE : MESSAGE_PRE_VOTE,
						 update);
	}
	else if (count_bits(raft->rejected) >= raft_majority(raft))
		raft_become_follower(raft, raft->hard_state.term, 0, update);
}

/* Before it first asks the witness, a candidate gives the members time to flush their votes. */
static uint32_t
witness_delay(const Raft *raft)
{
	if (witness_bit(raft) == 0 || raft->witness.asked_term == raft->hard_state.term)
		return 0;
	return raft_disk_allowance(raft);
}

void
raft_election_tick(Raft *raft, RaftUpdate *update)
{
	/* A slow flush has extended the timeout, which a lost request must not use up. */
	if (raft->role == ROLE_CANDIDATE && raft->elapsed > 0 &&
		raft->elapsed % (2 * raft->options.election_ticks) == 0)
		ask_members(raft, MESSAGE_VOTE, false, update);
	if (witness_bit(raft) == 0)
		return;
	if (raft->role == ROLE_PRE_CANDIDATE)
		count_votes(raft, update);
	else if (raft->role == ROLE_CANDIDATE &&
			 (raft->granted & vote_bit(raft, raft->member_id)) != 0 &&
			 raft->witness.asked_ticks >= raft->options.election_ticks / 2 + witness_delay(raft))
		raft_ask_witness(raft, MESSAGE_VOTE, update);
}

/*
 * Only now have all requests left, and the voters' disks may be slow too.  So the time after which
 * the candidate asks the witness begins here.
 */
void
raft_count_own_vote(Raft *raft, RaftUpdate *update)
{
	uint64_t own = vote_bit(raft, raft->member_id);

	if (raft->role != ROLE_CANDIDATE || raft->flushed < raft->hard_state_end)
		return;
	if ((raft->granted & own) == 0)
	{
		raft->witness.asked_ticks = 0;
		raft->timeout += witness_delay(raft);
	}
	raft->granted |= own;
	count_votes(raft, update);
}

/*
 * This is as if the timer had not expired.  Term, vote, log and configuration are unchanged, because
 * whatever changes them clears term_votes.
 */
static void
resume_election(Raft *raft, RaftUpdate *update)
{
	Check(raft->hard_state.vote == raft->member_id && raft->leader_id == 0);
	raft->role = ROLE_CANDIDATE;
	raft->granted = raft->term_votes;
	raft->rejected = 0;
	raft->elapsed = 0;
	update->role_changed = true;
}

void
raft_receive_vote_answer(Raft *raft, const RaftMessage *message, RaftUpdate *update)
{
	bool pre_vote = message->kind == MESSAGE_PRE_VOTE_ANSWER;
	uint64_t asked = raft->hard_state.term + (pre_vote && !message->reject ? 1 : 0);

	if (message->round != 0 && message->round != raft->incarnation)
		return;
	if (message->reject && message->from == raft->witness.id)
	{
		raft->witness.denied_term = raft->hard_state.term;
		raft->witness.endorser = message->endorser;
	}
	if (!pre_vote && !message->reject && raft->role != ROLE_CANDIDATE && raft->term_votes != 0 &&
		(vote_bit(raft, message->from) & ~raft->term_votes) != 0)
		resume_election(raft, update);
	if (raft->role != (pre_vote ? ROLE_PRE_CANDIDATE : ROLE_CANDIDATE) || message->term != asked)
		return;
	if (message->reject && message->read_id != 0)
		raft->floor_voter = message->from;
	/* If a member is ill, its no says nothing about its leader.  The witness may decide. */
	if (pre_vote && message->reject && message->is_ill && witness_bit(raft) != 0)
		return;
	if (message->reject)
		raft->rejected |= vote_bit(raft, message->from);
	else
		raft->granted |= vote_bit(raft, message->from);
	count_votes(raft, update);
}

void
raft_give_up_election(Raft *raft, RaftUpdate *update)
{
	raft->term_votes = 0;
	if (raft->role == ROLE_CANDIDATE || raft->role == ROLE_PRE_CANDIDATE)
		raft_become_follower(raft, raft->hard_state.term, 0, update);
}

/* ---- voters --------------------------------------------------------------------------------- */

/*
 * Raft 3.6.1: the log whose last entry has the higher term is more up to date.  If the terms are
 * equal, it is the longer log.
 */
static bool
is_up_to_date(const Raft *raft, const RaftMessage *message)
{
	LogPosition own = {term_untagged(raft->last_term), raft->last_index};

	return logpos_compare((LogPosition){message->log_term, message->index}, own) >= 0;
}

/*
 * Returns true if this member must not stand for election, because the other candidate is better.
 * If several members lose their leader at the same moment, they would all get their pre-votes, and
 * each would then vote for itself.  So the member with the older log gives way.  If the logs are
 * equal, it is the member with the lower id.
 */
static bool
gives_way(const Raft *raft, const RaftMessage *message)
{
	return raft->role == ROLE_PRE_CANDIDATE &&
		   (message->log_term != term_untagged(raft->last_term) ||
			message->index != raft->last_index || message->from > raft->member_id);
}

/*
 * [raft-32] After a slow flush, the candidate that has this member's vote may still wait for other
 * disks.  A rival that raised the term now would depose it just as it wins.
 */
static bool
awaits_other_candidate(const Raft *raft, const RaftMessage *message)
{
	return raft->vote_grace_ticks > 0 && message->from != raft->hard_state.vote;
}

/*
 * raft.c has already handled requests with a lower term, and requests that are ignored because there
 * is a leader.
 */
void
raft_receive_vote(Raft *raft, const RaftMessage *message, RaftUpdate *update)
{
	bool pre_vote = message->kind == MESSAGE_PRE_VOTE;
	bool grant = is_up_to_date(raft, message) && raft_floor_admits(raft, message);
	RaftProgress *candidate = raft_progress_of(raft, message->from);
	RaftMessage *answer;

	if (candidate != NULL)
		candidate->behind_term = is_up_to_date(raft, message) ? 0 : raft->last_term;
	if (pre_vote)
	{
		grant = grant && message->term > raft->hard_state.term && !raft_is_stalled(raft) &&
				!raft_is_flushing_vote(raft) && !awaits_other_candidate(raft, message);
		if (grant && gives_way(raft, message))
			raft_become_follower(raft, raft->hard_state.term, 0, update);
	}
	else
	{
		grant = grant && (raft->hard_state.vote != 0 ? raft->hard_state.vote == message->from
													 : raft->leader_id == 0);
		if (grant && raft->hard_state.vote == 0)
		{
			raft->hard_state.vote = message->from;
			raft_give_hard_state(raft, update);
			/* Stop asking for pre-votes.  A repeated request does not restart the timer. */
			raft_become_follower(raft, raft->hard_state.term, 0, update);
		}
	}
	/*
	 * Raft 3.8: an answer may be sent only when its vote and its term are durable.  A yes to a
	 * pre-vote may be sent at once, because no member has adopted its term.
	 */
	answer = raft_message(raft, update, pre_vote ? MESSAGE_PRE_VOTE_ANSWER : MESSAGE_VOTE_ANSWER,
						  message->from);
	answer->reject = !grant;
	answer->round = message->round;
	/* Its longer log has won this member no election, so it must not keep others from the witness. */
	answer->is_ill |=
		raft->leaderless_ticks >= RAFT_LAST_RESORT_TIMEOUTS * raft->options.election_ticks;
	raft_floor_report(raft, answer);
	if (pre_vote && grant)
	{
		answer->term = message->term;
		answer->depends_on = 0;
	}
}

/*
 * commit.c
 *	  What is committed, by index and by position, and what follows from it: changes of members come
 *	  into use, and reads get their index.
 *
 * Members agree on indexes.  Positions are different on each member.  A leader finds the commit
 * index from what a majority has acknowledged.  For itself it counts what is flushed here (Raft
 * 10.2.1: "the leader may even commit an entry before it has been written to its own disk, if a
 * majority of followers have written it to their disks").  The commit position is the end of the
 * last batch that holds no entry above the commit index.
 *
 * The ceiling is calculated in the same way, but as if this member's disk were infinitely fast.
 * Only walwriter knows the moment of a flush.  With the ceiling it can publish min(flushed,
 * ceiling) as the commit position, without waiting for this process.  That position is never beyond
 * the one that this file would publish.
 *
 * src/backend/replication/raft/commit.c
 */
#include "rusd.h"

#include "raft_int.h"

/* How far a member has got, such as the index of the last entry that it has acknowledged. */
typedef uint64_t (*Reached)(const RaftProgress *progress);

static uint64_t
match_of(const RaftProgress *progress)
{
	return progress->match;
}

static uint64_t
round_of(const RaftProgress *progress)
{
	return progress->acked_round;
}

/*
 * Returns the highest value that a majority has reached.  `own` is the value of this member.  If this
 * leader holds the witness, the witness has reached the same: see README.
 */
static uint64_t
majority(const Raft *raft, Reached reached, uint64_t own)
{
	uint64_t values[CONFIG_MEMBERS_MAX];
	uint32_t count = 0;

	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
	{
		uint64_t value;
		uint32_t at;

		if (!raft_is_voter(raft, i))
			continue;
		if (raft->progress[i].id == raft->member_id)
			value = own;
		else if (unlikely(raft_is_witness(raft, i)))
			value = raft_holds_witness(raft) ? own : 0;
		else
			value = reached(&raft->progress[i]);
		for (at = count++; at > 0 && values[at - 1] < value; at--)
			values[at] = values[at - 1];
		values[at] = value;
	}
	return count == 0 ? 0 : values[count / 2];
}

/* ==== entries ==== */

void
raft_advance_position(Raft *raft, RaftUpdate *update)
{
	uint64_t position = raft_end_at(raft, raft->commit_index);

	/*
	 * Records without an index, such as votes, may follow the last entry in the log.  They are
	 * committed together with that entry.  This holds only if the last entry is already appended.
	 * Until then, the log may end with older entries that are void, and records after those entries
	 * must not count as committed.
	 */
	if (raft->commit_index == raft->last_index && raft->appended_index == raft->last_index)
	{
		if (raft->role == ROLE_FOLLOWER)
			position = Max(position, raft->appended);
		else if (raft->role == ROLE_LEADER && raft->floor != 0)
			position = Max(position, Min(raft->flushed, raft->ceiling));
	}
	if (position <= raft->commit_position || unlikely(raft->withholds_commit))
		return;
	Check(position <= raft->appended);
	raft->commit_position = position;
	update->committed = true;
}

/*
 * Puts the committed changes of members into use [raft-7].  Raft 4.2.2: a leader steps down when its
 * own removal is committed.  Before that it informs the other members of the commit, so that they
 * need no election to find out.
 */
static void
raft_use_committed_changes(Raft *raft, RaftUpdate *update)
{
	bool changed = false;

	while (raft->change_count > 0 && raft->changes[0].index <= raft->commit_index)
	{
		RaftConfiguration next = raft->configuration;

		if (raft_configuration_change(&next, &raft->changes[0]) == RUSD_OK)
		{
			if (raft->role == ROLE_LEADER && raft->changes[0].kind == CHANGE_REMOVE)
				raft_send_last(raft, raft->changes[0].member_id, update);
			raft_use_configuration(raft, &next);
			changed = true;
		}
		raft->change_count--;
		memmove(raft->changes, raft->changes + 1, raft->change_count * sizeof(raft->changes[0]));
	}
	if (!changed)
		return;
	update->configured = true;
	/* The votes were counted by the old configuration. */
	raft_give_up_election(raft, update);
	if (raft->role != ROLE_LEADER)
		return;
	if (raft->transfer_to != 0 && raft_progress_of(raft, raft->transfer_to) == NULL)
		raft->transfer_to = 0;
	if (!raft->votes)
	{
		raft_send_heartbeats(raft, update);
		raft_become_follower(raft, raft->hard_state.term, 0, update);
		return;
	}
	/*
	 * The new majority may be smaller, and may have acknowledged further entries and heartbeats
	 * already.  If this member is the only voter now, nobody else will answer.
	 */
	raft_count_commit(raft, update);
	if (raft->role == ROLE_LEADER)
		raft_confirm_reads(raft, update);
}

void
raft_advance_commit(Raft *raft, uint64_t index, RaftUpdate *update)
{
	const RaftChange *shrink = raft_pending_shrink(raft);
	uint64_t term = 0;

	if (index <= raft->commit_index)
		return;
	/* The log has the entry, and the log that replaces this one does not count yet [raft-9]. */
	Check(raft_term_at(raft, index, &term) && term >= raft->commit_term &&
		  raft->snapshot.installing == 0);
	raft->commit_index = index;
	raft->commit_term = term;
	raft->hard_state.commit_index = index;
	raft->hard_state.commit_term = term;
	update->committed = true;
	/* [raft-29] If a restart forgot this commit, the removed member's vote would be needed. */
	if (shrink != NULL && shrink->index <= index && raft->role == ROLE_LEADER)
	{
		raft->withholds_commit = true;
		raft_give_hard_state(raft, update);
	}
	raft_advance_position(raft, update);
	/* The next count must already use the new members. */
	raft_use_committed_changes(raft, update);
}

void
raft_adopt_commit(Raft *raft, uint64_t index, uint64_t term, RaftUpdate *update)
{
	if (index > raft->commit_index && raft->snapshot.installing == 0 &&
		raft_has_entry(raft, index, term))
		raft_advance_commit(raft, index, update);
}

static void
set_ceiling(Raft *raft, RaftUpdate *update)
{
	uint64_t index = Min(majority(raft, match_of, UINT64_MAX), raft->appended_index);
	uint64_t ceiling = 0;

	/*
	 * walwriter may publish entries as committed up to the ceiling.  The entries after a change of
	 * members need a majority of the new members, and the new members are not counted yet.  So the
	 * ceiling must not be above the change, nor reach one whose commit is withheld [raft-29].
	 */
	if (unlikely(raft->withholds_commit))
		return;
	if (raft->change_count > 0)
		index = Min(index, raft->changes[0].index - (raft_pending_shrink(raft) != NULL));
	if (index == raft->appended_index)
		ceiling = raft->appended;
	else if (index >= raft->term_first_index)
		ceiling = raft_end_at(raft, index);
	/* Within a term the ceiling only rises.  It is 0 until it can reach raft->floor. */
	if (raft->floor == 0 || ceiling < raft->floor || ceiling <= raft->ceiling)
		return;
	raft->ceiling = ceiling;
	update->bounds_changed = true;
}

/*
 * Raft 3.6.2: "Only log entries from the leader's current term are committed by counting replicas".
 * All entries before them are committed with them.
 */
void
raft_count_commit(Raft *raft, RaftUpdate *update)
{
	uint64_t index;

	if (raft->role != ROLE_LEADER || raft->floor == 0)
		return;
	set_ceiling(raft, update);
	index = majority(raft, match_of, raft_last_durable(raft));
	if (unlikely(raft_must_leave_commit(raft)))
		index = Min(index, raft->changes[0].index - 1);
	if (index > raft->commit_index && index >= raft->term_first_index)
		raft_advance_commit(raft, index, update);
	else
		raft_advance_position(raft, update);
}

/* ==== reads ==== */

/*
 * Linearizable reads without the log (Raft 6.4).  The leader notes its commit index as the read
 * index.  A round of heartbeats confirms that it still leads.  The member that asked waits until it
 * has applied the read index.  Departure from Raft 6.4 ("if the leader has not yet marked an entry
 * from its current term committed, it waits until it has done so"): here the leader does not wait,
 * and the member has to ask again.
 *
 * The round proves that, when the read began, a majority had not adopted a later term.  If the
 * member that asks is a voter and still in the leader's term, its question proves this for that
 * voter.  With three voters, the leader and that voter are a majority, and no round is needed.
 *
 * Each attempt has an id of its own.  So a late answer is never taken for the answer to a later
 * question.
 */

/* Adds the answer to a read to the update.  Returns false if the update has no room for it. */
static bool
answer_read(Raft *raft, const RaftPendingRead *read, uint64_t index, RaftUpdate *update)
{
	RaftMessage *message;

	if (read->member == raft->member_id)
	{
		raft_read_ready(update, read->read_id, index);
		return true;
	}
	if (update->message_count >= RAFT_MESSAGES_MAX / 2)
		return false;
	message = raft_message(raft, update, MESSAGE_READ_ANSWER, read->member);
	message->read_id = read->read_id;
	message->index = index;
	/* The term stays 0 if the entry has been compacted. */
	(void) raft_term_at(raft, index, &message->log_term);
	return true;
}

static void
note_first_majority(Raft *raft)
{
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
		raft->progress[i].was_first =
			raft_is_voter(raft, i) && raft->progress[i].acked_round == raft->round;
}

void
raft_confirm_reads(Raft *raft, RaftUpdate *update)
{
	uint64_t round = majority(raft, round_of, UINT64_MAX);
	uint32_t kept = 0;

	for (uint32_t i = 0; i < raft->read_count; i++)
	{
		const RaftPendingRead *read = &raft->reads[i];

		if (read->round > round || !answer_read(raft, read, read->index, update))
			raft->reads[kept++] = *read;
		else if (read->round == raft->round)
			note_first_majority(raft);
	}
	raft->read_count = kept;
}

/* Notes a read, and answers it if it needs no round.  A refused read gets the index 0. */
static void
lead_read(Raft *raft, uint64_t read_id, uint64_t member, bool is_confirmed, RaftUpdate *update)
{
	RaftPendingRead read = {.read_id = read_id,
							.member = member,
							.index = raft->commit_index,
							.round = is_confirmed ? 0 : raft->round + 1};

	if (raft->read_count == RAFT_READS_MAX || raft->commit_index < raft->term_first_index)
	{
		/* Without an answer the member would ask again only half an election timeout later. */
		(void) answer_read(raft, &read, 0, update);
		return;
	}
	raft->reads[raft->read_count++] = read;
	raft->round_wanted |= !is_confirmed;
	raft_confirm_reads(raft, update);
}

/*
 * Are this leader, the witness if it holds that, and so many other voters a majority?  Then a read
 * needs no round of heartbeats.
 */
static bool
is_majority_with(const Raft *raft, uint32_t others)
{
	return 1 + (raft_holds_witness(raft) ? 1 : 0) + others >= raft_majority(raft);
}

void
raft_read(Raft *raft, const RaftEvent *event, RaftUpdate *update)
{
	update->read_id = ++raft->read_attempt;
	if (raft->role == ROLE_LEADER)
		lead_read(raft, update->read_id, raft->member_id, is_majority_with(raft, 0), update);
	else if (raft->leader_id != 0 && event->kind == RAFT_READ)
		raft_message(raft, update, MESSAGE_READ, raft->leader_id)->read_id = update->read_id;
	else
		raft_read_ready(update, update->read_id, 0);
}

void
raft_receive_read(Raft *raft, const RaftMessage *message, RaftUpdate *update)
{
	uint32_t place = raft_configuration_find(&raft->configuration, message->from);
	bool votes = place < raft->configuration.member_count && raft_is_voter(raft, place);

	if (raft->role == ROLE_LEADER)
		lead_read(raft, message->read_id, message->from, is_majority_with(raft, votes ? 1 : 0),
				  update);
}

/*
 * follower.c
 *	  Handles the messages of a leader.
 *
 * Raft 3.5, the consistency check: a member accepts entries only if its log has the entry before
 * them.  Its own entries are void from the first conflict on.  They stay where they are in the log,
 * and the new entries are written after them.
 *
 * An acknowledgement names an index, but it waits for a position.  It may leave when this member's
 * log is flushed up to the end of the batch that holds the entry.
 *
 * src/backend/replication/raft/follower.c
 */
#include "rusd.h"

#include "raft_int.h"

/* Notes that the leader of this term has sent a message.  raft.c has checked the term. */
static void
hear(Raft *raft, const RaftMessage *message, RaftUpdate *update)
{
	/* A term has one leader, and this member has not led in it. */
	Check(raft->role != ROLE_LEADER && message->term == raft->hard_state.term);
	if (raft->role != ROLE_FOLLOWER || raft->leader_id != message->from)
	{
		/* An acknowledgement is valid only for the member that sent the entries. */
		raft->owed_index = 0;
		raft_become_follower(raft, raft->hard_state.term, message->from, update);
	}
	raft->elapsed = 0;
}

/* ---- entries -------------------------------------------------------------------------------- */

static void
acknowledge(Raft *raft, uint64_t index, uint64_t round, uint64_t durable_at, RaftUpdate *update)
{
	RaftMessage *answer = raft_message(raft, update, MESSAGE_APPEND_ANSWER, raft->leader_id);

	Check(index <= raft->last_index);
	answer->index = index;
	answer->round = round;
	answer->depends_on = Max(answer->depends_on, durable_at);
}

/* Acknowledges a message whose entries are all in this log already. */
static void
acknowledge_append(Raft *raft, const RaftMessage *message, RaftUpdate *update)
{
	if (!message->is_news)
		acknowledge(raft, message->last_index, message->round,
					raft_durable_at(raft, message->last_index), update);
}

static uint64_t
term_in_message(const RaftMessage *message, uint64_t index)
{
	uint32_t run = message->run_count;

	while (run > 0 && message->runs[run - 1].first_index > index)
		run--;
	return run == 0 ? 0 : message->runs[run - 1].term;
}

/* Takes the entries of the message after the entry `index`, which is in both logs. */
static void
take_entries(Raft *raft, const RaftEvent *event, uint64_t index, RaftUpdate *update)
{
	const RaftMessage *message = event->message;

	/* Finds the first one that this log does not hold. */
	do
		index++;
	while (index <= message->last_index &&
		   raft_has_entry(raft, index, term_in_message(message, index)));
	if (index > message->last_index)
	{
		acknowledge_append(raft, message, update);
		return;
	}
	if (index <= raft->last_index)
		raft_log_truncate(raft, index);
	update->append_first = index;
	update->append_count = message->last_index - index + 1;
	for (uint32_t i = 0; i < message->run_count; i++)
	{
		uint64_t last = i + 1 < message->run_count
							? Min(message->runs[i + 1].first_index - 1, message->last_index)
							: message->last_index;

		if (last >= index)
			raft_log_add(raft, last, message->runs[i].term);
	}
	for (uint32_t i = 0; i < event->change_count; i++)
		if (event->changes[i].index >= index)
			raft_note_change(raft, &event->changes[i]);
	raft->owed_index = message->last_index;
	raft->owed_round = message->round;
}

/* The answer names a term, so that the leader can skip all entries of a term at once (Raft 3.5). */
static void
follower_refuse(Raft *raft, const RaftMessage *message, RaftUpdate *update)
{
	RaftMessage *answer = raft_message(raft, update, MESSAGE_APPEND_ANSWER, message->from);
	uint64_t index = raft_index_of_term(raft, message->index, message->log_term);

	answer->reject = true;
	answer->refused_at = message->index;
	answer->round = message->round;
	answer->index = Min(Max(index, raft->commit_index), message->index);
	(void) raft_term_at(raft, answer->index, &answer->log_term);
}

/*
 * [raft-21] Compares the newest entry that the message names and that is committed here.  If that entry
 * matches, all earlier ones do (Raft 3.5, Log Matching).
 */
static bool
contradicts_commit(const Raft *raft, const RaftMessage *message, RaftUpdate *update)
{
	uint64_t index = Min(raft->commit_index, message->last_index);
	RaftConflict entry = {
		.kind = message->commit_index >= index ? CONFLICT_LEADER : CONFLICT_APPEND,
		.member = message->from,
		.index = index,
		.term = index == message->index ? message->log_term : term_in_message(message, index)};

	return index >= message->index && raft_log_contradicts(raft, entry, update);
}

void
raft_receive_append(Raft *raft, const RaftEvent *event, RaftUpdate *update)
{
	const RaftMessage *message = event->message;
	uint64_t after = message->index;

	hear(raft, message, update);
	if (raft->snapshot.installing != 0)
		return; /* the log is about to be replaced; the leader will send the entries again */
	if (contradicts_commit(raft, message, update))
		return;
	if (after < raft->commit_index)
	{
		/*
		 * Skips the entries that are committed here, because committed entries are the same on all
		 * members (Raft 3.6, Leader Completeness).
		 */
		after = Min(raft->commit_index, message->last_index);
		if (message->last_index <= raft->commit_index)
		{
			acknowledge_append(raft, message, update);
			return;
		}
	}
	else if (!raft_has_entry(raft, after, message->log_term))
	{
		follower_refuse(raft, message, update);
		return;
	}
	take_entries(raft, event, after, update);
	raft_advance_commit(raft, Min(message->commit_index, message->last_index), update);
}

void
raft_acknowledge_owed(Raft *raft, RaftUpdate *update)
{
	if (raft->owed_index == 0 || raft->owed_index > raft->appended_index ||
		raft->role != ROLE_FOLLOWER || raft->leader_id == 0)
		return;
	acknowledge(raft, raft->owed_index, raft->owed_round, raft_durable_at(raft, raft->owed_index),
				update);
	raft->owed_index = 0;
}

void
raft_receive_heartbeat(Raft *raft, const RaftMessage *message, RaftUpdate *update)
{
	RaftMessage *answer;

	hear(raft, message, update);
	raft_adopt_commit(raft, message->commit_index, message->commit_term, update);
	raft_floor_handle_heartbeat(raft, message, update);
	answer = raft_message(raft, update, MESSAGE_HEARTBEAT_ANSWER, message->from);
	raft_floor_report(raft, answer);
	answer->round = message->round;
	answer->index = raft->last_index;
}

/* ---- states --------------------------------------------------------------------------------- */

void
raft_receive_snapshot(Raft *raft, const RaftMessage *message, RaftUpdate *update)
{
	hear(raft, message, update);
	raft_adopt_commit(raft, message->index, message->log_term, update);
	if (message->index <= raft->commit_index)
	{
		acknowledge(raft, raft->commit_index, 0, raft_durable_at(raft, raft->commit_index), update);
		return;
	}
	if (raft->snapshot.installing != 0)
		return;
	raft->snapshot.from = message->from;
	raft->snapshot.index = message->index;
	update->snapshot_wanted = true;
}

/*
 * Refuses a state whose last entry is committed here already, because that state might lack entries
 * that this member has acknowledged.
 *
 * While a state is being installed, log and commit index stay as they are, and this member does not
 * stand for election.  It may vote, because log and state have everything that it has acknowledged.
 */
Status
raft_snapshot_installing(Raft *raft, uint64_t index, uint64_t term, RaftUpdate *update)
{
	bool busy = raft->snapshot.installing != 0 || raft->role == ROLE_LEADER;

	/*
	 * The leader may have sent the entries themselves after it offered the state.  If the last
	 * entry of the state is in this log, this call commits that entry, and the state is refused
	 * below.
	 */
	raft_adopt_commit(raft, index, term, update);
	if (busy || index <= raft->commit_index)
		return RUSD_INVALID;
	raft->snapshot.installing = index;
	raft->owed_index = 0;
	/* The votes are for a log that ends here, and the state may have other members. */
	raft_give_up_election(raft, update);
	return RUSD_OK;
}

/*
 * If event->failed is true, the state could not be installed.  Otherwise the old log is void, and
 * the new one begins after the last entry of the state.  The control record makes that durable.
 */
void
raft_snapshot_installed(Raft *raft, const RaftEvent *event, RaftUpdate *update)
{
	raft->snapshot.from = 0;
	raft->snapshot.installing = 0;
	if (event->failed)
		return;
	/* The state has everything that was committed here [raft-4]. */
	Check(event->index > raft->commit_index);
	raft->run_first = 0;
	raft->run_count = 1;
	raft->runs[0] = (RaftRun){.first_index = event->index, .term = event->log_term};
	raft->span_first = 0;
	raft->span_count = 0;
	raft->joined_index = 0;
	raft->change_count = 0;
	raft->added_witness = 0; /* [witness-2] a snapshot does not show which leader added it */
	raft->first_index = event->index + 1;
	raft->last_index = event->index;
	raft->last_term = event->log_term;
	raft->appended_index = event->index;
	raft->commit_index = raft->hard_state.commit_index = event->index;
	raft->commit_term = raft->hard_state.commit_term = event->log_term;
	raft->commit_position = Max(raft->commit_position, event->position);
	raft->applied_index = event->index;
	/* Precedes the next entry, so that recovery can tell whether a checkpoint knows this snapshot. */
	raft_give_hard_state(raft, update);
	raft_use_configuration(raft, event->configuration);
	raft_floor_reach(raft, event->index, update);
	update->committed = true;
	update->configured = true;
	if (raft->role == ROLE_FOLLOWER && raft->leader_id != 0)
		acknowledge(raft, event->index, 0, 0, update);
}

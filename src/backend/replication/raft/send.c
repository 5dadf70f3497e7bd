/*
 * send.c
 *	  What a leader sends to the other members: entries, heartbeats, and offers of its state.
 *
 * For each member the leader knows which entries it certainly has (match), which one to send next
 * (next) and in which way (state).  In the state PROBE one message waits for its answer, until the
 * leader knows up to where the two logs are equal.  After that messages follow each other without
 * waiting (Raft 10.2.2, pipelining), as far as a window in bytes of log allows.  A member that
 * needs entries which the log does not hold any more is offered a snapshot.
 *
 * The core knows the sizes of entries from the ends of their batches, and remembers only the newest
 * batches.  For older entries, and for those of joined batches (raftlog.c), it lets the carrier cut
 * the message by size.  The leader sends only one such message at a time, because only the answer
 * tells how many entries have arrived.
 *
 * src/backend/replication/raft/send.c
 */
#include "rusd.h"

#include "raft_int.h"

/*
 * The most entries in a message if their sizes are unknown.  The process that sends the message
 * leaves out the entries that do not fit.
 */
#define CUT_ENTRIES 4096
/* The most messages to one member in a turn. */
#define BURST 4

/* A leader's messages wait for no flush, unless they would reveal a withheld commit [raft-29]. */
static uint64_t
commit_dependency(const Raft *raft)
{
	return unlikely(raft->withholds_commit) ? raft->hard_state_end : 0;
}

static bool
sizes_are_known(const Raft *raft, uint64_t next)
{
	return raft->span_count > 0 && next > raft_span(raft, 0)->last_index &&
		   next > raft->joined_index;
}

static bool
lacks_news(const Raft *raft, const RaftProgress *progress)
{
	return progress->state == PROGRESS_REPLICATE && progress->next > raft->appended_index &&
		   raft->commit_index > progress->sent_commit;
}

bool
raft_owes_news(const Raft *raft)
{
	for (uint32_t i = 0; raft->role == ROLE_LEADER && i < raft->configuration.member_count; i++)
		if (raft->progress[i].id != raft->member_id && lacks_news(raft, &raft->progress[i]))
			return true;
	return false;
}

/* Is there something to send, and may it be sent before further answers come? */
static bool
wants_append(const Raft *raft, const RaftProgress *progress, bool holds_news)
{
	if (progress->state != PROGRESS_REPLICATE)
		return progress->state == PROGRESS_PROBE && !progress->waits;
	if (progress->next > raft->appended_index)
		return !holds_news && lacks_news(raft, progress);
	return progress->sent_end - progress->acked_end < raft->options.window_bytes &&
		   !progress->waits;
}

/* Returns the index of the last entry whose term has found room in the message. */
static uint64_t
fill_runs(const Raft *raft, RaftMessage *message, uint64_t last)
{
	uint64_t index = message->index + 1;

	for (uint32_t i = 0; i < raft->run_count; i++)
	{
		const RaftRun *run = raft_run(raft, i);

		if (run->first_index > last)
			break;
		if (i + 1 < raft->run_count && raft_run(raft, i + 1)->first_index <= index)
			continue;
		if (message->run_count == RAFT_MESSAGE_RUNS)
			return run->first_index - 1;
		message->runs[message->run_count++] =
			(RaftRun){.first_index = Max(run->first_index, index), .term = run->term};
	}
	return last;
}

/*
 * Puts whole batches into the message: at least one, and as many as fit into message_bytes.
 * Returns where the last batch ends.
 */
static uint64_t
fill_entries(const Raft *raft, const RaftProgress *progress, RaftMessage *message)
{
	uint64_t end = progress->sent_end;

	if (progress->next > raft->appended_index ||
		progress->sent_end - progress->acked_end >= raft->options.window_bytes)
		return end; /* if the window is full, a probe has no entries */
	if (sizes_are_known(raft, progress->next))
	{
		uint32_t first = raft_spans_up_to(raft, message->index);
		uint64_t begin = raft_span(raft, first - 1)->end;

		message->log_begin = begin;
		for (uint32_t i = first; i < raft->span_count; i++)
		{
			const RaftSpan *span = raft_span(raft, i);

			if (i > first && span->end - begin > raft->options.message_bytes)
				break;
			message->last_index = span->last_index;
			end = span->end;
		}
	}
	else
	{
		message->last_index = Min(raft->appended_index, message->index + CUT_ENTRIES);
		message->may_be_cut = true;
	}
	message->last_index = fill_runs(raft, message, message->last_index);
	return end;
}

static RaftMessage *
begin_append(Raft *raft, const RaftProgress *progress, uint64_t after, RaftUpdate *update)
{
	RaftMessage *message = raft_message(raft, update, MESSAGE_APPEND, progress->id);

	message->index = message->last_index = after;
	Check(raft_term_at(raft, after, &message->log_term));
	message->round = raft->round;
	message->log_end = raft->appended;
	message->depends_on = commit_dependency(raft);
	return message;
}

/*
 * [raft-27] Like TCP's tail loss probe: an empty append follows the entries on their connection,
 * however slow that is.  The member rejects it if they are lost, and otherwise acknowledges them again.
 */
void
raft_send_loss_probe(Raft *raft, RaftProgress *progress, RaftUpdate *update)
{
	if (progress->next < raft->first_index)
		return;
	progress->probed_index = progress->next - 1;
	if (progress->waits)
		progress->probed_index = Max(progress->probed_index, progress->sent_index);
	progress->probed_ticks = 0;
	(void) begin_append(raft, progress, progress->probed_index, update);
}

static void
send_append(Raft *raft, RaftProgress *progress, RaftUpdate *update)
{
	RaftMessage *message = begin_append(raft, progress, progress->next - 1, update);
	uint64_t end = fill_entries(raft, progress, message);

	progress->sent_index = message->last_index;
	/* If a message has no entries, only the commit index is new, and the member need not answer. */
	message->is_news =
		progress->state == PROGRESS_REPLICATE && message->last_index == message->index;
	progress->sent_commit = Min(raft->commit_index, message->last_index);
	if (progress->match + 1 == progress->next)
		progress->waited_ticks = 0; /* nothing was under way */
	if (progress->state == PROGRESS_PROBE || message->may_be_cut)
	{
		progress->waits = true;
		progress->sent_round = raft->round;
		progress->waited_ticks = 0;
		return;
	}
	progress->waits = false;
	progress->next = message->last_index + 1;
	progress->sent_end = Max(progress->sent_end, end);
}

static void
offer_snapshot(Raft *raft, RaftProgress *progress, RaftUpdate *update)
{
	RaftMessage *message;

	/*
	 * Do not offer the state to a member that has been silent for a while, because it would not be
	 * able to fetch the state.
	 */
	if (progress->silent_ticks >= raft->options.election_ticks ||
		progress->acked_round < progress->offer_round)
		return;
	message = raft_message(raft, update, MESSAGE_SNAPSHOT, progress->id);
	message->index = raft->applied_index;
	(void) raft_term_at(raft, message->index, &message->log_term);
	message->depends_on = commit_dependency(raft);
	progress->state = PROGRESS_SNAPSHOT;
	progress->waits = false;
	progress->snapshot = raft->applied_index;
	/*
	 * If the member may still be fetching the state of an earlier offer, on_its_way stays the index
	 * of that state.
	 */
	if (progress->on_its_way <= progress->match)
		progress->on_its_way = raft->applied_index;
	progress->waited_ticks = 0;
}

void
raft_send_appends(Raft *raft, bool holds_news, RaftUpdate *update)
{
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
	{
		RaftProgress *progress = &raft->progress[i];

		if (progress->id == raft->member_id || raft_is_witness(raft, i) ||
			progress->state == PROGRESS_SNAPSHOT)
			continue;
		if (progress->next < raft->first_index)
			offer_snapshot(raft, progress, update);
		else
			for (uint32_t sent = 0; sent < BURST && wants_append(raft, progress, holds_news) &&
									update->message_count < RAFT_MESSAGES_MAX - CONFIG_MEMBERS_MAX;
				 sent++)
				send_append(raft, progress, update);
	}
}

/*
 * Informs a removed member that its removal is committed (CLUSTER-34).  The member may have to
 * answer the client that asked for the removal.  It gets no message after this one.
 */
void
raft_send_last(Raft *raft, uint64_t member_id, RaftUpdate *update)
{
	RaftProgress *progress = raft_progress_of(raft, member_id);

	if (progress != NULL && member_id != raft->member_id && member_id != raft->witness.id &&
		progress->next >= raft->first_index &&
		(progress->state == PROGRESS_PROBE || wants_append(raft, progress, false)) &&
		update->message_count < RAFT_MESSAGES_MAX - CONFIG_MEMBERS_MAX)
		send_append(raft, progress, update);
}

/*
 * Begins a new round of heartbeats.  The answers show whether this member still leads (Raft 6.4),
 * and which members have not received their entries.
 */
static void
send_round(Raft *raft, bool is_partial, RaftUpdate *update)
{
	raft->round_is_partial = is_partial;
	raft->round++;
	raft->round_wanted = false;
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
	{
		RaftProgress *progress = &raft->progress[i];
		RaftMessage *message;

		if (progress->id == raft->member_id || raft_is_witness(raft, i) ||
			(is_partial && !progress->was_first))
			continue;
		message = raft_message(raft, update, MESSAGE_HEARTBEAT, progress->id);
		message->round = raft->round;
		message->depends_on = commit_dependency(raft);
		raft_floor_fill_heartbeat(raft, progress, message);
		if (message->commit_index > progress->match)
		{
			message->commit_index = progress->match;
			if (!raft_term_at(raft, progress->match, &message->commit_term))
				message->commit_index = message->commit_term = 0;
		}
	}
}

void
raft_send_heartbeats(Raft *raft, RaftUpdate *update)
{
	send_round(raft, false, update);
}

/* [raft-28] A hedged request: asks the majority that responded first last time, and all if it is late. */
void
raft_send_read_round(Raft *raft, bool is_prompt, RaftUpdate *update)
{
	bool knows_majority = false;

	if (is_prompt && !raft->round_wanted)
		return;
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
		knows_majority |= raft->progress[i].was_first;
	if (raft->round_wanted || (raft->round_is_partial && raft->read_count > 0))
		send_round(raft, is_prompt && knows_majority, update);
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
		raft->progress[i].was_first = false;
}

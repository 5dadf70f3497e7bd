/*
 * raftlog.c
 *	  What the core knows about its log, and the records and messages that a step gives out.
 *
 * Terms are kept as runs.  There is one run for each leader that has left entries, so a few dozen
 * runs tell the terms of millions of entries.
 *
 * Batches are kept as spans.  Committed batches are kept as long as there is room: they tell the
 * sizes of entries for members that lack only the newest entries.  If no place is left for a new
 * batch, and none of the others is committed, the newest span takes in the new batch.  Such a span
 * is durable only when its last batch is, and nobody knows the sizes of its entries.
 *
 * Both lists ascend strictly, by index and by position, because void entries are removed from their
 * ends.
 *
 * src/backend/replication/raft/raftlog.c
 */
#include "rusd.h"

#include "raft_int.h"

/* ---- terms ---------------------------------------------------------------------------------- */

/* Returns how many runs of entries with the same term begin at or before this index. */
static uint32_t
runs_up_to(const Raft *raft, uint64_t index)
{
	uint32_t count = raft->run_count;

	while (count > 0 && raft_run(raft, count - 1)->first_index > index)
		count--;
	return count;
}

bool
raft_term_at(const Raft *raft, uint64_t index, uint64_t *term)
{
	uint32_t runs;

	if (likely(index == raft->last_index))
	{
		*term = raft->last_term;
		return true;
	}
	if (index == 0 && raft->first_index == 1)
	{
		*term = 0;
		return true;
	}
	if (index > raft->last_index || index + 1 < raft->first_index)
		return false;
	runs = runs_up_to(raft, index);
	if (runs == 0)
		return false;
	*term = raft_run(raft, runs - 1)->term;
	return true;
}

bool
raft_has_entry(const Raft *raft, uint64_t index, uint64_t term)
{
	uint64_t found;

	return raft_term_at(raft, index, &found) && found == term;
}

uint64_t
raft_index_of_term(const Raft *raft, uint64_t index, uint64_t term)
{
	uint32_t runs;

	index = Min(index, raft->last_index);
	runs = runs_up_to(raft, index);
	while (runs > 0 && raft_run(raft, runs - 1)->term > term)
	{
		index = raft_run(raft, runs - 1)->first_index - 1;
		runs--;
	}
	return Max(index, raft->first_index - 1);
}

bool
raft_log_contradicts(const Raft *raft, RaftConflict entry, RaftUpdate *update)
{
	uint64_t own = raft->commit_term;
	bool contradicts;

	if (entry.term == 0)
		return false;
	if (entry.index > raft->commit_index)
		contradicts = entry.term < own;
	else if (raft_term_at(raft, entry.index, &own))
		contradicts = entry.term != own;
	else
		contradicts = entry.term > own;
	/* Whatever the index, an election term has only one tag. */
	contradicts |= entry.term != own && term_is_tagged(entry.term) && term_is_tagged(own) &&
				   term_untagged(entry.term) == term_untagged(own);
	if (likely(!contradicts))
		return false;
	update->conflict = entry;
	update->conflict.own_term = own;
	return true;
}

/* ---- the end of the log --------------------------------------------------------------------- */

void
raft_log_add(Raft *raft, uint64_t last_index, uint64_t term)
{
	Check(last_index > raft->last_index);
	if (unlikely(raft->run_count == 0 || term != raft->last_term))
	{
		/* Terms never fall in a log [raft-6], and nobody has entries of a term to come. */
		Check(term >= raft->last_term && term_untagged(term) <= raft->hard_state.term);
		if (raft->run_count == raft->run_capacity)
		{
			raft->run_first = (raft->run_first + 1) % raft->run_capacity;
			raft->run_count--;
			raft->first_index = Max(raft->first_index, raft_run(raft, 0)->first_index + 1);
		}
		raft->runs[(raft->run_first + raft->run_count) % raft->run_capacity] =
			(RaftRun){.first_index = raft->last_index + 1, .term = term};
		raft->run_count++;
		raft->last_term = term;
	}
	raft->last_index = last_index;
}

/* [raft-20] A leader draws one tag for its term, and no untagged entry follows a tagged one. */
void
raft_log_create(Raft *raft)
{
	uint64_t term = raft->hard_state.term;
	bool is_tagged = term_is_tagged(raft->last_term);

	Assert(raft->role == ROLE_LEADER);
	if (is_tagged && term_untagged(raft->last_term) == term)
		term = raft->last_term;
	else if (is_tagged || raft->tags_terms)
		term = term_tagged(term, (uint32_t) (raft->random >> 32));
	raft_log_add(raft, raft->last_index + 1, term);
}

void
raft_log_truncate(Raft *raft, uint64_t index)
{
	/* What is committed or applied is never replaced. */
	Check(index > raft->commit_index && index > raft->applied_index);
	while (raft->run_count > 0 && raft_run(raft, raft->run_count - 1)->first_index >= index)
		raft->run_count--;
	while (raft->span_count > 0 && raft_span(raft, raft->span_count - 1)->last_index >= index)
		raft->span_count--;
	while (raft->change_count > 0 && raft->changes[raft->change_count - 1].index >= index)
		raft->change_count--;
	raft->last_index = index - 1;
	raft->joined_index = Min(raft->joined_index, raft->last_index);
	raft->last_term = raft->run_count == 0 ? 0 : raft_run(raft, raft->run_count - 1)->term;
	raft->appended_index = Min(raft->appended_index, raft->last_index);
}

void
raft_log_compacted(Raft *raft, uint64_t index)
{
	index = Min(index, raft->commit_index);
	if (index < raft->first_index)
		return;
	raft->first_index = index + 1;
	while (raft->run_count > 1 && raft_run(raft, 1)->first_index <= index)
	{
		raft->run_first = (raft->run_first + 1) % raft->run_capacity;
		raft->run_count--;
	}
}

/* ---- batches -------------------------------------------------------------------------------- */

bool
raft_span_room(const Raft *raft)
{
	return raft->span_count < raft->span_capacity ||
		   raft->spans[raft->span_first].last_index <= raft->commit_index;
}

void
raft_span_push(Raft *raft, uint64_t end, uint64_t last_index)
{
	/* [raft-6] Each batch must end after the one before it, by position and by index. */
	Check(raft->span_count == 0 ||
		  (raft_span(raft, raft->span_count - 1)->end < end &&
		   raft_span(raft, raft->span_count - 1)->last_index < last_index));
	if (unlikely(!raft_span_room(raft)))
	{
		/* The new span replaces the newest known span, and covers the batches of both. */
		raft->span_count--;
		raft->joined_index = last_index;
	}
	else if (raft->span_count == raft->span_capacity)
	{
		raft->span_first = (raft->span_first + 1) % raft->span_capacity;
		raft->span_count--;
	}
	raft->spans[(raft->span_first + raft->span_count) % raft->span_capacity] =
		(RaftSpan){.end = end, .last_index = last_index};
	raft->span_count++;
}

/* Returns how many of the known batches end with this index and position, or before them. */
static uint32_t
spans_until(const Raft *raft, uint64_t index, uint64_t position)
{
	uint32_t low = 0, high = raft->span_count;
	uint32_t middle =
		high - 1; /* nearly always all batches count, so the last one is tried first */

	while (low < high)
	{
		const RaftSpan *span = raft_span(raft, middle);

		if (span->last_index <= index && span->end <= position)
			low = middle + 1;
		else
			high = middle;
		middle = low + (high - low) / 2;
	}
	return low;
}

uint32_t
raft_spans_up_to(const Raft *raft, uint64_t index)
{
	return spans_until(raft, index, UINT64_MAX);
}

uint64_t
raft_end_at(const Raft *raft, uint64_t index)
{
	uint32_t batches = raft_spans_up_to(raft, index);

	return batches == 0 ? 0 : raft_span(raft, batches - 1)->end;
}

uint64_t
raft_last_durable(const Raft *raft)
{
	uint32_t batches = spans_until(raft, UINT64_MAX, raft->flushed);

	return batches == 0 ? 0 : raft_span(raft, batches - 1)->last_index;
}

uint64_t
raft_durable_at(const Raft *raft, uint64_t index)
{
	uint32_t before;

	if (index == 0)
		return 0;
	before = raft_spans_up_to(raft, index - 1);
	return before < raft->span_count ? raft_span(raft, before)->end : RAFT_AFTER_TURN;
}

/* ---- what a step gives out ------------------------------------------------------------------ */

RaftMessage *
raft_message(Raft *raft, RaftUpdate *update, RaftMessageKind kind, uint64_t to)
{
	RaftMessage *message;

	Check(update->message_count < RAFT_MESSAGES_MAX);
	message = &update->messages[update->message_count++];
	*message = (RaftMessage){.kind = kind,
							 .from = raft->member_id,
							 .to = to,
							 .term = raft->hard_state.term,
							 .commit_index = raft->commit_index,
							 .commit_term = raft->commit_term,
							 .is_ill = raft_is_stalled(raft) || raft->is_ill ||
									   raft_has_vote_floor(raft) || raft->is_cut_off,
							 .depends_on = raft->hard_state_end};
	return message;
}

/* Raft 3.8: later messages wait until term and vote in this record are durable. */
void
raft_give_hard_state(Raft *raft, RaftUpdate *update)
{
	Check(update->record_count < RAFT_RECORDS_MAX);
	update->records[update->record_count++] = (RaftRecord){.kind = RAFT_RECORD_HARD_STATE,
														   .term = raft->hard_state.term,
														   .hard_state = raft->hard_state};
	raft->hard_state_end = RAFT_AFTER_TURN;
}

void
raft_read_ready(RaftUpdate *update, uint64_t read_id, uint64_t index)
{
	if (update->read_count < RAFT_READS_MAX)
		update->reads[update->read_count++] = (RaftReadReady){.read_id = read_id, .index = index};
}

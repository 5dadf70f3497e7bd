/*
 * recovery.c
 *	  Finds the end of the log after a stop or a crash, and distinguishes damage from a torn write.
 *
 * Runs in the startup process.  A bad batch is damage if there is proof that it was flushed, and
 * then recovery fails.  Any other bad batch is the end of the log.  There are three proofs.
 * A later batch may say that the log was flushed beyond the bad one.  Or a later segment was
 * opened, which happens only when everything before it is synced [wal-3].  Or wal/state records a
 * later position [wal-10].
 *
 * Recovery does not read the whole log.  It begins at the segment with the first entry after the
 * checkpoint.
 *
 * src/backend/storage/wal/recovery.c
 */
#include "rusd.h"

#include <stdarg.h>

#include "base/format/entry.h"
#include "base/format/membership.h"
#include "base/port/fault.h"
#include "base/utils/log.h"
#include "storage/wal/repair.h"
#include "wal_int.h"

/* The end of a batch, and the index of the last entry before this end. */
typedef struct BatchEnd
{
	uint64_t last_index;
	uint64_t position;
} BatchEnd;

typedef struct Recovery
{
	FileOps *fs;
	NodeRecovered *result;
	char *message;
	size_t message_size;
	WalName *names;
	size_t count;
	size_t listed; /* the names from `count` on are prepared segments to discard */
	size_t last;   /* index in `names` of the newest segment that was opened */
	size_t start;  /* index in `names` of the first segment that is read */
	WalSegmentFile segment;
	WalAssembly assembly;
	char file[WAL_NAME_BYTES]; /* the file that an error message names */
	WalState state;
	bool begins_wal;         /* no batch precedes the segment `start` */
	bool is_torn;            /* part of an unfinished write follows the last valid batch */
	WalSegmentHeader newest; /* opening header of the newest segment */
	uint64_t position;       /* position of the next batch */
	uint32_t crc;            /* checksum of the batch before `position` */
	/* The term of the entry at the checkpoint's index, or 0 if this entry was not read. */
	uint64_t applied_term;
	/*
	 * The ends of batches, in ascending order.  Recovery needs them to find the commit position,
	 * which is the last end whose `last_index` is committed.
	 */
	BatchEnd *ends;
	size_t end_first;
	size_t end_count;
	size_t end_capacity;
} Recovery;

static Status wal_recovery_damaged(Recovery *recovery, const char *format, ...) printf_like(2, 3);

static Status
wal_recovery_damaged(Recovery *recovery, const char *format, ...)
{
	va_list args;
	char reason[256];

	va_start(args, format);
	(void) vsnprintf(reason, sizeof(reason), format, args);
	va_end(args);
	(void) snprintf(recovery->result->corruption, sizeof(recovery->result->corruption), "%s: %s",
					recovery->file, reason);
	(void) snprintf(recovery->message, recovery->message_size, "%s; " WAL_CORRUPT_ADVICE,
					recovery->result->corruption);
	return RUSD_DAMAGED;
}

/*
 * Valid checksums on wrong content mean mixed-up files or a bug, which a repair would only hide.
 * But a lost control record explains them: only it knew that a snapshot had voided entries.
 *
 * A WAL that does not continue the checkpoint is always repairable, as a missing segment is.  An
 * outdated control record causes that, and no other file may prove it.
 */
static Status
not_repairable(Recovery *recovery, Status status)
{
	if (!recovery->result->control_is_lost)
		recovery->result->corruption[0] = '\0';
	return status;
}

/* Makes error messages name this segment, whose file may be missing. */
static void
blame_segment(Recovery *recovery, uint64_t sequence)
{
	(void) snprintf(recovery->file, sizeof(recovery->file), WAL_FOLDER "/%016" PRIx64 "-*",
					sequence);
	for (size_t i = 0; i < recovery->count; i++)
	{
		if (recovery->names[i].sequence == sequence)
			wal_segment_name(recovery->file, sequence, recovery->names[i].first_index);
	}
}

/* Opens a segment and checks the fields that are the same in all segments of a log. */
static Status
open_named(Recovery *recovery, size_t which)
{
	const WalName *wanted = &recovery->names[which];
	const WalSegmentHeader *newest = &recovery->newest;
	const WalSegmentHeader *header = &recovery->segment.prepared;
	Status status;

	wal_segment_name(recovery->file, wanted->sequence, wanted->first_index);
	status = wal_segment_open(&recovery->segment, recovery->file, wanted->sequence);
	if (status == RUSD_DAMAGED)
		return wal_recovery_damaged(recovery, "the header is corrupt, or the file is truncated");
	if (status != RUSD_OK)
		return status == RUSD_NOT_FOUND ? RUSD_IO : status; /* it was listed, so it must be there */
	if (newest->magic != 0 &&
		(header->segment_bytes != newest->segment_bytes ||
		 header->cluster_id != newest->cluster_id || header->member_id != newest->member_id))
		return not_repairable(recovery,
							  wal_recovery_damaged(recovery, "the segment belongs to another WAL"));
	return RUSD_OK;
}

/*
 * A segment without a whole opening header was usually never used.  But if one of its batches
 * proves that the header was flushed, the segment is damaged.
 */
static Status
check_unopened(Recovery *recovery)
{
	WalSegmentFile *segment = &recovery->segment;
	uint64_t begin = segment->sequence * segment->segment_bytes;
	Status status = RUSD_OK;

	for (uint64_t offset = WAL_HEADER_BYTES; offset < segment->segment_bytes; offset += WAL_SECTOR)
	{
		const WalBatchHeader *batch = NULL;

		status = wal_segment_batch(segment, begin + offset, &batch);
		if (status == RUSD_OK && batch->flushed > begin)
			return wal_recovery_damaged(
				recovery,
				"the opening header is corrupt: the batch at position %" PRIu64
				" proves that it had been flushed",
				batch->position);
		if (status != RUSD_OK && status != RUSD_END)
			return status;
	}
	return RUSD_OK;
}

/* Does wal/state prove that nothing in this segment was acknowledged [wal-10]? */
static bool
is_beyond_state(const Recovery *recovery, uint64_t sequence)
{
	const WalState *state = &recovery->state;

	return state->valid_copies == WAL_STATE_COPIES && wal_state_allows_repair(&state->body) &&
		   sequence > wal_segment_of(state->flushed, state->body.segment_bytes);
}

/* Covers the segments that recovery does not read too, because the walwriter keeps track of all. */
static Status
check_numbers(Recovery *recovery)
{
	for (size_t i = 1; i < recovery->count; i++)
	{
		if (recovery->names[i].sequence != recovery->names[i - 1].sequence)
			continue;
		blame_segment(recovery, recovery->names[i].sequence);
		return not_repairable(
			recovery, wal_recovery_damaged(recovery, "another file has the same segment number"));
	}
	return RUSD_OK;
}

/* Finds the newest opened segment.  Later ones were never used, or their header was torn. */
static Status
choose_last(Recovery *recovery)
{
	for (size_t i = recovery->count; i-- > 0;)
	{
		Status status = open_named(recovery, i);

		if (status == RUSD_OK && !recovery->segment.is_opened)
			status = check_unopened(recovery);
		if ((status == RUSD_DAMAGED || recovery->segment.is_unreadable) &&
			is_beyond_state(recovery, recovery->names[i].sequence))
			recovery->count = i;
		else if (status != RUSD_OK)
			return status;
		else if (recovery->segment.is_opened)
		{
			recovery->last = i;
			recovery->newest = recovery->segment.opening;
			return RUSD_OK;
		}
	}
	(void) snprintf(recovery->file, sizeof(recovery->file), WAL_FOLDER);
	return wal_recovery_damaged(recovery, "no segment has a valid opening header");
}

/* Notes that the log ends with an entry of this index and term. */
static void
wal_recovery_take_term(NodeRecovered *result, uint64_t index, uint64_t term)
{
	RaftRun *runs = result->runs;

	while (result->run_count > 0 && runs[result->run_count - 1].first_index >= index)
		result->run_count--;
	if (result->run_count > 0 && runs[result->run_count - 1].term == term)
		return;
	if (result->run_count == RECOVERED_RUNS)
	{
		result->run_count--;
		memmove(runs, runs + 1, result->run_count * sizeof(*runs));
	}
	runs[result->run_count++] = (RaftRun){.first_index = index, .term = term};
}

/*
 * Makes recovery begin at this segment, which must be open.  Sets *result from the header of the
 * segment and from the checkpoint.
 */
static void
start_at(Recovery *recovery, size_t which)
{
	NodeRecovered *result = recovery->result;
	const WalSegmentHeader *opening = &recovery->segment.opening;
	const LogBegin *begin = &result->log_begin;

	recovery->start = which;
	recovery->begins_wal = (opening->flags & WAL_HEADER_CHAIN_BEGINS) != 0;
	recovery->crc = opening->previous_crc;
	recovery->position =
		recovery->names[which].sequence * opening->segment_bytes + WAL_HEADER_BYTES;
	/*
	 * If a snapshot was installed after this segment was opened, the last index in the header is
	 * older than the snapshot.
	 */
	result->last_index = recovery->position < begin->position
							 ? begin->index
							 : Max(opening->first_index - 1, begin->index);
	result->last_term = 0;
	if (result->last_index == result->applied_index)
		result->last_term = result->applied_term;
	else if (result->last_index == begin->index)
		result->last_term = begin->term;
	result->hard_state = opening->hard_state;
	if (result->applied_index == 0)
		result->applied_configuration = opening->configuration;
	result->configuration = result->applied_configuration;
	result->change_count = 0;
	result->run_count = 0;
	if (result->last_term != 0)
		wal_recovery_take_term(result, result->last_index, result->last_term);
	result->last_regression = 0;
	result->replay_position = 0;
	result->commit_position = Max(recovery->position, begin->position);
}

/*
 * Finds the segment at which recovery begins, and looks at the newest segment first.  Recovery can
 * begin at a segment if the checkpoint has all entries that stand before it.
 */
static Status
choose_start(Recovery *recovery)
{
	NodeRecovered *result = recovery->result;
	uint64_t begin = result->log_begin.position;

	for (size_t i = recovery->last;; i--)
	{
		const WalSegmentHeader *opening = &recovery->segment.opening;
		Status status = RUSD_OK;

		if (i < recovery->last)
			status = open_named(recovery, i);
		if (status != RUSD_OK)
			return status;
		if (!recovery->segment.is_opened)
			return wal_recovery_damaged(recovery, "the opening header is corrupt");
		if (opening->first_index <= result->applied_index + 1 ||
			(begin != 0 &&
			 recovery->names[i].sequence <= wal_segment_of(begin, opening->segment_bytes)))
		{
			start_at(recovery, i);
			return RUSD_OK;
		}
		if (i == 0 || recovery->names[i - 1].sequence + 1 != recovery->names[i].sequence)
		{
			blame_segment(recovery, recovery->names[i].sequence - 1);
			return wal_recovery_damaged(recovery,
										"the segment is missing: the WAL begins at index %" PRIu64
										", but the checkpoint ends at index %" PRIu64,
										opening->first_index, result->applied_index);
		}
	}
}

/* If the last entry of a batch is void, the end of the batch cannot be the commit position. */
static void
drop_voided_ends(Recovery *recovery, uint64_t index)
{
	while (recovery->end_count > 0 &&
		   recovery->ends[recovery->end_first + recovery->end_count - 1].last_index >= index)
		recovery->end_count--;
}

static void
recovery_use_committed_changes(NodeRecovered *result, uint64_t commit_index)
{
	while (result->change_count > 0 && result->changes[0].index <= commit_index)
	{
		/* A change that the configuration refuses has no effect. */
		(void) raft_configuration_change(&result->configuration, &result->changes[0]);
		result->change_count--;
		memmove(result->changes, result->changes + 1,
				result->change_count * sizeof(result->changes[0]));
	}
}

/*
 * Adds a change of the members to the list of changes.  This list stays short, because a leader
 * begins a change only when the previous one is committed.
 */
static Status
take_change(Recovery *recovery, const WalBatchHeader *batch, const WalRecordHeader *record)
{
	NodeRecovered *result = recovery->result;
	const uint8_t *payload = (const uint8_t *) (record + 1);

	while (result->change_count > 0 &&
		   result->changes[result->change_count - 1].index >= record->index)
		result->change_count--;
	if (record->kind != ENTRY_MEMBER || record->index <= result->applied_index)
		return RUSD_OK;
	/*
	 * If a new cluster has just added its members, or if this member has just received many old
	 * entries, the log may have more changes than the list can hold.  So apply the changes that are
	 * already committed, and remove them from the list.
	 */
	if (result->change_count == RAFT_CHANGES_MAX)
		recovery_use_committed_changes(result,
									   Max(result->hard_state.commit_index, batch->commit_index));
	if (entry_check(record->kind, payload, record->length) != RUSD_OK ||
		result->change_count == RAFT_CHANGES_MAX)
		return not_repairable(
			recovery,
			wal_recovery_damaged(recovery, "the membership change at index %" PRIu64 " is invalid",
								 record->index));
	result->changes[result->change_count++] = raft_change_of_entry(record->index, payload);
	return RUSD_OK;
}

static Status
wal_recovery_take_entry(Recovery *recovery, const WalBatchHeader *batch,
						const WalRecordHeader *record)
{
	NodeRecovered *result = recovery->result;

	if (record->index > result->last_index + 1)
		return wal_recovery_damaged(recovery,
									"the batch at position %" PRIu64 " holds index %" PRIu64
									" after index %" PRIu64,
									batch->position, record->index, result->last_index);
	if (record->index <= result->last_index)
		result->last_regression = batch->position;
	result->last_index = record->index;
	result->last_term = record->term;
	if (record->kind == ENTRY_HISTORY)
		result->history_index = record->index;
	if (record->index == result->applied_index)
		recovery->applied_term = record->term;
	if (record->index > result->applied_index && result->replay_position == 0)
		result->replay_position = batch->position;
	drop_voided_ends(recovery, record->index);
	wal_recovery_take_term(result, record->index, record->term);
	return take_change(recovery, batch, record);
}

static void
take_commit(Recovery *recovery, uint64_t index, uint64_t term)
{
	HardState *hard_state = &recovery->result->hard_state;

	if (index <= hard_state->commit_index)
		return;
	hard_state->commit_index = index;
	hard_state->commit_term = term;
	/*
	 * Remove the ends that can no longer become the commit position, because a later end is
	 * committed too.
	 */
	while (recovery->end_count > 1 && recovery->ends[recovery->end_first + 1].last_index <= index)
	{
		recovery->end_first++;
		recovery->end_count--;
	}
}

static Status
add_end(Recovery *recovery, uint64_t position)
{
	drop_voided_ends(recovery, recovery->result->last_index);
	if (recovery->end_first > 0 &&
		recovery->end_first + recovery->end_count == recovery->end_capacity)
	{
		memmove(recovery->ends, recovery->ends + recovery->end_first,
				recovery->end_count * sizeof(BatchEnd));
		recovery->end_first = 0;
	}
	if (recovery->end_count == recovery->end_capacity)
	{
		size_t capacity = recovery->end_capacity == 0 ? 1024 : 2 * recovery->end_capacity;
		BatchEnd *grown = realloc(recovery->ends, capacity * sizeof(BatchEnd));

		if (grown == NULL)
			return RUSD_NO_MEMORY;
		recovery->ends = grown;
		recovery->end_capacity = capacity;
	}
	recovery->ends[recovery->end_first + recovery->end_count++] =
		(BatchEnd){recovery->result->last_index, position};
	return RUSD_OK;
}

static void
take_hard_state(Recovery *recovery, const HardState *stored)
{
	recovery->result->hard_state.term = stored->term;
	recovery->result->hard_state.vote = stored->vote;
	take_commit(recovery, stored->commit_index, stored->commit_term);
}

/* Returns 0 if recovery has not read that entry, or no longer remembers it. */
static uint64_t
recovered_term_at(const NodeRecovered *result, uint64_t index)
{
	for (uint32_t i = result->run_count; index <= result->last_index && i-- > 0;)
	{
		if (result->runs[i].first_index <= index)
			return result->runs[i].term;
	}
	return 0;
}

/*
 * A hard state follows each snapshot installation, and commits the snapshot's index and term.  If
 * the entry with that index has another term, the snapshot has voided it, and the checkpoint is too
 * old to know.  Replay would apply entries that were never committed [wal-14].
 */
static Status
check_committed_term(Recovery *recovery, const WalBatchHeader *batch, const HardState *stored)
{
	uint64_t term = recovered_term_at(recovery->result, stored->commit_index);

	if (stored->commit_index <= recovery->result->applied_index || term == 0 ||
		term == stored->commit_term)
		return RUSD_OK;
	return wal_recovery_damaged(recovery,
								"the batch at position %" PRIu64
								" follows a snapshot at index %" PRIu64
								", but the checkpoint is older",
								batch->position, stored->commit_index);
}

static Status
take_batch(Recovery *recovery, const WalBatchHeader *batch, uint64_t end)
{
	const WalRecordHeader *record = wal_batch_first_record(batch);
	HardState *hard_state = &recovery->result->hard_state;
	/*
	 * A snapshot has replaced the entries before log_begin, so they are ignored.  But the term, the
	 * vote and the commit index of these batches still count.
	 */
	bool is_void = batch->position < recovery->result->log_begin.position;
	bool has_entries = false;

	for (uint32_t i = 0; i < batch->record_count; i++)
	{
		Status status = RUSD_OK;

		if (record->index != 0 && !is_void)
		{
			has_entries = true;
			status = wal_recovery_take_entry(recovery, batch, record);
		}
		else if (record->kind == ENTRY_HARD_STATE && record->length == sizeof(HardState))
		{
			const HardState *stored = (const HardState *) (record + 1);

			if (!is_void)
				status = check_committed_term(recovery, batch, stored);
			take_hard_state(recovery, stored);
		}
		if (status != RUSD_OK)
			return status;
		record = wal_record_next(record);
	}
	if (has_entries)
	{
		Status status = add_end(recovery, end);

		if (status != RUSD_OK)
			return status;
	}
	take_commit(recovery, batch->commit_index, batch->commit_term);
	recovery_use_committed_changes(recovery->result, hard_state->commit_index);
	return RUSD_OK;
}

static Status
take_stored_batch(Recovery *recovery, const WalBatchHeader *stored)
{
	const WalBatchHeader *batch = stored;
	Status status = wal_assemble(&recovery->assembly, stored, &batch);

	if (status == RUSD_DAMAGED || (batch == stored && !wal_batch_well_formed(batch)))
		return not_repairable(
			recovery,
			wal_recovery_damaged(recovery,
								 "the batch at position %" PRIu64
								 " has the right checksum, but its contents are not valid",
								 stored->position));
	if (status != RUSD_OK)
		return status;
	if (batch != NULL)
		return take_batch(recovery, batch, stored->position + wal_batch_sectors(stored->length));
	take_hard_state(recovery, &((const WalFragment *) stored)->hard_state);
	return RUSD_OK;
}

static Status
walk_segment(Recovery *recovery, size_t which)
{
	WalSegmentFile *segment = &recovery->segment;
	uint64_t end_before = recovery->position;
	const WalBatchHeader *batch = NULL;
	Status status = open_named(recovery, which);

	if (status != RUSD_OK)
		return status;
	if (!segment->is_opened)
		return wal_recovery_damaged(recovery, "the opening header is corrupt");
	if (segment->opening.previous_crc != recovery->crc)
	{
		blame_segment(recovery, segment->sequence - 1);
		return wal_recovery_damaged(
			recovery,
			"the batch at position %" PRIu64
			" is corrupt or missing: the next segment proves that it had been flushed",
			end_before);
	}
	recovery->position = segment->sequence * segment->segment_bytes + WAL_HEADER_BYTES;
	while ((status = wal_segment_batch(segment, recovery->position, &batch)) == RUSD_OK)
	{
		if (batch->previous_crc != recovery->crc)
			return RUSD_OK;
		status = take_stored_batch(recovery, batch);
		if (status != RUSD_OK)
			return status;
		recovery->crc = batch->crc;
		recovery->position += wal_batch_sectors(batch->length);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

/*
 * Returns RUSD_DAMAGED if the log was longer than what could be read.  A later batch in the segment
 * may prove that.
 */
static Status
check_end(Recovery *recovery)
{
	WalSegmentFile *segment = &recovery->segment;
	uint64_t segment_end = (segment->sequence + 1) * segment->segment_bytes;

	for (uint64_t at = recovery->position; at < segment_end; at += WAL_SECTOR)
	{
		const WalBatchHeader *batch = NULL;
		Status status = wal_segment_batch(segment, at, &batch);

		if (status == RUSD_OK && batch->flushed > recovery->position)
			return wal_recovery_damaged(
				recovery,
				"the batch at position %" PRIu64 " (offset %" PRIu64
				") is corrupt: the batch at position %" PRIu64 " proves that it had been flushed",
				recovery->position, recovery->position % segment->segment_bytes, at);
		if (status != RUSD_OK && status != RUSD_END)
			return status;
		recovery->is_torn |= segment->saw_batch_header;
	}
	if (recovery->is_torn && FAULT(torn_tail_refused))
		return RUSD_DAMAGED;
	return RUSD_OK;
}

/* Returns RUSD_DAMAGED if the WAL ends before the position in wal/state [wal-10]. */
static Status
check_wal_state(Recovery *recovery)
{
	const WalSegmentHeader *newest = &recovery->newest;
	WalState *state = &recovery->state;

	if (wal_state_read(recovery->fs, newest->cluster_id, newest->member_id, state) < 0)
	{
		(void) snprintf(recovery->file, sizeof(recovery->file), WAL_STATE_NAME);
		return RUSD_IO;
	}
	if (recovery->count < recovery->listed &&
		!is_beyond_state(recovery, recovery->names[recovery->count].sequence))
		return not_repairable(
			recovery, wal_recovery_damaged(recovery, WAL_STATE_NAME " belongs to another WAL"));
	if (recovery->position < state->flushed && !FAULT(wal_state_ignored))
	{
		blame_segment(recovery, wal_segment_of(state->flushed, newest->segment_bytes));
		return wal_recovery_damaged(
			recovery,
			"the segment is corrupt or missing: the WAL ends at position %" PRIu64
			", but " WAL_STATE_NAME " proves that it had been flushed up to %" PRIu64,
			recovery->position, state->flushed);
	}
	if (state->exists && state->valid_copies < WAL_STATE_COPIES)
		log_warn("the WAL state file is torn or corrupt: rebuilding it from the WAL",
				 LOG_TEXT("file", WAL_STATE_NAME),
				 LOG_UNSIGNED("valid-copies", state->valid_copies));
	if (!state->exists && recovery->result->directory_version >= LEVEL_REPAIR)
		log_warn("the WAL state file is missing: rebuilding it from the WAL",
				 LOG_TEXT("file", WAL_STATE_NAME));
	/* Earlier versions create the file only after the WAL. */
	else if (!state->exists && recovery->result->applied_index > 0)
		log_warn("the WAL state file is missing, so the end of the WAL cannot be verified: this is "
				 "expected only at the first start after an upgrade",
				 LOG_TEXT("file", WAL_STATE_NAME));
	return RUSD_OK;
}

static void
update_state_body(Recovery *recovery)
{
	NodeRecovered *result = recovery->result;
	WalState *state = &recovery->state;
	WalStateBody *body = &state->body;
	bool may_have_floor = result->directory_version >= LEVEL_REPAIR;

	result->rewrote_state =
		state->valid_copies < WAL_STATE_COPIES && (state->exists || may_have_floor);
	body->term = result->hard_state.term;
	body->vote = result->hard_state.vote;
	body->segment_bytes = recovery->newest.segment_bytes;
	body->directory_version = result->directory_version;
	body->program_level = RUSD_LEVEL;
	if (FAULT(floor_not_durable) && (body->flags & WAL_STATE_REBUILDING) == 0)
		body->floor = (VoteFloor){0};
	if (FAULT(torn_tail_sets_floor) && recovery->is_torn)
		body->floor = (VoteFloor){body->term, VOTE_FLOOR_INFINITE};
	if (FAULT(repair_count_not_durable))
		memset(body->repaired_at, 0, sizeof(body->repaired_at));
	body->flags &= ~(uint32_t) WAL_STATE_REBUILDING;
	wal_state_set_members(state, &result->configuration);
	/* The lost file may have held a floor.  During a repair the configuration may be outdated. */
	if (state->valid_copies == 0 && may_have_floor &&
		((body->flags & WAL_STATE_ALONE) == 0 || wal_has_set_aside(recovery->fs)))
		body->floor = (VoteFloor){body->term, VOTE_FLOOR_INFINITE};
	result->state = *body;
}

/* Everything that survived now counts as flushed, including votes that were never published. */
static Status
record_recovered_end(Recovery *recovery)
{
	Status status;

	update_state_body(recovery);
	status =
		fs_status(wal_state_write_both(recovery->fs, &recovery->state, recovery->result->log_end));
	(void) snprintf(recovery->file, sizeof(recovery->file), WAL_STATE_NAME);
	/* A full disk must not prevent a start.  The walwriter retries and warns. */
	return status == RUSD_NO_ROOM ? RUSD_OK : status;
}

/* A checkpoint follows a flush, and may be newer than the position in wal/state. */
static Status
check_reaches_checkpoint(Recovery *recovery)
{
	const NodeRecovered *result = recovery->result;

	if (recovery->position < result->log_begin.position)
		return wal_recovery_damaged(recovery,
									"the WAL ends at position %" PRIu64 ", before position %" PRIu64
									" where a snapshot was installed",
									recovery->position, result->log_begin.position);
	if (result->last_index < result->applied_index)
		return wal_recovery_damaged(recovery,
									"the WAL ends at index %" PRIu64 " (position %" PRIu64
									"), before the checkpoint's index %" PRIu64,
									result->last_index, recovery->position, result->applied_index);
	return RUSD_OK;
}

static Status
wal_recovery_finish(Recovery *recovery)
{
	NodeRecovered *result = recovery->result;
	HardState *hard_state = &result->hard_state;

	if (recovery->applied_term != 0 && recovery->applied_term != result->applied_term)
		return not_repairable(
			recovery, wal_recovery_damaged(recovery,
										   "the entry at index %" PRIu64
										   ", where the checkpoint ends, has term %" PRIu64
										   " in the WAL, but term %" PRIu64 " in the checkpoint",
										   result->applied_index, recovery->applied_term,
										   result->applied_term));
	/*
	 * The log must have the entry that the commit index names, because an entry is written before a
	 * commit index that includes it.
	 */
	if (hard_state->commit_index > result->last_index)
		return wal_recovery_damaged(recovery,
									"the WAL ends at index %" PRIu64 " (position %" PRIu64
									"), but says that index %" PRIu64 " is committed",
									result->last_index, recovery->position,
									hard_state->commit_index);
	take_commit(recovery, result->applied_index, result->applied_term);
	recovery_use_committed_changes(result, hard_state->commit_index);
	for (size_t i = recovery->end_first; i < recovery->end_first + recovery->end_count; i++)
	{
		if (recovery->ends[i].last_index <= hard_state->commit_index || FAULT(replay_past_commit))
			result->commit_position = recovery->ends[i].position;
	}
	Check(result->commit_position <= Max(recovery->position, result->log_begin.position));
	result->cluster_id = recovery->newest.cluster_id;
	result->member_id = recovery->newest.member_id;
	result->next_sequence = recovery->names[recovery->last].sequence + 1;
	return RUSD_OK;
}

static Status
discard_unused(Recovery *recovery)
{
	FileOps *fs = recovery->fs;
	int result = 0;

	for (size_t i = recovery->listed; result == 0 && i-- > recovery->count;)
	{
		char name[WAL_NAME_BYTES];

		wal_segment_name(name, recovery->names[i].sequence, recovery->names[i].first_index);
		log_warn("discarding a corrupt WAL segment that was never used", LOG_TEXT("file", name));
		recovery->result->replaced_segment = true;
		result = fs->unlink(fs, name);
	}
	return fs_status(result);
}

static Status
wal_recovery_recover(Recovery *recovery)
{
	const WalName *garbage = NULL;
	Status status;

	/* check_wal_state() reads it again, once the member is known, and reports errors. */
	(void) wal_state_read(recovery->fs, 0, 0, &recovery->state);
	recovery->listed = recovery->count;
	status = check_numbers(recovery);
	if (status == RUSD_OK)
		status = choose_last(recovery);
	if (status == RUSD_OK)
		status = choose_start(recovery);
	for (size_t i = recovery->start; status == RUSD_OK && i <= recovery->last; i++)
		status = walk_segment(recovery, i);
	if (status == RUSD_OK)
		status = check_end(recovery);
	if (status == RUSD_OK)
		status = check_wal_state(recovery);
	if (status == RUSD_OK)
		status = check_reaches_checkpoint(recovery);
	if (status == RUSD_OK)
		status = wal_recovery_finish(recovery);
	if (status == RUSD_OK)
		status = discard_unused(recovery);
	/* Older segments belong to the WAL that wal_rebuild() has replaced. */
	if (status == RUSD_OK && recovery->begins_wal && recovery->start > 0)
		status = wal_set_aside(recovery->fs, recovery->names, recovery->start);
	if (status != RUSD_OK)
		return status;
	if (recovery->is_torn)
		log_warn("discarding a torn write at the end of the WAL", LOG_TEXT("file", recovery->file),
				 LOG_UNSIGNED("position", recovery->position));
	if (recovery->last + 1 < recovery->count)
		garbage = &recovery->names[recovery->count - 1];
	status = wal_rewrite_segment(&recovery->segment, &recovery->names[recovery->last],
								 recovery->position, garbage, recovery->result);
	if (recovery->result->replay_position == 0)
		recovery->result->replay_position = recovery->result->log_end;
	return status == RUSD_OK ? record_recovered_end(recovery) : status;
}

Status
wal_recover(FileOps *fs, NodeRecovered *result, char *message, size_t message_size)
{
	Recovery recovery = {.fs = fs,
						 .result = result,
						 .message = message,
						 .message_size = message_size,
						 .file = WAL_FOLDER};
	Status status;

	wal_segment_init(&recovery.segment, fs);
	status = wal_list_segments(fs, &recovery.names, &recovery.count);
	if (status == RUSD_OK && recovery.count == 0)
		status = RUSD_NOT_FOUND;
	if (status == RUSD_OK)
		status = wal_recovery_recover(&recovery);
	/* choose_last() may have described a segment that it then discarded. */
	if (status != RUSD_DAMAGED)
		result->corruption[0] = '\0';
	if (status != RUSD_DAMAGED && message_size > 0)
		message[0] = '\0';
	if (status == RUSD_NO_ROOM)
		(void) snprintf(message, message_size,
						"no disk space to copy the last WAL segment: free some space");
	if (status == RUSD_IO)
		(void) snprintf(message, message_size,
						"%s: I/O error; check the disk and the file permissions", recovery.file);
	if (status == RUSD_IO && recovery.segment.is_unreadable)
		(void) wal_recovery_damaged(&recovery, "I/O error while reading; check the disk");
	wal_segment_destroy(&recovery.segment);
	wal_assembly_reset(&recovery.assembly);
	free(recovery.ends);
	free(recovery.names);
	return status;
}

static bool
has_one_voter(const RaftConfiguration *configuration, uint64_t member_id)
{
	uint32_t voters = 0;
	bool votes = false;

	for (uint32_t i = 0; i < configuration->member_count; i++)
	{
		if ((configuration->members[i].is_learner & MEMBER_LEARNER) != 0)
			continue;
		voters++;
		votes |= configuration->members[i].id == member_id;
	}
	return votes && voters == 1;
}

bool
wal_is_only_voter(const NodeRecovered *recovered)
{
	RaftConfiguration configuration = recovered->configuration;
	bool is_alone = has_one_voter(&configuration, recovered->member_id);

	for (uint32_t i = 0; i < recovered->change_count; i++)
	{
		(void) raft_configuration_change(&configuration, &recovered->changes[i]);
		is_alone &= has_one_voter(&configuration, recovered->member_id);
	}
	return is_alone;
}

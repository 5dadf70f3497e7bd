/*
 * recovery.c
 *	  Rebuilds Raft's state from the WAL after a stop or a crash, and discards a torn write.
 *
 * Runs in the startup process.  scanner.c reads from the segment with the first entry after the
 * checkpoint, and decides what is corrupt [wal-7].  No file changes until it has accepted the WAL.
 *
 * src/backend/storage/wal/recovery.c
 */
#include "rusd.h"

#include "base/format/entry.h"
#include "base/format/membership.h"
#include "base/utils/advice.h"
#include "base/utils/array.h"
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
	WalScanner scanner;
	NodeRecovered *result;
	size_t listed;    /* the names from scanner.count up to here are segments to discard */
	size_t replaced;  /* this many names belong to a WAL that wal_rebuild() has replaced */
	bool has_entries; /* in the current batch */
	/*
	 * The ends of batches, in ascending order.  Recovery needs them to find the commit position,
	 * which is the last end whose `last_index` is committed.
	 */
	BatchEnd *ends;
	size_t end_first;
	size_t end_count;
	size_t end_capacity;
} Recovery;

/* Starts from the checkpoint and the first opening header. */
static void
recovery_on_resume(WalScanner *scanner, uint64_t index)
{
	Recovery *recovery = scanner->arg;
	NodeRecovered *result = recovery->result;

	(void) index;
	if ((scanner->opening.flags & WAL_HEADER_CHAIN_BEGINS) != 0)
		recovery->replaced = scanner->next;
	if (result->applied_index == 0)
		result->applied_configuration = scanner->opening.configuration;
	result->configuration = result->applied_configuration;
	result->change_count = 0;
	result->last_regression = 0;
	result->replay_position = 0;
	result->commit_position = Max(scanner->position, result->log_begin.position);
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
	WalScanner *scanner = &recovery->scanner;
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
									   Max(scanner->hard_state.commit_index, batch->commit_index));
	if (entry_check(record->kind, payload, record->length) != RUSD_OK ||
		result->change_count == RAFT_CHANGES_MAX)
		return wal_scanner_report(scanner, WAL_FAULT_INVALID, scanner->sequence,
								  "the membership change at index %" PRIu64 " is invalid",
								  record->index);
	result->changes[result->change_count++] = raft_change_of_entry(record->index, payload);
	return RUSD_OK;
}

/* A fork is committed when it is written, so only a start can be voided. */
static void
take_history(NodeRecovered *result, const WalRecordHeader *record)
{
	EntryHistory entry;

	if (record->index <= result->started_index)
		result->started_index = result->started_id = 0;
	if (record->kind != ENTRY_HISTORY)
		return;
	result->history_index = record->index;
	if (record->index <= result->applied_index ||
		record->length < sizeof(EntryHeader) + sizeof(entry))
		return;
	memcpy(&entry, (const uint8_t *) (record + 1) + sizeof(EntryHeader), sizeof(entry));
	if (entry.action == HISTORY_FORK)
		result->forked_id = entry.value;
	else if (entry.action == HISTORY_START && result->started_index == 0)
	{
		result->started_index = record->index;
		result->started_id = entry.value;
	}
}

static Status
recovery_on_entry(WalScanner *scanner, const WalBatchHeader *batch, const WalRecordHeader *record)
{
	Recovery *recovery = scanner->arg;
	NodeRecovered *result = recovery->result;

	Assert(record->index <= scanner->last_index + 1);
	recovery->has_entries = true;
	if (record->index <= scanner->last_index)
		result->last_regression = batch->position;
	take_history(result, record);
	if (record->index > result->applied_index && result->replay_position == 0)
		result->replay_position = batch->position;
	drop_voided_ends(recovery, record->index);
	return take_change(recovery, batch, record);
}

static Status
add_end(Recovery *recovery, uint64_t position)
{
	drop_voided_ends(recovery, recovery->scanner.last_index);
	if (recovery->end_first > 0 &&
		recovery->end_first + recovery->end_count == recovery->end_capacity)
	{
		memmove(recovery->ends, recovery->ends + recovery->end_first,
				recovery->end_count * sizeof(BatchEnd));
		recovery->end_first = 0;
	}
	if (!array_reserve(recovery->ends, recovery->end_capacity, recovery->end_count + 1))
		return RUSD_NO_MEMORY;
	recovery->ends[recovery->end_first + recovery->end_count++] =
		(BatchEnd){recovery->scanner.last_index, position};
	return RUSD_OK;
}

/* Advances the commit position and the configuration to the commit index. */
static void
advance_commit(Recovery *recovery, uint64_t commit_index)
{
	for (; recovery->end_count > 0; recovery->end_first++, recovery->end_count--)
	{
		const BatchEnd *end = &recovery->ends[recovery->end_first];

		if (end->last_index > commit_index)
			break;
		recovery->result->commit_position = end->position;
	}
	recovery_use_committed_changes(recovery->result, commit_index);
}

static Status
recovery_on_batch(WalScanner *scanner, const WalBatchHeader *batch)
{
	Recovery *recovery = scanner->arg;
	Status status = recovery->has_entries ? add_end(recovery, scanner->position) : RUSD_OK;

	(void) batch;
	recovery->has_entries = false;
	advance_commit(recovery, scanner->hard_state.commit_index);
	return status;
}

/* Scans the WAL.  A bad segment at its end is only discarded if nothing in it was acknowledged. */
static Status
scan_wal(Recovery *recovery)
{
	WalScanner *scanner = &recovery->scanner;
	Status status = wal_scanner_open(scanner);

	recovery->listed = scanner->count;
	if (status == RUSD_OK)
		status = wal_scanner_rewind(scanner);
	if (status != RUSD_OK)
		return status;
	status = wal_scanner_run(scanner, UINT64_MAX);
	if ((status == RUSD_DAMAGED || (status == RUSD_IO && scanner->segment.is_unreadable)) &&
		scanner->fault.sequence > Max(scanner->newest.sequence, scanner->sequence) &&
		wal_scanner_is_beyond_state(scanner, scanner->fault.sequence))
		scanner->count = scanner->next;
	else if (status != RUSD_OK)
		return status;
	return wal_scanner_finish(scanner);
}

static void
warn_about_state(const Recovery *recovery)
{
	const WalState *state = &recovery->scanner.state;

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
}

static void
update_state_body(Recovery *recovery)
{
	NodeRecovered *result = recovery->result;
	WalState *state = &recovery->scanner.state;
	WalStateBody *body = &state->body;
	bool may_have_floor = result->directory_version >= LEVEL_REPAIR;
	WalState spare = wal_state_read_spare(recovery->scanner.fs, state);

	result->rewrote_state =
		state->valid_copies < WAL_STATE_COPIES && (state->exists || may_have_floor);
	body->term = result->hard_state.term;
	body->vote = result->hard_state.vote;
	body->segment_bytes = recovery->scanner.newest.segment_bytes;
	body->directory_version = result->directory_version;
	body->program_level = RUSD_LEVEL;
	body->peer_key = *peer_key_newest(&body->peer_key, &spare.body.peer_key);
	body->flags &= ~(uint32_t) WAL_STATE_REBUILDING;
	wal_state_set_members(state, &result->configuration);
	/* The lost file may have held a floor.  During a repair the configuration may be outdated. */
	if (state->valid_copies == 0 && may_have_floor &&
		((body->flags & WAL_STATE_ALONE) == 0 || wal_has_set_aside(recovery->scanner.fs)))
		body->floor = (VoteFloor){body->term, VOTE_FLOOR_INFINITE};
	result->state = *body;
}

static void
fill_result(Recovery *recovery)
{
	const WalScanner *scanner = &recovery->scanner;
	NodeRecovered *result = recovery->result;

	result->hard_state = scanner->hard_state;
	if (result->hard_state.commit_index < result->applied_index)
	{
		result->hard_state.commit_index = result->applied_index;
		result->hard_state.commit_term = result->applied_term;
	}
	advance_commit(recovery, result->hard_state.commit_index);
	Check(result->commit_position <= scanner->position);
	result->last_index = scanner->last_index;
	result->last_term = scanner->last_term;
	result->run_count = (uint32_t) Min(scanner->run_count, RECOVERED_RUNS);
	for (size_t i = 0; i < result->run_count; i++)
		result->runs[i] = scanner->runs[scanner->run_count - result->run_count + i];
	result->cluster_id = scanner->newest.cluster_id;
	result->member_id = scanner->newest.member_id;
	result->next_sequence = scanner->sequence + 1;
}

static Status
discard_unused(Recovery *recovery)
{
	const WalScanner *scanner = &recovery->scanner;
	int result = 0;

	for (size_t i = recovery->listed; result == 0 && i-- > scanner->count;)
	{
		char name[WAL_NAME_BYTES];

		wal_segment_name(name, scanner->names[i].sequence, scanner->names[i].first_index);
		log_warn("discarding a corrupt WAL segment that was never used", LOG_TEXT("file", name));
		recovery->result->replaced_segment = true;
		result = scanner->fs->unlink(scanner->fs, name);
	}
	return fs_status(result);
}

/* Makes the accepted WAL durable and ready for appending.  Sets `file` for an error message. */
static Status
repair_tail(Recovery *recovery, char file[WAL_NAME_BYTES])
{
	WalScanner *scanner = &recovery->scanner;
	NodeRecovered *result = recovery->result;
	const WalName *last = &scanner->names[wal_scanner_find(scanner, scanner->sequence)];
	const WalName *highest = &scanner->names[scanner->count - 1];
	Status status;

	wal_segment_name(file, last->sequence, last->first_index);
	/* The scanner has just read this segment, so any failure is an I/O error. */
	if (wal_segment_open(&scanner->segment, file, last->sequence) != RUSD_OK ||
		!scanner->segment.is_opened)
		return RUSD_IO;
	status = discard_unused(recovery);
	if (status == RUSD_OK && recovery->replaced > 0)
		status = wal_set_aside(scanner->fs, scanner->names, recovery->replaced);
	if (status != RUSD_OK)
		return status;
	if (scanner->is_torn)
		log_warn("discarding a torn write at the end of the WAL", LOG_TEXT("file", file),
				 LOG_UNSIGNED("position", scanner->position));
	status = wal_rewrite_segment(&scanner->segment, last, scanner->position,
								 highest != last ? highest : NULL, result);
	if (status != RUSD_OK)
		return status;
	if (result->replay_position == 0)
		result->replay_position = result->log_end;
	/* Everything that survived now counts as flushed, including votes that were never published. */
	update_state_body(recovery);
	(void) snprintf(file, WAL_NAME_BYTES, WAL_STATE_NAME);
	status = fs_status(wal_state_write_both(scanner->fs, &scanner->state, result->log_end));
	/* A full disk must not prevent a start.  The walwriter retries and warns. */
	return status == RUSD_NO_ROOM ? RUSD_OK : status;
}

/*
 * Valid checksums on wrong content mean mixed-up files or a bug, which a repair would only hide.
 * But a lost control record explains them: only it knew that a snapshot had voided entries.
 *
 * A WAL that does not continue the checkpoint is always repairable, as a missing segment is.  An
 * outdated control record causes that, and no other file may prove it.
 */
static bool
is_repairable(const NodeRecovered *result, WalFaultKind kind)
{
	return result->control_is_lost ||
		   (kind != WAL_FAULT_FOREIGN && kind != WAL_FAULT_INVALID && kind != WAL_FAULT_TERM);
}

Status
wal_recover(FileOps *fs, NodeRecovered *result, char *message, size_t message_size)
{
	Recovery recovery = {.result = result,
						 .scanner = {.fs = fs,
									 .has_checkpoint = true,
									 .applied_index = result->applied_index,
									 .applied_term = result->applied_term,
									 .log_begin = result->log_begin,
									 .arg = &recovery,
									 .on_resume = recovery_on_resume,
									 .on_entry = recovery_on_entry,
									 .on_batch = recovery_on_batch}};
	WalFault *fault = &recovery.scanner.fault;
	Status status = scan_wal(&recovery);

	if (status == RUSD_OK)
	{
		warn_about_state(&recovery);
		fill_result(&recovery);
		status = repair_tail(&recovery, fault->file);
	}
	result->corruption[0] = '\0';
	if (status == RUSD_DAMAGED || (status == RUSD_IO && recovery.scanner.segment.is_unreadable))
	{
		(void) snprintf(result->corruption, sizeof(result->corruption), "%s: %s", fault->file,
						status == RUSD_IO ? "I/O error while reading; check the disk"
										  : fault->text);
		(void) snprintf(message, message_size, "%s; " WAL_CORRUPT_FORMAT, result->corruption,
						WAL_CORRUPT_ARGUMENTS(result->member_id));
		if (status == RUSD_DAMAGED && !is_repairable(result, fault->kind))
			result->corruption[0] = '\0';
	}
	else if (status == RUSD_NO_ROOM)
		(void) snprintf(message, message_size,
						"no disk space to copy the last WAL segment: free some space");
	else if (status == RUSD_IO)
		(void) snprintf(message, message_size,
						"%s: I/O error; check the disk and the file permissions", fault->file);
	else if (message_size > 0)
		message[0] = '\0';
	wal_scanner_close(&recovery.scanner);
	free(recovery.ends);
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

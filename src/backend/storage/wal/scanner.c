/*
 * scanner.c
 *	  The one reader of stored WAL, for recovery, scrubbing, repair and the tools.
 *
 * Like PostgreSQL's xlogreader.c, it validates and decodes, and leaves the meaning of the records to
 * its caller.  It checks three layers: segment headers, the checksum chain of the batches, and the
 * sequence of the entries (doc/internals/formats/wal.md).
 *
 * A bad batch is corrupt if there is proof that it was flushed, and otherwise a torn write [wal-7].
 * There are three proofs: a later batch records a flush beyond it; a later segment was opened, which
 * happens only when all before it is synced [wal-3]; or wal/state records a later position [wal-10].
 *
 * src/backend/storage/wal/scanner.c
 */
#include "rusd.h"

#include <stdarg.h>

#include "base/format/entry.h"
#include "base/utils/array.h"
#include "storage/wal/scanner.h"

#define PROVES_FLUSH " proves that it had been flushed"

/* ---- faults ---- */

size_t
wal_scanner_find(const WalScanner *s, uint64_t sequence)
{
	size_t i = 0;

	while (i < s->count && s->names[i].sequence < sequence)
		i++;
	return i;
}

static void
break_chain(WalScanner *s)
{
	s->follows = s->knows_index = false;
	s->run_count = 0;
	wal_assembly_reset(&s->assembly);
}

Status
wal_scanner_report(WalScanner *s, WalFaultKind kind, uint64_t sequence, const char *format, ...)
{
	WalFault *fault = &s->fault;
	size_t i = s->next < s->count && s->names[s->next].sequence == sequence
				   ? s->next
				   : wal_scanner_find(s, sequence);
	va_list args;

	fault->kind = kind;
	fault->sequence = sequence;
	if (i < s->count && s->names[i].sequence == sequence)
		wal_segment_name(fault->file, sequence, s->names[i].first_index);
	else
		(void) snprintf(fault->file, sizeof(fault->file),
						sequence == 0 ? WAL_FOLDER : WAL_FOLDER "/%016" PRIx64 "-*", sequence);
	va_start(args, format);
	(void) vsnprintf(fault->text, sizeof(fault->text), format, args);
	va_end(args);
	if (s->on_fault != NULL)
		s->on_fault(s, fault);
	if (kind == WAL_FAULT_LOST || kind == WAL_FAULT_INVALID)
	{
		break_chain(s);
		s->reported_loss = true;
	}
	return s->resumes ? RUSD_OK : RUSD_DAMAGED;
}

/* A scan that resumes skips the rest of the segment, because each failed read may take seconds. */
static Status
report_unreadable(WalScanner *s, uint64_t sequence)
{
	(void) wal_scanner_report(s, s->segment.file < 0 ? WAL_FAULT_MISSING : WAL_FAULT_FILE, sequence,
							  "the file cannot be read");
	if (s->sequence == sequence)
		break_chain(s);
	return s->resumes ? RUSD_OK : RUSD_IO;
}

/* ---- entries ---- */

/* Makes this entry the last one.  It voids all entries from its index on [wal-1]. */
static Status
set_last_entry(WalScanner *s, uint64_t index, uint64_t term)
{
	s->last_index = index;
	s->last_term = term;
	while (s->run_count > 0 && s->runs[s->run_count - 1].first_index >= index)
		s->run_count--;
	if (s->run_count > 0 && s->runs[s->run_count - 1].term == term)
		return RUSD_OK;
	if (!array_reserve(s->runs, s->run_capacity, s->run_count + 1))
		return RUSD_NO_MEMORY;
	s->runs[s->run_count++] = (RaftRun){.first_index = index, .term = term};
	return RUSD_OK;
}

/* Returns 0 if that entry was not read. */
static uint64_t
term_at(const WalScanner *s, uint64_t index)
{
	for (size_t i = s->run_count; index <= s->last_index && i-- > 0;)
	{
		if (s->runs[i].first_index <= index)
			return s->runs[i].term;
	}
	return 0;
}

/* Older segments are removed in any order, so a gap matters only if the checkpoint needs it. */
static Status
resume_after(WalScanner *s, uint64_t index)
{
	uint64_t covered = Max(s->last_index, s->applied_index);
	uint64_t term = index == s->applied_index     ? s->applied_term
					: index == s->log_begin.index ? s->log_begin.term
												  : 0;

	Assert(!s->knows_index && s->run_count == 0);
	s->fault.first_index = covered + 1;
	s->fault.last_index = index;
	if (s->has_checkpoint && !s->reported_loss && index > covered &&
		wal_scanner_report(s, WAL_FAULT_OUTDATED, s->sequence - 1,
						   "the segment is missing: after it the WAL begins at index %" PRIu64
						   ", but the checkpoint ends at index %" PRIu64,
						   index + 1, s->applied_index) != RUSD_OK)
		return RUSD_DAMAGED;
	if (s->on_resume != NULL)
		s->on_resume(s, index);
	s->last_index = index;
	s->knows_index = true;
	s->reported_loss = false;
	return term != 0 ? set_last_entry(s, index, term) : RUSD_OK;
}

static Status
scan_entry(WalScanner *s, const WalBatchHeader *batch, const WalRecordHeader *record)
{
	bool skips = s->knows_index && record->index > s->last_index + 1;
	Status status = RUSD_OK;

	/* Without a checkpoint, an installed snapshot may explain the gap. */
	if (skips && s->has_checkpoint)
		status = wal_scanner_report(s, WAL_FAULT_LOST, s->sequence,
									"the batch at position %" PRIu64 " holds index %" PRIu64
									" after index %" PRIu64,
									batch->position, record->index, s->last_index);
	if (status == RUSD_OK && !s->knows_index)
		status = resume_after(s, record->index - 1);
	s->follows &= !skips;
	if (status == RUSD_OK && s->on_entry != NULL)
		status = s->on_entry(s, batch, record);
	if (status != RUSD_OK)
		return status;
	if (record->index == s->applied_index)
		s->term_at_checkpoint = record->term;
	s->follows = true;
	return set_last_entry(s, record->index, record->term);
}

static void
scan_commit(WalScanner *s, uint64_t index, uint64_t term)
{
	if (index > s->hard_state.commit_index)
	{
		s->hard_state.commit_index = index;
		s->hard_state.commit_term = term;
	}
	if (s->on_commit != NULL)
		s->on_commit(s, index, term);
}

static void
scan_hard_state(WalScanner *s, const HardState *stored)
{
	s->hard_state.term = stored->term;
	s->hard_state.vote = stored->vote;
	scan_commit(s, stored->commit_index, stored->commit_term);
}

/*
 * A hard state follows each snapshot installation, and commits the snapshot's index and term.  If
 * the entry with that index has another term, the snapshot has voided it.  A checkpoint that is too
 * old to know would lead to a replay of entries that were never committed [wal-14].
 */
static Status
check_snapshot(WalScanner *s, const WalBatchHeader *batch, const HardState *stored)
{
	uint64_t term = term_at(s, stored->commit_index);

	if (term == 0 || term == stored->commit_term)
		return RUSD_OK;
	s->follows = false;
	if (stored->commit_index <= s->applied_index)
		return RUSD_OK;
	s->fault.first_index = s->applied_index + 1;
	s->fault.last_index = s->last_index = stored->commit_index;
	s->last_term = stored->commit_term;
	s->run_count = 0;
	return !s->has_checkpoint ? RUSD_OK
							  : wal_scanner_report(s, WAL_FAULT_OUTDATED, s->sequence,
												   "the batch at position %" PRIu64
												   " follows a snapshot at index %" PRIu64
												   ", but the checkpoint is older",
												   batch->position, stored->commit_index);
}

static Status
scan_records(WalScanner *s, const WalBatchHeader *batch)
{
	const WalRecordHeader *record = wal_batch_first_record(batch);
	/* A snapshot has replaced these entries, but term, vote and commit index count [wal-9]. */
	bool is_void = batch->position < s->log_begin.position;

	for (uint32_t i = 0; i < batch->record_count; i++, record = wal_record_next(record))
	{
		Status status = RUSD_OK;

		if (record->index != 0 && !is_void)
			status = scan_entry(s, batch, record);
		else if (record->kind == ENTRY_HARD_STATE && record->length == sizeof(HardState))
		{
			if (!is_void)
				status = check_snapshot(s, batch, (const HardState *) (record + 1));
			scan_hard_state(s, (const HardState *) (record + 1));
		}
		if (status != RUSD_OK)
			return status;
	}
	scan_commit(s, batch->commit_index, batch->commit_term);
	return s->on_batch != NULL ? s->on_batch(s, batch) : RUSD_OK;
}

/* ---- batches ---- */

static Status
scan_batch(WalScanner *s, const WalBatchHeader *stored)
{
	const WalBatchHeader *batch = stored;
	Status status;

	s->sequence = s->segment.sequence;
	s->position = stored->position + wal_batch_sectors(stored->length);
	s->crc = stored->crc;
	s->is_torn = false;
	s->batch_bytes += wal_batch_sectors(stored->length);
	if (s->skips_records)
		return RUSD_OK;
	status = wal_assemble(&s->assembly, stored, &batch);
	if (status == RUSD_DAMAGED || (batch == stored && !wal_batch_well_formed(batch)))
		return wal_scanner_report(s, WAL_FAULT_INVALID, s->sequence,
								  "the batch at position %" PRIu64
								  " has the right checksum, but its contents are not valid",
								  stored->position);
	if (status == RUSD_OK && batch == NULL)
		scan_hard_state(s, &((const WalFragment *) stored)->hard_state);
	return status == RUSD_OK && batch != NULL ? scan_records(s, batch) : status;
}

/* Advances *position to the next valid batch of the open segment.  Returns RUSD_END without one. */
static Status
find_batch(WalScanner *s, uint64_t *position, const WalBatchHeader **batch)
{
	WalSegmentFile *segment = &s->segment;

	for (; *position < (segment->sequence + 1) * segment->segment_bytes; *position += WAL_SECTOR)
	{
		Status status = wal_segment_batch(segment, *position, batch);

		if (status != RUSD_END)
			return status;
		s->is_torn |= segment->saw_batch_header;
	}
	return RUSD_END;
}

/* Names what proves a flush beyond this position of the open segment, or returns RUSD_END [wal-7]. */
static Status
find_proof(WalScanner *s, uint64_t position, char *proof, size_t size)
{
	const WalBatchHeader *batch = NULL;
	uint64_t at = position;
	Status status;

	(void) snprintf(proof, size, position < s->flushed ? WAL_STATE_NAME : "a later segment");
	if (position < s->flushed || s->segment.sequence < s->newest.sequence)
		return RUSD_OK;
	while ((status = find_batch(s, &at, &batch)) == RUSD_OK && batch->flushed <= position)
	{
		s->is_torn = true;
		at += WAL_SECTOR;
	}
	(void) snprintf(proof, size, "the batch at position %" PRIu64, at);
	return status;
}

/* Returns RUSD_END if no valid batch at this position continues the chain. */
static Status
read_chained(WalScanner *s, uint64_t position, const WalBatchHeader **batch)
{
	Status status = wal_segment_batch(&s->segment, position, batch);

	return status == RUSD_OK && s->position != 0 && (*batch)->previous_crc != s->crc ? RUSD_END
																					 : status;
}

/* The chain has ended at `end`.  Finds the batch at which the scan resumes, or returns RUSD_END. */
static Status
read_after_break(WalScanner *s, uint64_t end, const WalBatchHeader **batch)
{
	uint64_t next = end;
	char proof[64];
	Status status;

	/* The next opening header shows whether anything was lost. */
	if (!s->resumes && s->segment.sequence < s->newest.sequence)
		return RUSD_END;
	status = find_batch(s, &next, batch);
	if (status == RUSD_OK)
		status = find_proof(s, end, proof, sizeof(proof));
	if (status != RUSD_OK)
		return status;
	/* A running member may have written both batches since the first read. */
	s->segment.window_length = 0;
	status = read_chained(s, end, batch);
	if (status != RUSD_END)
		return status;
	status = wal_scanner_report(s, WAL_FAULT_LOST, s->segment.sequence,
								"the batch at position %" PRIu64 " (offset %" PRIu64
								") is corrupt: %s" PROVES_FLUSH,
								end, end % s->segment.segment_bytes, proof);
	return status == RUSD_OK ? find_batch(s, &next, batch) : status;
}

/* ---- segments ---- */

/*
 * Opens a segment, and sets *header to a valid header or NULL.  After RUSD_DAMAGED the batches can be
 * read if segment_bytes is not 0: they have their own checksums, and repeat the salt.
 */
static Status
open_segment(WalScanner *s, const WalName *name, const WalSegmentHeader **header)
{
	WalSegmentFile *segment = &s->segment;
	WalBatchHeader first = {0};
	char file[WAL_NAME_BYTES];
	Status status;

	wal_segment_name(file, name->sequence, name->first_index);
	status = wal_segment_open(segment, file, name->sequence);
	*header = status == RUSD_OK ? &segment->prepared : NULL;
	if (status != RUSD_DAMAGED)
		return status;
	segment->is_opened = wal_header_check(&segment->opening, name->sequence, WAL_HEADER_OPENING);
	if (segment->is_opened)
		*header = &segment->opening;
	else if (wal_header_check(&segment->prepared, name->sequence, 0))
		*header = &segment->prepared;
	(void) s->fs->pread(s->fs, segment->file, &first, sizeof(first), WAL_HEADER_BYTES);
	segment->salt = *header != NULL ? (*header)->salt : first.salt;
	segment->segment_bytes = *header != NULL ? (*header)->segment_bytes : segment->file_bytes;
	if (*header == NULL &&
		first.position != name->sequence * segment->segment_bytes + WAL_HEADER_BYTES)
		segment->segment_bytes = 0;
	return status;
}

/* Links the chain to the opening header of the open segment. */
static Status
scan_opening(WalScanner *s)
{
	const WalSegmentHeader *opening = &s->segment.opening;
	uint64_t start = opening->sequence * opening->segment_bytes;
	bool begins_wal = (opening->flags & WAL_HEADER_CHAIN_BEGINS) != 0;

	if (s->position == 0)
		s->hard_state = opening->hard_state;
	else if (s->sequence + 1 != opening->sequence || begins_wal)
	{
		/* A scan that resumes reports the gap only if the checkpoint needs it. */
		if (!s->resumes && !(begins_wal && s->skips_records))
			return wal_scanner_report(s, WAL_FAULT_MISSING, s->sequence + 1,
									  "the segment is missing, or begins another WAL");
		break_chain(s);
	}
	else if (opening->previous_crc != s->crc &&
			 wal_scanner_report(s, WAL_FAULT_LOST, s->sequence,
								"the batch at position %" PRIu64
								" is corrupt or missing: the next segment" PROVES_FLUSH,
								s->position) != RUSD_OK)
		return RUSD_DAMAGED;
	s->opening = *opening;
	s->sequence = opening->sequence;
	s->position = start + WAL_HEADER_BYTES;
	s->crc = opening->previous_crc;
	s->is_torn = false;
	s->truncated_at =
		s->segment.file_bytes < opening->segment_bytes ? start + s->segment.file_bytes : 0;
	scan_commit(s, opening->hard_state.commit_index, opening->hard_state.commit_term);
	if (s->knows_index)
		return RUSD_OK;
	/* The index in the header is outdated if a snapshot was installed after it was written. */
	return resume_after(s, s->position < s->log_begin.position
							   ? s->log_begin.index
							   : Max(opening->first_index - 1, s->log_begin.index));
}

static bool
is_foreign(const WalScanner *s, const WalSegmentHeader *header)
{
	const WalSegmentHeader *own = &s->newest;

	return header->segment_bytes != own->segment_bytes ||
		   (!s->skips_records &&
			(header->cluster_id != own->cluster_id || header->member_id != own->member_id));
}

/* Opens a segment and checks its headers.  Returns RUSD_END if its batches are not to be read. */
static Status
scan_headers(WalScanner *s, const WalName *name)
{
	WalSegmentFile *segment = &s->segment;
	const WalSegmentHeader *header;
	char proof[64];
	Status status = open_segment(s, name, &header);
	bool is_intact = status == RUSD_OK;
	bool is_later = name->sequence > s->newest.sequence;

	/* A running member may have removed old or unused segments since the listing. */
	if (status == RUSD_NOT_FOUND)
		return s->is_live && (s->position == 0 || is_later) ? RUSD_END : RUSD_IO;
	if (status == RUSD_DAMAGED)
		status = wal_scanner_report(s, WAL_FAULT_FILE, name->sequence,
									"the header is corrupt, or the file is truncated");
	if (status != RUSD_OK)
		return status;
	if (header != NULL && is_foreign(s, header))
	{
		status = wal_scanner_report(s, WAL_FAULT_FOREIGN, name->sequence,
									"the segment belongs to another WAL");
		return status == RUSD_OK ? RUSD_END : status;
	}
	if (segment->segment_bytes == 0 || (s->is_live && segment->is_opened && is_later))
		return RUSD_END;
	/* wal_scanner_check_chain() may begin within the segment. */
	if (segment->is_opened)
		return s->position != 0 && s->sequence == name->sequence ? RUSD_OK : scan_opening(s);
	/* A segment without an opening header was never used, unless that header had been flushed. */
	status = find_proof(s, name->sequence * segment->segment_bytes, proof, sizeof(proof));
	if (status != RUSD_OK || !is_intact)
		return status;
	if (s->is_live && open_segment(s, name, &header) == RUSD_OK && segment->is_opened)
		return RUSD_END;
	return wal_scanner_report(s, WAL_FAULT_FILE, name->sequence,
							  "the opening header is corrupt: %s" PROVES_FLUSH, proof);
}

static Status
scan_segment(WalScanner *s, const WalName *name, uint64_t limit)
{
	Status status = scan_headers(s, name);
	uint64_t position = s->position != 0 && s->sequence == name->sequence
							? s->position
							: name->sequence * s->segment.segment_bytes + WAL_HEADER_BYTES;

	for (; status == RUSD_OK && position < limit; position = s->position)
	{
		const WalBatchHeader *batch = NULL;

		status = read_chained(s, position, &batch);
		if (status == RUSD_END)
			status = read_after_break(s, position, &batch);
		if (status != RUSD_OK)
			break;
		/* A callback's error is no fault of the file. */
		status = scan_batch(s, batch);
		if (status != RUSD_OK)
			return status;
	}
	if (status == RUSD_IO)
		return report_unreadable(s, name->sequence);
	return status == RUSD_END ? RUSD_OK : status;
}

/* ---- the WAL ---- */

static bool
is_duplicate(const WalScanner *s, size_t i)
{
	return i > 0 && s->names[i].sequence == s->names[i - 1].sequence;
}

bool
wal_scanner_is_beyond_state(const WalScanner *s, uint64_t sequence)
{
	const WalState *state = &s->state;

	return state->valid_copies == WAL_STATE_COPIES && wal_state_allows_repair(&state->body) &&
		   sequence > wal_segment_of(state->flushed, state->body.segment_bytes);
}

Status
wal_scanner_open_at(WalScanner *s, uint64_t first_sequence)
{
	Status status = wal_list_segments(s->fs, &s->names, &s->count);

	wal_segment_init(&s->segment, s->fs);
	s->fault = (WalFault){.sequence = first_sequence, .file = WAL_FOLDER, .text = "cannot be read"};
	s->last_index = s->log_begin.index;
	if (s->newest.sequence != 0)
		s->count = wal_scanner_find(s, s->newest.sequence + 1);
	s->next = wal_scanner_find(s, first_sequence);
	return status;
}

/* Sets `newest`.  wal_scanner_run() reports the faults of the segments above it. */
static Status
identify(WalScanner *s)
{
	for (size_t i = s->count; i-- > 0 && s->newest.sequence == 0;)
	{
		const WalSegmentHeader *header;
		Status status = open_segment(s, &s->names[i], &header);

		/* After a transient error, an older segment must not pass for the newest. */
		if (status == RUSD_IO && !s->resumes &&
			!wal_scanner_is_beyond_state(s, s->names[i].sequence))
			return report_unreadable(s, s->names[i].sequence);
		if (header != NULL)
			s->newest = s->segment.is_opened ? s->segment.opening : *header;
		if (status != RUSD_OK || !s->segment.is_opened)
			s->newest.sequence = 0;
	}
	return RUSD_OK;
}

Status
wal_scanner_open(WalScanner *s)
{
	Status status;

	/* Before the listing, so that a running member cannot record a segment that it lacks. */
	(void) wal_state_read(s->fs, 0, 0, &s->state);
	s->flushed = s->state.flushed;
	status = wal_scanner_open_at(s, 0);
	if (status == RUSD_OK && s->count == 0)
		return RUSD_NOT_FOUND;
	/* This covers the segments that are not read too, because the walwriter keeps track of all. */
	for (; status == RUSD_OK && s->next < s->count; s->next++)
	{
		if (is_duplicate(s, s->next))
			status = wal_scanner_report(s, WAL_FAULT_FOREIGN, s->names[s->next].sequence,
										"another file has the same segment number");
	}
	s->next = 0;
	if (status == RUSD_OK)
		status = identify(s);
	if (status != RUSD_OK)
		return status;
	/* The state file of another member proves nothing. */
	if (wal_state_read(s->fs, s->newest.cluster_id, s->newest.member_id, &s->state) < 0)
	{
		s->fault = (WalFault){.file = WAL_STATE_NAME, .text = "the file cannot be read"};
		return RUSD_IO;
	}
	s->flushed = Min(s->flushed, s->state.flushed);
	return RUSD_OK;
}

Status
wal_scanner_rewind(WalScanner *s)
{
	const WalSegmentHeader *opening = &s->segment.opening;
	uint64_t begin = s->log_begin.position;

	s->next = wal_scanner_find(s, s->newest.sequence);
	for (; s->next > 0 && s->names[s->next - 1].sequence + 1 == s->names[s->next].sequence;
		 s->next--)
	{
		const WalName *name = &s->names[s->next];
		const WalSegmentHeader *header;
		Status status;

		if (!s->has_checkpoint)
			continue;
		status = open_segment(s, name, &header);
		if (status == RUSD_IO)
			return report_unreadable(s, name->sequence);
		/* wal_scanner_run() reports a bad header. */
		if (status != RUSD_OK || !s->segment.is_opened ||
			opening->first_index <= s->applied_index + 1 ||
			(begin != 0 && name->sequence <= wal_segment_of(begin, opening->segment_bytes)))
			break;
	}
	return RUSD_OK;
}

Status
wal_scanner_run(WalScanner *s, uint64_t limit)
{
	for (; s->next < s->count && s->position < limit; s->next++)
	{
		Status status =
			is_duplicate(s, s->next) ? RUSD_OK : scan_segment(s, &s->names[s->next], limit);

		if (status != RUSD_OK)
			return status;
	}
	return RUSD_OK;
}

static Status
check_end(WalScanner *s)
{
	/* The size is unknown if no segment has a valid header. */
	uint64_t flushed_in = s->newest.segment_bytes != 0
							  ? wal_segment_of(s->flushed, s->newest.segment_bytes)
							  : s->sequence;

	if (s->position == 0)
		return wal_scanner_report(s, WAL_FAULT_LOST, 0, "no segment is readable");
	if (s->position < s->flushed)
		return wal_scanner_report(
			s, WAL_FAULT_LOST, flushed_in,
			"the segment is corrupt or missing: the WAL ends at position %" PRIu64
			", but " WAL_STATE_NAME PROVES_FLUSH " up to %" PRIu64,
			s->position, s->flushed);
	/* A checkpoint follows a flush, and may be newer than the position in wal/state. */
	if (s->position < s->log_begin.position)
		return wal_scanner_report(s, WAL_FAULT_LOST, s->sequence,
								  "the WAL ends at position %" PRIu64 ", before position %" PRIu64
								  " where a snapshot was installed",
								  s->position, s->log_begin.position);
	/* A crash tears writes, but does not shorten a segment. */
	if (s->truncated_at != 0 && (s->is_torn || s->truncated_at < s->position + WAL_SECTOR))
		return wal_scanner_report(s, WAL_FAULT_LOST, s->sequence,
								  "the WAL is cut off at position %" PRIu64, s->position);
	if (s->knows_index && s->last_index < s->applied_index)
		return wal_scanner_report(s, WAL_FAULT_LOST, s->sequence,
								  "the WAL ends at index %" PRIu64 " (position %" PRIu64
								  "), before the checkpoint's index %" PRIu64,
								  s->last_index, s->position, s->applied_index);
	return RUSD_OK;
}

Status
wal_scanner_finish(WalScanner *s)
{
	Status status = check_end(s);

	Assert(s->next == s->count);
	s->fault.first_index = s->fault.last_index = s->applied_index;
	if (status == RUSD_OK && s->term_at_checkpoint != 0 && s->term_at_checkpoint != s->applied_term)
		status = wal_scanner_report(s, WAL_FAULT_TERM, s->sequence,
									"the entry at index %" PRIu64
									", where the checkpoint ends, has term %" PRIu64
									" in the WAL, but term %" PRIu64 " in the checkpoint",
									s->applied_index, s->term_at_checkpoint, s->applied_term);
	/* An entry is written before a commit index that includes it.  A snapshot is not written. */
	if (status == RUSD_OK && (s->has_checkpoint || s->resumes) && s->knows_index &&
		s->last_index < s->hard_state.commit_index)
		status = wal_scanner_report(s, WAL_FAULT_LOST, s->sequence,
									"the WAL ends at index %" PRIu64 " (position %" PRIu64
									"), but says that index %" PRIu64 " is committed",
									s->last_index, s->position, s->hard_state.commit_index);
	return status;
}

Status
wal_scanner_read(WalScanner *s, uint64_t limit)
{
	Status status = wal_scanner_open(s);

	s->is_live = true;
	if (status == RUSD_OK)
		status = wal_scanner_rewind(s);
	if (status == RUSD_OK)
		status = wal_scanner_run(s, limit);
	return status == RUSD_OK && s->position < limit ? wal_scanner_finish(s) : status;
}

void
wal_scanner_close(WalScanner *s)
{
	wal_segment_destroy(&s->segment);
	wal_assembly_reset(&s->assembly);
	free(s->runs);
	free(s->names);
}

Status
wal_scanner_check_chain(WalScanner *s, uint64_t segment_bytes, uint64_t limit)
{
	Status status;

	Assert(s->position <= limit && limit <= s->flushed && !s->resumes);
	s->skips_records = true;
	s->newest.segment_bytes = segment_bytes;
	s->newest.sequence = wal_segment_of(s->flushed, segment_bytes);
	s->sequence = wal_segment_of(s->position, segment_bytes);
	if (s->position % segment_bytes == WAL_HEADER_BYTES)
		s->position = 0;
	status = wal_scanner_open_at(s, s->sequence);
	if (status == RUSD_OK && (s->next == s->count || s->names[s->next].sequence != s->sequence))
		status = wal_scanner_report(s, WAL_FAULT_MISSING, s->sequence, "the segment is missing");
	if (status == RUSD_OK)
		status = wal_scanner_run(s, limit);
	if (status == RUSD_OK && s->position < limit)
		status = check_end(s);
	wal_scanner_close(s);
	return status;
}

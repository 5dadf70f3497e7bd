/*
 * walscan.c
 *	  Reads all retained segments, and resumes at the next valid batch after corruption.
 *
 * It accepts the same proofs as recovery that a bad batch had been flushed: a later batch, a later
 * segment, or wal/state.  Without one, the bad batch is a torn write and ends the WAL [verify-2].
 *
 * src/backend/backup/verify/walscan.c
 */
#include "rusd.h"

#include "backup/verify/verify.h"
#include "base/format/entry.h"
#include "base/utils/progress.h"
#include "storage/wal/fragment.h"
#include "storage/wal/segment.h"

typedef struct WalFault
{
	char file[WAL_NAME_BYTES];
	const char *defect;
	uint64_t position; /* 0: none */
} WalFault;

typedef struct Reading
{
	WalScan *scan;
	WalName *names;
	size_t count;
	uint64_t newest_opened; /* sequence number */
	LogBegin begin;
	WalSegmentFile segment;
	WalAssembly assembly;
	char file[WAL_NAME_BYTES];
	char end_file[WAL_NAME_BYTES]; /* the segment that has `end` */
	uint64_t end;                  /* of the last valid batch or opening header; 0: none yet */
	uint32_t crc;                  /* of that batch */
	bool follows;                  /* see WalScan.entry */
	bool knows_index;              /* scan->last_index is exact */
	bool is_torn;
	uint64_t cut_at; /* the position at which the newest opened segment is truncated, or 0 */
	uint64_t commit_index;
	uint64_t applied_term; /* of the entry at the checkpoint's index; 0: not seen */
	/* Faults whose entries are known only when the next index has been read. */
	WalFault *pending;
	size_t pending_count;
	RaftRun *runs; /* the terms of the entries since the last break of the chain */
	size_t run_count;
} Reading;

static void
report_wal_fault(const Reading *reading, const WalFault *fault, uint64_t first, uint64_t last)
{
	Finding finding = {.kind = FINDING_CORRUPT,
					   .scope = first <= last ? SCOPE_ENTRIES : SCOPE_NONE,
					   .file = view_path(reading->scan->view, fault->file),
					   .first = first,
					   .last = last};

	if (reading->scan->is_set_aside)
		return;
	if (fault->position != 0)
		report_finding(finding, "position %" PRIu64 ": %s", fault->position, fault->defect);
	else
		report_finding(finding, "%s", fault->defect);
}

static WalFault
wal_fault(const char *file, const char *defect, uint64_t position)
{
	WalFault fault = {.defect = defect, .position = position};

	(void) snprintf(fault.file, sizeof(fault.file), "%s", file);
	return fault;
}

static void
report_entries(const Reading *reading, const char *file, const char *defect, uint64_t first,
			   uint64_t last)
{
	WalFault fault = wal_fault(file, defect, 0);

	report_wal_fault(reading, &fault, first, last);
}

static void
break_chain(Reading *reading)
{
	reading->follows = reading->knows_index = reading->scan->end_is_intact = false;
	reading->run_count = 0;
	wal_assembly_reset(&reading->assembly);
}

/* Notes that batches are missing after the last valid one. */
static void
lose_batches(Reading *reading, const char *file, const char *defect, uint64_t position)
{
	*(WalFault *) array_append(&reading->pending, &reading->pending_count, sizeof(WalFault)) =
		wal_fault(file, defect, position);
	break_chain(reading);
}

/* `last` is the last index that the pending faults can have held. */
static void
report_pending(Reading *reading, uint64_t last)
{
	for (size_t i = 0; i < reading->pending_count; i++)
		report_wal_fault(reading, &reading->pending[i], reading->scan->last_index + 1, last);
	reading->pending_count = 0;
}

/* The WAL resumes after this index. */
static void
resume_after(Reading *reading, uint64_t index)
{
	WalScan *scan = reading->scan;
	uint64_t needed = Max(scan->last_index, scan->control ? scan->control->root.applied_index : 0);

	/* The checkpoint does not need older segments, which are removed in any order. */
	if (reading->pending_count == 0 && scan->control != NULL && index > needed)
		report_entries(reading, WAL_FOLDER, "a segment is missing", needed + 1, index);
	report_pending(reading, index);
	scan->last_index = index;
	reading->knows_index = true;
}

/* ---- batches ---- */

static void
walscan_take_term(Reading *reading, const WalRecordHeader *record)
{
	while (reading->run_count > 0 &&
		   reading->runs[reading->run_count - 1].first_index >= record->index)
		reading->run_count--;
	if (reading->run_count == 0 || reading->runs[reading->run_count - 1].term != record->term)
		*(RaftRun *) array_append(&reading->runs, &reading->run_count, sizeof(RaftRun)) =
			(RaftRun){.first_index = record->index, .term = record->term};
}

/* Does a hard state show a snapshot that has voided the entries before it [wal-14]? */
static bool
shows_unknown_snapshot(const Reading *reading, const HardState *stored)
{
	for (size_t i = reading->run_count;
		 stored->commit_index <= reading->scan->last_index && i-- > 0;)
		if (reading->runs[i].first_index <= stored->commit_index)
			return reading->runs[i].term != stored->commit_term;
	return false;
}

static Status
walscan_take_entry(Reading *reading, const WalRecordHeader *record)
{
	WalScan *scan = reading->scan;
	bool follows;

	if (reading->knows_index && record->index > scan->last_index + 1 && scan->control != NULL)
		lose_batches(reading, reading->file, "entries are missing", reading->end);
	if (!reading->knows_index)
		resume_after(reading, record->index - 1);
	follows = reading->follows && record->index <= scan->last_index + 1;
	scan->last_index = record->index;
	scan->last_term = record->term;
	walscan_take_term(reading, record);
	reading->follows = scan->end_is_intact = true;
	if (scan->control != NULL && record->index == scan->control->root.applied_index)
		reading->applied_term = record->term;
	return scan->entry != NULL ? scan->entry(scan, record, follows) : RUSD_OK;
}

static void
walscan_take_commit(Reading *reading, uint64_t index, uint64_t term)
{
	reading->commit_index = Max(reading->commit_index, index);
	if (reading->scan->commit != NULL)
		reading->scan->commit(reading->scan, index, term);
}

/* After an unknown snapshot the next entry does not follow the one before it, whatever its index. */
static void
walscan_take_hard_state(Reading *reading, const HardState *stored)
{
	WalScan *scan = reading->scan;

	if (!shows_unknown_snapshot(reading, stored))
		return;
	if (scan->control != NULL && stored->commit_index > scan->control->root.applied_index)
		report_entries(reading, reading->file,
					   "the WAL follows a snapshot, but the checkpoint is older",
					   scan->control->root.applied_index + 1, stored->commit_index);
	scan->last_index = stored->commit_index;
	scan->last_term = stored->commit_term;
	reading->follows = false;
	reading->run_count = 0;
}

static Status
walscan_take_batch(Reading *reading, const WalBatchHeader *stored)
{
	const WalBatchHeader *batch = stored;
	const WalRecordHeader *record;
	Status status = wal_assemble(&reading->assembly, stored, &batch);

	if (status == RUSD_DAMAGED || (batch == stored && !wal_batch_well_formed(batch)))
	{
		lose_batches(reading, reading->file, "the batch has invalid contents", stored->position);
		return RUSD_OK;
	}
	if (status != RUSD_OK || batch == NULL)
		return status;
	record = wal_batch_first_record(batch);
	for (uint32_t i = 0; i < batch->record_count && status == RUSD_OK; i++)
	{
		/* A snapshot has replaced the entries before the log begin. */
		if (record->index != 0 && batch->position >= reading->begin.position)
			status = walscan_take_entry(reading, record);
		else if (record->kind == ENTRY_HARD_STATE && record->length == sizeof(HardState))
			walscan_take_hard_state(reading, (const HardState *) (record + 1));
		record = wal_record_next(record);
	}
	walscan_take_commit(reading, batch->commit_index, batch->commit_term);
	return status;
}

/* Advances *position to the next valid batch of the segment. */
static Status
find_batch(Reading *reading, uint64_t *position, const WalBatchHeader **batch)
{
	WalSegmentFile *segment = &reading->segment;

	for (; *position < (segment->sequence + 1) * segment->segment_bytes; *position += WAL_SECTOR)
	{
		Status status = wal_segment_batch(segment, *position, batch);

		if (status != RUSD_END)
			return status;
		reading->is_torn |= segment->saw_batch_header;
	}
	return RUSD_END;
}

/* Is there proof that the WAL was flushed beyond this position of the open segment? */
static bool
was_flushed(Reading *reading, uint64_t position)
{
	const WalBatchHeader *batch = NULL;

	if (position < reading->scan->state.flushed ||
		reading->segment.sequence < reading->newest_opened)
		return true;
	for (uint64_t at = position; find_batch(reading, &at, &batch) == RUSD_OK; at += WAL_SECTOR)
		if (batch->flushed > position)
			return true;
	return false;
}

static Status
read_batches(Reading *reading, uint64_t position)
{
	const WalBatchHeader *batch = NULL;
	uint64_t expected = position;
	Status status;

	while ((status = find_batch(reading, &position, &batch)) == RUSD_OK)
	{
		if (position != expected || (reading->end != 0 && batch->previous_crc != reading->crc))
		{
			reading->is_torn = !was_flushed(reading, expected);
			if (reading->is_torn)
				return RUSD_OK;
			lose_batches(reading, reading->file, "a flushed batch is corrupt", expected);
			status = find_batch(reading, &position, &batch);
		}
		if (status == RUSD_OK)
			status = walscan_take_batch(reading, batch);
		if (status != RUSD_OK)
			break;
		reading->crc = batch->crc;
		reading->end = expected = position += wal_batch_sectors(batch->length);
		memcpy(reading->end_file, reading->file, sizeof(reading->file));
	}
	return status == RUSD_END ? RUSD_OK : status;
}

/* ---- segments ---- */

/*
 * Opens a segment, and sets *header to a valid header or NULL.  After RUSD_DAMAGED the batches can be
 * read if segment_bytes is not 0: they have their own checksums, and repeat the salt.
 */
static Status
open_segment(Reading *reading, const WalName *name, const WalSegmentHeader **header)
{
	WalSegmentFile *segment = &reading->segment;
	FileOps *fs = segment->fs;
	WalBatchHeader first = {0};
	Status status;

	wal_segment_name(reading->file, name->sequence, name->first_index);
	status = wal_segment_open(segment, reading->file, name->sequence);
	*header = status == RUSD_OK ? &segment->prepared : NULL;
	if (status != RUSD_DAMAGED)
		return status;
	segment->is_opened = wal_header_check(&segment->opening, name->sequence, WAL_HEADER_OPENING);
	if (segment->is_opened)
		*header = &segment->opening;
	else if (wal_header_check(&segment->prepared, name->sequence, 0))
		*header = &segment->prepared;
	(void) fs->pread(fs, segment->file, &first, sizeof(first), WAL_HEADER_BYTES);
	segment->salt = *header != NULL ? (*header)->salt : first.salt;
	segment->segment_bytes =
		*header != NULL ? (*header)->segment_bytes : (uint64_t) Max(fs->size(fs, segment->file), 0);
	if (*header == NULL &&
		first.position != name->sequence * segment->segment_bytes + WAL_HEADER_BYTES)
		segment->segment_bytes = 0;
	return status;
}

static void
take_opening(Reading *reading, uint64_t position)
{
	const WalSegmentHeader *opening = &reading->segment.opening;
	bool is_next = reading->end != 0 &&
				   wal_segment_of(reading->end, opening->segment_bytes) + 1 == opening->sequence;

	if (!is_next || (opening->flags & WAL_HEADER_CHAIN_BEGINS) != 0)
		break_chain(reading);
	else if (opening->previous_crc != reading->crc)
		lose_batches(reading, reading->end_file, "a flushed batch is corrupt", reading->end);
	if (!reading->knows_index)
		resume_after(reading, position < reading->begin.position
								  ? reading->begin.index
								  : Max(opening->first_index - 1, reading->begin.index));
	/* Until the next fault, no entry is unaccounted for. */
	reading->scan->end_is_intact = true;
	reading->scan->configuration = opening->configuration;
	reading->is_torn = false;
	reading->crc = opening->previous_crc;
	reading->end = position;
	memcpy(reading->end_file, reading->file, sizeof(reading->file));
	walscan_take_commit(reading, opening->hard_state.commit_index, opening->hard_state.commit_term);
}

static Status
read_segment(Reading *reading, size_t which)
{
	const WalName *name = &reading->names[which];
	WalSegmentFile *segment = &reading->segment;
	const WalSegmentHeader *header;
	Status status = open_segment(reading, name, &header);
	uint64_t start = name->sequence * segment->segment_bytes;
	const char *defect = NULL;
	uint64_t bytes;

	if (status == RUSD_DAMAGED)
		report_entries(reading, reading->file, "the header is corrupt, or the file is truncated", 1,
					   0);
	else if (status == RUSD_NOT_FOUND)
		defect = "the file cannot be read";
	else if (status != RUSD_OK)
		return status;
	if (header != NULL && (header->cluster_id != reading->scan->cluster_id ||
						   header->member_id != reading->scan->member_id))
		defect = "the segment belongs to another member";
	if (which > 0 && name[-1].sequence == name->sequence)
		defect = "another file has the same segment number";
	if (defect != NULL)
		report_entries(reading, reading->file, defect, 1, 0);
	if (defect != NULL || segment->segment_bytes == 0)
		return RUSD_OK;
	bytes = (uint64_t) Max(segment->fs->size(segment->fs, segment->file), 0);
	if (name->sequence >= reading->newest_opened && segment->is_opened &&
		bytes < segment->segment_bytes)
		reading->cut_at = start + bytes;
	if (segment->is_opened)
		take_opening(reading, start + WAL_HEADER_BYTES);
	else if (!was_flushed(reading, start))
		return RUSD_OK;
	else if (status == RUSD_OK)
		report_entries(reading, reading->file, "the opening header is corrupt", 1, 0);
	return read_batches(reading, start + WAL_HEADER_BYTES);
}

/* Finds the newest opened segment, and the member that the WAL belongs to. */
static void
identify_wal(Reading *reading)
{
	for (size_t i = reading->count; i-- > 0 && reading->newest_opened == 0;)
	{
		const WalSegmentHeader *header;

		(void) open_segment(reading, &reading->names[i], &header);
		if (header == NULL)
			continue;
		reading->scan->cluster_id = header->cluster_id;
		reading->scan->member_id = header->member_id;
		if (reading->segment.is_opened)
			reading->newest_opened = header->sequence;
	}
}

static void
check_wal_end(Reading *reading)
{
	WalScan *scan = reading->scan;
	const RootState *root = scan->control != NULL ? &scan->control->root : &(RootState){0};
	uint64_t needed = Max(root->applied_index, reading->commit_index);

	if (reading->end == 0)
		lose_batches(reading, WAL_FOLDER, "no segment is readable", 0);
	else if (reading->end < Max(scan->state.flushed, reading->begin.position))
		lose_batches(reading, reading->end_file, "the flushed end of the WAL is corrupt or missing",
					 reading->end);
	/* A crash tears writes, but does not shorten a segment. */
	else if (reading->cut_at != 0 &&
			 (reading->is_torn || reading->cut_at < reading->end + WAL_SECTOR))
		lose_batches(reading, reading->end_file, "the end of the WAL is cut off", reading->end);
	else if (reading->pending_count == 0 && scan->last_index < needed)
		lose_batches(reading, reading->end_file, "the WAL ends before a committed entry",
					 reading->end);
	else if (reading->is_torn && !scan->is_set_aside)
		report_finding(
			(Finding){.kind = FINDING_NOTE, .file = view_path(scan->view, reading->end_file)},
			"the WAL ends with a torn write at position %" PRIu64 ", which is normal after a crash",
			reading->end);
	report_pending(reading, UINT64_MAX);
	if (reading->applied_term != 0 && reading->applied_term != root->applied_term)
		report_entries(reading, WAL_FOLDER, "the entry has another term than in the checkpoint",
					   root->applied_index, root->applied_index);
}

Status
wal_scan(WalScan *scan)
{
	FileOps *fs = &scan->view->ops;
	Reading reading = {.scan = scan};
	Status status = wal_list_segments(fs, &reading.names, &reading.count);
	Progress progress;

	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return status;
	if (scan->control != NULL)
		reading.begin = scan->control->log_begin;
	scan->last_index = reading.begin.index;
	wal_segment_init(&reading.segment, fs);
	identify_wal(&reading);
	status = fs_status(wal_state_read(fs, scan->cluster_id, scan->member_id, &scan->state));
	progress = progress_begin("reading the WAL", reading.count * reading.segment.segment_bytes);
	for (size_t i = 0; i < reading.count && status == RUSD_OK; i++)
	{
		progress_show(&progress, progress.all / reading.count * i);
		status = read_segment(&reading, i);
	}
	progress_end(&progress);
	if (status == RUSD_OK)
		check_wal_end(&reading);
	wal_segment_destroy(&reading.segment);
	wal_assembly_reset(&reading.assembly);
	free(reading.pending);
	free(reading.runs);
	free(reading.names);
	return status;
}

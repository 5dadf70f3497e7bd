/*
 * walscan.c
 *	  Scans all retained segments, and turns the faults that wal/scanner.c finds into findings.
 *
 * The scanner is recovery's, so both agree on what is corrupt and what is a torn write [verify-2].
 *
 * src/backend/backup/verify/walscan.c
 */
#include "rusd.h"

#include "backup/verify/verify.h"

StaticAssert(offsetof(WalScan, scanner) == 0, "the callbacks cast one to the other");

static void
report_wal_fault(const WalScan *scan, const WalFault *fault, uint64_t first, uint64_t last)
{
	if (!scan->is_set_aside)
		report_finding((Finding){.kind = FINDING_CORRUPT,
								 .scope = first <= last ? SCOPE_ENTRIES : SCOPE_NONE,
								 .file = view_path(scan->view, fault->file),
								 .first = first,
								 .last = last},
					   "%s", fault->text);
}

static void
walscan_on_fault(WalScanner *scanner, const WalFault *fault)
{
	WalScan *scan = (WalScan *) scanner;

	if (fault->kind == WAL_FAULT_LOST || fault->kind == WAL_FAULT_INVALID)
		*(WalFault *) array_append(&scan->pending, &scan->pending_count, sizeof(*fault)) = *fault;
	else if (fault->kind == WAL_FAULT_OUTDATED || fault->kind == WAL_FAULT_TERM)
		report_wal_fault(scan, fault, fault->first_index, fault->last_index);
	else
		report_wal_fault(scan, fault, 1, 0);
}

/* `index` is the last one that the pending faults can have held. */
static void
walscan_on_resume(WalScanner *scanner, uint64_t index)
{
	WalScan *scan = (WalScan *) scanner;

	for (size_t i = 0; i < scan->pending_count; i++)
		report_wal_fault(scan, &scan->pending[i], scanner->last_index + 1, index);
	scan->pending_count = 0;
}

static Status
walscan_on_batch(WalScanner *scanner, const WalBatchHeader *batch)
{
	WalScan *scan = (WalScan *) scanner;

	(void) batch;
	if (scan->segments_shown != scanner->next)
		progress_show(&scan->progress, scanner->next * scanner->newest.segment_bytes);
	scan->segments_shown = scanner->next;
	return RUSD_OK;
}

static void
note_torn_write(const WalScan *scan, const WalScanner *scanner)
{
	const WalName *last = &scanner->names[wal_scanner_find(scanner, scanner->sequence)];
	char file[WAL_NAME_BYTES];

	wal_segment_name(file, last->sequence, last->first_index);
	report_finding((Finding){.kind = FINDING_NOTE, .file = view_path(scan->view, file)},
				   "the WAL ends with a torn write at position %" PRIu64
				   ", which is normal after a crash",
				   scanner->position);
}

Status
wal_scan(WalScan *scan)
{
	WalScanner *scanner = &scan->scanner;
	Status status;

	scanner->fs = &scan->view->ops;
	scanner->resumes = true;
	scanner->on_fault = walscan_on_fault;
	scanner->on_resume = walscan_on_resume;
	scanner->on_batch = walscan_on_batch;
	if (scan->control != NULL)
	{
		scanner->has_checkpoint = true;
		scanner->applied_index = scan->control->root.applied_index;
		scanner->applied_term = scan->control->root.applied_term;
		scanner->log_begin = scan->control->log_begin;
	}
	status = wal_scanner_open(scanner);
	scan->progress =
		progress_begin("reading the WAL", scanner->count * scanner->newest.segment_bytes);
	if (status == RUSD_OK || status == RUSD_NOT_FOUND)
		status = wal_scanner_run(scanner, UINT64_MAX);
	progress_end(&scan->progress);
	if (status == RUSD_OK)
		status = wal_scanner_finish(scanner);
	if (status == RUSD_OK && scanner->is_torn && scanner->knows_index && !scan->is_set_aside)
		note_torn_write(scan, scanner);
	if (status == RUSD_OK)
		walscan_on_resume(scanner, UINT64_MAX);
	wal_scanner_close(scanner);
	free(scan->pending);
	return status;
}

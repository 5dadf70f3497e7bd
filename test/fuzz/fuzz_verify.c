/*
 * fuzz_verify.c
 *	  Any data directory (member_files.c) for the scanners of rusdctl verify.
 *
 * A failure comes with an explanation, and no entry "follows" a gap in the Raft log.  If the
 * tree scan finds no fault, the server's cursors can read the same trees to their ends.
 *
 * test/fuzz/fuzz_verify.c
 */
#include "rusd.h"

#include "backup/verify/verify.h"
#include "member_files.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint64_t previous_index;

static Status
check_entry(WalScanner *scanner, const WalBatchHeader *batch, const WalRecordHeader *record)
{
	Check(record->index != 0 && batch->position >= scanner->log_begin.position);
	Check(!scanner->has_checkpoint || record->index - 1 <= scanner->last_index);
	Check(!scanner->follows || (previous_index != 0 && record->index - 1 <= previous_index));
	previous_index = record->index;
	return RUSD_OK;
}

static void
walk_tree(Checkpoint *checkpoint, TreeRoot root)
{
	TreeCursor cursor;
	Status status = tree_seek(&cursor, &checkpoint->access, root, &(TreeKey){0});

	while (status == RUSD_OK)
		status = tree_next(&cursor);
	Check(status == RUSD_END);
}

static Status
scan_checkpoint(Checkpoint *checkpoint)
{
	Status status = checkpoint_scan(checkpoint, NULL);

	if (status != RUSD_OK)
		return status;
	checkpoint_report(checkpoint);
	if (checkpoint->gap_count == 0)
	{
		walk_tree(checkpoint, checkpoint->control.root.system);
		walk_tree(checkpoint, checkpoint->control.root.revisions);
		walk_tree(checkpoint, checkpoint->control.root.keys);
	}
	return RUSD_OK;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static Directory directory;
	WalScan wal = {.scanner.on_entry = check_entry};
	bool has_gaps = false;
	uint32_t kinds;
	Status status;

	previous_index = 0;
	findings_begin();
	status = directory_open(&directory, member_files_write((Bytes){data, size}), "");
	if (status == RUSD_OK)
		status = directory_scan_wal(&directory, &wal);
	for (uint32_t i = 0; i < directory.checkpoint_count && status == RUSD_OK; i++)
	{
		status = scan_checkpoint(&directory.checkpoints[i]);
		has_gaps |= directory.checkpoints[i].gap_count > 0;
	}
	directory_close(&directory);
	kinds = findings_end();
	/* Corruption is a finding, and never an error of the scan. */
	Check((status != RUSD_OK) == ((kinds & 1u << FINDING_ERROR) != 0));
	Check(!has_gaps || (kinds & 1u << FINDING_CORRUPT) != 0);
	return 0;
}

/*
 * verify.c
 *	  Checks the WAL and the newest checkpoint of a stopped member.
 *
 * src/backend/backup/verify/verify.c
 */
#include "rusd.h"

#include <unistd.h>

#include "backup/restore/spill.h"
#include "backup/verify/verify.h"
#include "base/port/largestatic.h"

static Status
verify_directory(Directory *directory, WalScan *wal)
{
	View *view = &directory->view;
	Status status;

	/* An unmounted volume is not corruption. */
	if (view->wal_is_linked && access(view->wal_path, F_OK) != 0)
		return report_error(
			view->wal_path,
			"the WAL directory that it links to is missing: mount it, or use --wal-dir");
	status = directory_scan_wal(directory, wal);
	if (status == RUSD_OK && directory->checkpoint_count > 0)
		status = checkpoint_scan(&directory->checkpoints[0], NULL);
	if (status == RUSD_OK && directory->checkpoint_count > 0)
		checkpoint_report(&directory->checkpoints[0]);
	if (view->unreadable_blocks > 0)
		report_finding((Finding){.kind = FINDING_CORRUPT, .file = directory->path},
					   "%" PRIu64 " reads failed with an I/O error", view->unreadable_blocks);
	return status;
}

const Findings *
verify_member(const char *path, const char *wal_path)
{
	Directory *directory = LARGE_STATIC(Directory);
	WalScan wal = {0};
	Status status;

	spill_begin((Bytes){0});
	status = directory_open(directory, path, wal_path);
	if (status == RUSD_OK)
		status = verify_directory(directory, &wal);
	directory_close(directory);
	spill_end();
	return report_end(status, directory->checkpoints[0].control.root.revision,
					  wal.scanner.last_index);
}

/*
 * verify.c
 *	  rusd --verify, which rusdctl verify runs.
 *
 * src/backend/backup/verify/verify.c
 */
#include "rusd.h"

#include <unistd.h>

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

int
verify_main(int argc, char **argv)
{
	Directory *directory = LARGE_STATIC(Directory);
	WalScan wal = {0};
	Status status;

	if (argc != 4)
	{
		(void) fprintf(stderr, "rusd --verify is called by rusdctl verify\n");
		return 2;
	}
	if (!report_begin(1, argv))
		return 1;
	status = directory_open(directory, argv[2], argv[3]);
	if (status == RUSD_OK)
		status = verify_directory(directory, &wal);
	directory_close(directory);
	return report_end(status, directory->checkpoints[0].control.root.revision,
					  wal.scanner.last_index);
}

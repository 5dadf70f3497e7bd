/*
 * reflinks.c
 *	  Gives the WAL and the data files their own blocks again after they were copied on XFS.
 *
 * rusd survives a full disk by overwriting blocks that it has allocated in advance.  On XFS, cp
 * makes reflinks, and overwriting a shared block needs a new one.
 *
 * src/backend/checkpointer/reflinks.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "checkpointer/checkpointer.h"
#include "port/fs.h"
#include "utils/log.h"

#define SCAN_EVERY_NS UINT64_C(5000000000)
/* Limits the delay of a checkpoint. */
#define BYTES_PER_STEP (INT64_C(32) << 20)
/* Unsharing must not be what fills the disk. */
#define KEEP_FREE_BYTES (INT64_C(64) << 20)

typedef struct Scan
{
	int64_t budget; /* bytes that this step may still copy */
	int error;      /* an errno, if blocks stay shared */
} Scan;

static bool
unshare_file(void *arg, int directory, const char *name)
{
	Scan *scan = arg;
	struct stat status;
	int64_t result;
	int file;

	if (fstatat(directory, name, &status, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(status.st_mode))
		return true;
	/* The file may have been removed since, or belong to another user. */
	file = openat(directory, name, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
	if (file < 0)
		return true;
	result = fs_unshare(file, scan->budget, KEEP_FREE_BYTES);
	close(file);
	if (result < 0)
		scan->error = (int) -result;
	else
		scan->budget -= result;
	return scan->budget > 0;
}

static void
unshare_directory(FileOps *fs, const char *name, Scan *scan)
{
	int directory = fs->open(fs, name, O_RDONLY);

	if (directory < 0)
		return; /* the owners of its files report that */
	if (scan->budget > 0 && fs_is_xfs(directory))
		(void) fs_each(directory, ".", unshare_file, scan);
	fs->close(fs, directory);
}

void
reflinks_step(Reflinks *reflinks, FileOps *fs, uint64_t now_ns)
{
	Scan scan = {.budget = BYTES_PER_STEP};

	if (now_ns < reflinks->next_scan_ns)
		return;
	unshare_directory(fs, "wal", &scan);
	unshare_directory(fs, ".", &scan);
	/* Scan until nothing is found: a segment that is renamed while others are copied is missed. */
	if (scan.budget < BYTES_PER_STEP)
	{
		reflinks->has_copied = true;
		return;
	}
	if (scan.error != 0 && scan.error != reflinks->error)
		log_warn("data files share blocks with a copy, so the node stops if the disk fills: "
				 "delete the copy or free disk space",
				 LOG_ERRNO(scan.error));
	else if (scan.error == 0 && (reflinks->has_copied || reflinks->error != 0))
		log_info("data files no longer share blocks with a copy");
	*reflinks = (Reflinks){.next_scan_ns = now_ns + SCAN_EVERY_NS, .error = scan.error};
}

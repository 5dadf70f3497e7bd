/*
 * xfs.c
 *	  Keeps a node on XFS prepared for a full disk.
 *
 * rusd survives a full disk by overwriting blocks that it has allocated in advance.  On XFS, cp
 * makes reflinks, and overwriting a shared block needs a new one, so reflinks are unshared.  Recycling
 * a WAL segment needs a free directory entry, so one is reserved.
 *
 * src/backend/storage/checkpointer/xfs.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/port/fs.h"
#include "base/utils/log.h"
#include "storage/checkpointer/checkpointer.h"
#include "storage/wal/segment.h"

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
prepare_directory(FileOps *fs, const char *name, bool reserves_entry, Scan *scan)
{
	int directory = fs->open(fs, name, O_RDONLY);

	if (directory < 0)
		return; /* the owners of its files report that */
	if (scan->budget > 0 && fs_is_xfs(directory))
	{
		/* Fails if the file exists or the disk is full already.  The next scan tries again. */
		int entry = reserves_entry ? fs_create(directory, FS_RESERVED_ENTRY, O_RDWR | O_EXCL) : -1;

		if (entry >= 0)
			close(entry);
		(void) fs_each(directory, ".", unshare_file, scan);
	}
	fs->close(fs, directory);
}

void
xfs_step(XfsState *state, FileOps *fs, uint64_t now_ns)
{
	Scan scan = {.budget = BYTES_PER_STEP};

	if (now_ns < state->next_scan_ns)
		return;
	prepare_directory(fs, WAL_FOLDER, true, &scan);
	prepare_directory(fs, ".", false, &scan);
	/* Scan until nothing is found: a segment that is renamed while others are copied is missed. */
	if (scan.budget < BYTES_PER_STEP)
	{
		state->has_copied = true;
		return;
	}
	if (scan.error != 0 && scan.error != state->error)
		log_warn("data files share blocks with a copy, so the node stops if the disk fills: free "
				 "disk space, or move the copy to another file system",
				 LOG_ERRNO(scan.error));
	else if (scan.error == 0 && (state->has_copied || state->error != 0))
		log_info("data files no longer share blocks with a copy");
	*state = (XfsState){.next_scan_ns = now_ns + SCAN_EVERY_NS, .error = scan.error};
}

/*
 * staging.c
 *	  Moves in a member that a restore or takeover has built in a subdirectory of "member".
 *
 * "member" itself cannot be replaced by a rename, because it may be a mount point.
 *
 * src/backend/bootstrap/datadir/staging.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <ftw.h>
#include <unistd.h>

#include "base/ipc/inject.h"
#include "base/port/fs.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/segment.h"

#define OPEN_FILES_MAX 16

static int
remove_one(const char *path, const struct stat *st, int kind, struct FTW *position)
{
	(void) st;
	(void) kind;
	/* The directory itself stays, because it may be locked. */
	return position->level == 0 ? 0 : remove(path);
}

bool
directory_clear(const char *path)
{
	return nftw(path, remove_one, OPEN_FILES_MAX, FTW_DEPTH | FTW_PHYS) == 0;
}

static bool
move_other(void *member, int staging, const char *name)
{
	if (strcmp(name, WAL_FOLDER) == 0 || strcmp(name, VERSION_FILE_NAME) == 0)
		return true;
	INJECT("staging-move");
	return renameat(staging, name, *(const int *) member, name) == 0;
}

/* The WAL directory may exist already: as a mount point, as a symbolic link, or with other files. */
static bool
move_wal(int staging, int member)
{
	INJECT("staging-move");
	if (renameat(staging, WAL_FOLDER, member, WAL_FOLDER) == 0 || errno == ENOENT)
		return true;
	if (errno != EBUSY && errno != ENOTEMPTY && errno != EEXIST && errno != ENOTDIR)
		return false;
	errno = -waldir_copy(staging, member);
	return errno == 0;
}

/* RUSD_VERSION moves last, when all the rest is durable.  No start accepts the data without it. */
static bool
move_all(int staging, int member)
{
	if (fs_sync_directory(staging) != 0 || !fs_each(staging, ".", move_other, &member) ||
		!move_wal(staging, member) || fs_sync_directory(member) != 0)
		return false;
	INJECT("staging-move");
	return renameat(staging, VERSION_FILE_NAME, member, VERSION_FILE_NAME) == 0 &&
		   fs_sync_directory(member) == 0;
}

bool
staging_move_in(const char *member, const char *staging)
{
	int to = open(member, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int from = to < 0 ? -1 : openat(to, staging, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	bool good = from >= 0 && move_all(from, to) &&
				(fs_create_directory(to, SNAP_FOLDER) == 0 || errno == EEXIST);

	if (!good)
		log_error("could not move the restored data into the data directory",
				  LOG_TEXT("path", member), LOG_ERRNO(errno));
	if (from >= 0)
		close(from);
	if (to >= 0)
		close(to);
	return good;
}

bool
staging_remove(const char *member, const char *staging)
{
	char path[PATH_MAX];

	(void) snprintf(path, sizeof(path), "%s/%s", member, staging);
	if ((access(path, F_OK) != 0 && errno == ENOENT) || (directory_clear(path) && rmdir(path) == 0))
		return true;
	log_warn("could not remove a temporary directory", LOG_TEXT("path", path), LOG_ERRNO(errno));
	return false;
}

/*
 * version.c
 *	  The file RUSD_VERSION.  It names a level: the directory may hold data of that level and of lower ones.
 *
 * For postmaster and applier.  An older program reads this file before anything else, and does not
 * touch a directory that it would misread.  So the file must be durable before a checkpoint can
 * hold anything of a new level.
 *
 * src/backend/storage/pagecache/version.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/port/smallfile.h"
#include "storage/pagecache/checkpoint.h"

#define BESIDE VERSION_FILE_NAME ".new"

Status
version_file_read(FileOps *fs, uint32_t *version)
{
	char text[16] = "";
	ssize_t got = fs_read_small(fs, VERSION_FILE_NAME, text, sizeof(text) - 1);
	unsigned long number;
	char *end;

	*version = 0;
	if (got < 0)
		return got == -ENOENT ? RUSD_NOT_FOUND : fs_status(got);
	number = strtoul(text, &end, 10);
	if (end == text || strcmp(end, "\n") != 0 || number == 0 || number > UINT32_MAX)
		return RUSD_INVALID;
	*version = (uint32_t) number;
	return RUSD_OK;
}

static int64_t
write_version(FileOps *fs, const char *name, int flags, uint32_t version)
{
	char text[16];
	int length = snprintf(text, sizeof(text), "%" PRIu32 "\n", version);

	return fs_write_small(fs, name, flags, text, (size_t) length);
}

Status
version_file_write(FileOps *fs, uint32_t version)
{
	int64_t result = write_version(fs, BESIDE, O_RDWR | O_CREAT | O_TRUNC, version);

	/* On a full disk the old file still has its block, and the disk writes these few bytes at once. */
	if (fs_status(Min(result, 0)) == RUSD_NO_ROOM)
		return write_version(fs, VERSION_FILE_NAME, O_RDWR, version) < 0 ? RUSD_NO_ROOM : RUSD_OK;
	if (result >= 0)
		result = fs->rename(fs, BESIDE, VERSION_FILE_NAME);
	if (result >= 0)
		result = fs->sync_dir(fs, ".");
	return fs_status(Min(result, 0));
}

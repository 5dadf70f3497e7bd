/*
 * original.c
 *	  Finds out whether the data directory is a copy, which may be older than the directory that this member
 *	  has used last.
 *
 * While the members are together, the witness learns nothing of their writes.  So it would vote for an old
 * copy, and the writes since then would be lost.  But a copy of a file is another file to the kernel, and
 * the control file is only ever overwritten in place.  So ORIGINAL_FILE names the control file as the kernel
 * knows it.  In a copy the name is wrong.  A snapshot of a whole disk is not noticed.
 *
 * Only the link to the witness uses this.
 *
 * src/backend/replication/peer/original.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/port/fs.h"
#include "peer_int.h"
#include "storage/pagecache/checkpoint.h"

static bool
name_control_file(char name[FS_IDENTITY_BYTES])
{
	int file = my_fs->open(my_fs, CONTROL_FILE, O_RDONLY);
	bool has_name = file >= 0 && fs_identity(file, name);

	if (file >= 0)
		my_fs->close(my_fs, file);
	return has_name;
}

/* After a crash, or on a full disk, the file may be empty.  Returns false on an I/O error. */
static bool
read_noted(char noted[FS_IDENTITY_BYTES])
{
	int file = my_fs->open(my_fs, ORIGINAL_FILE, O_RDONLY);
	ssize_t length;

	memset(noted, 0, FS_IDENTITY_BYTES);
	if (file < 0)
		return file == -ENOENT;
	length = my_fs->pread(my_fs, file, noted, FS_IDENTITY_BYTES - 1, 0);
	my_fs->close(my_fs, file);
	return length >= 0;
}

/* A directory that cannot be verified counts as a copy. */
bool
original_is_another(void)
{
	char name[FS_IDENTITY_BYTES], noted[FS_IDENTITY_BYTES];

	return !read_noted(noted) ||
		   (*noted != '\0' && (!name_control_file(name) || strcmp(name, noted) != 0));
}

static bool
write_noted(const char *name)
{
	int file = my_fs->open(my_fs, ORIGINAL_FILE, O_RDWR | O_CREAT | O_TRUNC);
	ssize_t length;

	if (file < 0)
		return false;
	/* It is not synced, because the witness may be needed now.  The next start makes up for a loss. */
	length = my_fs->pwrite(my_fs, file, name, strlen(name), 0);
	my_fs->close(my_fs, file);
	return length >= 0;
}

bool
original_is_this(void)
{
	char name[FS_IDENTITY_BYTES], noted[FS_IDENTITY_BYTES];

	return name_control_file(name) &&
		   ((read_noted(noted) && strcmp(name, noted) == 0) || write_noted(name));
}

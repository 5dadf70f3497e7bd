/*
 * original.c
 *	  Detects that the data directory is a copy, which may be older than the one that this member
 *	  last used.
 *
 * While the members are connected, the witness learns nothing of their writes.  It would therefore
 * vote for a stale copy, and later writes would be lost.  But the kernel gives a copied file a new
 * identity, and the control file is only ever overwritten in place.  So ORIGINAL_FILE records the
 * control file's identity, which does not match in a copy.  A snapshot of the whole disk is not
 * detected.
 *
 * Only the witness link uses this.
 *
 * src/backend/replication/peer/original.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/port/fs.h"
#include "base/port/smallfile.h"
#include "peer_int.h"
#include "storage/pagecache/checkpoint.h"

static bool
read_control_identity(char identity[FS_IDENTITY_BYTES])
{
	int file = my_fs->open(my_fs, CONTROL_FILE, O_RDONLY);
	bool has_identity = file >= 0 && fs_identity(file, identity);

	if (file >= 0)
		my_fs->close(my_fs, file);
	return has_identity;
}

/* After a crash, or on a full disk, the file may be empty.  Returns false on an I/O error. */
static bool
read_recorded_identity(char recorded[FS_IDENTITY_BYTES])
{
	ssize_t length;

	memset(recorded, 0, FS_IDENTITY_BYTES);
	length = fs_read_small(my_fs, ORIGINAL_FILE, recorded, FS_IDENTITY_BYTES - 1);
	return length >= 0 || length == -ENOENT;
}

/* A directory that cannot be verified counts as a copy. */
bool
data_directory_is_copy(void)
{
	char identity[FS_IDENTITY_BYTES], recorded[FS_IDENTITY_BYTES];

	return !read_recorded_identity(recorded) ||
		   (*recorded != '\0' &&
			(!read_control_identity(identity) || strcmp(identity, recorded) != 0));
}

static bool
write_recorded_identity(const char *identity)
{
	int file = my_fs->open(my_fs, ORIGINAL_FILE, O_RDWR | O_CREAT | O_TRUNC);
	ssize_t length;

	if (file < 0)
		return false;
	/*
	 * No sync, because the witness may be needed now.  If the write is lost, the next start repeats
	 * it.
	 */
	length = my_fs->pwrite(my_fs, file, identity, strlen(identity), 0);
	my_fs->close(my_fs, file);
	return length >= 0;
}

bool
record_directory_identity(void)
{
	char identity[FS_IDENTITY_BYTES], recorded[FS_IDENTITY_BYTES];

	return read_control_identity(identity) &&
		   ((read_recorded_identity(recorded) && strcmp(identity, recorded) == 0) ||
			write_recorded_identity(identity));
}

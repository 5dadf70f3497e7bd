/*
 * scratch.c
 *	  Temporary files for offline commands.
 *
 * src/backend/base/port/scratch.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/port/fs.h"
#include "base/port/scratch.h"

const char *
scratch_directory(void)
{
	const char *directory = getenv("TMPDIR");

	return directory != NULL && *directory != '\0' ? directory : "/var/tmp";
}

/* Not all file systems support O_TMPFILE. */
int
scratch_file(const char *directory)
{
	char path[PATH_MAX];
	int file;

	(void) snprintf(path, sizeof(path), "%s/rusd-scratch.XXXXXX", directory);
	file = mkstemp(path);
	if (file >= 0 && unlink(path) != 0)
	{
		close(file);
		return -1;
	}
	return file;
}

uint64_t
scratch_free_bytes(const char *directory)
{
	int file = directory != NULL ? open(directory, O_PATH | O_CLOEXEC) : -1;
	int64_t bytes = file >= 0 ? fs_free_bytes(file) : -1;

	if (file >= 0)
		close(file);
	return bytes >= 0 ? (uint64_t) bytes : UINT64_MAX;
}

/*
 * scratch.c
 *	  Temporary files for offline commands.
 *
 * src/backend/base/port/scratch.c
 */
#include "rusd.h"

#include <unistd.h>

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

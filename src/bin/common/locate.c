/*
 * locate.c
 *	  Finds the data in a data directory.
 *
 * src/bin/common/locate.c
 */
#include "rusd_fe.h"

#include <unistd.h>

#include "locate.h"
#include "storage/pagecache/checkpoint.h"

const char *
folder_with_data(const char *directory)
{
	static char path[PATH_MAX];
	int length = snprintf(path, sizeof(path), "%s/" MEMBER_FOLDER "/" VERSION_FILE_NAME, directory);

	if (length >= (int) sizeof(path) || access(path, F_OK) != 0)
		return directory;
	*strrchr(path, '/') = '\0';
	return path;
}

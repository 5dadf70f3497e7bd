/*
 * filelock.c
 *	  Uses flock() to check that a member is stopped, and to keep it from starting.
 *
 * src/backend/base/port/filelock.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/port/filelock.h"

#define RETRY_MS 10

FileLock
file_lock_open(int file, bool is_exclusive, int wait_ms)
{
	for (int waited = 0; flock(file, (is_exclusive ? LOCK_EX : LOCK_SH) | LOCK_NB) != 0;
		 waited += RETRY_MS)
	{
		if (errno != EWOULDBLOCK || waited >= wait_ms)
			return errno == EWOULDBLOCK ? FILE_LOCK_BUSY : FILE_LOCK_UNKNOWN;
		(void) poll(NULL, 0, RETRY_MS);
	}
	return FILE_LOCK_FREE;
}

FileLock
file_lock(const char *path, bool is_exclusive, int wait_ms, int *file)
{
	/* Without O_NONBLOCK, open() would wait for a writer if the file is a pipe. */
	const int flags = O_CLOEXEC | O_NONBLOCK;
	FileLock result;

	/* NFS emulates flock() by a record lock, so an exclusive one needs a writable descriptor. */
	*file = is_exclusive ? open(path, O_RDWR | flags) : -1;
	if (*file < 0)
		*file = open(path, O_RDONLY | flags);
	if (*file < 0)
		return errno == ENOENT || errno == ENOTDIR ? FILE_LOCK_FREE : FILE_LOCK_UNKNOWN;
	result = file_lock_open(*file, is_exclusive, wait_ms);
	if (result != FILE_LOCK_FREE)
	{
		int error = errno;

		close(*file);
		*file = -1;
		errno = error;
	}
	return result;
}

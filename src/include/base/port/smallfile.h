/*
 * smallfile.h
 *	  Probes, reads or writes a small file in one call.
 *
 * src/include/base/port/smallfile.h
 */
#ifndef PORT_SMALLFILE_H
#define PORT_SMALLFILE_H

#include <fcntl.h>

#include "base/port/fs.h"

/* Opens and closes the file.  Returns 0 or -errno; only -ENOENT means that it is absent. */
static inline int
fs_probe(FileOps *fs, const char *name)
{
	int file = fs->open(fs, name, O_RDONLY);

	if (file >= 0)
		fs->close(fs, file);
	return Min(file, 0);
}

/* Returns the number of bytes, which is less than `size` only at the end of the file, or -errno. */
static inline ssize_t
fs_read_small(FileOps *fs, const char *name, void *buffer, size_t size)
{
	int file = fs->open(fs, name, O_RDONLY);
	ssize_t got = file < 0 ? file : fs->pread(fs, file, buffer, size, 0);

	if (file >= 0)
		fs->close(fs, file);
	return got;
}

/* Syncs the file, but not its directory.  `flags` add to O_RDWR.  Returns 0 or -errno. */
static inline int
fs_write_small(FileOps *fs, const char *name, int flags, const void *bytes, size_t length)
{
	int file = fs->open(fs, name, O_RDWR | flags);
	ssize_t result = file < 0 ? file : fs->pwrite(fs, file, bytes, length, 0);

	if (result >= 0)
		result = fs->sync(fs, file);
	if (file >= 0)
		fs->close(fs, file);
	return (int) result;
}

#endif /* PORT_SMALLFILE_H */

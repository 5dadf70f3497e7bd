/*
 * fsprobe.h
 *	  Finds out whether a file exists, through a FileOps table.
 *
 * src/include/base/port/fsprobe.h
 */
#ifndef PORT_FSPROBE_H
#define PORT_FSPROBE_H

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

#endif /* PORT_FSPROBE_H */

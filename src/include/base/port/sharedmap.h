/*
 * sharedmap.h
 *	  Maps shared memory without huge pages.
 *
 * src/include/base/port/sharedmap.h
 */
#ifndef PORT_SHAREDMAP_H
#define PORT_SHAREDMAP_H

#include <sys/mman.h>

/*
 * Like mmap() with MAP_SHARED.  A host may give huge pages to all shared memory.  One access, even a
 * read, would then allocate 2 MiB, and a part of that cannot be released safely (doc/internals/design.md).
 */
static inline void *
shared_map(void *at, size_t bytes, int protection, int flags, int file, off_t offset)
{
	void *mapping = mmap(at, bytes, protection, MAP_SHARED | flags, file, offset);

	/* A kernel without huge pages refuses the call. */
	if (mapping != MAP_FAILED)
		(void) madvise(mapping, bytes, MADV_NOHUGEPAGE);
	return mapping;
}

/* Returns zeroed memory that later children share, or MAP_FAILED. */
static inline void *
shared_map_anonymous(size_t bytes)
{
	return shared_map(NULL, bytes, PROT_READ | PROT_WRITE, MAP_ANONYMOUS, -1, 0);
}

#endif /* PORT_SHAREDMAP_H */

/*
 * discard.h
 *	  Returns the pages of an unused buffer to the kernel.
 *
 * src/include/base/port/discard.h
 */
#ifndef PORT_DISCARD_H
#define PORT_DISCARD_H

#include <sys/mman.h>
#include <unistd.h>

/* Gives the whole pages in this memory back to the kernel.  They are zero when they are next used. */
static inline void
discard_pages(const void *memory, size_t length)
{
	uintptr_t page = (uintptr_t) sysconf(_SC_PAGESIZE);
	uintptr_t begin = AlignUp((uintptr_t) memory, page);
	uintptr_t end = ((uintptr_t) memory + length) & ~(page - 1);

	/* Pages that the stack has not reached are no error. */
	if (begin < end)
		(void) madvise((void *) begin, end - begin, MADV_DONTNEED);
}

#endif /* PORT_DISCARD_H */

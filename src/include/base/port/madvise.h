/*
 * madvise.h
 *	  Requests about memory that older C libraries have no names for.  Older kernels refuse them with EINVAL.
 *
 * src/include/base/port/madvise.h
 */
#ifndef PORT_MADVISE_H
#define PORT_MADVISE_H

#include <sys/mman.h>

#ifndef MADV_POPULATE_WRITE
#define MADV_POPULATE_WRITE 23 /* since Linux 5.14 */
#endif

#endif /* PORT_MADVISE_H */

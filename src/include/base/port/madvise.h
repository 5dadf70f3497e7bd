/*
 * madvise.h
 *	  madvise() constants that older C libraries lack.  Older kernels reject them with EINVAL.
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

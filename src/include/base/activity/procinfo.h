/*
 * procinfo.h
 *	  Memory, processor time and open files of the node's processes, as the kernel reports them.
 *
 * src/include/base/activity/procinfo.h
 */
#ifndef ACTIVITY_PROCINFO_H
#define ACTIVITY_PROCINFO_H

#include "base/ipc/shmem.h"

typedef struct ProcInfo
{
	double cpu_seconds;     /* sum over all processes; may include their ended children */
	uint64_t private_bytes; /* sum of the anonymous memory of all processes */
	uint64_t shared_bytes;  /* resident shared memory of the process that has touched most of it */
	uint64_t virtual_bytes; /* address space of the largest process */
	uint32_t open_fds;      /* open files of the process that has the most */
} ProcInfo;

/*
 * Adds the memory, processor time and open files of a process to *info, unless the process has
 * ended.  If `with_children` is true, also adds the processor time of its ended children.
 */
extern void procinfo_add(ProcInfo *info, pid_t pid, bool with_children);
/* Samples all processes for /metrics.  For the collector, and for the postmaster before it forks. */
extern void procinfo_publish(Shm *shm, pid_t postmaster);
/*
 * For the postmaster, whose accept queue needs the most descriptors.  Before Linux 6.2, only root
 * and the process itself can count those of a process that is not dumpable.
 */
extern void procinfo_publish_descriptors(Shm *shm);

#endif /* ACTIVITY_PROCINFO_H */

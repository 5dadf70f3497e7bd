/*
 * proc.h
 *	  What the kernel tells of processes: in /proc, and of control groups.
 *
 * src/include/base/port/proc.h
 */
#ifndef PORT_PROC_H
#define PORT_PROC_H

#include <sys/types.h>

/*
 * Reads the file `name` of a process as a text.  The text ends at size - 1 bytes.  Returns false if
 * the process is gone or the kernel does not answer.
 */
extern bool proc_read(pid_t pid, const char *name, char *text, size_t size);
/*
 * Returns the value of a line like "VmRSS:  123 kB" in bytes, or 0 if there is no such line.  `name`
 * must begin with the end of the line before, as in "\nVmRSS:".
 */
extern uint64_t proc_kilobytes(const char *text, const char *name);

typedef enum CgroupLimit
{
	CGROUP_MEMORY, /* bytes */
	CGROUP_PIDS,
	CGROUP_MILLICORES /* CPU time, in 1/1000 of a core */
} CgroupLimit;

/*
 * Returns the lowest limit among this process's control group and all groups around it, or
 * UINT64_MAX if there is none.  `root` is the folder in which /proc and /sys are.  It is "" except
 * in tests.
 */
extern uint64_t cgroup_limit(const char *root, CgroupLimit limit);

/* Returns the CPU time that this process may use, in 1/1000 of a core. */
extern uint32_t proc_millicores(void);
/* The same, rounded up to whole cores. */
extern uint32_t proc_cores(void);
/* For the postmaster.  From now on these two also heed the cgroup limit, in children too. */
extern void proc_read_core_limit(void);

/*
 * For the postmaster, before its first fork().  Returns the bytes that each child no longer commits,
 * which matters with vm.overcommit_memory=2.
 */
extern size_t constants_share(void);

#endif

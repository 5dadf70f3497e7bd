/*
 * proc.h
 *	  Process information from /proc, and cgroup limits.
 *
 * src/include/base/port/proc.h
 */
#ifndef PORT_PROC_H
#define PORT_PROC_H

#include <sys/types.h>

/*
 * Reads /proc/PID/`name` as a string, truncated to size - 1 bytes.  Returns false if the process is
 * gone or the read fails.
 */
extern bool proc_read(pid_t pid, const char *name, char *text, size_t size);
/*
 * Returns the value of a line like "VmRSS:  123 kB" in bytes, or 0 if there is no such line.
 * `name` must include the preceding newline, as in "\nVmRSS:".
 */
extern uint64_t proc_kilobytes(const char *text, const char *name);

typedef enum CgroupLimit
{
	CGROUP_MEMORY, /* bytes */
	CGROUP_PIDS,
	CGROUP_MILLICORES /* CPU time, in 1/1000 of a core */
} CgroupLimit;

/*
 * Returns the lowest limit of this process's cgroup and its ancestors, or UINT64_MAX if there is
 * none.  `root` is the directory that contains /proc and /sys.  It is "" except in tests.
 */
extern uint64_t cgroup_limit(const char *root, CgroupLimit limit);
/* Returns the lowest of physical memory, MemTotal and the cgroup's limit, in bytes. */
extern uint64_t proc_memory_limit(const char *root);
/* Returns the OOM kills in this process's own cgroup, or UINT64_MAX if it has no such counter. */
extern uint64_t cgroup_oom_kills(const char *root);

/* Returns the CPU time that this process may use, in 1/1000 of a core. */
extern uint32_t proc_millicores(void);
/* The same, rounded up to whole cores. */
extern uint32_t proc_cores(void);
/* For the postmaster.  Afterwards both functions also apply the cgroup limit, in children too. */
extern void proc_read_core_limit(void);

/*
 * For the postmaster, before its first fork().  Returns the bytes that each child no longer commits,
 * which matters with vm.overcommit_memory=2.
 */
extern size_t constants_share(void);

#endif

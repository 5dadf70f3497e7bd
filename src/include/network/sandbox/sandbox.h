/*
 * sandbox.h
 *	  A system call allowlist (seccomp) and file access rules (Landlock) for the calling process.
 *
 * src/include/network/sandbox/sandbox.h
 */
#ifndef SANDBOX_SANDBOX_H
#define SANDBOX_SANDBOX_H

#include <linux/filter.h>
#include <linux/landlock.h>

/* Groups of system calls, in addition to those for memory, threads and open sockets. */
#define SANDBOX_READ 0x01  /* open files read-only; enter a stricter sandbox */
#define SANDBOX_WRITE 0x02 /* create, modify and remove files */
#define SANDBOX_ACCEPT 0x04
#define SANDBOX_INET 0x08 /* create and connect IP sockets */
#define SANDBOX_UNIX 0x10 /* also Unix sockets */

#define FILES_TRUNCATE (UINT64_C(1) << 14) /* missing from headers before Linux 6.2 */
#define FILES_READ (LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_READ_DIR)
#define FILES_MODIFY (LANDLOCK_ACCESS_FS_WRITE_FILE | FILES_TRUNCATE)
#define FILES_LINK (LANDLOCK_ACCESS_FS_MAKE_REG | LANDLOCK_ACCESS_FS_REMOVE_FILE)
#define FILES_WRITE (FILES_MODIFY | FILES_LINK | LANDLOCK_ACCESS_FS_MAKE_DIR)
#define FILES_VOTE (LANDLOCK_ACCESS_FS_MAKE_DIR | LANDLOCK_ACCESS_FS_MAKE_SYM)

typedef struct Sandbox
{
	unsigned calls; /* SANDBOX_... */
	struct
	{
		const char *path; /* a file or directory tree; ignored if it does not exist */
		uint64_t access;  /* FILES_... */
	} grants[5];
	struct sock_fprog filter; /* set by sandbox_compile() */
} Sandbox;

typedef struct SandboxSupport
{
	bool seccomp;
	bool landlock;
	bool mseal;
} SandboxSupport;

/* The mechanisms in use.  The functions below skip the others, and return false with errno. */
extern SandboxSupport sandbox_support;

/* Sets sandbox_support.  A signal handler calls report() when a system call is denied. */
extern bool sandbox_init(void (*report)(int call));
extern bool sandbox_compile(Sandbox *sandbox);
/*
 * Irreversible.  The process must have one thread.  Relative paths start at `directory`, or are not
 * granted if it is -1.
 */
extern bool sandbox_enter(const Sandbox *sandbox, int directory);
/* Prevents any later change to the mappings in this range. */
extern bool sandbox_seal(const void *begin, const void *end);

#endif /* SANDBOX_SANDBOX_H */

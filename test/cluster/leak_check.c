/*
 * leak_check.c
 *	  Linked into the server with ASAN=1: blocks signals during LeakSanitizer's check at exit.
 *
 * The check probes ptrace() in a child, and does not repeat an interrupted waitpid().  The
 * postmaster's repeated SIGTERM would make it log that ptrace() is blocked.
 *
 * test/cluster/leak_check.c
 */
#include "rusd.h"

#include <signal.h>

extern int __lsan_is_turned_off(void);

/* LeakSanitizer calls this before its check, which stays on. */
int
__lsan_is_turned_off(void)
{
	sigset_t all;

	sigfillset(&all);
	sigprocmask(SIG_BLOCK, &all, NULL);
	return 0;
}

/*
 * fork.c
 *	  The only call of fork().
 *
 * src/backend/base/port/fork.c
 */
#include "rusd.h"

#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/port/fork.h"

pid_t
fork_process(ChildLife life)
{
	pid_t parent = getpid(), pid;

	(void) fflush(stdout);
	pid = fork();
	if (pid == 0 && life == DIES_WITH_PARENT)
		die_with_parent(parent);
	return pid;
}

/* The check comes last, because the parent may die before the signal is set. */
void
die_with_parent(pid_t parent)
{
	if (prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) != 0 || getppid() != parent)
		_exit(2);
}

void
signals_reset(const int *ignored)
{
	sigset_t set;

	sigemptyset(&set);
	for (; *ignored != 0; ignored++)
		sigaddset(&set, *ignored);
	for (int number = 1; number < NSIG; number++)
		(void) signal(number, sigismember(&set, number) == 1 ? SIG_IGN : SIG_DFL);
	sigemptyset(&set);
	(void) sigprocmask(SIG_SETMASK, &set, NULL);
}

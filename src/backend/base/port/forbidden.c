/*
 * forbidden.c
 *	  Running under the system call filter of a container or service manager.
 *
 * src/backend/base/port/forbidden.c
 */
#include "rusd.h"

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/port/forbidden.h"
#include "base/port/fork.h"

/* ==== filters that return an error ==== */

/*
 * A container's seccomp filter is an allowlist.  Some filters, such as Docker's before 20.10.10,
 * predate the calls that glibc prefers and fail them with EPERM.  glibc falls back to the older
 * call only after ENOSYS, so after EPERM no thread or program can be started.
 *
 * We therefore add a filter that returns ENOSYS.  If several filters return an error, the kernel
 * uses that of the most recent one.
 */

/* With these arguments, each call fails before it does anything. */
static bool
is_forbidden(long call)
{
	return syscall(call, -1L, -1L, -1L, -1L) == -1 && errno == EPERM;
}

void
forbidden_calls_hide(void)
{
	/* Both calls have the same number on all architectures, and for 32-bit programs. */
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_clone3, 1, 0),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_faccessat2, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
	};
	const struct sock_fprog program = {.len = lengthof(code), .filter = code};

	if (!is_forbidden(SYS_clone3) && !is_forbidden(SYS_faccessat2))
		return;
	/* Only a process that can gain no privileges may add a filter. */
	(void) prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
	(void) prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program);
}

/* ==== filters that kill ==== */

/*
 * No later filter can override a kill, and a process cannot read its filters.  So a child tries each
 * call.  These are the calls of the server that lie in a systemd group which etcd can do without,
 * except those of the sandbox, which has its own probe.
 */
static struct
{
	long number;
	bool is_fatal;
} probed[] = {
	{.number = SYS_capset},       /* @privileged */
	{.number = SYS_fchown},       /* @chown, @privileged */
	{.number = SYS_setpriority},  /* @resources */
	{.number = SYS_setitimer},    /* @timer */
	{.number = SYS_memfd_create}, /* @ipc */
	{.number = SYS_pipe2},        /* @ipc */
};

static bool
kills_child(long call)
{
	int status;
	pid_t child = fork_process(OUTLIVES_PARENT);

	if (child == 0)
	{
		(void) prctl(PR_SET_DUMPABLE, 0, 0, 0, 0); /* SIGSYS would dump core */
		(void) is_forbidden(call);
		_exit(0);
	}
	return child > 0 && waitpid(child, &status, 0) == child && WIFSIGNALED(status) &&
		   WTERMSIG(status) == SIGSYS;
}

void
forbidden_calls_probe(void)
{
	if (prctl(PR_GET_SECCOMP, 0, 0, 0, 0) != SECCOMP_MODE_FILTER)
		return;
	(void) signal(SIGCHLD, SIG_DFL); /* if it were ignored, there would be no exit status */
	for (size_t i = 0; i < lengthof(probed); i++)
		probed[i].is_fatal = kills_child(probed[i].number);
}

bool
call_is_survivable(long call)
{
	size_t i = 0;

	while (i < lengthof(probed) && probed[i].number != call)
		i++;
	Check(i < lengthof(probed));
	if (probed[i].is_fatal)
		errno = EPERM;
	return !probed[i].is_fatal;
}

/*
 * forbidden.c
 *	  Makes system calls that a container forbids look missing (port/forbidden.h).
 *
 * The filter of a container allows a list of system calls.  Some filters are older than the calls
 * that glibc prefers, and answer those with EPERM; that of Docker before 20.10.10 does so.  Only
 * after ENOSYS does glibc use the older call.  After EPERM no thread and no program can be started.
 *
 * So the process gets one more filter, which answers ENOSYS.  If several filters answer with an
 * error, the kernel takes the answer of the one that was added last.
 *
 * src/backend/base/port/forbidden.c
 */
#ifdef FRONTEND
#include "rusd_fe.h"
#else
#include "rusd.h"
#endif

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/port/forbidden.h"

/* With these arguments, each call fails before it does anything. */
static bool
is_forbidden(long call)
{
	return syscall(call, -1L, -1L, -1L, -1L) == -1 && errno == EPERM;
}

void
forbidden_calls_hide(void)
{
	/* Both calls have the same number on all processors, and for 32-bit programs. */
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

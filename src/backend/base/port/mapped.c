/*
 * mapped.c
 *	  Reads from a file mapping that return an error instead of raising SIGBUS.
 *
 * src/backend/base/port/mapped.c
 */
#include "rusd.h"

#include <setjmp.h>
#include <signal.h>

#include "base/port/mapped.h"

static thread_local sigjmp_buf *volatile copy_in_progress;

bool
mapped_copy(void *to, const void *from, size_t length)
{
	sigjmp_buf failed;

	/* Saving the signal mask would cost a system call per copy. */
	if (sigsetjmp(failed, 0) != 0)
		return false;
	copy_in_progress = &failed;
	atomic_signal_fence(memory_order_seq_cst);
	memcpy(to, from, length);
	atomic_signal_fence(memory_order_seq_cst);
	copy_in_progress = NULL;
	return true;
}

void
mapped_copy_abort(void)
{
	sigjmp_buf *failed = copy_in_progress;
	sigset_t bus;

	if (failed == NULL)
		return;
	copy_in_progress = NULL;
	sigemptyset(&bus);
	sigaddset(&bus, SIGBUS);
	pthread_sigmask(SIG_UNBLOCK, &bus, NULL);
	siglongjmp(*failed, 1);
}

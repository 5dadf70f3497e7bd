/*
 * thread.c
 *	  Starts and joins threads.
 *
 * Not for the postmaster, whose children would inherit locks that the thread holds.
 *
 * src/backend/base/port/thread.c
 */
#include "rusd.h"

#include <signal.h>
#include <sys/mman.h>

#include "base/port/thread.h"

/* Large enough that a function with a large frame cannot skip the guard pages. */
#define GUARD_BYTES (256 * 1024)

static int
start_on_stack(Thread *thread, unsigned flags, void *(*routine)(void *arg), void *arg)
{
	pthread_attr_t attributes;
	sigset_t blocked, saved_mask;
	int error = pthread_attr_init(&attributes);

	if (error != 0)
		return error;
	if ((flags & THREAD_INHERIT_SIGMASK) != 0)
		sigemptyset(&blocked);
	else
		sigfillset(&blocked);
	/* A fault with its signal blocked would kill the process without a backtrace. */
	sigdelset(&blocked, SIGSEGV);
	sigdelset(&blocked, SIGILL);
	sigdelset(&blocked, SIGFPE);
	sigdelset(&blocked, SIGSYS); /* if it is blocked, a sandbox denial kills the process */
	/* The new thread inherits the mask.  If it set the mask itself, a signal could arrive first. */
	pthread_sigmask(SIG_BLOCK, &blocked, &saved_mask);
	error = pthread_attr_setstack(&attributes, thread->memory + GUARD_BYTES,
								  thread->bytes - GUARD_BYTES);
	if (error == 0)
		error = pthread_create(&thread->id, &attributes, routine, arg);
	pthread_sigmask(SIG_SETMASK, &saved_mask, NULL);
	pthread_attr_destroy(&attributes);
	return error;
}

int
thread_start(Thread *thread, size_t stack_bytes, unsigned flags, void *(*routine)(void *arg),
			 void *arg)
{
	int error;

	Assert(stack_bytes >= 128 * 1024 && stack_bytes % (64 * 1024) == 0);
#ifdef __SANITIZE_THREAD__
	stack_bytes += 1024 * 1024; /* TSan has 770 KiB of thread-local data, which lie in the stack */
#endif
	thread->bytes = GUARD_BYTES + stack_bytes;
	thread->memory = mmap(NULL, thread->bytes, PROT_NONE,
						  MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
	if (thread->memory == MAP_FAILED)
		return errno;
	if ((flags & THREAD_NO_CORE_DUMP) != 0)
		(void) madvise(thread->memory, thread->bytes, MADV_DONTDUMP);
	error = mprotect(thread->memory + GUARD_BYTES, stack_bytes, PROT_READ | PROT_WRITE) == 0
				? start_on_stack(thread, flags, routine, arg)
				: errno;
	if (error != 0)
		(void) munmap(thread->memory, thread->bytes);
	return error;
}

void
thread_join(Thread *thread)
{
	Check(pthread_join(thread->id, NULL) == 0);
	(void) munmap(thread->memory, thread->bytes);
}

bool
thread_try_join(Thread *thread)
{
	if (pthread_tryjoin_np(thread->id, NULL) != 0)
		return false;
	(void) munmap(thread->memory, thread->bytes);
	return true;
}

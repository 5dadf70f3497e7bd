/*
 * thread.h
 *	  Starts and ends the few threads that processes have beside their first one.
 *
 * Each has a stack of its own, which goes back to the kernel with the thread.  One of the C library would stay, and
 * count against the memory that the kernel promises.
 *
 * src/include/base/port/thread.h
 */
#ifndef PORT_THREAD_H
#define PORT_THREAD_H

#include <pthread.h>

/* The thread has the same signals blocked as its maker.  Without this flag no signal reaches it. */
#define THREAD_HEARS 1
/* Core dumps leave the stack out. */
#define THREAD_IS_SECRET 2

typedef struct Thread
{
	pthread_t id;
	uint8_t *memory; /* pages that guard the stack, and the stack */
	size_t bytes;
} Thread;

/* `stack_bytes` is a multiple of 64 KiB, and at least 128 KiB, as arm64 demands.  Returns 0, or an error number. */
must_check extern int thread_start(Thread *thread, size_t stack_bytes, unsigned flags,
								   void *(*work)(void *arg), void *arg);
/* Waits for the end of the thread, and frees what it had. */
extern void thread_join(Thread *thread);
/* The same if the thread has ended already.  Otherwise returns false. */
extern bool thread_try_join(Thread *thread);

#endif /* PORT_THREAD_H */

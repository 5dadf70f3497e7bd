/*
 * thread.h
 *	  Starts and joins the few auxiliary threads of a process.
 *
 * Each thread gets its own stack mapping, which is unmapped when it is joined.  The C library would
 * cache the stack, which would keep counting against the kernel's commit limit.
 *
 * src/include/base/port/thread.h
 */
#ifndef PORT_THREAD_H
#define PORT_THREAD_H

#include <pthread.h>

/* The thread inherits its creator's signal mask.  Without this flag it receives no signals. */
#define THREAD_INHERIT_SIGMASK 1
/* Excludes the stack from core dumps. */
#define THREAD_NO_CORE_DUMP 2

typedef struct Thread
{
	pthread_t id;
	uint8_t *memory; /* guard pages, followed by the stack */
	size_t bytes;
} Thread;

/* `stack_bytes` is a multiple of 64 KiB, and at least 128 KiB, as arm64 demands.  Returns 0, or an error number. */
must_check extern int thread_start(Thread *thread, size_t stack_bytes, unsigned flags,
								   void *(*routine)(void *arg), void *arg);
/* Waits for the thread to exit, and frees its stack. */
extern void thread_join(Thread *thread);
/* Like thread_join(), but returns false if the thread is still running. */
extern bool thread_try_join(Thread *thread);

#endif /* PORT_THREAD_H */

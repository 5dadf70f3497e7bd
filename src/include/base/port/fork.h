/*
 * fork.h
 *	  The only call of fork(), as in PostgreSQL's fork_process.c.  For server and tools.
 *
 * src/include/base/port/fork.h
 */
#ifndef PORT_FORK_H
#define PORT_FORK_H

#include <sys/types.h>

typedef enum ChildLife
{
	DIES_WITH_PARENT,
	OUTLIVES_PARENT
} ChildLife;

/* Returns what fork() does.  Buffered standard output is flushed first, so that it appears once. */
extern pid_t fork_process(ChildLife life);
/* Exits if the parent has already died.  A change of credentials cancels the effect. */
extern void die_with_parent(pid_t parent);
/* Unblocks all signals.  Those in `ignored`, which ends with 0, are ignored; the rest get defaults. */
extern void signals_reset(const int *ignored);

#endif /* PORT_FORK_H */

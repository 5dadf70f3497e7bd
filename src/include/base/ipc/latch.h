/*
 * latch.h
 *	  Latches: how a process sleeps, and how another process wakes it.
 *
 * The owner's loop must look like this:
 *
 * 		for (;;)
 * 		{
 * 			latch_reset(my_latch);		before looking for work, or a wake is lost
 * 			... do all the work there is ...
 * 			latch_wait(...) or latch_wait_socket(...)
 * 		}
 *
 * latch_set() is an exchange and a load.  It makes a system call only if the owner says that it
 * sleeps.
 *
 * Essential processes have no socket and sleep in a futex.  Backends sleep in ppoll() with their
 * socket, and SIGURG wakes them.  That signal is blocked at all other times.  Since a signal can
 * wake them, no process needs a descriptor for each other process (doc/internals/design.md).
 *
 * Backends can write the page with the latches.  A hostile one can wake anybody without cause, or
 * make wakes get lost.  So every essential process sleeps only for a limited time, a tick, and then
 * looks at all its rings.
 *
 * Memory order: latch_reset()'s exchange pairs with that of latch_set().  What was written before
 * latch_set() is visible after latch_reset().
 *
 * src/include/base/ipc/latch.h
 */
#ifndef IPC_LATCH_H
#define IPC_LATCH_H

#include "base/ipc/waitevent.h"

/* Latch.sleeping of an owner that waits for several latches.  It is 1 for others. */
#define LATCH_SLEEPS_POOLED 2

typedef struct Latch
{
	cache_aligned _Atomic uint32_t word; /* the futex word; 1: the latch is set */
	_Atomic uint32_t sleeping;           /* the owner is sleeping or about to sleep */
	/*
	 * The pid of the owner if it sleeps in ppoll().  A wrong pid does no harm, because other
	 * processes ignore SIGURG.
	 */
	_Atomic int32_t pid;
} Latch;

/*
 * Only the owner calls this, and only once.  `use_signal` says that the owner sleeps in ppoll(),
 * and has blocked SIGURG.
 */
extern void latch_init(Latch *latch, bool use_signal);

/* Any process may call this, even in a signal handler. */
extern void latch_set(Latch *latch);

/* Enough for all slots at 256 per process.  Further processes get a signal for each latch. */
#define LATCH_BATCH_PIDS 64

/* The pooled backends that are owed a signal.  It starts with count = 0. */
typedef struct LatchBatch
{
	uint32_t count;
	int32_t pids[LATCH_BATCH_PIDS];
} LatchBatch;

/*
 * Like latch_set(), but a pooled backend is signalled only once, by latch_batch_wake().  Woken at its
 * first latch, it would preempt the caller and serve one connection per wakeup.
 */
extern void latch_batch_set(LatchBatch *batch, Latch *latch);
extern void latch_batch_wake(LatchBatch *batch);

/* Only the owner may call this. */
extern void latch_reset(Latch *latch);

/*
 * Only the owner may call this.  If `timeout_ms` is -1, there is no limit.  Returns false after a
 * signal, or if the time has passed.
 */
extern bool latch_wait(Latch *latch, int timeout_ms, WaitEvent event);

#define WAIT_READABLE 1
#define WAIT_WRITABLE 2
#define WAIT_LATCH 4
/* The other side has closed its side of the connection.  What it has sent may still be unread. */
#define WAIT_CLOSED 8
/*
 * latch_init() must have been called with `use_signal`.  Returns WAIT_... flags, or 0 after a
 * time-out or another signal.  If the socket has an error or was hung up, returns all flags in
 * `wanted`.
 */
extern int latch_wait_socket(Latch *latch, int socket, int wanted, int timeout_ms, WaitEvent event);
/*
 * Waits for two sockets.  wanted[i] is as for latch_wait_socket(), or 0 to ignore the socket.  The
 * caller has to try what it can do now.
 */
extern void latch_wait_sockets(Latch *latch, const int sockets[2], const int wanted[2],
							   int timeout_ms, WaitEvent event);

static inline bool
latch_is_set(const Latch *latch)
{
	return atomic_load_explicit(&latch->word, memory_order_relaxed) != 0;
}

struct epoll_event;
/*
 * Waits until one of the latches is set or the epoll instance is ready.  Returns the number of
 * events, at most `count`.  The caller reports the wait events.
 */
extern int latch_wait_epoll(Latch *const *latches, uint32_t count, int epoll,
							struct epoll_event *events, int timeout_ms);
/* Convert WAIT_... flags to events of poll or epoll, and back. */
extern uint32_t latch_poll_events(int wanted);
extern int latch_poll_result(uint32_t events, int wanted);

#endif /* IPC_LATCH_H */

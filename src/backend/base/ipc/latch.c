/*
 * latch.c
 *	  Sleeping and waking, and what a process waits for.
 *
 * src/backend/base/ipc/latch.c
 */
#include "rusd.h"

#include <linux/futex.h>
#include <poll.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/process.h"
#include "base/ipc/waitevent.h"

/* ==== what a process waits for ==== */

static const struct
{
	const char *name;
	const char *sentence;
} events[] = {
#define RUSD_WAIT(symbol, name, sentence) {name, sentence},
#include "base/ipc/waiteventlist.h"
#undef RUSD_WAIT
};

StaticAssert(lengthof(events) == WAIT_EVENT_COUNT, "a wait event is missing");

const char *
wait_event_name(uint32_t event)
{
	return event < WAIT_EVENT_COUNT ? events[event].name : "unknown";
}

/* Reading the coarse clock costs only a load from memory.  It may be a few milliseconds late. */
static void
waitevent_show(uint32_t event)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
	atomic_store_explicit(&my_area->state_since_ns,
						  (uint64_t) now.tv_sec * 1000000000 + (uint64_t) now.tv_nsec,
						  memory_order_relaxed);
	atomic_store_explicit(&my_area->wait_event, event, memory_order_relaxed);
}

uint32_t
wait_event_begin(WaitEvent event)
{
	uint32_t before;

	if (my_area == NULL)
		return WAIT_EVENT_NONE;
	before = atomic_load_explicit(&my_area->wait_event, memory_order_relaxed);
	waitevent_show(event);
	return before;
}

void
wait_event_end(uint32_t before)
{
	if (my_area != NULL)
		waitevent_show(before);
}

/* ==== latches ==== */

/*
 * For any process.
 *
 * Why no wake is lost.  The owner stores sleeping = 1 and then loads word.  A setter stores word =
 * 1 and then loads sleeping.  All four are sequentially consistent, so at least one of the two
 * loads sees the other's store.  If it is the owner's, the owner does not sleep.  If it is the
 * setter's, the setter makes the system call:
 *
 * - Futex: the kernel compares word with 0 under its own lock before it puts the owner to sleep.
 *   So a wake that comes earlier is not needed, and one that comes later finds the owner asleep.
 * - SIGURG: it is blocked except within ppoll(), which unblocks it and sleeps in one step.  A signal
 *   that was sent earlier is pending and ends the ppoll() at once.
 *
 * Why everything written before latch_set() is visible after latch_reset().  Both are sequentially
 * consistent read-modify-writes of word.  If the reset comes later in the order of word, it
 * synchronizes with the set.  If it comes first, word is 1 when the owner wants to sleep, so the
 * owner goes round once more and resets the latch again.
 *
 * What happens if a process is killed.  If a setter is killed between its store of word and its
 * system call, the owner may sleep although its latch is set.  So latch_set() never takes "word is
 * already 1" to mean "somebody else is waking the owner".  Each setter looks at sleeping and makes
 * the call itself.  That costs a needless call now and then, but the next setter repairs what the
 * dead one has left.  If an owner dies, sleeping stays 1, and setters make calls that wake nobody
 * until the slot has a new owner.
 */

/* Is needed although it does nothing, because only a signal that has a handler ends ppoll(). */
static void
urgent_handler(int signal_number)
{
	(void) signal_number;
}

void
latch_init(Latch *latch, bool use_signal)
{
	atomic_store(&latch->sleeping, 0);
	atomic_store(&latch->word, 0);
	if (use_signal)
	{
		struct sigaction action = {.sa_handler = urgent_handler};
		sigset_t set;

		sigemptyset(&set);
		sigaddset(&set, SIGURG);
		sigprocmask(SIG_BLOCK, &set, NULL);
		sigemptyset(&action.sa_mask);
		sigaction(SIGURG, &action, NULL);
	}
	atomic_store(&latch->pid, use_signal ? getpid() : 0);
}

/* Sets the word, and returns Latch.sleeping. */
static inline uint32_t
set_word(Latch *latch)
{
	/*
	 * Both operations must be sequentially consistent.  On arm64 an exchange alone does not keep a
	 * later load behind it.
	 */
	atomic_exchange_explicit(&latch->word, 1, memory_order_seq_cst);
	return atomic_load_explicit(&latch->sleeping, memory_order_seq_cst);
}

static void
signal_owner(int32_t pid)
{
	/*
	 * Backends can write `pid`.  With 0 or less, kill() would signal a whole group or all
	 * processes, and with 1 it would signal init.
	 */
	if (pid > 1)
		kill(pid, SIGURG);
}

static void
wake_owner(Latch *latch)
{
	int32_t pid = atomic_load_explicit(&latch->pid, memory_order_relaxed);
	int saved = errno;

	if (pid == 0)
		syscall(SYS_futex, (uint32_t *) &latch->word, FUTEX_WAKE, 1, NULL, NULL, 0);
	else
		signal_owner(pid);
	errno = saved;
}

void
latch_set(Latch *latch)
{
	if (set_word(latch) != 0)
		wake_owner(latch);
}

/* Returns false if the batch is full. */
static bool
batch_add(LatchBatch *batch, int32_t pid)
{
	for (uint32_t i = 0; i < batch->count; i++)
		if (batch->pids[i] == pid)
			return true;
	if (batch->count == lengthof(batch->pids))
		return false;
	batch->pids[batch->count++] = pid;
	return true;
}

/*
 * The signal follows all stores of the batch, and its receiver checks all its latches, so no wakeup
 * is lost.  For the same reason, a false pid in one latch cannot suppress the wakeup of another.
 */
void
latch_batch_set(LatchBatch *batch, Latch *latch)
{
	uint32_t sleeping = set_word(latch);

	if (sleeping == LATCH_SLEEPS_POOLED &&
		batch_add(batch, atomic_load_explicit(&latch->pid, memory_order_relaxed)))
		return;
	if (sleeping != 0)
		wake_owner(latch);
}

void
latch_batch_wake(LatchBatch *batch)
{
	for (uint32_t i = 0; i < batch->count; i++)
		signal_owner(batch->pids[i]);
	batch->count = 0;
}

void
latch_reset(Latch *latch)
{
	atomic_exchange_explicit(&latch->word, 0, memory_order_seq_cst);
}

static bool
sleep_futex(Latch *latch, int timeout_ms)
{
	struct timespec limit = {.tv_sec = timeout_ms / 1000, .tv_nsec = timeout_ms % 1000 * 1000000L};

	return syscall(SYS_futex, (uint32_t *) &latch->word, FUTEX_WAIT, 0,
				   timeout_ms < 0 ? NULL : &limit, NULL, 0) == 0;
}

/* The signal mask of this process, with SIGURG unblocked. */
static const sigset_t *
sleep_mask(void)
{
	static sigset_t mask;
	static bool mask_known;

	if (!mask_known)
	{
		sigprocmask(SIG_SETMASK, NULL, &mask);
		sigdelset(&mask, SIGURG);
		mask_known = true;
	}
	return &mask;
}

static int
sleep_poll(struct pollfd *descriptors, nfds_t count, int timeout_ms)
{
	struct timespec limit = {.tv_sec = timeout_ms / 1000, .tv_nsec = timeout_ms % 1000 * 1000000L};

	return ppoll(descriptors, count, timeout_ms < 0 ? NULL : &limit, sleep_mask());
}

bool
latch_wait(Latch *latch, int timeout_ms, WaitEvent event)
{
	uint32_t before;

	atomic_store_explicit(&latch->sleeping, 1, memory_order_seq_cst);
	if (atomic_load_explicit(&latch->word, memory_order_seq_cst) == 0 && timeout_ms != 0)
	{
		before = wait_event_begin(event);
		if (atomic_load_explicit(&latch->pid, memory_order_relaxed) == 0)
			sleep_futex(latch, timeout_ms);
		else
			sleep_poll(NULL, 0, timeout_ms);
		wait_event_end(before);
	}
	atomic_store_explicit(&latch->sleeping, 0, memory_order_relaxed);
	return atomic_load_explicit(&latch->word, memory_order_relaxed) != 0;
}

StaticAssert(POLLIN == EPOLLIN && POLLOUT == EPOLLOUT && POLLRDHUP == EPOLLRDHUP &&
				 POLLERR == EPOLLERR && POLLHUP == EPOLLHUP,
			 "poll and epoll use the same bits");

uint32_t
latch_poll_events(int wanted)
{
	return (wanted & WAIT_READABLE ? POLLIN : 0U) | (wanted & WAIT_WRITABLE ? POLLOUT : 0U) |
		   (wanted & WAIT_CLOSED ? POLLRDHUP : 0U);
}

int
latch_poll_result(uint32_t events, int wanted)
{
	if (events & (POLLERR | POLLHUP | POLLNVAL))
		return wanted;
	return wanted &
		   ((events & POLLIN ? WAIT_READABLE : 0) | (events & POLLOUT ? WAIT_WRITABLE : 0) |
			(events & POLLRDHUP ? WAIT_CLOSED : 0));
}

static struct pollfd
poll_for(int socket, int wanted)
{
	return (struct pollfd){.fd = socket, .events = (short) latch_poll_events(wanted)};
}

static void
wait_polling(Latch *latch, struct pollfd *descriptors, nfds_t count, int timeout_ms,
			 WaitEvent event)
{
	uint32_t before;

	atomic_store_explicit(&latch->sleeping, 1, memory_order_seq_cst);
	/*
	 * Checks the sockets even if the latch is set.  Otherwise a process whose latch is set again
	 * and again would never read from its socket.
	 */
	if (atomic_load_explicit(&latch->word, memory_order_seq_cst) != 0)
		timeout_ms = 0;
	before = wait_event_begin(event);
	(void) sleep_poll(descriptors, count, timeout_ms);
	wait_event_end(before);
	atomic_store_explicit(&latch->sleeping, 0, memory_order_relaxed);
}

int
latch_wait_socket(Latch *latch, int socket, int wanted, int timeout_ms, WaitEvent event)
{
	struct pollfd descriptor = poll_for(socket, wanted);

	wait_polling(latch, &descriptor, 1, timeout_ms, event);
	return latch_poll_result((uint32_t) descriptor.revents, wanted) |
		   (latch_is_set(latch) ? WAIT_LATCH : 0);
}

void
latch_wait_sockets(Latch *latch, const int sockets[2], const int wanted[2], int timeout_ms,
				   WaitEvent event)
{
	struct pollfd descriptors[2];

	for (int i = 0; i < 2; i++)
		descriptors[i] = poll_for(wanted[i] == 0 ? -1 : sockets[i], wanted[i]);
	wait_polling(latch, descriptors, lengthof(descriptors), timeout_ms, event);
}

int
latch_wait_epoll(Latch *const *latches, uint32_t count, int epoll, struct epoll_event *events,
				 int timeout_ms)
{
	/* Setters need not send signals to a process that only polls. */
	uint32_t armed = timeout_ms == 0 ? 0 : count;
	int ready;

	for (uint32_t i = 0; i < armed; i++)
		atomic_store_explicit(&latches[i]->sleeping, LATCH_SLEEPS_POOLED, memory_order_relaxed);
	/* One fence orders all the stores before all the loads. */
	atomic_thread_fence(memory_order_seq_cst);
	for (uint32_t i = 0; i < armed && timeout_ms != 0; i++)
		if (latch_is_set(latches[i]))
			timeout_ms = 0;
	ready = epoll_pwait(epoll, events, (int) count, timeout_ms, sleep_mask());
	Check(ready >= 0 || errno == EINTR);
	for (uint32_t i = 0; i < armed; i++)
		atomic_store_explicit(&latches[i]->sleeping, 0, memory_order_relaxed);
	return Max(ready, 0);
}

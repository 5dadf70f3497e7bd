/*
 * dedicated.c
 *	  The event loop of a backend that serves one connection.
 *
 * A process that wakes on a core that runs a long read waits for the end of that read's time slice.
 * A write wakes four processes, so it waits for several slices.  A low-priority read is preempted
 * at once, but an unprivileged thread cannot raise its priority again.  So a second, low-priority
 * thread runs such iterations for a heavy user while the main thread waits: only one runs at a
 * time.
 *
 * src/backend/api/session/dedicated.c
 */
#include "rusd.h"

#include <malloc.h>
#include <semaphore.h>
#include <unistd.h>

#include "api/front/front.h"
#include "base/activity/metrics.h"
#include "base/ipc/latch.h"
#include "base/ipc/process.h"
#include "base/port/thread.h"
#include "base/utils/config.h"
#include "session_int.h"

/* The usual stack size of a process.  Only touched pages use memory. */
#define STACK_BYTES (8 * 1024 * 1024)
/* The thread exits after this idle time.  Also the retry delay if it could not be created. */
#define THREAD_IDLE_NS UINT64_C(1000000000)

static Session my_session;

/* ---- low-priority iterations ---- */

/* The semaphores transfer ownership of the other fields, and of all other process memory. */
static struct
{
	bool is_running;
	uint64_t used_ns;
	Thread thread;
	sem_t begin;
	sem_t end;
} low_priority;

static void
wait_semaphore(sem_t *semaphore)
{
	while (sem_wait(semaphore) != 0)
		Check(errno == EINTR);
}

static void *
low_priority_main(void *arg)
{
	process_yields();
	for (wait_semaphore(&low_priority.begin); low_priority.is_running;
		 wait_semaphore(&low_priority.begin))
	{
		session_turn(&my_session);
		(void) sem_post(&low_priority.end);
	}
	return arg;
}

/* The thread must receive signals, because it may wait on the latch for a page. */
static bool
low_priority_start(void)
{
	/*
	 * Otherwise the thread would get its own heap, and the process would retain free memory in
	 * both.
	 */
	(void) mallopt(M_ARENA_MAX, 1);
	return sem_init(&low_priority.begin, 0, 0) == 0 && sem_init(&low_priority.end, 0, 0) == 0 &&
		   thread_start(&low_priority.thread, STACK_BYTES, THREAD_INHERIT_SIGMASK,
						low_priority_main, NULL) == 0;
}

/* Stops the thread once it has been idle for THREAD_IDLE_NS. */
static void
low_priority_stop_if_idle(void)
{
	Assert(low_priority.is_running);
	if (my_session.now_ns < low_priority.used_ns + THREAD_IDLE_NS)
	{
		my_session.due_ns = Min(my_session.due_ns, low_priority.used_ns + THREAD_IDLE_NS);
		return;
	}
	low_priority.is_running = false;
	(void) sem_post(&low_priority.begin);
	thread_join(&low_priority.thread);
}

/*
 * [session-8] Should this iteration run at low priority?  It should if a recently throttled client
 * continues a long read.  High watch fan-out yields even without throttling, because a write wakes
 * all its backends at once, just when writes need the CPU.
 */
static bool
should_yield(const Session *session)
{
	const Account *account;
	bool is_greedy;

	/* A connection that is ending may have no Rpc any more. */
	if (session->phase != SESSION_SERVES || !config.fair_scheduling)
		return false;
	/* The priority applies to the whole connection, so it must have only one user. */
	if (session->rpc->accounts.count > 1)
		return false;
	account = session->rpc->running;
	is_greedy =
		(account->resume_ns != 0 &&
		 session->now_ns < account->resume_ns + CPU_CONTENTION_WINDOW_NS) ||
		(front_serves_crowd(session->rpc) &&
		 is_contended(&my_shm->cores->contention, session->now_ns, CPU_CONTENTION_WINDOW_NS));
	return unlikely(is_greedy) && my_shm->layout.threads_are_spare &&
		   front_may_give_way(session->rpc, session->unsent_length > 0 || session->more);
}

/* ---- the loop ---- */

static void
run_iteration(void)
{
	bool yields = should_yield(&my_session);

	if (yields && !low_priority.is_running &&
		my_session.now_ns - low_priority.used_ns >= THREAD_IDLE_NS)
	{
		low_priority.is_running = low_priority_start();
		low_priority.used_ns = my_session.now_ns;
	}
	if (yields && low_priority.is_running)
	{
		count(my_area, COUNTER_LOW_PRIORITY, 1);
		(void) sem_post(&low_priority.begin);
		wait_semaphore(&low_priority.end);
		low_priority.used_ns = my_session.now_ns;
	}
	else
		session_turn(&my_session);
	if (unlikely(low_priority.is_running))
		low_priority_stop_if_idle();
}

/*
 * Sleeps until there is work.  Without socket events to wait for, it waits only for the latch,
 * because polling a closed socket would spin.
 */
static int
session_sleep(const Session *session)
{
	int wanted = session->wanted | session->reads, events = 0;
	int timeout_ms = session_sleep_ms(session->due_ns, session->now_ns);

	if (wanted != 0)
		events = latch_wait_socket(my_latch, session->stream.socket, wanted, timeout_ms,
								   session_wait_event(session));
	else
		(void) latch_wait(my_latch, timeout_ms, session_wait_event(session));
	/* Reset the latch before the next iteration looks for work, or a wakeup could be lost. */
	latch_reset(my_latch);
	return events;
}

does_not_return void
session_main(const Connection *connection, const Stream *secured)
{
	process_title("backend %s", connection->peer);
	if (secured == NULL)
		session_give_up_rights(1);
	session_begin(&my_session, connection, secured);
	for (run_iteration(); my_session.phase != SESSION_OVER; run_iteration())
		session_hear(&my_session, session_sleep(&my_session));
	_exit(0);
}

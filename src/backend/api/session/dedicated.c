/*
 * dedicated.c
 *	  The loop of a backend that serves one connection.
 *
 * Whoever wakes on a core on which a long read runs, waits until the kernel ends that read's time slice.  A write
 * wakes four processes, and so waits for several slices.  With a low priority the read gives way at once.  But
 * without a privilege nobody gets his priority back.  So the process keeps its own, and has a second thread for such
 * turns of a busy user.  The first one waits meanwhile: only one of them works at any time.
 *
 * src/backend/api/session/dedicated.c
 */
#include "rusd.h"

#include <malloc.h>
#include <semaphore.h>
#include <unistd.h>

#include "api/front/front.h"
#include "base/ipc/latch.h"
#include "base/ipc/process.h"
#include "base/port/thread.h"
#include "base/utils/config.h"
#include "session_int.h"

/* As much as a process usually has.  Only what is used takes memory. */
#define STACK_BYTES (8 * 1024 * 1024)
/* The thread ends when it has had no turn for this time.  A thread that could not be made is not tried sooner. */
#define KEPT_NS UINT64_C(1000000000)

static Session alone;

/* ---- turns with a low priority ---- */

/* The semaphores hand over the other fields, and all other memory of the process. */
static struct
{
	bool runs;
	uint64_t used_ns;
	Thread thread;
	sem_t begin;
	sem_t end;
} yielding;

static void
take(sem_t *semaphore)
{
	while (sem_wait(semaphore) != 0)
		Check(errno == EINTR);
}

static void *
work_yielding(void *arg)
{
	process_yields();
	for (take(&yielding.begin); yielding.runs; take(&yielding.begin))
	{
		session_turn(&alone);
		(void) sem_post(&yielding.end);
	}
	return arg;
}

/* The thread needs the signals of this one, because it may sleep on the latch for a page. */
static bool
yielding_begin(void)
{
	/* Otherwise the thread would get a heap of its own, and the process would keep the free memory of both. */
	(void) mallopt(M_ARENA_MAX, 1);
	return sem_init(&yielding.begin, 0, 0) == 0 && sem_init(&yielding.end, 0, 0) == 0 &&
		   thread_start(&yielding.thread, STACK_BYTES, THREAD_HEARS, work_yielding, NULL) == 0;
}

/* Ends the thread if it is not needed any more. */
static void
yielding_tidy(void)
{
	if (alone.now_ns < yielding.used_ns + KEPT_NS)
	{
		alone.due_ns = Min(alone.due_ns, yielding.used_ns + KEPT_NS);
		return;
	}
	yielding.runs = false;
	(void) sem_post(&yielding.begin);
	thread_join(&yielding.thread);
}

/*
 * [session-8] Does a client that was throttled go on with a long read?  A crowd of watches gives way to others
 * even if it was not throttled.  Their writes wake all its backends at once, just when these writes need the cores.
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
		(account->resume_ns != 0 && session->now_ns < account->resume_ns + CORES_ALONE_NS) ||
		(front_serves_crowd(session->rpc) &&
		 is_contended(&my_shm->cores->contention, session->now_ns, CORES_ALONE_NS));
	return unlikely(is_greedy) && my_shm->layout.threads_are_spare &&
		   front_may_give_way(session->rpc, session->unsent_length > 0 || session->more);
}

/* ---- the loop ---- */

static void
take_turn(void)
{
	bool yields = should_yield(&alone);

	if (yields && !yielding.runs && alone.now_ns - yielding.used_ns >= KEPT_NS)
	{
		yielding.runs = yielding_begin();
		yielding.used_ns = alone.now_ns;
	}
	if (yields && yielding.runs)
	{
		(void) sem_post(&yielding.begin);
		take(&yielding.end);
		yielding.used_ns = alone.now_ns;
	}
	else
		session_turn(&alone);
	if (unlikely(yielding.runs))
		yielding_tidy();
}

/*
 * Sleeps until there is something to do.  If nothing is wanted of the socket, waits only for the
 * latch.  If the socket is closed, a wait for the socket would return at once, again and again.
 */
static int
session_sleep(const Session *session)
{
	int wanted = session->wanted | session->reads, happened = 0;
	int limit_ms = session_sleep_ms(session->due_ns, session->now_ns);

	if (wanted != 0)
		happened = latch_wait_socket(my_latch, session->stream.socket, wanted, limit_ms,
									 session_wait_event(session));
	else
		(void) latch_wait(my_latch, limit_ms, session_wait_event(session));
	/* Reset the latch before the next turn looks for work.  Otherwise a wake-up could be lost. */
	latch_reset(my_latch);
	return happened;
}

does_not_return void
session_main(const Connection *connection, const Stream *secured)
{
	process_title("backend %s", connection->peer);
	if (secured == NULL)
		session_give_up_rights(1);
	session_begin(&alone, connection, secured);
	for (take_turn(); alone.phase != SESSION_OVER; take_turn())
		session_hear(&alone, session_sleep(&alone));
	_exit(0);
}

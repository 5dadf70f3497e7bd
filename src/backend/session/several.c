/*
 * several.c
 *	  A backend that serves several connections of one client.
 *
 * The postmaster makes such a process where processes are scarce, and for frequent clients
 * (postmaster/sharing.c).  It passes the connections to it.  Each has a slot of its own, and is served as by a process of its own.  But
 * they take turns, so one that takes long keeps the others of its client waiting.
 *
 * src/backend/session/several.c
 */
#include "rusd.h"

#include <sys/mman.h>
#include <unistd.h>

#include "ipc/area.h"
#include "ipc/ending.h"
#include "ipc/latch.h"
#include "ipc/process.h"
#include "port/largestatic.h"
#include "session_int.h"
#include "utils/log.h"
#include "utils/socket.h"

typedef struct Served
{
	Session session;
	Connection connection;
	PassedConnection passed;
	AuditVoice voice;
	uint32_t generation;
	bool has_news; /* something has happened since its last turn */
} Served;

typedef struct Several
{
	const Connection *first; /* what the postmaster has forked the process for */
	uint32_t home;           /* its first slot, with the latch that SIGTERM sets */
	int socket;              /* from the postmaster; -1: no more connections come */
	bool stops;              /* each connection knows that the process has to end */
	uint32_t count;
	Served *served[LATCH_WAITS_MOST - 1];
	LatchWait waits[LATCH_WAITS_MOST];
} Several;

static void
act_for(Served *served)
{
	process_act_for(served->passed.slot, served->generation);
	audit_speak_with(&served->voice);
}

/* ---- connections come ---- */

/*
 * Takes the next connection from the postmaster.  Returns false if there is none now.  The first of
 * `descriptors` is -1 if the limit on open files has not let it in.
 */
static bool
receive_connection(Several *several, PassedConnection *passed, int descriptors[SOCKET_PASSED_MAX])
{
	int count;
	ssize_t got =
		socket_receive_passed(several->socket, passed, sizeof(*passed), descriptors, &count);

	if (got < 0)
		return false;
	if (got == 0)
	{
		close(several->socket);
		several->socket = -1;
		return false;
	}
	Check(got == (ssize_t) sizeof(*passed));
	if (count < 1)
		descriptors[0] = -1;
	return true;
}

/* Closes the connection, and gives its slot back.  The process must not use the slot any more. */
static void
leave_slot(uint32_t slot, uint32_t generation, int socket)
{
	const EndOrder order = {.slot = slot, .generation = generation, .request = END_OVER};

	if (socket >= 0)
		close(socket);
	end_order_give(my_shm, slot, &order);
}

static void
end_served(Served *served)
{
	static AuditVoice nobody;

	audit_speak_with(&nobody);
	stream_close(&served->session.stream);
	leave_slot(served->passed.slot, served->generation, served->connection.socket);
	(void) munmap(served, sizeof(*served));
}

static void
begin_served(Several *several, const PassedConnection *passed,
			 const int descriptors[SOCKET_PASSED_MAX])
{
	uint32_t generation =
		atomic_load_explicit(&my_shm->heads[passed->slot].generation, memory_order_relaxed);
	Served *served = MAP_FAILED;
	int socket = descriptors[0];

	Check(passed->slot - several->home < several->first->places &&
		  several->count < lengthof(several->served));
	if (socket >= 0)
		served =
			mmap(NULL, sizeof(*served), PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (served == MAP_FAILED)
	{
		log_warn("could not serve a connection: out of memory or too many open files",
				 LOG_TEXT("remote-addr", passed->peer));
		leave_slot(passed->slot, generation, socket);
		return;
	}
	served->passed = *passed;
	served->voice.badge = passed->badge;
	served->generation = generation;
	served->connection = *several->first;
	served->connection.socket = socket;
	served->connection.peer = served->passed.peer;
	served->has_news = true;
	act_for(served);
	latch_init(my_latch, true);
	if (session_begin(&served->session, &served->connection, NULL))
		several->served[several->count++] = served;
	else
		end_served(served);
}

/* ---- the loop ---- */

/* Lets each connection work that has something to do.  Returns when the next one has. */
static uint64_t
take_turns(Several *several)
{
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os), due_ns = UINT64_MAX;
	bool stops = stop_requested && !several->stops;
	uint32_t kept = 0;

	several->stops |= stops;
	for (uint32_t i = 0; i < several->count; i++)
	{
		Served *served = several->served[i];

		if (served->has_news || stops || served->session.due_ns <= now_ns)
		{
			act_for(served);
			wait_event_end(WAIT_EVENT_NONE);
			served->has_news = false;
			session_turn(&served->session);
			(void) wait_event_begin(session_wait_event(&served->session));
		}
		if (served->session.phase == SESSION_OVER)
		{
			end_served(served);
			continue;
		}
		due_ns = Min(due_ns, served->session.due_ns);
		several->served[kept++] = served;
	}
	several->count = kept;
	return due_ns;
}

/*
 * Sleeps until something happens to one of the connections, or until this time.
 *
 * The latch of the first slot may be there twice, for its connection and for the process.  What
 * happens to the process is found out first.  So if the latch is reset for the process, it was set
 * when the connection was looked at, and the connection takes a turn.
 */
static void
wait_for_news(Several *several, uint64_t due_ns)
{
	LatchWait *waits = several->waits + 1;

	several->waits[0] = (LatchWait){.latch = my_latch,
									.socket = several->socket,
									.wanted = several->socket >= 0 ? WAIT_READABLE : 0};
	for (uint32_t i = 0; i < several->count; i++)
	{
		const Served *served = several->served[i];

		waits[i] = (LatchWait){.latch = &my_shm->latches[served->passed.slot],
							   .socket = served->connection.socket,
							   .wanted = served->session.wanted | served->session.reads};
	}
	latch_wait_several(several->waits, several->count + 1,
					   session_sleep_ms(due_ns, clock_os.monotonic_ns(&clock_os)));
	for (uint32_t i = 0; i <= several->count; i++)
		if ((several->waits[i].happened & WAIT_LATCH) != 0)
			latch_reset(several->waits[i].latch);
	for (uint32_t i = 0; i < several->count; i++)
	{
		Served *served = several->served[i];

		if (waits[i].happened == 0 && !served->session.stream.pending)
			continue;
		served->has_news = true;
		act_for(served);
		session_hear(&served->session, waits[i].happened);
	}
}

does_not_return void
session_main_several(const Connection *first)
{
	Several *several = LARGE_STATIC(Several);
	const char *port = strrchr(first->peer, ':');

	process_title("backend %.*s, shared", port == NULL ? 0 : (int) (port - first->peer),
				  first->peer);
	session_give_up_rights(first->places);
	several->first = first;
	several->home = my_slot;
	several->socket = first->socket;
	for (;;)
	{
		PassedConnection passed;
		uint64_t due_ns;
		int descriptors[SOCKET_PASSED_MAX] = {-1, -1};

		while (several->socket >= 0 && receive_connection(several, &passed, descriptors))
			begin_served(several, &passed, descriptors);
		/* Otherwise its client would come back to this process, again and again. */
		if (stop_requested && several->socket >= 0)
		{
			close(several->socket);
			several->socket = -1;
		}
		due_ns = take_turns(several);
		/* SIGTERM sets the latch of the slot for which the process acts. */
		process_act_for(several->home, 0);
		if (several->count == 0 && (several->socket < 0 || stop_requested))
			_exit(0);
		if (stop_requested && !several->stops)
			due_ns = 0;
		wait_for_news(several, due_ns);
	}
}

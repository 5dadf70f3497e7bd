/*
 * session_int.h
 *	  One connection of a client, as the loops of a backend see it.
 *
 * A turn does all the work there is for the connection, and says what to wait for:
 *
 * 		session_turn(session);		sets wanted, reads and due_ns, or phase to SESSION_OVER
 * 		... sleep until the socket is ready, the slot's latch is set, or due_ns has come ...
 * 		latch_reset(...);			before the next turn looks for work, or a wake is lost
 * 		session_hear(session, happened);
 *
 * dedicated.c and pooled.c implement the sleep.  A turn never waits for a client.
 *
 * src/backend/api/session/session_int.h
 */
#ifndef SESSION_INT_H
#define SESSION_INT_H

#include "api/rpc/rpc.h"
#include "api/session/memory.h"
#include "api/session/session.h"
#include "base/ipc/cputhrottle.h"
#include "base/ipc/waitevent.h"
#include "line.h"
#include "network/net/net.h"
#include "network/tls/stream.h"
#include "storage/pagecache/page.h"

#define BUFFER_BYTES (64 * 1024)

typedef enum SessionPhase
{
	SESSION_HANDSHAKE,
	SESSION_AWAITS_MEMBER, /* the member is not ready for clients */
	SESSION_SERVES,
	SESSION_UNDOES,  /* the client has gone, and its calls undo what must not stay */
	SESSION_LINGERS, /* waits until the client has closed its side, too */
	SESSION_OVER
} SessionPhase;

typedef struct SessionPages
{
	PageAccess access; /* must come first, because wait_for_page() casts a pointer to it */
	/* the latch was reset while waiting for a page, so the turn must not sleep */
	bool latch_taken;
} SessionPages;

typedef struct Session
{
	SessionPhase phase;
	bool is_pooled;
	uint64_t handshake_deadline_ns;
	const Connection *from;
	Line line;
	Stream stream;
	NetSession *net;
	Rpc *rpc;
	SessionMemory memory;
	uint64_t claimed_before; /* memory.claimed at the end of the previous turn */
	SessionPages pages;
	uint32_t cores; /* how many its user may take beside others */
	const ClockOps *clock;
	uint64_t now_ns; /* what session_read_clock() has returned last */
	/* When to take the next turn even if nothing happens.  0: at once; UINT64_MAX: never. */
	uint64_t due_ns;
	uint64_t timers_ns;  /* when net's next timer is due */
	int wanted;          /* what to wait for at the socket: WAIT_..., except what is in `reads` */
	int reads;           /* after any of these, session_hear() reads */
	size_t unsent_start; /* the first byte in `output` that is still to be written */
	size_t unsent_length;
	/* the turn has written WRITES_A_TURN times, and there may be more to write */
	bool more;
	bool took; /* in this turn the socket has accepted bytes */
	/* the client has closed its side, or nothing more needs to be read from it */
	bool receive_over;
	bool lost;             /* nothing can be sent any more */
	bool is_cut_off;       /* this process cannot read the store any more */
	uint64_t give_back_ns; /* when to give memory back; UINT64_MAX: not before the next byte */
	uint64_t gave_back_ns;
	/* when drain() was first called, or 0 if the connection is not ending */
	uint64_t drain_began_ns;
	uint64_t ended_ns;  /* when SESSION_SERVES was over */
	const char *titled; /* the protocol that the process title shows */
	uint8_t *output;    /* NULL while there is nothing to send */
} Session;

/* A relay reports this to the backend in one byte. */
typedef enum HandshakeOutcome
{
	HANDSHAKE_WAITS,
	HANDSHAKE_ABANDONED,
	HANDSHAKE_REFUSED,
	HANDSHAKE_PLAIN,
	HANDSHAKE_FULL,
	HANDSHAKE_RESUMED
} HandshakeOutcome;

static inline bool
handshake_has_succeeded(HandshakeOutcome outcome)
{
	return outcome >= HANDSHAKE_PLAIN;
}

/* The part of session_handshake() that needs no shared memory. */
extern HandshakeOutcome handshake_advance(const Connection *connection, Stream *stream,
										  uint64_t deadline_ns);
extern void session_log_revoked(const char *peer);
extern NetLimits session_net_limits(Serves serves, const Stream *stream);

/* The first thing that a backend does: it keeps the right to write `places` slots from my_slot on. */
extern void session_give_up_rights(uint32_t places);
/*
 * Advances the handshake of a stream that began as stream_plain().  After RUSD_AGAIN, wait for
 * stream->read_waits or the deadline.  Failures are logged.
 */
extern Status session_handshake(const Connection *connection, Stream *stream, uint64_t deadline_ns);
/*
 * Begins to serve a connection in my_slot.  `session` must be zeroed, except for is_pooled.
 * `secured` is as for session_main().
 */
extern void session_begin(Session *session, const Connection *connection, const Stream *secured);
/* Returns unused memory of the whole process to the kernel. */
extern void session_trim_process(void);
extern void session_turn(Session *session);
/* `happened` is what latch_wait_socket() returns. */
extern void session_hear(Session *session, int happened);

static inline WaitEvent
session_wait_event(const Session *session)
{
	if (session->phase == SESSION_HANDSHAKE)
		return WAIT_EVENT_HANDSHAKE;
	if (session->phase == SESSION_SERVES &&
		account_is_throttled(session->rpc, session->rpc->running))
		return WAIT_EVENT_CORES;
	if (session->phase == SESSION_SERVES && session->rpc->lock_waits != NULL)
		return WAIT_EVENT_LOCK;
	return WAIT_EVENT_CLIENT;
}

/* Returns how many ms a process may sleep that has work at this time, or -1 for ever. */
static inline int
session_sleep_ms(uint64_t due_ns, uint64_t now_ns)
{
	uint64_t ms;

	if (due_ns == UINT64_MAX)
		return -1;
	if (due_ns <= now_ns)
		return 0;
	/* Rounded up, so that the process does not wake a moment too early, again and again. */
	ms = (due_ns - now_ns + NS_PER_MS - 1) / NS_PER_MS;
	return (int) Min(ms, 3600000);
}

#endif /* SESSION_INT_H */

/*
 * line.h
 *	  The socket to a client.
 *
 * [session-6] TCP decides when an unreachable client is gone.  A close during an outage never
 * reaches the client, which would then wait for watch events forever.  So there is no earlier
 * timeout, and no TCP_USER_TIMEOUT, which would also disconnect a client that merely does not read.
 * The exception is a limit at which another client would be refused (ipc/reachability.h).
 *
 * src/backend/api/session/line.h
 */
#ifndef SESSION_LINE_H
#define SESSION_LINE_H

typedef struct Line
{
	int socket;
	uint64_t unchecked; /* bytes written since line_is_full() found the socket writable */
	uint64_t fresh_ns;  /* until then, line_input() need not ask the kernel */
} Line;

/* What is known about the input that was just read. */
typedef struct LineInput
{
	uint64_t age_ns;   /* a lower bound of its time in the socket; 0 unless that was long */
	bool is_abandoned; /* it is old, and the client has closed its side since */
} LineInput;

extern void line_set_up(Line *line, int socket);
/* Limits the unsent bytes in the kernel, but unlike SO_SNDBUF not those in flight. */
extern void line_limit_output(const Line *line, int unsent);
/* Whether that limit is reached.  A write would still append up to 64 KiB to the last segment. */
extern bool line_is_full(Line *line);
/*
 * HTTP/1.1 has no flow control, so a waiting request fills the receive buffer, which the kernel may
 * have grown to megabytes.  Prevents that growth if the connection's share of memory is small.
 */
extern void line_limit_input(const Line *line, uint64_t share);
/* Call it after each read.  On a busy connection it rarely makes a system call. */
extern LineInput line_input(Line *line, uint64_t now_ns);
extern bool line_has_input(const Line *line);
/* Whether TCP has gone unanswered for 30 s.  A client that does not read still answers probes. */
extern bool line_is_unreachable(const Line *line);

#endif /* SESSION_LINE_H */

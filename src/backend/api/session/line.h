/*
 * line.h
 *	  The socket to a client, and whether the client is still there.
 *
 * A client that does not read closes its TCP window, for as long as it likes.  But its kernel goes
 * on answering, so the client is still there.  It is gone only when no answer comes to what was
 * sent.  TCP_USER_TIMEOUT would end the connection in both cases.
 *
 * src/backend/api/session/line.h
 */
#ifndef SESSION_LINE_H
#define SESSION_LINE_H

/* What the kernel tells about a connection (TCP_INFO). */
typedef struct LineState
{
	bool waits;             /* the client has not acknowledged all that was sent */
	bool unanswered;        /* data or a window probe was sent, and no answer to it has come yet */
	uint64_t last_heard_ns; /* time since the last answer of any kind */
} LineState;

typedef struct Line
{
	int socket;
	/*
	 * a client that does not answer for this time is gone; there is no limit if this is UINT64_MAX
	 */
	uint64_t limit_ns;
	/*
	 * when line_is_dead() asks the kernel again, or UINT64_MAX if the client has answered
	 * everything
	 */
	uint64_t next_ns;
	/* when the connection was last checked, if data were unanswered at that time; otherwise 0 */
	uint64_t silent_ns;
	uint64_t unchecked; /* bytes written since line_is_full() found the socket writable */
	uint64_t fresh_ns;  /* until then, line_input() need not ask the kernel */
} Line;

/* What is known about the input that was just read. */
typedef struct LineInput
{
	uint64_t age_ns;   /* a lower bound of its time in the socket; 0 unless that was long */
	bool is_abandoned; /* it is old, and the client has closed its side since */
} LineInput;

/*
 * A client that has not answered for `limit_ms` counts as gone.  If `limit_ms` is 0 or less, no
 * client ever counts as gone.
 */
extern void line_set_up(Line *line, int socket, int64_t limit_ms);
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
extern void line_sent(Line *line, uint64_t now_ns);
/*
 * Returns true if the client is gone.  Call it in each turn.  It makes no system call before the
 * time line->next_ns.
 */
extern bool line_is_dead(Line *line, uint64_t now_ns);
/* The part of line_is_dead() that makes no system call. */
extern bool line_judge(Line *line, LineState state, uint64_t now_ns);

#endif /* SESSION_LINE_H */

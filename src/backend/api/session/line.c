/*
 * line.c
 *	  The socket to a client, and whether the client is still there.
 *
 * src/backend/api/session/line.c
 */
#include "rusd.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "base/utils/socket.h"
#include "line.h"

#define NS_PER_MS 1000000
/* line_is_full() asks the kernel once per so many bytes. */
#define UNCHECKED_MAX (8 * 1024)
/* Input counts as old after this time.  The kernel measures it in ticks, of at most TICK_MS. */
#define INPUT_OLD_MS 50
#define TICK_MS 10
/* See line_limit_input(). */
#define INPUT_AUTOTUNED (256 * 1024)
/*
 * After this idle time the kernel sends a probe, and then another one after each interval.  A packet
 * may be lost, so the client is gone only if it answers none of them.
 */
#define KEEPALIVE_IDLE_S 30
#define KEEPALIVE_INTERVAL_S 10
#define KEEPALIVE_PROBES 3

void
line_set_up(Line *line, int socket, int64_t limit_ms)
{
	*line = (Line){.socket = socket,
				   .limit_ns = limit_ms > 0 ? (uint64_t) limit_ms * NS_PER_MS : UINT64_MAX,
				   .next_ns = UINT64_MAX};
	socket_set_up(socket);
	socket_set(socket, SOL_SOCKET, SO_KEEPALIVE, 1);
	socket_set(socket, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_S);
	socket_set(socket, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S);
	socket_set(socket, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES);
}

void
line_limit_output(const Line *line, int unsent)
{
	socket_set(line->socket, IPPROTO_TCP, TCP_NOTSENT_LOWAT, unsent);
}

bool
line_is_full(Line *line)
{
	if (line->unchecked < UNCHECKED_MAX)
		return false;
	if (poll(&(struct pollfd){.fd = line->socket, .events = POLLOUT}, 1, 0) == 0)
		return true;
	line->unchecked = 0;
	return false;
}

void
line_limit_input(const Line *line, uint64_t share)
{
	if (share < INPUT_AUTOTUNED)
		socket_set(line->socket, SOL_SOCKET, SO_RCVBUF, (int) share);
}

/*
 * The kernel knows when the last data arrived, and all earlier bytes are at least as old.  A Unix
 * socket has no such time.
 */
LineInput
line_input(Line *line, uint64_t now_ns)
{
	struct tcp_info info;
	socklen_t length = sizeof(info);

	if (likely(now_ns < line->fresh_ns))
		return (LineInput){.age_ns = 0};
	if (getsockopt(line->socket, IPPROTO_TCP, TCP_INFO, &info, &length) != 0 ||
		info.tcpi_last_data_recv < INPUT_OLD_MS)
	{
		line->fresh_ns = now_ns + (uint64_t) INPUT_OLD_MS * NS_PER_MS;
		return (LineInput){.age_ns = 0};
	}
	return (LineInput){.age_ns = (uint64_t) (info.tcpi_last_data_recv - TICK_MS) * NS_PER_MS,
					   .is_abandoned =
						   info.tcpi_state == TCP_CLOSE_WAIT || info.tcpi_state == TCP_CLOSE};
}

void
line_sent(Line *line, uint64_t now_ns)
{
	if (line->next_ns == UINT64_MAX && line->limit_ns != UINT64_MAX)
		line->next_ns = now_ns + line->limit_ns;
}

/*
 * Returns true if the client is gone.  An answer may still be on its way, so it is not enough to
 * check the connection once.  The client is gone if data were unanswered at the previous check and
 * also at this one, and if nothing has come from the client between the two checks.
 */
bool
line_judge(Line *line, LineState state, uint64_t now_ns)
{
	if (state.unanswered && line->silent_ns != 0 && state.last_heard_ns >= now_ns - line->silent_ns)
		return true;
	line->silent_ns = state.unanswered ? now_ns : 0;
	line->next_ns = state.waits ? now_ns + line->limit_ns : UINT64_MAX;
	return false;
}

bool
line_is_dead(Line *line, uint64_t now_ns)
{
	struct tcp_info info;
	socklen_t length = sizeof(info);
	int queued = 0;
	LineState state;

	if (likely(now_ns < line->next_ns))
		return false;
	/* A unix socket has no TCP_INFO, but reports at once when the client is gone. */
	if (getsockopt(line->socket, IPPROTO_TCP, TCP_INFO, &info, &length) != 0 ||
		ioctl(line->socket, SIOCOUTQ, &queued) != 0)
	{
		line->limit_ns = line->next_ns = UINT64_MAX;
		return false;
	}
	state = (LineState){.waits = queued > 0,
						.unanswered = info.tcpi_unacked > 0 || info.tcpi_probes > 0,
						.last_heard_ns = (uint64_t) info.tcpi_last_ack_recv * NS_PER_MS};
	return line_judge(line, state, now_ns);
}

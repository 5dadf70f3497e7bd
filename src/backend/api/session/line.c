/*
 * line.c
 *	  The socket to a client.
 *
 * src/backend/api/session/line.c
 */
#include "rusd.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include "base/utils/socket.h"
#include "line.h"

/* line_is_full() asks the kernel once per so many bytes. */
#define UNCHECKED_MAX (8 * 1024)
/* Input counts as old after this time.  The kernel measures it in ticks, of at most TICK_MS. */
#define INPUT_OLD_MS 50
#define TICK_MS 10
/* See line_limit_input(). */
#define INPUT_AUTOTUNED (256 * 1024)
/*
 * An idle connection survives an outage of 4 minutes, and a dead one is closed after 5.  That is no
 * less than with etcd, whose probe interval depends on the Go version.
 */
#define KEEPALIVE_IDLE_S 15
#define KEEPALIVE_INTERVAL_S 15
#define KEEPALIVE_PROBES 19
/* The first 15 s of a silence prove nothing, because no probe has been sent yet. */
#define UNREACHABLE_SILENCE_MS ((KEEPALIVE_IDLE_S + 30) * 1000)
/* The latest probe or retransmission may still be in flight. */
#define UNREACHABLE_ATTEMPTS 2

void
line_set_up(Line *line, int socket)
{
	*line = (Line){.socket = socket};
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
	/* An emulator may fill only its first bytes. */
	struct tcp_info info = {0};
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

bool
line_has_input(const Line *line)
{
	char byte;

	return recv(line->socket, &byte, 1, MSG_PEEK | MSG_DONTWAIT) > 0;
}

/*
 * Silence alone is not enough, because zero window probes and retransmissions back off to 2 minutes.
 * Any acknowledgement resets tcpi_probes, but only one of new data resets tcpi_retransmits.
 */
bool
line_is_unreachable(const Line *line)
{
	struct tcp_info info = {0};
	uint32_t silence_ms;

	/* It fails for a Unix socket. */
	(void) getsockopt(line->socket, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)});
	silence_ms = Min(info.tcpi_last_ack_recv, info.tcpi_last_data_recv);
	return silence_ms >= UNREACHABLE_SILENCE_MS &&
		   (info.tcpi_probes >= UNREACHABLE_ATTEMPTS ||
			(info.tcpi_retransmits >= UNREACHABLE_ATTEMPTS &&
			 info.tcpi_last_data_sent < silence_ms));
}

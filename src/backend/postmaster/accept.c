/*
 * accept.c
 *	  Accepts connections, queues TLS handshakes, and hands each connection to a process.
 *
 * src/backend/postmaster/accept.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "base/utils/log.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"

/* ==== connections that wait for their handshake ==== */

/*
 * Usually one connection waits here, and all others in the accept queue.  But if handshakes take
 * long, their clients may be silent on purpose, and others may be behind them in that queue.  Then
 * all connections are accepted, so that the others get their turn.
 */

#define ORIGIN_OF_NOBODY UINT64_MAX /* a multicast address */
#define TELL_AGAIN_NS (60 * NS_PER_S)

bool
accepting_holds(void)
{
	return held_count > 0;
}

/* Logs that connections wait, but not again and again while many clients connect. */
static void
tell_of_waiting(void)
{
	static uint64_t told_ns;
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);

	if (told_ns != 0 && now_ns - told_ns < TELL_AGAIN_NS)
		return;
	told_ns = now_ns;
	log_info("--max-handshakes reached: further TLS connections wait",
			 LOG_INTEGER("max-handshakes", config.max_handshakes));
}

static uint32_t
held_capacity(void)
{
	struct rlimit files = {.rlim_cur = 0};

	/* The postmaster needs descriptors for other things, too. */
	(void) getrlimit(RLIMIT_NOFILE, &files);
	return (uint32_t) Min(files.rlim_cur / 2, HELD_MAX);
}

/* Returns false if so many connections from this address wait that there is no place for one more. */
static bool
held_add(int socket, uint32_t listen_number, uint64_t origin)
{
	uint32_t own = 0;

	tell_of_waiting();
	for (uint32_t i = 0; i < held_count; i++)
		own += held[i].origin == origin;
	if (own + held_count >= held_capacity())
		return false;
	held[held_count++] = (Held){.socket = socket, .listen_number = listen_number, .origin = origin};
	return true;
}

/* ==== connections ==== */

static uint64_t again_ns; /* when to accept again after an error; 0: there was none */

bool
accepting_is_paused(void)
{
	if (again_ns == 0)
		return false;
	if (clock_os.monotonic_ns(&clock_os) < again_ns)
		return true;
	again_ns = 0;
	return false;
}

/* Members never wait for a handshake, and responders have their own limit. */
static bool
has_limited_handshake(const ListenSocket *listen_socket)
{
	return listen_socket->transport != TRANSPORT_PLAIN &&
		   listen_socket->listener != LISTENER_PEER && node.state != NODE_STARTUP;
}

bool
accepting_may(const ListenSocket *listen_socket)
{
	/* Only many addresses can fill the table, as after a restart.  They wait in the accept queue. */
	return !has_limited_handshake(listen_socket) || held_count == 0 ||
		   (handshakes_take_long() && held_count < held_capacity());
}

/*
 * While this member asks the other members about the cluster, it cannot answer their questions.  So
 * it closes their connections at once.  Otherwise members that start together would wait for each
 * other.
 */
void
accepting_turn_away(const ListenSocket *listen_socket)
{
	int socket;

	while ((socket = accept4(listen_socket->fd, NULL, NULL, SOCK_CLOEXEC)) >= 0)
		close(socket);
}

/*
 * Returns a number for the address, without its port.  A host with IPv6 often has all addresses of a
 * network, so they count as one.
 */
static uint64_t
origin_of(const struct sockaddr_storage *address)
{
	const struct in6_addr *ipv6 = &((const struct sockaddr_in6 *) address)->sin6_addr;
	uint64_t network;
	uint32_t ipv4;

	if (address->ss_family == AF_INET)
		return ((const struct sockaddr_in *) address)->sin_addr.s_addr;
	if (address->ss_family != AF_INET6)
		return ORIGIN_UNIX;
	if (IN6_IS_ADDR_V4MAPPED(ipv6))
	{
		memcpy(&ipv4, ipv6->s6_addr + 12, sizeof(ipv4));
		return ipv4;
	}
	memcpy(&network, ipv6, sizeof(network));
	/* That of ::1 is 0. */
	return network != 0 ? network : 1;
}

/* Writes the address of a client to buffer, for example "127.0.0.1:41234". */
static void
listen_peer_name(const struct sockaddr_storage *address, char *buffer, size_t size)
{
	char host[INET6_ADDRSTRLEN] = "?";

	if (address->ss_family == AF_INET)
	{
		const struct sockaddr_in *in = (const struct sockaddr_in *) address;

		inet_ntop(AF_INET, &in->sin_addr, host, sizeof(host));
		snprintf(buffer, size, "%s:%u", host, ntohs(in->sin_port));
	}
	else if (address->ss_family == AF_INET6)
	{
		const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *) address;
		bool is_ipv4 = IN6_IS_ADDR_V4MAPPED(&in6->sin6_addr);

		if (is_ipv4)
			inet_ntop(AF_INET, in6->sin6_addr.s6_addr + 12, host, sizeof(host));
		else
			inet_ntop(AF_INET6, &in6->sin6_addr, host, sizeof(host));
		snprintf(buffer, size, is_ipv4 ? "%s:%u" : "[%s]:%u", host, ntohs(in6->sin6_port));
	}
	else
		snprintf(buffer, size, "%s", address->ss_family == AF_UNIX ? "unix" : "?");
}

static void
dispatch_peer(const Connection *connection)
{
	uint32_t slot;

	links_make_room(node.shm);
	if (!slot_allocate_link(node.shm, LINK_ACCEPTED, 0, &slot))
	{
		accepting_refuse(connection->socket, "all peer connection slots are in use");
		return;
	}
	logging_connection(slot, connection->peer);
	if (child_start(node.shm, PROC_PEER, slot, connection) != 0)
		close(connection->socket);
	else
	{
		pool_fork_failed(false);
		node_free_slot(slot);
		accepting_refuse(connection->socket, "could not fork a peer process");
	}
}

static void
serve_connection(int socket, uint32_t listen_number, const struct sockaddr_storage *address)
{
	const ListenSocket *listen_socket = &listen_sockets[listen_number];
	Connection connection = {.socket = socket,
							 .origin = origin_of(address),
							 .listener = listen_socket->listener,
							 .transport = listen_socket->transport,
							 .serves = listen_socket->serves,
							 .listen_number = listen_number};

	listen_peer_name(address, connection.peer, sizeof(connection.peer));
	if (connection.transport != TRANSPORT_PLAIN)
		(void) tls_contexts_look();
	node_free_dead_slots();
	if (node.state == NODE_STARTUP)
		responder_start(&connection);
	else if (connection.listener == LISTENER_PEER)
		dispatch_peer(&connection);
	else
		accepting_dispatch(&connection);
}

void
accepting_serve_held(void)
{
	uint64_t crowded = 0; /* an address that has to wait */
	uint32_t i = 0;

	while (i < held_count)
	{
		struct sockaddr_storage address;
		socklen_t length = sizeof(address);
		Held next = held[i];
		uint8_t byte;

		if ((i > 0 && next.origin == crowded) || !handshakes_have_room(next.origin))
		{
			/* If there is no room for an address without handshakes, there is none for anybody. */
			if (next.origin != crowded && !handshakes_have_room(ORIGIN_OF_NOBODY))
				return;
			crowded = next.origin;
			i++;
			continue;
		}
		/* The new process closes those that are still in the list. */
		held_count--;
		memmove(&held[i], &held[i + 1], (held_count - i) * sizeof(Held));
		/* The client may have gone meanwhile. */
		if (recv(next.socket, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0 ||
			getpeername(next.socket, (struct sockaddr *) &address, &length) != 0)
			close(next.socket);
		else
			serve_connection(next.socket, next.listen_number, &address);
	}
}

void
accepting_take(const ListenSocket *listen_socket)
{
	uint32_t number = (uint32_t) (listen_socket - listen_sockets);

	/*
	 * Accepts only a few at a time, so that children are reaped even if very many connections come.
	 */
	for (int i = 0; i < 64; i++)
	{
		struct sockaddr_storage address;
		socklen_t length = sizeof(address);
		int socket;

		if (!accepting_may(listen_socket))
			return;
		socket = accept4(listen_socket->fd, (struct sockaddr *) &address, &length,
						 SOCK_NONBLOCK | SOCK_CLOEXEC);

		if (socket >= 0)
		{
			if (!has_limited_handshake(listen_socket) || handshakes_have_room(origin_of(&address)))
				serve_connection(socket, number, &address);
			else if (!held_add(socket, number, origin_of(&address)))
				accepting_refuse(socket, "too many pending handshakes from this address");
			continue;
		}
		if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED)
		{
			/*
			 * Accept no connection for a moment after accept() has failed.  Otherwise ppoll() would
			 * report the same socket again and again.
			 */
			again_ns = clock_os.monotonic_ns(&clock_os) + HOUSEKEEPING_MS * NS_PER_MS;
			log_warn("could not accept a connection", LOG_TEXT("address", listen_socket->address),
					 LOG_ERRNO(errno));
		}
		return;
	}
}

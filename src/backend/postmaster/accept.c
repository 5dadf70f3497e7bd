/*
 * accept.c
 *	  Accepts connections, and decides when each one gets a process.
 *
 * A connection waits in the accept queue (queue.c) until its client has sent something and the
 * backends can take it (admission.c).  So an overload builds up here, where a client that gives up
 * has cost nothing, and not in front of the clients that are already connected.
 *
 * The order is adaptive LIFO (Maurer, "Fail at Scale", 2015): oldest first, but newest first while a
 * list is standing in the sense of CoDel, because the oldest clients are then about to give up.
 * Unlike CoDel, it drops a waiting client only from a full queue.  As in FQ-CoDel, sparse sources go first, so one
 * address cannot crowd out the others.  Among them, addresses that are already connected go first
 * (session-based admission control): a client that needs two connections, and gets only one, closes
 * that too and starts again.
 *
 * src/backend/postmaster/accept.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/activity/metrics.h"
#include "base/port/clock.h"
#include "base/utils/log.h"
#include "bootstrap/startup/memorylimit.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"

/* A list whose oldest connection has waited this long is standing.  This is CoDel's interval. */
#define STANDING_NS (100 * NS_PER_MS)
#define SILENT_NS (10 * NS_PER_S)
/* Backends do not signal that they can take more, so it is polled. */
#define CAPACITY_POLL_MS 5
/* Per listener and iteration, so that children are reaped even if very many connections come. */
#define ACCEPTS_MAX 256
/* Clients leave this part of the queue to peers, probes and silent connections. */
#define RESERVE_DIVISOR 8
#define ORIGIN_OF_NOBODY UINT64_MAX /* a multicast address */
#define TELL_AGAIN_NS (60 * NS_PER_S)

static uint64_t again_ns;         /* when to accept again after an error; 0: there was none */
static uint64_t backlog_until_ns; /* no backend is forked until then */

/* ==== addresses ==== */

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

/* ==== entering the queue ==== */

static uint32_t
clients_waiting(void)
{
	return queue_length(QUEUE_CONNECTED) + queue_length(QUEUE_SPARSE) + queue_length(QUEUE_BULK);
}

static uint32_t
clients_capacity(void)
{
	uint32_t capacity = queue_capacity();

	return capacity - capacity / RESERVE_DIVISOR;
}

static bool
has_waited(QueueList list, uint64_t duration_ns, uint64_t now_ns)
{
	const Queued *oldest = queue_next(list, NULL, false);

	return oldest != NULL && now_ns - oldest->since_ns >= duration_ns;
}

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

bool
accepting_may(const ListenSocket *listen_socket)
{
	/* Further clients wait in the kernel, unless a flood from some addresses may be in their way. */
	return listen_socket->listener != LISTENER_CLIENT || listen_socket->inode != 0 ||
		   clients_waiting() == 0 || clients_waiting() < clients_capacity() ||
		   has_waited(QUEUE_BULK, NS_PER_S, clock_os.monotonic_ns(&clock_os));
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

static bool
begins_with(const char *first, ssize_t length, const char *text)
{
	return length >= (ssize_t) strlen(text) && memcmp(first, text, strlen(text)) == 0;
}

static bool
is_probe(const char *first, ssize_t length)
{
	static const char *const probes[] = {"GET /health",  "GET /livez",      "GET /readyz", "HEAD ",
										 "GET /metrics", "GET /conditions", "OPTIONS "};

	for (size_t i = 0; i < lengthof(probes); i++)
		if (begins_with(first, length, probes[i]))
			return true;
	return false;
}

/*
 * Nothing displaces entries of QUEUE_URGENT.  So connections that may have to wait there for a handshake,
 * a relay or a slot get only half of the reserve [pm-7].
 */
static bool
urgent_may_wait(void)
{
	return queue_length(QUEUE_URGENT) < queue_capacity() / RESERVE_DIVISOR / 2;
}

static bool
is_urgent(const Queued *entry, const ListenSocket *listen_socket)
{
	if (listen_socket->listener == LISTENER_PEER)
		return true;
	return (entry->is_probe || entry->origin == ORIGIN_UNIX) &&
		   ((listen_socket->transport == TRANSPORT_PLAIN &&
			 (listen_socket->listener != LISTENER_METRICS || node.state != NODE_RUN ||
			  relay_is_available(TRANSPORT_PLAIN))) ||
			urgent_may_wait());
}

/* Moves a silent connection on if it has input [pm-12].  Returns false if it is still silent. */
static bool
classify(Queued *entry, uint64_t now_ns)
{
	const ListenSocket *listen_socket = &listen_sockets[entry->listen_number];
	char first[16];
	ssize_t length = recv(entry->socket, first, sizeof(first), MSG_PEEK | MSG_DONTWAIT);

	if (length < 0 && (errno == EAGAIN || errno == EINTR))
		return false;
	entry->is_probe = listen_socket->listener == LISTENER_METRICS || is_probe(first, length);
	entry->needs_dialogue = begins_with(first, length, TLS_HANDSHAKE_PREFIX) ||
							begins_with(first, length, HTTP2_PREFIX);
	if (length <= 0)
		close(queue_remove(entry));
	else if (is_urgent(entry, listen_socket))
		queue_move(entry, QUEUE_URGENT, now_ns);
	else if (queue_waiting_from(entry->origin) == 0)
		queue_move(entry, admission_has_connection(entry->origin) ? QUEUE_CONNECTED : QUEUE_SPARSE,
				   now_ns);
	else
		queue_move(entry, QUEUE_BULK, now_ns);
	return true;
}

static void
drop_abandoned(Queued *entry)
{
	close(queue_remove(entry));
	accepting_count(COUNTER_CONNECTIONS_ABANDONED);
}

/*
 * An HTTP/1 client that has closed its side may still want the response, and only a write would
 * show that it has left.  It gets the benefit of the doubt unless others are waiting.
 */
static bool
is_abandoned(const Queued *entry, uint64_t now_ns)
{
	return entry->is_reset || (entry->is_closed && (entry->needs_dialogue ||
													has_waited(entry->list, STANDING_NS, now_ns)));
}

static void
take_events(uint64_t now_ns)
{
	Queued *changed[QUEUE_POLL_MAX];
	uint32_t count = QUEUE_POLL_MAX;
	/* Clients that keep sending must not keep the postmaster in this loop. */
	uint32_t left = queue_length(QUEUE_SILENT) + queue_length(QUEUE_URGENT) + clients_waiting();

	for (; count == QUEUE_POLL_MAX && left > 0; left -= Min(left, count))
	{
		count = queue_poll(changed);
		for (uint32_t i = 0; i < count; i++)
		{
			if (changed[i]->list == QUEUE_SILENT)
				(void) classify(changed[i], now_ns);
			if (changed[i]->list != QUEUE_NONE && is_abandoned(changed[i], now_ns))
				drop_abandoned(changed[i]);
		}
	}
}

/* Closes the oldest silent connection, unless its first bytes have just come. */
static void
end_oldest_silence(uint64_t now_ns)
{
	Queued *oldest = queue_next(QUEUE_SILENT, NULL, false);

	if (!classify(oldest, now_ns))
		close(queue_remove(oldest));
}

static void
refuse_last_client(void)
{
	QueueList list = QUEUE_BULK;

	Assert(clients_waiting() > 0);
	while (queue_length(list) == 0)
		list--;
	accepting_refuse(queue_remove(queue_next(list, NULL, false)), "the accept queue is full");
}

/*
 * In a full queue, a new connection displaces the client that would be served last if clients have
 * entered the reserve, and else the connection that has been silent longest [pm-7].
 */
static bool
make_room(uint32_t capacity, uint64_t now_ns)
{
	while (queue_length(QUEUE_SILENT) + queue_length(QUEUE_URGENT) + clients_waiting() >= capacity)
	{
		if (clients_waiting() > clients_capacity())
			refuse_last_client();
		else if (queue_length(QUEUE_SILENT) > 0)
			end_oldest_silence(now_ns);
		else
			return false;
	}
	return true;
}

void
accepting_take(const ListenSocket *listen_socket)
{
	uint32_t number = (uint32_t) (listen_socket - listen_sockets), capacity = queue_capacity();
	/* The connections of one batch are all silent until take_events(), and must fit the reserve. */
	uint32_t batch = Min(Max(capacity / RESERVE_DIVISOR, 1), ACCEPTS_MAX);
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);

	for (uint32_t i = 0; i < batch; i++)
	{
		struct sockaddr_storage address;
		socklen_t length = sizeof(address);
		int socket = accept4(listen_socket->fd, (struct sockaddr *) &address, &length,
							 SOCK_NONBLOCK | SOCK_CLOEXEC);

		if (socket >= 0)
		{
			if (!make_room(capacity, now_ns) ||
				!queue_add(socket, number, origin_of(&address), now_ns))
				accepting_refuse(socket, "the accept queue is full");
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

/* ==== leaving the queue ==== */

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
	if (child_start(PROC_PEER, slot, connection) != 0)
		close(connection->socket);
	else
	{
		pool_fork_failed(false);
		node_free_slot(slot);
		accepting_refuse(connection->socket, "could not fork a peer process");
	}
}

static void
serve_connection(Queued *entry, uint64_t now_ns)
{
	const ListenSocket *listen_socket = &listen_sockets[entry->listen_number];
	Connection connection = {.socket = entry->socket,
							 .origin = entry->origin,
							 .listener = listen_socket->listener,
							 .transport = listen_socket->transport,
							 .serves = listen_socket->serves,
							 .listen_number = entry->listen_number,
							 .is_exposed = listen_socket->is_exposed,
							 .is_urgent = entry->list == QUEUE_URGENT,
							 .prefers_pool =
								 entry->is_probe || entry->is_closed || now_ns < backlog_until_ns};
	struct sockaddr_storage address;
	socklen_t length = sizeof(address);

	if (getpeername(entry->socket, (struct sockaddr *) &address, &length) != 0)
	{
		drop_abandoned(entry);
		return;
	}
	/* A new process closes the sockets that are still in the queue. */
	(void) queue_remove(entry);
	if (!connection.is_urgent && now_ns < backlog_until_ns)
		accepting_count(COUNTER_ACCEPT_BACKLOG);
	listen_peer_name(&address, connection.peer, sizeof(connection.peer));
	if (connection.transport != TRANSPORT_PLAIN)
		(void) tls_contexts_look();
	node_free_dead_slots();
	if (node.state == NODE_STARTUP)
		responder_start(&connection);
	else if (connection.listener == LISTENER_PEER)
		dispatch_peer(&connection);
	else if (connection.listener == LISTENER_METRICS && !relay_attach(&connection))
		accepting_refuse(connection.socket, "could not pass it to the metrics relay");
	else
		accepting_dispatch(&connection);
}

static bool
is_time_to_tell(uint64_t *told_ns, uint64_t now_ns)
{
	if (*told_ns != 0 && now_ns - *told_ns < TELL_AGAIN_NS)
		return false;
	*told_ns = now_ns;
	return true;
}

/* What one pass over a list has learnt of --max-handshakes, so that a long list costs little. */
typedef struct HandshakeLimit
{
	uint64_t origin; /* has to wait */
	bool is_for_all;
} HandshakeLimit;

/* Peers never wait for a handshake, and responders have their own limit. */
static bool
may_begin(const Queued *entry, HandshakeLimit *limit, uint64_t now_ns)
{
	static uint64_t told_ns;
	const ListenSocket *listen_socket = &listen_sockets[entry->listen_number];

	if (node.state == NODE_STARTUP)
		return responder_is_available(listen_socket->listener, now_ns);
	if (listen_socket->listener == LISTENER_METRICS &&
		!relay_is_available(listen_socket->transport))
		return false;
	if (listen_socket->transport == TRANSPORT_PLAIN || listen_socket->listener == LISTENER_PEER)
		return true;
	if (limit->is_for_all || entry->origin == limit->origin)
		return false;
	if (handshakes_can_admit(entry->origin))
		return true;
	accepting_count(COUNTER_HANDSHAKE_WAITS);
	*limit = (HandshakeLimit){entry->origin, !handshakes_can_admit(ORIGIN_OF_NOBODY)};
	if (is_time_to_tell(&told_ns, now_ns))
		log_info("--max-handshakes reached: further TLS connections wait",
				 LOG_INTEGER("max-handshakes", config.max_handshakes));
	return false;
}

static bool
waits_for_slot(const Queued *entry, uint64_t now_ns)
{
	const Connection connection = {.socket = entry->socket,
								   .origin = entry->origin,
								   .listener = listen_sockets[entry->listen_number].listener};

	return node.state == NODE_RUN && connection.listener != LISTENER_PEER &&
		   admission_must_wait(&connection, now_ns) &&
		   (entry->list != QUEUE_URGENT || urgent_may_wait());
}

/* Serves up to `room` connections.  Returns how much of it is left. */
static uint32_t
serve_list(QueueList list, uint32_t room, uint64_t now_ns)
{
	HandshakeLimit limit = {.origin = ORIGIN_OF_NOBODY};
	bool newest_first = has_waited(list, STANDING_NS, now_ns);
	Queued *next = queue_next(list, NULL, newest_first);

	while (next != NULL && room > 0)
	{
		Queued *entry = next;

		next = queue_next(list, entry, newest_first);
		if (!may_begin(entry, &limit, now_ns) || waits_for_slot(entry, now_ns))
			continue;
		serve_connection(entry, now_ns);
		room--;
	}
	return room;
}

/* Returns how many clients may leave the queue, and notes a backlog if more are waiting. */
static uint32_t
room_for_clients(uint64_t now_ns)
{
	static uint64_t told_ns;
	uint32_t room = node.state == NODE_STARTUP ? ACCEPTS_MAX : newcomers_available(now_ns);

	if (node.state == NODE_RUN && memory_limit_delays_clients(node.shm, now_ns))
	{
		if (is_time_to_tell(&told_ns, now_ns))
			log_info("new connections wait until the shared buffers have returned borrowed memory");
		return 0;
	}
	if (clients_waiting() <= room)
		return room;
	backlog_until_ns = now_ns + STANDING_NS;
	for (QueueList list = QUEUE_CONNECTED; list < QUEUE_NONE; list++)
		if (has_waited(list, NS_PER_S, now_ns) && is_time_to_tell(&told_ns, now_ns))
			log_warn("clients connect faster than this member can serve them: the newest go first",
					 LOG_UNSIGNED("waiting", clients_waiting()));
	return room;
}

void
accepting_serve(void)
{
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);
	uint32_t room;

	take_events(now_ns);
	while (queue_length(QUEUE_SILENT) > 0 &&
		   now_ns - queue_next(QUEUE_SILENT, NULL, false)->since_ns >= SILENT_NS)
		end_oldest_silence(now_ns);
	room = clients_waiting() > 0 ? room_for_clients(now_ns) : 0;
	(void) serve_list(QUEUE_URGENT, ACCEPTS_MAX, now_ns);
	for (QueueList list = QUEUE_CONNECTED; list < QUEUE_NONE; list++)
		room = serve_list(list, room, now_ns);
}

int
accepting_wait_ms(int limit_ms)
{
	if (queue_length(QUEUE_URGENT) + clients_waiting() > 0)
		return Min(limit_ms, CAPACITY_POLL_MS);
	return queue_length(QUEUE_SILENT) > 0 ? Min(limit_ms, 1000) : limit_ms;
}

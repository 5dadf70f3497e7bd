/*
 * listen.c
 *	  Listen sockets, and who is accepted at them.
 *
 * src/backend/postmaster/listen.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "activity/metrics.h"
#include "ipc/area.h"
#include "ipc/slot.h"
#include "port/clock.h"
#include "port/resolve.h"
#include "postmaster_int.h"
#include "tls/contexts.h"
#include "utils/config.h"
#include "utils/log.h"

/* ==== sockets ==== */

/* ==== files of unix sockets ==== */

/*
 * The file of a killed server is still there, but refuses connections.  Returns 0 then, or an error
 * number that tells why the file must stay.
 */
static int
reason_to_stay(const struct sockaddr_un *address)
{
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	int error;

	if (fd < 0)
		return errno;
	error = connect(fd, (const struct sockaddr *) address, sizeof(*address)) == 0 ? 0 : errno;
	close(fd);
	if (error == ECONNREFUSED || error == ENOENT)
		return 0;
	/* Another user's server may listen there.  A server whose queue is full causes EAGAIN. */
	return error == EACCES ? EACCES : EADDRINUSE;
}

/* Removes a socket that nobody serves, but no socket in use and no other file. */
static bool
remove_stale(const struct sockaddr_un *address)
{
	struct stat found;
	int reason;

	if (lstat(address->sun_path, &found) != 0)
		return errno == ENOENT;
	if (!S_ISSOCK(found.st_mode))
	{
		errno = EEXIST;
		return false;
	}
	reason = reason_to_stay(address);
	if (reason != 0)
	{
		errno = reason;
		return false;
	}
	return unlink(address->sun_path) == 0 || errno == ENOENT;
}

/*
 * Listens on a unix socket, and replaces one that nobody serves.  listen_close() needs *inode.
 * Returns -1 with errno, for example EADDRINUSE, or EEXIST for a file that is no socket.
 */
static int
listen_unix_open(const char *path, int backlog, uint64_t *inode)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	struct stat made;
	size_t length = strlen(path);
	int fd;
	int error;

	if (length == 0 || length >= sizeof(address.sun_path))
	{
		errno = length == 0 ? EINVAL : ENAMETOOLONG;
		return -1;
	}
	memcpy(address.sun_path, path, length);
	fd = remove_stale(&address) ? socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)
								: -1;
	if (fd < 0)
		return -1;
	if (bind(fd, (const struct sockaddr *) &address, sizeof(address)) == 0 &&
		listen(fd, backlog) == 0 && lstat(path, &made) == 0)
	{
		*inode = made.st_ino;
		return fd;
	}
	error = errno;
	close(fd);
	errno = error;
	return -1;
}

/* ==== all sockets ==== */

/*
 * The postmaster opens the sockets once and keeps them.  Every child closes its copies.
 */

/* The kernel lowers this to net.core.somaxconn. */
#define BACKLOG 65535

ListenSocket listen_sockets[LISTEN_MAX];
int listen_count;

static bool
has_ipv6(void)
{
	int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd >= 0)
		close(fd);
	return fd >= 0;
}

/*
 * As with etcd, 0.0.0.0 and [::] both mean IPv4 and IPv6.  But if another host in the list has the
 * same port, each means its own family only.
 */
static bool
means_both(const ConfigUrl *urls, int count, int number)
{
	const char *host = urls[number].host;

	for (int i = 0; i < count; i++)
		if (strcmp(urls[i].host, host) != 0 && strcmp(urls[i].port, urls[number].port) == 0)
			return false;
	return (strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0) && has_ipv6();
}

static void
keep_socket(int fd, const ConfigUrl *url, Listener listener, Transport transport)
{
	ListenSocket *socket = &listen_sockets[listen_count++];

	*socket = (ListenSocket){.fd = fd, .listener = listener, .transport = transport};
	/* The address is only logged, so a long one may be cut. */
	snprintf(socket->address, sizeof(socket->address), "%.*s", (int) sizeof(socket->address) - 1,
			 url->text);
}

static int
open_address(const struct addrinfo *address, bool both)
{
	int on = 1;
	int only = !both;
	int fd = socket(address->ai_family, address->ai_socktype | SOCK_CLOEXEC | SOCK_NONBLOCK,
					address->ai_protocol);
	int error;

	if (fd < 0)
		return -1;
	/* If a node was killed, its connections in the state TIME_WAIT may still hold the port. */
	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
		(!config.socket_reuse_port ||
		 setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof(on)) == 0) &&
		(address->ai_family != AF_INET6 ||
		 setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &only, sizeof(only)) == 0) &&
		bind(fd, address->ai_addr, address->ai_addrlen) == 0 && listen(fd, BACKLOG) == 0)
		return fd;
	error = errno;
	close(fd);
	errno = error;
	return -1;
}

/* Listens on every address of the URL's host.  "localhost" has one in each family. */
static bool
open_url(const ConfigUrl *url, bool both, Listener listener, Transport transport)
{
	const char *host = both ? "::" : url->host;
	struct addrinfo *found;
	int opened = 0;

	/* As in Go, ::ffff:127.0.0.1 is 127.0.0.1: a socket for IPv6 alone could not be bound to it. */
	if (strncasecmp(host, "::ffff:", 7) == 0 && strchr(host, '.') != NULL)
		host += 7;
	found = resolve_known(host, url->port);
	if (found == NULL)
	{
		log_error("invalid listen address", LOG_TEXT("url", url->text));
		return false;
	}
	for (const struct addrinfo *address = found; address != NULL && listen_count < LISTEN_MAX;
		 address = address->ai_next)
	{
		int fd = open_address(address, both);

		/* Without IPv6, only one address of localhost works, which is enough. */
		if (fd < 0 && (errno == EAFNOSUPPORT || errno == EADDRNOTAVAIL) &&
			(opened > 0 || address->ai_next != NULL))
			continue;
		if (fd < 0)
		{
			log_error("could not listen", LOG_TEXT("url", url->text), LOG_ERRNO(errno));
			resolve_free(found);
			return false;
		}
		keep_socket(fd, url, listener, transport);
		opened++;
	}
	resolve_free(found);
	return opened > 0;
}

static bool
open_unix(const ConfigUrl *url, Listener listener, Transport transport)
{
	uint64_t inode = 0;
	int fd = listen_count < LISTEN_MAX ? listen_unix_open(url->host, BACKLOG, &inode) : -1;

	if (fd < 0)
	{
		log_error("could not listen", LOG_TEXT("url", url->text), LOG_ERRNO(errno));
		return false;
	}
	keep_socket(fd, url, listener, transport);
	listen_sockets[listen_count - 1].inode = inode;
	return true;
}

static bool
same_place(const ConfigUrl *left, const ConfigUrl *right)
{
	return strcmp(left->scheme, right->scheme) != 0 && strcmp(left->host, right->host) == 0 &&
		   strcmp(left->port, right->port) == 0;
}

/*
 * An address that is given with and without TLS has one socket for both.  As with etcd, metrics at
 * a unixs:// URL can also be read without TLS.
 */
static Transport
transport_of(const ConfigUrl *urls, int count, int number, Listener listener)
{
	if (listener == LISTENER_METRICS && strcmp(urls[number].scheme, "unixs") == 0)
		return TRANSPORT_EITHER;
	for (int i = 0; i < count; i++)
	{
		if (i != number && same_place(&urls[i], &urls[number]))
			return TRANSPORT_EITHER;
	}
	return config_url_has_tls(&urls[number]) ? TRANSPORT_TLS : TRANSPORT_PLAIN;
}

static bool
opened_before(const ConfigUrl *urls, int number)
{
	for (int i = 0; i < number; i++)
	{
		if (same_place(&urls[i], &urls[number]))
			return true;
	}
	return false;
}

static bool
open_list(const char *list, Listener listener, Serves serves)
{
	ConfigUrl urls[LISTEN_MAX];
	int count = *list == '\0' ? 0 : config_urls(list, urls, LISTEN_MAX);
	int first = listen_count;

	Check(count >= 0); /* config_parse() has checked the list */
	for (int i = 0; i < count; i++)
	{
		Transport transport = transport_of(urls, count, i, listener);
		bool local = urls[i].scheme[0] == 'u';

		if (!opened_before(urls, i) &&
			!(local ? open_unix(&urls[i], listener, transport)
					: open_url(&urls[i], means_both(urls, count, i), listener, transport)))
			return false;
	}
	for (int i = first; i < listen_count; i++)
		listen_sockets[i].serves = serves;
	return true;
}

bool
listen_open(void)
{
	bool is_apart = *config.listen_client_http_urls != '\0';

	return open_list(config.listen_peer_urls, LISTENER_PEER, SERVES_ALL) &&
		   open_list(config.listen_client_urls, LISTENER_CLIENT,
					 is_apart ? SERVES_GRPC : SERVES_ALL) &&
		   open_list(config.listen_client_http_urls, LISTENER_CLIENT, SERVES_HTTP) &&
		   open_list(config.listen_metrics_urls, LISTENER_METRICS, SERVES_HTTP);
}

void
listen_close(void)
{
	accepting_close_held();
	for (int i = 0; i < listen_count; i++)
	{
		struct sockaddr_un address = {.sun_family = AF_UNSPEC};
		socklen_t length = sizeof(address);
		struct stat found;

		/* Another program may have replaced the file of a unix socket.  Its file must stay. */
		if (getsockname(listen_sockets[i].fd, (struct sockaddr *) &address, &length) == 0 &&
			address.sun_family == AF_UNIX && lstat(address.sun_path, &found) == 0 &&
			found.st_ino == listen_sockets[i].inode)
			(void) unlink(address.sun_path);
		close(listen_sockets[i].fd);
	}
	listen_count = 0;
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

/* ==== connections that wait for their handshake ==== */

/*
 * Usually one connection waits here, and all others in the accept queue.  But if handshakes take
 * long, their clients may be silent on purpose, and others may be behind them in that queue.  Then
 * all connections are accepted, so that the others get their turn.
 */

#define HELD_MAX 2048
#define ORIGIN_OF_NOBODY UINT64_MAX /* a multicast address */
#define TELL_AGAIN_NS (60 * NS_PER_S)

typedef struct Held
{
	int socket;
	uint32_t listen_number;
	uint64_t origin;
} Held;

static Held held[HELD_MAX];
static uint32_t held_count;

bool
accepting_holds(void)
{
	return held_count > 0;
}

void
accepting_close_held(void)
{
	for (uint32_t i = 0; i < held_count; i++)
		close(held[i].socket);
	held_count = 0;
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

/* Members never wait for a handshake. */
static bool
has_limited_handshake(const ListenSocket *listen_socket)
{
	return listen_socket->transport != TRANSPORT_PLAIN && listen_socket->listener != LISTENER_PEER;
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

void
accepting_refuse(int socket, const char *why)
{
	close(socket);
	atomic_fetch_add_explicit(&node.shm->ended_counters[COUNTER_CONNECTIONS_REFUSED], 1,
							  memory_order_relaxed);
	log_warn("rejected a connection", LOG_TEXT("reason", why));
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

void
accepting_dispatch(const Connection *connection)
{
	Admission admission = admission_check(connection);
	bool is_privileged = admission != ADMIT_COMMON || connection->listener == LISTENER_METRICS ||
						 connection->origin == ORIGIN_UNIX;
	uint32_t slot;

	if (admission == ADMIT_NONE)
		accepting_refuse(connection->socket, "--max-connections reached");
	else if (!pool_assign(connection, is_privileged, &slot))
		accepting_refuse(connection->socket, "no backend is available");
	else
	{
		admission_enter(connection, admission, slot);
		close(connection->socket);
	}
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
		endings_free_slot(slot);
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
	if (connection.listener == LISTENER_PEER)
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

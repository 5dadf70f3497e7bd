/*
 * listen.c
 *	  Opens and closes the listen sockets.  accept.c takes their connections.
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

#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "base/ipc/slot.h"
#include "base/port/clock.h"
#include "base/port/resolve.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"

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
		listen_sockets[listen_count - 1].is_exposed = !resolve_is_loopback(url->host);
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

static const char *
bound_host(const ConfigUrl *url)
{
	return strcmp(url->host, "localhost") == 0 ? "127.0.0.1" : url->host;
}

/* True only if binding both must fail, so that no configuration that could start is refused. */
static bool
addresses_collide(const ConfigUrl *a, const ConfigUrl *b)
{
	const char *a_host = bound_host(a), *b_host = bound_host(b);

	if (a->scheme[0] == 'u' || b->scheme[0] == 'u')
		return a->scheme[0] == b->scheme[0] && strcmp(a->host, b->host) == 0;
	if (config.socket_reuse_port || strcmp(a->port, b->port) != 0 || strtol(a->port, NULL, 10) == 0)
		return false;
	return strcmp(a_host, b_host) == 0 ||
		   (strcmp(a_host, "0.0.0.0") == 0 && strchr(b_host, ':') == NULL) ||
		   (strcmp(b_host, "0.0.0.0") == 0 && strchr(a_host, ':') == NULL);
}

/* The URLs from `first` on belong to the same flag, which may give an address with and without TLS. */
static bool
validate_url(const ConfigUrl *urls, int first, int number)
{
	const ConfigUrl *url = &urls[number];
	struct sockaddr_un address;

	if (url->scheme[0] == 'u' && strlen(url->host) >= sizeof(address.sun_path))
	{
		log_error("could not listen", LOG_TEXT("url", url->text), LOG_ERRNO(ENAMETOOLONG));
		return false;
	}
	if (opened_before(urls + first, number - first))
		return true;
	for (int i = 0; i < number; i++)
	{
		if (!addresses_collide(&urls[i], url))
			continue;
		log_error("could not listen: two listen URLs have the same address",
				  LOG_TEXT("url", url->text), LOG_TEXT("other-url", urls[i].text),
				  LOG_ERRNO(EADDRINUSE));
		return false;
	}
	return true;
}

bool
listen_validate(void)
{
	const char *lists[] = {config.listen_peer_urls, config.listen_client_urls,
						   config.listen_client_http_urls, config.listen_metrics_urls};
	ConfigUrl urls[lengthof(lists) * CONFIG_URLS_MAX];
	int count = 0;

	for (size_t i = 0; i < lengthof(lists); i++)
	{
		int first = count;

		if (*lists[i] != '\0')
			count += config_urls(lists[i], urls + first, CONFIG_URLS_MAX);
		Check(count >= first); /* config_parse() has checked the list */
		for (int number = first; number < count; number++)
			if (!validate_url(urls, first, number))
				return false;
	}
	return true;
}

bool
listen_open(void)
{
	bool is_apart = *config.listen_client_http_urls != '\0';

	return queue_open() && open_list(config.listen_peer_urls, LISTENER_PEER, SERVES_ALL) &&
		   open_list(config.listen_client_urls, LISTENER_CLIENT,
					 is_apart ? SERVES_GRPC : SERVES_ALL) &&
		   open_list(config.listen_client_http_urls, LISTENER_CLIENT, SERVES_HTTP) &&
		   open_list(config.listen_metrics_urls, LISTENER_METRICS, SERVES_HTTP);
}

void
listen_close(void)
{
	queue_close();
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

void
accepting_count(int counter)
{
	if (node.shm != NULL)
		atomic_fetch_add_explicit(&node.shm->ended_counters[counter], 1, memory_order_relaxed);
}

void
accepting_refuse(int socket, const char *why)
{
	close(socket);
	accepting_count(COUNTER_CONNECTIONS_REFUSED);
	log_warn("rejected a connection", LOG_TEXT("reason", why));
}

/*
 * resolve.c
 *	  Finds the addresses of a host, the names of an address, and SRV records, by the hosts file and
 *	  DNS.
 *
 * src/backend/port/resolve.c
 */
#ifdef FRONTEND
#include "rusd_fe.h"
#else
#include "rusd.h"
#endif

/* The functions that Debian 12 has are deprecated in Debian 13, where others take their place. */
#define CARES_NO_DEPRECATED
#include <ares.h>
#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <net/if.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <strings.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "port/clock.h"
#include "port/resolve.h"

/* The longest time that a process waits for answers, unless it has a deadline of its own. */
#define DNS_WAIT_NS (UINT64_C(10) * 1000 * 1000 * 1000)

#define DNS_NAME_BYTES 1026 /* the longest name, and a dot */

/* ==== questions to DNS ==== */

/*
 * c-ares reads /etc/resolv.conf, /etc/nsswitch.conf and /etc/hosts anew for each question.  Without
 * the first of them, it asks 127.0.0.1.
 *
 * A question is made between dns_begin() and dns_end(), and its callback is called before dns_end()
 * returns.
 */

/* c-ares 1.18 would wait for 75 s, if the file does not say otherwise. */
#define ASK_AGAIN_MS 2000
#define TRIES 3

/* One for each name server that is asked, and one more if its answer is long. */
#define SOCKETS_MAX 8

/* A stop signal may come just before poll(), so a wait must be short. */
#define LOOK_MS 100
#define MS_PER_S 1000
#define US_PER_MS 1000

static volatile sig_atomic_t is_stopped = 0;

void
resolve_stop(void)
{
	is_stopped = 1;
}

/* Reads the system's configuration.  Returns a status of c-ares. */
static int
dns_begin(ares_channel *channel)
{
	struct ares_options options = {.timeout = ASK_AGAIN_MS, .tries = TRIES};
	int status = ares_library_init(ARES_LIB_INIT_ALL);

	if (status != ARES_SUCCESS)
		return status;
	status = ares_init_options(channel, &options, ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES);
	if (status != ARES_SUCCESS)
		ares_library_cleanup();
	return status;
}

/* Waits for the answers.  What has no answer at the deadline is cancelled. */
static void
dns_end(ares_channel channel, uint64_t deadline_ns)
{
	struct timeval buffer;
	const struct timeval *left;

	/* ares_timeout() returns NULL if no question is open. */
	while ((left = ares_timeout(channel, NULL, &buffer)) != NULL &&
		   clock_os.monotonic_ns(&clock_os) < deadline_ns)
	{
		int left_ms = (int) Min(left->tv_sec, 1) * MS_PER_S + (int) left->tv_usec / US_PER_MS + 1;
		int timeout_ms;
		ares_socket_t sockets[SOCKETS_MAX];
		struct pollfd polled[SOCKETS_MAX];
		int wanted;
		nfds_t count = 0;

		/* Nothing is lost: the process has no request under way while it waits for a name. */
		if (is_stopped)
			_exit(0);
		timeout_ms = Min(left_ms, LOOK_MS);
		wanted = ares_getsock(channel, sockets, SOCKETS_MAX);
		for (int i = 0; i < SOCKETS_MAX; i++)
		{
			int events = (ARES_GETSOCK_READABLE(wanted, i) ? POLLIN : 0) |
						 (ARES_GETSOCK_WRITABLE(wanted, i) ? POLLOUT : 0);

			if (events != 0)
				polled[count++] = (struct pollfd){.fd = sockets[i], .events = (short) events};
		}
		if (poll(polled, count, timeout_ms) <= 0)
			count = 0;
		for (nfds_t i = 0; i < count; i++)
		{
			/* An error is found by reading. */
			bool readable = (polled[i].revents & ~POLLOUT) != 0;
			bool writable = (polled[i].revents & POLLOUT) != 0;

			ares_process_fd(channel, readable ? polled[i].fd : ARES_SOCKET_BAD,
							writable ? polled[i].fd : ARES_SOCKET_BAD);
		}
		/* This asks again what has had no answer for too long. */
		ares_process_fd(channel, ARES_SOCKET_BAD, ARES_SOCKET_BAD);
	}
	ares_destroy(channel);
	ares_library_cleanup();
}

/*
 * c-ares gives up if one of the search domains cannot be asked.  For example "search ." makes no valid
 * name, and a server may refuse a domain.  Returns true if the name shall be asked for once more, as it
 * was written.  Then `absolute` has it with a dot at its end.
 */
static bool
dns_asks_again(int status, const char *name, char absolute[DNS_NAME_BYTES])
{
	size_t length = strlen(name);

	if (status != ARES_EBADNAME && status != ARES_EFORMERR && status != ARES_ESERVFAIL &&
		status != ARES_ENOTIMP && status != ARES_EREFUSED && status != ARES_ECONNREFUSED)
		return false;
	if (length == 0 || length + 2 > DNS_NAME_BYTES || name[length - 1] == '.')
		return false;
	(void) snprintf(absolute, DNS_NAME_BYTES, "%s.", name);
	return true;
}

/* Returns what went wrong, in the words that etcd has for it. */
static const char *
dns_error(int status)
{
	switch (status)
	{
		case ARES_ENOTFOUND:
		case ARES_ENODATA:
			return "no such host";
		case ARES_EDESTRUCTION:
		case ARES_ETIMEOUT:
			return "DNS query timed out";
		default:
			return ares_strerror(status);
	}
}

/* ==== addresses ==== */

/*
 * c-ares puts the addresses in order (RFC 6724).  There may be some that cannot be reached, but
 * trying one costs no time.
 *
 * resolve_path() makes the address of a unix socket.  It asks nobody, but returns the same struct.
 * So the code that connects treats both alike.
 */

typedef struct Address
{
	/* must be first: resolve_free() frees the whole struct by the address of `info` */
	struct addrinfo info;
	struct sockaddr_storage address;
} Address;

/* What the callback of c-ares needs and finds. */
typedef struct Answer
{
	in_port_t port;
	int status;
	struct addrinfo *found;
} Answer;

/* Returns NULL if there is no memory. */
static struct addrinfo *
make_address(const void *address, socklen_t length)
{
	Address *made = calloc(1, sizeof(*made));

	if (made == NULL)
		return NULL;
	memcpy(&made->address, address, length);
	made->info = (struct addrinfo){.ai_family = made->address.ss_family,
								   .ai_socktype = SOCK_STREAM,
								   .ai_addrlen = length,
								   .ai_addr = (struct sockaddr *) &made->address};
	return &made->info;
}

/* ---- what needs no question ---- */

/* A port that is no number becomes 0, to which nobody can connect. */
static in_port_t
read_port(const char *port)
{
	return htons((uint16_t) strtoul(port, NULL, 10));
}

/*
 * Reads an address such as fe80::1%eth0.  A URL has %25 for the percent sign (RFC 6874), and gets
 * here as it was written.
 */
static bool
read_ipv6(const char *host, struct sockaddr_in6 *in6)
{
	char address[INET6_ADDRSTRLEN];
	size_t length = strcspn(host, "%");
	const char *scope = host + length;

	if (length >= sizeof(address))
		return false;
	memcpy(address, host, length);
	address[length] = '\0';
	if (inet_pton(AF_INET6, address, &in6->sin6_addr) != 1)
		return false;
	if (*scope == '\0')
		return true;
	scope++;
	in6->sin6_scope_id = if_nametoindex(scope);
	if (in6->sin6_scope_id == 0 && strncmp(scope, "25", 2) == 0)
		in6->sin6_scope_id = if_nametoindex(scope + 2);
	if (in6->sin6_scope_id == 0)
		in6->sin6_scope_id = (uint32_t) strtoul(scope, NULL, 10);
	return in6->sin6_scope_id != 0;
}

struct addrinfo *
resolve_known(const char *host, const char *port)
{
	struct sockaddr_in in = {.sin_family = AF_INET, .sin_port = read_port(port)};
	struct sockaddr_in6 in6 = {.sin6_family = AF_INET6, .sin6_port = read_port(port)};
	struct addrinfo *found;

	if (inet_pton(AF_INET, host, &in.sin_addr) == 1)
		return make_address(&in, sizeof(in));
	if (read_ipv6(host, &in6))
		return make_address(&in6, sizeof(in6));
	/* This must be this machine, whatever hosts file and DNS say (RFC 6761). */
	if (strcasecmp(host, "localhost") != 0)
		return NULL;
	in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	in6.sin6_addr = in6addr_loopback;
	found = make_address(&in, sizeof(in));
	if (found != NULL)
		found->ai_next = make_address(&in6, sizeof(in6));
	return found;
}

/* ---- the hosts file and DNS ---- */

static void
take_addresses(void *arg, int status, int timeouts, struct ares_addrinfo *result)
{
	Answer *answer = arg;
	struct addrinfo **end = &answer->found;

	(void) timeouts;
	answer->status = status;
	if (result == NULL)
		return;
	for (const struct ares_addrinfo_node *node = result->nodes; node != NULL; node = node->ai_next)
	{
		*end = make_address(node->ai_addr, (socklen_t) node->ai_addrlen);
		if (*end == NULL)
		{
			answer->status = ARES_ENOMEM;
			break;
		}
		if (node->ai_family == AF_INET)
			((struct sockaddr_in *) (void *) (*end)->ai_addr)->sin_port = answer->port;
		else
			((struct sockaddr_in6 *) (void *) (*end)->ai_addr)->sin6_port = answer->port;
		end = &(*end)->ai_next;
	}
	ares_freeaddrinfo(result);
}

static void
ask_for_addresses(const char *host, uint64_t deadline_ns, Answer *answer)
{
	const struct ares_addrinfo_hints hints = {.ai_family = AF_UNSPEC};
	ares_channel channel;

	answer->status = dns_begin(&channel);
	if (answer->status != ARES_SUCCESS)
		return;
	ares_getaddrinfo(channel, host, NULL, &hints, take_addresses, answer);
	dns_end(channel, deadline_ns);
}

struct addrinfo *
resolve_until(const char *host, const char *port, uint64_t deadline_ns,
			  char error[RESOLVE_ERROR_BYTES])
{
	struct addrinfo *known = resolve_known(host, port);
	Answer answer = {.port = read_port(port)};
	char absolute[DNS_NAME_BYTES];

	if (known != NULL)
		return known;
	ask_for_addresses(host, deadline_ns, &answer);
	if (dns_asks_again(answer.status, host, absolute))
		ask_for_addresses(absolute, deadline_ns, &answer);
	if (answer.status == ARES_SUCCESS)
		return answer.found;
	resolve_free(answer.found);
	snprintf(error, RESOLVE_ERROR_BYTES, "lookup %s: %s", host, dns_error(answer.status));
	return NULL;
}

struct addrinfo *
resolve(const char *host, const char *port, char error[RESOLVE_ERROR_BYTES])
{
	return resolve_until(host, port, clock_os.monotonic_ns(&clock_os) + DNS_WAIT_NS, error);
}

/* ---- unix sockets ---- */

struct addrinfo *
resolve_path(const char *path, char error[RESOLVE_ERROR_BYTES])
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	size_t length = strlen(path);
	int problem = length == 0 ? EINVAL : length >= sizeof(address.sun_path) ? ENAMETOOLONG : ENOMEM;
	struct addrinfo *found = NULL;

	if (problem == ENOMEM)
	{
		memcpy(address.sun_path, path, length);
		found = make_address(&address, sizeof(address));
	}
	if (found == NULL)
		snprintf(error, RESOLVE_ERROR_BYTES, "socket %s: %s", path, strerror(problem));
	return found;
}

/* ---- lists of addresses ---- */

bool
resolve_connect(int socket, const struct addrinfo *address, bool (*wait)(void *arg, int socket),
				void *arg)
{
	int problem = 0;
	socklen_t length = sizeof(problem);

	if (connect(socket, address->ai_addr, address->ai_addrlen) == 0)
		return true;
	if (errno != EINPROGRESS)
		return false;
	if (!wait(arg, socket))
		problem = ETIMEDOUT;
	else if (getsockopt(socket, SOL_SOCKET, SO_ERROR, &problem, &length) != 0)
		problem = errno;
	errno = problem;
	return problem == 0;
}

void
resolve_free(struct addrinfo *found)
{
	while (found != NULL)
	{
		struct addrinfo *next = found->ai_next;

		free(found);
		found = next;
	}
}

bool
resolve_meet(const struct addrinfo *left, const struct addrinfo *right)
{
	for (const struct addrinfo *l = left; l != NULL; l = l->ai_next)
	{
		for (const struct addrinfo *r = right; r != NULL; r = r->ai_next)
		{
			if (l->ai_addrlen == r->ai_addrlen &&
				memcmp(l->ai_addr, r->ai_addr, l->ai_addrlen) == 0)
				return true;
		}
	}
	return false;
}

/* ==== names ==== */

/*
 * The hosts file may have several lines for an address.  c-ares 1.18 stops at the first of them, so
 * this file reads them itself.
 */

#define HOSTS_FILE "/etc/hosts"
#define BLANKS " \t\r\n"

typedef struct Asker
{
	bool (*fits)(void *arg, const char *name);
	void *arg;
	bool has_name; /* there was a name */
	bool is_done;  /* one of them fits */
} Asker;

static void
names_offer(Asker *asker, const char *name)
{
	char bare[NI_MAXHOST];
	size_t length = strlen(name);

	if (length > 0 && name[length - 1] == '.')
		length--;
	if (length == 0 || length >= sizeof(bare) || asker->is_done)
		return;
	memcpy(bare, name, length);
	bare[length] = '\0';
	asker->has_name = true;
	asker->is_done = asker->fits(asker->arg, bare);
}

/* ---- the hosts file ---- */

static const void *
names_bytes_of(const struct sockaddr *address, socklen_t *length)
{
	if (address->sa_family == AF_INET)
	{
		*length = sizeof(struct in_addr);
		return &((const struct sockaddr_in *) (const void *) address)->sin_addr;
	}
	*length = sizeof(struct in6_addr);
	return &((const struct sockaddr_in6 *) (const void *) address)->sin6_addr;
}

static bool
names_an_address(const char *text, const struct sockaddr *address)
{
	struct addrinfo *found = resolve_known(text, "0");
	socklen_t length;
	const void *bytes = names_bytes_of(address, &length);
	bool same = found != NULL && found->ai_family == address->sa_family &&
				memcmp(names_bytes_of(found->ai_addr, &length), bytes, length) == 0;

	resolve_free(found);
	return same;
}

static void
ask_hosts_file(const struct sockaddr *address, Asker *asker)
{
	FILE *file = fopen(HOSTS_FILE, "re");
	char *line = NULL;
	size_t size = 0;

	while (file != NULL && !asker->is_done && getline(&line, &size, file) > 0)
	{
		char *rest, *word;

		line[strcspn(line, "#")] = '\0';
		word = strtok_r(line, BLANKS, &rest);
		if (word == NULL || !names_an_address(word, address))
			continue;
		while ((word = strtok_r(NULL, BLANKS, &rest)) != NULL)
			names_offer(asker, word);
	}
	free(line);
	if (file != NULL)
		fclose(file);
}

/* ---- DNS ---- */

/* c-ares has all names among the aliases, the first one too. */
static void
take_names(void *arg, int status, int timeouts, struct hostent *host)
{
	(void) timeouts;
	if (status != ARES_SUCCESS)
		return;
	names_offer(arg, host->h_name);
	for (char **alias = host->h_aliases; *alias != NULL; alias++)
		names_offer(arg, *alias);
}

bool
resolve_names(const char *address, bool (*fits)(void *arg, const char *name), void *arg)
{
	Asker asker = {.fits = fits, .arg = arg};
	struct addrinfo *found = resolve_known(address, "0");
	ares_channel channel;

	if (found == NULL)
		return false;
	ask_hosts_file(found->ai_addr, &asker);
	if (!asker.has_name && dns_begin(&channel) == ARES_SUCCESS)
	{
		socklen_t length;
		const void *bytes = names_bytes_of(found->ai_addr, &length);

		ares_gethostbyaddr(channel, bytes, (int) length, found->ai_family, take_names, &asker);
		dns_end(channel, clock_os.monotonic_ns(&clock_os) + DNS_WAIT_NS);
	}
	resolve_free(found);
	return asker.is_done;
}

/* ==== SRV records ==== */

/* What the callback of c-ares needs and finds. */
typedef struct srv_Answer
{
	SrvRecord *records;
	int max;
	int count;
	int status;
} srv_Answer;

static void
take_records(void *arg, int status, int timeouts, unsigned char *message, int length)
{
	srv_Answer *answer = arg;
	struct ares_srv_reply *all = NULL;

	(void) timeouts;
	answer->status = status == ARES_SUCCESS ? ares_parse_srv_reply(message, length, &all) : status;
	for (const struct ares_srv_reply *record = all; record != NULL; record = record->next)
	{
		SrvRecord *taken = &answer->records[answer->count];
		size_t host_length = strlen(record->host);

		if (host_length > 0 && record->host[host_length - 1] == '.')
			host_length--;
		if (answer->count == answer->max || host_length >= sizeof(taken->target))
		{
			answer->status = ARES_EBADRESP;
			break;
		}
		memcpy(taken->target, record->host, host_length);
		taken->target[host_length] = '\0';
		taken->port = record->port;
		answer->count++;
	}
	if (all != NULL)
		ares_free_data(all);
}

static void
ask_for_records(const char *name, uint64_t deadline_ns, srv_Answer *answer)
{
	ares_channel channel;

	answer->status = dns_begin(&channel);
	if (answer->status != ARES_SUCCESS)
		return;
	ares_search(channel, name, ns_c_in, ns_t_srv, take_records, answer);
	dns_end(channel, deadline_ns);
}

int
srv_lookup(const char *name, SrvRecord *records, int max, char error[SRV_ERROR_BYTES])
{
	srv_Answer answer = {.records = records, .max = max};
	uint64_t deadline_ns = clock_os.monotonic_ns(&clock_os) + DNS_WAIT_NS;
	char absolute[DNS_NAME_BYTES];

	ask_for_records(name, deadline_ns, &answer);
	if (dns_asks_again(answer.status, name, absolute))
		ask_for_records(absolute, deadline_ns, &answer);
	if (answer.status == ARES_SUCCESS && answer.count > 0)
		return answer.count;
	snprintf(error, SRV_ERROR_BYTES, "lookup %.200s: %s", name,
			 answer.status == ARES_SUCCESS    ? dns_error(ARES_ENODATA)
			 : answer.status == ARES_EBADRESP ? "malformed response or too many records"
											  : dns_error(answer.status));
	return -1;
}

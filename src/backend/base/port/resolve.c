/*
 * resolve.c
 *	  Finds the addresses of a host, the names of an address, and SRV records, by the hosts file and
 *	  DNS.
 *
 * src/backend/base/port/resolve.c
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

#include "base/port/clock.h"
#include "base/port/resolve.h"

#define DNS_NAME_BYTES 1026 /* the longest name, and a dot */

#define BLANKS " \t\r\n"

/* ==== resolv.conf(5) ==== */

/*
 * c-ares sends single queries and parses the responses.  Servers, retries and the search list are
 * handled here, because c-ares 1.18 ignores `timeout` and `attempts`, ends a search at the first
 * domain that fails, and waits for a dead server again for each domain.
 */

/* Limits and defaults of resolv.conf(5); SEARCH_BYTES is that of Kubernetes. */
#define SERVERS_MAX 3
#define SEARCH_BYTES 2049
#define NDOTS_MAX 15
#define TIMEOUT_DEFAULT_S 5
#define TIMEOUT_MAX_S 30
#define ATTEMPTS_DEFAULT 2
#define ATTEMPTS_MAX 5

/* The configuration, which is read again for each lookup, and the state of that lookup. */
typedef struct Resolver
{
	char servers[SERVERS_MAX][INET6_ADDRSTRLEN + IF_NAMESIZE];
	int server_count;
	char search[SEARCH_BYTES]; /* domains, separated by blanks */
	int ndots;
	int timeout_s;
	int attempts;
	bool uses_tcp;
	bool dns_before_hosts;
	int first_server; /* the server that has responded last */
	uint64_t deadline_ns;
} Resolver;

static void
parse_number(const char *option, const char *name, int least, int most, int *value)
{
	if (strncmp(option, name, strlen(name)) == 0)
	{
		long number = strtol(option + strlen(name), NULL, 10);

		*value = (int) Min(Max(number, least), most);
	}
}

static void
parse_options(Resolver *resolver, const char *text)
{
	for (; *(text += strspn(text, BLANKS)) != '\0'; text += strcspn(text, BLANKS))
	{
		parse_number(text, "ndots:", 0, NDOTS_MAX, &resolver->ndots);
		parse_number(text, "timeout:", 1, TIMEOUT_MAX_S, &resolver->timeout_s);
		parse_number(text, "attempts:", 1, ATTEMPTS_MAX, &resolver->attempts);
		resolver->uses_tcp |= strncmp(text, "use-vc", strlen("use-vc")) == 0;
	}
}

static void
parse_line(Resolver *resolver, const char *keyword, const char *rest)
{
	if (strcmp(keyword, "nameserver") == 0 && resolver->server_count < SERVERS_MAX)
	{
		char *server = resolver->servers[resolver->server_count];
		struct addrinfo *valid;

		snprintf(server, sizeof(resolver->servers[0]), "%.*s", (int) strcspn(rest, BLANKS), rest);
		valid = resolve_known(server, "0");
		resolver->server_count += valid != NULL;
		resolve_free(valid);
	}
	else if (strcmp(keyword, "search") == 0 || strcmp(keyword, "domain") == 0)
		snprintf(resolver->search, sizeof(resolver->search), "%s", rest);
	else if (strcmp(keyword, "options") == 0)
		parse_options(resolver, rest);
	else if (strcmp(keyword, "hosts") == 0)
	{
		for (; *rest != '\0' && strncmp(rest, "files", strlen("files")) != 0;
			 rest += strcspn(rest, BLANKS), rest += strspn(rest, BLANKS))
			resolver->dns_before_hosts |= strncmp(rest, "dns", strlen("dns")) == 0;
	}
}

static void
parse_file(Resolver *resolver, const char *path)
{
	FILE *file = fopen(path, "re");
	char *line = NULL;
	size_t size = 0;

	if (file == NULL)
		return;
	while (getline(&line, &size, file) > 0)
	{
		char *keyword, *rest;

		line[strcspn(line, "#;")] = '\0';
		keyword = strtok_r(line, BLANKS ":", &rest);
		if (keyword != NULL && rest != NULL)
			parse_line(resolver, keyword, rest + strspn(rest, BLANKS));
	}
	free(line);
	fclose(file);
}

static void
resolver_init(Resolver *resolver, uint64_t deadline_ns)
{
	const char *domains = getenv("LOCALDOMAIN");
	const char *options = getenv("RES_OPTIONS");
	char host[NI_MAXHOST];
	const char *dot = gethostname(host, sizeof(host)) == 0 ? strchr(host, '.') : NULL;

	*resolver = (Resolver){.ndots = 1,
						   .timeout_s = TIMEOUT_DEFAULT_S,
						   .attempts = ATTEMPTS_DEFAULT,
						   .deadline_ns = deadline_ns};
	if (dot != NULL)
		parse_line(resolver, "search", dot + 1);
	parse_file(resolver, "/etc/resolv.conf");
	parse_file(resolver, "/etc/nsswitch.conf");
	if (domains != NULL)
		parse_line(resolver, "search", domains);
	if (options != NULL)
		parse_options(resolver, options);
	if (resolver->server_count == 0)
		parse_line(resolver, "nameserver", "127.0.0.1");
}

/* ==== DNS queries ==== */

/* With the default timeout, one silent server or domain would use up all of RESOLVE_WAIT_NS. */
#define FIRST_TIMEOUT_S 2

/* The first field of each kind of query.  The callback that send() registers sets `status`. */
typedef struct Query
{
	void (*send)(struct Query *query, ares_channel channel, const char *name);
	int status; /* of c-ares */
} Query;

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

static bool (*gives_up)(void *arg);
static void *gives_up_arg;

void
resolve_give_up_if(bool (*condition)(void *arg), void *arg)
{
	gives_up = condition;
	gives_up_arg = arg;
}

static bool
may_wait(uint64_t deadline_ns)
{
	return clock_os.monotonic_ns(&clock_os) < deadline_ns &&
		   (gives_up == NULL || !gives_up(gives_up_arg));
}

/* Waits until the channel has no open query, or until the deadline. */
static void
dns_wait(ares_channel channel, uint64_t deadline_ns)
{
	struct timeval buffer;
	const struct timeval *left;

	/* ares_timeout() returns NULL if no question is open. */
	while ((left = ares_timeout(channel, NULL, &buffer)) != NULL && may_wait(deadline_ns))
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
		/* Processes timeouts. */
		ares_process_fd(channel, ARES_SOCKET_BAD, ARES_SOCKET_BAD);
	}
}

/* Sends the query to one server, once.  If `server` is NULL, consults the hosts file instead. */
static int
query_once(const Resolver *resolver, Query *query, const char *name, const char *server,
		   int timeout_s)
{
	char source[] = {server == NULL ? 'f' : 'b', '\0'};
	struct ares_options options = {.flags = ARES_FLAG_NOCHECKRESP |
											(resolver->uses_tcp ? ARES_FLAG_USEVC : 0),
								   .timeout = timeout_s * MS_PER_S,
								   .tries = 1,
								   .ndomains = 0,
								   .lookups = source};
	ares_channel channel;

	query->status = ares_library_init(ARES_LIB_INIT_ALL);
	if (query->status != ARES_SUCCESS)
		return query->status;
	query->status = ares_init_options(&channel, &options,
									  ARES_OPT_FLAGS | ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES |
										  ARES_OPT_DOMAINS | ARES_OPT_LOOKUPS);
	if (query->status == ARES_SUCCESS)
	{
		if (server != NULL)
			query->status = ares_set_servers_csv(channel, server);
		if (query->status == ARES_SUCCESS)
			query->send(query, channel, name);
		dns_wait(channel, resolver->deadline_ns);
		ares_destroy(channel); /* calls the callback if the query is still open */
	}
	ares_library_cleanup();
	return query->status;
}

static bool
is_negative(int status)
{
	return status == ARES_ENOTFOUND || status == ARES_ENODATA || status == ARES_EBADNAME;
}

/* Tries the servers in turn until one gives a positive or a negative answer. */
static int
query_servers(Resolver *resolver, Query *query, const char *name)
{
	int status = ARES_ECONNREFUSED;

	for (int i = 0; i < resolver->attempts * resolver->server_count; i++)
	{
		int server = (resolver->first_server + i) % resolver->server_count;
		bool is_first = i < resolver->server_count && resolver->attempts > 1;

		if (!may_wait(resolver->deadline_ns))
			return ARES_ETIMEOUT;
		status = query_once(resolver, query, name, resolver->servers[server],
							Min(resolver->timeout_s, is_first ? FIRST_TIMEOUT_S : TIMEOUT_MAX_S));
		if (status == ARES_SUCCESS || is_negative(status))
		{
			resolver->first_server = server;
			break;
		}
	}
	return status;
}

/*
 * One step of a search.  `status` is the result so far.  A server failure outranks a negative
 * answer for another domain, because the name may well exist.
 */
static int
query_domain(Resolver *resolver, Query *query, const char *name, const char *domain, int status)
{
	char absolute[DNS_NAME_BYTES];
	int length;
	int result;

	if (status == ARES_SUCCESS)
		return status;
	length = snprintf(absolute, sizeof(absolute), "%s.%.*s.", name, (int) strcspn(domain, BLANKS),
					  domain);
	if (length >= (int) sizeof(absolute))
		return status;
	while (length > 1 && absolute[length - 2] == '.')
		absolute[--length] = '\0';
	result = query_servers(resolver, query, absolute);
	return is_negative(result) ? status : result;
}

/* Tries the name as it is and in each search domain, until a query succeeds. */
static int
query_search(Resolver *resolver, Query *query, const char *name)
{
	int status = ARES_ENOTFOUND;
	int dots = 0;

	for (const char *dot = name; (dot = strchr(dot, '.')) != NULL; dot++, dots++)
		if (dot[1] == '\0')
			return query_servers(resolver, query, name);
	if (dots >= resolver->ndots)
		status = query_domain(resolver, query, name, "", status);
	for (const char *domain = resolver->search; *(domain += strspn(domain, BLANKS)) != '\0';
		 domain += strcspn(domain, BLANKS))
		status = query_domain(resolver, query, name, domain, status);
	if (dots < resolver->ndots)
		status = query_domain(resolver, query, name, "", status);
	return status;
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
	Query query;
	in_port_t port;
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
	resolve_free(answer->found);
	answer->found = NULL;
	answer->query.status = status;
	if (result == NULL)
		return;
	for (const struct ares_addrinfo_node *node = result->nodes; node != NULL; node = node->ai_next)
	{
		*end = make_address(node->ai_addr, (socklen_t) node->ai_addrlen);
		if (*end == NULL)
		{
			answer->query.status = ARES_ENOMEM;
			break;
		}
		if (node->ai_family == AF_INET)
			((struct sockaddr_in *) (void *) (*end)->ai_addr)->sin_port = answer->port;
		else
			((struct sockaddr_in6 *) (void *) (*end)->ai_addr)->sin6_port = answer->port;
		end = &(*end)->ai_next;
	}
	/* The response had only a CNAME. */
	if (answer->query.status == ARES_SUCCESS && answer->found == NULL)
		answer->query.status = ARES_ENODATA;
	ares_freeaddrinfo(result);
}

static void
ask_for_addresses(Query *query, ares_channel channel, const char *name)
{
	const struct ares_addrinfo_hints hints = {.ai_family = AF_UNSPEC};

	ares_getaddrinfo(channel, name, NULL, &hints, take_addresses, query);
}

struct addrinfo *
resolve_until(const char *host, const char *port, uint64_t deadline_ns,
			  char error[RESOLVE_ERROR_BYTES])
{
	struct addrinfo *known = resolve_known(host, port);
	Answer answer = {.query.send = ask_for_addresses, .port = read_port(port)};
	Resolver resolver;
	int status = ARES_ENOTFOUND;

	if (known != NULL)
		return known;
	resolver_init(&resolver, deadline_ns);
	if (resolver.dns_before_hosts)
		status = query_search(&resolver, &answer.query, host);
	if (status == ARES_SUCCESS ||
		query_once(&resolver, &answer.query, host, NULL, resolver.timeout_s) == ARES_SUCCESS)
		return answer.found;
	if (!resolver.dns_before_hosts)
		status = query_search(&resolver, &answer.query, host);
	if (status == ARES_SUCCESS)
		return answer.found;
	resolve_free(answer.found);
	snprintf(error, RESOLVE_ERROR_BYTES, "lookup %s: %s", host, dns_error(status));
	return NULL;
}

struct addrinfo *
resolve(const char *host, const char *port, char error[RESOLVE_ERROR_BYTES])
{
	return resolve_until(host, port, clock_os.monotonic_ns(&clock_os) + RESOLVE_WAIT_NS, error);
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

typedef struct Asker
{
	Query query;
	const struct sockaddr *address;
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
take_names(void *arg, int status, int timeouts, unsigned char *message, int length)
{
	Asker *asker = arg;
	socklen_t address_length;
	const void *address = names_bytes_of(asker->address, &address_length);
	struct hostent *host;

	(void) timeouts;
	if (status == ARES_SUCCESS)
		status = ares_parse_ptr_reply(message, length, address, (int) address_length,
									  asker->address->sa_family, &host);
	asker->query.status = status;
	if (status != ARES_SUCCESS)
		return;
	names_offer(asker, host->h_name);
	for (char **alias = host->h_aliases; *alias != NULL; alias++)
		names_offer(asker, *alias);
	ares_free_hostent(host);
}

/* Not ares_gethostbyaddr(), which reports a timeout as a negative answer. */
static void
ask_for_names(Query *query, ares_channel channel, const char *name)
{
	ares_query(channel, name, ns_c_in, ns_t_ptr, take_names, query);
}

/* RFC 1035, section 3.5, and RFC 3596, section 2.5. */
static void
reverse_name(const struct sockaddr *address, char name[DNS_NAME_BYTES])
{
	bool is_ipv4 = address->sa_family == AF_INET;
	socklen_t length;
	const uint8_t *bytes = names_bytes_of(address, &length);

	while (length-- > 0)
		name += is_ipv4 ? snprintf(name, sizeof("255."), "%u.", bytes[length])
						: snprintf(name, sizeof("f.f."), "%x.%x.", bytes[length] & 0xf,
								   bytes[length] >> 4);
	snprintf(name, sizeof("in-addr.arpa."), "%s.arpa.", is_ipv4 ? "in-addr" : "ip6");
}

bool
resolve_names(const char *address, bool (*fits)(void *arg, const char *name), void *arg,
			  uint64_t deadline_ns, char error[RESOLVE_ERROR_BYTES])
{
	Asker asker = {.query.send = ask_for_names, .fits = fits, .arg = arg};
	struct addrinfo *found = resolve_known(address, "0");

	error[0] = '\0';
	if (found == NULL)
		return false;
	asker.address = found->ai_addr;
	ask_hosts_file(found->ai_addr, &asker);
	if (!asker.has_name)
	{
		char name[DNS_NAME_BYTES];
		Resolver resolver;
		int status;

		reverse_name(asker.address, name);
		resolver_init(&resolver, deadline_ns);
		status = query_servers(&resolver, &asker.query, name);
		if (status != ARES_SUCCESS)
			snprintf(error, RESOLVE_ERROR_BYTES, "lookup %s: %s", address, dns_error(status));
	}
	resolve_free(found);
	return asker.is_done;
}

/* ==== SRV records ==== */

/* What the callback of c-ares needs and finds. */
typedef struct srv_Answer
{
	Query query;
	SrvRecord *records;
	int max;
	int count;
} srv_Answer;

static void
take_records(void *arg, int status, int timeouts, unsigned char *message, int length)
{
	srv_Answer *answer = arg;
	struct ares_srv_reply *all = NULL;

	(void) timeouts;
	answer->count = 0;
	answer->query.status =
		status == ARES_SUCCESS ? ares_parse_srv_reply(message, length, &all) : status;
	if (answer->query.status == ARES_SUCCESS && all == NULL)
		answer->query.status = ARES_ENODATA;
	for (const struct ares_srv_reply *record = all; record != NULL; record = record->next)
	{
		SrvRecord *taken = &answer->records[answer->count];
		size_t host_length = strlen(record->host);

		if (host_length > 0 && record->host[host_length - 1] == '.')
			host_length--;
		if (answer->count == answer->max || host_length >= sizeof(taken->target))
		{
			answer->query.status = ARES_EBADRESP;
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
ask_for_records(Query *query, ares_channel channel, const char *name)
{
	ares_query(channel, name, ns_c_in, ns_t_srv, take_records, query);
}

int
srv_lookup(const char *name, SrvRecord *records, int max, char error[SRV_ERROR_BYTES])
{
	srv_Answer answer = {.query.send = ask_for_records, .records = records, .max = max};
	Resolver resolver;
	int status;

	resolver_init(&resolver, clock_os.monotonic_ns(&clock_os) + RESOLVE_WAIT_NS);
	status = query_search(&resolver, &answer.query, name);
	if (status == ARES_SUCCESS)
		return answer.count;
	snprintf(error, SRV_ERROR_BYTES, "lookup %.200s: %s", name,
			 status == ARES_EBADRESP ? "malformed response or too many records"
									 : dns_error(status));
	return -1;
}

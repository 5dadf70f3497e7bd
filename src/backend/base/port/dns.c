/*
 * dns.c
 *	  A stub resolver that finds what Go's finds, with concurrent lookups.
 *
 * c-ares sends single queries, matches the responses, falls back to TCP and expands names.  Servers,
 * retries and the search list are handled here, because c-ares 1.18 ignores `timeout` and `attempts`,
 * ends a search at the first domain that fails, and takes a referral for a negative response.
 *
 * Go tries servers and search domains one after another, and may take minutes.  Here they keep their
 * priority, but a slow one does not hold back the next (hedged requests).
 *
 * src/backend/base/port/dns.c
 */
#include "rusd.h"

/* The functions that Debian 12 has are deprecated in Debian 13, where others take their place. */
#define CARES_NO_DEPRECATED
#include <ares.h>
#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "resolve_int.h"

#define MILLISECONDS(count) (UINT64_C(1000000) * (count))

/* A query that has had no response for this long is repeated, to the next server if there is one. */
#define HEDGE_NS MILLISECONDS(2000)
/*
 * After this time a search starts all its remaining domains, and stops waiting for the second record
 * type of a name that it has found.  It allows for one silent server.
 */
#define OVERDUE_NS (HEDGE_NS + MILLISECONDS(500))
/* After this time a silent domain no longer outranks a later one.  It is below RESOLVE_WAIT_NS. */
#define PRIORITY_NS MILLISECONDS(7500)
/* The longest wait in poll(), because a stop signal may come just before it. */
#define TICK_MS 100
/* At most so many unfinished lookups are younger than a tick.  Larger bursts overflow a socket. */
#define BURST_MAX 32

#define EDNS_BYTES 1232 /* as in Go; avoids IP fragmentation */

#define NO_SUCH_HOST "no such host"
#define TIMED_OUT "DNS query timed out"

/* ==== resolv.conf(5), which is read for each lookup ==== */

/* Limits and defaults of resolv.conf(5). */
#define SERVERS_MAX 3
#define NDOTS_MAX 15
#define TIMEOUT_DEFAULT_S 5
#define TIMEOUT_MAX_S 30
#define ATTEMPTS_DEFAULT 2
#define ATTEMPTS_MAX 5

/* With and without EDNS, and for each of two record types, which some firewalls need apart. */
#define CHANNELS 4

typedef struct NameServer
{
	IpAddress address;
	ares_channel channels[CHANNELS]; /* NULL until needed */
	bool is_silent;                  /* a query is overdue, and no response has come since */
} NameServer;

typedef struct Resolver
{
	NameServer servers[SERVERS_MAX];
	int server_count;
	char *search; /* domains, separated by blanks; may be NULL */
	bool out_of_memory;
	int ndots;
	int timeout_s;
	int attempts;
	bool uses_tcp;
	bool is_sequential; /* single-request */
	uint64_t now_ns;
	uint64_t sent; /* queries */
} Resolver;

static void
parse_number(const char *option, const char *name, int minimum, int maximum, int *value)
{
	if (strncmp(option, name, strlen(name)) == 0)
	{
		long number = strtol(option + strlen(name), NULL, 10);

		*value = (int) Min(Max(number, minimum), maximum);
	}
}

/* Skips blanks, and returns the length of the word at *text. */
static size_t
next_word(const char **text)
{
	*text += strspn(*text, BLANKS);
	return strcspn(*text, BLANKS);
}

static bool
word_is(const char *word, const char *expected)
{
	return strcspn(word, BLANKS) == strlen(expected) &&
		   strncmp(word, expected, strlen(expected)) == 0;
}

static void
parse_options(Resolver *resolver, const char *text)
{
	for (size_t length; (length = next_word(&text)) > 0; text += length)
	{
		parse_number(text, "ndots:", 0, NDOTS_MAX, &resolver->ndots);
		parse_number(text, "timeout:", 1, TIMEOUT_MAX_S, &resolver->timeout_s);
		parse_number(text, "attempts:", 1, ATTEMPTS_MAX, &resolver->attempts);
		resolver->uses_tcp |=
			word_is(text, "use-vc") || word_is(text, "usevc") || word_is(text, "tcp");
		resolver->is_sequential |=
			word_is(text, "single-request") || word_is(text, "single-request-reopen");
	}
}

static void
set_search(Resolver *resolver, const char *domains, size_t length)
{
	free(resolver->search);
	resolver->search = strndup(domains, length);
	resolver->out_of_memory |= resolver->search == NULL;
}

static void
add_server(Resolver *resolver, const char *text)
{
	IpAddress address;

	if (resolver->server_count == SERVERS_MAX || !address_parse(text, &address))
		return;
	/* The response would come from the loopback address, and c-ares would discard it. */
	if (address.any.sa_family == AF_INET && address.in.sin_addr.s_addr == INADDR_ANY)
		address.in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	if (address.any.sa_family == AF_INET6 && IN6_IS_ADDR_UNSPECIFIED(&address.in6.sin6_addr))
		address.in6.sin6_addr = in6addr_loopback;
	resolver->servers[resolver->server_count++].address = address;
}

/* As in Go and glibc, only a whole line can be a comment. */
static void
parse_line(Resolver *resolver, char *line)
{
	char *rest;
	const char *keyword = strtok_r(line, BLANKS, &rest);
	const char *word;

	if (keyword == NULL)
		return;
	if (strcmp(keyword, "search") == 0)
		set_search(resolver, rest, strlen(rest));
	else if (strcmp(keyword, "options") == 0)
		parse_options(resolver, rest);
	else if (strcmp(keyword, "domain") == 0 && (word = strtok_r(NULL, BLANKS, &rest)) != NULL)
		set_search(resolver, word, strlen(word));
	else if (strcmp(keyword, "nameserver") == 0 &&
			 (word = strtok_r(NULL, BLANKS "#;", &rest)) != NULL)
		add_server(resolver, word);
}

static void
resolver_init(Resolver *resolver)
{
	FILE *file = fopen("/etc/resolv.conf", "re");
	const char *domains = getenv("LOCALDOMAIN");
	const char *options = getenv("RES_OPTIONS");
	char host[NI_MAXHOST];
	const char *dot = gethostname(host, sizeof(host)) == 0 ? strchr(host, '.') : NULL;
	char *line = NULL;
	size_t size = 0;

	*resolver =
		(Resolver){.ndots = 1, .timeout_s = TIMEOUT_DEFAULT_S, .attempts = ATTEMPTS_DEFAULT};
	while (file != NULL && getline(&line, &size, file) > 0)
		parse_line(resolver, line);
	free(line);
	if (file != NULL)
		fclose(file);
	if (dot != NULL &&
		(resolver->search == NULL || resolver->search[strspn(resolver->search, BLANKS ".")] == 0))
		set_search(resolver, dot + 1, strlen(dot + 1));
	if (domains != NULL)
		set_search(resolver, domains, strlen(domains));
	if (options != NULL)
		parse_options(resolver, options);
	if (resolver->server_count == 0)
	{
		add_server(resolver, "127.0.0.1");
		add_server(resolver, "::1");
	}
}

/* ==== channels: each sends its queries once, to one server ==== */

/* c-ares 1.18 knows no IPv6 zones, so these functions add the server's. */

static ares_socket_t
zoned_socket(int family, int type, int protocol, void *server)
{
	(void) server;
	return socket(family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, protocol);
}

static int
zoned_close(ares_socket_t file, void *server)
{
	(void) server;
	return close(file);
}

static int
zoned_connect(ares_socket_t file, const struct sockaddr *address, ares_socklen_t length,
			  void *server)
{
	struct sockaddr_in6 zoned;

	Check(length == sizeof(zoned));
	memcpy(&zoned, address, sizeof(zoned));
	zoned.sin6_scope_id = ((const NameServer *) server)->address.in6.sin6_scope_id;
	return connect(file, (const struct sockaddr *) &zoned, sizeof(zoned));
}

static ares_ssize_t
zoned_receive(ares_socket_t file, void *buffer, size_t size, int flags, struct sockaddr *from,
			  ares_socklen_t *length, void *server)
{
	(void) server;
	return recvfrom(file, buffer, size, flags, from, length);
}

static ares_ssize_t
zoned_send(ares_socket_t file, const struct iovec *parts, int count, void *server)
{
	struct msghdr message = {.msg_iov = (struct iovec *) (uintptr_t) parts,
							 .msg_iovlen = (size_t) count};

	(void) server;
	return sendmsg(file, &message, MSG_NOSIGNAL);
}

static int
channel_set_server(ares_channel channel, NameServer *server)
{
	static const struct ares_socket_functions zoned = {.asocket = zoned_socket,
													   .aclose = zoned_close,
													   .aconnect = zoned_connect,
													   .arecvfrom = zoned_receive,
													   .asendv = zoned_send};
	const IpAddress *address = &server->address;
	char text[INET6_ADDRSTRLEN + sizeof("%4294967295")];

	Check(inet_ntop(address->any.sa_family, address_bytes(address).data, text, sizeof(text)) !=
		  NULL);
	if (address->any.sa_family == AF_INET6 && address->in6.sin6_scope_id != 0)
	{
		size_t length = strlen(text);

		/* Later versions ignore a link-local server unless they are given its zone. */
		snprintf(text + length, sizeof(text) - length, "%%%u", address->in6.sin6_scope_id);
		if (ares_set_servers_csv(channel, text) == ARES_SUCCESS)
			return ARES_SUCCESS;
		text[length] = '\0';
		ares_set_socket_functions(channel, &zoned, server);
	}
	return ares_set_servers_csv(channel, text);
}

/* Returns a status of c-ares. */
static int
channel_open(const Resolver *resolver, NameServer *server, bool has_edns, ares_channel *channel)
{
	char source[] = "b";
	struct ares_options options = {.flags = ARES_FLAG_NOCHECKRESP |
											(has_edns ? ARES_FLAG_EDNS : 0) |
											(resolver->uses_tcp ? ARES_FLAG_USEVC : 0),
								   .timeout = resolver->timeout_s * MS_PER_S,
								   .tries = 1,
								   .ndomains = 0,
								   .lookups = source,
								   .ednspsz = EDNS_BYTES};
	ares_channel opened;
	int status = ares_init_options(&opened, &options,
								   ARES_OPT_FLAGS | ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES |
									   ARES_OPT_DOMAINS | ARES_OPT_LOOKUPS | ARES_OPT_EDNSPSZ);

	if (status != ARES_SUCCESS)
		return status;
	status = channel_set_server(opened, server);
	if (status == ARES_SUCCESS)
		*channel = opened;
	else
		ares_destroy(opened);
	return status;
}

/* One for UDP and one for TCP. */
#define CHANNEL_SOCKETS 2

/* Waits for the sockets of all channels, and runs the callbacks of responses and timeouts. */
static void
channels_process(Resolver *resolver, int timeout_ms)
{
	struct pollfd polled[SERVERS_MAX * CHANNELS][CHANNEL_SOCKETS];
	ares_channel channels[SERVERS_MAX * CHANNELS];
	nfds_t count = 0;

	for (int i = 0; i < resolver->server_count * CHANNELS; i++)
	{
		ares_socket_t sockets[CHANNEL_SOCKETS] = {0};
		int wanted;

		channels[count] = resolver->servers[i / CHANNELS].channels[i % CHANNELS];
		if (channels[count] == NULL)
			continue;
		wanted = ares_getsock(channels[count], sockets, CHANNEL_SOCKETS);
		for (int k = 0; k < CHANNEL_SOCKETS; k++)
		{
			int events = (ARES_GETSOCK_READABLE(wanted, k) ? POLLIN : 0) |
						 (ARES_GETSOCK_WRITABLE(wanted, k) ? POLLOUT : 0);

			polled[count][k] =
				(struct pollfd){.fd = events != 0 ? sockets[k] : -1, .events = (short) events};
		}
		count++;
	}
	(void) poll((struct pollfd *) polled, count * CHANNEL_SOCKETS, timeout_ms);
	for (nfds_t i = 0; i < count; i++)
	{
		/* An error is found by reading.  Each call also processes timeouts. */
		for (const struct pollfd *at = polled[i]; at < polled[i] + CHANNEL_SOCKETS; at++)
			ares_process_fd(channels[i], (at->revents & ~POLLOUT) != 0 ? at->fd : ARES_SOCKET_BAD,
							(at->revents & POLLOUT) != 0 ? at->fd : ARES_SOCKET_BAD);
	}
}

/* ==== queries: one absolute name and record type, for all servers ==== */

/* The state of a query at one server. */
typedef struct Exchange
{
	struct Query *query;
	NameServer *server;
	int sent;
	int open; /* sent, and neither answered nor timed out */
	bool is_negative;
} Exchange;

typedef struct Query
{
	int type;
	Exchange exchanges[SERVERS_MAX];
	Exchange *latest; /* NULL before the first one is sent */
	uint64_t first_ns;
	uint64_t latest_ns;
	uint8_t *response; /* the first positive one */
	size_t length;
	const char *error; /* of the latest response, or else the first failure */
} Query;

static void
query_on_response(void *arg, int status, int timeouts, unsigned char *message, int length)
{
	Exchange *exchange = arg;
	Query *query = exchange->query;
	const char *error = status == ARES_ETIMEOUT ? TIMED_OUT : ares_strerror(status);
	DnsParseResult result = DNS_FAILED;

	(void) timeouts;
	exchange->open--;
	if (message != NULL && length > 0)
	{
		exchange->server->is_silent = false;
		result = dns_parse((Bytes){message, (size_t) length}, query->type, NULL, NULL, &error);
	}
	else if (status == ARES_ETIMEOUT)
		exchange->server->is_silent = true;
	/* c-ares does not send a name that is invalid or ends in .onion. */
	else if (status == ARES_EBADNAME || status == ARES_ENOTFOUND)
		result = DNS_NOT_FOUND;
	exchange->is_negative |= result == DNS_NOT_FOUND;
	if (result == DNS_FAILED && (query->error == NULL || message != NULL))
		query->error = error;
	if (result != DNS_FOUND || query->response != NULL)
		return;
	query->length = (size_t) length;
	query->response = malloc(query->length);
	if (query->response != NULL)
		memcpy(query->response, message, query->length);
	else
		query->error = ares_strerror(ARES_ENOMEM);
}

/* Every second attempt goes without EDNS, for servers and firewalls that reject it. */
static void
query_send(Resolver *resolver, Query *query, const char *name, int server)
{
	Exchange *exchange = &query->exchanges[server];
	bool has_edns = exchange->sent % 2 == 0;
	ares_channel *channel =
		&resolver->servers[server].channels[2 * has_edns + (query->type == ns_t_aaaa)];
	int status = ARES_SUCCESS;

	exchange->query = query;
	exchange->server = &resolver->servers[server];
	exchange->sent++;
	exchange->open++;
	resolver->sent++;
	if (query->latest == NULL)
		query->first_ns = resolver->now_ns;
	query->latest = exchange;
	query->latest_ns = resolver->now_ns;
	if (*channel == NULL)
		status = channel_open(resolver, exchange->server, has_edns, channel);
	if (status == ARES_SUCCESS)
		ares_query(*channel, name, ns_c_in, query->type, query_on_response, exchange);
	else
		query_on_response(exchange, status, 0, NULL, 0);
	/* Otherwise the next send() would consume an ICMP error, and this query would time out. */
	channels_process(resolver, 0);
}

/* Returns the first server with a negative response, or -1. */
static int
query_negative(const Query *query)
{
	for (int i = 0; i < SERVERS_MAX; i++)
		if (query->exchanges[i].is_negative)
			return i;
	return -1;
}

/* Returns the server that has been tried least, preferring those that respond; or -1. */
static int
query_next_server(const Resolver *resolver, const Query *query)
{
	int best = -1, best_cost = 2 * resolver->attempts;

	for (int i = 0; i < resolver->server_count; i++)
	{
		int cost = 2 * query->exchanges[i].sent + resolver->servers[i].is_silent;

		if (cost < best_cost)
		{
			best = i;
			best_cost = cost;
		}
	}
	return best;
}

/*
 * Sends what is due, and returns true while the query is pending.  A negative response ends it, but
 * if `is_thorough`, only after all earlier servers have had their turn, as they would in Go.
 */
static bool
query_advance(Resolver *resolver, Query *query, const char *name, bool is_thorough)
{
	while (query->response == NULL)
	{
		int negative = query_negative(query);
		int end = negative >= 0 ? negative : resolver->server_count;
		int next = negative >= 0 ? -1 : query_next_server(resolver, query);
		bool is_open = false;

		if (negative >= 0 && !is_thorough)
			return false;
		for (int i = 0; i < end; i++)
		{
			is_open |= query->exchanges[i].open > 0;
			if (negative >= 0 && query->exchanges[i].sent == 0)
				next = i;
		}
		if (next < 0)
			return is_open;
		if (negative < 0 && query->latest != NULL && query->latest->open > 0)
		{
			if (resolver->now_ns - query->latest_ns < HEDGE_NS)
				return true;
			query->latest->server->is_silent = true;
		}
		query_send(resolver, query, name, next);
	}
	return false;
}

/* ==== searches: one name, as it is and in each search domain ==== */

typedef struct Candidate
{
	char name[DNS_NAME_BYTES];
	Query queries[2];
	uint64_t found_ns; /* when it got its first positive response, or 0 */
} Candidate;

typedef struct Search
{
	DnsLookup *lookup;
	Candidate *candidates; /* by priority */
	size_t count;
	uint64_t began_ns; /* 0 if it has not begun */
	bool is_thorough;  /* no candidate was found without waiting for slow servers */
	bool is_finished;
} Search;

static void
search_add(Search *search, const char *domain, size_t domain_length)
{
	Candidate *candidate = &search->candidates[search->count];
	const char *name = search->lookup->name;
	size_t length = strlen(name);

	length -= length > 0 && name[length - 1] == '.';
	domain_length -= domain_length > 0 && domain[domain_length - 1] == '.';
	if (length == 0 ||
		snprintf(candidate->name, DNS_NAME_BYTES, "%.*s.%.*s%s", (int) length, name,
				 (int) domain_length, domain, domain_length > 0 ? "." : "") >= DNS_NAME_BYTES)
		return;
	for (size_t i = 0; i < lengthof(candidate->queries); i++)
		candidate->queries[i].type = search->lookup->types[i];
	search->count++;
}

static bool
search_begin(const Resolver *resolver, Search *search)
{
	const char *name = search->lookup->name;
	bool is_absolute = *name != '\0' && name[strlen(name) - 1] == '.';
	const char *domains = is_absolute || resolver->search == NULL ? "" : resolver->search;
	size_t count = 1, length;
	int dots = 0;

	for (const char *at = name; *at != '\0'; at++)
		dots += *at == '.';
	for (const char *at = domains; (length = next_word(&at)) > 0; at += length)
		count++;
	search->began_ns = resolver->now_ns;
	search->candidates = resolver->out_of_memory ? NULL : calloc(count, sizeof(Candidate));
	if (search->candidates == NULL)
		return false;
	if (dots >= resolver->ndots)
		search_add(search, "", 0);
	for (const char *at = domains; (length = next_word(&at)) > 0; at += length)
		if (!word_is(at, "."))
			search_add(search, at, length);
	if (dots < resolver->ndots)
		search_add(search, "", 0);
	return true;
}

/* Returns true while one of the candidate's queries is pending. */
static bool
candidate_advance(Resolver *resolver, Candidate *candidate, bool is_thorough)
{
	Query *first = &candidate->queries[0], *second = &candidate->queries[1];
	bool is_pending = query_advance(resolver, first, candidate->name, is_thorough);

	if (second->type != 0 &&
		(!resolver->is_sequential || !is_pending || resolver->now_ns - first->first_ns >= HEDGE_NS))
		is_pending |= query_advance(resolver, second, candidate->name, is_thorough);
	if (candidate->found_ns == 0 && (first->response != NULL || second->response != NULL))
		candidate->found_ns = resolver->now_ns;
	return is_pending;
}

static void
search_succeed(Search *search, const Candidate *candidate)
{
	DnsLookup *lookup = search->lookup;
	const char *unused;

	for (size_t i = 0; i < lengthof(candidate->queries); i++)
	{
		const Query *query = &candidate->queries[i];

		if (query->response != NULL)
			(void) dns_parse((Bytes){query->response, query->length}, query->type, lookup->visit,
							 lookup->arg, &unused);
	}
	lookup->error = NULL;
	search->is_finished = true;
}

/* A failure outranks a negative response for another domain, because the name may well exist. */
static void
search_fail(Search *search)
{
	search->lookup->error = NO_SUCH_HOST;
	search->lookup->is_negative = true;
	for (size_t i = 0; i < 2 * search->count; i++)
	{
		const Query *query = &search->candidates[i / 2].queries[i % 2];

		if (query->error != NULL && query_negative(query) < 0)
		{
			search->lookup->error = query->error;
			search->lookup->is_negative = false;
		}
	}
	search->is_finished = true;
}

/* Returns false if there is nothing to wait for: no candidate is pending, and none was found. */
static bool
search_advance(Resolver *resolver, Search *search)
{
	uint64_t age_ns = resolver->now_ns - search->began_ns;
	bool awaits_earlier = false;

	for (size_t i = 0; i < search->count && (!awaits_earlier || age_ns >= OVERDUE_NS); i++)
	{
		Candidate *candidate = &search->candidates[i];
		bool is_pending = candidate_advance(resolver, candidate, search->is_thorough);

		if (candidate->found_ns != 0)
		{
			if ((!awaits_earlier || age_ns >= PRIORITY_NS) &&
				(!is_pending || resolver->now_ns - candidate->found_ns >= OVERDUE_NS))
				search_succeed(search, candidate);
			return true;
		}
		awaits_earlier |= is_pending;
	}
	return awaits_earlier;
}

static void
search_step(Resolver *resolver, Search *search)
{
	if (search->began_ns == 0 && !search_begin(resolver, search))
	{
		search->lookup->error = ares_strerror(ARES_ENOMEM);
		search->is_finished = true;
	}
	else if (!search_advance(resolver, search))
	{
		search->is_thorough = true;
		if (!search_advance(resolver, search))
			search_fail(search);
	}
}

/* ==== lookups ==== */

static volatile sig_atomic_t is_stopped = 0;

void
resolve_stop(void)
{
	is_stopped = 1;
}

static bool (*should_cancel)(void *arg);
static void *cancel_arg;
static bool caller_sleeps; /* in should_cancel() */

void
resolve_give_up_if(bool (*condition)(void *arg), void *arg)
{
	should_cancel = condition;
	cancel_arg = arg;
	caller_sleeps = false;
}

void
resolve_wait_in(bool (*wait)(void *arg), void *arg)
{
	resolve_give_up_if(wait, arg);
	caller_sleeps = wait != NULL;
}

static void
searches_run(Resolver *resolver, Search *searches, size_t count, uint64_t deadline_ns,
			 const bool *is_done)
{
	while ((resolver->now_ns = clock_os.monotonic_ns(&clock_os)) < deadline_ns &&
		   (should_cancel == NULL || !should_cancel(cancel_arg)))
	{
		uint64_t sent = resolver->sent;
		size_t unfinished = 0, young = 0;

		/* Nothing is lost: the process has no request in flight while it waits for a name. */
		if (is_stopped)
			_exit(0);
		for (Search *search = searches; search < searches + count && young < BURST_MAX; search++)
		{
			if (!search->is_finished)
				search_step(resolver, search);
			if (is_done != NULL && *is_done)
				return;
			unfinished += !search->is_finished;
			young +=
				!search->is_finished && resolver->now_ns - search->began_ns < MILLISECONDS(TICK_MS);
		}
		if (unfinished == 0)
			return;
		/* Sending one query may have received the response to another. */
		channels_process(resolver, resolver->sent == sent && !caller_sleeps ? TICK_MS : 0);
	}
}

static int library_status;

/* c-ares does not allow this in several threads at once. */
static void
init_library(void)
{
	library_status = ares_library_init(ARES_LIB_INIT_ALL);
}

void
dns_lookup(DnsLookup *lookups, size_t count, uint64_t deadline_ns, const bool *is_done)
{
	Search *searches = calloc(count, sizeof(*searches));
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	Resolver resolver;
	int status;

	(void) pthread_once(&once, init_library);
	status = searches == NULL ? ARES_ENOMEM : library_status;
	for (size_t i = 0; i < count; i++)
		lookups[i].error = status == ARES_SUCCESS ? TIMED_OUT : ares_strerror(status);
	if (searches == NULL || status != ARES_SUCCESS)
	{
		free(searches);
		return;
	}
	for (size_t i = 0; i < count; i++)
		searches[i].lookup = &lookups[i];
	resolver_init(&resolver);
	searches_run(&resolver, searches, count, deadline_ns, is_done);
	/* This runs the callbacks of open queries, so it comes before they are freed. */
	for (int i = 0; i < resolver.server_count * CHANNELS; i++)
		if (resolver.servers[i / CHANNELS].channels[i % CHANNELS] != NULL)
			ares_destroy(resolver.servers[i / CHANNELS].channels[i % CHANNELS]);
	for (Search *search = searches; search < searches + count; search++)
	{
		for (size_t i = 0; i < 2 * search->count; i++)
			free(search->candidates[i / 2].queries[i % 2].response);
		free(search->candidates);
	}
	free(searches);
	free(resolver.search);
}

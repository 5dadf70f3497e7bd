/*
 * test_route.c
 *	  In which order a link tries the addresses of a member.  Places, resolver, clock and log are this file's own.
 *
 * test/unit/replication/test_route.c
 */
#include "rusd.h"

#include "../../../src/backend/replication/peer/peer_int.h"
#include "base/ipc/area.h"
#include "base/utils/log.h"

#include "../fixtures/cmocka_all.h"

static uint64_t now_ns = 1000 * UINT64_C(1000000000);
static PeerPlaces known;
static int told; /* lines that were written to the log */
static char told_last[256];

/* ---- what route.c calls ---- */

static uint64_t
tell_time(const ClockOps *self)
{
	(void) self;
	return now_ns;
}

const ClockOps clock_os = {.monotonic_ns = tell_time, .wall_ns = tell_time};
volatile int stop_requested;
static BackendArea own_area;
BackendArea *my_area = &own_area;

void
peer_places_find(PeerPlaces *places, PageAccess *access, uint64_t member_id)
{
	(void) access;
	(void) member_id;
	*places = known;
}

/* Each call takes one of the connections that the member lends. */
static int loans;

struct addrinfo *
peer_loan_find(const Shm *shm, uint64_t member_id)
{
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST};
	struct addrinfo *found = NULL;

	(void) shm;
	(void) member_id;
	if (loans-- > 0)
		assert_int_equal(getaddrinfo("127.0.0.3", "1", &hints, &found), 0);
	return found;
}

uint32_t
peer_loans_of(const Shm *shm, uint64_t member_id, uint64_t *name)
{
	(void) shm;
	(void) member_id;
	(void) name;
	return (uint32_t) Max(loans, 0);
}

static bool (*gives_up)(void *arg);
static void *gives_up_arg;

void
resolve_give_up_if(bool (*condition)(void *arg), void *arg)
{
	gives_up = condition;
	gives_up_arg = arg;
}

/* "two" has two addresses, "none" has none, the others one.  "slow" takes a second. */
struct addrinfo *
config_url_resolve(const ConfigUrl *url, char error[RESOLVE_ERROR_BYTES])
{
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
							 .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
	struct addrinfo *found = NULL;

	if (strcmp(url->host, "slow") == 0)
		now_ns += 1000 * NS_PER_MS;
	if (strcmp(url->host, "none") == 0 || gives_up(gives_up_arg))
	{
		snprintf(error, RESOLVE_ERROR_BYTES, "lookup none: not known");
		errno = ENOENT;
		return NULL;
	}
	assert_int_equal(getaddrinfo("127.0.0.1", url->port, &hints, &found), 0);
	if (strcmp(url->host, "two") == 0)
		assert_int_equal(getaddrinfo("127.0.0.2", url->port, &hints, &found->ai_next), 0);
	return found;
}

void
resolve_free(struct addrinfo *found)
{
	if (found != NULL)
		freeaddrinfo(found);
}

bool
log_enabled(LogLevel level)
{
	return level >= LOG_WARN;
}

void
log_write(LogLevel level, const char *file, int line, const char *message, const LogField *fields,
		  int count)
{
	(void) level;
	(void) file;
	(void) line;
	told++;
	snprintf(told_last, sizeof(told_last), "%s", message);
	for (int i = 0; i < count; i++)
		if (strcmp(fields[i].name, "error") == 0)
			snprintf(told_last, sizeof(told_last), "%s", fields[i].text);
}

/* ---- the tests ---- */

/*
 * Sets the places that are known, separated by blanks.  The first `stored` of them come from the
 * store.
 */
static void
know(const char *hosts, uint32_t stored)
{
	char copy[256];
	char *rest = copy;
	const char *host;

	snprintf(copy, sizeof(copy), "%s", hosts);
	known.count = 0;
	known.stored_count = stored;
	known.has_loan = false;
	while ((host = strsep(&rest, " ")) != NULL)
	{
		ConfigUrl *url = &known.urls[known.count++];

		snprintf(url->host, sizeof(url->host), "%s", host);
		snprintf(url->port, sizeof(url->port), "%s", "2380");
		snprintf(url->text, sizeof(url->text), "http://%s:2380", host);
	}
}

static PeerRoute *
new_route(const char *hosts, uint32_t stored)
{
	static PeerRoute route;
	static PageAccess access;

	if (route.found != NULL)
		resolve_free(route.found);
	resolve_free(route.good_addresses);
	memset(&route, 0, sizeof(route));
	peer_route_to(&route, &access, 7, "control");
	known.came_ns = 0;
	told = 0;
	know(hosts, stored);
	return &route;
}

/* Checks that the next address belongs to this host; NULL: all were tried. */
static void
comes(PeerRoute *route, const char *host)
{
	const struct addrinfo *address = peer_route_next(route);

	if (host == NULL)
		assert_null(address);
	else
	{
		assert_non_null(address);
		assert_string_equal(route->url->host, host);
	}
}

static void
fails(PeerRoute *route, const char *host)
{
	comes(route, host);
	peer_route_fails(route, "refused", false);
}

static void
all_are_tried_in_their_order(void **state)
{
	PeerRoute *route = new_route("a two none b", 1);

	(void) state;
	for (int round = 0; round < 2; round++)
	{
		fails(route, "a");
		fails(route, "two");
		fails(route, "two");
		fails(route, "b");
		comes(route, NULL);
	}
	/* The places have changed meanwhile. */
	know("c", 1);
	fails(route, "c");
	comes(route, NULL);
}

static void
the_next_round_begins_where_the_last_link_was(void **state)
{
	PeerRoute *route = new_route("a b c", 1);

	(void) state;
	fails(route, "a");
	comes(route, "b");
	peer_route_leads(route);
	assert_string_equal(told_last, "reached a member at a URL that is not in the member list: "
								   "correct the list with 'rusdctl member update'");
	fails(route, "b");
	fails(route, "c");
	fails(route, "a");
	comes(route, NULL);
	comes(route, "b");
	peer_route_leads(route);
	/* The cluster has a new URL for the member. */
	know("d b", 1);
	comes(route, "d");
	told = 0;
	peer_route_leads(route);
	assert_int_equal(told, 0);
	comes(route, "d");
}

static void
who_is_another_is_left_alone_for_a_while(void **state)
{
	PeerRoute *route = new_route("a b", 1);

	(void) state;
	comes(route, "a");
	peer_route_fails(route, "cluster ID mismatch", true);
	fails(route, "b");
	comes(route, NULL);
	fails(route, "b");
	comes(route, NULL);
	now_ns += UINT64_C(31) * 1000000000;
	comes(route, "a");
	peer_route_fails(route, "cluster ID mismatch", true);
	fails(route, "b");
	comes(route, NULL);
	/* The member itself has connected to this one.  So it may be up again. */
	known.came_ns = now_ns;
	fails(route, "a");
	fails(route, "b");
	comes(route, NULL);
}

static void
each_reason_is_told_once(void **state)
{
	PeerRoute *route = new_route("two none", 2);

	(void) state;
	for (int round = 0; round < 3; round++)
	{
		comes(route, "two");
		peer_route_fails(route, "member ID mismatch", true);
		/* An error that a host has sent is told, not the silence of the next address. */
		comes(route, "two");
		peer_route_fails(route, "refused", false);
		assert_string_equal(told_last,
							round == 0 ? "member ID mismatch" : "lookup none: not known");
		comes(route, NULL);
		assert_string_equal(told_last, "lookup none: not known");
		assert_int_equal(told, 2);
		known.came_ns++;
	}
	now_ns += UINT64_C(31) * 1000000000;
	fails(route, "two");
	fails(route, "two");
	comes(route, NULL);
	assert_int_equal(told, 4);
}

static void
lend_at(uint32_t place)
{
	snprintf(known.urls[place].text, sizeof(known.urls[place].text), PEER_LOAN_URL);
	known.has_loan = true;
}

/* The next round finds out whether the member can be reached again. */
static void
a_connection_that_is_lent_is_the_last_way(void **state)
{
	PeerRoute *route = new_route("a lent", 1);

	(void) state;
	lend_at(1);
	loans = 2;
	for (int round = 0; round < 2; round++)
	{
		fails(route, "a");
		assert_false(peer_route_has_loan(route));
		comes(route, "lent");
		assert_true(peer_route_has_loan(route));
		peer_route_leads(route);
		assert_int_equal(told, 2);
	}
	assert_non_null(strstr(told_last, "using a reverse connection"));
	/* Another process has taken the last one. */
	fails(route, "a");
	comes(route, NULL);
	comes(route, "a");
	peer_route_leads(route);
	assert_int_equal(told, 2);
	/* That it is needed again is news. */
	loans = 1;
	comes(route, "a");
	peer_route_fails(route, "refused", false);
	comes(route, "lent");
	peer_route_leads(route);
	assert_int_equal(told, 4);
}

static void
a_slow_lookup_gives_way_to_a_lent_connection(void **state)
{
	PeerRoute *route = new_route("slow a lent", 2);

	(void) state;
	lend_at(2);
	loans = 1;
	fails(route, "a");
	fails(route, "lent");
	comes(route, NULL);
	comes(route, "slow");
}

/* The last link used the second URL, which is dead by now. */
static void
all_urls_come_before_a_connection_that_is_lent(void **state)
{
	PeerRoute *route = new_route("a b lent", 2);

	(void) state;
	lend_at(2);
	fails(route, "a");
	comes(route, "b");
	peer_route_leads(route);
	loans = 2;
	for (int round = 0; round < 2; round++)
	{
		fails(route, "b");
		fails(route, "a");
		comes(route, "lent");
		peer_route_leads(route);
	}
}

/* What another member has said at a URL does not count for a connection that is lent. */
static void
a_refusal_at_a_url_does_not_keep_from_borrowing(void **state)
{
	PeerRoute *route = new_route("a lent", 1);

	(void) state;
	lend_at(1);
	loans = 2;
	comes(route, "a");
	peer_route_fails(route, "cluster ID mismatch", true);
	fails(route, "lent");
	assert_string_equal(told_last, "refused");
	comes(route, NULL);
	comes(route, "lent");
}

static void
a_round_can_be_limited_to_one_url(void **state)
{
	PeerRoute *route = new_route("a b", 2);
	ConfigUrl url = known.urls[1];

	(void) state;
	peer_route_only(route, &url);
	fails(route, "b");
	comes(route, NULL);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all_are_tried_in_their_order),
		cmocka_unit_test(the_next_round_begins_where_the_last_link_was),
		cmocka_unit_test(who_is_another_is_left_alone_for_a_while),
		cmocka_unit_test(each_reason_is_told_once),
		cmocka_unit_test(a_connection_that_is_lent_is_the_last_way),
		cmocka_unit_test(a_slow_lookup_gives_way_to_a_lent_connection),
		cmocka_unit_test(all_urls_come_before_a_connection_that_is_lent),
		cmocka_unit_test(a_refusal_at_a_url_does_not_keep_from_borrowing),
		cmocka_unit_test(a_round_can_be_limited_to_one_url),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * route.c
 *	  Chooses the next address to try for a member, and remembers what happened at the earlier ones.
 *
 * For processes peer and transfer.  A round tries all places, and at each place all addresses,
 * until the member accepts the link.  The next round begins with the URL of the last link, unless
 * the cluster has changed the member's URLs since then.
 *
 * src/backend/replication/peer/route.c
 */
#include "rusd.h"

#include "base/ipc/condition.h"
#include "base/port/crc32c.h"
#include "base/utils/advice.h"
#include "base/utils/log.h"
#include "peer_int.h"

/* After a failure was logged, the same failure is not logged again during this time. */
#define TELL_AGAIN_NS (UINT64_C(30000) * NS_PER_MS)
/*
 * After another member has answered at a URL, the URL is left alone for a while, because that
 * member logs a refusal each time.  At first the pause is short: a member that was removed may
 * still run where its successor starts a moment later.  The pause doubles each time.
 */
#define PAUSE_LEAST_NS (UINT64_C(1000) * NS_PER_MS)
#define PAUSE_MOST_NS (UINT64_C(8000) * NS_PER_MS)
/* A lookup that takes longer gives way to a connection that the member lends. */
#define SLOW_LOOKUP_NS (UINT64_C(300) * NS_PER_MS)

typedef struct Lookup
{
	const PeerRoute *route;
	uint64_t begun_ns;
} Lookup;

void
peer_route_to(PeerRoute *route, PageAccess *access, uint64_t to, const char *link)
{
	route->access = access;
	route->to = to;
	route->link = link;
}

void
peer_route_only(PeerRoute *route, const ConfigUrl *url)
{
	route->places = (PeerPlaces){.count = 1, .urls[0] = *url};
	route->first = route->tried = 0;
	route->is_under_way = true;
}

bool
peer_route_has_loan(const PeerRoute *route)
{
	return strcmp(route->url->text, PEER_LOAN_URL) == 0;
}

static PeerPast *
past_of(PeerRoute *route, const char *url)
{
	PeerPast *oldest = &route->pasts[0];

	for (size_t i = 0; i < lengthof(route->pasts); i++)
	{
		if (strcmp(route->pasts[i].url, url) == 0)
			return &route->pasts[i];
		if (route->pasts[i].told_ns < oldest->told_ns)
			oldest = &route->pasts[i];
	}
	*oldest = (PeerPast){.told_ns = 0};
	snprintf(oldest->url, sizeof(oldest->url), "%s", url);
	return oldest;
}

/* ---- the result at an address ---------------------------------------------------------------- */

static void
peer_route_tell(PeerRoute *route, PeerPast *past, const char *why)
{
	uint64_t now = clock_os.monotonic_ns(&clock_os);

	if (strncmp(past->told, why, sizeof(past->told) - 1) == 0 &&
		now - past->told_ns < TELL_AGAIN_NS)
		return;
	snprintf(past->told, sizeof(past->told), "%s", why);
	past->told_ns = now;
	log_warn("no connection to a member", LOG_ID("remote-peer-id", route->to),
			 LOG_TEXT("url", past->url), LOG_TEXT("link", route->link), LOG_TEXT("error", why));
}

static void
peer_route_refused(const PeerRoute *route)
{
	/* URLs that are not in the member list are only hints, and may belong to other members. */
	if (route->url < route->places.urls + route->places.stored_count)
		condition_report(my_area, CONDITION_PEER_REFUSED, route->to,
						 clock_os.monotonic_ns(&clock_os));
}

void
peer_route_fails(PeerRoute *route, const char *why, bool is_other)
{
	PeerPast *past = past_of(route, route->url->text);

	/*
	 * If another member has refused at one of the addresses, its refusal is kept.  It says more
	 * than the error of the next address.
	 */
	if (is_other || !route->met_other)
		snprintf(route->error, sizeof(route->error), "%s", why);
	if (is_other)
		peer_route_refused(route);
	route->met_other = route->met_other || is_other;
	if (route->address->ai_next != NULL)
		return;
	past->pause_ns =
		route->met_other ? Min(Max(2 * past->pause_ns, PAUSE_LEAST_NS), PAUSE_MOST_NS) : 0;
	past->paused_ns = clock_os.monotonic_ns(&clock_os);
	peer_route_tell(route, past, route->error);
}

void
peer_route_leads(PeerRoute *route)
{
	bool is_stored = route->url < route->places.urls + route->places.stored_count;
	bool has_borrowed = route->borrows;

	past_of(route, route->url->text)->told[0] = '\0';
	condition_clear(my_area, CONDITION_PEER_REFUSED);
	route->is_under_way = false;
	route->address = NULL;
	route->borrows = peer_route_has_loan(route);
	if (!route->borrows && route->found != NULL)
	{
		resolve_free(route->good_addresses);
		route->good_addresses = route->found;
		route->found = NULL;
	}
	if (route->borrows && !has_borrowed)
		log_warn("using a reverse connection because this member cannot connect to the peer: check "
				 "firewalls and this member's certificate",
				 LOG_ID("remote-peer-id", route->to), LOG_TEXT("link", route->link));
	/*
	 * A loan does not become the URL of the last link, so the next round finds out whether this
	 * member can connect by itself again.
	 */
	if (route->borrows || strcmp(route->good, route->url->text) == 0)
		return;
	snprintf(route->good, sizeof(route->good), "%s", route->url->text);
	if (!is_stored && route->places.stored_count > 0)
		log_warn("reached a member at a URL that is not in the member list: correct the list with "
				 "'rusdctl member update'",
				 LOG_TEXT("update-command", advice_update(ADVICE_BUFFER, route->to, route->good)),
				 LOG_ID("remote-peer-id", route->to), LOG_TEXT("url", route->good),
				 LOG_TEXT("link", route->link));
}

void
peer_route_moved(PeerRoute *route, const PeerPlaces *places, const ConfigUrl *url)
{
	if (strcmp(url->text, route->url->text) == 0)
		return;
	route->places = *places;
	route->url = &route->places.urls[url - places->urls];
	snprintf(route->good, sizeof(route->good), "%s", url->text);
	resolve_free(route->good_addresses);
	route->good_addresses = NULL;
}

/* ---- the next address ------------------------------------------------------------------------ */

static uint32_t
sum_of_stored(const PeerPlaces *places)
{
	uint32_t sum = 0;

	for (uint32_t i = 0; i < places->stored_count; i++)
		sum = crc32c(sum, places->urls[i].text, strlen(places->urls[i].text) + 1);
	return sum;
}

static void
begin_round(PeerRoute *route)
{
	uint64_t came_ns = route->places.came_ns;
	uint32_t stored = sum_of_stored(&route->places);

	peer_places_find(&route->places, route->access, route->to);
	/*
	 * If the cluster has changed the URLs of the member, a copy of the member may still run at an
	 * old URL.  So the next round does not begin with the URL of the last link.
	 */
	if (sum_of_stored(&route->places) != stored)
		route->good[0] = '\0';
	route->tried = route->first = 0;
	for (uint32_t i = 0; i < route->places.count; i++)
		if (strcmp(route->places.urls[i].text, route->good) == 0)
			route->first = i;
	/*
	 * If the member has connected anew, it may have moved to a URL where another member has
	 * answered before.  So these URLs are tried again.
	 */
	for (size_t i = 0; route->places.came_ns > came_ns && i < lengthof(route->pasts); i++)
		route->pasts[i].pause_ns = 0;
	route->is_under_way = true;
}

static bool
loan_is_faster(void *arg)
{
	const Lookup *lookup = arg;

	return clock_os.monotonic_ns(&clock_os) - lookup->begun_ns > SLOW_LOOKUP_NS &&
		   peer_loans_of(lookup->route->access->shm, lookup->route->to, NULL) > 0;
}

/* The name of a restarting pod does not exist, so the lookup continues in slow search domains. */
static struct addrinfo *
resolve_url(const PeerRoute *route, char error[RESOLVE_ERROR_BYTES])
{
	Lookup lookup = {.route = route, .begun_ns = clock_os.monotonic_ns(&clock_os)};
	struct addrinfo *found;

	resolve_give_up_if(loan_is_faster, &lookup);
	found = config_url_resolve(route->url, error);
	resolve_give_up_if(NULL, NULL);
	return found;
}

static bool
next_place(PeerRoute *route)
{
	char error[RESOLVE_ERROR_BYTES];
	PeerPast *past;

	if (!route->is_under_way)
		begin_round(route);
	do
	{
		uint32_t own = route->places.count - route->places.has_loan;
		uint32_t at = route->tried++;

		if (at == route->places.count)
			return route->is_under_way = false;
		/* Begin with the URL of the last link.  A loan always comes last. */
		route->url = &route->places.urls[at < own ? (route->first + at) % own : at];
		past = past_of(route, route->url->text);
		/* A URL where another member has answered is left alone for a while. */
	} while (past->pause_ns != 0 &&
			 clock_os.monotonic_ns(&clock_os) - past->paused_ns < past->pause_ns);
	resolve_free(route->found);
	route->met_other = false;
	if (peer_route_has_loan(route))
	{
		/* If there is none any more, another process of this node has taken it. */
		route->address = route->found = peer_loan_find(route->access->shm, route->to);
		return true;
	}
	route->address = route->found = resolve_url(route, error);
	if (route->found != NULL)
		return true;
	/* Like serve-stale (RFC 8767): a DNS outage, unlike a negative response, revokes no address. */
	if (errno == EAGAIN && strcmp(route->url->text, route->good) == 0 &&
		peer_loans_of(route->access->shm, route->to, NULL) == 0)
		route->address = route->good_addresses;
	else
		peer_route_tell(route, past, error);
	return true;
}

const struct addrinfo *
peer_route_next(PeerRoute *route)
{
	if (route->address != NULL)
		route->address = route->address->ai_next;
	while (route->address == NULL && !stop_requested)
	{
		if (!next_place(route))
			return NULL;
	}
	return route->address;
}

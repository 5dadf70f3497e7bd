/*
 * places.c
 *	  Collects the URLs where a member may be, the most reliable ones first.
 *
 * For processes peer and transfer.  There are three sources, in this order:
 *
 * - The store has the URLs that the cluster has agreed on.
 * - The member itself tells its URLs when it makes a link to this one.
 * - --initial-cluster has URLs for the member's name.  If machines have come back with new
 *   addresses, this is the only source that knows them.
 *
 * If the member lends a connection (accept.c), that is the last place.  The process that has
 * accepted the connection listens at a unix socket with an abstract name: it needs no file, and
 * vanishes with the process.  The name is random, so that no other user of the machine can take it
 * first.  As any user can connect to it, both sides check that the other one is of the same user.
 *
 * The last two of the three sources are only hints.  The hello shows which member of which cluster
 * really answers at an address.
 *
 * src/backend/replication/peer/places.c
 */
#include "rusd.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/ipc/area.h"
#include "base/ipc/repairs.h"
#include "base/ipc/slot.h"
#include "base/port/largestatic.h"
#include "peer_int.h"
#include "replication/peer/peer.h"
#include "storage/store/store.h"
#include "storage/wal/recovery.h"

#define HOSTS_BYTES 16384

static void
peer_places_add(PeerPlaces *places, const char *text, size_t length)
{
	char copy[CONFIG_URL_SIZE];
	ConfigUrl *url = &places->urls[places->count];

	if (places->count == PEER_PLACES_MAX || length >= sizeof(copy))
		return;
	memcpy(copy, text, length);
	copy[length] = '\0';
	/* The text need not be a URL, because MemberUpdate puts any text into the store. */
	if (config_urls(copy, url, 1) != 1 || !config_allows_peer_url(url) ||
		(places->has_tls && !config_url_has_tls(url)))
		return;
	for (uint32_t i = 0; i < places->count; i++)
		if (strcmp(places->urls[i].text, url->text) == 0)
			return;
	places->count++;
}

static void
add_list(PeerPlaces *places, const char *list)
{
	for (size_t length; *list != '\0'; list += length + (list[length] == ','))
	{
		length = strcspn(list, ",");
		peer_places_add(places, list, length);
	}
}

/* ---- the store ------------------------------------------------------------------------------- */

/* Finds a member in the store.  If it is not there, the result has neither URLs nor a name. */
static void
find_stored(const Snapshot *snapshot, uint64_t member_id, StoreMember *member)
{
	if (store_next_member(snapshot, member_id - 1, member) == RUSD_OK)
	{
		if (member->id == member_id)
			return;
		store_member_free(member);
	}
	*member = (StoreMember){.name = NULL};
}

static void
add_stored(PeerPlaces *places, const StoreMember *member)
{
	bool has_tls = true;

	for (uint32_t i = 0; i < member->peer_url_count; i++)
		peer_places_add(places, member->peer_urls[i], strlen(member->peer_urls[i]));
	for (uint32_t i = 0; i < places->count; i++)
		has_tls = has_tls && config_url_has_tls(&places->urls[i]);
	places->stored_count = places->count;
	/*
	 * If has_tls is set, peer_places_add() ignores http URLs, which may for example come from an
	 * old flag.
	 */
	places->has_tls = has_tls && places->count > 0;
}

/* ---- the member itself ----------------------------------------------------------------------- */

/* Only the newest connection counts: an older one may come from the member's previous address. */
static void
add_said(PeerPlaces *places, const Shm *shm, uint64_t member_id)
{
	char urls[LINK_URLS_BYTES] = "";

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
	{
		const SlotHead *head = &shm->heads[slot];
		const BackendArea *area = shm->areas[slot];
		uint32_t generation = atomic_load_explicit(&head->generation, memory_order_acquire);
		uint64_t started = atomic_load_explicit(&head->started_ns, memory_order_relaxed);

		if (!slot_is_live(shm, slot, generation) || started < places->came_ns ||
			atomic_load_explicit(&area->link_member, memory_order_acquire) != member_id)
			continue;
		places->came_ns = started;
		memcpy(urls, area->link_urls, sizeof(urls));
		urls[sizeof(urls) - 1] = '\0';
	}
	add_list(places, urls);
}

/* ---- the configuration ----------------------------------------------------------------------- */

static bool
is_called(const InitialUrl *item, const char *name)
{
	return item->name_length == strlen(name) && memcmp(item->name, name, item->name_length) == 0;
}

/* Does the store know a member with this name or URL? */
static bool
peer_places_is_known(const InitialUrl *item, const Snapshot *snapshot)
{
	StoreMember member;
	bool found = false;

	for (uint64_t after = 0; !found && store_next_member(snapshot, after, &member) == RUSD_OK;)
	{
		after = member.id;
		found = is_called(item, member.name);
		for (uint32_t i = 0; i < member.peer_url_count; i++)
			found = found || (item->url_length == strlen(member.peer_urls[i]) &&
							  memcmp(item->url, member.peer_urls[i], item->url_length) == 0);
		store_member_free(&member);
	}
	return found;
}

/*
 * Adds the URLs that --initial-cluster has for the member.  If the store has no name for the
 * member, adds all URLs in --initial-cluster that belong to no member in the store.
 */
static void
add_configured(PeerPlaces *places, const Snapshot *snapshot, const char *name)
{
	const char *list = config.initial_cluster;
	InitialUrl item;

	while (config_next_initial(&list, &item))
	{
		if (!is_called(&item, config.name) &&
			(*name != '\0' ? is_called(&item, name) : !peer_places_is_known(&item, snapshot)))
			peer_places_add(places, item.url, item.url_length);
	}
}

/* ---- host names for the check of wildcard certificates --------------------------------------- */

/* `hosts` begins and ends with a comma.  A name that does not fit is left to the reverse lookup. */
static void
add_host(char hosts[HOSTS_BYTES], const char *text, size_t length)
{
	char copy[CONFIG_URL_SIZE], item[CONFIG_URL_SIZE];
	size_t used = strlen(hosts);
	ConfigUrl url;

	if (length >= sizeof(copy))
		return;
	snprintf(copy, sizeof(copy), "%.*s", (int) length, text);
	if (config_urls(copy, &url, 1) != 1 || strcmp(url.scheme, "https") != 0)
		return;
	snprintf(item, sizeof(item), ",%s,", url.host);
	if (strstr(hosts, item) == NULL && used + strlen(item) <= HOSTS_BYTES)
		memcpy(hosts + used, item + 1, strlen(item));
}

static void
add_stored_hosts(char hosts[HOSTS_BYTES])
{
	PageAccess access = {.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	StoreMember member;
	Snapshot snapshot;

	if (snapshot_pin(&access, &snapshot) != RUSD_OK)
		return;
	for (uint64_t after = 0; store_next_member(&snapshot, after, &member) == RUSD_OK;)
	{
		after = member.id;
		for (uint32_t i = 0; i < member.peer_url_count; i++)
			add_host(hosts, member.peer_urls[i], strlen(member.peer_urls[i]));
		store_member_free(&member);
	}
	snapshot_unpin(&snapshot);
}

const char *
peer_places_hosts(void)
{
	char *hosts = *LARGE_STATIC(char[HOSTS_BYTES]);
	const char *list = config.initial_cluster;
	InitialUrl item;

	snprintf(hosts, HOSTS_BYTES, ",");
	if (my_shm != NULL)
		add_stored_hosts(hosts);
	while (config_next_initial(&list, &item))
		add_host(hosts, item.url, item.url_length);
	return hosts;
}

/* ---- a connection that the member lends ------------------------------------------------------ */

uint32_t
peer_loans_of(const Shm *shm, uint64_t member_id, uint64_t *name)
{
	uint32_t found = 0;

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
	{
		const BackendArea *area = shm->areas[slot];
		uint64_t loan = atomic_load_explicit(&area->link_loan, memory_order_acquire);

		if (loan == 0 ||
			atomic_load_explicit(&shm->heads[slot].state, memory_order_acquire) != SLOT_LIVE ||
			atomic_load_explicit(&area->link_lender, memory_order_relaxed) != member_id)
			continue;
		if (name != NULL)
			*name = loan;
		found++;
	}
	return found;
}

struct addrinfo *
peer_loan_address(uint64_t name)
{
	char error[RESOLVE_ERROR_BYTES], path[64];
	struct addrinfo *address;

	snprintf(path, sizeof(path), "@rusd-loan-%" PRIx64, name);
	address = resolve_path(path, error);
	/* A name that begins with a NUL is abstract (unix(7)). */
	if (address != NULL)
		((struct sockaddr_un *) (void *) address->ai_addr)->sun_path[0] = '\0';
	return address;
}

struct addrinfo *
peer_loan_find(const Shm *shm, uint64_t member_id)
{
	uint64_t name;

	return peer_loans_of(shm, member_id, &name) == 0 ? NULL : peer_loan_address(name);
}

bool
peer_is_own_user(int socket)
{
	struct ucred other;
	socklen_t length = sizeof(other);

	return getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &other, &length) == 0 &&
		   other.uid == geteuid();
}

/* ---------------------------------------------------------------------------------------------- */

void
peer_places_find(PeerPlaces *places, PageAccess *access, uint64_t member_id)
{
	StoreMember member = {.name = NULL};
	Snapshot snapshot;
	bool has_store = snapshot_pin(access, &snapshot) == RUSD_OK;

	places->count = places->stored_count = 0;
	places->has_tls = places->has_loan = false;
	places->came_ns = 0;
	if (has_store)
		find_stored(&snapshot, member_id, &member);
	else if (!shm_store_is_missing(access->shm))
		return;
	add_stored(places, &member);
	add_said(places, access->shm, member_id);
	if (member.name != NULL)
		add_configured(places, &snapshot, member.name);
	if (places->count < PEER_PLACES_MAX && peer_loans_of(access->shm, member_id, NULL) > 0)
	{
		places->urls[places->count++] = (ConfigUrl){.text = PEER_LOAN_URL, .scheme = "unix"};
		places->has_loan = true;
	}
	store_member_free(&member);
	if (has_store)
		snapshot_unpin(&snapshot);
}

void
peer_places_own(PageAccess *access, char urls[LINK_URLS_BYTES])
{
	PeerPlaces *places = LARGE_STATIC(PeerPlaces);
	StoreMember member;
	Snapshot snapshot;
	size_t used = 0;

	places->count = 0;
	places->has_tls = false;
	if (snapshot_pin(access, &snapshot) == RUSD_OK)
	{
		find_stored(&snapshot, access->shm->recovered->member_id, &member);
		add_stored(places, &member);
		store_member_free(&member);
		snapshot_unpin(&snapshot);
	}
	/* The host of the default URL is localhost, which is of no use to other members. */
	if (places->count == 0 || config_is_set("initial-advertise-peer-urls") ||
		strstr(config.initial_advertise_peer_urls, "://localhost:") == NULL)
		add_list(places, config.initial_advertise_peer_urls);
	urls[0] = '\0';
	for (uint32_t i = 0; i < places->count; i++)
	{
		const char *text = places->urls[i].text;

		/* The remaining URLs do not fit.  The ones before them are enough. */
		if (used + strlen(text) + 2 > LINK_URLS_BYTES)
			break;
		used +=
			(size_t) snprintf(urls + used, LINK_URLS_BYTES - used, "%s%s", i == 0 ? "" : ",", text);
	}
}

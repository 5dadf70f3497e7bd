/*
 * remote.c
 *	  Asks the members in --initial-cluster what they know about a member that has no data.
 *
 * src/backend/bootstrap/startup/remote.c
 */
#include "rusd.h"

#include <ctype.h>
#include <jansson.h>

#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "bootstrap/startup/remote.h"
#include "network/tls/contexts.h"
#include "replication/peer/probe.h"

#define REMOTE_NAME_SIZE 128

typedef struct RemoteMember
{
	uint64_t id;
	char name[REMOTE_NAME_SIZE]; /* "": the member has not started yet */
	int url_count;
	ConfigUrl urls[CONFIG_URLS_MAX]; /* where other members reach this member */
} RemoteMember;

typedef struct RemoteCluster
{
	uint64_t cluster_id;
	uint32_t count;
	RemoteMember members[CONFIG_MEMBERS_MAX];
} RemoteCluster;

/* ==== what other members tell ==== */

static Status
remote_fail(char *error, const char *why)
{
	snprintf(error, REMOTE_ERROR_SIZE, "%s", why);
	return RUSD_IO;
}

/* Empty members that bootstrapped next to it would serve an empty store in place of etcd's data. */
static Status
remote_has_etcd_data(char *error)
{
	snprintf(error, REMOTE_ERROR_SIZE, "peer has etcd's data");
	return RUSD_INVALID;
}

/* etcd writes member IDs as numbers, and rusd as strings. */
static bool
is_member_list_of_etcd(const char *body)
{
	static const char start[] = "[{\"id\":";

	return strncmp(body, start, strlen(start)) == 0 && isdigit((unsigned char) body[strlen(start)]);
}

static bool
waits_for_takeover(const ConfigUrl *url, int timeout_ms)
{
	ProbeReport *report = LARGE_STATIC(ProbeReport);
	char error[PEER_ERROR_SIZE];

	return probe_send(url, NULL, timeout_ms, report, error) == PROBE_ANSWERED &&
		   report->state == PROBE_ETCD;
}

static bool
remote_read_member(const json_t *object, RemoteMember *member)
{
	const char *id = json_string_value(json_object_get(object, "id"));
	const char *name = json_string_value(json_object_get(object, "name"));
	const json_t *urls = json_object_get(object, "peerURLs");
	size_t count = json_array_size(urls);

	memset(member, 0, sizeof(*member));
	if (id == NULL || count == 0 || count > CONFIG_URLS_MAX)
		return false;
	member->id = strtoull(id, NULL, 16);
	snprintf(member->name, sizeof(member->name), "%s", name == NULL ? "" : name);
	for (size_t i = 0; i < count; i++)
	{
		const char *text = json_string_value(json_array_get(urls, i));

		/* MemberUpdate may have stored a text that is no URL. */
		if (text != NULL && config_urls(text, &member->urls[member->url_count], 1) == 1)
			member->url_count++;
	}
	return true;
}

static Status
take_members(void *taker, const PeerHttpResponse *answer, char *error)
{
	RemoteCluster *result = taker;
	json_error_t where;
	json_t *list;
	bool good;

	if (is_member_list_of_etcd(answer->body))
		return remote_has_etcd_data(error);
	result->cluster_id = answer->cluster_id;
	if (result->cluster_id == 0)
		return remote_fail(error, "peer does not know its cluster yet");
	list = json_loads(answer->body, JSON_DISABLE_EOF_CHECK, &where);
	result->count = (uint32_t) json_array_size(list);
	good = result->count > 0 && result->count <= CONFIG_MEMBERS_MAX;
	for (uint32_t i = 0; good && i < result->count; i++)
		good = remote_read_member(json_array_get(list, i), &result->members[i]);
	json_decref(list);
	return good ? RUSD_OK : remote_fail(error, "peer did not return a member list");
}

/* ==== joining ==== */

/*
 * If it joins a cluster, it asks for its id (BOOT-23).  An operator has added it before, so the
 * others know its peer URLs.  If it is to found a cluster, it asks whether it has been part of that
 * cluster before (BOOT-21).  Runs in the startup process.
 */

/* Each member of an existing cluster has this long to answer. */
#define ASK_MS Max(5000, probe_timeout_ms())

static bool
same_urls(const InitialMember *initial, const RemoteMember *member)
{
	if (initial->url_count != member->url_count)
		return false;
	for (int i = 0; i < initial->url_count; i++)
	{
		bool found = false;

		for (int j = 0; j < member->url_count && !found; j++)
			found = config_urls_equal(&initial->urls[i], &member->urls[j]);
		if (!found)
			return false;
	}
	return true;
}

/* Compares the members by their URLs.  Sets *own to the entry of this member in `cluster`. */
static Status
join_match(const InitialCluster *initial, const RemoteCluster *cluster, const RemoteMember **own,
		   char error[REMOTE_ERROR_SIZE])
{
	*own = NULL;
	if (initial->count != cluster->count)
	{
		snprintf(error, REMOTE_ERROR_SIZE,
				 "member count is unequal: --initial-cluster names %u members, the cluster has %u",
				 initial->count, cluster->count);
		return RUSD_INVALID;
	}
	for (uint32_t i = 0; i < cluster->count; i++)
	{
		const RemoteMember *member = &cluster->members[i];
		uint32_t k = 0;

		while (k < initial->count && !same_urls(&initial->members[k], member))
			k++;
		if (k == initial->count)
		{
			snprintf(error, REMOTE_ERROR_SIZE,
					 "PeerURLs: no match found for existing member (%" PRIx64 ", %s)", member->id,
					 member->url_count > 0 ? member->urls[0].text : "no URL");
			return RUSD_INVALID;
		}
		if (&initial->members[k] == initial->own)
			*own = member;
	}
	if (*own == NULL)
	{
		snprintf(error, REMOTE_ERROR_SIZE, "this member's peer URLs do not match any member");
		return RUSD_INVALID;
	}
	return RUSD_OK;
}

/* Asks at the member's URLs until one responds.  Returns RUSD_INVALID if it has etcd's data. */
static Status
join_ask_member(const ConfigUrl *urls, int count, int timeout_ms, RemoteCluster *cluster,
				char error[REMOTE_ERROR_SIZE])
{
	TlsContext *context = tls_contexts_get(TLS_TO_PEERS);
	Status status = RUSD_IO;

	for (int i = 0; i < count && status == RUSD_IO; i++)
	{
		ProbeOutcome outcome;
		const PeerHttpRequest question = {.path = "/members",
										  .headers = "",
										  .body = "",
										  .take = take_members,
										  .taker = cluster,
										  .outcome = &outcome,
										  .connect_limit_ms = probe_timeout_ms()};

		if (!config_allows_peer_url(&urls[i]))
			continue;
		/*
		 * Ask the member at that URL which members its cluster has.  Blocks while names are looked
		 * up, and then for timeout_ms at most.  `context` is for an https URL, and otherwise NULL.
		 */
		status = peer_http_get(&urls[i], context, &question, timeout_ms, error);
		if (status == RUSD_IO && outcome == PROBE_REJECTED && waits_for_takeover(&urls[i], ASK_MS))
			status = remote_has_etcd_data(error);
		if (status != RUSD_OK)
			log_info("could not fetch the member list from a peer", LOG_TEXT("url", urls[i].text),
					 LOG_TEXT("error", error));
	}
	return status;
}

/* A member reports its name to the cluster when it first runs. */
static PeerState
join_examine(const InitialCluster *initial, const InitialMember *peer, NodeBootstrap *start,
			 char detail[REMOTE_ERROR_SIZE])
{
	RemoteCluster *cluster = LARGE_STATIC(RemoteCluster);
	const RemoteMember *own;
	char why[REMOTE_ERROR_SIZE] = "";
	Status status = join_ask_member(peer->urls, peer->url_count, ASK_MS, cluster, why);

	snprintf(detail, REMOTE_ERROR_SIZE, "no other member responded; last error: %.150s", why);
	if (status != RUSD_OK)
		return status == RUSD_INVALID ? PEER_ETCD : PEER_UNREACHABLE;
	if (join_match(initial, cluster, &own, detail) != RUSD_OK)
		return PEER_FOREIGN;
	*start = (NodeBootstrap){.cluster_id = cluster->cluster_id, .member_id = own->id};
	snprintf(detail, REMOTE_ERROR_SIZE, "%" PRIx64, own->id);
	return own->name[0] == '\0' ? PEER_EXPECTS : PEER_KNOWS;
}

StaticAssert(CONFIG_INITIAL_MEMBERS_MAX <= START_PEERS_MAX, "each listed member has its facts");

Status
remote_cluster_join(const InitialCluster *initial, NodeBootstrap *start,
					char error[START_TEXT_BYTES])
{
	StartFacts facts = {.mode = MODE_EXISTING};

	start_explain(REASON_NO_CLUSTER, "", "", "--initial-cluster names no other member", error);
	for (const InitialMember *peer = initial->members; peer < initial->members + initial->count;
		 peer++)
	{
		char detail[REMOTE_ERROR_SIZE];
		StartDecision decision;

		if (peer == initial->own)
			continue;
		facts.peers[facts.listed++].state = join_examine(initial, peer, start, detail);
		decision = start_decide(&facts);
		if (decision.action == START_JOIN)
			return RUSD_OK;
		if (decision.peer == facts.listed - 1 || decision.reason == REASON_NO_CLUSTER)
			start_explain(decision.reason, peer->urls[0].text, "", detail, error);
	}
	return RUSD_INVALID;
}

void
remote_find_own(const DeclaredMember *peer, const NodeBootstrap *wanted, Sighting *seen)
{
	RemoteCluster *cluster = LARGE_STATIC(RemoteCluster);
	ConfigUrl own[CONFIG_URLS_MAX], url;
	int own_count = config_urls(config.initial_advertise_peer_urls, own, CONFIG_URLS_MAX);
	char error[REMOTE_ERROR_SIZE];
	Status status = RUSD_IO;

	for (uint32_t i = 0; i < peer->url_count && status == RUSD_IO; i++)
		if (config_urls(peer->urls[i], &url, 1) == 1)
			status = join_ask_member(&url, 1, probe_timeout_ms(), cluster, error);
	if (status == RUSD_INVALID)
		seen->standing = STANDING_ETCD;
	if (status != RUSD_OK || cluster->cluster_id != wanted->cluster_id)
		return;
	seen->standing = STANDING_ABSENT;
	for (const RemoteMember *member = cluster->members; member < cluster->members + cluster->count;
		 member++)
	{
		bool is_own = member->id == wanted->member_id;

		for (int k = 0; k < own_count && wanted->member_id == 0; k++)
			is_own |= url_is_among(&own[k], member->urls, member->url_count);
		if (!is_own)
			continue;
		seen->own_id = member->id;
		seen->standing = member->name[0] == '\0' ? STANDING_UNSTARTED : STANDING_STARTED;
	}
}

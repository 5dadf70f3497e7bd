/*
 * startup.c
 *	  The startup process: makes a new member, or recovers the one that the disk holds.
 *
 * src/backend/bootstrap/startup/startup.c
 */
#include "rusd.h"

#include <ctype.h>
#include <fcntl.h>
#include <jansson.h>
#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include "base/format/entry.h"
#include "base/ipc/inject.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/port/clock.h"
#include "base/port/largestatic.h"
#include "base/port/resolve.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/startup/auto.h"
#include "bootstrap/startup/discovery.h"
#include "bootstrap/startup/signs.h"
#include "bootstrap/startup/startup.h"
#include "bootstrap/startup/waiting.h"
#include "bootstrap/startup/walrepair.h"
#include "etcdformat/ids/ids.h"
#include "network/sandbox/confine.h"
#include "network/tls/contexts.h"
#include "replication/compare/compare.h"
#include "replication/membership/force.h"
#include "replication/membership/olddata.h"
#include "replication/peer/ask.h"
#include "replication/peer/probe.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/state.h"

#define NS_PER_MS UINT64_C(1000000)

#define REMOTE_NAME_SIZE 128

#define REMOTE_ERROR_SIZE PEER_ASK_ERROR_SIZE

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

/* ==== who this member is ==== */

/* ==== the addresses of the own host names ==== */

/*
 * --initial-cluster may name this member by a host name, and --initial-advertise-peer-urls by an
 * address.  To see that both are the same, the name must have its address.  Where containers start,
 * DNS often learns of it only some seconds later.
 */

#define WAIT_NS (UINT64_C(30) * 1000 * 1000 * 1000)
#define PAUSE_MS 1000

/* Returns the number of URLs that --initial-cluster has for this member. */
static int
read_given(ConfigUrl urls[CONFIG_URLS_MAX])
{
	const char *list = config.initial_cluster;
	InitialUrl item;
	int count = 0;

	while (count < CONFIG_URLS_MAX && config_next_initial(&list, &item))
	{
		char url[CONFIG_URL_SIZE];

		if (item.name_length != strlen(config.name) ||
			memcmp(item.name, config.name, item.name_length) != 0)
			continue;
		(void) snprintf(url, sizeof(url), "%.*s", (int) item.url_length, item.url);
		if (config_urls(url, &urls[count], 1) == 1)
			count++;
	}
	return count;
}

static bool
own_names_is_among(const ConfigUrl *url, const ConfigUrl *others, int count)
{
	for (int i = 0; i < count; i++)
		if (strcmp(url->text, others[i].text) == 0)
			return true;
	return false;
}

/* URLs that are the same as text need no addresses. */
static bool
others_resolve(const ConfigUrl *urls, int count, const ConfigUrl *known, int known_count,
			   char error[RESOLVE_ERROR_BYTES])
{
	for (int i = 0; i < count; i++)
	{
		struct addrinfo *found;

		if (own_names_is_among(&urls[i], known, known_count))
			continue;
		found = config_url_resolve(&urls[i], error);
		if (found == NULL)
			return false;
		resolve_free(found);
	}
	return true;
}

/* Call it before config_initial_cluster(), which compares this member's URLs by their addresses. */
static void
ownnames_wait(void)
{
	ConfigUrl told[CONFIG_URLS_MAX], given[CONFIG_URLS_MAX];
	int told_count = config_urls(config.initial_advertise_peer_urls, told, CONFIG_URLS_MAX);
	int given_count = read_given(given);
	uint64_t begun_ns = clock_os.monotonic_ns(&clock_os);
	char error[RESOLVE_ERROR_BYTES];

	for (uint64_t now_ns = begun_ns; now_ns - begun_ns < WAIT_NS;
		 now_ns = clock_os.monotonic_ns(&clock_os))
	{
		if (others_resolve(given, given_count, told, told_count, error) &&
			others_resolve(told, told_count, given, given_count, error))
			return;
		if (now_ns == begun_ns)
			log_warn(
				"could not resolve a host name in this member's URLs yet: retrying for 30 seconds",
				LOG_TEXT("error", error));
		(void) poll(NULL, 0, PAUSE_MS);
	}
	log_error("could not resolve a host name in this member's URLs", LOG_TEXT("error", error));
}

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
	snprintf(error, REMOTE_ERROR_SIZE,
			 "a member in --initial-cluster has etcd's data, but this one is empty: check "
			 "--data-dir; a takeover needs the data of all members, and rusd cannot join etcd");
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
	char error[PEER_ASK_ERROR_SIZE];

	return probe_send(url, NULL, timeout_ms, report, error) == RUSD_OK &&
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
take_members(void *taker, const PeerAnswer *answer, char *error)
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

/*
 * A member reports its name to the cluster when it first runs.  If the cluster already knows the
 * name of this member, the member has run before, and has lost its data.  It must not vote, because
 * it has also lost entries that it had acknowledged.
 */
static Status
check_not_started(const RemoteMember *own, char error[REMOTE_ERROR_SIZE])
{
	if (own->name[0] == '\0')
		return RUSD_OK;
	snprintf(error, REMOTE_ERROR_SIZE,
			 "member %" PRIx64 " has already been bootstrapped, but its data is missing: mount "
			 "its volume, or remove and re-add the member",
			 own->id);
	return RUSD_INVALID;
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
		const PeerQuestion question = {
			.path = "/members", .headers = "", .body = "", .take = take_members, .taker = cluster};

		/*
		 * Ask the member at that URL which members its cluster has.  Blocks while names are looked
		 * up, and then for timeout_ms at most.  `context` is for an https URL, and otherwise NULL.
		 */
		status = peer_ask(&urls[i], context, &question, timeout_ms, error);
		if (status == RUSD_IO && strstr(error, WAITING_PEER_TEXT) != NULL &&
			waits_for_takeover(&urls[i], ASK_MS))
			status = remote_has_etcd_data(error);
		if (status != RUSD_OK)
			log_info("could not fetch the member list from a peer", LOG_TEXT("url", urls[i].text),
					 LOG_TEXT("error", error));
	}
	return status;
}

/*
 * Asks the members in --initial-cluster which members their cluster has, and finds this member
 * among them (BOOT-23).  Returns RUSD_INVALID if no member answers, if the cluster has other
 * members, or if this member has run before.
 */
static Status
remote_cluster_join(const InitialCluster *initial, RemoteCluster *cluster, uint64_t *member_id,
					char error[REMOTE_ERROR_SIZE])
{
	Status last = RUSD_IO;
	char why[REMOTE_ERROR_SIZE] = "";

	/*
	 * A member whose log is not up to date may not know this member yet.  But other members may
	 * know it.
	 */
	for (uint32_t i = 0; i < initial->count; i++)
	{
		Status status;
		const RemoteMember *own;

		if (&initial->members[i] == initial->own)
			continue;
		status = join_ask_member(initial->members[i].urls, initial->members[i].url_count, ASK_MS,
								 cluster, why);
		if (status == RUSD_OK)
			status = join_match(initial, cluster, &own, why);
		if (status == RUSD_OK)
			status = check_not_started(own, why);
		if (status == RUSD_OK)
			*member_id = own->id;
		if (status == RUSD_OK)
			return RUSD_OK;
		if (status == RUSD_INVALID)
		{
			last = RUSD_INVALID;
			snprintf(error, REMOTE_ERROR_SIZE, "%s", why);
		}
	}
	if (last != RUSD_INVALID)
		snprintf(error, REMOTE_ERROR_SIZE, "cannot fetch cluster info from peer urls: %s%.150s",
				 initial->count > 1 ? "no other member responded; last error: "
									: "--initial-cluster names no other member",
				 why);
	return RUSD_INVALID;
}

/* Finds the member that has one of this member's peer URLs; see AutoHooks. */
static Status
find_own_member(const DeclaredMember *peer, NodeBootstrap *found)
{
	RemoteCluster *cluster = LARGE_STATIC(RemoteCluster);
	ConfigUrl own[CONFIG_URLS_MAX], url;
	int own_count = config_urls(config.initial_advertise_peer_urls, own, CONFIG_URLS_MAX);
	char error[REMOTE_ERROR_SIZE];
	Status status = RUSD_IO;

	for (uint32_t i = 0; i < peer->url_count && status != RUSD_OK; i++)
		if (config_urls(peer->urls[i], &url, 1) == 1)
			status = join_ask_member(&url, 1, probe_timeout_ms(), cluster, error);
	for (uint32_t i = 0; status == RUSD_OK && i < cluster->count; i++)
	{
		const RemoteMember *member = &cluster->members[i];

		for (int k = 0; k < own_count; k++)
		{
			if (!own_names_is_among(&own[k], member->urls, member->url_count))
				continue;
			*found = (NodeBootstrap){.cluster_id = cluster->cluster_id, .member_id = member->id};
			return member->name[0] == '\0' ? RUSD_OK : RUSD_MEMBER_EXISTS;
		}
	}
	return status == RUSD_OK ? RUSD_NOT_FOUND : status;
}

/* What the other founders have said. */
typedef struct Founders
{
	bool is_running; /* the cluster has had a leader, and still expects this member */
	char sign[CANDIDATE_REASON_BYTES];
} Founders;

/* Returns the entry of this member in the list of a founder, or NULL. */
static const RemoteMember *
find_founder(const RemoteCluster *cluster, const NodeBootstrap *start)
{
	for (uint32_t i = 0; cluster->cluster_id == start->cluster_id && i < cluster->count; i++)
		if (cluster->members[i].id == start->member_id)
			return &cluster->members[i];
	return NULL;
}

/*
 * Asks the other founders whether this member has run in the cluster before (BOOT-21).  If it has,
 * returns RUSD_INVALID, because this member must not vote again, and writes to `error` what the
 * user can do.  Returns RUSD_OK if no founder says so, perhaps because none has answered.
 */
static Status
ask_founders(const InitialCluster *initial, const NodeBootstrap *start, Founders *founders,
			 char error[REMOTE_ERROR_SIZE])
{
	RemoteCluster *cluster = LARGE_STATIC(RemoteCluster);
	ProbeReport *report = LARGE_STATIC(ProbeReport);

	for (const InitialMember *peer = initial->members; peer < initial->members + initial->count;
		 peer++)
	{
		const RemoteMember *own;
		bool has_list;
		Status status;

		if (peer == initial->own)
			continue;
		status = join_ask_member(peer->urls, peer->url_count, probe_timeout_ms(), cluster, error);
		has_list = status == RUSD_OK;
		own = has_list ? find_founder(cluster, start) : NULL;
		if (status == RUSD_INVALID || (own != NULL && check_not_started(own, error) != RUSD_OK))
			return RUSD_INVALID;
		/* A second timeout would only delay the start. */
		if (!has_list && strstr(error, "timed out") != NULL)
			continue;
		status = RUSD_IO;
		for (int i = 0; i < peer->url_count && status != RUSD_OK; i++)
			status = probe_send(&peer->urls[i], NULL, probe_timeout_ms(), report, error);
		if (status != RUSD_OK)
			continue;
		/* A founder that was still starting had no list, and may have a leader by now. */
		if (report->state == PROBE_MEMBER && report->cluster_id == start->cluster_id &&
			(report->flags & PROBE_RESTORED) == 0 && (own != NULL || !has_list))
			founders->is_running |= report->last_term > BOOTSTRAP_TERM;
		else
			sign_in_report(peer->urls[0].text, report, founders->sign);
	}
	return RUSD_OK;
}

/* ==== the process ==== */

/*
 * Informs the postmaster whether this process is asking other members.  While it is, the postmaster
 * closes the connections of other members.
 */
static void
tell_asking(Shm *shm, uint32_t asks)
{
	atomic_store_explicit(&shm->requests->asks_members, asks, memory_order_release);
	(void) kill(getppid(), SIGURG);
}

/* Answers probes, and takes the calls of members that are not listed, until `end_ns`. */
static void
listen_for_members(uint64_t end_ns, char sign[CANDIDATE_REASON_BYTES])
{
	WaitingCall call;

	for (uint64_t now; (now = clock_os.monotonic_ns(&clock_os)) < end_ns;)
		if (waiting_sleep((int) ((end_ns - now) / NS_PER_MS) + 1, &call))
			sign_in_call(&call, sign);
}

/* [membership-9] Returns RUSD_INVALID and fills `error` if this founder must not bootstrap. */
static Status
check_founder(Shm *shm, const InitialCluster *cluster, const NodeBootstrap *start,
			  char error[CANDIDATE_REASON_BYTES])
{
	ProbeReport *own = LARGE_STATIC(ProbeReport);
	char sign[CANDIDATE_REASON_BYTES] = "";
	Founders founders = {.is_running = false};
	Status status;

	if (!config.allow_bootstrap)
	{
		(void) snprintf(error, CANDIDATE_REASON_BYTES, "%s", BOOTSTRAP_FORBIDDEN);
		return RUSD_INVALID;
	}
	/* First, because founders that start meanwhile fill the archive. */
	sign_in_archive(sign);
	tell_asking(shm, 1);
	/* Only a member that was configured for a cluster waits, not a standalone node. */
	if (config_is_set("initial-cluster"))
	{
		probe_report_init(own, PROBE_EMPTY);
		waiting_publish(own, "listening for members of an earlier cluster");
		(void) kill(getppid(), SIGURG);
		listen_for_members(clock_os.monotonic_ns(&clock_os) + probe_call_interval_ns(), sign);
		waiting_end();
	}
	status = ask_founders(cluster, start, &founders, error);
	tell_asking(shm, 0);
	if (founders.sign[0] != '\0' || founders.is_running)
		memcpy(sign, founders.sign, sizeof(sign));
	if (status != RUSD_OK || sign[0] == '\0' || signs_are_overridden())
		return status;
	memcpy(error, sign, sizeof(sign));
	return RUSD_INVALID;
}

/* Founds a cluster of the members in --initial-cluster (BOOT-21). */
static Status
found_cluster(Shm *shm, const InitialCluster *cluster, char *message, size_t message_size)
{
	NodeBootstrap start;
	char error[CANDIDATE_REASON_BYTES] = "";
	uint32_t version = 0;
	Status status;

	founders_make(cluster, &start);
	if (config_is_auto())
	{
		static InitialEntry entries[2];

		auto_seed_entries(auto_initial_list(), start.member_id, entries);
		start.entries = entries;
		start.entry_count = lengthof(entries);
		status = RUSD_OK;
	}
	else
		status = check_founder(shm, cluster, &start, error);
	if (status != RUSD_OK)
	{
		log_error("failed to bootstrap", LOG_TEXT("error", error));
		_exit(EXIT_STOP);
	}
	log_info("starting a new cluster", LOG_ID("cluster-id", start.cluster_id),
			 LOG_ID("local-member-id", start.member_id),
			 LOG_TEXT("initial-cluster", config.initial_cluster),
			 LOG_TEXT("initial-advertise-peer-urls", config.initial_advertise_peer_urls),
			 LOG_TEXT("initial-cluster-token", config.initial_cluster_token));
	/* A new cluster has no older program to go back to, so it uses the newest level at once. */
	status = version_file_read(my_fs, &version);
	if (status == RUSD_OK && version < RUSD_LEVEL)
		status = version_file_write(my_fs, RUSD_LEVEL);
	if (status != RUSD_OK)
	{
		(void) snprintf(message, message_size, "could not write RUSD_VERSION");
		return status;
	}
	return node_start(shm, my_fs, &start, message, message_size);
}

/*
 * A member that joins has an empty log.  The leader sends it all entries, including those that name
 * the members.
 */
static Status
join_cluster(Shm *shm, const InitialCluster *cluster, char *message, size_t message_size)
{
	RemoteCluster *remote = LARGE_STATIC(RemoteCluster);
	NodeBootstrap start = {.entry_count = 0};
	char error[REMOTE_ERROR_SIZE] = "";

	if (remote_cluster_join(cluster, remote, &start.member_id, error) != RUSD_OK)
	{
		log_error("failed to bootstrap", LOG_TEXT("error", error));
		_exit(EXIT_STOP);
	}
	start.cluster_id = remote->cluster_id;
	log_info("joining a cluster", LOG_ID("cluster-id", start.cluster_id),
			 LOG_ID("local-member-id", start.member_id),
			 LOG_TEXT("initial-cluster", config.initial_cluster),
			 LOG_TEXT("initial-advertise-peer-urls", config.initial_advertise_peer_urls));
	return node_start(shm, my_fs, &start, message, message_size);
}

static const InitialCluster *
read_initial_cluster(void)
{
	InitialCluster *cluster = LARGE_STATIC(InitialCluster);

	if (cluster->own != NULL)
		return cluster;
	/* The other members know the URLs of a member that joins, so nobody compares its own. */
	if (strcmp(config.initial_cluster_state, "existing") != 0)
		ownnames_wait();
	if (config_initial_cluster(cluster) != RUSD_OK)
		_exit(EXIT_STOP);
	return cluster;
}

/* A mistake in the seed's flags is reported before it has waited for the other members. */
static void
check_seed(void)
{
	(void) read_initial_cluster();
}

static Status
bootstrap(Shm *shm, const StartupOrders *orders, char *message, size_t message_size)
{
	static const AutoHooks hooks = {.check_seed = check_seed, .find_member = find_own_member};
	NodeBootstrap join;

	confine(CONFINE_STARTUP);
	if (config.force_new_cluster && !orders->is_removed)
		log_warn("--force-new-cluster has no effect because the data directory has no data: if "
				 "that is unexpected, check --data-dir",
				 LOG_TEXT("data-dir", config.data_dir));
	if (*config.discovery_srv != '\0' && discover_initial_cluster() != RUSD_OK)
		_exit(EXIT_STOP);
	if (*config.discovery_endpoints != '\0')
	{
		/*
		 * Other founders may already ask this member, but it cannot answer yet.  So the postmaster
		 * closes their connections.
		 */
		tell_asking(shm, 1);
		if (register_as_founder() != RUSD_OK)
			_exit(EXIT_STOP);
		tell_asking(shm, 0);
	}
	if (config_is_auto() && !auto_wait(orders, &hooks, &join))
		return node_start(shm, my_fs, &join, message, message_size);
	return strcmp(config.initial_cluster_state, "existing") == 0
			   ? join_cluster(shm, read_initial_cluster(), message, message_size)
			   : found_cluster(shm, read_initial_cluster(), message, message_size);
}

/* A flag that was left in place would discard the writes of the members that have joined since. */
static bool
force_flag_is_stale(const NodeRecovered *found)
{
	int file = my_fs->open(my_fs, FORCE_FLAG_FILE, O_RDONLY);

	if (file >= 0)
		my_fs->close(my_fs, file);
	return file != -ENOENT && found->configuration.member_count > 1;
}

/* Notes for the next start whether this one had --force-new-cluster, and ends a bootstrap order. */
static void
settle_orders(void)
{
	int result = config.force_new_cluster ? my_fs->open(my_fs, FORCE_FLAG_FILE, O_WRONLY | O_CREAT)
										  : my_fs->unlink(my_fs, FORCE_FLAG_FILE);

	if (result >= 0 && config.force_new_cluster)
		my_fs->close(my_fs, result);
	if (result >= 0)
		result = my_fs->sync_dir(my_fs, ".");
	if (result >= 0 || result == -ENOENT)
		result = my_fs->unlink(my_fs, BOOTSTRAP_FILE);
	/* A full disk must not prevent a recovery. */
	if (result < 0 && result != -ENOENT)
		log_warn("could not record which of --force-new-cluster and rusdctl bootstrap were used",
				 LOG_ERRNO(-result));
}

static Status
force_new_cluster(Shm *shm, char *message, size_t message_size)
{
	uint32_t removed;
	Status status;

	if (force_flag_is_stale(shm->recovered))
	{
		(void) snprintf(
			message, message_size,
			"--force-new-cluster is still set from the previous start, and would remove "
			"the other members and lose their newer writes: start without the flag; if the "
			"quorum is lost again, then run rusdctl force-new-cluster");
		return RUSD_INVALID;
	}
	status = node_force_single(shm, my_fs, &removed, message, message_size);
	if (status == RUSD_OK && removed > 0)
		log_warn("forced a new single-member cluster: remove --force-new-cluster before the next "
				 "startup",
				 LOG_ID("cluster-id", shm->recovered->cluster_id),
				 LOG_ID("local-member-id", shm->recovered->member_id),
				 LOG_UNSIGNED("members-removed", removed));
	else if (status == RUSD_OK)
		log_warn(
			"this is already the only member: remove --force-new-cluster before adding members");
	return status;
}

/* If the node dies before the outcome is recorded, the reconciler finds a single voter. */
static Status
apply_force_request(Shm *shm, char *message, size_t message_size)
{
	char outcome[FORCE_OUTCOME_BYTES];
	uint32_t removed;
	Status status = node_force_single(shm, my_fs, &removed, message, message_size);

	(void) snprintf(
		outcome, sizeof(outcome),
		"%" PRIu32 " other members were removed; declared members rejoin if they are empty, "
		"or after rusdctl set-aside (check the list with rusdctl member declare)%s",
		removed,
		*config.archive_dir != '\0' ? "; archiving stops until all members have a new --archive-dir"
									: "");
	force_settle(my_fs, status == RUSD_OK, status == RUSD_OK ? outcome : message);
	/* RUSD_INVALID: this member is not in its own configuration yet, and nothing was changed. */
	return status == RUSD_INVALID ? RUSD_OK : status;
}

/*
 * Compares the data with those of the other members (MAINT-72).  This is not done after a crash,
 * because clients then wait for the node.
 */
static Status
check_data(Shm *shm, char *message, size_t message_size)
{
	uint64_t other = 0;
	Status status;

	confine(CONFINE_STARTUP);
	tell_asking(shm, 1);
	status = compare_at_start(shm, my_fs, &other);
	tell_asking(shm, 0);
	if (status == RUSD_INVALID)
	{
		snprintf(message, message_size,
				 "%" PRIx64 " found data inconsistency with peers: member %" PRIx64
				 " has different data; run \"rusdctl endpoint hashkv --cluster\" and replace the "
				 "member that differs from the majority: " ADVICE_REPLACE,
				 shm->recovered->member_id, other);
		log_error("failed to start", LOG_TEXT("error", message));
		_exit(EXIT_STOP);
	}
	if (status != RUSD_OK)
		snprintf(message, message_size, "could not read the data for the initial corruption check");
	return status;
}

/* The postmaster checks the file only once, before it has shared memory to count in. */
static void
repair_version_file(Shm *shm, bool is_restart)
{
	if (!(is_restart ? version_file_repair(my_fs) : datadir_repaired_version()))
		return;
	repairs_count_found(shm, REPAIR_VERSION);
	repairs_count_repaired(shm, REPAIR_VERSION);
}

static bool
is_rebuilding_wal(void)
{
	WalState state;

	return wal_state_read(my_fs, 0, 0, &state) == 0 &&
		   (state.body.flags & WAL_STATE_REBUILDING) != 0;
}

/* Returns RUSD_NOT_FOUND if the member must bootstrap or join, as `orders` then describe. */
static Status
recover_member(Shm *shm, StartupOrders *orders, char *message, size_t message_size)
{
	RepairPolicy policy = {.now = (int64_t) (clock_os.wall_ns(&clock_os) / (1000 * NS_PER_MS)),
						   .reset = config.repair_count_reset,
						   .is_disabled = !config.corrupt_mend,
						   .is_forced = config.force_new_cluster && !orders->is_restart,
						   .without_store = orders->without_store};
	Status status;

	repair_version_file(shm, orders->is_restart);
	status = node_recover(shm, my_fs, &policy, message, message_size);
	if (status == RUSD_NO_ROOM && is_rebuilding_wal())
		log_warn("waiting for disk space to replace the corrupt WAL", LOG_TEXT("detail", message));
	while (status == RUSD_NO_ROOM && is_rebuilding_wal())
	{
		(void) poll(NULL, 0, PAUSE_MS);
		status = node_recover(shm, my_fs, &policy, message, message_size);
	}
	if (status == RUSD_OK || policy.is_disabled || policy.is_forced || !config_is_auto() ||
		!node_has_lost_vote(shm, my_fs, &orders->cluster_id) || auto_initial_list()->count == 1)
		return status;
	log_warn("the WAL and its state file are corrupt: waiting to rejoin under a new member ID",
			 LOG_TEXT("detail", shm->recovered->corruption));
	orders->is_removed = true;
	return RUSD_NOT_FOUND;
}

does_not_return void
startup_main(Shm *shm, const StartupOrders *given)
{
	StartupOrders own = *given;
	const StartupOrders *orders = &own;
	const NodeRecovered *found = shm->recovered;
	char message[768] = "";
	bool is_after_crash = orders->is_restart;
	Status status;

	inject_attach(shm->inject);
	status = olddata_resume(my_fs);
	if (status != RUSD_OK)
		snprintf(message, sizeof(message), "could not set the data of the removed member aside");
	else
		status = orders->is_removed ? RUSD_NOT_FOUND
									: recover_member(shm, &own, message, sizeof(message));
	if (status == RUSD_NOT_FOUND)
		status = bootstrap(shm, orders, message, sizeof(message));
	else if (status == RUSD_OK && orders->must_force && force_is_requested(my_fs))
		status = apply_force_request(shm, message, sizeof(message));
	/* After a crash of the running node its cluster may have new members. */
	else if (status == RUSD_OK && config.force_new_cluster && !is_after_crash)
		status = force_new_cluster(shm, message, sizeof(message));
	else if (status == RUSD_OK && config_gate("InitialCorruptCheck") && !is_after_crash &&
			 !shm_data_is_corrupt(shm))
		status = check_data(shm, message, sizeof(message));
	/* Peer links may read the store before the applier has opened it. */
	if (status == RUSD_OK && (status = checkpoint_mark_stored(shm, my_fs)) != RUSD_OK)
		snprintf(message, sizeof(message), "could not read the map of used pages");
	if (status != RUSD_OK)
		log_stop("the node cannot start", LOG_TEXT("error", status_text(status)),
				 LOG_TEXT("detail", message));
	if (!is_after_crash)
		settle_orders();
	/* The applier begins before the checkpointer has looked at the disk. */
	atomic_store(
		&shm->requests->data_blocks,
		blocks_within_reach(shm, my_fs, (int64_t) atomic_load(&shm->positions->file_bytes)));
	log_info("recovered the WAL", LOG_ID("cluster-id", found->cluster_id),
			 LOG_ID("local-member-id", found->member_id),
			 LOG_UNSIGNED("checkpoint-index", found->applied_index),
			 LOG_UNSIGNED("commit-index", found->hard_state.commit_index),
			 LOG_UNSIGNED("last-index", found->last_index),
			 LOG_UNSIGNED("term", found->hard_state.term));
	_exit(0);
}

/*
 * discovery.c
 *	  The founders of a cluster: their ids, and how they find each other by SRV records or by the registry
 *	  of another cluster.
 *
 * src/backend/bootstrap/startup/discovery.c
 */
#include "rusd.h"

#include <poll.h>

#include "base/port/largestatic.h"
#include "base/port/resolve.h"
#include "base/utils/configcheck.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/classify.h"
#include "bootstrap/startup/discovery.h"
#include "bootstrap/startup/signs.h"
#include "etcdformat/ids/ids.h"
#include "replication/consensus/consensus.h"
#include "replication/peer/call.h"
#include "replication/peer/request.h"
#include "rpc.pb-c.h"
#include "storage/store/declared.h"

/* ==== the members of a new cluster ==== */

/*
 * Each founder makes the same members from the same --initial-cluster.  Ids follow from URLs and
 * token, and the entries are in the order of the ids.
 */

typedef struct Founder
{
	uint64_t id;
	const InitialMember *member;
	char *urls[CONFIG_URLS_MAX];
} Founder;

static int
compare_founders(const void *left, const void *right)
{
	uint64_t a = ((const Founder *) left)->id;
	uint64_t b = ((const Founder *) right)->id;

	return (a > b) - (a < b);
}

/*
 * A founder has no name yet (CLUSTER-5).  `judged_at` is the index of the entry before the entry of
 * this founder, or 0.
 */
static Bytes
encode_founder(const Founder *founder, uint32_t judged_at)
{
	EntryMember entry = {.member_id = founder->id,
						 .action = MEMBER_ADD,
						 .max_learners = 1,
						 .peer_url_count = (uint32_t) founder->member->url_count,
						 .judged_at = judged_at};

	return member_entry_encode(&entry, "", (const char **) (uintptr_t) founder->urls);
}

void
founders_make(const InitialCluster *cluster, NodeBootstrap *start)
{
	static Founder founders[CONFIG_INITIAL_MEMBERS_MAX];
	static InitialEntry entries[CONFIG_INITIAL_MEMBERS_MAX];
	uint64_t ids[CONFIG_INITIAL_MEMBERS_MAX];

	*start = (NodeBootstrap){.entries = entries, .entry_count = cluster->count};
	for (uint32_t i = 0; i < cluster->count; i++)
	{
		const InitialMember *member = &cluster->members[i];

		founders[i].member = member;
		for (int k = 0; k < member->url_count; k++)
			founders[i].urls[k] = (char *) (uintptr_t) member->urls[k].text;
		founders[i].id = member_id_compute(founders[i].urls, (uint32_t) member->url_count,
										   config.initial_cluster_token);
	}
	qsort(founders, cluster->count, sizeof(Founder), compare_founders);
	for (uint32_t i = 0; i < cluster->count; i++)
	{
		ids[i] = founders[i].id;
		entries[i] =
			(InitialEntry){.kind = ENTRY_MEMBER, .payload = encode_founder(&founders[i], i)};
		if (founders[i].member == cluster->own)
			start->member_id = founders[i].id;
	}
	start->cluster_id = cluster_id_compute(ids, cluster->count);
}

/* ==== --discovery-srv ==== */

/*
 * Each member finds itself among the records by the addresses of its peer URLs.  The others get
 * meaningless names, because ids do not depend on names.  Runs in the startup process.
 */

#define LIST_BYTES (CONFIG_INITIAL_MEMBERS_MAX * (SRV_TARGET_BYTES + 64))

typedef struct Discovery
{
	char list[LIST_BYTES]; /* in the form of --initial-cluster */
	size_t used;
	unsigned others;
	bool found_own;
	ConfigUrl own[CONFIG_URLS_MAX];
	int own_count;
} Discovery;

static const ConfigUrl *
find_own(const Discovery *discovery, const ConfigUrl *url)
{
	for (int i = 0; i < discovery->own_count; i++)
	{
		ConfigUrl other = *url;

		snprintf(other.scheme, sizeof(other.scheme), "%s", discovery->own[i].scheme);
		if (config_urls_equal(&other, &discovery->own[i]))
			return &discovery->own[i];
	}
	return NULL;
}

static void
discovery_take(Discovery *discovery, const char *scheme, const SrvRecord *record)
{
	ConfigUrl url;
	char text[SRV_TARGET_BYTES + 32];
	const ConfigUrl *own;
	char name[16];
	int length;

	snprintf(text, sizeof(text), "%.8s://%.255s:%u", scheme, record->target, record->port);
	if (config_urls(text, &url, 1) != 1)
	{
		log_warn("ignoring an SRV record without a valid host and port", LOG_TEXT("url", text));
		return;
	}
	own = find_own(discovery, &url);
	if (own != NULL && strcmp(own->scheme, scheme) != 0)
	{
		log_warn("ignoring an SRV record: this member's peer URL has another scheme",
				 LOG_TEXT("record", text), LOG_TEXT("peer-url", own->text));
		return;
	}
	discovery->found_own |= own != NULL;
	snprintf(name, sizeof(name), "%u", own != NULL ? 0 : discovery->others++);
	length = snprintf(discovery->list + discovery->used, LIST_BYTES - discovery->used, "%s%s=%s",
					  discovery->used == 0 ? "" : ",", own != NULL ? config.name : name, text);
	Check(length > 0 && (size_t) length < LIST_BYTES - discovery->used);
	discovery->used += (size_t) length;
	log_info("found a member in SRV records", LOG_TEXT("url", text),
			 LOG_BOOL("is-this-one", own != NULL));
}

static bool
discovery_look_up_hosts(Discovery *discovery, const char *scheme, const char *service,
						char error[SRV_ERROR_BYTES])
{
	SrvRecord records[CONFIG_INITIAL_MEMBERS_MAX / 2];
	const char *suffix = config.discovery_srv_name;
	char name[512];
	int count;

	snprintf(name, sizeof(name), "_%s%s%s._tcp.%s", service, *suffix == '\0' ? "" : "-", suffix,
			 config.discovery_srv);
	count = srv_lookup(name, records, lengthof(records), error);
	for (int i = 0; i < count; i++)
		discovery_take(discovery, scheme, &records[i]);
	return count > 0;
}

Status
discover_initial_cluster(void)
{
	Discovery *discovery = LARGE_STATIC(Discovery);
	char no_tls[SRV_ERROR_BYTES], no_plain[SRV_ERROR_BYTES], error[SRV_ERROR_BYTES * 2 + 64] = "";
	bool found;

	discovery->own_count =
		config_urls(config.initial_advertise_peer_urls, discovery->own, CONFIG_URLS_MAX);
	found = discovery_look_up_hosts(discovery, "https", "etcd-server-ssl", no_tls);
	found |= discovery_look_up_hosts(discovery, "http", "etcd-server", no_plain);
	if (!found)
		snprintf(error, sizeof(error), "error querying DNS SRV records: %s; %s", no_tls, no_plain);
	else if (!discovery->found_own)
		snprintf(error, sizeof(error), "cannot find local etcd member \"%.200s\" in SRV records",
				 config.name);
	if (*error != '\0')
	{
		log_error("failed to bootstrap", LOG_TEXT("error", error));
		return RUSD_INVALID;
	}
	config.initial_cluster = discovery->list;
	return RUSD_OK;
}

/* ==== the keys of a registry ==== */

/*
 * Each request has a connection of its own.  A member makes only a few requests in its whole life.
 *
 * Runs in the startup process.  Each function repeats its request until a server answers, however
 * long that takes.  A stop of the node ends the process meanwhile.
 */

/* The pause after all servers were asked in vain. */
#define PAUSE_MS 1000

static struct
{
	ConfigUrl urls[CONFIG_URLS_MAX];
	int count;
	int next;            /* index of the server that is asked next */
	TlsContext *context; /* NULL: no URL has TLS */
	char token[1024];
} servers;

/* ---- the servers ---- */

/* As in etcd's client, TLS is the default for endpoints without a scheme. */
static bool
wants_tls(void)
{
	return !config.discovery_insecure_transport || *config.discovery_cert != '\0' ||
		   *config.discovery_key != '\0' || *config.discovery_cacert != '\0';
}

static bool
add_server(const char *endpoint, size_t length)
{
	bool has_scheme = memmem(endpoint, length, "://", 3) != NULL;
	char text[CONFIG_URL_SIZE];
	int used = snprintf(text, sizeof(text), "%s%.*s",
						has_scheme    ? ""
						: wants_tls() ? "https://"
									  : "http://",
						(int) length, endpoint);

	return used > 0 && (size_t) used < sizeof(text) && servers.count < CONFIG_URLS_MAX &&
		   config_urls(text, &servers.urls[servers.count++], 1) == 1;
}

static Status
load_certificates(char error[PEER_ERROR_SIZE])
{
	const TlsOptions options = {.cert_file = config.discovery_cert,
								.key_file = config.discovery_key,
								.ca_file = config.discovery_cacert,
								.skip_verify = config.discovery_insecure_skip_tls_verify,
								TLS_DEFAULT_POLICY};

	for (int i = 0; i < servers.count; i++)
	{
		if (!config_url_has_tls(&servers.urls[i]))
			continue;
		if (tls_read_pipes(&options, NULL, error, PEER_ERROR_SIZE) != RUSD_OK ||
			tls_context_create(&options, &servers.context, error, PEER_ERROR_SIZE) != RUSD_OK)
			return RUSD_INVALID;
		if (*error != '\0')
			log_warn("skipped a malformed PEM block", LOG_TEXT("for", "discovery"),
					 LOG_TEXT("error", error));
		break;
	}
	return RUSD_OK;
}

/* ---- requests ---- */

static void
registry_kv_tell(const char *why)
{
	static char told[PEER_ERROR_SIZE];

	if (strcmp(told, why) == 0)
		return;
	snprintf(told, sizeof(told), "%s", why);
	if (*why != '\0')
		log_warn("discovery request failed: retrying",
				 LOG_TEXT("url", servers.urls[servers.next].text), LOG_TEXT("error", why));
}

static Status
ask_once(const char *path, const ProtobufCMessage *request, Bytes *answer, GrpcCode *code,
		 char error[PEER_ERROR_SIZE])
{
	uint8_t *buffer = malloc(protobuf_c_message_get_packed_size(request));
	PeerCall call = {
		.path = path,
		.token = servers.token,
		.connect_limit_ms = (int) Min(config.discovery_dial_timeout / (int64_t) NS_PER_MS, INT_MAX),
		.timeout_ms = (int) Min(config.discovery_request_timeout / (int64_t) NS_PER_MS, INT_MAX)};
	Status status;

	Check(buffer != NULL);
	call.request = (Bytes){buffer, protobuf_c_message_pack(request, buffer)};
	status = peer_call(&servers.urls[servers.next], servers.context, &call, answer, code, error);
	free(buffer);
	return status;
}

/* Chooses the next server.  Pauses when all servers were asked. */
static void
registry_kv_go_on(void)
{
	servers.next = (servers.next + 1) % servers.count;
	if (servers.next == 0)
		(void) poll(NULL, 0, PAUSE_MS);
}

static Status
log_in(char error[PEER_ERROR_SIZE])
{
	Etcdserverpb__AuthenticateRequest request = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
	Etcdserverpb__AuthenticateResponse *response;
	Bytes answer;
	GrpcCode code;
	static char name[1024];
	char *colon;

	servers.token[0] = '\0';
	if (*config.discovery_user == '\0')
		return RUSD_OK;
	/* Without --discovery-password, --discovery-user may have the form NAME:PASSWORD. */
	snprintf(name, sizeof(name), "%s", config.discovery_user);
	request.name = name;
	request.password = (char *) (uintptr_t) config.discovery_password;
	colon = strchr(name, ':');
	if (*config.discovery_password == '\0' && colon != NULL)
	{
		*colon = '\0';
		request.password = colon + 1;
	}
	while (ask_once("/etcdserverpb.Auth/Authenticate", &request.base, &answer, &code, error) !=
		   RUSD_OK)
	{
		if (code == GRPC_FAILED_PRECONDITION)
			return RUSD_OK;
		if (code == GRPC_INVALID_ARGUMENT)
			return RUSD_INVALID;
		registry_kv_tell(error);
		registry_kv_go_on();
	}
	response = etcdserverpb__authenticate_response__unpack(NULL, answer.length, answer.data);
	if (response != NULL)
		snprintf(servers.token, sizeof(servers.token), "%s", response->token);
	etcdserverpb__authenticate_response__free_unpacked(response, NULL);
	return RUSD_OK;
}

/*
 * Sends a request to the servers, one after the other, until one of them answers.  If the answer
 * makes sense, the caller must call tell(""), so that the next failure is logged again.
 */
static Bytes
registry_kv_ask(const char *path, const ProtobufCMessage *request)
{
	char error[PEER_ERROR_SIZE];
	Bytes answer;
	GrpcCode code;

	while (ask_once(path, request, &answer, &code, error) != RUSD_OK)
	{
		registry_kv_tell(error);
		registry_kv_go_on();
		/*
		 * The token may have expired.  Servers report that by different codes, so this member logs
		 * in again after any error of a server.
		 */
		if (code != 0)
			(void) log_in(error);
	}
	return answer;
}

/* ---- the interface ---- */

/* Reads the endpoints and TLS files. */
static Status
registry_configure(char error[PEER_ERROR_SIZE])
{
	const char *list = config.discovery_endpoints;

	if (strcmp(config.initial_cluster_state, "existing") == 0)
	{
		snprintf(error, PEER_ERROR_SIZE,
				 "discovery URL should not be set when joining existing initial cluster");
		return RUSD_INVALID;
	}
	for (size_t length; *list != '\0'; list += length + (list[length] == ','))
	{
		length = strcspn(list, ",");
		if (!add_server(list, length))
		{
			snprintf(error, PEER_ERROR_SIZE, "--discovery-endpoints: no URL, or too many: %.*s",
					 (int) length, list);
			return RUSD_INVALID;
		}
	}
	return load_certificates(error);
}

static ProtobufCBinaryData
registry_kv_binary(const char *text)
{
	return (ProtobufCBinaryData){strlen(text), (uint8_t *) (uintptr_t) text};
}

/*
 * Reads a key.  If is_prefix is true, reads all keys that begin with `key`, the oldest first.  The
 * caller frees the result.
 */
static Etcdserverpb__RangeResponse *
registry_get(const char *key, bool is_prefix)
{
	Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
	Etcdserverpb__RangeResponse *response;
	char *end = strdup(key);

	Check(end != NULL);
	request.key = registry_kv_binary(key);
	if (is_prefix)
	{
		/* All keys of a registry end with a letter, so the last byte can be raised. */
		end[strlen(end) - 1]++;
		request.range_end = registry_kv_binary(end);
		request.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
		request.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE;
	}
	for (;;)
	{
		Bytes answer = registry_kv_ask("/etcdserverpb.KV/Range", &request.base);

		response = etcdserverpb__range_response__unpack(NULL, answer.length, answer.data);
		if (response != NULL)
			break;
		registry_kv_tell("not a valid etcd response");
		registry_kv_go_on();
	}
	registry_kv_tell("");
	free(end);
	return response;
}

/* ==== --discovery-endpoints ==== */

/*
 * The other cluster has a registry for each token.  Somebody has put the number of founders there.
 * Each member adds itself, and waits until there are enough.  The members with the oldest entries
 * are the founders.  A member that comes later is refused.  Keys and values are those of etcd, so a
 * registry is prepared in the same way.
 *
 * Runs in the startup process.
 */

#define KEY_BYTES 1024
/*
 * A waiting member checks after each pause of this many ms whether all founders have added
 * themselves to the registry.
 */
#define LOOK_MS 500

/* The entry of this member in the registry. */
typedef struct Entry
{
	char key[KEY_BYTES];
	const char *value; /* its name and URLs, in the form of --initial-cluster */
} Entry;

typedef struct Founders
{
	size_t count;
	char *list;   /* in the form of --initial-cluster; NULL: there is none */
	bool has_own; /* this member is one of them */
} Founders;

/* Makes the full key of an item in this registry. */
static void
registry_make_key(char key[KEY_BYTES], const char *name)
{
	snprintf(key, KEY_BYTES, "/_etcd/registry/%.900s/%s", config.discovery_token, name);
}

/*
 * The key contains a member id.  This is the id that this member would get if it founded a cluster
 * alone.
 */
static Status
make_entry(Entry *entry)
{
	InitialCluster *alone = LARGE_STATIC(InitialCluster);
	NodeBootstrap start;
	char name[40];

	config.initial_cluster_token = config.discovery_token;
	if (config_initial_cluster(alone) != RUSD_OK)
		return RUSD_INVALID;
	founders_make(alone, &start);
	snprintf(name, sizeof(name), "members/%" PRIx64, start.member_id);
	registry_make_key(entry->key, name);
	entry->value = config.initial_cluster;
	return RUSD_OK;
}

/* Returns how many founders the cluster will have, or 0 with the reason in *error. */
static size_t
get_size(const char **error)
{
	char key[KEY_BYTES], text[16], *end = text;
	Etcdserverpb__RangeResponse *found;
	long size = 0;

	registry_make_key(key, "_config/size");
	found = registry_get(key, false);
	*error = found->n_kvs == 0 ? "discovery: size key not found" : "discovery: size key is bad";
	if (found->n_kvs > 0)
	{
		snprintf(text, sizeof(text), "%.*s", (int) found->kvs[0]->value.len,
				 (const char *) found->kvs[0]->value.data);
		size = strtol(text, &end, 10);
	}
	etcdserverpb__range_response__free_unpacked(found, NULL);
	return size > 0 && *end == '\0' ? (size_t) size : 0;
}

/* Reads the founders that have added themselves so far.  Frees the list of the previous call. */
static void
read_founders(const Entry *own, size_t size, Founders *founders)
{
	char key[KEY_BYTES];
	Etcdserverpb__RangeResponse *found;

	registry_make_key(key, "members");
	found = registry_get(key, true);
	free(founders->list);
	*founders = (Founders){.list = NULL};
	for (size_t i = 0; i < found->n_kvs && founders->count < size; i++)
	{
		const Mvccpb__KeyValue *item = found->kvs[i];
		char *before = founders->list;

		/* A value without '=' is not the entry of a member. */
		if (memchr(item->value.data, '=', item->value.len) == NULL)
			continue;
		founders->has_own |= item->key.len == strlen(own->key) &&
							 memcmp(item->key.data, own->key, item->key.len) == 0;
		Check(asprintf(&founders->list, "%s%s%.*s", before == NULL ? "" : before,
					   before == NULL ? "" : ",", (int) item->value.len,
					   (const char *) item->value.data) >= 0);
		free(before);
		founders->count++;
	}
	etcdserverpb__range_response__free_unpacked(found, NULL);
}

/*
 * Returns true if the list has another item with the name of `item`.  If `item` is in the list
 * itself, only the items before it are compared.
 */
static bool
has_name(const char *list, const InitialUrl *item)
{
	InitialUrl other;

	while (config_next_initial(&list, &other) && other.name != item->name)
	{
		if (other.name_length == item->name_length &&
			memcmp(other.name, item->name, item->name_length) == 0)
			return true;
	}
	return false;
}

/*
 * In --initial-cluster, two founders with the same name would count as one member with several
 * URLs.
 */
static bool
have_own_names(const Founders *founders)
{
	const char *rest = founders->list;
	InitialUrl item;
	size_t names = 0;

	while (rest != NULL && config_next_initial(&rest, &item))
		names += !has_name(founders->list, &item);
	return names >= founders->count;
}

static bool
add_own(const Entry *own, size_t size, const Founders *founders, const char **error)
{
	const char *value = own->value;
	InitialUrl item;
	Etcdserverpb__PutRequest request = ETCDSERVERPB__PUT_REQUEST__INIT;

	*error = "discovery: cluster is full";
	if (!founders->has_own && founders->count >= size)
		return false;
	*error = "discovery: another member has the same --name";
	if (!founders->has_own && founders->list != NULL && config_next_initial(&value, &item) &&
		has_name(founders->list, &item))
		return false;
	request.key = registry_kv_binary(own->key);
	request.value = registry_kv_binary(own->value);
	(void) registry_kv_ask("/etcdserverpb.KV/Put", &request.base);
	registry_kv_tell("");
	return true;
}

/* Returns the founders in the form of --initial-cluster, or NULL with the reason in *error. */
static const char *
wait_for_founders(const Entry *own, const char **error)
{
	Founders founders = {.list = NULL};
	size_t size = get_size(error);
	size_t told = 0;

	if (size == 0)
		return NULL;
	read_founders(own, size, &founders);
	if (!add_own(own, size, &founders, error))
		return NULL;
	for (;;)
	{
		read_founders(own, size, &founders);
		/* Check the names again, because others may have added themselves at the same time. */
		*error = "discovery: two members have the same --name";
		if (!have_own_names(&founders))
			return NULL;
		*error = "discovery: cluster is full";
		if (founders.count == size)
			return founders.has_own ? founders.list : NULL;
		if (founders.count != told)
			log_info("waiting for peers from discovery service", LOG_UNSIGNED("cluster-size", size),
					 LOG_UNSIGNED("found-peers", founders.count));
		told = founders.count;
		(void) poll(NULL, 0, LOOK_MS);
	}
}

Status
register_as_founder(void)
{
	char why[PEER_ERROR_SIZE] = "";
	const char *error = why;
	const char *list = NULL;
	Entry own;

	if (make_entry(&own) != RUSD_OK)
		return RUSD_INVALID;
	if (registry_configure(why) == RUSD_OK && log_in(why) == RUSD_OK)
		list = wait_for_founders(&own, &error);
	if (list == NULL)
	{
		log_error("discovery failed", LOG_TEXT("error", error),
				  LOG_TEXT("discovery-token", config.discovery_token),
				  LOG_TEXT("discovery-endpoints", config.discovery_endpoints));
		return RUSD_INVALID;
	}
	log_info("discovered all initial members", LOG_TEXT("initial-cluster", list));
	config.initial_cluster = list;
	return RUSD_OK;
}

/* ==== --check-config ==== */

/* Calls the validation of each path through bootstrap() in startup.c. */
static bool
validate_bootstrap_flags(char error[TEXT_ERROR_SIZE])
{
	DeclaredList *list = LARGE_STATIC(DeclaredList);

	if (*config.discovery_srv != '\0')
		return true;
	if (config_is_auto() && !declared_parse(config.initial_cluster, list, error))
		return false;
	/* Any other member may wait to be added to the list. */
	if (config_is_auto() && strcmp(list->members[0].name, config.name) != 0)
		return true;
	return config_read_initial_cluster(LARGE_STATIC(InitialCluster), error) &&
		   (*config.discovery_endpoints == '\0' || registry_configure(error) == RUSD_OK);
}

bool
bootstrap_check(void)
{
	char error[TEXT_ERROR_SIZE] = "";
	DirKind kind = datadir_classify(config.data_dir, config.wal_dir, LARGE_STATIC(DirFacts));

	if (validate_bootstrap_flags(error))
		return (kind != DIR_EMPTY && kind != DIR_REMNANT) || signs_check_local();
	if (kind == DIR_MEMBER || kind == DIR_ETCD)
	{
		log_warn("this member could not bootstrap or join a cluster if it lost its data",
				 LOG_TEXT("error", error));
		return true;
	}
	log_error("failed to bootstrap", LOG_TEXT("error", error));
	return false;
}

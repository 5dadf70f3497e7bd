/*
 * http.c
 *	  Requests over HTTP that are no calls of the API: /health, /metrics and others.  Also what holds for all requests over HTTP.
 *
 * src/backend/api/front/http.c
 */
#include "rusd.h"

#include "api/rpc/decode.h"
#include "api/services/services.h"
#include "base/ipc/condition.h"
#include "base/ipc/control.h"
#include "base/ipc/process.h"
#include "base/ipc/repairs.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/utils/config.h"
#include "base/utils/percent.h"
#include "front_int.h"
#include "network/json/compose.h"
#include "network/json/json.h"
#include "network/peerkey/peerkey.h"
#include "storage/store/restored.h"
#include "storage/wal/recovery.h"

/* ==== clean paths ==== */

const char *
http_clean_path(NetHttp *http)
{
	const char *target = http->target;
	const char *end = target + strcspn(target, "?");
	char *clean = arena_alloc(&http->arena, strlen(target) + 2);
	size_t used = 0, part;

	if (clean == NULL || *target != '/')
		return NULL;
	for (const char *at = target; at < end; at += part)
	{
		part = strcspn(++at, "/?");
		if (part == 2 && memcmp(at, "..", 2) == 0)
			while (used > 0 && clean[--used] != '/')
				;
		else if (part > 1 || (part == 1 && *at != '.'))
		{
			clean[used++] = '/';
			memcpy(clean + used, at, part);
			used += part;
		}
	}
	if (used == 0 || end[-1] == '/')
		clean[used++] = '/';
	memcpy(clean + used, end, strlen(end) + 1);
	return strcmp(clean, target) == 0 ? NULL : clean;
}

/* ==== pages ==== */

/*
 * A page may need a linearizable read that is not possible now.  Then http_page() runs again from
 * the beginning in a later turn, until the time limit T_req has passed.  So a page keeps nothing
 * from one turn to the next.
 *
 * The port for other members has only the pages of serve_peer_port().  The ports of --listen-metrics-urls
 * have the pages that monitors and probes ask for, if they and their parameters are listed for PageRequest below.
 */

#define METRICS_BYTES (320 * 1024)
#define UNAVAILABLE 503

/*
 * A client's request for a page, and the status and headers of the answer.  The body of the answer
 * is in call->answer, not here.
 */
typedef struct HttpPage
{
	RpcCall *call;
	NetHttp *http;
	size_t path_length; /* of http->target, without the query */
	const char *query;  /* the text after '?', or "" */
	bool waits;      /* a read is not possible now, so the page must begin again in a later turn */
	bool is_overdue; /* the page has to answer now, whether or not a read is possible */
	int status;      /* HTTP status of the answer */
	char headers[1024];        /* header lines of the answer, in addition to those of net/ */
	char cors[HTTP_CORS_SIZE]; /* those for --cors, which each answer must have */
} HttpPage;

static void
page_set_request(HttpPage *page, NetHttp *http)
{
	page->http = http;
	page->path_length = strcspn(http->target, "?");
	page->query = http->target + page->path_length;
	page->query += *page->query == '?';
}

static bool
path_is(const HttpPage *page, const char *path)
{
	return strlen(path) == page->path_length &&
		   memcmp(page->http->target, path, page->path_length) == 0;
}

/*
 * Decodes a name or a value of the query.  The word ends before the first byte that is in `stop`,
 * or at the end of the text.  Returns where the word ends.
 */
static const char *
decode_word(const char *at, const char *stop, char *word, size_t size)
{
	size_t length = 0;

	for (; *at != '\0' && strchr(stop, *at) == NULL; at++)
	{
		char byte = *at == '+' ? ' ' : *at;

		if (percent_byte(at) >= 0)
		{
			byte = (char) percent_byte(at);
			at += 2;
		}
		if (length + 1 < size)
			word[length++] = byte;
	}
	word[length] = '\0';
	return at;
}

/*
 * Does the query have a parameter with this name and value?  If `value` is NULL, any value will do.
 * If `first` is true, only the first parameter with this name counts.
 */
static bool
query_has(const HttpPage *page, const char *name, const char *value, bool first)
{
	const char *at = page->query;
	char found_name[64];
	char found_value[64];

	while (*at != '\0')
	{
		at = decode_word(at, "=&", found_name, sizeof(found_name));
		found_value[0] = '\0';
		if (*at == '=')
			at = decode_word(at + 1, "&", found_value, sizeof(found_value));
		if (*at == '&')
			at++;
		if (strcmp(found_name, name) != 0)
			continue;
		if (value == NULL || strcmp(found_value, value) == 0)
			return true;
		if (first)
			return false;
	}
	return false;
}

/* `body` must lie in the call's arena, or in rpc->scratch. */
static void
reply_with(HttpPage *page, int status, const char *headers, Bytes body)
{
	page->status = status;
	snprintf(page->headers, sizeof(page->headers), "%s%s", page->cors, headers);
	(void) call_answer(page->call, body.data, body.length);
}

static void
reply(HttpPage *page, int status, const char *headers, const char *body)
{
	uint8_t *scratch = page->call->rpc->scratch;
	size_t length = strlen(body);

	memcpy(scratch, body, length);
	reply_with(page, status, headers, (Bytes){scratch, length});
}

/* Is the method GET?  If not, answers with an error.  HEAD gets this error too. */
static bool
is_get(HttpPage *page)
{
	if (strcmp(page->http->method, "GET") == 0)
		return true;
	reply(page, 405, "Allow: GET\r\n" TEXT_TYPE NOSNIFF, "Method Not Allowed\n");
	return false;
}

static PeerKeyCheck
page_key_check(const HttpPage *page)
{
	return peer_key_respond(page->call->rpc->shm,
							peer_key_number(net_http_header(page->http, PEER_KEY_SENDER)),
							peer_key_number(net_http_header(page->http, PEER_KEY_NONCE)));
}

/* ---- /members ---- */

static Status
add_members(JsonCompose *text, const Snapshot *snapshot)
{
	StoreMember member;
	uint64_t after = 0;
	char number[40];
	Status status;

	text->length = 0;
	json_add(text, "[");
	while ((status = store_next_member(snapshot, after, &member)) == RUSD_OK)
	{
		after = member.id;
		if (member.is_witness)
		{
			store_member_free(&member);
			continue;
		}
		snprintf(number, sizeof(number), "%s{\"id\":\"%" PRIx64 "\"", text->length == 1 ? "" : ",",
				 member.id);
		json_add(text, number);
		json_add_list(text, "peerURLs", member.peer_urls, member.peer_url_count);
		json_add(text, ",\"name\":");
		json_add_string(text, member.name);
		json_add_list(text, "clientURLs", member.client_urls, member.client_url_count);
		json_add(text, member.is_learner ? ",\"isLearner\":true}" : "}");
		store_member_free(&member);
	}
	json_add(text, "]\n");
	/*
	 * A member that has applied its log knows at least itself.  So an empty list means that the log
	 * is not applied yet.
	 */
	if (status == RUSD_END && after == 0)
		return RUSD_AGAIN;
	return status == RUSD_END ? RUSD_OK : status;
}

/*
 * A new member asks for this page before it has a log (BOOT-23), and compares it with its
 * --initial-cluster, where no witness stands.  Ids are hexadecimal strings,
 * because most JSON parsers have no unsigned integers of 64 bits.
 *
 * A new member writes the cluster's id from this answer into its own log.  So this answer must
 * never have the id 0.  ControlState has 0 until raft has published the id, so the id is taken from
 * what this member has read from its log.
 */
static void
serve_members(HttpPage *page)
{
	const NodeRecovered *own = page->call->rpc->shm->recovered;
	JsonCompose text = {0};
	SharedSnapshot *shared;
	char lines[128];
	Status status;

	if (!is_get(page))
		return;
	status = snapshot_current(page->call->rpc, &shared);
	/*
	 * Members may be missing in the store until the log is applied again up to this index.  A member
	 * that did not find itself on this page would believe that the cluster does not know it.
	 */
	if (status == RUSD_OK &&
		shared->snapshot.root.applied_index <
			(wal_is_only_voter(own) ? own->last_index : own->hard_state.commit_index))
		status = RUSD_AGAIN;
	if (status == RUSD_OK)
		status = add_members(&text, &shared->snapshot);
	if (status == RUSD_OK)
	{
		text.size = text.length;
		text.buffer = arena_alloc(&page->call->arena, text.size);
		status = text.buffer == NULL ? RUSD_MEMORY_EXCEEDED : add_members(&text, &shared->snapshot);
	}
	page->waits = status == RUSD_AGAIN;
	if (page->waits)
		return;
	if (status != RUSD_OK)
	{
		reply(page, 503, TEXT_TYPE NOSNIFF, "the members cannot be read\n");
		return;
	}
	snprintf(lines, sizeof(lines),
			 "Content-Type: application/json\r\nX-Etcd-Cluster-ID: %" PRIx64 "\r\n",
			 own->cluster_id);
	reply_with(page, 200, lines, (Bytes){(const uint8_t *) text.buffer, text.length});
}

/* ---- /members/hashkv ---- */

/* Reads the revision from the body.  The body must be one HashKVRequest and nothing else. */
static Status
read_revision(const HttpPage *page, int64_t *revision)
{
	static const DecodeLimits limits = {.depth_max = 1, .memory_max = 4096};
	const ProtobufCMessageDescriptor *type = &etcdserverpb__hash_kvrequest__descriptor;
	Arena *arena = &page->call->arena;
	Bytes body = page->http->body;
	ProtobufCMessage *message;
	DecodeFacts facts;
	JsonError error;
	Bytes encoded;
	size_t used;
	Status status = json_read(type, body, arena, &encoded, &used, &error);

	if (status == RUSD_OK)
		status = decode_message(type, encoded, &limits, arena, &message, &facts);
	if (status != RUSD_OK)
		return status;
	for (; used < body.length; used++)
		if (strchr(" \t\r\n", body.data[used]) == NULL)
			return RUSD_INVALID;
	*revision = ((const Etcdserverpb__HashKVRequest *) message)->revision;
	return RUSD_OK;
}

/* Adds a field to the JSON text.  Like etcd it leaves out a number that is 0. */
static void
http_add_number(char *text, size_t size, const char *name, int64_t value)
{
	size_t used = strlen(text);

	if (value != 0)
		snprintf(text + used, size - used, ",\"%s\":%" PRId64, name, value);
}

static Status
http_hash_slice(RpcCall *call)
{
	const NodeRecovered *own = call->rpc->shm->recovered;
	char text[256];
	char lines[256];
	PeerKeyCheck check;
	HashFound found;
	Status status = hashing_slice_of_keys(call, &found);

	if (status != RUSD_OK)
		return status == RUSD_AGAIN ? RUSD_OK : status;
	snprintf(text, sizeof(text), "{\"header\":{\"revision\":%" PRId64 "}", found.revision);
	http_add_number(text, sizeof(text), "hash", found.hash);
	http_add_number(text, sizeof(text), "compact_revision", found.compact_revision);
	http_add_number(text, sizeof(text), "hash_revision", found.hash_revision);
	snprintf(text + strlen(text), sizeof(text) - strlen(text), "}");
	check = page_key_check(call->request);
	snprintf(lines, sizeof(lines),
			 "Content-Type: application/json\r\nX-Etcd-Cluster-ID: %" PRIx64
			 "\r\nX-Server-From: %" PRIx64 "\r\n" PEER_KEY_PROOF ": %s\r\n",
			 own->cluster_id, own->member_id,
			 peer_key_prove(&check, PROOF_RESPONSE, bytes_of_text(text)).text);
	reply(call->request, 200, lines, text);
	return RUSD_OK;
}

/*
 * One member asks all others for this page, and compares the hashes.  Request and answer have the
 * same form as in etcd.  The header X-Server-From names the member that answers, because a URL may
 * lead to another member than before.
 */
static Status
serve_hash(HttpPage *page)
{
	RpcCall *call = page->call;
	Bytes expected = net_http_header(page->http, "x-etcd-cluster-id");
	char own[20];
	int length = snprintf(own, sizeof(own), "%" PRIx64, call->rpc->shm->recovered->cluster_id);
	const char *wrong = NULL;
	int64_t revision;
	Status status;

	if (!is_get(page))
		return RUSD_OK;
	if (expected.length != 0 &&
		(expected.length != (size_t) length || memcmp(expected.data, own, (size_t) length) != 0))
	{
		reply(page, 412, TEXT_TYPE NOSNIFF, "cluster ID mismatch\n");
		return RUSD_OK;
	}
	status = read_revision(page, &revision);
	if (status == RUSD_INVALID || status == RUSD_END || status == RUSD_AGAIN)
	{
		reply(page, 400, TEXT_TYPE NOSNIFF, "error unmarshalling request\n");
		return RUSD_OK;
	}
	/*
	 * Hashing takes long, and this process has no other work.  So its priority is lowered, and the
	 * other processes run first.
	 */
	process_yields();
	if (status == RUSD_OK)
		status = hashing_of_keys(call, revision, true);
	if (status == RUSD_OK)
		return call_go_on(call, http_hash_slice);
	if (status == RUSD_COMPACTED)
		wrong = "mvcc: required revision has been compacted\n";
	else if (status == RUSD_FUTURE_REV)
		wrong = "mvcc: required revision is a future revision\n";
	if (wrong == NULL)
		return status;
	reply(page, 400, TEXT_TYPE NOSNIFF, wrong);
	return RUSD_OK;
}

/* ---- front_peer_page ---- */

FrontPeerPage front_peer_page;

static void
serve_peer_page(HttpPage *page, bool is_member)
{
	const char *body;
	Status status;

	if (!is_get(page))
		return;
	status = front_peer_page.serve(page->http, is_member, &page->call->arena, &body);
	page->waits = status == RUSD_AGAIN && !page->is_overdue;
	if (status == RUSD_OK)
		reply_with(page, 200, TEXT_TYPE NOSNIFF, bytes_of_text(body));
	else if (!page->waits)
		reply(page, UNAVAILABLE, TEXT_TYPE NOSNIFF, "this member cannot respond yet\n");
}

/* ---- checks: each returns NULL if all is well, or what is wrong ---- */

static const char *
http_check_alarms(const HttpPage *page, const Snapshot *snapshot)
{
	AlarmMember alarms[64];
	uint32_t found;

	if (snapshot->root.alarms == 0)
		return NULL;
	if (store_alarms(snapshot, alarms, lengthof(alarms), &found) != RUSD_OK)
		return "ALARM UNKNOWN";
	for (uint32_t i = 0; i < Min(found, lengthof(alarms)); i++)
	{
		if (alarms[i].alarm == ETCDSERVERPB__ALARM_TYPE__NOSPACE &&
			!query_has(page, "exclude", "NOSPACE", false))
			return "ALARM NOSPACE";
		if (alarms[i].alarm == ETCDSERVERPB__ALARM_TYPE__CORRUPT &&
			!query_has(page, "exclude", "CORRUPT", false))
			return "ALARM CORRUPT";
		if (alarms[i].alarm > ETCDSERVERPB__ALARM_TYPE__CORRUPT)
			return "ALARM UNKNOWN";
	}
	return NULL;
}

/* Reads a key, to find out whether reads work.  If a read is not possible now, sets page->waits. */
static const char *
check_read(HttpPage *page, bool serializable)
{
	SharedSnapshot *shared;
	RangeItem item;
	Status status;

	status = snapshot_for_read(page->call, serializable, &shared);
	if (status == RUSD_AGAIN && !page->is_overdue)
	{
		page->waits = true;
		return NULL;
	}
	/*
	 * Reads may still work on a leader that cannot write its log or apply entries.  Such a leader
	 * hands over the leadership, so this lasts only while no other member can lead.
	 */
	if (status == RUSD_AGAIN ||
		(!serializable && rpc_control(page->call->rpc)->role == ROLE_LEADER &&
		 (rpc_control(page->call->rpc)->ills & (ILL_FLUSH | ILL_APPLY)) != 0))
		return status_text(RUSD_TIMEOUT);
	if (status == RUSD_OK)
		status = range_get(&shared->snapshot, (Bytes){(const uint8_t *) "health", 6},
						   shared->snapshot.root.revision + 1, 0, &item);
	return status == RUSD_OK || status == RUSD_NOT_FOUND ? NULL : status_text(status);
}

static const char *
check_conditions(const HttpPage *page, ConditionEffect effect)
{
	return conditions_find(page->call->rpc->shm, page->call->rpc->now_ns, effect);
}

static const char *
check_data_corruption(HttpPage *page)
{
	RootState root;

	shm_root_read(page->call->rpc->shm, &root);
	/* The bit is set while any member has the alarm CORRUPT. */
	if ((root.alarms & ROOT_ALARM_CORRUPT) != 0)
		return "alarm activated: CORRUPT";
	return check_conditions(page, EFFECT_CORRUPT);
}

static const char *
check_serializable_read(HttpPage *page)
{
	/* A restart by a liveness probe would only interrupt the repair. */
	return shm_data_is_corrupt(page->call->rpc->shm) ? NULL : check_read(page, true);
}

/* Fails while this cluster follows another one, because it then serves no clients. */
static const char *
check_linearizable_read(HttpPage *page)
{
	const char *condition = check_conditions(page, EFFECT_UNREADY);

	if (atomic_load_explicit(&page->call->rpc->shm->root->follows, memory_order_relaxed) != 0)
		return status_text(RUSD_FOLLOWING);
	if ((rpc_control(page->call->rpc)->ills & ILL_POSTMASTER) != 0)
		return "the postmaster is stalled";
	if (condition == NULL)
		condition = check_read(page, false);
	if (condition == NULL && !rpc_control(page->call->rpc)->ready)
		return "the member does not serve clients yet";
	return condition;
}

static const char *
check_non_learner(HttpPage *page)
{
	return rpc_control(page->call->rpc)->is_learner && !config.learner_serves
			   ? "not supported for learner"
			   : NULL;
}

/* ---- /health ---- */

static void
serve_health(HttpPage *page)
{
	bool serializable = query_has(page, "serializable", "true", true);
	const char *reason = NULL;
	const char *error = NULL;
	SharedSnapshot *shared;
	char body[256];

	if (!is_get(page))
		return;
	if (snapshot_for_read(page->call, true, &shared) != RUSD_OK)
	{
		page->waits = !page->is_overdue;
		reason = "RANGE ERROR:etcdserver: request timed out";
	}
	else
		reason = http_check_alarms(page, &shared->snapshot);
	if (reason == NULL && !query_has(page, "exclude", "CORRUPT", false))
		reason = check_conditions(page, EFFECT_CORRUPT);
	if (reason == NULL && !serializable)
	{
		Status status = leader_status(page->call, rpc_control(page->call->rpc));

		page->waits = status == RUSD_AGAIN;
		reason = status == RUSD_OK ? NULL : "RAFT NO LEADER";
	}
	if (reason == NULL)
		error = serializable ? check_serializable_read(page) : check_linearizable_read(page);
	if (page->waits)
		return;
	if (reason == NULL && error == NULL)
	{
		count(page->call->rpc->area, COUNTER_HEALTH_SUCCESS, 1);
		reply(page, 200, TEXT_TYPE, "{\"health\":\"true\",\"reason\":\"\"}");
		return;
	}
	count(page->call->rpc->area, COUNTER_HEALTH_FAILURES, 1);
	snprintf(body, sizeof(body), "{\"health\":\"false\",\"reason\":\"%s%s\"}\n",
			 error != NULL ? "RANGE ERROR:" : "", error != NULL ? error : reason);
	reply(page, 503, TEXT_TYPE NOSNIFF, body);
}

/* ---- /livez, /readyz ---- */

/* The page `group` makes all checks of the group, and the page group/name makes one of them. */
static const struct
{
	const char *group;
	const char *name;
	const char *(*check)(HttpPage *page);
} checks[] = {
#define RUSD_CHECK(type, name) {"/" #type, #name, .check = check_##name},
#include "base/activity/checklist.h"
#undef RUSD_CHECK
};

/* Both masks have a bit for each HealthCheck. */
static void
count_checks(const Rpc *rpc, uint32_t run, uint32_t failed)
{
	for (uint32_t i = 0; i < CHECK_COUNT; i++)
	{
		bool has_passed = (failed & 1U << i) == 0;

		if ((run & 1U << i) == 0)
			continue;
		atomic_store(&rpc->shm->check_passed[i], has_passed);
		count(rpc->area, health_counter(i, has_passed), 1);
	}
}

/* Returns false if the page is none of these. */
static bool
serve_checks(HttpPage *page)
{
	char body[1024];
	char path[64];
	size_t at = 0;
	bool is_known = false;
	uint32_t run = 0, failed = 0;

	for (size_t i = 0; i < lengthof(checks); i++)
	{
		bool is_group = path_is(page, checks[i].group);
		const char *error;

		snprintf(path, sizeof(path), "%s/%s", checks[i].group, checks[i].name);
		if (!is_group && !path_is(page, path))
			continue;
		if (!is_known && !is_get(page))
			return true;
		is_known = true;
		if (is_group && query_has(page, "exclude", checks[i].name, false))
			continue;
		error = checks[i].check(page);
		if (page->waits)
			return true;
		if (error == NULL)
			at += (size_t) snprintf(body + at, sizeof(body) - at, "[+]%s ok\n", checks[i].name);
		else
			at += (size_t) snprintf(body + at, sizeof(body) - at, "[-]%s failed: %s\n",
									checks[i].name, error);
		run |= 1U << i;
		failed |= error != NULL ? 1U << i : 0;
	}
	/* Only now, because a page that waits runs its checks again. */
	count_checks(page->call->rpc, run, failed);
	if (failed == 0 && !query_has(page, "verbose", NULL, false))
		at = 0;
	snprintf(body + at, sizeof(body) - at, failed == 0 ? "ok\n" : "\n");
	if (is_known)
		reply(page, failed == 0 ? 200 : 503, TEXT_TYPE NOSNIFF, body);
	return is_known;
}

/* ---- /conditions ---- */

/* Status needs a member that is ready, and a login needs a quorum.  This page needs neither. */
static void
serve_conditions(HttpPage *page)
{
	const ControlState *control = rpc_control(page->call->rpc);
	char headers[160];
	Bytes lines;

	if (!is_get(page))
		return;
	snprintf(headers, sizeof(headers), TEXT_TYPE NOSNIFF "X-Rusd-State: %s\r\n",
			 control->ready ? "serving" : "starting");
	if (maintenance_conditions(page->call, &lines) == RUSD_OK)
		reply_with(page, 200, headers, lines);
	else
		reply(page, 503, TEXT_TYPE NOSNIFF, "out of memory\n");
}

/* ---- /version, /metrics ---- */

static void
read_cluster_version(const HttpPage *page, char *version, size_t size)
{
	SharedSnapshot *shared;

	if (snapshot_current(page->call->rpc, &shared) != RUSD_OK ||
		store_cluster_version(&shared->snapshot, version, size) != RUSD_OK)
		version[0] = '\0';
}

static void
serve_version(HttpPage *page)
{
	char version[32];
	char body[160];

	if (!is_get(page))
		return;
	read_cluster_version(page, version, sizeof(version));
	snprintf(body, sizeof(body),
			 "{\"etcdserver\":\"%s\",\"etcdcluster\":\"%s\",\"storage\":\"%s\"}",
			 ETCD_VERSION_STRING, version[0] == '\0' ? "not_decided" : version,
			 version[0] == '\0' ? "unknown" : version);
	reply(page, 200, "Content-Type: application/json\r\n", body);
}

#define METRICS_TYPE                                                                               \
	"Content-Type: text/plain; version=0.0.4; charset=utf-8; escaping=underscores\r\n"

static bool
accepts_gzip(const NetHttp *http)
{
	return gzip_is_accepted(net_http_header(http, "accept-encoding"));
}

/* Sends the plain text if there is no memory to compress it. */
static void
reply_metrics(HttpPage *page, Bytes text)
{
	size_t size = text.length / 4; /* the page shrinks to less than 10% */
	uint8_t *packed = accepts_gzip(page->http) ? arena_alloc(&page->call->arena, size) : NULL;

	size = packed == NULL ? 0
						  : gzip_deflate(text.data, text.length, GZIP_SMALL, packed, size,
										 page->call->rpc->budget);
	if (size == 0)
		reply_with(page, 200, METRICS_TYPE, text);
	else
		reply_with(page, 200, METRICS_TYPE "Content-Encoding: gzip\r\nVary: Accept-Encoding\r\n",
				   (Bytes){packed, size});
}

static void
serve_metrics(HttpPage *page)
{
	Rpc *rpc = page->call->rpc;
	Arena *arena = &page->call->arena;
	char version[32];
	MetricsOfStore store = {.cluster_version = version,
							.quota = config_quota_told(),
							.quota_used = store_quota_used(rpc->shm),
							.keys = -1};
	RangeSpec all = {.key = {(const uint8_t *) "", 1},
					 .range_end = {(const uint8_t *) "", 1},
					 .count_only = true};
	SharedSnapshot *shared;
	Measured keys;
	size_t size = METRICS_BYTES;
	size_t length;
	char *buffer = arena_alloc(arena, size);

	read_cluster_version(page, version, sizeof(version));
	if (snapshot_current(rpc, &shared) == RUSD_OK)
	{
		all.view_main = shared->snapshot.root.revision + 1;
		if (measure_whole_range(rpc, &shared->snapshot, &all, &keys) == RUSD_OK)
			store.keys = keys.count;
		(void) store_read_restored(&shared->snapshot, &store.restored);
	}
	length = buffer == NULL ? 0 : metrics_text(rpc->shm, &store, buffer, size);
	if (length >= size)
	{
		/* The text is written again.  By then its numbers may have more digits. */
		size = length + 4096;
		buffer = arena_alloc(arena, size);
		length = buffer == NULL ? 0 : Min(metrics_text(rpc->shm, &store, buffer, size), size - 1);
	}
	if (buffer == NULL)
		reply(page, 503, TEXT_TYPE NOSNIFF, "out of memory\n");
	else
		reply_metrics(page, (Bytes){(const uint8_t *) buffer, length});
}

/* ==== requests for pages ==== */

#define INSTEAD_OF_PPROF                                                                           \
	"rusd has no Go profiler. Use /metrics for counters and perf(1) for profiles; process titles " \
	"show each process's role.\n"

#define PPROF_PATH "/debug/pprof"

static bool
is_profile(const HttpPage *page)
{
	return strncmp(page->http->target, PPROF_PATH, strlen(PPROF_PATH)) == 0;
}

/* [peerkey-1] A page that is not open belongs below the refusal. */
static Status
serve_peer_port(HttpPage *page)
{
	bool is_probe = front_peer_page.path != NULL && path_is(page, front_peer_page.path);
	PeerKeyCheck check = page_key_check(page);
	bool is_member = peer_key_admits(&check, PROOF_REQUEST,
									 is_probe ? net_http_header(page->http, front_peer_page.header)
											  : page->http->body,
									 net_http_header(page->http, PEER_KEY_PROOF));

	if (is_probe)
		serve_peer_page(page, is_member);
	else if (path_is(page, "/version"))
		serve_version(page);
	else if (path_is(page, "/members"))
		serve_members(page);
	else if (!path_is(page, "/members/hashkv"))
		reply(page, 404, TEXT_TYPE NOSNIFF, "404 page not found\n");
	else if (!is_member)
		reply(page, 403, TEXT_TYPE NOSNIFF, "this page needs a proof of the peer key\n");
	else
		return serve_hash(page);
	return page->waits ? RUSD_AGAIN : RUSD_OK;
}

static Status
http_page(RpcCall *call)
{
	HttpPage *page = call->request;
	bool for_clients = call->rpc->listener == LISTENER_CLIENT;

	page->waits = false;
	if (call->rpc->listener == LISTENER_PEER)
		return serve_peer_port(page);
	if (for_clients && strcmp(page->http->method, "OPTIONS") == 0)
		reply(page, 200, "", "");
	else if (for_clients && path_is(page, "/version"))
		serve_version(page);
	else if (path_is(page, "/health"))
		serve_health(page);
	else if (path_is(page, "/conditions"))
		serve_conditions(page);
	else if (path_is(page, "/metrics"))
		serve_metrics(page);
	else if (config.enable_pprof && is_profile(page))
		reply(page, 501, TEXT_TYPE NOSNIFF, INSTEAD_OF_PPROF);
	else if (!serve_checks(page))
		reply(page, 404, TEXT_TYPE NOSNIFF, "404 page not found\n");
	return page->waits ? RUSD_AGAIN : RUSD_OK;
}

static Status
http_page_now(RpcCall *call)
{
	((HttpPage *) call->request)->is_overdue = true;
	return http_page(call);
}

static bool
http_deliver(void *asker, const Answer *answer)
{
	const HttpPage *page = asker;

	if (answer->kind == ANSWER_BYTES)
		net_http_reply(page->http, page->status, page->headers,
					   (Bytes){answer->data, answer->length});
	else
		net_http_reply(page->http, UNAVAILABLE, TEXT_TYPE NOSNIFF, bytes_of_text(answer->text));
	/* False, because the call must live until net reports NET_HTTP_CLOSED. */
	return false;
}

RpcCall *
http_call(Rpc *rpc, NetHttp *http)
{
	RpcCall *call = call_create(rpc);
	HttpPage *page = call == NULL ? NULL : arena_zalloc(&call->arena, sizeof(*page));

	http->user = call;
	if (page == NULL)
	{
		net_http_reply(http, UNAVAILABLE, TEXT_TYPE NOSNIFF, bytes_of_text("out of memory\n"));
		return NULL;
	}
	page->call = call;
	page_set_request(page, http);
	if (rpc->listener == LISTENER_CLIENT)
		http_cors_lines(http, page->cors, sizeof(page->cors));
	call->sink = (Sink){.deliver = http_deliver, .asker = page};
	call->request = page;
	/* Pages need no user (AUTH-54). */
	call->rights = RIGHTS_NOBODY;
	call->verdict.allows = true;
	call->step = http_page;
	call->last_word = http_page_now;
	return call;
}

/* ==== requests from the metrics relay ==== */

/* PageRequest numbers these paths and parameters, followed by those of each row of `checks`. */
static const char *const relayed_paths[] = {PPROF_PATH,    "/metrics", "/health",
											"/conditions", "/livez",   "/readyz"};

typedef struct PageParameter
{
	const char *name;
	const char *value; /* NULL: any */
	bool only_first;
} PageParameter;

static const PageParameter relayed_parameters[] = {
	{"serializable", "true", true},
	{"verbose", NULL, false},
	{"exclude", "NOSPACE", false},
	{"exclude", "CORRUPT", false},
};

#define RELAYED_PATHS (lengthof(relayed_paths) + lengthof(checks))
#define RELAYED_PARAMETERS (lengthof(relayed_parameters) + lengthof(checks))
#define RELAYED_PATH_BYTES 64
#define RELAYED_GZIP 0x8000

StaticAssert(RELAYED_PARAMETERS <= 15, "each has a bit in PageRequest");

/* Numbers beyond the list stand for a page that does not exist. */
static const char *
relayed_path(size_t number, char buffer[RELAYED_PATH_BYTES])
{
	if (number < lengthof(relayed_paths))
		return relayed_paths[number];
	if (number >= RELAYED_PATHS)
		return "/";
	number -= lengthof(relayed_paths);
	snprintf(buffer, RELAYED_PATH_BYTES, "%s/%s", checks[number].group, checks[number].name);
	return buffer;
}

static PageParameter
relayed_parameter(size_t number)
{
	if (number < lengthof(relayed_parameters))
		return relayed_parameters[number];
	return (PageParameter){"exclude", checks[number - lengthof(relayed_parameters)].name, false};
}

PageRequest
page_request_of(NetHttp *http)
{
	PageRequest request = {.is_get = strcmp(http->method, "GET") == 0,
						   .parameters = accepts_gzip(http) ? RELAYED_GZIP : 0};
	char path[RELAYED_PATH_BYTES];
	HttpPage page;

	page_set_request(&page, http);
	if (is_profile(&page))
		page.path_length = strlen(PPROF_PATH);
	while (request.path < RELAYED_PATHS && !path_is(&page, relayed_path(request.path, path)))
		request.path++;
	for (size_t i = 0; i < RELAYED_PARAMETERS; i++)
	{
		PageParameter parameter = relayed_parameter(i);

		if (query_has(&page, parameter.name, parameter.value, parameter.only_first))
			request.parameters |= (uint16_t) (1U << i);
	}
	return request;
}

size_t
page_request_text(PageRequest request, char *text, size_t size)
{
	char path[RELAYED_PATH_BYTES];
	/* Pages treat all other methods alike, and the relay omits the body for HEAD. */
	size_t used = (size_t) snprintf(text, size, "%s %s?", request.is_get ? "GET" : "POST",
									relayed_path(request.path, path));

	for (size_t i = 0; i < RELAYED_PARAMETERS; i++)
	{
		PageParameter parameter = relayed_parameter(i);

		if ((request.parameters & (1U << i)) != 0)
			used += (size_t) snprintf(text + used, size - used, "%s=%s&", parameter.name,
									  parameter.value != NULL ? parameter.value : "");
	}
	return used + (size_t) snprintf(
					  text + used, size - used, " HTTP/1.1\r\nHost: relay\r\n%s\r\n",
					  (request.parameters & RELAYED_GZIP) != 0 ? "Accept-Encoding: gzip\r\n" : "");
}

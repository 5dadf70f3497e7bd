/*
 * live.c
 *	  Reads a live cluster's history with a watch that ends, and asks its members for the times.
 *
 * A linearizable read fixes the last revision.  The watch is complete once an event or a progress
 * notification reaches it [ctl-14].  The server checks the user's permission, as for any watch.
 *
 * src/bin/rusdctl/history/live.c
 */
#include "rusd_fe.h"

#include <stdarg.h>

#include "../ctl.h"
#include "base/utils/instant.h"
#include "live.h"

/* A server drops a progress request while the watch catches up, so the request is repeated. */
#define PROGRESS_INTERVAL_NS (20 * NS_PER_MS)
/*
 * A watch may stall for this many times --command-timeout: 1 minute by default, for several elections
 * or for etcd's scan of a large history.
 */
#define STALL_TIMEOUTS 12
/* See scan_ask_progress().  Two prove a round without events, unless etcd has over 512 lagging watches. */
#define QUIET_ROUNDS 4
#define SPANS_PER_CALL 512
/* Members that are asked for times besides the endpoints. */
#define OTHERS_MAX 16

typedef struct TimeSpan
{
	int64_t first_revision;
	int64_t last_revision;
	ChangeTime bounds;
	bool is_known;
} TimeSpan;

typedef struct Member
{
	Client *client;  /* NULL: not connected */
	uint64_t id;     /* 0 until it has told times */
	char url[320];   /* unless it is an endpoint */
	bool is_useless; /* for times: it has none, or has failed */
	/* All spans that the member has for these revisions. */
	int64_t from_revision;
	int64_t to_revision;
	size_t span_count;
	TimeSpan spans[SPANS_PER_CALL];
} Member;

typedef struct Live
{
	Member *members; /* one per endpoint, and then others from the member list */
	size_t member_count;
	bool has_listed;
	Failover failover; /* serves the watch, and the times of its endpoint */
	uint64_t cluster_id;
	int64_t revision; /* at the first read; 0 before that */
	bool has_times;
	int status; /* the exit status after a failure */
	char error[512];
} Live;

printf_like(3, 4) static bool live_fail(Live *live, int status, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	(void) vsnprintf(live->error, sizeof(live->error), format, arguments);
	va_end(arguments);
	live->status = status;
	return false;
}

/* ==== connections ==== */

static Live
live_begin(void)
{
	return (Live){.members = ctl_alloc((ctl.endpoint_count + OTHERS_MAX) * sizeof(Member)),
				  .member_count = ctl.endpoint_count,
				  .failover.wants_whole_history = true};
}

static void
live_end(Live *live)
{
	client_close(live->failover.client);
	for (size_t i = 0; i < live->member_count; i++)
		client_close(live->members[i].client);
}

static int64_t
deadline_in(int64_t timeouts)
{
	return client_now() + timeouts * Min(Max(ctl.command_timeout, 0), 86400 * NS_PER_S);
}

/* Returns the gRPC status. */
static int
live_call(Live *live, const RpcMethod *method, const ProtobufCMessage *request, int64_t deadline,
		  void **reply)
{
	CtlError error;

	if ((*reply = failover_call(&live->failover, method, request, deadline, &error)) != NULL)
		return GRPC_OK;
	(void) live_fail(live, error.exit_status, "%s", error.text);
	return error.code;
}

/* Reads one key of the selection, because the user may have no permission outside it. */
static int
live_read(Live *live, const Selection *selection, int64_t revision, int64_t deadline, void **reply)
{
	Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;

	request.key =
		(ProtobufCBinaryData){selection->key.length, (uint8_t *) (uintptr_t) selection->key.data};
	request.revision = revision;
	request.count_only = true;
	return live_call(live, &range_method, &request.base, deadline, reply);
}

/* Afterwards the current member has applied live->revision, and belongs to the same cluster. */
static bool
live_connect(Live *live, const Selection *selection, int64_t deadline)
{
	const Etcdserverpb__ResponseHeader *header;
	void *reply;

	if (live_read(live, selection, 0, deadline, &reply) != GRPC_OK)
		return false;
	header = ((Etcdserverpb__RangeResponse *) reply)->header;
	if (header == NULL)
		return live_fail(live, EXIT_ERROR, "the response has no header");
	if (live->revision == 0)
	{
		live->cluster_id = header->cluster_id;
		live->revision = header->revision;
	}
	return (header->cluster_id == live->cluster_id && header->revision >= live->revision) ||
		   live_fail(live, EXIT_ERROR,
					 "%s serves another cluster or a restored one: check --endpoints",
					 ctl.endpoints[live->failover.current]);
}

/* ==== members that are not endpoints [ctl-18] ==== */

static bool
has_scheme(const char *url, const char *scheme)
{
	return strncasecmp(url, scheme, strlen(scheme)) == 0;
}

/* Only a user who has chosen plain TCP for every endpoint accepts it for other members. */
static bool
is_safe_url(const char *url)
{
	bool is_plain = !ctl.access.connect.tls;

	for (size_t i = 0; i < ctl.endpoint_count; i++)
		is_plain &= !has_scheme(ctl.endpoints[i], "https:") &&
					!has_scheme(ctl.endpoints[i], "unix:") &&
					!has_scheme(ctl.endpoints[i], "unixs:");
	return has_scheme(url, "https://") || (is_plain && has_scheme(url, "http://"));
}

/* An advertised URL such as localhost:2379 can lead to any server, so the login comes last. */
static Client *
open_other(const Live *live, const char *url, CtlError *error)
{
	static Access anonymous;
	Etcdserverpb__AuthStatusRequest request = ETCDSERVERPB__AUTH_STATUS_REQUEST__INIT;
	const Etcdserverpb__AuthStatusResponse *reply;
	Client *client;

	error->text = "it is advertised with less protection than --endpoints has";
	if (!is_safe_url(url))
		return NULL;
	anonymous.connect = ctl.access.connect;
	client = ctl_open_as(&anonymous, url, ctl.dial_timeout, error);
	ctl.access.connect.context = anonymous.connect.context;
	if (client == NULL)
		return NULL;
	error->text = "it belongs to another cluster";
	reply = ctl_try(client, &auth_status_method, &request.base, error);
	if (reply != NULL && reply->header != NULL && reply->header->cluster_id == live->cluster_id)
	{
		client_set_owner(client, &ctl.access);
		client_set_token(client, ctl.access.jwt_token);
		if (!reply->enabled || ctl.access.user == NULL || ctl.access.jwt_token != NULL ||
			ctl_log_in(client, &authenticate_method, &ctl.access, error))
			return client;
	}
	client_close(client);
	return NULL;
}

/* A command reads several times, but waits only once for a member that it cannot reach. */
static void
add_other(Live *live, const Etcdserverpb__Member *listed)
{
	static uint64_t failed_ids[OTHERS_MAX];
	static size_t failed_count;
	Member *member = &live->members[live->member_count];
	CtlError error = {0};

	for (size_t i = 0; i < live->member_count; i++)
		if (live->members[i].id == listed->id)
			return;
	for (size_t i = 0; i < failed_count; i++)
		if (failed_ids[i] == listed->id)
			return;
	for (size_t i = 0; i < listed->n_clienturls && member->client == NULL; i++)
	{
		(void) snprintf(member->url, sizeof(member->url), "%s", listed->clienturls[i]);
		member->client = open_other(live, member->url, &error);
	}
	if (member->client != NULL)
		live->member_count++;
	else if (error.text != NULL && failed_count < OTHERS_MAX)
	{
		failed_ids[failed_count++] = listed->id;
		ctl_complain("Warning: could not get times from member %s at %s: %s", hex_id(listed->id),
					 printable(member->url), printable(error.text));
	}
}

/* Call it when all members so far have been asked.  Returns whether there are more now. */
static bool
add_others(Live *live)
{
	Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
	const Etcdserverpb__MemberListResponse *list;
	Client *client = live->failover.client;
	CtlError error;

	if (live->has_listed || !live->has_times || client == NULL)
		return false;
	live->has_listed = true;
	list = ctl_try(client, &member_list_method, &request.base, &error);
	if (list == NULL)
		ctl_complain("Warning: could not list the members to ask them for times: %s", error.text);
	for (size_t i = 0; list != NULL && i < list->n_members; i++)
		if (live->member_count < ctl.endpoint_count + OTHERS_MAX && !list->members[i]->islearner &&
			!is_witness(list->members[i]))
			add_other(live, list->members[i]);
	return live->member_count > ctl.endpoint_count;
}

/* ==== times ==== */

/* The current endpoint is asked first, and the other members last. */
static size_t
member_to_ask(const Live *live, size_t turn)
{
	return turn < ctl.endpoint_count ? (live->failover.current + turn) % ctl.endpoint_count : turn;
}

/* Times are optional, so a member that fails is just not asked again.  Then it returns NULL. */
static const Rusdpb__RevisionTimesResponse *
ask_times(Live *live, size_t index, const Rusdpb__RevisionTimesRequest *request)
{
	Member *member = &live->members[index];
	Client **client = index == live->failover.current ? &live->failover.client : &member->client;
	const Rusdpb__RevisionTimesResponse *reply = NULL;
	CtlError error = {"its response is from another cluster"};

	if (member->is_useless)
		return NULL;
	if (*client == NULL)
		*client = ctl_open(ctl.endpoints[index], &error);
	if (*client != NULL)
		reply = ctl_try(*client, &revision_times_method, &request->base, &error);
	member->is_useless =
		reply == NULL || reply->header == NULL || reply->header->cluster_id != live->cluster_id;
	live->has_times |= !member->is_useless;
	if (member->is_useless && error.code != GRPC_UNIMPLEMENTED)
		ctl_complain("Warning: could not get times from %s: %s",
					 index < ctl.endpoint_count ? ctl.endpoints[index] : printable(member->url),
					 error.text);
	member->id = member->is_useless ? 0 : reply->header->member_id;
	return member->is_useless ? NULL : reply;
}

static void
load_spans(Live *live, size_t index, int64_t revision)
{
	Rusdpb__RevisionTimesRequest request = RUSDPB__REVISION_TIMES_REQUEST__INIT;
	const Rusdpb__RevisionTimesResponse *reply;
	Member *member = &live->members[index];

	request.from_revision = revision;
	request.limit = SPANS_PER_CALL;
	reply = ask_times(live, index, &request);
	member->span_count = reply != NULL ? Min(reply->n_spans, SPANS_PER_CALL) : 0;
	for (size_t i = 0; i < member->span_count; i++)
	{
		const Rusdpb__RevisionSpan *span = reply->spans[i];

		member->spans[i] = (TimeSpan){span->first_revision,
									  span->last_revision,
									  {span->earliest_ms, span->latest_ms},
									  span->known};
	}
	member->from_revision = revision;
	member->to_revision = member->span_count > 0 && reply->more
							  ? member->spans[member->span_count - 1].last_revision
							  : INT64_MAX;
}

/* Returns NULL if the member has no record of the revision. */
static const TimeSpan *
find_span(Live *live, size_t index, int64_t revision)
{
	const Member *member = &live->members[index];
	size_t low = 0, high;

	if (revision < member->from_revision || revision > member->to_revision)
		load_spans(live, index, revision);
	for (high = member->span_count; low < high;)
	{
		size_t middle = low + (high - low) / 2;

		if (member->spans[middle].last_revision < revision)
			low = middle + 1;
		else
			high = middle;
	}
	return low < member->span_count && member->spans[low].first_revision <= revision
			   ? &member->spans[low]
			   : NULL;
}

/* A member knows only the times of what it has applied promptly, so the others are asked, too. */
static KeyChange
change_at_revision(Live *live, int64_t revision, bool needs_time)
{
	KeyChange change = {.revision = revision};

	for (size_t i = 0; i < live->member_count || (needs_time && add_others(live)); i++)
	{
		const TimeSpan *span = find_span(live, member_to_ask(live, i), revision);

		if (span == NULL)
			continue;
		if (span->is_known)
			return (KeyChange){revision, span->bounds.earliest_ms, span->bounds};
		change.bounds.earliest_ms = Max(change.bounds.earliest_ms, span->bounds.earliest_ms);
		if (change.bounds.latest_ms == 0 || span->bounds.latest_ms < change.bounds.latest_ms)
			change.bounds.latest_ms = span->bounds.latest_ms;
	}
	return change;
}

/* The current member must have applied `applied`.  One that has not could mistake its lag for idleness. */
static RevisionBounds
revision_bounds(Live *live, uint64_t wall_ms, int64_t applied)
{
	Rusdpb__RevisionTimesRequest request = RUSDPB__REVISION_TIMES_REQUEST__INIT;
	RevisionBounds bounds = {.min = 1, .max = INT64_MAX};

	request.at_ms = Max(wall_ms, 1);
	for (size_t i = 0; !bounds.is_known && (i < live->member_count || add_others(live)); i++)
	{
		const Rusdpb__RevisionTimesResponse *reply =
			ask_times(live, member_to_ask(live, i), &request);

		if (reply == NULL || reply->header->revision < applied)
			continue;
		applied = i == 0 ? reply->header->revision : applied;
		bounds.is_known = reply->at_known;
		bounds.min = Max(reply->at_known ? 1 : bounds.min, reply->at_min_revision);
		bounds.max = Min(reply->at_known ? INT64_MAX : bounds.max, reply->at_max_revision);
		if (reply->oldest_ms != 0 && (bounds.oldest_ms == 0 || reply->oldest_ms < bounds.oldest_ms))
			bounds.oldest_ms = reply->oldest_ms;
	}
	return bounds;
}

static const char *
explain_unknown_revision(const Live *live, uint64_t wall_ms, RevisionBounds bounds)
{
	char oldest[INSTANT_TEXT_SIZE];

	if (!live->has_times)
		return "the server has supplied no times: etcd records none";
	if (wall_ms < bounds.oldest_ms)
		return ctl_printf("the cluster's record of times begins at %s",
						  instant_format(oldest, bounds.oldest_ms));
	return ctl_printf("no member that could be asked has recorded that time, at which the revision "
					  "was between %" PRId64 " and %" PRId64,
					  bounds.min, bounds.max);
}

RevisionBounds
changes_revision_at(uint64_t wall_ms, const char **why)
{
	Etcdserverpb__MemberListRequest barrier = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
	const Etcdserverpb__ResponseHeader *header;
	Live live = live_begin();
	RevisionBounds bounds = {.is_known = false};
	void *reply;

	/* Unlike a Range, this linearizable read needs no permission. */
	barrier.linearizable = true;
	if (live_call(&live, &member_list_method, &barrier.base, deadline_in(1), &reply) != GRPC_OK)
	{
		live_end(&live);
		ctl_fail(live.status, "%s", live.error);
	}
	header = ((Etcdserverpb__MemberListResponse *) reply)->header;
	live.cluster_id = header != NULL ? header->cluster_id : 0;
	/* Only this member's revision shows whether the others are up to date. */
	if (ask_times(&live, live.failover.current,
				  &(Rusdpb__RevisionTimesRequest) RUSDPB__REVISION_TIMES_REQUEST__INIT) != NULL)
		bounds = revision_bounds(&live, wall_ms, 0);
	live_end(&live);
	*why = bounds.is_known ? NULL : explain_unknown_revision(&live, wall_ms, bounds);
	return bounds;
}

/* ==== the watch ==== */

typedef struct Scan
{
	Live *live;
	const ChangeQuery *query;
	ChangeOffer *offer;
	ChangeReach *reach;
	size_t selection;
	int64_t position;   /* the first revision that may have more events */
	uint64_t taken;     /* of its events: a stream can break between the fragments of a revision */
	uint64_t to_skip;   /* those that a new watch has yet to repeat */
	bool has_offered;   /* in this selection */
	bool has_probed;    /* the compaction revision is known */
	bool answers_early; /* see has_early_progress() */
	int quiet_rounds;
	int64_t progress_at; /* when to ask for progress next */
	int64_t deadline;
} Scan;

typedef enum ScanStep
{
	SCAN_CONTINUES,
	SCAN_RESTARTS,   /* with a new watch */
	SCAN_RECONNECTS, /* and a new login, at the next endpoint */
	SCAN_FAILED
} ScanStep;

static bool
scan_is_complete(const Scan *scan)
{
	return scan->has_probed && scan->position > scan->reach->last_revision;
}

static void
scan_advance(Scan *scan, int64_t position)
{
	if (position <= scan->position)
		return;
	scan->position = position;
	scan->taken = scan->to_skip = 0;
}

/* These versions of etcd answer a progress request even if the watch has yet to catch up. */
static bool
has_early_progress(Live *live)
{
	Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
	CtlError error;
	const Etcdserverpb__StatusResponse *status =
		ctl_try(live->failover.client, &status_method, &request.base, &error);
	const char *version = status != NULL ? status->version : "";

	return (strverscmp(version, "3.0.0") >= 0 && strverscmp(version, "3.4.25") < 0) ||
		   (strverscmp(version, "3.5.0") >= 0 && strverscmp(version, "3.5.8") < 0);
}

static RecordKeyValue
record_of(const Mvccpb__KeyValue *kv)
{
	return (RecordKeyValue){.key = {kv->key.data, kv->key.len},
							.value = {kv->value.data, kv->value.len},
							.create_revision = kv->create_revision,
							.mod_revision = kv->mod_revision,
							.version = kv->version,
							.lease = kv->lease};
}

static void
scan_take_event(Scan *scan, const Mvccpb__Event *event)
{
	int64_t revision = event->kv->mod_revision;
	KeyChange change;

	scan_advance(scan, revision);
	if (revision < scan->position || revision > scan->reach->last_revision)
		return;
	if (scan->to_skip > 0)
	{
		scan->to_skip--;
		return;
	}
	change = change_at_revision(scan->live, revision,
								scan->query->shows_times || scan->query->since_ms != 0 ||
									scan->query->until_ms != 0);
	change.is_delete = event->type == MVCCPB__EVENT__EVENT_TYPE__DELETE;
	change.kv = record_of(event->kv);
	if (event->prev_kv != NULL)
		change.previous = record_of(event->prev_kv);
	scan->offer(scan->query, scan->selection, &change);
	scan->taken++;
	scan->has_offered = true;
	/* Time that the consumer takes, as behind a pager, is no stall. */
	scan->deadline = deadline_in(STALL_TIMEOUTS);
}

static ScanStep
scan_take_cancellation(Scan *scan, const Etcdserverpb__WatchResponse *response)
{
	Live *live = scan->live;
	int64_t compacted = response->compact_revision;

	if (compacted == 0)
	{
		(void) live_fail(live, EXIT_ERROR, "could not read the history: %s",
						 printable(response->cancel_reason));
		return ctl_is_old_token(live->failover.client, server_status(response->cancel_reason))
				   ? SCAN_RECONNECTS
				   : SCAN_FAILED;
	}
	if (scan->has_offered && compacted > scan->position)
	{
		ctl_complain("Warning: a compaction has removed revisions %" PRId64 " to %" PRId64
					 " before they were read",
					 scan->position, compacted - 1);
		scan->reach->has_gap = true;
	}
	scan->reach->first_revision = Max(scan->reach->first_revision, compacted);
	scan->has_probed = true;
	scan_advance(scan, compacted);
	return SCAN_RESTARTS;
}

static ScanStep
scan_take_response(Scan *scan, const Etcdserverpb__WatchResponse *response)
{
	/* The scan's own watch is the first on its stream, and so has the ID 0. */
	if (scan->answers_early && response->watch_id > 0)
	{
		if (!response->created && ++scan->quiet_rounds == QUIET_ROUNDS)
			scan_advance(scan, scan->reach->last_revision + 1);
		else if (!response->created)
			scan->progress_at = 0;
		return SCAN_CONTINUES;
	}
	scan->quiet_rounds = 0;
	if (response->canceled)
		return scan_take_cancellation(scan, response);
	if (response->created)
	{
		scan->progress_at = scan->has_probed ? 0 : INT64_MAX;
		return SCAN_CONTINUES;
	}
	for (size_t i = 0; i < response->n_events; i++)
	{
		if (response->events[i]->kv == NULL)
		{
			(void) live_fail(scan->live, EXIT_ERROR, "the server has sent an event without a key");
			return SCAN_FAILED;
		}
		scan_take_event(scan, response->events[i]);
	}
	if (response->n_events > 0 && !response->fragment)
		scan_advance(scan, response->events[response->n_events - 1]->kv->mod_revision + 1);
	else if (response->n_events == 0 && response->header != NULL)
		scan_advance(scan, response->header->revision + 1);
	return SCAN_CONTINUES;
}

static void
scan_send_create(const Scan *scan, Rpc *stream, int64_t revision)
{
	const ChangeQuery *query = scan->query;
	const Selection *selection = &query->selections[scan->selection];
	Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Etcdserverpb__WatchCreateRequest__FilterType filter =
		query->deletes_only ? ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT
							: ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE;

	create.key =
		(ProtobufCBinaryData){selection->key.length, (uint8_t *) (uintptr_t) selection->key.data};
	create.range_end = (ProtobufCBinaryData){selection->range_end.length,
											 (uint8_t *) (uintptr_t) selection->range_end.data};
	create.start_revision = revision;
	create.prev_kv = query->wants_previous;
	create.fragment = true;
	create.n_filters = query->deletes_only || query->puts_only;
	create.filters = &filter;
	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
	request.create_request = &create;
	rpc_send(stream, &request.base);
}

/*
 * An old etcd serves all lagging watches in rounds, and begins each by cancelling those that start
 * before its compaction revision, which is at least -1.  So such a watch marks a round.  If no events
 * come between two marks, the scan's watch has caught up.
 */
static void
scan_ask_progress(Scan *scan, Rpc *stream)
{
	Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Etcdserverpb__WatchProgressRequest progress = ETCDSERVERPB__WATCH_PROGRESS_REQUEST__INIT;

	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
	request.progress_request = &progress;
	if (scan->answers_early)
		scan_send_create(scan, stream, -2);
	else
		rpc_send(stream, &request.base);
	scan->progress_at = scan->answers_early ? INT64_MAX : client_now() + PROGRESS_INTERVAL_NS;
}

/* Runs one watch on the current member.  Returns false if another attempt would not help. */
static bool
scan_watch(Scan *scan)
{
	Live *live = scan->live;
	Client *client = live->failover.client;
	Rpc *stream = rpc_open(client, &watch_method);
	ScanStep step = SCAN_CONTINUES;

	if (stream == NULL)
		return live_fail(live, EXIT_ERROR, "out of memory");
	/* Only a watch that starts too early is told the compaction revision. */
	scan_send_create(scan, stream, scan->has_probed ? scan->position : 1);
	scan->to_skip = scan->taken;
	scan->progress_at = INT64_MAX;
	(void) live_fail(live, EXIT_INTERRUPTED, "the server has sent no progress notification");
	while (step == SCAN_CONTINUES && !scan_is_complete(scan))
	{
		const void *mark = ctl_mark();
		ProtobufCMessage *message = rpc_next_message(stream);
		const Etcdserverpb__WatchResponse *response = (Etcdserverpb__WatchResponse *) message;
		const char *why;
		GrpcCode code;

		if (message != NULL)
		{
			ctl_keep(message);
			step = scan_take_response(scan, response);
		}
		else if (rpc_ended(stream, &code, &why))
		{
			CtlError error = ctl_rpc_error(code, why);

			(void) live_fail(live, EXIT_INTERRUPTED, "%s", error.text);
			step = error.is_transient || ctl_is_old_token(client, error.status) ? SCAN_RECONNECTS
																				: SCAN_FAILED;
		}
		else if (client_now() >= scan->deadline)
			step = SCAN_RECONNECTS;
		else if (client_now() >= scan->progress_at)
			scan_ask_progress(scan, stream);
		else
			client_wait(client, NULL, 0, Min(scan->progress_at, scan->deadline));
		ctl_release(mark);
	}
	rpc_close(stream);
	if (step == SCAN_RECONNECTS)
	{
		failover_drop(&live->failover, &(CtlError){live->error});
		ctl_pause();
	}
	return step != SCAN_FAILED;
}

static bool
scan_selection(Scan *scan)
{
	Live *live = scan->live;
	bool is_good = true;

	scan->deadline = deadline_in(STALL_TIMEOUTS);
	while (is_good && !scan_is_complete(scan))
	{
		const void *mark = ctl_mark();

		if (client_now() >= scan->deadline)
			is_good = live_fail(live, EXIT_INTERRUPTED,
								"could not read the history from revision %" PRId64
								" on (%s): try again, or raise --command-timeout",
								scan->position, ctl_printf("%s", live->error));
		else
			is_good =
				live_connect(live, &scan->query->selections[scan->selection], scan->deadline) &&
				scan_watch(scan);
		ctl_release(mark);
	}
	return is_good;
}

static bool
live_scan(Live *live, const ChangeQuery *query, ChangeOffer *offer, ChangeReach *reach)
{
	int64_t after = Max(query->after_revision, 1);
	int64_t owed_after = after; /* without the margin */
	bool answers_early;
	KeyChange first;
	void *reply;
	GrpcCode code;

	if (!live_connect(live, &query->selections[0], deadline_in(1)))
		return false;
	reach->cluster_id = live->cluster_id;
	reach->last_revision = live->revision;
	if (query->since_ms != 0)
	{
		uint64_t early_ms = query->since_ms - Min(query->since_ms, TIME_MARGIN_MS + 1);

		after = Max(after, revision_bounds(live, early_ms, live->revision).min);
		owed_after = Max(after, revision_bounds(live, query->since_ms - 1, live->revision).min);
	}
	if (query->until_ms != 0)
		reach->last_revision =
			Min(reach->last_revision,
				revision_bounds(live, query->until_ms + TIME_MARGIN_MS, live->revision).max);
	if (query->until_revision != 0)
		reach->last_revision = Min(reach->last_revision, query->until_revision);
	reach->last_ms = change_at_revision(live, reach->last_revision, false).wall_ms;
	code = live_read(live, &query->selections[0], 1, deadline_in(1), &reply);
	if (code != GRPC_OK && code != GRPC_OUT_OF_RANGE)
		return false;
	answers_early = !live->has_times && has_early_progress(live);
	for (size_t i = 0; i < query->selection_count; i++)
	{
		Scan scan = {.live = live,
					 .query = query,
					 .offer = offer,
					 .reach = reach,
					 .selection = i,
					 .position = Max(Min(after, reach->last_revision) + 1, reach->first_revision),
					 .has_probed = code == GRPC_OK || i > 0,
					 .answers_early = answers_early};

		if (!scan_selection(&scan))
			return false;
	}
	first = change_at_revision(live, Max(reach->first_revision, 2), false);
	reach->first_ms = first.wall_ms;
	reach->first_latest_ms = first.bounds.latest_ms;
	reach->is_truncated = reach->first_revision - 1 > owed_after;
	reach->has_times = live->has_times;
	return true;
}

int
live_changes(const ChangeQuery *query, ChangeOffer *offer, ChangeReach *reach, const char **error)
{
	Live live = live_begin();
	bool is_good;

	*reach = (ChangeReach){.source = SOURCE_CLUSTER, .first_revision = 1};
	is_good = live_scan(&live, query, offer, reach);
	live_end(&live);
	*error = is_good ? NULL : ctl_printf("%s", live.error);
	return is_good ? 0 : live.status;
}

/*
 * lease.c
 *	  The service Lease.
 *
 * src/backend/api/services/lease.c
 */
#include "rusd.h"

#include <sys/random.h>

#include "api/rpc/trace.h"
#include "api/services/services.h"
#include "base/ipc/leases.h"
#include "base/ipc/root.h"
#include "base/utils/config.h"
#include "base/utils/heap.h"
#include "storage/store/lease.h"

/* ==== LeaseGrant, LeaseRevoke, LeaseLeases ==== */

/* Bytes that the quota counts for a LeaseGrant (QUOTA-3). */
#define GRANT_COST 64

/*
 * Adds `by` to the number of leases that the client has created and not revoked.  If the client
 * revokes a lease that another client has created, the number could fall below 0.  It is set to 0
 * then.
 */
static void
count_lease(const RpcCall *call, int64_t by)
{
	_Atomic int64_t *leases = &call->rpc->area->leases;
	int64_t count = atomic_load_explicit(leases, memory_order_relaxed) + by;

	atomic_store_explicit(leases, Max(count, 0), memory_order_relaxed);
}

/* ---- LeaseGrant ---- */

int64_t
lease_least_ttl(void)
{
	int64_t ticks = 3 * (config.election_timeout / config.heartbeat_interval) / 2;

	return (ticks * config.heartbeat_interval + 999) / 1000;
}

static Status
grant_replied(RpcCall *call, const Reply *reply)
{
	const Etcdserverpb__LeaseGrantRequest *request = call->request;
	Etcdserverpb__LeaseGrantResponse response = ETCDSERVERPB__LEASE_GRANT_RESPONSE__INIT;
	Etcdserverpb__ResponseHeader header;

	response.header = &header;
	response.id = request->id;
	response.ttl = Max(request->ttl, lease_least_ttl());
	count_lease(call, 1);
	header_fill_at(call->rpc, &header, reply->revision);
	return call_answer_message(call, &response.base);
}

Status
lease_grant(RpcCall *call)
{
	Etcdserverpb__LeaseGrantRequest *request = call->request;
	EntryLeaseGrant grant;
	SharedSnapshot *shared;
	Status status = snapshot_current(call->rpc, &shared);

	if (status == RUSD_OK)
		status = quota_check_write(call->rpc, GRANT_COST);
	if (status != RUSD_OK)
		return status == RUSD_NOSPACE ? quota_exceeded(call) : status;
	/*
	 * Choose an id if the request has none (LEASE-1).  With 63 random bits, an id is practically
	 * unique.  The request keeps the id, so that a second proposal has the same one.
	 */
	while (request->id == 0)
	{
		if (getrandom(&request->id, sizeof(request->id), 0) != sizeof(request->id))
			return RUSD_IO;
		request->id &= INT64_MAX;
	}
	grant = (EntryLeaseGrant){
		.id = request->id, .ttl = request->ttl, .granted = Max(request->ttl, lease_least_ttl())};
	call->on_reply = grant_replied;
	return propose_body(call, ENTRY_LEASE_GRANT, &grant, sizeof(grant));
}

/* ---- LeaseRevoke ---- */

static Status
revoke_replied(RpcCall *call, const Reply *reply)
{
	Etcdserverpb__LeaseRevokeResponse response = ETCDSERVERPB__LEASE_REVOKE_RESPONSE__INIT;
	Etcdserverpb__ResponseHeader header;

	response.header = &header;
	count_lease(call, -1);
	header_fill_at(call->rpc, &header, reply->revision);
	return call_answer_message(call, &response.base);
}

Status
lease_revoke(RpcCall *call)
{
	const Etcdserverpb__LeaseRevokeRequest *request = call->request;
	EntryLeaseRevoke revoke = {.id = request->id};

	call->on_reply = revoke_replied;
	return propose_body(call, ENTRY_LEASE_REVOKE, &revoke, sizeof(revoke));
}

/* ---- LeaseLeases ---- */

typedef struct Listed
{
	/* when the lease would end without renewals, in ns; even the longest TTL fits */
	uint64_t ends_ns;
	int64_t id;
} Listed;

/* The table is scanned into a heap, from which the answer is then taken. */
typedef struct LeaseList
{
	ListAnswer list;
	Listed *heap;
	uint32_t count;
	uint32_t place; /* the next one in the lease table */
	uint32_t end;
} LeaseList;

static Status list_leases_anew(RpcCall *call);

static bool
ends_later(const void *unused, const Listed *left, const Listed *right)
{
	(void) unused;
	return left->ends_ns != right->ends_ns ? left->ends_ns > right->ends_ns : left->id > right->id;
}

/* The lease that ends first is on top. */
DEFINE_HEAP(listed, Listed, const void *, ends_later)

/*
 * The user must be allowed to read the keys of every lease.  Leases that are newer than the snapshot
 * are left out, because it cannot show their keys.
 */
static Status
scan_next_lease(RpcCall *call, LeaseList *leases)
{
	const Snapshot *snapshot = &leases->list.shared->snapshot;
	LeaseState lease;
	Status status = leases_read(call->rpc->shm, leases->place, &lease);

	/* The applier is changing this place, so it is read again. */
	if (status == RUSD_AGAIN)
		return RUSD_OK;
	leases->place++;
	if (status != RUSD_OK || lease.granted_at > snapshot->root.applied_index)
		return RUSD_OK;
	listed_add(NULL, leases->heap, leases->count++,
			   (Listed){.ends_ns = lease.applied_ns + (uint64_t) lease.ttl * UINT64_C(1000000000),
						.id = lease.id});
	if (lease.keys == 0 || call->verdict.user == 0)
		return RUSD_OK;
	status = judge_lease(call, snapshot, lease.id);
	/* This member may lag, so the list starts over in a state that can refuse it [rpc-18]. */
	if (judge_is_refusal(status) && call->read_round == 0 &&
		!rpc_control(call->rpc)->reads_are_local)
	{
		call->step = list_leases_anew;
		call_limit_anew(call);
		return call_yield(call);
	}
	return status;
}

static Status
add_next_lease(RpcCall *call)
{
	LeaseList *leases = call->state;
	uint64_t id;
	uint8_t *at;
	Status status;

	if (leases->place < leases->end)
		return scan_next_lease(call, leases);
	if (leases->count == 0)
		return RUSD_END;
	id = (uint64_t) leases->heap[0].id;
	listed_pop(NULL, leases->heap, leases->count--);
	status = list_add(&leases->list, framed_size(varint_field_size(id)), &at);
	if (status == RUSD_OK)
		(void) put_varint_field(put_frame(at, 2, varint_field_size(id)), 1, id);
	return status;
}

/* Lists the leases in the order in which they would end without renewals (LEASE-44). */
static Status
list_leases(RpcCall *call, SharedSnapshot *shared)
{
	LeaseList *leases;
	Status status = list_create(call, shared, sizeof(*leases), add_next_lease);

	if (status != RUSD_OK)
		return status;
	leases = call->state;
	leases->end = leases_end(call->rpc->shm);
	leases->heap = arena_alloc(&call->arena, (size_t) leases->end * sizeof(Listed));
	return list_answer(call, leases->heap == NULL ? RUSD_MEMORY_EXCEEDED
												  : list_add_header(&leases->list));
}

static Status
list_leases_anew(RpcCall *call)
{
	SharedSnapshot *shared;
	Status status = snapshot_for_read(call, false, &shared);

	return status == RUSD_OK ? list_leases(call, shared) : status;
}

Status
lease_leases(RpcCall *call)
{
	SharedSnapshot *shared;
	Status status = snapshot_that_allows(call, false, &shared);

	return status == RUSD_OK ? list_leases(call, shared) : status;
}

/* ==== LeaseKeepAlive ==== */

/*
 * The stream asks raft for several renewals at once, so that raft wakes only once for them.  raft
 * may answer in any order, but the client gets its answers in the order of its requests.
 */

/*
 * The most renewals of one stream that may wait at the same time.  This must be lower than the
 * connection's PLACES_FOR_QUESTIONS.
 */
#define RENEWALS_MAX 64
/* The most bytes that an answer takes: header, ID and TTL. */
#define ANSWER_MAX (HEADER_MAX + 2 * 11)

typedef struct Renewal
{
	Asked asked;
	int64_t id;
	uint64_t begun_ns;
	/*
	 * The store's revision and the shown term, as they were before the renewal.  Both are for the
	 * header of the answer.
	 */
	int64_t revision;
	uint64_t term;
	int64_t ttl; /* valid if status is RUSD_OK */
	/* RUSD_AGAIN until raft has answered; any other failure ends the stream of answers */
	Status status;
} Renewal;

typedef struct KeepAlive
{
	SmallSource small;
	uint32_t first;
	uint32_t count;
	Renewal renewals[RENEWALS_MAX]; /* a ring, oldest first */
	uint8_t answer[ANSWER_MAX];     /* the last one that was begun */
} KeepAlive;

/* ---- answers ---- */

static Bytes
keepalive_encode(KeepAlive *stream, const Renewal *renewal)
{
	uint8_t *at = stream->answer;
	ControlState control = *rpc_control(stream->small.call->rpc);

	control.shown_term = renewal->term;
	at += header_encode(&control, renewal->revision, at);
	at = put_varint_field(at, 2, (uint64_t) renewal->id);
	at = put_varint_field(at, 3, (uint64_t) renewal->ttl);
	return (Bytes){stream->answer, (size_t) (at - stream->answer)};
}

static Status
keep_alive_next(NetSource *source, uint8_t *buffer, size_t max, NetMessage *message)
{
	KeepAlive *stream = (KeepAlive *) source;
	RpcCall *call = stream->small.call;
	Status status = call->ending != RUSD_OK ? call->ending : snapshot_still_allows(call, NULL);

	*message = (NetMessage){0};
	if (status == RUSD_OK && stream->count > 0)
		status = stream->renewals[stream->first].status;
	else if (status == RUSD_OK)
		status = call->half_closed ? RUSD_END : RUSD_AGAIN;
	if (status != RUSD_OK)
	{
		if (status != RUSD_AGAIN)
			call->answer.status = status == RUSD_END ? RUSD_OK : status;
		return status;
	}
	stream->small.rest = keepalive_encode(stream, &stream->renewals[stream->first]);
	small_source_begin(&stream->small, buffer, max, message);
	stream->first = (stream->first + 1) % RENEWALS_MAX;
	if (stream->count-- == RENEWALS_MAX)
		call_to_list(call, LIST_READY);
	return RUSD_OK;
}

/* ---- renewals ---- */

/*
 * Asks raft once more to renew the lease.  If this member is not the leader, the call fails after
 * T_req (LEASE-35).  The leader refuses to renew a lease that may have expired.  In that case there
 * is no time limit: the client gets its answer when the lease has been removed (LEASE-34).
 */
static Status
ask_again(RpcCall *call, Renewal *renewal)
{
	Rpc *rpc = call->rpc;

	if (rpc_control(rpc)->role != ROLE_LEADER &&
		rpc->now_ns - renewal->begun_ns >= rpc->request_limit_ns)
		return rpc_control(rpc)->leader_id == 0 ? RUSD_NO_LEADER : RUSD_TIMEOUT;
	return ask_beside(call, &renewal->asked, QUESTION_KEEP_ALIVE, (uint64_t) renewal->id) == RUSD_OK
			   ? RUSD_AGAIN
			   : RUSD_LEADER_CHANGED;
}

static void
renewal_told(RpcCall *call, Asked *asked, const Reply *reply)
{
	Renewal *renewal = (Renewal *) asked;

	renewal->status = reply->status < RUSD_STATUS_COUNT ? (Status) reply->status : RUSD_INVALID;
	renewal->ttl = reply->lease.granted;
	if (unlikely(renewal->status == RUSD_AGAIN))
		renewal->status = ask_again(call, renewal);
	if (unlikely(call->trace != NULL) && renewal->status != RUSD_AGAIN)
		trace_operation(call, renewal->begun_ns,
						&(TraceRecord){.operation = TRACE_LEASE_RENEW, .numbers = {renewal->id}});
}

static Status
keepalive_renew(RpcCall *call, int64_t id)
{
	KeepAlive *stream = call->state;
	Renewal *renewal = &stream->renewals[(stream->first + stream->count) % RENEWALS_MAX];
	RootState root;

	shm_root_read(call->rpc->shm, &root);
	*renewal = (Renewal){.id = id,
						 .begun_ns = call->rpc->now_ns,
						 .revision = root.revision,
						 .term = rpc_control(call->rpc)->shown_term,
						 .status = RUSD_AGAIN};
	if (ask_beside(call, &renewal->asked, QUESTION_KEEP_ALIVE, (uint64_t) id) != RUSD_OK)
		return RUSD_AGAIN;
	stream->count++;
	return RUSD_OK;
}

/* The user must have the right to write all keys of the lease (LEASE-37). */
static Status
authorize_renewal(RpcCall *call)
{
	SharedSnapshot *shared;
	Status status = snapshot_in_time(call, snapshot_that_allows(call, false, &shared));

	/* Like a watch, the stream outlives its token. */
	if ((status == RUSD_INVALID_AUTH_TOKEN || status == RUSD_AUTH_OLD_REVISION) &&
		call->principal.root != 0)
	{
		status = judge_principal(call, &shared->snapshot, call->request);
		call->verdict.allows = status == RUSD_OK;
	}
	return status;
}

/* This step also runs when raft has replied, and when the full ring of renewals has room again. */
static Status
keep_alive_step(RpcCall *call)
{
	const Etcdserverpb__LeaseKeepAliveRequest *request = call->request;
	const KeepAlive *stream = call->state;
	Status status = request != NULL ? authorize_renewal(call) : RUSD_OK;

	if (status == RUSD_OK && request != NULL)
		status = keepalive_renew(call, request->id);
	if (status != RUSD_OK)
		return status;
	call->request = NULL;
	/* While the call is in this list, it gets no further requests from the client. */
	if (stream->count == RENEWALS_MAX)
		call_to_list(call, LIST_REPLY);
	return RUSD_OK;
}

Status
lease_keep_alive(RpcCall *call)
{
	KeepAlive *stream = arena_zalloc(&call->arena, sizeof(*stream));

	if (stream == NULL)
		return RUSD_MEMORY_EXCEEDED;
	stream->small.source = (NetSource){
		.pull = small_source_pull, .close = small_source_close, .next = keep_alive_next};
	stream->small.call = call;
	call->state = stream;
	call->step = keep_alive_step;
	call->on_told = renewal_told;
	return call_answer_stream(call, &stream->small.source, true);
}

/* ==== LeaseTimeToLive: LEASE-40 to LEASE-43 ==== */

/*
 * The leader's raft knows how much time is left.  This member reads the keys, from a state that has
 * everything that was committed when the leader was asked.
 */

#define FIELD_KEYS 5
/* The most bytes of an answer without its keys: header, ID, TTL and grantedTTL. */
#define HEAD_MAX (HEADER_MAX + 3 * 11)

/* Writes the answer without the keys. */
static size_t
encode_head(RpcCall *call, const LeaseTime *time, int64_t revision, uint8_t *at)
{
	const Etcdserverpb__LeaseTimeToLiveRequest *request = call->request;
	uint8_t *start = at;

	at += header_encode(rpc_control(call->rpc), revision, at);
	at = put_varint_field(at, 2, (uint64_t) request->id);
	at = put_varint_field(at, 3, (uint64_t) (time->granted == 0 ? -1 : time->remaining));
	at = put_varint_field(at, 4, (uint64_t) time->granted);
	return (size_t) (at - start);
}

typedef struct KeyList
{
	ListAnswer list;
	LeaseKeys keys;
} KeyList;

static Status
add_next_key(RpcCall *call)
{
	KeyList *state = call->state;
	uint64_t length = state->keys.key_length;
	uint8_t *out;
	Status status = list_add(&state->list, framed_size(length), &out);

	if (status == RUSD_OK)
		status = lease_keys_read(&state->keys, put_frame(out, FIELD_KEYS, length));
	return status == RUSD_OK ? lease_keys_next(&state->keys) : status;
}

/* call->state is the LeaseTime whenever this step begins. */
static Status
answer_with_keys(RpcCall *call)
{
	const Etcdserverpb__LeaseTimeToLiveRequest *request = call->request;
	LeaseTime *time = call->state;
	SharedSnapshot *shared;
	KeyList *state;
	uint8_t head[HEAD_MAX];
	uint8_t *at;
	size_t length;
	Status status = read_index_reached(call);

	if (status == RUSD_OK)
		status = snapshot_current(call->rpc, &shared);
	if (status == RUSD_OK)
		status = judge(call, &shared->snapshot);
	if (status == RUSD_OK)
		status = list_create(call, shared, sizeof(*state), add_next_key);
	if (status != RUSD_OK)
		return status;
	state = call->state;
	length = encode_head(call, time, shared->snapshot.root.revision, head);
	status = list_add(&state->list, length, &at);
	if (status != RUSD_OK)
		return status;
	memcpy(at, head, length);
	status = list_answer(call, lease_keys_first(&state->keys, &shared->snapshot, request->id));
	if (status == RUSD_AGAIN)
		call->state = time;
	return status;
}

static Status
time_told(RpcCall *call, const Reply *reply)
{
	const Etcdserverpb__LeaseTimeToLiveRequest *request = call->request;
	LeaseTime *time;
	RootState root;

	if (!request->keys || reply->lease.granted == 0)
	{
		shm_root_read(call->rpc->shm, &root);
		return call_answer(call, call->rpc->scratch,
						   encode_head(call, &reply->lease, root.revision, call->rpc->scratch));
	}
	time = arena_alloc(&call->arena, sizeof(*time));
	if (time == NULL)
		return RUSD_MEMORY_EXCEEDED;
	*time = reply->lease;
	call->state = time;
	read_index_given(call, time->index);
	return call_go_on(call, answer_with_keys);
}

/* Runs when the time limit has passed. */
static Status
time_overdue(RpcCall *call)
{
	if (call->step == answer_with_keys)
		return answer_with_keys(call);
	return rpc_control(call->rpc)->leader_id == 0 ? RUSD_NO_LEADER : RUSD_AGAIN;
}

Status
lease_time_to_live(RpcCall *call)
{
	const Etcdserverpb__LeaseTimeToLiveRequest *request = call->request;
	SharedSnapshot *shared;
	/* The user's rights are checked here, and once more when the keys are read. */
	Status status = snapshot_that_allows(call, false, &shared);

	call->last_word = time_overdue;
	call->on_reply = time_told;
	return status == RUSD_OK ? ask(call, QUESTION_TIME_TO_LIVE, (uint64_t) request->id) : status;
}

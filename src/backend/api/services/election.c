/*
 * election.c
 *	  The services Lock and Election: joining a queue, waiting, leaving.
 *
 * src/backend/api/services/election.c
 */
#include "rusd.h"

#include "api/rpc/decode.h"
#include "api/rpc/identity.h"
#include "api/services/queue.h"
#include "api/services/services.h"
#include "base/ipc/locks.h"
#include "base/utils/log.h"
#include "v3election.pb-c.h"
#include "v3lock.pb-c.h"

/* ==== requests to KV and Lease ==== */

/*
 * A step begins a request, and the next step finds the answer:
 *
 *	call->step = key_read;
 *	return client_get(call, key);
 *
 * A request and all that it points to must live as long as the call, because the client may go
 * before the request is answered.
 */

#define LEASE_SECONDS 60
/* gRPC's code UNKNOWN, which all failures have but one (ERR-7). */
#define FAILURE_CODE 2

/* Changes a key only if one or two keys have the create revisions that the caller expects. */
typedef struct KeyTxn
{
	Etcdserverpb__TxnRequest txn;
	Etcdserverpb__Compare compare[2];
	Etcdserverpb__Compare *compares[2];
	Etcdserverpb__RequestOp change;
	Etcdserverpb__RequestOp look; /* if the key exists already, reads it */
	Etcdserverpb__RequestOp find; /* reads the oldest key of a queue */
	Etcdserverpb__RequestOp *success[1];
	Etcdserverpb__RequestOp *failure[2];
	Etcdserverpb__PutRequest put;
	Etcdserverpb__DeleteRangeRequest delete;
	Etcdserverpb__RangeRequest get;
	Etcdserverpb__RangeRequest first;
} KeyTxn;

/* A call that makes such requests must have this struct at the beginning of call->state. */
typedef struct KeyClient
{
	InnerCall inner;
	CallStep then; /* the step that runs when the request has succeeded */
	/* the answer; it lives until the next request, or until client_end() */
	const void *answer;
	const ProtobufCMessageDescriptor *type;
	bool is_preauthorized; /* for all further requests: see InnerCall */
	union
	{
		KeyTxn txn;
		Etcdserverpb__RangeRequest range;
		Etcdserverpb__DeleteRangeRequest delete;
		Etcdserverpb__LeaseGrantRequest grant;
	};
} KeyClient;

static void
client_end(KeyClient *client)
{
	if (client->inner.owner != NULL)
		inner_end(&client->inner);
	client->inner.owner = NULL;
}

static void
client_gone(RpcCall *call)
{
	client_end(call->state);
}

/* Creates call->state.  `size` is the size of the handler's struct, which begins with a KeyClient. */
static void *
client_create(RpcCall *call, size_t size)
{
	call->state = arena_zalloc(&call->arena, size);
	/*
	 * If the client disconnects, the call must undo what it has done.  It needs the token for that.
	 */
	if (call->state == NULL || call_keep_token(call) != RUSD_OK)
		return NULL;
	call->on_gone = client_gone;
	/*
	 * Each inner call is limited like any other call of its kind.  So this call needs no limit, and
	 * the wait for older keys has none.
	 */
	call->bounded = false;
	return call->state;
}

/* These two functions fail with the gRPC code UNKNOWN (ERR-7). */
static Status
client_failed_with(RpcCall *call, const char *text)
{
	return call_answer_failure(call, FAILURE_CODE, text);
}

static Status
client_failed(RpcCall *call, Status status)
{
	return call_answer_failure(
		call, status == RUSD_DEADLINE_EXCEEDED ? status_grpc_code(status) : FAILURE_CODE,
		refusal_text(call->rpc, status));
}

/* Decodes the answer into client->answer, or returns why there is none. */
static Status
client_read(KeyClient *client)
{
	InnerCall *inner = &client->inner;
	ProtobufCAllocator allocator = decode_allocator(&inner->arena);

	if (inner->status != RUSD_OK)
		return inner->status;
	/* This server has encoded the message, so it is well formed.  Only memory can be missing. */
	client->answer = protobuf_c_message_unpack(client->type, &allocator, inner->message.length,
											   inner->message.data);
	return client->answer == NULL ? RUSD_MEMORY_EXCEEDED : RUSD_OK;
}

static Status
client_replied(RpcCall *call)
{
	KeyClient *client = call->state;
	Status status = client_read(client);

	return status == RUSD_OK ? call_go_on(call, client->then) : client_failed(call, status);
}

/*
 * call->step runs when the request has succeeded.  A caller that must also hear of a failure sets
 * call->step once more after this, and that step calls client_read().
 */
static Status
election_client_begin(RpcCall *call, CallStep handler, const ProtobufCMessageDescriptor *type,
					  void *request)
{
	KeyClient *client = call->state;

	client_end(client);
	client->then = call->step;
	client->type = type;
	client->inner = (InnerCall){.owner = call,
								.handler = handler,
								.request = request,
								.deadline_ns = UINT64_MAX,
								.is_preauthorized = client->is_preauthorized,
								/* the result if the inner call cannot begin */
								.status = RUSD_MEMORY_EXCEEDED};
	call->step = client_replied;
	return inner_begin(&client->inner);
}

/*
 * Asks for a lease of 60 s.  Nobody renews this lease, so a key with it disappears after that time
 * (LOCK-1).
 */
static Status
client_grant(RpcCall *call)
{
	Etcdserverpb__LeaseGrantRequest *grant = &((KeyClient *) call->state)->grant;

	etcdserverpb__lease_grant_request__init(grant);
	grant->ttl = LEASE_SECONDS;
	return election_client_begin(call, lease_grant, &etcdserverpb__lease_grant_response__descriptor,
								 grant);
}

static Etcdserverpb__RangeRequest
first_of(const Queue *queue)
{
	Etcdserverpb__RangeRequest first = queue_range(queue);

	first.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
	first.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE;
	first.limit = 1;
	return first;
}

static Status
client_get(RpcCall *call, const Etcdserverpb__RangeRequest *range)
{
	KeyClient *client = call->state;

	client->range = *range;
	return election_client_begin(call, kv_range, &etcdserverpb__range_response__descriptor,
								 &client->range);
}

static Status
client_delete(RpcCall *call, Bytes key)
{
	Etcdserverpb__DeleteRangeRequest *delete = &((KeyClient *) call->state)->delete;

	etcdserverpb__delete_range_request__init(delete);
	delete->key = field_of(key);
	return election_client_begin(call, kv_delete_range,
								 &etcdserverpb__delete_range_response__descriptor, delete);
}

/* ---- transactions ---- */

static void
add_compare(KeyTxn *txn, const CreatedKey *key)
{
	Etcdserverpb__Compare *compare = &txn->compare[txn->txn.n_compare];

	etcdserverpb__compare__init(compare);
	compare->result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL;
	compare->target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE;
	compare->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION;
	compare->create_revision = key->revision;
	compare->key = field_of(key->key);
	txn->compares[txn->txn.n_compare++] = compare;
}

/*
 * Begins a transaction that runs txn->change only if the create revision of the key is
 * key->revision.  The caller must fill in txn->change.
 */
static KeyTxn *
init_txn(RpcCall *call, const CreatedKey *key)
{
	KeyTxn *txn = &((KeyClient *) call->state)->txn;

	etcdserverpb__txn_request__init(&txn->txn);
	txn->txn.compare = txn->compares;
	txn->txn.success = txn->success;
	txn->txn.failure = txn->failure;
	add_compare(txn, key);
	txn->change = txn->look = txn->find = (Etcdserverpb__RequestOp) ETCDSERVERPB__REQUEST_OP__INIT;
	txn->success[txn->txn.n_success++] = &txn->change;
	return txn;
}

static Status
client_txn(RpcCall *call, KeyTxn *txn)
{
	return election_client_begin(call, kv_txn, &etcdserverpb__txn_response__descriptor, &txn->txn);
}

static KeyTxn *
init_put(RpcCall *call, const CreatedKey *key, Bytes value, int64_t lease)
{
	KeyTxn *txn = init_txn(call, key);

	etcdserverpb__put_request__init(&txn->put);
	txn->put.key = field_of(key->key);
	txn->put.value = field_of(value);
	txn->put.lease = lease;
	txn->change.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
	txn->change.request_put = &txn->put;
	return txn;
}

/*
 * Deletes the key if its create revision is still key->revision.  If `other` is not NULL, that key
 * must also still have its create revision.
 */
static Status
client_delete_if(RpcCall *call, const CreatedKey *key, const CreatedKey *other)
{
	KeyTxn *txn = init_txn(call, key);

	if (other != NULL)
		add_compare(txn, other);
	etcdserverpb__delete_range_request__init(&txn->delete);
	txn->delete.key = field_of(key->key);
	txn->change.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
	txn->change.request_delete_range = &txn->delete;
	return client_txn(call, txn);
}

/* ==== the queue ==== */

/*
 * A call first puts its key.  If there are older keys, it waits in the lock table until the newest of
 * them is deleted, then looks again.  It reads from this member's own state which keys are older than
 * its own.  This state may be older than that of other members.  That does no harm: the state already
 * has the call's own key, and no older key can appear after it.
 *
 * A call that does not succeed deletes its key.  It does so even if its client or the whole
 * connection has gone in the middle of a transaction: the call stays until the key is deleted
 * (HOLD_UNDO).
 *
 * [rpc-16] A client with its own lease may have repeated the request, even on another member.  Both
 * requests use the same key, and the second leaves no trace.  So the transaction deletes such a key
 * only while an older one exists, which proves that no request has acquired the lock with it.
 */

/* The error for a candidate whose key was deleted (ELECT-4). */
#define NOT_LEADER_TEXT "election: not leader"

/* What a call in a queue keeps in call->state. */
typedef struct QueuePlace
{
	KeyClient client;
	Queue queue;
	CreatedKey own; /* the call's own key; its revision is 0 until the create revision is known */
	Bytes value;
	int64_t lease;
	/* the store's revision when the call's key was put or found */
	int64_t joined;
	CallStep on_first;  /* the step that runs when no older key is left; it answers the client */
	bool sets_value;    /* if the call's key exists already, its value is replaced */
	bool has_own_lease; /* the server has granted the lease for this call alone */
	bool has_waited;    /* there was an older key when the call's key was put or found */
	bool is_kept;       /* the call has succeeded, so its key is not deleted */
	CreatedKey ahead;   /* the older key whose deletion the call waits for; revision 0: none yet */
	Arena memory;       /* has the bytes of the key `ahead` */
	Measuring search;   /* for the key `ahead`; call->kept is set while it is in progress */
	LockWait wait;
} QueuePlace;

/* ---- older keys ---- */

static Status
find_again(const Snapshot *snapshot, const CreatedKey *key)
{
	RangeItem item;
	Status status = range_get(snapshot, key->key, snapshot->root.revision + 1, 0, &item);

	return status == RUSD_OK && item.create_revision != key->revision ? RUSD_NOT_FOUND : status;
}

/*
 * Answers find_ahead() from the lock table, without a search.  Returns RUSD_END if the table cannot.
 *
 * The table may lack keys and may be newer than the snapshot, so the snapshot has the last word
 * [rpc-24].  If the call's entry is the first, and the range has just as many keys as the queue has
 * entries, then no other key exists.
 */
static Status
find_ahead_in_table(RpcCall *call, const Snapshot *snapshot)
{
	QueuePlace *place = call->state;
	LockEntry entry;
	uint64_t keys;
	Status status;

	if (locks_find(call->rpc->shm, place->own.revision, &entry) == LOCK_NO_INDEX ||
		entry.lease != place->lease)
		return RUSD_END;
	if (entry.ahead_revision != 0)
	{
		CreatedKey ahead = {queue_key(&place->memory, &place->queue, entry.ahead_lease),
							entry.ahead_revision};

		status = ahead.key.data == NULL ? RUSD_MEMORY_EXCEEDED : find_again(snapshot, &ahead);
		if (status == RUSD_OK)
			place->ahead = ahead;
		return status == RUSD_NOT_FOUND ? RUSD_END : status;
	}
	if (entry.changed_at > snapshot->root.revision)
		return RUSD_END;
	status = queue_count(call->rpc, snapshot, &place->queue, snapshot->root.revision, &keys);
	if (status != RUSD_OK)
		return status;
	return keys == entry.length ? RUSD_NOT_FOUND : RUSD_END;
}

/*
 * Finds a key that is older than the call's own: the newest, as far as the lock table knows.  A long
 * search may return one that has been deleted since, but it misses none, because no older key can appear.
 */
static Status
find_ahead(RpcCall *call, SharedSnapshot *shared)
{
	QueuePlace *place = call->state;
	Status status = RUSD_END;

	arena_reset(&place->memory);
	place->ahead.revision = 0;
	if (call->kept == NULL)
		status = find_ahead_in_table(call, &shared->snapshot);
	if (status != RUSD_END)
		return status;
	status = queue_find(call, &place->search, call->kept != NULL ? call->kept : shared,
						&place->queue, place->own.revision, &place->memory, &place->ahead);
	if (status == RUSD_AGAIN)
		return call->kept != NULL ? call_yield(call) : status;
	snapshot_let_go(call);
	/* The search starts over, rather than losing the call's place. */
	return status == RUSD_SNAPSHOT_ENDED ? RUSD_AGAIN : status;
}

/* ---- leaving ---- */

static Status take_away(RpcCall *call);
static Status queue_joined(RpcCall *call);

static Status
queue_give_back(RpcCall *call, Status status)
{
	QueuePlace *place = call->state;

	finish_range(call->rpc, &place->search.open);
	snapshot_let_go(call);
	client_end(&place->client);
	arena_destroy(&place->memory);
	lock_wait_end(&place->wait);
	return status;
}

static Status
taken_away(RpcCall *call)
{
	QueuePlace *place = call->state;
	Status status = client_read(&place->client);

	/*
	 * The transaction has deleted nothing, because one of the compared keys did not exist any more.
	 * take_away() reads the keys again, and tries once more.
	 */
	if (status == RUSD_OK && !((const Etcdserverpb__TxnResponse *) place->client.answer)->succeeded)
		return call_go_on(call, take_away);
	return queue_give_back(call, status);
}

/* Deletes the call's own key (LOCK-7, ELECT-3). */
static Status
take_away(RpcCall *call)
{
	QueuePlace *place = call->state;
	bool only_behind = !place->has_own_lease;
	SharedSnapshot *shared;
	Status status = snapshot_current(call->rpc, &shared);

	if (status == RUSD_OK)
		status = find_again(&shared->snapshot, &place->own);
	if (status == RUSD_OK && only_behind)
	{
		status = find_ahead(call, shared);
		if (status == RUSD_NOT_FOUND && place->has_waited)
			log_warn("a cancelled waiter holds the lock: unless its client has retried, it must "
					 "unlock or revoke its lease",
					 LOG_ID("lease-id", (uint64_t) place->lease));
	}
	if (status == RUSD_OK)
	{
		/* Otherwise the key of a waiter that has lost access would block the queue. */
		place->client.is_preauthorized = true;
		status = client_delete_if(call, &place->own, only_behind ? &place->ahead : NULL);
		call->step = taken_away;
	}
	return status == RUSD_OK || status == RUSD_AGAIN ? status : queue_give_back(call, status);
}

static Status
deleted(RpcCall *call)
{
	return queue_give_back(call, RUSD_OK);
}

/* The function on_gone of a call in a queue.  Runs when the client has gone. */
static void
queue_leave(RpcCall *call)
{
	QueuePlace *place = call->state;
	bool is_joining = call->step == queue_joined;

	if (place->is_kept || call->rpc->is_over || (place->own.revision == 0 && !is_joining))
	{
		(void) queue_give_back(call, RUSD_OK);
		return;
	}
	call_undo(call);
	lock_wait_end(&place->wait);
	if (is_joining && place->client.inner.call != NULL)
		call_to_list(call, LIST_INNER);
	else
		call_undo_settle(call, call_go_on(call, is_joining ? queue_joined : take_away));
}

/* ---- waiting ---- */

/* A waiter must remain able to read the queue and to write its own key. */
static Status
queue_judge_again(RpcCall *call, const Snapshot *snapshot)
{
	const QueuePlace *place = call->state;
	Etcdserverpb__RangeRequest range = queue_range(&place->queue);
	Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
	Status status = RUSD_OK;

	put.key = field_of(place->own.key);
	if (judge_is_due(call, snapshot->root.number))
		status = judge_principal(call, snapshot, &put.base);
	return status == RUSD_OK ? judge_again(call, snapshot, &range.base) : status;
}

/*
 * Waits until no key exists that is older than the call's own (LOCK-4).  Then runs place->on_first.
 * The call sleeps only if it has seen the key ahead after registering for its deletion [ipc-11].
 */
static Status
queue_look_ahead(RpcCall *call)
{
	QueuePlace *place = call->state;

	for (;;)
	{
		SharedSnapshot *shared;
		Status status = snapshot_current(call->rpc, &shared);

		if (status == RUSD_OK)
			status = queue_judge_again(call, &shared->snapshot);
		if (status != RUSD_OK)
			return judge_is_refusal(status) ? client_failed(call, status) : status;
		status = place->ahead.revision == 0 ? RUSD_NOT_FOUND
											: find_again(&shared->snapshot, &place->ahead);
		if (status == RUSD_OK)
			call_to_list(call, LIST_HELD);
		if (status != RUSD_NOT_FOUND)
			return status;
		status = find_ahead(call, shared);
		if (status == RUSD_NOT_FOUND)
		{
			lock_wait_end(&place->wait);
			return call_go_on(call, place->on_first);
		}
		if (status == RUSD_OK)
			status = lock_wait_begin(&place->wait, call, place->ahead.revision);
		if (status != RUSD_OK)
			return status;
	}
}

/* ---- joining ---- */

static Status
queue_go_on(RpcCall *call)
{
	const QueuePlace *place = call->state;

	return call_go_on(call, place->has_waited ? queue_look_ahead : place->on_first);
}

/* A new key was the newest, so a count tells whether there were older ones, and needs no scan. */
static Status
key_created(RpcCall *call)
{
	QueuePlace *place = call->state;
	SharedSnapshot *shared;
	uint64_t keys = UINT64_MAX;
	Status status = snapshot_current(call->rpc, &shared);

	if (status == RUSD_OK && place->joined >= shared->snapshot.root.compacted)
		status = queue_count(call->rpc, &shared->snapshot, &place->queue, place->joined, &keys);
	place->has_waited = keys != 1;
	return status == RUSD_OK ? queue_go_on(call) : status;
}

static Status
value_set(RpcCall *call)
{
	const Etcdserverpb__TxnResponse *response = ((const KeyClient *) call->state)->answer;

	return response->succeeded ? queue_go_on(call) : client_failed_with(call, NOT_LEADER_TEXT);
}

static Status
queue_joined(RpcCall *call)
{
	QueuePlace *place = call->state;
	const Etcdserverpb__TxnResponse *response;
	const Mvccpb__KeyValue *before = NULL;
	Status status = client_read(&place->client);

	if (status != RUSD_OK && !call_is_over(call))
		return client_failed(call, status);
	if (status != RUSD_OK)
	{
		/*
		 * The client has gone, and the put has ended with an error, such as a timeout.  The key may
		 * exist nevertheless, or may still be put later.  It is deleted only if the server has
		 * granted the lease for this call alone.  If the lease is the client's own, other calls may
		 * use the same key.
		 */
		status = place->has_own_lease ? client_delete(call, place->own.key) : RUSD_NOT_FOUND;
		call->step = deleted;
		return status == RUSD_OK ? RUSD_OK : queue_give_back(call, status);
	}
	response = place->client.answer;
	if (!response->succeeded)
		before = response->responses[0]->response_range->kvs[0];
	place->joined = response->header->revision;
	place->own.revision = before == NULL ? place->joined : before->create_revision;
	if (call_is_over(call))
		return call_go_on(call, take_away);
	if (before == NULL)
		return call_go_on(call, key_created);
	place->has_waited =
		response->responses[1]->response_range->kvs[0]->create_revision != place->own.revision;
	if (!place->sets_value || compare_bytes(bytes_of_data(before->value), place->value) == 0)
		return queue_go_on(call);
	call->step = value_set;
	return client_txn(call, init_put(call, &place->own, place->value, place->lease));
}

/*
 * Joins the queue (LOCK-3).  Creates the key.  If it exists, reads it and the oldest key of the queue,
 * without its value.  Both branches are authorized, so the user must be allowed to read the queue.
 */
static Status
put_key(RpcCall *call)
{
	QueuePlace *place = call->state;
	KeyTxn *txn;
	Status status;

	place->own.key = queue_key(&call->arena, &place->queue, place->lease);
	if (place->own.key.data == NULL)
		return RUSD_MEMORY_EXCEEDED;
	txn = init_put(call, &(CreatedKey){.key = place->own.key}, place->value, place->lease);
	etcdserverpb__range_request__init(&txn->get);
	txn->get.key = field_of(place->own.key);
	txn->first = first_of(&place->queue);
	txn->first.keys_only = true;
	txn->look.request_case = txn->find.request_case =
		ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
	txn->look.request_range = &txn->get;
	txn->find.request_range = &txn->first;
	txn->failure[txn->txn.n_failure++] = &txn->look;
	txn->failure[txn->txn.n_failure++] = &txn->find;
	status = client_txn(call, txn);
	call->step = queue_joined;
	return status;
}

static Status
queue_granted(RpcCall *call)
{
	QueuePlace *place = call->state;

	place->lease = ((const Etcdserverpb__LeaseGrantResponse *) place->client.answer)->id;
	place->has_own_lease = true;
	return call_go_on(call, put_key);
}

/*
 * Puts the call's key into the queue `name`.  When the queue has no older key, the step
 * place->on_first runs.  Before the call, the handler must set `lease`, `value`, `sets_value` and
 * `on_first` in `place`.  If `lease` is 0, this function asks for a lease.
 */
static Status
queue_join(RpcCall *call, QueuePlace *place, Bytes name)
{
	Status status = queue_of(call, name, &place->queue);

	if (status != RUSD_OK)
		return status;
	call_keep_user(call, identity_name(call));
	arena_init(&place->memory, call->rpc->budget);
	call->on_gone = queue_leave;
	if (place->lease != 0)
		return call_go_on(call, put_key);
	call->step = queue_granted;
	return client_grant(call);
}

/* ==== Leader, Observe ==== */

/* Begins to read the oldest key of the election.  call->step is the step that gets the answer. */
static Status
read_leader(RpcCall *call)
{
	const V3electionpb__LeaderRequest *request = call->request;
	Etcdserverpb__RangeRequest first;
	Queue queue;

	if (client_create(call, sizeof(KeyClient)) == NULL ||
		queue_of(call, bytes_of_data(request->name), &queue) != RUSD_OK)
		return RUSD_MEMORY_EXCEEDED;
	first = first_of(&queue);
	return client_get(call, &first);
}

static Status
leader_read(RpcCall *call)
{
	V3electionpb__LeaderResponse response = V3ELECTIONPB__LEADER_RESPONSE__INIT;
	const Etcdserverpb__RangeResponse *range = ((const KeyClient *) call->state)->answer;

	if (range->n_kvs == 0)
		return client_failed_with(call, "election: no leader");
	response.header = range->header;
	response.kv = range->kvs[0];
	return call_answer_message(call, &response.base);
}

Status
election_leader(RpcCall *call)
{
	call->step = leader_read;
	return read_leader(call);
}

/*
 * After the linearizable read, this member's state has all changes that were acknowledged before
 * the call came.  So the stream can begin with this state.  If the client may not read the keys,
 * observe_leader() ends the stream.
 */
static Status
may_observe(RpcCall *call)
{
	const V3electionpb__LeaderRequest *request = call->request;
	KeyClient *client = call->state;
	Queue queue;

	if (client->inner.status != RUSD_OK && !judge_is_refusal(client->inner.status))
		return client_failed(call, client->inner.status);
	client_end(client);
	if (queue_of(call, bytes_of_data(request->name), &queue) != RUSD_OK)
		return RUSD_MEMORY_EXCEEDED;
	return observe_leader(call, &queue);
}

Status
election_observe(RpcCall *call)
{
	Status status = read_leader(call);

	call->step = may_observe;
	return status;
}

/* ==== Campaign, Proclaim, Resign ==== */

static const char no_leader_field[] = "\"leader\" field must be provided";

/* Answers Proclaim, Resign and Unlock.  Their answers have nothing but a header. */
static Status
answer_header(RpcCall *call, Etcdserverpb__ResponseHeader *header)
{
	V3electionpb__ResignResponse response = V3ELECTIONPB__RESIGN_RESPONSE__INIT;

	response.header = header;
	call->is_applied = true;
	return call_answer_message(call, &response.base);
}

/* Tells the client that it leads, because no older key is left (ELECT-2). */
static Status
election_first_in_queue(RpcCall *call)
{
	V3electionpb__CampaignResponse response = V3ELECTIONPB__CAMPAIGN_RESPONSE__INIT;
	V3electionpb__LeaderKey leader = V3ELECTIONPB__LEADER_KEY__INIT;
	Etcdserverpb__ResponseHeader header;
	QueuePlace *place = call->state;
	Status status;

	header_fill_at(call->rpc, &header, place->joined);
	leader.name = field_of((Bytes){place->queue.begin.data, place->queue.begin.length - 1});
	leader.key = field_of(place->own.key);
	leader.rev = place->own.revision;
	leader.lease = place->lease;
	response.header = &header;
	response.leader = &leader;
	status = call_answer_message(call, &response.base);
	call->is_applied = place->is_kept = status == RUSD_OK;
	return status;
}

/* If the key was deleted during the wait, the next candidate leads. */
static Status
election_check_key(RpcCall *call)
{
	const QueuePlace *place = call->state;
	SharedSnapshot *shared;
	Status status = snapshot_current(call->rpc, &shared);

	if (status == RUSD_OK && place->has_waited)
		status = find_again(&shared->snapshot, &place->own);
	if (status == RUSD_NOT_FOUND)
		return client_failed_with(call, NOT_LEADER_TEXT);
	return status == RUSD_OK ? election_first_in_queue(call) : status;
}

Status
election_campaign(RpcCall *call)
{
	const V3electionpb__CampaignRequest *request = call->request;
	QueuePlace *place = client_create(call, sizeof(*place));
	uint8_t *value = arena_alloc(&call->arena, request->value.len);

	if (place == NULL || value == NULL)
		return RUSD_MEMORY_EXCEEDED;
	if (request->value.len > 0)
		memcpy(value, request->value.data, request->value.len);
	place->value = (Bytes){value, request->value.len};
	place->sets_value = true;
	place->lease = request->lease;
	place->on_first = election_check_key;
	return queue_join(call, place, bytes_of_data(request->name));
}

static Status
proclaimed(RpcCall *call)
{
	const Etcdserverpb__TxnResponse *txn = ((const KeyClient *) call->state)->answer;

	return txn->succeeded ? answer_header(call, txn->header)
						  : client_failed_with(call, NOT_LEADER_TEXT);
}

static Status
proclaim(RpcCall *call, int64_t lease)
{
	const V3electionpb__ProclaimRequest *request = call->request;
	const CreatedKey key = {bytes_of_data(request->leader->key), request->leader->rev};

	call->step = proclaimed;
	return client_txn(call, init_put(call, &key, bytes_of_data(request->value), lease));
}

static Status
election_granted(RpcCall *call)
{
	const Etcdserverpb__LeaseGrantResponse *lease = ((const KeyClient *) call->state)->answer;

	return proclaim(call, lease->id);
}

Status
election_proclaim(RpcCall *call)
{
	const V3electionpb__ProclaimRequest *request = call->request;

	if (request->leader == NULL)
		return client_failed_with(call, no_leader_field);
	if (request->leader->key.len == 0)
		return client_failed(call, RUSD_EMPTY_KEY);
	if (client_create(call, sizeof(KeyClient)) == NULL)
		return RUSD_MEMORY_EXCEEDED;
	if (request->leader->lease != 0)
		return proclaim(call, request->leader->lease);
	call->step = election_granted;
	return client_grant(call);
}

/* Resign succeeds even if another candidate leads already (ELECT-5). */
static Status
resigned(RpcCall *call)
{
	const Etcdserverpb__TxnResponse *txn = ((const KeyClient *) call->state)->answer;

	return answer_header(call, txn->header);
}

Status
election_resign(RpcCall *call)
{
	const V3electionpb__ResignRequest *request = call->request;
	CreatedKey key;

	if (request->leader == NULL)
		return client_failed_with(call, no_leader_field);
	if (client_create(call, sizeof(KeyClient)) == NULL)
		return RUSD_MEMORY_EXCEEDED;
	key = (CreatedKey){bytes_of_data(request->leader->key), request->leader->rev};
	call->step = resigned;
	return client_delete_if(call, &key, NULL);
}

/* ==== Lock, Unlock ==== */

static Status
lock_answer(RpcCall *call, int64_t revision)
{
	V3lockpb__LockResponse response = V3LOCKPB__LOCK_RESPONSE__INIT;
	Etcdserverpb__ResponseHeader header;
	QueuePlace *place = call->state;
	Status status;

	header_fill_at(call->rpc, &header, revision);
	response.header = &header;
	response.key = field_of(place->own.key);
	status = call_answer_message(call, &response.base);
	call->is_applied = place->is_kept = status == RUSD_OK;
	return status;
}

/* While the call waited, its own key may have been deleted, or put anew (LOCK-4). */
static Status
own_read(RpcCall *call)
{
	const QueuePlace *place = call->state;
	const Etcdserverpb__RangeResponse *response = place->client.answer;

	if (response->n_kvs == 0 || response->kvs[0]->create_revision != place->own.revision)
		return client_failed_with(call, "mutex: session is expired");
	return lock_answer(call, response->header->revision);
}

static Status
lock_first_in_queue(RpcCall *call)
{
	QueuePlace *place = call->state;
	Etcdserverpb__RangeRequest own = ETCDSERVERPB__RANGE_REQUEST__INIT;

	if (!place->has_waited)
		return lock_answer(call, place->joined);
	own.key = field_of(place->own.key);
	/* The token may have expired, because waiting does not count as using it. */
	place->client.is_preauthorized = true;
	call->step = own_read;
	return client_get(call, &own);
}

Status
lock_lock(RpcCall *call)
{
	const V3lockpb__LockRequest *request = call->request;
	QueuePlace *place = client_create(call, sizeof(*place));

	if (place == NULL)
		return RUSD_MEMORY_EXCEEDED;
	place->lease = request->lease;
	place->on_first = lock_first_in_queue;
	return queue_join(call, place, bytes_of_data(request->name));
}

static Status
unlocked(RpcCall *call)
{
	const Etcdserverpb__DeleteRangeResponse *deletion = ((const KeyClient *) call->state)->answer;

	return answer_header(call, deletion->header);
}

Status
lock_unlock(RpcCall *call)
{
	const V3lockpb__UnlockRequest *request = call->request;

	if (client_create(call, sizeof(KeyClient)) == NULL)
		return RUSD_MEMORY_EXCEEDED;
	call->step = unlocked;
	return client_delete(call, bytes_of_data(request->key));
}

/*
 * judge.c
 *	  Finds out whether the user may do what the call does.
 *
 * src/backend/api/rpc/judge.c
 */
#include "rusd.h"

#include "api/rpc/identity.h"
#include "api/rpc/methods.h"
#include "api/rpc/rpc.h"
#include "base/utils/match.h"
#include "rpc.pb-c.h"
#include "storage/store/lease.h"

/* ==== the rights that a request needs ==== */

/*
 * No other file decides this.  allow_request() walks through the whole decoded request and checks
 * one range after the other, in etcd's order.  So the first missing right decides which error the
 * client gets.  A request that touches no keys needs no rights.  Transactions can be nested, so the
 * functions for them are recursive.  The decoder limits the depth.
 *
 * These functions use only the request, the user and a state of the store.  They run in backends,
 * and in the process that restores a backup.
 */

/* ---- keys: AUTH-56 ---- */

/* What allow_request() needs to know of the user. */
typedef struct Asking
{
	MemoryBudget *budget;
	const Snapshot *snapshot; /* the state whose users and roles decide */
	Identity *who;            /* NULL: the request names no user */
} Asking;

static Status
may_touch(const Asking *asking, bool write, Bytes key, Bytes range_end)
{
	Identity *who = asking->who;

	if (who == NULL)
		return RUSD_USER_EMPTY;
	if (who->is_old)
		return RUSD_AUTH_OLD_REVISION;
	if (who->is_admin)
		return RUSD_OK;
	return permissions_check(&who->permissions, asking->snapshot, write, key, range_end);
}

static Status
may_read(const Asking *asking, ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
	return may_touch(asking, false, bytes_of_data(key), bytes_of_data(range_end));
}

static Status
may_write(const Asking *asking, ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
	return may_touch(asking, true, bytes_of_data(key), bytes_of_data(range_end));
}

/* ---- leases: rights to all keys that are attached to a lease ---- */

/*
 * A skip scan: after one permitted key, it continues behind that key's permission range.  So the
 * work depends on the user's ranges, and not on how many keys the lease has [rpc-25].
 */
static Status
may_touch_lease(const Asking *asking, bool write, int64_t lease)
{
	LeaseKeys keys;
	Arena arena;
	Status status;

	if (asking->who == NULL)
		return RUSD_USER_EMPTY;
	if (asking->who->is_admin)
		return RUSD_OK;
	arena_init(&arena, asking->budget);
	status = lease_keys_first(&keys, asking->snapshot, lease);
	while (status == RUSD_OK)
	{
		uint8_t *key = arena_alloc(&arena, keys.key_length);
		Bytes end = {0};

		status = key == NULL ? RUSD_MEMORY_EXCEEDED : lease_keys_read(&keys, key);
		if (status == RUSD_OK && asking->who->is_old)
			status = RUSD_AUTH_OLD_REVISION;
		if (status == RUSD_OK)
			status = permissions_covered_until(&asking->who->permissions, asking->snapshot, write,
											   (Bytes){key, keys.key_length}, &arena, &end);
		if (status == RUSD_OK)
			status =
				end.data == NULL ? RUSD_END : lease_keys_from(&keys, asking->snapshot, lease, end);
		arena_reset(&arena);
	}
	arena_destroy(&arena);
	return status == RUSD_END ? RUSD_OK : status;
}

/*
 * A user may send many requests for one lease, and checking all keys of the lease each time would
 * be slow.  So a yes is kept until somebody else attaches a key.  Keys that the user attaches need
 * no check, because nobody can put a key without the right to write it.
 */
static Status
may_write_lease(const Asking *asking, int64_t lease)
{
	Identity *who = asking->who;
	uint32_t hands;
	Status status;

	if (who == NULL || who->is_admin)
		return may_touch_lease(asking, true, lease);
	status = lease_hands(asking->snapshot, lease, who->number, &hands);
	if (status != RUSD_OK || (who->has_lease && who->lease == lease && who->lease_hands == hands))
		return status;
	status = may_touch_lease(asking, true, lease);
	if (status == RUSD_OK)
	{
		who->has_lease = true;
		who->lease = lease;
		who->lease_hands = hands;
	}
	return status;
}

/* ---- requests: AUTH-60 ---- */

static Status
judge_range(const Asking *asking, const void *request)
{
	const Etcdserverpb__RangeRequest *range = request;

	return may_read(asking, range->key, range->range_end);
}

static Status
judge_put(const Asking *asking, const void *request)
{
	const Etcdserverpb__PutRequest *put = request;
	const ProtobufCBinaryData none = {0};
	Status status = may_write(asking, put->key, none);

	if (status == RUSD_OK && put->lease != 0)
		status = may_write_lease(asking, put->lease);
	return status == RUSD_OK && put->prev_kv ? may_read(asking, put->key, none) : status;
}

static Status
judge_delete(const Asking *asking, const void *request)
{
	const Etcdserverpb__DeleteRangeRequest *delete = request;
	Status status = may_write(asking, delete->key, delete->range_end);

	return status == RUSD_OK && delete->prev_kv ? may_read(asking, delete->key, delete->range_end)
												: status;
}

static Status judge_txn(const Asking *asking, const void *request);

static Status
judge_ops(const Asking *asking, Etcdserverpb__RequestOp *const *ops, size_t count)
{
	Status status = RUSD_OK;

	for (size_t i = 0; i < count && status == RUSD_OK; i++)
		switch (ops[i]->request_case)
		{
			case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
				status = judge_range(asking, ops[i]->request_range);
				break;
			case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
				status = judge_put(asking, ops[i]->request_put);
				break;
			case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
				status = judge_delete(asking, ops[i]->request_delete_range);
				break;
			case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
				status = judge_txn(asking, ops[i]->request_txn);
				break;
			default:
				break;
		}
	return status;
}

/* The user needs the rights for both branches, even for the one that is not taken. */
static Status
judge_txn(const Asking *asking, const void *request)
{
	const Etcdserverpb__TxnRequest *txn = request;
	Status status = RUSD_OK;

	for (size_t i = 0; i < txn->n_compare && status == RUSD_OK; i++)
		status = may_read(asking, txn->compare[i]->key, txn->compare[i]->range_end);
	if (status == RUSD_OK)
		status = judge_ops(asking, txn->success, txn->n_success);
	return status == RUSD_OK ? judge_ops(asking, txn->failure, txn->n_failure) : status;
}

/* Only a request that creates a watch needs a right. */
static Status
judge_watch(const Asking *asking, const void *request)
{
	static uint8_t zero;
	const Etcdserverpb__WatchRequest *watch = request;
	ProtobufCBinaryData key;

	if (watch->request_union_case != ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST)
		return RUSD_OK;
	key = watch->create_request->key;
	/* An empty key means the single byte 0 (WATCH-10). */
	if (key.len == 0)
		key = (ProtobufCBinaryData){.len = 1, .data = &zero};
	return may_read(asking, key, watch->create_request->range_end);
}

/* Any user may ask.  LeaseLeases then calls judge_lease() for each lease. */
static Status
judge_grant(const Asking *asking, const void *request)
{
	(void) request;
	return asking->who == NULL ? RUSD_USER_EMPTY : RUSD_OK;
}

static Status
judge_revoke(const Asking *asking, const void *request)
{
	return may_write_lease(asking, ((const Etcdserverpb__LeaseRevokeRequest *) request)->id);
}

static Status
judge_keep_alive(const Asking *asking, const void *request)
{
	return may_write_lease(asking, ((const Etcdserverpb__LeaseKeepAliveRequest *) request)->id);
}

static Status
judge_time_to_live(const Asking *asking, const void *request)
{
	return may_touch_lease(asking, false,
						   ((const Etcdserverpb__LeaseTimeToLiveRequest *) request)->id);
}

/* The user must have the role root (AUTH-50). */
static Status
judge_admin(const Asking *asking)
{
	const Identity *who = asking->who;

	if (who == NULL || who->name.length == 0)
		return RUSD_USER_EMPTY;
	if (who->number == ENTRY_STRANGER)
		return RUSD_USER_NOT_FOUND;
	return who->is_admin ? RUSD_OK : RUSD_PERMISSION_DENIED;
}

/* Without the role root, users may ask only about themselves and their roles (AUTH-15, AUTH-22). */
static Status
judge_own(const Asking *asking, const ProtobufCMessage *request)
{
	const Identity *who = asking->who;
	Status status = judge_admin(asking);

	if (status == RUSD_OK || who == NULL)
		return status;
	if (request->descriptor == &etcdserverpb__auth_user_get_request__descriptor)
		return bytes_are(who->name, ((const Etcdserverpb__AuthUserGetRequest *) request)->name)
				   ? RUSD_OK
				   : status;
	for (uint32_t i = 0; i < who->role_count; i++)
		if (bytes_are(who->roles[i], ((const Etcdserverpb__AuthRoleGetRequest *) request)->role))
			return RUSD_OK;
	return status;
}

/*
 * The checks for methods with RIGHTS_KEYS.  Locks and elections are missing, because they make
 * inner calls to KV and Lease, and the rights are checked for those.
 */
static const struct
{
	const ProtobufCMessageDescriptor *request;
	Status (*judge)(const Asking *asking, const void *request);
} judges[] = {
	{.request = &etcdserverpb__range_request__descriptor, .judge = judge_range},
	{.request = &etcdserverpb__put_request__descriptor, .judge = judge_put},
	{.request = &etcdserverpb__txn_request__descriptor, .judge = judge_txn},
	{.request = &etcdserverpb__delete_range_request__descriptor, .judge = judge_delete},
	{.request = &etcdserverpb__watch_request__descriptor, .judge = judge_watch},
	{.request = &etcdserverpb__lease_grant_request__descriptor, .judge = judge_grant},
	{.request = &etcdserverpb__lease_revoke_request__descriptor, .judge = judge_revoke},
	{.request = &etcdserverpb__lease_keep_alive_request__descriptor, .judge = judge_keep_alive},
	{.request = &etcdserverpb__lease_time_to_live_request__descriptor, .judge = judge_time_to_live},
	{.request = &etcdserverpb__lease_leases_request__descriptor, .judge = judge_grant},
};

/* ---- who may call what ---- */

/*
 * Call it only if authentication is on.  A refusal is RUSD_USER_EMPTY, RUSD_USER_NOT_FOUND,
 * RUSD_AUTH_OLD_REVISION or RUSD_PERMISSION_DENIED.
 */
static Status
allow_request(const Asking *asking, Rights rights, const ProtobufCMessage *request)
{
	switch (rights)
	{
		case RIGHTS_NOBODY:
		case RIGHTS_VISITOR:
			return RUSD_OK;
		case RIGHTS_USER:
			return asking->who == NULL ? RUSD_USER_EMPTY : RUSD_OK;
		case RIGHTS_KEYS:
			for (size_t i = 0; i < lengthof(judges); i++)
				if (judges[i].request == request->descriptor)
					return judges[i].judge(asking, request);
			return RUSD_PERMISSION_DENIED;
		case RIGHTS_OWN:
			return judge_own(asking, request);
		default:
			return judge_admin(asking);
	}
}

/* ==== the verdict ==== */

/*
 * Attributes the call to its user.  Lease keep-alives do not count as a connection: a client that
 * reconnects must not lose its leases because its old connections have not ended yet.
 */
static Status
judge_account(RpcCall *call, const Identity *who, const ProtobufCMessage *request)
{
	Account *account = account_find(call->rpc, who->is_admin ? client_of_name(who->name)
															 : client_of_user(who->number));
	Status status = RUSD_OK;

	if (account == NULL)
		return RUSD_MEMORY_EXCEEDED;
	account_assign(call, account);
	if (request == NULL ||
		request->descriptor != &etcdserverpb__lease_keep_alive_request__descriptor)
		status = budgets_admit_connection(call, who->name);
	if (status == RUSD_OK)
		activity_set_user(call->rpc, who->name);
	return status;
}

/* Calls that will be refused take CPU time too.  After RUSD_AGAIN the user is not known yet. */
static bool
is_throttled(RpcCall *call, Rights rights, Status status)
{
	return rights != RIGHTS_NOBODY && status != RUSD_AGAIN && account_admit_call(call) != RUSD_OK;
}

static Principal
principal_of(const Identity *who, const Snapshot *snapshot)
{
	if (who == NULL)
		return (Principal){.root = snapshot->root.number};
	return (Principal){.root = snapshot->root.number,
					   .tokens_after = who->tokens_after,
					   .credential = who->credential,
					   .number = who->number,
					   .name_hash = who->name_hash};
}

static Status
judge_for(RpcCall *call, const Snapshot *snapshot, Rights rights, const ProtobufCMessage *request)
{
	Asking asking = {.budget = call->rpc->budget, .snapshot = snapshot};
	AuthState state;
	Status status = auth_state_enforced(snapshot, &state);

	call->verdict = (Verdict){.allows = false};
	if (unlikely(call->is_preauthorized))
		rights = RIGHTS_NOBODY;
	if (status == RUSD_OK && unlikely(state.enabled))
	{
		if (rights != RIGHTS_NOBODY)
			status = identify(call, snapshot, &state, &asking.who);
		if (asking.who != NULL && status == RUSD_OK)
			status = judge_account(call, asking.who, request);
		/* An inner call tells its owner who asks, and a stream outlives the cached token. */
		if (asking.who != NULL &&
			(call->method == NULL || call->method->messages != MESSAGES_UNARY ||
			 unlikely(call->rpc->audited != 0)))
			call_keep_user(call, asking.who->name);
		if (is_throttled(call, rights, status))
			status = RUSD_AGAIN;
		/* Unlike etcd, for every method but AuthStatus, which reports the current revision. */
		if (status == RUSD_OK && asking.who != NULL && asking.who->is_old &&
			rights != RIGHTS_VISITOR)
			status = RUSD_AUTH_OLD_REVISION;
		if (status == RUSD_OK)
			status = allow_request(&asking, rights, request);
		call->verdict.mark = auth_mark(state.revision);
		if (asking.who != NULL)
			call->verdict.tag = auth_tag(&state, asking.who->name_hash);
		else if (call->is_preauthorized)
			call->verdict.tag = auth_tag(&state, call->principal.name_hash);
		if (asking.who != NULL && !asking.who->is_admin)
			call->verdict.user = asking.who->number;
	}
	else if (is_throttled(call, rights, status))
		status = RUSD_AGAIN;
	else if (unlikely(call->rpc->identities.needs_login) && status == RUSD_OK)
		status = rights == RIGHTS_NOBODY || rights == RIGHTS_VISITOR ? RUSD_OK : RUSD_USER_EMPTY;
	if (status == RUSD_OK && call->principal.root == 0 && rights != RIGHTS_NOBODY &&
		rights != RIGHTS_VISITOR)
		call->principal = principal_of(asking.who, snapshot);
	/*
	 * A request that needs no rights runs even if the store cannot be read, because its answer
	 * shows the client what is wrong.
	 */
	call->verdict.allows = status == RUSD_OK || rights == RIGHTS_NOBODY;
	traffic_run(call);
	return status;
}

Status
judge(RpcCall *call, const Snapshot *snapshot)
{
	return judge_for(call, snapshot, call->rights, call->request);
}

Status
judge_lease(RpcCall *call, const Snapshot *snapshot, int64_t lease)
{
	Etcdserverpb__LeaseTimeToLiveRequest request = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;

	request.id = lease;
	return judge_for(call, snapshot, RIGHTS_KEYS, &request.base);
}

Status
judge_user(const Snapshot *snapshot, Bytes user, uint64_t known_revision, Rights rights,
		   const ProtobufCMessage *request)
{
	Asking asking = {.snapshot = snapshot};
	Identity who = {.revision = 0};
	AuthState state;
	Status status = auth_state(snapshot, &state);

	if (status != RUSD_OK || !state.enabled)
		return status;
	if (user.length > 0)
	{
		status = identify_by_name(snapshot, user, &who);
		who.is_old = known_revision < state.revision;
		asking.who = &who;
	}
	if (status == RUSD_OK)
		status = allow_request(&asking, rights, request);
	identity_destroy(&who);
	return status;
}

bool
judge_is_refusal(Status status)
{
	return status == RUSD_USER_EMPTY || status == RUSD_USER_NOT_FOUND ||
		   status == RUSD_AUTH_OLD_REVISION || status == RUSD_PERMISSION_DENIED ||
		   status == RUSD_INVALID_AUTH_TOKEN;
}

/* ---- calls that outlive their authorization ---- */

static Status
judge_principal_as(RpcCall *call, const Snapshot *snapshot, const ProtobufCMessage *request,
				   Identity **who)
{
	Asking asking = {.budget = call->rpc->budget, .snapshot = snapshot};
	AuthState state;
	Status status = auth_state_enforced(snapshot, &state);

	if (status != RUSD_OK || (!state.enabled && !call->rpc->identities.needs_login))
		return status;
	status = state.enabled ? identify_again(call, snapshot, &state, &asking.who) : RUSD_USER_EMPTY;
	/* Clients reopen a stream only after UNAVAILABLE, but repeat other calls after an invalid token. */
	if (judge_is_refusal(status) && call->answer.is_endless)
		return RUSD_RIGHTS_CHANGED;
	*who = asking.who;
	return status == RUSD_OK && request != NULL ? allow_request(&asking, call->rights, request)
												: status;
}

Status
judge_principal(RpcCall *call, const Snapshot *snapshot, const ProtobufCMessage *request)
{
	Identity *who;

	return judge_principal_as(call, snapshot, request, &who);
}

Status
judge_again(RpcCall *call, const Snapshot *snapshot, const ProtobufCMessage *request)
{
	if (judge_is_due(call, snapshot->root.number))
	{
		Identity *who = NULL;
		Status status = judge_principal_as(call, snapshot, request, &who);

		if (status != RUSD_OK)
			return status;
		/* While authentication is off, the call keeps its user. */
		if (who != NULL)
			call->principal = principal_of(who, snapshot);
		call->principal.root = snapshot->root.number;
	}
	withdrawals_subscribe(call->rpc->area, call->principal.name_hash);
	return RUSD_OK;
}

/* ---- an entry says by which state of users and roles it was judged ---- */

static Status
name_hands_of_puts(const RpcCall *call, const Snapshot *snapshot, uint8_t *ops, size_t length)
{
	Op op;

	for (uint32_t at = 0; at < length; at = op.next)
	{
		OpHeader *header = (OpHeader *) (void *) (ops + at);
		Status status;

		op_at(ops, at, &op);
		if (header->kind != OP_PUT || header->number == 0)
			continue;
		status = lease_hands(snapshot, header->number, call->verdict.user, &header->target);
		if (status != RUSD_OK)
			return status;
	}
	return RUSD_OK;
}

Status
judge_sign(const RpcCall *call, const Snapshot *snapshot, EntryKind kind, uint8_t *payload,
		   size_t *length)
{
	EntryHeader *header = (EntryHeader *) (void *) payload;
	uint8_t *body = payload + sizeof(*header);

	header->judged = call->verdict.mark;
	header->flags |= (uint32_t) call->verdict.tag << ENTRY_TAG_SHIFT | call->verdict.user
																		   << ENTRY_USER_SHIFT;
	if (call->verdict.user == 0)
		return RUSD_OK;
	if (kind == ENTRY_PUT || kind == ENTRY_TXN)
		return name_hands_of_puts(call, snapshot, body, *length - sizeof(*header));
	if (kind == ENTRY_LEASE_REVOKE)
	{
		EntryLeaseJudged judged = {.hands = 0};
		Status status = lease_hands(snapshot, ((EntryLeaseRevoke *) (void *) body)->id,
									call->verdict.user, &judged.hands);

		memcpy(body + sizeof(EntryLeaseRevoke), &judged, sizeof(judged));
		*length = sizeof(*header) + sizeof(EntryLeaseRevoke) + sizeof(judged);
		return status;
	}
	return RUSD_OK;
}

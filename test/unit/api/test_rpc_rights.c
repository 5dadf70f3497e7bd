/*
 * test_rpc_rights.c
 *	  Who may do what where authentication is on: each method of rpc/methodlist.h, for nobody, for users with and without rights, and for root; and what becomes of a
 *	  request when users or roles change under it.
 *
 * Users say who they are by a certificate; the last tests do so by tokens.
 *
 * test/unit/api/test_rpc_rights.c
 */
#include "rusd.h"

#include "../fixtures/rpc_fixture.h"
#include "api/auth/token.h"
#include "auth.pb-c.h"
#include "base/ipc/positions.h"
#include "base/ipc/question.h"
#include "v3election.pb-c.h"
#include "v3lock.pb-c.h"

#include "../fixtures/cmocka_all.h"

#define LEASE 7
#define TURNS 12

/* ---- users and roles ---- */

static void
change_auth(AuthAction action, int32_t option, const char *name, const char *second,
			const char *third)
{
	const EntryAuth entry = {.action = (uint32_t) action,
							 .option = option,
							 .name_length = (uint32_t) strlen(name),
							 .second_length = (uint32_t) strlen(second),
							 .third_length = (uint32_t) strlen(third)};
	Text body = {0};

	text_add(&body, &entry, sizeof(entry));
	text_add(&body, name, strlen(name));
	text_add(&body, second, strlen(second));
	text_add(&body, third, strlen(third));
	assert_int_equal(fixture_entry(fixture, ENTRY_AUTH, body.data, body.length).status, RUSD_OK);
	text_free(&body);
}

/*
 * Adds a user, and a role of the same name that permits this type of access to the keys from "k" up
 * to "l".
 */
static void
add_user(const char *name, int32_t type)
{
	change_auth(AUTH_USER_ADD, 1, name, "", "");
	change_auth(AUTH_ROLE_ADD, 0, name, "", "");
	change_auth(AUTH_ROLE_PERMIT, type, name, "k", "l");
	change_auth(AUTH_USER_GRANT, 0, name, name, "");
}

/* Changes a key as if raft had asked for it, so no rights are checked. */
static void
change_key(EntryKind kind, const OpHeader *op, const char *key)
{
	alignas(8) uint8_t body[128];

	(void) fixture_entry(fixture, kind, body,
						 op_encode(body, op, bytes_of(key), (Bytes){NULL, 0}, (Bytes){NULL, 0}));
}

static void
put_with_lease(const char *key)
{
	change_key(ENTRY_PUT, &(OpHeader){.kind = OP_PUT, .number = LEASE}, key);
}

static int
setup_users(void **state)
{
	const EntryLeaseGrant grant = {.id = LEASE, .ttl = 600, .granted = 600};

	(void) setup(state);
	change_auth(AUTH_USER_ADD, 1, "root", "", "");
	change_auth(AUTH_USER_GRANT, 0, "root", "root", "");
	change_auth(AUTH_USER_ADD, 1, "plain", "", "");
	add_user("reader", AUTHPB__PERMISSION__TYPE__READ);
	add_user("writer", AUTHPB__PERMISSION__TYPE__WRITE);
	add_user("both", AUTHPB__PERMISSION__TYPE__READWRITE);
	(void) fixture_entry(fixture, ENTRY_LEASE_GRANT, &grant, sizeof(grant));
	put_with_lease("k");
	change_auth(AUTH_ENABLE, 0, "", "", "");
	publish();
	return 0;
}

/* Makes the next calls come from this user, as if from another connection.  NULL: from nobody. */
static void
ask_as(const char *user)
{
	identities_free(rpc);
	if (user != NULL)
		front_certify(rpc, user);
	rpc->identities.is_certified = user != NULL;
}

/* ---- one call ---- */

/* raft refuses all requests.  So a call that reaches raft was allowed, and nothing changes. */
static void
refuse_all(void)
{
	uint8_t bytes[PROPOSAL_PIECE_MAX];
	Reply reply = {.generation = atomic_load(&fixture->shm->heads[fixture->slot].generation),
				   .status = RUSD_PROPOSAL_DROPPED};
	ProposalPiece piece;
	Question question;

	while (proposal_take(fixture->shm, fixture->slot, &piece, bytes) == RUSD_OK)
	{
		reply.sequence = piece.sequence;
		reply_put(fixture->shm, fixture->shm->raft_replies, fixture->slot, &reply);
	}
	while (question_take(fixture->shm, fixture->slot, &question) == RUSD_OK)
	{
		reply.sequence = question.sequence;
		reply_put(fixture->shm, fixture->shm->raft_replies, fixture->slot, &reply);
	}
}

static void
give_turns(void)
{
	for (int i = 0; i < TURNS; i++)
	{
		refuse_all();
		pass();
	}
}

/* A stream of requests: opened, then one of them. */
static Client *
begin_stream(const RpcMethod *method, const ProtobufCMessage *request)
{
	Client *client = calloc(1, sizeof(*client));

	client->call.method = method;
	client->call.deadline_ns = UINT64_MAX;
	client->call.token = call_token;
	arena_init(&client->call.arena, &budget.budget);
	tell_call(NET_CALL, &client->call);
	client->message.data = malloc(protobuf_c_message_get_packed_size(request) + 1);
	client->message.length = protobuf_c_message_pack(request, client->message.data);
	client->call.message = (Bytes){client->message.data, client->message.length};
	tell_call(NET_MESSAGE, &client->call);
	return client;
}

static Client *
begin(const RpcMethod *method, const ProtobufCMessage *request)
{
	char path[128];

	if (method->messages == MESSAGES_BIDI_STREAM)
		return begin_stream(method, request);
	snprintf(path, sizeof(path), "/%s/%s", method->service, method->method);
	return call_begin(path, request);
}

/* What a stream says first: why it ends, or a message, which may be a watch that was refused. */
static void
read_stream(Client *client)
{
	static uint8_t piece[4096];
	NetMessage message;
	Status status = client->source->next(client->source, piece, sizeof(piece), &message);

	if (status == RUSD_OK)
		snprintf(client->text, sizeof(client->text), "%.*s", (int) message.got,
				 (const char *) memchr(piece, 'r', message.got) ?: "");
	else if (status != RUSD_AGAIN)
		snprintf(client->text, sizeof(client->text), "%s", status_text(status));
}

/* Whether the call is refused with this status.  RUSD_OK: whether its rights suffice. */
static bool
ends_with(const RpcMethod *method, const ProtobufCMessage *request, Status status)
{
	static const Status refusals[] = {RUSD_USER_EMPTY, RUSD_USER_NOT_FOUND, RUSD_PERMISSION_DENIED,
									  RUSD_AUTH_OLD_REVISION, RUSD_INVALID_AUTH_TOKEN};
	Client *client = begin(method, request);
	Status found = RUSD_OK;

	give_turns();
	if (client->source != NULL && client->length == 0)
		read_stream(client);
	for (size_t i = 0; i < lengthof(refusals); i++)
		if (strstr(client->text, status_text(refusals[i])) != NULL)
			found = refusals[i];
	/* For an observer without the right to read the stream ends as if nobody led. */
	if (method->number == METHOD_OBSERVE && strcmp(client->text, status_text(RUSD_END)) == 0)
		found = status == RUSD_OK ? RUSD_PERMISSION_DENIED : status;
	call_end(client);
	give_turns();
	return found == status;
}

/* ---- the table ---- */

/*
 * A request for each method whose rights depend on keys.  reader, writer: whether a user with that
 * right may make it.
 */
typedef struct KeysRow
{
	MethodNumber method;
	const ProtobufCMessage *request;
	bool reader;
	bool writer;
} KeysRow;

static const KeysRow *
row_of(MethodNumber method)
{
	static Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
	static Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
	static Etcdserverpb__DeleteRangeRequest delete = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
	static Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;
	static Etcdserverpb__Compare *compares[] = {&compare};
	static Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
	static Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	static Etcdserverpb__WatchRequest watch = ETCDSERVERPB__WATCH_REQUEST__INIT;
	static Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
	static Etcdserverpb__LeaseLeasesRequest leases = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;
	static Etcdserverpb__LeaseKeepAliveRequest keep = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
	static Etcdserverpb__LeaseTimeToLiveRequest time =
		ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;
	static V3lockpb__LockRequest lock = V3LOCKPB__LOCK_REQUEST__INIT;
	static V3lockpb__UnlockRequest unlock = V3LOCKPB__UNLOCK_REQUEST__INIT;
	static V3electionpb__LeaderKey leader_key = V3ELECTIONPB__LEADER_KEY__INIT;
	static V3electionpb__CampaignRequest campaign = V3ELECTIONPB__CAMPAIGN_REQUEST__INIT;
	static V3electionpb__ProclaimRequest proclaim = V3ELECTIONPB__PROCLAIM_REQUEST__INIT;
	static V3electionpb__LeaderRequest leader = V3ELECTIONPB__LEADER_REQUEST__INIT;
	static V3electionpb__ResignRequest resign = V3ELECTIONPB__RESIGN_REQUEST__INIT;
	static const KeysRow rows[] = {
		{METHOD_RANGE, &range.base, true, false},
		{METHOD_RANGE_STREAM, &range.base, true, false},
		{METHOD_PUT, &put.base, false, true},
		{METHOD_DELETE_RANGE, &delete.base, false, true},
		{METHOD_TXN, &txn.base, true, false},
		{METHOD_WATCH, &watch.base, true, false},
		{METHOD_LEASE_REVOKE, &revoke.base, false, true},
		{METHOD_LEASE_KEEP_ALIVE, &keep.base, false, true},
		{METHOD_LEASE_LEASES, &leases.base, true, false},
		{METHOD_LEASE_TIME_TO_LIVE, &time.base, true, false},
		{METHOD_LOCK, &lock.base, false, false},
		{METHOD_UNLOCK, &unlock.base, false, true},
		{METHOD_CAMPAIGN, &campaign.base, false, false},
		{METHOD_PROCLAIM, &proclaim.base, false, false},
		{METHOD_LEADER, &leader.base, true, false},
		{METHOD_OBSERVE, &leader.base, true, false},
		{METHOD_RESIGN, &resign.base, false, false},
	};

	range.key = put.key = delete.key = compare.key = create.key = data_of(bytes_of("k"));
	lock.name = unlock.key = campaign.name = leader.name = leader_key.key = range.key;
	txn.n_compare = 1;
	txn.compare = compares;
	watch.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
	watch.create_request = &create;
	revoke.id = keep.id = time.id = lock.lease = campaign.lease = leader_key.lease = LEASE;
	time.keys = true;
	proclaim.leader = resign.leader = &leader_key;
	for (size_t i = 0; i < lengthof(rows); i++)
		if (rows[i].method == method)
			return &rows[i];
	fail_msg("who may call method %d, and for which keys?", (int) method);
	return NULL;
}

static void
expect_keys(const RpcMethod *method)
{
	const KeysRow *row = row_of(method->number);

	ask_as(NULL);
	assert_true(ends_with(method, row->request, RUSD_USER_EMPTY));
	ask_as("plain");
	assert_true(ends_with(method, row->request, RUSD_PERMISSION_DENIED));
	ask_as("reader");
	assert_true(ends_with(method, row->request, row->reader ? RUSD_OK : RUSD_PERMISSION_DENIED));
	ask_as("writer");
	assert_true(ends_with(method, row->request, row->writer ? RUSD_OK : RUSD_PERMISSION_DENIED));
	ask_as("both");
	assert_true(ends_with(method, row->request, RUSD_OK));
	ask_as("root");
	assert_true(ends_with(method, row->request, RUSD_OK));
}

/* Checks a method whose rights do not depend on keys.  Users with some role may call it or not. */
static void
expect_fixed(const RpcMethod *method, Rights rights)
{
	uint64_t memory[64] = {0};
	ProtobufCMessage *request = (ProtobufCMessage *) memory;
	char url[] = "http://127.0.0.1:1";
	char root[] = "root";
	char *urls[] = {url};
	bool is_free = rights == RIGHTS_NOBODY || rights == RIGHTS_VISITOR;

	assert_true(method->request->sizeof_message <= sizeof(memory));
	protobuf_c_message_init(method->request, request);
	/* CLUSTER-20: these are looked at first. */
	if (method->number == METHOD_MEMBER_ADD || method->number == METHOD_LEARNER_ADD)
	{
		((Etcdserverpb__MemberAddRequest *) request)->n_peerurls = 1;
		((Etcdserverpb__MemberAddRequest *) request)->peerurls = urls;
	}
	/* root may ask for a user that does not exist, and is told so. */
	if (method->number == METHOD_USER_GET)
		((Etcdserverpb__AuthUserGetRequest *) request)->name = root;
	ask_as(NULL);
	assert_true(ends_with(method, request, is_free ? RUSD_OK : RUSD_USER_EMPTY));
	ask_as("both");
	assert_true(ends_with(method, request,
						  is_free || rights == RIGHTS_USER ? RUSD_OK : RUSD_PERMISSION_DENIED));
	ask_as("root");
	assert_true(ends_with(method, request, RUSD_OK));
}

static const RpcMethod *
method_by_name(const char *service, const char *name)
{
	char path[128];

	snprintf(path, sizeof(path), "/%s/%s", service, name);
	return method_of(path);
}

static void
test_every_method(void **state)
{
	static const char *const methods[METHOD_COUNT][2] = {
#define RUSD_METHOD(symbol, service, method, messages, request, handler, rights, audit)            \
	{service, method},
#include "api/rpc/methodlist.h"
#undef RUSD_METHOD
	};

	(void) state;
	for (int i = 0; i < METHOD_COUNT; i++)
	{
		const RpcMethod *method = method_by_name(methods[i][0], methods[i][1]);
		uint64_t nothing[64] = {0};
		Rights rights = method_rights(method->number, nothing);

		if (rights == RIGHTS_KEYS || method->number == METHOD_LEASE_TIME_TO_LIVE)
			expect_keys(method);
		if (rights != RIGHTS_KEYS)
			expect_fixed(method, rights);
	}
}

/* ---- what changes under a request ---- */

static Client *
begin_put_with_lease(const char *key)
{
	Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;

	put.key = data_of(bytes_of(key));
	put.lease = LEASE;
	return call_begin("/etcdserverpb.KV/Put", &put);
}

static void
expect_done(Client *client)
{
	serve_until(client);
	assert_string_equal(client->text, "");
	call_end(client);
}

static void
expect_denied(Client *client)
{
	serve_until(client);
	expect_failure(client, RUSD_PERMISSION_DENIED);
}

/*
 * [rpc-19] Users or roles change while a put is on its way.  The client notices only if the put is
 * not allowed any more.
 */
static void
test_rights_change_on_the_way(void **state)
{
	Client *client;

	(void) state;
	ask_as("writer");
	client = begin_put("k", 1);
	change_auth(AUTH_ROLE_ADD, 0, "another", "", "");
	publish();
	expect_done(client);
	assert_int_equal(
		atomic_load(&fixture->shm->areas[fixture->slot]->counters[COUNTER_PROPOSALS_FAILED]), 0);
	client = begin_put("k", 1);
	change_auth(AUTH_USER_REVOKE, 0, "writer", "writer", "");
	publish();
	expect_denied(client);
	expect_denied(begin_put("k", 1));
}

/* Returns how many entries of the call were voided. */
static int
count_voided(Client *client)
{
	int entries = 0;

	publish();
	for (int i = 0; i < TURNS && !client->answered; i++)
	{
		entries += serve();
		turn();
	}
	expect_done(client);
	return entries - 1;
}

/* [rpc-19] Changes that take nothing from a user do not void its entries. */
static void
test_unrelated_changes(void **state)
{
	static const struct
	{
		AuthAction action;
		const char *strings[3];
	} changes[] = {
		{AUTH_USER_ADD, {"tenant", "", ""}},          {AUTH_ROLE_ADD, {"tenant", "", ""}},
		{AUTH_ROLE_PERMIT, {"tenant", "t", "u"}},     {AUTH_ROLE_PERMIT, {"writer", "t", "u"}},
		{AUTH_USER_GRANT, {"tenant", "tenant", ""}},  {AUTH_USER_GRANT, {"writer", "reader", ""}},
		{AUTH_USER_PASSWORD, {"tenant", "", ""}},     {AUTH_ROLE_FORBID, {"tenant", "t", "u"}},
		{AUTH_USER_REVOKE, {"tenant", "tenant", ""}}, {AUTH_ROLE_DELETE, {"both", "", ""}},
		{AUTH_USER_DELETE, {"tenant", "", ""}}};
	Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
	Client *client;

	(void) state;
	grant.ttl = 60;
	ask_as("writer");
	for (size_t i = 0; i < lengthof(changes); i++)
	{
		const char *const *strings = changes[i].strings;

		client =
			i % 2 == 0 ? call_begin("/etcdserverpb.Lease/LeaseGrant", &grant) : begin_put("k", 1);
		change_auth(changes[i].action, 0, strings[0], strings[1], strings[2]);
		assert_int_equal(count_voided(client), 0);
	}
	client = begin_put("k", 1);
	change_auth(AUTH_USER_REVOKE, 0, "writer", "reader", "");
	assert_int_equal(count_voided(client), 1);
}

/*
 * Each change raises the revision by which the others were checked.  Still none is proposed twice.
 */
static void
test_changes_at_once(void **state)
{
	Etcdserverpb__AuthRoleAddRequest add = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
	Client *clients[30];
	uint32_t served = 0;

	(void) state;
	ask_as("root");
	for (size_t i = 0; i < lengthof(clients); i++)
	{
		char name[] = {'r', (char) ('0' + i), '\0'};

		add.name = name;
		clients[i] = call_begin("/etcdserverpb.Auth/RoleAdd", &add.base);
	}
	for (size_t i = 0; i < lengthof(clients); i++)
	{
		served += serve();
		/* With tags, they share one commit. */
		assert_int_equal(served, lengthof(clients));
		turn();
		expect_done(clients[i]);
	}
	assert_int_equal(served, lengthof(clients));
}

/*
 * Turning authentication on does not raise the revision.  Still a put that was checked before must
 * be checked again.
 */
static void
test_enabled_on_the_way(void **state)
{
	Client *client;

	(void) state;
	change_auth(AUTH_DISABLE, 0, "", "", "");
	publish();
	ask_as("reader");
	client = begin_put("k", 1);
	change_auth(AUTH_ENABLE, 0, "", "", "");
	publish();
	expect_denied(client);
}

/*
 * [rpc-19] A user may write all keys of a lease.  If another user attaches a key, the first one's
 * put must be checked again.  Keys that he attaches himself do not matter.
 */
static void
test_lease_changes_on_the_way(void **state)
{
	Client *first;
	Client *second;

	(void) state;
	ask_as("writer");
	first = begin_put_with_lease("k1");
	second = begin_put_with_lease("k2");
	assert_int_equal(serve(), 2);
	turn();
	expect_done(first);
	expect_done(second);
	first = begin_put_with_lease("k3");
	put_with_lease("z");
	publish();
	expect_denied(first);
	expect_denied(begin_put_with_lease("k3"));
	ask_as("root");
	expect_done(begin_put_with_lease("k3"));
}

static void
test_revoke(void **state)
{
	Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
	Client *client;

	(void) state;
	revoke.id = LEASE;
	ask_as("writer");
	client = call_begin("/etcdserverpb.Lease/LeaseRevoke", &revoke);
	put_with_lease("z");
	publish();
	expect_denied(client);
	change_key(ENTRY_DELETE_RANGE, &(OpHeader){.kind = OP_DELETE}, "z");
	publish();
	expect_done(call_begin("/etcdserverpb.Lease/LeaseRevoke", &revoke));
}

/*
 * A client with a certificate may revoke a lease without keys.  root attaches a key after the check
 * and before the lease is revoked.
 */
static void
test_revoke_by_a_stranger(void **state)
{
	Etcdserverpb__LeaseKeepAliveRequest keep = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
	Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
	const RpcMethod *keep_alive = method_by_name("etcdserverpb.Lease", "LeaseKeepAlive");
	Client *client;

	(void) state;
	keep.id = revoke.id = LEASE;
	ask_as("stranger");
	change_key(ENTRY_DELETE_RANGE, &(OpHeader){.kind = OP_DELETE}, "k");
	publish();
	client = call_begin("/etcdserverpb.Lease/LeaseRevoke", &revoke);
	put_with_lease("k");
	publish();
	expect_denied(client);
	change_key(ENTRY_DELETE_RANGE, &(OpHeader){.kind = OP_DELETE}, "k");
	publish();
	assert_true(ends_with(keep_alive, &keep.base, RUSD_OK));
	put_with_lease("k");
	publish();
	assert_true(ends_with(keep_alive, &keep.base, RUSD_PERMISSION_DENIED));
	expect_denied(call_begin("/etcdserverpb.Lease/LeaseRevoke", &revoke));
}

/* "plain" has got this role at another member, and this member has not applied that yet. */
static void
expect_heard(const char *path, const char *role, const ProtobufCMessage *request)
{
	Client *client;

	change_auth(AUTH_USER_GRANT, 0, "plain", role, "");
	client = call_begin(path, request);
	pass();
	assert_false(client->answered);
	publish();
	assert_true(answer_read_index(RUSD_OK, 0));
	give_turns();
	assert_null(strstr(client->text, status_text(RUSD_PERMISSION_DENIED)));
	call_end(client);
	give_turns();
	change_auth(AUTH_USER_REVOKE, 0, "plain", role, "");
	publish();
}

static void
test_granted_elsewhere(void **state)
{
	Etcdserverpb__AuthUserListRequest list = ETCDSERVERPB__AUTH_USER_LIST_REQUEST__INIT;
	Etcdserverpb__CompactionRequest compact = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
	Etcdserverpb__MemberAddRequest add = ETCDSERVERPB__MEMBER_ADD_REQUEST__INIT;
	Etcdserverpb__MemberRemoveRequest remove = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
	Etcdserverpb__LeaseLeasesRequest leases = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;
	Etcdserverpb__LeaseTimeToLiveRequest time = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;
	char url[] = "http://127.0.0.1:1";
	char *urls[] = {url};

	(void) state;
	control.reads_are_local = 0;
	control.voters_count = 3;
	set_control();
	ask_as("plain");
	add.peerurls = urls;
	add.n_peerurls = lengthof(urls);
	time.id = LEASE;
	time.keys = true;
	expect_heard("/etcdserverpb.Auth/UserList", "root", &list.base);
	expect_heard("/etcdserverpb.KV/Compact", "root", &compact.base);
	expect_heard("/etcdserverpb.Cluster/MemberAdd", "root", &add.base);
	expect_heard("/etcdserverpb.Cluster/MemberRemove", "root", &remove.base);
	expect_heard("/etcdserverpb.Lease/LeaseLeases", "reader", &leases.base);
	expect_heard("/etcdserverpb.Lease/LeaseTimeToLive", "reader", &time.base);
}

/*
 * "plain" has lost the role root at another member, and this member has not applied that yet.  No
 * entry of these kinds is checked again when it is applied.
 */
static void
expect_lost(const char *path, const ProtobufCMessage *request)
{
	Client *client;

	change_auth(AUTH_USER_GRANT, 0, "plain", "root", "");
	publish();
	change_auth(AUTH_USER_REVOKE, 0, "plain", "root", "");
	client = call_begin(path, request);
	pass();
	assert_false(client->answered);
	publish();
	assert_true(answer_read_index(RUSD_OK, 0));
	give_turns();
	expect_failure(client, RUSD_PERMISSION_DENIED);
}

static void
test_taken_away_elsewhere(void **state)
{
	Etcdserverpb__CompactionRequest compact = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
	Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;

	(void) state;
	control.reads_are_local = 0;
	set_control();
	ask_as("plain");
	alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
	alarm.alarm = ETCDSERVERPB__ALARM_TYPE__NOSPACE;
	expect_lost("/etcdserverpb.KV/Compact", &compact.base);
	expect_lost("/etcdserverpb.Maintenance/Alarm", &alarm.base);
}

/* ---- watches on a follower ---- */

static Client *
begin_watch(const char *user, int64_t start_revision)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Etcdserverpb__WatchRequest watch = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Client *client;

	control.reads_are_local = 0;
	set_control();
	ask_as(user);
	create.key = data_of(bytes_of("k"));
	create.start_revision = start_revision;
	watch.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
	watch.create_request = &create;
	client = begin_stream(method_by_name("etcdserverpb.Watch", "Watch"), &watch.base);
	pass();
	pass();
	return client;
}

/* Checks the stream's new messages: C is created, X cancelled, E an event, P progress, and . its end. */
static void
expect_watch_messages(Client *client, const char *expected)
{
	Text seen = {0}, message = {0};
	Status status;

	pass();
	for (; (status = stream_take(client, &message)) == RUSD_OK; message.length = 0)
	{
		Etcdserverpb__WatchResponse *response =
			etcdserverpb__watch_response__unpack(NULL, message.length, message.data);

		text_add(&seen, "C", response->created);
		text_add(&seen, "X", response->canceled);
		text_add(&seen, "P", response->watch_id == -1 && !response->created);
		for (size_t i = 0; i < response->n_events; i++)
			text_add(&seen, "E", 1);
		assert_true(!response->canceled ||
					strstr(response->cancel_reason, status_text(RUSD_PERMISSION_DENIED)) != NULL);
		etcdserverpb__watch_response__free_unpacked(response, NULL);
	}
	text_add(&seen, ".", status == RUSD_WATCH_DENIED);
	text_add(&seen, "", 1);
	assert_string_equal((const char *) seen.data, expected);
	text_free(&seen);
	text_free(&message);
}

static void
put_and_publish(void)
{
	put_with_lease("k");
	publish();
}

static void
apply_all(void)
{
	publish();
	atomic_store(&fixture->shm->positions->applied_index, fixture->index);
}

static void
send_watch_request(Client *client, const Etcdserverpb__WatchRequest *request)
{
	static uint8_t bytes[64];

	client->call.message = (Bytes){bytes, protobuf_c_message_pack(&request->base, bytes)};
	tell_call(NET_MESSAGE, &client->call);
}

/* Neither the watch nor a change to another user costs a round trip, and nothing polls. */
static void
test_watch_needs_no_read_index(void **state)
{
	Client *client = begin_watch("reader", 1);

	(void) state;
	expect_watch_messages(client, "CE");
	change_auth(AUTH_USER_DELETE, 0, "plain", "", "");
	change_auth(AUTH_ROLE_DELETE, 0, "writer", "", "");
	put_and_publish();
	expect_watch_messages(client, "E");
	pass();
	assert_false(answer_read_index(RUSD_OK, 0));
	assert_int_equal(front_next_due(rpc), UINT64_MAX);
	call_end(client);
}

/* [rpc-33] The watch is cancelled before a notification of progress could pass over its events. */
static void
test_watch_revoked(void **state)
{
	Etcdserverpb__WatchProgressRequest progress = ETCDSERVERPB__WATCH_PROGRESS_REQUEST__INIT;
	Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Client *client = begin_watch("reader", 0);

	(void) state;
	expect_watch_messages(client, "C");
	change_auth(AUTH_USER_REVOKE, 0, "reader", "reader", "");
	put_with_lease("k");
	apply_all();
	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
	request.progress_request = &progress;
	send_watch_request(client, &request);
	expect_watch_messages(client, "");
	pass();
	assert_true(answer_read_index(RUSD_OK, fixture->index));
	expect_watch_messages(client, "X.");
	assert_int_equal(rpc->oldest->watches, 0);
	call_end(client);
}

/* [rpc-18] This member lags behind a revocation that was undone before the watch was created. */
static void
test_watch_revoked_and_granted_before(void **state)
{
	Client *client = begin_watch("reader", 0);

	(void) state;
	expect_watch_messages(client, "C");
	change_auth(AUTH_USER_REVOKE, 0, "reader", "reader", "");
	put_with_lease("k");
	apply_all();
	expect_watch_messages(client, "");
	pass();
	assert_true(answer_read_index(RUSD_OK, fixture->index + 1));
	expect_watch_messages(client, "");
	change_auth(AUTH_USER_GRANT, 0, "reader", "reader", "");
	apply_all();
	expect_watch_messages(client, "E");
	call_end(client);
}

/* Without a read index the stream sends nothing.  Then it ends, and the client goes elsewhere. */
static void
test_watch_revoked_without_a_leader(void **state)
{
	Client *client = begin_watch("reader", 0);

	(void) state;
	expect_watch_messages(client, "C");
	change_auth(AUTH_USER_REVOKE, 0, "reader", "reader", "");
	put_and_publish();
	expect_watch_messages(client, "");
	later(rpc->request_limit_ns - 1);
	expect_watch_messages(client, "");
	later(1);
	read_stream(client);
	assert_string_equal(client->text, status_text(RUSD_TIMEOUT));
	call_end(client);
	assert_int_equal(rpc->reads.streams, 0);
	give_turns();
}

/* The revocation is applied before the applier has heard of the watch. */
static void
test_watch_revoked_before_it_begins(void **state)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Client *client;

	(void) state;
	ask_as("reader");
	create.key = data_of(bytes_of("k"));
	create.start_revision = 1;
	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
	request.create_request = &create;
	client = begin_stream(method_by_name("etcdserverpb.Watch", "Watch"), &request.base);
	change_auth(AUTH_USER_REVOKE, 0, "reader", "reader", "");
	put_and_publish();
	read_stream(client);
	pass();
	expect_watch_messages(client, "CX.");
	call_end(client);
}

/* The stream ends after the last denial, also if the client has cancelled that watch by itself. */
static void
test_watch_cancelled_before_its_denial(void **state)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Etcdserverpb__WatchCancelRequest cancel = ETCDSERVERPB__WATCH_CANCEL_REQUEST__INIT;
	Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Client *client = begin_watch("reader", 0);
	Text message = {};

	(void) state;
	control.reads_are_local = 1;
	set_control();
	create.key = data_of(bytes_of("k"));
	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
	request.create_request = &create;
	send_watch_request(client, &request);
	pass();
	expect_watch_messages(client, "CC");
	change_auth(AUTH_USER_REVOKE, 0, "reader", "reader", "");
	publish();
	pass();
	assert_int_equal(stream_take(client, &message), RUSD_OK);
	cancel.watch_id = 1;
	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CANCEL_REQUEST;
	request.cancel_request = &cancel;
	send_watch_request(client, &request);
	expect_watch_messages(client, ".");
	text_free(&message);
	call_end(client);
}

/* [rpc-25] The check of many watches takes several iterations, and no event overtakes it. */
static void
test_many_watches_revoked(void **state)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Client *client = begin_watch("reader", 0);
	Text message = {0};
	uint32_t cancelled = 0;

	(void) state;
	control.reads_are_local = 1;
	set_control();
	expect_watch_messages(client, "C");
	create.key = data_of(bytes_of("k"));
	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
	request.create_request = &create;
	for (uint32_t i = 0; i < WORK_PER_BATCH * 3 / 2; i++)
	{
		send_watch_request(client, &request);
		pass();
		expect_watch_messages(client, "C");
	}
	change_auth(AUTH_USER_REVOKE, 0, "reader", "reader", "");
	put_and_publish();
	expect_watch_messages(client, "");
	for (int i = 0; i < TURNS; i++)
		for (pass(); stream_take(client, &message) == RUSD_OK; message.length = 0)
		{
			Etcdserverpb__WatchResponse *response =
				etcdserverpb__watch_response__unpack(NULL, message.length, message.data);

			assert_true(response->canceled && response->n_events == 0);
			cancelled++;
			etcdserverpb__watch_response__free_unpacked(response, NULL);
		}
	assert_int_equal(cancelled, WORK_PER_BATCH * 3 / 2 + 1);
	expect_watch_messages(client, ".");
	text_free(&message);
	call_end(client);
}

/*
 * The client may list leases at one revision.  A lease that was granted later must not be in the
 * answer.
 */
static void
test_leases_of_its_own_state(void **state)
{
	const EntryLeaseGrant grant = {.id = LEASE + 1, .ttl = 600, .granted = 600};
	Etcdserverpb__LeaseLeasesRequest leases = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;
	Etcdserverpb__LeaseLeasesResponse *response;
	Client *client;

	(void) state;
	ask_as("reader");
	(void) fixture_entry(fixture, ENTRY_LEASE_GRANT, &grant, sizeof(grant));
	change_key(ENTRY_PUT, &(OpHeader){.kind = OP_PUT, .number = grant.id}, "z");
	client = call_begin("/etcdserverpb.Lease/LeaseLeases", &leases);
	assert_string_equal(client->text, "");
	response =
		etcdserverpb__lease_leases_response__unpack(NULL, client->reply.length, client->reply.data);
	assert_non_null(response);
	assert_int_equal(response->n_leases, 1);
	assert_int_equal(response->leases[0]->id, LEASE);
	etcdserverpb__lease_leases_response__free_unpacked(response, NULL);
	call_end(client);
	publish();
	expect_denied(call_begin("/etcdserverpb.Lease/LeaseLeases", &leases));
}

/*
 * AUTH-57: keys and rights change together.  A read must use both from before the change, or both
 * from after it.
 */
static void
test_read_by_its_own_state(void **state)
{
	Client *client;

	(void) state;
	ask_as("reader");
	client = begin_range("k", "", false);
	assert_string_equal(client->text, "");
	call_end(client);
	change_auth(AUTH_ROLE_FORBID, 0, "reader", "k", "l");
	client = begin_range("k", "", false);
	assert_string_equal(client->text, "");
	call_end(client);
	publish();
	expect_failure(begin_range("k", "", false), RUSD_PERMISSION_DENIED);
}

/* ---- tokens ---- */

/* Makes the token of a user who has logged in. */
static void
log_in(uint32_t user, char token[SIMPLE_TOKEN_BYTES])
{
	EntryToken entry = {.user = user};
	char letters[TOKEN_LETTERS + 1];
	ApplyResult result;

	assert_int_equal(token_letters(letters), RUSD_OK);
	token_digest(letters, entry.digest);
	result = fixture_entry(fixture, ENTRY_TOKEN, &entry, sizeof(entry));
	publish();
	snprintf(token, SIMPLE_TOKEN_BYTES, "%s.%" PRIu64, letters, result.value);
}

static uint32_t
number_of(const char *name)
{
	Snapshot snapshot;
	AuthUser user;
	Arena arena;

	arena_init(&arena, NULL);
	assert_int_equal(snapshot_pin(&fixture->reader, &snapshot), RUSD_OK);
	assert_int_equal(auth_find_user(&snapshot, bytes_of(name), &arena, &user), RUSD_OK);
	snapshot_unpin(&snapshot);
	arena_destroy(&arena);
	return user.number;
}

static void
expect_read(const char *token, Status status)
{
	Client *client;

	call_token = bytes_of(token);
	client = begin_range("k", "", false);
	if (status != RUSD_OK)
	{
		expect_failure(client, status);
		return;
	}
	assert_true(client->answered);
	assert_string_equal(client->text, "");
	call_end(client);
}

static void
test_tokens(void **state)
{
	char token[SIMPLE_TOKEN_BYTES];
	char other[SIMPLE_TOKEN_BYTES + 16];

	(void) state;
	log_in(number_of("reader"), token);
	expect_read(token, RUSD_OK);
	expect_read(token, RUSD_OK);
	snprintf(other, sizeof(other), "Bearer %s", token);
	expect_read(other, RUSD_OK);
	snprintf(other, sizeof(other), "Bearer Bearer %s", token);
	expect_read(other, RUSD_INVALID_AUTH_TOKEN);
	snprintf(other, sizeof(other), "%s", token);
	other[3] ^= 1;
	expect_read(other, RUSD_INVALID_AUTH_TOKEN);
	/* A token counts before a certificate, even if the token is wrong. */
	ask_as("root");
	expect_read("", RUSD_INVALID_AUTH_TOKEN);
	change_auth(AUTH_ROLE_FORBID, 0, "reader", "k", "l");
	publish();
	expect_read(token, RUSD_PERMISSION_DENIED);
	change_auth(AUTH_USER_PASSWORD, 0, "reader", "", "");
	publish();
	expect_read(token, RUSD_INVALID_AUTH_TOKEN);
	log_in(number_of("writer"), token);
	expect_read(token, RUSD_PERMISSION_DENIED);
	change_auth(AUTH_USER_DELETE, 0, "writer", "", "");
	publish();
	expect_read(token, RUSD_INVALID_AUTH_TOKEN);
	log_in(number_of("both"), token);
	expect_read(token, RUSD_OK);
	change_auth(AUTH_DISABLE, 0, "", "", "");
	publish();
	expect_read("nonsense", RUSD_OK);
	change_auth(AUTH_ENABLE, 0, "", "", "");
	publish();
	expect_read(token, RUSD_INVALID_AUTH_TOKEN);
}

static void
serve_all(void)
{
	for (int i = 0; i < TURNS; i++)
	{
		(void) serve();
		pass();
	}
}

static Client *
begin_lock(int64_t lease)
{
	V3lockpb__LockRequest request = V3LOCKPB__LOCK_REQUEST__INIT;

	request.name = data_of(bytes_of("k"));
	request.lease = lease;
	return call_begin("/v3lockpb.Lock/Lock", &request);
}

/*
 * [rpc-20] A lock is a key that the client may write.  Who gives up waiting for it has its key
 * deleted, although its token went with the request.
 */
static void
test_lock_by_the_token_of_its_client(void **state)
{
	char token[SIMPLE_TOKEN_BYTES];
	Client *holder, *waiting, *reader;
	Etcdserverpb__RangeResponse *range;

	(void) state;
	log_in(number_of("both"), token);
	call_token = bytes_of(token);
	holder = begin_lock(LEASE);
	serve_until(holder);
	assert_string_equal(holder->text, "");
	waiting = begin_lock(0);
	serve_all();
	assert_false(waiting->answered);
	memset(token, 'x', strlen(token));
	call_end(waiting);
	serve_all();
	call_end(holder);
	call_token = (Bytes){NULL, 0};
	ask_as("reader");
	reader = begin_range("k/", "k0", false);
	range = range_response(reader);
	assert_int_equal(range->count, 1);
	etcdserverpb__range_response__free_unpacked(range, NULL);
	call_end(reader);
}

/* A candidate loses its role while somebody else leads.  So it does not lead after that. */
static void
test_candidate_without_rights(void **state)
{
	V3electionpb__CampaignRequest request = V3ELECTIONPB__CAMPAIGN_REQUEST__INIT;
	Client *holder, *candidate;

	(void) state;
	ask_as("both");
	holder = begin_lock(LEASE);
	serve_until(holder);
	assert_string_equal(holder->text, "");
	request.name = data_of(bytes_of("k"));
	candidate = call_begin("/v3electionpb.Election/Campaign", &request);
	serve_all();
	assert_false(candidate->answered);
	change_auth(AUTH_USER_REVOKE, 0, "both", "both", "");
	change_key(ENTRY_DELETE_RANGE, &(OpHeader){.kind = OP_DELETE}, "k/7");
	publish();
	serve_until(candidate);
	assert_string_equal(candidate->text, status_text(RUSD_PERMISSION_DENIED));
	call_end(candidate);
	serve_all();
	call_end(holder);
}

/* Waiting does not count as using a token.  A candidate leads although its token has run out. */
static void
test_candidate_with_an_old_token(void **state)
{
	V3electionpb__CampaignRequest request = V3ELECTIONPB__CAMPAIGN_REQUEST__INIT;
	char token[SIMPLE_TOKEN_BYTES];
	Client *holder, *candidate;

	(void) state;
	rpc->audited = 0;
	ask_as("both");
	holder = begin_lock(LEASE);
	serve_until(holder);
	log_in(number_of("both"), token);
	call_token = bytes_of(token);
	request.name = data_of(bytes_of("k"));
	candidate = call_begin("/v3electionpb.Election/Campaign", &request);
	serve_all();
	assert_false(candidate->answered);
	later(2 * token_ttl_ns());
	change_key(ENTRY_DELETE_RANGE, &(OpHeader){.kind = OP_DELETE}, "k/7");
	publish();
	serve_until(candidate);
	assert_string_equal(candidate->text, "");
	call_end(candidate);
	serve_all();
	call_end(holder);
}

/*
 * AUTH-33: each use of a token on this member keeps it alive, although the backend does not write
 * each use into the shared table.
 */
static void
test_token_idles_out(void **state)
{
	char token[SIMPLE_TOKEN_BYTES];

	(void) state;
	log_in(number_of("reader"), token);
	for (int i = 0; i < 30; i++)
	{
		expect_read(token, RUSD_OK);
		later(token_ttl_ns() / 10);
	}
	later(token_ttl_ns());
	expect_read(token, RUSD_INVALID_AUTH_TOKEN);
}

/*
 * AUTH-32: this member has not yet applied the entry of the first token.  The entry of the second
 * one will never come.
 */
static void
test_token_of_the_future(void **state)
{
	char token[SIMPLE_TOKEN_BYTES];
	EntryToken entry = {.user = number_of("writer")};
	Client *client;

	(void) state;
	token_digest("abcdefghijklmnop", entry.digest);
	snprintf(token, sizeof(token), "abcdefghijklmnop.%" PRIu64, fixture->index + 2);
	call_token = bytes_of(token);
	control.reads_are_local = 0;
	set_control();
	client = begin_put("k", 1);
	pass();
	assert_true(answer_read_index(RUSD_OK, fixture->index + 2));
	pass();
	assert_false(client->answered);
	put_with_lease("k");
	(void) fixture_entry(fixture, ENTRY_TOKEN, &entry, sizeof(entry));
	publish();
	expect_done(client);
	/* A token of the cluster before it was restored: its entry does not exist. */
	snprintf(token, sizeof(token), "abcdefghijklmnop.%" PRIu64, UINT64_MAX);
	call_token = bytes_of(token);
	client = begin_put("k", 1);
	pass();
	assert_true(answer_read_index(RUSD_OK, fixture->index));
	pass();
	expect_failure(client, RUSD_INVALID_AUTH_TOKEN);
	/* Without a leader nobody knows that. */
	client = begin_put("k", 1);
	later(rpc->request_limit_ns - 1);
	assert_false(client->answered);
	later(1);
	expect_failure(client, RUSD_DEADLINE_EXCEEDED);
	control.reads_are_local = 1;
	set_control();
	client = begin_put("k", 1);
	pass();
	expect_failure(client, RUSD_INVALID_AUTH_TOKEN);
}

/* --auth-token=jwt, with a secret that all members have. */
static void
use_jwt(void)
{
	static const char secret[] = "a secret of this test";
	static char option[256];
	char path[] = "/tmp/rusd-secret.XXXXXX";
	FILE *file = fdopen(mkstemp(path), "w");

	assert_non_null(file);
	assert_true(fputs(secret, file) >= 0);
	fclose(file);
	snprintf(option, sizeof(option), "jwt,sign-method=HS256,priv-key=%s", path);
	config.auth_token = option;
	assert_int_equal(tokens_configure(), RUSD_OK);
	remove(path);
}

/* Makes a JWT as etcd would: for the present revision, without a credential, and this old. */
static void
sign_in(const char *user, uint64_t age_ns)
{
	static char text[1024];
	Snapshot snapshot;
	AuthState state;
	Arena arena;
	Bytes token;

	arena_init(&arena, NULL);
	assert_int_equal(snapshot_pin(&fixture->reader, &snapshot), RUSD_OK);
	assert_int_equal(auth_state(&snapshot, &state), RUSD_OK);
	snapshot_unpin(&snapshot);
	assert_int_equal(jwt_make(&arena, bytes_of(user), state.revision, 0,
							  clock_os.wall_ns(&clock_os) - age_ns, &token),
					 RUSD_OK);
	snprintf(text, sizeof(text), "%.*s", (int) token.length, (const char *) token.data);
	arena_destroy(&arena);
	call_token = bytes_of(text);
}

static void
check_watch_with_an_outdated_jwt(AuthAction action, const char *name, bool survives)
{
	Client *client;

	sign_in("reader", 0);
	client = begin_watch(NULL, 0);
	expect_watch_messages(client, "C");
	change_auth(action, 0, name, "", "");
	put_and_publish();
	pass();
	if (survives)
		expect_watch_messages(client, "E");
	else
		read_stream(client);
	assert_string_equal(client->text, survives ? "" : status_text(RUSD_RIGHTS_CHANGED));
	call_end(client);
}

/*
 * AUTH-36, AUTH-37: after any change of users or roles, an older JWT without a credential can begin
 * nothing.  Its watches end only if the change concerns them.
 */
static void
test_jwt(void **state)
{
	Etcdserverpb__HashKVRequest hash = ETCDSERVERPB__HASH_KVREQUEST__INIT;
	const RpcMethod *admins = method_by_name("etcdserverpb.Maintenance", "HashKV");

	(void) state;
	use_jwt();
	check_watch_with_an_outdated_jwt(AUTH_ROLE_ADD, "unrelated", true);
	check_watch_with_an_outdated_jwt(AUTH_USER_DELETE, "plain", true);
	check_watch_with_an_outdated_jwt(AUTH_USER_PASSWORD, "reader", false);
	control.reads_are_local = 1;
	set_control();
	sign_in("reader", 0);
	expect_read((const char *) call_token.data, RUSD_OK);
	assert_true(ends_with(admins, &hash.base, RUSD_PERMISSION_DENIED));
	change_auth(AUTH_ROLE_ADD, 0, "another", "", "");
	publish();
	expect_read((const char *) call_token.data, RUSD_AUTH_OLD_REVISION);
	sign_in("root", 0);
	assert_true(ends_with(admins, &hash.base, RUSD_OK));
	change_auth(AUTH_ROLE_DELETE, 0, "another", "", "");
	publish();
	assert_true(ends_with(admins, &hash.base, RUSD_AUTH_OLD_REVISION));
	expect_read((const char *) call_token.data, RUSD_AUTH_OLD_REVISION);
	sign_in("nobody", 0);
	expect_read((const char *) call_token.data, RUSD_PERMISSION_DENIED);
	assert_true(ends_with(admins, &hash.base, RUSD_USER_NOT_FOUND));
	sign_in("root", 3600 * SECOND);
	expect_read((const char *) call_token.data, RUSD_INVALID_AUTH_TOKEN);
	/* AUTH-38 */
	sign_in("root", 0);
	config.auth_token = "";
	expect_read((const char *) call_token.data, RUSD_INVALID_AUTH_TOKEN);
	tokens_forget_key();
}

/* ---- the gateway ---- */

static void
post_range(void)
{
	static const char body[] = "{\"key\": \"aw==\"}";
	NetHttp http = {.method = "POST",
					.target = "/v3/kv/range",
					.body = {(const uint8_t *) body, sizeof(body) - 1}};

	arena_init(&http.arena, &budget.budget);
	http_status = 0;
	tell_http(NET_HTTP, &http);
	/* An answer that comes in pieces is a success. */
	if (http_source != NULL)
		http_status = 200;
	http_close_source();
	tell_http(NET_HTTP_CLOSED, &http);
	arena_destroy(&http.arena);
}

/* AUTH-42, AUTH-70: at the gateway a certificate gives no rights, but unlike in etcd is no error. */
static void
test_gateway(void **state)
{
	(void) state;
	ask_as("root");
	post_range();
	assert_int_equal(http_status, 400);
	assert_non_null(strstr(http_body, status_text(RUSD_USER_EMPTY)));
	/* The WebSocket begins, so there is no other response. */
	http_wants_websocket = true;
	post_range();
	http_wants_websocket = false;
	assert_int_equal(http_status, 0);
	ask_as("");
	post_range();
	assert_int_equal(http_status, 400);
	assert_non_null(strstr(http_body, status_text(RUSD_USER_EMPTY)));
	change_auth(AUTH_DISABLE, 0, "", "", "");
	publish();
	ask_as("root");
	post_range();
	assert_int_equal(http_status, 200);
}

/*
 * AUTH-42: a client whose certificate has no name counts as somebody, but may read nothing and
 * administer nothing.
 */
static void
test_certificate_without_name(void **state)
{
	Etcdserverpb__HashKVRequest hash = ETCDSERVERPB__HASH_KVREQUEST__INIT;
	Etcdserverpb__StatusRequest status = ETCDSERVERPB__STATUS_REQUEST__INIT;

	(void) state;
	ask_as("");
	expect_failure(begin_range("k", "", false), RUSD_PERMISSION_DENIED);
	assert_true(
		ends_with(method_by_name("etcdserverpb.Maintenance", "Status"), &status.base, RUSD_OK));
	assert_true(ends_with(method_by_name("etcdserverpb.Maintenance", "HashKV"), &hash.base,
						  RUSD_USER_EMPTY));
}

static int
teardown_users(void **state)
{
	call_token = (Bytes){NULL, 0};
	return teardown(state);
}

#define TEST_USERS(name) cmocka_unit_test_setup_teardown(name, setup_users, teardown_users)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST_USERS(test_every_method),
		TEST_USERS(test_rights_change_on_the_way),
		TEST_USERS(test_unrelated_changes),
		TEST_USERS(test_changes_at_once),
		TEST_USERS(test_enabled_on_the_way),
		TEST_USERS(test_lease_changes_on_the_way),
		TEST_USERS(test_revoke),
		TEST_USERS(test_granted_elsewhere),
		TEST_USERS(test_taken_away_elsewhere),
		TEST_USERS(test_watch_needs_no_read_index),
		TEST_USERS(test_watch_revoked),
		TEST_USERS(test_watch_revoked_and_granted_before),
		TEST_USERS(test_watch_revoked_without_a_leader),
		TEST_USERS(test_watch_revoked_before_it_begins),
		TEST_USERS(test_watch_cancelled_before_its_denial),
		TEST_USERS(test_many_watches_revoked),
		TEST_USERS(test_revoke_by_a_stranger),
		TEST_USERS(test_leases_of_its_own_state),
		TEST_USERS(test_read_by_its_own_state),
		TEST_USERS(test_tokens),
		TEST_USERS(test_lock_by_the_token_of_its_client),
		TEST_USERS(test_candidate_without_rights),
		TEST_USERS(test_candidate_with_an_old_token),
		TEST_USERS(test_token_idles_out),
		TEST_USERS(test_token_of_the_future),
		TEST_USERS(test_jwt),
		TEST_USERS(test_gateway),
		TEST_USERS(test_certificate_without_name),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_rpc_bounded.c
 *	  [rpc-25]: runs every method against a large store, and counts the work of each iteration.
 *
 * test/unit/api/test_rpc_bounded.c
 */
#include "rusd.h"

#include "../fixtures/auth_fixture.h"
#include "../fixtures/rpc_fixture.h"
#include "base/ipc/leases.h"
#include "base/ipc/positions.h"
#include "storage/store/budget.h"

#include "../fixtures/cmocka_all.h"

/* The number of keys, of leases and of users.  One pass over any of them exceeds WORK_MAX. */
#define MANY 40000
#define WORK_MAX (3 * WORK_PER_BATCH)
/* Lease 1 has all keys under "key/", and each of this many others has one under "other/". */
#define SMALL_LEASES 2500
/* A burst must fit into a few phases of an iteration. */
#define BURST 100
#define BURST_WORK_MAX (5 * WORK_PER_BATCH)
#define WRITE_BYTES (16 * 1024)
#define WRITES 16

static uint64_t lease_reads;
static uint64_t work_most;
static int complaints;

/* A failed case does not hide the later ones.  no_complaints() fails the test. */
#define complain(format, ...) (complaints++, print_error(format "\n", __VA_ARGS__))

static int
no_complaints(void **state)
{
	int count = complaints;

	(void) state;
	complaints = 0;
	return count == 0 ? 0 : -1;
}

extern Status __real_leases_read(const Shm *shm, uint32_t place, LeaseState *lease);
extern Status __wrap_leases_read(const Shm *shm, uint32_t place, LeaseState *lease);

Status
__wrap_leases_read(const Shm *shm, uint32_t place, LeaseState *lease)
{
	lease_reads++;
	return __real_leases_read(shm, place, lease);
}

static uint64_t
work_so_far(void)
{
	return fixture->reader.work + lease_reads;
}

/* ==== requests as text: name=value name{...} name*3{...} ==== */

static void
add_varint(Text *out, uint64_t number)
{
	uint8_t bytes[10];

	text_add(out, bytes, (size_t) (put_varint(bytes, number) - bytes));
}

/* Stops at "}", "|" or the end of the text. */
static void
encode(const ProtobufCMessageDescriptor *type, const char **text, Text *out)
{
	while (*(*text += strspn(*text, " ")) != '\0' && **text != '}' && **text != '|')
	{
		const ProtobufCFieldDescriptor *field;
		size_t length = strcspn(*text, "={*");
		char name[40], *end;
		Text value = {0};
		long times = 1;
		bool is_number = false;

		snprintf(name, sizeof(name), "%.*s", (int) length, *text);
		field = protobuf_c_message_descriptor_get_field_by_name(type, name);
		if (field == NULL)
			fail_msg("%s has no field %s", type->name, name);
		*text += length;
		if (**text == '*')
		{
			times = strtol(*text + 1, &end, 10);
			*text = end;
		}
		if (*(*text)++ == '{')
		{
			encode(field->descriptor, text, &value);
			(*text)++;
		}
		else
		{
			length = strcspn(*text, " }|");
			is_number =
				field->type != PROTOBUF_C_TYPE_BYTES && field->type != PROTOBUF_C_TYPE_STRING;
			if (is_number)
				add_varint(&value, strtoull(*text, NULL, 10));
			else
				text_add(&value, *text, length);
			*text += length;
		}
		for (; times > 0; times--)
		{
			add_varint(out, field->id << 3 | (is_number ? 0 : 2));
			if (!is_number)
				add_varint(out, value.length);
			if (value.length > 0)
				text_add(out, value.data, value.length);
		}
		text_free(&value);
	}
}

/* ==== a session ==== */

typedef struct Case
{
	MethodNumber method;
	/* For a stream of requests, "|" separates the messages. */
	const char *request;
	bool as_user;        /* without the role root */
	bool is_heavy;       /* the case must take more than WORK_MAX in all, or it proves nothing */
	bool is_refused;     /* raft refuses its entry, which the fixture cannot apply */
	int code;            /* the gRPC status */
	uint64_t events;     /* that its watches must get */
	uint64_t read_ahead; /* a constant that one iteration may add to WORK_MAX */
	void (*meanwhile)(void); /* runs when the call has nothing more to do */
} Case;

typedef struct Caller
{
	Client *client;
	const char *unsent; /* the remaining messages of a stream */
	uint64_t missing;   /* bytes of the current response message */
	bool has_begun;
	bool has_ended;
} Caller;

static const char *const paths[METHOD_COUNT] = {
#define RUSD_METHOD(symbol, service, method, ...) [METHOD_##symbol] = "/" service "/" method,
#include "api/rpc/methodlist.h"
#undef RUSD_METHOD
};

static void
set_root_role(bool has_it)
{
	(void) change_auth(fixture, has_it ? AUTH_USER_GRANT : AUTH_USER_REVOKE, 0, bytes_of("ann"),
					   auth_root, (Bytes){0});
	publish();
}

static void
set_message(Caller *caller)
{
	Client *client = caller->client;

	client->message.length = 0;
	encode(((const RpcMethod *) client->call.method)->request, &caller->unsent, &client->message);
	caller->unsent += *caller->unsent == '|';
	client->call.message = (Bytes){client->message.data, client->message.length};
}

static Caller
begin_call(MethodNumber method, const char *request, uint64_t deadline_ns)
{
	Caller caller = {.client = calloc(1, sizeof(Client)), .unsent = request == NULL ? "" : request};
	NetCall *call = &caller.client->call;

	call->path = paths[method];
	call->method = method_of(call->path);
	call->deadline_ns = deadline_ns;
	arena_init(&call->arena, &budget.budget);
	if (((const RpcMethod *) call->method)->messages != MESSAGES_BIDI_STREAM)
		set_message(&caller);
	tell_call(NET_CALL, call);
	return caller;
}

/* One write's worth of the response.  Returns false if there is nothing to send now. */
static bool
receive(Caller *caller)
{
	static uint8_t buffer[WRITE_BYTES];
	Client *client = caller->client;
	NetMessage message = {0};
	Status status;

	if (client->source == NULL || caller->has_ended)
		return false;
	if (!caller->has_begun)
		caller->missing = client->length;
	caller->has_begun = true;
	if (caller->missing > 0)
		status = client->source->pull(client->source, buffer, Min(caller->missing, sizeof(buffer)),
									  &message.got);
	else if ((status = net_source_next(client->source, buffer, sizeof(buffer), &message)) ==
			 RUSD_OK)
	{
		caller->missing = message.length;
		client->last = message.last;
	}
	if (status == RUSD_AGAIN)
		return false;
	assert_int_equal(status, RUSD_OK);
	caller->missing -= message.got;
	text_add(&client->reply, buffer, message.got);
	caller->has_ended = caller->missing == 0 && (client->last || client->length > 0);
	return true;
}

static void
reply_as_raft(Reply reply)
{
	reply.generation = rpc->generation;
	reply_put(fixture->shm, fixture->shm->raft_replies, fixture->slot, &reply);
}

/* Returns false if raft had nothing to do. */
static bool
play_raft(bool applies)
{
	static uint8_t bytes[PROPOSAL_PIECE_MAX];
	ProposalPiece piece;
	Question question;
	bool any = applies && serve() > 0;

	for (; !applies && proposal_take(fixture->shm, fixture->slot, &piece, bytes) == RUSD_OK;
		 any = true)
		if (piece.offset + piece.length == piece.total_length)
			reply_as_raft((Reply){.sequence = piece.sequence, .status = RUSD_TIMEOUT});
	for (; question_take(fixture->shm, fixture->slot, &question) == RUSD_OK; any = true)
		reply_as_raft(
			(Reply){.sequence = question.sequence,
					.status = question.kind == QUESTION_RAISE_LEVEL ? RUSD_TIMEOUT : RUSD_OK,
					.value = 1,
					.lease = {.granted = 10, .remaining = 10, .index = 1}});
	(void) interests_take(fixture->interests, true);
	return any;
}

/*
 * One iteration of a pooled backend, whose work is counted from `before`.  Returns false if the
 * backend could sleep.
 */
static bool
iterate(Caller *callers, int count, uint64_t before, bool applies)
{
	bool is_busy = false;
	int writes = 0;

	turn();
	for (Caller *caller = callers; caller < callers + count; caller++)
	{
		for (; writes < WRITES && receive(caller); writes++)
			is_busy = true;
		if (caller->client->asked && *caller->unsent != '\0')
		{
			caller->client->asked = false;
			set_message(caller);
			tell_call(NET_MESSAGE, &caller->client->call);
			is_busy = true;
		}
	}
	front_rest(rpc);
	work_most = Max(work_most, work_so_far() - before);
	is_busy |= play_raft(applies);
	return is_busy || front_next_due(rpc) <= rpc->now_ns;
}

static void
run_until_idle(Caller *callers, int count, uint64_t before, bool applies)
{
	for (int turns = 0; iterate(callers, count, before, applies); turns++)
	{
		assert_true(turns < 100000);
		before = work_so_far();
	}
}

/* The caller must end the client. */
static Client *
run_case(const Case *test)
{
	uint64_t events = atomic_load(&rpc->area->counters[COUNTER_WATCH_EVENTS]);
	uint64_t before;
	Caller caller;

	set_root_role(!test->as_user);
	before = work_so_far();
	work_most = 0;
	caller = begin_call(test->method, test->request, UINT64_MAX);
	run_until_idle(&caller, 1, before, !test->is_refused);
	if (test->meanwhile != NULL)
	{
		test->meanwhile();
		run_until_idle(&caller, 1, work_so_far(), true);
	}
	events = atomic_load(&rpc->area->counters[COUNTER_WATCH_EVENTS]) - events;
	if (work_most > WORK_MAX + test->read_ahead ||
		(test->is_heavy && work_so_far() - before <= WORK_MAX) || !caller.client->answered ||
		caller.client->code != test->code || events != test->events)
		complain("%s %s: work %" PRIu64 " in one iteration and %" PRIu64 " in all, %" PRIu64
				 " events, %s, code %d %s",
				 paths[test->method], test->request, work_most, work_so_far() - before, events,
				 caller.client->answered ? "answered" : "not answered", caller.client->code,
				 caller.client->text);
	return caller.client;
}

static void
end_client(Client *client)
{
	call_end(client);
	run_until_idle(NULL, 0, work_so_far(), true);
}

/* Many copies arrive in one read, and are cancelled after a few iterations.  No write is applied. */
static void
run_burst(const Case *test)
{
	Caller callers[BURST];
	uint64_t before;

	set_root_role(!test->as_user);
	before = work_so_far();
	work_most = 0;
	for (int i = 0; i < BURST; i++)
		callers[i] = begin_call(test->method, test->request, UINT64_MAX);
	for (int i = 0; i < 4; i++, before = work_so_far())
		(void) iterate(callers, BURST, before, false);
	for (int i = 0; i < BURST; i++)
		call_end(callers[i].client);
	run_until_idle(NULL, 0, work_so_far(), false);
	if (work_most > BURST_WORK_MAX)
		complain("%s %s: work %" PRIu64 " in one iteration of a burst", paths[test->method],
				 test->request, work_most);
}

/* ==== the store ==== */

static void
add_put(Text *program, const char *prefix, uint32_t number, int64_t lease)
{
	uint64_t op[16];
	char key[32];

	snprintf(key, sizeof(key), "%s%05u", prefix, number);
	text_add(program, op,
			 op_encode((uint8_t *) op, &(OpHeader){.kind = OP_PUT, .number = lease}, bytes_of(key),
					   (Bytes){0}, bytes_of(key)));
}

static void
put_one(const char *prefix, uint32_t number, int64_t lease)
{
	Text program = {0};

	add_put(&program, prefix, number, lease);
	assert_int_equal(fixture_entry(fixture, ENTRY_PUT, program.data, program.length).status,
					 RUSD_OK);
	text_free(&program);
}

/* Writes all keys in a single revision. */
static void
put_all(void)
{
	OpHeader txn = {.kind = OP_TXN};
	Text program = {0};

	text_add(&program, &txn, sizeof(txn));
	for (uint32_t i = 0; i < MANY; i++)
		add_put(&program, "key/", i, 1);
	txn.number = (int64_t) program.length;
	(void) op_encode(program.data, &txn, (Bytes){0}, (Bytes){0}, (Bytes){0});
	assert_int_equal(fixture_entry(fixture, ENTRY_TXN, program.data, program.length).status,
					 RUSD_OK);
	text_free(&program);
	publish();
}

/* Revisions 2 to 40,001 create one key each. */
static int
setup_large(void **state)
{
	const Bytes none = {0};

	(void) setup(state);
	for (uint32_t i = 0; i < MANY; i++)
	{
		EntryLeaseGrant grant = {.id = i + 1, .ttl = 100, .granted = 100};
		char name[16];

		snprintf(name, sizeof(name), "u%05u", i);
		assert_int_equal(change_auth(fixture, AUTH_USER_ADD, 0, bytes_of(name), none, none),
						 RUSD_OK);
		assert_int_equal(fixture_entry(fixture, ENTRY_LEASE_GRANT, &grant, sizeof(grant)).status,
						 RUSD_OK);
		put_one("key/", i, 1);
		if (i % 1000 == 0)
			publish();
	}
	for (uint32_t i = 0; i < SMALL_LEASES; i++)
		put_one("other/", i, i + 2);
	enable_auth(fixture);
	assert_int_equal(change_auth(fixture, AUTH_ROLE_ADD, 0, bytes_of("tenant"), none, none),
					 RUSD_OK);
	assert_int_equal(change_auth(fixture, AUTH_ROLE_PERMIT, AUTHPB__PERMISSION__TYPE__READWRITE,
								 bytes_of("tenant"), bytes_of("key/"), bytes_of("p")),
					 RUSD_OK);
	assert_int_equal(
		change_auth(fixture, AUTH_USER_GRANT, 0, bytes_of("ann"), bytes_of("tenant"), none),
		RUSD_OK);
	publish();
	atomic_store(&fixture->shm->positions->applied_index, fixture->index);
	front_certify(rpc, "ann");
	events_share_budget = true;
	return 0;
}

/* ==== the cases, in an order in which each leaves enough for the next ==== */

#define ALL "key=key/ range_end=key0 "
#define HALF "key=key/0 range_end=key/2 "
#define EXIST "{" ALL "result=1 target=1 create_revision=0} "
#define BY_VALUE ALL "sort_order=2 sort_target=4 "
#define PUT "{request_put{key=key/00000 lease=1}} "
#define USER .as_user = true
#define HEAVY .is_heavy = true

static const Case cases[] = {
	{.method = METHOD_RANGE, ALL, USER, HEAVY},
	{.method = METHOD_RANGE, ALL "count_only=1 revision=20000", USER, HEAVY},
	{.method = METHOD_RANGE, ALL "min_mod_revision=40001", USER, HEAVY},
	{.method = METHOD_RANGE, BY_VALUE "limit=39000", USER, HEAVY},
	{.method = METHOD_RANGE_STREAM, ALL "revision=40000", USER, HEAVY},
	{.method = METHOD_TXN, "compare*2" EXIST, USER, HEAVY},
	{.method = METHOD_TXN, "success*2{request_range{" ALL "max_mod_revision=2}}", USER, HEAVY},
	{.method = METHOD_TXN,
	 "success" PUT "success*2{request_range{" BY_VALUE "limit=1}}",
	 USER,
	 HEAVY},
	{.method = METHOD_TXN,
	 "success*63{request_txn{}} success{request_txn{compare" EXIST "}}",
	 USER,
	 HEAVY},
	{.method = METHOD_PUT, "key=key/00000 lease=1 prev_kv=1", USER},
	{.method = METHOD_BUDGET_SET, "prefix=key/ bytes=1000000000"},
	{.method = METHOD_TXN, "compare" EXIST "success" PUT, USER, HEAVY},
	{.method = METHOD_BUDGET_LIST},
	{.method = METHOD_BUDGET_REMOVE, "prefix=key/"},
	{.method = METHOD_LEASE_GRANT, "TTL=10", USER},
	{.method = METHOD_LEASE_KEEP_ALIVE, "ID=1|ID=2|ID=1", USER},
	{.method = METHOD_LEASE_TIME_TO_LIVE, "ID=1 keys=1", USER, HEAVY},
	{.method = METHOD_LEASE_LEASES, USER, HEAVY},
	{.method = METHOD_WATCH,
	 "create_request{" HALF "start_revision=2 prev_kv=1}",
	 USER,
	 HEAVY,
	 .events = MANY / 2 + 3},
	{.method = METHOD_WATCH,
	 "create_request{key=key/none start_revision=2}|progress_request{}",
	 USER},
	/* The search pauses between the first and the last key, and the third watch never matches. */
	{.method = METHOD_WATCH,
	 "create_request{key=key/00000}|create_request{key=key/39999}|create_request{key=key/none}",
	 USER,
	 HEAVY,
	 .events = 2,
	 .meanwhile = put_all},
	{.method = METHOD_WATCH,
	 "create_request{key=key/39999 start_revision=40002}|create_request{key=key/none "
	 "start_revision=40002}",
	 USER,
	 .events = 1},
	{.method = METHOD_WATCH,
	 "create_request{key=key/0 range_end=key/2 filters=0 "
	 "start_revision=40002}|create_request{key=key/20 range_end=key/3 filters=0 "
	 "start_revision=40002}",
	 USER,
	 HEAVY},
	/* The queue "key" has all keys, and the first belongs to no waiter. */
	{.method = METHOD_LEADER, "name=key", USER, HEAVY},
	{.method = METHOD_OBSERVE, "name=key", USER, HEAVY},
	{.method = METHOD_PUT, "key=key/3 lease=3", USER},
	{.method = METHOD_LOCK, "name=other/lock lease=4", USER},
	{.method = METHOD_CAMPAIGN, "name=other/election lease=4", USER},
	{.method = METHOD_PROCLAIM,
	 "leader{name=key key=key/3 rev=1 lease=3}",
	 USER,
	 .code = GRPC_UNKNOWN},
	{.method = METHOD_RESIGN, "leader{name=key key=key/3 rev=1 lease=3}", USER},
	{.method = METHOD_LOCKS, HEAVY},
	{.method = METHOD_UNLOCK, "key=key/3", USER},
	{.method = METHOD_HASH, HEAVY},
	{.method = METHOD_HASH_KV, HEAVY},
	/* The first leaf of the file fills the lookahead window (store/read/history.c). */
	{.method = METHOD_SNAPSHOT, HEAVY, .read_ahead = 32768},
	{.method = METHOD_USAGE, "separator=/ depth=2 limit=10"},
	{.method = METHOD_USER_LIST, HEAVY},
	{.method = METHOD_ROLE_ADD, "name=role"},
	{.method = METHOD_ROLE_GRANT_PERMISSION, "name=role perm{key=a}"},
	{.method = METHOD_ROLE_GET, "role=role"},
	{.method = METHOD_ROLE_REVOKE_PERMISSION, "role=role key=a"},
	{.method = METHOD_ROLE_LIST},
	{.method = METHOD_USER_ADD, "name=user options{no_password=1}"},
	{.method = METHOD_USER_GRANT_ROLE, "user=user role=role"},
	{.method = METHOD_USER_GET, "name=user"},
	{.method = METHOD_USER_REVOKE_ROLE, "name=user role=role"},
	{.method = METHOD_USER_CHANGE_PASSWORD, "name=bob"},
	{.method = METHOD_AUTHENTICATE, "name=user", .code = GRPC_UNKNOWN},
	{.method = METHOD_USER_DELETE, "name=user"},
	{.method = METHOD_ROLE_DELETE, "role=role", HEAVY},
	{.method = METHOD_AUTH_STATUS},
	{.method = METHOD_MEMBER_LIST},
	{.method = METHOD_MEMBER_ADD, .code = GRPC_INVALID_ARGUMENT},
	{.method = METHOD_LEARNER_ADD, .code = GRPC_INVALID_ARGUMENT},
	{.method = METHOD_MEMBER_REMOVE, "ID=1", .code = GRPC_NOT_FOUND},
	{.method = METHOD_MEMBER_UPDATE, "ID=1", .code = GRPC_NOT_FOUND},
	{.method = METHOD_MEMBER_PROMOTE, "ID=1", .code = GRPC_NOT_FOUND},
	{.method = METHOD_ALARM},
	{.method = METHOD_STATUS},
	{.method = METHOD_DEFRAGMENT, .is_refused = true, .code = GRPC_UNAVAILABLE},
	{.method = METHOD_MOVE_LEADER, "targetID=4711"},
	{.method = METHOD_DOWNGRADE, "version=3.6", .code = GRPC_INVALID_ARGUMENT},
	{.method = METHOD_FOLLOW_TAKE, .code = GRPC_INTERNAL},
	{.method = METHOD_FOLLOW_LOGIN, "name=user", .code = GRPC_FAILED_PRECONDITION},
	{.method = METHOD_FOLLOW_USERS, HEAVY},
	{.method = METHOD_FOLLOW_ROLES},
	{.method = METHOD_ACTIVITY},
	{.method = METHOD_TRAFFIC},
	{.method = METHOD_CANCEL, .code = GRPC_INVALID_ARGUMENT},
	{.method = METHOD_TERMINATE, .code = GRPC_INVALID_ARGUMENT},
	{.method = METHOD_FIGURES},
	{.method = METHOD_REVISION_TIMES},
	{.method = METHOD_UPGRADE},
	{.method = METHOD_FINISH_UPGRADE, .code = GRPC_UNAVAILABLE},
	{.method = METHOD_DECLARE, .code = GRPC_INVALID_ARGUMENT},
	{.method = METHOD_HEALTH_CHECK},
	{.method = METHOD_HEALTH_LIST},
	{.method = METHOD_HEALTH_WATCH},
	{.method = METHOD_DELETE_RANGE, ALL "prev_kv=1", USER, HEAVY, .meanwhile = put_all},
	{.method = METHOD_TXN,
	 "success{request_delete_range{" ALL "}}",
	 USER,
	 HEAVY,
	 .meanwhile = put_all},
	{.method = METHOD_LEASE_REVOKE, "ID=1", USER},
	{.method = METHOD_COMPACT, "revision=40000"},
	{.method = METHOD_AUTH_DISABLE},
	{.method = METHOD_AUTH_ENABLE},
};

static void
test_every_method_has_a_case(void **state)
{
	(void) state;
	for (MethodNumber method = 0; method < METHOD_COUNT; method++)
	{
		size_t i = 0;

		while (i < lengthof(cases) && cases[i].method != method)
			i++;
		if (i == lengthof(cases))
			fail_msg("add the most expensive request of %s to cases[]", paths[method]);
	}
}

static void
test_iterations_are_bounded(void **state)
{
	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		run_burst(&cases[i]);
		end_client(run_case(&cases[i]));
	}
}

/* ==== what the table cannot express ==== */

static void
test_pages_are_bounded(void **state)
{
	static const char *const pages[] = {"/metrics", "/health", "/livez", "/readyz", "/version"};
	static NetHttp requests[BURST];

	(void) state;
	for (size_t page = 0; page < lengthof(pages); page++)
	{
		work_most = work_so_far();
		for (int i = 0; i < BURST; i++)
		{
			requests[i] = (NetHttp){.method = "GET", .target = pages[page]};
			arena_init(&requests[i].arena, &budget.budget);
			tell_http(NET_HTTP, &requests[i]);
		}
		assert_true(work_so_far() - work_most <= WORK_MAX);
		assert_true(front_has_backlog(rpc));
		assert_int_equal(http_status, 200);
		for (int i = 0; i < BURST; i++)
		{
			tell_http(NET_HTTP_CLOSED, &requests[i]);
			arena_destroy(&requests[i].arena);
		}
		run_until_idle(NULL, 0, work_so_far(), true);
	}
}

static void
test_sliced_transactions_are_right(void **state)
{
	/* Only the last key fails the second compare.  It is evaluated again for the 65th transaction. */
	Client *client = run_case(&(Case){
		.method = METHOD_TXN,
		"success*63{request_txn{}} success{request_txn{compare" EXIST "compare{" ALL
		"result=2 target=1 create_revision=40001} failure{request_range{" BY_VALUE "limit=2}}"
		"failure{request_range{" ALL "max_mod_revision=2}}}}",
		USER,
		HEAVY});
	Etcdserverpb__TxnResponse *response =
		etcdserverpb__txn_response__unpack(NULL, client->reply.length, client->reply.data);
	const Etcdserverpb__TxnResponse *nested;

	(void) state;
	assert_non_null(response);
	assert_int_equal(response->n_responses, 64);
	nested = response->responses[63]->response_txn;
	assert_false(nested->succeeded);
	assert_int_equal(nested->responses[0]->response_range->n_kvs, 2);
	assert_memory_equal(nested->responses[0]->response_range->kvs[1]->key.data, "key/39998", 9);
	assert_int_equal(nested->responses[1]->response_range->n_kvs, 1);
	assert_int_equal(nested->responses[1]->response_range->count, MANY);
	etcdserverpb__txn_response__free_unpacked(response, NULL);
	end_client(client);
}

static void
test_sliced_lists_are_right(void **state)
{
	Client *client = run_case(&(Case){.method = METHOD_LEASE_LEASES, USER});
	Etcdserverpb__LeaseLeasesResponse *leases =
		etcdserverpb__lease_leases_response__unpack(NULL, client->reply.length, client->reply.data);
	Etcdserverpb__LeaseTimeToLiveResponse *lease;

	(void) state;
	assert_int_equal(leases->n_leases, MANY);
	for (size_t i = 0; i < MANY; i++)
		assert_int_equal(leases->leases[i]->id, i + 1);
	etcdserverpb__lease_leases_response__free_unpacked(leases, NULL);
	end_client(client);
	client = run_case(&(Case){.method = METHOD_LEASE_TIME_TO_LIVE, "ID=1 keys=1", USER});
	lease = etcdserverpb__lease_time_to_live_response__unpack(NULL, client->reply.length,
															  client->reply.data);
	assert_int_equal(lease->n_keys, MANY);
	assert_memory_equal(lease->keys[MANY - 1].data, "key/39999", 9);
	etcdserverpb__lease_time_to_live_response__free_unpacked(lease, NULL);
	end_client(client);
}

/* The forbidden key comes behind many permitted ones, in the lease that is listed last. */
static void
test_permissions_cover_all_keys_of_a_lease(void **state)
{
	const int denied = status_grpc_code(RUSD_PERMISSION_DENIED);

	(void) state;
	end_client(run_case(&(Case){.method = METHOD_PUT, "key=other/a lease=40000"}));
	end_client(run_case(&(Case){.method = METHOD_PUT, "key=p lease=40000"}));
	end_client(run_case(&(Case){.method = METHOD_LEASE_REVOKE, "ID=40000", USER, .code = denied}));
	end_client(run_case(&(Case){.method = METHOD_LEASE_LEASES, USER, HEAVY, .code = denied}));
	/* A member that may lag refuses only after it has got a read index. */
	control.reads_are_local = 0;
	set_control();
	end_client(run_case(&(Case){.method = METHOD_LEASE_LEASES, USER, HEAVY, .code = denied}));
	assert_int_equal(rpc->reads.answered, 1);
	control.reads_are_local = 1;
	set_control();
	end_client(run_case(&(Case){.method = METHOD_DELETE_RANGE, "key=other/a range_end=q"}));
}

/* A lock whose name covers ordinary keys searches them: when it joins, joins again, and leaves. */
static void
test_lock_behind_many_keys(void **state)
{
	Caller callers[2];

	(void) state;
	work_most = 0;
	for (int i = 0; i < 2; i++)
	{
		uint64_t before = work_so_far();

		callers[i] = begin_call(METHOD_LOCK, "name=key lease=2", UINT64_MAX);
		run_until_idle(callers, i + 1, before, true);
		assert_true(work_so_far() - before > WORK_MAX);
		assert_false(callers[i].client->answered);
	}
	end_client(callers[0].client);
	end_client(callers[1].client);
	assert_in_range(work_most, 1, WORK_MAX);
	assert_false(front_is_undoing(rpc));
}

/* [rpc-26] */
static void
test_late_calls_do_no_work(void **state)
{
	uint64_t decoded = counted(METHOD_PUT, CALLS_RECEIVED), before;
	Caller callers[2];

	(void) state;
	now_ns = rpc->now_ns;
	callers[0] = begin_call(METHOD_TXN, "compare" EXIST, now_ns + SECOND);
	front_note_input(rpc, 0, true);
	callers[1] = begin_call(METHOD_PUT, "key=key/late", now_ns + SECOND);
	assert_true(front_has_backlog(rpc));
	now_ns += SECOND;
	before = work_so_far();
	assert_false(iterate(callers, 2, before, true));
	assert_int_equal(work_so_far(), before);
	assert_int_equal(counted(METHOD_PUT, CALLS_RECEIVED), decoded);
	end_client(callers[0].client);
	end_client(callers[1].client);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(test_every_method_has_a_case, no_complaints),
		cmocka_unit_test_teardown(test_pages_are_bounded, no_complaints),
		cmocka_unit_test_teardown(test_sliced_transactions_are_right, no_complaints),
		cmocka_unit_test_teardown(test_sliced_lists_are_right, no_complaints),
		cmocka_unit_test_teardown(test_permissions_cover_all_keys_of_a_lease, no_complaints),
		cmocka_unit_test_teardown(test_lock_behind_many_keys, no_complaints),
		cmocka_unit_test_teardown(test_late_calls_do_no_work, no_complaints),
		cmocka_unit_test_teardown(test_iterations_are_bounded, no_complaints),
	};

	return cmocka_run_group_tests(tests, setup_large, teardown);
}

/*
 * test_rpc_learner.c
 *	  What a learner answers, with --learner-serves and without it: each method of rpc/methodlist.h, and requests of which some change something.
 *
 * test/unit/api/test_rpc_learner.c
 */
#include "rusd.h"

#include "../fixtures/rpc_fixture.h"
#include "base/ipc/positions.h"

#include "../fixtures/cmocka_all.h"

#define READ_INDEX 7

/* What etcd's learners serve, and rusd's own methods of that kind. */
static const MethodNumber always[] = {
	METHOD_STATUS,  METHOD_SNAPSHOT, METHOD_ACTIVITY,       METHOD_LOCKS,
	METHOD_TRAFFIC, METHOD_FIGURES,  METHOD_REVISION_TIMES,
};

/* These change no data of the cluster.  MemberList is missing: see intercept.c. */
static const MethodNumber with_flag[] = {
	METHOD_RANGE,        METHOD_RANGE_STREAM, METHOD_TXN,          METHOD_WATCH,
	METHOD_LEADER,       METHOD_OBSERVE,      METHOD_LEASE_LEASES, METHOD_LEASE_TIME_TO_LIVE,
	METHOD_AUTHENTICATE, METHOD_AUTH_STATUS,  METHOD_USER_GET,     METHOD_USER_LIST,
	METHOD_ROLE_GET,     METHOD_ROLE_LIST,    METHOD_ALARM,        METHOD_HASH,
	METHOD_HASH_KV,      METHOD_DEFRAGMENT,   METHOD_USAGE,        METHOD_CANCEL,
	METHOD_TERMINATE,    METHOD_HEALTH_CHECK, METHOD_HEALTH_LIST,  METHOD_HEALTH_WATCH,
	METHOD_FOLLOW_LOGIN,
};

static int
setup_learner(void **state)
{
	(void) setup(state);
	control.is_learner = 1;
	control.role = ROLE_FOLLOWER;
	control.leader_id = MEMBER_ID + 1;
	control.reads_are_local = 0;
	set_control();
	atomic_store(&fixture->shm->positions->applied_index, READ_INDEX);
	return 0;
}

static int
teardown_learner(void **state)
{
	config.learner_serves = false;
	return teardown(state);
}

/* Asks for each method, with a request that has only default values. */
static void
expect_served(const bool *served)
{
	static const char *const paths[METHOD_COUNT] = {
#define RUSD_METHOD(symbol, service, method, messages, request, handler, rights, audit)            \
	[METHOD_##symbol] = "/" service "/" method,
#include "api/rpc/methodlist.h"
#undef RUSD_METHOD
	};

	for (int i = 0; i < METHOD_COUNT; i++)
	{
		RpcCall call = {.rpc = rpc, .method = method_of(paths[i])};
		uint64_t request[64] = {0};
		Status expected = served[i] ? RUSD_OK : RUSD_NOT_SUPPORTED_FOR_LEARNER;

		assert_true(call.method->request->sizeof_message <= sizeof(request));
		protobuf_c_message_init(call.method->request, request);
		call.request = (ProtobufCMessage *) request;
		if (intercept(&call, &control) != expected)
			fail_msg("a learner %s %s", served[i] ? "refuses" : "serves", paths[i]);
	}
}

static void
test_every_method(void **state)
{
	bool served[METHOD_COUNT] = {false};

	(void) state;
	for (size_t i = 0; i < lengthof(always); i++)
		served[always[i]] = true;
	expect_served(served);
	config.learner_serves = true;
	for (size_t i = 0; i < lengthof(with_flag); i++)
		served[with_flag[i]] = true;
	expect_served(served);
	/* After its promotion it serves all. */
	control.is_learner = 0;
	memset(served, true, sizeof(served));
	expect_served(served);
}

static Client *
begin_txn(bool puts)
{
	Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
	Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
	Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;
	Etcdserverpb__RequestOp *ops[] = {&op};
	Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;

	range.key = put.key = data_of(bytes_of("k"));
	op.request_case = puts ? ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT
						   : ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
	if (puts)
		op.request_put = &put;
	else
		op.request_range = &range;
	/* The branch that is not taken counts too. */
	txn.n_failure = 1;
	txn.failure = ops;
	return call_begin("/etcdserverpb.KV/Txn", &txn);
}

/* With the newest state here the call is not answered before the leader has told its read index. */
static void
expect_read_by_leader(Client *client)
{
	turn();
	front_rest(rpc);
	assert_false(client->answered);
	assert_true(answer_read_index(RUSD_OK, READ_INDEX));
	turn();
	assert_true(client->answered);
	assert_string_equal(client->text, "");
	call_end(client);
}

static void
test_requests(void **state)
{
	Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;

	(void) state;
	expect_failure(begin_range("k", "", false), RUSD_NOT_SUPPORTED_FOR_LEARNER);
	expect_failure(begin_txn(false), RUSD_NOT_SUPPORTED_FOR_LEARNER);
	config.learner_serves = true;
	expect_read_by_leader(begin_range("k", "", false));
	expect_read_by_leader(begin_txn(false));
	expect_failure(begin_txn(true), RUSD_NOT_SUPPORTED_FOR_LEARNER);
	expect_failure(begin_put("k", 1), RUSD_NOT_SUPPORTED_FOR_LEARNER);
	alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
	expect_failure(call_begin("/etcdserverpb.Maintenance/Alarm", &alarm),
				   RUSD_NOT_SUPPORTED_FOR_LEARNER);
}

/* TXN-35, TXN-36.  In each branch, 's' is a serializable range and 'l' a linearizable one. */
static void
test_serializable_txn(void **state)
{
	static const char *const branches[] = {"", "s", "l", "ss", "sl", "ls"};
	Etcdserverpb__RangeRequest ranges[2] = {ETCDSERVERPB__RANGE_REQUEST__INIT,
											ETCDSERVERPB__RANGE_REQUEST__INIT};
	Etcdserverpb__RequestOp ops[2] = {ETCDSERVERPB__REQUEST_OP__INIT,
									  ETCDSERVERPB__REQUEST_OP__INIT};
	Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;

	(void) state;
	config.learner_serves = true;
	compare.key = ranges[0].key = ranges[1].key = data_of(bytes_of("k"));
	ranges[1].serializable = true;
	for (int i = 0; i < 2; i++)
	{
		ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
		ops[i].request_range = &ranges[i];
	}
	for (size_t i = 0; i < 2 * lengthof(branches) * lengthof(branches); i++)
	{
		const char *success = branches[i / 2 % lengthof(branches)];
		const char *failure = branches[i / 2 / lengthof(branches)];
		Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
		Etcdserverpb__Compare *compares[] = {&compare};
		Etcdserverpb__RequestOp *listed[2][2];
		Client *client;

		txn.n_compare = i % 2;
		txn.compare = compares;
		for (txn.success = listed[0]; success[txn.n_success] != '\0'; txn.n_success++)
			txn.success[txn.n_success] = &ops[success[txn.n_success] == 's'];
		for (txn.failure = listed[1]; failure[txn.n_failure] != '\0'; txn.n_failure++)
			txn.failure[txn.n_failure] = &ops[failure[txn.n_failure] == 's'];
		client = call_begin("/etcdserverpb.KV/Txn", &txn);
		if (i < 2 || strchr(success, 'l') != NULL || strchr(failure, 'l') != NULL)
			expect_read_by_leader(client);
		else
		{
			assert_true(client->answered);
			assert_string_equal(client->text, "");
			call_end(client);
		}
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_every_method, setup_learner, teardown_learner),
		cmocka_unit_test_setup_teardown(test_requests, setup_learner, teardown_learner),
		cmocka_unit_test_setup_teardown(test_serializable_txn, setup_learner, teardown_learner),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

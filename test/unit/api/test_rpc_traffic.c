/*
 * test_rpc_traffic.c
 *	  What a backend counts of its client's operations, and Admin.Traffic, which tells it.
 *
 * test/unit/api/test_rpc_traffic.c
 */
#include "rusd.h"

#include "../../../src/backend/monitoring/collector/collector_int.h"
#include "../fixtures/rpc_fixture.h"
#include "admin.pb-c.h"

#include "../fixtures/cmocka_all.h"

#define PATH "/rusdpb.Admin/Traffic"
#define CLIENT_NAME "10.0.0.7"

/* Puts one key if another one exists, and reads it if not. */
static void
put_if(const char *condition, const char *key)
{
	Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
	Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT, *compares[] = {&compare};
	Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
	Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
	Etcdserverpb__RequestOp then = ETCDSERVERPB__REQUEST_OP__INIT, *thens[] = {&then};
	Etcdserverpb__RequestOp otherwise = ETCDSERVERPB__REQUEST_OP__INIT, *elses[] = {&otherwise};
	Client *client;

	compare.key = data_of(bytes_of(condition));
	compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION;
	compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER;
	compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION;
	put.key = range.key = data_of(bytes_of(key));
	then.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
	then.request_put = &put;
	otherwise.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
	otherwise.request_range = &range;
	txn.compare = compares;
	txn.success = thens;
	txn.failure = elses;
	txn.n_compare = txn.n_success = txn.n_failure = 1;
	client = call_begin("/etcdserverpb.KV/Txn", &txn);
	serve_until(client);
	assert_int_equal(client->code, 0);
	call_end(client);
}

static void
read_prefix(const char *key, const char *end)
{
	Client *client = begin_range(key, end, true);

	assert_true(client->answered);
	call_end(client);
}

/* Events take most; the other keys lie in two groups and in none. */
static void
use_keys(void)
{
	(void) snprintf(rpc->area->traffic.client, sizeof(rpc->area->traffic.client), CLIENT_NAME);
	for (int i = 0; i < 10; i++)
		put_now("/registry/events/default/e", 1000);
	put_now("/registry/events/kube-system/e", 10);
	put_now("/registry/pods/default/p", 10);
	put_now("single", 10);
	put_if("single", "/registry/pods/default/p");
	put_if("missing", "/registry/pods/default/p");
	read_prefix("/registry/pods/", "/registry/pods0");
}

/* What the process collector does. */
static void
collect(void)
{
	uint64_t now = clock_os.wall_ns(&clock_os) / NS_PER_HOUR;

	atomic_store(&rpc->shm->heads[rpc->slot].state, SLOT_LIVE);
	assert_true(collector_add_traffic(rpc->shm, figures_hour(rpc->shm->figures, now)));
}

static Rusdpb__TrafficRequest
make_request(const char *prefix, uint32_t depth)
{
	Rusdpb__TrafficRequest request = RUSDPB__TRAFFIC_REQUEST__INIT;

	request.prefix = data_of(bytes_of(prefix));
	request.separator = data_of(bytes_of("/"));
	request.depth = depth;
	request.limit = 10;
	return request;
}

static Rusdpb__TrafficResponse *
ask_for(const char *prefix, uint32_t depth)
{
	Rusdpb__TrafficRequest request = make_request(prefix, depth);
	Client *client = call_begin(PATH, &request);
	Rusdpb__TrafficResponse *response;

	assert_true(client->answered);
	assert_int_equal(client->code, 0);
	response = rusdpb__traffic_response__unpack(NULL, client->reply.length, client->reply.data);
	assert_non_null(response);
	assert_int_equal(response->header->member_id, MEMBER_ID);
	call_end(client);
	return response;
}

static void
expect_size(const Rusdpb__TrafficSize *size, const char *name, uint64_t writes, uint64_t reads)
{
	assert_string_equal(size->name, name);
	assert_int_equal(size->writes, writes);
	assert_int_equal(size->reads, reads);
}

static void
tells_who_writes_most(void **state)
{
	Rusdpb__TrafficResponse *response;

	(void) state;
	use_keys();
	collect();
	response = ask_for("", 1);
	expect_size(response->total, "", 14, 2);
	assert_int_equal(response->n_groups, 3);
	expect_size(response->groups[0], "events", 11, 0);
	assert_int_equal(response->groups[0]->written_bytes,
					 10 * (1000 + strlen("/registry/events/default/e")) + 10 +
						 strlen("/registry/events/kube-system/e"));
	expect_size(response->groups[1], "pods", 2, 2);
	expect_size(response->groups[2], "", 1, 0);
	assert_int_equal(response->n_clients, 1);
	expect_size(response->clients[0], CLIENT_NAME, 14, 2);
	rusdpb__traffic_response__free_unpacked(response, NULL);
}

static void
tells_who_writes_to_a_prefix(void **state)
{
	Rusdpb__TrafficResponse *response;

	(void) state;
	use_keys();
	collect();
	response = ask_for("/registry/events/", 1);
	expect_size(response->total, "", 11, 0);
	assert_int_equal(response->n_groups, 2);
	expect_size(response->groups[0], "events default/", 10, 0);
	expect_size(response->groups[1], "events kube-system/", 1, 0);
	assert_int_equal(response->n_clients, 1);
	expect_size(response->clients[0], CLIENT_NAME, 11, 0);
	rusdpb__traffic_response__free_unpacked(response, NULL);
}

/* Hours before the one that was asked for do not count, and neither do hours that are still to come. */
static void
counts_from_the_hour_on(void **state)
{
	uint64_t now = clock_os.wall_ns(&clock_os) / NS_PER_HOUR;
	Rusdpb__TrafficRequest request = make_request("", 1);
	Rusdpb__TrafficResponse *response;
	Client *client;

	(void) state;
	for (uint64_t hour = now - 3; hour <= now + 2; hour++)
		figures_hour(rpc->shm->figures, hour)->total.writes = 1;
	request.since_ms = (now - 1) * 3600000 + 5;
	client = call_begin(PATH, &request);
	response = rusdpb__traffic_response__unpack(NULL, client->reply.length, client->reply.data);
	assert_int_equal(response->total->writes, 2);
	assert_int_equal(response->since_ms, (now - 1) * 3600000);
	rusdpb__traffic_response__free_unpacked(response, NULL);
	call_end(client);
}

/* Each member has counts of its own, whatever it does for the cluster. */
static void
all_members_answer(void **state)
{
	(void) state;
	control.is_learner = 1;
	set_control();
	rusdpb__traffic_response__free_unpacked(ask_for("", 1), NULL);
	control.is_learner = 0;
	set_control();
	atomic_store(&rpc->shm->root->follows, 1);
	rusdpb__traffic_response__free_unpacked(ask_for("", 1), NULL);
	atomic_store(&rpc->shm->root->follows, 0);
}

/* The file of figures may have been damaged, and so may the table of messages that the log keeps. */
static void
warnings_are_text(void **state)
{
	uint64_t now = clock_os.wall_ns(&clock_os) / NS_PER_HOUR;
	FiguresWarning *warnings = figures_hour(rpc->shm->figures, now)->warnings;
	Rusdpb__FiguresRequest request = RUSDPB__FIGURES_REQUEST__INIT;
	Rusdpb__FiguresResponse *response;
	Client *client;

	(void) state;
	warnings[0] = (FiguresWarning){.lines = 1, .message = "disk \xff slow"};
	warnings[1] = (FiguresWarning){.lines = 2};
	memset(warnings[1].message, 'a', sizeof(warnings[1].message));
	warnings[2] = (FiguresWarning){.lines = 3, .message = "disk slow"};
	client = call_begin("/rusdpb.Admin/Figures", &request);
	assert_int_equal(client->code, 0);
	response = rusdpb__figures_response__unpack(NULL, client->reply.length, client->reply.data);
	assert_int_equal(response->n_warnings, 2);
	assert_int_equal(strspn(response->warnings[0]->message, "a"), sizeof(warnings->message) - 1);
	assert_string_equal(response->warnings[1]->message, "disk slow");
	rusdpb__figures_response__free_unpacked(response, NULL);
	call_end(client);
}

static void
expect_refusal(const Rusdpb__TrafficRequest *request, const char *text)
{
	Client *client = call_begin(PATH, request);

	assert_true(client->answered);
	assert_int_equal(client->code, 3);
	assert_string_equal(client->text, text);
	call_end(client);
}

static void
refuses_what_is_too_much(void **state)
{
	static uint8_t prefix[1025];
	Rusdpb__TrafficRequest request = make_request("", 17);

	(void) state;
	expect_refusal(&request, "the depth is above 16");
	request = make_request("", 1);
	request.limit = 1001;
	expect_refusal(&request, "the limit is above 1000");
	request = make_request("", 1);
	request.prefix = (ProtobufCBinaryData){sizeof(prefix), prefix};
	expect_refusal(&request, "the prefix is longer than 1024 bytes");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(tells_who_writes_most),   TEST(tells_who_writes_to_a_prefix),
		TEST(counts_from_the_hour_on), TEST(all_members_answer),
		TEST(warnings_are_text),       TEST(refuses_what_is_too_much),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_rpc.c
 *	  The RPC layer of one backend: methods, metadata, reads and their order, health.
 *
 * test/unit/api/test_rpc.c
 */
#include "rusd.h"

#include "base/ipc/positions.h"

#include "../fixtures/rpc_fixture.h"

#include "../fixtures/cmocka_all.h"

static void
expect_unknown(const char *path, const char *text)
{
	char buffer[256];

	assert_null(method_of(path));
	assert_string_equal(rpc_unknown_method(&rpc->listener, path, buffer, sizeof(buffer)), text);
}

static void
test_unknown_methods(void **state)
{
	(void) state;
	expect_unknown("/etcdserverpb.KV/Nothing",
				   "unknown method Nothing for service etcdserverpb.KV");
	expect_unknown("/etcdserverpb.Nothing/Range", "unknown service etcdserverpb.Nothing");
	expect_unknown("/etcdserverpb.K/Range", "unknown service etcdserverpb.K");
	expect_unknown("/etcdserverpb.KVV/Range", "unknown service etcdserverpb.KVV");
	expect_unknown("/a/b/c", "unknown service a/b");
	expect_unknown("//Range", "unknown service ");
	expect_unknown("/etcdserverpb.KV/", "unknown method  for service etcdserverpb.KV");
	expect_unknown("/nothing", "malformed method name: \"/nothing\"");
	expect_unknown("/a\"b\\c\x01", "malformed method name: \"/a\\\"b\\\\c\\x01\"");
	expect_unknown("", "malformed method name: \"\"");
	assert_non_null(method_of("/etcdserverpb.KV/Range"));
	assert_null(rpc_unknown_method(&rpc->listener, "/etcdserverpb.KV/Range", (char[64]){0}, 64));
}

static void
test_put_and_range(void **state)
{
	Client *client = begin_put("a", 10);
	Etcdserverpb__PutResponse *put;
	Etcdserverpb__RangeResponse *range;
	uint64_t timed = 0;

	(void) state;
	assert_false(client->answered);
	serve_until(client);
	put = etcdserverpb__put_response__unpack(NULL, client->reply.length, client->reply.data);
	assert_int_equal(put->header->cluster_id, CLUSTER_ID);
	assert_int_equal(put->header->member_id, MEMBER_ID);
	assert_int_equal(put->header->raft_term, 2);
	assert_int_equal(put->header->revision, 2);
	assert_null(put->prev_kv);
	etcdserverpb__put_response__free_unpacked(put, NULL);
	call_end(client);

	client = begin_range("a", "", false);
	range = range_response(client);
	assert_int_equal(range->count, 1);
	assert_int_equal(range->kvs[0]->mod_revision, 2);
	assert_int_equal(range->kvs[0]->value.len, 10);
	assert_int_equal(range->header->revision, 2);
	etcdserverpb__range_response__free_unpacked(range, NULL);
	call_end(client);

	client = begin_range("b", "", false);
	range = range_response(client);
	assert_int_equal(range->count, 0);
	assert_int_equal(range->n_kvs, 0);
	etcdserverpb__range_response__free_unpacked(range, NULL);
	call_end(client);

	/* A call that failed counts as handled too, as in etcd. */
	expect_failure(begin_range("", "", false), RUSD_EMPTY_KEY);
	assert_int_equal(counted(METHOD_PUT, CALLS_STARTED), 1);
	assert_int_equal(counted(METHOD_RANGE, CALLS_STARTED), 3);
	assert_int_equal(counted(METHOD_RANGE, CALLS_RECEIVED), 3);
	assert_int_equal(counted(METHOD_RANGE, CALLS_SENT), 3);
	assert_int_equal(handled(METHOD_RANGE, 0), 2);
	assert_int_equal(handled(METHOD_RANGE, 3), 1);
	for (uint32_t place = 0; place <= CALL_TIME_BOUNDS; place++)
		timed += counted(METHOD_RANGE, CALLS_TIMES + place);
	assert_int_equal(timed, 3);
}

/*
 * [rpc-4] A read that begins after a write was answered must see the write, even if the backend
 * took a snapshot earlier in the same turn.
 */
static void
test_read_sees_what_was_answered(void **state)
{
	Etcdserverpb__RangeResponse *range;
	Client *client;

	(void) state;
	turn();
	call_end(begin_range("a", "", false));
	fixture_put(fixture, "a", "1");
	store_publish(fixture->store);
	client = begin_range("a", "", false);
	range = range_response(client);
	assert_int_equal(range->count, 1);
	etcdserverpb__range_response__free_unpacked(range, NULL);
	call_end(client);
}

static void
test_interceptors(void **state)
{
	Client *client;

	(void) state;
	/* RPC-3, before the metadata. */
	control.is_learner = 1;
	set_control();
	expect_failure(begin_range("a", "", false), RUSD_NOT_SUPPORTED_FOR_LEARNER);
	expect_failure(begin_put("a", 1), RUSD_NOT_SUPPORTED_FOR_LEARNER);
	client = begin_range("a", "", true);
	assert_string_equal(client->text, "");
	call_end(client);
	control.is_learner = 0;
	/* A member serves nothing before it has published its name and URLs. */
	control.ready = 0;
	set_control();
	client = begin_range("a", "", true);
	turn();
	assert_false(client->answered);
	control.ready = 1;
	set_control();
	turn();
	assert_true(client->answered);
	call_end(client);
	/* A message that cannot be decoded is refused before all other checks. */
	control.is_learner = 1;
	set_control();
	client = calloc(1, sizeof(*client));
	text_add(&client->message, "\x0a\x7f", 2);
	client->call.method = method_of("/etcdserverpb.KV/Put");
	client->call.message = (Bytes){client->message.data, client->message.length};
	client->call.deadline_ns = UINT64_MAX;
	arena_init(&client->call.arena, &budget.budget);
	tell_call(NET_CALL, &client->call);
	assert_int_equal(client->code, 13);
	assert_memory_equal(client->text, "grpc: error unmarshalling request: ", 35);
	call_end(client);
}

static Client *
begin_with_metadata(Bytes version, Bytes hasleader)
{
	static uint8_t message[] = "\x0a\x01"
							   "a";
	Client *client = calloc(1, sizeof(*client));

	client->call.method = method_of("/etcdserverpb.KV/Range");
	client->call.message = (Bytes){message, sizeof(message) - 1};
	client->call.deadline_ns = UINT64_MAX;
	client->call.client_api_version = version;
	client->call.hasleader = hasleader;
	client->call.token = bytes_of("token.1");
	arena_init(&client->call.arena, &budget.budget);
	tell_call(NET_CALL, &client->call);
	/* RPC-8: the token reaches the code that authenticates. */
	assert_memory_equal(((const RpcCall *) client->call.user)->token.data, "token.1", 7);
	return client;
}

static void
test_metadata(void **state)
{
	const Bytes none = {NULL, 0};
	Client *client;

	(void) state;
	control.leader_id = 0;
	set_control();
	expect_failure(begin_with_metadata(bytes_of("\xff"), bytes_of("true")),
				   RUSD_INVALID_CLIENT_API_VERSION);
	expect_failure(begin_with_metadata(bytes_of("anything"), bytes_of("true")), RUSD_NO_LEADER);
	control.leader_id = MEMBER_ID;
	set_control();
	client = begin_with_metadata(bytes_of("3.7"), bytes_of("true"));
	assert_string_equal(client->text, "");
	call_end(client);
	control.leader_id = 0;
	set_control();
	client = begin_with_metadata(none, bytes_of("True"));
	assert_string_equal(client->text, "");
	call_end(client);
}

/*
 * All processes have stood still, and raft has not run again yet.  The leader counts as lost only if
 * raft does not run for an election timeout more.
 */
static void
test_raft_is_late(void **state)
{
	_Atomic uint64_t *loop_ns = &fixture->shm->control->loop_ns;
	Client *client;

	(void) state;
	atomic_store(loop_ns, now_ns);
	now_ns += 60 * SECOND;
	client = begin_with_metadata(bytes_of("3.7"), bytes_of("true"));
	later(rpc->election_ns / 2);
	assert_false(client->answered);
	atomic_store(loop_ns, now_ns);
	turn();
	assert_true(client->answered);
	assert_string_equal(client->text, "");
	call_end(client);
	now_ns += 60 * SECOND;
	client = begin_with_metadata(bytes_of("3.7"), bytes_of("true"));
	later(rpc->election_ns);
	expect_failure(client, RUSD_NO_LEADER);
}

/* RPC-1: a member serves before the cluster has decided its version. */
static void
test_capable_at_once(void **state)
{
	Client *client;

	(void) state;
	client = begin_range("a", "", true);
	assert_string_equal(client->text, "");
	call_end(client);
}

/* CLUSTER-70: what a member answers that knows no leader. */
static void
test_without_quorum(void **state)
{
	Etcdserverpb__HashKVRequest hash_kv = ETCDSERVERPB__HASH_KVREQUEST__INIT;
	Etcdserverpb__HashRequest hash = ETCDSERVERPB__HASH_REQUEST__INIT;
	Etcdserverpb__StatusRequest status = ETCDSERVERPB__STATUS_REQUEST__INIT;
	Etcdserverpb__MemberListRequest members = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
	Etcdserverpb__StatusResponse *response;
	Client *clients[5];
	int i;

	(void) state;
	control.leader_id = 0;
	control.reads_are_local = 0;
	set_control();
	clients[0] = call_begin("/etcdserverpb.Maintenance/HashKV", &hash_kv);
	clients[1] = call_begin("/etcdserverpb.Maintenance/Hash", &hash);
	clients[2] = call_begin("/etcdserverpb.Cluster/MemberList", &members);
	clients[3] = begin_range("a", "b", true);
	clients[4] = call_begin("/etcdserverpb.Maintenance/Status", &status);
	for (i = 0; i < 10; i++)
		turn();
	for (i = 0; i < 5; i++)
	{
		assert_true(clients[i]->answered);
		assert_string_equal(clients[i]->text, "");
	}
	response = etcdserverpb__status_response__unpack(NULL, clients[4]->reply.length,
													 clients[4]->reply.data);
	assert_int_equal(response->leader, 0);
	assert_int_equal(response->n_errors, 1);
	assert_string_equal(response->errors[0], "etcdserver: no leader");
	etcdserverpb__status_response__free_unpacked(response, NULL);
	for (i = 0; i < 5; i++)
		call_end(clients[i]);
	members.linearizable = true;
	clients[0] = call_begin("/etcdserverpb.Cluster/MemberList", &members);
	later(7 * SECOND);
	expect_failure(clients[0], RUSD_TIMEOUT);
}

/*
 * [rpc-5] RAFT-20, RAFT-22: all reads that have arrived share one read index.  Later reads share
 * the next one.  Each waits until its index is applied.
 */
static void
test_read_index(void **state)
{
	_Atomic uint64_t *applied = &fixture->shm->positions->applied_index;
	_Atomic uint64_t *wanted = &fixture->shm->areas[fixture->slot]->applied_wanted;
	Client *reads[4];
	int i;

	(void) state;
	control.reads_are_local = 0;
	control.voters_count = 3;
	set_control();
	reads[0] = begin_range("a", "", false);
	reads[1] = begin_range("b", "", false);
	turn();
	assert_int_equal(rpc->writer.outstanding, 0);
	front_rest(rpc);
	assert_int_equal(rpc->writer.outstanding, 1);
	reads[2] = begin_range("c", "", false);
	turn();
	front_rest(rpc);
	assert_int_equal(rpc->writer.outstanding, 1);
	assert_true(answer_read_index(RUSD_OK, atomic_load(applied) + 2));
	turn();
	for (i = 0; i < 3; i++)
		assert_false(reads[i]->answered);
	assert_int_equal(atomic_load(wanted), atomic_load(applied) + 2);
	atomic_fetch_add(applied, 2);
	turn();
	assert_true(reads[0]->answered && reads[1]->answered);
	assert_int_equal(atomic_load(wanted), 0);
	assert_false(reads[2]->answered);
	front_rest(rpc);
	assert_true(answer_read_index(RUSD_OK, 1));
	turn();
	assert_true(reads[2]->answered);
	assert_int_equal(rpc->writer.outstanding, 0);
	for (i = 0; i < 3; i++)
	{
		assert_string_equal(reads[i]->text, "");
		call_end(reads[i]);
	}
	/* The question is asked even without a leader, so that raft can log that somebody waits. */
	control.leader_id = 0;
	set_control();
	reads[3] = begin_range("d", "", false);
	front_rest(rpc);
	assert_true(answer_read_index(RUSD_STOPPED, 0));
	turn();
	expect_failure(reads[3], RUSD_STOPPED);
	control.leader_id = MEMBER_ID + 1;
	set_control();
	/* A client that has gone must not cause more wakes. */
	reads[0] = begin_range("a", "", false);
	front_rest(rpc);
	assert_true(answer_read_index(RUSD_OK, atomic_load(applied) + 1));
	turn();
	assert_int_equal(atomic_load(wanted), atomic_load(applied) + 1);
	call_end(reads[0]);
	front_rest(rpc);
	assert_int_equal(atomic_load(wanted), 0);
}

/*
 * RAFT-22: if this member applies late, a read waits for its own read index, not for those of later
 * reads.
 */
static void
test_read_index_is_kept(void **state)
{
	_Atomic uint64_t *applied = &fixture->shm->positions->applied_index;
	_Atomic uint64_t *wanted = &fixture->shm->areas[fixture->slot]->applied_wanted;
	uint64_t first = atomic_load(applied) + 1;
	Client *reads[10];

	(void) state;
	control.reads_are_local = 0;
	control.voters_count = 3;
	set_control();
	for (uint64_t i = 0; i < lengthof(reads); i++)
	{
		reads[i] = begin_range("a", "", false);
		front_rest(rpc);
		assert_true(answer_read_index(RUSD_OK, first + i));
		turn();
		assert_int_equal(atomic_load(wanted), first);
	}
	for (uint64_t i = 0; i < lengthof(reads); i++)
	{
		assert_false(reads[i]->answered);
		atomic_store(applied, first + i);
		turn();
		assert_true(reads[i]->answered);
		assert_int_equal(atomic_load(wanted), i + 1 < lengthof(reads) ? first + i + 1 : 0);
		call_end(reads[i]);
	}
}

static void
test_health(void **state)
{
	Grpc__Health__V1__HealthCheckRequest check = GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;
	Grpc__Health__V1__HealthListRequest list = GRPC__HEALTH__V1__HEALTH_LIST_REQUEST__INIT;
	Client *client;

	(void) state;
	client = call_begin("/grpc.health.v1.Health/Check", &check);
	assert_int_equal(client->reply.length, 2);
	assert_memory_equal(client->reply.data, "\x08\x01", 2);
	call_end(client);
	check.service = (char *) (uintptr_t) "etcdserverpb.KV";
	client = call_begin("/grpc.health.v1.Health/Check", &check);
	assert_int_equal(client->code, 5);
	assert_string_equal(client->text, "unknown service");
	call_end(client);
	/* The list has one entry: the service "" is SERVING. */
	client = call_begin("/grpc.health.v1.Health/List", &list);
	assert_true(client->answered && client->code == 0);
	assert_memory_equal(client->reply.data + client->reply.length - 4, "\x12\x02\x08\x01", 4);
	call_end(client);
}

/* Checks the one message byte by byte.  Then the stream stays open. */
static void
expect_health(const char *service, uint8_t status)
{
	Grpc__Health__V1__HealthCheckRequest check = GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;
	NetMessage message;
	uint8_t reply[2];
	size_t got;
	Client *client;

	check.service = (char *) (uintptr_t) service;
	client = call_begin_with("/grpc.health.v1.Health/Watch", &check, bytes_of("true"));
	assert_non_null(client->source);
	assert_int_equal(net_source_next(client->source, reply, 0, &message), RUSD_OK);
	assert_int_equal(message.length, 2);
	assert_int_equal(message.got, 0);
	assert_false(message.last);
	for (int i = 0; i < 2; i++)
		assert_int_equal(client->source->pull(client->source, &reply[i], 1, &got), RUSD_OK);
	assert_memory_equal(reply, ((uint8_t[]){0x08, status}), 2);
	later(60 * SECOND);
	assert_int_equal(net_source_next(client->source, reply, 2, &message), RUSD_AGAIN);
	control.leader_id = 0;
	set_control();
	for (int i = 0; i < 3; i++)
		later(rpc->election_ns);
	assert_true(client->resumed);
	assert_int_equal(net_source_next(client->source, reply, 2, &message), RUSD_NO_LEADER);
	control.leader_id = MEMBER_ID;
	set_control();
	call_end(client);
}

static void
test_health_watch(void **state)
{
	(void) state;
	expect_health("", 1);
	expect_health("etcdserverpb.KV", 3);
	assert_int_equal(handled(METHOD_HEALTH_WATCH, 14), 2);
}

static void
test_refusals(void **state)
{
	Client *client;

	(void) state;
	expect_failure(begin_put("", 1), RUSD_EMPTY_KEY);
	expect_failure(begin_range("", "", false), RUSD_EMPTY_KEY);
	expect_failure(begin_put("a", 1572864), RUSD_REQUEST_TOO_LARGE);
	control.commit_index = fixture->index + 5001;
	atomic_store(&fixture->shm->positions->applied_index, fixture->index);
	set_control();
	client = begin_put("a", 1);
	later(SECOND * 9 / 10);
	assert_false(client->answered);
	later(SECOND / 5);
	expect_failure(client, RUSD_TOO_MANY_REQUESTS);
	/* A lag that is over soon fails nobody. */
	client = begin_put("a", 1);
	control.commit_index = fixture->index + 5000;
	set_control();
	later(SECOND / 5);
	serve_until(client);
	call_end(client);
	control.draining = 1;
	set_control();
	expect_failure(begin_put("a", 1), RUSD_STOPPED);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_unknown_methods),
		TEST(test_put_and_range),
		TEST(test_read_sees_what_was_answered),
		TEST(test_interceptors),
		TEST(test_metadata),
		TEST(test_raft_is_late),
		TEST_UNDECIDED(test_capable_at_once),
		TEST(test_without_quorum),
		TEST(test_read_index),
		TEST(test_read_index_is_kept),
		TEST(test_health),
		TEST(test_health_watch),
		TEST(test_refusals),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_rpc_requests.c
 *	  A method that takes a stream of requests: when its handler runs, and when the next message is asked for.
 *
 * The method is one of the test: a put for each message, whose revisions are the stream of answers.
 *
 * test/unit/api/test_rpc_requests.c
 */
#include "rusd.h"

#include "../../../src/backend/api/front/front_int.h"
#include "../fixtures/rpc_fixture.h"
#include "base/ipc/ring.h"

#include "../fixtures/cmocka_all.h"

static const RpcMethod method = {.service = "test",
								 .method = "PutMany",
								 .request = &etcdserverpb__put_request__descriptor,
								 .messages = MESSAGES_BIDI_STREAM,
								 .number = METHOD_PUT};

/*
 * The state of the call, and the source of its answers: one message for each put, as long as the
 * number of puts so far.
 */
typedef struct PutMany
{
	NetSource source;
	RpcCall *call;
	int steps;
	int puts;
	int told;
	bool busy; /* the next step returns without taking the message */
} PutMany;

static PutMany *last;

static Status
source_next(NetSource *source, uint8_t *buffer, size_t max, NetMessage *message)
{
	PutMany *many = (PutMany *) source;
	RpcCall *call = many->call;
	Status status = call->ending != RUSD_OK   ? call->ending
					: many->told < many->puts ? RUSD_OK
					: call->half_closed       ? RUSD_END
											  : RUSD_AGAIN;

	assert_true(max > 0);
	if (status == RUSD_OK)
	{
		buffer[0] = (uint8_t) ++many->told;
		*message = (NetMessage){.length = 1, .got = 1};
	}
	else if (status != RUSD_AGAIN)
		call->answer.status = status == RUSD_END ? RUSD_OK : status;
	return status;
}

static void
source_close(NetSource *source)
{
	call_drop(((PutMany *) source)->call, HOLD_SOURCE);
}

static Status
put_done(RpcCall *call, const Reply *reply)
{
	(void) reply;
	((PutMany *) call->state)->puts++;
	return RUSD_OK;
}

/* Proposes a put as kv_put() does, but does not answer the call. */
static Status
take_message(RpcCall *call)
{
	const Etcdserverpb__PutRequest *put = call->request;
	PutMany *many = call->state;
	OpHeader op;
	uint8_t *payload = call->rpc->scratch;
	size_t length;

	many->steps++;
	if (call->half_closed)
		return RUSD_OK;
	if (many->busy)
		return RUSD_AGAIN;
	if (put_check(put) != RUSD_OK)
		return RUSD_EMPTY_KEY;
	op = put_op(put);
	length = op_encode(payload + sizeof(EntryHeader), &op, (Bytes){put->key.data, put->key.len},
					   (Bytes){NULL, 0}, (Bytes){NULL, 0});
	call->on_reply = put_done;
	return propose(call, ENTRY_PUT, payload, sizeof(EntryHeader) + length, 0);
}

static Status
open_call(RpcCall *call)
{
	PutMany *many = last = arena_zalloc(&call->arena, sizeof(*many));

	assert_null(call->request);
	many->source = (NetSource){.next = source_next, .close = source_close};
	many->call = call;
	call->state = many;
	call->step = take_message;
	return call_answer_stream(call, &many->source, false);
}

static Client *
open_stream(void)
{
	Client *client = calloc(1, sizeof(*client));
	RpcCall *call;

	client->call.method = &method;
	client->call.deadline_ns = UINT64_MAX;
	arena_init(&client->call.arena, &budget.budget);
	call = grpc_call(rpc, &client->call);
	/* Replaces the step of the method that the list names. */
	call->step = open_call;
	call_start(call);
	assert_true(client->answered && client->asked);
	return client;
}

static void
send_put(Client *client, const char *key)
{
	Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;

	assert_true(client->asked);
	client->asked = client->resumed = false;
	put.key = data_of(bytes_of(key));
	text_free(&client->message);
	client->message.data = malloc(etcdserverpb__put_request__get_packed_size(&put) + 1);
	client->message.length = etcdserverpb__put_request__pack(&put, client->message.data);
	client->call.message = (Bytes){client->message.data, client->message.length};
	tell_call(NET_MESSAGE, &client->call);
}

static void
half_close(Client *client)
{
	assert_true(client->asked);
	client->asked = client->resumed = false;
	tell_call(NET_HALF_CLOSED, &client->call);
}

static Status
next_answer(Client *client)
{
	uint8_t byte;
	NetMessage message;

	return net_source_next(client->source, &byte, 1, &message);
}

/* The next message is asked for only when the put of the last one is answered. */
static void
test_message_by_message(void **state)
{
	Client *client = open_stream();
	size_t taken = 0;

	(void) state;
	assert_int_equal(next_answer(client), RUSD_AGAIN);
	for (int i = 0; i < 100; i++)
	{
		send_put(client, "a");
		assert_false(client->asked);
		turn();
		assert_false(client->asked);
		assert_int_equal(serve(), 1);
		turn();
		assert_true(client->asked && client->resumed);
		assert_int_equal(next_answer(client), RUSD_OK);
		assert_int_equal(next_answer(client), RUSD_AGAIN);
		if (i == 1)
			taken = budget.taken;
	}
	assert_int_equal(budget.taken, taken);
	assert_int_equal(store_root(fixture->store)->revision, 101);
	assert_int_equal(last->steps, 100);
	/* A stream has no time limit. */
	later(100 * SECOND);
	half_close(client);
	assert_true(client->resumed);
	assert_int_equal(next_answer(client), RUSD_END);
	call_end(client);
	assert_int_equal(handled(METHOD_PUT, 0), 1);
	assert_int_equal(counted(METHOD_PUT, CALLS_STARTED), 1);
	assert_int_equal(counted(METHOD_PUT, CALLS_RECEIVED), 100);
	assert_int_equal(counted(METHOD_PUT, CALLS_SENT), 100);
}

/* If a handler cannot take a message yet, the message stays. */
static void
test_busy(void **state)
{
	Client *client = open_stream();

	(void) state;
	last->busy = true;
	send_put(client, "a");
	turn();
	assert_int_equal(last->steps, 2);
	assert_false(client->asked);
	last->busy = false;
	turn();
	assert_int_equal(serve(), 1);
	turn();
	assert_true(client->asked);
	assert_int_equal(next_answer(client), RUSD_OK);
	/* A client that goes in the middle of a put leaves nothing. */
	send_put(client, "b");
	call_end(client);
	assert_int_equal(serve(), 1);
	turn();
	assert_int_equal(handled(METHOD_PUT, 1), 1);
}

/* A put that fails ends the stream, behind the earlier answers.  Nothing is done after it. */
static void
test_failure(void **state)
{
	static uint8_t broken[] = "\x0a\x7f";
	Client *client = open_stream();

	(void) state;
	send_put(client, "");
	assert_true(client->resumed);
	assert_false(client->asked);
	assert_int_equal(next_answer(client), RUSD_EMPTY_KEY);
	client->asked = true;
	send_put(client, "a");
	assert_int_equal(last->steps, 1);
	call_end(client);
	assert_int_equal(handled(METHOD_PUT, 3), 1);

	client = open_stream();
	client->call.message = (Bytes){broken, sizeof(broken) - 1};
	tell_call(NET_MESSAGE, &client->call);
	assert_int_equal(last->steps, 0);
	assert_int_equal(next_answer(client), RUSD_INVALID);
	call_end(client);

	/* net/ has found a wrong message and has told the client. */
	client = open_stream();
	client->call.code = 8;
	call_end(client);
	assert_int_equal(handled(METHOD_PUT, 8), 1);
}

/* ---- LeaseKeepAlive ---- */

static void
send_renewal(Client *client, int64_t id)
{
	Etcdserverpb__LeaseKeepAliveRequest renewal = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;

	assert_true(client->asked);
	client->asked = false;
	renewal.id = id;
	text_free(&client->message);
	client->message.data = malloc(protobuf_c_message_get_packed_size(&renewal.base) + 1);
	client->message.length = protobuf_c_message_pack(&renewal.base, client->message.data);
	client->call.message = (Bytes){client->message.data, client->message.length};
	tell_call(NET_MESSAGE, &client->call);
}

static void
answer_renewal(const Question *question)
{
	Reply reply = {.sequence = question->sequence,
				   .generation = atomic_load(&fixture->shm->heads[fixture->slot].generation),
				   .lease = {.granted = 60}};

	assert_int_equal(question->kind, QUESTION_KEEP_ALIVE);
	reply_put(fixture->shm, fixture->shm->raft_replies, fixture->slot, &reply);
	turn();
}

static void
expect_renewed(Client *client, int64_t id)
{
	Etcdserverpb__LeaseKeepAliveResponse *response;
	Text message = {0};

	assert_int_equal(stream_take(client, &message), RUSD_OK);
	response = etcdserverpb__lease_keep_alive_response__unpack(NULL, message.length, message.data);
	assert_non_null(response);
	assert_int_equal(response->id, id);
	etcdserverpb__lease_keep_alive_response__free_unpacked(response, NULL);
	text_free(&message);
}

/* [rpc-11] raft answers the second renewal first. */
static void
test_renewals_in_their_order(void **state)
{
	Client *client = calloc(1, sizeof(*client));
	Question questions[2];

	(void) state;
	client->call.method = method_of("/etcdserverpb.Lease/LeaseKeepAlive");
	client->call.deadline_ns = UINT64_MAX;
	arena_init(&client->call.arena, &budget.budget);
	tell_call(NET_CALL, &client->call);
	for (int i = 0; i < 2; i++)
	{
		send_renewal(client, 7 + i);
		assert_int_equal(question_take(fixture->shm, fixture->slot, &questions[i]), RUSD_OK);
	}
	answer_renewal(&questions[1]);
	assert_int_equal(next_answer(client), RUSD_AGAIN);
	answer_renewal(&questions[0]);
	expect_renewed(client, 7);
	expect_renewed(client, 8);
	call_end(client);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_message_by_message),
		TEST(test_busy),
		TEST(test_failure),
		TEST(test_renewals_in_their_order),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_rpc_activity.c
 *	  Admin.Activity: what a client does is shown while it does it, also among many others.
 *
 * test/unit/api/test_rpc_activity.c
 */
#include "rusd.h"

#include "../fixtures/rpc_fixture.h"
#include "admin.pb-c.h"
#include "base/ipc/terminate.h"

#include "../fixtures/cmocka_all.h"

#define PATH "/rusdpb.Admin/Activity"

/* Asks, and returns what is said of the only connection, that of the test. */
static Rusdpb__ActivityResponse *
ask_activity(void)
{
	Rusdpb__ActivityRequest request = RUSDPB__ACTIVITY_REQUEST__INIT;
	Client *client = call_begin(PATH, &request);
	Rusdpb__ActivityResponse *response;

	assert_true(client->answered);
	assert_int_equal(client->code, 0);
	response = rusdpb__activity_response__unpack(NULL, client->reply.length, client->reply.data);
	call_end(client);
	assert_non_null(response);
	assert_int_equal(response->header->member_id, MEMBER_ID);
	assert_int_equal(response->n_connections, 1);
	return response;
}

static void
expect_call(const Rusdpb__ActivityCall *call, const char *method, const char *waits_for,
			const char *key, const char *scope)
{
	assert_string_equal(call->method, method);
	assert_string_equal(call->waits_for, waits_for);
	assert_string_equal(call->key, key);
	assert_string_equal(call->scope, scope);
}

static void
requests_are_shown_while_they_run(void **state)
{
	Client *put = begin_put("k\n\xd9\x85", 10);
	Rusdpb__ActivityResponse *response;
	const Rusdpb__ActivityConnection *connection;

	(void) state;
	later(3 * SECOND);
	response = ask_activity();
	connection = response->connections[0];
	assert_int_equal(connection->requests, 2);
	assert_int_equal(connection->n_calls, 2);
	expect_call(connection->calls[0], "Put", "commit", "k\\x0a\xd9\x85", "key");
	assert_int_equal(connection->calls[0]->age_ms, 3000);
	expect_call(connection->calls[1], "Activity", "running", "", "");
	rusdpb__activity_response__free_unpacked(response, NULL);
	serve_until(put);
	call_end(put);
	response = ask_activity();
	assert_int_equal(response->connections[0]->n_calls, 1);
	rusdpb__activity_response__free_unpacked(response, NULL);
}

/* raft holds the writes of this connection back.  Reads and questions never wait for that. */
static void
a_write_that_is_held_back_is_shown(void **state)
{
	RingTails *tails = &fixture->shm->ring_tails[fixture->slot];
	Client *put = begin_put("k", 1), *range = begin_range("k", "", true);
	Rusdpb__ActivityResponse *response;

	(void) state;
	atomic_store(&tails->held_since_ns, rpc->now_ns - UINT64_C(2000000000));
	atomic_store(&tails->held_ns, UINT64_C(3000000000));
	response = ask_activity();
	expect_call(response->connections[0]->calls[0], "Put", "share", "k", "key");
	expect_call(response->connections[0]->calls[1], "Range", "client", "k", "key");
	assert_in_range(response->connections[0]->held_ms, 5000, 5000 + 100000);
	rusdpb__activity_response__free_unpacked(response, NULL);
	atomic_store(&tails->held_since_ns, 0);
	response = ask_activity();
	expect_call(response->connections[0]->calls[0], "Put", "commit", "k", "key");
	assert_int_equal(response->connections[0]->held_ms, 3000);
	rusdpb__activity_response__free_unpacked(response, NULL);
	call_end(range);
	serve_until(put);
	call_end(put);
}

/* More requests than there are places: the oldest are shown, and others take the places that become free. */
static void
the_oldest_requests_have_places(void **state)
{
	Client *puts[PUBLISHED_CALLS_PER_KIND + 5];
	Rusdpb__ActivityResponse *response;
	char key[16];

	(void) state;
	for (size_t i = 0; i < lengthof(puts); i++)
	{
		snprintf(key, sizeof(key), "k%zu", i);
		puts[i] = begin_put(key, 1);
	}
	/* The client gives up the first ones.  The question itself finds no place. */
	for (size_t i = 0; i < 3; i++)
		call_end(puts[i]);
	response = ask_activity();
	assert_int_equal(response->connections[0]->n_calls, PUBLISHED_CALLS_PER_KIND);
	for (size_t i = 0; i < PUBLISHED_CALLS_PER_KIND; i++)
	{
		snprintf(key, sizeof(key), "k%zu", i + 3);
		expect_call(response->connections[0]->calls[i], "Put", "commit", key, "key");
	}
	rusdpb__activity_response__free_unpacked(response, NULL);
	/* One that waits for a place ends before it gets one. */
	call_end(puts[lengthof(puts) - 2]);
	(void) serve();
	turn();
	for (size_t i = 3; i < lengthof(puts); i++)
		if (i != lengthof(puts) - 2)
			call_end(puts[i]);
	response = ask_activity();
	assert_int_equal(response->connections[0]->n_calls, 1);
	rusdpb__activity_response__free_unpacked(response, NULL);
}

static void
ranges_are_told_apart(void **state)
{
	static const struct
	{
		const char *key, *end, *scope;
	} cases[] = {{"a/", "a0", "prefix"},
				 {"a", "c", "range"},
				 {"a", "ab", "range"},
				 {"b/", "a0", "range"},
				 {"a", "", "key"}};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		Client *client = begin_range(cases[i].key, cases[i].end, true);
		Rusdpb__ActivityResponse *response = ask_activity();

		/* The client has its answer, but has not closed the request. */
		expect_call(response->connections[0]->calls[0], "Range", "client", cases[i].key,
					cases[i].scope);
		rusdpb__activity_response__free_unpacked(response, NULL);
		call_end(client);
	}
}

/* An order reaches the request that it names and no other one, however often it comes. */
static void
only_the_named_request_is_cancelled(void **state)
{
	Client *first = begin_put("a", 1);
	Client *second = begin_put("b", 1);
	TerminateRequest order = {.slot = fixture->slot, .generation = rpc->generation, .request = 2};
	TerminateRequest taken;
	uint32_t by = 0;

	(void) state;
	terminate_request_submit(fixture->shm, fixture->slot, &order);
	assert_true(terminate_request_next(fixture->shm, &by, &taken));
	assert_int_equal(by, fixture->slot);
	assert_memory_equal(&taken, &order, sizeof(order));
	by++;
	assert_false(terminate_request_next(fixture->shm, &by, &taken));
	assert_true(terminate_request_forward(fixture->shm, &taken, fixture->slot));
	assert_false(terminate_request_forward(fixture->shm, &taken, fixture->slot));
	turn();
	assert_false(first->answered);
	assert_true(second->answered);
	assert_int_equal(second->code, 1);
	assert_string_equal(second->text, "request cancelled by an administrator at ; a change may "
									  "have been made all the same");
	call_end(second);
	serve_until(first);
	assert_int_equal(first->code, 0);
	call_end(first);
}

/* A client that does not read its answer holds memory and a snapshot. */
static void
an_answer_that_nobody_takes_is_cancelled(void **state)
{
	Client *range = begin_range("a", "b", true);

	(void) state;
	assert_true(range->answered);
	assert_int_equal(range->code, 0);
	assert_true(terminate_request_forward(
		fixture->shm, &(TerminateRequest){.slot = fixture->slot, .request = rpc->begun_count},
		fixture->slot));
	turn();
	assert_int_equal(range->code, 1);
	call_end(range);
}

/*
 * The client is told who has cancelled its request.  The slot of that administrator may have another
 * backend by then: its client is not named.
 */
static void
the_right_administrator_is_named(void **state)
{
	static const ClientDetails root = {.address = "127.0.0.1:7", .user = "root"};
	static const char *const expected[] = {
		"request cancelled by root at 127.0.0.1:7; a change may have been made all the same",
		"request cancelled by an administrator whose connection has ended; a change may have been "
		"made all the same"};
	uint32_t administrator;

	(void) state;
	assert_true(slot_allocate(fixture->shm, &administrator));
	published_client_write(&fixture->shm->areas[administrator]->client, &root);
	for (size_t i = 0; i < lengthof(expected); i++)
	{
		Client *put = begin_put("a", 1);
		TerminateRequest order = {.slot = fixture->slot, .request = rpc->begun_count};

		assert_true(terminate_request_forward(fixture->shm, &order, administrator));
		if (i == 1)
			atomic_fetch_add(&fixture->shm->heads[administrator].generation, 1);
		turn();
		assert_string_equal(put->text, expected[i]);
		call_end(put);
	}
	/* The puts were on their way already. */
	(void) serve();
	turn();
}

/* A put that waits for room in the ring never gets there after it was cancelled. */
static void
a_cancelled_put_does_not_begin(void **state)
{
	Client *puts[12];

	(void) state;
	for (size_t i = 0; i < lengthof(puts); i++)
		puts[i] = begin_put("k", 40000);
	assert_int_equal(rpc->lists[LIST_PUT].last->shown.number, lengthof(puts));
	assert_true(terminate_request_forward(
		fixture->shm, &(TerminateRequest){.slot = fixture->slot, .request = lengthof(puts)},
		fixture->slot));
	turn();
	assert_int_equal(puts[lengthof(puts) - 1]->code, 1);
	for (size_t i = 0; i < lengthof(puts); i++)
	{
		serve_until(puts[i]);
		call_end(puts[i]);
	}
	/* An empty store has revision 1. */
	assert_int_equal(store_root(fixture->store)->revision, lengthof(puts));
}

/* A backend died while it wrote its order: nobody takes half of it. */
static void
half_an_order_is_none(void **state)
{
	TerminateRequest order = {.slot = fixture->slot, .generation = rpc->generation, .request = 1};
	uint32_t by = 0;

	(void) state;
	terminate_request_submit(fixture->shm, fixture->slot, &order);
	atomic_fetch_add(&fixture->shm->areas[fixture->slot]->end_change_count, 1);
	assert_false(terminate_request_next(fixture->shm, &by, &order));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(requests_are_shown_while_they_run),
		TEST(a_write_that_is_held_back_is_shown),
		TEST(the_oldest_requests_have_places),
		TEST(ranges_are_told_apart),
		TEST(only_the_named_request_is_cancelled),
		TEST(an_answer_that_nobody_takes_is_cancelled),
		TEST(the_right_administrator_is_named),
		TEST(a_cancelled_put_does_not_begin),
		TEST(half_an_order_is_none),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

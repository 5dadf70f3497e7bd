/*
 * test_rpc_budgets.c
 *	  What a backend refuses because a budget is used up.
 *
 * test/unit/api/test_rpc_budgets.c
 */
#include "rusd.h"

#include "../fixtures/rpc_fixture.h"
#include "admin.pb-c.h"
#include "storage/store/budget.h"

#include "../fixtures/cmocka_all.h"

static void
set_bytes(const char *prefix, uint64_t bytes)
{
	Rusdpb__BudgetSetRequest request = RUSDPB__BUDGET_SET_REQUEST__INIT;
	Client *client;

	request.prefix = data_of(bytes_of(prefix));
	request.bytes = bytes;
	client = call_begin("/rusdpb.Admin/BudgetSet", &request);
	serve_until(client);
	assert_int_equal(client->code, 0);
	call_end(client);
}

static void
expect_exceeded(Client *client, const char *prefix)
{
	char begin[64];

	snprintf(begin, sizeof(begin), "rusd: the budget of prefix %s is used up: ", prefix);
	assert_true(client->answered);
	assert_int_equal(client->code, 8);
	assert_int_equal(strncmp(client->text, begin, strlen(begin)), 0);
	assert_int_equal(serve(), 0);
	call_end(client);
}

static void
delete_now(const char *key)
{
	Etcdserverpb__DeleteRangeRequest request = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
	Client *client;

	request.key = data_of(bytes_of(key));
	client = call_begin("/etcdserverpb.KV/DeleteRange", &request);
	serve_until(client);
	assert_int_equal(client->code, 0);
	call_end(client);
}

/* What exists goes on as long as it does not grow, and deletions make room again. */
static void
full_prefix(void **state)
{
	(void) state;
	set_bytes("a/", 1000);
	put_now("a/1", 400);
	put_now("a/2", 400);
	expect_exceeded(begin_put("a/3", 400), "a/");
	expect_exceeded(begin_put("a/2", 600), "a/");
	put_now("a/2", 400);
	put_now("a/3", 10);
	put_now("b/1", 4000);
	delete_now("a/1");
	put_now("a/3", 300);
	expect_exceeded(begin_put("a/4", 400), "a/");
	set_bytes("a/", 5000);
	put_now("a/4", 400);
}

/* The length of a heartbeat's value differs by some bytes.  But such steps do not add up. */
static void
heartbeats_in_a_full_prefix(void **state)
{
	size_t length = 900;
	Client *client;
	int code = 0;

	(void) state;
	set_bytes("a/", 10000);
	put_now("a/1", 9000);
	put_now("a/2", length);
	expect_exceeded(begin_put("a/3", 100), "a/");
	expect_exceeded(begin_put("a/2", length + 100), "a/");
	for (int i = 0; i < 10; i++)
		put_now("a/2", length + 10 * (i % 2));
	while (code == 0)
	{
		client = begin_put("a/2", length += 10);
		serve_until(client);
		code = client->code;
		call_end(client);
	}
	assert_int_equal(code, 8);
	/* The budget is used up at 960 bytes, and that is more than a heartbeat grows. */
	assert_int_equal(length, 970);
	/* They also go on where the budget was set to less than what there is. */
	set_bytes("a/", 1000);
	put_now("a/2", 900);
	put_now("a/2", 901);
	expect_exceeded(begin_put("a/2", 1000), "a/");
}

/* A key counts in the budget of each of its prefixes. */
static void
prefix_in_a_prefix(void **state)
{
	(void) state;
	set_bytes("a/", 1000);
	set_bytes("a/b/", 700);
	put_now("a/b/1", 400);
	expect_exceeded(begin_put("a/b/2", 400), "a/b/");
	put_now("a/1", 400);
	expect_exceeded(begin_put("a/b/2", 150), "a/");
}

/* Requests that come at once see the same state, and count together, in each budget. */
static void
many_at_once(void **state)
{
	Client *clients[4];

	(void) state;
	set_bytes("a/", 1000);
	set_bytes("a/bcd/", 10000);
	for (size_t i = 0; i < lengthof(clients); i++)
	{
		char key[16];

		snprintf(key, sizeof(key), "a/bcd/%zu", i);
		clients[i] = begin_put(key, 400);
	}
	for (size_t i = 0; i < lengthof(clients); i++)
	{
		serve_until(clients[i]);
		assert_int_equal(clients[i]->code, i < 2 ? 0 : 8);
		call_end(clients[i]);
	}
}

/* Stored entries without ENTRY_CHECKS_BUDGETS were applied unchecked, and a replay does the same. */
static void
old_entries_are_applied_unchecked(void **state)
{
	(void) state;
	set_bytes("key/", 1000);
	for (uint32_t i = 0; i < 2; i++)
		assert_int_equal(numbered_put(fixture, i, 800).status, RUSD_OK);
}

/* This member may not know yet what another one has deleted.  So it refuses nothing before it has asked. */
static void
refusals_need_the_newest_state(void **state)
{
	Client *client;

	(void) state;
	set_bytes("a/", 1000);
	put_now("a/1", 800);
	control.reads_are_local = 0;
	set_control();
	client = begin_put("a/2", 800);
	front_rest(rpc);
	assert_false(client->answered);
	delete_now("a/1");
	assert_true(answer_read_index(RUSD_OK, 1));
	serve_until(client);
	assert_string_equal(client->text, "");
	call_end(client);
	client = begin_put("a/3", 800);
	front_rest(rpc);
	assert_false(client->answered);
	assert_true(answer_read_index(RUSD_OK, 1));
	turn();
	expect_exceeded(client, "a/");
}

/* What raft refuses takes no room, also if nobody writes anything meanwhile. */
static void
refused_puts_are_forgotten(void **state)
{
	uint8_t bytes[PROPOSAL_PIECE_MAX];
	Client *client;

	(void) state;
	set_bytes("a/", 1000);
	client = begin_put("a/1", 800);
	(void) refuse_proposal(ENTRY_PUT, RUSD_TOO_MANY_REQUESTS, bytes);
	turn();
	assert_true(client->answered);
	assert_int_not_equal(client->code, 0);
	call_end(client);
	put_now("a/1", 800);
}

static void
expect_refusal(const char *user, size_t length, uint64_t bytes, uint64_t writes, int code)
{
	static uint8_t prefix[BUDGET_NAME_MAX + 1] = "a";
	Rusdpb__BudgetSetRequest request = RUSDPB__BUDGET_SET_REQUEST__INIT;
	Client *client;

	request.user = (char *) (uintptr_t) user;
	request.prefix = (ProtobufCBinaryData){length, prefix};
	request.bytes = bytes;
	request.writes = writes;
	client = call_begin("/rusdpb.Admin/BudgetSet", &request);
	assert_true(client->answered);
	assert_int_equal(client->code, code);
	call_end(client);
}

static void
bad_requests(void **state)
{
	(void) state;
	expect_refusal("", 0, 1, 0, 3);
	expect_refusal("", 1, 0, 0, 3);
	expect_refusal("", 1, 0, 1, 3);
	expect_refusal("", BUDGET_NAME_MAX + 1, 1, 0, 3);
	expect_refusal("ann", 0, 1, 0, 3);
	expect_refusal("ann", 0, 1, 1, 3);
	expect_refusal("ann", 1, 0, 1, 3);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(full_prefix),
		TEST(heartbeats_in_a_full_prefix),
		TEST(prefix_in_a_prefix),
		TEST(many_at_once),
		TEST(refusals_need_the_newest_state),
		TEST(refused_puts_are_forgotten),
		TEST(bad_requests),
		TEST(old_entries_are_applied_unchecked),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

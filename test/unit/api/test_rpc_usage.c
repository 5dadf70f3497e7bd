/*
 * test_rpc_usage.c
 *	  Admin.Usage: counts in slices that leave nothing pinned; what it refuses.  test_usage.c has the numbers.
 *
 * test/unit/api/test_rpc_usage.c
 */
#include "rusd.h"

#include "../fixtures/rpc_fixture.h"
#include "admin.pb-c.h"

#include "../fixtures/cmocka_all.h"

#define PATH "/rusdpb.Admin/Usage"
#define KEYS 5000

static void
put_pods(void)
{
	char key[64];

	for (int i = 0; i < KEYS; i++)
	{
		snprintf(key, sizeof(key), "/registry/%s/default/p%04d", i % 5 == 0 ? "pods" : "events", i);
		fixture_put(fixture, key, "value");
	}
	store_publish(fixture->store);
}

static Rusdpb__UsageRequest
make_request(void)
{
	Rusdpb__UsageRequest request = RUSDPB__USAGE_REQUEST__INIT;

	request.separator = data_of(bytes_of("/"));
	request.depth = 1;
	request.limit = 3;
	return request;
}

static void
expect_answer(Client *client, bool is_whole)
{
	Rusdpb__UsageResponse *response =
		rusdpb__usage_response__unpack(NULL, client->reply.length, client->reply.data);

	assert_non_null(response);
	assert_int_equal(response->header->member_id, MEMBER_ID);
	assert_int_equal(response->header->revision, KEYS + 1);
	assert_int_equal(response->total->keys, KEYS);
	assert_int_equal(response->group_count, 2);
	assert_int_equal(response->n_groups, 2);
	assert_string_equal(response->groups[0]->name, "events");
	assert_int_equal(response->groups[0]->keys, KEYS / 5 * 4);
	assert_string_equal(response->groups[1]->name, "pods");
	assert_int_equal(response->groups[1]->keys, KEYS / 5);
	assert_int_equal(response->n_keys, is_whole ? 3 : 0);
	rusdpb__usage_response__free_unpacked(response, NULL);
}

/* A backend that counts holds back no page between two turns, and a client that goes leaves nothing. */
static void
pins_nothing(void **state)
{
	Rusdpb__UsageRequest request = make_request();
	Client *client;
	int turns = 0;

	(void) state;
	put_pods();
	client = call_begin(PATH, &request);
	for (; !client->answered; turns++)
	{
		pass();
		assert_false(store_is_pinned(fixture->store));
	}
	assert_in_range(turns, 4, 20);
	expect_answer(client, true);
	call_end(client);
	client = call_begin(PATH, &request);
	pass();
	assert_false(client->answered);
	call_end(client);
}

static void
answers_at_once_about_live_keys(void **state)
{
	Rusdpb__UsageRequest request = make_request();
	Client *client;

	(void) state;
	put_pods();
	request.live_only = true;
	client = call_begin(PATH, &request);
	assert_true(client->answered);
	expect_answer(client, false);
	call_end(client);
}

static void
expect_refusal(const Rusdpb__UsageRequest *request, const char *text)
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
	Rusdpb__UsageRequest request = make_request();

	(void) state;
	request.depth = 17;
	expect_refusal(&request, "the depth is above 16");
	request = make_request();
	request.limit = 1001;
	expect_refusal(&request, "the limit is above 1000");
	request = make_request();
	request.prefix = (ProtobufCBinaryData){sizeof(prefix), prefix};
	expect_refusal(&request, "the prefix is longer than 1024 bytes");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(pins_nothing),
		TEST(answers_at_once_about_live_keys),
		TEST(refuses_what_is_too_much),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_rpc_json.c
 *	  The JSON gateway: paths, requests, answers of any size, streams.
 *
 * test/unit/api/test_rpc_json.c
 */
#include "rusd.h"

#include "../fixtures/rpc_fixture.h"
#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "v3election.pb-c.h"
#include "v3lock.pb-c.h"

#include "../fixtures/cmocka_all.h"

/* ---- a client ---- */

static NetHttp request;
static bool is_websocket;

static void
request_json(const char *method, const char *target, const char *body)
{
	request = (NetHttp){.method = method,
						.target = target,
						.body = {(const uint8_t *) body, strlen(body)},
						.is_websocket = is_websocket};
	arena_init(&request.arena, &budget.budget);
	http_status = 0;
	http_source = NULL;
	http_body[0] = '\0';
	tell_http(NET_HTTP, &request);
}

static void
post(const char *target, const char *body)
{
	request_json("POST", target, body);
}

/* The client sends its next message by WebSocket. */
static void
say_more(const char *body)
{
	request.body = (Bytes){(const uint8_t *) body, strlen(body)};
	tell_http(NET_HTTP_MESSAGE, &request);
	turn();
}

/* The client has received everything, or has gone. */
static void
end(void)
{
	http_close_source();
	tell_http(NET_HTTP_CLOSED, &request);
	arena_destroy(&request.arena);
	http_request_headers = "";
}

/* Lets raft and the applier work until the call is answered. */
static void
wait_for_answer(void)
{
	for (int i = 0; i < 20 && http_status == 0 && http_source == NULL; i++)
	{
		turn();
		(void) serve();
	}
	turn();
}

static void
expect(const char *target, const char *body, int status, const char *text)
{
	post(target, body);
	wait_for_answer();
	assert_int_equal(http_status, status);
	if (strstr(http_body, text) == NULL)
		fail_msg("%s %s gave %s, not %s", target, body, http_body, text);
	end();
}

/* Takes the next piece of a stream, after some turns if need be. */
static size_t
next_piece(void)
{
	Status status = RUSD_AGAIN;
	size_t length = 0;

	for (int i = 0; i < 20 && status == RUSD_AGAIN; i++)
	{
		pass();
		status = http_next_piece(&request, &length);
	}
	assert_int_equal(status, RUSD_OK);
	return length;
}

static void
expect_line(const char *text)
{
	size_t length = next_piece();

	assert_int_equal(http_body[length - 1], '\n');
	if (strstr(http_body, text) == NULL)
		fail_msg("the line is %s, not %s", http_body, text);
}

static void
change(const char *value)
{
	(void) fixture_put(fixture, "a", value);
	publish();
	http_resumed = false;
	pass();
	assert_true(http_resumed);
}

static int64_t
watchers(void)
{
	return atomic_load_explicit(&rpc->area->gauges[GAUGE_WATCHERS], memory_order_relaxed);
}

/* ---- tests ---- */

static void
put_and_range(void **state)
{
	(void) state;
	expect("/v3/kv/put", "{\"key\":\"YQ==\",\"value\":\"Yg==\"}", 200, "\"revision\":\"2\"");
	assert_non_null(strstr(http_headers, "Content-Type: application/json\r\n"));
	assert_non_null(strstr(http_headers, "Grpc-Metadata-Content-Type: application/grpc\r\n"));
	assert_non_null(strstr(http_headers, "Access-Control-Allow-Origin: *\r\n"));
	expect("/v3beta/kv/range?x", "{\"key\":\"YQ==\"} and what follows", 200,
		   "\"kvs\":[{\"key\":\"YQ==\",\"create_revision\":\"2\",\"mod_revision\":\"2\","
		   "\"version\":\"1\",\"value\":\"Yg==\"}],\"count\":\"1\"}");
	assert_int_equal(handled(METHOD_RANGE, 0), 1); /* [rpc-8] */
}

/* The answer is the same text, whatever its size. */
static void
large_answer(void **state)
{
	size_t length, total = 0, pieces = 0;
	size_t before;
	Status status;

	(void) state;
	put_now("a", 30000);
	put_now("b", 30000);
	before = budget.taken;
	post("/v3/kv/range", "{\"key\":\"YQ==\",\"range_end\":\"AA==\"}");
	wait_for_answer();
	assert_non_null(http_source);
	while (http_source != NULL && (status = http_next_piece(&request, &length)) == RUSD_OK)
	{
		total += length;
		pieces++;
		assert_int_equal(http_status, 200);
		/* [rpc-15]: less than one value.  The range reader holds three cells. */
		assert_in_range(budget.taken - before, 0, 18 * 1024 + 3 * TREE_INLINE_MAX);
	}
	assert_int_equal(http_body[length - 1], '}');
	assert_true(pieces > 1);
	/* 30000 bytes are 40000 of base64; the rest is what stands around them. */
	assert_in_range(total, 2 * 40000 + 100, 2 * 40000 + 500);
	end();
}

static void
refusals(void **state)
{
	(void) state;
	expect("/v3/nothing", "{}", 404, "{\"code\":5,\"message\":\"Not Found\"}");
	expect("/v3/kv/rang", "{}", 404, "{\"code\":5,\"message\":\"Not Found\"}");
	expect("/v3/kv/range", "{\"key\":5}", 400, "{\"code\":3,\"message\":\"");
	expect("/v3/kv/range", "[]", 400, "{\"code\":3,\"message\":\"");
	expect("/v3/kv/range", "", 400, "{\"code\":3,\"message\":\"etcdserver: key is not provided\"}");
	expect("/v3/lease/revoke", "{\"ID\":1}", 404,
		   "{\"code\":5,\"message\":\"etcdserver: requested lease not found\"}");
	/* The cluster has done what it was asked, so this counts as no failure of it. */
	assert_int_equal(atomic_load(&rpc->area->counters[COUNTER_PROPOSALS_FAILED]), 0);
	request_json("GET", "/v3/kv/range", "");
	assert_int_equal(http_status, 501);
	assert_string_equal(http_body, "{\"code\":12,\"message\":\"Method Not Allowed\"}");
	end();
	http_request_headers = "grpc-timeout: 5x\n";
	expect("/v3/kv/range", "{\"key\":\"YQ==\"}", 400, "{\"code\":3,\"message\":\"");
}

static bool
is_nearly_used_up(MemoryBudget *memory, NewWork work)
{
	(void) work;
	(void) memory;
	return true;
}

/* D14: the last memory of a connection is for what has begun. */
static void
nothing_begins_on_the_last_memory(void **state)
{
	(void) state;
	budget.budget.refuses_new = is_nearly_used_up;
	expect("/v3/kv/range", "{\"key\":\"YQ==\"}", 429, "{\"code\":8,\"message\":\"");
	budget.budget.refuses_new = NULL;
	expect("/v3/kv/range", "{\"key\":\"YQ==\"}", 200, "{\"header\":");
}

/* Each JSON value is one request.  The stream ends at the first value that is broken. */
static void
keepalive_reads_one_value_after_the_other(void **state)
{
	size_t length;

	(void) state;
	expect("/v3/lease/keepalive", "{\"ID\":", 400, "{\"code\":3,\"message\":\"");
	post("/v3/lease/keepalive", "");
	turn();
	assert_int_equal(http_next_piece(&request, &length), RUSD_END);
	assert_int_equal(request.status, 200);
	end();
}

static void
watch_has_a_line_for_each_message(void **state)
{
	static char value[60001];
	size_t length;

	(void) state;
	post("/v3/watch", "{\"create_request\":{\"key\":\"YQ==\"}}");
	expect_line("{\"result\":{\"header\":{");
	assert_non_null(strstr(http_body, "\"created\":true}}\n"));
	assert_int_equal(http_status, 200);
	assert_int_equal(http_next_piece(&request, &length), RUSD_AGAIN);
	change("short");
	expect_line("\"events\":[{\"kv\":{\"key\":\"YQ==\"");

	/* A long one is one piece, and its newline the next. */
	memset(value, 'v', sizeof(value) - 1);
	change(value);
	length = next_piece();
	assert_in_range(length, 80000, 80500);
	assert_memory_equal(http_body, "{\"result\":{", 11);
	assert_string_equal(http_body + length - 5, "}}]}}");
	assert_int_equal(next_piece(), 1);
	assert_string_equal(http_body, "\n");

	/* Its client goes, and with it the watch. */
	assert_int_equal(watchers(), 1);
	end();
	assert_int_equal(watchers(), 0);
}

/* By WebSocket: a message is one request or several, lines have no end, and one message is never in two pieces. */
static void
requests_come_message_by_message(void **state)
{
	static char value[60001];
	size_t length;

	(void) state;
	is_websocket = true;
	post("/v3/watch", "{\"create_request\":{\"key\":\"YQ==\"}}");
	length = next_piece();
	assert_string_equal(http_body + length - 16, "\"created\":true}}");
	assert_int_equal(http_messages_wanted, 1);
	say_more("");
	assert_int_equal(http_messages_wanted, 2);
	say_more("{\"create_request\":{\"key\":\"Yg==\"}} {\"create_request\":{\"key\":\"Yw==\"}}");
	(void) next_piece();
	assert_non_null(strstr(http_body, "\"watch_id\":\"1\",\"created\":true}}"));
	(void) next_piece();
	assert_non_null(strstr(http_body, "\"watch_id\":\"2\",\"created\":true}}"));
	assert_int_equal(http_messages_wanted, 3);
	memset(value, 'v', sizeof(value) - 1);
	change(value);
	length = next_piece();
	assert_in_range(length, 80000, 80500);
	assert_string_equal(http_body + length - 5, "}}]}}");
	assert_int_equal(http_next_piece(&request, &length), RUSD_AGAIN);
	end();
	is_websocket = false;
}

static void
stream_ends_with_an_error(void **state)
{
	(void) state;
	http_request_headers = "grpc-timeout: 2S\n";
	post("/v3/watch", "{\"create_request\":{\"key\":\"YQ==\"}}");
	expect_line("\"created\":true");
	later(3 * SECOND);
	expect_line("{\"error\":{\"code\":4,\"message\":\"context deadline exceeded\"}}\n");
	assert_null(http_source);
	assert_int_equal(http_status, 200);
	end();

	/* No message was sent yet, so the error is the status of the answer. */
	http_request_headers = "grpc-metadata-hasleader: true\n";
	control.leader_id = 0;
	set_control();
	expect("/v3/watch", "{\"create_request\":{\"key\":\"YQ==\"}}", 503,
		   "{\"error\":{\"code\":14,\"message\":\"etcdserver: no leader\"}}\n");
}

/* HTTP-30: all methods but two have a path, and each path an answer. */
static void
every_method_has_a_path(void **state)
{
	static const ProtobufCServiceDescriptor *const services[] = {
		&etcdserverpb__kv__descriptor,          &etcdserverpb__watch__descriptor,
		&etcdserverpb__lease__descriptor,       &etcdserverpb__cluster__descriptor,
		&etcdserverpb__maintenance__descriptor, &etcdserverpb__auth__descriptor,
		&v3electionpb__election__descriptor,    &v3lockpb__lock__descriptor,
	};
	static const struct
	{
		const ProtobufCServiceDescriptor *service;
		const char *method;
	} paths[] = {
#define RUSD_PATH(path, service, method) {&service##__descriptor, method},
#include "api/rpc/pathlist.h"
#undef RUSD_PATH
	};

	(void) state;
	for (size_t i = 0; i < lengthof(services); i++)
		for (unsigned m = 0; m < services[i]->n_methods; m++)
		{
			const char *name = services[i]->methods[m].name;
			bool found = strcmp(name, "RangeStream") == 0;

			for (size_t p = 0; p < lengthof(paths); p++)
				found |= paths[p].service == services[i] && strcmp(paths[p].method, name) == 0;
			if (!found)
				fail_msg("%s has no path", name);
		}
	for (size_t p = 0; p < lengthof(paths); p++)
		assert_non_null(
			protobuf_c_service_descriptor_get_method_by_name(paths[p].service, paths[p].method));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(put_and_range),
		TEST(large_answer),
		TEST(refusals),
		TEST(nothing_begins_on_the_last_memory),
		TEST(keepalive_reads_one_value_after_the_other),
		TEST(watch_has_a_line_for_each_message),
		TEST(requests_come_message_by_message),
		TEST(stream_ends_with_an_error),
		TEST(every_method_has_a_path),
	};

	return cmocka_run_group_tests_name("rpc_json", tests, NULL, NULL);
}

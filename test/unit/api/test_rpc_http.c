/*
 * test_rpc_http.c
 *	  HTTP for operators and for other members: health, versions, metrics, members, hashes.
 *
 * test/unit/api/test_rpc_http.c
 */
#include "rusd.h"

#include "storage/wal/recovery.h"

#include "../fixtures/rpc_fixture.h"

#include "../fixtures/cmocka_all.h"

static int
http_with(const char *method, const char *target, const char *body)
{
	NetHttp request = {.method = method, .target = target, .body = bytes_of(body)};

	http_status = 0;
	tell_http(NET_HTTP, &request);
	/* A hash takes several steps. */
	for (int i = 0; i < 4 && http_status == 0; i++)
		turn();
	tell_http(NET_HTTP_CLOSED, &request);
	arena_destroy(&request.arena);
	return http_status;
}

static int
http(const char *method, const char *target)
{
	return http_with(method, target, "");
}

static void
test_http(void **state)
{
	NetHttp waiting = {.method = "GET", .target = "/health"};
	EntryAlarm alarm = {.action = 1, .alarm = 2, .member_id = 9};

	(void) state;
	assert_int_equal(http("GET", "/health"), 200);
	assert_string_equal(http_body, "{\"health\":\"true\",\"reason\":\"\"}");
	assert_int_equal(http("GET", "/health?x=1&serializable=true"), 200);
	assert_int_equal(http("HEAD", "/health"), 405);
	assert_non_null(strstr(http_headers, "Allow: GET\r\n"));
	assert_int_equal(http("GET", "/version"), 200);
	assert_string_equal(
		http_body, "{\"etcdserver\":\"3.7.1\",\"etcdcluster\":\"3.7.0\",\"storage\":\"3.7.0\"}");
	assert_int_equal(http("OPTIONS", "/anything"), 200);
	assert_non_null(strstr(http_headers, "Access-Control-Allow-Origin: *\r\n"));
	assert_int_equal(http("GET", "/healthy"), 404);
	assert_string_equal(http_body, "404 page not found\n");
	assert_int_equal(http("GET", "/debug/pprof/heap"), 404);
	config.enable_pprof = true;
	assert_int_equal(http("GET", "/debug/pprof/heap"), 501);
	assert_non_null(strstr(http_body, "perf(1)"));
	config.enable_pprof = false;
	assert_int_equal(http("GET", "/readyz?verbose"), 200);
	assert_string_equal(http_body, "[+]data_corruption ok\n[+]serializable_read "
								   "ok\n[+]linearizable_read ok\n[+]non_learner ok\nok\n");
	control.is_learner = 1;
	set_control();
	assert_int_equal(http("GET", "/readyz"), 503);
	config.learner_serves = true;
	assert_int_equal(http("GET", "/readyz"), 200);
	config.learner_serves = false;
	control.is_learner = 0;
	set_control();
	assert_int_equal(http("GET", "/livez"), 200);
	assert_string_equal(http_body, "ok\n");
	assert_int_equal(http("GET", "/metrics"), 200);
	assert_non_null(strstr(http_body, "\netcd_server_has_leader 1\n"));
	/* Without a quorum a linearizable health check waits, and fails after T_req. */
	control.reads_are_local = 0;
	set_control();
	http_status = 0;
	tell_http(NET_HTTP, &waiting);
	assert_int_equal(http_status, 0);
	assert_int_equal(http("GET", "/health?serializable=true"), 200);
	assert_int_equal(http("GET", "/livez/serializable_read"), 200);
	http_status = 0;
	now_ns = clock_os.monotonic_ns(&clock_os);
	later(7 * SECOND);
	assert_int_equal(http_status, 503);
	assert_string_equal(
		http_body,
		"{\"health\":\"false\",\"reason\":\"RANGE ERROR:etcdserver: request timed out\"}\n");
	tell_http(NET_HTTP_CLOSED, &waiting);
	arena_destroy(&waiting.arena);
	control.leader_id = 0;
	set_control();
	assert_int_equal(http("GET", "/health"), 503);
	assert_string_equal(http_body, "{\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}\n");
	/* Alarms come first. */
	fixture_entry(fixture, ENTRY_ALARM, &alarm, sizeof(alarm));
	store_publish(fixture->store);
	assert_int_equal(http("GET", "/health"), 503);
	assert_string_equal(http_body, "{\"health\":\"false\",\"reason\":\"ALARM CORRUPT\"}\n");
	assert_int_equal(http("GET", "/health?serializable=true&exclude=NOSPACE"), 503);
	assert_int_equal(http("GET", "/health?serializable=true&exclude=NOSPACE&exclude=COR%52UPT"),
					 200);
	assert_int_equal(http("GET", "/readyz?exclude=linearizable_read"), 503);
	assert_string_equal(http_body, "[-]data_corruption failed: alarm activated: "
								   "CORRUPT\n[+]serializable_read ok\n[+]non_learner ok\n\n");
}

/*
 * The health page tells what is wrong with the store, even if the state of authentication cannot be
 * read.
 */
static void
test_http_of_a_damaged_store(void **state)
{
	(void) state;
	assert_int_equal(system_put(fixture->store, "auth", (Bytes){0}, bytes_of("x")), RUSD_OK);
	store_publish(fixture->store);
	shm_auth_write(fixture->shm, &(RootAuth){.since = 0});
	assert_int_equal(http("GET", "/livez"), 503);
	assert_string_equal(http_body, "[-]serializable_read failed: stored data is damaged\n\n");
}

/*
 * A new member may ask this one for its cluster before raft has published anything.  Recovery has
 * found out the answer.
 */
static void
test_members_before_raft(void **state)
{
	NetHttp request = {.method = "GET", .target = "/members"};
	const EntryMember added = {.member_id = 0x4711, .action = MEMBER_ADD, .max_learners = 1};
	uint8_t entry[sizeof(added) + 4] = {0}; /* without a name and URLs */

	(void) state;
	rpc->listener = LISTENER_PEER;
	fixture->shm->recovered->cluster_id = 0x4711;
	control = (ControlState){0};
	set_control();
	/* Until this member has applied its own entry, there is nothing to tell. */
	http_status = 0;
	tell_http(NET_HTTP, &request);
	turn();
	assert_int_equal(http_status, 0);
	memcpy(entry, &added, sizeof(added));
	assert_int_equal(fixture_entry(fixture, ENTRY_MEMBER, entry, sizeof(entry)).status, RUSD_OK);
	publish();
	turn();
	assert_int_equal(http_status, 200);
	assert_non_null(strstr(http_headers, "X-Etcd-Cluster-ID: 4711\r\n"));
	assert_non_null(strstr(http_body, "{\"id\":\"4711\""));
	tell_http(NET_HTTP_CLOSED, &request);
	arena_destroy(&request.arena);
}

static void
expect_hash(const char *request, int status, const char *answer)
{
	assert_int_equal(http_with("GET", "/members/hashkv", request), status);
	assert_string_equal(http_body, answer);
}

/* The answers of etcd 3.7.4 to the same requests after the same two puts. */
static void
test_hash_for_members(void **state)
{
	(void) state;
	rpc->listener = LISTENER_PEER;
	fixture->shm->recovered->cluster_id = 0xac3fda0a0b204aa5;
	fixture->shm->recovered->member_id = 0x4711;
	(void) fixture_put(fixture, "a", "b");
	(void) fixture_put(fixture, "a", "c");
	store_publish(fixture->store);
	expect_hash("{}", 200,
				"{\"header\":{\"revision\":3},\"hash\":2695939337,\"compact_revision\":-1,\"hash_"
				"revision\":3}");
	assert_non_null(strstr(http_headers, "X-Etcd-Cluster-ID: ac3fda0a0b204aa5\r\n"));
	assert_non_null(strstr(http_headers, "X-Server-From: 4711\r\n"));
	expect_hash("{\"revision\":2}", 200,
				"{\"header\":{\"revision\":3},\"hash\":3628877040,\"compact_revision\":-1,\"hash_"
				"revision\":2}");
	expect_hash("{\"revision\":200}", 400, "mvcc: required revision is a future revision\n");
	expect_hash("", 400, "error unmarshalling request\n");
	expect_hash("x", 400, "error unmarshalling request\n");
	expect_hash("{\"revision\":3} x", 400, "error unmarshalling request\n");
	assert_int_equal(http_with("POST", "/members/hashkv", "{}"), 405);
	assert_non_null(strstr(http_headers, "Allow: GET\r\n"));
	http_request_headers = "x-etcd-cluster-id: 12\n";
	expect_hash("{}", 412, "cluster ID mismatch\n");
	http_request_headers = "x-etcd-cluster-id: ac3fda0a0b204aa5\n";
	assert_int_equal(http_with("GET", "/members/hashkv", "{}"), 200);
	http_request_headers = "";
	rpc->listener = LISTENER_CLIENT;
	assert_int_equal(http_with("GET", "/members/hashkv", "{}"), 404);
}

/*
 * HTTP-3: the metrics listener asks for no user and no allowed origin, and answers from the start.
 */
static void
test_metrics_listener(void **state)
{
	static const char *const others[] = {"/version", "/members", "/v3/kv/range", "/", "/healthy"};

	(void) state;
	rpc->listener = LISTENER_METRICS;
	config.host_whitelist = "somebody.else";
	assert_int_equal(http("GET", "/health"), 200);
	assert_null(strstr(http_headers, "Access-Control"));
	assert_int_equal(http("GET", "/livez"), 200);
	assert_int_equal(http("GET", "/readyz/non_learner"), 200);
	assert_int_equal(http("POST", "/metrics"), 200);
	assert_int_equal(http("OPTIONS", "/health"), 405);
	for (size_t i = 0; i < lengthof(others); i++)
		assert_int_equal(http("GET", others[i]), 404);
	assert_int_equal(http("GET", "//health"), 307);
	assert_string_equal(http_headers, "Location: /health\r\n");
	assert_null(method_of("/etcdserverpb.KV/Range"));
	control = (ControlState){0};
	set_control();
	assert_int_equal(http("GET", "/health"), 503);
	assert_string_equal(http_body, "{\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}\n");
	assert_int_equal(http("GET", "/livez"), 200);
	assert_int_equal(http("GET", "/metrics"), 200);
	assert_non_null(strstr(http_body, "\netcd_server_has_leader 0\n"));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_http),
		TEST(test_http_of_a_damaged_store),
		TEST(test_members_before_raft),
		TEST(test_hash_for_members),
		TEST(test_metrics_listener),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

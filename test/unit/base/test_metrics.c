/*
 * test_metrics.c
 *	  The text of /metrics: counters of all slots and of those that have ended, gauges, its length.
 *
 * test/unit/base/test_metrics.c
 */
#include "rusd.h"

#include <math.h>
#include <unistd.h>

#include "api/rpc/methods.h"
#include "base/activity/metrics.h"
#include "base/activity/procinfo.h"
#include "base/ipc/area.h"
#include "base/ipc/control.h"
#include "base/ipc/positions.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/port/clock.h"
#include "base/utils/config.h"

#include "../fixtures/cmocka_all.h"

static const MetricsOfStore store = {
	.cluster_version = "3.7.0", .keys = 12, .quota = UINT64_C(2147483648), .quota_used = 5000};
static Shm *shm;
static char text[2 * 256 * 1024];

static int
setup(void **state)
{
	ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + 3,
						.wal_buffer_bytes = 64 * 1024,
						.wal_segment_bytes = 64 * 1024,
						.frame_count = 100};
	ControlState control = {.member_id = 0xabc,
							.leader_id = 0xabc,
							.role = ROLE_LEADER,
							.commit_index = 7,
							.last_index = 9};
	RootState root = {
		.revision = 5, .compacted = 3, .pages_end = 20, .pages_used = 10, .pages_free = 80};

	(void) state;
	assert_int_equal(shm_create(&layout, false, &shm), RUSD_OK);
	shm_control_write(shm, &control);
	atomic_store(&shm->positions->size_pages, 20);
	config.election_timeout = 1000;
	config.metrics = "basic";
	atomic_store(&shm->control->loop_ns,
				 clock_os.monotonic_ns(&clock_os) + UINT64_C(3600000000000));
	shm_root_write(shm, &root);
	return 0;
}

static int
teardown(void **state)
{
	(void) state;
	shm_destroy(shm);
	return 0;
}

/*
 * Returns the value of the line with this name and these labels.  Fails if there is none or more
 * than one.
 */
static double
value_of(const char *name)
{
	char line[512];
	const char *found;

	snprintf(line, sizeof(line), "\n%s ", name);
	found = strstr(text, line);
	if (found == NULL)
	{
		fail_msg("no line %s", name);
		return 0;
	}
	if (strstr(found + 1, line) != NULL)
		fail_msg("twice: %s", name);
	return strtod(found + strlen(line), NULL);
}

static void
expect(const char *name, double value)
{
	if (fabs(value_of(name) - value) > 1e-9)
		fail_msg("%s is %f, not %f", name, value_of(name), value);
}

static void
scrape(void)
{
	size_t length = metrics_text(shm, &store, text, sizeof(text));

	assert_true(length < sizeof(text));
	assert_int_equal(strlen(text), length);
}

static void
test_counters(void **state)
{
	uint32_t slot = PROC_ESSENTIAL_COUNT;

	(void) state;
	count(shm->areas[slot], COUNTER_PUTS, 3);
	/* A free slot adds nothing. */
	scrape();
	expect("etcd_mvcc_put_total", 0);
	atomic_store(&shm->heads[slot].state, SLOT_LIVE);
	atomic_store(&shm->heads[slot + 1].state, SLOT_DEAD);
	count(shm->areas[slot + 1], COUNTER_PUTS, 20);
	atomic_store(&shm->ended_counters[COUNTER_PUTS], 100);
	scrape();
	expect("etcd_mvcc_put_total", 123); /* [activity-2] */
	expect("etcd_mvcc_range_total", 0);
}

static void
test_methods(void **state)
{
	uint32_t slot = PROC_ESSENTIAL_COUNT;

	(void) state;
	atomic_store(&shm->heads[slot].state, SLOT_LIVE);
	count_started(shm->areas[slot], METHOD_PUT);
	count_started(shm->areas[slot], METHOD_PUT);
	count_started(shm->areas[slot], METHOD_HEALTH_LIST);
	count(shm->areas[slot], call_counter(METHOD_PUT, CALLS_HANDLED), 1);
	count(shm->areas[slot], call_counter(METHOD_PUT, CALLS_HANDLED + 16), 1);
	count(shm->areas[slot], call_counter(METHOD_PUT, CALLS_RECEIVED), 3);
	count(shm->areas[slot], call_counter(METHOD_PUT, CALLS_SENT), 4);
	count(shm->areas[slot], call_counter(METHOD_HEALTH_LIST, CALLS_HANDLED), 1);
	scrape();
#define PUT_LABELS "grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"}"
	expect("grpc_server_started_total{" PUT_LABELS, 2);
	expect("grpc_server_handled_total{grpc_code=\"OK\"," PUT_LABELS, 1);
	expect("grpc_server_handled_total{grpc_code=\"Unauthenticated\"," PUT_LABELS, 1);
	expect("grpc_server_handled_total{grpc_code=\"Unavailable\"," PUT_LABELS, 0);
	expect("grpc_server_msg_received_total{" PUT_LABELS, 3);
	expect("grpc_server_msg_sent_total{" PUT_LABELS, 4);
	expect("grpc_server_handled_total{grpc_code=\"OK\",grpc_method=\"List\",grpc_service=\"grpc."
		   "health.v1.Health\",grpc_type=\"unary\"}",
		   1);
}

/* The bounds are etcd's.  Without --metrics=extensive these lines are missing. */
static void
test_call_times(void **state)
{
	uint32_t slot = PROC_ESSENTIAL_COUNT;

	(void) state;
	atomic_store(&shm->heads[slot].state, SLOT_LIVE);
	scrape();
	assert_null(strstr(text, "grpc_server_handling_seconds"));
	config.metrics = "extensive";
	count_started(shm->areas[slot], METHOD_PUT);
	observe_call(shm->areas[slot], METHOD_PUT, 5000000);
	observe_call(shm->areas[slot], METHOD_PUT, 5000001);
	observe_call(shm->areas[slot], METHOD_PUT, UINT64_C(10000000000));
	observe_call(shm->areas[slot], METHOD_PUT, UINT64_C(10000000001));
	scrape();
#define PUT_BUCKET(bound)                                                                          \
	"grpc_server_handling_seconds_bucket{grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\","    \
	"grpc_type=\"unary\",le=\"" bound "\"}"
	expect(PUT_BUCKET("0.005"), 1);
	expect(PUT_BUCKET("0.01"), 2);
	expect(PUT_BUCKET("0.025"), 2);
	expect(PUT_BUCKET("0.05"), 2);
	expect(PUT_BUCKET("0.1"), 2);
	expect(PUT_BUCKET("0.25"), 2);
	expect(PUT_BUCKET("0.5"), 2);
	expect(PUT_BUCKET("1"), 2);
	expect(PUT_BUCKET("2.5"), 2);
	expect(PUT_BUCKET("5"), 2);
	expect(PUT_BUCKET("10"), 3);
	expect(PUT_BUCKET("+Inf"), 4);
	expect("grpc_server_handling_seconds_count{" PUT_LABELS, 4);
	expect("grpc_server_handling_seconds_sum{" PUT_LABELS, 20.010000002);
}

static void
test_histograms(void **state)
{
	BackendArea *area = shm->areas[PROC_WALWRITER];

	(void) state;
	atomic_store(&shm->heads[PROC_WALWRITER].state, SLOT_LIVE);
	observe(area, WAL_FSYNC, 1000000);
	observe(area, WAL_FSYNC, 1000001);
	observe(area, WAL_FSYNC, UINT64_C(3000000000));
	observe(area, WAL_FSYNC, UINT64_C(60000000000));
	scrape();
#define FSYNC "etcd_disk_wal_fsync_duration_seconds"
	expect(FSYNC "_bucket{le=\"0.001\"}", 1);
	expect(FSYNC "_bucket{le=\"0.002\"}", 2);
	expect(FSYNC "_bucket{le=\"2.048\"}", 2);
	expect(FSYNC "_bucket{le=\"4.096\"}", 3);
	expect(FSYNC "_bucket{le=\"8.192\"}", 3);
	expect(FSYNC "_bucket{le=\"+Inf\"}", 4);
	expect(FSYNC "_count", 4);
	expect(FSYNC "_sum", 63.002000001);
	expect("etcd_disk_wal_write_duration_seconds_count", 0);
}

/* The bounds are in seconds. */
static void
test_lease_ttls(void **state)
{
	BackendArea *area = shm->areas[PROC_APPLIER];

	(void) state;
	atomic_store(&shm->heads[PROC_APPLIER].state, SLOT_LIVE);
	observe(area, LEASE_TTL, 60);
	observe(area, LEASE_TTL, UINT64_C(9000000000));
	observe(area, LEASE_TTL, UINT64_C(9000000000));
	observe(area, LEASE_TTL, UINT64_C(9000000000));
	scrape();
#define TTL "etcd_debugging_lease_ttl_total"
	expect(TTL "_bucket{le=\"32\"}", 0);
	expect(TTL "_bucket{le=\"64\"}", 1);
	expect(TTL "_bucket{le=\"8.388608e+06\"}", 1);
	expect(TTL "_bucket{le=\"+Inf\"}", 4);
	expect(TTL "_sum", 27000000060.0);
}

/* Go writes these numbers so (strconv.FormatFloat with 'g', -1, 64). */
static void
test_numbers(void **state)
{
	static const struct
	{
		uint64_t ns;
		const char *seconds;
	} sums[] = {{1, "1e-09"},
				{99000, "9.9e-05"},
				{123456, "0.000123456"},
				{350000, "0.00035"},
				{63002000001, "63.002000001"},
				{100000500000000, "100000.5"},
				{999999999999999, "999999.999999999"},
				{1000000000000001, "1.000000000000001e+06"},
				{1234567500000000, "1.2345675e+06"}};
	static const struct
	{
		int64_t value;
		const char *text;
	} values[] = {{0, "0"},
				  {-1, "-1"},
				  {999999, "999999"},
				  {1000000, "1e+06"},
				  {1234567, "1.234567e+06"},
				  {8589934592, "8.589934592e+09"},
				  {9007199254740991, "9.007199254740991e+15"},
				  {INT64_MAX, "9.223372036854776e+18"}};
	char line[128];

	(void) state;
	for (size_t i = 0; i < lengthof(sums); i++)
	{
		atomic_store(&shm->ended_counters[HISTOGRAM_END_WAL_FSYNC], sums[i].ns);
		scrape();
		snprintf(line, sizeof(line), "\n" FSYNC "_sum %s\n", sums[i].seconds);
		if (strstr(text, line) == NULL)
			fail_msg("no line %s", line);
	}
	for (size_t i = 0; i < lengthof(values); i++)
	{
		MetricsOfStore other = store;

		other.quota = values[i].value;
		(void) metrics_text(shm, &other, text, sizeof(text));
		snprintf(line, sizeof(line), "\netcd_server_quota_backend_bytes %s\n", values[i].text);
		if (strstr(text, line) == NULL)
			fail_msg("no line %s", line);
	}
}

/* Gauges for what a process has at present fall when it ends. */
static void
test_listed_gauges(void **state)
{
	uint32_t slot = PROC_ESSENTIAL_COUNT;

	(void) state;
	atomic_store(&shm->heads[slot].state, SLOT_LIVE);
	atomic_store(&shm->heads[slot + 1].state, SLOT_LIVE);
	gauge_add(shm->areas[slot], GAUGE_WATCHERS, 5);
	gauge_add(shm->areas[slot + 1], GAUGE_WATCHERS, 4);
	gauge_add(shm->areas[slot], GAUGE_WATCHERS, -2);
	scrape();
	expect("etcd_debugging_mvcc_watcher_total", 7);
	expect("etcd_debugging_mvcc_watch_stream_total", 0);
	slot_mark_dead(shm, slot);
	scrape();
	expect("etcd_debugging_mvcc_watcher_total", 4);
}

/*
 * Lines exist for each member of the configuration, and for each one that a link has counted, even
 * if it was removed.
 */
static void
test_peers(void **state)
{
	RaftConfiguration configuration = {.member_count = 2,
									   .members = {{.id = 0xabc}, {.id = 0xdef}}};
	RaftConfiguration alone = {.member_count = 1, .members = {{.id = 0xabc}}};
	uint32_t slot = PROC_ESSENTIAL_COUNT;
	BackendArea *area;
	Shm *node = shm;
	ShmLayout layout = node->layout;

	(void) state;
	layout.link_slots = 2;
	assert_int_equal(shm_create(&layout, false, &shm), RUSD_OK);
	shm_control_write(shm, &(ControlState){.member_id = 0xabc});
	shm_configuration_write(shm, &alone);
	scrape();
	expect("etcd_network_known_peers{Local=\"abc\",Remote=\"abc\"}", 1);
	shm_configuration_write(shm, &configuration);
	area = shm->areas[slot];
	atomic_store(&shm->heads[slot].state, SLOT_LIVE);
	atomic_store(&shm->heads[slot].link, LINK_CONTROL);
	atomic_store(&area->counted_member, 0xdef);
	count_peer(area, PEER_SENT_BYTES, 5);
	count_peer(area, PEER_SENDS_BEGUN, 3);
	count_peer(area, PEER_SENDS_DONE, 1);
	count_peer(area, PEER_SENDS_FAILED, 1);
	observe_peer(area, ROUND_TRIP, 150000);
	atomic_store(&shm->ended_peers[0].member_id, 0x77);
	atomic_store(&shm->ended_peers[0].counters[PEER_SENDS_BEGUN], 4);
	atomic_store(&shm->ended_peers[1].member_id, 0xdef);
	atomic_store(&shm->ended_peers[1].counters[PEER_SENT_BYTES], 100);
	scrape();
	expect("etcd_network_peer_sent_bytes_total{To=\"def\"}", 105);
	expect("etcd_network_peer_sent_bytes_total{To=\"77\"}", 0);
	expect("etcd_network_known_peers{Local=\"abc\",Remote=\"abc\"}", 1);
	expect("etcd_network_known_peers{Local=\"abc\",Remote=\"def\"}", 1);
	expect("etcd_network_known_peers{Local=\"abc\",Remote=\"77\"}", 0);
	expect("etcd_network_active_peers{Local=\"abc\",Remote=\"def\"}", 0);
	expect("etcd_network_snapshot_send_inflights_total{To=\"def\"}", 1);
	expect("etcd_network_snapshot_send_failures{To=\"def\"}", 1);
	/* The processes were killed.  What they had counted still counts. */
	expect("etcd_network_snapshot_send_failures{To=\"77\"}", 4);
	expect("etcd_network_peer_round_trip_time_seconds_bucket{To=\"def\",le=\"0.0001\"}", 0);
	expect("etcd_network_peer_round_trip_time_seconds_bucket{To=\"def\",le=\"0.0002\"}", 1);
	expect("etcd_network_peer_round_trip_time_seconds_count{To=\"def\"}", 1);
	expect("etcd_network_peer_round_trip_time_seconds_sum{To=\"def\"}", 0.00015);
	atomic_store(&area->link_is_up, 1);
	/* The link ends.  What it has counted stays. */
	scrape();
	expect("etcd_network_active_peers{Local=\"abc\",Remote=\"def\"}", 1);
	slot_mark_dead(shm, slot);
	atomic_store(&shm->raft_acks[slot].generation, atomic_load(&shm->heads[slot].generation));
	atomic_store(&shm->applier_acks[slot].generation, atomic_load(&shm->heads[slot].generation));
	assert_true(slot_try_free(shm, slot));
	scrape();
	expect("etcd_network_peer_sent_bytes_total{To=\"def\"}", 105);
	expect("etcd_network_active_peers{Local=\"abc\",Remote=\"def\"}", 0);
	expect("etcd_network_snapshot_send_inflights_total{To=\"def\"}", 0);
	expect("etcd_network_snapshot_send_failures{To=\"def\"}", 2);
	shm_destroy(shm);
	shm = node;
}

static void
test_gauges(void **state)
{
	uint32_t slot = PROC_ESSENTIAL_COUNT;
	BackendArea *area = shm->areas[slot];

	(void) state;
	atomic_store(&shm->heads[slot].state, SLOT_LIVE);
	area_set_pin(area, 2, 9);
	area_set_pin(area, 7, 11);
	atomic_store(&area->hold_count, 3);
	atomic_store(&area->proposal_head, 96);
	atomic_store(&shm->ring_tails[slot].proposals, 32);
	atomic_store(&shm->claims[slot].memory_taken, 4096);
	scrape();
	expect("rusd_snapshot_pins", 2);
	expect("etcd_mvcc_db_open_read_transactions", 2);
	expect("rusd_result_pins", 3);
	expect("rusd_proposal_ring_bytes", 64);
	expect("rusd_backend_memory_bytes", 4096);
	expect("rusd_backends", 1);
	expect("rusd_slots_live", 1);
	expect("rusd_slots{state=\"free\"}", PROC_ESSENTIAL_COUNT + 2);
	expect("rusd_frames_free", 80);
	expect("rusd_frames_used", 20);
	expect("etcd_mvcc_db_total_size_in_bytes", 20 * 8192);
	expect("etcd_mvcc_db_total_size_in_use_in_bytes", 10 * 8192);
	expect("etcd_debugging_mvcc_current_revision", 5);
	expect("etcd_debugging_mvcc_compact_revision", 3);
	expect("etcd_debugging_mvcc_keys_total", 12);
	expect("etcd_server_has_leader", 1);
	/* raft stands still, so the state that it has published is too old. */
	atomic_store(&shm->control->loop_ns, 1);
	scrape();
	expect("etcd_server_has_leader", 0);
	expect("etcd_server_is_leader", 1);
	expect("etcd_server_proposals_committed_total", 7);
	expect("etcd_server_proposals_pending", 2);
	expect("etcd_server_id{server_id=\"abc\"}", 1);
	expect("etcd_cluster_version{cluster_version=\"3.7\"}", 1);
	expect("etcd_server_version{server_version=\"3.7.1\"}", 1);
	expect("etcd_server_quota_backend_bytes", 2147483648.0);
	expect("rusd_quota_used_bytes", 5000);
}

/* Every name has one HELP and one TYPE, before its lines. */
static void
test_format(void **state)
{
	char family[256] = "";
	char *line;
	char *rest = NULL;
	int families = 0;

	(void) state;
	scrape();
	for (line = strtok_r(text, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
	{
		char name[256];
		char word[16];

		if (sscanf(line, "# HELP %255s", name) == 1)
		{
			snprintf(family, sizeof(family), "%s", name);
			line = strtok_r(NULL, "\n", &rest);
			assert_non_null(line);
			assert_int_equal(sscanf(line, "# TYPE %255s %15s", name, word), 2);
			assert_string_equal(name, family);
			families++;
			continue;
		}
		assert_true(strncmp(line, family, strlen(family)) == 0);
		assert_non_null(strrchr(line, ' '));
	}
	assert_true(families > 40);
}

/*
 * If the buffer is too small, the returned length says so, and nothing behind the buffer is
 * written.
 */
static void
test_length(void **state)
{
	static char small[100];
	size_t length = metrics_text(shm, &store, text, sizeof(text));

	(void) state;
	memset(small, 'x', sizeof(small));
	assert_in_range(metrics_text(shm, &store, small, 50), length - 100, length + 100);
	assert_int_equal(small[49], '\0');
	assert_int_equal(small[50], 'x');
	assert_in_range(metrics_text(shm, &store, NULL, 0), length - 100, length + 100);
}

static void
test_processes(void **state)
{
	ProcInfo info = {0};
	uint32_t fds;

	(void) state;
	procinfo_add(&info, getpid(), false);
	assert_true(info.private_bytes > 0);
	assert_true(info.virtual_bytes > info.private_bytes);
	assert_true(info.open_fds >= 3);
	fds = info.open_fds;
	procinfo_add(&info, getpid(), false);
	assert_int_equal(info.open_fds, fds);
	info = (ProcInfo){0};
	procinfo_add(&info, 0, false);
	assert_int_equal(info.open_fds, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_counters),      TEST(test_methods),    TEST(test_histograms),
		TEST(test_peers),         TEST(test_gauges),     TEST(test_format),
		TEST(test_length),        TEST(test_processes),  TEST(test_lease_ttls),
		TEST(test_listed_gauges), TEST(test_call_times), TEST(test_numbers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

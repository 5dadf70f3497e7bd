/*
 * test_timeline.c
 *	  Revision times and records of large deletes: a real applier with the test's clocks, and the file.
 *
 * test/unit/storage/test_timeline.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/applier/applier_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/memory_files.h"
#include "base/format/follow.h"
#include "base/ipc/area.h"
#include "base/ipc/logtimes.h"
#include "base/ipc/positions.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"

#define MEMBER 77
#define MS UINT64_C(1000000)
#define START_MS UINT64_C(1800000000000)

typedef struct Member
{
	ClockOps clock; /* first, so that the clock finds the member */
	uint64_t now_ns;
	uint64_t wall_ms;
	MemoryFiles *files;
	Shm *shm;
	Applier *applier;
	WalAppender appender;
	TimelineSaved saved;
	uint64_t index;
	RequestId client;
} Member;

static uint64_t
member_monotonic(const ClockOps *self)
{
	return ((const Member *) (const void *) self)->now_ns;
}

static uint64_t
member_wall(const ClockOps *self)
{
	return ((const Member *) (const void *) self)->wall_ms * MS;
}

static Status
no_wait(PageAccess *access)
{
	(void) access;
	return RUSD_DAMAGED;
}

static void
connect_client(Member *m, const char *address, const char *user)
{
	ClientDetails details = {.has_several_users = 0};

	m->client = (RequestId){.member_id = MEMBER, .incarnation = m->shm->incarnation};
	assert_true(slot_allocate(m->shm, &m->client.slot));
	m->client.generation = atomic_load(&m->shm->heads[m->client.slot].generation);
	(void) snprintf(details.address, sizeof(details.address), "%s", address);
	(void) snprintf(details.user, sizeof(details.user), "%s", user);
	published_client_write(&m->shm->areas[m->client.slot]->client, &details);
}

/* The store is empty, and the first `replayed` entries count as the WAL that recovery has found. */
static void
start(Member *m, uint64_t replayed)
{
	ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + 4,
						.wal_buffer_bytes = 8 << 20,
						.wal_segment_bytes = 32 << 20,
						.frame_count = 8000};
	RootState empty = {.revision = 1,
					   .compacted = -1,
					   .compaction_done = -1,
					   .keys.page = PAGE_NONE,
					   .revisions.page = PAGE_NONE,
					   .system.page = PAGE_NONE};
	PageAccess access = {.slot = PROC_APPLIER, .wait = no_wait};

	assert_int_equal(shm_create(&layout, false, &m->shm), RUSD_OK);
	for (uint32_t slot = 0; slot < PROC_ESSENTIAL_COUNT; slot++)
		slot_occupy(m->shm, slot);
	shm_root_write(m->shm, &empty);
	*m->shm->recovered = (NodeRecovered){.member_id = MEMBER,
										 .replay_position = WAL_HEADER_BYTES,
										 .last_index = replayed,
										 .last_term = 1};
	atomic_store(&m->shm->positions->appended, WAL_HEADER_BYTES);
	atomic_store(&m->shm->positions->flushed, WAL_HEADER_BYTES);
	atomic_store(&m->shm->segments->ready_end, 1);
	wal_appender_init(&m->appender, m->shm, WAL_HEADER_BYTES, 0);
	access.shm = m->shm;
	access.area = m->shm->areas[PROC_APPLIER];
	assert_int_equal(
		applier_create(m->shm, memory_files_ops(m->files), &m->clock, access, -1, &m->applier),
		RUSD_OK);
	applier_load_times(m->applier);
	m->saved = (TimelineSaved){0};
	m->index = 0;
	m->client = (RequestId){0};
}

static void
stop(Member *m)
{
	applier_destroy(m->applier);
	shm_destroy(m->shm);
}

static int
set_up(void **state)
{
	Member *m = calloc(1, sizeof(*m));

	assert_non_null(m);
	m->clock = (ClockOps){member_monotonic, member_wall};
	m->now_ns = 100000 * MS;
	m->wall_ms = START_MS;
	m->files = memory_files_create(1);
	start(m, 0);
	*state = m;
	return 0;
}

static int
tear_down(void **state)
{
	Member *m = *state;

	stop(m);
	memory_files_destroy(m->files);
	free(m);
	return 0;
}

static void
apply(Member *m)
{
	Status status;

	while ((status = applier_step(m->applier)) == RUSD_OK)
		continue;
	assert_int_equal(status, RUSD_AGAIN);
}

static void
pass(Member *m, uint64_t ms)
{
	m->now_ns += ms * MS;
	m->wall_ms += ms;
}

static Bytes
text_bytes(const char *text)
{
	return (Bytes){(const uint8_t *) text, strlen(text)};
}

static void
commit_entry(Member *m, uint32_t kind, EntryHeader header, const void *body, uint32_t length)
{
	uint32_t total = (uint32_t) sizeof(header) + length;
	uint8_t *payload;
	uint64_t position;

	assert_int_equal(wal_batch_begin(&m->appender, wal_record_bytes(total)), RUSD_OK);
	payload = wal_batch_add(&m->appender, kind, ++m->index, 1, total);
	assert_non_null(payload);
	memcpy(payload, &header, sizeof(header));
	memcpy(payload + sizeof(header), body, length);
	(void) wal_batch_end(&m->appender, 0, 0);
	position = atomic_load(&m->shm->positions->appended);
	atomic_store(&m->shm->positions->flushed, position);
	atomic_store(&m->shm->positions->committed_by_flush, position);
	log_time_record(&m->shm->log_times[LOG_STEP_COMMITTED_BY_FLUSH], position, m->now_ns);
}

/* `key` is NULL for an empty entry, and `end` for a put. */
static void
commit(Member *m, const char *key, const char *end)
{
	uint64_t body[64];
	OpHeader op = {.kind = end != NULL ? OP_DELETE : OP_PUT};
	EntryHeader header = {.id = end != NULL ? m->client : (RequestId){0}};
	uint32_t kind = key == NULL ? ENTRY_EMPTY : end != NULL ? ENTRY_DELETE_RANGE : ENTRY_PUT;
	uint32_t length = key == NULL ? 0
								  : op_encode((uint8_t *) body, &op, text_bytes(key),
											  text_bytes(end != NULL ? end : ""), (Bytes){0});

	commit_entry(m, kind, header, body, length);
}

/* Returns the time of the put. */
static uint64_t
put_after(Member *m, uint64_t ms)
{
	pass(m, ms);
	commit(m, "k", NULL);
	apply(m);
	return m->wall_ms;
}

static void
save(Member *m, uint64_t member_id, RootHistory history)
{
	assert_int_equal(timeline_save(memory_files_ops(m->files), m->shm->timeline,
								   &(TimelineOwner){member_id, history}, &m->saved),
					 RUSD_OK);
}

/* Restarts with a WAL of so many puts, and applies the first new entry. */
static void
restart(Member *m, uint64_t puts)
{
	stop(m);
	pass(m, 60000);
	start(m, puts);
	for (uint64_t i = 0; i < puts; i++)
		commit(m, "k", NULL);
	commit(m, NULL, NULL);
	apply(m);
}

static TimelineResult
ask(const Member *m, int64_t revision, uint64_t at_ms, RevisionSpan *span)
{
	TimelineQuery query = {.from_revision = revision,
						   .limit = 1,
						   .at_ms = at_ms,
						   .revision = store_root(m->applier->store)->revision,
						   .now_ms = m->wall_ms};
	TimelineResult result;

	assert_true(timeline_query(m->shm->timeline, &query, span, &result));
	return result;
}

/* Returns 0 if the time is unknown. */
static uint64_t
time_of(const Member *m, int64_t revision)
{
	RevisionSpan span;

	return ask(m, revision, 0, &span).count == 1 && span.first <= revision && span_is_known(&span)
			   ? span.earliest_ms
			   : 0;
}

static void
assert_at(const Member *m, uint64_t at_ms, int64_t min, int64_t max, bool is_known)
{
	TimelineResult result = ask(m, 0, at_ms, &(RevisionSpan){0});

	assert_int_equal(result.at_min, min);
	assert_int_equal(result.at_max, max);
	assert_int_equal(result.at_known, is_known);
}

/* ---- revision times ---- */

static void
quiet_writes_are_exact(void **state)
{
	Member *m = *state;
	uint64_t first = put_after(m, 10), second = put_after(m, 20), third = put_after(m, 3600000);

	assert_int_equal(time_of(m, 2), first);
	assert_int_equal(time_of(m, 3), second);
	assert_int_equal(time_of(m, 4), third);
	assert_int_equal(time_of(m, 5), 0);
	assert_at(m, first - 1, 1, 1, true);
	assert_at(m, first, 2, 2, true);
	assert_at(m, third - 1, 3, 3, true);
	assert_at(m, third + 1, 4, 4, true);
}

static void
busy_writes_share_spans(void **state)
{
	Member *m = *state;
	uint64_t times[2000];

	for (size_t i = 0; i < lengthof(times); i++)
		times[i] = put_after(m, 50);
	assert_in_range(atomic_load(&m->shm->timeline->end), 100, 100 + 65);
	for (size_t i = 0; i < lengthof(times); i++)
	{
		TimelineResult result = ask(m, 0, times[i], &(RevisionSpan){0});

		assert_in_range(time_of(m, (int64_t) i + 2), times[i] - SPAN_MS, times[i]);
		assert_true(result.at_known);
		assert_in_range(i + 2, result.at_min, result.at_max);
	}
}

static void
late_entries_have_only_bounds(void **state)
{
	Member *m = *state;
	uint64_t before = put_after(m, 10), after;

	/* The applier stalls. */
	pass(m, 5000);
	commit(m, "k", NULL);
	pass(m, 5000);
	apply(m);
	assert_int_equal(time_of(m, 3), 0);
	assert_at(m, before + 4000, 2, 2, true);
	assert_at(m, before + 6000, 2, 3, false);

	/* A partition ends. */
	pass(m, 5000);
	atomic_store(&m->shm->timeline->late_after_ns, m->now_ns);
	atomic_store(&m->shm->timeline->late_index, m->index + 2);
	(void) put_after(m, 600000);
	(void) put_after(m, 1);
	after = put_after(m, 1);
	assert_int_equal(time_of(m, 4) + time_of(m, 5), 0);
	assert_int_equal(time_of(m, 6), after);
	assert_at(m, before + 14000, 3, 3, true);
	assert_at(m, after - 1000, 3, 5, false);
}

/* With FOLLOW_VERSIONS, copies one key that the source wrote at `revision`. */
static void
follow_after(Member *m, uint64_t ms, FollowAction action, int64_t revision)
{
	struct
	{
		EntryFollow follow;
		EntryVersion version;
		char key[8];
	} body = {{.action = action,
			   .count = action == FOLLOW_VERSIONS,
			   .source = 5,
			   .number = (uint64_t) revision},
			  {.main = revision, .create_revision = 2, .version = revision - 1, .key_length = 1},
			  "k"};

	pass(m, ms);
	commit_entry(m, ENTRY_FOLLOW, (EntryHeader){{0}, 0, 0}, &body,
				 body.follow.count != 0 ? sizeof(body) : sizeof(body.follow));
	apply(m);
}

/* The source may have written a revision long before the standby copies it. */
static void
standby_knows_only_its_own_times(void **state)
{
	Member *m = *state;
	uint64_t copied, own;

	follow_after(m, 10, FOLLOW_BEGIN, 0);
	follow_after(m, 10, FOLLOW_VERSIONS, 2);
	follow_after(m, 1, FOLLOW_VERSIONS, 3);
	follow_after(m, 1500, FOLLOW_VERSIONS, 4);
	copied = m->wall_ms;
	assert_int_equal(store_root(m->applier->store)->revision, 4);
	follow_after(m, 1, FOLLOW_USERS, 1);
	follow_after(m, 1, FOLLOW_END, 0);
	own = put_after(m, 1);
	assert_int_equal(time_of(m, 2) + time_of(m, 3) + time_of(m, 4), 0);
	assert_int_equal(time_of(m, 5), own);
	assert_at(m, START_MS, 1, 4, false);
	assert_at(m, copied - 1, 3, 4, false);
	assert_at(m, copied, 4, 4, true);
}

static void
clock_steps_back(void **state)
{
	Member *m = *state;
	uint64_t first = put_after(m, 10), third;

	(void) put_after(m, 3600000);
	m->wall_ms -= 1800000;
	assert_int_equal(time_of(m, 3), 0);
	third = put_after(m, 10);
	pass(m, 3600000);
	assert_int_equal(time_of(m, 2), first);
	assert_int_equal(time_of(m, 3), 0);
	assert_int_equal(time_of(m, 4), third);
	assert_at(m, third - 1, 2, 3, false);
}

/* [applier-11] */
static void
replay_adds_no_time(void **state)
{
	Member *m = *state;
	uint64_t saved = put_after(m, 10), operations;

	save(m, MEMBER, (RootHistory){0});
	operations = memory_files_operations(m->files);
	save(m, MEMBER, (RootHistory){0});
	assert_int_equal(memory_files_operations(m->files), operations);
	(void) put_after(m, 3000);
	restart(m, 2);
	assert_int_equal(time_of(m, 2), saved);
	assert_int_equal(time_of(m, 3), 0);
	assert_at(m, saved + 30000, 2, 3, false);
	assert_at(m, m->wall_ms, 3, 3, true);
}

static void
reused_revisions_lose_their_times(void **state)
{
	Member *m = *state;
	uint64_t kept = put_after(m, 10);

	(void) put_after(m, 1);
	(void) put_after(m, 3000);
	save(m, MEMBER, (RootHistory){0});
	restart(m, 1);
	save(m, MEMBER, (RootHistory){0});
	restart(m, 3);
	assert_int_equal(time_of(m, 2), kept);
	assert_int_equal(time_of(m, 3) + time_of(m, 4), 0);
}

static void
foreign_files_are_ignored(void **state)
{
	static const TimelineOwner others[] = {{MEMBER + 1, {0}},
										   {MEMBER, {.origin = 1}},
										   {MEMBER, {.id = 1}},
										   {MEMBER, {.provisional = 1}}};
	Member *m = *state;

	for (size_t i = 0; i < lengthof(others); i++)
	{
		uint64_t time = put_after(m, 10);

		assert_int_equal(time_of(m, (int64_t) i + 2), time);
		save(m, others[i].member_id, others[i].history);
		restart(m, i + 1);
		assert_int_equal(time_of(m, (int64_t) i + 2), 0);
	}
}

/* After any crash, and around the end of the ring, the file yields only spans that were true. */
static void
file_survives_crashes(void **state)
{
	Member *m = *state;
	Timeline *timeline = m->shm->timeline, *loaded = calloc(1, sizeof(*loaded));
	RevisionSpan *spans = calloc(TIMELINE_SPANS, sizeof(*spans));
	int64_t revision = 1;

	assert_true(loaded != NULL && spans != NULL);
	timeline_set_epoch(timeline, 5);
	for (int round = 0; round < 4; round++)
	{
		uint32_t count = TIMELINE_SPANS;
		TimelineExtent extent;
		TimelineOwner owner;
		uint64_t epoch;

		for (int i = 0; i < TIMELINE_SPANS * 2 / 3; i++)
		{
			uint64_t time = (uint64_t) ++revision * 1000;

			assert_true(timeline_append(timeline, &(RevisionSpan){revision, revision, time, time}));
		}
		m->saved = (TimelineSaved){0}; /* a new collector */
		save(m, MEMBER, (RootHistory){0});
		if (round >= 2)
			memory_files_crash(m->files);
		timeline_reset(loaded, 0);
		epoch = timeline_load(memory_files_ops(m->files), loaded, &owner);
		timeline_set_epoch(loaded, 6);
		assert_true(timeline_copy(loaded, 0, spans, &count, &extent));
		assert_true(round >= 2 || (epoch == 5 && count == Min(revision - 1, TIMELINE_SPANS)));
		for (uint32_t i = 0; i < count; i++)
			assert_true(spans[i].last == spans[i].first &&
						spans[i].latest_ms == (uint64_t) spans[i].first * 1000);
	}
	free(spans);
	free(loaded);
}

/* ---- large deletes ---- */

static const char *
key_of(int number)
{
	static char key[16];

	(void) snprintf(key, sizeof(key), "j/%04d", number);
	return key;
}

static void
fill(Member *m, int count)
{
	for (int i = 0; i < count; i++)
		commit(m, key_of(i), NULL);
	apply(m);
}

/* Returns how many records there are, and the newest. */
static uint32_t
records(const Member *m, LargeDelete *newest)
{
	uint32_t count = 0;

	*newest = (LargeDelete){.kind = DELETE_NONE};
	for (uint32_t i = 0; i < TIMELINE_DELETES; i++)
	{
		LargeDelete record;

		assert_true(timeline_read_delete(m->shm->timeline, i, &record));
		count += record.kind != DELETE_NONE;
		if (record.kind != DELETE_NONE && record.revision > newest->revision)
			*newest = record;
	}
	return count;
}

static void
disconnect(Member *m)
{
	slot_mark_dead(m->shm, m->client.slot);
	apply(m);
	atomic_store(&m->shm->raft_acks[m->client.slot].generation, m->client.generation);
	assert_true(slot_try_free(m->shm, m->client.slot));
}

static void
departed_client_is_named(void **state)
{
	Member *m = *state;
	LargeDelete record;
	RequestId departed;

	fill(m, LARGE_DELETE_KEYS);
	connect_client(m, "10.0.0.1:1000", "alice");
	departed = m->client;
	disconnect(m);
	connect_client(m, "10.0.0.2:1000", "bob");
	assert_int_equal(m->client.slot, departed.slot);
	m->client = departed;
	commit(m, "j/", "j0");
	apply(m);
	assert_int_equal(records(m, &record), 1);
	assert_int_equal(record.keys.count, LARGE_DELETE_KEYS);
	assert_int_equal(record.time_ms, m->wall_ms);
	assert_string_equal(record.user, "alice");
	assert_string_equal(record.address, "10.0.0.1:1000");
}

/* Deletes keys over one connection each, as a shell loop does. */
static void
delete_singly(Member *m, int from, int to, const char *host, uint64_t pause_ms)
{
	for (int i = from; i < to; i++)
	{
		char address[32];

		(void) snprintf(address, sizeof(address), "%s:%d", host, 1000 + i);
		connect_client(m, address, "");
		pass(m, pause_ms);
		commit(m, key_of(i), "");
		apply(m);
		disconnect(m);
	}
}

static void
bursts_are_per_client(void **state)
{
	Member *m = *state;
	LargeDelete record;

	fill(m, 700);
	delete_singly(m, 0, 150, "10.0.0.1", 3000);
	delete_singly(m, 150, 240, "10.0.0.2", 10);
	delete_singly(m, 240, 330, "10.0.0.22", 10);
	pass(m, 3000);
	apply(m);
	assert_int_equal(records(m, &record), 0);

	delete_singly(m, 330, 450, "10.0.0.1", 10);
	pass(m, 3000);
	apply(m);
	assert_int_equal(records(m, &record), 1);
	assert_int_equal(record.kind, DELETE_BURST);
	assert_int_equal(record.keys.count, 120);
	assert_int_equal(record.last_revision - record.revision, 119);
	assert_memory_equal(record.keys.key, "j/0330", 6);
	assert_memory_equal(record.keys.end, "j/0449", 7);

	/* The rest after a minute is recorded although it is small, and a shutdown does not wait. */
	delete_singly(m, 450, 580, "10.0.0.1", 500);
	atomic_store(&m->shm->requests->stop_wanted, 1);
	apply(m);
	assert_int_equal(records(m, &record), 3);
	assert_int_equal(record.keys.count, 10);
}

static void
burst_amid_routine_keeps_its_start(void **state)
{
	Member *m = *state;
	LargeDelete record;
	uint64_t began_ms;

	/* The script begins just before the routine deletes of its host are a minute old. */
	fill(m, 300);
	delete_singly(m, 0, 60, "10.0.0.1", 1000);
	pass(m, 800);
	began_ms = m->wall_ms;
	delete_singly(m, 60, 260, "10.0.0.1", 10);
	pass(m, 3000);
	apply(m);
	assert_int_equal(records(m, &record), 2);
	assert_int_equal(record.keys.count, 260 - LARGE_DELETE_KEYS);
	assert_true(timeline_read_delete(m->shm->timeline, 0, &record));
	assert_int_equal(record.keys.count, LARGE_DELETE_KEYS);
	assert_true(record.time_ms != 0 && record.time_ms <= began_ms);
}

static void
flood_hides_no_huge_delete(void **state)
{
	Member *m = *state;
	LargeDelete record;

	for (int i = 0; i < 40; i++)
	{
		fill(m, i == 35 ? 500 : 100);
		commit(m, "j/", "j0");
		apply(m);
	}
	assert_int_equal(records(m, &record), 30);
	pass(m, 10000);
	apply(m);
	assert_int_equal(records(m, &record), 31);
	assert_int_equal(record.keys.count, 500);
	assert_int_equal(record.suppressed, 9);
	assert_int_equal(record.suppressed_keys, 900);
}

static void
full_table_keeps_the_largest(void **state)
{
	Member *m = *state;
	LargeDelete record;

	for (uint32_t i = 0; i < TIMELINE_DELETES; i++)
		timeline_write_delete(m->shm->timeline, i,
							  &(LargeDelete){.kind = DELETE_RANGE,
											 .last_revision = (int64_t) i - TIMELINE_DELETES,
											 .keys.count = i == 0    ? 30000
														   : i < 200 ? 500
																	 : 100});
	fill(m, 123);
	commit(m, "j/", "j0");
	apply(m);
	assert_true(timeline_read_delete(m->shm->timeline, 1, &record));
	assert_int_equal(record.keys.count, 123);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(quiet_writes_are_exact),
		TEST(busy_writes_share_spans),
		TEST(late_entries_have_only_bounds),
		TEST(clock_steps_back),
		TEST(replay_adds_no_time),
		TEST(reused_revisions_lose_their_times),
		TEST(foreign_files_are_ignored),
		TEST(file_survives_crashes),
		TEST(departed_client_is_named),
		TEST(bursts_are_per_client),
		TEST(burst_amid_routine_keeps_its_start),
		TEST(flood_hides_no_huge_delete),
		TEST(full_table_keeps_the_largest),
		TEST(standby_knows_only_its_own_times),
	};

	if (log_open("warn", "json", "stderr") != RUSD_OK)
		return 1;
	return cmocka_run_group_tests(tests, NULL, NULL);
}

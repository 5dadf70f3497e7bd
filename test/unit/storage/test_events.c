/*
 * test_events.c
 *	  Changes by revision, which of them lie in an interval, and events as protobuf-c reads them: against the model.
 *
 * RUSD_TEST_SEED repeats a run with another seed.
 *
 * test/unit/storage/test_events.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/ipc/positions.h"
#include "rpc.pb-c.h"
#include "storage/store/events.h"

/* ---- events ---- */

static Bytes
bytes_of_field(ProtobufCBinaryData field)
{
	return (Bytes){field.data, field.len};
}

static void
check_record(const Mvccpb__KeyValue *record, const ModelVersion *version)
{
	static const ModelVersion nothing;
	const ModelVersion *kept = version->tombstone ? &nothing : version; /* WATCH-26 */

	assert_int_equal(bytes_order(bytes_of_field(record->key), version->key), 0);
	assert_int_equal(record->mod_revision, version->main);
	assert_int_equal(record->create_revision, kept->create);
	assert_int_equal(record->version, kept->version);
	assert_int_equal(record->lease, kept->lease);
	assert_int_equal(bytes_order(bytes_of_field(record->value), kept->value), 0);
}

/* WATCH-27 */
static const ModelVersion *
previous_of(const Model *model, const ModelVersion *version, int64_t compacted)
{
	if (version->main <= compacted || (!version->tombstone && version->create == version->main))
		return NULL;
	return model_get(model, version->key, version->main, 0);
}

/* The event in pieces, none larger than most. */
static void
pull_event(Fixture *fixture, EventEncoder *encoder, uint64_t length, uint64_t most, Text *out)
{
	uint8_t piece[4096];
	size_t got;
	Status status;
	uint64_t taken = 0;

	for (;;)
	{
		size_t max = 1 + random_below(fixture, Min(most, sizeof(piece)));

		status = event_pull(encoder, piece, max, &got);
		if (status != RUSD_OK)
			break;
		assert_in_range(got, 1, max);
		text_add(out, piece, got);
		taken += got;
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(got, 0);
	assert_int_equal(taken, length);
}

static void
check_event(Fixture *fixture, const Snapshot *snapshot, const Change *change,
			const ModelVersion *version, bool with_previous)
{
	const ModelVersion *previous =
		with_previous ? previous_of(&fixture->model, version, snapshot->root.compacted) : NULL;
	Text text = {0};
	EventEncoder encoder;
	Etcdserverpb__WatchResponse *response;
	uint64_t length;

	assert_int_equal(event_begin(&encoder, snapshot, change, with_previous, &length), RUSD_OK);
	pull_event(fixture, &encoder, length, random_below(fixture, 3) == 0 ? 7 : 4096, &text);
	response = etcdserverpb__watch_response__unpack(NULL, text.length, text.data);
	assert_non_null(response);
	assert_int_equal(response->n_events, 1);
	assert_int_equal(response->events[0]->type, version->tombstone
													? MVCCPB__EVENT__EVENT_TYPE__DELETE
													: MVCCPB__EVENT__EVENT_TYPE__PUT);
	check_record(response->events[0]->kv, version);
	assert_int_equal(response->events[0]->prev_kv != NULL, previous != NULL);
	if (previous != NULL)
		check_record(response->events[0]->prev_kv, previous);
	etcdserverpb__watch_response__free_unpacked(response, NULL);
	text_free(&text);
}

/* ---- changes ---- */

static void
check_change(Fixture *fixture, ChangeWalk *walk, const ModelVersion *version)
{
	const Change *change = &walk->change;

	assert_int_equal(change->main, version->main);
	assert_int_equal(change->sub, version->sub);
	assert_int_equal(change->is_delete, version->tombstone);
	for (int i = 0; i < 4; i++)
	{
		Bytes key = random_key(fixture);
		Bytes end = random_end(fixture);
		bool is_in;

		assert_int_equal(change_is_in(walk, key, end, &is_in), RUSD_OK);
		assert_int_equal(is_in, in_interval(version->key, key, end));
	}
}

/* All that a watch from that revision sees. */
static void
check_changes(Fixture *fixture, int64_t from)
{
	const Model *model = &fixture->model;
	Snapshot snapshot = fixture_snapshot(fixture);
	ChangeWalk walk;
	Status status = changes_first(&walk, &snapshot, from);

	assert_true(from >= changes_begin(&snapshot));
	for (size_t i = 0; i < model->count; i++)
	{
		if (model->versions[i].main < from)
			continue;
		/* Of what a transaction has changed twice, a compaction at its revision may keep the first. */
		while (status == RUSD_OK && walk.change.main == model->compacted &&
			   walk.change.sub < model->versions[i].sub)
			status = changes_next(&walk);
		assert_int_equal(status, RUSD_OK);
		check_change(fixture, &walk, &model->versions[i]);
		check_event(fixture, &snapshot, &walk.change, &model->versions[i], i % 3 != 0);
		status = changes_next(&walk);
	}
	assert_int_equal(status, RUSD_END);
	snapshot_unpin(&snapshot);
}

/* Several changes in one revision, of the same key too. */
static void
random_txn(Fixture *fixture)
{
	TestOp ops[6];
	TestOp txn = {.kind = OP_TXN, .then_ops = ops};

	txn.then_count = 1 + (uint32_t) random_below(fixture, lengthof(ops));
	for (uint32_t i = 0; i < txn.then_count; i++)
	{
		ops[i] = random_below(fixture, 2) == 0 ? random_delete(fixture) : random_put(fixture);
		if (i > 0 && random_below(fixture, 3) == 0)
			ops[i].key = ops[i - 1].key;
		ops[i].flags = 0;
		ops[i].number = 0;
	}
	(void) fixture_op(fixture, &txn);
}

static uint64_t
first_seed(void)
{
	const char *seed = getenv("RUSD_TEST_SEED");

	return seed == NULL ? 1 : strtoull(seed, NULL, 10);
}

static void
test_random_histories(void **state)
{
	(void) state;
	for (uint64_t seed = first_seed(); seed < first_seed() + 6; seed++)
	{
		Fixture *fixture = fixture_create(30000, -1);
		Model *model = &fixture->model;

		fixture->seed = seed;
		for (int round = 0; round < 4; round++)
		{
			for (int i = 0; i < 40; i++)
			{
				fixture_history(fixture, 3);
				random_txn(fixture);
			}
			check_changes(fixture, Max(model->compacted, 1));
			check_changes(fixture, model->revision);
			check_changes(fixture, model->revision + 1);
			assert_int_equal(fixture_compact(fixture,
											 model->revision - (int64_t) random_below(fixture, 60),
											 false)
								 .status,
							 RUSD_OK);
			/* What is removed meanwhile is nobody's concern. */
			check_changes(fixture, model->compacted + 1);
			fixture_finish_background(fixture);
			model_compact(model, model->compacted);
		}
		check_changes(fixture, model->compacted);
		fixture_destroy(fixture);
	}
}

/* ---- readers beside writes, compactions and restarts ---- */

#define WATCHERS 6

/* One that goes on where it was; a snapshot may stay with it for several turns. */
typedef struct Watcher
{
	Bytes key;
	Bytes end;
	int64_t next; /* revision that it has not read */
	Snapshot snapshot;
	bool pinned;
	bool overtaken; /* something that it needed was removed */
} Watcher;

typedef struct Run
{
	Fixture *fixture;
	uint64_t now;
	uint64_t patience;
	Watcher watchers[WATCHERS];
} Run;

/* The first version at or above from that it has to be told of; the model's count: none. */
static size_t
next_for(const Model *model, const Watcher *watcher, size_t place, int64_t from)
{
	while (place < model->count &&
		   (model->versions[place].main < from ||
			!in_interval(model->versions[place].key, watcher->key, watcher->end)))
		place++;
	return place;
}

/* What the applier knows of it: see ipc/interest.h. */
static int64_t
unread_by(const Model *model, const Watcher *watcher)
{
	size_t place = next_for(model, watcher, 0, watcher->next);

	return place == model->count ? INT64_MAX : model->versions[place].main;
}

static void
let_go(Watcher *watcher)
{
	if (watcher->pinned)
		snapshot_unpin(&watcher->snapshot);
	watcher->pinned = false;
}

/* Takes a snapshot where it has none, and stands where the next change for it may be. */
static void
take_place(Run *run, Watcher *watcher)
{
	const Model *model = &run->fixture->model;
	int64_t begin;

	if (!watcher->pinned)
		watcher->snapshot = fixture_snapshot(run->fixture);
	watcher->pinned = true;
	watcher->next =
		Max(watcher->next, Min(unread_by(model, watcher), watcher->snapshot.root.revision + 1));
	begin = changes_begin(&watcher->snapshot);
	if (watcher->next >= begin)
		return;
	watcher->overtaken = true;
	watcher->next = begin;
}

/* Of what a transaction has changed twice, a compaction at its revision keeps the last (COMPACT-6). */
static size_t
pass_superseded(const Run *run, const Watcher *watcher, size_t place, const Change *change)
{
	const Model *model = &run->fixture->model;

	while (place < model->count && change->main == changes_begin(&watcher->snapshot) &&
		   model->versions[place].main == change->main &&
		   model->versions[place].sub < change->sub &&
		   !model_keeps(model, &model->versions[place], change->main))
	{
		assert_true(run->patience != UINT64_MAX);
		place = next_for(model, watcher, place + 1, change->main);
	}
	return place;
}

/* Reads on, whole revisions, about so many changes: each that is in its interval, in order, once, and none besides. */
static void
read_on(Run *run, Watcher *watcher, uint64_t changes)
{
	const Model *model = &run->fixture->model;
	const Snapshot *snapshot = &watcher->snapshot;
	ChangeWalk walk;
	size_t place;
	Status status;

	take_place(run, watcher);
	place = next_for(model, watcher, 0, watcher->next);
	status = changes_first(&walk, snapshot, watcher->next);
	for (; status == RUSD_OK; status = changes_next(&walk))
	{
		bool is_in;

		if (changes == 0 && walk.change.main > watcher->next)
			break;
		changes -= changes > 0;
		watcher->next = walk.change.main;
		assert_int_equal(change_is_in(&walk, watcher->key, watcher->end, &is_in), RUSD_OK);
		if (!is_in)
			continue;
		place = pass_superseded(run, watcher, place, &walk.change);
		assert_true(place < model->count);
		assert_int_equal(walk.change.main, model->versions[place].main);
		assert_int_equal(walk.change.sub, model->versions[place].sub);
		check_event(run->fixture, snapshot, &walk.change, &model->versions[place], true);
		place = next_for(model, watcher, place + 1, watcher->next);
	}
	if (status == RUSD_OK)
		watcher->next = walk.change.main;
	else
	{
		assert_int_equal(status, RUSD_END);
		watcher->next = snapshot->root.revision + 1;
	}
	assert_true(place == model->count || model->versions[place].main >= watcher->next);
}

/* A slice of compaction, if there is one that need not wait; frames that nobody reads are used again. */
static void
compact_on(Run *run)
{
	Store *store = run->fixture->store;
	int64_t unread = INT64_MAX;

	for (int i = 0; i < WATCHERS; i++)
		unread = Min(unread, unread_by(&run->fixture->model, &run->watchers[i]));
	if (!store_has_background(store) || store_removal_waits(store, unread, run->now, run->patience))
		return;
	assert_int_equal(store_background(store, 0), RUSD_OK);
	(void) store_publish(store);
	atomic_store(&run->fixture->shm->positions->durable_root, store_root(store)->number);
	(void) store_make_room(store, 0);
}

static void
restart(Run *run)
{
	for (int i = 0; i < WATCHERS; i++)
		let_go(&run->watchers[i]);
	fixture_restart(run->fixture);
}

static void
do_something(Run *run)
{
	Fixture *fixture = run->fixture;
	const Model *model = &fixture->model;
	Watcher *watcher = &run->watchers[random_below(fixture, WATCHERS)];
	uint64_t choice = random_below(fixture, 100);

	run->now++;
	if (choice < 20)
		fixture_history(fixture, 2);
	else if (choice < 30)
		random_txn(fixture);
	else if (choice < 33 && model->revision > model->compacted)
		(void) fixture_compact(
			fixture,
			model->revision - (int64_t) random_below(
								  fixture, (uint64_t) Min(model->revision - model->compacted, 40)),
			false);
	else if (choice < 70)
		compact_on(run);
	else if (choice < 95)
	{
		read_on(run, watcher, random_below(fixture, 30));
		if (choice < 88)
			let_go(watcher);
	}
	else if (choice == 95 && run->patience != UINT64_MAX)
		restart(run);
}

static Run *
run_create(uint64_t seed, uint64_t patience)
{
	Run *run = calloc(1, sizeof(*run));

	assert_non_null(run);
	run->fixture = fixture_create(20000, -1);
	run->fixture->seed = seed;
	run->patience = patience;
	for (int i = 0; i < WATCHERS; i++)
	{
		Watcher *watcher = &run->watchers[i];

		do
		{
			watcher->key = random_key(run->fixture);
			watcher->end = random_end(run->fixture);
		} while (i > 1 && watcher->end.length == 0);
	}
	return run;
}

/* Returns how many were overtaken. */
static int
watch_a_history(uint64_t seed, uint64_t patience)
{
	Run *run = run_create(seed, patience);
	int overtaken = 0;

	for (int i = 0; i < 1500; i++)
		do_something(run);
	for (int i = 0; i < WATCHERS; i++)
	{
		Watcher *watcher = &run->watchers[i];

		let_go(watcher);
		read_on(run, watcher, UINT64_MAX);
		assert_int_equal(watcher->next, run->fixture->model.revision + 1);
		let_go(watcher);
		overtaken += watcher->overtaken;
	}
	while (store_has_background(run->fixture->store))
		compact_on(run);
	model_compact(&run->fixture->model, run->fixture->model.compacted);
	fixture_check(run->fixture);
	fixture_destroy(run->fixture);
	free(run);
	return overtaken;
}

/* WATCH-32: who is waited for misses nothing, whatever is compacted. */
static void
test_nobody_is_overtaken(void **state)
{
	(void) state;
	for (uint64_t seed = first_seed(); seed < first_seed() + 5; seed++)
		assert_int_equal(watch_a_history(seed, UINT64_MAX), 0);
}

/* Who is not waited for long enough is told so, and misses nothing from there on. */
static void
test_slow_ones_are_told(void **state)
{
	int overtaken = 0;

	(void) state;
	for (uint64_t seed = first_seed(); seed < first_seed() + 5; seed++)
		overtaken += watch_a_history(seed, 10);
	assert_true(overtaken > 0);
}

/* ---- single rules ---- */

/* A watch may begin at the compacted revision, and a transaction may have put a key and deleted it there. */
static void
put_and_delete_at_once(Bytes range_end)
{
	static uint8_t value[3000];
	TestOp ops[2] = {
		{.kind = OP_PUT, .key = bytes_of("a"), .value = {value, sizeof(value)}},
		{.kind = OP_DELETE, .key = bytes_of("a"), .range_end = range_end},
	};
	TestOp txn = {.kind = OP_TXN, .then_ops = ops, .then_count = lengthof(ops)};
	Fixture *fixture = fixture_create(1000, -1);
	Snapshot snapshot;
	TreeCell cell;

	(void) fixture_put(fixture, "b", "1");
	(void) fixture_op(fixture, &txn);
	(void) fixture_compact(fixture, fixture->model.revision, false);
	fixture_finish_background(fixture);
	check_changes(fixture, fixture->model.compacted);
	/* The next compaction removes the deletion, too. */
	(void) fixture_put(fixture, "b", "2");
	(void) fixture_compact(fixture, fixture->model.revision, false);
	fixture_finish_background(fixture);
	model_compact(&fixture->model, fixture->model.compacted);
	fixture_check(fixture);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(version_find(&snapshot, bytes_of("a"), INT64_MAX, 0, &cell), RUSD_NOT_FOUND);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

static void
test_put_and_deleted_at_once(void **state)
{
	(void) state;
	put_and_delete_at_once((Bytes){0});
	put_and_delete_at_once(bytes_of("b"));
}

static void
test_empty(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	Snapshot snapshot = fixture_snapshot(fixture);
	ChangeWalk walk;

	(void) state;
	assert_int_equal(changes_begin(&snapshot), 1);
	assert_int_equal(changes_first(&walk, &snapshot, 0), RUSD_END);
	assert_int_equal(changes_first(&walk, &snapshot, INT64_MAX), RUSD_END);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* The bytes of a small event, as etcd 3.7 sends them. */
static void
test_bytes(void **state)
{
	static const uint8_t expected[] = {0x5a, 0x1e, 0x08, 0x01,                  /* DELETE */
									   0x12, 0x05, 0x0a, 0x01, 'a', 0x18, 0x04, /* kv */
									   0x1a, 0x13, 0x0a, 0x01, 'a', 0x10, 0x02, 0x18, 0x03, 0x20,
									   0x02, /* prev_kv */
									   0x2a, 0x08, 'v',  'a',  'l', 'u',  'e',  ' ',  'n',  'o'};
	Fixture *fixture = fixture_create(1000, -1);
	Snapshot snapshot;
	ChangeWalk walk;
	EventEncoder encoder;
	uint8_t buffer[64];
	uint64_t length;
	size_t got;

	(void) state;
	(void) fixture_put(fixture, "a", "");
	(void) fixture_put(fixture, "a", "value no");
	(void) fixture_delete(fixture, "a", NULL);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(changes_first(&walk, &snapshot, 4), RUSD_OK);
	assert_int_equal(event_begin(&encoder, &snapshot, &walk.change, true, &length), RUSD_OK);
	assert_int_equal(length, sizeof(expected));
	assert_int_equal(event_pull(&encoder, buffer, sizeof(buffer), &got), RUSD_OK);
	assert_int_equal(got, sizeof(expected));
	assert_memory_equal(buffer, expected, sizeof(expected));
	assert_int_equal(event_pull(&encoder, buffer, sizeof(buffer), &got), RUSD_END);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_empty),
		cmocka_unit_test(test_bytes),
		cmocka_unit_test(test_put_and_deleted_at_once),
		cmocka_unit_test(test_random_histories),
		cmocka_unit_test(test_nobody_is_overtaken),
		cmocka_unit_test(test_slow_ones_are_told),
	};
	const struct CMUnitTest from_stored[] = {
		cmocka_unit_test(test_random_histories),
	};

	int failed = cmocka_run_group_tests_name("events", tests, NULL, NULL);

	failed += fixture_run_stored(from_stored, lengthof(from_stored), "unlinked fixed mixed");
	return failed + fixture_run_compressed("events", tests, lengthof(tests));
}

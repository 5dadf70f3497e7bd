/*
 * test_range.c
 *	  Range: count, more, length and bytes of every kind of range at every kind of view, against the
 * model.
 *
 * test/unit/storage/test_range.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/ipc/root.h"

typedef struct Answer
{
	int64_t count;
	bool more;
	Text bytes;
} Answer;

static uint64_t
target_number(const ModelVersion *version, SortTarget target)
{
	switch (target)
	{
		case SORT_VERSION:
			return (uint64_t) version->version;
		case SORT_CREATE:
			return (uint64_t) version->create;
		case SORT_MOD:
			return (uint64_t) version->main;
		default:
			return 0;
	}
}

static const RangeSpec *sorting;

static int
by_target(const void *left, const void *right)
{
	const ModelVersion *a = *(const ModelVersion *const *) left;
	const ModelVersion *b = *(const ModelVersion *const *) right;
	uint64_t number_a = target_number(a, sorting->target);
	uint64_t number_b = target_number(b, sorting->target);
	int order = number_a < number_b ? -1 : number_a > number_b;

	if (sorting->target == SORT_VALUE)
		order = bytes_order(a->value, b->value);
	if (sorting->target == SORT_KEY)
		order = bytes_order(a->key, b->key);
	if (sorting->order == SORT_DESCEND)
		order = -order;
	return order != 0 ? order : bytes_order(a->key, b->key); /* KV-43 */
}

static bool
is_between(int64_t value, int64_t min, int64_t max)
{
	return (min == 0 || value >= min) && (max == 0 || value <= max);
}

/* KV-35 to KV-42, step by step as the rules tell them. */
static Answer
expected(const Model *model, const RangeSpec *spec)
{
	const ModelVersion **found;
	size_t count =
		model_range(model, spec->key, spec->range_end, spec->view_main, spec->view_sub, &found);
	size_t limit = spec->limit > 0 ? (size_t) spec->limit : SIZE_MAX;
	Answer answer = {.count = (int64_t) count};
	bool filtered =
		spec->min_mod != 0 || spec->max_mod != 0 || spec->min_create != 0 || spec->max_create != 0;
	size_t kept = 0;

	if (spec->count_only)
	{
		free(found);
		return answer;
	}
	if (spec->order == SORT_NONE && spec->target != SORT_KEY && !filtered && limit < count)
		count = limit + 1; /* KV-42 */
	for (size_t i = 0; i < count; i++)
	{
		if (is_between(found[i]->main, spec->min_mod, spec->max_mod) &&
			is_between(found[i]->create, spec->min_create, spec->max_create))
			found[kept++] = found[i];
	}
	sorting = spec;
	qsort(found, kept, sizeof(*found), by_target);
	answer.more = kept > limit;
	for (size_t i = 0; i < Min(kept, limit); i++)
		model_encode_field(found[i], !spec->keys_only,
						   !spec->keys_only || spec->target == SORT_VALUE, spec->field_tag,
						   &answer.bytes);
	free(found);
	return answer;
}

/* In slices of any length, as a backend does it. */
static Status
measure_in_slices(Fixture *fixture, RangeReader *reader, int64_t *count, uint64_t *bytes,
				  bool *more)
{
	uint64_t left;
	Status status;

	range_limit(reader, &left);
	do
	{
		left = random_below(fixture, 30);
		status = range_measure(reader, count, bytes, more);
	} while (status == RUSD_AGAIN);
	range_limit(reader, NULL);
	return status;
}

/* The same bytes again by whole items, those that are too large for that one by one. */
static void
check_whole_items(Fixture *fixture, const Snapshot *snapshot, const RangeSpec *spec,
				  const Text *right)
{
	RangeReader *reader;
	size_t done = 0;
	int64_t count;
	uint64_t bytes;
	bool more;
	Status status;

	assert_int_equal(range_open(snapshot, spec, &reader), RUSD_OK);
	assert_int_equal(measure_in_slices(fixture, reader, &count, &bytes, &more), RUSD_OK);
	for (;;)
	{
		uint8_t buffer[40000];
		size_t max = random_below(fixture, random_below(fixture, 2) == 0 ? 60 : sizeof(buffer));
		size_t piece = 0;
		uint64_t length = 0;
		uint64_t left = random_below(fixture, 30);

		range_limit(reader, &left);
		status = range_pull_whole(reader, buffer, max, &piece, &length);
		range_limit(reader, NULL);
		if (status == RUSD_AGAIN)
			continue;
		if (status != RUSD_OK)
			break;
		assert_true(piece <= max && piece <= right->length - done);
		assert_memory_equal(buffer, right->data + done, piece);
		done += piece;
		for (; piece == 0 && length > 0; length -= max)
		{
			assert_int_equal(range_pull(reader, buffer, Min(sizeof(buffer), length), &max),
							 RUSD_OK);
			assert_memory_equal(buffer, right->data + done, max);
			done += max;
		}
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(done, right->length);
	range_close(reader);
}

static void
check_range(Fixture *fixture, const Snapshot *snapshot, const RangeSpec *spec)
{
	Answer right = expected(&fixture->model, spec);
	RangeReader *reader;
	Text got = {0};
	int64_t count;
	uint64_t bytes;
	bool more;
	Status status;

	assert_int_equal(range_open(snapshot, spec, &reader), RUSD_OK);
	assert_int_equal(measure_in_slices(fixture, reader, &count, &bytes, &more), RUSD_OK);
	assert_int_equal(count, right.count);
	assert_int_equal(more, right.more);
	assert_int_equal(bytes, right.bytes.length);
	for (;;)
	{
		uint8_t buffer[40000];
		size_t max = 1 + random_below(fixture, random_below(fixture, 2) == 0 ? 60 : sizeof(buffer));
		size_t piece = 0;
		uint64_t left = random_below(fixture, 30);

		range_limit(reader, &left);
		status = range_pull(reader, buffer, max, &piece);
		range_limit(reader, NULL);
		if (status == RUSD_AGAIN)
			continue;
		if (status != RUSD_OK)
			break;
		assert_in_range(piece, 1, max);
		text_add(&got, buffer, piece);
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(got.length, right.bytes.length);
	if (got.length > 0)
		assert_memory_equal(got.data, right.bytes.data, got.length);
	range_close(reader);
	check_whole_items(fixture, snapshot, spec, &got);
	text_free(&got);
	text_free(&right.bytes);
}

static int64_t
random_revision(Fixture *fixture)
{
	return (int64_t) random_below(fixture, (uint64_t) fixture->model.revision + 3);
}

/* Has this revision deleted keys?  No view lies among the deletions of one request. */
static bool
is_deletion(const Model *model, int64_t main)
{
	size_t place = 0;

	while (place < model->count && model->versions[place].main < main)
		place++;
	return place < model->count && model->versions[place].main == main &&
		   model->versions[place].tombstone;
}

static RangeSpec
random_spec(Fixture *fixture)
{
	RangeSpec spec = {.key = random_key(fixture),
					  .range_end = random_end(fixture),
					  .view_main = fixture->model.revision + 1,
					  .field_tag = random_below(fixture, 2) == 0 ? 0x12 : 0x1a};
	static const uint8_t zero[1];

	if (random_below(fixture, 3) == 0)
		spec.key = spec.range_end = (Bytes){zero, 1};
	if (random_below(fixture, 2) == 0)
		spec.view_main = 1 + random_revision(fixture);
	if (random_below(fixture, 8) == 0 && !is_deletion(&fixture->model, spec.view_main))
		spec.view_sub = random_below(fixture, 3);
	if (random_below(fixture, 2) == 0)
		spec.limit = (int64_t) random_below(fixture, 50) - 1;
	spec.order = (SortOrder) random_below(fixture, 3);
	if (random_below(fixture, 2) == 0)
		spec.target = (SortTarget) random_below(fixture, 5);
	spec.keys_only = random_below(fixture, 4) == 0;
	spec.count_only = random_below(fixture, 10) == 0;
	if (random_below(fixture, 4) == 0)
	{
		spec.min_mod = random_revision(fixture) * (int64_t) random_below(fixture, 2);
		spec.max_mod = random_revision(fixture) * (int64_t) random_below(fixture, 2);
		spec.min_create = random_revision(fixture) * (int64_t) random_below(fixture, 2);
		spec.max_create = random_revision(fixture) * (int64_t) random_below(fixture, 2);
	}
	return spec;
}

/* KV-20 to KV-23, KV-35 to KV-42 */
static void
test_random_ranges(void **state)
{
	(void) state;
	for (uint64_t seed = 1; seed <= 5; seed++)
	{
		Fixture *fixture = fixture_create(20000, -1);

		fixture->seed = seed;
		for (int round = 0; round < 4; round++)
		{
			Snapshot snapshot;

			fixture_history(fixture, 120);
			snapshot = fixture_snapshot(fixture);
			for (int i = 0; i < 250; i++)
			{
				RangeSpec spec = random_spec(fixture);

				check_range(fixture, &snapshot, &spec);
			}
			snapshot_unpin(&snapshot);
		}
		fixture_destroy(fixture);
	}
}

#define MANY_KEYS 3000
#define NEWER_CHANGES 60

static TestOp
change_of_one_key(Fixture *fixture, char *name, size_t room)
{
	/* Some of the keys do not exist yet. */
	(void) snprintf(name, room, "n%04d", (int) random_below(fixture, MANY_KEYS + 500));
	return random_below(fixture, 2) == 0
			   ? (TestOp){.kind = OP_PUT, .key = bytes_of(name), .value = bytes_of("new")}
			   : (TestOp){.kind = OP_DELETE, .key = bytes_of(name)};
}

/* Few changes are newer than the view, so the reader must not look at all keys to count them. */
static void
test_counts_at_earlier_views(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);
	Snapshot snapshot;
	int64_t first;

	(void) state;
	for (int i = 0; i < MANY_KEYS; i++)
	{
		char name[16];

		(void) snprintf(name, sizeof(name), "n%04d", i);
		(void) fixture_put(fixture, name, "old");
	}
	first = fixture->model.revision;
	for (int i = 0; i < NEWER_CHANGES / 2; i++)
	{
		char names[2][16];
		TestOp ops[2] = {change_of_one_key(fixture, names[0], sizeof(names[0])),
						 change_of_one_key(fixture, names[1], sizeof(names[1]))};
		TestOp txn = {.kind = OP_TXN, .then_ops = ops, .then_count = 2};

		(void) fixture_op(fixture, strcmp(names[0], names[1]) == 0 ? &ops[0] : &txn);
	}
	snapshot = fixture_snapshot(fixture);
	for (int64_t view = first + 1; view <= fixture->model.revision + 1; view++)
	{
		RangeSpec spec = {.key = bytes_of("n01"),
						  .range_end = bytes_of("n34"),
						  .view_main = view,
						  .limit = (int64_t) random_below(fixture, 3),
						  .order = (SortOrder) random_below(fixture, 3),
						  .count_only = random_below(fixture, 2) == 0,
						  .field_tag = 0x12};
		uint64_t left = (NEWER_CHANGES + 1) * 16;
		RangeReader *reader;
		int64_t count;
		uint64_t bytes;
		bool more;

		check_range(fixture, &snapshot, &spec);
		spec.count_only = true;
		assert_int_equal(range_open(&snapshot, &spec, &reader), RUSD_OK);
		range_limit(reader, &left);
		assert_int_equal(range_measure(reader, &count, &bytes, &more), RUSD_OK);
		range_close(reader);
	}
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* Keys with many versions: the walk seeks instead of stepping; long keys are stepped over. */
static void
test_many_versions(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);
	Snapshot snapshot;
	static uint8_t long_key[3000];

	(void) state;
	for (int i = 0; i < 600; i++)
	{
		TestOp op = {.kind = i % 50 == 49 ? OP_DELETE : OP_PUT, .key = bytes_of("a")};

		if (i % 5 == 1)
			op.key = bytes_of("ab");
		if (i % 5 == 2)
			op.key = bytes_of("b");
		if (i % 5 == 3)
			op.key = (Bytes){long_key, sizeof(long_key)};
		if (op.kind == OP_PUT)
			op.value = bytes_of("v");
		(void) fixture_op(fixture, &op);
	}
	snapshot = fixture_snapshot(fixture);
	for (int64_t view = 1; view <= fixture->model.revision + 1; view += 7)
	{
		for (SortOrder order = SORT_NONE; order <= SORT_DESCEND; order++)
		{
			RangeSpec spec = {.key = {(const uint8_t *) "", 1},
							  .range_end = {(const uint8_t *) "", 1},
							  .view_main = view,
							  .order = order,
							  .field_tag = 0x12};

			check_range(fixture, &snapshot, &spec);
			spec.limit = 2;
			check_range(fixture, &snapshot, &spec);
			spec.key = bytes_of("a");
			spec.range_end = bytes_of("b");
			check_range(fixture, &snapshot, &spec);
		}
	}
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* The quirks by name. */
static void
test_quirks(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	Snapshot snapshot;
	RangeSpec spec = {.key = bytes_of("a"), .range_end = bytes_of("z"), .field_tag = 0x12};
	RangeReader *reader;
	int64_t count;
	uint64_t bytes;
	uint8_t buffer[256];
	size_t got;
	bool more;

	(void) state;
	(void) fixture_put(fixture, "c", "1");
	(void) fixture_put(fixture, "b", "2");
	(void) fixture_put(fixture, "a", "3");
	snapshot = fixture_snapshot(fixture);
	spec.view_main = 5;
	/* KV-42: the limit goes first, so c, the first by create revision, is not found. */
	spec.target = SORT_CREATE;
	spec.limit = 1;
	assert_int_equal(range_open(&snapshot, &spec, &reader), RUSD_OK);
	assert_int_equal(range_measure(reader, &count, &bytes, &more), RUSD_OK);
	assert_int_equal(count, 3);
	assert_true(more);
	assert_int_equal(range_pull(reader, buffer, sizeof(buffer), &got), RUSD_OK);
	assert_int_equal(buffer[4], 'b');
	range_close(reader);
	spec.order = SORT_ASCEND;
	assert_int_equal(range_open(&snapshot, &spec, &reader), RUSD_OK);
	assert_int_equal(range_measure(reader, &count, &bytes, &more), RUSD_OK);
	assert_int_equal(range_pull(reader, buffer, sizeof(buffer), &got), RUSD_OK);
	assert_int_equal(buffer[4], 'c');
	range_close(reader);
	/* KV-35: as many as the limit is no more; KV-36: filters do not change the count. */
	spec =
		(RangeSpec){.key = bytes_of("a"), .range_end = bytes_of("z"), .view_main = 5, .limit = 3};
	assert_int_equal(range_open(&snapshot, &spec, &reader), RUSD_OK);
	assert_int_equal(range_measure(reader, &count, &bytes, &more), RUSD_OK);
	assert_false(more);
	range_close(reader);
	spec.min_mod = 4;
	assert_int_equal(range_open(&snapshot, &spec, &reader), RUSD_OK);
	assert_int_equal(range_measure(reader, &count, &bytes, &more), RUSD_OK);
	assert_int_equal(count, 3);
	assert_false(more);
	range_close(reader);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* KV-38, KV-72 and the compare of LEASE, with a lease that no entry can attach yet: written into
 * the page. */
static void
test_lease(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	RangeSpec spec = {.key = bytes_of("a"), .view_main = 3, .field_tag = 0x12, .keys_only = true};
	Snapshot snapshot;
	RangeItem item;
	TestOp put = {.kind = OP_PUT, .key = bytes_of("a"), .value = bytes_of("value"), .number = 5};
	TestOp touch = {
		.kind = OP_PUT, .key = bytes_of("a"), .flags = OP_IGNORE_VALUE | OP_IGNORE_LEASE};
	TestOp compare = {.kind = OP_COMPARE, .key = bytes_of("a"), .target = 4, .number = 5};
	TestOp txn = {.kind = OP_TXN, .compares = &compare, .compare_count = 1};

	(void) state;
	(void) fixture_grant(fixture, 5);
	(void) fixture_op(fixture, &put);
	snapshot = fixture_snapshot(fixture);
	for (SortTarget target = SORT_VERSION; target <= SORT_VALUE; target++)
	{
		spec.target = target;
		spec.keys_only = true;
		check_range(fixture, &snapshot, &spec);
		spec.keys_only = false;
		check_range(fixture, &snapshot, &spec);
	}
	snapshot_unpin(&snapshot);
	assert_int_equal(fixture_op(fixture, &txn).value, 1);
	(void) fixture_op(fixture, &touch);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(range_get(&snapshot, bytes_of("a"), 4, 0, &item), RUSD_OK);
	assert_int_equal(item.lease, 5);
	assert_int_equal(item.value_length, 5);
	snapshot_unpin(&snapshot);
	/* KV-74 */
	(void) fixture_put(fixture, "a", "");
	assert_int_equal(fixture_op(fixture, &txn).value, 0);
	fixture_destroy(fixture);
}

/* A snapshot that is ended stops the stream with its error. */
static void
test_ended(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	RangeSpec spec = {.key = bytes_of("a"), .range_end = bytes_of("z"), .field_tag = 0x12};
	Snapshot snapshot;
	RangeReader *reader;
	int64_t count;
	uint64_t bytes;
	uint8_t buffer[4];
	size_t got;
	bool more;

	(void) state;
	(void) fixture_put(fixture, "a", "value");
	snapshot = fixture_snapshot(fixture);
	spec.view_main = 3;
	assert_int_equal(range_open(&snapshot, &spec, &reader), RUSD_OK);
	assert_int_equal(range_measure(reader, &count, &bytes, &more), RUSD_OK);
	assert_int_equal(range_pull(reader, buffer, sizeof(buffer), &got), RUSD_OK);
	atomic_store(&fixture->shm->root->oldest_allowed_root, snapshot.root.number + 1);
	assert_int_equal(range_pull(reader, buffer, sizeof(buffer), &got), RUSD_SNAPSHOT_ENDED);
	range_close(reader);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

#define MANY 90000
#define SLICE 7000

/* All bytes of an answer, in pieces.  more: whether there is more. */
static Text
read_all(const Snapshot *snapshot, const RangeSpec *spec, bool *more)
{
	RangeReader *reader;
	Text all = {0};
	int64_t count;
	uint64_t bytes;
	uint8_t buffer[8192];
	size_t got;
	uint64_t left = SLICE;
	Status status;

	assert_int_equal(range_open(snapshot, spec, &reader), RUSD_OK);
	range_limit(reader, &left);
	assert_in_range(range_memory(spec), 1, 5 * 1024 * 1024);
	while ((status = range_measure(reader, &count, &bytes, more)) == RUSD_AGAIN)
		left = SLICE;
	assert_int_equal(status, RUSD_OK);
	assert_int_equal(count, MANY);
	while ((status = range_pull(reader, buffer, sizeof(buffer), &got)) != RUSD_END)
	{
		if (status == RUSD_AGAIN)
			left = SLICE;
		else
			assert_int_equal(status, RUSD_OK);
		text_add(&all, buffer, got);
	}
	range_close(reader);
	assert_int_equal(all.length, bytes);
	return all;
}

/* All are equal: they come in the order of their keys, whichever pass they are in (KV-43). */
static void
check_ties(const Snapshot *snapshot, RangeSpec spec)
{
	bool more;
	uint32_t next = 0;
	Text all;

	spec.target = SORT_VERSION;
	spec.limit = 0;
	all = read_all(snapshot, &spec, &more);
	for (size_t place = 0; place < all.length; place += 2 + (size_t) all.data[place + 1])
	{
		char text[24];

		/* The key is the first field: 7 bytes. */
		(void) snprintf(text, sizeof(text), "k%06u", next++);
		assert_memory_equal(all.data + place + 4, text, 7);
	}
	assert_int_equal(next, MANY);
	text_free(&all);
}

/* More items than the heap of a sort holds: passes, each taking up where the last one ended. */
static void
test_sort_passes(void **state)
{
	Fixture *fixture = fixture_create(8192, -1);
	RangeSpec spec = {.key = bytes_of("k"),
					  .range_end = bytes_of("l"),
					  .view_main = MANY + 2,
					  .order = SORT_DESCEND,
					  .target = SORT_VALUE,
					  .field_tag = 0x12};
	Snapshot snapshot;

	(void) state;
	for (uint32_t i = 0; i < MANY; i++)
	{
		uint64_t body[16];
		OpHeader header = {.kind = OP_PUT};
		char key[16];
		char value[24];

		(void) snprintf(key, sizeof(key), "k%06u", i);
		(void) snprintf(value, sizeof(value), "value-%06u",
						(uint32_t) ((uint64_t) i * 48271 % MANY));
		(void) fixture_entry(
			fixture, ENTRY_PUT, body,
			op_encode((uint8_t *) body, &header, bytes_of(key), (Bytes){0}, bytes_of(value)));
		if (i % 1000 == 0)
			(void) store_publish(fixture->store);
	}
	snapshot = fixture_snapshot(fixture);
	for (int limited = 0; limited < 2; limited++)
	{
		Text all;
		bool more;
		uint32_t next = MANY;

		spec.limit = limited ? 60000 : 0;
		all = read_all(&snapshot, &spec, &more);
		assert_int_equal(more, limited);
		for (size_t place = 0; place < all.length; place += 2 + (size_t) all.data[place + 1])
		{
			/* The value is the last field: 12 bytes. */
			const uint8_t *value = all.data + place + 2 + all.data[place + 1] - 12;
			char text[24];

			(void) snprintf(text, sizeof(text), "value-%06u", --next);
			assert_memory_equal(value, text, 12);
		}
		assert_int_equal(next, limited ? MANY - 60000 : 0);
		text_free(&all);
	}
	check_ties(&snapshot, spec);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* The first change of the same key in a later revision, or the last one. */
static const ModelVersion *
model_next(const Model *model, size_t place, bool last)
{
	const ModelVersion *version = &model->versions[place];
	const ModelVersion *next = NULL;

	while (++place < model->count && (last || next == NULL))
		if (model->versions[place].main > version->main &&
			bytes_order(model->versions[place].key, version->key) == 0)
			next = &model->versions[place];
	return next;
}

static void
check_next_versions(Fixture *fixture, bool last)
{
	const Model *model = &fixture->model;
	Snapshot snapshot = fixture_snapshot(fixture);

	for (size_t i = 0; i < model->count; i++)
	{
		const ModelVersion *next = model_next(model, i, last);
		RangeItem item;
		Status status =
			range_get_next(&snapshot, model->versions[i].key, model->versions[i].main, &item);

		/* A deletion may be gone with what it has deleted. */
		if (status == RUSD_NOT_FOUND && next != NULL && next->tombstone &&
			next->main <= model->compacted)
			continue;
		assert_int_equal(status, next == NULL      ? RUSD_NOT_FOUND
								 : next->tombstone ? RUSD_END
												   : RUSD_OK);
		if (status == RUSD_OK)
		{
			assert_int_equal(item.mod_revision, next->main);
			assert_int_equal(item.create_revision, next->create);
		}
	}
	snapshot_unpin(&snapshot);
}

/* Compacted versions are passed by even before they are removed. */
static void
test_next_versions(void **state)
{
	Fixture *fixture = fixture_create(8192, -1);

	(void) state;
	fixture_history(fixture, 1000);
	check_next_versions(fixture, false);
	(void) fixture_compact(fixture, fixture->model.revision, false);
	check_next_versions(fixture, true);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_quirks),        cmocka_unit_test(test_random_ranges),
		cmocka_unit_test(test_many_versions), cmocka_unit_test(test_lease),
		cmocka_unit_test(test_ended),         cmocka_unit_test(test_sort_passes),
		cmocka_unit_test(test_next_versions), cmocka_unit_test(test_counts_at_earlier_views),
	};
	const struct CMUnitTest from_stored[] = {
		cmocka_unit_test(test_random_ranges),
	};

	int failed = cmocka_run_group_tests_name("range", tests, NULL, NULL);

	failed += fixture_run_stored(from_stored, lengthof(from_stored), "unlinked fixed mixed");
	return failed + fixture_run_compressed("range", tests, lengthof(tests));
}

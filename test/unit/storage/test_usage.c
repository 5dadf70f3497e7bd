/*
 * test_usage.c
 *	  What keys take by groups: against a model that looks at each version and walks byte by byte over its key; the names of Kubernetes; keys
 *	  that change under the count.
 *
 * test/unit/storage/test_usage.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "storage/store/usage.h"

#define KEYS 150
#define KEY_BYTES 2400
#define HISTORY 2500
#define GROUPS_MAX 400

/* ---- the model ---- */

static bool
is_at(Bytes key, size_t at, Bytes part)
{
	return key.length >= at + part.length && memcmp(key.data + at, part.data, part.length) == 0;
}

/* How long the part of a key of Kubernetes is that names its resource.  0: the key ends before. */
static size_t
model_resource(Bytes key)
{
	size_t at = strlen("/registry/");
	int words = is_at(key, at, bytes_of("services/")) ? 2 : 1;

	for (; at < key.length; at++)
	{
		if (key.data[at] == '.' && words == 1 && memchr(key.data + 10, '/', at - 10) == NULL)
			words = 2;
		if (key.data[at] == '/' && --words == 0)
			return at + 1;
	}
	return 0;
}

/* How many bytes of the key tell its group. */
static size_t
model_group(Bytes key, const UsageQuery *question)
{
	size_t at = question->prefix.length;
	size_t group = at;
	uint32_t components = 0;
	bool has_bytes = false;

	key.length = Min(key.length, USAGE_KEY_MAX);
	if (question->separator.length == 0)
		return Min(key.length, at + question->depth);
	if (is_at(bytes_of("/"), 0, question->separator) && is_at(key, 0, bytes_of("/registry/")) &&
		(model_resource(key) == 0 || at < model_resource(key)))
	{
		if (model_resource(key) == 0 || question->depth == 0)
			return group;
		components = 1;
		group = at = model_resource(key);
	}
	while (at < key.length && components < question->depth)
	{
		if (!is_at(key, at, question->separator))
		{
			has_bytes = true;
			at++;
			continue;
		}
		at += question->separator.length;
		if (!has_bytes)
			continue;
		has_bytes = false;
		components++;
		group = at;
	}
	return group;
}

static uint64_t
model_bytes(const ModelVersion *version)
{
	Text text = {0};
	uint64_t length;

	model_encode_field(version, true, true, 0x12, &text);
	length = text.length;
	text_free(&text);
	return length;
}

typedef struct Rows
{
	UsageRow rows[GROUPS_MAX];
	size_t count;
} Rows;

static UsageSize *
row_of(Rows *rows, Bytes key)
{
	UsageRow *row;

	for (size_t i = 0; i < rows->count; i++)
		if (bytes_order((Bytes){rows->rows[i].key, rows->rows[i].length}, key) == 0)
			return &rows->rows[i].size;
	assert_true(rows->count < GROUPS_MAX);
	row = &rows->rows[rows->count++];
	*row = (UsageRow){.length = (uint32_t) key.length};
	if (key.length > 0)
		memcpy(row->key, key.data, key.length);
	return &row->size;
}

static void
count_version(UsageSize *size, const ModelVersion *version, bool is_live, int64_t since)
{
	uint64_t bytes = model_bytes(version);

	size->keys += is_live;
	size->live_bytes += is_live ? bytes : 0;
	size->old_versions += !is_live;
	size->old_bytes += is_live ? 0 : bytes;
	size->new_versions += version->main > since;
	size->new_bytes += version->main > since ? bytes : 0;
}

static int
compare_rows(const void *left, const void *right)
{
	const UsageRow *a = left;
	const UsageRow *b = right;
	uint64_t of_a = a->size.live_bytes + a->size.old_bytes;
	uint64_t of_b = b->size.live_bytes + b->size.old_bytes;

	if (of_a != of_b)
		return of_a > of_b ? -1 : 1;
	return bytes_order((Bytes){a->key, a->length}, (Bytes){b->key, b->length});
}

static void
expect_rows(Rows *rows, const UsageTop *top, uint32_t wanted)
{
	qsort(rows->rows, rows->count, sizeof(UsageRow), compare_rows);
	assert_int_equal(top->count, Min(rows->count, wanted));
	for (uint32_t i = 0; i < top->count; i++)
	{
		assert_int_equal(top->rows[i]->length, rows->rows[i].length);
		assert_memory_equal(top->rows[i]->key, rows->rows[i].key, rows->rows[i].length);
		assert_memory_equal(&top->rows[i]->size, &rows->rows[i].size, sizeof(UsageSize));
	}
}

/* ---- a store, asked ---- */

/* Counts with a snapshot of its own for each step. */
static void
count_usage(Fixture *fixture, const UsageQuery *question, Arena *arena, Usage *usage)
{
	Status status = usage_begin(usage, question, arena);

	assert_int_equal(status, RUSD_OK);
	do
	{
		Snapshot snapshot = fixture_snapshot(fixture);

		status = usage_step(usage, &snapshot);
		snapshot_unpin(&snapshot);
	} while (status == RUSD_AGAIN);
	assert_int_equal(status, RUSD_OK);
}

static void
expect_usage(Fixture *fixture, const UsageQuery *question)
{
	static Rows groups, keys;
	const Model *model = &fixture->model;
	/* The short way does not tell what is new. */
	int64_t since = question->live_only ? INT64_MAX : question->since;
	UsageSize total = {0};
	Arena arena = {0};
	Usage usage;

	groups.count = keys.count = 0;
	for (size_t i = 0; i < model->count; i++)
	{
		const ModelVersion *version = &model->versions[i];
		bool is_live =
			!version->tombstone && model_get(model, version->key, INT64_MAX, 0) == version;
		Bytes group = version->key;

		if (!is_at(version->key, 0, question->prefix) || (question->live_only && !is_live))
			continue;
		group.length = model_group(version->key, question);
		count_version(&total, version, is_live, since);
		count_version(row_of(&groups, group), version, is_live, since);
		group.length = Min(version->key.length, USAGE_KEY_MAX);
		if (!question->live_only)
			count_version(row_of(&keys, group), version, is_live, since);
	}
	count_usage(fixture, question, &arena, &usage);
	assert_memory_equal(&usage.total, &total, sizeof(total));
	assert_int_equal(usage.groups.count, groups.count);
	expect_rows(&groups, &usage.groups.top, question->rows);
	expect_rows(&keys, &usage.keys, question->rows);
	arena_destroy(&arena);
}

/* ---- random keys ---- */

static uint8_t key_bytes[KEYS][KEY_BYTES];
static Bytes keys[KEYS];

static void
make_keys(Fixture *fixture)
{
	static const char *const parts[] = {
		"/", "/", "/", "a", "b", "ab", "\xff", "//", "\xc3\xa4", "registry/", "x.yz/", "services/"};

	for (size_t i = 0; i < KEYS; i++)
	{
		uint8_t *key = key_bytes[i];
		size_t length = 0;

		if (random_below(fixture, 3) == 0)
			length = (size_t) sprintf((char *) key, "/registry/");
		/* Some have components beyond what is looked at. */
		if (random_below(fixture, 12) == 0)
		{
			memset(key + length, 'l', 1000);
			key[length] = (uint8_t) ('0' + i % 75);
			key[length + 1] = (uint8_t) ('0' + i / 75);
			length += 1000 - random_below(fixture, 20);
		}
		for (uint64_t left = 1 + random_below(fixture, 7); left > 0; left--)
		{
			const char *part = parts[random_below(fixture, lengthof(parts))];

			memcpy(key + length, part, strlen(part));
			length += strlen(part);
		}
		if (random_below(fixture, 8) == 0)
			key[length++] = 0;
		keys[i] = (Bytes){key, length};
	}
}

static void
change_keys(Fixture *fixture, uint32_t changes)
{
	for (uint32_t i = 0; i < changes; i++)
	{
		TestOp op = random_put(fixture);

		if (random_below(fixture, 5) == 0)
			op = (TestOp){.kind = OP_DELETE};
		op.key = keys[random_below(fixture, KEYS)];
		op.value.length = Min(op.value.length, 300);
		(void) fixture_op(fixture, &op);
	}
	(void) store_publish(fixture->store);
}

/* A prefix of a key, which may end anywhere; often none. */
static Bytes
random_prefix(Fixture *fixture)
{
	Bytes key = keys[random_below(fixture, KEYS)];

	if (random_below(fixture, 3) == 0)
		return (Bytes){key.data, 0};
	return (Bytes){key.data, random_below(fixture, Min(key.length, USAGE_KEY_MAX) + 1)};
}

static void
test_against_model(void **state)
{
	static const char *const separators[] = {"/", "/", "/", "", "a", "//", "ab", "\xff"};

	(void) state;
	for (uint64_t seed = 1; seed <= 6; seed++)
	{
		Fixture *fixture = fixture_create(6000, -1);

		fixture->seed = seed;
		make_keys(fixture);
		change_keys(fixture, HISTORY);
		if (seed % 2 == 0)
		{
			assert_int_equal(
				fixture_compact(fixture, fixture->model.revision - HISTORY / 3, false).status,
				RUSD_OK);
			fixture_finish_background(fixture);
			model_compact(&fixture->model, fixture->model.compacted);
		}
		for (int i = 0; i < 60; i++)
		{
			const UsageQuery question = {
				.prefix = random_prefix(fixture),
				.separator = bytes_of(separators[random_below(fixture, lengthof(separators))]),
				.depth = (uint32_t) random_below(fixture, 5),
				.rows = (uint32_t) (i % 3 == 0 ? random_below(fixture, 6) : GROUPS_MAX),
				.since = (int64_t) random_below(fixture, (uint64_t) fixture->model.revision),
				.live_only = random_below(fixture, 2) == 0};

			expect_usage(fixture, &question);
		}
		fixture_destroy(fixture);
	}
}

/* ---- names ---- */

/* What an answer shows: "GROUP:KEYS ..." in the order of sizes, which are those of the numbers of keys here. */
static void
expect_groups(Fixture *fixture, const char *prefix, const char *separator, uint32_t depth,
			  const char *expected)
{
	char text[512] = "";
	size_t at = 0;

	for (int live_only = 0; live_only < 2; live_only++)
	{
		Arena arena = {0};
		Usage usage;

		count_usage(fixture,
					&(UsageQuery){.prefix = bytes_of(prefix),
								  .separator = bytes_of(separator),
								  .depth = depth,
								  .rows = 10,
								  .live_only = live_only != 0},
					&arena, &usage);
		at = 0;
		for (uint32_t i = 0; i < usage.groups.top.count; i++)
			at += (size_t) snprintf(text + at, sizeof(text) - at, "%s%.*s:%d", i > 0 ? " " : "",
									(int) usage.groups.top.rows[i]->length,
									(const char *) usage.groups.top.rows[i]->key,
									(int) usage.groups.top.rows[i]->size.keys);
		assert_string_equal(text, expected);
		arena_destroy(&arena);
	}
}

static void
test_groups_by_example(void **state)
{
	static const char *const puts[] = {"a/b/1", "a/b/2", "a/b/3", "a/b/4", "a/c/1",  "a/c/2",
									   "a/c/3", "a/x",   "a/y",   "top",   "/lead/1"};
	Fixture *fixture = fixture_create(1000, -1);

	(void) state;
	for (size_t i = 0; i < lengthof(puts); i++)
		(void) fixture_put(fixture, puts[i], "value");
	(void) store_publish(fixture->store);
	expect_groups(fixture, "", "/", 0, ":11");
	expect_groups(fixture, "", "/", 1, "a/:9 /lead/:1 :1");
	expect_groups(fixture, "", "/", 2, "a/b/:4 a/c/:3 a/:2 /lead/:1 :1");
	/* Prefixes that end within a component or before its separator, one that is a key, one of no key. */
	expect_groups(fixture, "/le", "/", 1, "/lead/:1");
	expect_groups(fixture, "a", "/", 1, "a/b/:4 a/c/:3 a:2");
	expect_groups(fixture, "a/x", "/", 1, "a/x:1");
	expect_groups(fixture, "a/", "/", 1, "a/b/:4 a/c/:3 a/:2");
	expect_groups(fixture, "b", "/", 1, "");
	expect_groups(fixture, "a/", "", 1, "a/b:4 a/c:3 a/x:1 a/y:1");
	fixture_destroy(fixture);
}

static void
expect_name(const char *key, const char *expected)
{
	char name[KUBERNETES_NAME_BYTES] = "-";

	assert_int_equal(kubernetes_name(bytes_of(key), name), expected != NULL);
	if (expected != NULL)
		assert_string_equal(name, expected);
}

static void
test_names_of_kubernetes(void **state)
{
	(void) state;
	expect_name("/registry/pods/", "pods");
	expect_name("/registry/pods/kube-system/", "pods kube-system/");
	expect_name("/registry/pods/kube-system/dns", "pods kube-system/dns");
	expect_name("/registry/minions/n1", "nodes n1");
	expect_name("/registry/services/specs/default/web", "services default/web");
	expect_name("/registry/services/endpoints/", "endpoints");
	expect_name("/registry/cert-manager.io/certificates/", "certificates.cert-manager.io");
	expect_name("/registry/apiregistration.k8s.io/apiservices/v1.apps",
				"apiservices.apiregistration.k8s.io v1.apps");
	expect_name("/kubernetes.io/configmaps/a/b", "configmaps a/b");
	expect_name("/registry/", NULL);
	expect_name("/registry/pods", NULL);
	expect_name("/registry/cert-manager.io/", NULL);
	expect_name("/registry//x", NULL);
	expect_name("/registry/pods/\xff", NULL);
	expect_name("registry/pods/x", NULL);
	expect_name("", NULL);
}

/* ---- changes under the count ---- */

/* Each key is there all the time, so it is counted once, wherever the count stands when it is written. */
static void
test_keys_change_meanwhile(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);
	Arena arena = {0};
	const UsageQuery question = {.separator = bytes_of("/"), .depth = 1, .rows = 5};
	int steps = 0;
	Usage usage;
	Status status;

	(void) state;
	fixture->seed = 23;
	for (int i = 0; i < 3 * 4000; i++)
	{
		char key[32];

		snprintf(key, sizeof(key), "k%04d/x", i % 4000);
		(void) fixture_put(fixture, key, "value");
	}
	(void) store_publish(fixture->store);
	assert_int_equal(usage_begin(&usage, &question, &arena), RUSD_OK);
	do
	{
		Snapshot snapshot = fixture_snapshot(fixture);

		status = usage_step(&usage, &snapshot);
		snapshot_unpin(&snapshot);
		for (int i = 0; i < 500; i++)
		{
			char key[32];

			snprintf(key, sizeof(key), "k%04d/x", (int) random_below(fixture, 4000));
			(void) fixture_put(fixture, key, "another");
		}
		if (++steps == 4)
		{
			assert_int_equal(fixture_compact(fixture, fixture->model.revision, false).status,
							 RUSD_OK);
			fixture_finish_background(fixture);
		}
		(void) store_publish(fixture->store);
	} while (status == RUSD_AGAIN);
	assert_int_equal(status, RUSD_OK);
	assert_in_range(steps, 5, 100);
	assert_int_equal(usage.total.keys, 4000);
	assert_int_equal(usage.groups.count, 4000);
	arena_destroy(&arena);
	fixture_destroy(fixture);
}

/* ---- times ---- */

static void
expect_time(Fixture *fixture, uint64_t wall_ms, int64_t revision, uint64_t found_ms)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	StoreTime found;

	assert_int_equal(store_find_time(&snapshot, wall_ms, &found), RUSD_OK);
	assert_int_equal(found.revision, revision);
	assert_int_equal(found.wall_ms, found_ms);
	snapshot_unpin(&snapshot);
}

static void
test_time_of_a_revision(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	Snapshot snapshot = fixture_snapshot(fixture);
	StoreTime found;

	(void) state;
	assert_int_equal(store_find_time(&snapshot, 1, &found), RUSD_NOT_FOUND);
	snapshot_unpin(&snapshot);
	for (uint64_t i = 1; i <= 30; i++) /* revisions 4, 7, ... at 1000, 2000, ... ms */
	{
		const EntryTime entry = {.wall_ms = 1000 * i};

		for (int k = 0; k < 3; k++)
			(void) fixture_put(fixture, "k", "v");
		(void) fixture_entry(fixture, ENTRY_TIME, &entry, sizeof(entry));
	}
	(void) store_publish(fixture->store);
	expect_time(fixture, 1, 4, 1000);
	assert_int_equal(store_old_revision(fixture->store, 10000, 9500), 0);
	assert_int_equal(store_old_revision(fixture->store, 10000, 8001), 4);
	/* The clock is ahead.  The newest record is of 30,000 ms. */
	assert_int_equal(store_old_revision(fixture->store, 1000000, 29000), 4);
	expect_time(fixture, 1000, 4, 1000);
	expect_time(fixture, 1999, 4, 1000);
	expect_time(fixture, 17500, 52, 17000);
	expect_time(fixture, 30000, 91, 30000);
	expect_time(fixture, UINT64_MAX, 91, 30000);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_groups_by_example),   cmocka_unit_test(test_against_model),
		cmocka_unit_test(test_names_of_kubernetes), cmocka_unit_test(test_keys_change_meanwhile),
		cmocka_unit_test(test_time_of_a_revision),
	};

	return cmocka_run_group_tests_name("usage", tests, NULL, NULL);
}

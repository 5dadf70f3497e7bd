/*
 * test_packed.c
 *	  Packed cells and long keys: space per put, and stored bytes.
 *
 * test/unit/storage/test_packed.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/btree/btree_int.h"
#include "../../../src/backend/storage/store/layout/layout_int.h"
#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "../fixtures/tree_check.h"
#include "base/ipc/positions.h"

typedef enum Workload
{
	ASCENDING,
	INTERLEAVED, /* ascending within each of two directories */
	RANDOM,
	OVERWRITES,
	WORKLOADS
} Workload;

/* bbolt fills 4 KiB pages to 90%, with at least two records.  Branch pages add 1%. */
static uint64_t
etcd_bytes(uint64_t puts, size_t key_length, size_t value_length)
{
	uint64_t record = 48 + key_length + value_length;
	uint64_t per_leaf = Max((4096 * 9 / 10 - 16) / record, 2);

	return puts * (AlignUp(16 + per_leaf * record, 4096) + 37) / per_leaf;
}

static uint64_t
stored_bytes(Workload workload, uint32_t puts, int key_length, size_t value_length)
{
	static const uint8_t value[8192];
	Fixture *fixture = fixture_create(20000, -1);
	Store *store = fixture->store;
	Snapshot snapshot;
	uint64_t pages;

	(void) fixture_put(fixture, "!", "");
	pages = space_pages_used(store->space);
	for (uint32_t i = 0; i < puts; i++)
	{
		uint32_t numbers[WORKLOADS] = {i, i % 2 * puts + i,
									   (uint32_t) random_below(fixture, 100000000),
									   (uint32_t) random_below(fixture, 50)};
		OpHeader header = {.kind = OP_PUT};
		char key[100];

		(void) snprintf(key, sizeof(key), "%0*u", key_length, numbers[workload]);
		store->main = store->state.revision = 100000 + i;
		store->sub = 0;
		assert_int_equal(store_put(store, &(Op){.header = &header,
												.key = bytes_of(key),
												.value = {value, value_length}}),
						 RUSD_OK);
	}
	pages = space_pages_used(store->space) - pages;
	snapshot = fixture_snapshot(fixture);
	fixture_check_pages(fixture, &snapshot);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
	return pages * PAGE_BYTES;
}

static void
puts_take_no_more_space_than_in_etcd(void **state)
{
	static const size_t values[] = {10, 100, 256, 512, 1024, 1500, 2048, 4096};

	(void) state;
	for (size_t i = 0; i < lengthof(values); i++)
		for (int key = 16; key <= 64; key *= 4)
			for (Workload workload = 0; workload < WORKLOADS; workload++)
			{
				uint32_t puts = (uint32_t) (4000000 / (values[i] + 200));

				assert_in_range(stored_bytes(workload, puts, key, values[i]), puts * values[i],
								etcd_bytes(puts, (size_t) key, values[i]));
			}
}

static void
assert_cell(Fixture *fixture, TreeRoot root, uint32_t position, const char *bytes, size_t length)
{
	const TreePage *leaf;

	assert_int_equal(tree_page(&fixture->applier, root.page, root.birth, &leaf), RUSD_OK);
	assert_true(leaf->slots[position].packed);
	assert_int_equal(leaf->slots[position].length, length);
	assert_memory_equal(page_cell(leaf, position), bytes, length);
}

#define ASSERT_CELL(tree, position, bytes)                                                         \
	assert_cell(fixture, fixture->store->tree.root, position, bytes, sizeof(bytes) - 1)

/* The bytes follow from doc/internals/formats/pages.md. */
static void
cells_have_the_documented_bytes(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);

	(void) state;
	(void) fixture_grant(fixture, 3);
	(void) fixture_put(fixture, "key", "old");
	(void) fixture_put(fixture, "kez", "x");
	(void) fixture_op(
		fixture,
		&(TestOp){.kind = OP_PUT, .key = bytes_of("key"), .value = bytes_of("new"), .number = 3});
	(void) fixture_delete(fixture, "kez", "");
	ASSERT_CELL(keys, 0, "\x50\3\4\0key\7\3\0\0\0\0\0\0\0\2\2\1\1\4new");
	ASSERT_CELL(keys, 1, "\x60\3\5\0kez\4\1\1\4");
	ASSERT_CELL(revisions, 0, "\x4c\2\1\2\0y");
	ASSERT_CELL(revisions, 2, "\x48\3\4\0key\5\4\0old");
	ASSERT_CELL(revisions, 3, "\x68\3\5\0kez\5\4\0x");
	fixture_destroy(fixture);
}

/* Any cell, with any key, fits into a record when it is replaced. */
static void
values_at_the_inline_limits_move_to_the_history(void **state)
{
	static const size_t keys[] = {1, TREE_KEY_INLINE_MAX, TREE_KEY_INLINE_MAX + 1};
	static uint8_t bytes[LEAF_CELL_MAX];

	(void) state;
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t) (i % 251 + 1);
	for (size_t k = 0; k < lengthof(keys); k++)
	{
		Fixture *fixture = fixture_create(20000, -1);
		size_t in_cell = keys[k] > TREE_KEY_INLINE_MAX ? TREE_LONG_KEY_PREFIX : keys[k];

		for (size_t i = 0; i < 512; i++)
		{
			size_t limit = i < 128 ? TREE_CELL_MAX : LEAF_CELL_MAX;

			(void) fixture_op(fixture, &(TestOp){.kind = OP_PUT,
												 .key = {bytes + i % 128, keys[k]},
												 .value = {bytes, limit - in_cell - i % 128}});
		}
		fixture_check(fixture);
		fixture_destroy(fixture);
	}
}

/* Leaves shift cells of all sizes, while old roots and page bounds stay valid. */
static void
shifts_keep_the_model_and_the_page_bound(void **state)
{
	static const uint8_t value[3000];
	Fixture *fixture = fixture_create(20000, -1);
	Store *store = fixture->store;
	Snapshot old = fixture_snapshot(fixture);

	(void) state;
	for (uint32_t i = 1; i <= 2400; i++)
	{
		unsigned number = (unsigned) random_below(fixture, 1000);
		TestOp op = {.kind = i % 8 == 0 ? OP_DELETE : OP_PUT};
		uint64_t before = atomic_load(&fixture->shm->positions->pages_taken);
		Snapshot now;
		Depths depths;
		char key[1200];

		(void) snprintf(key, sizeof(key), "%-*u", number % 16 == 0 ? 1100 : 8, number);
		op.key = bytes_of(key);
		if (op.kind == OP_PUT)
			op.value = (Bytes){value, random_below(fixture, i % 3 == 0 ? sizeof(value) : 200)};
		store_building(store, &now);
		assert_int_equal(estimate_depths(&now, &depths), RUSD_OK);
		(void) fixture_op(fixture, &op);
		(void) store_publish(store);
		assert_in_range(atomic_load(&fixture->shm->positions->pages_taken) - before, 0,
						growth_put(&depths, op.key.length, op.value.length));
		if (i % 800 != 0)
			continue;
		fixture_check(fixture);
		assert_int_equal(
			tree_check(old.access, old.root.keys, store_weigh_keys, NULL, NULL, key, sizeof(key)),
			RUSD_OK);
		snapshot_unpin(&old);
		old = fixture_snapshot(fixture);
	}
	snapshot_unpin(&old);
	fixture_destroy(fixture);
}

static Bytes
incompressible(Fixture *fixture, size_t length)
{
	static uint8_t bytes[1 << 18];

	if (bytes[0] == 0)
		for (size_t i = 0; i < sizeof(bytes); i++)
			bytes[i] = (uint8_t) (1 + random_below(fixture, 255));
	return (Bytes){bytes + random_below(fixture, sizeof(bytes) - length), length};
}

static uint64_t
compacted_bytes(uint32_t puts, size_t key_length, size_t value_length)
{
	Fixture *fixture = fixture_create(20000, -1);
	uint64_t pages;

	for (uint32_t i = 0; i < puts; i++)
		(void) fixture_op(fixture, &(TestOp){.kind = OP_PUT,
											 .key = incompressible(fixture, key_length),
											 .value = incompressible(fixture, value_length)});
	(void) fixture_compact(fixture, fixture->model.revision, true);
	fixture_finish_background(fixture);
	pages = space_pages_used(fixture->store->space);
	fixture_destroy(fixture);
	return pages * PAGE_BYTES;
}

static void
long_keys_fit_nine_tenths_as_often_as_in_etcd(void **state)
{
	static const size_t shapes[][2] = {{1025, 16},   {1100, 16},   {1500, 16},   {2000, 16},
									   {2600, 16},   {4000, 16},   {4500, 16},   {6000, 16},
									   {9000, 16},   {16000, 16},  {100000, 16}, {1100, 1000},
									   {2000, 4000}, {1100, 16000}};

	(void) state;
	for (size_t i = 0; i < lengthof(shapes); i++)
	{
		size_t key = shapes[i][0];
		size_t value = shapes[i][1];
		uint32_t puts = (uint32_t) Min(8000000 / (key + value), 800);

		assert_in_range(compacted_bytes(puts, key, value), puts * (key + value) * 9 / 10,
						etcd_bytes(puts, key, value) * 10 / 9);
	}
}

static Bytes
padded_key(uint64_t number, int length)
{
	static char key[LEAF_CELL_MAX];

	(void) snprintf(key, sizeof(key), "%0*" PRIu64, length, number * 2654435761u % 1000003);
	return bytes_of(key);
}

static uint64_t
bytes_used(Fixture *fixture, bool compacts)
{
	if (compacts)
		(void) fixture_compact(fixture, fixture_put(fixture, "!", "").revision, true);
	fixture_finish_background(fixture);
	return space_pages_used(fixture->store->space) * PAGE_BYTES;
}

/* Records omit the prefix, and separators keep it inline. */
static void
long_shared_prefixes_take_little_more_than_in_etcd(void **state)
{
	static const int lengths[] = {300, 1000, 1100, 1500, 2000};
	const uint32_t puts = 1500;

	(void) state;
	for (size_t i = 0; i < lengthof(lengths); i++)
	{
		Fixture *fixture = fixture_create(20000, -1);
		uint64_t etcd = etcd_bytes(puts, (size_t) lengths[i], 16);

		for (uint32_t key = 0; key < puts; key++)
			(void) fixture_op(fixture, &(TestOp){.kind = OP_PUT,
												 .key = padded_key(key, lengths[i]),
												 .value = incompressible(fixture, 16)});
		assert_in_range(bytes_used(fixture, false), 0, etcd * 5 / 4);
		fixture_check(fixture);
		assert_in_range(bytes_used(fixture, true), 0, etcd * 8 / 7);
		fixture_destroy(fixture);
	}
}

/* Leaves that lose half of their cells are still over 1/3 full. */
static void
half_empty_leaves_merge(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);
	Bytes keys[2000];

	(void) state;
	for (size_t i = 0; i < lengthof(keys); i++)
	{
		keys[i] = incompressible(fixture, 1100);
		(void) fixture_op(
			fixture,
			&(TestOp){.kind = OP_PUT, .key = keys[i], .value = incompressible(fixture, 100)});
	}
	for (size_t i = 0; i < lengthof(keys); i += 2)
		(void) fixture_op(fixture, &(TestOp){.kind = OP_DELETE, .key = keys[i]});
	assert_in_range(bytes_used(fixture, true), 0, etcd_bytes(lengthof(keys) / 2, 1100, 100));
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* The bound on a tree's depth depends on this. */
static void
long_prefixes_need_a_shallow_tree(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);
	Store *store = fixture->store;
	TreeWriter *keys = &store->keys;
	const TreeRoot *history = &store->revisions.root;
	const TreePage *page;
	TreePage *root;

	(void) state;
	for (uint32_t key = 0; key < 3; key++)
	{
		(void) fixture_op(fixture, &(TestOp){.kind = OP_PUT, .key = padded_key(key, 606)});
	}
	assert_int_equal(tree_page(&fixture->applier, history->page, history->birth, &page), RUSD_OK);
	assert_true(tree_page_is_sane(&page->header));
	assert_memory_equal(page_cell(page, 1), "\x4c\0\x58\2\6", 5);

	assert_int_equal(tree_page(&fixture->applier, keys->root.page, keys->root.birth, &page),
					 RUSD_OK);
	root = (TreePage *) (uintptr_t) page;
	root->header.kind = PAGE_INNER;
	root->level = SEPARATOR_INLINE_DEPTH - 1;
	assert_true(separator_stays_inline(keys, SEPARATOR_INLINE_MAX));
	assert_false(separator_stays_inline(keys, SEPARATOR_INLINE_MAX + 1));
	root->level++;
	assert_false(separator_stays_inline(keys, TREE_KEY_INLINE_MAX + 1));
	fixture_destroy(fixture);
}

/* The lengths straddle the limits of a cell, both for a whole key and for what a chain leaves over. */
static void
long_keys_keep_the_model_and_the_page_bound(void **state)
{
	static const size_t lengths[] = {1000, 1800, 2560, 4250, 6600, 8350, 10700};
	static uint8_t key[11000];
	Fixture *fixture = fixture_create(20000, -1);

	(void) state;
	(void) store_publish(fixture->store);
	for (uint32_t i = 1; i <= 2000; i++)
	{
		size_t number = random_below(fixture, 140);
		TestOp op = {.kind = i % 6 == 0 ? OP_DELETE : OP_PUT,
					 .key = {key, lengths[number % lengthof(lengths)] + number}};
		uint64_t before = atomic_load(&fixture->shm->positions->pages_taken);
		Snapshot now;
		Depths depths;

		/* Half of the keys are prefixes of each other. */
		memset(key, number % 2 == 0 ? 'k' : (int) number, op.key.length);
		if (op.kind == OP_PUT)
			op.value = incompressible(fixture, random_below(fixture, i % 2 == 0 ? 40 : 6000));
		store_building(fixture->store, &now);
		assert_int_equal(estimate_depths(&now, &depths), RUSD_OK);
		(void) fixture_op(fixture, &op);
		(void) store_publish(fixture->store);
		assert_in_range(atomic_load(&fixture->shm->positions->pages_taken) - before, 0,
						growth_put(&depths, op.key.length, op.value.length));
		if (i % 250 != 0)
			continue;
		fixture_check(fixture);
		fixture_check_reads(fixture, fixture->model.revision - 50);
		(void) fixture_compact(fixture, fixture->model.revision - 100, true);
		fixture_finish_background(fixture);
		(void) store_publish(fixture->store);
	}
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* A separator between the long keys would take more pages than the put of a short key reserves. */
static void
short_keys_do_not_split_a_leaf_between_long_ones(void **state)
{
	static uint8_t key[250000];

	(void) state;
	memset(key, 'm', sizeof(key));
	for (const char *side = "az"; *side != 0; side++)
	{
		Fixture *fixture = fixture_create(20000, -1);

		for (uint32_t i = 0; i < 60; i++)
		{
			TestOp op = {.kind = OP_PUT, .key = {key, sizeof(key) - i}, .value = bytes_of("v")};
			uint64_t before = atomic_load(&fixture->shm->positions->pages_taken);
			char name[101];
			Snapshot now;
			Depths depths;

			(void) snprintf(name, sizeof(name), "%c%099u", *side, i);
			if (i >= 20)
				op.key = bytes_of(name);
			store_building(fixture->store, &now);
			assert_int_equal(estimate_depths(&now, &depths), RUSD_OK);
			(void) fixture_op(fixture, &op);
			(void) store_publish(fixture->store);
			assert_in_range(atomic_load(&fixture->shm->positions->pages_taken) - before, 0,
							growth_put(&depths, op.key.length, op.value.length));
		}
		fixture_check(fixture);
		fixture_destroy(fixture);
	}
}

/* Decodes everything that a reader would from a leaf that has passed validation. */
static void
decode_leaf(const TreePage *leaf)
{
	for (uint32_t i = 0; i < leaf->header.used; i++)
	{
		uint8_t prefix[LEAF_CELL_MAX];
		TreeCell cell;
		TreeCell version;
		VersionHead head;

		leaf_cell_view(page_span(leaf, i), &cell);
		leaf_restore_prefix(leaf, i, prefix);
		assert_true(inline_value(&cell).data + cell.value_inline.length <=
					(const uint8_t *) leaf + PAGE_BYTES);
		if (record_check(&cell) != RUSD_OK || !record_replaced(&cell, &version) ||
			version_head(&version, &head) != RUSD_OK)
			continue;
		assert_in_range(head.length, head.rungs.length, version.value_inline.length);
		(void) skip_pointers_follow(&head.rungs, version.packed, UINT32_MAX, (Place){0},
									&(Place){100, 0});
	}
}

/* A seeded fuzzer.  Sanitizer builds also catch any read past the page. */
static void
corrupt_cells_are_rejected_or_stay_within_the_page(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);
	const TreeRoot *root = &fixture->store->revisions.root;
	TreePage *copy = malloc(PAGE_BYTES);
	const TreePage *leaf;
	uint32_t rejected = 0;

	(void) state;
	for (uint32_t i = 0; i < 8; i++)
	{
		(void) fixture_op(fixture, &(TestOp){.kind = OP_PUT, .key = padded_key(i, 300)});
	}
	for (uint32_t i = 0; i < 40; i++)
		(void) numbered_put(fixture, i % 4 < 2 ? 0 : i, i == 8 ? 5000 : 1);
	assert_int_equal(tree_page(&fixture->applier, root->page, root->birth, &leaf), RUSD_OK);
	for (uint32_t round = 0; round < 20000; round++)
	{
		memcpy(copy, leaf, PAGE_BYTES);
		for (uint32_t flips = 0; flips <= round % 4; flips++)
		{
			TreeSlot *slot = &copy->slots[random_below(fixture, copy->header.used)];

			slot->packed = slot->packed != (round % 32 == 0);
			((uint8_t *)
				 copy)[slot->offset + random_below(fixture, Min((uint64_t) slot->length, 32))] =
				(uint8_t) random_below(fixture, 256);
		}
		if (tree_page_is_sane(&copy->header))
			decode_leaf(copy);
		else
			rejected++;
	}
	assert_in_range(rejected, 1000, 19000);
	free(copy);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(puts_take_no_more_space_than_in_etcd),
		cmocka_unit_test(cells_have_the_documented_bytes),
		cmocka_unit_test(values_at_the_inline_limits_move_to_the_history),
		cmocka_unit_test(shifts_keep_the_model_and_the_page_bound),
		cmocka_unit_test(long_keys_fit_nine_tenths_as_often_as_in_etcd),
		cmocka_unit_test(long_shared_prefixes_take_little_more_than_in_etcd),
		cmocka_unit_test(half_empty_leaves_merge),
		cmocka_unit_test(long_prefixes_need_a_shallow_tree),
		cmocka_unit_test(long_keys_keep_the_model_and_the_page_bound),
		cmocka_unit_test(short_keys_do_not_split_a_leaf_between_long_ones),
		cmocka_unit_test(corrupt_cells_are_rejected_or_stay_within_the_page),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

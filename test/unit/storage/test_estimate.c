/*
 * test_estimate.c
 *	  No entry takes more pages than were estimated for it, whatever is applied before it.
 *
 * test/unit/storage/test_estimate.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "storage/store/events.h"

/* The payload of an entry with this operation alone. */
static Text
encode_entry(const TestOp *op)
{
	OpHeader header = {.kind = (uint16_t) op->kind, .flags = op->flags, .number = op->number};
	uint32_t length = op_encode(NULL, &header, op->key, op->range_end, op->value);
	uint8_t *body = calloc(1, length);
	Text entry = {0};

	assert_non_null(body);
	(void) op_encode(body, &header, op->key, op->range_end, op->value);
	text_add(&entry, &(EntryHeader){{0}, 0, 0}, sizeof(EntryHeader));
	text_add(&entry, body, length);
	free(body);
	return entry;
}

static uint64_t
pages_estimated(const Snapshot *snapshot, uint32_t kind, const Text *entry, uint64_t value_max)
{
	EntryNeeds needs;

	assert_int_equal(store_estimate(snapshot, kind, entry->data, entry->length,
									&(EntryLimits){.value_max = value_max}, &needs),
					 RUSD_OK);
	return needs.pages;
}

static uint64_t
pages_to_delete(Fixture *fixture, const Snapshot *snapshot, const char *from, const char *to)
{
	OpHeader header = {.kind = OP_DELETE};
	uint64_t body[16];
	uint32_t length =
		op_encode((uint8_t *) body, &header, bytes_of(from), bytes_of(to), (Bytes){0});

	fixture->payload.length = 0;
	text_add(&fixture->payload, &(EntryHeader){{0}, 0, 0}, sizeof(EntryHeader));
	text_add(&fixture->payload, body, length);
	return pages_estimated(snapshot, ENTRY_DELETE_RANGE, &fixture->payload, 0);
}

/*
 * Keys that come in order fill their leaves.  Then each tombstone splits its leaf.  If a deletion took
 * more pages than estimated, the applier would stop in the middle of an entry.
 */
static void
test_delete_from_full_leaves(void **state)
{
	static const size_t lengths[] = {1, 30, 100, 500, 1000, 1500, 1950, 5000};

	(void) state;
	for (size_t i = 0; i < lengthof(lengths); i++)
	{
		Fixture *fixture = fixture_create(16384, -1);
		OpHeader header = {.kind = OP_DELETE};
		uint64_t body[16];
		Snapshot snapshot;
		uint64_t pages;
		uint64_t before;

		for (uint32_t key = 0; key < 3000; key++)
		{
			(void) numbered_put(fixture, key, lengths[i]);
			if (key % 500 == 0)
				(void) store_publish(fixture->store);
		}
		(void) store_publish(fixture->store);
		(void) store_make_room(fixture->store, 0);
		snapshot = fixture_snapshot(fixture);
		clear_keys_min = UINT64_MAX;
		pages = pages_to_delete(fixture, &snapshot, "key/", "key0");
		before = store_root(fixture->store)->pages_free;
		(void) fixture_entry(
			fixture, ENTRY_DELETE_RANGE, body,
			op_encode((uint8_t *) body, &header, bytes_of("key/"), bytes_of("key0"), (Bytes){0}));
		(void) store_publish(fixture->store);
		assert_in_range(before - store_root(fixture->store)->pages_free, 1, pages);
		snapshot_unpin(&snapshot);
		fixture_destroy(fixture);
	}
}

/*
 * KV-3, KV-81: one entry deletes 30,000 keys.  All deletions have one revision, with subs in the
 * order of keys.
 */
static void
delete_many(bool clears)
{
	Fixture *fixture = fixture_create(8192, -1);
	uint64_t body[16];
	OpHeader header = {.kind = OP_DELETE};
	uint64_t pages;
	uint64_t used;
	Snapshot snapshot;
	uint32_t length;
	ApplyResult result;
	ChangeWalk walk;
	Status status;

	for (uint32_t i = 0; i < 30000; i++)
	{
		assert_int_equal(numbered_put(fixture, i * 7919 % 30000, 200).status, RUSD_OK);
		if (i % 500 == 0)
			(void) store_publish(fixture->store);
	}
	(void) store_publish(fixture->store);
	(void) store_make_room(fixture->store, 0);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(numbered_count(&snapshot), 30000);
	clear_keys_min = clears ? 1000 : UINT64_MAX;
	pages = pages_to_delete(fixture, &snapshot, "key/", "key0");
	/* Only the leaves of the range count, not all pages of the store. */
	if (!clears)
		assert_in_range(pages_to_delete(fixture, &snapshot, "key/00001", "key/00004"), pages / 20,
						pages / 8);
	length = op_encode((uint8_t *) body, &header, bytes_of("key/"), bytes_of("key0"), (Bytes){0});
	used = store_root(fixture->store)->pages_free;
	result = fixture_entry(fixture, ENTRY_DELETE_RANGE, body, length);
	assert_int_equal(result.value, 30000);
	assert_int_equal(result.revision, 30002);
	/*
	 * The estimate must be an upper bound, but not absurdly high.  The pin holds all pages that
	 * were replaced.
	 */
	(void) store_publish(fixture->store);
	used -= store_root(fixture->store)->pages_free;
	snapshot_unpin(&snapshot);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(numbered_count(&snapshot), 0);
	assert_in_range(pages, used, clears ? 100 : 4 * used);
	status = changes_first(&walk, &snapshot, 30002);
	for (uint32_t i = 0; i < 30000; i++)
	{
		char key[32];

		assert_int_equal(status, RUSD_OK);
		assert_int_equal(walk.change.main, 30002);
		assert_int_equal(walk.change.sub, i);
		(void) snprintf(key, sizeof(key), "key/%08u", i);
		assert_memory_equal(inline_key(&walk.change.cell).data, key, 12);
		status = changes_next(&walk);
	}
	assert_int_equal(status, RUSD_END);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

static void
test_delete_many(void **state)
{
	(void) state;
	delete_many(false);
	delete_many(true);
}

static void
delete_between(Fixture *fixture, const char *from, const char *to)
{
	OpHeader header = {.kind = OP_DELETE};
	uint64_t body[16];

	(void) fixture_entry(
		fixture, ENTRY_DELETE_RANGE, body,
		op_encode((uint8_t *) body, &header, bytes_of(from), bytes_of(to), (Bytes){0}));
}

/* The mean length says nothing about overflow pages: here it is under 512 bytes. */
static void
delete_mixed_lengths(int long_length, uint32_t every)
{
	Fixture *fixture = fixture_create(8192, -1);
	Snapshot snapshot;
	uint64_t before;
	uint64_t pages;

	for (uint32_t i = 0; i < 900; i++)
	{
		char key[5000];

		(void) snprintf(key, sizeof(key), "key/%0*u", i % every == 0 ? long_length : 8, i);
		(void) fixture_put(fixture, key, "v");
	}
	(void) store_publish(fixture->store);
	snapshot = fixture_snapshot(fixture);
	clear_keys_min = UINT64_MAX;
	pages = pages_to_delete(fixture, &snapshot, "key/", "key0");
	before = store_root(fixture->store)->pages_free;
	delete_between(fixture, "key/", "key0");
	(void) store_publish(fixture->store);
	assert_in_range(before - store_root(fixture->store)->pages_free, 1, pages);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

static void
test_delete_long_keys_among_short_ones(void **state)
{
	(void) state;
	delete_mixed_lengths(1030, 3);
	delete_mixed_lengths(2600, 6);
	delete_mixed_lengths(4400, 10);
}

/*
 * Many clients may delete at once.  So other deletions may be applied between the estimate of one and its
 * turn.  It must not take more pages then, however many keys it has.
 */
static void
delete_after_others(uint32_t attached)
{
	Fixture *fixture = fixture_create(8192, -1);
	Snapshot snapshot;
	uint64_t before;
	uint64_t pages;

	(void) fixture_grant(fixture, 1);
	for (uint32_t i = 0; i < 10000; i++)
		(void) numbered_put_leased(fixture, i, 16, i < attached);
	(void) store_publish(fixture->store);
	snapshot = fixture_snapshot(fixture);
	clear_keys_min = 1000;
	pages = pages_to_delete(fixture, &snapshot, "key/", "key0");
	clear_keys_min = 1;
	for (uint32_t i = 0; i < 40; i++)
	{
		(void) numbered_put(fixture, 20000, 16);
		delete_between(fixture, "key/00020000", "key0");
		(void) numbered_put_leased(fixture, 9000 + i, 16, 1);
	}
	(void) store_publish(fixture->store);
	before = store_root(fixture->store)->pages_free;
	clear_keys_min = 1000;
	delete_between(fixture, "key/", "key0");
	(void) store_publish(fixture->store);
	assert_in_range(before - store_root(fixture->store)->pages_free, 1, pages);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

static void
test_deletions_at_once(void **state)
{
	(void) state;
	delete_after_others(0);
	delete_after_others(980);
}

/* Applies random entries.  None may take more pages than backend and applier have estimated. */
static void
test_estimate(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);

	(void) state;
	for (int i = 0; i < 600; i++)
	{
		TestOp op = random_below(fixture, 4) == 0 ? random_delete(fixture) : random_put(fixture);
		uint64_t before;
		uint64_t after;
		uint64_t pages;
		uint64_t needed;
		Snapshot snapshot = fixture_snapshot(fixture);
		uint32_t kind = op.kind == OP_PUT ? ENTRY_PUT : ENTRY_DELETE_RANGE;
		Text entry = encode_entry(&op);

		assert_int_equal(
			store_pages_needed(fixture->store, kind, entry.data, entry.length, &needed), RUSD_OK);
		text_free(&entry);
		before = store_root(fixture->store)->pages_free;
		(void) fixture_op(fixture, &op);
		pages = pages_estimated(&snapshot, kind, &fixture->payload, 0);
		(void) store_publish(fixture->store);
		after = store_root(fixture->store)->pages_free;
		if (before > after)
			assert_in_range(before - after, 0, Min(pages, needed));
		snapshot_unpin(&snapshot);
	}
	fixture_destroy(fixture);
}

/* The pages that the applier wants for a transaction that deletes the range so often. */
static uint64_t
pages_of_deletions(Fixture *fixture, const char *from, uint32_t count)
{
	Text entry = encode_entry(
		&(TestOp){.kind = OP_DELETE, .key = bytes_of(from), .range_end = bytes_of("key0")});
	Text all = {0};
	uint64_t pages;

	text_add(&all, entry.data, sizeof(EntryHeader));
	for (uint32_t i = 0; i < count; i++)
		text_add(&all, entry.data + sizeof(EntryHeader), entry.length - sizeof(EntryHeader));
	assert_int_equal(store_pages_needed(fixture->store, ENTRY_TXN, all.data, all.length, &pages),
					 RUSD_OK);
	text_free(&entry);
	text_free(&all);
	return pages;
}

/* The keys may come after raft has found room for the transaction.  They count once, however often they are deleted. */
static void
test_estimate_of_ranges_that_overlap(void **state)
{
	Fixture *fixture = fixture_create(2000, -1);
	uint64_t once, often;

	(void) state;
	for (uint32_t i = 0; i < 300; i++)
		(void) numbered_put(fixture, i, 100);
	once = pages_of_deletions(fixture, "key/", 1) - pages_of_deletions(fixture, "key/x", 1);
	often = pages_of_deletions(fixture, "key/", 200) - pages_of_deletions(fixture, "key/x", 200);
	assert_true(once > 10);
	assert_int_equal(often, once);
	fixture_destroy(fixture);
}

/*
 * Until an entry is applied, the value that it keeps may grow, and the range that it deletes may
 * get more keys.
 */
static void
test_estimate_of_what_may_come(void **state)
{
	Fixture *fixture = fixture_create(2000, -1);
	TestOp keep = {.kind = OP_PUT, .key = bytes_of("key/00000001"), .flags = OP_IGNORE_VALUE};
	TestOp delete = {.kind = OP_DELETE, .key = bytes_of("key/"), .range_end = bytes_of("key0")};
	_Atomic uint64_t *promised = &fixture->shm->requests->pages_promised;
	uint64_t large = 100 * TREE_OVERFLOW_BYTES;
	uint64_t reserve = 24 + 16; /* of a compaction */
	uint64_t now;
	uint64_t later;
	uint64_t before;
	Text entry = encode_entry(&keep);
	Snapshot snapshot;
	Snapshot held;

	(void) state;
	(void) numbered_put(fixture, 1, 10);
	snapshot = fixture_snapshot(fixture);
	now = pages_estimated(&snapshot, ENTRY_PUT, &entry, 0);
	/* While no other entry is under way, no value can grow. */
	later = pages_estimated(&snapshot, ENTRY_PUT, &entry, large);
	assert_int_equal(later, now);
	atomic_store(promised, 1000);
	later = pages_estimated(&snapshot, ENTRY_PUT, &entry, large);
	assert_int_equal(later, now + 99);
	/* Never more than a quarter of the cache. */
	later = pages_estimated(&snapshot, ENTRY_PUT, &entry, 100 * large);
	assert_int_equal(later, now + 500);
	snapshot_unpin(&snapshot);
	/* The value has grown in the trees being built, although nothing was published. */
	(void) numbered_put(fixture, 1, 9000);
	assert_int_equal(
		store_pages_needed(fixture->store, ENTRY_PUT, entry.data, entry.length, &later), RUSD_OK);
	assert_int_equal(later, now + 1 + reserve);
	text_free(&entry);

	entry = encode_entry(&delete);
	snapshot = fixture_snapshot(fixture);
	now = pages_estimated(&snapshot, ENTRY_DELETE_RANGE, &entry, 0);
	/* What others have reserved does not count. */
	atomic_store(promised, 77);
	later = pages_estimated(&snapshot, ENTRY_DELETE_RANGE, &entry, 0);
	assert_int_equal(later, now);
	for (uint32_t i = 0; i < 300; i++)
		(void) numbered_put(fixture, i, 2000);
	assert_int_equal(
		store_pages_needed(fixture->store, ENTRY_DELETE_RANGE, entry.data, entry.length, &later),
		RUSD_OK);
	assert_true(later > now);
	/* holds all pages that are replaced, so that they do not come back */
	held = fixture_snapshot(fixture);
	before = store_root(fixture->store)->pages_free;
	(void) fixture_entry(fixture, ENTRY_DELETE_RANGE, entry.data + sizeof(EntryHeader),
						 entry.length - sizeof(EntryHeader));
	(void) store_publish(fixture->store);
	assert_in_range(before - store_root(fixture->store)->pages_free, 1, later);
	snapshot_unpin(&held);
	snapshot_unpin(&snapshot);
	text_free(&entry);
	fixture_destroy(fixture);
}

/* Returns the estimate for a transaction of scattered leased puts.  The fixture checks that it suffices. */
static uint64_t
apply_leased_puts(Fixture *fixture, uint32_t count, int key_length, uint64_t leases)
{
	TestOp *puts = calloc(count, sizeof(*puts));
	char(*keys)[5001] = calloc(count, sizeof(*keys));
	Snapshot snapshot = fixture_snapshot(fixture);
	uint64_t pages;

	assert_true(puts != NULL && keys != NULL);
	for (uint32_t i = 0; i < count; i++)
	{
		(void) snprintf(keys[i], sizeof(keys[i]), "%0*" PRIu64, key_length,
						random_below(fixture, 10) * count + i * 7919 % count);
		puts[i] = (TestOp){.kind = OP_PUT,
						   .key = bytes_of(keys[i]),
						   .number = 1 + (int64_t) random_below(fixture, leases)};
	}
	assert_int_equal(
		fixture_op(fixture, &(TestOp){.kind = OP_TXN, .then_ops = puts, .then_count = count})
			.status,
		RUSD_OK);
	pages = pages_estimated(&snapshot, ENTRY_TXN, &fixture->payload, 0);
	snapshot_unpin(&snapshot);
	(void) store_publish(fixture->store);
	free(puts);
	free(keys);
	return pages;
}

/* The puts of a transaction share the pages of the lease index. */
static void
test_estimate_of_leased_puts(void **state)
{
	static const int key_lengths[] = {10, 500, 1100, 5000};

	(void) state;
	for (uint64_t leases = 1; leases <= 2; leases++)
	{
		Fixture *fixture = fixture_create(32768, -1);

		for (int64_t id = 1; id <= 2; id++)
			assert_int_equal(fixture_grant(fixture, id).status, RUSD_OK);
		(void) store_publish(fixture->store);
		/* 0.15.0 reserved 21 pages per put. */
		assert_in_range(apply_leased_puts(fixture, 1000, 10, leases), 1, 21 * 1000);
		for (size_t i = 0; i < 2 * lengthof(key_lengths); i++)
			(void) apply_leased_puts(fixture, 200, key_lengths[i / 2], leases);
		fixture_destroy(fixture);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_delete_from_full_leaves),
		cmocka_unit_test(test_delete_many),
		cmocka_unit_test(test_delete_long_keys_among_short_ones),
		cmocka_unit_test(test_deletions_at_once),
		cmocka_unit_test(test_estimate),
		cmocka_unit_test(test_estimate_of_leased_puts),
		cmocka_unit_test(test_estimate_of_ranges_that_overlap),
		cmocka_unit_test(test_estimate_of_what_may_come),
	};

	return cmocka_run_group_tests_name("estimate", tests, NULL, NULL);
}

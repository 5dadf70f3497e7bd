/*
 * test_compress.c
 *	  Compressed values: the format, reads in pieces, costs, and corrupt frames.
 *
 * The tests that call fixture_run_compressed() compare the other readers with the model.
 *
 * test/unit/storage/test_compress.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/port/crc32c.h"
#include "base/utils/config.h"
#include "storage/store/scan.h"

#define LONGEST (1024 * 1024)

static uint8_t original[LONGEST];
static uint8_t decoded[LONGEST];

static Fixture *
create_compressing(void)
{
	Fixture *fixture;

	config.value_compression = true;
	config.quota_mode = "serve";
	fixture = fixture_create(4000, -1);
	(void) store_publish(fixture->store);
	return fixture;
}

/* Fills `original` from `from` to `to` with random bytes below `symbols`: in runs, if they are few. */
static Bytes
make_value(Fixture *fixture, size_t from, size_t to, uint64_t symbols)
{
	for (size_t i = from; i < to; i++)
		original[i] = symbols <= 16 && (i - from) % 16 != 0
						  ? original[i - 1]
						  : (uint8_t) random_below(fixture, symbols);
	return (Bytes){original, to};
}

static RangeItem
newest(Fixture *fixture, const char *key)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	RangeItem item;

	assert_int_equal(range_get(&snapshot, bytes_of(key), INT64_MAX, 0, &item), RUSD_OK);
	snapshot_unpin(&snapshot);
	return item;
}

/* The item is valid until the next change. */
static RangeItem
put(Fixture *fixture, const char *key, Bytes value)
{
	(void) fixture_op(fixture, &(TestOp){.kind = OP_PUT, .key = bytes_of(key), .value = value});
	return newest(fixture, key);
}

static uint64_t
stored_length(const RangeItem *item)
{
	return item->cell.value_length - item->value_offset;
}

/* Returns the work. */
static uint64_t
read_in_pieces(Fixture *fixture, const RangeItem *item, size_t piece)
{
	uint64_t work = fixture->reader.work;
	ValueReader reader = {0};

	for (size_t at = 0; at < item->value_length; at += piece)
		assert_int_equal(value_read(&fixture->reader, item, at, decoded + at,
									Min(piece, item->value_length - at), &reader),
						 RUSD_OK);
	assert_true(memcmp(decoded, original, item->value_length) == 0);
	memset(decoded, 0xff, item->value_length);
	return fixture->reader.work - work;
}

/* Stored values cannot be read with any other dictionary.  A successor needs a new number. */
static void
the_dictionary_never_changes(void **state)
{
	Bytes dictionary = compression_dictionary();

	(void) state;
	assert_int_equal(dictionary.length, 32768);
	assert_int_equal(crc32c(0, dictionary.data, dictionary.length), 0x81a8f480);
}

static void
cells_have_the_documented_bytes(void **state)
{
	static const uint8_t head[] = {8, 1, 0x80, 0x20};
	Fixture *fixture = create_compressing();
	RangeItem item = put(fixture, "k", make_value(fixture, 0, 4096, 1));
	const uint8_t *frame = inline_value(&item.cell).data + sizeof(head);
	uint32_t crc = crc32c(4096, original, 4096);

	(void) state;
	assert_memory_equal(inline_value(&item.cell).data, head, sizeof(head));
	assert_int_equal(stored_length(&item), 4096 / 16);
	assert_in_range(frame[0] | frame[1] << 8, 1, 32);
	assert_memory_equal(frame + 2, &crc, sizeof(crc));
	assert_memory_equal(frame + 6 + frame[0], original, 256u - 6 - frame[0]);
	fixture_destroy(fixture);
}

static void
only_what_gains_is_compressed(void **state)
{
	Fixture *fixture = create_compressing();
	Bytes zeros = make_value(fixture, 0, 1000, 1);

	(void) state;
	config.value_compression = false;
	assert_false(put(fixture, "k", zeros).is_compressed);
	config.value_compression = true;
	config.quota_mode = "etcd";
	assert_false(put(fixture, "k", zeros).is_compressed);
	config.quota_mode = "serve";
	assert_false(put(fixture, "k", (Bytes){original, 319}).is_compressed);
	assert_true(put(fixture, "k", (Bytes){original, 320}).is_compressed);
	assert_true(put(fixture, "k", make_value(fixture, 0, 3000, 16)).is_compressed);
	/* Base64 of random bytes has no repetitions. */
	assert_false(put(fixture, "k", make_value(fixture, 0, 3000, 64)).is_compressed);
	/* This passes the quick test, but saves less than 1/8. */
	(void) make_value(fixture, 0, 3200, 256);
	for (size_t end = 400; end <= 3200; end += 400)
		(void) make_value(fixture, end - 16, end, 1);
	assert_true(value_may_compress((Bytes){original, 3200}));
	assert_false(put(fixture, "k", (Bytes){original, 3200}).is_compressed);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

static void
random_values_rarely_reach_zstd(void **state)
{
	Fixture *fixture = create_compressing();
	uint32_t passed = 0;

	(void) state;
	(void) make_value(fixture, 0, 200000, 256);
	for (size_t i = 0; i < 1000; i++)
		passed += value_may_compress((Bytes){original + 150 * i, 320 + 40 * i});
	assert_in_range(passed, 0, 5);
	fixture_destroy(fixture);
}

static void
values_at_the_frame_limits_are_read_in_any_pieces(void **state)
{
	static const size_t lengths[] = {
		320, 3500, FRAME_BYTES - 1, FRAME_BYTES, FRAME_BYTES + 1, 3 * FRAME_BYTES + 700};
	static const size_t pieces[] = {7, 1024, FRAME_BYTES, FRAME_BYTES + 5, LONGEST};
	Fixture *fixture = create_compressing();

	(void) state;
	for (size_t i = 0; i < 2 * lengthof(lengths); i++)
	{
		Bytes value = make_value(fixture, 0, lengths[i / 2], i % 2 == 0 ? 1 : 16);
		RangeItem item;

		/* One frame of the longest values stays raw. */
		(void) make_value(fixture, FRAME_BYTES, Min(value.length, 2 * FRAME_BYTES), 256);
		item = put(fixture, "k", value);
		assert_true(item.is_compressed);
		assert_int_equal(item.value_length, value.length);
		assert_in_range(stored_length(&item), (value.length + 15) / 16, value.length - 16);
		for (size_t j = 0; j < lengthof(pieces); j++)
			(void) read_in_pieces(fixture, &item, pieces[j]);
	}
	fixture_check(fixture);
	fixture_destroy(fixture);
}

static void
each_frame_is_decoded_once(void **state)
{
	Fixture *fixture = create_compressing();
	RangeItem item = put(fixture, "k", make_value(fixture, 0, LONGEST, 16));
	uint64_t work = read_in_pieces(fixture, &item, LONGEST);

	(void) state;
	assert_in_range(work, LONGEST / 64, LONGEST / 64 + 500);
	assert_int_equal(read_in_pieces(fixture, &item, 100), work);
	fixture_destroy(fixture);
}

/* There are more readers than the decoder has frames, and it is freed between their reads. */
static void
interleaved_readers_get_their_own_values(void **state)
{
	static const char *const keys[] = {"a", "b", "c"};
	const size_t length = 80000;
	Fixture *fixture = create_compressing();
	ValueReader readers[lengthof(keys)] = {0};
	size_t offsets[lengthof(keys)] = {0};
	RangeItem items[lengthof(keys)];

	(void) state;
	(void) make_value(fixture, 0, lengthof(keys) * length, 16);
	for (size_t i = 0; i < lengthof(keys); i++)
		(void) put(fixture, keys[i], (Bytes){original + i * length, length});
	for (size_t i = 0; i < lengthof(keys); i++)
		items[i] = newest(fixture, keys[i]);
	while (offsets[0] + offsets[1] + offsets[2] < lengthof(keys) * length)
	{
		size_t i = random_below(fixture, lengthof(keys));
		size_t wanted = random_below(fixture, 5000);
		size_t part = Min(wanted, length - offsets[i]);

		assert_int_equal(
			value_read(&fixture->reader, &items[i], offsets[i], decoded, part, &readers[i]),
			RUSD_OK);
		assert_true(memcmp(decoded, original + i * length + offsets[i], part) == 0);
		offsets[i] += part;
		if (random_below(fixture, 8) == 0)
			store_drop_decoder();
	}
	fixture_destroy(fixture);
}

/* Every flipped bit in a version's frames or length gives an error, or changes nothing. */
static void
a_corrupt_frame_never_gives_a_wrong_value(void **state)
{
	Fixture *fixture = create_compressing();
	RangeItem stored;
	TreeCell cell;
	uint8_t bytes[TREE_INLINE_MAX];
	uint32_t failures = 0;

	(void) state;
	(void) make_value(fixture, 0, 2000, 1);
	(void) make_value(fixture, 1000, 1200, 256);
	stored = put(fixture, "k", (Bytes){original, 2000});
	cell = stored.cell;
	memcpy(bytes, inline_value(&cell).data, cell.value_length);
	cell.shared = bytes;
	cell.value_inline.offset = 0;
	/* The first byte says which parts the head has.  Only the page's checksum covers that. */
	for (size_t bit = 8; bit < 8 * cell.value_length; bit++)
	{
		RangeItem item;
		Status status;

		bytes[bit / 8] ^= (uint8_t) (1 << bit % 8);
		status = item_from_cell(&cell, &item);
		if (status == RUSD_OK)
			status = value_read(&fixture->reader, &item, 0, decoded, item.value_length,
								&(ValueReader){0});
		assert_int_equal(scan_check_value(&fixture->reader, &cell, false), status);
		if (status == RUSD_OK)
			assert_true(item.value_length == 2000 && memcmp(decoded, original, 2000) == 0);
		else
			assert_int_equal(status, RUSD_DAMAGED);
		failures += status != RUSD_OK;
		bytes[bit / 8] ^= (uint8_t) (1 << bit % 8);
	}
	assert_true(failures > 7 * cell.value_length);
	fixture_destroy(fixture);
}

static uint32_t
hash_kv_at(const Snapshot *snapshot, int64_t revision)
{
	HashKv *job;
	uint32_t hash = 0;
	Status status;

	assert_int_equal(hash_kv_begin(snapshot, revision, false, &job), RUSD_OK);
	while ((status = hash_kv_step(job, &hash, &(int64_t){0}, &(int64_t){0})) == RUSD_AGAIN)
		continue;
	assert_int_equal(status, RUSD_OK);
	hash_kv_end(job);
	return hash;
}

/* Returns the pages in use.  The hashes are Hash, HashKV, and that of the last compaction. */
static uint64_t
hash_after_history(bool compresses, uint32_t hashes[3])
{
	Fixture *fixture = create_compressing();
	Snapshot snapshot;
	HashAll *job;
	Status status;

	config.value_compression = compresses;
	for (int i = 0; i < 300; i++)
	{
		TestOp op = i % 5 == 4 ? random_delete(fixture) : random_put(fixture);

		if (op.value.length > 0)
			op.value = make_value(fixture, 0, op.value.length, 4);
		(void) fixture_op(fixture, &op);
		if (i % 100 == 50)
		{
			(void) fixture_compact(fixture, fixture->model.revision, true);
			fixture_finish_background(fixture);
		}
	}
	snapshot = fixture_snapshot(fixture);
	hashes[1] = hash_kv_at(&snapshot, 0);
	hashes[2] = hash_kv_at(&snapshot, fixture->model.compacted);
	for (int trusts_frames = 0; trusts_frames < 2; trusts_frames++)
	{
		uint32_t hash;

		assert_int_equal(hash_all_begin(&snapshot, &job), RUSD_OK);
		if (trusts_frames)
			hash_all_trust_frames(job);
		while ((status = hash_all_step(job, &hash)) == RUSD_AGAIN)
			continue;
		assert_int_equal(status, RUSD_OK);
		hash_all_end(job);
		assert_true(!trusts_frames || hash == hashes[0]);
		hashes[0] = hash;
	}
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
	return snapshot.root.pages_used;
}

/* [store-16] Members that are restored separately derive their origin from Hash. */
static void
hashes_do_not_depend_on_compression(void **state)
{
	uint32_t plain[3];
	uint32_t compressed[3];

	(void) state;
	assert_true(hash_after_history(true, compressed) < hash_after_history(false, plain));
	assert_memory_equal(compressed, plain, sizeof(plain));
}

/* The keys of a bulk delete outlive their values, because a watch may start at that revision. */
static void
compaction_drops_compressed_values_of_a_bulk_delete(void **state)
{
	Fixture *fixture = create_compressing();
	Snapshot snapshot;
	ChangeWalk walk;
	RangeItem item;
	Status status;
	uint32_t keys = 0;

	(void) state;
	for (uint32_t i = 0; i < 1000; i++)
		(void) numbered_put(fixture, i, 1000);
	clear_keys_min = 1000;
	{
		uint64_t body[16];
		uint32_t length = op_encode((uint8_t *) body, &(OpHeader){.kind = OP_DELETE},
									bytes_of("key/"), bytes_of("key0"), (Bytes){0});

		assert_int_equal(fixture_entry(fixture, ENTRY_DELETE_RANGE, body, length).revision, 1002);
	}
	assert_int_equal(fixture_compact(fixture, 1002, true).status, RUSD_OK);
	fixture_finish_background(fixture);
	snapshot = fixture_snapshot(fixture);
	fixture_check_pages(fixture, &snapshot);
	for (status = changes_first(&walk, &snapshot, 1002); status == RUSD_OK;
		 status = changes_next(&walk), keys++)
	{
		assert_true(walk.change.is_cleared);
		assert_int_equal(item_from_cell(&walk.change.cell, &item), RUSD_OK);
		assert_int_equal(item.value_length, 0);
		assert_int_equal(scan_check_value(&fixture->reader, &walk.change.cell, false), RUSD_OK);
	}
	assert_int_equal(keys, 1000);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

static uint64_t
work_of_put(Fixture *fixture, Bytes value, uint16_t flags)
{
	static uint64_t payload[2000];
	uint8_t *body = (uint8_t *) payload + sizeof(EntryHeader);
	uint32_t length = op_encode(body, &(OpHeader){.kind = OP_PUT, .flags = flags}, bytes_of("k"),
								(Bytes){0}, value);
	Snapshot snapshot = fixture_snapshot(fixture);
	EntryNeeds needs;

	assert_int_equal(store_estimate(&snapshot, ENTRY_PUT, (uint8_t *) payload,
									sizeof(EntryHeader) + length,
									&(EntryLimits){.value_max = LONGEST, .ops_max = 128}, &needs),
					 RUSD_OK);
	snapshot_unpin(&snapshot);
	return needs.work;
}

static void
compression_is_charged_to_the_writer(void **state)
{
	Fixture *fixture = create_compressing();

	(void) state;
	assert_int_equal(work_of_put(fixture, make_value(fixture, 0, 10000, 256), 0), 0);
	assert_int_equal(work_of_put(fixture, make_value(fixture, 0, 10000, 16), 0), 40000);
	(void) put(fixture, "k", (Bytes){original, 10000});
	assert_int_equal(work_of_put(fixture, (Bytes){0}, OP_IGNORE_VALUE), 60000);
	config.value_compression = false;
	assert_int_equal(work_of_put(fixture, (Bytes){original, 10000}, 0), 0);
	fixture_destroy(fixture);
}

/* A put with ignore_value and an ordering comparison of all keys, each repeated `count` times. */
static Status
estimate_repeated(Fixture *fixture, uint32_t count, uint64_t ops_max)
{
	static uint64_t payload[2000];
	uint8_t *body = (uint8_t *) payload + sizeof(EntryHeader);
	OpHeader compare = {.kind = OP_COMPARE, .target = 3 | 1 << 8}; /* VALUE, GREATER */
	Snapshot snapshot = fixture_snapshot(fixture);
	uint32_t length = 0;
	Status status;

	for (uint32_t i = 0; i < count; i++)
	{
		length += op_encode(body + length, &compare, bytes_of("a"), bytes_of("z"), bytes_of("v"));
		length += op_encode(body + length, &(OpHeader){.kind = OP_PUT, .flags = OP_IGNORE_VALUE},
							bytes_of("k"), (Bytes){0}, (Bytes){0});
	}
	status =
		store_estimate(&snapshot, ENTRY_TXN, (uint8_t *) payload, sizeof(EntryHeader) + length,
					   &(EntryLimits){.value_max = LONGEST, .ops_max = ops_max}, &(EntryNeeds){0});
	snapshot_unpin(&snapshot);
	return status;
}

/* [store-16] Each repetition counts as half an operation, less the largest part once. */
static void
the_work_limit_does_not_depend_on_compression(void **state)
{
	(void) state;
	for (int compresses = 0; compresses < 2; compresses++)
	{
		Fixture *fixture = create_compressing();
		Bytes value = make_value(fixture, 0, 65536, 4);

		config.value_compression = compresses;
		for (char key[] = "b"; key[0] <= 'k'; key[0]++)
			assert_int_equal(put(fixture, key, value).is_compressed, compresses);
		assert_int_equal(estimate_repeated(fixture, 8, 4), RUSD_OK);
		assert_int_equal(estimate_repeated(fixture, 9, 4), RUSD_TOO_MANY_OPS);
		/* The first frames of 32 values make each comparison count as half an operation. */
		for (char key[] = "ka"; key[1] <= 'v'; key[1]++)
			assert_int_equal(put(fixture, key, value).is_compressed, compresses);
		assert_int_equal(estimate_repeated(fixture, 6, 4), RUSD_OK);
		assert_int_equal(estimate_repeated(fixture, 7, 4), RUSD_TOO_MANY_OPS);
		fixture_destroy(fixture);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_dictionary_never_changes),
		cmocka_unit_test(cells_have_the_documented_bytes),
		cmocka_unit_test(only_what_gains_is_compressed),
		cmocka_unit_test(random_values_rarely_reach_zstd),
		cmocka_unit_test(values_at_the_frame_limits_are_read_in_any_pieces),
		cmocka_unit_test(each_frame_is_decoded_once),
		cmocka_unit_test(interleaved_readers_get_their_own_values),
		cmocka_unit_test(a_corrupt_frame_never_gives_a_wrong_value),
		cmocka_unit_test(hashes_do_not_depend_on_compression),
		cmocka_unit_test(compaction_drops_compressed_values_of_a_bulk_delete),
		cmocka_unit_test(compression_is_charged_to_the_writer),
		cmocka_unit_test(the_work_limit_does_not_depend_on_compression),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_bolt_write.c
 *	  Database files with pairs of many sizes, taken in pieces of any length and read again.
 *
 * test/unit/etcdformat/test_bolt_write.c
 */
#include "rusd.h"

#include "etcdformat/bolt/read.h"
#include "etcdformat/bolt/write.h"

#include "../fixtures/cmocka_all.h"

/* Each pair follows from its number, so the test need not keep any. */
typedef struct Shape
{
	const char *name;
	uint64_t pairs;
	uint64_t key_bytes; /* 4 at least */
	uint64_t value_bytes;
	uint64_t rare_bytes; /* of each 1,000th value */
} Shape;

typedef struct Pairs
{
	BoltSource source;
	const Shape *shapes;
	uint64_t bucket;
	uint64_t next;
	uint64_t read; /* of the value before that */
	uint8_t *key;
} Pairs;

static uint64_t
value_length(const Shape *shape, uint64_t number)
{
	return number % 1000 == 999 ? shape->rare_bytes : number % (shape->value_bytes + 1);
}

static uint8_t
value_byte(uint64_t number, uint64_t offset)
{
	return (uint8_t) (number * 31 + offset * 7 + offset / 251);
}

static void
make_key(const Shape *shape, uint64_t number, uint8_t *key)
{
	memset(key, 'k', shape->key_bytes);
	for (int i = 0; i < 4; i++)
		key[i] = (uint8_t) (number >> (24 - 8 * i));
}

static Status
pairs_next(BoltSource *source, BoltPair *pair)
{
	Pairs *pairs = (Pairs *) source;
	const Shape *shape = &pairs->shapes[pairs->bucket];

	if (pairs->next == shape->pairs)
	{
		pairs->bucket++;
		pairs->next = 0;
		return RUSD_END;
	}
	make_key(shape, pairs->next, pairs->key);
	*pair = (BoltPair){{pairs->key, shape->key_bytes}, value_length(shape, pairs->next)};
	pairs->next++;
	pairs->read = 0;
	return RUSD_OK;
}

static Status
pairs_read(BoltSource *source, uint8_t *buffer, size_t length)
{
	Pairs *pairs = (Pairs *) source;

	for (size_t i = 0; i < length; i++)
		buffer[i] = value_byte(pairs->next - 1, pairs->read++);
	return RUSD_OK;
}

static void
check_bucket(BoltFile *file, const Shape *shape)
{
	uint8_t *key = malloc(shape->key_bytes + 1);
	BoltCursor cursor;
	Status status = bolt_first_of(&cursor, file, shape->name);

	for (uint64_t i = 0; i < shape->pairs; i++, status = bolt_next(&cursor))
	{
		assert_int_equal(status, RUSD_OK);
		make_key(shape, i, key);
		assert_int_equal(cursor.key.length, shape->key_bytes);
		assert_memory_equal(cursor.key.data, key, shape->key_bytes);
		assert_int_equal(cursor.value.length, value_length(shape, i));
		for (uint64_t at = 0; at < cursor.value.length; at++)
			if (cursor.value.data[at] != value_byte(i, at))
				fail_msg("%s: pair %" PRIu64 ", byte %" PRIu64, shape->name, i, at);
	}
	assert_int_equal(status, RUSD_END);
	free(key);
}

/*
 * piece: how many bytes are taken at a time.  percent: how long the file may be at most, compared
 * with its content, apart from some pages.
 */
static void
check_shapes(const Shape *shapes, uint32_t count, uint32_t piece, uint32_t percent)
{
	const char *names[8];
	BoltSize sizes[8] = {{0}};
	uint64_t bytes = 0;
	uint64_t done = 0;
	Arena arena = {0};
	BoltWriter *writer;
	uint8_t *image;
	BoltFile file;
	size_t got;
	Status status;
	Pairs pairs = {.source = {.next = pairs_next, .read = pairs_read},
				   .shapes = shapes,
				   .key = malloc(1 << 20)};

	for (uint32_t i = 0; i < count; i++)
	{
		BoltPair pair;

		names[i] = shapes[i].name;
		while (pairs_next(&pairs.source, &pair) == RUSD_OK)
			bolt_size_add(&sizes[i], &pair);
		bytes += sizes[i].key_bytes + sizes[i].value_bytes + 16 * sizes[i].pairs;
	}
	pairs.bucket = 0;
	assert_int_equal(bolt_writer_create(&pairs.source, names, sizes, count, &arena, &writer),
					 RUSD_OK);
	assert_true(bolt_writer_length(writer) <= bytes * percent / 100 + 4096 * (3 + 2 * count));
	image = aligned_alloc(4096, bolt_writer_length(writer));
	while ((status = bolt_writer_pull(writer, image + done,
									  Min(piece, bolt_writer_length(writer) - done + 1), &got)) ==
		   RUSD_OK)
	{
		assert_true(got > 0);
		done += got;
		assert_true(done <= bolt_writer_length(writer));
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(done, bolt_writer_length(writer));
	status = bolt_open_bytes(&file, (Bytes){image, done});
	if (status != RUSD_OK)
		fail_msg("%s", file.message);
	for (uint32_t i = 0; i < count; i++)
		check_bucket(&file, &shapes[i]);
	bolt_close(&file);
	free(image);
	free(pairs.key);
	arena_destroy(&arena);
}

static void
buckets_of_all_sizes(void **state)
{
	static const Shape shapes[] = {
		{"a", 0, 4, 0, 0},
		{"b", 1, 4, 0, 0},
		{"c", 1, 4, 5000, 5000},
		{"d", 200000, 17, 40, 1000},
		{"e", 5000, 18, 3000, 1000000},
		{"f", 0, 4, 0, 0},
	};

	(void) state;
	check_shapes(shapes, lengthof(shapes), 16 * 1024, 107);
	check_shapes(shapes, 4, 1000003, 107);
	check_shapes(shapes, 3, 1, 107);
	check_shapes(shapes, 0, 4096, 100);
}

/*
 * Such a key alone fills a page.  Each also stands in the page above, and half of them in the next.
 */
static void
keys_of_any_length(void **state)
{
	static const Shape shapes[] = {{"a", 300, 100000, 10, 10}, {"b", 2, 1000000, 0, 0}};

	(void) state;
	check_shapes(shapes, lengthof(shapes), 16 * 1024, 320);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(buckets_of_all_sizes),
		cmocka_unit_test(keys_of_any_length),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

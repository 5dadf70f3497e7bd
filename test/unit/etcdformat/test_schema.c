/*
 * test_schema.c
 *	  Keys of etcd's database file, against bytes that etcd has written.
 *
 * test/unit/etcdformat/test_schema.c
 */
#include "rusd.h"

#include "etcdformat/bolt/schema.h"

#include "../fixtures/cmocka_all.h"

static void
buckets_stand_in_the_order_of_their_names(void **state)
{
	(void) state;
	for (int i = 1; i < SCHEMA_BUCKETS; i++)
		assert_true(strcmp(schema_bucket_names[i - 1], schema_bucket_names[i]) < 0);
}

static void
revisions_are_those_of_etcd(void **state)
{
	static const struct
	{
		SchemaRevision revision;
		Bytes bytes;
	} known[] = {
		{{3, 0, false}, {(const uint8_t *) "\0\0\0\0\0\0\0\3_\0\0\0\0\0\0\0\0", 17}},
		{{4, 258, true}, {(const uint8_t *) "\0\0\0\0\0\0\0\4_\0\0\0\0\0\0\1\2t", 18}},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(known); i++)
	{
		uint8_t bytes[SCHEMA_REVISION_MAX];
		SchemaRevision revision;

		assert_int_equal(schema_put_revision(bytes, &known[i].revision), known[i].bytes.length);
		assert_memory_equal(bytes, known[i].bytes.data, known[i].bytes.length);
		assert_true(schema_take_revision(known[i].bytes, &revision));
		assert_int_equal(revision.main, known[i].revision.main);
		assert_int_equal(revision.sub, known[i].revision.sub);
		assert_int_equal(revision.is_tombstone, known[i].revision.is_tombstone);
	}
}

static void
what_is_no_revision_is_refused(void **state)
{
	static const Bytes wrong[] = {
		{(const uint8_t *) "", 0},
		{(const uint8_t *) "\0\0\0\0\0\0\0\3_\0\0\0\0\0\0\0", 16},
		{(const uint8_t *) "\0\0\0\0\0\0\0\3-\0\0\0\0\0\0\0\0", 17},
		{(const uint8_t *) "\0\0\0\0\0\0\0\3_\0\0\0\0\0\0\0\0x", 18},
		{(const uint8_t *) "\0\0\0\0\0\0\0\3_\0\0\0\0\0\0\0\0tt", 19},
	};
	SchemaRevision revision;
	uint64_t number;

	(void) state;
	for (size_t i = 0; i < lengthof(wrong); i++)
		assert_false(schema_take_revision(wrong[i], &revision));
	assert_false(schema_take_number(wrong[1], &number));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(buckets_stand_in_the_order_of_their_names),
		cmocka_unit_test(revisions_are_those_of_etcd),
		cmocka_unit_test(what_is_no_revision_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_bolt_read.c
 *	  Database files of etcd's shape, right ones and damaged ones: all that is there is read, and what is wrong is named.
 *
 * test/unit/etcdformat/test_bolt_read.c
 */
#include "rusd.h"

#include "etcdformat/bolt/read.h"

#include "../fixtures/bolt_fixture.h"
#include "../fixtures/cmocka_all.h"

static const char long_value[2 * FILE_PAGE] = "long";

/*
 * Bucket "a" has a branch page over two leaves and a leaf that is longer than a page.  Bucket "b"
 * lies within its value.  Bucket "c" is empty.
 */
static void
make_file(TestFile *file)
{
	static const uint64_t children[] = {4, 5, 6};
	static uint8_t small[200];
	static BoltBucket head = {.root = 3};
	static uint8_t empty[sizeof(BoltBucket) + sizeof(BoltPage)];
	size_t small_length =
		file_small_bucket(small, (TestPair[]){{"x", "1", 1, false}, {"y", "22", 2, false}}, 2);
	size_t empty_length = file_small_bucket(empty, NULL, 0);

	memset(file, 0, sizeof(*file));
	file_put_meta(file, 0, 8, 2);
	file_put_meta(file, 1, 7, 9);
	file_put_leaf(file, 2, 0,
				  (TestPair[]){{"a", (const char *) &head, sizeof(head), true},
							   {"b", (const char *) small, small_length, true},
							   {"c", (const char *) empty, empty_length, true}},
				  3);
	file_put_branch(file, 3, children, lengthof(children));
	file_put_leaf(file, 4, 0, (TestPair[]){{"k1", "v1", 2, false}, {"k2", "", 0, false}}, 2);
	file_put_leaf(file, 5, 0, (TestPair[]){{"k3", "v3", 2, false}}, 1);
	file_put_leaf(file, 6, 2, (TestPair[]){{"k4", long_value, sizeof(long_value), false}}, 1);
	/* The state that the older meta page refers to. */
	file_put_leaf(file, 9, 0, (TestPair[]){{"a", (const char *) empty, empty_length, true}}, 1);
}

static Bytes
bytes_of(const TestFile *file)
{
	return (Bytes){file->pages[0], sizeof(file->pages)};
}

/*
 * Writes all pairs of all buckets as text: "a: k1=v1 ...".  Returns RUSD_END, or the error that
 * stopped it.
 */
static Status
read_all(BoltFile *file, char *text, size_t size)
{
	BoltCursor bucket;
	Status status = bolt_first(&bucket, file, NULL);
	size_t used = 0;

	*text = '\0';
	while (status == RUSD_OK)
	{
		BoltCursor cursor;

		used += (size_t) snprintf(text + used, size - used, "%.*s:", (int) bucket.key.length,
								  bucket.key.data);
		status = bolt_first(&cursor, file, &bucket.value);
		while (status == RUSD_OK && used < size)
		{
			used +=
				(size_t) snprintf(text + used, size - used, " %.*s=%zu", (int) cursor.key.length,
								  cursor.key.data, cursor.value.length);
			status = bolt_next(&cursor);
		}
		used += (size_t) snprintf(text + Min(used, size), size - Min(used, size), "\n");
		if (status == RUSD_END)
			status = bolt_next(&bucket);
	}
	return status;
}

static void
all_pairs_are_read_in_their_order(void **state)
{
	static TestFile pages;
	BoltFile file;
	Bytes value;
	char text[500];

	(void) state;
	make_file(&pages);
	assert_int_equal(bolt_open_bytes(&file, bytes_of(&pages)), RUSD_OK);
	assert_null(file.digest);
	assert_int_equal(read_all(&file, text, sizeof(text)), RUSD_END);
	assert_string_equal(text, "a: k1=2 k2=0 k3=2 k4=2048\nb: x=1 y=2\nc:\n");
	assert_int_equal(bolt_find(&file, "b", "y", &value), RUSD_OK);
	assert_memory_equal(value.data, "22", 2);
	assert_int_equal(bolt_find(&file, "b", "z", &value), RUSD_NOT_FOUND);
	assert_int_equal(bolt_find(&file, "none", "z", &value), RUSD_NOT_FOUND);
}

static void
a_digest_behind_the_pages_is_no_part_of_them(void **state)
{
	static TestFile pages;
	BoltFile file;

	(void) state;
	make_file(&pages);
	assert_int_equal(bolt_open_bytes(&file, (Bytes){pages.pages[0], sizeof(pages.pages) + 32}),
					 RUSD_OK);
	assert_ptr_equal(file.digest, pages.digest);
	assert_int_equal(file.bytes.length, sizeof(pages.pages));
}

/* The newer meta page counts.  If it is damaged, the other one does. */
static void
the_newest_whole_meta_counts(void **state)
{
	static TestFile pages;
	BoltFile file;
	char text[500];

	(void) state;
	make_file(&pages);
	pages.pages[0][sizeof(BoltPage) + offsetof(BoltMeta, root)] ^= 1;
	assert_int_equal(bolt_open_bytes(&file, bytes_of(&pages)), RUSD_OK);
	assert_int_equal(read_all(&file, text, sizeof(text)), RUSD_END);
	assert_string_equal(text, "a:\n");
	file_put_meta(&pages, 1, 9, 2);
	file_put_meta(&pages, 0, 8, 9);
	assert_int_equal(bolt_open_bytes(&file, bytes_of(&pages)), RUSD_OK);
	assert_int_equal(file.meta.root.root, 2);
}

/* ---- damage ---- */

static void
not_a_database(TestFile *file)
{
	memset(file->pages[0], 'x', 2 * FILE_PAGE);
}

static void
other_version(TestFile *file)
{
	file->pages[0][sizeof(BoltPage) + offsetof(BoltMeta, version)] = 3;
	file->pages[1][sizeof(BoltPage) + offsetof(BoltMeta, version)] = 3;
}

static void
both_metas(TestFile *file)
{
	file->pages[0][sizeof(BoltPage) + offsetof(BoltMeta, txid)] ^= 1;
	file->pages[1][sizeof(BoltPage) + offsetof(BoltMeta, txid)] ^= 1;
}

static void
behind_the_end(TestFile *file)
{
	file_put_branch(file, 3, (uint64_t[]){4, FILE_PAGES}, 2);
}

static void
other_number(TestFile *file)
{
	file->pages[5][0] = 7;
}

static void
too_long(TestFile *file)
{
	file->pages[6][offsetof(BoltPage, overflow)] = 6;
}

static void
of_no_kind(TestFile *file)
{
	file->pages[5][offsetof(BoltPage, kind)] = 0x10;
}

static void
too_many(TestFile *file)
{
	file->pages[5][offsetof(BoltPage, count)] = 200;
}

static void
none(TestFile *file)
{
	file->pages[5][offsetof(BoltPage, count)] = 0;
}

static void
outside(TestFile *file)
{
	file->pages[5][sizeof(BoltPage) + offsetof(BoltLeaf, value_len) + 1] = 4;
}

static void
twice(TestFile *file)
{
	file_put_branch(file, 3, (uint64_t[]){4, 5, 5}, 3);
}

static void
in_a_circle(TestFile *file)
{
	file_put_branch(file, 3, (uint64_t[]){4, 3}, 2);
}

static void
in_a_circle_without_leaves(TestFile *file)
{
	file_put_branch(file, 3, (uint64_t[]){3}, 1);
}

static void
what_is_damaged_is_named(void **state)
{
	static const struct
	{
		void (*damage)(TestFile *file);
		const char *words;
	} known[] = {{not_a_database, "not an etcd database"},
				 {other_version, "unsupported database format"},
				 {both_metas, "both meta pages are corrupt"},
				 {behind_the_end, "reference to page 12, but there are only 12"},
				 {other_number, "page 5 has the header of page 7"},
				 {too_long, "page 6 extends beyond the end of the file"},
				 {of_no_kind, "page 5 has unexpected type 16"},
				 {too_many, "page 5 cannot hold 200 elements"},
				 {none, "page 5 is empty"},
				 {outside, "page 5 has an element out of bounds: 0"},
				 {twice, "page 5 has a key out of order: 0"},
				 {in_a_circle, "page 4 has a key out of order: 0"},
				 {in_a_circle_without_leaves, "page references form a cycle"}};

	(void) state;
	for (size_t i = 0; i < lengthof(known); i++)
	{
		static TestFile pages;
		BoltFile file;
		char text[500];
		Status status;

		make_file(&pages);
		known[i].damage(&pages);
		status = bolt_open_bytes(&file, bytes_of(&pages));
		if (status == RUSD_OK)
			status = read_all(&file, text, sizeof(text));
		assert_int_equal(status, RUSD_DAMAGED);
		if (strstr(file.message, known[i].words) == NULL)
			fail_msg("\"%s\" is not \"%s\"", file.message, known[i].words);
	}
}

static void
a_cut_file_is_damaged_wherever_it_was_cut(void **state)
{
	static TestFile pages;
	BoltFile file;

	(void) state;
	make_file(&pages);
	for (size_t length = 0; length < sizeof(pages.pages); length += 13)
		assert_int_equal(bolt_open_bytes(&file, (Bytes){pages.pages[0], length}), RUSD_DAMAGED);
	assert_non_null(strstr(file.message, "file is truncated"));
}

/* Whichever byte is wrong, a walk over the file ends. */
static void
any_wrong_byte_is_survived(void **state)
{
	static TestFile pages;
	uint8_t *bytes = (uint8_t *) &pages;

	(void) state;
	make_file(&pages);
	for (size_t at = 0; at < sizeof(pages.pages); at++)
	{
		for (uint32_t bit = 1; bit < 256; bit <<= 1)
		{
			BoltFile file;
			char text[500];
			Status status;

			bytes[at] ^= (uint8_t) bit;
			status = bolt_open_bytes(&file, bytes_of(&pages));
			if (status == RUSD_OK)
				status = read_all(&file, text, sizeof(text));
			assert_true(status == RUSD_END || status == RUSD_DAMAGED);
			bytes[at] ^= (uint8_t) bit;
		}
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all_pairs_are_read_in_their_order),
		cmocka_unit_test(a_digest_behind_the_pages_is_no_part_of_them),
		cmocka_unit_test(the_newest_whole_meta_counts),
		cmocka_unit_test(what_is_damaged_is_named),
		cmocka_unit_test(a_cut_file_is_damaged_wherever_it_was_cut),
		cmocka_unit_test(any_wrong_byte_is_survived),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

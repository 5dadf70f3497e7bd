/*
 * test_part.c
 *	  Parts of the archive: what is written is read again, and nothing that was changed is.
 *
 * test/unit/base/test_part.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/part_fixture.h"
#include "base/format/entry.h"

static const char *
fault_of(const PartBytes *part, size_t length)
{
	return part_validate((Bytes){part->data, length});
}

static void
assert_entries(const PartBytes *part, uint64_t first, uint64_t last)
{
	const PartHeader *header = (const PartHeader *) (const void *) part->data;
	uint64_t index = first;

	for (const WalRecordHeader *record = part_first(header); record != NULL;
		 record = part_next(header, record))
		assert_int_equal(record->index, index++);
	assert_int_equal(index, last + 1);
	assert_int_equal(header->first_index, first);
	assert_int_equal(header->last_index, last);
	assert_int_equal(header->first_term, 1 + first / 100);
	assert_int_equal(header->last_term, 1 + last / 100);
	assert_int_equal(header->first_ms,
					 first + 4 - (first + 4) % 5 > last ? 0 : (first + 4 - (first + 4) % 5) * 1000);
	assert_int_equal(header->last_revision, header->first_ms == 0 ? 0 : (last - last % 5) * 10);
}

static void
all_entries_come_back(void **state)
{
	(void) state;
	for (uint64_t first = 1; first < 500; first += 7)
		for (uint64_t last = first; last < first + 30; last += 3)
		{
			PartBytes part = part_make(7, first, last);

			assert_null(fault_of(&part, part.length));
			assert_entries(&part, first, last);
			free(part.data);
		}
}

/* The name and the bytes of a part must not depend on the member that makes it. */
static void
the_same_entries_are_the_same_file(void **state)
{
	PartBytes part = part_make(7, 3, 40);
	PartBytes again = part_make(7, 3, 40);

	(void) state;
	assert_int_equal(part.length, again.length);
	assert_memory_equal(part.data, again.data, part.length);
	free(part.data);
	free(again.data);
}

static void
no_cut_part_is_accepted(void **state)
{
	PartBytes part = part_make(7, 1, 12);

	(void) state;
	for (size_t length = 0; length < part.length; length++)
	{
		/* The copy has exactly this length, so a sanitizer notices any access behind it. */
		uint8_t *copy = malloc(Max(length, 1));

		assert_non_null(copy);
		memcpy(copy, part.data, length);
		assert_non_null(part_validate((Bytes){copy, length}));
		free(copy);
	}
	free(part.data);
}

static void
no_changed_byte_is_accepted(void **state)
{
	PartBytes part = part_make(7, 1, 12);

	(void) state;
	for (size_t i = 0; i < part.length; i++)
	{
		part.data[i] ^= (uint8_t) (1 << i % 8);
		assert_non_null(fault_of(&part, part.length));
		part.data[i] ^= (uint8_t) (1 << i % 8);
	}
	assert_null(fault_of(&part, part.length));
	free(part.data);
}

/* The checksums are right, as if a faulty program had made the part. */
static void
a_header_that_lies_is_refused(void **state)
{
	PartBytes part = part_make(7, 1, 12);
	PartHeader *header = (PartHeader *) (void *) part.data;

	(void) state;
	header->last_revision++;
	part_seal(header);
	assert_string_equal(fault_of(&part, part.length), "header does not match the entries");
	header->last_revision--;
	for (uint32_t level = 1; level <= RUSD_LEVEL; level++)
	{
		part_set_level(header, level);
		part_seal(header);
		assert_null(fault_of(&part, part.length));
		/* Versions before level 19 accept nothing else. */
		assert_int_equal(header->version == 1, level < 19);
	}
	part_set_level(header, RUSD_LEVEL + 1);
	part_seal(header);
	assert_string_equal(fault_of(&part, part.length), "written by a later version of rusd");
	free(part.data);
}

static void
names_are_read_again(void **state)
{
	static const char *const others[] = {"",
										 "x",
										 "0000000000000001-0000000000000002",
										 "0000000000000001-0000000000000002.part.done",
										 "0000000000000001-000000000000000G.part",
										 "0000000000000001_0000000000000002.part",
										 "0000000000000001.part",
										 ".0000000000000001-0000000000000002.part.12"};
	char name[PART_NAME_BYTES];
	uint64_t first;
	uint64_t last;

	(void) state;
	part_name(name, 1, UINT64_MAX);
	assert_string_equal(name, "0000000000000001-ffffffffffffffff.part");
	assert_true(part_parse(name, &first, &last));
	assert_int_equal(first, 1);
	assert_true(last == UINT64_MAX);
	for (size_t i = 0; i < lengthof(others); i++)
	{
		assert_false(part_parse(others[i], &first, &last));
		assert_false(backup_parse(others[i], &first));
	}
	backup_name(name, 0xabc);
	assert_string_equal(name, "0000000000000abc.db");
	assert_true(backup_parse(name, &first));
	assert_int_equal(first, 0xabc);
	assert_false(part_parse(name, &first, &last));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all_entries_come_back),
		cmocka_unit_test(the_same_entries_are_the_same_file),
		cmocka_unit_test(no_cut_part_is_accepted),
		cmocka_unit_test(no_changed_byte_is_accepted),
		cmocka_unit_test(a_header_that_lies_is_refused),
		cmocka_unit_test(names_are_read_again),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * test_compare.c
 *	  Whose data differ, by the hashes that members tell.
 *
 * test/unit/replication/test_compare.c
 */
#include "rusd.h"

#include "../../../src/backend/replication/compare/compare_int.h"

#include "../fixtures/cmocka_all.h"

#define COMPACTED 5

/* Makes the answers of members 1, 2, ...  A hash of 0: that member has not answered. */
static MemberHashes
told(uint32_t members, const uint32_t *hashes)
{
	MemberHashes result = {.member_count = members};

	for (uint32_t i = 0; i < members; i++)
		if (hashes[i] != 0)
			result.members[result.count++] = (MemberHash){
				.id = i + 1, .hash = hashes[i], .compact_revision = COMPACTED, .revision = 10};
	return result;
}

static void
expect(const MemberHashes *hashes, bool has_majority, uint32_t count, uint64_t first)
{
	HashMismatches found;

	find_hash_mismatches(hashes, &found);
	assert_int_equal(found.has_majority, has_majority);
	assert_int_equal(found.count, count);
	if (count > 0)
		assert_int_equal(found.ids[0], first);
}

static void
the_minority_differs(void **state)
{
	MemberHashes hashes = told(3, (uint32_t[]){7, 7, 7});

	(void) state;
	expect(&hashes, true, 0, 0);
	hashes = told(3, (uint32_t[]){7, 7, 8});
	expect(&hashes, true, 1, 3);
	/* If the majority has other data than the leader, the leader's data are wrong. */
	hashes = told(3, (uint32_t[]){8, 7, 7});
	expect(&hashes, true, 1, 1);
	hashes = told(5, (uint32_t[]){7, 8, 7, 9, 7});
	expect(&hashes, true, 2, 2);
}

/* A majority means more than half of all members, not of those that have answered. */
static void
without_a_majority_the_leader_counts(void **state)
{
	MemberHashes hashes = told(2, (uint32_t[]){7, 8});

	(void) state;
	expect(&hashes, false, 1, 2);
	hashes = told(3, (uint32_t[]){7, 8, 9});
	expect(&hashes, false, 2, 2);
	hashes = told(3, (uint32_t[]){7, 8, 0});
	expect(&hashes, false, 1, 2);
	hashes = told(4, (uint32_t[]){7, 8, 8, 7});
	expect(&hashes, false, 2, 2);
	hashes = told(5, (uint32_t[]){7, 7, 0, 0, 0});
	expect(&hashes, false, 0, 0);
}

static void
other_compaction_points_are_not_compared(void **state)
{
	MemberHashes hashes = told(3, (uint32_t[]){7, 8, 7});
	HashMismatches found;

	(void) state;
	hashes.members[1].compact_revision = COMPACTED + 1;
	expect(&hashes, true, 0, 0);
	find_hash_mismatches(&hashes, &found);
	assert_int_equal(found.compared, 2);
	/* Hashes at another compaction point do not count for a majority either. */
	hashes = told(3, (uint32_t[]){7, 8, 8});
	hashes.members[1].compact_revision = hashes.members[2].compact_revision = COMPACTED - 1;
	expect(&hashes, false, 0, 0);
}

static void
nobody_is_ahead_of_the_leader(void **state)
{
	MemberHashes hashes = told(3, (uint32_t[]){7, 7, 7});

	(void) state;
	assert_int_equal(find_member_ahead(&hashes, 10, COMPACTED), 0);
	assert_int_equal(find_member_ahead(&hashes, 9, COMPACTED), 2);
	hashes.members[2].compact_revision = COMPACTED + 1;
	assert_int_equal(find_member_ahead(&hashes, 10, COMPACTED), 3);
	assert_int_equal(find_member_ahead(&hashes, 10, COMPACTED + 1), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(the_minority_differs),
									   cmocka_unit_test(without_a_majority_the_leader_counts),
									   cmocka_unit_test(other_compaction_points_are_not_compared),
									   cmocka_unit_test(nobody_is_ahead_of_the_leader)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

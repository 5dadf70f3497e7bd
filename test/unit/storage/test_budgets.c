/*
 * test_budgets.c
 *	  Budgets: what entries do to them, and the table in shared memory, against a model.
 *
 * test/unit/storage/test_budgets.c
 */
#include "rusd.h"

#include "../fixtures/auth_fixture.h"
#include "../fixtures/cmocka_all.h"
#include "storage/store/budget.h"
#include "storage/store/usage.h"

/* Names that are prefixes of each other, or have some bytes in common. */
static const char *const names[] = {"a",  "a/",  "a/b", "a/b/", "a/b/c", "a/bc", "a/c",
									"ab", "b/a", "b",   "b/",   "c",     "a0",   "a/b/cd"};

/* Has a limit for each name, or 0. */
typedef uint64_t Limits[lengthof(names)];

static Status
change_budget(Fixture *fixture, BudgetOf of, const char *name, uint64_t bytes, uint64_t writes)
{
	EntryBudget entry = {.of = of,
						 .name_length = (uint32_t) strlen(name),
						 .limits = {[BUDGET_BYTES] = bytes, [BUDGET_WRITES] = writes}};
	Text body = {0};
	Status status;

	text_add(&body, &entry, sizeof(entry));
	text_add(&body, name, strlen(name));
	status = fixture_entry(fixture, ENTRY_BUDGET, body.data, body.length).status;
	text_free(&body);
	return status;
}

/* The longest name that the key begins with. */
static size_t
longest_prefix(const Limits limits, Bytes key)
{
	size_t found = lengthof(names);

	for (size_t i = 0; i < lengthof(names); i++)
		if (limits[i] != 0 && strlen(names[i]) <= key.length &&
			memcmp(names[i], key.data, strlen(names[i])) == 0 &&
			(found == lengthof(names) || strlen(names[i]) > strlen(names[found])))
			found = i;
	return found;
}

static void
compare_table(const Fixture *fixture, const Limits limits)
{
	static const char *const keys[] = {"a",      "a/b/cde", "a/b/d", "a/bcd", "a/b0",
									   "a/c/d/", "abc",     "b/a",   "b/b",   "d"};
	BudgetState found;
	uint64_t id;

	for (size_t i = 0; i < lengthof(keys); i++)
	{
		size_t expected = longest_prefix(limits, bytes_of(keys[i]));

		assert_int_equal(budget_of_key(fixture->shm, bytes_of(keys[i]), &found, &id),
						 expected < lengthof(names));
		if (expected == lengthof(names))
			continue;
		assert_int_equal(found.length, strlen(names[expected]));
		assert_memory_equal(found.name, names[expected], found.length);
		assert_int_equal(found.limits[BUDGET_BYTES], limits[expected]);
		assert_int_equal(found.limits[BUDGET_WRITES], BUDGET_NONE);
	}
}

/* The records of the tree are the budgets of the model, in order. */
static void
compare_records(Fixture *fixture, const Limits limits)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	BudgetState before = {.length = 0};
	BudgetState found;
	RecordWalk walk;
	Status status;
	size_t count = 0;

	for (size_t i = 0; i < lengthof(names); i++)
		count += limits[i] != 0;
	for (status = budget_first(&walk, &snapshot, BUDGET_OF_PREFIX); status == RUSD_OK;
		 status = system_next(&walk))
	{
		assert_int_equal(budget_read(&walk, BUDGET_OF_PREFIX, &found), RUSD_OK);
		assert_true(compare_bytes((Bytes){before.name, before.length},
								  (Bytes){found.name, found.length}) < 0);
		before = found;
		assert_true(count-- > 0);
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(count, 0);
	if (snapshot.pin >= 0)
		snapshot_unpin(&snapshot);
}

static void
the_longest_prefix_is_found(void **state)
{
	Fixture *fixture = fixture_create(2000, -1);
	Limits limits = {0};

	(void) state;
	for (int round = 0; round < 1000; round++)
	{
		size_t i = random_below(fixture, lengthof(names));
		uint64_t bytes =
			random_below(fixture, 2) == 0 ? BUDGET_NONE : random_below(fixture, 1000) + 1;
		bool is_missing = bytes == BUDGET_NONE && limits[i] == 0;

		assert_int_equal(change_budget(fixture, BUDGET_OF_PREFIX, names[i], bytes, 0),
						 is_missing ? RUSD_BUDGET_NOT_FOUND : RUSD_OK);
		limits[i] = bytes == BUDGET_NONE ? 0 : bytes;
		compare_table(fixture, limits);
		if (round % 100 == 0)
		{
			(void) store_publish(fixture->store);
			fixture_restart(fixture);
			compare_table(fixture, limits);
			compare_records(fixture, limits);
		}
	}
	fixture_destroy(fixture);
}

/* Each limit stays until it is changed itself.  A budget ends with its last limit, or with its user. */
static void
users_have_budgets(void **state)
{
	Fixture *fixture = fixture_create(2000, -1);
	const Shm *shm = fixture->shm;
	BudgetState found;

	(void) state;
	assert_int_equal(change_budget(fixture, BUDGET_OF_USER, "ann", 0, 5), RUSD_USER_NOT_FOUND);
	assert_false(budgets_exist(shm));
	enable_auth(fixture);
	assert_int_equal(change_budget(fixture, BUDGET_OF_PREFIX, "ann", 7, 0), RUSD_OK);
	assert_false(budget_of_user(shm, bytes_of("ann"), &found));
	assert_int_equal(change_budget(fixture, BUDGET_OF_USER, "bob", 0, 4), RUSD_OK);
	assert_int_equal(change_budget(fixture, BUDGET_OF_USER, "ann", 0, 5), RUSD_OK);
	assert_int_equal(change_budget(fixture, BUDGET_OF_USER, "ann", 6, 0), RUSD_OK);
	assert_true(budget_of_user(shm, bytes_of("ann"), &found));
	assert_int_equal(found.user, 2);
	assert_int_equal(found.limits[BUDGET_WRITES], 5);
	assert_int_equal(found.limits[BUDGET_BYTES], 6);
	assert_false(budget_of_user(shm, bytes_of("an"), &found));
	assert_int_equal(change_budget(fixture, BUDGET_OF_USER, "ann", BUDGET_NONE, 0), RUSD_OK);
	assert_true(budget_of_user(shm, bytes_of("ann"), &found));
	assert_int_equal(
		change_auth(fixture, AUTH_USER_DELETE, 0, bytes_of("ann"), (Bytes){0}, (Bytes){0}),
		RUSD_OK);
	assert_false(budget_of_user(shm, bytes_of("ann"), &found));
	assert_int_equal(change_budget(fixture, BUDGET_OF_USER, "bob", 0, BUDGET_NONE), RUSD_OK);
	assert_int_equal(change_budget(fixture, BUDGET_OF_PREFIX, "ann", BUDGET_NONE, 0), RUSD_OK);
	assert_false(budgets_exist(shm));
	fixture_destroy(fixture);
}

static void
there_is_an_end(void **state)
{
	Fixture *fixture = fixture_create(4000, -1);
	char name[16];

	(void) state;
	for (int i = 0; i < BUDGETS_MAX; i++)
	{
		snprintf(name, sizeof(name), "%d/", i);
		assert_int_equal(change_budget(fixture, BUDGET_OF_PREFIX, name, 1, 0), RUSD_OK);
	}
	assert_int_equal(change_budget(fixture, BUDGET_OF_PREFIX, "x", 1, 0), RUSD_TOO_MANY_BUDGETS);
	assert_int_equal(change_budget(fixture, BUDGET_OF_PREFIX, "7/", 2, 0), RUSD_OK);
	assert_int_equal(change_budget(fixture, BUDGET_OF_PREFIX, "7/", BUDGET_NONE, 0), RUSD_OK);
	assert_int_equal(change_budget(fixture, BUDGET_OF_PREFIX, "x", 1, 0), RUSD_OK);
	fixture_destroy(fixture);
}

/* What a prefix stores is what its keys weigh one by one. */
static void
live_bytes_are_counted(void **state)
{
	Fixture *fixture = fixture_create(2000, -1);
	Snapshot snapshot;
	UsageSize all;
	UsageSize half;

	(void) state;
	for (int i = 0; i < 100; i++)
	{
		char key[16];

		snprintf(key, sizeof(key), "%s/%d", i % 2 == 0 ? "a" : "b", i);
		fixture_put(fixture, key, "value");
		fixture_put(fixture, key, "another value");
	}
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(usage_live(&snapshot, bytes_of("a/"), &half), RUSD_OK);
	assert_int_equal(half.keys, 50);
	assert_in_range(half.live_bytes, 50 * 17, 50 * 60);
	assert_int_equal(usage_live(&snapshot, bytes_of("b/"), &all), RUSD_OK);
	assert_int_equal(all.keys, 50);
	assert_int_equal(usage_live(&snapshot, bytes_of("a/1"), &all), RUSD_OK);
	assert_int_equal(all.keys, 5);
	if (snapshot.pin >= 0)
		snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_longest_prefix_is_found),
		cmocka_unit_test(users_have_budgets),
		cmocka_unit_test(there_is_an_end),
		cmocka_unit_test(live_bytes_are_counted),
	};

	return cmocka_run_group_tests_name("budgets", tests, NULL, NULL);
}

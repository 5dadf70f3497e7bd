/*
 * test_full.c
 *	  What goes on while members are full, against the model; and who begins and ends that.
 *
 * test/unit/storage/test_full.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"

#define GROWTH 4096

static void
tell_full(Fixture *fixture, uint64_t member_id, FullState state)
{
	EntryFull full = {.member_id = member_id, .state = state};

	assert_int_equal(fixture_entry(fixture, ENTRY_FULL, &full, sizeof(full)).status, RUSD_OK);
}

static void
client_alarm(Fixture *fixture, uint32_t action, uint64_t member_id)
{
	EntryAlarm alarm = {.action = action, .alarm = ALARM_NOSPACE, .member_id = member_id};

	assert_int_equal(fixture_entry(fixture, ENTRY_ALARM, &alarm, sizeof(alarm)).status, RUSD_OK);
}

/* What exists goes on from now on, in the model too. */
static void
become_full(Fixture *fixture)
{
	tell_full(fixture, 1, FULL_SERVES);
	fixture->model.full_since = fixture->model.revision;
}

/* The model expects the same, and fixture_op() fails if the store does something else. */
static Status
put_length(Fixture *fixture, const char *key, size_t length)
{
	static const uint8_t zeros[64 * 1024];
	TestOp op = {.kind = OP_PUT, .key = bytes_of(key), .value = {zeros, length}};

	assert_true(length <= sizeof(zeros));
	return fixture_op(fixture, &op).status;
}

/* Members say that they are full, and what exists goes on; or it does not. */
#define SERVES (ROOT_ALARM_NOSPACE | ROOT_FULL | ROOT_FULL_SERVES)
#define STOPS (ROOT_ALARM_NOSPACE | ROOT_FULL)

static uint64_t
alarms(Fixture *fixture)
{
	return store_root(fixture->store)->alarms;
}

/* The leader deals out the reserve of the smallest member. */
static void
the_smallest_quota_is_told(void **state)
{
	static const uint32_t quotas[] = {300, 200, 0, 400};
	Fixture *fixture = fixture_create(4000, -1);
	_Atomic uint32_t *least = &fixture->shm->root->full_quota_pages;

	(void) state;
	for (uint32_t i = 0; i < lengthof(quotas); i++)
	{
		EntryFull full = {.member_id = i + 1, .state = FULL_SERVES, .quota_pages = quotas[i]};

		assert_int_equal(fixture_entry(fixture, ENTRY_FULL, &full, sizeof(full)).status, RUSD_OK);
		assert_int_equal(atomic_load(least), i == 0 ? 300 : 200);
	}
	tell_full(fixture, 2, FULL_NOT);
	assert_int_equal(atomic_load(least), 300);
	tell_full(fixture, 1, FULL_NOT);
	tell_full(fixture, 4, FULL_NOT);
	assert_int_equal(atomic_load(least), 0);
	fixture_destroy(fixture);
}

static void
what_exists_goes_on(void **state)
{
	Fixture *fixture = fixture_create(4000, -1);
	TestOp keeps = {.kind = OP_PUT, .key = bytes_of("node"), .flags = OP_IGNORE_VALUE};

	(void) state;
	assert_int_equal(put_length(fixture, "node", 10000), RUSD_OK);
	assert_int_equal(put_length(fixture, "leader", 10), RUSD_OK);
	become_full(fixture);
	assert_int_equal(alarms(fixture), SERVES);
	assert_int_equal(put_length(fixture, "new", 0), RUSD_NOSPACE);
	assert_int_equal(put_length(fixture, "node", 10000 + GROWTH + 1), RUSD_NOSPACE);
	/* The growth counts from the beginning, however many writes it takes. */
	assert_int_equal(put_length(fixture, "node", 10000 + GROWTH), RUSD_OK);
	assert_int_equal(put_length(fixture, "node", 10000 + GROWTH + 1), RUSD_NOSPACE);
	assert_int_equal(fixture_op(fixture, &keeps).status, RUSD_OK);
	assert_int_equal(put_length(fixture, "node", 10000 + GROWTH), RUSD_OK);
	assert_int_equal(put_length(fixture, "node", 1), RUSD_OK);
	assert_int_equal(put_length(fixture, "node", 10000), RUSD_OK);
	assert_int_equal(fixture_grant(fixture, 1).status, RUSD_OK);
	assert_int_equal(fixture_revoke(fixture, 1, 0).status, RUSD_OK);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* The key of a leader is deleted with its lease, and the next leader puts it again. */
static void
what_was_deleted_comes_back(void **state)
{
	Fixture *fixture = fixture_create(4000, -1);

	(void) state;
	assert_int_equal(put_length(fixture, "leader", 10), RUSD_OK);
	assert_int_equal(put_length(fixture, "pod", 5000), RUSD_OK);
	become_full(fixture);
	assert_int_equal(fixture_delete(fixture, "leader", NULL).status, RUSD_OK);
	assert_int_equal(put_length(fixture, "leader", GROWTH + 1), RUSD_NOSPACE);
	assert_int_equal(put_length(fixture, "leader", 12), RUSD_OK);
	assert_int_equal(fixture_delete(fixture, "pod", NULL).status, RUSD_OK);
	assert_int_equal(put_length(fixture, "pod", 5001), RUSD_NOSPACE);
	assert_int_equal(put_length(fixture, "pod", 5000), RUSD_OK);
	/* It is younger than the alarm, and still may get a status. */
	assert_int_equal(put_length(fixture, "pod", 6000), RUSD_OK);
	/* Who comes back again and again does not grow. */
	assert_int_equal(fixture_delete(fixture, "pod", NULL).status, RUSD_OK);
	assert_int_equal(put_length(fixture, "pod", 6001), RUSD_NOSPACE);
	/* What the history has forgotten is new, whether it is removed yet or not. */
	assert_int_equal(fixture_delete(fixture, "leader", NULL).status, RUSD_OK);
	(void) fixture_compact(fixture, fixture->model.revision, false);
	assert_int_equal(put_length(fixture, "leader", 10), RUSD_NOSPACE);
	fixture_finish_background(fixture);
	assert_int_equal(put_length(fixture, "leader", 10), RUSD_NOSPACE);
	fixture_destroy(fixture);
}

/* Only the puts on the path of a transaction count, and one that is refused refuses all of it. */
static void
transactions_are_judged_by_their_path(void **state)
{
	static const uint8_t large[256];
	Fixture *fixture = fixture_create(4000, -1);
	TestOp exists = {.kind = OP_COMPARE, .key = bytes_of("old"), .target = 0, .result = 1};
	TestOp ops[2] = {{.kind = OP_PUT, .key = bytes_of("old")},
					 {.kind = OP_PUT, .key = bytes_of("new"), .value = {large, sizeof(large)}}};
	TestOp txn = {.kind = OP_TXN,
				  .compares = &exists,
				  .compare_count = 1,
				  .then_ops = ops,
				  .then_count = 1,
				  .else_ops = ops + 1,
				  .else_count = 1};

	(void) state;
	(void) fixture_put(fixture, "old", "1");
	become_full(fixture);
	assert_int_equal(fixture_op(fixture, &txn).status, RUSD_OK);
	txn.then_count = 2;
	assert_int_equal(fixture_op(fixture, &txn).status, RUSD_NOSPACE);
	txn.then_count = 1;
	(void) fixture_delete(fixture, "old", NULL);
	assert_int_equal(fixture_op(fixture, &txn).status, RUSD_NOSPACE);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* Puts a key if it does not exist, as Kubernetes, elections and locks do. */
static Status
create_length(Fixture *fixture, const char *key, size_t length)
{
	static const uint8_t zeros[2048];
	TestOp missing = {.kind = OP_COMPARE, .key = bytes_of(key), .target = 2};
	TestOp put = {.kind = OP_PUT, .key = bytes_of(key), .value = {zeros, length}};
	TestOp txn = {.kind = OP_TXN,
				  .compares = &missing,
				  .compare_count = 1,
				  .then_ops = &put,
				  .then_count = 1};

	assert_true(length <= sizeof(zeros));
	return fixture_op(fixture, &txn).status;
}

static uint32_t
flags_of_put(Fixture *fixture, const char *key)
{
	struct
	{
		EntryHeader header;
		OpHeader op;
		char key[16];
	} entry = {.op = {.length = sizeof(OpHeader) + 16,
					  .kind = OP_PUT,
					  .key_length = (uint32_t) strlen(key)}};
	Snapshot snapshot = fixture_snapshot(fixture);
	uint32_t flags;

	strcpy(entry.key, key);
	assert_int_equal(store_judge_full(&snapshot, ENTRY_PUT, (const uint8_t *) &entry, sizeof(entry),
									  NULL, &flags),
					 RUSD_OK);
	snapshot_unpin(&snapshot);
	return flags;
}

/* What exists could not go on for long if nobody could elect a leader, join or agree on a compaction. */
static void
who_coordinates_creates_small_keys(void **state)
{
	Fixture *fixture = fixture_create(4000, -1);
	static const uint8_t zeros[1024];
	TestOp leased = {.kind = OP_PUT, .key = bytes_of("/service/a/leader"), .number = 1};

	(void) state;
	(void) fixture_put(fixture, "/app/a", "1");
	(void) fixture_put(fixture, "/service/a/config", "1");
	assert_int_equal(fixture_grant(fixture, 1).status, RUSD_OK);
	become_full(fixture);
	assert_int_equal(create_length(fixture, "compact_rev_key", 1), RUSD_OK);
	assert_int_equal(create_length(fixture, "node", 256 - 4), RUSD_OK);
	assert_int_equal(create_length(fixture, "pods", 256 - 3), RUSD_NOSPACE);
	assert_int_equal(put_length(fixture, "new", 0), RUSD_NOSPACE);
	/* Beside a key with a lease others may come. */
	assert_int_equal(put_length(fixture, "/service/a/failover", 50), RUSD_NOSPACE);
	assert_int_equal(fixture_op(fixture, &leased).status, RUSD_OK);
	leased.key = bytes_of("member");
	leased.value = (Bytes){zeros, 1024 - 5};
	assert_int_equal(fixture_op(fixture, &leased).status, RUSD_NOSPACE);
	leased.value.length--;
	assert_int_equal(fixture_op(fixture, &leased).status, RUSD_OK);
	(void) store_publish(fixture->store);
	assert_int_equal(flags_of_put(fixture, "/service/a/f"), PROPOSAL_GOES_ON | PROPOSAL_CREATES);
	assert_int_equal(flags_of_put(fixture, "/app/a"), PROPOSAL_GOES_ON);
	assert_int_equal(flags_of_put(fixture, "/app/b"), PROPOSAL_GROWS);
	assert_int_equal(put_length(fixture, "/service/a/failover", 50), RUSD_OK);
	assert_int_equal(put_length(fixture, "/service/b", 50), RUSD_OK);
	assert_int_equal(put_length(fixture, "/app/b", 50), RUSD_NOSPACE);
	/* The key of a leader comes back, even if the history has forgotten it. */
	assert_int_equal(fixture_revoke(fixture, 1, 0).status, RUSD_OK);
	(void) fixture_compact(fixture, fixture->model.revision, false);
	assert_int_equal(put_length(fixture, "/service/a/leader", 50), RUSD_NOSPACE);
	assert_int_equal(create_length(fixture, "/service/a/leader", 50), RUSD_OK);
	fixture_destroy(fixture);
}

/* Members end only what members have begun, and the strictest alarm counts. */
static void
alarms_of_members_and_of_clients(void **state)
{
	Fixture *fixture = fixture_create(4000, -1);
	const _Atomic uint32_t *own = &fixture->shm->root->full;

	(void) state;
	(void) fixture_put(fixture, "a", "1");
	tell_full(fixture, 1, FULL_SERVES);
	tell_full(fixture, 2, FULL_STOPS);
	assert_int_equal(atomic_load(own), FULL_SERVES);
	assert_int_equal(alarms(fixture), STOPS);
	tell_full(fixture, 2, FULL_SERVES);
	assert_int_equal(alarms(fixture), SERVES);
	fixture_restart(fixture);
	assert_int_equal(atomic_load(own), FULL_SERVES);
	assert_int_equal(alarms(fixture), SERVES);
	tell_full(fixture, 2, FULL_NOT);
	assert_int_equal(alarms(fixture), SERVES);
	/* A client takes the alarm over. */
	client_alarm(fixture, ALARM_ACTIVATE, 1);
	assert_int_equal(atomic_load(own), FULL_BY_CLIENT);
	assert_int_equal(alarms(fixture), ROOT_ALARM_NOSPACE);
	tell_full(fixture, 1, FULL_NOT);
	tell_full(fixture, 1, FULL_SERVES);
	assert_int_equal(alarms(fixture), ROOT_ALARM_NOSPACE);
	client_alarm(fixture, ALARM_DEACTIVATE, 1);
	assert_int_equal(atomic_load(own), FULL_NOT);
	assert_int_equal(alarms(fixture), 0);
	/* Clients may also end what a member has begun. */
	tell_full(fixture, 1, FULL_STOPS);
	assert_int_equal(atomic_load(own), FULL_STOPS);
	client_alarm(fixture, ALARM_DEACTIVATE, 1);
	assert_int_equal(alarms(fixture), 0);
	/* After a restore nobody is left who could take back what members have said. */
	tell_full(fixture, 2, FULL_SERVES);
	tell_full(fixture, 3, FULL_STOPS);
	client_alarm(fixture, ALARM_ACTIVATE, 4);
	assert_int_equal(store_forget_full(fixture->store), RUSD_OK);
	assert_int_equal(alarms(fixture), ROOT_ALARM_NOSPACE);
	client_alarm(fixture, ALARM_DEACTIVATE, 4);
	assert_int_equal(alarms(fixture), 0);
	fixture_destroy(fixture);
}

/*
 * Any history: keys come, grow, go and come back, and are compacted, while members are full and while
 * they are not.  The model forgets compacted versions at once and the store when it comes to it, so a
 * verdict that depended on the removal would differ.
 */
static void
members_agree(void **state)
{
	static const char *const keys[] = {"a", "b", "/a/c", "/a/d", "/a/e", "/b/f", "/b/g", "h"};
	uint32_t created = 0;
	uint32_t passed = 0;
	uint32_t refused = 0;

	(void) state;
	for (uint64_t seed = 1; seed <= 10; seed++)
	{
		Fixture *fixture = fixture_create(20000, -1);
		Model *model = &fixture->model;

		fixture->seed = seed;
		for (int i = 0; i < 400; i++)
		{
			const char *key = keys[random_below(fixture, lengthof(keys))];
			uint64_t what = random_below(fixture, 40);

			if (what < 8)
				(void) fixture_delete(fixture, key, NULL);
			else if (what == 8 && model->full_since == 0)
				become_full(fixture);
			else if (what == 9)
			{
				tell_full(fixture, 1, FULL_NOT);
				model->full_since = 0;
			}
			else if (what == 10 &&
					 fixture_compact(fixture, model->revision - (int64_t) random_below(fixture, 8),
									 false)
							 .status == RUSD_OK)
				model_compact(model, model->compacted);
			else if (what == 11 && store_has_background(fixture->store))
				(void) store_background(fixture->store, 0);
			else if (what == 13)
				(void) (model->leases[1] == 0 ? fixture_grant(fixture, 1)
											  : fixture_revoke(fixture, 1, 0));
			else if (what == 14)
			{
				TestOp leased = {.kind = OP_PUT, .key = bytes_of(key), .number = 1};

				(void) fixture_op(fixture, &leased);
			}
			else if (what < 20)
				created += create_length(fixture, key, random_below(fixture, 3) * 200) == RUSD_OK &&
						   model->full_since != 0;
			else
			{
				Status status = put_length(
					fixture, key, random_below(fixture, 5) * GROWTH + random_below(fixture, 3));

				passed += model->full_since != 0 && status == RUSD_OK;
				refused += status == RUSD_NOSPACE;
			}
			if (i % 5 == 0)
				(void) store_publish(fixture->store);
		}
		fixture_finish_background(fixture);
		fixture_check(fixture);
		fixture_destroy(fixture);
	}
	assert_true(passed > 200 && refused > 200 && created > 50);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_smallest_quota_is_told),
		cmocka_unit_test(what_exists_goes_on),
		cmocka_unit_test(what_was_deleted_comes_back),
		cmocka_unit_test(transactions_are_judged_by_their_path),
		cmocka_unit_test(who_coordinates_creates_small_keys),
		cmocka_unit_test(alarms_of_members_and_of_clients),
		cmocka_unit_test(members_agree),
	};

	return cmocka_run_group_tests_name("full", tests, NULL, NULL);
}

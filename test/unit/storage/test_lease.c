/*
 * test_lease.c
 *	  Leases as entries make and end them.  What they do to keys is compared with the model in every random history, too.
 *
 * test/unit/storage/test_lease.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/ipc/leases.h"
#include "storage/store/events.h"
#include "storage/store/lease.h"

static Status
grant(Fixture *fixture, int64_t id, int64_t ttl, int64_t granted)
{
	EntryLeaseGrant body = {.id = id, .ttl = ttl, .granted = granted};

	return fixture_entry(fixture, ENTRY_LEASE_GRANT, &body, sizeof(body)).status;
}

static Status
revoke(Fixture *fixture, int64_t id)
{
	EntryLeaseRevoke body = {.id = id};

	return fixture_entry(fixture, ENTRY_LEASE_REVOKE, &body, sizeof(body)).status;
}

static ApplyResult
put(Fixture *fixture, const char *key, int64_t lease)
{
	TestOp op = {.kind = OP_PUT, .key = bytes_of(key), .number = lease};

	return fixture_op(fixture, &op);
}

/* LEASE-1, LEASE-2, LEASE-20 */
static void
grants_as_asked(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	LeaseState lease;
	uint32_t place;

	(void) state;
	assert_int_equal(grant(fixture, 100, LEASE_TTL_MAX + 1, LEASE_TTL_MAX + 1),
					 RUSD_LEASE_TTL_TOO_LARGE);
	assert_int_equal(grant(fixture, 100, LEASE_TTL_MAX, LEASE_TTL_MAX), RUSD_OK);
	/* The TTL is checked before the id. */
	assert_int_equal(grant(fixture, 100, LEASE_TTL_MAX + 1, LEASE_TTL_MAX + 1),
					 RUSD_LEASE_TTL_TOO_LARGE);
	assert_int_equal(grant(fixture, 100, 1, 2), RUSD_LEASE_EXISTS);
	assert_int_equal(grant(fixture, -100, -1, 2), RUSD_OK);
	for (int round = 0; round < 2; round++)
	{
		assert_int_equal(leases_count(fixture->shm), 2);
		assert_int_equal(leases_find(fixture->shm, -100, &place, &lease), RUSD_OK);
		assert_int_equal(lease.ttl, 2);
		assert_int_equal(lease.granted_at, 5);
		assert_true(lease.applied_ns > 0);
		assert_int_equal(leases_find(fixture->shm, 100, &place, &lease), RUSD_OK);
		assert_int_equal(lease.ttl, LEASE_TTL_MAX);
		fixture_restart(fixture);
	}
	assert_int_equal(revoke(fixture, 7), RUSD_LEASE_NOT_FOUND);
	assert_int_equal(revoke(fixture, -100), RUSD_OK);
	assert_int_equal(revoke(fixture, -100), RUSD_LEASE_NOT_FOUND);
	assert_int_equal(store_root(fixture->store)->revision, 1);
	fixture_destroy(fixture);
}

/*
 * LEASE-6.  Revoking the first lease, because its time was up, must not end the second one with the
 * same id.
 */
static void
an_id_is_granted_again(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	uint64_t first;

	(void) state;
	(void) fixture_grant(fixture, 1);
	first = fixture->model.leases[1];
	assert_int_equal(put(fixture, "a", 1).revision, 2);
	assert_int_equal(fixture_revoke(fixture, 1, first).revision, 3);
	assert_int_equal(put(fixture, "a", 1).status, RUSD_LEASE_NOT_FOUND);
	(void) fixture_grant(fixture, 1);
	assert_int_equal(put(fixture, "a", 1).revision, 4);
	assert_int_equal(fixture_revoke(fixture, 1, first).status, RUSD_LEASE_NOT_FOUND);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* KV-74, TXN-30: what is refused changes nothing, wherever it stands in a transaction. */
static void
a_transaction_with_an_unknown_lease_is_refused(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	TestOp puts[2] = {{.kind = OP_PUT, .key = bytes_of("a"), .number = 1},
					  {.kind = OP_PUT, .key = bytes_of("b"), .number = 2}};
	TestOp txn = {.kind = OP_TXN, .then_ops = puts, .then_count = 2};

	(void) state;
	(void) fixture_grant(fixture, 1);
	assert_int_equal(fixture_op(fixture, &txn).status, RUSD_LEASE_NOT_FOUND);
	(void) fixture_grant(fixture, 2);
	assert_int_equal(fixture_op(fixture, &txn).revision, 2);
	fixture_check(fixture);
	(void) fixture_revoke(fixture, 2, 0);
	assert_int_equal(fixture_op(fixture, &txn).status, RUSD_LEASE_NOT_FOUND);
	/* A put in the branch that is not taken does not matter. */
	txn = (TestOp){.kind = OP_TXN, .else_ops = puts, .else_count = 2};
	assert_int_equal(fixture_op(fixture, &txn).status, RUSD_OK);
	fixture_check(fixture);
	fixture_destroy(fixture);
}

/* QUOTA-7, QUOTA-8, QUOTA-10 */
static void
alarms_and_leases(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	EntryAlarm alarm = {.action = 1, .alarm = 1, .member_id = 9};

	(void) state;
	assert_int_equal(grant(fixture, 100, 5, 5), RUSD_OK);
	assert_int_equal(grant(fixture, 200, 5, 5), RUSD_OK);
	(void) fixture_entry(fixture, ENTRY_ALARM, &alarm, sizeof(alarm));
	assert_int_equal(grant(fixture, 300, 5, 5), RUSD_NOSPACE);
	assert_int_equal(revoke(fixture, 100), RUSD_OK);
	alarm.alarm = 2;
	(void) fixture_entry(fixture, ENTRY_ALARM, &alarm, sizeof(alarm));
	assert_int_equal(grant(fixture, 300, 5, 5), RUSD_CORRUPT);
	assert_int_equal(revoke(fixture, 200), RUSD_CORRUPT);
	assert_int_equal(leases_count(fixture->shm), 1);
	fixture_destroy(fixture);
}

/* LEASE-60 */
static void
what_is_left_is_kept(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	EntryLeaseRemaining left[3];
	LeaseState lease;
	uint32_t place;

	(void) state;
	(void) fixture_grant(fixture, 1);
	(void) fixture_grant(fixture, 2);
	(void) put(fixture, "a", 2);
	left[0] = (EntryLeaseRemaining){.id = 5, .granted_at = 1, .remaining = 3}; /* gone */
	left[1] = (EntryLeaseRemaining){.id = 2, .granted_at = 2, .remaining = 4};
	/* granted by another entry */
	left[2] = (EntryLeaseRemaining){.id = 1, .granted_at = 9, .remaining = 5};
	(void) fixture_entry(fixture, ENTRY_LEASE_REMAINING, left, sizeof(left));
	for (int round = 0; round < 2; round++)
	{
		assert_int_equal(leases_find(fixture->shm, 2, &place, &lease), RUSD_OK);
		assert_int_equal(lease.remaining, 4);
		assert_int_equal(leases_find(fixture->shm, 1, &place, &lease), RUSD_OK);
		assert_int_equal(lease.remaining, 0);
		fixture_check(fixture);
		fixture_restart(fixture);
	}
	fixture_destroy(fixture);
}

#define MANY 30000

/* Puts a key into the store, but not into the model. */
static void
put_alone(Fixture *fixture, const char *key, int64_t lease)
{
	uint64_t body[16];
	OpHeader header = {.kind = OP_PUT, .number = lease};
	uint32_t length =
		op_encode((uint8_t *) body, &header, bytes_of(key), (Bytes){0}, bytes_of("value"));

	assert_int_equal(fixture_entry(fixture, ENTRY_PUT, body, length).status, RUSD_OK);
	if (fixture->index % 500 == 0)
		(void) store_publish(fixture->store);
}

static void
attach_many(Fixture *fixture, int64_t id)
{
	for (uint32_t i = 0; i < MANY; i++)
	{
		char key[32];

		(void) snprintf(key, sizeof(key), "key/%08u", i * 7919 % MANY);
		put_alone(fixture, key, id);
	}
}

/*
 * LEASE-21: all keys are deleted in one revision, in the order of keys.  raft was told an upper
 * bound of the pages that is not absurdly high.
 */
static void
revoke_many(bool clears)
{
	Fixture *fixture = fixture_create(16384, -1);
	Snapshot snapshot;
	ChangeWalk walk;
	LeaseState lease;
	uint32_t place;
	uint64_t told;
	uint64_t used;
	Status status;

	assert_int_equal(grant(fixture, 77, 5, 5), RUSD_OK);
	attach_many(fixture, 77);
	clear_keys_min = clears ? 1000 : UINT64_MAX;
	(void) store_publish(fixture->store);
	(void) store_make_room(fixture->store, 0);
	snapshot = fixture_snapshot(fixture); /* the snapshot keeps all pages that are replaced */
	assert_int_equal(leases_find(fixture->shm, 77, &place, &lease), RUSD_OK);
	told = lease_revoke_pages(fixture->shm, &lease, store_root(fixture->store)->pages_used);
	used = store_root(fixture->store)->pages_free;
	assert_int_equal(revoke(fixture, 77), RUSD_OK);
	(void) store_publish(fixture->store);
	used -= store_root(fixture->store)->pages_free;
	assert_in_range(told, used, clears ? UINT64_MAX : 7 * used);
	assert_true(!clears || used < 50);
	snapshot_unpin(&snapshot);

	snapshot = fixture_snapshot(fixture);
	assert_int_equal(snapshot.root.revision, MANY + 2);
	status = changes_first(&walk, &snapshot, MANY + 2);
	for (uint32_t i = 0; i < MANY; i++, status = changes_next(&walk))
	{
		char key[32];

		assert_int_equal(status, RUSD_OK);
		assert_int_equal(walk.change.main, MANY + 2);
		assert_int_equal(walk.change.sub, i);
		assert_true(walk.change.is_delete);
		(void) snprintf(key, sizeof(key), "key/%08u", i);
		assert_memory_equal(inline_key(&walk.change.cell).data, key, 12);
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(atomic_load(&fixture->shm->leases->keys), 0);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

static void
a_revoke_is_one_revision(void **state)
{
	(void) state;
	revoke_many(false);
	revoke_many(true);
}

/*
 * Other keys were put between those of the lease.  So revoking it copies more pages than it would
 * have when they were attached.
 */
static void
a_revoke_takes_what_the_store_has_become(void **state)
{
	Fixture *fixture = fixture_create(16384, -1);
	struct
	{
		EntryHeader header;
		EntryLeaseRevoke revoke;
	} entry = {.revoke = {.id = 1}};
	Snapshot snapshot;
	LeaseState lease;
	uint32_t place;
	uint64_t needed, told, used;
	char key[32];

	(void) state;
	assert_int_equal(grant(fixture, 1, 5, 5), RUSD_OK);
	for (uint32_t i = 0; i < 500; i++)
	{
		(void) snprintf(key, sizeof(key), "key/%04u", i);
		put_alone(fixture, key, 1);
	}
	for (uint32_t i = 0; i < 200000; i++)
	{
		(void) snprintf(key, sizeof(key), "key/%04u/%03u", i / 400, i % 400);
		put_alone(fixture, key, 0);
	}
	(void) store_publish(fixture->store);
	(void) store_make_room(fixture->store, 0);
	snapshot = fixture_snapshot(fixture); /* the snapshot keeps all pages that are replaced */
	assert_int_equal(leases_find(fixture->shm, 1, &place, &lease), RUSD_OK);
	told = lease_revoke_pages(fixture->shm, &lease, store_root(fixture->store)->pages_used);
	assert_int_equal(store_pages_needed(fixture->store, ENTRY_LEASE_REVOKE, (uint8_t *) &entry,
										sizeof(entry), &needed),
					 RUSD_OK);
	used = store_root(fixture->store)->pages_free;
	assert_int_equal(revoke(fixture, 1), RUSD_OK);
	(void) store_publish(fixture->store);
	used -= store_root(fixture->store)->pages_free;
	assert_in_range(needed, used, 4 * used);
	assert_in_range(told, used, 4 * used);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(grants_as_asked),
		cmocka_unit_test(an_id_is_granted_again),
		cmocka_unit_test(a_transaction_with_an_unknown_lease_is_refused),
		cmocka_unit_test(alarms_and_leases),
		cmocka_unit_test(what_is_left_is_kept),
		cmocka_unit_test(a_revoke_is_one_revision),
		cmocka_unit_test(a_revoke_takes_what_the_store_has_become),
	};

	return cmocka_run_group_tests_name("lease", tests, NULL, NULL);
}

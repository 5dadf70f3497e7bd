/*
 * test_follow.c
 *	  A store that follows another cluster: what it takes, what it skips, whom it refuses, and what it is afterwards.
 *
 * test/unit/storage/test_follow.c
 */
#include "rusd.h"

#include "base/format/follow.h"
#include "base/ipc/leases.h"
#include "storage/store/auth.h"
#include "storage/store/lease.h"
#include "storage/store/skip.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"

#define SOURCE 0xabc

/* ---- entries ---- */

static Text items;
static uint32_t item_count;

static void
add_item(const void *head, size_t length, Bytes first, Bytes second)
{
	static const uint8_t zeros[8];
	uint64_t used = length + first.length + second.length;

	text_add(&items, head, length);
	if (first.length > 0)
		text_add(&items, first.data, first.length);
	if (second.length > 0)
		text_add(&items, second.data, second.length);
	text_add(&items, zeros, AlignUp(used, 8) - used);
	item_count++;
}

static void
add_version(int64_t main, uint64_t sub, const char *key, const char *value, int64_t lease)
{
	EntryVersion version = {.main = main,
							.sub = sub,
							.key_length = (uint32_t) strlen(key),
							.is_tombstone = value == NULL};

	if (value != NULL)
	{
		version.create_revision = main;
		version.version = 1;
		version.lease = lease;
		version.value_length = (uint32_t) strlen(value);
	}
	add_item(&version, sizeof(version), bytes_of(key), bytes_of(value == NULL ? "" : value));
}

static void
add_auth(AuthAction action, const char *name, const char *second)
{
	EntryAuth auth = {.action = action,
					  .name_length = (uint32_t) strlen(name),
					  .second_length = (uint32_t) strlen(second)};

	add_item(&auth, sizeof(auth), bytes_of(name), bytes_of(second));
}

static ApplyResult
take_of(Fixture *fixture, uint64_t source, FollowAction action, uint64_t number, bool enabled)
{
	EntryFollow follow = {.action = action,
						  .count = item_count,
						  .source = source,
						  .number = number,
						  .enabled = enabled};
	Text body = {0};
	ApplyResult result;

	text_add(&body, &follow, sizeof(follow));
	if (items.length > 0)
		text_add(&body, items.data, items.length);
	result = fixture_entry(fixture, ENTRY_FOLLOW, body.data, body.length);
	text_free(&body);
	text_free(&items);
	items = (Text){0};
	item_count = 0;
	return result;
}

static ApplyResult
take(Fixture *fixture, FollowAction action, uint64_t number)
{
	return take_of(fixture, SOURCE, action, number, false);
}

static Fixture *
following(void)
{
	Fixture *fixture = fixture_create(4096, -1);

	assert_int_equal(take(fixture, FOLLOW_BEGIN, 0).status, RUSD_OK);
	return fixture;
}

/* ---- what is there afterwards ---- */

static Status
get(Fixture *fixture, const char *key, RangeItem *item)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	Status status = range_get(&snapshot, bytes_of(key), INT64_MAX, 0, item);

	snapshot_unpin(&snapshot);
	return status;
}

static Status
find_lease(const Fixture *fixture, int64_t id, LeaseState *lease)
{
	uint32_t place;

	return leases_find(fixture->shm, id, &place, lease);
}

static Status
put(Fixture *fixture, const char *key)
{
	OpHeader header = {.kind = OP_PUT};
	uint64_t buffer[32] = {0};
	uint32_t length =
		op_encode((uint8_t *) buffer, &header, bytes_of(key), (Bytes){0}, bytes_of("own"));

	return fixture_entry(fixture, ENTRY_PUT, buffer, length).status;
}

/* ---- tests ---- */

static void
only_an_empty_cluster_follows(void **state)
{
	Fixture *fixture = fixture_create(1024, -1);

	(void) state;
	assert_int_equal(take(fixture, FOLLOW_VERSIONS, 0).status, RUSD_NOT_FOLLOWING);
	assert_int_equal(put(fixture, "a"), RUSD_OK);
	assert_int_equal(take(fixture, FOLLOW_BEGIN, 0).status, RUSD_NOT_EMPTY);
	fixture_destroy(fixture);
	fixture = following();
	assert_int_equal(take(fixture, FOLLOW_BEGIN, 0).status, RUSD_OK);
	assert_int_equal(take_of(fixture, 7, FOLLOW_BEGIN, 0, false).status, RUSD_FOLLOWS_ANOTHER);
	assert_int_equal(take_of(fixture, 7, FOLLOW_VERSIONS, 0, false).status, RUSD_FOLLOWS_ANOTHER);
	fixture_destroy(fixture);
}

/* Revisions, and the place of a change in its revision, are those of the source. */
static void
versions_keep_their_revisions(void **state)
{
	Fixture *fixture = following();
	ApplyResult result;
	RangeItem item;

	(void) state;
	add_version(5, 0, "a", "1", 0);
	add_version(7, 3, "b", "1", 0);
	result = take(fixture, FOLLOW_VERSIONS, 7);
	assert_int_equal(result.revision, 7);
	assert_int_equal(get(fixture, "b", &item), RUSD_OK);
	assert_int_equal(item.mod_revision, 7);
	/* A part of it is there already. */
	add_version(5, 0, "a", "other", 0);
	add_version(7, 3, "b", "other", 0);
	add_version(7, 4, "c", "new", 0);
	add_version(8, 0, "a", NULL, 0);
	result = take(fixture, FOLLOW_VERSIONS, 20);
	assert_int_equal(result.revision, 20);
	assert_int_equal(get(fixture, "a", &item), RUSD_NOT_FOUND);
	assert_int_equal(get(fixture, "b", &item), RUSD_OK);
	assert_int_equal(item.value_length, 1);
	assert_int_equal(get(fixture, "c", &item), RUSD_OK);
	/* All up to 20 was told. */
	add_version(20, 0, "d", "late", 0);
	assert_int_equal(take(fixture, FOLLOW_VERSIONS, 0).revision, 20);
	assert_int_equal(get(fixture, "d", &item), RUSD_NOT_FOUND);
	fixture_destroy(fixture);
}

/* [store-11] Keys come before anybody has told how long their lease lives. */
static void
leases_come_with_keys(void **state)
{
	Fixture *fixture = following();
	EntryLeaseGrant grant = {.id = 1, .ttl = 60, .granted = 60};
	LeaseState lease;

	(void) state;
	add_version(2, 0, "a", "1", 1);
	add_version(3, 0, "b", "1", 2);
	add_version(3, 1, "c", "1", 2);
	assert_int_equal(take(fixture, FOLLOW_VERSIONS, 0).value, 2);
	assert_int_equal(find_lease(fixture, 1, &lease), RUSD_OK);
	assert_int_equal(lease.ttl, 3600);
	assert_int_equal(lease.keys, 1);
	add_item(&grant, sizeof(grant), (Bytes){0}, (Bytes){0});
	assert_int_equal(take(fixture, FOLLOW_LEASES, 0).status, RUSD_OK);
	assert_int_equal(find_lease(fixture, 1, &lease), RUSD_OK);
	assert_int_equal(lease.ttl, 60);
	assert_int_equal(lease.remaining, 0);
	assert_int_equal(lease.keys, 1);
	/* The source has ended both.  Of the second one nothing was ever told. */
	add_version(4, 0, "a", NULL, 0);
	add_version(5, 0, "b", NULL, 0);
	add_version(5, 1, "c", NULL, 0);
	assert_int_equal(take(fixture, FOLLOW_VERSIONS, 0).value, 0);
	assert_int_equal(find_lease(fixture, 1, &lease), RUSD_OK);
	assert_int_equal(lease.keys, 0);
	assert_int_equal(find_lease(fixture, 2, &lease), RUSD_NOT_FOUND);
	fixture_destroy(fixture);
}

/* The source does not say which leases have ended, only which there are. */
static void
leases_go_that_are_not_told(void **state)
{
	Fixture *fixture = following();
	EntryLeaseGrant grants[] = {{.id = 1, .ttl = 60, .granted = 60},
								{.id = 2, .ttl = 60, .granted = 60},
								{.id = 3, .ttl = 60, .granted = 60}};
	LeaseState lease;
	uint64_t since;

	(void) state;
	for (size_t i = 0; i < lengthof(grants); i++)
		add_item(&grants[i], sizeof(grants[i]), (Bytes){0}, (Bytes){0});
	assert_int_equal(take(fixture, FOLLOW_LEASES, 0).status, RUSD_OK);
	add_version(2, 0, "a", "1", 3);
	assert_int_equal(take(fixture, FOLLOW_VERSIONS, 0).status, RUSD_OK);
	since = take(fixture, FOLLOW_LEASES, 0).value;
	add_item(&grants[0], sizeof(grants[0]), (Bytes){0}, (Bytes){0});
	assert_int_equal(take(fixture, FOLLOW_LEASES, 0).status, RUSD_OK);
	assert_int_equal(take(fixture, FOLLOW_PRUNE, since).value, 1);
	assert_int_equal(take(fixture, FOLLOW_PRUNE, since).value, 0);
	assert_int_equal(find_lease(fixture, 1, &lease), RUSD_OK);
	assert_int_equal(find_lease(fixture, 2, &lease), RUSD_NOT_FOUND);
	/* Its key is deleted first. */
	assert_int_equal(find_lease(fixture, 3, &lease), RUSD_OK);
	add_version(3, 0, "a", NULL, 0);
	assert_int_equal(take(fixture, FOLLOW_VERSIONS, 0).status, RUSD_OK);
	assert_int_equal(take(fixture, FOLLOW_PRUNE, since).value, 1);
	assert_int_equal(find_lease(fixture, 3, &lease), RUSD_NOT_FOUND);
	fixture_destroy(fixture);
}

static void
nobody_else_changes_anything(void **state)
{
	Fixture *fixture = following();
	EntryCompact compact = {.revision = 1};
	EntryAlarm alarm = {.action = ALARM_ACTIVATE, .alarm = ALARM_NOSPACE, .member_id = 1};

	(void) state;
	assert_int_equal(put(fixture, "a"), RUSD_FOLLOWING);
	assert_int_equal(fixture_entry(fixture, ENTRY_COMPACT, &compact, sizeof(compact)).status,
					 RUSD_FOLLOWING);
	/* An alarm comes and goes beside it. */
	assert_int_equal(fixture_entry(fixture, ENTRY_ALARM, &alarm, sizeof(alarm)).status, RUSD_OK);
	alarm.action = ALARM_DEACTIVATE;
	assert_int_equal(fixture_entry(fixture, ENTRY_ALARM, &alarm, sizeof(alarm)).status, RUSD_OK);
	assert_int_equal(put(fixture, "a"), RUSD_FOLLOWING);
	(void) store_publish(fixture->store);
	fixture_restart(fixture);
	assert_int_equal(put(fixture, "a"), RUSD_FOLLOWING);
	assert_int_not_equal(atomic_load(&fixture->shm->root->follows), 0);
	fixture_destroy(fixture);
}

static void
users_come_as_they_are(void **state)
{
	Fixture *fixture = following();
	Snapshot snapshot;
	AuthState auth;

	(void) state;
	assert_int_equal(take(fixture, FOLLOW_END, 0).status, RUSD_COPY_UNFINISHED);
	for (int round = 0; round < 2; round++)
	{
		add_auth(AUTH_ROLE_ADD, "root", "");
		add_auth(AUTH_USER_ADD, "root", "hash");
		add_auth(AUTH_USER_GRANT, "root", "root");
		assert_int_equal(take_of(fixture, SOURCE, FOLLOW_USERS, 9, true).status, RUSD_OK);
		/* The answer was lost. */
		add_auth(AUTH_ROLE_ADD, "root", "");
		add_auth(AUTH_USER_ADD, "root", "hash");
		assert_int_equal(take_of(fixture, SOURCE, FOLLOW_USERS, 9, true).status, RUSD_OK);
		if (round > 0)
			break;
		assert_int_equal(take(fixture, FOLLOW_BEGIN, 0).value, 9);
		assert_int_equal(take(fixture, FOLLOW_FORGET, 0).value, 1);
		assert_int_equal(take(fixture, FOLLOW_FORGET, 0).value, 1);
		assert_int_equal(take(fixture, FOLLOW_FORGET, 0).value, 0);
	}
	assert_int_equal(take(fixture, FOLLOW_END, 0).status, RUSD_OK);
	assert_int_equal(take(fixture, FOLLOW_END, 0).status, RUSD_NOT_FOLLOWING);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(auth_state(&snapshot, &auth), RUSD_OK);
	assert_true(auth.enabled);
	assert_int_equal(auth.revision, 9);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/*
 * The source may have permissions for empty ranges.  But whoever copies users has to learn that a
 * role is missing, because somebody else has removed it meanwhile.
 */
static void
only_useless_permissions_are_left_out(void **state)
{
	Fixture *fixture = following();

	(void) state;
	add_auth(AUTH_ROLE_ADD, "reader", "");
	add_auth(AUTH_ROLE_PERMIT, "reader", "");
	add_auth(AUTH_ROLE_PERMIT, "reader", "key");
	assert_int_equal(take(fixture, FOLLOW_USERS, 0).status, RUSD_OK);
	add_auth(AUTH_ROLE_PERMIT, "gone", "key");
	add_auth(AUTH_ROLE_ADD, "writer", "");
	assert_int_equal(take(fixture, FOLLOW_USERS, 0).status, RUSD_ROLE_NOT_FOUND);
	fixture_destroy(fixture);
}

/* Revisions go on behind those of the source. */
static void
then_it_serves(void **state)
{
	Fixture *fixture = following();
	RangeItem item;

	(void) state;
	add_version(5, 0, "a", "1", 0);
	assert_int_equal(take(fixture, FOLLOW_VERSIONS, 30).status, RUSD_OK);
	assert_int_equal(take(fixture, FOLLOW_COMPACT, 5).status, RUSD_OK);
	assert_int_equal(take(fixture, FOLLOW_COMPACT, 5).status, RUSD_OK);
	assert_int_equal(take(fixture, FOLLOW_USERS, 1).status, RUSD_OK);
	/* Whoever has lost the source cannot name it. */
	assert_int_equal(take_of(fixture, 0, FOLLOW_END, 0, false).status, RUSD_OK);
	assert_int_equal(put(fixture, "a"), RUSD_OK);
	assert_int_equal(get(fixture, "a", &item), RUSD_OK);
	assert_int_equal(item.mod_revision, 31);
	assert_int_equal(item.version, 2);
	assert_int_equal(item.create_revision, 5);
	assert_int_equal(store_root(fixture->store)->compacted, 5);
	assert_int_equal(atomic_load(&fixture->shm->root->follows), 0);
	fixture_destroy(fixture);
}

/* A standby has its source's revisions until then, whatever it has been through. */
static void
a_promotion_with_a_number_skips(void **state)
{
	(void) state;
	for (uint64_t number = 0; number <= 5000; number += 5000)
	{
		Fixture *fixture = following();
		EntrySkip forced = {.revision = 900, .reason = SKIP_FORCED};

		assert_int_equal(take(fixture, FOLLOW_VERSIONS, 30).status, RUSD_OK);
		assert_int_equal(take(fixture, FOLLOW_USERS, 1).status, RUSD_OK);
		assert_int_equal(store_import_skip(fixture->store, (SkipRecord){.due_above = 30}), RUSD_OK);
		assert_int_equal(fixture_entry(fixture, ENTRY_SKIP, &forced, sizeof(forced)).revision, 30);
		assert_int_equal(take_of(fixture, 0, FOLLOW_END, number, false).revision, Max(number, 30));
		assert_int_equal(skip_floor(fixture->shm), number);
		assert_int_equal(skip_due_above(fixture->shm), 0);
		fixture_destroy(fixture);
	}
}

/* [store-18] The term is kept apart from the epoch, which decides about JWT tokens. */
static void
a_promotion_inherits_the_term(void **state)
{
	static const EntryFollowEnd ends[] = {{0, 0, 70}, {20, 20, 70}, {20, 90, 70}, {20, 90, 0}};

	(void) state;
	for (size_t i = 0; i < lengthof(ends); i++)
	{
		Fixture *fixture = following();

		assert_int_equal(take(fixture, FOLLOW_VERSIONS, 30).status, RUSD_OK);
		assert_int_equal(take(fixture, FOLLOW_USERS, 1).status, RUSD_OK);
		add_item(&ends[i], sizeof(ends[i]), (Bytes){0}, (Bytes){0});
		assert_int_equal(take(fixture, FOLLOW_END, 0).value, 1);
		(void) store_publish(fixture->store);
		fixture->shm->root->term_offset = 0;
		fixture_restart(fixture);
		assert_int_equal(skip_floor(fixture->shm), ends[i].floor);
		assert_int_equal(skip_epoch(fixture->shm), ends[i].epoch);
		assert_int_equal(fixture->shm->root->term_offset, Max(ends[i].epoch, ends[i].term));
		fixture_destroy(fixture);
	}
}

static void
broken_entries_are_refused(void **state)
{
	EntryFollow follow = {.action = FOLLOW_VERSIONS, .count = 1};
	EntryVersion version = {.main = 2, .key_length = 1, .value_length = 2};
	uint8_t body[sizeof(follow) + sizeof(version) + 8] = {0};

	(void) state;
	memcpy(body, &follow, sizeof(follow));
	memcpy(body + sizeof(follow), &version, sizeof(version));
	assert_true(follow_entry_is_valid(body, sizeof(body)));
	for (size_t length = 0; length < sizeof(body); length++)
		assert_false(follow_entry_is_valid(body, length));
	version.value_length = UINT32_MAX;
	memcpy(body + sizeof(follow), &version, sizeof(version));
	assert_false(follow_entry_is_valid(body, sizeof(body)));
	for (uint32_t action = 0; action < 20; action++)
	{
		follow = (EntryFollow){.action = action};
		memcpy(body, &follow, sizeof(follow));
		assert_int_equal(follow_entry_is_valid(body, sizeof(follow)),
						 action >= FOLLOW_BEGIN && action < FOLLOW_ACTION_END);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_an_empty_cluster_follows),
		cmocka_unit_test(versions_keep_their_revisions),
		cmocka_unit_test(leases_come_with_keys),
		cmocka_unit_test(leases_go_that_are_not_told),
		cmocka_unit_test(nobody_else_changes_anything),
		cmocka_unit_test(users_come_as_they_are),
		cmocka_unit_test(only_useless_permissions_are_left_out),
		cmocka_unit_test(then_it_serves),
		cmocka_unit_test(a_promotion_with_a_number_skips),
		cmocka_unit_test(a_promotion_inherits_the_term),
		cmocka_unit_test(broken_entries_are_refused),
	};

	return cmocka_run_group_tests_name("follow", tests, NULL, NULL);
}

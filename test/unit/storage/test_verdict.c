/*
 * test_verdict.c
 *	  An entry has an effect only while that holds by which it was judged (AUTH-55, AUTH-60).
 *
 * test/unit/storage/test_verdict.c
 */
#include "rusd.h"

#include "../fixtures/auth_fixture.h"
#include "../fixtures/cmocka_all.h"
#include "base/ipc/tokens.h"
#include "storage/store/lease.h"

/* Returns the mark of the users and roles that a backend would see now. */
static uint32_t
mark_now(Fixture *fixture)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	AuthState auth;

	assert_int_equal(auth_state(&snapshot, &auth), RUSD_OK);
	snapshot_unpin(&snapshot);
	return auth.enabled ? auth_mark(auth.revision) : 0;
}

static uint32_t
hands_now(Fixture *fixture, int64_t lease, uint32_t user)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	uint32_t hands;

	assert_int_equal(lease_hands(&snapshot, lease, user, &hands), RUSD_OK);
	snapshot_unpin(&snapshot);
	return hands;
}

static EntryHeader
request_of(uint32_t user, uint32_t judged)
{
	return (EntryHeader){
		.id.member_id = 1, .flags = user << ENTRY_USER_SHIFT | ENTRY_WANTS_PIN, .judged = judged};
}

static Status
put_as(Fixture *fixture, EntryHeader header, const char *key, int64_t lease, uint32_t hands)
{
	OpHeader op = {.kind = OP_PUT, .number = lease, .target = hands};
	uint64_t body[16];
	uint32_t length = op_encode((uint8_t *) body, &op, bytes_of(key), (Bytes){0}, (Bytes){0});

	return fixture_request(fixture, &header, ENTRY_PUT, body, length).status;
}

static Status
revoke_as(Fixture *fixture, EntryHeader header, int64_t lease, uint32_t hands)
{
	struct
	{
		EntryLeaseRevoke revoke;
		EntryLeaseJudged judged;
	} body = {.revoke.id = lease, .judged.hands = hands};

	return fixture_request(fixture, &header, ENTRY_LEASE_REVOKE, &body, sizeof(body)).status;
}

static Status
grant_as(Fixture *fixture, EntryHeader header, int64_t lease)
{
	EntryLeaseGrant body = {.id = lease, .ttl = 5, .granted = 5};

	return fixture_request(fixture, &header, ENTRY_LEASE_GRANT, &body, sizeof(body)).status;
}

static void
disable(Fixture *fixture)
{
	assert_int_equal(change_auth(fixture, AUTH_DISABLE, 0, (Bytes){0}, (Bytes){0}, (Bytes){0}),
					 RUSD_OK);
}

/* Checks requests of all kinds whose rights are checked. */
static void
expect_all(Fixture *fixture, uint32_t judged, Status expected)
{
	EntryHeader header = request_of(0, judged);
	EntryAuth auth = {.action = AUTH_ROLE_ADD, .name_length = 0};
	EntryToken token = {.user = 2};
	OpHeader delete = {.kind = OP_DELETE};
	OpHeader txn = {.kind = OP_TXN, .number = sizeof(txn)};
	bool holds = expected == RUSD_OK;
	uint64_t body[16];
	uint32_t length;

	assert_int_equal(put_as(fixture, header, "a", 0, 0), expected);
	length = op_encode((uint8_t *) body, &delete, bytes_of("a"), (Bytes){0}, (Bytes){0});
	assert_int_equal(fixture_request(fixture, &header, ENTRY_DELETE_RANGE, body, length).status,
					 expected);
	length = op_encode((uint8_t *) body, &txn, (Bytes){0}, (Bytes){0}, (Bytes){0});
	assert_int_equal(fixture_request(fixture, &header, ENTRY_TXN, body, length).status, expected);
	assert_int_equal(grant_as(fixture, header, 77), expected);
	assert_int_equal(revoke_as(fixture, header, 77, 0), expected);
	assert_int_equal(fixture_request(fixture, &header, ENTRY_AUTH, &auth, sizeof(auth)).status,
					 holds ? RUSD_ROLE_EMPTY : expected);
	assert_int_equal(fixture_request(fixture, &header, ENTRY_TOKEN, &token, sizeof(token)).status,
					 !holds                   ? expected
					 : mark_now(fixture) == 0 ? RUSD_AUTH_NOT_ENABLED
											  : RUSD_OK);
}

/* [store-10] */
static void
an_entry_is_bound_to_its_state(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	EntryCompact compact = {.revision = 2};
	EntryHeader stale = request_of(0, 0);
	EntryLeaseRevoke expired = {.id = 5};
	uint32_t before;
	int64_t revision;

	(void) state;
	expect_all(fixture, 0, RUSD_OK);
	expect_all(fixture, 12345, RUSD_OK);
	assert_int_equal(mark_now(fixture), 0);
	enable_auth(fixture);
	before = mark_now(fixture);
	assert_int_not_equal(before, 0);
	expect_all(fixture, before, RUSD_OK);
	assert_int_equal(grant_as(fixture, request_of(0, before), 5), RUSD_OK);

	(void) change_auth(fixture, AUTH_ROLE_ADD, 0, bytes_of("r"), (Bytes){0}, (Bytes){0});
	revision = store_root(fixture->store)->revision;
	expect_all(fixture, before, RUSD_RIGHTS_CHANGED);
	expect_all(fixture, 0, RUSD_RIGHTS_CHANGED);
	assert_int_equal(store_root(fixture->store)->revision, revision);
	expect_all(fixture, mark_now(fixture), RUSD_OK);
	/*
	 * These are not checked again: an entry of a kind that entrylist.h marks as FREE, and one that
	 * raft itself has proposed.
	 */
	assert_int_equal(
		fixture_request(fixture, &stale, ENTRY_COMPACT, &compact, sizeof(compact)).status, RUSD_OK);
	assert_int_equal(fixture_entry(fixture, ENTRY_LEASE_REVOKE, &expired, sizeof(expired)).status,
					 RUSD_OK);

	before = mark_now(fixture);
	disable(fixture);
	expect_all(fixture, before, RUSD_OK);
	(void) change_auth(fixture, AUTH_ENABLE, 0, (Bytes){0}, (Bytes){0}, (Bytes){0});
	expect_all(fixture, before, RUSD_RIGHTS_CHANGED);
	fixture_destroy(fixture);
}

/* AUTH-32 */
static void
a_token_ends_with_its_index(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	EntryToken body = {.digest = {1, 2, 3}, .user = 2};
	EntryHeader header;
	ApplyResult result;
	TokenState token;
	uint64_t now;

	(void) state;
	enable_auth(fixture);
	header = request_of(0, mark_now(fixture));
	result = fixture_request(fixture, &header, ENTRY_TOKEN, &body, sizeof(body));
	assert_int_equal(result.status, RUSD_OK);
	assert_int_equal(result.value, fixture->index);
	now = clock_os.monotonic_ns(&clock_os);
	assert_int_equal(tokens_use(fixture->shm, body.digest, now, UINT64_C(1) << 40, &token),
					 RUSD_OK);
	assert_int_equal(token.index, fixture->index);
	assert_int_equal(token.user, 2);
	fixture_destroy(fixture);
}

/* ---- leases ---- */

/*
 * Ann (user 2) was allowed to use a lease, by its keys.  Before her put is applied, Bob (user 3)
 * attaches a key, and then another one.
 */
static void
a_key_of_another_ends_a_verdict(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	OpHeader ops[2] = {{.kind = OP_TXN, .number = 2 * sizeof(OpHeader)},
					   {.kind = OP_PUT, .number = 1}};
	EntryHeader root;
	EntryHeader ann;
	EntryHeader bob;
	uint32_t hands;

	(void) state;
	enable_auth(fixture);
	root = request_of(0, mark_now(fixture));
	ann = request_of(2, root.judged);
	bob = request_of(3, root.judged);
	assert_int_equal(grant_as(fixture, ann, 1), RUSD_OK);
	assert_int_equal(put_as(fixture, ann, "ann/1", 1, 0), RUSD_OK);
	assert_int_equal(put_as(fixture, ann, "ann/2", 1, 0), RUSD_OK);
	for (int round = 0; round < 2; round++)
	{
		const char *keys[] = {"bob/1", "bob/2"};

		hands = hands_now(fixture, 1, 2);
		assert_int_equal(put_as(fixture, bob, keys[round], 1, hands_now(fixture, 1, 3)), RUSD_OK);
		assert_int_equal(put_as(fixture, ann, "ann/3", 1, hands), RUSD_RIGHTS_CHANGED);
		assert_int_equal(revoke_as(fixture, ann, 1, hands), RUSD_RIGHTS_CHANGED);
		/* The branch that is not taken was checked too. */
		ops[0].length = ops[1].length = sizeof(OpHeader);
		ops[1].target = hands;
		ops[0].number = sizeof(ops);
		assert_int_equal(fixture_request(fixture, &ann, ENTRY_TXN, ops, sizeof(ops)).status,
						 RUSD_RIGHTS_CHANGED);
	}
	/*
	 * Putting a key again that has the lease already changes nothing.  root needs no right to the
	 * keys.
	 */
	hands = hands_now(fixture, 1, 2);
	assert_int_equal(put_as(fixture, bob, "bob/1", 1, hands_now(fixture, 1, 3)), RUSD_OK);
	assert_int_equal(put_as(fixture, ann, "ann/3", 1, hands), RUSD_OK);
	assert_int_equal(put_as(fixture, root, "root", 1, 12345), RUSD_OK);
	assert_int_equal(put_as(fixture, ann, "ann/4", 1, hands), RUSD_RIGHTS_CHANGED);
	assert_int_equal(revoke_as(fixture, ann, 1, hands_now(fixture, 1, 2)), RUSD_OK);
	/* If the lease does not exist, the function that applies the put refuses it. */
	assert_int_equal(put_as(fixture, ann, "ann/4", 1, hands), RUSD_LEASE_NOT_FOUND);
	fixture_destroy(fixture);
}

#define USERS 4
#define LEASES 3
#define KEYS 12

/*
 * For each lease and user the last entry by which that user attached a key; and the lease of each
 * key.
 */
typedef struct Hands
{
	uint64_t attached[LEASES + 1][USERS];
	int64_t lease_of[KEYS];
} Hands;

static uint32_t
expected_hands(const Hands *model, int64_t lease, uint32_t user)
{
	uint64_t last = 0;

	for (uint32_t other = 0; other < USERS; other++)
		if (other != user)
			last = Max(last, model->attached[lease][other]);
	return last == 0 ? 0 : auth_mark(last);
}

static void
compare_hands(Fixture *fixture, const Hands *model)
{
	for (int64_t lease = 1; lease <= LEASES; lease++)
		for (uint32_t user = 0; user < USERS; user++)
			assert_int_equal(hands_now(fixture, lease, user), expected_hands(model, lease, user));
}

static void
change_hands(Fixture *fixture, Hands *model, uint32_t judged)
{
	int64_t lease = (int64_t) random_below(fixture, LEASES + 1);
	uint32_t user = (uint32_t) random_below(fixture, USERS);
	uint64_t key = random_below(fixture, KEYS);
	char name[2] = {(char) ('a' + key), 0};
	EntryHeader header = request_of(user, judged);
	uint32_t hands = lease == 0 ? 0 : expected_hands(model, lease, user);

	if (lease != 0 && random_below(fixture, 12) == 0)
	{
		assert_int_equal(revoke_as(fixture, header, lease, hands), RUSD_OK);
		assert_int_equal(grant_as(fixture, header, lease), RUSD_OK);
		memset(model->attached[lease], 0, sizeof(model->attached[lease]));
		for (key = 0; key < KEYS; key++)
			model->lease_of[key] = model->lease_of[key] == lease ? 0 : model->lease_of[key];
		return;
	}
	assert_int_equal(put_as(fixture, header, name, lease, hands), RUSD_OK);
	if (lease != model->lease_of[key] && judged != 0)
		model->attached[lease][user] = fixture->index;
	model->lease_of[key] = lease;
}

/*
 * The values must be the same on a member that has applied all entries, and on one that has just
 * opened the trees.
 */
static void
hands_are_stored(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	Hands model = {.lease_of = {0}};
	uint32_t judged = 0;

	(void) state;
	for (int64_t lease = 1; lease <= LEASES; lease++)
		assert_int_equal(grant_as(fixture, request_of(0, 0), lease), RUSD_OK);
	for (int i = 0; i < 3000; i++)
	{
		if (i == 500)
			enable_auth(fixture);
		if (i == 2000)
			disable(fixture);
		if (i == 500 || i == 2000)
			judged = mark_now(fixture);
		change_hands(fixture, &model, judged);
		if (i % 100 == 0)
			fixture_restart(fixture);
		if (i % 20 == 0)
			compare_hands(fixture, &model);
	}
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_entry_is_bound_to_its_state),
		cmocka_unit_test(a_token_ends_with_its_index),
		cmocka_unit_test(a_key_of_another_ends_a_verdict),
		cmocka_unit_test(hands_are_stored),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

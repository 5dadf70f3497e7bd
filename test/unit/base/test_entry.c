/*
 * test_entry.c
 *	  Entries: encoded, taken apart, judged, described.
 *
 * test/unit/base/test_entry.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "base/format/entry.h"

static alignas(8) uint8_t buffer[1024 * 1024];

static Bytes
bytes_of(const char *text)
{
	return (Bytes){(const uint8_t *) text, strlen(text)};
}

static uint8_t *
ops(void)
{
	memset(buffer, 0, sizeof(buffer));
	return buffer + sizeof(EntryHeader);
}

static Status
check(uint32_t kind, uint32_t length)
{
	/* The copy has exactly this length, so a sanitizer notices any access behind it. */
	size_t size = sizeof(EntryHeader) + length;
	uint8_t *copy = malloc(size);
	Status status;

	assert_non_null(copy);
	memcpy(copy, buffer, size);
	status = entry_check(kind, copy, size);
	free(copy);
	return status;
}

static uint32_t
put(uint32_t at, uint16_t kind, uint32_t target, int64_t number, const char *key)
{
	OpHeader header = {.kind = kind, .target = target, .number = number};

	return at + op_encode(buffer + sizeof(EntryHeader) + at, &header, bytes_of(key), (Bytes){0},
						  (Bytes){0});
}

static void
op_survives(void **state)
{
	OpHeader header = {.kind = OP_PUT, .flags = OP_PREV_KV, .number = 42};
	uint32_t told = op_encode(NULL, &header, bytes_of("key"), bytes_of("end"), bytes_of("value"));
	uint32_t length =
		op_encode(ops(), &header, bytes_of("key"), bytes_of("end"), bytes_of("value"));
	Op op;

	(void) state;
	assert_int_equal(told, length);
	assert_int_equal(length, 48);
	op_at(buffer + sizeof(EntryHeader), 0, &op);
	assert_int_equal(op.next, length);
	assert_int_equal(op.header->flags, OP_PREV_KV);
	assert_int_equal(op.header->number, 42);
	assert_int_equal(op.key.length, 3);
	assert_memory_equal(op.key.data, "key", 3);
	assert_memory_equal(op.range_end.data, "end", 3);
	assert_memory_equal(op.value.data, "value", 5);
	assert_int_equal(check(ENTRY_PUT, length), RUSD_OK);
}

/* Every length but the right one is refused, for the payload and for each length inside it. */
static void
wrong_lengths_are_refused(void **state)
{
	OpHeader header = {.kind = OP_PUT};
	uint32_t length = op_encode(ops(), &header, bytes_of("key"), (Bytes){0}, bytes_of("value"));
	OpHeader *op = (OpHeader *) (void *) (buffer + sizeof(EntryHeader));

	(void) state;
	for (uint32_t cut = 0; cut < length; cut++)
		assert_int_equal(check(ENTRY_PUT, cut), RUSD_INVALID);
	assert_int_equal(check(ENTRY_PUT, length + 8), RUSD_INVALID);
	for (uint32_t wrong = 0; wrong < 100; wrong++)
	{
		op->length = wrong;
		assert_int_equal(check(ENTRY_PUT, length), wrong == length ? RUSD_OK : RUSD_INVALID);
	}
	op->length = length;
	op->key_length = UINT32_MAX;
	op->end_length = UINT32_MAX;
	assert_int_equal(check(ENTRY_PUT, length), RUSD_INVALID);
	op->key_length = 3;
	op->end_length = 0;
	op->kind = OP_JUMP + 1;
	assert_int_equal(check(ENTRY_PUT, length), RUSD_INVALID);
	op->kind = OP_DELETE;
	assert_int_equal(check(ENTRY_PUT, length), RUSD_INVALID);
	assert_int_equal(check(ENTRY_DELETE_RANGE, length), RUSD_OK);
	op->flags = 0x80;
	assert_int_equal(check(ENTRY_DELETE_RANGE, length), RUSD_INVALID);
}

/* txn(compare; put / range), 5 ops of 40 bytes but txn and jump, which have 32. */
static uint32_t
simple_txn(void)
{
	uint32_t at = 0;

	(void) ops();
	at = put(at, OP_TXN, 1, 144, "");
	at = put(at, OP_COMPARE, 0, 7, "k");
	at = put(at, OP_PUT, 0, 0, "k");
	at = put(at, OP_JUMP, 0, 184, "");
	return put(at, OP_RANGE, 0, 0, "k");
}

static void
transaction_offsets(void **state)
{
	uint32_t length = simple_txn();
	OpHeader *txn = (OpHeader *) (void *) (buffer + sizeof(EntryHeader));
	OpHeader *jump = (OpHeader *) (void *) (buffer + sizeof(EntryHeader) + 112);

	(void) state;
	assert_int_equal(length, 184);
	assert_int_equal(jump->kind, OP_JUMP);
	assert_int_equal(check(ENTRY_TXN, length), RUSD_OK);
	for (int64_t target = -8; target < 300; target++)
	{
		txn->number = target;
		assert_int_equal(check(ENTRY_TXN, length), target == 144 ? RUSD_OK : RUSD_INVALID);
	}
	txn->number = 144;
	for (int64_t target = -8; target < 300; target++)
	{
		jump->number = target;
		assert_int_equal(check(ENTRY_TXN, length), target == 184 ? RUSD_OK : RUSD_INVALID);
	}
	jump->number = 184;
	txn->target = 0; /* the compare stands where an op must be */
	assert_int_equal(check(ENTRY_TXN, length), RUSD_INVALID);
	txn->target = 2; /* and here an op where a compare must be */
	assert_int_equal(check(ENTRY_TXN, length), RUSD_INVALID);
	txn->target = UINT32_MAX;
	assert_int_equal(check(ENTRY_TXN, length), RUSD_INVALID);
	txn->target = 1;
	txn->number = INT64_MAX;
	assert_int_equal(check(ENTRY_TXN, length), RUSD_INVALID);
	txn->number = 144;
	/* Something behind the transaction. */
	length = put(length, OP_PUT, 0, 0, "k");
	assert_int_equal(check(ENTRY_TXN, length), RUSD_INVALID);
}

/*
 * Each transaction is nested in the first branch of the one before and has an empty second branch.
 * The greatest depth is accepted, one more is not.
 */
static void
depth_is_bounded(void **state)
{
	(void) state;
	for (uint32_t depth = ENTRY_DEPTH_MAX; depth <= ENTRY_DEPTH_MAX + 1; depth++)
	{
		uint32_t at = 0;
		uint32_t end = depth * 64 + 40;

		(void) ops();
		for (uint32_t i = 0; i < depth; i++)
			at = put(at, OP_TXN, 0, end - i * 32, "");
		at = put(at, OP_PUT, 0, 0, "k");
		for (uint32_t i = depth; i-- > 0;)
			at = put(at, OP_JUMP, 0, end - i * 32, "");
		assert_int_equal(at, end);
		assert_int_equal(check(ENTRY_TXN, at), depth <= ENTRY_DEPTH_MAX ? RUSD_OK : RUSD_INVALID);
	}
}

static void
member_strings(void **state)
{
	EntryMember member = {
		.member_id = 1, .action = MEMBER_ADD, .name_length = 1, .peer_url_count = 1};
	uint8_t *at = ops();
	uint32_t length = sizeof(member) + 4 + 1 + 4 + 2;

	(void) state;
	memcpy(at, &member, sizeof(member));
	memcpy(at + sizeof(member), "\1\0\0\0n\2\0\0\0uu", 11);
	assert_int_equal(check(ENTRY_MEMBER, length), RUSD_OK);
	for (uint32_t cut = 0; cut < length; cut++)
		assert_int_equal(check(ENTRY_MEMBER, cut), RUSD_INVALID);
	assert_int_equal(check(ENTRY_MEMBER, length + 1), RUSD_INVALID);
	((EntryMember *) (void *) at)->client_url_count = UINT32_MAX;
	assert_int_equal(check(ENTRY_MEMBER, length), RUSD_INVALID);
}

static void
budget_names(void **state)
{
	EntryBudget *entry = (EntryBudget *) (void *) ops();

	(void) state;
	*entry = (EntryBudget){.of = BUDGET_OF_PREFIX, .name_length = 2};
	assert_int_equal(check(ENTRY_BUDGET, sizeof(*entry) + 2), RUSD_OK);
	assert_int_equal(check(ENTRY_BUDGET, sizeof(*entry) + 1), RUSD_INVALID);
	assert_int_equal(check(ENTRY_BUDGET, sizeof(*entry) - 1), RUSD_INVALID);
	entry->of = BUDGET_OF_END;
	assert_int_equal(check(ENTRY_BUDGET, sizeof(*entry) + 2), RUSD_INVALID);
	*entry = (EntryBudget){.of = BUDGET_OF_USER};
	assert_int_equal(check(ENTRY_BUDGET, sizeof(*entry)), RUSD_INVALID);
	entry->name_length = BUDGET_NAME_MAX;
	assert_int_equal(check(ENTRY_BUDGET, sizeof(*entry) + BUDGET_NAME_MAX), RUSD_OK);
	entry->name_length++;
	assert_int_equal(check(ENTRY_BUDGET, sizeof(*entry) + BUDGET_NAME_MAX + 1), RUSD_INVALID);
}

static void
fixed_kinds(void **state)
{
	(void) state;
	(void) ops();
	assert_int_equal(check(ENTRY_EMPTY, 0), RUSD_OK);
	assert_int_equal(check(ENTRY_EMPTY, 8), RUSD_INVALID);
	assert_int_equal(check(ENTRY_DEFRAGMENT, 0), RUSD_OK);
	assert_int_equal(check(ENTRY_COMPACT, sizeof(EntryCompact)), RUSD_OK);
	assert_int_equal(check(ENTRY_COMPACT, sizeof(EntryCompact) - 1), RUSD_INVALID);
	assert_int_equal(check(ENTRY_ALARM, sizeof(EntryAlarm)), RUSD_OK);
	assert_int_equal(check(ENTRY_ALARM, 0), RUSD_INVALID);
	assert_int_equal(check(ENTRY_FULL, sizeof(EntryFull)), RUSD_OK);
	assert_int_equal(check(ENTRY_FULL, sizeof(EntryFull) - 8), RUSD_INVALID);
	assert_int_equal(check(ENTRY_HARD_STATE, sizeof(EntryAlarm)), RUSD_INVALID);
	assert_int_equal(check(99, 0), RUSD_INVALID);
	assert_int_equal(entry_check(ENTRY_EMPTY, buffer, sizeof(EntryHeader) - 1), RUSD_INVALID);
}

/* Numbers are stored on disks and sent to other members. */
static void
numbers_stay(void **state)
{
	static const struct
	{
		uint32_t number;
		const char *name;
	} known[] = {{1, "empty"},           {2, "put"},
				 {3, "delete-range"},    {4, "txn"},
				 {5, "compact"},         {6, "alarm"},
				 {7, "member"},          {8, "member-attributes"},
				 {9, "cluster-version"}, {10, "level"},
				 {11, "time"},           {12, "lease-grant"},
				 {13, "lease-revoke"},   {14, "lease-remaining"},
				 {15, "auth"},           {16, "token"},
				 {19, "full"},           {20, "budget"},
				 {64, "hard-state"},     {65, "defragment"}};

	(void) state;
	for (size_t i = 0; i < lengthof(known); i++)
		assert_string_equal(entry_kind_name(known[i].number), known[i].name);
	assert_string_equal(entry_kind_name(0), "unknown");
	assert_string_equal(entry_kind_name(ENTRY_KIND_END), "unknown");
}

/* QUOTA-8: which entries are accepted when there is no room. */
static void
space_is_freed(void **state)
{
	uint32_t length = simple_txn();

	(void) state;
	assert_false(entry_frees_space(ENTRY_TXN, buffer, sizeof(EntryHeader) + length));
	length = put(0, OP_TXN, 0, 72, "");
	length = put(length, OP_DELETE, 0, 0, "k");
	assert_int_equal(check(ENTRY_TXN, length), RUSD_OK);
	assert_true(entry_frees_space(ENTRY_TXN, buffer, sizeof(EntryHeader) + length));
	length = put(0, OP_DELETE, 0, 0, "k");
	assert_true(entry_frees_space(ENTRY_DELETE_RANGE, buffer, sizeof(EntryHeader) + length));
	length = put(0, OP_PUT, 0, 0, "k");
	assert_false(entry_frees_space(ENTRY_PUT, buffer, sizeof(EntryHeader) + length));
	assert_true(entry_frees_space(ENTRY_COMPACT, buffer, sizeof(EntryHeader)));
	assert_true(entry_frees_space(ENTRY_ALARM, buffer, sizeof(EntryHeader)));
	assert_true(entry_frees_space(ENTRY_MEMBER, buffer, sizeof(EntryHeader)));
}

static void
described(void **state)
{
	char line[200];
	uint32_t length = simple_txn();

	(void) state;
	entry_describe(ENTRY_TXN, buffer, sizeof(EntryHeader) + length, line, sizeof(line));
	assert_string_equal(line, "txn txn(1 compares, else at 144) compare(\"k\") put(\"k\", 0 bytes) "
							  "jump(to 184) range(\"k\")");
	entry_describe(ENTRY_TXN, buffer, sizeof(EntryHeader) + length, line, 10);
	assert_string_equal(line, "txn txn(1");
	entry_describe(ENTRY_TXN, buffer, sizeof(EntryHeader) + length - 1, line, sizeof(line));
	assert_string_equal(line, "txn (223 bytes that do not decode)");
	assert_string_equal(entry_kind_name(ENTRY_PUT), "put");
	assert_string_equal(entry_kind_name(1000), "unknown");
}

static void
leases_are_checked_and_described(void **state)
{
	EntryLeaseGrant *grant = (EntryLeaseGrant *) (void *) ops();
	EntryLeaseRevoke *revoke = (EntryLeaseRevoke *) (void *) grant;
	char line[100];

	(void) state;
	*grant = (EntryLeaseGrant){.id = -2, .ttl = 1, .granted = 2};
	assert_int_equal(check(ENTRY_LEASE_GRANT, sizeof(*grant)), RUSD_OK);
	assert_int_equal(check(ENTRY_LEASE_GRANT, sizeof(*grant) - 1), RUSD_INVALID);
	entry_describe(ENTRY_LEASE_GRANT, buffer, sizeof(EntryHeader) + sizeof(*grant), line,
				   sizeof(line));
	assert_string_equal(line, "lease-grant fffffffffffffffe for 2 s");
	assert_false(
		entry_frees_space(ENTRY_LEASE_GRANT, buffer, sizeof(EntryHeader) + sizeof(*grant)));
	/* Id 0 is no lease, and the leader cannot count a TTL below 1. */
	*grant = (EntryLeaseGrant){.id = 0, .ttl = 1, .granted = 2};
	assert_int_equal(check(ENTRY_LEASE_GRANT, sizeof(*grant)), RUSD_INVALID);
	*grant = (EntryLeaseGrant){.id = 1, .ttl = -5, .granted = 0};
	assert_int_equal(check(ENTRY_LEASE_GRANT, sizeof(*grant)), RUSD_INVALID);

	*revoke = (EntryLeaseRevoke){.id = 0x7b, .granted_at = 9};
	assert_int_equal(check(ENTRY_LEASE_REVOKE, sizeof(*revoke)), RUSD_OK);
	assert_true(
		entry_frees_space(ENTRY_LEASE_REVOKE, buffer, sizeof(EntryHeader) + sizeof(*revoke)));
	entry_describe(ENTRY_LEASE_REVOKE, buffer, sizeof(EntryHeader) + sizeof(*revoke), line,
				   sizeof(line));
	assert_string_equal(line, "lease-revoke 7b granted at index 9: expired");

	assert_int_equal(check(ENTRY_LEASE_REMAINING, 0), RUSD_INVALID);
	assert_int_equal(check(ENTRY_LEASE_REMAINING, 2 * sizeof(EntryLeaseRemaining)), RUSD_OK);
	assert_int_equal(check(ENTRY_LEASE_REMAINING, 2 * sizeof(EntryLeaseRemaining) + 8),
					 RUSD_INVALID);
}

/* A description never has the hash of a password. */
static void
users_are_checked_and_described(void **state)
{
	EntryAuth *auth = (EntryAuth *) (void *) ops();
	uint32_t length = sizeof(*auth) + 7;
	char line[100];

	(void) state;
	*auth = (EntryAuth){.action = AUTH_USER_ADD, .name_length = 3, .second_length = 4};
	memcpy(auth + 1, "annhash", 7);
	assert_int_equal(check(ENTRY_AUTH, length), RUSD_OK);
	for (uint32_t cut = 0; cut < length; cut++)
		assert_int_equal(check(ENTRY_AUTH, cut), RUSD_INVALID);
	assert_int_equal(check(ENTRY_AUTH, length + 1), RUSD_INVALID);
	entry_describe(ENTRY_AUTH, buffer, sizeof(EntryHeader) + length, line, sizeof(line));
	assert_string_equal(line, "auth user-add \"ann\"");
	assert_true(entry_frees_space(ENTRY_AUTH, buffer, sizeof(EntryHeader) + length));
	/* The sum of these lengths is right only in 32 bits. */
	auth->name_length = UINT32_MAX;
	auth->second_length = 8;
	assert_int_equal(check(ENTRY_AUTH, length), RUSD_INVALID);
	auth->name_length = 3;
	auth->second_length = 4;
	for (uint32_t action = 0; action < 20; action++)
	{
		auth->action = action;
		assert_int_equal(check(ENTRY_AUTH, length),
						 action >= AUTH_ENABLE && action <= AUTH_ROLE_FORBID ? RUSD_OK
																			 : RUSD_INVALID);
	}
	for (size_t size = sizeof(EntryPeerKey) - 1; size <= sizeof(EntryPeerKey) + 1; size++)
		assert_int_equal(check(ENTRY_PEER_KEY, size),
						 size == sizeof(EntryPeerKey) ? RUSD_OK : RUSD_INVALID);
	assert_int_equal(check(ENTRY_TOKEN, sizeof(EntryToken)), RUSD_OK);
	assert_int_equal(check(ENTRY_TOKEN, sizeof(EntryToken) - 1), RUSD_INVALID);
	assert_int_equal(check(ENTRY_TOKEN, sizeof(EntryToken) + 1), RUSD_INVALID);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(op_survives),
		cmocka_unit_test(wrong_lengths_are_refused),
		cmocka_unit_test(transaction_offsets),
		cmocka_unit_test(depth_is_bounded),
		cmocka_unit_test(member_strings),
		cmocka_unit_test(budget_names),
		cmocka_unit_test(fixed_kinds),
		cmocka_unit_test(numbers_stay),
		cmocka_unit_test(space_is_freed),
		cmocka_unit_test(described),
		cmocka_unit_test(leases_are_checked_and_described),
		cmocka_unit_test(users_are_checked_and_described),
	};

	return cmocka_run_group_tests_name("entry", tests, NULL, NULL);
}

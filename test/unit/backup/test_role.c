/*
 * test_role.c
 *	  Reads the permissions of a role as they have to be granted in another cluster.
 *
 * test/unit/backup/test_role.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "backup/restore/role.h"

#define ROLE_MAX 8

typedef struct Permission
{
	int32_t type; /* 0 to 127 */
	const char *key;
	const char *range_end;
} Permission;

static uint8_t *
put_text(uint8_t *at, uint8_t field, const char *text)
{
	uint8_t length = (uint8_t) strlen(text);

	*at++ = (uint8_t) (field << 3 | 2);
	*at++ = length;
	return (uint8_t *) memcpy(at, text, length) + length;
}

/* Returns an authpb.Role with these permissions. */
static Bytes
encode(const Permission *permissions, size_t count)
{
	static uint8_t record[32 * ROLE_MAX];
	uint8_t *end = put_text(record, 1, "role");

	for (size_t i = 0; i < count; i++)
	{
		uint8_t *begin = end + 2;
		uint8_t *at = begin;

		*at++ = 1 << 3;
		*at++ = (uint8_t) permissions[i].type;
		at = put_text(at, 2, permissions[i].key);
		at = put_text(at, 3, permissions[i].range_end);
		end[0] = 2 << 3 | 2;
		end[1] = (uint8_t) (at - begin);
		end = at;
	}
	return (Bytes){record, (size_t) (end - record)};
}

static void
expect(const Permission *stored, const int32_t *types, size_t count)
{
	RoleReader reader = {.rest = encode(stored, count)};

	for (size_t i = 0; i < count; i++)
	{
		const RolePermission *permission = &reader.permission;

		assert_int_equal(role_next(&reader), RUSD_OK);
		assert_int_equal(permission->type, types[i]);
		assert_int_equal(permission->key.length, strlen(stored[i].key));
		assert_memory_equal(permission->key.data, stored[i].key, permission->key.length);
		assert_int_equal(permission->range_end.length, strlen(stored[i].range_end));
	}
	assert_int_equal(role_next(&reader), RUSD_END);
}

/* The second grant replaces the type of the first one, so it has to give both rights. */
static void
a_range_that_comes_again_keeps_its_rights(void **state)
{
	static const Permission parts[] = {{0, "a", "b"}, {1, "a", "b"}, {0, "a", "b"}};
	static const Permission whole[] = {{2, "a", ""}, {1, "a", ""}};

	(void) state;
	expect(parts, (int32_t[]){0, 2, 2}, lengthof(parts));
	expect(whole, (int32_t[]){2, 2}, lengthof(whole));
}

/* A grant replaces only the first permission with the key.  All others stay as they are. */
static void
other_ranges_stay_as_they_are(void **state)
{
	static const Permission permissions[] = {
		{0, "a", ""}, {0, "a", "b"}, {1, "a", "b"}, {1, "b", ""}, {0, "c", ""}};

	(void) state;
	expect(permissions, (int32_t[]){0, 0, 1, 1, 0}, lengthof(permissions));
}

static void
unknown_types_add_no_right(void **state)
{
	static const Permission permissions[] = {
		{7, "a", ""}, {1, "a", ""}, {7, "a", ""}, {8, "b", ""}, {7, "b", ""}};

	(void) state;
	expect(permissions, (int32_t[]){7, 1, 1, 8, 8}, lengthof(permissions));
}

static void
a_damaged_permission_is_noticed(void **state)
{
	static const Permission permission = {0, "a", ""};
	RoleReader reader = {.rest = encode(&permission, 1)};

	(void) state;
	reader.rest.length--;
	assert_int_equal(role_next(&reader), RUSD_DAMAGED);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_range_that_comes_again_keeps_its_rights),
		cmocka_unit_test(other_ranges_stay_as_they_are),
		cmocka_unit_test(unknown_types_add_no_right),
		cmocka_unit_test(a_damaged_permission_is_noticed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

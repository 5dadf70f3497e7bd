/*
 * test_permissions.c
 *	  What roles permit together (AUTH-60 to AUTH-64), against a model that looks at each key.
 *
 * Bounds are strings of one or two letters out of three, zero among them.  All keys of up to three letters are looked at: so each place where something begins or
 * ends has a key of its own, and the model is exact.
 *
 * test/unit/api/test_permissions.c
 */
#include "rusd.h"

#include "api/rpc/permissions.h"
#include "auth.pb-c.h"

#include "../fixtures/cmocka_all.h"

#define LETTERS 3
#define KEYS (3 + 9 + 27)
#define BOUNDS (3 + 9)
#define ROUNDS 20000
#define PERMISSIONS_MAX 5

static uint8_t letters[KEYS][3];
static Bytes keys[KEYS];

static uint32_t
below(uint32_t bound)
{
	static uint64_t state = 4711;

	state = state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
	return (uint32_t) (state >> 33) % bound;
}

/* Short ones first: the first BOUNDS of them are bounds. */
static int
make_keys(void **state)
{
	int count = 0;

	(void) state;
	for (uint32_t length = 1, all = LETTERS; length <= 3; length++, all *= LETTERS)
		for (uint32_t number = 0; number < all; number++, count++)
		{
			for (uint32_t i = 0, rest = number; i < length; i++, rest /= LETTERS)
				letters[count][i] = (uint8_t) (rest % LETTERS);
			keys[count] = (Bytes){letters[count], length};
		}
	return count == KEYS ? 0 : -1;
}

/* ---- the model ---- */

static int
compare(Bytes a, Bytes b)
{
	int order = memcmp(a.data, b.data, Min(a.length, b.length));

	return order != 0 ? order : (int) a.length - (int) b.length;
}

/* KV-20 to KV-23 */
static bool
is_in(Bytes key, Bytes begin, Bytes end)
{
	if (end.length == 0)
		return compare(key, begin) == 0;
	if (end.length == 1 && end.data[0] == 0)
		return compare(key, begin) >= 0;
	return compare(key, begin) >= 0 && compare(key, end) < 0;
}

static bool
is_permitted(const AuthRole *role, bool write, Bytes key)
{
	for (uint32_t i = 0; i < role->permission_count; i++)
	{
		const AuthPermission *permission = &role->permissions[i];

		if (is_in(key, permission->key, permission->range_end) &&
			(permission->type == AUTHPB__PERMISSION__TYPE__READWRITE || permission->type == write))
			return true;
	}
	return false;
}

static void
expect(const AuthRole *roles, bool write, Bytes key, Bytes end, bool covered)
{
	bool any = false;
	bool all = true;

	for (int i = 0; i < KEYS; i++)
		if (is_in(keys[i], key, end))
		{
			any = true;
			all &=
				is_permitted(&roles[0], write, keys[i]) || is_permitted(&roles[1], write, keys[i]);
		}
	if (any)
		assert_int_equal(covered, all);
	else if (covered)
		/* AUTH-62: for an empty interval the user needs the right to its key. */
		assert_true(is_permitted(&roles[0], write, key) || is_permitted(&roles[1], write, key));
}

static Bytes
some_end(Bytes key)
{
	static const uint8_t zero;
	Bytes end = keys[below(BOUNDS)];

	if (below(4) == 0)
		return (Bytes){&zero, 1};
	return below(3) == 0 || compare(end, key) <= 0 ? (Bytes){&zero, 0} : end;
}

static void
fill(AuthRole *role)
{
	role->permission_count = below(PERMISSIONS_MAX + 1);
	for (uint32_t i = 0; i < role->permission_count; i++)
	{
		Bytes key = keys[below(BOUNDS)];

		/* Type 3 gives no right (AUTH-24). */
		role->permissions[i] =
			(AuthPermission){.type = (int32_t) below(4), .key = key, .range_end = some_end(key)};
	}
}

static void
test_against_model(void **state)
{
	AuthPermission permissions[2][PERMISSIONS_MAX];
	AuthRole roles[2] = {{.permissions = permissions[0]}, {.permissions = permissions[1]}};
	Permissions united;
	Arena arena;

	(void) state;
	arena_init(&arena, NULL);
	for (int i = 0; i < ROUNDS; i++)
	{
		fill(&roles[0]);
		fill(&roles[1]);
		assert_int_equal(permissions_unite(roles, 2, &arena, &united), RUSD_OK);
		for (int j = 0; j < 20; j++)
		{
			Bytes key = keys[below(KEYS)];
			Bytes end = below(5) == 0 ? keys[below(BOUNDS)] : some_end(key);

			expect(roles, false, key, end, ranges_cover(&united.merged_read, key, end));
			expect(roles, true, key, end, ranges_cover(&united.merged_write, key, end));
		}
		arena_reset(&arena);
	}
	arena_destroy(&arena);
}

/* Without a role there is no right.  If there is no memory, the caller learns it. */
static void
test_nothing(void **state)
{
	Permissions united;
	Arena arena;

	(void) state;
	arena_init(&arena, NULL);
	assert_int_equal(permissions_unite(NULL, 0, &arena, &united), RUSD_OK);
	assert_false(ranges_cover(&united.merged_read, keys[0], (Bytes){NULL, 0}));
	assert_false(ranges_cover(&united.merged_write, keys[0], (Bytes){NULL, 0}));
	arena_destroy(&arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_against_model),
		cmocka_unit_test(test_nothing),
	};

	return cmocka_run_group_tests(tests, make_keys, NULL);
}

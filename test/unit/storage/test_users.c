/*
 * test_users.c
 *	  Users, roles and the switch, against a model written from the rules AUTH-1 to AUTH-28.
 *
 * The model is a table of a few names, so that they meet again: what is refused, in which order it is checked, and what is there afterwards.
 *
 * test/unit/storage/test_users.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/auth_fixture.h"
#include "../fixtures/cmocka_all.h"

#define NAMES 8 /* of users and of roles; 0 is empty, 1 is "root" */
#define KEYS 8  /* 0 is empty, 1 is a zero byte */
#define PERMISSIONS_MAX 4096

typedef struct ModelPermission
{
	int32_t type;
	uint32_t key;
	uint32_t end;
} ModelPermission;

typedef struct ModelRole
{
	bool exists;
	uint32_t count;
	ModelPermission permissions[PERMISSIONS_MAX];
} ModelRole;

typedef struct ModelUser
{
	bool exists;
	bool no_password;
	uint32_t hash; /* one of the keys */
	uint64_t tokens_after;
	bool has[NAMES];
} ModelUser;

typedef struct AuthModel
{
	bool enabled;
	uint64_t revision;
	uint64_t tokens_after;
	ModelUser users[NAMES];
	ModelRole roles[NAMES];
} AuthModel;

typedef struct Request
{
	AuthAction action;
	int32_t option;
	uint32_t name;
	uint32_t second; /* of the keys for hashes and permissions, else of the names */
	uint32_t third;
	uint32_t flags;
} Request;

/* ---- names and keys, ascending; they may have any byte ---- */

static uint8_t long_name[3000];

static Bytes
name_of(uint32_t i)
{
	static const uint8_t zero[2] = {0, '/'};
	static const uint8_t high[1] = {0xff};
	Bytes names[NAMES] = {{0},
						  auth_root,
						  bytes_of("a"),
						  bytes_of("a/b"),
						  bytes_of("root/"),
						  {zero, sizeof(zero)},
						  {high, sizeof(high)},
						  {long_name, sizeof(long_name)}};

	return names[i];
}

static Bytes
key_of(uint32_t i)
{
	static const uint8_t zero[2];
	Bytes keys[KEYS] = {
		{0},           {zero, 1},     {zero, 2},      bytes_of("a"),
		bytes_of("b"), bytes_of("c"), bytes_of("ca"), {long_name, sizeof(long_name)}};

	return keys[i];
}

/* ---- the rules ---- */

static Status
model_user(AuthModel *model, const Request *r, uint64_t index)
{
	ModelUser *user = &model->users[r->name];
	bool is_root = model->enabled && r->name == 1;

	switch (r->action)
	{
		case AUTH_USER_ADD:
			if (r->name == 0)
				return RUSD_USER_EMPTY;
			if (user->exists)
				return RUSD_USER_EXISTS;
			*user = (ModelUser){.exists = true,
								.no_password = r->option != 0,
								.hash = r->option != 0 ? 0 : r->second,
								.tokens_after = index};
			return RUSD_OK;
		case AUTH_USER_DELETE:
			if (is_root)
				return RUSD_INVALID_AUTH_MANAGEMENT;
			break;
		case AUTH_USER_REVOKE:
			if (is_root && r->second == 1)
				return RUSD_INVALID_AUTH_MANAGEMENT;
			break;
		default:
			break;
	}
	if (!user->exists)
		return RUSD_USER_NOT_FOUND;
	switch (r->action)
	{
		case AUTH_USER_DELETE:
			*user = (ModelUser){.exists = false};
			return RUSD_OK;
		case AUTH_USER_PASSWORD:
			user->no_password &= (r->flags & AUTH_ALLOWS_PASSWORD) == 0;
			if (!user->no_password)
				user->hash = r->second;
			user->tokens_after = index;
			return RUSD_OK;
		case AUTH_USER_GRANT:
			if (r->second != 1 && !model->roles[r->second].exists)
				return RUSD_ROLE_NOT_FOUND;
			if (user->has[r->second])
				return RUSD_END; /* accepted, but nothing has changed */
			user->has[r->second] = true;
			return RUSD_OK;
		default:
			if (!user->has[r->second])
				return RUSD_ROLE_NOT_GRANTED;
			user->has[r->second] = false;
			return RUSD_OK;
	}
}

static bool
is_same(const ModelPermission *permission, const Request *r)
{
	return permission->key == r->second && permission->end == r->third;
}

/* Returns false if the role has no permission for the range. */
static bool
model_replace_all(ModelRole *role, const Request *r)
{
	ModelRole before = *role;
	uint32_t matches = 0;

	role->count = 0;
	for (uint32_t i = 0; i < before.count; i++)
	{
		if (!is_same(&before.permissions[i], r))
			role->permissions[role->count++] = before.permissions[i];
		else if (matches++ == 0)
			role->permissions[role->count++] = (ModelPermission){r->option, r->second, r->third};
	}
	return matches > 0;
}

static void
model_permit(ModelRole *role, const Request *r)
{
	uint32_t first = 0;
	uint32_t end;

	if ((r->flags & AUTH_REPLACES_ALL) != 0 && model_replace_all(role, r))
		return;
	while (first < role->count &&
		   bytes_order(key_of(role->permissions[first].key), key_of(r->second)) < 0)
		first++;
	for (end = first; end < role->count && role->permissions[end].key == r->second;)
		end++;
	if (end > first && is_same(&role->permissions[first], r))
	{
		role->permissions[first].type = r->option;
		return;
	}
	assert_true(role->count < PERMISSIONS_MAX);
	for (uint32_t i = role->count++; i > end; i--)
		role->permissions[i] = role->permissions[i - 1];
	role->permissions[end] = (ModelPermission){r->option, r->second, r->third};
}

static Status
model_role(AuthModel *model, const Request *r)
{
	ModelRole *role = &model->roles[r->name];
	uint32_t kept = 0;

	if (r->action == AUTH_ROLE_ADD)
	{
		if (r->name == 0 || role->exists)
			return r->name == 0 ? RUSD_ROLE_EMPTY : RUSD_ROLE_EXISTS;
		role->exists = true;
		role->count = 0;
		return RUSD_OK;
	}
	if (r->action == AUTH_ROLE_DELETE && model->enabled && r->name == 1)
		return RUSD_INVALID_AUTH_MANAGEMENT;
	if (r->action == AUTH_ROLE_PERMIT &&
		(r->second == 0 || (r->third > 1 && bytes_order(key_of(r->third), key_of(r->second)) <= 0)))
		return RUSD_INVALID_AUTH_MANAGEMENT;
	if (!role->exists)
		return RUSD_ROLE_NOT_FOUND;
	if (r->action == AUTH_ROLE_DELETE)
	{
		role->exists = false;
		for (uint32_t i = 0; i < NAMES; i++)
			model->users[i].has[r->name] = false;
		return RUSD_OK;
	}
	if (r->action == AUTH_ROLE_PERMIT)
	{
		model_permit(role, r);
		return RUSD_OK;
	}
	for (uint32_t i = 0; i < role->count; i++)
		if (!is_same(&role->permissions[i], r))
			role->permissions[kept++] = role->permissions[i];
	if (kept == role->count)
		return RUSD_PERMISSION_NOT_GRANTED;
	role->count = kept;
	return RUSD_OK;
}

static Status
model_switch(AuthModel *model, const Request *r, uint64_t index)
{
	const ModelUser *root = &model->users[1];

	if (model->enabled == (r->action == AUTH_ENABLE))
		return RUSD_END;
	if (r->action == AUTH_ENABLE)
	{
		if (!root->exists || !root->has[1])
			return root->exists ? RUSD_ROOT_ROLE_NOT_EXIST : RUSD_ROOT_USER_NOT_EXIST;
		model->enabled = true;
		return RUSD_END; /* AUTH-7 */
	}
	model->enabled = false;
	model->tokens_after = index;
	return RUSD_OK;
}

static Status
model_change(AuthModel *model, const Request *r, uint64_t index)
{
	Status status = r->action <= AUTH_DISABLE   ? model_switch(model, r, index)
					: r->action < AUTH_ROLE_ADD ? model_user(model, r, index)
												: model_role(model, r);

	model->revision += status == RUSD_OK;
	return status == RUSD_END ? RUSD_OK : status;
}

/* ---- both ---- */

static void
expect_bytes(Bytes found, Bytes expected)
{
	assert_int_equal(found.length, expected.length);
	if (expected.length > 0)
		assert_memory_equal(found.data, expected.data, expected.length);
}

static void
expect_user(const Snapshot *snapshot, uint32_t name, const ModelUser *expected, Arena *arena)
{
	AuthUser user = {.number = 0};
	uint32_t roles = 0;
	Bytes found;

	assert_int_equal(auth_find_user(snapshot, name_of(name), arena, &user),
					 expected->exists ? RUSD_OK : RUSD_NOT_FOUND);
	if (!expected->exists)
		return;
	assert_int_equal(user.no_password, expected->no_password);
	assert_int_equal(user.tokens_after, expected->tokens_after);
	expect_bytes(user.hash, key_of(expected->hash));
	for (uint32_t i = 0; i < NAMES; i++)
	{
		assert_int_equal(auth_has_role(&user, name_of(i)), expected->has[i]);
		roles += expected->has[i];
	}
	assert_int_equal(user.role_count, roles);
	for (uint32_t i = 1; i < roles; i++)
		assert_true(bytes_order(user.roles[i - 1], user.roles[i]) < 0);
	assert_int_equal(auth_user_name(snapshot, user.number, arena, &found), RUSD_OK);
	expect_bytes(found, name_of(name));
}

static void
expect_role(const Snapshot *snapshot, uint32_t name, const ModelRole *expected, Arena *arena)
{
	AuthRole role = {.permission_count = 0};

	assert_int_equal(auth_find_role(snapshot, name_of(name), arena, &role),
					 expected->exists ? RUSD_OK : RUSD_NOT_FOUND);
	if (!expected->exists)
		return;
	assert_int_equal(role.permission_count, expected->count);
	for (uint32_t i = 0; i < expected->count; i++)
	{
		assert_int_equal(role.permissions[i].type, expected->permissions[i].type);
		expect_bytes(role.permissions[i].key, key_of(expected->permissions[i].key));
		expect_bytes(role.permissions[i].range_end, key_of(expected->permissions[i].end));
	}
}

/* AUTH-16, AUTH-23 */
static void
expect_names(const Bytes *names, uint32_t count, uint32_t expected)
{
	assert_int_equal(count, expected);
	for (uint32_t i = 1; i < count; i++)
		assert_true(bytes_order(names[i - 1], names[i]) < 0);
}

static void
compare(Fixture *fixture, const AuthModel *model)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	uint32_t users = 0;
	uint32_t roles = 0;
	Arena arena = {0};
	AuthState state;
	Bytes *names;
	uint32_t count;

	assert_int_equal(auth_state(&snapshot, &state), RUSD_OK);
	assert_int_equal(state.enabled, model->enabled);
	assert_int_equal(state.revision, model->revision);
	assert_int_equal(state.tokens_after, model->tokens_after);
	for (uint32_t i = 0; i < NAMES; i++)
	{
		expect_user(&snapshot, i, &model->users[i], &arena);
		expect_role(&snapshot, i, &model->roles[i], &arena);
		users += model->users[i].exists;
		roles += model->roles[i].exists;
	}
	assert_int_equal(auth_user_names(&snapshot, &arena, &names, &count), RUSD_OK);
	expect_names(names, count, users);
	assert_int_equal(auth_role_names(&snapshot, &arena, &names, &count), RUSD_OK);
	expect_names(names, count, roles);
	arena_destroy(&arena);
	snapshot_unpin(&snapshot);
}

/* Hashes and bounds of permissions are taken from the keys, roles of users from the names. */
static Request
random_request(Fixture *fixture)
{
	/* Adds more than it removes, so that requests often find something. */
	static const AuthAction often[] = {AUTH_USER_ADD,    AUTH_USER_GRANT,  AUTH_ROLE_ADD,
									   AUTH_ROLE_PERMIT, AUTH_ROLE_PERMIT, AUTH_ROLE_PERMIT};
	uint64_t chosen = random_below(fixture, AUTH_ACTION_END - 1 + lengthof(often));

	return (Request){
		.action = chosen < lengthof(often) ? often[chosen]
										   : (AuthAction) (chosen - lengthof(often) + AUTH_ENABLE),
		.option = (int32_t) random_below(fixture, 4) - (int32_t) random_below(fixture, 2),
		.name = (uint32_t) random_below(fixture, NAMES),
		.second = (uint32_t) random_below(fixture, KEYS),
		.third = (uint32_t) random_below(fixture, KEYS),
		.flags = (uint32_t) random_below(fixture, (AUTH_REPLACES_ALL | AUTH_ALLOWS_PASSWORD) + 1)};
}

static Status
apply(Fixture *fixture, const Request *r)
{
	bool role = r->action == AUTH_USER_GRANT || r->action == AUTH_USER_REVOKE;
	bool interval = r->action == AUTH_ROLE_PERMIT || r->action == AUTH_ROLE_FORBID;

	return change_auth_with(fixture, r->flags, r->action, r->option, name_of(r->name),
							role ? name_of(r->second) : key_of(r->second),
							interval ? key_of(r->third) : (Bytes){0});
}

static void
as_the_rules_say(void **state)
{
	Fixture *fixture = fixture_create(16384, -1);
	static AuthModel model = {.revision = 1};
	uint32_t seen[RUSD_TOO_MANY_USERS + 1] = {0};

	(void) state;
	memset(long_name, 'x', sizeof(long_name));
	compare(fixture, &model);
	for (uint32_t i = 0; i < 6000; i++)
	{
		Request request = random_request(fixture);
		Status expected = model_change(&model, &request, fixture->index + 1);

		assert_int_equal(apply(fixture, &request), expected);
		/* published, so that the next entry copies as many pages as possible */
		(void) store_publish(fixture->store);
		seen[expected]++;
		if (i % 50 == 0)
			compare(fixture, &model);
		if (i % 500 == 0)
			fixture_restart(fixture);
	}
	compare(fixture, &model);
	/* Each rule was met. */
	for (Status status = RUSD_ROOT_USER_NOT_EXIST; status <= RUSD_PERMISSION_NOT_GRANTED; status++)
		if (status != RUSD_AUTH_FAILED && status != RUSD_PERMISSION_NOT_GIVEN &&
			status != RUSD_PERMISSION_DENIED)
			assert_true(seen[status] > 0);
	assert_int_equal(store_root(fixture->store)->revision, 1);
	fixture_destroy(fixture);
}

/* AUTH-25: a re-grant of the second of two permissions with one key adds a third, unless flagged. */
static void
only_the_first_with_a_key_is_replaced(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	Bytes role = bytes_of("r");
	Arena arena = {0};
	Snapshot snapshot;
	AuthRole found;

	(void) state;
	(void) change_auth(fixture, AUTH_ROLE_ADD, 0, role, (Bytes){0}, (Bytes){0});
	(void) change_auth(fixture, AUTH_ROLE_PERMIT, 0, role, bytes_of("a"), bytes_of("b"));
	(void) change_auth(fixture, AUTH_ROLE_PERMIT, 0, role, bytes_of("a"), bytes_of("c"));
	(void) change_auth(fixture, AUTH_ROLE_PERMIT, 2, role, bytes_of("a"), bytes_of("c"));
	(void) change_auth(fixture, AUTH_ROLE_PERMIT, 1, role, bytes_of("a"), bytes_of("b"));
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(auth_find_role(&snapshot, role, &arena, &found), RUSD_OK);
	assert_int_equal(found.permission_count, 3);
	assert_int_equal(found.permissions[0].type, 1);
	assert_int_equal(found.permissions[1].type, 0);
	assert_int_equal(found.permissions[2].type, 2);
	snapshot_unpin(&snapshot);

	(void) change_auth_with(fixture, AUTH_REPLACES_ALL, AUTH_ROLE_PERMIT, 1, role, bytes_of("a"),
							bytes_of("c"));
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(auth_find_role(&snapshot, role, &arena, &found), RUSD_OK);
	assert_int_equal(found.permission_count, 2);
	assert_int_equal(found.permissions[1].type, 1);
	expect_bytes(found.permissions[1].range_end, bytes_of("c"));
	arena_destroy(&arena);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* The state of authentication beside the newest root must not be used for an older one. */
static void
each_root_has_its_own_state(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	Snapshot before;
	Snapshot after;
	AuthState found;

	(void) state;
	enable_auth(fixture);
	before = fixture_snapshot(fixture);
	assert_int_equal(change_auth(fixture, AUTH_DISABLE, 0, (Bytes){0}, (Bytes){0}, (Bytes){0}),
					 RUSD_OK);
	after = fixture_snapshot(fixture);
	assert_int_equal(auth_state(&before, &found), RUSD_OK);
	assert_true(found.enabled);
	assert_int_equal(found.revision, 5);
	assert_int_equal(found.tokens_after, 0);
	assert_int_equal(auth_state(&after, &found), RUSD_OK);
	assert_false(found.enabled);
	assert_int_equal(found.revision, 6);
	assert_int_equal(found.tokens_after, fixture->index);
	snapshot_unpin(&before);
	snapshot_unpin(&after);
	fixture_destroy(fixture);
}

/* A new user gets the next number behind the last one, or the first free one behind that. */
static void
numbers_come_back_last(void **state)
{
	static const uint32_t expected[] = {ENTRY_USERS_MAX, 4, 5};
	static const char *const names[] = {"x", "y", "z"};
	Fixture *fixture = fixture_create(1000, -1);
	AuthRecord record;
	TreeHint hint = {0};
	Arena arena = {0};
	Snapshot snapshot;
	TreeCell cell;
	AuthUser user;

	(void) state;
	enable_auth(fixture);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(system_find(&snapshot, "auth", (Bytes){0}, &cell), RUSD_OK);
	assert_int_equal(tree_read_value(snapshot.access, &cell, 0, &record, sizeof(record), &hint),
					 RUSD_OK);
	snapshot_unpin(&snapshot);
	record.last_user = ENTRY_USERS_MAX - 1;
	assert_int_equal(system_put(fixture->store, "auth", (Bytes){0},
								(Bytes){(const uint8_t *) &record, sizeof(record)}),
					 RUSD_OK);
	fixture_restart(fixture);
	for (size_t i = 0; i < lengthof(names); i++)
		assert_int_equal(
			change_auth(fixture, AUTH_USER_ADD, 0, bytes_of(names[i]), (Bytes){0}, (Bytes){0}),
			RUSD_OK);
	snapshot = fixture_snapshot(fixture);
	for (size_t i = 0; i < lengthof(names); i++)
	{
		assert_int_equal(auth_find_user(&snapshot, bytes_of(names[i]), &arena, &user), RUSD_OK);
		assert_int_equal(user.number, expected[i]);
	}
	snapshot_unpin(&snapshot);
	arena_destroy(&arena);
	fixture_destroy(fixture);
}

/* Each fiftieth user has a long name, which needs pages of its own. */
static Bytes
user_of_many(uint32_t i)
{
	static uint8_t name[20000];

	memset(name, 'u', sizeof(name));
	memcpy(name, &(uint32_t){__builtin_bswap32(i)}, sizeof(i));
	return (Bytes){name, i % 50 == 0 ? sizeof(name) : 9};
}

/*
 * Deletes a role that many users have.  The estimate of pages must be an upper bound, but not
 * absurdly high.
 */
static void
pages_of_a_role_that_goes(void **state)
{
	Fixture *fixture = fixture_create(16384, -1);
	struct
	{
		EntryHeader header;
		EntryAuth auth;
		char name[8];
	} entry = {.auth = {.action = AUTH_ROLE_DELETE, .name_length = 1}, .name = "r"};
	size_t length = offsetof(typeof(entry), name) + 1;
	Snapshot snapshot;
	uint64_t needed, used;

	(void) state;
	(void) change_auth(fixture, AUTH_ROLE_ADD, 0, bytes_of("r"), (Bytes){0}, (Bytes){0});
	for (uint32_t i = 0; i < 5000; i++)
	{
		Bytes name = user_of_many(i);

		(void) change_auth(fixture, AUTH_USER_ADD, 0, name,
						   (Bytes){long_name, i % 500 == 0 ? sizeof(long_name) : 60}, (Bytes){0});
		(void) change_auth(fixture, AUTH_USER_GRANT, 0, name, bytes_of("r"), (Bytes){0});
		if (i % 100 == 0)
			(void) store_publish(fixture->store);
	}
	(void) store_publish(fixture->store);
	(void) store_make_room(fixture->store, 0);
	snapshot = fixture_snapshot(fixture); /* keeps all that is replaced */
	assert_int_equal(
		store_pages_needed(fixture->store, ENTRY_AUTH, (uint8_t *) &entry, length, &needed),
		RUSD_OK);
	used = store_root(fixture->store)->pages_free;
	assert_int_equal(
		change_auth(fixture, AUTH_ROLE_DELETE, 0, bytes_of("r"), (Bytes){0}, (Bytes){0}), RUSD_OK);
	(void) store_publish(fixture->store);
	used -= store_root(fixture->store)->pages_free;
	assert_in_range(needed, used, 6 * used);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* The record claims to have more roles than it has. */
static void
damaged_records_are_told(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	static uint8_t record[60000];
	Arena arena = {0};
	Snapshot snapshot;
	AuthRole role;
	AuthUser user;

	(void) state;
	memset(record, 0x7f, sizeof(record));
	assert_int_equal(
		system_put(fixture->store, "role", bytes_of("r"), (Bytes){record, sizeof(record)}),
		RUSD_OK);
	assert_int_equal(
		system_put(fixture->store, "user", bytes_of("u"), (Bytes){record, sizeof(record)}),
		RUSD_OK);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(auth_find_role(&snapshot, bytes_of("r"), &arena, &role), RUSD_DAMAGED);
	assert_int_equal(auth_find_user(&snapshot, bytes_of("u"), &arena, &user), RUSD_DAMAGED);
	arena_destroy(&arena);
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* What entries leave in the tree, as doc/internals/formats/pages.md has it.  Octal, little-endian. */
typedef struct Stored
{
	const char *name;
	size_t length;
	const char *bytes;
} Stored;

/* clang-format off */
static const Stored stored[] = {
	{"auth", 32,
	 "\007\000\000\000\000\000\000\000\000\000\000\000\000\000\000\000"
	 "\001\000\000\000\002\000\000\000\002\000\000\000\000\000\000\000"},
	{"lease-block/", 6, "\001\000\000\001\000k"},
	{"lease/0000000000000001", 6, "\005\000\010\011\002\000"},
	{"role/r", 14,
	 "\002\000\000\000\001\000\000\000a\001\000\000\000b"},
	{"user-number/0000000000000001", 4,
	 "root"},
	{"user-number/0000000000000002", 3,
	 "ann"},
	{"user/ann", 34,
	 "\002\000\000\000\000\000\000\000\002\000\000\000\000\000\000\000\001\000\000\000\000\000\000\000"
	 "\001\000\000\000h\001\000\000\000r"},
	{"user/root", 36,
	 "\001\000\000\000\000\000\000\000\001\000\000\000\000\000\000\000\001\000\000\000\000\000\000\000"
	 "\000\000\000\000\004\000\000\000root"},
};
/* clang-format on */

static void
records_are_a_disk_format(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	EntryHeader ann = {.id.member_id = 1, .flags = 2 << ENTRY_USER_SHIFT, .judged = auth_mark(7)};
	EntryLeaseGrant grant = {.id = 1, .ttl = 5, .granted = 5};
	OpHeader put = {.kind = OP_PUT, .number = 1};
	uint64_t body[16];
	uint32_t length = op_encode((uint8_t *) body, &put, bytes_of("k"), (Bytes){0}, (Bytes){0});
	Bytes none = {0};
	Snapshot snapshot;
	TreeCursor cursor;
	Status status;
	size_t found = 0;

	(void) state;
	(void) change_auth(fixture, AUTH_USER_ADD, 0, auth_root, none, none);
	(void) change_auth(fixture, AUTH_USER_ADD, 0, bytes_of("ann"), bytes_of("h"), none);
	(void) change_auth(fixture, AUTH_USER_GRANT, 0, auth_root, auth_root, none);
	(void) change_auth(fixture, AUTH_ROLE_ADD, 0, bytes_of("r"), none, none);
	(void) change_auth(fixture, AUTH_ROLE_PERMIT, 2, bytes_of("r"), bytes_of("a"), bytes_of("b"));
	(void) change_auth(fixture, AUTH_USER_GRANT, 0, bytes_of("ann"), bytes_of("r"), none);
	(void) change_auth(fixture, AUTH_ENABLE, 0, none, none, none);
	(void) fixture_request(fixture, &ann, ENTRY_LEASE_GRANT, &grant, sizeof(grant));
	(void) fixture_request(fixture, &ann, ENTRY_PUT, body, length);
	snapshot = fixture_snapshot(fixture);
	for (status = tree_seek(&cursor, snapshot.access, snapshot.root.system, &(TreeKey){.hi = 0});
		 status == RUSD_OK; status = tree_next(&cursor), found++)
	{
		const TreeCell *cell = &cursor.cell;
		Bytes key = inline_key(cell);
		Bytes name;

		assert_true(found < lengthof(stored));
		name = bytes_of(stored[found].name);
		/* The binary number of a block is checked in test_leaseindex.c. */
		if (name.data[name.length - 1] == '/')
			key.length = Min(key.length, name.length);
		expect_bytes(key, name);
		expect_bytes(inline_value(cell),
					 (Bytes){(const uint8_t *) stored[found].bytes, stored[found].length});
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(found, lengthof(stored));
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(as_the_rules_say),
		cmocka_unit_test(only_the_first_with_a_key_is_replaced),
		cmocka_unit_test(each_root_has_its_own_state),
		cmocka_unit_test(numbers_come_back_last),
		cmocka_unit_test(pages_of_a_role_that_goes),
		cmocka_unit_test(damaged_records_are_told),
		cmocka_unit_test(records_are_a_disk_format),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

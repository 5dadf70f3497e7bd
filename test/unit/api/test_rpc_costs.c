/*
 * test_rpc_costs.c
 *	  Work per request and memory per connection do not grow with users or permissions.
 *
 * test/unit/api/test_rpc_costs.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/rpc_fixture.h"
#include "api/auth/token.h"
#include "auth.pb-c.h"

#include "../fixtures/cmocka_all.h"

#define USERS 1000
#define PERMISSIONS 100000
#define KEY_BYTES 16

static char tokens[USERS][SIMPLE_TOKEN_BYTES];
static uint64_t charges, user_reads, permission_reads;

/* ---- counting ---- */

extern typeof(cpu_throttle_charge) __real_cpu_throttle_charge, __wrap_cpu_throttle_charge;
extern typeof(auth_find_user) __real_auth_find_user, __wrap_auth_find_user;
extern typeof(auth_read_permission) __real_auth_read_permission, __wrap_auth_read_permission;

uint64_t
__wrap_cpu_throttle_charge(CpuAccounts *accounts, ClientCpuUsage *use, ClientId client,
						   uint32_t cores, uint64_t ns)
{
	charges++;
	return __real_cpu_throttle_charge(accounts, use, client, cores, ns);
}

Status
__wrap_auth_find_user(const Snapshot *snapshot, Bytes name, Arena *arena, AuthUser *user)
{
	user_reads++;
	return __real_auth_find_user(snapshot, name, arena, user);
}

Status
__wrap_auth_read_permission(PermissionReader *reader, AuthPermission *permission)
{
	permission_reads++;
	return __real_auth_read_permission(reader, permission);
}

static uint32_t
longest_chain(const HashTable *table)
{
	uint32_t longest = 0;

	for (uint32_t bucket = 0; bucket < table->size; bucket++)
	{
		uint32_t length = 0;

		for (const HashNode *node = hash_table_chain(table, bucket); node != NULL;
			 node = node->next)
			length++;
		longest = Max(longest, length);
	}
	return longest;
}

/* ---- users and roles ---- */

static void
change_auth(AuthAction action, int32_t option, const char *name, const char *second,
			const char *third)
{
	const EntryAuth entry = {.action = (uint32_t) action,
							 .option = option,
							 .name_length = (uint32_t) strlen(name),
							 .second_length = (uint32_t) strlen(second),
							 .third_length = (uint32_t) strlen(third)};
	Text body = {0};

	text_add(&body, &entry, sizeof(entry));
	text_add(&body, name, strlen(name));
	text_add(&body, second, strlen(second));
	text_add(&body, third, strlen(third));
	assert_int_equal(fixture_entry(fixture, ENTRY_AUTH, body.data, body.length).status, RUSD_OK);
	text_free(&body);
}

/* Users are numbered in the order of their creation, in which root is the second. */
static void
add_users(uint32_t count)
{
	change_auth(AUTH_ROLE_ADD, 0, "role", "", "");
	change_auth(AUTH_ROLE_PERMIT, AUTHPB__PERMISSION__TYPE__READWRITE, "role", "k", "l");
	for (uint32_t i = 0; i < count; i++)
	{
		EntryToken entry = {.user = i + 1};
		char name[KEY_BYTES], letters[TOKEN_LETTERS + 1];

		snprintf(name, sizeof(name), "user%u", i);
		change_auth(AUTH_USER_ADD, 1, name, "", "");
		change_auth(AUTH_USER_GRANT, 0, name, "role", "");
		assert_int_equal(token_letters(letters), RUSD_OK);
		token_digest(letters, entry.digest);
		if (i == 0)
		{
			change_auth(AUTH_USER_ADD, 1, "root", "", "");
			change_auth(AUTH_USER_GRANT, 0, "root", "root", "");
			change_auth(AUTH_ENABLE, 0, "", "", "");
		}
		else
			entry.user++;
		snprintf(tokens[i], sizeof(tokens[i]), "%.*s.%" PRIu64, TOKEN_LETTERS, letters,
				 fixture_entry(fixture, ENTRY_TOKEN, &entry, sizeof(entry)).value);
	}
	publish();
	config.fair_scheduling = true;
}

/* Granting permissions one by one would take quadratic time. */
static void
write_role(const char *name, AuthPermission *permissions, uint32_t count)
{
	assert_int_equal(role_put(fixture->store, bytes_of(name), &(AuthRole){permissions, count}),
					 RUSD_OK);
	change_auth(AUTH_ROLE_ADD, 0, "changes the revision", "", "");
	change_auth(AUTH_ROLE_DELETE, 0, "changes the revision", "", "");
	publish();
}

/* ---- many users ---- */

static void
put_as(uint32_t user)
{
	call_token = bytes_of(tokens[user]);
	put_now("k", 1);
	front_rest(rpc);
	accounts_charge(rpc, 1, now_ns);
}

static void
work_per_put_is_constant(void **state)
{
	size_t before = budget.taken;

	(void) state;
	add_users(USERS);
	for (uint32_t i = 0; i < USERS; i++)
		put_as(i);
	charges = user_reads = 0;
	for (uint32_t i = 0; i < USERS; i++)
		put_as(i);
	assert_int_equal(user_reads, 0);
	assert_in_range(charges, USERS, 2 * USERS);
	assert_int_equal(rpc->accounts.count, USERS);
	assert_in_range(longest_chain(&rpc->accounts), 1, 16);
	assert_in_range(longest_chain(&rpc->identities.by_token), 1, 16);
	assert_true(TAILQ_EMPTY(&rpc->account_lists[ACCOUNTS_RELEASED]));
	assert_in_range(budget.taken - before, 0, USERS * 3000);

	/* An idle connection wakes up to return the memory. */
	later(front_next_due(rpc) - now_ns);
	front_rest(rpc);
	assert_int_equal(rpc->accounts.count, 1);
	assert_in_range(budget.taken - before, 0, 32 * 1024);
	assert_int_equal(front_next_due(rpc), UINT64_MAX);
}

static void
token_cache_shrinks_when_memory_is_short(void **state)
{
	(void) state;
	add_users(200);
	for (uint32_t i = 0; i < 100; i++)
		put_as(i);
	budget.budget.take_spare = NULL;
	for (uint32_t i = 100; i < 200; i++)
		put_as(i);
	assert_int_equal(rpc->identities.by_token.count, 8);
}

/* There are more users than free reply places. */
static void
waiting_users_are_served_in_order(void **state)
{
	static Client *puts[USERS];

	(void) state;
	add_users(USERS);
	/* Stands for the writes of other users, which stay in flight. */
	rpc->writes += OPEN_REQUESTS_MAX - REPLY_PLACES;
	for (uint32_t i = 0; i < USERS; i++)
	{
		call_token = bytes_of(tokens[i]);
		puts[i] = begin_put("k", 1);
	}
	for (uint32_t i = 0; i < USERS; i++)
	{
		serve_until(puts[i]);
		assert_int_equal(puts[i]->code, 0);
		if (i + 2 * REPLY_PLACES < USERS)
			assert_false(puts[i + 2 * REPLY_PLACES]->answered);
		call_end(puts[i]);
	}
	assert_true(TAILQ_EMPTY(&rpc->account_lists[ACCOUNTS_WAITING]));
}

static void
open_streams_are_not_checked_for_timeouts(void **state)
{
	Client *streams[10];

	(void) state;
	for (size_t i = 0; i < lengthof(streams); i++)
	{
		streams[i] = calloc(1, sizeof(Client));
		streams[i]->call.path = "/etcdserverpb.Watch/Watch";
		streams[i]->call.method = method_of(streams[i]->call.path);
		streams[i]->call.deadline_ns = UINT64_MAX;
		arena_init(&streams[i]->call.arena, &budget.budget);
		tell_call(NET_CALL, &streams[i]->call);
	}
	turn();
	assert_non_null(rpc->oldest);
	assert_null(rpc->oldest_bounded);
	for (size_t i = 0; i < lengthof(streams); i++)
		call_end(streams[i]);
}

/* ---- large roles ---- */

static void
expect_get(const char *key, Status status)
{
	Client *client = begin_range(key, "", true);

	assert_true(client->answered);
	assert_string_equal(client->text, status == RUSD_OK ? "" : status_text(status));
	call_end(client);
}

static void
large_role_is_not_copied(void **state)
{
	static char keys[PERMISSIONS][KEY_BYTES];
	static AuthPermission permissions[PERMISSIONS];
	char key[KEY_BYTES];

	(void) state;
	add_users(1);
	for (uint32_t i = 0; i < PERMISSIONS; i++)
	{
		snprintf(keys[i], KEY_BYTES, "key%07u", 2 * i);
		permissions[i] = (AuthPermission){.key = bytes_of(keys[i]), .range_end = bytes_of("")};
	}
	write_role("role", permissions, PERMISSIONS);
	call_token = bytes_of(tokens[0]);
	budget.limit = budget.taken + 64 * 1024;
	expect_get(keys[0], RUSD_OK);
	for (uint32_t i = 0; i < 2 * PERMISSIONS; i += 997)
	{
		snprintf(key, sizeof(key), "key%07u", i);
		permission_reads = 0;
		expect_get(key, i % 2 == 0 ? RUSD_OK : RUSD_PERMISSION_DENIED);
		assert_in_range(permission_reads, 0, PERMISSIONS / 100);
	}

	/* The record moves to other pages without a new auth revision, as in a defragmentation. */
	assert_int_equal(
		role_put(fixture->store, bytes_of("role"), &(AuthRole){permissions, PERMISSIONS}), RUSD_OK);
	(void) fixture_entry(fixture, ENTRY_TOKEN, &(EntryToken){.user = 1}, sizeof(EntryToken));
	publish();
	permission_reads = user_reads = 0;
	expect_get(keys[PERMISSIONS - 1], RUSD_OK);
	assert_true(user_reads == 0 && permission_reads > PERMISSIONS);
}

static uint32_t
below(uint32_t bound)
{
	static uint64_t random = 4711;

	random = random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
	return (uint32_t) (random >> 33) % bound;
}

/* Some keys have a zero byte, and some exceed the reader's buffer. */
static Bytes
some_key(Arena *arena, uint32_t number)
{
	size_t length = 5 + (below(500) == 0 ? 5000 : below(10) == 0);
	char *key = arena_zalloc(arena, length + 8);

	snprintf(key, 8, "%05u", number % 100000);
	return (Bytes){(const uint8_t *) key, length};
}

static Bytes
some_end(Arena *arena, uint32_t number, uint32_t span)
{
	uint32_t kind = below(8);

	if (kind == 0 && number % 1000 == 999)
		return (Bytes){(const uint8_t *) "", 1};
	return kind == 1 ? bytes_of("") : some_key(arena, number + 1 + below(span));
}

static int
compare_permissions(const void *a, const void *b)
{
	return compare_bytes(((const AuthPermission *) a)->key, ((const AuthPermission *) b)->key);
}

/* The merged ranges are the model.  test_permissions.c checks them. */
static void
compare_with_merged(const Bytes *names, const AuthRole *roles, uint32_t count, Arena *arena)
{
	Permissions merged = {0}, loaded = {0};
	Snapshot snapshot;
	uint32_t allowed = 0;

	assert_int_equal(snapshot_pin(&fixture->reader, &snapshot), RUSD_OK);
	assert_int_equal(permissions_unite(roles, count, arena, &merged), RUSD_OK);
	assert_int_equal(permissions_load(&snapshot, names, count, arena, arena, &loaded), RUSD_OK);
	assert_int_equal(loaded.stored_count, count - 1);
	for (int i = 0; i < 3000; i++)
	{
		uint32_t number = below(5100);
		Bytes key = some_key(arena, number), end = some_end(arena, number - below(2), 30);
		bool write = below(2) == 0;
		bool covered = ranges_cover(write ? &merged.merged_write : &merged.merged_read, key, end);

		assert_int_equal(permissions_check(&loaded, &snapshot, write, key, end),
						 covered ? RUSD_OK : RUSD_PERMISSION_DENIED);
		allowed += covered;
		covered =
			ranges_cover(write ? &merged.merged_write : &merged.merged_read, key, bytes_of(""));
		assert_int_equal(permissions_covered_until(&loaded, &snapshot, write, key, arena, &end),
						 covered ? RUSD_OK : RUSD_PERMISSION_DENIED);
		if (end.data == NULL)
			end = (Bytes){(const uint8_t *) "", 1};
		else
			assert_true(!covered || compare_bytes(end, key) > 0);
		assert_true(!covered ||
					ranges_cover(write ? &merged.merged_write : &merged.merged_read, key, end));
	}
	assert_in_range(allowed, 100, 2900);
	permissions_free(&loaded);
	snapshot_unpin(&snapshot);
}

static void
stored_roles_permit_the_same(void **state)
{
	const Bytes names[] = {bytes_of("a"), bytes_of("b"), bytes_of("small")};
	AuthRole roles[lengthof(names)];
	Arena arena = {0};

	(void) state;
	for (uint32_t span = 2; span <= 8; span += 2)
	{
		for (uint32_t r = 0; r < lengthof(roles); r++)
		{
			uint32_t count = r < 2 ? 1500 : 50;
			AuthPermission *permissions = arena_alloc(&arena, count * sizeof(*permissions));

			for (uint32_t i = 0; i < count; i++)
			{
				uint32_t number = i == 0 ? 4999 : below(4990);

				permissions[i] = (AuthPermission){
					.type = (int32_t) below(4),
					.key = some_key(&arena, number),
					.range_end = i == 0 ? (Bytes){(const uint8_t *) "", 1}
										: some_end(&arena, number - number % 1000 / 999,
												   below(700) == 0 ? 500 : span)};
				if (r == 2)
				{
					permissions[i].key.length = Min(permissions[i].key.length, 6);
					permissions[i].range_end.length = Min(permissions[i].range_end.length, 6);
				}
			}
			qsort(permissions, count, sizeof(*permissions), compare_permissions);
			roles[r] = (AuthRole){permissions, count};
			write_role((const char *) names[r].data, permissions, count);
		}
		compare_with_merged(names, roles, lengthof(roles), &arena);
		arena_destroy(&arena);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(work_per_put_is_constant),          TEST(token_cache_shrinks_when_memory_is_short),
		TEST(waiting_users_are_served_in_order), TEST(open_streams_are_not_checked_for_timeouts),
		TEST(large_role_is_not_copied),          TEST(stored_roles_permit_the_same),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

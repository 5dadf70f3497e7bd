/*
 * test_rpc_auth.c
 *	  The service Auth: what becomes of passwords, and of those who log in while users change; answers with many names.
 *
 * What its methods answer is held against etcd by the recorded conversations (test/conformance/auth-*).
 *
 * test/unit/api/test_rpc_auth.c
 */
#include "rusd.h"

#include "../fixtures/auth_fixture.h"
#include "../fixtures/rpc_fixture.h"
#include "api/auth/password.h"
#include "api/auth/token.h"
#include "base/ipc/latch.h"

#include "../fixtures/cmocka_all.h"

#define PASSWORD "open sesame"
#define NAMES 3000

static const Bytes none;

static int
setup_cheap(void **state)
{
	config.bcrypt_cost = 4;
	config.auth_token = "simple";
	(void) setup(state);
	latch_init(&fixture->shm->latches[fixture->slot], false);
	return 0;
}

#define AUTH_TEST(name) cmocka_unit_test_setup_teardown(name, setup_cheap, teardown)

/* ---- turns ---- */

/*
 * Runs one turn.  If there is nothing to do, the backend sleeps until its thread has hashed a
 * password.
 */
static void
turn_or_sleep(void)
{
	Latch *latch = &fixture->shm->latches[fixture->slot];

	latch_reset(latch);
	later(NS_PER_MS);
	if (rpc->lists[LIST_HASH].first != NULL)
		(void) latch_wait(latch, 1, WAIT_EVENT_CLIENT);
}

/*
 * Waits until the password is hashed, and until the backend has proposed or answered what follows.
 */
static void
wait_for_hash(const Client *client)
{
	while (rpc->writer.outstanding == 0 && !client->answered)
		turn_or_sleep();
}

static Client *
begin_auth(const char *method, const void *request)
{
	char path[64];

	snprintf(path, sizeof(path), "/etcdserverpb.Auth/%s", method);
	return call_begin(path, request);
}

/* NULL: answered with success. */
static void
expect_end(Client *client, Status status)
{
	while (!client->answered)
	{
		(void) serve();
		turn_or_sleep();
	}
	if (status != RUSD_OK)
	{
		expect_failure(client, status);
		return;
	}
	assert_string_equal(client->text, "");
	call_end(client);
}

/* ---- requests ---- */

static Client *
begin_add(char *name, char *password)
{
	Etcdserverpb__AuthUserAddRequest request = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;

	request.name = name;
	request.password = password;
	return begin_auth("UserAdd", &request);
}

static Client *
begin_login(char *name, char *password)
{
	Etcdserverpb__AuthenticateRequest request = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;

	request.name = name;
	request.password = password;
	return begin_auth("Authenticate", &request);
}

/* "ann" has the password PASSWORD; authentication is on. */
static void
begin_with_ann(void)
{
	char name[] = "ann", password[] = PASSWORD;

	expect_end(begin_add(name, password), RUSD_OK);
	assert_int_equal(change_auth(fixture, AUTH_USER_ADD, 1, auth_root, none, none), RUSD_OK);
	assert_int_equal(change_auth(fixture, AUTH_USER_GRANT, 0, auth_root, auth_root, none), RUSD_OK);
	assert_int_equal(change_auth(fixture, AUTH_ENABLE, 0, none, none, none), RUSD_OK);
	publish();
}

/* Changes users or roles at once, whatever the backend is doing. */
static void
change_now(AuthAction action, const char *name, const char *second)
{
	assert_int_equal(change_auth(fixture, action, 0, bytes_of(name), bytes_of(second), none),
					 RUSD_OK);
	publish();
}

/* ---- passwords ---- */

static bool
is_in(const void *memory, size_t length)
{
	return memmem(memory, length, PASSWORD, strlen(PASSWORD)) != NULL;
}

/* [rpc-21] */
static void
test_password_is_wiped(void **state)
{
	char name[] = "ann", password[] = PASSWORD;
	const uint8_t *decoded;
	Client *client;

	(void) state;
	client = begin_add(name, password);
	decoded = (const uint8_t *) client->call.arena.chunks;
	assert_non_null(decoded);
	/* Only the thread has the password now. */
	assert_false(is_in(client->message.data, client->message.length));
	assert_false(is_in(decoded, (size_t) (client->call.arena.end - decoded)));
	expect_end(client, RUSD_OK);
}

/* [rpc-21] The call is refused, but the client has already sent a password. */
static void
test_password_of_a_refused_call_is_wiped(void **state)
{
	char name[] = "bob", password[] = PASSWORD;
	const uint8_t *decoded;
	Client *client;

	(void) state;
	begin_with_ann();
	client = begin_add(name, password);
	decoded = (const uint8_t *) client->call.arena.chunks;
	while (!client->answered)
	{
		(void) serve();
		turn_or_sleep();
	}
	assert_false(is_in(client->message.data, client->message.length));
	assert_false(is_in(decoded, (size_t) (client->call.arena.end - decoded)));
	expect_failure(client, RUSD_USER_EMPTY);
}

static char by_websocket[] = "{\"name\":\"ann\",\"password\":\"" PASSWORD "\"}";

/* Somebody else uses the memory of the message as soon as it is free. */
static void
use_again(Bytes body)
{
	assert_false(is_in(body.data, body.length));
	memset(by_websocket, 'x', sizeof(by_websocket));
}

/* [rpc-21] By WebSocket the message is freed while its call goes on. */
static void
test_password_by_websocket_is_wiped(void **state)
{
	NetHttp http = {.method = "POST",
					.target = "/v3/auth/user/add",
					.body = bytes_of(by_websocket),
					.is_websocket = true};

	(void) state;
	arena_init(&http.arena, &budget.budget);
	http_on_drop = use_again;
	http_status = 0;
	tell_http(NET_HTTP, &http);
	while (http_status == 0)
	{
		(void) serve();
		turn_or_sleep();
	}
	http_on_drop = NULL;
	assert_int_equal(http_status, 200);
	for (size_t i = 0; i < sizeof(by_websocket); i++)
		assert_int_equal(by_websocket[i], 'x');
	tell_http(NET_HTTP_CLOSED, &http);
	arena_destroy(&http.arena);
}

static void
test_others_go_on(void **state)
{
	char name[] = "ann", password[] = PASSWORD;
	Client *client;

	(void) state;
	client = begin_add(name, password);
	/* The thread takes the password in the next turn, so there is nothing to propose yet. */
	assert_int_equal(rpc->writer.outstanding, 0);
	assert_false(client->answered);
	put_now("a", 1);
	expect_end(client, RUSD_OK);
}

/*
 * The client goes while its password is hashed.  Nothing is proposed for it, and nothing is left of
 * its call.
 */
static void
test_client_goes_while_it_is_hashed(void **state)
{
	char name[] = "ann", password[] = PASSWORD;

	(void) state;
	for (int turns = 0; turns < 3; turns++)
	{
		Client *client = begin_add(name, password);

		if (turns == 1)
			turn();
		call_end(client);
		while (turns < 2 && rpc->oldest != NULL)
			turn_or_sleep();
		assert_int_equal(serve(), 0);
	}
	/* The last job is ended together with the backend. */
}

/*
 * The time limit of a request begins when its password is hashed, however long it waited for that.
 */
static void
test_limit_of_time(void **state)
{
	char name[] = "ann", password[] = PASSWORD;
	Client *client;

	(void) state;
	client = begin_add(name, password);
	later(100 * SECOND);
	assert_false(client->answered);
	wait_for_hash(client);
	later(rpc->request_limit_ns - 1);
	assert_false(client->answered);
	later(1);
	expect_failure(client, RUSD_TIMEOUT);
	while (rpc->writer.outstanding > 0)
	{
		(void) serve();
		turn();
	}
}

/* Some clients log in at once, more than are served at a time; others come later. */
static void
test_many_at_once(void **state)
{
	enum
	{
		MANY = HASHER_JOBS_MAX + 3
	};
	char wrong[] = "open barley", right[] = PASSWORD, ann[] = "ann";
	Client *clients[MANY];

	(void) state;
	begin_with_ann();
	for (int i = 0; i < MANY; i++)
		clients[i] = begin_login(ann, i % 2 == 0 ? wrong : right);
	later(100 * SECOND);
	for (int i = 0; i < MANY; i++)
		expect_end(clients[i], i % 2 == 0 ? RUSD_AUTH_FAILED : RUSD_OK);
}

/* ---- tokens ---- */

/* Checks the token that the client got against the table that all members have. */
static void
expect_token(Client *client, uint32_t user)
{
	Etcdserverpb__AuthenticateResponse *response;
	uint8_t digest[TOKEN_DIGEST_BYTES];
	TokenState token;
	uint64_t index;
	Bytes text;

	while (!client->answered)
	{
		(void) serve();
		turn_or_sleep();
	}
	assert_string_equal(client->text, "");
	response =
		etcdserverpb__authenticate_response__unpack(NULL, client->reply.length, client->reply.data);
	assert_non_null(response);
	text = bytes_of(response->token);
	assert_true(token_parse(text, &index));
	token_digest(response->token, digest);
	assert_int_equal(tokens_use(fixture->shm, digest, 0, UINT64_MAX, &token), RUSD_OK);
	assert_int_equal(token.index, index);
	assert_int_equal(token.user, user);
	etcdserverpb__authenticate_response__free_unpacked(response, NULL);
	call_end(client);
}

static void
test_login(void **state)
{
	char ann[] = "ann", nobody[] = "nobody", empty[] = "", root[] = "root";
	char right[] = PASSWORD, wrong[] = "open barley";
	Client *client;

	(void) state;
	expect_end(begin_login(ann, right), RUSD_AUTH_NOT_ENABLED);
	begin_with_ann();
	expect_token(begin_login(ann, right), 1);
	expect_end(begin_login(ann, wrong), RUSD_AUTH_FAILED);
	expect_end(begin_login(ann, empty), RUSD_AUTH_FAILED);
	/* A user that does not exist is not refused sooner than a wrong password. */
	client = begin_login(nobody, right);
	assert_false(client->answered);
	assert_non_null(rpc->lists[LIST_HASH].first);
	expect_end(client, RUSD_AUTH_FAILED);
	expect_end(begin_login(root, right), RUSD_NO_PASSWORD_USER);
	/* AUTH-14: with an empty hash nobody can log in. */
	change_now(AUTH_USER_PASSWORD, ann, "");
	expect_end(begin_login(ann, right), RUSD_AUTH_FAILED);
	expect_end(begin_login(ann, empty), RUSD_AUTH_FAILED);
}

typedef enum When
{
	WHILE_COMPARED,
	WHILE_ASSIGNED,
	WHENS
} When;

/* AUTH-31: lets ann log in, and changes users or roles at this moment. */
static Client *
login_and(When when, AuthAction action, const char *name, const char *second)
{
	char ann[] = "ann", password[] = PASSWORD;
	Client *client = begin_login(ann, password);

	if (when == WHILE_ASSIGNED)
		wait_for_hash(client);
	assert_false(client->answered);
	change_now(action, name, second);
	return client;
}

static void
test_users_change_meanwhile(void **state)
{
	(void) state;
	begin_with_ann();
	for (When when = 0; when < WHENS; when++)
	{
		char role[] = {'r', (char) ('0' + when), '\0'};

		expect_token(login_and(when, AUTH_ROLE_ADD, role, ""), 1);
		expect_token(login_and(when, AUTH_USER_GRANT, "ann", role), 1);
	}
}

/* [rpc-22] */
static void
test_password_changes_while_it_is_compared(void **state)
{
	(void) state;
	begin_with_ann();
	expect_end(login_and(WHILE_COMPARED, AUTH_USER_PASSWORD, "ann", "$2a$04$"), RUSD_AUTH_FAILED);
}

/* [rpc-22] */
static void
test_password_changes_while_the_token_is_assigned(void **state)
{
	(void) state;
	begin_with_ann();
	expect_end(login_and(WHILE_ASSIGNED, AUTH_USER_PASSWORD, "ann", "$2a$04$"), RUSD_AUTH_FAILED);
}

static void
test_user_is_deleted_while_the_token_is_assigned(void **state)
{
	(void) state;
	begin_with_ann();
	expect_end(login_and(WHILE_ASSIGNED, AUTH_USER_DELETE, "ann", ""), RUSD_AUTH_FAILED);
}

/* A login's entry has the tag of the user who logs in. */
static void
test_login_with_tags(void **state)
{
	Client *client;

	(void) state;
	begin_with_ann();
	client = login_and(WHILE_ASSIGNED, AUTH_USER_PASSWORD, "root", "");
	assert_int_equal(serve(), 1);
	turn();
	assert_true(client->answered);
	expect_token(client, 1);
	expect_end(login_and(WHILE_ASSIGNED, AUTH_USER_PASSWORD, "ann", "$2a$04$"), RUSD_AUTH_FAILED);
}

/* ---- answers of any length ---- */

/* Returns a name of four digits, in quotes as the parser of names wants it. */
static const char *
name_of(uint32_t number)
{
	static char name[32];

	snprintf(name, sizeof(name), "a \"role\" \\ %04u", number);
	return name;
}

static void
test_many_names(void **state)
{
	Etcdserverpb__AuthUserGetRequest get = ETCDSERVERPB__AUTH_USER_GET_REQUEST__INIT;
	Etcdserverpb__AuthRoleListRequest list = ETCDSERVERPB__AUTH_ROLE_LIST_REQUEST__INIT;
	Etcdserverpb__AuthUserGetResponse *response;
	char name[] = "ann";

	(void) state;
	change_now(AUTH_USER_ADD, "ann", "");
	for (uint32_t i = NAMES; i-- > 0;)
	{
		change_now(AUTH_ROLE_ADD, name_of(i), "");
		change_now(AUTH_USER_GRANT, "ann", name_of(i));
	}
	get.name = name;
	for (int i = 0; i < 2; i++)
	{
		Client *client = i == 0 ? begin_auth("UserGet", &get) : begin_auth("RoleList", &list);

		serve_until(client);
		call_pull(client);
		assert_string_equal(client->text, "");
		/* Both messages have the names in field 2. */
		response = etcdserverpb__auth_user_get_response__unpack(NULL, client->reply.length,
																client->reply.data);
		assert_non_null(response);
		assert_int_equal(response->n_roles, NAMES);
		for (uint32_t j = 0; j < NAMES; j++)
			assert_string_equal(response->roles[j], name_of(j));
		etcdserverpb__auth_user_get_response__free_unpacked(response, NULL);
		call_end(client);
	}
}

static void
test_many_permissions(void **state)
{
	Etcdserverpb__AuthRoleGetRequest get = ETCDSERVERPB__AUTH_ROLE_GET_REQUEST__INIT;
	Etcdserverpb__AuthRoleGetResponse *response;
	char name[] = "r";
	Client *client;

	(void) state;
	change_now(AUTH_ROLE_ADD, name, "");
	for (uint32_t i = 0; i < NAMES; i++)
		assert_int_equal(change_auth(fixture, AUTH_ROLE_PERMIT, (int32_t) i - 1, bytes_of(name),
									 bytes_of(name_of(i)), bytes_of(i % 2 == 0 ? "" : "b")),
						 RUSD_OK);
	publish();
	get.role = name;
	client = begin_auth("RoleGet", &get);
	assert_string_equal(client->text, "");
	response = etcdserverpb__auth_role_get_response__unpack(NULL, client->reply.length,
															client->reply.data);
	assert_non_null(response);
	assert_int_equal(response->n_perm, NAMES);
	for (uint32_t i = 0; i < NAMES; i++)
	{
		const Authpb__Permission *permission = response->perm[i];

		/* AUTH-24: any type is stored and told. */
		assert_int_equal((int32_t) permission->permtype, (int32_t) i - 1);
		assert_int_equal(permission->key.len, strlen(name_of(i)));
		assert_memory_equal(permission->key.data, name_of(i), permission->key.len);
		assert_int_equal(permission->range_end.len, i % 2);
	}
	etcdserverpb__auth_role_get_response__free_unpacked(response, NULL);
	call_end(client);
}

/* RPC-21: a name that does not fit into a request belongs to no user. */
static void
test_largest_name(void **state)
{
	size_t length = (size_t) config.max_request_bytes;
	Etcdserverpb__AuthRoleAddRequest request = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
	char *name = malloc(length + 1);

	(void) state;
	memset(name, 'n', length);
	name[length] = '\0';
	request.name = name;
	expect_end(begin_auth("RoleAdd", &request), RUSD_REQUEST_TOO_LARGE);
	free(name);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		AUTH_TEST(test_password_is_wiped),
		AUTH_TEST(test_password_of_a_refused_call_is_wiped),
		AUTH_TEST(test_password_by_websocket_is_wiped),
		AUTH_TEST(test_others_go_on),
		AUTH_TEST(test_client_goes_while_it_is_hashed),
		AUTH_TEST(test_limit_of_time),
		AUTH_TEST(test_many_at_once),
		AUTH_TEST(test_login),
		AUTH_TEST(test_users_change_meanwhile),
		AUTH_TEST(test_password_changes_while_it_is_compared),
		AUTH_TEST(test_password_changes_while_the_token_is_assigned),
		AUTH_TEST(test_user_is_deleted_while_the_token_is_assigned),
		AUTH_TEST(test_login_with_tags),
		AUTH_TEST(test_many_names),
		AUTH_TEST(test_many_permissions),
		AUTH_TEST(test_largest_name),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

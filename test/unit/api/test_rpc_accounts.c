/*
 * test_rpc_accounts.c
 *	  Several users on one connection: the limits of one delay no call of another.
 *
 * test/unit/api/test_rpc_accounts.c
 */
#include "rusd.h"

#include "../fixtures/rpc_fixture.h"
#include "base/utils/config.h"

#include "../fixtures/cmocka_all.h"

#define MANY (OPEN_REQUESTS_MAX + 100)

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

/* Users are named by certificate here, so call this before each step of a user's calls. */
static void
ask_as(const char *user)
{
	identities_free(rpc);
	front_certify(rpc, user);
}

static int
setup_users(void **state)
{
	(void) setup(state);
	config.fair_scheduling = true;
	change_auth(AUTH_USER_ADD, 1, "root", "", "");
	change_auth(AUTH_USER_GRANT, 0, "root", "root", "");
	change_auth(AUTH_USER_ADD, 1, "a", "", "");
	change_auth(AUTH_ROLE_ADD, 0, "all", "", "");
	change_auth(AUTH_ROLE_PERMIT, 2, "all", "k", "l");
	change_auth(AUTH_USER_GRANT, 0, "a", "all", "");
	change_auth(AUTH_ENABLE, 0, "", "", "");
	publish();
	ask_as("a");
	return 0;
}

/* Charges the latest call's user for two cores during the last second, under contention. */
static Account *
overdraw(void)
{
	Account *account = rpc->running;

	contention_note(&fixture->shm->cores->contention, CLIENT_UNKNOWN, now_ns);
	for (int core = 0; core < 2; core++)
	{
		account->cpu.worked_ns = SECOND;
		accounts_charge(rpc, 1, now_ns);
	}
	return account;
}

/* [session-7] */
static void
cpu_throttling_delays_only_its_user(void **state)
{
	Client *list, *get, *denied, *other;
	uint8_t piece[64];
	size_t got;

	(void) state;
	put_now("k", 100000);
	list = begin_range("k", "", true);
	assert_int_equal(overdraw()->resume_ns, now_ns + CPU_THROTTLE_MAX_NS);
	get = begin_range("k0", "", true);
	denied = begin_range("z", "", true);
	assert_int_equal(list->source->pull(list->source, piece, sizeof(piece), &got), RUSD_AGAIN);
	list->resumed = false;

	ask_as("root");
	other = begin_range("k", "", true);
	assert_true(other->answered);
	call_pull(other);
	call_end(other);
	put_now("k1", 1);
	assert_false(get->answered || denied->answered || list->resumed);
	assert_int_equal(front_next_due(rpc), now_ns + CPU_THROTTLE_MAX_NS);

	ask_as("a");
	later(CPU_THROTTLE_MAX_NS);
	assert_true(get->answered && get->code == 0 && list->resumed);
	expect_failure(denied, RUSD_PERMISSION_DENIED);
	call_pull(list);
	call_end(list);
	call_end(get);
}

static void
the_flag_disables_cpu_throttling(void **state)
{
	(void) state;
	put_now("k", 1);
	config.fair_scheduling = false;
	assert_false(account_is_throttled(rpc, overdraw()));
}

/* Raft takes the proposals and does not reply, as if it had deferred them. */
static uint32_t
defer_all(ProposalPiece *last)
{
	uint8_t bytes[PROPOSAL_PIECE_MAX];
	uint32_t count = 0;

	for (uint32_t before = UINT32_MAX; count != before; turn())
		for (before = count; proposal_take(fixture->shm, fixture->slot, last, bytes) == RUSD_OK;)
			count++;
	return count;
}

/* Ends MANY puts and all proposals up to `last`. */
static void
abandon_all(Client **puts, uint64_t last)
{
	for (int i = 0; i < MANY; i++)
	{
		assert_false(puts[i]->answered);
		call_end(puts[i]);
	}
	for (uint64_t sequence = 1; sequence <= last; sequence++)
		while (!reply_put(
			fixture->shm, fixture->shm->raft_replies, fixture->slot,
			&(Reply){.sequence = sequence, .generation = rpc->generation, .status = RUSD_TIMEOUT}))
			turn();
	turn();
}

static void
deferred_writes_leave_places_to_others(void **state)
{
	static Client *puts[MANY];
	ProposalPiece piece;

	(void) state;
	for (int i = 0; i < MANY; i++)
		puts[i] = begin_put("k", 1);
	assert_in_range(defer_all(&piece), OPEN_REQUESTS_MAX * 3 / 4, OPEN_REQUESTS_MAX * 15 / 16);
	assert_int_not_equal(client_user(piece.user), 0);
	ask_as("root");
	put_now("k", 1);
	abandon_all(puts, piece.sequence);
}

static void
commands_pass_the_writes_of_their_client(void **state)
{
	Etcdserverpb__CompactionRequest request = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
	static Client *puts[MANY];
	Client *compact;
	ProposalPiece piece;

	(void) state;
	ask_as("root");
	for (int i = 0; i < MANY; i++)
		puts[i] = begin_put("k", 1);
	(void) defer_all(&piece);
	request.revision = 1;
	compact = call_begin("/etcdserverpb.KV/Compact", &request);
	assert_int_equal(defer_all(&piece), 1);
	assert_int_equal(piece.kind, ENTRY_COMPACT);
	call_end(compact);
	abandon_all(puts, piece.sequence);
}

static void
a_ticket_is_redeemed_once(void **state)
{
	Reply reply = {.generation = rpc->generation, .status = RUSD_AGAIN, .flags = REPLY_ADMITTED};
	Client *put = begin_put("k", 1);
	ProposalPiece piece;

	(void) state;
	for (int attempt = 0; attempt < 3; attempt++)
	{
		assert_int_equal(defer_all(&piece), 1);
		assert_int_equal(piece.flags, attempt == 1 ? PROPOSAL_ADMITTED : 0);
		reply.sequence = piece.sequence;
		reply_put(fixture->shm, fixture->shm->raft_replies, fixture->slot, &reply);
		reply.flags = 0;
		turn();
	}
	serve_until(put);
	assert_int_equal(put->code, 0);
	call_end(put);
}

/* A connection counts for a user that has a call in progress, or has made the latest one. */
static void
a_connection_counts_while_it_is_used(void **state)
{
	Client *put = begin_put("k", 1), *get;
	uint32_t user = client_user(rpc->running->client);

	(void) state;
	ask_as("root");
	get = begin_range("k0", "", true);
	front_rest(rpc);
	assert_int_equal(budgets_count(rpc, user, BUDGET_CONNECTIONS), 1);
	serve_until(put);
	call_end(put);
	call_end(get);
	front_rest(rpc);
	assert_int_equal(budgets_count(rpc, user, BUDGET_CONNECTIONS), 0);
	ask_as("a");
	put_now("k", 1);
	front_rest(rpc);
	assert_int_equal(budgets_count(rpc, user, BUDGET_CONNECTIONS), 1);
}

#define USERS_TEST(name) cmocka_unit_test_setup_teardown(name, setup_users, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		USERS_TEST(cpu_throttling_delays_only_its_user),
		USERS_TEST(the_flag_disables_cpu_throttling),
		USERS_TEST(deferred_writes_leave_places_to_others),
		USERS_TEST(commands_pass_the_writes_of_their_client),
		USERS_TEST(a_ticket_is_redeemed_once),
		USERS_TEST(a_connection_counts_while_it_is_used),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

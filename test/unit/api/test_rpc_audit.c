/*
 * test_rpc_audit.c
 *	  Which requests have lines in the audit log, and whose they are.
 *
 * test/unit/api/test_rpc_audit.c
 */
#include "rusd.h"

#include <sys/socket.h>

#include "../fixtures/auth_fixture.h"
#include "../fixtures/rpc_fixture.h"
#include "api/auth/token.h"
#include "base/ipc/requests.h"
#include "monitoring/audit/audit.h"
#include "v3election.pb-c.h"

#include "../fixtures/cmocka_all.h"

static int reader;

/* A socket takes the place of the pipe, because unistd.h has a name that rpc_int.h has too. */
static int
open_pipe(void **state)
{
	int ends[2];
	AuditBadge badge;

	(void) state;
	if (!audit_make_key() || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, ends) != 0)
		return -1;
	reader = ends[0];
	audit_set_pipe(ends[1]);
	audit_make_badge("5f3a91c0.133.4", "127.0.0.1:4711", &badge);
	audit_set_badge(&badge);
	return 0;
}

/* Returns the lines since the last call, as text.  "": there are none. */
static const char *
lines(void)
{
	static char text[AUDIT_LINES_BYTES + 1];
	alignas(8) char packet[AUDIT_PACKET_BYTES] = {0};
	uint64_t count;

	assert_true(audit_send());
	*text = '\0';
	if (recv(reader, packet, sizeof(packet), 0) > 0)
		text[audit_lines(packet, 0, text, &count)] = '\0';
	return text;
}

/* The audit log takes nothing now, so lines of refused requests would only fill its pipe. */
static void
a_request_refused_for_want_of_a_line_has_none(void **state)
{
	(void) state;
	atomic_store(&fixture->shm->requests->audit_fails, 1);
	expect_failure(begin_put("k", 1), RUSD_AUDIT_FAILS);
	assert_string_equal(lines(), "");
	atomic_store(&fixture->shm->requests->audit_fails, 0);
	put_now("k", 1);
	assert_non_null(strstr(lines(), "\"operation\":\"put\""));
}

/* The key of the leader is not the name in the request. */
static void
prefixes_keep_no_election_out(void **state)
{
	V3electionpb__LeaderRequest request = V3ELECTIONPB__LEADER_REQUEST__INIT;
	char name[] = "another";
	Client *client;

	(void) state;
	assert_null(strstr(config.audit_log_prefixes, name));
	request.name = (ProtobufCBinaryData){strlen(name), (uint8_t *) name};
	client = call_begin("/v3electionpb.Election/Leader", &request);
	serve_until(client);
	call_end(client);
	turn();
	assert_non_null(strstr(lines(), name));
	call_end(begin_range(name, "", true));
	assert_string_equal(lines(), "");
}

/* The backend has forgotten the user when the answer comes, because its client has named others. */
static void
a_line_has_its_user(void **state)
{
	static const char letters[] = "abcdefghijklmnop";
	EntryToken entry = {.user = 1};
	char token[SIMPLE_TOKEN_BYTES];
	Client *put;

	(void) state;
	enable_auth(fixture);
	token_digest(letters, entry.digest);
	(void) snprintf(token, sizeof(token), "%s.%" PRIu64, letters,
					fixture_entry(fixture, ENTRY_TOKEN, &entry, sizeof(entry)).value);
	publish();
	call_token = bytes_of(token);
	put = begin_put("k", 1);
	identities_free(rpc);
	serve_until(put);
	assert_int_equal(put->code, 0);
	call_end(put);
	call_token = (Bytes){NULL, 0};
	assert_non_null(strstr(lines(), "\"user\":\"root\""));
}

/* Each operation has its own kind.  The lease of a put tells what goes when the lease ends. */
static void
operations_are_told_by_their_kinds(void **state)
{
	static uint8_t key[] = "k";
	Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
	Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
	Etcdserverpb__RequestOp ops[] = {ETCDSERVERPB__REQUEST_OP__INIT,
									 ETCDSERVERPB__REQUEST_OP__INIT};
	Etcdserverpb__RequestOp *both[] = {&ops[0], &ops[1]};
	Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
	const uint8_t all = rpc->audited;

	(void) state;
	range.key = put.key = (ProtobufCBinaryData){1, key};
	put.lease = 0xabc;
	ops[0].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
	ops[0].request_range = &range;
	ops[1].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
	ops[1].request_put = &put;
	txn.success = both;
	txn.n_success = lengthof(both);
	for (rpc->audited = 1; rpc->audited <= 2; rpc->audited++)
	{
		Client *client = call_begin("/etcdserverpb.KV/Txn", &txn);
		const char *told;

		serve_until(client);
		call_end(client);
		told = lines();
		assert_int_equal(strstr(told, "\"operation\":\"read\"") != NULL, rpc->audited == 1);
		assert_int_equal(strstr(told, "\"operation\":\"put\",\"name\":\"abc\"") != NULL,
						 rpc->audited == 2);
	}
	rpc->audited = all;
}

/* To ask for alarms changes nothing.  To end one does. */
static void
the_end_of_an_alarm_is_told(void **state)
{
	Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;

	(void) state;
	for (int i = 0; i < 2; i++)
	{
		Client *client = call_begin("/etcdserverpb.Maintenance/Alarm", &request);

		serve_until(client);
		call_end(client);
		assert_int_equal(strstr(lines(), "Maintenance/Alarm") != NULL, i == 1);
		request.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
		request.alarm = ETCDSERVERPB__ALARM_TYPE__NOSPACE;
		request.memberid = MEMBER_ID;
	}
}

static void
a_login_is_that_of_the_user_whom_it_names(void **state)
{
	Etcdserverpb__AuthenticateRequest request = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
	char wanted[] = "ann", other[] = "bob", password[] = "secret";

	(void) state;
	config.audit_log_users = wanted;
	request.password = password;
	request.name = other;
	expect_failure(call_begin("/etcdserverpb.Auth/Authenticate", &request), RUSD_AUTH_NOT_ENABLED);
	assert_string_equal(lines(), "");
	request.name = wanted;
	expect_failure(call_begin("/etcdserverpb.Auth/Authenticate", &request), RUSD_AUTH_NOT_ENABLED);
	assert_non_null(strstr(lines(), "\"name\":\"ann\""));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_request_refused_for_want_of_a_line_has_none),
		TEST(prefixes_keep_no_election_out),
		TEST(a_line_has_its_user),
		TEST(operations_are_told_by_their_kinds),
		TEST(the_end_of_an_alarm_is_told),
		TEST(a_login_is_that_of_the_user_whom_it_names),
	};

	return cmocka_run_group_tests(tests, open_pipe, NULL);
}

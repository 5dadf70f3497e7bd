/*
 * test_ctl_errors.c
 *	  rusdctl classifies the errors of this version, of every release, and of etcd.
 *
 * test/unit/api/test_ctl_errors.c
 */
#include "rusd.h"

#include "../../../src/bin/rusdctl/ctl.h"

#include "../fixtures/cmocka_all.h"

Ctl ctl;

static void
expect(int code, const char *text, Status status)
{
	CtlError error = ctl_rpc_error(code, text);

	if (error.status != status)
		fail_msg("\"%s\" is %s, not %s", text, status_name(error.status), status_name(status));
	assert_int_equal(error.code, code);
	/* As the reason of a canceled watch. */
	assert_int_equal(server_status(ctl_printf("rpc error: code = Unknown desc = %s", text)),
					 status);
}

static void
every_status_is_recognized(void **state)
{
	(void) state;
	for (Status status = RUSD_OK + 1; status < RUSD_STATUS_COUNT; status++)
		expect(status_grpc_code(status), status_text(status), status);
}

static void
released_texts_are_recognized(void **state)
{
	(void) state;
#define RELEASED(symbol, code, text) expect(code, text, RUSD_##symbol);
#include "released_errors.h"
}

static void
other_versions_may_differ(void **state)
{
	(void) state;
	expect(GRPC_FAILED_PRECONDITION, "rusd: this cluster follows no other one: new advice",
		   RUSD_NOT_FOLLOWING);
	expect(GRPC_UNAVAILABLE, "etcdserver: rpc not supported for learner",
		   RUSD_NOT_SUPPORTED_FOR_LEARNER);
	expect(GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests", RUSD_TOO_MANY_REQUESTS);
}

static void
fragments_and_quotations_are_not_recognized(void **state)
{
	static const char *const texts[] = {
		"",
		"rusd",
		"rusd: ",
		"etcdserver",
		"etcdserver: mvcc",
		"rpc error: ",
		"rusd: this cluster follows",
		"rusd: the budget of prefix \"etcdserver: permission denied\" is used up",
		"the name \" desc = etcdserver: no leader"};

	(void) state;
	for (size_t i = 0; i < lengthof(texts); i++)
		expect(GRPC_INVALID_ARGUMENT, texts[i], RUSD_OK);
}

static void
texts_are_those_of_etcdctl(void **state)
{
	(void) state;
	assert_string_equal(ctl_rpc_error(9, "etcdserver: not leader").text, "etcdserver: not leader");
	assert_string_equal(ctl_rpc_error(2, "etcdserver: too many requests").text,
						"etcdserver: too many requests");
	assert_string_equal(ctl_rpc_error(2, "etcdserver: unknown method").text,
						"rpc error: code = Unknown desc = etcdserver: unknown method");
	assert_string_equal(ctl_rpc_error(99, "x").text, "rpc error: code = Code(99) desc = x");
	assert_string_equal(ctl_rpc_error(4, "x").text, "context deadline exceeded");
	assert_int_equal(ctl_rpc_error(4, "x").status, RUSD_DEADLINE_EXCEEDED);
	assert_string_equal(ctl_rpc_error(2, "context deadline exceeded").text,
						"context deadline exceeded");
}

/* Classifies the only error in the Status response of member 7. */
static MemberErrors
reported(const char *text)
{
	char *errors[] = {ctl_printf("%s", text)};

	return member_errors(
		&(Etcdserverpb__StatusResponse){.header = &(Etcdserverpb__ResponseHeader){.member_id = 7},
										.n_errors = 1,
										.errors = errors});
}

static void
status_responses_are_classified(void **state)
{
	MemberErrors own = reported("memberID:7 alarm:NOSPACE ");
	MemberErrors other = reported("memberID:77 alarm:NOSPACE ");

	(void) state;
	assert_true(own.is_ill && own.has_nospace && own.has_own_nospace);
	assert_true(!other.is_ill && other.has_nospace && !other.has_own_nospace);
	assert_false(reported("memberID:7 alarm:CORRUPT ").has_nospace);
	assert_false(reported("etcdserver: no leader").is_ill);
	assert_true(reported("its disk is full").is_disk_full);
	assert_true(reported("full: what exists goes on").is_degraded);
	assert_true(reported("full: only what frees space goes on").is_full);
	assert_false(reported("full: only what frees space goes on").is_degraded);
	assert_non_null(reported("the witness does not answer").witness);
	assert_null(reported("the witness does not answer").unfit);
	assert_non_null(reported("waiting for a snapshot from the leader; other advice").unfit);
}

static void
released_warnings_are_recognized(void **state)
{
	static const struct
	{
		const char *text;
		WitnessWarning kind;
	} warnings[] = {
		{"this member serves alone: new writes are on its disk only", WARNING_SERVES_ALONE},
		{"waiting for a member that may have acknowledged writes which this member lacks",
		 WARNING_AWAITS_MEMBER},
		{"the witness does not answer", WARNING_WITNESS_AWAY},
		{"found a problem with the witness", WARNING_WITNESS_PROBLEM},
		{"waiting for ReadIndex response took too long, retrying", WARNING_OTHER},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(warnings); i++)
		assert_int_equal(witness_warning(warnings[i].text), warnings[i].kind);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_status_is_recognized),
		cmocka_unit_test(released_texts_are_recognized),
		cmocka_unit_test(other_versions_may_differ),
		cmocka_unit_test(fragments_and_quotations_are_not_recognized),
		cmocka_unit_test(texts_are_those_of_etcdctl),
		cmocka_unit_test(status_responses_are_classified),
		cmocka_unit_test(released_warnings_are_recognized),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

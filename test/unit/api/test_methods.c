/*
 * test_methods.c
 *	  The rows of rpc/methodlist.h against etcd's own table of methods, and against the rules that say who may call what.
 *
 * test/unit/api/test_methods.c
 */
#include "rusd.h"

#include "api/rpc/methods.h"
#include "rpc.pb-c.h"

#include "../fixtures/cmocka_all.h"

#define LINE_MAX_BYTES 1024

/* AUTH-51 to AUTH-54, all methods but those whose rights depend on the request. */
static const struct
{
	Rights rights;
	const char *methods;
} rules[] = {
	{RIGHTS_NOBODY, " Authenticate Check List grpc.health.v1.Health/Watch "},
	{RIGHTS_VISITOR, " AuthStatus "},
	{RIGHTS_OWN, " UserGet RoleGet "},
	{RIGHTS_ADMIN,
	 " AuthEnable AuthDisable UserAdd UserDelete UserChangePassword UserGrantRole UserRevokeRole "
	 "UserList "
	 "RoleAdd RoleDelete RoleGrantPermission RoleRevokePermission RoleList Compact MemberAdd "
	 "MemberRemove "
	 "MemberUpdate MemberPromote Defragment Snapshot Hash HashKV MoveLeader Downgrade "},
	{RIGHTS_USER, " Status MemberList LeaseGrant "},
	{RIGHTS_KEYS,
	 " Range RangeStream Put DeleteRange Txn Watch LeaseRevoke LeaseKeepAlive LeaseLeases "
	 "Lock Unlock Campaign Proclaim Leader Observe Resign "},
};

static void
expect_rights(const RpcMethod *method)
{
	char name[64];
	char whole[128];

	snprintf(name, sizeof(name), " %s ", method->method);
	snprintf(whole, sizeof(whole), " %s/%s ", method->service, method->method);
	for (size_t i = 0; i < lengthof(rules); i++)
		if (strstr(rules[i].methods, name) != NULL || strstr(rules[i].methods, whole) != NULL)
		{
			assert_int_equal(method_rights(method->number, NULL), rules[i].rights);
			return;
		}
	fail_msg("no rule says who may call %s", method->method);
}

static void
expect_messages(const RpcMethod *method, const char *streaming)
{
	static const char *const names[] = {[MESSAGES_UNARY] = "unary",
										[MESSAGES_SERVER_STREAM] = "server",
										[MESSAGES_BIDI_STREAM] = "bidi"};

	assert_string_equal(names[method->messages], streaming);
}

/*
 * Each method in the list, apart from rusd's own, which are for administrators, is one of etcd's, with the same request and the
 * same streams.
 */
static void
test_every_method(void **state)
{
	static const char *const own[] = {
		"/rusdpb.Follow/Take",        "/rusdpb.Admin/Usage",      "/rusdpb.Admin/Activity",
		"/rusdpb.Admin/Traffic",      "/rusdpb.Admin/Cancel",     "/rusdpb.Admin/Terminate",
		"/rusdpb.Admin/Figures",      "/rusdpb.Admin/Upgrade",    "/rusdpb.Admin/FinishUpgrade",
		"/rusdpb.Admin/Declare",      "/rusdpb.Admin/AddLearner", "/rusdpb.Admin/BudgetSet",
		"/rusdpb.Admin/BudgetRemove", "/rusdpb.Admin/BudgetList", "/rusdpb.Admin/Locks",
		"/rusdpb.Follow/Users",       "/rusdpb.Follow/Roles"};
	FILE *file = fopen("test/conformance/etcd-methods.tsv", "r");
	char line[LINE_MAX_BYTES];
	int found = 0;

	(void) state;
	for (size_t i = 0; i < lengthof(own); i++)
		assert_int_equal(method_rights(method_find(own[i])->number, NULL), RIGHTS_ADMIN);
	assert_int_equal(method_rights(method_find("/rusdpb.Admin/RevisionTimes")->number, NULL),
					 RIGHTS_USER);
	if (file == NULL)
		fail_msg("test/conformance cannot be read: run from the top of the tree");
	while (fgets(line, sizeof(line), file) != NULL)
	{
		char path[128], request[128], streaming[16];
		const RpcMethod *method;

		if (line[0] == '#' ||
			sscanf(line, "%*s %*s %127s %127s %*s %15s", path, request, streaming) != 3 ||
			(method = method_find(path)) == NULL)
			continue;
		found++;
		assert_string_equal(method->request->name, request);
		expect_messages(method, streaming);
		if (method->number != METHOD_ALARM && method->number != METHOD_LEASE_TIME_TO_LIVE)
			expect_rights(method);
	}
	fclose(file);
	assert_int_equal(method_rights(METHOD_FOLLOW_LOGIN, NULL), RIGHTS_NOBODY);
	assert_int_equal(found, METHOD_COUNT - (int) lengthof(own) - 2);
}

static void
test_rights_by_request(void **state)
{
	Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
	Etcdserverpb__LeaseTimeToLiveRequest lease = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;

	(void) state;
	assert_int_equal(method_rights(METHOD_ALARM, &alarm), RIGHTS_USER);
	alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
	assert_int_equal(method_rights(METHOD_ALARM, &alarm), RIGHTS_ADMIN);
	alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
	assert_int_equal(method_rights(METHOD_ALARM, &alarm), RIGHTS_ADMIN);
	assert_int_equal(method_rights(METHOD_LEASE_TIME_TO_LIVE, &lease), RIGHTS_USER);
	lease.keys = true;
	assert_int_equal(method_rights(METHOD_LEASE_TIME_TO_LIVE, &lease), RIGHTS_KEYS);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_method),
		cmocka_unit_test(test_rights_by_request),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

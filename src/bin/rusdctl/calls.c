/*
 * calls.c
 *	  How commands call a server.
 *
 * src/bin/rusdctl/calls.c
 */
#include "rusd_fe.h"

#include "ctl.h"
#include "follow.pb-c.h"

#include <poll.h>
#include <stdarg.h>
#include <unistd.h>

/* The range of the pause before a retry. */
#define PAUSE_MIN_NS (25 * NS_PER_MS)
#define PAUSE_MAX_NS (2 * NS_PER_S)
/* Calls per round trip of ctl_try_all().  Each takes about 2 kB of the server's memory. */
#define BATCH_CALLS 512
/* For RpcMethod.is_serial: the last call of a batch must not time out behind the others. */
#define SERIAL_BATCH_CALLS 8

/* The connection of ctl_attempt(). */
static Failover shared = {.is_impatient = true};

/*
 * [ctl-22] Exponential backoff with jitter, by a factor that delays the end of a short outage little.
 * Only a while without retries resets it, so that an endpoint that fails right after each success
 * causes no busy loop.  A `deadline` other than 0 keeps half of its time for further attempts.
 */
static void
back_off(int64_t deadline)
{
	static thread_local int64_t pause, ended;
	int64_t now = client_now(), wait;

	pause = now - ended > PAUSE_MAX_NS ? 0 : Min(Max(pause, PAUSE_MIN_NS) * 5 / 4, PAUSE_MAX_NS);
	wait = pause - now % (pause / 4 + 1);
	if (deadline != 0)
		wait = Min(wait, (deadline - now) / 2);
	(void) poll(NULL, 0, (int) (Max(wait, PAUSE_MIN_NS) / NS_PER_MS));
	ended = client_now();
}

void
ctl_pause(void)
{
	back_off(0);
}

static void *
receive_reply(Rpc *rpc, const RpcMethod *method, CtlError *error)
{
	ProtobufCMessage *message;
	char *text;
	GrpcCode code = client_receive(rpc, &message, &text);

	if (ctl.debug)
		fprintf(stderr, "debug: %s: status %d%s%s\n", method->path, code, text != NULL ? ", " : "",
				text != NULL ? text : "");
	if (code == GRPC_OK)
		ctl_keep(message);
	else
		*error = ctl_rpc_error(code, text != NULL ? text : "out of memory");
	free(text);
	return message;
}

/* Does the call take time in proportion to the store?  Keepalive pings still detect a dead server. */
static bool
is_long_call(const RpcMethod *method, const ProtobufCMessage *request)
{
	return method == &hashkv_method || method == &defragment_method ||
		   (method == &compact_method &&
			((const Etcdserverpb__CompactionRequest *) request)->physical) ||
		   (method == &usage_method && !((const Rusdpb__UsageRequest *) request)->live_only);
}

static void *
call_once(Client *client, const RpcMethod *method, const ProtobufCMessage *request, CtlError *error)
{
	bool is_unlimited = is_long_call(method, request) && !is_given("command-timeout");
	int64_t timeout = is_unlimited ? INT64_MAX / 2 : ctl.command_timeout;

	return receive_reply(client_send(client, method, request, timeout), method, error);
}

bool
ctl_log_in(Client *client, const RpcMethod *method, const Access *access, CtlError *error)
{
	Etcdserverpb__AuthenticateRequest request = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
	const Etcdserverpb__AuthenticateResponse *reply;

	request.name = (char *) (uintptr_t) access->user;
	request.password = (char *) (uintptr_t) access->password;
	/* etcd 3.4 would refuse the login if the old token came with it */
	client_set_token(client, NULL);
	reply = call_once(client, method, &request.base, error);
	if (reply != NULL)
		client_set_token(client, reply->token);
	return reply != NULL;
}

static bool
authenticate(Client *client, const Access *access, CtlError *error)
{
	if (ctl_log_in(client, &authenticate_method, access, error) ||
		error->status == RUSD_AUTH_NOT_ENABLED)
		return true;
	/* This is a standby.  It needs no token if its source has none, or if its version is older. */
	return error->status == RUSD_NOT_CONNECTED &&
		   (ctl_log_in(client, &follow_login_method, access, error) ||
			error->code == GRPC_FAILED_PRECONDITION || error->code == GRPC_UNIMPLEMENTED);
}

bool
ctl_is_old_token(const Client *client, Status status)
{
	const Access *access = client_owner(client);

	/*
	 * The server also sends this error to a user who is known by a certificate.  Such a user has no
	 * access->user, so this case does not check it.
	 */
	if (status == RUSD_AUTH_OLD_REVISION)
		return access->jwt_token == NULL;
	return access->user != NULL && access->jwt_token == NULL &&
		   (status == RUSD_INVALID_AUTH_TOKEN || status == RUSD_USER_EMPTY);
}

/*
 * Repeats the call if our token was refused.  That is safe, because the server has not carried out
 * the refused call (CLIENT-4).
 */
void *
ctl_try(Client *client, const RpcMethod *method, const ProtobufCMessage *request, CtlError *error)
{
	const Access *access = client_owner(client);
	void *reply = call_once(client, method, request, error);

	if (reply != NULL || !ctl_is_old_token(client, error->status))
		return reply;
	if (access->user != NULL && !authenticate(client, access, error))
		return NULL;
	return call_once(client, method, request, error);
}

/* Returns false and sets *outage if the server is unreachable or too slow. */
static bool
call_batch(Client *client, const RpcMethod *method, Call *const *calls, size_t count,
		   CtlError *outage)
{
	Rpc *rpcs[BATCH_CALLS];
	bool is_up = true;

	Assert(count <= BATCH_CALLS);
	for (size_t i = 0; i < count; i++)
		rpcs[i] = client_send(client, method, calls[i]->request, ctl.command_timeout);
	for (size_t i = 0; i < count; i++)
	{
		CtlError *error = &calls[i]->error;

		calls[i]->reply = receive_reply(rpcs[i], method, error);
		if (calls[i]->reply == NULL && error->is_transient)
		{
			*outage = *error;
			is_up = false;
		}
	}
	return is_up;
}

/* Like ctl_try(), for a batch, which it overwrites. */
static bool
call_batch_with_login(Client *client, const RpcMethod *method, Call **calls, size_t count,
					  CtlError *outage)
{
	const Access *access = client_owner(client);
	size_t refused = 0;

	if (!call_batch(client, method, calls, count, outage))
		return false;
	for (size_t i = 0; i < count; i++)
		if (calls[i]->reply == NULL && ctl_is_old_token(client, calls[i]->error.status))
			calls[refused++] = calls[i];
	return refused == 0 || ((access->user == NULL || authenticate(client, access, outage)) &&
							call_batch(client, method, calls, refused, outage));
}

void
ctl_try_all(Client *client, const RpcMethod *method, Call *calls, size_t count)
{
	CtlError outage = {0};
	bool is_up = true;
	size_t limit = method->is_serial ? SERIAL_BATCH_CALLS : BATCH_CALLS, next = 0;

	while (next < count && is_up)
	{
		Call *batch[BATCH_CALLS];
		size_t size = 0;

		for (; next < count && size < limit; next++)
			if (calls[next].reply == NULL)
				batch[size++] = &calls[next];
		is_up = call_batch_with_login(client, method, batch, size, &outage);
	}
	/* Each further batch would only wait for its own timeout. */
	for (; next < count; next++)
		calls[next].error = outage;
}

void
ctl_prefetch(const RpcMethod *method, Call *calls, size_t count)
{
	Assert(method->repeatable);
	if (shared.client != NULL)
		ctl_try_all(shared.client, method, calls, count);
}

void
ctl_know_password(Access *access)
{
	if (access->jwt_token != NULL || access->user == NULL || access->password != NULL)
		return;
	reserve_input(access->connect.cacert, "the CA bundle");
	reserve_input(access->connect.cert, "the certificate");
	reserve_input(access->connect.key, "the private key");
	/* Each later login needs the password, but our caller may release what ctl_alloc() returns. */
	access->password = strdup(access->password_file != NULL ? read_password(access->password_file)
															: ask_password(access->question));
	if (access->password == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
}

Client *
ctl_open(const char *endpoint, CtlError *error)
{
	return ctl_open_as(&ctl.access, endpoint, ctl.dial_timeout, error);
}

Client *
ctl_open_as(Access *access, const char *endpoint, int64_t timeout_ns, CtlError *error)
{
	char *text;
	Client *client;
	const char *who = NULL;
	bool is_transient, is_strange;

	ctl_know_password(access);
	client = client_open(endpoint, &access->connect, timeout_ns, &is_transient, &is_strange, &text);
	if (ctl.debug)
		fprintf(stderr, "debug: %s: %s\n", endpoint, client != NULL ? "connected" : text);
	if (client == NULL)
	{
		if (is_strange)
			who = diagnose_endpoint(endpoint, &access->connect);
		*error = (CtlError){
			.text = who != NULL ? who : ctl_printf("%s", text != NULL ? text : "out of memory"),
			.code = GRPC_UNAVAILABLE,
			.exit_status = EXIT_BAD_CONNECTION,
			.is_transient = is_transient && who == NULL};
		free(text);
		return NULL;
	}
	client_set_owner(client, access);
	if (access->jwt_token != NULL)
		client_set_token(client, access->jwt_token);
	if (access->jwt_token != NULL || access->user == NULL || authenticate(client, access, error))
		return client;
	error->exit_status = EXIT_BAD_CONNECTION;
	client_close(client);
	return NULL;
}

/* ---- failover ---- */

void
failover_reset(Failover *f)
{
	f->failures = f->rounds = 0;
}

void
failover_drop(Failover *f, const CtlError *why)
{
	bool is_first = f->failures++ == 0;
	/* An endpoint that has accepted a connection may serve later. */
	bool is_transient = f->client != NULL || why->is_transient;

	if (is_first || f->client != NULL)
	{
		f->error = *why;
		f->has_connected = f->client != NULL;
	}
	else if (!f->has_connected)
		ctl_error_append(&f->error, why);
	f->error.is_transient |= is_transient;
	if (f->error.text != f->text)
		snprintf(f->text, sizeof(f->text), "%s", f->error.text);
	f->error.text = f->text;
	client_close(f->client);
	f->client = NULL;
	f->current = (f->current + 1) % f->count;
}

/*
 * The rest of the round shares the time, so that a silent endpoint leaves some to those behind it.
 * None gets less than its part of --command-timeout, because a login or a prompt may have taken the
 * rest.
 */
static int64_t
dial_timeout(const Failover *f, int64_t deadline)
{
	int64_t share = Max((deadline - client_now()) / (int64_t) (f->count - f->failures),
						ctl.command_timeout / (int64_t) f->count);

	return deadline != 0 ? Min(ctl.dial_timeout, share) : ctl.dial_timeout;
}

Client *
failover_connect(Failover *f, int64_t deadline)
{
	if (f->endpoints == NULL)
	{
		f->endpoints = ctl.endpoints;
		f->count = ctl.endpoint_count;
	}
	while (f->client == NULL)
	{
		const void *mark = ctl_mark();
		CtlError why;

		if (f->failures == f->count)
		{
			f->failures = 0;
			f->rounds++;
			if (!f->error.is_transient || client_now() + PAUSE_MIN_NS >= deadline)
				return NULL;
		}
		if (f->failures == 0 && f->rounds > 0)
			back_off(deadline);
		f->client = ctl_open_as(f->access != NULL ? f->access : &ctl.access,
								f->endpoints[f->current], dial_timeout(f, deadline), &why);
		if (f->client == NULL)
			failover_drop(f, &why);
		ctl_release(mark);
	}
	if (f->wants_whole_history)
		client_want_whole_history(f->client);
	return f->client;
}

bool
failover_is_locked_out(const Failover *f)
{
	return !f->error.is_transient &&
		   (f->error.status == RUSD_AUTH_FAILED || f->error.status == RUSD_NO_PASSWORD_USER);
}

/* The copy outlives `f`. */
static CtlError
failover_error(const Failover *f)
{
	CtlError error = f->error;

	error.text = ctl_printf("%s", error.text);
	return error;
}

void *
failover_call(Failover *f, const RpcMethod *method, const ProtobufCMessage *request,
			  int64_t deadline, CtlError *error)
{
	for (failover_reset(f); failover_connect(f, deadline) != NULL; failover_drop(f, error))
	{
		void *reply = ctl_try(f->client, method, request, error);
		bool is_learner = reply == NULL && error->status == RUSD_NOT_SUPPORTED_FOR_LEARNER;

		/* A write may have been applied (CLIENT-2), unless a learner has refused it (CLIENT-3). */
		if (reply != NULL || !(method->repeatable ? error->is_transient : is_learner))
			return reply;
		if (f->is_impatient &&
			(error->status == RUSD_DEADLINE_EXCEEDED || (is_learner && f->count == 1)))
			return NULL;
	}
	*error = failover_error(f);
	return NULL;
}

Client *
ctl_await(const char *endpoint, CtlError *error)
{
	static _Atomic int64_t end;
	Failover f = {.endpoints = (char *[]){ctl_printf("%s", endpoint)}, .count = 1};

	if (end == 0)
		end = client_now() + ctl.command_timeout;
	if (failover_connect(&f, end) == NULL)
		*error = failover_error(&f);
	return f.client;
}

void *
ctl_ask(const char *endpoint, const RpcMethod *method, const ProtobufCMessage *request,
		CtlError *error)
{
	Client *client = ctl_await(endpoint, error);
	void *reply = client != NULL ? ctl_try(client, method, request, error) : NULL;

	client_close(client);
	return reply;
}

void *
ctl_attempt(const RpcMethod *method, const ProtobufCMessage *request, CtlError *error)
{
	if (ctl.command_timeout > 0)
		return failover_call(&shared, method, request, client_now() + ctl.command_timeout, error);
	*error = ctl_rpc_error(GRPC_DEADLINE_EXCEEDED, "");
	return NULL;
}

void *
ctl_call(const RpcMethod *method, const ProtobufCMessage *request)
{
	CtlError error;
	void *reply = ctl_attempt(method, request, &error);

	if (reply == NULL && strncmp(method->path, "/rusdpb.", 8) == 0 &&
		error.code == GRPC_UNIMPLEMENTED)
		ctl_fail(EXIT_ERROR, NOT_RUSD);
	if (reply == NULL)
		ctl_fail(error.exit_status, "%s", error.text);
	return reply;
}

/* ---- the methods of the API ---- */

/*
 * Several methods share a descriptor, because their answers have the same fields.  Changes of
 * users, roles and authentication are all answered with a header alone.  Changes of an existing
 * member are answered with the list of members.
 *
 * A call of a `repeatable` method may be sent again to another member if one cannot serve
 * (CLIENT-1).  That is right for methods that only read, and for a few more:
 *
 *   Alarm        to remove an alarm twice has the same effect as once
 *   LeaseGrant   the first lease may exist, but nobody uses it, and it ends by itself
 *   LeaseRevoke  the second answer may be that the lease is unknown
 *
 * Usage only reads, but is not repeatable.  It may take an hour, so if its server stops, the user
 * must learn that at once.
 *
 * Follow/Take may be sent again, because the new cluster skips what it already has.
 */
#define METHOD(name, path_, message, ...)                                                          \
	const RpcMethod name##_method = {.path = path_, .reply = &message##__descriptor, ##__VA_ARGS__}
#define API(name, method, message, ...)                                                            \
	METHOD(name, "/etcdserverpb." method, etcdserverpb__##message, ##__VA_ARGS__)
#define OWN(name, method, message, ...)                                                            \
	METHOD(name, "/rusdpb." method, rusdpb__##message, ##__VA_ARGS__)

API(range, "KV/Range", range_response, .repeatable = true);
API(put, "KV/Put", put_response);
API(delete, "KV/DeleteRange", delete_range_response);
API(txn, "KV/Txn", txn_response);
API(compact, "KV/Compact", compaction_response);
API(authenticate, "Auth/Authenticate", authenticate_response);
API(status, "Maintenance/Status", status_response, .repeatable = true);
API(hashkv, "Maintenance/HashKV", hash_kvresponse, .repeatable = true);
API(snapshot, "Maintenance/Snapshot", snapshot_response, .repeatable = true);
API(defragment, "Maintenance/Defragment", defragment_response);
API(alarm, "Maintenance/Alarm", alarm_response, .repeatable = true);
API(move_leader, "Maintenance/MoveLeader", move_leader_response);
API(downgrade, "Maintenance/Downgrade", downgrade_response);
API(member_list, "Cluster/MemberList", member_list_response, .repeatable = true);
API(member_add, "Cluster/MemberAdd", member_add_response);
API(member_remove, "Cluster/MemberRemove", member_update_response);
API(member_update, "Cluster/MemberUpdate", member_update_response);
API(member_promote, "Cluster/MemberPromote", member_update_response);
API(lease_grant, "Lease/LeaseGrant", lease_grant_response, .repeatable = true);
API(lease_revoke, "Lease/LeaseRevoke", lease_revoke_response, .repeatable = true);
API(lease_time, "Lease/LeaseTimeToLive", lease_time_to_live_response, .repeatable = true);
API(lease_list, "Lease/LeaseLeases", lease_leases_response, .repeatable = true);
API(watch, "Watch/Watch", watch_response, .needs_leader = true);
API(lease_keep_alive, "Lease/LeaseKeepAlive", lease_keep_alive_response, .needs_leader = true);
API(auth_enable, "Auth/AuthEnable", auth_enable_response);
API(auth_disable, "Auth/AuthDisable", auth_enable_response);
API(auth_status, "Auth/AuthStatus", auth_status_response, .repeatable = true);
API(user_add, "Auth/UserAdd", auth_enable_response);
API(user_delete, "Auth/UserDelete", auth_enable_response);
API(user_get, "Auth/UserGet", auth_user_get_response, .repeatable = true);
API(user_list, "Auth/UserList", auth_user_list_response, .repeatable = true);
API(user_passwd, "Auth/UserChangePassword", auth_enable_response);
API(user_grant_role, "Auth/UserGrantRole", auth_enable_response);
API(user_revoke_role, "Auth/UserRevokeRole", auth_enable_response);
API(role_add, "Auth/RoleAdd", auth_enable_response);
API(role_delete, "Auth/RoleDelete", auth_enable_response);
API(role_get, "Auth/RoleGet", auth_role_get_response, .repeatable = true);
API(role_list, "Auth/RoleList", auth_role_list_response, .repeatable = true);
API(role_grant, "Auth/RoleGrantPermission", auth_enable_response);
API(role_revoke, "Auth/RoleRevokePermission", auth_enable_response);
OWN(follow_take, "Follow/Take", take_response, .repeatable = true);
METHOD(follow_login, "/rusdpb.Follow/Login", etcdserverpb__authenticate_response);
OWN(follow_users, "Follow/Users", names_response, .repeatable = true);
OWN(follow_roles, "Follow/Roles", names_response, .repeatable = true);
OWN(usage, "Admin/Usage", usage_response);
OWN(activity, "Admin/Activity", activity_response, .repeatable = true);
OWN(locks, "Admin/Locks", locks_response, .repeatable = true);
OWN(traffic, "Admin/Traffic", traffic_response, .repeatable = true);
OWN(cancel, "Admin/Cancel", end_response, .is_serial = true);
OWN(terminate, "Admin/Terminate", end_response, .is_serial = true);
OWN(figures, "Admin/Figures", figures_response, .repeatable = true);
OWN(revision_times, "Admin/RevisionTimes", revision_times_response, .repeatable = true);
OWN(upgrade, "Admin/Upgrade", upgrade_response, .repeatable = true);
OWN(finish_upgrade, "Admin/FinishUpgrade", upgrade_response);
OWN(budget_set, "Admin/BudgetSet", budget_response);
OWN(budget_remove, "Admin/BudgetRemove", budget_response);
OWN(budget_list, "Admin/BudgetList", budget_list_response, .repeatable = true);
METHOD(declare, "/rusdpb.Admin/Declare", rusdpb__declare_response);
METHOD(learner_add, "/rusdpb.Admin/AddLearner", etcdserverpb__member_add_response);

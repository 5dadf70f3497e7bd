/*
 * lease.c
 *	  The commands about leases.
 *
 * src/bin/rusdctl/lease.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../common/jsontext.h"
#include "base/port/fork.h"
#include "ctl.h"

/* ==== renewals ==== */

/*
 * The lease is renewed when a third of its remaining time is over.  If an endpoint answers too
 * slowly, another one is asked.  The lease counts as lost when its whole time has passed since we
 * sent the last renewal that succeeded.  The server does not end it before that.
 */

typedef struct Renewals
{
	int64_t lease;
	int64_t until; /* the lease lives at least until this time of client_now() */
	Failover failover;
	Rpc *stream;     /* is NULL if there is no connection */
	bool is_refused; /* the server will not renew the lease, however often it is asked */
	bool is_patient; /* a refused password is tried until the lease ends */
} Renewals;

/* Waits for an answer.  If there is none by the deadline, drops the connection and returns NULL. */
static ProtobufCMessage *
await_answer(Renewals *r, int64_t deadline)
{
	ProtobufCMessage *answer;
	GrpcCode code = GRPC_DEADLINE_EXCEEDED;
	const char *why = "";

	while ((answer = rpc_next_message(r->stream)) == NULL && !rpc_ended(r->stream, &code, &why) &&
		   client_now() < deadline)
		client_wait(r->failover.client, NULL, 0, deadline);
	if (answer == NULL)
	{
		CtlError error = ctl_rpc_error(code, why);

		/* Does the server refuse it for lack of rights, and would refuse a new token too? */
		r->is_refused = (code == GRPC_INVALID_ARGUMENT || code == GRPC_PERMISSION_DENIED ||
						 code == GRPC_UNAUTHENTICATED) &&
						!ctl_is_old_token(r->failover.client, error.status);
		/* The last attempts get almost no time, and must not hide what the server has said. */
		if (error.status == RUSD_DEADLINE_EXCEEDED && r->failover.error.status != RUSD_OK)
			error = r->failover.error;
		rpc_close(r->stream);
		r->stream = NULL;
		failover_drop(&r->failover, &error);
	}
	return answer;
}

/* Returns NULL if the lease has ended before it could be renewed, or if the server refuses. */
static ProtobufCMessage *
renew_all(Renewals *r)
{
	Etcdserverpb__LeaseKeepAliveRequest request = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;

	request.id = r->lease;
	/* The lease is at stake, so only a refusal ends the attempts early. */
	while (!r->is_refused && client_now() < r->until)
	{
		ProtobufCMessage *answer;
		int64_t now;

		if (failover_connect(&r->failover, r->until) == NULL && !r->is_patient &&
			failover_is_locked_out(&r->failover))
			break;
		if (r->failover.client == NULL)
			continue;
		if (r->stream == NULL &&
			(r->stream = rpc_open(r->failover.client, &lease_keep_alive_method)) == NULL)
			ctl_fail(EXIT_ERROR, "out of memory");
		now = client_now();
		rpc_send(r->stream, &request.base);
		/* Leave half of the time for other endpoints. */
		if ((answer = await_answer(r, now + (r->until - now) / 2)) != NULL)
		{
			r->failover.error.status = RUSD_OK;
			r->until = now + ((Etcdserverpb__LeaseKeepAliveResponse *) answer)->ttl * NS_PER_S;
			return answer;
		}
	}
	return NULL;
}

/*
 * Renews the lease again and again, and passes each answer to tell().  Returns NULL when tell()
 * returns false.  If the lease cannot be renewed in time, returns the reason.
 */
static const char *
keep_alive(Renewals *r, bool (*tell)(const Etcdserverpb__LeaseKeepAliveResponse *, int64_t until))
{
	ProtobufCMessage *answer;
	bool goes_on = true;
	int64_t next;

	while (goes_on)
	{
		const void *mark = ctl_mark();

		answer = renew_all(r);
		if (answer == NULL)
			return ctl_printf("%s", r->failover.text);
		goes_on = tell((Etcdserverpb__LeaseKeepAliveResponse *) answer, r->until);
		protobuf_c_message_free_unpacked(answer, NULL);
		ctl_release(mark);
		/* Wait until the next renewal is due, or until the connection is lost. */
		next = client_now() + (r->until - client_now()) / 3;
		while (goes_on && client_now() < next &&
			   !rpc_ended(r->stream, &(int){0}, &(const char *){NULL}))
			client_wait(r->failover.client, NULL, 0, next);
	}
	rpc_close(r->stream);
	client_close(r->failover.client);
	return NULL;
}

/* ---- renewals by another process ---- */

static void
keeper_expire(int signal_number)
{
	(void) signal_number;
	_exit(0);
}

/* Ends this process when the lease may expire, even in the middle of a connection or a login. */
static void
keeper_expire_at(int64_t until)
{
	int64_t left_us = Max((until - client_now()) / 1000, 1);
	struct itimerval timer = {.it_value = {left_us / 1000000, left_us % 1000000}};
	sigset_t alarm_only;

	sigemptyset(&alarm_only);
	sigaddset(&alarm_only, SIGALRM);
	(void) signal(SIGALRM, keeper_expire);
	sigprocmask(SIG_UNBLOCK, &alarm_only, NULL);
	if (setitimer(ITIMER_REAL, &timer, NULL) != 0)
		_exit(EXIT_ERROR);
}

static bool
is_alive(const Etcdserverpb__LeaseKeepAliveResponse *reply, int64_t until)
{
	keeper_expire_at(until);
	return reply->ttl > 0;
}

void
keeper_start(Program *keeper, int64_t lease, int64_t until, bool is_patient)
{
	Renewals r = {.lease = lease, .until = until, .is_patient = is_patient};
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) != 0)
		ctl_fail(EXIT_ERROR, "could not create a pipe: %s", strerror(errno));
	keeper->pid = fork_process(DIES_WITH_PARENT);
	if (keeper->pid == 0)
	{
		/*
		 * Close all connections of the command in this process.  Otherwise they would stay open
		 * after the command has closed them.  The pipe is closed when this process ends, which
		 * tells the command.
		 */
		if (dup2(ends[1], STDERR_FILENO + 1) < 0)
			_exit(EXIT_ERROR);
		closefrom(STDERR_FILENO + 2);
		keeper_expire_at(until);
		if (keep_alive(&r, is_alive) != NULL && failover_is_locked_out(&r.failover))
			ctl_complain("could not renew the lease: %s", r.failover.text);
		_exit(0);
	}
	close(ends[1]);
	keeper->fd = ends[0];
	if (keeper->pid < 0)
		ctl_fail(EXIT_ERROR, "could not start a process: %s", strerror(errno));
}

bool
keeper_end(Program *keeper)
{
	int status = -1;

	(void) kill(keeper->pid, SIGKILL); /* has no effect if the process has ended by itself */
	(void) waitpid(keeper->pid, &status, 0);
	close(keeper->fd);
	return status != 0;
}

/* ==== lease grant, revoke, timetolive, list, keep-alive ==== */

/*
 * For these commands etcdctl does not print the messages of the API, but structs of its client
 * library.  So the output here differs from that of other commands.  In json the fields of the
 * header stand beside the others.  In protobuf only the header is printed.
 */

/* ---- output ---- */

/* Prints the header of an answer and more fields.  In json, the caller adds the closing brace. */
static void
print_beginning(const Etcdserverpb__ResponseHeader *header, const Field *more, size_t count)
{
	static const Etcdserverpb__ResponseHeader none = ETCDSERVERPB__RESPONSE_HEADER__INIT;
	Field fields[HEADER_FIELDS];

	header_fields(fields, header);
	if (ctl.format == OUTPUT_FIELDS)
	{
		print_fields(fields, lengthof(fields));
		print_fields(more, count);
	}
	else if (ctl.format == OUTPUT_PROTOBUF)
		print_protobuf(header != NULL ? &header->base : &none.base, false);
	else if (ctl.format == OUTPUT_JSON)
	{
		putchar('{');
		print_json_fields(fields, lengthof(fields));
		putchar(',');
		print_json_fields(more, count);
	}
}

/* Prints an answer about one lease: `sentence` for people, and otherwise the fields. */
static void
print_lease(const Etcdserverpb__ResponseHeader *header, const Field *fields, size_t count,
			const char *sentence)
{
	Table table = table_for(fields, count);

	print_beginning(header, fields, count);
	if (ctl.format == OUTPUT_SIMPLE)
		puts(sentence);
	else if (ctl.format == OUTPUT_JSON)
		puts("}");
	else if (ctl.format == OUTPUT_TABLE)
	{
		table_add_fields(&table, fields, count);
		print_table(&table);
	}
}

static void
print_time(const Etcdserverpb__LeaseTimeToLiveResponse *r, bool with_keys)
{
	Field fields[] = {{"LEASE", "ID", "id", FIELD_LEASE, (uint64_t) r->id},
					  {NULL, "TTL", "ttl", FIELD_SIGNED, (uint64_t) r->ttl},
					  {"TTL", "GrantedTTL", "granted-ttl", FIELD_SIGNED, (uint64_t) r->grantedttl},
					  {"REMAINING", NULL, NULL, FIELD_SIGNED, (uint64_t) r->ttl},
					  {"KEY", NULL, NULL, FIELD_BYTES}};
	Field *key = &fields[lengthof(fields) - 1];
	Table table = table_for(fields, lengthof(fields));

	if (ctl.format == OUTPUT_SIMPLE && r->grantedttl == 0 && r->ttl == -1)
	{
		printf("lease %s already expired\n", lease_id(r->id));
		return;
	}
	print_beginning(r->header, fields, lengthof(fields));
	switch (ctl.format)
	{
		case OUTPUT_SIMPLE:
			printf("lease %s granted with TTL(%" PRId64 "s), remaining(%" PRId64 "s)%s",
				   lease_id(r->id), r->grantedttl, r->ttl, with_keys ? ", attached keys([" : "");
			for (size_t i = 0; i < r->n_keys; i++)
			{
				fputs(i > 0 ? " " : "", stdout);
				fwrite(r->keys[i].data, 1, r->keys[i].len, stdout);
			}
			puts(with_keys ? "])" : "");
			break;
		case OUTPUT_FIELDS:
			for (size_t i = 0; i < r->n_keys; i++)
				printf("\"Key\" : %s\n", quoted(r->keys[i].data, r->keys[i].len));
			break;
		case OUTPUT_JSON:
			fputs(r->n_keys > 0 ? ",\"keys\":" : ",\"keys\":null", stdout);
			for (size_t i = 0; i < r->n_keys; i++)
			{
				putchar(i == 0 ? '[' : ',');
				json_print_base64(r->keys[i].data, r->keys[i].len);
			}
			puts(r->n_keys > 0 ? "]}" : "}");
			break;
		case OUTPUT_PROTOBUF:
			break;
		case OUTPUT_TABLE:
			for (size_t i = 0; i < Max(r->n_keys, 1); i++)
			{
				key->bytes = i < r->n_keys ? r->keys[i] : (ProtobufCBinaryData){0};
				table_add_fields(&table, fields, lengthof(fields));
			}
			print_table(&table);
	}
}

static void
print_leases(const Etcdserverpb__LeaseLeasesResponse *r)
{
	Table table = table_begin((const char *const[]){"LEASE"}, 1);

	print_beginning(r->header, NULL, 0);
	if (ctl.format == OUTPUT_SIMPLE)
		printf("found %zu leases\n", r->n_leases);
	else if (ctl.format == OUTPUT_JSON)
		printf("\"leases\":[");
	for (size_t i = 0; i < r->n_leases; i++)
	{
		int64_t id = r->leases[i]->id;

		if (ctl.format == OUTPUT_SIMPLE)
			puts(lease_id(id));
		else if (ctl.format == OUTPUT_FIELDS)
			printf("\"ID\" : %s\n", ctl.hex ? lease_id(id) : signed_decimal(id));
		else if (ctl.format == OUTPUT_JSON)
			printf("%s{\"id\":%" PRId64 "}", i > 0 ? "," : "", id);
		else if (ctl.format == OUTPUT_TABLE)
			table_add(&table, (const char *const[]){lease_id(id)});
	}
	if (ctl.format == OUTPUT_JSON)
		puts("]}");
	else if (ctl.format == OUTPUT_TABLE)
		print_table(&table);
}

/* ---- commands ---- */

static bool with_keys, once;

static Flag timetolive_flags[] = {{"keys", FLAG_BOOL, &with_keys, "also list the attached keys"},
								  {0}};

static Flag keep_alive_flags[] = {
	{"once", FLAG_BOOL, &once, "renew once, and fail if the lease does not exist"}, {0}};

/* Reads the id of a lease, in hexadecimal.  Ends the program if it is not a number. */
static int64_t
lease_argument(const char *text)
{
	int64_t id;
	const char *why;

	if (!parse_int(text, 16, &id, &why))
		ctl_fail(EXIT_BAD_ARGS, "bad lease ID arg (%s), expecting ID in Hex", why);
	return id;
}

static int
run_grant(int argc, char **argv)
{
	Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
	const Etcdserverpb__LeaseGrantResponse *reply;
	CtlError why;

	if (argc != 1)
		ctl_fail(EXIT_BAD_ARGS, "lease grant command needs TTL argument");
	if (!parse_int(argv[0], 10, &request.ttl, &why.text))
		ctl_fail(EXIT_BAD_ARGS, "bad TTL (%s)", why.text);
	reply = ctl_attempt(&lease_grant_method, &request.base, &why);
	if (reply == NULL)
		ctl_fail(why.exit_status, "failed to grant lease (%s)", why.text);
	print_lease(
		reply->header,
		(const Field[]){{"LEASE", "ID", "ID", FIELD_LEASE, (uint64_t) reply->id},
						{"TTL", "TTL", "TTL", FIELD_SIGNED, (uint64_t) reply->ttl},
						{NULL, NULL, "Error", FIELD_TEXT, .text = reply->error}},
		3, ctl_printf("lease %s granted with TTL(%" PRId64 "s)", lease_id(reply->id), reply->ttl));
	return 0;
}

static int
run_revoke(int argc, char **argv)
{
	Etcdserverpb__LeaseRevokeRequest request = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
	const void *reply;
	CtlError why;

	if (argc != 1)
		ctl_fail(EXIT_BAD_ARGS, "lease revoke command needs 1 argument");
	request.id = lease_argument(argv[0]);
	reply = ctl_attempt(&lease_revoke_method, &request.base, &why);
	if (reply == NULL)
		ctl_fail(why.exit_status, "failed to revoke lease (%s)", why.text);
	print_change(reply, (Field){"REVOKED", NULL, NULL, FIELD_LEASE, (uint64_t) request.id},
				 ctl_printf("lease %s revoked", lease_id(request.id)));
	return 0;
}

/* As in etcdctl, every failure ends the program with EXIT_BAD_CONNECTION. */
static void *
lease_ask(const RpcMethod *method, const ProtobufCMessage *request)
{
	CtlError why;
	void *reply = ctl_attempt(method, request, &why);

	if (reply == NULL)
		ctl_fail(EXIT_BAD_CONNECTION, "%s", why.text);
	return reply;
}

static int
run_timetolive(int argc, char **argv)
{
	Etcdserverpb__LeaseTimeToLiveRequest request = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;

	if (argc != 1)
		ctl_fail(EXIT_BAD_ARGS, "lease timetolive command needs lease ID as argument");
	request.id = lease_argument(argv[0]);
	request.keys = with_keys;
	print_time(lease_ask(&lease_time_method, &request.base), with_keys);
	return 0;
}

static int
lease_run_list(int argc, char **argv)
{
	Etcdserverpb__LeaseLeasesRequest request = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;

	(void) argv;
	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS, "lease list command accepts no arguments");
	print_leases(lease_ask(&lease_list_method, &request.base));
	return 0;
}

static void
print_gone(int64_t id)
{
	if (ctl.format == OUTPUT_SIMPLE)
		printf("lease %s expired or revoked.\n", lease_id(id));
}

static bool
tell_result(const Etcdserverpb__LeaseKeepAliveResponse *reply, int64_t until)
{
	(void) until;
	/* As etcdctl does, drop a line rather than lose the lease to a reader that has stalled. */
	if (reply->ttl > 0 && !once && poll(&(struct pollfd){STDOUT_FILENO, POLLOUT}, 1, 0) == 0)
		return true;
	if (reply->ttl > 0)
	{
		print_lease(reply->header,
					(const Field[]){{"LEASE", "ID", "ID", FIELD_LEASE, (uint64_t) reply->id},
									{"TTL", "TTL", "TTL", FIELD_SIGNED, (uint64_t) reply->ttl}},
					2,
					ctl_printf("lease %s keepalived with TTL(%" PRId64 ")", lease_id(reply->id),
							   reply->ttl));
		if (fflush(stdout) != 0)
			leave(0); /* leave() notices the error again and reports it */
	}
	else if (once)
		ctl_fail(EXIT_BAD_CONNECTION, "etcdserver: requested lease not found");
	else
		print_gone(reply->id);
	return reply->ttl > 0 && !once;
}

static int
run_keep_alive(int argc, char **argv)
{
	Renewals r = {.until = client_now() + ctl.command_timeout};
	const char *why;

	if (argc != 1)
		ctl_fail(EXIT_BAD_ARGS, "lease keep-alive command needs lease ID as argument");
	r.lease = lease_argument(argv[0]);
	why = keep_alive(&r, tell_result);
	if (why != NULL && (once || !r.is_refused))
		ctl_fail(EXIT_BAD_CONNECTION, "%s", why);
	/* etcdctl takes a refusal for the end of the lease, and does not say why. */
	if (why != NULL)
	{
		ctl_complain("%s", why);
		print_gone(r.lease);
	}
	return 0;
}

const Command lease_group[] = {
	{"grant", "TTL", "Create a lease that expires after TTL seconds", run_grant,
	 .details = "Prints the ID for put --lease.  When the lease expires, its keys are deleted."},
	{"keep-alive", "ID", "Keep a lease alive", run_keep_alive, keep_alive_flags,
	 "Runs until interrupted, or until the lease expires or is revoked."},
	{"list", "", "List the leases", lease_run_list},
	{"revoke", "ID", "Revoke a lease and delete its keys", run_revoke},
	{"timetolive", "ID", "Show the remaining TTL of a lease", run_timetolive, timetolive_flags},
	{0}};

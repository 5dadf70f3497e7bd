/*
 * lock.c
 *	  Locks and elections: lock, elect.
 *
 * src/bin/rusdctl/lock.c
 */
#include "rusd_fe.h"

#include <signal.h>
#include <unistd.h>

#include "base/port/fork.h"
#include "ctl.h"
#include "supervise.h"
#include "watcher.h"

#define DEFAULT_CLAIM_TTL 60
/* A member that is cut off sends no events, so a holder also reads its key this often. */
#define RECHECK_NS (10 * NS_PER_S)

typedef struct Claim
{
	int64_t lease;
	char *key;
	/* when this key was found to be the oldest; later owners get higher revisions */
	int64_t revision;
	Program keeper; /* the process that renews the lease; it ends when the lease is lost */
	pid_t sentinel; /* the process that kills the keeper when the key is deleted, or 0 */
} Claim;

/* ==== a place in the queue ==== */

/*
 * Each client watches only the next older key.  So when the holder of the lock deletes its key,
 * only one client wakes up and not all.
 *
 * Each client has a key NAME/LEASE, where LEASE is the id of its lease.  The lease is renewed as
 * long as the command runs.  If the client dies, the lease ends and the key disappears, so others
 * do not wait for long.  Any client that follows the same rules can take part.
 */

/* ---- giving up the key ---- */

/* Revokes the lease, which deletes the key.  On failure both may still exist. */
static const char *
claim_revoke(Claim *claim)
{
	Etcdserverpb__LeaseRevokeRequest request = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
	CtlError why;

	if (claim->sentinel > 0)
		(void) kill(claim->sentinel, SIGKILL);
	if (!keeper_end(&claim->keeper))
		return NULL;
	request.id = claim->lease;
	if (ctl_attempt(&lease_revoke_method, &request.base, &why) != NULL ||
		why.status == RUSD_LEASE_NOT_FOUND)
		return NULL;
	return why.text;
}

/* If this fails, the key disappears when its lease ends. */
static bool
claim_release(Claim *claim)
{
	const char *why = claim_revoke(claim);

	if (why != NULL)
		ctl_complain("%s remains until its lease expires (%s)", claim->key, why);
	return why == NULL;
}

does_not_return static void
claim_give_up(Claim *claim, int status, const char *why)
{
	(void) claim_revoke(claim); /* if this fails too, the user still sees the first error */
	ctl_fail(status, "%s", why);
}

/* ---- requests ---- */

static void *
claim_ask(Claim *claim, const RpcMethod *method, const ProtobufCMessage *request)
{
	CtlError why;
	void *reply = ctl_attempt(method, request, &why);

	if (reply == NULL)
		claim_give_up(claim, why.exit_status, why.text);
	return reply;
}

/* Makes a request for the key below NAME/ that was created first or last, depending on `order`. */
static Etcdserverpb__RangeRequest *
make_claim_range(const char *name, Etcdserverpb__RangeRequest__SortOrder order)
{
	Etcdserverpb__RangeRequest *r = ctl_alloc(sizeof(*r));

	etcdserverpb__range_request__init(r);
	prefix_range(ctl_printf("%s/", name), &r->key, &r->range_end);
	r->limit = 1;
	r->sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE;
	r->sort_order = order;
	return r;
}

static Etcdserverpb__RangeRequest
own_key(const Claim *claim)
{
	Etcdserverpb__RangeRequest r = ETCDSERVERPB__RANGE_REQUEST__INIT;

	r.key = (ProtobufCBinaryData){strlen(claim->key), (uint8_t *) claim->key};
	return r;
}

/*
 * If the answer is lost, sends the same transaction to another endpoint.  If the first attempt has
 * created the key, the second one returns it.
 */
static int64_t
make_key(Claim *claim, const char *value)
{
	Etcdserverpb__RangeRequest get = own_key(claim);
	Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
	Etcdserverpb__Compare is_new = ETCDSERVERPB__COMPARE__INIT;
	Etcdserverpb__RequestOp success = ETCDSERVERPB__REQUEST_OP__INIT;
	Etcdserverpb__RequestOp failure = ETCDSERVERPB__REQUEST_OP__INIT;
	Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
	RpcMethod method = txn_method;
	const Etcdserverpb__TxnResponse *reply;

	put.key = is_new.key = get.key;
	put.value = (ProtobufCBinaryData){strlen(value), (uint8_t *) (uintptr_t) value};
	put.lease = claim->lease;
	is_new.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE;
	is_new.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION;
	success.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
	success.request_put = &put;
	failure.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
	failure.request_range = &get;
	txn.n_compare = txn.n_success = txn.n_failure = 1;
	txn.compare = (Etcdserverpb__Compare *[]){&is_new};
	txn.success = (Etcdserverpb__RequestOp *[]){&success};
	txn.failure = (Etcdserverpb__RequestOp *[]){&failure};
	method.repeatable = true;
	reply = claim_ask(claim, &method, &txn.base);
	return reply->succeeded ? reply->header->revision
							: reply->responses[0]->response_range->kvs[0]->create_revision;
}

/* ---- waiting ---- */

/*
 * Waits until the key is deleted.  Also returns if a compaction may have removed the deletion from
 * the history.  So the caller must check again which key is the oldest.
 */
static void
await_deletion(Claim *claim, const Mvccpb__KeyValue *kv)
{
	Watch *watch = ctl_alloc(sizeof(*watch));
	WatchNews news;

	etcdserverpb__watch_create_request__init(&watch->request);
	watch->request.key = kv->key;
	watch->request.start_revision = claim->revision + 1;
	watcher_add(watch);
	for (;;)
	{
		struct pollfd others[] = {{.fd = interrupt_fd(), .events = POLLIN},
								  {.fd = claim->keeper.fd, .events = POLLIN}};

		if (!watcher_next(&news, others, lengthof(others)))
			claim_give_up(claim, EXIT_ERROR,
						  others[0].revents != 0 ? "context canceled" : "session expired");
		if (news.watch != watch) /* the news belong to an earlier watch */
			continue;
		if (news.over != NULL && news.answer->compact_revision == 0)
			claim_give_up(claim, EXIT_ERROR, news.over);
		if (news.over != NULL)
			return;
		for (size_t i = 0; i < news.answer->n_events; i++)
			if (news.answer->events[i]->type == MVCCPB__EVENT__EVENT_TYPE__DELETE)
				return;
	}
}

/* Returns when the key may have changed after `revision`, the watch has ended, or time is up. */
static void
await_change(Client *client, ProtobufCBinaryData key, int64_t revision)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
	int64_t limit = client_now() + RECHECK_NS;
	Rpc *stream = rpc_open(client, &watch_method);
	ProtobufCMessage *response;

	create.key = key;
	create.start_revision = revision + 1;
	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
	request.create_request = &create;
	Check(stream != NULL);
	ctl_pause(); /* the stream may fail again and again */
	rpc_send(stream, &request.base);
	/* The first response only confirms or refuses the watch. */
	for (int count = 0; count < 2 && client_now() < limit; count += response != NULL)
		if ((response = rpc_next_message(stream)) != NULL)
			ctl_keep(response);
		else if (rpc_ended(stream, &(int){0}, &(const char *){NULL}))
			break;
		else
			client_wait(client, NULL, 0, limit);
	rpc_close(stream);
}

/* [ctl-5] Only a linearizable read proves the loss.  In an outage, the lease decides. */
static void
guard_own_key(Claim *claim, int64_t created)
{
	Etcdserverpb__RangeRequest get = own_key(claim);
	const Etcdserverpb__RangeResponse *reply = claim_ask(claim, &range_method, &get.base);
	Failover f = {0};

	if (reply->n_kvs == 0 || reply->kvs[0]->create_revision != created)
		claim_give_up(claim, EXIT_ERROR, "session expired");
	if ((claim->sentinel = fork_process(DIES_WITH_PARENT)) < 0)
		claim_give_up(claim, EXIT_ERROR, "could not start a process");
	if (claim->sentinel > 0)
		return;
	closefrom(STDERR_FILENO + 1);
	for (const void *mark = ctl_mark();; ctl_release(mark))
		if ((reply = failover_call(&f, &range_method, &get.base, 0, &(CtlError){0})) == NULL)
			ctl_pause();
		else if (reply->n_kvs > 0 && reply->kvs[0]->create_revision == created)
			await_change(f.client, get.key, reply->header->revision);
		else
			_exit(kill(claim->keeper.pid, SIGKILL) != 0);
}

static void
await_turn(Claim *claim, const char *name, int64_t created)
{
	Etcdserverpb__RangeRequest *older =
		make_claim_range(name, ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND);

	older->max_create_revision = created - 1;
	for (;;)
	{
		const Etcdserverpb__RangeResponse *reply = claim_ask(claim, &range_method, &older->base);

		claim->revision = reply->header->revision;
		if (reply->n_kvs == 0)
			break;
		await_deletion(claim, reply->kvs[0]);
	}
	guard_own_key(claim, created);
}

/*
 * Returns a new lease.  Waits until there is a cluster to grant it, however long that takes, as
 * etcdctl does: a program that is to run under the lock must not be left out because members are
 * just being restarted.  *asked becomes a time before the lease began.
 */
static const Etcdserverpb__LeaseGrantResponse *
grant_lease(int64_t ttl, int64_t *asked)
{
	Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
	struct pollfd interrupt = {.fd = interrupt_fd(), .events = POLLIN};
	bool is_told = false;

	request.ttl = ttl;
	for (;;)
	{
		CtlError why;
		const Etcdserverpb__LeaseGrantResponse *lease;

		*asked = client_now();
		lease = ctl_attempt(&lease_grant_method, &request.base, &why);
		if (lease != NULL)
			return lease;
		/* What no other attempt can mend is told before the time of this one is over. */
		if (client_now() - *asked < ctl.command_timeout / 2 || ctl.command_timeout <= 0)
			ctl_fail(why.exit_status, "%s", why.text);
		if (poll(&interrupt, 1, 0) > 0)
			ctl_fail(EXIT_ERROR, "context canceled");
		if (!is_told)
			ctl_complain("waiting for the cluster (%s)", why.text);
		is_told = true;
	}
}

/*
 * Creates a key below NAME/, and waits until it is the oldest key there.  Then this program has the
 * lock, or has won the election.  On failure deletes the key and ends the program.  `ttl` is in
 * seconds.
 */
static void
claim_take(Claim *claim, const char *name, const char *value, int64_t ttl, bool is_patient)
{
	const Etcdserverpb__LeaseGrantResponse *lease;
	int64_t asked;

	/* blocks the signals, so that an interrupt cannot end us before the lease is revoked */
	(void) interrupt_fd();
	lease = grant_lease(ttl, &asked);
	*claim = (Claim){.lease = lease->id, .key = ctl_printf("%s/%" PRIx64, name, lease->id)};
	keeper_start(&claim->keeper, lease->id, asked + lease->ttl * NS_PER_S, is_patient);
	await_turn(claim, name, make_key(claim, value));
}

/* Waits for an interrupt.  Returns false if the lease or the key is lost before. */
static bool
claim_hold(const Claim *claim)
{
	struct pollfd fds[] = {{.fd = interrupt_fd(), .events = POLLIN},
						   {.fd = claim->keeper.fd, .events = POLLIN}};

	while (poll(fds, lengthof(fds), -1) < 0 && errno == EINTR)
		;
	return fds[0].revents != 0;
}

/* Prints our key and its value, as etcdctl does when it has got the lock or won the election. */
static void
claim_print(Claim *claim)
{
	Etcdserverpb__RangeRequest get = own_key(claim);
	const Etcdserverpb__RangeResponse *reply = claim_ask(claim, &range_method, &get.base);
	int why;

	if (reply->n_kvs == 0)
		claim_give_up(claim, EXIT_ERROR, "session expired");
	if (!print_encoded(&reply->base))
		print_range(reply);
	if (fflush(stdout) == 0)
		return;
	why = errno;
	(void) claim_release(claim);
	errno = why;
	leave(EXIT_IO);
}

/* ==== lock ==== */

#define DEFAULT_TTL 10

static int64_t ttl = DEFAULT_TTL;

Flag lock_flags[] = {
	{"ttl", FLAG_INT, &ttl, "seconds until the lock is released if this process dies", "10"}, {0}};

static int
run_locked(Claim *claim, char **argv)
{
	const char *error = NULL;
	bool has_ended, released;
	int status;

	if (setenv("ETCD_LOCK_KEY", claim->key, 1) != 0 ||
		setenv("ETCD_LOCK_REV", ctl_printf("%" PRId64, claim->revision), 1) != 0)
		ctl_fail(EXIT_ERROR, "out of memory");
	/*
	 * rusdctl must hold the lock until the program ends, so an interrupt does not end rusdctl.  The
	 * terminal also sends the interrupt to the program, which usually ends it.
	 */
	status = supervise(argv, claim->keeper.fd, &error, &has_ended);
	released = has_ended && claim_release(claim);
	if (error != NULL)
		ctl_fail(status, "%s", error);
	return released ? 0 : EXIT_ERROR;
}

int
run_lock(int argc, char **argv)
{
	Claim claim;

	if (argc == 0)
		ctl_fail(EXIT_BAD_ARGS,
				 "lock takes a lock name argument and an optional command to execute");
	/* A program may finish its work within the TTL, so a new password does not terminate it early. */
	claim_take(&claim, argv[0], "", ttl > 0 ? ttl : DEFAULT_CLAIM_TTL, argc > 1);
	if (argc > 1)
		return run_locked(&claim, argv + 1);
	claim_print(&claim);
	if (!claim_hold(&claim))
		claim_give_up(&claim, EXIT_ERROR, "session expired");
	return claim_release(&claim) ? 0 : EXIT_ERROR;
}

/* ==== elect ==== */

/*
 * Each candidate has a key below the name of the election.  The one with the oldest key is the
 * leader.
 */

static bool listens;

Flag elect_flags[] = {{"listen", FLAG_BOOL, &listens,
					   "observe the election: print each leader and its proposal", .letter = 'l'},
					  {0}};

/* ---- printing who leads ---- */

typedef struct Observed
{
	const char *name;
	ProtobufCBinaryData leader; /* the leader's key, from malloc(), or NULL if there is no leader */
	int64_t revision;           /* the store's revision when we last asked who leads */
} Observed;

/* Remembers and prints a leader, in the same form as the answer to a get, but without a count. */
static void
elect_tell(Observed *o, Etcdserverpb__ResponseHeader *header, Mvccpb__KeyValue *kv)
{
	Etcdserverpb__RangeResponse shown = ETCDSERVERPB__RANGE_RESPONSE__INIT;

	free(o->leader.data);
	o->leader = (ProtobufCBinaryData){kv->key.len, malloc(Max(kv->key.len, 1))};
	if (o->leader.data == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	memcpy(o->leader.data, kv->key.data, kv->key.len);
	shown.header = header;
	shown.kvs = &kv;
	shown.n_kvs = 1;
	if (!print_encoded(&shown.base))
		print_range(&shown);
	if (fflush(stdout) != 0)
		leave(EXIT_IO);
}

static void
elect_look(Observed *o)
{
	const Etcdserverpb__RangeRequest *oldest =
		make_claim_range(o->name, ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND);
	const Etcdserverpb__RangeResponse *reply = ctl_call(&range_method, &oldest->base);

	free(o->leader.data);
	o->leader.data = NULL;
	o->revision = reply->header->revision;
	if (reply->n_kvs > 0)
		elect_tell(o, reply->header, reply->kvs[0]);
}

/* Returns true if a compaction has ended the watch, and the caller must begin again. */
static bool
observe(const Etcdserverpb__RangeRequest *all, Observed *o)
{
	static Watch watch;
	struct pollfd interrupt = {.fd = interrupt_fd(), .events = POLLIN};
	const void *mark = ctl_mark();
	WatchNews news;

	elect_look(o);
	etcdserverpb__watch_create_request__init(&watch.request);
	watch.request.key = all->key;
	watch.request.range_end = all->range_end;
	watch.request.start_revision = o->revision + 1;
	watcher_add(&watch);
	while (watcher_next(&news, &interrupt, 1))
	{
		if (news.over != NULL && news.answer->compact_revision == 0)
			ctl_fail(EXIT_ERROR, "%s", news.over);
		if (news.over != NULL)
			return true;
		for (size_t i = 0; i < news.answer->n_events; i++)
		{
			Mvccpb__KeyValue *kv = news.answer->events[i]->kv;
			bool is_leader = o->leader.data != NULL && kv->key.len == o->leader.len &&
							 memcmp(kv->key.data, o->leader.data, kv->key.len) == 0;

			/* Events of other candidates are ignored. */
			if (kv->mod_revision <= o->revision)
				continue;
			if (news.answer->events[i]->type != MVCCPB__EVENT__EVENT_TYPE__DELETE)
			{
				if (is_leader || o->leader.data == NULL)
					elect_tell(o, news.answer->header, kv);
			}
			else if (is_leader)
				elect_look(o);
		}
		ctl_release(mark);
	}
	return false;
}

/* ---- the command ---- */

int
run_elect(int argc, char **argv)
{
	Observed observed = {0};
	Claim claim;

	if (argc < 1 || argc > 2)
		ctl_fail(EXIT_BAD_ARGS,
				 "elect takes one election name argument and an optional proposal argument");
	if (listens && argc == 2)
		ctl_fail(EXIT_BAD_ARGS, "proposal given but -l is set");
	if (!listens && argc == 1)
		ctl_fail(EXIT_BAD_ARGS, "no proposal argument but -l not set");
	observed.name = argv[0];
	if (listens)
	{
		const Etcdserverpb__RangeRequest *all =
			make_claim_range(argv[0], ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE);

		while (observe(all, &observed))
			;
		return 0;
	}
	claim_take(&claim, argv[0], argv[1], DEFAULT_CLAIM_TTL, false);
	claim_print(&claim);
	if (!claim_hold(&claim))
		claim_give_up(&claim, EXIT_ERROR, "elect: session expired");
	return claim_release(&claim) ? 0 : EXIT_ERROR;
}

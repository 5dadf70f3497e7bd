/*
 * follow.c
 *	  follow: live migration, which replicates an old cluster to a new one and then cuts over.
 *
 * src/bin/rusdctl/follow/follow.c
 */
#include "rusd_fe.h"

#include <sys/random.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "../advise.h"
#include "follow.h"

/*
 * The command copies a snapshot of the old cluster, then the changes that a watch reports.  Watches
 * do not report leases, users or compactions, so it polls those periodically and at the switch.
 *
 * Every revision has at least one change, so the changes alone show how far replication has come.
 * Watch progress requests are not used: etcd before 3.5.8 may respond before it has sent the
 * changes that the response covers.
 */

/* A change waits this long to be batched with later ones. */
#define BATCH_DELAY_NS (2 * NS_PER_MS)
#define POLL_INTERVAL_NS (10 * NS_PER_S)
/* Between lease polls, wait this many times the duration of the last one, and at least a second. */
#define LEASE_POLL_FACTOR 20
#define REPORT_INTERVAL_NS (30 * NS_PER_S)
/* Each connection is verified, so a standby tries all endpoints at most this often. */
#define RECONNECT_INTERVAL_NS (500 * NS_PER_MS)
/* While the old members stop, this bounds the time in which a change of users goes unseen. */
#define USERS_POLL_MS 10
/* The --stop-command with which the operator stops the old members. */
#define STOP_BY_HAND "true"

static struct
{
	const char *from, *cacert, *cert, *key, *directory, *stop_command, *dest_user;
	bool is_switch, is_lost, skips_hash_check;
} options = {.cacert = "", .cert = "", .key = "", .directory = ".", .dest_user = ""};

Flag follow_flags[] = {
	{"dest-user", FLAG_SECRET, &options.dest_user,
	 "NAME[:PASSWORD] for the new cluster, if it refuses the other credentials"},
	{"from", FLAG_LIST, &options.from, "endpoints of the old cluster, comma-separated"},
	{"from-cacert", FLAG_TEXT, &options.cacert, "CA bundle for verifying the old cluster",
	 "--cacert"},
	{"from-cert", FLAG_TEXT, &options.cert,
	 "client certificate for the old cluster; requires --from-key", "--cert"},
	{"from-key", FLAG_TEXT, &options.key, "private key for --from-cert", "--key"},
	{"lost", FLAG_BOOL, &options.is_lost,
	 "with --switch, without --from: the old cluster is permanently lost"},
	{"skip-hash-check", FLAG_BOOL, &options.skips_hash_check,
	 "with --switch: allow a hash mismatch caused by a restore with --bump-revision"},
	{"snapshot-dir", FLAG_TEXT, &options.directory,
	 "temporary directory for the old cluster's snapshot", "."},
	{"stop-command", FLAG_TEXT, &options.stop_command,
	 "required with --switch: shell command that stops all old members; true waits for you"},
	{"switch", FLAG_BOOL, &options.is_switch, "cut over to the new cluster"},
	{0}};

static struct
{
	int timer;
	/* revision and sub-revision of the last watch event */
	int64_t main;
	uint64_t sub;
	bool has_begun;           /* a connection to the old cluster has been verified */
	int64_t round_began;      /* when the first endpoint was last tried */
	int64_t polled_at;        /* last poll of leases, users and compaction */
	int64_t leases_polled_at; /* last poll of leases */
	int64_t lease_poll_ns;    /* duration of that poll */
	int64_t reported_at;      /* last progress report */
} state;

/*
 * Returns the path for a temporary snapshot.  It contains the old cluster's ID, so that it cannot
 * collide with one of the user's backups.
 */
static const char *
snapshot_path(const char *purpose)
{
	return ctl_printf("%s/follow-%" PRIx64 "%s.db", options.directory, target.source_id, purpose);
}

/* The path for snapshots after the first.  Several commands may share the directory. */
static const char *
scratch_path(void)
{
	return snapshot_path(
		ctl_printf("-%" PRIx64 "%s", target.id, options.is_switch ? "-switch" : ""));
}

/* ==== the old cluster ==== */

/* The outcome of connecting to each address of an endpoint. */
typedef struct ProbeResult
{
	bool is_refused; /* an address refused the connection: no server listens there */
	/* error from an address that neither accepted nor refused: a server may be there */
	const char *inconclusive_error;
	/* error from an address that this machine cannot reach at all */
	const char *unreachable_error;
} ProbeResult;

static void
record_probe_error(ProbeResult *result, int error, const char *why)
{
	if (error == ECONNREFUSED || error == ENOENT)
		result->is_refused = true;
	/* This machine may lack IPv6, so the error says nothing about the server. */
	else if (error == ENETUNREACH || error == EADDRNOTAVAIL || error == EAFNOSUPPORT)
		result->unreachable_error = ctl_printf("%s", why);
	else
		result->inconclusive_error = ctl_printf("%s", why);
}

/*
 * Returns NULL if no server listens at the endpoint, or else an error message.  Only a refused
 * connection is proof: a server at an unresponsive address may still serve other clients.
 * *is_up says whether a server is known to be there.
 */
static const char *
check_endpoint_down(const char *endpoint, bool *is_up)
{
	ProbeResult result = {0};
	bool is_accepted = false;
	Connection c;

	if (!connection_resolve(&c, endpoint, false, client_now() + ctl.dial_timeout))
		record_probe_error(&result, 0, c.error);
	/* An accepted connection proves that a server is there, so skip the TLS handshake. */
	c.tls = false;
	for (const struct addrinfo *at = c.addresses; at != NULL && !is_accepted; at = at->ai_next)
	{
		is_accepted =
			connection_open(&c, at, &ctl.access.connect, "h2", client_now() + ctl.dial_timeout);
		if (!is_accepted)
			record_probe_error(&result, c.connect_errno, c.error);
	}
	connection_free(&c);
	*is_up = is_accepted;
	if (is_accepted)
		return ctl_printf("%s still answers", endpoint);
	if (result.inconclusive_error == NULL && result.is_refused)
		return NULL;
	return ctl_printf("could not determine whether a member still runs: %s",
					  result.inconclusive_error != NULL ? result.inconclusive_error
														: result.unreachable_error);
}

/*
 * Compacts the new cluster to the old one's compaction revision, found by binary search.  HashKV
 * would report that revision, but reads all data.
 */
static void
sync_compaction(void)
{
	const void *mark = ctl_mark();
	int64_t low = Max(target.compacted, 1);
	int64_t high = target.revision;
	bool is_known = high <= low || !source_is_compacted(low);

	while (!is_known && high - low > 1 && source.client != NULL)
	{
		int64_t middle = low + (high - low) / 2;

		if (source_is_compacted(middle))
			low = middle;
		else
			high = middle;
	}
	if (!is_known && source.client != NULL)
		target_compact(high);
	ctl_release(mark);
}

/* ==== replication ==== */

static void
forward_events(const Etcdserverpb__WatchResponse *response)
{
	source_check_header(response->header);
	/* The next connection finds out whether the new cluster can still catch up. */
	if (response->canceled)
		source_drop(
			(CtlError){response->compact_revision != 0
						   ? "the watch was canceled by a compaction"
						   : ctl_printf("the watch was canceled: %s", response->cancel_reason),
					   .status = server_status(response->cancel_reason)});
	for (size_t i = 0; i < response->n_events; i++)
	{
		const Mvccpb__Event *event = response->events[i];
		const Mvccpb__KeyValue *kv = event->kv;
		EntryVersion version = {.main = kv->mod_revision, .key_length = (uint32_t) kv->key.len};

		if (kv->mod_revision <= target.queued_revision)
			continue;
		state.sub = kv->mod_revision == state.main ? state.sub + 1 : 0;
		state.main = kv->mod_revision;
		version.sub = state.sub;
		if (event->type == MVCCPB__EVENT__EVENT_TYPE__DELETE)
			version.is_tombstone = true;
		else
		{
			version.create_revision = kv->create_revision;
			version.version = kv->version;
			version.lease = kv->lease;
			version.value_length = (uint32_t) kv->value.len;
		}
		target_add_version(&version, kv->key.data, kv->value.data);
	}
	target.queued_revision = Max(target.queued_revision, state.main);
	if (source.has_exact_progress && response->n_events == 0 && !response->created &&
		!response->canceled && response->header != NULL)
		target.queued_revision = Max(target.queued_revision, response->header->revision);
}

static void
set_timer(int64_t ns)
{
	struct itimerspec once = {.it_value = {ns / NS_PER_S, ns % NS_PER_S}};

	if (timerfd_settime(state.timer, 0, &once, NULL) != 0)
		ctl_fail(EXIT_ERROR, "could not create a timer: %s", strerror(errno));
}

/* Batches watch events, and flushes them when state.timer expires, at least once a second. */
static void
replicate_step(void)
{
	struct pollfd fds[] = {{.fd = state.timer, .events = POLLIN},
						   {.fd = interrupt_fd(), .events = POLLIN}};
	bool was_pending = target_has_pending();
	ProtobufCMessage *response = rpc_next_message(source.watch);
	const void *mark = ctl_mark();
	const char *why;
	GrpcCode code;

	if (response != NULL)
	{
		ctl_keep(response);
		forward_events((const Etcdserverpb__WatchResponse *) response);
		if (!was_pending && target_has_pending())
			set_timer(BATCH_DELAY_NS);
	}
	else if (rpc_ended(source.watch, &code, &why))
		source_drop(ctl_rpc_error(code, why));
	else
		client_wait(source.client, fds, lengthof(fds), INT64_MAX);
	ctl_release(mark);
	if (fds[0].revents == 0 && fds[1].revents == 0)
		return;
	/* Flush even without changes: the response shows whether the new cluster was promoted. */
	target_flush();
	if (!was_pending)
		source_ask_progress();
	set_timer(NS_PER_S);
}

static void
poll_leases(void)
{
	int64_t began = client_now();

	follow_leases();
	state.leases_polled_at = client_now();
	state.lease_poll_ns = state.leases_polled_at - began;
}

/* Copies users, leases and compactions. */
static void
sync_metadata(void)
{
	target_flush();
	follow_users(scratch_path());
	if (source.client != NULL)
		poll_leases();
	sync_compaction();
	state.polled_at = client_now();
}

/*
 * Replicates up to `revision`, or until target.is_promoted is set.  Returns false if the connection
 * to the old cluster fails.
 */
static bool
replicate_until(int64_t revision)
{
	while (target.queued_revision < revision && !target.is_promoted && source.client != NULL)
	{
		replicate_step();
		if (client_now() > target.deadline)
			ctl_fail(EXIT_ERROR, "could not fetch the old cluster's last changes");
	}
	target_flush();
	return source.client != NULL;
}

/* ==== connecting ==== */

/*
 * Call once the new cluster follows.  Otherwise a script that ignores the refusal would send its
 * clients to an empty store.
 */
static void
require_stop_command(void)
{
	if (options.is_switch && (options.stop_command == NULL || *options.stop_command == '\0'))
		ctl_fail(
			EXIT_BAD_ARGS,
			"--switch needs --stop-command, a shell command that stops all old members: they "
			"would serve stale reads.  To stop them by hand while writes are blocked, run `%s`",
			advised_text((Advised){"follow", .flags = follow_flags, .omitted = "stop-command",
								   .added = "--stop-command=" STOP_BY_HAND}));
}

/* Makes the first copy, or verifies the existing one.  Returns the same as history_verify(). */
static int64_t
copy_or_verify(void)
{
	const char *path = snapshot_path("");
	bool is_complete = target_begin().revision > 0;

	if (target.is_promoted)
		return 0;
	require_stop_command();
	if (!is_complete && target.revision <= 1)
	{
		if (!source_save(path))
			return 0;
		follow_snapshot(path, false);
		return Max(target.queued_revision, 1);
	}
	/* Resume from the snapshot that an earlier command copied only partly. */
	if (!is_complete && !state.has_begun && access(path, F_OK) == 0)
		follow_snapshot(path, false);
	/* From here on, no entry may claim a revision that was not verified. */
	target.queued_revision = 0;
	return history_verify(scratch_path());
}

/* Opens the watch if the connected endpoint has the right history. */
static void
try_endpoint(void)
{
	int64_t complete_revision;

	/* source_users() checks the version before target_begin() binds the two clusters. */
	if (!source_read() || source_users((CopiedUsers){0}) == NULL)
		return;
	complete_revision = copy_or_verify();
	/* Authentication may have been enabled meanwhile, and must protect the changes since then. */
	if (complete_revision > 0)
		follow_protection(scratch_path());
	/* The read renews a token that has expired meanwhile. */
	if (complete_revision == 0 || !source_read())
		return;
	target.queued_revision = complete_revision;
	state.main = 0;
	state.has_begun = true;
	state.reported_at = 0;
	source_watch(complete_revision);
	set_timer(NS_PER_S);
}

/* The old cluster may be lost, so the changes that arrived before the failure must be kept. */
static void
drain_watch(void)
{
	ProtobufCMessage *response;

	while ((response = rpc_next_message(source.watch)) != NULL)
	{
		forward_events((const Etcdserverpb__WatchResponse *) response);
		protobuf_c_message_free_unpacked(response, NULL);
	}
	target_flush();
	source_end_watch();
}

/*
 * The users cannot be copied any more.  Protecting the new cluster with those that it has could lock
 * its operator out, because they need not include an administrator.
 */
static void
warn_of_stale_users(void)
{
	bool is_protected;

	target_flush();
	is_protected = target_begin().is_enabled;
	if (!target.is_promoted)
		ctl_complain("Warning: the old cluster refuses this command, so the new cluster %s: "
					 "restart the command with valid credentials in --user",
					 is_protected ? "still accepts the previous passwords"
								  : "gives its data to clients without credentials");
}

/*
 * Returns once there is a verified connection or target.is_promoted is set.  Retries forever only
 * without --switch, and after replication has begun.
 */
static void
reconnect(void)
{
	bool retries_forever = state.has_begun && !options.is_switch;
	struct pollfd interrupt = {.fd = interrupt_fd(), .events = POLLIN};
	bool was_refused = false;
	int64_t give_up = 0;
	int64_t warned_at = 0;

	if (source.client == NULL && source.watch != NULL)
		drain_watch();
	for (failover_reset(&source.failover); source.watch == NULL && !target.is_promoted;)
	{
		const void *mark = ctl_mark();
		int64_t now = client_now();

		if (retries_forever && (warned_at == 0 || now - warned_at >= REPORT_INTERVAL_NS))
		{
			ctl_complain("%snot replicating, at revision %" PRId64 ": retrying (%s)",
						 isatty(STDERR_FILENO) ? "\n" : "", target.revision, source.why);
			warned_at = now;
		}
		if (source.failover.failures == 0)
		{
			int64_t pause = state.round_began + RECONNECT_INTERVAL_NS - now;

			if (retries_forever && pause > 0)
				(void) poll(&interrupt, 1, (int) (pause / NS_PER_MS));
			follow_check_interrupts();
			state.round_began = client_now();
			/* The response also shows whether the new cluster was promoted meanwhile. */
			if (state.has_begun)
				target_flush();
		}
		if (source_connect())
			try_endpoint();
		/* The first attempt may have included a copy. */
		if (give_up == 0)
			give_up = Min(client_now() + ctl.command_timeout, target.deadline);
		if (!retries_forever && source.client == NULL && source.failover.failures == 0 &&
			(!source.error.is_transient || client_now() >= give_up))
			ctl_fail(EXIT_BAD_CONNECTION, "%s", source.why);
		/* A refusal before this function may only have meant that a token had expired. */
		if (retries_forever && !was_refused && source.client == NULL && source_wants_credentials())
		{
			was_refused = true;
			warn_of_stale_users();
		}
		ctl_release(mark);
	}
}

/* Polls what the watch does not report and prints progress, each when due. */
static void
run_periodic_tasks(void)
{
	const void *mark = ctl_mark();
	int64_t now = client_now();
	bool at_terminal = isatty(STDERR_FILENO);

	if (now - state.polled_at >= POLL_INTERVAL_NS)
		sync_metadata();
	/* Only the old cluster, which may be lost, knows the TTL of a new lease. */
	else if (target.has_new_lease &&
			 now - state.leases_polled_at >= Max(NS_PER_S, LEASE_POLL_FACTOR * state.lease_poll_ns))
	{
		target_flush();
		poll_leases();
	}
	if (now - state.reported_at >= (at_terminal ? NS_PER_S : REPORT_INTERVAL_NS))
	{
		/* Afterwards target.queued_revision is complete.  A later revision may be partial. */
		target_flush();
		if (!target.is_promoted && source_read())
			fprintf(stderr, "%sfollowing: revision %" PRId64 ", %" PRId64 " behind%s",
					at_terminal ? "\r" : "", target.queued_revision,
					source.revision - target.queued_revision, at_terminal ? "   " : "\n");
		state.reported_at = now;
	}
	ctl_release(mark);
}

/* ==== comparing ==== */

/* Describes the difference, or returns NULL if there is none. */
static const char *
describe_mismatch(const Etcdserverpb__HashKVResponse *old, const Etcdserverpb__HashKVResponse *new)
{
	if (old->header->revision != new->header->revision)
		return ctl_printf("revision %" PRId64 " instead of %" PRId64, new->header->revision,
						  old->header->revision);
	/* Revision 1 is the first one, so a compaction at 0 or at 1 removes nothing. */
	if (Max(old->compact_revision, 1) != Max(new->compact_revision, 1))
		return ctl_printf("compacted at revision %" PRId64 " instead of %" PRId64,
						  new->compact_revision, old->compact_revision);
	if (old->hash != new->hash)
		return ctl_printf("hash %" PRIu32 " instead of %" PRIu32 " at revision %" PRId64, new->hash,
						  old->hash, old->header->revision);
	return NULL;
}

/*
 * The requests specify no revision, or etcd might return a hash cached at an earlier compaction
 * (MAINT-34).
 */
static const char *
compare_once(void)
{
	Rpc *call = follow_hash_begin(source.client, 0);
	const Etcdserverpb__HashKVResponse *new = target_hash(0);
	const char *why;
	const Etcdserverpb__HashKVResponse *old = follow_hash_end(source.client, call, &why);

	if (old == NULL)
		ctl_fail(EXIT_ERROR, "could not get the hash of the old cluster: %s", why);
	source_check_header(old->header);
	if (new != NULL)
		return describe_mismatch(old, new);
	/* This reconnects, and shows whether another command has made the switch. */
	target_flush();
	return target.is_promoted ? NULL : "its hash is not available";
}

/*
 * Retries until the hashes match or --command-timeout expires.  They may differ while a cluster is
 * still compacting (MAINT-32).
 */
static void
compare_hashes(void)
{
	int64_t limit = client_now() + ctl.command_timeout;
	const char *found;

	/*
	 * Each attempt gets the full --command-timeout.  With a shared one, the last attempt could time
	 * out instead of reporting the difference.
	 */
	while (target.deadline = client_now() + ctl.command_timeout, (found = compare_once()) != NULL)
	{
		if (client_now() >= limit)
			ctl_fail(EXIT_ERROR,
					 "the new cluster differs from the old one: %s.  If the old one was ever "
					 "restored with --bump-revision, see --skip-hash-check",
					 found);
		ctl_pause();
	}
}

/* ==== the switch ==== */

/*
 * The switch blocks writes to the old cluster with a CORRUPT alarm (QUOTA-10), and disarms it on
 * failure.  Each run disarms only its own alarm.  Otherwise a failing run could reopen the old
 * cluster for writes while another run promotes the new one.
 *
 * Once --stop-command has started, the alarm stays even on failure.  The command may still be
 * stopping members in the background, and any writes that they accepted would be lost.
 */

/* A switch's alarm has a fake member ID: these 48 bits, followed by 16 random bits. */
#define SWITCH_ALARM_PREFIX (UINT64_C(0x666f6c6c6f77) << 16)

static struct
{
	const char *from;      /* old cluster's endpoints, for suggested commands */
	uint64_t alarm;        /* fake member ID of our alarm */
	bool alarm_requested;  /* our alarm may have been raised */
	bool has_other_alarm;  /* another run's alarm is active */
	bool is_stopping;      /* --stop-command was started */
	bool may_be_promoted;  /* promotion was requested */
	bool is_done;          /* promotion was confirmed */
	int64_t began;         /* when our alarm was first requested */
	int64_t revision;      /* the old cluster's final revision */
	SourceMembers members; /* the endpoints that must be down before the promotion */
	CopiedUsers users;     /* what the new cluster has */
	bool has_stale_users;  /* the old cluster has changed them since */
} cutover;

/* ---- the alarm ---- */

static Etcdserverpb__AlarmRequest
alarm_request(Etcdserverpb__AlarmRequest__AlarmAction action)
{
	Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;

	request.action = action;
	request.memberid = cutover.alarm;
	request.alarm = ETCDSERVERPB__ALARM_TYPE__CORRUPT;
	return request;
}

/* Needs no verified connection, because only the cluster that has our alarm can be affected. */
static bool
disarm(CtlError *why)
{
	Etcdserverpb__AlarmRequest request =
		alarm_request(ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE);
	const Etcdserverpb__AlarmResponse *reply = NULL;

	if (source.client != NULL)
		reply = ctl_try(source.client, &alarm_method, &request.base, why);
	if (reply == NULL)
		reply = ctl_attempt(&alarm_method, &request.base, why);
	if (reply != NULL && reply->header->cluster_id != target.source_id)
		why->text = "another cluster has responded";
	return reply != NULL && reply->header->cluster_id == target.source_id;
}

/* The old cluster has its own endpoints, and may have its own TLS files. */
static const char *
advised_disarm(void)
{
	const struct
	{
		const char *name, *value;
	} own[] = {{"endpoints", cutover.from},
			   {"cacert", options.cacert},
			   {"cert", options.cert},
			   {"key", options.key}};
	Advised disarming = {"alarm disarm", .added = "",
						 .replaced = "discovery-srv discovery-srv-name"};

	for (size_t i = 0; i < lengthof(own); i++)
	{
		if (*own[i].value == '\0')
			continue;
		disarming.added = ctl_printf("%s %s", disarming.added,
									 advised_word(ctl_printf("--%s=", own[i].name), own[i].value));
		disarming.replaced = ctl_printf("%s %s", disarming.replaced, own[i].name);
	}
	return advised_text(disarming);
}

/*
 * At exit without a completed switch, disarms our alarm and prints what to do next.  The alarm
 * stays if the old members may be stopping or the new cluster may have been promoted.
 */
static void
switch_abort(void)
{
	CtlError why;

	if (cutover.is_done)
		return;
	if (cutover.may_be_promoted)
		ctl_complain(
			"The old cluster is stopped, and it is not known whether the new cluster serves "
			"clients.  Read a key from the new cluster.  If the error is \"this cluster follows "
			"another one\", the new cluster has all data, so run `%s`",
			advised_text((Advised){"follow --switch --lost"}));
	else if (cutover.is_stopping)
		ctl_complain("The switch was not made, and the old cluster rejects writes because its "
					 "members may be stopped at any moment.  The new one has all data.  To "
					 "continue, run this command again or, if all old members are down, `%s`.  To "
					 "roll back, make sure that nothing will stop the "
					 "old members, and run `%s`",
					 advised_text((Advised){"follow --switch --lost"}), advised_disarm());
	else if (cutover.alarm_requested && !disarm(&why))
		ctl_complain(
			"The switch was not made.  The alarm could not be disarmed (%s), so the old cluster "
			"rejects writes.  Once its members are up, run `%s`",
			why.text, advised_disarm());
	else if (cutover.has_other_alarm)
		ctl_complain("The switch was not made.  The old cluster rejects writes because of an alarm "
					 "from another switch.  If no other switch is in progress, run `%s`",
					 advised_disarm());
	else
		ctl_complain("The switch was not made: the old cluster remains in service");
}

/* Exits if the old cluster has a real CORRUPT alarm, because its members' data may differ. */
static void
check_alarms(void)
{
	Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
	const Etcdserverpb__AlarmResponse *reply;

	request.alarm = ETCDSERVERPB__ALARM_TYPE__CORRUPT;
	reply = ctl_call(&alarm_method, &request.base);
	for (size_t i = 0; i < reply->n_alarms; i++)
	{
		if (reply->alarms[i]->memberid >> 16 != SWITCH_ALARM_PREFIX >> 16)
			ctl_fail(EXIT_ERROR,
					 "the old cluster has a CORRUPT alarm for member %s: resolve it first",
					 hex_id(reply->alarms[i]->memberid));
		cutover.has_other_alarm = true;
	}
}

/* ---- the switch ---- */

/* Copies users that change despite the alarm.  Returns false if no old member has responded. */
static bool
poll_users(void)
{
	const Etcdserverpb__AuthStatusResponse *old = NULL;
	int64_t deadline = target.deadline;

	(void) poll(NULL, 0, USERS_POLL_MS);
	if (source.client == NULL && source.watch != NULL)
		source_end_watch();
	failover_reset(&source.failover);
	if (source.client != NULL || source_connect())
		old = source_users(cutover.users);
	if (old == NULL && source_wants_credentials())
		ctl_fail(EXIT_ERROR, "the old cluster's users cannot be copied: %s", source.why);
	if (old == NULL)
		return false;
	if (old->authrevision != cutover.users.revision || old->enabled != cutover.users.is_enabled)
	{
		target.deadline = client_now() + ctl.command_timeout;
		/* Only the connection with the watch has been verified. */
		if (source.watch != NULL || history_verify(scratch_path()) > 0)
			follow_users(scratch_path());
		cutover.users = target_begin();
		target.deadline = deadline;
	}
	cutover.has_stale_users = source.client == NULL;
	return true;
}

/* A person gets unlimited time to stop a member, unless --command-timeout was given. */
static void
await_members_down(bool is_by_hand)
{
	const void *mark = ctl_mark();
	size_t announced = SIZE_MAX;

	target.deadline = client_now() + ctl.command_timeout;
	for (;;)
	{
		const char *why = NULL;
		bool is_up = false;
		size_t i = 0;

		while (i < cutover.members.count &&
			   (why = check_endpoint_down(cutover.members.endpoints[i], &is_up)) == NULL)
			i++;
		if (why == NULL)
			return;
		if (is_by_hand && is_up && i != announced)
		{
			ctl_complain("Writes are blocked: stop all old members now (%s)", why);
			announced = i;
		}
		if (is_by_hand && is_up && !is_given("command-timeout"))
			target.deadline = client_now() + ctl.command_timeout;
		if (client_now() >= target.deadline)
			ctl_fail(EXIT_ERROR, "after --stop-command, %s", why);
		for (int64_t end = client_now() + NS_PER_S / 2; poll_users() && client_now() < end;)
			;
		ctl_release(mark);
		follow_check_interrupts();
	}
}

/*
 * Stops the old members and waits until all are down.  Otherwise clients could read stale data from
 * them and renew leases in vain.  A failure of the command is not fatal, because a member may have
 * been stopped already.
 */
static void
stop_members(const char *command)
{
	char *argv[] = {(char[]){"sh"}, (char[]){"-c"}, ctl_printf("%s", command), NULL};
	struct pollfd wait_fds[] = {{.events = POLLIN}, {.fd = interrupt_fd(), .events = POLLIN}};
	const char *why = NULL;
	Program program;

	cutover.users = target_begin();
	/* Members that --from omits accept changes too. */
	source.failover.endpoints = ctl.endpoints = (char **) (uintptr_t) cutover.members.endpoints;
	source.failover.count = ctl.endpoint_count = cutover.members.count;
	cutover.is_stopping = true;
	if (program_start(&program, argv, NULL, 0, &why))
	{
		wait_fds[0].fd = program.fd;
		for (const void *mark = ctl_mark(); poll(wait_fds, lengthof(wait_fds), 0) <= 0;
			 ctl_release(mark))
			(void) poll_users();
		follow_check_interrupts();
		(void) program_end(&program, &why);
	}
	if (why != NULL)
		ctl_complain("--stop-command failed: %s", why);
	await_members_down(strcmp(command, STOP_BY_HAND) == 0);
	if (cutover.has_stale_users)
		ctl_fail(EXIT_ERROR, "the last changes of users could not be copied: restart the old "
							 "members, or repeat those changes after the switch");
}

/* Call before a switch.  `from` is the value of --from, for suggested commands. */
static void
switch_begin(const char *from)
{
	cutover.from = from;
	check_alarms();
	(void) atexit(switch_abort);
	if (getrandom(&cutover.alarm, sizeof(cutover.alarm), 0) != sizeof(cutover.alarm))
		ctl_fail(EXIT_ERROR, "could not generate a random number: %s", strerror(errno));
	cutover.alarm = SWITCH_ALARM_PREFIX | (cutover.alarm & 0xffff);
	/* Clients cannot write while the alarm of another switch is active, so time counts from now. */
	if (cutover.has_other_alarm)
		target.deadline = client_now() + ctl.command_timeout;
}

/*
 * Blocks writes in the old cluster and copies everything, optionally comparing hashes.  Returns
 * false if the connection fails, because all steps must use the same one.
 */
static bool
switch_prepare(bool check_hashes)
{
	Etcdserverpb__AlarmRequest request =
		alarm_request(ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE);
	const Etcdserverpb__AlarmResponse *alarm;

	if (!source_read() || !replicate_until(source.revision))
		return false;
	sync_metadata();
	if (!source_read() || !replicate_until(source.revision))
		return false;
	/*
	 * Writers wait from the alarm on, usually for at most --command-timeout, so the rest of the
	 * switch must fit in that time.
	 */
	if (!cutover.alarm_requested)
		cutover.began = client_now();
	target.deadline = cutover.began + ctl.command_timeout;
	cutover.alarm_requested = true;
	alarm = source_call(&alarm_method, &request.base);
	if (alarm == NULL || !replicate_until(alarm->header->revision))
		return false;
	cutover.revision = alarm->header->revision;
	sync_metadata();
	if (check_hashes && !target.is_promoted && source.client != NULL)
		compare_hashes();
	/* The alarm does not block changes to users, so check them again. */
	follow_users(scratch_path());
	if (!source_read())
		return false;
	/* The alarm CORRUPT stops writes, but etcd up to 3.5 forgets it when it raises NOSPACE. */
	if (source.revision != cutover.revision)
		ctl_fail(EXIT_ERROR,
				 "the old cluster accepted writes despite the alarm, up to revision %" PRId64
				 ": check whether its quota is exhausted",
				 source.revision);
	return true;
}

/* Cuts over to the new cluster. */
static void
switch_over(bool check_hashes, const char *stop_command)
{
	size_t failures = 0;

	reconnect();
	cutover.members = source_members();
	for (; !target.is_promoted && !switch_prepare(check_hashes); reconnect())
		if (++failures > ctl.endpoint_count)
			ctl_fail(EXIT_ERROR, "request to the old cluster failed: %s", source.why);
	if (target.is_promoted)
	{
		/* Our alarm stays, so that only one cluster accepts writes. */
		cutover.is_done = true;
		ctl_fail(EXIT_ERROR, "another command has promoted the new cluster: make sure that the "
							 "members of the old cluster are stopped");
	}
	follow_check_interrupts();
	stop_members(stop_command);
	cutover.may_be_promoted = true;
	target.deadline = client_now() + ctl.command_timeout;
	target_promote();
	cutover.is_done = true;
	printf("The new cluster is serving from revision %" PRId64 ".  Writes were paused for %" PRId64
		   " ms.\n",
		   cutover.revision, (client_now() - cutover.began) / NS_PER_MS);
}

/* ==== the command ==== */

/* The global options describe the new cluster and move to `target`.  `ctl` is for the old one. */
static void
configure_clusters(void)
{
	char *text = ctl_printf("%s", options.from != NULL ? options.from : "");
	ConnectOptions *connect = &ctl.access.connect;

	target.is_switch = options.is_switch;
	target.access = ctl.access;
	/* The new cluster gets credentials only when it asks for them: see target_try(). */
	target.access.user = target.access.jwt_token = NULL;
	set_user(&target.dest_user, options.dest_user, "", "Destination Password: ");
	ctl_know_password(&target.dest_user);
	target.failover = (Failover){&target.access, ctl.endpoints, ctl.endpoint_count};
	ctl.endpoints = ctl_alloc((strlen(text) + 1) * sizeof(*ctl.endpoints));
	ctl.endpoint_count = 0;
	for (char *endpoint; (endpoint = strsep(&text, ",")) != NULL;)
	{
		if (*endpoint != '\0')
			ctl.endpoints[ctl.endpoint_count++] = endpoint;
	}
	if (*options.cacert == '\0' && *options.cert == '\0' && *options.key == '\0')
		return;
	connect->cacert = *options.cacert != '\0' ? options.cacert : connect->cacert;
	connect->cert = *options.cert != '\0' ? options.cert : connect->cert;
	connect->key = *options.key != '\0' ? options.key : connect->key;
	connect->context = NULL;
	set_tls(connect, true);
}

int
run_follow(int argc, char **argv)
{
	(void) argv;
	configure_clusters();
	if (argc != 0 || (ctl.endpoint_count == 0) != options.is_lost ||
		(options.is_lost && !options.is_switch))
		ctl_fail(EXIT_BAD_ARGS, "follow needs --from with the endpoints of the old cluster; if it "
								"is permanently lost, use --switch --lost");
	if (options.stop_command != NULL && (!options.is_switch || options.is_lost))
		ctl_fail(EXIT_BAD_ARGS, "--stop-command requires --switch and a running old cluster");
	if (options.is_lost)
	{
		puts("At the promotion, " SKIP_NOTICE ".");
		target.deadline = client_now() + ctl.command_timeout;
		target_promote();
		printf("The new cluster is serving from revision %" PRId64 ".\n", target.revision);
		return 0;
	}
	source_check_endpoints();
	state.timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
	if (options.is_switch)
	{
		switch_begin(options.from);
		switch_over(!options.skips_hash_check, options.stop_command);
		return 0;
	}
	for (reconnect(); !target.is_promoted; reconnect())
	{
		replicate_step();
		if (source.client != NULL)
			run_periodic_tasks();
	}
	puts("The new cluster is now serving independently.");
	return 0;
}

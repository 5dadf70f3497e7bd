/*
 * follow.c
 *	  follow: lets a new cluster follow an old one, and take its place.
 *
 * src/bin/rusdctl/follow.c
 */
#include "rusd_fe.h"

#include <sys/random.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "follow.h"

/*
 * The command copies a snapshot of the old cluster, and then the changes that a watch reports.  A
 * watch does not report leases, users and compactions.  So the command asks for those from time to
 * time, and again at the switch.
 *
 * Every revision has at least one change, so the changes show how far the new cluster has come.
 * The command never asks for the progress of a watch: versions of etcd before 3.5.8 may answer before
 * they send the changes that the answer covers.
 */

/* A change waits for this time, so that later changes can be sent together with it. */
#define GATHER_NS (2 * NS_PER_MS)
#define LOOK_NS (10 * NS_PER_S)
/*
 * After each answer with the leases of the old cluster, the command waits before it asks again.  It
 * waits LOOK_PART times as long as the answer took, but at least a second.
 */
#define LOOK_PART 20
#define TELL_NS (30 * NS_PER_S)
/* Each connection is verified, so a standby tries all endpoints at most this often. */
#define ROUND_NS (500 * NS_PER_MS)

static struct
{
	const char *from, *cacert, *cert, *key, *directory, *stop_command;
	bool is_switch, is_lost, is_unchecked;
} asked = {.cacert = "", .cert = "", .key = "", .directory = "."};

Flag follow_flags[] = {
	{"from", FLAG_LIST, &asked.from, "endpoints of the old cluster, comma-separated"},
	{"from-cacert", FLAG_TEXT, &asked.cacert, "CA bundle for verifying the old cluster",
	 "--cacert"},
	{"from-cert", FLAG_TEXT, &asked.cert,
	 "client certificate for the old cluster; requires --from-key", "--cert"},
	{"from-key", FLAG_TEXT, &asked.key, "private key for --from-cert", "--key"},
	{"lost", FLAG_BOOL, &asked.is_lost,
	 "with --switch, without --from: the old cluster is permanently lost"},
	{"skip-hash-check", FLAG_BOOL, &asked.is_unchecked,
	 "with --switch: allow a hash mismatch caused by a restore with --bump-revision"},
	{"snapshot-dir", FLAG_TEXT, &asked.directory,
	 "temporary directory for the old cluster's snapshot", "."},
	{"stop-command", FLAG_TEXT, &asked.stop_command,
	 "with --switch: shell command that stops all old members before the new ones serve"},
	{"switch", FLAG_BOOL, &asked.is_switch, "cut over to the new cluster"},
	{0}};

static struct
{
	int timer;
	/* the last change that the watch has reported: its revision, and its place within that */
	int64_t main;
	uint64_t sub;
	bool has_begun;        /* a connection to the old cluster has been verified */
	int64_t round_began;   /* when the first endpoint was last tried */
	size_t endpoint;       /* the next one to try */
	int64_t looked;        /* when leases, users and compaction were last asked for */
	int64_t leases_looked; /* when the leases were last asked for */
	int64_t leases_took;   /* how long it took to ask for the leases */
	int64_t said;          /* when the progress was last printed */
} state;

/*
 * Returns the path of the file for a snapshot, which the command deletes later.  The file name
 * contains the id of the old cluster, so that no backup of the user has the same name.
 */
static const char *
file_for(const char *purpose)
{
	return ctl_printf("%s/follow-%" PRIx64 "%s.db", asked.directory, taker.source, purpose);
}

/* The file for other snapshots than the first.  Several commands may share the directory. */
static const char *
scratch_file(void)
{
	return file_for(ctl_printf("-%" PRIx64 "%s", taker.id, asked.is_switch ? "-switch" : ""));
}

/* ==== the old cluster ==== */

/* What was learned from connecting to the addresses of one endpoint. */
typedef struct Remains
{
	bool is_refused; /* an address refuses connections, so no server listens there */
	/* the error at an address that neither accepts nor refuses, so that a server may be there */
	const char *silent;
	/* the error at an address that this machine cannot reach at all */
	const char *nowhere;
} Remains;

static void
note_error(Remains *remains, int error, const char *why)
{
	if (error == ECONNREFUSED || error == ENOENT)
		remains->is_refused = true;
	/* This machine may lack IPv6, so the error says nothing about the server. */
	else if (error == ENETUNREACH || error == EADDRNOTAVAIL || error == EAFNOSUPPORT)
		remains->nowhere = ctl_printf("%s", why);
	else
		remains->silent = ctl_printf("%s", why);
}

/*
 * Returns NULL if no server listens at the endpoint, otherwise a text.  Only a refused connection
 * proves that no server listens.  If an address does not answer at all, its server may still serve
 * others.
 */
static const char *
who_listens(const char *endpoint)
{
	Remains remains = {0};
	bool is_taken = false;
	Connection c;

	if (!connection_resolve(&c, endpoint, false, client_now() + ctl.dial_timeout))
		note_error(&remains, 0, c.error);
	/* If anything accepts the connection, a server is there.  So a TLS handshake is not needed. */
	c.tls = false;
	for (const struct addrinfo *at = c.addresses; at != NULL && !is_taken; at = at->ai_next)
	{
		is_taken =
			connection_open(&c, at, &ctl.access.connect, "h2", client_now() + ctl.dial_timeout);
		if (!is_taken)
			note_error(&remains, c.connect_errno, c.error);
	}
	connection_free(&c);
	if (is_taken)
		return ctl_printf("%s still answers", endpoint);
	if (remains.silent == NULL && remains.is_refused)
		return NULL;
	return ctl_printf("could not determine whether a member still runs: %s",
					  remains.silent != NULL ? remains.silent : remains.nowhere);
}

/*
 * Compacts the new cluster up to the revision to which the old one is compacted.  Finds that by a
 * binary search.  HashKV would report this revision, but it reads
 * all data.
 */
static void
follow_compaction(void)
{
	const void *mark = ctl_mark();
	int64_t low = Max(taker.compacted, 1);
	int64_t high = taker.revision;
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
		take_compaction(high);
	ctl_release(mark);
}

/* ==== following ==== */

static void
take_news(const Etcdserverpb__WatchResponse *news)
{
	source_check_header(news->header);
	/* The next connection finds out whether the new cluster can still catch up. */
	if (news->canceled)
		source_drop(news->compact_revision != 0
						? "the watch was canceled by a compaction"
						: ctl_printf("the watch was canceled: %s", news->cancel_reason));
	for (size_t i = 0; i < news->n_events; i++)
	{
		const Mvccpb__Event *event = news->events[i];
		const Mvccpb__KeyValue *kv = event->kv;
		EntryVersion version = {.main = kv->mod_revision, .key_length = (uint32_t) kv->key.len};

		if (kv->mod_revision <= taker.told)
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
		take_version(&version, kv->key.data, kv->value.data);
	}
	taker.told = Max(taker.told, state.main);
}

static void
set_timer(int64_t ns)
{
	struct itimerspec once = {.it_value = {ns / NS_PER_S, ns % NS_PER_S}};

	if (timerfd_settime(state.timer, 0, &once, NULL) != 0)
		ctl_fail(EXIT_ERROR, "could not create a timer: %s", strerror(errno));
}

/* Collects changes, and sends them when state.timer runs out, after a second at most. */
static void
follow_on(void)
{
	struct pollfd others[] = {{.fd = state.timer, .events = POLLIN},
							  {.fd = interrupt_fd(), .events = POLLIN}};
	bool was_pending = take_is_pending();
	ProtobufCMessage *news = rpc_next_message(source.watch);
	const void *mark = ctl_mark();
	const char *why;
	int code;

	if (news != NULL)
	{
		ctl_keep(news);
		take_news((const Etcdserverpb__WatchResponse *) news);
		if (!was_pending && take_is_pending())
			set_timer(GATHER_NS);
	}
	else if (rpc_ended(source.watch, &code, &why))
		source_drop(ctl_rpc_error(code, why));
	else
		client_wait(source.client, others, lengthof(others), INT64_MAX);
	ctl_release(mark);
	if (others[0].revents == 0 && others[1].revents == 0)
		return;
	/* Even without changes: the answer shows whether the new cluster already serves clients. */
	take_flush();
	set_timer(NS_PER_S);
}

static int64_t
look_at_leases(void)
{
	int64_t began = client_now();
	int64_t shortest = follow_leases();

	state.leases_looked = client_now();
	state.leases_took = state.leases_looked - began;
	return shortest;
}

/* Copies users, leases and compactions.  Returns the same as follow_leases(). */
static int64_t
follow_the_rest(void)
{
	int64_t shortest = 0;

	take_flush();
	follow_users(scratch_file());
	if (source.client != NULL)
		shortest = look_at_leases();
	follow_compaction();
	state.looked = client_now();
	return shortest;
}

/*
 * Waits until the new cluster has all changes up to `revision`, or until taker.has_ended is set.
 * Returns false if the connection to the old cluster has failed.
 */
static bool
follow_to(int64_t revision)
{
	while (taker.told < revision && !taker.has_ended && source.client != NULL)
	{
		follow_on();
		if (client_now() > taker.deadline)
			ctl_fail(EXIT_ERROR, "could not fetch the old cluster's last changes");
	}
	take_flush();
	return source.client != NULL;
}

/* ==== connecting ==== */

/* Makes the first copy, or verifies the existing one.  Returns the same as history_verify(). */
static int64_t
copy_or_verify(void)
{
	const char *path = file_for("");
	bool is_complete = take_begin().revision > 0;

	if (taker.has_ended)
		return 0;
	if (!is_complete && taker.revision <= 1)
	{
		if (!source_save(path))
			return 0;
		follow_snapshot(path, false);
		return Max(taker.told, 1);
	}
	/* An earlier command has copied only a part of its snapshot: copy the rest from that file. */
	if (!is_complete && !state.has_begun && access(path, F_OK) == 0)
		follow_snapshot(path, false);
	/* From here on, no entry may claim a revision that was not verified. */
	taker.told = 0;
	return history_verify(scratch_file());
}

/* Connects to one endpoint, and opens the watch if the endpoint has the right history. */
static void
try_endpoint(const char *endpoint, bool *may_retry)
{
	int64_t whole;

	/* source_users() checks the version before take_begin() binds the new cluster to the old one. */
	if (!source_connect(endpoint, may_retry) || !source_read() ||
		source_users((CopiedUsers){0}) == NULL)
		return;
	whole = copy_or_verify();
	/* The read renews a token that has expired meanwhile. */
	if (whole == 0 || !source_read())
		return;
	taker.told = whole;
	state.main = 0;
	state.has_begun = true;
	state.said = 0;
	source_watch(whole);
	set_timer(NS_PER_S);
}

/* The old cluster may be lost, so the changes that arrived before the failure must be kept. */
static void
drain_watch(void)
{
	ProtobufCMessage *news;

	while ((news = rpc_next_message(source.watch)) != NULL)
	{
		take_news((const Etcdserverpb__WatchResponse *) news);
		protobuf_c_message_free_unpacked(news, NULL);
	}
	take_flush();
	source_end_watch();
}

/*
 * Returns when there is a verified connection, or when taker.has_ended is set.  Only a command
 * without --switch that has already followed waits for ever.
 */
static void
reconnect(void)
{
	bool is_patient = state.has_begun && !asked.is_switch;
	struct pollfd interrupt = {.fd = interrupt_fd(), .events = POLLIN};
	bool may_retry = false;
	int64_t give_up = INT64_MAX;
	int64_t told = 0;

	if (source.client == NULL && source.watch != NULL)
		drain_watch();
	for (size_t tried = 0; source.watch == NULL && !taker.has_ended; tried++)
	{
		const void *mark = ctl_mark();
		int64_t now = client_now();

		if (is_patient && (told == 0 || now - told >= TELL_NS))
		{
			ctl_complain("%snot replicating, at revision %" PRId64 ": retrying (%s)",
						 isatty(STDERR_FILENO) ? "\n" : "", taker.revision, source.why);
			told = now;
		}
		if (!is_patient && tried == 1)
			give_up = Min(now + ctl.command_timeout, taker.deadline);
		if (tried % ctl.endpoint_count == 0)
		{
			int64_t pause = state.round_began + ROUND_NS - now;

			if (!is_patient && tried > 0 && (!may_retry || now >= give_up))
				ctl_fail(EXIT_BAD_CONNECTION, "%s", source.why);
			if (is_patient && pause > 0)
				(void) poll(&interrupt, 1, (int) (pause / NS_PER_MS));
			else if (state.round_began != 0)
				ctl_pause();
			follow_heed_interrupts();
			state.round_began = client_now();
			may_retry = false;
			/* The answer also shows whether the new cluster was promoted meanwhile. */
			if (state.has_begun)
				take_flush();
		}
		try_endpoint(ctl.endpoints[state.endpoint++ % ctl.endpoint_count], &may_retry);
		ctl_release(mark);
	}
}

/* Copies what the watch does not report and prints the progress, each when it is due. */
static void
look_around(void)
{
	const void *mark = ctl_mark();
	int64_t now = client_now();
	bool at_terminal = isatty(STDERR_FILENO);

	if (now - state.looked >= LOOK_NS)
		(void) follow_the_rest();
	/* Only the old cluster, which may get lost, knows how long a new lease lives. */
	else if (taker.has_new_lease &&
			 now - state.leases_looked >= Max(NS_PER_S, LOOK_PART * state.leases_took))
	{
		take_flush();
		(void) look_at_leases();
	}
	if (now - state.said >= (at_terminal ? NS_PER_S : TELL_NS))
	{
		/* After this, the new cluster has all of taker.told.  It may have a part of a later one. */
		take_flush();
		if (!taker.has_ended && source_read())
			fprintf(stderr, "%sfollowing: revision %" PRId64 ", %" PRId64 " behind%s",
					at_terminal ? "\r" : "", taker.told, source.revision - taker.told,
					at_terminal ? "   " : "\n");
		state.said = now;
	}
	ctl_release(mark);
}

/* ==== comparing ==== */

/* Returns a text that says what differs, or NULL if nothing does. */
static const char *
difference(const Etcdserverpb__HashKVResponse *old, const Etcdserverpb__HashKVResponse *new)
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
 * The requests name no revision.  If they did, etcd might answer with a hash that it has kept since
 * an earlier compaction (MAINT-34).
 */
static const char *
compare_once(void)
{
	Rpc *call = follow_hash_begin(source.client, 0);
	const Etcdserverpb__HashKVResponse *new = taker_hash(0);
	const char *why;
	const Etcdserverpb__HashKVResponse *old = follow_hash_end(source.client, call, &why);

	if (old == NULL)
		ctl_fail(EXIT_ERROR, "could not get the hash of the old cluster: %s", why);
	source_check_header(old->header);
	if (new != NULL)
		return difference(old, new);
	/* This reconnects, and shows whether another command has made the switch. */
	take_flush();
	return taker.has_ended ? NULL : "its hash is not available";
}

/*
 * Compares the hashes again and again until they are the same, or until --command-timeout has
 * passed.  They may differ for some time, while a cluster removes the records of a compaction
 * (MAINT-32).
 */
static void
follow_compare(void)
{
	int64_t limit = client_now() + ctl.command_timeout;
	const char *found;

	/*
	 * Each attempt gets the full --command-timeout.  If all attempts shared it, the last one could
	 * run out of time, and would not report what differs.
	 */
	while (taker.deadline = client_now() + ctl.command_timeout, (found = compare_once()) != NULL)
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
 * Clients can write to the old cluster unless it has an alarm CORRUPT (QUOTA-10).  So the switch
 * raises one, and removes it if the switch fails.  Each run removes only its own alarm.  Otherwise
 * a run that fails could let clients write to the old cluster while another run lets the new one
 * serve.
 *
 * Once --stop-command was started, the alarm stays even if the switch fails.  The command may go on
 * stopping members in the background.  Without the alarm, these members could take writes before
 * they stop, and the writes would be lost.
 */

/*
 * The alarm of a switch names an id that belongs to no member.  The id has these 48 bits, and then
 * 16 random bits.
 */
#define SWITCH_MEMBER (UINT64_C(0x666f6c6c6f77) << 16)

static struct
{
	const char *from;    /* endpoints of the old cluster, for commands that we propose */
	uint64_t alarm;      /* the id that our alarm names instead of a member */
	bool is_stopped;     /* we have asked the old cluster to raise our alarm */
	bool has_other;      /* the alarm of another run is active */
	bool is_stopping;    /* --stop-command was started */
	bool is_gone;        /* the old members were stopped */
	bool may_have_ended; /* the new cluster was told to serve */
	bool is_done;        /* the new cluster has answered that it serves */
	int64_t began;       /* when we first asked for our alarm */
	int64_t revision;    /* the last one of the old cluster */
	int64_t shortest;    /* the shortest TTL of its leases */
} change;

/* ---- the alarm ---- */

static Etcdserverpb__AlarmRequest
alarm_request(Etcdserverpb__AlarmRequest__AlarmAction action)
{
	Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;

	request.action = action;
	request.memberid = change.alarm;
	request.alarm = ETCDSERVERPB__ALARM_TYPE__CORRUPT;
	return request;
}

/* Needs no verified connection, because only the cluster that has our alarm can be affected. */
static bool
disarm(const char **why)
{
	Etcdserverpb__AlarmRequest request =
		alarm_request(ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE);
	const Etcdserverpb__AlarmResponse *reply = NULL;

	if (source.client != NULL)
		reply = ctl_try(source.client, &alarm_method, &request.base, why);
	if (reply == NULL)
		reply = ctl_attempt(&alarm_method, &request.base, &(int){0}, why);
	if (reply != NULL && reply->header->cluster_id != taker.source)
		*why = "another cluster has responded";
	return reply != NULL && reply->header->cluster_id == taker.source;
}

/*
 * When the program ends without a switch, removes our alarm and says what to do next.  The alarm
 * stays if the old members may be stopping, or if the new cluster may serve already.
 */
static void
follow_switch_give_up(void)
{
	const char *why;

	if (change.is_done)
		return;
	if (change.may_have_ended)
		ctl_complain(
			"The old cluster %s, and it is not known whether the new cluster serves clients.  Read "
			"a key from the new cluster.  If the error is \"this cluster follows another one\", %s",
			change.is_gone ? "is stopped" : "rejects writes",
			change.is_gone ? "the new cluster has all data, so run: rusdctl follow --switch --lost"
						   : "run this command again; otherwise stop the old cluster");
	else if (change.is_stopping)
		ctl_complain("The switch was not made, and the old cluster rejects writes because its "
					 "members may be stopped at any moment.  The new one has all data.  To "
					 "continue, run this command again or, if all old members are down: rusdctl "
					 "follow --switch --lost.  To roll back, make sure that nothing will stop the "
					 "old members, and run: rusdctl --endpoints %s alarm disarm",
					 change.from);
	else if (change.is_stopped && !disarm(&why))
		ctl_complain(
			"The switch was not made.  The alarm could not be disarmed (%s), so the old cluster "
			"rejects writes.  Once its members are up, run: rusdctl --endpoints %s alarm disarm",
			why, change.from);
	else if (change.has_other)
		ctl_complain("The switch was not made.  The old cluster rejects writes because of an alarm "
					 "from another switch.  If no other switch is in progress, run: rusdctl "
					 "--endpoints %s alarm disarm",
					 change.from);
	else
		ctl_complain("The switch was not made: the old cluster remains in service");
}

/*
 * Ends the program if the old cluster has an alarm CORRUPT that no switch has raised.  Such an
 * alarm means that members may have different data.
 */
static void
check_alarms(void)
{
	Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
	const Etcdserverpb__AlarmResponse *reply;

	request.alarm = ETCDSERVERPB__ALARM_TYPE__CORRUPT;
	reply = ctl_call(&alarm_method, &request.base);
	for (size_t i = 0; i < reply->n_alarms; i++)
	{
		if (reply->alarms[i]->memberid >> 16 != SWITCH_MEMBER >> 16)
			ctl_fail(EXIT_ERROR,
					 "the old cluster has a CORRUPT alarm for member %s: resolve it first",
					 hex_id(reply->alarms[i]->memberid));
		change.has_other = true;
	}
}

/* ---- the switch ---- */

/*
 * Prints the time at which the old members must have stopped.  While they run, their clients renew
 * leases only in the old cluster.  In the new cluster these leases are not renewed, and the first
 * one ends after `seconds`.
 */
static void
tell_limit(int64_t seconds)
{
	time_t limit = time(NULL) + seconds;
	char text[sizeof("23:59:59")];
	struct tm local;

	if (seconds == 0 || localtime_r(&limit, &local) == NULL ||
		strftime(text, sizeof(text), "%H:%M:%S", &local) == 0)
		return;
	printf("They must be stopped by %s, in %" PRId64
		   " s: the first leases expire then, unless clients renew them in the new cluster.\n",
		   text, seconds);
}

/*
 * Stops the old members, and waits until none of them runs any more.  Otherwise clients could read
 * old data from them, and renew their leases in vain.  If the command fails, this function still
 * goes on, because the reason may be that a member was already stopped.
 */
static void
stop_members(const char *command)
{
	char *argv[] = {(char[]){"sh"}, (char[]){"-c"}, ctl_printf("%s", command), NULL};
	struct pollfd ends[] = {{.events = POLLIN}, {.fd = interrupt_fd(), .events = POLLIN}};
	const char *why = NULL;
	const char *left = NULL;
	const void *mark;
	Program program;

	change.is_stopping = true;
	if (program_start(&program, argv, &why))
	{
		ends[0].fd = program.fd;
		while (poll(ends, lengthof(ends), -1) < 0 && errno == EINTR)
			;
		follow_heed_interrupts();
		(void) program_end(&program, &why);
	}
	if (why != NULL)
		ctl_complain("--stop-command failed: %s", why);
	mark = ctl_mark();
	taker.deadline = client_now() + ctl.command_timeout;
	for (;;)
	{
		for (size_t i = 0; i < ctl.endpoint_count && left == NULL; i++)
			left = who_listens(ctl.endpoints[i]);
		if (left == NULL)
			break;
		if (client_now() >= taker.deadline)
			ctl_fail(EXIT_ERROR, "after --stop-command, %s", left);
		left = NULL;
		ctl_release(mark);
		ctl_pause();
		follow_heed_interrupts();
	}
	change.is_gone = true;
}

/* Call this before a switch.  `from` is the text of --from, for commands that we propose. */
static void
switch_begin(const char *from)
{
	change.from = from;
	check_alarms();
	(void) atexit(follow_switch_give_up);
	if (getrandom(&change.alarm, sizeof(change.alarm), 0) != sizeof(change.alarm))
		ctl_fail(EXIT_ERROR, "could not generate a random number: %s", strerror(errno));
	change.alarm = SWITCH_MEMBER | (change.alarm & 0xffff);
	/* Clients cannot write while the alarm of another switch is active, so time counts from now. */
	if (change.has_other)
		taker.deadline = client_now() + ctl.command_timeout;
}

/*
 * Stops writes in the old cluster, and copies everything.  If `compares` is true, the data of both
 * must be equal.  Returns false if the connection has failed: all steps must use the same one.
 */
static bool
switch_prepare(bool compares)
{
	Etcdserverpb__AlarmRequest request =
		alarm_request(ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE);
	const Etcdserverpb__AlarmResponse *alarm;

	if (!source_read() || !follow_to(source.revision))
		return false;
	(void) follow_the_rest();
	if (!source_read() || !follow_to(source.revision))
		return false;
	/*
	 * From the alarm on, clients wait for an answer to their writes, usually not longer than
	 * --command-timeout.  So the rest of the switch must not take longer.
	 */
	if (!change.is_stopped)
		change.began = client_now();
	taker.deadline = change.began + ctl.command_timeout;
	change.is_stopped = true;
	alarm = source_call(&alarm_method, &request.base);
	if (alarm == NULL || !follow_to(alarm->header->revision))
		return false;
	change.revision = alarm->header->revision;
	change.shortest = follow_the_rest();
	if (compares && !taker.has_ended && source.client != NULL)
		follow_compare();
	/* The alarm does not prevent changes of users, so look for them once more. */
	follow_users(scratch_file());
	if (!source_read())
		return false;
	/* The alarm CORRUPT stops writes, but etcd up to 3.5 forgets it when it raises NOSPACE. */
	if (source.revision != change.revision)
		ctl_fail(EXIT_ERROR,
				 "the old cluster accepted writes despite the alarm, up to revision %" PRId64
				 ": check whether its quota is exhausted",
				 source.revision);
	return true;
}

/*
 * Lets the new cluster take the place of the old one.  `stop_command` is a command that stops the
 * old members.  It is NULL if the user stops them later.
 */
static void
switch_over(bool compares, const char *stop_command)
{
	size_t failures = 0;

	for (reconnect(); !taker.has_ended && !switch_prepare(compares); reconnect())
		if (++failures > ctl.endpoint_count)
			ctl_fail(EXIT_ERROR, "request to the old cluster failed: %s", source.why);
	if (taker.has_ended)
	{
		/* Our alarm stays, so that only one cluster takes writes. */
		change.is_done = true;
		ctl_fail(EXIT_ERROR, "another command has promoted the new cluster: make sure that the "
							 "members of the old cluster are stopped");
	}
	follow_heed_interrupts();
	if (stop_command != NULL)
		stop_members(stop_command);
	change.may_have_ended = true;
	taker.deadline = client_now() + ctl.command_timeout;
	take_end();
	change.is_done = true;
	printf("The new cluster is serving from revision %" PRId64 ".  Writes were paused for %" PRId64
		   " ms.\n",
		   change.revision, (client_now() - change.began) / NS_PER_MS);
	if (change.is_gone)
		return;
	puts("Stop the members of the old cluster now: they no longer accept writes.");
	tell_limit(change.shortest);
}

/* ==== the command ==== */

/* The global options describe the new cluster, so they go to `taker`.  `ctl` is for the old one. */
static void
set_clusters(void)
{
	char *text = ctl_printf("%s", asked.from != NULL ? asked.from : "");
	ConnectOptions *connect = &ctl.access.connect;

	taker.is_switch = asked.is_switch;
	taker.access = ctl.access;
	/* Until the switch, the new cluster takes our entries without a user or a token. */
	taker.access.user = taker.access.jwt_token = NULL;
	taker.endpoints = ctl.endpoints;
	taker.endpoint_count = ctl.endpoint_count;
	ctl.endpoints = ctl_alloc((strlen(text) + 1) * sizeof(*ctl.endpoints));
	ctl.endpoint_count = 0;
	for (char *one; (one = strsep(&text, ",")) != NULL;)
	{
		if (*one != '\0')
			ctl.endpoints[ctl.endpoint_count++] = one;
	}
	if (*asked.cacert == '\0' && *asked.cert == '\0' && *asked.key == '\0')
		return;
	connect->cacert = *asked.cacert != '\0' ? asked.cacert : connect->cacert;
	connect->cert = *asked.cert != '\0' ? asked.cert : connect->cert;
	connect->key = *asked.key != '\0' ? asked.key : connect->key;
	connect->context = NULL;
	set_tls(connect, true);
}

int
run_follow(int argc, char **argv)
{
	(void) argv;
	set_clusters();
	if (argc != 0 || (ctl.endpoint_count == 0) != asked.is_lost ||
		(asked.is_lost && !asked.is_switch))
		ctl_fail(EXIT_BAD_ARGS, "follow needs --from with the endpoints of the old cluster; if it "
								"is permanently lost, use --switch --lost");
	if (asked.stop_command != NULL && (!asked.is_switch || asked.is_lost))
		ctl_fail(EXIT_BAD_ARGS, "--stop-command requires --switch and a running old cluster");
	if (asked.is_lost)
	{
		taker.deadline = client_now() + ctl.command_timeout;
		take_end();
		printf("The new cluster is serving from revision %" PRId64 ".\n", taker.revision);
		return 0;
	}
	source_check_endpoints();
	state.timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
	if (asked.is_switch)
	{
		switch_begin(asked.from);
		switch_over(!asked.is_unchecked, asked.stop_command);
		return 0;
	}
	for (reconnect(); !taker.has_ended; reconnect())
	{
		follow_on();
		if (source.client != NULL)
			look_around();
	}
	puts("The new cluster is now serving independently.");
	return 0;
}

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
#include "watcher.h"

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
	/*
	 * A revision of which the new cluster may have only a part of the changes, because an earlier
	 * command has ended while it sent them.  The watch must report all changes of this revision
	 * again.  This field is 0 if there is no such revision.
	 */
	int64_t doubtful;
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

/* ==== the old cluster ==== */

/*
 * A zero byte is the first possible key.  As the end of a range it means that the range has no end.
 */
static uint8_t zero[] = {0};

const ProtobufCBinaryData follow_all_keys = {sizeof(zero), zero};

/* Like follow_old_state(), but returns false if the old cluster cannot serve. */
static bool
follow_ask_old(Etcdserverpb__ResponseHeader *header, int *status, const char **why)
{
	Etcdserverpb__RangeRequest request = any_read();
	const Etcdserverpb__RangeResponse *reply =
		ctl_attempt(&range_method, &request.base, status, why);

	if (reply != NULL)
		*header = *reply->header;
	return reply != NULL;
}

/* Asks the old cluster for its newest revision and its id, which are in the header. */
static Etcdserverpb__ResponseHeader
follow_old_state(void)
{
	const void *mark = ctl_mark();
	Etcdserverpb__ResponseHeader header;
	const char *why;
	int status;

	if (!follow_ask_old(&header, &status, &why))
		ctl_fail(status, "%s", why);
	ctl_release(mark);
	return header;
}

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
	char *why = NULL;
	Place where;

	if (!place_find(&where, endpoint, false, client_now() + ctl.dial_timeout, &why))
		note_error(&remains, 0, why);
	free(why);
	/* If anything accepts the connection, a server is there.  So a TLS handshake is not needed. */
	where.tls = false;
	while (!is_taken && where.left > 0)
	{
		why = NULL;
		connection_close(connection_open(&where, &ctl.access.connect,
										 client_now() + ctl.dial_timeout, &(bool){false}, &why));
		is_taken = where.error == 0;
		if (!is_taken)
			note_error(&remains, where.error, why);
		free(why);
	}
	place_forget(&where);
	if (is_taken)
		return ctl_printf("%s still answers", endpoint);
	if (remains.silent == NULL && remains.is_refused)
		return NULL;
	return ctl_printf("could not determine whether a member still runs: %s",
					  remains.silent != NULL ? remains.silent : remains.nowhere);
}

/*
 * Can this revision still be read from the old cluster?  Returns false if it is compacted.  If the
 * old cluster cannot serve, calls follow_miss_old() and returns false.
 */
static bool
follow_is_readable(int64_t revision)
{
	Etcdserverpb__RangeRequest request = any_read();
	const char *why;
	int status;

	request.revision = revision;
	if (ctl_attempt(&range_method, &request.base, &status, &why) != NULL)
		return true;
	if (strstr(why, "has been compacted") == NULL)
		follow_miss_old(status, why);
	return false;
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
	bool is_known = high <= low || follow_is_readable(low);

	while (!is_known && high - low > 1 && !taker.misses_old)
	{
		int64_t middle = low + (high - low) / 2;

		if (follow_is_readable(middle))
			high = middle;
		else
			low = middle;
	}
	if (!is_known && !taker.misses_old)
		take_compaction(high);
	ctl_release(mark);
}

/* ==== following ==== */

static void
take_news(const WatchNews *news)
{
	if (news->over != NULL && strstr(news->over, "compacted") != NULL)
		ctl_fail(
			EXIT_ERROR,
			"the old cluster has compacted changes that the new one lacks, after revision %" PRId64
			".  Start over: stop the new members, empty their data directories, start them, and "
			"run this command again",
			taker.revision);
	if (news->over != NULL)
		ctl_fail(EXIT_INTERRUPTED, "%s", news->over);
	for (size_t i = 0; i < news->answer->n_events; i++)
	{
		const Mvccpb__Event *event = news->answer->events[i];
		const Mvccpb__KeyValue *kv = event->kv;
		EntryVersion version = {.main = kv->mod_revision, .key_length = (uint32_t) kv->key.len};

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
	WatchNews news;

	if (watcher_next(&news, others, lengthof(others)))
	{
		take_news(&news);
		if (!was_pending)
			set_timer(take_is_pending() ? GATHER_NS : NS_PER_S);
		return;
	}
	follow_heed_interrupts();
	if (others[0].revents == 0)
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
	follow_users();
	if (!taker.misses_old)
		shortest = look_at_leases();
	if (!taker.misses_old)
		follow_compaction();
	state.looked = client_now();
	return shortest;
}

/* Waits until the new cluster has all changes up to `revision`, or until taker.has_ended is set. */
static void
follow_to(int64_t revision)
{
	while ((taker.revision < revision || state.main < state.doubtful) && !taker.has_ended)
	{
		follow_on();
		if (client_now() > taker.deadline)
			ctl_fail(EXIT_ERROR, "could not fetch the old cluster's last changes");
	}
}

static void
follow_begin(void)
{
	static Watch watch = {.request = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT};
	const char *path;
	uint64_t users;

	/* Check the version before take_begin(), which binds the new cluster to the old one. */
	follow_check_version();
	taker.source = follow_old_state().cluster_id;
	path = file_for("");
	users = take_begin();
	/*
	 * If an earlier command has copied only a part of its snapshot, this command copies the rest
	 * from the same file.  If the new cluster has no data yet, a new snapshot is better.
	 */
	if (taker.revision <= 1)
		(void) unlink(path);
	if (taker.revision <= 1 || access(path, F_OK) == 0)
	{
		follow_snapshot(path, false);
		users = take_begin();
	}
	/*
	 * An earlier command may have copied only a part of the changes of taker.revision.  So
	 * follow_to() waits until the watch has reported all of them again.  But if the old cluster is
	 * compacted up to this revision, the watch may lack some of them, and follow_to() must not
	 * wait.
	 */
	else if (follow_is_readable(taker.revision - 1))
		state.doubtful = taker.revision;
	/* Another follow command may be using the usual file, so the switch has one of its own. */
	follow_users_begin(file_for(asked.is_switch ? "-switch" : "-users"), users);
	taker.told = taker.revision;
	watch.request.key = watch.request.range_end = follow_all_keys;
	watch.request.start_revision = taker.revision;
	watcher_add(&watch);
	state.timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
	set_timer(NS_PER_S);
}

/* Prints the progress and copies what the watch does not report, each when it is due. */
static void
look_around(void)
{
	const void *mark = ctl_mark();
	int64_t now = client_now();
	bool at_terminal = isatty(STDERR_FILENO);
	bool tells = now - state.said >= (at_terminal ? NS_PER_S : TELL_NS);
	bool looks = now - state.looked >= LOOK_NS;
	/* Only the old cluster, which may get lost, knows how long a new lease lives. */
	bool has_leases = taker.has_new_lease &&
					  now - state.leases_looked >= Max(NS_PER_S, LOOK_PART * state.leases_took);
	Etcdserverpb__ResponseHeader old;

	if ((tells || looks || has_leases) && follow_ask_old(&old, &(int){0}, &(const char *){NULL}))
	{
		if (tells)
			fprintf(stderr, "%sfollowing: revision %" PRId64 ", %" PRId64 " behind%s",
					at_terminal ? "\r" : "", taker.revision, Max(old.revision - taker.revision, 0),
					at_terminal ? "   " : "\n");
		/* If the old cluster fails, a later look copies the rest. */
		taker.is_looking = looks || has_leases;
		taker.misses_old = false;
		if (looks)
			(void) follow_the_rest();
		else if (has_leases)
		{
			take_flush();
			(void) look_at_leases();
		}
		taker.is_missing_told &= !taker.is_looking || taker.misses_old;
		taker.is_looking = taker.misses_old = false;
	}
	state.said = tells ? now : state.said;
	ctl_release(mark);
}

/* ==== comparing ==== */

/* Waits for the hash of the old cluster.  The caller frees the answer. */
static Etcdserverpb__HashKVResponse *
wait_for_hash(Client *client, Rpc *call)
{
	ProtobufCMessage *answer;
	const char *why;
	int code;

	while ((answer = front_take(call)) == NULL)
	{
		if (rpc_ended(call, &code, &why))
			ctl_fail(EXIT_ERROR, "could not get the hash of the old cluster: %s",
					 ctl_rpc_error(code, why));
		if (client_now() >= taker.deadline)
			ctl_fail(EXIT_ERROR,
					 "timed out fetching the old cluster's hash: raise --command-timeout");
		client_wait(client, NULL, 0, taker.deadline);
	}
	return (Etcdserverpb__HashKVResponse *) answer;
}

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
compare_once(Client *client)
{
	Etcdserverpb__HashKVRequest request = ETCDSERVERPB__HASH_KVREQUEST__INIT;
	Rpc *call = rpc_open(client, &hashkv_method);
	Etcdserverpb__HashKVResponse *old, *new;
	const char *found = NULL;

	if (call == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	rpc_send(call, &request.base);
	rpc_finish(call);
	client_wait(client, NULL, 0, client_now());
	new = taker_hash();
	if (new != NULL)
	{
		old = wait_for_hash(client, call);
		found = difference(old, new);
		etcdserverpb__hash_kvresponse__free_unpacked(old, NULL);
		etcdserverpb__hash_kvresponse__free_unpacked(new, NULL);
	}
	rpc_close(call);
	return found;
}

/*
 * Compares the hashes again and again until they are the same, or until --command-timeout has
 * passed.  They may differ for some time, while a cluster removes the records of a compaction
 * (MAINT-32).
 */
static void
follow_compare(void)
{
	Client *client = follow_open(&(const char *){NULL});
	int64_t limit = client_now() + ctl.command_timeout;
	const char *found;

	/*
	 * Each attempt gets the full --command-timeout.  If all attempts shared it, the last one could
	 * run out of time, and would not report what differs.
	 */
	while (taker.deadline = client_now() + ctl.command_timeout,
		   (found = compare_once(client)) != NULL)
	{
		if (client_now() >= limit)
			ctl_fail(EXIT_ERROR,
					 "the new cluster differs from the old one: %s.  If the old one was ever "
					 "restored with --bump-revision, see --skip-hash-check",
					 found);
		ctl_pause();
	}
	client_close(client);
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
} change;

/* ---- the alarm ---- */

static const Etcdserverpb__AlarmResponse *
send_alarm(Etcdserverpb__AlarmRequest__AlarmAction action, int *status, const char **why)
{
	Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;

	request.action = action;
	request.memberid = change.alarm;
	request.alarm = ETCDSERVERPB__ALARM_TYPE__CORRUPT;
	return ctl_attempt(&alarm_method, &request.base, status, why);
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
	else if (change.is_stopped && send_alarm(ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE,
											 &(int){0}, &why) == NULL)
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
 * Lets the new cluster take the place of the old one.  If `compares` is true, the data of both must
 * be equal.  `stop_command` is a command that stops the old members.  It is NULL if the user stops
 * them later.
 */
static void
switch_over(bool compares, const char *stop_command)
{
	const Etcdserverpb__AlarmResponse *alarm;
	const char *why;
	int status;
	int64_t revision;
	int64_t began;
	int64_t shortest;
	int64_t now;

	follow_to(follow_old_state().revision);
	(void) follow_the_rest();
	follow_to(follow_old_state().revision);
	began = client_now();
	/*
	 * From the alarm on, clients wait for an answer to their writes, usually not longer than
	 * --command-timeout.  So the rest of the switch must not take longer.
	 */
	taker.deadline = began + ctl.command_timeout;
	change.is_stopped = true;
	alarm = send_alarm(ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE, &status, &why);
	if (alarm == NULL)
		ctl_fail(status, "%s", why);
	revision = alarm->header->revision;
	follow_to(revision);
	shortest = follow_the_rest();
	if (compares && !taker.has_ended)
		follow_compare();
	/* The alarm does not prevent changes of users, so look for them once more. */
	follow_users();
	/* The alarm CORRUPT stops writes, but etcd up to 3.5 forgets it when it raises NOSPACE. */
	now = follow_old_state().revision;
	if (now != revision)
		ctl_fail(EXIT_ERROR,
				 "the old cluster accepted writes despite the alarm, up to revision %" PRId64
				 ": check whether its quota is exhausted",
				 now);
	follow_heed_interrupts();
	if (stop_command != NULL && !taker.has_ended)
		stop_members(stop_command);
	change.may_have_ended = true;
	taker.deadline = client_now() + ctl.command_timeout;
	take_end();
	change.is_done = true;
	printf("The new cluster is serving from revision %" PRId64 ".  Writes were paused for %" PRId64
		   " ms.\n",
		   revision, (client_now() - began) / NS_PER_MS);
	if (change.is_gone)
		return;
	puts("Stop the members of the old cluster now: they no longer accept writes.");
	tell_limit(shortest);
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
	if (asked.is_switch)
		switch_begin(asked.from);
	follow_begin();
	if (asked.is_switch)
	{
		switch_over(!asked.is_unchecked, asked.stop_command);
		return 0;
	}
	while (!taker.has_ended)
	{
		follow_on();
		look_around();
	}
	puts("The new cluster is now serving independently.");
	return 0;
}

/*
 * mirror.c
 *	  make-mirror: copies keys to another cluster and keeps the copy up to date.
 *
 * First copies all pairs as they were at one revision.  Then repeats all later changes, with one
 * transaction for each revision.  A write is sent only once.  If it fails, nobody knows whether it
 * was carried out.  So the command ends, and the user can go on from there with --rev.
 *
 * src/bin/rusdctl/mirror.c
 */
#include "rusd_fe.h"

#include <sys/timerfd.h>
#include <unistd.h>

#include "batch.h"
#include "watcher.h"

#define PAGE_KEYS 1000
/* Limit of a transaction in the first copy.  Servers accept requests of this size. */
#define COPY_BYTES (1 << 20)
#define TELL_SECONDS 30

static struct
{
	const char *prefix, *dest_prefix, *user, *password;
	bool no_prefix, insecure_transport;
	int64_t revision, max_ops;
} asked = {.prefix = "",
		   .dest_prefix = "",
		   .user = "",
		   .password = "",
		   .insecure_transport = true,
		   .max_ops = BATCH_DEFAULT_OPS};

/* The cluster that gets the copy. */
static struct
{
	Access access;
	Failover failover;
	/* the copy has all changes up to this revision; 0: the first copy is not complete */
	int64_t told;
	/* number of pairs and deletions that were copied; it is printed from time to time */
	int64_t total;
} dest = {.access.connect = {.cacert = "", .cert = "", .key = ""}};

/* What the next transaction will do. */
static struct
{
	Etcdserverpb__RequestOp **ops;
	BatchSize size; /* bytes count only in the first copy */
	BatchSize limit;
} batch;

Flag mirror_flags[] = {
	{"dest-cacert", FLAG_TEXT, &dest.access.connect.cacert,
	 "CA bundle for verifying the destination"},
	{"dest-cert", FLAG_TEXT, &dest.access.connect.cert,
	 "client certificate for the destination; requires --dest-key"},
	{"dest-insecure-transport", FLAG_BOOL, &asked.insecure_transport,
	 "if false, use TLS for a destination without a scheme", "true"},
	{"dest-key", FLAG_TEXT, &dest.access.connect.key, "private key for --dest-cert"},
	{"dest-password", FLAG_SECRET, &asked.password, "password of --dest-user"},
	{"dest-prefix", FLAG_TEXT, &asked.dest_prefix,
	 "prefix that replaces --prefix at the destination"},
	{"dest-user", FLAG_SECRET, &asked.user, "NAME[:PASSWORD]; prompts if the password is omitted"},
	{"max-txn-ops", FLAG_INT, &asked.max_ops,
	 "maximum operations per transaction at the destination", "128"},
	{"no-dest-prefix", FLAG_BOOL, &asked.no_prefix, "strip --prefix from keys at the destination"},
	{"prefix", FLAG_TEXT, &asked.prefix, "mirror only keys with this prefix", "\"\": all"},
	{"rev", FLAG_INT, &asked.revision,
	 "skip the initial copy and mirror changes from this revision", "0: copy all first"},
	{0}};

/* ---- the destination ---- */

does_not_return static void
mirror_fail(int status, const char *why)
{
	if (dest.told > 0)
		ctl_complain("mirrored up to revision %" PRId64 "; use --rev=%" PRId64 " to resume",
					 dest.told, dest.told + 1);
	ctl_fail(status, "%s", why);
}

/*
 * Connects to the cluster that gets the copy, and waits until it answers.  But if the first copy is
 * not complete yet, ends the program when --command-timeout has passed.
 */
static void
connect_destination(void)
{
	Failover *f = &dest.failover;

	if (f->client != NULL && client_is_lost(f->client))
		failover_drop(f, &(CtlError){"connection lost"});
	failover_reset(f);
	while (failover_connect(f, dest.told == 0 ? client_now() + ctl.command_timeout : 0) == NULL)
	{
		if (dest.told == 0 || !f->error.is_transient)
			mirror_fail(EXIT_BAD_CONNECTION, f->error.text);
		if (f->rounds == 1)
			ctl_complain("waiting for the destination (%s)", f->error.text);
	}
}

static void
commit(void)
{
	Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
	CtlError why;

	if (batch.size.ops == 0)
		return;
	request.success = batch.ops;
	request.n_success = batch.size.ops;
	connect_destination();
	if (ctl_try(dest.failover.client, &txn_method, &request.base, &why) == NULL &&
		why.status != RUSD_RESPONSE_LOST)
		mirror_fail(EXIT_ERROR, why.text);
	dest.total += (int64_t) batch.size.ops;
	batch.size = (BatchSize){0};
}

/* ---- changes ---- */

/* Adds a change to the next transaction: a put, or with a NULL as the value a deletion. */
static void
mirror_add(ProtobufCBinaryData key, const ProtobufCBinaryData *value, size_t bytes)
{
	/* The name that the key has in the destination. */
	size_t from = strlen(asked.prefix);
	size_t to = strlen(asked.dest_prefix);
	ProtobufCBinaryData name = {key.len - from + to, ctl_alloc(key.len - from + to + 1)};

	memcpy(name.data, asked.dest_prefix, to);
	memcpy(name.data + to, key.data + from, key.len - from);
	if (!batch_accepts(batch.size, batch.limit, bytes))
		commit();
	batch.ops[batch.size.ops++] = batch_operation(name, value);
	batch.size.bytes += bytes;
}

/* Prints the total when it is due.  Call this again when the returned descriptor is readable. */
static int
tell_total(void)
{
	static int timer = -1;
	struct itimerspec often = {{TELL_SECONDS, 0}, {TELL_SECONDS, 0}};
	uint64_t times;

	if (timer < 0)
	{
		timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
		if (timer < 0 || timerfd_settime(timer, 0, &often, NULL) != 0)
			ctl_fail(EXIT_ERROR, "could not create a timer: %s", strerror(errno));
	}
	if (read(timer, &times, sizeof(times)) == sizeof(times))
	{
		printf("%" PRId64 "\n", dest.total);
		if (fflush(stdout) != 0)
			leave(EXIT_IO);
	}
	return timer;
}

/* ---- the first copy, and the changes after it ---- */

/* Revisions of another cluster, such as a restored one, do not continue the copy. */
static void
mirror_check_source(const Etcdserverpb__ResponseHeader *header)
{
	static uint64_t id;

	if (header == NULL || header->cluster_id == 0)
		return;
	if (id != 0 && header->cluster_id != id)
		ctl_fail(EXIT_ERROR,
				 "the source was restored or replaced: its ID is %s instead of %s.  The "
				 "destination may have the only copy of some writes",
				 hex_id(header->cluster_id), hex_id(id));
	id = header->cluster_id;
}

/*
 * Copies some pairs.  Returns true if there are more.  Then `next` is the key at which they begin,
 * and the caller must free it.
 */
static bool
copy_page(Etcdserverpb__RangeRequest *request, ProtobufCBinaryData *next)
{
	const void *mark = ctl_mark();
	const Etcdserverpb__RangeResponse *reply = ctl_call(&range_method, &request->base);
	bool more = reply->more;

	mirror_check_source(reply->header);
	for (size_t i = 0; i < reply->n_kvs; i++)
		mirror_add(reply->kvs[i]->key, &reply->kvs[i]->value,
				   reply->kvs[i]->key.len + reply->kvs[i]->value.len);
	commit();
	(void) tell_total();
	request->revision = request->revision == 0 ? reply->header->revision : request->revision;
	if (more)
	{
		/* The smallest possible key after the key `last` is that key with a NUL byte added. */
		const ProtobufCBinaryData *last = &reply->kvs[reply->n_kvs - 1]->key;

		next->data = realloc(next->data, last->len + 1);
		if (next->data == NULL)
			ctl_fail(EXIT_ERROR, "out of memory");
		memcpy(next->data, last->data, last->len);
		next->data[last->len] = 0;
		next->len = last->len + 1;
		request->key = *next;
	}
	ctl_release(mark);
	return more;
}

/*
 * Repeats the changes in the destination.  All changes of one revision are in one transaction,
 * unless --max-txn-ops is too small.
 */
static void
repeat(const Etcdserverpb__WatchResponse *answer)
{
	const void *mark = ctl_mark();

	mirror_check_source(answer->header);
	for (size_t i = 0; i < answer->n_events; i++)
	{
		const Mvccpb__Event *e = answer->events[i];
		int64_t before = i > 0 ? answer->events[i - 1]->kv->mod_revision : e->kv->mod_revision;

		if (e->kv->mod_revision != before)
		{
			commit();
			dest.told = before;
		}
		mirror_add(e->kv->key, e->type == MVCCPB__EVENT__EVENT_TYPE__DELETE ? NULL : &e->kv->value,
				   0);
	}
	commit();
	if (answer->n_events > 0)
		dest.told = answer->events[answer->n_events - 1]->kv->mod_revision;
	ctl_release(mark);
}

does_not_return static void
mirror_follow(void)
{
	Watch watch = {.request = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT, .fail = mirror_fail};
	struct pollfd timer = {.fd = tell_total(), .events = POLLIN};
	WatchNews news = {0};

	prefix_range(asked.prefix, &watch.request.key, &watch.request.range_end);
	watch.request.start_revision = dest.told + 1;
	watcher_add(&watch);
	while (news.over == NULL)
	{
		if (watcher_next(&news, &timer, 1))
			repeat(news.answer);
		(void) tell_total();
	}
	/* The source has compacted changes that the copy lacks.  The user must begin anew. */
	ctl_fail(EXIT_ERROR, "%s", news.over);
}

/* ---- the command ---- */

int
run_mirror(int argc, char **argv)
{
	Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
	ProtobufCBinaryData next = {0, NULL};

	if (argc != 1)
		ctl_fail(EXIT_BAD_ARGS, "make-mirror takes one destination argument");
	if (asked.no_prefix && *asked.dest_prefix != '\0')
		ctl_fail(EXIT_BAD_ARGS, "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same "
								"time, choose one");
	batch.limit = (BatchSize){batch_checked_ops(asked.max_ops), COPY_BYTES};
	if (!asked.no_prefix && *asked.dest_prefix == '\0')
		asked.dest_prefix = asked.prefix;
	dest.failover = (Failover){.access = &dest.access, .endpoints = argv, .count = 1};
	dest.access.connect.keepalive_time = ctl.access.connect.keepalive_time;
	dest.access.connect.keepalive_timeout = ctl.access.connect.keepalive_timeout;
	set_tls(&dest.access.connect, asked.insecure_transport);
	set_user(&dest.access, asked.user, asked.password, "Destination Password: ");
	batch.ops = ctl_alloc(batch.limit.ops * sizeof(*batch.ops));
	connect_destination();
	if (asked.revision > 1)
		dest.told = asked.revision - 1;
	else
	{
		/* Copy all pairs as they are at one revision. */
		prefix_range(asked.prefix, &request.key, &request.range_end);
		request.limit = PAGE_KEYS;
		while (copy_page(&request, &next))
			;
		free(next.data);
		dest.told = request.revision;
	}
	mirror_follow();
}

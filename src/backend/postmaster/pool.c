/*
 * pool.c
 *	  Assigns each client connection to a dedicated backend or to the backend pool.
 *
 * A pooled backend (session/pooled.c) owns a fixed group of slots, because it gives up write
 * access to all others.  Each of its connections takes one, so the rest of the node sees no
 * difference between the modes.  Sockets travel over a channel of which the postmaster keeps both
 * ends: it can take back what a stalled or dead backend has not yet received.
 *
 * A fork costs more than a short connection, so it pays only for one that lasts.  Probes and arrivals
 * during a backlog therefore go to the pool (accept.c), and so do new connections while
 * dedicated backends keep exiting early, for their address or in total.
 *
 * A PID limit may be invisible, like that of a Kubernetes pod.  So spare pooled backends are forked
 * ahead of dedicated ones.  When fork fails, one takes the new connections and the others exit,
 * which frees PIDs for peer links, threads and the growth of the pool.
 *
 * src/backend/postmaster/pool.c
 */
#include "rusd.h"

#include <signal.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/activity/metrics.h"
#include "base/ipc/clientid.h"
#include "base/port/proc.h"
#include "base/utils/log.h"
#include "base/utils/socket.h"
#include "base/utils/tokenbucket.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"
#include "storage/pagecache/page.h"

/* A backend that leaves a message unread for this long is stalled. */
#define STALL_NS (250 * NS_PER_MS)
/* Bounds the forks that one connection causes if backends die as they start. */
#define REASSIGN_MAX 32
#define IDLE_NS (10 * NS_PER_S)
/* After a failed fork, new connections are pooled for this long. */
#define FORK_BACKOFF_NS (60 * NS_PER_S)
#define DEDICATED_PER_SPARE 4
#define SPARES_MAX 16
/* New connections are spread over one backend per core, but at least this many. */
#define SPREAD_MIN 4
/* A dedicated backend that exits this soon was not worth its fork. */
#define BRIEF_NS (5 * NS_PER_S)
#define BRIEF_BUCKETS 512

/* Token buckets limit such forks.  Lasting connections need a token to be there, but take none. */
typedef struct BriefRate
{
	uint64_t token_ns;
	uint64_t burst;
} BriefRate;

/* A health check over TLS, which is not recognizable beforehand, forks once a minute. */
static const BriefRate brief_per_origin = {60 * NS_PER_S, 10};
static const BriefRate brief_in_total = {NS_PER_S, 30};

typedef struct PooledBackend
{
	pid_t pid; /* 0: the group has no process */
	int channel;
	int its_end;
	uint32_t connections;
	uint32_t tls_version;     /* that it inherited */
	uint32_t tls_pushed;      /* the latest version that push_tls() has sent it */
	uint64_t file_generation; /* of the data file that it can read */
	uint64_t idle_since_ns;
	bool has_queued; /* connections may be waiting in the channel */
	bool is_stalled;
	bool is_retired; /* was sent SIGTERM */
} PooledBackend;

static PooledBackend pool[POOL_BACKENDS_MAX];
static uint32_t dedicated_count;
static uint64_t backoff_until_ns;
static TokenBucket brief_forks[BRIEF_BUCKETS]; /* by hash of the origin */
static TokenBucket all_brief_forks;
/* The TLS configuration for backends that inherited an older one.  Contains the private key. */
static int tls_export = -1;
static uint32_t tls_export_version;

static PooledBackend *
pool_end(void)
{
	return pool + node.layout.group_count;
}

static uint64_t
pool_now(void)
{
	return clock_os.monotonic_ns(&clock_os);
}

static uint32_t
first_slot(const PooledBackend *backend)
{
	return shm_first_pooled(&node.layout) + (uint32_t) (backend - pool) * node.layout.group_slots;
}

static PooledBackend *
backend_of_slot(uint32_t slot)
{
	return &pool[(slot - shm_first_pooled(&node.layout)) / node.layout.group_slots];
}

static void
set_pid(PooledBackend *backend, pid_t pid)
{
	backend->pid = pid;
	atomic_store_explicit(&node.shm->heads[first_slot(backend)].group_pid, pid,
						  memory_order_relaxed);
}

static bool
has_capacity(const PooledBackend *backend)
{
	return backend->pid != 0 && !backend->is_retired &&
		   backend->connections < node.layout.group_slots;
}

static bool
is_available(const PooledBackend *backend)
{
	return has_capacity(backend) && !backend->is_stalled;
}

static uint32_t
spare_count(void)
{
	uint32_t count = 0;

	for (PooledBackend *backend = pool; backend < pool_end(); backend++)
		count += is_available(backend) && backend->connections == 0;
	return count;
}

static uint32_t
spares_wanted(void)
{
	return Min(1 + dedicated_count / DEDICATED_PER_SPARE, SPARES_MAX);
}

/* ---- starting and retiring ---- */

static void
close_hidden(int descriptor)
{
	children_unhide(descriptor);
	close(descriptor);
}

/* `client` is a socket that the postmaster holds at the moment, or -1.  Returns NULL on failure. */
static PooledBackend *
start_backend(int client)
{
	Connection channel = {.listener = LISTENER_CLIENT,
						  .transport = TRANSPORT_EITHER,
						  .pool_slots = node.layout.group_slots};
	PooledBackend *backend = pool;
	struct rlimit files;
	int ends[2];

	while (backend < pool_end() && backend->pid != 0)
		backend++;
	page_follow_file(node.shm);
	if (backend == pool_end() || page_map_file(node.shm) != RUSD_OK)
		return NULL;
	if (getrlimit(RLIMIT_NOFILE, &files) == 0)
		(void) setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
	{
		log_warn("could not create a socket for a pooled backend", LOG_ERRNO(errno));
		return NULL;
	}
	*backend = (PooledBackend){.channel = ends[0],
							   .its_end = ends[1],
							   .tls_version = tls_contexts_version(TLS_CLIENTS),
							   .file_generation = node.shm->file_generation,
							   .idle_since_ns = pool_now()};
	channel.socket = ends[1];
	children_hide(ends[0]);
	children_hide(client);
	set_pid(backend, child_start(PROC_BACKEND, first_slot(backend), &channel));
	children_unhide(client);
	children_hide(ends[1]);
	if (backend->pid != 0)
		return backend;
	pool_fork_failed(true);
	close_hidden(ends[0]);
	close_hidden(ends[1]);
	return NULL;
}

static void
retire(PooledBackend *backend)
{
	backend->is_retired = true;
	(void) kill(backend->pid, SIGTERM);
}

/* Retires spares beyond `kept` that have been idle for so long.  Returns true if there were any. */
static bool
retire_spares(uint32_t kept, uint64_t idle_ns)
{
	uint64_t now_ns = pool_now();
	uint32_t seen = 0;
	bool any = false;

	for (PooledBackend *backend = pool; backend < pool_end(); backend++)
		if (is_available(backend) && backend->connections == 0 && ++seen > kept &&
			now_ns - backend->idle_since_ns >= idle_ns)
		{
			retire(backend);
			any = true;
		}
	return any;
}

void
pool_fork_failed(bool for_client)
{
	backoff_until_ns = pool_now() + FORK_BACKOFF_NS;
	if (retire_spares(1, 0) || node.layout.group_count == 0)
		return;
	for (const PooledBackend *backend = pool; for_client && backend < pool_end(); backend++)
		if (has_capacity(backend))
			return;
	/* A peer link or a full pool needs the PID more than one client, which can reconnect. */
	for (uint32_t slot = shm_first_pooled(&node.layout); slot-- > shm_first_backend(&node.layout);)
	{
		Child *child =
			child_of_slot(PROC_BACKEND, slot, atomic_load(&node.shm->heads[slot].generation));

		if (child == NULL || child->is_leaving)
			continue;
		log_warn("closing a client connection to free a PID", LOG_INTEGER("pid", child->pid));
		child->is_leaving = true;
		(void) kill(child->pid, SIGTERM);
		return;
	}
}

/* ---- assigning connections ---- */

static bool
export_tls(uint32_t version)
{
	if (tls_export >= 0 && tls_export_version == version)
		return true;
	if (tls_export >= 0)
		close_hidden(tls_export);
	tls_export = tls_contexts_export(TLS_CLIENTS);
	children_hide(tls_export);
	tls_export_version = version;
	return tls_export >= 0;
}

static bool
pass(PooledBackend *backend, const Connection *connection, uint32_t *slot)
{
	PassedConnection passed = {.sent_ns = pool_now(),
							   .tls_version = tls_contexts_version(TLS_CLIENTS),
							   .connection = *connection};
	/* Every message carries the update, because an earlier one may be taken back. */
	bool updates_tls =
		connection->transport != TRANSPORT_PLAIN && passed.tls_version != backend->tls_version;
	bool is_sent;

	if ((updates_tls && !export_tls(passed.tls_version)) ||
		!slot_allocate_among(node.shm, first_slot(backend), node.layout.group_slots, slot))
		return false;
	passed.slot = *slot;
	passed.generation = atomic_load(&node.shm->heads[*slot].generation);
	slot_set_pid(node.shm, *slot, backend->pid);
	logging_make_badge(*slot, connection->peer, &passed.badge);
	is_sent = socket_send_fds(backend->channel, &passed, sizeof(passed),
							  (const int[]){connection->socket, tls_export}, updates_tls ? 2 : 1,
							  MSG_DONTWAIT);
	explicit_bzero(&passed.badge, sizeof(passed.badge));
	if (!is_sent)
	{
		node_free_slot(*slot);
		return false;
	}
	backend->connections++;
	backend->has_queued = true;
	return true;
}

/* Least connections first, among a few backends.  Returns NULL if none is available. */
static PooledBackend *
choose_backend(int client)
{
	uint32_t spread = pool_now() < backoff_until_ns ? 1 : Max(proc_cores(), SPREAD_MIN), active = 0;
	PooledBackend *least = NULL, *spare = NULL;

	for (PooledBackend *backend = pool; backend < pool_end(); backend++)
	{
		/* Backends that are short of CPU time look stalled, and more of them would make it worse. */
		active += has_capacity(backend) && backend->connections > 0;
		if (!is_available(backend))
			continue;
		if (backend->connections == 0)
			spare = spare != NULL ? spare : backend;
		else if (least == NULL || backend->connections < least->connections)
			least = backend;
	}
	if (active >= spread && least != NULL)
		return least;
	if (spare == NULL)
		spare = start_backend(client);
	return spare != NULL ? spare : least;
}

static bool
assign_pooled(const Connection *connection, uint32_t *slot)
{
	PooledBackend *chosen = choose_backend(connection->socket);

	if (chosen != NULL && pass(chosen, connection, slot))
		return true;
	/* Its channel may be full, or its slots not yet freed. */
	for (PooledBackend *backend = pool; backend < pool_end(); backend++)
		if (backend != chosen && is_available(backend) && pass(backend, connection, slot))
			return true;
	if (chosen != NULL && (chosen = start_backend(connection->socket)) != NULL &&
		pass(chosen, connection, slot))
		return true;
	/* On an overloaded machine every backend may look stalled.  Waiting is better than refusal. */
	for (PooledBackend *backend = pool; backend < pool_end(); backend++)
		if (has_capacity(backend) && backend->is_stalled && pass(backend, connection, slot))
			return true;
	return false;
}

static bool
assign_dedicated(const Connection *connection, uint32_t *slot)
{
	if (!slot_allocate(node.shm, slot))
		return false;
	logging_connection(*slot, connection->peer);
	if (child_start(PROC_BACKEND, *slot, connection) == 0)
	{
		pool_fork_failed(true);
		node_free_slot(*slot);
		return false;
	}
	dedicated_count++;
	return true;
}

static TokenBucket *
brief_bucket(uint64_t origin)
{
	return &brief_forks[client_of_origin(origin) % BRIEF_BUCKETS];
}

/* The offset makes a new bucket full, also on a machine that has just booted. */
static bool
has_token(const TokenBucket *bucket, BriefRate rate)
{
	uint64_t burst_ns = rate.burst * rate.token_ns;

	return bucket_level(bucket, pool_now() + burst_ns, burst_ns) >= rate.token_ns;
}

static void
take_token(TokenBucket *bucket, BriefRate rate)
{
	uint64_t burst_ns = rate.burst * rate.token_ns;

	bucket_take(bucket, pool_now() + burst_ns, burst_ns, rate.token_ns, 0);
}

static bool
is_worth_a_fork(const Connection *connection)
{
	if (connection->prefers_pool)
		return false;
	if (has_token(&all_brief_forks, brief_in_total) &&
		has_token(brief_bucket(connection->origin), brief_per_origin))
		return true;
	accepting_count(COUNTER_FORKS_AVOIDED);
	return false;
}

/*
 * Finds a backend and a slot for the connection.  The caller keeps its copy of the socket.  Operators
 * are privileged: they get a few dedicated backends beyond the limit.
 */
static bool
pool_assign(const Connection *connection, bool is_privileged, uint32_t *slot)
{
	uint32_t limit = node.layout.dedicated_limit;

	if (node.layout.group_count == 0)
		return assign_dedicated(connection, slot);
	if (is_privileged && limit > 0)
		limit += RESERVE_TOTAL;
	if (dedicated_count < limit && pool_now() >= backoff_until_ns && is_worth_a_fork(connection))
	{
		while (spare_count() < spares_wanted() && start_backend(connection->socket) != NULL)
			continue;
		if (pool_now() >= backoff_until_ns && assign_dedicated(connection, slot))
			return true;
	}
	return assign_pooled(connection, slot);
}

void
accepting_dispatch(const Connection *connection)
{
	Admission admission = admission_check(connection);
	bool is_privileged = admission != ADMIT_COMMON || connection->origin == ORIGIN_UNIX;
	uint32_t slot;

	if (admission == ADMIT_NONE)
		accepting_refuse(connection->socket, "--max-connections reached");
	else if (!pool_assign(connection, is_privileged, &slot))
	{
		/* Unreachable clients may hold the PIDs or the memory that a fork needs. */
		(void) admission_reclaim(pool_now());
		accepting_refuse(connection->socket, "no backend is available");
	}
	else
	{
		admission_enter(connection, admission, slot);
		close(connection->socket);
	}
}

/* ---- supervision ---- */

void
pool_release(uint32_t slot, uint32_t generation)
{
	PooledBackend *backend;

	if (slot < shm_first_pooled(&node.layout) || slot >= shm_end_of_backends(&node.layout) ||
		!slot_is_live(node.shm, slot, generation))
		return;
	backend = backend_of_slot(slot);
	node_free_slot(slot);
	if (--backend->connections == 0)
		backend->idle_since_ns = pool_now();
}

/* Takes the oldest message out of the channel and dispatches it again.  False: there is none. */
static bool
take_back(PooledBackend *backend)
{
	PassedConnection passed;
	int descriptors[SOCKET_FDS_MAX], count;

	if (socket_receive_fds(backend->its_end, &passed, sizeof(passed), descriptors, &count) <= 0)
		return false;
	explicit_bzero(&passed.badge, sizeof(passed.badge));
	pool_release(passed.slot, passed.generation);
	if (count > 1)
		close(descriptors[1]);
	if (count == 0)
		return true;
	if (passed.slot == 0)
	{
		close(descriptors[0]);
		backend->tls_pushed = 0;
		return true;
	}
	passed.connection.socket = descriptors[0];
	if (++passed.connection.reassigned > REASSIGN_MAX)
		accepting_refuse(descriptors[0], "no pooled backend has received it");
	else
		accepting_dispatch(&passed.connection);
	return true;
}

/* Leaves an overdue message in the channel.  The backend counts as stalled until it has read it. */
static void
mark_stalled(PooledBackend *backend)
{
	const PassedConnection ping = {.slot = 0};

	backend->is_stalled = true;
	(void) send(backend->channel, &ping, sizeof(ping), MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void
check_channel(PooledBackend *backend)
{
	uint64_t sent_ns;

	if (recv(backend->its_end, &sent_ns, sizeof(sent_ns), MSG_PEEK | MSG_DONTWAIT) <= 0)
	{
		backend->has_queued = backend->is_stalled = false;
		return;
	}
	backend->is_stalled = pool_now() - sent_ns > STALL_NS;
	if (!backend->is_stalled)
		return;
	while (backend->has_queued && choose_backend(-1) != NULL)
		if (!take_back(backend))
		{
			backend->has_queued = false;
			mark_stalled(backend);
		}
}

/* [tls-8] A backend without new connections would otherwise keep its old CAs and CRLs in memory. */
static void
push_tls(PooledBackend *backend)
{
	PassedConnection ping = {.tls_version = tls_contexts_version(TLS_CLIENTS)};

	if (likely(ping.tls_version == backend->tls_version ||
			   ping.tls_version == backend->tls_pushed) ||
		backend->is_retired || backend->is_stalled || !export_tls(ping.tls_version))
		return;
	ping.sent_ns = pool_now();
	if (!socket_send_fds(backend->channel, &ping, sizeof(ping), &tls_export, 1, MSG_DONTWAIT))
		return;
	backend->tls_pushed = ping.tls_version;
	backend->has_queued = true;
}

void
pool_supervise(void)
{
	uint64_t file_generation = atomic_load(&node.shm->root->data_generation);

	for (PooledBackend *backend = pool; backend < pool_end(); backend++)
	{
		if (backend->pid == 0)
			continue;
		/* It cannot open the data file of an installed snapshot. */
		if (!backend->is_retired && backend->file_generation != file_generation)
			retire(backend);
		if (backend->has_queued || backend->is_stalled)
			check_channel(backend);
		push_tls(backend);
	}
	(void) retire_spares(spares_wanted(), IDLE_NS);
}

bool
pool_has_queued(void)
{
	for (PooledBackend *backend = pool; backend < pool_end(); backend++)
		if (backend->pid != 0 && backend->has_queued)
			return true;
	return false;
}

void
pool_backend_stopped(const Child *child)
{
	/* All logins would wait for its turn to hash a password. */
	for (uint32_t slot = child->slot; slot < child->slot + child->places; slot++)
		atomic_store(&node.shm->claims[slot].hash_round, 0);
	if (child->places > 1)
		mark_stalled(backend_of_slot(child->slot));
}

void
pool_backend_ended(const Child *child)
{
	PooledBackend *backend;

	if (child->places == 1)
	{
		if (pool_now() - child->started_ns < BRIEF_NS)
		{
			take_token(brief_bucket(child->origin), brief_per_origin);
			take_token(&all_brief_forks, brief_in_total);
		}
		dedicated_count--;
		node_free_slot(child->slot);
		return;
	}
	backend = backend_of_slot(child->slot);
	backend->is_retired = true;
	for (uint32_t slot = child->slot; slot < child->slot + child->places; slot++)
		pool_release(slot, atomic_load(&node.shm->heads[slot].generation));
	while (node.state == NODE_RUN && take_back(backend))
		continue;
	close_hidden(backend->channel);
	close_hidden(backend->its_end);
	set_pid(backend, 0);
}

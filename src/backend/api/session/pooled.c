/*
 * pooled.c
 *	  The event loop of a pooled backend, which serves connections of any clients.
 *
 * The postmaster passes the sockets (postmaster/pool.c).  Each connection has its own slot and
 * Session.  switch_to_connection() switches the few globals that identify a connection.
 *
 * Connections are scheduled by start-time fair queueing on the time that their iterations take.
 * So a light client waits for about one iteration, however many busy connections there are.  First
 * iterations, which have most of the cost of a TLS handshake, count as those of a single connection.
 * A stream of newcomers thus delays neither established clients nor handshakes that have begun.
 *
 * src/backend/api/session/pooled.c
 */
#include "rusd.h"

#include <sys/epoll.h>
#include <unistd.h>

#include "base/ipc/latch.h"
#include "base/ipc/process.h"
#include "base/ipc/terminate.h"
#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "base/utils/socket.h"
#include "network/tls/contexts.h"
#include "session_int.h"

/* How long connections run before the loop polls again. */
#define ROUND_NS UINT64_C(1000000)
/* The process frees memory this long after a connection goes idle, at most once per interval. */
#define TRIM_DELAY_NS UINT64_C(500000000)
#define TRIM_INTERVAL_NS UINT64_C(5000000000)

typedef struct PooledConnection
{
	uint64_t virtual_ns; /* start tag of its next iteration */
	bool is_new;         /* its next iteration is charged to Pool.newcomers_ns */
	int ready_events;    /* WAIT_... flags since its last iteration */
	int registered;      /* WAIT_... flags that epoll watches for */
	uint32_t index;      /* in Pool.served */
	Session session;
	PassedConnection passed;
	AuditSource voice;
} PooledConnection;

typedef struct Pool
{
	Latch latch; /* for signal handlers, while no connection runs */
	int epoll;
	int channel;
	bool is_stopping;
	uint32_t tls_version;
	uint64_t virtual_ns;   /* start tag of the latest iteration */
	uint64_t newcomers_ns; /* start tag of the next new connection */
	uint64_t trim_ns;      /* UINT64_MAX: nothing to free */
	uint64_t trimmed_ns;
	uint32_t count;
	PooledConnection *served[POOL_CONNECTIONS_MAX];
	Latch *latches[POOL_CONNECTIONS_MAX + 1]; /* of served[], followed by `latch` */
} Pool;

static void
switch_to_connection(PooledConnection *served)
{
	process_act_for(served->passed.slot, served->passed.generation);
	my_listener = served->passed.connection.listener;
	audit_set_source(&served->voice);
}

static void
switch_to_pool(Pool *pool)
{
	static AuditSource no_client;

	audit_set_source(&no_client);
	my_latch = &pool->latch;
	my_area = NULL;
}

/* A socket that waits for nothing is removed, because epoll always reports errors and hangups. */
static bool
watch_socket(const Pool *pool, PooledConnection *served, int wanted)
{
	struct epoll_event event = {.events = latch_poll_events(wanted), .data.ptr = served};
	int change = served->registered == 0 ? EPOLL_CTL_ADD : EPOLL_CTL_MOD;

	if (wanted != served->registered && epoll_ctl(pool->epoll, wanted == 0 ? EPOLL_CTL_DEL : change,
												  served->passed.connection.socket, &event) != 0)
		return false;
	served->registered = wanted;
	return true;
}

/* ---- connections begin and end ---- */

/* The process must not touch the slot afterwards. */
static void
release(const PassedConnection *passed)
{
	const TerminateRequest order = {
		.slot = passed->slot, .generation = passed->generation, .request = TERMINATE_RELEASE_SLOT};

	if (passed->connection.socket >= 0)
		close(passed->connection.socket);
	terminate_request_submit(my_shm, passed->slot, &order);
}

static void
end_connection(Pool *pool, PooledConnection *served)
{
	uint32_t last = --pool->count;

	switch_to_pool(pool);
	/* close() would not unregister a socket that another process still has open. */
	Check(watch_socket(pool, served, 0));
	stream_close(&served->session.stream);
	release(&served->passed);
	pool->served[last]->index = served->index;
	pool->served[served->index] = pool->served[last];
	pool->latches[served->index] = pool->latches[last];
	free(served);
}

static void
begin_connection(Pool *pool, const PassedConnection *passed)
{
	/* A stale TLS configuration could accept a revoked certificate. */
	bool is_stale =
		passed->connection.transport != TRANSPORT_PLAIN && passed->tls_version != pool->tls_version;
	PooledConnection *served =
		is_stale || passed->connection.socket < 0 ? NULL : calloc(1, sizeof(PooledConnection));

	if (served == NULL)
	{
		log_warn("could not serve a connection: out of memory or too many open files",
				 LOG_TEXT("remote-addr", passed->connection.peer));
		release(passed);
		return;
	}
	Check(pool->count < lengthof(pool->served));
	served->passed = *passed;
	served->voice.badge = passed->badge;
	served->session.is_pooled = true;
	served->is_new = true;
	served->index = pool->count++;
	switch_to_connection(served);
	pool->served[served->index] = served;
	pool->latches[served->index] = my_latch;
	latch_init(my_latch, true);
	session_begin(&served->session, &served->passed.connection, NULL);
}

static void
receive_connections(Pool *pool)
{
	PassedConnection passed;
	int descriptors[SOCKET_FDS_MAX], count;

	while (!stop_requested &&
		   socket_receive_fds(pool->channel, &passed, sizeof(passed), descriptors, &count) > 0)
	{
		int sockets = passed.slot != 0 ? 1 : 0;

		if (count > sockets)
		{
			if (passed.tls_version != pool->tls_version &&
				tls_contexts_import(TLS_CLIENTS, descriptors[sockets]))
				pool->tls_version = passed.tls_version;
			close(descriptors[sockets]);
		}
		passed.connection.socket = count > 0 ? descriptors[0] : -1;
		if (passed.slot != 0)
			begin_connection(pool, &passed);
	}
}

/* ---- the loop ---- */

static void
run_connection(Pool *pool, PooledConnection *served)
{
	Session *session = &served->session;
	uint64_t gave_back_ns = session->gave_back_ns;

	switch_to_connection(served);
	wait_event_end(WAIT_EVENT_NONE);
	latch_reset(my_latch);
	session_hear(session, served->ready_events);
	served->ready_events = 0;
	session_turn(session);
	(void) wait_event_begin(session_wait_event(session));
	if (!watch_socket(pool, served, session->wanted | session->reads) && !session->lost)
	{
		log_warn("could not serve a connection", LOG_TEXT("remote-addr", session->from->peer),
				 LOG_ERRNO(errno));
		session->lost = true;
		session->due_ns = 0;
	}
	if (session->gave_back_ns != gave_back_ns || session->phase == SESSION_OVER)
		pool->trim_ns = Min(pool->trim_ns, Max(session->now_ns + TRIM_DELAY_NS,
											   pool->trimmed_ns + TRIM_INTERVAL_NS));
}

static int
compare_tags(const void *left, const void *right)
{
	uint64_t one = (*(PooledConnection *const *) left)->virtual_ns;
	uint64_t other = (*(PooledConnection *const *) right)->virtual_ns;

	return one < other ? -1 : one > other;
}

/* Runs ready connections in the order of their tags, each at most once, for about ROUND_NS. */
static void
run_round(Pool *pool)
{
	PooledConnection *ready[POOL_CONNECTIONS_MAX];
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os), end_ns = now_ns + ROUND_NS;
	uint32_t count = 0;

	for (uint32_t i = 0; i < pool->count; i++)
	{
		PooledConnection *served = pool->served[i];

		if (served->ready_events == 0 && served->session.due_ns > now_ns &&
			!latch_is_set(pool->latches[i]))
			continue;
		served->virtual_ns =
			Max(served->is_new ? pool->newcomers_ns : served->virtual_ns, pool->virtual_ns);
		ready[count++] = served;
	}
	qsort(ready, count, sizeof(PooledConnection *), compare_tags);
	for (uint32_t i = 0; i < count && now_ns < end_ns; i++)
	{
		uint64_t began_ns = now_ns;

		pool->virtual_ns = ready[i]->virtual_ns;
		run_connection(pool, ready[i]);
		now_ns = clock_os.monotonic_ns(&clock_os);
		if (ready[i]->is_new)
			pool->newcomers_ns = Max(pool->newcomers_ns, pool->virtual_ns) + now_ns - began_ns;
		else
			ready[i]->virtual_ns += now_ns - began_ns;
		ready[i]->is_new = false;
		if (ready[i]->session.phase == SESSION_OVER)
			end_connection(pool, ready[i]);
	}
	switch_to_pool(pool);
	if (now_ns >= pool->trim_ns)
	{
		session_trim_process();
		pool->trim_ns = UINT64_MAX;
		pool->trimmed_ns = now_ns;
	}
}

static void
poll_events(Pool *pool)
{
	struct epoll_event events[POOL_CONNECTIONS_MAX + 1];
	uint64_t due_ns = pool->trim_ns;
	int count;

	for (uint32_t i = 0; i < pool->count; i++)
		due_ns = Min(due_ns, pool->served[i]->session.due_ns);
	pool->latches[pool->count] = &pool->latch;
	count = latch_wait_epoll(pool->latches, pool->count + 1, pool->epoll, events,
							 session_sleep_ms(due_ns, clock_os.monotonic_ns(&clock_os)));
	latch_reset(&pool->latch);
	for (int i = 0; i < count; i++)
	{
		PooledConnection *served = events[i].data.ptr;

		if (served == NULL)
			receive_connections(pool);
		else
			served->ready_events |= latch_poll_result(events[i].events, served->registered);
	}
}

does_not_return void
session_main_pooled(const Connection *channel)
{
	Pool *pool = LARGE_STATIC(Pool);

	process_title("pooled backend");
	/* A full log pipe must not block the other connections. */
	log_set_nonblocking(true);
	session_give_up_rights(channel->pool_slots);
	pool->channel = channel->socket;
	pool->tls_version = tls_contexts_version(TLS_CLIENTS);
	pool->trim_ns = UINT64_MAX;
	pool->epoll = epoll_create1(EPOLL_CLOEXEC);
	if (pool->epoll < 0 || epoll_ctl(pool->epoll, EPOLL_CTL_ADD, pool->channel,
									 &(struct epoll_event){.events = EPOLLIN}) != 0)
	{
		log_warn("could not start a pooled backend", LOG_ERRNO(errno));
		_exit(1);
	}
	latch_init(&pool->latch, true);
	switch_to_pool(pool);
	for (;;)
	{
		/* The postmaster reassigns what is left in the channel. */
		if (stop_requested && !pool->is_stopping)
		{
			pool->is_stopping = true;
			Check(epoll_ctl(pool->epoll, EPOLL_CTL_DEL, pool->channel, NULL) == 0);
			for (uint32_t i = 0; i < pool->count; i++)
				latch_set(pool->latches[i]);
		}
		if (pool->is_stopping && pool->count == 0)
			_exit(0);
		poll_events(pool);
		run_round(pool);
	}
}

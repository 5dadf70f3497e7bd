/*
 * relays.c
 *	  Starts and supervises the metrics relays (session/relay.c), and passes connections to them.
 *
 * Plaintext and TLS listeners have a relay each, so that the open port's process has no private key.
 * Relays start ahead of any connection, because probes must work at the PID limit.  They have no
 * shared memory, so they outlast a restart of the other processes.  The postmaster keeps both ends
 * of a relay's channel, and a successor finds the connections that were still waiting there.
 *
 * src/backend/postmaster/relays.c
 */
#include "rusd.h"

#include <poll.h>
#include <signal.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/ipc/requests.h"
#include "base/utils/log.h"
#include "base/utils/socket.h"
#include "network/sandbox/confine.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"

#define RELAY_SOCKET_BYTES (16 * 1024)
/* A relay never blocks.  One that leaves its channel unread would make liveness probes fail. */
#define RELAY_STALL_NS (5 * NS_PER_S)

typedef struct RelayProcess
{
	bool has_channel;
	int channel;
	int its_end;
	bool has_queued;      /* messages may be waiting in the channel */
	uint32_t tls_version; /* that it has inherited or was sent */
} RelayProcess;

static RelayProcess relays[RELAYS_MAX];

static RelayProcess *
relay_for(Transport transport)
{
	return &relays[transport != TRANSPORT_PLAIN];
}

static Child *
child_of(const RelayProcess *process)
{
	return child_detached(PROC_RELAY, (uint32_t) (process - relays));
}

does_not_return static void
relay_run(const Connection *channel)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) == 0)
		(void) setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
	process_title("relay %s", channel->transport != TRANSPORT_PLAIN ? "https" : "http");
	process_erase_environment();
	confine(CONFINE_BACKEND);
	session_main_relay(channel->socket, relay_for(channel->transport)->tls_version);
}

static void
relay_start(Transport transport, uint64_t now_ns)
{
	RelayProcess *process = relay_for(transport);
	Connection channel = {.listener = LISTENER_METRICS, .transport = transport};
	int ends[2];

	child_of(process)->started_ns = now_ns;
	if (!process->has_channel)
	{
		if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
		{
			log_warn("could not create a socket for the metrics relay", LOG_ERRNO(errno));
			return;
		}
		children_hide(process->channel = ends[0]);
		children_hide(process->its_end = ends[1]);
		process->has_channel = true;
	}
	process->tls_version = tls_contexts_version(TLS_CLIENTS);
	channel.socket = process->its_end;
	if (child_fork(PROC_RELAY, (uint32_t) (process - relays), &channel) == 0)
		relay_run(&channel);
	if (child_of(process)->pid == 0)
		pool_fork_failed(false);
}

static bool
relay_send(RelayProcess *process, RelayMessage message, const int *descriptors, int count)
{
	message.sent_ns = clock_os.monotonic_ns(&clock_os);
	process->has_queued = true;
	return socket_send_fds(process->channel, &message, sizeof(message), descriptors, count,
						   MSG_DONTWAIT);
}

/* Returns false if the relay would begin its next handshake with outdated files. */
static bool
relay_update_tls(RelayProcess *process)
{
	RelayMessage message = {.is_tls_update = true,
							.tls_version = tls_contexts_version(TLS_CLIENTS)};
	int file;

	if (process != relay_for(TRANSPORT_TLS) || process->tls_version == message.tls_version)
		return true;
	file = tls_contexts_export(TLS_CLIENTS);
	if (file < 0)
		return false;
	if (relay_send(process, message, &file, 1))
		process->tls_version = message.tls_version;
	close(file);
	return process->tls_version == message.tls_version;
}

static void
relay_check_channel(RelayProcess *process, uint64_t now_ns)
{
	const Child *child = child_of(process);
	uint64_t sent_ns;

	process->has_queued =
		recv(process->its_end, &sent_ns, sizeof(sent_ns), MSG_PEEK | MSG_DONTWAIT) > 0;
	if (!process->has_queued || now_ns < Max(sent_ns, child->started_ns) + RELAY_STALL_NS)
		return;
	log_warn("the metrics relay is stalled: restarting it", LOG_INTEGER("pid", child->pid));
	(void) kill(child->pid, SIGKILL);
}

bool
relays_supervise(void)
{
	bool is_settled = true;

	for (int i = 0; i < listen_count; i++)
	{
		RelayProcess *process = relay_for(listen_sockets[i].transport);
		const Child *child = child_of(process);
		uint64_t now_ns;

		if (listen_sockets[i].listener != LISTENER_METRICS)
			continue;
		now_ns = clock_os.monotonic_ns(&clock_os);
		if (child_may_restart(child))
			relay_start(listen_sockets[i].transport, now_ns);
		if (child->pid != 0)
			(void) relay_update_tls(process);
		if (child->pid != 0 && process->has_queued)
			relay_check_channel(process, now_ns);
		atomic_store(&node.shm->requests->relay_pids[process - relays], child->pid);
		is_settled &= child->pid != 0 && !process->has_queued;
	}
	return is_settled;
}

bool
relay_is_available(Transport transport)
{
	const RelayProcess *process = relay_for(transport);

	return child_of(process)->pid != 0 &&
		   poll(&(struct pollfd){.fd = process->channel, .events = POLLOUT}, 1, 0) == 1;
}

bool
relay_attach(Connection *connection)
{
	RelayProcess *process = relay_for(connection->transport);
	int ends[2];
	bool is_sent;

	if (!relay_update_tls(process) ||
		socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) != 0)
		return false;
	/* The response to a slow client must wait in the backend, where its memory is accounted for. */
	socket_set(ends[1], SOL_SOCKET, SO_SNDBUF, RELAY_SOCKET_BYTES);
	is_sent = relay_send(process, (RelayMessage){.connection = *connection},
						 (const int[]){connection->socket, ends[0]}, 2);
	close(ends[0]);
	close(is_sent ? connection->socket : ends[1]);
	if (is_sent)
		connection->socket = ends[1];
	return is_sent;
}

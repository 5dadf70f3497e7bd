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
#include <sys/wait.h>
#include <unistd.h>

#include "base/ipc/requests.h"
#include "base/utils/log.h"
#include "base/utils/socket.h"
#include "bootstrap/startup/waiting.h"
#include "network/sandbox/confine.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"

#define RELAY_SOCKET_BYTES (16 * 1024)
#define RELAY_RESTART_NS NS_PER_S
/* A relay never blocks.  One that leaves its channel unread would make liveness probes fail. */
#define RELAY_STALL_NS (5 * NS_PER_S)

typedef struct RelayProcess
{
	pid_t pid; /* 0: none */
	bool has_channel;
	int channel;
	int its_end;
	bool has_queued;      /* messages may be waiting in the channel */
	uint32_t tls_version; /* that it has inherited or was sent */
	uint64_t started_ns;
} RelayProcess;

static RelayProcess relays[RELAYS_MAX];

static RelayProcess *
relay_for(Transport transport)
{
	return &relays[transport != TRANSPORT_PLAIN];
}

does_not_return static void
relay_run(const RelayProcess *process, pid_t parent)
{
	bool has_tls = process == relay_for(TRANSPORT_TLS);
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) == 0)
		(void) setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
	children_unhide(process->its_end);
	child_detach("relay", parent);
	waiting_channel_close(false, false);
	tls_contexts_keep(has_tls ? TLS_CLIENTS : TLS_NO_SIDE);
	my_listener = LISTENER_METRICS;
	process_title("relay %s", has_tls ? "https" : "http");
	process_erase_environment();
	confine(CONFINE_BACKEND);
	session_main_relay(process->its_end, process->tls_version);
}

static void
relay_start(RelayProcess *process, uint64_t now_ns)
{
	pid_t parent = getpid(), pid;
	int ends[2];

	process->started_ns = now_ns;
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
	/* The postmaster's signals stay blocked in the child, which only SIGKILL ends. */
	pid = fork();
	if (pid == 0)
		relay_run(process, parent);
	process->pid = Max(pid, 0);
	if (pid > 0)
		return;
	log_warn("could not fork", LOG_TEXT("kind", "relay"), LOG_ERRNO(errno));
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
	uint64_t sent_ns;

	process->has_queued =
		recv(process->its_end, &sent_ns, sizeof(sent_ns), MSG_PEEK | MSG_DONTWAIT) > 0;
	if (!process->has_queued || now_ns < Max(sent_ns, process->started_ns) + RELAY_STALL_NS)
		return;
	log_warn("the metrics relay is stalled: restarting it", LOG_INTEGER("pid", process->pid));
	(void) kill(process->pid, SIGKILL);
}

bool
relays_supervise(void)
{
	bool is_settled = true;

	for (int i = 0; i < listen_count; i++)
	{
		RelayProcess *process = relay_for(listen_sockets[i].transport);
		uint64_t now_ns;

		if (listen_sockets[i].listener != LISTENER_METRICS)
			continue;
		now_ns = clock_os.monotonic_ns(&clock_os);
		if (process->pid == 0 && now_ns - process->started_ns >= RELAY_RESTART_NS)
			relay_start(process, now_ns);
		if (process->pid != 0)
			(void) relay_update_tls(process);
		if (process->pid != 0 && process->has_queued)
			relay_check_channel(process, now_ns);
		atomic_store(&node.shm->requests->relay_pids[process - relays], process->pid);
		is_settled &= process->pid != 0 && !process->has_queued;
	}
	return is_settled;
}

bool
relay_is_available(Transport transport)
{
	const RelayProcess *process = relay_for(transport);

	return process->pid != 0 &&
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

void
relay_ended(pid_t pid, int wait_status)
{
	for (RelayProcess *process = relays; process < relays + RELAYS_MAX; process++)
	{
		if (process->pid != pid)
			continue;
		process->pid = 0;
		if (WIFSIGNALED(wait_status))
			log_warn("the metrics relay was terminated by a signal: its connections are lost",
					 LOG_TEXT("signal", strsignal(WTERMSIG(wait_status))));
		else
			log_warn("the metrics relay has exited: its connections are lost");
	}
}

void
relays_kill(void)
{
	for (RelayProcess *process = relays; process < relays + RELAYS_MAX; process++)
		if (process->pid != 0 && kill(process->pid, SIGKILL) == 0)
			(void) waitpid(process->pid, NULL, 0);
}

/*
 * launch.c
 *	  Starts every child of the postmaster by its row in proctypelist.h, as PostgreSQL's
 *	  launch_backend.c does.
 *
 * src/backend/postmaster/launch.c
 */
#include "rusd.h"

#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include "api/auth/rootpassword.h"
#include "api/auth/token.h"
#include "backup/archiver/archiver.h"
#include "backup/restore/recover.h"
#include "backup/takeover/takeover.h"
#include "base/port/fork.h"
#include "base/utils/crash.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/startup/memorylimit.h"
#include "bootstrap/startup/waiting.h"
#include "monitoring/collector/collector.h"
#include "monitoring/tracing/record.h"
#include "network/sandbox/confine.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"
#include "replication/compare/compare.h"
#include "replication/consensus/consensus.h"
#include "replication/peer/peer.h"
#include "replication/reconciler/reconciler.h"
#include "storage/applier/applier.h"
#include "storage/checkpointer/checkpointer.h"
#include "storage/pagecache/page.h"
#include "storage/pager/pager.h"
#include "storage/walwriter/walwriter.h"

enum
{
	MEMORY = 1 << 0,    /* shared memory, and the hash of --root-password-file */
	FILES = 1 << 1,     /* CAP_DAC_OVERRIDE, because a volume may belong to any user */
	LOCKS = 1 << 2,     /* on the data and WAL directories [pm-4] [pm-9] */
	PEER_KEY = 1 << 3,  /* the TLS key for connecting to peers [tls-1] */
	TOKEN_KEY = 1 << 4, /* of --auth-token */
	TRACE_RING = 1 << 5,
	LOG_PIPES = 1 << 6,  /* their reading ends, and the key of the audit log */
	WAITER_END = 1 << 7, /* of the channel in startup/waiting.h */
	RESPONDER_END = 1 << 8,
	ROOT_COPY = 1 << 9 /* root_password_copy */
};

typedef enum Signals
{
	LATCH,     /* see process_begin() */
	QUIT_ONLY, /* ignores what a terminal or service manager may send to all processes */
	IGNORED,  /* SIGQUIT too, and it outlives the postmaster, so that others can log why they end */
	INHERITED /* what the postmaster handles stays blocked, so only SIGKILL ends it */
} Signals;

#define IN(sandbox) (1U << CONFINE_##sandbox)

static const struct
{
	uint32_t keeps;
	Signals signals;
	uint32_t sandboxes;
} rows[] = {
#define RUSD_PROC(symbol, title, keeps, signals, sandboxes, death) {keeps, signals, sandboxes},
#include "base/ipc/proctypelist.h"
#undef RUSD_PROC
};

static TlsSide
side_of(uint32_t keeps, const Connection *connection)
{
	if (connection == NULL)
		return (keeps & PEER_KEY) != 0 ? TLS_TO_PEERS : TLS_NO_SIDE;
	if (connection->transport == TRANSPORT_PLAIN)
		return TLS_NO_SIDE;
	return connection->listener == LISTENER_PEER ? TLS_PEERS : TLS_CLIENTS;
}

/* A dedicated backend keeps the badge from logging_connection(). */
static void
leave_loggers(bool keeps_badge)
{
	for (Logger *logger = loggers; logger < loggers + LOGGER_COUNT; logger++)
	{
		if (logger->pipe >= 0)
			(void) close(logger->pipe);
		if (logger->line != NULL)
			(void) munmap(logger->line, sizeof(*logger->line));
		if (logger->audit != NULL)
			(void) munmap(logger->audit, sizeof(*logger->audit));
	}
	audit_forget_key();
	if (!keeps_badge)
		audit_set_badge(&(AuditBadge){.connection = ""});
}

static void
give_up_the_rest(uint32_t keeps, const Connection *connection)
{
	if (connection != NULL)
	{
		keeps &= ~(uint32_t) (FILES | LOCKS);
		children_unhide(connection->socket);
		my_listener = connection->listener;
	}
	process_drop_privileges((keeps & FILES) != 0);
	child_close_inherited();
	waiting_channel_close((keeps & WAITER_END) != 0, (keeps & RESPONDER_END) != 0);
	tls_contexts_keep(side_of(keeps, connection));
	if ((keeps & LOG_PIPES) == 0)
		leave_loggers((keeps & MEMORY) != 0 && connection != NULL && connection->pool_slots == 0);
	if ((keeps & LOCKS) == 0)
	{
		datadir_close_in_backend();
		waldir_close_in_backend();
		takeover_unlock();
	}
	if ((keeps & TOKEN_KEY) == 0)
		tokens_forget_key();
	if ((keeps & ROOT_COPY) == 0 && root_password_copy >= 0)
		(void) close(root_password_copy);
	if ((keeps & TRACE_RING) == 0)
		trace_ring_detach();
	if ((keeps & MEMORY) != 0)
	{
		my_shm = node.shm;
		return;
	}
	root_password_forget();
	if (node.shm != NULL)
		shm_destroy(node.shm);
}

static void
set_signals(const Child *child, const sigset_t *inherited)
{
	static const int ignored[] = {SIGQUIT, SIGHUP,  SIGINT,  SIGTERM, SIGUSR1,
								  SIGUSR2, SIGPIPE, SIGXFSZ, 0};
	Signals signals = rows[child->kind].signals;

	if (signals == LATCH)
		process_begin(child->kind, child->slot, child->generation);
	else if (signals == INHERITED)
		sigprocmask(SIG_SETMASK, inherited, NULL);
	else
	{
		signals_reset(signals == IGNORED ? ignored : ignored + 1);
		crash_handlers_install("rusd");
	}
}

does_not_return static void
run_child(ProcKind kind, const Connection *connection)
{
	switch (kind)
	{
		case PROC_RAFT:
			raft_main();
		case PROC_WALWRITER:
			walwriter_main();
		case PROC_APPLIER:
			applier_main(datadir_log_unerased);
		case PROC_PAGER:
			pager_main();
		case PROC_CHECKPOINTER:
			checkpointer_main(memory_limit_follow);
		case PROC_BACKEND:
			if (connection->pool_slots > 0)
				session_main_pooled(connection);
			session_main(connection, NULL);
		case PROC_PEER:
			if (connection == NULL)
				peer_send_main();
			peer_accept_main(connection);
		case PROC_TRANSFER:
			transfer_main();
		case PROC_COMPARE:
			compare_main();
		case PROC_ARCHIVER:
			archiver_main();
		case PROC_COLLECTOR:
			collector_main(root_password_watch);
		case PROC_RECONCILER:
			reconciler_main(recover_archived_end);
		case PROC_STARTUP:
			startup_main(node.shm, &node.orders, recover_handle, recover_archived_end);
		default:
			break;
	}
	abort();
}

static void
report_fork_failure(ProcKind kind, const Connection *connection)
{
	log_warn(
		"could not fork", LOG_TEXT("kind", process_kind_title(kind)), LOG_ERRNO(errno),
		LOG_TEXT("limit",
				 errno == EAGAIN
					 ? "processes: ulimit -u, cgroup pids.max, kernel.pid_max or kernel.threads-max"
					 : "memory, or the commit limit of vm.overcommit_memory"));
	if (connection == NULL && child_death(kind) == DEATH_COUNTED)
		node_note_helper_failure(kind);
}

pid_t
child_fork(ProcKind kind, uint32_t slot, const Connection *connection)
{
	Child *entry = kind >= PROC_FIRST_DETACHED ? child_detached(kind, slot) : child_find(0);
	Child child = {.kind = kind,
				   .slot = slot,
				   .places = connection != NULL ? Max(connection->pool_slots, 1) : 1,
				   .origin = connection != NULL ? connection->origin : 0,
				   .started_ns = clock_os.monotonic_ns(&clock_os)};
	bool has_slot = kind < PROC_STARTUP;
	pid_t parent = getpid(), pid;
	sigset_t all, before;

	Check(entry != NULL);
	node_note_progress();
	if ((rows[kind].keeps & WAITER_END) != 0 && !waiting_channel_open())
		return -1;
	if (has_slot && connection != NULL)
	{
		/* The child inherits this mapping.  A backend without it ends its connection. */
		page_follow_file(node.shm);
		(void) page_map_file(node.shm);
	}
	if (has_slot)
		child.generation =
			atomic_load_explicit(&node.shm->heads[slot].generation, memory_order_relaxed);
	/* No handler of the postmaster may run in the child before the child has its own handlers. */
	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, &before);
	if ((pid = fork_process(OUTLIVES_PARENT)) == 0)
	{
		/* Cannot fail: the postmaster has locked its own memory under the same limit. */
		if (kind < PROC_ESSENTIAL_COUNT)
			(void) lock_memory();
		give_up_the_rest(rows[kind].keeps, connection);
		/* [pm-6] */
		if (rows[kind].signals != IGNORED)
			die_with_parent(parent);
		set_signals(&child, &before);
		confine_allow(rows[kind].sandboxes);
		log_set_process(process_kind_title(kind));
		process_title("%s", process_kind_title(kind));
		return 0;
	}
	sigprocmask(SIG_SETMASK, &before, NULL);
	if (pid < 0)
		report_fork_failure(kind, connection);
	else if (has_slot)
		slot_set_pid(node.shm, slot, pid);
	child.pid = Max(pid, 0);
	*entry = child;
	return pid;
}

pid_t
child_start(ProcKind kind, uint32_t slot, const Connection *connection)
{
	pid_t pid = child_fork(kind, slot, connection);

	if (pid == 0)
		run_child(kind, connection);
	return Max(pid, 0);
}

/*
 * endings.c
 *	  Processes that end: those that have ended, and those that administrators end.
 *
 * src/backend/postmaster/endings.c
 */
#include "rusd.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/ipc/terminate.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/startup/memorylimit.h"
#include "postmaster/postmaster.h"
#include "postmaster_int.h"
#include "replication/reconciler/reconciler.h"
#include "storage/applier/applier.h"

/* ==== orders of administrators ==== */

/*
 * The backend of an administrator has checked the rights.  The postmaster cannot check them again.
 * So a backend that an attacker controls could end the connections of others
 * (doc/reference/threat-model.md).
 * But an order can only reach backends, and it must name the right generation of the slot.
 */

void
orders_pass(void)
{
	TerminateRequest order;

	if (node.shm == NULL || node.state != NODE_RUN)
		return;
	for (uint32_t by = 0; terminate_request_next(node.shm, &by, &order); by++)
	{
		const Child *child;

		if (order.request == TERMINATE_RELEASE_SLOT)
		{
			if (order.slot == by)
				pool_release(order.slot, order.generation);
			continue;
		}
		child = child_of_slot(PROC_BACKEND, order.slot, order.generation);
		if (child != NULL)
			(void) terminate_request_forward(node.shm, &order, by);
	}
}

/* ==== processes that have ended ==== */

/*
 * - If a backend or the process of a link ends, in any way, its slot becomes free when raft and
 *   applier have let go of it.
 * - If an essential process ends with EXIT_STOP (disk error, damage), the node ends with status 1.
 * - If an essential process ends in any other way, the postmaster stops all others, makes shared
 *   memory anew, and starts recovery.  If the same kind of process dies three times at the same
 *   applied index, the node ends with EXIT_CRASH_LOOP.
 * - If the postmaster ends, the kernel kills all children (parent-death signal).
 */

#define CRASHES_ALLOWED 3
/* Deaths that lie further apart have other reasons than the entry, for example a lack of memory. */
#define CRASHES_WITHIN_NS (600 * NS_PER_S)

/*
 * The latest backend that the postmaster has killed because the applier had named it.  0 if there
 * was none.
 */
static pid_t killed;

/* Counts how many times in a row a process of the same kind has died at the same applied index. */
static struct
{
	ProcKind kind;
	uint64_t index;
	int count;
	uint64_t ns; /* when the last one died */
} crash;

static void
leave_cluster(void)
{
	if (node.removed)
		return;
	node.removed = true;
	atomic_store(&node.shm->requests->member_removed, 1);
	node.leave_at_ns = clock_os.monotonic_ns(&clock_os) + NS_PER_S;
	if (config_is_auto())
		log_warn(
			"this member was removed from the cluster: it waits until the leader adds it again");
	else
		log_warn(
			"the member has been permanently removed from the cluster: shutting down; if this was "
			"not intended, keep its data directory and see doc/disaster-recovery.md",
			LOG_TEXT("data-dir", config.data_dir));
}

/*
 * Stops a removed member, but only after a second (CLUSTER-33).  The client that removed it may
 * still wait for the answer, and the other members must learn what a removed leader has committed.
 *
 * [membership-7] Under automatic membership it waits until another member refuses it (EXIT_REMOVED).
 * The last remaining voter may need its response to a vote request to learn of the commit.
 */
void
endings_see_removal(void)
{
	if (node.shm != NULL && !config_is_auto() &&
		atomic_load_explicit(&node.shm->requests->member_removed, memory_order_acquire) != 0)
		leave_cluster();
}

/*
 * Kills the backend that the applier has reported, because it does not release old pages
 * (applier/holders.c).  The applier repeats the report until the backend has ended.
 */
void
endings_kill_named(void)
{
	uint64_t name;
	const Child *child;

	if (node.shm == NULL)
		return;
	name = atomic_load_explicit(&node.shm->requests->backend_to_kill, memory_order_acquire);
	if (likely(name == 0))
		return;
	child = child_of_slot(-1, (uint32_t) (name >> 32), (uint32_t) name);
	/*
	 * The applier may also name a transfer process, because that holds pages, too.  But an
	 * essential process is never killed here.
	 */
	if (child == NULL || child->pid == killed || child->slot < PROC_ESSENTIAL_COUNT)
		return;
	killed = child->pid;
	(void) kill(child->pid, SIGKILL);
	atomic_fetch_add_explicit(&node.shm->ended_counters[COUNTER_BACKENDS_KILLED], 1,
							  memory_order_relaxed);
	log_warn("killed a backend that pinned pages needed by other processes",
			 LOG_INTEGER("pid", child->pid), LOG_UNSIGNED("slot", name >> 32));
}

static void
essential_ended(const Child *child, int wait_status)
{
	uint64_t index =
		atomic_load_explicit(&node.shm->positions->applied_index, memory_order_relaxed);
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);

	if (WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == EXIT_STOP)
	{
		log_error("stopping the node", LOG_TEXT("because-of", process_kind_title(child->kind)),
				  LOG_INTEGER("pid", child->pid));
		node.exit_status = 1;
		node_begin_kill(NODE_FAILED);
		return;
	}
	/* This cannot loop: without a store the applier reads no pages, and repairs are limited. */
	if (WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == EXIT_WITHOUT_STORE &&
		child->kind == PROC_APPLIER && !node_stop_is_wanted())
	{
		node.orders.without_store = true;
		node_begin_kill(NODE_CRASHED);
		return;
	}
	if (WIFSIGNALED(wait_status))
		log_error("server process was terminated by a signal",
				  LOG_TEXT("kind", process_kind_title(child->kind)), LOG_INTEGER("pid", child->pid),
				  LOG_TEXT("signal", strsignal(WTERMSIG(wait_status))));
	else if (WEXITSTATUS(wait_status) == EXIT_REPAIR)
		log_warn("restarting the node for a repair",
				 LOG_TEXT("because-of", process_kind_title(child->kind)));
	else
		log_error("server process exited", LOG_TEXT("kind", process_kind_title(child->kind)),
				  LOG_INTEGER("pid", child->pid),
				  LOG_INTEGER("exit-status", WEXITSTATUS(wait_status)));
	if (WIFSIGNALED(wait_status) && WTERMSIG(wait_status) == SIGKILL)
		memory_limit_note_kill(node.shm);
	if (crash.kind == child->kind && crash.index == index && now_ns - crash.ns < CRASHES_WITHIN_NS)
		crash.count++;
	else
		crash.count = 1;
	crash.ns = now_ns;
	crash.kind = child->kind;
	crash.index = index;
	if (crash.count >= CRASHES_ALLOWED)
	{
		log_error("stopping the node: the same process type crashed repeatedly at the same Raft "
				  "log entry",
				  LOG_TEXT("kind", process_kind_title(child->kind)),
				  LOG_UNSIGNED("applied-index", index), LOG_INTEGER("times", crash.count));
		node.exit_status = EXIT_CRASH_LOOP;
		node_begin_kill(NODE_FAILED);
		return;
	}
	/*
	 * If the node has to stop, it does not recover first.  Everything that was acknowledged is in
	 * the log, and the next start recovers it.
	 */
	if (node_stop_is_wanted())
	{
		node.exit_status = 1;
		node_begin_kill(NODE_FAILED);
		return;
	}
	node_begin_kill(NODE_CRASHED);
}

/* The postmaster itself uses SIGTERM, and some exit statuses are messages to it. */
static bool
helper_has_failed(int wait_status)
{
	int status = WEXITSTATUS(wait_status);

	if (WIFSIGNALED(wait_status))
		return WTERMSIG(wait_status) != SIGTERM;
	return status != 0 && status != EXIT_REMOVED && status != EXIT_FORCE &&
		   status != EXIT_FORCE_UNCOMPARED && status != EXIT_MAY_STOP;
}

static void
log_ending(const Child *child, int wait_status)
{
	static const char *const signalled[PROC_KIND_COUNT] = {
		[PROC_BACKEND] = "backend was terminated by a signal",
		[PROC_PEER] = "peer process was terminated by a signal",
		[PROC_TRANSFER] = "peer process was terminated by a signal",
		[PROC_COMPARE] = "compare process was terminated by a signal",
		[PROC_ARCHIVER] = "archiver was terminated by a signal",
		[PROC_COLLECTOR] = "collector was terminated by a signal",
		[PROC_RECONCILER] = "reconciler was terminated by a signal",
		[PROC_RELAY] = "the metrics relay was terminated by a signal: its connections are lost",
		[PROC_TRACER] = "tracer was terminated by a signal"};

	if (child->kind == PROC_LOGGER)
		log_warn("logger exited: log lines are queued until it restarts",
				 LOG_INTEGER("pid", child->pid));
	else if (WIFSIGNALED(wait_status) && signalled[child->kind] != NULL)
		log_warn(signalled[child->kind], LOG_INTEGER("pid", child->pid),
				 LOG_TEXT("signal", strsignal(WTERMSIG(wait_status))));
	else if (child->kind == PROC_RELAY)
		log_warn("the metrics relay has exited: its connections are lost");
}

static void
child_ended(Child *child, int wait_status)
{
	Child ended = *child;

	child->pid = 0;
	if (ended.pid == killed)
		killed = 0;
	if (child_death(ended.kind) != DEATH_FATAL)
	{
		log_ending(&ended, wait_status);
		/* A logger has no reason to exit while the postmaster runs. */
		if (child_death(ended.kind) == DEATH_COUNTED &&
			(ended.kind == PROC_LOGGER || helper_has_failed(wait_status)))
			node_note_helper_failure(ended.kind);
		if (ended.kind == PROC_PEER)
		{
			links_ended(node.shm, ended.slot,
						WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == 0);
			if (WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == EXIT_REMOVED)
				leave_cluster();
			else if (WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == EXIT_STOP &&
					 node.state == NODE_RUN)
			{
				node.exit_status = 1;
				node_begin_kill(NODE_FAILED);
			}
		}
		if (ended.kind == PROC_RECONCILER && WIFEXITED(wait_status) &&
			(WEXITSTATUS(wait_status) == EXIT_FORCE ||
			 WEXITSTATUS(wait_status) == EXIT_FORCE_UNCOMPARED) &&
			node.state == NODE_RUN && node.has_force_request)
		{
			log_warn("restarting for rusdctl force-new-cluster");
			node.orders.must_force = true;
			node.orders.is_uncompared = WEXITSTATUS(wait_status) == EXIT_FORCE_UNCOMPARED;
			node_begin_kill(NODE_CRASHED);
		}
		if (ended.kind == PROC_RECONCILER && WIFEXITED(wait_status) &&
			WEXITSTATUS(wait_status) == EXIT_MAY_STOP)
			node.stop_delayed_ns = 0;
		if (ended.kind == PROC_BACKEND)
			pool_backend_ended(&ended);
		else if (ended.kind < PROC_FIRST_DETACHED)
			node_free_slot(ended.slot);
		return;
	}
	if (ended.kind == PROC_STARTUP && WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == 0)
		return; /* advance() sees that the startup process has ended */
	/* A process that we have told to end may end in any way. */
	if (node.state == NODE_CRASHED || node.state == NODE_FAILED)
		return;
	if ((node.state == NODE_LEAVE_RAFT || node.state == NODE_LEAVE) && WIFEXITED(wait_status) &&
		WEXITSTATUS(wait_status) == 0)
		return;
	essential_ended(&ended, wait_status);
}

void
endings_reap(void)
{
	pid_t pid;
	int wait_status;

	while ((pid = waitpid(-1, &wait_status, WNOHANG | WUNTRACED)) > 0)
	{
		Child *child = child_find(pid);

		/* As process 1 of a container, the postmaster also reaps the orphans of other programs. */
		if (child == NULL)
			continue;
		if (!WIFSTOPPED(wait_status))
			child_ended(child, wait_status);
		else if (child->kind == PROC_BACKEND)
			pool_backend_stopped(child);
	}
}

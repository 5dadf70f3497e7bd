/*
 * tracing.c
 *	  Creates the trace ring, and supervises the tracer (tracing/README).
 *
 * No failure here affects the node.  In particular, no client loses its PID to the tracer.
 *
 * src/backend/postmaster/tracing.c
 */
#include "rusd.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/activity/metrics.h"
#include "base/ipc/requests.h"
#include "base/port/sharedmap.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/startup/waiting.h"
#include "monitoring/tracing/tracer.h"
#include "network/sandbox/confine.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"

static pid_t tracer_pid; /* 0: none */

void
tracing_begin(void)
{
	void *ring;

	if (!tracer_configure())
		return;
	ring = shared_map_anonymous(sizeof(TraceRing));
	if (ring == MAP_FAILED)
	{
		log_warn("could not allocate the trace buffer: tracing is disabled", LOG_ERRNO(errno));
		return;
	}
	trace_ring = ring;
	log_info("distributed tracing enabled", LOG_TEXT("address", config.distributed_tracing_address),
			 LOG_TEXT("service-name", config.distributed_tracing_service_name),
			 LOG_TEXT("service-instance-id", config.distributed_tracing_instance_id));
}

/* The postmaster's signals stay blocked, so only SIGKILL ends the process. */
does_not_return static void
tracer_run(pid_t parent)
{
	TraceRing *ring = trace_ring;
	TracerSecurity security = {0};

	trace_ring = NULL; /* or child_detach() would unmap it */
	child_detach("tracer", parent);
	waiting_channel_close(false, false);
	tls_contexts_keep(TLS_NO_SIDE);
	process_title("tracer");
	/* Only here, so that no other process has the key.  Restarts do not repeat the warnings. */
	tracer_security_load(&security, atomic_load(&ring->is_failing) != 0);
	confine(CONFINE_TRACER);
	process_erase_environment();
	tracer_main(ring, &security);
}

static void
tracer_start(void)
{
	static uint64_t started_ns;
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);
	pid_t parent = getpid(), pid;

	if (now_ns - started_ns < NS_PER_S)
		return;
	started_ns = now_ns;
	pid = fork();
	if (pid == 0)
		tracer_run(parent);
	if (pid < 0)
		log_warn("could not fork", LOG_TEXT("kind", "tracer"), LOG_ERRNO(errno));
	tracer_pid = Max(pid, 0);
}

void
tracing_supervise(void)
{
	_Atomic uint64_t *counters = node.shm->ended_counters;

	if (trace_ring == NULL)
		return;
	if (node.state == NODE_RUN && tracer_pid == 0)
		tracer_start();
	/* The last spans are exported while the node stops, because nothing waits for them. */
	else if (node.state != NODE_RUN && tracer_pid != 0)
		(void) kill(tracer_pid, SIGURG);
	atomic_store(&trace_ring->tracer_pid, tracer_pid);
	atomic_store(&node.shm->requests->tracer_pid, tracer_pid);
	atomic_store(&counters[COUNTER_SPANS_EXPORTED], atomic_load(&trace_ring->spans_exported));
	atomic_store(&counters[COUNTER_SPANS_DROPPED], atomic_load(&trace_ring->spans_dropped));
}

bool
tracer_is_missing(void)
{
	return trace_ring != NULL && tracer_pid == 0;
}

void
tracer_ended(pid_t pid, int wait_status)
{
	if (pid != tracer_pid)
		return;
	tracer_pid = 0;
	if (WIFSIGNALED(wait_status))
		log_warn("tracer was terminated by a signal", LOG_INTEGER("pid", pid),
				 LOG_TEXT("signal", strsignal(WTERMSIG(wait_status))));
}

void
tracer_kill(void)
{
	if (tracer_pid != 0 && kill(tracer_pid, SIGKILL) == 0)
		(void) waitpid(tracer_pid, NULL, 0);
}

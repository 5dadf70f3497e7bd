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
#include <unistd.h>

#include "base/activity/metrics.h"
#include "base/ipc/requests.h"
#include "base/port/sharedmap.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "monitoring/tracing/tracer.h"
#include "network/sandbox/confine.h"
#include "postmaster_int.h"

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

does_not_return static void
tracer_run(void)
{
	TraceRing *ring = trace_ring;
	TracerSecurity security = {0};

	trace_ring = NULL;
	/* Only here, so that no other process has the key.  Restarts do not repeat the warnings. */
	tracer_security_load(&security, atomic_load(&ring->is_failing) != 0);
	confine(CONFINE_TRACER);
	process_erase_environment();
	tracer_main(ring, &security);
}

void
tracing_supervise(void)
{
	_Atomic uint64_t *counters = node.shm->ended_counters;
	const Child *tracer = child_detached(PROC_TRACER, 0);

	if (trace_ring == NULL)
		return;
	if (node.state == NODE_RUN && child_may_restart(tracer) &&
		child_fork(PROC_TRACER, 0, NULL) == 0)
		tracer_run();
	/* The last spans are exported while the node stops, because nothing waits for them. */
	if (node.state != NODE_RUN && tracer->pid != 0)
		(void) kill(tracer->pid, SIGURG);
	atomic_store(&trace_ring->tracer_pid, tracer->pid);
	atomic_store(&node.shm->requests->tracer_pid, tracer->pid);
	atomic_store(&counters[COUNTER_SPANS_EXPORTED], atomic_load(&trace_ring->spans_exported));
	atomic_store(&counters[COUNTER_SPANS_DROPPED], atomic_load(&trace_ring->spans_dropped));
}

bool
tracer_is_missing(void)
{
	return trace_ring != NULL && child_detached(PROC_TRACER, 0)->pid == 0;
}

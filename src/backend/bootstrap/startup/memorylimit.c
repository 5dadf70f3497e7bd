/*
 * memorylimit.c
 *	  Shrinks the shared buffers when the node has less memory than it was sized for.
 *
 * This file only lowers frames_allowed().  Checkpoints, eviction and write backpressure then act as
 * they do whenever the buffers are full.
 *
 * The checkpointer reads the limit, because it has no sandbox, and unlike the postmaster it may
 * block, for example on LXCFS.
 *
 * src/backend/bootstrap/startup/memorylimit.c
 */
#include "rusd.h"

#include <sys/resource.h>

#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/port/clock.h"
#include "base/port/proc.h"
#include "base/utils/log.h"
#include "bootstrap/startup/memorylimit.h"
#include "bootstrap/startup/sizing.h"

/* Writes can fill several hundred MiB per second, so the limit is read often. */
#define READ_INTERVAL_NS UINT64_C(100000000)
/* The interval is this much longer while the applier hibernates. */
#define IDLE_FACTOR 10
/* With thousands of mounts a reading takes milliseconds.  It should use this fraction of a core. */
#define CPU_DIVISOR 200
#define READ_INTERVAL_MAX_NS UINT64_C(1000000000)
/* Smaller changes are ignored, because a balloon driver moves MemTotal all the time. */
#define TOLERANCE_DIVISOR 64

static bool
exceeds(uint64_t bytes, uint64_t other)
{
	return bytes > other + other / TOLERANCE_DIVISOR;
}

static uint64_t
cpu_time_ns(void)
{
	struct rusage usage;

	Check(getrusage(RUSAGE_SELF, &usage) == 0);
	return (uint64_t) (usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000000000 +
		   (uint64_t) (usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) * 1000;
}

static void
apply_limit(Shm *shm, uint64_t limit, bool has_changed)
{
	ShmLayout layout = shm->layout;

	layout.buffer_count = sizing_buffers_within(&layout, limit);
	atomic_store(&shm->requests->buffers_allowed, layout.buffer_count);
	/* Only the applier can return the memory of free frames. */
	latch_set(&shm->latches[PROC_APPLIER]);
	if (!has_changed)
		return;
	log_info("the memory limit has changed", LOG_UNSIGNED("memory-bytes", limit),
			 LOG_UNSIGNED("shared-buffers-bytes", layout.buffer_count * SHM_FRAME_BYTES));
	sizing_warn_of_excess(&layout, limit);
}

void
memory_limit_follow(Shm *shm)
{
	static uint64_t applied_limit, read_ns, interval_ns;
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);
	bool is_idle = atomic_load(&shm->positions->applier_hibernates) != 0;
	uint64_t previous = applied_limit != 0 ? applied_limit : sizing_memory();
	uint64_t cpu_ns, limit;
	bool has_changed;

	if (now_ns - read_ns < interval_ns * (is_idle ? IDLE_FACTOR : 1))
		return;
	cpu_ns = cpu_time_ns();
	limit = proc_memory_limit("");
	cpu_ns = cpu_time_ns() - cpu_ns;
	interval_ns = Min(Max(cpu_ns * CPU_DIVISOR, READ_INTERVAL_NS), READ_INTERVAL_MAX_NS);
	read_ns = now_ns;
	has_changed = exceeds(limit, previous) || exceeds(previous, limit);
	if (!has_changed && applied_limit != 0)
		return;
	applied_limit = has_changed ? limit : previous;
	apply_limit(shm, applied_limit, has_changed);
}

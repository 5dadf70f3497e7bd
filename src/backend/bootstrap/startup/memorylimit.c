/*
 * memorylimit.c
 *	  Resizes the shared buffers to the memory that is available now.
 *
 * This file only changes frames_allowed().  Checkpoints, eviction and write backpressure then act as
 * they do whenever the buffers are full.
 *
 * The buffers borrow half of the memory of unused connection slots.  Returning it takes a checkpoint,
 * and the other half serves the clients that connect meanwhile.  Request memory is not borrowed: a
 * burst can claim all of it at once, and would then wait for the disk.
 *
 * The checkpointer reads the limit, because it has no sandbox, and unlike the postmaster it may
 * block, for example on LXCFS.
 *
 * An invisible limit shows only when a process is killed.  The same replay with the same buffers
 * would be killed again, so it gets few buffers, which also forces checkpoints [start-10].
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
#include "bootstrap/datadir/datadir.h"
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
/* The default of a node with 256 MiB.  Half of them are reserved, so a replay fills about 16 MiB. */
#define SMALL_BUFFERS (32 * 1024 * 1024 / SHM_FRAME_BYTES)
#define LOAN_DIVISOR 2
/* A full or hung disk must not lock clients out, so they wait at most this long for a loan. */
#define LOAN_WAIT_NS UINT64_C(10000000000)

/* The postmaster's state, which each new checkpointer inherits. */
static struct
{
	uint64_t oom_count; /* proc_oom_kills() when the shared memory was created */
	bool is_pending;    /* the next replay follows a kill */
	/* After an OOM kill: the default buffers while the visible limit is at most `limit`, or 0. */
	uint64_t buffers;
	uint64_t limit;
} kills;

static bool
exceeds(uint64_t bytes, uint64_t other)
{
	return bytes > other + other / TOLERANCE_DIVISOR;
}

static uint64_t
unused_frames(const Shm *shm)
{
	return sizing_unused_frames(&shm->layout, atomic_load(&shm->requests->slots_live));
}

/* ---- checkpointer ---- */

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
	uint64_t loan = 0;

	layout.buffer_count = sizing_buffers_within(&layout, limit);
	if (kills.buffers != 0 && !exceeds(limit, kills.limit))
		layout.buffer_count = Min(layout.buffer_count, kills.buffers);
	else if (!exceeds(sizing_memory(), limit))
		loan = Min(unused_frames(shm) / LOAN_DIVISOR, layout.loan_count);
	atomic_store(&shm->requests->buffers_allowed, layout.buffer_count + loan);
	/* Only the applier can return the memory of free frames. */
	if (has_changed || frames_with_memory(shm) > frames_allowed(shm))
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
	applied_limit = has_changed ? limit : previous;
	apply_limit(shm, applied_limit, has_changed);
}

/* ---- postmaster ---- */

/* The kernel does not say whom it has killed, so this may be another program's kill. */
static bool
oom_killer_may_have_run(uint64_t earlier_count)
{
	uint64_t count = proc_oom_kills();

	return count == UINT64_MAX || count > earlier_count;
}

/* A replay in few buffers is slow, so it should not follow every power failure. */
uint64_t
memory_limit_begin(void)
{
	uint64_t earlier_count;

	kills.is_pending =
		datadir_has_stale_pid(&earlier_count) && oom_killer_may_have_run(earlier_count);
	return proc_oom_kills();
}

void
memory_limit_note_kill(const Shm *shm)
{
	uint64_t filled =
		Min(frames_with_memory(shm), shm->layout.buffer_count + shm->layout.loan_count);

	kills.is_pending = true;
	/* Otherwise the same load would fill the buffers, and cause the next kill. */
	if (filled <= SMALL_BUFFERS || sizing_buffers_are_explicit() ||
		!oom_killer_may_have_run(kills.oom_count))
		return;
	kills.buffers = Min(Max(filled / 2, SMALL_BUFFERS), shm->layout.buffer_count);
	kills.limit = proc_memory_limit("");
	log_warn("a process was probably killed for memory: using fewer shared buffers until the "
			 "memory limit is raised or rusd is restarted",
			 LOG_UNSIGNED("max-bytes", kills.buffers * SHM_FRAME_BYTES));
}

bool
memory_limit_delays_clients(const Shm *shm, uint64_t now_ns)
{
	static uint64_t since_ns;

	if (shm->layout.loan_count == 0 ||
		frames_with_memory(shm) <= shm->layout.buffer_count + unused_frames(shm))
		since_ns = 0;
	else if (since_ns == 0)
		since_ns = now_ns;
	return since_ns != 0 && now_ns - since_ns < LOAN_WAIT_NS;
}

void
memory_limit_prepare_replay(Shm *shm)
{
	if (kills.is_pending && shm->layout.buffer_count + shm->layout.loan_count > SMALL_BUFFERS)
	{
		atomic_store(&shm->requests->replay_buffers, SMALL_BUFFERS);
		log_info("replaying the WAL with fewer shared buffers, because a process was killed",
				 LOG_UNSIGNED("max-bytes", SMALL_BUFFERS * SHM_FRAME_BYTES));
	}
	kills.is_pending = false;
	kills.oom_count = proc_oom_kills();
}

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
 * In turn they lend memory to snapshots and hashes, which would otherwise read a large store several
 * times.  These take it gradually, so the buffers shrink at the pace of their checkpoints.
 *
 * The checkpointer reads the limit, because it has no sandbox, and unlike the postmaster it may
 * block, for example on LXCFS.
 *
 * An invisible limit shows only when a process is killed.  The same replay with the same buffers
 * would be killed again, so it gets few buffers, which also forces checkpoints [start-10].  That
 * can multiply its writes by hundreds, so it takes evidence: an OOM kill in the member's own cgroup,
 * or a replay that has died.  The latter needs no counter, which a new container would not inherit.
 *
 * src/backend/bootstrap/startup/memorylimit.c
 */
#include "rusd.h"

#include <sys/resource.h>

#include "base/ipc/latch.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/port/clock.h"
#include "base/port/proc.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/startup/memorylimit.h"
#include "bootstrap/startup/sizing.h"

/* Writes can fill several hundred MiB per second, so the limit is read often while buffers grow. */
#define READ_INTERVAL_NS UINT64_C(100000000)
/* The interval is this much longer until they have grown by GROWTH_FRAMES. */
#define STEADY_FACTOR 10
#define GROWTH_FRAMES (4 * 1024 * 1024 / SHM_FRAME_BYTES)
/* With thousands of mounts a reading takes milliseconds.  It should use this fraction of a core. */
#define CPU_DIVISOR 200
#define READ_INTERVAL_MAX_NS UINT64_C(1000000000)
/* Smaller changes are ignored, because a balloon driver moves MemTotal all the time. */
#define TOLERANCE_DIVISOR 64
/* The default of a node with 256 MiB.  Half of them are reserved, so a replay fills about 16 MiB. */
#define SMALL_BUFFERS (32 * 1024 * 1024 / SHM_FRAME_BYTES)
#define LOAN_DIVISOR 2
#define LENDABLE_DIVISOR 4
/* Of all memory, for a process that has no clients. */
#define LENDABLE_ALONE_DIVISOR 8
/* A full or hung disk must not lock clients out, so they wait at most this long for a loan. */
#define LOAN_WAIT_NS UINT64_C(10000000000)

/* The postmaster's state, which each new checkpointer inherits. */
static struct
{
	uint64_t oom_count; /* cgroup_oom_kills() when the latest replay began */
	bool is_pending;    /* there is new evidence for the next replay */
	bool is_small;      /* the latest replay got SMALL_BUFFERS */
	bool has_stale_pid; /* the previous postmaster has died */
	/* After an OOM kill: the default buffers while the visible limit is at most `limit`, or 0. */
	uint64_t buffers;
	uint64_t limit;
} kills;

/* The kernel cannot release buffers, so a loan could never be returned.  Inherited likewise. */
static bool keeps_buffers;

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

void
memory_limit_lend(Shm *shm)
{
	atomic_store(&shm->requests->lendable_bytes, sizing_memory() / LENDABLE_ALONE_DIVISOR);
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
	uint64_t loan = 0, lendable;

	layout.buffer_count = sizing_buffers_within(&layout, limit);
	if (kills.buffers != 0 && !exceeds(limit, kills.limit))
		layout.buffer_count = Min(layout.buffer_count, kills.buffers);
	else if (!keeps_buffers && !exceeds(sizing_memory(), limit))
		loan = Min(unused_frames(shm) / LOAN_DIVISOR, layout.loan_count);
	lendable = keeps_buffers || layout.buffer_count < SMALL_BUFFERS
				   ? 0
				   : layout.buffer_count / LENDABLE_DIVISOR * SHM_FRAME_BYTES;
	atomic_store(&shm->requests->lendable_bytes, lendable);
	atomic_store(&shm->requests->buffers_allowed,
				 layout.buffer_count + loan - Min(slots_borrowed(shm), lendable) / SHM_FRAME_BYTES);
	/* Only the applier can return the memory of free frames. */
	if (has_changed || frames_with_memory(shm) > frames_allowed(shm))
		latch_set(&shm->latches[PROC_APPLIER]);
	if (!has_changed)
		return;
	log_info("the memory limit has changed", LOG_UNSIGNED("memory-bytes", limit),
			 LOG_UNSIGNED("shared-buffers-bytes", layout.buffer_count * SHM_FRAME_BYTES));
	sizing_warn_of_excess(&layout, limit);
}

/* Not in the postmaster, which must not wait for the disk while it serves. */
static void
unmark_finished_replay(const Shm *shm)
{
	static bool is_done;

	if (!is_done && atomic_load(&shm->requests->replay_buffers) == 0)
		is_done = datadir_mark_replay(false);
}

/* Returns the limit if a reading is due, and otherwise 0. */
static uint64_t
read_limit_if_due(const Shm *shm, uint64_t now_ns)
{
	static uint64_t read_ns, interval_ns, least_frames;
	uint64_t frames = frames_with_memory(shm);
	uint64_t cpu_ns, limit;

	least_frames = Min(least_frames, frames);
	if (now_ns - read_ns <
		interval_ns * (frames - least_frames < GROWTH_FRAMES ? STEADY_FACTOR : 1))
		return 0;
	cpu_ns = cpu_time_ns();
	limit = proc_memory_limit("");
	cpu_ns = cpu_time_ns() - cpu_ns;
	interval_ns = Min(Max(cpu_ns * CPU_DIVISOR, READ_INTERVAL_NS), READ_INTERVAL_MAX_NS);
	read_ns = now_ns;
	least_frames = frames;
	return limit;
}

void
memory_limit_follow(Shm *shm)
{
	static uint64_t applied_limit, applied_ns;
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);
	uint64_t previous = applied_limit != 0 ? applied_limit : sizing_memory();
	uint64_t limit;
	bool has_changed;

	unmark_finished_replay(shm);
	if (now_ns - applied_ns < READ_INTERVAL_NS)
		return;
	applied_ns = now_ns;
	limit = read_limit_if_due(shm, now_ns);
	has_changed = limit != 0 && (exceeds(limit, previous) || exceeds(previous, limit));
	applied_limit = has_changed ? limit : previous;
	/* Also without a reading, because the loan follows the connections. */
	apply_limit(shm, applied_limit, has_changed);
}

/* ---- postmaster ---- */

static bool
oom_killer_has_run(uint64_t earlier_count)
{
	uint64_t count = cgroup_oom_kills("");

	return count != UINT64_MAX && count > earlier_count;
}

/* An interrupted small replay stays small, whatever has interrupted it. */
static bool
next_replay_is_small(void)
{
	return kills.is_pending || (kills.is_small && datadir_replay_is_marked());
}

void
memory_limit_begin(void)
{
	uint64_t earlier_count;

	kills.has_stale_pid = datadir_has_stale_pid(&earlier_count);
	kills.is_pending =
		datadir_replay_is_marked() || (kills.has_stale_pid && oom_killer_has_run(earlier_count));
}

void
memory_limit_probe_release(Shm *shm)
{
	keeps_buffers = !shm_frames_empty(shm, 0, shm->frames_per_page * SHM_FRAME_BYTES);
	if (keeps_buffers)
		log_warn("the kernel cannot release shared memory: buffers stay at their peak size, even "
				 "if the memory limit is lowered",
				 LOG_ERRNO(errno));
}

void
memory_limit_end(void)
{
	/* A service manager may stop the whole node after an OOM kill, and then start it again. */
	(void) datadir_mark_replay(next_replay_is_small());
}

void
memory_limit_note_kill(const Shm *shm)
{
	uint64_t filled =
		Min(frames_with_memory(shm), shm->layout.buffer_count + shm->layout.loan_count);
	bool was_replaying = atomic_load(&shm->requests->replay_buffers) != 0;
	bool is_oom =
		kills.oom_count == UINT64_MAX ? was_replaying : oom_killer_has_run(kills.oom_count);

	kills.is_pending = is_oom || was_replaying;
	/* Otherwise the same load would fill the buffers, and cause the next kill. */
	if (!is_oom || filled <= SMALL_BUFFERS || sizing_buffers_are_explicit())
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
	kills.is_small = next_replay_is_small();
	/* Without the mark, nothing shows whether the previous postmaster died in its replay. */
	if (!datadir_mark_replay(true) && kills.has_stale_pid)
		kills.is_small = true;
	kills.is_pending = false;
	kills.oom_count = cgroup_oom_kills("");
	datadir_note_oom_kills(kills.oom_count);
	atomic_store(&shm->requests->replay_buffers, kills.is_small ? SMALL_BUFFERS : UINT64_MAX);
	if (kills.is_small && shm->layout.buffer_count + shm->layout.loan_count > SMALL_BUFFERS)
		log_info("replaying the WAL with fewer shared buffers, because a process was killed",
				 LOG_UNSIGNED("max-bytes", SMALL_BUFFERS * SHM_FRAME_BYTES));
}

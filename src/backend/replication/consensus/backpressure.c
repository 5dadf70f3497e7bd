/*
 * backpressure.c
 *	  Write backpressure: throttles client entries before page memory runs out.  Runs in the raft
 *	  process.
 *
 * New pages need frames, which are freed as fast as the disk writes pages.  If clients write
 * faster, all writes would stall once no frame is free.  So when the free frames fall below a
 * reserve of 1/8 (BACKPRESSURE_RESERVE_DIVISOR), a token bucket limits entries to
 *
 *		available / (reserve - available)
 *
 * times the rate at which frames are freed.  The delay thus starts at zero, and the two rates are
 * equal when half of the reserve is free.  There are no settings, and no threshold moves work to
 * another process.
 *
 * An entry's frames are unknown in advance, so they are charged when it is applied, and a large
 * entry delays its successors.  Compactions are charged too.  Unapplied entries count at the
 * average cost; otherwise a long backlog would be admitted before the first charge.
 *
 * src/backend/replication/consensus/backpressure.c
 */
#include "rusd.h"

#include "backpressure.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"

/*
 * Unused tokens expire after this time, which keeps the flow steady.  It must exceed the time to
 * flush and apply an entry, because all entries in flight count against the bucket.
 */
#define BURST_NS 100e6
/* The maximum delay for a debt.  An overdraft leaves fewer frames, which lowers the rate anyway. */
#define DEBT_MAX_NS UINT64_C(50000000)
/* The approximate window of the moving average. */
#define AVERAGE_ENTRIES 1000.0
/* Less than one frame may be freed between two calls. */
#define TOKENS_PER_FRAME 65536.0

/*
 * Returns how many frames can be freed per nanosecond, or 0 if that is still unknown.  The observed
 * rate can exceed the disk's, because many pages are replaced before a checkpoint writes them.  It
 * falls to 0 while the member is idle, although the disk is as fast as before.
 */
static double
estimate_free_rate(const BackpressureState *state, const Shm *shm)
{
	double speed =
		(double) atomic_load_explicit(&shm->positions->write_speed, memory_order_relaxed) /
		NS_PER_S;

	return speed == 0 ? 0 : Max(speed, state->free_rate);
}

/* Updates the moving averages, and returns the frames allocated since the last call. */
static double
update_averages(BackpressureState *state, const Shm *shm, uint64_t applied, double available,
				double elapsed_ns)
{
	uint64_t total = atomic_load_explicit(&shm->positions->pages_taken, memory_order_relaxed);
	/* The applier's counter restarts when a snapshot is installed. */
	double allocated = (double) (total - Min(state->pages_taken, total));
	double entries = (double) (applied - Min(state->applied, applied));
	double freed = Max(allocated + available - state->last_available, 0.0);

	if (state->updated_ns == 0)
		state->frames_per_entry = 1;
	else if (elapsed_ns > 0)
		state->free_rate +=
			(freed / elapsed_ns - state->free_rate) * Min(elapsed_ns / NS_PER_S, 1.0);
	state->last_available = available;
	if (entries > 0)
		state->frames_per_entry +=
			(allocated / entries - state->frames_per_entry) * Min(entries / AVERAGE_ENTRIES, 1.0);
	state->pages_taken = total;
	state->applied = applied;
	return allocated;
}

uint64_t
backpressure_index_limit(BackpressureState *state, const Shm *shm, uint64_t now, uint64_t applied)
{
	uint64_t held = atomic_load_explicit(&shm->positions->frames_held, memory_order_relaxed);
	uint64_t capacity = frames_most(shm);
	double reserve = (double) (capacity - Min(held, capacity)) / BACKPRESSURE_RESERVE_DIVISOR;
	double available = (double) frames_left(shm);
	double elapsed_ns = (double) (now - state->updated_ns);
	double allocated, free_rate, rate;
	uint64_t burst, tokens;

	if (applied != state->applied || state->applied_ns == 0)
		state->applied_ns = now;
	allocated = update_averages(state, shm, applied, available, elapsed_ns);
	free_rate = estimate_free_rate(state, shm);
	state->updated_ns = now;
	/*
	 * If throttling cannot help, entries may use the reserve, and the oldest readers are then
	 * cancelled.
	 */
	if (available >= reserve || free_rate == 0 ||
		atomic_load_explicit(&shm->requests->frames_stuck, memory_order_relaxed) != 0)
	{
		bucket_take(&state->bucket, state->earned, 0, 0, 0);
		return BACKPRESSURE_UNLIMITED;
	}
	rate = TOKENS_PER_FRAME * free_rate * available / (reserve - available);
	burst = (uint64_t) Min(rate * BURST_NS, TOKENS_PER_FRAME * available / 2);
	bucket_take(&state->bucket, state->earned, burst, (uint64_t) (TOKENS_PER_FRAME * allocated),
				(uint64_t) (rate * (double) DEBT_MAX_NS));
	state->earned += (uint64_t) (rate * Min(elapsed_ns, BURST_NS + (double) DEBT_MAX_NS));
	tokens = bucket_level(&state->bucket, state->earned, burst);
	/* A compaction may use all freed frames.  Entries still proceed, one at a time. */
	if (tokens == 0 && available >= 1 && now - state->applied_ns >= DEBT_MAX_NS)
		return applied + 1;
	/* The average can be 0. */
	return applied +
		   (uint64_t) ((double) tokens / TOKENS_PER_FRAME / Max(state->frames_per_entry, 0.1));
}

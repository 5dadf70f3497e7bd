/*
 * allowance.c
 *	  Slows the entries of clients down before the memory for new pages is used up.  Runs in process
 *	  raft.
 *
 * New pages need frames, and frames come back as fast as the disk takes pages.  If clients write
 * faster, all writes would stop when no frame is left.  So they are slowed down before.  While
 * more than an eighth of the frames is left (ALLOWANCE_PART), nobody waits.  Below that, entries may
 * take
 *
 *		left / (reserve - left)
 *
 * times as many frames as the disk takes pages.  So the delay begins at nothing, and when half of the
 * reserve is left, as many frames are taken as come back.  Nothing is configured, and no limit changes
 * who does the work.
 *
 * Nobody knows in advance how many frames an entry takes.  So the frames are counted when it is
 * applied, and a large entry delays those behind it.  What a compaction takes is counted, too.
 * Entries that are not applied yet count as average ones.  Otherwise much of the log would be taken
 * in before the first of it is counted.
 *
 * src/backend/replication/consensus/allowance.c
 */
#include "rusd.h"

#include "allowance.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"

#define NS_PER_SECOND 1e9
/*
 * What is not used within this time is lost.  So entries come in a steady stream.  It must be longer than
 * it takes to flush and apply an entry, because all that are under way count.
 */
#define SAVED_NS 100e6
/*
 * If too much was taken, entries wait no longer than this.  There are fewer frames left then, so those
 * behind are slower anyway.
 */
#define OWED_NS UINT64_C(50000000)
/* An average is that of about so many entries. */
#define AVERAGE_ENTRIES 1000.0
/* Less than a frame may come back between two calls. */
#define TOKENS_A_FRAME 65536.0

/*
 * Returns how many frames can come back in a nanosecond, or 0 if nobody knows that yet.  The disk is not
 * the only source: many pages are replaced before a checkpoint has to write them.  In a pause nothing
 * comes back, but the disk is as fast as before.
 */
static double
frames_back(const Allowance *allowance, const Shm *shm)
{
	double speed =
		(double) atomic_load_explicit(&shm->positions->write_speed, memory_order_relaxed) /
		NS_PER_SECOND;

	return speed == 0 ? 0 : Max(speed, allowance->back);
}

/* Returns the frames that were taken since the last call, and counts what has come back. */
static double
allowance_count(Allowance *allowance, const Shm *shm, uint64_t applied, double left, double passed)
{
	uint64_t all = atomic_load_explicit(&shm->positions->pages_taken, memory_order_relaxed);
	/* After an installation the applier counts from the beginning. */
	double taken = (double) (all - Min(allowance->taken, all));
	double entries = (double) (applied - Min(allowance->applied, applied));
	double back = Max(taken + left - allowance->left_then, 0.0);

	if (allowance->asked_ns == 0)
		allowance->an_entry = 1;
	else if (passed > 0)
		allowance->back += (back / passed - allowance->back) * Min(passed / NS_PER_SECOND, 1.0);
	allowance->left_then = left;
	if (entries > 0)
		allowance->an_entry +=
			(taken / entries - allowance->an_entry) * Min(entries / AVERAGE_ENTRIES, 1.0);
	allowance->taken = all;
	allowance->applied = applied;
	return taken;
}

uint64_t
allowance_limit(Allowance *allowance, const Shm *shm, uint64_t now, uint64_t applied)
{
	uint64_t held = atomic_load_explicit(&shm->positions->frames_held, memory_order_relaxed);
	uint64_t most = frames_most(shm);
	double reserve = (double) (most - Min(held, most)) / ALLOWANCE_PART;
	double left = (double) frames_left(shm);
	double passed = (double) (now - allowance->asked_ns);
	double taken, back, rate;
	uint64_t burst, level;

	if (applied != allowance->applied || allowance->applied_ns == 0)
		allowance->applied_ns = now;
	taken = allowance_count(allowance, shm, applied, left, passed);
	back = frames_back(allowance, shm);
	allowance->asked_ns = now;
	/* If waiting does not help, entries may use what is reserved, and then the oldest readers are ended. */
	if (left >= reserve || back == 0 ||
		atomic_load_explicit(&shm->requests->frames_stuck, memory_order_relaxed) != 0)
	{
		bucket_take(&allowance->bucket, allowance->earned, 0, 0, 0);
		return ALLOWANCE_UNLIMITED;
	}
	rate = TOKENS_A_FRAME * back * left / (reserve - left);
	burst = (uint64_t) Min(rate * SAVED_NS, TOKENS_A_FRAME * left / 2);
	bucket_take(&allowance->bucket, allowance->earned, burst, (uint64_t) (TOKENS_A_FRAME * taken),
				(uint64_t) (rate * (double) OWED_NS));
	allowance->earned += (uint64_t) (rate * Min(passed, SAVED_NS + (double) OWED_NS));
	level = bucket_level(&allowance->bucket, allowance->earned, burst);
	/* A compaction may take all that comes back.  Entries go on all the same, one by one. */
	if (level == 0 && left >= 1 && now - allowance->applied_ns >= OWED_NS)
		return applied + 1;
	/* An entry may take no frame at all. */
	return applied + (uint64_t) ((double) level / TOKENS_A_FRAME / Max(allowance->an_entry, 0.1));
}

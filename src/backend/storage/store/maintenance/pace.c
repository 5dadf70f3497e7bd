/*
 * pace.c
 *	  Throttles compaction with token buckets, to leave most of the applier's time to writes.
 *
 * Applier only.  While clients write, a compaction may use 1/share of the time.  It can accumulate
 * a burst, so that it progresses even if the applier rarely wakes.  While memory is short, its page
 * allocations are limited too.
 *
 * src/backend/storage/store/maintenance/pace.c
 */
#include "rusd.h"

#include "../store_int.h"

#define BURST_NS UINT64_C(20000000)
/* A longer slice was probably preempted, so it is charged only this much. */
#define SLICE_MAX_NS UINT64_C(2000000)
#define BURST_PAGES UINT64_C(1000)
/* While memory is short, entries take this many pages for each one that a compaction takes. */
#define PAGES_DIVISOR 4
/* After this long without an entry, compaction delays no writes and is not throttled. */
#define QUIET_NS UINT64_C(100000000)

bool
pace_is_throttled(Pace *pace, uint64_t now, uint64_t applied_index, uint32_t share)
{
	pace->earned_ns += (now - pace->looked_ns) / share;
	pace->looked_ns = now;
	if (applied_index != pace->applied_index)
		pace->written_ns = now;
	pace->applied_index = applied_index;
	return bucket_debt(&pace->time, pace->earned_ns) > 0 && now - pace->written_ns < QUIET_NS;
}

void
pace_count(Pace *pace, uint64_t taken, bool for_compaction)
{
	uint64_t new_pages = taken - Min(pace->taken, taken);

	pace->taken = taken;
	if (for_compaction)
		bucket_take(&pace->pages, pace->earned_pages, BURST_PAGES, new_pages, INT64_MAX);
	else
		pace->earned_pages += new_pages / PAGES_DIVISOR;
}

bool
pace_lacks_pages(const Pace *pace, uint64_t now)
{
	return bucket_debt(&pace->pages, pace->earned_pages) > 0 && now - pace->written_ns < QUIET_NS;
}

void
pace_spend(Pace *pace, uint64_t elapsed_ns)
{
	bucket_take(&pace->time, pace->earned_ns, BURST_NS, Min(elapsed_ns, SLICE_MAX_NS), BURST_NS);
}

/*
 * pace.c
 *	  Leaves most of the applier's time to writes while a compaction goes on.
 *
 * Applier only.  While clients write, a compaction may use one part in `share` of the time.  It saves
 * some time up, so that it comes forward even if the applier wakes seldom.  While memory is short, it may
 * also take only a part of the pages.
 *
 * src/backend/storage/store/maintenance/pace.c
 */
#include "rusd.h"

#include "../store_int.h"

#define SAVED_MOST_NS UINT64_C(20000000)
/*
 * If a slice seems to have taken longer than this, other processes have run in the meantime.  Only
 * this much time is counted for the slice.
 */
#define SLICE_MOST_NS UINT64_C(2000000)
#define SAVED_MOST_PAGES UINT64_C(1000)
/* While memory is short, entries take this many pages for each one that a compaction takes. */
#define PAGES_SHARE 4
/* If no entry was applied for this time, compactions need not rest, because they delay nobody. */
#define QUIET_NS UINT64_C(100000000)

bool
pace_rests(Pace *pace, uint64_t now, uint64_t applied_index, uint32_t share)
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
	uint64_t more = taken - Min(pace->taken, taken);

	pace->taken = taken;
	if (for_compaction)
		bucket_take(&pace->pages, pace->earned_pages, SAVED_MOST_PAGES, more, INT64_MAX);
	else
		pace->earned_pages += more / PAGES_SHARE;
}

bool
pace_lacks_pages(const Pace *pace, uint64_t now)
{
	return bucket_debt(&pace->pages, pace->earned_pages) > 0 && now - pace->written_ns < QUIET_NS;
}

void
pace_spend(Pace *pace, uint64_t took_ns)
{
	bucket_take(&pace->time, pace->earned_ns, SAVED_MOST_NS, Min(took_ns, SLICE_MOST_NS),
				SAVED_MOST_NS);
}

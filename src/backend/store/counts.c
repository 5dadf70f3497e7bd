/*
 * counts.c
 *	  A per-process cache of key counts at past revisions, for paged lists.
 *
 * Every page of a list reports the count of the whole remaining interval (KV-36).  The count at a
 * revision never changes, so the next page only has to subtract the keys between its bound and the
 * cached one.  That also works if other members have served the pages in between.
 *
 * A page takes its predecessor's entry out of the cache and adds its own, so each list in progress
 * occupies one entry.  The threads of a backend never read the store at the same time.
 *
 * src/backend/store/counts.c
 */
#include "rusd.h"

#include "reading.h"

#define CACHED_COUNTS_MAX 64
/* For both bounds together.  The cache is not charged to --backend-memory, so it must stay small. */
#define CACHED_BOUNDS_MAX 1024

static CachedCount *cached_counts[CACHED_COUNTS_MAX]; /* oldest first */
static uint32_t cached_counts_used;

static CachedCount *
counts_remove(uint32_t index)
{
	CachedCount *entry = cached_counts[index];

	cached_counts_used--;
	for (uint32_t i = index; i < cached_counts_used; i++)
		cached_counts[i] = cached_counts[i + 1];
	return entry;
}

/* Does `outer` contain `inner`, and share a bound with it? */
static bool
interval_extends(KeyInterval outer, KeyInterval inner)
{
	int from = compare_bytes(outer.key, inner.key);
	int end = is_zero_byte(outer.range_end) - is_zero_byte(inner.range_end);

	if (end == 0)
		end = compare_bytes(outer.range_end, inner.range_end);
	return (end == 0 && from <= 0) || (from == 0 && end > 0);
}

CachedCount *
counts_take(const Snapshot *snapshot, int64_t view_main, KeyInterval interval)
{
	const CachedCount *best = NULL;
	uint32_t index = 0;

	for (uint32_t i = 0; i < cached_counts_used; i++)
	{
		const CachedCount *entry = cached_counts[i];

		if (entry->view_main == view_main && snapshot_has_epoch(snapshot, entry->epoch) &&
			interval_extends(entry->interval, interval) &&
			(best == NULL || interval_extends(best->interval, entry->interval)))
		{
			best = entry;
			index = i;
		}
	}
	return best == NULL ? NULL : counts_remove(index);
}

void
counts_add(const Snapshot *snapshot, int64_t view_main, KeyInterval interval, int64_t keys)
{
	size_t bytes = interval.key.length + interval.range_end.length;
	CachedCount *entry = bytes <= CACHED_BOUNDS_MAX ? malloc(sizeof(*entry) + bytes) : NULL;

	Assert(interval.key.length > 0 && interval.range_end.length > 0);
	if (entry == NULL)
		return;
	*entry = (CachedCount){.epoch = snapshot_epoch(snapshot),
						   .view_main = view_main,
						   .interval = interval,
						   .keys = keys};
	entry->interval.key.data = memcpy(entry->bounds, interval.key.data, interval.key.length);
	entry->interval.range_end.data = memcpy(entry->bounds + interval.key.length,
											interval.range_end.data, interval.range_end.length);
	if (cached_counts_used == CACHED_COUNTS_MAX)
		free(counts_remove(0));
	cached_counts[cached_counts_used++] = entry;
}

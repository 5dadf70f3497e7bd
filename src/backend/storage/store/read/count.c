/*
 * count.c
 *	  Counts the keys of an interval at any revision, and caches the counts.
 *
 * src/backend/storage/store/read/count.c
 */
#include "rusd.h"

#include "../reading.h"

/* ==== the cache ==== */

/*
 * A per-process cache of key counts at past revisions, for paged lists.
 *
 * Every page of a list reports the count of the whole remaining interval (KV-36).  The count at a
 * revision never changes, so the next page only has to subtract the keys between its bound and the
 * cached one.  That also works if other members have served the pages in between.  If not, the
 * previous page has left that number in the entry.
 *
 * A page takes its predecessor's entry out of the cache and adds its own, so each list in progress
 * occupies one entry.  The threads of a backend never read the store at the same time.
 */

#define CACHED_COUNTS_MAX 64
/* For all keys of an entry.  The cache is not charged to --backend-memory, so it must stay small. */
#define CACHED_BOUNDS_MAX 1024

static CachedCount *cached_counts[CACHED_COUNTS_MAX]; /* oldest first */
static uint32_t cached_counts_used;

static CachedCount *
counts_remove(uint32_t index)
{
	CachedCount *entry = cached_counts[index];

	Assert(index < cached_counts_used);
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

/*
 * Removes and returns the narrowest entry that contains the interval and shares a bound with it, or
 * NULL.  The caller frees it.
 */
static CachedCount *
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

static void
counts_add(const Snapshot *snapshot, int64_t view_main, KeyInterval interval, int64_t keys)
{
	size_t bytes = interval.key.length + interval.range_end.length;
	CachedCount *entry =
		bytes <= CACHED_BOUNDS_MAX ? malloc(sizeof(*entry) + CACHED_BOUNDS_MAX) : NULL;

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

/* ==== counting ==== */

/*
 * Counts the keys of an interval at any revision.
 *
 * The sums in the inner pages give the current count.  For a past view there are two methods: undo
 * the creations and deletions since then, or walk over the keys.  The walk is cheap unless many keys
 * need a history lookup, which shows only as it proceeds, so it may give way to the other method.
 *
 * A later page of a list counts only the keys between its bound and an earlier page's.
 *
 * For backends, and any other process with a snapshot.
 */

/* Examining one change takes about as long as reading this many consecutive keys. */
#define KEYS_PER_CHANGE 16
/* A history lookup takes about as long as reading this many adjacent changes. */
#define CHANGES_PER_LOOKUP 16
/* The walk compares the costs again after this many keys. */
#define KEYS_PER_SAMPLE 256
/* A slice ends after waiting this long for the disk. */
#define WAIT_PER_SLICE_NS UINT64_C(5000000)

static Status
sum_interval(const Snapshot *snapshot, TreeRoot tree, Bytes key, Bytes range_end, TreeSum *sum)
{
	TreeKey from;
	TreeKey to;
	bool has_to;

	memset(sum, 0, sizeof(*sum));
	if (!interval_bounds(key, range_end, &from, &to, &has_to))
		return RUSD_OK;
	return tree_sum(snapshot->access, tree, store_weigh_keys, &from, has_to ? &to : NULL, sum);
}

static KeyInterval
requested_interval(const RangeSpec *spec)
{
	return (KeyInterval){spec->key.length > 0 ? spec->key : FIRST_KEY, spec->range_end};
}

/*
 * Is it possible and useful to derive the count at an earlier view from the current one?  The
 * middle of a transaction has no valid sums.  Without a limit, or to sort all keys,
 * the reader has to scan them anyway.
 */
static bool
may_count_by_undo(const Snapshot *snapshot, const RangeSpec *spec)
{
	return snapshot->newest_main != INT64_MAX && spec->view_sub == 0 &&
		   (is_zero_byte(spec->range_end) || compare_bytes(spec->key, spec->range_end) < 0) &&
		   (spec->count_only ||
			(spec->limit > 0 && (spec->target == SORT_KEY || spec->order == SORT_NONE)));
}

/*
 * If a wider interval is cached, counts the difference instead, unless that is the larger part.
 * Returns RUSD_END if the difference is known.
 */
static Status
count_use_cache(KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec)
{
	KeyInterval wanted = count->counted;
	KeyInterval wider;
	KeyInterval gap;
	TreeSum now;
	Status status;

	count->cached = counts_take(snapshot, spec->view_main, wanted);
	if (count->cached == NULL)
		return RUSD_OK;
	wider = count->cached->interval;
	if (compare_bytes(count->cached->next_key, wanted.key) == 0)
	{
		count->keys = count->cached->page_keys;
		return RUSD_END;
	}
	if (compare_bytes(wider.key, wanted.key) != 0)
		gap = (KeyInterval){wider.key, wanted.key};
	else if (compare_bytes(wider.range_end, wanted.range_end) != 0)
		gap = (KeyInterval){wanted.range_end, wider.range_end};
	else
		return RUSD_END;
	status = sum_interval(snapshot, snapshot->root.keys, gap.key, gap.range_end, &now);
	if (status == RUSD_OK && now.weight[0] <= count->now.weight[0])
	{
		count->counted = gap;
		count->now = now;
		return RUSD_OK;
	}
	counts_add(snapshot, spec->view_main, wider, count->cached->keys);
	free(count->cached);
	count->cached = NULL;
	return status;
}

static void
count_begin_undo(KeyCount *count)
{
	count->state = COUNT_GOES_BACK;
	count->keys = (int64_t) count->now.weight[0];
}

/* Like the steps below, returns RUSD_END when count->keys is the number of keys in count->counted. */
static Status
count_begin(KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec)
{
	bool is_newest = view_is_newest(snapshot, spec->view_main);
	TreeSum changes;
	Status status;

	count->state = is_newest ? COUNT_KNOWN : COUNT_UNKNOWN;
	if (!is_newest && !may_count_by_undo(snapshot, spec))
		return RUSD_OK;
	status = sum_interval(snapshot, snapshot->root.keys, spec->key, spec->range_end, &count->now);
	count->keys = is_newest ? (int64_t) count->now.weight[0] : 0;
	if (status != RUSD_OK || is_newest)
		return status;
	count->counted = requested_interval(spec);
	status = count_use_cache(count, snapshot, spec);
	if (status == RUSD_OK)
		status = tree_sum(snapshot->access, snapshot->root.revisions, store_weigh_changes,
						  &(TreeKey){.hi = (uint64_t) spec->view_main}, NULL, &changes);
	if (status != RUSD_OK)
		return status;
	count->later_changes = changes.weight[0];
	if (count->later_changes <= count->now.weight[0] / KEYS_PER_CHANGE)
	{
		count_begin_undo(count);
		return RUSD_OK;
	}
	count->state = COUNT_WALKS;
	walk_begin(count->walk, snapshot, count->counted.key, count->counted.range_end, spec->view_main,
			   0, false, false);
	count->walk->only_counts = true;
	return RUSD_OK;
}

static Status
count_walk_step(KeyCount *count, uint64_t *left)
{
	RangeWalk *walk = count->walk;
	uint64_t sample = Min(*left, KEYS_PER_SAMPLE);
	uint64_t unused = sample;
	uint64_t lookups;
	RangeItem item;
	Status status;

	walk->left = &unused;
	while ((status = walk_next_item(walk, &item)) == RUSD_OK)
		count->keys++;
	walk->left = NULL;
	*left -= sample - unused;
	count->walked += sample - unused;
	if (status != RUSD_AGAIN || !walk->rests)
		return status;
	/* Extrapolate to the whole interval, which has at least the keys that exist now. */
	lookups = walk->lookups * Max(count->now.weight[0] / count->walked, 1);
	if (lookups * CHANGES_PER_LOOKUP + count->walked / KEYS_PER_CHANGE > count->later_changes)
		count_begin_undo(count);
	return RUSD_OK;
}

static Status
undo_change(KeyCount *count, const Snapshot *snapshot)
{
	const Change *change = &count->changes->change;
	KeyInterval counted = count->counted;
	TreeSum cleared;
	bool is_in;
	bool created = false;
	Status status;

	if (change->is_cleared)
	{
		status = sum_interval(snapshot, count->changes->cleared.root, counted.key,
							  counted.range_end, &cleared);
		count->keys += (int64_t) cleared.weight[0];
		return status;
	}
	status = change_is_in(count->changes, counted.key, counted.range_end, &is_in);
	if (status != RUSD_OK || !is_in)
		return status;
	if (change->is_delete)
		count->keys++;
	else
		status = change_has_created(snapshot, change, &created);
	count->keys -= created;
	return status;
}

static Status
count_undo_step(KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec, uint64_t *left)
{
	Status status = count->has_change ? changes_next_whole(count->changes)
									  : changes_first(count->changes, snapshot, spec->view_main);

	*left -= Min(*left, KEYS_PER_CHANGE);
	count->has_change = true;
	if (status == RUSD_OK)
		status = changes_of_keys(count->changes);
	return status == RUSD_OK ? undo_change(count, snapshot) : status;
}

static Status
count_finish(KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec)
{
	if (count->cached != NULL && count->keys >= 0)
		count->keys = count->cached->keys - count->keys;
	if (count->keys < 0)
		return RUSD_DAMAGED;
	count->state = COUNT_KNOWN;
	if (count->keys > spec->limit)
		counts_add(snapshot, spec->view_main, requested_interval(spec), count->keys);
	return RUSD_OK;
}

Status
count_keys(KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec, uint64_t *left)
{
	uint64_t wait_end_ns = snapshot->access->waited_ns + WAIT_PER_SLICE_NS;
	uint64_t unlimited = UINT64_MAX;
	uint64_t *work = left != NULL ? left : &unlimited;
	Status status = count->state == COUNT_NEW ? count_begin(count, snapshot, spec) : RUSD_OK;

	while (status == RUSD_OK && (count->state == COUNT_WALKS || count->state == COUNT_GOES_BACK))
	{
		if (snapshot_is_ended(snapshot))
			return RUSD_SNAPSHOT_ENDED;
		if (left != NULL && (*left == 0 || snapshot->access->waited_ns > wait_end_ns))
			return RUSD_AGAIN;
		status = count->state == COUNT_WALKS ? count_walk_step(count, work)
											 : count_undo_step(count, snapshot, spec, work);
	}
	return status == RUSD_END ? count_finish(count, snapshot, spec) : status;
}

void
count_note_page(const Snapshot *snapshot, const RangeSpec *spec, const TreeCell *last)
{
	KeyInterval interval = requested_interval(spec);
	size_t used = interval.key.length + interval.range_end.length;
	Bytes key = inline_key(last);

	if (key.length != last->key_length || used + key.length >= CACHED_BOUNDS_MAX ||
		!may_count_by_undo(snapshot, spec))
		return;
	for (uint32_t i = 0; i < cached_counts_used; i++)
	{
		CachedCount *entry = cached_counts[i];

		if (entry->view_main != spec->view_main || !snapshot_has_epoch(snapshot, entry->epoch) ||
			compare_bytes(entry->interval.key, interval.key) != 0 ||
			compare_bytes(entry->interval.range_end, interval.range_end) != 0)
			continue;
		*(uint8_t *) mempcpy(entry->bounds + used, key.data, key.length) = 0;
		entry->next_key = (Bytes){entry->bounds + used, key.length + 1};
		entry->page_keys = spec->limit;
	}
}

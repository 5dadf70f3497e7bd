/*
 * timeline.c
 *	  The ring of revision spans and the table of large deletes.
 *
 * Revisions and both times ascend from span to span, so every search is binary.  A reader may see
 * torn spans, and discards its result if the sequence lock has changed.
 *
 * src/backend/base/ipc/timeline.c
 */
#include "rusd.h"

#include "base/ipc/timeline.h"
#include "shmem_int.h"

StaticAssert(sizeof(LargeDelete) % sizeof(uint64_t) == 0, "LargeDelete is whole words");

static RevisionSpan
span_at(const Timeline *timeline, uint64_t number)
{
	const struct TimelineSlot *slot = &timeline->spans[number % TIMELINE_SPANS];
	RevisionSpan span;

	span.first = atomic_load_explicit(&slot->first, memory_order_acquire);
	span.earliest_ms = atomic_load_explicit(&slot->earliest_ms, memory_order_acquire);
	/* The reverse order of timeline_extend(), so that the time covers the revision. */
	span.last = atomic_load_explicit(&slot->last, memory_order_acquire);
	span.latest_ms = atomic_load_explicit(&slot->latest_ms, memory_order_acquire);
	return span;
}

static TimelineExtent
extent_of(const Timeline *timeline)
{
	TimelineExtent extent;

	extent.epoch = atomic_load_explicit(&timeline->epoch, memory_order_acquire);
	extent.begin = atomic_load_explicit(&timeline->begin, memory_order_acquire);
	extent.end = Max(atomic_load_explicit(&timeline->end, memory_order_acquire), extent.begin);
	return extent;
}

/* ==== the applier ==== */

static void
store_extent(Timeline *timeline, TimelineExtent extent)
{
	atomic_store_explicit(&timeline->epoch, extent.epoch, memory_order_release);
	atomic_store_explicit(&timeline->begin, extent.begin, memory_order_release);
	atomic_store_explicit(&timeline->end, extent.end, memory_order_release);
}

void
timeline_reset(Timeline *timeline, uint64_t begin)
{
	table_begin_change(&timeline->change_count);
	store_extent(timeline, (TimelineExtent){.begin = begin, .end = begin});
	table_end_change(&timeline->change_count);
}

void
timeline_set_epoch(Timeline *timeline, uint64_t epoch)
{
	table_begin_change(&timeline->change_count);
	atomic_store_explicit(&timeline->epoch, epoch, memory_order_release);
	table_end_change(&timeline->change_count);
}

bool
timeline_newest(const Timeline *timeline, RevisionSpan *span)
{
	TimelineExtent extent = extent_of(timeline);

	*span = extent.begin < extent.end ? span_at(timeline, extent.end - 1) : (RevisionSpan){0};
	return extent.begin < extent.end;
}

bool
timeline_append(Timeline *timeline, const RevisionSpan *span)
{
	TimelineExtent extent = extent_of(timeline);
	struct TimelineSlot *slot = &timeline->spans[extent.end % TIMELINE_SPANS];
	RevisionSpan newest;

	(void) timeline_newest(timeline, &newest);
	if (span->first <= newest.last || span->last < span->first ||
		span->earliest_ms < newest.earliest_ms ||
		span->latest_ms < Max(newest.latest_ms, span->earliest_ms))
		return false;
	extent.begin += extent.end - extent.begin == TIMELINE_SPANS;
	extent.end++;
	table_begin_change(&timeline->change_count);
	atomic_store_explicit(&slot->first, span->first, memory_order_release);
	atomic_store_explicit(&slot->last, span->last, memory_order_release);
	atomic_store_explicit(&slot->earliest_ms, span->earliest_ms, memory_order_release);
	atomic_store_explicit(&slot->latest_ms, span->latest_ms, memory_order_release);
	store_extent(timeline, extent);
	table_end_change(&timeline->change_count);
	return true;
}

void
timeline_extend(Timeline *timeline, int64_t last, uint64_t latest_ms)
{
	uint64_t end = atomic_load_explicit(&timeline->end, memory_order_relaxed);
	struct TimelineSlot *slot = &timeline->spans[(end - 1) % TIMELINE_SPANS];

	atomic_store_explicit(&slot->latest_ms, latest_ms, memory_order_release);
	atomic_store_explicit(&slot->last, last, memory_order_release);
}

bool
timeline_truncate(Timeline *timeline, int64_t revision, uint64_t time_ms, uint64_t epoch)
{
	TimelineExtent extent = extent_of(timeline);
	bool has_changed = false;

	table_begin_change(&timeline->change_count);
	for (uint32_t i = 0; i < TIMELINE_DELETES; i++)
	{
		LargeDelete record;

		if (!timeline_read_delete(timeline, i, &record) || record.kind == DELETE_NONE ||
			record.last_revision <= revision)
			continue;
		timeline_write_delete(timeline, i, &(LargeDelete){.kind = DELETE_NONE});
		has_changed = true;
	}
	for (; extent.end > extent.begin; extent.end--)
	{
		RevisionSpan span = span_at(timeline, extent.end - 1);

		has_changed |= span.last > revision || span.latest_ms > time_ms;
		if (span.first > revision || span.latest_ms > time_ms)
			continue;
		atomic_store_explicit(&timeline->spans[(extent.end - 1) % TIMELINE_SPANS].last,
							  Min(span.last, revision), memory_order_release);
		break;
	}
	if (has_changed)
		extent.epoch = epoch;
	store_extent(timeline, extent);
	table_end_change(&timeline->change_count);
	return has_changed;
}

void
timeline_write_delete(Timeline *timeline, uint32_t index, const LargeDelete *record)
{
	publish_words(&timeline->deletes[index].change_count, timeline->deletes[index].words, record,
				  sizeof(*record));
}

/* ==== readers ==== */

/* Returns the value of the sequence lock, for read_is_valid(). */
static uint64_t
read_begin(const Timeline *timeline, TimelineExtent *extent)
{
	uint64_t change_count = atomic_load_explicit(&timeline->change_count, memory_order_acquire);

	*extent = extent_of(timeline);
	if (extent->epoch == 0)
		extent->end = extent->begin;
	return change_count;
}

static bool
read_is_valid(const Timeline *timeline, uint64_t change_count)
{
	return change_count % 2 == 0 &&
		   atomic_load_explicit(&timeline->change_count, memory_order_relaxed) == change_count;
}

bool
timeline_copy(const Timeline *timeline, uint64_t from, RevisionSpan *spans, uint32_t *count,
			  TimelineExtent *extent)
{
	uint64_t change_count = read_begin(timeline, extent);

	from = Min(Max(from, extent->begin), extent->end);
	*count = (uint32_t) Min(*count, extent->end - from);
	for (uint32_t i = 0; i < *count; i++)
		spans[i] = span_at(timeline, from + i);
	return read_is_valid(timeline, change_count);
}

bool
timeline_read_delete(const Timeline *timeline, uint32_t index, LargeDelete *record)
{
	if (atomic_load_explicit(&timeline->deletes[index].change_count, memory_order_acquire) == 0)
	{
		record->kind = DELETE_NONE;
		return true;
	}
	return try_read_words(&timeline->deletes[index].change_count, timeline->deletes[index].words,
						  record, sizeof(*record));
}

typedef enum SpanField
{
	BY_FIRST,
	BY_LAST,
	BY_EARLIEST,
	BY_LATEST
} SpanField;

/* Returns the number of the first span whose field exceeds `value`, or extent->end. */
static uint64_t
first_above(const Timeline *timeline, const TimelineExtent *extent, SpanField field, uint64_t value)
{
	uint64_t low = extent->begin, high = extent->end;

	while (low < high)
	{
		uint64_t middle = low + (high - low) / 2;
		RevisionSpan span = span_at(timeline, middle);
		const uint64_t fields[] = {[BY_FIRST] = (uint64_t) span.first,
								   [BY_LAST] = (uint64_t) span.last,
								   [BY_EARLIEST] = span.earliest_ms,
								   [BY_LATEST] = span.latest_ms};

		if (fields[field] > value)
			high = middle;
		else
			low = middle + 1;
	}
	return low;
}

static void
find_revision(const Timeline *timeline, const TimelineExtent *extent, const TimelineQuery *query,
			  TimelineResult *result)
{
	uint64_t unfinished = first_above(timeline, extent, BY_LATEST, query->at_ms);
	uint64_t later = first_above(timeline, extent, BY_EARLIEST, query->at_ms);
	int64_t covered = unfinished > extent->begin ? span_at(timeline, unfinished - 1).last : 1;

	result->at_min = Min(covered, query->revision);
	result->at_max =
		later < extent->end ? Max(span_at(timeline, later).first, 2) - 1 : query->revision;
	for (uint64_t number = unfinished; number < later; number++)
	{
		RevisionSpan span = span_at(timeline, number);

		if (span.first - 1 > covered || !span_is_known(&span))
			break;
		covered = span.last;
	}
	result->at_known = covered >= result->at_max;
}

bool
timeline_query(const Timeline *timeline, const TimelineQuery *query, RevisionSpan *spans,
			   TimelineResult *result)
{
	TimelineExtent extent;
	uint64_t change_count = read_begin(timeline, &extent);
	uint64_t number;

	*result = (TimelineResult){0};
	/* The applier records a batch before it publishes the root. */
	extent.end = first_above(timeline, &extent, BY_FIRST, (uint64_t) query->revision);
	extent.end = first_above(timeline, &extent, BY_LATEST, query->now_ms + SPAN_MS);
	if (extent.begin < extent.end)
		result->oldest = span_at(timeline, extent.begin);
	if (query->at_ms != 0)
		find_revision(timeline, &extent, query, result);
	number = first_above(timeline, &extent, BY_LAST, (uint64_t) Max(query->from_revision, 1) - 1);
	for (; number < extent.end && result->count < query->limit; number++, result->count++)
	{
		spans[result->count] = span_at(timeline, number);
		spans[result->count].last = Min(spans[result->count].last, query->revision);
	}
	result->more = number < extent.end;
	return read_is_valid(timeline, change_count);
}

/* ==== records ==== */

/* An empty `end` means that the range has no end. */
static void
widen(DeletedKeys *keys, Bytes key, Bytes end, uint64_t count)
{
	bool is_first = keys->count == 0;

	if (is_first || compare_bytes(key, (Bytes){keys->key, keys->key_length}) < 0)
	{
		keys->key_length = (uint32_t) Min(key.length, DELETED_KEY_BYTES);
		if (key.length > 0)
			memcpy(keys->key, key.data, keys->key_length);
	}
	if (end.length == 0)
		keys->end_length = 0;
	else if (is_first ||
			 (keys->end_length > 0 && compare_bytes(end, (Bytes){keys->end, keys->end_length}) > 0))
	{
		keys->end_length = (uint32_t) Min(end.length, DELETED_KEY_BYTES);
		memcpy(keys->end, end.data, keys->end_length);
	}
	keys->count += count;
}

void
deleted_keys_add(DeletedKeys *keys, Bytes key, Bytes range_end, uint64_t count)
{
	uint8_t successor[DELETED_KEY_BYTES + 1];

	if (range_end.length == 0)
	{
		size_t length = Min(key.length, DELETED_KEY_BYTES);

		if (length > 0)
			memcpy(successor, key.data, length);
		successor[length] = 0;
		range_end = (Bytes){successor, length + 1};
	}
	else if (range_end.length == 1 && range_end.data[0] == 0)
		range_end.length = 0;
	widen(keys, key, range_end, count);
}

void
deleted_keys_merge(DeletedKeys *keys, const DeletedKeys *more)
{
	widen(keys, (Bytes){more->key, more->key_length}, (Bytes){more->end, more->end_length},
		  more->count);
}

Bytes
deleted_keys_end(const DeletedKeys *keys)
{
	static const uint8_t no_end = 0;

	return keys->end_length > 0 ? (Bytes){keys->end, keys->end_length} : (Bytes){&no_end, 1};
}

const char *
delete_kind_name(DeleteKind kind)
{
	static const char *const names[DELETE_KIND_COUNT] = {
		[DELETE_NONE] = "",
		[DELETE_RANGE] = "range",
		[DELETE_TRANSACTION] = "transaction",
		[DELETE_BURST] = "burst",
		[DELETE_LEASE_REVOKED] = "lease revoked",
		[DELETE_LEASE_EXPIRED] = "lease expired",
	};

	return names[kind];
}

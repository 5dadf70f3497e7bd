/*
 * range.c
 *	  Range requests: measuring, sorting and streaming the response.
 *
 * src/backend/storage/store/read/range.c
 */
#include "rusd.h"

#include "../reading.h"
#include "base/utils/heap.h"

#define RANGE_HEAP_BYTES (4 * 1024 * 1024)

typedef struct SortEntry
{
	/*
	 * The numbers have the same order as the values by which the items are sorted.  For the target
	 * VALUE, the number consists of the first bytes of the value.
	 */
	uint64_t number;
	uint64_t offered; /* how many items were offered before this one */
	TreeBookmark cell;
} SortEntry;

#define SORT_ENTRIES_MAX (RANGE_HEAP_BYTES / sizeof(SortEntry))

/*
 * Of all entries that were offered so far, the sorter holds those that come first in the order.
 * They are a heap until sorter_finish() sorts them.  On top of the heap is the entry that comes
 * last in the order.
 */
typedef struct Sorter
{
	PageAccess *access;
	SortTarget target;
	bool descending;
	Status status; /* the first error when a page was read */
	SortEntry *entries;
	uint64_t wanted;
	MemoryBudget *budget; /* for growth beyond SORT_ENTRIES_MAX, or NULL */
	size_t spare_bytes;   /* taken from it */
	uint32_t capacity;
	uint32_t count;
	uint32_t unsorted; /* during sorter_finish(): this many entries still form the heap */
	uint64_t offered;  /* how many entries were offered in this pass */
	bool has_floor;    /* entries that do not come after `floor` are ignored */
	SortEntry floor;
} Sorter;

/* ==== sorting ==== */

/*
 * Sorts items by a number or by their values, in a heap of bounded size that keeps the best ones.
 *
 * For backends.  If there are more items than the heap holds, the caller makes several passes.
 * Each pass keeps the best of those items that come after the last one of the pass before.  Items
 * that are equal stay in the order in which they were offered: that of keys, whether the sort goes
 * up or down (KV-43).  Each pass offers the same items in the same order, so none is lost or given
 * twice.
 */

static Status
sorter_create(Sorter *sorter, PageAccess *access, SortTarget target, bool descending,
			  uint64_t wanted)
{
	memset(sorter, 0, sizeof(*sorter));
	sorter->access = access;
	sorter->target = target;
	sorter->descending = descending;
	sorter->wanted = wanted;
	sorter->capacity = (uint32_t) Min(wanted, SORT_ENTRIES_MAX);
	sorter->entries = malloc(sorter->capacity * sizeof(SortEntry));
	return sorter->entries == NULL ? RUSD_NO_MEMORY : RUSD_OK;
}

static void
sorter_destroy(Sorter *sorter)
{
	free(sorter->entries);
	sorter->entries = NULL;
	if (sorter->spare_bytes > 0)
		sorter->budget->give(sorter->budget, sorter->spare_bytes);
	sorter->spare_bytes = 0;
}

/* Every pass reads all items again, so a larger heap saves time. */
static void
sorter_grow(Sorter *sorter)
{
	uint64_t more = Min(Min(sorter->wanted, INT32_MAX) - sorter->capacity, SORT_ENTRIES_MAX);
	SortEntry *entries;

	if (more == 0 || !budget_take_spare(sorter->budget, more * sizeof(SortEntry)))
		return;
	sorter->spare_bytes += more * sizeof(SortEntry);
	entries = realloc(sorter->entries, (sorter->capacity + more) * sizeof(SortEntry));
	if (entries == NULL)
		return;
	sorter->entries = entries;
	sorter->capacity += (uint32_t) more;
}

static uint64_t
number_of_compressed(Sorter *sorter, const RangeItem *item)
{
	uint8_t first[sizeof(uint64_t)] = {0};
	uint64_t number = 0;

	if (sorter->status == RUSD_OK)
		sorter->status = value_read(sorter->access, item, 0, first,
									Min(item->value_length, sizeof(first)), &(ValueReader){0});
	for (size_t i = 0; i < sizeof(first); i++)
		number = number << 8 | first[i];
	return number;
}

/* Revisions are below 2^63 and not negative, so they compare as unsigned numbers. */
static uint64_t
number_of(Sorter *sorter, const RangeItem *item)
{
	const TreeCell *cell = &item->cell;
	uint64_t number = 0;

	switch (sorter->target)
	{
		case SORT_VERSION:
			return (uint64_t) item->version;
		case SORT_CREATE:
			return (uint64_t) item->create_revision;
		case SORT_MOD:
			return (uint64_t) item->mod_revision;
		default:
			if (item->is_compressed)
				return number_of_compressed(sorter, item);
			/*
			 * The number is made from the first bytes of the value, as far as they are in the leaf.
			 * If two numbers are equal, compare_values() decides.
			 */
			for (size_t i = 0; i < sizeof(number); i++)
			{
				size_t place = item->value_offset + i;

				number = number << 8 |
						 (place < cell->value_inline.length ? inline_value(cell).data[place] : 0);
			}
			/*
			 * If the leaf has fewer than 8 bytes of a long value, the result is 0, which means
			 * "unknown".
			 */
			return cell->value_inline.length < cell->value_length &&
						   cell->value_inline.length < item->value_offset + sizeof(number)
					   ? 0
					   : number;
	}
}

static int
compare_values(Sorter *sorter, const RangeItem *a, const RangeItem *b)
{
	uint64_t common = Min(a->value_length, b->value_length);
	ValueReader reader_a = {0};
	ValueReader reader_b = {0};

	for (uint64_t offset = 0; offset < common;)
	{
		uint8_t bytes_a[1024];
		uint8_t bytes_b[1024];
		uint64_t length = Min(common - offset, sizeof(bytes_a));
		int order;

		if (sorter->status == RUSD_OK)
			sorter->status = value_read(sorter->access, a, offset, bytes_a, length, &reader_a);
		if (sorter->status == RUSD_OK)
			sorter->status = value_read(sorter->access, b, offset, bytes_b, length, &reader_b);
		if (sorter->status != RUSD_OK)
			return 0;
		order = memcmp(bytes_a, bytes_b, length);
		if (order != 0)
			return order;
		offset += length;
	}
	return a->value_length < b->value_length ? -1 : a->value_length > b->value_length;
}

static Status
bookmarked_item(const Sorter *sorter, const TreeBookmark *bookmark, RangeItem *item)
{
	TreeCell cell;
	Status status = tree_bookmark_read(sorter->access, bookmark, &cell);

	return status == RUSD_OK ? item_from_cell(&cell, item) : status;
}

static int
compare_bookmarked(Sorter *sorter, const TreeBookmark *a, const TreeBookmark *b)
{
	RangeItem item_a;
	RangeItem item_b;

	if (sorter->status == RUSD_OK)
		sorter->status = bookmarked_item(sorter, a, &item_a);
	if (sorter->status == RUSD_OK)
		sorter->status = bookmarked_item(sorter, b, &item_b);
	return sorter->status == RUSD_OK ? compare_values(sorter, &item_a, &item_b) : 0;
}

/*
 * Returns true if the two numbers alone decide which entry comes first.  Returns false if the
 * numbers are equal.  When sorting by value, also returns false if one of them is 0, because 0
 * means "unknown".
 */
static bool
number_decides(const Sorter *sorter, const SortEntry *a, const SortEntry *b)
{
	if (a->number == b->number)
		return false;
	return sorter->target != SORT_VALUE || (a->number != 0 && b->number != 0);
}

/* Does `a` come before `b` in the order? */
static bool
comes_before(Sorter *sorter, const SortEntry *a, const SortEntry *b)
{
	int order = 0;

	if (number_decides(sorter, a, b))
		order = a->number < b->number ? -1 : 1;
	else if (sorter->target == SORT_VALUE)
		order = compare_bookmarked(sorter, &a->cell, &b->cell);
	if (order == 0)
		return a->offered < b->offered;
	return sorter->descending ? order > 0 : order < 0;
}

/* The worst entry is on top. */
DEFINE_HEAP(entries, SortEntry, Sorter *, comes_before)

static void
sorter_offer(Sorter *sorter, const RangeItem *item)
{
	SortEntry entry = {.number = number_of(sorter, item), .offered = sorter->offered++};

	tree_bookmark(&item->cell, &entry.cell);
	if (sorter->has_floor && !comes_before(sorter, &sorter->floor, &entry))
		return;
	/* Once a pass has dropped an entry, a larger heap would have a gap. */
	if (sorter->count == sorter->capacity && entry.offered == sorter->count)
		sorter_grow(sorter);
	if (sorter->count < sorter->capacity)
	{
		entries_add(sorter, sorter->entries, sorter->count++, entry);
		return;
	}
	if (sorter->capacity == 0 || !comes_before(sorter, &entry, &sorter->entries[0]))
		return;
	entries_replace(sorter, sorter->entries, sorter->count, entry);
}

/* Heapsort, which can stop after any entry.  Returns RUSD_AGAIN when *left is spent. */
static Status
sorter_finish(Sorter *sorter, uint64_t *left)
{
	if (sorter->unsorted == 0)
		sorter->unsorted = sorter->count;
	for (; sorter->unsorted > 1 && sorter->status == RUSD_OK; sorter->unsorted--)
	{
		uint64_t work = sorter->access->work;

		if (limit_is_spent(left))
			return RUSD_AGAIN;
		entries_pop(sorter, sorter->entries, sorter->unsorted);
		limit_spend(left, ++sorter->access->work - work);
	}
	sorter->unsorted = 0;
	return sorter->status;
}

static Status
sorter_item(const Sorter *sorter, uint64_t index, RangeItem *item)
{
	return bookmarked_item(sorter, &sorter->entries[index].cell, item);
}

/*
 * Begins the next pass, which finds the entries that follow the last entry of this pass in the
 * order.
 */
static void
sorter_next_pass(Sorter *sorter)
{
	if (sorter->count > 0)
	{
		sorter->floor = sorter->entries[sorter->count - 1];
		sorter->has_floor = true;
	}
	sorter->count = 0;
	sorter->offered = 0;
}

/* ==== measuring and streaming ==== */

/*
 * Range in constant memory: measures the answer first, then streams it.
 *
 * For backends.  range_measure() finds count, length and "more" before the first byte is sent.  If
 * the view is the newest and there is no filter, the sums in the inner pages give them.  Otherwise
 * it walks over the keys, and stops at the limit if count.c knows their number.  range_pull() walks
 * again and encodes from the pages.  Both see the same pages, so the answer has exactly the measured
 * length.  How the work is divided:
 *
 * 		count (KV-36)			from the interval alone: by count.c, or by a walk over all of it
 * 		order by key			the walk itself, up or down; it ends after `emit` items
 * 		another order (KV-41)	the sorter, in passes; for KV-42 only among the first limit + 1 keys
 *
 * A caller that must not be held up limits how many keys the reader looks at (range_limit).  The
 * walk stops there with RUSD_AGAIN, whatever it is for.  All that is needed to go on lies in the
 * reader.
 */

/* After every LOOK_EVERY items, the walk checks whether the applier has ended the snapshot. */
#define LOOK_EVERY 256
#define PAGE_BOOKMARKS_MAX 10000

/* What a walk over the interval has found so far. */
typedef struct Tally
{
	uint64_t count;   /* keys */
	uint64_t matches; /* how many of the first `domain` keys pass the filter */
	/* length of the first `limit` matches; if they are sorted by something else, of all matches */
	uint64_t bytes;
} Tally;

struct RangeReader
{
	Snapshot snapshot;
	RangeSpec spec;
	ItemForm form;
	bool newest;
	bool filtered;
	bool sorted; /* by something other than the key */
	bool descending;
	bool measured;
	uint64_t domain;  /* only this many keys of the interval can be in the answer (KV-42) */
	uint64_t emit;    /* how many items the answer has */
	uint64_t emitted; /* how many of them were begun so far */
	Tally found;
	bool tallying; /* the walk that fills `found` has begun, and is not at its end */
	/* The passes of the sorter have found so many items of the answer, with this length. */
	uint64_t sorted_items;
	uint64_t sorted_bytes;
	uint32_t summed; /* entries of the current pass that add_sorted_bytes() has done so far */
	uint64_t *left;  /* see range_limit() */
	bool walking;
	Sorter sorter;
	uint32_t place; /* the sorter's next entry */
	/* The sorter still has the entries of the first pass, which range_measure() made. */
	bool pass_is_kept;
	/* The items of a page at a past view, so that range_pull() need not search the history again. */
	TreeBookmark *page;
	size_t page_bytes;
	MemoryBudget *budget;
	KeyCount count;
	bool encoding;
	bool holding; /* `item` holds the next item, which has been read but not begun */
	/* These contain cells, which are large.  The count is complete before any walk begins. */
	union
	{
		ChangeWalk changes;
		struct
		{
			RangeWalk walk;
			ItemEncoder encoder;
			RangeItem item;
		};
	};
};

static bool
is_filtered(const RangeSpec *spec)
{
	return spec->min_mod != 0 || spec->max_mod != 0 || spec->min_create != 0 ||
		   spec->max_create != 0;
}

static bool
is_sorted(const RangeSpec *spec)
{
	return spec->target != SORT_KEY && !spec->count_only;
}

/*
 * Returns how many entries the sorter needs at most.  If the request has a limit, the sorter never
 * keeps more entries than that.
 */
static uint64_t
sort_entries(const RangeSpec *spec)
{
	return spec->limit > 0 ? Min((uint64_t) spec->limit, SORT_ENTRIES_MAX) : SORT_ENTRIES_MAX;
}

uint64_t
range_memory(const RangeSpec *spec)
{
	return sizeof(RangeReader) + (is_sorted(spec) ? sort_entries(spec) * sizeof(SortEntry) : 0);
}

Status
range_open(const Snapshot *snapshot, const RangeSpec *spec, RangeReader **result)
{
	RangeReader *reader = malloc(sizeof(*reader));
	Status status;

	if (reader == NULL)
		return RUSD_NO_MEMORY;
	memset(reader, 0, offsetof(RangeReader, walk));
	reader->count.state = COUNT_NEW;
	reader->count.changes = &reader->changes;
	reader->count.walk = &reader->walk;
	reader->snapshot = *snapshot;
	reader->spec = *spec;
	reader->newest = view_is_newest(snapshot, spec->view_main);
	reader->filtered = is_filtered(spec);
	reader->sorted = is_sorted(spec);
	reader->descending = spec->order == SORT_DESCEND;
	reader->domain = UINT64_MAX;
	if (spec->keys_only)
		reader->form = spec->target == SORT_VALUE ? ITEM_KEYS_LEASE : ITEM_KEYS;
	/* Without sort_order and filter, etcd sorts only the first limit + 1 keys (KV-42). */
	if (reader->sorted && spec->order == SORT_NONE && spec->limit > 0 && !reader->filtered)
		reader->domain = (uint64_t) spec->limit + 1;
	if (reader->sorted)
	{
		status = sorter_create(&reader->sorter, reader->snapshot.access, spec->target,
							   reader->descending,
							   spec->limit > 0 ? (uint64_t) spec->limit : UINT64_MAX);
		if (status != RUSD_OK)
		{
			free(reader);
			return status;
		}
	}
	*result = reader;
	return RUSD_OK;
}

void
range_use_spare(RangeReader *reader, MemoryBudget *budget)
{
	reader->budget = reader->sorter.budget = budget;
}

void
range_limit(RangeReader *reader, uint64_t *left)
{
	reader->left = left;
}

void
range_close(RangeReader *reader)
{
	if (reader == NULL)
		return;
	if (reader->page_bytes > 0)
		reader->budget->give(reader->budget, reader->page_bytes);
	free(reader->page);
	free(reader->count.cached);
	sorter_destroy(&reader->sorter);
	free(reader);
}

/* The bounds are inclusive (KV-39). */
static bool
passes_filter(const RangeSpec *spec, const RangeItem *item)
{
	return (spec->min_mod == 0 || item->mod_revision >= spec->min_mod) &&
		   (spec->max_mod == 0 || item->mod_revision <= spec->max_mod) &&
		   (spec->min_create == 0 || item->create_revision >= spec->min_create) &&
		   (spec->max_create == 0 || item->create_revision <= spec->max_create);
}

static void
begin_walk(RangeReader *reader, bool descending)
{
	const RangeSpec *spec = &reader->spec;

	walk_begin(&reader->walk, &reader->snapshot, spec->key, spec->range_end, spec->view_main,
			   spec->view_sub, reader->newest, descending);
}

static inline Status
range_walk_next(RangeReader *reader, RangeItem *item)
{
	reader->walk.left = reader->left;
	return walk_next_item(&reader->walk, item);
}

/*
 * Offers the matches to the sorter, if there is one, and stops after `enough` of them.  After
 * RUSD_AGAIN the next call goes on with the same walk.
 */
static Status
tally(RangeReader *reader, uint64_t enough)
{
	const RangeSpec *spec = &reader->spec;
	uint64_t limit = spec->limit > 0 ? (uint64_t) spec->limit : UINT64_MAX;
	Tally *found = &reader->found;
	RangeItem item;
	Status status = RUSD_OK;

	if (!reader->tallying)
	{
		memset(found, 0, sizeof(*found));
		begin_walk(reader, reader->descending && !reader->sorted);
		reader->walk.only_counts = spec->count_only;
	}
	while (found->matches < enough && (status = range_walk_next(reader, &item)) == RUSD_OK)
	{
		if (++found->count % LOOK_EVERY == 0 && snapshot_is_ended(&reader->snapshot))
			return RUSD_SNAPSHOT_ENDED;
		if (spec->count_only || found->count > reader->domain || !passes_filter(spec, &item))
			continue;
		found->matches++;
		if (reader->sorted)
		{
			uint64_t work = reader->snapshot.access->work;

			/* Sorting by value may read long values. */
			sorter_offer(&reader->sorter, &item);
			limit_spend(reader->left, reader->snapshot.access->work - work);
		}
		else if (found->matches > limit)
		{
			/* The answer is complete, and it is known that there is more. */
			reader->walk.only_counts = true;
			continue;
		}
		if (found->count == limit && !reader->newest && !reader->descending)
			count_note_page(&reader->snapshot, spec, &item.cell);
		if (reader->page != NULL)
			tree_bookmark(&item.cell, &reader->page[found->matches - 1]);
		found->bytes += item_field_length(&item, reader->form);
	}
	reader->tallying = status == RUSD_AGAIN;
	return status == RUSD_END ? RUSD_OK : status;
}

static void
allocate_page_bookmarks(RangeReader *reader, uint64_t limit)
{
	if (reader->newest || limit > PAGE_BOOKMARKS_MAX ||
		!budget_take_spare(reader->budget, limit * sizeof(TreeBookmark)))
		return;
	reader->page_bytes = limit * sizeof(TreeBookmark);
	reader->page = malloc(reader->page_bytes);
}

/*
 * If count.c does not know the number of keys, this function and measure_sorted() set *count.
 */
static Status
measure_by_key(RangeReader *reader, uint64_t *count, uint64_t *bytes, bool *more)
{
	bool is_known = reader->count.state == COUNT_KNOWN;
	const RangeSpec *spec = &reader->spec;
	const Tally *found = &reader->found;
	uint64_t limit = spec->limit > 0 ? (uint64_t) spec->limit : UINT64_MAX;
	uint64_t enough = UINT64_MAX;
	Status status;

	if (reader->newest && !reader->filtered && limit >= *count)
	{
		reader->emit = *count;
		*bytes = reader->count.now.weight[reader->form == ITEM_FULL ? 1 : 2];
		return RUSD_OK;
	}
	if (is_known)
		enough = reader->filtered && limit != UINT64_MAX ? limit + 1 : limit;
	if (!reader->tallying && reader->page_bytes == 0)
		allocate_page_bookmarks(reader, limit);
	status = tally(reader, enough);
	if (status != RUSD_OK)
		return status;
	if (!is_known)
		*count = found->count;
	reader->emit = Min(found->matches, limit);
	*bytes = found->bytes;
	*more = is_known && !reader->filtered ? *count > limit : found->matches > limit;
	return RUSD_OK;
}

/* After RUSD_AGAIN, reader->summed is above 0. */
static Status
add_sorted_bytes(RangeReader *reader, uint64_t items)
{
	for (; reader->summed < items; reader->summed++)
	{
		RangeItem item;
		Status status;

		if (reader->summed > 0 && limit_is_spent(reader->left))
			return RUSD_AGAIN;
		limit_spend(reader->left, 1);
		status = sorter_item(&reader->sorter, reader->summed, &item);
		if (status != RUSD_OK)
			return status;
		reader->sorted_bytes += item_field_length(&item, reader->form);
	}
	reader->summed = 0;
	return RUSD_OK;
}

/* Fills the sorter with the items that come next in the order, after those of the previous pass. */
static Status
sort_pass(RangeReader *reader)
{
	Status status = RUSD_OK;

	if (reader->sorter.unsorted == 0)
	{
		if (!reader->tallying)
			sorter_next_pass(&reader->sorter);
		status = tally(reader, reader->count.state == COUNT_KNOWN ? reader->domain : UINT64_MAX);
	}
	return status == RUSD_OK ? sorter_finish(&reader->sorter, reader->left) : status;
}

/*
 * The first pass finds how many items there are.  If the limit leaves out some of them, and the
 * sorter cannot hold the others, further passes add up their lengths.
 */
static Status
measure_sorted(RangeReader *reader, uint64_t *count, uint64_t *bytes, bool *more)
{
	const RangeSpec *spec = &reader->spec;
	const Tally *found = &reader->found;
	const Sorter *sorter = &reader->sorter;
	uint64_t limit = spec->limit > 0 ? (uint64_t) spec->limit : UINT64_MAX;

	do
	{
		Status status = reader->summed > 0 ? RUSD_OK : sort_pass(reader);

		if (status != RUSD_OK)
			return status;
		reader->emit = Min(found->matches, limit);
		*more = found->matches > limit;
		if (!*more)
			break;
		if (sorter->count == 0)
			return RUSD_DAMAGED; /* an earlier pass has found more items than this one */
		status = add_sorted_bytes(reader, Min(reader->emit - reader->sorted_items, sorter->count));
		if (status != RUSD_OK)
			return status;
		reader->sorted_items += sorter->count;
	} while (reader->sorted_items < reader->emit);
	if (reader->count.state != COUNT_KNOWN)
		*count = found->count;
	*bytes = *more ? reader->sorted_bytes : found->bytes;
	reader->pass_is_kept = !sorter->has_floor;
	return RUSD_OK;
}

Status
range_measure(RangeReader *reader, int64_t *count, uint64_t *bytes, bool *more)
{
	const RangeSpec *spec = &reader->spec;
	uint64_t keys;
	Status status;

	*bytes = 0;
	*more = false;
	if (snapshot_is_ended(&reader->snapshot))
		return RUSD_SNAPSHOT_ENDED;
	status = count_keys(&reader->count, &reader->snapshot, spec, reader->left);
	keys = reader->count.state == COUNT_KNOWN ? (uint64_t) reader->count.keys : 0;
	if (status == RUSD_OK && spec->count_only)
	{
		if (reader->count.state != COUNT_KNOWN)
		{
			status = tally(reader, UINT64_MAX);
			keys = reader->found.count;
		}
	}
	else if (status == RUSD_OK && reader->sorted)
		status = measure_sorted(reader, &keys, bytes, more);
	else if (status == RUSD_OK)
		status = measure_by_key(reader, &keys, bytes, more);
	*count = (int64_t) keys;
	reader->measured = status == RUSD_OK;
	return status;
}

static Status
range_next_by_key(RangeReader *reader, RangeItem *item)
{
	if (reader->page != NULL)
	{
		TreeCell cell;
		Status status =
			tree_bookmark_read(reader->snapshot.access, &reader->page[reader->emitted], &cell);

		return status == RUSD_OK ? item_from_cell(&cell, item) : status;
	}
	if (!reader->walking)
	{
		begin_walk(reader, reader->descending);
		reader->walk.known = true; /* reader->emit says when to stop */
		reader->walk.is_examined = reader->found.count > 0;
		reader->walking = true;
	}
	for (uint64_t looked = 1;; looked++)
	{
		Status status = range_walk_next(reader, item);

		/* RUSD_END would mean that there are fewer items than range_measure() has counted. */
		if (status != RUSD_OK)
			return status == RUSD_END ? RUSD_DAMAGED : status;
		if (!reader->filtered || passes_filter(&reader->spec, item))
			return RUSD_OK;
		if (looked % LOOK_EVERY == 0 && snapshot_is_ended(&reader->snapshot))
			return RUSD_SNAPSHOT_ENDED;
	}
}

static Status
next_sorted(RangeReader *reader, RangeItem *item)
{
	Sorter *sorter = &reader->sorter;

	if (!reader->pass_is_kept)
	{
		/* range_measure() has gone through all passes, so begin with the first one again. */
		sorter->has_floor = false;
		sorter->count = 0;
		reader->pass_is_kept = true;
		reader->place = sorter->count;
	}
	if (reader->place == sorter->count || reader->tallying || sorter->unsorted > 0)
	{
		Status status = sort_pass(reader);

		if (status != RUSD_OK)
			return status;
		if (sorter->count == 0)
			return RUSD_DAMAGED; /* range_measure() has counted more items */
		reader->place = 0;
	}
	if (limit_is_spent(reader->left))
		return RUSD_AGAIN;
	limit_spend(reader->left, 1);
	return sorter_item(sorter, reader->place++, item);
}

/* Reads the next item into reader->item, unless an item is already waiting there. */
static Status
hold_next(RangeReader *reader)
{
	Status status;

	if (reader->holding)
		return RUSD_OK;
	if (reader->emitted == reader->emit)
		return RUSD_END;
	status = reader->sorted ? next_sorted(reader, &reader->item)
							: range_next_by_key(reader, &reader->item);
	reader->holding = status == RUSD_OK;
	return status;
}

/* If the item does not fit, or has parts in overflow pages, writes nothing and returns `buffer`. */
static uint8_t *
put_held(RangeReader *reader, uint8_t *buffer, size_t max)
{
	if (!item_is_inline(&reader->item, reader->form) ||
		item_field_length(&reader->item, reader->form) > max)
		return buffer;
	reader->holding = false;
	reader->emitted++;
	return item_put(&reader->item, reader->form, reader->spec.field_tag, buffer);
}

/* Like put_held(), for a compressed value.  Adds the length of the item to *got. */
static Status
decode_held(RangeReader *reader, uint8_t *buffer, size_t max, size_t *got)
{
	size_t length = 0;
	Status status;

	if (!reader->item.is_compressed || item_field_length(&reader->item, reader->form) > max)
		return RUSD_OK;
	encoder_begin(&reader->encoder, &reader->item, reader->form, reader->spec.field_tag);
	status = encoder_pull(&reader->encoder, reader->snapshot.access, buffer, max, &length);
	if (status != RUSD_OK)
		return status;
	reader->holding = false;
	reader->emitted++;
	*got += length;
	return RUSD_OK;
}

Status
range_pull(RangeReader *reader, uint8_t *buffer, size_t max, size_t *got)
{
	PageAccess *access = reader->snapshot.access;
	size_t done = 0;
	Status status = RUSD_OK;

	Check(reader->measured);
	*got = 0;
	if (snapshot_is_ended(&reader->snapshot))
		return RUSD_SNAPSHOT_ENDED;
	while (done < max)
	{
		size_t piece;

		if (reader->encoding)
		{
			status = encoder_pull(&reader->encoder, access, buffer + done, max - done, &piece);
			if (status != RUSD_OK)
				return status;
			done += piece;
			reader->encoding = !encoder_is_done(&reader->encoder);
			continue;
		}
		status = hold_next(reader);
		if (status == RUSD_END)
			break;
		if (status == RUSD_AGAIN && done > 0)
			break;
		if (status != RUSD_OK)
			return status;
		done = (size_t) (put_held(reader, buffer + done, max - done) - buffer);
		if (reader->holding)
		{
			encoder_begin(&reader->encoder, &reader->item, reader->form, reader->spec.field_tag);
			reader->encoding = true;
			reader->holding = false;
			reader->emitted++;
		}
	}
	*got = done;
	return done == 0 && max > 0 ? RUSD_END : RUSD_OK;
}

Status
range_pull_whole(RangeReader *reader, uint8_t *buffer, size_t max, size_t *got, uint64_t *length)
{
	Status status;

	Check(reader->measured && !reader->encoding);
	*got = 0;
	if (snapshot_is_ended(&reader->snapshot))
		return RUSD_SNAPSHOT_ENDED;
	while ((status = hold_next(reader)) == RUSD_OK)
	{
		uint8_t *from = buffer + *got;

		*got = (size_t) (put_held(reader, from, max - *got) - buffer);
		if (reader->holding)
			status = decode_held(reader, from, max - *got, got);
		if (reader->holding)
			break;
	}
	if (status == RUSD_OK)
		*length = item_field_length(&reader->item, reader->form);
	return (status == RUSD_END || status == RUSD_AGAIN) && *got > 0 ? RUSD_OK : status;
}

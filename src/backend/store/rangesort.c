/*
 * rangesort.c
 *	  Sorts items by a number or by their values, in a heap of bounded size that keeps the best ones.
 *
 * For backends.  If there are more items than the heap holds, the caller makes several passes.
 * Each pass keeps the best of those items that come after the last one of the pass before.  Items
 * that are equal stay in the order in which they were offered: that of keys, whether the sort goes
 * up or down (KV-43).  Each pass offers the same items in the same order, so none is lost or given
 * twice.
 *
 * src/backend/store/rangesort.c
 */
#include "rusd.h"

#include "reading.h"
#include "utils/heap.h"

Status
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

void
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

/* Revisions are below 2^63 and not negative, so they compare as unsigned numbers. */
static uint64_t
number_of(SortTarget target, const RangeItem *item)
{
	const TreeCell *cell = &item->cell;
	uint64_t number = 0;

	switch (target)
	{
		case SORT_VERSION:
			return (uint64_t) item->version;
		case SORT_CREATE:
			return (uint64_t) item->create_revision;
		case SORT_MOD:
			return (uint64_t) item->mod_revision;
		default:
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
	TreeHint hint_a = {0};
	TreeHint hint_b = {0};

	for (uint64_t offset = 0; offset < common;)
	{
		uint8_t bytes_a[1024];
		uint8_t bytes_b[1024];
		uint64_t length = Min(common - offset, sizeof(bytes_a));
		int order;

		if (sorter->status == RUSD_OK)
			sorter->status = tree_read_value(sorter->access, &a->cell, a->value_offset + offset,
											 bytes_a, length, &hint_a);
		if (sorter->status == RUSD_OK)
			sorter->status = tree_read_value(sorter->access, &b->cell, b->value_offset + offset,
											 bytes_b, length, &hint_b);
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

void
sorter_offer(Sorter *sorter, const RangeItem *item)
{
	SortEntry entry = {.number = number_of(sorter->target, item), .offered = sorter->offered++};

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

Status
sorter_finish(Sorter *sorter)
{
	entries_sort(sorter, sorter->entries, sorter->count);
	return sorter->status;
}

Status
sorter_item(const Sorter *sorter, uint64_t index, RangeItem *item)
{
	return bookmarked_item(sorter, &sorter->entries[index].cell, item);
}

void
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

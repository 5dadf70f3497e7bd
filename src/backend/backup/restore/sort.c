/*
 * sort.c
 *	  External merge sort: sorted runs in a temporary file, merged by a binary heap.
 *
 * The merge reads a mapping of the file, whose resident size spill.c limits.
 *
 * src/backend/backup/restore/sort.c
 */
#include "rusd.h"

#include <sys/mman.h>
#include <unistd.h>

#include "backup/restore/sort.h"
#include "backup/restore/spill.h"
#include "base/port/fs.h"
#include "base/port/scratch.h"
#include "base/utils/heap.h"
#include "storage/btree/verify.h"

typedef struct StoredItem
{
	uint64_t hi;
	uint64_t lo;
	uint64_t rank;
	uint64_t key_length;
	uint64_t value_length;
	uint8_t bytes[]; /* the value, the key, and padding */
} StoredItem;

/* File offsets of items. */
typedef struct SortRun
{
	uint64_t first;
	uint64_t last;
	uint64_t head; /* the lowest that is not merged yet */
} SortRun;

struct Sort
{
	const char *directory;
	size_t run_bytes;
	FILE *file;
	uint64_t file_bytes;
	uint64_t item_bytes;
	uint8_t *pending; /* the items of the next run, in the order of their arrival */
	size_t pending_bytes;
	size_t pending_count;
	SortRun *runs;
	size_t run_count;
	uint32_t heap_count; /* the runs with unmerged items come first, and form a min-heap */
	Bytes mapping;
	SortItem current;
};

static size_t
stored_bytes(const StoredItem *item)
{
	return AlignUp(sizeof(*item) + item->value_length + item->key_length, 8);
}

static TreeKey
stored_key(const StoredItem *item)
{
	return (TreeKey){.bytes = {item->bytes + item->value_length, item->key_length},
					 .hi = item->hi,
					 .lo = item->lo};
}

static int
compare_key(const StoredItem *item, const TreeKey *key)
{
	TreeKey own = stored_key(item);

	return tree_key_order(&own, key);
}

/* Among equal keys, the winner is first.  Of two such items, the older has the lower address. */
static int
compare_items(const StoredItem *a, const StoredItem *b)
{
	TreeKey key = stored_key(b);
	int order = compare_key(a, &key);

	if (order != 0)
		return order;
	if (a->rank != b->rank)
		return a->rank > b->rank ? -1 : 1;
	return (a > b) - (a < b);
}

static int
compare_item_pointers(const void *a, const void *b)
{
	return compare_items(*(const StoredItem *const *) a, *(const StoredItem *const *) b);
}

/* ---- writing runs ---- */

Sort *
sort_create(const char *directory, size_t run_bytes)
{
	int file = directory != NULL ? scratch_file(directory) : memfd_create("rusd-sort", MFD_CLOEXEC);
	Sort *sort = file >= 0 ? calloc(1, sizeof(*sort)) : NULL;

	if (sort != NULL)
		*sort = (Sort){.directory = directory, .run_bytes = run_bytes, .file = fdopen(file, "w")};
	if (sort != NULL && sort->file != NULL)
		return sort;
	if (file >= 0)
		close(file);
	free(sort);
	return NULL;
}

static void
sort_unmap(Sort *sort)
{
	spill_forget_file(&sort->mapping);
	if (sort->mapping.length > 0)
		(void) munmap((void *) (uintptr_t) sort->mapping.data, sort->mapping.length);
	sort->mapping = (Bytes){0};
	sort->heap_count = 0;
}

void
sort_destroy(Sort *sort)
{
	if (sort == NULL)
		return;
	sort_unmap(sort);
	(void) fclose(sort->file);
	free(sort->pending);
	free(sort->runs);
	free(sort);
}

static Status
sort_write_run(Sort *sort)
{
	SortRun *runs = realloc(sort->runs, (sort->run_count + 1) * sizeof(SortRun));
	const StoredItem **items = calloc(sort->pending_count, sizeof(StoredItem *));
	SortRun run = {.first = sort->file_bytes};
	Status status = runs != NULL && items != NULL ? RUSD_OK : RUSD_NO_MEMORY;

	sort->runs = runs != NULL ? runs : sort->runs;
	for (size_t i = 0, offset = 0; i < sort->pending_count && status == RUSD_OK; i++)
	{
		items[i] = (const StoredItem *) (sort->pending + offset);
		offset += stored_bytes(items[i]);
	}
	if (status == RUSD_OK)
		qsort((void *) items, sort->pending_count, sizeof(StoredItem *), compare_item_pointers);
	for (size_t i = 0; i < sort->pending_count && status == RUSD_OK; i++)
	{
		run.last = sort->file_bytes;
		sort->file_bytes += stored_bytes(items[i]);
		if (fwrite(items[i], stored_bytes(items[i]), 1, sort->file) != 1)
			status = fs_status(-errno);
	}
	if (status == RUSD_OK)
		sort->runs[sort->run_count++] = run;
	free((void *) items);
	free(sort->pending);
	sort->pending = NULL;
	sort->pending_count = sort->pending_bytes = 0;
	return status;
}

Status
sort_add(Sort *sort, const TreeKey *key, uint64_t rank, const Bytes *parts, size_t count)
{
	StoredItem item = {.hi = key->hi, .lo = key->lo, .rank = rank, .key_length = key->bytes.length};
	Status status = RUSD_OK;
	uint8_t *at;

	for (size_t i = 0; i < count; i++)
		item.value_length += parts[i].length;
	if (sort->pending != NULL && sort->pending_bytes + stored_bytes(&item) > sort->run_bytes)
		status = sort_write_run(sort);
	/* An item that exceeds run_bytes gets a run of its own. */
	if (sort->pending == NULL)
		sort->pending = calloc(1, Max(sort->run_bytes, stored_bytes(&item)));
	if (status != RUSD_OK || sort->pending == NULL)
		return status != RUSD_OK ? status : RUSD_NO_MEMORY;
	at = mempcpy(sort->pending + sort->pending_bytes, &item, sizeof(item));
	for (size_t i = 0; i <= count; i++)
	{
		Bytes part = i < count ? parts[i] : key->bytes;

		if (part.length > 0)
			at = mempcpy(at, part.data, part.length);
	}
	sort->pending_bytes += stored_bytes(&item);
	sort->pending_count++;
	sort->item_bytes += item.key_length + item.value_length;
	return RUSD_OK;
}

Status
sort_finish(Sort *sort)
{
	Status status = sort->pending_count > 0 ? sort_write_run(sort) : RUSD_OK;
	void *mapping;

	if (status != RUSD_OK || sort->file_bytes == sort->mapping.length)
		return status;
	if (fflush(sort->file) != 0)
		return fs_status(-errno);
	sort_unmap(sort);
	mapping = mmap(NULL, sort->file_bytes, PROT_READ, MAP_SHARED, fileno(sort->file), 0);
	if (mapping == MAP_FAILED)
		return RUSD_NO_MEMORY;
	sort->mapping = (Bytes){mapping, sort->file_bytes};
	spill_watch_file(&sort->mapping);
	return RUSD_OK;
}

Status
sort_compact(Sort **sort)
{
	Sort *old = *sort;
	Sort *copy = sort_create(old->directory, old->run_bytes);
	Status status = copy != NULL ? sort_finish(old) : fs_status(-errno);

	for (const SortItem *item = status == RUSD_OK ? sort_seek(old, &(TreeKey){0}) : NULL;
		 item != NULL && status == RUSD_OK; item = sort_next(old))
		status = sort_add(copy, &item->key, item->rank, &item->value, 1);
	if (status == RUSD_OK)
		status = sort_finish(copy);
	*sort = status == RUSD_OK ? copy : old;
	sort_destroy(status == RUSD_OK ? old : copy);
	return status;
}

uint64_t
sort_bytes(const Sort *sort)
{
	return sort->item_bytes;
}

/* ---- merging ---- */

static const StoredItem *
stored_at(const Sort *sort, uint64_t offset)
{
	Assert(offset < sort->mapping.length);
	return (const StoredItem *) (sort->mapping.data + offset);
}

/* The order is reversed, so that the run with the lowest head is on top. */
static bool
run_is_later(const Sort *sort, const SortRun *a, const SortRun *b)
{
	return compare_items(stored_at(sort, a->head), stored_at(sort, b->head)) > 0;
}

DEFINE_HEAP(runs, SortRun, const Sort *, run_is_later)

static const SortItem *
sort_load_current(Sort *sort)
{
	const StoredItem *item;

	if (sort->heap_count == 0)
		return NULL;
	item = stored_at(sort, sort->runs[0].head);
	sort->current = (SortItem){stored_key(item), item->rank, {item->bytes, item->value_length}};
	return &sort->current;
}

const SortItem *
sort_next(Sort *sort)
{
	SortRun *top = sort->runs;

	Assert(sort->heap_count > 0);
	do
	{
		if (top->head == top->last)
			runs_pop(sort, sort->runs, sort->heap_count--);
		else
		{
			top->head += stored_bytes(stored_at(sort, top->head));
			runs_replace(sort, sort->runs, sort->heap_count, *top);
		}
	} while (sort->heap_count > 0 &&
			 compare_key(stored_at(sort, top->head), &sort->current.key) == 0);
	return sort_load_current(sort);
}

/* Restarts the merge, without the runs that end before `key`. */
static void
sort_rewind(Sort *sort, const TreeKey *key)
{
	sort->heap_count = 0;
	for (size_t i = 0; i < sort->run_count; i++)
	{
		SortRun run = sort->runs[i];

		if (compare_key(stored_at(sort, run.last), key) < 0)
			continue;
		run.head = run.first;
		sort->runs[i] = sort->runs[sort->heap_count];
		runs_add(sort, sort->runs, sort->heap_count++, run);
	}
}

const SortItem *
sort_seek(Sort *sort, const TreeKey *key)
{
	const SortItem *item;

	Check(sort->pending_count == 0 && sort->mapping.length == sort->file_bytes);
	if (sort->heap_count == 0 || tree_key_order(key, &sort->current.key) < 0)
		sort_rewind(sort, key);
	item = sort_load_current(sort);
	while (item != NULL && tree_key_order(&item->key, key) < 0)
		item = sort_next(sort);
	return item;
}

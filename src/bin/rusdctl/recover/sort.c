/*
 * sort.c
 *	  Reduces a stream of key states to the last one of each key, in key order and bounded memory.
 *
 * Sorted runs are merged like the carries of a binary counter, so each state is copied a logarithmic
 * number of times, and few files are open.
 *
 * src/bin/rusdctl/recover/sort.c
 */
#include "rusd_fe.h"

#include "recover.h"

#define RUN_BYTES (8 << 20)

typedef struct SortItem
{
	KeyState state; /* refers to `data` */
	size_t arrival;
	uint8_t data[];
} SortItem;

/* It does not use ctl_alloc(), because callers release that after each state. */
struct KeySort
{
	SortItem *items[RUN_BYTES / sizeof(SortItem) + 1];
	size_t count;
	size_t bytes;
	KeyFile levels[64]; /* a higher one is older; without a stream, it is empty */
};

static void *
allocate(size_t size)
{
	void *memory = calloc(1, size);

	if (memory == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	return memory;
}

KeyFile
keyfile_merge(KeyFile *older, KeyFile *newer)
{
	KeyFile merged = keyfile_temporary();
	KeyState old = {0}, new = {0};
	bool has_old = keyfile_read(older, &old);
	bool has_new = keyfile_read(newer, &new);

	while (has_old || has_new)
	{
		int order = !has_new ? -1 : !has_old ? 1 : compare_bytes(old.key, new.key);

		keyfile_write(&merged, order < 0 ? &old : &new);
		if (order <= 0)
			has_old = keyfile_read(older, &old);
		if (order >= 0)
			has_new = keyfile_read(newer, &new);
	}
	keyfile_rewind(&merged);
	return merged;
}

static int
compare_items(const void *a, const void *b)
{
	const SortItem *first = *(SortItem *const *) a;
	const SortItem *second = *(SortItem *const *) b;
	int order = compare_bytes(first->state.key, second->state.key);

	return order != 0 ? order
					  : (first->arrival > second->arrival) - (first->arrival < second->arrival);
}

static KeyFile
write_run(KeySort *sort)
{
	KeyFile run = keyfile_temporary();

	qsort(sort->items, sort->count, sizeof(SortItem *), compare_items);
	for (size_t i = 0; i < sort->count; i++)
	{
		const KeyState *state = &sort->items[i]->state;

		if (i + 1 == sort->count || compare_bytes(state->key, sort->items[i + 1]->state.key) != 0)
			keyfile_write(&run, state);
		free(sort->items[i]);
	}
	sort->count = sort->bytes = 0;
	keyfile_rewind(&run);
	return run;
}

/* Moves an older level into the run. */
static void
absorb(KeyFile *run, KeyFile *level)
{
	KeyFile merged = keyfile_merge(level, run);

	keyfile_close(level);
	keyfile_close(run);
	*level = (KeyFile){.stream = NULL};
	*run = merged;
}

KeySort *
keysort_begin(void)
{
	return allocate(sizeof(KeySort));
}

void
keysort_add(KeySort *sort, const KeyState *state)
{
	size_t size = sizeof(SortItem) + state->key.length + state->value.length;
	SortItem *item = allocate(size);

	item->state = *state;
	item->state.key.data = memcpy(item->data, state->key.data, state->key.length);
	item->state.value.data = item->data + state->key.length;
	if (state->value.length > 0)
		memcpy(item->data + state->key.length, state->value.data, state->value.length);
	item->arrival = sort->count;
	sort->items[sort->count++] = item;
	sort->bytes += size;
	if (sort->bytes >= RUN_BYTES)
	{
		KeyFile run = write_run(sort);
		KeyFile *level = sort->levels;

		for (; level->stream != NULL; level++)
			absorb(&run, level);
		*level = run;
	}
}

KeyFile
keysort_end(KeySort *sort)
{
	KeyFile run = write_run(sort);

	for (size_t i = 0; i < lengthof(sort->levels); i++)
		if (sort->levels[i].stream != NULL)
			absorb(&run, &sort->levels[i]);
	free(sort);
	return run;
}

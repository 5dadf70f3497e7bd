/*
 * keygroups.c
 *	  Divides keys, which come in ascending order, into groups, and keeps the largest groups.
 *
 * A group may have groups within it: with the separator "/", the group "a/" includes "a/b/".  Only
 * the groups that the last key belongs to can still grow.  When a group is complete, it is offered
 * to the list of the largest ones and forgotten.  So memory does not depend on the number of
 * groups.
 *
 * src/backend/store/keygroups.c
 */
#include "rusd.h"

#include "reading.h"
#include "store/usage.h"
#include "utils/heap.h"

/* ---- the largest rows ---- */

static uint64_t
bytes_of_size(const UsageSize *size)
{
	return size->live_bytes + size->old_bytes;
}

static bool
stands_before(const UsageSize *a, Bytes a_key, const UsageRow *b)
{
	uint64_t of_a = bytes_of_size(a);
	uint64_t of_b = bytes_of_size(&b->size);

	return of_a != of_b ? of_a > of_b : compare_bytes(a_key, (Bytes){b->key, b->length}) < 0;
}

static bool
row_stands_before(const UsageTop *top, UsageRow *const *a, UsageRow *const *b)
{
	(void) top;
	return stands_before(&(*a)->size, (Bytes){(*a)->key, (*a)->length}, *b);
}

/* The smallest row is on top. */
DEFINE_HEAP(rows, UsageRow *, const UsageTop *, row_stands_before)

/* Fills the list with empty rows.  They are the smallest, so they are replaced first. */
Status
top_begin(UsageTop *top, uint32_t room, Arena *arena)
{
	*top = (UsageTop){.room = room, .rows = arena_alloc(arena, room * sizeof(UsageRow *))};
	if (top->rows == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (uint32_t i = 0; i < room; i++)
	{
		top->rows[i] = arena_zalloc(arena, sizeof(UsageRow));
		if (top->rows[i] == NULL)
			return RUSD_MEMORY_EXCEEDED;
	}
	return RUSD_OK;
}

void
top_offer(UsageTop *top, const UsageSize *size, Bytes key)
{
	UsageRow *row = top->room == 0 ? NULL : top->rows[0];

	key.length = Min(key.length, USAGE_KEY_MAX);
	if (row == NULL || !stands_before(size, key, row))
		return;
	row->size = *size;
	row->length = (uint32_t) key.length;
	if (key.length > 0)
		memcpy(row->key, key.data, key.length);
	rows_replace(top, top->rows, top->room, row);
}

void
top_finish(UsageTop *top)
{
	rows_sort(top, top->rows, top->room);
	for (top->count = top->room;
		 top->count > 0 && bytes_of_size(&top->rows[top->count - 1]->size) == 0;)
		top->count--;
}

/* ---- groups ---- */

Status
groups_begin(KeyGroups *groups, const UsageQuestion *question, Arena *arena)
{
	*groups = (KeyGroups){.separator = question->separator,
						  .depth = question->depth,
						  .ends = {question->prefix.length},
						  .open = 1};
	if (question->prefix.length > 0)
		memcpy(groups->key, question->prefix.data, question->prefix.length);
	return top_begin(&groups->top, question->rows, arena);
}

static bool
is_at(Bytes text, size_t at, Bytes part)
{
	return text.length - at >= part.length && memcmp(text.data + at, part.data, part.length) == 0;
}

/*
 * Returns the end of the component that begins at `at`.  The component includes the separator after
 * it.  Returns 0 if no separator follows.
 *
 * Separators at the beginning of a component belong to it.  So with the separator "/", the key
 * "a//b/c" has the components "a/" and "/b/".  In a key of Kubernetes, the first component reaches
 * to the end of the resource: "/registry/pods/".
 */
static size_t
component_end(Bytes key, size_t at, Bytes separator)
{
	const uint8_t *found;
	size_t of_resource;

	if (separator.length == 0)
		return at < key.length ? at + 1 : 0;
	if (separator.length == 1 && separator.data[0] == '/' &&
		kubernetes_resource(key, &of_resource) && (of_resource == 0 || at < of_resource))
		return of_resource;
	while (is_at(key, at, separator))
		at += separator.length;
	/* memchr() is much faster than memmem(), and most separators are one byte. */
	found = separator.length == 1
				? memchr(key.data + at, separator.data[0], key.length - at)
				: memmem(key.data + at, key.length - at, separator.data, separator.length);
	return found == NULL ? 0 : (size_t) (found - key.data) + separator.length;
}

size_t
group_name_length(Bytes key, size_t from, Bytes separator, uint32_t depth)
{
	for (size_t end; depth > 0; depth--, from = end)
	{
		end = component_end(key, from, separator);
		if (end == 0)
			break;
	}
	return from;
}

static void
close_group(KeyGroups *groups)
{
	const UsageSize *size = &groups->sizes[--groups->open];

	if (bytes_of_size(size) == 0)
		return;
	groups->count++;
	top_offer(&groups->top, size, (Bytes){groups->key, groups->ends[groups->open]});
}

UsageSize *
groups_enter(KeyGroups *groups, Bytes key)
{
	size_t ends[USAGE_DEPTH_MAX + 1] = {groups->ends[0]};
	uint32_t last = 0;
	uint32_t same = 0;

	key.length = Min(key.length, USAGE_KEY_MAX);
	for (size_t end; last < groups->depth; ends[++last] = end)
	{
		end = component_end(key, ends[last], groups->separator);
		if (end == 0)
			break;
	}
	while (same < groups->open && same <= last && groups->ends[same] == ends[same] &&
		   memcmp(groups->key, key.data, ends[same]) == 0)
		same++;
	while (groups->open > same)
		close_group(groups);
	for (; groups->open <= last; groups->open++)
	{
		groups->ends[groups->open] = ends[groups->open];
		groups->sizes[groups->open] = (UsageSize){.keys = 0};
	}
	memcpy(groups->key, key.data, ends[last]);
	return &groups->sizes[last];
}

bool
groups_is_whole(const KeyGroups *groups, Bytes *prefix)
{
	uint32_t last = groups->open - 1;

	*prefix = (Bytes){groups->key, groups->ends[last]};
	return last == groups->depth;
}

void
groups_end(KeyGroups *groups)
{
	while (groups->open > 0)
		close_group(groups);
	top_finish(&groups->top);
}

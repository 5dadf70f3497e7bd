/*
 * treeshift.c
 *	  Moves cells between sibling leaves, to avoid a split or to fill a leaf.
 *
 * Applier only.  Splits alone leave leaves 69% full under random inserts, and 50% under ascending
 * inserts anywhere but at the end of the tree.  As in a B*-tree, a full leaf therefore first uses
 * the free space of its siblings.
 *
 * src/backend/storage/btree/treeshift.c
 */
#include "rusd.h"

#include "btree_int.h"

/* Less free space in a sibling is not worth the page copies. */
#define SHIFT_FREE_MIN (TREE_PAGE_ROOM / 16)

static uint32_t
page_free_bytes(const TreePage *page)
{
	return page_gap(page) + page->garbage;
}

bool
separator_fits(TreeWriter *writer, const TreePage *parent, uint32_t position, CellSpan left,
			   CellSpan right)
{
	CellKey before;
	CellKey after;
	uint64_t length;

	leaf_key(left, &before);
	leaf_key(right, &after);
	length = inline_separator_length(&before, &after);
	/* No separator is longer than the key after it.  A long one would need overflow pages. */
	if (length == 0)
		length = after.length;
	return separator_stays_inline(writer, length) &&
		   sizeof(InnerCell) + 2 * sizeof(uint64_t) + length <=
			   page_free_bytes(parent) + parent->slots[position].length;
}

static Status
writable_sibling(TreeWriter *writer, const TreePath *path, uint32_t position, TreePage **page)
{
	TreePath other = *path;
	int last = path->depth - 1;
	const TreePage *old;
	Status status = tree_child(&writer->access, path->steps[last - 1].page, position, &old);

	if (status != RUSD_OK)
		return status;
	other.steps[last - 1].position = position;
	other.steps[last].page = (TreePage *) (uintptr_t) old;
	path_make_writable(writer, &other);
	*page = other.steps[last].page;
	return RUSD_OK;
}

/* A move between two adjacent writable leaves. */
typedef struct Shift
{
	TreePage *parent;
	uint32_t from; /* positions in the parent */
	uint32_t to;
	TreePage *source;
	TreePage *target;
} Shift;

static Status
shift_begin(TreeWriter *writer, const TreePath *path, uint32_t from, uint32_t to, Shift *shift)
{
	Status status;

	*shift = (Shift){.parent = path->steps[path->depth - 2].page, .from = from, .to = to};
	status = writable_sibling(writer, path, from, &shift->source);
	return status == RUSD_OK ? writable_sibling(writer, path, to, &shift->target) : status;
}

/* The position of the source's nth cell, counted from the target's side. */
static uint32_t
shift_edge(const Shift *shift, uint32_t n)
{
	return shift->to < shift->from ? n : shift->source->header.used - 1u - n;
}

/*
 * Moves `count` cells, unless the parent has no space for the new separator.  `kept` is the cell
 * that will be at the source's edge.
 */
static Status
shift_cells(TreeWriter *writer, const Shift *shift, uint32_t count, CellSpan kept)
{
	uint8_t separator[PAGE_BYTES / 2];
	bool leftwards = shift->to < shift->from;
	uint32_t right = Max(shift->from, shift->to);
	CellSpan moved = page_span(shift->source, shift_edge(shift, count - 1));
	uint32_t length;
	TreeSum sum;
	Status status;

	if (!separator_fits(writer, shift->parent, right, leftwards ? moved : kept,
						leftwards ? kept : moved))
		return RUSD_OK;
	memcpy(sum.weight, inner_cell(shift->parent, right)->sum, sizeof(sum.weight));
	status = separator_build(writer, leftwards ? moved : kept, leftwards ? kept : moved,
							 leftwards ? shift->source : shift->target, &sum, separator, &length);
	if (status == RUSD_OK)
		status = inner_free_chain(writer, inner_cell(shift->parent, right));
	if (status != RUSD_OK)
		return status;
	page_drop(shift->parent, right);
	Check(page_put(shift->parent, right, inner_span(separator, length)));
	while (count-- > 0)
	{
		moved = page_span(shift->source, shift_edge(shift, 0));
		leaf_weigh(moved, writer->weigh, &sum);
		Check(page_put(shift->target, leftwards ? shift->target->header.used : 0, moved));
		page_drop(shift->source, shift_edge(shift, 0));
		for (int w = 0; w < TREE_WEIGHTS; w++)
		{
			inner_cell(shift->parent, shift->from)->sum[w] -= sum.weight[w];
			inner_cell(shift->parent, shift->to)->sum[w] += sum.weight[w];
		}
	}
	page_extend_prefix(shift->source);
	return RUSD_OK;
}

Status
path_take_cells(TreeWriter *writer, TreePath *path, uint32_t count)
{
	uint32_t position = path->steps[path->depth - 2].position;
	Shift shift;
	Status status = shift_begin(writer, path, position + 1, position, &shift);

	return status == RUSD_OK ? shift_cells(writer, &shift, count, page_span(shift.source, count))
							 : status;
}

/* Counts the cells that make up `bytes`, as far as they fit.  The source keeps at least one. */
static uint32_t
shift_count(const Shift *shift, uint32_t bytes)
{
	uint32_t count = 0;

	for (uint32_t moved = 0; moved < bytes && count + 1 < shift->source->header.used; count++)
	{
		moved +=
			shift->source->slots[shift_edge(shift, count)].length + (uint32_t) sizeof(TreeSlot);
		if (moved > page_free_bytes(shift->target))
			break;
	}
	return count;
}

/* Passes about `bytes` of free space from the sibling at `to`, leaf by leaf, to the path's leaf. */
static Status
shift_towards(TreeWriter *writer, TreePath *path, uint32_t to, uint32_t bytes, CellSpan cell)
{
	uint32_t home = path->steps[path->depth - 2].position;
	uint32_t *position = &path->steps[path->depth - 1].position;
	const TreePage *leaf = path->steps[path->depth - 1].page;
	uint32_t after = leaf->header.used - *position;
	bool leftwards = to < home;
	Status status = RUSD_OK;

	while (to != home && status == RUSD_OK)
	{
		uint32_t from = leftwards ? to + 1 : to - 1;
		/* The new cell stays in its leaf, so only the cells on one side of it can move. */
		uint32_t movable = from != home ? UINT32_MAX : leftwards ? *position : after;
		uint32_t count;
		Shift shift;

		status = shift_begin(writer, path, from, to, &shift);
		count = status == RUSD_OK ? shift_count(&shift, bytes) : 0;
		if (count == 0)
			break;
		if (count >= movable)
			status = shift_cells(writer, &shift, movable, cell);
		else
			status = shift_cells(writer, &shift, count,
								 page_span(shift.source, shift_edge(&shift, count)));
		to = from;
	}
	if (leftwards)
		*position = leaf->header.used - after;
	return status;
}

static bool
may_shift_to(const TreeWriter *writer, const TreePage *parent, int64_t position, bool may_copy)
{
	const InnerCell *entry;

	if (position < 0 || position >= parent->header.used)
		return false;
	entry = inner_cell(parent, (uint32_t) position);
	/* A split is cheaper than waiting for the pager. */
	return may_copy ? !page_is_absent(writer->access.shm, entry->child)
					: entry->birth == space_root(writer->space);
}

Status
path_make_space(TreeWriter *writer, TreePath *path, CellSpan cell, bool may_copy)
{
	int last = path->depth - 1;
	const TreePage *leaf = path->steps[last].page;
	uint32_t position = path->steps[last].position;
	bool is_open[2] = {position > 0, position < leaf->header.used}; /* left, right */
	uint32_t needed = cell.length + (uint32_t) sizeof(TreeSlot);

	if (likely(page_free_bytes(leaf) >= needed) || last == 0)
		return RUSD_OK;
	/* The nearest sibling first: -1, +1, -2, +2, ... */
	for (uint32_t i = 0; i < 2 * TREE_SHIFT_REACH; i++)
	{
		const TreePage *parent = path->steps[last - 1].page;
		int64_t distance = i / 2 + 1;
		int64_t at = path->steps[last - 1].position + (i % 2 == 0 ? -distance : distance);
		const TreePage *sibling;
		Status status;

		is_open[i % 2] = is_open[i % 2] && may_shift_to(writer, parent, at, may_copy);
		if (!is_open[i % 2])
			continue;
		status = tree_child(&writer->access, parent, (uint32_t) at, &sibling);
		if (status != RUSD_OK)
			return status;
		if (page_free_bytes(sibling) >= Max(needed, SHIFT_FREE_MIN))
			return shift_towards(writer, path, (uint32_t) at,
								 Max(needed, page_free_bytes(sibling) / 2), cell);
	}
	return RUSD_OK;
}

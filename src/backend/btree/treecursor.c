/*
 * treecursor.c
 *	  Moves a cursor: finds a place in a tree, and goes on from there.
 *
 * For any process that holds a snapshot.  Allocates nothing and takes no locks.
 *
 * src/backend/btree/treecursor.c
 */
#include "rusd.h"

#include "btree_int.h"
#include "ipc/root.h"

static inline const TreePage *
step_page(const TreeCursor *cursor, int step)
{
	return (const TreePage *) cursor->path[step].page;
}

static inline Status
at_end(TreeCursor *cursor, Status status)
{
	cursor->depth = 0;
	return status;
}

static inline Status
load_cell(TreeCursor *cursor)
{
	const TreePage *leaf = step_page(cursor, cursor->depth - 1);

	leaf_cell_view(page_cell(leaf, cursor->path[cursor->depth - 1].position), &cursor->cell);
	return RUSD_OK;
}

static Status
cursor_begin(TreeCursor *cursor, PageAccess *access, TreeRoot root, const TreePage **page)
{
	Status status;

	cursor->access = access;
	cursor->root = root;
	cursor->depth = 0;
	cursor->is_long = false;
	if (root.page == PAGE_NONE)
		return RUSD_END;
	status = tree_page(access, root.page, root.birth, page);
	if (status != RUSD_OK)
		return status;
	return likely((*page)->level < TREE_DEPTH_MAX) ? RUSD_OK : RUSD_DAMAGED;
}

static inline void
cursor_push(TreeCursor *cursor, const TreePage *page, uint32_t position)
{
	cursor->path[cursor->depth].page = &page->header;
	cursor->path[cursor->depth].position = position;
	cursor->depth++;
}

/* If `key` is NULL, goes to the place after the last cell. */
static inline Status
cursor_descend(TreeCursor *cursor, PageAccess *access, TreeRoot root, const TreeKey *key)
{
	const TreePage *page;
	Status status = cursor_begin(cursor, access, root, &page);

	while (likely(status == RUSD_OK))
	{
		uint32_t position = page->header.used;
		bool equal;

		if (page_is_leaf(page))
		{
			if (key != NULL)
				status = leaf_search(access, page, key, &position, &equal);
			cursor_push(cursor, page, position);
			break;
		}
		if (key != NULL)
			status = inner_search(access, page, key, &position);
		else
			position--;
		cursor_push(cursor, page, position);
		if (status == RUSD_OK)
			status = tree_child(access, page, position, &page);
	}
	return likely(status == RUSD_OK) ? RUSD_OK : at_end(cursor, status);
}

/*
 * With each cell that the cursor passes, the processor loads the same part of the next leaf.  If it were asked for the
 * whole leaf at once, it could not go on meanwhile.
 */
static inline void
prefetch_next_leaf(const TreeCursor *cursor)
{
	int last = cursor->depth - 1;
	const TreePage *parent = step_page(cursor, last - 1);
	uint32_t next = cursor->path[last - 1].position + 1;
	uint32_t cells = step_page(cursor, last)->header.used;
	uint32_t cell = cursor->path[last].position;

	if (next < parent->header.used)
		page_prefetch(cursor->access, inner_cell(parent, next)->child, PAGE_BYTES * cell / cells,
					  PAGE_BYTES * (cell + 1) / cells);
}

/* A cursor that has passed a whole leaf will probably need those after the next one, too. */
static Status
next_child(const TreeCursor *cursor, const TreePage *parent, uint32_t position,
		   const TreePage **child)
{
	if (!cursor->is_long)
		return tree_child(cursor->access, parent, position, child);
	return tree_child_in_order(cursor->access, parent, position, child);
}

/* The cursor stands after the last cell of its leaf.  Moves it to the next leaf. */
static Status
next_leaf(TreeCursor *cursor)
{
	const TreePage *page;
	Status status;

	for (cursor->depth--; cursor->depth > 0; cursor->depth--)
	{
		page = step_page(cursor, cursor->depth - 1);
		if (cursor->path[cursor->depth - 1].position + 1 < page->header.used)
			break;
	}
	if (cursor->depth == 0)
		return RUSD_END;
	cursor->path[cursor->depth - 1].position++;
	for (page = step_page(cursor, cursor->depth - 1); !page_is_leaf(page);)
	{
		status = next_child(cursor, page, cursor->path[cursor->depth - 1].position, &page);
		if (status != RUSD_OK)
			return at_end(cursor, status);
		cursor_push(cursor, page, 0);
	}
	cursor->is_long = true;
	return RUSD_OK;
}

/* Moves the cursor to the last cell of the previous leaf. */
static Status
previous_leaf(TreeCursor *cursor)
{
	const TreePage *page;
	Status status;

	for (cursor->depth--; cursor->depth > 0; cursor->depth--)
	{
		if (cursor->path[cursor->depth - 1].position > 0)
			break;
	}
	if (cursor->depth == 0)
		return RUSD_END;
	cursor->path[cursor->depth - 1].position--;
	for (page = step_page(cursor, cursor->depth - 1); !page_is_leaf(page);)
	{
		status = tree_child(cursor->access, page, cursor->path[cursor->depth - 1].position, &page);
		if (status != RUSD_OK)
			return at_end(cursor, status);
		cursor_push(cursor, page, page->header.used - 1u);
	}
	return RUSD_OK;
}

Status
tree_seek(TreeCursor *cursor, PageAccess *access, TreeRoot root, const TreeKey *key)
{
	Status status = cursor_descend(cursor, access, root, key);
	uint32_t position;

	if (unlikely(status != RUSD_OK))
		return status;
	position = cursor->path[cursor->depth - 1].position;
	if (unlikely(position == step_page(cursor, cursor->depth - 1)->header.used))
	{
		status = next_leaf(cursor);
		if (status != RUSD_OK)
			return status;
	}
	return load_cell(cursor);
}

Status
tree_seek_before(TreeCursor *cursor, PageAccess *access, TreeRoot root, const TreeKey *key)
{
	Status status = cursor_descend(cursor, access, root, key);

	return status != RUSD_OK ? status : tree_previous(cursor);
}

Status
tree_next(TreeCursor *cursor)
{
	int last = cursor->depth - 1;

	if (unlikely(last < 0))
		return RUSD_END;
	if (cursor->is_long && last > 0)
		prefetch_next_leaf(cursor);
	if (unlikely(++cursor->path[last].position >= step_page(cursor, last)->header.used))
	{
		Status status = next_leaf(cursor);

		if (status != RUSD_OK)
			return status;
	}
	return load_cell(cursor);
}

Status
tree_previous(TreeCursor *cursor)
{
	int last = cursor->depth - 1;

	if (unlikely(last < 0))
		return RUSD_END;
	if (likely(cursor->path[last].position > 0))
		cursor->path[last].position--;
	else
	{
		Status status = previous_leaf(cursor);

		if (status != RUSD_OK)
			return status;
	}
	return load_cell(cursor);
}

Status
tree_cell_at(PageAccess *access, uint64_t page, uint64_t birth, uint32_t position, TreeCell *cell)
{
	const TreePage *leaf;
	Status status = tree_page(access, page, birth, &leaf);

	if (status != RUSD_OK)
		return status;
	if (!page_is_leaf(leaf) || position >= leaf->header.used)
		return RUSD_DAMAGED;
	leaf_cell_view(page_cell(leaf, position), cell);
	return RUSD_OK;
}

/* ---- by weight ---- */

/*
 * Finds the nearest cell whose weight[0] is above 0.  The search begins with the present cell.
 * `step` is its direction: 1 or -1.
 */
static bool
find_in_leaf(TreeCursor *cursor, TreeWeigh weigh, int step)
{
	const TreePage *leaf = step_page(cursor, cursor->depth - 1);
	int64_t position = cursor->path[cursor->depth - 1].position;

	for (; position >= 0 && position < leaf->header.used; position += step)
	{
		TreeSum sum = {{0}};

		leaf_cell_view(page_cell(leaf, (uint32_t) position), &cursor->cell);
		weigh(&cursor->cell, &sum);
		if (sum.weight[0] != 0)
		{
			cursor->path[cursor->depth - 1].position = (uint32_t) position;
			return true;
		}
	}
	return false;
}

/* Moves *position to the nearest entry that has weight, in the direction of `step`. */
static bool
find_in_inner(const TreePage *page, int64_t *position, int step)
{
	for (; *position >= 0 && *position < page->header.used; *position += step)
	{
		if (inner_cell(page, (uint32_t) *position)->sum[0] != 0)
			return true;
	}
	return false;
}

/*
 * Moves the cursor to the nearest leaf with weight, in the direction of `step`.  Does not look at
 * the present leaf.
 */
static Status
next_weighted_leaf(TreeCursor *cursor, int step)
{
	const TreePage *page;
	int64_t position = 0;

	for (cursor->depth--; cursor->depth > 0; cursor->depth--)
	{
		page = step_page(cursor, cursor->depth - 1);
		position = (int64_t) cursor->path[cursor->depth - 1].position + step;
		if (find_in_inner(page, &position, step))
			break;
	}
	if (cursor->depth == 0)
		return RUSD_END;
	cursor->path[cursor->depth - 1].position = (uint32_t) position;
	for (page = step_page(cursor, cursor->depth - 1); !page_is_leaf(page);)
	{
		uint32_t at = cursor->path[cursor->depth - 1].position;
		Status status = step > 0 ? next_child(cursor, page, at, &page)
								 : tree_child(cursor->access, page, at, &page);

		if (status != RUSD_OK)
			return at_end(cursor, status);
		position = step > 0 ? 0 : page->header.used - 1;
		/*
		 * The page above says that there is weight below this page, but this page has none.  So one
		 * of the two pages is damaged.
		 */
		if (!page_is_leaf(page) && !find_in_inner(page, &position, step))
			return at_end(cursor, RUSD_DAMAGED);
		cursor_push(cursor, page, (uint32_t) position);
	}
	cursor->is_long = true;
	return RUSD_OK;
}

static Status
find_weighted(TreeCursor *cursor, TreeWeigh weigh, int step)
{
	if (cursor->depth == 0)
		return RUSD_END;
	while (!find_in_leaf(cursor, weigh, step))
	{
		Status status = next_weighted_leaf(cursor, step);

		if (status != RUSD_OK)
			return status;
	}
	return RUSD_OK;
}

Status
tree_next_weighted(TreeCursor *cursor, TreeWeigh weigh)
{
	return find_weighted(cursor, weigh, 1);
}

Status
tree_previous_weighted(TreeCursor *cursor, TreeWeigh weigh)
{
	return find_weighted(cursor, weigh, -1);
}

static uint64_t
weight_at(const TreePage *page, uint32_t position, TreeWeigh weigh)
{
	TreeSum sum = {{0}};
	TreeCell cell;

	if (!page_is_leaf(page))
		return inner_cell(page, position)->sum[0];
	leaf_cell_view(page_cell(page, position), &cell);
	weigh(&cell, &sum);
	return sum.weight[0];
}

Status
tree_seek_weight(TreeCursor *cursor, PageAccess *access, TreeRoot root, TreeWeigh weigh,
				 uint64_t before)
{
	const TreePage *page;
	Status status = cursor_begin(cursor, access, root, &page);

	while (status == RUSD_OK)
	{
		uint32_t position = 0;
		uint64_t weight = 0;

		for (; position < page->header.used; position++, before -= weight)
		{
			weight = weight_at(page, position, weigh);
			if (before < weight)
				break;
		}
		if (position == page->header.used)
			return at_end(cursor, RUSD_END);
		cursor_push(cursor, page, position);
		if (page_is_leaf(page))
			return load_cell(cursor);
		status = tree_child(access, page, position, &page);
	}
	return at_end(cursor, status);
}

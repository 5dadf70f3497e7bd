/*
 * treewalk.c
 *	  Visits all pages of a tree, one after another.
 *
 * For any process that holds a snapshot.  A chain of overflow pages belongs to one cell [btree-4],
 * and the levels fall by one [btree-5].  So the walk meets each page once, and it ends even if
 * pages are damaged.
 *
 * src/backend/storage/btree/treewalk.c
 */
#include "rusd.h"

#include "btree_int.h"

static void
tree_walk_enter(TreeWalk *walk, const TreePage *page)
{
	walk->path[walk->depth] = step_at(page, walk->depth, 0);
	walk->parts[walk->depth] = 0;
	walk->depth++;
}

static Status
next_of_chain(TreeWalk *walk, const PageHeader **page)
{
	const OverflowPage *overflow;
	Status status =
		chain_page(walk->access, walk->chain_page, walk->chain_birth, walk->chain_left, &overflow);

	if (status != RUSD_OK)
		return status;
	*page = &overflow->header;
	if ((*page)->used > walk->chain_left)
		return RUSD_DAMAGED;
	walk->chain_left -= (*page)->used;
	walk->chain_page = overflow->next;
	walk->chain_birth = overflow->next_birth;
	return RUSD_OK;
}

static void
enter_chain(TreeWalk *walk, uint64_t page, uint64_t birth, uint64_t length)
{
	walk->chain_page = page;
	walk->chain_birth = birth;
	walk->chain_left = page == PAGE_NONE ? 0 : length;
}

/* A leaf's cell has two parts: the chains of its key and of its value. */
static void
step_in_leaf(TreeWalk *walk, const TreePage *page, uint32_t position, uint32_t part)
{
	TreeCell cell;

	leaf_cell_view(page_span(page, position), &cell);
	if (part == 0)
		enter_chain(walk, cell.key_overflow_page, cell.key_overflow_birth,
					cell.key_length - cell.key_inline.length);
	else
		enter_chain(walk, cell.value_overflow_page, cell.value_overflow_birth,
					cell.value_length - cell.value_inline.length);
}

Status
tree_walk_next(TreeWalk *walk, const PageHeader **page)
{
	const TreePage *tree = NULL;
	Status status;

	if (!walk->begun && walk->root.page != PAGE_NONE)
	{
		status = tree_page(walk->access, walk->root.page, walk->root.birth, &tree);
		if (status != RUSD_OK)
			return status;
		tree_walk_enter(walk, tree);
	}
	walk->begun = true;
	while (tree == NULL)
	{
		uint32_t step = (uint32_t) walk->depth - 1;
		const TreePage *at;
		uint32_t position;
		uint32_t part;

		if (walk->chain_left > 0)
			return next_of_chain(walk, page);
		if (walk->depth == 0)
			return RUSD_END;
		status = step_reload(walk->access, &walk->path[step], &at);
		if (status != RUSD_OK)
			return status;
		position = walk->path[step].position;
		part = walk->parts[step];
		if (position == at->header.used)
		{
			walk->depth--;
			continue;
		}
		walk->path[step].position += part;
		walk->parts[step] = 1 - part;
		if (page_is_leaf(at))
			step_in_leaf(walk, at, position, part);
		else if (part == 0)
		{
			CellKey key;

			inner_key(inner_cell(at, position), &key);
			enter_chain(walk, key.page, key.birth, key.length - key.inline_length);
		}
		else
		{
			status = tree_child_in_order(walk->access, at, position, &tree);
			if (status != RUSD_OK)
				return status;
			tree_walk_enter(walk, tree);
		}
	}
	*page = &tree->header;
	return RUSD_OK;
}

/* ---- checking pointers without a walk ---- */

#define OVERFLOW_LEVEL TREE_DEPTH_MAX

/* Two rounds of SplitMix64's multiply and shift. */
uint64_t
tree_pointer_hash(uint64_t number, uint64_t birth)
{
	uint64_t hash = number * UINT64_C(0x9e3779b97f4a7c15);

	hash = ((hash ^ hash >> 30) + birth) * UINT64_C(0xbf58476d1ce4e5b9);
	hash = (hash ^ hash >> 27) * UINT64_C(0x94d049bb133111eb);
	return hash ^ hash >> 31;
}

/* A pointer to a chain also adds the chain's length, and each of its pages subtracts its bytes. */
static uint64_t
pointer_balance(uint64_t number, uint64_t birth, uint64_t level, uint64_t bytes)
{
	return number == PAGE_NONE ? 0 : tree_pointer_hash(number, birth) * (2 * level + 1) + bytes;
}

static uint64_t
cell_balance(const TreePage *page, uint32_t position)
{
	const InnerCell *inner;
	TreeCell cell;
	CellKey key;

	if (page_is_leaf(page))
	{
		leaf_cell_view(page_span(page, position), &cell);
		return pointer_balance(cell.key_overflow_page, cell.key_overflow_birth, OVERFLOW_LEVEL,
							   cell.key_length - cell.key_inline.length) +
			   pointer_balance(cell.value_overflow_page, cell.value_overflow_birth, OVERFLOW_LEVEL,
							   cell.value_length - cell.value_inline.length);
	}
	inner = inner_cell(page, position);
	inner_key(inner, &key);
	return pointer_balance(key.page, key.birth, OVERFLOW_LEVEL, key.length - key.inline_length) +
		   pointer_balance(inner->child, inner->birth, page->level - 1u, 0);
}

uint64_t
tree_page_balance(const PageHeader *page)
{
	const OverflowPage *overflow = (const OverflowPage *) page;
	const TreePage *tree = (const TreePage *) page;
	uint64_t balance = 0;

	if (page->kind == PAGE_OVERFLOW)
		return pointer_balance(overflow->next, overflow->next_birth, OVERFLOW_LEVEL, 0) -
			   pointer_balance(page->number, page->birth, OVERFLOW_LEVEL, page->used);
	for (uint32_t i = 0; i < page->used; i++)
		balance += cell_balance(tree, i);
	return balance - pointer_balance(page->number, page->birth, tree->level, 0);
}

Status
tree_root_add_balance(PageAccess *access, TreeRoot root, uint64_t *balance)
{
	uint64_t depth;
	Status status = tree_depth(access, root, &depth);

	if (status == RUSD_OK)
		*balance += pointer_balance(root.page, root.birth, depth - 1, 0);
	return status;
}

/*
 * treemove.c
 *	  Defragmentation: fills leaves, and moves pages from the end of the file to free places nearer to its beginning, a
 *	  few leaves at a time.
 *
 * Applier only.  The walk visits the leaves in the order of keys.  The tree may change between two
 * calls, so the walk remembers its place as a key.
 *
 * src/backend/storage/btree/treemove.c
 */
#include "rusd.h"

#include "base/ipc/root.h"
#include "base/utils/array.h"
#include "btree_int.h"

struct TreeResume
{
	uint8_t *bytes;
	size_t capacity;
	TreeKey key;
	bool begun;
};

TreeResume *
tree_resume_create(void)
{
	return calloc(1, sizeof(TreeResume));
}

void
tree_resume_destroy(TreeResume *resume)
{
	if (resume == NULL)
		return;
	free(resume->bytes);
	free(resume);
}

void
tree_resume_restart(TreeResume *resume)
{
	resume->begun = false;
}

/* Stores the last key of this leaf, after which the walk through the tree will continue. */
static Status
tree_move_remember(TreeWriter *writer, TreeResume *resume, const TreePage *leaf)
{
	CellKey key;

	leaf_key(page_span(leaf, leaf->header.used - 1u), &key);
	if (!array_reserve(resume->bytes, resume->capacity, key.length))
		return RUSD_NO_MEMORY;
	if (key.inline_length > 0)
		memcpy(resume->bytes, key.bytes, key.inline_length);
	resume->key = (TreeKey){.bytes = {resume->bytes, key.length}, .hi = key.hi, .lo = key.lo};
	resume->begun = true;
	if (key.page == PAGE_NONE)
		return RUSD_OK;
	return chain_read(&writer->access, key.page, key.birth, resume->bytes + key.inline_length,
					  key.length - key.inline_length);
}

/*
 * A copy takes a free page, and the old page becomes free only with the next
 * checkpoint [btree-7].  So bounds->kept_back pages are left for other changes.  The copy also needs
 * a frame.
 */
static bool
tree_move_has_room(const TreeWriter *writer, uint64_t pages, const TreeMoveBounds *bounds)
{
	return !frames_are_full(writer->access.shm) &&
		   space_pages_free(writer->space) >= bounds->kept_back + pages + tree_insert_pages(writer);
}

/* ---- filling ---- */

/*
 * A leaf with less than LEAF_BELOW is filled up to LEAF_FILL.  Some room is left, because cells get longer by
 * some bytes when they are replaced, and the first of them would split a full leaf.
 */
#define LEAF_BELOW (TREE_PAGE_ROOM * 7 / 8)
#define LEAF_FILL (TREE_PAGE_ROOM * 31 / 32)

/* Returns how many of the first cells of `right` fit into `page`. */
static uint32_t
cells_that_fit(const TreePage *page, const TreePage *right)
{
	uint32_t filled = page_filled(page);
	uint32_t count = 0;

	for (; count < right->header.used; count++)
	{
		filled += right->slots[count].length + (uint32_t) sizeof(TreeSlot);
		if (filled > LEAF_FILL)
			break;
	}
	/* A front-coded record stays with its successor [btree-10]. */
	while (count > 0 && leaf_omitted(page_span(right, count - 1)) > 0)
		count--;
	return count;
}

/* Fills the leaf at the end of the path with cells of those behind it that have the same parent. */
static Status
fill_leaf(TreeWriter *writer, TreePath *path, const TreeMoveBounds *bounds)
{
	int last = path->depth - 1;

	while (last > 0 && page_filled(path->steps[last].page) < LEAF_BELOW &&
		   tree_move_has_room(writer, 1, bounds))
	{
		const TreePage *parent = path->steps[last - 1].page;
		uint32_t position = path->steps[last - 1].position;
		const TreePage *right;
		uint32_t count;
		Status status;

		if (position + 1 >= parent->header.used)
			return RUSD_OK;
		status = tree_child_in_order(bounds->access, parent, position + 1, &right);
		if (status != RUSD_OK)
			return status;
		count = cells_that_fit(path->steps[last].page, right);
		/* A root has two children at least [btree-3]. */
		if (count == 0 ||
			(count == right->header.used
				 ? parent->header.used == 2
				 : !separator_fits(writer, parent, position + 1, page_span(right, count - 1),
								   page_span(right, count))))
			return RUSD_OK;
		path_make_writable(writer, path);
		if (count < right->header.used)
			return path_take_cells(writer, path, count);
		status = path_merge(writer, path, last, right, position);
		if (status != RUSD_OK)
			return status;
	}
	return RUSD_OK;
}

/* ---- moving ---- */

/* Makes sure that all pages of a chain can be read at once. */
static Status
read_chain(PageAccess *access, uint64_t page, uint64_t birth, uint64_t length)
{
	Status status = RUSD_OK;

	while (length > 0 && status == RUSD_OK)
	{
		const OverflowPage *overflow;

		status = chain_page(access, page, birth, length, &overflow);
		if (status == RUSD_OK)
			status = chain_step(access, &page, &birth, &length);
	}
	return status;
}

/* Moves a chain if it has to be moved.  Then sets *page and *birth to those of the copy. */
static Status
move_chain(TreeWriter *writer, uint64_t *page, uint64_t *birth, uint64_t length,
		   const TreeMoveBounds *bounds, bool *moved)
{
	uint64_t at = *page;
	uint64_t at_birth = *birth;
	/* A copy beside another half makes a page free.  That is not worth the copy of a longer chain. */
	bool high = (length <= TREE_HALF_BYTES && space_can_join(writer->space, *page)) ||
				*birth <= bounds->unsealed_birth;
	uint8_t *bytes;
	uint64_t old_page = *page;
	uint64_t old_birth = *birth;
	uint64_t pages = (length + TREE_OVERFLOW_BYTES - 1) / TREE_OVERFLOW_BYTES;
	Status status = RUSD_OK;

	*moved = false;
	if (tree_move_is_used_up(bounds) || !tree_move_has_room(writer, pages, bounds))
		return RUSD_OK;
	for (uint64_t left = length; left > 0 && !high;)
	{
		/* The copy of a longer chain needs whole pages, too. */
		high = space_can_lower(writer->space, length <= TREE_HALF_BYTES ? at : page_whole(at),
							   bounds->limit);
		status = chain_step(bounds->access, &at, &at_birth, &left);
		if (status != RUSD_OK)
			return status;
	}
	if (!high)
		return RUSD_OK;
	status = read_chain(bounds->access, old_page, old_birth, length);
	if (status != RUSD_OK)
		return status;
	bytes = malloc(length);
	if (bytes == NULL)
		return RUSD_NO_MEMORY;
	status = chain_read(&writer->access, old_page, old_birth, bytes, length);
	if (status == RUSD_OK)
		chain_write(writer, (Bytes){bytes, length}, page, birth);
	free(bytes);
	if (status == RUSD_OK)
		status = chain_free(writer, old_page, old_birth, length);
	if (bounds->overflow_pages != NULL)
		*bounds->overflow_pages -= Min(pages, *bounds->overflow_pages);
	*moved = status == RUSD_OK;
	return status;
}

/* Unlike path_make_writable(), copies even a page that may be changed in place. */
static void
tree_move_step(TreeWriter *writer, TreePath *path, int step)
{
	TreePage *old = path->steps[step].page;
	TreePage *copy = fresh_page(writer, old->level);

	memcpy((uint8_t *) copy + sizeof(PageHeader), (const uint8_t *) old + sizeof(PageHeader),
		   PAGE_BYTES - sizeof(PageHeader));
	copy->header.used = old->header.used;
	path->steps[step].page = copy;
	if (step == 0)
		writer->root = (TreeRoot){.page = copy->header.number, .birth = copy->header.birth};
	else
	{
		InnerCell *cell = inner_cell(path->steps[step - 1].page, path->steps[step - 1].position);

		/* Only a page that no published root reaches may change [btree-1]. */
		Check(path->steps[step - 1].page->header.birth == space_root(writer->space));
		cell->child = copy->header.number;
		cell->birth = copy->header.birth;
	}
	space_free(writer->space, old->header.number, old->header.birth);
}

/*
 * Moves the chain of a cell in the page at this step of the path.  `offset` is the place of the
 * cell's ChainRef in the page.
 */
static Status
move_reference(TreeWriter *writer, TreePath *path, int step, uint32_t offset,
			   uint64_t inline_length, const TreeMoveBounds *bounds)
{
	ChainRef chain;
	uint64_t page;
	uint64_t birth;
	bool moved;
	TreePath above = *path;
	Status status;

	memcpy(&chain, (uint8_t *) path->steps[step].page + offset, sizeof(chain));
	page = chain.page;
	birth = chain.birth;
	status = move_chain(writer, &page, &birth, chain.length - inline_length, bounds, &moved);
	if (status != RUSD_OK || !moved)
		return status;
	chain.page = page;
	chain.birth = birth;
	above.depth = step + 1;
	path_make_writable(writer, &above);
	memcpy(path->steps, above.steps, sizeof(path->steps[0]) * (size_t) above.depth);
	memcpy((uint8_t *) path->steps[step].page + offset, &chain, sizeof(chain));
	return RUSD_OK;
}

static Status
move_leaf_chains(TreeWriter *writer, TreePath *path, const TreeMoveBounds *bounds)
{
	int step = path->depth - 1;

	for (uint32_t i = 0; i < path->steps[step].page->header.used; i++)
	{
		CellSpan span = page_span(path->steps[step].page, i);
		uint32_t offset = path->steps[step].page->slots[i].offset + leaf_chains_offset(span);
		TreeCell cell;
		Status status = RUSD_OK;

		leaf_cell_view(span, &cell);
		if (cell.key_overflow_page != PAGE_NONE)
		{
			status = move_reference(writer, path, step, offset, cell.key_inline.length, bounds);
			offset += sizeof(ChainRef);
		}
		if (status == RUSD_OK && cell.value_overflow_page != PAGE_NONE)
			status = move_reference(writer, path, step, offset, cell.value_inline.length, bounds);
		if (status != RUSD_OK)
			return status;
	}
	return RUSD_OK;
}

static Status
move_separator(TreeWriter *writer, TreePath *path, int step, const TreeMoveBounds *bounds)
{
	uint32_t offset = path->steps[step].page->slots[path->steps[step].position].offset;
	InnerCell cell;

	memcpy(&cell, (uint8_t *) path->steps[step].page + offset, sizeof(cell));
	if ((cell.form & FORM_LONG_KEY) == 0)
		return RUSD_OK;
	offset += sizeof(InnerCell);
	if ((cell.form & FORM_NUMBERS) != 0)
		offset += 2 * sizeof(uint64_t);
	return move_reference(writer, path, step, offset, cell.key_inline, bounds);
}

static Status
move_path(TreeWriter *writer, TreePath *path, const TreeMoveBounds *bounds)
{
	Status status = RUSD_OK;

	for (int step = 0; step < path->depth - 1 && status == RUSD_OK; step++)
		status = move_separator(writer, path, step, bounds);
	if (status == RUSD_OK)
		status = move_leaf_chains(writer, path, bounds);
	for (int step = 0; step < path->depth && status == RUSD_OK; step++)
	{
		const PageHeader *page = &path->steps[step].page->header;

		if ((page->birth > bounds->unsealed_birth &&
			 !space_can_lower(writer->space, page->number, bounds->limit)) ||
			!tree_move_has_room(writer, 0, bounds))
			continue;
		if (step > 0)
		{
			TreePath above = *path;

			above.depth = step;
			path_make_writable(writer, &above);
			memcpy(path->steps, above.steps, sizeof(path->steps[0]) * (size_t) step);
		}
		tree_move_step(writer, path, step);
	}
	return status;
}

/* Sets *done if no key comes after the remembered one. */
static Status
find_leaf(const TreeWriter *writer, PageAccess *access, const TreeResume *resume, TreePath *path,
		  bool *done)
{
	static const TreeKey lowest = {.hi = 0};
	TreeCursor cursor;
	Status status;

	*done = false;
	if (!resume->begun)
		status = tree_seek(&cursor, access, writer->root, &lowest);
	else
	{
		status = tree_seek(&cursor, access, writer->root, &resume->key);
		if (status == RUSD_OK)
		{
			CellKey key;
			int order;

			leaf_key(page_span((const TreePage *) cursor.path[cursor.depth - 1].page,
							   cursor.path[cursor.depth - 1].position),
					 &key);
			status = key_compare(access, &key, &resume->key, &order);
			cursor.is_long = true; /* the walk is, though not this cursor */
			if (status == RUSD_OK && order == 0)
				status = tree_next(&cursor);
		}
	}
	*done = status == RUSD_END;
	if (status != RUSD_OK)
		return *done ? RUSD_OK : status;
	/* The cursor has just read these pages, so each is the newest in its set of copies [btree-9]. */
	path->depth = cursor.depth;
	for (int step = 0; step < cursor.depth; step++)
	{
		path->steps[step].page = (TreePage *) (uintptr_t) cursor.path[step].page;
		path->steps[step].position = cursor.path[step].position;
	}
	return RUSD_OK;
}

Status
tree_move_down(TreeWriter *writer, TreeResume *resume, const TreeMoveBounds *bounds, bool *done)
{
	TreePath path = {.depth = 0};
	Status status = RUSD_OK;

	*done = writer->root.page == PAGE_NONE;
	if (!*done)
		status = find_leaf(writer, bounds->access, resume, &path, done);
	if (status == RUSD_OK && !*done && bounds->fills)
		status = fill_leaf(writer, &path, bounds);
	if (status != RUSD_OK || *done)
		return status;
	status = move_path(writer, &path, bounds);
	if (status != RUSD_OK || tree_move_is_used_up(bounds))
		return status;
	return tree_move_remember(writer, resume, path.steps[path.depth - 1].page);
}

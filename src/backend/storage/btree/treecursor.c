/*
 * treecursor.c
 *	  Moves a cursor: finds a place in a tree, and goes on from there.
 *
 * For any process that holds a snapshot.  Takes no locks.
 *
 * src/backend/storage/btree/treecursor.c
 */
#include "rusd.h"

#include "base/ipc/root.h"
#include "base/port/crc32c.h"
#include "btree_int.h"

static inline Status
at_end(TreeCursor *cursor, Status status)
{
	cursor->depth = 0;
	return status;
}

/* Gets the last page of the path.  An error ends the cursor. */
static inline Status
last_page(TreeCursor *cursor, const TreePage **page)
{
	Status status = step_reload(cursor->access, &cursor->path[cursor->depth - 1], page);

	return likely(status == RUSD_OK) ? RUSD_OK : at_end(cursor, status);
}

/* Debug builds copy from frames too, so that every test exposes a pointer that outlives its cell. */
#ifdef RUSD_DEBUG
#define CELLS_SHARE_FRAMES false
#else
#define CELLS_SHARE_FRAMES true
#endif

/* Copies the inline bytes into the cell, after `omitted` bytes.  They lie at `offset` in the leaf. */
static inline void
own_bytes(TreeCell *cell, uint64_t leaf, ptrdiff_t offset, uint32_t omitted)
{
	cell->source.page = (uint32_t) leaf;
	cell->source.offset = (uint16_t) offset;
	cell->source.length = (uint16_t) (cell->key_inline.length + cell->value_inline.length);
	Check(leaf <= UINT32_MAX && omitted + cell->source.length <= sizeof(cell->own));
	/* gcc would expand a memcpy() of bounded length to `rep movs`, which is slow for short cells. */
	memmove(cell->own + omitted, cell->shared, cell->source.length);
	cell->shared = NULL;
}

/* Reads a cell that stays valid when the copy of its leaf is evicted [btree-9]. */
static inline void
export_cell(const Shm *shm, const TreePage *leaf, uint32_t position, TreeCell *cell)
{
	CellSpan span = page_span(leaf, position);
	uint32_t omitted = leaf_omitted(span);

	leaf_cell_view(span, cell);
	if (CELLS_SHARE_FRAMES && likely(omitted == 0) && page_is_frame(shm, &leaf->header))
		return;
	cell->source.birth = leaf->header.birth;
	own_bytes(cell, leaf->header.number, cell->shared - (const uint8_t *) leaf, omitted);
	if (likely(omitted == 0))
		return;
	leaf_restore_prefix(leaf, position, cell->own);
	cell->key_length += omitted;
	cell->key_inline.length += omitted;
	cell->value_inline.offset += omitted;
	cell->source.length = (uint16_t) cell->key_length;
	cell->source.offset = 0; /* the bytes are not contiguous in the page */
}

static inline Status
load_cell(TreeCursor *cursor)
{
	const TreePage *leaf;
	Status status = last_page(cursor, &leaf);

	cursor->access->work++;
	if (likely(status == RUSD_OK))
		export_cell(cursor->access->shm, leaf, cursor->path[cursor->depth - 1].position,
					&cursor->cell);
	return status;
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
	cursor->path[cursor->depth] = step_at(page, cursor->depth, position);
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
	const TreeStep *above = &cursor->path[last - 1];
	const TreePage *parent = (const TreePage *) above->page;
	uint32_t next = above->position + 1;
	uint32_t cells = cursor->path[last].cells;
	uint32_t cell = cursor->path[last].position;

	if (next < above->cells && page_is_still(above->page, above->number, above->birth))
		page_prefetch(cursor->access, inner_cell(parent, next)->child, PAGE_BYTES * cell / cells,
					  PAGE_BYTES * (cell + 1) / cells);
}

/* ---- scans of whole trees ---- */

/* While the data fit into memory, the kernel and the pager read neighbouring pages anyway. */
void
tree_scan_begin(PageAccess *access, bool values)
{
	access->scan_check = access->shm->reads_at_random ? tree_page_is_sane : NULL;
	access->scans_values = values;
}

void
tree_scan_end(PageAccess *access)
{
	access->scan_check = NULL;
}

/* The pages of a chain mostly follow each other, unless it begins with a half page. */
static void
read_chain_ahead(ReadAhead *ahead, uint64_t first, uint64_t length)
{
	read_ahead_add(ahead, first, 0, page_is_half(first) ? HALF_BYTES : chain_bytes(length));
}

void
tree_read_chains_ahead(ReadAhead *ahead, const TreeCell *cell)
{
	read_chain_ahead(ahead, cell->key_overflow_page, cell->key_length - cell->key_inline.length);
	read_chain_ahead(ahead, cell->value_overflow_page,
					 cell->value_length - cell->value_inline.length);
}

/* Gets the next child of a scan, and starts to read its siblings and its chains. */
static Status
scan_child(PageAccess *access, const TreePage *parent, uint32_t position, const TreePage **child)
{
	ReadAhead ahead = {.shm = access->shm};
	TreeCell cell;
	Status status;

	/* The next batch is read while this one is used. */
	if (position % READ_AHEAD_BATCH == 0)
		for (uint32_t i = position == 0 ? 0 : position + READ_AHEAD_BATCH;
			 i < Min(position + 2 * READ_AHEAD_BATCH, parent->header.used); i++)
			read_ahead_add(&ahead, inner_cell(parent, i)->child, 0, PAGE_BYTES);
	read_ahead_start(&ahead);
	status = tree_child(access, parent, position, child);
	if (status != RUSD_OK || !access->scans_values || !page_is_leaf(*child))
		return status;
	for (uint32_t i = 0; i < (*child)->header.used; i++)
	{
		leaf_cell_view(page_span(*child, i), &cell);
		tree_read_chains_ahead(&ahead, &cell);
	}
	read_ahead_start(&ahead);
	return RUSD_OK;
}

/* ---- from leaf to leaf ---- */

/* A cursor that has passed a whole leaf will probably need those after the next one, too. */
static Status
next_child(const TreeCursor *cursor, const TreePage *parent, uint32_t position,
		   const TreePage **child)
{
	if (unlikely(cursor->access->scan_check != NULL))
		return scan_child(cursor->access, parent, position, child);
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
		if (cursor->path[cursor->depth - 1].position + 1 < cursor->path[cursor->depth - 1].cells)
			break;
	}
	if (cursor->depth == 0)
		return RUSD_END;
	cursor->path[cursor->depth - 1].position++;
	status = last_page(cursor, &page);
	if (status != RUSD_OK)
		return status;
	while (!page_is_leaf(page))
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
	status = last_page(cursor, &page);
	if (status != RUSD_OK)
		return status;
	while (!page_is_leaf(page))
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
	if (unlikely(position == cursor->path[cursor->depth - 1].cells))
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
	if (unlikely(++cursor->path[last].position >= cursor->path[last].cells))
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
	export_cell(access->shm, leaf, position, cell);
	return RUSD_OK;
}

void
tree_bookmark(const TreeCell *cell, TreeBookmark *bookmark)
{
	Check(cell->shared != NULL || cell->source.offset != 0);
	memcpy(bookmark->fields, cell, sizeof(bookmark->fields));
	bookmark->crc = cell->shared != NULL ? 0 : crc32c(0, cell->own, cell->source.length);
}

/* A sort reads bookmarks in random order, so verifying a whole leaf for each would dominate it. */
Status
tree_bookmark_read(PageAccess *access, const TreeBookmark *bookmark, TreeCell *cell)
{
	const PageHeader *leaf;
	Status status;

	access->work++;
	memcpy(cell, bookmark->fields, sizeof(bookmark->fields));
	if (cell->shared != NULL || page_copy_part(access->shm, cell->source.page, cell->source.offset,
											   cell->source.length, bookmark->crc, cell->own))
		return RUSD_OK;
	status = page_get(access, cell->source.page, cell->source.birth, &leaf);
	if (status == RUSD_OK)
		memcpy(cell->own, (const uint8_t *) leaf + cell->source.offset, cell->source.length);
	return status;
}

Status
tree_cursor_extent(TreeCursor *cursor, TreeExtent *extent, uint32_t *crc)
{
	const TreePage *leaf;
	CellSpan span;
	Status status = last_page(cursor, &leaf);

	if (status != RUSD_OK)
		return status;
	span = page_span(leaf, cursor->path[cursor->depth - 1].position);
	Check(leaf->header.number <= UINT32_MAX && leaf_omitted(span) == 0);
	*extent =
		(TreeExtent){.page = (uint32_t) leaf->header.number,
					 .offset = (uint32_t) ((const uint8_t *) span.cell - (const uint8_t *) leaf),
					 .length = span.length,
					 .packed = span.packed,
					 .has_chain = (leaf_form(span) & (FORM_LONG_KEY | FORM_LONG_VALUE)) != 0};
	*crc = crc32c(0, span.cell, span.length);
	return RUSD_OK;
}

Status
tree_extent_read(PageAccess *access, TreeExtent extent, uint32_t crc, TreeCell *cell)
{
	alignas(8) uint8_t copy[PAGE_BYTES];
	const uint8_t *bytes = copy;
	const PageHeader *leaf;

	access->work++;
	if (!page_copy_part(access->shm, extent.page, extent.offset, extent.length, crc, copy))
	{
		Status status = page_get_pinned(access, extent.page, &leaf);

		if (status != RUSD_OK)
			return status;
		bytes = (const uint8_t *) leaf + extent.offset;
		if (crc32c(0, bytes, extent.length) != crc)
			return RUSD_DAMAGED;
	}
	leaf_cell_view((CellSpan){bytes, extent.length, extent.packed}, cell);
	/* Offset 0 rules out a bookmark, which would need the birth. */
	own_bytes(cell, extent.page, 0, 0);
	return RUSD_OK;
}

/* ---- by weight ---- */

/*
 * Finds the nearest cell whose weight[0] is above 0.  The search begins with the present cell.
 * `step` is its direction: 1 or -1.
 */
static bool
find_in_leaf(TreeCursor *cursor, const TreePage *leaf, TreeWeigh weigh, int step)
{
	int64_t position = cursor->path[cursor->depth - 1].position;

	for (; position >= 0 && position < leaf->header.used; position += step)
	{
		TreeSum sum = {{0}};
		TreeCell cell;

		leaf_cell_view(page_span(leaf, (uint32_t) position), &cell);
		weigh(&cell, &sum);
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
	const TreePage *page = NULL;
	int64_t position = 0;

	for (cursor->depth--; cursor->depth > 0; cursor->depth--)
	{
		Status status = last_page(cursor, &page);

		if (status != RUSD_OK)
			return status;
		position = (int64_t) cursor->path[cursor->depth - 1].position + step;
		if (find_in_inner(page, &position, step))
			break;
	}
	if (cursor->depth <= 0)
		return RUSD_END;
	cursor->path[cursor->depth - 1].position = (uint32_t) position;
	while (!page_is_leaf(page))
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
	for (;;)
	{
		const TreePage *leaf;
		Status status = last_page(cursor, &leaf);

		if (status != RUSD_OK)
			return status;
		if (find_in_leaf(cursor, leaf, weigh, step))
			return load_cell(cursor);
		status = next_weighted_leaf(cursor, step);
		if (status != RUSD_OK)
			return status;
	}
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
	leaf_cell_view(page_span(page, position), &cell);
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

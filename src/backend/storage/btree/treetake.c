/*
 * treetake.c
 *	  Takes an interval out of a tree, and makes a tree of its own from it.
 *
 * Applier only.  Pages whose cells all lie in the interval move as they are, unread.  Only the pages at its
 * two edges are divided.  So ten million cells cost no more than ten thousand.
 *
 * Pages at the edges may stay nearly empty.  They are merged when one of their cells is removed, or by tree_mend_edge().
 *
 * src/backend/storage/btree/treetake.c
 */
#include "rusd.h"

#include "base/ipc/root.h"
#include "btree_int.h"

/* A page with all that lies below it.  If there is none, root.page is PAGE_NONE. */
typedef struct Part
{
	TreeRoot root;
	TreeSum sum;
} Part;

static const Part nothing = {.root = {.page = PAGE_NONE}};

/* The cells that a new page gets. */
typedef struct PartCells
{
	CellSpan cells[PAGE_CELLS_MAX];
	uint32_t count;
	uint32_t used; /* bytes of `made` */
	uint8_t made[PAGE_BYTES];
} PartCells;

static void
part_of_page(TreeWriter *writer, const TreePage *page, Part *part)
{
	part->root = (TreeRoot){.page = page->header.number, .birth = page->header.birth};
	page_sum(page, writer->weigh, &part->sum);
}

static void
build_part(TreeWriter *writer, uint32_t level, const PartCells *cells, Part *part)
{
	TreePage *page = fresh_page(writer, level);

	page_fill(page, level, cells->cells, cells->count);
	part_of_page(writer, page, part);
}

/* Replaces the page by one for each list.  If one of the lists is empty, the page stays as it is. */
static void
replace_page(TreeWriter *writer, const TreePage *page, const PartCells *rest,
			 const PartCells *inside, Part *kept, Part *taken)
{
	*kept = *taken = nothing;
	if (rest->count == 0 || inside->count == 0)
	{
		part_of_page(writer, page, inside->count == 0 ? kept : taken);
		return;
	}
	build_part(writer, page->level, rest, kept);
	build_part(writer, page->level, inside, taken);
	space_free(writer->space, page->header.number, page->header.birth);
}

static Status
divide_leaf(TreeWriter *writer, const TreePage *leaf, const TreeKey *from, const TreeKey *to,
			Part *kept, Part *taken)
{
	PartCells rest;
	PartCells inside;
	uint32_t low = 0;
	uint32_t high = leaf->header.used;
	bool equal;
	Status status = RUSD_OK;

	if (from != NULL)
		status = leaf_search(&writer->access, leaf, from, &low, &equal);
	if (status == RUSD_OK && to != NULL)
		status = leaf_search(&writer->access, leaf, to, &high, &equal);
	if (status != RUSD_OK)
		return status;
	rest.count = inside.count = 0;
	for (uint32_t i = 0; i < leaf->header.used; i++)
	{
		PartCells *list = i >= low && i < high ? &inside : &rest;

		list->cells[list->count++] = page_span(leaf, i);
	}
	replace_page(writer, leaf, &rest, &inside, kept, taken);
	return RUSD_OK;
}

/* ---- inner pages ---- */

/*
 * Adds an entry for the part, with the key of the old one at this position.  The first entry of a page has
 * no key.
 *
 * If a key is long, only one entry can have its overflow pages.  *owned: another one has them already.  That
 * can be so only where `to` divides the cells below the old entry.  Then `to` itself is a key for what stays.
 */
static void
add_entry(PartCells *list, const TreePage *page, uint32_t position, const Part *part,
		  const TreeKey *to, bool *owned)
{
	uint32_t length = page->slots[position].length;
	InnerCell *entry = (InnerCell *) (list->made + list->used);
	bool is_long;

	if (part->root.page == PAGE_NONE)
		return;
	memcpy(entry, inner_cell(page, position), length);
	entry->child = part->root.page;
	entry->birth = part->root.birth;
	memcpy(entry->sum, part->sum.weight, sizeof(entry->sum));
	is_long = (entry->form & FORM_LONG_KEY) != 0;
	if (list->count == 0 || (is_long && *owned))
	{
		Bytes key = list->count == 0 ? (Bytes){0} : to->bytes;

		Check(key.length <= TREE_TAKE_BOUND_MAX);
		entry->form = 0;
		entry->key_inline = (uint16_t) key.length;
		length = sizeof(*entry) + (uint32_t) key.length;
		if (key.length > 0)
			memcpy(entry + 1, key.data, key.length);
	}
	else
		*owned = true;
	list->cells[list->count++] = inner_span(entry, length);
	list->used += length;
}

static Status divide(TreeWriter *writer, const TreePage *page, const TreeKey *from,
					 const TreeKey *to, Part *kept, Part *taken);

/* Divides what lies below an entry.  Without an edge there, all of it is taken unread. */
static Status
divide_child(TreeWriter *writer, const TreePage *page, uint32_t position, const TreeKey *from,
			 const TreeKey *to, Part *kept, Part *taken)
{
	const InnerCell *entry = inner_cell(page, position);
	const TreePage *child;
	Status status;

	if (from == NULL && to == NULL)
	{
		*kept = nothing;
		taken->root = (TreeRoot){.page = entry->child, .birth = entry->birth};
		memcpy(taken->sum.weight, entry->sum, sizeof(taken->sum.weight));
		return RUSD_OK;
	}
	status = tree_child(&writer->access, page, position, &child);
	return status == RUSD_OK ? divide(writer, child, from, to, kept, taken) : status;
}

static Status
divide_inner(TreeWriter *writer, const TreePage *page, const TreeKey *from, const TreeKey *to,
			 Part *kept, Part *taken)
{
	PartCells rest;
	PartCells inside;
	uint32_t low = 0;
	uint32_t high = page->header.used - 1u;
	Status status = RUSD_OK;

	if (from != NULL)
		status = inner_search(&writer->access, page, from, &low);
	if (status == RUSD_OK && to != NULL)
		status = inner_search(&writer->access, page, to, &high);
	rest.count = rest.used = inside.count = inside.used = 0;
	for (uint32_t i = 0; i < page->header.used && status == RUSD_OK; i++)
	{
		bool owned = false;
		Part outer;
		Part inner;

		if (i >= low && i <= high)
			status = divide_child(writer, page, i, i == low ? from : NULL, i == high ? to : NULL,
								  &outer, &inner);
		else /* all of it stays */
			status = divide_child(writer, page, i, NULL, NULL, &inner, &outer);
		if (status != RUSD_OK)
			return status;
		add_entry(&inside, page, i, &inner, to, &owned);
		add_entry(&rest, page, i, &outer, to, &owned);
		if (!owned)
			status = inner_free_chain(writer, inner_cell(page, i));
	}
	if (status == RUSD_OK)
		replace_page(writer, page, &rest, &inside, kept, taken);
	return status;
}

/* If `from` or `to` is NULL, there is no edge on that side. */
static Status
divide(TreeWriter *writer, const TreePage *page, const TreeKey *from, const TreeKey *to, Part *kept,
	   Part *taken)
{
	return page_is_leaf(page) ? divide_leaf(writer, page, from, to, kept, taken)
							  : divide_inner(writer, page, from, to, kept, taken);
}

Status
tree_take(TreeWriter *writer, const TreeKey *from, const TreeKey *to, TreeRoot *taken)
{
	const TreePage *page;
	Part outer;
	Part inner;
	Status status;

	*taken = nothing.root;
	if (writer->root.page == PAGE_NONE)
		return RUSD_OK;
	status = tree_page(&writer->access, writer->root.page, writer->root.birth, &page);
	if (status == RUSD_OK && page->level >= TREE_DEPTH_MAX)
		status = RUSD_DAMAGED;
	if (status == RUSD_OK)
		status = divide(writer, page, from, to, &outer, &inner);
	if (status == RUSD_OK)
		status = root_lower(writer, &outer.root);
	if (status == RUSD_OK)
		status = root_lower(writer, &inner.root);
	if (status != RUSD_OK)
		return status;
	writer->root = outer.root;
	*taken = inner.root;
	return RUSD_OK;
}

/* The upper pages come first, because a page is merged only with one that has the same parent. */
Status
tree_mend_edge(TreeWriter *writer, const TreeKey *key)
{
	uint64_t levels;
	Status status = tree_depth(&writer->access, writer->root, &levels);

	for (int level = (int) levels - 2; level >= 0 && status == RUSD_OK; level--)
	{
		TreePath path;
		bool equal;

		status = path_descend(writer, key, &path, &equal);
		path.depth -= level;
		if (status == RUSD_OK && path.depth > 1)
			status = path_settle(writer, &path);
	}
	return status;
}

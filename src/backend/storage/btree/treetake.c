/*
 * treetake.c
 *	  Detaches a key range from a tree, as a tree of its own.
 *
 * Applier only.  Pages that lie entirely in the range move without being read, and only those at
 * its two edges are split.  So ten million cells cost no more than ten thousand.
 *
 * Edge pages may stay nearly empty until one of their cells is removed, or tree_merge_edge() merges
 * them.
 *
 * src/backend/storage/btree/treetake.c
 */
#include "rusd.h"

#include "base/ipc/root.h"
#include "btree_int.h"

/* root.page is PAGE_NONE if the subtree is empty. */
typedef struct Subtree
{
	TreeRoot root;
	TreeSum sum;
} Subtree;

static const Subtree no_subtree = {.root = {.page = PAGE_NONE}};

/* The cells of a new page. */
typedef struct CellList
{
	CellSpan cells[PAGE_CELLS_MAX];
	uint32_t count;
	uint32_t used; /* bytes of `buffer` */
	uint8_t buffer[PAGE_BYTES];
} CellList;

static void
subtree_of_page(TreeWriter *writer, const TreePage *page, Subtree *subtree)
{
	subtree->root = (TreeRoot){.page = page->header.number, .birth = page->header.birth};
	page_sum(page, writer->weigh, &subtree->sum);
}

static void
build_subtree(TreeWriter *writer, uint32_t level, const CellList *cells, Subtree *subtree)
{
	TreePage *page = fresh_page(writer, level);

	page_fill(page, level, cells->cells, cells->count);
	subtree_of_page(writer, page, subtree);
}

/* Replaces the page by one page per list.  If either list is empty, the page is reused as it is. */
static void
replace_page(TreeWriter *writer, const TreePage *page, const CellList *rest, const CellList *inside,
			 Subtree *kept, Subtree *taken)
{
	*kept = *taken = no_subtree;
	if (rest->count == 0 || inside->count == 0)
	{
		subtree_of_page(writer, page, inside->count == 0 ? kept : taken);
		return;
	}
	build_subtree(writer, page->level, rest, kept);
	build_subtree(writer, page->level, inside, taken);
	space_free(writer->space, page->header.number, page->header.birth);
}

static Status
split_leaf(TreeWriter *writer, const TreePage *leaf, const TreeKey *from, const TreeKey *to,
		   Subtree *kept, Subtree *taken)
{
	CellList rest;
	CellList inside;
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
		CellList *list = i >= low && i < high ? &inside : &rest;

		list->cells[list->count++] = page_span(leaf, i);
	}
	replace_page(writer, leaf, &rest, &inside, kept, taken);
	return RUSD_OK;
}

/* ---- inner pages ---- */

/*
 * Adds an entry for the subtree, with the key of the old entry at `position`.  The first entry of a
 * page has no key.
 *
 * Only one entry can own the overflow pages of a long key, and *owned says that one already does.
 * That happens only where `to` splits the old entry's subtree, so `to` itself can serve as the
 * separator of the remainder.
 */
static void
add_entry(CellList *list, const TreePage *page, uint32_t position, const Subtree *subtree,
		  const TreeKey *to, bool *owned)
{
	uint32_t length = page->slots[position].length;
	InnerCell *entry = (InnerCell *) (list->buffer + list->used);
	bool is_long;

	if (subtree->root.page == PAGE_NONE)
		return;
	memcpy(entry, inner_cell(page, position), length);
	entry->child = subtree->root.page;
	entry->birth = subtree->root.birth;
	memcpy(entry->sum, subtree->sum.weight, sizeof(entry->sum));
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

static Status split_subtree(TreeWriter *writer, const TreePage *page, const TreeKey *from,
							const TreeKey *to, Subtree *kept, Subtree *taken);

/* Splits the subtree of an entry.  If it contains no edge, it is detached whole, without a read. */
static Status
split_child(TreeWriter *writer, const TreePage *page, uint32_t position, const TreeKey *from,
			const TreeKey *to, Subtree *kept, Subtree *taken)
{
	const InnerCell *entry = inner_cell(page, position);
	const TreePage *child;
	Status status;

	if (from == NULL && to == NULL)
	{
		*kept = no_subtree;
		taken->root = (TreeRoot){.page = entry->child, .birth = entry->birth};
		memcpy(taken->sum.weight, entry->sum, sizeof(taken->sum.weight));
		return RUSD_OK;
	}
	status = tree_child(&writer->access, page, position, &child);
	return status == RUSD_OK ? split_subtree(writer, child, from, to, kept, taken) : status;
}

static Status
split_inner(TreeWriter *writer, const TreePage *page, const TreeKey *from, const TreeKey *to,
			Subtree *kept, Subtree *taken)
{
	CellList rest;
	CellList inside;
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
		Subtree outer;
		Subtree inner;

		if (i >= low && i <= high)
			status = split_child(writer, page, i, i == low ? from : NULL, i == high ? to : NULL,
								 &outer, &inner);
		else /* outside the range */
			status = split_child(writer, page, i, NULL, NULL, &inner, &outer);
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
split_subtree(TreeWriter *writer, const TreePage *page, const TreeKey *from, const TreeKey *to,
			  Subtree *kept, Subtree *taken)
{
	return page_is_leaf(page) ? split_leaf(writer, page, from, to, kept, taken)
							  : split_inner(writer, page, from, to, kept, taken);
}

Status
tree_detach_range(TreeWriter *writer, const TreeKey *from, const TreeKey *to, TreeRoot *taken)
{
	const TreePage *page;
	Subtree outer;
	Subtree inner;
	Status status;

	*taken = no_subtree.root;
	if (writer->root.page == PAGE_NONE)
		return RUSD_OK;
	status = tree_page(&writer->access, writer->root.page, writer->root.birth, &page);
	if (status == RUSD_OK && page->level >= TREE_DEPTH_MAX)
		status = RUSD_DAMAGED;
	if (status == RUSD_OK)
		status = split_subtree(writer, page, from, to, &outer, &inner);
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

/* Works top down, because a page can be merged only with a sibling. */
Status
tree_merge_edge(TreeWriter *writer, const TreeKey *key)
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

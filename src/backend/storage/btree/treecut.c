/*
 * treecut.c
 *	  Truncates the beginning of a tree of records.
 *
 * Applier only.  The leaves are freed without being read, unless their cells have overflow pages.  One
 * call frees the leaves below one inner page, and copies only the pages above them.
 *
 * src/backend/storage/btree/treecut.c
 */
#include "rusd.h"

#include "base/ipc/root.h"
#include "btree_int.h"

/* Limits per call: the leaves that must be read, and roughly the cells with overflow pages. */
#define LEAVES_READ_MAX 4
#define OVERFLOW_CELLS_MAX 64

/* Finds the first inner page above leaves.  The root must not be a leaf. */
static Status
first_parent(PageAccess *access, const TreePage *page, TreePath *path)
{
	Status status = RUSD_OK;

	for (path->depth = 0; status == RUSD_OK; status = tree_child(access, page, 0, &page))
	{
		path->steps[path->depth].page = (TreePage *) (uintptr_t) page;
		path->steps[path->depth++].position = 0;
		if (page->level == 1)
			break;
	}
	return status;
}

/* Counts the children of the last page in the path that have only cells below the key.  NULL: all. */
static Status
count_children_below(PageAccess *access, const TreePath *path, const TreeKey *key, uint32_t *count)
{
	const TreePage *page = path->steps[path->depth - 1].page;
	Status status;

	*count = page->header.used;
	if (key == NULL)
		return RUSD_OK;
	status = inner_search(access, page, key, count);
	if (status != RUSD_OK || *count + 1u < page->header.used)
		return status;
	/* The last child counts too if the next page does not begin above the key. */
	for (int step = path->depth - 2; step >= 0; step--)
	{
		uint32_t next;

		page = path->steps[step].page;
		if (page->header.used == 1)
			continue;
		status = inner_search(access, page, key, &next);
		*count += next > 0;
		break;
	}
	return status;
}

/* Lowers `count` to bound the latency of one call. */
static uint32_t
limit_leaf_count(const TreePage *parent, uint32_t count, bool all)
{
	uint64_t overflow_cells = 0;

	if (all)
		return Min(count, LEAVES_READ_MAX);
	for (uint32_t i = 0; i < count; i++)
	{
		overflow_cells += inner_cell(parent, i)->sum[2];
		if (i > 0 && overflow_cells > OVERFLOW_CELLS_MAX)
			return i;
	}
	return count;
}

/*
 * Frees the overflow pages of all cells in a leaf.  If `writer` is NULL, only reads the pages that
 * this will need.
 */
static Status
visit_chains(TreeWriter *writer, PageAccess *access, const TreePage *leaf)
{
	Status status = RUSD_OK;

	for (uint32_t i = 0; i < leaf->header.used && status == RUSD_OK; i++)
	{
		TreeCell cell;

		leaf_cell_view(page_span(leaf, i), &cell);
		status = writer == NULL ? tree_follow_chains(access, &cell)
								: leaf_free_chains(writer, page_span(leaf, i));
	}
	return status;
}

static Status
visit_leaves(TreeWriter *writer, PageAccess *access, const TreePage *parent, uint32_t count,
			 bool all)
{
	Status status = RUSD_OK;

	for (uint32_t i = 0; i < count && status == RUSD_OK; i++)
	{
		const TreePage *leaf;

		if (!all && inner_cell(parent, i)->sum[2] == 0)
			continue;
		status = tree_child_in_order(access, parent, i, &leaf);
		if (status == RUSD_OK)
			status = visit_chains(writer, access, leaf);
	}
	return status;
}

static void
free_leaves(TreeWriter *writer, TreePath *path, uint32_t count)
{
	static const TreeSum zero_sum;
	const TreePage *parent = path->steps[path->depth - 1].page;
	TreeSum freed = {{0}};

	for (uint32_t i = 0; i < count; i++)
	{
		const InnerCell *cell = inner_cell(parent, i);

		for (int w = 0; w < TREE_WEIGHTS; w++)
			freed.weight[w] += cell->sum[w];
		space_free(writer->space, cell->child, cell->birth);
	}
	path_change_sums(path, &zero_sum, &freed);
}

/* Frees the last page of a tree that is removed as a whole. */
static Status
cut_root(TreeWriter *writer, PageAccess *access, const TreePage *root)
{
	Status status = visit_chains(NULL, access, root);

	if (status == RUSD_OK)
		status = visit_chains(writer, &writer->access, root);
	if (status != RUSD_OK)
		return status;
	space_free(writer->space, root->header.number, root->header.birth);
	writer->root = (TreeRoot){.page = PAGE_NONE, .birth = 0};
	return RUSD_OK;
}

Status
tree_cut(TreeWriter *writer, PageAccess *access, const TreeKey *key, bool all, bool *done)
{
	TreePath path;
	const TreePage *root;
	uint32_t count = 0;
	Status status = RUSD_OK;

	*done = writer->root.page == PAGE_NONE;
	if (!*done)
		status = tree_page(access, writer->root.page, writer->root.birth, &root);
	if (*done || status != RUSD_OK)
		return status;
	*done = page_is_leaf(root);
	if (*done && key == NULL)
		return cut_root(writer, access, root);
	if (!*done)
		status = first_parent(access, root, &path);
	if (!*done && status == RUSD_OK)
		status = count_children_below(access, &path, key, &count);
	if (status != RUSD_OK)
		return status;
	*done = count == 0;
	if (*done)
		return RUSD_OK;
	count = limit_leaf_count(path.steps[path.depth - 1].page, count, all);
	status = visit_leaves(NULL, access, path.steps[path.depth - 1].page, count, all);
	if (status != RUSD_OK)
		return status;
	path_make_writable(writer, &path);
	status = visit_leaves(writer, &writer->access, path.steps[path.depth - 1].page, count, all);
	if (status != RUSD_OK)
		return status;
	free_leaves(writer, &path, count);
	return path_drop_children(writer, &path, count);
}

/*
 * treesum.c
 *	  Sums the weights of all cells in an interval, and counts the leaves that hold them.
 *
 * The inner pages have the sums of everything between the two edges of the interval.  So a sum reads
 * only the pages at the edges, and a count no leaves.  For any process that holds a snapshot.
 *
 * src/backend/storage/btree/treesum.c
 */
#include "rusd.h"

#include "base/ipc/root.h"
#include "btree_int.h"

/* Adds the weights of the cells of one page, from the place `from` to the place `to` - 1. */
static void
add_places(const TreePage *page, uint32_t from, uint32_t to, TreeWeigh weigh, TreeSum *sum)
{
	for (uint32_t i = from; i < to; i++)
	{
		TreeSum one = {{0}};
		const uint64_t *weights = one.weight;
		TreeCell cell;

		if (page_is_leaf(page))
		{
			leaf_cell_view(page_span(page, i), &cell);
			weigh(&cell, &one);
			for (int w = 0; w < TREE_WEIGHTS; w++)
				sum->weight[w] += weights[w];
		}
		else
		{
			for (int w = 0; w < TREE_WEIGHTS; w++)
				sum->weight[w] += inner_cell(page, i)->sum[w];
		}
	}
}

static Status
tree_sum_place_of(PageAccess *access, const TreePage *page, const TreeKey *key, uint32_t *place)
{
	bool equal;

	if (page_is_leaf(page))
		return leaf_search(access, page, key, place, &equal);
	return inner_search(access, page, key, place);
}

/*
 * Adds the weights of some cells below this page.  If `upper` is set, these are the cells with keys
 * >= `key`.  If `upper` is not set, these are the cells with keys < `key`.
 */
static Status
add_side(PageAccess *access, const TreePage *page, TreeWeigh weigh, const TreeKey *key, bool upper,
		 TreeSum *sum)
{
	for (;;)
	{
		uint32_t place;
		Status status = tree_sum_place_of(access, page, key, &place);

		if (status != RUSD_OK)
			return status;
		if (upper)
			add_places(page, page_is_leaf(page) ? place : place + 1, page->header.used, weigh, sum);
		else
			add_places(page, 0, place, weigh, sum);
		if (page_is_leaf(page))
			return RUSD_OK;
		status = tree_child(access, page, place, &page);
		if (status != RUSD_OK)
			return status;
	}
}

/*
 * Adds the weights of cells below the entry at `place`.  If `key` is NULL, adds the weights of all
 * these cells.  Otherwise, `key` and `upper` choose the cells, as in add_side().
 */
static Status
add_edge(PageAccess *access, const TreePage *page, uint32_t place, TreeWeigh weigh,
		 const TreeKey *key, bool upper, TreeSum *sum)
{
	const TreePage *child;
	Status status;

	if (key == NULL)
	{
		add_places(page, place, place + 1, weigh, sum);
		return RUSD_OK;
	}
	status = tree_child(access, page, place, &child);
	return status != RUSD_OK ? status : add_side(access, child, weigh, key, upper, sum);
}

Status
tree_sum(PageAccess *access, TreeRoot root, TreeWeigh weigh, const TreeKey *from, const TreeKey *to,
		 TreeSum *sum)
{
	const TreePage *page;
	Status status;

	memset(sum, 0, sizeof(*sum));
	if (root.page == PAGE_NONE)
		return RUSD_OK;
	status = tree_page(access, root.page, root.birth, &page);
	while (status == RUSD_OK)
	{
		uint32_t low = 0;
		uint32_t high = page->header.used - (page_is_leaf(page) ? 0u : 1u);

		if (from != NULL)
			status = tree_sum_place_of(access, page, from, &low);
		if (status == RUSD_OK && to != NULL)
			status = tree_sum_place_of(access, page, to, &high);
		if (status != RUSD_OK || low > high)
			return status;
		if (page_is_leaf(page))
		{
			add_places(page, low, high, weigh, sum);
			return RUSD_OK;
		}
		if (low < high || (from == NULL && to == NULL))
		{
			if (low == high)
				return add_edge(access, page, low, weigh, NULL, true, sum);
			add_places(page, low + 1, high, weigh, sum);
			status = add_edge(access, page, low, weigh, from, true, sum);
			return status != RUSD_OK ? status : add_edge(access, page, high, weigh, to, false, sum);
		}
		/* Both bounds of the interval lie below the same entry, so go down one level. */
		status = tree_child(access, page, low, &page);
	}
	return status;
}

typedef struct LeafCount
{
	uint64_t count;
	uint64_t most;
	uint64_t *map; /* may be NULL */
} LeafCount;

static Status
sum_count_leaf(const PageAccess *access, uint64_t number, LeafCount *leaves)
{
	if (leaves->map != NULL && number < access->shm->layout.frame_count)
		leaves->map[number / 64] |= UINT64_C(1) << (number % 64);
	return ++leaves->count > leaves->most ? RUSD_END : RUSD_OK;
}

/* Counts below this page.  If `from` or `to` is NULL, there is no bound on that side. */
static Status
sum_count_below(PageAccess *access, const TreePage *page, const TreeKey *from, const TreeKey *to,
				LeafCount *leaves)
{
	uint32_t low = 0;
	uint32_t high = page->header.used - 1u;
	Status status = RUSD_OK;

	if (from != NULL)
		status = inner_search(access, page, from, &low);
	if (status == RUSD_OK && to != NULL)
		status = inner_search(access, page, to, &high);
	for (uint32_t i = low; i <= high && status == RUSD_OK; i++)
	{
		const TreePage *child;

		if (inner_cell(page, i)->sum[0] == 0)
			continue;
		if (page->level == 1)
		{
			status = sum_count_leaf(access, inner_cell(page, i)->child, leaves);
			continue;
		}
		status = tree_child(access, page, i, &child);
		if (status == RUSD_OK)
			status = sum_count_below(access, child, i == low ? from : NULL, i == high ? to : NULL,
									 leaves);
	}
	return status;
}

static Status
sum_count_tree(PageAccess *access, TreeRoot root, const TreeKey *from, const TreeKey *to,
			   LeafCount *leaves)
{
	const TreePage *page;
	Status status;

	if (root.page == PAGE_NONE)
		return RUSD_OK;
	status = tree_page(access, root.page, root.birth, &page);
	if (status != RUSD_OK)
		return status;
	return page_is_leaf(page) ? sum_count_leaf(access, root.page, leaves)
							  : sum_count_below(access, page, from, to, leaves);
}

Status
tree_count_leaves(PageAccess *access, TreeRoot root, const TreeKey *from, const TreeKey *to,
				  uint64_t *leaves)
{
	LeafCount found = {.most = UINT64_MAX};
	Status status = sum_count_tree(access, root, from, to, &found);

	*leaves = found.count;
	return status;
}

Status
tree_mark_leaves(PageAccess *access, TreeRoot root, uint64_t most, uint64_t *map, uint64_t *leaves)
{
	LeafCount found = {.most = most, .map = map};
	Status status = sum_count_tree(access, root, NULL, NULL, &found);

	*leaves = found.count;
	return status;
}

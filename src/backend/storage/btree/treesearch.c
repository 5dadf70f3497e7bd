/*
 * treesearch.c
 *	  Compares keys, and finds the place of a key in a page, and the page below it.
 *
 * For any process.
 *
 * src/backend/storage/btree/treesearch.c
 */
#include "rusd.h"

#include "base/ipc/root.h"
#include "btree_int.h"

/* The header of a page, and the slots of a usual leaf. */
#define SEARCHED_FIRST (4 * CACHE_LINE)

static inline int
tree_search_compare_numbers(uint64_t a, uint64_t b)
{
	return a < b ? -1 : a > b;
}

Status
key_compare(PageAccess *access, const CellKey *cell, const TreeKey *key, int *order)
{
	size_t shared = Min(cell->inline_length, key->bytes.length);
	int result = shared == 0 ? 0 : memcmp(cell->bytes, key->bytes.data, shared);

	if (unlikely(result == 0 && cell->page != PAGE_NONE && key->bytes.length > cell->inline_length))
	{
		Bytes rest = {key->bytes.data + cell->inline_length,
					  key->bytes.length - cell->inline_length};
		Status status = chain_compare(access, cell->page, cell->birth,
									  cell->length - cell->inline_length, rest, &result);

		if (status != RUSD_OK)
			return status;
	}
	if (result == 0)
		result = tree_search_compare_numbers(cell->length, key->bytes.length);
	if (result == 0)
		result = tree_search_compare_numbers(cell->hi, key->hi);
	if (result == 0)
		result = tree_search_compare_numbers(cell->lo, key->lo);
	*order = result;
	return RUSD_OK;
}

/*
 * Returns < 0 if the key comes before all keys of the page, > 0 if it comes after all, else 0.  The
 * page must have a key at position `any`.
 */
static inline int
compare_prefix(const TreePage *page, uint32_t any, const TreeKey *key)
{
	CellKey cell;
	size_t shared = Min(page->prefix, key->bytes.length);
	int result;

	if (page->prefix == 0)
		return 0;
	page_key(page, any, &cell);
	result = shared == 0 ? 0 : memcmp(key->bytes.data, cell.bytes, shared);
	if (result == 0 && key->bytes.length < page->prefix)
		return -1;
	return result;
}

/*
 * The slots are sorted by their heads.  Narrows the range from *low to *high - 1 to the slots that
 * have this head.  If there is none, sets both *low and *high to the place where a slot with this
 * head would be.
 */
static inline void
narrow_by_head(const TreePage *page, uint32_t head, uint32_t *low, uint32_t *high)
{
	const TreeSlot *slots = page->slots;
	uint32_t from = *low;
	uint32_t count = *high - *low;

	/* No branch depends on a head, because the processor would guess half of them wrong. */
	for (; count > 1; count -= count / 2)
		from += (slots[from + count / 2 - 1].head < head) * (count / 2);
	from += count > 0 && slots[from].head < head;
	*low = from;
	if (from == *high || slots[from].head != head)
	{
		*high = from;
		return;
	}
	/* Usually only one or two slots have the same head, so look at the nearest ones first. */
	for (uint32_t step = 1; from + step < *high; step *= 2)
	{
		if (slots[from + step].head != head)
		{
			*high = from + step;
			break;
		}
	}
}

/*
 * Finds the first position in [low, high) whose key is >= key.  Sets *equal if it is the same key.
 */
static inline Status
lower_bound(PageAccess *access, const TreePage *page, uint32_t low, uint32_t high,
			const TreeKey *key, uint32_t *position, bool *equal)
{
	*equal = false;
	while (low < high)
	{
		uint32_t middle = low + (high - low) / 2;
		CellKey cell;
		int order;
		Status status;

		page_key(page, middle, &cell);
		status = key_compare(access, &cell, key, &order);
		if (unlikely(status != RUSD_OK))
			return status;
		if (order < 0)
			low = middle + 1;
		else
		{
			high = middle;
			*equal |= order == 0;
		}
	}
	*position = low;
	return RUSD_OK;
}

static inline Status
page_search(PageAccess *access, const TreePage *page, uint32_t first, const TreeKey *key,
			uint32_t *position, bool *equal)
{
	uint32_t count = page->header.used;
	uint32_t low = first;
	uint32_t high = count;
	uint32_t any;
	int side;

	*equal = false;
	*position = low;
	if (low >= high)
		return RUSD_OK;
	narrow_by_head(page, key_head(key->bytes.data, key->bytes.length, page->prefix), &low, &high);
	/*
	 * The result of narrow_by_head() is right only if the key begins with the page's prefix.
	 * compare_prefix() checks whether it does.  For this, compare_prefix() may read any cell of the
	 * page.  The cell at `any` is chosen because lower_bound() will probably read it too.
	 */
	any = low < high || first == 0 ? Min(low, count - 1) : Max(low - 1, first);
	side = compare_prefix(page, any, key);
	if (unlikely(side != 0))
	{
		*position = side < 0 ? first : count;
		return RUSD_OK;
	}
	return lower_bound(access, page, low, high, key, position, equal);
}

Status
leaf_search(PageAccess *access, const TreePage *page, const TreeKey *key, uint32_t *position,
			bool *equal)
{
	return page_search(access, page, 0, key, position, equal);
}

Status
inner_search(PageAccess *access, const TreePage *page, const TreeKey *key, uint32_t *position)
{
	bool equal;
	Status status = page_search(access, page, 1, key, position, &equal);

	/*
	 * If the found separator is not equal to the key, it is above the key.  Then the key belongs to
	 * the child before this separator.
	 */
	if (!equal)
		*position -= 1;
	return status;
}

static Status
tree_page_in(PageAccess *access, uint32_t set, uint64_t number, uint64_t birth,
			 const TreePage **page)
{
	const PageHeader *header;
	Status status;

	page_prefetch(access, number, 0, SEARCHED_FIRST);
	status = page_get_in(access, set, number, birth, &header);
	if (unlikely(status != RUSD_OK))
		return status;
	if (unlikely(header->kind != PAGE_LEAF && header->kind != PAGE_INNER))
		return RUSD_DAMAGED;
	*page = (const TreePage *) header;
	return RUSD_OK;
}

Status
tree_page(PageAccess *access, uint64_t number, uint64_t birth, const TreePage **page)
{
	return tree_page_in(access, SET_OF_ROOTS, number, birth, page);
}

/* Names some children as pages that are wanted soon, from the one at `first` on. */
static void
expect_children(PageAccess *access, const TreePage *parent, uint32_t first)
{
	uint64_t next[PAGES_NEXT];
	uint32_t count = 0;

	for (uint32_t i = first; i < parent->header.used && count < PAGES_NEXT; i++)
		next[count++] = inner_cell(parent, i)->child;
	page_expect(access, next, count);
}

Status
tree_depth(PageAccess *access, TreeRoot root, uint64_t *depth)
{
	const TreePage *page;
	Status status;

	*depth = 0;
	if (root.page == PAGE_NONE)
		return RUSD_OK;
	status = tree_page(access, root.page, root.birth, &page);
	if (status == RUSD_OK)
		*depth = page->level + 1u;
	return status;
}

/* The level must fall with each step.  Otherwise a damaged pointer could lead the search in a circle forever. */
static inline bool
page_is_child_of(const TreePage *child, const TreePage *parent)
{
	return child->level + 1 == parent->level && child->header.used > 0;
}

Status
tree_child(PageAccess *access, const TreePage *parent, uint32_t position, const TreePage **child)
{
	const InnerCell *cell = inner_cell(parent, position);
	Status status;

	if (unlikely(access->wants_neighbours) && page_is_absent(access->shm, cell->child))
		expect_children(access, parent, position - Min(position, PAGES_NEXT / 2));
	status =
		tree_page_in(access, SET_OF_LEVEL(parent->level - 1u), cell->child, cell->birth, child);
	if (unlikely(status != RUSD_OK))
		return status;
	return likely(page_is_child_of(*child, parent)) ? RUSD_OK : RUSD_DAMAGED;
}

Status
tree_child_in_order(PageAccess *access, const TreePage *parent, uint32_t position,
					const TreePage **child)
{
	if (unlikely(page_is_absent(access->shm, inner_cell(parent, position)->child)))
		expect_children(access, parent, position + 1);
	return tree_child(access, parent, position, child);
}

Status
tree_cell_compare(PageAccess *access, const TreeCell *cell, Bytes bytes, int *order)
{
	CellKey key = {.bytes = inline_key(cell).data,
				   .inline_length = (uint32_t) cell->key_inline.length,
				   .length = cell->key_length,
				   .page = cell->key_overflow_page,
				   .birth = cell->key_overflow_birth};
	TreeKey wanted = {.bytes = bytes};

	return key_compare(access, &key, &wanted, order);
}

/* ---- several keys together ---- */

/*
 * A search learns of each page only from the one above it.  So it waits for one page at a time: for the disk if the
 * data exceed the memory, and else for the processor's caches.  Both can fetch many at once.  Here all searches go
 * down level by level, and name all pages of a level before they read the first one.
 */
StaticAssert(TREE_AHEAD_KEYS <= 1 + PAGES_NEXT, "the pager hears of all pages of a level");

/* Where the search for one key has got to. */
typedef struct Descent
{
	TreeRoot at;
	const TreePage *frame; /* NULL: the page is not in a frame */
} Descent;

/* Names the children that the pager has to read.  It hears of them when the first one is asked for. */
static void
expect_absent(PageAccess *access, const Descent *descents, uint32_t count)
{
	uint64_t absent[TREE_AHEAD_KEYS];
	uint32_t found = 0;

	for (uint32_t i = 0; i < count; i++)
		if (unlikely(page_is_absent(access->shm, descents[i].at.page)))
			absent[found++] = descents[i].at.page;
	if (found > 1)
		page_expect(access, absent + 1, found - 1);
}

static void
prefetch_slots(const TreePage *page)
{
	for (uint32_t i = 0; i < page->header.used; i += CACHE_LINE / sizeof(TreeSlot))
		prefetch(&page->slots[i]);
}

/* Fetches the cells that a search for the key will probably read.  In an inner page it mostly takes the one before. */
static void
prefetch_cell(const TreePage *page, Bytes key)
{
	uint32_t low = 0;
	uint32_t high = page->header.used;

	narrow_by_head(page, key_head(key.data, key.length, page->prefix), &low, &high);
	for (uint32_t i = low - (low > 0 && !page_is_leaf(page)); i < Min(high, low + 2); i++)
	{
		prefetch(page_cell(page, i));
		prefetch((const uint8_t *) page_cell(page, i) + CACHE_LINE);
	}
}

/*
 * Waits for the pager to read the pages of one level, and prefetches from those in frames.  Copying the
 * others would be wasted, because the copies would evict each other.  Each loop only asks for what the
 * next one reads.
 */
static Status
fetch_level(PageAccess *access, uint32_t set, const Bytes *keys, Descent *descents, uint32_t count)
{
	const Shm *shm = access->shm;

	for (uint32_t i = 0; i < count; i++)
		page_prefetch(access, descents[i].at.page, 0, SEARCHED_FIRST);
	expect_absent(access, descents, count);
	for (Descent *descent = descents; descent < descents + count; descent++)
	{
		const TreePage *page;
		Status status;

		descent->frame = NULL;
		if (!page_is_resident(shm, descent->at.page) && !page_is_absent(shm, descent->at.page))
			continue;
		status = tree_page_in(access, set, descent->at.page, descent->at.birth, &page);
		if (status != RUSD_OK)
			return status;
		if (page_is_frame(shm, &page->header))
			descent->frame = page;
		prefetch_slots(page);
	}
	for (uint32_t i = 0; i < count; i++)
		if (descents[i].frame != NULL)
			prefetch_cell(descents[i].frame, keys[i]);
	return RUSD_OK;
}

static Status
descend_one(PageAccess *access, uint32_t set, Bytes key, Descent *descent)
{
	const TreePage *page = descent->frame;
	uint32_t position;
	Status status = RUSD_OK;

	if (page == NULL)
		status = tree_page_in(access, set, descent->at.page, descent->at.birth, &page);
	if (status != RUSD_OK)
		return status;
	if (page_is_leaf(page))
		return RUSD_DAMAGED;
	status = inner_search(access, page, &(TreeKey){.bytes = key}, &position);
	if (status == RUSD_OK)
		descent->at = (TreeRoot){.page = inner_cell(page, position)->child,
								 .birth = inner_cell(page, position)->birth};
	return status;
}

void
tree_fetch_ahead(PageAccess *access, TreeRoot root, const Bytes *keys, uint32_t count)
{
	Descent descents[TREE_AHEAD_KEYS];
	uint32_t set = SET_OF_ROOTS;
	const TreePage *top;

	Assert(count <= TREE_AHEAD_KEYS);
	if (count < 2 || root.page == PAGE_NONE ||
		tree_page(access, root.page, root.birth, &top) != RUSD_OK)
		return;
	for (uint32_t i = 0; i < count; i++)
		descents[i] = (Descent){.at = root};
	for (uint32_t level = top->level; level > 0; level--)
	{
		for (uint32_t i = 0; i < count; i++)
			if (descend_one(access, set, keys[i], &descents[i]) != RUSD_OK)
				return;
		set = SET_OF_LEVEL(level - 1);
		if (fetch_level(access, set, keys, descents, count) != RUSD_OK)
			return;
	}
}

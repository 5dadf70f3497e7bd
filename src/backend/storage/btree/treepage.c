/*
 * treepage.c
 *	  The cells of one page: reads them, adds one, removes one, fills a page anew.
 *
 * Any process reads.  Only the applier changes a page, and only one that no published root reaches.
 *
 * src/backend/storage/btree/treepage.c
 */
#include "rusd.h"

#include "btree_int.h"

void
inner_key(const InnerCell *cell, CellKey *key)
{
	const uint8_t *next = (const uint8_t *) cell + sizeof(InnerCell);

	key->hi = 0;
	key->lo = 0;
	if ((cell->form & FORM_NUMBERS) != 0)
	{
		memcpy(&key->hi, next, sizeof(uint64_t));
		memcpy(&key->lo, next + sizeof(uint64_t), sizeof(uint64_t));
		next += 2 * sizeof(uint64_t);
	}
	key->inline_length = cell->key_inline;
	key->length = cell->key_inline;
	key->page = PAGE_NONE;
	key->birth = 0;
	if (unlikely((cell->form & FORM_LONG_KEY) != 0))
	{
		const ChainRef *chain = (const ChainRef *) next;

		key->length = chain->length;
		key->page = chain->page;
		key->birth = chain->birth;
		next += sizeof(ChainRef);
	}
	key->bytes = next;
}

void
page_key(const TreePage *page, uint32_t position, CellKey *key)
{
	if (page_is_leaf(page))
		leaf_key(page_span(page, position), key);
	else
		inner_key(page_cell(page, position), key);
}

void
page_init(TreePage *page, uint32_t level)
{
	page->header.used = 0;
	page->level = (uint16_t) level;
	page->bottom = PAGE_BYTES;
	page->garbage = 0;
	page->prefix = 0;
}

uint32_t
page_spans(const TreePage *page, CellSpan *cells)
{
	Check(page->header.used < PAGE_CELLS_MAX);
	for (uint32_t i = 0; i < page->header.used; i++)
		cells[i] = page_span(page, i);
	return page->header.used;
}

/*
 * Sets the length of the page's prefix, and the heads of all slots, which depend on it.  Heads that
 * fall would make keys unfindable.
 */
static void
set_prefix(TreePage *page, uint32_t prefix)
{
	page->prefix = (uint16_t) prefix;
	for (uint32_t i = 0; i < page->header.used; i++)
	{
		CellKey key;

		page_key(page, i, &key);
		page->slots[i].head = key_head(key.bytes, key.inline_length, prefix);
		Check(i == 0 || page->slots[i - 1].head <= page->slots[i].head);
	}
}

/* The keys are sorted, so it is enough to compare the first and the last. */
static uint32_t
find_prefix(const TreePage *page)
{
	uint32_t first_position = page_is_leaf(page) ? 0 : 1;
	CellKey first;
	CellKey last;

	if (page->header.used <= first_position)
		return 0;
	page_key(page, first_position, &first);
	page_key(page, page->header.used - 1u, &last);
	return common_length(first.bytes, Min(first.inline_length, TREE_PREFIX_MAX), last.bytes,
						 last.inline_length);
}

void
page_extend_prefix(TreePage *page)
{
	uint32_t prefix = find_prefix(page);

	if (prefix > page->prefix)
		set_prefix(page, prefix);
}

/* Copies the cell into the gap.  The caller sets the slot's head. */
static void
page_store(TreePage *page, uint32_t position, CellSpan cell)
{
	page->bottom = (uint16_t) (page->bottom - cell.length);
	page->slots[position] =
		(TreeSlot){.offset = page->bottom, .length = cell.length & 0x7fff, .packed = cell.packed};
	/* Not memcpy(): see export_cell(). */
	memmove((uint8_t *) page + page->bottom, cell.cell, cell.length);
	page->header.used++;
}

void
page_fill(TreePage *page, uint32_t level, const CellSpan *cells, uint32_t count)
{
	page_init(page, level);
	for (uint32_t i = 0; i < count; i++)
	{
		Check(page_gap(page) >= cells[i].length + sizeof(TreeSlot));
		page_store(page, i, cells[i]);
	}
	set_prefix(page, find_prefix(page));
}

/* Moves the cells together, so that the unused bytes are in one piece. */
static void
page_compact(TreePage *page)
{
	uint8_t old[PAGE_BYTES];
	uint32_t bottom = PAGE_BYTES;

	memcpy(old + page->bottom, (uint8_t *) page + page->bottom, (size_t) PAGE_BYTES - page->bottom);
	for (uint32_t i = 0; i < page->header.used; i++)
	{
		TreeSlot *slot = &page->slots[i];

		bottom -= slot->length;
		memcpy((uint8_t *) page + bottom, old + slot->offset, slot->length);
		slot->offset = (uint16_t) bottom;
	}
	page->bottom = (uint16_t) bottom;
	page->garbage = 0;
}

bool
page_put(TreePage *page, uint32_t position, CellSpan cell)
{
	uint32_t count = page->header.used;
	uint32_t length = cell.length;
	uint32_t shared;
	CellKey key;

	/* The pager refuses a page with a longer cell. */
	Check(position <= count &&
		  length <= (page_is_leaf(page) ? leaf_cell_max(cell.packed, true) : TREE_CELL_MAX));
	if (page_gap(page) < length + sizeof(TreeSlot))
	{
		if (page_gap(page) + page->garbage < length + sizeof(TreeSlot))
			return false;
		page_compact(page);
	}
	memmove(&page->slots[position + 1], &page->slots[position],
			(count - position) * sizeof(TreeSlot));
	page_store(page, position, cell);
	if (position == 0 && !page_is_leaf(page))
	{
		/* The first cell of an inner page has no key, so the prefix says nothing about it. */
		page->slots[0].head = 0;
		return true;
	}

	page_key(page, position, &key);
	if (count > (page_is_leaf(page) ? 0u : 1u))
	{
		/* The page does not store the prefix itself.  Take it from any other key. */
		CellKey other;

		page_key(page, position == count ? count - 1 : position + 1, &other);
		shared = common_length(key.bytes, Min(key.inline_length, page->prefix), other.bytes,
							   other.inline_length);
		if (shared < page->prefix)
		{
			set_prefix(page, shared);
			return true;
		}
	}
	else
		page->prefix = (uint16_t) Min(key.inline_length, TREE_PREFIX_MAX);
	page->slots[position].head = key_head(key.bytes, key.inline_length, page->prefix);
	Check((position == 0 || page->slots[position - 1].head <= page->slots[position].head) &&
		  (position == count || page->slots[position].head <= page->slots[position + 1].head));
	return true;
}

bool
page_replace(TreePage *page, uint32_t position, CellSpan cell)
{
	uint8_t *bytes = (uint8_t *) page;
	TreeSlot *slot = &page->slots[position];
	int growth = (int) cell.length - slot->length;
	uint16_t offset = slot->offset;

	Check(position < page->header.used && cell.length <= leaf_cell_max(cell.packed, false));
	if (growth > (int) page_gap(page))
		return false;
	/* Moving the lower cells leaves no garbage, which would soon force page_compact(). */
	if (growth != 0)
	{
		memmove(bytes + page->bottom - growth, bytes + page->bottom, offset - page->bottom);
		for (uint32_t i = 0; i < page->header.used; i++)
			page->slots[i].offset -= (uint16_t) ((page->slots[i].offset <= offset) * growth);
		page->bottom = (uint16_t) (page->bottom - growth);
	}
	slot->length = cell.length & 0x7fff;
	slot->packed = cell.packed;
	memmove(bytes + slot->offset, cell.cell, cell.length);
	return true;
}

void
page_drop(TreePage *page, uint32_t position)
{
	uint32_t count = page->header.used;
	TreeSlot *slot = &page->slots[position];

	Check(position < count);
	if (slot->offset == page->bottom)
		page->bottom = (uint16_t) (page->bottom + slot->length);
	else
		page->garbage = (uint16_t) (page->garbage + slot->length);
	memmove(slot, slot + 1, (count - position - 1) * sizeof(TreeSlot));
	page->header.used--;
	if (page->header.used == 0)
		page_init(page, page->level);
}

void
page_sum(const TreePage *page, TreeWeigh weigh, TreeSum *sum)
{
	memset(sum, 0, sizeof(*sum));
	for (uint32_t i = 0; i < page->header.used; i++)
	{
		TreeSum one = {{0}};

		if (page_is_leaf(page))
			leaf_weigh(page_span(page, i), weigh, &one);
		else
			memcpy(one.weight, inner_cell(page, i)->sum, sizeof(one.weight));
		for (int w = 0; w < TREE_WEIGHTS; w++)
			sum->weight[w] += one.weight[w];
	}
}

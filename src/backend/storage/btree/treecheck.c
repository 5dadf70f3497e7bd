/*
 * treecheck.c
 *	  Checks single pages, for the pager.
 *
 * The pager calls tree_page_is_sane() for each page that it reads.  So the cells of a page in the
 * cache always lie inside the page, and readers can rely on that.  Levels, kinds and births can
 * only be checked across pages; readers do that as they go.
 *
 * src/backend/storage/btree/treecheck.c
 */
#include "rusd.h"

#include "btree_int.h"

/* Returns 0 if the lengths in the cell's head contradict each other. */
static uint32_t
inner_cell_length(const InnerCell *cell, uint32_t room)
{
	uint32_t length = sizeof(InnerCell);
	CellKey key;

	if (room < length || (cell->form & ~(FORM_LONG_KEY | FORM_NUMBERS)) != 0)
		return 0;
	length += (cell->form & FORM_NUMBERS) != 0 ? 2u * (uint32_t) sizeof(uint64_t) : 0;
	length += (cell->form & FORM_LONG_KEY) != 0 ? (uint32_t) sizeof(ChainRef) : 0;
	length += cell->key_inline;
	if (length > room || length > TREE_CELL_MAX)
		return 0;
	inner_key(cell, &key);
	if ((cell->form & FORM_LONG_KEY) != 0 &&
		(key.page == PAGE_NONE || key.length <= cell->key_inline))
		return 0;
	return length;
}

bool
tree_page_is_sane(const PageHeader *header)
{
	const TreePage *page = (const TreePage *) header;
	uint32_t cells_begin;
	uint32_t bytes = 0;
	uint32_t following = 0;

	if (header->kind == PAGE_OVERFLOW)
		return header->used > 0 && header->used <= overflow_room(header->number);
	if (page_is_half(header->number))
		return false;
	if (header->kind != PAGE_LEAF && header->kind != PAGE_INNER)
		return false;
	if ((header->kind == PAGE_LEAF) != (page->level == 0) || page->level >= TREE_DEPTH_MAX)
		return false;
	cells_begin = (uint32_t) (sizeof(TreePage) + header->used * sizeof(TreeSlot));
	if (header->used == 0 || header->used > PAGE_CELLS_MAX || page->prefix > TREE_PREFIX_MAX ||
		page->bottom < cells_begin || page->bottom > PAGE_BYTES)
		return false;
	for (uint32_t i = header->used; i-- > 0;)
	{
		const TreeSlot *slot = &page->slots[i];
		uint32_t length = slot->length;
		CellKey key;

		if (slot->offset < page->bottom || slot->offset > PAGE_BYTES ||
			slot->length > PAGE_BYTES - slot->offset)
			return false;
		if (page_is_leaf(page) ? !leaf_cell_is_sane(page_span(page, i), &following)
							   : length == 0 || slot->packed ||
									 inner_cell_length(page_cell(page, i), length) != length)
			return false;
		bytes += length;
		page_key(page, i, &key);
		if (!page_is_leaf(page) && i == 0)
			continue;
		if (key.inline_length < page->prefix ||
			slot->head != key_head(key.bytes, key.inline_length, page->prefix))
			return false;
	}
	return bytes + page->garbage == (uint32_t) PAGE_BYTES - page->bottom;
}

/*
 * tree_check.c
 *	  Checks a whole tree: keys, sums, page numbers, births and checksums.
 *
 * test/unit/tree_check.c
 */
#include "rusd.h"

#include <stdarg.h>

#include "../../src/backend/btree/btree_int.h"
#include "ipc/root.h"
#include "tree_check.h"

typedef struct TreeCheck
{
	PageAccess *access;
	TreeWeigh weigh;
	void (*visit)(void *arg, uint64_t page, uint64_t birth);
	void *arg;
	char *message;
	size_t message_size;
	/* All bytes of the most recently checked key.  The next key must be above this key. */
	uint8_t *bytes;
	TreeKey last;
	bool any;
	bool last_is_separator;
} TreeCheck;

static Status tree_check_complain(TreeCheck *check, const char *format, ...) printf_like(2, 3);

static Status
tree_check_complain(TreeCheck *check, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	vsnprintf(check->message, check->message_size, format, args);
	va_end(args);
	return RUSD_DAMAGED;
}

static Status
check_chain(TreeCheck *check, uint64_t page, uint64_t birth, uint64_t length, uint64_t parent_birth)
{
	while (length > 0)
	{
		const PageHeader *header;
		const OverflowPage *from;

		if (birth > parent_birth)
			return tree_check_complain(
				check, "overflow page %" PRIu64 " is younger than the page that points to it",
				page);
		if (page_get(check->access, page, birth, &header) != RUSD_OK)
			return tree_check_complain(check, "overflow page %" PRIu64 " cannot be read", page);
		from = (const OverflowPage *) header;
		if (header->kind != PAGE_OVERFLOW || header->used == 0 || header->used > length ||
			header->used > overflow_room(page))
			return tree_check_complain(check, "overflow page %" PRIu64 " is not one of this chain",
									   page);
		if (check->visit != NULL)
			check->visit(check->arg, page, birth);
		length -= header->used;
		if ((length == 0) != (from->next == PAGE_NONE))
			return tree_check_complain(
				check, "overflow chain ends too early or late at page %" PRIu64, page);
		if (length > 0 && (header->used != overflow_room(page) || from->next_birth != birth))
			return tree_check_complain(
				check, "overflow page %" PRIu64 " is not like the others of its chain", page);
		page = from->next;
	}
	return RUSD_OK;
}

/*
 * Each key must be above the key that was checked before it.  There is one exception: the first key
 * of a leaf may be equal to the separator that was checked before it.
 */
static Status
tree_check_order(TreeCheck *check, const TreePage *page, uint32_t position)
{
	CellKey key;
	Status status;
	int order;

	page_key(page, position, &key);
	if (check->any)
	{
		status = key_compare(check->access, &key, &check->last, &order);
		if (status != RUSD_OK)
			return tree_check_complain(check, "key %u of page %" PRIu64 " cannot be read", position,
									   page->header.number);
		if (order < 0 || (order == 0 && !(check->last_is_separator && page_is_leaf(page))))
			return tree_check_complain(check, "keys of page %" PRIu64 " are not in order at %u",
									   page->header.number, position);
	}
	/* If the page is damaged, the length may be much too large for malloc(). */
	if (key.length > check->access->shm->layout.frame_count * PAGE_BYTES)
		return tree_check_complain(check,
								   "key %u of page %" PRIu64 " is longer than all pages together",
								   position, page->header.number);
	free(check->bytes);
	check->bytes = malloc(key.length + 1);
	Check(check->bytes != NULL);
	memcpy(check->bytes, key.bytes, key.inline_length);
	if (key.page != PAGE_NONE &&
		chain_read(check->access, key.page, key.birth, check->bytes + key.inline_length,
				   key.length - key.inline_length) != RUSD_OK)
		return tree_check_complain(check, "key %u of page %" PRIu64 " cannot be read", position,
								   page->header.number);
	check->last = (TreeKey){.bytes = {check->bytes, key.length}, .hi = key.hi, .lo = key.lo};
	check->any = true;
	check->last_is_separator = !page_is_leaf(page);
	return RUSD_OK;
}

static Status
check_leaf(TreeCheck *check, const TreePage *page)
{
	for (uint32_t i = 0; i < page->header.used; i++)
	{
		TreeCell cell;
		Status status = tree_check_order(check, page, i);

		leaf_cell_view(page_span(page, i), &cell);
		if (status == RUSD_OK && cell.key_overflow_page != PAGE_NONE)
			status = check_chain(check, cell.key_overflow_page, cell.key_overflow_birth,
								 cell.key_length - cell.key_inline.length, page->header.birth);
		if (status == RUSD_OK && cell.value_overflow_page != PAGE_NONE)
			status = check_chain(check, cell.value_overflow_page, cell.value_overflow_birth,
								 cell.value_length - cell.value_inline.length, page->header.birth);
		if (status != RUSD_OK)
			return status;
	}
	return RUSD_OK;
}

static Status
tree_check_page(TreeCheck *check, const TreePage *page, TreeSum *sum)
{
	if (!tree_page_is_sane(&page->header))
		return tree_check_complain(check, "the fields of page %" PRIu64 " contradict each other",
								   page->header.number);
	if (page->header.crc != 0 && page->header.crc != page_checksum(&page->header))
		return tree_check_complain(check, "checksum of page %" PRIu64 " does not match",
								   page->header.number);
	if (check->visit != NULL)
		check->visit(check->arg, page->header.number, page->header.birth);
	page_sum(page, check->weigh, sum);
	if (page_is_leaf(page))
		return check_leaf(check, page);
	for (uint32_t i = 0; i < page->header.used; i++)
	{
		const InnerCell *cell = inner_cell(page, i);
		const TreePage *child;
		TreeSum child_sum;
		CellKey key;
		Status status = i == 0 ? RUSD_OK : tree_check_order(check, page, i);

		inner_key(cell, &key);
		if (i == 0 && (cell->form != 0 || cell->key_inline != 0))
			return tree_check_complain(check, "the first cell of inner page %" PRIu64 " has a key",
									   page->header.number);
		if (status == RUSD_OK && key.page != PAGE_NONE)
			status = check_chain(check, key.page, key.birth, key.length - key.inline_length,
								 page->header.birth);
		if (status != RUSD_OK)
			return status;
		if (cell->birth > page->header.birth)
			return tree_check_complain(
				check, "page %" PRIu64 " is younger than the page that points to it", cell->child);
		if (tree_child(check->access, page, i, &child) != RUSD_OK)
			return tree_check_complain(
				check, "page %" PRIu64 " cannot be read, or is of another level", cell->child);
		if (child->header.number != cell->child || child->header.birth != cell->birth)
			return tree_check_complain(
				check, "page %" PRIu64 " has another number or birth than its parent says",
				cell->child);
		status = tree_check_page(check, child, &child_sum);
		if (status != RUSD_OK)
			return status;
		if (memcmp(child_sum.weight, cell->sum, sizeof(cell->sum)) != 0)
			return tree_check_complain(check, "sums of page %" PRIu64 " do not match", cell->child);
	}
	return RUSD_OK;
}

Status
tree_check(PageAccess *access, TreeRoot root, TreeWeigh weigh,
		   void (*visit)(void *arg, uint64_t page, uint64_t birth), void *arg, char *message,
		   size_t message_size)
{
	TreeCheck check = {.access = access,
					   .weigh = weigh,
					   .visit = visit,
					   .arg = arg,
					   .message = message,
					   .message_size = message_size};
	const TreePage *page;
	TreeSum sum;
	Status status;

	if (root.page == PAGE_NONE)
		return RUSD_OK;
	status = tree_page(access, root.page, root.birth, &page);
	if (status != RUSD_OK)
		return tree_check_complain(&check, "root page %" PRIu64 " cannot be read", root.page);
	status = tree_check_page(&check, page, &sum);
	free(check.bytes);
	return status;
}

/*
 * treewrite.c
 *	  Inserts, changes and removes cells.
 *
 * Applier only.  An error means that a page could not be read.  The tree being built is half
 * changed then, so the node must stop.  The published tree is as before.
 *
 * src/backend/btree/treewrite.c
 */
#include "rusd.h"

#include "btree_int.h"
#include "ipc/root.h"

StaticAssert(sizeof(LeafCell) + TREE_KEY_INLINE_MAX + TREE_HEAD_MAX + sizeof(ChainRef) <=
				 TREE_CELL_MAX,
			 "a cell has room for a key, the head of a value and a chain");

static uint8_t *
put_bytes(uint8_t *out, Bytes bytes)
{
	if (bytes.length > 0)
		memcpy(out, bytes.data, bytes.length);
	return out + bytes.length;
}

static uint8_t *
put_chain(uint8_t *out, uint64_t length, uint64_t page, uint64_t birth)
{
	ChainRef chain = {.length = length, .page = page, .birth = birth};

	memcpy(out, &chain, sizeof(chain));
	return out + sizeof(chain);
}

/*
 * Refers to the end of a long key.  If the cell replaces another one of this key, it takes over that
 * one's overflow pages.
 */
static uint8_t *
put_key_chain(TreeWriter *writer, Bytes key, const TreeCell *replaced, uint8_t *out)
{
	Bytes rest = {key.data + TREE_LONG_KEY_PREFIX, key.length - TREE_LONG_KEY_PREFIX};
	uint64_t page;
	uint64_t birth;

	if (replaced != NULL)
		return put_chain(out, key.length, replaced->key_overflow_page,
						 replaced->key_overflow_birth);
	chain_write(writer, rest, &page, &birth);
	return put_chain(out, key.length, page, birth);
}

/*
 * Builds a leaf cell in `buffer` and returns its length.  Long keys and values go into chains.  If
 * `replaced` is not NULL, it is the cell of the same key that the new one replaces.
 */
static uint32_t
build_leaf(TreeWriter *writer, const TreeKey *key, const TreeValue *value, const TreeCell *replaced,
		   uint8_t *buffer)
{
	LeafCell *cell = (LeafCell *) buffer;
	uint8_t *next = buffer + sizeof(LeafCell);
	bool long_key = key->bytes.length > TREE_KEY_INLINE_MAX;
	size_t key_inline = long_key ? TREE_LONG_KEY_PREFIX : key->bytes.length;
	size_t fixed =
		sizeof(LeafCell) + key_inline + (long_key ? sizeof(ChainRef) : 0) + value->head.length;
	bool long_value = value->body.length > TREE_CELL_MAX - fixed;
	/* A long value has its first bytes here, so that its overflow pages are full. */
	size_t in_chain = long_value ? chain_share(writer, value->body.length,
											   TREE_CELL_MAX - fixed - sizeof(ChainRef))
								 : 0;
	Bytes body = {value->body.data, value->body.length - in_chain};

	*cell = (LeafCell){
		.hi = key->hi,
		.lo = key->lo,
		.key_inline = (uint16_t) key_inline,
		.value_inline = (uint16_t) (value->head.length + body.length),
		.flags = value->flags,
		.form = (uint8_t) ((long_key ? FORM_LONG_KEY : 0) | (long_value ? FORM_LONG_VALUE : 0))};
	if (long_key)
		next = put_key_chain(writer, key->bytes, replaced, next);
	if (long_value)
	{
		uint64_t page;
		uint64_t birth;

		chain_write(writer, (Bytes){value->body.data + body.length, in_chain}, &page, &birth);
		next = put_chain(next, value->head.length + value->body.length, page, birth);
	}
	next = put_bytes(next, (Bytes){key->bytes.data, key_inline});
	next = put_bytes(next, value->head);
	next = put_bytes(next, body);
	return (uint32_t) (next - buffer);
}

static void
weigh_leaf_cell(TreeWriter *writer, const void *cell, TreeSum *sum)
{
	TreeCell view;

	memset(sum, 0, sizeof(*sum));
	leaf_cell_view(cell, &view);
	writer->weigh(&view, sum);
}

/* Gives an empty tree its first leaf.  After that, path_descend() always finds a path. */
static void
plant(TreeWriter *writer)
{
	TreePage *leaf;

	if (likely(writer->root.page != PAGE_NONE))
		return;
	leaf = fresh_page(writer, 0);
	writer->root = (TreeRoot){.page = leaf->header.number, .birth = leaf->header.birth};
}

Status
tree_insert(TreeWriter *writer, const TreeKey *key, uint8_t flags, Bytes head, Bytes body)
{
	uint8_t buffer[TREE_CELL_MAX];
	TreePath path;
	TreeSum plus;
	TreeSum minus = {{0}};
	uint32_t length;
	bool equal;
	Status status;

	Check(head.length <= TREE_HEAD_MAX);
	plant(writer);
	status = path_descend(writer, key, &path, &equal);
	if (status != RUSD_OK)
		return status;
	if (equal)
	{
		TreePage *leaf = path.steps[path.depth - 1].page;
		uint32_t position = path.steps[path.depth - 1].position;

		weigh_leaf_cell(writer, page_cell(leaf, position), &minus);
		status = leaf_free_chains(writer, page_cell(leaf, position));
		if (status != RUSD_OK)
			return status;
		page_drop(leaf, position);
	}
	length = build_leaf(writer, key, &(TreeValue){flags, head, body}, NULL, buffer);
	weigh_leaf_cell(writer, buffer, &plus);
	path_change_sums(&path, &plus, &minus);
	return path_put(writer, &path, buffer, length);
}

/*
 * Checks that the key comes after all cells of the leaf at the end of the path.  If it does not,
 * returns RUSD_DAMAGED.
 */
static Status
check_behind(TreeWriter *writer, const TreePath *path, const TreeKey *key)
{
	const TreePage *leaf = path->steps[path->depth - 1].page;
	CellKey last;
	int order;
	Status status;

	if (leaf->header.used == 0)
		return RUSD_OK;
	leaf_key(page_cell(leaf, leaf->header.used - 1u), &last);
	status = key_compare(&writer->access, &last, key, &order);
	return status == RUSD_OK && order >= 0 ? RUSD_DAMAGED : status;
}

/* Finds the place behind the last cell.  The key must come after that cell. */
static Status
append_begin(TreeWriter *writer, const TreeKey *key, TreePath *path)
{
	Status status;

	plant(writer);
	status = path_descend(writer, NULL, path, NULL);
	return status == RUSD_OK ? check_behind(writer, path, key) : status;
}

static Status
append_end(TreeWriter *writer, TreePath *path, const uint8_t *cell, uint32_t length)
{
	static const TreeSum nothing;
	TreeSum plus;

	weigh_leaf_cell(writer, cell, &plus);
	path_change_sums(path, &plus, &nothing);
	return path_put(writer, path, cell, length);
}

Status
tree_append(TreeWriter *writer, const TreeKey *key, uint8_t flags, Bytes head, Bytes body)
{
	uint8_t buffer[TREE_CELL_MAX];
	TreePath path;
	Status status;

	Check(head.length <= TREE_HEAD_MAX);
	status = append_begin(writer, key, &path);
	if (status != RUSD_OK)
		return status;
	return append_end(writer, &path, buffer,
					  build_leaf(writer, key, &(TreeValue){flags, head, body}, NULL, buffer));
}

/*
 * Builds a cell that only its numbers order.  Its value ends with the overflow pages of the value of
 * `from`, unless that is NULL or has none.
 */
static uint32_t
build_record(TreeWriter *writer, const TreeKey *key, uint8_t flags, const Bytes *parts,
			 uint32_t count, const TreeCell *from, uint8_t *buffer)
{
	LeafCell *cell = (LeafCell *) buffer;
	uint8_t *next = buffer + sizeof(LeafCell);
	bool long_key = key->bytes.length > TREE_KEY_INLINE_MAX;
	bool long_value = from != NULL && from->value_overflow_page != PAGE_NONE;
	size_t key_inline = long_key ? TREE_LONG_KEY_PREFIX : key->bytes.length;
	size_t value_inline = 0;

	for (uint32_t i = 0; i < count; i++)
		value_inline += parts[i].length;
	Check(sizeof(LeafCell) + key_inline + value_inline +
			  (long_key + long_value) * sizeof(ChainRef) <=
		  TREE_RECORD_MAX);
	*cell = (LeafCell){.hi = key->hi,
					   .lo = key->lo,
					   .key_inline = (uint16_t) key_inline,
					   .value_inline = (uint16_t) value_inline,
					   .flags = flags,
					   .form = (uint8_t) (FORM_RECORD | (long_key ? FORM_LONG_KEY : 0) |
										  (long_value ? FORM_LONG_VALUE : 0))};
	if (long_key)
		next = put_key_chain(writer, key->bytes, NULL, next);
	if (long_value)
		next = put_chain(next, value_inline + from->value_length - from->value_inline.length,
						 from->value_overflow_page, from->value_overflow_birth);
	next = put_bytes(next, (Bytes){key->bytes.data, key_inline});
	for (uint32_t i = 0; i < count; i++)
		next = put_bytes(next, parts[i]);
	return (uint32_t) (next - buffer);
}

bool
tree_record_has_room(size_t key_length, size_t parts_length)
{
	bool long_key = key_length > TREE_KEY_INLINE_MAX;

	return sizeof(LeafCell) + (long_key ? TREE_LONG_KEY_PREFIX : key_length) + parts_length +
			   2 * sizeof(ChainRef) <=
		   TREE_RECORD_MAX;
}

Status
tree_append_record(TreeWriter *writer, const TreeKey *key, uint8_t flags, const Bytes *parts,
				   uint32_t count, const TreeCell *from)
{
	uint8_t buffer[TREE_RECORD_MAX];
	TreePath path;
	Status status = append_begin(writer, &(TreeKey){.hi = key->hi, .lo = key->lo}, &path);

	if (status != RUSD_OK)
		return status;
	return append_end(writer, &path, buffer,
					  build_record(writer, key, flags, parts, count, from, buffer));
}

/*
 * Finds the cell that holds the previous version of the key.  Newer versions lie before older ones,
 * so this is the cell directly after the place for the new cell.  Sets *cell to NULL if the key has
 * no previous version.  Returns RUSD_AGAIN if this leaf is not enough to find that out.
 */
static Status
find_replaced(const TreePath *path, const TreeKey *key, const LeafCell **cell)
{
	const TreePage *leaf = path->steps[path->depth - 1].page;
	uint32_t position = path->steps[path->depth - 1].position;
	CellKey found;

	*cell = NULL;
	if (position == leaf->header.used)
	{
		for (int step = 0; step < path->depth - 1; step++)
			if (path->steps[step].position + 1u < path->steps[step].page->header.used)
				return RUSD_AGAIN;
		return RUSD_OK;
	}
	leaf_key(page_cell(leaf, position), &found);
	if (found.page != PAGE_NONE)
		return RUSD_AGAIN;
	if (found.length == key->bytes.length &&
		memcmp(found.bytes, key->bytes.data, found.length) == 0)
		*cell = page_cell(leaf, position);
	return RUSD_OK;
}

Status
tree_insert_newest(TreeWriter *writer, const TreeKey *key, uint8_t flags, TreeSucceed succeed,
				   void *arg)
{
	uint8_t buffer[TREE_CELL_MAX];
	TreePath path;
	TreeSum plus;
	TreeSum minus = {{0}};
	TreeSum rest = {{0}};
	TreeCell view;
	const LeafCell *replaced;
	Bytes head, body;
	uint32_t length;
	bool equal;
	Status status;

	if (writer->root.page == PAGE_NONE || key->bytes.length > TREE_KEY_INLINE_MAX)
		return RUSD_AGAIN;
	status = path_descend(writer, key, &path, &equal);
	if (status == RUSD_OK)
		status = equal ? RUSD_AGAIN : find_replaced(&path, key, &replaced);
	if (status != RUSD_OK)
		return status;
	if (replaced != NULL)
		leaf_cell_view(replaced, &view);
	status = succeed(arg, replaced != NULL ? &view : NULL, &head, &body);
	if (status != RUSD_OK)
		return status;
	/*
	 * The new cell is built first, because `head` and `body` may lie in the page that changes next.
	 */
	length = build_leaf(writer, key, &(TreeValue){flags, head, body}, NULL, buffer);
	weigh_leaf_cell(writer, buffer, &plus);
	if (replaced != NULL)
	{
		LeafCell *cell = (LeafCell *) (uintptr_t) page_cell(path.steps[path.depth - 1].page,
															path.steps[path.depth - 1].position);

		weigh_leaf_cell(writer, cell, &minus);
		cell->flags = 0;
		weigh_leaf_cell(writer, cell, &rest);
		for (int w = 0; w < TREE_WEIGHTS; w++)
			plus.weight[w] += rest.weight[w];
	}
	path_change_sums(&path, &plus, &minus);
	return path_put(writer, &path, buffer, length);
}

/*
 * Finds the first cell with these bytes, which a search for them and the numbers 0 has led to.  Sets
 * *cell to NULL if there is none.
 */
static Status
find_first(TreeWriter *writer, const TreePath *path, const TreeKey *key, const LeafCell **cell)
{
	const TreePage *leaf = path->steps[path->depth - 1].page;
	uint32_t position = path->steps[path->depth - 1].position;
	TreeCursor next;
	TreeCell view;
	int order = 1;
	Status status = RUSD_OK;

	*cell = NULL;
	if (position < leaf->header.used)
	{
		leaf_cell_view(page_cell(leaf, position), &view);
		status = tree_cell_compare(&writer->access, &view, key->bytes, &order);
		*cell = order == 0 ? page_cell(leaf, position) : NULL;
		return status;
	}
	/*
	 * The first cell of a key never stands behind a separator that is above it.  So if the next leaf
	 * begins with this key, the tree is damaged.
	 */
	if (leaf->header.used > 0)
		status = tree_seek(&next, &writer->access, writer->root, key);
	if (status == RUSD_OK && leaf->header.used > 0)
		status = tree_cell_compare(&writer->access, &next.cell, key->bytes, &order);
	if (status == RUSD_OK && order == 0)
		return RUSD_DAMAGED;
	return status == RUSD_END ? RUSD_OK : status;
}

Status
tree_replace(TreeWriter *writer, const TreeKey *key, TreeRenew renew, void *arg)
{
	TreeKey first = {.bytes = key->bytes};
	uint8_t buffer[TREE_CELL_MAX];
	TreePath path;
	TreePage *leaf;
	uint32_t position;
	TreeSum plus;
	TreeSum minus = {{0}};
	TreeCell view;
	const LeafCell *replaced;
	TreeValue value;
	uint32_t length;
	bool equal;
	Status status;

	plant(writer);
	status = path_descend(writer, &first, &path, &equal);
	if (status == RUSD_OK)
		status = find_first(writer, &path, &first, &replaced);
	if (status != RUSD_OK)
		return status;
	if (replaced != NULL)
	{
		leaf_cell_view(replaced, &view);
		writer->weigh(&view, &minus);
		Check(key->hi < view.hi || (key->hi == view.hi && key->lo < view.lo));
	}
	status = renew(arg, replaced != NULL ? &view : NULL, &value);
	if (status != RUSD_OK)
		return status;
	Check(value.head.length <= TREE_HEAD_MAX);
	/* The new cell is built first, because the value may lie in the page that changes next. */
	length = build_leaf(writer, key, &value, replaced != NULL ? &view : NULL, buffer);
	weigh_leaf_cell(writer, buffer, &plus);
	path_change_sums(&path, &plus, &minus);
	leaf = path.steps[path.depth - 1].page;
	position = path.steps[path.depth - 1].position;
	if (replaced != NULL && leaf->slots[position].length == length)
	{
		memcpy((uint8_t *) leaf + leaf->slots[position].offset, buffer, length);
		return RUSD_OK;
	}
	if (replaced != NULL)
		page_drop(leaf, position);
	return path_put(writer, &path, buffer, length);
}

Status
tree_renew_root(TreeWriter *writer)
{
	TreePath path = {.depth = 1};
	const TreePage *page;
	Status status;

	if (likely(writer->root.page == PAGE_NONE ||
			   space_root(writer->space) - writer->root.birth <= TREE_ROOT_AGE_MAX))
		return RUSD_OK;
	status = tree_page(&writer->access, writer->root.page, writer->root.birth, &page);
	if (status != RUSD_OK)
		return status;
	path.steps[0].page = (TreePage *) (uintptr_t) page;
	path_make_writable(writer, &path);
	return RUSD_OK;
}

/*
 * Finds a cell to change it in place, and its weights.  After the change, end_change() must be called.
 */
static Status
begin_change(TreeWriter *writer, const TreeKey *key, TreePath *path, LeafCell **cell,
			 TreeSum *minus)
{
	bool equal = false;
	Status status;

	if (writer->root.page == PAGE_NONE)
		return RUSD_NOT_FOUND;
	status = path_descend(writer, key, path, &equal);
	if (status != RUSD_OK || !equal)
		return status != RUSD_OK ? status : RUSD_NOT_FOUND;
	*cell = (LeafCell *) (uintptr_t) page_cell(path->steps[path->depth - 1].page,
											   path->steps[path->depth - 1].position);
	weigh_leaf_cell(writer, *cell, minus);
	return RUSD_OK;
}

static void
end_change(TreeWriter *writer, TreePath *path, const LeafCell *cell, const TreeSum *minus)
{
	TreeSum plus;

	weigh_leaf_cell(writer, cell, &plus);
	path_change_sums(path, &plus, minus);
}

Status
tree_set_flags(TreeWriter *writer, const TreeKey *key, uint8_t flags)
{
	TreePath path;
	TreeSum minus;
	LeafCell *cell;
	Status status = begin_change(writer, key, &path, &cell, &minus);

	if (status != RUSD_OK)
		return status;
	cell->flags = flags;
	end_change(writer, &path, cell, &minus);
	return RUSD_OK;
}

Status
tree_overwrite(TreeWriter *writer, const TreeKey *key, size_t offset, Bytes bytes)
{
	TreePath path;
	TreeSum minus;
	LeafCell *cell;
	TreeCell view;
	Status status = begin_change(writer, key, &path, &cell, &minus);

	if (status != RUSD_OK)
		return status;
	leaf_cell_view(cell, &view);
	if (view.value_inline.length < offset + bytes.length)
		return RUSD_DAMAGED;
	memcpy((uint8_t *) (uintptr_t) inline_value(&view).data + offset, bytes.data, bytes.length);
	end_change(writer, &path, cell, &minus);
	return RUSD_OK;
}

Status
tree_shorten(TreeWriter *writer, const TreeKey *key, size_t length)
{
	uint8_t buffer[TREE_RECORD_MAX];
	LeafCell *shorter = (LeafCell *) buffer;
	uint8_t *next = buffer + sizeof(LeafCell);
	TreePath path;
	TreePage *leaf;
	uint32_t position;
	TreeSum minus;
	TreeSum plus;
	LeafCell *cell;
	TreeCell view;
	Status status = begin_change(writer, key, &path, &cell, &minus);

	if (status != RUSD_OK)
		return status;
	leaf_cell_view(cell, &view);
	if (view.value_inline.length < length)
		return RUSD_DAMAGED;
	*shorter = *cell;
	shorter->value_inline = (uint16_t) length;
	shorter->form &= (uint8_t) ~FORM_LONG_VALUE;
	if (view.key_overflow_page != PAGE_NONE)
		next = put_chain(next, view.key_length, view.key_overflow_page, view.key_overflow_birth);
	next = put_bytes(next, inline_key(&view));
	next = put_bytes(next, (Bytes){inline_value(&view).data, length});
	if (view.value_overflow_page != PAGE_NONE)
		status = chain_free(writer, view.value_overflow_page, view.value_overflow_birth,
							view.value_length - view.value_inline.length);
	if (status != RUSD_OK)
		return status;
	weigh_leaf_cell(writer, buffer, &plus);
	path_change_sums(&path, &plus, &minus);
	leaf = path.steps[path.depth - 1].page;
	position = path.steps[path.depth - 1].position;
	page_drop(leaf, position);
	Check(page_put(leaf, position, buffer, (uint32_t) (next - buffer)));
	return path_settle(writer, &path);
}

Status
tree_delete(TreeWriter *writer, const TreeKey *key)
{
	TreePath path;
	TreeSum plus = {{0}};
	TreeSum minus;
	bool equal = false;
	const void *cell;
	Status status;

	if (writer->root.page == PAGE_NONE)
		return RUSD_NOT_FOUND;
	status = path_descend(writer, key, &path, &equal);
	if (status != RUSD_OK || !equal)
		return status != RUSD_OK ? status : RUSD_NOT_FOUND;
	cell = page_cell(path.steps[path.depth - 1].page, path.steps[path.depth - 1].position);
	weigh_leaf_cell(writer, cell, &minus);
	path_change_sums(&path, &plus, &minus);
	status = leaf_free_chains(writer, cell);
	if (status != RUSD_OK)
		return status;
	return path_drop(writer, &path);
}

uint64_t
tree_insert_pages(const TreeWriter *writer)
{
	PageAccess access = writer->access;
	const TreePage *page;
	uint64_t levels = TREE_DEPTH_MAX;

	if (writer->root.page == PAGE_NONE)
		return 1;
	if (tree_page(&access, writer->root.page, writer->root.birth, &page) == RUSD_OK)
		levels = page->level + 1u;
	/* Each page of the path may be copied and split, and there may be a new root. */
	return 2 * levels + 1;
}

/*
 * treeverify.c
 *	  Checks the invariants that span pages: [btree-1] to [btree-5].
 *
 * For offline tools.  A page is used only if all of it agrees with its parent.  Otherwise the
 * parent's separators and sums describe what is missing.
 *
 * src/backend/storage/btree/treeverify.c
 */
#include "rusd.h"

#include "base/utils/arena.h"
#include "btree_int.h"
#include "storage/btree/verify.h"

/* A page that has been read, with what its parent says about it. */
typedef struct Subtree
{
	TreeFault fault;
	const TreePage *page; /* a private copy, because deeper reads evict cached ones */
	TreeKey *keys;        /* of its cells */
	bool *key_is_lost;
	uint64_t rank;
	Arena arena;
} Subtree;

int
tree_key_order(const TreeKey *a, const TreeKey *b)
{
	int order = compare_bytes(a->bytes, b->bytes);

	if (order != 0)
		return order;
	if (a->hi != b->hi)
		return a->hi < b->hi ? -1 : 1;
	return (a->lo > b->lo) - (a->lo < b->lo);
}

/* Returns a defect and sets *number to its page, or returns NULL. */
static const char *
verify_chain(TreeVerifier *verifier, uint64_t *number, uint64_t birth, uint64_t length)
{
	while (*number != PAGE_NONE)
	{
		const PageHeader *header;
		const OverflowPage *page;
		const char *defect = verifier->read(verifier, *number, birth, &header);

		if (defect != NULL)
			return defect;
		page = (const OverflowPage *) header;
		if (header->kind != PAGE_OVERFLOW || header->used != Min(length, overflow_room(*number)))
			return "invalid overflow page";
		length -= header->used;
		if (length == 0)
			return NULL;
		if (page->next == PAGE_NONE || page->next_birth != birth)
			return "invalid link between overflow pages";
		*number = page->next;
	}
	return NULL;
}

/* Fills tree->keys[position].  An unreadable long key is reported with the bounds of its page. */
static Status
verify_load_key(TreeVerifier *verifier, Subtree *tree, uint32_t position)
{
	TreeFault fault = tree->fault;
	CellKey key;
	uint8_t *bytes;

	page_key(tree->page, position, &key);
	tree->keys[position] = (TreeKey){{key.bytes, key.inline_length}, key.hi, key.lo};
	if (key.page == PAGE_NONE)
		return RUSD_OK;
	fault.page = key.page;
	fault.may_be_inner = false;
	fault.defect = verify_chain(verifier, &fault.page, key.birth, key.length - key.inline_length);
	tree->key_is_lost[position] = fault.defect != NULL;
	if (fault.defect != NULL)
		return verifier->fault(verifier, &fault);
	bytes = arena_alloc(&tree->arena, key.length);
	if (bytes == NULL)
		return RUSD_NO_MEMORY;
	tree->keys[position].bytes = (Bytes){bytes, key.length};
	return chain_read(verifier->access, key.page, key.birth,
					  mempcpy(bytes, key.bytes, key.inline_length), key.length - key.inline_length);
}

static bool
keys_ascend(const Subtree *tree)
{
	const TreeKey *previous = tree->fault.from;
	int order_max = 0; /* the first key may equal the separator */

	for (uint32_t i = page_is_leaf(tree->page) ? 0 : 1; i < tree->page->header.used; i++)
	{
		if (tree->key_is_lost[i])
			continue;
		if (previous != NULL && tree_key_order(previous, &tree->keys[i]) > order_max)
			return false;
		previous = &tree->keys[i];
		order_max = -1;
	}
	return previous == NULL || tree->fault.to == NULL ||
		   tree_key_order(previous, tree->fault.to) < 0;
}

static Status
verify_cell(TreeVerifier *verifier, Subtree *tree, uint32_t position)
{
	const PageHeader *leaf = &tree->page->header;
	const TreeKey *key = &tree->keys[position];
	TreeKey next = {key->bytes, key->hi + (key->lo == UINT64_MAX), key->lo + 1};
	TreeSum sum;
	TreeFault fault = {.from = key, .to = &next, .sum = &sum};
	uint64_t rank = tree->rank;
	TreeCell cell;
	Status status = tree_cell_at(verifier->access, leaf->number, leaf->birth, position, &cell);

	if (status != RUSD_OK)
		return status;
	leaf_weigh(page_span(tree->page, position), verifier->weigh, &sum);
	tree->rank += sum.weight[0];
	if (tree->key_is_lost[position])
		return RUSD_OK;
	/* The key of a record does not count for the order, so its chain has not been read yet. */
	fault.page = key->bytes.length == 0 ? cell.key_overflow_page : PAGE_NONE;
	fault.defect = verify_chain(verifier, &fault.page, cell.key_overflow_birth,
								cell.key_length - cell.key_inline.length);
	if (fault.defect == NULL)
	{
		fault.page = cell.value_overflow_page;
		fault.defect = verify_chain(verifier, &fault.page, cell.value_overflow_birth,
									cell.value_length - cell.value_inline.length);
	}
	return fault.defect != NULL ? verifier->fault(verifier, &fault)
								: verifier->cell(verifier, &cell, rank);
}

static Status verify_subtree(TreeVerifier *verifier, Subtree *tree, const TreePage *parent,
							 uint64_t birth);

static Status
verify_child(TreeVerifier *verifier, Subtree *tree, uint32_t position)
{
	const InnerCell *cell = inner_cell(tree->page, position);
	bool has_from = position > 0 && !tree->key_is_lost[position];
	bool has_to = position + 1u < tree->page->header.used && !tree->key_is_lost[position + 1];
	TreeSum sum = {{cell->sum[0], cell->sum[1], cell->sum[2]}};
	Subtree child = {.fault = {.page = cell->child,
							   .from = has_from ? &tree->keys[position] : tree->fault.from,
							   .to = has_to ? &tree->keys[position + 1] : tree->fault.to,
							   .sum = &sum,
							   .may_be_inner = tree->page->level > 1},
					 .rank = tree->rank};

	tree->rank += sum.weight[0];
	return verify_subtree(verifier, &child, tree->page, cell->birth);
}

static const char *
disagreement(const TreeVerifier *verifier, const Subtree *tree, const TreePage *page,
			 const TreePage *parent)
{
	TreeSum sum;

	if (page->header.kind == PAGE_OVERFLOW || (parent != NULL && page->level + 1 != parent->level))
		return "wrong level in the tree";
	if (parent == NULL)
		return NULL;
	if (page->header.birth > parent->header.birth)
		return "the page is younger than its parent";
	page_sum(page, verifier->weigh, &sum);
	return memcmp(&sum, tree->fault.sum, sizeof(sum)) == 0
			   ? NULL
			   : "the sums do not match the parent page";
}

static Status
verify_load_page(TreeVerifier *verifier, Subtree *tree, const PageHeader *header)
{
	void *copy = arena_alloc(&tree->arena, PAGE_BYTES);
	Status status = RUSD_OK;

	tree->keys = arena_alloc(&tree->arena, header->used * sizeof(TreeKey));
	tree->key_is_lost = arena_zalloc(&tree->arena, header->used * sizeof(bool));
	if (copy == NULL || tree->keys == NULL || tree->key_is_lost == NULL)
		return RUSD_NO_MEMORY;
	tree->page = memcpy(copy, header, PAGE_BYTES);
	for (uint32_t i = 0; i < tree->page->header.used && status == RUSD_OK; i++)
		status = verify_load_key(verifier, tree, i);
	if (status == RUSD_OK && !keys_ascend(tree))
		tree->fault.defect = "the keys are out of order";
	return status;
}

/* Levels fall by one, so the recursion is at most TREE_DEPTH_MAX deep. */
static Status
verify_subtree(TreeVerifier *verifier, Subtree *tree, const TreePage *parent, uint64_t birth)
{
	const PageHeader *header = NULL;
	Status status = RUSD_OK;

	tree->fault.defect = verifier->read(verifier, tree->fault.page, birth, &header);
	if (tree->fault.defect == NULL)
		tree->fault.defect = disagreement(verifier, tree, (const TreePage *) header, parent);
	if (tree->fault.defect == NULL)
		status = verify_load_page(verifier, tree, header);
	if (status == RUSD_OK && tree->fault.defect != NULL)
		status = verifier->fault(verifier, &tree->fault);
	else
		for (uint32_t i = 0; status == RUSD_OK && i < tree->page->header.used; i++)
			status = page_is_leaf(tree->page) ? verify_cell(verifier, tree, i)
											  : verify_child(verifier, tree, i);
	arena_destroy(&tree->arena);
	return status;
}

Status
tree_verify(TreeVerifier *verifier, TreeRoot root)
{
	Subtree tree = {.fault = {.page = root.page, .may_be_inner = true}};

	return root.page == PAGE_NONE ? RUSD_OK : verify_subtree(verifier, &tree, NULL, root.birth);
}

/*
 * rangetree.h
 *	  A balanced tree of key ranges that finds all ranges with a given key.
 *
 * Each node knows the highest end of all ranges below it.  Both sides of interest.h use the tree,
 * and so does a backend to find its watches.  The caller must allocate the nodes: its own struct
 * begins with a RangeNode.
 *
 * src/include/base/ipc/rangetree.h
 */
#ifndef IPC_RANGETREE_H
#define IPC_RANGETREE_H

#include "base/ipc/interest.h"

typedef struct RangeNode
{
	InterestRange range;
	struct RangeNode *child[2]; /* [0]: lower ranges, [1]: higher ones */
	/* The highest end among the ranges of this node and of all nodes below it. */
	const InterestBound *highest;
	int32_t height;
	uint32_t place; /* for the caller */
} RangeNode;

static inline int
bound_compare(const InterestBound *a, const InterestBound *b)
{
	return memcmp(a, b, sizeof(*a));
}

/*
 * Makes a bound from the first `limit` bytes of a key.  A range that was cut to `limit` bytes
 * contains the key if it contains this bound.
 */
extern void bound_of_key(Bytes key, uint32_t limit, InterestBound *bound);
/*
 * Makes a range from [key, range_end) (KV-20 to KV-23), and cuts its bounds to `limit` bytes.
 * Because of the cut the range may contain more keys, but never fewer.
 */
extern void range_cut(Bytes key, Bytes range_end, uint32_t limit, InterestRange *range);

extern RangeNode *range_find(RangeNode *tree, const InterestRange *range);
/* Both return the new root.  The tree must not have two equal ranges. */
extern RangeNode *range_insert(RangeNode *tree, RangeNode *node);
extern RangeNode *range_remove(RangeNode *tree, RangeNode *node);

#endif /* IPC_RANGETREE_H */

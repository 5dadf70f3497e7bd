/*
 * verify.h
 *	  Checks a whole tree, like PostgreSQL's amcheck, and continues after each fault.
 *
 * src/include/storage/btree/verify.h
 */
#ifndef BTREE_VERIFY_H
#define BTREE_VERIFY_H

#include "storage/btree/btree.h"

/* A part of the tree whose cells were not all visited. */
typedef struct TreeFault
{
	uint64_t page;
	const char *defect;
	const TreeKey *from; /* NULL: no bound */
	const TreeKey *to;   /* exclusive; NULL: no bound */
	const TreeSum *sum;  /* of all cells between the bounds; NULL: unknown */
	bool may_be_inner;   /* intact leaves may lie below it */
} TreeFault;

typedef struct TreeVerifier TreeVerifier;
struct TreeVerifier
{
	PageAccess *access;
	TreeWeigh weigh;
	/*
	 * Gets a verified page, or returns its defect.  It must refuse a page that it has returned before,
	 * which bounds the walk.
	 */
	const char *(*read)(TreeVerifier *self, uint64_t number, uint64_t birth,
						const PageHeader **page);
	/* Called in key order for each intact cell.  `rank` is the sum of weight[0] before it. */
	Status (*cell)(TreeVerifier *self, const TreeCell *cell, uint64_t rank);
	Status (*fault)(TreeVerifier *self, const TreeFault *fault);
};

extern int tree_key_order(const TreeKey *a, const TreeKey *b);
/* Checks levels, births, key order, separators, sums and overflow chains. */
extern Status tree_verify(TreeVerifier *verifier, TreeRoot root);

#endif /* BTREE_VERIFY_H */

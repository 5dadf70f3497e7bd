/*
 * sort.h
 *	  External merge sort that keeps one item per key: the one with the highest rank.
 *
 * src/include/backup/restore/sort.h
 */
#ifndef RESTORE_SORT_H
#define RESTORE_SORT_H

#include "storage/btree/btree.h"

/* The memory of a sort while items are added. */
#define SORT_RUN_BYTES ((size_t) 16 << 20)

typedef struct Sort Sort;

/* It is valid until the next call for its sort.  The value is aligned to 8 bytes. */
typedef struct SortItem
{
	TreeKey key;
	uint64_t rank;
	Bytes value;
} SortItem;

/* Puts its temporary file into `directory`, or into memory if that is NULL.  Fails with errno. */
extern Sort *sort_create(const char *directory, size_t run_bytes);
extern void sort_destroy(Sort *sort);
/* Copies an item whose value consists of `count` parts.  Among equal ranks, the first item wins. */
extern Status sort_add(Sort *sort, const TreeKey *key, uint64_t rank, const Bytes *parts,
					   size_t count);
/* Must come between adding and reading.  More items may be added later. */
extern Status sort_finish(Sort *sort);
/* Like sort_finish(), but also frees the disk space of duplicates, by copying the other items. */
extern Status sort_compact(Sort **sort);
/* Returns the size of all keys and values, including duplicates. */
extern uint64_t sort_bytes(const Sort *sort);
/* Returns the first item at or after `key`, or NULL.  Reading is sequential, so seek forwards. */
extern const SortItem *sort_seek(Sort *sort, const TreeKey *key);
extern const SortItem *sort_next(Sort *sort);

#endif /* RESTORE_SORT_H */

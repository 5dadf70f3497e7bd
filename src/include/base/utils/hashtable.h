/*
 * hashtable.h
 *	  An intrusive hash table with separate chaining.  The caller hashes and compares the keys.
 *
 * src/include/base/utils/hashtable.h
 */
#ifndef UTILS_HASHTABLE_H
#define UTILS_HASHTABLE_H

#include "base/utils/arena.h"

#define HASH_BUCKETS_INLINE 8

/* Make it the first member of the element, so that a cast leads from one to the other. */
typedef struct HashNode
{
	struct HashNode *next;
	uint32_t hash;
} HashNode;

/* Must not be copied.  An empty table holds no memory, so it needs no destructor. */
typedef struct HashTable
{
	MemoryBudget *budget; /* NULL: unlimited */
	HashNode **buckets;
	uint32_t size; /* of `buckets`; a power of two */
	uint32_t count;
	HashNode *inline_buckets[HASH_BUCKETS_INLINE];
} HashTable;

extern void hash_table_init(HashTable *table, MemoryBudget *budget);
/* Cannot fail: without memory for more buckets, the chains get longer. */
extern void hash_table_insert(HashTable *table, HashNode *node, uint32_t hash);
extern void hash_table_remove(HashTable *table, HashNode *node);

/* Returns the first node of the chain that has all nodes with this hash, among others. */
static inline HashNode *
hash_table_chain(const HashTable *table, uint32_t hash)
{
	return table->buckets[hash & (table->size - 1)];
}

#endif /* UTILS_HASHTABLE_H */

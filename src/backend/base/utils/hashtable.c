/*
 * hashtable.c
 *	  An intrusive hash table with separate chaining, which keeps its load factor between 1/8 and 1.
 *
 * src/backend/base/utils/hashtable.c
 */
#include "rusd.h"

#include "base/utils/hashtable.h"

#define SHRINK_DIVISOR 8

void
hash_table_init(HashTable *table, MemoryBudget *budget)
{
	*table = (HashTable){
		.budget = budget, .buckets = table->inline_buckets, .size = HASH_BUCKETS_INLINE};
}

static void
hash_table_link(HashTable *table, HashNode *node)
{
	HashNode **head = &table->buckets[node->hash & (table->size - 1)];

	node->next = *head;
	*head = node;
}

static HashNode **
hash_table_buckets(HashTable *table, uint32_t size)
{
	HashNode **buckets;

	if (size == HASH_BUCKETS_INLINE)
		return memset(table->inline_buckets, 0, sizeof(table->inline_buckets));
	if (table->budget != NULL && !table->budget->take(table->budget, size * sizeof(HashNode *)))
		return NULL;
	buckets = calloc(size, sizeof(HashNode *));
	if (buckets == NULL && table->budget != NULL)
		table->budget->give(table->budget, size * sizeof(HashNode *));
	return buckets;
}

/* Does nothing if there is no memory. */
static void
hash_table_resize(HashTable *table, uint32_t size)
{
	HashNode **old = table->buckets, **buckets = hash_table_buckets(table, size);
	uint32_t old_size = table->size;

	Assert(size != old_size);
	if (buckets == NULL)
		return;
	table->buckets = buckets;
	table->size = size;
	for (uint32_t i = 0; i < old_size; i++)
		for (HashNode *node = old[i], *next; node != NULL; node = next)
		{
			next = node->next;
			hash_table_link(table, node);
		}
	if (old == table->inline_buckets)
		return;
	free(old);
	if (table->budget != NULL)
		table->budget->give(table->budget, old_size * sizeof(HashNode *));
}

void
hash_table_insert(HashTable *table, HashNode *node, uint32_t hash)
{
	if (++table->count > table->size)
		hash_table_resize(table, 2 * table->size);
	node->hash = hash;
	hash_table_link(table, node);
}

void
hash_table_remove(HashTable *table, HashNode *node)
{
	HashNode **link = &table->buckets[node->hash & (table->size - 1)];

	Assert(table->count > 0);
	while (*link != node)
		link = &(*link)->next;
	*link = node->next;
	if (--table->count < table->size / SHRINK_DIVISOR && table->size > HASH_BUCKETS_INLINE)
		hash_table_resize(table, table->count == 0 ? HASH_BUCKETS_INLINE : table->size / 2);
}

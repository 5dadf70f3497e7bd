/*
 * item.h
 *	  One version of a key, and the state of its encoding, for readers that embed either in a struct of their own.
 *
 * src/include/storage/store/item.h
 */
#ifndef STORE_ITEM_H
#define STORE_ITEM_H

#include "storage/btree/btree.h"

/* One version of a key.  It is valid as long as the snapshot. */
typedef struct RangeItem
{
	TreeCell cell;
	int64_t create_revision, mod_revision, version, lease;
	uint64_t value_length;
	uint32_t value_offset; /* of the client's value within that of the cell */
} RangeItem;

typedef enum ItemForm
{
	ITEM_FULL,
	ITEM_KEYS,      /* keys_only: without value and lease (KV-38) */
	ITEM_KEYS_LEASE /* keys_only sorted by VALUE: without value, with lease (KV-38) */
} ItemForm;

/* The largest group of small fields has four tags and four numbers: at most 44 bytes. */
#define ITEM_SMALL_BYTES 64

/* Only encode.c uses the fields. */
typedef struct ItemEncoder
{
	RangeItem item;
	ItemForm form;
	uint32_t part;   /* ItemPart in encode.c */
	uint64_t offset; /* of the next byte in that part */
	uint32_t small_length;
	TreeHint hint;
	uint8_t small[ITEM_SMALL_BYTES];
} ItemEncoder;

#endif /* STORE_ITEM_H */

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
	uint64_t value_length; /* as the client wrote it */
	uint32_t value_offset; /* of the stored value within that of the cell */
	bool is_compressed;
} RangeItem;

/* No value is longer than this multiple of its stored length, which bounds the size of a backup. */
#define COMPRESSION_RATIO_MAX 16

/* The start of a frame of a compressed value. */
typedef struct FramePlace
{
	uint64_t original; /* offset in the client's value */
	uint64_t stored;   /* offset in the stored value */
	TreeHint hint;
} FramePlace;

/* Zero at first.  Only compress.c uses the fields. */
typedef struct ValueReader
{
	FramePlace frame;
	FramePlace next;
	uint64_t ticket; /* under which the decoder may still have the frame; 0: none */
} ValueReader;

/*
 * Reads a part of the client's value, however it is stored.  `offset` is 0 for a new reader, and
 * otherwise the end of the last part that was read successfully.  Returns RUSD_DAMAGED for a corrupt
 * frame, and RUSD_NO_MEMORY if the decoder cannot be allocated.
 */
extern Status value_read(PageAccess *access, const RangeItem *item, uint64_t offset, void *buffer,
						 uint64_t length, ValueReader *reader);
/* Frees this process's decoder.  Readers remain valid. */
extern void store_drop_decoder(void);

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
	TreeHint hint; /* for the key */
	ValueReader value;
	uint8_t small[ITEM_SMALL_BYTES];
} ItemEncoder;

#endif /* STORE_ITEM_H */

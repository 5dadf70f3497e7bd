/*
 * transfer_int.h
 *	  Declarations that the files of transfer/ share.
 *
 * src/backend/storage/transfer/transfer_int.h
 */
#ifndef TRANSFER_INT_H
#define TRANSFER_INT_H

#include "storage/pagecache/space.h"
#include "storage/transfer/transfer.h"

/* This file is written last.  When it exists the snapshot is complete. */
#define INCOMING_SNAPSHOT_NAME "incoming/snapshot"

static inline size_t
incoming_bytes(uint64_t bits)
{
	return sizeof(TransferIncoming) + map_words(bits) * sizeof(uint64_t);
}

/* A block of the map is as long as a page, and has a bit for each of this many pages. */
#define MAP_BLOCK_PAGES (PAGE_BYTES * 8)

static inline uint64_t
map_blocks(uint64_t bits)
{
	return (bits + MAP_BLOCK_PAGES - 1) / MAP_BLOCK_PAGES;
}

/* The number of bytes before the first page of the stream: the header, the map of pages, and that of halves. */
static inline uint64_t
stream_head_bytes(const TransferHeader *header)
{
	uint64_t pages = header->root.pages_end;
	uint64_t halves = header->version == TRANSFER_VERSION_HALVES ? 2 * pages : 0;

	return sizeof(*header) + (map_blocks(pages) + map_blocks(halves)) * PAGE_BYTES;
}

static inline uint64_t
stream_bytes(const TransferHeader *header)
{
	return stream_head_bytes(header) + header->page_count * PAGE_BYTES;
}

/* Returns whether the receiver already has this page, because `base` covers it. */
static inline bool
base_has(const TransferBase *base, uint64_t number, uint64_t birth)
{
	return number < base->below && birth <= base->root;
}

/* TransferChunk.digest, from the sum of tree_pointer_hash() over all pages and halves. */
static inline uint32_t
stream_digest(uint64_t sum)
{
	return (uint32_t) sum | 1;
}

/* In send.c.  Computes the checksum of a header. */
extern uint32_t header_checksum(const TransferHeader *header);

#endif /* TRANSFER_INT_H */

/*
 * leaseindex.h
 *	  The lease index: a sorted set of entries, each with a lease and the prefix of an attached key.
 *
 * src/backend/storage/store/system/leaseindex.h
 */
#ifndef SYSTEM_LEASEINDEX_H
#define SYSTEM_LEASEINDEX_H

#include "storage/store/lease.h"

/* Entries are ordered by their unsigned lease id, and then by their prefix. */
typedef struct LeasePosition
{
	uint64_t lease;
	Bytes prefix;
	bool is_behind; /* all entries of the lease */
} LeasePosition;

/* The position of a range end.  An empty one is no bound. */
static inline LeasePosition
lease_position_end(int64_t lease, Bytes end)
{
	return (LeasePosition){(uint64_t) lease, end, end.length == 0};
}

static inline const LeaseEntry *
lease_index_entry(const LeaseCursor *cursor)
{
	return &cursor->entries[cursor->at];
}

static inline size_t
lease_prefix_length(const LeaseEntry *entry)
{
	return (size_t) entry->shared + entry->end - entry->suffix;
}

static inline size_t
common_prefix_length(Bytes a, Bytes b)
{
	size_t limit = Min(a.length, b.length);
	size_t length = 0;

	while (length + sizeof(uint64_t) <= limit &&
		   memcmp(a.data + length, b.data + length, sizeof(uint64_t)) == 0)
		length += sizeof(uint64_t);
	while (length < limit && a.data[length] == b.data[length])
		length++;
	return length;
}

/* ---- any process with a snapshot; RUSD_END means that there is no such entry ---- */
/* Goes to the first entry that is not below the position. */
extern Status lease_index_seek(LeaseCursor *cursor, const Snapshot *snapshot,
							   LeasePosition position);
extern Status lease_index_next(LeaseCursor *cursor);
/* Goes to the entry of a key that is attached to the lease, unless the lease has no entries. */
extern Status lease_index_find(LeaseCursor *cursor, const Snapshot *snapshot, int64_t lease,
							   Bytes key);
/* Counts the entries below the position, and all records of the tables before the index. */
extern Status lease_index_rank(const Snapshot *snapshot, LeasePosition position, uint64_t *rank);
extern Status lease_index_seek_rank(LeaseCursor *cursor, const Snapshot *snapshot, uint64_t rank);
/* Copies the current entry's prefix, or its first `size` bytes. */
extern Status lease_index_prefix(const LeaseCursor *cursor, uint8_t *buffer, size_t size,
								 Bytes *prefix);

/* ---- applier; each function invalidates all cursors ---- */
extern Status lease_index_add(Store *store, LeasePosition position, size_t key_length);
extern Status lease_index_remove(Store *store, const LeaseCursor *cursor);
/* The bounds must be as short as those of a clearing. */
extern Status lease_index_remove_between(Store *store, LeasePosition from, LeasePosition end);

#endif /* SYSTEM_LEASEINDEX_H */

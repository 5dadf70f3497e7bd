/*
 * lease.h
 *	  Reads leases and their attached keys from the system tree, for any process with a snapshot.
 *
 * Whoever needs only the leases finds them faster in the table of ipc/leases.h.
 *
 * src/include/storage/store/lease.h
 */
#ifndef STORE_LEASE_H
#define STORE_LEASE_H

#include "base/ipc/leases.h"
#include "storage/store/system.h"

/* The longest TTL that a client may ask for, in seconds (LEASE-2). */
#define LEASE_TTL_MAX INT64_C(9000000000)

#define LEASE_TABLE_BYTES 32

/*
 * Estimates how many pages it takes to revoke the lease.  Counts a page for each of its keys.
 * `pages_used` is RootState.pages_used of the newest root.
 */
extern uint64_t lease_revoke_pages(const Shm *shm, const LeaseState *lease, uint64_t pages_used);

/*
 * *hands becomes a number that changes whenever a user other than `user` attaches a key to the
 * lease.  It is 0 if no other user has attached one.
 *
 * A user who attaches a key to a lease, or revokes the lease, must be allowed to write all keys of
 * the lease (AUTH-60).  A backend checks that in this snapshot, and puts *hands into the entry
 * (OpHeader.target, EntryLeaseJudged).  The applier refuses the entry if the number has changed
 * since.
 */
extern Status lease_hands(const Snapshot *snapshot, int64_t lease, uint32_t user, uint32_t *hands);

/* Walks over all leases, by ascending unsigned ids.  system_next() goes to the next one. */
extern Status lease_first_record(RecordWalk *walk, const Snapshot *snapshot);
extern Status lease_read_record(const RecordWalk *walk, LeaseState *lease);

#define LEASE_BLOCK_ENTRIES 64

/* A decoded entry of the lease index (store/system/leaseindex.c). */
typedef struct LeaseEntry
{
	uint64_t lease;
	uint32_t key_length;
	uint32_t shared; /* leading bytes of its prefix that are those of the previous entry */
	uint16_t suffix; /* the other bytes are at [suffix, end) of the block */
	uint16_t end;
} LeaseEntry;

typedef struct LeaseCursor
{
	TreeCursor tree; /* at a block */
	uint32_t count;
	uint32_t at;                                 /* from 1 to count */
	LeaseEntry entries[LEASE_BLOCK_ENTRIES + 1]; /* [0] is the block's fence */
} LeaseCursor;

/* Do not move or copy this struct: `walk` points to `table`. */
typedef struct LeaseKeys
{
	int64_t lease;
	bool is_indexed; /* its keys are in the lease index, not in a table of their own */
	char table[LEASE_TABLE_BYTES];
	union
	{
		RecordWalk walk;
		LeaseCursor cursor;
	};
	TreeRoot key_index; /* has the bytes that the lease index omits */
	uint64_t key_length;
} LeaseKeys;

/* Both functions return RUSD_END if there are no more keys, or if there is no such lease. */
extern Status lease_keys_first(LeaseKeys *keys, const Snapshot *snapshot, int64_t lease);
extern Status lease_keys_next(LeaseKeys *keys);
/* Goes to the first key that is not below `from`. */
extern Status lease_keys_from(LeaseKeys *keys, const Snapshot *snapshot, int64_t lease, Bytes from);
/* `buffer` has room for keys->key_length bytes. */
extern Status lease_keys_read(const LeaseKeys *keys, uint8_t *buffer);

#endif /* STORE_LEASE_H */

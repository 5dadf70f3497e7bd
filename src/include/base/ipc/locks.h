/*
 * locks.h
 *	  The lock table: the queues of locks and elections, and the backends that wait in them.
 *
 * A lock is a queue of keys NAME/LEASE, ordered by create revision (LOCK-2, LOCK-8).  The keys are
 * the truth.  The table is a local index over them, and has two parts.
 *
 * Entries.  The applier keeps an entry for each key that was created the way the Lock service and
 * etcd's client-side recipe do it (store/write/locks.c).  An entry names the key ahead of it, so a
 * waiter need not search the queue.  A key may have no entry, for example after a restart or when
 * the table is full.  But every entry has a key [ipc-10].
 *
 * Waits.  A backend waits for the deletion of a key, which it names by its create revision.  As with
 * futexes, revisions are hashed into buckets.  For each bucket, a backend stores the awaited revision
 * in its area and sets its bit in the bucket's bitmap.  If it awaits several revisions of one bucket
 * it stores LOCK_ANY, so the number of waits has no limit.  A wakeup only means "look again".
 *
 * src/include/base/ipc/locks.h
 */
#ifndef IPC_LOCKS_H
#define IPC_LOCKS_H

#include "base/ipc/published.h"
#include "base/ipc/shmem.h"

/* ==== keys ==== */

/* A sign, 16 digits and a NUL. */
#define LOCK_SUFFIX_BYTES 18

/* Writes what follows "NAME/" in the key of this lease, and returns its length. */
extern size_t lock_key_suffix(int64_t lease, char suffix[static LOCK_SUFFIX_BYTES]);
/* If the key has the form of a lock key of this lease, returns the length of "NAME/", else 0. */
extern size_t lock_key_prefix(Bytes key, int64_t lease);

/* ==== entries ==== */

#define LOCK_NO_INDEX UINT32_MAX

typedef struct LockEntry
{
	int64_t revision; /* the key's create revision; no other key has it */
	int64_t lease;
	/* The previous entry of the queue.  The revision is 0 in the first entry. */
	int64_t ahead_revision;
	int64_t ahead_lease;
	/* Only in the first entry: the queue has had `length` entries since revision `changed_at`. */
	uint64_t length;
	int64_t changed_at;
	uint64_t member_id; /* of the member that received the request */
	/* The rest is 0 unless this member received the request, since its last start. */
	uint64_t queued_ns;
	uint64_t advanced_ns; /* when the last key directly ahead was deleted, or queued_ns */
	uint32_t slot;
	uint32_t generation;
	char address[sizeof(((ClientDetails *) NULL)->address)];
	char user[sizeof(((ClientDetails *) NULL)->user)];
	bool is_user_unknown;
} LockEntry;

typedef struct LockTableNode
{
	_Atomic uint64_t change_count;
	_Atomic uint64_t words[sizeof(LockEntry) / sizeof(uint64_t)];
	_Atomic uint32_t next; /* index of the next node in the hash chain, + 1; 0: none */
} LockTableNode;

#define LOCK_BUCKETS 256
#define LOCK_ANY INT64_C(-1)

typedef struct LockTable
{
	/* Each lock key that was created after this revision has an entry. */
	cache_aligned _Atomic int64_t complete_after;
	bool is_used; /* a hash chain may be non-empty; only for the applier */
	/* These rise after deletions were published: for all buckets, and for each of them. */
	cache_aligned _Atomic uint64_t all_releases;
	_Atomic uint64_t releases[LOCK_BUCKETS];
	LockTableNode places[];
} LockTable;

typedef struct LockWaiters
{
	/* Set by the first wait.  Until then, deletions skip the bitmaps. */
	cache_aligned _Atomic uint32_t is_used;
	/* For each bucket, a bit for each slot.  A bit is written only for its own slot. */
	cache_aligned _Atomic uint64_t bits[];
} LockWaiters;

/* Four entries per connection.  Memory is touched only for the most entries that existed at once. */
static inline uint32_t
locks_capacity(const ShmLayout *layout)
{
	return Max(4 * layout->connection_limit, 1024);
}

static inline uint32_t
locks_bitmap_words(const ShmLayout *layout)
{
	return (layout->slot_count + 63) / 64;
}

/*
 * Finds the entry of the key with this create revision.  Returns its index, or LOCK_NO_INDEX.
 * Never waits, so a reader may miss an entry while the applier changes the table.
 */
extern uint32_t locks_find(const Shm *shm, int64_t revision, LockEntry *entry);

/* ---- applier, which allocates the nodes ---- */
extern void locks_clear(Shm *shm);
extern void locks_read(const Shm *shm, uint32_t index, LockEntry *entry);
extern void locks_insert(Shm *shm, uint32_t index, const LockEntry *entry);
/* The revision must stay the same. */
extern void locks_update(Shm *shm, uint32_t index, const LockEntry *entry);
extern void locks_remove(Shm *shm, uint32_t index);

/* ==== waits ==== */

/* Fibonacci hashing, because the revisions of a queue often have a constant distance. */
static inline uint32_t
lock_hash(int64_t revision)
{
	return (uint32_t) (((uint64_t) revision * UINT64_C(0x9e3779b97f4a7c15)) >> 32);
}

static inline uint32_t
lock_bucket(int64_t revision)
{
	return lock_hash(revision) >> 24;
}

StaticAssert(LOCK_BUCKETS == 1 << 8, "lock_bucket() takes 8 bits");

/* Adds a revision to a set that is 0 (empty), one revision, or LOCK_ANY. */
static inline int64_t
lock_set_add(int64_t set, int64_t revision)
{
	return set == 0 || set == revision ? revision : LOCK_ANY;
}

/*
 * For a backend.  Replaces what the slot awaits in the bucket: a revision, LOCK_ANY, or 0 for
 * nothing.  A deletion wakes the slot unless it is in a root that is read after this call.
 */
extern void locks_await(Shm *shm, uint32_t slot, uint32_t bucket, int64_t awaited);

/* The create revisions of the keys that the applier has deleted since it last published a root. */
typedef struct LockReleases
{
	uint32_t count;
	uint8_t buckets[LOCK_BUCKETS]; /* the first `count` name the sets that are not empty */
	int64_t sets[LOCK_BUCKETS];
} LockReleases;

extern void locks_release(LockReleases *releases, int64_t revision);
/* For deletions whose keys are not known one by one. */
extern void locks_release_all(LockReleases *releases);
/* Call it after publishing a root.  Wakes the waiters, and empties `releases`. */
extern void locks_wake(Shm *shm, LockReleases *releases);
/* Call it before the death of the slot's backend is acknowledged. */
extern void locks_forget_slot(Shm *shm, uint32_t slot);

#endif /* IPC_LOCKS_H */

/*
 * locks.c
 *	  The lock table in shared memory: a hash table of entries, and the waits of backends.
 *
 * src/backend/base/ipc/locks.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/locks.h"
#include "shmem_int.h"

/* ==== keys ==== */

size_t
lock_key_suffix(int64_t lease, char suffix[static LOCK_SUFFIX_BYTES])
{
	uint64_t digits = lease < 0 ? -(uint64_t) lease : (uint64_t) lease;

	return (size_t) snprintf(suffix, LOCK_SUFFIX_BYTES, "%s%" PRIx64, lease < 0 ? "-" : "", digits);
}

size_t
lock_key_prefix(Bytes key, int64_t lease)
{
	char suffix[LOCK_SUFFIX_BYTES];
	size_t length = lock_key_suffix(lease, suffix);
	size_t prefix = key.length - length;

	if (lease == 0 || key.length <= length || key.data[prefix - 1] != '/')
		return 0;
	return memcmp(key.data + prefix, suffix, length) == 0 ? prefix : 0;
}

/* ==== entries ==== */

/*
 * Each node has a sequence lock, and the chains have none.  A reader that races with the applier
 * may stray into another chain and miss its entry.  That is safe, because any key may lack an
 * entry.
 */

StaticAssert(sizeof(LockEntry) % sizeof(uint64_t) == 0, "LockEntry is whole words");
StaticAssert(offsetof(LockEntry, revision) == 0, "revision_at");

static int64_t
revision_at(const LockTableNode *node)
{
	return (int64_t) atomic_load_explicit(&node->words[0], memory_order_acquire);
}

static _Atomic uint32_t *
chain_of(const Shm *shm, int64_t revision)
{
	return &shm->lock_chains[(uint64_t) lock_hash(revision) * locks_capacity(&shm->layout) >> 32];
}

uint32_t
locks_find(const Shm *shm, int64_t revision, LockEntry *entry)
{
	uint32_t link = atomic_load_explicit(chain_of(shm, revision), memory_order_acquire);

	for (uint32_t steps = locks_capacity(&shm->layout); link != 0 && steps > 0; steps--)
	{
		const LockTableNode *node = &shm->locks->places[link - 1];

		if (revision_at(node) == revision &&
			try_read_words(&node->change_count, node->words, entry, sizeof(*entry)) &&
			entry->revision == revision)
			return link - 1;
		link = atomic_load_explicit(&node->next, memory_order_acquire);
	}
	return LOCK_NO_INDEX;
}

void
locks_clear(Shm *shm)
{
	for (uint32_t i = 0; shm->locks->is_used && i < locks_capacity(&shm->layout); i++)
		atomic_store_explicit(&shm->lock_chains[i], 0, memory_order_release);
	shm->locks->is_used = false;
}

void
locks_read(const Shm *shm, uint32_t index, LockEntry *entry)
{
	const LockTableNode *node = &shm->locks->places[index];

	Assert(index < locks_capacity(&shm->layout));
	Check(try_read_words(&node->change_count, node->words, entry, sizeof(*entry)));
}

void
locks_update(Shm *shm, uint32_t index, const LockEntry *entry)
{
	LockTableNode *node = &shm->locks->places[index];

	Assert(index < locks_capacity(&shm->layout));
	publish_words(&node->change_count, node->words, entry, sizeof(*entry));
}

void
locks_insert(Shm *shm, uint32_t index, const LockEntry *entry)
{
	_Atomic uint32_t *chain = chain_of(shm, entry->revision);

	shm->locks->is_used = true;
	locks_update(shm, index, entry);
	atomic_store_explicit(&shm->locks->places[index].next,
						  atomic_load_explicit(chain, memory_order_relaxed), memory_order_release);
	atomic_store_explicit(chain, index + 1, memory_order_release);
}

void
locks_remove(Shm *shm, uint32_t index)
{
	static const LockEntry empty_entry;
	LockTableNode *places = shm->locks->places;
	_Atomic uint32_t *link = chain_of(shm, revision_at(&places[index]));
	uint32_t linked;

	while ((linked = atomic_load_explicit(link, memory_order_relaxed)) != index + 1)
		link = &places[linked - 1].next;
	atomic_store_explicit(link, atomic_load_explicit(&places[index].next, memory_order_relaxed),
						  memory_order_release);
	locks_update(shm, index, &empty_entry);
}

/* ==== waits ==== */

/*
 * No wakeup is lost [ipc-11].  A backend registers, executes a fence, and reads the root.  The applier
 * publishes the root, executes a fence, and reads the registrations.  So the backend sees the
 * deletion, or the applier sees the wait.
 *
 * A slot's bit is set only while its area names something.  So locks_forget_slot() finds every bit
 * of a backend that was killed at any instruction.
 */

static _Atomic uint64_t *
bitmap_of(const Shm *shm, uint32_t bucket)
{
	return &shm->lock_waiters->bits[(size_t) bucket * locks_bitmap_words(&shm->layout)];
}

void
locks_await(Shm *shm, uint32_t slot, uint32_t bucket, int64_t awaited)
{
	_Atomic uint64_t *word = &bitmap_of(shm, bucket)[slot / 64];
	uint64_t bit = UINT64_C(1) << (slot % 64);

	Assert(bucket < LOCK_BUCKETS);
	if (awaited == 0)
		atomic_fetch_and(word, ~bit);
	else
		atomic_store(&shm->lock_waiters->is_used, 1);
	atomic_store(&shm->areas[slot]->lock_waits[bucket], awaited);
	if (awaited == 0)
		return;
	atomic_fetch_or(word, bit);
	atomic_thread_fence(memory_order_seq_cst);
}

void
locks_forget_slot(Shm *shm, uint32_t slot)
{
	if (atomic_load(&shm->lock_waiters->is_used) == 0)
		return;
	for (uint32_t bucket = 0; bucket < LOCK_BUCKETS; bucket++)
		if (atomic_load_explicit(&shm->areas[slot]->lock_waits[bucket], memory_order_relaxed) != 0)
			locks_await(shm, slot, bucket, 0);
}

static void
release_in(LockReleases *releases, uint32_t bucket, int64_t revision)
{
	if (releases->sets[bucket] == 0)
		releases->buckets[releases->count++] = (uint8_t) bucket;
	releases->sets[bucket] = lock_set_add(releases->sets[bucket], revision);
}

void
locks_release(LockReleases *releases, int64_t revision)
{
	/* No backend can await a revision below 1. */
	if (revision > 0)
		release_in(releases, lock_bucket(revision), revision);
}

void
locks_release_all(LockReleases *releases)
{
	for (uint32_t bucket = 0; bucket < LOCK_BUCKETS; bucket++)
		release_in(releases, bucket, LOCK_ANY);
}

static void
wake_bucket(Shm *shm, uint32_t bucket, int64_t released)
{
	const _Atomic uint64_t *bitmap = bitmap_of(shm, bucket);
	uint32_t words = locks_bitmap_words(&shm->layout);

	for (uint32_t word = 0; word < words; word++)
		for (uint64_t bits = atomic_load(&bitmap[word]); bits != 0; bits &= bits - 1)
		{
			uint32_t slot = word * 64 + (uint32_t) __builtin_ctzll(bits);
			int64_t awaited;

			/* [ipc-2] Any backend can set any bit. */
			if (slot >= shm->layout.slot_count)
				break;
			awaited = atomic_load(&shm->areas[slot]->lock_waits[bucket]);
			if (awaited != 0 &&
				(awaited == released || awaited == LOCK_ANY || released == LOCK_ANY))
				latch_set(&shm->latches[slot]);
		}
}

void
locks_wake(Shm *shm, LockReleases *releases)
{
	bool is_used;

	if (likely(releases->count == 0))
		return;
	atomic_thread_fence(memory_order_seq_cst);
	is_used = atomic_load(&shm->lock_waiters->is_used) != 0;
	if (is_used)
	{
		for (uint32_t i = 0; i < releases->count; i++)
			atomic_fetch_add(&shm->locks->releases[releases->buckets[i]], 1);
		atomic_fetch_add(&shm->locks->all_releases, 1);
	}
	for (uint32_t i = 0; i < releases->count; i++)
	{
		uint32_t bucket = releases->buckets[i];

		if (is_used)
			wake_bucket(shm, bucket, releases->sets[bucket]);
		releases->sets[bucket] = 0;
	}
	releases->count = 0;
}

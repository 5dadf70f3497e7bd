/*
 * full.c
 *	  Judges puts while members are full: what exists goes on, new data and real growth are refused.
 *
 * The judgement follows from the entry, the trees and the compaction point alone, so all members agree
 * [store-5].  A compaction removes versions on each member at another time.  So nothing may depend on a
 * version that is compacted, except the newest one at the compaction point.
 *
 * src/backend/store/full.c
 */
#include "rusd.h"

#include "ipc/positions.h"
#include "ipc/root.h"
#include "store_int.h"
#include "utils/config.h"

/*
 * A value may grow by this much.  It is enough for what Kubernetes writes into an object before it deletes
 * it, and for a new condition in its status.
 */
#define GROWTH_MOST 4096
/*
 * Key and value of a new key may have so many bytes in all.  Hardly any object of Kubernetes is so small.  It also
 * creates events by comparing, and they would use up what is left for new keys.
 */
#define NEW_MOST 256
/* The same for a key with a lease that is put without a comparison.  So servers and services say where they are. */
#define REGISTERED_MOST 1024
/* Among so many keys of its directory a lease is looked for. */
#define NEIGHBOURS 16

/*
 * A key that was deleted may come back, because the key of a leader is deleted with its lease.  But it may
 * do so only as long as the history knows it.
 */
static Status
most_of_deleted(const Snapshot *snapshot, Bytes key, const TreeCell *deletion, uint64_t *most)
{
	int64_t main = (int64_t) ~deletion->hi;
	RangeItem item;
	Status status;

	if (main <= snapshot->root.compacted && !FAULT(removal_judged))
		return RUSD_NOT_FOUND;
	status = range_get(snapshot, key, main, ~deletion->lo, &item);
	if (status == RUSD_OK)
		*most = Max(item.value_length, GROWTH_MOST);
	return status;
}

/* The same for a key that was deleted together with many others (clearings.c). */
static Status
most_of_cleared(const Snapshot *snapshot, Bytes key, uint64_t *most)
{
	TreeCursor cursor;
	Clearing clearing;
	Status status = clearings_first(&cursor, snapshot, &clearing);

	for (; status == RUSD_OK && (int64_t) clearing.main > snapshot->root.compacted;
		 status = clearings_next(&cursor, &clearing))
	{
		TreeCell last;
		RangeItem item;

		status = version_find(snapshot, key, (int64_t) clearing.main, clearing.sub, &last);
		if (status == RUSD_OK && (last.flags & RECORD_TOMBSTONE) != 0)
			return most_of_deleted(snapshot, key, &last, most);
		if (status == RUSD_OK)
			status = item_from_cell(&last, &item);
		if (status == RUSD_OK)
			*most = Max(item.value_length, GROWTH_MOST);
		if (status != RUSD_NOT_FOUND)
			return status;
	}
	return status == RUSD_OK || status == RUSD_END ? RUSD_NOT_FOUND : status;
}

/*
 * If each write could add GROWTH_MOST bytes to the one before, a value would grow without end.  So the
 * length counts that the value had when the first member became full.  If the value is younger, or its old
 * versions may be removed, a later length counts.
 */
static Status
most_of_living(const Snapshot *snapshot, Bytes key, const TreeCell *newest, uint64_t *most)
{
	RangeItem item;
	RangeItem before;
	int64_t since;
	Status status = item_from_cell(newest, &item);

	if (status == RUSD_OK)
		status = alarms_full_since(snapshot, &since);
	if (status != RUSD_OK)
		return status;
	since = Max(Max(since, snapshot->root.compacted), item.create_revision);
	before = item;
	if (since < item.mod_revision)
		status = range_get(snapshot, key, since + 1, 0, &before);
	*most = Max(item.value_length, before.value_length + GROWTH_MOST);
	return status;
}

/* Has one of the first keys of this directory, which means up to the last "/", a lease? */
static Status
directory_has_lease(const Snapshot *snapshot, Bytes key, bool *has)
{
	const uint8_t *slash = memrchr(key.data, '/', key.length);
	uint8_t end[NEW_MOST];
	Bytes directory = {.data = key.data};
	RangeWalk walk;
	RangeItem item;
	Status status = RUSD_OK;

	*has = false;
	if (slash == NULL)
		return RUSD_OK;
	Assert(key.length <= sizeof(end));
	directory.length = (size_t) (slash - key.data) + 1;
	memcpy(end, directory.data, directory.length);
	end[directory.length - 1]++;
	walk_begin(&walk, snapshot, directory, (Bytes){end, directory.length}, INT64_MAX, 0, true,
			   false);
	for (int i = 0; i < NEIGHBOURS && !*has && status == RUSD_OK; i++)
	{
		status = walk_next(&walk, &item);
		*has = status == RUSD_OK && item.lease != 0;
	}
	return status == RUSD_END ? RUSD_OK : status;
}

/*
 * Who elects a leader, takes a lock, joins a cluster or agrees on a compaction creates a small key for it.
 * Without that, what exists would not go on for long.  Such a key is created by a transaction that compares,
 * or a lease keeps it, or one beside it.  Any other new key is refused, however small.
 */
Status
full_judge_new(const Snapshot *snapshot, const Op *op, bool compares, FullVerdict *verdict)
{
	bool has_lease = op->header->number != 0;
	bool coordinates = compares || has_lease;
	Status status = RUSD_OK;

	if (op->key.length + op->value.length > (has_lease && !compares ? REGISTERED_MOST : NEW_MOST))
		return RUSD_OK;
	if (!coordinates)
		status = directory_has_lease(snapshot, op->key, &coordinates);
	if (coordinates)
		*verdict = FULL_CREATES;
	return status;
}

Status
full_judge_put(const Snapshot *snapshot, const Op *op, bool compares, FullVerdict *verdict)
{
	uint64_t most = 0;
	TreeCell newest;
	Status status = version_find(snapshot, op->key, INT64_MAX, 0, &newest);

	*verdict = FULL_REFUSES;
	if (status == RUSD_NOT_FOUND)
		status = most_of_cleared(snapshot, op->key, &most);
	else if (status == RUSD_OK)
		status = (newest.flags & RECORD_TOMBSTONE) != 0
					 ? most_of_deleted(snapshot, op->key, &newest, &most)
					 : most_of_living(snapshot, op->key, &newest, &most);
	if (status == RUSD_NOT_FOUND)
		return full_judge_new(snapshot, op, compares, verdict);
	if (status == RUSD_OK && op->value.length <= most)
		*verdict = FULL_GOES_ON;
	return status;
}

bool
store_serves_when_full(const Shm *shm)
{
	return atomic_load_explicit(&shm->root->level, memory_order_relaxed) >=
			   entry_level(ENTRY_FULL) &&
		   config_serves_when_full();
}

uint64_t
store_quota_used(const Shm *shm)
{
	RootState root;

	/* As in etcd, a compaction alone does not help (QUOTA-2). */
	if (!store_serves_when_full(shm))
		return atomic_load_explicit(&shm->positions->size_pages, memory_order_relaxed) * PAGE_BYTES;
	shm_root_read(shm, &root);
	return root.pages_used * PAGE_BYTES;
}

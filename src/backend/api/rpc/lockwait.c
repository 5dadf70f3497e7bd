/*
 * lockwait.c
 *	  The calls of a connection that wait in the lock table (ipc/locks.h) for a key to be deleted.
 *
 * src/backend/api/rpc/lockwait.c
 */
#include "rusd.h"

#include "api/rpc/rpc.h"
#include "base/ipc/locks.h"

typedef struct LockBucket
{
	LIST_HEAD(, LockWait) waits;
	uint64_t releases; /* LockTable.releases when the waits were last resumed */
} LockBucket;

struct LockWaits
{
	uint32_t count;
	uint64_t all_releases;
	LockBucket buckets[LOCK_BUCKETS];
};

static void
register_bucket(Rpc *rpc, uint32_t bucket)
{
	const LockWait *wait = LIST_FIRST(&rpc->lock_waits->buckets[bucket].waits);
	int64_t awaited = 0;

	for (; wait != NULL && awaited != LOCK_ANY; wait = LIST_NEXT(wait, link))
		awaited = lock_set_add(awaited, wait->revision);
	locks_await(rpc->shm, rpc->slot, bucket, awaited);
}

static Status
lock_waits_create(Rpc *rpc)
{
	if (!rpc->budget->take(rpc->budget, sizeof(LockWaits)))
		return RUSD_MEMORY_EXCEEDED;
	rpc->lock_waits = calloc(1, sizeof(LockWaits));
	if (rpc->lock_waits != NULL)
		return RUSD_OK;
	rpc->budget->give(rpc->budget, sizeof(LockWaits));
	return RUSD_MEMORY_EXCEEDED;
}

/* A wait also counts as a watch in its user's budget. */
static void
count_wait(RpcCall *call, int32_t delta)
{
	call->rpc->lock_waits->count += (uint32_t) delta;
	call->watches += (uint32_t) delta;
	account_add_watches(call->account, delta);
}

static void
lock_wait_unlink(LockWait *wait)
{
	LIST_REMOVE(wait, link);
	count_wait(wait->call, -1);
	register_bucket(wait->call->rpc, lock_bucket(wait->revision));
}

Status
lock_wait_begin(LockWait *wait, RpcCall *call, int64_t revision)
{
	Rpc *rpc = call->rpc;
	uint32_t number = lock_bucket(revision);
	LockBucket *bucket;

	Assert(revision > 0);
	if (rpc->lock_waits == NULL && lock_waits_create(rpc) != RUSD_OK)
		return RUSD_MEMORY_EXCEEDED;
	if (wait->call != NULL)
		lock_wait_unlink(wait);
	*wait = (LockWait){.call = call, .revision = revision};
	bucket = &rpc->lock_waits->buckets[number];
	if (LIST_EMPTY(&bucket->waits))
		bucket->releases = atomic_load(&rpc->shm->locks->releases[number]);
	LIST_INSERT_HEAD(&bucket->waits, wait, link);
	count_wait(call, 1);
	register_bucket(rpc, number);
	return RUSD_OK;
}

void
lock_wait_end(LockWait *wait)
{
	Rpc *rpc;

	if (wait->call == NULL)
		return;
	rpc = wait->call->rpc;
	lock_wait_unlink(wait);
	wait->call = NULL;
	if (rpc->lock_waits->count > 0)
		return;
	free(rpc->lock_waits);
	rpc->lock_waits = NULL;
	rpc->budget->give(rpc->budget, sizeof(LockWaits));
}

void
lock_waits_resume(Rpc *rpc)
{
	const LockTable *table = rpc->shm->locks;
	LockWaits *waits = rpc->lock_waits;
	uint64_t all_releases = atomic_load(&table->all_releases);

	if (all_releases == waits->all_releases)
		return;
	waits->all_releases = all_releases;
	for (uint32_t number = 0; number < LOCK_BUCKETS; number++)
	{
		LockBucket *bucket = &waits->buckets[number];
		LockWait *wait = LIST_FIRST(&bucket->waits);
		uint64_t releases = wait == NULL ? bucket->releases : atomic_load(&table->releases[number]);

		if (releases == bucket->releases)
			continue;
		bucket->releases = releases;
		/* A call in another list will look at the store anyway, or has ended. */
		for (; wait != NULL; wait = LIST_NEXT(wait, link))
			if (wait->call->list == LIST_HELD)
				call_to_list(wait->call, LIST_READY);
	}
}

/*
 * queue.h
 *	  The keys of those who want a lock or want to lead, and the observers of elections.
 *
 * Each call in a queue has a key that begins with the name of the lock or election (LOCK-2).  The
 * owner of the oldest key has the lock, or leads (LOCK-8).
 *
 * src/include/api/services/queue.h
 */
#ifndef SERVICES_QUEUE_H
#define SERVICES_QUEUE_H

#include "api/rpc/rpc.h"

/* A key and its create revision.  If `revision` is 0, the key does not exist. */
typedef struct CreatedKey
{
	Bytes key;
	int64_t revision;
} CreatedKey;

/* The range of all keys that begin with a name and "/". */
typedef struct Queue
{
	Bytes begin; /* the name and "/" */
	Bytes end;
} Queue;

/* Computes the range of the queue's keys.  The bounds lie in the call's arena. */
extern Status queue_of(RpcCall *call, Bytes name, Queue *queue);
extern Etcdserverpb__RangeRequest queue_range(const Queue *queue);
/*
 * Finds the newest key that was created before the revision `before`.  If `before` is 0, finds the
 * oldest key.  `search` is zero at first, and needs finish_range() if it is abandoned.
 *
 * Returns RUSD_AGAIN if it must be called again.  If call->kept is set then, the search continues in
 * that snapshot, which the caller must pass and finally release.  Otherwise no snapshot was free.
 */
extern Status queue_find(RpcCall *call, Measuring *search, SharedSnapshot *shared,
						 const Queue *queue, int64_t before, Arena *arena, CreatedKey *found);
/*
 * Counts the keys at a revision that is not compacted.  For the newest one this needs no scan.  Sets
 * *keys to UINT64_MAX if it would take more than a slice.
 */
extern Status queue_count(Rpc *rpc, const Snapshot *snapshot, const Queue *queue, int64_t revision,
						  uint64_t *keys);
/* Returns the key of a lease in this queue (LOCK-2).  Its `data` is NULL if there is no memory. */
extern Bytes queue_key(Arena *arena, const Queue *queue, int64_t lease);
/*
 * Sends the present leader, then each new value of the leader's key, and then the next leader.  The
 * calling step must return the result.  `queue` must point into the call's arena.
 */
extern Status observe_leader(RpcCall *call, const Queue *queue);

#endif /* SERVICES_QUEUE_H */

/*
 * replyqueue.h
 *	  How raft and the applier send replies, however many a backend has yet to take.
 *
 * src/include/base/ipc/replyqueue.h
 */
#ifndef IPC_REPLYQUEUE_H
#define IPC_REPLYQUEUE_H

#include "base/ipc/ring.h"

typedef struct ReplyQueue ReplyQueue;

/* The replies of one sender that wait for space in their rings.  It starts as zeros. */
typedef struct ReplyQueues
{
	ReplyQueue *by_slot; /* NULL until a ring has been full */
	ReplyQueue *pending; /* the queues that are not empty */
} ReplyQueues;

/* Like reply_put(), but queues the reply if the ring is full.  Replies keep their order. */
extern void reply_send(ReplyQueues *queues, Shm *shm, ReplyRing *rings, uint32_t slot,
					   const Reply *reply);
/*
 * Moves queued replies into their rings, and drops those of dead backends.  Call it in every step:
 * a backend that empties a full ring sets the sender's latch.
 */
extern void reply_queues_flush(ReplyQueues *queues, Shm *shm, ReplyRing *rings);
extern void reply_queues_free(ReplyQueues *queues);

#endif /* IPC_REPLYQUEUE_H */

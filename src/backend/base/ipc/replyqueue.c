/*
 * replyqueue.c
 *	  Holds the replies that do not fit into a backend's ring, in the private memory of their sender.
 *
 * A ring keeps the memory that it has touched, and takes address space in every slot.  So it is short,
 * and only a burst pays for more.
 *
 * src/backend/base/ipc/replyqueue.c
 */
#include "rusd.h"

#include "base/ipc/replyqueue.h"

typedef struct QueuedReply
{
	struct QueuedReply *next;
	Reply reply;
} QueuedReply;

struct ReplyQueue
{
	QueuedReply *first;
	QueuedReply *last;
	uint32_t count;
	ReplyQueue *next; /* in ReplyQueues.pending */
};

static void
reply_queue_pop(ReplyQueue *queue)
{
	QueuedReply *first = queue->first;

	queue->first = first->next;
	queue->count--;
	free(first);
}

void
reply_send(ReplyQueues *queues, Shm *shm, ReplyRing *rings, uint32_t slot, const Reply *reply)
{
	ReplyQueue *queue;
	QueuedReply *queued;

	if (slot >= shm->layout.slot_count)
		return;
	if (likely(queues->pending == NULL || queues->by_slot[slot].count == 0) &&
		reply_put(shm, rings, slot, reply))
		return;
	if (queues->by_slot == NULL)
		queues->by_slot = calloc(shm->layout.slot_count, sizeof(ReplyQueue));
	Check(queues->by_slot != NULL);
	queue = &queues->by_slot[slot];
	/* [ipc-9] Only a broken backend has so many requests open. */
	if (queue->count == OPEN_REQUESTS_MAX)
		return;
	queued = malloc(sizeof(*queued));
	Check(queued != NULL);
	*queued = (QueuedReply){.reply = *reply};
	if (queue->count++ > 0)
		queue->last->next = queued;
	else
	{
		queue->first = queued;
		queue->next = queues->pending;
		queues->pending = queue;
	}
	queue->last = queued;
}

void
reply_queues_flush(ReplyQueues *queues, Shm *shm, ReplyRing *rings)
{
	ReplyQueue **link = &queues->pending, *queue;

	while (unlikely((queue = *link) != NULL))
	{
		uint32_t slot = (uint32_t) (queue - queues->by_slot), before = queue->count;

		while (queue->count > 0 && reply_put(shm, rings, slot, &queue->first->reply))
			reply_queue_pop(queue);
		if (queue->count < before)
			reply_wake(shm, slot);
		if (queue->count == 0)
			*link = queue->next;
		else
			link = &queue->next;
	}
}

void
reply_queues_free(ReplyQueues *queues)
{
	for (ReplyQueue *queue = queues->pending; queue != NULL; queue = queue->next)
		while (queue->count > 0)
			reply_queue_pop(queue);
	free(queues->by_slot);
}

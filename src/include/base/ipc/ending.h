/*
 * ending.h
 *	  Orders to end a request or a connection: from the backend of an administrator to that of the
 *	  client.
 *
 * A backend can write only to its own area, so it cannot reach another one.  It writes the order
 * there, sets its mark, and wakes the postmaster.  The postmaster checks that the connection still
 * is the one that is meant, and writes an EndNotice into the SlotHead of that backend.
 *
 * src/include/base/ipc/ending.h
 */
#ifndef IPC_ENDING_H
#define IPC_ENDING_H

#include "base/ipc/area.h"
#include "base/ipc/slot.h"

/*
 * This request number stands for the whole connection: all its requests are ended, and then the
 * connection.
 */
#define END_CONNECTION UINT64_MAX

/*
 * With this request number a process that serves several connections gives the slot of one of them
 * back, because that connection is over.
 */
#define END_OVER (UINT64_MAX - 1)

typedef struct EndOrder
{
	uint32_t slot; /* of the backend that serves the connection */
	uint32_t generation;
	uint64_t request; /* ShownCall.number, or END_CONNECTION */
} EndOrder;

typedef struct EndNotice
{
	uint64_t request; /* as in EndOrder */
	uint32_t by;      /* the slot of the administrator's backend, and its generation */
	uint32_t by_generation;
} EndNotice;

/* ---- the backend of the administrator ---- */
/*
 * The process in `slot` gives an order, which replaces the previous order that it gave.  Wakes the
 * postmaster.
 */
extern void end_order_give(Shm *shm, uint32_t slot, const EndOrder *order);

/* ---- the postmaster ---- */
/*
 * Finds the next order.  *slot must be 0 at first.  Each call sets it to the slot that gave the
 * order.
 */
extern bool end_order_next(Shm *shm, uint32_t *slot, EndOrder *order);
/*
 * Passes an order to the backend in order->slot, which must be alive.  `by` is the slot that gave
 * the order.  Returns false if the same order was passed before.
 */
extern bool end_order_pass(Shm *shm, const EndOrder *order, uint32_t by);

/* ---- the backend of the client ---- */
/*
 * Reads the latest order for the backend in this slot.  Call this when SlotHead.end_change_count
 * has changed.  Returns false if the postmaster is writing an order at this moment.  The postmaster
 * sets the backend's latch when it has finished.
 */
extern bool end_notice_read(const Shm *shm, uint32_t slot, EndNotice *notice);

#endif /* IPC_ENDING_H */

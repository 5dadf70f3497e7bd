/*
 * terminate.h
 *	  Requests from an administrator's backend to terminate another backend's call or connection.
 *
 * A backend can write only to its own area, so the postmaster relays the request.  The sender
 * writes it to its area, sets its mark, and wakes the postmaster.  The postmaster checks that the
 * slot still holds the intended connection, and writes an TerminateNotice into the target's SlotHead.
 *
 * src/include/base/ipc/terminate.h
 */
#ifndef IPC_TERMINATE_H
#define IPC_TERMINATE_H

#include "base/ipc/area.h"
#include "base/ipc/slot.h"

/* As a request number: terminates all requests of the connection, and then the connection. */
#define TERMINATE_CONNECTION UINT64_MAX

/* As a request number: a pooled backend releases the slot of a connection that has closed. */
#define TERMINATE_RELEASE_SLOT (UINT64_MAX - 1)

typedef struct TerminateRequest
{
	uint32_t slot; /* of the backend that serves the connection */
	uint32_t generation;
	uint64_t request; /* PublishedCall.number, or TERMINATE_CONNECTION */
} TerminateRequest;

typedef struct TerminateNotice
{
	uint64_t request; /* as in TerminateRequest */
	uint32_t by;      /* the slot of the administrator's backend, and its generation */
	uint32_t by_generation;
} TerminateNotice;

/* ---- the administrator's backend ---- */
/* Submits a request from `slot`, replacing its previous one, and wakes the postmaster. */
extern void terminate_request_submit(Shm *shm, uint32_t slot, const TerminateRequest *order);

/* ---- the postmaster ---- */
/* Finds the next request, and sets *slot to its sender.  *slot must be 0 for the first call. */
extern bool terminate_request_next(Shm *shm, uint32_t *slot, TerminateRequest *order);
/*
 * Forwards a request from slot `by` to the backend in order->slot, which must be alive.  Returns
 * false if the same request was already forwarded.
 */
extern bool terminate_request_forward(Shm *shm, const TerminateRequest *order, uint32_t by);

/* ---- the target backend ---- */
/*
 * Reads the latest notice for this slot.  Call this when SlotHead.end_change_count has changed.
 * Returns false while the postmaster is writing one; it sets the backend's latch afterwards.
 */
extern bool terminate_notice_read(const Shm *shm, uint32_t slot, TerminateNotice *notice);

#endif /* IPC_TERMINATE_H */

/*
 * revocation.h
 *	  Tells a process that the certificate at the other end of its connection has been revoked.
 *
 * A sandboxed process cannot read a new CRL.  So it publishes the serial numbers of the other side's
 * chain in its area, and the postmaster looks them up (postmaster/revocation.c).  A link reconnects in
 * the same slot, so the postmaster's notice names the publication that it refers to.
 *
 * src/include/base/ipc/revocation.h
 */
#ifndef IPC_REVOCATION_H
#define IPC_REVOCATION_H

#include "base/ipc/area.h"
#include "base/ipc/slot.h"

/* ---- the process of a connection ---- */
extern void revocation_publish(BackendArea *area, const uint8_t serials[static SERIALS_BYTES]);

/* Does a CRL list the serial numbers that this slot has published last? */
static inline bool
revocation_applies(const Shm *shm, uint32_t slot)
{
	uint32_t revoked = atomic_load_explicit(&shm->heads[slot].revoked, memory_order_relaxed);

	return unlikely(revoked != 0) &&
		   revoked == (uint32_t) atomic_load_explicit(&shm->areas[slot]->serials_change_count,
													  memory_order_relaxed);
}

/* ---- the postmaster ---- */
/* Copies the untrusted serial numbers.  Returns the number of the publication, or 0 if there is none. */
extern uint32_t revocation_read(const BackendArea *area, uint8_t serials[static SERIALS_BYTES]);
extern void revocation_notify(Shm *shm, uint32_t slot, uint32_t publication);

#endif /* IPC_REVOCATION_H */

/*
 * revocation.c
 *	  Applies the CRLs to open connections of clients and peers [pm-14].
 *
 * A client's handshake uses the CRL that the postmaster had when it dispatched the connection.  So
 * a client connection is checked once after each reload, as soon as its handshake is over.  Links are
 * few, and read the TLS files themselves when they reconnect, so they are checked every time.
 *
 * src/backend/postmaster/revocation.c
 */
#include "rusd.h"

#include "base/ipc/revocation.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"

static _Atomic uint64_t unchecked[MARK_WORDS]; /* slots that were live at the last reload */
static uint32_t checked_version;

/* Returns false if the slot has not published its serial numbers yet. */
static bool
check_slot(uint32_t slot, TlsSide side)
{
	uint8_t serials[SERIALS_BYTES];
	uint32_t publication;

	if (atomic_load(&node.shm->heads[slot].state) != SLOT_LIVE)
		return true;
	publication = revocation_read(node.shm->areas[slot], serials);
	if (publication != 0 &&
		tls_context_revokes(tls_contexts_get(side), (Bytes){serials, sizeof(serials)}))
		revocation_notify(node.shm, slot, publication);
	return publication != 0;
}

static void
check_clients(void)
{
	if (checked_version != tls_contexts_version(TLS_CLIENTS))
	{
		checked_version = tls_contexts_version(TLS_CLIENTS);
		for (uint32_t word = 0; word < MARK_WORDS; word++)
			atomic_store(&unchecked[word], atomic_load(&node.shm->live_slots[word]));
	}
	for (uint32_t slot = slot_next_among(unchecked, shm_first_backend(&node.layout));
		 slot < shm_end_of_backends(&node.layout); slot = slot_next_among(unchecked, slot + 1))
		if (check_slot(slot, TLS_CLIENTS))
			atomic_fetch_and(&unchecked[slot / 64], ~(UINT64_C(1) << slot % 64));
}

static void
check_links(void)
{
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&node.layout); slot++)
	{
		bool is_accepted = atomic_load(&node.shm->heads[slot].link) == LINK_ACCEPTED;

		(void) check_slot(slot, is_accepted ? TLS_PEERS : TLS_TO_PEERS);
	}
}

void
revocation_check_connections(void)
{
	if (*config.client_crl_file != '\0')
		check_clients();
	if (*config.peer_crl_file != '\0')
		check_links();
}

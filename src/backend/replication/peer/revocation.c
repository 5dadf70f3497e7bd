/*
 * revocation.c
 *	  Closes open peer connections whose certificates appear in --peer-crl-file.
 *
 * The sandbox keeps an incoming connection's process from reading a new CRL.  So each process
 * publishes its peer's serial numbers, and the outgoing entries links, which reload the TLS files,
 * check them all.  They publish the digest of one revoked chain at a time, and every process with
 * that chain closes its connection.  A torn read or a digest collision costs at most a reconnect.
 *
 * src/backend/replication/peer/revocation.c
 */
#include "rusd.h"

#include "base/ipc/link.h"
#include "base/ipc/slot.h"
#include "base/port/crc32c.h"
#include "base/utils/log.h"
#include "network/tls/contexts.h"
#include "peer_int.h"

#define INTERVAL_NS (1000 * NS_PER_MS)
/* Revoked chains are published in rotation, so that a stuck process shields no other. */
#define ROTATION_NS (3 * INTERVAL_NS)
#define SERIALS_BYTES sizeof(my_area->link_serials)

static uint64_t own_digest; /* 0 without a CRL or a TLS connection */

/* Never 0. */
static uint64_t
digest_serials(const uint8_t *serials)
{
	return (uint64_t) crc32c(0, serials, SERIALS_BYTES) + 1;
}

void
peer_revocation_register(const Stream *stream)
{
	own_digest = 0;
	memset(my_area->link_serials, 0, SERIALS_BYTES);
	if (stream == NULL || !stream->has_tls || *config.peer_crl_file == '\0')
		return;
	stream_peer_serials(stream, my_area->link_serials, SERIALS_BYTES);
	own_digest = digest_serials(my_area->link_serials);
}

void
peer_revocation_scan(uint64_t now_ns)
{
	static uint64_t due_ns;
	uint64_t revoked[LINK_SLOTS];
	uint32_t count = 0;

	if (*config.peer_crl_file == '\0' || now_ns < due_ns)
		return;
	due_ns = now_ns + INTERVAL_NS;
	(void) tls_contexts_look();
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&my_shm->layout); slot++)
	{
		uint8_t serials[SERIALS_BYTES];

		if (atomic_load(&my_shm->heads[slot].state) != SLOT_LIVE)
			continue;
		memcpy(serials, my_shm->areas[slot]->link_serials, sizeof(serials));
		if (tls_context_revokes(tls_contexts_get(TLS_TO_PEERS), (Bytes){serials, sizeof(serials)}))
			revoked[count++] = digest_serials(serials);
	}
	atomic_store(&my_area->link_revoked, count == 0 ? 0 : revoked[now_ns / ROTATION_NS % count]);
}

bool
peer_is_revoked(void)
{
	static uint64_t due_ns;
	uint64_t now_ns;

	if (own_digest == 0 || (now_ns = clock_os.monotonic_ns(&clock_os)) < due_ns)
		return false;
	due_ns = now_ns + INTERVAL_NS;
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&my_shm->layout); slot++)
	{
		if (atomic_load(&my_shm->heads[slot].state) == SLOT_LIVE &&
			atomic_load(&my_shm->heads[slot].link) == LINK_ENTRIES &&
			atomic_load(&my_shm->areas[slot]->link_revoked) == own_digest)
		{
			log_warn("closing a peer connection: its certificate is revoked",
					 LOG_TEXT("link", my_area->what));
			return true;
		}
	}
	return false;
}

/*
 * revocation.c
 *	  Keeps data from a member that has a certificate in --peer-crl-file.
 *
 * The postmaster closes each connection whose certificate is revoked [pm-14].  But certificates name
 * no member, and a member may have other connections, with an earlier certificate or the other one of
 * its pair.  The two entries links always move to the current certificates, one for each role.  So
 * a member is cut off unless both are open [peer-12], and nothing needs to be remembered.
 *
 * src/backend/replication/peer/revocation.c
 */
#include "rusd.h"

#include "base/ipc/link.h"
#include "base/ipc/revocation.h"
#include "base/utils/log.h"
#include "peer_int.h"

/* A link that reconnects within about this time interrupts no other. */
#define GRACE_NS (1000 * NS_PER_MS)
#define RECHECK_NS (100 * NS_PER_MS)

bool
peer_loans_are_allowed(void)
{
	return *config.peer_crl_file == '\0' || *config.peer_client_cert_file == '\0';
}

bool
peer_is_cut_off(uint64_t member_id)
{
	static uint64_t seen_member, seen_ns;
	uint64_t now_ns;

	if (likely(*config.peer_crl_file == '\0'))
		return false;
	now_ns = clock_os.monotonic_ns(&clock_os);
	if ((member_id != seen_member || now_ns - seen_ns >= RECHECK_NS) &&
		link_entries_are_open(my_shm, member_id))
	{
		seen_member = member_id;
		seen_ns = now_ns;
	}
	return member_id != seen_member || now_ns - seen_ns >= GRACE_NS;
}

bool
peer_wire_is_revoked(const PeerWire *wire)
{
	if (revocation_applies(my_shm, my_slot))
		log_warn("closing a peer connection: its certificate is revoked",
				 LOG_TEXT("link", my_area->what));
	else if (wire->transfer_peer != 0 && peer_is_cut_off(wire->transfer_peer))
		log_warn("ending a snapshot transfer: a link to or from the peer is missing",
				 LOG_ID("remote-peer-id", wire->transfer_peer));
	else
		return false;
	return true;
}

/*
 * check.c
 *	  Begins a check with this member's current key and fresh nonces.  For any process.
 *
 * src/backend/network/peerkey/check.c
 */
#include "rusd.h"

#include <sched.h>
#include <sys/random.h>

#include "base/ipc/peerkey.h"
#include "network/peerkey/peerkey.h"
#include "storage/wal/recovery.h"

static uint64_t
draw_nonce(void)
{
	uint64_t nonce;

	Check(getrandom(&nonce, sizeof(nonce), 0) == sizeof(nonce));
	return Max(nonce, 1);
}

/* wal/state stands in for a store that is missing, or that has not been replayed as far yet. */
PeerKey
peer_key_current(const Shm *shm)
{
	PeerKey stored;

	while (!shm_peer_key_read(shm, &stored))
		sched_yield();
	return *peer_key_newest(&stored, &shm->recovered->state.peer_key);
}

PeerKeyCheck
peer_key_respond(const Shm *shm, uint64_t other_id, uint64_t nonce)
{
	return (PeerKeyCheck){.key = peer_key_current(shm),
						  .own_id = shm->recovered->member_id,
						  .other_id = other_id,
						  .nonce = nonce};
}

PeerKeyCheck
peer_key_begin(const Shm *shm, uint64_t other_id)
{
	PeerKeyCheck check = peer_key_respond(shm, other_id, 0);

	if (check.key.index != 0)
		check.nonce = draw_nonce();
	return check;
}

void
peer_key_challenge(PeerKeyCheck *check)
{
	if (peer_key_is_required(&check->key, check->other_id))
		check->challenge = draw_nonce();
}

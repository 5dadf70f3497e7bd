/*
 * peerkey.c
 *	  Proposes the peer key, and the end of this member's exemption (network/peerkey/README).
 *
 * src/backend/replication/consensus/peerkey.c
 */
#include "rusd.h"

#include <sys/random.h>

#include "base/ipc/condition.h"
#include "base/ipc/peerkey.h"
#include "base/utils/log.h"
#include "consensus_int.h"

#define LOOK_EVERY_NS NS_PER_S
/* An ordinary join is over sooner. */
#define PENDING_NS (60 * NS_PER_S)

static void
propose_peer_key(Consensus *c, uint64_t member_id)
{
	const PeerKey *kept = &c->shm->recovered->state.peer_key;
	struct
	{
		EntryHeader header;
		EntryPeerKey body;
	} entry = {.body.member_id = member_id};

	if (c->own.requests[OWN_PEER_KEY].is_open || handover_is_leaving(c))
		return;
	/* A member that was forced after a WAL repair has the key only in wal/state. */
	if (member_id == 0 && kept->index != 0)
		memcpy(entry.body.secret, kept->secret, PEER_KEY_BYTES);
	/* Not core_random(): the history ID is public, and reveals the state of that generator. */
	else if (member_id == 0)
		Check(getrandom(entry.body.secret, PEER_KEY_BYTES, 0) == PEER_KEY_BYTES);
	c->own.requests[OWN_PEER_KEY].is_done = false;
	propose_own(c, OWN_PEER_KEY, ENTRY_PEER_KEY, &entry, sizeof(entry));
}

static void
report_exemption(Consensus *c, const PeerKey *key)
{
	PeerKeySetup *setup = &c->peer_key;
	BackendArea *own = c->shm->areas[PROC_RAFT];

	if (peer_key_is_required(key, setup->exempt_id))
	{
		(void) condition_clear(own, CONDITION_PEER_KEY_PENDING);
		setup->exempt_id = 0;
		setup->exempt_since_ns = c->now_ns;
		for (size_t i = 0; i < lengthof(key->exempt) && setup->exempt_id == 0; i++)
			setup->exempt_id = key->exempt[i];
	}
	else if (c->now_ns - setup->exempt_since_ns >= PENDING_NS &&
			 condition_raise(own, CONDITION_PEER_KEY_PENDING, setup->exempt_id))
		log_warn("a member has not stored the peer key, so any host can use its ID on the peer "
				 "port: start that member, or remove it",
				 LOG_ID("member-id", setup->exempt_id));
}

void
peer_key_step(Consensus *c)
{
	PeerKeySetup *setup = &c->peer_key;
	const Raft *raft = &c->raft;
	uint32_t copies;
	bool is_exempt;
	PeerKey key;

	if (likely(c->now_ns < setup->look_at_ns) || !c->options.uses_peer_key ||
		c->level < LEVEL_PEER_KEY || !shm_peer_key_read(c->shm, &key))
		return;
	if (key.index == 0 && raft->role == ROLE_LEADER &&
		raft->applied_index >= raft->term_first_index)
		propose_peer_key(c, 0);
	/* [peerkey-2] An ID without a name may still be taken up by an empty data directory. */
	if (key.index == 0 || !c->own.requests[OWN_ATTRIBUTES].is_done)
		return;
	copies = atomic_load(&c->shm->peer_key->copies);
	is_exempt = !peer_key_is_required(&key, raft->member_id);
	if (is_exempt && copies == KEY_COPIES_DURABLE)
		propose_peer_key(c, raft->member_id);
	else if (!is_exempt || copies == KEY_COPIES_FAILING)
		setup->look_at_ns = c->now_ns + LOOK_EVERY_NS;
	report_exemption(c, &key);
}

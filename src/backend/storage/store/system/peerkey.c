/*
 * peerkey.c
 *	  The record of the peer key and of the members that may lack it (network/peerkey/README).
 *
 * src/backend/storage/store/system/peerkey.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "base/ipc/latch.h"
#include "base/ipc/peerkey.h"
#include "base/ipc/slot.h"

#define PEER_KEY_RECORD "peer-key"

static Status
peer_key_save(Store *store)
{
	PeerKey *key = &store->peer_key;

	key->term = term_untagged(store->term);
	key->index = store->index;
	shm_peer_key_write(store->shm, key);
	latch_set(&store->shm->latches[PROC_WALWRITER]);
	return system_put(store, PEER_KEY_RECORD, (Bytes){0},
					  (Bytes){(const uint8_t *) key, sizeof(*key)});
}

static bool
replace_exempt(PeerKey *key, uint64_t old_id, uint64_t new_id)
{
	for (size_t i = 0; i < lengthof(key->exempt); i++)
		if (key->exempt[i] == old_id)
		{
			key->exempt[i] = new_id;
			return true;
		}
	return false;
}

Status
peer_key_set_exempt(Store *store, uint64_t member_id, bool is_exempt)
{
	if (store->peer_key.index == 0 ||
		!replace_exempt(&store->peer_key, is_exempt ? 0 : member_id, is_exempt ? member_id : 0))
		return RUSD_OK;
	return peer_key_save(store);
}

Status
apply_peer_key(Store *store, const EntryBody *body, ApplyResult *result)
{
	EntryPeerKey entry;
	StoreMember member;
	Snapshot snapshot;
	Status status;

	(void) result;
	memcpy(&entry, body->data, sizeof(entry));
	if (entry.member_id != 0)
		return peer_key_set_exempt(store, entry.member_id, false);
	/* Successive leaders may each propose a key.  The first committed one counts. */
	if (store->peer_key.index != 0)
		return RUSD_OK;
	memcpy(store->peer_key.secret, entry.secret, PEER_KEY_BYTES);
	store_building(store, &snapshot);
	for (uint64_t after = 0; (status = store_next_member(&snapshot, after, &member)) == RUSD_OK;)
	{
		after = member.id;
		/* A witness never records the key, so its ID would stay open to all. */
		if (!member.is_witness)
			(void) replace_exempt(&store->peer_key, 0, member.id);
		store_member_free(&member);
	}
	return status == RUSD_END ? peer_key_save(store) : status;
}

Status
peer_key_load(Store *store)
{
	Snapshot snapshot;
	Status status;

	store_building(store, &snapshot);
	status = system_read_fixed(&snapshot, PEER_KEY_RECORD, &store->peer_key, sizeof(PeerKey));
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

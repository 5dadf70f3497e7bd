/*
 * peerkey.h
 *	  The stored form of the peer key (network/peerkey/README).
 *
 * It is a record of the system tree, and a part of wal/state and wal/key.
 *
 * src/include/base/format/peerkey.h
 */
#ifndef FORMAT_PEERKEY_H
#define FORMAT_PEERKEY_H

#include "base/format/entry.h"
#include "base/format/walformat.h"

typedef struct PeerKey
{
	/* Of the entry that changed this last.  The term is untagged.  Index 0: there is no key. */
	uint64_t term;
	uint64_t index;
	uint8_t secret[PEER_KEY_BYTES];
	uint64_t exempt[CONFIG_MEMBERS_MAX]; /* the members that may lack the key, and zeros */
} PeerKey;

/* Must a node that claims this ID prove the key? */
static inline bool
peer_key_is_required(const PeerKey *key, uint64_t member_id)
{
	for (size_t i = 0; i < lengthof(key->exempt) && member_id != 0; i++)
		if (key->exempt[i] == member_id)
			return false;
	return key->index != 0;
}

/* [peerkey-3] Returns `original`, unless `copy` is a later version of it or the only key. */
static inline const PeerKey *
peer_key_newest(const PeerKey *original, const PeerKey *copy)
{
	/* Forcing may reuse indexes, but never a term. */
	bool is_later =
		copy->term != original->term ? copy->term > original->term : copy->index > original->index;

	if (original->index != 0 && memcmp(original->secret, copy->secret, PEER_KEY_BYTES) != 0)
		return original;
	return is_later ? copy : original;
}

#endif /* FORMAT_PEERKEY_H */

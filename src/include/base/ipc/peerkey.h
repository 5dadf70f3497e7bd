/*
 * peerkey.h
 *	  The peer key in shared memory (network/peerkey/README).
 *
 * src/include/base/ipc/peerkey.h
 */
#ifndef IPC_PEERKEY_H
#define IPC_PEERKEY_H

#include "base/format/peerkey.h"
#include "base/ipc/shmem.h"

typedef enum PeerKeyCopies
{
	KEY_COPIES_MISSING,
	KEY_COPIES_DURABLE, /* wal/state and wal/key have the key */
	KEY_COPIES_FAILING  /* the last attempt to write them has failed */
} PeerKeyCopies;

typedef struct ShmPeerKey
{
	/* The store's PeerKey, stored before the first root and configuration that have it. */
	cache_aligned _Atomic uint64_t change_count;
	_Atomic uint64_t words[sizeof(PeerKey) / sizeof(uint64_t)];
	cache_aligned _Atomic uint32_t copies; /* PeerKeyCopies, from the walwriter */
} ShmPeerKey;

extern void shm_peer_key_write(Shm *shm, const PeerKey *key);
/* Never waits.  Returns false while the applier writes. */
extern bool shm_peer_key_read(const Shm *shm, PeerKey *key);

#endif /* IPC_PEERKEY_H */

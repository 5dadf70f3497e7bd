/*
 * link.h
 *	  Messages between raft and the links: the processes that talk to other members.
 *
 * Messages from raft to a link go through a LinkRing.  raft owns these rings, one for each slot of
 * a link.  Messages from a link to raft go through the proposal ring of the link's own area
 * (ipc/ring.h); there each "proposal" is a message.  In both directions a message crosses in
 * pieces, in order.  This code does not know what is in the messages (consensus/peerframe.h).
 *
 * If a link dies, the messages in its rings are lost.  When raft acknowledges the death of the slot
 * (ipc/slot.h), it puts its own end of the ring back to 0.  The postmaster does the same with the
 * other end when it clears the area.  So a new process in the slot sees nothing of the old one's
 * messages.
 *
 * src/include/base/ipc/link.h
 */
#ifndef IPC_LINK_H
#define IPC_LINK_H

#include "base/ipc/shmem.h"

/* Size of a LinkRing, a power of two.  A larger message goes through the ring in several pieces. */
#define LINK_RING_BYTES (256 * 1024)

typedef struct LinkRing
{
	cache_aligned _Atomic uint64_t head; /* bytes that raft has ever put in */
	_Atomic uint32_t room_wanted;        /* raft waits until half of the ring is free */
	cache_aligned uint8_t bytes[LINK_RING_BYTES];
} LinkRing;

#define LINK_PIECE_MAX (16 * 1024)

typedef struct LinkPiece
{
	uint32_t total_length;
	uint32_t offset;
	uint32_t length; /* from 1 to LINK_PIECE_MAX */
	uint32_t reserved;
} LinkPiece;

StaticAssert(sizeof(LinkPiece) == 16, "pieces are padded to 8");

/* ---- raft ---- */
extern bool link_has_room(const Shm *shm, uint32_t slot, uint32_t length);
/*
 * Puts `head` + `body` into the ring, as much as fits.  Begins with the byte at *offset, and raises
 * *offset by the number of bytes that it has put.  Returns true if the whole message is in the
 * ring.  Does not wake the link.
 */
extern bool link_put(Shm *shm, uint32_t slot, Bytes head, Bytes body, uint32_t *offset);
/*
 * Returns true if half of the ring is free.  Otherwise the link will set raft's latch as soon as
 * half of the ring is free.
 */
extern bool link_want_room(Shm *shm, uint32_t slot);
/* To be called when the slot's process is dead. */
extern void link_forget(Shm *shm, uint32_t slot);

/* ---- the link ---- */
extern Status link_peek(const Shm *shm, uint32_t slot, LinkPiece *piece);
/* Copies the piece that link_peek() has found, and moves on to the next one. */
extern void link_accept(Shm *shm, uint32_t slot, const LinkPiece *piece, uint8_t *place);

/* ---- any process ---- */
/* Returns the area of the control link to that member, or NULL if the link is not open. */
extern const BackendArea *link_open_to(const Shm *shm, uint64_t member_id);
/* Are the entries links to and from that member both open? */
extern bool link_entries_are_open(const Shm *shm, uint64_t member_id);
/* Returns the area of the control link to that member, or NULL if the link is not up. */
extern const BackendArea *link_area_to(const Shm *shm, uint64_t member_id);
/* Returns when that link came up, by the monotonic clock, or 0 if it is not up. */
extern uint64_t link_up_since(const Shm *shm, uint64_t member_id);
/* What the link to the witness knows of it. */
typedef struct WitnessSeen
{
	bool is_away; /* it has not answered for some seconds */
	/*
	 * The witness refuses this member, because that one may have answered writes that this member
	 * lacks.  0: it does not refuse.
	 */
	uint64_t names;
	uint64_t term;      /* up to which that holds */
	uint64_t silent_ns; /* the time since its last answer */
} WitnessSeen;

/* Returns false if the cluster has no witness, or if the link to it has just begun. */
extern bool link_see_witness(const Shm *shm, uint64_t now_ns, WitnessSeen *seen);
/* Returns how many connections from that member are open. */
extern uint32_t link_count_from(const Shm *shm, uint64_t member_id);

#endif /* IPC_LINK_H */

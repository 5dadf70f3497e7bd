/*
 * reserve.h
 *	  What a member does when its quota is nearly used up: how full it is, how much of its history may go,
 *	  and who may use the reserve.
 *
 * src/backend/replication/consensus/reserve.h
 */
#ifndef RESERVE_H
#define RESERVE_H

#include "base/format/entry.h"

/* Revisions are noted so often in the time that history is kept. */
#define HISTORY_NOTES 10
#define ACCOUNT_BITS 13
/* Until it is applied, a write is assumed to take this multiple of its size. */
#define RESERVE_OVERHEAD 2

typedef struct Reserve
{
	uint64_t history_ns; /* a compaction for room keeps the history of this time */
	uint64_t next_note_ns;
	uint64_t notes;
	int64_t revisions[HISTORY_NOTES]; /* a ring */
	int64_t old_revision;             /* until the ring is full: one that is old enough, or 0 */
	uint64_t decayed_ns;
	uint64_t accounts[1 << ACCOUNT_BITS]; /* bytes recently admitted, by hash */
} Reserve;

typedef struct ReserveWrite
{
	uint64_t user; /* or the client's address, without authentication */
	uint64_t connection;
	uint64_t bytes;
	Bytes key; /* of the first put; empty if there is none */
} ReserveWrite;

/*
 * Tells how full a member is that uses so many bytes.  `told` is what it has said last.  Quota and reserve
 * must have some room again before the state becomes better, so that it does not flutter.  A quota of
 * UINT64_MAX is never used up.
 */
extern FullState reserve_state(uint64_t quota, uint64_t used, FullState told);

/*
 * To be called often, with the present revision of the store.  Returns a revision that is at least
 * history_ns old, or 0 if there is none, or if the last one is not old enough for another compaction.
 */
extern int64_t reserve_note(Reserve *reserve, uint64_t now_ns, int64_t revision);

/* Charges the write and returns true if it may use the reserve, of which `left` bytes remain. */
extern bool reserve_admit(Reserve *reserve, uint64_t now_ns, const ReserveWrite *write,
						  uint64_t left);
/* How much is left of quota and reserve, but at most the reserve. */
extern uint64_t reserve_left(uint64_t quota, uint64_t used);
/* May new keys take some of the reserve, of which so much is left? */
extern bool reserve_takes_new(uint64_t whole, uint64_t left);

#endif /* RESERVE_H */

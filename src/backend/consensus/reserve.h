/*
 * reserve.h
 *	  What a member does when its quota is nearly used up: how full it is, how much of its history may go,
 *	  and who may use the reserve.
 *
 * src/backend/consensus/reserve.h
 */
#ifndef RESERVE_H
#define RESERVE_H

#include "format/entry.h"

/* Revisions are noted so often in the time that history is kept. */
#define HISTORY_NOTES 10
#define RATIONS 1024

/* What the keys of a directory, or a user, have taken of the reserve. */
typedef struct Ration
{
	double bytes; /* at the time at_ns; it gets less by itself */
	uint64_t at_ns;
} Ration;

typedef struct Reserve
{
	uint64_t history_ns; /* a compaction for room keeps the history of this time */
	uint64_t next_note_ns;
	uint64_t notes;
	int64_t revisions[HISTORY_NOTES]; /* a ring */
	int64_t old_revision;             /* until the ring is full: one that is old enough, or 0 */
	Ration directories[RATIONS];
	Ration users[RATIONS];
} Reserve;

/* Who takes some of the reserve. */
typedef struct Taker
{
	Bytes key;       /* that the entry changes first */
	uint32_t user;   /* 0: nobody who can be told apart */
	bool has_others; /* other users write, too */
} Taker;

/*
 * Tells how full a member is that uses so many bytes.  `told` is what it has said last.  Quota and reserve
 * must have some room again before the state becomes better, so that it does not flutter.  A quota of
 * UINT64_MAX is never used up.
 */
extern FullState reserve_state(uint64_t quota, uint64_t used, FullState told);
/* Is so much of the quota used that history should go? */
extern bool reserve_is_near(uint64_t quota, uint64_t used);

/*
 * To be called often, with the present revision of the store.  Returns a revision that is at least
 * history_ns old, or 0 if there is none, or if the last one is not old enough for another compaction.
 */
extern int64_t reserve_note(Reserve *reserve, uint64_t now_ns, int64_t revision);

/*
 * May an entry take so many bytes of the reserve?  `left` is what is left of it.  All keys of a directory, which
 * means up to the last "/", share a ration.  So do all that a user writes, while others write, too.
 */
extern bool reserve_ration(Reserve *reserve, uint64_t now_ns, const Taker *taker, uint64_t bytes,
						   uint64_t left);
/* How much is left of quota and reserve, but at most the reserve. */
extern uint64_t reserve_left(uint64_t quota, uint64_t used);
/* May new keys take some of the reserve, of which so much is left? */
extern bool reserve_takes_new(uint64_t whole, uint64_t left);

#endif /* RESERVE_H */

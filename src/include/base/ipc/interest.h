/*
 * interest.h
 *	  Wakes a backend only if a key has changed that one of its watches covers.
 *
 * A backend writes the ranges of its watches into its own area, in a table of at most
 * INTEREST_RANGES.  The bounds are cut to a fixed length and rounded outwards.  So a range may
 * cover more keys than the backend wants, but never fewer.  The applier copies the table once and
 * checks the copy [ipc-2].  It notes in the InterestLine of the slot which table it has taken.  It
 * compares each changed key with the ranges of all backends.  When it has published the root with
 * the change, it wakes those that the key concerns.  A change that matches no range wakes nobody.
 *
 * Each InterestLine also has two revisions.  `last` is the newest change that has matched.  `first`
 * is the first one that has matched since the backend told how far it has read.  So a backend whose
 * watches were quiet for a million revisions need not walk over them:
 *
 *   last <= seen   there is nothing for its watches up to the newest root
 *   last > seen    there is something, and nothing before first
 *
 * The applier stores both revisions before it publishes the root that has the change.  So a process
 * that reads a root, and then its InterestLine, misses nothing in that root.
 *
 * src/include/base/ipc/interest.h
 */
#ifndef IPC_INTEREST_H
#define IPC_INTEREST_H

#include "base/ipc/shmem.h"

#define INTEREST_RANGES 1024
#define INTEREST_WORDS (INTEREST_RANGES / 64)

/*
 * A bound has the first 63 bytes of a key, filled up with zeros, and then the number of these
 * bytes.  So memcmp() gives the order of keys.  63 bytes are enough to distinguish the objects of
 * Kubernetes, except for very long names.
 */
#define INTEREST_BOUND_BYTES 64
#define INTEREST_KEY_BYTES (INTEREST_BOUND_BYTES - 1)

typedef struct InterestBound
{
	uint8_t bytes[INTEREST_BOUND_BYTES];
} InterestBound;

/* The keys in [begin, end).  The range is empty unless `begin` is below `end`. */
typedef struct InterestRange
{
	InterestBound begin;
	InterestBound end;
} InterestRange;

/* ---- shared memory ---- */
/* Each backend writes its own InterestHead.  The applier writes an InterestLine for each slot. */
typedef struct InterestHead
{
	/* Rises with each change of the ranges, and is stored after them. */
	_Atomic uint64_t generation;
	_Atomic int64_t seen; /* the backend has read everything up to this revision */
	/* Revision of the oldest change that was read but not yet sent to the client; 0: none. */
	_Atomic int64_t unsent;
	/* A bit for each range that has changed since the previous generation. */
	uint64_t changed[INTEREST_WORDS];
} InterestHead;

typedef struct InterestLine
{
	cache_aligned _Atomic uint64_t
		taken; /* the generation of the ranges that the applier has copied and uses */
	_Atomic int64_t first;
	_Atomic int64_t last;
	_Atomic int64_t published; /* the value of `last` when a root was last published */
} InterestLine;

/* ---- backend ---- */
typedef struct Interest Interest;

extern Status interest_create(Shm *shm, uint32_t slot, Interest **result);
extern void interest_destroy(Interest *interest);

/*
 * Adds a watch of [key, range_end) (KV-20 to KV-23).  The caller must pass the same bounds to
 * interest_remove(), and *ticket to interest_is_heard().
 */
extern Status interest_add(Interest *interest, Bytes key, Bytes range_end, uint64_t *ticket);
extern void interest_remove(Interest *interest, Bytes key, Bytes range_end);
/*
 * Shows the applier which ranges were added or removed, unless it is still copying earlier changes.
 * To be called once in each turn, before the session sleeps.
 */
extern void interest_show(Interest *interest);
/*
 * Returns true if the applier knows this watch.  In that case the applier notices every change that
 * is newer than the root which the backend reads next.  If this returns false, the applier will
 * wake the backend when it has learned of the watch.
 */
extern bool interest_is_heard(const Interest *interest, uint64_t ticket);
/*
 * Returns the first revision above `seen` that may contain a change which this backend watches.
 * The caller must have read a root before this call.  If the result is 0, or above the revision of
 * that root, the root contains no such change.  `seen` must not be below the value that was last
 * passed to interest_tell().
 */
extern int64_t interest_unread(const Interest *interest, int64_t seen);
/*
 * Notes that the backend has read all changes up to this revision, or does not need them.
 * Compactions wait for that.  A backend must call this before it sleeps.  Otherwise the next change
 * does not wake it.
 */
extern void interest_tell(Interest *interest, int64_t seen);
/*
 * Notes the oldest revision that was read but not sent yet, because a client is slow.  INT64_MAX:
 * there is none.  Compactions wait until it is sent.  To be called before interest_tell().
 */
extern void interest_tell_unsent(Interest *interest, int64_t revision);

/* ---- applier ---- */
typedef struct Interests Interests;

extern Status interests_create(Shm *shm, Interests **result);
extern void interests_destroy(Interests *interests);
/*
 * Copies ranges that backends have changed, perhaps not all of them in one call.  Returns true if
 * it has copied some.  To be called after a root was published, and before the next entry is
 * applied.
 *
 * If `sweeps` is set, also checks some unmarked slots (sweep.h).
 */
extern bool interests_take(Interests *interests, bool sweeps);
/* To be called before the death of the backend is acknowledged. */
extern void interests_forget_slot(Interests *interests, uint32_t slot);
/* To be called for each change.  `interests` is NULL if nobody can watch. */
extern void interests_match(Interests *interests, Bytes key, int64_t revision);
/* The same for a change of any of the keys in [from, end).  If `end` is empty, there is no end. */
extern void interests_match_range(Interests *interests, Bytes from, Bytes end, int64_t revision);
/*
 * To be called before a received state is published, because its changes may concern every watch.
 */
extern void interests_match_all(Interests *interests, int64_t revision);
/* Call interests_note() before each publication of a root, and interests_wake() after it. */
extern void interests_note(Interests *interests);
extern void interests_wake(Interests *interests);
/*
 * Returns the lowest revision that some backend has still to read or to send, or INT64_MAX if there
 * is none.
 */
extern int64_t interests_oldest_unread(Interests *interests);

#endif /* IPC_INTEREST_H */

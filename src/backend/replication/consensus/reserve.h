/*
 * reserve.h
 *	  Fullness states, history retention and sharing of the reserve near the quota.
 *
 * src/backend/replication/consensus/reserve.h
 */
#ifndef RESERVE_H
#define RESERVE_H

#include "base/format/entry.h"

/* Revision samples per retention period. */
#define HISTORY_SAMPLES 10
#define ACCOUNT_BITS 13
/* Until it is applied, a write is assumed to take this multiple of its size. */
#define RESERVE_OVERHEAD 2

typedef struct Reserve
{
	uint64_t history_ns; /* the retention of a compaction for space */
	uint64_t next_sample_ns;
	uint64_t sample_count;
	int64_t revisions[HISTORY_SAMPLES]; /* a ring */
	int64_t old_revision;               /* until the ring is full: one that is old enough, or 0 */
	double held_ns; /* how long a retention keeps what is written, while it prevents compaction */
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
 * Returns the fullness of a member that uses `used` bytes.  Hysteresis relative to `announced`, its
 * last state, prevents flapping.  A quota of UINT64_MAX is unlimited.
 */
extern FullState reserve_state(uint64_t quota, uint64_t used, FullState announced);

/*
 * Call it often, with the store's current revision.  Returns a revision that is at least history_ns
 * old, or 0 if there is none or the next sample is not due yet.
 */
extern int64_t reserve_sample_revision(Reserve *reserve, uint64_t now_ns, int64_t revision);

/* Charges the write and returns true if it may use the reserve, of which `left` bytes remain. */
extern bool reserve_admit(Reserve *reserve, uint64_t now_ns, const ReserveWrite *write,
						  uint64_t left);
/* Returns the unused bytes of the reserve. */
extern uint64_t reserve_left(uint64_t quota, uint64_t used);
/* May new keys use a reserve of `total` bytes, of which `left` remain? */
extern bool reserve_allows_new_keys(uint64_t total, uint64_t left);

#endif /* RESERVE_H */

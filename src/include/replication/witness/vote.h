/*
 * vote.h
 *	  The sequence of requests that obtains one vote from the witness.
 *
 * The state belongs to one member and one witness.  It caches the record from the last reply, so a
 * vote usually takes one round trip.  The caller does all I/O:
 *
 *		witness_vote_begin(&vote, &vote_request, &request);
 *		do
 *			send the request, and wait for its reply
 *		while ((status = witness_vote_step(&vote, &reply, &request, &response)) == RUSD_AGAIN);
 *		RUSD_OK: pass the response to raft.  Otherwise the witness counts as unreachable.
 *
 * If the connection is lost, the caller drops the vote request, and raft retries.  The caller must
 * also clear the cache, because a witness that was rolled back reuses version numbers.
 *
 * src/include/replication/witness/vote.h
 */
#ifndef WITNESS_VOTE_H
#define WITNESS_VOTE_H

#include "replication/witness/wire.h"

typedef struct WitnessVote
{
	char name[WITNESS_NAME_MAX];
	WitnessStored known; /* the cached record */
	RaftMessage question;
} WitnessVote;

/* `vote_request` is a PRE_VOTE or VOTE.  The WAL must be flushed up to its depends_on. */
extern void witness_vote_begin(WitnessVote *vote, const RaftMessage *vote_request,
							   WitnessRequest *request);
/*
 * Returns RUSD_AGAIN with the next *request, or RUSD_OK with the *response for raft.  Returns
 * RUSD_NOT_FOUND if the record is missing, and RUSD_DAMAGED if it cannot be parsed.
 */
extern Status witness_vote_step(WitnessVote *vote, const WitnessReply *reply,
								WitnessRequest *request, RaftMessage *response);

#endif /* WITNESS_VOTE_H */

/*
 * talk.h
 *	  How a member gets an answer from its witness: which requests it makes, and what their replies mean.
 *
 * A talk belongs to one member and one witness.  It does no I/O: whoever has the connection carries the
 * requests.  It knows the record from the last reply.  So a vote usually takes one round trip.
 *
 *		witness_talk_ask(&talk, &question, &request);
 *		do
 *			send the request, and wait for its reply
 *		while ((status = witness_talk_take(&talk, &reply, &request, &answer)) == RUSD_AGAIN);
 *		RUSD_OK: give the answer to raft.  Anything else: the witness counts as away
 *
 * If the connection is lost, the caller drops the question, and raft asks again.  It begins the next
 * connection with a new talk: somebody may have set the witness back, and it would give the same numbers
 * to other records.
 *
 * src/include/replication/witness/talk.h
 */
#ifndef WITNESS_TALK_H
#define WITNESS_TALK_H

#include "replication/witness/wire.h"

typedef struct WitnessTalk
{
	char name[WITNESS_NAME_MAX];
	WitnessStored known; /* the record, as it was last seen */
	RaftMessage question;
} WitnessTalk;

/* The question is a PRE_VOTE or a VOTE, and its log is flushed up to what it depends on. */
extern void witness_talk_ask(WitnessTalk *talk, const RaftMessage *question,
							 WitnessRequest *request);
/*
 * Returns RUSD_AGAIN if *request must be made next, and RUSD_OK if *answer is for raft.  Returns
 * RUSD_NOT_FOUND if the witness has lost its record, and RUSD_DAMAGED if the record is no record.
 */
extern Status witness_talk_take(WitnessTalk *talk, const WitnessReply *reply,
								WitnessRequest *request, RaftMessage *answer);

#endif /* WITNESS_TALK_H */

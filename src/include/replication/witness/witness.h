/*
 * witness.h
 *	  The witness record, which holds the last vote, and the voting rule.
 *
 * A witness stores one opaque line of text per cluster.  Members read it, apply
 * witness_votes_for(), and update it by compare-and-swap.
 *
 * src/include/replication/witness/witness.h
 */
#ifndef WITNESS_WITNESS_H
#define WITNESS_WITNESS_H

#include "replication/raft/raft.h"

/* The last vote.  In a new record all fields are 0. */
typedef struct WitnessRecord
{
	uint64_t term;
	uint64_t member;   /* the recipient of the vote */
	uint64_t log_term; /* of that member's last entry at the time */
} WitnessRecord;

/* The longest text, with a null byte. */
#define WITNESS_TEXT_MAX 80

/* Writes the record as text, with a null byte.  Returns the length without it. */
extern uint32_t witness_text_write(const WitnessRecord *record, char text[WITNESS_TEXT_MAX]);
/* Returns RUSD_INVALID unless witness_text_write() could have written exactly this text. */
extern Status witness_text_read(const char *text, size_t length, WitnessRecord *record);

/* Does the witness grant this VOTE or PRE_VOTE? */
extern bool witness_votes_for(const WitnessRecord *record, const RaftMessage *request);
/* Returns the record after a granted VOTE. */
extern WitnessRecord witness_record_after(const WitnessRecord *record, const RaftMessage *request);
/* Returns the response for the Raft core, as decided by `record`. */
extern RaftMessage witness_vote_response(const WitnessRecord *record, const RaftMessage *request);

#endif /* WITNESS_WITNESS_H */

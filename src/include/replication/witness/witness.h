/*
 * witness.h
 *	  The record of a witness: what it has voted for last, and whom it votes for next.
 *
 * A witness keeps one line of text for each cluster, and knows nothing of its meaning.  The members
 * read it, decide by witness_votes_for(), and replace it if it is still the same.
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
	uint64_t member;   /* who got the vote */
	uint64_t log_term; /* the term of the last entry in that member's log when it asked */
} WitnessRecord;

/* The longest text, with a null byte. */
#define WITNESS_TEXT_MAX 80

/* Writes the record as text, with a null byte.  Returns the length without it. */
extern uint32_t witness_text_write(const WitnessRecord *record, char text[WITNESS_TEXT_MAX]);
/* Returns RUSD_INVALID unless witness_text_write() could have written exactly this text. */
extern Status witness_text_read(const char *text, size_t length, WitnessRecord *record);

/* Does the witness say yes to this VOTE or PRE_VOTE? */
extern bool witness_votes_for(const WitnessRecord *record, const RaftMessage *question);
/* The record after a yes to a VOTE. */
extern WitnessRecord witness_record_after(const WitnessRecord *record, const RaftMessage *question);
/* The answer of the witness, as the core takes it.  The record is the one that has decided. */
extern RaftMessage witness_answer(const WitnessRecord *record, const RaftMessage *question);

#endif /* WITNESS_WITNESS_H */

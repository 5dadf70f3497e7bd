/*
 * record.c
 *	  The record of a witness as text, and the rule by which it votes.
 *
 * The witness behaves like a voter that has the log of the member in its record, as that log was at
 * the end of the term in the record.  Nobody knows how long that log has become: the member may have
 * acknowledged entries alone.  So another member must show an entry of a later term.  It proves that a
 * majority has left the old term without the witness, and that the member's log has everything that
 * was acknowledged before.
 *
 * src/backend/replication/witness/record.c
 */
#include "rusd.h"

#include <stdlib.h>

#include "base/port/fault.h"
#include "replication/witness/witness.h"

/* ---- text ------------------------------------------------------------------------------------ */

uint32_t
witness_text_write(const WitnessRecord *record, char text[WITNESS_TEXT_MAX])
{
	return (uint32_t) snprintf(text, WITNESS_TEXT_MAX,
							   "term=%" PRIu64 " member=%" PRIx64 " log-term=%" PRIu64,
							   record->term, record->member, record->log_term);
}

/* Takes "NAME=NUMBER" from the text.  Whoever calls this checks that nothing else was there. */
static uint64_t
take_number(const char **text, const char *name, int base)
{
	size_t length = strlen(name);
	char *end;
	uint64_t number;

	if (strncmp(*text, name, length) != 0)
		return 0;
	number = strtoull(*text + length, &end, base);
	*text = end;
	return number;
}

Status
witness_text_read(const char *text, size_t length, WitnessRecord *record)
{
	char copy[WITNESS_TEXT_MAX], again[WITNESS_TEXT_MAX];
	const char *at = copy;
	WitnessRecord read;

	if (length >= sizeof(copy))
		return RUSD_INVALID;
	memcpy(copy, text, length);
	copy[length] = '\0';
	read.term = take_number(&at, "term=", 10);
	read.member = take_number(&at, " member=", 16);
	read.log_term = take_number(&at, " log-term=", 10);
	if (witness_text_write(&read, again) != length || memcmp(again, text, length) != 0 ||
		(read.term == 0) != (read.member == 0) || read.log_term > read.term)
		return RUSD_INVALID;
	*record = read;
	return RUSD_OK;
}

/* ---- votes ----------------------------------------------------------------------------------- */

bool
witness_votes_for(const WitnessRecord *record, const RaftMessage *question)
{
	uint64_t term = question->term, last = question->log_term;

	/* It has one vote in a term, and the member may repeat its question. */
	if (term == record->term)
		return question->from == record->member ||
			   (FAULT(witness_votes_twice) && last >= record->log_term);
	if (term < record->term)
		return false;
	if (last > record->term || FAULT(witness_compares_nothing) ||
		(FAULT(witness_same_term) && last == record->term))
		return true;
	/* It is the member of the record, and not a copy of its directory that ends before this term. */
	return question->from == record->member && last >= record->log_term;
}

WitnessRecord
witness_record_after(const WitnessRecord *record, const RaftMessage *question)
{
	if (question->term == record->term && question->from == record->member)
		return *record;
	return (WitnessRecord){
		.term = question->term, .member = question->from, .log_term = question->log_term};
}

/*
 * A no tells the term of the record, so that the member asks for a later one next time.  It tells the
 * member's own term if that is higher, because the core overlooks answers of lower terms.
 */
RaftMessage
witness_answer(const WitnessRecord *record, const RaftMessage *question)
{
	bool is_vote = question->kind == MESSAGE_VOTE;
	RaftMessage answer = {.kind = is_vote ? MESSAGE_VOTE_ANSWER : MESSAGE_PRE_VOTE_ANSWER,
						  .from = question->to,
						  .to = question->from,
						  .term = question->term};

	if (witness_votes_for(record, question))
		return answer;
	answer.reject = true;
	answer.term = Max(record->term, question->term - (is_vote ? 0 : 1));
	return answer;
}

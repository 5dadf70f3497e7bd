/*
 * record.c
 *	  The text format of the witness record, and the voting rule.
 *
 * The witness acts like a voter that has the recorded member's Raft log as of the end of the
 * recorded term.  The length of that log is unknown, because the member may have acknowledged
 * entries alone.  So any other candidate must have an entry of a later term.  That proves that a
 * majority has left the old term without the witness, and that the candidate has everything
 * acknowledged before.  The recorded member's own vote for the candidate proves the latter too.
 *
 * src/backend/replication/witness/record.c
 */
#include "rusd.h"

#include <stdlib.h>

#include "replication/witness/witness.h"

/* ---- text ------------------------------------------------------------------------------------ */

uint32_t
witness_text_write(const WitnessRecord *record, char text[WITNESS_TEXT_MAX])
{
	return (uint32_t) snprintf(text, WITNESS_TEXT_MAX,
							   "term=%" PRIu64 " member=%" PRIx64 " log-term=%" PRIu64,
							   record->term, record->member, record->log_term);
}

/* Consumes "NAME=NUMBER".  The caller validates the text by encoding the result again. */
static uint64_t
parse_number(const char **text, const char *name, int base)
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
	char copy[WITNESS_TEXT_MAX], canonical[WITNESS_TEXT_MAX];
	const char *at = copy;
	WitnessRecord parsed;

	if (length >= sizeof(copy))
		return RUSD_INVALID;
	memcpy(copy, text, length);
	copy[length] = '\0';
	parsed.term = parse_number(&at, "term=", 10);
	parsed.member = parse_number(&at, " member=", 16);
	parsed.log_term = parse_number(&at, " log-term=", 10);
	if (witness_text_write(&parsed, canonical) != length || memcmp(canonical, text, length) != 0 ||
		(parsed.term == 0) != (parsed.member == 0) || parsed.log_term > parsed.term)
		return RUSD_INVALID;
	*record = parsed;
	return RUSD_OK;
}

/* ---- votes ----------------------------------------------------------------------------------- */

bool
witness_votes_for(const WitnessRecord *record, const RaftMessage *request)
{
	uint64_t term = request->term, last_term = request->log_term;

	/* There is one vote per term, and its recipient may repeat the request. */
	if (term == record->term)
		return request->from == record->member;
	if (term < record->term)
		return false;
	if (last_term > record->term)
		return true;
	/*
	 * Accept the recorded member or the candidate that it votes for [raft-31], but not a copy of a
	 * directory that ends before the recorded log term.
	 */
	return record->member != 0 &&
		   (request->from == record->member || request->endorser == record->member) &&
		   last_term >= record->log_term;
}

WitnessRecord
witness_record_after(const WitnessRecord *record, const RaftMessage *request)
{
	if (request->term == record->term && request->from == record->member)
		return *record;
	return (WitnessRecord){
		.term = request->term, .member = request->from, .log_term = request->log_term};
}

/*
 * A rejection carries the record's term, so that the member tries a later one next.  It carries the
 * member's own term if that is higher, because the core ignores responses of lower terms.
 */
RaftMessage
witness_vote_response(const WitnessRecord *record, const RaftMessage *request)
{
	bool is_vote = request->kind == MESSAGE_VOTE;
	RaftMessage response = {.kind = is_vote ? MESSAGE_VOTE_ANSWER : MESSAGE_PRE_VOTE_ANSWER,
							.from = request->to,
							.to = request->from,
							.term = request->term};
	RaftMessage endorsed = *request;

	if (witness_votes_for(record, request))
		return response;
	endorsed.endorser = record->member;
	response.endorser = witness_votes_for(record, &endorsed) ? record->member : 0;
	response.reject = true;
	response.term = Max(record->term, request->term - (is_vote ? 0 : 1));
	return response;
}

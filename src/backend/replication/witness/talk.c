/*
 * talk.c
 *	  How a member gets an answer from its witness.
 *
 * src/backend/replication/witness/talk.c
 */
#include "rusd.h"

#include "base/port/fault.h"
#include "replication/witness/talk.h"

static WitnessRequest
request_for(const WitnessTalk *talk)
{
	WitnessRequest request = {.number = talk->known.number};

	memcpy(request.name, talk->name, sizeof(request.name));
	return request;
}

/*
 * Returns true if the record must be replaced before the answer can be yes.  Fills in the request for
 * that.
 */
static bool
wants_replacement(const WitnessTalk *talk, const WitnessRecord *record, WitnessRequest *request)
{
	WitnessRecord next;

	if (talk->question.kind != MESSAGE_VOTE || !witness_votes_for(record, &talk->question))
		return false;
	next = witness_record_after(record, &talk->question);
	if (memcmp(&next, record, sizeof(next)) == 0)
		return false;
	*request = request_for(talk);
	request->replaces = true;
	(void) witness_text_write(&next, request->text);
	return true;
}

/*
 * What is known may be old.  So it is never an answer by itself, but the replacement of an old record
 * fails.
 */
void
witness_talk_ask(WitnessTalk *talk, const RaftMessage *question, WitnessRequest *request)
{
	WitnessRecord record;

	talk->question = *question;
	if (talk->known.number == 0 ||
		witness_text_read(talk->known.text, strlen(talk->known.text), &record) != RUSD_OK ||
		!wants_replacement(talk, &record, request))
		*request = request_for(talk);
}

/* If this member has just replaced the record, it finds its own vote there, as if it had asked again. */
Status
witness_talk_take(WitnessTalk *talk, const WitnessReply *reply, WitnessRequest *request,
				  RaftMessage *answer)
{
	WitnessRecord record = {0};

	talk->known = reply->stored;
	if (talk->known.number == 0)
	{
		if (!FAULT(witness_forgets))
			return RUSD_NOT_FOUND;
		*request = request_for(talk);
		request->replaces = true;
		(void) witness_text_write(&record, request->text);
		return RUSD_AGAIN;
	}
	if (witness_text_read(talk->known.text, strlen(talk->known.text), &record) != RUSD_OK)
		return RUSD_DAMAGED;
	if (wants_replacement(talk, &record, request))
		return RUSD_AGAIN;
	*answer = witness_answer(&record, &talk->question);
	return RUSD_OK;
}

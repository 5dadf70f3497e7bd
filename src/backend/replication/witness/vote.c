/*
 * vote.c
 *	  The sequence of requests that obtains one vote from the witness.
 *
 * src/backend/replication/witness/vote.c
 */
#include "rusd.h"

#include "replication/witness/vote.h"

static WitnessRequest
make_read_request(const WitnessVote *vote)
{
	WitnessRequest request = {.number = vote->known.number};

	memcpy(request.name, vote->name, sizeof(request.name));
	return request;
}

/* Returns true, and fills in the request, if the record must be updated to grant the vote. */
static bool
prepare_update(const WitnessVote *vote, const WitnessRecord *record, WitnessRequest *request)
{
	WitnessRecord next;

	if (vote->question.kind != MESSAGE_VOTE || !witness_votes_for(record, &vote->question))
		return false;
	next = witness_record_after(record, &vote->question);
	if (memcmp(&next, record, sizeof(next)) == 0)
		return false;
	*request = make_read_request(vote);
	request->replaces = true;
	(void) witness_text_write(&next, request->text);
	return true;
}

/*
 * The cached record may be stale, so it never decides a vote alone.  It is safe for a
 * compare-and-swap, which would fail.
 */
void
witness_vote_begin(WitnessVote *vote, const RaftMessage *vote_request, WitnessRequest *request)
{
	WitnessRecord record;

	vote->question = *vote_request;
	if (vote->known.number == 0 ||
		witness_text_read(vote->known.text, strlen(vote->known.text), &record) != RUSD_OK ||
		!prepare_update(vote, &record, request))
		*request = make_read_request(vote);
}

/* After a successful update, the record holds this member's vote, as for a repeated request. */
Status
witness_vote_step(WitnessVote *vote, const WitnessReply *reply, WitnessRequest *request,
				  RaftMessage *response)
{
	WitnessRecord record = {0};

	vote->known = reply->stored;
	if (vote->known.number == 0)
		return RUSD_NOT_FOUND;
	if (witness_text_read(vote->known.text, strlen(vote->known.text), &record) != RUSD_OK)
		return RUSD_DAMAGED;
	if (prepare_update(vote, &record, request))
		return RUSD_AGAIN;
	*response = witness_vote_response(&record, &vote->question);
	return RUSD_OK;
}

/*
 * requests.c
 *	  Answers to backends, and the proposals of this member until their fate is known.
 *
 * A backend that has more than OPEN_REQUESTS_MAX requests open is hostile or broken.  The limit also
 * bounds the memory that raft needs for requests.
 *
 * Each proposal is answered once.  If it is applied here the applier answers it.  Otherwise raft
 * answers it, as soon as it knows that the applier never will.  Until then the proposal is in one
 * of two lists:
 *
 *	  logged	Its entry is in this member's log.  When the entry is applied, the applier has
 *				answered the proposal, and it leaves the list.  When the entry becomes void, the
 *				proposal moves to the other list.
 *	  sent		It is not in this member's log, but may be in the log of a leader.  When the
 *				leader has refused it, or when it is lost (forward.c), it leaves the list.  When
 *				its entry arrives, it moves to the other list.
 *
 * A proposal is given to the leader of one term.  Once this member has applied an entry of a later
 * term, no further entry of the earlier term can arrive.  Everything that is applied here was in
 * this member's log before, so a proposal that is still in the list "sent" was not appended.  Its
 * backend gets RUSD_LEADER_CHANGED and may propose it anew.  There is one exception: if a state was
 * installed in the meantime it may contain the proposal.  Then nobody knows, and the answer says so
 * (RAFT-31).
 *
 * src/backend/replication/consensus/requests.c
 */
#include "rusd.h"

#include "consensus_int.h"

#define FIRST_CAPACITY 64

/* ---- answers --------------------------------------------------------------------------------- */

void
answers_put(Consensus *c, uint32_t slot, Reply *reply)
{
	reply_send(&c->answers.queues, c->shm, c->shm->raft_replies, slot, reply);
	c->answers.given++;
}

void
answers_give(Consensus *c, uint32_t slot, uint32_t generation, uint64_t sequence, Status status,
			 uint64_t value)
{
	Reply reply = {
		.sequence = sequence, .generation = generation, .status = status, .value = value};

	answers_put(c, slot, &reply);
	reply_wake(c->shm, slot);
}

void
answers_owe(Consensus *c, uint32_t slot, uint32_t generation, int32_t more)
{
	Owed *owed = &c->answers.owed[slot];

	if (more > 0 && owed->generation != generation)
		*owed = (Owed){.generation = generation};
	if (owed->generation == generation)
		owed->count += (uint32_t) more;
}

bool
answers_are_full(const Consensus *c, uint32_t slot, uint32_t generation)
{
	const Owed *owed = &c->answers.owed[slot];

	return owed->generation == generation && owed->count >= OPEN_REQUESTS_MAX;
}

/* ---- proposals in the log ---------------------------------------------------------------------- */

static Request *
logged_at(Requests *requests, uint32_t place)
{
	return &requests->logged[(requests->logged_first + place) & (requests->logged_capacity - 1)];
}

/*
 * The list cannot grow without limit, because each request in it belongs to an entry of the log
 * that is not applied yet.
 */
static Request *
push_logged(Requests *requests)
{
	uint32_t capacity = requests->logged_capacity;

	if (unlikely(requests->logged_count == capacity))
	{
		uint32_t grown_capacity = Max(2 * capacity, FIRST_CAPACITY);
		Request *grown = realloc(requests->logged, grown_capacity * sizeof(Request));

		Check(grown != NULL);
		memcpy(grown + capacity, grown, requests->logged_first * sizeof(Request));
		requests->logged = grown;
		requests->logged_capacity = grown_capacity;
	}
	return logged_at(requests, requests->logged_count++);
}

void
requests_logged(Consensus *c, const RequestId *id, uint64_t index, uint64_t term)
{
	Request *request = push_logged(&c->requests);

	/* For speed, the fields are set one by one: every proposal comes through here. */
	request->sequence = id->sequence;
	request->slot = id->slot;
	request->generation = id->generation;
	request->term = term;
	request->number = 0;
	request->index = index;
	request->may_be_in_state = false;
	if (unlikely(id->slot == OWN_SLOT))
		c->own.index = index;
}

/* ---- proposals that are not in the log --------------------------------------------------------- */

static uint32_t *
bucket_of_request(Requests *requests, uint64_t sequence, uint32_t slot)
{
	return &requests->buckets[(sequence * 31 + slot) % REQUEST_BUCKETS];
}

/* OPEN_REQUESTS_MAX bounds the length of the list. */
static void
grow_sent(Requests *requests)
{
	uint32_t capacity = requests->sent_capacity;
	uint32_t grown_capacity = Max(2 * capacity, FIRST_CAPACITY);
	SentRequest *grown = realloc(requests->sent, grown_capacity * sizeof(SentRequest));

	Check(grown != NULL);
	memset(grown + capacity, 0, (grown_capacity - capacity) * sizeof(SentRequest));
	for (uint32_t place = grown_capacity; place > capacity; place--)
	{
		grown[place - 1].next = requests->sent_free;
		requests->sent_free = place;
	}
	requests->sent = grown;
	requests->sent_capacity = grown_capacity;
}

static void
add_sent(Consensus *c, const Request *request)
{
	Requests *requests = &c->requests;
	uint32_t *bucket = bucket_of_request(requests, request->sequence, request->slot);
	SentRequest *sent;
	uint32_t place;

	if (requests->sent_free == 0)
		grow_sent(requests);
	place = requests->sent_free;
	sent = &requests->sent[place - 1];
	requests->sent_free = sent->next;
	sent->request = *request;
	sent->next = *bucket;
	*bucket = place;
	requests->sent_count++;
	answers_owe(c, request->slot, request->generation, 1);
}

void
requests_sent(Consensus *c, const RequestId *id, uint64_t term, uint64_t number)
{
	Request request = {.sequence = id->sequence,
					   .slot = id->slot,
					   .generation = id->generation,
					   .term = term,
					   .number = number};

	add_sent(c, &request);
}

static SentRequest *
find_sent(Requests *requests, const RequestId *id)
{
	uint32_t place = *bucket_of_request(requests, id->sequence, id->slot);

	while (place != 0)
	{
		SentRequest *sent = &requests->sent[place - 1];

		if (sent->request.sequence == id->sequence && sent->request.slot == id->slot &&
			sent->request.generation == id->generation)
			return sent;
		place = sent->next;
	}
	return NULL;
}

static void
remove_sent(Consensus *c, SentRequest *sent)
{
	Requests *requests = &c->requests;
	uint32_t place = (uint32_t) (sent - requests->sent) + 1;
	uint32_t *link = bucket_of_request(requests, sent->request.sequence, sent->request.slot);

	while (*link != place)
		link = &requests->sent[*link - 1].next;
	*link = sent->next;
	answers_owe(c, sent->request.slot, sent->request.generation, -1);
	memset(sent, 0, sizeof(*sent));
	sent->next = requests->sent_free;
	requests->sent_free = place;
	requests->sent_count--;
}

void
requests_seen(Consensus *c, const RequestId *id, uint64_t index)
{
	SentRequest *sent = find_sent(&c->requests, id);
	Request *request;

	if (sent == NULL)
		return;
	request = push_logged(&c->requests);
	*request = sent->request;
	request->index = index;
	if (request->slot == OWN_SLOT)
		c->own.index = index;
	remove_sent(c, sent);
}

void
requests_voided(Consensus *c, uint64_t index)
{
	Requests *requests = &c->requests;

	while (requests->logged_count > 0 &&
		   logged_at(requests, requests->logged_count - 1)->index >= index)
	{
		const Request *request = logged_at(requests, --requests->logged_count);

		if (request->slot == OWN_SLOT || slot_is_live(c->shm, request->slot, request->generation))
			add_sent(c, request);
	}
}

/* ---- proposals that the applier will never answer ---------------------------------------------- */

void
own_failed(Consensus *c, uint64_t sequence)
{
	for (int i = 0; i < OWN_COUNT; i++)
		if (c->own.requests[i].sequence == sequence)
			c->own.requests[i].is_open = false;
	c->own.failed_ns = c->now_ns;
}

static void
fail_sent(Consensus *c, SentRequest *sent, Status status)
{
	Request request = sent->request;

	c->requests.settled = Max(c->requests.settled, request.number);
	remove_sent(c, sent);
	if (request.slot == OWN_SLOT)
		own_failed(c, request.sequence);
	else
		answers_give(c, request.slot, request.generation, request.sequence, status, 0);
}

/*
 * Answers a proposal that was probably lost.  If a state from another member may contain it, its
 * fate is not known, and the backend gets the status `unknown`.
 */
static void
fail_lost(Consensus *c, SentRequest *sent, Status unknown)
{
	fail_sent(c, sent, sent->request.may_be_in_state ? unknown : RUSD_LEADER_CHANGED);
}

void
requests_state_comes(Consensus *c)
{
	for (uint32_t i = 0; i < c->requests.sent_capacity; i++)
		c->requests.sent[i].request.may_be_in_state = true;
}

void
requests_refused(Consensus *c, const RequestId *id, Status status)
{
	SentRequest *sent = find_sent(&c->requests, id);

	if (sent != NULL)
		fail_sent(c, sent, status);
}

/* Once fenced_index is applied, the proposals that are still missing will never be appended. */
static void
use_fence(Consensus *c)
{
	Requests *requests = &c->requests;

	if (requests->applied_index < requests->fenced_index)
		return;
	for (uint32_t i = 0; i < requests->sent_capacity; i++)
	{
		SentRequest *sent = &requests->sent[i];

		if (sent->request.sequence != 0 && sent->request.term == requests->fenced_term &&
			sent->request.number < requests->fenced_number)
			fail_lost(c, sent, RUSD_TIMEOUT_CONNECTION_LOST);
	}
	requests->fenced_term = 0;
}

void
requests_fenced(Consensus *c, uint64_t term, uint64_t number, uint64_t index)
{
	if (term < c->requests.fenced_term)
		return;
	c->requests.fenced_term = term;
	c->requests.fenced_number = number;
	c->requests.fenced_index = index;
	use_fence(c);
}

void
requests_applied(Consensus *c, const RootState *root)
{
	Requests *requests = &c->requests;

	requests->applied_index = root->applied_index;
	while (requests->logged_count > 0 && logged_at(requests, 0)->index <= root->applied_index)
	{
		const Request *request = logged_at(requests, 0);

		for (int i = 0; unlikely(request->slot == OWN_SLOT) && i < OWN_COUNT; i++)
			if (c->own.requests[i].sequence == request->sequence)
			{
				c->own.requests[i].is_open = false;
				c->own.requests[i].is_done = true;
			}
		/* The applier is paused, so this entry came with a repair's snapshot and has no result. */
		if (unlikely(c->repair.phase == REPAIR_INSTALLING) && request->slot != OWN_SLOT)
			answers_give(c, request->slot, request->generation, request->sequence,
						 RUSD_TIMEOUT_CONNECTION_LOST, 0);
		requests->settled = Max(requests->settled, request->number);
		requests->logged_first = (requests->logged_first + 1) & (requests->logged_capacity - 1);
		requests->logged_count--;
	}
	if (unlikely(term_untagged(root->applied_term) != requests->applied_term))
	{
		requests->applied_term = term_untagged(root->applied_term);
		for (uint32_t i = 0; i < requests->sent_capacity; i++)
		{
			SentRequest *sent = &requests->sent[i];

			if (sent->request.sequence != 0 && sent->request.term < requests->applied_term)
				fail_lost(c, sent, RUSD_TIMEOUT_LEADER_FAIL);
		}
	}
	if (unlikely(requests->fenced_term != 0))
		use_fence(c);
}

/*
 * Forgets the proposals that are not in the log.  Those in the log stay until they are applied,
 * which does no harm, because the slot's next owner has another generation.
 */
void
requests_forget_slot(Consensus *c, uint32_t slot)
{
	for (uint32_t i = 0; i < c->requests.sent_capacity; i++)
	{
		SentRequest *sent = &c->requests.sent[i];

		if (sent->request.sequence != 0 && sent->request.slot == slot)
			remove_sent(c, sent);
	}
}

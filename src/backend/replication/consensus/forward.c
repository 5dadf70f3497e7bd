/*
 * forward.c
 *	  Proposals on their way to the leader, and those that other members have sent to this one.
 *
 * A proposal is sent once.  There are four ways to learn what became of it:
 *
 *	-	Its entry comes back in the log.
 *	-	The leader says that it has refused it.
 *	-	This member has applied an entry of a later term (requests.c).
 *	-	The leader has answered a FENCE, and everything that it had appended until then is applied
 *		here.
 *
 * So each message has a number, and the leader takes the numbers of one incarnation of a member in
 * rising order only.  Before it answers that it has refused a proposal, it must be sure that the
 * proposal is not in the log.  It cannot be sure of that for an old proposal, so it ignores old ones
 * without an answer.  A proposal is old if it was sent to the leader of the term in which this
 * process started, or of an earlier one.  It is also old if a forwarded message of a later term has
 * come before it.
 *
 * src/backend/replication/consensus/forward.c
 */
#include "rusd.h"

#include "consensus_int.h"

/* ---- to the leader ---------------------------------------------------------------------------- */

bool
forward_has_room(Consensus *c, uint32_t length)
{
	PeerOps *peers = c->options.peers;

	if (peers->has_room(peers, c->raft.leader_id, length))
		return true;
	c->forward.full_turn = c->turn;
	return false;
}

/* Begins the next message to the leader, in the current term. */
static PeerMessage
to_leader(Consensus *c, PeerMessageKind kind)
{
	return (PeerMessage){.kind = kind,
						 .raft = {.to = c->raft.leader_id, .term = c->raft.hard_state.term},
						 .number = ++c->forward.number};
}

void
forward_send(Consensus *c, const RequestId *id, const ProposalPiece *piece, uint8_t *payload)
{
	PeerMessage message = to_leader(c, PEER_PROPOSE);

	memcpy(payload + offsetof(EntryHeader, id), id, sizeof(*id));
	message.id = *id;
	message.entry_kind = piece->kind;
	message.flags = piece->flags & ~(uint32_t) PROPOSAL_ADMITTED;
	message.user = piece->user;
	message.pages_needed = piece->pages_needed;
	message.work = piece->work;
	message.payload = (Bytes){payload, piece->total_length};
	requests_sent(c, id, message.raft.term, message.number);
	outbox_send(c, &message);
}

void
forward_refused(Consensus *c, const PeerMessage *message)
{
	Status status = message->status;

	/*
	 * The leader is stopping or handing leadership over.  The backend may propose again, and
	 * further proposals wait for the next leader.
	 */
	if (status == RUSD_PROPOSAL_DROPPED || status == RUSD_STOPPED)
	{
		c->forward.refused_term = message->raft.term;
		c->forward.refused_ns = c->now_ns;
		status = RUSD_LEADER_CHANGED;
	}
	requests_refused(c, &message->id, status);
}

void
forward_tick(Consensus *c)
{
	PeerMessage fence;

	if (c->requests.sent_count == 0 || c->raft.role == ROLE_LEADER || c->raft.leader_id == 0)
		return;
	if (c->now_ns - c->forward.fence_ns < c->election_ns)
		return;
	c->forward.fence_ns = c->now_ns;
	fence = to_leader(c, PEER_FENCE);
	fence.id = (RequestId){.member_id = c->raft.member_id, .incarnation = c->shm->incarnation};
	outbox_send(c, &fence);
}

/* ---- from other members ----------------------------------------------------------------------- */

static bool
leads_in(const Consensus *c, uint64_t term)
{
	return c->raft.role == ROLE_LEADER && c->raft.hard_state.term == term;
}

/*
 * Finds the member that has sent the message.  Returns NULL if this member may have handled the
 * message already: its number is not new, or this process has no list of senders for its term.
 */
static Sender *
open_sender(Consensus *c, const PeerMessage *message)
{
	Forwarded *forwarded = &c->forwarded;
	const RequestId *id = &message->id;
	uint64_t term = message->raft.term;
	Sender *sender;

	if (term <= forwarded->first_term || term < forwarded->term || term > c->raft.hard_state.term)
		return NULL;
	if (term > forwarded->term)
	{
		forwarded->term = term;
		forwarded->sender_count = 0;
		forwarded->next_sender = 0;
	}
	for (uint32_t i = 0; i < forwarded->sender_count; i++)
	{
		sender = &forwarded->senders[i];
		if (sender->member_id == id->member_id && sender->incarnation == id->incarnation)
			return message->number > sender->number ? sender : NULL;
	}
	sender = &forwarded->senders[forwarded->next_sender];
	forwarded->next_sender = (forwarded->next_sender + 1) % SENDERS_MAX;
	forwarded->sender_count = Min(forwarded->sender_count + 1, SENDERS_MAX);
	*sender = (Sender){.member_id = id->member_id, .incarnation = id->incarnation};
	return sender;
}

bool
forwarded_take(Consensus *c, const PeerMessage *message)
{
	ProposalPiece piece = {.sequence = message->id.sequence,
						   .total_length = (uint32_t) message->payload.length,
						   .length = (uint32_t) message->payload.length,
						   .kind = (uint16_t) message->entry_kind,
						   .flags = (uint16_t) message->flags,
						   .pages_needed = message->pages_needed,
						   .work = message->work,
						   .user = message->user};
	Sender *sender = open_sender(c, message);
	Status status = RUSD_LEADER_CHANGED;
	uint64_t pages = 0;

	if (sender == NULL)
		return true;
	if (leads_in(c, message->raft.term))
	{
		status = handover_waits(c) ? RUSD_PROPOSAL_DROPPED : judge_forwarded(c, &piece, &pages);
		if (status == RUSD_OK && !append_room(c, wal_record_bytes(piece.total_length)))
			return false;
	}
	/* Other entries have its pages for a moment, so the backend may propose again. */
	if (unlikely(status == RUSD_NO_ROOM))
		status = RUSD_AGAIN;
	sender->number = message->number;
	if (status == RUSD_OK)
		status = append_proposal(c, &piece, &message->id, message->payload.data, pages);
	if (status == RUSD_OK)
		fairqueue_note_remote(c, piece.user, piece.kind);
	else
		outbox_send(c,
					&(PeerMessage){.kind = PEER_REFUSED,
								   .raft = {.to = message->raft.from, .term = message->raft.term},
								   .id = message->id,
								   .status = status});
	return true;
}

void
forwarded_fence(Consensus *c, const PeerMessage *message)
{
	Sender *sender = open_sender(c, message);
	PeerMessage answer = {.kind = PEER_FENCED,
						  .raft = {.to = message->raft.from, .term = message->raft.term},
						  .id = message->id,
						  .number = message->number,
						  .last_index = c->raft.last_index};

	if (sender == NULL || !leads_in(c, message->raft.term))
		return;
	sender->number = message->number;
	outbox_send(c, &answer);
}

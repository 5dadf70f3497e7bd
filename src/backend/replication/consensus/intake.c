/*
 * intake.c
 *	  Takes questions and proposals from the rings of backends.
 *
 * A backend can write anything into its ring, at any time.  So proposal_peek() and
 * proposal_accept() make a copy before anything is checked.  If a ring makes no sense, all of its
 * contents are dropped without an answer.  A proposal enters the log only when all of it has
 * arrived and entry_check() has passed it.  raft writes the id of the request itself, from the slot
 * that the ring belongs to.
 *
 * Nearly all proposals fit into one piece.  Such a proposal goes from the ring into a buffer that
 * stays in the first-level cache, and from there into the log.  Longer proposals are collected in
 * memory, whose amount is limited.  When it is used up, rings with long proposals wait.  If others
 * wait for memory and a backend sends no further piece of its proposal for an election timeout,
 * that proposal is refused.
 *
 * src/backend/replication/consensus/intake.c
 */
#include "rusd.h"

#include "base/ipc/marks.h"
#include "base/ipc/repairs.h"
#include "base/utils/log.h"
#include "consensus_int.h"

/* At most this many pieces are taken from one ring before the next ring has its turn. */
#define PIECES_PER_TURN 256
#define NO_SLOT UINT32_MAX

typedef enum DrainResult
{
	DRAIN_EMPTY, /* nothing is left in the ring */
	DRAIN_MORE,  /* the ring has more proposals, but it is the next ring's turn */
	DRAIN_WAIT,  /* the ring waits for memory to collect a proposal, or for pages */
	DRAIN_FULL   /* the log, or the way to the leader, has no room now */
} DrainResult;

/* The backend is hostile or broken.  Drops everything in its ring and gives no answer. */
static DrainResult
accuse(Consensus *c, Proposer *from)
{
	proposal_drop_all(c->shm, from->slot);
	assembly_clear(&from->assembly, &c->intake.memory);
	from->skip = 0;
	if (!from->accused)
		log_warn("dropped malformed proposals from a backend", LOG_UNSIGNED("slot", from->slot),
				 LOG_INTEGER("pid", atomic_load(&c->shm->heads[from->slot].pid)));
	from->accused = true;
	c->intake.took = true;
	return DRAIN_EMPTY;
}

/* ---- questions -------------------------------------------------------------------------------- */

/*
 * Questions are requests that need no place in the log.  They are taken in every turn, even if the
 * log is full or there is no leader.  Questions that cannot be answered yet wait in raft.  Each kind
 * of question has a row in ipc/questionlist.h and one of these functions.
 */

static void
ask_read_index(Consensus *c, const Proposer *from, const Question *question)
{
	reads_add(c, from->slot, from->generation, question->sequence);
}

/*
 * The answer says whether the transfer has begun.  The ControlState shows when the transfer has
 * ended.
 */
static void
ask_transfer(Consensus *c, const Proposer *from, const Question *question)
{
	Status status = handover_to(c, question->value);

	answers_give(c, from->slot, from->generation, question->sequence, status, 0);
}

/* announce.c raises the level, if all members know a higher one. */
static void
ask_raise_level(Consensus *c, const Proposer *from, const Question *question)
{
	bool leads = c->raft.role == ROLE_LEADER;

	if (leads)
		c->intake.raise_asked_ns = c->now_ns;
	answers_give(c, from->slot, from->generation, question->sequence,
				 leads ? RUSD_OK : RUSD_NOT_LEADER, 0);
}

/* repair.c does it.  Only process compare may ask, because fetching a state takes long. */
static void
ask_mend(Consensus *c, const Proposer *from, const Question *question)
{
	bool may_ask = from->slot == shm_end_of_backends(&c->shm->layout);

	c->intake.mismatches += may_ask;
	answers_give(c, from->slot, from->generation, question->sequence,
				 may_ask ? RUSD_OK : RUSD_INVALID, 0);
}

static void
ask_lease(Consensus *c, const Proposer *from, const Question *question)
{
	leaseasks_add(c, from->slot, from->generation, question);
}

/*
 * Takes at most QUESTION_PLACES questions, so that a backend that adds questions all the time does
 * not hold up raft.  The backend marks its slot again with each new question, so a later turn takes
 * the rest.  Returns RUSD_INVALID if a question makes no sense.
 */
static Status
take_questions(Consensus *c, const Proposer *from)
{
	static void (*const functions[])(Consensus *, const Proposer *, const Question *) = {
#define RUSD_QUESTION(number, symbol, function, what) [number] = function,
#include "base/ipc/questionlist.h"
#undef RUSD_QUESTION
	};
	Question question;

	for (uint32_t count = 0; count < QUESTION_PLACES; count++)
	{
		Status status = question_take(c->shm, from->slot, &question);

		if (status != RUSD_OK)
			return status == RUSD_AGAIN ? RUSD_OK : status;
		if (question.sequence == 0 || answers_are_full(c, from->slot, from->generation))
			return RUSD_INVALID;
		if (handover_is_leaving(c))
			answers_give(c, from->slot, from->generation, question.sequence, RUSD_STOPPED, 0);
		else if (question.kind < lengthof(functions) && functions[question.kind] != NULL)
			functions[question.kind](c, from, &question);
		else
			return RUSD_INVALID;
	}
	return RUSD_OK;
}

/* Notes that the slot may have a proposal. */
static void
intake_look_at(Consensus *c, uint32_t slot)
{
	c->intake.todo[slot / 64] |= UINT64_C(1) << (slot % 64);
}

/*
 * Takes the questions of the slot at once, because they need no room in the log.  The memory of a
 * slot that is not live may not exist.
 */
static void
notice_slot(Consensus *c, uint32_t slot)
{
	Shm *shm = c->shm;
	Proposer *from = &c->intake.proposers[slot];
	uint32_t generation = atomic_load_explicit(&shm->heads[slot].generation, memory_order_acquire);

	if (!slot_is_live(shm, slot, generation))
		return;
	if (from->generation != generation)
	{
		assembly_clear(&from->assembly, &c->intake.memory);
		*from = (Proposer){.slot = slot, .generation = generation};
	}
	intake_look_at(c, slot);
	if (likely(!question_exists(shm, slot)))
		return;
	if (take_questions(c, from) != RUSD_OK)
		(void) accuse(c, from);
	leaseasks_wake(c);
}

void
intake_notice(Consensus *c, bool sweeps)
{
	Shm *shm = c->shm;
	uint32_t begin = shm_first_backend(&shm->layout), end = shm->layout.slot_count;
	uint32_t word = 0;
	uint64_t bits;

	for (; marks_take(shm->proposal_marks, &word, &bits); word++)
		for (; bits != 0; bits &= bits - 1)
		{
			uint32_t slot = word * 64 + (uint32_t) __builtin_ctzll(bits);

			/*
			 * A broken process can set any mark.  So marks for slots that do not belong to backends
			 * are ignored.
			 */
			if (slot >= begin && slot < end)
				notice_slot(c, slot);
		}
	for (uint32_t slot; unlikely(sweeps) && (slot = sweep_next(&c->intake.sweep, shm)) < MAX_SLOTS;)
		if (slot >= begin)
			notice_slot(c, slot);
}

/* ---- where a proposal goes -------------------------------------------------------------------- */

static RequestId
id_of(const Consensus *c, const Proposer *from, uint64_t sequence)
{
	return (RequestId){.member_id = c->raft.member_id,
					   .incarnation = c->shm->incarnation,
					   .sequence = sequence,
					   .slot = from->slot,
					   .generation = from->generation};
}

static bool
intake_has_room(Consensus *c, const ProposalPiece *piece)
{
	if (handover_waits(c) || applier_is_paused(c))
	{
		c->intake.held = true;
		return false;
	}
	if (c->raft.role == ROLE_LEADER)
		return append_room(c, wal_record_bytes(piece->total_length));
	return has_leader(c) && forward_has_room(c, piece->total_length);
}

/*
 * Appends a proposal to the log or sends it to the leader.  To be called when all pieces of the
 * proposal have arrived.
 */
static void
pass_on(Consensus *c, Proposer *from, const ProposalPiece *piece, uint8_t *payload, uint64_t pages)
{
	RequestId id = id_of(c, from, piece->sequence);
	Status status = RUSD_OK;

	if (entry_check(piece->kind, payload, piece->total_length) != RUSD_OK)
		(void) accuse(c, from);
	else if (c->raft.role == ROLE_LEADER)
		status = append_proposal(c, piece, &id, payload, pages);
	else if (c->raft.leader_id == 0)
		status = RUSD_LEADER_CHANGED;
	else if (answers_are_full(c, from->slot, from->generation))
		(void) accuse(c, from);
	else
		forward_send(c, &id, piece, payload);
	if (status != RUSD_OK)
		answers_give(c, from->slot, from->generation, piece->sequence, status, 0);
}

/*
 * If other entries have reserved the pages that the proposal needs, it stays where it is until they
 * are applied.  But small proposals of others may take these pages again and again.  So after an
 * election timeout it is refused, because everything behind it in the ring waits, too.
 */
static bool
waits_for_pages(Consensus *c, Proposer *from, Status *status)
{
	Intake *intake = &c->intake;

	if (likely(*status != RUSD_NO_ROOM))
	{
		from->waits_ns = 0;
		return false;
	}
	if (from->waits_ns == 0)
		from->waits_ns = c->now_ns;
	if (c->now_ns - from->waits_ns < c->election_ns)
	{
		intake->held = true;
		if (intake->longest_waiting == NO_SLOT ||
			from->waits_ns < intake->proposers[intake->longest_waiting].waits_ns)
			intake->longest_waiting = from->slot;
		return true;
	}
	from->waits_ns = 0;
	/* The next proposal that needs as many pages shall find them. */
	pages_ask(c, c->pages.awaited);
	*status = RUSD_TOO_MANY_REQUESTS;
	return false;
}

/* ---- proposals in pieces ---------------------------------------------------------------------- */

/*
 * Adds a piece to the proposal that is being collected.  Returns false if a piece before it is
 * missing, or if there is no memory for the proposal.
 */
static bool
collect(Consensus *c, Proposer *from, const ProposalPiece *piece)
{
	uint8_t *place;

	if (assembly_place(&from->assembly, &c->intake.memory, piece->total_length, piece->offset,
					   &place) != RUSD_OK)
		return false;
	proposal_accept(c->shm, from->slot, piece, place);
	assembly_add(&from->assembly, piece->length);
	from->touched_ns = c->now_ns;
	c->intake.took = true;
	return true;
}

/* Takes a later piece of a proposal that is collected, or that was refused and is skipped. */
static DrainResult
intake_take_next(Consensus *c, Proposer *from, const ProposalPiece *piece)
{
	const ProposalPiece *first = &from->first;

	if (piece->sequence != first->sequence || piece->total_length != first->total_length ||
		piece->kind != first->kind)
		return accuse(c, from);
	if (from->skip == 0)
		return collect(c, from, piece) ? DRAIN_MORE : accuse(c, from);
	if (piece->offset != first->total_length - from->skip)
		return accuse(c, from);
	proposal_accept(c->shm, from->slot, piece, NULL);
	from->skip -= piece->length;
	return DRAIN_MORE;
}

/* The conditions may have changed since the first piece, so the proposal is judged again. */
static DrainResult
pass_on_collected(Consensus *c, Proposer *from)
{
	uint64_t pages;
	Status status = judge_proposal(c, &from->first, &pages);

	if (waits_for_pages(c, from, &status))
		return DRAIN_WAIT;
	if (status != RUSD_OK)
		answers_give(c, from->slot, from->generation, from->first.sequence, status, 0);
	else if (!intake_has_room(c, &from->first))
		return DRAIN_FULL;
	else
		pass_on(c, from, &from->first, from->assembly.bytes, pages);
	assembly_clear(&from->assembly, &c->intake.memory);
	return DRAIN_MORE;
}

/* ---- proposals -------------------------------------------------------------------------------- */

/* Drops a proposal's first piece, and the others as they arrive. */
static void
discard(Consensus *c, Proposer *from, const ProposalPiece *piece)
{
	from->first = *piece;
	from->skip = piece->total_length - piece->length;
	proposal_accept(c->shm, from->slot, piece, NULL);
	c->intake.took = true;
}

static DrainResult
take_first(Consensus *c, Proposer *from, const ProposalPiece *piece)
{
	Intake *intake = &c->intake;
	bool is_whole = piece->length == piece->total_length;
	uint64_t pages;
	Status status;

	if (piece->offset != 0 || piece->sequence == 0 || piece->total_length < sizeof(EntryHeader) ||
		!judge_kind_is_allowed(piece->kind))
		return accuse(c, from);
	status = judge_proposal(c, piece, &pages);
	if (status == RUSD_OK || status == RUSD_NO_ROOM)
	{
		if (answers_are_full(c, from->slot, from->generation))
			return accuse(c, from);
		if (fairqueue_defer(c, from->slot, from->generation, piece))
		{
			from->waits_ns = 0;
			discard(c, from, piece);
			return DRAIN_MORE;
		}
	}
	if (waits_for_pages(c, from, &status))
		return DRAIN_WAIT;
	if (status != RUSD_OK)
	{
		discard(c, from, piece);
		answers_give(c, from->slot, from->generation, piece->sequence, status, 0);
		return DRAIN_MORE;
	}
	if (unlikely(judge_kind_is_local(piece->kind)))
	{
		/* A request for the applier of this member.  It goes through the log but gets no index. */
		RequestId id = id_of(c, from, piece->sequence);

		if (!is_whole)
			return accuse(c, from);
		if (!append_room(c, wal_record_bytes(piece->total_length)))
			return DRAIN_FULL;
		proposal_accept(c->shm, from->slot, piece, intake->piece);
		if (entry_check(piece->kind, intake->piece, piece->total_length) != RUSD_OK)
			return accuse(c, from);
		append_local(c, piece->kind, &id, intake->piece, piece->total_length);
	}
	else if (likely(is_whole))
	{
		if (!intake_has_room(c, piece))
			return DRAIN_FULL;
		proposal_accept(c->shm, from->slot, piece, intake->piece);
		pass_on(c, from, piece, intake->piece, pages);
	}
	else if (collect(c, from, piece))
		from->first = *piece;
	else
	{
		intake->collect_short = true;
		return DRAIN_WAIT;
	}
	fairqueue_charge(c, piece);
	return DRAIN_MORE;
}

/*
 * The ring of a dead backend stays valid until raft acknowledges the death, which it does only at
 * the beginning of a turn.
 */
static DrainResult
drain_slot(Consensus *c, Proposer *from)
{
	ProposalPiece piece;

	for (int pieces = 0; pieces < PIECES_PER_TURN; pieces++)
	{
		DrainResult result;
		Status status;

		if (assembly_is_whole(&from->assembly))
		{
			result = pass_on_collected(c, from);
			if (result != DRAIN_MORE)
				return result;
		}
		status = proposal_peek(c->shm, from->slot, &piece);
		if (status == RUSD_AGAIN)
			return DRAIN_EMPTY;
		if (status != RUSD_OK)
			return accuse(c, from);
		/*
		 * The rest of a refused proposal is skipped.  But a backend that learns of the refusal
		 * early does not send the rest.  If this piece is the beginning of another proposal, the
		 * rest was not sent, and there is nothing to skip.
		 */
		if (from->skip > 0 && piece.offset == 0 && piece.sequence != from->first.sequence)
			from->skip = 0;
		if (!assembly_is_empty(&from->assembly) || from->skip > 0)
			result = intake_take_next(c, from, &piece);
		else
			result = take_first(c, from, &piece);
		if (result != DRAIN_MORE)
			return result;
	}
	return DRAIN_MORE;
}

static bool
takes_no_more(const Consensus *c)
{
	return c->forward.full_turn == c->turn || (append_is_full(c) && !c->disk_is_full);
}

/*
 * Takes the proposals of up to 64 slots.  Each bit of intake->todo[word] stands for one slot.  Only
 * slots whose bit is also set in `which` are handled.  Returns false if there is no room for more
 * proposals.
 */
static bool
drain_word(Consensus *c, uint32_t word, uint64_t which)
{
	Intake *intake = &c->intake;

	for (uint64_t bits = intake->todo[word] & which; bits != 0; bits &= bits - 1)
	{
		uint32_t slot = word * 64 + (uint32_t) __builtin_ctzll(bits);
		DrainResult result;

		if (takes_no_more(c))
			return false;
		result = drain_slot(c, &intake->proposers[slot]);
		intake->next_slot = result == DRAIN_FULL ? slot : slot + 1;
		if (result == DRAIN_EMPTY)
			intake->todo[word] &= ~(UINT64_C(1) << (slot % 64));
	}
	return true;
}

/* Takes the proposals of all slots that may have some. */
static bool
drain_words(Consensus *c)
{
	uint32_t words = (c->shm->layout.slot_count + 63) / 64;
	uint32_t first = c->intake.next_slot / 64 % words;
	uint64_t before = (UINT64_C(1) << (c->intake.next_slot % 64)) - 1;
	bool goes_on = drain_word(c, first, ~before);

	for (uint32_t n = 1; n < words && goes_on; n++)
		goes_on = drain_word(c, (first + n) % words, UINT64_MAX);
	return goes_on && drain_word(c, first, before);
}

/*
 * If there is no room for a proposal, the function stops, and the next call begins with the slot of
 * this proposal.  There is one exception: if the log and the disk are both full, the function goes
 * on with the other slots, because most of their proposals have to be refused anyway.
 */
bool
intake_drain(Consensus *c)
{
	Intake *intake = &c->intake;

	intake->took = false;
	intake->collect_short = false;
	intake->held = false;
	intake->longest_waiting = NO_SLOT;
	/* Who has waited longest for pages is the first to get some. */
	if (drain_words(c) && intake->longest_waiting != NO_SLOT)
		intake->next_slot = intake->longest_waiting;
	/* While the log is full, redeemed tickets would only pile up in the rings. */
	if (!takes_no_more(c))
		fairqueue_dispatch(c);
	return intake->took;
}

bool
intake_has_more(const Consensus *c)
{
	for (uint32_t word = 0; word <= (c->shm->layout.slot_count - 1) / 64; word++)
		if (c->intake.todo[word] != 0)
			return true;
	return false;
}

bool
intake_can_go_on(const Consensus *c)
{
	return has_leader(c) && !append_is_full(c) && c->forward.full_turn != c->turn &&
		   !c->intake.collect_short && !c->intake.held && intake_has_more(c) &&
		   !shm_store_is_missing(c->shm) && !history_awaits_skip(c);
}

/* If memory is short, refuses proposals whose next piece has not come for an election timeout. */
void
intake_tick(Consensus *c)
{
	for (uint32_t slot = PROC_ESSENTIAL_COUNT;
		 unlikely(c->intake.collect_short) && slot < c->shm->layout.slot_count; slot++)
	{
		Proposer *from = &c->intake.proposers[slot];

		if (assembly_is_empty(&from->assembly) || assembly_is_whole(&from->assembly) ||
			c->now_ns - from->touched_ns < c->election_ns)
			continue;
		from->skip = from->first.total_length - from->assembly.received;
		assembly_clear(&from->assembly, &c->intake.memory);
		answers_give(c, from->slot, from->generation, from->first.sequence, RUSD_TOO_MANY_REQUESTS,
					 0);
	}
}

void
intake_forget_slot(Consensus *c, uint32_t slot)
{
	assembly_clear(&c->intake.proposers[slot].assembly, &c->intake.memory);
	c->intake.proposers[slot] = (Proposer){.slot = slot};
	c->intake.todo[slot / 64] &= ~(UINT64_C(1) << (slot % 64));
}

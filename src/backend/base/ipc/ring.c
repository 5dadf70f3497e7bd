/*
 * ring.c
 *	  Rings between a backend or a link and raft, and the messages that cross them in pieces.
 *
 * src/backend/base/ipc/ring.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/assembly.h"
#include "base/ipc/latch.h"
#include "base/ipc/link.h"
#include "base/ipc/marks.h"
#include "base/ipc/question.h"
#include "base/ipc/ring.h"
#include "base/ipc/slot.h"

/* ==== messages in pieces ==== */

/*
 * Makes room for a message of this length.  The caller has finished with the previous message, so
 * its memory is used again or freed.
 */
static bool
assembly_make_room(Assembly *assembly, AssemblyMemory *memory, uint32_t length)
{
	uint32_t capacity = (uint32_t) AlignUp(length, 8);
	bool counts = capacity > memory->kept;

	if (length <= assembly->capacity)
		return true;
	if (counts && memory->taken + capacity > memory->limit)
		return false;
	free(assembly->bytes);
	assembly->capacity = 0;
	assembly->bytes = malloc(capacity);
	if (assembly->bytes == NULL)
		return false;
	assembly->capacity = capacity;
	memory->taken += counts ? capacity : 0;
	return true;
}

Status
assembly_place(Assembly *assembly, AssemblyMemory *memory, uint32_t total_length, uint32_t offset,
			   uint8_t **place)
{
	if (offset != assembly->received ||
		(!assembly_is_empty(assembly) && total_length != assembly->total))
		return RUSD_INVALID;
	if (!assembly_make_room(assembly, memory, total_length))
		return RUSD_AGAIN;
	assembly->total = total_length;
	*place = assembly->bytes + offset;
	return RUSD_OK;
}

void
assembly_add(Assembly *assembly, uint32_t length)
{
	assembly->received += length;
}

void
assembly_clear(Assembly *assembly, AssemblyMemory *memory)
{
	if (assembly->capacity > memory->kept)
		assembly_end(assembly, memory);
	assembly->total = 0;
	assembly->received = 0;
}

void
assembly_end(Assembly *assembly, AssemblyMemory *memory)
{
	if (assembly->capacity > memory->kept)
		memory->taken -= assembly->capacity;
	free(assembly->bytes);
	*assembly = (Assembly){.bytes = NULL};
}

/* Rings have a power of two of bytes.  `at` counts all bytes that were ever written. */
static inline void
ring_write(uint8_t *ring, size_t size, uint64_t at, const void *bytes, size_t length)
{
	size_t begin = at & (size - 1);
	size_t first = Min(length, size - begin);

	if (length == 0)
		return;
	memcpy(ring + begin, bytes, first);
	memcpy(ring, (const uint8_t *) bytes + first, length - first);
}

static inline void
ring_read(const uint8_t *ring, size_t size, uint64_t at, void *bytes, size_t length)
{
	size_t begin = at & (size - 1);
	size_t first = Min(length, size - begin);

	memcpy(bytes, ring + begin, first);
	memcpy((uint8_t *) bytes + first, ring, length - first);
}

/* ==== proposals and replies ==== */

/*
 * A ring has one producer and one consumer.  The producer writes bytes, then stores the head
 * (release).  The consumer loads the head (acquire), reads, then stores the tail (release).  The
 * producer loads the tail (acquire) before it writes over these bytes.  Head and tail count all
 * bytes, or all replies, ever put in or taken.  They never wrap, because 2^64 is never reached.
 *
 * Memory that a ring has touched never goes back to the kernel.  So a producer that finds the ring
 * empty begins at its first byte again, and only a long queue reaches the other pages.  The
 * consumer reads nothing in an empty ring, and sees the new origin with the next head.
 *
 * A backend may be killed anywhere in proposal_put().  If it has not stored the head, the bytes
 * that it wrote after the old head do not count.  If it has stored the head but not set mark and
 * latch, raft finds the piece when it next looks at all rings, unless it has acknowledged the
 * backend's death before.  Either is right, because no answer was given.
 */

StaticAssert((PROPOSAL_RING_BYTES & (PROPOSAL_RING_BYTES - 1)) == 0, "a power of two");
StaticAssert(
	SHORT_RING_BYTES >= 2 * (PROPOSAL_PIECE_MAX + sizeof(ProposalPiece)),
	"a full piece fits into a ring that is half full, so the writer's wake cannot be missed");

static inline _Atomic uint64_t *
tail_of(Shm *shm, uint32_t slot)
{
	return &shm->ring_tails[slot].proposals;
}

/* Returns where the byte with this count lies.  Any origin is harmless, because the ring wraps. */
static inline uint64_t
place_of(const BackendArea *area, uint64_t count)
{
	return count - atomic_load_explicit(&area->proposal_origin, memory_order_relaxed);
}

static inline size_t
ring_size(uint32_t slot)
{
	return slot < LONG_RING_SLOTS ? PROPOSAL_RING_BYTES : SHORT_RING_BYTES;
}

/* ---- backend ---- */

void
proposal_writer_init(ProposalWriter *writer, Shm *shm, uint32_t slot)
{
	*writer = (ProposalWriter){.shm = shm, .slot = slot, .next_sequence = 1};
}

bool
proposal_may_begin(const ProposalWriter *writer)
{
	return writer->outstanding < OPEN_REQUESTS_MAX;
}

uint64_t
proposal_begin(ProposalWriter *writer)
{
	Check(proposal_may_begin(writer));
	writer->outstanding++;
	return writer->next_sequence++;
}

/* Puts as many pieces into the ring as fit at this moment.  Returns false if none fits. */
static bool
put_pieces(ProposalWriter *writer, ProposalPiece *head, const uint8_t *payload, uint32_t *offset)
{
	BackendArea *area = writer->shm->areas[writer->slot];
	uint64_t tail = atomic_load_explicit(tail_of(writer->shm, writer->slot), memory_order_seq_cst);
	uint64_t begun = atomic_load_explicit(&area->proposal_head, memory_order_relaxed);
	uint64_t end = begun;
	size_t size = ring_size(writer->slot);
	/* Pooled slots are many, so they touch only the start of the ring, and then let it drain. */
	bool is_pooled = writer->slot >= shm_first_pooled(&writer->shm->layout);

	if (begun == tail)
		atomic_store_explicit(&area->proposal_origin, begun, memory_order_relaxed);
	while (*offset < head->total_length)
	{
		uint32_t length = Min(head->total_length - *offset, PROPOSAL_PIECE_MAX);
		uint64_t bytes = sizeof(*head) + AlignUp(length, 8);
		uint64_t at = place_of(area, end);

		if (bytes > size - (end - tail) || (is_pooled && at > 0 && at + bytes > PROPOSAL_PIECE_MAX))
			break;
		head->offset = *offset;
		head->length = length;
		ring_write(area->proposals, size, at, head, sizeof(*head));
		ring_write(area->proposals, size, at + sizeof(*head), payload + *offset, length);
		end += bytes;
		*offset += length;
	}
	if (end == begun)
		return false;
	atomic_store_explicit(&area->proposal_head, end, memory_order_seq_cst);
	return true;
}

/*
 * Sets `proposal_waiting` before it looks at the tail again.  raft stores the tail before it looks
 * at `proposal_waiting`.  So this function sees the new room, or raft wakes this process when the
 * ring is half empty, and when it is empty.
 */
bool
proposal_put(ProposalWriter *writer, ProposalPiece *head, const uint8_t *payload, uint32_t *offset)
{
	_Atomic uint32_t *waiting = &writer->shm->areas[writer->slot]->proposal_waiting;

	while (*offset < head->total_length)
	{
		bool said = atomic_load_explicit(waiting, memory_order_relaxed) != 0;

		if (put_pieces(writer, head, payload, offset))
		{
			if (said)
				atomic_store_explicit(waiting, 0, memory_order_relaxed);
			/* raft takes the messages of links in another part of its turn: they have own marks. */
			marks_set(shm_is_link(&writer->shm->layout, writer->slot) ? writer->shm->link_marks
																	  : writer->shm->proposal_marks,
					  writer->slot);
			writer->wake_due = true;
		}
		else if (said)
			return false;
		else
			atomic_store_explicit(waiting, 1, memory_order_seq_cst);
	}
	return true;
}

void
proposal_wake(ProposalWriter *writer)
{
	if (!writer->wake_due)
		return;
	writer->wake_due = false;
	latch_set(&writer->shm->latches[PROC_RAFT]);
}

bool
proposal_is_taken(const ProposalWriter *writer)
{
	const BackendArea *area = writer->shm->areas[writer->slot];

	return atomic_load_explicit(tail_of(writer->shm, writer->slot), memory_order_acquire) ==
		   atomic_load_explicit(&area->proposal_head, memory_order_relaxed);
}

static bool
take_from(ProposalWriter *writer, const ReplyRing *rings, const SlotAck *acks,
		  _Atomic uint64_t *tail_word, ProcKind sender, Reply *reply)
{
	const ReplyRing *ring = &rings[writer->slot];
	uint64_t head = atomic_load_explicit(&acks[writer->slot].replies, memory_order_acquire);
	uint64_t tail = atomic_load_explicit(tail_word, memory_order_relaxed);
	uint32_t generation =
		atomic_load_explicit(&writer->shm->heads[writer->slot].generation, memory_order_relaxed);
	bool found = false, was_full = false;

	while (!found && tail != head)
	{
		*reply = ring->places[tail % REPLY_PLACES];
		was_full |= (reply->flags & REPLY_FILLS_RING) != 0;
		reply->flags &= ~(uint32_t) REPLY_FILLS_RING;
		tail++;
		if (reply->generation == generation)
		{
			found = true;
			if (writer->outstanding > 0)
				writer->outstanding--;
		}
	}
	atomic_store_explicit(tail_word, tail, memory_order_release);
	if (unlikely(was_full))
		latch_set(&writer->shm->latches[sender]);
	return found;
}

bool
reply_take(ProposalWriter *writer, Reply *reply)
{
	const Shm *shm = writer->shm;
	BackendArea *area = shm->areas[writer->slot];

	return take_from(writer, shm->applier_replies, shm->applier_acks, &area->applier_reply_tail,
					 PROC_APPLIER, reply) ||
		   take_from(writer, shm->raft_replies, shm->raft_acks, &area->raft_reply_tail, PROC_RAFT,
					 reply);
}

/* ---- raft ---- */

Status
proposal_peek(Shm *shm, uint32_t slot, ProposalPiece *piece)
{
	const BackendArea *area = shm->areas[slot];
	uint64_t head = atomic_load_explicit(&area->proposal_head, memory_order_acquire);
	uint64_t tail = atomic_load_explicit(tail_of(shm, slot), memory_order_relaxed);
	uint64_t filled = head - tail;
	size_t size = ring_size(slot);

	if (filled == 0)
		return RUSD_AGAIN;
	if (filled > size || filled < sizeof(*piece) || filled % 8 != 0)
	{
		proposal_drop_all(shm, slot);
		return RUSD_INVALID;
	}
	ring_read(area->proposals, size, place_of(area, tail), piece, sizeof(*piece));
	if (piece->length == 0 || piece->length > PROPOSAL_PIECE_MAX ||
		piece->length > piece->total_length ||
		piece->offset > piece->total_length - piece->length ||
		sizeof(*piece) + AlignUp(piece->length, 8) > filled)
	{
		proposal_drop_all(shm, slot);
		return RUSD_INVALID;
	}
	return RUSD_OK;
}

void
proposal_accept(Shm *shm, uint32_t slot, const ProposalPiece *piece, uint8_t *buffer)
{
	const BackendArea *area = shm->areas[slot];
	_Atomic uint64_t *tail_word = tail_of(shm, slot);
	uint64_t tail = atomic_load_explicit(tail_word, memory_order_relaxed);
	size_t size = ring_size(slot);
	uint64_t taken, head;

	if (buffer != NULL)
		ring_read(area->proposals, size, place_of(area, tail) + sizeof(*piece), buffer,
				  piece->length);
	taken = sizeof(*piece) + AlignUp(piece->length, 8);
	atomic_store_explicit(tail_word, tail + taken, memory_order_seq_cst);
	head = atomic_load_explicit(&area->proposal_head, memory_order_seq_cst);
	if ((head - tail == taken || (head - tail > size / 2 && head - tail - taken <= size / 2)) &&
		atomic_load_explicit(&area->proposal_waiting, memory_order_seq_cst) != 0)
		latch_set(&shm->latches[slot]);
}

void
proposal_drop_all(Shm *shm, uint32_t slot)
{
	uint64_t head = atomic_load_explicit(&shm->areas[slot]->proposal_head, memory_order_relaxed);

	atomic_store_explicit(tail_of(shm, slot), head, memory_order_release);
}

/* ---- raft, applier ---- */

/*
 * The tail only rises, so if the ring is full now, its last reply filled it when it was put.  The
 * backend has yet to take that one, and then wakes the sender.  A false tail harms only its backend.
 */
bool
reply_put(Shm *shm, ReplyRing *rings, uint32_t slot, const Reply *reply)
{
	bool is_raft = rings == shm->raft_replies;
	SlotAck *acks = is_raft ? shm->raft_acks : shm->applier_acks;
	const BackendArea *area;
	uint64_t head, filled;
	Reply *place;

	if (slot >= shm->layout.slot_count || !slot_is_live(shm, slot, reply->generation))
		return true;
	area = shm->areas[slot];
	head = atomic_load_explicit(&acks[slot].replies, memory_order_relaxed);
	filled =
		head - atomic_load_explicit(is_raft ? &area->raft_reply_tail : &area->applier_reply_tail,
									memory_order_acquire);
	if (unlikely(filled >= REPLY_PLACES))
		return false;
	place = &rings[slot].places[head % REPLY_PLACES];
	*place = *reply;
	if (unlikely(filled == REPLY_PLACES - 1))
		place->flags |= REPLY_FILLS_RING;
	atomic_store_explicit(&acks[slot].replies, head + 1, memory_order_release);
	return true;
}

void
reply_wake(Shm *shm, uint32_t slot)
{
	if (slot < shm->layout.slot_count)
		latch_set(&shm->latches[slot]);
}

/* ==== questions ==== */

/*
 * The backend writes a place, then stores the head (release).  raft loads the head (acquire),
 * copies the question, then stores the tail.  Both count all questions ever asked.  If the backend
 * is killed before it stores the head, it has asked nothing.  If it is killed after that but before
 * it sets the mark, it gets no answer, and does not need one any more.
 */

StaticAssert((QUESTION_PLACES & (QUESTION_PLACES - 1)) == 0, "a power of two");

bool
question_may_begin(const ProposalWriter *writer)
{
	const Shm *shm = writer->shm;
	uint64_t head =
		atomic_load_explicit(&shm->areas[writer->slot]->question_head, memory_order_relaxed);
	uint64_t tail =
		atomic_load_explicit(&shm->ring_tails[writer->slot].questions, memory_order_acquire);

	return proposal_may_begin(writer) && head - tail < QUESTION_PLACES;
}

uint64_t
question_put(ProposalWriter *writer, QuestionKind kind, uint64_t value)
{
	BackendArea *area = writer->shm->areas[writer->slot];
	uint64_t head = atomic_load_explicit(&area->question_head, memory_order_relaxed);
	uint64_t sequence;

	Check(question_may_begin(writer));
	sequence = proposal_begin(writer);
	area->questions[head % QUESTION_PLACES] =
		(Question){.sequence = sequence, .value = value, .kind = kind};
	atomic_store_explicit(&area->question_head, head + 1, memory_order_release);
	marks_set(writer->shm->proposal_marks, writer->slot);
	writer->wake_due = true;
	return sequence;
}

Status
question_take(Shm *shm, uint32_t slot, Question *question)
{
	const BackendArea *area = shm->areas[slot];
	_Atomic uint64_t *tail_word = &shm->ring_tails[slot].questions;
	uint64_t head = atomic_load_explicit(&area->question_head, memory_order_acquire);
	uint64_t tail = atomic_load_explicit(tail_word, memory_order_relaxed);

	if (head == tail)
		return RUSD_AGAIN;
	if (head - tail > QUESTION_PLACES)
	{
		atomic_store_explicit(tail_word, head, memory_order_relaxed);
		return RUSD_INVALID;
	}
	*question = area->questions[tail % QUESTION_PLACES];
	atomic_store_explicit(tail_word, tail + 1, memory_order_release);
	return RUSD_OK;
}

/* ==== messages to links ==== */

/*
 * raft stores head (release) when the bytes are in the ring.  The link stores link_tail in its own
 * area when it has copied them.  To wait for room, raft stores room_wanted and then reads
 * link_tail.  The link stores link_tail and then reads room_wanted.  All four are sequentially
 * consistent, so at least one of the two sees the other's store.
 */

static LinkRing *
ring_of(const Shm *shm, uint32_t slot)
{
	Check(shm_is_link(&shm->layout, slot));
	return &shm->link_rings[slot - PROC_ESSENTIAL_COUNT];
}

/*
 * Returns how many bytes are free in the ring of the link.  The process of the link writes the
 * tail, and may be hostile.  If the tail is not valid, returns 0.
 */
static uint64_t
room_of(const Shm *shm, uint32_t slot)
{
	uint64_t head = atomic_load_explicit(&ring_of(shm, slot)->head, memory_order_relaxed);
	uint64_t tail = atomic_load_explicit(&shm->areas[slot]->link_tail, memory_order_seq_cst);

	return head - tail <= LINK_RING_BYTES ? LINK_RING_BYTES - (head - tail) : 0;
}

bool
link_has_room(const Shm *shm, uint32_t slot, uint32_t length)
{
	uint64_t pieces = length / LINK_PIECE_MAX + 1;

	return length + pieces * (sizeof(LinkPiece) + 8) <= room_of(shm, slot);
}

/*
 * The message consists of `head`, followed by `body`.  `offset` is a place in this whole message.
 */
static void
link_put_bytes(LinkRing *ring, uint64_t at, Bytes head, Bytes body, uint32_t offset,
			   uint32_t length)
{
	uint32_t of_head = offset < head.length ? (uint32_t) Min(head.length - offset, length) : 0;

	if (of_head > 0)
		ring_write(ring->bytes, LINK_RING_BYTES, at, head.data + offset, of_head);
	if (length > of_head)
		ring_write(ring->bytes, LINK_RING_BYTES, at + of_head,
				   body.data + (offset + of_head - head.length), length - of_head);
}

bool
link_put(Shm *shm, uint32_t slot, Bytes head, Bytes body, uint32_t *offset)
{
	LinkRing *ring = ring_of(shm, slot);
	uint32_t total = (uint32_t) (head.length + body.length);
	uint64_t end = atomic_load_explicit(&ring->head, memory_order_relaxed);
	uint64_t room = room_of(shm, slot);

	while (*offset < total)
	{
		LinkPiece piece = {.total_length = total,
						   .offset = *offset,
						   .length = Min(total - *offset, LINK_PIECE_MAX)};
		uint64_t bytes = sizeof(piece) + AlignUp(piece.length, 8);

		if (bytes > room)
			break;
		ring_write(ring->bytes, LINK_RING_BYTES, end, &piece, sizeof(piece));
		link_put_bytes(ring, end + sizeof(piece), head, body, *offset, piece.length);
		end += bytes;
		room -= bytes;
		*offset += piece.length;
	}
	atomic_store_explicit(&ring->head, end, memory_order_release);
	return *offset == total;
}

bool
link_want_room(Shm *shm, uint32_t slot)
{
	LinkRing *ring = ring_of(shm, slot);

	atomic_store_explicit(&ring->room_wanted, 1, memory_order_seq_cst);
	if (room_of(shm, slot) < LINK_RING_BYTES / 2)
		return false;
	atomic_store_explicit(&ring->room_wanted, 0, memory_order_relaxed);
	return true;
}

void
link_forget(Shm *shm, uint32_t slot)
{
	LinkRing *ring = ring_of(shm, slot);

	atomic_store_explicit(&ring->head, 0, memory_order_relaxed);
	atomic_store_explicit(&ring->room_wanted, 0, memory_order_relaxed);
}

Status
link_peek(const Shm *shm, uint32_t slot, LinkPiece *piece)
{
	const LinkRing *ring = ring_of(shm, slot);
	uint64_t head = atomic_load_explicit(&ring->head, memory_order_acquire);
	uint64_t tail = atomic_load_explicit(&shm->areas[slot]->link_tail, memory_order_relaxed);

	if (head == tail)
		return RUSD_AGAIN;
	ring_read(ring->bytes, LINK_RING_BYTES, tail, piece, sizeof(*piece));
	return RUSD_OK;
}

void
link_accept(Shm *shm, uint32_t slot, const LinkPiece *piece, uint8_t *place)
{
	LinkRing *ring = ring_of(shm, slot);
	_Atomic uint64_t *tail_word = &shm->areas[slot]->link_tail;
	uint64_t tail = atomic_load_explicit(tail_word, memory_order_relaxed);

	ring_read(ring->bytes, LINK_RING_BYTES, tail + sizeof(*piece), place, piece->length);
	tail += sizeof(*piece) + AlignUp(piece->length, 8);
	atomic_store_explicit(tail_word, tail, memory_order_seq_cst);
	if (atomic_load_explicit(&ring->head, memory_order_relaxed) - tail <= LINK_RING_BYTES / 2 &&
		atomic_load_explicit(&ring->room_wanted, memory_order_seq_cst) != 0)
		latch_set(&shm->latches[PROC_RAFT]);
}

static const BackendArea *
find_open_link(const Shm *shm, uint64_t member_id, LinkKind kind, bool is_incoming)
{
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
	{
		const SlotHead *head = &shm->heads[slot];
		const BackendArea *area = shm->areas[slot];

		if (atomic_load_explicit(&head->state, memory_order_acquire) != SLOT_LIVE)
			continue;
		if ((is_incoming ? atomic_load(&area->link_member) == member_id
						 : atomic_load(&head->link) == kind &&
							   atomic_load(&head->member_id) == member_id) &&
			atomic_load(&area->link_open_as) == kind)
			return area;
	}
	return NULL;
}

const BackendArea *
link_open_to(const Shm *shm, uint64_t member_id)
{
	return find_open_link(shm, member_id, LINK_CONTROL, false);
}

bool
link_entries_are_open(const Shm *shm, uint64_t member_id)
{
	return find_open_link(shm, member_id, LINK_ENTRIES, false) != NULL &&
		   find_open_link(shm, member_id, LINK_ENTRIES, true) != NULL;
}

const BackendArea *
link_area_to(const Shm *shm, uint64_t member_id)
{
	const BackendArea *area = link_open_to(shm, member_id);

	return area != NULL && atomic_load(&area->link_is_up) != 0 ? area : NULL;
}

uint64_t
link_up_since(const Shm *shm, uint64_t member_id)
{
	const BackendArea *area = link_area_to(shm, member_id);

	return area == NULL ? 0 : atomic_load_explicit(&area->link_up_ns, memory_order_relaxed);
}

/* After this time an unanswered question says that the witness is away. */
#define WITNESS_AWAY_NS UINT64_C(5000000000)

bool
link_see_witness(const Shm *shm, uint64_t now_ns, WitnessSeen *seen)
{
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
	{
		const SlotHead *head = &shm->heads[slot];
		const BackendArea *area = shm->areas[slot];
		uint64_t asked_ns, answered_ns;

		if (atomic_load_explicit(&head->state, memory_order_acquire) != SLOT_LIVE ||
			atomic_load_explicit(&head->link, memory_order_relaxed) != LINK_WITNESS)
			continue;
		asked_ns = atomic_load_explicit(&area->witness_asked_ns, memory_order_relaxed);
		answered_ns = atomic_load_explicit(&area->link_answered_ns, memory_order_relaxed);
		if (asked_ns == 0 && answered_ns == 0)
			return false;
		if (answered_ns == 0)
			answered_ns = asked_ns;
		*seen =
			(WitnessSeen){.is_away = asked_ns != 0 && now_ns > asked_ns + WITNESS_AWAY_NS,
						  .names = atomic_load_explicit(&area->witness_names, memory_order_relaxed),
						  .term = atomic_load_explicit(&area->witness_term, memory_order_relaxed),
						  .silent_ns = now_ns - Min(now_ns, answered_ns)};
		return true;
	}
	return false;
}

uint32_t
link_count_from(const Shm *shm, uint64_t member_id)
{
	uint32_t found = 0;

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
		found +=
			atomic_load_explicit(&shm->heads[slot].state, memory_order_acquire) == SLOT_LIVE &&
			atomic_load_explicit(&shm->areas[slot]->link_member, memory_order_acquire) == member_id;
	return found;
}

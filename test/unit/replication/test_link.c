/*
 * test_link.c
 *	  Links to other members: their rings, frames, raft's carrier, and both ends of a connection in memory.
 *
 * test/unit/replication/test_link.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/link.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/ring.h"
#include "base/ipc/slot.h"
#include "network/net/link.h"
#include "network/net/net.h"
#include "replication/consensus/peerframe.h"

#include "../../../src/backend/replication/peer/peer_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/ipc_fixture.h"

#define OWN 11
#define OTHER 22
#define REQUEST_MAX (2 * 1024 * 1024)

static Shm *
shm_with_links(void)
{
	ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + 10,
						.link_slots = 8,
						.wal_buffer_bytes = 1024 * 1024,
						.wal_segment_bytes = 1024 * 1024,
						.frame_count = 64};
	Shm *shm;

	assert_int_equal(shm_create(&layout, false, &shm), RUSD_OK);
	return shm;
}

/* Takes the next piece and puts its bytes into buffer (LINK_PIECE_MAX). */
static Status
take_piece(Shm *shm, uint32_t slot, LinkPiece *piece, uint8_t *buffer)
{
	Status status = link_peek(shm, slot, piece);

	if (status == RUSD_OK)
		link_accept(shm, slot, piece, buffer);
	return status;
}

static void
fill(uint8_t *bytes, size_t length, uint64_t seed)
{
	for (size_t i = 0; i < length; i++)
		bytes[i] = (uint8_t) (fixture_random(&seed) >> 32);
}

/* ---- frames ---------------------------------------------------------------------------------- */

/* Static, so that its padding is zero. */
static const PeerMessage an_append = {.kind = PEER_RAFT,
									  .raft = {.kind = MESSAGE_APPEND,
											   .from = OWN,
											   .to = OTHER,
											   .term = 5,
											   .index = 7,
											   .log_term = 4,
											   .commit_index = 6,
											   .commit_term = 4,
											   .last_index = 9,
											   .round = 77,
											   .run_count = 2,
											   .runs = {{8, 4}, {9, 5}},
											   .is_ill = true,
											   .is_news = true,
											   .may_be_cut = true,
											   .depends_on = 512,
											   .log_begin = 1024,
											   .log_end = 4096}};

static void
frames_tell_what_was_said(void **state)
{
	PeerMessage message;
	PeerMessage said;
	alignas(8) uint8_t bytes[PEER_FRAME_HEAD_MAX + 16];
	Bytes body;
	uint32_t length = peer_frame_encode(&an_append, 16, bytes);

	(void) state;
	memcpy(&message, &an_append, sizeof(message));
	fill(bytes + length, 16, 1);
	body = (Bytes){bytes + length, 16};
	/* In a ring the message keeps all of its fields. */
	assert_int_equal(peer_frame_decode(bytes, length + 16, &said), RUSD_OK);
	assert_memory_equal(&said.raft, &message.raft, sizeof(said.raft));
	assert_ptr_equal(said.entries.data, body.data);
	assert_int_equal(said.entries.length, 16);
	/* On the wire it loses the fields that only concern one member. */
	peer_frame_seal(bytes, length, body);
	assert_int_equal(peer_frame_unseal(bytes, length + 16), RUSD_OK);
	assert_int_equal(peer_frame_decode(bytes, length + 16, &said), RUSD_OK);
	message.raft.depends_on = message.raft.log_begin = message.raft.log_end = 0;
	message.raft.may_be_cut = false;
	assert_memory_equal(&said.raft, &message.raft, sizeof(said.raft));
}

static void
damaged_frames_are_refused(void **state)
{
	PeerMessage message = an_append;
	PeerMessage said;
	alignas(8) uint8_t bytes[PEER_FRAME_HEAD_MAX];
	uint32_t length = peer_frame_encode(&message, 0, bytes);

	(void) state;
	for (uint32_t cut = 0; cut < length; cut++)
		assert_int_equal(peer_frame_decode(bytes, cut, &said), RUSD_INVALID);
	peer_frame_seal(bytes, length, (Bytes){NULL, 0});
	for (uint32_t i = 0; i < length; i++)
	{
		bytes[i] ^= 0x10;
		assert_int_equal(peer_frame_unseal(bytes, length), RUSD_DAMAGED);
		bytes[i] ^= 0x10;
	}
	assert_int_equal(peer_frame_unseal(bytes, length), RUSD_OK);
	/*
	 * Some messages a member sends only to itself.  If one comes from another member, it is
	 * refused, even with a right checksum.
	 */
	((PeerFrame *) (void *) bytes)->run_count = RAFT_MESSAGE_RUNS + 1;
	assert_int_equal(peer_frame_decode(bytes, length, &said), RUSD_INVALID);
}

static alignas(8) uint8_t full_frame[PEER_COMPACT_FRAME_MAX], expanded[PEER_COMPACT_FRAME_MAX];
static uint8_t compact_frame[PEER_COMPACT_HEAD_MAX + PEER_COMPACT_FRAME_MAX];

/* Seals full_frame, and returns its compact form. */
static Bytes
make_compact(uint32_t head_length, uint32_t body_length)
{
	size_t length;

	peer_frame_seal(full_frame, head_length, (Bytes){full_frame + head_length, body_length});
	length = peer_frame_compact((Bytes){full_frame, head_length}, compact_frame);
	assert_in_range(length, 8, PEER_COMPACT_HEAD_MAX);
	memcpy(compact_frame + length, full_frame + head_length, body_length);
	return (Bytes){compact_frame, length + body_length};
}

static Status
receive_frame(Bytes frame, uint64_t from, uint64_t to)
{
	Status status = peer_frame_expand(&frame, from, to, expanded);

	return status == RUSD_OK ? peer_frame_unseal(frame.data, frame.length) : status;
}

static void
any_frame_survives_the_compact_form(void **state)
{
	PeerFrame *frame = (PeerFrame *) (void *) full_frame;
	uint64_t seed = 1;

	(void) state;
	fill(full_frame, sizeof(full_frame), seed);
	for (uint32_t round = 0; round < 3000; round++)
	{
		uint8_t runs = (uint8_t) (round % (RAFT_MESSAGE_RUNS + 1));
		uint32_t head = (uint32_t) (sizeof(*frame) + runs * sizeof(RaftRun));
		uint32_t body = round % 100 == 99 ? PEER_COMPACT_FRAME_MAX - head : round % 100;

		for (uint32_t at = 0; at < head; at += 8)
		{
			uint64_t shift = fixture_random(&seed) % 96;
			uint64_t word = shift < 64 ? fixture_random(&seed) >> shift : 0;

			memcpy(full_frame + at, round <= RAFT_MESSAGE_RUNS ? &(uint64_t){UINT64_MAX} : &word,
				   8);
		}
		frame->run_count = runs;
		frame->length = head + body;
		assert_int_equal(receive_frame(make_compact(head, body), frame->from, frame->to), RUSD_OK);
		assert_memory_equal(expanded, full_frame, head + body);
		assert_int_equal(receive_frame((Bytes){full_frame, head + body}, frame->from, frame->to),
						 RUSD_OK);
	}
}

/* The example of doc/internals/formats/peer.md. */
static void
compact_form_is_stable(void **state)
{
	PeerMessage fence = {
		.kind = PEER_FENCE, .raft = {.from = OWN, .to = OTHER, .term = 2}, .number = 300};
	Bytes frame = make_compact(peer_frame_encode(&fence, 0, full_frame), 0);

	(void) state;
	assert_int_equal(frame.length, 12);
	assert_memory_equal(frame.data, full_frame, 4);
	assert_memory_equal(frame.data + 4, "\x22\x40\x00\x80\x03\x02\xac\x02", 8);
}

static void
corrupt_compact_frames_are_rejected(void **state)
{
	PeerMessage message = an_append;
	uint64_t from = message.raft.from, to = message.raft.to;
	uint32_t head = peer_frame_encode(&message, 16, full_frame);
	Bytes frame = make_compact(head, 16);

	(void) state;
	for (size_t cut = 0; cut < frame.length; cut++)
		assert_int_equal(receive_frame((Bytes){frame.data, cut}, from, to), RUSD_DAMAGED);
	for (size_t bit = 0; bit < 8 * frame.length; bit++)
	{
		compact_frame[bit / 8] ^= (uint8_t) (1 << bit % 8);
		assert_int_equal(receive_frame(frame, from, to), RUSD_DAMAGED);
		compact_frame[bit / 8] ^= (uint8_t) (1 << bit % 8);
	}
	assert_int_equal(receive_frame(frame, from, to), RUSD_OK);
	assert_int_equal(receive_frame(frame, from + 1, to), RUSD_DAMAGED);
	assert_int_equal(receive_frame(frame, from, to + 1), RUSD_DAMAGED);
	/* One byte more than the buffer holds. */
	frame.length += PEER_COMPACT_FRAME_MAX + 1 - (head + 16);
	assert_int_equal(peer_frame_expand(&frame, from, to, expanded), RUSD_DAMAGED);
}

/* ---- the ring from raft to a link -------------------------------------------------------------- */

static void
messages_cross_the_ring_in_order(void **state)
{
	static uint8_t sent[3 * LINK_RING_BYTES], got[3 * LINK_RING_BYTES], piece_bytes[LINK_PIECE_MAX];
	Shm *shm = shm_with_links();
	uint64_t seed = 42;
	uint32_t slot;

	(void) state;
	assert_true(slot_allocate_link(shm, LINK_CONTROL, OTHER, &slot));
	fill(sent, sizeof(sent), 7);
	for (int n = 0; n < 400; n++)
	{
		/* Some messages are longer than the ring. */
		uint32_t most = n % 50 == 49 ? sizeof(sent) : 40000;
		uint32_t length = 2 + (uint32_t) (fixture_random(&seed) % (most - 2));
		uint32_t head = 1 + (uint32_t) (fixture_random(&seed) % (length - 1));
		uint32_t offset = 0, received = 0;
		bool is_in = false;

		while (received < length)
		{
			LinkPiece piece;

			if (!is_in)
				is_in = link_put(shm, slot, (Bytes){sent, head},
								 (Bytes){sent + head, length - head}, &offset);
			assert_int_equal(take_piece(shm, slot, &piece, piece_bytes), RUSD_OK);
			assert_int_equal(piece.offset, received);
			assert_int_equal(piece.total_length, length);
			memcpy(got + received, piece_bytes, piece.length);
			received += piece.length;
		}
		assert_memory_equal(sent, got, length);
		assert_int_equal(take_piece(shm, slot, &(LinkPiece){0}, piece_bytes), RUSD_AGAIN);
	}
	shm_destroy(shm);
}

static void
raft_is_told_when_half_of_the_ring_is_free(void **state)
{
	static uint8_t bytes[LINK_PIECE_MAX];
	Shm *shm = shm_with_links();
	LinkPiece piece;
	uint32_t slot, offset, put = 0;

	(void) state;
	assert_true(slot_allocate_link(shm, LINK_CONTROL, OTHER, &slot));
	for (offset = 0; link_put(shm, slot, (Bytes){bytes, 8000}, (Bytes){NULL, 0}, &offset); put++)
		offset = 0;
	assert_int_equal(offset, 0);
	assert_false(link_has_room(shm, slot, 8000));
	assert_false(link_want_room(shm, slot));
	for (uint32_t taken = 1; taken <= put; taken++)
	{
		latch_reset(&shm->latches[PROC_RAFT]);
		assert_int_equal(take_piece(shm, slot, &piece, bytes), RUSD_OK);
		assert_int_equal(atomic_load(&shm->latches[PROC_RAFT].word),
						 (put - taken) * (sizeof(piece) + 8000) <= LINK_RING_BYTES / 2);
	}
	assert_true(link_want_room(shm, slot));
	shm_destroy(shm);
}

/* ---- the carrier ------------------------------------------------------------------------------ */

typedef struct Carried
{
	Shm *shm;
	PeerOps *ops;
	uint32_t control, entries, accepted;
	ProposalWriter writer;
} Carried;

static void
carried_begin(Carried *carried)
{
	carried->shm = shm_with_links();
	carried->ops = carrier_create(carried->shm, REQUEST_MAX);
	assert_true(slot_allocate_link(carried->shm, LINK_CONTROL, OTHER, &carried->control));
	assert_true(slot_allocate_link(carried->shm, LINK_ENTRIES, OTHER, &carried->entries));
	assert_true(slot_allocate_link(carried->shm, LINK_ACCEPTED, 0, &carried->accepted));
	proposal_writer_init(&carried->writer, carried->shm, carried->accepted);
}

static void
carried_end(Carried *carried)
{
	carrier_destroy(carried->ops);
	shm_destroy(carried->shm);
}

/*
 * Takes a message out of the ring, as the link of that slot does.  Returns its length; 0: there is
 * none.
 */
static uint32_t
take_message(Carried *carried, uint32_t slot, uint8_t *bytes)
{
	static uint8_t piece_bytes[LINK_PIECE_MAX];
	PeerMessage message;
	LinkPiece piece;
	uint32_t received = 0;

	while (take_piece(carried->shm, slot, &piece, piece_bytes) == RUSD_OK)
	{
		memcpy(bytes + piece.offset, piece_bytes, piece.length);
		received += piece.length;
		if (received == piece.total_length)
			return received;
		/* Puts the rest into the ring when there is room, as raft does in its next turn. */
		if (received % LINK_RING_BYTES > LINK_RING_BYTES / 2)
			assert_false(carried->ops->receive(carried->ops, true, &message));
	}
	assert_int_equal(received, 0);
	return 0;
}

static void
what_is_sent_goes_by_the_right_link(void **state)
{
	static uint8_t bytes[PEER_FRAME_HEAD_MAX];
	Carried carried;
	PeerMessage message = {.kind = PEER_RAFT, .raft = {.from = OWN, .to = OTHER, .term = 1}};
	PeerMessage said;

	(void) state;
	carried_begin(&carried);
	for (int kind = 0; kind < MESSAGE_KIND_COUNT; kind++)
	{
		uint32_t slot = kind == MESSAGE_APPEND ? carried.entries : carried.control;
		uint32_t length;

		message.raft.kind = (RaftMessageKind) kind;
		carried.ops->send(carried.ops, &message);
		length = take_message(&carried, slot, bytes);
		assert_int_equal(peer_frame_decode(bytes, length, &said), RUSD_OK);
		assert_int_equal(said.raft.kind, kind);
	}
	message.raft.to = OTHER + 1;
	/* the message is lost, because no member has this id */
	carried.ops->send(carried.ops, &message);
	assert_int_equal(take_message(&carried, carried.control, bytes), 0);
	assert_int_equal(take_message(&carried, carried.entries, bytes), 0);
	carried_end(&carried);
}

static void
a_link_is_woken_by_the_flush_that_its_message_waits_for(void **state)
{
	Carried carried;
	PeerMessage message = {
		.kind = PEER_RAFT,
		.raft = {.kind = MESSAGE_APPEND_ANSWER, .from = OWN, .to = OTHER, .term = 1}};
	uint64_t bit;

	(void) state;
	carried_begin(&carried);
	bit = UINT64_C(1) << (carried.control % 64);
	atomic_store(&carried.shm->positions->flushed, 1000);
	message.raft.depends_on = 1001;
	carried.ops->send(carried.ops, &message);
	assert_int_equal(atomic_load(&carried.shm->latches[carried.control].word), 0);
	assert_true((atomic_load(&carried.shm->flush_marks->words[carried.control / 64]) & bit) != 0);
	message.raft.depends_on = 1000;
	carried.ops->send(carried.ops, &message);
	assert_int_equal(atomic_load(&carried.shm->latches[carried.control].word), 1);
	carried_end(&carried);
}

static void
a_proposal_longer_than_the_ring_crosses(void **state)
{
	static uint8_t payload[REQUEST_MAX], bytes[REQUEST_MAX + PEER_FRAME_HEAD_MAX];
	Carried carried;
	PeerMessage message = {.kind = PEER_PROPOSE,
						   .raft = {.from = OWN, .to = OTHER, .term = 1},
						   .payload = {payload, sizeof(payload)}};
	PeerMessage said;
	uint32_t length;

	(void) state;
	carried_begin(&carried);
	fill(payload, sizeof(payload), 3);
	/* Nobody is connected yet. */
	assert_false(carried.ops->has_room(carried.ops, OTHER, 100));
	atomic_store(&carried.shm->areas[carried.entries]->link_is_up, 1);
	assert_true(carried.ops->has_room(carried.ops, OTHER, sizeof(payload)));
	carried.ops->send(carried.ops, &message);
	assert_false(carried.ops->has_room(carried.ops, OTHER, 100));
	length = take_message(&carried, carried.entries, bytes);
	assert_int_equal(peer_frame_decode(bytes, length, &said), RUSD_OK);
	assert_int_equal(said.payload.length, sizeof(payload));
	assert_memory_equal(said.payload.data, payload, sizeof(payload));
	assert_true(carried.ops->has_room(carried.ops, OTHER, 100));
	carried_end(&carried);
}

/* Puts a message into the ring of an accepted link, as that link does. */
static void
arrives(Carried *carried, const PeerMessage *message, const uint8_t *payload, uint32_t length)
{
	static uint8_t bytes[REQUEST_MAX + PEER_FRAME_HEAD_MAX];
	uint32_t head = peer_frame_encode(message, length, bytes);
	ProposalPiece piece = {.total_length = head + length};
	uint32_t offset = 0;

	if (length > 0)
		memcpy(bytes + head, payload, length);
	assert_true(proposal_put(&carried->writer, &piece, bytes, &offset));
}

static void
entries_wait_and_others_do_not(void **state)
{
	static uint8_t payload[3000];
	Carried carried;
	PeerMessage beat = {.kind = PEER_RAFT,
						.raft = {.kind = MESSAGE_HEARTBEAT, .from = OTHER, .to = OWN, .term = 1}};
	PeerMessage propose = {.kind = PEER_PROPOSE, .raft = {.from = OTHER, .to = OWN, .term = 1}};
	PeerMessage got;

	(void) state;
	carried_begin(&carried);
	fill(payload, sizeof(payload), 9);
	arrives(&carried, &beat, NULL, 0);
	arrives(&carried, &propose, payload, sizeof(payload));
	assert_true(carried.ops->receive(carried.ops, false, &got));
	assert_int_equal(got.raft.kind, MESSAGE_HEARTBEAT);
	assert_false(carried.ops->receive(carried.ops, false, &got));
	assert_true(carried.ops->receive(carried.ops, true, &got));
	assert_int_equal(got.kind, PEER_PROPOSE);
	/* raft found no room in the log for it, so it comes again. */
	carried.ops->put_back(carried.ops);
	assert_true(carried.ops->receive(carried.ops, true, &got));
	assert_memory_equal(got.payload.data, payload, sizeof(payload));
	assert_false(carried.ops->receive(carried.ops, true, &got));
	carried_end(&carried);
}

static void
a_dead_link_leaves_nothing(void **state)
{
	Carried carried;
	PeerMessage beat = {.kind = PEER_RAFT,
						.raft = {.kind = MESSAGE_HEARTBEAT, .from = OTHER, .to = OWN, .term = 1}};
	PeerMessage got;
	uint32_t raft_seen = 0, applier_seen = 0, slot;

	(void) state;
	carried_begin(&carried);
	arrives(&carried, &beat, NULL, 0);
	beat.raft.from = OWN;
	beat.raft.to = OTHER;
	carried.ops->send(carried.ops, &beat);
	slot_mark_dead(carried.shm, carried.accepted);
	slot_mark_dead(carried.shm, carried.control);
	assert_false(carried.ops->receive(carried.ops, true, &got));
	slot_acknowledge_dead(carried.shm, carried.shm->raft_acks, &raft_seen, NULL, NULL);
	slot_acknowledge_dead(carried.shm, carried.shm->applier_acks, &applier_seen, NULL, NULL);
	assert_int_equal(slot_free_dead(carried.shm), 2);
	assert_true(slot_allocate_link(carried.shm, LINK_CONTROL, OTHER, &slot));
	assert_int_equal(slot, carried.control);
	assert_int_equal(take_piece(carried.shm, slot, &(LinkPiece){0}, (uint8_t[LINK_PIECE_MAX]){0}),
					 RUSD_AGAIN);
	carried.ops->send(carried.ops, &beat); /* raft sends it to the new link */
	assert_true(atomic_load(&carried.shm->link_rings[slot - PROC_ESSENTIAL_COUNT].head) > 0);
	carried_end(&carried);
}

static void
nonsense_in_a_ring_is_dropped(void **state)
{
	Carried carried;
	PeerMessage beat = {.kind = PEER_RAFT,
						.raft = {.kind = MESSAGE_HEARTBEAT, .from = OTHER, .to = OWN, .term = 1}};
	ProposalPiece piece = {.total_length = 200};
	uint8_t noise[200];
	uint32_t offset = 0;
	PeerMessage got;

	(void) state;
	carried_begin(&carried);
	fill(noise, sizeof(noise), 5);
	assert_true(proposal_put(&carried.writer, &piece, noise, &offset));
	assert_false(carried.ops->receive(carried.ops, true, &got));
	arrives(&carried, &beat, NULL, 0);
	assert_true(carried.ops->receive(carried.ops, true, &got));
	assert_int_equal(got.raft.kind, MESSAGE_HEARTBEAT);
	carried_end(&carried);
}

/*
 * Only four of the longest messages are put together at a time.  A fifth one waits in its ring, as
 * long as the processes live that have begun the others.  Short messages still come through.
 */
static void
long_messages_share_memory(void **state)
{
	static uint8_t bytes[REQUEST_MAX + PEER_FRAME_HEAD_MAX];
	PeerMessage propose = {.kind = PEER_PROPOSE, .raft = {.from = OTHER, .to = OWN, .term = 1}};
	PeerMessage beat = {.kind = PEER_RAFT,
						.raft = {.kind = MESSAGE_HEARTBEAT, .from = OTHER, .to = OWN, .term = 1}};
	uint32_t length = peer_frame_encode(&propose, REQUEST_MAX, bytes) + REQUEST_MAX;
	Carried carried;
	ProposalWriter writers[5];
	uint32_t slots[5], offsets[5] = {0};
	PeerMessage got;

	(void) state;
	carried_begin(&carried);
	for (int i = 0; i < 5; i++)
	{
		ProposalPiece piece = {.total_length = length};

		assert_true(slot_allocate_link(carried.shm, LINK_ACCEPTED, 0, &slots[i]));
		proposal_writer_init(&writers[i], carried.shm, slots[i]);
		assert_false(proposal_put(&writers[i], &piece, bytes, &offsets[i]));
	}
	arrives(&carried, &beat, NULL, 0);
	assert_true(carried.ops->receive(carried.ops, true, &got));
	assert_int_equal(got.raft.kind, MESSAGE_HEARTBEAT);
	assert_false(carried.ops->receive(carried.ops, true, &got));
	for (int i = 0; i < 5; i++)
		assert_int_equal(proposal_is_taken(&writers[i]), i < 4);
	slot_mark_dead(carried.shm, slots[2]);
	for (bool is_in = false; !is_in;)
	{
		ProposalPiece piece = {.total_length = length};

		assert_false(carried.ops->receive(carried.ops, true, &got));
		assert_true(proposal_is_taken(&writers[4]));
		is_in = proposal_put(&writers[4], &piece, bytes, &offsets[4]);
	}
	assert_true(carried.ops->receive(carried.ops, true, &got));
	assert_int_equal(got.payload.length, REQUEST_MAX);
	carried_end(&carried);
}

/* ---- a connection ------------------------------------------------------------------------------ */

typedef struct End
{
	NetLink *link;
	char path[64];
	char field[64];
	bool is_open;
	bool refuses;
	int code; /* -1: not ended */
	char why[64];
	uint32_t messages;
	uint64_t hash; /* of all messages */
} End;

static void
on_open(void *arg, const char *path, const NetLinkField *fields, uint32_t count)
{
	End *end = arg;

	end->is_open = true;
	snprintf(end->path, sizeof(end->path), "%s", path == NULL ? "" : path);
	for (uint32_t i = 0; i < count; i++)
	{
		if (strcmp(fields[i].name, "rusd-from") == 0)
			snprintf(end->field, sizeof(end->field), "%s", fields[i].value);
	}
	if (path != NULL && end->refuses)
		net_link_refuse(end->link, 9, "cluster ID mismatch: 100%", NULL);
	else if (path != NULL)
		net_link_accept(end->link, NULL, 0);
}

static void
on_message(void *arg, const uint8_t *data, size_t length)
{
	End *end = arg;

	end->messages++;
	end->hash = end->hash * 31 + fixture_hash(data, length);
}

static void
on_end(void *arg, int grpc_code, const char *text)
{
	End *end = arg;

	end->code = grpc_code;
	snprintf(end->why, sizeof(end->why), "%s", text);
}

/*
 * Carries bytes in pieces as a network may cut them.  Returns false if there was nothing to carry.
 */
static bool
pass(End *from, End *to, uint64_t *seed)
{
	Bytes output;
	size_t length;

	assert_int_equal(net_link_output(from->link, &output), RUSD_OK);
	if (output.length == 0)
		return false;
	length = 1 + fixture_random(seed) % output.length;
	if (net_link_receive(to->link, output.data, length) != RUSD_OK)
		to->code = -2;
	net_link_written(from->link, length);
	return to->code != -2;
}

static void
connect_ends(End *near, End *far, uint32_t message_max)
{
	NetLinkField fields[] = {{"rusd-from", "abc"}};
	NetLinkHandlers handlers = {.on_open = on_open, .on_message = on_message, .on_end = on_end};

	near->code = far->code = -1;
	handlers.arg = near;
	assert_int_equal(net_link_dial("host:1", "/rusd.raft.v1.Link/Control", fields, 1, &handlers,
								   message_max, &near->link),
					 RUSD_OK);
	handlers.arg = far;
	assert_int_equal(net_link_listen(&handlers, message_max, &far->link), RUSD_OK);
}

static void
talk(End *near, End *far)
{
	uint64_t seed = 99;
	bool more = true;

	while (more)
	{
		more = pass(near, far, &seed);
		more = pass(far, near, &seed) || more;
	}
}

static void
both_ends_talk(void **state)
{
	static uint8_t bytes[1500000];
	static const uint32_t lengths[] = {1, 8, 100, 16379, 16384, 300000, 1499999};
	End near = {0}, far = {0};
	uint64_t hash = 0;

	(void) state;
	fill(bytes, sizeof(bytes), 4);
	connect_ends(&near, &far, sizeof(bytes));
	talk(&near, &far);
	assert_true(near.is_open && far.is_open);
	assert_string_equal(far.path, "/rusd.raft.v1.Link/Control");
	assert_string_equal(far.field, "abc");
	for (size_t i = 0; i < lengthof(lengths); i++)
	{
		Bytes parts[] = {{bytes, 1}, {bytes + 1, lengths[i] - 1}};

		hash = hash * 31 + fixture_hash(bytes, lengths[i]);
		assert_int_equal(net_link_put(near.link, parts, 2), RUSD_OK);
		assert_int_equal(net_link_put(far.link, parts, 2), RUSD_OK);
	}
	net_link_ping(near.link, 7);
	talk(&near, &far);
	assert_int_equal(near.messages, lengthof(lengths));
	assert_int_equal(far.messages, lengthof(lengths));
	assert_true(near.hash == hash && far.hash == hash);
	assert_int_equal(net_link_answered(near.link), 7);
	assert_int_equal(net_link_unsent(near.link), 0);
	assert_int_equal(near.code, -1);
	net_link_destroy(near.link);
	net_link_destroy(far.link);
}

static void
a_refusal_says_why(void **state)
{
	End near = {0}, far = {.refuses = true};

	(void) state;
	connect_ends(&near, &far, 1000);
	talk(&near, &far);
	assert_false(near.is_open);
	assert_int_equal(near.code, 9);
	assert_string_equal(near.why, "cluster ID mismatch: 100%");
	net_link_destroy(near.link);
	net_link_destroy(far.link);
}

/*
 * The other end opens streams that are refused, and never reads the refusals.  In the end nobody
 * reads from it any more.
 */
static void
who_takes_no_answers_is_not_heard(void **state)
{
	static const uint8_t preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0";
	NetLinkHandlers handlers = {.on_open = on_open, .on_message = on_message, .on_end = on_end};
	End far = {.code = -1};
	Status status;

	(void) state;
	handlers.arg = &far;
	assert_int_equal(net_link_listen(&handlers, 1000, &far.link), RUSD_OK);
	status = net_link_receive(far.link, preface, sizeof(preface));
	assert_int_equal(status, RUSD_OK);
	for (uint32_t id = 1; id < 4000 && status == RUSD_OK; id += 2)
	{
		/* POST, "/", http, and the authority "a" */
		const uint8_t headers[] = {0,    0,    6,    1, 5, 0,  0, (uint8_t) (id >> 8), (uint8_t) id,
								   0x83, 0x84, 0x86, 1, 1, 'a'};

		status = net_link_receive(far.link, headers, sizeof(headers));
	}
	assert_int_equal(status, RUSD_INVALID);
	net_link_destroy(far.link);
}

static void
a_message_that_is_too_long_ends_the_connection(void **state)
{
	static uint8_t bytes[1001];
	End near = {0}, far = {0};

	(void) state;
	connect_ends(&near, &far, 1000);
	talk(&near, &far);
	assert_int_equal(net_link_put(near.link, &(Bytes){bytes, 1000}, 1), RUSD_OK);
	talk(&near, &far);
	assert_int_equal(far.messages, 1);
	assert_int_equal(net_link_put(near.link, &(Bytes){bytes, 1001}, 1), RUSD_OK);
	talk(&near, &far);
	assert_int_equal(far.messages, 1);
	assert_int_equal(far.code, -2);
	assert_string_equal(far.why, "a message of 1001 bytes is too long");
	net_link_destroy(near.link);
	net_link_destroy(far.link);
}

static bool
take_any(MemoryBudget *budget, size_t bytes)
{
	(void) budget;
	(void) bytes;
	return true;
}

static void
give_any(MemoryBudget *budget, size_t bytes)
{
	(void) budget;
	(void) bytes;
}

static const char *
no_unknown_method(void *arg, const char *path, char *buffer, size_t size)
{
	(void) arg;
	(void) path;
	(void) buffer;
	(void) size;
	return NULL;
}

/* A server of clients: it sends each request back, but refuses those to "/no". */
static void
echo(NetSession *server)
{
	NetEvent event;

	while (net_session_next(server, &event))
	{
		if (event.kind != NET_CALL)
			continue;
		if (strcmp(event.call->path, "/no") == 0)
			net_call_fail(event.call, 12, "not here");
		else
			net_call_reply_bytes(event.call, event.call->message.data, event.call->message.length);
	}
}

static void
talk_to_server(End *near, NetSession *server)
{
	uint8_t output[4096];
	Bytes sent;
	size_t length;

	do
	{
		assert_int_equal(net_link_output(near->link, &sent), RUSD_OK);
		if (sent.length > 0)
			assert_int_equal(net_session_receive(server, sent.data, sent.length, 1), RUSD_OK);
		net_link_written(near->link, sent.length);
		echo(server);
		length = net_session_send(server, output, sizeof(output));
		assert_int_equal(net_link_receive(near->link, output, length), RUSD_OK);
	} while (sent.length > 0 || length > 0);
}

/* The dialling end asks a server one thing after the other, and an error is no reason to begin anew. */
static void
several_calls_use_one_connection(void **state)
{
	static const char *const paths[] = {"/a", "/no", "/b"};
	const NetLimits limits = {.message_max = 1000, .streams_max = 4, .header_list_max = 4096};
	const NetMethods methods = {.unknown_method = no_unknown_method};
	NetLinkHandlers handlers = {.on_open = on_open, .on_message = on_message, .on_end = on_end};
	MemoryBudget budget = {.take = take_any, .give = give_any};
	End near = {0};
	NetSession *server;
	NetEvent event;

	(void) state;
	handlers.arg = &near;
	assert_int_equal(net_session_create(&limits, &methods, &budget, 1, &server), RUSD_OK);
	for (uint32_t i = 0; i < lengthof(paths); i++)
	{
		near.code = -1;
		near.messages = 0;
		near.hash = 0;
		if (i == 0)
			assert_int_equal(net_link_dial("h:1", paths[i], NULL, 0, &handlers, 1000, &near.link),
							 RUSD_OK);
		else
			assert_int_equal(net_link_dial_again(near.link, "h:1", paths[i], NULL, 0), RUSD_OK);
		assert_int_equal(net_link_put(near.link, &(Bytes){(const uint8_t *) paths[i], 2}, 1),
						 RUSD_OK);
		net_link_finish(near.link);
		talk_to_server(&near, server);
		assert_int_equal(near.code, i == 1 ? 12 : 0);
		assert_int_equal(near.messages, i == 1 ? 0 : 1);
		assert_true(i == 1 || near.hash == fixture_hash((const uint8_t *) paths[i], 2));
	}
	/* Who is about to close the connection takes no further call. */
	net_session_drain(server);
	talk_to_server(&near, server);
	assert_int_equal(net_link_dial_again(near.link, "h:1", "/a", NULL, 0), RUSD_INVALID);
	net_link_destroy(near.link);
	net_session_close(server);
	while (net_session_next(server, &event))
		;
	net_session_destroy(server);
}

static LinkCall *
start_call(NetLink *link, const char *path, size_t length)
{
	LinkCall *call = link_call_open(link, path, NULL, 0);

	memset(link_call_append(call, length), path[1], length);
	link_call_finish(call);
	return call;
}

/* Each call has its own result, whether the others fail, overflow or are cancelled while sending. */
static void
concurrent_calls_are_independent(void **state)
{
	const NetLimits limits = {.message_max = 1 << 20, .streams_max = 4, .header_list_max = 4096};
	const NetMethods methods = {.unknown_method = no_unknown_method};
	MemoryBudget budget = {.take = take_any, .give = give_any};
	static LinkCall *echoes[1500]; /* more than a peer link may have frames waiting */
	LinkCall *cancelled, *refused, *too_long;
	End near = {0};
	LinkCallResult result;
	NetSession *server;
	NetEvent event;
	Bytes message;

	(void) state;
	assert_int_equal(net_session_create(&limits, &methods, &budget, 1, &server), RUSD_OK);
	assert_int_equal(net_link_connect("h:1", false, 1000, &near.link), RUSD_OK);
	assert_false(net_link_is_established(near.link));
	talk_to_server(&near, server);
	assert_true(net_link_is_established(near.link));
	cancelled = start_call(near.link, "/c", 1 << 20);
	assert_int_equal(net_link_output(near.link, &message), RUSD_OK);
	link_call_close(cancelled);
	refused = start_call(near.link, "/no", 1);
	too_long = start_call(near.link, "/l", 1001);
	for (size_t i = 0; i < lengthof(echoes); i++)
		echoes[i] = start_call(near.link, "/e", i % 1001);
	assert_false(link_call_ended(refused, &result));
	talk_to_server(&near, server);
	assert_true(link_call_ended(refused, &result) && result.code == 12 && !result.is_reset);
	assert_string_equal(result.text, "not here");
	assert_true(link_call_ended(too_long, &result) && result.code == 8);
	assert_false(link_call_next(too_long, &message));
	for (size_t i = 0; i < lengthof(echoes); i++)
	{
		assert_true(link_call_ended(echoes[i], &result) && result.code == 0);
		assert_true(link_call_next(echoes[i], &message) && message.length == i % 1001);
		assert_false(link_call_has_response(echoes[i]));
		link_call_close(echoes[i]);
	}
	link_call_close(refused);
	link_call_close(too_long);
	net_link_destroy(near.link);
	net_session_close(server);
	while (net_session_next(server, &event))
		;
	net_session_destroy(server);
}

/*
 * A link of incarnation 1 exists, which has answered a ping at answered_ns.  Another one of the
 * same member comes at came_ns.  Returns what is made of it.
 */
static int
who_comes(Shm *shm, uint64_t incarnation, uint64_t came_ns, uint64_t answered_ns)
{
	PeerHello hello = {.from = OTHER, .incarnation = incarnation};
	BackendArea *area = shm->areas[PROC_ESSENTIAL_COUNT];

	atomic_store(&area->link_incarnation, 1);
	atomic_store(&area->link_answered_ns, answered_ns);
	atomic_store(&area->link_member, OTHER);
	return peer_find_double(shm, &hello, came_ns);
}

/* [peer-7]: a member may run twice by mistake, or may have been started again. */
static void
two_that_live_are_told_from_one_that_returns(void **state)
{
	Shm *shm = shm_with_links();
	uint64_t now = clock_os.monotonic_ns(&clock_os);
	const uint64_t second = 1000 * NS_PER_MS;
	uint32_t slot;

	(void) state;
	assert_true(slot_allocate_link(shm, LINK_ACCEPTED, 0, &slot));
	assert_int_equal(slot, PROC_ESSENTIAL_COUNT);
	/* The same incarnation: a second link of the same process. */
	assert_int_equal(who_comes(shm, 1, now, now + 2 * second), 0);
	/*
	 * The old link has answered before the new one came, or right after.  It may have ended since.
	 */
	assert_int_equal(who_comes(shm, 2, now, now - second), PEER_CODE_UNKNOWN);
	assert_int_equal(who_comes(shm, 2, now, now + second / 2), PEER_CODE_UNKNOWN);
	assert_int_equal(who_comes(shm, 2, now, now + 2 * second), PEER_CODE_DOUBLE);
	/*
	 * The machine of the old link has lost power.  So the link does not answer, and does not end
	 * either.
	 */
	assert_int_equal(who_comes(shm, 2, now - 6 * second, now - 7 * second), 0);
	slot_mark_dead(shm, slot);
	assert_int_equal(who_comes(shm, 2, now, now + 2 * second), 0);
	shm_destroy(shm);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(frames_tell_what_was_said),
		cmocka_unit_test(damaged_frames_are_refused),
		cmocka_unit_test(any_frame_survives_the_compact_form),
		cmocka_unit_test(compact_form_is_stable),
		cmocka_unit_test(corrupt_compact_frames_are_rejected),
		cmocka_unit_test(messages_cross_the_ring_in_order),
		cmocka_unit_test(raft_is_told_when_half_of_the_ring_is_free),
		cmocka_unit_test(what_is_sent_goes_by_the_right_link),
		cmocka_unit_test(a_link_is_woken_by_the_flush_that_its_message_waits_for),
		cmocka_unit_test(a_proposal_longer_than_the_ring_crosses),
		cmocka_unit_test(entries_wait_and_others_do_not),
		cmocka_unit_test(a_dead_link_leaves_nothing),
		cmocka_unit_test(nonsense_in_a_ring_is_dropped),
		cmocka_unit_test(long_messages_share_memory),
		cmocka_unit_test(both_ends_talk),
		cmocka_unit_test(a_refusal_says_why),
		cmocka_unit_test(who_takes_no_answers_is_not_heard),
		cmocka_unit_test(a_message_that_is_too_long_ends_the_connection),
		cmocka_unit_test(several_calls_use_one_connection),
		cmocka_unit_test(concurrent_calls_are_independent),
		cmocka_unit_test(two_that_live_are_told_from_one_that_returns),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

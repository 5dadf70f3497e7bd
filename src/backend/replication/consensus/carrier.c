/*
 * carrier.c
 *	  The PeerOps of a node: carries messages to and from the processes of links.  Runs in process
 *	  raft.
 *
 * raft sees only rings.  Two links lead to each other member, and each has its own slot.  The
 * postmaster notes in the SlotHead which link has the slot.  Messages arrive piece by piece, in the
 * proposal rings of the links that other members have made.  The pieces are put together in private
 * memory, where no link process can change them any more.
 *
 * A link process may die at any time.  Then the contents of its rings are lost.  That does no harm,
 * because any message may be lost.  When the slot gets a new generation, its rings are empty.
 *
 * src/backend/replication/consensus/carrier.c
 */
#include "rusd.h"

#include <signal.h>
#include <unistd.h>

#include "base/ipc/area.h"
#include "base/ipc/assembly.h"
#include "base/ipc/latch.h"
#include "base/ipc/link.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/ring.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "replication/consensus/peerframe.h"

/*
 * Memory for messages that arrive in pieces: KEPT_BYTES for each link, and LONG_MESSAGES of the
 * largest size for all links together.
 */
#define KEPT_BYTES (64 * 1024)
#define LONG_MESSAGES 4
#define WORDS ((PROC_ESSENTIAL_COUNT + LINK_SLOTS + 63) / 64)
#define CHANNELS 2 /* LINK_CONTROL and LINK_ENTRIES */
#define SENT_MAX 16

/* What has arrived by one link. */
typedef struct Incoming
{
	uint32_t generation;
	Assembly assembly;
	bool told; /* a warning was logged that this link sends nonsense */
} Incoming;

/* The links that lead to one member.  That to the witness has the place of LINK_CONTROL. */
typedef struct Outgoing
{
	uint64_t member_id;
	struct
	{
		uint32_t slot; /* 0 if there is no link */
		uint32_t generation;
	} links[CHANNELS];
} Outgoing;

/* A proposal that does not fit into its ring as a whole.  The rest follows when there is room. */
typedef struct Pending
{
	uint32_t slot; /* the slot of the link, or 0 if no proposal is pending */
	uint32_t generation;
	uint32_t offset;
	Bytes message;
	uint8_t *bytes;
} Pending;

typedef struct SentState
{
	uint64_t member_id;
	bool failed;
} SentState;

typedef struct Carrier
{
	PeerOps ops;
	Shm *shm;
	uint32_t message_max;
	AssemblyMemory memory;
	Incoming incoming[LINK_SLOTS];
	uint64_t ready[WORDS]; /* a bit for each slot that may have a message */
	uint32_t next_slot;    /* the slot where the next search begins */
	Incoming *delivered;   /* the link whose message raft is handling, or NULL if there is none */
	Outgoing outgoing[CONFIG_MEMBERS_MAX];
	uint32_t outgoing_count;
	uint32_t links_seen; /* the value of requests.links_made when `outgoing` was filled */
	Pending pending;
	/* A state was fetched from another member, and raft does not know it yet. */
	bool has_fetched;
	uint64_t fetched_index;
	uint64_t fetched_term;
	RaftConfiguration fetched_configuration;
	RepairReport repair; /* attempt 0: raft has taken the last one */
	SentState sent[SENT_MAX];
	uint32_t sent_count;
} Carrier;

static Carrier *
carrier_of(PeerOps *self)
{
	return (Carrier *) (void *) ((char *) self - offsetof(Carrier, ops));
}

/* ---- receiving -------------------------------------------------------------------------------- */

/* Frees the incomplete messages of links that have died.  Returns false if there were none. */
static bool
forget_dead(Carrier *carrier)
{
	uint64_t taken = carrier->memory.taken;

	for (uint32_t i = 0; i < LINK_SLOTS; i++)
	{
		Incoming *in = &carrier->incoming[i];

		if (!assembly_is_empty(&in->assembly) &&
			!slot_is_live(carrier->shm, PROC_ESSENTIAL_COUNT + i, in->generation))
			assembly_clear(&in->assembly, &carrier->memory);
	}
	return carrier->memory.taken < taken;
}

static void
drop_nonsense(Carrier *carrier, uint32_t slot, Incoming *in, const char *what)
{
	if (!in->told)
		log_warn("dropped malformed messages from a peer process", LOG_UNSIGNED("slot", slot),
				 LOG_TEXT("reason", what));
	in->told = true;
	assembly_clear(&in->assembly, &carrier->memory);
	proposal_drop_all(carrier->shm, slot);
}

/*
 * Reads the next piece of a message.  Returns RUSD_AGAIN if there is no usable piece.  Returns
 * RUSD_NO_MEMORY if the piece has to wait until other messages are done.
 */
static Status
take_piece(Carrier *carrier, uint32_t slot, Incoming *in)
{
	ProposalPiece piece;
	uint8_t *place;
	Status status = proposal_peek(carrier->shm, slot, &piece);

	if (status == RUSD_AGAIN)
		return status;
	if (status == RUSD_OK && piece.total_length > carrier->message_max)
		status = RUSD_INVALID;
	if (status == RUSD_OK)
		do
			status = assembly_place(&in->assembly, &carrier->memory, piece.total_length,
									piece.offset, &place);
		while (status == RUSD_AGAIN && forget_dead(carrier));
	if (status == RUSD_AGAIN)
		return RUSD_NO_MEMORY;
	if (status != RUSD_OK)
	{
		drop_nonsense(carrier, slot, in, "invalid ring state");
		return RUSD_AGAIN;
	}
	proposal_accept(carrier->shm, slot, &piece, place);
	assembly_add(&in->assembly, piece.length);
	return RUSD_OK;
}

/* Handles a report of a link process of this node.  Returns false if it is not a valid report. */
static bool
take_report(Carrier *carrier, const Incoming *in)
{
	const PeerFrame *frame = (const PeerFrame *) (const void *) in->assembly.bytes;
	uint32_t length = in->assembly.total;

	if (length < sizeof(*frame))
		return false;
	switch (frame->kind)
	{
		case LINK_REPORT_FETCHED:
			if (length != sizeof(*frame) + sizeof(RaftConfiguration))
				return false;
			carrier->has_fetched = true;
			carrier->fetched_index = frame->index;
			carrier->fetched_term = frame->log_term;
			memcpy(&carrier->fetched_configuration, frame + 1, sizeof(RaftConfiguration));
			return carrier->fetched_configuration.member_count <= CONFIG_MEMBERS_MAX;
		case LINK_REPORT_REPAIR:
			if (frame->status >= RUSD_STATUS_COUNT)
				return false;
			carrier->repair = (RepairReport){frame->number, (Status) frame->status, frame->index,
											 frame->log_term};
			return true;
		case LINK_REPORT_UP:
		case LINK_REPORT_SENT:
			if (carrier->sent_count < SENT_MAX)
				carrier->sent[carrier->sent_count++] =
					(SentState){frame->from, (frame->flags & FRAME_REJECT) != 0};
			return true;
		default:
			return false;
	}
}

/* Finds the next message of a link.  Returns false if there is none that may be taken now. */
static bool
next_of(Carrier *carrier, uint32_t slot, bool appends, PeerMessage *message)
{
	const Shm *shm = carrier->shm;
	Incoming *in = &carrier->incoming[slot - PROC_ESSENTIAL_COUNT];
	uint32_t generation = atomic_load_explicit(&shm->heads[slot].generation, memory_order_acquire);
	uint64_t bit = UINT64_C(1) << (slot % 64);

	if (!slot_is_live(shm, slot, generation))
	{
		carrier->ready[slot / 64] &= ~bit;
		return false;
	}
	if (in->generation != generation)
	{
		assembly_clear(&in->assembly, &carrier->memory);
		in->generation = generation;
		in->told = false;
	}
	for (;;)
	{
		while (!assembly_is_whole(&in->assembly))
		{
			Status status = take_piece(carrier, slot, in);

			if (status == RUSD_AGAIN)
				carrier->ready[slot / 64] &= ~bit;
			if (status != RUSD_OK)
				return false;
		}
		if (peer_frame_decode(in->assembly.bytes, in->assembly.total, message) == RUSD_OK)
		{
			/* A FENCE waits with the others, because it must not overtake a PROPOSE before it. */
			if (!appends && (message->kind == PEER_PROPOSE || message->kind == PEER_FENCE ||
							 message->entries.length > 0))
				return false;
			carrier->delivered = in;
			return true;
		}
		if (!take_report(carrier, in))
			drop_nonsense(carrier, slot, in, "record is neither a message nor a report");
		assembly_clear(&in->assembly, &carrier->memory);
	}
}

/* Puts the rest of the pending message into its ring, as far as there is room. */
static void
push_pending(Carrier *carrier)
{
	static const Bytes nothing;
	Pending *pending = &carrier->pending;

	if (pending->slot == 0)
		return;
	/* The link may make room while this process copies.  Then it wakes nobody. */
	do
	{
		uint32_t before = pending->offset;

		if (!slot_is_live(carrier->shm, pending->slot, pending->generation) ||
			link_put(carrier->shm, pending->slot, pending->message, nothing, &pending->offset))
		{
			free(pending->bytes);
			latch_set(&carrier->shm->latches[pending->slot]);
			*pending = (Pending){.slot = 0};
			return;
		}
		if (pending->offset != before)
			latch_set(&carrier->shm->latches[pending->slot]);
	} while (link_want_room(carrier->shm, pending->slot));
}

static bool
carrier_receive(PeerOps *self, bool appends, PeerMessage *message)
{
	Carrier *carrier = carrier_of(self);
	uint32_t slots = shm_first_backend(&carrier->shm->layout);
	uint32_t marked = 0;
	uint64_t any = 0, bits;

	if (carrier->delivered != NULL)
		assembly_clear(&carrier->delivered->assembly, &carrier->memory);
	carrier->delivered = NULL;
	push_pending(carrier);
	for (; marks_take(carrier->shm->link_marks, &marked, &bits); marked++)
		if (marked < WORDS)
			carrier->ready[marked] |= bits;
	for (uint32_t word = 0; word < WORDS; word++)
		any |= carrier->ready[word];
	if (any == 0)
		return false;
	/* Begins after the last link that had a message, so that no link keeps the others waiting. */
	for (uint32_t n = 0; n < slots; n++)
	{
		uint32_t slot = (carrier->next_slot + n) % slots;

		if ((carrier->ready[slot / 64] & UINT64_C(1) << (slot % 64)) == 0 ||
			!shm_is_link(&carrier->shm->layout, slot))
			continue;
		if (next_of(carrier, slot, appends, message))
		{
			carrier->next_slot = slot + 1;
			return true;
		}
	}
	return false;
}

static void
carrier_put_back(PeerOps *self)
{
	carrier_of(self)->delivered = NULL;
}

/* ---- sending ---------------------------------------------------------------------------------- */

/* Finds the current links to other members. */
static void
look_for_links(Carrier *carrier)
{
	const Shm *shm = carrier->shm;
	uint32_t made = atomic_load_explicit(&shm->requests->links_made, memory_order_acquire);

	if (made == carrier->links_seen)
		return;
	carrier->links_seen = made;
	carrier->outgoing_count = 0;
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
	{
		const SlotHead *head = &shm->heads[slot];
		uint32_t generation = atomic_load_explicit(&head->generation, memory_order_acquire);
		uint32_t kind = atomic_load_explicit(&head->link, memory_order_relaxed);
		uint64_t member = atomic_load_explicit(&head->member_id, memory_order_relaxed);
		uint32_t i = 0;

		if (kind == LINK_WITNESS)
			kind = LINK_CONTROL;
		if ((kind != LINK_CONTROL && kind != LINK_ENTRIES) || !slot_is_live(shm, slot, generation))
			continue;
		while (i < carrier->outgoing_count && carrier->outgoing[i].member_id != member)
			i++;
		if (i == CONFIG_MEMBERS_MAX)
			continue;
		if (i == carrier->outgoing_count)
			carrier->outgoing[carrier->outgoing_count++] = (Outgoing){.member_id = member};
		carrier->outgoing[i].links[kind - LINK_CONTROL].slot = slot;
		carrier->outgoing[i].links[kind - LINK_CONTROL].generation = generation;
	}
}

/* Returns the slot of the link to that member, or 0 if there is none. */
static uint32_t
link_to(Carrier *carrier, uint64_t member_id, LinkKind kind, uint32_t *generation)
{
	look_for_links(carrier);
	for (uint32_t i = 0; i < carrier->outgoing_count; i++)
	{
		const Outgoing *out = &carrier->outgoing[i];
		uint32_t slot = out->links[kind - LINK_CONTROL].slot;

		if (out->member_id != member_id)
			continue;
		*generation = out->links[kind - LINK_CONTROL].generation;
		return slot != 0 && slot_is_live(carrier->shm, slot, *generation) ? slot : 0;
	}
	return 0;
}

/*
 * The link must not send its message before the log is flushed up to `depends_on`.  If the log is
 * already flushed that far, this function wakes the link.  Otherwise the walwriter wakes the link
 * after the flush.
 */
static void
wake_link(Carrier *carrier, uint32_t slot, uint64_t depends_on)
{
	Shm *shm = carrier->shm;

	if (atomic_load_explicit(&shm->positions->flushed, memory_order_seq_cst) < depends_on)
	{
		/*
		 * raft sets the mark, and then reads `flushed` again.  walwriter stores `flushed`, and then
		 * reads the marks.  So raft sees the new value of `flushed`, or the walwriter sees the
		 * mark.
		 */
		marks_set(shm->flush_marks, slot);
		if (atomic_load_explicit(&shm->positions->flushed, memory_order_seq_cst) < depends_on)
			return;
	}
	latch_set(&shm->latches[slot]);
}

static void
carrier_send(PeerOps *self, const PeerMessage *message)
{
	Carrier *carrier = carrier_of(self);
	/*
	 * A FENCE must not overtake a PROPOSE, so messages that may bring entries share one link.  So
	 * does the response to a path probe, which a black hole may block.  All other messages use the
	 * second link, where they do not wait for entries.
	 */
	bool in_order = message->kind == PEER_PROPOSE || message->kind == PEER_FENCE ||
					(message->kind == PEER_FENCED && message->payload.length > 0) ||
					(message->kind == PEER_RAFT && message->raft.kind == MESSAGE_APPEND);
	alignas(8) uint8_t head[PEER_FRAME_HEAD_MAX];
	Bytes body = message->payload;
	uint32_t generation;
	uint32_t slot =
		link_to(carrier, message->raft.to, in_order ? LINK_ENTRIES : LINK_CONTROL, &generation);
	uint32_t offset = 0;
	uint32_t length;

	if (slot == 0 || carrier->pending.slot == slot)
		return;
	length = peer_frame_encode(message, (uint32_t) body.length, head);
	if (link_has_room(carrier->shm, slot, length + (uint32_t) body.length))
	{
		(void) link_put(carrier->shm, slot, (Bytes){head, length}, body, &offset);
		wake_link(carrier, slot, message->raft.depends_on);
	}
	else if (message->kind == PEER_PROPOSE && carrier->pending.slot == 0)
	{
		/* It is too long for the ring.  The rest of it follows when there is room. */
		uint8_t *bytes = malloc(length + body.length);

		if (bytes == NULL)
			return;
		memcpy(bytes, head, length);
		memcpy(bytes + length, body.data, body.length);
		carrier->pending = (Pending){.slot = slot,
									 .generation = generation,
									 .message = {bytes, length + body.length},
									 .bytes = bytes};
		push_pending(carrier);
	}
}

static bool
carrier_has_room(PeerOps *self, uint64_t to, uint32_t length)
{
	Carrier *carrier = carrier_of(self);
	uint32_t generation;
	uint32_t slot = link_to(carrier, to, LINK_ENTRIES, &generation);
	uint32_t bytes = length + (uint32_t) PEER_FRAME_HEAD_MAX;

	/* A link without a connection takes no messages.  raft is woken when the link is connected. */
	if (slot == 0 ||
		atomic_load_explicit(&carrier->shm->areas[slot]->link_is_up, memory_order_acquire) == 0)
		return false;
	if (carrier->pending.slot == slot)
		return false;
	if (link_has_room(carrier->shm, slot, bytes) ||
		(bytes > LINK_RING_BYTES / 2 && carrier->pending.slot == 0))
		return true;
	return link_want_room(carrier->shm, slot) && link_has_room(carrier->shm, slot, bytes);
}

/*
 * Returns the longest proposal that fits into the log of the member `to`, or UINT32_MAX if that is
 * not known.
 */
static uint32_t
carrier_request_max(PeerOps *self, uint64_t to)
{
	Carrier *carrier = carrier_of(self);
	uint32_t generation;
	uint32_t slot = link_to(carrier, to, LINK_ENTRIES, &generation);
	uint32_t bytes = 0;

	if (slot != 0)
		bytes = atomic_load_explicit(&carrier->shm->areas[slot]->link_request_max,
									 memory_order_relaxed);
	return bytes == 0 ? UINT32_MAX : bytes;
}

/*
 * Returns the highest RUSD_LEVEL that the member `to` knows.  Returns 0 if the link is down,
 * because the member may come back with another version.
 */
static uint32_t
carrier_level(PeerOps *self, uint64_t to)
{
	Carrier *carrier = carrier_of(self);
	uint32_t generation;
	uint32_t slot = link_to(carrier, to, LINK_ENTRIES, &generation);
	const BackendArea *area = carrier->shm->areas[slot];

	if (slot == 0 || atomic_load_explicit(&area->link_is_up, memory_order_acquire) == 0)
		return 0;
	return atomic_load_explicit(&area->link_level, memory_order_relaxed);
}

static bool
carrier_is_connected(PeerOps *self, uint64_t from)
{
	return link_count_from(carrier_of(self)->shm, from) > 0;
}

static uint64_t
carrier_receiving_ns(PeerOps *self, uint64_t from)
{
	const Shm *shm = carrier_of(self)->shm;
	uint64_t latest = 0;

	for (uint32_t slot = slot_next_live(shm, PROC_ESSENTIAL_COUNT);
		 slot < shm_first_backend(&shm->layout); slot = slot_next_live(shm, slot + 1))
	{
		uint64_t partial_ns = atomic_load(&shm->areas[slot]->link_partial_ns);

		if (atomic_load(&shm->areas[slot]->counted_member) == from)
			latest = Max(latest, partial_ns);
	}
	return latest;
}

/* ---- states ----------------------------------------------------------------------------------- */

static void
carrier_snapshot_wanted(PeerOps *self, uint64_t from, uint64_t index)
{
	ShmRequests *requests = carrier_of(self)->shm->requests;
	uint64_t count = atomic_load_explicit(&requests->fetch_count, memory_order_relaxed);

	atomic_store_explicit(&requests->fetch_from, from, memory_order_relaxed);
	atomic_store_explicit(&requests->fetch_index, index, memory_order_relaxed);
	atomic_store_explicit(&requests->fetch_count, count + 1, memory_order_release);
	/*
	 * Wakes the postmaster, which waits for SIGCHLD anyway.  If the parent is not the postmaster
	 * but another program, the signal does no harm, because programs ignore SIGCHLD by default.
	 */
	(void) kill(getppid(), SIGCHLD);
}

static bool
carrier_snapshot_fetched(PeerOps *self, uint64_t *index, uint64_t *term,
						 RaftConfiguration *configuration)
{
	Carrier *carrier = carrier_of(self);

	if (!carrier->has_fetched)
		return false;
	carrier->has_fetched = false;
	*index = carrier->fetched_index;
	*term = carrier->fetched_term;
	*configuration = carrier->fetched_configuration;
	return true;
}

static bool
carrier_repair_fetched(PeerOps *self, RepairReport *report)
{
	Carrier *carrier = carrier_of(self);

	*report = carrier->repair;
	carrier->repair.attempt = 0;
	return report->attempt != 0;
}

static bool
carrier_snapshot_sent(PeerOps *self, uint64_t *member, bool *failed)
{
	Carrier *carrier = carrier_of(self);

	if (carrier->sent_count == 0)
		return false;
	*member = carrier->sent[0].member_id;
	*failed = carrier->sent[0].failed;
	carrier->sent_count--;
	memmove(carrier->sent, carrier->sent + 1, carrier->sent_count * sizeof(SentState));
	return true;
}

/* ---- the carrier ------------------------------------------------------------------------------ */

PeerOps *
carrier_create(Shm *shm, uint32_t request_max)
{
	Carrier *carrier = calloc(1, sizeof(*carrier));

	Check(carrier != NULL);
	carrier->shm = shm;
	carrier->message_max = peer_frame_max(request_max);
	carrier->memory = (AssemblyMemory){
		.limit = LONG_MESSAGES * AlignUp((uint64_t) carrier->message_max, 8), .kept = KEPT_BYTES};
	carrier->ops = (PeerOps){.receive = carrier_receive,
							 .put_back = carrier_put_back,
							 .send = carrier_send,
							 .has_room = carrier_has_room,
							 .request_max = carrier_request_max,
							 .level = carrier_level,
							 .is_connected = carrier_is_connected,
							 .receiving_ns = carrier_receiving_ns,
							 .snapshot_wanted = carrier_snapshot_wanted,
							 .snapshot_fetched = carrier_snapshot_fetched,
							 .repair_fetched = carrier_repair_fetched,
							 .snapshot_sent = carrier_snapshot_sent};
	return &carrier->ops;
}

void
carrier_destroy(PeerOps *self)
{
	Carrier *carrier = carrier_of(self);

	for (uint32_t i = 0; i < LINK_SLOTS; i++)
		assembly_end(&carrier->incoming[i].assembly, &carrier->memory);
	free(carrier->pending.bytes);
	free(carrier);
}

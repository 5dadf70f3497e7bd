/*
 * peers.c
 *	  Messages of other members: as bytes, and checked.
 *
 * src/backend/replication/consensus/peers.c
 */
#include "rusd.h"

#include "base/format/protobuf.h"
#include "base/ipc/ring.h"
#include "base/port/crc32c.h"
#include "replication/consensus/peerframe.h"
#include "replication/consensus/peers.h"

/* ==== bytes ==== */

static uint32_t
head_length(uint32_t run_count)
{
	return (uint32_t) (sizeof(PeerFrame) + run_count * sizeof(RaftRun));
}

uint32_t
peer_frame_encode(const PeerMessage *message, uint32_t body_length, void *head)
{
	const RaftMessage *raft = &message->raft;
	bool is_raft = message->kind == PEER_RAFT;
	uint32_t length = head_length(raft->run_count);
	PeerFrame frame = {
		.length = length + body_length,
		.kind = (uint8_t) message->kind,
		.raft_kind = (uint8_t) raft->kind,
		.run_count = (uint8_t) raft->run_count,
		.flags =
			(uint8_t) ((raft->reject ? FRAME_REJECT : 0) | (raft->transfer ? FRAME_TRANSFER : 0) |
					   (raft->is_ill ? FRAME_ILL : 0) | (raft->is_news ? FRAME_NEWS : 0) |
					   (raft->may_be_cut ? FRAME_MAY_BE_CUT : 0) |
					   (raft->to_learner ? FRAME_TO_LEARNER : 0) |
					   (raft->may_create ? FRAME_MAY_CREATE : 0)),
		.entry_kind = is_raft ? raft->health.flush_ticks : message->entry_kind,
		.proposal_flags = is_raft ? raft->health.flags : message->flags,
		.status = message->status,
		.from = raft->from,
		.to = raft->to,
		.term = raft->term,
		.index = raft->index,
		.log_term = raft->log_term,
		.commit_index = raft->commit_index,
		.commit_term = raft->commit_term,
		.last_index = is_raft ? raft->last_index : message->last_index,
		.round = is_raft ? raft->round : message->user,
		.read_id = raft->read_id,
		.refused_at = is_raft ? raft->refused_at : message->work,
		.number = message->number,
		.pages_needed = message->pages_needed,
		.id = message->id,
		.depends_on = raft->depends_on,
		.log_begin = raft->log_begin,
		.log_end = raft->log_end};

	memcpy(head, &frame, sizeof(frame));
	memcpy((uint8_t *) head + sizeof(frame), raft->runs, raft->run_count * sizeof(RaftRun));
	return length;
}

static void
decode_raft(const PeerFrame *frame, const RaftRun *runs, RaftMessage *raft)
{
	*raft = (RaftMessage){.kind = (RaftMessageKind) frame->raft_kind,
						  .from = frame->from,
						  .to = frame->to,
						  .term = frame->term,
						  .index = frame->index,
						  .log_term = frame->log_term,
						  .commit_index = frame->commit_index,
						  .commit_term = frame->commit_term,
						  .last_index = frame->kind == PEER_RAFT ? frame->last_index : 0,
						  .round = frame->kind == PEER_RAFT ? frame->round : 0,
						  .read_id = frame->read_id,
						  .refused_at = frame->kind == PEER_RAFT ? frame->refused_at : 0,
						  .run_count = frame->run_count,
						  .reject = (frame->flags & FRAME_REJECT) != 0,
						  .transfer = (frame->flags & FRAME_TRANSFER) != 0,
						  .is_ill = (frame->flags & FRAME_ILL) != 0,
						  .is_news = (frame->flags & FRAME_NEWS) != 0,
						  .may_be_cut = (frame->flags & FRAME_MAY_BE_CUT) != 0,
						  .to_learner = (frame->flags & FRAME_TO_LEARNER) != 0,
						  .may_create = (frame->flags & FRAME_MAY_CREATE) != 0,
						  .depends_on = frame->depends_on,
						  .log_begin = frame->log_begin,
						  .log_end = frame->log_end};
	memcpy(raft->runs, runs, frame->run_count * sizeof(RaftRun));
}

Status
peer_frame_decode(const uint8_t *bytes, size_t length, PeerMessage *message)
{
	const PeerFrame *frame = (const PeerFrame *) (const void *) bytes;
	uint32_t head;
	Bytes body;

	if (length < sizeof(*frame) || frame->length != length || frame->kind >= PEER_KIND_COUNT ||
		frame->run_count > RAFT_MESSAGE_RUNS || frame->raft_kind >= MESSAGE_KIND_COUNT)
		return RUSD_INVALID;
	head = head_length(frame->run_count);
	if (length < head)
		return RUSD_INVALID;
	body = (Bytes){bytes + head, length - head};
	memset(message, 0, sizeof(*message));
	decode_raft(frame, (const RaftRun *) (const void *) (frame + 1), &message->raft);
	message->kind = (PeerMessageKind) frame->kind;
	message->id = frame->id;
	message->number = frame->number;
	message->last_index = frame->kind == PEER_RAFT ? 0 : frame->last_index;
	message->pages_needed = frame->pages_needed;
	message->work = frame->kind == PEER_RAFT ? 0 : frame->refused_at;
	message->user = frame->kind == PEER_RAFT ? 0 : frame->round;
	message->status = (Status) frame->status;
	if (message->kind == PEER_RAFT)
	{
		message->raft.health = (RaftHealth){frame->entry_kind, frame->proposal_flags};
		message->entries = body;
	}
	else
	{
		message->entry_kind = frame->entry_kind;
		message->flags = frame->proposal_flags;
		message->payload = body;
	}
	return RUSD_OK;
}

void
peer_frame_seal(void *head, uint32_t head_length, Bytes body)
{
	PeerFrame frame;
	uint8_t *bytes = head;
	uint32_t crc;

	memcpy(&frame, head, sizeof(frame));
	frame.flags &= (uint8_t) ~(FRAME_MAY_BE_CUT | FRAME_MAY_CREATE);
	frame.depends_on = frame.log_begin = frame.log_end = 0;
	memcpy(head, &frame, sizeof(frame));
	crc = crc32c(0, bytes + sizeof(crc), head_length - sizeof(crc));
	crc = crc32c(crc, body.data, body.length);
	memcpy(bytes + offsetof(PeerFrame, crc), &crc, sizeof(crc));
}

Status
peer_frame_unseal(const uint8_t *bytes, size_t length)
{
	const PeerFrame *frame = (const PeerFrame *) (const void *) bytes;

	if (length < sizeof(*frame) || frame->length != length ||
		crc32c(0, bytes + sizeof(frame->crc), length - sizeof(frame->crc)) != frame->crc ||
		(frame->flags & (FRAME_MAY_BE_CUT | FRAME_MAY_CREATE)) != 0 || frame->depends_on != 0 ||
		frame->log_begin != 0 || frame->log_end != 0)
		return RUSD_DAMAGED;
	return RUSD_OK;
}

/* ==== the compact form ==== */

#define MASK_BIT(field) (UINT32_C(1) << offsetof(PeerFrame, field) / sizeof(uint64_t))
#define COMPACT_MARK (UINT32_C(1) << 31)
/* The words that a mask may name.  The receiver knows the others. */
#define COMPACT_WORDS                                                                              \
	((MASK_BIT(depends_on) - 1) & ~(MASK_BIT(crc) | MASK_BIT(from) | MASK_BIT(to)))
#define HEADER_WORDS (sizeof(PeerFrame) / sizeof(uint64_t))

typedef struct CompactPrefix
{
	uint32_t crc;
	uint32_t mask; /* where the full form has its length */
} CompactPrefix;

/* A header and its runs. */
typedef union HeadWords
{
	PeerFrame frame;
	uint64_t words[PEER_FRAME_HEAD_MAX / sizeof(uint64_t)];
} HeadWords;

size_t
peer_frame_compact(Bytes head, uint8_t compact[PEER_COMPACT_HEAD_MAX])
{
	CompactPrefix prefix = {.mask = COMPACT_MARK};
	uint8_t *at = compact + sizeof(prefix);
	HeadWords full;

	memcpy(&full, head.data, head.length);
	Assert(full.frame.length <= PEER_COMPACT_FRAME_MAX);
	for (size_t i = 0; i < HEADER_WORDS; i++)
	{
		if ((COMPACT_WORDS >> i & 1) == 0 || full.words[i] == 0)
			continue;
		prefix.mask |= UINT32_C(1) << i;
		at = put_varint(at, full.words[i]);
	}
	for (size_t i = HEADER_WORDS; i < head.length / sizeof(uint64_t); i++)
		at = put_varint(at, full.words[i]);
	prefix.crc = full.frame.crc;
	memcpy(compact, &prefix, sizeof(prefix));
	return (size_t) (at - compact);
}

static bool
take_word(const uint8_t **at, const uint8_t *end, uint64_t *word)
{
	if (*at == end)
		return false;
	*word = varint_take(at, Min((size_t) (end - *at), VARINT_MAX));
	return (*at)[-1] < 0x80;
}

Status
peer_frame_expand(Bytes *frame, uint64_t from, uint64_t to, uint8_t buffer[PEER_COMPACT_FRAME_MAX])
{
	const uint8_t *at, *end = frame->data + frame->length;
	HeadWords full = {.frame = {.from = from, .to = to}};
	CompactPrefix prefix;
	size_t head, body;

	if (frame->length < sizeof(prefix))
		return RUSD_DAMAGED;
	memcpy(&prefix, frame->data, sizeof(prefix));
	if (prefix.mask == frame->length)
		return RUSD_OK;
	if ((prefix.mask & ~COMPACT_WORDS) != COMPACT_MARK)
		return RUSD_DAMAGED;

	at = frame->data + sizeof(prefix);
	for (size_t i = 0; i < HEADER_WORDS; i++)
		if ((prefix.mask >> i & 1) != 0 && !take_word(&at, end, &full.words[i]))
			return RUSD_DAMAGED;
	if (full.frame.run_count > RAFT_MESSAGE_RUNS)
		return RUSD_DAMAGED;
	head = head_length(full.frame.run_count);
	for (size_t i = HEADER_WORDS; i < head / sizeof(uint64_t); i++)
		if (!take_word(&at, end, &full.words[i]))
			return RUSD_DAMAGED;
	body = (size_t) (end - at);
	if (body > PEER_COMPACT_FRAME_MAX - head)
		return RUSD_DAMAGED;

	full.frame.crc = prefix.crc;
	full.frame.length = (uint32_t) (head + body);
	memcpy(buffer, &full, head);
	memcpy(buffer + head, at, body);
	*frame = (Bytes){buffer, head + body};
	return RUSD_OK;
}

/* ==== checks ==== */

/*
 * It checks only what could harm this process.  It cannot tell whether a message is true.
 */

/* Indexes are below this limit, so that sums of them cannot overflow. */
#define NUMBER_END (UINT64_C(1) << 62)
/* Election terms are below this limit, so that they and their successors can be tagged. */
#define TERM_END (UINT64_C(1) << (TERM_TAG_BITS - 1))

static const bool replicated_kinds[ENTRY_KIND_END] = {
#define RUSD_ENTRY(number, ...) [number] = true,
#include "base/format/entrylist.h"
#undef RUSD_ENTRY
};

static bool raft_message_is_sound(const PeerMessage *message);
static bool runs_are_sound(const RaftMessage *raft);
static bool entries_are_sound(const PeerMessage *message);
static bool proposal_is_sound(const PeerMessage *message);
static bool holds_whole(Bytes payload, size_t size);

Status
peer_message_check(const PeerMessage *message, uint64_t own_id)
{
	const RaftMessage *raft = &message->raft;
	bool sound = raft->to == own_id && raft->from != 0 && raft->from != own_id && raft->term != 0 &&
				 raft->term < TERM_END;

	switch (message->kind)
	{
		case PEER_RAFT:
			sound = sound && raft_message_is_sound(message);
			break;
		case PEER_PROPOSE:
			sound = sound && proposal_is_sound(message);
			break;
		case PEER_FENCE:
			sound = sound && message->id.member_id == raft->from && message->number != 0;
			break;
		case PEER_REFUSED:
			sound = sound && message->id.member_id == own_id && message->status > RUSD_OK &&
					message->status < RUSD_STATUS_COUNT;
			break;
		case PEER_FENCED:
			sound = sound && message->id.member_id == own_id;
			break;
		case PEER_LEASES_ASK:
			sound = sound && message->id.member_id == raft->from &&
					holds_whole(message->payload, sizeof(LeaseAsk));
			break;
		case PEER_LEASES_TELL:
			sound = sound && message->id.member_id == own_id &&
					holds_whole(message->payload, sizeof(LeaseTold));
			break;
		default:
			sound = false;
			break;
	}
	return sound ? RUSD_OK : RUSD_INVALID;
}

static bool
raft_message_is_sound(const PeerMessage *message)
{
	const RaftMessage *raft = &message->raft;

	if (raft->kind >= MESSAGE_KIND_COUNT || raft->index >= NUMBER_END ||
		raft->commit_index >= NUMBER_END || term_untagged(raft->log_term) > raft->term)
		return false;
	if (raft->kind != MESSAGE_APPEND)
		return message->entries.length == 0 && raft->last_index < NUMBER_END;
	return raft->last_index >= raft->index && raft->last_index < NUMBER_END &&
		   runs_are_sound(raft) && entries_are_sound(message);
}

/*
 * A run is a series of entries with the same term.  The runs must cover all entries of the message,
 * and the term must never fall from one run to the next.
 */
static bool
runs_are_sound(const RaftMessage *raft)
{
	uint64_t term = raft->log_term;
	uint64_t index = raft->index;

	if (raft->last_index == raft->index)
		return raft->run_count == 0;
	if (raft->run_count == 0 || raft->run_count > RAFT_MESSAGE_RUNS ||
		raft->runs[0].first_index != raft->index + 1)
		return false;
	for (uint32_t i = 0; i < raft->run_count; i++)
	{
		const RaftRun *run = &raft->runs[i];

		if (run->first_index <= index || run->first_index > raft->last_index || run->term == 0 ||
			run->term < term || term_untagged(run->term) > raft->term)
			return false;
		index = run->first_index;
		term = run->term;
	}
	return true;
}

static bool
entries_are_sound(const PeerMessage *message)
{
	const RaftMessage *raft = &message->raft;
	const uint8_t *at = message->entries.data;
	uint64_t left = message->entries.length;
	uint32_t run = 0;

	for (uint64_t index = raft->index + 1; index <= raft->last_index; index++)
	{
		const WalRecordHeader *record = (const WalRecordHeader *) (const void *) at;
		uint64_t bytes;

		if (left < sizeof(*record))
			return false;
		bytes = wal_record_bytes(record->length);
		if (run + 1 < raft->run_count && raft->runs[run + 1].first_index == index)
			run++;
		if (bytes > left || record->index != index || record->term != raft->runs[run].term ||
			record->kind >= ENTRY_KIND_END || !replicated_kinds[record->kind] ||
			entry_check(record->kind, (const uint8_t *) (record + 1), record->length) != RUSD_OK)
			return false;
		at += bytes;
		left -= bytes;
	}
	return left == 0;
}

static bool
proposal_is_sound(const PeerMessage *message)
{
	return message->id.member_id == message->raft.from && message->number != 0 &&
		   message->entry_kind < ENTRY_KIND_END && replicated_kinds[message->entry_kind] &&
		   entry_check(message->entry_kind, message->payload.data, message->payload.length) ==
			   RUSD_OK;
}

static bool
holds_whole(Bytes payload, size_t size)
{
	return payload.length % size == 0 && payload.length / size <= LEASES_ASKED_MAX;
}

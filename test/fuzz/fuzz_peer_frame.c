/*
 * fuzz_peer_frame.c
 *	  Any bytes as a frame from another member, as they are and with a correct length and checksum.
 *
 * A frame survives decoding and encoding, a flipped bit is detected, and the entries of an accepted
 * APPEND can be walked without further checks.  The input is also read as a compact frame.
 *
 * test/fuzz/fuzz_peer_frame.c
 */
#include "rusd.h"

#include "replication/consensus/peerframe.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define OWN_ID 1
#define SENDER_ID 2
#define UNUSED_FLAG 64

static void
walk_entries(const PeerMessage *message)
{
	const WalRecordHeader *record = (const void *) message->entries.data;
	uint64_t term = message->raft.log_term;

	for (uint64_t index = message->raft.index; index < message->raft.last_index; index++)
	{
		Check(record->index == index + 1 && record->term >= term);
		Check(term_untagged(record->term) <= message->raft.term);
		term = record->term;
		record = wal_record_next(record);
	}
	Check((const uint8_t *) record == message->entries.data + message->entries.length);
}

static void
check_compact_round_trip(Bytes head, Bytes body, const PeerMessage *message)
{
	static alignas(8) uint8_t buffer[PEER_COMPACT_FRAME_MAX];
	static uint8_t compact[PEER_COMPACT_HEAD_MAX + PEER_COMPACT_FRAME_MAX];
	size_t length = peer_frame_compact(head, compact);
	Bytes frame = {compact, length + body.length};

	memcpy(compact + length, body.data, body.length);
	Check(peer_frame_expand(&frame, message->raft.from, message->raft.to, buffer) == RUSD_OK);
	Check(frame.length == head.length + body.length);
	Check(memcmp(frame.data, head.data, frame.length) == 0);
}

static void
check_round_trip(const uint8_t *bytes, size_t size, const PeerMessage *message)
{
	Bytes body = message->kind == PEER_RAFT ? message->entries : message->payload;
	alignas(8) uint8_t head[PEER_FRAME_HEAD_MAX];
	uint32_t length = peer_frame_encode(message, (uint32_t) body.length, head);

	Check(body.data == bytes + length && length + body.length == size);
	((PeerFrame *) head)->flags |= bytes[offsetof(PeerFrame, flags)] & UNUSED_FLAG;
	peer_frame_seal(head, length, body);
	Check(memcmp(head, bytes, length) == 0);
	if (size <= PEER_COMPACT_FRAME_MAX)
		check_compact_round_trip((Bytes){bytes, length}, body, message);
}

static void
receive(const uint8_t *bytes, size_t size)
{
	Status status = peer_frame_unseal(bytes, size);
	PeerMessage message;

	if (peer_frame_decode(bytes, size, &message) != RUSD_OK)
		return;
	if (status == RUSD_OK)
		check_round_trip(bytes, size, &message);
	if (peer_message_check(&message, OWN_ID) == RUSD_OK && message.kind == PEER_RAFT &&
		message.raft.kind == MESSAGE_APPEND)
		walk_entries(&message);
}

static void
receive_full(const uint8_t *data, size_t size)
{
	uint8_t *bytes = malloc(Max(size, 1));
	PeerFrame *frame = (PeerFrame *) bytes;

	Check(bytes != NULL);
	memcpy(bytes, data, size);
	receive(bytes, size);
	if (size >= sizeof(*frame))
	{
		size_t bit;

		frame->length = (uint32_t) size;
		peer_frame_seal(frame, sizeof(*frame),
						(Bytes){bytes + sizeof(*frame), size - sizeof(*frame)});
		Check(peer_frame_unseal(bytes, size) == RUSD_OK);
		receive(bytes, size);
		bit = frame->crc % (8 * size);
		bytes[bit / 8] ^= (uint8_t) (1 << bit % 8);
		Check(peer_frame_unseal(bytes, size) == RUSD_DAMAGED);
	}
	free(bytes);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static alignas(8) uint8_t buffer[PEER_COMPACT_FRAME_MAX];
	Bytes frame = {data, size};

	receive_full(data, size);
	if (peer_frame_expand(&frame, SENDER_ID, OWN_ID, buffer) == RUSD_OK && frame.data == buffer)
	{
		const PeerFrame *header = (const PeerFrame *) buffer;

		Check(header->length == frame.length && frame.length <= sizeof(buffer));
		Check(header->from == SENDER_ID && header->to == OWN_ID);
		receive_full(frame.data, frame.length);
	}
	return 0;
}

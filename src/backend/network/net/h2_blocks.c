/*
 * h2_blocks.c
 *	  HTTP/2: limits the headers of a request that come in several frames.
 *
 * For backends.  If a name or value has more than 64 KiB, nghttp2 ends the whole connection.  But
 * only that one call should fail.  So this file collects the frames of a header block that is
 * longer than one frame, until the block is complete.  If the block is longer than the limit that
 * clients know, the call is refused (H2.oversized).  nghttp2 then gets only the fields of the block
 * that change the header table, because later blocks depend on that table.  All other frames go to
 * nghttp2 unchanged, except for resets of idle streams.
 *
 * src/backend/network/net/h2_blocks.c
 */
#include "rusd.h"

#include "net_int.h"

#define HEADERS 1
#define RST_STREAM 3
#define CONTINUATION 9
#define UNKNOWN_TYPE 0xff
#define END_STREAM 1
#define END_HEADERS 4
#define PADDED 8
#define PRIORITY 0x20
#define PRIORITY_BYTES 5
#define FRAME_MAX 16384
/* If a client sends a header block that is longer than this, the connection ends. */
#define HELD_MAX (1024 * 1024)

/*
 * A decoded field has at least a quarter of its encoded bytes.  So a field with more than
 * CLEARS_TABLE encoded bytes is larger than the header table.  Such a field empties the table, and
 * is not put into it.
 */
#define TABLE_BYTES 4096
#define CLEARS_TABLE (8 * TABLE_BYTES)

static size_t
payload_length(const uint8_t *frame)
{
	return (size_t) frame[0] << 16 | (size_t) frame[1] << 8 | frame[2];
}

static bool
begins_block(const uint8_t *frame)
{
	return frame[3] == HEADERS && (frame[4] & END_HEADERS) == 0;
}

static int32_t
frame_stream_id(const uint8_t *frame)
{
	return (frame[5] & 0x7f) << 24 | frame[6] << 16 | frame[7] << 8 | frame[8];
}

/*
 * gRPC's C core resets a cancelled call even if it has not yet sent the headers.  gRPC-Go ignores
 * that, but nghttp2 would end the connection.  A true result is final only once nghttp2 has
 * processed all earlier frames.
 */
static bool
resets_idle_stream(const NetSession *session, const uint8_t *frame)
{
	return frame[3] == RST_STREAM &&
		   frame_stream_id(frame) > nghttp2_session_get_last_proc_stream_id(session->h2.ng);
}

/* ---- the fields of a block (RFC 7541, sections 5 and 6) ---- */

static bool
skip_integer(Bytes *block, unsigned bits, uint64_t *value)
{
	uint8_t mask = (uint8_t) ((1 << bits) - 1), byte;

	if (block->length == 0)
		return false;
	*value = *block->data & mask;
	bytes_skip(block, 1);
	if (*value < mask)
		return true;
	for (unsigned shift = 0; block->length > 0 && shift < 32; shift += 7)
	{
		byte = *block->data;
		bytes_skip(block, 1);
		*value += (uint64_t) (byte & 0x7f) << shift;
		if ((byte & 0x80) == 0)
			return true;
	}
	return false;
}

static bool
h2_blocks_skip_string(Bytes *block)
{
	uint64_t length;

	if (!skip_integer(block, 7, &length) || length > block->length)
		return false;
	bytes_skip(block, length);
	return true;
}

/*
 * Skips one entry of the header block.  That is a field, or a new size of the header table.
 * Returns false if the block ends within the entry.
 */
static bool
skip_field(Bytes *block, bool *changes_table)
{
	uint8_t first = *block->data;
	bool is_indexed = (first & 0x80) != 0, is_size = (first & 0xe0) == 0x20;
	uint64_t index;

	*changes_table = !is_indexed && (first & 0x60) != 0;
	if (!skip_integer(block, is_indexed ? 7 : is_size ? 5 : *changes_table ? 6 : 4, &index))
		return false;
	if (is_indexed || is_size)
		return true;
	return (index != 0 || h2_blocks_skip_string(block)) && h2_blocks_skip_string(block);
}

/* Appends to `fields` those fields of the block that change the header table. */
static bool
keep_changes(NetSession *session, Bytes block, Buffer *fields)
{
	/*
	 * This field is larger than the table, and so empties it.  HPACK writes the length of the
	 * value, 4,096, as 127 + 1 + 31 * 128.
	 */
	static const uint8_t clearing[6 + TABLE_BYTES] = {0x40, 1, 'x', 0x7f, 0x81, 0x1f};

	while (block.length > 0)
	{
		const uint8_t *begin = block.data;
		bool changes_table;
		size_t length;

		if (!skip_field(&block, &changes_table))
			return false;
		length = (size_t) (block.data - begin);
		if (!changes_table)
			continue;
		if (length > CLEARS_TABLE)
		{
			begin = clearing;
			length = sizeof(clearing);
		}
		if (!buffer_add(fields, session->mem.budget, begin, length, SIZE_MAX))
			return false;
	}
	return true;
}

/* ---- frames ---- */

/* Joins the contents of the frames to one header block. */
static bool
h2_blocks_join(NetSession *session, const Buffer *frames, Buffer *block)
{
	for (size_t at = 0; at < frames->used;)
	{
		const uint8_t *frame = frames->data + at;
		Bytes part = {frame + FRAME_HEADER_BYTES, payload_length(frame)};

		at += FRAME_HEADER_BYTES + part.length;
		if (frame[3] == HEADERS)
		{
			size_t padding = (frame[4] & PADDED) != 0 && part.length > 0 ? part.data[0] : 0;
			size_t before = (frame[4] & PADDED) != 0 ? 1 : 0;

			before += (frame[4] & PRIORITY) != 0 ? PRIORITY_BYTES : 0;
			if (before + padding > part.length)
				return false;
			part = (Bytes){part.data + before, part.length - before - padding};
		}
		if (!buffer_add(block, session->mem.budget, part.data, part.length, SIZE_MAX))
			return false;
	}
	return true;
}

static bool
add_frames(NetSession *session, const uint8_t *first, Bytes block, Buffer *frames)
{
	uint8_t kind = HEADERS, flags = first[4] & END_STREAM;

	do
	{
		size_t part = Min(block.length, FRAME_MAX);
		uint8_t head[FRAME_HEADER_BYTES] = {0, (uint8_t) (part >> 8), (uint8_t) part, kind};

		head[4] = part == block.length ? flags | END_HEADERS : flags;
		memcpy(head + 5, first + 5, 4);
		if (!buffer_add(frames, session->mem.budget, head, sizeof(head), SIZE_MAX) ||
			!buffer_add(frames, session->mem.budget, block.data, part, SIZE_MAX))
			return false;
		bytes_skip(&block, part);
		kind = CONTINUATION;
		flags = 0;
	} while (block.length > 0);
	return true;
}

/*
 * Replaces the held frames by shorter ones, which only change the header table.  If the block is
 * invalid or there is no memory, the held frames stay, and nghttp2 checks them itself.
 */
static void
shorten(NetSession *session, H2Blocks *blocks)
{
	const uint8_t *first = blocks->held.data;
	Buffer block = {0}, fields = {0}, frames = {0};

	if (h2_blocks_join(session, &blocks->held, &block) &&
		keep_changes(session, (Bytes){block.data, block.used}, &fields) &&
		add_frames(session, first, (Bytes){fields.data, fields.used}, &frames))
	{
		session->h2.oversized = frame_stream_id(first);
		buffer_free(&blocks->held, session->mem.budget);
		blocks->held = frames;
		frames = (Buffer){0};
	}
	buffer_free(&frames, session->mem.budget);
	buffer_free(&fields, session->mem.budget);
	buffer_free(&block, session->mem.budget);
}

/* Does this frame belong to the header block that is being collected? */
static bool
belongs(const Buffer *held, size_t at)
{
	const uint8_t *frame = held->data + at;

	return at == 0 ? begins_block(frame)
				   : frame[3] == CONTINUATION && memcmp(frame + 5, held->data + 5, 4) == 0;
}

/* Returns true if the frames are complete, so that nghttp2 can get them. */
static bool
hold(NetSession *session, H2Blocks *blocks, Bytes *input, Status *status)
{
	Buffer *held = &blocks->held;

	for (;;)
	{
		size_t have = held->used - blocks->frame;
		bool has_head = have >= FRAME_HEADER_BYTES;
		size_t wanted = has_head ? FRAME_HEADER_BYTES + payload_length(held->data + blocks->frame)
								 : FRAME_HEADER_BYTES;
		size_t part = Min(wanted - have, input->length);
		uint8_t *frame;

		if (held->used + part > HELD_MAX)
		{
			session->end_reason = "request headers are too long";
			*status = RUSD_INVALID;
			return false;
		}
		if (!buffer_add(held, session->mem.budget, input->data, part, SIZE_MAX))
		{
			*status = RUSD_NO_MEMORY;
			return false;
		}
		bytes_skip(input, part);
		if (have + part < wanted)
			return false;
		frame = held->data + blocks->frame;
		if (resets_idle_stream(session, frame))
			frame[3] = UNKNOWN_TYPE; /* which nghttp2 skips */
		if (!has_head && !belongs(held, blocks->frame))
		{
			/*
			 * This frame does not belong to a header block.  It was held because its head came in
			 * two reads, or because it interrupts a header block.  nghttp2 checks it.
			 */
			blocks->left = payload_length(frame);
			return true;
		}
		if (!has_head)
			continue;
		if ((frame[4] & END_HEADERS) != 0)
		{
			if (held->used > HEADER_LIST_ANNOUNCED)
				shorten(session, blocks);
			return true;
		}
		blocks->frame = held->used;
	}
}

Status
h2_blocks_next(NetSession *session, Bytes *input, Bytes *part)
{
	H2Blocks *blocks = &session->h2.blocks;
	const uint8_t *begin = input->data;
	Status status = RUSD_OK;

	if (unlikely(blocks->is_given))
		buffer_free(&blocks->held, session->mem.budget);
	blocks->is_given = false;
	while (input->length > 0 && likely(blocks->held.used == 0))
	{
		size_t step = Min(blocks->left, input->length);

		bytes_skip(input, step);
		blocks->left -= step;
		if (input->length == 0)
			break;
		if (input->length < FRAME_HEADER_BYTES || begins_block(input->data) ||
			resets_idle_stream(session, input->data))
			break;
		blocks->left = FRAME_HEADER_BYTES + payload_length(input->data);
	}
	*part = (Bytes){begin, (size_t) (input->data - begin)};
	if (likely(part->length > 0 || input->length == 0))
		return RUSD_OK;
	if (blocks->held.used == 0)
		blocks->frame = 0;
	if (!hold(session, blocks, input, &status))
		return status;
	blocks->is_given = true;
	*part = (Bytes){blocks->held.data, blocks->held.used};
	return RUSD_OK;
}

/*
 * grpc_message.c
 *	  Request messages of gRPC over HTTP/2: one message, or a stream of them.
 *
 * For backends.  Rules: RPC-20, RPC-25, ERR-8.  Codes, texts and the order of the checks are those
 * of the gRPC library that etcd is built with.
 *
 * In a unary call the single message is put together as its bytes come in.  In a stream of requests
 * this happens only while the handler waits for a message.  All other bytes are kept unchanged in
 * Requests.ahead.  They are few, because the stream's window limits them.
 *
 * src/backend/network/net/grpc_message.c
 */
#include "rusd.h"

#include "net_int.h"

/*
 * The memory for a message up to this size is allocated at once.  A longer message gets its memory
 * piece by piece while its bytes come.  So a client cannot use up memory by only announcing a long
 * message.
 */
#define SMALL_MESSAGE (8 * 1024)
/* In a stream of requests, the memory of a message up to this size is kept for the next one. */
#define MESSAGE_KEPT (4 * 1024)

/* ---- receiving a message ---- */

/* Clients reopen a stream of watches or keep-alives only after UNAVAILABLE. */
static void
refuse_memory(NetStream *stream)
{
	grpc_refuse(stream, stream->request_stream ? GRPC_UNAVAILABLE : GRPC_RESOURCE_EXHAUSTED,
				status_text(RUSD_MEMORY_EXCEEDED));
}

static void
refuse_prefix(NetStream *stream, uint32_t length)
{
	uint32_t max = stream->session->limits.message_max;
	char text[96];

	if (length > max)
	{
		snprintf(text, sizeof(text), "grpc: received message larger than max (%u vs. %u)", length,
				 max);
		grpc_refuse(stream, GRPC_RESOURCE_EXHAUSTED, text);
	}
	else if (stream->prefix[0] == 1)
		grpc_refuse(stream, GRPC_INTERNAL,
					"grpc: compressed flag set with identity or empty encoding");
	else
	{
		snprintf(text, sizeof(text), "grpc: received unexpected payload format %u",
				 stream->prefix[0]);
		grpc_refuse(stream, GRPC_INTERNAL, text);
	}
}

static bool
needs_reservation(const NetSession *session, uint32_t length)
{
	return length > WINDOW_NARROW - GRPC_PREFIX_BYTES &&
		   (length > LARGE_REQUEST || session->limits.gate->is_tight ||
			session->h2.stream_window == WINDOW_NARROW);
}

/* The prefix is complete: checks it and prepares memory for the message. */
static void
grpc_message_begin_message(NetStream *stream)
{
	uint32_t length = grpc_prefix_length(stream->prefix);

	/* The flag 1 means compressed, which is allowed only if the client has named gzip. */
	if (unlikely(length > stream->session->limits.message_max || stream->prefix[0] > stream->gzip))
	{
		refuse_prefix(stream, length);
		return;
	}
	stream->message_length = length;
	stream->message_complete = length == 0;
	if (unlikely(needs_reservation(stream->session, length)))
		admission_request(stream->session, &stream->ticket, length);
	else if (likely(length <= SMALL_MESSAGE && stream->requests == NULL))
	{
		stream->small = arena_alloc(&stream->call.arena, length);
		if (unlikely(stream->small == NULL))
			refuse_memory(stream);
	}
}

/* Returns how many bytes of `data` it has used. */
static inline size_t
grpc_message_take_part(NetStream *stream, const uint8_t *data, size_t length)
{
	size_t part;

	if (stream->prefix_have < GRPC_PREFIX_BYTES)
	{
		part = Min(length, (size_t) (GRPC_PREFIX_BYTES - stream->prefix_have));
		copy_prefix(stream->prefix + stream->prefix_have, data, part);
		stream->prefix_have += (uint8_t) part;
		if (stream->prefix_have == GRPC_PREFIX_BYTES)
			grpc_message_begin_message(stream);
		return part;
	}
	part = Min(length, (size_t) (stream->message_length - stream->message_have));
	if (likely(stream->small != NULL))
		memcpy(stream->small + stream->message_have, data, part);
	else if (!buffer_add(&stream->message, stream->session->budget, data, part,
						 Max(stream->message_length, MESSAGE_KEPT)))
	{
		refuse_memory(stream);
		return part;
	}
	stream->message_have += (uint32_t) part;
	stream->message_complete = stream->message_have == stream->message_length;
	return part;
}

/* Decompresses the message.  Returns false if that was not possible and the call was refused. */
static bool
decompress_message(NetStream *stream)
{
	NetSession *session = stream->session;
	uint32_t max = session->limits.message_max;
	Buffer plain = {0};
	const char *error = "";
	char text[128];

	switch (gzip_inflate(stream->call.message, max, session->budget, &plain, &error))
	{
		case RUSD_OK:
			buffer_free(&stream->message, session->budget);
			stream->message = plain;
			stream->call.message = (Bytes){plain.data, plain.used};
			return true;
		case RUSD_AGAIN:
			snprintf(text, sizeof(text),
					 "grpc: received message after decompression larger than max %u", max);
			grpc_refuse(stream, GRPC_RESOURCE_EXHAUSTED, text);
			return false;
		case RUSD_INVALID:
			snprintf(text, sizeof(text), "grpc: failed to read decompressed data: %s", error);
			grpc_refuse(stream, GRPC_INTERNAL, text);
			return false;
		default:
			refuse_memory(stream);
			return false;
	}
}

/* Returns false if the call was refused. */
static bool
finish_message(NetStream *stream)
{
	stream->call.message = (Bytes){stream->small != NULL ? stream->small : stream->message.data,
								   stream->message_length};
	return likely(stream->prefix[0] == 0) || decompress_message(stream);
}

/* ---- a single message ---- */

static void
take_one(NetStream *stream, const uint8_t *data, size_t length)
{
	while (length > 0 && !stream->deaf)
	{
		size_t part;

		if (stream->message_complete)
		{
			grpc_refuse(stream, GRPC_INTERNAL,
						"cardinality violation: received multiple request messages for "
						"non-client-streaming RPC");
			return;
		}
		part = grpc_message_take_part(stream, data, length);
		data += part;
		length -= part;
	}
}

/* To be called when the client has ended its request. */
static void
end_of_one(NetStream *stream)
{
	if (unlikely(!stream->message_complete))
	{
		if (stream->prefix_have == 0)
			grpc_refuse(
				stream, GRPC_INTERNAL,
				"cardinality violation: received no request message from non-client-streaming RPC");
		else
			grpc_refuse(stream, GRPC_UNKNOWN, "unexpected EOF");
		return;
	}
	if (unlikely(stream->call.deadline_ns <= stream->session->now_ns))
	{
		grpc_refuse(stream, GRPC_DEADLINE_EXCEEDED, status_text(RUSD_DEADLINE_EXCEEDED));
		return;
	}
	if (finish_message(stream))
		stream_tell(stream, NET_CALL);
}

/* ---- a stream of messages ---- */

void
grpc_begin_requests(NetStream *stream)
{
	if (stream->call.deadline_ns <= stream->session->now_ns)
	{
		grpc_refuse(stream, GRPC_DEADLINE_EXCEEDED, status_text(RUSD_DEADLINE_EXCEEDED));
		return;
	}
	stream->requests = &stream->requests_room;
	stream_tell(stream, NET_CALL);
}

/* An end in the middle of a prefix is no error, because Go's library accepts it too. */
static void
end_of_requests(NetStream *stream)
{
	if (stream->prefix_have == GRPC_PREFIX_BYTES)
	{
		grpc_refuse(stream, GRPC_INTERNAL, "unexpected EOF");
		return;
	}
	stream->requests->asked = false;
	stream->requests->have_ended = true;
	stream_tell(stream, NET_HALF_CLOSED);
}

/*
 * Takes bytes for the message that the handler waits for.  The first *taken bytes of `data` were
 * used before.  Adds the number of bytes that are used now to *taken.
 */
static void
grpc_message_take_next(NetStream *stream, const uint8_t *data, size_t length, size_t *taken)
{
	while (*taken < length && stream->requests->asked && !stream->deaf && !stream->ticket.waits)
	{
		*taken += grpc_message_take_part(stream, data + *taken, length - *taken);
		if (!stream->message_complete || stream->deaf)
			continue;
		stream->requests->asked = false;
		if (finish_message(stream))
			stream_tell(stream, NET_MESSAGE);
	}
}

/* Keeps bytes that the handler has not asked for.  The stream's window limits them. */
static void
keep_ahead(NetStream *stream, const uint8_t *data, size_t length)
{
	Requests *requests = stream->requests;
	Buffer *ahead = &requests->ahead;

	if (requests->ahead_used > 0 && ahead->room - ahead->used < length)
	{
		ahead->used -= requests->ahead_used;
		memmove(ahead->data, ahead->data + requests->ahead_used, ahead->used);
		requests->ahead_used = 0;
	}
	if (!buffer_add(ahead, stream->session->budget, data, length, SIZE_MAX))
		refuse_memory(stream);
}

/* Continues the requested message with the bytes that are already buffered. */
static void
take_ahead(NetStream *stream)
{
	Requests *requests = stream->requests;
	Buffer *ahead = &requests->ahead;

	grpc_message_take_next(stream, ahead->data, ahead->used, &requests->ahead_used);
	if (requests->ahead_used == ahead->used)
	{
		buffer_free(ahead, stream->session->budget);
		requests->ahead_used = 0;
	}
	window_refill(stream);
	if (stream->remote_closed)
		grpc_remote_end(stream);
}

void
net_call_next_message(NetCall *call)
{
	NetStream *stream = (NetStream *) call;
	Requests *requests = stream->requests;

	if (requests == NULL || requests->asked || requests->have_ended || stream->deaf)
		return;
	/*
	 * The next message is complete already, and the handler will get the event NET_MESSAGE for it.
	 */
	if (stream->events & EVENT(NET_MESSAGE))
		return;
	if (stream->message_complete)
	{
		admission_release(stream->session, &stream->ticket);
		if (stream->message.room > MESSAGE_KEPT)
			buffer_free(&stream->message, stream->session->budget);
		stream->message.used = 0;
		stream->message_complete = false;
		stream->message_length = stream->message_have = 0;
		stream->prefix_have = 0;
		stream->call.message = (Bytes){NULL, 0};
	}
	requests->asked = true;
	take_ahead(stream);
}

/* ---- what h2.c calls ---- */

void
grpc_data(NetStream *stream, const uint8_t *data, size_t length)
{
	size_t taken = 0;

	if (likely(stream->requests == NULL))
	{
		take_one(stream, data, length);
		return;
	}
	grpc_message_take_next(stream, data, length, &taken);
	if (taken < length && !stream->deaf)
		keep_ahead(stream, data + taken, length - taken);
}

void
grpc_remote_end(NetStream *stream)
{
	stream->remote_closed = true;
	if (stream->deaf || stream->ticket.waits)
		return;
	if (likely(stream->requests == NULL))
		end_of_one(stream);
	else if (stream->requests->asked)
		end_of_requests(stream);
}

void
grpc_admitted(NetStream *stream)
{
	if (stream->requests != NULL)
		take_ahead(stream);
	else if (stream->remote_closed)
		grpc_remote_end(stream);
}

/*
 * h2_stream.c
 *	  The life of an HTTP/2 stream, and how many bytes a client may send on it.
 *
 * For backends.  A stream has one bit for each event that its handler must still get.  While any
 * bit is set, the stream stands in the list H2.due.  So an event costs no memory.  If a call ends
 * before any handler has it, its events vanish with it.  If a handler has the call, the stream
 * lives on after nghttp2 has ended it, until the handler has seen the end.
 *
 * Large messages come in one after the other.  On a stream of requests the client may send more
 * when the handler has taken messages.
 *
 * src/backend/net/h2_stream.c
 */
#include "rusd.h"

#include "net_int.h"

/* The window of every new stream (RFC 9113, 6.9.2).  The server announces no other size. */
#define WINDOW_FIRST 65535
/*
 * A window is opened again only when it has shrunk by this much.  This saves frames if messages are
 * small.
 */
#define REFILL_MIN (8 * 1024)

/* Enlarges the stream's window, so that the client may send this many bytes without waiting. */
static void
open_to(NetStream *stream, uint64_t bytes)
{
	nghttp2_session *ng = stream->session->h2.ng;
	int32_t open = nghttp2_session_get_stream_local_window_size(ng, stream->id);

	bytes = Min(bytes, (uint64_t) INT32_MAX);
	if (open >= 0 && bytes > (uint64_t) open)
		(void) nghttp2_submit_window_update(ng, NGHTTP2_FLAG_NONE, stream->id,
											(int32_t) bytes - open);
}

/* Returns the number of bytes in Requests.ahead that the handler has not asked for yet. */
static size_t
bytes_ahead(const NetStream *stream)
{
	const Requests *requests = stream->requests;

	return requests == NULL ? 0 : requests->ahead.used - requests->ahead_used;
}

/* ---- large messages ---- */

static bool
window_fits(const NetSession *session, uint32_t length)
{
	const H2 *h2 = &session->h2;

	return session->limits.large_max == 0 || h2->large_bytes == 0 ||
		   h2->large_bytes + length <= session->limits.large_max;
}

static void
open_for_message(NetStream *stream)
{
	stream->large_bytes = stream->message_length;
	stream->session->h2.large_bytes += stream->message_length;
	open_to(stream, (uint64_t) stream->message_length + WINDOW_FIRST - stream->message_have -
						bytes_ahead(stream));
}

/*
 * A large message may have to wait for its window.  If many of them came in at the same time, each
 * could use up a part of the memory, and none would ever be complete.  A message that waits may
 * still fill the first window of its stream.
 */
void
window_want(NetStream *stream)
{
	H2 *h2 = &stream->session->h2;

	stream->is_large = true;
	if (list_is_empty(&h2->large) && window_fits(stream->session, stream->message_length))
		open_for_message(stream);
	else
		list_append(&h2->large, &stream->large);
}

void
window_give(NetStream *stream)
{
	H2 *h2 = &stream->session->h2;

	list_remove(&stream->large);
	h2->large_bytes -= stream->large_bytes;
	stream->large_bytes = 0;
	stream->is_large = false;
	while (!list_is_empty(&h2->large))
	{
		NetStream *next = stream_of(h2->large.next, large);

		if (!window_fits(stream->session, next->message_length))
			break;
		list_remove(&next->large);
		if (!next->message_complete && !next->deaf)
			open_for_message(next);
	}
}

/* ---- streams of requests ---- */

void
window_refill(NetStream *stream)
{
	size_t ahead = bytes_ahead(stream);
	int32_t open = nghttp2_session_get_stream_local_window_size(stream->session->h2.ng, stream->id);

	if (open >= 0 && (size_t) open + ahead + REFILL_MIN <= WINDOW_FIRST)
		open_to(stream, WINDOW_FIRST - ahead);
}

/* How many ended streams are kept for reuse. */
#define FREE_STREAMS_MAX 256
#define USUAL_MESSAGE 1024

/* ---- memory ---- */

NetStream *
stream_create(NetSession *session, int32_t id)
{
	H2 *h2 = &session->h2;
	NetStream *stream;
	Arena arena;

	if (likely(h2->free_streams != NULL))
	{
		stream = stream_of(h2->free_streams, open);
		h2->free_streams = stream->open.next;
		h2->free_count--;
		arena = stream->call.arena;
		/* The processor fetches the room for the message, and the next stream, while the headers are read. */
		prefetch_bytes(arena.next, USUAL_MESSAGE);
		if (h2->free_streams != NULL)
			prefetch_bytes(stream_of(h2->free_streams, open), sizeof(*stream));
	}
	else
	{
		stream = mem_alloc_single(&session->mem, sizeof(*stream));
		if (stream == NULL)
			return NULL;
		arena_init(&arena, session->budget);
	}
	memset(stream, 0, offsetof(NetStream, refs));
	stream->call.arena = arena;
	stream->call.deadline_ns = UINT64_MAX;
	stream->session = session;
	stream->id = id;
	list_append(&h2->open, &stream->open);
	h2->open_count++;
	return stream;
}

static void
free_memory(NetSession *session, NetStream *stream)
{
	arena_destroy(&stream->call.arena);
	mem_free(&session->mem, stream);
}

void
stream_free_kept(NetSession *session)
{
	H2 *h2 = &session->h2;

	while (h2->free_count > 0)
	{
		NetStream *stream = stream_of(h2->free_streams, open);

		h2->free_streams = stream->open.next;
		h2->free_count--;
		free_memory(session, stream);
	}
}

/*
 * Frees a stream that neither nghttp2 nor a handler uses any more, or keeps its memory for reuse.
 */
static void
stream_free(NetStream *stream)
{
	NetSession *session = stream->session;
	H2 *h2 = &session->h2;

	if (stream->http != NULL)
		arena_destroy(&stream->http->arena);
	if (stream->requests != NULL)
		buffer_free(&stream->requests->ahead, session->budget);
	if (stream->message.room > 0)
		buffer_free(&stream->message, session->budget);
	for (int i = 0; i < stream->ref_count; i++)
		nghttp2_rcbuf_decref(stream->refs[i]);
	if (h2->free_count >= FREE_STREAMS_MAX)
	{
		free_memory(session, stream);
		return;
	}
	arena_reset(&stream->call.arena);
	stream->open.next = h2->free_streams;
	h2->free_streams = &stream->open;
	h2->free_count++;
}

/* ---- events ---- */

void
stream_tell(NetStream *stream, NetEventKind kind)
{
	if (stream->events == 0)
		list_append(&stream->session->h2.due, &stream->due);
	stream->events |= EVENT(kind);
}

bool
stream_next_event(NetSession *session, NetEvent *event)
{
	H2 *h2 = &session->h2;

	if (h2->gone != NULL)
	{
		stream_free(h2->gone);
		h2->gone = NULL;
	}
	while (!list_is_empty(&h2->due))
	{
		NetStream *stream = stream_of(h2->due.next, due);
		NetEventKind kind = (NetEventKind) __builtin_ctz(stream->events);

		stream->events &= (uint8_t) (stream->events - 1);
		if (stream->events == 0)
			list_remove(&stream->due);
		/* The call has ended, so its handler does not get this message any more. */
		if (unlikely(stream->deaf) && (kind == NET_MESSAGE || kind == NET_HALF_CLOSED))
			continue;
		stream->is_out = true;
		if (kind == NET_CLOSED || kind == NET_HTTP_CLOSED)
			h2->gone = stream;
		event->kind = kind;
		event->call = &stream->call;
		event->http = stream->http;
		return true;
	}
	return false;
}

/* ---- the end ---- */

void
stream_answer_is_whole(NetStream *stream)
{
	NetSource *source = stream->source;

	stream->deaf = true;
	stream->source = NULL;
	stream->reply = NULL;
	if (source != NULL)
		source->close(source);
}

void
stream_ended(NetStream *stream)
{
	H2 *h2 = &stream->session->h2;

	list_remove(&stream->open);
	h2->open_count--;
	if (h2->receiving == stream)
		h2->receiving = NULL;
	if (unlikely(stream->is_large))
		window_give(stream);
	stream->answered = true;
	stream->deferred = false;
	stream_answer_is_whole(stream);
	if (stream->is_out)
	{
		stream_tell(stream, stream->is_http ? NET_HTTP_CLOSED : NET_CLOSED);
		return;
	}
	if (stream->events != 0)
		list_remove(&stream->due);
	stream_free(stream);
}

void
stream_reset(NetStream *stream, uint32_t error_code)
{
	stream->answered = stream->deaf = true;
	(void) nghttp2_submit_rst_stream(stream->session->h2.ng, NGHTTP2_FLAG_NONE, stream->id,
									 error_code);
}

/*
 * link.c
 *	  gRPC streams over nghttp2, for both ends of a peer link and for clients.
 *
 * A peer link has one stream, whose events go to handlers.  A client has any number of calls, which
 * buffer their responses until it takes them.
 *
 * On a peer link, HTTP/2 never holds the sender back, because the receive windows are as large as
 * they can be.  A process that cannot take more messages stops reading its socket, and then TCP holds
 * the sender back.  A client keeps reading, to answer pings, so its calls have smaller windows.
 *
 * The queued messages of a stream lie in one buffer.  nghttp2 moves them into the output, in DATA
 * frames as large as the other side accepts.
 *
 * src/backend/network/net/link.c
 */
#include "rusd.h"

#include <nghttp2/nghttp2.h>
#include <stdarg.h>

#include "base/utils/match.h"
#include "base/utils/percent.h"
#include "h2_glitch.h"
#include "network/net/grpc_frame.h"
#include "network/net/link.h"

#define FRAME_HEADER_BYTES 9
/* The largest frame that is not DATA.  After a DATA frame, this much output must stay free. */
#define CONTROL_MAX (32 * 1024)
#define OUTPUT_BYTES (FRAME_MAX + 3 * CONTROL_MAX)
#define QUEUE_BYTES_MIN 4096
/* A larger send queue is freed whenever it becomes empty. */
#define QUEUE_KEPT (4 * 1024 * 1024)
#define WINDOW ((int32_t) 1 << 30)
/* Limits a call's unread responses.  Linux's default TCP buffers keep no more in flight. */
#define CALL_WINDOW (8 << 20)
/*
 * If more control frames than this wait, the connection ends, because the other side does not read
 * them.
 */
#define UNTAKEN_MAX 1000

#define FRAME_MAX (256 * 1024)
#define FIELD_TEXT_MAX 1024

typedef struct ByteQueue
{
	uint8_t *bytes;
	size_t begin;
	size_t end;
	size_t capacity;
} ByteQueue;

struct LinkCall
{
	NetLink *link;
	int32_t id; /* of the stream; 0 if there is none */
	ByteQueue queue;
	bool is_deferred; /* nghttp2 has found the queue empty, and must be told of new data */
	bool is_finished; /* the stream ends when the queue is empty */
	int http_status;
	GrpcCode grpc_code; /* -1 until there is a status */
	char *text;         /* the message of that status, or NULL */
	/* A link's own stream does not use the rest. */
	ByteQueue responses;
	size_t withheld; /* received bytes that still count against the window */
	bool has_ended;
	bool has_failed; /* the status is a local error */
	bool is_reset;
};

struct NetLink
{
	nghttp2_session *ng;
	NetLinkHandlers handlers;
	uint64_t answered; /* the number in the latest answer to a ping */
	uint32_t message_max;
	bool dials;
	bool is_established;
	const char *authority; /* set only by net_link_connect() */
	bool has_tls;
	LinkCall own;   /* the stream that the handlers serve */
	bool is_open;   /* on_open was called */
	bool has_ended; /* on_end was called */
	bool malformed;
	bool has_origin; /* the request comes from a web page, not from a member [net-10] */
	/* The fields of the header block that is being received. */
	NetLinkField fields[NET_LINK_FIELDS_MAX];
	char texts[NET_LINK_FIELDS_MAX][2][FIELD_TEXT_MAX];
	uint32_t field_count;
	char path[FIELD_TEXT_MAX];
	/* The message that is being received. */
	uint8_t prefix[GRPC_PREFIX_BYTES];
	uint32_t prefix_have;
	uint8_t *message;
	uint32_t message_length;
	uint32_t message_have;
	uint32_t message_capacity;
	uint8_t *output;
	size_t output_begin;
	size_t output_end;
};

/* Returns NULL for a stream that was refused, closed or replaced. */
static LinkCall *
call_of_stream(NetLink *link, int32_t id)
{
	if (id != 0 && id == link->own.id)
		return &link->own;
	return nghttp2_session_get_stream_user_data(link->ng, id);
}

static size_t
queue_length(const ByteQueue *queue)
{
	return queue->end - queue->begin;
}

/* Appends `length` bytes for the caller to fill.  Returns NULL if there is no memory. */
static uint8_t *
queue_extend(ByteQueue *queue, size_t length)
{
	size_t used = queue_length(queue);
	size_t capacity = Max(queue->capacity, (size_t) QUEUE_BYTES_MIN);

	Assert(length > 0);
	if (queue->end + length > queue->capacity)
	{
		uint8_t *grown;

		if (used > 0)
			memmove(queue->bytes, queue->bytes + queue->begin, used);
		queue->begin = 0;
		queue->end = used;
		while (capacity < used + length)
			capacity *= 2;
		grown = realloc(queue->bytes, capacity);
		if (grown == NULL)
			return NULL;
		queue->bytes = grown;
		queue->capacity = capacity;
	}
	queue->end += length;
	return queue->bytes + queue->end - length;
}

/* ---- sending ---- */

bool
net_link_has_partial(const NetLink *link)
{
	return link->prefix_have > 0;
}

size_t
net_link_unsent(const NetLink *link)
{
	return queue_length(&link->own.queue);
}

static void
resume_sending(LinkCall *call)
{
	if (call->is_deferred)
		(void) nghttp2_session_resume_data(call->link->ng, call->id);
	call->is_deferred = false;
}

/* Returns the space for a message behind its prefix, or NULL if there is no memory. */
static uint8_t *
append_message(LinkCall *call, size_t length)
{
	uint8_t *prefix = queue_extend(&call->queue, GRPC_PREFIX_BYTES + length);

	Assert(!call->is_finished && length <= UINT32_MAX);
	if (prefix == NULL)
		return NULL;
	grpc_prefix_put(prefix, 0, (uint32_t) length);
	resume_sending(call);
	return prefix + GRPC_PREFIX_BYTES;
}

Status
net_link_put(NetLink *link, const Bytes *parts, uint32_t count)
{
	size_t length = 0;
	uint8_t *at;

	for (uint32_t i = 0; i < count; i++)
		length += parts[i].length;
	at = append_message(&link->own, length);
	if (at == NULL)
		return RUSD_NO_MEMORY;
	for (uint32_t i = 0; i < count; i++)
		if (parts[i].length > 0)
			at = mempcpy(at, parts[i].data, parts[i].length);
	return RUSD_OK;
}

void
link_call_finish(LinkCall *call)
{
	call->is_finished = true;
	resume_sending(call);
}

void
net_link_finish(NetLink *link)
{
	link_call_finish(&link->own);
}

static ssize_t
link_send_read_length(nghttp2_session *ng, uint8_t type, int32_t stream_id, int32_t session_window,
					  int32_t stream_window, uint32_t frame_max, void *arg)
{
	size_t most = Min((size_t) Min(session_window, stream_window), (size_t) frame_max);

	(void) ng;
	(void) type;
	(void) stream_id;
	(void) arg;
	return (ssize_t) Min(most, (size_t) FRAME_MAX);
}

static ssize_t
read_queue(nghttp2_session *ng, int32_t stream_id, uint8_t *buffer, size_t length,
		   uint32_t *data_flags, nghttp2_data_source *source, void *arg)
{
	LinkCall *call = call_of_stream(arg, stream_id);
	size_t unsent = call != NULL ? queue_length(&call->queue) : 0;

	(void) ng;
	(void) buffer;
	(void) source;
	if (call == NULL || (call->is_finished && unsent <= length))
		*data_flags |= NGHTTP2_DATA_FLAG_EOF;
	else if (unsent == 0)
	{
		call->is_deferred = true;
		return NGHTTP2_ERR_DEFERRED;
	}
	if (unsent > 0)
		*data_flags |= NGHTTP2_DATA_FLAG_NO_COPY;
	return (ssize_t) Min(unsent, length);
}

/* Puts a DATA frame into the output, and copies its payload straight from the queue. */
static int
link_send_data(nghttp2_session *ng, nghttp2_frame *frame, const uint8_t *header, size_t length,
			   nghttp2_data_source *source, void *arg)
{
	NetLink *link = arg;
	LinkCall *call = call_of_stream(link, frame->hd.stream_id);
	ByteQueue *queue;

	(void) ng;
	(void) source;
	/* The call was closed while this frame waited for space in the output. */
	if (call == NULL)
		return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
	queue = &call->queue;
	Assert(length <= queue_length(queue));
	/* The output has no room left for this frame.  nghttp2 offers it again for the next output. */
	if (link->output_end + FRAME_HEADER_BYTES + length > OUTPUT_BYTES - CONTROL_MAX)
		return NGHTTP2_ERR_WOULDBLOCK;
	memcpy(link->output + link->output_end, header, FRAME_HEADER_BYTES);
	link->output_end += FRAME_HEADER_BYTES;
	memcpy(link->output + link->output_end, queue->bytes + queue->begin, length);
	link->output_end += length;
	queue->begin += length;
	if (queue->begin == queue->end)
	{
		queue->begin = queue->end = 0;
		if (queue->capacity > QUEUE_KEPT)
		{
			free(queue->bytes);
			*queue = (ByteQueue){.bytes = NULL};
		}
	}
	return 0;
}

Status
net_link_output(NetLink *link, Bytes *output)
{
	while (link->output_begin == 0 && OUTPUT_BYTES - link->output_end >= CONTROL_MAX)
	{
		const uint8_t *frame;
		ssize_t length = nghttp2_session_mem_send(link->ng, &frame);
		size_t before = link->output_end;

		if (length < 0)
			return RUSD_INVALID;
		if (length > 0)
		{
			if ((size_t) length > OUTPUT_BYTES - link->output_end)
				return RUSD_INVALID;
			memcpy(link->output + link->output_end, frame, (size_t) length);
			link->output_end += (size_t) length;
		}
		if (link->output_end == before)
			break;
	}
	*output = (Bytes){link->output + link->output_begin, link->output_end - link->output_begin};
	return RUSD_OK;
}

void
net_link_written(NetLink *link, size_t length)
{
	link->output_begin += length;
	if (link->output_begin == link->output_end)
		link->output_begin = link->output_end = 0;
}

/* ---- the results of calls ---- */

void
link_call_fail(LinkCall *call, GrpcCode code, const char *format, ...)
{
	va_list args;

	if (call->has_failed)
		return;
	call->has_failed = call->has_ended = true;
	call->is_reset = false;
	call->grpc_code = code;
	free(call->text);
	va_start(args, format);
	if (vasprintf(&call->text, format, args) < 0)
		call->text = NULL;
	va_end(args);
}

/* The server has ended the stream.  Without grpc-status, the code follows gRPC's specification. */
static void
call_end(LinkCall *call, uint32_t reset)
{
	int status = call->http_status;

	if (call->has_ended || call->grpc_code >= 0)
		call->has_ended = true;
	else if (status != 0 && status != 200)
		link_call_fail(call,
					   status == 400                                       ? GRPC_INTERNAL
					   : status == 401                                     ? GRPC_UNAUTHENTICATED
					   : status == 403                                     ? GRPC_PERMISSION_DENIED
					   : status == 404                                     ? GRPC_UNIMPLEMENTED
					   : status == 429 || (status >= 502 && status <= 504) ? GRPC_UNAVAILABLE
																		   : GRPC_UNKNOWN,
					   "%s returned HTTP status %d: it is a proxy or not an etcd API server",
					   call->link->authority, status);
	else
	{
		link_call_fail(call,
					   reset == NGHTTP2_REFUSED_STREAM        ? GRPC_UNAVAILABLE
					   : reset == NGHTTP2_CANCEL              ? GRPC_CANCELLED
					   : reset == NGHTTP2_ENHANCE_YOUR_CALM   ? GRPC_RESOURCE_EXHAUSTED
					   : reset == NGHTTP2_INADEQUATE_SECURITY ? GRPC_PERMISSION_DENIED
															  : GRPC_INTERNAL,
					   "stream ended by the server (%s)", nghttp2_http2_strerror(reset));
		/* The responses that came before the reset are valid. */
		call->has_failed = false;
		call->is_reset = true;
	}
}

/* Without a whole response to take, the window must stay open, because one may be larger. */
static int
call_open_window(LinkCall *call)
{
	size_t kept = link_call_has_response(call) ? queue_length(&call->responses) : 0;
	size_t released = call->withheld - Min(call->withheld, kept);

	call->withheld -= released;
	return call->id != 0 ? nghttp2_session_consume_stream(call->link->ng, call->id, released) : 0;
}

static void
call_buffer_data(LinkCall *call, const uint8_t *data, size_t length)
{
	size_t limit = GRPC_PREFIX_BYTES + (size_t) call->link->message_max;
	uint8_t *space;

	if (call->has_ended || length == 0)
		return;
	if (queue_length(&call->responses) + length > limit)
		link_call_fail(call, GRPC_RESOURCE_EXHAUSTED, "response is too long");
	else if ((space = queue_extend(&call->responses, length)) == NULL)
		link_call_fail(call, GRPC_RESOURCE_EXHAUSTED, "out of memory for the response");
	else
		memcpy(space, data, length);
}

/* ---- receiving ---- */

static int
link_on_begin_headers(nghttp2_session *ng, const nghttp2_frame *frame, void *arg)
{
	NetLink *link = arg;

	link->field_count = 0;
	if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
		return 0;
	if (link->own.id == 0)
	{
		link->own.id = frame->hd.stream_id;
		return 0;
	}
	return nghttp2_submit_rst_stream(ng, NGHTTP2_FLAG_NONE, frame->hd.stream_id,
									 NGHTTP2_REFUSED_STREAM) == 0
			   ? 0
			   : NGHTTP2_ERR_CALLBACK_FAILURE;
}

/*
 * Cuts a text that is too long.  That does no harm, because all texts that members send are short
 * enough.
 */
static void
keep_text(char *into, size_t size, const uint8_t *text, size_t length)
{
	length = Min(length, size - 1);
	memcpy(into, text, length);
	into[length] = '\0';
}

static int
link_on_header(nghttp2_session *ng, const nghttp2_frame *frame, const uint8_t *name,
			   size_t name_length, const uint8_t *value, size_t value_length, uint8_t flags,
			   void *arg)
{
	NetLink *link = arg;
	LinkCall *call = call_of_stream(link, frame->hd.stream_id);
	uint32_t n = link->field_count;

	(void) ng;
	(void) flags;
	if (call == NULL || call->has_ended)
		return 0;
	/* nghttp2 terminates each value with a NUL byte, and limits it to 64 KiB. */
	if (bytes_are((Bytes){name, name_length}, ":path"))
		keep_text(link->path, sizeof(link->path), value, value_length);
	else if (bytes_are((Bytes){name, name_length}, ":status"))
		call->http_status = atoi((const char *) value);
	else if (bytes_are((Bytes){name, name_length}, "origin"))
		link->has_origin = !link->dials;
	else if (bytes_are((Bytes){name, name_length}, "grpc-status"))
		call->grpc_code = atoi((const char *) value);
	else if (bytes_are((Bytes){name, name_length}, "grpc-message"))
	{
		free(call->text);
		call->text = calloc(1, value_length + 1);
		if (call->text != NULL)
			(void) percent_decode(value, value_length, call->text);
	}
	else if (call == &link->own && name_length > 0 && name[0] != ':' && n < NET_LINK_FIELDS_MAX)
	{
		keep_text(link->texts[n][0], FIELD_TEXT_MAX, name, name_length);
		keep_text(link->texts[n][1], FIELD_TEXT_MAX, value, value_length);
		link->fields[n] = (NetLinkField){link->texts[n][0], link->texts[n][1]};
		link->field_count++;
	}
	return 0;
}

static void
end_link(NetLink *link, GrpcCode code, const char *text)
{
	if (link->has_ended)
		return;
	link->has_ended = true;
	link->handlers.on_end(link->handlers.arg, code, text);
}

static void
headers_done(NetLink *link)
{
	if (link->own.grpc_code >= 0)
	{
		end_link(link, link->own.grpc_code, link->own.text != NULL ? link->own.text : "");
		return;
	}
	if (link->is_open)
		return;
	if (link->has_origin)
	{
		net_link_refuse(link, GRPC_PERMISSION_DENIED, "a peer link cannot have an Origin", NULL);
		return;
	}
	if (link->dials && link->own.http_status != 200)
	{
		end_link(link, GRPC_UNKNOWN, "response is not gRPC");
		return;
	}
	link->is_open = true;
	if (link->handlers.on_open != NULL)
		link->handlers.on_open(link->handlers.arg, link->dials ? NULL : link->path, link->fields,
							   link->field_count);
}

static int
link_on_frame_recv(nghttp2_session *ng, const nghttp2_frame *frame, void *arg)
{
	NetLink *link = arg;
	LinkCall *call = call_of_stream(link, frame->hd.stream_id);
	/* nghttp2 reports a stream as closed only when both sides have ended it. */
	bool is_last = (frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) &&
				   (frame->hd.flags & NGHTTP2_FLAG_END_STREAM);

	(void) ng;
	link->is_established |= frame->hd.type == NGHTTP2_SETTINGS;
	if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK))
		memcpy(&link->answered, frame->ping.opaque_data, sizeof(link->answered));
	if (frame->hd.type == NGHTTP2_GOAWAY)
		end_link(link, GRPC_UNAVAILABLE, "remote side sent GOAWAY");
	if (call == &link->own && frame->hd.type == NGHTTP2_HEADERS)
		headers_done(link);
	if (call == &link->own && is_last)
		end_link(link, GRPC_UNAVAILABLE, "remote side closed the stream");
	else if (call != NULL && is_last)
		call_end(call, NGHTTP2_NO_ERROR);
	return 0;
}

static bool
link_begin_message(NetLink *link)
{
	uint8_t *grown;

	link->message_length = grpc_prefix_length(link->prefix);
	link->message_have = 0;
	if (link->prefix[0] != 0 || link->message_length == 0)
		return false;
	if (link->message_length > link->message_max)
	{
		char text[64];

		snprintf(text, sizeof(text), "a message of %" PRIu32 " bytes is too long",
				 link->message_length);
		end_link(link, NET_LINK_TOO_LONG, text);
		return false;
	}
	if (link->message_length <= link->message_capacity)
		return true;
	grown = realloc(link->message, link->message_length);
	if (grown == NULL)
		return false;
	link->message = grown;
	link->message_capacity = link->message_length;
	return true;
}

static int
link_on_data_chunk(nghttp2_session *ng, uint8_t flags, int32_t stream_id, const uint8_t *data,
				   size_t length, void *arg)
{
	NetLink *link = arg;
	LinkCall *call = call_of_stream(link, stream_id);

	(void) flags;
	if (call != NULL && call != &link->own)
	{
		call_buffer_data(call, data, length);
		call->withheld += length;
		return nghttp2_session_consume_connection(ng, length) == 0 && call_open_window(call) == 0
				   ? 0
				   : NGHTTP2_ERR_CALLBACK_FAILURE;
	}
	if (nghttp2_session_consume(ng, stream_id, length) != 0)
		return NGHTTP2_ERR_CALLBACK_FAILURE;
	while (length > 0 && call == &link->own && !link->has_ended && !link->malformed)
	{
		size_t part;

		if (link->prefix_have < GRPC_PREFIX_BYTES)
		{
			part = Min(length, (size_t) (GRPC_PREFIX_BYTES - link->prefix_have));
			memcpy(link->prefix + link->prefix_have, data, part);
			link->prefix_have += (uint32_t) part;
			if (link->prefix_have == GRPC_PREFIX_BYTES)
				link->malformed = !link_begin_message(link);
		}
		else
		{
			part = Min(length, (size_t) (link->message_length - link->message_have));
			memcpy(link->message + link->message_have, data, part);
			link->message_have += (uint32_t) part;
			if (link->message_have == link->message_length)
			{
				link->prefix_have = 0;
				link->handlers.on_message(link->handlers.arg, link->message, link->message_length);
			}
		}
		data += part;
		length -= part;
	}
	return 0;
}

static int
link_on_stream_close(nghttp2_session *ng, int32_t stream_id, uint32_t error_code, void *arg)
{
	NetLink *link = arg;
	LinkCall *call = call_of_stream(link, stream_id);

	(void) ng;
	if (call == &link->own)
		end_link(link, GRPC_UNAVAILABLE, nghttp2_http2_strerror(error_code));
	else if (call != NULL)
	{
		call_end(call, error_code);
		call->id = 0;
	}
	return 0;
}

/* ---- the connection ---- */

static nghttp2_session_callbacks *
link_make_callbacks(void)
{
	nghttp2_session_callbacks *callbacks;

	if (nghttp2_session_callbacks_new(&callbacks) != 0)
		return NULL;
	nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, link_on_begin_headers);
	nghttp2_session_callbacks_set_on_header_callback(callbacks, link_on_header);
	nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, link_on_frame_recv);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, link_on_data_chunk);
	nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, link_on_stream_close);
	nghttp2_session_callbacks_set_send_data_callback(callbacks, link_send_data);
	nghttp2_session_callbacks_set_data_source_read_length_callback(callbacks,
																   link_send_read_length);
	return callbacks;
}

static Status
create(const NetLinkHandlers *handlers, uint32_t message_max, bool dials, NetLink **result)
{
	NetLink *link = calloc(1, sizeof(*link));
	nghttp2_session_callbacks *callbacks = link_make_callbacks();
	/* A server must not send the last entry, ENABLE_PUSH. */
	const nghttp2_settings_entry settings[] = {
		{NGHTTP2_SETTINGS_MAX_FRAME_SIZE, FRAME_MAX},
		{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, (uint32_t) WINDOW},
		{NGHTTP2_SETTINGS_ENABLE_PUSH, 0}};
	nghttp2_option *option = NULL;
	int made = NGHTTP2_ERR_NOMEM;

	if (link != NULL && (link->output = malloc(OUTPUT_BYTES)) != NULL && callbacks != NULL &&
		nghttp2_option_new(&option) == 0)
	{
		link->handlers = *handlers;
		link->message_max = message_max;
		link->dials = dials;
		link->own = (LinkCall){.link = link, .grpc_code = -1};
		h2_disable_glitch_limit(option);
		nghttp2_option_set_no_auto_window_update(option, 1);
		made = dials ? nghttp2_session_client_new2(&link->ng, callbacks, link, option)
					 : nghttp2_session_server_new2(&link->ng, callbacks, link, option);
	}
	nghttp2_option_del(option);
	nghttp2_session_callbacks_del(callbacks);
	if (made == 0)
		made = nghttp2_submit_settings(link->ng, NGHTTP2_FLAG_NONE, settings, dials ? 3 : 2);
	if (made == 0)
		made = nghttp2_session_set_local_window_size(link->ng, NGHTTP2_FLAG_NONE, 0, WINDOW);
	if (made == 0)
	{
		*result = link;
		return RUSD_OK;
	}
	if (link != NULL)
		net_link_destroy(link);
	return RUSD_NO_MEMORY;
}

static nghttp2_nv
field(const char *name, const char *value)
{
	return (nghttp2_nv){(uint8_t *) (uintptr_t) name, (uint8_t *) (uintptr_t) value, strlen(name),
						strlen(value), NGHTTP2_NV_FLAG_NONE};
}

/* Returns the ID of the new stream, or a negative error of nghttp2. */
static int32_t
submit_request(NetLink *link, const char *authority, const char *path, const NetLinkField *fields,
			   uint32_t count, LinkCall *call)
{
	nghttp2_nv headers[6 + NET_LINK_FIELDS_MAX] = {
		field(":method", "POST"),
		field(":scheme", link->has_tls ? "https" : "http"),
		field(":authority", authority),
		field(":path", path),
		field("content-type", "application/grpc"),
		field("te", "trailers")};
	nghttp2_data_provider provider = {.read_callback = read_queue};

	Check(link->dials && count <= NET_LINK_FIELDS_MAX);
	for (uint32_t i = 0; i < count; i++)
		headers[6 + i] = field(fields[i].name, fields[i].value);
	return nghttp2_submit_request(link->ng, NULL, headers, 6 + count, &provider, call);
}

static void
call_free_buffers(LinkCall *call)
{
	free(call->queue.bytes);
	free(call->responses.bytes);
	free(call->text);
}

Status
net_link_dial_again(NetLink *link, const char *authority, const char *path,
					const NetLinkField *fields, uint32_t count)
{
	if (nghttp2_session_check_request_allowed(link->ng) == 0)
		return RUSD_INVALID;
	link->is_open = link->has_ended = false;
	link->prefix_have = 0;
	call_free_buffers(&link->own);
	link->own = (LinkCall){.link = link, .grpc_code = -1};
	link->own.id = submit_request(link, authority, path, fields, count, NULL);
	return link->own.id < 0 ? RUSD_NO_MEMORY : RUSD_OK;
}

Status
net_link_dial(const char *authority, const char *path, const NetLinkField *fields, uint32_t count,
			  const NetLinkHandlers *handlers, uint32_t message_max, NetLink **result)
{
	NetLink *link;
	Status status = create(handlers, message_max, true, &link);

	if (status != RUSD_OK)
		return status;
	status = net_link_dial_again(link, authority, path, fields, count);
	if (status == RUSD_OK)
		*result = link;
	else
		net_link_destroy(link);
	return status;
}

Status
net_link_listen(const NetLinkHandlers *handlers, uint32_t message_max, NetLink **result)
{
	return create(handlers, message_max, false, result);
}

void
net_link_destroy(NetLink *link)
{
	nghttp2_session_del(link->ng);
	free(link->message);
	call_free_buffers(&link->own);
	free(link->output);
	free(link);
}

void
net_link_accept(NetLink *link, const NetLinkField *fields, uint32_t count)
{
	nghttp2_nv headers[2 + NET_LINK_FIELDS_MAX] = {field(":status", "200"),
												   field("content-type", "application/grpc")};
	nghttp2_data_provider provider = {.read_callback = read_queue};

	Check(count <= NET_LINK_FIELDS_MAX);
	for (uint32_t i = 0; i < count; i++)
		headers[2 + i] = field(fields[i].name, fields[i].value);
	if (nghttp2_submit_response(link->ng, link->own.id, headers, 2 + count, &provider) != 0)
		end_link(link, GRPC_UNKNOWN, "no memory");
}

void
net_link_refuse(NetLink *link, GrpcCode grpc_code, const char *text, const NetLinkField *extra)
{
	char code[8], encoded[FIELD_TEXT_MAX];
	nghttp2_nv headers[5] = {field(":status", link->has_origin ? "403" : "200"),
							 field("content-type", "application/grpc")};
	size_t length =
		grpc_message_encode(text, strlen(text), (uint8_t *) encoded, sizeof(encoded) - 1);

	encoded[length] = '\0';
	snprintf(code, sizeof(code), "%d", grpc_code);
	headers[2] = field("grpc-status", code);
	headers[3] = field("grpc-message", encoded);
	if (extra != NULL)
		headers[4] = field(extra->name, extra->value);
	(void) nghttp2_submit_response(link->ng, link->own.id, headers, extra != NULL ? 5 : 4, NULL);
	end_link(link, grpc_code, text);
}

uint32_t
net_link_end_fields(const NetLink *link, const NetLinkField **fields)
{
	*fields = link->fields;
	return link->field_count;
}

void
net_link_ping(NetLink *link, uint64_t number)
{
	uint8_t data[sizeof(number)];

	memcpy(data, &number, sizeof(number));
	(void) nghttp2_submit_ping(link->ng, NGHTTP2_FLAG_NONE, data);
}

uint64_t
net_link_answered(const NetLink *link)
{
	return link->answered;
}

Status
net_link_receive(NetLink *link, const uint8_t *data, size_t length)
{
	ssize_t taken = nghttp2_session_mem_recv(link->ng, data, length);

	if (taken == NGHTTP2_ERR_NOMEM)
		return RUSD_NO_MEMORY;
	/*
	 * nghttp2 limits how many acknowledgements are queued, but not how many resets.  A client's
	 * queue also holds the calls that wait for a free stream.
	 */
	if (link->authority == NULL && nghttp2_session_get_outbound_queue_size(link->ng) > UNTAKEN_MAX)
		return RUSD_INVALID;
	return taken < 0 || link->malformed ? RUSD_INVALID : RUSD_OK;
}

/* ---- concurrent calls ---- */

Status
net_link_connect(const char *authority, bool has_tls, uint32_t buffer_max, NetLink **result)
{
	Status status = create(&(NetLinkHandlers){0}, buffer_max, true, result);

	if (status != RUSD_OK)
		return status;
	(*result)->authority = authority;
	(*result)->has_tls = has_tls;
	(*result)->has_ended = true; /* there is no on_end() to call */
	return RUSD_OK;
}

bool
net_link_is_established(const NetLink *link)
{
	return link->is_established;
}

void
net_link_set_handlers(NetLink *link, const NetLinkHandlers *handlers, uint32_t message_max)
{
	link->handlers = *handlers;
	link->message_max = message_max;
	link->authority = NULL;
}

bool
net_link_is_closed(const NetLink *link)
{
	return !nghttp2_session_want_read(link->ng);
}

LinkCall *
link_call_open(NetLink *link, const char *path, const NetLinkField *fields, uint32_t count)
{
	const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, CALL_WINDOW};
	LinkCall *call;
	int32_t id;

	Assert(link->authority != NULL);
	/* Before its first call, the connection could still have become a peer link. */
	if ((nghttp2_session_get_next_stream_id(link->ng) == 1 &&
		 nghttp2_submit_settings(link->ng, NGHTTP2_FLAG_NONE, &window, 1) != 0) ||
		(call = malloc(sizeof(*call))) == NULL)
		return NULL;
	id = submit_request(link, link->authority, path, fields, count, call);
	*call = (LinkCall){.link = link, .id = Max(id, 0), .grpc_code = -1};
	if (id < 0)
		link_call_fail(call, GRPC_UNAVAILABLE, "HTTP/2: %s", nghttp2_strerror(id));
	return call;
}

uint8_t *
link_call_append(LinkCall *call, size_t length)
{
	bool fits = queue_length(&call->queue) + length <= INT32_MAX;
	uint8_t *space = fits ? append_message(call, length) : NULL;

	if (space == NULL)
		link_call_fail(call, GRPC_RESOURCE_EXHAUSTED, "request of %zu bytes is too large", length);
	return space;
}

bool
link_call_has_response(const LinkCall *call)
{
	const ByteQueue *queue = &call->responses;

	return !call->has_failed && queue_length(queue) >= GRPC_PREFIX_BYTES &&
		   queue_length(queue) - GRPC_PREFIX_BYTES >=
			   grpc_prefix_length(queue->bytes + queue->begin);
}

bool
link_call_next(LinkCall *call, Bytes *message)
{
	const uint8_t *prefix;

	if (!link_call_has_response(call))
		return false;
	prefix = call->responses.bytes + call->responses.begin;
	*message = (Bytes){prefix + GRPC_PREFIX_BYTES, grpc_prefix_length(prefix)};
	call->responses.begin += GRPC_PREFIX_BYTES + message->length;
	if (prefix[0] != 0)
		link_call_fail(call, GRPC_INTERNAL, "the response is compressed, which was not requested");
	else if (call_open_window(call) != 0)
		link_call_fail(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
	return prefix[0] == 0;
}

bool
link_call_ended(const LinkCall *call, LinkCallResult *result)
{
	if (call->has_ended)
		*result =
			(LinkCallResult){call->grpc_code, call->text != NULL ? call->text : "", call->is_reset};
	return call->has_ended;
}

void
link_call_close(LinkCall *call)
{
	if (call->id != 0)
	{
		(void) nghttp2_session_set_stream_user_data(call->link->ng, call->id, NULL);
		/* Without memory for the reset, the stream stays open until the connection closes. */
		(void) nghttp2_submit_rst_stream(call->link->ng, NGHTTP2_FLAG_NONE, call->id,
										 NGHTTP2_CANCEL);
	}
	call_free_buffers(call);
	free(call);
}

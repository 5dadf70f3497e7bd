/*
 * link.c
 *	  A connection between two members, both ends: one stream of messages.
 *
 * For the processes peer and transfer.  The link is one gRPC stream over nghttp2.  HTTP/2 never
 * holds the sender back, because the receive windows are as large as they can be.  A process that
 * cannot take more messages stops reading its socket, and then TCP holds the sender back.
 *
 * All queued messages lie in one buffer.  nghttp2 moves them into the output, in DATA frames as
 * large as the other side accepts.
 *
 * src/backend/network/net/link.c
 */
#include "rusd.h"

#include <nghttp2/nghttp2.h>

#include "network/net/grpc_frame.h"
#include "network/net/link.h"

#define FRAME_HEADER_BYTES 9
/* The largest frame that is not DATA.  After a DATA frame, this much output must stay free. */
#define CONTROL_MAX (32 * 1024)
#define OUTPUT_BYTES (FRAME_MAX + 3 * CONTROL_MAX)
#define QUEUE_KEPT (256 * 1024)
#define WINDOW ((int32_t) 1 << 30)
/*
 * If more control frames than this wait, the connection ends, because the other side does not read
 * them.
 */
#define UNTAKEN_MAX 1000
/* Status codes of gRPC. */
#define CODE_UNKNOWN 2
#define CODE_UNAVAILABLE 14

#define FRAME_MAX (256 * 1024)
#define FIELD_TEXT_MAX 1024

typedef struct ByteQueue
{
	uint8_t *bytes;
	size_t begin;
	size_t end;
	size_t capacity;
} ByteQueue;

struct NetLink
{
	nghttp2_session *ng;
	NetLinkHandlers handlers;
	uint64_t answered; /* the number in the latest answer to a ping */
	uint32_t message_max;
	bool dials;
	int32_t stream_id; /* the newest stream of this connection, or 0 if there is none yet */
	bool is_open;      /* on_open was called */
	bool has_ended;    /* on_end was called */
	bool malformed;
	/* The fields of the header block that is being received. */
	NetLinkField fields[NET_LINK_FIELDS_MAX];
	char texts[NET_LINK_FIELDS_MAX][2][FIELD_TEXT_MAX];
	uint32_t field_count;
	char path[FIELD_TEXT_MAX];
	char status[8];
	int grpc_code; /* the header grpc-status; -1 if it has not come */
	char grpc_message[FIELD_TEXT_MAX];
	/* The message that is being received. */
	uint8_t prefix[GRPC_PREFIX_BYTES];
	uint32_t prefix_have;
	uint8_t *message;
	uint32_t message_length;
	uint32_t message_have;
	uint32_t message_capacity;
	/*
	 * nghttp2 has found the queue empty, and reads it again only after
	 * nghttp2_session_resume_data().
	 */
	bool is_deferred;
	bool is_finished; /* the stream ends when the queue is empty */
	ByteQueue queue;
	uint8_t *output;
	size_t output_begin;
	size_t output_end;
};

size_t
net_link_unsent(const NetLink *link)
{
	return link->queue.end - link->queue.begin;
}

static bool
link_send_make_room(ByteQueue *queue, size_t length)
{
	size_t used = queue->end - queue->begin;
	size_t capacity = Max(queue->capacity, (size_t) QUEUE_KEPT);
	uint8_t *grown;

	if (queue->end + length <= queue->capacity)
		return true;
	if (used > 0)
		memmove(queue->bytes, queue->bytes + queue->begin, used);
	queue->begin = 0;
	queue->end = used;
	while (capacity < used + length)
		capacity *= 2;
	if (capacity == queue->capacity)
		return true;
	grown = realloc(queue->bytes, capacity);
	if (grown == NULL)
		return false;
	queue->bytes = grown;
	queue->capacity = capacity;
	return true;
}

/* Makes nghttp2 read from the queue again, after it has found the queue empty. */
static void
link_send_go_on(NetLink *link)
{
	if (!link->is_deferred)
		return;
	link->is_deferred = false;
	(void) nghttp2_session_resume_data(link->ng, link->stream_id);
}

Status
net_link_put(NetLink *link, const Bytes *parts, uint32_t count)
{
	ByteQueue *queue = &link->queue;
	size_t length = 0;

	for (uint32_t i = 0; i < count; i++)
		length += parts[i].length;
	if (!link_send_make_room(queue, GRPC_PREFIX_BYTES + length))
		return RUSD_NO_MEMORY;
	grpc_prefix_put(queue->bytes + queue->end, 0, (uint32_t) length);
	queue->end += GRPC_PREFIX_BYTES;
	for (uint32_t i = 0; i < count; i++)
	{
		if (parts[i].length > 0)
			memcpy(queue->bytes + queue->end, parts[i].data, parts[i].length);
		queue->end += parts[i].length;
	}
	link_send_go_on(link);
	return RUSD_OK;
}

void
net_link_finish(NetLink *link)
{
	link->is_finished = true;
	link_send_go_on(link);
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
	NetLink *link = arg;
	size_t unsent = net_link_unsent(link);

	(void) ng;
	(void) buffer;
	(void) source;
	if (stream_id != link->stream_id || (unsent == 0 && link->is_finished))
	{
		*data_flags |= NGHTTP2_DATA_FLAG_EOF;
		return 0;
	}
	if (unsent == 0)
	{
		link->is_deferred = true;
		return NGHTTP2_ERR_DEFERRED;
	}
	*data_flags |= NGHTTP2_DATA_FLAG_NO_COPY;
	return (ssize_t) Min(unsent, length);
}

/* Puts a DATA frame into the output, and copies its payload straight from the queue. */
static int
link_send_data(nghttp2_session *ng, nghttp2_frame *frame, const uint8_t *header, size_t length,
			   nghttp2_data_source *source, void *arg)
{
	NetLink *link = arg;
	ByteQueue *queue = &link->queue;

	(void) ng;
	(void) frame;
	(void) source;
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
		if (queue->capacity > 16 * (size_t) QUEUE_KEPT)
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

static int
link_on_begin_headers(nghttp2_session *ng, const nghttp2_frame *frame, void *arg)
{
	NetLink *link = arg;

	link->field_count = 0;
	if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
		return 0;
	if (link->stream_id == 0)
	{
		link->stream_id = frame->hd.stream_id;
		return 0;
	}
	return nghttp2_submit_rst_stream(ng, NGHTTP2_FLAG_NONE, frame->hd.stream_id,
									 NGHTTP2_REFUSED_STREAM) == 0
			   ? 0
			   : NGHTTP2_ERR_CALLBACK_FAILURE;
}

static bool
name_is(const uint8_t *name, size_t length, const char *want)
{
	return length == strlen(want) && memcmp(name, want, length) == 0;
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
	uint32_t n = link->field_count;

	(void) ng;
	(void) flags;
	if (frame->hd.stream_id != link->stream_id)
		return 0;
	if (name_is(name, name_length, ":path"))
		keep_text(link->path, sizeof(link->path), value, value_length);
	else if (name_is(name, name_length, ":status"))
		keep_text(link->status, sizeof(link->status), value, value_length);
	else if (name_is(name, name_length, "grpc-status"))
	{
		char code[8];

		keep_text(code, sizeof(code), value, value_length);
		link->grpc_code = atoi(code);
	}
	else if (name_is(name, name_length, "grpc-message"))
	{
		size_t length = Min(value_length, sizeof(link->grpc_message) - 1);

		link->grpc_message[grpc_message_decode(value, length, link->grpc_message)] = '\0';
	}
	else if (name_length > 0 && name[0] != ':' && n < NET_LINK_FIELDS_MAX)
	{
		keep_text(link->texts[n][0], FIELD_TEXT_MAX, name, name_length);
		keep_text(link->texts[n][1], FIELD_TEXT_MAX, value, value_length);
		link->fields[n] = (NetLinkField){link->texts[n][0], link->texts[n][1]};
		link->field_count++;
	}
	return 0;
}

static void
end_link(NetLink *link, int code, const char *text)
{
	if (link->has_ended)
		return;
	link->has_ended = true;
	link->handlers.on_end(link->handlers.arg, code, text);
}

static void
headers_done(NetLink *link)
{
	if (link->grpc_code >= 0)
	{
		end_link(link, link->grpc_code, link->grpc_message);
		return;
	}
	if (link->is_open)
		return;
	if (link->dials && strcmp(link->status, "200") != 0)
	{
		end_link(link, CODE_UNKNOWN, "response is not gRPC");
		return;
	}
	link->is_open = true;
	link->handlers.on_open(link->handlers.arg, link->dials ? NULL : link->path, link->fields,
						   link->field_count);
}

static int
link_on_frame_recv(nghttp2_session *ng, const nghttp2_frame *frame, void *arg)
{
	NetLink *link = arg;

	(void) ng;
	if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK))
		memcpy(&link->answered, frame->ping.opaque_data, sizeof(link->answered));
	if (frame->hd.type == NGHTTP2_GOAWAY)
		end_link(link, CODE_UNAVAILABLE, "remote side sent GOAWAY");
	if (frame->hd.stream_id != link->stream_id || frame->hd.stream_id == 0)
		return 0;
	if (frame->hd.type == NGHTTP2_HEADERS)
		headers_done(link);
	if ((frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) &&
		(frame->hd.flags & NGHTTP2_FLAG_END_STREAM))
		end_link(link, CODE_UNAVAILABLE, "remote side closed the stream");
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

	(void) ng;
	(void) flags;
	while (length > 0 && stream_id == link->stream_id && !link->has_ended && !link->malformed)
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

	(void) ng;
	if (stream_id == link->stream_id)
		end_link(link, CODE_UNAVAILABLE, nghttp2_http2_strerror(error_code));
	return 0;
}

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
	int made = NGHTTP2_ERR_NOMEM;

	if (link != NULL && (link->output = malloc(OUTPUT_BYTES)) != NULL && callbacks != NULL)
	{
		link->handlers = *handlers;
		link->message_max = message_max;
		link->dials = dials;
		link->grpc_code = -1;
		made = dials ? nghttp2_session_client_new(&link->ng, callbacks, link)
					 : nghttp2_session_server_new(&link->ng, callbacks, link);
	}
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

Status
net_link_dial_again(NetLink *link, const char *authority, const char *path,
					const NetLinkField *fields, uint32_t count)
{
	nghttp2_nv headers[6 + NET_LINK_FIELDS_MAX] = {field(":method", "POST"),
												   field(":scheme", "http"),
												   field(":authority", authority),
												   field(":path", path),
												   field("content-type", "application/grpc"),
												   field("te", "trailers")};
	nghttp2_data_provider provider = {.read_callback = read_queue};

	Check(link->dials && count <= NET_LINK_FIELDS_MAX);
	if (nghttp2_session_check_request_allowed(link->ng) == 0)
		return RUSD_INVALID;
	for (uint32_t i = 0; i < count; i++)
		headers[6 + i] = field(fields[i].name, fields[i].value);
	link->is_open = link->has_ended = link->is_finished = link->is_deferred = false;
	link->grpc_code = -1;
	link->prefix_have = 0;
	link->queue.begin = link->queue.end = 0;
	link->stream_id = nghttp2_submit_request(link->ng, NULL, headers, 6 + count, &provider, NULL);
	return link->stream_id < 0 ? RUSD_NO_MEMORY : RUSD_OK;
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
	free(link->queue.bytes);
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
	if (nghttp2_submit_response(link->ng, link->stream_id, headers, 2 + count, &provider) != 0)
		end_link(link, CODE_UNKNOWN, "no memory");
}

void
net_link_refuse(NetLink *link, int grpc_code, const char *text)
{
	char code[8], encoded[FIELD_TEXT_MAX];
	nghttp2_nv headers[4] = {field(":status", "200"), field("content-type", "application/grpc")};
	size_t length =
		grpc_message_encode(text, strlen(text), (uint8_t *) encoded, sizeof(encoded) - 1);

	encoded[length] = '\0';
	snprintf(code, sizeof(code), "%d", grpc_code);
	headers[2] = field("grpc-status", code);
	headers[3] = field("grpc-message", encoded);
	(void) nghttp2_submit_response(link->ng, link->stream_id, headers, 4, NULL);
	end_link(link, grpc_code, text);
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
	/* nghttp2 limits how many acknowledgements are queued, but not how many resets. */
	if (nghttp2_session_get_outbound_queue_size(link->ng) > UNTAKEN_MAX)
		return RUSD_INVALID;
	return taken < 0 || link->malformed ? RUSD_INVALID : RUSD_OK;
}

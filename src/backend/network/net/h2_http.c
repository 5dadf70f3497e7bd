/*
 * h2_http.c
 *	  Requests over HTTP/2 that are not gRPC.
 *
 * For backends.  With TLS, curl and browsers choose HTTP/2.  As in etcd, their requests go to the
 * same handlers as requests over HTTP/1.1.  An answer comes from memory or in pieces
 * (net_http_reply_pieces).
 *
 * src/backend/network/net/h2_http.c
 */
#include "rusd.h"

#include <ctype.h>

#include "net_int.h"

#define HEADERS_MAX 24

/* Returns Content-Length, or `max` if that is missing or unusable.  It is only an estimate. */
static uint32_t
expected_length(NetStream *stream, uint32_t max)
{
	Bytes text = h2_http_header(&(NetHttp){.call = &stream->call}, "content-length");
	uint64_t length = 0;

	for (size_t i = 0; i < text.length && isdigit(text.data[i]) && length <= max; i++)
		length = 10 * length + (uint64_t) (text.data[i] - '0');
	return length == 0 || length > max ? max : (uint32_t) length;
}

void
h2_http_data(NetStream *stream, const uint8_t *data, size_t length)
{
	uint32_t max = stream->session->limits.body_max;

	if (stream->deaf)
		return;
	if (stream->message_length == 0 &&
		stream->message.used + length >= Min(LARGE_REQUEST, stream->session->h2.stream_window))
	{
		stream->message_length = expected_length(stream, max);
		admission_request(stream->session, &stream->ticket, stream->message_length);
	}
	if (stream->message.used + length > max)
		stream_reset(stream, NGHTTP2_CANCEL);
	else if (!buffer_add(&stream->message, stream->session->budget, data, length, max))
		stream_reset(stream, NGHTTP2_ENHANCE_YOUR_CALM);
	stream->message_have = (uint32_t) stream->message.used;
}

/* Gives the complete request to its handler. */
void
h2_http_remote_end(NetStream *stream)
{
	NetHttp *http;

	stream->remote_closed = true;
	if (stream->deaf || stream->ticket.waits)
		return;
	http = arena_zalloc(&stream->call.arena, sizeof(*http));
	if (http == NULL)
	{
		stream_reset(stream, NGHTTP2_ENHANCE_YOUR_CALM);
		return;
	}
	http->method = stream->method_is_post ? "POST" : (const char *) stream->method.data;
	http->target = stream->call.path;
	http->body = (Bytes){stream->message.data, stream->message.used};
	http->call = &stream->call;
	http->secured = stream->session->limits.secured;
	arena_init(&http->arena, stream->session->budget);
	stream->http = http;
	stream_tell(stream, NET_HTTP);
}

static bool
add_header(nghttp2_nv *headers, size_t *count, char *name, char *value)
{
	if (*count == HEADERS_MAX)
		return false;
	headers[(*count)++] = (nghttp2_nv){.name = (uint8_t *) name,
									   .namelen = strlen(name),
									   .value = (uint8_t *) value,
									   .valuelen = strlen(value)};
	return true;
}

/* `lines` has the form "Name: value\r\n", and is cut into pieces in place. */
static void
h2_http_add_lines(nghttp2_nv *headers, size_t *count, char *lines)
{
	for (char *at = lines; *at != '\0';)
	{
		char *end = strstr(at, "\r\n"), *colon = strchr(at, ':');

		if (end == NULL || colon == NULL || colon > end)
			return;
		*end = *colon = '\0';
		for (char *c = at; c < colon; c++)
			*c = (char) tolower((unsigned char) *c);
		if (!add_header(headers, count, at, colon + 1 + strspn(colon + 1, " ")))
			return;
		at = end + 2;
	}
}

/*
 * Sends the headers of an answer.  `length` is the length of the body as a decimal string, or NULL
 * if the length is not known.
 */
static void
submit(NetStream *stream, int status, const char *lines, char *length, bool has_body)
{
	nghttp2_data_provider provider = {.source.ptr = stream, .read_callback = h2_read_reply};
	char code[8], date[HTTP_DATE_SIZE];
	nghttp2_nv headers[HEADERS_MAX];
	size_t count = 0, lines_length = strlen(lines);
	char *copy = arena_alloc(&stream->http->arena, lines_length + 1);

	if (copy == NULL)
	{
		stream_reset(stream, NGHTTP2_INTERNAL_ERROR); /* [net-11] */
		return;
	}
	memcpy(copy, lines, lines_length + 1);
	snprintf(code, sizeof(code), "%03d", status % 1000);
	http_date(date, sizeof(date));
	(void) add_header(headers, &count, (char *) (uintptr_t) ":status", code);
	(void) add_header(headers, &count, (char *) (uintptr_t) "date", date);
	if (length != NULL)
		(void) add_header(headers, &count, (char *) (uintptr_t) "content-length", length);
	h2_http_add_lines(headers, &count, copy);
	if (has_body)
		h2_begin_data(stream);
	if (nghttp2_submit_response(stream->session->h2.ng, stream->id, headers, count,
								has_body ? &provider : NULL) != 0)
		stream_reset(stream, NGHTTP2_INTERNAL_ERROR);
}

static bool
may_have_body(const NetHttp *http, int status)
{
	return status != 204 && status != 304 && strcmp(http->method, "HEAD") != 0;
}

void
h2_http_reply(NetHttp *http, int status, const char *lines, Bytes body)
{
	NetStream *stream = (NetStream *) http->call;
	uint8_t *copy;
	char length[24];

	if (stream->answered)
		return;
	copy = arena_alloc(&http->arena, body.length);
	stream->answered = true;
	if (copy == NULL)
	{
		stream_reset(stream, NGHTTP2_INTERNAL_ERROR); /* [net-11] */
		return;
	}
	if (body.length > 0)
		memcpy(copy, body.data, body.length);
	stream->reply = copy;
	stream->reply_left = body.length;
	stream->last_message = true;
	snprintf(length, sizeof(length), "%zu", body.length);
	submit(stream, status, lines, length, body.length > 0 && may_have_body(http, status));
}

/* ---- in pieces ---- */

void
h2_http_reply_pieces(NetHttp *http, NetSource *source)
{
	NetStream *stream = (NetStream *) http->call;

	if (stream->answered)
	{
		source->close(source);
		return;
	}
	stream->answered = stream->streaming = stream->head_due = true;
	stream->source = source;
	stream->session->h2.heads_due = true;
}

void
h2_http_resume(NetHttp *http)
{
	NetStream *stream = (NetStream *) http->call;

	if (!stream->head_due)
	{
		net_call_resume(http->call);
		return;
	}
	stream->deferred = false;
	stream->session->h2.heads_due = true;
}

static void
begin_pieces(NetStream *stream)
{
	NetHttp *http = stream->http;
	NetMessage piece = {0};
	Status status = stream->source->next(stream->source, NULL, 0, &piece);
	bool has_body = status == RUSD_OK;

	stream->deferred = status == RUSD_AGAIN;
	if (stream->deferred)
		return;
	stream->head_due = false;
	if (status != RUSD_OK && status != RUSD_END)
	{
		stream_reset(stream, NGHTTP2_INTERNAL_ERROR);
		return;
	}
	stream->reply_left = piece.length;
	stream->last_message = piece.last;
	submit(stream, http->status, http->headers, NULL,
		   has_body && may_have_body(http, http->status));
}

void
h2_http_begin_due(NetSession *session)
{
	const ListNode *open = &session->h2.open;

	session->h2.heads_due = false;
	for (ListNode *node = open->next; node != open; node = node->next)
	{
		NetStream *stream = stream_of(node, open);

		if (stream->head_due && !stream->deferred)
			begin_pieces(stream);
	}
}

/* ---- headers ---- */

static const char *const kept_names[] = {
	"content-length",  "grpc-metadata-token",     "grpc-metadata-authorization", "origin",
	"accept-encoding", "grpc-metadata-hasleader", "grpc-metadata-traceparent"};

void
h2_http_keep(NetStream *stream, nghttp2_vec name, nghttp2_vec value)
{
	for (size_t i = 0; i < lengthof(kept_names); i++)
	{
		HttpField *field;
		uint8_t *copy;

		if (strlen(kept_names[i]) != name.len || memcmp(kept_names[i], name.base, name.len) != 0)
			continue;
		field = arena_alloc(&stream->call.arena, sizeof(*field) + value.len);
		if (field == NULL)
		{
			stream_reset(stream, NGHTTP2_ENHANCE_YOUR_CALM);
			return;
		}
		copy = (uint8_t *) (field + 1);
		memcpy(copy, value.base, value.len);
		*field =
			(HttpField){.next = stream->fields, .name = kept_names[i], .value = {copy, value.len}};
		stream->fields = field;
	}
}

Bytes
h2_http_header(const NetHttp *http, const char *name)
{
	const NetStream *stream = (const NetStream *) http->call;
	Bytes found = {NULL, 0};

	if (strcmp(name, "authorization") == 0)
		return stream->authorization;
	if (strcmp(name, "content-type") == 0)
		return stream->content_type;
	if (strcmp(name, "grpc-timeout") == 0)
		return stream->timeout_text;
	if (strcmp(name, "host") == 0)
		return stream->authority;
	if (strcmp(name, "user-agent") == 0)
		return stream->call.user_agent;
	/* Newer fields stand first in the list, so the last match is the first field that came. */
	for (const HttpField *field = stream->fields; field != NULL; field = field->next)
		if (strcmp(name, field->name) == 0)
			found = field->value;
	return found;
}

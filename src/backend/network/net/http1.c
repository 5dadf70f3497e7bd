/*
 * http1.c
 *	  HTTP/1.1: takes the requests of a connection, one at a time, and the messages of a WebSocket.
 *
 * For backends.  Supports keep-alive, pipelining, bodies with a length or in chunks, HEAD, and
 * Expect: 100-continue.  A pipelined request waits until the one before it has ended.  If a
 * connection does not begin with a request line, it is closed without an answer.  Later errors are
 * answered with 400.
 *
 * src/backend/network/net/http1.c
 */
#include "rusd.h"

#include <openssl/evp.h>
#include <strings.h>

#include "base/utils/base64.h"
#include "http1.h"

/* ---- receiving a request --------------------------------------------------------------------- */

/*
 * Collects the head line by line and parses it when it is complete.  Takes the body piece by piece.
 * If something is too long or invalid, receiving ends, and http1->refusal has the answer that says
 * so.
 */

/* The longest head of a request.  Go's server has the same limit. */
#define HEAD_BYTES_MAX (1024 * 1024 + 4096)

#define HEAD_TOO_LARGE "431 Request Header Fields Too Large"
#define BODY_TOO_LARGE "413 Request Entity Too Large"
#define NO_MEMORY "503 Service Unavailable: out of memory"

static Status
http1_request_refuse(Http1 *http1, const char *refusal)
{
	http1->refusal = http1->session->end_reason = refusal;
	return RUSD_INVALID;
}

static void
http1_parse_next(Http1 *http1)
{
	http1->text.used = http1->line_start = http1->body.used = 0;
	http1->begun = http1->in_body = false;
}

/*
 * Checks a line of the head.  Returns RUSD_OK if the head has ended, and RUSD_AGAIN if more lines
 * follow.  An empty line before a request is skipped, because some clients send one after a body.
 */
static Status
http1_request_take_line(Http1 *http1)
{
	const char *line = (const char *) http1->text.data + http1->line_start;
	size_t length = http1->text.used - http1->line_start;
	bool is_empty = *line == '\n' || (length == 2 && *line == '\r');
	const char *refusal;

	if (http1->line_start > 0)
	{
		http1->line_start = http1->text.used;
		return is_empty ? RUSD_OK : RUSD_AGAIN;
	}
	if (is_empty && http1->line_seen)
	{
		http1_parse_next(http1);
		return RUSD_AGAIN;
	}
	refusal = http1_check_line(line, length);
	if (refusal != NULL)
		return http1_request_refuse(http1, refusal);
	http1->line_seen = true;
	http1->line_start = http1->text.used;
	return RUSD_AGAIN;
}

/* Collects the lines of the head.  Returns RUSD_OK if the head is complete. */
static Status
collect_head(Http1 *http1, Bytes *input)
{
	Status status = RUSD_AGAIN;

	while (input->length > 0 && status == RUSD_AGAIN)
	{
		const uint8_t *end = memchr(input->data, '\n', input->length);
		size_t part = end == NULL ? input->length : (size_t) (end - input->data) + 1;

		if (!http1->begun)
			http1->begun_ns = http1->session->now_ns;
		http1->begun = true;
		if (http1->text.used + part > HEAD_BYTES_MAX)
			return http1_request_refuse(http1, HEAD_TOO_LARGE);
		if (!buffer_add(&http1->text, http1->session->budget, input->data, part, SIZE_MAX))
			return http1_request_refuse(http1, NO_MEMORY);
		*input = (Bytes){input->data + part, input->length - part};
		if (end != NULL)
			status = http1_request_take_line(http1);
	}
	/*
	 * A request that begins with a control character is not HTTP, but for example TLS.  It is
	 * refused at once, because its line end may never come.
	 */
	if (!http1->line_seen && http1->text.used > 0 && http1->text.data[0] < ' ')
		return http1_request_refuse(http1, HTTP1_BAD_REQUEST);
	return status;
}

static Status
take_head(Http1 *http1)
{
	static const char go_on[] = "HTTP/1.1 100 Continue\r\n\r\n";
	Http1Head *head = &http1->head;
	const char *refusal = http1_parse_head((char *) http1->text.data, http1->text.used, head);

	http1->begun = false;
	if (refusal != NULL)
		return http1_request_refuse(http1, refusal);
	http1->request.method = head->method;
	http1->request.target = head->target;
	http1->keep_alive = head->keep_alive;
	http1->no_body = strcmp(head->method, "HEAD") == 0;
	http1->in_body = true;
	http1_body_begin(&http1->framing, head);
	if (head->length > http1->session->limits.body_max && !head->chunked)
		return http1_request_refuse(http1, BODY_TOO_LARGE);
	if (head->expects_continue && !http1_add_out(http1, go_on, sizeof(go_on) - 1))
		return http1_request_refuse(http1, NO_MEMORY);
	return RUSD_OK;
}

static Status
take_body(Http1 *http1, Bytes *input)
{
	uint64_t max = http1->head.chunked ? http1->session->limits.body_max : http1->head.length;
	Status status;

	do
	{
		Bytes content;

		status = http1_body_next(&http1->framing, input, &content);
		if (status == RUSD_INVALID)
			return http1_request_refuse(http1, HTTP1_BAD_REQUEST ": malformed chunked encoding");
		if (content.length > max - http1->body.used)
			return http1_request_refuse(http1, BODY_TOO_LARGE);
		if (http1->body.used <= LARGE_REQUEST && http1->body.used + content.length > LARGE_REQUEST)
			admission_request(http1->session, &http1->ticket, max);
		if (!buffer_add(&http1->body, http1->session->budget, content.data, content.length, max))
			return http1_request_refuse(http1, NO_MEMORY);
	} while (status == RUSD_AGAIN && input->length > 0);
	http1->request.body = (Bytes){http1->body.data, http1->body.used};
	return status;
}

/*
 * Parses bytes, and stops at the end of the request.  Sets *taken to the number of bytes that it
 * has parsed.  Returns RUSD_AGAIN if the request is not complete yet.  If the request is refused,
 * returns RUSD_INVALID and sets http1->refusal to the text of the answer.
 */
static Status
http1_parse(Http1 *http1, const uint8_t *data, size_t length, size_t *taken)
{
	Bytes input = {data, length};
	Status status = RUSD_OK;

	if (!http1->in_body)
	{
		status = collect_head(http1, &input);
		if (status == RUSD_OK)
			status = take_head(http1);
	}
	if (status == RUSD_OK)
		status = take_body(http1, &input);
	*taken = length - input.length;
	return status;
}

Bytes
http1_header(const NetHttp *http, const char *name)
{
	const Http1Head *head = &((const Http1 *) http)->head;

	if (strcmp(name, "host") == 0)
		return bytes_of_text(head->host);
	return http1_field(head->fields, name);
}

/* ---- messages of a WebSocket (RFC 6455) ------------------------------------------------------ */

/*
 * The handler asks for each message.  The bytes after that message are kept until
 * the handler asks for the next one.  Until then the client has to wait too.  http1_answer.c
 * writes the frames that are sent.
 */

#define KEY_BYTES 24 /* the base64 text of 16 bytes */
#define ACCEPT_SIZE 29
#define MASK_BYTES 4

#define RESERVED 0x70
#define MASKED 0x80
#define BINARY 2
#define CONTROL 8 /* the bit that all control frames have */
#define CLOSE 8
#define PING 9

/* Codes of a close frame, which tell the client why the connection is closed. */
#define GOING_AWAY 1001
#define PROTOCOL_ERROR 1002
#define TOO_LARGE 1009

/* ---- beginning ---- */

static bool
header_is(const NetHttp *http, const char *name, const char *wanted)
{
	Bytes value = http1_header(http, name);

	return value.length == strlen(wanted) &&
		   strncasecmp((const char *) value.data, wanted, value.length) == 0;
}

/* Sec-WebSocket-Accept proves to the client that the server has understood the request. */
static bool
accept_key(Bytes key, char accept[ACCEPT_SIZE])
{
	static const char known[] = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
	char text[KEY_BYTES + sizeof(known)];
	uint8_t digest[EVP_MAX_MD_SIZE];
	unsigned length;

	memcpy(text, key.data, KEY_BYTES);
	memcpy(text + KEY_BYTES, known, sizeof(known));
	if (EVP_Digest(text, sizeof(text) - 1, digest, &length, EVP_sha1(), NULL) != 1)
		return false;
	accept[base64_encode(digest, length, accept)] = '\0';
	return true;
}

bool
websocket_begin(NetHttp *http, const char *lines)
{
	Http1 *http1 = (Http1 *) http;
	Bytes key = http1_header(http, "sec-websocket-key");
	char head[160], accept[ACCEPT_SIZE];
	int length;

	if (http1->websocket.on || strcmp(http->method, "GET") != 0 || key.length != KEY_BYTES ||
		!header_is(http, "upgrade", "websocket") ||
		!header_is(http, "sec-websocket-version", "13") || !accept_key(key, accept))
		return false;
	length = snprintf(head, sizeof(head),
					  "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n"
					  "Connection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n",
					  accept);
	if (!http1_add_out(http1, head, (size_t) length) ||
		!http1_add_out(http1, lines, strlen(lines)) || !http1_add_out(http1, "\r\n", 2))
		return false;
	http1->websocket.on = http->is_websocket = http->ends_with_client = true;
	http1->keep_alive = false;
	http->method = "POST";
	websocket_next_message(http);
	return true;
}

/* ---- the end ---- */

/* If another frame is half sent, the close frame is left out. */
static void
say_goodbye(Http1 *http1, const uint8_t *data, size_t length)
{
	if (!http1->in_piece)
		(void) websocket_add_control(http1, CLOSE, data, length);
	http1_end_pieces(http1);
	http1->stop = true;
}

static void
close_with(Http1 *http1, unsigned code)
{
	const uint8_t data[] = {(uint8_t) (code >> 8), (uint8_t) code};

	say_goodbye(http1, data, sizeof(data));
}

/*
 * To be called when the node is stopping.  Closes the connection if its client has not sent a
 * message yet.
 */
static void
websocket_drain(Http1 *http1)
{
	if (!http1->websocket.has_begun)
		close_with(http1, GOING_AWAY);
}

/* ---- receiving ---- */

static uint8_t
websocket_kind_of(const WebSocket *websocket)
{
	return websocket->head[0] & 0x0f;
}

/*
 * Returns the length of the frame's head.  Until its first two bytes have come, returns 2, because
 * only they show the real length.
 */
static size_t
head_bytes(const WebSocket *websocket)
{
	uint8_t length = websocket->head[1] & (uint8_t) ~MASKED;

	if (websocket->head_used < 2)
		return 2;
	return 2 + MASK_BYTES +
		   (length == WEBSOCKET_LENGTH_16   ? 2
			: length == WEBSOCKET_LENGTH_64 ? 8
											: 0);
}

static uint64_t
payload_bytes(const WebSocket *websocket)
{
	size_t end = head_bytes(websocket) - MASK_BYTES;
	uint64_t length = 0;

	if (end == 2)
		return websocket->head[1] & (uint8_t) ~MASKED;
	for (size_t i = 2; i < end; i++)
		length = length << 8 | websocket->head[i];
	return length;
}

/* Returns 0 if the head is valid, otherwise the code for the close frame. */
static unsigned
begin_frame(Http1 *http1)
{
	WebSocket *websocket = &http1->websocket;
	uint8_t kind = websocket_kind_of(websocket);

	websocket->left = payload_bytes(websocket);
	websocket->taken = 0;
	websocket->in_frame = true;
	if ((websocket->head[0] & RESERVED) != 0 || (websocket->head[1] & MASKED) == 0)
		return PROTOCOL_ERROR;
	if ((kind & CONTROL) != 0)
		return kind <= WEBSOCKET_PONG && (websocket->head[0] & WEBSOCKET_FINAL) != 0 &&
					   websocket->left <= WEBSOCKET_CONTROL_MAX
				   ? 0
				   : PROTOCOL_ERROR;
	if (kind > BINARY || (kind == WEBSOCKET_CONTINUATION) != websocket->in_message)
		return PROTOCOL_ERROR;
	return websocket->left > http1->session->limits.body_max - http1->body.used ? TOO_LARGE : 0;
}

/*
 * Copies payload bytes to the message, or to `control` if the frame is a control frame.  Returns
 * the address of the copy, or NULL if there is no memory.
 */
static uint8_t *
websocket_room_for(Http1 *http1, const uint8_t *data, size_t length)
{
	WebSocket *websocket = &http1->websocket;

	if ((websocket_kind_of(websocket) & CONTROL) != 0)
		return memcpy(websocket->control + websocket->taken, data, length);
	if (!buffer_add(&http1->body, http1->session->budget, data, length,
					http1->session->limits.body_max))
		return NULL;
	return http1->body.data + http1->body.used - length;
}

static bool
take_payload(Http1 *http1, const uint8_t *data, size_t length)
{
	WebSocket *websocket = &http1->websocket;
	const uint8_t *mask = websocket->head + head_bytes(websocket) - MASK_BYTES;
	uint8_t *payload = websocket_room_for(http1, data, length);

	if (payload == NULL)
		return false;
	for (size_t i = 0; i < length; i++)
		payload[i] ^= mask[(websocket->taken + i) % MASK_BYTES];
	websocket->taken += length;
	websocket->left -= length;
	return true;
}

static void
end_frame(Http1 *http1)
{
	WebSocket *websocket = &http1->websocket;
	uint8_t kind = websocket_kind_of(websocket);

	websocket->in_frame = false;
	websocket->head_used = 0;
	if (kind == CLOSE)
		say_goodbye(http1, websocket->control, Min(websocket->taken, 2));
	else if (kind == PING)
	{
		/* If several pings wait, only the last one is answered. */
		memcpy(websocket->pong, websocket->control, websocket->taken);
		websocket->pong_length = (uint8_t) websocket->taken;
		websocket->pong_due = true;
	}
	else if (kind != WEBSOCKET_PONG)
	{
		websocket->in_message = (websocket->head[0] & WEBSOCKET_FINAL) == 0;
		if (!websocket->in_message)
		{
			/*
			 * The handler gets the first message as NET_HTTP, and each later one as
			 * NET_HTTP_MESSAGE.
			 */
			http1->request.body = (Bytes){http1->body.data, http1->body.used};
			websocket->is_wanted = false;
			if (websocket->has_begun)
				websocket->message_due = true;
			else
				http1->state = HTTP1_COMPLETE;
			websocket->has_begun = true;
		}
	}
}

/*
 * Takes bytes of WebSocket frames from the client.  Returns RUSD_END if the connection must be
 * closed when everything is sent.
 */
static Status
websocket_receive(Http1 *http1, const uint8_t *data, size_t length)
{
	WebSocket *websocket = &http1->websocket;

	while (length > 0 && !http1->stop && websocket->is_wanted)
	{
		size_t taken = 1;
		unsigned code = 0;

		if (websocket->in_frame)
		{
			taken = Min(length, websocket->left);
			if (!take_payload(http1, data, taken))
				return RUSD_NO_MEMORY;
		}
		else
		{
			websocket->head[websocket->head_used++] = *data;
			if (websocket->head_used == head_bytes(websocket))
				code = begin_frame(http1);
		}
		data += taken;
		length -= taken;
		if (code != 0)
			close_with(http1, code);
		else if (websocket->in_frame && websocket->left == 0)
			end_frame(http1);
	}
	if (http1->stop)
		return RUSD_END;
	return buffer_add(&http1->held, http1->session->budget, data, length, SIZE_MAX)
			   ? RUSD_OK
			   : RUSD_NO_MEMORY;
}

void
websocket_next_message(NetHttp *http)
{
	Http1 *http1 = (Http1 *) http;
	MemoryBudget *budget = http1->session->budget;
	Buffer held = http1->held;
	Status status;

	/* The handler has asked before, and http1->body has the next message or a part of it. */
	if (http1->websocket.is_wanted || http1->websocket.message_due)
		return;
	buffer_free(&http1->body, budget);
	http->body = (Bytes){NULL, 0};
	http1->held = (Buffer){0};
	http1->websocket.is_wanted = true;
	status = websocket_receive(http1, held.data, held.used);
	buffer_free(&held, budget);
	if (status != RUSD_OK)
		http1->session->ended = http1->stop = true;
}

/* ---- the requests of a connection ------------------------------------------------------------- */

#define HEADER_TIMEOUT_NS (300 * NS_PER_SECOND)
#define HELD_MAX (64 * 1024)

/* Frees what belongs to one request, after its handler has finished with it. */
static void
free_request(Http1 *http1)
{
	MemoryBudget *budget = http1->session->budget;

	http1->state = HTTP1_RECEIVING;
	admission_release(http1->session, &http1->ticket);
	arena_reset(&http1->request.arena);
	http1->request.user = NULL;
	http1->request.body = (Bytes){NULL, 0};
	http1->request.ends_with_client = false;
	http1->answered = false;
	buffer_free(&http1->body, budget);
	buffer_free(&http1->text, budget);
	buffer_free(&http1->out, budget);
	http1->out_sent = 0;
}

/* Parses the bytes up to the end of one request.  Keeps the rest in http1->held. */
static Status
http1_take_bytes(Http1 *http1, const uint8_t *data, size_t length)
{
	size_t taken;

	switch (http1_parse(http1, data, length, &taken))
	{
		case RUSD_AGAIN:
			return RUSD_OK;
		case RUSD_OK:
			break;
		default:
			if (!http1->line_seen)
				return RUSD_INVALID;
			http1_refuse(http1, http1->refusal);
			return RUSD_END;
	}
	if (taken < length &&
		!buffer_add(&http1->held, http1->session->budget, data + taken, length - taken, SIZE_MAX))
		return RUSD_NO_MEMORY;
	http1->state = HTTP1_COMPLETE;
	return RUSD_OK;
}

/* The request has ended.  Begins the next one with the bytes in http1->held. */
static void
http1_begin_next(Http1 *http1)
{
	Buffer held = http1->held;
	Status status;

	free_request(http1);
	http1_parse_next(http1);
	if (held.used == 0 || http1->stop)
		return;
	http1->held = (Buffer){0};
	status = http1_take_bytes(http1, held.data, held.used);
	buffer_free(&held, http1->session->budget);
	if (status != RUSD_OK)
	{
		http1->session->ended = true;
		http1->stop = true;
	}
}

bool
http1_next_event(NetSession *session, NetEvent *event)
{
	Http1 *http1 = session->http1;

	if (http1->state == HTTP1_GONE)
		http1_begin_next(http1);
	if (http1->state == HTTP1_OUT && http1->websocket.message_due)
	{
		http1->websocket.message_due = false;
		*event = (NetEvent){.kind = NET_HTTP_MESSAGE, .http = &http1->request};
		return true;
	}
	if ((http1->state != HTTP1_COMPLETE || http1->ticket.waits) && http1->state != HTTP1_OVER)
		return false;
	*event = (NetEvent){.kind = http1->state == HTTP1_COMPLETE ? NET_HTTP : NET_HTTP_CLOSED,
						.http = &http1->request};
	http1->state++;
	return true;
}

/* ---- sessions ---- */

Status
http1_begin(NetSession *session)
{
	Http1 *http1 = mem_alloc(&session->mem, sizeof(*http1));

	if (http1 == NULL)
		return RUSD_NO_MEMORY;
	memset(http1, 0, sizeof(*http1));
	http1->session = session;
	http1->request.secured = session->limits.secured;
	arena_init(&http1->request.arena, session->budget);
	session->http1 = http1;
	return RUSD_OK;
}

void
http1_close(NetSession *session)
{
	Http1 *http1 = session->http1;

	http1->stop = true;
	/*
	 * Only a handler that has seen the request needs an event for its end (HTTP1_OVER).  In the
	 * state HTTP1_COMPLETE the handler has not seen the request yet.  The handler of a WebSocket
	 * always needs the event, because it has already seen the request that opened the WebSocket.
	 */
	if (http1->state == HTTP1_COMPLETE && !http1->websocket.on)
		http1->state = HTTP1_RECEIVING;
	else if (http1->state == HTTP1_OUT || http1->state == HTTP1_COMPLETE)
		http1->state = HTTP1_OVER;
	http1_end_pieces(http1);
}

void
http1_destroy(NetSession *session)
{
	Http1 *http1 = session->http1;

	free_request(http1);
	buffer_free(&http1->held, session->budget);
	arena_destroy(&http1->request.arena);
	mem_free(&session->mem, http1);
	session->http1 = NULL;
}

static bool
in_request(const Http1 *http1)
{
	return http1->state != HTTP1_RECEIVING || http1->answered;
}

Status
http1_receive(NetSession *session, const uint8_t *data, size_t length)
{
	Http1 *http1 = session->http1;

	if (http1->stop)
		return RUSD_END;
	if (http1->websocket.on)
		return websocket_receive(http1, data, length);
	if (in_request(http1))
	{
		/*
		 * These bytes belong to the next request, and wait until this one is answered.  HELD_MAX
		 * limits a caller that reads although net_session_wants_read() returns false.
		 */
		if (http1->held.used > 0 && http1->held.used + length > HELD_MAX)
			return RUSD_INVALID;
		return buffer_add(&http1->held, session->budget, data, length, SIZE_MAX) ? RUSD_OK
																				 : RUSD_NO_MEMORY;
	}
	return http1_take_bytes(http1, data, length);
}

bool
http1_wants_read(const NetSession *session)
{
	return !session->http1->stop && session->http1->held.used == 0 && !session->http1->ticket.waits;
}

size_t
http1_send(NetSession *session, uint8_t *buffer, size_t max)
{
	Http1 *http1 = session->http1;
	size_t given = http1_give(http1, buffer, max);

	(void) admission_next(session);
	if (http1->state == HTTP1_OUT && http1->answered && http1->source == NULL &&
		http1->out_sent == http1->out.used && !http1->stop)
		http1->state = HTTP1_OVER;
	return given;
}

uint64_t
http1_timers(NetSession *session)
{
	Http1 *http1 = session->http1;

	if (!http1->begun || http1->stop)
		return UINT64_MAX;
	if (session->now_ns - http1->begun_ns < HEADER_TIMEOUT_NS)
		return http1->begun_ns + HEADER_TIMEOUT_NS;
	session->end_reason = "timed out reading request headers";
	session->ended = http1->stop = true;
	return UINT64_MAX;
}

bool
http1_is_done(const NetSession *session)
{
	const Http1 *http1 = session->http1;

	if (http1->out_sent < http1->out.used)
		return false;
	return http1->stop || (!in_request(http1) && (session->draining || session->ended));
}

/*
 * An answer that is already complete in memory is still sent to a client that has closed its side.
 */
bool
http1_needs_client(const NetSession *session)
{
	const Http1 *http1 = session->http1;
	bool is_whole = http1->answered && http1->source == NULL;

	return http1->state == HTTP1_OUT && http1->request.ends_with_client && !is_whole;
}

bool
http1_eof(NetSession *session)
{
	const Http1 *http1 = session->http1;

	if (http1_needs_client(session))
		return false;
	return in_request(http1) || http1->out_sent < http1->out.used;
}

void
http1_drain(NetSession *session)
{
	session->http1->keep_alive = false;
	if (session->http1->websocket.on)
		websocket_drain(session->http1);
}

void
http1_cut(NetSession *session)
{
	session->http1->stop = true;
	session->http1->out_sent = session->http1->out.used;
	http1_end_pieces(session->http1);
}

uint32_t
http1_requests(const NetSession *session)
{
	return in_request(session->http1);
}

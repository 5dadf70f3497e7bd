/*
 * http1_answer.c
 *	  HTTP/1.1: sends answers, from memory, in pieces, or as messages of a WebSocket.
 *
 * For backends.  Http1.out has the status line, the headers, and the body if it comes from memory.
 * A body in pieces is written straight into the buffer that is sent.  Each piece is exactly one
 * chunk, because some clients take each chunk for a document.
 *
 * src/backend/network/net/http1_answer.c
 */
#include "rusd.h"

#include <time.h>

#include "base/port/clock.h"
#include "http1.h"
#include "net_int.h"

void
http_date(char *text, size_t size)
{
	static const char days[][4] = {"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
	static const char months[][4] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
									 "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
	time_t now = (time_t) (clock_os.wall_ns(&clock_os) / 1000000000u);
	struct tm tm;

	gmtime_r(&now, &tm);
	snprintf(text, size, "%s, %02d %s %d %02d:%02d:%02d GMT", days[tm.tm_wday % 7], tm.tm_mday,
			 months[tm.tm_mon % 12], tm.tm_year + 1900, tm.tm_hour, tm.tm_min, tm.tm_sec);
}

/* ---- frames of a WebSocket (RFC 6455) ---- */

/*
 * Each piece of an answer is one frame.  It is also a whole message, unless the
 * piece says that the next one continues it (goes_on).
 */

static size_t
write_head(uint8_t first, uint64_t length, uint8_t *buffer)
{
	size_t bytes = length < WEBSOCKET_LENGTH_16 ? 0 : length <= UINT16_MAX ? 2 : 8;

	buffer[0] = first;
	buffer[1] = bytes == 0   ? (uint8_t) length
				: bytes == 2 ? WEBSOCKET_LENGTH_16
							 : WEBSOCKET_LENGTH_64;
	for (size_t i = 0; i < bytes; i++)
		buffer[2 + i] = (uint8_t) (length >> 8 * (bytes - 1 - i));
	return 2 + bytes;
}

/* Writes the head of a frame for a piece of the answer: at most ten bytes. */
static size_t
websocket_piece_head(Http1 *http1, const NetMessage *piece, uint8_t *buffer)
{
	uint8_t kind = http1->websocket.in_parts ? WEBSOCKET_CONTINUATION : WEBSOCKET_TEXT;

	http1->websocket.in_parts = piece->goes_on;
	return write_head(piece->goes_on ? kind : WEBSOCKET_FINAL | kind, piece->length, buffer);
}

bool
websocket_add_control(Http1 *http1, uint8_t kind, const uint8_t *data, size_t length)
{
	uint8_t frame[2 + WEBSOCKET_CONTROL_MAX];
	size_t used = write_head(WEBSOCKET_FINAL | kind, length, frame);

	memcpy(frame + used, data, length);
	/*
	 * A connection may send any number of control frames, so the memory of those that were sent is
	 * used again.
	 */
	if (http1->out_sent == http1->out.used)
		http1->out_sent = http1->out.used = 0;
	return buffer_add(&http1->out, http1->session->budget, frame, used + length, SIZE_MAX);
}

/* Answers the client's last ping, unless a frame of the answer is being sent. */
static void
websocket_give_pong(Http1 *http1)
{
	WebSocket *websocket = &http1->websocket;

	if (!websocket->pong_due || http1->in_piece)
		return;
	websocket->pong_due = false;
	(void) websocket_add_control(http1, WEBSOCKET_PONG, websocket->pong, websocket->pong_length);
}

/* ---- answers ---- */

#define CHUNK_HEAD_MAX 10 /* "7fffffff\r\n" */
#define CHUNK_END "\r\n"
#define CHUNK_END_BYTES (sizeof(CHUNK_END) - 1)
#define LAST_CHUNK "0\r\n\r\n"
/* A piece of the body is begun or continued only if the buffer has room for this many bytes. */
#define PIECE_ROOM_MIN 64
/* A head and a short body may use the reserve [net-11]. */
#define RESERVED_OUT_MAX 4096

/*
 * Returns the reason phrase of a status code.  The list has all status codes that this server uses.
 */
static const char *
reason_phrase(int status)
{
	static const struct
	{
		int status;
		const char *phrase;
	} phrases[] = {
		{200, "OK"},
		{307, "Temporary Redirect"},
		{400, "Bad Request"},
		{401, "Unauthorized"},
		{403, "Forbidden"},
		{404, "Not Found"},
		{405, "Method Not Allowed"},
		{409, "Conflict"},
		{413, "Request Entity Too Large"},
		{417, "Expectation Failed"},
		{421, "Misdirected Request"},
		{429, "Too Many Requests"},
		{431, "Request Header Fields Too Large"},
		{499, "Client Closed Request"},
		{500, "Internal Server Error"},
		{501, "Not Implemented"},
		{503, "Service Unavailable"},
		{504, "Gateway Timeout"},
		{505, "HTTP Version Not Supported"},
	};

	for (size_t i = 0; i < lengthof(phrases); i++)
		if (phrases[i].status == status)
			return phrases[i].phrase;
	return "Unknown";
}

bool
http1_add_out(Http1 *http1, const void *data, size_t length)
{
	MemoryBudget *budget = http1->session->budget;

	return buffer_add(&http1->out, budget, data, length, SIZE_MAX) ||
		   (budget->reserve != NULL && http1->out.used + length <= RESERVED_OUT_MAX &&
			buffer_add(&http1->out, budget->reserve, data, length, RESERVED_OUT_MAX));
}

/* [net-11] Replaces a response that has not begun by an error, and closes the connection. */
static void
http1_answer_give_up(Http1 *http1)
{
	static const char failure[] =
		"HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

	http1_end_pieces(http1);
	http1->out.used = http1->out_sent;
	http1->stop = true;
	if (!http1->websocket.on)
		(void) http1_add_out(http1, failure, sizeof(failure) - 1);
}

static bool
has_no_body(const Http1 *http1, int status)
{
	return http1->no_body || status == 204 || status == 304;
}

/*
 * Adds the status line and the headers.  `framing` is the header that says where the body ends, or
 * "".
 */
static bool
add_head(Http1 *http1, int status, const char *framing, const char *headers)
{
	char head[512], date[HTTP_DATE_SIZE];
	const char *connection = "";
	int length;

	if (!http1->keep_alive)
		connection = "Connection: close\r\n";
	else if (http1->head.minor == 0)
		connection = "Connection: keep-alive\r\n";
	http_date(date, sizeof(date));
	length = snprintf(head, sizeof(head), "HTTP/1.1 %d %s\r\nDate: %s\r\n%s%s", status,
					  reason_phrase(status), date, framing, connection);
	return http1_add_out(http1, head, (size_t) length) &&
		   http1_add_out(http1, headers, strlen(headers)) && http1_add_out(http1, "\r\n", 2);
}

static void
http1_answer_answer(Http1 *http1, int status, const char *headers, Bytes body)
{
	char framing[40] = "";

	if (status != 204 && status != 304)
		snprintf(framing, sizeof(framing), "Content-Length: %zu\r\n", body.length);
	http1->answered = true;
	http1->stop |= !http1->keep_alive;
	if (!add_head(http1, status, framing, headers) ||
		(!has_no_body(http1, status) && !http1_add_out(http1, body.data, body.length)))
		http1_answer_give_up(http1);
}

void
http1_refuse(Http1 *http1, const char *refusal)
{
	/* Send the body even if the request was a HEAD: its method may not be known yet. */
	http1->keep_alive = http1->no_body = false;
	http1_answer_answer(http1, atoi(refusal), "Content-Type: text/plain; charset=utf-8\r\n",
						bytes_of_text(refusal));
}

void
http1_reply(NetHttp *http, int status, const char *lines, Bytes body)
{
	Http1 *http1 = (Http1 *) http;

	if (http1->answered || http1->stop)
		return;
	if (http1->session->draining)
		http1->keep_alive = false;
	if (http1->websocket.on)
	{
		/* Answers with a single WebSocket message, and ends the connection. */
		NetMessage message = {.length = body.length};
		uint8_t head[CHUNK_HEAD_MAX];

		message.length -= body.length > 0 && body.data[body.length - 1] == '\n';
		http1->answered = http1->stop = true;
		if (!http1_add_out(http1, head, websocket_piece_head(http1, &message, head)) ||
			!http1_add_out(http1, body.data, message.length))
			http1_answer_give_up(http1);
	}
	else
		http1_answer_answer(http1, status, lines, body);
}

/* ---- a body in pieces ---- */

void
http1_reply_pieces(NetHttp *http, NetSource *source)
{
	Http1 *http1 = (Http1 *) http;

	if (http1->answered || http1->stop)
	{
		source->close(source);
		return;
	}
	http1->answered = true;
	http1->source = source;
	http1->waits = http1->head_made = http1->in_piece = http1->last_piece = false;
	/* A client of HTTP/1.0 knows no chunks: the end of the connection ends the body. */
	http1->chunked = http1->head.minor > 0 && !http1->websocket.on;
}

void
http1_resume(NetHttp *http)
{
	((Http1 *) http)->waits = false;
}

void
http1_end_pieces(Http1 *http1)
{
	NetSource *source = http1->source;

	http1->source = NULL;
	if (source != NULL)
		source->close(source);
}

/*
 * Ends the answer without the mark that stands at the end of a body.  So the client notices that a
 * part is missing.
 */
static size_t
break_off(Http1 *http1)
{
	http1_end_pieces(http1);
	http1->stop = true;
	return 0;
}

static void
make_head(Http1 *http1)
{
	NetHttp *request = &http1->request;

	http1->head_made = true;
	if (http1->websocket.on)
		return;
	http1->keep_alive = http1->keep_alive && http1->chunked && !http1->session->draining;
	if (!add_head(http1, request->status, http1->chunked ? "Transfer-Encoding: chunked\r\n" : "",
				  request->headers))
		http1_answer_give_up(http1);
	else if (has_no_body(http1, request->status))
	{
		http1_end_pieces(http1);
		http1->stop = !http1->keep_alive;
	}
}

static size_t
end_body(Http1 *http1, uint8_t *buffer)
{
	size_t length = http1->chunked ? sizeof(LAST_CHUNK) - 1 : 0;

	memcpy(buffer, LAST_CHUNK, length);
	http1_end_pieces(http1);
	http1->stop = !http1->keep_alive;
	return length;
}

/* Writes the length of a chunk, or the head of a WebSocket frame: at most CHUNK_HEAD_MAX bytes. */
static size_t
piece_head(Http1 *http1, const NetMessage *piece, uint8_t *buffer)
{
	char head[CHUNK_HEAD_MAX + 1];
	size_t used;

	Check(piece->length > 0 && piece->length <= INT32_MAX);
	if (http1->websocket.on)
		return websocket_piece_head(http1, piece, buffer);
	if (!http1->chunked)
		return 0;
	used = (size_t) snprintf(head, sizeof(head), "%x\r\n", (unsigned) piece->length);
	memcpy(buffer, head, used);
	return used;
}

static size_t
end_piece(Http1 *http1, uint8_t *buffer)
{
	http1->in_piece = false;
	if (!http1->chunked)
		return 0;
	memcpy(buffer, CHUNK_END, CHUNK_END_BYTES);
	return CHUNK_END_BYTES;
}

/*
 * The length of a piece stands before the piece, but is known only when the source has written it.
 * So room is left for the length, and the piece is moved directly behind the length afterwards.
 */
static size_t
begin_piece(Http1 *http1, uint8_t *buffer, size_t max)
{
	uint8_t *text = buffer + CHUNK_HEAD_MAX;
	NetMessage piece = {0};
	Status status;
	size_t used;

	if (http1->last_piece)
		return end_body(http1, buffer);
	status =
		http1->source->next(http1->source, text, max - CHUNK_HEAD_MAX - CHUNK_END_BYTES, &piece);
	if (status == RUSD_AGAIN)
	{
		http1->waits = true;
		return 0;
	}
	if (status == RUSD_END)
		return end_body(http1, buffer);
	if (status != RUSD_OK)
		return break_off(http1);
	Check(piece.got <= piece.length);
	used = piece_head(http1, &piece, buffer);
	memmove(buffer + used, text, piece.got);
	used += piece.got;
	http1->in_piece = true;
	http1->last_piece = piece.last;
	http1->piece_left = piece.length - piece.got;
	return http1->piece_left > 0 ? used : used + end_piece(http1, buffer + used);
}

static size_t
go_on_with_piece(Http1 *http1, uint8_t *buffer, size_t max)
{
	size_t got = 0;
	Status status = http1->source->pull(http1->source, buffer,
										Min(max - CHUNK_END_BYTES, http1->piece_left), &got);

	if (status == RUSD_AGAIN)
	{
		http1->waits = true;
		return 0;
	}
	if (status != RUSD_OK)
		return break_off(http1);
	Check(got > 0 && got <= http1->piece_left);
	http1->piece_left -= got;
	return http1->piece_left > 0 ? got : got + end_piece(http1, buffer + got);
}

static size_t
give_pieces(Http1 *http1, uint8_t *buffer, size_t max)
{
	size_t used = 0;

	while (http1->source != NULL && !http1->waits && max - used >= PIECE_ROOM_MIN &&
		   (http1->in_piece || !http1->websocket.pong_due))
		used += http1->in_piece ? go_on_with_piece(http1, buffer + used, max - used)
								: begin_piece(http1, buffer + used, max - used);
	return used;
}

/*
 * Sends the head only when the first piece is ready, because the source may still change the status
 * and the headers until then.
 */
static void
wait_for_head(Http1 *http1)
{
	NetMessage piece = {0};
	Status status = http1->source->next(http1->source, NULL, 0, &piece);

	if (status == RUSD_AGAIN)
	{
		http1->waits = true;
		return;
	}
	if (status != RUSD_OK && status != RUSD_END)
	{
		http1_answer_give_up(http1);
		return;
	}
	http1->in_piece = status == RUSD_OK;
	http1->last_piece = status == RUSD_END || piece.last;
	http1->piece_left = piece.length;
	make_head(http1);
	if (http1->in_piece && http1->source != NULL)
	{
		uint8_t head[CHUNK_HEAD_MAX];

		if (!http1_add_out(http1, head, piece_head(http1, &piece, head)))
			(void) break_off(http1);
	}
}

size_t
http1_give(Http1 *http1, uint8_t *buffer, size_t max)
{
	size_t given;

	if (http1->source != NULL && !http1->head_made && !http1->waits)
		wait_for_head(http1);
	websocket_give_pong(http1);
	given = Min(max, http1->out.used - http1->out_sent);
	if (given > 0)
		memcpy(buffer, http1->out.data + http1->out_sent, given);
	http1->out_sent += given;
	if (http1->source != NULL && http1->head_made && http1->out_sent == http1->out.used)
		given += give_pieces(http1, buffer + given, max - given);
	return given;
}

/*
 * jsonanswer.c
 *	  The JSON gateway: writes an answer while the client takes it.
 *
 * src/backend/api/front/jsonanswer.c
 */
#include "rusd.h"

#include "api/services/services.h"
#include "front_int.h"
#include "network/json/json.h"
#include "status.pb-c.h"

int
json_http_status(GrpcCode code)
{
	static const uint16_t statuses[] = {200, 499, 500, 400, 504, 404, 409, 403, 429,
										400, 409, 400, 501, 500, 503, 500, 401};

	return code >= 0 && code < (int) lengthof(statuses) ? statuses[code] : 500;
}

size_t
json_write_status(GrpcCode code, const char *text, bool for_html, uint8_t *buffer, size_t room)
{
	uint8_t encoded[1200];
	char message[1024];
	Google__Rpc__Status status = GOOGLE__RPC__STATUS__INIT;
	JsonWriter writer;
	Arena levels = {0};
	Bytes left;
	size_t got;

	snprintf(message, sizeof(message), "%s", text);
	status.code = code;
	status.message = message;
	left = (Bytes){encoded, google__rpc__status__pack(&status, encoded)};
	json_write_begin(&writer, &google__rpc__status__descriptor, left.length, for_html, &levels);
	(void) json_write(&writer, &left, buffer, room, &got);
	return got;
}

size_t
json_write_error_line(GrpcCode code, const char *text, uint8_t *buffer, size_t room)
{
	static const char lead[] = "{\"error\":";
	size_t used = sizeof(lead) - 1;

	memcpy(buffer, lead, used);
	used += json_write_status(code, text, true, buffer + used, room - used - 2);
	memcpy(buffer + used, "}\n", 2);
	return used + 2;
}

/* ==== answers that are written while the client takes them ==== */

/*
 * A single message goes out in pieces of any length.  A stream goes out in lines, one for each
 * message.  Some clients take each HTTP chunk for a whole document.  So a line must be one chunk,
 * and its length must be known before it begins.  To compute this length, the encoded message is
 * first read into memory.  A message longer than LINE_MESSAGE_MAX is not read into memory, and its
 * line goes out in several chunks.
 */

#define STAGED_BYTES 4096
#define LINE_MESSAGE_MAX (32 * 1024 * 1024)
/*
 * json_write() writes nothing if the buffer is too small.  With less room than this, the text is
 * first written to answer->text.
 */
#define DIRECT_MIN 64

typedef enum JsonAnswerState
{
	BETWEEN,  /* between two messages of the stream */
	GATHER,   /* the encoded message is being read into memory */
	PIECES,   /* the text is sent in pieces of any length */
	LINE_END, /* a long line was sent, and its newline is still to come */
	ENDED
} JsonAnswerState;

typedef struct JsonAnswer
{
	NetSource source;
	JsonAsker asker;
	JsonAnswerState state;
	NetSource *from;  /* the source of the encoded message; NULL: `input` has all of it */
	uint64_t left;    /* bytes of the encoded message that were not read from `from` yet */
	Bytes input;      /* bytes of the encoded message that are not yet written as text */
	bool has_begun;   /* the client has got at least one line */
	bool is_last;     /* no other message follows this one */
	Arena whole;      /* memory for an encoded message whose text becomes one line */
	uint8_t *message; /* the encoded message whose text becomes one line */
	uint64_t length;
	uint64_t have; /* bytes of `message` that were read already */
	/* bytes that the client gets before the text of the message (lead) and after it (tail) */
	Bytes lead;
	Bytes tail;
	JsonWriter writer;
	bool is_written; /* the whole text of the message was written; only `tail` may be left */
	uint32_t text_from;
	uint32_t text_to;
	uint8_t text[JSON_SMALL_TEXT];
	uint8_t staged[STAGED_BYTES];
} JsonAnswer;

static void
begin_text(JsonAnswer *answer, uint64_t length, const char *lead, const char *tail)
{
	answer->lead = bytes_of_text(lead);
	answer->tail = bytes_of_text(tail);
	answer->is_written = false;
	answer->text_from = answer->text_to = 0;
	json_write_begin(&answer->writer, answer->asker.type, length, answer->asker.is_stream,
					 &answer->asker.http->arena);
}

/*
 * Writes the next part of the text.  `room` must be at least DIRECT_MIN.  Returns RUSD_END when the
 * text is complete, and RUSD_AGAIN if there is nothing to write now.
 */
static Status
write_text(JsonAnswer *answer, uint8_t *buffer, size_t room, size_t *got)
{
	*got = bytes_take(&answer->lead, buffer, room);
	while (!answer->is_written)
	{
		size_t part = 0;
		Status status =
			json_write(&answer->writer, &answer->input, buffer + *got, room - *got, &part);

		*got += part;
		answer->is_written = status == RUSD_END;
		if (status == RUSD_AGAIN && (answer->input.length > 0 || *got == room))
			return RUSD_OK;
		/* The writer needs more of the encoded message. */
		if (status == RUSD_AGAIN && (answer->from == NULL || answer->left == 0))
			return RUSD_INVALID;
		if (status == RUSD_AGAIN)
		{
			part = 0;
			status = answer->from->pull(answer->from, answer->staged,
										Min(answer->left, sizeof(answer->staged)), &part);
			answer->left -= part;
			answer->input = (Bytes){answer->staged, part};
		}
		if (status != RUSD_OK && status != RUSD_END)
			return status == RUSD_AGAIN && *got > 0 ? RUSD_OK : status;
	}
	*got += bytes_take(&answer->tail, buffer + *got, room - *got);
	return answer->tail.length == 0 ? RUSD_END : RUSD_OK;
}

static Status
next_piece(JsonAnswer *answer, uint8_t *buffer, size_t max, NetMessage *piece)
{
	bool is_direct = max >= sizeof(answer->text);
	size_t got;
	Status status = write_text(answer, is_direct ? buffer : answer->text,
							   is_direct ? max : sizeof(answer->text), &got);

	if (status != RUSD_OK && status != RUSD_END)
		return status;
	if (status == RUSD_END)
		answer->state = answer->is_last ? ENDED : BETWEEN;
	*piece = (NetMessage){.length = got,
						  .got = got,
						  .last = answer->state == ENDED,
						  .goes_on = answer->state == PIECES};
	if (is_direct)
		return RUSD_OK;
	piece->got = Min(max, got);
	if (piece->got > 0)
		memcpy(buffer, answer->text, piece->got);
	answer->text_from = (uint32_t) piece->got;
	answer->text_to = (uint32_t) got;
	return RUSD_OK;
}

/* ---- lines ---- */

/*
 * Returns true if each line must end with a newline.  In a WebSocket it need not, because each line
 * is a message.
 */
static bool
ends_lines(const JsonAnswer *answer)
{
	return !answer->asker.http->is_websocket;
}

static void
begin_line_text(JsonAnswer *answer, uint64_t length, bool has_end)
{
	begin_text(answer, length, "{\"result\":", has_end ? "}\n" : "}");
}

static Status
give_short_line(JsonAnswer *answer, size_t length, uint8_t *buffer, size_t max, NetMessage *piece)
{
	*piece =
		(NetMessage){.length = length, .got = Min(max, length), .last = answer->state == ENDED};
	if (piece->got > 0)
		memcpy(buffer, answer->text, piece->got);
	answer->text_from = (uint32_t) piece->got;
	answer->text_to = (uint32_t) length;
	answer->has_begun = true;
	return RUSD_OK;
}

/*
 * Prepares the message to be read into memory, so that its text can be sent as one line.  If there
 * is no memory, or if the message is longer than LINE_MESSAGE_MAX, its text is sent in pieces.
 *
 * answer->staged has the first bytes of the message, and room for all of a short message.
 */
static void
begin_message(JsonAnswer *answer, const NetMessage *message)
{
	answer->is_last = message->last;
	answer->length = message->length;
	answer->have = message->got;
	answer->left = message->length - message->got;
	answer->input = (Bytes){answer->staged, message->got};
	answer->state = GATHER;
	answer->message = answer->staged;
	if (message->length <= sizeof(answer->staged))
		return;
	answer->message =
		message->length <= LINE_MESSAGE_MAX ? arena_alloc(&answer->whole, message->length) : NULL;
	if (answer->message != NULL)
	{
		memcpy(answer->message, answer->staged, message->got);
		return;
	}
	begin_line_text(answer, message->length, ends_lines(answer));
	answer->state = PIECES;
}

/* Sends a short line at once.  A longer line is written while the client takes it. */
static Status
begin_line(JsonAnswer *answer, uint8_t *buffer, size_t max, NetMessage *piece)
{
	uint8_t ignored[STAGED_BYTES];
	uint64_t length;
	size_t got;
	Status status;

	answer->state = answer->is_last ? ENDED : BETWEEN;
	answer->input = (Bytes){answer->message, answer->length};
	begin_line_text(answer, answer->length, ends_lines(answer));
	status = write_text(answer, answer->text, sizeof(answer->text) - 1, &got);
	if (status == RUSD_END)
		return give_short_line(answer, got, buffer, max, piece);
	for (length = got; status == RUSD_OK; length += got)
		status = write_text(answer, ignored, sizeof(ignored), &got);
	if (status != RUSD_END)
		return status;
	answer->input = (Bytes){answer->message, answer->length};
	begin_line_text(answer, answer->length, false);
	if (ends_lines(answer))
	{
		answer->state = LINE_END;
		length--;
	}
	answer->has_begun = true;
	*piece = (NetMessage){.length = length, .last = answer->state == ENDED};
	return RUSD_OK;
}

/* Also ends the stream.  If it has failed, the client gets a last line with the error. */
static Status
next_line(JsonAnswer *answer, uint8_t *buffer, size_t max, NetMessage *piece)
{
	Status status = RUSD_OK;
	size_t length;
	GrpcCode code;

	if (answer->state == LINE_END)
	{
		answer->state = answer->is_last ? ENDED : BETWEEN;
		answer->text[0] = '\n';
		return give_short_line(answer, 1, buffer, max, piece);
	}
	if (answer->state == BETWEEN)
	{
		NetMessage message = {0};

		arena_reset(&answer->whole);
		status = net_source_next(answer->from, answer->staged, sizeof(answer->staged), &message);
		if (status == RUSD_OK)
			begin_message(answer, &message);
	}
	while (status == RUSD_OK && answer->state == GATHER && answer->left > 0)
	{
		size_t got = 0;

		status =
			answer->from->pull(answer->from, answer->message + answer->have, answer->left, &got);
		if (status == RUSD_OK)
		{
			answer->have += got;
			answer->left -= got;
		}
	}
	if (status == RUSD_AGAIN)
		return status;
	if (status == RUSD_OK)
	{
		answer->has_begun |= answer->state == PIECES;
		return answer->state == PIECES ? next_piece(answer, buffer, max, piece)
									   : begin_line(answer, buffer, max, piece);
	}
	answer->state = ENDED;
	if (status == RUSD_END)
		return RUSD_END;
	code = status_grpc_code(status);
	if (!answer->has_begun)
	{
		answer->asker.http->status = json_http_status(code);
		answer->asker.http->headers = answer->asker.failures;
	}
	length = json_write_error_line(code, status_text(status), answer->text, sizeof(answer->text));
	return give_short_line(answer, ends_lines(answer) ? length : length - 1, buffer, max, piece);
}

/* ---- the source ---- */

static Status
json_answer_next(NetSource *source, uint8_t *buffer, size_t max, NetMessage *piece)
{
	JsonAnswer *answer = (JsonAnswer *) source;

	if (answer->state == ENDED)
		return RUSD_END;
	return answer->asker.is_stream ? next_line(answer, buffer, max, piece)
								   : next_piece(answer, buffer, max, piece);
}

static Status
json_answer_pull(NetSource *source, uint8_t *buffer, size_t max, size_t *got)
{
	JsonAnswer *answer = (JsonAnswer *) source;
	Status status = RUSD_OK;
	Bytes text;

	*got = 0;
	if (answer->text_from == answer->text_to && max >= DIRECT_MIN)
		status = write_text(answer, buffer, max, got);
	else
	{
		size_t made = 0;

		if (answer->text_from == answer->text_to)
		{
			status = write_text(answer, answer->text, sizeof(answer->text), &made);
			answer->text_from = 0;
			answer->text_to = (uint32_t) made;
		}
		text = (Bytes){answer->text + answer->text_from, answer->text_to - answer->text_from};
		*got = bytes_take(&text, buffer, max);
		answer->text_from += (uint32_t) *got;
	}
	return status == RUSD_END ? RUSD_OK : status;
}

static void
json_answer_close(NetSource *source)
{
	JsonAnswer *answer = (JsonAnswer *) source;

	arena_destroy(&answer->whole);
	if (answer->from != NULL)
		answer->from->close(answer->from);
}

NetSource *
json_source(const JsonAsker *asker, const Answer *given)
{
	JsonAnswer *answer = arena_alloc(&asker->http->arena, sizeof(*answer));
	NetSource *from = given->kind == ANSWER_BYTES ? NULL : given->source;
	uint8_t *copy = NULL;

	if (answer != NULL && from == NULL)
		copy = arena_alloc(&asker->http->arena, given->length);
	if (answer == NULL || (from == NULL && copy == NULL))
		return NULL;
	memset(answer, 0, offsetof(JsonAnswer, text));
	answer->source =
		(NetSource){.pull = json_answer_pull, .close = json_answer_close, .next = json_answer_next};
	answer->asker = *asker;
	answer->from = from;
	arena_init(&answer->whole, asker->budget);
	if (given->kind == ANSWER_STREAM)
		return &answer->source;
	answer->state = PIECES;
	answer->is_last = true;
	if (from == NULL)
		answer->input = (Bytes){memcpy(copy, given->data, given->length), given->length};
	else
		answer->left = given->length;
	begin_text(answer, given->length, "", "");
	return &answer->source;
}

/*
 * pem.c
 *	  Splits a text into PEM blocks (RFC 7468).
 *
 * The reference is Go's encoding/pem, because files must work that work with etcd.  OpenSSL's
 * reader rejects many of them, for example for a blank line in a block.  Unlike Go, this reader
 * also returns malformed blocks, with the reason.  It accepts a byte order mark before BEGIN and any
 * invisible characters at the end of a line, as OpenSSL does.
 *
 * src/backend/network/tls/pem.c
 */
#include "rusd.h"

#include "base/utils/base64.h"
#include "base/utils/match.h"
#include "tls_int.h"

#define BEGIN "-----BEGIN "
#define END "-----END "
#define DASHES "-----"
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

static bool
pem_contains(Bytes line, const char *text)
{
	return memmem(line.data, line.length, text, strlen(text)) != NULL;
}

static bool
pem_strip_dashes(Bytes *line)
{
	size_t length = strlen(DASHES);

	if (line->length < length || memcmp(line->data + line->length - length, DASHES, length) != 0)
		return false;
	line->length -= length;
	return true;
}

/* Returns true if the line was indented. */
static bool
pem_strip_indentation(Bytes *line)
{
	size_t before = line->length;

	while (bytes_strip_prefix(line, " ") || bytes_strip_prefix(line, "\t"))
		continue;
	return line->length < before;
}

/* Takes the next line, without anything after its last visible ASCII character. */
static bool
pem_next_line(PemReader *reader, Bytes *line)
{
	const uint8_t *start = reader->rest.data, *newline;
	size_t length, used;

	if (reader->rest.length == 0)
		return false;
	newline = memchr(start, '\n', reader->rest.length);
	used = length = newline == NULL ? reader->rest.length : (size_t) (newline - start) + 1;
	while (length > 0 && (start[length - 1] <= ' ' || start[length - 1] > '~'))
		length--;
	*line = (Bytes){start, length};
	bytes_skip(&reader->rest, used);
	reader->line++;
	return true;
}

/* Appends the bytes of a line to the block, whose data is in `buffer`. */
static void
pem_decode_line(Base64Decoder *state, Bytes line, uint8_t *buffer, PemBlock *block)
{
	for (size_t i = 0; i < line.length; i++)
	{
		uint8_t c = line.data[i];
		int byte = c == ' ' || c == '\t' || c == '\r' ? -1 : base64_decode(state, c);

		if (byte >= 0)
			buffer[block->der.length++] = (uint8_t) byte;
	}
}

/* `line` is what follows "-----END ".  Returns what is wrong with the block, or NULL. */
static const char *
pem_check_end(Bytes line, const Base64Decoder *state, const PemBlock *block)
{
	if (pem_contains(line, BEGIN))
		return "missing line break between END and BEGIN";
	if (!pem_strip_dashes(&line) || line.length != block->label.length ||
		memcmp(line.data, block->label.data, line.length) != 0)
		return "the block's END line does not match its BEGIN line";
	if (state->is_invalid || state->has_url || state->padding > 2 ||
		(state->digits + state->padding) % 4 != 0)
		return "the block is not valid base64";
	return state->digits == 0 ? "the block is empty" : NULL;
}

/* Reads what follows a BEGIN line.  Returns what is wrong with the block, or NULL. */
static const char *
pem_read_body(PemReader *reader, PemBlock *block)
{
	Base64Decoder state = {.digits = 0};
	bool in_headers = true;
	PemReader before = *reader;

	for (Bytes line; pem_next_line(reader, &line); before = *reader)
	{
		bool is_indented = pem_strip_indentation(&line);

		if (bytes_strip_prefix(&line, END))
			return is_indented && !reader->allows_indentation ? "the block's END line is indented"
															  : pem_check_end(line, &state, block);
		if (pem_contains(line, BEGIN))
		{
			*reader = before;
			break;
		}
		in_headers = in_headers && pem_contains(line, ":");
		if (in_headers)
			block->is_encrypted |= pem_contains(line, "ENCRYPTED");
		else
			pem_decode_line(&state, line, reader->buffer, block);
	}
	return "the block is truncated: it has no END line";
}

/* Returns what is wrong with a line that contains "-----BEGIN ", or NULL after taking its label. */
static const char *
pem_read_label(Bytes line, PemBlock *block)
{
	if (pem_contains(line, END))
		return "BEGIN and END are on one line: restore the line breaks";
	if (!bytes_strip_prefix(&line, BEGIN))
		return "other text precedes BEGIN";
	if (!pem_strip_dashes(&line))
		return "the BEGIN line does not end with 5 dashes";
	block->label = line;
	return NULL;
}

bool
pem_next(PemReader *reader, PemBlock *block)
{
	for (Bytes line; pem_next_line(reader, &line);)
	{
		bool is_indented;

		(void) bytes_strip_prefix(&line, BYTE_ORDER_MARK);
		is_indented = pem_strip_indentation(&line);
		if (bytes_strip_prefix(&line, "#"))
			continue; /* a block that is commented out is not malformed */
		*block = (PemBlock){.line = reader->line, .der = {reader->buffer, 0}};
		if (pem_contains(line, BEGIN))
			block->error = pem_read_label(line, block);
		else if (bytes_strip_prefix(&line, END))
			block->error = "END without a BEGIN line";
		else
			continue;
		if (block->error == NULL && is_indented && !reader->allows_indentation)
			block->error = "the BEGIN line is indented";
		if (block->error == NULL)
			block->error = pem_read_body(reader, block);
		return true;
	}
	return false;
}

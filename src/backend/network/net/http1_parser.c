/*
 * http1_parser.c
 *	  The grammar of HTTP/1.1 (RFC 9112).
 *
 * For backends.  The head of a request is parsed in place when it is complete.  Each part of it
 * becomes a string in the same memory, which works because no part gets longer.
 *
 * src/backend/network/net/http1_parser.c
 */
#include "rusd.h"

#include <strings.h>

#include "base/utils/percent.h"
#include "http1_parser.h"

#define VERSION_BYTES 8 /* "HTTP/1.1" */
/*
 * Limits the number of bytes between the contents of two chunks, and the total size of the
 * trailers.
 */
#define EXTRA_MAX 4096
#define SIZE_DIGITS_MAX 16

#define BAD_NAME HTTP1_BAD_REQUEST ": invalid header name"
#define BAD_VALUE HTTP1_BAD_REQUEST ": invalid header value"
#define BAD_HOST HTTP1_BAD_REQUEST ": malformed Host header"
#define BAD_LENGTH HTTP1_BAD_REQUEST ": bad Content-Length"
#define BAD_TARGET HTTP1_BAD_REQUEST ": invalid request target"

/* ---- characters ---- */

static bool
http1_parser_is_digit(char c)
{
	return c >= '0' && c <= '9';
}

static bool
http1_parser_is_letter(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

static bool
is_blank(char c)
{
	return c == ' ' || c == '\t';
}

static bool
is_token(char c)
{
	return http1_parser_is_letter(c) || http1_parser_is_digit(c) ||
		   (c != '\0' && strchr("!#$%&'*+-.^_`|~", c) != NULL);
}

static bool
is_of_host(char c)
{
	return http1_parser_is_letter(c) || http1_parser_is_digit(c) ||
		   (c != '\0' && strchr("!$%&'()*+,-.:;=[]_~", c) != NULL);
}

static bool
is_control(char c)
{
	return (uint8_t) c < 0x20 || c == 0x7f;
}

static bool
is_of_value(char c)
{
	return c == '\t' || !is_control(c);
}

static bool
all_are(const char *text, size_t length, bool (*is)(char c))
{
	for (size_t i = 0; i < length; i++)
		if (!is(text[i]))
			return false;
	return true;
}

/* ---- the first line ---- */

/* Returns the length of a line without its line end. */
static size_t
line_length(const char *line, size_t length)
{
	length--;
	return length > 0 && line[length - 1] == '\r' ? length - 1 : length;
}

const char *
http1_check_line(const char *line, size_t length)
{
	const char *end = line + line_length(line, length);
	const char *target = memchr(line, ' ', (size_t) (end - line)), *version;

	if (target == NULL)
		return HTTP1_BAD_REQUEST;
	target++;
	version = memchr(target, ' ', (size_t) (end - target));
	if (version == NULL || end - ++version != VERSION_BYTES || memcmp(version, "HTTP/", 5) != 0 ||
		!http1_parser_is_digit(version[5]) || version[6] != '.' ||
		!http1_parser_is_digit(version[7]))
		return HTTP1_BAD_REQUEST;
	return version[5] == '1' ? NULL
							 : "505 HTTP Version Not Supported: unsupported protocol version";
}

/* Each % must be followed by two hex digits: programs decode anything else in different ways. */
static bool
path_is_good(const char *path)
{
	for (; *path != '\0' && *path != '?'; path++)
		if (*path == '%' && percent_byte(path) < 0)
			return false;
	return true;
}

/*
 * Parses a request target that is a whole URL, as clients send it to proxies.  Sets head->host and
 * head->target to the two parts of the URL.
 */
static const char *
split_url(char *url, Http1Head *head)
{
	char *host = strstr(url, "://"), *end, *at;

	if (host == NULL || host == url || !all_are(url, (size_t) (host - url), http1_parser_is_letter))
		return BAD_TARGET;
	host += 3;
	end = host + strcspn(host, "/?");
	at = memrchr(host, '@', (size_t) (end - host));
	if (at != NULL)
		host = at + 1;
	if (!all_are(host, (size_t) (end - host), is_of_host))
		return BAD_TARGET;
	/*
	 * Moves the host to the beginning of the URL, over the scheme.  This makes room behind the host
	 * for a final 0, and for a / if the URL has no path.
	 */
	memmove(url, host, (size_t) (end - host));
	url[end - host] = '\0';
	head->host = url;
	if (*end != '/')
		*--end = '/';
	head->target = end;
	return NULL;
}

/* Parses the request line, which is given without its end. */
static const char *
parse_line(char *line, size_t length, Http1Head *head)
{
	char *target = memchr(line, ' ', length);

	head->minor = line[length - 1] - '0';
	line[length - VERSION_BYTES - 1] = *target++ = '\0';
	if (*line == '\0' || !all_are(line, (size_t) (target - 1 - line), is_token))
		return HTTP1_BAD_REQUEST ": invalid method";
	if (*target == '\0')
		return BAD_TARGET;
	for (const char *c = target; c < line + length - VERSION_BYTES - 1; c++)
		if (is_control(*c))
			return BAD_TARGET;
	head->method = line;
	head->target = target;
	if (*target != '/')
	{
		const char *refusal = NULL;

		if (strcmp(line, "CONNECT") == 0)
			refusal = all_are(target, strlen(target), is_of_host) ? NULL : BAD_TARGET;
		else if (strcmp(line, "OPTIONS") != 0 || strcmp(target, "*") != 0)
			refusal = split_url(target, head);
		if (refusal != NULL)
			return refusal;
	}
	return path_is_good(head->target) ? NULL : BAD_TARGET;
}

/* ---- fields ---- */

static void
http1_parser_trim(char **text, size_t *length)
{
	for (; *length > 0 && is_blank(**text); (*length)--)
		(*text)++;
	while (*length > 0 && is_blank((*text)[*length - 1]))
		(*length)--;
}

/*
 * Copies a value, or its continuation, to the address *to, and adds a 0.  Moves *to behind the 0.
 */
static const char *
pack_value(char **to, char *value, size_t length)
{
	http1_parser_trim(&value, &length);
	if (!all_are(value, length, is_of_value))
		return BAD_VALUE;
	memmove(*to, value, length);
	(*to)[length] = '\0';
	*to += length + 1;
	return NULL;
}

/* Appends a line that begins with a blank to the value of the field before it. */
static const char *
pack_more(char **to, char *line, size_t length)
{
	http1_parser_trim(&line, &length);
	if (length == 0)
		return NULL;
	/* Two 0 bytes in a row mean that the first part of the value is empty. */
	if ((*to)[-2] == '\0')
		--*to;
	else
		(*to)[-1] = ' ';
	return pack_value(to, line, length);
}

static const char *
pack_field(char **to, char *line, size_t length)
{
	char *colon = memchr(line, ':', length);
	size_t name = colon == NULL ? 0 : (size_t) (colon - line);

	if (name == 0 || !all_are(line, name, is_token))
		return BAD_NAME;
	memmove(*to, line, name);
	(*to)[name] = '\0';
	*to += name + 1;
	return pack_value(to, colon + 1, length - name - 1);
}

/* Turns the lines into a series of strings: name, value, name, value.  An empty name ends it. */
static const char *
pack_fields(char *lines, const char *end)
{
	char *to = lines;

	for (char *line = lines, *next; line < end; line = next)
	{
		size_t length;
		const char *refusal;

		next = (char *) memchr(line, '\n', (size_t) (end - line)) + 1;
		length = line_length(line, (size_t) (next - line));
		if (length == 0)
			break;
		if (is_blank(*line) && to > lines)
			refusal = pack_more(&to, line, length);
		else
			refusal = pack_field(&to, line, length);
		if (refusal != NULL)
			return refusal;
	}
	*to = '\0';
	return NULL;
}

static const char *
behind(const char *string)
{
	return string + strlen(string) + 1;
}

Bytes
http1_field(const char *fields, const char *name)
{
	for (const char *at = fields; *at != '\0'; at = behind(behind(at)))
		if (strcasecmp(at, name) == 0)
			return (Bytes){(const uint8_t *) behind(at), strlen(behind(at))};
	return (Bytes){NULL, 0};
}

/* ---- what the fields say about the request ---- */

/* Does this list, which is separated by commas, contain the word? */
static bool
is_listed(const char *list, const char *word)
{
	size_t length = strlen(word);

	for (;; list++)
	{
		list += strspn(list, " \t");
		if (strncasecmp(list, word, length) == 0)
		{
			const char *end = list + length + strspn(list + length, " \t");

			if (*end == ',' || *end == '\0')
				return true;
		}
		list += strcspn(list, ",");
		if (*list == '\0')
			return false;
	}
}

/* The fields that decide how the request is read. */
typedef struct Found
{
	const char *host;
	const char *length;
	const char *coding;
	const char *expect;
	bool close;
	bool keep_alive;
} Found;

/* A second Content-Length is allowed only if it has the same text. */
static const char *
note_field(Found *found, const char *name, const char *value)
{
	if (strcasecmp(name, "host") == 0)
	{
		if (found->host != NULL)
			return HTTP1_BAD_REQUEST ": too many Host headers";
		found->host = value;
		return all_are(value, strlen(value), is_of_host) ? NULL : BAD_HOST;
	}
	if (strcasecmp(name, "content-length") == 0)
	{
		if (found->length != NULL && strcmp(found->length, value) != 0)
			return BAD_LENGTH;
		found->length = value;
	}
	else if (strcasecmp(name, "transfer-encoding") == 0)
		found->coding = found->coding == NULL ? value : "twice";
	else if (strcasecmp(name, "expect") == 0 && found->expect == NULL)
		found->expect = value;
	else if (strcasecmp(name, "connection") == 0)
	{
		found->close |= is_listed(value, "close");
		found->keep_alive |= is_listed(value, "keep-alive");
	}
	return NULL;
}

static bool
parse_length(const char *text, uint64_t *length)
{
	*length = 0;
	if (*text == '\0')
		return false;
	for (; *text != '\0'; text++)
	{
		if (!http1_parser_is_digit(*text) || *length > (INT64_MAX - 9) / 10)
			return false;
		*length = *length * 10 + (uint64_t) (*text - '0');
	}
	return true;
}

/*
 * If a request has chunks and also a length, the length is ignored.  A proxy in between might use
 * the length, and find another end of the request, so the connection is closed afterwards.
 * HTTP/1.0 has no chunks.
 */
static const char *
find_framing(const Found *found, Http1Head *head)
{
	if (found->length != NULL && !parse_length(found->length, &head->length))
		return BAD_LENGTH;
	if (found->coding == NULL)
		return NULL;
	head->chunked = head->minor > 0;
	if (head->chunked && strcasecmp(found->coding, "chunked") != 0)
		return "501 Not Implemented: Unsupported transfer encoding";
	if (found->length != NULL || !head->chunked)
		head->keep_alive = false;
	return NULL;
}

static const char *
read_fields(Http1Head *head)
{
	Found found = {0};
	const char *refusal = NULL;

	for (const char *name = head->fields; *name != '\0' && refusal == NULL;)
	{
		const char *value = behind(name);

		refusal = note_field(&found, name, value);
		name = behind(value);
	}
	if (refusal != NULL)
		return refusal;
	if (found.host == NULL && head->minor > 0)
		return HTTP1_BAD_REQUEST ": missing required Host header";
	if (head->host == NULL || *head->host == '\0')
		head->host = found.host != NULL ? found.host : "";
	head->keep_alive = !found.close && (head->minor > 0 || found.keep_alive);
	refusal = find_framing(&found, head);
	if (refusal != NULL || found.expect == NULL || *found.expect == '\0')
		return refusal;
	if (!is_listed(found.expect, "100-continue"))
		return "417 Expectation Failed";
	/* A client of HTTP/1.0 would take "100 Continue" for the final answer. */
	head->expects_continue = head->minor > 0 && (head->chunked || head->length > 0);
	return NULL;
}

const char *
http1_parse_head(char *text, size_t length, Http1Head *head)
{
	char *fields = (char *) memchr(text, '\n', length) + 1;
	const char *refusal;

	*head = (Http1Head){.fields = fields};
	refusal = parse_line(text, line_length(text, (size_t) (fields - text)), head);
	if (refusal == NULL)
		refusal = pack_fields(fields, text + length);
	return refusal != NULL ? refusal : read_fields(head);
}

/* ---- bodies ---- */

enum
{
	BODY_OVER,
	BODY_CONTENT,
	/* The states of a body in chunks, in the order in which they come. */
	CHUNK_SIZE,
	CHUNK_BLANKS,
	CHUNK_EXTENSION,
	CHUNK_SIZE_LF,
	CHUNK_END_CR,
	CHUNK_END_LF,
	TRAILER_BEGIN,
	TRAILER_NAME,
	TRAILER_VALUE,
	TRAILER_LF,
	LAST_LF
};

void
http1_body_begin(Http1Body *body, const Http1Head *head)
{
	*body = (Http1Body){.chunked = head->chunked, .left = head->chunked ? 0 : head->length};
	body->state = head->chunked ? CHUNK_SIZE : body->left > 0 ? BODY_CONTENT : BODY_OVER;
}

/* Returns `state` if the character is the wanted one, otherwise -1. */
static int
expect(char have, char wanted, int state)
{
	return have == wanted ? state : -1;
}

static int
next_of_size(Http1Body *body, char c)
{
	int digit = hex_digit(c);

	if (digit >= 0)
	{
		body->left = body->left << 4 | (unsigned) digit;
		return ++body->digits > SIZE_DIGITS_MAX ? -1 : CHUNK_SIZE;
	}
	if (body->digits == 0)
		return -1;
	if (c == ';')
		return CHUNK_EXTENSION;
	return is_blank(c) ? CHUNK_BLANKS : expect(c, '\r', CHUNK_SIZE_LF);
}

/*
 * Returns the next state after a character that is not content.  Returns -1 if the character is not
 * allowed here.
 */
static int
next_state(Http1Body *body, char c)
{
	switch (body->state)
	{
		case CHUNK_SIZE:
			return next_of_size(body, c);
		case CHUNK_BLANKS:
			return is_blank(c) ? CHUNK_BLANKS : expect(c, '\r', CHUNK_SIZE_LF);
		case CHUNK_EXTENSION:
			return is_of_value(c) ? CHUNK_EXTENSION : expect(c, '\r', CHUNK_SIZE_LF);
		case CHUNK_SIZE_LF:
			body->extra = body->digits = 0;
			return expect(c, '\n', body->left > 0 ? BODY_CONTENT : TRAILER_BEGIN);
		case CHUNK_END_CR:
			return expect(c, '\r', CHUNK_END_LF);
		case CHUNK_END_LF:
			return expect(c, '\n', CHUNK_SIZE);
		case TRAILER_BEGIN:
			return is_token(c) ? TRAILER_NAME : expect(c, '\r', LAST_LF);
		case TRAILER_NAME:
			return is_token(c) ? TRAILER_NAME : expect(c, ':', TRAILER_VALUE);
		case TRAILER_VALUE:
			return is_of_value(c) ? TRAILER_VALUE : expect(c, '\r', TRAILER_LF);
		case TRAILER_LF:
			return expect(c, '\n', TRAILER_BEGIN);
		default:
			return expect(c, '\n', BODY_OVER);
	}
}

Status
http1_body_next(Http1Body *body, Bytes *input, Bytes *content)
{
	*content = (Bytes){input->data, 0};
	while (input->length > 0 && body->state > BODY_CONTENT)
	{
		int state = next_state(body, (char) *input->data);

		if (state < 0 || ++body->extra > EXTRA_MAX)
			return RUSD_INVALID;
		body->state = state;
		bytes_skip(input, 1);
	}
	if (body->state == BODY_CONTENT)
	{
		*content = (Bytes){input->data, Min(input->length, body->left)};
		bytes_skip(input, content->length);
		body->left -= content->length;
		if (body->left == 0)
			body->state = body->chunked ? CHUNK_END_CR : BODY_OVER;
	}
	return body->state == BODY_OVER ? RUSD_OK : RUSD_AGAIN;
}

/*
 * http1_parser.h
 *	  The grammar of HTTP/1.1 (RFC 9112): what the head of a request says, and where its body ends.
 *
 * These functions know no connection, allocate nothing and call nobody.  They make four promises
 * for any input:
 *
 * - A request has only one meaning.  Any other reader that follows the RFC finds the same target,
 *   the same host and the same end.  Where readers are known to differ, the parser refuses the
 *   request and does not repair it: two lengths, a blank before the colon, a coding other than
 *   "chunked", a line among chunks that ends in LF alone.
 * - Otherwise the parser accepts what Go's server accepts, because clients were tested with that.
 *   It refuses the rest with the same status.  So in the head a line may end in LF alone, and a
 *   line that begins with a blank continues the field before it.
 * - Names are tokens.  Method, target and values have no control characters, except tabs in
 *   values.  So each of them can be written into a log, a header or a line.
 * - Parsing takes time in proportion to the input.  A body may come in pieces of any size.
 *
 * A refusal is the text of the answer and begins with its status: "400 Bad Request: malformed Host
 * header".
 *
 * src/backend/network/net/http1_parser.h
 */
#ifndef NET_HTTP1_PARSER_H
#define NET_HTTP1_PARSER_H

#include "base/utils/arena.h"

#define HTTP1_BAD_REQUEST "400 Bad Request"

typedef struct Http1Head
{
	/* The method as the client has sent it.  It may be a word that this server does not know. */
	const char *method;
	/* Path and query.  For OPTIONS it may be "*".  For CONNECT it is host and port. */
	const char *target;
	/*
	 * If the target is a whole URL, this is the host from the target.  Otherwise it is the value of
	 * the field Host, or "" if there is no such field.
	 */
	const char *host;
	const char *fields; /* all fields, for http1_field() */
	int minor;          /* the x of HTTP/1.x */
	bool keep_alive;    /* another request may follow on this connection */
	bool expects_continue;
	bool chunked;
	uint64_t length; /* length of the body, if it is not in chunks */
} Http1Head;

/*
 * Returns NULL if the first line ends in HTTP/1.x.  Otherwise returns the text of the refusal,
 * which can be sent before the other lines come.  `length` includes the line end.
 */
extern const char *http1_check_line(const char *line, size_t length);
/*
 * `text` begins with the line that http1_check_line() has accepted, and ends with the empty line.
 * The function changes `text`, and *head points into it.  Returns NULL, or the text of the refusal.
 */
extern const char *http1_parse_head(char *text, size_t length, Http1Head *head);
/* Returns the first value of a field.  Case does not matter.  If there is none, `data` is NULL. */
extern Bytes http1_field(const char *fields, const char *name);

/* The state of a body that comes in pieces. */
typedef struct Http1Body
{
	int state;
	/*
	 * The number of content bytes that have not come yet.  If the body has chunks, only the current
	 * chunk counts.
	 */
	uint64_t left;
	/*
	 * The number of bytes that have come after the content of the latest chunk.  These are line
	 * ends, the length of the next chunk, and trailers.
	 */
	unsigned extra;
	unsigned digits;
	bool chunked;
} Http1Body;

extern void http1_body_begin(Http1Body *body, const Http1Head *head);
/*
 * Sets *content to the next piece of the body, and moves *input behind it.  Returns RUSD_OK if the
 * body has ended.  In that case the rest of *input belongs to the next request.  Returns RUSD_AGAIN
 * if the body has not ended.  Call this function again with the rest of *input, or, if *input is
 * empty, when more bytes have come.  Returns RUSD_INVALID if the chunks are not valid.
 */
extern Status http1_body_next(Http1Body *body, Bytes *input, Bytes *content);

#endif /* NET_HTTP1_PARSER_H */

/*
 * http1.h
 *	  HTTP/1.1: the current request of a connection, for the files that receive it and answer it.
 *
 * src/backend/network/net/http1.h
 */
#ifndef NET_HTTP1_H
#define NET_HTTP1_H

#include "http1_parser.h"
#include "net_int.h"

/* The states of a request, in the order in which it goes through them. */
typedef enum Http1State
{
	HTTP1_RECEIVING,
	HTTP1_COMPLETE, /* the request is complete, and the next event is NET_HTTP */
	HTTP1_OUT,      /* the handler has the request */
	HTTP1_OVER,     /* the request has ended, and the next event is NET_HTTP_CLOSED */
	/* The handler has got NET_HTTP_CLOSED.  The next http1_next_event() frees the request. */
	HTTP1_GONE
} Http1State;

/* Numbers in the head of a WebSocket frame (RFC 6455, 5.2). */
#define WEBSOCKET_FINAL 0x80 /* the bit that marks the last frame of a message */
/* A frame of this kind continues the message of the frame before it. */
#define WEBSOCKET_CONTINUATION 0
#define WEBSOCKET_TEXT 1
#define WEBSOCKET_PONG 10
/* The length in the head of a frame has this value if the real length follows in 16 bits. */
#define WEBSOCKET_LENGTH_16 126
/* The length in the head of a frame has this value if the real length follows in 64 bits. */
#define WEBSOCKET_LENGTH_64 127
/* The most payload bytes of a control frame, such as a ping. */
#define WEBSOCKET_CONTROL_MAX 125

typedef struct WebSocket
{
	bool on;
	bool has_begun;   /* the first message has come, and is the body of the request */
	bool is_wanted;   /* the handler waits for the next message */
	bool message_due; /* the next event is NET_HTTP_MESSAGE */
	bool in_parts; /* the next piece of the answer continues the message of the piece before it */
	bool pong_due;
	uint8_t pong_length;
	uint8_t pong[WEBSOCKET_CONTROL_MAX];
	/* The frame that is being received. */
	bool in_frame;   /* the head of the frame is complete */
	bool in_message; /* frames of a message have come, but not its last one */
	uint8_t head_used;
	uint8_t head[14];
	uint64_t left; /* payload bytes of this frame that have not come yet */
	uint64_t taken;
	uint8_t control[WEBSOCKET_CONTROL_MAX];
} WebSocket;

struct Http1
{
	NetHttp request; /* must be first: a NetHttp * is cast to an Http1 * */
	NetSession *session;
	Http1State state;

	/* The request that is being received.  http1.c fills these fields. */
	Buffer text;       /* the first line and the headers of the request */
	size_t line_start; /* the line that is being received begins at this offset in `text` */
	/* A valid request line has come on this connection, so the client speaks HTTP. */
	bool line_seen;
	bool begun; /* some bytes of a request have come, but not all of its headers */
	uint64_t begun_ns;
	Http1Head head; /* its pointers point into `text` */
	bool in_body;   /* the headers are parsed */
	Http1Body framing;
	Buffer body;
	Ticket ticket; /* while it waits, the socket is not read */
	/* Why the request is refused: the text of the answer, which begins with the status. */
	const char *refusal;

	/* The answer. */
	bool answered;
	bool keep_alive;
	bool no_body; /* the request was a HEAD */
	bool stop;    /* the connection must be closed when `out` is sent */
	Buffer out;
	size_t out_sent;
	/* An answer in pieces.  It is sent after the bytes in `out`. */
	NetSource *source; /* NULL if the answer has no pieces, or if all were sent */
	bool waits;        /* the source has returned RUSD_AGAIN; http1_resume() clears this */
	bool head_made;
	bool chunked;
	bool in_piece;
	bool last_piece;
	uint64_t piece_left; /* bytes of the current piece that the source has not given yet */

	/*
	 * Bytes of the next request or WebSocket message.  They wait here until the current one is
	 * finished.
	 */
	Buffer held;
	WebSocket websocket;
};

/* ---- http1_answer.c ---- */
/* Queues a control frame, which may stand between two frames of a message. */
extern bool websocket_add_control(Http1 *http1, uint8_t kind, const uint8_t *data, size_t length);

extern bool http1_add_out(Http1 *http1, const void *data, size_t length);
/*
 * Answers with a refusal, and then closes the connection.  `refusal` is the text of the answer,
 * which begins with the status.
 */
extern void http1_refuse(Http1 *http1, const char *refusal);
/*
 * Writes the next bytes of the answer to the buffer.  Returns their number, or 0 if there are none
 * yet.  `max` must be at least NET_SEND_MIN.
 */
extern size_t http1_give(Http1 *http1, uint8_t *buffer, size_t max);
/* Closes the source of an answer in pieces, if there is one. */
extern void http1_end_pieces(Http1 *http1);

#endif /* NET_HTTP1_H */

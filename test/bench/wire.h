/*
 * wire.h
 *	  Connections of the clients that measure: HTTP/2 over a socket that never blocks, with or without TLS, and what gRPC writes in front
 *	  of a message.
 *
 * What goes wrong ends the program: a measurement with an error in it is none.  Only connections of wire_open_from() may end.
 *
 * test/bench/wire.h
 */
#ifndef BENCH_WIRE_H
#define BENCH_WIRE_H

#include <nghttp2/nghttp2.h>
#include <openssl/ssl.h>
#include <sys/epoll.h>

#define WIRE_PREFIX_BYTES 5 /* of gRPC, in front of a message */

typedef struct Wire
{
	int fd;
	uint32_t host;  /* of this end; 0: any */
	bool has_ended; /* wire_open_from: nothing comes any more, and nothing can be sent */
	SSL *ssl;       /* NULL: none */
	nghttp2_session *session;
	const uint8_t *unsent;
	size_t unsent_length;
	uint8_t *kept; /* what unsent points into, if the socket was full */
	bool waits_to_write;
	bool waits_to_read; /* TLS has nothing to write before something has come */
	uint64_t read_bytes;
} Wire;

extern uint64_t wire_now_ns(void);
does_not_return extern void die(const char *what);
/* For a program that needs a descriptor for each of many clients. */
extern void wire_raise_file_limit(void);

/* Before the first connection; cert and key may be NULL. */
extern void wire_tls(const char *authority_path, const char *cert, const char *key);
/*
 * To that port of this machine.  window: bytes of each stream and of the connection that may be on their way to us; 0: as many as
 * HTTP/2 begins with, and a small buffer of the socket.  The session's user data are `user`.
 */
extern void wire_open(Wire *wire, int port, const nghttp2_session_callbacks *callbacks,
					  int32_t window, void *user);
/*
 * The same from another address of this machine, without waiting for the connection.  If there is none, or it breaks, that is said in
 * has_ended.
 */
extern void wire_open_from(Wire *wire, uint32_t host, int port,
						   const nghttp2_session_callbacks *callbacks, int32_t window, void *user);
extern void wire_close(Wire *wire);
/* Reads what is there, room bytes at a time at most. */
extern void wire_read(Wire *wire, size_t room);
/* Sends what there is, and has epoll tell when the rest can go.  operation: EPOLL_CTL_ADD at first.  data: for epoll's events. */
extern void wire_send(Wire *wire, int epoll, int operation, void *data);
/* The same without epoll; false: something is left. */
extern bool wire_flush(Wire *wire);

/* ---- messages ---- */
extern uint8_t *put_varint(uint8_t *at, uint64_t value);
/* Field of bytes with this number. */
extern uint8_t *put_field(uint8_t *at, unsigned field, const void *data, size_t length);
/* A number; 0 is not written. */
extern uint8_t *put_number(uint8_t *at, unsigned field, uint64_t value);
/* The prefix of the message that lies behind it, up to `end`; returns the length of both. */
extern size_t put_prefix(uint8_t *start, const uint8_t *end);

/* The next field of a message: next_field() returns its number, or 0 at the end. */
typedef struct Field
{
	const uint8_t *at;
	const uint8_t *end;
	const uint8_t *data; /* of bytes, or of a message */
	size_t length;
	uint64_t value; /* of a number */
} Field;

extern unsigned next_field(Field *field);
/* The fields of the message in this one. */
extern Field inside(const Field *field);

typedef struct Buffer
{
	uint8_t *data;
	size_t length;
	size_t room;
} Buffer;

extern void buffer_add(Buffer *buffer, const void *data, size_t length);
/* Adds what has come on a stream of messages to `in`, and gives `take` each that is complete. */
extern void take_messages(Buffer *in, const uint8_t *data, size_t length,
						  void (*take)(void *user, Field message), void *user);

#define NV(name, value)                                                                            \
	{                                                                                              \
		(uint8_t *) (uintptr_t) (name), (uint8_t *) (uintptr_t) (value), sizeof(name) - 1,         \
			strlen(value), NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE            \
	}
/* The fields of a gRPC request. */
#define GRPC_FIELDS(path, authority)                                                               \
	NV(":method", "POST"), NV(":scheme", "http"), NV(":path", path), NV(":authority", authority),  \
		NV("content-type", "application/grpc"), NV("te", "trailers")

#endif /* BENCH_WIRE_H */

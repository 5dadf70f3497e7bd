/*
 * stream.h
 *	  The bytes of a connection over a non-blocking socket, plain or through TLS.
 *
 * A process that has a socket (a backend, a peer link, rusdctl) makes a Stream of it.
 * stream_read() and stream_write() then behave like recv() and send(), with TLS or without.  First
 * comes the handshake:
 *
 * 		tls_accept(&stream, context, socket, "127.0.0.1:4711", 0);	or tls_connect, or stream_plain
 * 		while ((status = stream_handshake(&stream)) == RUSD_AGAIN)
 * 			wait for stream.read_waits, until a deadline of your own;
 * 		if (status != RUSD_OK)
 * 			log stream.error; close
 *
 * Then comes a loop with one wait for the socket:
 *
 * 		stream_write(...)	-1 with EAGAIN: wait for stream.write_waits, then call it again with the
 * 							same bytes (they may have moved, and more may follow them)
 * 		stream_read(...)	-1 with EAGAIN: wait for stream.read_waits.  Before any wait: if
 * 							stream.pending is set, read again instead: those bytes have already left
 * 							the socket, which will not wake you for them
 *
 * TLS may have to write before it can read, so a read does not always wait for input.  A Stream
 * belongs to one process and one thread.  These functions do not log, read no parameters and do not
 * block.  The only exception is the look-up of names that tls.h describes (check_address).  Tools
 * can use all of it too.
 *
 * src/include/network/tls/stream.h
 */
#ifndef TLS_STREAM_H
#define TLS_STREAM_H

#include <sys/socket.h>

#include "network/tls/tls.h"

/* The same values as WAIT_READABLE and WAIT_WRITABLE (ipc/latch.h). */
#define STREAM_READABLE 1
#define STREAM_WRITABLE 2

#define STREAM_ERROR_SIZE 512

struct ssl_st;

typedef struct Stream
{
	int socket;
	bool has_tls;        /* false: a plain stream */
	struct ssl_st *ssl;  /* NULL without TLS */
	TlsContext *context; /* NULL after the handshake */
	/*
	 * The next two fields say what to wait for before the next read, write or step of the
	 * handshake: STREAM_...
	 */
	int read_waits;
	int write_waits;
	bool pending;    /* stream_read() has more bytes, which were already taken from the socket */
	bool failed;     /* TLS is broken: nothing can be read or written */
	bool is_revoked; /* the handshake has failed because a CRL lists the other side's chain */
	bool got_alert;  /* the handshake has failed because the other side sent a TLS alert */
	/*
	 * For an accepted connection, the address that it comes from.  For an outgoing one, the host
	 * that was given to tls_connect().
	 */
	char remote[256];
	/* Why the handshake, a read or a write has failed, and which certificate was refused. */
	char error[STREAM_ERROR_SIZE];
} Stream;

/* The caller owns the socket: no function of this file closes it. */
extern void stream_plain(Stream *stream, int socket);

/*
 * `remote` is the client's "ip:port", for checks and errors.  `listener` is the number of the
 * listener.  Listeners that share a context must have different numbers, so that a session ticket
 * is valid only where it was issued.
 */
extern Status tls_accept(Stream *stream, TlsContext *context, int socket, const char *remote,
						 uint32_t listener);

/*
 * `host` is a name, or an address without brackets.  The server's certificate must name it.
 * `protocol` is "h2" or "http/1.1" (ALPN).
 */
extern Status tls_connect(Stream *stream, TlsContext *context, int socket, const char *host,
						  const char *protocol);

/*
 * Returns RUSD_OK when the handshake is complete and the certificates are checked.  For a plain
 * stream it does so at once.  After RUSD_AGAIN the caller must wait for stream->read_waits and call
 * the function again.
 *
 * After any other status the caller must close the connection.  RUSD_END means that the other side
 * has closed it before it sent any byte.  RUSD_INVALID means that one side has refused the other,
 * and stream->error says why.
 */
extern Status stream_handshake(Stream *stream);

/* Returns what both sides have agreed on by ALPN: "h2", "http/1.1", or "" for nothing. */
extern const char *stream_protocol(const Stream *stream);
/* Returns a text such as "TLSv1.3 TLS_AES_128_GCM_SHA256 resumed", or "" for a plain stream. */
extern const char *stream_cipher(const Stream *stream, char *buffer, size_t size);
extern bool stream_is_resumed(const Stream *stream);
/* Does the connection use TLS 1.2 with a cipher that HTTP/2 forbids (RFC 9113, appendix A)? */
extern bool stream_forbids_h2(const Stream *stream);
/* Returns the last common name in the other side's verified certificate, or "" if there is none. */
extern const char *stream_peer_name(const Stream *stream, char *buffer, size_t size);
/*
 * Writes the serial numbers that the handshake has checked against the CRLs, for tls_context_revokes():
 * leaf first, and as many as fit.  Each is a length byte and DER.  The rest of the buffer is zeroed.
 */
extern void stream_peer_serials(const Stream *stream, uint8_t *buffer, size_t size);
/* Identifies the certificates that the server has presented to a connecting stream. */
extern uint64_t stream_server_fingerprint(const Stream *stream);

extern ssize_t tls_read(Stream *stream, uint8_t *buffer, size_t max);
extern ssize_t tls_write(Stream *stream, const uint8_t *data, size_t length);

static inline ssize_t
stream_read(Stream *stream, uint8_t *buffer, size_t max)
{
	if (likely(!stream->has_tls))
		return recv(stream->socket, buffer, max, 0);
	return tls_read(stream, buffer, max);
}

/* Like stream_read(), but the next stream_read() returns the same bytes again. */
extern ssize_t stream_peek(Stream *stream, uint8_t *buffer, size_t max);

/* `length` must be above 0. */
static inline ssize_t
stream_write(Stream *stream, const uint8_t *data, size_t length)
{
	if (likely(!stream->has_tls))
		return send(stream->socket, data, length, MSG_NOSIGNAL);
	return tls_write(stream, data, length);
}

/* Tells the other side that nothing more will come, and shuts the socket for writing. */
extern void stream_shutdown(Stream *stream);
/* The socket stays open. */
extern void stream_close(Stream *stream);

#endif /* TLS_STREAM_H */

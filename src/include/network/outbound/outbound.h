/*
 * outbound.h
 *	  Outgoing connections: connect, TLS handshake, and HTTP/1 or HTTP/2 exchanges, with deadlines.
 *
 * A caller resolves a host (port/resolve.h) and tries its addresses in order.  For each, it calls
 * outbound_connect(), outbound_handshake() if it needs TLS, one of the protocols, and
 * outbound_close().
 *
 * After any result but RUSD_OK, stream->error has the reason.  RUSD_TIMEOUT and RUSD_STOPPED mean
 * that a wait has ended early, and RUSD_IO that the connection has failed.
 *
 * src/include/network/outbound/outbound.h
 */
#ifndef OUTBOUND_H
#define OUTBOUND_H

#include <poll.h>

#include "base/port/resolve.h"
#include "network/net/link.h"
#include "network/tls/stream.h"

/* The error if a connected server has not responded in time. */
#define OUTBOUND_TIMED_OUT "request timed out"
#define OUTBOUND_OTHERS_MAX 7

/* How an operation waits.  Even after the deadline, it completes if that needs no waiting. */
typedef struct OutboundWait
{
	int64_t deadline; /* a time of outbound_now() */
	/* A wait ends with RUSD_STOPPED if this optional flag is set, or one of `others` is ready. */
	const volatile int *stop;
	const struct pollfd *others;
	size_t other_count;
	/*
	 * Replaces poll() in a process that must also watch its latch.  Returns RUSD_OK if the socket
	 * is ready for `waits`, RUSD_AGAIN if it is not, or RUSD_STOPPED to give up.
	 */
	Status (*poll_socket)(const struct OutboundWait *wait, int socket, int waits,
						  int64_t timeout_ns);
} OutboundWait;

typedef struct HostPort
{
	char host[256]; /* without the brackets of an IPv6 address */
	char port[32];  /* "" if there is none */
} HostPort;

/* Splits HOST[:PORT].  ":PORT" means localhost.  Returns false if a part is too long. */
extern bool host_port_split(const char *text, size_t length, HostPort *result);

/* The monotonic clock, in nanoseconds. */
extern int64_t outbound_now(void);
/* Returns a deadline for `address` that divides the time evenly among it and its successors. */
extern int64_t outbound_address_deadline(const struct addrinfo *address, int64_t deadline);
/* The default of OutboundWait.poll_socket. */
extern Status outbound_poll(const OutboundWait *wait, int socket, int waits, int64_t timeout_ns);
/* Sets stream->error and returns `status`. */
extern Status outbound_fail(Stream *stream, Status status, const char *error);

/*
 * Makes `stream` a plain, non-blocking connection.  The optional bind_source() gets the new socket
 * first.  A failure sets errno, to ETIMEDOUT if the wait has ended, and leaves the stream closed.
 */
extern Status outbound_connect(Stream *stream, const struct addrinfo *address,
							   bool (*bind_source)(int socket, int family),
							   const OutboundWait *wait);
/*
 * Starts TLS, with the arguments of tls_connect().  Returns RUSD_INVALID if `context` is NULL or
 * either side rejects the other.
 */
extern Status outbound_handshake(Stream *stream, TlsContext *context, const char *host,
								 const char *protocol, const OutboundWait *wait);
/* Also closes the socket.  The stream may be closed already. */
extern void outbound_close(Stream *stream);

/* Sends all of *data, and advances it past what was sent. */
extern Status outbound_send(Stream *stream, Bytes *data, const OutboundWait *wait);
/* Receives at least one byte.  Returns RUSD_END if the server has closed the connection. */
extern Status outbound_receive(Stream *stream, void *buffer, size_t size, size_t *length,
							   const OutboundWait *wait);

/*
 * Sends an HTTP/1 request and reads until the server closes the connection.  Returns RUSD_INVALID
 * if the buffer is too small.  Even after an error, `response` is a string of *length bytes.
 */
extern Status outbound_http(Stream *stream, const char *request, char *response, size_t size,
							size_t *length, const OutboundWait *wait);

/* Sends the pending output of an HTTP/2 connection.  Returns RUSD_INVALID after a protocol error. */
extern Status outbound_flush(Stream *stream, NetLink *link, const OutboundWait *wait);
/* Like outbound_flush(), and then passes the result of one outbound_receive() to the link. */
extern Status outbound_exchange(Stream *stream, NetLink *link, const OutboundWait *wait);

#endif /* OUTBOUND_H */

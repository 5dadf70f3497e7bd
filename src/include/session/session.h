/*
 * session.h
 *	  The process "backend", which serves one client connection.
 *
 * src/include/session/session.h
 */
#ifndef SESSION_H
#define SESSION_H

#include "audit/audit.h"
#include "ipc/process.h"
#include "tls/stream.h"

typedef enum Transport
{
	TRANSPORT_PLAIN,
	TRANSPORT_TLS,
	TRANSPORT_EITHER /* the first byte of each connection shows whether it uses TLS */
} Transport;

/* With --listen-client-http-urls, HTTP and gRPC have different sockets (HTTP-2). */
typedef enum Serves
{
	SERVES_ALL,
	SERVES_GRPC,
	SERVES_HTTP
} Serves;

typedef struct Connection
{
	int socket;       /* non-blocking */
	const char *peer; /* address of the client, for process titles, logs and checks */
	uint64_t origin;  /* for the postmaster: from where the client comes, see origin_of() */
	Listener listener;
	Transport transport;
	Serves serves;
	/*
	 * The number of the listen socket.  A TLS ticket is valid only on the socket that has issued
	 * it.
	 */
	uint32_t listen_number;
	/*
	 * 0: the process serves only this connection.  Otherwise it gets so many slots, and `socket` is not
	 * that of a client.  All its connections come over it, each with a PassedConnection.
	 */
	uint32_t places;
} Connection;

#define PEER_NAME_BYTES 64

/*
 * What the postmaster sends to a process that serves several connections of one client, together
 * with the next one's socket, and with Connection.keys if there are any.
 */
typedef struct PassedConnection
{
	uint32_t slot;
	char peer[PEER_NAME_BYTES];
	AuditBadge badge; /* for lines of the audit log about this connection */
} PassedConnection;

/*
 * Makes a Stream for an accepted connection.  If the connection has TLS, performs the handshake,
 * and then erases the private keys from this process.  Returns false if the connection was refused
 * and logged, if the client has gone, or if the node stops.
 */
must_check extern bool session_secure(const Connection *connection, Stream *stream);

/*
 * Counts a handshake that is over, and logs it.  `status` is what stream_handshake() has returned, or
 * RUSD_DEADLINE_EXCEEDED.  Returns false if the client is refused.
 */
extern bool session_judge_handshake(const char *peer, Stream *stream, Status status);

/*
 * A backend passes NULL as `secured`.  This function then gives up the rights to shared memory
 * (shm_restrict()), and calls session_secure().
 *
 * A peer process calls this function only if its client does not speak the members' protocol.
 * Before that, the peer process has itself given up these rights and called session_secure().  It
 * passes the stream that session_secure() has made.
 */
does_not_return extern void session_main(const Connection *connection, const Stream *secured);

/*
 * The same for a process that has several places.  It serves all connections that come over
 * connection->socket, and ends when no more can come and the last one is over.
 */
does_not_return extern void session_main_several(const Connection *connection);

#endif /* SESSION_H */

/*
 * session.h
 *	  The process "backend", which serves one client connection or, in the pool, many.
 *
 * src/include/api/session/session.h
 */
#ifndef SESSION_H
#define SESSION_H

#include "base/ipc/process.h"
#include "monitoring/audit/audit.h"
#include "network/tls/stream.h"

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

#define PEER_NAME_BYTES 64
/* Bounds the connections that the failure of one pooled backend affects. */
#define POOL_CONNECTIONS_MAX 256

typedef struct Connection
{
	int socket;                 /* non-blocking */
	char peer[PEER_NAME_BYTES]; /* address of the client, for process titles, logs and checks */
	uint64_t origin;            /* from where the client comes, see origin_of() */
	Listener listener;
	Transport transport;
	Serves serves;
	/*
	 * The number of the listen socket.  A TLS ticket is valid only on the socket that has issued
	 * it.
	 */
	uint32_t listen_number;
	bool is_exposed;     /* other hosts can reach that socket */
	bool is_urgent;      /* it has not waited for backends to have capacity */
	bool prefers_pool;   /* it does not justify a fork */
	uint32_t reassigned; /* times that it was taken back from a pooled backend */
	/* If not 0, `socket` is the channel of a pooled backend with this many slots. */
	uint32_t pool_slots;
} Connection;

/*
 * A message to a pooled backend.  It carries the client's socket and, if the backend inherited an
 * older TLS configuration, a descriptor for tls_contexts_import().
 */
typedef struct PassedConnection
{
	uint64_t sent_ns; /* must come first: the postmaster peeks at it */
	uint32_t slot;    /* 0: a ping, without a connection or socket */
	uint32_t generation;
	uint32_t tls_version;
	Connection connection;
	AuditBadge badge; /* for lines of the audit log about this connection */
} PassedConnection;

/*
 * A message to a metrics relay.  It carries the sockets to a client and to its backend, or else a
 * descriptor for tls_contexts_import().
 */
typedef struct RelayMessage
{
	uint64_t sent_ns; /* must come first: the postmaster peeks at it */
	bool is_tls_update;
	uint32_t tls_version;
	Connection connection;
} RelayMessage;

/*
 * Makes a Stream for an accepted connection.  If the connection has TLS, performs the handshake,
 * and then erases the private keys from this process.  Returns false if the connection was refused
 * and logged, if the client has gone, or if the node stops.
 */
must_check extern bool session_secure(const Connection *connection, Stream *stream);

/* [pm-14] Subjects this slot's new connection to later CRLs.  session_secure() does that itself. */
extern void session_publish_serials(const Stream *stream);

/*
 * A backend passes NULL as `secured`.  This function then gives up the rights to shared memory
 * (shm_restrict()), and performs the handshake.
 *
 * A peer process calls this function only if its client does not speak the members' protocol.
 * Before that, the peer process has itself given up these rights and called session_secure().  It
 * passes the stream that session_secure() has made.
 */
does_not_return extern void session_main(const Connection *connection, const Stream *secured);

/* Serves the connections that arrive over the channel, until SIGTERM. */
does_not_return extern void session_main_pooled(const Connection *channel);
/* The same for a metrics relay, until it is killed.  It has inherited `tls_version`. */
does_not_return extern void session_main_relay(int channel, uint32_t tls_version);

#endif /* SESSION_H */

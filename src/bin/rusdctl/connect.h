/*
 * connect.h
 *	  Connects to an endpoint, with rusdctl's TLS options and error messages.
 *
 * An endpoint is [SCHEME://][HOST]:PORT, or SCHEME://PATH of a socket.  http and unix are plain,
 * https and unixs use TLS.  Without a scheme ConnectOptions.tls decides, as in etcd's client.
 *
 * Deadlines are nanoseconds of the monotonic clock.
 *
 * src/bin/rusdctl/connect.h
 */
#ifndef RUSDCTL_CONNECT_H
#define RUSDCTL_CONNECT_H

#include "base/utils/reason.h"
#include "proxy.h"

/* Options of all connections to one cluster. */
typedef struct ConnectOptions
{
	const char *cacert; /* if this is "", the system's certificates are used */
	const char *cert;   /* if this is "", there is no certificate and no key */
	const char *key;
	/* the name that the server's certificate must have, or NULL for the host of the endpoint */
	const char *server_name;
	bool skip_verify;
	bool tls; /* use TLS for endpoints without a scheme */
	/*
	 * The client sends a ping if the server has sent nothing for this many ns.  It never sends one
	 * if this is 0.
	 */
	int64_t keepalive_time;
	int64_t keepalive_timeout;  /* ns that the server has to answer a ping */
	struct TlsContext *context; /* NULL until connect.c has read the files */
	uint32_t response_max;      /* a longer response fails with ResourceExhausted; 0: 2 GiB */
} ConnectOptions;

/* Reads certificates and keys.  Returns NULL, or an error for free() that names the file. */
extern char *connection_load_files(ConnectOptions *options);

/* An endpoint, and the latest attempt to connect to one of its addresses. */
typedef struct Connection
{
	const char *endpoint; /* as the user wrote it */
	bool tls;
	HostPort server;     /* the host is "localhost" for a Unix socket */
	char authority[320]; /* for the Host and :authority headers */
	bool has_proxy;
	Proxy proxy;
	struct addrinfo *addresses; /* of the proxy, if there is one */
	Stream stream;
	int connect_errno; /* 0 if the server has accepted; EPROTO if a proxy has not reached it */
	bool is_transient; /* a later attempt may not have this error */
	char error[2048];
} Connection;

/*
 * Parses the endpoint, which is not copied, and looks up its addresses.  Returns false with
 * c->error.  In either case the caller must call connection_free().
 */
extern bool connection_resolve(Connection *c, const char *endpoint, bool tls_by_default,
							   int64_t deadline);
/*
 * Replaces c->stream with a connection to one of c->addresses.  `protocol` is "h2" or "http/1.1".
 * Returns false with c->error.
 */
extern bool connection_open(Connection *c, const struct addrinfo *address, ConnectOptions *options,
							const char *protocol, int64_t deadline);
/* Sets c->error and returns false. */
#define connection_fail(c, ...) false_because((c)->error, sizeof((c)->error), __VA_ARGS__)
extern void connection_free(Connection *c);

/* Returns the time of the monotonic clock in nanoseconds. */
#define client_now() outbound_now()
/* Returns a formatted text that the caller frees, or NULL if there is no memory. */
printf_like(1, 2) extern char *error_text(const char *format, ...);

#endif /* RUSDCTL_CONNECT_H */

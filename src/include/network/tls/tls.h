/*
 * tls.h
 *	  A TLS context: certificate, key, authorities, and what the other side must show.
 *
 * A context is made from files, either for listening or for connecting, and never changes.  If a
 * file changes, a new context replaces it; tls/contexts.h does that for the node.  Streams are made
 * with a context (tls/stream.h).
 *
 * A context belongs to one process.  A forked child has a copy of its own, key included.  So the
 * postmaster parses a certificate only once for all backends, and a ticket that one backend issues
 * is valid at the next.
 *
 * Only src/backend/network/tls uses OpenSSL for connections.  Some other files use its hash functions and
 * signatures; test/lint/libraries.txt names them.  Tools can use this code too (see stream.h).
 *
 * src/include/network/tls/tls.h
 */
#ifndef TLS_TLS_H
#define TLS_TLS_H

typedef struct TlsContext TlsContext;

/* No string is NULL.  Lists are comma-separated.  Each file is PEM, or DER with a single object. */
typedef struct TlsOptions
{
	bool listens; /* true: for connections that come in; false: for those that go out */
	/* The certificate, followed by its chain.  A listening side must have one. */
	const char *cert_file;
	const char *key_file; /* the private key of the certificate, not encrypted */
	/*
	 * The trusted authorities.  Without this file, a listening side asks for no certificate, and a
	 * connecting side trusts the authorities of the system.
	 */
	const char *ca_file;
	const char *crl_file; /* any number of revocation lists */
	/* For a connecting side: the server's certificate is not checked. */
	bool skip_verify;
	/*
	 * The next two fields restrict which certificates are accepted.  `allowed_cn` lists the allowed
	 * common names.  If a certificate has several, its last one counts, as in etcd.
	 * `allowed_hostname` lists the allowed host names in the SAN.  Only one of the two fields may
	 * be set.
	 */
	const char *allowed_cn;
	const char *allowed_hostname;
	/*
	 * For a listening side: if the client's certificate has a SAN, the SAN must contain the address
	 * that the client connects from, or a host name with this address.  The handshake blocks while
	 * it waits for the resolver.
	 */
	bool check_address;
	const char *cipher_suites; /* IANA's names of the allowed cipher suites; "": rusd's own list */
	const char *min_version;   /* "TLS1.2", "TLS1.3"; "": TLS1.2 */
	const char *max_version;   /* "TLS1.2", "TLS1.3"; "": no limit */
	bool is_secret;            /* see tls_options_use_secret() */
} TlsOptions;

/* In an initializer: no CRL and no allowed names; the default ciphers and versions. */
#define TLS_DEFAULT_POLICY                                                                         \
	.crl_file = "", .allowed_cn = "", .allowed_hostname = "", .cipher_suites = "",                 \
	.min_version = "", .max_version = ""

/*
 * Derives the certificate and key from the secret in this file.  The other side must show the same
 * certificate, and nothing else is checked.
 */
extern void tls_options_use_secret(TlsOptions *options, const char *path);

/*
 * Waits for those files that are pipes, and keeps their contents for all later contexts.  Calls
 * `announce`, unless it is NULL, before each wait.  On failure, `message` says why.
 */
extern Status tls_read_pipes(const TlsOptions *options, void (*announce)(const char *path),
							 char *message, size_t size);
/*
 * Never waits for a pipe.  On failure, `message` says in one line which file is bad and why.  On
 * success it is empty, or describes the malformed PEM blocks that were skipped.
 */
extern Status tls_context_create(const TlsOptions *options, TlsContext **result, char *message,
								 size_t message_size);

/* The parts of a context that reload independently, as bits. */
#define TLS_PART_IDENTITY 1U /* certificate and key */
#define TLS_PART_CAS 2U
#define TLS_PART_CRLS 4U
#define TLS_PARTS_ALL 7U
#define TLS_MESSAGE_BYTES 1024

typedef struct TlsReload
{
	uint32_t failed_parts;
	char error[TLS_MESSAGE_BYTES];   /* names the files of failed_parts, and the reasons */
	char skipped[TLS_MESSAGE_BYTES]; /* describes malformed PEM blocks of the other parts */
} TlsReload;

/*
 * [tls-3] Creates the successor of `current`, reading the files of `parts`.  All other parts, and
 * those with an unusable file, are copied from `current`.  If that is NULL, every part must load.
 * On failure, *result is NULL and all parts count as failed.
 */
extern Status tls_context_reload(const TlsOptions *options, const TlsContext *current,
								 uint32_t parts, TlsContext **result, TlsReload *reload);
/* Identifies the context's certificate and chain.  `context` may be NULL. */
extern uint64_t tls_context_fingerprint(const TlsContext *context);
/*
 * Erases the private key.  After this no handshake is possible.  A dedicated backend calls it after
 * its handshake.  A process that makes no handshakes must call it when it begins.  The rest of the
 * context lies in memory shared with the parent, and is not freed, except for the CAs and revocation
 * lists, which would outlive a reload.
 */
extern void tls_context_forget_key(TlsContext *context);
/* For a listening context: all earlier session tickets become invalid. */
extern Status tls_context_renew_tickets(TlsContext *context);
/* Streams that were begun with the context stay usable.  NULL is allowed. */
extern void tls_context_destroy(TlsContext *context);

/*
 * Finds the cipher suites in `list` that etcd knows but this OpenSSL lacks.  tls_context_create()
 * leaves them out.
 */
extern void tls_missing_ciphers(const char *list, char *missing, size_t size);

/* Describes the first setting in openssl.cnf that tls_context_create() has skipped, or is NULL. */
extern const char *tls_ignored_setting(void);

/*
 * Returns the earliest time at which a certificate of the context's own chain expires, in seconds
 * since 1970.  Returns INT64_MAX if the context has no certificate.
 */
extern int64_t tls_context_expires(const TlsContext *context);
/* Do its CRLs list one of these stream_peer_serials()?  `context` may be NULL. */
extern bool tls_context_revokes(const TlsContext *context, Bytes serials);

/*
 * For check_address in this process.  list() returns the host names of the expected clients,
 * separated by commas.  A wildcard certificate is also accepted from an address of any of these
 * names that it is valid for.
 */
extern void tls_expect_hosts(const char *(*list)(void) );

/* The version of OpenSSL at run time, such as "3.0.19". */
extern const char *tls_library_version(void);

#endif /* TLS_TLS_H */

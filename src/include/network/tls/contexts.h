/*
 * contexts.h
 *	  The TLS contexts of a node: made from its parameters, and made again when their files change.
 *
 * The postmaster makes the contexts before it forks any process.  It checks the files at each TLS
 * connection, at SIGHUP and every few seconds.  A child inherits the newest contexts.  A child that
 * lives longer than one handshake, such as the process of a peer link, may check the files itself
 * before it connects.
 *
 * src/include/network/tls/contexts.h
 */
#ifndef TLS_CONTEXTS_H
#define TLS_CONTEXTS_H

#include "network/tls/tls.h"

/* Unix times.  Each is the earliest of some certificates, or INT64_MAX if there are none. */
typedef struct TlsExpiry
{
	int64_t expires;
	int64_t renewal_due;
} TlsExpiry;

typedef enum TlsSide
{
	TLS_CLIENTS,  /* for connections that clients open to this member */
	TLS_PEERS,    /* for connections that other members open to this one */
	TLS_TO_PEERS, /* for connections that this member opens to other members */
	TLS_SIDE_COUNT,
	TLS_NO_SIDE = TLS_SIDE_COUNT
} TlsSide;

/* How long a handshake may take.  Each caller must keep a deadline of its own. */
#define TLS_HANDSHAKE_NS (UINT64_C(10) * 1000 * 1000 * 1000)

/*
 * From now on OpenSSL erases what it frees, while a private key may be in it.  This works only
 * before OpenSSL's first allocation, so the postmaster calls it first.
 */
extern void tls_set_up_memory(void);
/* Does that, and loads openssl.cnf and its providers.  Logs the reason of a failure. */
must_check extern bool tls_library_init(void);

/* Waits for the TLS files that are pipes.  Must precede any fork that opens the contexts. */
must_check extern bool tls_contexts_read_pipes(void);
/*
 * Makes the contexts, and the certificates of --auto-tls and --peer-auto-tls.  The postmaster calls
 * this when the data directory exists, and before it forks.  If this returns false, the log says
 * which file is bad and why.
 */
extern bool tls_contexts_open(void);
/* The same for --check-config: new certificates are kept in memory, and nothing is written. */
extern bool tls_contexts_check(void);
/*
 * Makes new contexts if certificate files have changed.  Returns true if it has made any.  An
 * unusable file keeps its last good version.  Also warns once a day of certificates that
 * expire soon.
 */
extern bool tls_contexts_look(void);
/* Does a side still use its previous files, because the newest ones are unusable? */
extern bool tls_contexts_are_stale(void);
/* Of the CA file in use, or of the side's own certificate and chain. */
extern TlsExpiry tls_contexts_expiry(TlsSide side, bool of_cas);
extern bool tls_in_use(void);
/*
 * Returns NULL if that side has no TLS.  The context is valid until the next tls_contexts_look() or
 * tls_contexts_keep().
 */
extern TlsContext *tls_contexts_get(TlsSide side);
/*
 * Returns a number that rises when tls_contexts_look() has changed something.  A process with an older
 * number has old certificates, or tickets that others cannot read.
 */
extern uint32_t tls_contexts_version(TlsSide side);
/*
 * Returns a sealed memfd with a listening side's current credentials and ticket keys, or -1.  It
 * contains the private key, so children that inherit it must close it.
 */
extern int tls_contexts_export(TlsSide side);
/*
 * Replaces a context with an exported one, without opening files.  Handshakes in progress keep the
 * old one.  After a failure, which is logged, the caller must not start handshakes with stale CRLs.
 */
must_check extern bool tls_contexts_import(TlsSide side, int file);
/*
 * For a child process: erases the private keys of all sides but this one.  A dedicated backend keeps
 * the side of its client, and calls this again with TLS_NO_SIDE after its handshake.
 */
extern void tls_contexts_keep(TlsSide side);

/* Warns of stray spaces in a secret.  Loading the file reports all other errors. */
extern void tls_check_secret_file(const char *path);

#endif /* TLS_CONTEXTS_H */

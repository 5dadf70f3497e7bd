/*
 * tls_int.h
 *	  What the files of tls/ share.
 *
 * src/backend/network/tls/tls_int.h
 */
#ifndef TLS_INT_H
#define TLS_INT_H

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include "network/tls/contexts.h"
#include "network/tls/keys.h"
#include "network/tls/stream.h"

#define TICKET_KEYS_BYTES 80 /* a name, and keys for AES-256 and HMAC-SHA256 */
/*
 * Up to this OpenSSL security level, 1024-bit RSA certificates are accepted, as in etcd.  A higher
 * level in openssl.cnf applies in full.
 */
#define DEFAULT_SECURITY_LEVEL 2
#define RSA_BITS_MIN 1024

struct TlsContext
{
	/* Whoever made the context, and each stream until its handshake is over. */
	uint32_t holders;
	/*
	 * This SSL_CTX has no key.  give_certificate() gives the key to each stream for its handshake.
	 */
	SSL_CTX *ssl_context;
	bool listens;
	bool demands; /* the other side must show a certificate */
	bool check_address;
	bool is_secret;    /* the other side must show `certificate` */
	X509 *certificate; /* may be NULL, but only on a side that connects */
	/*
	 * The key of the certificate in DER, on pages of its own.  So a new process can erase it at once.
	 * data is NULL if there is none, or if it was erased.
	 */
	Bytes kept_key;
	EVP_PKEY *key; /* the same, once this process has made a handshake; otherwise NULL */
	/* the other certificates in the file of `certificate`, which lead to an authority */
	STACK_OF(X509) * chain;
	/* The parsed files, until trust_free_parsed().  Verification uses only `trust`. */
	STACK_OF(X509) * trusted;
	STACK_OF(X509_CRL) * revoked;
	Bytes trust;             /* a mapping (trust.c); data is NULL unless the context can verify */
	uint32_t parsed_cas;     /* in the store of ssl_context */
	uint32_t skipping_parts; /* TLS_PART_* whose files had malformed PEM blocks */
	char *allowed_cn; /* allowed common names, separated by commas, or "" if all are allowed */
	char *allowed_hostname; /* allowed host names, separated by commas, or "" if all are allowed */
};

/* ---- context.c ---- */
/* Returns a context without credentials, or NULL. */
extern TlsContext *tls_context_new(const TlsOptions *options);
/* Completes a context once its credentials are loaded. */
extern Status tls_context_configure(const TlsOptions *options, TlsContext *context, char *message,
									size_t size);

/* ---- pem.c ---- */
typedef struct PemReader
{
	Bytes rest;              /* the text that is not read yet */
	uint8_t *buffer;         /* as large as the text; holds the latest block's data */
	bool allows_indentation; /* of BEGIN and END lines */
	int line;                /* the number of lines read */
} PemReader;

typedef struct PemBlock
{
	int line;
	const char *error; /* why the block is malformed; if set, only `line` is valid */
	Bytes label;
	bool is_encrypted; /* according to its headers */
	Bytes der;
} PemBlock;

/* Returns false at the end of the text. */
extern bool pem_next(PemReader *reader, PemBlock *block);

/* ---- input.c ---- */
typedef struct TlsFile
{
	uint8_t *bytes;
	size_t length;
} TlsFile;

/*
 * Returns why the file could not be read, or NULL.  A pipe that tls_read_pipes() has not read is an
 * error unless `may_wait` is set.
 */
extern const char *tls_file_read(const char *path, bool may_wait, TlsFile *file);
extern void tls_file_free(TlsFile *file);
/* Makes later reads of `path` return `content`, as if it had been a pipe. */
extern bool tls_file_substitute(const char *path, Bytes content);
extern bool tls_pipe_was_read(const char *path);
/* Erases the contents of all pipes but those in `options`, which may be NULL. */
extern void tls_pipes_keep(const TlsOptions *options);

/* ---- files.c.  These append to `message` like the functions of tls/keys.h, but never block ---- */
/* Reads a certificate and its chain. */
extern Status tls_load_certificates(const char *path, STACK_OF(X509) * *result, char *message,
									size_t size);
extern Status tls_load_pair_key(const char *path, EVP_PKEY **result, char *message, size_t size);
extern Status tls_load_cas(const char *path, STACK_OF(X509) * *result, char *message, size_t size);
/* Also sorts the lists.  Otherwise every process would have to sort them at its first search. */
extern Status tls_load_crls(const char *path, STACK_OF(X509_CRL) * *result, char *message,
							size_t size);
/* Returns NULL if there is no memory. */
extern STACK_OF(X509) * tls_load_system_cas(void);

/* ---- secret.c ---- */
/* Sets the key, the certificate and `trusted`.  Appends to `message` on failure. */
extern Status tls_derive_identity(const char *path, TlsContext *context, char *message,
								  size_t size);

/* ---- library.c ---- */
/* Returns the reason of the oldest error in OpenSSL's queue, and empties the queue. */
extern const char *tls_library_error(void);
/* Appends to a message, after a semicolon unless it is empty. */
printf_like(3, 4) extern void tls_message_add(char *message, size_t size, const char *format, ...);
/*
 * Makes OpenSSL erase memory before it is freed.  A process that will fork must switch this on
 * while it reads or uses a key.  Returns whether it was on before.
 */
extern bool tls_erase_freed(bool wanted);

/* ---- export.c: for listening contexts ---- */
/* Returns a sealed memfd, or -1. */
extern int tls_context_export(const TlsContext *context);
/* `options` must be those of the exported context.  Returns NULL on failure. */
extern TlsContext *tls_context_import(const TlsOptions *options, int file);

/* ---- trust.c ---- */
/* Without CRLs of its own, `context` gets the serial numbers of `previous`, which may be NULL. */
extern Status trust_pack(TlsContext *context, const TlsContext *previous);
/* Replaces next->trusted with the CAs in the image of `current`. */
extern Status trust_copy_cas(const TlsContext *current, TlsContext *next);
/* A process must call this for a new context before it forks. */
extern void trust_free_parsed(TlsContext *context);
/* Prepares ssl_context for verification.  `advertises`: clients are sent the names of the CAs. */
extern Status trust_install(TlsContext *context, bool advertises);
/* Adds the CAs that this verification can need to the store.  If this fails, reject the peer. */
must_check extern bool trust_prepare(TlsContext *context, X509_STORE_CTX *request);
/* Empties the store if it has grown too large.  No verification may be in progress. */
extern void trust_trim(TlsContext *context);
/* A walk over the certificates of a handshake to which the CRLs apply, the verified chain first. */
typedef struct RevocableWalk
{
	const STACK_OF(X509) * verified;
	const STACK_OF(X509) * presented;
	int next;
} RevocableWalk;

/* Returns NULL at the end. */
extern X509 *next_revocable(RevocableWalk *walk);
/* Compares only the serial number.  Also returns true if it cannot tell. */
extern bool trust_is_revoked(const TlsContext *context, const X509 *certificate);
extern void trust_release(TlsContext *context);

/* ---- chain.c ---- */
/*
 * Verifies the certificate in `request` for `usage`, an XKU_* value.  Stores the chain in `request`,
 * or the error and the certificate that caused it.
 */
extern bool tls_verify_chain(X509_STORE_CTX *request, uint32_t usage, int64_t now);

/* ---- verify.c ---- */
/* libssl's verification callback: checks the chain, revocation and names. */
extern int tls_verify(X509_STORE_CTX *store_context, void *arg);

/* ---- renewal.c ---- */
/*
 * [tls-10] Returns why the certificate of `next` would fail where that of `current` works, or NULL.
 * `usage` is a set of XKU_SSL_* in which the CAs of `next` should accept it, and `hosts` is a
 * NULL-terminated list of the names under which it is reached.
 */
extern const char *tls_renewal_defect(const TlsContext *current, TlsContext *next, uint32_t usage,
									  const char *const *hosts);
/* The same without a current certificate: why a reload may reject that of `context`, or NULL. */
extern const char *tls_certificate_defect(TlsContext *context, uint32_t usage,
										  const char *const *hosts);
/* Gives `next`, which has made no handshake, the certificate and key of `current`. */
extern Status tls_renewal_undo(const TlsContext *current, TlsContext *next);

/* ---- certificate.c ---- */
#define TLS_NO_EXPIRY ((TlsExpiry){INT64_MAX, INT64_MAX})

/* Both arguments may be NULL.  Ignores one of `others` that a later one with its name and key replaces. */
extern TlsExpiry tls_expiry(const X509 *leaf, const STACK_OF(X509) * others);
/*
 * Returns the time when the certificate expires, in seconds since 1970, or INT64_MAX if it never
 * expires.
 */
extern int64_t certificate_expires(const X509 *certificate);
/* A truncated SHA-256 digest for noticing changes.  Both arguments may be NULL. */
extern uint64_t chain_fingerprint(const X509 *leaf, const STACK_OF(X509) * others);
/* Sets the subject and the issuer of a self-signed certificate. */
extern bool certificate_set_organization(X509 *certificate, int string_type,
										 const char *organization);
/*
 * Returns the earliest time at which a certificate of the chain expires, in seconds since 1970.
 * Returns INT64_MAX if none of them ever expires.
 */
extern int64_t chain_expires(const STACK_OF(X509) * chain);
/*
 * Does the certificate name this host?  `host` is a name, or an address with or without brackets.
 * Only the SAN of the certificate counts.
 */
extern bool tls_names_host(const X509 *certificate, const char *host);
/*
 * Copies the last common name to `buffer`, in UTF-8.  If there is none, or if it does not fit, sets
 * `buffer` to "" and returns false.
 */
extern bool tls_common_name(const X509 *certificate, char *buffer, size_t size);

#endif /* TLS_INT_H */

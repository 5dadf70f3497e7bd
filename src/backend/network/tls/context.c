/*
 * context.c
 *	  Makes a TLS context from files and options.
 *
 * src/backend/network/tls/context.c
 */
#include "rusd.h"

#include <openssl/rand.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tls_int.h"

/* ==== versions and cipher suites ==== */

/* Cipher suites with forward secrecy and authenticated encryption.  HTTP/2 allows no others. */
#define GOOD_CIPHERS "ECDHE+AESGCM:ECDHE+CHACHA20:!aNULL:!PSK"
#define GOOD_SUITES "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_256_GCM_SHA384"
#define NAME_SIZE 128
#define CIPHERS_SIZE 2048

typedef int (*SecurityRule)(const SSL *ssl, const SSL_CTX *of, int operation, int bits, int kind,
							void *about, void *arg);

/* OpenSSL's own function that checks keys and ciphers against the security level of the system. */
static SecurityRule library_rule;

/*
 * Accepts the keys and signatures of all certificates, because they are checked elsewhere.  The
 * other side checks our certificates, as in etcd.  chain.c checks the certificates of the
 * other side.
 */
static int
judge_strength(const SSL *ssl, const SSL_CTX *of, int operation, int bits, int kind, void *about,
			   void *arg)
{
	switch (operation & ~SSL_SECOP_PEER)
	{
		case SSL_SECOP_EE_KEY:
		case SSL_SECOP_CA_KEY:
		case SSL_SECOP_CA_MD:
			return 1;
		default:
			return library_rule(ssl, of, operation, bits, kind, about, arg);
	}
}

static int
version_number(const char *name)
{
	return strcmp(name, "TLS1.3") == 0 ? TLS1_3_VERSION : TLS1_2_VERSION;
}

/* The flags can only narrow the range that openssl.cnf allows. */
static Status
set_versions(const TlsOptions *options, SSL_CTX *of, char *message, size_t size)
{
	long lowest =
		Max(SSL_CTX_get_min_proto_version(of), (long) version_number(options->min_version));
	long highest = SSL_CTX_get_max_proto_version(of);

	if (*options->max_version != '\0' &&
		(highest == 0 || highest > version_number(options->max_version)))
		highest = version_number(options->max_version);
	if (SSL_CTX_set_min_proto_version(of, lowest) == 1 &&
		SSL_CTX_set_max_proto_version(of, highest) == 1)
		return RUSD_OK;
	snprintf(message, size, "versions %s to %s: %s", options->min_version, options->max_version,
			 tls_library_error());
	return RUSD_INVALID;
}

/* ---- cipher suites, by the names that IANA gives them ---- */

/* Removes the first name from a comma-separated list and returns it in `name`. */
static bool
tls_protocol_next_name(const char **list, char name[NAME_SIZE])
{
	size_t length = strcspn(*list, ",");

	if (**list == '\0')
		return false;
	snprintf(name, NAME_SIZE, "%.*s", (int) length, *list);
	*list += length + ((*list)[length] == ',');
	return true;
}

/* Returns OpenSSL's name for a cipher suite, or NULL if it has none. */
static const char *
library_name(const char *name)
{
	const char *known;

	/* Go accepts these older names too, and they are still in lists that people copy. */
	if (strcmp(name, "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305") == 0)
		name = "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256";
	else if (strcmp(name, "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305") == 0)
		name = "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256";
	known = OPENSSL_cipher_name(name);
	return known == NULL || strcmp(known, "(NONE)") == 0 ? NULL : known;
}

/* Is this a suite that etcd accepts, but that this OpenSSL was built without? */
static bool
tls_protocol_is_missing(const char *name)
{
	static const char *const weak[] = {"TLS_RSA_WITH_RC4_128_SHA", "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
									   "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
									   "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
									   "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA"};

	for (size_t i = 0; i < lengthof(weak); i++)
		if (strcmp(name, weak[i]) == 0)
			return library_name(name) == NULL;
	return false;
}

void
tls_missing_ciphers(const char *list, char *missing, size_t size)
{
	char name[NAME_SIZE];
	size_t used = 0;

	*missing = '\0';
	while (used < size && tls_protocol_next_name(&list, name))
		if (tls_protocol_is_missing(name))
			used +=
				(size_t) snprintf(missing + used, size - used, "%s%s", used == 0 ? "" : ",", name);
}

/*
 * Sets the cipher suites for TLS 1.2.  As in etcd, the suites of TLS 1.3 cannot be chosen.  But if
 * the list has only suites of TLS 1.3, all older versions of TLS are switched off.
 */
static Status
set_ciphers(const char *list, SSL_CTX *of, char *message, size_t size)
{
	char chosen[CIPHERS_SIZE] = "", name[NAME_SIZE];
	size_t used = 0;
	bool newest = false;
	const char *rest = list;

	while (tls_protocol_next_name(&rest, name))
	{
		const char *known = library_name(name);

		if (tls_protocol_is_missing(name))
			continue;
		if (known == NULL || used + strlen(known) + 2 > sizeof(chosen))
		{
			snprintf(message, size, "unexpected TLS cipher suite \"%s\"", name);
			return RUSD_INVALID;
		}
		if (strncmp(known, "TLS_", 4) == 0)
			newest = true;
		else
			used += (size_t) snprintf(chosen + used, sizeof(chosen) - used, "%s%s",
									  used == 0 ? "" : ":", known);
	}
	if (used > 0 ? SSL_CTX_set_cipher_list(of, chosen) == 1
				 : newest && SSL_CTX_get_max_proto_version(of) != TLS1_2_VERSION &&
					   SSL_CTX_set_min_proto_version(of, TLS1_3_VERSION) == 1)
		return RUSD_OK;
	ERR_clear_error();
	snprintf(message, size, "none of the cipher suites %s is available", list);
	return RUSD_INVALID;
}

/* Selects those of our default suites that openssl.cnf allows, in our order. */
static bool
set_default_ciphers(SSL_CTX *of)
{
	STACK_OF(SSL_CIPHER) *allowed = sk_SSL_CIPHER_dup(SSL_CTX_get_ciphers(of));
	char tls12[CIPHERS_SIZE] = "", tls13[CIPHERS_SIZE] = "";
	bool ok = allowed != NULL && SSL_CTX_set_ciphersuites(of, GOOD_SUITES) == 1 &&
			  SSL_CTX_set_cipher_list(of, GOOD_CIPHERS) == 1;

	for (int i = 0; ok && i < sk_SSL_CIPHER_num(SSL_CTX_get_ciphers(of)); i++)
	{
		const SSL_CIPHER *cipher = sk_SSL_CIPHER_value(SSL_CTX_get_ciphers(of), i);
		char *list = SSL_CIPHER_get_kx_nid(cipher) == NID_kx_any ? tls13 : tls12;
		size_t used = strlen(list);

		if (sk_SSL_CIPHER_find(allowed, cipher) >= 0)
			snprintf(list + used, CIPHERS_SIZE - used, "%s%s", used == 0 ? "" : ":",
					 SSL_CIPHER_get_name(cipher));
	}
	sk_SSL_CIPHER_free(allowed);
	return ok && SSL_CTX_set_ciphersuites(of, tls13) == 1 &&
		   (*tls12 != '\0' ? SSL_CTX_set_cipher_list(of, tls12) == 1
						   : SSL_CTX_set_min_proto_version(of, TLS1_3_VERSION) == 1);
}

static Status
tls_set_up_protocol(const TlsOptions *options, SSL_CTX *of, char *message, size_t size)
{
	Status status = set_versions(options, of, message, size);

	library_rule = SSL_CTX_get_security_callback(of);
	if (SSL_CTX_get_security_level(of) <= DEFAULT_SECURITY_LEVEL)
		SSL_CTX_set_security_callback(of, judge_strength);
	if (status != RUSD_OK)
		return status;
	if (!set_default_ciphers(of))
	{
		snprintf(message, size, "could not select cipher suites that openssl.cnf allows: %s",
				 tls_library_error());
		return RUSD_INVALID;
	}
	return *options->cipher_suites == '\0' ? RUSD_OK
										   : set_ciphers(options->cipher_suites, of, message, size);
}

/* ==== session tickets ==== */

/*
 * All backends inherit the keys that encrypt the tickets from the postmaster.
 *
 * A client that has to show a certificate gets no ticket [tls-2].  OpenSSL would parse that certificate
 * again for each ticket that it makes or reads, and this takes longer than a signature on P-256.
 */

#define TICKET_SECONDS 7200

/*
 * Makes no ticket for a client that does not say how it would resume a session (RFC 8446, section
 * 4.2.9).  Go's clients, among them etcd's own, do not say so by default.
 */
static int
read_hello(SSL *ssl, int *alert, void *arg)
{
	const unsigned char *modes;
	size_t length;

	(void) alert;
	(void) arg;
	if (SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_psk_kex_modes, &modes, &length) != 1)
		(void) SSL_set_num_tickets(ssl, 0);
	return SSL_CLIENT_HELLO_SUCCESS;
}

/* Reads `context->demands`, so the caller must set that field first. */
static bool
tls_tickets_set_up(TlsContext *context)
{
	SSL_CTX *of = context->ssl_context;

	if (context->demands)
	{
		/* The option is for TLS 1.2.  TLS 1.3 looks at the number of tickets. */
		SSL_CTX_set_options(of, SSL_OP_NO_TICKET);
		return SSL_CTX_set_num_tickets(of, 0) == 1;
	}
	SSL_CTX_set_client_hello_cb(of, read_hello, NULL);
	SSL_CTX_set_timeout(of, TICKET_SECONDS);
	return SSL_CTX_set_num_tickets(of, 1) == 1;
}

Status
tls_context_renew_tickets(TlsContext *context)
{
	uint8_t keys[TICKET_KEYS_BYTES];
	bool done = RAND_priv_bytes(keys, sizeof(keys)) == 1 &&
				SSL_CTX_set_tlsext_ticket_keys(context->ssl_context, keys, sizeof(keys)) == 1;

	OPENSSL_cleanse(keys, sizeof(keys));
	ERR_clear_error();
	return done ? RUSD_OK : RUSD_IO;
}

/* ==== certificate and key ==== */

/*
 * For postmaster, peer processes and tools.  If no handshake can succeed with the two, they are
 * refused here, with the reason.  Otherwise every connection would fail later.
 */

/* Go's limit for the message with a certificate and its chain. */
#define CERTIFICATES_MAX (256 * 1024)
/* A round moves up to 17 kB each way, so even the largest chain needs fewer. */
#define ROUNDS_MAX 100

/* ---- a handshake in memory, in which both ends have the same certificate and key ---- */

static int
take_anybody(X509_STORE_CTX *store_context, void *arg)
{
	(void) arg;
	X509_STORE_CTX_set_error(store_context, X509_V_OK);
	return 1;
}

/* Makes both ends of a connection in memory.  Both use the same certificate. */
static bool
connect_ends(SSL_CTX *of, SSL **server, SSL **client)
{
	BIO *here, *there;

	*server = SSL_new(of);
	*client = SSL_new(of);
	if (*server == NULL || *client == NULL || BIO_new_bio_pair(&here, 0, &there, 0) != 1)
		return false;
	SSL_set_bio(*server, here, here);
	SSL_set_bio(*client, there, there);
	SSL_set_accept_state(*server);
	SSL_set_connect_state(*client);
	return true;
}

/*
 * Does the next step of the handshake at one end.  Returns RUSD_AGAIN if this end waits for the
 * other one.
 */
static Status
tls_identity_go_on(SSL *end)
{
	int result = SSL_do_handshake(end);
	int error = SSL_get_error(end, result);

	if (result == 1)
		return RUSD_OK;
	return error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE ? RUSD_AGAIN
																		 : RUSD_INVALID;
}

static bool
tls_identity_shake_hands(SSL_CTX *of)
{
	SSL *server, *client;
	Status one = connect_ends(of, &server, &client) ? RUSD_AGAIN : RUSD_INVALID;
	Status other = one;

	for (int i = 0; i < ROUNDS_MAX && (one == RUSD_AGAIN || other == RUSD_AGAIN); i++)
	{
		one = tls_identity_go_on(client);
		/* Another step would clear the client's reason from OpenSSL's error queue. */
		other = one == RUSD_INVALID ? one : tls_identity_go_on(server);
		if (other == RUSD_INVALID)
			break;
	}
	SSL_free(server);
	SSL_free(client);
	return one == RUSD_OK && other == RUSD_OK;
}

/* Tries a handshake with the TLS versions and cipher suites of the options. */
static Status
try_pair(const TlsOptions *options, const TlsContext *context, char *message, size_t size)
{
	SSL_CTX *of = SSL_CTX_new(TLS_method());
	Status status = of == NULL ? RUSD_NO_MEMORY : tls_set_up_protocol(options, of, message, size);

	if (status == RUSD_OK)
	{
		ERR_clear_error();
		SSL_CTX_set_verify(of, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
		SSL_CTX_set_cert_verify_callback(of, take_anybody, NULL);
		SSL_CTX_set_max_cert_list(of, CERTIFICATES_MAX);
		/* Tickets contain the client's certificate, and would fill the buffer that nobody reads. */
		SSL_CTX_set_options(of, SSL_OP_NO_TICKET);
		(void) SSL_CTX_set_num_tickets(of, 0);
		if (SSL_CTX_use_cert_and_key(of, context->certificate, context->key, context->chain, 1) !=
				1 ||
			!tls_identity_shake_hands(of))
		{
			bool is_too_large = ERR_GET_REASON(ERR_peek_error()) == SSL_R_EXCESSIVE_MESSAGE_SIZE;
			const char *why = tls_library_error();

			snprintf(message, size, "%s: unusable for a TLS handshake: %s", options->cert_file,
					 is_too_large ? "the certificate and its chain exceed 256 KiB" : why);
			status = RUSD_INVALID;
		}
	}
	SSL_CTX_free(of);
	return status;
}

/* ---- the certificate and its key ---- */

static Status
match_pair(const TlsOptions *options, const TlsContext *context, char *message, size_t size)
{
	bool later = false;

	if (X509_check_private_key(context->certificate, context->key) == 1)
		return RUSD_OK;
	for (int i = 0; i < sk_X509_num(context->chain); i++)
		later |= X509_check_private_key(sk_X509_value(context->chain, i), context->key) == 1;
	ERR_clear_error();
	tls_message_add(message, size, "%s: key does not match the certificate in %s%s",
					options->key_file, options->cert_file,
					later ? "; it matches a later one, which must come first" : "");
	return RUSD_INVALID;
}

/* Go clients cannot complete a handshake with other keys.  ML-DSA keys load from OpenSSL 3.5 on. */
static bool
is_supported_key(const EVP_PKEY *key)
{
	char curve[32];

	if (EVP_PKEY_is_a(key, "RSA"))
		return EVP_PKEY_get_bits(key) >= RSA_BITS_MIN;
	if (EVP_PKEY_is_a(key, "EC") && EVP_PKEY_get_group_name(key, curve, sizeof(curve), NULL) == 1)
		return strcmp(curve, SN_X9_62_prime256v1) == 0 || strcmp(curve, SN_secp384r1) == 0 ||
			   strcmp(curve, SN_secp521r1) == 0;
	return EVP_PKEY_is_a(key, "ED25519") || EVP_PKEY_is_a(key, "ML-DSA-44") ||
		   EVP_PKEY_is_a(key, "ML-DSA-65") || EVP_PKEY_is_a(key, "ML-DSA-87");
}

/*
 * Most processes never use the key, and only erase it.  To free the objects that OpenSSL makes of it would
 * cost each of them more than a dozen pages.
 */
static Status
keep_key(TlsContext *context)
{
	uint8_t *bytes = NULL, *pages = MAP_FAILED;
	int length = i2d_PrivateKey(context->key, &bytes);

	if (length > 0)
		pages =
			mmap(NULL, (size_t) length, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (pages != MAP_FAILED)
	{
		memcpy(pages, bytes, (size_t) length);
		context->kept_key = (Bytes){pages, (size_t) length};
	}
	OPENSSL_free(bytes);
	EVP_PKEY_free(context->key);
	context->key = NULL;
	return pages != MAP_FAILED ? RUSD_OK : RUSD_NO_MEMORY;
}

/* Makes the key that OpenSSL can use, before the first handshake of a process. */
static bool
take_key(TlsContext *context)
{
	const uint8_t *bytes = context->kept_key.data;

	if (context->key == NULL && bytes != NULL)
	{
		bool before = tls_erase_freed(true);

		context->key = d2i_AutoPrivateKey(NULL, &bytes, (long) context->kept_key.length);
		(void) tls_erase_freed(before);
	}
	return context->key != NULL;
}

static Status
load_pair(const TlsOptions *options, TlsContext *context, char *message, size_t size)
{
	Status status = tls_load_certificates(options->cert_file, &context->chain, message, size);

	if (status != RUSD_OK)
		return status;
	context->certificate = sk_X509_shift(context->chain);
	status = tls_load_pair_key(options->key_file, &context->key, message, size);
	return status == RUSD_OK ? match_pair(options, context, message, size) : status;
}

/*
 * Loads the certificate, the chain and the key, and tries them in a handshake.  On failure,
 * `message` says why.
 */
static Status
tls_load_identity(const TlsOptions *options, TlsContext *context, char *message, size_t size)
{
	Status status;

	if ((*options->cert_file == '\0') != (*options->key_file == '\0') ||
		(options->listens && *options->cert_file == '\0'))
	{
		snprintf(message, size, "KeyFile and CertFile must both be present[key: %s, cert: %s]",
				 options->key_file, options->cert_file);
		return RUSD_INVALID;
	}
	if (*options->cert_file == '\0')
		return RUSD_OK;
	status = options->is_secret ? tls_derive_identity(options->key_file, context, message, size)
								: load_pair(options, context, message, size);
	if (status != RUSD_OK)
		return status;
	if (!is_supported_key(context->key))
	{
		snprintf(message, size,
				 "%s: unsupported key type: it must be RSA of at least 1024 bits, ECDSA on P-256, "
				 "P-384 or P-521, Ed25519, or ML-DSA",
				 options->key_file);
		return RUSD_INVALID;
	}
	status = try_pair(options, context, message, size);
	return status == RUSD_OK ? keep_key(context) : status;
}

/* ==== the context ==== */

/*
 * For postmaster, peer processes and tools.  The key is never put into the SSL_CTX, which would
 * keep it as long as any stream lives.  Each stream gets the key for its handshake, and drops it
 * afterwards.
 */

#define READ_BUFFER (32 * 1024)

static int
give_certificate(SSL *ssl, void *arg)
{
	TlsContext *context = arg;

	/*
	 * If this program connects to a server, it may have no certificate.  But if there is a
	 * certificate without its key, the key was erased from memory, and the handshake must fail.
	 */
	if (!take_key(context))
		return context->certificate == NULL;
	return SSL_use_cert_and_key(ssl, context->certificate, context->key, context->chain, 1);
}

static int
choose_protocol(SSL *ssl, const unsigned char **chosen, unsigned char *chosen_length,
				const unsigned char *offered, unsigned int length, void *arg)
{
	static const uint8_t spoken[] = {2, 'h', '2', 8, 'h', 't', 't', 'p', '/', '1', '.', '1'};
	unsigned char *found;

	(void) ssl;
	(void) arg;
	if (SSL_select_next_proto(&found, chosen_length, spoken, sizeof(spoken), offered, length) !=
		OPENSSL_NPN_NEGOTIATED)
		return SSL_TLSEXT_ERR_ALERT_FATAL;
	*chosen = found;
	return SSL_TLSEXT_ERR_OK;
}

static Status
set_up_library(TlsContext *context)
{
	SSL_CTX *of = context->ssl_context;

	/*
	 * A connection may end without a close_notify (SSL_OP_IGNORE_UNEXPECTED_EOF).  HTTP itself says
	 * where a message ends, so a message that was cut off is still noticed.
	 */
	SSL_CTX_set_options(of, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
								SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA |
								SSL_OP_IGNORE_UNEXPECTED_EOF);
	SSL_CTX_set_mode(of, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
							 SSL_MODE_RELEASE_BUFFERS);
	/* With this, one system call can read several TLS records. */
	SSL_CTX_set_read_ahead(of, 1);
	SSL_CTX_set_default_read_buffer_len(of, READ_BUFFER);
	SSL_CTX_set_max_cert_list(of, CERTIFICATES_MAX);
	SSL_CTX_set_session_cache_mode(of, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_cert_cb(of, give_certificate, context);
	if (!context->listens)
		return RUSD_OK;
	SSL_CTX_set_alpn_select_cb(of, choose_protocol, NULL);
	return tls_tickets_set_up(context) ? RUSD_OK : RUSD_NO_MEMORY;
}

static Status
load_trusted(const TlsOptions *options, TlsContext *context, char *message, size_t size)
{
	if (*options->ca_file != '\0')
		return tls_load_cas(options->ca_file, &context->trusted, message, size);
	context->trusted = tls_load_system_cas();
	return context->trusted != NULL ? RUSD_OK : RUSD_NO_MEMORY;
}

Status
tls_context_configure(const TlsOptions *options, TlsContext *context, char *message, size_t size)
{
	SSL_CTX *of = context->ssl_context;
	Status status = set_up_library(context);

	if (status == RUSD_OK)
		status = tls_set_up_protocol(options, of, message, size);
	if (status != RUSD_OK || !context->demands)
		return status;
	SSL_CTX_set_verify(of, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
	SSL_CTX_set_cert_verify_callback(of, tls_verify, NULL);
	return trust_install(context, options->listens);
}

static char ignored_setting[256];

const char *
tls_ignored_setting(void)
{
	return *ignored_setting != '\0' ? ignored_setting : NULL;
}

/*
 * OpenSSL 3.0 ignores an invalid TLS setting in openssl.cnf.  From 3.4 on it fails if the file has
 * config_diagnostics, as Debian's does, so a newer library alone would stop a member.
 */
static SSL_CTX *
new_ssl_context(const SSL_METHOD *method)
{
	SSL_CTX *result;

	ERR_clear_error();
	result = SSL_CTX_new(method);
#if OPENSSL_VERSION_PREREQ(3, 4)
	if (result == NULL &&
		ERR_GET_REASON(ERR_peek_last_error()) == SSL_R_ERROR_IN_SYSTEM_DEFAULT_CONFIG)
	{
		const char *detail = "";

		(void) ERR_peek_error_data(&detail, NULL);
		(void) snprintf(ignored_setting, sizeof(ignored_setting),
						"openssl.cnf has an invalid setting: %s", detail);
		ERR_clear_error();
		OSSL_LIB_CTX_set_conf_diagnostics(NULL, 0);
		result = SSL_CTX_new(method);
	}
#endif
	return result;
}

TlsContext *
tls_context_new(const TlsOptions *options)
{
	TlsContext *context = calloc(1, sizeof(TlsContext));

	if (context == NULL)
		return NULL;
	context->holders = 1;
	context->listens = options->listens;
	context->demands = options->listens ? *options->ca_file != '\0' : !options->skip_verify;
	context->check_address = options->check_address;
	context->is_secret = options->is_secret;
	context->allowed_cn = strdup(options->allowed_cn);
	context->allowed_hostname = strdup(options->allowed_hostname);
	context->ssl_context =
		new_ssl_context(options->listens ? TLS_server_method() : TLS_client_method());
	if (context->allowed_cn != NULL && context->allowed_hostname != NULL &&
		context->ssl_context != NULL)
		return context;
	tls_context_destroy(context);
	return NULL;
}

static Status
read_part(const TlsOptions *options, uint32_t part, TlsContext *next, char *message, size_t size)
{
	if (part == TLS_PART_IDENTITY)
		return tls_load_identity(options, next, message, size);
	if (part == TLS_PART_CAS)
		return load_trusted(options, next, message, size);
	return tls_load_crls(options->crl_file, &next->revoked, message, size);
}

/* Also discards whatever a failed read_part() has left. */
static Status
keep_part(const TlsContext *current, uint32_t part, TlsContext *next)
{
	next->skipping_parts |= current->skipping_parts & part;
	if (part == TLS_PART_IDENTITY)
		return tls_renewal_undo(current, next);
	if (part == TLS_PART_CAS)
		return trust_copy_cas(current, next);
	sk_X509_CRL_pop_free(next->revoked, X509_CRL_free);
	next->revoked = NULL; /* trust_pack() copies the serial numbers */
	return RUSD_OK;
}

static Status
load_part(const TlsOptions *options, const TlsContext *current, uint32_t part, TlsContext *next,
		  TlsReload *reload)
{
	char message[512] = "";
	Status status = read_part(options, part, next, message, sizeof(message));

	if (status == RUSD_OK && *message == '\0')
		return RUSD_OK;
	/* A block that has become malformed is probably half-written [tls-7]. */
	if (status == RUSD_OK && (current == NULL || (current->skipping_parts & part) != 0))
	{
		next->skipping_parts |= part;
		tls_message_add(reload->skipped, sizeof(reload->skipped), "%s", message);
		return RUSD_OK;
	}
	reload->failed_parts |= part;
	tls_message_add(reload->error, sizeof(reload->error), "%s",
					*message != '\0' ? message : status_text(status));
	return current == NULL ? status : keep_part(current, part, next);
}

Status
tls_context_reload(const TlsOptions *options, const TlsContext *current, uint32_t parts,
				   TlsContext **result, TlsReload *reload)
{
	uint32_t used = TLS_PART_IDENTITY;
	TlsContext *next;
	bool before;
	Status status;

	tls_set_up_memory();
	*result = NULL;
	*reload = (TlsReload){0};
	/* A secret is identity and trust in one. */
	if (options->is_secret)
		current = NULL;
	next = tls_context_new(options);
	status = next == NULL ? RUSD_NO_MEMORY : RUSD_OK;
	if (status == RUSD_OK && next->demands)
		used |= (options->is_secret ? 0 : TLS_PART_CAS) |
				(*options->crl_file == '\0' ? 0 : TLS_PART_CRLS);
	/* The key may also be in the file with the certificates. */
	before = tls_erase_freed(true);
	for (uint32_t part = 1; status == RUSD_OK && part <= used; part <<= 1)
		if ((used & part) != 0)
			status = current == NULL || (parts & part) != 0
						 ? load_part(options, current, part, next, reload)
						 : keep_part(current, part, next);
	if (status == RUSD_OK && next->demands)
		status = trust_pack(next, current);
	if (status == RUSD_OK)
		status = tls_context_configure(options, next, reload->error, sizeof(reload->error));
	(void) tls_erase_freed(before);
	if (status != RUSD_OK)
	{
		if (status == RUSD_NO_MEMORY)
			snprintf(reload->error, sizeof(reload->error), "could not create a TLS context: %s",
					 ERR_peek_error() != 0 ? tls_library_error() : "out of memory");
		reload->failed_parts = TLS_PARTS_ALL;
		tls_context_destroy(next);
		return status;
	}
	*result = next;
	return RUSD_OK;
}

Status
tls_context_create(const TlsOptions *options, TlsContext **result, char *message,
				   size_t message_size)
{
	TlsReload reload;
	Status status = tls_context_reload(options, NULL, TLS_PARTS_ALL, result, &reload);

	snprintf(message, message_size, "%s", reload.skipped);
	if (status != RUSD_OK)
		tls_message_add(message, message_size, "%s", reload.error);
	return status;
}

uint64_t
tls_context_fingerprint(const TlsContext *context)
{
	return context == NULL ? 0 : chain_fingerprint(context->certificate, context->chain);
}

void
tls_context_forget_key(TlsContext *context)
{
	bool before = tls_erase_freed(true);

	EVP_PKEY_free(context->key);
	context->key = NULL;
	(void) tls_erase_freed(before);
	/* Whoever has the keys of tickets can read what was sent to clients of TLS 1.2 that have resumed a session. */
	if (context->listens && !context->demands && context->ssl_context != NULL)
	{
		const uint8_t none[TICKET_KEYS_BYTES] = {0};

		SSL_CTX_set_options(context->ssl_context, SSL_OP_NO_TICKET);
		(void) SSL_CTX_set_tlsext_ticket_keys(context->ssl_context, (void *) (uintptr_t) none,
											  sizeof(none));
	}
	if (context->kept_key.data != NULL)
		(void) munmap((void *) (uintptr_t) context->kept_key.data, context->kept_key.length);
	context->kept_key = (Bytes){NULL, 0};
	trust_release(context);
}

void
tls_context_destroy(TlsContext *context)
{
	if (context == NULL || --context->holders > 0)
		return;
	tls_context_forget_key(context);
	X509_free(context->certificate);
	sk_X509_pop_free(context->chain, X509_free);
	sk_X509_pop_free(context->trusted, X509_free);
	sk_X509_CRL_pop_free(context->revoked, X509_CRL_free);
	SSL_CTX_free(context->ssl_context);
	free(context->allowed_cn);
	free(context->allowed_hostname);
	free(context);
}

int64_t
tls_context_expires(const TlsContext *context)
{
	if (context->certificate == NULL)
		return INT64_MAX;
	return Min(certificate_expires(context->certificate), chain_expires(context->chain));
}

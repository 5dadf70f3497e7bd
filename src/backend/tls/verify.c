/*
 * verify.c
 *	  Checks the other side's certificate: its chain, revocation, and whom the options allow.
 *
 * src/backend/tls/verify.c
 */
#include "rusd.h"

#include <netdb.h>
#include <strings.h>

#include "port/clock.h"
#include "port/resolve.h"
#include "tls_int.h"

/* ==== a chain to an authority ==== */

/*
 * For backends, peer processes and tools, in a handshake.  The search works like that of Go's
 * crypto/x509, because etcd uses it.  OpenSSL's X509_verify_cert() tries only the first authority
 * with the right name.  That is not enough after an authority was renewed: the old and the new one
 * have the same name, and both are trusted.  So this search tries all of them.
 */

/*
 * The search tries at most this many issuers, as in Go.  Without a limit, a stranger could make the
 * server check signatures for a long time.
 */
#define TRIES_MAX 100

/* How well a possible issuer matches the key id in a certificate.  The best are tried first. */
typedef enum KeyMatch
{
	KEY_IDS_EQUAL, /* the two key ids are equal, or both are missing */
	KEY_ID_MISSING,
	KEY_IDS_DIFFER,
	KEY_MATCH_COUNT
} KeyMatch;

typedef struct Search
{
	/*
	 * Has the trusted authorities, and the certificates of the other side.  If the search fails,
	 * the error is stored here.
	 */
	X509_STORE_CTX *context;
	uint32_t usage;
	int64_t now;
	int tries;
	/*
	 * The chain that was found so far: the certificate, its issuer, the issuer of that one, and so
	 * on.
	 */
	STACK_OF(X509) * chain;
} Search;

static bool find_issuer(Search *search);

static bool
tls_chain_refuse(Search *search, int error, X509 *certificate)
{
	/* The first error counts, because the most likely issuer is tried first. */
	if (X509_STORE_CTX_get_error(search->context) == X509_V_OK)
	{
		X509_STORE_CTX_set_error(search->context, error);
		X509_STORE_CTX_set_current_cert(search->context, certificate);
	}
	return false;
}

/*
 * Like tls_chain_refuse(), but for an error that matters more than an error of a single issuer.  So it
 * replaces an error that was stored before.
 */
static bool
refuse_outright(Search *search, int error, X509 *certificate)
{
	X509_STORE_CTX_set_error(search->context, X509_V_OK);
	return tls_chain_refuse(search, error, certificate);
}

static STACK_OF(X509) * authorities_named(const Search *search, const X509_NAME *name)
{
	return X509_STORE_CTX_get_lookup_certs(search->context)(search->context, name);
}

/* Compares byte by byte, as Go does: upper and lower case differ. */
static bool
is_same_name(const X509_NAME *a, const X509_NAME *b)
{
	const uint8_t *a_bytes, *b_bytes;
	size_t a_length, b_length;

	return X509_NAME_get0_der(a, &a_bytes, &a_length) == 1 &&
		   X509_NAME_get0_der(b, &b_bytes, &b_length) == 1 && a_length == b_length &&
		   memcmp(a_bytes, b_bytes, a_length) == 0;
}

static const ASN1_OCTET_STRING *
host_names_of(const X509 *certificate)
{
	int place = X509_get_ext_by_NID(certificate, NID_subject_alt_name, -1);

	return place < 0 ? NULL : X509_EXTENSION_get_data(X509_get_ext(certificate, place));
}

static bool
is_same_string(const ASN1_OCTET_STRING *a, const ASN1_OCTET_STRING *b)
{
	return a == NULL || b == NULL ? a == b : ASN1_OCTET_STRING_cmp(a, b) == 0;
}

/* Without this check, authorities that sign each other would lead the search in circles. */
static bool
is_in_chain(const Search *search, X509 *issuer)
{
	for (int i = 0; i < sk_X509_num(search->chain); i++)
	{
		X509 *certificate = sk_X509_value(search->chain, i);

		if (is_same_name(X509_get_subject_name(certificate), X509_get_subject_name(issuer)) &&
			EVP_PKEY_eq(X509_get0_pubkey(certificate), X509_get0_pubkey(issuer)) == 1 &&
			is_same_string(host_names_of(certificate), host_names_of(issuer)))
			return true;
	}
	return false;
}

static KeyMatch
match_keys(X509 *certificate, X509 *issuer)
{
	const ASN1_OCTET_STRING *wanted = X509_get0_authority_key_id(certificate);
	const ASN1_OCTET_STRING *present = X509_get0_subject_key_id(issuer);

	if (is_same_string(wanted, present))
		return KEY_IDS_EQUAL;
	return wanted == NULL || present == NULL ? KEY_ID_MISSING : KEY_IDS_DIFFER;
}

static bool
is_repeated(const STACK_OF(X509) * certificates, int number)
{
	for (int i = 0; i < number; i++)
		if (X509_cmp(sk_X509_value(certificates, i), sk_X509_value(certificates, number)) == 0)
			return true;
	return false;
}

static bool
tls_chain_finish(Search *search)
{
	int error = judge_chain(search->chain, search->usage);

	return error == X509_V_OK || refuse_outright(search, error, sk_X509_value(search->chain, 0));
}

static bool
try_issuer(Search *search, X509 *issuer, bool trusted)
{
	int length = sk_X509_num(search->chain);
	X509 *certificate = sk_X509_value(search->chain, length - 1);
	int error;

	if (++search->tries > TRIES_MAX)
		return refuse_outright(search, X509_V_ERR_CERT_CHAIN_TOO_LONG, certificate);
	if (is_in_chain(search, issuer))
		return false;
	error = judge_issuer(issuer, certificate, length - 1, trusted);
	if (error == X509_V_OK)
		error = judge_certificate(issuer, search->now);
	if (error != X509_V_OK)
		return tls_chain_refuse(search, error, issuer);
	if (sk_X509_push(search->chain, issuer) == 0)
		return tls_chain_refuse(search, X509_V_ERR_OUT_OF_MEM, issuer);
	if (trusted ? tls_chain_finish(search) : find_issuer(search))
		return true;
	(void) sk_X509_pop(search->chain);
	return false;
}

static bool
try_issuers(Search *search, const STACK_OF(X509) * issuers, bool trusted)
{
	X509 *certificate = sk_X509_value(search->chain, sk_X509_num(search->chain) - 1);

	for (KeyMatch match = 0; match < KEY_MATCH_COUNT; match++)
	{
		for (int i = 0; i < sk_X509_num(issuers); i++)
		{
			X509 *issuer = sk_X509_value(issuers, i);

			if (is_same_name(X509_get_subject_name(issuer), X509_get_issuer_name(certificate)) &&
				match_keys(certificate, issuer) == match && !is_repeated(issuers, i) &&
				try_issuer(search, issuer, trusted))
				return true;
		}
	}
	return false;
}

/*
 * Finds an issuer of the last certificate in the chain.  Then does the same for this issuer, until
 * the chain reaches a trusted authority.
 */
static bool
find_issuer(Search *search)
{
	X509 *certificate = sk_X509_value(search->chain, sk_X509_num(search->chain) - 1);
	STACK_OF(X509) *authorities = authorities_named(search, X509_get_issuer_name(certificate));
	bool found =
		try_issuers(search, authorities, true) ||
		try_issuers(search, X509_STORE_CTX_get0_untrusted(search->context), false) ||
		tls_chain_refuse(search, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY, certificate);

	sk_X509_pop_free(authorities, X509_free);
	return found;
}

/* A certificate in the list of authorities is trusted, even if its issuer is not there. */
static bool
is_trusted(const Search *search, const X509 *certificate)
{
	STACK_OF(X509) *named = authorities_named(search, X509_get_subject_name(certificate));
	bool found = false;

	for (int i = 0; !found && i < sk_X509_num(named); i++)
		found = X509_cmp(sk_X509_value(named, i), certificate) == 0;
	sk_X509_pop_free(named, X509_free);
	return found;
}

bool
tls_find_chain(X509_STORE_CTX *context, uint32_t usage, int64_t now)
{
	X509 *certificate = X509_STORE_CTX_get0_cert(context);
	Search search = {.context = context, .usage = usage, .now = now, .chain = sk_X509_new_null()};
	int error = judge_certificate(certificate, now);
	bool found = false;

	X509_STORE_CTX_set_error(context, X509_V_OK);
	if (search.chain == NULL || sk_X509_push(search.chain, certificate) == 0)
		error = X509_V_ERR_OUT_OF_MEM;
	if (error == X509_V_OK)
		error = judge_shown(certificate, X509_STORE_CTX_get0_untrusted(context));
	if (error != X509_V_OK)
		(void) tls_chain_refuse(&search, error, certificate);
	else
		found = is_trusted(&search, certificate) ? tls_chain_finish(&search) : find_issuer(&search);
	if (found)
	{
		X509_STORE_CTX_set_error(context, X509_V_OK);
		X509_STORE_CTX_set0_verified_chain(context, X509_chain_up_ref(search.chain));
	}
	sk_X509_free(search.chain);
	return found;
}

/* ==== the check ==== */

/*
 * For backends, peer processes and tools, in each handshake.  The rules are etcd's.  A certificate is
 * revoked if its serial number is in a revocation list.  It does not matter who has issued the list,
 * or whether the list has expired.
 */

#define NAME_SIZE 256

/* A walk over the host names of a certificate. */
typedef struct Names
{
	GENERAL_NAMES *all;
	int next;
} Names;

static bool comes_from_its_address(Stream *stream, X509 *certificate);
static bool tls_verify_refuse(Stream *stream, const X509 *certificate, const char *why);

/*
 * Writes the owner of a certificate to `buffer`, such as "CN=x".  Cuts the text if it does not fit.
 */
static const char *
tls_subject(const X509 *certificate, char *buffer, size_t size)
{
	BIO *bio = BIO_new(BIO_s_mem());
	int length = 0;

	if (bio != NULL &&
		X509_NAME_print_ex(bio, X509_get_subject_name(certificate), 0, XN_FLAG_RFC2253) >= 0)
		length = BIO_read(bio, buffer, (int) size - 1);
	buffer[Max(length, 0)] = '\0';
	BIO_free(bio);
	return buffer;
}

static bool
tls_verify_on_list(const char *list, X509 *certificate,
				   bool (*matches)(const X509 *certificate, const char *item))
{
	for (const char *at = list;; at++)
	{
		size_t length = strcspn(at, ",");
		char item[NAME_SIZE];

		if (length > 0 && length < sizeof(item))
		{
			memcpy(item, at, length);
			item[length] = '\0';
			if (matches(certificate, item))
				return true;
		}
		at += length;
		if (*at == '\0')
			return false;
	}
}

static bool
has_common_name(const X509 *certificate, const char *name)
{
	char text[NAME_SIZE];

	return tls_common_name(certificate, text, sizeof(text)) && strcmp(text, name) == 0;
}

static bool
is_allowed(Stream *stream, X509 *certificate)
{
	const TlsContext *context = stream->context;

	if (*context->allowed_cn != '\0' &&
		!tls_verify_on_list(context->allowed_cn, certificate, has_common_name))
		return tls_verify_refuse(stream, certificate, "common name is not allowed");
	if (*context->allowed_hostname != '\0' &&
		!tls_verify_on_list(context->allowed_hostname, certificate, tls_names_host))
		return tls_verify_refuse(stream, certificate,
								 "none of the certificate's host names is allowed");
	return true;
}

/*
 * An indirect list has revoked certificates of several authorities.  As in etcd, only the serial
 * number is compared.
 */
static bool
is_on_indirect_list(X509_CRL *list, const ASN1_INTEGER *number)
{
	STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(list);

	if (X509_CRL_get_ext_by_NID(list, NID_issuing_distribution_point, -1) < 0)
		return false;
	for (int i = 0; i < sk_X509_REVOKED_num(entries); i++)
		if (ASN1_INTEGER_cmp(X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(entries, i)),
							 number) == 0)
			return true;
	return false;
}

static bool
is_revoked(const TlsContext *context, X509 *certificate)
{
	ASN1_INTEGER *number = X509_get_serialNumber(certificate);

	for (int i = 0; i < sk_X509_CRL_num(context->revoked); i++)
	{
		X509_CRL *list = sk_X509_CRL_value(context->revoked, i);
		X509_REVOKED *found;

		if (X509_CRL_get0_by_serial(list, &found, number) != 0 || is_on_indirect_list(list, number))
			return true;
	}
	return false;
}

/*
 * Returns a certificate that is revoked, or NULL.  Only serial numbers are compared.  So a
 * certificate also counts as revoked if another authority has revoked one with the same number.
 * This must not happen to a self-signed authority, so those in the chain are not checked.  An
 * administrator who no longer trusts such an authority removes it from the trusted ones.
 */
static X509 *
find_revoked(const TlsContext *context, X509_STORE_CTX *store_context)
{
	const STACK_OF(X509) *shown = X509_STORE_CTX_get0_untrusted(store_context);
	const STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(store_context);

	for (int i = 0; i < sk_X509_num(shown); i++)
		if (is_revoked(context, sk_X509_value(shown, i)))
			return sk_X509_value(shown, i);
	for (int i = 0; i < sk_X509_num(chain); i++)
		if ((X509_get_extension_flags(sk_X509_value(chain, i)) & EXFLAG_SS) == 0 &&
			is_revoked(context, sk_X509_value(chain, i)))
			return sk_X509_value(chain, i);
	return NULL;
}

int
tls_verify(X509_STORE_CTX *store_context, void *arg)
{
	const SSL *ssl =
		X509_STORE_CTX_get_ex_data(store_context, SSL_get_ex_data_X509_STORE_CTX_idx());
	Stream *stream = SSL_get_app_data(ssl);
	const TlsContext *context = stream->context;
	X509 *certificate = X509_STORE_CTX_get0_cert(store_context), *revoked;
	int error = X509_V_OK;

	(void) arg;
	if (!tls_find_chain(store_context, context->listens ? XKU_SSL_CLIENT : XKU_SSL_SERVER,
						(int64_t) (clock_os.wall_ns(&clock_os) / NS_PER_S)))
	{
		error = X509_STORE_CTX_get_error(store_context);
		certificate = X509_STORE_CTX_get_current_cert(store_context);
	}
	else if (!context->listens && !tls_names_host(certificate, stream->remote))
		error = X509_V_ERR_HOSTNAME_MISMATCH;
	else if ((revoked = find_revoked(context, store_context)) != NULL)
	{
		error = X509_V_ERR_CERT_REVOKED;
		certificate = revoked;
	}
	else if (!is_allowed(stream, certificate) ||
			 (stream->context->check_address && !comes_from_its_address(stream, certificate)))
	{
		X509_STORE_CTX_set_error(store_context, X509_V_ERR_APPLICATION_VERIFICATION);
		return 0;
	}
	X509_STORE_CTX_set_error(store_context, error);
	/* A chain that did not fit may have left an error, and SSL_get_error() would find it. */
	if (error == X509_V_OK)
		ERR_clear_error();
	return error == X509_V_OK ||
		   tls_verify_refuse(stream, certificate, X509_verify_cert_error_string(error));
}

/* ---- a certificate that names hosts must come from one of them ---- */

static bool
tls_verify_next_name(Names *names, char *buffer, size_t size)
{
	while (names->next < sk_GENERAL_NAME_num(names->all))
	{
		const GENERAL_NAME *name = sk_GENERAL_NAME_value(names->all, names->next++);
		int length;

		if (name->type != GEN_DNS)
			continue;
		length = ASN1_STRING_length(name->d.dNSName);
		if (length <= 0 || (size_t) length >= size)
			continue;
		memcpy(buffer, ASN1_STRING_get0_data(name->d.dNSName), (size_t) length);
		buffer[length] = '\0';
		if (strlen(buffer) == (size_t) length)
			return true;
	}
	return false;
}

/* As in etcd, the * of a certificate stands for any number of labels here. */
static bool
covers(const char *pattern, const char *name)
{
	size_t length = strlen(name), suffix = strlen(pattern) - 1;

	if (pattern[0] != '*' || pattern[1] != '.')
		return strcasecmp(name, pattern) == 0;
	return length > suffix && strcasecmp(name + length - suffix, pattern + 1) == 0;
}

/* Is this name of the client's address in the certificate?  `arg` has the certificate's names. */
static bool
is_in_certificate(void *arg, const char *name)
{
	Names names = {.all = arg};
	char pattern[NAME_SIZE];

	while (tls_verify_next_name(&names, pattern, sizeof(pattern)))
		if (covers(pattern, name))
			return true;
	return false;
}

/* Is `host` an address of this name? */
static bool
leads_to(const char *name, const char *host)
{
	char error[RESOLVE_ERROR_BYTES];
	struct addrinfo *addresses = resolve(name, "0", error);
	struct addrinfo *own = resolve_known(host, "0");
	bool found = resolve_meet(addresses, own);

	resolve_free(addresses);
	resolve_free(own);
	return found;
}

/* Copies the host without its port: "127.0.0.1" from "127.0.0.1:80", "::1" from "[::1]:80". */
static void
split_remote(const char *remote, char *host, size_t size)
{
	const char *colon = strrchr(remote, ':');
	size_t length = colon == NULL ? strlen(remote) : (size_t) (colon - remote);

	if (length >= 2 && remote[0] == '[' && remote[length - 1] == ']')
	{
		remote++;
		length -= 2;
	}
	snprintf(host, size, "%.*s", (int) length, remote);
}

static bool
comes_from_its_address(Stream *stream, X509 *certificate)
{
	char host[sizeof(stream->remote)];
	char name[NAME_SIZE];
	int state; /* this becomes -1 if the certificate has no SAN */
	Names names = {.all = X509_get_ext_d2i(certificate, NID_subject_alt_name, &state, NULL)};
	bool named = false, addressed = false, found;

	if (names.all == NULL && state != -1)
		return tls_verify_refuse(stream, certificate, "could not read the certificate's names");
	split_remote(stream->remote, host, sizeof(host));
	for (int i = 0; i < sk_GENERAL_NAME_num(names.all); i++)
	{
		int type = sk_GENERAL_NAME_value(names.all, i)->type;

		named |= type == GEN_DNS;
		addressed |= type == GEN_IPADD;
	}
	/* A client on a unix socket has no address.  It is on this machine, so it is accepted. */
	found = (!named && !addressed) || strcmp(host, "unix") == 0 ||
			tls_names_host(certificate, host) ||
			(named && resolve_names(host, is_in_certificate, names.all));
	while (!found && tls_verify_next_name(&names, name, sizeof(name)))
		found = name[0] != '*' && leads_to(name, host);
	GENERAL_NAMES_free(names.all);
	return found ||
		   tls_verify_refuse(stream, certificate, "certificate does not match the remote address");
}

static bool
tls_verify_refuse(Stream *stream, const X509 *certificate, const char *why)
{
	char subject[NAME_SIZE];

	snprintf(stream->error, sizeof(stream->error), "certificate %s: %s",
			 tls_subject(certificate, subject, sizeof(subject)), why);
	return false;
}

/*
 * renewal.c
 *	  Keeps a working certificate in use while its replacement would be rejected.
 *
 * A member cannot know what others trust or which name they dial.  So a test counts against the new
 * certificate only if the current one passes it.
 *
 * src/backend/network/tls/renewal.c
 */
#include "rusd.h"

#include <sys/mman.h>

#include "base/port/clock.h"
#include "tls_int.h"

#define OUT_OF_DATE "certificate has expired or is not yet valid"
#define NAMES_NO_HOST "certificate names no host of --initial-advertise-peer-urls"

static const uint32_t usages[] = {XKU_SSL_SERVER, XKU_SSL_CLIENT};

static bool
is_in_date(const X509 *certificate, time_t now)
{
	const ASN1_TIME *start = X509_get0_notBefore(certificate);
	/* Verifiers accept only the formats of RFC 5280, whereas the comparison also parses others. */
	const char *format =
		ASN1_STRING_type(start) == V_ASN1_UTCTIME ? "YYMMDDHHMMSSZ" : "YYYYMMDDHHMMSSZ";
	int order = ASN1_TIME_cmp_time_t(start, now); /* -2: malformed */

	return (size_t) ASN1_STRING_length(start) == strlen(format) && (order == -1 || order == 0) &&
		   certificate_expires(certificate) > now;
}

static bool
names_any_host(const X509 *certificate, const char *const *hosts)
{
	for (; *hosts != NULL; hosts++)
		if (tls_names_host(certificate, *hosts))
			return true;
	return false;
}

/* Returns the X509_V_* result of the certificate of `own` under the CAs and CRLs of `verifier`. */
static int
verify_own(const TlsContext *own, TlsContext *verifier, uint32_t usage, time_t now)
{
	X509_STORE_CTX *request = X509_STORE_CTX_new();
	STACK_OF(X509) *presented = sk_X509_dup(own->chain);
	int result = X509_V_ERR_OUT_OF_MEM;

	if (request != NULL && presented != NULL && sk_X509_unshift(presented, own->certificate) > 0 &&
		X509_STORE_CTX_init(request, SSL_CTX_get_cert_store(verifier->ssl_context),
							own->certificate, presented) == 1 &&
		trust_prepare(verifier, request))
		result =
			tls_verify_chain(request, usage, now) ? X509_V_OK : X509_STORE_CTX_get_error(request);
	for (int i = 0; i < sk_X509_num(presented); i++)
		if (trust_is_revoked(verifier, sk_X509_value(presented, i)))
			result = X509_V_ERR_CERT_REVOKED;
	X509_STORE_CTX_free(request);
	sk_X509_free(presented);
	ERR_clear_error();
	return result;
}

const char *
tls_renewal_defect(const TlsContext *current, TlsContext *next, uint32_t usage,
				   const char *const *hosts)
{
	time_t now = (time_t) (clock_os.wall_ns(&clock_os) / NS_PER_S);

	if (current->certificate == NULL || current->is_secret ||
		!is_in_date(current->certificate, now))
		return NULL;
	for (size_t i = 0; next->demands && i < lengthof(usages); i++)
	{
		int before, after;

		if ((usage & usages[i]) == 0)
			continue;
		before = verify_own(current, next, usages[i], now);
		after = verify_own(next, next, usages[i], now);
		if (before == X509_V_OK && after != X509_V_OK)
			return X509_verify_cert_error_string(after);
		/* The current certificate has lost its CA or is revoked. */
		if (before == X509_V_ERR_CERT_REVOKED || (before != X509_V_OK && after == X509_V_OK))
			return NULL;
	}
	if (!is_in_date(next->certificate, now))
		return OUT_OF_DATE;
	if (names_any_host(current->certificate, hosts) && !names_any_host(next->certificate, hosts))
		return NAMES_NO_HOST;
	return NULL;
}

const char *
tls_certificate_defect(TlsContext *context, uint32_t usage, const char *const *hosts)
{
	time_t now = (time_t) (clock_os.wall_ns(&clock_os) / NS_PER_S);

	if (context->certificate == NULL || context->is_secret)
		return NULL;
	for (size_t i = 0; context->demands && i < lengthof(usages); i++)
	{
		int result =
			(usage & usages[i]) != 0 ? verify_own(context, context, usages[i], now) : X509_V_OK;

		if (result != X509_V_OK)
			return X509_verify_cert_error_string(result);
	}
	if (!is_in_date(context->certificate, now))
		return OUT_OF_DATE;
	return *hosts != NULL && !names_any_host(context->certificate, hosts) ? NAMES_NO_HOST : NULL;
}

Status
tls_renewal_undo(const TlsContext *current, TlsContext *next)
{
	size_t length = current->kept_key.length;
	uint8_t *key;

	if (current->certificate == NULL)
		return RUSD_OK;
	EVP_PKEY_free(next->key);
	next->key = NULL;
	key = mmap(NULL, length, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (key == MAP_FAILED)
		return RUSD_NO_MEMORY;
	memcpy(key, current->kept_key.data, length);
	if (next->kept_key.data != NULL)
		(void) munmap((void *) (uintptr_t) next->kept_key.data, next->kept_key.length);
	next->kept_key = (Bytes){key, length};
	X509_free(next->certificate);
	next->certificate = X509_dup(current->certificate);
	sk_X509_pop_free(next->chain, X509_free);
	next->chain = X509_chain_up_ref(current->chain);
	return next->certificate != NULL && next->chain != NULL ? RUSD_OK : RUSD_NO_MEMORY;
}

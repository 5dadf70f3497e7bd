/*
 * secret.c
 *	  Derives a key and a self-signed certificate from a shared secret (--peer-secret-file).
 *
 * HKDF-SHA256 (RFC 5869) turns the secret into an Ed25519 key.  Ed25519 signatures are deterministic,
 * so all holders of the secret build the same certificate, and accept no other [tls-9].  Members of
 * different versions must agree on every byte of it.
 *
 * src/backend/network/tls/secret.c
 */
#include "rusd.h"

#include <openssl/kdf.h>

#include "tls_int.h"

/* Any client sees the public key and can test guesses offline, so a password is not enough. */
#define SECRET_BYTES_MIN 32
#define SEED_BYTES 32
#define HKDF_INFO "rusd peer secret: Ed25519 key 1"

static EVP_PKEY *
derive_key(const uint8_t *secret, size_t length)
{
	EVP_PKEY_CTX *hkdf = EVP_PKEY_CTX_new_from_name(NULL, "HKDF", NULL);
	EVP_PKEY *key = NULL;
	uint8_t seed[SEED_BYTES];
	size_t seed_bytes = sizeof(seed);

	if (hkdf != NULL && EVP_PKEY_derive_init(hkdf) == 1 &&
		EVP_PKEY_CTX_set_hkdf_md(hkdf, EVP_sha256()) == 1 &&
		EVP_PKEY_CTX_set1_hkdf_key(hkdf, secret, (int) length) == 1 &&
		EVP_PKEY_CTX_add1_hkdf_info(hkdf, (const uint8_t *) HKDF_INFO, sizeof(HKDF_INFO) - 1) ==
			1 &&
		EVP_PKEY_derive(hkdf, seed, &seed_bytes) == 1)
		key = EVP_PKEY_new_raw_private_key_ex(NULL, "ED25519", NULL, seed, sizeof(seed));
	OPENSSL_cleanse(seed, sizeof(seed));
	EVP_PKEY_CTX_free(hkdf);
	return key;
}

/* It has no common name, which would identify a user, and never expires (RFC 5280, 4.1.2.5). */
static bool
certify_key(X509 *certificate, EVP_PKEY *key)
{
	return X509_set_version(certificate, X509_VERSION_3) == 1 &&
		   ASN1_INTEGER_set(X509_get_serialNumber(certificate), 1) == 1 &&
		   ASN1_TIME_set_string(X509_getm_notBefore(certificate), "700101000000Z") == 1 &&
		   ASN1_TIME_set_string(X509_getm_notAfter(certificate), "99991231235959Z") == 1 &&
		   certificate_set_organization(certificate, V_ASN1_UTF8STRING, "rusd peer secret") &&
		   X509_set_pubkey(certificate, key) == 1 && X509_sign(certificate, key, NULL) > 0;
}

/* Returns why the secret is unusable, or NULL. */
static const char *
derive_identity(Bytes secret, TlsContext *context)
{
	while (secret.length > 0 &&
		   (secret.data[secret.length - 1] == '\n' || secret.data[secret.length - 1] == '\r'))
		secret.length--;
	if (secret.length < SECRET_BYTES_MIN)
		return "the secret is shorter than 32 bytes: create one with openssl rand -hex 32";
	context->key = derive_key(secret.data, secret.length);
	context->certificate = X509_new();
	context->trusted = sk_X509_new_null();
	if (context->key == NULL || context->certificate == NULL || context->trusted == NULL ||
		!certify_key(context->certificate, context->key) ||
		X509_add_cert(context->trusted, context->certificate, X509_ADD_FLAG_UP_REF) != 1)
		return tls_library_error();
	return NULL;
}

Status
tls_derive_identity(const char *path, TlsContext *context, char *message, size_t size)
{
	TlsFile file;
	const char *why = tls_file_read(path, false, &file);

	if (why == NULL)
		why = derive_identity((Bytes){file.bytes, file.length}, context);
	tls_file_free(&file);
	if (why == NULL)
		return RUSD_OK;
	tls_message_add(message, size, "%s: %s", path, why);
	return RUSD_INVALID;
}

void
tls_options_use_secret(TlsOptions *options, const char *path)
{
	options->is_secret = true;
	options->cert_file = options->key_file = options->ca_file = path;
}

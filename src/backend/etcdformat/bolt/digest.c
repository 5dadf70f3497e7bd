/*
 * digest.c
 *	  Computes SHA-256 by OpenSSL.
 *
 * src/backend/etcdformat/bolt/digest.c
 */
#include "rusd.h"

#include <openssl/evp.h>

#include "etcdformat/bolt/digest.h"

Digest *
digest_begin(void)
{
	EVP_MD_CTX *context = EVP_MD_CTX_new();

	if (context != NULL)
		Check(EVP_DigestInit_ex(context, EVP_sha256(), NULL) == 1);
	return (Digest *) context;
}

void
digest_add(Digest *digest, const void *data, size_t length)
{
	Check(EVP_DigestUpdate((EVP_MD_CTX *) digest, data, length) == 1);
}

void
digest_end(Digest *digest, uint8_t *out)
{
	if (out != NULL)
		Check(EVP_DigestFinal_ex((EVP_MD_CTX *) digest, out, NULL) == 1);
	EVP_MD_CTX_free((EVP_MD_CTX *) digest);
}

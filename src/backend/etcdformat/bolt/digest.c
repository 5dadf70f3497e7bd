/*
 * digest.c
 *	  Computes SHA-256 by OpenSSL.
 *
 * src/backend/etcdformat/bolt/digest.c
 */
#include "rusd.h"

#include <openssl/evp.h>
#include <unistd.h>

#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/read.h"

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

/* A pipe returns short reads. */
static bool
digest_read_fully(int file, uint8_t *piece, size_t length)
{
	while (length > 0)
	{
		ssize_t got = read(file, piece, length);

		if (got == 0 || (got < 0 && errno != EINTR))
			return false;
		piece += Max(got, 0);
		length -= (size_t) Max(got, 0);
	}
	return true;
}

bool
digest_follows(int file, uint64_t bytes)
{
	uint8_t piece[32 * 1024], found[BOLT_DIGEST_BYTES];
	Digest *digest = digest_begin();

	if (digest == NULL)
		return false;
	while (bytes > 0)
	{
		size_t length = Min(bytes, sizeof(piece));

		if (!digest_read_fully(file, piece, length))
			break;
		digest_add(digest, piece, length);
		bytes -= length;
	}
	digest_end(digest, found);
	return bytes == 0 && digest_read_fully(file, piece, sizeof(found)) &&
		   memcmp(piece, found, sizeof(found)) == 0;
}

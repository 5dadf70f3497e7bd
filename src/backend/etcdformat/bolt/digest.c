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

bool
digest_check_add(void *arg, const uint8_t *data, size_t length)
{
	DigestCheck *check = arg;
	size_t covered = Min(length, check->bytes - Min(check->bytes, check->offset));

	if (check->offset + length > check->bytes + sizeof(check->stored))
		return false;
	digest_add(check->digest, data, covered);
	if (covered < length)
		memcpy(check->stored + (check->offset + covered - check->bytes), data + covered,
			   length - covered);
	check->offset += length;
	return true;
}

bool
digest_check_end(DigestCheck *check)
{
	uint8_t found[BOLT_DIGEST_BYTES];

	digest_end(check->digest, found);
	return check->offset == check->bytes + sizeof(found) &&
		   memcmp(found, check->stored, sizeof(found)) == 0;
}

bool
digest_follows(int file, uint64_t bytes)
{
	DigestCheck check = {.digest = digest_begin(), .bytes = bytes};
	uint8_t piece[32 * 1024];
	ssize_t got;

	if (check.digest == NULL)
		return false;
	do
		got = read(file, piece, Min(bytes + BOLT_DIGEST_BYTES - check.offset, sizeof(piece)));
	while (got > 0 ? digest_check_add(&check, piece, (size_t) got) : got < 0 && errno == EINTR);
	return digest_check_end(&check);
}

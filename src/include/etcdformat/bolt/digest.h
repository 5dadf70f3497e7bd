/*
 * digest.h
 *	  Computes SHA-256 of data that come in pieces.
 *
 * A saved file ends with such a digest (bolt/read.h), and so does the stream of a snapshot.
 *
 * src/include/etcdformat/bolt/digest.h
 */
#ifndef BOLT_DIGEST_H
#define BOLT_DIGEST_H

typedef struct Digest Digest;

/* Returns NULL if there is no memory. */
extern Digest *digest_begin(void);
extern void digest_add(Digest *digest, const void *data, size_t length);
/* Writes the digest to `out`, unless `out` is NULL.  Frees `digest`. */
extern void digest_end(Digest *digest, uint8_t *out);

/* Verifies a stream of `bytes` that their digest follows.  The caller sets the first two fields. */
typedef struct DigestCheck
{
	Digest *digest;
	uint64_t bytes;
	uint64_t offset;
	uint8_t stored[32];
} DigestCheck;

/* Takes a DigestCheck.  Returns false if the stream is too long. */
extern bool digest_check_add(void *check, const uint8_t *data, size_t length);
/* Frees the digest.  Returns true if the stream was complete and intact. */
extern bool digest_check_end(DigestCheck *check);

/* Reads `bytes` from a file or pipe.  Returns true if their digest follows them. */
extern bool digest_follows(int file, uint64_t bytes);

#endif /* BOLT_DIGEST_H */

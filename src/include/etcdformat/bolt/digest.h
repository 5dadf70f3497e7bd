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

/* Reads `bytes` from a file or pipe.  Returns true if their digest follows them. */
extern bool digest_follows(int file, uint64_t bytes);

#endif /* BOLT_DIGEST_H */

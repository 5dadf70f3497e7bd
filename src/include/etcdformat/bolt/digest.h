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

#endif /* BOLT_DIGEST_H */

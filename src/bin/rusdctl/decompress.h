/*
 * decompress.h
 *	  Reads a stream that may be compressed with zstd or gzip.
 *
 * src/bin/rusdctl/decompress.h
 */
#ifndef RUSDCTL_DECOMPRESS_H
#define RUSDCTL_DECOMPRESS_H

#define COMPRESSION_MAGIC_BYTES 4

typedef enum Compression
{
	COMPRESSION_NONE,
	COMPRESSION_ZSTD,
	COMPRESSION_GZIP
} Compression;

typedef struct Decompress
{
	/* Fills the buffer, unless the input ends first.  Returns the length, or -1 after an error. */
	ssize_t (*read)(struct Decompress *job, uint8_t *buffer, size_t size);
	bool (*write)(struct Decompress *job, Bytes data);
	void *arg;
	char message[512]; /* why it has failed; a callback that fails sets it */
} Decompress;

/* A database begins with zeros, so it is never taken for compressed data. */
extern Compression compression_of(Bytes start);
/*
 * Copies the whole input, decompressed if necessary.  Returns RUSD_DAMAGED if it is truncated or
 * corrupt, RUSD_IO if a callback fails, and RUSD_NO_MEMORY.
 */
extern Status decompress(Decompress *job);

#endif /* RUSDCTL_DECOMPRESS_H */

/*
 * read.h
 *	  Reads a database file of etcd that is mapped into memory.  Each page is checked before it is used.
 *
 * If something cannot be read, functions return RUSD_DAMAGED, and BoltFile.message tells people
 * what is wrong.  Whatever the bytes are, a walk ends: keys have to rise, so no page comes twice.
 *
 * src/include/etcdformat/bolt/read.h
 */
#ifndef BOLT_READ_H
#define BOLT_READ_H

#include "etcdformat/bolt/format.h"

/*
 * A file that was saved from a server ends with the SHA-256 of everything before it.  A file that
 * was copied from a data directory has none.
 */
#define BOLT_DIGEST_BYTES 32

/* Fills the mapping of a file on demand. */
typedef struct BoltPager BoltPager;
struct BoltPager
{
	Status (*load)(BoltPager *self, uint64_t offset, uint64_t bytes);
	/* Nothing points before this offset any more. */
	void (*release)(BoltPager *self, uint64_t offset);
};

typedef struct BoltFile
{
	Bytes bytes; /* the database, without the digest that follows it */
	/* The digest at the end of the file, or NULL if the file has none. */
	const uint8_t *digest;
	BoltMeta meta; /* page 0 or 1; if both are valid, the one with the higher txid */
	char message[200];
	void *mapping; /* what bolt_open() has mapped */
	size_t mapping_bytes;
	BoltPager *pager; /* NULL: all bytes are readable */
} BoltFile;

/*
 * Returns RUSD_IO if the file cannot be read, and RUSD_DAMAGED if it is not a sound database.
 * After an error, file->message says why, and the caller need not close the file.
 */
extern Status bolt_open(BoltFile *file, const char *path);
extern void bolt_close(BoltFile *file);
/*
 * The two steps of bolt_open().  Between them the caller can compare the digest, which tells of any
 * damage.
 */
extern Status bolt_map(BoltFile *file, const char *path);
extern Status bolt_examine(BoltFile *file);
/* The part of bolt_examine() that needs only the first two pages in file->bytes. */
extern Status bolt_choose_meta(BoltFile *file);
/* Like bolt_map(), and takes over the mapping.  Load the meta pages before bolt_examine(). */
extern void bolt_attach(BoltFile *file, void *mapping, size_t bytes, BoltPager *pager);
/* Like bolt_open(), for bytes that are in memory already. */
extern Status bolt_open_bytes(BoltFile *file, Bytes bytes);

/* The deepest tree that a cursor can walk.  No file of bbolt comes near this depth. */
#define BOLT_DEPTH_MAX 32

typedef struct BoltCursor
{
	BoltFile *file;
	int depth; /* levels in path; 0: the walk is over */
	struct
	{
		Bytes page; /* the page, with the overflow pages that belong to it */
		uint32_t position;
	} path[BOLT_DEPTH_MAX];
	/* The pair at which the cursor stands.  `key` and `value` point into the file. */
	Bytes key;
	Bytes value;
	bool is_bucket; /* the value is itself a bucket */
} BoltCursor;

/*
 * bolt_first() moves the cursor to the first pair of a bucket, and bolt_next() to the pair after
 * that.  `bucket` is the value of a pair for which `is_bucket` is true, or NULL for the root
 * bucket.  Both functions return RUSD_END if there is no further pair.
 */
extern Status bolt_first(BoltCursor *cursor, BoltFile *file, const Bytes *bucket);
extern Status bolt_next(BoltCursor *cursor);
/* Lets a pager free the pages before the cursor.  Other cursors and earlier pairs become invalid. */
extern void bolt_release_before(const BoltCursor *cursor);
/*
 * `bucket` is a name in the root bucket.  Returns RUSD_END if the bucket is empty or does not
 * exist.
 */
extern Status bolt_first_of(BoltCursor *cursor, BoltFile *file, const char *bucket);
/*
 * Finds the last pair of a bucket.  `bucket` is a name in the root bucket.  Do not call bolt_next()
 * after this.
 */
extern Status bolt_last_of(BoltCursor *cursor, BoltFile *file, const char *bucket);
/*
 * `bucket` is a name in the root bucket.  Returns RUSD_NOT_FOUND if there is no such bucket or key.
 */
extern Status bolt_find(BoltFile *file, const char *bucket, const char *key, Bytes *value);

#endif /* BOLT_READ_H */

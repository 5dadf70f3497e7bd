/*
 * write.h
 *	  Writes a database file of etcd from its beginning to its end, in one pass.
 *
 * The length of the file is known before its first byte is written.  It is computed from sums over
 * the pairs (BoltSize), which tell how many pages are enough.  Pages that are left over become free
 * pages, which every file of bbolt has.
 *
 * src/include/etcdformat/bolt/write.h
 */
#ifndef BOLT_WRITE_H
#define BOLT_WRITE_H

#include "base/utils/arena.h"
#include "etcdformat/bolt/format.h"

typedef struct BoltPair
{
	Bytes key; /* must stay valid until the next call */
	uint64_t value_length;
} BoltPair;

/*
 * Supplies the pairs of all buckets, one bucket after the other.  Within a bucket the keys ascend.
 */
typedef struct BoltSource BoltSource;
struct BoltSource
{
	/*
	 * Finds the next pair of the bucket.  Returns RUSD_END if the bucket has no more pairs.  The
	 * next call then finds the first pair of the next bucket.
	 */
	Status (*next)(BoltSource *source, BoltPair *pair);
	/* Reads the next `length` bytes of the pair's value. */
	Status (*read)(BoltSource *source, uint8_t *buffer, size_t length);
};

/* Sums over all pairs of a bucket. */
typedef struct BoltSize
{
	uint64_t pairs;
	uint64_t key_bytes;
	uint64_t value_bytes;
	uint64_t longest_key;
} BoltSize;

extern void bolt_size_add(BoltSize *size, const BoltPair *pair);

typedef struct BoltWriter BoltWriter;

/*
 * `names` are the names of the buckets, in ascending order.  They must all fit into one page.  The
 * source may supply fewer pairs and bytes than `sizes` say, but not more.
 *
 * The writer takes memory from the arena: 130 KB for each level of the highest tree, and room for
 * the longest key.
 */
extern Status bolt_writer_create(BoltSource *source, const char *const *names,
								 const BoltSize *sizes, uint32_t buckets, Arena *arena,
								 BoltWriter **result);
extern uint64_t bolt_writer_length(const BoltWriter *writer);
/*
 * Gets between one and `max` bytes of the file.  Returns RUSD_END if there are no more.  Returns
 * RUSD_DAMAGED if the source has more pairs or bytes than `sizes` said.
 */
extern Status bolt_writer_pull(BoltWriter *writer, uint8_t *buffer, size_t max, size_t *got);

#endif /* BOLT_WRITE_H */

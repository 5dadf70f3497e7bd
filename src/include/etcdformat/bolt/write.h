/*
 * write.h
 *	  Writes an etcd database file sequentially, in one pass.
 *
 * The length of the file is known in advance: sums over the pairs (BoltSize) give an upper bound on
 * the number of pages.  Unused pages become free pages, which every bbolt file has.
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

/* Supplies the pairs bucket by bucket, each in ascending key order. */
typedef struct BoltSource BoltSource;
struct BoltSource
{
	/* Gets the next pair, or returns RUSD_END once at the end of each bucket. */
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
 * The bucket `names` must ascend and fit into one page.  `sizes` are upper bounds on what the
 * source supplies.  The writer allocates 130 KB per level of the highest tree from the arena, plus
 * space for the longest key.
 */
extern Status bolt_writer_create(BoltSource *source, const char *const *names,
								 const BoltSize *sizes, uint32_t buckets, Arena *arena,
								 BoltWriter **result);
extern uint64_t bolt_writer_length(const BoltWriter *writer);
/*
 * Gets 1 to `max` bytes of the file.  Returns RUSD_END after the last one, and RUSD_DAMAGED if the
 * source exceeds `sizes`.
 */
extern Status bolt_writer_pull(BoltWriter *writer, uint8_t *buffer, size_t max, size_t *got);

#endif /* BOLT_WRITE_H */

/*
 * format.h
 *	  The pages of etcd's database file: what bbolt stores, and the buckets and keys that etcd keeps in it.
 *
 * A file is a row of pages of meta.page_size bytes.  Pages 0 and 1 are BoltMeta; of the two, the
 * valid one with the higher txid is used.  A page begins with BoltPage; when its content is longer
 * than one page, `overflow` pages follow it and belong to it.  After the header lie `count`
 * elements, and after them the bytes of their keys and values.  An element's `pos` counts from the
 * element itself.
 *
 * A bucket is a tree of pages.  Its value in the tree above is a BoltBucket.  With root 0 the
 * bucket has no page of its own: one leaf follows within the value.  etcd has one level of buckets,
 * below the root bucket.
 *
 * All integers are little-endian, as bbolt writes them on the machines that etcd is supported on.
 *
 * src/include/etcdformat/bolt/format.h
 */
#ifndef BOLT_FORMAT_H
#define BOLT_FORMAT_H

#define BOLT_MAGIC 0xED0CDAEDu
#define BOLT_VERSION 2u
#define BOLT_PAGE_SIZE 4096 /* size of the pages that rusd writes; it reads other sizes too */
#define BOLT_NO_FREELIST                                                                           \
	UINT64_MAX /* in BoltMeta.freelist: this file has no list of its free pages */

typedef enum BoltPageKind
{
	BOLT_BRANCH = 0x01,
	BOLT_LEAF = 0x02,
	BOLT_META = 0x04,
	BOLT_FREELIST = 0x10,
} BoltPageKind;

typedef struct BoltPage
{
	uint64_t id;
	uint16_t kind;
	uint16_t count;
	uint32_t overflow;
} BoltPage;

typedef struct BoltBranch
{
	uint32_t pos;
	uint32_t key_len;
	uint64_t child;
} BoltBranch;

#define BOLT_LEAF_BUCKET 0x01 /* in BoltLeaf.flags: the value is a BoltBucket */

typedef struct BoltLeaf
{
	uint32_t flags;
	uint32_t pos;
	uint32_t key_len;
	uint32_t value_len;
} BoltLeaf;

typedef struct BoltBucket
{
	uint64_t root;
	uint64_t sequence;
} BoltBucket;

typedef struct BoltMeta
{
	uint32_t magic;
	uint32_t version;
	uint32_t page_size;
	uint32_t flags;
	BoltBucket root;
	uint64_t freelist;
	uint64_t end; /* the first page number that is not used */
	uint64_t txid;
	uint64_t checksum; /* 64-bit FNV-1a of all fields before this one */
} BoltMeta;

StaticAssert(sizeof(BoltPage) == 16 && sizeof(BoltBranch) == 16 && sizeof(BoltLeaf) == 16 &&
				 sizeof(BoltBucket) == 16 && sizeof(BoltMeta) == 64,
			 "as bbolt lays them out");

/* Computes BoltMeta.checksum. */
extern uint64_t bolt_meta_checksum(const BoltMeta *meta);

#endif

/*
 * range.h
 *	  Reads keys in constant memory: Range with all its options, at any view.
 *
 * A view is a point in the order of changes: it sees every change whose (main, sub) is below
 * (view_main, view_sub).  A read at revision r has the view (r + 1, 0).  Inside a transaction that
 * runs under main m and has made s changes, the view is (m, s).
 *
 * Order of calls: range_open(), range_measure(), then range_pull() until all bytes are there,
 * range_close().  A sort by anything but the key allocates a heap of at most RANGE_HEAP_BYTES, plus
 * spare memory if it may, and makes several passes if the items do not fit into it.
 *
 * src/include/storage/store/range.h
 */
#ifndef STORE_RANGE_H
#define STORE_RANGE_H

#include "base/utils/arena.h"
#include "storage/store/item.h"
#include "storage/store/snapshot.h"

typedef enum SortOrder
{
	SORT_NONE,
	SORT_ASCEND,
	SORT_DESCEND
} SortOrder;

typedef enum SortTarget
{
	SORT_KEY,
	SORT_VERSION,
	SORT_CREATE,
	SORT_MOD,
	SORT_VALUE
} SortTarget;

typedef struct RangeSpec
{
	Bytes key; /* must outlive the reader */
	/* Empty: only `key` is read.  One zero byte: the range has no end.  See KV-20 to KV-23. */
	Bytes range_end;
	int64_t view_main;
	uint64_t view_sub;
	int64_t limit; /* <= 0: none */
	SortOrder order;
	SortTarget target;
	bool keys_only;
	bool count_only;
	int64_t min_mod, max_mod, min_create, max_create; /* 0: no bound */
	/* 0x12 for RangeResponse.kvs, 0x1a for DeleteRangeResponse.prev_kvs. */
	uint8_t field_tag;
} RangeSpec;

typedef struct RangeReader RangeReader;

/* The caller must have checked the revision by store_check_revision(). */
extern Status range_open(const Snapshot *snapshot, const RangeSpec *spec, RangeReader **result);
/* Lets the reader use spare memory beyond range_memory(), until it is closed. */
extern void range_use_spare(RangeReader *reader, MemoryBudget *budget);
/*
 * Limits how many keys the next calls may look at, and subtracts those from *left.  Several readers
 * may share `left`.  When it is 0, a call returns RUSD_AGAIN; when the caller has raised it, the same
 * call goes on.  NULL: there is no limit, as for a new reader.
 */
extern void range_limit(RangeReader *reader, uint64_t *left);

/* A single-key lookup counts as this many keys against such a limit. */
#define KEYS_PER_LOOKUP 4

/* For work that shares such a limit.  `left` may be NULL. */
static inline void
limit_spend(uint64_t *left, uint64_t keys)
{
	if (left != NULL)
		*left -= Min(*left, keys);
}

static inline bool
limit_is_spent(const uint64_t *left)
{
	return left != NULL && *left == 0;
}

/*
 * *count becomes the number of keys in the interval, whatever the limit is (KV-36).  *bytes becomes
 * the number of bytes that range_pull() will return in all.  *more becomes true if the limit leaves
 * out further matching keys (KV-35).
 */
extern Status range_measure(RangeReader *reader, int64_t *count, uint64_t *bytes, bool *more);
/*
 * Returns RUSD_END when there are no more bytes.  Returns RUSD_SNAPSHOT_ENDED if the applier needed
 * the snapshot's pages.
 */
extern Status range_pull(RangeReader *reader, uint8_t *buffer, size_t max, size_t *got);
/*
 * Returns only whole items.  Stops before an item that does not fit, or is uncompressed and lies partly
 * in overflow pages, and sets *length to its length.  The caller must read it with range_pull().
 */
extern Status range_pull_whole(RangeReader *reader, uint8_t *buffer, size_t max, size_t *got,
							   uint64_t *length);
extern void range_close(RangeReader *reader);
/* Returns how many bytes a reader of this spec allocates, so that the caller can keep a limit. */
extern uint64_t range_memory(const RangeSpec *spec);

/*
 * Finds one key, without sort or filter.  Returns RUSD_NOT_FOUND if the view does not see the key.
 */
extern Status range_get(const Snapshot *snapshot, Bytes key, int64_t view_main, uint64_t view_sub,
						RangeItem *item);
/*
 * Finds the next version of the key after `revision`.  Returns RUSD_NOT_FOUND if there is none.
 * Returns RUSD_END if the next change has deleted the key.  Versions that are compacted may be passed
 * by, but for the last one.
 */
extern Status range_get_next(const Snapshot *snapshot, Bytes key, int64_t revision,
							 RangeItem *item);
/*
 * Returns the length of the encoded KeyValue, without its tag and its own length.  If `keys_only`
 * is set, lease and value are left out (KV-38).
 */
extern uint64_t range_item_length(const RangeItem *item, bool keys_only);
extern Status range_item_encode(const Snapshot *snapshot, const RangeItem *item, bool keys_only,
								uint8_t *buffer);

/* Frees this process's index of bulk deletes.  A read that needs it rebuilds it. */
extern void store_drop_clearing_index(void);

#endif /* STORE_RANGE_H */

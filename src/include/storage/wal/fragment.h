/*
 * fragment.h
 *	  Reassembles a batch that was too large for a segment (doc/internals/formats/wal.md, Fragments).
 *
 * As with LevelDB's log records, a batch exists only once its last fragment has been read.
 *
 * src/include/storage/wal/fragment.h
 */
#ifndef WAL_FRAGMENT_H
#define WAL_FRAGMENT_H

#include "base/format/walformat.h"

/* Versions that do not know fragments reject this record_count, so they cannot lose an entry. */
#define WAL_FRAGMENT_COUNT UINT32_MAX

/* A piece of the large batch follows. */
typedef struct WalFragment
{
	WalBatchHeader header;
	uint32_t total; /* length of the large batch, including its header */
	uint32_t reserved[3];
	uint64_t offset; /* of the piece in the large batch */
	/* For a recovery that starts after the first fragment.  Only the last one has the new state. */
	HardState hard_state;
} WalFragment;

StaticAssert(sizeof(WalFragment) == 112, "disk format");

/* All zeros is an empty assembly. */
typedef struct WalAssembly
{
	WalBatchHeader *batch; /* malloc'ed, or NULL */
	uint64_t position;     /* of the first fragment */
	uint32_t total;
	uint32_t filled;
} WalAssembly;

static inline bool
wal_is_fragment(const WalBatchHeader *batch)
{
	return batch->record_count == WAL_FRAGMENT_COUNT;
}

/*
 * Takes each stored batch in WAL order.  *batch points to it, and `header` is its verified header,
 * or a copy if *batch may be overwritten.  An ordinary batch is left as it is.  A fragment is
 * replaced by the batch that it completes, which is valid until the next call, or else by NULL.
 * Fragments are skipped if the reader has missed the first or a crash has lost the last.
 */
extern Status wal_assemble(WalAssembly *assembly, const WalBatchHeader *header,
						   const WalBatchHeader **batch);
extern void wal_assembly_reset(WalAssembly *assembly);

#endif /* WAL_FRAGMENT_H */

/*
 * changed.h
 *	  Finds the revisions that changed a key range from the key index, without scanning the history.
 *
 * The cost depends on the keys in the range and on their changes, but not on other keys' changes.
 *
 * src/include/storage/store/changed.h
 */
#ifndef STORE_CHANGED_H
#define STORE_CHANGED_H

#include "storage/store/snapshot.h"

/* Work is counted in cells read sequentially.  A tree search costs about this many. */
#define SEARCH_WORK 16

typedef struct ChangedScan ChangedScan;
struct ChangedScan
{
	Bytes key; /* both as in a request, and must outlive the scan */
	Bytes range_end;
	int64_t from;  /* the first revision of interest; the caller may raise it between steps */
	int64_t until; /* the last one; the scan lowers it to the first bulk delete in the range */
	/* Private, and zero at first. */
	uint8_t *resume_key;
	size_t resume_length;
	int64_t resume_below; /* if not 0, that key's revisions from this one on were reported */
};

/*
 * The result of one step.  Together, the steps report every revision in [from, until] that changed the
 * range, in any order and possibly more than once.  They may also report other revisions.
 */
typedef struct ChangedRevisions
{
	uint32_t count;
	int64_t revisions[64];
} ChangedRevisions;

/*
 * Subtracts its work from *credit, and stops soon after that is used up.  After RUSD_AGAIN, the next step
 * may use a newer snapshot.  Returns RUSD_COMPACTED if the snapshot lacks revision `from`.
 */
extern Status changed_step(ChangedScan *scan, const Snapshot *snapshot, int64_t *credit,
						   ChangedRevisions *found);
extern void changed_end(ChangedScan *scan);

#endif /* STORE_CHANGED_H */

/*
 * snapshot.h
 *	  Pins: how a process keeps the pages of one version of the store from being reused.
 *
 * snapshot_pin() writes the number of the newest root into a free pin of the process's own area,
 * then looks again whether that root is still the newest.  If so, the pin holds; else
 * snapshot_pin() tries again with the newer root.  snapshot.c explains why that is safe together
 * with space_reclaim(), which reads all pins.  When a process dies, its pins are cleared with its
 * slot.
 *
 * src/include/storage/store/snapshot.h
 */
#ifndef STORE_SNAPSHOT_H
#define STORE_SNAPSHOT_H

#include "base/ipc/area.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "storage/pagecache/page.h"

typedef struct Snapshot
{
	PageAccess *access;
	RootState root;
	/* Index in snapshot_pins.  -1: the applier itself keeps the pages. */
	int pin;
	/*
	 * A reader with a view_main above this sees the newest version of every key.  Only such a
	 * reader may use RECORD_LIVE and the TreeSums in the tree.  If this is INT64_MAX, no reader may
	 * use them.
	 */
	int64_t newest_main;
} Snapshot;

/*
 * Callers should share a Snapshot where they can, because each one takes one of SNAPSHOT_PINS pins.
 * Returns RUSD_AGAIN if all pins are taken.  Returns RUSD_TIMEOUT_WAIT_APPLIED if a snapshot from
 * another member is about to replace this state.  The caller should then try again soon.
 */
extern Status snapshot_pin(PageAccess *access, Snapshot *snapshot);
extern void snapshot_unpin(Snapshot *snapshot);
/*
 * Returns true if frames ran short.  The caller must then unpin the snapshot and answer
 * RUSD_SNAPSHOT_ENDED.
 */
extern bool snapshot_is_ended(const Snapshot *snapshot);

#endif /* STORE_SNAPSHOT_H */

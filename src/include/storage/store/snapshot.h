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
 * A process that moves from a result pin to a snapshot pin sets the snapshot pin before it gives up
 * the result pin.  So whoever collects pins must read a slot's result pin BEFORE its snapshot pins.
 * Then it sees at least one of the two.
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
	/* Index in snapshot_pins.  -1: a result pin, or the applier itself, keeps the pages. */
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
/* Writes into the reply what snapshot_of_reply() needs.  Only the applier may call this. */
extern void snapshot_fill_reply(const RootState *root, Reply *reply);
/*
 * A snapshot from a reply of the applier has only the keys and their history, at the revision of the
 * reply.  Without a pin of its own, it is valid until result_unpin() is called for that
 * reply.  snapshot_pin_reply() gives the snapshot a pin of its own, for work that takes long.  It
 * returns RUSD_AGAIN if no pin is free.
 */
extern void snapshot_of_reply(PageAccess *access, const Reply *reply, Snapshot *snapshot);
extern Status snapshot_pin_reply(PageAccess *access, const Reply *reply, Snapshot *snapshot);
extern void result_unpin(BackendArea *area);
/*
 * Pins the root for one reply to a backend.  The backend calls result_unpin() later.  Only the
 * applier may call this.
 */
extern void result_pin(BackendArea *area, uint64_t root);

#endif /* STORE_SNAPSHOT_H */

/*
 * events.h
 *	  The history of all keys: changes in their order, and the watch events that tell of them.
 *
 * The history is the only list of events.  A reader needs only a snapshot and a revision to go on
 * from.  An event is encoded from the pages straight into the buffer that is sent.
 *
 * src/include/storage/store/events.h
 */
#ifndef STORE_EVENTS_H
#define STORE_EVENTS_H

#include "storage/store/range.h"

/* A bound of a range that was deleted as a whole. */
typedef struct KeyBound
{
	size_t length;
	uint8_t data[TREE_TAKE_BOUND_MAX];
} KeyBound;

static inline Bytes
key_bound_bytes(const KeyBound *bound)
{
	return (Bytes){bound->data, bound->length};
}

/* One change.  It is valid as long as the snapshot. */
typedef struct Change
{
	int64_t main;
	uint64_t sub;
	bool is_delete;
	/* One change has deleted this key and others together.  `cell` has the deleted version. */
	bool is_cleared;
	TreeCell cell; /* its key is that which has changed; only store/ reads the rest */
} Change;

typedef struct ChangeWalk
{
	const Snapshot *snapshot;
	TreeCursor cursor;
	/* While change.is_cleared is set: the deleted keys, and the interval that had them. */
	TreeCursor cleared;
	KeyBound from;
	KeyBound end;  /* empty: there is none */
	Change change; /* valid after RUSD_OK */
} ChangeWalk;

/*
 * Returns the oldest revision whose changes the snapshot still has.  The snapshot also has all
 * later changes.  The revision may be below the compaction point (WATCH-32).  If a key was changed
 * twice at this revision, perhaps only the last of these changes is left (COMPACT-6).
 */
extern int64_t changes_begin(const Snapshot *snapshot);
/*
 * changes_first() finds the first change at or above the revision.  Both functions return RUSD_END
 * if there is none.
 */
extern Status changes_first(ChangeWalk *walk, const Snapshot *snapshot, int64_t revision);
extern Status changes_next(ChangeWalk *walk);
/* Finds the first change at or behind a place in the order of changes. */
extern Status changes_from(ChangeWalk *walk, const Snapshot *snapshot, uint64_t main, uint64_t sub);
/* Passes by all changes that belong together with the present one, if it is_cleared. */
extern Status changes_next_whole(ChangeWalk *walk);
/* The same as changes_next(), but may pass by changes of keys outside of [key, range_end). */
extern Status changes_next_in(ChangeWalk *walk, Bytes key, Bytes range_end);
/* The present change is_cleared.  Does one of those with it concern a key in [key, range_end)? */
extern Status changes_clear(const ChangeWalk *walk, Bytes key, Bytes range_end, bool *result);
/* Is the key of the present change in [key, range_end) (KV-20 to KV-23)? */
extern Status change_is_in(const ChangeWalk *walk, Bytes key, Bytes range_end, bool *result);

/* Room for the event's tag, the varint of its length, and its type. */
#define EVENT_HEAD_BYTES 16

/*
 * Encodes an mvccpb.Event as a field of WatchResponse, with tag and length.  The encoder holds no
 * memory that must be freed.  The caller may stop at any time, and may begin the same event again.
 *
 * A caller that has done something else since its last call must call snapshot_is_ended() before
 * the next event_pull().  Only events.c uses the fields.
 */
typedef struct EventEncoder
{
	PageAccess *access;
	uint64_t length; /* of the Event, without tag and length */
	uint32_t part;   /* EventPart in events.c */
	uint32_t offset; /* of the next byte in the event's head */
	bool is_delete;
	bool has_previous;
	RangeItem kv;
	RangeItem previous;
	ItemEncoder item; /* the record being encoded */
} EventEncoder;

/*
 * If `with_previous` is set, adds the version that the key had one revision earlier, unless it is
 * compacted (WATCH-27).  *length becomes the length of the whole field.
 */
extern Status event_begin(EventEncoder *encoder, const Snapshot *snapshot, const Change *change,
						  bool with_previous, uint64_t *length);
/*
 * Gets the next bytes of the event.  If the event fits and no part of it lies in overflow pages,
 * one call gets all of it.  Returns RUSD_END when there are no more bytes.
 */
extern Status event_pull(EventEncoder *encoder, uint8_t *buffer, size_t max, size_t *got);

#endif /* STORE_EVENTS_H */

/*
 * reading.h
 *	  What the files of store/ share that read keys and their history.
 *
 * All of it needs only a snapshot, so any process may call it.  A file that includes only this header cannot see
 * the writer's state (store_int.h).
 *
 * src/backend/store/reading.h
 */
#ifndef STORE_READING_H
#define STORE_READING_H

#include "ipc/root.h"
#include "store/events.h"
#include "store/range.h"
#include "store/store.h"

/* ---- encode.c: a KeyValue as protobuf has it ------------------------------- */
/*
 * Fills *item from a cell that is not a tombstone.  Returns RUSD_DAMAGED if the cell has no
 * KeyRecord.
 */
extern Status item_from_cell(const TreeCell *cell, RangeItem *item);
/*
 * Like item_from_cell(), but the cell may be a tombstone.  The item of a tombstone has only the
 * key.
 */
extern Status item_from_version(const TreeCell *cell, RangeItem *item);
extern uint64_t item_length(const RangeItem *item, ItemForm form);
/* Returns the length of the whole field, which has a tag, a length and the KeyValue. */
extern uint64_t item_field_length(const RangeItem *item, ItemForm form);
/* Is the whole item in the leaf?  If not, item_put() must not be called. */
extern bool item_is_inline(const RangeItem *item, ItemForm form);
/* Writes the whole field and returns its end.  If `tag` is 0, writes only the KeyValue. */
extern uint8_t *item_put(const RangeItem *item, ItemForm form, uint8_t tag, uint8_t *out);
/* Goes on with the checksum over the KeyValue of an item whose key and value lie elsewhere. */
extern uint32_t item_checksum(uint32_t crc, const RangeItem *item, Bytes key, Bytes value);
/* If `tag` is 0, the encoder returns only the KeyValue, without a tag and a length. */
extern void encoder_begin(ItemEncoder *encoder, const RangeItem *item, ItemForm form, uint8_t tag);
extern bool encoder_is_done(const ItemEncoder *encoder);
extern Status encoder_pull(ItemEncoder *encoder, PageAccess *access, uint8_t *buffer, size_t max,
						   size_t *got);

/* ---- bytes.c: keys and values compared, however long they are, without a copy ---- */
/*
 * Are the bytes a single zero byte?  As a range_end, that means that the range has no end (KV-21,
 * KV-22).
 */
extern bool is_zero_byte(Bytes bytes);
/*
 * Reads a string that follows its uint32_t length, and moves *next behind it.  If the string does
 * not end before `end`, the result has no data, and *next does not change.
 */
extern Bytes take_string(const uint8_t **next, const uint8_t *end);
/*
 * Writes the length of a string as a uint32_t, and then the string.  Returns the end of the string.
 */
extern uint8_t *put_string(uint8_t *out, Bytes string);
/* Do two cells have the same key bytes? */
extern Status same_key(PageAccess *access, const TreeCell *a, const TreeCell *b, bool *same);
/* Compares the value of the cell, without its first `from` bytes, with `bytes`. */
extern Status compare_value(PageAccess *access, const TreeCell *cell, uint64_t from, Bytes bytes,
							int *order);

/* ---- events.c ---- */
/*
 * Stays at the present change, or moves on, until a change may have created or deleted a key.  Passes all
 * others by without reading them.
 */
extern Status changes_of_keys(ChangeWalk *walk);

/* Finds the first change at or behind a place in the order of changes. */
extern Status changes_from(ChangeWalk *walk, const Snapshot *snapshot, uint64_t main, uint64_t sub);

/* change_version() fills it for change_previous().  Both arguments must outlive it. */
typedef struct VersionSource
{
	const Snapshot *snapshot;
	const Change *change;
	bool is_beside; /* the cursor is at the version, with older ones behind it */
	TreeCursor cursor;
} VersionSource;

/* Finds the version or the tombstone that the change has written. */
extern Status change_version(VersionSource *source, const Snapshot *snapshot, const Change *change,
							 TreeCell *version);
/*
 * Finds the version or the tombstone that the key had before the revision of the change.  Returns
 * RUSD_NOT_FOUND if there is none.
 */
extern Status change_previous(VersionSource *source, TreeCell *previous);

/* ---- versions.c: older versions of keys, in the history ---- */
/*
 * From this level on, a put replaces the version in the tree by key, and the history keeps the replaced
 * one.  Below it, all versions stand in the tree by key.
 */
#define LEVEL_LINKED 6
/* From this level on, overflow pages may be halves of pages. */
#define LEVEL_HALVES 9
/* From this level on, new versions and records are packed, and each value is stored once. */
#define LEVEL_PACKED 13

/* A place in the order of changes. */
typedef struct __attribute__((packed)) Place
{
	uint64_t main;
	uint32_t sub;
} Place;

/* The head of a linked record, as an unpacked cell stores it.  Both versions follow, the new one first. */
typedef struct __attribute__((packed)) RecordHead
{
	uint64_t main; /* of the replaced version; 0: the key had none */
	uint32_t sub;
	uint8_t flags; /* of the replaced version */
	/* Of the KeyRecord and the value.  0: the new version is a tombstone, or is not here. */
	uint16_t new_length;
} RecordHead;

StaticAssert(sizeof(RecordHead) == 15, "disk format");
StaticAssert(sizeof(RecordHead) <= TREE_RECORD_MORE, "a record has room for any version");

/* The limits on the skip pointers of an unpacked and of a packed version. */
#define RUNGS_MAX 15
#define RUNGS_BYTES_MAX ((size_t) 512)
#define PACKED_PLACE_MAX ((size_t) 15)
#define VERSION_HEAD_MAX (RUNGS_BYTES_MAX + 48)

StaticAssert(VERSION_HEAD_MAX <= TREE_HEAD_MAX, "the head of a version is always inline");

/* What precedes the client's value in a version or tombstone. */
typedef struct VersionHead
{
	KeyRecord record;
	Bytes rungs;      /* encoded skip pointers, newest first; points into the cell */
	uint64_t ordinal; /* changes of the key since its last skip pointer (record.c) */
	uint32_t length;  /* of the stored head */
} VersionHead;

static inline Place
version_place(const TreeCell *version)
{
	return (Place){.main = ~version->hi, .sub = (uint32_t) ~version->lo};
}

extern Status version_head(const TreeCell *version, VersionHead *head);
/* Returns where a version that has a lease stores it, as an int64_t. */
extern size_t version_lease_offset(const TreeCell *version);
/*
 * Consumes up to `count` skip pointers that are later than `floor`, and sets *place to the last of
 * them.  On entry *place is the previous pointer, or the version's own place.
 */
extern Status rungs_skip(Bytes *rungs, bool packed, uint32_t count, Place floor, Place *place);
/* Both return the end of what they wrote. */
extern uint8_t *version_head_pack(uint8_t *out, uint64_t main, const VersionHead *head);
extern uint8_t *place_pack(uint8_t *out, uint64_t later_main, Place place);
/* Also finds the replaced version in the value.  Returns false where record_check() fails. */
extern bool record_head(const TreeCell *record, RecordHead *head, size_t *replaced_offset);

typedef enum VersionPlace
{
	VERSION_SEEN,  /* the version was found */
	VERSION_NONE,  /* the key had no version then */
	VERSION_BEHIND /* it is not linked, and stands behind the newest one in the tree by key */
} VersionPlace;

/* Does the view see the change at (hi, lo)?  All four are as in the tree by key (view_first()). */
static inline bool
version_is_seen(uint64_t view_hi, uint64_t view_lo, uint64_t hi, uint64_t lo)
{
	return hi > view_hi || (hi == view_hi && lo >= view_lo);
}

/* Returns RUSD_DAMAGED if the cell is no linked record, or if its lengths cannot be right. */
extern Status record_check(const TreeCell *record);
/* Sets *old to the version that the change has replaced.  Returns false if there was none. */
extern bool record_replaced(const TreeCell *record, TreeCell *old);
/* Sets *new to the version that the change has written.  Returns false if the record does not have it. */
extern bool record_written(const TreeCell *record, TreeCell *new);
/* Goes from a version to the newest one that the view sees.  That may be a tombstone. */
extern Status version_go_back(PageAccess *access, TreeRoot history, uint64_t view_hi,
							  uint64_t view_lo, TreeCell *version, VersionPlace *place);
/* Goes from a version to the one before. */
extern Status version_step_back(PageAccess *access, TreeRoot history, TreeCell *version,
								VersionPlace *place);
/*
 * Finds the version of a key that the view sees.  That may be a tombstone.  Returns RUSD_NOT_FOUND if
 * there is none.
 */
extern Status version_find(const Snapshot *snapshot, Bytes key, int64_t view_main,
						   uint64_t view_sub, TreeCell *version);
/* The same, if the caller knows which tree has the key at that view. */
extern Status version_find_in(const Snapshot *snapshot, TreeRoot keys, Bytes key, int64_t view_main,
							  uint64_t view_sub, TreeCell *version);
/*
 * Sets *key to all bytes of the cell's key.  If they do not lie in one piece, *copy must be freed, else it
 * is NULL, and *key is valid only as long as *cell is unchanged.
 */
extern Status cell_key(PageAccess *access, const TreeCell *cell, Bytes *key, uint8_t **copy);
/* The same as version_find() for the key of this cell. */
extern Status version_find_same(const Snapshot *snapshot, const TreeCell *cell, int64_t view_main,
								uint64_t view_sub, TreeCell *version);

static inline bool
view_is_newest(const Snapshot *snapshot, int64_t view_main)
{
	return view_main > snapshot->newest_main;
}

/* ---- clearings.c: ranges of keys that one change has deleted as a whole ---- */
/* From this level on there are clearings. */
#define LEVEL_CLEARED 11
/* No key of a client is below this one. */
#define FIRST_KEY ((Bytes){(const uint8_t *) "", 1})

/* The value of a clearing's cell begins with this.  The two bounds follow. */
typedef struct __attribute__((packed)) ClearingRecord
{
	uint64_t page; /* the root of the tree with the keys */
	uint64_t birth;
	uint64_t keys;
	uint16_t from_length;
} ClearingRecord;

StaticAssert(sizeof(ClearingRecord) == 26, "disk format");

typedef struct Clearing
{
	uint64_t main; /* the first of its deletions */
	uint64_t sub;
	uint64_t keys; /* how many were deleted */
	TreeRoot tree;
	KeyBound from;
	KeyBound end; /* empty: all keys from `from` on */
} Clearing;

/* Walks over the clearings, the newest one first.  Both return RUSD_END if there are no more. */
extern Status clearings_first(TreeCursor *cursor, const Snapshot *snapshot, Clearing *clearing);
extern Status clearings_next(TreeCursor *cursor, Clearing *clearing);
/* Counts them, and the keys in them, without those that the present entry has made. */
extern Status clearings_measure(const Snapshot *snapshot, uint32_t *count, uint64_t *keys);
/* Finds the oldest one but for `skipped` others. */
extern Status clearings_oldest(PageAccess *access, TreeRoot keys, uint32_t skipped,
							   Clearing *clearing);
/* Finds the one to which a record with RECORD_CLEARED belongs. */
extern Status clearing_of_change(const Snapshot *snapshot, uint64_t main, uint64_t sub,
								 Clearing *clearing);

/* Finds the oldest one that the view does not see, or returns RUSD_END. */
extern Status clearing_after_view(const Snapshot *snapshot, int64_t view_main, uint64_t view_sub,
								  Clearing *clearing);

/* Neighbouring keys that a view finds in the same tree. */
typedef struct Piece
{
	TreeRoot keys;
	KeyBound from; /* empty: from the first key on */
	KeyBound end;  /* empty: up to the last key */
	/* If a clearing has this tree: its revision, and the next change after it.  Else 0. */
	uint64_t main;
	uint64_t next_sub;
} Piece;

/*
 * Finds the piece with the key `place`.  If `before` is set, it is the piece with the keys directly before
 * `place`, or the last one if `place` is empty.
 */
extern Status piece_find(const Snapshot *snapshot, int64_t view_main, uint64_t view_sub,
						 Bytes place, bool before, Piece *piece);

/* Returns how many leases may have keys while so many keys are deleted as a whole. */
extern uint64_t clear_leases_most(uint64_t keys);
/*
 * Can the entry delete [from, end) as a whole, with so many keys in it?  If `end` is empty, there is no end.
 * `changes` is how many changes the entry has made before, and `most` how many leases may have had keys then.  If the
 * answer is yes before the entry, it is yes later, too, unless no key is left or `most` is lower.
 */
extern Status clear_is_possible(const Snapshot *snapshot, Bytes from, Bytes end, uint64_t keys,
								uint64_t changes, uint64_t most, bool *result);
/* The same for keys of a lease that ends, which are detached anyway. */
extern Status clear_is_allowed(const Snapshot *snapshot, Bytes from, Bytes end, uint64_t keys,
							   bool *result);

/* ---- walk.c: the keys of an interval, as a view sees them ---- */
typedef struct RangeWalk
{
	const Snapshot *snapshot; /* must outlive the walk */
	PageAccess *access;
	Bytes from;
	Bytes end; /* unused if has_end is false */
	/* What the walk reads at present.  It covers all of the interval if `newest` is set. */
	Piece piece;
	/* Its intersection with the interval.  These may point into `piece`, so a walk must not be moved. */
	Bytes piece_from;
	Bytes piece_end;
	int64_t view_main;
	uint64_t view_sub;
	/* The view sees the versions of a key that are at this place or after it (see view_first()). */
	uint64_t view_hi;
	uint64_t view_lo;
	bool has_end;
	bool point;  /* the interval is a single key */
	bool newest; /* the view sees exactly the cells with RECORD_LIVE */
	bool descending;
	/*
	 * The caller knows how many items there are.  So walk_next() need not look for the end of the
	 * interval.
	 */
	bool known;
	/* The caller only counts the items.  So an item may be a newer version than the one that the view sees. */
	bool only_counts;
	bool started;
	bool passed; /* the cursor is still at the key of the item that was returned last */
	bool ended;  /* the piece has no more keys */
	bool done;
	/* At so many keys the walk may still look; NULL: at any number. */
	uint64_t *left;
	uint64_t lookups; /* number of keys that needed a search in the history */
	bool rests;       /* *left was 0 when the walk came to the key at the cursor */
	TreeCursor cursor;
} RangeWalk;

/*
 * The cells of a key are ordered by (hi, lo), the newest change first.  Sets *hi and *lo so that
 * the view sees exactly the cells at or after this place.
 */
extern void view_first(int64_t view_main, uint64_t view_sub, uint64_t *hi, uint64_t *lo);
/* `newest` has the same meaning as RangeWalk.newest. */
extern void walk_begin(RangeWalk *walk, const Snapshot *snapshot, Bytes key, Bytes range_end,
					   int64_t view_main, uint64_t view_sub, bool newest, bool descending);
/*
 * Returns RUSD_END if there are no more items, and RUSD_AGAIN if *walk->left is 0.  walk_begin() sets
 * no such limit.
 */
extern Status walk_next(RangeWalk *walk, RangeItem *item);
/*
 * Returns false if the interval is empty (KV-23).  If the interval has no end, sets *has_to to
 * false and leaves *to unchanged.
 */
extern bool interval_bounds(Bytes key, Bytes range_end, TreeKey *from, TreeKey *to, bool *has_to);

/* ---- snapshot.c ---- */
/* Changes when the store is replaced, which invalidates what a process has cached about its past. */
typedef struct StoreEpoch
{
	uint64_t incarnation;
	uint64_t data_generation;
} StoreEpoch;

extern StoreEpoch snapshot_epoch(const Snapshot *snapshot);
extern bool snapshot_has_epoch(const Snapshot *snapshot, StoreEpoch epoch);

/* ---- counts.c: cached counts of paged lists ---- */
/* Neither bound is empty.  A range_end of one zero byte is no bound. */
typedef struct KeyInterval
{
	Bytes key;
	Bytes range_end;
} KeyInterval;

typedef struct CachedCount
{
	StoreEpoch epoch;
	int64_t view_main;
	KeyInterval interval; /* points into `bounds` */
	int64_t keys;
	uint8_t bounds[];
} CachedCount;

/*
 * Removes and returns the narrowest entry that contains the interval and shares a bound with it, or
 * NULL.  The caller frees it.
 */
extern CachedCount *counts_take(const Snapshot *snapshot, int64_t view_main, KeyInterval interval);
extern void counts_add(const Snapshot *snapshot, int64_t view_main, KeyInterval interval,
					   int64_t keys);

/* ---- count.c: the number of keys in an interval ---- */
typedef enum CountState
{
	COUNT_NEW,
	COUNT_WALKS,     /* over the keys */
	COUNT_GOES_BACK, /* over the changes since the view */
	COUNT_KNOWN,
	COUNT_UNKNOWN /* the reader visits all keys anyway, and counts them itself */
} CountState;

/* Zero at first, except for the two walks.  They may overlap, and are free once the count ends. */
typedef struct KeyCount
{
	ChangeWalk *changes;
	RangeWalk *walk;
	CountState state;
	int64_t keys;           /* valid if the state is COUNT_KNOWN */
	CachedCount *cached;    /* the caller frees it */
	KeyInterval counted;    /* the requested interval, or what `cached` covers beyond it */
	TreeSum now;            /* the sums over `counted` at the newest view */
	uint64_t later_changes; /* creations and deletions since the view, of any key */
	uint64_t walked;        /* keys visited, including those that the view does not see */
	bool has_change;
} KeyCount;

/*
 * Finds out how many keys spec->view_main and spec->view_sub see, or sets the state to COUNT_UNKNOWN.
 * `left` has the same meaning as for range_limit(): after RUSD_AGAIN the next call goes on.
 */
extern Status count_keys(KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec,
						 uint64_t *left);

/* ---- rangesort.c: sorts items by something other than the key ---- */
#define RANGE_HEAP_BYTES (4 * 1024 * 1024)

typedef struct SortEntry
{
	/*
	 * The numbers have the same order as the values by which the items are sorted.  For the target
	 * VALUE, the number consists of the first bytes of the value.
	 */
	uint64_t number;
	uint64_t offered; /* how many items were offered before this one */
	TreeBookmark cell;
} SortEntry;

#define SORT_ENTRIES_MAX (RANGE_HEAP_BYTES / sizeof(SortEntry))

/*
 * Of all entries that were offered so far, the sorter holds those that come first in the order.
 * They are a heap until sorter_finish() sorts them.  On top of the heap is the entry that comes
 * last in the order.
 */
typedef struct Sorter
{
	PageAccess *access;
	SortTarget target;
	bool descending;
	Status status; /* the first error when a page was read */
	SortEntry *entries;
	uint64_t wanted;
	MemoryBudget *budget; /* for growth beyond SORT_ENTRIES_MAX, or NULL */
	size_t spare_bytes;   /* taken from it */
	uint32_t capacity;
	uint32_t count;
	uint64_t offered; /* how many entries were offered in this pass */
	bool has_floor;   /* entries that do not come after `floor` are ignored */
	SortEntry floor;
} Sorter;

extern Status sorter_create(Sorter *sorter, PageAccess *access, SortTarget target, bool descending,
							uint64_t wanted);
extern void sorter_destroy(Sorter *sorter);
extern void sorter_offer(Sorter *sorter, const RangeItem *item);
extern Status sorter_finish(Sorter *sorter);
extern Status sorter_item(const Sorter *sorter, uint64_t index, RangeItem *item);
/*
 * Begins the next pass, which finds the entries that follow the last entry of this pass in the
 * order.
 */
extern void sorter_next_pass(Sorter *sorter);

typedef struct Scratch
{
	uint8_t *data;
	uint64_t bytes;
} Scratch;

/* ---- lookahead.c: the versions of consecutive changes ---- */
typedef struct LookaheadSlot LookaheadSlot;

/* Zero at first, except for the first two fields. */
typedef struct Lookahead
{
	const Snapshot *snapshot; /* NULL disables it, for readers whose snapshot changes */
	MemoryBudget *budget;     /* NULL: the cache is not accounted */
	bool started;
	bool is_charged; /* to the budget */
	LookaheadSlot *slots;
	TreeCursor cursor;
	int64_t distance; /* records between the reader and the cursor */
	Piece piece;      /* of the last search */
} Lookahead;

/* Call this once for each change, in revision order. */
extern Status lookahead_advance(Lookahead *ahead, const Change *change);
/* Like change_version(), for the change that was last passed to lookahead_advance(). */
extern Status lookahead_version(Lookahead *ahead, const Snapshot *snapshot, const Change *change,
								TreeCell *version);
extern void lookahead_end(Lookahead *ahead);

/* ---- living.c: old versions that still live, sorted by their revisions ---- */
typedef struct OldVersion
{
	uint64_t main;
	uint32_t sub;
	union
	{
		uint32_t crc;      /* for hashlinked.c: what hash_version() has found */
		uint32_t position; /* for history.c: the place of a cell of the key in the tree by key */
	};
	union
	{
		uint64_t length;
		uint64_t page;
	};
	uint64_t birth;
} OldVersion;

/* A hash sorts so many old versions at once; that of a compaction more, where there are large buffers. */
#define LIVING_BYTES (16 * UINT64_C(1024) * 1024)
/* For a client's call, so many old versions are sorted at once: 4 MiB. */
#define SORTED_MOST (128 * 1024)

/* The user may read `any`, and sort what living_take() has given in `versions`. */
typedef struct Living
{
	int64_t revision; /* the versions live at this one */
	int64_t newest;   /* and are not newer than this one */
	bool any;         /* some key lives at `revision` */
	bool is_over;     /* there are more versions than the heap takes */
	bool is_lent;     /* `versions` belongs to the caller */
	uint32_t most;    /* that the heap takes; 0 at first: LIVING_BYTES of them */
	uint32_t count;
	OldVersion *versions;
	MemoryBudget *budget; /* if the user sets it, `most` grows while it has spare memory */
	size_t spare_bytes;   /* taken from it */
	Scratch memory;       /* of `versions` */
	OldVersion floor;     /* versions up to this one were taken already */
	RangeWalk walk;       /* of the present step */
	TreeCell found;       /* what living_find() has returned */
	bool has_found;
	TreeCell last; /* the last key of this step that is done */
	bool has_last;
	Scratch key; /* where the next step goes on */
	uint64_t key_length;
	uint64_t moves; /* rises whenever the walk, or taking the versions, gets further */
} Living;

/* Before the first call, all fields of *living are 0.  Later it begins again. */
extern void living_begin(Living *living, int64_t revision, int64_t newest);
extern void living_end(Living *living);
/* To be called before living_begin(), if the memory for the versions is not to be allocated. */
extern void living_lend(Living *living, OldVersion *versions, uint32_t most);
/*
 * A step of the walk over all keys: living_resume(), then living_find() and living_keep() for each version
 * found, then living_pause().  The step looks at *keys keys at most, and counts down.  living_find() returns
 * RUSD_AGAIN at 0, and RUSD_END after the last key.  The caller fills the rest of *version.
 */
extern void living_resume(Living *living, const Snapshot *snapshot, uint64_t *keys);
extern Status living_find(Living *living, RangeItem *item, OldVersion *version);
extern Status living_keep(Living *living, const OldVersion *version);
/* `status` is why the step ends.  Returns it, or an error. */
extern Status living_pause(Living *living, Status status);
/* After the walk: takes the youngest version that is left.  Returns false if none is. */
extern bool living_take(Living *living, OldVersion *youngest);
/*
 * After that: returns true if another walk has to find more versions.  `youngest` is the first one that was
 * taken after the last walk.
 */
extern bool living_goes_on(Living *living, const OldVersion *youngest);

/* ---- hash.c: HashKV in steps, between which later revisions may be written ---- */
typedef enum HashStage
{
	HASH_LIVING,
	HASH_JOINS, /* what was found */
	HASH_CHANGES
} HashStage;

/* The checksum of all changes from revision `from` up to the one before `to`.  Both are 0 if none is known. */
typedef struct HashedPart
{
	int64_t from;
	int64_t to;
	uint64_t length;
	uint32_t crc;
} HashedPart;

/* For hashlinked.c. */
typedef struct HashLinked
{
	HashStage stage;
	HashedPart known; /* these changes are not read */
	Living living;
	Lookahead ahead;
	OldVersion youngest; /* that the last walk has found */
	OldVersion last;     /* that was joined */
	uint32_t sorted;     /* how many the last walk has found; after HASH_JOINS they are in order */
	uint32_t next;       /* the first of them that may belong to the next change */
	uint32_t behind;     /* the checksum of those that are joined */
	uint64_t behind_length;
	uint64_t changes_length; /* of those that are hashed */
} HashLinked;

typedef struct HashJob
{
	int64_t revision;
	int64_t compacted;
	bool keep_known; /* `keep_any` has its final value */
	bool keep_any;   /* if this is false, the hash leaves out no record */
	/*
	 * The place where the next step begins.  The first steps go down from `revision`, until
	 * `keep_any` has its final value.  The later steps go up from the first record, and compute the
	 * hash.
	 */
	uint64_t next_main;
	uint64_t next_sub;
	uint32_t crc;
	uint8_t *scratch;
	uint64_t scratch_bytes;
	bool is_linked; /* hashlinked.c does the work */
	HashLinked linked;
} HashJob;

/* `among_members` has the same meaning as for hash_kv_begin(). */
extern void hash_job_begin(HashJob *job, bool is_linked, int64_t revision, int64_t compacted,
						   bool among_members);
/* Returns RUSD_AGAIN if there is more to do. */
extern Status hash_job_step(HashJob *job, const Snapshot *snapshot, uint32_t records);
extern void hash_job_end(HashJob *job);
/* digest.c: goes on with the checksum *crc, and adds the length of what was hashed to *length. */
extern Status hash_version(PageAccess *access, const TreeCell *version, uint32_t *crc,
						   uint64_t *length);
/* The same for a version that is being written. */
extern void hash_new_version(Place place, Bytes key, const TreeValue *version, uint32_t *crc,
							 uint64_t *length);
/* The same as the functions of a HashJob without "linked". */
extern void hash_linked_begin(HashJob *job);
/* May be called before the first step. */
extern void hash_linked_know(HashJob *job, HashedPart part);
/* The same.  The job leaves out the versions up to the compaction point, and all that stands before them. */
extern void hash_linked_changes_only(HashJob *job);
extern Status hash_linked_step(HashJob *job, const Snapshot *snapshot, uint32_t records);
/* The applier calls this to store the hash of a finished compaction. */
extern void hash_keep(HashKept *kept, const KeptHash *hash);

#endif /* STORE_READING_H */

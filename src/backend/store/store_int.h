/*
 * store_int.h
 *	  What the files of store/ share.
 *
 * src/backend/store/store_int.h
 */
#ifndef STORE_INT_H
#define STORE_INT_H

#include "ipc/root.h"
#include "port/clock.h"
#include "port/fault.h"
#include "store/auth.h"
#include "store/events.h"
#include "store/range.h"
#include "store/store.h"
#include "store/system.h"

/* ---- encode.c: a KeyValue as protobuf has it ------------------------------- */
static inline uint32_t
varint_length(uint64_t value)
{
	return (uint32_t) (63 - __builtin_clzll(value | 1)) / 7 + 1;
}

static inline uint8_t *
varint_put(uint8_t *out, uint64_t value)
{
	while (value >= 0x80)
	{
		*out++ = (uint8_t) (value | 0x80);
		value >>= 7;
	}
	*out++ = (uint8_t) value;
	return out;
}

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

/* A place in the order of changes. */
typedef struct __attribute__((packed)) Place
{
	uint64_t main;
	uint32_t sub;
} Place;

/* What else the value of a linked record begins with.  Both versions follow: the new one first. */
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

#define RUNGS_MAX 15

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
/*
 * Sets *key to all bytes of the cell's key.  If they do not lie in one piece, *copy must be freed, else it
 * is NULL.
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

/* The bounds are valid as long as the snapshot. */
typedef struct Clearing
{
	uint64_t main; /* the first of its deletions */
	uint64_t sub;
	uint64_t keys; /* how many were deleted */
	TreeRoot tree;
	Bytes from;
	Bytes end; /* empty: all keys from `from` on */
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

/* Neighbouring keys that a view finds in the same tree. */
typedef struct Piece
{
	TreeRoot keys;
	Bytes from; /* empty: from the first key on */
	Bytes end;  /* empty: up to the last key */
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
	bool rests; /* *left was 0 when the walk came to the key at the cursor */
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

/* ---- count.c: the number of keys in an interval ---- */
typedef enum CountState
{
	COUNT_NEW,
	COUNT_GOES_BACK, /* over the changes since the view */
	COUNT_KNOWN,
	COUNT_UNKNOWN /* only a walk over the keys can tell */
} CountState;

typedef struct KeyCount
{
	CountState state; /* at first COUNT_NEW; the other fields need no value then */
	int64_t keys;     /* valid if the state is COUNT_KNOWN */
	TreeSum now;      /* the sums over the interval at the newest view */
	bool has_change;
	ChangeWalk changes;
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
	TreeCell cell;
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
	Scratch memory;   /* of `versions` */
	OldVersion floor; /* versions up to this one were taken already */
	RangeWalk walk;   /* of the present step */
	TreeCell found;   /* what living_find() has returned */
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

/* ---- the writer's side ----------------------------------------------------- */
#define COMPACTIONS_QUEUED 16

typedef struct CompactionJob
{
	int64_t revision;
	int64_t previous; /* the revision of the previous compaction */
	/*
	 * The time when store_removal_waits() first saw this job in the queue, or 0 if it has not seen
	 * the job yet.
	 */
	uint64_t since_ns;
	bool hashed;   /* a hash is computed and kept */
	bool for_room; /* nobody has asked for it (EntryCompact) */
} CompactionJob;

/* How much of the applier's time the compactions have used (pace.c). */
typedef struct Pace
{
	uint64_t looked_ns;
	int64_t saved_ns; /* below 0: the compaction has used more than its share */
	uint64_t applied_index;
	uint64_t written_ns; /* when applied_index was last seen to change */
	uint64_t taken;      /* pages that were taken for entries or for the compaction until now */
	int64_t saved_pages; /* below 0: the compaction has taken more than its part */
} Pace;

typedef enum CutStage
{
	CUT_BEGINS,
	CUT_KEYS,      /* walks over all keys */
	CUT_DELETIONS, /* follows the deletions since the last compaction */
	CUT_CLEARINGS,
	CUT_HISTORY,
	CUT_VALUES, /* those in clearings at the compaction point */
	CUT_LAST    /* the changes at the compaction point */
} CutStage;

/* For cut.c. */
typedef struct Cut
{
	CutStage stage;
	uint64_t steps;
	Scratch key; /* where the walk over all keys goes on */
	uint64_t key_length;
	uint64_t next_sub; /* for CUT_VALUES and CUT_LAST */
} Cut;

/* For hashmarks.c: the checksum of what was written before a revision, and its length. */
typedef struct HashMark
{
	int64_t main;
	uint64_t length;
	uint32_t crc;
} HashMark;

#define HASH_MARKS 4096

typedef struct HashMarks
{
	HashMark written; /* up to the newest change */
	uint64_t count;   /* how many were ever set; the ring has the last ones */
	HashMark ring[HASH_MARKS];
} HashMarks;

typedef struct Compaction
{
	CompactionJob queue[COMPACTIONS_QUEUED]; /* the compaction in [0] is under way */
	uint32_t count;
	bool begun;
	bool hashing;
	bool hash_is_whole; /* see KeptHash */
	HashJob hash;
	HashMarks marks;
	uint64_t next_main; /* where the removal goes on */
	uint64_t next_sub;
	Cut cut;
	uint64_t worked_ns; /* end of the last slice */
	uint64_t removed;   /* the root without what the last slice has removed */
	uint32_t tries;     /* slices in a row that have ended where they began */
	Pace pace;
	bool hurries; /* a defragmentation waits for it */
} Compaction;

/* For shrink.c. */
typedef struct Shrink
{
	uint64_t after_root; /* it goes on when this root is durable; 0: there is nothing to do */
	uint64_t end;        /* of the pages, when the last pass began */
	uint64_t used;       /* pages, when it began to wait for that root */
	bool moves;
} Shrink;

/* The record that authstate.c writes. */
typedef struct AuthRecord
{
	uint64_t revision;     /* number of changes (AUTH-7) */
	uint64_t tokens_after; /* index of the latest entry that switched authentication off */
	uint32_t enabled;
	uint32_t users;     /* number of users */
	uint32_t last_user; /* the number given to the newest user */
	uint32_t reserved;
} AuthRecord;

struct Store
{
	Shm *shm;
	const ClockOps *clock;
	PageAccess access;
	PageSpace *space;
	TreeWriter keys;
	TreeWriter revisions;
	TreeWriter system;
	/*
	 * The state of the trees that are being built.  But the roots and page counts in it are those
	 * that were published last.
	 */
	RootState state;
	int64_t quota;
	/*
	 * The highest number of pages that were in use since the start or the last defragmentation.
	 * The quota limits it.
	 */
	uint64_t size_pages;
	uint64_t member_id;
	Interests *interests; /* the readers to inform of changed keys, or NULL if there are none */
	uint32_t level;       /* the level of the cluster (level.c) */
	/* The revision at which the cluster got LEVEL_LINKED.  0: it has not. */
	int64_t turned;
	AuthRecord auth;   /* the record of the trees being built */
	bool auth_is_told; /* auth_tell() has published `auth` */
	/* The next four fields are about the entry that is being applied. */
	uint64_t index;
	/*
	 * If authentication is on, the AuthUser.number of the requester.  It is 0 for root, or if there
	 * is no requester.
	 */
	uint32_t user;
	int64_t main; /* the revision of its changes */
	uint64_t sub; /* how many changes it has made so far */
	Scratch key;
	Scratch value;
	/* Rungs and KeyRecord of the version that is being written (record.c). */
	uint8_t version_head[RUNGS_MAX * sizeof(Place) + sizeof(KeyRecord)];
	Compaction compaction;
	Shrink shrink;
	TreeResume *moving;
	uint32_t moving_tries;
	uint32_t moving_tree;
	uint64_t moving_limit;
	bool defragments; /* the walk belongs to a defragmentation, so the store does not shrink */
};

/* building.c */
/* Makes a snapshot of the trees that are being built, for the writer's own reads. */
extern void store_building(const Store *store, Snapshot *snapshot);
/*
 * For work between batches: entries are applied while the pager reads a page.  A read that lacks one
 * returns RUSD_AGAIN, and the caller comes back later.  But pages may be forgotten as fast as they are
 * read.  So after too many tries at the same place, a read sleeps until it has its page.
 */
extern PageAccess store_access(const Store *store, uint32_t tries);
/* Was the entry committed before this process started?  Then its log message is already written. */
extern bool store_repeats(const Store *store);
/*
 * If this returns RUSD_NO_MEMORY, the node must end.  The error must never become the result of an
 * entry.
 */
extern Status scratch_reserve(Scratch *scratch, uint64_t bytes);

/* ---- hashmarks.c ---- */
/* Hashes the change (store->main, store->sub), which writes this version. */
extern void hash_marks_add(Store *store, Bytes key, const TreeValue *version);
/* To be called when the history gets changes that were not added, or when one of them is altered. */
extern void hash_marks_forget(Store *store);
/* Returns as many as are known of the changes above revision `after`, up to revision `last`. */
extern HashedPart hash_marks_between(const HashMarks *marks, int64_t after, int64_t last);

/* ---- kv.c: functions return RUSD_OK, or an error of reading a page ---- */
/*
 * Finds the newest version of the key in the tree that is being built.  Returns RUSD_NOT_FOUND if
 * there is none, or if it is a tombstone.
 */
extern Status store_find_live(Store *store, Bytes key, TreeCell *cell);
/*
 * Writes the change (store->main, store->sub) of the key into both trees.  `live` is what
 * store_find_live() has found, or NULL.
 */
extern Status store_change(Store *store, Bytes key, const TreeCell *live, uint8_t flags, Bytes head,
						   Bytes body);
extern Status store_put(Store *store, const Op *op);
extern Status store_delete_range(Store *store, Bytes key, Bytes range_end, uint64_t *deleted);
/*
 * Checks that there is room for the put, and that its lease exists.  If the put has ignore_value or
 * ignore_lease, also checks that the key exists (KV-71, TXN-30).  `compares` as in full_judge_put().
 */
extern Status store_check_put(Store *store, const Snapshot *snapshot, const Op *op, bool compares,
							  Status *verdict);

/* ---- record.c ---- */
/*
 * Call it from LEVEL_LINKED on, when the change (store->main, store->sub) puts the version `new` in the
 * place of `replaced`, or of nothing (NULL).  Writes the record of the change.  *linked becomes what the
 * tree by key must have then.
 */
extern Status record_change(Store *store, Bytes key, const TreeCell *replaced, const TreeValue *new,
							TreeValue *linked);

/* ---- import.c ---- */
struct ImportedVersion;
/*
 * Writes the version, but does not attach the key to its lease.  Sets *old_lease to the lease that
 * the key had before.
 */
extern Status import_version(Store *store, const struct ImportedVersion *version,
							 int64_t *old_lease);

/* compact.c */
extern void compaction_resume(Store *store);

/* ---- remove.c ---- */
/*
 * Takes one step of the compaction at `revision`.  Looks at the next change, and removes those
 * versions of its key that nobody can read any more.  Returns RUSD_END if there is no further
 * change up to `revision`.
 *
 * If a page cannot be read with `access`, returns the error and removes nothing.  The next call
 * looks at the same change again.
 */
extern Status remove_next(Store *store, PageAccess *access, int64_t revision);
/* The most frames that one call of remove_next() takes. */
extern uint64_t removal_pages(const Store *store);
/*
 * Returns the number of frames that must stay free when an entry is applied.  A compaction needs
 * these frames to make room again.
 */
extern uint64_t compaction_reserve(const Store *store);

/* ---- clear.c ---- */
/* Deletes [from, end) as a whole, if it can.  *deleted becomes the number of keys, or stays 0. */
extern Status clear_range(Store *store, Bytes from, Bytes end, uint64_t *deleted);
struct LeaseState;
/*
 * The same for the first keys of a lease that ends, and has so many left.  *run becomes the number of those that no
 * other key lies between, or 0 if they are few.  *cleared tells whether they were deleted.
 */
extern Status clear_lease(Store *store, const struct LeaseState *lease, uint64_t left,
						  uint64_t *run, bool *cleared);
/* Tells readers of the clearings in the trees that were opened. */
extern Status clearings_load(Store *store);
/*
 * Removes some pages of the oldest clearing that is below `revision`.  Returns RUSD_END if there is none.  If
 * a page cannot be read with `access`, nothing has changed.
 */
extern Status clear_remove(Store *store, PageAccess *access, int64_t revision);
/*
 * Removes a value from the clearings at `revision`, whose keys watches may still read.  Begins with the
 * deletion *sub, and moves *sub on.  Returns RUSD_END after the last one.
 */
extern Status clear_forget_values(Store *store, PageAccess *access, int64_t revision,
								  uint64_t *sub);
/* A writer for the tree of a clearing.  clear_keep_root() must be called after changes. */
extern TreeWriter clear_writer(const Store *store, const Clearing *clearing);
extern Status clear_keep_root(Store *store, const Clearing *clearing, TreeRoot root);

/* ---- cut.c ---- */
/* The same as remove_next(), from LEVEL_LINKED on. */
extern Status cut_next(Store *store, PageAccess *access, int64_t revision);

/* ---- move.c ---- */
/*
 * Like store_defragment_step(), but copies not many more than *overflow_pages overflow pages, and
 * counts down.  NULL: any number.
 */
extern Status move_step(Store *store, uint64_t promised, uint64_t *overflow_pages, bool *done);
/* The next step begins with the first page. */
extern void move_restart(Store *store);

/* ---- shrink.c ---- */
/* To be called when a compaction has removed everything. */
extern void shrink_begin(Store *store);
extern bool shrink_is_due(const Store *store);
extern Status shrink_step(Store *store, uint64_t promised);

/* ---- pace.c ---- */
/*
 * Returns true if the compaction must pause, so that entries can be applied.  `applied_index` shows
 * whether clients have written since the previous call.  The compaction may use one part in `share`
 * of the time.
 */
extern bool pace_rests(Pace *pace, uint64_t now, uint64_t applied_index, uint32_t share);
/* Call it after each slice of a compaction.  `took_ns` is how long the slice took. */
extern void pace_spend(Pace *pace, uint64_t took_ns);
/*
 * Notes that so many pages were taken since the start, and whether those since the last call were for a
 * compaction.
 */
extern void pace_count(Pace *pace, uint64_t taken, bool for_compaction);
/* Has the compaction taken more than its part of the pages, while clients write? */
extern bool pace_lacks_pages(const Pace *pace, uint64_t now);

/* ---- system.c ---- */
typedef struct TableSize
{
	uint64_t records;
	uint64_t bytes;    /* bytes that lie in leaves */
	uint64_t overflow; /* overflow pages of keys and values */
} TableSize;

/* Copies the key and the record at the present place of the walk into the arena. */
extern Status system_take(const RecordWalk *walk, Arena *arena, Bytes *key, Bytes *record);
extern Status system_measure(const Snapshot *snapshot, const char *table, TableSize *size);
/* Sets *length to the length of a record, or to 0 if there is no such record. */
extern Status system_length(const Snapshot *snapshot, const char *table, Bytes key,
							uint64_t *length);

/* ---- growth.c: each function returns how many pages a change takes at most ---- */
typedef struct Depths /* depths of the three trees */
{
	uint64_t keys;
	uint64_t revisions;
	uint64_t system;
	bool links; /* from LEVEL_LINKED on: replaced versions are copied into the history */
} Depths;
extern bool growth_links(const Shm *shm);

/* Returns the most pages needed to write this many bytes into overflow pages. */
extern uint64_t growth_overflow(uint64_t length);
/* Returns the most pages needed to write a long key to all places that have it. */
extern uint64_t growth_long_key(uint64_t length);
/* Returns the most pages needed to insert one cell into a tree of this depth. */
extern uint64_t growth_insert(uint64_t depth);
extern uint64_t growth_put(const Depths *depths, uint64_t key_length, uint64_t value_length);
/* Returns the most pages needed to attach a key to a lease. */
extern uint64_t growth_attach(const Depths *depths, uint64_t key_length);
/*
 * Returns the most pages needed to change a user or a role.  `record_length` is the length of the
 * record after the change.
 */
extern uint64_t growth_auth(const Depths *depths, uint64_t name_length, uint64_t record_length);
/*
 * Returns the most pages needed to write all records of a table again, if no record gets longer.
 * The table is in the system tree.
 */
extern uint64_t growth_rewrite(const Depths *depths, const TableSize *table);
/* Returns the most pages needed to delete this many keys.  They are in at most `leaves` leaves. */
extern uint64_t growth_delete(const Depths *depths, uint64_t leaves, uint64_t keys,
							  uint64_t key_bytes);
/* Returns the most pages needed to delete a range as a whole (clear.c).  Its keys keep their leases. */
extern uint64_t growth_clear(const Depths *depths);
/*
 * Returns the most pages needed to detach this many keys from their leases.  `attached` is the
 * number of all keys that have a lease.
 */
extern uint64_t growth_detach(const Depths *depths, uint64_t keys, uint64_t attached,
							  uint64_t attached_bytes);
/* Returns the most pages needed to revoke a lease with this many keys. */
extern uint64_t growth_revoke(const Depths *depths, uint64_t pages_used, uint64_t keys,
							  uint64_t key_bytes);

/* ---- leaserecord.c ---- */
/* Like lease_hands(), but for the trees that are being built. */
extern uint32_t lease_hands_now(const struct LeaseState *lease, uint32_t user);
/*
 * Call it when the present entry attaches a key to the lease.  Records in *lease that the user
 * store->user has done this.
 */
extern void lease_note_hand(const Store *store, struct LeaseState *lease);
extern Status lease_put_record(Store *store, const struct LeaseState *lease);
extern Status lease_remove_record(Store *store, int64_t id);

/* ---- leasetables.c ---- */
/* The name of each table of attached keys begins with this, a slash and the id of its lease. */
#define LEASE_TABLES "lease-key"
/* `name` has room for LEASE_TABLE_BYTES. */
extern void lease_name_table(char *name, int64_t lease);
/* Returns a key of LEASE_TABLES that is behind the table of this lease, and before the next one. */
extern Bytes lease_behind_table(char digits[RECORD_ID_BYTES], int64_t id);
struct LeaseKeys;
/* Like lease_keys_first(): the first key that is not below `from`, or the one with so many before it. */
extern Status lease_keys_from(struct LeaseKeys *keys, const Snapshot *snapshot, int64_t lease,
							  Bytes from);
extern Status lease_keys_nth(struct LeaseKeys *keys, const Snapshot *snapshot, int64_t lease,
							 uint64_t before);
/*
 * Moves *id, which is 0 at first, to the next lease that has keys.  Counts those of them in [from, end).  If `end`
 * is empty, there is no end.  *count may be LEASE_ALL_KEYS instead, if the lease has no others.
 */
#define LEASE_ALL_KEYS UINT64_MAX
extern Status lease_count_next(const Snapshot *snapshot, Bytes from, Bytes end, int64_t *id,
							   uint64_t *count);
/* Counts the ends of the pieces that all tables would lose.  Only there a leaf is written. */
extern Status lease_count_edges(const Snapshot *snapshot, Bytes from, Bytes end, uint64_t *edges);

/* ---- leasekeys.c: the id 0 means that there is no lease ---- */
extern Status lease_attach(Store *store, int64_t id, Bytes key);
extern Status lease_detach(Store *store, int64_t id, Bytes key);
/* Copies the first key of the lease that is not below `from` into store->key. */
extern Status lease_copy_key(Store *store, int64_t id, Bytes from, Bytes *key);
/*
 * Finds the interval that begins with the first key of the lease, and has so many of its keys.  The bounds are
 * in store->key and store->value.
 */
extern Status lease_span(Store *store, int64_t id, uint64_t count, Bytes *from, Bytes *end);
/* Detaches the keys below `end` from a lease that ends. */
extern Status lease_forget_keys(Store *store, const struct LeaseState *lease, Bytes end);
/* Detaches the keys in [from, end) from their leases.  Uses store->key. */
extern Status lease_detach_between(Store *store, Bytes from, Bytes end);
/* Writes the lease into the table of leases, together with the present depth of the trees. */
extern Status lease_tell(Store *store, const struct LeaseState *lease);

/* ---- followleases.c: leases of the cluster that this one follows ---- */
struct EntryFollow;
/*
 * Call this for a key that names the lease `id`.  If there is no such lease, creates it and adds 1
 * to *provided.
 */
extern Status follow_provide_lease(Store *store, int64_t id, uint64_t *provided);
/*
 * Detaches the key from the lease.  If follow_provide_lease() has created the lease, and it has no
 * more keys, removes the lease.
 */
extern Status follow_leave_lease(Store *store, int64_t id, Bytes key);
/* Sets result->value to the index of the entry. */
extern Status follow_take_leases(Store *store, const struct EntryFollow *follow,
								 ApplyResult *result);
/* Removes leases that have ended in the followed cluster.  Sets result->value to their number. */
extern Status follow_prune(Store *store, const struct EntryFollow *follow, ApplyResult *result);

/* ---- lease.c ---- */
/* Fills the table of leases from the trees that were opened. */
extern Status leases_load(Store *store);

/* ---- authstate.c ---- */
extern Status auth_load(Store *store);
/*
 * Publishes the state of authentication if it has changed.  `root` is the number of the next root.
 */
extern void auth_tell(Store *store, uint64_t root);
/*
 * auth_keep() writes store->auth into the tree.  auth_changed() first raises the revision in
 * store->auth, and then does the same.
 */
extern Status auth_keep(Store *store);
extern Status auth_changed(Store *store);

/* ---- users.c ---- */
/*
 * No member accepts more users than this.  All members must have the same limit, so never change
 * it.
 */
#define USERS_MAX (1024 * 1024)

extern Status user_length(const Snapshot *snapshot, Bytes name, uint64_t *length);
/* Finds only AuthUser.number. */
extern Status user_number(const Snapshot *snapshot, Bytes name, uint32_t *number);
extern Status users_measure(const Snapshot *snapshot, TableSize *size);
extern Status user_put(Store *store, Bytes name, const AuthUser *user);
/*
 * user_add() and user_remove() change store->auth, so the caller must then call auth_changed().
 * user_add() also sets user->number.
 */
extern Status user_add(Store *store, Bytes name, AuthUser *user);
extern Status user_remove(Store *store, Bytes name, uint32_t number);
/*
 * Finds the first user with this role whose name is not below `from`.  Resets the arena for each
 * user, so `from` must not lie in it.
 */
extern Status user_with_role(const Snapshot *snapshot, Bytes role, Bytes from, Arena *arena,
							 Bytes *name, AuthUser *user);
/*
 * Call user_add_role() only if the user does not have the role, and user_remove_role() only if he
 * has it.
 */
extern Status user_add_role(AuthUser *user, Bytes role, Arena *arena);
extern void user_remove_role(AuthUser *user, Bytes role);

/* ---- roles.c ---- */
extern Status role_length(const Snapshot *snapshot, Bytes name, uint64_t *length);
extern Status role_put(Store *store, Bytes name, const AuthRole *role);
extern Status role_remove(Store *store, Bytes name);

/* ---- what entries of the kind AUTH do: userchanges.c, rolechanges.c ---- */
typedef struct AuthChange
{
	Store *store;
	Snapshot snapshot; /* the trees as they were before this entry */
	Arena *arena;
	AuthEntry entry;
} AuthChange;

/* If `found` says that there is no such user or role, makes `missing` the result of the entry. */
static inline Status
auth_unless_missing(Status found, Status missing, Status *verdict)
{
	if (found != RUSD_NOT_FOUND)
		return found;
	*verdict = missing;
	return RUSD_OK;
}

/* The function sets *verdict to the result of the entry.  Before the call, *verdict is RUSD_OK. */
typedef Status AuthApply(AuthChange *change, Status *verdict);
extern AuthApply auth_user_add;
extern AuthApply auth_user_delete;
extern AuthApply auth_user_password;
extern AuthApply auth_user_grant;
extern AuthApply auth_user_revoke;
extern AuthApply auth_role_add;
extern AuthApply auth_role_delete;
extern AuthApply auth_role_permit;
extern AuthApply auth_role_forbid;

/* ---- authentries.c ---- */
/* Applies a change of users and roles, as a part of the present entry. */
extern Status auth_apply(Store *store, const AuthEntry *entry, Status *verdict);

/* ---- alarms.c ---- */
/* The record of the alarm NOSPACE, if the member has raised it itself. */
typedef struct FullRecord
{
	int64_t since;        /* the revision at which the member became full */
	uint32_t state;       /* FullState */
	uint32_t quota_pages; /* as in EntryFull */
} FullRecord;
StaticAssert(sizeof(FullRecord) == 16, "disk format");

/* To be called when the table of alarms has changed, or was opened. */
extern Status alarms_recompute(Store *store);
/* Sets *revision to the revision at which the first of those members that are full became so. */
extern Status alarms_full_since(const Snapshot *snapshot, int64_t *revision);

/* ---- full.c ---- */
typedef enum FullVerdict
{
	FULL_REFUSES,
	FULL_GOES_ON,
	FULL_CREATES /* the put may pass, too, but creates a key */
} FullVerdict;

/*
 * Judges a put while RootState.alarms has ROOT_FULL_SERVES.  `compares`: it belongs to a transaction that has
 * compared something.
 */
extern Status full_judge_put(const Snapshot *snapshot, const Op *op, bool compares,
							 FullVerdict *verdict);

/* ---- budgets.c ---- */
/* Fills the table of budgets from the trees that were opened. */
extern Status budgets_load(Store *store);
/* To be called when the user is removed. */
extern Status budget_forget_user(Store *store, Bytes name);

/* ---- verdict.c ---- */
/*
 * Returns RUSD_RIGHTS_CHANGED if the rights of the requester may have changed since the backend
 * checked them.  Also sets store->user.
 */
extern Status store_verdict(Store *store, const EntryHeader *header, const EntryBody *body);

/* ---- estimate.c ---- */
extern Status estimate_depths(const Snapshot *snapshot, Depths *depths);
/* Returns how many bytes of the quota the entry needs. */
extern uint64_t entry_cost(const EntryBody *body);

/*
 * Applies an entry of one kind (column "applied" of entrylist.h).  Before the call, *result says
 * that the entry has succeeded and has changed nothing.  If the entry is refused, the function sets
 * result->status and returns RUSD_OK.  If the function returns an error, the node ends.
 */
typedef Status EntryApply(Store *store, const EntryBody *body, ApplyResult *result);
extern EntryApply apply_put;
extern EntryApply apply_delete_range;
extern EntryApply apply_txn;
extern EntryApply apply_compact;
extern EntryApply apply_alarm;
extern EntryApply apply_full;
extern EntryApply apply_member;
extern EntryApply apply_version;
extern EntryApply apply_level;
extern EntryApply apply_time;
extern EntryApply apply_lease_grant;
extern EntryApply apply_lease_revoke;
extern EntryApply apply_lease_remaining;
extern EntryApply apply_auth;
extern EntryApply apply_token;
extern EntryApply apply_follow;
extern EntryApply apply_budget;

/* ---- level.c ---- */
/* Reads the level from the trees that were opened. */
extern Status level_load(Store *store);
/*
 * May the trees have linked versions?  They tell it themselves, because a snapshot is also read before the
 * applier runs.
 */
extern Status level_links(const Snapshot *snapshot, bool *links);

#endif /* STORE_INT_H */

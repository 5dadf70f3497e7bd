/*
 * system.h
 *	  Records of the system tree: everything that is replicated but is no client's key.
 *
 * Each subject, such as leases or users, has tables of its own and leaves those of others alone.
 * doc/internals/formats/pages.md lists the names of all tables.  The records of a table are sorted by the
 * bytes of their keys.  If a subject needs only one record, its table has a single record with an
 * empty key.
 *
 * src/include/storage/store/system.h
 */
#ifndef STORE_SYSTEM_H
#define STORE_SYSTEM_H

#include "base/utils/arena.h"
#include "storage/store/store.h"

/*
 * record_id() writes a number as a key of 16 hex digits, so that keys and numbers have the same
 * order.
 */
#define RECORD_ID_BYTES 17
extern Bytes record_id(char digits[RECORD_ID_BYTES], uint64_t id);

/* ---- applier: in the tree being built ---- */
extern Status system_put(Store *store, const char *table, Bytes key, Bytes value);
extern Status system_remove(Store *store, const char *table, Bytes key);
/*
 * Removes the records with keys in [from, end), which have no values.  If `end` is empty, there is no end.  None
 * of the keys has more bytes than `longest`.  If that is short, their leaves are not even read.
 */
extern Status system_remove_between(Store *store, const char *table, Bytes from, Bytes end,
									uint64_t longest);

/* ---- anyone with a snapshot ---- */
extern Status system_find(const Snapshot *snapshot, const char *table, Bytes key, TreeCell *cell);
/* Reads a table's only record.  RUSD_NOT_FOUND leaves *record unchanged; another size is damage. */
extern Status system_read_fixed(const Snapshot *snapshot, const char *table, void *record,
								size_t size);
extern Status system_read(const Snapshot *snapshot, const char *table, Bytes key, Arena *arena,
						  Bytes *record);
/* Copies the keys of a table into the arena, in ascending order. */
extern Status system_keys(const Snapshot *snapshot, const char *table, Arena *arena, Bytes **keys,
						  uint32_t *count);

/*
 * Counts the records with keys in [from, end), without a walk over them.  If `end` is empty, there is no end.
 */
extern Status system_count(const Snapshot *snapshot, const char *table, Bytes from, Bytes end,
						   uint64_t *count);

typedef struct RecordWalk
{
	const char *table;
	TreeCursor cursor; /* stands on the record's cell */
	/*
	 * The key within the table.  If the key is long, this is only the part of it that lies in the
	 * leaf.  It may point into `cursor`, so it is valid only until the walk moves.
	 */
	Bytes key;
} RecordWalk;

/* Goes to the first record whose key is not below `from`.  Returns RUSD_END if there is none. */
extern Status system_first(RecordWalk *walk, const Snapshot *snapshot, const char *table,
						   Bytes from);
extern Status system_next(RecordWalk *walk);
/* For the whole key of the current record.  `buffer` has room for system_key_length() bytes. */
extern uint64_t system_key_length(const RecordWalk *walk);
extern Status system_key_read(const RecordWalk *walk, uint8_t *buffer);
/* Goes to the record that has so many others of the table before it. */
extern Status system_nth(RecordWalk *walk, const Snapshot *snapshot, const char *table,
						 uint64_t before);

#endif /* STORE_SYSTEM_H */

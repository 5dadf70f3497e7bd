/*
 * scan.h
 *	  Decodes single cells, for offline tools that cannot rely on the rest of the store.
 *
 * src/include/storage/store/scan.h
 */
#ifndef STORE_SCAN_H
#define STORE_SCAN_H

#include "storage/store/import.h"

/* A bulk delete.  The n-th live cell of its tree was deleted by the change (main, sub + n). */
typedef struct ScannedClearing
{
	TreeRoot tree;
	int64_t main;
	uint64_t sub;
} ScannedClearing;

typedef struct ScannedRecord
{
	uint64_t cleared; /* the number of keys of a bulk delete, which has no other fields; or 0 */
	TreeCell change;  /* its key is the one that changed */
	bool has_replaced;
	TreeCell replaced; /* without its value if the record is compacted */
} ScannedRecord;

/* For a cell of the key index with an empty key. */
extern Status scan_clearing(const TreeCell *cell, ScannedClearing *clearing);
/* For a cell of the history. */
extern Status scan_record(const TreeCell *cell, ScannedRecord *record);
/* Decodes the compressed value in a cell of the key index or the history, if there is one. */
extern Status scan_check_value(PageAccess *access, const TreeCell *cell, bool is_record);
/* These copy into the arena.  scan_version() is for a version that is not a tombstone. */
extern Status scan_key(PageAccess *access, const TreeCell *cell, Arena *arena, Bytes *key);
extern Status scan_value(PageAccess *access, const TreeCell *cell, Arena *arena, Bytes *value);
extern Status scan_version(PageAccess *access, const TreeCell *cell, Arena *arena,
						   ImportedVersion *version);

#endif /* STORE_SCAN_H */

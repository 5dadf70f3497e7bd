/*
 * import.h
 *	  Fills a new store with the keys of another one: for restore/, which makes a member from a file.
 *
 * restore/ calls these functions after store_create() and before the first publication.  It applies
 * ordinary entries for leases, users and alarms.  It cannot do that for keys: a put would give them
 * new revisions, and they must keep those that they had.
 *
 * src/include/storage/store/import.h
 */
#ifndef STORE_IMPORT_H
#define STORE_IMPORT_H

#include "base/ipc/leases.h"
#include "storage/store/store.h"

typedef struct ImportedVersion
{
	int64_t main;
	uint64_t sub;
	bool is_tombstone;
	Bytes key;
	KeyRecord record; /* `record` and `value` are unused for a tombstone */
	Bytes value;
	uint64_t original_length; /* 0, unless store_import_prepare() has set it */
} ImportedVersion;

/*
 * Compresses the value in advance, if it would be stored so.  It is then valid until the next call
 * or import.  Only for versions before the last finished compaction.
 */
extern void store_import_prepare(Store *store, ImportedVersion *version);

/*
 * To be called in revision order.  Versions before the last finished compaction get no history
 * record, and may come in any order if they are live and their keys differ.  Returns RUSD_NO_MEMORY
 * if too few pages are free.
 */
extern Status store_import_version(Store *store, const ImportedVersion *version);
/*
 * To be called after all versions and leases.  *lost becomes the number of keys whose lease is
 * missing.
 */
extern Status store_import_attachments(Store *store, uint64_t *lost);
/*
 * The lease must exist in the store.  Sets its fields granted_at, attached_at, attached_by and
 * others_at to those of `from`, because later entries of the old log refer to these values.
 */
extern Status store_import_lease(Store *store, const LeaseState *from);
/* Copies a record of another system tree.  store_import_tables() must follow the last one. */
extern Status store_import_record(Store *store, Bytes name, Bytes record);
extern Status store_import_tables(Store *store);
/* Raises the store's revision to this one.  Never lowers it. */
extern void store_import_revision(Store *store, int64_t revision);
/*
 * Compacts the store at this revision, even while an alarm is raised.  If the store's revision is
 * lower, it is first raised to this one.
 */
extern Status store_import_compaction(Store *store, int64_t revision);
/* *snapshot is valid until the next change of the store. */
extern void store_import_snapshot(const Store *store, Snapshot *snapshot);
/* To be called after all users and roles. */
extern Status store_import_auth(Store *store, bool enabled, uint64_t revision);
/* The same for a store in which `auth disable` has turned authentication off. */
extern Status store_import_auth_disabled(Store *store, uint64_t revision);
/* Takes a record of auth_export_restrictions(), which later entries of the old log need. */
extern Status store_import_restrictions(Store *store, Bytes record);

#endif /* STORE_IMPORT_H */

/*
 * import.c
 *	  Stores versions of keys with the revisions that they had in another store.
 *
 * A version may name a lease that was revoked later.  Only the lease of the newest version counts
 * [store-9], so keys are attached when all versions are there.
 *
 * src/backend/storage/store/write/import.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "storage/store/import.h"

/*
 * Returns RUSD_NO_MEMORY if too few pages are free for this version and for a compaction after it.
 */
static Status
has_room(const Store *store, const ImportedVersion *version)
{
	Snapshot snapshot;
	Depths depths;
	Status status;

	store_building(store, &snapshot);
	status = estimate_depths(&snapshot, &depths);
	if (status == RUSD_OK && growth_put(&depths, version->key.length, version->value.length) +
									 compaction_reserve(store) >
								 store_pages_free(store))
		status = RUSD_NO_MEMORY;
	return status;
}

Status
import_version(Store *store, const ImportedVersion *version, int64_t *old_lease)
{
	Bytes head = {(const uint8_t *) &version->record, sizeof(version->record)};
	Bytes nothing = {0};
	RangeItem item = {.lease = 0};
	TreeCell old;
	const TreeCell *live;
	Status status = store_find_live(store, version->key, &old);

	if (status == RUSD_OK)
		status = item_from_cell(&old, &item);
	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return status;
	live = status == RUSD_OK ? &old : NULL;
	*old_lease = item.lease;
	store->main = version->main;
	store->sub = version->sub;
	store_import_revision(store, version->main);
	if (version->is_tombstone)
		return store_change(store, version->key, live, RECORD_TOMBSTONE, nothing, nothing);
	return store_change(store, version->key, live, RECORD_LIVE, head, version->value);
}

void
store_import_prepare(Store *store, ImportedVersion *version)
{
	Assert(version->main < store->state.compaction_done);
	if (version->is_tombstone)
		return;
	version->original_length = version->value.length;
	if (compression_is_enabled())
		(void) value_compress(&store->compressor, version->value, &version->value);
}

Status
store_import_version(Store *store, const ImportedVersion *version)
{
	Status status = has_room(store, version);

	/* Compaction has removed these records in the source.  A tombstone needs one to be removed. */
	store->imports_compacted =
		version->main < store->state.compaction_done && !version->is_tombstone;
	store->imported_length = version->original_length;
	if (status == RUSD_OK)
		status = import_version(store, version, &(int64_t){0});
	store->imports_compacted = false;
	store->imported_length = 0;
	return status;
}

/*
 * Attaches the key to the lease that its newest version names.  The cursor must be at this version.
 * If the lease does not exist, removes the lease from the version, and adds 1 to *lost.
 */
static Status
attach(Store *store, TreeCursor *cursor, uint64_t *lost)
{
	TreeHint hint = {0};
	LeaseState lease;
	RangeItem item;
	uint32_t place;
	Bytes key;
	Status status = item_from_cell(&cursor->cell, &item);

	if (status != RUSD_OK || item.lease == 0)
		return status;
	status = scratch_reserve(&store->key, cursor->cell.key_length);
	if (status == RUSD_OK)
		status = tree_read_key(&store->access, &cursor->cell, 0, store->key.data,
							   cursor->cell.key_length, &hint);
	if (status != RUSD_OK)
		return status;
	key = (Bytes){store->key.data, cursor->cell.key_length};
	if (leases_find(store->shm, item.lease, &place, &lease) == RUSD_OK)
		return lease_attach(store, item.lease, key);
	*lost += 1;
	return layout_clear_lease(store, cursor, key);
}

Status
store_import_attachments(Store *store, uint64_t *lost)
{
	TreeKey first = {.hi = 0};
	TreeCursor cursor;
	Status status = tree_seek(&cursor, &store->access, store->keys.root, &first);

	*lost = 0;
	if (status == RUSD_OK)
		status = tree_next_weighted(&cursor, store_weigh_keys);
	while (status == RUSD_OK)
	{
		status = attach(store, &cursor, lost);
		if (status == RUSD_OK)
			status = tree_next(&cursor);
		if (status == RUSD_OK)
			status = tree_next_weighted(&cursor, store_weigh_keys);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

Status
store_import_lease(Store *store, const LeaseState *from)
{
	LeaseState lease;
	uint32_t place;

	if (leases_find(store->shm, from->id, &place, &lease) != RUSD_OK)
		return RUSD_NOT_FOUND;
	lease.granted_at = from->granted_at;
	lease.attached_at = from->attached_at;
	lease.attached_by = from->attached_by;
	lease.others_at = from->others_at;
	leases_put(store->shm, &lease);
	return lease_put_record(store, &lease);
}

Status
store_import_record(Store *store, Bytes name, Bytes record)
{
	Status status = has_room(store, &(ImportedVersion){.key = name, .value = record});

	return status == RUSD_OK
			   ? tree_insert(&store->system, &(TreeKey){.bytes = name}, 0, (Bytes){0}, record)
			   : status;
}

Status
store_import_tables(Store *store)
{
	Status status = alarms_recompute(store);

	if (status == RUSD_OK)
		status = auth_load(store);
	if (status == RUSD_OK)
		status = skip_load(store);
	if (status == RUSD_OK)
		status = budgets_load(store);
	return status == RUSD_OK ? leases_load(store) : status;
}

void
store_import_revision(Store *store, int64_t revision)
{
	store->state.revision = Max(store->state.revision, revision);
}

Status
store_import_compaction(Store *store, int64_t revision)
{
	EntryCompact compact = {.revision = revision};
	EntryBody body = {
		.kind = ENTRY_COMPACT, .data = (const uint8_t *) &compact, .length = sizeof(compact)};
	ApplyResult result = {.status = RUSD_OK};
	Status status;

	store_import_revision(store, revision);
	status = apply_compact(store, &body, &result);
	return status == RUSD_OK ? result.status : status;
}

void
store_import_snapshot(const Store *store, Snapshot *snapshot)
{
	store_building(store, snapshot);
}

Status
store_import_auth(Store *store, bool enabled, uint64_t revision)
{
	store->auth.enabled = enabled;
	store->auth.revision = revision;
	return auth_keep(store);
}

/* No token is imported, so the lowest index will do. */
Status
store_import_auth_disabled(Store *store, uint64_t revision)
{
	store->auth.tokens_after = 1;
	return store_import_auth(store, false, revision);
}

/*
 * keys.c
 *	  Imports the key versions of an etcd database, which are in revision order.
 *
 * Versions before the last finished compaction need no history, so they are sorted by key first.
 * That fills the leaves of the key index, and writes each of them once.
 *
 * The sort file has the values as they will be stored, so the database is read only once.  It may take
 * only a share of the free disk space, so several sorted batches can be necessary.
 *
 * src/backend/backup/restore/keys.c
 */
#include "rusd.h"

#include "backup/restore/sort.h"
#include "base/port/scratch.h"
#include "base/utils/log.h"
#include "base/utils/progress.h"
#include "etcdformat/bolt/record.h"
#include "restore_int.h"
#include "storage/store/import.h"

#define PROGRESS_VERSIONS 4096
/* The rest of the free space is for the store, which grows while the batch is read. */
#define BATCH_DIVISOR 3
#define BATCH_BYTES_MIN (UINT64_C(1) << 20)

typedef struct KeyImport
{
	Restore *restore;
	Sort *sort;      /* NULL once the compacted versions are in the store */
	uint64_t sorted; /* versions so far, which ranks the newest of a key highest */
	uint64_t batch_bytes_max;
	bool has_stored_batch;
	SchemaRevision last; /* of the previous version in the file */
	Progress progress;
	uint64_t versions;
	uint64_t bytes;
} KeyImport;

static Status
keys_store(KeyImport *import, const ImportedVersion *version)
{
	Status status;

	import->bytes += version->key.length + Max(version->value.length, version->original_length);
	if (++import->versions % PROGRESS_VERSIONS == 0)
		progress_show(&import->progress, import->bytes);
	if (import->sort != NULL && !import->has_stored_batch && version->is_tombstone)
		return RUSD_OK;
	status = store_import_version(import->restore->store, version);
	return status == RUSD_OK ? restore_limit_growth(import->restore) : status;
}

static Status
keys_begin_batch(KeyImport *import)
{
	const RestorePlan *plan = import->restore->plan;

	import->batch_bytes_max =
		Max(scratch_free_bytes(plan->scratch) / BATCH_DIVISOR, BATCH_BYTES_MIN);
	import->sort = sort_create(plan->scratch, SORT_RUN_BYTES);
	/* restore_begin_memory() has warned if large data gets no temporary file. */
	if (import->sort == NULL)
		import->sort = sort_create(NULL, SORT_RUN_BYTES);
	return import->sort != NULL ? RUSD_OK : RUSD_NO_MEMORY;
}

static Status
keys_store_sorted(KeyImport *import)
{
	Status status = import->sort != NULL ? sort_finish(import->sort) : RUSD_OK;

	if (import->sort == NULL || status != RUSD_OK)
		return status;
	for (const SortItem *item = sort_seek(import->sort, &(TreeKey){0});
		 item != NULL && status == RUSD_OK; item = sort_next(import->sort))
	{
		ImportedVersion version = *(const ImportedVersion *) item->value.data;

		version.key = item->key.bytes;
		version.value.data = item->value.data + sizeof(version);
		status = keys_store(import, &version);
	}
	sort_destroy(import->sort);
	import->sort = NULL;
	import->has_stored_batch = true;
	return status;
}

static Status
keys_add_compacted(KeyImport *import, ImportedVersion *version)
{
	Status status;

	store_import_prepare(import->restore->store, version);
	status = sort_add(import->sort, &(TreeKey){.bytes = version->key}, import->sorted++,
					  (Bytes[]){{(const uint8_t *) version, sizeof(*version)}, version->value}, 2);
	if (status != RUSD_OK || sort_bytes(import->sort) < import->batch_bytes_max)
		return status;
	status = keys_store_sorted(import);
	return status == RUSD_OK ? keys_begin_batch(import) : status;
}

static Status
keys_add(KeyImport *import, Bytes name, Bytes value)
{
	Restore *restore = import->restore;
	SchemaRevision revision;
	RecordKeyValue record;
	ImportedVersion version;
	Status status;

	if (!schema_take_revision(name, &revision) || revision.main >= INT64_MAX)
		return restore_fail(restore, RUSD_DAMAGED, "a key has no revision");
	if (record_key_value(value, &record) != RUSD_OK)
		return restore_fail(restore, RUSD_DAMAGED, "the key of revision %" PRIu64 " is corrupt",
							revision.main);
	/* etcdutl raises the revision by writing an empty record. */
	if (record.key.length == 0)
	{
		store_import_revision(restore->store, (int64_t) revision.main);
		return RUSD_OK;
	}
	/* The same revision may stand there twice only if one of the two is a deletion. */
	if (revision.sub > UINT32_MAX ||
		(revision.main == import->last.main && revision.sub == import->last.sub))
		return restore_fail(restore, RUSD_DAMAGED, "two keys have the revision %" PRIu64,
							revision.main);
	import->last = revision;
	version = (ImportedVersion){.main = (int64_t) revision.main,
								.sub = revision.sub,
								.is_tombstone = revision.is_tombstone,
								.key = record.key,
								.record = {.create_revision = record.create_revision,
										   .version = record.version,
										   .lease = record.lease},
								.value = record.value};
	if (import->sort != NULL && version.main < store_compaction_finished(restore->store))
		return keys_add_compacted(import, &version);
	status = keys_store_sorted(import);
	return status == RUSD_OK ? keys_store(import, &version) : status;
}

Status
restore_keys(Restore *restore)
{
	const RestorePlan *plan = restore->plan;
	KeyImport import = {.restore = restore,
						.progress = progress_begin("reading keys", plan->file->bytes.length)};
	uint64_t lost = 0;
	BoltCursor cursor;
	Status status = keys_begin_batch(&import);

	if (status != RUSD_OK)
		return status;
	status = bolt_first_of(&cursor, plan->file, schema_bucket_names[SCHEMA_KEY]);
	while (status == RUSD_OK && (status = keys_add(&import, cursor.key, cursor.value)) == RUSD_OK)
	{
		bolt_release_before(&cursor);
		status = bolt_next(&cursor);
	}
	if (status == RUSD_END)
		status = keys_store_sorted(&import);
	sort_destroy(import.sort);
	progress_end(&import.progress);
	if (status == RUSD_OK)
		status = store_import_attachments(restore->store, &lost);
	if (lost > 0)
		log_warn(
			"some keys refer to leases that are not in the file: restoring them without a lease",
			LOG_UNSIGNED("keys", lost));
	return status;
}

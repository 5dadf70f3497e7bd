/*
 * hashes.c
 *	  Hashes what must be equal in the databases of all intact etcd members.
 *
 * Each hash is a sum of CRCs, so that the order of records and fields does not matter.
 *
 * src/backend/backup/takeover/hashes.c
 */
#include "rusd.h"

#include "api/services/logged.h"
#include "backup/restore/sort.h"
#include "backup/restore/spill.h"
#include "base/port/crc32c.h"
#include "base/utils/log.h"
#include "etcdformat/bolt/record.h"
#include "etcdformat/bolt/schema.h"
#include "etcdformat/etcdlog/etcdlog.h"
#include "takeover_int.h"

/* Each member raises a short TTL to 1.5 times its own election timeout, which is at most 50 s. */
#define LEASE_TTL_FLOOR 75

static bool
hashing_failed(const TakeoverPaths *paths, const char *error)
{
	log_error("could not hash etcd's data", LOG_TEXT("path", paths->snap),
			  LOG_TEXT("error", error));
	return false;
}

static bool
open_etcd_database(const TakeoverPaths *paths, BoltFile *file)
{
	char path[PATH_MAX];

	(void) snprintf(path, sizeof(path), "%s/" ETCD_DATABASE, paths->snap);
	return bolt_open(file, path) == RUSD_OK || hashing_failed(paths, file->message);
}

/* ---- users, roles and leases ---- */

/* Returns false for a field that may differ between intact members. */
static bool
normalize_field(SchemaBucket bucket, RecordField *field)
{
	/* etcd 3.4 salts a password on each member, and may store empty options or none. */
	if (bucket == SCHEMA_AUTH_USERS)
		return field->number != 2 && field->bytes.length > 0;
	if (bucket != SCHEMA_LEASE)
		return true;
	if (field->number == 2)
		field->value = Max(field->value, LEASE_TTL_FLOOR);
	/* Whether the remaining TTL is stored depends on a flag. */
	return field->number <= 2;
}

static uint64_t
hash_bucket(BoltFile *file, SchemaBucket bucket)
{
	uint64_t sum = 0;
	BoltCursor cursor;

	for (Status status = bolt_first_of(&cursor, file, schema_bucket_names[bucket]);
		 status == RUSD_OK; status = bolt_next(&cursor))
	{
		uint32_t name = crc32c(bucket, cursor.key.data, cursor.key.length);
		Bytes record = cursor.value;
		RecordField field;

		sum += name;
		while (record_next(&record, &field) == RUSD_OK)
			if (normalize_field(bucket, &field))
				sum += crc32c(crc32c(name + field.number, &field.value, sizeof(field.value)),
							  field.bytes.data, field.bytes.length);
	}
	return sum;
}

static Bytes
find_value(BoltFile *file, SchemaBucket bucket, const char *key)
{
	Bytes value;

	return bolt_find(file, schema_bucket_names[bucket], key, &value) == RUSD_OK ? value
																				: (Bytes){0};
}

/* A database of etcd 3.4 may contain entries after its applied index, so those must change nothing. */
static bool
find_current_range(const TakeoverPaths *paths, const EtcdDirectory *etcd, CopySummary *summary)
{
	uint64_t from = etcd->snapshot_index;
	EtcdLog log;

	if (etcdlog_open(&log, paths->wal, etcd->snapshot_index) != RUSD_OK)
		return hashing_failed(paths, log.message);
	for (size_t i = 0; i < log.count && log.entries[i].index <= etcd->last_index; i++)
		if (log.entries[i].kind == ETCD_ENTRY_NORMAL &&
			etcd_request_changes_data(log.entries[i].data))
			from = log.entries[i].index;
	etcdlog_close(&log);
	summary->current_from = from <= etcd->applied ? from : 0;
	summary->current_to = from <= etcd->applied ? etcd->applied : 0;
	return true;
}

bool
hashes_summarize(const TakeoverPaths *paths, const EtcdDirectory *etcd, CopySummary *summary)
{
	static const char *const compactions[] = {SCHEMA_META_SCHEDULED, SCHEMA_META_FINISHED};
	SchemaRevision revision;
	BoltFile file;
	Bytes enabled;
	bool good;

	if (!open_etcd_database(paths, &file))
		return false;
	*summary = (CopySummary){.has_alarm = etcd->has_alarm};
	for (size_t i = 0; i < lengthof(compactions); i++)
		if (schema_take_revision(find_value(&file, SCHEMA_META, compactions[i]), &revision))
			summary->compacted = Max(summary->compacted, revision.main);
	(void) schema_take_number(find_value(&file, SCHEMA_AUTH, SCHEMA_AUTH_REVISION),
							  &summary->auth_revision);
	summary->users_hash =
		hash_bucket(&file, SCHEMA_AUTH_USERS) + hash_bucket(&file, SCHEMA_AUTH_ROLES);
	enabled = find_value(&file, SCHEMA_AUTH, SCHEMA_AUTH_ENABLED);
	summary->leases_hash =
		hash_bucket(&file, SCHEMA_LEASE) + (enabled.length == 1 && enabled.data[0] == 1);
	/* The lookups above take a corrupt page for a missing key. */
	good = file.message[0] == '\0' || hashing_failed(paths, file.message);
	bolt_close(&file);
	return good && find_current_range(paths, etcd, summary);
}

/* ---- keys ---- */

static Status
add_newest_versions(Sort *sort, KeysHash *point)
{
	Status status = sort_finish(sort);

	if (status != RUSD_OK)
		return status;
	for (const SortItem *item = sort_seek(sort, &(TreeKey){0}); item != NULL;
		 item = sort_next(sort))
		if (item->value.length > 0)
			point->hash += *(const uint32_t *) item->value.data;
	return RUSD_OK;
}

/*
 * A compaction keeps the newest version of each key, and may be unfinished here or not have begun.  So
 * the versions that it covers are sorted by key, each with its CRC unless it is a tombstone.
 */
static Status
hash_versions(BoltFile *file, Sort *sort, KeysHash *point)
{
	uint64_t rank = 0; /* the file is in revision order */
	BoltCursor cursor;
	Status status;

	point->hash = 0;
	for (status = bolt_first_of(&cursor, file, schema_bucket_names[SCHEMA_KEY]); status == RUSD_OK;
		 status = bolt_next(&cursor))
	{
		uint32_t crc = crc32c(crc32c(0, cursor.key.data, cursor.key.length), cursor.value.data,
							  cursor.value.length);
		SchemaRevision revision;
		RecordKeyValue record;

		/* An undecodable record makes the hash differ, so that a majority can still replace it. */
		if (!schema_take_revision(cursor.key, &revision) ||
			record_key_value(cursor.value, &record) != RUSD_OK)
			point->hash += crc;
		else if (revision.main > point->revision)
			break;
		/* etcdutl raises the revision by an empty record, which a compaction may remove. */
		else if (record.key.length == 0)
			continue;
		else if (revision.main > point->compacted)
			point->hash += crc;
		else if ((status = sort_add(sort, &(TreeKey){.bytes = record.key}, rank++,
									&(Bytes){(const uint8_t *) &crc, sizeof(crc)},
									revision.is_tombstone ? 0 : 1)) != RUSD_OK)
			return status;
	}
	if (status != RUSD_OK && status != RUSD_END)
		return status;
	return add_newest_versions(sort, point);
}

bool
hashes_of_keys(const TakeoverPaths *paths, KeysHash *point)
{
	Sort *sort;
	BoltFile file;
	Status status;

	if (!open_etcd_database(paths, &file))
		return false;
	sort = sort_create(paths->member, SORT_RUN_BYTES);
	if (sort == NULL)
	{
		(void) takeover_failed("could not create a temporary file", paths->member);
		bolt_close(&file);
		return false;
	}
	spill_begin((Bytes){file.mapping, file.mapping_bytes});
	status = hash_versions(&file, sort, point);
	spill_end();
	sort_destroy(sort);
	if (status != RUSD_OK)
		(void) hashing_failed(paths, status == RUSD_DAMAGED ? file.message : status_text(status));
	bolt_close(&file);
	return status == RUSD_OK;
}

/*
 * files.c
 *	  Parts and backups in their real formats, and a restore through the real reader.
 *
 * test/sim/archive/files.c
 */
#include "rusd.h"

#include "../../unit/fixtures/bolt_fixture.h"
#include "base/format/entry.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/schema.h"
#include "world.h"

#define RECORD_BYTES_MAX 160
#define META_WRITES "writes"

Object
file_part(const Cluster *cluster, uint64_t first, uint64_t last)
{
	size_t capacity = sizeof(PartHeader) + (last - first + 1) * RECORD_BYTES_MAX;
	uint8_t *data = memset(seed_allocate(capacity), 0, capacity);
	Object part = {.content = {data, sizeof(PartHeader)},
				   .first_index = first,
				   .last_index = last,
				   .state = cluster->log[last].state};
	PartHeader header;

	part_begin(&header, cluster->id);
	for (uint64_t index = first; index <= last; index++)
	{
		const LogEntry *entry = &cluster->log[index];
		WalRecordHeader record = {.index = index,
								  .term = entry->term,
								  .kind = entry->kind,
								  .length = sizeof(EntryHeader)};
		EntryPoint point = {.wall_ms = entry->wall_ms,
							.index = index - 1,
							.revision = entry->revision,
							.ends_part = entry->ends_part};
		uint8_t *payload = data + part.content.length + sizeof(record);

		if (entry->kind == ENTRY_POINT)
		{
			memcpy(payload + record.length, &point, sizeof(point));
			record.length += sizeof(point);
		}
		else if (entry->kind == ENTRY_PUT)
			record.length += op_encode(payload + record.length, &(OpHeader){.kind = OP_PUT},
									   (Bytes){&entry->write, 1}, (Bytes){0}, (Bytes){0});
		memcpy(data + part.content.length, &record, sizeof(record));
		part_add(&header, &record, payload);
		part.content.length += wal_record_bytes(record.length);
		part.weight += entry->weight;
	}
	Check(part.content.length <= capacity);
	part_seal(&header);
	memcpy(data, &header, sizeof(header));
	part_name(part.name, first, last);
	return part;
}

/* It has no keys, so a compaction shows its revision. */
Object
file_backup(const Cluster *cluster, uint64_t index)
{
	const LogEntry *entry = &cluster->log[index];
	TestFile *file = memset(seed_allocate(sizeof(TestFile)), 0, sizeof(TestFile));
	Object backup = {.content = {(const uint8_t *) file, sizeof(*file)},
					 .weight = 16 * MIB,
					 .last_index = index,
					 .state = entry->state};
	uint8_t numbers[4][SCHEMA_NUMBER_BYTES], revision[SCHEMA_REVISION_MAX], bucket[512];
	size_t length =
		schema_put_revision(revision, &(SchemaRevision){.main = (uint64_t) entry->revision});
	const TestPair pairs[] = {{SCHEMA_META_INDEX, (const char *) numbers[0], 8, false},
							  {SCHEMA_META_FINISHED, (const char *) revision, length, false},
							  {SCHEMA_META_CLUSTER, (const char *) numbers[1], 8, false},
							  {SCHEMA_META_HISTORY, (const char *) numbers[3], 8, false},
							  {SCHEMA_META_TERM, (const char *) numbers[2], 8, false},
							  {META_WRITES, (const char *) &entry->state, sizeof(Writes), false}};
	TestPair meta = {schema_bucket_names[SCHEMA_META], (const char *) bucket, 0, true};
	Digest *digest = digest_begin();

	schema_put_number(numbers[0], index);
	schema_put_number(numbers[1], cluster->id);
	schema_put_number(numbers[2], term_untagged(entry->term));
	schema_put_number(numbers[3], cluster->history.id);
	meta.value_length = file_small_bucket(bucket, pairs, lengthof(pairs));
	for (uint64_t page = 0; page < 2; page++)
		file_put_meta(file, page, page, 2);
	file_put_leaf(file, 2, 0, &meta, 1);
	digest_add(digest, file->pages, sizeof(file->pages));
	digest_end(digest, file->digest);
	backup_name(backup.name, index);
	return backup;
}

/* ---- restoring ---- */

typedef struct Replay
{
	Archive archive;
	Writes state;
	const History *promise;
} Replay;

/* No warning excuses a wrong result. */
static void
ignore_warning(const char *text)
{
	(void) text;
}

static void
compare_with_promise(const Replay *replay, uint64_t index)
{
	const History *promise = replay->promise;

	if (promise != NULL && index == promise->promised_index &&
		memcmp(&replay->state, &promise->promised, sizeof(Writes)) != 0)
		violation("archived restores", "%s has other writes up to entry %" PRIx64,
				  promise->promised_in, index);
}

static Status
apply_entry(void *arg, const WalRecordHeader *record)
{
	Replay *replay = arg;

	if (record->kind == ENTRY_PUT)
	{
		uint8_t write = ((const uint8_t *) (record + 1))[sizeof(EntryHeader) + sizeof(OpHeader)];

		replay->state.words[write / 64] |= UINT64_C(1) << write % 64;
		replay->archive.revision++;
	}
	compare_with_promise(replay, record->index);
	return RUSD_OK;
}

/* As restore_save_lineage(), for files without a prefix. */
static Replaced
unnamed_source(Archive *archive)
{
	Replaced source = {.history_id = backup_meta_number(archive->file, SCHEMA_META_HISTORY, 0),
					   .up_to = {archive->term, archive->index},
					   .revision = archive_has_target(archive) ? archive->revision : 0};

	if (archive->listed.last_index > archive->index)
		source.up_to = (LogPosition){.index = archive->listed.last_index};
	return source;
}

Restored
files_restore(Catalog *catalog, RestoreTarget target, ArchivePurpose purpose,
			  const History *promise, const Object *snapshot)
{
	Replay replay = {.archive = {.catalog = catalog,
								 .target = target,
								 .purpose = purpose,
								 .warn = ignore_warning,
								 .skips_digest = true},
					 .promise = promise};
	Archive *archive = &replay.archive;
	CatalogHistory source = {.id = 0};
	Restored restored;
	BoltFile given;
	Bytes writes;

	if (snapshot != NULL)
		Check(bolt_open_bytes(archive->file = &given, snapshot->content) == RUSD_OK);
	restored = (Restored){.status = archive_open(archive)};
	if (restored.status == RUSD_OK)
	{
		Check(bolt_find(archive->file, schema_bucket_names[SCHEMA_META], META_WRITES, &writes) ==
			  RUSD_OK);
		memcpy(&replay.state, writes.data, sizeof(Writes));
		compare_with_promise(&replay, archive->index);
		archive->revision = (int64_t) schema_newest_revision(archive->file);
		restored.status = archive_replay(archive, apply_entry, &replay);
	}
	/* Only the first history has files without a prefix. */
	if (!catalog_parse_history(archive->history, &source) && world.has_command &&
		!catalog_parse_prefix(archive->history, &source, &(Replaced){0}))
		source.id = 1;
	restored.lineage = archive_lineage(archive);
	if (restored.status == RUSD_OK && restored.lineage.count == 0)
		lineage_add(&restored.lineage, unnamed_source(archive));
	restored.history_id = source.id;
	restored.state = replay.state;
	restored.revision = archive->revision;
	restored.highest_revision = archive->highest_revision;
	restored.question = archive->question;
	for (uint32_t i = 0; i < catalog->history_count; i++)
		if (catalog->histories[i].is_current)
			restored.own_id = catalog->histories[i].id;
	memcpy(restored.message, archive->message, sizeof(restored.message));
	archive_close(archive);
	return restored;
}

Restored
files_restore_from(Objects *objects, const char *token, RestoreTarget target,
				   ArchivePurpose purpose, const Object *snapshot)
{
	Storage storage = objects_storage(objects);
	Restored restored = {.status = RUSD_INVALID, .message = "the archive has several tokens"};
	Catalog catalog;

	/* The files of a command name no token. */
	Check(catalog_read(&catalog, &storage, world.has_command ? NULL : token));
	if (token != NULL || !catalog.has_other_token || lineage_adopt_token(&catalog))
		restored = files_restore(&catalog, target, purpose, NULL, snapshot);
	catalog_free(&catalog);
	return restored;
}

/*
 * reader.c
 *	  Opens one directory of an archive for reading, and finds the revision at its end.
 *
 * src/backend/backup/catalog/reader.c
 */
#include "rusd.h"

#include "archive_int.h"
#include "etcdformat/bolt/schema.h"
#include "storage_int.h"

void
archive_set_location(Archive *archive, const char *name)
{
	const Storage *storage = archive->catalog->storage;

	(void) snprintf(archive->history, sizeof(archive->history), "%s", name);
	/* A remote path may contain credentials. */
	(void) snprintf(archive->location, sizeof(archive->location), "%s%s%s",
					storage_is_remote(storage) ? "archive" : storage->path,
					*catalog_directory(name) != '\0' ? "/" : "", catalog_directory(name));
}

Status
archive_enter(Archive *archive, const char *name)
{
	Status status;

	archive_set_location(archive, name);
	archive->stop_index = UINT64_MAX;
	status = archive_list(archive);
	if (status == RUSD_OK && archive->listed.count == 0 && archive->listed.has_wrapped)
		return archive_fail(archive, RUSD_IO, "", "directory is unreadable: " ARCHIVE_IS_WRAPPED);
	return status;
}

/* A point has the revision of an earlier entry, and each later write may have added one. */
static int64_t
revision_bound(const PartHeader *part)
{
	int64_t revision = part->last_revision;
	uint64_t counted = 0;
	const WalRecordHeader *record;

	for (record = part_first(part); record != NULL; record = part_next(part, record))
		if (point_in(record) != NULL)
			counted = point_in(record)->index;
	for (record = part_first(part); record != NULL; record = part_next(part, record))
		revision += record->index > counted &&
					(record->kind == ENTRY_PUT || record->kind == ENTRY_DELETE_RANGE ||
					 record->kind == ENTRY_TXN || record->kind == ENTRY_LEASE_REVOKE);
	return revision;
}

uint64_t
archive_read_end(Archive *archive)
{
	const ArchivedFiles *listed = &archive->listed;
	uint64_t cluster_id = 0;
	int64_t revision = 0, unmarked = 0;

	for (uint32_t i = 1; i <= Min(listed->count, END_FILES_MAX) && revision == 0; i++)
	{
		const ArchivedFile *file = &listed->files[listed->count - i];
		PartHeader *header;

		if (!file->is_backup && archive_read_part(archive, file, true, &header) == RUSD_OK)
		{
			if (header->last_revision != 0)
				revision = revision_bound(header) + unmarked;
			else
				unmarked += revision_bound(header);
			cluster_id = header->cluster_id;
			free(header);
		}
		else if (file->is_backup && file->last_index > listed->wal_end &&
				 archive_open_backup(archive, file) == RUSD_OK)
		{
			revision = (int64_t) schema_newest_revision(&archive->backup.bolt);
			cluster_id = backup_meta_number(&archive->backup.bolt, SCHEMA_META_CLUSTER, 0);
		}
	}
	archive_close_backup(archive);
	archive->highest_revision = Max(archive->highest_revision, revision);
	return cluster_id;
}

void
archive_close(Archive *archive)
{
	archive_close_backup(archive);
	free(archive->listed.files);
}

/*
 * backup.c
 *	  Writes a snapshot of a store as a backup file.
 *
 * src/backend/backup/restore/backup.c
 */
#include "rusd.h"

#include "backup/restore/restore.h"
#include "base/utils/progress.h"
#include "etcdformat/export/export.h"

Status
restore_export(const Snapshot *snapshot, FILE *output)
{
	uint8_t chunk[4096];
	Arena arena = {0};
	Export *export = NULL;
	Progress progress = progress_begin("writing the backup", 0);
	uint64_t left = 0;
	Status status = export_create(snapshot, &arena, &export);

	while (status == RUSD_OK && (status = export_measure(export, &left)) == RUSD_AGAIN)
		status = RUSD_OK;
	progress.all = left;
	while (left > 0 && (status == RUSD_OK || status == RUSD_AGAIN))
	{
		size_t length;

		status = export_pull(export, chunk, Min(left, sizeof(chunk)), &length);
		if (status != RUSD_OK)
			continue;
		if ((left - length) >> 20 != left >> 20)
			progress_show(&progress, progress.all - left);
		left -= length;
		if (fwrite(chunk, length, 1, output) != 1)
			status = fs_status(-errno);
	}
	progress_end(&progress);
	if (status == RUSD_OK)
		export_digest(export, chunk);
	if (status == RUSD_OK &&
		(fwrite(chunk, BOLT_DIGEST_BYTES, 1, output) != 1 || fflush(output) != 0))
		status = fs_status(-errno);
	if (export != NULL)
		export_end(export);
	arena_destroy(&arena);
	return status;
}

/*
 * contents.c
 *	  Lists the parts and backups of one history, finds gaps, and removes expired files.
 *
 * src/backend/backup/archiver/contents.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "destination_int.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/read.h"

bool
contents_read(DestinationVisit *visit)
{
	ArchivedFiles found = {.prefers_newest = true};
	Storage local = storage_directory(visit->place->directory);
	Storage *storage = visit->storage != NULL ? visit->storage : &local;
	bool good = archived_list(storage, storage != &local ? visit->place->directory : "", &found);

	free(visit->files);
	visit->files = found.files;
	visit->count = found.count;
	visit->has_refusal = found.refusal[0] != '\0';
	return good || destination_fail(visit, storage->message);
}

int
contents_open_part(const DestinationVisit *visit, const char *name)
{
	int file;

	if (visit->storage == NULL)
		return openat(visit->directory, name, O_RDONLY | O_CLOEXEC);
	file = memfd_create("part", MFD_CLOEXEC);
	if (file < 0 || storage_get_heads(visit->storage, visit->place->directory, name, INT32_MAX,
									  storage_write_to, &file))
		return file;
	close(file);
	return -1;
}

uint64_t
contents_newest_backup(const DestinationVisit *visit)
{
	for (uint32_t i = visit->count; i > 0; i--)
		if (visit->files[i - 1].is_backup)
			return visit->files[i - 1].last_index;
	return 0;
}

bool
contents_have_gap(const DestinationVisit *visit)
{
	uint64_t reached = contents_newest_backup(visit);

	if (reached == 0 && visit->place->interval_ns != 0)
		return true;
	/* A backup by this member could not close a gap beyond its own position. */
	for (uint32_t i = 0; i < visit->count && visit->files[i].first_index <= visit->place->index;
		 i++)
	{
		if (reached != 0 && visit->files[i].first_index > reached + 1)
			return true;
		reached = Max(reached, visit->files[i].last_index);
	}
	return false;
}

bool
contents_backup_time(const DestinationVisit *visit, const ArchivedFile *file, uint64_t *stored_ns)
{
	(void) visit;
	*stored_ns = file->stored_ns;
	return archived_is_whole_backup(file);
}

bool
contents_expire(const DestinationVisit *visit)
{
	const Destination *place = visit->place;
	Storage local = storage_directory(place->directory);
	Storage *storage = visit->storage != NULL ? visit->storage : &local;

	return place->keep != 0 && place->interval_ns != 0 &&
		   (archived_expire(storage, storage != &local ? place->directory : "", place->interval_ns,
							place->keep) ||
			destination_fail(visit, storage->message));
}

/*
 * lineagefile.c
 *	  Reads and writes archive/lineage.
 *
 * src/backend/bootstrap/datadir/lineagefile.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/port/crc32c.h"
#include "base/port/smallfile.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/lineagefile.h"

#define LINEAGE_PATH ARCHIVE_FOLDER "/" LINEAGE_NAME

/* An entry without a sequence counts as the newest. */
static uint64_t
lineage_rank(const Replaced *entry)
{
	return entry->history_id == 0 ? 0 : entry->sequence != 0 ? entry->sequence : UINT64_MAX;
}

void
lineage_add(Lineage *lineage, Replaced entry)
{
	Replaced *oldest = &entry;

	for (uint32_t i = 0; i < lineage->count; i++)
	{
		if (memcmp(&lineage->entries[i], &entry, sizeof(entry)) == 0)
			return;
		if (lineage_rank(&lineage->entries[i]) < lineage_rank(oldest))
			oldest = &lineage->entries[i];
	}
	*(lineage->count < LINEAGE_MAX ? &lineage->entries[lineage->count++] : oldest) = entry;
}

Lineage
lineage_forced(Lineage former, uint64_t id, LogPosition after)
{
	/* Keeps a place for the new entry. */
	if (former.count == LINEAGE_MAX)
		memmove(former.entries, former.entries + 1, --former.count * sizeof(Replaced));
	former.forced_id = id;
	former.forced_after = after;
	return former;
}

bool
lineage_forced_since(const Lineage *lineage, LogPosition position)
{
	return lineage->forced_after.index != 0 && logpos_compare(position, lineage->forced_after) <= 0;
}

void
lineage_note_parent(Lineage *lineage, uint64_t id, uint64_t parent)
{
	if (parent == 0 || lineage->forced_id != id)
		return;
	/* The forced member may lag behind what its cluster had recorded about its own directories. */
	for (Replaced *entry = lineage->entries; entry < lineage->entries + lineage->count;)
	{
		if (entry->history_id == parent)
			*entry = lineage->entries[--lineage->count];
		else
			entry++;
	}
	lineage_add(lineage, (Replaced){.history_id = parent, .up_to = lineage->forced_after});
	lineage->forced_id = 0;
}

static uint32_t
lineage_checksum(Lineage lineage)
{
	lineage.crc = 0;
	return crc32c(0, &lineage, sizeof(lineage));
}

Lineage
lineage_file_load(FileOps *fs)
{
	Lineage lineage = {.count = 0};
	ssize_t got = fs_read_small(fs, LINEAGE_PATH, &lineage, sizeof(lineage));

	if (got == sizeof(lineage) && lineage.crc == lineage_checksum(lineage) &&
		lineage.count <= LINEAGE_MAX)
		return lineage;
	if (got != -ENOENT)
		log_warn("could not read what this history replaces: relying on the archive's record",
				 LOG_TEXT("file", LINEAGE_PATH), LOG_ERRNO(got < 0 ? (int) got : EBADMSG));
	return (Lineage){.count = 0};
}

bool
lineage_file_save(FileOps *fs, Lineage lineage)
{
	int result = fs->mkdir(fs, ARCHIVE_FOLDER);

	lineage.crc = lineage_checksum(lineage);
	if (result >= 0 || result == -EEXIST)
		result =
			fs_write_small(fs, LINEAGE_PATH ".new", O_CREAT | O_TRUNC, &lineage, sizeof(lineage));
	if (result >= 0)
		result = fs->rename(fs, LINEAGE_PATH ".new", LINEAGE_PATH);
	if (result >= 0)
		result = fs->sync_dir(fs, ARCHIVE_FOLDER);
	if (result >= 0)
		result = fs->sync_dir(fs, ".");
	if (result < 0)
		log_warn("could not save what this history replaces: if the archive then needs a choice "
				 "between histories, a later message has the commands",
				 LOG_TEXT("file", LINEAGE_PATH), LOG_ERRNO(result));
	return result >= 0;
}

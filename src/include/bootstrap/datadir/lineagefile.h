/*
 * lineagefile.h
 *	  A member's record of the archived histories that its own replaces.
 *
 * src/include/bootstrap/datadir/lineagefile.h
 */
#ifndef DATADIR_LINEAGEFILE_H
#define DATADIR_LINEAGEFILE_H

#include "base/format/logposition.h"
#include "base/port/fs.h"

/* It is in archive/, which every version sets aside or removes together with the data. */
#define LINEAGE_NAME "lineage"
#define LINEAGE_MAX 16

/*
 * A restore from the archive and a choice know the directory, whose committed entries are ordered
 * by their indexes, so the term is 0.  Forcing and a snapshot file know only the history, so the
 * sequence is 0.  An entry that is all zeros replaces nothing.
 */
typedef struct Replaced
{
	uint64_t sequence;
	uint64_t history_id;
	LogPosition up_to; /* with an election term */
	int64_t revision;  /* at which a recovery target has ended the restore, or 0 */
} Replaced;

typedef struct Lineage
{
	uint32_t crc; /* of the rest; only in the file */
	uint32_t count;
	/* Forcing precedes the replay that shows the former history, so the archiver adds that entry. */
	uint64_t forced_id;
	LogPosition forced_after;
	Replaced entries[LINEAGE_MAX];
} Lineage;

StaticAssert(sizeof(Lineage) == 672, "disk format");

/* Skips a duplicate.  A full record forgets its oldest directory. */
extern void lineage_add(Lineage *lineage, Replaced entry);
/* Returns the record of the history `id`, which forcing begins after that position. */
extern Lineage lineage_forced(Lineage former, uint64_t id, LogPosition after);
/* Did a forcing follow this untagged position? */
extern bool lineage_forced_since(const Lineage *lineage, LogPosition position);
/* Completes that record, if it belongs to the history `id`. */
extern void lineage_note_parent(Lineage *lineage, uint64_t id, uint64_t parent);
/* Both warn of failures.  Without its record, a history replaces nothing in an archive. */
extern Lineage lineage_file_load(FileOps *fs);
extern bool lineage_file_save(FileOps *fs, Lineage lineage);

/* The file in which the archiver notes where it last stored a file. */
#define CLAIMED_NAME "claimed"

typedef struct ArchiveClaim
{
	uint64_t archive_id; /* a checksum of the archive flags */
	uint64_t history_id;
	uint64_t directory_id; /* earlier versions did not write it */
} ArchiveClaim;

#endif /* DATADIR_LINEAGEFILE_H */

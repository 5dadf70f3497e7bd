/*
 * destination_int.h
 *	  Declarations for the code that accesses the archive, in a child of the archiver.
 *
 * src/backend/backup/archiver/destination_int.h
 */
#ifndef DESTINATION_INT_H
#define DESTINATION_INT_H

#include <sys/stat.h>

#include "archiver_int.h"
#include "base/format/part.h"
#include "base/utils/log.h"

/* One copy into the directory, or one check of it. */
typedef struct DestinationVisit
{
	const Destination *place;
	const char *name; /* of the file to copy; "" for a check */
	int directory;
	Storage *storage;    /* replaces `directory` for --archive-remote; else NULL */
	bool has_refusal;    /* from the last contents_read() */
	ArchivedFile *files; /* from the last contents_read(), sorted by first_index */
	uint32_t count;
} DestinationVisit;

/* Logs the reason, and returns false. */
static inline bool
destination_fail(const DestinationVisit *visit, const char *why)
{
	if (*visit->name == '\0')
		log_warn("cannot use the archive directory", LOG_TEXT("directory", visit->place->directory),
				 LOG_TEXT("error", why));
	else
		log_warn("could not copy a file to the archive",
				 LOG_TEXT("directory", visit->place->directory), LOG_TEXT("file", visit->name),
				 LOG_TEXT("error", why));
	return false;
}

static inline uint64_t
written_ns(const struct stat *st)
{
	return (uint64_t) st->st_mtim.tv_sec * UINT64_C(1000000000) + (uint64_t) st->st_mtim.tv_nsec;
}

/* ---- contents.c ---- */
/* Lists all parts and backups, or logs why it cannot.  The other functions use that list. */
extern bool contents_read(DestinationVisit *visit);
/* Opens a part for mapping.  Returns -1 with errno, or with the message of visit->storage. */
extern int contents_open_part(const DestinationVisit *visit, const char *name);
/* Returns the highest index of a backup, or 0. */
extern uint64_t contents_newest_backup(const DestinationVisit *visit);
/* Gets the time at which a backup was stored.  Returns false if it is unreadable or truncated. */
extern bool contents_backup_time(const DestinationVisit *visit, const ArchivedFile *file,
								 uint64_t *stored_ns);
/* Would a restore of the latest state fail for lack of a part, or of a scheduled backup? */
extern bool contents_have_gap(const DestinationVisit *visit);
/* Removes what lies before the recovery window [archive-7].  Returns false if it is not full yet. */
extern bool contents_expire(const DestinationVisit *visit);

/* ---- owner.c ---- */
/* Returns SEND_DONE if this member may use the directory [archive-6].  Calls contents_read(). */
extern SendResult owner_check(DestinationVisit *visit);
/* The same for the open file visit->name.  Also marks the directory as this history's. */
extern SendResult owner_claim(DestinationVisit *visit, int from);
/* For a directory whose name shows its owner: compares only the entries that contents_read() listed. */
extern SendResult owner_compare(const DestinationVisit *visit);
/* Returns false with errno if the file is unreadable.  *header is NULL if it is corrupt. */
extern bool owner_map_part(int file, const PartHeader **header);
extern void owner_unmap_part(const PartHeader *header);

/* ---- destination.c ---- */
/* Does the directory have a backup that makes the open one with this index unnecessary? */
extern bool destination_has_recent_backup(const DestinationVisit *visit, int from, uint64_t index);

#endif /* DESTINATION_INT_H */

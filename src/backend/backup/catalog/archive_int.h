/*
 * archive_int.h
 *	  What the files that read an archive share.
 *
 * src/backend/backup/catalog/archive_int.h
 */
#ifndef CATALOG_ARCHIVE_INT_H
#define CATALOG_ARCHIVE_INT_H

#include "backup/catalog/archive.h"
#include "base/format/entry.h"

/* A failure that counts only if no other file replaces the faulty one. */
typedef struct DeferredFault
{
	Status status;
	char message[ARCHIVE_MESSAGE_BYTES];
} DeferredFault;

static inline void
fault_defer(DeferredFault *fault, const Archive *archive, Status status)
{
	fault->status = status;
	memcpy(fault->message, archive->message, sizeof(fault->message));
}

static inline Status
fault_raise(const DeferredFault *fault, Archive *archive)
{
	memcpy(archive->message, fault->message, sizeof(fault->message));
	return fault->status;
}

static inline const EntryPoint *
point_in(const WalRecordHeader *record)
{
	const void *body = (const uint8_t *) (record + 1) + sizeof(EntryHeader);

	return record->kind == ENTRY_POINT ? body : NULL;
}

/* partcursor.c.  `name` is a file of the history, or "". */
extern Status archive_fail(Archive *archive, Status status, const char *name, const char *format,
						   ...) printf_like(4, 5);
extern Status archive_read(Archive *archive, const char *name, uint64_t offset, uint64_t bytes,
						   void *buffer);
extern Status archive_read_part(Archive *archive, const ArchivedFile *file, bool is_whole,
								PartHeader **part);

/* backupfile.c.  Opens archive->backup without verifying the file. */
extern bool archive_peek_backup(Archive *archive, const ArchivedFile *file);
/* Returns a backup's revision without verifying the file, or 0. */
extern int64_t archive_peek_revision(Archive *archive, const ArchivedFile *file);
extern uint64_t archive_peek_term_in(Storage *storage, const char *directory,
									 const ArchivedFile *file);
extern void archive_close_backup(Archive *archive);

/* targettime.c.  Sets stop_index from the entries at or after `begin`, or to 0 if all are later. */
extern Status archive_find_time(Archive *archive, uint64_t begin);

/* replay.c */
extern Status archive_report_gap(Archive *archive, uint64_t reached, uint64_t next);
extern void archive_find_fork(Archive *archive);

#endif /* CATALOG_ARCHIVE_INT_H */

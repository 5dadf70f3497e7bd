/*
 * recover.h
 *	  --restore-from-archive: the work of the startup process's helper.
 *
 * src/include/backup/restore/recover.h
 */
#ifndef RESTORE_RECOVER_H
#define RESTORE_RECOVER_H

#include "bootstrap/startup/archivehelper.h"

/* The ArchiveHandler for startup_main().  It blocks for as long as the request takes. */
extern void recover_handle(const ArchiveRequest *request, ArchiveReply *reply);
/*
 * Finds the last archived entry of a history that has a backup, the highest possible position if a
 * replacement has one, or else 0.  Warns and returns false if the archive cannot be read in time;
 * *end is then a lower bound.
 */
extern bool recover_archived_end(uint64_t history_id, LogPosition *end);

#endif /* RESTORE_RECOVER_H */

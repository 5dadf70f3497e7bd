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
 * Finds the last archived index of a history that has a backup, UINT64_MAX if a later history has
 * one, or else 0.  Warns and returns false if the archive cannot be read in time.
 */
extern bool recover_archived_index(uint64_t history_id, uint64_t *index);

#endif /* RESTORE_RECOVER_H */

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

#endif /* RESTORE_RECOVER_H */

/*
 * archivehelper.h
 *	  Lets a member without data look at --archive-remote, and restore it.
 *
 * The startup process is sandboxed and must keep probing, so a helper process does the work.
 * Without --archive-remote there is no helper, and the archive counts as empty.
 *
 * src/include/bootstrap/startup/archivehelper.h
 */
#ifndef STARTUP_ARCHIVEHELPER_H
#define STARTUP_ARCHIVEHELPER_H

#include "bootstrap/startup/startup.h"
#include "replication/membership/candidate.h"

typedef enum ArchiveRequestKind
{
	ARCHIVE_LOOK,
	ARCHIVE_BUILD,  /* a member in DATADIR_RECOVERING */
	ARCHIVE_INSTALL /* that member, if the archive has not changed */
} ArchiveRequestKind;

typedef struct ArchiveRequest
{
	ArchiveRequestKind kind;
	char members[DECLARED_BYTES]; /* the declared list of the restored cluster */
} ArchiveRequest;

typedef enum ArchiveState
{
	ARCHIVE_EMPTY,
	ARCHIVE_OBSTACLE, /* it permits neither an empty cluster nor a restore */
	ARCHIVE_RESTORABLE,
	ARCHIVE_BUILT,
	ARCHIVE_INSTALLED
} ArchiveState;

typedef struct ArchiveReply
{
	ArchiveState state;
	char text[504]; /* unless the archive is empty: completes "this member has no data, and" */
} ArchiveReply;

/* Forks the helper, which ends with the calling process.  Call it before confine(). */
extern void archive_helper_start(ArchiveHandler *handler);
/* Waits for a look at the archive, and fills `sign` as the functions of signs.h do. */
extern void archive_helper_look(char sign[CANDIDATE_REASON_BYTES]);
/*
 * The same without waiting, from a recent look.  An existing sign stays.  Returns true if there was
 * none, and the archive is to be restored.
 */
extern bool archive_helper_poll(char sign[CANDIDATE_REASON_BYTES]);
/* Call it whenever the seed could bootstrap.  Returns true once the data directory has the member. */
extern bool archive_helper_restore(const DeclaredList *list);
extern bool archive_helper_has_restored(void);

/* Moves DATADIR_RECOVERED in, if it exists, and removes what a restore has left.  Exits on failure. */
extern void archive_helper_finish_install(void);

#endif /* STARTUP_ARCHIVEHELPER_H */

/*
 * archivehelper.h
 *	  Lets a member without data look at --archive-remote, and restore it.
 *
 * The startup process is sandboxed and must keep probing, so a helper process does the work.
 * Without --archive-remote or --restore-source there is no helper, and the archive counts as empty.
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
	ARCHIVE_LOOK_DIRECTORY, /* at --archive-dir, which the startup process may read itself */
	ARCHIVE_BUILD,          /* a member in DATADIR_RECOVERING */
	ARCHIVE_INSTALL         /* that member, if the archive has not changed */
} ArchiveRequestKind;

typedef struct ArchiveRequest
{
	ArchiveRequestKind kind;
	bool is_seed;
	bool may_be_owner;            /* a listed member has not responded as empty */
	uint64_t history_id;          /* of a survivor to compare the archive with, or 0 */
	char members[DECLARED_BYTES]; /* the declared list of the restored cluster */
} ArchiveRequest;

typedef struct ArchiveReply
{
	ArchiveState state;
	uint64_t history_id; /* as requested */
	LogPosition end;     /* of that history; see recover_archived_end() */
	uint64_t due_ns;     /* when the wait for the owner ends, by the monotonic clock; or 0 */
	char text[START_DETAIL_BYTES]; /* for a message; with ARCHIVE_FAULTY, it has the advice */
} ArchiveReply;

/* Forks the helper, which ends with the calling process.  Call it before confine(). */
extern void archive_helper_start(ArchiveHandler *handler);
/* Updates the facts about both kinds of archive.  Unless it `waits`, they come from a recent look. */
extern void archive_helper_look(Candidate *candidate, bool waits);
/* Call it whenever the seed could bootstrap.  Returns true once the data directory has the member. */
extern bool archive_helper_restore(const DeclaredList *list);
extern bool archive_helper_has_restored(void);

/* Moves DATADIR_RECOVERED in, if it exists, and removes what a restore has left.  Exits on failure. */
extern void archive_helper_finish_install(void);

#endif /* STARTUP_ARCHIVEHELPER_H */

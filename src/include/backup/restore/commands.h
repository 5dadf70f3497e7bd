/*
 * commands.h
 *	  Offline commands on a database file or a stopped member.
 *
 * They take the member's settings from `config`, and log why they fail.  Call at most one per
 * process: locks and signal handlers stay until it exits.
 *
 * src/include/backup/restore/commands.h
 */
#ifndef RESTORE_COMMANDS_H
#define RESTORE_COMMANDS_H

#include "backup/restore/changes.h"

typedef struct RestoreSource
{
	/* A database in etcd's format, whose digest the caller has checked.  NULL: the archive's backup. */
	const char *path;
	const char *name;     /* for the log of a restore; NULL: the path */
	const char *etcd_wal; /* the WAL directory of a stopped etcd member; NULL or "": none */
	Archive *archive;     /* ready for archive_open(), or NULL */
	const RestoreCheck *check;
} RestoreSource;

/* Creates the member in config.data_dir.  `bump` is added to the revision (BOOT-39). */
extern bool restore_directory(const RestoreSource *source, uint64_t bump, bool skips);
extern bool restore_list_changes(const RestoreSource *source, ChangeListing *listing);
extern bool restore_extract_source(const RestoreSource *source, KeyExtract *extract);

/*
 * These two read the stopped rusd member in config.data_dir, the first only if source->path is NULL.
 * If the process is root, it then becomes the member's owner for good.
 */
extern bool restore_hash_source(const RestoreSource *source, int64_t revision, RestoredHash *hash);
extern bool restore_export_member(FILE *output);

#endif /* RESTORE_COMMANDS_H */

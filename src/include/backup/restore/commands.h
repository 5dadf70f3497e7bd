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

#include "backup/restore/restore.h"

/* For the two directories, "" is the same as NULL. */
typedef struct RestoreSource
{
	const char *path; /* a database in etcd's format; the caller has checked its digest */
	const char
		*etcd_wal;       /* the WAL directory if `path` belongs to a stopped etcd member, or NULL */
	const char *archive; /* a directory with the entries after `path`, or NULL */
	RestoreTarget target; /* where the replay of the archive stops */
} RestoreSource;

/* Creates the member in config.data_dir.  `bump` is added to the revision (BOOT-39). */
extern bool restore_directory(const RestoreSource *source, uint64_t bump);
/* Prints the key changes to standard output. */
extern bool restore_list_changes(const RestoreSource *source, const ChangeListing *listing);
extern bool restore_extract_source(const RestoreSource *source, KeyExtract *extract);

/*
 * These two read the stopped rusd member in config.data_dir, the first only if source->path is NULL.
 * If the process is root, it then becomes the member's owner for good.
 */
extern bool restore_hash_source(const RestoreSource *source, int64_t revision, RestoredHash *hash);
extern bool restore_export_member(FILE *output);

#endif /* RESTORE_COMMANDS_H */

/*
 * commands.h
 *	  The modes of rusd that rusdctl runs on files and stopped members.
 *
 * src/include/backup/restore/commands.h
 */
#ifndef RESTORE_COMMANDS_H
#define RESTORE_COMMANDS_H

/*
 * rusd --restore FILE LOG BUMP ARCHIVE REVISION MS FLAGS...: makes the data directory of FLAGS from
 * FILE, a database file of etcd (BOOT-39).  The caller, rusdctl, must check the digest of FILE, and
 * that the member has stopped.
 *
 * If FILE is the database of a stopped member, LOG is the folder of etcd's log.  Otherwise LOG is
 * "".  BUMP is a number that is added to the revision.  ARCHIVE is "", or the folder with rusd's
 * log from the time after FILE was saved.  That log is applied up to REVISION, or up to the time
 * MS, in milliseconds since 1970.  If both are 0, the whole log is applied.
 */
extern int restore_main(int argc, char **argv);
/* rusd --changes FILE ARCHIVE REVISION: prints which keys were changed after the revision. */
extern int changes_main(int argc, char **argv);

/*
 * rusd --hashkv FILE LOG REVISION FLAGS...: prints what HashKV would return.  If FILE is "", it
 * hashes the stopped rusd member in --data-dir, up to the last entry known to be committed.
 */
extern int hashkv_main(int argc, char **argv);
/* rusd --export FLAGS...: writes a snapshot of the stopped member in --data-dir to standard output. */
extern int export_main(int argc, char **argv);

#endif /* RESTORE_COMMANDS_H */

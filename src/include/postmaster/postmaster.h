/*
 * postmaster.h
 *	  The postmaster: data directory, listen sockets, child processes, restart and shutdown.
 *
 * src/include/postmaster/postmaster.h
 */
#ifndef POSTMASTER_POSTMASTER_H
#define POSTMASTER_POSTMASTER_H

/* A file in the data directory.  The postmaster holds a record lock on it while it runs. */
#define DATADIR_PID_FILE "postmaster.pid"
/* A file next to the data.  All processes of a node share an flock() on it. */
#define DATADIR_LOCK_FILE "postmaster.lock"

/*
 * Makes the directories of the log files.  Like etcd, it does so only for log files that are
 * rotated.  To be called before the log is opened.
 */
extern bool logging_make_directories(void);

/* Returns the exit status, unless the process ends by the signal that has stopped it (BOOT-52). */
extern int postmaster_main(void);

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

#define EXIT_QUIT 2       /* SIGQUIT has stopped the node at once */
#define EXIT_CRASH_LOOP 4 /* the same kind of process died three times at the same log index */

#endif /* POSTMASTER_POSTMASTER_H */

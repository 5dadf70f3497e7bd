/*
 * postmaster.h
 *	  The postmaster: listen sockets, child processes, restart and shutdown.
 *
 * src/include/postmaster/postmaster.h
 */
#ifndef POSTMASTER_POSTMASTER_H
#define POSTMASTER_POSTMASTER_H

/*
 * Makes the directories of the log files.  Like etcd, it does so only for log files that are
 * rotated.  To be called before the log is opened.
 */
extern bool logging_make_directories(void);

/*
 * Replaces postmaster_main() for --check-config.  Prints the settings, and returns false, after
 * logging why, if a start would refuse them.
 */
extern bool settings_check(void);

/* Returns the exit status, unless the process ends by the signal that has stopped it (BOOT-52). */
extern int postmaster_main(void);

#define EXIT_QUIT 2       /* SIGQUIT has stopped the node at once */
#define EXIT_CRASH_LOOP 4 /* the same kind of process died three times at the same log index */

#endif /* POSTMASTER_POSTMASTER_H */

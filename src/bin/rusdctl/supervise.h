/*
 * supervise.h
 *	  Runs a program that must not outlive a lock.
 *
 * src/bin/rusdctl/supervise.h
 */
#ifndef RUSDCTL_SUPERVISE_H
#define RUSDCTL_SUPERVISE_H

/*
 * Runs a program to its end, and returns what program_end() does.  Once `lifeline` is readable or
 * closed, the program and its descendants get SIGTERM, even if rusdctl has been killed, and the
 * result is an error.  *has_ended is false if the program may still be running.  Call
 * interrupt_fd() first.
 */
extern int supervise(char *const *argv, int lifeline, const char **error, bool *has_ended);
/* Kills a child of this process with its descendants. */
extern void kill_family(pid_t program);

#endif /* RUSDCTL_SUPERVISE_H */

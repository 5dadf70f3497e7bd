/*
 * forbidden.h
 *	  Running under the system call filter of a container or service manager.
 *
 * src/include/base/port/forbidden.h
 */
#ifndef PORT_FORBIDDEN_H
#define PORT_FORBIDDEN_H

/*
 * Call it before the process starts threads or programs.  Children and their programs inherit the
 * effect.  Has no effect where nothing is forbidden.
 */
extern void forbidden_calls_hide(void);

/*
 * Finds out which of the calls that etcd never makes would kill the caller, as those outside
 * systemd's SystemCallFilter= do.  Call it before the process has threads or children.
 */
extern void forbidden_calls_probe(void);
/* Takes a SYS_... number that forbidden.c lists.  If the result is false, errno is EPERM. */
extern bool call_is_survivable(long call);

#endif /* PORT_FORBIDDEN_H */

/*
 * forbidden.h
 *	  Makes system calls that a container forbids look missing.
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

#endif /* PORT_FORBIDDEN_H */

/*
 * heldoutput.h
 *	  Standard output that is held back, so that a command can still discard it.
 *
 * src/bin/rusdctl/heldoutput.h
 */
#ifndef RUSDCTL_HELDOUTPUT_H
#define RUSDCTL_HELDOUTPUT_H

/* Returns the stream for the next line.  It is stdout once there is no space to hold more. */
extern FILE *held_stream(void);
/* Returns false if some output has already been released. */
extern bool held_discard(void);
/* Copies what is held to stdout, whose errors the caller must check. */
extern void held_release(void);

#endif /* RUSDCTL_HELDOUTPUT_H */

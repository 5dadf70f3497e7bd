/*
 * mapped.h
 *	  Reads from a file mapping that return an error instead of raising SIGBUS.
 *
 * src/include/base/port/mapped.h
 */
#ifndef PORT_MAPPED_H
#define PORT_MAPPED_H

/* Like memcpy(), but returns false if `from` is unreadable: an I/O error, or a truncated file. */
extern bool mapped_copy(void *to, const void *from, size_t length);
/* For the SIGBUS handler.  If mapped_copy() caused the signal, makes it fail and does not return. */
extern void mapped_copy_abort(void);

#endif /* PORT_MAPPED_H */

/*
 * version.h
 *	  The library versions in the output of --version.
 *
 * src/include/base/utils/version.h
 */
#ifndef UTILS_VERSION_H
#define UTILS_VERSION_H

/* Prints a line per library.  Only the server sets it: other users of utils link fewer libraries. */
extern void (*config_libraries_hook)(void);

#endif

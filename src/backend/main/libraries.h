/*
 * libraries.h
 *	  The versions of the server's libraries.
 *
 * src/backend/main/libraries.h
 */
#ifndef MAIN_LIBRARIES_H
#define MAIN_LIBRARIES_H

extern void libraries_print_versions(void);

#endif

/*
 * absent.c
 *	  Stubs for libc functions that need shared libraries at run time, for static programs.
 *
 * OpenSSL and c-ares reference them, but rusd does not reach those calls: c-ares resolves names
 * without them, and ports are numeric.  If an OpenSSL configuration file names a module, dlopen()
 * is called, and OpenSSL reports that the module could not be loaded.
 *
 * The linker substitutes these functions for the C library's (ABSENT in src/Makefile.global).
 *
 * src/backend/base/port/absent.c
 */
#include "rusd.h"

#include <netdb.h>

extern void *__wrap_dlopen(const char *file, int mode);
extern int __wrap_getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
							  struct addrinfo **found);
extern struct hostent *__wrap_gethostbyname(const char *host);
extern struct servent *__wrap_getservbyname(const char *name, const char *protocol);
extern int __wrap_getservbyname_r(const char *name, const char *protocol, struct servent *buffer,
								  char *text, size_t size, struct servent **found);
extern int __wrap_getservbyport_r(int port, const char *protocol, struct servent *buffer,
								  char *text, size_t size, struct servent **found);

void *
__wrap_dlopen(const char *file, int mode)
{
	(void) file;
	(void) mode;
	return NULL;
}

int
__wrap_getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
				   struct addrinfo **found)
{
	(void) host;
	(void) port;
	(void) hints;
	(void) found;
	return EAI_FAIL;
}

struct hostent *
__wrap_gethostbyname(const char *host)
{
	(void) host;
	return NULL;
}

struct servent *
__wrap_getservbyname(const char *name, const char *protocol)
{
	(void) name;
	(void) protocol;
	return NULL;
}

int
__wrap_getservbyname_r(const char *name, const char *protocol, struct servent *buffer, char *text,
					   size_t size, struct servent **found)
{
	(void) name;
	(void) protocol;
	(void) buffer;
	(void) text;
	(void) size;
	*found = NULL;
	return ENOENT;
}

int
__wrap_getservbyport_r(int port, const char *protocol, struct servent *buffer, char *text,
					   size_t size, struct servent **found)
{
	(void) port;
	return __wrap_getservbyname_r(NULL, protocol, buffer, text, size, found);
}

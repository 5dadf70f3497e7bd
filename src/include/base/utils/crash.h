/*
 * crash.h
 *	  Logs a backtrace when a process crashes.
 *
 * src/include/base/utils/crash.h
 */
#ifndef UTILS_CRASH_H
#define UTILS_CRASH_H

/* Children inherit the handlers, and call this again only if they reset all signals. */
extern void crash_handlers_install(const char *program_name);

#endif /* UTILS_CRASH_H */

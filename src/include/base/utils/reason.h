/*
 * reason.h
 *	  Formats the reason for a failure into a buffer, which may truncate it.
 *
 * src/include/base/utils/reason.h
 */
#ifndef UTILS_REASON_H
#define UTILS_REASON_H

#include <stdarg.h>

/* Returns `status`. */
printf_like(4, 5) static inline Status
	status_because(Status status, char *reason, size_t size, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	(void) vsnprintf(reason, size, format, arguments);
	va_end(arguments);
	return status;
}

/* Returns false. */
printf_like(3, 4) static inline bool false_because(char *reason, size_t size, const char *format,
												   ...)
{
	va_list arguments;

	va_start(arguments, format);
	(void) vsnprintf(reason, size, format, arguments);
	va_end(arguments);
	return false;
}

#endif /* UTILS_REASON_H */

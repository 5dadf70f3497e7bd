/*
 * logline.h
 *	  Builds one line of the log in a fixed buffer.  Only for utils/.
 *
 * src/backend/base/utils/logline.h
 */
#ifndef LOGLINE_H
#define LOGLINE_H

#include "base/utils/log.h"

typedef struct LogEvent
{
	LogLevel level;
	uint64_t wall_ns;
	const char *file;
	int line;
	const char *message;
	const char *process; /* the kind of the process, or "" if the line does not name it */
	int pid;
	uint64_t dropped; /* number of lines that were dropped before this one */
	const LogField *fields;
	int count;
} LogEvent;

/* Both functions return the length of the line with its newline, which is at most LOG_LINE_SIZE. */
extern size_t logline_json(char buffer[LOG_LINE_SIZE], const LogEvent *event);
extern size_t logline_console(char buffer[LOG_LINE_SIZE], const LogEvent *event);

extern const char *const logline_levels[];

#endif /* LOGLINE_H */

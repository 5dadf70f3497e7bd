/*
 * logger_int.h
 *	  Types and functions that the files of the logger share.
 *
 * src/backend/monitoring/logger/logger_int.h
 */
#ifndef LOGGER_INT_H
#define LOGGER_INT_H

#include <sys/stat.h>

#include "monitoring/logger/logger.h"

/* ---- logfile.c ---- */
typedef struct LogFile
{
	const char *path;
	int file;       /* -1 if it cannot be opened */
	bool grows;     /* the full file could not be renamed, so it grows further; this was logged */
	uint64_t lost;  /* how many lines were lost since the last one was written */
	bool is_public; /* without rotation, its group may read it too */
} LogFile;

/*
 * Writes a line.  *begin is the offset of the line in the file, or -1 if the line was not begun
 * yet.  If it is -1, and the file is full, rotates the file first.  If an earlier logger has died
 * while it wrote this line, writes only the missing part.  If the line cannot be written, removes
 * the part that was written, and returns false with errno.
 */
extern bool logfile_write(LogFile *log, const Rotation *rotation, const char *line, size_t length,
						  _Atomic int64_t *begin);

/*
 * Reports lost lines on standard error, because it may be impossible to write them to the log file.
 */
extern void logfile_tell(LogFile *log, bool written);
/*
 * Renames a full log file to a name that contains the time.  On failure returns false with errno.
 */
extern bool oldfile_rename(const char *path, const Rotation *rotation);
/*
 * To be called when a full log file was renamed.  Makes oldfiles_step() check the old files of all
 * logs.
 */
extern void oldfiles_look(void);
/* Does a piece of the work that oldfiles_look() has asked for.  Returns false if there was none. */
extern bool oldfiles_step(const Logger *logger);
/* Returns how long a logger without lines may sleep before the next step; -1: for ever. */
extern int oldfiles_pause_ms(const Logger *logger);

#endif /* LOGGER_INT_H */

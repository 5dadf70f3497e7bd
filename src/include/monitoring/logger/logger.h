/*
 * logger.h
 *	  Process logger, which writes and rotates log files.
 *
 * One runs with --enable-log-rotation, for the server's log, and one with --audit-log.
 *
 * src/include/monitoring/logger/logger.h
 */
#ifndef LOGGER_H
#define LOGGER_H

#include "base/utils/log.h"
#include "monitoring/audit/audit.h"

/* The content of --log-rotation-config-json. */
typedef struct Rotation
{
	/* when a file would get larger than this, it is renamed and a new one begins */
	int64_t max_bytes;
	int64_t max_days;    /* days after which an old file is removed; 0: never */
	int64_t max_backups; /* how many old files are kept; 0: all */
	bool local_time;     /* the names of old files have local time and not UTC */
	bool compress;       /* old files are compressed with gzip */
} Rotation;

#define ROTATION_NEVER INT64_MAX /* as max_bytes */
#define ROTATION_ERROR_SIZE 256

#define AUDIT_BATCH 16 /* the most packets that are written at once */

/*
 * The line that the logger is writing.  It lies in memory that is shared with the postmaster.  So
 * if the logger dies, the next logger can write the line.
 */
typedef struct LoggerLine
{
	char text[LOG_LINE_SIZE + 1]; /* "": no line is being written */
	/* where the line begins in each file; -1: not written there yet */
	_Atomic int64_t begins[LOG_MAX_OUTPUTS];
} LoggerLine;

/*
 * The packets that the audit logger is writing.  They lie in memory that is shared with the
 * postmaster, so that the next audit logger finds them.
 */
typedef struct AuditBatch
{
	/*
	 * The place in the file where the lines of these packets begin.  Or one of the values
	 * AUDIT_GATHERS and AUDIT_IS_DONE.
	 */
	_Atomic int64_t begin;
	/*
	 * The number of packets.  The audit logger first reads a packet into the next place, and then
	 * raises this number.  If it was killed in between, that place holds one more packet.
	 */
	_Atomic uint32_t count;
	_Atomic uint64_t lost; /* lines that were given up, and not reported in the file yet */
	uint64_t told;         /* how many lost lines this batch reports */
	uint64_t wall_ns;      /* when the first line of this batch was to be written */
	_Atomic int32_t error; /* errno, if the file cannot be written now; 0: it can */
	alignas(8) char packets[AUDIT_BATCH][AUDIT_PACKET_BYTES];
} AuditBatch;

#define AUDIT_GATHERS (-1) /* packets may be added */
#define AUDIT_IS_DONE (-2) /* all lines are written, or given up */

typedef struct Logger
{
	int pipe;
	LoggerLine *line;  /* NULL: this is the audit logger */
	AuditBatch *audit; /* NULL: this is the logger of the server's log */
	/*
	 * Used only by the audit logger.  True: it keeps its lines until it can write them.  False: it
	 * may give them up.
	 */
	bool keeps_lines;
	int file_count;
	char paths[LOG_MAX_OUTPUTS][PATH_MAX];
	Rotation rotation;
} Logger;

extern Status rotation_parse(const char *json, Rotation *rotation, char error[ROTATION_ERROR_SIZE]);
/* Ends when no other process has the pipe open. */
does_not_return extern void logger_main(const Logger *logger);
/* Sends SIGCHLD to the postmaster when audit->error becomes 0, or stops being 0. */
does_not_return extern void audit_logger_main(const Logger *logger);
/*
 * Has rotation renamed an earlier file of this log?  Also returns true if the folder cannot be
 * read.
 */
extern bool log_has_old_file(const char *path);
/* Syncs the directory of a file that was created, renamed or removed.  Logs a failure. */
extern bool log_sync_directory_of(const char *path);

#endif /* LOGGER_H */

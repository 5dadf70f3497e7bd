/*
 * log.h
 *	  The server log. Each event is a line: JSON with etcd's fields, or the form for a console.
 *
 *		log_info("ready to serve client requests",
 *				 LOG_TEXT("address", address), LOG_INTEGER("connections", n));
 *
 * The message is always the same text for the same event.  If tools wait for a message of etcd, it
 * is etcd's text.  Everything that varies goes into fields.  Lines are built in a fixed buffer,
 * without allocating memory.
 *
 * A line has at most LOG_LINE_SIZE bytes.  A pipe takes a write of this size as a whole, so lines
 * of different processes never mix.  A longer line is cut, and has a field "truncated".
 *
 * A process that must not block (log_set_nonblocking) drops a line if the output cannot take it at
 * once.  The next line that is written tells how many were dropped.
 *
 * src/include/base/utils/log.h
 */
#ifndef UTILS_LOG_H
#define UTILS_LOG_H

typedef enum LogLevel
{
	LOG_DEBUG,
	LOG_INFO,
	LOG_WARN,
	LOG_ERROR,
	LOG_PANIC, /* the process ends by abort() */
	LOG_FATAL  /* the last line of a node that has failed */
} LogLevel;

typedef enum LogFieldType
{
	LOG_FIELD_TEXT,
	LOG_FIELD_INT,
	LOG_FIELD_UINT,
	LOG_FIELD_HEX, /* for ids: hexadecimal text in lower case, as etcd prints them */
	LOG_FIELD_BOOL,
	LOG_FIELD_DURATION, /* nanoseconds, shown like 1.5s */
	LOG_FIELD_WALL      /* nanoseconds since 1970, shown as a time */
} LogFieldType;

typedef struct LogField
{
	const char *name;
	LogFieldType type;
	const char *text;
	int64_t number;
} LogField;

#define LOG_TEXT(n, v) ((LogField){.name = (n), .type = LOG_FIELD_TEXT, .text = (v)})
#define LOG_INTEGER(n, v) ((LogField){.name = (n), .type = LOG_FIELD_INT, .number = (int64_t) (v)})
#define LOG_UNSIGNED(n, v)                                                                         \
	((LogField){.name = (n), .type = LOG_FIELD_UINT, .number = (int64_t) (v)})
#define LOG_ID(n, v) ((LogField){.name = (n), .type = LOG_FIELD_HEX, .number = (int64_t) (v)})
#define LOG_BOOL(n, v) ((LogField){.name = (n), .type = LOG_FIELD_BOOL, .number = (v)})
#define LOG_TIME(n, v)                                                                             \
	((LogField){.name = (n), .type = LOG_FIELD_DURATION, .number = (int64_t) (v)})
#define LOG_WALL(n, v) ((LogField){.name = (n), .type = LOG_FIELD_WALL, .number = (int64_t) (v)})
/* A field "error" with the text of an errno value.  The value may be negated. */
#define LOG_ERRNO(v)                                                                               \
	((LogField){.name = "error", .type = LOG_FIELD_TEXT, .text = strerror((v) < 0 ? -(v) : (v))})

#define log_at(level, message, ...)                                                                \
	do                                                                                             \
	{                                                                                              \
		if (log_enabled(level))                                                                    \
		{                                                                                          \
			const LogField log_fields_[] = {{.name = NULL}, ##__VA_ARGS__};                        \
			log_write(level, __FILE__, __LINE__, message, log_fields_ + 1,                         \
					  (int) lengthof(log_fields_) - 1);                                            \
		}                                                                                          \
	} while (0)
#define log_debug(message, ...) log_at(LOG_DEBUG, message, ##__VA_ARGS__)
#define log_info(message, ...) log_at(LOG_INFO, message, ##__VA_ARGS__)
#define log_warn(message, ...) log_at(LOG_WARN, message, ##__VA_ARGS__)
#define log_error(message, ...) log_at(LOG_ERROR, message, ##__VA_ARGS__)
/*
 * Ends the whole node.  When the postmaster sees EXIT_STOP, it stops all other processes and
 * restarts none.
 */
#define log_stop(message, ...)                                                                     \
	do                                                                                             \
	{                                                                                              \
		log_at(LOG_ERROR, message, ##__VA_ARGS__);                                                 \
		_Exit(EXIT_STOP);                                                                          \
	} while (0)

#define EXIT_STOP 3 /* exit status with which a child makes the postmaster end the node */
/* An essential process has found corruption that the startup process must deal with. */
#define EXIT_REPAIR 7
#define EXIT_REMOVED                                                                               \
	5 /* exit status of a child if this member was removed from its cluster; the node ends with 0 */

#define LOG_LINE_SIZE 4096
#define LOG_MAX_OUTPUTS 8

extern bool log_enabled(LogLevel level);
/* LOG_PANIC aborts the process.  errno does not change. */
extern void log_write(LogLevel level, const char *file, int line, const char *message,
					  const LogField *fields, int count);

/*
 * Writes the fields as a JSON object into `buffer`.  The audit log consists of such lines.  If a
 * text had to be cut, the object ends with "truncated":true.
 */
extern size_t log_object(char buffer[LOG_LINE_SIZE], const LogField *fields, int count);

/* The log output that stands for the journal of systemd, which reads standard error. */
#define LOG_JOURNAL "systemd/journal"
/* Has systemd connected standard error of this process to its journal? */
extern bool log_stderr_is_journal(void);
/*
 * Opens the log.  Only the postmaster calls this, before any fork.  Until then, lines go to
 * standard error as JSON.
 *
 * `format` is json or console.  `outputs` has default, stderr, stdout, LOG_JOURNAL and paths of
 * files, separated by commas.
 */
extern Status log_open(const char *level, const char *format, const char *outputs);
/* Opens or creates a log file for appending.  Returns -1 with errno. */
extern int log_open_file(const char *path);
/*
 * Converts an item of --log-outputs, which zap reads as a URL unless it is an absolute path.  Returns
 * NULL, or why the item is invalid.
 */
extern const char *log_output_path(const char *name, size_t length, char path[PATH_MAX]);
/* Changes the level of all processes of the node at once. */
extern Status log_set_level(const char *level);
/* `kind`, such as "backend", is in each line of this process, and is not copied.  To be called after each fork. */
extern void log_set_process(const char *kind);
/*
 * If `nonblocking` is set, this process drops lines instead of waiting for an output.  Processes
 * that it forks later do the same.  When the node has started, only backends may wait for an
 * output.
 */
extern void log_set_nonblocking(bool nonblocking);
/* Returns how many lines this process has dropped and not reported yet. */
extern uint64_t log_dropped(void);

/*
 * Limits how often the same message is logged, because a client could fill the disk by its
 * requests.  The limit holds for processes that are forked later, too.  It does not hold for the
 * levels debug, panic and fatal.
 */
extern void log_set_limited(void);
/* Logs how many lines were left out because of log_set_limited(), in all processes together. */
extern void log_tell_left_out(void);
#define LOG_LOOK_MS 10000
#define LOG_MESSAGE_BYTES 116
/*
 * Lists the warnings and errors that all processes have logged since the list was last read.  Each
 * call returns one message and how many lines had it, or 0 at the end.  *at must be 0 at first.
 */
extern uint64_t log_take_warnings(uint32_t *at, char message[LOG_MESSAGE_BYTES]);

/* ---- files that are rotated: logger/ ---- */
/* Gets the paths of those log outputs that are files, and returns how many there are. */
extern int log_files(char paths[LOG_MAX_OUTPUTS][PATH_MAX]);
/*
 * From now on, lines go to a pipe instead of the log files, with one write() for each line.  If
 * `pipe` is -1, they go nowhere.
 */
extern void log_divert(int pipe);
/* From now on, lines go to standard error.  For processes that have closed all other files. */
extern void log_to_stderr(void);
/* Closes all descriptors but the standard ones and those of the log. */
extern void log_close_others(void);

#endif /* UTILS_LOG_H */

/*
 * log.c
 *	  Writes the server log. Processes on which the cluster depends never wait for an output.
 *
 * Runs in any process.  Each process writes its own lines, with one write() for each line and
 * output.
 *
 * A process that must not block needs a non-blocking descriptor.  But O_NONBLOCK on an inherited
 * descriptor would also hold for other processes that share it, such as the shell that has started
 * rusd.  So log_open() opens a pipe or terminal a second time, through /proc/self/fd, and makes
 * only the new descriptor non-blocking.  That is impossible for a socket, or without /proc.  Then
 * the process calls poll() before it writes.  Files on a disk are written directly.
 *
 * The log level is in memory that all processes share, so a change reaches all of them at once.
 * The limits of loglimit.c are there too.  Only the process logger writes log files
 * (logger/), and the others send it their lines through a pipe.
 *
 * src/backend/base/utils/log.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "base/port/sharedmap.h"
#include "base/utils/percent.h"
#include "loglimit.h"
#include "logline.h"

/* After this time a process drops lines until a full pipe accepts one again. */
#define PATIENCE_MS 1000

typedef struct Output
{
	int file; /* descriptor for processes that may block */
	/* a second descriptor of the same output, which never blocks, or -1 if there is none */
	int impatient;
	bool regular;
	bool is_pipe;    /* the pipe to the process logger */
	bool poll_first; /* `file` may block and there is no `impatient`, so call poll() first */
	/* this process has waited in vain, and no line was accepted since */
	bool is_stuck;
	char path[PATH_MAX]; /* "" for stderr and stdout */
} Output;

static Output outputs[LOG_MAX_OUTPUTS] = {
	{.file = STDERR_FILENO, .impatient = -1, .poll_first = true}};
static int output_count = 1;
static bool console = false;
/*
 * systemd takes standard error to its journal.  It takes a number in angle brackets at the
 * beginning of a line for the priority (sd-daemon(3)).
 */
static bool stderr_has_priorities = false;
#define PRIORITY_BYTES 3 /* "<4>" */

typedef struct Shared
{
	_Atomic int level;
	LogLimits limits;
} Shared;

StaticAssert(LOG_MESSAGE_BYTES == LOG_LIMIT_SHOWN, "a message fits into its buffer");

static Shared shared_at_start = {.level = LOG_INFO};
static Shared *shared = &shared_at_start;
static bool limited = false;
static const char *process_kind = "";
static int process_pid = 0;
static bool must_not_block = false;
static uint64_t dropped = 0;

static int
log_level_of(const char *word)
{
	for (int i = 0; i <= LOG_FATAL; i++)
	{
		if (strcmp(word, logline_levels[i]) == 0)
			return i;
	}
	return -1;
}

Status
log_set_level(const char *word)
{
	int level = log_level_of(word);

	if (level < 0)
		return RUSD_INVALID;
	atomic_store_explicit(&shared->level, level, memory_order_relaxed);
	return RUSD_OK;
}

bool
log_enabled(LogLevel level)
{
	return (int) level >= atomic_load_explicit(&shared->level, memory_order_relaxed);
}

void
log_set_process(const char *kind)
{
	process_kind = kind;
	process_pid = getpid();
	dropped = 0;
}

void
log_set_nonblocking(bool nonblocking)
{
	must_not_block = nonblocking;
}

uint64_t
log_dropped(void)
{
	return dropped;
}

/* Opens a second descriptor that never blocks, unless the output is a file on a disk. */
static void
examine_output(Output *output)
{
	struct stat st;
	char path[64];

	output->impatient = -1;
	output->regular = fstat(output->file, &st) == 0 && S_ISREG(st.st_mode);
	if (output->regular)
		return;
	(void) snprintf(path, sizeof(path), "/proc/self/fd/%d", output->file);
	output->impatient = open(path, O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
	output->poll_first = output->impatient < 0;
}

static bool
writable(int file, int timeout_ms)
{
	struct pollfd one = {.fd = file, .events = POLLOUT};

	return poll(&one, 1, timeout_ms) == 1 && (one.revents & POLLOUT) != 0;
}

/* Writes a line to an output.  Returns false if the output has not taken it. */
static bool
write_line(Output *output, const char *line, size_t length)
{
	int file = output->file;

	if (must_not_block && !output->regular)
	{
		if (output->impatient >= 0)
			file = output->impatient;
		else if (output->poll_first && !writable(file, 0))
			return false;
	}
	for (int attempt = 0; attempt < 10; attempt++)
	{
		ssize_t written = write(file, line, length);

		if (written == (ssize_t) length)
		{
			output->is_stuck = false;
			return true;
		}
		if (written >= 0)
		{
			/* A terminal or a full disk may accept only a part of the line: go on with the rest. */
			line += written;
			length -= (size_t) written;
		}
		else if (errno == EAGAIN)
		{
			/* Another process may have set O_NONBLOCK for the output that we share: leave it. */
			if (must_not_block || output->is_stuck)
				return false;
			output->is_stuck = !writable(file, PATIENCE_MS);
			/* Other processes may fill the output again before this one writes. */
			attempt = 0;
		}
		else if (errno != EINTR)
			return false;
	}
	return false;
}

static void
write_event(LogLevel level, const char *file, int line, const char *message, const LogField *fields,
			int count)
{
	/* etcd gives its lines the same priorities in the journal. */
	static const char *const priorities[] = {"<7>", "<6>", "<4>", "<3>", "<2>", "<2>"};
	int saved_errno = errno;
	char buffer[PRIORITY_BYTES + LOG_LINE_SIZE];
	char *text = buffer + PRIORITY_BYTES;
	LogEvent event = {
		.level = level,
		.wall_ns = clock_os.wall_ns(&clock_os),
		.file = file,
		.line = line,
		.message = message,
		.process = process_kind,
		.pid = process_pid,
		.dropped = dropped,
		.fields = fields,
		.count = count,
	};
	size_t length = (console ? logline_console : logline_json)(text, &event);
	bool out = false;

	memcpy(buffer, priorities[level], PRIORITY_BYTES);
	for (int i = 0; i < output_count; i++)
	{
		if (stderr_has_priorities && outputs[i].file == STDERR_FILENO)
			out |= write_line(&outputs[i], buffer, PRIORITY_BYTES + length);
		else
			out |= write_line(&outputs[i], text, length);
	}
	dropped = out ? 0 : dropped + 1;
	errno = saved_errno;
}

void
log_write(LogLevel level, const char *file, int line, const char *message, const LogField *fields,
		  int count)
{
	if (level >= LOG_WARN)
		log_limit_warned(&shared->limits, message);
	if (!limited || level == LOG_DEBUG || level >= LOG_PANIC ||
		log_limit_passes(&shared->limits, message, clock_os.monotonic_ns(&clock_os)))
		write_event(level, file, line, message, fields, count);
	if (level == LOG_PANIC)
		abort();
}

void
log_set_limited(void)
{
	limited = true;
}

uint64_t
log_take_warnings(uint32_t *at, char message[LOG_MESSAGE_BYTES])
{
	return log_limit_take(&shared->limits, LOG_COUNT_WARNINGS, at, message);
}

void
log_tell_left_out(void)
{
	char message[LOG_LIMIT_SHOWN];
	uint32_t at = 0;
	uint64_t count;

	while ((count = log_limit_take(&shared->limits, LOG_COUNT_LEFT_OUT, &at, message)) != 0)
	{
		const LogField fields[] = {LOG_TEXT("message", message), LOG_UNSIGNED("lines", count)};

		write_event(LOG_WARN, __FILE__, __LINE__, "suppressed repeated log lines", fields,
					lengthof(fields));
	}
}

void
check_failed(const char *condition, const char *file, int line)
{
	log_write(LOG_PANIC, file, line, "check failed", &LOG_TEXT("condition", condition), 1);
	abort();
}

/* ---- opening ---- */

bool
log_stderr_is_journal(void)
{
	const char *journal = getenv("JOURNAL_STREAM");
	char own[64];
	struct stat status;

	if (journal == NULL || fstat(STDERR_FILENO, &status) != 0)
		return false;
	(void) snprintf(own, sizeof(own), "%ju:%ju", (uintmax_t) status.st_dev,
					(uintmax_t) status.st_ino);
	return strcmp(own, journal) == 0;
}

int
log_open_file(const char *path)
{
	return open(path, O_WRONLY | O_APPEND | O_CREAT | O_NOCTTY | O_CLOEXEC, 0640);
}

/* Replaces each %XX in place.  Changes nothing, and returns false, if one is invalid. */
static bool
decode_percent(char *text)
{
	for (const char *at = text; (at = strchr(at, '%')) != NULL; at++)
		if (percent_byte(at) <= 0)
			return false;
	text[percent_decode(text, strlen(text), text)] = '\0';
	return true;
}

const char *
log_output_path(const char *name, size_t length, char path[PATH_MAX])
{
	const char *rest = path + strlen("file:");

	if (length == 0 || length >= PATH_MAX)
		return "an output name is empty or too long";
	memcpy(path, name, length);
	path[length] = '\0';
	if (*path == '/')
		return NULL;
	if (strncasecmp(path, "file:", strlen("file:")) != 0)
	{
		if (strncmp(path + strcspn(path, ":/"), "://", strlen("://")) == 0)
			return "the only URL scheme is file";
		(void) decode_percent(path);
		return NULL;
	}
	if (strncmp(rest, "//localhost/", strlen("//localhost/")) == 0)
		rest += strlen("//localhost");
	else if (strncmp(rest, "//", 2) == 0)
		rest += 2;
	if (*rest != '/' || strpbrk(rest, "?#") != NULL)
		return "a file URL must be file:///PATH or file://localhost/PATH, without query or "
			   "fragment";
	memmove(path, rest, strlen(rest) + 1);
	return decode_percent(path) ? NULL : "a file URL has an invalid % escape";
}

static Status
open_output(Output *output, const char *name, size_t length)
{
	*output = (Output){.file = STDERR_FILENO};
	if (log_output_path(name, length, output->path) != NULL)
		return RUSD_INVALID;
	if (strcmp(output->path, "default") == 0 || strcmp(output->path, "stderr") == 0 ||
		strcmp(output->path, LOG_JOURNAL) == 0)
		output->path[0] = '\0';
	else if (strcmp(output->path, "stdout") == 0)
	{
		output->path[0] = '\0';
		output->file = STDOUT_FILENO;
	}
	else
		output->file = log_open_file(output->path);
	if (output->file < 0)
	{
		log_error("failed to open a log output", LOG_TEXT("path", output->path), LOG_ERRNO(errno));
		return RUSD_IO;
	}
	/* These names would mean another file in the logger, so every process writes directly. */
	if (strncmp(output->path, "/dev/fd/", 8) == 0 || strncmp(output->path, "/proc/self/", 11) == 0)
		output->path[0] = '\0';
	examine_output(output);
	return RUSD_OK;
}

static void
close_output(Output *output)
{
	if (output->path[0] != '\0')
		(void) close(output->file);
	if (output->impatient >= 0)
		(void) close(output->impatient);
}

static void
log_share(void)
{
	Shared *memory;

	if (shared != &shared_at_start)
		return;
	memory = shared_map_anonymous(sizeof(*memory));
	if (memory == MAP_FAILED)
		return; /* without shared memory, a later change of the level reaches only the postmaster */
	atomic_init(&memory->level, LOG_INFO);
	shared = memory;
}

Status
log_open(const char *level, const char *format, const char *list)
{
	static Output opened[LOG_MAX_OUTPUTS];
	int count = 0;
	bool as_console = strcmp(format, "console") == 0;
	bool has_journal = false;

	if (log_level_of(level) < 0 || (!as_console && strcmp(format, "json") != 0))
		return RUSD_INVALID;
	for (const char *name = list;;)
	{
		size_t length = strcspn(name, ",");
		Status status = RUSD_INVALID;

		if (count < LOG_MAX_OUTPUTS)
			status = open_output(&opened[count], name, length);
		if (status != RUSD_OK)
		{
			while (count > 0)
				close_output(&opened[--count]);
			return status;
		}
		has_journal |= length == strlen(LOG_JOURNAL) && strncmp(name, LOG_JOURNAL, length) == 0;
		count++;
		name += length;
		if (*name++ == '\0')
			break;
	}
	for (int i = 0; i < output_count; i++)
		close_output(&outputs[i]);
	memcpy(outputs, opened, sizeof(outputs));
	output_count = count;
	console = as_console;
	stderr_has_priorities = has_journal;
	log_share();
	return log_set_level(level);
}

/* ---- files that are rotated ---- */

int
log_files(char paths[LOG_MAX_OUTPUTS][PATH_MAX])
{
	int count = 0;

	for (int i = 0; i < output_count; i++)
	{
		if (outputs[i].regular && outputs[i].path[0] != '\0')
			memcpy(paths[count++], outputs[i].path, PATH_MAX);
	}
	return count;
}

void
log_divert(int pipe)
{
	int kept = 0;

	for (int i = 0; i < output_count; i++)
	{
		if (outputs[i].is_pipe || (outputs[i].regular && outputs[i].path[0] != '\0'))
			(void) close(outputs[i].file);
		else
			outputs[kept++] = outputs[i];
	}
	output_count = kept;
	/* This end of the pipe is rusd's alone, so it can be non-blocking for all. */
	if (pipe >= 0)
		outputs[output_count++] = (Output){.file = pipe, .impatient = -1, .is_pipe = true};
}

/* Returns the lowest descriptor of an output from `first` on, or INT_MAX. */
static int
next_output(int first)
{
	int found = INT_MAX;

	for (int i = 0; i < output_count; i++)
	{
		const int files[] = {outputs[i].file, outputs[i].impatient};

		for (size_t k = 0; k < lengthof(files); k++)
			if (files[k] >= first)
				found = Min(found, files[k]);
	}
	return found;
}

void
log_close_others(void)
{
	int first = STDERR_FILENO + 1;

	for (int output; (output = next_output(first)) != INT_MAX; first = output + 1)
		while (first < output)
			(void) close(first++);
	closefrom(first);
}

void
log_to_stderr(void)
{
	outputs[0] = (Output){.file = STDERR_FILENO, .impatient = -1, .poll_first = true};
	output_count = 1;
}

/*
 * logger.c
 *	  The two processes that write logs: of the server, and the audit log.
 *
 * src/backend/monitoring/logger/logger.c
 */
#include "rusd.h"

#include <jansson.h>
#include <poll.h>
#include <signal.h>
#include <strings.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "base/port/largestatic.h"
#include "logger_int.h"
#include "monitoring/logger/logger.h"

/* ==== --log-rotation-config-json ==== */

#define MAX_SIZE_DEFAULT 100 /* MB */
#define MEGABYTE (INT64_C(1024) * 1024)

/* Reads a number.  The JSON value null changes nothing, as in Go. */
static bool
rotation_take_number(const json_t *value, int64_t *number)
{
	if (json_is_integer(value))
		*number = Max(json_integer_value(value), 0);
	return json_is_integer(value) || json_is_null(value);
}

static bool
take_bool(const json_t *value, bool *flag)
{
	if (json_is_boolean(value))
		*flag = json_is_true(value);
	return json_is_boolean(value) || json_is_null(value);
}

static bool
rotation_take(const char *key, const json_t *value, Rotation *rotation)
{
	if (strcasecmp(key, "maxsize") == 0)
		return rotation_take_number(value, &rotation->max_bytes);
	if (strcasecmp(key, "maxage") == 0)
		return rotation_take_number(value, &rotation->max_days);
	if (strcasecmp(key, "maxbackups") == 0)
		return rotation_take_number(value, &rotation->max_backups);
	if (strcasecmp(key, "localtime") == 0)
		return take_bool(value, &rotation->local_time);
	if (strcasecmp(key, "compress") == 0)
		return take_bool(value, &rotation->compress);
	return true;
}

Status
rotation_parse(const char *json, Rotation *rotation, char error[ROTATION_ERROR_SIZE])
{
	json_error_t why;
	json_t *root = json_loads(json, 0, &why);
	const char *key;
	json_t *value;
	Status status = RUSD_OK;

	*rotation = (Rotation){.max_bytes = 0};
	if (!json_is_object(root))
	{
		(void) snprintf(error, ROTATION_ERROR_SIZE, "improperly formatted log rotation config: %s",
						root == NULL ? why.text : "not a JSON object");
		json_decref(root);
		return RUSD_INVALID;
	}
	json_object_foreach(root, key, value)
	{
		if (rotation_take(key, value, rotation))
			continue;
		(void) snprintf(error, ROTATION_ERROR_SIZE, "invalid log rotation config: %.100s", key);
		status = RUSD_INVALID;
	}
	json_decref(root);
	if (rotation->max_bytes == 0)
		rotation->max_bytes = MAX_SIZE_DEFAULT;
	rotation->max_bytes = Min(rotation->max_bytes, INT64_MAX / MEGABYTE) * MEGABYTE;
	return status;
}

/* ==== process logger ==== */

/*
 * The logger uses neither the shared memory of the node nor a latch.  It ends only after all other
 * processes that could log something.  So the files have the last lines of all processes.  Each
 * write into the pipe is one line, and each read gets one line.
 */

/*
 * The logger does a piece of other work after this many lines, even if lines come without a pause.
 */
#define LINES_A_PIECE 64

static void
put_line(const Logger *logger, LogFile *files, size_t length)
{
	LoggerLine *line = logger->line;

	for (int i = 0; i < logger->file_count; i++)
		logfile_tell(&files[i], logfile_write(&files[i], &logger->rotation, line->text, length,
											  &line->begins[i]));
}

does_not_return void
logger_main(const Logger *logger)
{
	static LogFile files[LOG_MAX_OUTPUTS];
	LoggerLine *line = logger->line;

	for (int i = 0; i < logger->file_count; i++)
		files[i] = (LogFile){.path = logger->paths[i],
							 .file = -1,
							 .is_public = logger->rotation.max_bytes == ROTATION_NEVER};
	/* An earlier logger may have died after it had read this line from the pipe.  Write it now. */
	if (line->text[0] != '\0')
		put_line(logger, files, strlen(line->text));
	oldfiles_look();
	for (uint32_t lines = 1;; lines++)
	{
		struct pollfd one = {.fd = logger->pipe, .events = POLLIN};
		bool has_work = false;
		ssize_t got;

		/*
		 * Clear the first byte of the text before everything else.  If the logger is killed in
		 * between, the next one sees an empty line.
		 */
		line->text[0] = '\0';
		atomic_thread_fence(memory_order_seq_cst);
		memset(line->text, 0, sizeof(line->text));
		for (int i = 0; i < LOG_MAX_OUTPUTS; i++)
			atomic_store(&line->begins[i], -1);
		got = read(logger->pipe, line->text, LOG_LINE_SIZE);
		if (got == 0)
			_exit(0);
		if (got > 0)
			put_line(logger, files, (size_t) got);
		if (got < 0 || lines % LINES_A_PIECE == 0)
			has_work = oldfiles_step(logger);
		if (got < 0 && !has_work)
			(void) poll(&one, 1, oldfiles_pause_ms(logger));
	}
}

/* ==== process audit ==== */

/*
 * Each write into the pipe is one packet, and each read gets one.  All packets that wait are
 * written at once.  The packets stay in shared memory until all their lines are in the file.  So if
 * this audit logger is killed, the next one makes the same lines of them again, and writes those
 * that are missing [audit-3].
 */

/*
 * The audit logger looks at the pipe at these intervals while packets come.  If it slept in poll(),
 * backends would have to wake it for each packet.
 */
#define SHORT_PAUSE_MS 1
#define LONG_PAUSE_MS 16
#define RETRY_MS 100

/*
 * If packets come without a pause, the audit logger does a piece of other work after this many
 * batches.
 */
#define BATCHES_A_PIECE 64

static char *text; /* the lines of a batch */

/* If the audit logger is killed between these stores, the next one still sees AUDIT_IS_DONE. */
static void
audit_logger_forget(AuditBatch *batch)
{
	atomic_store(&batch->begin, AUDIT_IS_DONE);
	for (uint32_t i = 0; i < AUDIT_BATCH; i++)
		memset(batch->packets[i], 0, sizeof(AuditPacket));
	atomic_store(&batch->count, 0);
	atomic_store(&batch->begin, AUDIT_GATHERS);
}

/*
 * Takes all packets that wait, or as many as fit.  Returns false if all processes that could send
 * packets have ended.
 */
static bool
audit_logger_take(const Logger *logger)
{
	AuditBatch *batch = logger->audit;
	uint32_t count = atomic_load(&batch->count);
	ssize_t got = 1;

	/*
	 * An earlier audit logger was killed after it had read this packet, but before it had counted
	 * it.
	 */
	if (count < AUDIT_BATCH &&
		((const AuditPacket *) (const void *) batch->packets[count])->length != 0)
		atomic_store(&batch->count, ++count);
	while (count < AUDIT_BATCH &&
		   (got = read(logger->pipe, batch->packets[count], AUDIT_PACKET_BYTES)) > 0)
	{
		AuditPacket *head = (AuditPacket *) (void *) batch->packets[count];

		/*
		 * If the length in the packet's head is not the length that was read, the packet is not
		 * valid.  But it must be counted.  So it stays in the batch, with the length 1, which marks
		 * it as not valid.
		 */
		if (head->length != (uint32_t) got)
			head->length = 1;
		atomic_store(&batch->count, ++count);
	}
	return got != 0;
}

/*
 * Tells the postmaster whether the file can be written.  If getppid() returns 0, sends no signal,
 * because kill() would signal the logger's own process group.  The pid 1 is allowed, because the
 * postmaster may have this pid in a container.
 */
static void
tell_state(AuditBatch *batch, int error)
{
	pid_t postmaster = getppid();

	if ((atomic_exchange(&batch->error, error) == 0) != (error == 0) && postmaster > 0)
		(void) kill(postmaster, SIGCHLD);
}

/*
 * Returns true if all processes that could send packets have ended.  Waits for that, but for at
 * most `wait_ms`.
 */
static bool
pipe_has_ended(int pipe, int wait_ms)
{
	struct pollfd one = {.fd = pipe};

	return poll(&one, 1, wait_ms) == 1 && (one.revents & POLLHUP) != 0;
}

/*
 * If the file cannot be written, --audit-log-on-failure=refuse makes the batch wait.  Without this
 * option, the lines of the batch count as lost.  If the audit logger is killed between the stores,
 * the log may report lost lines although no line is lost.  But it never hides that lines are lost.
 */
static void
audit_logger_put(const Logger *logger, LogFile *file)
{
	AuditBatch *batch = logger->audit;
	uint64_t lines;
	size_t length;
	bool written;
	bool is_first = true;
	uint32_t count;

	if (atomic_load(&batch->begin) == AUDIT_GATHERS)
	{
		batch->told = atomic_load(&batch->lost);
		batch->wall_ns = clock_os.wall_ns(&clock_os);
	}
	length = batch->told == 0 ? 0 : audit_gap(batch->told, batch->wall_ns, text);
	count = atomic_load(&batch->count);
	lines = 0;
	for (uint32_t i = 0; i < count; i++)
	{
		uint64_t more;

		length += audit_lines(batch->packets[i], batch->wall_ns, text + length, &more);
		lines += more;
	}
	while (!(written = logfile_write(file, &logger->rotation, text, length, &batch->begin)))
	{
		int error = errno;
		bool has_work = oldfiles_step(logger);

		/*
		 * If a rotation has filled the disk, oldfiles_step() has just removed the oldest file, so
		 * there is room again.
		 */
		if (has_work && is_first)
		{
			is_first = false;
			continue;
		}
		tell_state(batch, error);
		if (!logger->keeps_lines || pipe_has_ended(logger->pipe, has_work ? 0 : RETRY_MS))
			break;
	}
	if (written)
	{
		tell_state(batch, 0);
		atomic_store(&batch->begin, AUDIT_IS_DONE);
		atomic_fetch_sub(&batch->lost, batch->told);
	}
	else
		atomic_fetch_add(&batch->lost, lines);
	audit_logger_forget(batch);
}

does_not_return void
audit_logger_main(const Logger *logger)
{
	static LogFile file;
	AuditBatch *batch = logger->audit;
	int pause_ms = SHORT_PAUSE_MS;

	text = *LARGE_STATIC(char[LOG_LINE_SIZE + AUDIT_BATCH * AUDIT_LINES_BYTES]);
	file = (LogFile){.path = logger->paths[0], .file = -1};
	oldfiles_look();
	if (atomic_load(&batch->begin) == AUDIT_IS_DONE)
		audit_logger_forget(batch);
	else if (atomic_load(&batch->begin) != AUDIT_GATHERS)
		audit_logger_put(logger, &file);
	for (uint32_t batches = 1;; batches++)
	{
		struct pollfd one = {.fd = logger->pipe, .events = POLLIN};
		bool goes_on = audit_logger_take(logger);
		uint32_t count = atomic_load(&batch->count);

		if (count > 0 || (!goes_on && atomic_load(&batch->lost) > 0))
			audit_logger_put(logger, &file);
		if (count == 0 && !goes_on)
			_exit(0);
		pause_ms = count == AUDIT_BATCH ? SHORT_PAUSE_MS : Min(2 * pause_ms, LONG_PAUSE_MS);
		if (count == AUDIT_BATCH && batches % BATCHES_A_PIECE != 0)
			continue;
		if (oldfiles_step(logger) || count == AUDIT_BATCH)
			continue;
		if (count > 0)
			(void) poll(NULL, 0, pause_ms);
		else
			(void) poll(&one, 1, oldfiles_pause_ms(logger));
	}
}

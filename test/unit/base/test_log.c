/*
 * test_log.c
 *	  Lines of the log: their shape, their limits, and readers that do not read.
 *
 * test/unit/base/test_log.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <jansson.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "../../../src/backend/base/utils/loglimit.h"
#include "../../../src/backend/base/utils/logline.h"
#include "../fixtures/cmocka_all.h"
#include "base/utils/log.h"

/* ---- poll that waits for nothing, and counts how often it was to wait ---- */

extern int __real_poll(struct pollfd *files, nfds_t count, int timeout_ms);
extern int __wrap_poll(struct pollfd *files, nfds_t count, int timeout_ms);

static int waits;

int
__wrap_poll(struct pollfd *files, nfds_t count, int timeout_ms)
{
	waits += timeout_ms != 0;
	return __real_poll(files, count, 0);
}

/* ---- the log ---- */

/* Nobody sets a seed, so each run has the same numbers. */
static uint32_t
next_random(uint32_t below)
{
	return (uint32_t) lrand48() % below;
}

static char log_path[64];

static int
open_log_file(void **state)
{
	int file;

	(void) state;
	(void) snprintf(log_path, sizeof(log_path), "/tmp/test_log.XXXXXX");
	file = mkstemp(log_path);
	if (file < 0)
		return -1;
	(void) close(file);
	return 0;
}

static int
remove_log_file(void **state)
{
	(void) state;
	log_set_nonblocking(false);
	log_set_process("");
	(void) log_open("info", "json", "stderr");
	return unlink(log_path);
}

/* Returns the whole file.  The caller frees it. */
static char *
read_log(void)
{
	FILE *file = fopen(log_path, "re");
	char *text = calloc(1, 1 << 20);

	assert_non_null(file);
	assert_non_null(text);
	assert_true(fread(text, 1, (1 << 20) - 1, file) < (1 << 20) - 1);
	(void) fclose(file);
	return text;
}

static json_t *
parse_line(const char *line, size_t length)
{
	json_error_t error;
	json_t *object =
		json_loadb(line, length, JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, &error);

	if (object == NULL)
		fail_msg("%s: %.*s", error.text, (int) length, line);
	assert_true(json_is_object(object));
	return object;
}

static const char *
string_of(json_t *object, const char *name)
{
	const char *text = json_string_value(json_object_get(object, name));

	return text == NULL ? "(none)" : text;
}

static void
line_has_the_shape_of_etcd(void **state)
{
	char *text;
	json_t *line;
	int year;

	(void) state;
	assert_int_equal(log_open("info", "json", log_path), RUSD_OK);
	log_set_process("tester");
	log_debug("not shown");
	errno = EINTR;
	log_info("ready to serve client requests", LOG_TEXT("address", "127.0.0.1:2379"),
			 LOG_INTEGER("less", -5), LOG_UNSIGNED("more", UINT64_MAX), LOG_ID("id", 0xabcdef12),
			 LOG_BOOL("yes", true), LOG_TIME("took", 1500000), LOG_TEXT("nothing", NULL),
			 LOG_WALL("since", 1790000000123456789u), LOG_ERRNO(-ENOENT));
	assert_int_equal(errno, EINTR);
	text = read_log();
	assert_int_equal(strncmp(text, "{\"level\":\"info\",\"ts\":\"", 22), 0);
	assert_int_equal(strcspn(text, "\n"), strlen(text) - 1);
	line = parse_line(text, strlen(text));
	assert_int_equal(sscanf(string_of(line, "ts"), "%4d-", &year), 1);
	assert_in_range(year, 2020, 2100);
	assert_int_equal(strlen(string_of(line, "ts")), 27);
	assert_int_equal(strncmp(string_of(line, "caller"), "base/test_log.c:", 16), 0);
	assert_string_equal(string_of(line, "msg"), "ready to serve client requests");
	assert_string_equal(string_of(line, "address"), "127.0.0.1:2379");
	assert_int_equal((int64_t) json_number_value(json_object_get(line, "less")), -5);
	assert_non_null(strstr(text, "\"more\":18446744073709551615,"));
	assert_string_equal(string_of(line, "id"), "abcdef12");
	assert_true(json_is_true(json_object_get(line, "yes")));
	assert_string_equal(string_of(line, "took"), "1.5ms");
	assert_string_equal(string_of(line, "nothing"), "");
	assert_string_equal(string_of(line, "since"), "2026-09-21T14:13:20.123456Z");
	assert_string_equal(string_of(line, "error"), "No such file or directory");
	assert_string_equal(string_of(line, "process"), "tester");
	assert_int_equal((int64_t) json_number_value(json_object_get(line, "pid")), getpid());
	json_decref(line);
	free(text);
}

static LogEvent
event_with(const char *message, const LogField *fields, int count)
{
	return (LogEvent){.level = LOG_WARN,
					  .wall_ns = 1790000000123456789u,
					  .file = "src/backend/base/utils/log.c",
					  .line = 7,
					  .message = message,
					  .process = "",
					  .fields = fields,
					  .count = count};
}

static void
times_agree_with_gmtime(void **state)
{
	char buffer[LOG_LINE_SIZE];
	LogEvent event = event_with("m", NULL, 0);

	(void) state;
	for (int i = 0; i < 20000; i++)
	{
		time_t seconds = i < 4000 ? (time_t) i * 86400 * 11 : (time_t) next_random(UINT32_MAX) * 3;
		struct tm tm;
		char want[64];

		event.wall_ns = (uint64_t) seconds * 1000000000u + 987654321u;
		(void) logline_json(buffer, &event);
		assert_non_null(gmtime_r(&seconds, &tm));
		(void) strftime(want, sizeof(want), "\"ts\":\"%Y-%m-%dT%H:%M:%S.987654Z\"", &tm);
		if (strncmp(buffer + 16, want, strlen(want)) != 0)
			fail_msg("%s is not %.40s", want, buffer + 16);
	}
}

/* Any bytes of any length give one line, one JSON object, and at most LOG_LINE_SIZE bytes. */
static void
any_text_gives_one_valid_line(void **state)
{
	static char long_text[3][6000];
	char buffer[LOG_LINE_SIZE];

	(void) state;
	for (int round = 0; round < 4000; round++)
	{
		LogField fields[3] = {LOG_TEXT("a", long_text[0]), LOG_TEXT("b", long_text[1]),
							  LOG_UNSIGNED("number", UINT64_MAX)};
		LogEvent event = event_with(long_text[2], fields, 3);
		size_t length;
		json_t *line;

		for (int i = 0; i < 3; i++)
		{
			uint32_t size = next_random(1u << next_random(13)) % 5999;
			uint32_t range = round % 3 == 0 ? 255 : 127;

			for (uint32_t k = 0; k < size; k++)
				long_text[i][k] = (char) (1 + next_random(range));
			long_text[i][size] = '\0';
		}
		if (round % 5 == 0)
			event.process = "walwriter";
		event.dropped = round % 7 == 0 ? 12345 : 0;
		length = logline_json(buffer, &event);
		assert_in_range(length, 1, LOG_LINE_SIZE);
		assert_int_equal(buffer[length - 1], '\n');
		assert_ptr_equal(memchr(buffer, '\n', length), buffer + length - 1);
		line = parse_line(buffer, length); /* [utils-2] */
		/* A short text is whole.  A line with a long one says that it was cut. */
		if (json_object_get(line, "truncated") == NULL)
			assert_non_null(json_object_get(line, "number"));
		else
			assert_true(strlen(long_text[0]) + strlen(long_text[1]) + strlen(long_text[2]) > 600);
		json_decref(line);

		length = logline_console(buffer, &event);
		assert_in_range(length, 1, LOG_LINE_SIZE);
		assert_ptr_equal(memchr(buffer, '\n', length), buffer + length - 1);
		line = parse_line((char *) memrchr(buffer, '\t', length) + 1,
						  length - (size_t) ((char *) memrchr(buffer, '\t', length) + 1 - buffer));
		json_decref(line);
	}
}

/* Around the length at which a line just fits, byte by byte. */
static void
lines_are_cut_at_every_length(void **state)
{
	static char text[5000];
	char buffer[LOG_LINE_SIZE];
	bool cut = false;

	(void) state;
	for (int size = 3800; size < 4100; size++)
	{
		LogField fields[3] = {LOG_TEXT("text", text), LOG_BOOL("flag", true),
							  LOG_TEXT("more", "\n")};
		LogEvent event = event_with("message", fields, 3);
		json_t *line;
		size_t length;

		memset(text, 'x', (size_t) size);
		text[size] = '\0';
		length = logline_json(buffer, &event);
		assert_in_range(length, 1, LOG_LINE_SIZE);
		line = parse_line(buffer, length);
		if (cut)
			assert_true(json_is_true(json_object_get(line, "truncated")));
		else
			cut = json_object_get(line, "truncated") != NULL;
		json_decref(line);
		for (int count = 0; count <= 3; count += 3)
		{
			event = event_with(text, fields + 1, count == 0 ? 0 : 2);
			length = logline_console(buffer, &event);
			assert_in_range(length, 1, LOG_LINE_SIZE);
			assert_int_equal(buffer[length - 1], '\n');
		}
	}
	assert_true(cut);
}

static void
bytes_are_escaped_as_etcd_does(void **state)
{
	char buffer[LOG_LINE_SIZE];
	LogField field =
		LOG_TEXT("t", "a\"b\\c\n\r\t\001\177<>&\303\251\xff\355\240\200\xf0\x9f\x98\x80\xc3");
	LogEvent event = event_with("m", &field, 1);

	(void) state;
	buffer[logline_json(buffer, &event)] = '\0';
	assert_non_null(strstr(buffer, "\"t\":\"a\\\"b\\\\c\\n\\r\\t\\u0001\177<>&\303\251\\ufffd"
								   "\\ufffd\\ufffd\\ufffd\xf0\x9f\x98\x80\\ufffd\"}\n"));
}

/* log_object() writes the audit log. */
static void
terminal_controls_are_escaped_in_every_format(void **state)
{
	static const char text[] =
		"\xc2\x80\xc2\x9f\xc2\xa0\xd8\x9c\xe2\x80\x8d\xe2\x80\x8e\xe2\x80\x8f"
		"\xe2\x80\xaa\xe2\x80\xae\xe2\x80\xaf\xe2\x81\xa6\xe2\x81\xa9";
	static const char escaped[] = "\\u0080\\u009f\xc2\xa0\\u061c\xe2\x80\x8d\\u200e\\u200f"
								  "\\u202a\\u202e\xe2\x80\xaf\\u2066\\u2069";
	LogField field = LOG_TEXT("t", text);
	LogEvent events[] = {event_with(text, NULL, 0), event_with("m", &field, 1)};
	char buffer[LOG_LINE_SIZE];

	(void) state;
	for (size_t i = 0; i < lengthof(events); i++)
	{
		buffer[logline_json(buffer, &events[i])] = '\0';
		assert_non_null(strstr(buffer, escaped));
		buffer[logline_console(buffer, &events[i])] = '\0';
		assert_non_null(strstr(buffer, escaped));
	}
	buffer[log_object(buffer, &field, 1)] = '\0';
	assert_non_null(strstr(buffer, escaped));
}

static void
a_name_stands_once_in_a_line(void **state)
{
	char buffer[LOG_LINE_SIZE];
	LogField fields[] = {LOG_INTEGER("pid", 3), LOG_TEXT("process", "other")};
	LogEvent event = event_with("m", fields, 2);

	(void) state;
	event.process = "raft";
	event.pid = 4;
	json_decref(parse_line(buffer, logline_json(buffer, &event)));
	assert_null(strstr(buffer, "raft"));
}

static void
console_lines_are_for_people(void **state)
{
	char buffer[LOG_LINE_SIZE];
	LogField fields[] = {LOG_TEXT("a", "b c"), LOG_INTEGER("n", 3)};
	LogEvent event = event_with("the message", fields, 2);

	(void) state;
	buffer[logline_console(buffer, &event)] = '\0';
	assert_string_equal(buffer, "2026-09-21T14:13:20.123456Z\twarn\tutils/log.c:7\tthe message\t"
								"{\"a\": \"b c\", \"n\": 3}\n");
	event.count = 0;
	buffer[logline_console(buffer, &event)] = '\0';
	assert_string_equal(buffer, "2026-09-21T14:13:20.123456Z\twarn\tutils/log.c:7\tthe message\n");
}

static void
outputs_and_levels_are_checked(void **state)
{
	char list[200];
	char *text;

	(void) state;
	assert_int_equal(log_open("loud", "json", "stderr"), RUSD_INVALID);
	assert_int_equal(log_open("info", "xml", "stderr"), RUSD_INVALID);
	assert_int_equal(log_open("info", "json", ""), RUSD_INVALID);
	assert_int_equal(log_open("info", "json", "stderr,"), RUSD_INVALID);
	assert_int_equal(
		log_open("info", "json", "stderr,stderr,stderr,stderr,stderr,stderr,stderr,stderr,stderr"),
		RUSD_INVALID);
	/* The old outputs are still used. */
	assert_int_equal(log_open("warn", "json", log_path), RUSD_OK);
	(void) snprintf(list, sizeof(list), "%s,/nonexistent/directory/log", log_path);
	assert_int_equal(log_open("debug", "json", list), RUSD_IO);
	log_info("too low");
	assert_int_equal(log_set_level("loud"), RUSD_INVALID);
	assert_int_equal(log_set_level("debug"), RUSD_OK);
	log_debug("low enough");
	text = read_log();
	assert_null(strstr(text, "too low"));
	assert_non_null(strstr(text, "low enough"));
	free(text);
}

static void
level_changes_in_all_processes(void **state)
{
	int go[2];
	int done[2];
	pid_t child;
	int status;
	char byte;

	(void) state;
	assert_int_equal(log_open("info", "json", log_path), RUSD_OK);
	assert_int_equal(pipe(go), 0);
	assert_int_equal(pipe(done), 0);
	child = fork();
	if (child == 0)
	{
		bool before = log_enabled(LOG_DEBUG);

		if (write(done[1], "x", 1) != 1 || read(go[0], &byte, 1) != 1)
			_exit(9);
		_exit(before ? 1 : log_enabled(LOG_DEBUG) ? 0 : 2);
	}
	assert_int_equal(read(done[0], &byte, 1), 1);
	assert_int_equal(log_set_level("debug"), RUSD_OK);
	assert_int_equal(write(go[1], "x", 1), 1);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	for (int i = 0; i < 2; i++)
	{
		(void) close(go[i]);
		(void) close(done[i]);
	}
}

/* ---- messages that repeat themselves ---- */

static void
repeated_messages_are_left_out(void **state)
{
	static LogLimits limits;
	char message[LOG_LIMIT_SHOWN];
	uint64_t now = LOG_LIMIT_PAUSE_NS * 1000;
	uint32_t at = 0;
	int passed = 0;

	(void) state;
	for (int i = 0; i < 10 * LOG_LIMIT_BURST; i++)
		passed += log_limit_passes(&limits, "a mistake", now + (uint64_t) i);
	assert_int_equal(passed, LOG_LIMIT_BURST); /* [utils-8] */
	assert_true(log_limit_passes(&limits, "another one", now));
	/* In the long run one message passes in each pause. */
	for (passed = 0; passed < 50; passed++)
	{
		now += LOG_LIMIT_PAUSE_NS;
		assert_true(log_limit_passes(&limits, "a mistake", now + 1000));
		assert_false(log_limit_passes(&limits, "a mistake", now + 1000));
	}
	assert_int_equal(log_limit_take(&limits, LOG_COUNT_LEFT_OUT, &at, message),
					 9 * LOG_LIMIT_BURST + 50);
	assert_string_equal(message, "a mistake");
	assert_int_equal(log_limit_take(&limits, LOG_COUNT_LEFT_OUT, &at, message), 0);
	at = 0;
	assert_int_equal(log_limit_take(&limits, LOG_COUNT_LEFT_OUT, &at, message), 0);
	/* A message that was not used for long may come many times again. */
	now += 2 * LOG_LIMIT_BURST * LOG_LIMIT_PAUSE_NS;
	for (int i = 0; i < LOG_LIMIT_BURST; i++)
		assert_true(log_limit_passes(&limits, "a mistake", now));
}

/*
 * A process is killed after it has taken a place in the table, and before it has written its
 * message there.
 */
static void
message_of_a_killed_process_is_told(void **state)
{
	static LogLimits limits;
	char message[LOG_LIMIT_SHOWN];
	uint32_t at = 0;

	(void) state;
	assert_true(log_limit_passes(&limits, "a mistake", 1));
	for (int i = 0; i < LOG_LIMIT_MESSAGES; i++)
		limits.messages[i].message[0] = '\0';
	while (log_limit_passes(&limits, "a mistake", 1))
		;
	assert_int_equal(log_limit_take(&limits, LOG_COUNT_LEFT_OUT, &at, message), 1);
	assert_string_equal(message, "a mistake");
}

/* If the table is full, a new message shares a place with another one, and is still limited. */
static void
more_messages_than_places(void **state)
{
	static LogLimits limits;
	int passed = 0;

	(void) state;
	for (int i = 0; i < 2 * LOG_LIMIT_MESSAGES; i++)
	{
		char message[32];

		(void) snprintf(message, sizeof(message), "message %d", i);
		assert_true(log_limit_passes(&limits, message, 1));
	}
	for (int i = 0; i < 1000; i++)
		passed += log_limit_passes(&limits, "one more", 1);
	assert_in_range(passed, 1, LOG_LIMIT_BURST);
}

/* ---- the log and a reader that does not read ---- */

/* Lets fd take the place of stderr while the log is opened.  Both are restored at the end. */
static int saved_stderr = -1;

static void
log_to(int fd)
{
	saved_stderr = dup(STDERR_FILENO);
	assert_true(saved_stderr >= 0);
	assert_true(dup2(fd, STDERR_FILENO) >= 0);
	assert_int_equal(log_open("info", "json", "default"), RUSD_OK);
	log_set_process("tester");
}

static void
log_back(void)
{
	assert_true(dup2(saved_stderr, STDERR_FILENO) >= 0);
	(void) close(saved_stderr);
	log_set_nonblocking(false);
	assert_int_equal(log_open("info", "json", "default"), RUSD_OK);
}

static void
full_output_does_not_block(int reader, int writer)
{
	char buffer[LOG_LINE_SIZE * 4];
	uint64_t lost;
	int lines = 0;
	ssize_t got;
	bool told = false;

	log_to(writer);
	log_set_nonblocking(true);
	while (log_dropped() < 10)
		log_info("a line that nobody reads", LOG_INTEGER("n", lines++));
	lost = log_dropped();
	/* Other processes share stderr, so the log must not change its flags. */
	assert_int_equal(fcntl(writer, F_GETFL) & O_NONBLOCK, 0); /* [utils-3] */
	assert_true(fcntl(reader, F_SETFL, O_NONBLOCK) == 0);
	while ((got = read(reader, buffer, sizeof(buffer))) > 0)
		;
	assert_int_equal(log_dropped(), lost);
	log_info("again");
	assert_int_equal(log_dropped(), 0);
	got = read(reader, buffer, sizeof(buffer));
	assert_true(got > 0);
	{
		json_t *line = parse_line(buffer, (size_t) got);

		told =
			(int64_t) json_number_value(json_object_get(line, "dropped-lines")) == (int64_t) lost;
		json_decref(line);
	}
	assert_true(told);
	log_back();
}

static void
full_pipe_does_not_block(void **state)
{
	int ends[2];

	(void) state;
	assert_int_equal(pipe(ends), 0);
	full_output_does_not_block(ends[0], ends[1]);
	(void) close(ends[0]);
	(void) close(ends[1]);
}

static void
full_socket_does_not_block(void **state)
{
	int ends[2];

	(void) state;
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
	full_output_does_not_block(ends[0], ends[1]);
	(void) close(ends[0]);
	(void) close(ends[1]);
}

/* If nobody reads the log, a backend waits once, not for each line. */
static void
a_stuck_reader_is_waited_for_once(void **state)
{
	char buffer[LOG_LINE_SIZE * 4];
	int ends[2];

	(void) state;
	assert_int_equal(pipe2(ends, O_NONBLOCK), 0);
	log_to(ends[1]);
	waits = 0;
	while (log_dropped() < 10)
		log_info("a line that nobody reads");
	assert_int_equal(waits, 1);
	while (read(ends[0], buffer, sizeof(buffer)) > 0)
		;
	while (log_dropped() == 10 || log_dropped() == 0)
		log_info("and then nobody again");
	assert_int_equal(waits, 2);
	log_back();
	(void) close(ends[0]);
	(void) close(ends[1]);
}

/*
 * Four processes write into one pipe, and some of them do not wait for room.  Each line must arrive
 * whole.
 */
static void
lines_of_processes_do_not_mix(void **state)
{
	enum
	{
		PROCESSES = 4,
		LINES = 300
	};
	char *text = malloc(PROCESSES * LINES * LOG_LINE_SIZE);
	size_t used = 0;
	int ends[2];
	int seen = 0;
	ssize_t got;

	(void) state;
	assert_non_null(text);
	assert_int_equal(pipe(ends), 0);
	log_to(ends[1]);
	for (int p = 0; p < PROCESSES; p++)
	{
		if (fork() == 0)
		{
			static char filler[3900];

			(void) close(ends[0]);
			log_set_process("writer");
			log_set_nonblocking(p == 0);
			for (int i = 0; i < LINES; i++)
			{
				memset(filler, 'a' + p, sizeof(filler) - 1);
				filler[(i * 677 + p) % 3899] = '\0';
				log_info("line", LOG_TEXT("filler", filler));
			}
			_exit(0);
		}
	}
	log_back();
	(void) close(ends[1]);
	while ((got = read(ends[0], text + used, PROCESSES * LINES * LOG_LINE_SIZE - used)) > 0)
		used += (size_t) got;
	for (char *line = text; line < text + used;)
	{
		char *end = memchr(line, '\n', (size_t) (text + used - line));
		json_t *object;

		assert_non_null(end);
		object = parse_line(line, (size_t) (end - line));
		assert_string_equal(string_of(object, "msg"), "line"); /* [utils-1] */
		json_decref(object);
		seen++;
		line = end + 1;
	}
	/* All lines of the processes that wait must have arrived. */
	assert_in_range(seen, (PROCESSES - 1) * LINES, PROCESSES * LINES);
	for (int p = 0; p < PROCESSES; p++)
		assert_true(wait(NULL) > 0);
	(void) close(ends[0]);
	free(text);
}

/* ---- ends of a process ---- */

static void
child_ends(int what, int want_exit, int want_signal, const char *want_text)
{
	pid_t child;
	int status;
	char *text;

	assert_int_equal(log_open("info", "json", log_path), RUSD_OK);
	child = fork();
	if (child == 0)
	{
		if (what == 0)
			check_failed("1 > 2", "some/file.c", 77);
		if (what == 1)
			log_stop("the disk is gone", LOG_ERRNO(EIO));
		if (what == 2)
			log_at(LOG_FATAL, "cannot go on");
		if (what == 3)
			log_at(LOG_PANIC, "must not go on");
		_exit(99);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	if (want_signal != 0)
		assert_true(WIFSIGNALED(status) && WTERMSIG(status) == want_signal);
	else
		assert_true(WIFEXITED(status) && WEXITSTATUS(status) == want_exit);
	text = read_log();
	assert_non_null(strstr(text, want_text));
	free(text);
}

static void
processes_end_as_they_say(void **state)
{
	(void) state;
	child_ends(0, 0, SIGABRT,
			   "\"caller\":\"some/file.c:77\",\"msg\":\"check failed\",\"condition\":\"1 > 2\"");
	child_ends(1, EXIT_STOP, 0, "\"msg\":\"the disk is gone\",\"error\":\"Input/output error\"");
	child_ends(2, 99, 0, "{\"level\":\"fatal\"");
	child_ends(3, 0, SIGABRT, "{\"level\":\"panic\"");
}

#define log_test(function) cmocka_unit_test_setup_teardown(function, open_log_file, remove_log_file)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		log_test(line_has_the_shape_of_etcd),
		cmocka_unit_test(times_agree_with_gmtime),
		cmocka_unit_test(any_text_gives_one_valid_line),
		cmocka_unit_test(lines_are_cut_at_every_length),
		cmocka_unit_test(bytes_are_escaped_as_etcd_does),
		cmocka_unit_test(terminal_controls_are_escaped_in_every_format),
		cmocka_unit_test(a_name_stands_once_in_a_line),
		cmocka_unit_test(console_lines_are_for_people),
		log_test(outputs_and_levels_are_checked),
		log_test(level_changes_in_all_processes),
		cmocka_unit_test(repeated_messages_are_left_out),
		cmocka_unit_test(message_of_a_killed_process_is_told),
		cmocka_unit_test(more_messages_than_places),
		cmocka_unit_test(full_pipe_does_not_block),
		cmocka_unit_test(full_socket_does_not_block),
		cmocka_unit_test(a_stuck_reader_is_waited_for_once),
		cmocka_unit_test(lines_of_processes_do_not_mix),
		log_test(processes_end_as_they_say),
	};

	return cmocka_run_group_tests_name("log", tests, NULL, NULL);
}

/*
 * logline.c
 *	  Builds one line of the log: JSON as etcd's logger writes it, or its console form.
 *
 * Runs in any process.  Allocates no memory, makes no system call, and takes no lock.  Times are
 * UTC, because localtime() would take a lock.  A JSON line is always one valid object in UTF-8,
 * whatever bytes a text has.
 *
 * src/backend/base/utils/logline.c
 */
#include "rusd.h"

#include <stdarg.h>

#include "base/utils/units.h"
#include "base/utils/utf8.h"
#include "logline.h"

const char *const logline_levels[] = {"debug", "info", "warn", "error", "panic", "fatal"};

/* A line that is being built.  `full` is set when something had no room before `limit`. */
typedef struct Line
{
	char *next;
	char *limit;
	bool full;
	bool spaced; /* for the console: put a blank after ':' and ',' */
	bool first;  /* the next field is the first one and needs no comma */
	/* whether there was room for the opening quote of the latest text; if not, its field goes */
	bool value;
} Line;

/* Room after `limit` for the closing quote, the field "truncated", the brace and the newline. */
#define LINE_RESERVE 32

static void
logline_put(Line *line, const char *text, size_t length)
{
	/* The difference is negative if put_quoted() has written its quote after the limit. */
	if (line->full || (ptrdiff_t) length > line->limit - line->next)
	{
		line->full = true;
		return;
	}
	memcpy(line->next, text, length);
	line->next += length;
}

static void
logline_put_text(Line *line, const char *text)
{
	logline_put(line, text, strlen(text));
}

/* Writes a number in decimal, with zeros before it up to this many digits. */
static void
put_digits(Line *line, uint64_t number, int digits)
{
	char buffer[20];
	char *at = buffer + sizeof(buffer);

	for (; number > 0 || digits > 0; number /= 10, digits--)
		*--at = (char) ('0' + number % 10);
	logline_put(line, at, (size_t) (buffer + sizeof(buffer) - at));
}

printf_like(2, 3) static void put_format(Line *line, const char *format, ...)
{
	char buffer[64];
	va_list args;

	va_start(args, format);
	(void) vsnprintf(buffer, sizeof(buffer), format, args);
	va_end(args);
	logline_put_text(line, buffer);
}

/* Writes a character, escaped for JSON and for terminals.  Returns its length in the text. */
static size_t
put_character(Line *line, const uint8_t *p)
{
	Bytes rest = {p, strnlen((const char *) p, 4)};
	size_t size = utf8_length(p, rest.length);
	char escaped[UTF8_JSON_BYTES];
	size_t length = utf8_take_json(&rest, false, escaped);

	if (size > 1 && utf8_is_unprintable(p, size))
		length = (size_t) snprintf(escaped, sizeof(escaped), "\\u%04x",
								   (uint16_t) utf8_code_point(p, size));
	logline_put(line, escaped, length);
	return (size_t) (rest.data - p);
}

/* The bytes that need no escape in a text. */
static const bool is_plain[256] = {
	[' '] = true, ['!'] = true, ['#' ... '['] = true, [']' ... 0x7f] = true};

/* A text may be cut, but LINE_RESERVE always has room for the closing quote. */
static void
put_quoted(Line *line, const char *text)
{
	if (text == NULL)
		text = "";
	logline_put(line, "\"", 1);
	line->value = !line->full;
	if (line->full)
		return;
	for (const uint8_t *p = (const uint8_t *) text; *p != '\0' && !line->full;)
	{
		/* Copy all bytes up to the next special one at once. */
		size_t run = 0;

		while (is_plain[p[run]])
			run++;
		run = Min(run, (size_t) (line->limit - line->next) + 1);
		if (run > (size_t) (line->limit - line->next))
		{
			logline_put(line, (const char *) p, run - 1);
			line->full = true;
		}
		else if (run > 0)
		{
			logline_put(line, (const char *) p, run);
			p += run;
		}
		else
			p += put_character(line, p);
	}
	*line->next++ = '"';
}

/* Names are constants of the program, so they need no escapes. */
static void
put_name(Line *line, const char *name)
{
	if (!line->first)
		logline_put_text(line, line->spaced ? ", " : ",");
	line->first = false;
	logline_put(line, "\"", 1);
	logline_put_text(line, name);
	logline_put_text(line, line->spaced ? "\": " : "\":");
}

/* 146097 days are 400 years.  A year begins in March here, so that the leap day comes last. */
static void
put_time(Line *line, uint64_t wall_ns)
{
	uint64_t seconds = wall_ns / 1000000000u;
	unsigned micros = (unsigned) (wall_ns % 1000000000u / 1000u);
	unsigned day_second = (unsigned) (seconds % 86400);
	unsigned days = (unsigned) (seconds / 86400) + 719468; /* days since 0000-03-01 */
	unsigned era = days / 146097;
	unsigned day_of_era = days % 146097;
	unsigned year =
		(day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
	unsigned day_of_year = day_of_era - (365 * year + year / 4 - year / 100);
	unsigned shifted = (5 * day_of_year + 2) / 153; /* month, March is 0 */
	unsigned day = day_of_year - (153 * shifted + 2) / 5 + 1;
	unsigned month = shifted < 10 ? shifted + 3 : shifted - 9;
	const unsigned pairs[] = {(year + era * 400 + (month <= 2)) / 100 % 100,
							  (year + era * 400 + (month <= 2)) % 100,
							  month,
							  day,
							  day_second / 3600,
							  day_second / 60 % 60,
							  day_second % 60,
							  micros / 10000,
							  micros / 100 % 100,
							  micros % 100};
	static const uint8_t places[] = {0, 2, 5, 8, 11, 14, 17, 20, 22, 24};
	char text[] = "0000-00-00T00:00:00.000000Z";

	for (size_t i = 0; i < lengthof(places); i++)
	{
		text[places[i]] = (char) ('0' + pairs[i] / 10);
		text[places[i] + 1] = (char) ('0' + pairs[i] % 10);
	}
	logline_put(line, text, sizeof(text) - 1);
}

static void
put_field(Line *line, const LogField *field)
{
	char text[UNITS_TEXT_SIZE];
	Line before = *line;

	if (line->full)
		return;
	put_name(line, field->name);
	switch (field->type)
	{
		case LOG_FIELD_TEXT:
			put_quoted(line, field->text);
			break;
		case LOG_FIELD_INT:
			if (field->number < 0)
				logline_put(line, "-", 1);
			put_digits(line,
					   field->number < 0 ? 0 - (uint64_t) field->number : (uint64_t) field->number,
					   1);
			break;
		case LOG_FIELD_UINT:
			put_digits(line, (uint64_t) field->number, 1);
			break;
		case LOG_FIELD_HEX:
			put_format(line, "\"%" PRIx64 "\"", (uint64_t) field->number);
			break;
		case LOG_FIELD_BOOL:
			logline_put_text(line, field->number ? "true" : "false");
			break;
		case LOG_FIELD_DURATION:
			put_quoted(line, duration_format(text, field->number));
			break;
		case LOG_FIELD_WALL:
			logline_put_text(line, "\"");
			put_time(line, (uint64_t) field->number);
			logline_put_text(line, "\"");
			break;
	}
	/*
	 * A text that was cut after its opening quote is still valid JSON, so its field stays.  Any
	 * other field that is incomplete is removed.
	 */
	if (line->full && (field->type != LOG_FIELD_TEXT || !line->value))
	{
		*line = before;
		line->full = true;
	}
}

/* Writes the last two parts of the path and the line number, as etcd's log does. */
static void
put_caller(Line *line, const char *file, int number)
{
	const char *from = strrchr(file, '/');

	while (from != NULL && from > file && from[-1] != '/')
		from--;
	put_format(line, "%.40s:%d", from == NULL ? file : from, number);
}

/* No name may be in a JSON object twice, because readers differ in which one counts. */
static bool
has_field(const LogEvent *event, const char *name)
{
	for (int i = 0; i < event->count; i++)
	{
		if (strcmp(event->fields[i].name, name) == 0)
			return true;
	}
	return false;
}

static void
put_fields(Line *line, const LogEvent *event)
{
	if (event->dropped > 0)
		put_field(line, &LOG_UNSIGNED("dropped-lines", event->dropped));
	for (int i = 0; i < event->count; i++)
		put_field(line, &event->fields[i]);
	if (event->process[0] == '\0')
		return;
	if (!has_field(event, "process"))
		put_field(line, &LOG_TEXT("process", event->process));
	if (!has_field(event, "pid"))
		put_field(line, &LOG_INTEGER("pid", event->pid));
}

/* LINE_RESERVE bytes were kept free for the end of the line. */
static size_t
logline_finish(Line *line, const char *buffer, const char *end)
{
	bool cut = line->full;

	line->full = false;
	line->limit += LINE_RESERVE - 1;
	if (cut)
		put_field(line, &LOG_BOOL("truncated", true));
	logline_put_text(line, end);
	return (size_t) (line->next - buffer);
}

size_t
logline_json(char buffer[LOG_LINE_SIZE], const LogEvent *event)
{
	Line line = {.next = buffer, .limit = buffer + LOG_LINE_SIZE - LINE_RESERVE};

	logline_put_text(&line, "{\"level\":\"");
	logline_put_text(&line, logline_levels[event->level]);
	logline_put_text(&line, "\",\"ts\":\"");
	put_time(&line, event->wall_ns);
	logline_put_text(&line, "\",\"caller\":\"");
	put_caller(&line, event->file, event->line);
	logline_put_text(&line, "\",\"msg\":");
	put_quoted(&line, event->message);
	put_fields(&line, event);
	return logline_finish(&line, buffer, "}\n");
}

size_t
log_object(char buffer[LOG_LINE_SIZE], const LogField *fields, int count)
{
	Line line = {.next = buffer, .limit = buffer + LOG_LINE_SIZE - LINE_RESERVE, .first = true};

	logline_put_text(&line, "{");
	for (int i = 0; i < count; i++)
		put_field(&line, &fields[i]);
	return logline_finish(&line, buffer, "}\n");
}

size_t
logline_console(char buffer[LOG_LINE_SIZE], const LogEvent *event)
{
	Line line = {.next = buffer, .limit = buffer + LOG_LINE_SIZE - LINE_RESERVE, .spaced = true};

	put_time(&line, event->wall_ns);
	logline_put_text(&line, "\t");
	logline_put_text(&line, logline_levels[event->level]);
	logline_put_text(&line, "\t");
	put_caller(&line, event->file, event->line);
	logline_put_text(&line, "\t");
	for (const uint8_t *p = (const uint8_t *) event->message; *p != '\0' && !line.full;)
		p += put_character(&line, p);
	if (event->count == 0 && event->process[0] == '\0' && event->dropped == 0 && !line.full)
		return logline_finish(&line, buffer, "\n");
	line.first = true;
	if (line.full)
	{
		line.full = false; /* the message was cut, but the field "truncated" still has room */
		line.limit += 2;
		logline_put_text(&line, "\t{");
		line.full = true;
		line.limit -= 2;
		return logline_finish(&line, buffer, "}\n");
	}
	logline_put_text(&line, "\t{");
	put_fields(&line, event);
	return logline_finish(&line, buffer, "}\n");
}

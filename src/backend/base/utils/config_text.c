/*
 * config_text.c
 *	  Reads text files, and finds characters in them that look right to people but are wrong.
 *
 * Editors put byte order marks, other line ends, curly quotes and long dashes into files.  Programs
 * that read a file of variables may leave quotes and carriage returns in the values.
 *
 * src/backend/base/utils/config_text.c
 */
#include "rusd.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdarg.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/utils/arena.h"
#include "base/utils/log.h"
#include "base/utils/utf8.h"
#include "config_int.h"

#define BYTE_ORDER_MARK 0xfeff
#define REPLACEMENT 0xfffd /* stands for bytes that are not a character */

/* ---- files ---- */

/* Reads one byte more than TEXT_FILE_MAX if there is one.  Returns why it failed, or NULL. */
static const char *
read_bytes(int file, bool may_block, char *bytes, size_t *length)
{
	struct stat about;
	ssize_t got;

	if (!may_block && (fstat(file, &about) != 0 || !S_ISREG(about.st_mode)))
		return "it is not a regular file";
	while ((got = read(file, bytes + *length, TEXT_FILE_MAX + 1 - *length)) != 0)
	{
		if (got > 0)
			*length += (size_t) got;
		else if (errno != EINTR)
			return strerror(errno);
	}
	return NULL;
}

char *
text_read(const char *path, bool may_block, size_t *length, char error[TEXT_ERROR_SIZE])
{
	int file = open(path, O_RDONLY | O_NOCTTY | O_CLOEXEC | (may_block ? 0 : O_NONBLOCK));
	const char *why;
	char *bytes;

	*length = 0;
	if (file < 0)
	{
		(void) snprintf(error, TEXT_ERROR_SIZE, "could not open %.700s: %s", path, strerror(errno));
		return NULL;
	}
	bytes = malloc(TEXT_FILE_MAX + 1);
	why = bytes != NULL ? read_bytes(file, may_block, bytes, length) : "out of memory";
	(void) close(file);
	if (why == NULL && *length <= TEXT_FILE_MAX)
	{
		bytes[*length] = '\0';
		return bytes;
	}
	if (why != NULL)
		(void) snprintf(error, TEXT_ERROR_SIZE, "%.700s: could not be read: %s", path, why);
	else
		(void) snprintf(error, TEXT_ERROR_SIZE, "%.700s: file is larger than %d bytes", path,
						TEXT_FILE_MAX);
	free(bytes);
	return NULL;
}

/* ---- NAME=VALUE lines ---- */

char *
text_read_lines(const char *path, bool may_block, char error[TEXT_ERROR_SIZE])
{
	size_t length;
	char *text = text_read(path, may_block, &length, error);

	/* A NUL would end the text.  Like other control bytes, it becomes one that only comments allow. */
	for (size_t i = 0; text != NULL && i < length; i++)
		if (text[i] == '\r')
			text[i] = text[i + 1] == '\n' ? ' ' : '\n';
		else if (iscntrl((unsigned char) text[i]) && text[i] != '\t' && text[i] != '\n')
			text[i] = '\xff';
	return text;
}

char *
trim_in_place(char *text)
{
	size_t length = strlen(text);

	while (length > 0 && isspace((unsigned char) text[length - 1]))
		length--;
	text[length] = '\0';
	return text + strspn(text, " \t\n\v\f\r");
}

static char *
unquote_in_place(char *text)
{
	char *closing = *text == '"' || *text == '\'' ? strchr(text + 1, *text) : NULL;

	if (closing == NULL || closing[1] != '\0')
		return text;
	*closing = '\0';
	return text + 1;
}

char *
text_next_line(char **rest)
{
	char *line = strsep(rest, "\n");
	bool in_name = false, in_value = false;

	if (line == NULL)
		return NULL;
	/* On any line, because files may have been concatenated. */
	while (strncmp(line, "\ufeff", strlen("\ufeff")) == 0)
		line += strlen("\ufeff");
	/* As in YAML, '#' begins a comment only after a space.  But a member may be named "node #1". */
	for (char *at = line; *at != '\0'; at++)
	{
		if (*at == '#' && !in_name && (at == line || isblank((unsigned char) at[-1])))
		{
			*at = '\0';
			break;
		}
		if (*at == '=' || *at == ',')
			in_value = *at == '=';
		if (!isblank((unsigned char) *at))
			in_name = !in_value && *at != ',';
	}
	return trim_in_place(line);
}

bool
text_split_pair(char *pair, char **name, char **value, char error[TEXT_ERROR_SIZE])
{
	static const char *const foreign[] = {"#", ";", "//", "- ", "\"", "'"};
	char buffer[ODDITY_SIZE];
	const char *odd = text_damage(pair);

	*name = trim_in_place(strsep(&pair, "="));
	*value = pair != NULL ? unquote_in_place(trim_in_place(pair)) : NULL;
	if (odd == NULL)
		odd = *value == NULL ? text_oddity(*name, strlen(*name), buffer)
							 : text_edge_fault(*name, strlen(*name), buffer);
	if (odd == NULL && *value != NULL)
		odd = text_oddity(*value, strlen(*value), buffer);
	for (size_t i = 0; odd == NULL && i < lengthof(foreign); i++)
		if (strncmp(*name, foreign[i], strlen(foreign[i])) == 0)
			odd = "punctuation before the name (a comment line starts with #)";
	if (odd == NULL && *value != NULL)
		return true;
	/* Shows only the first word, because the rest may be a password. */
	(void) snprintf(error, TEXT_ERROR_SIZE, "expected name=value: %.*s%s%s",
					(int) Min(strcspn(*name, " \t"), 200), *name, odd != NULL ? "; found " : "",
					odd != NULL ? odd : "");
	return false;
}

/* ---- characters that nobody can have meant ---- */

typedef struct Oddity
{
	uint32_t first;
	uint32_t last;
	bool edge; /* a value that begins or ends with it must be a mistake */
	const char *name;
} Oddity;

static const Oddity oddities[] = {
	{0x00a0, 0x00a0, true, "a no-break space"},
	{0x00ab, 0x00ab, true, "a typographic quote"},
	{0x00bb, 0x00bb, true, "a typographic quote"},
	{0x2000, 0x200a, true, "a typographic space"},
	{0x200b, 0x200f, true, "an invisible character"},
	{0x2010, 0x2015, false, "a typographic dash"},
	{0x2018, 0x201f, true, "a typographic quote"},
	{0x202f, 0x202f, true, "a no-break space"},
	{0x2039, 0x203a, true, "a typographic quote"},
	{0x2060, 0x2060, true, "an invisible character"},
	{0x2212, 0x2212, false, "a typographic dash"},
	{0x3000, 0x3000, true, "a full-width space"},
	{BYTE_ORDER_MARK, BYTE_ORDER_MARK, true, "an invisible character"},
	{0xff01, 0xff5e, false, "a full-width character"},
};

static uint32_t
take_character(Bytes *text)
{
	size_t size = utf8_length(text->data, text->length);
	uint32_t code = size > 0 ? utf8_code_point(text->data, size) : REPLACEMENT;

	bytes_skip(text, Max(size, (size_t) 1));
	return code;
}

/* Returns NULL if the character is not in `oddities`. */
static const char *
describe(uint32_t code, bool edge_only, char name[ODDITY_SIZE])
{
	for (const Oddity *oddity = oddities; oddity < oddities + lengthof(oddities); oddity++)
	{
		if (code < oddity->first || code > oddity->last || (edge_only && !oddity->edge))
			continue;
		(void) snprintf(name, ODDITY_SIZE, "%s (U+%04X) instead of a plain one", oddity->name,
						code);
		return name;
	}
	return NULL;
}

const char *
text_oddity(const char *text, size_t length, char name[ODDITY_SIZE])
{
	for (Bytes rest = {(const uint8_t *) text, length}; rest.length > 0;)
	{
		uint32_t code = take_character(&rest);

		if (describe(code, false, name) != NULL)
			return name;
		if (code == '\r')
			return "a carriage return (save the file with Unix line endings)";
		if (code == REPLACEMENT)
			return text_damage(text);
	}
	return NULL;
}

const char *
text_damage(const char *text)
{
	/* An editor saves U+FFFD for the bytes that it could not read. */
	return utf8_is_valid((const uint8_t *) text, strlen(text)) && strstr(text, "\ufffd") == NULL
			   ? NULL
			   : "an invalid UTF-8 byte (save the file as UTF-8)";
}

const char *
text_edge_fault(const char *value, size_t length, char name[ODDITY_SIZE])
{
	for (Bytes rest = {(const uint8_t *) value, length}; rest.length > 0;)
	{
		bool is_first = rest.length == length;
		uint32_t code = take_character(&rest);

		if ((is_first || rest.length == 0) && describe(code, true, name) != NULL)
			return name;
	}
	return NULL;
}

static bool
is_invisible(uint32_t code)
{
	return code <= ' ' || code == 0xa0 || (code >= 0x2000 && code <= 0x200f) || code == 0x202f ||
		   code == 0x2060 || code == 0x3000 || code == BYTE_ORDER_MARK;
}

bool
text_has_stray_space(const void *secret, size_t length)
{
	Bytes rest = {secret, length};
	bool is_stray = false;

	while (rest.length > 0 &&
		   (rest.data[rest.length - 1] == '\n' || rest.data[rest.length - 1] == '\r'))
		rest.length--;
	while (rest.length > 0)
	{
		bool is_first = rest.data == secret;
		uint32_t code = take_character(&rest);

		/* A binary secret may begin or end with any byte. */
		if (code == REPLACEMENT)
			return false;
		is_stray |= (is_first || rest.length == 0) && is_invisible(code);
	}
	return is_stray;
}

void
text_check_secret(const char *source, const void *secret, size_t length)
{
	if (text_has_stray_space(secret, length))
		log_warn("a secret begins or ends with a space or invisible character: using it unchanged",
				 LOG_TEXT("source", source));
}

const char *
text_unwrap(const char *value)
{
	size_t length;

	while (isspace((unsigned char) *value))
		value++;
	length = strlen(value);
	while (length > 0 && isspace((unsigned char) value[length - 1]))
		length--;
	/* A command like "/my tools/copy" "%p" has two pairs of quotes, and needs both. */
	if (length > 1 && (value[0] == '"' || value[0] == '\'') &&
		memchr(value + 1, value[0], length - 1) == value + length - 1)
	{
		value++;
		length -= 2;
	}
	return value[length] == '\0' ? value : config_keep_formatted("%.*s", (int) length, value);
}

static char *
keep(size_t size)
{
	static Arena kept;
	char *memory = arena_alloc(&kept, size);

	Check(memory != NULL);
	return memory;
}

const char *
config_keep_text(const char *text)
{
	size_t size = strlen(text) + 1;

	return memcpy(keep(size), text, size);
}

const char *
config_keep_formatted(const char *format, ...)
{
	va_list args;
	size_t size;
	char *text;

	va_start(args, format);
	size = (size_t) vsnprintf(NULL, 0, format, args) + 1;
	va_end(args);
	text = keep(size);
	va_start(args, format);
	(void) vsnprintf(text, size, format, args);
	va_end(args);
	return text;
}

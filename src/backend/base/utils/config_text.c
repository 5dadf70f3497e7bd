/*
 * config_text.c
 *	  Decodes text files, and finds characters in them that look right to people but are wrong.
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

/* ---- any encoding into UTF-8 ---- */

typedef struct Source
{
	const uint8_t *at;
	const uint8_t *end;
	int high; /* for UTF-16: which byte of each pair is the high one, 0 or 1; for UTF-8: -1 */
} Source;

static uint32_t
next_utf8(Source *source)
{
	/*
	 * least[n] is the smallest code that needs n more bytes after the first byte.  It is an error
	 * to write a smaller code with so many bytes.
	 */
	static const uint32_t least[] = {0, 0x80, 0x800, 0x10000};
	uint8_t first = *source->at++;
	int more = first < 0x80 ? 0 : first >= 0xf0 ? 3 : first >= 0xe0 ? 2 : 1;
	uint32_t code = more == 0 ? first : first & (0x3fU >> more);

	if ((first >= 0x80 && first < 0xc2) || first > 0xf4 || source->end - source->at < more)
		return REPLACEMENT;
	for (int i = 0; i < more; i++)
	{
		if ((source->at[i] & 0xc0) != 0x80)
			return REPLACEMENT;
		code = code << 6 | (source->at[i] & 0x3f);
	}
	if (code < least[more])
		return REPLACEMENT;
	source->at += more;
	return code;
}

static uint32_t
next_utf16(Source *source)
{
	uint32_t units[2] = {0};
	ssize_t left = source->end - source->at;

	if (left < 2)
	{
		source->at = source->end;
		return REPLACEMENT;
	}
	for (int i = 0; i < 2 && left >= 2 * (i + 1); i++)
		units[i] =
			(uint32_t) source->at[2 * i + source->high] << 8 | source->at[2 * i + 1 - source->high];
	source->at += 2;
	if (units[0] < 0xd800 || units[0] > 0xdbff || left < 4)
		return units[0];
	if (units[1] < 0xdc00 || units[1] > 0xdfff)
		return REPLACEMENT;
	source->at += 2;
	return 0x10000 + ((units[0] - 0xd800) << 10) + (units[1] - 0xdc00);
}

size_t
text_decode(const char *bytes, size_t length, char *text)
{
	const uint8_t *b = (const uint8_t *) bytes;
	Source source = {.at = b, .end = b + length, .high = -1};
	char *out = text;
	bool returned = false;

	/*
	 * If there is no byte order mark, this assumes that the first character is ASCII.  In UTF-16, one
	 * of the two bytes of such a character is 0.
	 */
	if (length >= 2 && ((b[0] == 0xff && b[1] == 0xfe) || (b[0] != 0 && b[1] == 0)))
		source.high = 1;
	else if (length >= 2 && ((b[0] == 0xfe && b[1] == 0xff) || (b[0] == 0 && b[1] != 0)))
		source.high = 0;
	while (source.at < source.end)
	{
		uint32_t code = source.high < 0 ? next_utf8(&source) : next_utf16(&source);
		bool ends = code == '\n' && returned;

		returned = code == '\r';
		if (code == BYTE_ORDER_MARK || ends)
			continue;
		if (returned)
			code = '\n';
		/* Control characters, single surrogates, and codes that Unicode does not have are no text. */
		if ((code < 0x20 && code != '\t' && code != '\n') || (code >= 0x7f && code < 0xa0) ||
			(code >= 0xd800 && code < 0xe000) || code == 0xfffe || code == 0xffff ||
			code >= 0x110000)
			code = REPLACEMENT;
		out += utf8_put((uint8_t *) out, code);
	}
	*out = '\0';
	return (size_t) (out - text);
}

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
	char *bytes, *text = NULL;
	const char *why;
	size_t got = 0;

	if (file < 0)
	{
		(void) snprintf(error, TEXT_ERROR_SIZE, "could not open %.700s: %s", path, strerror(errno));
		return NULL;
	}
	bytes = malloc(TEXT_FILE_MAX + 1);
	why = bytes != NULL ? read_bytes(file, may_block, bytes, &got) : "out of memory";
	(void) close(file);
	if (why != NULL)
		(void) snprintf(error, TEXT_ERROR_SIZE, "%.700s: could not be read: %s", path, why);
	else if (got > TEXT_FILE_MAX)
		(void) snprintf(error, TEXT_ERROR_SIZE, "%.700s: file is larger than %d bytes", path,
						TEXT_FILE_MAX);
	else if ((text = malloc(TEXT_DECODED_MAX(got))) == NULL)
		(void) snprintf(error, TEXT_ERROR_SIZE, "%.700s: out of memory", path);
	else
		*length = text_decode(bytes, got, text);
	free(bytes);
	return text;
}

/* ---- NAME=VALUE lines ---- */

static char *
trim_in_place(char *text)
{
	size_t length = strlen(text);

	while (length > 0 && isblank((unsigned char) text[length - 1]))
		length--;
	text[length] = '\0';
	return text + strspn(text, " \t");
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
	{0xff01, 0xff5e, false, "a full-width character"},
};

/* Reads the next character.  Returns NULL if it is not in `oddities`. */
static const Oddity *
take_character(Source *at, uint32_t *code)
{
	*code = next_utf8(at);
	for (size_t i = 0; i < lengthof(oddities); i++)
	{
		if (*code >= oddities[i].first && *code <= oddities[i].last)
			return &oddities[i];
	}
	return NULL;
}

static const char *
describe(const Oddity *oddity, uint32_t code, char name[ODDITY_SIZE])
{
	(void) snprintf(name, ODDITY_SIZE, "%s (U+%04X) instead of a plain one", oddity->name, code);
	return name;
}

const char *
text_oddity(const char *text, size_t length, char name[ODDITY_SIZE])
{
	Source at = {.at = (const uint8_t *) text, .end = (const uint8_t *) text + length, .high = -1};
	uint32_t code;

	while (at.at < at.end)
	{
		const Oddity *oddity = take_character(&at, &code);

		if (oddity != NULL)
			return describe(oddity, code, name);
		if (code == '\r')
			return "a carriage return (save the file with Unix line endings)";
	}
	return text_damage(text);
}

const char *
text_damage(const char *text)
{
	char mark[5] = "";

	mark[utf8_put((uint8_t *) mark, REPLACEMENT)] = '\0';
	return strstr(text, mark) == NULL ? NULL : "an invalid UTF-8 byte (save the file as UTF-8)";
}

bool
text_is_utf8(const char *text)
{
	Source at = {
		.at = (const uint8_t *) text, .end = (const uint8_t *) text + strlen(text), .high = -1};

	while (at.at < at.end)
	{
		if (next_utf8(&at) == REPLACEMENT)
			return false;
	}
	return true;
}

const char *
text_edge_fault(const char *value, size_t length, char name[ODDITY_SIZE])
{
	const uint8_t *begin = (const uint8_t *) value;
	const uint8_t *last;
	uint32_t code;

	if (length == 0)
		return NULL;
	last = begin + length - 1;
	while (last > begin && (*last & 0xc0) == 0x80)
		last--;
	for (int i = 0; i < 2; i++)
	{
		Source at = {.at = i == 0 ? begin : last, .end = begin + length, .high = -1};
		const Oddity *oddity = take_character(&at, &code);

		if (oddity != NULL && oddity->edge)
			return describe(oddity, code, name);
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
	Source source = {.at = secret, .end = (const uint8_t *) secret + length, .high = -1};
	bool is_stray = false;

	while (source.end > source.at && (source.end[-1] == '\n' || source.end[-1] == '\r'))
		source.end--;
	while (source.at < source.end)
	{
		bool is_first = source.at == secret;
		uint32_t code = next_utf8(&source);

		/* A binary secret may begin or end with any byte. */
		if (code == REPLACEMENT)
			return false;
		is_stray |= (is_first || source.at == source.end) && is_invisible(code);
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

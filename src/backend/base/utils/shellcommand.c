/*
 * shellcommand.c
 *	  Formats the command lines that messages advise.
 *
 * src/backend/base/utils/shellcommand.c
 */
#include "rusd.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/utils/shellcommand.h"
#include "base/utils/utf8.h"

ShellCommand
shell_command(char *buffer, size_t size)
{
	buffer[0] = '\0';
	return (ShellCommand){.text = buffer, .size = size};
}

static printf_like(2, 0) void put_list(ShellCommand *command, const char *format, va_list arguments)
{
	size_t left = command->size - command->length;
	int length = vsnprintf(command->text + command->length, left, format, arguments);

	if (length < 0 || (size_t) length >= left)
		command->is_unusable = true;
	else
		command->length += (size_t) length;
}

static printf_like(2, 3) void put(ShellCommand *command, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	put_list(command, format, arguments);
	va_end(arguments);
}

void
shell_add(ShellCommand *command, const char *format, ...)
{
	va_list arguments;

	if (command->length > 0)
		put(command, " ");
	va_start(arguments, format);
	put_list(command, format, arguments);
	va_end(arguments);
}

/* Returns the length of the first character, or 0 if a terminal cannot show it. */
static size_t
printable_length(const uint8_t *at, size_t length)
{
	size_t size = utf8_length(at, length);

	return size > 0 && !utf8_is_unprintable(at, size) ? size : 0;
}

static bool
is_printable(Bytes data)
{
	for (size_t size; data.length > 0; bytes_skip(&data, size))
		if ((size = printable_length(data.data, data.length)) == 0)
			return false;
	return true;
}

static bool
is_plain(uint8_t byte)
{
	static const char plain[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+./:,@=";

	return memchr(plain, byte, sizeof(plain) - 1) != NULL;
}

static bool
needs_quotes(Bytes data)
{
	for (size_t i = 0; i < data.length; i++)
		if (!is_plain(data.data[i]))
			return true;
	/* zsh expands a leading "=" to the path of a program, in an assignment also after a colon. */
	return data.data[0] == '=' || memmem(data.data, data.length, ":=", 2) != NULL;
}

/* Quotes and backslashes are escaped outside the quotes, because fish also reads \' and \\ inside. */
static void
put_single_quoted(ShellCommand *command, Bytes data)
{
	bool is_open = false;

	for (size_t i = 0; i < data.length; i++)
	{
		bool is_escaped = data.data[i] == '\'' || data.data[i] == '\\';

		put(command, "%s%s%c", is_open == is_escaped ? "'" : "", is_escaped ? "\\" : "",
			data.data[i]);
		is_open = !is_escaped;
	}
	put(command, "%s", is_open ? "'" : "");
}

/*
 * dash and fish have no $'...', and fish 3 misreads most text after a command substitution.  So one
 * printf produces the word.  All syntax is escaped by number, in case JSON undoes the outer quotes.
 */
static void
put_printf(ShellCommand *command, Bytes data)
{
	size_t end = data.length;

	/* The substitution would drop these.  They break the line, but no data begins the next one. */
	while (end > 0 && data.data[end - 1] == '\n')
		end--;
	put(command, "\"$(printf '");
	for (size_t i = 0, size; i < end; i += Max(size, 1))
	{
		size = printable_length(data.data + i, end - i);
		if (size > 1 || (is_plain(data.data[i]) && (i > 0 || data.data[i] != '-')))
			put(command, "%.*s", (int) size, data.data + i);
		else
			put(command, "\\%03o", data.data[i]);
	}
	put(command, "')\"");
	put_single_quoted(command, (Bytes){data.data + end, data.length - end});
}

void
shell_add_bytes(ShellCommand *command, const char *lead, Bytes data)
{
	shell_add(command, "%s", lead);
	if (data.length == 0)
		put(command, "''");
	else if (memchr(data.data, '\0', data.length) != NULL)
		command->is_unusable = true;
	else if (!needs_quotes(data))
		put(command, "%.*s", (int) data.length, data.data);
	/* JSON doubles the backslash of \', which would leave the rest of the word unquoted. */
	else if (is_printable(data) &&
			 !(command->is_for_log && memchr(data.data, '\'', data.length) != NULL))
		put_single_quoted(command, data);
	else
		put_printf(command, data);
}

void
shell_add_text(ShellCommand *command, const char *lead, const char *text)
{
	shell_add_bytes(command, lead, bytes_of_text(text));
}

const char *
shell_text(const ShellCommand *command)
{
	return command->is_unusable ? "# this command is too long to print, or has a NUL byte"
								: command->text;
}

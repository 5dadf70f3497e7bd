/*
 * shellcommand.h
 *	  Formats the command lines that messages advise.  For server and tools.
 *
 * Operators paste these commands, so a key or path in one must reach the program unchanged.
 *
 * src/include/base/utils/shellcommand.h
 */
#ifndef UTILS_SHELLCOMMAND_H
#define UTILS_SHELLCOMMAND_H

typedef struct ShellCommand
{
	char *text;
	size_t size;
	size_t length;
	bool is_unusable; /* a word did not fit, or cannot be an argument */
	bool is_for_log;  /* data must stay text even if it is pasted with JSON's escapes */
} ShellCommand;

/* Starts an empty command in the caller's buffer. */
extern ShellCommand shell_command(char *buffer, size_t size);

/* Appends shell syntax as it is: program names, options, numbers, placeholders or "&&". */
extern void shell_add(ShellCommand *command, const char *format, ...) printf_like(2, 3);

/*
 * Appends data as one word, quoted if necessary.  `lead`, such as "--data-dir=" or "", begins the
 * word.  It means the same in sh, bash, zsh and fish.
 */
extern void shell_add_bytes(ShellCommand *command, const char *lead, Bytes data);
extern void shell_add_text(ShellCommand *command, const char *lead, const char *text);

/* Returns the command.  A truncated one could do harm, so a shell comment takes its place. */
extern const char *shell_text(const ShellCommand *command);

#endif /* UTILS_SHELLCOMMAND_H */

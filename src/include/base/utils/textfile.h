/*
 * textfile.h
 *	  The reader for files that people edit (config_text.c).
 *
 * src/include/base/utils/textfile.h
 */
#ifndef TEXTFILE_H
#define TEXTFILE_H

#define TEXT_ERROR_SIZE 1024

/* Reads a UTF-8 file, which the caller frees, or returns NULL.  Only `may_block` permits a pipe. */
extern char *text_read_lines(const char *path, bool may_block, char error[TEXT_ERROR_SIZE]);

/*
 * Cuts the next line off a text of NAME=VALUE lines, or returns NULL at its end.  Comments and
 * surrounding spaces are removed, so the line may be empty.
 */
extern char *text_next_line(char **rest);

extern char *trim_in_place(char *text);

/* Splits NAME=VALUE in place and trims both.  Rejects look-alike characters and foreign syntax. */
must_check extern bool text_split_pair(char *pair, char **name, char **value,
									   char error[TEXT_ERROR_SIZE]);

/* Does the secret begin or end with a space or invisible character, apart from final line ends? */
extern bool text_has_stray_space(const void *secret, size_t length);
/* Logs a warning if it does.  Trimming would change a credential that may be in use. */
extern void text_check_secret(const char *source, const void *secret, size_t length);

#endif /* TEXTFILE_H */

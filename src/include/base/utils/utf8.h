/*
 * utf8.h
 *	  Finds out what is UTF-8, and what of it can be shown.
 *
 * src/include/base/utils/utf8.h
 */
#ifndef UTILS_UTF8_H
#define UTILS_UTF8_H

/* Returns the length of the first character.  Returns 0 if it is not well-formed. */
extern size_t utf8_length(const uint8_t *data, size_t length);
/* Writes the UTF-8 form of the character, at most four bytes.  Returns its length. */
extern size_t utf8_put(uint8_t *out, uint32_t character);
/* Returns the number of a well-formed character that has `size` bytes. */
extern uint32_t utf8_number(const uint8_t *at, size_t size);
/*
 * Would the character disturb a terminal or a line?  That is so for control characters, ends of
 * lines, and marks that change the direction of writing.
 */
extern bool utf8_is_unruly(const uint8_t *at, size_t size);
/* Surrogates, overlong forms and numbers above U+10FFFF are not valid. */
extern bool utf8_is_valid(const uint8_t *data, size_t length);

/* The most bytes that utf8_show() writes for `length` bytes. */
#define UTF8_SHOWN_BYTES(length) (4 * (length) + 1)
/*
 * Makes any bytes safe for a terminal, a table or JSON.  Bytes that are not UTF-8 become \xNN.  So
 * do backslashes and unruly characters.  Returns the length.
 */
extern size_t utf8_show(const uint8_t *data, size_t length, char *text);
/*
 * Returns the length of the text.  If the last character was cut in the middle, it does not count.
 */
extern size_t utf8_whole(const uint8_t *data, size_t length);

#endif /* UTILS_UTF8_H */

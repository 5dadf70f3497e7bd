/*
 * utf8.h
 *	  UTF-8 validation, encoding and escaping.
 *
 * src/include/base/utils/utf8.h
 */
#ifndef UTILS_UTF8_H
#define UTILS_UTF8_H

/* Returns the length of the first character, or 0 if it is malformed. */
extern size_t utf8_length(const uint8_t *data, size_t length);
/* Writes the UTF-8 form of the character, at most four bytes.  Returns its length. */
extern size_t utf8_put(uint8_t *out, uint32_t character);
/* Decodes a well-formed character of `size` bytes to its code point. */
extern uint32_t utf8_code_point(const uint8_t *at, size_t size);
/*
 * Could the character disturb a terminal or a line of output?  True for control characters, line
 * separators and bidirectional marks.
 */
extern bool utf8_is_unprintable(const uint8_t *at, size_t size);
/* Surrogates, overlong forms and numbers above U+10FFFF are not valid. */
extern bool utf8_is_valid(const uint8_t *data, size_t length);

/* Maximum output of utf8_show() for `length` bytes. */
#define UTF8_SHOWN_BYTES(length) (4 * (length) + 1)
/*
 * Escapes arbitrary bytes for a terminal, a table or JSON.  Invalid UTF-8, backslashes and
 * characters that match utf8_is_unprintable() become \xNN.  Returns the length.
 */
extern size_t utf8_show(const uint8_t *data, size_t length, char *text);
#define UTF8_JSON_BYTES 8
/*
 * Takes the first character off the text, writes it as it stands in a JSON string, and returns that
 * length.  An invalid byte becomes U+FFFD.  `for_html` also escapes <, >, & and line separators.
 */
extern size_t utf8_take_json(Bytes *text, bool for_html, char out[UTF8_JSON_BYTES]);
/* Returns the length of the text without a truncated final character. */
extern size_t utf8_complete_length(const uint8_t *data, size_t length);

#endif /* UTILS_UTF8_H */

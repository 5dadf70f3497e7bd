/*
 * match.h
 *	  Compares texts and bytes with words, prefixes and extensions.
 *
 * src/include/base/utils/match.h
 */
#ifndef UTILS_MATCH_H
#define UTILS_MATCH_H

static inline bool
text_has_prefix(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* `extension` begins with its only dot. */
static inline bool
text_has_extension(const char *name, const char *extension)
{
	const char *dot = strrchr(name, '.');

	return dot != NULL && strcmp(dot, extension) == 0;
}

static inline bool
bytes_have_prefix(Bytes bytes, const char *prefix)
{
	return bytes.length >= strlen(prefix) && memcmp(bytes.data, prefix, strlen(prefix)) == 0;
}

static inline bool
bytes_are(Bytes bytes, const char *text)
{
	return bytes.length == strlen(text) && memcmp(bytes.data, text, bytes.length) == 0;
}

/* Returns false, and changes nothing, if the prefix is not there. */
static inline bool
bytes_strip_prefix(Bytes *bytes, const char *prefix)
{
	if (!bytes_have_prefix(*bytes, prefix))
		return false;
	bytes_skip(bytes, strlen(prefix));
	return true;
}

/* For qsort() on an array of strings. */
static inline int
compare_texts(const void *a, const void *b)
{
	return strcmp(*(const char *const *) a, *(const char *const *) b);
}

#endif /* UTILS_MATCH_H */

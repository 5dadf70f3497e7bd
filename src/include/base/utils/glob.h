/*
 * glob.h
 *	  Glob patterns for keys: *, ?, [a-z], [!a-z] and backslash.
 *
 * Unlike fnmatch(), these functions accept zero bytes in a key, and do not depend on the locale.
 *
 * src/include/base/utils/glob.h
 */
#ifndef UTILS_GLOB_H
#define UTILS_GLOB_H

/* Returns why the pattern is malformed, or NULL.  The other functions need a valid pattern. */
extern const char *glob_check(const char *pattern);
/*
 * Copies the text with which every match begins to `prefix`, which must be as large as the pattern.
 * Returns false if the pattern has no wildcard.
 */
extern bool glob_prefix(const char *pattern, char *prefix);
/* Takes at most the product of the two lengths in steps. */
extern bool glob_matches(const char *pattern, Bytes text);

#endif /* UTILS_GLOB_H */

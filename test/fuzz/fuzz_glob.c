/*
 * fuzz_glob.c
 *	  Any bytes as a glob pattern, up to the first newline, and as a key.
 *
 * Matching agrees with fnmatch(), and every match begins with the pattern's prefix.
 *
 * test/fuzz/fuzz_glob.c
 */
#include "rusd.h"

#include <fnmatch.h>

#include "base/utils/glob.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* fnmatch() knows more syntax in a set, and orders bytes above 127 by its own rules. */
static bool
is_comparable(const char *pattern, Bytes key)
{
	for (const char *at = pattern; *at != '\0'; at++)
		if ((uint8_t) *at > 127 || (*at == '[' && at[1] != '\0' && strchr(".=:", at[1]) != NULL))
			return false;
	for (size_t i = 0; i < key.length; i++)
		if (key.data[i] == 0 || key.data[i] > 127)
			return false;
	return true;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *pattern = calloc(1, size + 2);
	char *prefix = calloc(1, size + 1);
	size_t length;
	Bytes key;

	Check(pattern != NULL && prefix != NULL);
	if (size > 0)
		memcpy(pattern, data, size);
	length = strcspn(pattern, "\n");
	pattern[length] = '\0';
	key = (Bytes){(const uint8_t *) pattern + length + 1, size - Min(size, length + 1)};
	if (glob_check(pattern) == NULL)
	{
		bool has_wildcard = glob_prefix(pattern, prefix);
		bool matches = glob_matches(pattern, key);

		length = strlen(prefix);
		Check(!matches || (key.length >= length && memcmp(key.data, prefix, length) == 0));
		Check(!matches || has_wildcard || key.length == length);
		if (is_comparable(pattern, key))
			Check(matches == (fnmatch(pattern, (const char *) key.data, 0) == 0));
	}
	free(prefix);
	free(pattern);
	return 0;
}

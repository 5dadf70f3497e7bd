/*
 * glob.c
 *	  Glob patterns for keys.
 *
 * src/backend/base/utils/glob.c
 */
#include "rusd.h"

#include "base/utils/glob.h"

/* Returns the next byte after removing any backslash, or 0 at the end of the pattern. */
static uint8_t
glob_take_byte(const char **at)
{
	*at += **at == '\\';
	return **at == '\0' ? 0 : (uint8_t) * (*at)++;
}

/* Moves *at from "[" past the set, and tests `byte`.  Returns why the set is malformed, or NULL. */
static const char *
glob_take_set(const char **at, uint8_t byte, bool *matches)
{
	bool is_negated = (*at)[1] == '!' || (*at)[1] == '^';

	*at += is_negated ? 2 : 1;
	*matches = is_negated;
	/* As in the shell, the first member may be "]". */
	do
	{
		uint8_t low, high;

		if (strncmp(*at, "[:", 2) == 0)
			return "character classes are not supported: use a range such as [0-9]";
		low = high = glob_take_byte(at);
		if (**at == '-' && (*at)[1] != ']')
		{
			(*at)++;
			high = glob_take_byte(at);
		}
		if (high == 0)
			return "a [ is not closed: to match it, write \\[";
		if (high < low)
			return "a range in [] is reversed";
		if (low <= byte && byte <= high)
			*matches = !is_negated;
	} while (**at != ']');
	(*at)++;
	return NULL;
}

const char *
glob_check(const char *pattern)
{
	const char *error = *pattern == '\0' ? "the pattern is empty" : NULL;

	while (error == NULL && *pattern != '\0')
	{
		if (*pattern == '[')
			error = glob_take_set(&pattern, 0, &(bool){false});
		else if (glob_take_byte(&pattern) == 0)
			error = "the pattern ends with a backslash";
	}
	return error;
}

bool
glob_prefix(const char *pattern, char *prefix)
{
	while (strchr("*?[", *pattern) == NULL)
		*prefix++ = (char) glob_take_byte(&pattern);
	*prefix = '\0';
	return *pattern != '\0';
}

/* Consumes one element other than "*". */
static bool
glob_take_match(const char **at, uint8_t byte)
{
	bool matches = true;

	if (**at == '[')
		(void) glob_take_set(at, byte, &matches);
	else if (**at == '?')
		(*at)++;
	else
		matches = **at != '\0' && glob_take_byte(at) == byte;
	return matches;
}

/* A star matches any byte, so after a mismatch only the last one has to take more. */
bool
glob_matches(const char *pattern, Bytes text)
{
	const char *after_star = NULL;
	size_t position = 0, star_end = 0;

	while (position < text.length)
	{
		if (*pattern == '*')
		{
			after_star = ++pattern;
			star_end = position;
		}
		else if (glob_take_match(&pattern, text.data[position]))
			position++;
		else if (after_star == NULL)
			return false;
		else
		{
			pattern = after_star;
			position = ++star_end;
		}
	}
	return pattern[strspn(pattern, "*")] == '\0';
}

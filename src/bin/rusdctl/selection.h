/*
 * selection.h
 *	  Selects keys by name, range, prefix or glob pattern.
 *
 * In a pattern, * matches any bytes, including "/", because keys have no directories.  ? matches one
 * byte, and [a-z] or [!a-z] one byte of a set.  A backslash quotes the next byte.  A pattern must match
 * the whole key.
 *
 * src/bin/rusdctl/selection.h
 */
#ifndef RUSDCTL_SELECTION_H
#define RUSDCTL_SELECTION_H

typedef struct Selection
{
	/* As in a Range request.  For a pattern, the keys that begin with its literal prefix. */
	Bytes key;
	Bytes range_end;
	const char *pattern; /* NULL: all keys of the range */
} Selection;

/*
 * From KEY [RANGE_END] and --prefix, or from --match if `pattern` is not NULL.  The empty prefix
 * selects all keys.  A usage error ends the program.
 */
extern Selection selection_of_arguments(int argc, char **argv, bool prefix, const char *pattern);
/* Ends the program if the pattern is malformed. */
extern Selection selection_of_pattern(const char *pattern);
extern bool selection_matches(const Selection *selection, Bytes key);

#endif /* RUSDCTL_SELECTION_H */

/*
 * selection.c
 *	  Selects keys by name, range, prefix or glob pattern.
 *
 * src/bin/rusdctl/selection.c
 */
#include "rusd_fe.h"

#include "base/utils/glob.h"
#include "ctl.h"
#include "selection.h"

static Selection
selection_of_range(ProtobufCBinaryData key, ProtobufCBinaryData end, const char *pattern)
{
	return (Selection){{key.data, key.len}, {end.data, end.len}, pattern};
}

Selection
selection_of_pattern(const char *pattern)
{
	char *prefix = ctl_alloc(strlen(pattern) + 1);
	const char *error = glob_check(pattern);
	ProtobufCBinaryData key, end = {0, NULL};
	bool has_wildcard;

	if (error != NULL)
		ctl_fail(EXIT_BAD_ARGS, "--match %s: %s", quoted(pattern, strlen(pattern)), error);
	has_wildcard = glob_prefix(pattern, prefix);
	/* Without a wildcard, the permission for that one key is enough. */
	key_range(1, &prefix, has_wildcard, false, &key, &end);
	return selection_of_range(key, end, pattern);
}

Selection
selection_of_arguments(int argc, char **argv, bool prefix, const char *pattern)
{
	ProtobufCBinaryData key, end = {0, NULL};
	Selection selection;

	if (pattern != NULL && (argc > 0 || prefix))
		ctl_fail(EXIT_BAD_ARGS, "--match cannot be used with a key or --prefix: quote the pattern, "
								"so that the shell does not expand it");
	if (pattern != NULL)
		return selection_of_pattern(pattern);
	if (argc < 1 || argc > 2)
		ctl_fail(EXIT_BAD_ARGS, "expected a key, a key and a range end, or --match");
	if (argc == 2 && prefix)
		ctl_fail(EXIT_BAD_ARGS, "--prefix cannot be used with a range end");
	if (argc == 1 && *argv[0] == '\0' && !prefix)
		ctl_fail(EXIT_BAD_ARGS, "the key is empty: to select all keys, add --prefix");
	key_range(argc, argv, prefix, false, &key, &end);
	/* The API has no empty key. */
	if (key.len == 0)
		key = (ProtobufCBinaryData){1, ctl_alloc(1)};
	selection = selection_of_range(key, end, NULL);
	if (argc == 2 && compare_bytes(selection.range_end, selection.key) <= 0)
		ctl_fail(EXIT_BAD_ARGS, "the range is empty: its end must sort after the key");
	return selection;
}

bool
selection_matches(const Selection *selection, Bytes key)
{
	Bytes end = selection->range_end;
	int order = compare_bytes(key, selection->key);
	bool is_open = end.length == 1 && end.data[0] == 0;

	if (end.length == 0 ? order != 0 : order < 0 || (!is_open && compare_bytes(key, end) >= 0))
		return false;
	return selection->pattern == NULL || glob_matches(selection->pattern, key);
}

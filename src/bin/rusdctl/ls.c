/*
 * ls.c
 *	  ls: lists keys by level.  Also offers keys to the completion scripts.
 *
 * Every request reads from some key to the end of the range, so its response says how many keys
 * remain.  The size of a sub-prefix is the difference before and after it, and needs no request of
 * its own.  Only --match has to read the keys that it counts.
 *
 * src/bin/rusdctl/ls.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "../common/jsontext.h"
#include "base/utils/glob.h"
#include "ctl.h"
#include "selection.h"

/* A page has this many keys for each line that the previous one gave, so few are read in vain. */
#define PAGE_KEYS_PER_LINE 16
#define PAGE_KEYS_MAX 8192
/* A larger response is abandoned, and requested again with fewer keys. */
#define RESPONSE_BYTES_MAX (32 << 20)
#define COMPLETION_SECONDS 1
#define COMPLETION_KEYS_MAX 1000
#define COMPLETION_KEY_BYTES_MAX 4096

static struct
{
	const char *delimiter, *pattern;
	int64_t depth, revision;
	bool recursive;
} given = {.delimiter = "/"};

Flag ls_flags[] = {
	{"delimiter", FLAG_TEXT, &given.delimiter, "separator of the levels; empty: list all keys",
	 "/"},
	{"recursive", FLAG_BOOL, &given.recursive, "print all levels as a tree", .letter = 'r'},
	{"depth", FLAG_INT, &given.depth, "number of levels to print; implies --recursive"},
	{"match", FLAG_TEXT, &given.pattern,
	 "list and count only keys that match a glob pattern, in which * also matches /"},
	{"rev", FLAG_INT, &given.revision, "read at this revision", "0: now"},
	{0}};

typedef struct Entry
{
	Bytes name;
	int64_t keys;  /* of a sub-prefix; 0 for a key */
	int64_t depth; /* 1: directly below the prefix */
} Entry;

typedef struct Listing
{
	Bytes start, end;    /* the range; an empty end means none */
	size_t prefix_bytes; /* all keys share them */
	const char *pattern; /* NULL: all keys of the range */
	int64_t depth;
	int64_t revision; /* 0 until the first response */
	uint64_t cluster_id;
	int64_t page_keys_max;
	uint64_t lines;
	bool (*show)(const struct Listing *listing, const Entry *entry); /* false ends the listing */
} Listing;

/* A position in the range.  It is at the end if `at` equals `length`. */
typedef struct Cursor
{
	Bytes *keys;
	size_t length, at;
	int64_t remaining; /* keys from keys[0] to the end of the range */
	uint64_t lines;    /* of the listing, when this page was read */
	bool owns_keys;
} Cursor;

/* ---- reading keys ---- */

static bool
has_prefix(Bytes key, Bytes prefix)
{
	return key.length >= prefix.length && memcmp(key.data, prefix.data, prefix.length) == 0;
}

static ProtobufCBinaryData
binary_of(Bytes bytes)
{
	/* The API writes both an open start and an open end as a zero byte. */
	return bytes.length > 0
			   ? (ProtobufCBinaryData){bytes.length, (uint8_t *) (uintptr_t) bytes.data}
			   : (ProtobufCBinaryData){1, ctl_alloc(1)};
}

static Bytes
end_of_prefix(Bytes prefix)
{
	ProtobufCBinaryData end = prefix_end(binary_of(prefix));

	return (Bytes){end.data, prefix.length == 0 || (end.len == 1 && *end.data == 0) ? 0 : end.len};
}

static Bytes
key_after(Bytes key)
{
	return (Bytes){memcpy(ctl_alloc(key.length + 1), key.data, key.length), key.length + 1};
}

static const Etcdserverpb__RangeResponse *
request_page(Listing *listing, Bytes from, int64_t limit)
{
	Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
	const Etcdserverpb__RangeResponse *reply;
	CtlError error;

	request.key = binary_of(from);
	request.range_end = binary_of(listing->end);
	request.revision = listing->revision;
	request.keys_only = true;
	request.limit = Min(limit, listing->page_keys_max);
	ctl.access.connect.response_max = RESPONSE_BYTES_MAX;
	while ((reply = ctl_attempt(&range_method, &request.base, &error)) == NULL &&
		   error.code == GRPC_RESOURCE_EXHAUSTED && request.limit > 1)
		listing->page_keys_max = request.limit = Max(request.limit / 8, 1);
	if (reply == NULL && listing->lines > 0)
		ctl_fail(error.exit_status, "the listing of revision %" PRId64 " is incomplete: %s",
				 listing->revision, error.text);
	if (reply == NULL)
		ctl_fail(error.exit_status, "%s", error.text);
	if (reply->header == NULL || reply->count < (int64_t) reply->n_kvs + (reply->more != 0) ||
		(reply->count > 0 && reply->n_kvs == 0))
		ctl_fail(EXIT_ERROR, "the server's count of keys contradicts its response");
	if (listing->cluster_id != 0 && listing->cluster_id != reply->header->cluster_id)
		ctl_fail(EXIT_ERROR, "the cluster ID has changed during the listing: check --endpoints");
	listing->cluster_id = reply->header->cluster_id;
	if (listing->revision == 0)
		listing->revision = reply->header->revision;
	return reply;
}

static void
cursor_free(Cursor *cursor)
{
	if (cursor->owns_keys)
		free(cursor->keys);
	*cursor = (Cursor){.keys = NULL};
}

/* Copies the keys, because two cursors do not free their pages in the order of ctl_release(). */
static void
cursor_seek(Listing *listing, Cursor *cursor, Bytes from)
{
	const void *mark = ctl_mark();
	int64_t lines = Max((int64_t) (listing->lines - cursor->lines), 1);
	const Etcdserverpb__RangeResponse *page = request_page(
		listing, from, listing->pattern != NULL ? PAGE_KEYS_MAX : lines * PAGE_KEYS_PER_LINE);
	Bytes *keys =
		malloc(page->n_kvs * sizeof(Bytes) + protobuf_c_message_get_packed_size(&page->base));
	uint8_t *text;

	if (keys == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	text = (uint8_t *) (keys + page->n_kvs);
	for (size_t i = 0; i < page->n_kvs; text += keys[i++].length)
	{
		ProtobufCBinaryData key = page->kvs[i]->key;

		if (key.len == 0 || key.len < listing->prefix_bytes)
			ctl_fail(EXIT_ERROR, "the server has sent a key outside the range");
		keys[i] = (Bytes){memcpy(text, key.data, key.len), key.len};
	}
	cursor_free(cursor);
	*cursor = (Cursor){keys, page->n_kvs, 0, page->count, listing->lines, true};
	ctl_release(mark);
}

static bool
is_on_last_page(const Cursor *cursor)
{
	return cursor->remaining == (int64_t) cursor->length;
}

static void
cursor_next(Listing *listing, Cursor *cursor)
{
	const void *mark = ctl_mark();

	if (++cursor->at == cursor->length && !is_on_last_page(cursor))
		cursor_seek(listing, cursor, key_after(cursor->keys[cursor->at - 1]));
	ctl_release(mark);
}

static bool
is_listed(const Listing *listing, Bytes key)
{
	return listing->pattern == NULL || glob_matches(listing->pattern, key);
}

/* Moves past the keys with this prefix, which the current one has.  Returns how many are listed. */
static int64_t
cursor_skip(Listing *listing, Cursor *cursor, Bytes prefix)
{
	int64_t count = 0;

	if (listing->pattern == NULL && !is_on_last_page(cursor) &&
		has_prefix(cursor->keys[cursor->length - 1], prefix))
	{
		Bytes next = end_of_prefix(prefix);

		count = cursor->remaining - (int64_t) cursor->at;
		if (next.length == 0 || (listing->end.length > 0 && compare_bytes(next, listing->end) >= 0))
			cursor_free(cursor);
		else
			cursor_seek(listing, cursor, next);
		return count - cursor->remaining;
	}
	for (; cursor->at < cursor->length && has_prefix(cursor->keys[cursor->at], prefix);
		 cursor_next(listing, cursor))
		count += is_listed(listing, cursor->keys[cursor->at]);
	return count;
}

/* ---- levels ---- */

/* Returns the length of the sub-prefix that follows the first `from` bytes, or 0 if there is none. */
static size_t
level_end(Bytes key, size_t from)
{
	size_t length = strlen(given.delimiter);
	const uint8_t *found =
		length > 0 ? memmem(key.data + from, key.length - from, given.delimiter, length) : NULL;

	return found != NULL ? (size_t) (found - key.data) + length : 0;
}

/*
 * Lists the current key's sub-prefixes that `previous` does not have, and then the key, unless it is
 * too deep.  `key` is a copy, because the cursor moves.
 */
static bool
list_path(Listing *listing, Cursor *cursor, Bytes key, Bytes previous)
{
	size_t end = listing->prefix_bytes;
	Entry entry = {.depth = 1};

	for (; (end = level_end(key, end)) != 0; entry.depth++)
	{
		const void *mark = ctl_mark();
		bool is_deepest = entry.depth == listing->depth, wants_more;
		Cursor ahead = *cursor;

		entry.name = (Bytes){key.data, end};
		if (has_prefix(previous, entry.name))
			continue;
		ahead.owns_keys = false;
		ahead.lines = listing->lines;
		entry.keys = cursor_skip(listing, is_deepest ? cursor : &ahead, entry.name);
		cursor_free(&ahead);
		wants_more = listing->show(listing, &entry);
		listing->lines++;
		ctl_release(mark);
		if (is_deepest || !wants_more)
			return wants_more;
	}
	if (!listing->show(listing, &(Entry){key, 0, entry.depth}))
		return false;
	listing->lines++;
	cursor_next(listing, cursor);
	return true;
}

/* Returns false if listing->show() has ended it. */
static bool
list_keys(Listing *listing)
{
	Cursor cursor = {.keys = NULL};
	uint8_t *previous = NULL;
	size_t previous_length = 0;
	bool wants_more = true;

	listing->page_keys_max = PAGE_KEYS_MAX;
	cursor_seek(listing, &cursor, listing->start);
	while (wants_more && cursor.at < cursor.length)
	{
		const void *mark = ctl_mark();
		Bytes key = cursor.keys[cursor.at];
		uint8_t *copy;

		if (!is_listed(listing, key))
		{
			cursor_next(listing, &cursor);
			continue;
		}
		if ((copy = malloc(key.length)) == NULL)
			ctl_fail(EXIT_ERROR, "out of memory");
		key.data = memcpy(copy, key.data, key.length);
		wants_more = list_path(listing, &cursor, key, (Bytes){previous, previous_length});
		free(previous);
		previous = copy;
		previous_length = key.length;
		ctl_release(mark);
	}
	free(previous);
	cursor_free(&cursor);
	return wants_more;
}

static Listing
listing_of_prefix(const char *text)
{
	Bytes prefix = {(const uint8_t *) text, strlen(text)};

	return (Listing){.start = prefix,
					 .end = end_of_prefix(prefix),
					 .prefix_bytes = prefix.length,
					 .depth = 1,
					 .revision = given.revision};
}

/* Reads only the keys that can match, which may be all that the user is allowed to read. */
static Listing
listing_of_pattern(const char *prefix, const char *pattern)
{
	Selection selection = selection_of_pattern(pattern);
	char *literal = ctl_alloc(strlen(pattern) + 1);
	bool has_wildcard = glob_prefix(pattern, literal);
	Listing listing = listing_of_prefix(prefix != NULL ? prefix : literal);
	Listing matches = listing_of_prefix(literal);

	if (has_prefix(matches.start, listing.start))
	{
		listing.start = matches.start;
		listing.end = has_wildcard ? matches.end : key_after(selection.key);
	}
	else if (!has_prefix(listing.start, matches.start))
	{
		ctl_complain("Warning: no key with this prefix can match: --match applies to whole keys");
		listing.end = key_after(listing.start);
		listing.pattern = pattern;
	}
	if (strcmp(pattern, ctl_printf("%s*", literal)) != 0)
		listing.pattern = pattern;
	return listing;
}

/* ---- the command ---- */

static bool is_terminal;

static bool
print_entry_line(const Listing *listing, const Entry *entry)
{
	(void) listing;
	printf("%*s", (int) (2 * (entry->depth - 1)), "");
	if (is_terminal || ctl.hex)
		fputs(table_bytes(binary_of(entry->name)), stdout);
	else
		fwrite(entry->name.data, 1, entry->name.length, stdout);
	if (entry->keys > 0)
		printf("  (%" PRId64 " %s)", entry->keys, entry->keys == 1 ? "key" : "keys");
	putchar('\n');
	return !ferror(stdout);
}

static bool
print_entry_json(const Listing *listing, const Entry *entry)
{
	printf("%s\n{\"%s\":", listing->lines == 0 ? "{\"entries\":[" : ",",
		   entry->keys > 0 ? "prefix" : "key");
	json_print_base64(entry->name.data, entry->name.length);
	if (entry->keys > 0)
		printf(",\"count\":%" PRId64, entry->keys);
	printf(",\"depth\":%" PRId64 "}", entry->depth);
	return !ferror(stdout);
}

int
run_ls(int argc, char **argv)
{
	Listing listing;

	if (argc > 1)
		ctl_fail(EXIT_BAD_ARGS, "ls accepts one prefix: for a pattern, use --match and quote it");
	if (ctl.format != OUTPUT_SIMPLE && ctl.format != OUTPUT_JSON)
		ctl_fail(EXIT_UNSUPPORTED, "ls supports only the output formats simple and json");
	if (option_count(ls_flags, "depth") > 0 && given.depth < 1)
		ctl_fail(EXIT_BAD_ARGS, "--depth must be positive");
	if (given.revision < 0)
		ctl_fail(EXIT_BAD_ARGS, "--rev must not be negative");
	if (given.pattern != NULL && *given.pattern == '\0')
		ctl_fail(EXIT_BAD_ARGS, "--match must not be empty");
	listing = given.pattern != NULL ? listing_of_pattern(argc > 0 ? argv[0] : NULL, given.pattern)
									: listing_of_prefix(argc > 0 ? argv[0] : "");
	listing.depth = given.depth > 0 ? given.depth : given.recursive ? INT64_MAX : 1;
	listing.show = ctl.format == OUTPUT_JSON ? print_entry_json : print_entry_line;
	is_terminal = isatty(STDOUT_FILENO);
	if (!list_keys(&listing))
		return EXIT_IO;
	if (ctl.format == OUTPUT_JSON)
		printf("%s],\"revision\":%" PRId64 "}\n", listing.lines == 0 ? "{\"entries\":[" : "\n",
			   listing.revision);
	return 0;
}

/* ---- completion ---- */

static FILE *candidates;

static bool
offer_entry(const Listing *listing, const Entry *entry)
{
	const char *name =
		ctl_printf("%.*s", (int) entry->name.length, (const char *) entry->name.data);

	/* A leading "-" would make an option. */
	if (entry->name.length <= COMPLETION_KEY_BYTES_MAX && *name != '-' &&
		strlen(name) == entry->name.length && strcmp(printable(name), name) == 0)
		fprintf(candidates, "%s\t%s\n", name, entry->keys > 0 ? "prefix" : "key");
	return listing->lines < COMPLETION_KEYS_MAX;
}

static void
give_up(int signal_number)
{
	(void) signal_number;
	_exit(0);
}

void
complete_keys(const Command *command, int argc, char **argv)
{
	static char *text;
	size_t size;
	const char *word = argv[--argc];
	Listing listing;

	(void) signal(SIGALRM, give_up);
	alarm(COMPLETION_SECONDS);
	if (freopen("/dev/null", "r", stdin) == NULL || freopen("/dev/null", "w", stderr) == NULL)
		return;
	argv[argc] = NULL;
	for (int i = 0; i < argc; i++)
		if (command->run == run_watch && strcmp(argv[i], "--") == 0)
			return;
	(void) take_command_word(NULL, &argc, argv);
	if (!options_parse(&argc, argv, command->flags, global_flags, &(const char *){NULL}) ||
		argc > (command->run == run_ls ? 0 : 1))
		return;
	options_environment();
	set_cluster();
	if (ctl.access.user != NULL && ctl.access.password == NULL &&
		ctl.access.password_file == NULL && ctl.access.jwt_token == NULL)
		return;
	listing = listing_of_prefix(word);
	listing.show = offer_entry;
	if ((candidates = open_memstream(&text, &size)) == NULL)
		return;
	/* With the word itself among them, a shell does not add what only the first keys share. */
	if (!list_keys(&listing))
		(void) offer_entry(&listing, &(Entry){listing.start, 1, 1});
	alarm(0);
	if (fclose(candidates) == 0)
		fputs(text, stdout);
}

/*
 * config_tree.c
 *	  Turns a YAML file into a tree, and finds out which of its keys count.
 *
 * src/backend/base/utils/config_tree.c
 */
#include "rusd.h"

#include <ctype.h>
#include <math.h>
#include <stdarg.h>
#include <yaml.h>

#include "config_int.h"

/* ==== the tree ==== */

/*
 * etcd's library reads YAML 1.1 with a few differences, and rusd does the same.  For example, 1e3
 * is a whole number.  If two anchors have the same name, the later one counts from there on.  Runs
 * in the postmaster, before any fork.
 */

/* Each alias searches the list of anchors from its beginning, so a long list would take long. */
#define ANCHORS_MAX 1000
#define DEPTH_MAX 100

typedef struct Anchor
{
	const struct Anchor *before;
	const char *name;
	Node *node;
} Anchor;

/* A list or mapping that is being read. */
typedef struct Open
{
	Node *node;
	const Node *key; /* the last key, if its value was not read yet; otherwise NULL */
	int key_line;
	const Pair **tail;
} Open;

typedef struct Reader
{
	yaml_parser_t parser;
	Arena *arena;
	const char *text;
	const Anchor *anchors; /* newest first */
	int anchor_count;
	Open open[DEPTH_MAX];
	int depth;
	int documents; /* how many have begun */
	char *error;   /* buffer of CONFIG_ERROR_SIZE bytes for an error text */
} Reader;

/* ---- errors ---- */

bool
refuse_line(char error[CONFIG_ERROR_SIZE], size_t line, const char *format, ...)
{
	int used = snprintf(error, CONFIG_ERROR_SIZE, "line %zu: ", line);
	va_list args;

	va_start(args, format);
	(void) vsnprintf(error + used, CONFIG_ERROR_SIZE - (size_t) used, format, args);
	va_end(args);
	return false;
}

/*
 * Describes a character that an editor may have left in the line, such as a tab.  Ignores the
 * comment of the line.  Lines count from 0.
 */
static const char *
line_oddity(const char *text, size_t line, char name[ODDITY_SIZE])
{
	size_t indent;
	size_t length;

	while (line-- > 0)
	{
		text += strcspn(text, "\r\n");
		text += *text == '\r';
		text += *text == '\n';
	}
	indent = strspn(text, " \t");
	length = strcspn(text, "\r\n");
	for (size_t i = 0; i < length; i++)
	{
		if (text[i] == '#' && (i == 0 || isspace((unsigned char) text[i - 1])))
			length = i;
	}
	if (memchr(text, '\t', Min(indent, length)) != NULL)
		return "a tab in the indentation (use spaces)";
	return text_oddity(text, length, name);
}

/*
 * Refuses a file that libyaml cannot read.  The mistake is often in the line above the one that
 * libyaml reports, so this looks for an odd character in both lines.
 */
static bool
refuse_syntax(Reader *reader)
{
	const yaml_parser_t *parser = &reader->parser;
	size_t line = parser->problem_mark.line;
	char name[ODDITY_SIZE];
	const char *text = parser->encoding == YAML_UTF8_ENCODING ? reader->text : "";
	const char *odd = line_oddity(text, line, name);
	char where[32] = "";

	if (parser->error == YAML_READER_ERROR)
	{
		/* This error has no mark.  It follows what libyaml has decoded ahead of its scanner. */
		line = parser->mark.line;
		for (const yaml_char_t *at = parser->buffer.pointer; at < parser->buffer.last; at++)
			line +=
				*at == '\n' || (*at == '\r' && (at + 1 == parser->buffer.last || at[1] != '\n'));
		return refuse_line(reader->error, line + 1, "%.200s (save the file as UTF-8 text)",
						   parser->problem);
	}
	if (odd == NULL && line > 0)
	{
		odd = line_oddity(text, line - 1, name);
		(void) snprintf(where, sizeof(where), "in line %zu ", line);
	}
	return refuse_line(reader->error, line + 1, "%.200s%s%.200s%s%s%s%s",
					   parser->problem != NULL ? parser->problem : "out of memory",
					   parser->context != NULL ? " " : "",
					   parser->context != NULL ? parser->context : "", odd != NULL ? "; " : "",
					   odd != NULL ? where : "", odd != NULL ? "found " : "",
					   odd != NULL ? odd : "");
}

/* ---- types ---- */

/* Finds out whether a plain text is a number, and of which kind.  Underscores in it are ignored. */
static NodeKind
kind_of_number(const char *text, int64_t *number)
{
	char digits[64];
	size_t used = 0;
	char *end;
	double value;

	if (!isdigit((unsigned char) text[*text == '-' || *text == '+']) && strchr(text, '.') == NULL)
		return NODE_TEXT;
	for (; *text != '\0'; text++)
	{
		if (used == sizeof(digits) - 1)
			return NODE_TEXT;
		if (*text != '_')
			digits[used++] = *text;
	}
	digits[used] = '\0';
	if (config_parse_integer(digits, number))
		return NODE_INT;
	if (strspn(digits, "0123456789+-.eE") != used || strpbrk(digits, "0123456789") == NULL)
		return NODE_TEXT;
	value = strtod(digits, &end);
	if (*end != '\0')
		return NODE_TEXT;
	if (value != floor(value) || fabs(value) >= 0x1p63)
		return NODE_FLOAT;
	*number = (int64_t) value;
	return NODE_INT;
}

static NodeKind
kind_of_plain(const char *text, int64_t *number)
{
	static const struct
	{
		NodeKind kind;
		bool value;
		const char *words[12];
	} known[] = {{NODE_NULL, false, {"", "~", "null", "Null", "NULL"}},
				 {NODE_BOOL,
				  true,
				  {"true", "True", "TRUE", "yes", "Yes", "YES", "on", "On", "ON", "y", "Y"}},
				 {NODE_BOOL,
				  false,
				  {"false", "False", "FALSE", "no", "No", "NO", "off", "Off", "OFF", "n", "N"}}};

	for (size_t i = 0; i < lengthof(known); i++)
		for (const char *const *word = known[i].words; *word != NULL; word++)
			if (strcmp(text, *word) == 0)
			{
				*number = known[i].value;
				return known[i].kind;
			}
	return kind_of_number(text, number);
}

/* With a tag of YAML, like !!int, the text must be of that type.  Any other tag means a string. */
static bool
set_kind(Reader *reader, Node *node, const char *tag, bool quoted, size_t line)
{
	static const struct
	{
		const char *tag;
		NodeKind kind;
	} known[] = {{YAML_NULL_TAG, NODE_NULL},
				 {YAML_BOOL_TAG, NODE_BOOL},
				 {YAML_INT_TAG, NODE_INT},
				 {YAML_FLOAT_TAG, NODE_FLOAT}};

	node->kind = NODE_TEXT;
	if (tag == NULL && !quoted)
		node->kind = kind_of_plain(node->text, &node->number);
	for (size_t i = 0; tag != NULL && i < lengthof(known); i++)
	{
		if (strcmp(tag, known[i].tag) != 0)
			continue;
		node->kind = kind_of_plain(node->text, &node->number);
		if (node->kind != known[i].kind && (node->kind != NODE_INT || known[i].kind != NODE_FLOAT))
			return refuse_line(reader->error, line + 1, "the value must be %s to match its tag",
							   node_kind_name(known[i].kind));
	}
	return tag == NULL || strcmp(tag, "tag:yaml.org,2002:binary") != 0 ||
		   refuse_line(reader->error, line + 1, "!!binary is not supported");
}

const char *
node_kind_name(NodeKind kind)
{
	static const char *const names[] = {
		[NODE_NULL] = "null",     [NODE_BOOL] = "a boolean",
		[NODE_INT] = "a number",  [NODE_FLOAT] = "a fraction, or too large a number",
		[NODE_TEXT] = "a string", [NODE_LIST] = "a list",
		[NODE_MAP] = "a mapping"};

	return names[kind];
}

/* ---- nodes ---- */

static void *
tree_take_memory(Reader *reader, size_t size)
{
	void *memory = arena_zalloc(reader->arena, size);

	Check(memory != NULL);
	return memory;
}

static const char *
config_tree_keep(Reader *reader, const yaml_char_t *text, size_t length)
{
	return memcpy(tree_take_memory(reader, length + 1), text, length);
}

static bool
name_node(Reader *reader, Node *node, const yaml_char_t *name)
{
	Anchor *anchor;

	if (name == NULL)
		return true;
	if (++reader->anchor_count > ANCHORS_MAX)
		return refuse_line(reader->error, (size_t) node->line, "more than %d anchors", ANCHORS_MAX);
	anchor = tree_take_memory(reader, sizeof(*anchor));
	*anchor = (Anchor){.before = reader->anchors,
					   .name = config_tree_keep(reader, name, strlen((const char *) name)),
					   .node = node};
	reader->anchors = anchor;
	node->anchored = true;
	return true;
}

/* In a mapping, keys and values take turns. */
static void
place_node(Reader *reader, const Node *node, int line)
{
	Open *in = &reader->open[reader->depth - 1];
	Pair *pair;

	if (in->node->kind == NODE_MAP && in->key == NULL)
	{
		in->key = node;
		in->key_line = line;
		return;
	}
	pair = tree_take_memory(reader, sizeof(*pair));
	*pair = (Pair){.key = in->key, .value = node, .line = in->key != NULL ? in->key_line : line};
	*in->tail = pair;
	in->tail = &pair->next;
	in->key = NULL;
}

static bool
take_alias(Reader *reader, const yaml_event_t *event)
{
	const char *name = (const char *) event->data.alias.anchor;
	const Anchor *anchor = reader->anchors;

	while (anchor != NULL && strcmp(anchor->name, name) != 0)
		anchor = anchor->before;
	if (anchor == NULL)
		return refuse_line(reader->error, event->start_mark.line + 1,
						   "the anchor \"%.100s\" is not defined before this line", name);
	for (int i = 0; i < reader->depth; i++)
	{
		if (reader->open[i].node == anchor->node)
			return refuse_line(reader->error, event->start_mark.line + 1,
							   "anchor \"%.100s\" contains itself", name);
	}
	anchor->node->used = true;
	place_node(reader, anchor->node, (int) event->start_mark.line + 1);
	return true;
}

static bool
take_scalar(Reader *reader, const yaml_event_t *event)
{
	const char *tag = (const char *) event->data.scalar.tag;
	Node *node = tree_take_memory(reader, sizeof(*node));

	*node = (Node){
		.line = (int) event->start_mark.line + 1,
		.length = event->data.scalar.length,
		.plain = event->data.scalar.plain_implicit != 0,
		.text = config_tree_keep(reader, event->data.scalar.value, event->data.scalar.length)};
	node->merges = strcmp(node->text, "<<") == 0 &&
				   (node->plain || (tag != NULL && strcmp(tag, "tag:yaml.org,2002:merge") == 0));
	if (!set_kind(reader, node, tag, !node->plain, event->start_mark.line) ||
		!name_node(reader, node, event->data.scalar.anchor))
		return false;
	place_node(reader, node, node->line);
	return true;
}

static bool
open_collection(Reader *reader, const yaml_event_t *event, NodeKind kind, const yaml_char_t *anchor)
{
	Node *node = tree_take_memory(reader, sizeof(*node));

	*node = (Node){.kind = kind, .line = (int) event->start_mark.line + 1, .text = ""};
	if (reader->depth == DEPTH_MAX)
		return refuse_line(reader->error, event->start_mark.line + 1, "more than %d levels",
						   DEPTH_MAX - 1);
	if (!name_node(reader, node, anchor))
		return false;
	place_node(reader, node, node->line);
	reader->open[reader->depth++] = (Open){.node = node, .tail = &node->pairs};
	return true;
}

static bool
take_event(Reader *reader, const yaml_event_t *event)
{
	switch (event->type)
	{
		case YAML_ALIAS_EVENT:
			return take_alias(reader, event);
		case YAML_SCALAR_EVENT:
			return take_scalar(reader, event);
		case YAML_SEQUENCE_START_EVENT:
			return open_collection(reader, event, NODE_LIST, event->data.sequence_start.anchor);
		case YAML_MAPPING_START_EVENT:
			return open_collection(reader, event, NODE_MAP, event->data.mapping_start.anchor);
		case YAML_SEQUENCE_END_EVENT:
		case YAML_MAPPING_END_EVENT:
			reader->depth--;
			return true;
		case YAML_DOCUMENT_START_EVENT:
			reader->anchors = NULL;
			reader->documents++;
			return true;
		default:
			return true;
	}
}

/* ---- documents ---- */

/* Reads the next document and adds it to the list of documents.  Sets *ended if there was none. */
static bool
read_document(Reader *reader, bool *ended)
{
	yaml_event_type_t type;

	do
	{
		yaml_event_t event;
		bool fine;

		if (!yaml_parser_parse(&reader->parser, &event))
			return refuse_syntax(reader);
		type = event.type;
		fine = take_event(reader, &event);
		yaml_event_delete(&event);
		if (!fine)
			return false;
	} while (type != YAML_DOCUMENT_END_EVENT && type != YAML_STREAM_END_EVENT);
	*ended = type == YAML_STREAM_END_EVENT;
	return true;
}

/*
 * libyaml takes a later byte order mark for indentation, and would then miss keys.  Returns a copy
 * with none but the one that announces UTF-16, and updates *length.
 */
static const char *
without_marks(Reader *reader, const char *text, size_t *length)
{
	bool is_utf16 = *length >= 2 && (uint8_t) text[0] >= 0xfe;
	const char *mark = is_utf16 ? text : "\ufeff";
	size_t size = is_utf16 ? 2 : strlen(mark), kept = 0;
	char *copy = tree_take_memory(reader, *length + 1);

	for (size_t at = 0; at < *length;)
		if ((!is_utf16 || (at > 0 && at % 2 == 0)) && *length - at >= size &&
			memcmp(text + at, mark, size) == 0)
			at += size;
		else
			copy[kept++] = text[at++];
	copy[kept] = '\0';
	*length = kept;
	return copy;
}

/*
 * Only the first document counts.  The others are searched for keys that restrict access.  Without
 * "---", what follows the first was meant as a part of it, and must not be dropped.
 */
bool
tree_read(const char *text, size_t length, Arena *arena, Tree *tree, char error[CONFIG_ERROR_SIZE])
{
	char ignored[CONFIG_ERROR_SIZE];
	Node documents = {.kind = NODE_LIST, .text = ""};
	Reader reader = {.arena = arena, .error = error, .depth = 1};
	bool ended = false;
	bool fine;

	reader.text = without_marks(&reader, text, &length);
	*tree = (Tree){.root = NULL};
	reader.open[0] = (Open){.node = &documents, .tail = &documents.pairs};
	if (!yaml_parser_initialize(&reader.parser))
	{
		(void) snprintf(error, CONFIG_ERROR_SIZE, "out of memory");
		return false;
	}
	yaml_parser_set_input_string(&reader.parser, (const unsigned char *) reader.text, length);
	fine = read_document(&reader, &ended);
	if (fine && documents.pairs != NULL)
	{
		tree->root = documents.pairs->value;
		tree->others_line = (int) reader.parser.mark.line + 1;
		reader.error = ignored;
		while (!ended && read_document(&reader, &ended))
			;
		tree->others = documents.pairs->next;
		if (ended && tree->others == NULL)
			tree->others_line = 0;
		reader.error = error;
		if (reader.parser.error == YAML_READER_ERROR)
			fine = refuse_syntax(&reader);
		else if (!ended && reader.documents == 1)
			fine = refuse_line(error, reader.parser.problem_mark.line + 1,
							   "text after the end of the document was never in effect: before you "
							   "indent all keys equally, check that they describe this member, "
							   "whose data may be in NAME.etcd or default.etcd");
	}
	yaml_parser_delete(&reader.parser);
	return fine;
}

/* ==== merged mappings ==== */

/*
 * YAML and etcd differ here, and rusd does what etcd does.  In YAML a mapping's own key always wins
 * over a merged one.  In etcd the later one in the file wins.  For example, in
 *
 * a: 1
 * <<: {a: 2}
 *
 * `a` is 1 in YAML and 2 in etcd.  In a list of merged mappings, the earlier mapping wins in both.
 *
 * If a value is lost only because of such a difference, the Entry says which one.  The caller knows
 * what the key means, and decides whether that matters.
 */

typedef struct Merge
{
	Arena *arena;
	int *budget;
	Entries entries; /* until drop_doubles() is called, there may be several entries for a key */
	size_t room;
	char *error; /* buffer of CONFIG_ERROR_SIZE bytes for an error text */
} Merge;

static void
add_entry(Merge *merge, Entry entry)
{
	if (merge->entries.count == merge->room)
	{
		size_t room = merge->room * 2 + 16;
		Entry *larger = arena_alloc(merge->arena, room * sizeof(Entry));

		Check(larger != NULL);
		if (merge->room > 0)
			memcpy(larger, merge->entries.at, merge->room * sizeof(Entry));
		merge->entries.at = larger;
		merge->room = room;
	}
	entry.order = (int) merge->entries.count;
	merge->entries.at[merge->entries.count++] = entry;
}

static bool
merge_map(Merge *merge, const Node *map, int line, int place)
{
	Entries merged;

	if (map->kind != NODE_MAP)
		return refuse_line(merge->error, (size_t) line,
						   "the value of \"<<\" must be a mapping or a list of mappings, but is %s",
						   node_kind_name(map->kind));
	if (--*merge->budget < 0)
		return refuse_line(merge->error, (size_t) line, "merges (\"<<\") add more than %d keys",
						   MERGE_BUDGET);
	if (!merged_entries(map, merge->arena, merge->budget, &merged, merge->error))
		return false;
	for (size_t i = 0; i < merged.count; i++)
	{
		merged.at[i].merged = true;
		merged.at[i].place = place;
		add_entry(merge, merged.at[i]);
	}
	*merge->budget -= (int) Min(merged.count, (size_t) *merge->budget);
	return true;
}

/* In reverse order, because a later key replaces an earlier one, and the first mapping must win. */
static bool
merge_list(Merge *merge, const Pair *pair, int line, int place)
{
	const Node *maps[64];
	size_t count = 0;

	for (; pair != NULL; pair = pair->next)
	{
		if (count == lengthof(maps))
			return refuse_line(merge->error, (size_t) line, "more than %zu mappings in one merge",
							   lengthof(maps));
		maps[count++] = pair->value;
	}
	while (count-- > 0)
	{
		if (!merge_map(merge, maps[count], line, place))
			return false;
	}
	return true;
}

static bool
tree_gather_values(Merge *merge, const Node *map)
{
	int place = 0;

	for (const Pair *pair = map->pairs; pair != NULL; pair = pair->next, place++)
	{
		const Node *key = pair->key;
		bool fine = true;

		if (key->kind == NODE_MAP || key->kind == NODE_LIST || key->kind == NODE_NULL)
			return refuse_line(merge->error, (size_t) pair->line,
							   "a key must be a string, but is %s", node_kind_name(key->kind));
		if (strlen(key->text) != key->length)
			return refuse_line(merge->error, (size_t) pair->line, "a key contains a NUL byte");
		if (!key->merges)
			add_entry(
				merge,
				(Entry){.key = key, .value = pair->value, .line = pair->line, .place = place});
		else if (pair->value->kind == NODE_LIST)
			fine = merge_list(merge, pair->value->pairs, pair->line, place);
		else
			fine = merge_map(merge, pair->value, pair->line, place);
		if (!fine)
			return false;
	}
	return true;
}

/*
 * Sorts by key.  Keys that differ only in case mean the same, so they become neighbours.  Equal
 * keys keep the order in which they were added, because drop_doubles() keeps the last one.
 */
static int
compare_entries(const void *left, const void *right)
{
	const Entry *l = left;
	const Entry *r = right;
	int order = strcasecmp(l->key->text, r->key->text);

	if (order == 0)
		order = strcmp(l->key->text, r->key->text);
	return order != 0 ? order : l->order - r->order;
}

/*
 * If a key is there several times, only its last entry is kept.  Keys that differ in case are all
 * kept.  The caller sets their values in order, so only the last value has an effect.
 */
static void
drop_doubles(Entries *entries)
{
	size_t kept = 0;

	for (size_t i = 0; i < entries->count; i++)
	{
		Entry *entry = &entries->at[i];
		const Entry *before = kept > 0 ? &entries->at[kept - 1] : NULL;

		if (before != NULL && strcasecmp(before->key->text, entry->key->text) == 0)
		{
			const Node *old = before->value, *new = entry->value;
			bool is_same =
				old == new || (old->kind != NODE_MAP && old->kind != NODE_LIST &&
							   old->kind == new->kind &&strcmp(old->text, new->text) == 0);

			/* Record which value is lost because `before` has the same key. */
			if (is_same)
				entry->lost = entry->lost != NULL ? entry->lost : before->lost;
			else if (before->merged && (!entry->merged || before->place == entry->place))
				entry->covered = old;
			else
				entry->lost = old;
			kept -= strcmp(before->key->text, entry->key->text) == 0;
		}
		entries->at[kept++] = *entry;
	}
	entries->count = kept;
}

bool
merged_entries(const Node *map, Arena *arena, int *budget, Entries *entries,
			   char error[CONFIG_ERROR_SIZE])
{
	Merge merge = {.arena = arena, .budget = budget, .error = error};

	if (!tree_gather_values(&merge, map))
		return false;
	*entries = merge.entries;
	if (entries->count > 1)
		qsort(entries->at, entries->count, sizeof(Entry), compare_entries);
	drop_doubles(entries);
	return true;
}

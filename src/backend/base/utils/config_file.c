/*
 * config_file.c
 *	  Reads the file of --config-file: YAML or JSON with the names and nesting of etcd (BOOT-2).
 *
 * src/backend/base/utils/config_file.c
 */
#include "rusd.h"

#include <ctype.h>
#include <stdarg.h>

#include "base/utils/log.h"
#include "base/utils/spelling.h"
#include "config_int.h"

/* ==== keys ==== */

typedef enum KeyKind
{
	KEY_UNKNOWN,
	KEY_SECTION,
	KEY_VALUE,
	KEY_IDLE, /* a boolean that is accepted but has no effect */
	KEY_NOT_YET
} KeyKind;

/* Keys that have one name in the configuration file, and another name as a flag. */
static const struct
{
	const char *path;
	/* the flag with the same meaning; "": a boolean without effect; NULL: any value is refused */
	const char *flag;
} renamed[] = {
	{"socket-options.reuse-port", "socket-reuse-port"},
	{"socket-options.reuse-address", "socket-reuse-address"},
	{"client-transport-security.cert-file", "cert-file"},
	{"client-transport-security.key-file", "key-file"},
	{"client-transport-security.client-cert-file", "client-cert-file"},
	{"client-transport-security.client-key-file", "client-key-file"},
	{"client-transport-security.client-cert-auth", "client-cert-auth"},
	{"client-transport-security.trusted-ca-file", "trusted-ca-file"},
	{"client-transport-security.auto-tls", "auto-tls"},
	{"client-transport-security.allowed-cn", NULL},
	{"client-transport-security.allowed-hostname", "client-cert-allowed-hostname"},
	{"client-transport-security.skip-client-san-verification", ""},
	{"peer-transport-security.cert-file", "peer-cert-file"},
	{"peer-transport-security.key-file", "peer-key-file"},
	{"peer-transport-security.client-cert-file", "peer-client-cert-file"},
	{"peer-transport-security.client-key-file", "peer-client-key-file"},
	{"peer-transport-security.client-cert-auth", "peer-client-cert-auth"},
	/* etcd's sample file had this name up to 3.3, and many files still do. */
	{"peer-transport-security.peer-client-cert-auth", "peer-client-cert-auth"},
	{"peer-transport-security.trusted-ca-file", "peer-trusted-ca-file"},
	{"peer-transport-security.auto-tls", "peer-auto-tls"},
	{"peer-transport-security.allowed-cn", "peer-cert-allowed-cn"},
	{"peer-transport-security.allowed-hostname", "peer-cert-allowed-hostname"},
	{"peer-transport-security.skip-client-san-verification", "peer-skip-client-san-verification"},
	{"discovery-config.token", "discovery-token"},
	{"discovery-config.client.endpoints", "discovery-endpoints"},
	{"discovery-config.client.dial-timeout", "discovery-dial-timeout"},
	{"discovery-config.client.request-timeout", "discovery-request-timeout"},
	{"discovery-config.client.keepalive-time", "discovery-keepalive-time"},
	{"discovery-config.client.keepalive-timeout", "discovery-keepalive-timeout"},
	{"discovery-config.client.secure.insecure-transport", "discovery-insecure-transport"},
	{"discovery-config.client.secure.insecure-skip-tls-verify",
	 "discovery-insecure-skip-tls-verify"},
	{"discovery-config.client.secure.cert", "discovery-cert"},
	{"discovery-config.client.secure.key", "discovery-key"},
	{"discovery-config.client.secure.cacert", "discovery-cacert"},
	{"discovery-config.client.auth.username", "discovery-user"},
	{"discovery-config.client.auth.password", "discovery-password"},
};

static const char *const guarding_sections[] = {"client-transport-security",
												"peer-transport-security"};

/*
 * These keys of the sections keep nobody out.  Without them a server at an https URL does not start,
 * or uses the certificate that the section names, and one at an http URL has no TLS anyway.
 */
static const char *const harmless[] = {"cert-file",        "key-file",
									   "client-cert-file", "client-key-file",
									   "auto-tls",         "skip-client-san-verification"};

const char *
key_of_flag(const char *flag)
{
	for (size_t i = 0; i < lengthof(renamed); i++)
	{
		if (renamed[i].flag != NULL && strcmp(renamed[i].flag, flag) == 0)
			return renamed[i].path;
	}
	return flag;
}

/*
 * Returns the kind of a key.  `path` has the names of the sections and of the key, in lower case
 * with dots between them.  If the kind is KEY_VALUE, sets *param.
 */
static KeyKind
key_find(const char *path, const Param **param)
{
	size_t length = strlen(path);

	for (size_t i = 0; i < lengthof(renamed); i++)
	{
		if (strncmp(renamed[i].path, path, length) != 0)
			continue;
		if (renamed[i].path[length] == '.')
			return KEY_SECTION;
		if (renamed[i].path[length] != '\0')
			continue;
		if (renamed[i].flag == NULL)
			return KEY_NOT_YET;
		if (*renamed[i].flag == '\0')
			return KEY_IDLE;
		*param = param_find(renamed[i].flag, strlen(renamed[i].flag));
		return KEY_VALUE;
	}
	*param = param_find(path, length);
	if (*param == NULL || strcmp(path, "config-file") == 0 || strcmp(path, "version") == 0 ||
		key_of_flag(path) != path)
		return KEY_UNKNOWN;
	return KEY_VALUE;
}

/* Returns whether the key, or the section in which it is, restricts who has access. */
static bool
key_guards(const char *path)
{
	size_t length = strcspn(path, ".");
	const Param *param = param_find(path, strlen(path));

	for (size_t i = 0; i < lengthof(guarding_sections); i++)
	{
		if (strlen(guarding_sections[i]) == length &&
			memcmp(path, guarding_sections[i], length) == 0)
			return true;
	}
	return param != NULL && param_guards(param);
}

/* ---- guesses for unknown names ---- */

#define NAME_SIZE 64

/*
 * Copies only the letters and digits of the text to `name`, in lower case.  Returns false if the
 * text has no letters and digits, or more of them than any known name.
 */
static bool
simplify(const char *text, size_t length, char name[NAME_SIZE])
{
	size_t used = 0;

	for (size_t i = 0; i < length; i++)
	{
		if (!isalnum((unsigned char) text[i]))
			continue;
		if (used == NAME_SIZE - 1)
			return false;
		name[used++] = (char) tolower((unsigned char) text[i]);
	}
	name[used] = '\0';
	return used > 0;
}

typedef struct Guess
{
	char name[NAME_SIZE]; /* the unknown name after simplify() */
	/*
	 * The distance between the name and the most similar known name that was found so far.  It
	 * begins one above what is allowed, because only a known name with a smaller distance is accepted.
	 */
	size_t distance;
} Guess;

/* Returns false if the name resembles no known one, because it is too long or has no letters. */
static bool
begin_guess(Guess *guess, const char *name, size_t length)
{
	if (!simplify(name, length, guess->name))
		return false;
	/*
	 * How many mistakes an unknown name may have.  A short name may have none, because with one
	 * mistake it would resemble too many known names.  The last bound lets client-ca-file, which
	 * clients of etcd use, differ from client-crl-file.
	 */
	length = strlen(guess->name);
	guess->distance = (length < 6 ? 0 : length < 13 ? 1 : 2) + 1;
	return true;
}

/* Is the known name more similar than all that were compared before? */
static bool
is_better(Guess *guess, const char *known)
{
	char name[NAME_SIZE];
	size_t far;

	if (!simplify(known, strlen(known), name))
		return false;
	far = spelling_distance(guess->name, name, guess->distance);
	if (far >= guess->distance)
		return false;
	guess->distance = far;
	return true;
}

const Param *
param_meant(const char *name, size_t length)
{
	const Param *best = NULL;
	Guess guess;

	if (!begin_guess(&guess, name, length))
		return NULL;
	for (int i = 0; i < param_count_with_old; i++)
	{
		if (is_better(&guess, params[i].flag))
			best = &params[i];
	}
	/* The root password itself has variables, but no parameter. */
	if (is_better(&guess, "root-password") || is_better(&guess, "auth-root-password") ||
		strncmp(guess.name, "rootpass", 8) == 0 || strncmp(guess.name, "rootpw", 6) == 0)
		best = param_find("root-password-file", strlen("root-password-file"));
	return best;
}

/* Guesses what an unknown name was meant to be.  Returns NULL if no known name is similar. */
static const char *
key_meant(const char *path)
{
	const char *dot = strrchr(path, '.');
	const char *last = dot == NULL ? path : dot + 1;
	size_t section = (size_t) (last - path);
	const char *best = NULL;
	const Param *param;
	Guess guess;

	if (!begin_guess(&guess, last, strlen(last)))
		return NULL;
	/* Of several names that are equally similar the first counts: keys of the same section. */
	for (size_t i = 0; i < lengthof(renamed) && section > 0; i++)
	{
		if (strncmp(renamed[i].path, path, section) == 0 &&
			is_better(&guess, renamed[i].path + section))
			best = renamed[i].path;
	}
	param = param_meant(last, strlen(last));
	if (param != NULL && (is_better(&guess, param->flag) || best == NULL))
		best = key_of_flag(param->flag);
	for (size_t i = 0; i < lengthof(guarding_sections); i++)
	{
		if (is_better(&guess, guarding_sections[i]))
			best = guarding_sections[i];
	}
	for (size_t i = 0; i < lengthof(renamed); i++)
	{
		if (is_better(&guess, strrchr(renamed[i].path, '.') + 1))
			best = renamed[i].path;
	}
	return best;
}

/* Returns whether an unknown key may have been meant to keep somebody out. */
static bool
key_may_restrict(const char *path)
{
	const char *meant = key_meant(path);

	if (strchr(path, '.') != NULL && key_guards(path))
		return true;
	if (meant == NULL || !key_guards(meant))
		return key_guards(path);
	for (size_t i = 0; i < lengthof(harmless) && strchr(meant, '.') != NULL; i++)
	{
		if (strcmp(strchr(meant, '.') + 1, harmless[i]) == 0)
			return false;
	}
	return true;
}

/* Returns the flag that a key may stand for, or "". */
static const char *
flag_meant(const char *path)
{
	const char *meant = key_meant(path), *dot = strrchr(path, '.');
	const Param *param = NULL;

	if (meant != NULL && key_find(meant, &param) == KEY_NOT_YET)
		return "peer-cert-allowed-cn";
	if (meant != NULL || dot == NULL || !key_guards(path))
		return param != NULL ? param->flag : "";
	/* Any other key of such a section may be any restriction. */
	return "trusted-ca-file";
}

/* ==== values ==== */

/*
 * Each value is turned into a text, and then read like the value of a flag.  Each key accepts the
 * type that etcd wants, and the spelling of its flag.  For any other type, the error names the line.
 *
 * Keys that etcd ignores are ignored here too, with a warning.  An unknown key counts as a
 * lost security setting if it may have been meant to restrict access [utils-7].
 */

#define PATH_SIZE 256
/* messages show at most this many characters of a key; all known keys are shorter */
#define NAME_MAX_SHOWN 64
#define VALUE_SIZE 8192
#define NOTES_MAX 32
/* A shorter duration without a unit was probably meant as seconds or milliseconds. */
#define PLAUSIBLE_NS_MIN 1000000

typedef struct Walk
{
	Arena arena;
	int merge_budget;
	char *error; /* buffer of CONFIG_ERROR_SIZE bytes for an error text */
} Walk;

/* A warning that is logged later, when the log is open. */
typedef struct Note
{
	const char *message;
	const char *key;
	int line;
	const char *instead; /* the key that was probably meant, or "" */
} Note;

static Note notes[NOTES_MAX];
static int note_count; /* how many notes there were, even if not all had room in `notes` */

static bool take_map(Walk *walk, const Node *map, const char *prefix);

static void
config_file_note(const char *message, const char *key, int line, const char *instead)
{
	if (note_count++ < NOTES_MAX)
		notes[note_count - 1] = (Note){message, config_keep_text(key), line, instead};
}

/*
 * An empty value can be ignored without a loss.  For a known key, false is the default, and counts
 * as empty too.
 */
static bool
is_empty(const Node *node, bool known)
{
	if (node->kind == NODE_MAP || node->kind == NODE_LIST)
		return node->pairs == NULL;
	return node->kind == NODE_NULL || (node->kind == NODE_TEXT && node->length == 0) ||
		   (known && node->kind == NODE_BOOL && node->number == 0);
}

/* Sample files have sections in which all values are empty.  Such a section counts as empty too. */
static bool
says_nothing(const Node *node, bool known)
{
	const Pair *pair = node->pairs;

	while (node->kind == NODE_MAP && pair != NULL && is_empty(pair->value, known))
		pair = pair->next;
	return node->kind == NODE_MAP ? pair == NULL : is_empty(node, known);
}

/* Dots within the key get a backslash.  If the path gets too long, ".." replaces its beginning. */
static void
extend_path(char path[PATH_SIZE], const char *prefix, const char *name)
{
	size_t used;

	if (strlen(prefix) + 2 * NAME_MAX_SHOWN + 2 > PATH_SIZE)
		prefix = "..";
	used = (size_t) snprintf(path, PATH_SIZE, "%s%s", prefix, *prefix == '\0' ? "" : ".");
	for (size_t i = 0; name[i] != '\0' && i < NAME_MAX_SHOWN; i++)
	{
		if (name[i] == '.')
			path[used++] = '\\';
		path[used++] = (char) tolower((unsigned char) name[i]);
	}
	path[used] = '\0';
}

/* `value` is NULL if it is unknown. */
static void
lose_value(const char *path, const Node *value, const char *reason)
{
	bool is_known = value != NULL && value->kind == NODE_TEXT && key_meant(path) != NULL;

	if (value == NULL || !says_nothing(value, true))
		protection_lose(flag_meant(path), path, is_known ? value->text : NULL, reason);
}

/*
 * For a security setting or section at `path` that is lost, as walk->error explains.  `meant` is its
 * correct name, or NULL.
 */
static bool
ignore_key(Walk *walk, const char *meant, const char *path, const Node *value)
{
	char reason[CONFIG_ERROR_SIZE], inner[PATH_SIZE];
	Entries entries = {0};

	if (!protection_ignore(meant != NULL ? param_find(meant, strlen(meant)) : NULL,
						   config.config_file, walk->error))
		return false;
	(void) snprintf(reason, sizeof(reason), "%.300s: %.600s", config.config_file, walk->error);
	if (value == NULL || value->kind != NODE_MAP)
		lose_value(path, value, reason);
	else if (!merged_entries(value, &walk->arena, &walk->merge_budget, &entries, walk->error))
		return false;
	for (size_t i = 0; i < entries.count; i++)
	{
		extend_path(inner, path, entries.at[i].key->text);
		lose_value(inner, entries.at[i].value, reason);
	}
	return true;
}

/* ---- values ---- */

/* Refuses a text with a NUL byte: everything after that would be ignored. */
static bool
scalar_text(Walk *walk, const Node *node, const char *path, const char **text)
{
	char name[ODDITY_SIZE];
	const char *odd = text_damage(node->text);

	*text = node->text;
	if (odd == NULL && node->plain)
		odd = text_edge_fault(node->text, node->length, name);
	if (strlen(node->text) != node->length || node->length >= VALUE_SIZE)
		return refuse_line(walk->error, (size_t) node->line,
						   "\"%s\" is too long or contains a NUL byte", path);
	return odd == NULL || refuse_line(walk->error, (size_t) node->line, "\"%s\" has %s", path, odd);
}

/* Joins a list of strings with commas, because a flag has its list in this form. */
static bool
join_list(Walk *walk, const Node *list, const char *path, char value[VALUE_SIZE])
{
	size_t used = 0;

	value[0] = '\0';
	for (const Pair *item = list->pairs; item != NULL; item = item->next)
	{
		const Node *node = item->value;
		const char *text;

		if (node->kind != NODE_TEXT)
			return refuse_line(walk->error, (size_t) item->line,
							   "\"%s\" must be a list of strings, but contains %s", path,
							   node_kind_name(node->kind));
		if (!scalar_text(walk, node, path, &text))
			return false;
		if (*text == '\0' || strchr(text, ',') != NULL || used + strlen(text) + 2 > VALUE_SIZE)
			return refuse_line(walk->error, (size_t) item->line,
							   "\"%s\" has an empty entry, or one with a comma, or is too long",
							   path);
		used +=
			(size_t) snprintf(value + used, VALUE_SIZE - used, "%s%s", used == 0 ? "" : ",", text);
	}
	return true;
}

/* Returns NULL if the kind is right, otherwise what the value must be, for an error message. */
static const char *
wrong_kind(const Param *param, NodeKind kind)
{
	if (kind == NODE_INT && strcmp(param->flag, "revision-skip") == 0)
		return NULL;
	switch (param_is_byte_count(param) ? PARAM_SIZE : param->type)
	{
		case PARAM_BOOL:
			return kind == NODE_BOOL ? NULL : "true or false";
		case PARAM_DURATION:
			return kind == NODE_INT || kind == NODE_TEXT ? NULL : "a duration, such as 30s";
		case PARAM_SIZE:
			return kind == NODE_INT || kind == NODE_TEXT ? NULL : "a size, such as 64MiB";
		case PARAM_STRINGS:
			return kind == NODE_LIST || kind == NODE_TEXT ? NULL : "a list of strings";
		case PARAM_URLS:
		case PARAM_ORIGINS:
		case PARAM_GATES:
			return kind == NODE_TEXT ? NULL : "a comma-separated string";
		case PARAM_STRING:
		case PARAM_ENUM:
		case PARAM_WORD:
			return kind == NODE_TEXT ? NULL
									 : "a string (in quotes if it looks like something else)";
		default:
			return kind == NODE_INT ? NULL : "a whole number";
	}
}

static bool
take_value(Walk *walk, const Param *param, const Node *node, const char *path)
{
	const char *wanted = wrong_kind(param, node->kind);
	char value[VALUE_SIZE];
	char reason[CONFIG_ERROR_SIZE];
	const char *text = value;

	/* A template may have lost the value.  Samples leave only paths and lists empty. */
	if (node->kind == NODE_NULL && param->type == PARAM_BOOL &&
		param_role(param) == PARAM_RESTRICTS)
	{
		(void) refuse_line(walk->error, (size_t) node->line,
						   "\"%s\" has no value: set it to true or false", path);
		return ignore_key(walk, path, path, NULL);
	}
	/* root_password_load() decides whether the path may be empty. */
	if (node->kind == NODE_NULL && strcmp(param->flag, "root-password-file") == 0)
		config_came_from(param, SOURCE_CONFIG_FILE);
	/* An empty text counts as empty only if the parameter has a list of allowed words. */
	if (node->kind == NODE_NULL ||
		(node->kind == NODE_LIST && node->pairs == NULL && param->type == PARAM_STRINGS) ||
		(node->kind == NODE_TEXT && node->length == 0 && param->type == PARAM_ENUM))
		return true;
	if (wanted != NULL)
		return refuse_line(walk->error, (size_t) node->line, "\"%s\" must be %s, but is %s", path,
						   wanted, node_kind_name(node->kind));
	if (node->kind == NODE_LIST ? !join_list(walk, node, path, value)
								: !scalar_text(walk, node, path, &text))
		return false;
	if (node->kind == NODE_BOOL)
		text = node->number != 0 ? "true" : "false";
	if (node->kind == NODE_INT)
	{
		(void) snprintf(value, sizeof(value), "%" PRId64 "%s", node->number,
						param->type == PARAM_DURATION ? "ns" : "");
		text = value;
		if (param->type == PARAM_DURATION && node->number > 0 && node->number < PLAUSIBLE_NS_MIN)
			config_file_note("a duration without a unit counts nanoseconds: add a unit, as in 30s",
							 path, node->line, "");
	}
	if (config_take(param, text, SOURCE_CONFIG_FILE, reason))
		return true;
	return refuse_line(walk->error, (size_t) node->line,
					   "invalid value \"%.200s\" of \"%s\": %.500s", config_shown(param, text),
					   path, reason);
}

/* ---- unknown keys ---- */

static bool
refuse_unknown(Walk *walk, int line, const char *path, const char *why)
{
	const char *meant = key_meant(path);
	char name[ODDITY_SIZE];
	const char *odd = text_oddity(path, strlen(path), name);

	return refuse_line(walk->error, (size_t) line, "unknown key \"%s\"%s%s%s%s%s%s", path, why,
					   meant != NULL ? ": did you mean \"" : "", meant != NULL ? meant : "",
					   meant != NULL ? "\"?" : "", odd != NULL ? " Found " : "",
					   odd != NULL ? odd : "");
}

/* Reports an unknown key, and those within it, if they may be meant to restrict access. */
static bool
look_for_guards(Walk *walk, const char *path, const Node *value, int line)
{
	/* If the key resembles a known one, false is the default of that, too. */
	if (says_nothing(value, key_meant(path) != NULL) ||
		((!value->used || strchr(path, '.') != NULL) && protection_note_former(path, strlen(path))))
		return true;
	/*
	 * An unknown key may be there to define an anchor.  At the top level, an alias must use the
	 * anchor, and the value must not be a mapping.
	 */
	if (value->anchored && (strchr(path, '.') != NULL || (value->used && value->kind != NODE_MAP)))
		return true;
	if (key_may_restrict(path))
	{
		(void) refuse_unknown(walk, line, path, ", which may affect access control");
		if (!ignore_key(walk, key_meant(path), path, value))
			return false;
	}
	for (const Pair *pair = value->anchored ? NULL : value->pairs; pair != NULL; pair = pair->next)
	{
		char inner[PATH_SIZE];

		extend_path(inner, path, pair->key != NULL ? pair->key->text : "-");
		if (!look_for_guards(walk, inner, pair->value, pair->line))
			return false;
	}
	return true;
}

static bool
pass_over(Walk *walk, const char *path, const Node *value, int line)
{
	const char *meant = key_meant(path);
	char name[ODDITY_SIZE];

	if (!look_for_guards(walk, path, value, line))
		return false;
	if (meant != NULL && !key_may_restrict(path) && text_oddity(path, strlen(path), name) != NULL)
		return refuse_unknown(walk, line, path, "");
	if (!value->used)
		config_file_note("unknown key in the configuration file - ignoring", path, line,
						 meant != NULL ? meant : "");
	return true;
}

/* ---- keys ---- */

static bool
take_key(Walk *walk, const Entry *entry, const char *path)
{
	const Node *value = entry->value;
	const Param *param = NULL;

	switch (key_find(path, &param))
	{
		case KEY_SECTION:
			if (value->kind == NODE_MAP)
				return take_map(walk, value, path);
			return value->kind == NODE_NULL || refuse_line(walk->error, (size_t) value->line,
														   "\"%s\" must be a mapping, but is %s",
														   path, node_kind_name(value->kind));
		case KEY_NOT_YET:
			return says_nothing(value, true) ||
				   refuse_line(walk->error, (size_t) entry->line,
							   "\"%s\" is not supported by this version of rusd yet", path);
		case KEY_IDLE:
			return value->kind == NODE_BOOL || value->kind == NODE_NULL ||
				   refuse_line(walk->error, (size_t) value->line,
							   "\"%s\" must be true or false, but is %s", path,
							   node_kind_name(value->kind));
		case KEY_VALUE:
			/*
			 * A key with two names has its older one here, after the newer one.  If it is false, the
			 * newer one counts, so that no restriction is lost.
			 */
			if (strcmp(path, key_of_flag(param->flag)) != 0 && says_nothing(value, true))
				return true;
			/* For YAML the word in "proxy: off" means false. */
			if (param->today != NULL && param->type == PARAM_STRING && says_nothing(value, true))
				return true;
			return take_value(walk, param, value, path);
		case KEY_UNKNOWN:
			break;
	}
	return pass_over(walk, path, value, entry->line);
}

/*
 * If a mapping contains a section, and "<<" brings another section with the same key, the section
 * that "<<" brings has no effect.  If the section restricts access, this function reports a restriction
 * that is lost in this way, and warns about other keys.
 */
static bool
note_covered(Walk *walk, const Entry *entry, const char *path)
{
	Entries before;
	Entries now;
	size_t n = 0;

	if (entry->covered == NULL || entry->covered->kind != NODE_MAP ||
		entry->value->kind != NODE_MAP || !key_guards(path))
		return true;
	if (!merged_entries(entry->covered, &walk->arena, &walk->merge_budget, &before, walk->error) ||
		!merged_entries(entry->value, &walk->arena, &walk->merge_budget, &now, walk->error))
		return false;
	for (size_t i = 0; i < before.count; i++)
	{
		const char *key = before.at[i].key->text;
		const Param *param = NULL;
		char lost[PATH_SIZE];

		while (n < now.count && strcasecmp(now.at[n].key->text, key) < 0)
			n++;
		if ((n < now.count && strcasecmp(now.at[n].key->text, key) == 0) ||
			says_nothing(before.at[i].value, true))
			continue;
		extend_path(lost, path, key);
		if (key_find(lost, &param) == KEY_VALUE && param_role(param) == PARAM_RESTRICTS)
		{
			(void) refuse_line(walk->error, (size_t) before.at[i].line,
							   "\"%s\" would be ignored, because line %d replaces its whole "
							   "section: merge inside the section",
							   lost, entry->line);
			if (!ignore_key(walk, lost, lost, before.at[i].value))
				return false;
		}
		config_file_note("ignoring a merged key: its section is replaced as a whole", lost,
						 before.at[i].line, "");
	}
	return true;
}

/* As with etcd, the last value counts.  But no restriction of access may be lost unnoticed. */
static bool
take_doubles(Walk *walk, const Entry *entry, const char *path)
{
	const Node *lost = entry->lost;

	/* The user has probably forgotten to fill in an empty value, which would hide the merged one. */
	if (lost == NULL && entry->value->kind == NODE_NULL)
		lost = entry->covered;
	if (lost == NULL || says_nothing(lost, true))
		return true;
	if (!key_guards(path))
	{
		config_file_note("duplicate key in the configuration file: using the last value", path,
						 entry->line, "");
		return true;
	}
	(void) refuse_line(walk->error, (size_t) entry->line,
					   "\"%s\" is also set in line %d, and that value would be ignored: %s", path,
					   lost->line,
					   entry->merged ? "put \"<<\" before the keys that replace what it merges"
									 : "remove one of them");
	return ignore_key(walk, path, path, lost);
}

/* As in Go's library, upper and lower case make no difference in a key. */
static bool
take_map(Walk *walk, const Node *map, const char *prefix)
{
	Entries entries;

	if (!merged_entries(map, &walk->arena, &walk->merge_budget, &entries, walk->error))
		return false;
	for (size_t i = 0; i < entries.count; i++)
	{
		const Entry *entry = &entries.at[i];
		char path[PATH_SIZE];

		extend_path(path, prefix, entry->key->text);
		if (!take_doubles(walk, entry, path))
			return false;
		if (!note_covered(walk, entry, path) || !take_key(walk, entry, path))
			return false;
	}
	return true;
}

/* ---- the file ---- */

bool
config_file_parse(const char *text, size_t length, char error[CONFIG_ERROR_SIZE])
{
	Walk walk = {.merge_budget = MERGE_BUDGET, .error = error};
	char name[ODDITY_SIZE];
	const Node *root;
	Tree tree;
	bool fine;

	note_count = 0;
	error[0] = '\0';
	fine = tree_read(text, length, &walk.arena, &tree, error);
	root = fine ? tree.root : NULL;
	if (root != NULL && root->kind != NODE_MAP && root->kind != NODE_NULL)
	{
		const char *odd = text_oddity(root->text, root->length, name);

		fine = refuse_line(error, (size_t) root->line,
						   "the file must be a mapping of names to values, but is %s%s%s",
						   node_kind_name(root->kind), odd != NULL ? "; found " : "",
						   odd != NULL ? odd : "");
	}
	for (const Pair *other = tree.others; fine && other != NULL; other = other->next)
		fine = look_for_guards(&walk, "further document", other->value, other->line);
	if (fine && tree.others_line != 0)
		config_file_note("only the first document of the configuration file is read", "---",
						 tree.others_line, "");
	if (fine && root != NULL && root->kind == NODE_MAP)
		fine = take_map(&walk, root, "");
	else if (fine)
		config_file_note("the configuration file is empty: using defaults", "", 1, "");
	arena_destroy(&walk.arena);
	if (fine)
		error[0] = '\0';
	return fine;
}

bool
config_file_read(const char *path, char error[CONFIG_ERROR_SIZE])
{
	char reason[CONFIG_ERROR_SIZE];
	size_t length;
	char *text = text_read(path, true, &length, error);
	bool fine;

	if (text == NULL)
		return false;
	fine = config_file_parse(text, length, reason);
	free(text);
	if (fine)
		return true;
	(void) snprintf(error, CONFIG_ERROR_SIZE, "%.300s: %.600s", path, reason);
	return false;
}

void
config_file_announce(const char *path)
{
	log_info("loaded server configuration, other configuration command line flags and environment "
			 "variables will be ignored if provided",
			 LOG_TEXT("path", path));
	for (int i = 0; i < Min(note_count, NOTES_MAX); i++)
		log_warn(notes[i].message, LOG_TEXT("key", notes[i].key),
				 LOG_INTEGER("line", notes[i].line), LOG_TEXT("belongs-to", notes[i].instead));
	if (note_count > NOTES_MAX)
		log_warn("further configuration file warnings were suppressed",
				 LOG_INTEGER("left-out", note_count - NOTES_MAX));
}

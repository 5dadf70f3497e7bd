/*
 * config_int.h
 *	  Types and functions that the files of the configuration share.
 *
 * src/backend/base/utils/config_int.h
 */
#ifndef CONFIG_INT_H
#define CONFIG_INT_H

#include "base/utils/arena.h"
#include "base/utils/config.h"
#include "base/utils/reason.h"
#include "base/utils/textfile.h"

typedef enum ParamType
{
	PARAM_BOOL,
	PARAM_STRING,
	PARAM_STRINGS,
	PARAM_URLS,
	PARAM_ORIGINS,
	PARAM_ENUM,
	PARAM_WORD,
	PARAM_GATES,
	PARAM_INT,
	PARAM_INT64,
	PARAM_UINT,
	PARAM_UINT32,
	PARAM_UINT64,
	PARAM_DURATION,
	PARAM_SIZE
} ParamType;

typedef enum ParamStatus
{
	PARAM_HONOURED,
	PARAM_WARNED
} ParamStatus;

typedef enum ParamSource
{
	SOURCE_DEFAULT,
	SOURCE_FLAG,
	SOURCE_ETCD_VARIABLE,
	SOURCE_RUSD_VARIABLE,
	SOURCE_OLD_NAME,    /* the flag or variable had an old name of the parameter */
	SOURCE_CONFIG_FILE, /* --config-file, which replaces all sources above */
	SOURCE_FILE         /* --config-reload */
} ParamSource;

/* What a parameter means for the security of a member [utils-7]. */
typedef enum ParamRole
{
	PARAM_NEUTRAL,
	PARAM_RESTRICTS,  /* any value but the default asks for protection */
	PARAM_RELAXES,    /* the default is the value that protects */
	PARAM_IDENTIFIES, /* a credential of this member; another one protects equally */
	PARAM_LISTENS     /* URLs, whose scheme may ask for TLS */
} ParamRole;

typedef struct Param
{
	const char *flag;
	ParamType type;
	ParamStatus status;
	bool reload;
	int line;      /* line of its entry in configlist.h; param_section() finds the section by it */
	size_t offset; /* offset of its field in Config */
	const char *default_text;
	int64_t default_number; /* also for booleans */
	int64_t min;
	int64_t max;
	const char *choices; /* separated by '|'; a choice may have further names, each after a '/' */
	const char *sentence;
	const char *note;
	/*
	 * If this is an old name, it has no field in Config, and `today` is the flag that replaces it.
	 * Otherwise `today` is NULL.
	 */
	const char *today;
} Param;

typedef struct ParamSection
{
	const char *title;
	bool own;    /* only rusd has these parameters, so they have no ETCD_ variables */
	bool guards; /* these parameters restrict who has access */
	int line;
} ParamSection;

/* ---- config_params.c: the table, and values in a Config ---- */
extern const Param params[];
/*
 * The first `param_count` elements of `params` are parameters.  Old names of parameters follow
 * them.
 */
extern const int param_count;
extern const int param_count_with_old;

#define CONFIG_ERROR_SIZE TEXT_ERROR_SIZE
#define VARIABLE_SIZE 80

extern const char *const ignored_flags[];
extern const int ignored_flag_count;

extern const ParamSection *param_section(const Param *param);
/*
 * If `param` is an old name, returns the parameter that replaces it, or NULL if there is none.
 * Otherwise returns `param` itself.
 */
extern const Param *param_today(const Param *param);
/*
 * Does the parameter restrict access?  If an unknown name is similar to the name of such a
 * parameter, it counts as an ignored security setting [utils-7].
 */
extern bool param_guards(const Param *param);
/* Is it one of etcd's integer flags that count bytes?  Those also accept a size with a unit. */
extern bool param_is_byte_count(const Param *param);
/* Does etcd lack it?  Such a parameter also applies next to --config-file. */
extern bool param_is_own(const Param *param);
/* An old name is neutral. */
extern ParamRole param_role(const Param *param);
/* `flag` need not end with a NUL byte: callers pass a part of a text like "name=value". */
extern const Param *param_find(const char *flag, size_t length);
extern void params_set_defaults(Config *into);
/* Reads a value as Go does.  On failure `error` has the reason. */
extern bool param_set(const Param *param, Config *into, const char *value,
					  char error[CONFIG_ERROR_SIZE]);
/* Returns the value as it is spelled in the list of choices, or NULL if it is not one of them. */
extern const char *param_choice(const Param *param, const char *value);
extern void param_copy(const Param *param, const Config *from, Config *into);
extern bool param_is_default(const Param *param, const Config *from);
extern const char *param_text(const Param *param, const Config *from);
extern int64_t param_number(const Param *param, const Config *from);
/*
 * Writes the name of the variable for this parameter: the prefix, and the flag in capitals with '_'
 * instead of '-'.
 */
extern void param_variable(const Param *param, const char *prefix, char *buffer, size_t size);
extern const char *param_type_name(const Param *param);
/* Returns the default value as one would write it on the command line.  May use `buffer` for it. */
extern const char *param_default(const Param *param, char *buffer, size_t size);
/* The same for its value in `from`. */
extern const char *param_value(const Param *param, const Config *from, char *buffer, size_t size);

/*
 * Reads an integer like Go's ParseInt with base 0.  Returns false if the text is no integer, or if
 * the number is too large.
 */
extern bool config_parse_integer(const char *text, int64_t *number);

/* ---- config_text.c: texts as people save and type them ---- */
/* Returns a copy of the text.  The copy is never freed. */
extern const char *config_keep_text(const char *text);
/* Like config_keep_text(), for a formatted text. */
printf_like(1, 2) extern const char *config_keep_formatted(const char *format, ...);
#define TEXT_FILE_MAX (1024 * 1024)
#define ODDITY_SIZE 96

/* Like text_read_lines(), but returns the bytes unchanged, with a NUL after them. */
extern char *text_read(const char *path, bool may_block, size_t *length,
					   char error[TEXT_ERROR_SIZE]);
/*
 * Describes the first character that only looks like ASCII, such as a curly quote.  Returns NULL if
 * there is none.
 */
extern const char *text_oddity(const char *text, size_t length, char name[ODDITY_SIZE]);
/* Describes bytes that are not UTF-8.  Returns NULL if there are none. */
extern const char *text_damage(const char *text);
/*
 * Describes a character at the beginning or end of a value that only looks like a blank or a quote.
 * Returns NULL if there is none.
 */
extern const char *text_edge_fault(const char *value, size_t length, char name[ODDITY_SIZE]);
/*
 * Returns the value of a flag or variable without blanks, line ends and a pair of quotes around it.
 * Lists in YAML and files of docker's --env-file leave them there.  If there are none, returns
 * `value` itself.
 */
extern const char *text_unwrap(const char *value);

/* ---- config_params.c: the parameters of this process ---- */
#define MAX_PARAMS 256

/* Sets all parameters to their defaults.  After that, none of them counts as given. */
extern void config_forget(void);
/* Sets a parameter and remembers where its value came from. */
extern bool config_take(const Param *param, const char *value, ParamSource source,
						char error[CONFIG_ERROR_SIZE]);
/*
 * Like config_take(), but for values of flags and variables.  Refuses a value with typographic
 * quotes or blanks around it.
 */
extern bool config_take_given(const Param *param, const char *value, ParamSource source,
							  char error[CONFIG_ERROR_SIZE]);
#define CONFIG_NOT_SHOWN "(not shown)"
/* Returns the value for a message, or CONFIG_NOT_SHOWN if it may contain a password or a key. */
extern const char *config_shown(const Param *param, const char *value);
extern void config_came_from(const Param *param, ParamSource source);
extern ParamSource config_source(const Param *param);

/* ---- config_params.c: names that parameters had in earlier versions of etcd ---- */
/* Sets the parameters that were given under old names.  Call this after everything was read. */
extern bool old_names_apply(char error[CONFIG_ERROR_SIZE]);
/* Logs the present name for each old name that was used. */
extern void old_names_announce(void);

/* ---- config_file.c: the file of --config-file, and guesses for unknown names ---- */
/* Guesses what an unknown name was meant to be.  Returns NULL if no known name is similar. */
extern const Param *param_meant(const char *name, size_t length);
/* Returns the key of a flag, with dots between sections. */
extern const char *key_of_flag(const char *flag);
/* Sets all parameters that are in the file.  On failure `error` has file, line and reason. */
extern bool config_file_read(const char *path, char error[CONFIG_ERROR_SIZE]);
/* Like config_file_read(), for what text_read() has returned.  `error` does not name the file. */
extern bool config_file_parse(const char *text, size_t length, char error[CONFIG_ERROR_SIZE]);
/* Logs that the file was used, and which of its keys were ignored. */
extern void config_file_announce(const char *path);
/* What has named the file.  It is kept apart, because the file resets all other sources. */
extern ParamSource config_file_source;

/* ---- config_check.c: the rules BOOT-10 to BOOT-15, and what rusd does not support yet ---- */
extern bool config_check(const Config *of, char error[CONFIG_ERROR_SIZE]);
/* Checks the limits of a number, the spelling of a choice, and a list that restricts access. */
extern bool config_check_value(const Param *param, const Config *of, ParamSource source,
							   char error[CONFIG_ERROR_SIZE]);
/* Logs a warning for each parameter that was changed but has no effect in rusd. */
extern void config_warn(const Config *of);

/* ---- config_protect.c: security settings that would be lost ---- */
/*
 * Records that a security setting is ignored.  Returns false if it must prevent startup even without
 * --strict-security.  `param` is NULL if it is unknown, and `file` (or variable) if `reason` names it.
 */
extern bool protection_ignore(const Param *param, const char *file, const char *reason);
/*
 * Records the value of such a setting, or NULL if that is unknown.  If it limits who may connect, and
 * nothing else has the same effect, protection_check() may refuse to start.  `key` is its name in the
 * configuration file, or NULL.
 */
extern void protection_lose(const char *flag, const char *key, const char *value,
							const char *reason);
/* Records a variable or key if it is the former name of a restriction, and returns whether it is. */
extern bool protection_note_former(const char *name, size_t length);
extern void protection_forget(void);
/* Records the settings that apply to nothing, and decides whether the member may start. */
extern bool protection_check(char error[CONFIG_ERROR_SIZE]);
extern void protection_announce(void);
/* Has the value that `config` has just taken undone a protection that `before` asked for? */
extern bool protection_is_revoked(const Param *param, const Config *before);
/*
 * For a flag or variable next to --config-file, after the file was read.  Takes the value from
 * `outside` if it protects the member and the file has none.  Otherwise the file wins.  One of rusd's
 * own parameters is always taken, and must not contradict the file.
 */
extern bool protection_keep(const Param *param, const Config *outside, ParamSource source,
							char error[CONFIG_ERROR_SIZE]);

/* ---- config_gates.c ---- */
extern bool gates_parse(const char *list, char error[CONFIG_ERROR_SIZE]);
extern bool gates_check(const Config *of, char error[CONFIG_ERROR_SIZE]);
extern void gates_warn(const Config *of);

/* ---- config_urls.c: lists, and URLs ---- */
/* Writes what is wrong with a value, and returns false. */
#define refuse(error, ...) false_because(error, CONFIG_ERROR_SIZE, __VA_ARGS__)
/* The same for a file: "line 3: ...". */
printf_like(3, 4) extern bool refuse_line(char error[CONFIG_ERROR_SIZE], size_t line,
										  const char *format, ...);
/*
 * Returns the next item of a list with commas between them, or NULL after the last one.  *rest is the
 * list before the first call.  An empty list has one item, which is empty.
 */
extern const char *list_next(const char **rest, size_t *length);
/* Returns the text without the blanks around it. */
extern const char *text_trim(const char *text, size_t *length);
/* Like config_urls(), but on failure `error` has the reason.  `urls` may be NULL. */
extern int config_urls_explained(const char *list, ConfigUrl *urls, int max,
								 char error[CONFIG_ERROR_SIZE]);
/* Does any URL of the list use TLS? */
extern bool config_urls_have_tls(const char *list);
/* Reads one URL, which has `length` bytes.  On failure returns false with the reason in `error`. */
extern bool config_url_parse(const char *text, size_t length, ConfigUrl *url,
							 char error[CONFIG_ERROR_SIZE]);

/* ---- config_help.c ---- */
extern void config_print_usage(FILE *to);
extern void config_print_version(void);

/* ---- config_tree.c: a YAML document, with the types that etcd's library gives to its values ---- */

/* The types of YAML 1.1. */
typedef enum NodeKind
{
	NODE_NULL,
	NODE_BOOL,
	NODE_INT,
	NODE_FLOAT, /* a fraction, or an integer that does not fit into 64 bits */
	NODE_TEXT,
	NODE_LIST,
	NODE_MAP
} NodeKind;

typedef struct Node Node;

/*
 * If the value is an alias in the file, `value` is the node of the anchor that the alias names.  So
 * a node may be in the tree several times, but never within itself.
 */
typedef struct Pair
{
	const struct Pair *next;
	const Node *key; /* NULL in a list */
	const Node *value;
	int line; /* the line of the key; in a list, the line of the item */
} Pair;

struct Node
{
	NodeKind kind;
	int line;
	bool plain;    /* a scalar without quotes and without a tag */
	bool anchored; /* it has an anchor, so aliases can refer to it */
	bool used;     /* an alias refers to it */
	bool merges;   /* it is the key "<<", which merges other mappings */
	const char *text;
	size_t length;
	int64_t number; /* value of a NODE_INT; 0 or 1 for a NODE_BOOL */
	const Pair *pairs;
};

typedef struct Tree
{
	const Node *root;   /* the first document, or NULL if there is none */
	const Pair *others; /* the documents after the first one, up to the first syntax error */
	int others_line;    /* the line where they begin, or 0 if there are none */
} Tree;

/* Reads what text_read() has returned.  The tree is allocated in the arena. */
extern bool tree_read(const char *text, size_t length, Arena *arena, Tree *tree,
					  char error[CONFIG_ERROR_SIZE]);
extern const char *node_kind_name(NodeKind kind);

/*
 * A key that has an effect.  It is in the mapping itself, or in a mapping that "<<" merges into it.
 */
typedef struct Entry
{
	const Node *key;
	const Node *value;
	int line; /* line of the key */
	/* the value of a merged mapping that this value replaces, or NULL if there is none */
	const Node *covered;
	/*
	 * Another value of the same key.  It has no effect, because `value` replaces it.  This is NULL
	 * if the key has no other value.
	 */
	const Node *lost;
	bool merged;
	int place; /* position of the key in the mapping, or of the "<<" that has merged it */
	int order; /* position in the order in which values are set */
} Entry;

typedef struct Entries
{
	Entry *at;
	size_t count;
} Entries;

/*
 * Merges all mappings that "<<" names.  Sets *entries to the keys that have an effect, in the order
 * in which etcd's library sets them.
 */
extern bool merged_entries(const Node *map, Arena *arena, int *budget, Entries *entries,
						   char error[CONFIG_ERROR_SIZE]);
/*
 * The caller sets *budget to this number of keys, once for each file.  Without a limit, a small
 * file could produce endless work.
 */
#define MERGE_BUDGET 100000

#endif /* CONFIG_INT_H */

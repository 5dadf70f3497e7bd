/*
 * config_params.c
 *	  The table of all parameters, their values, and names that they had in earlier versions.
 *
 * src/backend/base/utils/config_params.c
 */
#include "rusd.h"

#include <ctype.h>
#include <stdarg.h>

#include "base/utils/arena.h"
#include "base/utils/log.h"
#include "base/utils/percent.h"
#include "base/utils/units.h"
#include "config_int.h"

/* ==== the table ==== */

/* Words and units that configlist.h uses. */
#define PARAM_MILLISECOND INT64_C(1000000)
#define PARAM_SECOND INT64_C(1000000000)
#define PARAM_MINUTE (60 * PARAM_SECOND)
#define PARAM_HOUR (60 * PARAM_MINUTE)
#define PARAM_MIB (INT64_C(1) << 20)
#define PARAM_GIB (INT64_C(1) << 30)
#define PARAM_TIB (INT64_C(1) << 40)
#define PARAM_FIXED false
#define PARAM_RELOAD true

const Param params[] = {
#define COMMON(field_, flag_, status_, reload_, sentence_, note_)                                  \
	.flag = (flag_), .line = __LINE__, .offset = offsetof(Config, field_),                         \
	.status = PARAM_##status_, .reload = PARAM_##reload_, .sentence = (sentence_), .note = (note_)
#define RUSD_PARAM_TEXT(field, flag_, type_, default_, choices_, status_, reload_, sentence_,      \
						note_)                                                                     \
	{COMMON(field, flag_, status_, reload_, sentence_, note_), .type = PARAM_##type_,              \
	 .default_text = (default_), .choices = (choices_)},
#define RUSD_PARAM_INT(field, flag_, type_, default_, min_, max_, status_, reload_, sentence_,     \
					   note_)                                                                      \
	{COMMON(field, flag_, status_, reload_, sentence_, note_), .type = PARAM_##type_,              \
	 .default_number = (default_), .min = (min_), .max = (max_)},
#define RUSD_PARAM_BOOL(field, flag_, default_, status_, reload_, sentence_, note_)                \
	{COMMON(field, flag_, status_, reload_, sentence_, note_), .type = PARAM_BOOL,                 \
	 .default_number = (default_), .max = 1},
#define RUSD_PARAM_OLD(flag_, type_, today_, idle_, note_)                                         \
	{.flag = (flag_),                                                                              \
	 .line = __LINE__,                                                                             \
	 .type = PARAM_##type_,                                                                        \
	 .today = (today_),                                                                            \
	 .choices = (idle_),                                                                           \
	 .note = (note_)},
#include "base/utils/configlist.h"
#undef COMMON
};
enum
{
	OLD_COUNT = 0
#define RUSD_PARAM_OLD(...) +1
#include "base/utils/configlist.h"
};
const int param_count = (int) lengthof(params) - OLD_COUNT;
const int param_count_with_old = (int) lengthof(params);

static const ParamSection sections[] = {
#define RUSD_PARAM_SECTION(title, own, guards) {title, own, guards, __LINE__},
#include "base/utils/configlist.h"
};

const char *const ignored_flags[] = {
#define RUSD_PARAM_IGNORED(flag) flag,
#include "base/utils/configlist.h"
};
const int ignored_flag_count = (int) lengthof(ignored_flags);

const ParamSection *
param_section(const Param *param)
{
	size_t i = lengthof(sections) - 1;

	while (i > 0 && sections[i].line > param->line)
		i--;
	return &sections[i];
}

const Param *
param_today(const Param *param)
{
	return param->today == NULL ? param : param_find(param->today, strcspn(param->today, "="));
}

bool
param_is_own(const Param *param)
{
	/* These are in etcd's sections, and have ETCD_ variables too. */
	static const char others[] =
		"members-file,shutdown-quorum-wait,allow-bootstrap,peer-secret-file,"
		"strict-security,root-password-file,auto-enable-auth";

	return param_section(param)->own || config_list_has(others, param->flag, strlen(param->flag));
}

ParamRole
param_role(const Param *param)
{
	/* Any other parameter restricts if its section guards, so a new one is covered by default. */
	static const struct
	{
		const char *flags;
		ParamRole role;
	} exceptions[] = {
		{"discovery-insecure-transport,discovery-cacert", PARAM_RESTRICTS},
		{"sandbox,peer-skip-client-san-verification,discovery-insecure-skip-tls-verify",
		 PARAM_RELAXES},
		{"cert-file,key-file,client-cert-file,client-key-file,peer-cert-file,peer-key-file,"
		 "peer-client-cert-file,peer-client-key-file,discovery-cert,discovery-key,discovery-user,"
		 "discovery-password",
		 PARAM_IDENTIFIES},
		{"listen-peer-urls,listen-client-urls,listen-client-http-urls,listen-metrics-urls",
		 PARAM_LISTENS},
		{"auto-tls,peer-auto-tls,self-signed-cert-validity,tls-max-version", PARAM_NEUTRAL},
	};

	for (size_t i = 0; i < lengthof(exceptions); i++)
		if (config_list_has(exceptions[i].flags, param->flag, strlen(param->flag)))
			return exceptions[i].role;
	return param_section(param)->guards ? PARAM_RESTRICTS : PARAM_NEUTRAL;
}

/* Addresses to listen on decide who can connect. */
bool
param_guards(const Param *param)
{
	param = param_today(param);
	return param != NULL && (param_section(param)->guards || param_role(param) == PARAM_RESTRICTS ||
							 param_role(param) == PARAM_LISTENS);
}

const Param *
param_find(const char *flag, size_t length)
{
	for (int i = 0; i < param_count_with_old; i++)
	{
		if (strlen(params[i].flag) == length && memcmp(params[i].flag, flag, length) == 0)
			return &params[i];
	}
	return NULL;
}

/* ---- fields of a Config ---- */

static const char **
params_text_of(const Param *param, const Config *in)
{
	return (const char **) ((char *) in + param->offset);
}

static bool
is_number(const Param *param)
{
	return param->type >= PARAM_INT;
}

static bool
is_text(const Param *param)
{
	return param->type != PARAM_BOOL && !is_number(param);
}

static void
put_number(const Param *param, Config *into, int64_t number)
{
	void *place = (char *) into + param->offset;

	if (param->type == PARAM_BOOL)
		*(bool *) place = number != 0;
	else
		*(int64_t *) place = number;
}

void
param_copy(const Param *param, const Config *from, Config *into)
{
	if (is_text(param))
		*params_text_of(param, into) = param_text(param, from);
	else
		put_number(param, into, param_number(param, from));
}

int64_t
param_number(const Param *param, const Config *from)
{
	const void *place = (const char *) from + param->offset;

	if (param->type == PARAM_BOOL)
		return *(const bool *) place;
	return is_number(param) ? *(const int64_t *) place : 0;
}

const char *
param_text(const Param *param, const Config *from)
{
	return *params_text_of(param, from);
}

void
params_set_defaults(Config *into)
{
	for (int i = 0; i < param_count; i++)
	{
		if (params[i].default_text != NULL)
			*params_text_of(&params[i], into) = params[i].default_text;
		else
			put_number(&params[i], into, params[i].default_number);
	}
}

bool
param_is_default(const Param *param, const Config *from)
{
	if (param->default_text != NULL)
		return strcmp(param_text(param, from), param->default_text) == 0;
	return param_number(param, from) == param->default_number;
}

/* ---- reading values ---- */

/* Go's message for a text that is not a number has only these words.  rusd adds the reason. */
#define PARSE_ERROR "parse error"

/* Reads a number like Go's ParseInt and ParseUint with base 0.  Returns NULL, or what is wrong. */
static const char *
parse_magnitude(const char *text, uint64_t *value)
{
	unsigned base = 10;
	bool separable = true; /* an underscore may come next */
	uint64_t sum = 0;

	if (text[0] == '0' && text[1] != '\0')
	{
		char kind = (char) tolower((unsigned char) text[1]);

		base = kind == 'x' ? 16 : kind == 'b' ? 2 : 8;
		text += kind == 'x' || kind == 'b' || kind == 'o' ? 2 : 1;
	}
	else
		separable = false;
	if (*text == '\0')
		return PARSE_ERROR ": it must be a whole number";
	for (; *text != '\0'; text++)
	{
		unsigned digit = (unsigned) hex_digit(*text);

		if (*text == '_' && separable && isxdigit((unsigned char) text[1]))
		{
			/* An underscore is allowed only between digits, or between the prefix and a digit. */
			continue;
		}
		if (digit >= base)
			return PARSE_ERROR ": it must be a whole number";
		separable = true;
		if (ckd_mul(&sum, sum, (uint64_t) base) || ckd_add(&sum, sum, (uint64_t) digit))
			return "value out of range";
	}
	*value = sum;
	return NULL;
}

static const char *
parse_signed(const char *text, int64_t *number)
{
	bool negative = *text == '-';
	uint64_t value = 0;
	const char *wrong;

	if (*text == '-' || *text == '+')
		text++;
	wrong = parse_magnitude(text, &value);
	if (wrong != NULL)
		return wrong;
	if (value > (uint64_t) INT64_MAX + negative)
		return "value out of range";
	*number = negative ? (int64_t) (0 - value) : (int64_t) value;
	return NULL;
}

bool
config_parse_integer(const char *text, int64_t *number)
{
	return parse_signed(text, number) == NULL;
}

static const char *
parse_unsigned(const char *text, uint64_t most, int64_t *number)
{
	uint64_t value = 0;
	const char *wrong =
		*text == '-' ? PARSE_ERROR ": it must not be negative" : parse_magnitude(text, &value);

	if (wrong != NULL)
		return wrong;
	if (value > most)
		return "value out of range";
	/* These are limits, and no limit above INT64_MAX can ever be reached. */
	*number = (int64_t) Min(value, (uint64_t) INT64_MAX);
	return NULL;
}

bool
param_is_byte_count(const Param *param)
{
	const char *last_word = strrchr(param->flag, '-');

	return (param->type == PARAM_INT64 || param->type == PARAM_UINT) && last_word != NULL &&
		   strcmp(last_word, "-bytes") == 0;
}

/* Returns true for "8GiB" or "8G", but not for a number in Go's syntax, such as "0x1B". */
static bool
has_unit(const char *text)
{
	const char *rest = text + strspn(text, "0123456789. ");

	return rest > text && *rest != '\0' && strchr("kKmMgGtT", *rest) != NULL;
}

static const char *
parse_number(const Param *param, const char *text, int64_t *number)
{
	bool value;

	switch (param_is_byte_count(param) && has_unit(text) ? PARAM_SIZE : param->type)
	{
		case PARAM_BOOL:
			*number = bool_parse(text, &value);
			if (*number == 0)
				return PARSE_ERROR ": it must be true or false";
			*number = value;
			return NULL;
		case PARAM_INT:
		case PARAM_INT64:
			return parse_signed(text, number);
		case PARAM_UINT32:
			return parse_unsigned(text, UINT32_MAX, number);
		case PARAM_UINT:
		case PARAM_UINT64:
			return parse_unsigned(text, UINT64_MAX, number);
		case PARAM_DURATION:
			return duration_parse(text, number) ? NULL
												: PARSE_ERROR
					   ": a duration needs a unit, as in 30s or 1h30m";
		case PARAM_SIZE:
			return size_parse(text, number) ? NULL : "not a size in bytes, KiB, MiB, GiB or TiB";
		default:
			return PARSE_ERROR;
	}
}

const char *
param_choice(const Param *param, const char *value)
{
	size_t length = strlen(value);
	const char *first = param->choices;

	for (const char *choice = first;; choice++)
	{
		size_t n = strcspn(choice, "|/");

		if (n == length && strncasecmp(choice, value, n) == 0)
			return config_keep_formatted("%.*s", (int) strcspn(first, "|/"), first);
		choice += n;
		if (*choice == '\0')
			return NULL;
		if (*choice == '|')
			first = choice + 1;
	}
}

/* Unlike a URL to listen on, an origin may have any scheme, and needs no port. */
static bool
check_origins(const char *list, char error[CONFIG_ERROR_SIZE])
{
	const char *item;
	size_t length;

	while ((item = list_next(&list, &length)) != NULL)
	{
		const char *origin = text_trim(item, &length);
		size_t host = strcspn(origin, ":,") + strlen("://");

		if (!config_list_has("*,null", origin, length) &&
			(host >= length || strncmp(origin + host - strlen("://"), "://", 3) != 0 ||
			 host + strcspn(origin + host, "/?#*@, ") < length))
			return refuse(error, "an origin has the form SCHEME://HOST or SCHEME://HOST:PORT: %.*s",
						  (int) length, origin);
	}
	return true;
}

static bool
check_text(const Param *param, const char *value, char error[CONFIG_ERROR_SIZE])
{
	switch (param->type)
	{
		case PARAM_URLS:
			return *value == '\0' || config_urls_explained(value, NULL, 0, error) >= 0;
		case PARAM_ORIGINS:
			return *value == '\0' || check_origins(value, error);
		case PARAM_GATES:
			return gates_parse(value, error);
		case PARAM_ENUM:
			if (param_choice(param, value) != NULL)
				return true;
			return refuse(error, "it must be one of %s", param->choices);
		default:
			return true;
	}
}

/* If the parameter is a number or a boolean, sets *number to the value. */
static bool
param_read(const Param *param, const char *value, int64_t *number, char error[CONFIG_ERROR_SIZE])
{
	const char *wrong;

	if (is_text(param))
		return check_text(param, value, error);
	wrong = parse_number(param, value, number);
	if (wrong != NULL)
		(void) snprintf(error, CONFIG_ERROR_SIZE, "%s", wrong);
	return wrong == NULL;
}

bool
param_set(const Param *param, Config *into, const char *value, char error[CONFIG_ERROR_SIZE])
{
	int64_t number = 0;

	if (!param_read(param, value, &number, error))
		return false;
	if (is_text(param))
	{
		bool has_choices = param->type == PARAM_WORD || param->type == PARAM_ENUM;
		const char *choice = has_choices ? param_choice(param, value) : NULL;

		/* A choice is stored as the list of choices spells it.  An empty word means the default. */
		if (param->type == PARAM_WORD && *value == '\0')
			choice = param->default_text;
		*params_text_of(param, into) = choice != NULL ? choice : config_keep_text(value);
	}
	else
		put_number(param, into, number);
	return true;
}

/* ---- names ---- */

void
param_variable(const Param *param, const char *prefix, char *buffer, size_t size)
{
	int length = snprintf(buffer, size, "%s%s", prefix, param->flag);

	Check(length > 0 && (size_t) length < size);
	for (char *p = buffer; *p != '\0'; p++)
		*p = *p == '-' ? '_' : (char) toupper((unsigned char) *p);
}

const char *
param_type_name(const Param *param)
{
	switch (param->type)
	{
		case PARAM_BOOL:
			return "bool";
		case PARAM_STRINGS:
			return "list";
		case PARAM_URLS:
		case PARAM_ORIGINS:
			return "URLs";
		case PARAM_GATES:
			return "name=bool,...";
		case PARAM_ENUM:
		case PARAM_WORD:
			return "choice";
		case PARAM_STRING:
			return "string";
		case PARAM_INT:
		case PARAM_INT64:
			return "int";
		case PARAM_DURATION:
			return "duration";
		case PARAM_SIZE:
			return "size";
		default:
			return "uint";
	}
}

static const char *
format_number(const Param *param, int64_t number, char *buffer, size_t size)
{
	char text[UNITS_TEXT_SIZE];

	if (param->type == PARAM_BOOL)
		return number ? "true" : "false";
	if (param->type == PARAM_DURATION)
		(void) snprintf(buffer, size, "%s", duration_format(text, number));
	else if (param->type == PARAM_SIZE)
		(void) snprintf(buffer, size, "%s", size_format(text, number));
	else
		(void) snprintf(buffer, size, "%" PRId64, number);
	return buffer;
}

const char *
param_default(const Param *param, char *buffer, size_t size)
{
	return param->default_text != NULL ? param->default_text
									   : format_number(param, param->default_number, buffer, size);
}

const char *
param_value(const Param *param, const Config *from, char *buffer, size_t size)
{
	return is_text(param) ? param_text(param, from)
						  : format_number(param, param_number(param, from), buffer, size);
}

/* ==== names that parameters had in earlier versions of etcd ==== */

/*
 * The table of names is in configlist.h.  If a parameter is given under both names, the old name
 * wins, as in etcd 3.6.  So old names are applied after everything else was read.  If an old name
 * asks for something that rusd does not have, the node does not start.
 */

static const char *values[MAX_PARAMS];

static const char *
config_old_value_of(const Param *old)
{
	return config_source(old) == SOURCE_DEFAULT ? NULL : values[old - params];
}

/*
 * Returns the present name and value, such as "log-level=debug".  If the result has no '=', the old
 * flag has no effect.
 */
static const char *
translate(const Param *old, const char *value)
{
	size_t name = strcspn(old->today, "=");
	size_t before = strcspn(old->today, "*");

	if (old->today[before] == '*')
		return config_keep_formatted("%.*s%s", (int) before, old->today, value);
	return config_keep_formatted("%.*s", (int) (strcmp(value, "true") == 0 ? before : name),
								 old->today);
}

bool
old_names_apply(char error[CONFIG_ERROR_SIZE])
{
	for (int i = param_count; i < param_count_with_old; i++)
	{
		const Param *old = &params[i];
		const char *value = config_old_value_of(old);

		if (value == NULL)
			continue;
		if (*old->today != '\0')
		{
			const Param *param = param_today(old);
			const char *today = strchr(translate(old, value), '=');

			if (today == NULL)
				continue;
			/* An old name sets a single gate of the list. */
			if (param->type == PARAM_GATES && *config.feature_gates != '\0')
				today = config_keep_formatted("=%s,%s", config.feature_gates, today + 1);
			if (!config_take(param, today + 1, SOURCE_OLD_NAME, error))
				return false;
		}
		else if (strcmp(old->choices, "*") != 0 && param_choice(old, value) == NULL)
		{
			return refuse(error, "--%s=%.300s is not supported: %s", old->flag, value, old->note);
		}
	}
	return true;
}

void
old_names_announce(void)
{
	for (int i = param_count; i < param_count_with_old; i++)
	{
		const Param *old = &params[i];
		const char *value = config_old_value_of(old);

		if (value != NULL && *old->today != '\0')
			log_warn("flag has been renamed", LOG_TEXT("flag", old->flag),
					 LOG_TEXT("today", config_keep_formatted("--%s", translate(old, value))));
		else if (value != NULL)
			log_warn("flag has no effect", LOG_TEXT("flag", old->flag),
					 LOG_TEXT("instead", old->note));
	}
}

/* ==== values ==== */

/*
 * Only the postmaster changes them, before any fork and at SIGHUP.
 */

Config config;
ParamSource config_file_source;

static uint8_t sources[MAX_PARAMS];

void
config_forget(void)
{
	Check(param_count_with_old <= MAX_PARAMS);
	params_set_defaults(&config);
	memset(sources, SOURCE_DEFAULT, sizeof(sources));
}

void
config_came_from(const Param *param, ParamSource source)
{
	sources[param - params] = (uint8_t) source;
}

ParamSource
config_source(const Param *param)
{
	return (ParamSource) sources[param - params];
}

bool
config_is_set(const char *flag)
{
	const Param *param = param_find(flag, strlen(flag));

	Check(param != NULL);
	return config_source(param) != SOURCE_DEFAULT;
}

bool
config_list_has(const char *list, const char *word, size_t length)
{
	const char *item;
	size_t n;

	while ((item = list_next(&list, &n)) != NULL)
		if (n == length && memcmp(item, word, length) == 0)
			return true;
	return false;
}

bool
config_take(const Param *param, const char *value, ParamSource source,
			char error[CONFIG_ERROR_SIZE])
{
	if (param->today == NULL)
	{
		if (!param_set(param, &config, value, error))
			return false;
	}
	else
	{
		int64_t number = 0;

		/* Kept until old_names_apply() is called. */
		if (!param_read(param, value, &number, error))
			return false;
		if (param->type == PARAM_BOOL)
			value = number != 0 ? "true" : "false";
		values[param - params] = config_keep_text(value);
	}
	config_came_from(param, source);
	return true;
}

/* --discovery-user may be NAME:PASSWORD, and a command or remote may contain keys. */
static const char *const secret_flags[] = {"discovery-password", "discovery-user",
										   "archive-command", "archive-remote"};

const char *
config_shown(const Param *param, const char *value)
{
	for (size_t i = 0; i < lengthof(secret_flags); i++)
		if (strcmp(param->flag, secret_flags[i]) == 0)
			return CONFIG_NOT_SHOWN;
	return value;
}

/*
 * If the text begins with the name of this flag or of its variable, returns what follows the name.
 * Otherwise returns NULL.
 */
static const char *
behind_name(const char *text, const char *flag)
{
	char variable[64];

	if (text[0] == '-')
	{
		text += text[1] == '-' ? 2 : 1;
		return strncmp(text, flag, strlen(flag)) == 0 ? text + strlen(flag) : NULL;
	}
	if (strncmp(text, "ETCD_", 5) != 0 && strncmp(text, "RUSD_", 5) != 0)
		return NULL;
	param_variable(param_find(flag, strlen(flag)), "", variable, sizeof(variable));
	return strncmp(text + 5, variable, strlen(variable)) == 0 ? text + 5 + strlen(variable) : NULL;
}

const char *
config_find_secret(const char *before, const char *text)
{
	for (size_t i = 0; i < lengthof(secret_flags); i++)
	{
		const char *rest = behind_name(text, secret_flags[i]);

		if (rest != NULL && *rest == '=')
			return rest + 1;
		rest = behind_name(before, secret_flags[i]);
		if (rest != NULL && *rest == '\0')
			return text;
	}
	return NULL;
}

bool
config_take_given(const Param *param, const char *value, ParamSource source,
				  char error[CONFIG_ERROR_SIZE])
{
	char name[ODDITY_SIZE];
	const char *odd = text_edge_fault(value, strlen(value), name);

	return odd == NULL ? config_take(param, value, source, error)
					   : refuse(error, "it contains %s", odd);
}

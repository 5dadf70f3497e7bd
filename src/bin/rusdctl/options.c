/*
 * options.c
 *	  The command line: options, help, and what completes them in a shell.
 *
 * src/bin/rusdctl/options.c
 */
#include "rusd_fe.h"

#include <ctype.h>
#include <stdarg.h>

#include "base/port/clock.h"
#include "base/utils/spelling.h"
#include "base/utils/units.h"
#include "completion_scripts.h"
#include "ctl.h"
#include "network/tls/tls.h"
#include "timeoption.h"

/* ==== the command among the words ==== */

/*
 * Options may stand in front of the command, even the command's own: "--prefix get a".
 */

static bool
choice_is_named(const Command *command, const char *name)
{
	return strcmp(command->name, name) == 0 ||
		   (command->alias != NULL && strcmp(command->alias, name) == 0);
}

/* Finds a command by its name or alias, or by its first letters if no other name has them. */
static const Command *
find_command(const Command *list, const char *name)
{
	const Command *begun = NULL;
	int count = 0;

	for (; list->name != NULL; list++)
	{
		if (choice_is_named(list, name))
			return list;
		if (strncmp(list->name, name, strlen(name)) == 0)
		{
			begun = list;
			count++;
		}
	}
	return count == 1 ? begun : NULL;
}

/* Commands that etcdctl had for etcd 2, and the commands of rusdctl that do the same. */
static const struct
{
	const char *name, *today;
} habits[] = {{"set", "put"}, {"rm", "del"}, {"cluster-health", "endpoint health --cluster"}};

/*
 * Returns a line for each command that the user may have meant.  A command in `list` counts if its
 * name is similar to `typed`.  A command in a group of `list` counts only if `typed` is its name.
 */
static const char *
meant(const Command *list, const char *typed)
{
	const char *lines = "";

	for (size_t i = 0; list == commands && i < lengthof(habits); i++)
	{
		if (strcmp(habits[i].name, typed) == 0)
			return ctl_printf("\t%s\n", habits[i].today);
	}
	for (; list->name != NULL; list++)
	{
		size_t limit = strlen(typed) < 4 ? 2 : 3;

		if (strncmp(list->name, typed, strlen(typed)) == 0 ||
			strncmp(typed, list->name, strlen(list->name)) == 0 ||
			spelling_distance(typed, list->name, limit) < limit)
			lines = ctl_printf("%s\t%s\n", lines, list->name);
		for (const Command *in = list->group; in != NULL && in->name != NULL; in++)
			if (choice_is_named(in, typed))
				lines = ctl_printf("%s\t%s %s\n", lines, list->name, in->name);
	}
	return lines;
}

const Command *
known_command(const Command *group, const char *name)
{
	const Command *const list = group != NULL ? group->group : commands;
	const Command *command = find_command(list, name);
	const char *within = group != NULL ? ctl_printf(" %s", group->name) : "";
	const char *lines;

	if (command != NULL)
		return command;
	lines = meant(list, name);
	fflush(stdout);
	fprintf(stderr, "Error: unknown command \"%s\" for \"%s%s\"\n", name, ctl.name, within);
	if (*lines != '\0')
		fprintf(stderr, "\nDid you mean this?\n%s\n", lines);
	fprintf(stderr, "Run '%s%s --help' for usage.\n", ctl.name, within);
	exit(EXIT_ERROR);
}

const char *
take_command_word(const Command *group, int *argc, char **argv)
{
	const Command *list = group != NULL ? group->group : commands;
	Flag *own = group != NULL ? group->flags : NULL;
	const char *word;
	int at = 0;

	for (; at < *argc && argv[at][0] == '-' && argv[at][1] != '\0'; at++)
	{
		const char *option = argv[at], *next = argv[at + 1];
		bool is_long = option[1] == '-';
		const Flag *flag = option_named(option, is_long ? strlen(option) : 2, own, global_flags);
		const Command *named = list;

		if (flag != NULL)
		{
			at += flag->kind != FLAG_BOOL && (is_long || option[2] == '\0');
			continue;
		}
		/*
		 * The command is not known yet, and neither are the options that only this command has.
		 * What follows an unknown option is its value, unless it is an option or names a command.
		 */
		if (strcmp(option, "--") == 0 || strchr(option, '=') != NULL || next == NULL ||
			*next == '-')
			continue;
		while (named->name != NULL && !choice_is_named(named, next))
			named++;
		at += named->name == NULL;
	}
	if (at >= *argc)
		return NULL;
	word = argv[at];
	memmove(argv + at, argv + at + 1, (size_t) (*argc - at) * sizeof(*argv));
	(*argc)--;
	return word;
}

/* ==== help ==== */

static void
options_print(const Flag *flags)
{
	static const char *const value[] = {[FLAG_BOOL] = "",        [FLAG_TEXT] = "=TEXT",
										[FLAG_SECRET] = "=TEXT", [FLAG_LIST] = "=TEXT",
										[FLAG_INT] = "=N",       [FLAG_DURATION] = "=TIME",
										[FLAG_SINCE] = "=TIME",  [FLAG_PROGRAM] = " PROGRAM..."};
	size_t widest = 0;

	for (const Flag *f = flags; f->name != NULL; f++)
		widest = Max(widest, strlen(f->name) + (f->kind == FLAG_BOOL ? 0 : 6));
	for (const Flag *f = flags; f->name != NULL; f++)
	{
		char name[64];

		snprintf(name, sizeof(name), "%s%s", f->name, value[f->kind]);
		if (f->letter != '\0')
			printf("  -%c, ", f->letter);
		else
			printf("      ");
		printf("--%-*s  %s", (int) widest, name, f->help);
		if (f->shown_default != NULL)
			printf(" (default %s)", f->shown_default);
		putchar('\n');
	}
}

static int
name_width(const Command *list)
{
	size_t widest = 12;

	for (; list->name != NULL; list++)
		widest = Max(widest, strlen(list->name));
	return (int) widest;
}

static void
print_commands(const Command *list)
{
	int width = name_width(list);

	for (; list->name != NULL; list++)
	{
		/* Scripts read the list up to the first empty line, and take names from column 3. */
		if (list->heading != NULL)
			printf("    --- %s ---\n", list->heading);
		printf("  %-*s  %s\n", width, list->name, list->summary);
	}
}

void
print_general_help(void)
{
	printf("rusdctl is a command-line client for rusd and other etcd v3 API servers.\n\n"
		   "Usage:\n"
		   "  %s [OPTIONS] COMMAND [ARGUMENTS]\n\n"
		   "Commands:\n",
		   ctl.name);
	for (const char *const *name = offline_commands; is_etcdutl() && *name != NULL; name++)
		printf("  %-12s  %s\n", *name, find_command(commands, *name)->summary);
	if (!is_etcdutl())
		print_commands(commands);
	printf("  %-*s  Print the version of this program\n\nOptions:\n",
		   is_etcdutl() ? 12 : name_width(commands), "version");
	options_print(global_flags);
	puts(
		"\n"
		"Each option has an environment variable, such as RUSDCTL_ENDPOINTS or ETCDCTL_ENDPOINTS.\n"
		"Exit status: 0 success, 1 server error, 2 connection failure, 3 malformed transaction,\n"
		"4 unsupported option value, 5 watch canceled, 6 I/O error, 128 invalid arguments.  See "
		"rusdctl(1).");
}

void
print_command_help(const Command *group, const Command *command)
{
	if (command->details != NULL)
		printf("%s.\n%s\n", command->summary, command->details);
	else
		printf("%s.\n", command->summary);
	printf("\nUsage:\n  %s %s%s%s", ctl.name, group != NULL ? group->name : "",
		   group != NULL ? " " : "", command->name);
	printf("%s%s%s\n", command->group != NULL ? " COMMAND" : " [OPTIONS]",
		   command->arguments[0] != '\0' ? " " : "", command->arguments);
	if (command->alias != NULL)
		printf("\nAliases: %s\n", command->alias);
	if (command->group != NULL)
	{
		puts("\nCommands:");
		print_commands(command->group);
	}
	if (command->flags != NULL)
	{
		puts("\nOptions:");
		options_print(command->flags);
	}
	printf("\nGlobal options: see %s --help.\n", ctl.name);
}

int
run_options(int argc, char **argv)
{
	(void) argv;
	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS, "options command accepts no arguments");
	puts("Global options:");
	options_print(global_flags);
	return 0;
}

int
print_version(void)
{
	printf("%s version: %s\nAPI version: 3.7\n", ctl.name,
		   strcmp(ctl.name, "rusdctl") == 0 ? RUSD_VERSION_STRING : ETCD_VERSION_STRING);
	/* The version command keeps the two lines of etcdctl, which has no --version. */
	if (ctl.version)
		printf("OpenSSL: %s\n", tls_library_version());
	return 0;
}

/* ==== options ==== */

/*
 * An option is written as --name=value, --name value, -w value or -wvalue, and may stand between
 * arguments.  The variables are RUSDCTL_<FLAG> and ETCDCTL_<FLAG>.  Error texts are those of
 * etcdctl, because scripts may look for them.
 */

printf_like(2, 3) static bool fail(const char **error, const char *format, ...)
{
	static char buffer[1024];
	va_list args;

	va_start(args, format);
	vsnprintf(buffer, sizeof(buffer), format, args);
	va_end(args);
	*error = buffer;
	return false;
}

/* ---- values ---- */

/* strtoll() and strtoull() accept blanks, signs, and 0x for every base.  Go does not. */
static bool
is_parsed(const char *function, const char *text, bool is_valid, const char **error)
{
	if (is_valid && errno != ERANGE)
		return true;
	*error = ctl_printf("strconv.%s: parsing \"%.300s\": %s", function, text,
						is_valid ? "value out of range" : "invalid syntax");
	return false;
}

bool
parse_int(const char *text, int base, int64_t *value, const char **error)
{
	const char *first = text + (*text == '-' || *text == '+');
	char *end;

	errno = 0;
	*value = strtoll(text, &end, base);
	return is_parsed("ParseInt", text,
					 *end == '\0' && end != text && isxdigit((unsigned char) *first) &&
						 (base == 0 || strpbrk(text, "xX") == NULL),
					 error);
}

bool
parse_id(const char *text, uint64_t *id, const char **error)
{
	char *end;

	errno = 0;
	*id = strtoull(text, &end, 16);
	return is_parsed("ParseUint", text,
					 *end == '\0' && isxdigit((unsigned char) *text) && strpbrk(text, "xX") == NULL,
					 error);
}

/* Returns Go's error text for a text that is not a duration. */
static const char *
why_no_duration(const char *text)
{
	int64_t ignored;

	for (text += *text == '-' || *text == '+'; strpbrk(text, "0123456789") != NULL;)
	{
		size_t digits = strspn(text, "0123456789.");
		size_t unit = strcspn(text + digits, "0123456789.");

		if (digits == 0)
			break;
		if (unit == 0)
			return "missing unit in duration";
		text += digits;
		if (!duration_parse(ctl_printf("1%.*s", (int) unit, text), &ignored))
			return ctl_printf("unknown unit \"%.*s\" in duration", (int) unit, text);
		text += unit;
	}
	return "invalid duration";
}

static int64_t
time_ago_ns(const char *name, const char *text)
{
	int64_t since_ms = (int64_t) time_option(name, text).first_ms;
	int64_t ago_ms = (int64_t) (clock_os.wall_ns(&clock_os) / NS_PER_MS) - since_ms;

	if (ago_ms < 0)
		ctl_fail(EXIT_BAD_ARGS, "--%s is in the future", name);
	return Max(ago_ms, 1) * NS_PER_MS;
}

/* If the text is wrong, *why is the error of Go. */
static bool
assign(Flag *flag, const char *text, const char **why)
{
	switch (flag->kind)
	{
		case FLAG_BOOL:
			errno = 0;
			return is_parsed("ParseBool", text, bool_parse(text, flag->value), why);
		case FLAG_TEXT:
		case FLAG_SECRET:
		case FLAG_LIST:
			*(const char **) flag->value = text;
			return true;
		case FLAG_INT:
			return parse_int(text, 0, flag->value, why);
		case FLAG_DURATION:
			if (duration_parse(text, flag->value))
				return true;
			*why = ctl_printf("time: %s \"%s\"", why_no_duration(text), text);
			return false;
		case FLAG_SINCE:
			if (!duration_parse(text, flag->value))
				*(int64_t *) flag->value = time_ago_ns(flag->name, text);
			return true;
		case FLAG_PROGRAM:
			break;
	}
	return false;
}

/* ---- command line ---- */

static Flag *
find_flag(Flag *table, const char *name, size_t length, char letter)
{
	for (; table != NULL && table->name != NULL; table++)
	{
		if (letter != '\0'
				? table->letter == letter
				: strlen(table->name) == length && strncmp(table->name, name, length) == 0)
			return table;
	}
	return NULL;
}

const Flag *
option_named(const char *word, size_t length, Flag *own, Flag *global)
{
	bool is_long = length > 2 && strncmp(word, "--", 2) == 0;
	const Flag *flag;

	if (!is_long && (length != 2 || word[0] != '-' || word[1] == '-'))
		return NULL;
	flag = find_flag(own, word + 2, length - 2, is_long ? '\0' : word[1]);
	return flag != NULL ? flag : find_flag(global, word + 2, length - 2, is_long ? '\0' : word[1]);
}

bool
is_given(const char *name)
{
	return find_flag(global_flags, name, strlen(name), '\0')->given;
}

int
option_count(Flag *table, const char *name)
{
	return find_flag(table, name, strlen(name), '\0')->count;
}

const char *
concealed(char *argument)
{
	const char *copy = ctl_printf("%s", argument);

	memset(argument, 'x', strlen(argument));
	return copy;
}

static bool
options_take(Flag *flag, const char *value, const char **error)
{
	const char *why = "";

	if (flag->kind == FLAG_LIST && flag->given)
		value = ctl_printf("%s,%s", *(const char **) flag->value, value);
	if (flag->kind == FLAG_SECRET)
		value = concealed((char *) (uintptr_t) value);
	flag->given = true;
	flag->count++;
	if (assign(flag, value, &why))
		return true;
	if (flag->letter != '\0')
		return fail(error, "invalid argument \"%s\" for \"-%c, --%s\" flag: %s", value,
					flag->letter, flag->name, why);
	return fail(error, "invalid argument \"%s\" for \"--%s\" flag: %s", value, flag->name, why);
}

/* --name or --name=value.  Sets *used if the value is the next argument. */
static bool
take_long(const char *arg, const char *next, bool *used, Flag *own, Flag *global,
		  const char **error)
{
	const char *name = arg + 2;
	size_t length = strcspn(name, "=");
	Flag *flag = find_flag(own, name, length, '\0');

	if (length == 0)
		return fail(error, "bad flag syntax: %s", arg);
	if (flag == NULL)
		flag = find_flag(global, name, length, '\0');
	if (flag == NULL)
		return fail(error, "unknown flag: --%.*s", (int) length, name);
	if (name[length] == '=')
		return options_take(flag, name + length + 1, error);
	if (flag->kind == FLAG_BOOL)
		return options_take(flag, "true", error);
	if (next == NULL)
		return fail(error, "flag needs an argument: --%s", flag->name);
	*used = true;
	return options_take(flag, next, error);
}

/* -i, -wjson or -w=json.  Sets *used if the value of the last letter is the next argument. */
static bool
take_short(const char *arg, const char *next, bool *used, Flag *own, Flag *global,
		   const char **error)
{
	for (const char *at = arg + 1; *at != '\0'; at++)
	{
		Flag *flag = find_flag(own, NULL, 0, *at);

		if (flag == NULL)
			flag = find_flag(global, NULL, 0, *at);
		if (flag == NULL)
			return fail(error, "unknown shorthand flag: '%c' in %s", *at, arg);
		if (at[1] == '=')
			return options_take(flag, at + 2, error);
		if (flag->kind == FLAG_BOOL)
		{
			if (!options_take(flag, "true", error))
				return false;
			continue;
		}
		if (at[1] != '\0')
			return options_take(flag, at + 1, error);
		if (next == NULL)
			return fail(error, "flag needs an argument: '%c' in %s", *at, arg);
		*used = true;
		return options_take(flag, next, error);
	}
	return true;
}

bool
options_parse(int *argc, char **argv, Flag *own, Flag *global, const char **error)
{
	int kept = 0;
	bool only_arguments = false;

	for (int i = 0; i < *argc; i++)
	{
		char *arg = argv[i];
		const char *next = i + 1 < *argc ? argv[i + 1] : NULL;
		bool used = false;

		if (only_arguments || arg[0] != '-' || arg[1] == '\0')
		{
			argv[kept++] = arg;
			continue;
		}
		if (strcmp(arg, "--") == 0)
		{
			Flag *program = own;

			while (program != NULL && program->name != NULL && program->kind != FLAG_PROGRAM)
				program++;
			if (program != NULL && program->name != NULL)
			{
				*(char ***) program->value = argv + i + 1;
				break;
			}
			only_arguments = true;
			continue;
		}
		if (!(arg[1] == '-' ? take_long(arg, next, &used, own, global, error)
							: take_short(arg, next, &used, own, global, error)))
			return false;
		i += used;
	}
	if (kept < *argc)
		argv[kept] = NULL;
	*argc = kept;
	return true;
}

/* ---- environment ---- */

static const char *
variable(const char *prefix, const char *flag, char *name, size_t room)
{
	size_t n = (size_t) snprintf(name, room, "%s", prefix);
	size_t length;
	const char *value;

	for (; *flag != '\0' && n + 1 < room; flag++)
		name[n++] = *flag == '-' ? '_' : (char) toupper((unsigned char) *flag);
	name[n] = '\0';
	value = getenv(name);
	if (value == NULL)
		return "";
	/* The value may come from a file with the line ends of Windows, so drop a "\r" at its end. */
	length = strlen(value);
	return length > 0 && value[length - 1] == '\r' ? ctl_printf("%.*s", (int) length - 1, value)
												   : value;
}

const char *
options_variable(const char *flag, const char **name)
{
	static char buffer[64];
	const char *value = variable("RUSDCTL_", flag, buffer, sizeof(buffer));

	*name = buffer;
	return *value != '\0' ? value : variable("ETCDCTL_", flag, buffer, sizeof(buffer));
}

void
options_environment(void)
{
	const char *known = getenv("RUSDCTL_USER");
	const Flag *user = find_flag(global_flags, "user", 4, '\0');
	const char *given = *(const char **) user->value;
	size_t length = strcspn(given, ":");
	/* RUSDCTL_PASSWORD(_FILE) belongs to RUSDCTL_USER, and the command line may name another user. */
	bool other_user = user->given && known != NULL && *known != '\0' &&
					  (strcspn(known, ":") != length || strncmp(known, given, length) != 0);

	for (Flag *flag = global_flags; flag->name != NULL; flag++)
	{
		const char *name;
		const char *why = "";
		const char *value = options_variable(flag->name, &name);

		if (*value == '\0')
			continue;
		/*
		 * Scripts for etcdctl do not know variables of rusdctl, for example those of a container.
		 * So a flag counts more.  But with ETCDCTL_ it is an error, as in etcdctl.
		 */
		if ((flag->given || (other_user && strstr(flag->name, "password") != NULL)) &&
			strncmp(name, "RUSDCTL_", strlen("RUSDCTL_")) == 0)
			continue;
		if (flag->given)
			ctl_fail(EXIT_ERROR,
					 "conflicting environment variable \"%s\" is shadowed by corresponding "
					 "command-line flag (either unset environment variable or disable flag)",
					 name);
		if (assign(flag, value, &why))
			flag->given = true;
		/* As in etcdctl, a wrong variable does not end the program, and a wrong boolean is false. */
		else
			ctl_complain("environment variable \"%s\" %s: %s", name,
						 flag->kind == FLAG_BOOL ? "is treated as false" : "has no effect", why);
	}
}

/* ==== completion ==== */

/*
 * The scripts do not contain the names of commands.  They run "rusdctl __complete WORD...", where
 * the last word is the one to complete.  That prints one candidate per line, followed by a tab and
 * a description.  So an installed script also works with later versions of rusdctl.  A key has the
 * description "key" or "prefix".
 */

/* ---- candidates ---- */

static void
completion_offer(const char *word, const char *candidate, const char *description)
{
	if (strncmp(candidate, word, strlen(word)) == 0)
		printf("%s\t%s\n", candidate, description);
}

static void
offer_flags(const char *word, const Flag *flags)
{
	for (; flags != NULL && flags->name != NULL; flags++)
	{
		if (flags->kind != FLAG_PROGRAM)
			completion_offer(word,
							 ctl_printf("--%s%s", flags->name, flags->kind == FLAG_BOOL ? "" : "="),
							 flags->help);
	}
}

/* `prefix` is what stands before the value in the same word, such as "--order=", or "". */
static void
offer_choices(const char *prefix, const char *word, const Flag *flag)
{
	char *choices = ctl_printf("%s", flag->choices != NULL ? flag->choices : "");

	for (char *one; (one = strsep(&choices, " ")) != NULL;)
	{
		if (*one != '\0' && strncmp(one, word, strlen(word)) == 0)
			printf("%s%s\t%s\n", prefix, one, flag->help);
	}
}

static void
complete_word(const char *word, const Command *list, Flag *own, const Flag *value_of)
{
	const char *equals = strchr(word, '=');
	const Flag *flag;

	if (value_of != NULL)
		offer_choices("", word, value_of);
	else if (word[0] == '-' && equals != NULL)
	{
		flag = option_named(word, (size_t) (equals - word), own, global_flags);
		if (flag != NULL)
			offer_choices(ctl_printf("%.*s", (int) (equals - word + 1), word), equals + 1, flag);
	}
	else if (word[0] == '-')
	{
		offer_flags(word, own);
		offer_flags(word, global_flags);
	}
	else if (list != NULL)
	{
		for (const Command *c = list; c->name != NULL; c++)
			completion_offer(word, c->name, c->summary);
		if (list == commands)
		{
			completion_offer(word, "help", "Show help for a command");
			completion_offer(word, "version", "Print the version of this program");
		}
	}
}

const Command *
complete_syntax(int argc, char **argv)
{
	/* the commands that the next word may name, or NULL if it must be an argument */
	const Command *list = commands;
	Flag *own = NULL;
	const Flag *value_of = NULL;
	const Command *command = NULL;

	if (argc == 0)
		return NULL;
	for (int i = 0; i + 1 < argc; i++)
	{
		if (value_of != NULL)
		{
			value_of = NULL;
			continue;
		}
		/* If this is an option with a value, the value is the next word. */
		value_of = option_named(argv[i], strlen(argv[i]), own, global_flags);
		if (value_of != NULL && value_of->kind == FLAG_BOOL)
			value_of = NULL;
		if (argv[i][0] == '-' || list == NULL || (list == commands && strcmp(argv[i], "help") == 0))
			continue;
		command = find_command(list, argv[i]);
		own = command != NULL ? command->flags : NULL;
		list = command != NULL ? command->group : NULL;
	}
	complete_word(argv[argc - 1], list, own, value_of);
	return value_of == NULL && *argv[argc - 1] != '-' ? command : NULL;
}

/* ---- scripts ---- */

/*
 * Prints a script for a shell.  Replaces "rusdctl" in it by the name by which this program was
 * called, because the user types that name.
 */
static int
print_script(int argc, const char *shell, const char *script)
{
	static const char own[] = "rusdctl";

	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS, "completion %s command accepts no arguments", shell);
	for (const char *at; (at = strstr(script, own)) != NULL; script = at + strlen(own))
		printf("%.*s%s", (int) (at - script), script, ctl.name);
	fputs(script, stdout);
	return 0;
}

static int
run_bash(int argc, char **argv)
{
	(void) argv;
	return print_script(argc, "bash", bash_script);
}

static int
run_zsh(int argc, char **argv)
{
	(void) argv;
	return print_script(argc, "zsh", zsh_script);
}

static int
run_fish(int argc, char **argv)
{
	(void) argv;
	return print_script(argc, "fish", fish_script);
}

const Command completion_group[] = {
	{"bash", "", "For bash: . <(rusdctl completion bash)", run_bash, .offline = true},
	{"fish", "", "For fish: save as rusdctl.fish in the completions directory", run_fish,
	 .offline = true},
	{"zsh", "", "For zsh: save as _rusdctl in a directory on fpath", run_zsh, .offline = true},
	{0}};
